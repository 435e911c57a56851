//! The sum of each node's distinct viewers, and the merge of their `HyperLogLog` sketches.

use quipu_crdt::{HyperLogLog, Lattice};
use quipu_node::Rng;

use crate::lab::{Lab, LessonError};
use crate::report::{Extension, Report};
use crate::stats::median;
use crate::stats::percent;

type Sketch = HyperLogLog<11>;

const NODES: usize = 3;
const VIEWERS: u64 = 10_000;
/// The tolerated relative error of a count. It is over four standard errors of the sketch.
const TOLERANCE: f64 = 0.1;

const EXTENSION: Extension = Extension {
    task: "The test has no workload for sketches, but it can check the union. Reduce your set to a grow-only set, \
           with `add {element}` and `read`.",
    test_args: "-w g-set --node-count 3 --rate 50 --time-limit 5 --quiet-time 5 --nemesis partition",
};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let added = lab.count("add the nodes' exact counts", |seed| {
        Ok(relative_error(visits(seed).len() as f64) > TOLERANCE)
    })?;

    let mut errors = Vec::new();
    let merged = lab.count("merge their HyperLogLogs", |seed| {
        let error = relative_error(estimate(&visits(seed)));
        errors.push(error);
        Ok(error > TOLERANCE)
    })?;

    let setup = format!(
        "In each test, 10,000 people watch a video, and most of them visit several of the {NODES} nodes. The test \
         fails if the count is off by more than {}.",
        percent(TOLERANCE)
    );
    let accuracy = format!(
        "With 2,048 buckets, half of the estimates were off by less than {}.",
        percent(median(errors))
    );
    Ok(Report::new(setup)
        .fails(&added)
        .rate(&merged)
        .conclude(accuracy)
        .claim(
            "less than 1 % of the estimates are that far off",
            merged.share() < 0.01,
        )
        .extend(EXTENSION))
}

/// Returns a node and a viewer for each visit. No viewer visits a node twice.
fn visits(seed: u64) -> Vec<(usize, u64)> {
    let mut rng = Rng::new(seed);
    let mut visits = Vec::new();
    for _ in 0..VIEWERS {
        let viewer = rng.next_u64();
        let first = rng.index(NODES);
        visits.extend((0..=rng.index(NODES)).map(|visit| ((first + visit) % NODES, viewer)));
    }
    visits
}

/// Counts the visits in a sketch at each node, and merges the sketches.
fn estimate(visits: &[(usize, u64)]) -> f64 {
    let mut sketches: [Sketch; NODES] = Default::default();
    for (node, viewer) in visits {
        let _delta = sketches[*node].add_number(*viewer);
    }
    sketches
        .iter()
        .fold(Sketch::default(), Lattice::joined)
        .estimate()
}

fn relative_error(count: f64) -> f64 {
    (count / VIEWERS as f64 - 1.0).abs()
}
