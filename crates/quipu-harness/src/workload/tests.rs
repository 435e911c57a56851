//! Histories with a known verdict, and a comparison of the acceptable sums with an oracle that tries every subset.

use quipu_node::{ErrorKind, LogReply, MicroKind, MicroOperation, Reply, Rng, Time, Value};
use quipu_sim::Fault;

use super::{check, same_kind};
use crate::check::{AcceptableSums, FindingName, ReadCheckName, Validity};
use crate::history::{Action, Answer, Mistake, MistakeKind, Operation, Options, Outcome, Workload};

/// Returns an operation of the worker at `node`. The times are in milliseconds.
fn op(node: u16, action: Action, invoked: u64, completed: u64, outcome: Outcome) -> Operation {
    Operation {
        worker: u32::from(node),
        process: u32::from(node),
        node,
        action,
        is_final: false,
        invoked: Time::from_millis(invoked),
        completed: Time::from_millis(completed),
        answer: Answer::Given,
        outcome,
    }
}

fn done() -> Outcome {
    Outcome::Ok(Reply::AddOk)
}

fn timed_out() -> Outcome {
    Outcome::Info("no answer within 5 s".into())
}

fn counter(value: i128) -> Outcome {
    Outcome::Ok(Reply::Counter(value))
}

fn shows(elements: &[u64]) -> Outcome {
    Outcome::Ok(Reply::Elements(
        elements
            .iter()
            .map(|element| Value::from(*element))
            .collect(),
    ))
}

fn as_final(mut read: Operation) -> Operation {
    read.is_final = true;
    read
}

fn options(workload: Workload, strict: bool) -> Options {
    Options {
        workload,
        node_count: 2,
        concurrency: 2,
        strict,
        ..Options::default()
    }
}

/// Returns the verdict without `--strict`.
fn verdict(workload: Workload, history: &[Operation]) -> Validity {
    check(&options(workload, false), history, &[]).verdict
}

/// Returns the number of violations of the read check `name` with `--strict`. Asserts that any violation makes the
/// history invalid.
fn violations(workload: Workload, history: &[Operation], name: ReadCheckName) -> u64 {
    let checked = check(&options(workload, true), history, &[]);
    let found = checked
        .reads
        .iter()
        .find(|check| check.name == name)
        .expect("the check applies to the workload");
    if found.violations > 0 {
        assert_eq!(checked.verdict, Validity::Invalid, "strict counts it");
    }
    found.violations
}

#[test]
fn acceptable_sums_are_those_of_all_subsets() {
    let mut rng = Rng::new(1);
    for _ in 0..300 {
        let deltas: Vec<i64> = (0..rng.below(10))
            .map(|_| i64::try_from(rng.below(40)).unwrap() - 20)
            .collect();
        let definite = i128::from(rng.below(100)) - 50;
        let sums = AcceptableSums::new(definite, &deltas);
        let oracle: std::collections::BTreeSet<i128> = (0..1u32 << deltas.len())
            .map(|subset| {
                let chosen = deltas
                    .iter()
                    .enumerate()
                    .filter(|(index, _)| subset >> index & 1 == 1);
                definite + chosen.map(|(_, delta)| i128::from(*delta)).sum::<i128>()
            })
            .collect();
        for value in definite - 450..=definite + 450 {
            assert_eq!(
                sums.contains(value),
                oracle.contains(&value),
                "{value} of {definite} and {deltas:?}"
            );
        }
    }
}

#[test]
fn acceptable_sums_of_huge_deltas_are_exact() {
    let sums = AcceptableSums::new(0, &[i64::MAX, i64::MIN, 3]);
    assert!(sums.contains(-1) && sums.contains(2) && sums.contains(i128::from(i64::MAX)));
    assert!(!sums.contains(1) && !sums.contains(4) && !sums.contains(i128::from(i64::MAX) - 1));
}

#[test]
fn acceptable_sums_of_twenty_thousand_indeterminate_adds_are_found_at_once() {
    let deltas: Vec<i64> = (0..20_000).map(|index| index % 10 - 5).collect();
    let sums = AcceptableSums::new(7, &deltas);
    assert_eq!(sums.intervals(), [(7 - 30_000, 7 + 20_000)]);
}

