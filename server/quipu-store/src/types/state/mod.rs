//! Keys that hold a *state*: any CRDT of the library `quipu-crdt`, such as a cart, a text or a document.
//!
//! The change that creates a key begins a *generation*, and its dot names that generation. A later delta is
//! joined into each generation whose creation its author had seen. A removal drops those generations entirely,
//! with any concurrent deltas: a delta makes no sense without the state that it was made for.
//!
//! Sites that create a key concurrently each begin a generation, and readers see the join of all. They stay
//! separate, because a removal may have seen only some of them.
//!
//! - `measured.rs`: a state with its size. `estimate.rs`: when that size is measured for a limit.
//! - `recent.rs`: the latest deltas, for readers that follow a key.
//! - `dispute.rs`: a *dispute* is two contents under one id, after two clients have written as the same replica. A
//!   site resolves it by writing its whole state, as a *settlement*.

mod dispute;
mod estimate;
mod measured;
pub(crate) mod recent;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::ops::Range;
use std::sync::OnceLock;

use quipu_rdb::{put_text, type_byte};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use super::change::FieldSum;
use super::{ApplyContext, ENTRY, Older, Part};
use crate::causal::{Author, Dot, History, Sides};
use crate::collections::{Container, OVERHEAD};
use dispute::Dispute;
pub(crate) use measured::MeasuredState;
use recent::RecentDeltas;

/// The prefix of the string that `DUMP` and `SAVE` write for a state, because Redis has no such type.
pub(crate) const DUMP_PREFIX: &[u8] = b"QUIPU.STATE\0";

/// The generations of the state under one key.
#[derive(Clone, Default)]
pub(crate) struct Generations {
    all: Vec<Generation>,
    /// The join of all generations, if there are several.
    union: Option<MeasuredState>,
    /// Empty until a reader follows the key, and again after any change that is not a delta.
    pub(crate) recent: OnceLock<RecentDeltas>,
    pub(crate) dispute: Dispute,
}

/// A state, from the creation of its key on.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Generation {
    created: Dot,
    content: MeasuredState,
}

