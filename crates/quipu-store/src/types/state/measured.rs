//! A state with an estimate of its encoded size.
//!
//! Measuring a state and dropping its deleted text take linear time, too much for each keystroke. Both happen
//! when the deltas since the last time are as large as the state, so their amortized cost is constant.

use std::panic::{RefUnwindSafe, UnwindSafe};

use quipu_crdt::dynamic::AnyState;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::Bytes;

use super::encode_for_readers;

/// Minimum size of the deltas between two measurements, in bytes.
const MIN_GROWTH: usize = 1 << 10;

/// A state or a delta, and its size.
#[derive(Clone)]
pub(super) struct MeasuredState {
    state: AnyState,
    /// The size of the encoding at the last measurement, in bytes.
    measured: usize,
    /// The size of the deltas that were joined since then.
    growth: usize,
}

impl MeasuredState {
    /// Decodes a change or a part of a snapshot. Its author has checked it, so only damage makes this fail.
    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        Some(Self { state: AnyState::decode(bytes).ok()?, measured: bytes.len(), growth: 0 })
    }

    pub(super) fn merge(&mut self, other: &Self) {
        if !self.state.merge(&other.state) {
            return;
        }
        self.growth += other.size();
        if self.growth > self.measured.max(MIN_GROWTH) {
            self.state.drop_deleted_text();
            (self.measured, self.growth) = (self.state.encode().len(), 0);
        }
    }

    /// Merges another state, whose content wins where both have one under the same id.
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
            encode_for_readers(state)
        };
        self.overlaps(other) && merged(self, other) != merged(other, self)
    }

    /// Returns true if this state knows some change of another one.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        !matches!(self.state.news(&other.state), Ok(Some(news)) if news == other.state)
    }

    pub(super) fn includes(&self, other: &Self) -> bool {
        matches!(self.state.news(&other.state), Ok(None))
    }

    /// Returns the state, which may still hold some deleted text.
    pub(super) const fn state(&self) -> &AnyState {
        &self.state
    }

    /// Encodes the state without its deleted text.
    pub(super) fn encode(&self) -> Vec<u8> {
        encode_for_readers(self.state.clone())
    }

    /// Returns an estimate of the encoded size, in bytes. It errs on the high side.
    pub(super) const fn size(&self) -> usize {
        self.measured + self.growth
    }

    /// Returns the size after joining a delta of `length` bytes, if that exceeds `limit`. A delta that does
    /// not make the state larger always fits, so that a full state can shrink.
    pub(super) fn excess(&self, delta: &AnyState, length: usize, limit: usize) -> Option<usize> {
        if self.size() + length <= limit {
            return None;
        }
        let mut joined = self.state.clone();
        joined.merge(delta);
        let size = encode_for_readers(joined).len();
        (size > limit && size > self.encode().len()).then_some(size)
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
        Self::decode(<&Bytes>::deserialize(deserializer)?).ok_or_else(|| D::Error::custom("damaged state"))
    }
}
