//! The section on anomalies: lost updates, stale reads, and violations of session guarantees.

use std::time::Duration;

use super::{Section, Sweep};
use crate::load::Load;
use crate::mechanism::Mechanism;
use crate::setup::Setup;
use crate::table::{Table, one_decimal};

pub(super) fn section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("anomalies");
    let mut table = Table::new(
        "anomalies",
        "Per million operations done: 16 users, 64 counters (Zipf 1), half of the operations reads, 20 ms apart.",
        &[
            "mechanism",
            "users",
            "operations",
            "lost adds",
            "stale reads",
            "reads that go back",
            "own add not seen",
            "lost, counted",
            "p99 read or add ms",
        ],
    );

    for roaming in [false, true] {
        for mechanism in Mechanism::ALL {
            let operations = sweep.operations(40_000);
            // Local operations take half a millisecond; a think time makes the runs long enough for gossip to matter.
            let load = Load {
                reads: 0.5,
                zipf: 1.0,
                roaming,
                operations,
                pace: crate::Pace::Open(Duration::from_millis(50)),
                duration: Duration::from_mins(10),
                quiet: Duration::from_secs(20),
                ..Load::default()
            };
            let sample = sweep.sample(mechanism, &Setup::default(), &load, false);

            let counts = &sample.history.counted;
            let per_million =
                |count: u64| one_decimal(1e6 * count as f64 / counts.accepted.max(1) as f64);
            table.push_row(vec![
                mechanism.name().into(),
                if roaming { "roam" } else { "stay" }.into(),
                counts.accepted.into(),
                per_million(counts.lost),
                per_million(counts.stale),
                per_million(counts.backwards),
                per_million(counts.own_adds_missed),
                counts.lost.into(),
                one_decimal(sample.speed.latency_ms(0.99)),
            ]);
        }
    }

    Section {
        id: "anomalies",
        title: "Anomalies per million operations",
        text: vec![
            "A read is stale if it lacks an add that was acknowledged to any user before the read began. It goes \
             back if the same user has read a higher value before. An own add is not seen if a read shows less than \
             the user's own add returned. Users either stay at their node or use a random node for each operation."
                .into(),
            "The control loses updates; none of the mechanisms does. Linearizable mechanisms show no anomalies, even \
             if users change nodes. Replicated counters return stale reads, but a user who stays at a node always \
             sees their own adds and never reads an older value. Read-your-writes therefore costs nothing if each user \
             is always sent to the same node."
                .into(),
        ],
        pictures: Vec::new(),
        tables: vec![table],
    }
}
