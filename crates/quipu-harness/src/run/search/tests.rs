//! Tests that compare parts of the search with simpler code or with the services of the simulator.
//!
//! *The definition* is the check of sequential consistency in `definition.rs`. A *session* is the RPCs of one caller.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::{Answer, KvError, KvRequest, Rng, Service, Value};
use quipu_sim::{Endpoint, Intent, SeqKvModel, Services};

use super::actors::{Rpc, RpcState};
use super::definition::find_order;
use super::interner::{Interner, KvCall, KvResult, MAX_KEYS, Map};
use super::program::Program;
use super::store::Store;
use super::{MAX_NODES, unlucky_seed};

/// A store without keys.
const EMPTY: Map = [None; MAX_KEYS];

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

fn ask(
    services: &mut Services,
    service: Service,
    node: usize,
    request: &KvRequest,
) -> Result<Answer, KvError> {
    let caller = Endpoint::Node(u16::try_from(node).expect("few nodes"));
    services
        .handle(service, caller, request, Intent::Unknown)
        .answer
        .expect("it knows such requests")
}

/// Converts an answer to its interned form, by comparing it with all answers that `call` can have. `values` are the
/// calls so far, whose written values the key may hold.
fn result(
    interner: &Interner,
    call: KvCall,
    answer: &Result<Answer, KvError>,
    values: &[KvCall],
) -> KvResult {
    let held = values
        .iter()
        .filter_map(|other| other.written_value())
        .map(Some)
        .chain([None]);
    let mut possible = held.map(|held| call.execute(held).0);
    possible
        .find(|result| interner.answer(*result) == *answer)
        .expect("an answer made of values that were asked for")
}

#[test]
fn a_request_has_the_same_result_as_in_the_simulated_services() {
    let mut rng = Rng::new(1);
    for _ in 0..200 {
        let mut services = Services::new(SeqKvModel::Maelstrom, rng.fork());
        let mut interner = Interner::default();
        let mut held = BTreeMap::new();
        for _ in 0..20 {
            let request = request(&mut rng);
            let call = interner.intern_request(&request).expect("few values");
            assert_eq!(interner.request(call), request);
            let (result, put) = call.execute(held.get(&call.key).copied());
            assert_eq!(
                interner.answer(result),
                ask(&mut services, Service::LinKv, 0, &request),
                "{request}"
            );
            if let Some(put) = put {
                held.insert(call.key, put);
            }
        }
    }
}

#[test]
fn every_answer_of_the_simulated_store_is_among_those_of_maelstroms_rule() {
    let mut rng = Rng::new(2);
    for run in 0..400 {
        let mut services = Services::new(SeqKvModel::Strict, rng.fork());
        let mut interner = Interner::default();
        let mut all = Vec::new();
        // Track a set of possible stores, because the answer to a write does not show whether it changed anything.
        let mut stores = BTreeSet::from([Store::default()]);
        let mut asked_by = [0; MAX_NODES];
        for _ in 0..25 {
            let node = rng.index(MAX_NODES);
            let request = request(&mut rng);
            let call = interner.intern_request(&request).expect("few values");
            all.push(call);
            let answer = ask(&mut services, Service::SeqKv, node, &request);
            let result = result(&interner, call, &answer, &all);

            let id = (u8::try_from(node).expect("few nodes"), asked_by[node]);
            asked_by[node] += 1;
            let ways = stores
                .iter()
                .flat_map(|store| store.ways(id, call, false, &EMPTY));
            stores = ways
                .filter(|way| way.result == result)
                .map(|way| way.after)
                .collect();
            assert!(!stores.is_empty(), "run {run}: {request}: {answer:?}");
        }
    }
}

/// Sends random requests of several callers to a store of this model, one after another. Returns each caller's session.
fn sessions(model: SeqKvModel, callers: usize, requests: usize, rng: &mut Rng) -> Vec<Vec<Rpc>> {
    let mut services = Services::new(model, rng.fork());
    let mut interner = Interner::default();
    let mut all = Vec::new();
    let mut sessions = vec![Vec::new(); callers];
    for _ in 0..requests {
        let caller = rng.index(callers);
        let request = request(rng);
        let call = interner.intern_request(&request).expect("few values");
        all.push(call);
        let answer = ask(&mut services, Service::SeqKv, caller, &request);
        let state = RpcState::Answered(result(&interner, call, &answer, &all));
        let after = (1 << sessions[caller].len()) - 1;
        sessions[caller].push(Rpc::for_test(call, after, state));
    }
    sessions
}

