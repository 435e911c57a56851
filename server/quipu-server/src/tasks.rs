//! The event loop and its tasks.
//!
//! Tokio's code for a task is compiled again for each type of future, at about 10 kB each time. Boxed futures
//! share one copy. The tasks on the path of a client's command are spawned without a box.
//!
//! A panic in a command disconnects its client. A panic in a background task ends the process, because a server that no
//! longer commits or replicates would still look healthy.

use std::future::poll_fn;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::{Pin, pin};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::runtime::{Builder, Runtime};
use tokio::task::{JoinHandle, LocalSet, spawn_local};
use tokio::time::sleep;

use crate::{StartError, clock};

/// The exit code of a crash, as in all commands of `quipu`.
const CRASH: i32 = 255;

/// The interval of the periodic work.
pub(crate) const TICK: Duration = Duration::from_millis(100);

/// The interval at which a task checks a condition that has no notification.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// A boxed future.
pub(crate) type Boxed<'a, T> = Pin<Box<dyn Future<Output = T> + 'a>>;

/// Runs an event loop on this thread until `main` ends.
pub(crate) fn block_on(main: Boxed<'_, Result<(), StartError>>) -> Result<(), StartError> {
    LocalSet::new().block_on(&event_loop()?, main)
}

/// Creates an event loop, which runs on the thread that blocks on it.
pub(crate) fn event_loop() -> Result<Runtime, StartError> {
    Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(StartError::Runtime)
}

/// Spawns a task on this thread, and discards its result. A panic ends only the task.
pub(crate) fn spawn(task: impl Future + 'static) -> JoinHandle<()> {
    let task: Boxed<'static, ()> = Box::pin(task.map(drop));
    spawn_local(task)
}

/// Runs a task that the server cannot work without. A panic ends the process, so that it can be restarted.
/// Without the task, the server would look healthy but no longer commit, replicate or expire anything.
pub(crate) async fn essential(task: impl Future) {
    let _guard = ExitOnPanic;
    task.await;
}

/// Spawns a thread that is [`essential`].
pub(crate) fn spawn_thread(work: impl FnOnce() + Send + 'static) {
    std::thread::spawn(|| {
        let _guard = ExitOnPanic;
        work();
    });
}

/// Locks a mutex, and ignores poisoning.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A guard that ends the process if it is dropped during a panic.
struct ExitOnPanic;

impl Drop for ExitOnPanic {
    fn drop(&mut self) {
        if std::thread::panicking() {
            std::process::exit(CRASH);
        }
    }
}

/// Runs the future of one client, and catches its panics. Returns `None` after a panic, so that the caller can still
/// remove the client.
pub(crate) async fn isolate<T>(work: impl Future<Output = T>) -> Option<T> {
    let mut work = pin!(work);
    poll_fn(
        |cx| match catch_unwind(AssertUnwindSafe(|| work.as_mut().poll(cx))) {
            Ok(poll) => poll.map(Some),
            Err(_) => Poll::Ready(None),
        },
    )
    .await
}

/// Waits until a condition holds, or the timeout has passed. Returns true if it holds.
pub(crate) async fn poll_until(timeout: Duration, holds: &mut dyn FnMut() -> bool) -> bool {
    let begin = clock::instant();
    while !holds() {
        if begin.elapsed() >= timeout {
            return false;
        }
        sleep(POLL_INTERVAL).await;
    }
    true
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[tokio::test]
    async fn a_panic_ends_only_the_isolated_work() {
        assert_eq!(isolate(async { 7 }).await, Some(7));
        assert_eq!(isolate(async { panic!("a bug") }).await, None::<()>);
    }

    #[test]
    fn a_panic_of_an_essential_task_ends_the_process() {
        const CHILD: &str = "QUIPU_TEST_CHILD";
        if std::env::var_os(CHILD).is_some() {
            let main = async {
                // Tokio catches the panic, so this returns unless the guard exits.
                let _ = spawn(essential(async { panic!("a bug") })).await;
                Ok(())
            };
            return block_on(Box::pin(main)).unwrap();
        }

        let mut child = Command::new(std::env::current_exe().unwrap());
        let output = child
            .arg("a_panic_of_an_essential_task")
            .env(CHILD, "1")
            .output()
            .unwrap();
        assert_eq!(output.status.code(), Some(CRASH));
    }
}
