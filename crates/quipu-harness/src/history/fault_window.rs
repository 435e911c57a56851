//! Faults as time intervals, for summaries and diagrams.

use std::time::Duration;

use quipu_node::Time;
use quipu_sim::Fault;
use serde::Serialize;

use super::Run;

/// A fault from its start to its end.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct FaultWindow {
    /// partition, store-partition, kill, pause or slow.
    pub kind: &'static str,
    /// A description of the fault.
    pub text: String,
    /// The beginning, in nanoseconds.
    pub from: u64,
    /// The end, in nanoseconds.
    pub to: u64,
}

/// The windows of a run's faults. A fault that is never ended lasts until the end of the run.
pub fn windows(faults: &[(Time, Fault)], ended: Time) -> Vec<FaultWindow> {
    let mut windows: Vec<FaultWindow> = Vec::new();
    for (at, fault) in faults {
        let (kind, starts) = kind_of(fault);
        // An event of a kind ends the open window of that kind.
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

/// The faults of one kind that had an effect during the load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Occurred {
    /// The kind, as in [`FaultWindow::kind`].
    pub kind: &'static str,
    /// The number of faults.
    pub count: usize,
    /// The part of the load for which they lasted.
    pub duration: Duration,
}

/// The faults that occurred in a run, by kind. A partition that cuts no link does not count.
pub fn occurred(run: &Run) -> Vec<Occurred> {
    let mut occurred: Vec<Occurred> = Vec::new();
    for window in effective_windows(&run.faults, run.ended) {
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

/// Updates the descriptions of the active faults.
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
