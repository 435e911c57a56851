//! The section on leases: the effect of a paused lock holder, with and without a fencing token.

use std::time::Duration;

use quipu_harness::history::TimedFault;
use quipu_sim::Fault;

use super::{Section, Sweep};
use crate::load::Load;
use crate::mechanism::Mechanism;
use crate::run::quantile_ms;
use crate::setup::Setup;
use crate::table::{Table, one_decimal, three_decimals};

/// A load of `seconds` seconds on one counter, during which n1 is paused for `pause` every two seconds.
fn load_with_pauses(pause: Duration, seconds: u64) -> Load {
    let mut faults = Vec::new();
    for begin in (0..seconds / 2).map(|number| Duration::from_millis(2000 * number + 503)) {
        faults.push(TimedFault {
            at: begin,
            fault: Fault::Pause(vec![1]),
        });
        faults.push(TimedFault {
            at: begin + pause,
            fault: Fault::Resume(vec![1]),
        });
    }

    let duration = Duration::from_secs(seconds);
    Load {
        clients: 8,
        keys: 1,
        operations: usize::MAX,
        duration,
        faults,
        ..Load::default()
    }
}

pub(super) fn section(sweep: &mut Sweep<'_>) -> Section {
    sweep.set_section("locks");
    let mut table = Table::new(
        "lock-expiry",
        "Eight users on one counter, with a lease of 200 ms. One of their four nodes is paused every 2 s.",
        &[
            "mechanism",
            "pause ms",
            "computing ms",
            "adds done",
            "leases ended",
            "refused by the fence",
            "overwrites accepted",
            "adds lost",
            "wait p50 ms",
            "wait p99 ms",
        ],
    )
    .with_excerpt(
        &["mechanism", "pause ms", "computing ms", "adds done", "leases ended", "refused by the fence", "adds lost"],
        &[("computing ms", &["1"]), ("pause ms", &["100", "300", "1000"])],
    );

    let seconds = if sweep.quick { 20 } else { 120 };
    for mechanism in [Mechanism::LockFenced, Mechanism::LockUnfenced] {
        for compute in [1, 20] {
            for pause in sweep.grid(&[0, 100, 300, 500, 1000]) {
                let lease = Duration::from_millis(200);
                let setup = Setup {
                    lease,
                    compute: Duration::from_millis(compute),
                    ..Setup::default()
                };
                let load = load_with_pauses(Duration::from_millis(pause), seconds);
                let sample = sweep.sample(mechanism, &setup, &load, false);

                let tally = &sample.history.tally;
                let mut lock_waits = tally.lock_waits.clone();
                lock_waits.sort_unstable();
                table.push_row(vec![
                    mechanism.name().into(),
                    pause.into(),
                    compute.into(),
                    sample.history.counted.accepted.into(),
                    tally.expiries.into(),
                    tally.fenced_writes.into(),
                    tally.overwrites.into(),
                    sample.history.counted.lost.into(),
                    one_decimal(quantile_ms(&lock_waits, 0.5)),
                    three_decimals(quantile_ms(&lock_waits, 0.99)),
                ]);
            }
        }
    }

    Section {
        id: "locks",
        title: "Leases: expiry and fencing",
        text: vec![
            "Leases expire so that a dead holder does not block others. A holder that was only paused, for example by \
             garbage collection, still writes afterwards. Without a fencing token, that write erases the adds made in \
             the meantime; with one, the store refuses it. A pause within the lease only makes others wait, but a \
             longer lease is no remedy, because pauses have no upper bound. An operation holds only one lock, so there \
             are no deadlocks."
                .into(),
        ],
        pictures: Vec::new(),
        tables: vec![table],
    }
}
