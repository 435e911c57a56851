//! The expiries of a key. A field of a hash follows the same rules.
//!
//! An expiry hides the values that were written before it. It does not hide later ones, so a key
//! can have hidden and visible values at once. Four rules decide whether an expiry is *effective*:
//!
//! - Of concurrent expiries the latest wins: an expiry has no effect if another one extended the TTL
//!   before it passed. `SET` and `PERSIST` give a key the expiry [`NEVER`].
//! - The winner of concurrent `SET`s keeps its own TTL, even a shorter one. Such a *ranked* expiry stores the
//!   time of its write, and *overrules* the longer expiries that were set for earlier values.
//! - A *mark* is an expiry that had already passed when it was set. It records that a site writes
//!   to an expired key, and since when. Otherwise rounded times could make the new value seem old.
//! - A *retained* expiry repeats the one that the author of a write saw, so that a concurrent
//!   removal cannot leave the written value without it. It never extends a TTL that a client set.
//!
//! The time of a change is *rounded* down to the start of its [`interval`]. The *epoch* of a write is that of the home
//! which decided it, or 0. It is stored above the [`clock`] bits of the write's time.
//!
//! Changes of format 4 have no times. Their values count as older than any expiry, and their expiries all start at
//! time 0. The latest expiry then hides everything, as in the releases that write this format.
//!
//! A [held](HELD) expiry comes from a Redis that this site replicates. That Redis decides when the key expires.

use std::ops::Range;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use crate::causal::{Author, Dot, HELD, History, Incarnation, NEVER, interval, real_expiry};
use crate::collections::{cache, memory};
use crate::types::string::value::{CLOCK_BITS, clock};

/// The bit of [`Expiry::since`] that is set in a retained expiry. A flag would enlarge every key with a TTL.
const RETAINED: u64 = 1 << 63;

/// The bit of [`Expiry::since`] that is set in a ranked expiry, which also has the epoch of its write. The time
/// of a write has this bit if its own expiry is ranked. Since format 7.
pub(crate) const RANKED: u64 = 1 << 62;

/// The bit of [`Expiry::since`] that is set if a plain command, and not a decision, has set an expiry without a rank. A
/// ranked one has its epoch there. Since format 9.
const PLAIN: u64 = 1 << CLOCK_BITS;

/// Adds the bit [`PLAIN`] to the start of a new expiry, unless that is ranked or a mark.
pub(crate) const fn plain_since(since: u64, until: u64) -> u64 {
    if since == clock(since) && since < until {
        since | PLAIN
    } else {
        since
    }
}

/// One expiry of a key. Times are in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expiry {
    /// The change that set it.
    pub(crate) dot: Dot,
    /// The time since which this expiry, or one that it replaced, has kept the key alive. It includes
    /// the bits [`RETAINED`], [`RANKED`] and [`PLAIN`], as in snapshots. [`Expiry::start`] returns the time alone.
    pub(crate) since: u64,
    /// The time from which the earlier values are hidden, or [`NEVER`].
    pub(crate) until: u64,
}

/// An expiry or a mark in a change. The times are those of [`Expiry`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NewExpiry {
    pub(crate) since: u64,
    pub(crate) until: u64,
    /// The times of the expiries that it does not replace.
    pub(crate) keeps: Vec<u64>,
}

/// All expiries of a key that no later one has replaced.
#[derive(Clone, Default)]
pub(crate) struct Expiries(SmallVec<[Expiry; 2]>);

/// The usual expiries of a key: one that is no mark and ends after time 0, and at most one retained copy of it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SingleExpiry {
    expiry: Expiry,
    /// The change that has retained it.
    retained: Option<Dot>,
}

/// The times at which the values of one key were written.
pub(crate) struct WriteTimes<'a> {
    /// The marks in the order of their dots, each with the latest time of its incarnation's marks so far.
    marks: SmallVec<[(Dot, u64); 2]>,
    history: &'a History,
}

