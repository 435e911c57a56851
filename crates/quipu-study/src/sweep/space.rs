//! The section on space: the encoded size of counters and sets as replicas and elements come and go. It also compares
//! the two replicated counters with a shared register.

use std::time::Duration;

use quipu_crdt::{
    BoundedCounter, Causal, GCounter, Lattice, NodeName, OrSet, PnCounter, ReplicaId, wire,
};

use super::{Section, Sweep};
use crate::load::Load;
use crate::mechanism::Mechanism;
use crate::plot::{Axes, Line, lines};
use crate::setup::Setup;
use crate::table::{Table, one_decimal};

/// The amount by which each replica increments the measured counters.
const ADDS: u64 = 1000;

fn replica(number: u64, incarnation: u64) -> ReplicaId {
    // Real incarnations are random numbers of 63 bits. A hash of that width gives the same encoded size.
    let random = (number * 1_000_003 + incarnation + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 1;
    ReplicaId::new(NodeName::new(&format!("n{number}")), random)
}

/// The encoded sizes in bytes of a G-Counter, a PN-Counter and a bounded counter, after `incarnations` incarnations of
/// each of `replicas` replicas have changed them.
fn counter_sizes(replicas: u64, incarnations: u64) -> [u64; 3] {
    let mut g_counter = GCounter::default();
    let mut pn_counter = PnCounter::default();
    let mut bounded = BoundedCounter::default();
    for number in 0..replicas {
        for incarnation in 0..incarnations {
            let id = replica(number, incarnation);
            // These sums are far below 2^64, so none of these calls fails.
            let _ = g_counter.increment(id, ADDS);
            let _ = pn_counter.increment(id, ADDS);
            let _ = pn_counter.decrement(id, ADDS / 2);
            let _ = bounded.increment(id, ADDS);
            let _ = bounded.transfer(
                id,
                replica((number + 1) % replicas.max(2), incarnation),
                ADDS / 4,
            );
        }
    }

    [
        wire::encode(&g_counter).len(),
        wire::encode(&pn_counter).len(),
        wire::encode(&bounded).len(),
    ]
    .map(|len| len as u64)
}

/// The encoded sizes in bytes of an OR-Set and of a two-phase set with tombstones, after `changes` elements were added
/// and all but the last ten were removed.
fn set_sizes(changes: u64) -> [u64; 2] {
    let mut set: Causal<OrSet<u64>> = Causal::default();
    for element in 0..changes {
        let id = replica(element % 3, 0);
        // Both can fail only when a replica has used all its numbers.
        let _ = set.add(id, element);
        if element >= 10 {
            set.remove(id, &(element - 10));
        }
    }

    // Two-phase: all elements ever added and all ever removed.
    let elements: Vec<u64> = (0..changes).chain(0..changes.saturating_sub(10)).collect();
    let naive = postcard::to_vec(&elements).map_or(0, |bytes| bytes.len());
    [wire::encode(&set).len() as u64, naive as u64]
}

pub(super) fn section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("space");
    let mut table = Table::new(
        "space-counters",
        "Encoded size of one counter in bytes.",
        &[
            "replicas",
            "lives of each",
            "G-Counter",
            "PN-Counter",
            "bounded counter",
            "a number",
        ],
    )
    .with_excerpt(
        &[
            "replicas",
            "lives of each",
            "G-Counter",
            "PN-Counter",
            "bounded counter",
            "a number",
        ],
        &[("lives of each", &["1"])],
    );

    let mut churn: Vec<Vec<(f64, f64)>> = vec![Vec::new(); 3];
    for (replicas, incarnations) in [
        (1, 1),
        (3, 1),
        (5, 1),
        (9, 1),
        (50, 1),
        (5, 2),
        (5, 10),
        (5, 50),
        (5, 200),
    ] {
        let bytes = counter_sizes(replicas, incarnations);
        let mut row = vec![replicas.into(), incarnations.into()];
        row.extend(bytes.map(Into::into));
        row.push(8.into());
        table.push_row(row);
        if replicas == 5 {
            for (line, bytes) in churn.iter_mut().zip(bytes) {
                line.push(((replicas * incarnations) as f64, bytes as f64));
            }
        }
    }

    let mut set_table = Table::new(
        "space-sets",
        "Encoded size of a set of ten elements in bytes.",
        &[
            "ever added",
            "OR-Set, causal context",
            "two-phase set with tombstones",
        ],
    );
    for changes in [10, 100, 1000, 10_000] {
        let [causal, naive] = set_sizes(changes);
        set_table.push_row(vec![changes.into(), causal.into(), naive.into()]);
    }

    let names = ["G-Counter", "PN-Counter", "bounded counter"];
    let drawn = names.iter().zip([1, 3, 6]).zip(churn);
    let drawn: Vec<Line> = drawn
        .map(|((name, colour), points)| Line::new(*name, colour, points))
        .collect();
    let axes = Axes {
        title: "Size of one counter, by the identities that have changed it",
        x: "identities (five replicas, 1 to 200 incarnations each)",
        y: "bytes",
        log_x: true,
        log_y: true,
        ..Axes::default()
    };

    Section {
        id: "space",
        title: "Space, and two counters compared with a register",
        text: vec![
            "A CRDT counter keeps an entry for every replica ID that ever changed it. A node that may have lost state \
             must restart with a new ID, as a new **incarnation**, so the counter can grow without bound. An OR-Set \
             does not grow with removals: its causal context records them as a range of numbers."
                .into(),
        ],
        pictures: vec![lines(
            "space",
            "The size is proportional to the number of replica IDs.",
            &axes,
            &drawn,
        )],
        tables: vec![table, set_table, counters_and_register(sweep)],
    }
}

