//! Compares both rules of the store with the services of the simulator, and the definition with trying every order.

use std::collections::BTreeMap;

use quipu_node::{Rng, Service};
use quipu_sim::{Intent, SeqKvModel, Services};

use super::*;
use crate::model_check::fingerprint::Fingerprint;
use crate::model_check::store::Store;

/// A random request with one of two keys and three values.
fn request(rng: &mut Rng) -> KvRequest {
    let mut value = || Value::from(rng.below(3));
    let from = value();
    let to = value();
    let key = Value::from(if rng.chance(0.7) { "x" } else { "y" });
    match rng.below(3) {
        0 => KvRequest::Read { key },
        1 => KvRequest::Write { key, value: to },
        _ => KvRequest::CompareAndSwap {
            key,
            from,
            to,
            create_if_not_exists: rng.chance(0.5),
        },
    }
}

/// Sends random requests of several callers to a store of this model, one after another.
fn served(model: SeqKvModel, callers: u64, count: usize, rng: &mut Rng) -> Requests {
    let mut services = Services::new(model, rng.fork());
    let mut requests = Requests::default();
    for packet in 0..count {
        let node = u16::try_from(rng.below(callers)).unwrap();
        let request = request(rng);
        let caller = Endpoint::Node(node);
        let handled = services.handle(Service::SeqKv, caller, &request, Intent::Unknown);
        let answer = handled.answer.expect("it knows such requests");

        requests.send(node, packet, &request);
        let seen = handled.observation.filter(|_| handled.refusal.is_some());
        let candidate = (answer, seen.and_then(|seen| seen.held));
        assert!(requests.candidates(&request, true).contains(&candidate));
        requests.answer(packet, candidate);
    }
    requests
}

#[test]
fn every_answer_of_the_simulated_store_is_among_those_of_maelstroms_rule() {
    let mut rng = Rng::new(2);
    for run in 0..400 {
        // Track a set of possible stores, because the answer to a write does not show whether it changed anything.
        let mut stores = vec![Store::default()];
        for rpc in served(SeqKvModel::Strict, 3, 25, &mut rng).all {
            let mut next = BTreeMap::new();
            for store in &stores {
                for state in store.distinct_states(rpc.node, &rpc.request, false) {
                    let mut after = store.clone();
                    let served = after.serve(rpc.node, rpc.packet, &rpc.request, state);
                    if Some(served.answer) == rpc.answer {
                        let mut key = Fingerprint::default();
                        after.identify(&mut key);
                        next.insert(key, after);
                    }
                }
            }
            stores = next.into_values().collect();
            assert!(!stores.is_empty(), "run {run}: {rpc:?}");
        }
    }
}

#[test]
fn the_definition_explains_every_answer_of_the_simulated_stores() {
    let mut rng = Rng::new(3);
    for model in [SeqKvModel::Strict, SeqKvModel::Adversary] {
        for run in 0..300 {
            let requests = served(model, 3, 18, &mut rng);
            assert!(
                requests.find_order().is_some(),
                "run {run} of {model}: {requests:?}"
            );
        }
    }
}

/// Tries every order of all answered requests, with every subset of the unanswered ones, in which each request follows
/// its predecessors.
fn explained_by_some_order(all: &[Rc<Rpc>], placed: &[usize]) -> bool {
    let mut missing = (0..all.len()).filter(|index| !placed.contains(index));
    if missing.clone().all(|index| all[index].answer.is_none()) {
        let mut held = BTreeMap::new();
        return placed.iter().map(|index| &all[*index]).all(|rpc| {
            let key = key_of(&rpc.request);
            let evaluation = evaluate(held.get(&key), &rpc.request);
            held.extend(evaluation.put.map(|put| (key, put)));
            rpc.answer.iter().all(|answer| *answer == evaluation.answer)
        });
    }

    missing.any(|index| {
        let mut known = (0..all.len()).filter(|bit| contains(all[index].predecessors, *bit));
        known.all(|before| placed.contains(&before))
            && explained_by_some_order(all, &[placed, &[index]].concat())
    })
}

#[test]
fn the_definition_agrees_with_trying_every_order() {
    let mut rng = Rng::new(4);
    let mut explained = 0;
    for run in 0..400 {
        // Swap two answers and lose another one, so that some runs have no explanation.
        let mut requests = served(SeqKvModel::Maelstrom, 2, 5, &mut rng);
        let mut all: Vec<_> = requests.all.iter_mut().map(Rc::make_mut).collect();
        if let [.., one, other] = &mut all[..] {
            std::mem::swap(&mut one.answer, &mut other.answer);
        }
        if run % 2 == 0 {
            all[0].answer = None;
            for rpc in all {
                rpc.predecessors &= !1;
            }
        }

        let expected = explained_by_some_order(&requests.all, &[]);
        let found = requests.find_order().is_some();
        assert_eq!(found, expected, "run {run}: {requests:?}");
        explained += usize::from(expected);
    }
    assert!((51..350).contains(&explained), "{explained} explained");
}
