//! The changes with which this site sets an expiry, a mark or a retained expiry.
//!
//! In this file, `passed` is the last effective expiry that has passed, or 0. `kept` is the result of
//! [`Expiries::kept`].

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::{Expiries, Expiry, Since};
use crate::causal::{Dot, Incarnation, NEVER, interval, real_expiry};
use crate::types::string::value::clock;

/// An expiry or a mark in a change. The times are those of [`Expiry`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NewExpiry {
    pub(crate) since: Since,
    pub(crate) until: u64,
    /// The times of the expiries that it does not replace.
    pub(crate) keeps: Vec<u64>,
}

impl Expiries {
    /// Returns the change that sets the expiry `until`, or `passed + 1` if that is later. It is ranked if `rank`,
    /// the time and epoch of the write that it belongs to, lies before its end.
    pub(crate) fn new_expiry(
        &self,
        now: u64,
        passed: u64,
        until: u64,
        rank: Option<u64>,
        kept: Vec<u64>,
    ) -> NewExpiry {
        // Another site's clock can be ahead.
        let until = until.max(passed + 1);

        let since = match rank.filter(|rank| clock(*rank) < until) {
            Some(rank) => Since::ranked(rank + passed.saturating_sub(clock(rank))),
            None => Since::at(
                now.max(passed)
                    .min(self.alive_since(passed).unwrap_or(NEVER)),
            ),
        };
        NewExpiry {
            since,
            until,
            keeps: kept,
        }
    }

    /// Returns the rank of the write for which the current expiry was set, if there is one. A new expiry for the
    /// same value takes it over. `has_write` returns true if the key has a written value.
    pub(crate) fn rank_to_inherit(&self, passed: u64, has_write: impl Fn() -> bool) -> Option<u64> {
        let ahead = self
            .in_force()
            .filter(|expiry| expiry.until > passed && !expiry.is_retained());
        let of_writes =
            ahead.filter(|expiry| expiry.is_ranked() || expiry.until == NEVER && has_write());
        of_writes.map(|expiry| expiry.since.rank()).max()
    }

    /// Returns the mark that the incarnation `me` must set before it writes to an expired key. A key that has not
    /// expired needs one too, if an expiry that is not effective has passed in the current interval.
    ///
    /// Returns `None` if neither is the case, or if `me` has set a mark since. `is_visible` returns true if readers
    /// see a value.
    #[inline]
    pub(crate) fn new_mark(
        &self,
        me: Incarnation,
        now: u64,
        passed: u64,
        is_visible: impl Fn() -> bool,
        kept: impl FnOnce() -> Vec<u64>,
    ) -> Option<NewExpiry> {
        // An extended expiry becomes effective if the longer one is removed. If it passed in the current interval,
        // the write's rounded time would lie before it, so it needs a mark too.
        let recent = self
            .0
            .iter()
            .map(|expiry| expiry.until)
            .filter(|until| *until <= now && *until > interval(now));
        let latest = recent.max().unwrap_or(0).max(passed);

        if latest == 0
            || self
                .marks_after(latest)
                .any(|mark| mark.incarnation() == me)
        {
            return None;
        }

        // An expiry that was retained for hidden values does not apply to the new ones.
        let ahead = self
            .in_force()
            .filter(|expiry| expiry.until > passed && (!expiry.is_retained() || is_visible()));
        let keeps = ahead.map(|expiry| expiry.until).chain(kept()).collect();
        Some(NewExpiry {
            since: Since::at(now.max(passed)),
            until: if passed > 0 { passed } else { latest },
            keeps,
        })
    }

    /// Returns the start and the end of the expiry that a frame with a write must repeat. `open` is the range of
    /// that frame's changes.
    ///
    /// Returns `None` if no expiry follows `hidden_until`, if it is held, or if the frame itself has set it.
    pub(crate) fn to_retain(&self, hidden_until: u64, open: &Range<Dot>) -> Option<(u64, u64)> {
        let until = self.next(hidden_until);
        let is_in_frame = self
            .0
            .iter()
            .any(|expiry| expiry.until == until && open.contains(&expiry.dot));
        // Only the Redis that this site replicates decides when a key with a held expiry ends.
        if until == NEVER || real_expiry(until) != until || is_in_frame {
            return None;
        }
        Some((self.alive_since(hidden_until)?, until))
    }

    /// Returns the ends of the passed expiries that a change must keep, because they can still hide values.
    ///
    /// The result is sorted. It contains `passed`, the last effective expiry that has passed (0 for none), and:
    /// - the first expiry, because other sites may know only that one;
    /// - the last of each incarnation, because its author may have replaced any other by now;
    /// - the first after each value, because another site may have extended all later ones.
    ///
    /// `has_value_in` returns true if a value was written in a range of times. It is only called for
    /// expiries that would not stay otherwise.
    pub(crate) fn kept(&self, passed: u64, has_value_in: impl Fn(Range<u64>) -> bool) -> Vec<u64> {
        if passed == 0 && self.0.iter().all(|expiry| expiry.until > 0) {
            return Vec::new();
        }

        // Usually, only one expiry has passed.
        if self.0.iter().all(|expiry| expiry.until >= passed) && passed > 0 {
            return vec![passed];
        }

        let has_passed = |expiry: &&Expiry| !expiry.is_mark() && expiry.until <= passed;
        let is_last = |one: &&Expiry| {
            let mut others = self.0.iter().filter(has_passed);
            !others.any(|other| {
                other.dot.incarnation() == one.dot.incarnation() && other.until > one.until
            })
        };

        let first = self
            .0
            .iter()
            .map(|expiry| expiry.until)
            .min()
            .filter(|first| *first < passed);
        let last = self
            .0
            .iter()
            .filter(has_passed)
            .filter(is_last)
            .map(|expiry| expiry.until);
        let mut kept: Vec<_> = first
            .into_iter()
            .chain(last)
            .chain((passed > 0).then_some(passed))
            .collect();

        let mut previous = 0;
        let mut ends: Vec<_> = self
            .0
            .iter()
            .filter(has_passed)
            .map(|expiry| expiry.until)
            .collect();
        ends.sort_unstable();
        for until in ends {
            if !kept.contains(&until) && has_value_in(previous..until) {
                kept.push(until);
            }
            previous = until;
        }

        kept.sort_unstable();
        kept.dedup();
        kept
    }

    /// Returns the time since which the expiries after `passed` have kept the key alive, if there are any.
    fn alive_since(&self, passed: u64) -> Option<u64> {
        let ahead = self.in_force().filter(|expiry| expiry.until > passed);
        ahead.map(|expiry| expiry.start().max(passed)).min()
    }
}
