//! Causes found for nodes with a known mistake, over many seeds. A wrong cause is worse than none.

#![expect(clippy::unwrap_used, reason = "a test that cannot continue has failed")]

mod lookalikes;

use std::cmp::max_by_key;
use std::collections::BTreeMap;
use std::ops::ControlFlow::{self, Break, Continue};
use std::sync::Arc;
use std::time::Duration;

use quipu_harness::check::Validity;
use quipu_harness::check::{Cause, CauseKind};
use quipu_harness::history::{
    Action, Challenge, NemesisKind, Options, Plan, Script, ScriptedOperation, SeqKv, TimedFault,
    Workload,
};
use quipu_harness::run::{confirm, simulate, world_seed};
use quipu_harness::world::MakeNode;
use quipu_node::nodes::{BuiltIn, Fence, Settings};
use quipu_node::{
    Answer, Cx, Event, KvRequest, LogReply, LogRequest, MicroKind, MicroOperation, Node, NodeId,
    PeerMessage, Reply, ReplyTo, Request, RpcId, Service, Value,
};
use quipu_sim::{Fault, Partition};

fn counter_options() -> Options {
    Options {
        node_count: 3,
        concurrency: 3,
        rate: 100.0,
        time_limit: 5,
        ..Options::default()
    }
}

fn built_in(kind: BuiltIn, change: impl FnOnce(&mut Settings)) -> MakeNode {
    let mut settings = Settings::default();
    change(&mut settings);
    Arc::new(move || kind.build(&settings))
}

/// Runs 20 seeds, and returns the causes of each failed run. At least three must fail.
fn causes_of_failed_runs(make: &MakeNode, options: &Options) -> Vec<Vec<Cause>> {
    let runs = (0..20).map(|seed| {
        let options = Options {
            seed,
            ..options.clone()
        };
        let seed = world_seed(seed);
        let (run, mut checked) = simulate(&options, &Plan::Random, seed, make, true).unwrap();
        let attempt =
            |options: &Options, plan: &Plan, seed| simulate(options, plan, seed, make, false).ok();
        confirm(&options, &Plan::Random, seed, &run, &mut checked, &attempt);
        checked
    });

    let failed: Vec<_> = runs
        .filter(|checked| checked.verdict == Validity::Invalid)
        .collect();
    assert!(failed.len() >= 3, "only {} of 20 runs failed", failed.len());
    failed.into_iter().map(|checked| checked.causes).collect()
}

/// Asserts that the first cause of every failed run is verified, and has this kind and lesson. Returns these causes.
fn assert_first_causes(
    make: &MakeNode,
    options: &Options,
    kind: CauseKind,
    lesson: &str,
) -> Vec<Cause> {
    let found = causes_of_failed_runs(make, options);
    let first = |causes: Vec<Cause>| causes.into_iter().next().expect("a cause is found");
    let found: Vec<Cause> = found.into_iter().map(first).collect();

    for cause in &found {
        assert!(
            cause.is_sure() && cause.kind == kind && cause.lesson == lesson,
            "{cause:?}"
        );
    }
    found
}

#[test]
#[ignore = "slow: many seeds"]
fn a_stale_read_is_named_with_the_change_that_it_missed() {
    let cas = built_in(BuiltIn::Cas, |_| {});
    let found = assert_first_causes(
        &cas,
        &counter_options(),
        CauseKind::StaleAnswer,
        "stale-reads",
    );
    assert!(
        found[0].sentence.contains("Stale read: seq-kv "),
        "{found:?}"
    );
    assert!(
        found
            .iter()
            .all(|cause| cause.message.is_some() && cause.evidence.len() >= 4)
    );

    let identity = built_in(BuiltIn::Cas, |settings| settings.fence = Fence::Identity);
    assert_first_causes(
        &identity,
        &counter_options(),
        CauseKind::StaleAnswer,
        "fences",
    );

    let constant = built_in(BuiltIn::Cas, |settings| settings.fence = Fence::Constant);
    let short = Options {
        time_limit: 1,
        ..counter_options()
    };
    assert_first_causes(&constant, &short, CauseKind::StaleAnswer, "fences");

    let keys = built_in(BuiltIn::Keys, |_| {});
    let found = assert_first_causes(
        &keys,
        &counter_options(),
        CauseKind::StaleAnswer,
        "key-per-node",
    );
    assert!(found[0].sentence.contains(" for key total-n"), "{found:?}");

    // The answers for two concurrent reads are mixed in the trace.
    assert_first_causes(
        &keys,
        &Options {
            concurrency: 6,
            ..counter_options()
        },
        CauseKind::StaleAnswer,
        "key-per-node",
    );

    let adversary = Options {
        seq_kv: SeqKv::Adversary,
        ..counter_options()
    };
    assert_first_causes(&cas, &adversary, CauseKind::StaleAnswer, "stale-reads");
}