#[test]
fn intervals_are_closed_and_have_gaps_between_them() {
    assert_eq!(
        AcceptableSums::new(10, &[1, 1, 5]).intervals(),
        [(10, 12), (15, 17)]
    );
    assert_eq!(AcceptableSums::new(10, &[]).intervals(), [(10, 10)]);
}

#[test]
fn a_counter_may_show_an_indeterminate_add_or_not_but_nothing_else() {
    let history = |shown| {
        vec![
            op(0, Action::Add(3), 0, 1, done()),
            op(0, Action::Add(4), 2, 5002, timed_out()),
            as_final(op(1, Action::Read, 20_000, 20_001, counter(shown))),
        ]
    };
    assert_eq!(verdict(Workload::GCounter, &history(3)), Validity::Valid);
    assert_eq!(verdict(Workload::GCounter, &history(7)), Validity::Valid);
    assert_eq!(verdict(Workload::GCounter, &history(0)), Validity::Invalid);
    assert_eq!(verdict(Workload::GCounter, &history(8)), Validity::Invalid);
}

#[test]
fn a_counter_is_inconclusive_if_five_or_more_indeterminate_adds_reach_a_quarter_of_the_acked_sum() {
    let verdict_with = |indeterminate: &[i64], answer, shown| {
        let mut history: Vec<_> = indeterminate
            .iter()
            .map(|delta| op(0, Action::Add(*delta), 2, 3, timed_out()))
            .collect();
        for op in &mut history {
            op.answer = answer;
        }
        history.push(op(0, Action::Add(100), 0, 1, done()));
        history.push(as_final(op(1, Action::Read, 9, 10, counter(shown))));
        (
            verdict(Workload::GCounter, &history),
            violations(Workload::GCounter, &history, ReadCheckName::Refusals),
        )
    };

    assert_eq!(
        verdict_with(&[5, 5, 5, 5, 4], Answer::Missing, 100),
        (Validity::Valid, 0)
    );
    assert_eq!(
        verdict_with(&[5, 5, 5, 5, 5], Answer::Missing, 100),
        (Validity::Unknown, 0)
    );
    // A few indeterminate adds are normal in a short run.
    assert_eq!(
        verdict_with(&[25, 25, 25, 25], Answer::Missing, 100),
        (Validity::Valid, 0)
    );
    // The node refused the adds and did not count them, so nothing is indeterminate.
    assert_eq!(
        verdict_with(&[5, 5, 5, 5, 5], Answer::Rejection(ErrorKind::Abort), 100),
        (Validity::Valid, 0)
    );
    assert_eq!(
        verdict_with(&[5, 5, 5, 5, 5], Answer::Rejection(ErrorKind::Abort), 125),
        (Validity::Unknown, 1)
    );
}

#[test]
fn a_wrong_sum_is_named_after_the_adds_that_explain_it() {
    let kind = |workload, adds: &[i64], finals: &[i128]| {
        let adds = adds
            .iter()
            .map(|delta| op(0, Action::Add(*delta), 0, 1, done()));
        let finals = finals
            .iter()
            .map(|value| as_final(op(1, Action::Read, 9, 10, counter(*value))));
        check(
            &options(workload, false),
            &adds.chain(finals).collect::<Vec<_>>(),
            &[],
        )
        .kinds[0]
    };

    assert!(
        kind(Workload::PnCounter, &[-5], &[0, 0]).contains("lost updates"),
        "too much, and yet lost"
    );
    assert!(
        kind(Workload::PnCounter, &[-5], &[-10]).contains("counted twice"),
        "too little, and yet twice"
    );
    assert!(kind(Workload::GCounter, &[3, 4], &[7, 4]).contains("stale"));
    assert!(kind(Workload::GCounter, &[3, 4], &[11]).contains("counted twice"));
    assert!(kind(Workload::GCounter, &[3, 4], &[5]).contains("neither"));
    let large: Vec<i64> = (1..60).map(|index: i64| index.pow(7) + 1000).collect();
    let rounded = i128::from(large.iter().sum::<i64>()) - 1;
    assert!(kind(Workload::GCounter, &large, &[rounded]).contains("neither"));
    let either = kind(Workload::PnCounter, &[3, -3], &[3, 3]);
    assert!(either.contains("lost or counted twice"), "{either}");
    for narrower in [
        kind(Workload::PnCounter, &[-3], &[0, 0]),
        kind(Workload::PnCounter, &[3], &[6]),
    ] {
        assert_eq!(same_kind(&[narrower], either), Some(narrower));
        assert_eq!(same_kind(&[either], narrower), None);
    }
}

