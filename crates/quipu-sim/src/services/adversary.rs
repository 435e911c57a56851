//! A `seq-kv` that is as unhelpful as sequential consistency allows.
//!
//! The store keeps the total order of all operations and inserts each new one as early as possible: after the
//! caller's own last operation, and only where it contradicts no earlier answer. This has three effects:
//! - A request that changes nothing (a read, a write of the current value, a refused or identity swap) runs directly
//!   after the caller's last operation, on the oldest state that the caller may still see.
//! - A change also runs directly after the caller's last operation if nobody can see it there: no later operation uses
//!   its key, or the next such operation is a blind write. The caller then stays on its old state, even if the value is
//!   fresh. Any other change runs directly after the last operation on its key, by any caller.
//! - **Liveness:** if a swap would succeed in the past but fails on the newest state, it fails, and the caller moves to
//!   the newest state. The caller also moves there if a swap's key does not exist yet in the past, or if an old state
//!   rejects a swap twice in a row. A loop that reads and retries its swap therefore makes progress.
//!
//! **Locks.** A swap that takes a lock also goes into the past, into the first gap in which the lock was free, if the
//! caller is known to release it ([`Intent::ReadsOnly`]). The release is inserted into the order at once, as a *debt*,
//! and the caller's operations go between the swap and the release until the caller really releases the lock. If such
//! an operation has no valid position there, the store does nothing and does not answer, which is allowed. If the
//! caller crashes and never releases the lock, the history is no longer sequentially consistent; code that declares an
//! intent must prevent that.
//!
//! Memory grows with the number of operations, because nothing is removed.

use std::collections::BTreeMap;

use quipu_node::{Answer, KvError, KvRequest, Service, Value};

use super::evaluate::{Evaluation, evaluate, key_of};
use super::order::{Order, Position};
use super::{Intent, MAX_MISSED_REPORTED, Observation, RefusedSwap, Served, StoreChange};
use crate::endpoint::Endpoint;

/// The store.
#[derive(Debug)]
pub(super) struct Adversary {
    order: Order,
    keys: BTreeMap<Value, History>,
    callers: BTreeMap<Endpoint, Caller>,
    /// The puts of all keys that changed a value, in the store's order.
    changes: Vec<Position>,
    /// The key of each put.
    put_keys: BTreeMap<Position, Value>,
}

/// The operations on one key, in the store's order.
#[derive(Debug, Default)]
struct History {
    /// The values put under the key, including unchanged ones.
    puts: Vec<Put>,
    /// The operations whose answer depends on the value: reads, and swaps of any outcome.
    reads: Vec<Position>,
}

#[derive(Clone, Debug)]
struct Put {
    position: Position,
    by: Endpoint,
    to: Value,
}

/// A caller's position in the order.
#[derive(Clone, Debug)]
struct Caller {
    /// Its last operation.
    position: Position,
    /// True if its last swap was refused by an old state.
    was_refused: bool,
    debt: Option<Debt>,
}

/// The pending release of a lock that a caller took in the past. The caller must write `owed` to `key`, and the order
/// already has that write at `position`.
#[derive(Clone, Debug)]
struct Debt {
    key: Value,
    owed: Value,
    position: Position,
}

/// The store's decision about one operation.
#[derive(Debug)]
pub(super) struct Decision {
    pub(super) answer: Result<Answer, KvError>,
    /// The operation's position in the store's order.
    pub(super) position: Position,
    changed: bool,
}

impl Adversary {
    pub(super) fn new() -> Self {
        Self {
            order: Order::new(),
            keys: BTreeMap::new(),
            callers: BTreeMap::new(),
            changes: Vec::new(),
            put_keys: BTreeMap::new(),
        }
    }

