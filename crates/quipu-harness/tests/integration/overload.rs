//! Verdicts on late answers, with made-up measurements of the machine.

use std::time::Duration;

use quipu_harness::cause::{account_for_overload, check_run};
use quipu_harness::check::Validity;
use quipu_harness::history::{
    Action, Answer, Challenge, CpuSample, CpuUse, Mistake, MistakeKind, Operation, Options,
    Outcome, Run, Workload,
};
use quipu_harness::report::results;
use quipu_node::{Reply, Time};
use serde_json::{Value as Json, json};

/// The results of an echo that times out, and one that gets `reply`. The numbers are milliseconds of the 5 s timeout.
fn results_with(reply: &str, stalled: u64, running: u64, waiting: u64) -> Json {
    let end = Time::from_millis(5000);
    let answered = Operation {
        worker: 0,
        process: 0,
        node: 0,
        action: Action::Echo("ping".into()),
        is_final: false,
        invoked: Time::ZERO,
        completed: Time::from_millis(1),
        answer: Answer::Given,
        outcome: Outcome::Ok(Reply::Echo(reply.into())),
    };
    let unanswered = Operation {
        completed: end,
        answer: Answer::Missing,
        outcome: Outcome::Info("timeout".into()),
        ..answered.clone()
    };
    let silence = Mistake {
        node: "n0".into(),
        kind: MistakeKind::Silent,
        count: 1,
        examples: Vec::new(),
    };
    let mut run = Run {
        history: vec![answered, unanswered],
        healed: end,
        mistakes: vec![silence],
        ..Run::default()
    };

    let [stalled, running, waiting] = [stalled, running, waiting].map(Duration::from_millis);
    let sample = CpuSample {
        to: end,
        stalled,
        nodes: [(0, CpuUse { running, waiting })].into(),
        ..CpuSample::default()
    };
    let options = Options {
        workload: Workload::Echo,
        node_count: 1,
        time_limit: 5,
        availability: Some(1.0),
        challenge: Some(Challenge::Echo),
        ..Options::default()
    };

    let mut checked = check_run(&options, &run);
    assert_eq!(checked.verdict, Validity::Invalid);
    account_for_overload(&options, &[sample], &mut run, &mut checked);
    results::to_json(&options, "echo", &run, &checked)
}

#[test]
fn a_starved_node_or_a_stalled_harness_leaves_the_verdict_open() {
    for results in [
        results_with("ping", 0, 10, 4500),
        results_with("ping", 4500, 0, 0),
    ] {
        assert_eq!(results["valid?"], "unknown");
        assert_eq!(results["challenge"]["valid?"], "unknown");
        assert_eq!(results["overload"]["served-count"], 1);
        assert_eq!(results["mistakes"], json!([]));
        assert_eq!(results["failure-kinds"], json!([]));
    }
}

#[test]
fn a_node_that_sleeps_or_spins_is_blamed_on_a_busy_machine_too() {
    for results in [
        results_with("ping", 1000, 0, 50),
        results_with("ping", 0, 500, 4500),
    ] {
        assert_eq!(results["valid?"], false);
        assert_eq!(results.get("overload"), None);
    }
}

#[test]
fn a_wrong_answer_stays_wrong() {
    let results = results_with("pong", 0, 10, 4500);
    assert_eq!(results["valid?"], false);
    assert_eq!(results["overload"]["delayed-count"], 1);
}
