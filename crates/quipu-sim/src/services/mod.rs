//! Models of Maelstrom's key-value services, including the stale answers that their consistency models allow.
//!
//! `lin-kv` and `lin-tso` are linearizable. `lww-kv` has two replicas that never exchange data.
//! `seq-kv` is sequentially consistent: *some* total order of all operations keeps each caller's own order
//! and explains every answer, but it need not follow real time. A [`SeqKvModel`] selects how `seq-kv` uses this
//! freedom: like the original, bugs included; randomly; lazily; or as unhelpfully as allowed.

mod adversary;
mod evaluate;
mod order;
mod refusal;
mod replicas;
mod versions;

#[cfg(test)]
mod replay;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use quipu_node::{Answer, KvError, KvRequest, Rng, Service, Value};

use crate::endpoint::Endpoint;
use crate::error::UnknownName;
use adversary::Adversary;
pub use evaluate::{Evaluation, evaluate, key_of};
pub use refusal::RefusedSwap;
use replicas::Replicas;
use versions::{Lookback, Versions};

/// The way in which `seq-kv` uses the freedom of sequential consistency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum SeqKvModel {
    /// Like Maelstrom, including its bugs. A request sees a random state among the last 32 that is not older than the
    /// state that the caller saw last. Only changes run on the newest state. A caller that is 32 or more changes behind
    /// may go back in time, so the store is not fully sequentially consistent.
    #[default]
    Maelstrom,
    /// Like [`SeqKvModel::Maelstrom`], but callers never go back in time: sequentially consistent, with random stale
    /// answers.
    Strict,
    /// The least helpful answer that is allowed, not a random one. A loop that retries a swap still makes progress.
    Adversary,
    /// Maelstrom's store without luck: a caller advances only by a request that would change its own or the newest state.
    Lazy,
}

impl fmt::Display for SeqKvModel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Maelstrom => "maelstrom",
            Self::Strict => "strict",
            Self::Adversary => "adversary",
            Self::Lazy => "lazy",
        })
    }
}

impl FromStr for SeqKvModel {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        [Self::Maelstrom, Self::Strict, Self::Adversary, Self::Lazy]
            .into_iter()
            .find(|model| model.to_string() == name)
            .ok_or_else(|| UnknownName::SeqKvModel(name.into()))
    }
}

/// The age of the states from which `seq-kv` answers one caller. [`SeqKvModel::Adversary`] ignores it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub enum Staleness {
    /// The model chooses the state.
    #[default]
    Usual,
    /// The oldest state that the caller may get, until it changes the store. From then on, the newest.
    Oldest,
    /// The newest state.
    Newest,
}

/// The knowledge that [`SeqKvModel::Adversary`] has about a caller's next operations. The other models ignore it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum Intent {
    /// Nothing is known.
    #[default]
    Unknown,
    /// The caller serves only reads at the moment and will undo its changes, such as a lock that it takes.
    ReadsOnly,
}

/// A service's reaction to a request.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Served {
    /// The answer. None if the service does not know such a request, or chose not to carry it out.
    pub answer: Option<Result<Answer, KvError>>,
    /// The values of a swap that was refused with [`KvError::PreconditionFailed`].
    pub refusal: Option<Box<RefusedSwap>>,
    /// The state that the caller saw, for reports. Only `seq-kv` and `lin-kv` provide it, and only if
    /// [`Services::set_observing`] is on.
    pub observation: Option<Box<Observation>>,
}

/// A served request, the state it ran on, and the changes that this state lacked.
///
/// State n is the state after the first n changes in the store's own order.
#[derive(Clone, Debug, PartialEq)]
pub struct Observation {
    /// The request.
    pub request: KvRequest,
    /// The value that its key held in that state, before the request.
    pub held: Option<Value>,
    /// The value that its key held in the newest state, before the request. Differs from `held` if the answer is stale.
    pub latest: Option<Value>,
    /// The number of the state that the answer comes from. The answer may be stale if this is below `newest`.
    pub picked: u64,
    /// The number of the newest state, after the request.
    pub newest: u64,
    /// The changes after `picked`, oldest first. Only the newest are kept if there are many.
    pub missed: Vec<StoreChange>,
    /// True if the request changed the store.
    pub changed: bool,
}

/// One change of the store.
#[derive(Clone, Debug, PartialEq)]
pub struct StoreChange {
    /// The number of the state that the change created.
    pub state: u64,
    /// The author of the change.
    pub by: Endpoint,
    /// The key.
    pub key: Value,
    /// The value before the change.
    pub from: Option<Value>,
    /// The value after the change.
    pub to: Value,
}

impl fmt::Display for Observation {
    /// `state 41 of 43; missed 2 changes, last: total 5 -> 7 by n0`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "state {} of {}", self.picked, self.newest)?;
        if let Some(last) = self.missed.last() {
            let count = self.missed.len();
            write!(
                f,
                "; missed {count} change{}, last: {last}",
                if count == 1 { "" } else { "s" }
            )?;
        }
        Ok(())
    }
}

