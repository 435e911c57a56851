//! The sections on contention: the cost of an add when other users change the same counter.
//!
//! The *law* is the prediction of the cost model. The *home* is node `n0`: the store, the leader or the hub of the
//! gossip. *Users* are clients.

use std::time::Duration;

use quipu_harness::zipf::Zipf;

use super::{Sample, Section, Sweep, colour};
use crate::load::Load;
use crate::mechanism::Mechanism;
use crate::plot::{Axes, Line, Picture, lines, map};
use crate::run::quantile_ms;
use crate::setup::Setup;
use crate::table::{Cell, Table, one_decimal, three_decimals};

const ROUND_TRIP: Duration = Duration::from_millis(10);

const COLUMNS: [&str; 10] = [
    "mechanism",
    "Zipf",
    "users",
    "goodput /s",
    "law /s",
    "law off by %",
    "p99 ms",
    "attempts per add",
    "refusals, worst add",
    "lock wait p99 ms",
];

fn load(sweep: &Sweep<'_>, clients: u32, keys: u64, zipf: f64) -> Load {
    // Enough operations for each user to reach a steady state.
    let operations = sweep.operations(12_000).max(10 * clients as usize);
    let duration = Duration::from_secs(if sweep.quick { 15 } else { 60 });
    Load {
        clients,
        keys,
        zipf,
        operations,
        duration,
        quiet: Duration::ZERO,
        ..Load::default()
    }
}

/// The attempts per successful add. It is 1 for mechanisms that send no attempts to the home.
fn attempts_per_add(sample: &Sample) -> f64 {
    let tally = &sample.history.tally;
    if tally.attempts == 0 {
        1.0
    } else {
        tally.attempts as f64 / sample.history.counted.accepted.max(1) as f64
    }
}

/// One row of a table with [`COLUMNS`].
fn cells(mechanism: Mechanism, zipf: f64, clients: u32, sample: &Sample) -> Vec<Cell> {
    let mut lock_waits = sample.history.tally.lock_waits.clone();
    lock_waits.sort_unstable();
    let wait = quantile_ms(&lock_waits, 0.99);
    vec![
        mechanism.name().into(),
        one_decimal(zipf),
        u64::from(clients).into(),
        one_decimal(sample.speed.goodput),
        one_decimal(sample.law.goodput),
        one_decimal(sample.error),
        three_decimals(sample.speed.latency_ms(0.99)),
        three_decimals(attempts_per_add(sample)),
        sample.history.tally.max_rejections.into(),
        if lock_waits.is_empty() {
            Cell::None
        } else {
            three_decimals(wait)
        },
    ]
}

