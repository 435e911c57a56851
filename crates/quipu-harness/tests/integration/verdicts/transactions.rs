//! `txn-list-append` and `txn-rw-register`: nodes whose transactions have a known anomaly, and unusual correct ones.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_harness::check::{CauseKind, GoalName, ReadCheckName, Validity};
use quipu_harness::history::{Challenge, NemesisKind, Operation, Options, Plan, Workload};
use quipu_harness::run::placement::FaultSearch;
use quipu_harness::run::{simulate, world_seed};
use quipu_harness::world::MakeNode;
use quipu_node::nodes::BuiltIn;
use quipu_node::{
    Cx, ErrorKind, Event, MicroKind, MicroOperation, PeerMessage, Reply, Request, Time, Timer,
    Value,
};

use crate::verdicts::case::{Case, assert_verdicts};
use crate::verdicts::log::every_peer;
use crate::verdicts::node::{map_replies, map_requests, node};

const ABORTED: &str = "(G1a)";
const UNREPLICATED: &str = "do not reach the other nodes";
const OUTDATED: &str = "the order of time";

type Database = BTreeMap<Value, Value>;

#[test]
#[ignore = "slow: many seeds"]
fn nodes_with_lists_get_their_verdicts() {
    assert_verdicts(Workload::TxnListAppend, &lists());
}