/// Measures a G-Counter, a PN-Counter and a shared register side by side. The register is a number at the *home*, node
/// `n0`. It is updated either by a read and an unconditional write, or by compare-and-swap.
fn counters_and_register(sweep: &mut Sweep<'_>) -> Table {
    let mut table = Table::new(
        "counters-and-register",
        "One counter with 16 users, as a CRDT and as a shared register at the home.",
        &[
            "dimension",
            "G-Counter",
            "PN-Counter",
            "register, read then write",
            "register, compare-and-swap",
        ],
    );

    let setup = Setup::default();
    let operations = sweep.operations(4000);
    let contended = Load {
        keys: 1,
        operations,
        ..Load::default()
    };
    let mut measured = Vec::new();
    // Without decrements, a G-Counter behaves like a PN-Counter, so one run serves for both.
    for mechanism in [
        Mechanism::CrdtDelta,
        Mechanism::Blind,
        Mechanism::Optimistic,
    ] {
        measured.push(sweep.sample(mechanism, &setup, &contended, true));
    }
    let [replicated, blind, swapped] = &measured[..] else {
        return table;
    };

    let samples = [replicated, replicated, blind, swapped];
    let mut add = |name: &str, of: &dyn Fn(&super::Sample) -> f64| {
        let mut row = vec![name.into()];
        row.extend(samples.iter().map(|sample| one_decimal(of(sample))));
        table.push_row(row);
    };
    add("adds per second", &|sample| sample.speed.goodput);
    add("p50 ms", &|sample| sample.speed.latency_ms(0.5));
    add("p99 ms", &|sample| sample.speed.latency_ms(0.99));
    add("acknowledged adds lost, %", &|sample| {
        100.0 * sample.history.counted.lost as f64 / sample.history.counted.accepted.max(1) as f64
    });
    add("attempts per add", &|sample| {
        let attempts = sample.history.tally.attempts;
        if attempts == 0 {
            1.0
        } else {
            attempts as f64 / sample.history.counted.accepted.max(1) as f64
        }
    });
    add("messages per add", &|sample| {
        sample.history.messages as f64 / sample.history.counted.accepted.max(1) as f64
    });

    let [g_counter, pn_counter, _] = counter_sizes(5, 1);
    table.push_row(vec![
        "bytes of the state".into(),
        g_counter.into(),
        pn_counter.into(),
        8.into(),
        8.into(),
    ]);
    let (grow_decreases, both_decreases) = can_decrease();
    table.push_row(vec![
        "can be decreased".into(),
        grow_decreases.into(),
        both_decreases.into(),
        "yes".into(),
        "yes".into(),
    ]);

    let served = served_in_partition(sweep, &setup);
    let mut row = vec![
        "adds served at a node cut off from the home, %".into(),
        one_decimal(served[0]),
    ];
    row.extend(served.map(one_decimal));
    table.push_row(row);
    table
}

/// Tries to decrease a G-Counter and a PN-Counter, and returns the table's cell for each.
fn can_decrease() -> (&'static str, &'static str) {
    let id = replica(0, 0);
    let mut pn_counter = PnCounter::default();
    let has_decreased = pn_counter.increment(id, 2).is_ok()
        && pn_counter.decrement(id, 1).is_ok()
        && pn_counter.value() == 1;

    let mut g_counter = GCounter::default();
    let mut other = GCounter::default();
    let _ = g_counter.increment(id, 2);
    let _ = other.increment(id, 1);
    // The next join undoes a smaller number in the slot.
    other.join(&g_counter);
    let is_undone = other.value() == g_counter.value();

    (
        if is_undone {
            "no: a join undoes it"
        } else {
            "yes"
        },
        if has_decreased { "yes" } else { "no" },
    )
}

/// The percentage of adds that succeed at a node that is cut off: for the CRDT, the unconditional write and
/// compare-and-swap.
fn served_in_partition(sweep: &mut Sweep<'_>, setup: &Setup) -> [f64; 3] {
    use quipu_harness::history::TimedFault;
    use quipu_sim::{Fault, Partition};

    let load = Load {
        keys: 1,
        pace: crate::Pace::Open(Duration::from_millis(500)),
        operations: usize::MAX,
        duration: Duration::from_secs(6),
        faults: vec![TimedFault {
            at: Duration::ZERO,
            fault: Fault::Partition(Partition::isolating(&[4], 5)),
        }],
        ..Load::default()
    };

    [
        Mechanism::CrdtDelta,
        Mechanism::Blind,
        Mechanism::Optimistic,
    ]
    .map(|mechanism| {
        let sample = sweep.sample(mechanism, setup, &load, false);
        let mut begun = 0.0;
        let mut served = 0.0;
        for op in sample.history.operations.iter().filter(|op| op.node == 4) {
            begun += 1.0;
            served += f64::from(u8::from(op.is_ok()));
        }
        100.0 * served / f64::max(begun, 1.0)
    })
}
