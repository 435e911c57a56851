//! Updates: the writes of `SET XX` and `HSETEX FXX`, which need an existing value.
//!
//! A removal affects only what its author had seen, so a concurrent update would survive it. On one Redis, either
//! order leaves no value. A site therefore remembers its updates until all members have them. If a concurrent
//! removal arrives in a frame, the site removes the update by a change of its own. The update can survive a removal
//! that arrives in a snapshot. Nothing of this is stored, so after a restart the site reports a race instead.

use std::collections::BTreeMap;

use super::races::{self, RaceKind};
use super::{Store, fields};
use crate::causal::{Author, Dot, Incarnation};
use crate::frame::Parsed;
use crate::keyspace::Content;
use crate::types::string::expiry::TimedField;
use crate::types::{Change, Fields, Target};

/// The memory of the remembered updates, in bytes, beyond which further ones are refused.
const MAX_BYTES: usize = 16 << 20;

/// Estimated memory of an update apart from its names, in bytes.
const ENTRY_OVERHEAD: usize = 128;

/// A key, and a field unless the update is of a string.
type Subject = (Vec<u8>, Option<Vec<u8>>);

/// The latest update of a string or field.
#[derive(Clone, Copy)]
struct Update {
    write: Dot,
    /// The first of the writes that the update has replaced, directly or through earlier updates of this site.
    origin: Dot,
}

/// The updates of this site that some member may not have.
#[derive(Default)]
pub(super) struct Updates {
    latest: BTreeMap<Subject, Update>,
    bytes: usize,
    /// The number of this site's latest change that all members have.
    known_by_all: u64,
}

impl Updates {
    /// Forgets the updates up to a change that all members have.
    pub(super) fn forget(&mut self, known_by_all: u64) {
        if std::mem::replace(&mut self.known_by_all, known_by_all) != known_by_all {
            self.latest
                .retain(|_, update| update.write.number() > known_by_all);
            self.bytes = self.latest.keys().map(size_of_entry).sum();
        }
    }

    pub(super) const fn is_full(&self) -> bool {
        self.bytes > MAX_BYTES
    }

    /// Remembers an update in place of the previous one of its subject.
    fn insert(&mut self, subject: Subject, update: Update) {
        let size = size_of_entry(&subject);
        if self.latest.insert(subject, update).is_none() {
            self.bytes += size;
        }
    }

    /// Takes the updates that a change would have removed if its author had seen them.
    fn take_missed_by(
        &mut self,
        change: &Change<'_>,
        author: &Author<'_>,
    ) -> Vec<(Subject, Update)> {
        if !change.is_removal() {
            return Vec::new();
        }

        let first = (
            change.key().to_vec(),
            change.named_field().map(<[u8]>::to_vec),
        );
        let is_removed = |subject: &Subject| {
            change.is_flush() || *subject == first || first.1.is_none() && subject.0 == first.0
        };
        let removed = self
            .latest
            .range(&first..)
            .take_while(|(subject, _)| is_removed(subject));
        let missed = removed.filter(|(_, update)| !author.has_seen(update.write));
        let missed: Vec<_> = missed
            .map(|(subject, update)| (subject.clone(), *update))
            .collect();

        for (subject, _) in &missed {
            self.latest.remove(subject);
            self.bytes -= size_of_entry(subject);
        }
        missed
    }
}

/// Runs `write`, which replaces an existing string or field, and remembers it as an update. If it has left no value, it
/// records a promise instead, so that a concurrent removal is reported as a race. It does neither where writes are
/// totally ordered. The caller has [checked](Store::check_update) the limit.
pub(crate) fn update<T>(
    store: &mut Store,
    at: Target<'_>,
    write: impl FnOnce(&mut Store) -> T,
) -> T {
    // Updates need no record if writes are totally ordered, as in a draft or while a migration replays the commands
    // of a Redis.
    let is_ordered = store.history.is_alone() || store.draft.is_on() || store.replay.is_running();
    // At the limit, only the updates of strong keys get here.
    if is_ordered || store.unconfirmed.has_too_many_updates {
        return write(store);
    }

    let subject = (at.key.to_vec(), at.field.map(|field| field.to_vec()));
    let replaced = values(store, &subject);
    let earlier = store
        .updates
        .latest
        .get(&subject)
        .filter(|update| replaced.contains(&update.write));
    let origin = earlier
        .map(|update| update.origin)
        .or_else(|| replaced.first().copied());

    let result = write(store);

    let written = values(store, &subject)
        .into_iter()
        .filter(|dot| dot.incarnation() == store.me)
        .max();
    match written.zip(origin) {
        Some((write, origin)) => store.updates.insert(subject, Update { write, origin }),
        None => races::record_updated(store, at.key, at.field.map(|field| &field[..])),
    }
    result
}