#[test]
fn no_answered_final_read_leaves_a_counter_unknown() {
    let history = [
        op(0, Action::Add(3), 0, 1, done()),
        op(0, Action::Read, 2, 3, counter(3)),
        as_final(op(0, Action::Read, 20_000, 25_000, timed_out())),
    ];
    assert_eq!(verdict(Workload::GCounter, &history), Validity::Unknown);
}

#[test]
fn a_failed_add_counts_for_nothing() {
    let history = [
        op(0, Action::Add(3), 0, 1, Outcome::Fail("refused".into())),
        op(0, Action::Add(1), 2, 3, done()),
        as_final(op(1, Action::Read, 20_000, 20_001, counter(1))),
    ];
    assert_eq!(verdict(Workload::PnCounter, &history), Validity::Valid);
}

#[test]
fn a_kind_of_operation_that_never_succeeds_is_invalid_as_in_maelstrom() {
    let history = [
        op(0, Action::Add(3), 0, 1, done()),
        as_final(op(1, Action::Read, 20_000, 25_000, timed_out())),
    ];
    assert_eq!(verdict(Workload::GCounter, &history), Validity::Invalid);
}

#[test]
fn a_few_refused_swaps_prove_nothing() {
    let refused = |count: u64| {
        let swap = |at| {
            let outcome = Outcome::Fail("PreconditionFailed: another value".into());
            let answer = Answer::Rejection(ErrorKind::PreconditionFailed);
            Operation {
                answer,
                ..op(
                    0,
                    Action::SwapKey {
                        key: 0,
                        from: 1,
                        to: 2,
                    },
                    at,
                    at + 1,
                    outcome,
                )
            }
        };
        let written = Outcome::Ok(Reply::Kv(quipu_node::Answer::Written));
        let write = op(0, Action::WriteKey { key: 0, value: 3 }, 0, 1, written);
        let history: Vec<_> = [write]
            .into_iter()
            .chain((1..=count).map(|number| swap(number * 10)))
            .collect();
        let checked = check(&options(Workload::LinKv, false), &history, &[]);
        (checked.verdict, checked.maelstrom)
    };

    assert_eq!(refused(2), (Validity::Unknown, Validity::Invalid));
    assert_eq!(refused(20), (Validity::Invalid, Validity::Invalid));
}

#[test]
fn a_missing_final_read_counts_only_when_strict() {
    let history = [
        op(0, Action::Add(3), 0, 1, done()),
        as_final(op(0, Action::Read, 20_000, 20_001, counter(3))),
        as_final(op(1, Action::Read, 20_000, 25_000, timed_out())),
    ];
    assert_eq!(verdict(Workload::GCounter, &history), Validity::Valid);
    assert_eq!(
        violations(
            Workload::GCounter,
            &history,
            ReadCheckName::FinalReadsPresent
        ),
        1
    );
}

#[test]
fn a_read_above_everything_invoked_is_out_of_bounds() {
    let read = |shown| {
        [
            op(0, Action::Add(2), 0, 10, done()),
            op(1, Action::Read, 5, 6, counter(shown)),
            op(0, Action::Add(3), 7, 8, done()),
        ]
    };
    assert_eq!(
        violations(Workload::GCounter, &read(2), ReadCheckName::Bounds),
        0
    );
    assert_eq!(
        violations(Workload::GCounter, &read(3), ReadCheckName::Bounds),
        1
    );
    assert_eq!(
        violations(Workload::GCounter, &read(-1), ReadCheckName::Bounds),
        1
    );
}

