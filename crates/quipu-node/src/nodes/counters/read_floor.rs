//! Monotonic reads across restarts, for the counters that gossip.
//!
//! Such a node persists only its own adds. After a restart it lacks those of its peers for a while, and a read could
//! return less than an earlier one. So the node also persists the state from which it answers a read.

use quipu_crdt::{Lattice, PnCounter};

use crate::{Cx, Record};

/// The beginning of each record. It is longer than the record of an add, so the two kinds cannot be confused.
const HEADER: &[u8] = b"the state of a read, form 1";

/// The state that the last read has shown.
#[derive(Debug, Default)]
pub(super) struct ReadFloor(PnCounter);

impl ReadFloor {
    /// Recovers the floor from a node's records, and joins it into `state`.
    pub(super) fn recover(records: &[Record], state: &mut PnCounter) -> Self {
        let decode = |record: &Record| postcard::from_bytes(record.0.strip_prefix(HEADER)?).ok();
        let floor = records.iter().rev().find_map(decode).unwrap_or_default();
        state.join(&floor);
        Self(floor)
    }

    /// Persists `state` if it has changed since the last read. The reply must follow this call.
    pub(super) fn raise(&mut self, cx: &mut Cx<'_>, state: &PnCounter) {
        if self.0 != *state {
            self.0.clone_from(state);
            let bytes = postcard::serialize_with_flavor(state, HEADER.to_vec());
            cx.persist(Record(bytes.expect("plain data can always be written")));
        }
    }
}