#[test]
#[ignore = "slow: many seeds"]
fn an_overwritten_change_is_named_and_all_losses_add_up() {
    let lossy = built_in(BuiltIn::Lossy, |_| {});
    let found = assert_first_causes(
        &lossy,
        &counter_options(),
        CauseKind::LostUpdate,
        "lost-update",
    );
    assert!(found[0].sentence.starts_with("Lost update: "), "{found:?}");

    // A write that repeats the stored value looks like an add of 0.
    let small = Options {
        node_count: 1,
        max_delta: 2,
        latency: 5,
        rate: 1000.0,
        max_operations: Some(12),
        ..counter_options()
    };
    assert_first_causes(
        &scripted(read_add_write),
        &small,
        CauseKind::LostUpdate,
        "lost-update",
    );
}

/// Gossips its own count. Of two counts of a peer, it keeps the one for which the function returns more.
struct Maximum(BTreeMap<NodeId, i128>, fn(&i128) -> i128);

impl Node for Maximum {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request {
                from,
                request: Request::Add(delta),
            } => {
                let count = self.0.entry(cx.me().clone()).or_default();
                *count += i128::from(delta);
                let content = Value::List([Value::Int(*count)].into());

                for peer in cx.peers().cloned().collect::<Vec<_>>() {
                    cx.send(
                        &peer,
                        PeerMessage::Custom {
                            content: content.clone(),
                        },
                    );
                }

                cx.reply(from, Reply::AddOk);
            }
            Event::Request { from, .. } => cx.reply(from, Reply::Counter(self.0.values().sum())),
            Event::Peer {
                from,
                message: PeerMessage::Custom { content },
            } => {
                let known = self.0.entry(from).or_default();
                *known = max_by_key(
                    content.as_list().unwrap()[0].as_int().unwrap(),
                    *known,
                    self.1,
                );
            }
            _ => {}
        }
    }
}

#[test]
fn a_decrement_that_a_maximum_discards_is_named() {
    let make: MakeNode = Arc::new(|| Box::new(Maximum(BTreeMap::new(), |count| *count)));
    let options = Options {
        workload: Workload::PnCounter,
        max_operations: Some(1),
        ..counter_options()
    };
    // A node that ignores all messages would look the same.
    let found = causes_of_failed_runs(&make, &options).concat();
    assert!(
        found
            .iter()
            .all(|cause| cause.sentence.starts_with("Decrement lost: ") && !cause.is_sure()),
        "{found:?}"
    );
}