#[test]
fn a_node_must_show_what_it_acknowledged_itself_but_not_what_others_did() {
    let read = |node, shown| {
        [
            op(0, Action::Add(2), 0, 1, done()),
            op(node, Action::Read, 5, 6, counter(shown)),
        ]
    };
    assert_eq!(
        violations(
            Workload::GCounter,
            &read(0, 0),
            ReadCheckName::ReadYourWrites
        ),
        1
    );
    assert_eq!(
        violations(
            Workload::GCounter,
            &read(1, 0),
            ReadCheckName::ReadYourWrites
        ),
        0
    );
    let with_negative = [
        op(0, Action::Add(-2), 0, 1, done()),
        op(1, Action::Add(5), 0, 1, done()),
        op(0, Action::Read, 5, 6, counter(4)),
    ];
    assert_eq!(
        violations(
            Workload::PnCounter,
            &with_negative,
            ReadCheckName::ReadYourWrites
        ),
        1
    );
}

#[test]
fn a_read_that_is_too_high_lacks_no_write() {
    let history = [
        op(0, Action::Add(2), 0, 1, done()),
        op(0, Action::Read, 5, 6, counter(4)),
    ];
    let found = [ReadCheckName::Bounds, ReadCheckName::ReadYourWrites]
        .map(|name| violations(Workload::GCounter, &history, name));
    assert_eq!(found, [1, 0]);
}

#[test]
fn a_stale_final_transaction_counts_only_after_the_final_write_of_its_node() {
    let step = |kind, key: u64, value| MicroOperation {
        kind,
        key: key.into(),
        value,
    };
    let write = |node, key, at| {
        let steps = vec![step(MicroKind::Write, key, 1_u64.into())];
        let reply = Reply::Transacted(steps.clone().into());
        op(
            node,
            Action::Transact(steps),
            at,
            at + 1,
            Outcome::Ok(reply),
        )
    };
    let final_read = |node, value| {
        let asked = Action::Transact(vec![step(MicroKind::Read, 0, Value::Null)]);
        let reply = Reply::Transacted([step(MicroKind::Read, 0, value)].into());
        as_final(op(node, asked, 30, 31, Outcome::Ok(reply)))
    };

    let mut history = [
        write(0, 0, 0),
        as_final(write(1, 2, 20)),
        final_read(0, 1_u64.into()),
        final_read(1, Value::Null),
    ];
    assert_eq!(
        violations(
            Workload::TxnRwRegister,
            &history,
            ReadCheckName::Replication
        ),
        1
    );
    history[1].outcome = timed_out();
    assert_eq!(
        violations(
            Workload::TxnRwRegister,
            &history,
            ReadCheckName::Replication
        ),
        0
    );

    // After 20 failed attempts, only a lasting fault excuses the node.
    let attempts = (3..22).map(|key| Operation {
        outcome: timed_out(),
        ..as_final(write(1, key, 22))
    });
    let history: Vec<_> = history[..2]
        .iter()
        .cloned()
        .chain(attempts)
        .chain(history[2..].iter().cloned())
        .collect();
    let is_unreplicated = |loss| {
        let options = Options {
            loss,
            ..options(Workload::TxnRwRegister, true)
        };
        let mut checks = check(&options, &history, &[]).reads.into_iter();
        checks.any(|check| check.name == ReadCheckName::Replication && check.violations > 0)
    };
    assert_eq!([0.0, 0.1].map(is_unreplicated), [true, false]);
}

#[test]
fn a_missing_echo_does_not_hide_a_wrong_one() {
    let echo = |outcome| op(0, Action::Echo("hello".into()), 0, 1, outcome);
    let wrong = Outcome::Ok(Reply::Echo(Value::text("hullo")));
    let history = [echo(timed_out()), echo(wrong)];

    let checked = check(&options(Workload::Echo, false), &history, &[]);
    assert_eq!(checked.kinds, ["wrong echo", "an echo is missing"]);
    assert_eq!(checked.workload().wrong_reply, Some(1));
    assert!(super::is_unavailability(checked.kinds[1]));
}

