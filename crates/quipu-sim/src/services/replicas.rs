//! `lww-kv`: two replicas, on each of which the last writer wins.
//!
//! Each request runs on a random replica, and the replicas never exchange data: Maelstrom computes their merge, and then
//! discards it. So half of all reads miss a single write for ever.

use std::collections::BTreeMap;

use quipu_node::{KvRequest, Rng, Service, Value};

use super::evaluate::{evaluate, key_of};
use super::{RefusedSwap, Served};

/// The replicas. Maelstrom has two, although its documentation says otherwise.
#[derive(Debug)]
pub(super) struct Replicas([BTreeMap<Value, Value>; 2]);

impl Replicas {
    pub(super) const fn new() -> Self {
        Self([BTreeMap::new(), BTreeMap::new()])
    }

    /// Carries out one request; no answer if the store does not know such a request.
    pub(super) fn handle(&mut self, request: &KvRequest, rng: &mut Rng) -> Served {
        let Some(key) = key_of(request) else {
            return Served::default();
        };

        let replica = &mut self.0[rng.index(2)];
        let stored = replica.get(key);
        let evaluation = evaluate(stored, &without_creation(request));
        let refusal = RefusedSwap::of(Service::LwwKv, request, stored);
        if let Some(value) = evaluation.put {
            replica.insert(key.clone(), value);
        }
        Served {
            answer: Some(evaluation.answer),
            refusal,
            observation: None,
        }
    }
}

/// Returns the request with `create_if_not_exists` cleared, because `lww-kv` ignores that flag.
fn without_creation(request: &KvRequest) -> KvRequest {
    let mut request = request.clone();
    if let KvRequest::CompareAndSwap {
        create_if_not_exists,
        ..
    } = &mut request
    {
        *create_if_not_exists = false;
    }
    request
}