/// A change of a state. The bytes are in the encoding of `quipu_crdt::wire`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum StateChange<'a> {
    /// Begins a generation.
    Create(#[serde(borrow)] &'a Bytes),
    /// Joins a delta into the generations that the author had seen.
    Join(#[serde(borrow)] &'a Bytes),
    /// Joins the author's whole state in the same way, to resolve a [dispute]. If it wins, its content replaces
    /// other content under the same ids.
    Settle { round: u64, state: &'a Bytes },
}

impl Generations {
    /// Returns the estimated size of the encoded state, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.visible().map_or(0, MeasuredState::size)
    }

    /// Returns true if this site must write a settlement, to resolve a [dispute].
    pub(crate) fn is_disputed(&self) -> bool {
        self.dispute.due_round().is_some()
    }

    /// Returns the state that readers see.
    pub(crate) fn visible(&self) -> Option<&MeasuredState> {
        self.union
            .as_ref()
            .or_else(|| Some(&self.all.first()?.content))
    }

    /// Returns the changes that created the generations.
    pub(crate) fn creations(&self) -> impl Iterator<Item = Dot> {
        self.all.iter().map(|generation| generation.created)
    }

    /// Builds the union of the generations. Opens the dispute if they have different contents under one id.
    fn of(all: Vec<Generation>, mut dispute: Dispute) -> Self {
        let union = match &all[..] {
            [] | [_] => None,
            [first, others @ ..] => {
                let mut union = first.content.clone();
                for other in others {
                    dispute.on_delta(union.disputes(&other.content));
                    union.merge(&other.content);
                }
                Some(union)
            }
        };

        Self {
            all,
            union,
            recent: OnceLock::new(),
            dispute,
        }
    }

    /// Adds generations. Those that are known already are joined.
    fn add(&mut self, new: Vec<Generation>) {
        if new.is_empty() {
            return;
        }

        let mut all = std::mem::take(&mut self.all);
        for generation in new {
            match all
                .iter_mut()
                .find(|known| known.created == generation.created)
            {
                Some(known) => known.content.merge(&generation.content),
                None => all.push(generation),
            }
        }
        *self = Self::of(all, self.dispute);
    }

    /// Removes and returns the generations whose creation passes `test`.
    fn take(&mut self, test: &dyn Fn(Dot) -> bool) -> Vec<Generation> {
        let taken: Vec<_> = self
            .all
            .extract_if(.., |generation| test(generation.created))
            .collect();
        if !taken.is_empty() {
            *self = Self::of(std::mem::take(&mut self.all), self.dispute);
        }
        taken
    }

    /// Applies a [`StateChange::Join`], and records the delta for the readers that follow the key.
    fn join_delta(&mut self, bytes: &[u8], author: &Author<'_>) {
        let Some(delta) = self.decode_for(bytes, author) else {
            return;
        };

        let differs = self
            .visible()
            .is_some_and(|visible| visible.disputes_delta(&delta));
        self.dispute.on_delta(differs);

        for content in self.seen_by(author) {
            content.merge(&delta);
        }
        if let Some(recent) = self.recent.get_mut() {
            recent.push(bytes);
        }
    }

    /// Applies a [`StateChange::Settle`]. This invalidates the cursors of the readers that follow the key.
    fn settle(&mut self, round: u64, bytes: &[u8], author: &Author<'_>) {
        let (Some(state), Some(visible)) = (self.decode_for(bytes, author), self.visible()) else {
            return;
        };

        let differs = visible.disputes(&state);
        let is_complete = state.includes(visible);
        let wins = self
            .dispute
            .on_settlement(round, bytes, differs, is_complete);

        for content in self.seen_by(author) {
            if wins {
                content.adopt(&state);
            } else {
                content.merge(&state);
            }
        }
        self.recent.take();
    }

    /// Decodes a delta, unless the generations that its author had seen are all removed.
    fn decode_for(&self, bytes: &[u8], author: &Author<'_>) -> Option<MeasuredState> {
        if !self.has(&|created| is_seen(created, author)) {
            return None;
        }
        MeasuredState::decode(bytes)
    }

    /// Returns the states into which an author's delta is joined: the generations that it had seen, and the union.
    fn seen_by(&mut self, author: &Author<'_>) -> impl Iterator<Item = &mut MeasuredState> {
        let seen = self
            .all
            .iter_mut()
            .filter(|generation| is_seen(generation.created, author));
        seen.map(|generation| &mut generation.content)
            .chain(&mut self.union)
    }
}

/// Returns true if an author had seen the creation of a generation.
fn is_seen(created: Dot, author: &Author<'_>) -> bool {
    // A restored store can apply a change again when it has later generations of the same author.
    let is_later = created.incarnation() == author.dot.incarnation() && created > author.dot;
    author.has_seen(created) && !is_later
}

impl Part for Generations {
    type Change<'a> = StateChange<'a>;

    fn apply(&mut self, change: &StateChange<'_>, cx: &ApplyContext<'_>) {
        match change {
            StateChange::Create(bytes) => {
                let created = cx.author.dot;
                let generation =
                    MeasuredState::decode(bytes).map(|content| Generation { created, content });
                self.add(generation.into_iter().collect());
            }
            StateChange::Join(bytes) => self.join_delta(bytes, cx.author),
            StateChange::Settle { round, state } => self.settle(*round, state, cx.author),
        }
    }

    fn apply_beside(
        &mut self,
        (older, is_old): Older<'_, Self>,
        change: &StateChange<'_>,
        cx: &ApplyContext<'_>,
    ) {
        match change {
            StateChange::Create(_) if is_old(cx.author.dot) => older.apply(change, cx),
            StateChange::Create(_) => self.apply(change, cx),
            StateChange::Join(_) | StateChange::Settle { .. } => {
                older.apply(change, cx);
                self.apply(change, cx);
            }
        }
    }

    fn adds(change: &StateChange<'_>) -> bool {
        matches!(change, StateChange::Create(_))
    }

    fn clear(&mut self, author: &Author<'_>, _: &[FieldSum<'_>]) {
        self.take(&|created| author.has_seen(created));
    }

    fn encoding(&self, _: &History) -> &'static str {
        self.visible()
            .map_or("raw", |content| content.state().type_name())
    }

    fn put_rdb(&self, bytes: &mut Vec<u8>, _: &History) -> u8 {
        let state = self
            .visible()
            .map(MeasuredState::encode)
            .unwrap_or_default();
        put_text(bytes, &[DUMP_PREFIX, &state].concat());
        type_byte::STRING
    }

    fn memory(&self, _: usize) -> usize {
        let copies = self
            .all
            .iter()
            .map(|generation| &generation.content)
            .chain(&self.union);
        let recent = self.recent.get().map_or(0, RecentDeltas::size);
        copies.map(|content| ENTRY + content.size()).sum::<usize>() + recent
    }

    #[cfg(test)]
    fn dump(&self, history: &History) -> String {
        let all = self
            .all
            .iter()
            .map(|one| (history.wire_id(one.created), one.content.encode()));
        format!(
            "{:?} {:?}",
            super::sorted(all),
            self.visible().map(MeasuredState::encode)
        )
    }
}

impl Container for Generations {
    type Snapshot<'a> = Cow<'a, [Generation]>;

    fn new(_: u64) -> Self {
        Self::default()
    }

    fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    fn has(&self, test: &dyn Fn(Dot) -> bool) -> bool {
        self.creations().any(test)
    }

    fn split_off(&mut self, is_old: &dyn Fn(Dot) -> bool, _: u64) -> Self {
        Self::of(self.take(is_old), self.dispute)
    }

    fn join(&mut self, other: Self) {
        self.add(other.all);
    }

    fn merge(&mut self, other: &Self, sides: &Sides, _: &History, _: u64) {
        // Drop the generations that the other store has removed, then add its live ones.
        self.take(&|created| sides.theirs.has(created) && !other.has(&|dot| dot == created));
        let is_alive = |created: Dot| !sides.ours.has(created) || self.has(&|dot| dot == created);
        let theirs = other
            .all
            .iter()
            .filter(|generation| is_alive(generation.created))
            .cloned()
            .collect();
        self.add(theirs);
    }

    /// All generations are in cell 0.
    fn end(&self) -> usize {
        1
    }

    fn size_at(&self, cell: u32) -> usize {
        self.snapshot(cell..cell + 1)
            .iter()
            .map(|generation| OVERHEAD + generation.content.size())
            .sum()
    }

    fn snapshot(&self, cells: Range<u32>) -> Self::Snapshot<'_> {
        Cow::Borrowed(if cells.contains(&0) { &self.all } else { &[] })
    }

    fn restore(&mut self, snapshot: Self::Snapshot<'_>, name: &impl Fn(Dot) -> Dot, _: u64) {
        let renamed = |old: Generation| Generation {
            created: name(old.created),
            ..old
        };
        self.add(snapshot.into_owned().into_iter().map(renamed).collect());
    }
}
