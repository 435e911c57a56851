//! The sections on latency and durability: the cost of an add by round trip, number of replicas and fsync time.
//!
//! A *law* is the cost model's prediction. The *control* is the mechanism `blind`, which protects no update.

use std::time::Duration;

use super::{Section, Sweep, colour};
use crate::load::Load;
use crate::mechanism::Mechanism;
use crate::plot::{Axes, Line, lines};
use crate::setup::Setup;
use crate::table::{Table, one_decimal, three_decimals};

const COLUMNS: [&str; 8] = [
    "mechanism",
    "round trip ms",
    "replicas",
    "p50 ms",
    "p99 ms",
    "mean ms",
    "law ms",
    "law off by %",
];

/// Few users on many counters.
fn uncontended_load(sweep: &Sweep<'_>) -> Load {
    Load {
        clients: 8,
        keys: 1024,
        operations: sweep.operations(2400),
        quiet: Duration::ZERO,
        ..Load::default()
    }
}

pub(super) fn round_trip_section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("latency");
    let mut by_trip = Table::new(
        "latency-by-round-trip",
        "Latency of an add by round trip.",
        &COLUMNS,
    )
    .linked_from_readme();
    let mut by_replicas = Table::new(
        "latency-by-replicas",
        "Latency of an add by number of replicas, at a round trip of 80 ms.",
        &COLUMNS,
    )
    .in_file_only();

    let mut chart_lines: Vec<Line> = Vec::new();
    for mechanism in super::without_control() {
        let mut points = Vec::new();
        for ms in sweep.grid(&[1, 20, 80, 200]) {
            let setup = Setup::default().with_round_trip(Duration::from_millis(ms));
            let p99 = measure_into(sweep, &mut by_trip, mechanism, &setup);
            points.push((ms as f64, p99));
        }
        if Mechanism::DRAWN.contains(&mechanism) {
            chart_lines.push(Line::new(mechanism.title(), colour(mechanism), points));
        }

        for replicas in sweep.grid(&[1, 2, 3, 5, 7, 9]) {
            let setup = Setup {
                replicas,
                ..Setup::default()
            }
            .with_round_trip(Duration::from_millis(80));
            measure_into(sweep, &mut by_replicas, mechanism, &setup);
        }
    }

    let axes = Axes {
        title: "Tail latency of an add, five replicas, no contention",
        x: "round trip between nodes (ms)",
        y: "p99 latency (ms)",
        log_x: true,
        log_y: true,
        ..Axes::default()
    };
    let caption = "The latency of a CRDT does not depend on the round trip.";

    Section {
        id: "latency",
        title: "Latency: round trips on the critical path",
        text: vec![
            "Eight users share 1,024 counters, so there is no contention. A local operation takes two deliveries of \
             0.25 ms; the rest is round trips. A leader needs one. CAS (read, then swap), the lock (lock, then write \
             and unlock) and the quorum (to the leader, then to a majority) need two. A single replica serves its \
             users locally. More than two replicas add no latency, because a majority is asked in parallel over \
             equal links."
                .into(),
        ],
        pictures: vec![lines("latency", caption, &axes, &chart_lines)],
        tables: vec![by_trip, by_replicas],
    }
}

/// Measures one setup and adds its row. Returns the p99 latency in milliseconds.
fn measure_into(
    sweep: &mut Sweep<'_>,
    table: &mut Table,
    mechanism: Mechanism,
    setup: &Setup,
) -> f64 {
    let load = uncontended_load(sweep);
    let trip = 1e3 * setup.round_trip.as_secs_f64();
    let setting = format!("{trip} ms, {} replicas", setup.replicas);
    let sample = sweep.sample_and_check(mechanism, setup, &load, setting);

    let speed = &sample.speed;
    let law = sample.law;
    table.push_row(vec![
        mechanism.name().into(),
        one_decimal(trip),
        u64::from(setup.replicas).into(),
        three_decimals(speed.latency_ms(0.5)),
        three_decimals(speed.latency_ms(0.99)),
        three_decimals(speed.mean_ms()),
        three_decimals(law.latency_ms),
        one_decimal(sample.error),
    ]);
    speed.latency_ms(0.99)
}

pub(super) fn durability_section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("durability");
    let mut table = Table::new(
        "durability",
        "Adds by fsync time: 32 users, 64 counters, skew 0.8, round trip 10 ms.",
        &[
            "mechanism",
            "fsync ms",
            "goodput /s",
            "p50 ms",
            "p99 ms",
            "law /s",
            "law off by %",
        ],
    )
    .linked_from_readme();

    let mut chart_lines = Vec::new();
    for mechanism in super::without_control() {
        let mut points = Vec::new();
        for ms in sweep.grid(&[0, 1, 5, 20]) {
            let fsync = Duration::from_millis(ms);
            let setup = Setup {
                fsync,
                ..Setup::default()
            }
            .with_round_trip(Duration::from_millis(10));
            let operations = sweep.operations(6000);
            let load = Load {
                clients: 32,
                zipf: 0.8,
                operations,
                quiet: Duration::ZERO,
                ..Load::default()
            };
            let sample = sweep.sample_and_check(mechanism, &setup, &load, format!("fsync {ms} ms"));

            table.push_row(vec![
                mechanism.name().into(),
                ms.into(),
                one_decimal(sample.speed.goodput),
                three_decimals(sample.speed.latency_ms(0.5)),
                three_decimals(sample.speed.latency_ms(0.99)),
                one_decimal(sample.law.goodput),
                one_decimal(sample.error),
            ]);
            points.push((ms as f64, sample.speed.goodput));
        }
        if Mechanism::DRAWN.contains(&mechanism) {
            chart_lines.push(Line::new(mechanism.title(), colour(mechanism), points));
        }
    }

    let axes = Axes {
        title: "Goodput against the time of an fsync",
        x: "fsync (ms)",
        y: "adds per second",
        log_y: true,
        ..Axes::default()
    };
    let caption = "An fsync dominates a local operation, and is a smaller part of a remote one.";

    Section {
        id: "durability",
        title: "Durability: one fsync before the acknowledgement",
        text: vec![
            "An acknowledgement waits until its record is durable: at the user's node for CRDTs, at a majority for \
             the quorum, and at the home for the others. Syncs overlap, as with group commit, so the disk adds \
             latency but does not cap throughput. The exception is a contended counter: a lock is held during the \
             sync, and a CAS has longer to conflict."
                .into(),
        ],
        pictures: vec![lines("durability", caption, &axes, &chart_lines)],
        tables: vec![table],
    }
}
