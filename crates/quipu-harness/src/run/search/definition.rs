//! Sequential consistency by its definition: is there one order of all operations that explains every answer?
//!
//! The order must respect the order of each caller: an operation that was answered before another was asked comes
//! first. An unanswered operation may come anywhere after the operations that its caller knew, or may be missing.
//!
//! The search tries operations one by one on a state of the store. An operation whose answer is explained by this
//! state, and which cannot change any state (a read or a refused swap), is placed at once, because a later position is
//! never better. The other operations are tried in every order. They include a write of the current value, which might
//! change something at another position. Writes to keys that are never read are also placed at once, because they
//! affect no answer.

use std::collections::BTreeSet;

use super::MAX_NODES;
use super::actors::{Rpc, RpcState};
use super::interner::Map;

/// The RPCs of each caller.
pub(super) type Sessions<'a> = [&'a [Rpc]];

/// An operation: the index of its caller, and its index among the caller's operations.
pub(super) type Operation = (usize, usize);

/// Finds an order that explains every answer, for a store with the initial state `initial`.
pub(super) fn find_order(sessions: &Sessions<'_>, initial: &Map) -> Option<Vec<Operation>> {
    let observed = sessions
        .iter()
        .flat_map(|rpcs| rpcs.iter().filter_map(|rpc| rpc.call));
    let observed = observed
        .filter(|call| !call.is_write())
        .map(|call| call.key)
        .collect();

    let mut search = Search {
        sessions,
        observed,
        order: Vec::new(),
        tried: BTreeSet::new(),
    };
    search
        .extend_order([0; MAX_NODES], *initial)
        .then_some(search.order)
}

struct Search<'a> {
    sessions: &'a Sessions<'a>,
    /// The keys whose values affect an answer.
    observed: Vec<u8>,
    order: Vec<Operation>,
    /// The combinations of placed operations and store state that were already explored.
    tried: BTreeSet<(Placed, Map)>,
}

/// A bit for each operation of each caller that is already in the order.
type Placed = [u64; MAX_NODES];

impl Search<'_> {
    /// Extends the order depth-first. Returns true if it explains all answers, and otherwise leaves it unchanged.
    fn extend_order(&mut self, mut placed: Placed, map: Map) -> bool {
        let before = self.order.len();
        if self.place_read_only(&mut placed, &map) {
            return true;
        }

        if self.tried.insert((placed, map)) {
            for (session, rpcs) in self.sessions.iter().enumerate() {
                for (index, rpc) in rpcs.iter().enumerate() {
                    if rpc
                        .call
                        .is_none_or(|call| !self.observed.contains(&call.key))
                    {
                        continue;
                    }
                    let Some(next) = try_apply(rpc, index, placed[session], &map) else {
                        continue;
                    };

                    let mut placed = placed;
                    placed[session] |= 1 << index;
                    self.order.push((session, index));
                    if self.extend_order(placed, next) {
                        return true;
                    }
                    self.order.pop();
                }
            }
        }

        self.order.truncate(before);
        false
    }

    /// Appends to the order each answered operation that `map` explains and that changes no observed key. Returns true
    /// if all answered operations are then placed.
    fn place_read_only(&mut self, placed: &mut Placed, map: &Map) -> bool {
        loop {
            let mut has_progressed = false;
            let mut has_unplaced = false;
            for (session, rpcs) in self.sessions.iter().enumerate() {
                for (index, rpc) in rpcs.iter().enumerate() {
                    let (RpcState::Answered(result), Some(call)) = (rpc.state, rpc.call) else {
                        continue;
                    };
                    if placed[session] >> index & 1 == 1 {
                        continue;
                    }

                    let current = map[usize::from(call.key)];
                    let (expected, updated) = call.execute(current);
                    let changes_nothing = updated == current && !call.is_write();
                    let is_placeable = result == expected
                        && (changes_nothing || !self.observed.contains(&call.key));
                    if is_placeable && rpc.predecessors & !placed[session] == 0 {
                        placed[session] |= 1 << index;
                        self.order.push((session, index));
                        has_progressed = true;
                    } else {
                        has_unplaced = true;
                    }
                }
            }

            if !has_unplaced || !has_progressed {
                return !has_unplaced;
            }
        }
    }
}

/// Returns the state after an operation, if it may come next and either changes the state or is an answered write.
/// `placed` holds the operations of its caller that are already in the order.
fn try_apply(rpc: &Rpc, index: usize, placed: u64, map: &Map) -> Option<Map> {
    let call = rpc.call?;
    if placed >> index & 1 == 1 || rpc.predecessors & !placed != 0 {
        return None;
    }

    let current = map[usize::from(call.key)];
    let (result, updated) = call.execute(current);
    let applies = match rpc.state {
        RpcState::Answered(answer) => answer == result && (updated != current || call.is_write()),
        RpcState::Open | RpcState::Lost => updated != current,
    };
    let mut next = *map;
    next[usize::from(call.key)] = updated;
    applies.then_some(next)
}
