//! A state with an estimate of its encoded size.
//!
//! Measuring a state and dropping its deleted text take linear time, too much for each keystroke. A *compaction*
//! does both when the deltas since the last one are as large as the state, so its amortized cost is constant.

use std::panic::{RefUnwindSafe, UnwindSafe};

use quipu_crdt::dynamic::AnyState;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::Bytes;

use super::estimate::{DeltaSize, EstimateCell, SizeEstimate};

/// Minimum size of the deltas between two compactions, in bytes.
const MIN_GROWTH: usize = 1 << 10;

/// A state or a delta, and its size.
#[derive(Clone)]
pub(crate) struct MeasuredState {
    state: AnyState,
    estimate: EstimateCell,
    /// The size of the deltas that were joined since the last compaction, in bytes.
    growth: usize,
}

impl MeasuredState {
    /// Decodes a change or a part of a snapshot. Its author has checked it, so only corruption makes this fail.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        let estimate = EstimateCell::new(SizeEstimate::new(bytes.len()));
        Some(Self {
            state: AnyState::decode(bytes).ok()?,
            estimate,
            growth: 0,
        })
    }

    /// Joins `other` into this state, updates the estimate, and compacts the state if that is due.
    pub(super) fn merge(&mut self, other: &Self) {
        let delta = self.delta_size(&other.state, other.size());
        if !self.state.merge(&other.state) {
            return;
        }

        let mut estimate = self.estimate.get().with_delta(delta);
        self.growth += delta.bytes;
        if self.growth > estimate.measured().max(MIN_GROWTH) {
            self.state.drop_deleted_text();
            estimate = estimate.with_measurement(self.state.encode().len());
            self.growth = 0;
        }
        self.estimate.set(estimate);
    }

    /// Merges `other` into this state. Where both have content under the same id, the content of `other`
    /// wins.
    pub(super) fn adopt(&mut self, other: &Self) {
        let ours = std::mem::replace(self, other.clone());
        self.merge(&ours);
    }

    /// Returns true if the result of a merge depends on its order: the states have two contents under one id.
    /// This takes linear time only if they have a change in common.
    pub(super) fn disputes(&self, other: &Self) -> bool {
        let merged = |first: &Self, second: &Self| {
            let mut state = first.state.clone();
            state.merge(&second.state);
            state.encode()
        };
        self.overlaps(other) && merged(self, other) != merged(other, self)
    }

    /// [`Self::disputes`] for a delta. Texts resolve such conflicts themselves, so their deltas
    /// need no comparison.
    pub(super) fn disputes_delta(&self, delta: &Self) -> bool {
        self.state.characters_deleted_by(&delta.state).is_none() && self.disputes(delta)
    }

    /// Returns true if this state and `other` have a change in common. Also true if `other` is empty, or if their types
    /// differ.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        !matches!(self.state.delta_from(&other.state), Ok(Some(delta)) if delta == other.state)
    }

    /// Returns true if joining `other` would add nothing to this state.
    pub(super) fn includes(&self, other: &Self) -> bool {
        matches!(self.state.delta_from(&other.state), Ok(None))
    }

    /// Returns the state, which may still hold some deleted text.
    pub(crate) const fn state(&self) -> &AnyState {
        &self.state
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        self.state.encode()
    }

    /// Returns an estimate of the encoded size, in bytes. It errs on the high side.
    pub(super) fn size(&self) -> usize {
        self.estimate.get().size()
    }

    /// Returns the size after joining a delta of `length` bytes, if that exceeds `limit`. The size can be an
    /// [estimate](SizeEstimate). If the estimate may be far too high, the delta gets a *trial*: it is joined into a
    /// copy, which is measured. A trial accepts a delta that does not make the state larger, so that a full state can
    /// shrink. `now` is in milliseconds, and limits the rate of trials.
    ///
    /// A trial also updates the estimate, and assumes that an accepted delta is joined. So if the result is `None`,
    /// the caller must join the delta.
    pub(crate) fn excess(
        &self,
        delta: &AnyState,
        length: usize,
        limit: usize,
        now: u64,
    ) -> Option<usize> {
        let estimate = self.estimate.get();
        let estimated = estimate.size() + length;
        if estimated <= limit {
            return None;
        }
        if !estimate.is_trial_due(self.delta_size(delta, length), now) {
            return Some(estimated);
        }

        let mut joined = self.state.clone();
        joined.merge(delta);
        let size = joined.encode().len();

        if size > limit {
            let current = estimate.exact().unwrap_or_else(|| self.encode().len());
            if size > current {
                self.estimate
                    .set(estimate.with_measurement(current).with_rejection(now));
                return Some(size);
            }
        }

        // The join adds the length again.
        self.estimate
            .set(estimate.with_measurement(size.saturating_sub(length)));
        None
    }

    fn delta_size(&self, delta: &AnyState, bytes: usize) -> DeltaSize {
        DeltaSize {
            bytes,
            deleted: self
                .state
                .characters_deleted_by(delta)
                .unwrap_or(usize::MAX),
        }
    }
}

// The library's types have both properties, but the trait object in `AnyState` hides that.
impl UnwindSafe for MeasuredState {}
impl RefUnwindSafe for MeasuredState {}

impl Serialize for MeasuredState {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(&self.encode())
    }
}

impl<'de> Deserialize<'de> for MeasuredState {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::decode(<&Bytes>::deserialize(deserializer)?)
            .ok_or_else(|| D::Error::custom("corrupt state"))
    }
}