impl WriteTimes<'_> {
    /// Returns the time of a change, rounded down. It is at least the time of its incarnation's preceding marks.
    pub(crate) fn at(&self, dot: Dot) -> u64 {
        let before = &self.marks[..self.marks.partition_point(|(mark, _)| *mark < dot)];
        let mark = before
            .last()
            .filter(|(mark, _)| mark.incarnation() == dot.incarnation());
        mark.map_or(0, |(_, time)| *time)
            .max(self.history.time(dot))
    }
}

impl Expiry {
    /// Returns the expiry [`NEVER`] of a string that was written at `time`.
    #[inline]
    pub(crate) fn of_write(dot: Dot, time: u64, history: &History) -> Self {
        let since = if time & RANKED == 0 {
            clock(time)
        } else {
            time
        };
        Self {
            dot,
            since: if history.time(dot) == 0 { 0 } else { since },
            until: NEVER,
        }
    }

    /// Creates a retained expiry.
    pub(crate) const fn retained(dot: Dot, since: u64, until: u64) -> Self {
        Self {
            dot,
            since: since | RETAINED,
            until,
        }
    }

    /// Returns [`Self::since`] without its flags and its epoch.
    pub(crate) const fn start(&self) -> u64 {
        clock(self.since)
    }

    pub(crate) const fn is_retained(&self) -> bool {
        self.since & RETAINED != 0
    }

    pub(crate) const fn is_mark(&self) -> bool {
        !self.is_retained() && self.start() >= self.until
    }

    /// Returns false if a plain command has set this expiry or written its value, or if it only repeats another one.
    pub(crate) const fn may_be_decided(&self) -> bool {
        if self.is_ranked() {
            self.rank() != self.start()
        } else {
            self.since & (PLAIN | RETAINED) == 0 && !self.is_mark()
        }
    }

    pub(crate) const fn is_ranked(&self) -> bool {
        self.since & RANKED != 0
    }

    /// Returns [`Self::since`] with its epoch but without flags. It orders expiries like the writes they belong to.
    const fn rank(&self) -> u64 {
        if self.is_ranked() {
            self.since & !(RETAINED | RANKED)
        } else {
            self.start()
        }
    }

    /// Returns true if this expiry is ranked and cancels `other`, a longer expiry that was set for an
    /// earlier value.
    const fn overrules(&self, other: &Self) -> bool {
        let is_longer = other.start() < self.until && self.until < other.until;
        self.is_ranked() && is_longer && !other.is_retained() && other.rank() < self.rank()
    }

    /// Returns true if this expiry was set before `other` had passed, and ends later. A retained expiry extends
    /// only another retained one.
    const fn extends(&self, other: &Self) -> bool {
        self.start() < other.until
            && other.until < self.until
            && (other.is_retained() || !self.is_retained())
    }
}

impl SingleExpiry {
    /// Returns `None` for a mark, and for an expiry that ends at time 0.
    #[inline]
    pub(crate) fn new(expiry: Expiry) -> Option<Self> {
        (expiry.until > 0 && !expiry.is_mark()).then_some(Self {
            expiry,
            retained: None,
        })
    }

    /// Adds the copy that a change has retained.
    pub(crate) const fn retained_by(mut self, dot: Dot) -> Self {
        self.retained = Some(dot);
        self
    }

    /// Returns the expiry, and the change that has retained it.
    pub(crate) const fn parts(&self) -> (Expiry, Option<Dot>) {
        (self.expiry, self.retained)
    }

    /// Returns the time from which the key is hidden, or [`NEVER`].
    pub(crate) const fn until(&self) -> u64 {
        self.expiry.until
    }

    /// Returns true if a change of this author replaces both the expiry and its copy.
    #[inline]
    pub(crate) fn is_seen_by(&self, author: &Author<'_>) -> bool {
        author.has_seen(self.expiry.dot) && self.retained.is_none_or(|dot| author.has_seen(dot))
    }

