//! The section on network traffic: messages and bytes per add.

use std::time::Duration;

use super::{Section, Sweep, colour};
use crate::load::{Load, Pace};
use crate::mechanism::Mechanism;
use crate::plot::{Axes, Line, lines};
use crate::setup::Setup;
use crate::table::{Table, one_decimal};

fn table() -> Table {
    Table::new(
        "bytes",
        "Traffic between nodes per successful add: 16 users, 64 counters.",
        &[
            "mechanism",
            "adds /s",
            "replicas",
            "messages per add",
            "bytes per add",
            "times an add of 16 bytes",
        ],
    )
    .with_excerpt(
        &[
            "mechanism",
            "adds /s",
            "replicas",
            "messages per add",
            "bytes per add",
            "times an add of 16 bytes",
        ],
        &[
            (
                "mechanism",
                &[
                    "crdt-full",
                    "crdt-delta",
                    "optimistic",
                    "lock-fenced",
                    "leader",
                    "quorum",
                ],
            ),
            ("adds /s", &["320"]),
            ("replicas", &["5"]),
        ],
    )
}

pub(super) fn section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("bytes");
    let mut table = table();
    let mut chart_lines = Vec::new();

    for (interval_ms, adds_per_second) in [(50, "320"), (1000, "16")] {
        for mechanism in super::without_control() {
            let mut points = Vec::new();
            for replicas in sweep.grid(&[2, 3, 5, 7, 9]) {
                let setup = Setup {
                    replicas,
                    ..Setup::default()
                };
                let load = Load {
                    pace: Pace::Open(Duration::from_millis(interval_ms)),
                    operations: usize::MAX,
                    duration: Duration::from_secs(if sweep.quick { 5 } else { 20 }),
                    quiet: Duration::ZERO,
                    ..Load::default()
                };
                let sample = sweep.sample(mechanism, &setup, &load, true);
                let adds = sample.history.counted.accepted.max(1) as f64;
                let messages = sample.history.messages as f64 / adds;
                let bytes = sample.history.bytes as f64 / adds;

                table.push_row(vec![
                    mechanism.name().into(),
                    adds_per_second.into(),
                    u64::from(replicas).into(),
                    one_decimal(messages),
                    one_decimal(bytes),
                    one_decimal(bytes / 16.0),
                ]);
                points.push((f64::from(replicas), bytes));
            }
            let is_drawn =
                Mechanism::DRAWN.contains(&mechanism) || mechanism == Mechanism::CrdtFull;
            if interval_ms == 50 && is_drawn {
                chart_lines.push(Line::new(mechanism.title(), colour(mechanism), points));
            }
        }
    }

    let axes = Axes {
        title: "Network bytes per add: 320 adds a second, 64 counters",
        x: "replicas",
        y: "bytes per add",
        log_y: true,
        ..Axes::default()
    };
    let caption =
        "The traffic of deltas grows linearly with the replicas, and that of full states faster.";

    Section {
        id: "bytes",
        title: "The network: messages and bytes per add",
        text: vec![
            "Messages are encoded with postcard, with their type's name but without field names. **Amplification** is \
             the traffic relative to a key and a number of 8 bytes each."
                .into(),
            "The traffic of gossip depends on elapsed time, so an add is cheaper at high rates, where one message \
             carries many. Coordinated mechanisms cost the same per add at any rate. A leader replicates nothing, so \
             with five or more replicas it needs fewer bytes than deltas. A quorum sends each add to every replica. \
             Full states suit only small states and few replicas."
                .into(),
        ],
        pictures: vec![lines("bytes", caption, &axes, &chart_lines)],
        tables: vec![table],
    }
}