impl fmt::Display for StoreChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.from {
            Some(from) => write!(f, "{} {from} -> {} by {}", self.key, self.to, self.by),
            None => write!(f, "{} created as {} by {}", self.key, self.to, self.by),
        }
    }
}

/// The four services of one run.
#[derive(Debug)]
pub struct Services {
    rng: Rng,
    observing: bool,
    seq_kv: SeqKv,
    seq_kv_requests: BTreeMap<Endpoint, u64>,
    lin_kv: BTreeMap<Value, Value>,
    lin_kv_changes: u64,
    lww_kv: Replicas,
    next_timestamp: u64,
}

#[derive(Debug)]
enum SeqKv {
    Versions(Versions),
    Adversary(Adversary),
}

/// The largest number of missed changes that are reported.
pub(crate) const MAX_MISSED_REPORTED: usize = 32;

impl Services {
    /// Empty services. All their randomness comes from `rng`.
    pub fn new(model: SeqKvModel, rng: Rng) -> Self {
        let seq_kv = match model {
            SeqKvModel::Maelstrom => SeqKv::Versions(Versions::new(Lookback::Wraps)),
            SeqKvModel::Strict => SeqKv::Versions(Versions::new(Lookback::Clamped)),
            SeqKvModel::Adversary => SeqKv::Adversary(Adversary::new()),
            SeqKvModel::Lazy => SeqKv::Versions(Versions::new(Lookback::Unlimited)),
        };
        Self {
            rng,
            observing: true,
            seq_kv,
            seq_kv_requests: BTreeMap::new(),
            lin_kv: BTreeMap::new(),
            lin_kv_changes: 0,
            lww_kv: Replicas::new(),
            next_timestamp: 0,
        }
    }

    /// Turns [`Served::observation`] on or off; it is on by default. Turning it off makes requests faster and does not
    /// change their answers.
    pub const fn set_observing(&mut self, observing: bool) {
        self.observing = observing;
    }

    /// Sets the age of the states from which `seq-kv` answers a caller.
    pub fn set_staleness(&mut self, caller: Endpoint, staleness: Staleness) {
        if let SeqKv::Versions(store) = &mut self.seq_kv {
            store.set_staleness(caller, staleness);
        }
    }

    /// The number of requests that `seq-kv` has received from a caller.
    pub fn seq_kv_requests(&self, caller: Endpoint) -> u64 {
        self.seq_kv_requests.get(&caller).copied().unwrap_or(0)
    }

    /// Executes a caller's request at a service, and returns the answer.
    pub fn handle(
        &mut self,
        service: Service,
        caller: Endpoint,
        request: &KvRequest,
        intent: Intent,
    ) -> Served {
        match service {
            Service::SeqKv => self.serve_seq_kv(caller, request, intent),
            Service::LinKv => self.serve_lin_kv(request),
            Service::LwwKv => self.lww_kv.handle(request, &mut self.rng),
            Service::LinTso => Served {
                answer: self.serve_lin_tso(request),
                ..Served::default()
            },
        }
    }

    fn serve_seq_kv(&mut self, caller: Endpoint, request: &KvRequest, intent: Intent) -> Served {
        *self.seq_kv_requests.entry(caller).or_default() += 1;
        match &mut self.seq_kv {
            SeqKv::Versions(store) => store.handle(caller, request, &mut self.rng, self.observing),
            SeqKv::Adversary(store) => store.handle(caller, request, intent, self.observing),
        }
    }

    fn serve_lin_kv(&mut self, request: &KvRequest) -> Served {
        let Some(key) = key_of(request) else {
            return Served::default();
        };

        let held = self.lin_kv.get(key).cloned();
        let evaluation = evaluate(held.as_ref(), request);
        let refusal = RefusedSwap::of(Service::LinKv, request, held.as_ref());
        let changed = evaluation.changed_value(held.as_ref()).is_some();
        self.lin_kv_changes += u64::from(changed);
        if let Some(value) = evaluation.put {
            self.lin_kv.insert(key.clone(), value);
        }

        let newest = self.lin_kv_changes;
        let observation = self.observing.then(|| {
            Box::new(Observation {
                request: request.clone(),
                latest: held.clone(),
                held,
                picked: newest,
                newest,
                missed: Vec::new(),
                changed,
            })
        });
        Served {
            answer: Some(evaluation.answer),
            refusal,
            observation,
        }
    }

    fn serve_lin_tso(&mut self, request: &KvRequest) -> Option<Result<Answer, KvError>> {
        if *request != KvRequest::Timestamp {
            return None;
        }
        let timestamp = self.next_timestamp;
        self.next_timestamp += 1;
        Some(Ok(Answer::Timestamp(timestamp)))
    }
}