    /// Does what [`Expiries::add_retained`] does. Returns `None` and changes nothing if the result is no single expiry.
    pub(crate) fn retain(&mut self, author: &Author<'_>, since: u64, until: u64) -> Option<()> {
        let fits = self.copy(author.dot) == Expiry::retained(author.dot, since, until)
            && !self.expiry.is_retained()
            && self.retained.is_none_or(|dot| author.has_seen(dot));
        fits.then(|| self.retained = Some(author.dot))
    }

    const fn copy(&self, dot: Dot) -> Expiry {
        Expiry::retained(dot, self.expiry.start(), self.expiry.until)
    }
}

impl From<SingleExpiry> for Expiries {
    #[inline]
    fn from(single: SingleExpiry) -> Self {
        Self(match single.retained {
            Some(dot) => SmallVec::from_buf([single.expiry, single.copy(dot)]),
            None => SmallVec::from_buf_and_len([single.expiry; 2], 1),
        })
    }
}

impl Expiries {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = &Expiry> {
        self.0.iter()
    }

    #[inline]
    pub(crate) fn prefetch(&self) {
        cache::prefetch(&self.0[..]);
    }

    /// Lowers the start of the expiry that a write or the change after it has set to `time`.
    pub(crate) fn backdate(&mut self, write: Dot, time: u64) {
        let next = Dot::decoded(write.incarnation(), write.number() + 1);
        for expiry in &mut self.0 {
            if [write, next].contains(&expiry.dot) && !expiry.is_retained() && !expiry.is_mark() {
                expiry.since -= expiry.start().saturating_sub(time);
            }
        }
    }

    /// Returns the memory outside of this value, in bytes.
    pub(crate) fn memory(&self) -> usize {
        memory::of_small_vec(&self.0)
    }

    /// Returns the compact encoding of these expiries, if they have one.
    #[inline]
    pub(crate) fn single(&self) -> Option<SingleExpiry> {
        let (first, rest) = self.0.split_first()?;
        let mut single = SingleExpiry::new(*first)?;
        match rest {
            [] => {}
            [copy] if *copy == single.copy(copy.dot) => single.retained = Some(copy.dot),
            _ => return None,
        }
        Some(single)
    }

    /// Returns the first effective expiry after `time`, or [`NEVER`].
    #[inline]
    pub(crate) fn next(&self, time: u64) -> u64 {
        match &self.0[..] {
            [] => NEVER,
            [one] if one.until > time && !one.is_mark() => one.until,
            [one, other] if other.is_retained() && one.until == other.until && one.until > time => {
                one.until
            }
            _ => self
                .effective()
                .map(|expiry| expiry.until)
                .filter(|until| *until > time)
                .min()
                .unwrap_or(NEVER),
        }
    }

    /// Returns the last effective expiry up to `time`, or 0.
    pub(crate) fn last(&self, time: u64) -> u64 {
        if self.0.iter().all(|expiry| expiry.until > time) {
            return 0;
        }
        if let [one] = &self.0[..]
            && !one.is_mark()
            && one.until != NEVER
        {
            return one.until;
        }
        self.effective()
            .map(|expiry| expiry.until)
            .filter(|until| *until <= time)
            .max()
            .unwrap_or(0)
    }

    /// Returns the latest end of an expiry or a mark, effective or not, or 0. Ignores [`NEVER`] and held expiries.
    #[inline]
    pub(crate) fn latest_end(&self) -> u64 {
        self.0
            .iter()
            .map(|expiry| expiry.until)
            .filter(|until| *until < HELD)
            .max()
            .unwrap_or(0)
    }

    /// Returns the effective expiries: the finite ones that are neither overruled, nor extended before they passed.
    pub(crate) fn effective(&self) -> impl Iterator<Item = &Expiry> {
        // A mark only repeats an expiry, which another site may have replaced.
        self.in_force()
            .filter(|expiry| !expiry.is_mark() && expiry.until != NEVER && !self.extends(expiry))
    }

    /// Returns true if one of these expiries has extended another before that passed.
    pub(crate) fn extends(&self, expiry: &Expiry) -> bool {
        self.0
            .iter()
            .any(|other| other.extends(expiry) && !self.is_overruled(other))
    }

