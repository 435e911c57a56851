//! The fast paths of changes to [compact](super::entry) keys.
//!
//! Each has the result of `Object::apply`, which takes several times as long. A fast path returns `None` and changes
//! nothing if the change needs that general path, as most concurrent changes do.

use super::content::{Content, View};
use super::entry::KeyEntry;
use super::{Keyspace, NEVER};
use crate::causal::{Author, History};
use crate::collections::Container;
use crate::database::namespace_of;
use crate::frame::Increment;
use crate::types::expiries::{Expiry, RANKED, SingleExpiry};
use crate::types::string::is_seen;
use crate::types::{AnyChange, ApplyContext, Change, Fields, Part, PlainString};

/// Returns true if an expiry is later than all known writes. An expiry hides only the values that were written before
/// it, so a key could otherwise have both hidden and visible values, which needs an object.
#[inline]
pub(super) fn follows_all_writes(expiry: u64, history: &History) -> bool {
    expiry > history.times.latest()
}

impl Keyspace {
    /// Applies a `SET` or an increment to a key that is not in the table.
    #[inline]
    pub(super) fn create_compact(
        &mut self,
        change: &Change<'_>,
        author: &Author<'_>,
        history: &History,
    ) -> Option<()> {
        if let Some(increment) = as_increment(change) {
            return self.create_counter(&increment, author.dot);
        }

        let (time, value) = as_set(change)?;
        let string = PlainString::new(author.dot, time & !RANKED, value);
        let cell = self.insert(change.key(), |name| KeyEntry::String(name, string));
        self.count_of(change.key()).alive += 1;
        self.set_expiry_of_write(cell, time, author, history);
        Some(())
    }

    /// Applies a change to the compact key at a cell.
    #[inline]
    pub(super) fn apply_to_compact(
        &mut self,
        cell: u32,
        change: &Change<'_>,
        author: &Author<'_>,
        history: &History,
    ) -> Option<()> {
        if matches!(self.table.value_at(cell)?, KeyEntry::Object(..)) {
            return None;
        }
        if change.affects_expiries() {
            return self.change_expiry(cell, change, author, history);
        }

        // A removal can leave an expiry without a value, which needs an object.
        let expiry = self.side.expiries.get(cell).map(SingleExpiry::until);
        if expiry
            .is_some_and(|expiry| !change.can_add_value() || !follows_all_writes(expiry, history))
        {
            return None;
        }

        match change {
            Change::Increment { at, total, by } if at.field.is_none() => match self
                .table
                .at_mut(cell)?
            {
                KeyEntry::PackedCounter(_, counter) => counter.increment(author.dot, total, by)?,
                _ => self.set_sum(cell, &as_increment(change)?, author.dot)?,
            },
            Change::Part {
                change: AnyChange::Ids(change),
                ..
            } => self.count_with_id(cell, change, author.dot)?,
            _ => self.change_collection(cell, change, author, history)?,
        }
        if expiry.is_some_and(|expiry| expiry != NEVER) {
            self.record_write_with_expiry(cell, author, history);
        }
        Some(())
    }

    /// Applies a change that sets or retains the expiry of a key, or that replaces or removes the key with its expiry.
    fn change_expiry(
        &mut self,
        cell: u32,
        change: &Change<'_>,
        author: &Author<'_>,
        history: &History,
    ) -> Option<()> {
        if let Change::Retain { since, until, .. } = *change {
            let expiry = self.side.expiries.get_mut(cell);
            return expiry
                .filter(|_| follows_all_writes(until, history))?
                .retain(author, since, until);
        }

        let content = self.content_at(cell).filter(|content| content.is_alive())?;
        let old = content.expiry();
        let has_seen_value = match content.view {
            View::String(string) => is_seen(author, string.dot()),
            View::Counter([sum]) => sum.incarnation() == author.dot.incarnation(),
            _ => false,
        };
        let has_seen_expiry = match content.stored_expiry {
            Some(expiry) => expiry.is_seen_by(author),
            // An implied expiry has the dot of the written value.
            None => has_seen_value || content.view.written().is_none(),
        };
        if !has_seen_expiry {
            return None;
        }

        let after = match *change {
            Change::Expiry {
                since,
                until,
                ref keeps,
                ..
            } if keeps.is_empty() && follows_all_writes(until, history) => {
                let dot = author.dot;
                self.side
                    .expiries
                    .set(cell, SingleExpiry::new(Expiry { dot, since, until })?);
                (true, until)
            }
            Change::Write { .. } if has_seen_value && follows_all_writes(old, history) => {
                let (time, value) = as_set(change)?;
                let KeyEntry::String(_, string) = self.table.at_mut(cell)? else {
                    return None;
                };
                string.set(author.dot, time & !RANKED, value);
                self.set_expiry_of_write(cell, time, author, history);
                (true, NEVER)
            }
            Change::Free { ref keeps, .. } if !keeps.is_empty() => return None,
            _ if has_seen_value && change.is_removal() => {
                self.remove(cell);
                (false, NEVER)
            }
            _ => return None,
        };
        self.recount(cell, namespace_of(change.key()), (true, old), after);
        Some(())
    }

