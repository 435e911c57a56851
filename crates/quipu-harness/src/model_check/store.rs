//! A key-value service whose caller chooses the state that answers each request.
//!
//! The rules are those of Maelstrom's `seq-kv`. The store keeps its whole history, and each node has a *position* in it.
//! A request may run on any state from that position on, and moves the position there. A request that would change the
//! chosen state runs on the newest one instead. A store that always gets the newest state is linearizable.

use std::collections::BTreeMap;
use std::rc::Rc;

use quipu_node::{Answer, KvError, KvRequest, Value};
use quipu_sim::{Endpoint, Observation, StoreChange, evaluate, key_of};

use super::fingerprint::Fingerprint;

/// The number of states that Maelstrom's `seq-kv` keeps.
const KEPT_STATES: usize = 32;

/// One service.
#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    /// The value of every key before its first change.
    initial: Option<Value>,
    /// The changes in order, each with the packet that made it. State n is the state after the first n.
    changes: Vec<(usize, Rc<StoreChange>)>,
    positions: BTreeMap<u16, usize>,
}

/// The result of a request.
pub(super) struct Served {
    pub(super) answer: Result<Answer, KvError>,
    /// The value that its key held in the state that has answered.
    pub(super) held: Option<Value>,
    pub(super) observation: Option<Observation>,
}

impl Store {
    pub(super) fn holding(initial: Option<Value>) -> Self {
        Self {
            initial,
            ..Self::default()
        }
    }

    /// Executes the request in the packet with the id `packet` on `state`.
    pub(super) fn serve(
        &mut self,
        node: u16,
        packet: usize,
        request: &KvRequest,
        mut state: usize,
    ) -> Served {
        let Some(key) = key_of(request) else {
            return self.next_timestamp(node, packet);
        };
        debug_assert!((self.position(node)..=self.newest()).contains(&state));
        if self.would_change(request, state) {
            state = self.newest();
        }

        let held = self.value(key, state).cloned();
        let latest = self.value(key, self.newest()).cloned();
        let evaluation = evaluate(held.as_ref(), request);
        let change = evaluation.changed_value(held.as_ref()).cloned();
        let changed = change.is_some();
        if let Some(to) = change {
            self.push(node, packet, key.clone(), held.clone(), to);
            state = self.newest();
        }
        self.positions.insert(node, state);

        let missed = self.changes[state..].iter();
        Served {
            answer: evaluation.answer,
            held: held.clone(),
            observation: Some(Observation {
                request: request.clone(),
                held,
                latest,
                picked: state as u64,
                newest: self.newest() as u64,
                missed: missed.map(|(_, change)| (**change).clone()).collect(),
                changed,
            }),
        }
    }

    /// The number of the newest state.
    pub(super) const fn newest(&self) -> usize {
        self.changes.len()
    }

    pub(super) fn position(&self, node: u16) -> usize {
        self.positions.get(&node).copied().unwrap_or(0)
    }

    /// The oldest state that can answer a node. Maelstrom's store keeps only the last [`KEPT_STATES`].
    pub(super) fn oldest_state(&self, node: u16) -> usize {
        let oldest_kept = (self.newest() + 1).saturating_sub(KEPT_STATES);
        self.position(node).max(oldest_kept)
    }

    /// The older states that can answer a request of a node. Of those with the same answer, only the oldest is listed,
    /// because the node can still reach the others from there.
    pub(super) fn stale_states(&self, node: u16, request: &KvRequest) -> Vec<usize> {
        let mut states = self.distinct_states(node, request, false);
        states.retain(|state| *state < self.newest());
        states
    }

    /// The oldest state for each outcome that a request of a node can have. With `reveals_values`, swaps that are
    /// refused by different values have different outcomes.
    pub(super) fn distinct_states(
        &self,
        node: u16,
        request: &KvRequest,
        reveals_values: bool,
    ) -> Vec<usize> {
        let mut outcomes = Vec::new();
        let mut states = Vec::new();
        for state in self.position(node)..=self.newest() {
            let held = key_of(request).and_then(|key| self.value(key, state));
            let evaluation = evaluate(held, request);
            let changes = evaluation.changed_value(held).is_some();

            let is_revealed = reveals_values && evaluation.answer.is_err();
            let outcome = (evaluation.answer, changes, held.filter(|_| is_revealed));
            if (!changes || state == self.newest()) && !outcomes.contains(&outcome) {
                outcomes.push(outcome);
                states.push(state);
            }
        }
        states
    }

    pub(super) fn changes(&self) -> impl Iterator<Item = &StoreChange> {
        self.changes.iter().map(|(_, change)| &**change)
    }

    /// Appends numbers that tell this store from every other one of the same search.
    pub(super) fn identify(&self, key: &mut Fingerprint) {
        key.extend(self.changes.iter().map(|(packet, _)| *packet));
        key.push(self.positions.len());
        for (node, position) in &self.positions {
            key.extend([usize::from(*node), *position]);
        }
    }

    /// Serves `lin-tso`, whose every answer is a change.
    fn next_timestamp(&mut self, node: u16, packet: usize) -> Served {
        let timestamp = self.newest() as u64;
        self.push(node, packet, Value::Null, None, timestamp.into());
        Served {
            answer: Ok(Answer::Timestamp(timestamp)),
            held: None,
            observation: None,
        }
    }

    fn push(&mut self, node: u16, packet: usize, key: Value, from: Option<Value>, to: Value) {
        let change = StoreChange {
            state: self.newest() as u64 + 1,
            by: Endpoint::Node(node),
            key,
            from,
            to,
        };
        self.changes.push((packet, Rc::new(change)));
    }

    fn would_change(&self, request: &KvRequest, state: usize) -> bool {
        let held = key_of(request).and_then(|key| self.value(key, state));
        evaluate(held, request).changed_value(held).is_some()
    }

    fn value(&self, key: &Value, state: usize) -> Option<&Value> {
        let mut changes = self.changes[..state].iter().map(|(_, change)| change);
        changes
            .rfind(|change| change.key == *key)
            .map(|change| &change.to)
            .or(self.initial.as_ref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(key: &str, value: i64) -> KvRequest {
        KvRequest::Write {
            key: Value::text(key),
            value: value.into(),
        }
    }

    #[test]
    fn only_a_change_moves_a_node_to_the_newest_state() {
        let read = KvRequest::Read {
            key: Value::text("sum"),
        };
        let mut store = Store::default();
        store.serve(0, 1, &write("fence", 1), 0);
        store.serve(0, 2, &write("sum", 5), 1);
        assert_eq!(store.stale_states(1, &read), [0]);

        store.serve(1, 3, &write("fence", 1), 1);
        assert_eq!(store.stale_states(1, &read), [1]);
        let answer = store.serve(1, 4, &read, 1).answer;
        assert_eq!(answer, Err(KvError::KeyDoesNotExist));

        store.serve(1, 5, &write("fence", 2), 1);
        assert_eq!((store.position(1), store.newest()), (3, 3));
        assert!(store.stale_states(1, &read).is_empty());
    }
}