    /// Carries out one request. There is no answer if the store does not know such a request, or will not carry it out.
    pub(super) fn handle(
        &mut self,
        caller: Endpoint,
        request: &KvRequest,
        intent: Intent,
        observing: bool,
    ) -> Served {
        let Some(decision) = self.decide(caller, request, intent) else {
            return Served::default();
        };
        let observation = observing.then(|| Box::new(self.observe(request, &decision)));
        let is_refused = decision.answer == Err(KvError::PreconditionFailed);
        let found = key_of(request)
            .filter(|_| is_refused)
            .and_then(|key| self.value_at(key, decision.position));
        Served {
            refusal: RefusedSwap::of(Service::SeqKv, request, found),
            answer: Some(decision.answer),
            observation,
        }
    }

    /// Chooses the operation's position in the order, inserts it there, and returns its answer. Returns `None` for a
    /// timestamp request, and if the caller's debt leaves no valid position.
    pub(super) fn decide(
        &mut self,
        caller: Endpoint,
        request: &KvRequest,
        intent: Intent,
    ) -> Option<Decision> {
        let key = key_of(request)?;
        let state = self.caller_state(caller);
        let held = self.value_at(key, state.position);
        let evaluation = evaluate(held, request);
        let is_change = evaluation.changed_value(held).is_some();

        if state.debt.is_some() {
            return self.decide_in_debt(caller, state, request, evaluation, is_change);
        }

        let is_allowed = if is_change {
            self.is_unseen_after(key, state.position)
        } else {
            !self.must_move_to_newest(key, &state, request, &evaluation)
        };
        if is_allowed {
            return Some(self.insert_at_caller(caller, state, request, evaluation, is_change));
        }

        if intent == Intent::ReadsOnly
            && let Some(gap) = self.find_gap(key, &state, request)
        {
            return self.take_lock_in_past(caller, state, request, gap);
        }
        Some(self.insert_at_newest(caller, state, key, request))
    }

    /// Inserts the operation directly after the caller's last one. `evaluation` is its effect at that position.
    fn insert_at_caller(
        &mut self,
        caller: Endpoint,
        mut state: Caller,
        request: &KvRequest,
        evaluation: Evaluation,
        changed: bool,
    ) -> Decision {
        let position = self.order.insert_after(state.position);
        self.record(caller, position, request, evaluation.put);

        state.position = position;
        if let KvRequest::CompareAndSwap { .. } = request {
            state.was_refused = evaluation.answer.is_err();
        }

        self.callers.insert(caller, state);
        Decision {
            answer: evaluation.answer,
            position,
            changed,
        }
    }

    /// Inserts the operation after all operations on its key. If it is refused there, it goes to the very end.
    fn insert_at_newest(
        &mut self,
        caller: Endpoint,
        mut state: Caller,
        key: &Value,
        request: &KvRequest,
    ) -> Decision {
        let held = self.newest_value(key);
        let evaluation = evaluate(held, request);
        let changed = evaluation.changed_value(held).is_some();
        let before = match evaluation.answer {
            Ok(_) => self.order.later(state.position, self.last_use(key)),
            Err(_) => self.order.last(),
        };

        let position = self.order.insert_after(before);
        self.record(caller, position, request, evaluation.put);

        state.position = position;
        state.was_refused = false;
        self.callers.insert(caller, state);
        Decision {
            answer: evaluation.answer,
            position,
            changed,
        }
    }

    /// Returns true if a swap must not be refused at the caller's old position, so that retry loops make progress: its
    /// key exists only in later states, or an old state has refused the caller's previous swap too.
    fn must_move_to_newest(
        &self,
        key: &Value,
        state: &Caller,
        request: &KvRequest,
        evaluation: &Evaluation,
    ) -> bool {
        let KvRequest::CompareAndSwap { .. } = request else {
            return false;
        };
        match evaluation.answer {
            Err(KvError::KeyDoesNotExist) => self.newest_value(key).is_some(),
            Err(_) => state.was_refused,
            Ok(_) => false,
        }
    }

