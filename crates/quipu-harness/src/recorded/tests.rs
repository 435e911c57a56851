//! Tests that histories written by Quipu read back unchanged.

use std::sync::Arc;

use quipu_node::nodes::{BuiltIn, Settings};

use super::*;
use crate::check::{Incarnations, Validity};
use crate::history::{Answer, Named, NemesisKind, Outcome, Plan, write_history};
use crate::run::{simulate, world_seed};
use crate::workload::check;
use crate::world::MakeNode;

/// The history of every workload that can be simulated contains all that the checks need.
#[test]
#[ignore = "slow: many random cases"]
fn a_written_history_reads_back_as_it_was() {
    for (name, workload) in Workload::NAMES
        .iter()
        .filter(|(_, workload)| !workload.needs_servers())
    {
        let options = Options {
            workload: *workload,
            node_count: 3,
            concurrency: 6,
            rate: 100.0,
            time_limit: 10,
            nemesis: vec![NemesisKind::Partition, NemesisKind::Kill],
            nemesis_interval: 2.0,
            loss: 0.05,
            strict: true,
            ..Options::default()
        };
        let node = BuiltIn::by_default(name).unwrap();
        let make: MakeNode = Arc::new(move || node.build(&Settings::default()));
        let (run, checked) =
            simulate(&options, &Plan::Random, world_seed(1), &make, false).unwrap();

        let mut text = Vec::new();
        write_history(&run.history, &run.faults, &mut text).unwrap();
        let read = event::read(std::str::from_utf8(&text).unwrap()).unwrap();
        assert!(read.is_from_quipu, "{name}");
        let events = read.list;
        model::ensure_supported(&events, true).unwrap();
        let history = pairs::operations(&events, &options, |event| event.value.clone()).unwrap();
        let faults: Vec<_> = events.iter().filter_map(Event::fault).collect();

        assert_eq!(history.len(), run.history.len(), "{name}");
        for (read, written) in history.iter().zip(&run.history) {
            assert_eq!(read, written, "{name}");
        }
        assert!(!faults.is_empty());
        assert_eq!(faults, run.faults, "{name}");
        assert_eq!(
            check(&options, &history, &faults).findings,
            checked.findings,
            "{name}"
        );
    }
}

#[test]
fn a_malformed_reply_is_reported_and_counts_when_strict() {
    let mut options = Options {
        workload: Workload::LinKv,
        node_count: 1,
        time_limit: 5,
        ..Options::default()
    };
    let make: MakeNode = Arc::new(|| BuiltIn::LinKv.build(&Settings::default()));
    let (mut run, _) = simulate(&options, &Plan::Random, world_seed(1), &make, false).unwrap();
    let read = run
        .history
        .iter_mut()
        .find(|op| op.action.name() == "read")
        .unwrap();
    (read.answer, read.outcome) = (
        Answer::Malformed,
        Outcome::Info("`value` is missing".into()),
    );

    let mut text = Vec::new();
    write_history(&run.history, &run.faults, &mut text).unwrap();
    let events = event::read(std::str::from_utf8(&text).unwrap())
        .unwrap()
        .list;
    let history = pairs::operations(&events, &options, |event| event.value.clone()).unwrap();
    assert_eq!(history, run.history);

    let checked = check(&options, &history, &[]);
    assert_eq!(checked.verdict, Validity::Valid);
    let expected = "These checks failed, but count only with --strict: well-formed-replies.";
    assert_eq!(checked.strict_only_remark().as_deref(), Some(expected));
    options.strict = true;
    let checked = check(&options, &history, &[]);
    assert_eq!(
        (checked.verdict, &*checked.kinds),
        (Validity::Invalid, &["a reply has the wrong form"][..])
    );
}

#[test]
fn only_an_answer_limits_when_an_indeterminate_operation_takes_effect() {
    let options = Options {
        workload: Workload::OrSet,
        ..Options::default()
    };
    let cases = [
        (":net-timeout", false),
        (":timeout", false),
        ("nil", false),
        (r#"[:timeout "the store is slow"]"#, true),
        (r#""Crash: who knows""#, true),
        (r#""an answer of an unknown type `done`""#, true),
    ];

    for (error, is_limited) in cases {
        // The operation ends after one second, before Quipu's own client would give up.
        let text = format!(
            "{{:type :invoke, :f :remove, :value 1, :time 0, :process 0}}\n\
             {{:type :info, :f :remove, :value 1, :time 1000000000, :process 0, :error {error}}}\n"
        );
        let events = event::read(&text).unwrap().list;
        let history = pairs::operations(&events, &options, |event| event.value.clone()).unwrap();
        let last = Incarnations::new(&options, &[])
            .last_effect(&history[0])
            .unwrap();
        assert_eq!(last < Time::from_nanos(u64::MAX), is_limited, "{error}");
    }
}
