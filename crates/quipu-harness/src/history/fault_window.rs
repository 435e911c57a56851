//! Faults as time intervals, for summaries and diagrams.

use std::time::Duration;

use quipu_node::Time;
use quipu_sim::Fault;
use serde::Serialize;

use super::{NemesisKind, Options, Run};

/// A fault from its start to its end.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FaultWindow {
    /// partition, store-partition, kill, pause or slow, or the kind of an imported fault.
    pub kind: &'static str,
    /// A description of the fault.
    pub text: String,
    /// The beginning, in nanoseconds.
    pub from: u64,
    /// The end, in nanoseconds.
    pub to: u64,
}

/// Converts a run's fault events, in order of time, to windows.
///
/// A window ends at the next event of the same kind, even if that event concerns other nodes. Without such an event, it
/// ends at `ended`.
pub fn windows(faults: &[(Time, Fault)], ended: Time) -> Vec<FaultWindow> {
    let mut windows: Vec<FaultWindow> = Vec::new();
    for (at, fault) in faults {
        let (kind, starts) = kind_of(fault);
        // An event ends the open window of its kind. A window is open while its `to` is `u64::MAX`.
        for open in windows
            .iter_mut()
            .filter(|window| window.kind == kind && window.to == u64::MAX)
        {
            open.to = at.as_nanos();
        }

        if starts {
            windows.push(FaultWindow {
                kind,
                text: fault.to_string(),
                from: at.as_nanos(),
                to: u64::MAX,
            });
        }
    }

    for open in windows.iter_mut().filter(|window| window.to == u64::MAX) {
        open.to = ended.as_nanos();
    }
    windows
}

/// Like [`windows`], but without the partitions that cut no link.
pub(crate) fn effective_windows(faults: &[(Time, Fault)], ended: Time) -> Vec<FaultWindow> {
    let starts = faults
        .iter()
        .map(|(_, fault)| fault)
        .filter(|fault| kind_of(fault).1);
    let cuts_no_link = |fault: &Fault| matches!(fault, Fault::Partition(partition) if partition.cuts().next().is_none());
    starts
        .zip(windows(faults, ended))
        .filter(|(fault, _)| !cuts_no_link(fault))
        .map(|(_, window)| window)
        .collect()
}

/// Adds the imported faults of a run to its `windows`, in order of time.
pub(crate) fn with_imported(mut windows: Vec<FaultWindow>, run: &Run) -> Vec<FaultWindow> {
    windows.extend(run.import.faults.iter().map(|fault| {
        FaultWindow {
            kind: fault.kind.name(),
            text: format!("{} {}", fault.function, fault.details)
                .trim_end()
                .into(),
            from: fault.from,
            to: fault.to,
        }
    }));
    windows.sort_by_key(|window| window.from);
    windows
}

/// The totals of one kind of fault in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Occurred {
    /// The kind, as in [`FaultWindow::kind`].
    pub kind: &'static str,
    /// The number of faults.
    pub count: usize,
    /// Their total duration, counted up to the end of the load.
    pub duration: Duration,
}

/// Returns the totals of a run's faults by kind. A partition that cuts no link does not count.
pub fn occurred(run: &Run) -> Vec<Occurred> {
    let mut occurred: Vec<Occurred> = Vec::new();
    for window in with_imported(effective_windows(&run.faults, run.ended), run) {
        let duration = Time::from_nanos(window.to)
            .min(run.healed)
            .since(Time::from_nanos(window.from));
        match occurred
            .iter_mut()
            .find(|faults| faults.kind == window.kind)
        {
            Some(faults) => {
                faults.count += 1;
                faults.duration += duration;
            }
            None => occurred.push(Occurred {
                kind: window.kind,
                count: 1,
                duration,
            }),
        }
    }
    occurred
}

/// True if the options ask for partitions, but none has cut a link.
pub fn lacks_partition(options: &Options, run: &Run) -> bool {
    options.nemesis.contains(&NemesisKind::Partition)
        && occurred(run)
            .iter()
            .all(|faults| faults.kind != "partition")
}

/// Applies a fault event to the descriptions of the active faults. The list has at most one entry of each kind.
pub(crate) fn update_active(active: &mut Vec<String>, fault: &Fault) {
    let (kind, starts) = kind_of(fault);
    active.retain(|text| !text.starts_with(kind));
    if starts {
        active.push(format!("{kind}: {fault}"));
    }
}

/// The kind of a fault event, and true if the event starts a fault.
const fn kind_of(fault: &Fault) -> (&'static str, bool) {
    match fault {
        Fault::Partition(_) => ("partition", true),
        Fault::Heal => ("partition", false),
        Fault::StorePartition(_) => ("store-partition", true),
        Fault::StoreHeal => ("store-partition", false),
        Fault::Kill(_) => ("kill", true),
        Fault::Restart(_) => ("kill", false),
        Fault::Pause(_) => ("pause", true),
        Fault::Resume(_) => ("pause", false),
        Fault::Slow => ("slow", true),
        Fault::Fast => ("slow", false),
    }
}
