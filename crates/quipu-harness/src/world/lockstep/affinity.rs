//! Pins a run and its hosts (the child processes of its nodes) to one core, on Linux.
//!
//! In virtual time, only one of them runs at a time. The kernel would wake each on an idle core, which can take as long
//! as the step itself. The hosts hide the affinity from the program. It affects only speed, so errors are ignored.

use std::sync::{Mutex, PoisonError};

use rustix::process::Pid;
use rustix::thread::{CpuSet, sched_getaffinity, sched_getcpu, sched_setaffinity};

/// The cores to which runs of this process are pinned.
static PINNED_CORES: Mutex<Vec<usize>> = Mutex::new(Vec::new());

/// Pins the calling thread, and the processes that it starts, to one core until this value is dropped.
#[derive(Debug)]
pub(super) struct Pinned {
    core: usize,
    /// The thread's previous affinity, which is restored on drop.
    allowed: CpuSet,
}

impl Pinned {
    /// Pins the thread to its current core, or to another one that no run uses. Returns `None` if there is no such
    /// core, or if a system call fails.
    pub(super) fn to_free_core() -> Option<Self> {
        let allowed = sched_getaffinity(None).ok()?;
        let mut pinned_cores = PINNED_CORES.lock().unwrap_or_else(PoisonError::into_inner);
        let is_free = |core: &usize| {
            *core < CpuSet::MAX_CPU && allowed.is_set(*core) && !pinned_cores.contains(core)
        };
        let core = std::iter::once(sched_getcpu())
            .chain(0..CpuSet::MAX_CPU)
            .find(is_free)?;

        let mut only = CpuSet::new();
        only.set(core);
        sched_setaffinity(None, &only).ok()?;
        pinned_cores.push(core);
        Some(Self { core, allowed })
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        let _ = sched_setaffinity(None, &self.allowed);
        PINNED_CORES
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .retain(|core| *core != self.core);
    }
}

/// Moves the main thread of a process to the cores of the calling thread.
pub(super) fn move_to_current_cores(process: u32) {
    if let (Some(process), Ok(cores)) = (
        Pid::from_raw(process.cast_signed()),
        sched_getaffinity(None),
    ) {
        let _ = sched_setaffinity(Some(process), &cores);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_thread_is_pinned_until_the_drop() {
        let before = sched_getaffinity(None).unwrap();
        let pinned = Pinned::to_free_core().unwrap();
        assert_eq!(sched_getaffinity(None).unwrap().count(), 1);
        let other = Pinned::to_free_core();
        assert!(other.is_none(), "its only core is taken");
        drop(pinned);
        assert_eq!(sched_getaffinity(None).unwrap(), before);
    }
}
