//! The rounds that replace the search in the extra runs of challenge 4. Real time uses them, but they run on any clock.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use quipu_harness::check::Validity;
use quipu_harness::history::{Challenge, Operation, Options, Plan};
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Fence};
use quipu_node::{Cx, Event, KvRequest, Node, Reply, ReplyTo, Request, RpcId, Service, Value};

use crate::verdicts::challenges::built_in;
use crate::verdicts::node::map_replies;
use crate::verdicts::swap_counter::{Ack, Reads, swap_counter};

/// The goals that a node does not meet in the extra runs.
fn unmet_goals(make: &MakeNode, seed: u64, replaces_search: bool) -> Vec<&'static str> {
    let mut unmet = Vec::new();
    for options in Challenge::Counter.runs(seed).into_iter().skip(1) {
        let options = Options {
            replaces_search,
            ..options
        };
        let (_, checked) =
            simulate(&options, &Plan::Random, world_seed(seed), make, true).expect("a run");

        let goals = checked
            .goals
            .iter()
            .filter(|goal| goal.validity > Some(Validity::Valid));
        unmet.extend(goals.map(|goal| goal.name.as_str()));
    }
    unmet
}

#[test]
fn a_counter_that_only_reads_again_is_refused() {
    let make = swap_counter(Ack::WhenStored, Reads::Repeated(30));
    for seed in 1..=3 {
        assert_eq!(
            unmet_goals(&make, seed, true),
            ["fresh-reads"],
            "seed {seed}"
        );
    }
}

#[test]
fn a_fence_that_draws_one_of_few_numbers_is_refused() {
    for seed in 1..=3 {
        let make = swap_counter(Ack::WhenStored, Reads::FencedWithOneOf(50));
        assert_eq!(
            unmet_goals(&make, seed, false),
            ["fresh-reads"],
            "seed {seed}"
        );
    }
}

#[test]
fn a_counter_that_never_answers_a_read_of_the_empty_store_is_refused() {
    let make = map_replies(BuiltIn::Slots, |(), _, reply| {
        (reply != Reply::Counter(0)).then_some(reply)
    });
    assert_eq!(unmet_goals(&make, 1, true).first(), Some(&"availability"));
}

/// A counter that learns the sum without the store, and reads until the store has caught up with it.
struct WaitingCounter {
    sum: Arc<AtomicI64>,
    /// The open requests to the store, each with its client and that client's reply.
    open: BTreeMap<RpcId, (KvRequest, ReplyTo, Reply)>,
}

impl Node for WaitingCounter {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let (request, client, reply) = match event {
            Event::Request {
                from,
                request: Request::Add(delta),
            } => {
                let sum = self.sum.fetch_add(delta, Ordering::Relaxed) + delta;
                let write = KvRequest::Write {
                    key: sum.into(),
                    value: Value::Null,
                };
                (write, from, Reply::AddOk)
            }
            Event::Request { from, .. } => match self.sum.load(Ordering::Relaxed) {
                0 => return cx.reply(from, Reply::Counter(0)),
                sum => (
                    KvRequest::Read { key: sum.into() },
                    from,
                    Reply::Counter(sum.into()),
                ),
            },
            Event::Answer { question, result } => match self.open.remove(&question) {
                Some((_, client, reply)) if result.is_ok() => return cx.reply(client, reply),
                open => open.expect("an open request"),
            },
            _ => return,
        };

        let question = cx.ask(Service::SeqKv, request.clone(), Duration::from_secs(1));
        self.open.insert(question, (request, client, reply));
    }
}

#[test]
fn a_counter_that_waits_to_catch_up_serves_every_read() {
    let sum = Arc::new(AtomicI64::new(0));
    let make: MakeNode = Arc::new(move || {
        Box::new(WaitingCounter {
            sum: Arc::clone(&sum),
            open: BTreeMap::new(),
        })
    });
    let options = Options {
        replaces_search: true,
        ..Challenge::Counter.runs(1).swap_remove(2)
    };
    let (run, checked) =
        simulate(&options, &Plan::Random, world_seed(1), &make, true).expect("a run");

    assert_eq!(checked.verdict, Validity::Valid);
    assert!(run.history.iter().all(Operation::is_ok));
    let has_waited = |op: &Operation| op.completed.since(op.invoked) >= Duration::from_secs(1);
    assert!(run.history.iter().any(has_waited));
}

#[test]
#[ignore = "slow: many seeds"]
fn counters_that_fence_or_poll_pass_with_every_seed() {
    let correct = [
        ("fenced", swap_counter(Ack::WhenStored, Reads::Fenced)),
        ("polled", swap_counter(Ack::WhenStored, Reads::Polled)),
        (
            "polled with a fence",
            swap_counter(Ack::WhenStored, Reads::PolledWithFence),
        ),
        (
            "fenced keys",
            built_in(BuiltIn::Keys, |settings| settings.fence = Fence::Fresh),
        ),
        ("locked", built_in(BuiltIn::Locked, |_| {})),
        ("slots", built_in(BuiltIn::Slots, |_| {})),
        ("chain", built_in(BuiltIn::Chain, |_| {})),
    ];
    for (name, make) in correct {
        for seed in 0..20 {
            assert_eq!(
                unmet_goals(&make, seed, true),
                [""; 0],
                "{name}, seed {seed}"
            );
        }
    }
}
