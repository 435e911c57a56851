//! Tests of HTML reports (*pages*) that are built from simulated runs instead of sample data.

use std::sync::Arc;

use quipu_node::nodes::{BuiltIn, Settings};

use super::sample::save_if_asked;
use super::*;
use crate::cause::story::narrate;
use crate::check::Validity;
use crate::history::{NemesisKind, Options, Plan};
use crate::run::{simulate, world_seed};
use crate::world::MakeNode;

fn page_of(node: BuiltIn, options: &Options, plan: &Plan) -> PageData {
    let make: MakeNode = Arc::new(move || node.build(&Settings::default()));
    let (run, checked) = simulate(options, plan, world_seed(options.seed), &make, true).unwrap();
    let story = if run.history.len() < 12 {
        narrate(&run, &checked)
    } else {
        Vec::new()
    };
    let labels = RunLabels {
        node: "cas",
        command: "quipu test -w g-counter --seed 3",
        is_virtual: true,
        files: &[],
    };
    PageData::from_run(options, labels, &run, &checked, &story)
}

#[test]
fn a_real_run_with_faults_fills_its_page() {
    let options = Options {
        node_count: 3,
        concurrency: 6,
        rate: 100.0,
        time_limit: 20,
        nemesis: vec![NemesisKind::Partition, NemesisKind::Kill],
        nemesis_interval: 3.0,
        seed: 3,
        ..Options::default()
    };
    let data = page_of(BuiltIn::Cas, &options, &Plan::Random);
    assert!(!data.operations.is_empty() && !data.faults.is_empty() && !data.messages.is_empty());
    save_if_asked("real.html", &render(&data));
}

#[test]
fn the_shrunk_real_failure_has_a_picture_with_the_old_state_in_it() {
    let options = Options {
        node_count: 2,
        concurrency: 2,
        rate: 1.0,
        time_limit: 1,
        ..Options::default()
    };
    let script = crate::history::Script {
        operations: vec![crate::history::ScriptedOperation {
            at: std::time::Duration::ZERO,
            worker: 0,
            action: crate::history::Action::Add(3),
        }],
        faults: Vec::new(),
        final_reads: vec![1],
    };
    let failing = (0..200).find_map(|seed| {
        let data = page_of(
            BuiltIn::Cas,
            &Options {
                seed,
                ..options.clone()
            },
            &Plan::Script(script.clone()),
        );
        (data.verdict == Validity::Invalid.into()).then_some(data)
    });
    let data = failing.expect("about half of these runs fail");
    let picture = diagram_svg(&data).expect("the run is small");
    assert!(
        picture.contains("class='event stale'"),
        "the old state is marked"
    );
    save_if_asked("real-shrunk.html", &render(&data));
}