    /// Returns all expiries and marks except the overruled ones. Changes never keep an overruled expiry, because
    /// it would outlive the winning value's expiry.
    pub(crate) fn in_force(&self) -> impl Iterator<Item = &Expiry> {
        self.0.iter().filter(|expiry| !self.is_overruled(expiry))
    }

    fn is_overruled(&self, expiry: &Expiry) -> bool {
        self.0.iter().any(|other| other.overrules(expiry))
    }

    /// Returns the time since which the expiries after `passed` have kept the key alive, if there are any.
    fn alive_since(&self, passed: u64) -> Option<u64> {
        let ahead = self.in_force().filter(|expiry| expiry.until > passed);
        ahead.map(|expiry| expiry.start().max(passed)).min()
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

    fn marks(&self) -> impl Iterator<Item = &Expiry> {
        self.0.iter().filter(|expiry| expiry.is_mark())
    }

    /// Returns a lookup table for the times at which the key's values were written.
    pub(crate) fn write_times<'a>(&self, history: &'a History) -> WriteTimes<'a> {
        let mut marks = SmallVec::<[(Dot, u64); 2]>::new();
        for mark in self.marks() {
            marks.push((mark.dot, mark.since));
        }
        marks.sort();
        for at in 1..marks.len() {
            if marks[at].0.incarnation() == marks[at - 1].0.incarnation() {
                marks[at].1 = marks[at].1.max(marks[at - 1].1);
            }
        }
        WriteTimes { marks, history }
    }

    /// Returns the time of the latest mark that precedes a change in its incarnation, or 0.
    pub(crate) fn marked(&self, dot: Dot) -> u64 {
        let before = self
            .marks()
            .filter(|mark| mark.dot.incarnation() == dot.incarnation() && mark.dot < dot);
        before.map(|mark| mark.since).max().unwrap_or(0)
    }

    /// Returns an upper bound for the rounded times at which the key's values were written.
    pub(crate) fn latest(&self, history: &History) -> u64 {
        let latest_mark = self.marks().map(|mark| mark.since).max().unwrap_or(0);
        latest_mark.max(history.times.latest())
    }

    /// Returns the change number of the incarnation's latest mark, or 0. Increments after it begin a new entry of a
    /// counter.
    pub(crate) fn mark_of(&self, incarnation: Incarnation) -> u64 {
        let marks = self
            .marks()
            .filter(|mark| mark.dot.incarnation() == incarnation);
        marks.map(|mark| mark.dot.number()).max().unwrap_or(0)
    }

    /// Returns the number of marks, without the one that the change `dot` has set.
    pub(crate) fn marks_besides(&self, dot: Dot) -> usize {
        self.marks().filter(|mark| mark.dot != dot).count()
    }

    /// Returns the time of the first mark, or 0.
    pub(crate) fn first_mark(&self) -> u64 {
        self.marks().map(|mark| mark.since).min().unwrap_or(0)
    }

    /// Returns the dots of the marks that were set at the time `until` or later.
    pub(crate) fn marks_after(&self, until: u64) -> impl Iterator<Item = Dot> {
        self.marks()
            .filter(move |mark| mark.since >= until)
            .map(|mark| mark.dot)
    }

    /// Removes the expiries and marks that the author had seen. Those that end at a time in `keeps` stay, and so
    /// do the marks that were set at the earliest of these times or later.
    pub(crate) fn clear(&mut self, author: &Author<'_>, keeps: &[u64]) {
        if self.0.is_empty() {
            return;
        }

        let first = keeps.iter().copied().min().unwrap_or(NEVER);
        self.0.retain(|expiry| {
            let is_kept =
                keeps.contains(&expiry.until) || expiry.is_mark() && expiry.since >= first;
            // During a replay, the expiry that this very change adds can already be there.
            expiry.dot != author.dot && (is_kept || !author.has_seen(expiry.dot))
        });
        // Another expiry usually follows.
        if self.0.len() < self.0.inline_size() {
            self.0.shrink_to_fit();
        }
    }

    /// Adds a retained expiry. It replaces the retained ones that the author had seen and that end after `since`.
    pub(crate) fn add_retained(&mut self, author: &Author<'_>, since: u64, until: u64) {
        self.0
            .retain(|old| !(old.is_retained() && old.until > since && author.has_seen(old.dot)));
        self.0.push(Expiry::retained(author.dot, since, until));
    }

    pub(crate) fn add(&mut self, expiry: Expiry) {
        self.0.push(expiry);
    }

    /// Replaces the expiries that the author had seen, as [`Expiries::clear`] does.
    ///
    /// A mark also replaces its incarnation's earlier marks, except those for an expiry in `keeps`. They still
    /// show which values were written after that expiry.
    pub(crate) fn replace(&mut self, author: &Author<'_>, expiry: Expiry, keeps: &[u64]) {
        self.clear(author, keeps);
        if expiry.is_mark() {
            let is_own =
                |old: &Expiry| old.is_mark() && old.dot.incarnation() == expiry.dot.incarnation();
            self.0
                .retain(|old| !is_own(old) || keeps.contains(&old.until));
        }
        self.add(expiry);
    }
}