    /// Gives a string the expiry [`NEVER`] of the `SET` that wrote it at `time`. That is usually implied. An old expiry
    /// is overwritten rather than removed, because a new TTL is likely to follow.
    #[inline]
    fn set_expiry_of_write(
        &mut self,
        cell: u32,
        time: u64,
        author: &Author<'_>,
        history: &History,
    ) {
        let expiry = SingleExpiry::new(Expiry::of_write(author.dot, time, history));
        let is_implied = expiry == PlainString::implied_expiry((author.dot, time));
        if !is_implied || self.side.expiries.get(cell).is_some() {
            self.side
                .expiries
                .set(cell, expiry.expect("NEVER is no mark"));
        }
    }

    /// Turns the table of a window into a series again, once a change has removed enough of its buckets.
    #[inline]
    pub(super) fn shrink_window(&mut self, cell: u32, change: &Change<'_>) {
        if let Change::Clear { at, .. } = change
            && let Some(field) = at.field
            && let Some(fields) = self.content_at(cell).and_then(Content::part::<Fields>)
            && fields.may_be_series_without(field)
        {
            let mut is_moved = false;
            self.change_object(cell, &mut |object| is_moved = object.compact_fields());
            if is_moved {
                self.moves.record(cell);
            }
        }
    }

    /// Applies a change to the entries of a collection.
    fn change_collection(
        &mut self,
        cell: u32,
        change: &Change<'_>,
        author: &Author<'_>,
        history: &History,
    ) -> Option<()> {
        let seed = self.next_seed();
        let cx = ApplyContext {
            author,
            history,
            mark: 0,
            seed,
        };

        let [was_visible, is_visible, is_empty] = match (self.table.at_mut(cell)?, change) {
            (KeyEntry::Hash(_, hash), _) if hash.has_expiries() => return None,
            (KeyEntry::Hash(_, hash), Change::WriteFields { time, fields, .. }) => {
                observe(hash, |hash| hash.write(fields, *time, author, seed))
            }
            (KeyEntry::Hash(_, hash), _) => {
                let field = change.field()?;
                observe(hash, |hash| hash.apply_to(field, change, &cx))
            }
            (KeyEntry::Set(_, set), Change::Add { members, .. }) => {
                observe(set, |set| set.add(author, members, seed))
            }
            (KeyEntry::Set(_, set), Change::Remove { members, .. }) => {
                observe(set, |set| set.remove(author, members))
            }
            (entry, Change::Part { change, .. }) => match (entry, change) {
                (KeyEntry::SortedSet(_, set), AnyChange::SortedSet(change)) => {
                    observe(set, |set| set.apply(change, &cx))
                }
                (KeyEntry::List(_, list), AnyChange::List(change)) => {
                    observe(list, |list| list.apply(change, &cx))
                }
                (KeyEntry::Hll(_, hll), AnyChange::Hll(change)) => {
                    let observed = observe(&mut **hll, |hll| hll.apply(change, &cx));
                    self.unfolded_hlls.record(cell, Some(hll));
                    observed
                }
                _ => return None,
            },
            _ => return None,
        };

        if was_visible != is_visible {
            let expiry = self.content_at(cell)?.expiry();
            self.recount(
                cell,
                namespace_of(change.key()),
                (was_visible, expiry),
                (is_visible, expiry),
            );
        }
        if is_empty {
            self.remove(cell);
        }
        Some(())
    }
}

/// Changes a collection. Returns whether it was visible before, and whether it is visible and empty afterwards.
#[inline]
fn observe<T: Container>(collection: &mut T, change: impl FnOnce(&mut T)) -> [bool; 3] {
    let was_visible = collection.is_visible();
    change(collection);
    [was_visible, collection.is_visible(), collection.is_empty()]
}

/// Returns the time and the value of a change that replaces a whole key and its expiry with a string.
#[inline]
fn as_set<'a>(change: &Change<'a>) -> Option<(u64, &'a [u8])> {
    match *change {
        Change::Write { time, value, .. } if change.affects_expiries() => Some((time, value)),
        _ => None,
    }
}

/// Returns the increment of a change that adds an integer to a key.
#[inline]
fn as_increment<'a>(change: &Change<'a>) -> Option<Increment<'a>> {
    match change {
        Change::Increment { at, total, by } if at.field.is_none() => {
            let total = total.as_integer()?;
            let before = total.checked_sub(by.as_integer()?)?;
            Some(Increment {
                key: at.key,
                total,
                before,
            })
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
