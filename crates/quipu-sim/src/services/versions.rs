//! `seq-kv` as Maelstrom implements it: the last 32 states, and for each caller the state that it saw last.
//!
//! A request is first tried on a random state between the caller's and the newest. If it changes nothing there, its
//! answer is used, and the caller moves to that state. Otherwise it runs again on the newest state. This creates a new
//! state, even if nothing changes (a duplicate state), and the caller moves there.
//!
//! Maelstrom has a bug: it keeps its states in a ring buffer and looks up the picked state number modulo the buffer's
//! size, but remembers the unreduced number for the caller. A caller that is 32 or more states behind may therefore see
//! an old state and, later, an even older state.
//!
//! States are not stored as maps. Each key has a list of its versions with the states that created them, pruned to what
//! the kept states need. A request takes logarithmic time.

use std::collections::{BTreeMap, VecDeque};

use quipu_node::{KvRequest, Rng, Service, Value};

use super::evaluate::{evaluate, key_of};
use super::{MAX_MISSED_REPORTED, Observation, RefusedSwap, Served, Staleness, StoreChange};
use crate::endpoint::Endpoint;

/// Number of states kept.
const STATES: u64 = 32;

/// The behaviour when a caller is [`STATES`] or more states behind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lookback {
    /// The picked number wraps around: Maelstrom's behaviour, not sequentially consistent.
    Wraps,
    /// States that are no longer kept are not picked: sequentially consistent.
    Clamped,
    /// All states are kept, and the caller stays on its own instead of drawing one: sequentially consistent.
    Unlimited,
}

/// The store.
#[derive(Debug)]
pub(super) struct Versions {
    lookback: Lookback,
    /// The number of the newest state.
    newest: u64,
    /// The versions of each key, oldest first, each with the state that created it.
    keys: BTreeMap<Value, VecDeque<(u64, Value)>>,
    /// The state that each caller saw last.
    callers: BTreeMap<Endpoint, u64>,
    /// The callers whose states the model does not choose.
    staleness: BTreeMap<Endpoint, Staleness>,
    /// The most recent changes, for observations.
    recent: VecDeque<StoreChange>,
}

impl Versions {
    pub(super) const fn new(lookback: Lookback) -> Self {
        Self {
            lookback,
            newest: 0,
            keys: BTreeMap::new(),
            callers: BTreeMap::new(),
            staleness: BTreeMap::new(),
            recent: VecDeque::new(),
        }
    }

    pub(super) fn set_staleness(&mut self, caller: Endpoint, staleness: Staleness) {
        self.staleness.insert(caller, staleness);
    }

    /// Carries out one request. There is no answer if the store does not know such a request. With `observing`, the
    /// result includes an [`Observation`]: the state that the request ran on, and the changes that this state lacked.
    pub(super) fn handle(
        &mut self,
        caller: Endpoint,
        request: &KvRequest,
        rng: &mut Rng,
        observing: bool,
    ) -> Served {
        let Some(key) = key_of(request) else {
            return Served::default();
        };

        // First try the request on a random state. The modulo is Maelstrom's ring.
        let picked = self.pick_state(caller, key, request, rng);
        let state = match self.lookback {
            Lookback::Wraps => self.newest - (self.newest - picked) % STATES,
            Lookback::Clamped | Lookback::Unlimited => picked,
        };
        let held = self.value_in(key, state);
        let evaluation = evaluate(held, request);
        if evaluation.changed_value(held).is_none() {
            let refusal = RefusedSwap::of(Service::SeqKv, request, held);
            self.callers.insert(caller, picked);
            let observation = observing.then(|| Box::new(self.observe(request, key, state)));
            return Served {
                answer: Some(evaluation.answer),
                refusal,
                observation,
            };
        }

        // The request would change that state, so it runs again on the newest one.
        let held = self.value_in(key, self.newest).cloned();
        let evaluation = evaluate(held.as_ref(), request);
        let refusal = RefusedSwap::of(Service::SeqKv, request, held.as_ref());
        let change = evaluation.changed_value(held.as_ref()).cloned();
        let observation = observing.then(|| {
            Box::new(Observation {
                request: request.clone(),
                held: held.clone(),
                latest: held.clone(),
                picked: self.newest + 1,
                newest: self.newest + 1,
                missed: Vec::new(),
                changed: change.is_some(),
            })
        });

        self.newest += 1;
        self.callers.insert(caller, self.newest);
        if let Some(staleness @ Staleness::Oldest) = self.staleness.get_mut(&caller) {
            *staleness = Staleness::Newest;
        }
        if let Some(to) = change {
            if observing {
                self.record_change(caller, key, held, &to);
            }
            self.put(key, to);
        }

        Served {
            answer: Some(evaluation.answer),
            refusal,
            observation,
        }
    }