    /// Finds a gap for a lock: the first position at or after the caller's position at which the key held the value
    /// that the swap expects. The key must have changed later, and must hold that value again now.
    fn find_gap(&self, key: &Value, state: &Caller, request: &KvRequest) -> Option<Position> {
        let KvRequest::CompareAndSwap { from, to, .. } = request else {
            return None;
        };
        if from == to || self.newest_value(key) != Some(from) {
            return None;
        }

        let history = self.keys.get(key)?;
        let (earlier, later) = history
            .puts
            .split_at(self.puts_until(history, state.position));
        let (_, superseded) = later.split_last()?;
        if earlier.last().is_some_and(|put| put.to == *from) {
            return Some(state.position);
        }
        superseded
            .iter()
            .find(|put| put.to == *from)
            .map(|put| put.position)
    }

    /// Takes a lock in the past, and at once inserts its release into the order as a debt.
    fn take_lock_in_past(
        &mut self,
        caller: Endpoint,
        mut state: Caller,
        request: &KvRequest,
        gap: Position,
    ) -> Option<Decision> {
        let KvRequest::CompareAndSwap { key, from, to, .. } = request else {
            return None;
        };

        let position = self.order.insert_after(gap);
        let release_position = self.order.insert_after(position);
        self.record(caller, position, request, Some(to.clone()));
        self.record(caller, release_position, request, Some(from.clone()));

        state.position = position;
        state.was_refused = false;
        state.debt = Some(Debt {
            key: key.clone(),
            owed: from.clone(),
            position: release_position,
        });
        self.callers.insert(caller, state);
        Some(Decision {
            answer: Ok(Answer::Swapped),
            position,
            changed: true,
        })
    }

    /// Decides an operation of a caller with a debt. The operation is either the promised release, or is ordered before
    /// it. Returns `None` for any other change of the lock, and for a change that a later operation would contradict.
    fn decide_in_debt(
        &mut self,
        caller: Endpoint,
        mut state: Caller,
        request: &KvRequest,
        evaluation: Evaluation,
        is_change: bool,
    ) -> Option<Decision> {
        let key = key_of(request)?;
        if !is_change {
            return Some(self.insert_at_caller(caller, state, request, evaluation, false));
        }

        let debt = state.debt.as_ref()?;
        if *key == debt.key {
            if evaluation.put.as_ref() != Some(&debt.owed) {
                return None;
            }

            let position = debt.position;
            state.position = position;
            state.was_refused = false;
            state.debt = None;
            self.callers.insert(caller, state);
            return Some(Decision {
                answer: evaluation.answer,
                position,
                changed: true,
            });
        }

        let is_allowed = self.is_unseen_after(key, state.position);
        is_allowed.then(|| self.insert_at_caller(caller, state, request, evaluation, true))
    }

    /// Returns a copy of a caller's state. A new caller is at the start of the order.
    fn caller_state(&self, caller: Endpoint) -> Caller {
        let newcomer = || Caller {
            position: Order::START,
            was_refused: false,
            debt: None,
        };
        self.callers.get(&caller).cloned().unwrap_or_else(newcomer)
    }

    /// The value of the key directly after `position`.
    fn value_at(&self, key: &Value, position: Position) -> Option<&Value> {
        let history = self.keys.get(key)?;
        let count = self.puts_until(history, position);
        history.puts[..count].last().map(|put| &put.to)
    }

    fn newest_value(&self, key: &Value) -> Option<&Value> {
        self.keys.get(key)?.puts.last().map(|put| &put.to)
    }

    /// The last operation on the key.
    fn last_use(&self, key: &Value) -> Position {
        let Some(history) = self.keys.get(key) else {
            return Order::START;
        };
        let put = history.puts.last().map_or(Order::START, |put| put.position);
        let read = history.reads.last().map_or(Order::START, |read| *read);
        self.order.later(put, read)
    }

    /// True if a change of the key directly after `position` contradicts no answer: no later operation uses the key, or
    /// the next one is a write, which does not depend on the old value.
    fn is_unseen_after(&self, key: &Value, position: Position) -> bool {
        let Some(history) = self.keys.get(key) else {
            return true;
        };

        let label = |position: Option<Position>| {
            position.map_or(u64::MAX, |position| self.order.label(position))
        };
        let put = history
            .puts
            .get(self.puts_until(history, position))
            .map(|put| put.position);
        let read = history
            .reads
            .get(self.reads_until(history, position))
            .copied();
        // A swap is both a put and a read, at one position.
        (read.is_none() && put.is_none()) || label(put) < label(read)
    }