#[test]
fn a_grow_only_counter_never_goes_back_on_one_node() {
    let reads = |second_node, second_invoked| {
        [
            op(1, Action::Add(5), 0, 1, done()),
            op(0, Action::Read, 2, 4, counter(5)),
            op(second_node, Action::Read, second_invoked, 9, counter(0)),
        ]
    };
    assert_eq!(
        violations(Workload::GCounter, &reads(0, 5), ReadCheckName::Monotonic),
        1
    );
    // The second read is concurrent with the first, so it may have been served before it.
    assert_eq!(
        violations(Workload::GCounter, &reads(0, 3), ReadCheckName::Monotonic),
        0
    );
    let checked = check(&options(Workload::PnCounter, true), &reads(0, 5), &[]);
    assert!(
        checked
            .reads
            .iter()
            .all(|check| check.name != ReadCheckName::Monotonic),
        "a PN-counter may well go back"
    );
}

#[test]
fn an_acknowledged_element_that_the_last_reads_lack_is_lost() {
    let history = |first: &[u64], second: &[u64]| {
        vec![
            op(0, Action::AddElement(0), 0, 1, done()),
            op(1, Action::AddElement(1), 0, 1, done()),
            op(0, Action::Read, 10, 11, shows(first)),
            op(1, Action::Read, 20, 21, shows(second)),
        ]
    };
    assert_eq!(
        verdict(Workload::GSet, &history(&[0], &[0, 1])),
        Validity::Valid
    );
    assert_eq!(
        verdict(Workload::GSet, &history(&[0, 1], &[1])),
        Validity::Invalid
    );
}

#[test]
fn every_final_read_counts_regardless_of_their_order() {
    let history = |nodes: [u16; 2]| {
        let finals = [(nodes[0], 20), (nodes[1], 30)].map(|(node, at)| {
            let shown: &[u64] = if node == 0 { &[0, 1] } else { &[0] };
            as_final(op(node, Action::Read, at, at + 1, shows(shown)))
        });
        let adds = [0, 1].map(|id| op(0, Action::AddElement(id), 0, 1, done()));
        adds.into_iter().chain(finals).collect::<Vec<_>>()
    };
    for (order, maelstrom) in [([0, 1], Validity::Invalid), ([1, 0], Validity::Valid)] {
        let checked = check(&options(Workload::GSet, false), &history(order), &[]);
        assert_eq!(
            (checked.verdict, checked.maelstrom),
            (Validity::Invalid, maelstrom)
        );
        assert!(
            checked
                .workload()
                .sentence
                .as_ref()
                .unwrap()
                .contains("n1 1"),
            "it names the node"
        );
    }
}

#[test]
fn final_reads_of_a_set_that_lack_elements_do_not_count_as_agreeing() {
    let added = op(0, Action::AddElement(1), 0, 1, done());
    let finals = |one: &[u64], other: &[u64]| {
        [
            as_final(op(0, Action::Read, 8, 9, shows(one))),
            as_final(op(1, Action::Read, 8, 9, shows(other))),
        ]
    };
    let compared = |finals: [Operation; 2]| {
        let history = [vec![added.clone()], finals.into()].concat();
        let checked = check(&options(Workload::GSet, false), &history, &[]);
        checked
            .reads
            .into_iter()
            .find(|check| check.name == ReadCheckName::FinalReadsAgree)
            .map(|check| check.checked)
    };
    assert_eq!(compared(finals(&[1], &[1])), Some(1));
    assert_eq!(compared(finals(&[1], &[])), None);
}

#[test]
fn agreement_is_not_reported_if_a_wrong_final_read_of_a_counter_differs() {
    let read = |node, value| as_final(op(node, Action::Read, 8, 9, counter(value)));
    let history = [
        op(0, Action::Add(4), 0, 1, done()),
        read(0, 4),
        read(1, 4),
        read(2, 0),
    ];
    let checked = check(&options(Workload::GCounter, false), &history, &[]);
    assert!(
        checked
            .reads
            .iter()
            .all(|check| check.name != ReadCheckName::FinalReadsAgree)
    );
}

#[test]
fn a_refused_element_must_not_be_shown() {
    let mut refused = op(0, Action::Broadcast(1), 0, 1, Outcome::Fail("no".into()));
    refused.answer = Answer::Rejection(ErrorKind::Abort);
    let added = op(0, Action::Broadcast(0), 0, 1, done());
    let history = [
        added,
        refused,
        as_final(op(1, Action::Read, 9, 10, shows(&[0, 1]))),
    ];
    assert_eq!(verdict(Workload::Broadcast, &history), Validity::Invalid);
    assert_eq!(
        violations(Workload::Broadcast, &history, ReadCheckName::Refusals),
        1
    );
}