pub(super) fn goodput_section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("contention");
    let setup = Setup::default().with_round_trip(ROUND_TRIP);
    let mut by_zipf = Table::new(
        "goodput-by-zipf",
        "Goodput by skew: 64 users, 64 counters.",
        &COLUMNS,
    )
    .in_file_only();
    let mut by_users = Table::new(
        "goodput-by-users",
        "Goodput by number of users: 64 counters, skew 1.",
        &COLUMNS,
    )
    .in_file_only();
    let mut hot_key = Table::new("goodput-hot-key", "All users on one counter.", &COLUMNS)
        .with_excerpt(
            &[
                "mechanism",
                "users",
                "goodput /s",
                "p99 ms",
                "attempts per add",
            ],
            &[
                ("mechanism", &["optimistic", "lock-fenced"]),
                ("users", &["1", "16", "256"]),
            ],
        );

    let mut zipf_lines = Vec::new();
    let mut hot_lines = Vec::new();
    for mechanism in super::without_control() {
        let mut points = Vec::new();
        let mut law = Vec::new();
        for zipf in sweep.grid(&[0.0, 0.2, 0.4, 0.6, 0.8, 1.0, 1.2, 1.4]) {
            let load = load(sweep, 64, 64, zipf);
            let sample =
                sweep.sample_and_check(mechanism, &setup, &load, format!("Zipf {zipf}, 64 users"));
            by_zipf.push_row(cells(mechanism, zipf, 64, &sample));
            points.push((zipf, sample.speed.goodput));
            law.push((zipf, sample.law.goodput));
        }
        add_lines(&mut zipf_lines, mechanism, points, law);

        for clients in sweep.grid(&[1, 4, 16, 64, 256]) {
            let load = load(sweep, clients, 64, 1.0);
            let sample = sweep.sample_and_check(
                mechanism,
                &setup,
                &load,
                format!("Zipf 1, {clients} users"),
            );
            by_users.push_row(cells(mechanism, 1.0, clients, &sample));
        }

        let mut points = Vec::new();
        let mut law = Vec::new();
        for clients in sweep.grid(&[1, 2, 4, 8, 16, 32, 64, 128, 256]) {
            let load = load(sweep, clients, 1, 0.0);
            let sample = sweep.sample_and_check(
                mechanism,
                &setup,
                &load,
                format!("one counter, {clients} users"),
            );
            hot_key.push_row(cells(mechanism, 0.0, clients, &sample));
            points.push((f64::from(clients), sample.speed.goodput));
            law.push((f64::from(clients), sample.law.goodput));
        }
        add_lines(&mut hot_lines, mechanism, points, law);
    }

    let policies = retry_policies(sweep);
    let pictures = goodput_pictures(&zipf_lines, &hot_lines);
    Section {
        id: "contention",
        title: "Contention: goodput, attempts, waits",
        text: vec![
            "The round trip is 10 ms here. CRDTs, leader and quorum apply the add itself, so contention does not \
             affect them. CAS and the lock fetch the value first, so concurrent adds must retry or wait. One counter \
             then completes at most one add per round trip and computing time."
                .into(),
            "Back-off saves CAS many wasted attempts. There is no livelock with or without it, because one competitor \
             always succeeds, but an add can starve until it times out."
                .into(),
        ],
        pictures,
        tables: vec![hot_key, policies, by_zipf, by_users],
    }
}

fn goodput_pictures(zipf_lines: &[Line], hot_lines: &[Line]) -> Vec<Picture> {
    let axes = Axes {
        title: "Goodput by skew: 64 users, 64 counters, 10 ms round trip",
        x: "Zipf exponent of the choice of counter",
        y: "adds per second",
        log_y: true,
        ..Axes::default()
    };
    let hot_axes = Axes {
        title: "Goodput of one counter, 10 ms round trip",
        x: "users",
        log_x: true,
        ..axes.clone()
    };

    let of_zipf = "Skew slows only CAS and the lock.";
    let of_hot = "CAS and the lock stop scaling. Rings are the predictions of the cost model.";
    vec![
        lines("goodput-zipf", of_zipf, &axes, zipf_lines),
        lines("goodput-hot-key", of_hot, &hot_axes, hot_lines),
    ]
}

/// Adds a mechanism's measured and predicted lines to a chart, if it is one of those that are drawn.
fn add_lines(
    into: &mut Vec<Line>,
    mechanism: Mechanism,
    points: Vec<(f64, f64)>,
    law: Vec<(f64, f64)>,
) {
    if Mechanism::DRAWN.contains(&mechanism) {
        into.push(Line::new(mechanism.title(), colour(mechanism), points));
        into.push(Line::new("", colour(mechanism), law).predicted());
    }
}

/// Measures compare-and-swap with and without back-off, at several computing times.
fn retry_policies(sweep: &mut Sweep<'_>) -> Table {
    let mut table = Table::new(
        "optimistic-retry",
        "CAS on one counter, with and without back-off.",
        &[
            "users",
            "compute ms",
            "back-off",
            "goodput /s",
            "attempts per add",
            "refused %",
            "messages per add",
            "refusals, worst add",
            "abandoned",
        ],
    )
    .with_excerpt(
        &[
            "users",
            "compute ms",
            "back-off",
            "goodput /s",
            "messages per add",
            "refusals, worst add",
            "abandoned",
        ],
        &[("users", &["64"]), ("compute ms", &["0", "20"])],
    );

    for clients in [16, 64] {
        for compute in sweep.grid(&[0, 5, 20]) {
            for backoff in [true, false] {
                let mut setup = Setup::default().with_round_trip(ROUND_TRIP);
                setup.compute = Duration::from_millis(compute);
                if !backoff {
                    setup.backoff = Duration::ZERO;
                }
                let load = load(sweep, clients, 1, 0.0);
                let sample = sweep.sample(Mechanism::Optimistic, &setup, &load, false);

                let tally = &sample.history.tally;
                let refused = 100.0 * tally.rejections as f64 / tally.attempts.max(1) as f64;
                let messages =
                    sample.history.messages as f64 / sample.history.counted.accepted.max(1) as f64;

                table.push_row(vec![
                    u64::from(clients).into(),
                    compute.into(),
                    if backoff { "capped, jitter" } else { "none" }.into(),
                    one_decimal(sample.speed.goodput),
                    three_decimals(attempts_per_add(&sample)),
                    one_decimal(refused),
                    one_decimal(messages),
                    tally.max_rejections.into(),
                    (sample.history.counted.failed + sample.history.counted.unknown).into(),
                ]);
            }
        }
    }
    table
}

