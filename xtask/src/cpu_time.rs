//! Adds up the CPU time of child processes.
//!
//! Steps run side by side, so their wall times say little about their costs. Each thread therefore has its own total.

use std::cell::Cell;
use std::io;
use std::process::{Child, ExitStatus};
use std::time::Duration;

use wait4::Wait4;

thread_local! {
    static TOTAL: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Runs `work`, and also returns the CPU time of the processes that it has waited for.
pub(crate) fn measure<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let before = TOTAL.get();
    let result = work();
    (result, TOTAL.get().saturating_sub(before))
}

/// Waits for a child. Its CPU time includes that of the processes which it has waited for itself.
pub(crate) fn wait(child: Child) -> io::Result<ExitStatus> {
    let finished = child.wait4()?;
    add(finished.rusage.utime + finished.rusage.stime);
    Ok(finished.status)
}

/// Adds to this thread's total.
pub(crate) fn add(time: Duration) {
    TOTAL.set(TOTAL.get() + time);
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::command::{in_parallel, run_quietly};

    fn shell(script: &str) {
        run_quietly(Command::new("sh").args(["-c", script]), &[0]).unwrap();
    }

    #[test]
    fn work_on_other_threads_counts_but_waiting_does_not() {
        let count = "i=0; while [ $i -lt 100000 ]; do i=$((i + 1)); done";
        let (_, working) = measure(|| in_parallel(&[count], 2, |script| shell(script)));
        let ((), waiting) = measure(|| shell("sleep 1"));
        assert!(waiting < working, "{waiting:?}, {working:?}");
    }
}
