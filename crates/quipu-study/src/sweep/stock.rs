//! The section on overselling: users buy from a limited stock, with and without a partition.

use std::time::Duration;

use quipu_harness::history::TimedFault;
use quipu_sim::{Fault, Partition};

use super::{Section, Sweep};
use crate::load::{Load, Pace};
use crate::setup::Setup;
use crate::table::{Table, one_decimal};

/// A sale of `stock` units at about 32 requests per second. With `skewed`, all requests go to one node.
fn load(stock: i64, partition: bool, skewed: bool) -> Load {
    let mut faults = Vec::new();
    if partition {
        faults.push(TimedFault {
            at: Duration::from_secs(2),
            fault: Fault::Partition(Partition::isolating(&[3, 4], 5)),
        });
        faults.push(TimedFault {
            at: Duration::from_secs(12),
            fault: Fault::Heal,
        });
    }

    Load {
        // One user is at n1, so all demand is at one node, and three quarters of the stock are elsewhere.
        clients: if skewed { 1 } else { 16 },
        keys: 1,
        change: -1,
        stock,
        pace: Pace::Open(Duration::from_millis(if skewed { 31 } else { 500 })),
        operations: usize::MAX,
        duration: Duration::from_secs(20),
        faults,
        quiet: Duration::from_secs(20),
        ..Load::default()
    }
}

pub(super) fn section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("stock");
    let setup = Setup {
        timeout: Duration::from_secs(1),
        ..Setup::default()
    };
    let mut table = Table::new(
        "stock",
        "About 640 requests in 20 s for 200 units, which start in equal parts at four nodes. The partition cuts two of \
         them off from second 2 to 12. The timeout is 1 s.",
        &[
            "mechanism",
            "partition",
            "demand",
            "sold",
            "oversold",
            "left",
            "refused while some was left",
            "unknown",
            "requests for rights",
            "half sold after s",
        ],
    )
    .with_excerpt(
        &["mechanism", "partition", "demand", "sold", "oversold", "refused while some was left", "unknown"],
        &[("mechanism", &["crdt-delta", "escrow", "lock-fenced", "leader"]), ("partition", &["yes"])],
    );

    for skewed in [false, true] {
        for partition in [false, true] {
            for mechanism in super::without_control() {
                let sample = sweep.sample(mechanism, &setup, &load(200, partition, skewed), false);
                let counts = &sample.history.counted;
                let sold = sample.history.operations.iter().filter(|op| op.is_ok());
                let mut sales: Vec<f64> = sold
                    .map(|op| op.completed.since(sample.history.began).as_secs_f64())
                    .collect();
                sales.sort_by(f64::total_cmp);

                table.push_row(vec![
                    mechanism.name().into(),
                    if partition { "yes" } else { "no" }.into(),
                    if skewed { "at one node" } else { "even" }.into(),
                    counts.accepted.into(),
                    counts.oversold.into(),
                    counts.left.into(),
                    counts.failed.into(),
                    counts.unknown.into(),
                    sample.history.tally.rights_requests.into(),
                    sales
                        .get(99)
                        .map_or(crate::table::Cell::None, |second| one_decimal(*second)),
                ]);
            }
        }
    }

    Section {
        id: "stock",
        title: "A stock that must not go below zero",
        text: vec![
            "A plain CRDT oversells although it checks before each sale, because other nodes sell concurrently. With \
             escrow, a node sells only the units for which it holds rights. Without rights, it refuses and asks other \
             nodes for theirs, so units stay unsold until the rights arrive. Coordinated mechanisms never oversell, \
             but fail the requests that the home does not answer in time."
                .into(),
        ],
        pictures: Vec::new(),
        tables: vec![table],
    }
}
