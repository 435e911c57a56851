//! The line of a summary about the faults that occurred, which may be fewer than the options asked for.

use std::collections::BTreeSet;

use quipu_sim::{LossCause, TraceKind};

use crate::history::fault_window::{self, Occurred};
use crate::history::{ImportedFaultKind, Options, Run};
use crate::text::counted;

/// Lists the faults that had an effect, and points out a requested partition that cut no link.
pub(super) fn line(options: &Options, run: &Run) -> String {
    let occurred = fault_window::occurred(run);
    let mut parts: Vec<_> = occurred
        .iter()
        .map(|faults| describe(faults, run))
        .collect();
    let was_cut = occurred.iter().any(|faults| faults.kind == "partition");
    if fault_window::lacks_partition(options, run) {
        let remark = match options.node_count {
            1 => " (a single node has none)",
            // A thorough run schedules a partition, so either the load ended before it, or shrinking removed it.
            _ if options.thorough => "",
            _ => " (a test with --strict guarantees a partition)",
        };
        parts.push(format!("no link was cut{remark}"));
    }

    for (kind, description) in [
        (
            TraceKind::Lost(LossCause::Partition),
            "dropped by partitions",
        ),
        (
            TraceKind::Lost(LossCause::Down),
            "sent to a node that was down",
        ),
        (
            TraceKind::Lost(LossCause::Loss),
            if options.placed_fault().is_some() {
                "lost"
            } else {
                "lost at random"
            },
        ),
        (TraceKind::Duplicated, "duplicated"),
    ] {
        let count = run.trace.iter().filter(|event| event.kind == kind).count();
        // Messages between nodes are not recorded in a test of Redis-compatible servers, or in a history from a file.
        let is_known = !run.trace.is_empty() && run.knows_server_messages();
        if count > 0 || (was_cut && is_known && kind == TraceKind::Lost(LossCause::Partition)) {
            parts.push(format!("{} {description}", counted(count, "message")));
        }
    }

    if parts.is_empty() {
        parts.push(
            if run.known_options.is_some() {
                "none in the history"
            } else {
                "none"
            }
            .into(),
        );
    }
    format!("faults       {}", parts.join("; "))
}

/// Describes the faults of one kind: `2 partitions, for 7.5 of 20.0 s`.
fn describe(faults: &Occurred, run: &Run) -> String {
    let noun = match faults.kind {
        "store-partition" => "store partition",
        "slow" => "slowdown",
        "clock" => "clock fault",
        "packet" => "packet fault",
        "file" => "file fault",
        "membership" => "membership change",
        "other" => "nemesis operation",
        kind => kind,
    };
    let mut count = counted(faults.count, noun);
    if faults.kind == ImportedFaultKind::Other.name() {
        let others = run
            .import
            .faults
            .iter()
            .filter(|fault| fault.kind == ImportedFaultKind::Other);
        let functions: BTreeSet<_> = others.map(|fault| &*fault.function).collect();
        count = format!("{count} ({})", Vec::from_iter(functions).join(", "));
    }

    // An imported fault may lie after the last operation of the load.
    if run.lacks_times || faults.duration.is_zero() && !run.import.faults.is_empty() {
        return count;
    }
    let load = run.healed.since(run.began).as_secs_f64();
    format!(
        "{count}, for {:.1} of {load:.1} s",
        faults.duration.as_secs_f64()
    )
}