#[test]
fn a_merge_by_the_absolute_value_is_named_and_is_not_a_rounding_error() {
    let make: MakeNode = Arc::new(|| Box::new(Maximum(BTreeMap::new(), |count| count.abs())));
    let options = Options {
        workload: Workload::PnCounter,
        max_operations: Some(20),
        ..counter_options()
    };

    let found = causes_of_failed_runs(&make, &options).concat();
    assert!(
        found.iter().all(|cause| cause.kind != CauseKind::Rounding),
        "{found:?}"
    );
    assert!(
        found
            .iter()
            .any(|cause| cause.sentence.starts_with("Older count kept in a merge: ")),
        "{found:?}"
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn an_add_that_was_carried_out_twice_is_named_with_the_lost_answer() {
    let retrying = built_in(BuiltIn::Cas, |settings| {
        settings.fence = Fence::Fresh;
        settings.blind_retry = true;
        settings.question_timeout = Duration::from_millis(300);
    });
    let lossy_network = Options {
        loss: 0.02,
        ..counter_options()
    };
    let found = assert_first_causes(&retrying, &lossy_network, CauseKind::DoneTwice, "retries");
    assert!(
        found
            .iter()
            .any(|cause| cause.sentence.contains("the answer of seq-kv")),
        "{found:?}"
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn an_update_that_a_killed_node_had_not_sent_is_named() {
    let gossip = built_in(BuiltIn::Gossip, |_| {});
    let kills = Options {
        nemesis: vec![NemesisKind::Kill],
        nemesis_interval: 1.0,
        ..counter_options()
    };

    let found: Vec<Cause> = causes_of_failed_runs(&gossip, &kills)
        .into_iter()
        .flatten()
        .collect();
    assert!(
        found.iter().all(|cause| cause.kind == CauseKind::Forgotten),
        "{found:?}"
    );
    assert!(
        found.iter().filter(|cause| cause.is_sure()).count() >= 3,
        "{found:?}"
    );

    let set_options = Options {
        workload: Workload::GSet,
        ..kills
    };
    let set = built_in(BuiltIn::GSet, |_| {});
    let runs = (0..20).map(|seed| {
        let options = Options {
            seed,
            ..set_options.clone()
        };
        simulate(&options, &Plan::Random, world_seed(seed), &set, true)
            .unwrap()
            .1
    });

    // A run in which no add succeeded fails too, but has lost nothing.
    for checked in runs.filter(|checked| checked.workload().validity == Validity::Invalid) {
        let kind = checked.causes.first().map(|cause| cause.kind);
        assert_eq!(kind, Some(CauseKind::Forgotten), "{:?}", checked.findings);
    }
}

#[test]
fn a_crash_is_not_the_cause_if_the_update_outlived_it_at_another_node() {
    let make: MakeNode = Arc::new(|| Box::new(Maximum(BTreeMap::new(), |count| *count)));
    let timed = |seconds, fault| TimedFault {
        at: Duration::from_secs(seconds),
        fault,
    };

    // n0 sends its add once. It reaches n2 unless n0 itself is isolated, and never reaches n1.
    for (isolated, kind) in [(1, CauseKind::MessageLost), (0, CauseKind::Forgotten)] {
        let plan = Plan::Script(Script {
            operations: vec![ScriptedOperation {
                at: Duration::from_secs(1),
                worker: 0,
                action: Action::Add(3),
            }],
            faults: vec![
                timed(0, Fault::Partition(Partition::isolating(&[isolated], 3))),
                timed(2, Fault::Heal),
                timed(3, Fault::Kill(vec![0])),
                timed(4, Fault::Restart(vec![0])),
            ],
            final_reads: vec![1, 2],
        });
        let (_, checked) = simulate(&counter_options(), &plan, world_seed(0), &make, true).unwrap();
        let found = checked.causes.first().map(|cause| cause.kind);
        assert_eq!(found, Some(kind), "{:?}", checked.causes);
    }
}

/// A counter that sends each add to its first peer only, and forwards none.
struct OneHop(i128);

impl Node for OneHop {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request {
                from,
                request: Request::Add(delta),
            } => {
                self.0 += i128::from(delta);
                let peer = cx.peers().next().unwrap().clone();
                let content = Value::Int(delta.into());
                cx.send(&peer, PeerMessage::Custom { content });
                cx.reply(from, Reply::AddOk);
            }
            Event::Request { from, .. } => cx.reply(from, Reply::Counter(self.0)),
            Event::Peer {
                message: PeerMessage::Custom { content },
                ..
            } => self.0 += content.as_int().unwrap(),
            _ => {}
        }
    }
}

#[test]
fn a_cause_does_not_deny_that_a_peer_received_an_update_before_the_crash() {
    let make: MakeNode = Arc::new(|| Box::new(OneHop(0)));
    let timed = |seconds, fault| TimedFault {
        at: Duration::from_secs(seconds),
        fault,
    };
    let plan = Plan::Script(Script {
        operations: vec![ScriptedOperation {
            at: Duration::from_secs(1),
            worker: 0,
            action: Action::Add(3),
        }],
        faults: vec![
            timed(3, Fault::Kill(vec![0])),
            timed(4, Fault::Restart(vec![0])),
        ],
        final_reads: vec![1, 2],
    });

    let (_, checked) = simulate(&counter_options(), &plan, world_seed(0), &make, true).unwrap();
    let cause = &checked.causes[0];
    assert!(
        cause.sentence.starts_with("n0 was killed ") && !cause.sentence.contains("no node"),
        "{cause:?}"
    );
}

/// A counter that sends nothing to other nodes. With an `error`, it also computes wrong values.
struct Alone {
    sum: i64,
    error: i64,
}

impl Node for Alone {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let Event::Request { from, request } = event else {
            return;
        };
        let reply = match request {
            Request::Add(delta) => {
                self.sum += delta;
                Reply::AddOk
            }
            Request::Read => Reply::Counter((self.sum + self.error).into()),
            other => Reply::not_served_by_counter(&other),
        };
        cx.reply(from, reply);
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_node_that_receives_no_updates_is_named() {
    let make: MakeNode = Arc::new(|| Box::new(Alone { sum: 0, error: 0 }));
    let found = assert_first_causes(&make, &counter_options(), CauseKind::NeverSent, "g-counter");
    assert!(
        found[0]
            .sentence
            .contains("gossips too slowly or not at all"),
        "{found:?}"
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn a_node_that_only_computes_wrongly_gets_an_unexplained_cause() {
    let make: MakeNode = Arc::new(|| Box::new(Alone { sum: 0, error: 1 }));
    let one_node = Options {
        node_count: 1,
        concurrency: 1,
        ..counter_options()
    };
    for causes in causes_of_failed_runs(&make, &one_node) {
        let [cause] = &causes[..] else {
            panic!("{causes:?}")
        };
        assert_eq!(
            (cause.kind, cause.is_sure()),
            (CauseKind::Unexplained, false)
        );
        assert!(cause.sentence.ends_with("from its own memory"), "{cause:?}");
    }
}

/// A counter in `lin-kv` that acknowledges an add after three refused swaps.
#[derive(Default)]
struct GivesUp {
    /// The client, the delta of an add, and the number of its swaps so far.
    waiting: BTreeMap<RpcId, (ReplyTo, Option<i64>, u8)>,
}

impl Node for GivesUp {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let key = Value::from("sum");
        let (request, waiter) = match event {
            Event::Request { from, request } => {
                let delta = if let Request::Add(delta) = request {
                    Some(delta)
                } else {
                    None
                };
                (KvRequest::Read { key }, (from, delta, 0))
            }
            Event::Answer { question, result } => {
                let (client, delta, swaps) = self.waiting.remove(&question).unwrap();
                let is_swapped = matches!(result, Ok(Answer::Swapped));

                let sum = match result {
                    Ok(Answer::Value(sum)) => Some(sum.as_int().unwrap()),
                    _ => (swaps == 0).then_some(0),
                };

                match (delta, sum) {
                    (None, sum) => return cx.reply(client, Reply::Counter(sum.unwrap())),
                    (Some(by), Some(sum)) => {
                        let from = Value::Int(sum);
                        let to = Value::Int(sum + i128::from(by));
                        let swap = KvRequest::CompareAndSwap {
                            key,
                            from,
                            to,
                            create_if_not_exists: true,
                        };
                        (swap, (client, delta, swaps + 1))
                    }
                    _ if is_swapped || swaps == 3 => return cx.reply(client, Reply::AddOk),
                    _ => (KvRequest::Read { key }, (client, delta, swaps)),
                }
            }
            _ => return,
        };

        self.waiting.insert(
            cx.ask(Service::LinKv, request, Duration::from_secs(1)),
            waiter,
        );
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn giving_up_after_three_swaps_marks_the_acknowledgement() {
    let make: MakeNode = Arc::new(|| Box::new(GivesUp::default()));
    let options = Options {
        latency: 5,
        concurrency: 6,
        rate: 300.0,
        time_limit: 1,
        ..counter_options()
    };

    let found = assert_first_causes(
        &make,
        &options,
        CauseKind::RefusalIgnored,
        "compare-and-swap",
    );
    assert!(
        found
            .iter()
            .any(|cause| cause.sentence.contains("refused all 3 compare-and-swaps")),
        "{found:?}"
    );

    let (run, checked) = simulate(&options, &Plan::Random, world_seed(0), &make, true).unwrap();
    let marked = run
        .trace
        .iter()
        .find(|event| Some(event.id) == checked.causes[0].message)
        .unwrap();
    assert_eq!(marked.label, "add_ok");
}

#[test]
#[ignore = "slow: many seeds"]
fn a_register_read_from_an_old_state_is_explained() {
    let options = Options {
        workload: Workload::LinKv,
        ..counter_options()
    };
    let mut found = causes_of_failed_runs(&built_in(BuiltIn::StaleKv, |_| {}), &options).concat();
    found.retain(|cause| cause.kind != CauseKind::Unexplained);
    assert!(found.len() >= 3, "{found:?}");
    for cause in &found {
        assert_eq!(
            (cause.kind, cause.lesson),
            (CauseKind::StaleAnswer, "stale-reads")
        );
        assert!(cause.sentence.contains("Stale read: seq-kv "), "{cause:?}");
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn a_message_that_another_node_overwrote_is_named() {
    let options = Options {
        workload: Workload::Kafka,
        ..counter_options()
    };
    let found = assert_first_causes(
        &built_in(BuiltIn::LossyKafka, |_| {}),
        &options,
        CauseKind::LostUpdate,
        "logs",
    );
    assert!(
        found
            .iter()
            .all(|cause| cause.sentence.contains(" is lost: n")),
        "{found:?}"
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn anomalies_of_transactions_are_explained() {
    let options = Options {
        workload: Workload::TxnRwRegister,
        consistency_models: "read-committed".parse().unwrap(),
        ..counter_options()
    };
    let kept = assert_first_causes(
        &built_in(BuiltIn::DirtyTxn, |_| {}),
        &options,
        CauseKind::NotUndone,
        "transactions",
    );
    assert!(kept[0].sentence.contains("but did not undo it"), "{kept:?}");

    let options = Options {
        consistency_models: "strict-serializable".parse().unwrap(),
        ..options
    };
    let old = causes_of_failed_runs(&built_in(BuiltIn::StaleTxn, |_| {}), &options);
    for cause in old.iter().flatten() {
        assert_eq!(
            (cause.kind, cause.lesson),
            (CauseKind::StaleAnswer, "transactions")
        );
        assert!(cause.sentence.contains("Stale read: seq-kv "), "{cause:?}");
    }
    assert!(old.iter().all(|causes| !causes.is_empty()), "{old:?}");
}

/// Takes the node's name, a request and the results of its RPCs so far. Returns the next RPC to `lin-kv`, or the reply.
type Handler = fn(&str, &Request, &[Value]) -> ControlFlow<Reply, KvRequest>;

/// A node that serves each request by a script. A write and a missing key both return null.
struct Scripted {
    script: Handler,
    waiting: BTreeMap<RpcId, (ReplyTo, Request, Vec<Value>)>,
}

fn scripted(script: Handler) -> MakeNode {
    Arc::new(move || {
        Box::new(Scripted {
            script,
            waiting: BTreeMap::new(),
        })
    })
}

impl Node for Scripted {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let (client, request, values) = match event {
            Event::Request { from, request } => (from, request, Vec::new()),
            Event::Answer { question, result } => {
                let (client, request, mut values) = self.waiting.remove(&question).unwrap();
                values.push(if let Ok(Answer::Value(value)) = result {
                    value
                } else {
                    Value::Null
                });
                (client, request, values)
            }
            _ => return,
        };

        match (self.script)(cx.me().as_str(), &request, &values) {
            Break(reply) => cx.reply(client, reply),
            Continue(next) => {
                let question = cx.ask(Service::LinKv, next, Duration::from_secs(1));
                self.waiting.insert(question, (client, request, values));
            }
        }
    }
}

/// Keeps a count under the node's own key, and reads only that.
fn read_add_write(me: &str, request: &Request, values: &[Value]) -> ControlFlow<Reply, KvRequest> {
    match (request, values) {
        (_, []) => Continue(KvRequest::Read { key: me.into() }),
        (Request::Add(delta), [count]) => {
            let value = Value::Int(count.as_int().unwrap_or(0) + i128::from(*delta));
            Continue(KvRequest::Write {
                key: me.into(),
                value,
            })
        }
        (Request::Add(_), _) => Break(Reply::AddOk),
        (_, [count, ..]) => Break(Reply::Counter(count.as_int().unwrap_or(0))),
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn the_keys_that_a_read_left_out_are_named() {
    let found = assert_first_causes(
        &scripted(read_add_write),
        &counter_options(),
        CauseKind::NeverSent,
        "key-per-node",
    );
    assert!(
        found
            .iter()
            .all(|cause| cause.sentence.starts_with("Key not read: ")),
        "{found:?}"
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn a_transaction_that_stores_each_write_at_once_causes_dirty_reads() {
    let write_through = scripted(|_, request, values| {
        let Request::Transact(steps) = request else {
            unreachable!("the workload has only transactions")
        };
        let with_result = |(step, value): (&MicroOperation, &Value)| match step.kind {
            MicroKind::Read => MicroOperation {
                value: value.clone(),
                ..step.clone()
            },
            _ => step.clone(),
        };

        match steps.get(values.len()).cloned() {
            Some(MicroOperation {
                kind: MicroKind::Read,
                key,
                ..
            }) => Continue(KvRequest::Read { key }),
            Some(MicroOperation { key, value, .. }) => Continue(KvRequest::Write { key, value }),
            None => Break(Reply::Transacted(
                steps.iter().zip(values).map(with_result).collect(),
            )),
        }
    });

    let options = Options {
        latency: 5,
        time_limit: 3,
        ..Challenge::ReadCommitted.runs(0).swap_remove(0)
    };
    let found = assert_first_causes(
        &write_through,
        &options,
        CauseKind::DirtyRead,
        "transactions",
    );
    assert!(
        found[0].sentence.contains("visible in lin-kv, although"),
        "{found:?}"
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn a_commit_that_replaces_the_offsets_of_other_logs_is_named() {
    let script: Handler = |_, request, values| match (request, values) {
        (Request::Log(LogRequest::CommitOffsets(offsets)), []) => {
            let value = Value::map(
                offsets
                    .iter()
                    .map(|(log, offset)| (&**log, Value::from(*offset))),
            );
            Continue(KvRequest::Write {
                key: "commits".into(),
                value,
            })
        }
        (_, []) => Continue(KvRequest::Read {
            key: "commits".into(),
        }),
        (Request::Log(LogRequest::ListCommittedOffsets(logs)), [offsets]) => {
            let entry =
                |log: &Arc<str>| Some((log.clone(), offsets.get(log)?.as_int()?.try_into().ok()?));
            Break(Reply::Log(LogReply::CommittedOffsets(
                logs.iter().filter_map(entry).collect(),
            )))
        }
        _ => Break(Reply::Log(LogReply::OffsetsCommitted)),
    };

    let logs = built_in(BuiltIn::OwnedKafka, |_| {});
    let commits = scripted(script);
    let make: MakeNode = Arc::new(move || {
        Box::new(SeparateCommits {
            logs: logs(),
            commits: commits(),
        })
    });

    let options = Options {
        time_limit: 3,
        rate: 200.0,
        ..Challenge::SingleNodeLog.runs(0).swap_remove(0)
    };
    let found = assert_first_causes(&make, &options, CauseKind::LostUpdate, "logs");
    assert!(
        found[0]
            .sentence
            .starts_with("Commit overwritten: key commits "),
        "{found:?}"
    );
}

/// Lets one node keep the logs in its memory, and another the committed offsets in a service.
struct SeparateCommits {
    logs: Box<dyn Node>,
    commits: Box<dyn Node>,
}

impl Node for SeparateCommits {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        use LogRequest::{CommitOffsets, ListCommittedOffsets};
        match &event {
            Event::Request {
                request: Request::Log(CommitOffsets(_) | ListCommittedOffsets(_)),
                ..
            }
            | Event::Answer { .. } => self.commits.step(cx, event),
            _ => self.logs.step(cx, event),
        }
    }
}
