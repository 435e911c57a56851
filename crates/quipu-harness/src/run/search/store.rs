//! The state of the services in the exhaustive search: the timestamps that `lin-tso` has handed out, and a `seq-kv`
//! store that follows Maelstrom's rule.
//!
//! **Maelstrom's rule.** The store is a list of states. A request may run on any state from the last one that its
//! caller has seen. If it changes nothing there, its answer stands, and the caller has now seen that state. Otherwise
//! the request runs on the newest state. If it changes something there too, it adds a new state. In both cases the
//! caller has now seen the newest state. Maelstrom keeps only 32 states in a ring; this store keeps all.
//!
//! If several states give the same answer, the search uses the oldest one, because a caller that has seen it can still
//! reach all results that the others allow.

use std::collections::BTreeMap;

use super::MAX_NODES;
use super::interner::{KvCall, KvResult, Map, ValueId};

/// An RPC: the index of the node, and the index among its RPCs.
pub(super) type RpcId = (u8, u8);

/// The state of the services.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Store {
    /// The changes between successive states.
    pub(super) changes: Vec<Change>,
    /// The last state that each node has seen.
    seen: [u8; MAX_NODES],
    /// The executed RPCs of each node, as bit sets.
    executed: [u64; MAX_NODES],
    /// The answers in flight.
    answers: BTreeMap<RpcId, KvResult>,
    next_timestamp: u8,
}

/// One change of the store: the node `by` has set `key` to the value `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Change {
    pub(super) by: u8,
    pub(super) key: u8,
    pub(super) to: ValueId,
}

/// One way to execute a request.
#[derive(Clone, Debug)]
pub(super) struct Way {
    /// The state that the answer comes from, or the new state if the request makes a change.
    pub(super) state: u8,
    pub(super) result: KvResult,
    /// The services afterwards.
    pub(super) after: Store,
}

impl Store {
    /// Returns true if the RPC has been executed.
    pub(super) fn has_executed(&self, (node, index): RpcId) -> bool {
        self.executed[usize::from(node)] >> index & 1 == 1
    }

    /// The answers in flight.
    pub(super) fn answers(&self) -> impl Iterator<Item = (RpcId, KvResult)> {
        self.answers.iter().map(|(id, result)| (*id, *result))
    }

    /// The store after an answer has arrived, or after the node has given up waiting for it.
    pub(super) fn without_answer(&self, id: RpcId) -> Self {
        let mut after = self.clone();
        after.answers.remove(&id);
        after
    }

    /// Returns the only way to execute a request for the next timestamp.
    pub(super) fn timestamp(&self, id: RpcId, awaited: bool) -> Way {
        let result = KvResult::Timestamp(self.next_timestamp);
        let mut after = self.with_executed(id, result, awaited);
        after.next_timestamp += 1;
        Way {
            state: self.newest(),
            result,
            after,
        }
    }

    /// All ways to execute a request that differ in the answer or in the number of changes. The answer is sent only if
    /// it is `awaited`. `initial` is the initial state of the store.
    pub(super) fn ways(&self, id: RpcId, call: KvCall, awaited: bool, initial: &Map) -> Vec<Way> {
        let node = usize::from(id.0);
        let key = usize::from(call.key);
        let newest = self.newest();
        let mut ways: Vec<Way> = Vec::new();
        for state in self.seen[node]..=newest {
            let current = self.values_at(state, initial)[key];
            let (result, updated) = call.execute(current);
            let (state, result, updated) = if updated == current {
                (state, result, None)
            } else {
                let current = self.values_at(newest, initial)[key];
                let (result, updated) = call.execute(current);
                let change = if updated == current { None } else { updated };
                (newest, result, change)
            };

            let mut after = self.with_executed(id, result, awaited);
            after.changes.extend(updated.map(|to| Change {
                by: id.0,
                key: call.key,
                to,
            }));
            after.seen[node] = if updated.is_some() { newest + 1 } else { state };
            let state = after.seen[node];

            let is_equivalent = |way: &&mut Way| {
                way.result == result && way.after.changes.len() == after.changes.len()
            };
            match ways.iter_mut().find(is_equivalent) {
                Some(way) if way.state <= state => {}
                Some(way) => {
                    *way = Way {
                        state,
                        result,
                        after,
                    }
                }
                None => ways.push(Way {
                    state,
                    result,
                    after,
                }),
            }
        }
        ways
    }

    /// Returns a copy in which the RPC has been executed. Its answer is in flight if the node still waits for it.
    fn with_executed(&self, id: RpcId, result: KvResult, awaited: bool) -> Self {
        let mut after = self.clone();
        after.executed[usize::from(id.0)] |= 1 << id.1;
        if awaited {
            after.answers.insert(id, result);
        }
        after
    }

    /// The number of the newest state. The initial state is 0.
    pub(super) fn newest(&self) -> u8 {
        u8::try_from(self.changes.len()).expect("a node sends at most 64 RPCs")
    }

    /// The values of all keys in a state.
    fn values_at(&self, state: u8, initial: &Map) -> Map {
        let mut map = *initial;
        for change in &self.changes[..usize::from(state)] {
            map[usize::from(change.key)] = Some(change.to);
        }
        map
    }
}
