//! The section on convergence: the time until an add reaches all nodes, and the staleness of reads.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_node::NodeId;

use super::{Sample, Section, Sweep, colour};
use crate::law::spread_ms;
use crate::load::{Load, Pace};
use crate::mechanism::Mechanism;
use crate::plot::{Axes, Line, lines};
use crate::run::quantile_ms;
use crate::setup::Setup;
use crate::table::{Cell, Table, one_decimal};

const GOSSIPED: [Mechanism; 2] = [Mechanism::CrdtFull, Mechanism::CrdtDelta];

pub(super) fn section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("convergence");
    let columns = [
        "mechanism",
        "replicas",
        "interval ms",
        "fanout",
        "loss %",
        "mean ms",
        "p50 ms",
        "p99 ms",
        "law ms",
        "law off by %",
    ];
    let mut table = Table::new(
        "convergence",
        "Time from the acknowledgement of an add until the last node has it, with a single user.",
        &columns,
    )
    .with_excerpt(
        &[
            "mechanism",
            "replicas",
            "interval ms",
            "fanout",
            "loss %",
            "mean ms",
            "p99 ms",
        ],
        &[
            ("replicas", &["5", "9"]),
            ("interval ms", &["100.0", "1000.0"]),
            ("fanout", &["1", "4"]),
            ("loss %", &["0.0", "30.0"]),
        ],
    );

    let interval = |ms| Setup {
        gossip_interval: Duration::from_millis(ms),
        ..Setup::default()
    };
    let mut setups = Vec::new();
    setups.extend(
        sweep
            .grid(&[50, 100, 200, 500, 1000])
            .into_iter()
            .map(interval),
    );
    setups.extend(sweep.grid(&[2, 3, 4]).into_iter().map(|fanout| Setup {
        fanout,
        ..Setup::default()
    }));
    setups.extend(sweep.grid(&[0.1, 0.3, 0.5]).into_iter().map(|loss| Setup {
        loss,
        ..Setup::default()
    }));
    setups.extend(sweep.grid(&[2, 3, 7, 9]).into_iter().map(|replicas| Setup {
        replicas,
        ..Setup::default()
    }));

    for mechanism in GOSSIPED {
        for setup in &setups {
            table.push_row(convergence_row(sweep, mechanism, setup));
        }
    }

    let (staleness, picture_lines) = staleness(sweep);
    let axes = Axes {
        title: "Age of reads: 5 replicas, 20 ms apart, 64 counters",
        x: "age of the oldest add that the read lacks (ms)",
        y: "reads that are not older (%)",
        ..Axes::default()
    };

    Section {
        id: "convergence",
        title: "Convergence and staleness",
        text: vec![
            "Full states go to `fanout` random peers, in rounds at random times. Deltas are pushed through the home \
             and take about one round trip at any interval. A lost delta waits for a retry, which the cost model does \
             not cover."
                .into(),
            "The **age** of a read is that of the oldest acknowledged add that it lacks, or zero if it is fresh, as in \
             probabilistically bounded staleness (PBS). Under load, a node batches its deltas for up to 50 ms, which \
             adds to the age."
                .into(),
        ],
        pictures: vec![lines(
            "staleness",
            "Each curve begins at the share of fresh reads. Full states lag by up to several intervals.",
            &axes,
            &picture_lines,
        )],
        tables: vec![table, staleness],
    }
}

/// Measures the convergence time of one setup, and compares it with its prediction if there is one.
fn convergence_row(sweep: &mut Sweep<'_>, mechanism: Mechanism, setup: &Setup) -> Vec<Cell> {
    let every = Duration::from_millis(400).max(setup.gossip_interval * 4);
    let adds = if sweep.quick { 60 } else { 400 };
    let load = Load {
        clients: 1,
        keys: 1,
        pace: Pace::Open(every),
        operations: usize::MAX,
        duration: every * adds,
        quiet: Duration::ZERO,
        ..Load::default()
    };
    let sample = sweep.sample(mechanism, setup, &load, false);

    let spans = convergence_times(&sample, usize::from(setup.replicas));
    let mean = 1e3 * spans.iter().sum::<Duration>().as_secs_f64() / spans.len().max(1) as f64;

    let law = match mechanism {
        Mechanism::CrdtFull => Some(spread_ms(setup)),
        _ if setup.loss <= 0.0 => {
            // To the hub, and from there to the other nodes, if there are any.
            let trips = f64::from(setup.replicas.min(3) - 1);
            Some(trips * 1e3 * (setup.round_trip / 2 + setup.hop).as_secs_f64())
        }
        _ => None,
    };

    let interval = 1e3 * setup.gossip_interval.as_secs_f64();
    let setting = format!(
        "{} replicas, interval {interval} ms, fanout {}, loss {}",
        setup.replicas, setup.fanout, setup.loss
    );
    // The prediction counts from when the node has the add. The client gets the acknowledgement one delivery later.
    let law = law.map(|law| law - 1e3 * setup.hop.as_secs_f64());
    let error = law.map(|law| sweep.record_check(mechanism, setting, law, mean));

    vec![
        mechanism.name().into(),
        u64::from(setup.replicas).into(),
        one_decimal(interval),
        (setup.fanout as u64).into(),
        one_decimal(100.0 * setup.loss),
        one_decimal(mean),
        one_decimal(quantile_ms(&spans, 0.5)),
        one_decimal(quantile_ms(&spans, 0.99)),
        law.map_or(Cell::None, one_decimal),
        error.map_or(Cell::None, one_decimal),
    ]
}