/// Building this site's changes. `passed` is the last effective expiry that has passed, or 0, and `kept` is the
/// result of [`Self::kept`].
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
            Some(rank) => RANKED | (rank + passed.saturating_sub(clock(rank))),
            None => now
                .max(passed)
                .min(self.alive_since(passed).unwrap_or(NEVER)),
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
        of_writes.map(Expiry::rank).max()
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
            since: now.max(passed),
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
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expiries(all: &[(u64, u64)]) -> Expiries {
        let one = |(number, &(since, until))| Expiry {
            dot: Dot::new(0, number),
            since,
            until,
        };
        Expiries((1..).zip(all).map(one).collect())
    }

    #[test]
    fn an_expiry_is_effective_unless_another_extended_the_ttl_in_time() {
        for (all, next, last) in [
            (&[][..], NEVER, 0),
            (&[(0, 100)], 100, 100),
            // The later of two, unless it was set after the earlier one had passed.
            (&[(0, 100), (50, 500)], 500, 500),
            (&[(0, 100), (100, 500)], 100, 500),
            (&[(0, 100), (50, NEVER)], NEVER, 0),
            (&[(0, 100), (150, NEVER)], 100, 100),
            (&[(0, 100), (100, 100)], 100, 100),
            // A retained expiry extends only another retained one.
            (&[(0, 100), (RETAINED, 500)], 100, 500),
            (&[(0, 500), (RETAINED, 100)], 500, 500),
            (&[(RETAINED, 100), (RETAINED, 500)], 500, 500),
            (&[(50, NEVER), (RETAINED, 100)], NEVER, 0),
            // A ranked expiry overrules the longer ones of earlier values.
            (&[(0, NEVER), (RANKED + 50, 100)], 100, 100),
            (&[(RANKED, 500), (RANKED + 50, 100)], 100, 100),
            (&[(RANKED + 50, 500), (RANKED + 50, 100)], 500, 500),
            (&[(60, NEVER), (RANKED + 50, 100)], NEVER, 0),
        ] {
            let all = expiries(all);
            assert_eq!((all.next(0), all.last(1000)), (next, last));
        }

        assert_eq!(expiries(&[(0, 100), (100, 500)]).next(100), 500);

        let all = expiries(&[(0, 100), (100, 200), (200, 300)]);
        assert_eq!(all.kept(300, |_| false), [100, 300]);
        assert_eq!(all.kept(300, |times| times.contains(&150)), [100, 200, 300]);
    }

    #[test]
    fn the_last_expiry_of_each_incarnation_stays_because_others_may_be_replaced() {
        let mut all = expiries(&[(0, 100), (100, 500)]);
        for (incarnation, until) in [(1, 200), (1, 300), (2, 700)] {
            all.add(Expiry {
                dot: Dot::new(incarnation, until),
                since: 0,
                until,
            });
        }
        assert_eq!(all.kept(500, |_| false), [100, 300, 500]);
    }
}
