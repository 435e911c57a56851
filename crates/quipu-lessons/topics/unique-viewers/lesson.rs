//! A sum of distinct counts counts viewers twice; a merge of `HyperLogLog` sketches does not.

use quipu_crdt::{HyperLogLog, Lattice};
use quipu_node::Rng;

use crate::diagram::Diagram;
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Extension, Question, Report};
use crate::stats::{Table, percent};

type Sketched = HyperLogLog<11>;

const NODES: usize = 3;
const VIEWERS: u64 = 20_000;
/// The tolerated relative error of an estimate: three standard errors.
const TOLERANCE: f64 = 3.0 * Sketched::STANDARD_ERROR;

/// The result of one day.
struct Day {
    /// The sum of the nodes' exact counts of distinct viewers.
    summed: f64,
    /// The estimate of the merged sketches.
    joined: f64,
    /// True if joining twice and in another order gave the same state.
    is_order_independent: bool,
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "all lessons have this signature, and others can fail"
)]
pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let seeds = lab.seeds(200);
    let mut errors: Vec<f64> = Vec::new();
    let mut is_order_independent = true;
    let joined = lab.measure_rate(
        "sketches merged: error above three standard errors",
        seeds,
        |seed| {
            let day = simulate_day(seed, VIEWERS);
            errors.push(relative_error(day.joined, VIEWERS));
            is_order_independent &= day.is_order_independent;
            relative_error(day.joined, VIEWERS).abs() > TOLERANCE
        },
    );
    let summed = lab.measure_rate(
        "counts added: error above three standard errors",
        seeds,
        |seed| relative_error(simulate_day(seed, VIEWERS).summed, VIEWERS).abs() > TOLERANCE,
    );

    let spread =
        (errors.iter().map(|error| error * error).sum::<f64>() / errors.len().max(1) as f64).sqrt();
    let worst = errors
        .iter()
        .fold(0.0_f64, |worst, error| worst.max(error.abs()));
    let (table, is_close_to_prediction) = by_size((seeds / 4).max(5));
    let (wrong_story, right_story) = stories();

    Ok(Report {
        setup: Some(setup()),
        failure: vec![
            Block::text(format!(
                "The counts of all nodes are added, for {VIEWERS} viewers who each visit one to {NODES} \
                 nodes. A result counts as wrong if its error is above {:.1} %.",
                100.0 * TOLERANCE
            )),
            Block::Rate(summed.clone()),
            Block::Story(wrong_story),
        ],
        fix: vec![
            Block::Rate(joined.clone()),
            Block::Table(table),
            Block::Story(right_story),
        ],
        extension: Some(extension()),
        questions: vec![
            Question::new(
                "How accurately can many servers count distinct viewers in little memory?",
                format!(
                    "With 2^11 registers (1.5 KB), the standard deviation of the error was {:.2} % over \
                     {seeds} days with {VIEWERS} viewers. The predicted value is {:.2} % (1.04 / \
                     sqrt(registers)). The largest error was {:.2} %.",
                    100.0 * spread,
                    100.0 * Sketched::STANDARD_ERROR,
                    100.0 * worst
                ),
            ),
            Question::new(
                "Why is the sum of the servers' counts wrong?",
                format!(
                    "A person who visits two servers is counted twice. On the first day, the sum was {} of \
                     the correct value.",
                    percent(simulate_day(0, VIEWERS).summed / VIEWERS as f64)
                ),
            ),
        ],
        claims: vec![
            Claim::happens(&summed),
            Claim::new(
                "on fewer than 5 % of the days, merged sketches have an error above three standard \
                errors",
                joined.share() < 0.05,
            ),
            Claim::new(
                "merging twice and in another order changes nothing",
                is_order_independent,
            ),
            Claim::new(
                "every measured deviation is below twice the predicted one",
                is_close_to_prediction,
            ),
        ],
    })
}

