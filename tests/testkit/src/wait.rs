//! Polling with a deadline.

use std::thread;
use std::time::{Duration, Instant};

use crate::error::{Error, or_panic};

/// The default timeout of waits and sockets.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The pause between two attempts is a tenth of the time waited so far, within these bounds. A short wait then ends
/// promptly, and a long one leaves the CPU to the servers.
const MIN_PAUSE: Duration = Duration::from_millis(2);
const MAX_PAUSE: Duration = Duration::from_millis(25);

/// Repeats `attempt` until it returns `Some`. Panics after [`TIMEOUT`], with `what` in the message.
#[track_caller]
pub fn wait_for<T>(what: &str, attempt: impl FnMut() -> Option<T>) -> T {
    or_panic(try_wait_for(what, TIMEOUT, attempt))
}

/// Repeats `attempt` until it returns `Some`, or `timeout` has passed.
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
pub fn try_wait_for<T>(
    what: &str,
    timeout: Duration,
    mut attempt: impl FnMut() -> Option<T>,
) -> Result<T, Error> {
    let begin = Instant::now();
    loop {
        if let Some(result) = attempt() {
            return Ok(result);
        }

        let elapsed = begin.elapsed();
        if elapsed >= timeout {
            let what = what.to_owned();
            return Err(Error::Timeout { what, timeout });
        }
        thread::sleep((elapsed / 10).clamp(MIN_PAUSE, MAX_PAUSE));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_ends_with_its_condition_or_its_deadline() {
        let mut attempts = 0..;
        assert_eq!(wait_for("three", || attempts.next().filter(|n| *n == 3)), 3);

        let error = try_wait_for("rain", Duration::from_millis(20), || None::<()>).unwrap_err();
        assert_eq!(error.to_string(), "still waiting for rain after 20ms");
    }
}