    /// Draws a state between the one that the caller saw last and the newest.
    fn pick_state(&self, caller: Endpoint, key: &Value, request: &KvRequest, rng: &mut Rng) -> u64 {
        let seen = self.callers.get(&caller).copied().unwrap_or(0);
        match self.staleness.get(&caller).copied().unwrap_or_default() {
            Staleness::Usual => {}
            Staleness::Oldest => return seen.max(self.oldest_kept()),
            Staleness::Newest => return self.newest,
        }

        let oldest = match self.lookback {
            Lookback::Wraps => seen,
            Lookback::Clamped => seen.max(self.oldest_kept()),
            Lookback::Unlimited if self.is_blocked_in(seen, key, request) => self.newest,
            Lookback::Unlimited => return seen,
        };
        oldest + rng.below(self.newest - oldest + 1)
    }

    /// True if `state` refuses a swap that would change the newest state. A caller that waits for a lock by repeating
    /// such a swap must get it eventually.
    fn is_blocked_in(&self, state: u64, key: &Value, request: &KvRequest) -> bool {
        let latest = self.value_in(key, self.newest);
        evaluate(self.value_in(key, state), request).answer.is_err()
            && evaluate(latest, request).changed_value(latest).is_some()
    }

    const fn oldest_kept(&self) -> u64 {
        match self.lookback {
            Lookback::Wraps | Lookback::Clamped => (self.newest + 1).saturating_sub(STATES),
            Lookback::Unlimited => 0,
        }
    }

    /// The value of a key in a state.
    fn value_in(&self, key: &Value, state: u64) -> Option<&Value> {
        let versions = self.keys.get(key)?;
        let count = versions.partition_point(|(since, _)| *since <= state);
        versions.get(count.checked_sub(1)?).map(|(_, value)| value)
    }

    /// Adds a version of a key for the newest state, and prunes the versions that no kept state needs.
    fn put(&mut self, key: &Value, value: Value) {
        let oldest = self.oldest_kept();
        let newest = self.newest;
        match self.keys.get_mut(key) {
            Some(versions) => {
                versions.push_back((newest, value));
                // The first version can be dropped once the second is old enough for every state kept.
                while versions.get(1).is_some_and(|(since, _)| *since <= oldest) {
                    versions.pop_front();
                }
            }
            None => {
                self.keys
                    .insert(key.clone(), VecDeque::from([(newest, value)]));
            }
        }
    }

    fn record_change(&mut self, by: Endpoint, key: &Value, from: Option<Value>, to: &Value) {
        if self.recent.len() == MAX_MISSED_REPORTED {
            self.recent.pop_front();
        }
        self.recent.push_back(StoreChange {
            state: self.newest,
            by,
            key: key.clone(),
            from,
            to: to.clone(),
        });
    }

    /// The observation of a request that ran on `state` and changed nothing.
    fn observe(&self, request: &KvRequest, key: &Value, state: u64) -> Observation {
        let missed = self
            .recent
            .iter()
            .filter(|change| change.state > state)
            .cloned()
            .collect();
        Observation {
            request: request.clone(),
            held: self.value_in(key, state).cloned(),
            latest: self.value_in(key, self.newest).cloned(),
            picked: state,
            newest: self.newest,
            missed,
            changed: false,
        }
    }
}
