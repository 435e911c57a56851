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
        "Eight users on one counter, 20 ms apart, lease 200 ms; one node of four is paused every 2 s.",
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
    );

    let seconds = if sweep.quick { 20 } else { 120 };
    // The acknowledged adds that were lost with a fencing token, and without one.
    let mut lost = [0, 0];
    for (number, mechanism) in [Mechanism::LockFenced, Mechanism::LockUnfenced]
        .into_iter()
        .enumerate()
    {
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
                lost[number] += sample.history.counted.lost;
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
        title: "Leases: expiry, and corruption without a fence",
        text: vec![
            format!(
                "Leases expire so that a dead holder does not block others. A holder that was only paused, for \
                 example by garbage collection or by the migration of a virtual machine, does not know that its \
                 lease has expired, and writes. Without a fencing token, the store accepts the write and loses the \
                 adds that others made in the meantime: {} acknowledged adds were lost in these runs. With a token, \
                 the store refuses the write: {} were lost. A pause shorter than the lease only makes others wait. A \
                 longer lease does not solve the problem, because pauses have no upper bound.",
                lost[1], lost[0]
            ),
            "Deadlock cannot occur: an operation here holds one lock.".into(),
        ],
        pictures: Vec::new(),
        tables: vec![table],
    }
}