#[test]
#[ignore = "slow: many seeds"]
fn nodes_with_registers_get_their_verdicts() {
    assert_verdicts(
        Workload::TxnRwRegister,
        &registers()
            .into_iter()
            .chain(replication())
            .collect::<Vec<_>>(),
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn sending_each_write_by_itself_fails_challenge_6c_with_every_seed() {
    for seed in 0..50 {
        let options = Challenge::ReadCommitted
            .runs(seed)
            .pop()
            .expect("the extra run");
        let check_node = |make| {
            simulate(&options, &Plan::Random, world_seed(seed), &make, true)
                .expect("a run")
                .1
        };

        let causes = check_node(node(|registers, cx, event| {
            versioned(registers, cx, event, 1);
        }))
        .causes;
        assert_eq!(
            causes.first().map(|cause| cause.kind),
            Some(CauseKind::DirtyRead),
            "seed {seed}"
        );

        let whole = check_node(node(|registers, cx, event| {
            versioned(registers, cx, event, usize::MAX);
        }));
        assert_eq!(whole.verdict, Validity::Valid, "seed {seed}");
    }
}

#[test]
fn missing_an_own_write_fails_challenge_6_although_maelstrom_allows_it() {
    for challenge in [
        Challenge::SingleNodeTransactions,
        Challenge::ReadUncommitted,
        Challenge::ReadCommitted,
    ] {
        let options = Options {
            time_limit: 1,
            ..challenge.runs(1).swap_remove(0)
        };
        let (_, checked) = simulate(
            &options,
            &Plan::Random,
            world_seed(1),
            &node(reads_first),
            false,
        )
        .expect("a run");

        let goal = checked
            .goals
            .iter()
            .find(|goal| goal.name == GoalName::ReadCheck(ReadCheckName::OwnWrites));
        assert_eq!(
            (goal.and_then(|goal| goal.validity), checked.maelstrom),
            (Some(Validity::Invalid), Validity::Valid),
            "{challenge}"
        );
    }
}

#[test]
fn keeping_the_first_of_two_writes_fails_challenge_6a() {
    let options = Options {
        time_limit: 1,
        ..Challenge::SingleNodeTransactions.runs(1).swap_remove(0)
    };
    let verdicts = [node(first_write), node(serve_locally)].map(|make| {
        let (_, checked) =
            simulate(&options, &Plan::Random, world_seed(1), &make, false).expect("a run");
        let goal = checked
            .goals
            .iter()
            .find(|goal| goal.name == GoalName::ReadCheck(ReadCheckName::WritesKept));
        goal.and_then(|goal| goal.validity)
    });
    assert_eq!(verdicts, [Some(Validity::Invalid), Some(Validity::Valid)]);
}

#[test]
fn a_refused_final_write_is_repeated_until_it_succeeds() {
    let mut options = Options {
        workload: Workload::TxnRwRegister,
        node_count: 2,
        concurrency: 2,
        ..Options::default()
    };
    with_replication_checks(&mut options);
    let make = map_requests(BuiltIn::Txn, refuse_final_writes::<2>);
    let (run, _) = simulate(&options, &Plan::Random, world_seed(1), &make, false).expect("a run");

    let finals = run.history.iter().filter(|op| op.is_final && op.node == 0);
    let successes: Vec<_> = finals.map(Operation::is_ok).take(4).collect();
    assert_eq!(successes, [false, false, true, true]);
}

#[test]
fn a_version_for_each_register_makes_a_write_cycle_in_a_short_run() {
    let search = FaultSearch::of_challenge(&Challenge::ReadUncommitted.runs(1), false);
    let make = node(versioned_per_register);
    let searched = search
        .expect("a search")
        .run(&mut |options| simulate(options, &Plan::Random, world_seed(1), &make, true));

    let trial = searched.expect("runs").failure.expect("a failure");
    let mut goals = trial.checked.goals.iter();
    let missed = goals.find(|goal| goal.validity == Some(Validity::Invalid));
    assert_eq!(
        missed.map(|goal| goal.name),
        Some(GoalName::ReadCheck(ReadCheckName::WriteCycles))
    );
    assert_eq!(trial.options.placed_fault(), None);
}

/// One of two nodes that count the versions of each register separately, and gossip all registers.
fn versioned_per_register(registers: &mut Registers, cx: &mut Cx<'_>, event: Event) {
    let Registers {
        database, versions, ..
    } = registers;
    match &event {
        Event::Request {
            request: Request::Transact(operations),
            ..
        } => {
            for write in operations.iter().filter(|it| it.kind == MicroKind::Write) {
                let version = versions.entry(write.key.clone()).or_default();
                *version = (*version / 2 + 1) * 2 + i128::from(cx.me().as_str() == "n1");
            }
        }
        Event::Start { .. } | Event::Timer(_) => {
            cx.set_timer(Duration::from_millis(500), Timer::Round(0));
            let entry = |(key, value): (&Value, &Value)| {
                Value::List([key.clone(), Value::Int(versions[key]), value.clone()].into())
            };
            let content = Value::List(database.iter().map(entry).collect());
            cx.send(&every_peer(cx)[0], PeerMessage::Custom { content });
        }
        Event::Peer {
            message: PeerMessage::Custom { content },
            ..
        } => {
            for entry in content.as_list().unwrap_or_default() {
                if let Some([key, Value::Int(version), value]) = entry.as_list()
                    && versions.get(key) < Some(version)
                {
                    versions.insert(key.clone(), *version);
                    database.insert(key.clone(), value.clone());
                }
            }
        }
        _ => {}
    }
    serve_locally(database, cx, event);
}

#[test]
#[ignore = "slow: many seeds"]
fn a_write_that_is_not_replicated_is_followed_to_its_message() {
    let options = Options {
        time_limit: 2,
        ..Challenge::ReadCommitted.runs(1).swap_remove(0)
    };
    let cause = |make| {
        let (_, checked) =
            simulate(&options, &Plan::Random, world_seed(1), &make, true).expect("a run");
        checked.causes[0].sentence.clone()
    };

    let lost = cause(node(|registers, cx, event| {
        versioned(registers, cx, event, usize::MAX);
    }));
    assert!(
        lost.starts_with("Write not replicated: ") && lost.contains("cut off by a partition"),
        "{lost}"
    );

    let silent = cause(node(serve_locally));
    assert!(silent.ends_with("no message afterwards"), "{silent}");
}

/// Registers in which the write with the highest Lamport timestamp wins.
#[derive(Default)]
struct Registers {
    database: Database,
    versions: BTreeMap<Value, i128>,
    clock: i128,
}

/// One of two nodes with [`Registers`]. It serves each transaction locally, and sends its writes to the other node in
/// messages of at most `batch` writes.
fn versioned(registers: &mut Registers, cx: &mut Cx<'_>, event: Event, batch: usize) {
    let Registers {
        database,
        versions,
        clock,
    } = registers;
    match &event {
        Event::Request {
            request: Request::Transact(operations),
            ..
        } => {
            *clock = (*clock / 2 + 1) * 2 + i128::from(cx.me().as_str() == "n1");

            let writes: Vec<_> = operations
                .iter()
                .filter(|it| it.kind == MicroKind::Write)
                .cloned()
                .collect();
            versions.extend(writes.iter().map(|write| (write.key.clone(), *clock)));

            for writes in writes.chunks(batch) {
                let content =
                    Value::List([Value::Int(*clock), MicroOperation::to_value(writes)].into());
                cx.send(&every_peer(cx)[0], PeerMessage::Custom { content });
            }
        }
        Event::Peer {
            message: PeerMessage::Custom { content },
            ..
        } => {
            let Some([Value::Int(version), writes]) = content.as_list() else {
                return;
            };

            *clock = (*clock).max(*version);
            for write in MicroOperation::from_value(writes)
                .iter()
                .flat_map(|writes| &**writes)
            {
                let known = versions.entry(write.key.clone()).or_default();
                // The values of a key grow, so the highest one of a transaction is its last.
                if (*version, Some(&write.value)) > (*known, database.get(&write.key)) {
                    *known = *version;
                    execute(database, write);
                }
            }
        }
        _ => {}
    }

    serve_locally(database, cx, event);
}

/// Executes one operation on the node's own data.
fn execute(database: &mut Database, operation: &MicroOperation) -> MicroOperation {
    let known = database.get(&operation.key).cloned().unwrap_or(Value::Null);
    let value = match operation.kind {
        MicroKind::Read => {
            return MicroOperation {
                value: known,
                ..operation.clone()
            };
        }
        MicroKind::Write => operation.value.clone(),
        MicroKind::Append => {
            let elements = known.as_list().into_iter().flatten().cloned();
            Value::List(elements.chain([operation.value.clone()]).collect())
        }
    };

    database.insert(operation.key.clone(), value);
    operation.clone()
}

/// Answers transactions with `execute_all`.
fn answer(
    cx: &mut Cx<'_>,
    event: Event,
    execute_all: impl FnOnce(&[MicroOperation]) -> Vec<MicroOperation>,
) {
    let Event::Request {
        from,
        request: Request::Transact(operations),
    } = event
    else {
        return;
    };
    cx.reply(from, Reply::Transacted(execute_all(&operations).into()));
}

fn serve_locally(database: &mut Database, cx: &mut Cx<'_>, event: Event) {
    answer(cx, event, |operations| {
        operations
            .iter()
            .map(|operation| execute(database, operation))
            .collect()
    });
}

/// Serves each transaction locally, and sends it once to every peer, which applies it on arrival.
/// Replicas may end with different values.
fn sending_once(database: &mut Database, cx: &mut Cx<'_>, event: Event) {
    match &event {
        Event::Request {
            request: Request::Transact(operations),
            ..
        } => {
            for peer in every_peer(cx) {
                cx.send(
                    &peer,
                    PeerMessage::Custom {
                        content: MicroOperation::to_value(operations),
                    },
                );
            }
        }
        Event::Peer {
            message: PeerMessage::Custom { content },
            ..
        } => {
            for operation in MicroOperation::from_value(content)
                .iter()
                .flat_map(|operations| &**operations)
            {
                execute(database, operation);
            }
        }
        _ => {}
    }
    serve_locally(database, cx, event);
}

/// True for a write after the quiet time of [`with_replication_checks`].
fn is_final_write(cx: &Cx<'_>, request: &Request) -> bool {
    let is_write = |operation: &MicroOperation| operation.kind != MicroKind::Read;
    cx.now() > Time::from_millis(10_000)
        && matches!(request, Request::Transact(operations) if operations.iter().any(is_write))
}

/// Like [`sending_once`], but refuses every final write.
fn refusing_final_writes(database: &mut Database, cx: &mut Cx<'_>, event: Event) {
    match event {
        Event::Request { from, request } if is_final_write(cx, &request) => {
            cx.reply(
                from,
                Reply::error(ErrorKind::TransactionConflict, "not now"),
            );
        }
        event => sending_once(database, cx, event),
    }
}

/// Makes a node refuse its first `COUNT` final writes.
fn refuse_final_writes<const COUNT: u32>(
    refused: &mut u32,
    cx: &Cx<'_>,
    request: Request,
) -> Request {
    if *refused < COUNT && is_final_write(cx, &request) {
        *refused += 1;
        return Request::Checkout;
    }
    request
}

/// Acknowledges transactions without executing them.
fn acknowledge_only((): &mut (), cx: &mut Cx<'_>, event: Event) {
    answer(cx, event, <[MicroOperation]>::to_vec);
}

/// Executes all reads of a transaction before its writes.
fn reads_first(database: &mut Database, cx: &mut Cx<'_>, event: Event) {
    answer(cx, event, |operations| {
        let before = database.clone();
        let read_before = |operation| execute(&mut before.clone(), operation);
        for operation in operations {
            execute(database, operation);
        }
        operations.iter().map(read_before).collect()
    });
}

/// Keeps the first of several writes of a transaction to the same register.
fn first_write(database: &mut Database, cx: &mut Cx<'_>, event: Event) {
    answer(cx, event, |operations| {
        let is_kept = |index: usize| {
            let written = |earlier: &MicroOperation| {
                earlier.kind == MicroKind::Write && earlier.key == operations[index].key
            };
            operations[index].kind == MicroKind::Read || !operations[..index].iter().any(written)
        };

        let run = |(index, operation): (usize, &MicroOperation)| {
            if is_kept(index) {
                execute(database, operation)
            } else {
                operation.clone()
            }
        };
        operations.iter().enumerate().map(run).collect()
    });
}

/// Reports every third success as a conflict.
#[expect(clippy::unnecessary_wraps, reason = "the type `map_replies` takes")]
fn report_every_third_as_conflict(count: &mut u32, _: &Cx<'_>, reply: Reply) -> Option<Reply> {
    *count += 1;
    let conflict = || {
        Reply::error(
            ErrorKind::TransactionConflict,
            "another transaction was faster",
        )
    };
    Some(if count.is_multiple_of(3) {
        conflict()
    } else {
        reply
    })
}

/// Changes the elements of all lists that are read.
#[expect(clippy::unnecessary_wraps, reason = "the type `map_replies` takes")]
fn with_lists(reply: Reply, change: fn(&mut Vec<Value>)) -> Option<Reply> {
    let Reply::Transacted(results) = reply else {
        return Some(reply);
    };

    let changed = |result: &MicroOperation| {
        let mut result = result.clone();
        if let (MicroKind::Read, Some(elements)) = (result.kind, result.value.as_list()) {
            let mut elements = elements.to_vec();
            change(&mut elements);
            result.value = Value::List(elements.into());
        }
        result
    };
    Some(Reply::Transacted(results.iter().map(changed).collect()))
}

fn single_node(options: &mut Options) {
    options.node_count = 1;
}

fn with_faults(options: &mut Options) {
    options.nemesis = vec![
        NemesisKind::Partition,
        NemesisKind::Kill,
        NemesisKind::Pause,
    ];
    options.nemesis_interval = 1.0;
    options.loss = 0.05;
}

fn read_committed(options: &mut Options) {
    options.consistency_models = "read-committed".parse().expect("a known model");
}

/// The weakest model, and final reads that examine replication.
fn with_replication_checks(options: &mut Options) {
    options.consistency_models = "read-uncommitted".parse().expect("a known model");
    options.thorough = true;
    options.rate = 200.0;
    options.time_limit = 3;
}

fn with_replication_checks_and_partitions(options: &mut Options) {
    with_replication_checks(options);
    options.nemesis = vec![NemesisKind::Partition];
}

fn without_lost_updates(options: &mut Options) {
    options.consistency_models = "snapshot-isolation".parse().expect("a known model");
    options.rate = 200.0;
}

fn built_in(kind: BuiltIn) -> MakeNode {
    map_replies(kind, |(), _, reply| Some(reply))
}

fn lists() -> Vec<Case> {
    vec![
        Case::wrong(
            "keeps its lists to itself",
            "in different orders",
            node(serve_locally),
        )
        .because("had kept its data to itself"),
        Case::wrong(
            "reads old states of a store",
            OUTDATED,
            built_in(BuiltIn::StaleTxn),
        )
        .with(|options| {
            options.latency = 0;
            options.rate = 100.0;
        }),
        Case::wrong(
            "appends the elements of refused transactions",
            ABORTED,
            map_replies(BuiltIn::LinTxn, report_every_third_as_conflict),
        ),
        Case::wrong(
            "does not show a transaction its own appends",
            "its own operations",
            node(reads_first),
        )
        .with(single_node),
        Case::wrong(
            "shows lists backwards",
            "in different orders",
            map_replies(BuiltIn::LinTxn, |(), _, reply| {
                with_lists(reply, |elements| elements.reverse())
            }),
        ),
        Case::wrong(
            "repeats the last element of a list",
            "an element twice",
            map_replies(BuiltIn::LinTxn, |(), _, reply| {
                with_lists(reply, |elements| elements.extend(elements.last().cloned()))
            }),
        ),
        Case::wrong(
            "invents an element",
            "never written",
            map_replies(BuiltIn::LinTxn, |(), _, reply| {
                with_lists(reply, |elements| elements.push((-7_i64).into()))
            }),
        ),
        Case::wrong(
            "executes only the first operation",
            "does not repeat the operations",
            map_requests(BuiltIn::LinTxn, |(), _, request| match request {
                Request::Transact(operations) => Request::Transact(operations[..1].into()),
                other => other,
            }),
        ),
        Case::wrong("never answers", "never succeeded", node(|(), _, _| {})),
        Case::wrong_if_strict(
            "loses appends in a partition",
            UNREPLICATED,
            node(sending_once),
        )
        .with(|options| {
            with_replication_checks_and_partitions(options);
            options.consistency_models = "linearizable"
                .parse()
                .expect("a model that forbids no anomaly");
        }),
        Case::unknown(
            "ignores all appends",
            "no read returned anything",
            node(acknowledge_only),
        )
        .with(read_committed),
        Case::right(
            "keeps its lists to itself, but is alone",
            node(serve_locally),
        )
        .with(single_node),
        Case::right(
            "keeps all lists in one value of a linearizable store",
            built_in(BuiltIn::LinTxn),
        )
        .with(with_faults),
        Case::right(
            "reads old states, which serializable allows",
            built_in(BuiltIn::StaleTxn),
        )
        .with(|options| {
            options.consistency_models = "serializable".parse().expect("a known model");
        }),
    ]
}

fn registers() -> Vec<Case> {
    let gossiped = || built_in(BuiltIn::Txn);
    vec![
        Case::wrong(
            "keeps its registers to itself",
            "contradict the order of",
            node(serve_locally),
        )
        .with(|options| options.max_txn_length = 1),
        Case::wrong(
            "gossips, where the order of time is wanted",
            OUTDATED,
            gossiped(),
        ),
        Case::wrong(
            "gossips, where no update may be lost",
            "an update was lost",
            gossiped(),
        )
        .with(without_lost_updates),
        Case::wrong(
            "gossips the writes of refused transactions",
            ABORTED,
            built_in(BuiltIn::DirtyTxn),
        )
        .with(read_committed),
        Case::wrong(
            "keeps the first of several writes",
            "(G1b)",
            node(first_write),
        )
        .with(|options| {
            single_node(options);
            read_committed(options);
        }),
        Case::wrong(
            "does not show a transaction its own writes",
            "its own operations",
            node(reads_first),
        )
        .with(single_node),
        Case::wrong(
            "writes the registers of refused transactions",
            ABORTED,
            map_replies(BuiltIn::LinTxn, report_every_third_as_conflict),
        ),
        Case::unknown(
            "ignores all writes",
            "no read returned anything",
            node(acknowledge_only),
        )
        .with(read_committed),
        Case::right("gossips its registers", gossiped()).with(|options| {
            with_faults(options);
            read_committed(options);
        }),
        Case::right("gossips whole transactions", gossiped()).with(|options| {
            with_faults(options);
            options.consistency_models = "monotonic-atomic-view, read-atomic"
                .parse()
                .expect("known models");
        }),
        Case::right(
            "keeps all registers in one value of a linearizable store",
            built_in(BuiltIn::LinTxn),
        )
        .with(with_faults),
    ]
}

/// Nodes with registers that satisfy a weak model, and replicate or do not.
fn replication() -> Vec<Case> {
    vec![
        Case::wrong_if_strict("never replicates", UNREPLICATED, node(serve_locally))
            .with(with_replication_checks),
        Case::wrong_if_strict(
            "never replicates, without final reads",
            UNREPLICATED,
            node(serve_locally),
        )
        .with(read_committed),
        Case::wrong_if_strict(
            "loses writes in a partition",
            UNREPLICATED,
            node(sending_once),
        )
        .with(with_replication_checks_and_partitions),
        Case::wrong_if_strict(
            "loses writes in a partition, and refuses its final write",
            UNREPLICATED,
            node(refusing_final_writes),
        )
        .with(with_replication_checks_and_partitions),
        Case::right("applies writes in order of arrival", node(sending_once)).with(|options| {
            with_replication_checks(options);
            options.latency = 100;
        }),
        Case::right(
            "replicates only after a partition that lasts for the whole load",
            built_in(BuiltIn::Txn),
        )
        .with(|options| {
            with_replication_checks_and_partitions(options);
            options.node_count = 2;
            options.nemesis_interval = 1000.0;
        }),
        Case::right(
            "reads old states of a store until it writes",
            built_in(BuiltIn::StaleTxn),
        )
        .with(with_replication_checks),
        Case::right(
            "reads old states of a store, and refuses its final write three times",
            map_requests(BuiltIn::StaleTxn, refuse_final_writes::<3>),
        )
        .with(with_replication_checks),
        Case::right(
            "refuses every final write, but is up to date",
            map_requests(BuiltIn::Txn, refuse_final_writes::<{ u32::MAX }>),
        )
        .with(with_replication_checks),
    ]
}
