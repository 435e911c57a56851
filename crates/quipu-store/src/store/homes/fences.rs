//! Fencing tokens.
//!
//! A home numbers its changes consecutively, in a **series**. A series begins above every token that the home knows, and not below the
//! time in microseconds. The first rule is enough after a planned move. The second covers tokens that the home cannot know: those from
//! before a forced move or a restore. Tokens grow more slowly than the time, so a partitioned old home stays below the new one.
//!
//! Format 5 has no series. Its tokens have the home's epoch in the high bits, and series begin above them.

use std::collections::BTreeMap;

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};

use super::EPOCHS;
use crate::causal::Dot;
use crate::keyspace::Content;
use crate::store::Store;
use crate::types::Change;

/// The first format with series.
pub(crate) const SERIES: u8 = 6;

/// The bits of a token below the epoch. The reply is a signed integer.
const POSITION_BITS: u32 = 50;

/// The lowest epoch in the tokens of a series. It is the highest one whose tokens are exact in Lua and JavaScript.
const MIN_EPOCH: u64 = 7;

/// The beginning of 2020, in milliseconds since 1970.
const ORIGIN: u64 = 1_577_836_800_000;

/// Bounds of the time in a token, in microseconds. Positions in format 5 are below them, and a wrong clock leaves room above them.
const MIN_TIME: u64 = 1 << 44;
const MAX_TIME: u64 = (1 << POSITION_BITS) - MIN_TIME;

/// The time by which the clock of an unknown earlier home can be ahead, in milliseconds.
const MAX_SKEW: u64 = 10_000;

/// The number of tokens that are skipped if the end of a known series may be missing. The time covers larger losses.
const SKIPPED: u64 = 1 << 16;

/// The same if a wrong clock has put the tokens far ahead of the time.
const SKIPPED_WITHOUT_CLOCK: u64 = 1 << 24;

/// The number of unknown series that are then skipped after a move by force or a restore.
const UNKNOWN_SERIES: u64 = 16;

/// The series of all homes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Fences {
    /// The series of each incarnation, in order: the number of the first change, and its token.
    series: BTreeMap<ReplicaId, Vec<(u64, u64)>>,
    /// The highest epoch that was written in format 5.
    pub(crate) old_epoch: u64,
    #[serde(skip)]
    doubt: Doubt,
    /// True from a restore until the next series.
    #[serde(skip)]
    is_restored: bool,
}

/// The reason for which the next token of this store could be too low.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Doubt {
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
    pub(crate) fn doubt(&mut self, doubt: Doubt) {
        self.doubt = self.doubt.max(doubt);
    }

    /// Notes a series of an earlier incarnation of this site. It was above the series that this site could not know of.
    pub(crate) fn inherit(&mut self) {
        self.doubt = if self.is_restored { Doubt::LostSeries } else { Doubt::LostTail };
    }

    pub(crate) fn add(&mut self, incarnation: ReplicaId, from: u64, token: u64) {
        let series = self.series.entry(incarnation).or_default();
        if series.last().is_none_or(|(last, _)| *last < from) {
            series.push((from, token));
        }
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.old_epoch = self.old_epoch.max(other.old_epoch);
        for (incarnation, series) in other.series {
            for (from, token) in series {
                self.add(incarnation, from, token);
            }
        }
    }

    /// Returns the token of a change, if it is in a series.
    fn token(&self, incarnation: ReplicaId, number: u64) -> Option<u64> {
        let series = self.series.get(&incarnation)?;
        let (from, token) = series[..series.partition_point(|(from, _)| *from <= number)].last()?;
        Some(token.saturating_add(number - from))
    }
}

impl Store {
    /// Notes that the data directory may lack tokens that were given out, because it comes from a backup or a repair.
    pub fn note_restored(&mut self) {
        self.decisions.fences.is_restored = true;
        self.decisions.fences.doubt(Doubt::LostSeries);
    }

    /// Returns the token of the string under a key, if a home has decided it. Later decisions have higher tokens.
    pub(crate) fn fence(&self, key: &[u8]) -> Option<u64> {
        let (epoch, dot) = self.claim_of(key)?;
        let token = self.decisions.fences.token(self.incarnations.id(dot.incarnation()), dot.number());
        Some(token.unwrap_or_else(|| {
            let position = self.incarnations.position(dot, self.me);
            epoch.min(EPOCHS) << POSITION_BITS | position.min((1 << POSITION_BITS) - 1)
        }))
    }

    /// Returns true if the home has decided the string under a key: it may be a lock.
    pub(crate) fn is_claim(&self, key: &[u8]) -> bool {
        self.claim_of(key).is_some()
    }

    fn claim_of(&self, key: &[u8]) -> Option<(u64, Dot)> {
        self.get(key).and_then(Content::object)?.scalar.claim(&self.incarnations)
    }

    /// Begins a series, unless the present one is certainly above all others.
    pub(crate) fn prepare_fence(&mut self) {
        if self.decisions.fences.doubt == Doubt::None || self.format < SERIES {
            return;
        }
        let doubt = std::mem::replace(&mut self.decisions.fences.doubt, Doubt::None);
        self.decisions.fences.is_restored = false;
        let (fences, me) = (&self.decisions.fences, self.id());
        let latest = |incarnation: &ReplicaId| {
            fences.token(*incarnation, self.incarnations.known(self.incarnations.find(*incarnation)?))
        };
        let highest = fences.series.keys().filter_map(latest).max().unwrap_or(0);
        let epoch = fences.old_epoch.clamp(MIN_EPOCH, EPOCHS) << POSITION_BITS;
        if doubt == Doubt::Moved && latest(&me) == Some(highest) && highest > epoch {
            return;
        }
        let at = |millis: u64| {
            let time = self.now.saturating_add(millis).saturating_sub(ORIGIN).saturating_mul(1000);
            epoch + time.clamp(MIN_TIME, MAX_TIME)
        };
        let skipped = match doubt {
            Doubt::None | Doubt::Moved => 1,
            _ if highest <= at(2 * MAX_SKEW) => SKIPPED,
            Doubt::LostTail => SKIPPED_WITHOUT_CLOCK,
            Doubt::LostSeries => UNKNOWN_SERIES * SKIPPED_WITHOUT_CLOCK,
        };
        let token =
            highest.saturating_add(skipped).max(at(if doubt == Doubt::LostSeries { MAX_SKEW } else { 0 }));
        self.decide(&Change::Series { incarnation: me, from: self.incarnations.known(self.me) + 1, token });
    }
}