#[test]
fn a_number_that_is_shown_as_text_has_another_type() {
    let shows = |values: &[Value]| Outcome::Ok(Reply::Messages(values.into()));
    let sentence_of = |values: &[Value]| {
        let added = op(0, Action::Broadcast(7), 0, 1, done());
        let history = [added, as_final(op(1, Action::Read, 9, 10, shows(values)))];
        let checked = check(&options(Workload::Broadcast, false), &history, &[]);
        let bounds = checked
            .reads
            .into_iter()
            .find(|check| check.name == ReadCheckName::Bounds)
            .unwrap();
        let examples = bounds.examples.into_iter().map(|example| example.text);
        (
            checked
                .findings
                .last()
                .unwrap()
                .sentence
                .clone()
                .unwrap_or_default(),
            examples.collect::<Vec<_>>(),
        )
    };

    let (sentence, examples) = sentence_of(&["7".into()]);
    assert!(
        sentence.starts_with("reads show \"7\" instead of 7: the type differs; "),
        "{sentence}"
    );
    assert!(
        sentence.ends_with("1 element was shown but never added: \"7\""),
        "{sentence}"
    );
    assert_eq!(
        examples,
        ["n1 shows \"7\", which had not been added by then"]
    );
    assert!(
        !sentence_of(&[Value::from(7_u64), "8".into()])
            .0
            .contains("type"),
        "nobody added 8"
    );
    assert_eq!(
        sentence_of(&[Value::from(7_u64)]),
        (String::new(), Vec::new())
    );
}

#[test]
fn a_failure_names_values_of_the_wrong_type() {
    let sentence_of = |workload, action: Action, reply: Reply| {
        let history = [op(0, action, 0, 1, Outcome::Ok(reply))];
        let checked = check(&options(workload, false), &history, &[]);
        assert_eq!(checked.verdict, Validity::Invalid);
        checked.workload().sentence.clone().unwrap()
    };

    let text = "reads show \"4\" instead of 4: the type differs; ";
    let answer = |value: Value| Reply::Kv(quipu_node::Answer::Value(value));
    let sentence = sentence_of(Workload::LinKv, Action::ReadKey(1), answer("4".into()));
    assert!(sentence.starts_with(text), "{sentence}");
    let sentence = sentence_of(Workload::LinKv, Action::ReadKey(1), answer("four".into()));
    assert!(
        sentence.starts_with("a read shows \"four\", but clients write only integers; "),
        "{sentence}"
    );

    let read = |value| MicroOperation {
        kind: MicroKind::Read,
        key: 8_i64.into(),
        value,
    };
    let transact = |workload, value| {
        let asked = Action::Transact(vec![read(Value::Null)]);
        sentence_of(workload, asked, Reply::Transacted([read(value)].into()))
    };
    assert!(transact(Workload::TxnRwRegister, "4".into()).starts_with(text));
    assert!(transact(Workload::TxnListAppend, Value::List(["4".into()].into())).starts_with(text));

    let logs = [("1".into(), vec![(0, "4".into())])].into_iter().collect();
    let sentence = sentence_of(
        Workload::Kafka,
        Action::Poll,
        Reply::Log(LogReply::Polled(logs)),
    );
    assert!(sentence.starts_with(text), "{sentence}");
}

#[test]
fn an_unwritten_register_may_show_0_unless_strict() {
    let read = |value| MicroOperation {
        kind: MicroKind::Read,
        key: 8_i64.into(),
        value,
    };
    let verdict = |strict, value: Value| {
        let reply = Outcome::Ok(Reply::Transacted([read(value)].into()));
        let history = [op(
            0,
            Action::Transact(vec![read(Value::Null)]),
            0,
            1,
            reply,
        )];
        check(&options(Workload::TxnRwRegister, strict), &history, &[]).verdict
    };
    assert_eq!(
        [false, true].map(|strict| verdict(strict, Value::Null)),
        [Validity::Valid; 2]
    );
    assert_eq!(
        [false, true].map(|strict| verdict(strict, 0_i64.into())),
        [Validity::Valid, Validity::Invalid]
    );
    assert_eq!(verdict(false, 1_i64.into()), Validity::Invalid);
}