/// Measures the error over `days` days for several numbers of viewers. Returns the table, and true if every standard
/// deviation is below twice the predicted one.
fn by_size(days: u64) -> (Table, bool) {
    let mut table = Table::new([
        "viewers",
        "standard deviation of the error",
        "largest error",
        "predicted",
    ]);
    let mut is_close_to_prediction = true;
    for viewers in [10, 100, 1_000, 10_000, 100_000] {
        let errors: Vec<f64> = (0..days)
            .map(|seed| relative_error(simulate_day(seed, viewers).joined, viewers))
            .collect();
        let deviation =
            (errors.iter().map(|error| error * error).sum::<f64>() / errors.len() as f64).sqrt();
        let worst = errors
            .iter()
            .fold(0.0_f64, |worst, error| worst.max(error.abs()));
        is_close_to_prediction &= deviation < 2.0 * Sketched::STANDARD_ERROR;
        table.row([
            viewers.to_string(),
            format!("{:.2} %", 100.0 * deviation),
            format!("{:.2} %", 100.0 * worst),
            format!("{:.2} %", 100.0 * Sketched::STANDARD_ERROR),
        ]);
    }
    (table, is_close_to_prediction)
}

fn setup() -> String {
    format!("{NODES} nodes serve a video, and many people visit more than one of them.")
}

fn extension() -> Extension {
    Extension {
        task: "The test has no workload for sketches, but it can check the union. Reduce your set to a \
               grow-only set, with `add {element}` and `read`."
            .into(),
        test_args: "-w g-set --node-count 3 --rate 50 --time-limit 5 --quiet-time 5 --nemesis partition",
    }
}

/// Counts `viewers` viewers with random ids, each of whom visits one or more nodes.
fn simulate_day(seed: u64, viewers: u64) -> Day {
    let mut rng = Rng::new(seed);
    let mut sketches: [Sketched; NODES] = std::array::from_fn(|_| Sketched::default());
    let mut exact = [0_u64; NODES];
    for _ in 0..viewers {
        let viewer = rng.next_u64();
        let first = rng.index(NODES);
        for visit in 0..=rng.index(NODES) {
            let node = (first + visit) % NODES;
            let _delta = sketches[node].add_number(viewer);
            exact[node] += 1;
        }
    }

    let forwards = sketches.iter().fold(Sketched::default(), Lattice::joined);
    let backwards = sketches
        .iter()
        .rev()
        .fold(forwards.clone(), Lattice::joined);
    let is_order_independent = forwards == backwards;
    Day {
        summed: exact.iter().sum::<u64>() as f64,
        joined: forwards.estimate(),
        is_order_independent,
    }
}

fn relative_error(estimate: f64, viewers: u64) -> f64 {
    estimate / viewers as f64 - 1.0
}

/// Returns the stories of added counts and of merged sketches. Two viewers visit two nodes, and one of them visits
/// both.
fn stories() -> (crate::report::Story, crate::report::Story) {
    let visits = [(0_u16, 1_u64), (0, 2), (1, 2)];
    let story_for = |sketched: bool| {
        let mut diagram = Diagram::new();
        let mut nodes = [Sketched::default(), Sketched::default()];
        for (node, viewer) in visits {
            let _delta = nodes[usize::from(node)].add_number(viewer);
            diagram.request(node, &format!("view by {viewer}"), "ok");
        }

        let counts = nodes.each_ref().map(HyperLogLog::value);
        let joined = nodes[1].clone().joined(&nodes[0]).value();
        let summed = counts[0] + counts[1];
        if sketched {
            diagram.send(0, 1, "registers", &joined.to_string());
            diagram.request(1, "read", &joined.to_string());
            diagram.conclude("a viewer who comes twice counts once.");
            diagram.into_story("The same visits with merged sketches")
        } else {
            diagram.send(0, 1, &counts[0].to_string(), &summed.to_string());
            diagram.wrong_request(
                1,
                "read",
                &summed.to_string(),
                &format!("{joined} people came, but the sum is {summed}"),
            );
            diagram.into_story("Counts added")
        }
    };
    (story_for(false), story_for(true))
}