fn slices(sessions: &[Vec<Rpc>]) -> Vec<&[Rpc]> {
    sessions.iter().map(Vec::as_slice).collect()
}

#[test]
fn the_definition_explains_every_answer_of_the_simulated_stores() {
    let mut rng = Rng::new(3);
    for model in [SeqKvModel::Strict, SeqKvModel::Adversary] {
        for run in 0..300 {
            let sessions = sessions(model, 3, 18, &mut rng);
            assert!(
                find_order(&slices(&sessions), &EMPTY).is_some(),
                "run {run} of {model}: {sessions:?}"
            );
        }
    }
}

/// Tries every order of all answered operations, with every subset of the unanswered ones, in which each operation
/// follows its `predecessors`.
fn explained_by_some_order(sessions: &[&[Rpc]], placed: &mut Vec<(usize, usize)>) -> bool {
    let is_placed = |placed: &[_], session, index| placed.contains(&(session, index));
    let all = || {
        let of =
            |(session, rpcs): (usize, &&[Rpc])| (0..rpcs.len()).map(move |index| (session, index));
        sessions.iter().enumerate().flat_map(of).collect::<Vec<_>>()
    };
    let ask = |(session, index): (usize, usize)| &sessions[session][index];

    if all()
        .iter()
        .all(|at| ask(*at).result().is_none() || is_placed(placed, at.0, at.1))
    {
        let mut held = BTreeMap::new();
        return placed.iter().all(|at| {
            let call = ask(*at).call.expect("an RPC to the store");
            let (result, put) = call.execute(held.get(&call.key).copied());
            put.map(|put| held.insert(call.key, put));
            ask(*at).result().is_none_or(|answer| answer == result)
        });
    }

    all().into_iter().any(|(session, index)| {
        let known = (0..64).filter(|bit| sessions[session][index].predecessors >> bit & 1 == 1);
        if is_placed(placed, session, index)
            || !known
                .clone()
                .all(|before| is_placed(placed, session, before))
        {
            return false;
        }
        placed.push((session, index));
        let explained = explained_by_some_order(sessions, placed);
        placed.pop();
        explained
    })
}

#[test]
fn the_definition_agrees_with_trying_every_order() {
    let mut rng = Rng::new(4);
    let mut explained = 0;
    let mut refuted = 0;
    for run in 0..400 {
        let mut sessions = sessions(SeqKvModel::Maelstrom, 2, 5, &mut rng);
        // Swap two answers and lose another one, so that some sessions have no explanation.
        let mut one = sessions.remove(0);
        let mut other = sessions.remove(0);
        if let (Some(first), Some(second)) = (one.last_mut(), other.last_mut()) {
            std::mem::swap(&mut first.state, &mut second.state);
        }
        if let Some((first, later)) = one.split_first_mut()
            && run % 2 == 0
        {
            first.state = RpcState::Lost;
            for ask in later {
                ask.predecessors &= !1;
            }
        }

        let sessions = [one.as_slice(), other.as_slice()];
        let expected = explained_by_some_order(&sessions, &mut Vec::new());
        assert_eq!(
            find_order(&sessions, &EMPTY).is_some(),
            expected,
            "run {run}: {sessions:?}"
        );
        if expected {
            explained += 1;
        } else {
            refuted += 1;
        }
    }
    assert!(
        explained > 50 && refuted > 50,
        "{explained} explained, {refuted} refuted"
    );
}

#[test]
fn programs_are_distinct_and_have_the_requested_size() {
    let counts: Vec<_> = (2..6)
        .map(|operations| Program::all(2, operations).len())
        .collect();
    // With two operations: both at one node in either order, or one at each node.
    assert_eq!(counts, [3, 12, 36, 90]);
    let programs = Program::all(3, 4);
    for (index, program) in programs.iter().enumerate() {
        assert_eq!(program.clients.iter().map(Vec::len).sum::<usize>(), 4);
        assert!(!programs[..index].contains(program), "{program:?} twice");
    }
}

#[test]
fn the_unlucky_seed_draws_a_number_three_times() {
    let mut rng = Rng::new(unlucky_seed());
    let drawn: Vec<_> = (0..3).map(|_| rng.fork().below(100)).collect();
    assert_eq!(drawn, [drawn[0]; 3]);
}