#[test]
fn a_0_that_a_client_wrote_is_a_value() {
    let write = MicroOperation {
        kind: MicroKind::Write,
        key: 8_i64.into(),
        value: 0_i64.into(),
    };
    let refused = op(
        0,
        Action::Transact(vec![write]),
        0,
        1,
        Outcome::Fail("no".into()),
    );
    let read = |value| MicroOperation {
        kind: MicroKind::Read,
        key: 8_i64.into(),
        value,
    };
    let reply = Outcome::Ok(Reply::Transacted([read(0_i64.into())].into()));
    let history = [
        refused,
        op(0, Action::Transact(vec![read(Value::Null)]), 2, 3, reply),
    ];
    assert_eq!(
        verdict(Workload::TxnRwRegister, &history),
        Validity::Invalid
    );
}

#[test]
fn an_element_never_acknowledged_and_never_seen_is_fine() {
    let history = [
        op(0, Action::AddElement(0), 0, 5000, timed_out()),
        op(0, Action::AddElement(1), 0, 1, done()),
        op(1, Action::Read, 20_000, 20_001, shows(&[1])),
    ];
    assert_eq!(verdict(Workload::GSet, &history), Validity::Valid);
}

#[test]
fn no_stable_element_at_all_is_unknown_rather_than_valid() {
    let history = [
        op(0, Action::Broadcast(0), 0, 5000, timed_out()),
        op(0, Action::Broadcast(1), 6000, 6001, done()),
        op(1, Action::Read, 0, 1, shows(&[])),
    ];
    assert_eq!(verdict(Workload::Broadcast, &history), Validity::Unknown);
}

#[test]
fn sets_are_checked_at_every_read() {
    let foreign = [
        op(0, Action::AddElement(0), 5, 6, done()),
        op(1, Action::Read, 0, 1, shows(&[0])),
    ];
    assert_eq!(
        violations(Workload::GSet, &foreign, ReadCheckName::Bounds),
        1
    );
    let twice = [
        op(0, Action::AddElement(0), 0, 1, done()),
        op(1, Action::Read, 5, 6, shows(&[0, 0])),
    ];
    assert_eq!(violations(Workload::GSet, &twice, ReadCheckName::Bounds), 1);
    let own = [
        op(0, Action::AddElement(0), 0, 1, done()),
        op(0, Action::Read, 5, 6, shows(&[])),
    ];
    assert_eq!(
        violations(Workload::GSet, &own, ReadCheckName::ReadYourWrites),
        1
    );
    let back = [
        op(1, Action::AddElement(0), 0, 1, done()),
        op(0, Action::Read, 5, 6, shows(&[0])),
        op(0, Action::Read, 7, 8, shows(&[])),
    ];
    assert_eq!(
        violations(Workload::GSet, &back, ReadCheckName::Monotonic),
        1
    );
    // Also elements that nobody added.
    let back = [
        op(0, Action::Read, 5, 6, shows(&[9, 3])),
        op(0, Action::Read, 7, 8, shows(&[3])),
    ];
    assert_eq!(
        violations(Workload::GSet, &back, ReadCheckName::Monotonic),
        1
    );
}

#[test]
fn a_duplicate_id_is_invalid() {
    let id = |text: &str| Outcome::Ok(Reply::Id(Value::text(text)));
    let history = |second| {
        [
            op(0, Action::Generate, 0, 1, id("a")),
            op(1, Action::Generate, 0, 1, id(second)),
        ]
    };
    assert_eq!(verdict(Workload::UniqueIds, &history("b")), Validity::Valid);
    assert_eq!(
        verdict(Workload::UniqueIds, &history("a")),
        Validity::Invalid
    );
}

