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
        "Between nodes, per add done: 16 users on 64 counters, 20 ms apart, each 1 or 20 times a second.",
        &[
            "mechanism",
            "adds /s",
            "replicas",
            "messages per add",
            "bytes per add",
            "times an add of 16 bytes",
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
    let caption = "Bytes per add against the replicas: full states cost several times as much as deltas, and more with \
                   every replica. The cost of deltas grows by one message per replica. A leader sends nothing to \
                   other replicas.";

    Section {
        id: "bytes",
        title: "The network: messages and bytes per add",
        text: vec![
            "Sizes are those of messages encoded with postcard, with the name of their type but without field names. \
             The last column is the redundancy, compared with a key and a number of 8 bytes each."
                .into(),
            "The cost of gossip depends on time, not on the number of adds: at a twentieth of the rate, an add costs \
             several times as much. Coordinated mechanisms send the same number of bytes for each add. At the high \
             rate, deltas need the fewest messages, because one message carries many adds. In bytes, a leader is \
             cheaper from four replicas on, because it sends nothing to the others. A quorum is more expensive, \
             because it sends each add to every replica. Full states suit small states and few replicas."
                .into(),
        ],
        pictures: vec![lines("bytes", caption, &axes, &chart_lines)],
        tables: vec![table],
    }
}