/// A cell of the crossover map: a label with the mechanism of higher goodput and its factor, and its colour.
fn winner(optimistic: f64, lock: f64) -> (String, usize) {
    let ratio = optimistic.max(lock) / optimistic.min(lock).max(1e-9);
    let (label, winner) = if optimistic >= lock {
        ("CAS", Mechanism::Optimistic)
    } else {
        ("lock", Mechanism::LockFenced)
    };
    (format!("{label} ×{ratio:.2}"), colour(winner))
}

pub(super) fn crossover_section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("crossover");
    let mut table = Table::new(
        "crossover",
        "Goodput by skew and round trip.",
        &[
            "Zipf",
            "round trip ms",
            "mechanism",
            "goodput /s",
            "law /s",
            "law off by %",
        ],
    )
    .in_file_only();
    let candidates = [
        Mechanism::Optimistic,
        Mechanism::LockFenced,
        Mechanism::Leader,
        Mechanism::Escrow,
    ];
    let skews = sweep.grid(&[0.0, 0.4, 0.8, 1.1, 1.4]);
    let trips = sweep.grid(&[1, 5, 20, 80, 200]);

    let mut cells = Vec::new();
    for zipf in &skews {
        let mut row = Vec::new();
        for ms in &trips {
            let setup = Setup::default().with_round_trip(Duration::from_millis(*ms));
            let load = load(sweep, 32, 64, *zipf);
            let mut goodputs = Vec::new();
            for mechanism in candidates {
                let setting = format!("Zipf {zipf}, {ms} ms, 32 users");
                let sample = sweep.sample_and_check(mechanism, &setup, &load, setting);
                table.push_row(vec![
                    one_decimal(*zipf),
                    (*ms).into(),
                    mechanism.name().into(),
                    one_decimal(sample.speed.goodput),
                    one_decimal(sample.law.goodput),
                    one_decimal(sample.error),
                ]);
                goodputs.push(sample.speed.goodput);
            }
            row.push(winner(goodputs[0], goodputs[1]));
        }
        cells.push(row);
    }

    let hottest = |zipf: f64| 100.0 * Zipf::new(64, zipf).probabilities()[0];
    let row_names: Vec<String> = skews.iter().map(|zipf| format!("{zipf}")).collect();
    let column_names: Vec<String> = trips.iter().map(|ms| format!("{ms} ms")).collect();
    let picture = map(
        "crossover",
        "The mechanism with the higher goodput, and its factor over the other.",
        (
            "When the value must be fetched: optimistic or lock?",
            "round trip",
            "Zipf",
        ),
        (&column_names, &row_names),
        &cells,
    );

    Section {
        id: "crossover",
        title: "Crossover: which mechanism, at which skew and distance",
        text: vec![
            format!(
                "Here 32 users share 64 counters. The hottest receives {:.0}% of the adds at skew 0, {:.0}% at 0.8 and \
                 {:.0}% at 1.4. A leader beats CAS and the lock at every setting, and escrow beats the leader by the \
                 ratio of a round trip to a local operation.",
                hottest(0.0),
                hottest(0.8),
                hottest(1.4)
            ),
            "If the client must fetch the value, the lock usually wins, because a queue wastes no attempts. CAS wins \
             once waits approach the timeout: a client that gives up on a lock has wasted its whole wait."
                .into(),
        ],
        pictures: vec![picture],
        tables: vec![table],
    }
}
