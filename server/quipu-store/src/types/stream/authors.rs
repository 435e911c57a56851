//! The entries of a stream by the incarnations that added them.
//!
//! The cursor of a [group](super::groups) has, for each incarnation, the change number of its last delivered entry.
//! These summaries shorten or avoid the walk over the entries in queries about a cursor. They are derived from the
//! entries, and never stored or sent. A group's *lag* counts its undelivered entries, as in `XINFO GROUPS`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;

use super::groups::Group;
use super::id::{Added, Id};
use super::id_set::IdSet;
use super::{Stream, first_write};
use crate::causal::{Dot, Incarnation};
use crate::collections::memory;
use crate::collections::{Element, Sequence, Write};

/// Maximum number of entries walked to find a group's lag. A stream whose groups keep up needs no index.
const MAX_WALKED: usize = 64;

/// The incarnations that have added entries.
#[derive(Clone, Default)]
pub(super) struct Authors {
    spans: Vec<IdBounds>,
    /// Built when the lag of a group first needs it, and updated from then on.
    index: OnceLock<Box<LagIndex>>,
}

/// Bounds for the entries of one incarnation. Removals do not narrow them.
#[derive(Clone)]
struct IdBounds {
    incarnation: Incarnation,
    /// The lowest and the highest change number.
    numbers: (u64, u64),
    /// The lowest and the highest id.
    ids: (Id, Id),
    /// The highest arrival number of a late entry, or 0. That is the number of changes that this site knew once the
    /// entry had arrived.
    arrival: u64,
}

/// The dots of a stream's entries, sorted by incarnation. A group's lag is counted from it without a scan.
#[derive(Clone, Default)]
struct LagIndex {
    /// The [key] of each entry that one change added.
    dots: IdSet,
    /// The ids that several sites added concurrently.
    shared: BTreeSet<Id>,
}

/// Encodes a change as an id, so that the changes of an incarnation are adjacent in an [`IdSet`].
fn key(incarnation: Incarnation, number: u64) -> Id {
    Id {
        ms: incarnation.into(),
        count: number,
    }
}

impl Authors {
    /// Records a new entry. `is_shared` is true if another entry has the same id.
    pub(super) fn add(&mut self, id: Id, write: &Write<'_>, is_shared: bool) {
        let incarnation = write.dot.incarnation();
        let number = write.dot.number();
        if let Some(span) = self
            .spans
            .iter_mut()
            .rfind(|span| span.incarnation == incarnation)
        {
            span.numbers = (span.numbers.0.min(number), span.numbers.1.max(number));
            span.ids = (span.ids.0.min(id), span.ids.1.max(id));
            span.arrival = span.arrival.max(write.time);
        } else {
            self.spans.reserve_exact(1);
            let span = IdBounds {
                incarnation,
                numbers: (number, number),
                ids: (id, id),
                arrival: write.time,
            };
            self.spans.push(span);
        }

        match self.index.get_mut() {
            Some(index) if !is_shared && !index.shared.contains(&id) => {
                index.dots.extend([key(incarnation, number)]);
            }
            Some(_) => self.drop_index(),
            None => {}
        }
    }

    /// Records entries from a snapshot or from content that an expiry had hidden, and drops the index.
    pub(super) fn restore(&mut self, entries: &[Element<'_, Added>]) {
        self.drop_index();
        for entry in entries {
            for write in entry.writes() {
                self.add(entry.position(), &write, false);
            }
        }
    }

    /// Removes an entry from the index. The bounds stay as they are.
    pub(super) fn remove(&mut self, dot: Dot) {
        if let Some(index) = self.index.get_mut() {
            index.dots.remove(key(dot.incarnation(), dot.number()));
        }
    }

    pub(super) fn drop_index(&mut self) {
        self.index.take();
    }

    /// Returns true if the bounds prove that all entries were delivered to a group. False proves nothing.
    pub(super) fn are_delivered(&self, group: &Group) -> bool {
        self.spans
            .iter()
            .all(|span| span.numbers.1 <= group.delivered_of(span.incarnation))
    }

    pub(super) fn memory(&self, samples: usize) -> usize {
        let index = self
            .index
            .get()
            .map_or(0, |index| index.dots.memory(samples));
        memory::of_vec(&self.spans) + index
    }
}

impl LagIndex {
    fn of(entries: &Sequence<Added>) -> Self {
        let mut index = Self::default();
        let mut keys = Vec::new();
        for entry in entries.elements(0) {
            if entry.writes().count() > 1 {
                index.shared.insert(entry.position());
            } else {
                let dot = first_write(&entry).dot;
                keys.push(key(dot.incarnation(), dot.number()));
            }
        }

        keys.sort_unstable();
        for batch in keys.chunks(1024) {
            index.dots.extend(batch.iter().copied());
        }
        index
    }
}

impl Stream {
    /// Converts an id to a group's cursor. For each incarnation with entries that arrived after `id`, returns the
    /// change number just before the first of them. Other incarnations are left out.
    pub(crate) fn numbers_before(&self, id: Id) -> BTreeMap<Incarnation, u64> {
        let start = self.arrival_of(id);
        let late = self
            .late
            .seek(|late| late.position() <= start)
            .next()
            .map(|late| late.position().number);

        // The bounds decide most incarnations. The others need a walk over the entries.
        let mut numbers = BTreeMap::new();
        let mut undecided = BTreeSet::new();
        for span in &self.authors.spans {
            if span.ids.0 > start.top {
                numbers.insert(span.incarnation, span.numbers.0 - 1);
            } else if span.ids.1 > start.top || late.is_some_and(|late| span.arrival >= late) {
                undecided.insert(span.incarnation);
            }
        }

        let mut dots = self
            .elements_after(start)
            .map(|(_, entry)| first_write(&entry).dot);
        while !undecided.is_empty()
            && let Some(dot) = dots.next()
        {
            if undecided.remove(&dot.incarnation()) {
                numbers.insert(dot.incarnation(), dot.number() - 1);
            }
        }
        numbers
    }

    /// Returns the number of entries that were not delivered to a group. The first call for a group that is far
    /// behind builds the index, in a pass over all entries.
    pub(super) fn lag(&self, group: &Group) -> usize {
        let is_near = self
            .elements_after(self.start_of(group))
            .nth(MAX_WALKED)
            .is_none();
        if is_near {
            return self.undelivered(group).count();
        }

        let index = self
            .authors
            .index
            .get_or_init(|| Box::new(LagIndex::of(&self.entries)));

        let later = self
            .authors
            .spans
            .iter()
            .map(|&IdBounds { incarnation, .. }| {
                let next = group.delivered_of(incarnation).saturating_add(1);
                index
                    .dots
                    .count(key(incarnation, next), key(incarnation, u64::MAX))
            });
        let shared = index
            .shared
            .iter()
            .filter_map(|id| self.entries.at(id))
            .filter(|entry| !group.has_delivered(entry));

        // A group whose cursor was set beyond the end also skips new entries up to that id.
        let skipped = self
            .entries
            .elements(0)
            .take_while(|entry| entry.compare(&group.first).is_le());
        let skipped = skipped.filter(|entry| {
            !index.shared.contains(&entry.position()) && !group.cursor_covers(entry)
        });
        (later.sum::<usize>() + shared.count()).saturating_sub(skipped.count())
    }
}