/// For each add that reached all nodes, the time from its acknowledgement until the last node had it, sorted.
fn convergence_times(sample: &Sample, replicas: usize) -> Vec<Duration> {
    let mut by_node: BTreeMap<&NodeId, Vec<_>> = BTreeMap::new();
    // The node that adds receives no changes from the others, so leave it out.
    let adder = sample
        .history
        .operations
        .first()
        .map(|op| format!("n{}", op.node))
        .unwrap_or_default();
    let others = sample
        .history
        .tally
        .observations
        .iter()
        .filter(|(_, node, _)| node.as_str() != adder);
    for (at, node, value) in others {
        by_node.entry(node).or_default().push((*value, *at));
    }

    let mut spans = Vec::new();
    for op in &sample.history.operations {
        let Some(value) = op.counter() else {
            continue;
        };
        let arrivals = by_node.values().filter_map(|observations| {
            let first = observations.partition_point(|(observed, _)| i128::from(*observed) < value);
            observations
                .get(first)
                .map(|(_, at)| at.since(op.completed))
        });
        let arrivals: Vec<Duration> = arrivals.collect();
        // The last adds may not have arrived everywhere before the run ended.
        if arrivals.len() + 1 == replicas {
            spans.extend(arrivals.into_iter().max());
        }
    }
    spans.sort_unstable();
    spans
}

/// Measures the age of reads. Returns a table, and the cumulative distribution of each case as a line.
fn staleness(sweep: &mut Sweep<'_>) -> (Table, Vec<Line>) {
    let mut table = Table::new(
        "staleness",
        "Age of reads: 16 users with 20 operations a second each, half of them reads, skew 1.",
        &[
            "mechanism",
            "interval ms",
            "fresh %",
            "p50 ms",
            "p90 ms",
            "p99 ms",
            "oldest ms",
        ],
    );

    let mut chart_lines = Vec::new();
    // The mechanism, the gossip interval in milliseconds, and the colour of the line.
    let cases = [
        (Mechanism::CrdtDelta, 100, 1),
        (Mechanism::CrdtFull, 50, 0),
        (Mechanism::CrdtFull, 200, 3),
        (Mechanism::CrdtFull, 1000, 4),
        (Mechanism::Leader, 100, colour(Mechanism::Leader)),
    ];
    for (mechanism, interval, colour) in cases {
        let setup = Setup {
            gossip_interval: Duration::from_millis(interval),
            ..Setup::default()
        };
        let load = Load {
            reads: 0.5,
            zipf: 1.0,
            pace: Pace::Open(Duration::from_millis(50)),
            operations: usize::MAX,
            duration: Duration::from_secs(if sweep.quick { 15 } else { 60 }),
            quiet: Duration::ZERO,
            ..Load::default()
        };
        let sample = sweep.sample(mechanism, &setup, &load, false);

        let ages = &sample.history.counted.staleness;
        let ms = |share: f64| quantile_ms(ages, share);
        let fresh = 100.0
            * (1.0
                - sample.history.counted.stale as f64 / sample.history.counted.reads.max(1) as f64);
        let oldest = ms(1.0);
        let cells = [fresh, ms(0.5), ms(0.9), ms(0.99), oldest].map(one_decimal);
        let mut row = vec![mechanism.name().into(), interval.into()];
        row.extend(cells);
        table.push_row(row);

        let points = (0..=50).map(|step| {
            let age = Duration::from_millis(20 * step);
            let share =
                ages.partition_point(|found| *found <= age) as f64 / ages.len().max(1) as f64;
            ((20 * step) as f64, 100.0 * share)
        });
        let name = match mechanism {
            Mechanism::CrdtFull => format!("full, every {interval} ms"),
            other => other.title().to_owned(),
        };
        chart_lines.push(Line::new(name, colour, points.collect()));
    }
    (table, chart_lines)
}
