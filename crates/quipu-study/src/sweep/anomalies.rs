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
        "Per million successful operations, half of them reads: 16 users, 64 counters, skew 1.",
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
    )
    .with_excerpt(
        &[
            "mechanism",
            "users",
            "lost adds",
            "stale reads",
            "reads that go back",
            "own add not seen",
        ],
        &[("mechanism", &["crdt-full", "crdt-delta", "leader", "blind"])],
    );

    for roaming in [false, true] {
        for mechanism in Mechanism::ALL {
            let operations = sweep.operations(40_000);
            // Local operations take half a millisecond; a fixed pace makes the runs long enough for gossip to matter.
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
            "A read is **stale** if it lacks an add that was acknowledged to any user before the read began. It is \
             **non-monotonic** if the same user has read a higher value before. It violates **read-your-writes** if \
             it shows less than the user's own add returned. Users either `stay` at one node (sticky sessions) or \
             `roam` to a random node for each operation."
                .into(),
            "CAS, the locks and the quorum show no anomalies, like the leader. With a CRDT, sticky sessions give both \
             session guarantees at no cost, but no fresher reads."
                .into(),
        ],
        pictures: Vec::new(),
        tables: vec![table],
    }
}