/// Removes the updates that are concurrent with the removals in a frame. Call it before the frame is applied, so that
/// values which its author has written afterwards stay. An update also stays if the author had not seen the value that
/// it replaced, or another current write. That is reported as a race, unless the unseen replaced value was this
/// incarnation's own.
#[inline]
pub(super) fn remove_missed(store: &mut Store, frame: &Parsed<'_>, incarnation: Incarnation) {
    if store.updates.latest.is_empty() {
        return;
    }

    let mut seen = store.history.seen_by(incarnation).into_owned();
    store
        .history
        .add_seen(&mut seen, frame.header.first, &frame.header.seen);
    let author = Author {
        dot: Dot::new(incarnation, frame.header.first),
        seen: &seen,
    };
    for change in &frame.changes {
        for (subject, update) in store.updates.take_missed_by(change, &author) {
            let values = values(store, &subject);
            let was_recreated =
                update.origin.incarnation() == store.me && !author.has_seen(update.origin);
            if was_recreated || !values.contains(&update.write) {
                continue;
            }

            // Remove the update only if the author had seen the value that it replaced, and no other unseen write
            // would be removed with it. Otherwise it stays, which is a race.
            let is_alone = values
                .iter()
                .all(|dot| *dot == update.write || author.has_seen(*dot));
            match (&subject, author.has_seen(update.origin) && is_alone) {
                ((key, None), true) => store.clear(key),
                ((key, Some(field)), true) => fields::remove(store, key, field),
                ((key, field), false) => {
                    races::report(
                        store,
                        RaceKind::Revive,
                        key,
                        field.as_deref(),
                        frame.header.incarnation.node,
                    );
                }
            }
        }
    }
}

/// Returns the changes that have written a string or field since it last expired: first the assignments, then the
/// last increment of each sum of increments.
fn values(store: &Store, (key, field): &Subject) -> Vec<Dot> {
    let scalar = store.keys.content(key).and_then(|content| match field {
        None => content.counter_at(&Target::key(key)),
        Some(field) => Content::part::<Fields>(content)?.scalar(field),
    });
    scalar.map_or_else(Vec::new, |scalar| {
        TimedField::of(&scalar).newer_values().collect()
    })
}

fn size_of_entry((key, field): &Subject) -> usize {
    ENTRY_OVERHEAD + key.len() + field.as_ref().map_or(0, Vec::len)
}

#[cfg(test)]
mod tests {
    use crate::Reply;
    use crate::testing::{pair, pass, say, say_all};

    #[test]
    fn a_deletion_removes_a_concurrent_renewal_of_a_lock_but_not_a_new_lock() {
        for (lines, left) in [
            ("SET k new XX EX 500", 0),
            ("DEL k; SET k new NX; SET k newer XX", 1),
        ] {
            let [mut paris, mut tokyo] = pair();
            paris.set_home(b"", "paris", false);
            say(&mut paris, "SET k old NX EX 500");
            assert!(paris.is_decided(b"k"));
            pass(&mut paris, &mut tokyo);

            say_all(&mut paris, lines);
            say(&mut tokyo, "DEL k");
            pass(&mut tokyo, &mut paris);
            pass(&mut paris, &mut tokyo);

            for site in [&mut paris, &mut tokyo] {
                assert_eq!(say(site, "EXISTS k"), Reply::Integer(left), "{lines}");
            }
        }
    }

    #[test]
    fn an_update_is_forgotten_once_all_members_have_it() {
        let [mut paris, mut tokyo] = pair();
        say(&mut tokyo, "SET k old");
        pass(&mut tokyo, &mut paris);
        let before = paris.version();
        say(&mut paris, "SET k new XX");
        pass(&mut paris, &mut tokyo);

        for (known_by_all, count) in [(before, 1), (tokyo.version(), 0)] {
            paris.remove_expired(0, paris.now(), &known_by_all, 1);
            assert_eq!(paris.updates.latest.len(), count);
        }
        assert_eq!(paris.updates.bytes, 0);
    }
}
