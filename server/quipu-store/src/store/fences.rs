//! Fencing tokens.
//!
//! A home gives its changes consecutive tokens, in a **series**. A series begins above every token that the home
//! knows, and not below the time in microseconds. The first rule is enough after a planned move. The second
//! covers tokens that the home cannot know: those from before a forced move or a restore. Tokens grow more
//! slowly than the time, so a partitioned old home stays below the new one.
//!
//! Format 5 has no series. Its tokens have the home's epoch in the high bits, and series begin above them.
//!
//! A move of a home is *forced* if the previous home has not agreed to it. A *restore* is a start from a backup or from
//! a repaired directory.

use std::collections::BTreeMap;

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};

use crate::causal::History;

/// The highest epoch that fits into a token, or into the high bits of a write's time.
pub(super) const MAX_EPOCH: u64 = (1 << 13) - 1;

/// The bits of a token below the epoch. The reply is a signed integer.
const POSITION_BITS: u32 = 50;

/// The lowest epoch in the tokens of a series. It is the highest with which a token stays below 2^53, and so is exact
/// in Lua and JavaScript.
const MIN_EPOCH: u64 = 7;

/// The beginning of 2020, in milliseconds since 1970.
const ORIGIN: u64 = 1_577_836_800_000;

/// The bounds of the time in a token, in microseconds. The low bits of format 5's tokens are below the minimum. The
/// maximum leaves room for further tokens after a clock that was far ahead.
const MIN_TIME: u64 = 1 << 44;
const MAX_TIME: u64 = (1 << POSITION_BITS) - MIN_TIME;

/// The time by which the clock of an unknown earlier home can be ahead, in milliseconds.
const MAX_SKEW: u64 = 10_000;

/// The number of tokens skipped if the end of a known series may be missing. The time covers larger losses.
const SKIPPED: u64 = 1 << 16;

/// The number of tokens that are skipped if a wrong clock has put them far ahead of the time.
const SKIPPED_WITHOUT_CLOCK: u64 = 1 << 24;

/// The factor for [`SKIPPED_WITHOUT_CLOCK`] after a forced move or a restore, when whole series may be unknown.
const UNKNOWN_SERIES: u64 = 16;

/// The series of all homes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Fences {
    /// The series of each incarnation, in order: the number of the first change, and its token.
    series: BTreeMap<ReplicaId, Vec<(u64, u64)>>,
    /// The highest epoch that was written in format 5.
    legacy_epoch: u64,
    #[serde(skip)]
    uncertainty: Uncertainty,
    /// True from a restore until the next series.
    #[serde(skip)]
    is_restored: bool,
}

/// The reason for which the next token of this store could be too low.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Uncertainty {
    None,
    /// A home has moved, and all its tokens are known.
    Moved,
    /// The latest tokens of a known series may be missing.
    #[default]
    LostTail,
    /// A whole series may be missing.
    LostSeries,
}

impl Fences {
    /// Records a reason for which the next token could be too low. The strongest one counts.
    pub(super) fn raise_uncertainty(&mut self, uncertainty: Uncertainty) {
        self.uncertainty = self.uncertainty.max(uncertainty);
    }

    /// Records that an earlier incarnation of this site has begun a series. That series was above all unknown ones,
    /// so only its latest tokens can be missing now, unless the data was restored.
    pub(super) fn on_series_of_earlier_start(&mut self) {
        self.uncertainty = if self.is_restored {
            Uncertainty::LostSeries
        } else {
            Uncertainty::LostTail
        };
    }

    /// Prepares the series for a new leader of a Raft group. It has all entries, so it continues their series.
    /// `is_forced` is true if the Raft group may have taken keys from a home whose series it does not know.
    pub(super) fn continue_raft_group(&mut self, group: ReplicaId, is_forced: bool) {
        self.is_restored = false;
        self.uncertainty = if self.series.contains_key(&group) && !is_forced {
            Uncertainty::Moved
        } else {
            Uncertainty::LostSeries
        };
    }

    /// Adds a series in which the change numbered `from` has `token`, unless it is known.
    pub(super) fn add(&mut self, incarnation: ReplicaId, from: u64, token: u64) {
        let series = self.series.entry(incarnation).or_default();
        if series.last().is_none_or(|(last, _)| *last < from) {
            series.push((from, token));
        }
    }

    pub(super) fn merge(&mut self, other: Self) {
        self.legacy_epoch = self.legacy_epoch.max(other.legacy_epoch);
        for (incarnation, series) in other.series {
            for (from, token) in series {
                self.add(incarnation, from, token);
            }
        }
    }

    /// Returns the token of a change, if it is in a series.
    pub(super) fn token(&self, incarnation: ReplicaId, number: u64) -> Option<u64> {
        let series = self.series.get(&incarnation)?;
        let (from, token) = series[..series.partition_point(|(from, _)| *from <= number)].last()?;
        Some(token.saturating_add(number - from))
    }

    /// Records an epoch that was written in format 5.
    pub(super) fn record_legacy_epoch(&mut self, epoch: u64) {
        self.legacy_epoch = self.legacy_epoch.max(epoch);
    }

    /// Records that tokens which were given out may be unknown.
    pub(super) fn mark_restored(&mut self) {
        self.is_restored = true;
        self.raise_uncertainty(Uncertainty::LostSeries);
    }

    /// Returns the first token of a new series of `me`, or `None` if the current series is certainly above all
    /// others. This resets the uncertainty, so the caller must begin the series.
    pub(super) fn next_series(
        &mut self,
        history: &History,
        me: ReplicaId,
        now: u64,
    ) -> Option<u64> {
        if self.uncertainty == Uncertainty::None {
            return None;
        }
        let uncertainty = std::mem::replace(&mut self.uncertainty, Uncertainty::None);
        self.is_restored = false;

        let latest = |incarnation: &ReplicaId| {
            self.token(*incarnation, history.known(history.find(*incarnation)?))
        };
        let highest = self.series.keys().filter_map(latest).max().unwrap_or(0);
        let epoch = self.legacy_epoch.clamp(MIN_EPOCH, MAX_EPOCH) << POSITION_BITS;
        if uncertainty == Uncertainty::Moved && latest(&me) == Some(highest) && highest > epoch {
            return None;
        }

        let token_after = |millis: u64| {
            let time = now
                .saturating_add(millis)
                .saturating_sub(ORIGIN)
                .saturating_mul(1000);
            epoch + time.clamp(MIN_TIME, MAX_TIME)
        };

        let skipped = match uncertainty {
            Uncertainty::None | Uncertainty::Moved => 1,
            _ if highest <= token_after(2 * MAX_SKEW) => SKIPPED,
            Uncertainty::LostTail => SKIPPED_WITHOUT_CLOCK,
            Uncertainty::LostSeries => UNKNOWN_SERIES * SKIPPED_WITHOUT_CLOCK,
        };
        let skew = if uncertainty == Uncertainty::LostSeries {
            MAX_SKEW
        } else {
            0
        };
        Some(highest.saturating_add(skipped).max(token_after(skew)))
    }
}

/// Returns a token of format 5, from the home's epoch and the position of the change among those of its site.
pub(super) fn legacy_token(epoch: u64, position: u64) -> u64 {
    epoch.min(MAX_EPOCH) << POSITION_BITS | position.min((1 << POSITION_BITS) - 1)
}