#[test]
fn a_changed_or_missing_echo_is_invalid() {
    let echo = |outcome| {
        [
            op(
                0,
                Action::Echo("hello".into()),
                0,
                1,
                Outcome::Ok(Reply::Echo(Value::text("hello"))),
            ),
            op(0, Action::Echo("hello".into()), 2, 3, outcome),
        ]
    };
    let back = |text: &str| Outcome::Ok(Reply::Echo(Value::text(text)));
    assert_eq!(
        verdict(Workload::Echo, &echo(back("hello"))),
        Validity::Valid
    );
    assert_eq!(
        verdict(Workload::Echo, &echo(back("hullo"))),
        Validity::Invalid
    );
    let checked = check(&options(Workload::Echo, false), &echo(back("hullo")), &[]);
    assert!(
        checked
            .workload()
            .sentence
            .as_ref()
            .unwrap()
            .starts_with("1 echo is wrong, e.g. ")
    );
    assert_eq!(
        verdict(Workload::Echo, &echo(timed_out())),
        Validity::Invalid
    );
}

#[test]
fn the_availability_asked_for_must_be_reached() {
    let history = [
        op(0, Action::Generate, 0, 1, timed_out()),
        op(
            0,
            Action::Generate,
            2,
            3,
            Outcome::Ok(Reply::Id(1i64.into())),
        ),
    ];
    let with = |availability| {
        let options = Options {
            availability,
            ..options(Workload::UniqueIds, false)
        };
        check(&options, &history, &[]).verdict
    };
    assert_eq!(with(None), Validity::Valid);
    assert_eq!(with(Some(0.5)), Validity::Valid);
    assert_eq!(with(Some(1.0)), Validity::Invalid);
}

#[test]
fn a_server_that_does_not_run_may_refuse_all_requests() {
    let id = |at: u64| {
        op(
            0,
            Action::Generate,
            at,
            at + 1,
            Outcome::Ok(Reply::Id(at.into())),
        )
    };
    let refused = |at| Operation {
        answer: Answer::Rejection(ErrorKind::TemporarilyUnavailable),
        ..op(
            0,
            Action::Generate,
            at,
            at + 1,
            Outcome::Fail("connection refused".into()),
        )
    };
    let history: Vec<_> = [id(0)].into_iter().chain((10..60).map(refused)).collect();
    let verdict = |faults: &[(Time, Fault)]| {
        check(&options(Workload::UniqueIds, true), &history, faults).verdict
    };
    assert_eq!(verdict(&[]), Validity::Invalid);
    let killed = (Time::from_millis(5), Fault::Kill(vec![0]));
    assert_eq!(
        verdict(&[killed, (Time::from_millis(100), Fault::Restart(vec![0]))]),
        Validity::Valid
    );
}

#[test]
fn a_node_that_exceeds_the_limit_on_messages_fails_the_run() {
    let history = [
        op(0, Action::Add(4), 0, 1, done()),
        as_final(op(0, Action::Read, 8, 9, counter(4))),
    ];
    let mut checked = check(&options(Workload::GCounter, false), &history, &[]);
    checked.apply_mistakes(&[Mistake {
        node: "n1".into(),
        kind: MistakeKind::Flood,
        count: 1,
        examples: Vec::new(),
    }]);
    assert_eq!(
        (checked.verdict, checked.maelstrom),
        (Validity::Invalid, Validity::Unknown)
    );
    assert_eq!(
        checked.broken_protocol(),
        Some("n1 sent messages without end")
    );
}

#[test]
fn a_flood_and_another_mistake_share_one_finding() {
    let history = [as_final(op(0, Action::Read, 8, 9, counter(0)))];
    let mistake = |node: &str, kind| Mistake {
        node: node.into(),
        kind,
        count: 1,
        examples: Vec::new(),
    };
    let mut checked = check(&options(Workload::GCounter, false), &history, &[]);
    checked.apply_mistakes(&[
        mistake("n1", MistakeKind::Flood),
        mistake("n2", MistakeKind::LateReply),
    ]);

    let findings = checked
        .findings
        .iter()
        .filter(|finding| finding.name == FindingName::Protocol);
    assert_eq!(
        findings
            .map(crate::check::Finding::to_json)
            .collect::<Vec<_>>(),
        [serde_json::json!({ "valid?": false, "flooding-nodes": ["n1"], "unheard-nodes": ["n2"] })]
    );
    let sentence = checked.broken_protocol().unwrap();
    assert!(
        sentence.starts_with("n1 sent messages without end; n2 answered"),
        "{sentence}"
    );
}
