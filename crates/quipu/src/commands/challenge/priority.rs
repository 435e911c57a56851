//! Gives the official run priority over the simulation that runs beside it.

/// The increase of the niceness. A process in real time then gets twice the CPU share of a simulated one. A larger
/// value would starve the search on a machine that other programs keep busy.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 3;

/// Calls `work` on a thread with a lower priority, which the processes that it starts inherit. The thread is a new one,
/// because raising a priority again needs privileges.
#[cfg(target_os = "linux")]
pub(super) fn with_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            // Without it, the official run is only more likely to be repeated.
            let _ = rustix::process::nice(NICENESS);
            work()
        });
        thread
            .join()
            .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    })
}

/// Calls `work`. On this system, a niceness would apply to the whole process.
#[cfg(not(target_os = "linux"))]
pub(super) fn with_low_priority<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    work()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rustix::process::getpriority_process;

    use super::*;

    #[test]
    fn only_the_work_gets_the_lower_priority() {
        let niceness = || getpriority_process(None).unwrap();
        let before = niceness();

        assert_eq!(with_low_priority(niceness), (before + NICENESS).min(19));
        assert_eq!(niceness(), before);
    }
}
