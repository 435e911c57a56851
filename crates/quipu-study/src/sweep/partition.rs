//! The section on partitions: the availability on each side.
//!
//! The *home* is node `n0`, which is the store, the leader or the hub of the gossip.

use std::time::Duration;

use quipu_harness::history::{Operation, TimedFault};
use quipu_sim::{Fault, Partition};

use super::{Section, Sweep, colour};
use crate::load::{Load, Pace};
use crate::mechanism::Mechanism;
use crate::plot::{Axes, Line, Picture, lines};
use crate::setup::Setup;
use crate::table::{Table, one_decimal};

/// The seconds at which the partition begins, at which it heals, and at which the load ends.
const CUT: u64 = 10;
const HEALED: u64 = 20;
const END: u64 = 30;

fn load(cut_off: &[u16]) -> Load {
    Load {
        clients: 16,
        keys: 16,
        pace: Pace::Open(Duration::from_millis(100)),
        operations: usize::MAX,
        duration: Duration::from_secs(END),
        faults: vec![
            TimedFault {
                at: Duration::from_secs(CUT),
                fault: Fault::Partition(Partition::isolating(cut_off, 5)),
            },
            TimedFault {
                at: Duration::from_secs(HEALED),
                fault: Fault::Heal,
            },
        ],
        quiet: Duration::from_secs(20),
        ..Load::default()
    }
}

/// The percentage of successful operations, among those that started at the included nodes between `from` and `to`
/// seconds after `began`.
fn served_percent(
    operations: &[Operation],
    began: quipu_node::Time,
    (from, to): (f64, f64),
    includes_node: impl Fn(u16) -> bool,
) -> f64 {
    let mut started = 0;
    let mut accepted = 0;
    for operation in operations.iter().filter(|op| includes_node(op.node)) {
        let second = operation.invoked.since(began).as_secs_f64();
        if second >= from && second < to {
            started += 1;
            accepted += u32::from(operation.is_ok());
        }
    }
    100.0 * f64::from(accepted) / f64::from(started.max(1))
}

pub(super) fn section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("partition");
    let setup = Setup {
        timeout: Duration::from_secs(1),
        ..Setup::default()
    };
    let mut table = Table::new(
        "partition",
        "Successful adds in the first 9 s of the partition, by side. Unknown outcomes and lost adds are those of the \
         whole run.",
        &[
            "mechanism",
            "cut off from the home",
            "home's side %",
            "other side %",
            "all sides %",
            "unknown outcomes",
            "lost",
            "healed after s",
        ],
    )
    .with_excerpt(
        &["mechanism", "cut off from the home", "home's side %", "other side %", "unknown outcomes", "lost"],
        &[("mechanism", &["crdt-delta", "optimistic", "lock-fenced", "leader", "quorum"])],
    );
    let mut series = Table::new(
        "partition-by-second",
        "The same shares for each half second.",
        &[
            "mechanism",
            "cut off from the home",
            "second",
            "home's side %",
            "other side %",
        ],
    )
    .in_file_only();

    let mut histories = Vec::new();
    for (cut_off, name) in [(&[3_u16, 4][..], "2 of 5"), (&[2, 3, 4][..], "3 of 5")] {
        let is_cut_off = |node: u16| cut_off.contains(&node);
        for mechanism in super::without_control() {
            let sample = sweep.sample(mechanism, &setup, &load(cut_off), false);
            let operations = &sample.history.operations;
            let began = sample.history.began;
            // An add from the last second of the partition has not timed out when it heals, so leave that second out.
            let during = (CUT as f64, HEALED as f64 - 1.0);

            let mut points = Vec::new();
            for half in 0..2 * END {
                let span = (half as f64 / 2.0, half as f64 / 2.0 + 0.5);
                points.push((span.0, served_percent(operations, began, span, is_cut_off)));
                series.push_row(vec![
                    mechanism.name().into(),
                    name.into(),
                    one_decimal(span.0),
                    one_decimal(served_percent(operations, began, span, |node| {
                        !is_cut_off(node)
                    })),
                    one_decimal(served_percent(operations, began, span, is_cut_off)),
                ]);
            }

            let cut = CUT as f64;
            let end = END as f64;
            let last_degraded = points
                .iter()
                .rposition(|(second, share)| *second >= cut && *second < end && *share < 99.0);
            let recovery_seconds =
                last_degraded.map_or(0.0, |at| (points[at].0 + 0.5 - HEALED as f64).max(0.0));
            table.push_row(vec![
                mechanism.name().into(),
                name.into(),
                one_decimal(served_percent(operations, began, during, |node| {
                    !is_cut_off(node)
                })),
                one_decimal(served_percent(operations, began, during, is_cut_off)),
                one_decimal(served_percent(operations, began, during, |_| true)),
                sample.history.counted.unknown.into(),
                sample.history.counted.lost.into(),
                one_decimal(recovery_seconds),
            ]);
            if Mechanism::DRAWN.contains(&mechanism) && cut_off.len() == 3 {
                histories.push((mechanism, operations.clone(), began));
            }
        }
    }

    Section {
        id: "partition",
        title: "Partition: availability and lost adds",
        text: text(),
        pictures: vec![picture(&histories)],
        tables: vec![table, series],
    }
}

fn picture(histories: &[(Mechanism, Vec<Operation>, quipu_node::Time)]) -> Picture {
    let all = histories.iter().map(|(mechanism, operations, began)| {
        let points = (0..2 * END).map(|half| {
            let second = half as f64 / 2.0;
            (
                second,
                served_percent(operations, *began, (second, second + 0.5), |_| true),
            )
        });
        Line::new(mechanism.title(), colour(*mechanism), points.collect())
    });

    let axes = Axes {
        title: "Availability with three of five nodes cut off from the home",
        x: "time at which the add began (s)",
        y: "adds done (%)",
        marked: Some((CUT as f64, HEALED as f64, "partition")),
        ..Axes::default()
    };
    let caption = "A quarter of the users are on the home's side.";
    lines("partition", caption, &axes, &all.collect::<Vec<_>>())
}

fn text() -> Vec<String> {
    vec![
        "Two or three nodes are cut off from the home for 10 s. Each user starts ten adds a second, with a timeout of \
         1 s. No mechanism loses an acknowledged add, but the coordinated ones serve at most one side. Leader and \
         quorum send the add itself, so a timeout leaves its outcome unknown. CAS and the lock nearly always time \
         out before they write, so their adds can be retried safely."
            .into(),
        "A quorum whose leader is in the minority serves nobody. A real system would elect a leader on the majority \
         side and serve only that side; this simulation has no elections."
            .into(),
    ]
}
