//! Shares the cores between steps that compute and tests in real time.
//!
//! A computing step only takes longer if it gets less CPU time, whereas a test in real time can fail.

use std::panic::resume_unwind;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use crate::command::cores;
use crate::cpu_time;

/// Runs `work` so that it and its child processes yield the cores to other steps.
///
/// It gets a thread of its own, because a thread cannot raise its priority again. With autogroups, Linux compares
/// priorities only within a session. All children of xtask are in one.
pub(super) fn lowered<T: Send>(work: impl FnOnce() -> T + Send) -> T {
    let (result, time) = thread::scope(|scope| {
        let thread = scope.spawn(|| {
            lower_this_thread();
            cpu_time::measure(work)
        });
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    });
    cpu_time::add(time);
    result
}

#[cfg(target_os = "linux")]
fn lower_this_thread() {
    /// Such a thread gets about a tenth of a contested core.
    const NICENESS: i32 = 10;

    if let Err(error) = rustix::process::nice(NICENESS) {
        println!("this step keeps its priority: {error}");
    }
}

/// Elsewhere, all threads of a process share one priority.
#[cfg(not(target_os = "linux"))]
const fn lower_this_thread() {}

/// Runs `work` while as many threads as there are cores compete with it.
pub(super) fn under_load<T>(work: impl FnOnce() -> T) -> T {
    /// Ends the load, also if the work panics.
    struct EndOfLoad<'a>(&'a AtomicBool);

    impl Drop for EndOfLoad<'_> {
        fn drop(&mut self) {
            self.0.store(true, Ordering::Relaxed);
        }
    }

    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let _end = EndOfLoad(&is_over);
        for _ in 0..cores() {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        work()
    })
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::process::Command;

    use super::*;
    use crate::command::run_quietly;

    fn niceness_of_child() -> i32 {
        let output = run_quietly(&mut Command::new("nice"), &[0]).expect("nice runs");
        output.printed.trim().parse().expect("nice prints a number")
    }

    #[test]
    fn only_the_children_of_lowered_work_have_a_lower_priority() {
        let before = niceness_of_child();
        assert_eq!(lowered(niceness_of_child), (before + 10).min(19));
        assert_eq!(under_load(niceness_of_child), before);
    }
}