    /// The number of puts at or before `position`.
    fn puts_until(&self, history: &History, position: Position) -> usize {
        let label = self.order.label(position);
        history
            .puts
            .partition_point(|put| self.order.label(put.position) <= label)
    }

    /// The number of reads at or before `position`.
    fn reads_until(&self, history: &History, position: Position) -> usize {
        let label = self.order.label(position);
        history
            .reads
            .partition_point(|read| self.order.label(*read) <= label)
    }

    /// Records an operation and the value that it put under its key.
    fn record(
        &mut self,
        by: Endpoint,
        position: Position,
        request: &KvRequest,
        put: Option<Value>,
    ) {
        let Some(key) = key_of(request) else {
            return;
        };

        if !self.keys.contains_key(key) {
            self.keys.insert(key.clone(), History::default());
        }
        let Some(history) = self.keys.get(key) else {
            return;
        };
        let puts = self.puts_until(history, position);
        let reads = self.reads_until(history, position);

        let is_put = put.is_some();
        if let Some(history) = self.keys.get_mut(key) {
            if let Some(to) = put {
                history.puts.insert(puts, Put { position, by, to });
            }
            if !matches!(request, KvRequest::Write { .. }) {
                history.reads.insert(reads, position);
            }
        }

        if is_put {
            self.put_keys.insert(position, key.clone());
            // The next put now follows another value.
            self.index_change(key, puts);
            self.index_change(key, puts + 1);
        }
    }

    /// Lists a key's put at `index` among the changes if its value differs from the one before, and otherwise unlists it.
    fn index_change(&mut self, key: &Value, index: usize) {
        let puts = &self.keys[key].puts;
        let Some(put) = puts.get(index) else {
            return;
        };

        let is_change = puts[..index]
            .last()
            .is_none_or(|before| before.to != put.to);
        let label = |position: &Position| self.order.label(*position);
        match self
            .changes
            .binary_search_by_key(&label(&put.position), label)
        {
            Err(at) if is_change => self.changes.insert(at, put.position),
            Ok(at) if !is_change => _ = self.changes.remove(at),
            _ => {}
        }
    }

    /// Describes the entry of `changes` at `index`.
    fn change(&self, index: usize) -> StoreChange {
        let position = self.changes[index];
        let key = &self.put_keys[&position];
        let history = &self.keys[key];
        let (earlier, rest) = history
            .puts
            .split_at(self.puts_until(history, position) - 1);
        StoreChange {
            state: index as u64 + 1,
            by: rest[0].by,
            key: key.clone(),
            from: earlier.last().map(|put| put.to.clone()),
            to: rest[0].to.clone(),
        }
    }

    /// Builds the [`Observation`] of a decided operation, in logarithmic time.
    fn observe(&self, request: &KvRequest, decision: &Decision) -> Observation {
        let last_other = |puts: &[Put]| {
            let other = puts.iter().rfind(|put| put.position != decision.position);
            other.map(|put| put.to.clone())
        };
        let history = key_of(request).and_then(|key| self.keys.get(key));
        let held = history.and_then(|history| {
            last_other(&history.puts[..self.puts_until(history, decision.position)])
        });
        let latest = history.and_then(|history| last_other(&history.puts));

        let own_label = self.order.label(decision.position);
        let picked = self
            .changes
            .partition_point(|change| self.order.label(*change) <= own_label);
        let newest = self.changes.len();
        let first_reported = picked.max(newest.saturating_sub(MAX_MISSED_REPORTED));
        let missed = (first_reported..newest).map(|index| self.change(index));
        Observation {
            request: request.clone(),
            held,
            latest,
            picked: picked as u64,
            newest: newest as u64,
            missed: missed.collect(),
            changed: decision.changed,
        }
    }
}

#[cfg(test)]
#[path = "adversary_tests.rs"]
mod tests;
