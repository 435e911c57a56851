//! The expiries of a key. A field of a hash follows the same rules.
//!
//! An expiry removes nothing, because another site may have extended the TTL in time. It *hides* the values that were
//! written before its end, so a key can have hidden and visible values at once. Each expiry is a span of time, during
//! which it keeps the key alive, and a key has all that no later change has replaced. Of these, the *effective* ones
//! hide values: those that no other has *extended*, by starting before they end and ending later. The latest of
//! concurrent expiries therefore wins. `SET` and `PERSIST` give a key the expiry [`NEVER`]. [`ExpiryKind`] lists the
//! exceptions to this rule.
//!
//! Changes of format 4 have no times. Their values count as older than any expiry, and their expiries all start at
//! time 0. The latest expiry then hides everything.
//!
//! A [held](HELD) expiry comes from a Redis that this site replicates. That Redis decides when the key expires.
//!
//! - `since.rs`: the start and the kind of an expiry, in 64 bits. `single.rs`: the compact encoding of most expiries.
//! - `marks.rs`: the times of a key's values. `changes.rs`: the changes that this site makes.

mod changes;
mod marks;
mod since;
mod single;
#[cfg(test)]
mod tests;

use smallvec::SmallVec;

use crate::causal::{Author, Dot, HELD, History, NEVER};
use crate::collections::{cache, memory};
pub(crate) use changes::NewExpiry;
pub(crate) use since::{RANKED, Since};
pub(crate) use single::SingleExpiry;

/// One expiry of a key. Times are in milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Expiry {
    /// The change that set it.
    pub(crate) dot: Dot,
    /// The time since which this expiry, or one that it replaced, has kept the key alive.
    pub(crate) since: Since,
    /// The time from which the earlier values are hidden, or [`NEVER`].
    pub(crate) until: u64,
}

/// The kinds of [`Expiry`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ExpiryKind {
    /// A TTL that a client has set.
    Ordinary,
    /// An ordinary expiry that a plain command has set, and not a decision. No home takes its key for a lock.
    Plain,
    /// An expiry that belongs to a write, and has that write's epoch and time. It *overrules* the longer expiries of
    /// earlier values, so the winner of concurrent `SET`s keeps its own TTL, even a shorter one.
    Ranked,
    /// A copy of the expiry that the author of a write saw, so that a concurrent removal cannot leave the written
    /// value without it. It never extends a TTL that a client has set.
    Retained,
    /// An expiry that had already passed when it was set. It hides nothing, but records that a site writes to an
    /// expired key, and since when.
    Mark,
}

/// All expiries of a key that no later one has replaced.
#[derive(Clone, Default)]
pub(crate) struct Expiries(SmallVec<[Expiry; 2]>);

impl Expiry {
    /// Returns the expiry [`NEVER`] of a string that was written at `time`.
    #[inline]
    pub(crate) fn of_write(dot: Dot, time: u64, history: &History) -> Self {
        let since = match history.time(dot) {
            0 => Since::at(0),
            _ => Since::of_write(time),
        };
        Self {
            dot,
            since,
            until: NEVER,
        }
    }

    /// Creates a retained expiry.
    pub(crate) const fn retained(dot: Dot, since: u64, until: u64) -> Self {
        Self {
            dot,
            since: Since::retained(since),
            until,
        }
    }

    /// Returns the time of [`Self::since`].
    pub(crate) const fn start(&self) -> u64 {
        self.since.time()
    }

    pub(crate) const fn is_ranked(&self) -> bool {
        self.since.is_ranked()
    }

    pub(crate) const fn is_retained(&self) -> bool {
        self.since.is_retained()
    }

    pub(crate) const fn is_mark(&self) -> bool {
        matches!(self.kind(), ExpiryKind::Mark)
    }

    /// Returns false if a plain command has set this expiry or written its value, or if it only repeats another one.
    pub(crate) const fn may_be_decided(&self) -> bool {
        match self.kind() {
            ExpiryKind::Ordinary => true,
            ExpiryKind::Ranked => self.since.has_epoch(),
            ExpiryKind::Plain | ExpiryKind::Retained | ExpiryKind::Mark => false,
        }
    }

    const fn kind(&self) -> ExpiryKind {
        if self.since.is_retained() {
            ExpiryKind::Retained
        } else if self.start() >= self.until {
            ExpiryKind::Mark
        } else if self.since.is_ranked() {
            ExpiryKind::Ranked
        } else if self.since.is_plain() {
            ExpiryKind::Plain
        } else {
            ExpiryKind::Ordinary
        }
    }

    /// Returns true if this expiry is ranked and cancels `other`, a longer expiry that was set for an
    /// earlier value.
    const fn overrules(&self, other: &Self) -> bool {
        self.is_ranked()
            && !other.is_retained()
            && other.outlasts(self)
            && other.since.rank() < self.since.rank()
    }

    /// Returns true if this expiry extends the TTL of `other`. A retained expiry extends only another retained one.
    const fn extends(&self, other: &Self) -> bool {
        self.outlasts(other) && (other.is_retained() || !self.is_retained())
    }

    /// Returns true if this expiry was set before `other` had passed, and ends later.
    const fn outlasts(&self, other: &Self) -> bool {
        self.start() < other.until && other.until < self.until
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
                expiry.since.backdate(time);
            }
        }
    }

    /// Returns the memory outside of this value, in bytes.
    pub(crate) fn memory(&self) -> usize {
        memory::of_small_vec(&self.0)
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

    /// Removes the expiries and marks that the author had seen. Those that end at a time in `keeps` stay, and so
    /// do the marks that were set at the earliest of these times or later.
    pub(crate) fn clear(&mut self, author: &Author<'_>, keeps: &[u64]) {
        if self.0.is_empty() {
            return;
        }

        let first = keeps.iter().copied().min().unwrap_or(NEVER);
        self.0.retain(|expiry| {
            let is_kept =
                keeps.contains(&expiry.until) || expiry.is_mark() && expiry.start() >= first;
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
