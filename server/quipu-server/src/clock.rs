//! The server's clocks.

use std::num::NonZeroU32;
use std::sync::OnceLock;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use quipu_site::{MonotonicTime, Now, WallTime};

/// Returns the system's wall clock, in milliseconds since 1970. It can be wrong, so a site uses its store's time.
#[expect(clippy::disallowed_methods, reason = "the server is the store's clock")]
pub(crate) fn wall() -> u64 {
    let since = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

/// Returns both clocks, as the site's state machine takes them.
pub(crate) fn now() -> Now {
    Now {
        wall: WallTime(wall()),
        monotonic: MonotonicTime(monotonic()),
    }
}

/// Returns the current instant, for measuring durations.
#[expect(
    clippy::disallowed_methods,
    reason = "disks and commands run in real time"
)]
pub(crate) fn instant() -> Instant {
    Instant::now()
}

/// Returns the monotonic time, in milliseconds since the first call. Unlike [`wall`], it never jumps. It keeps
/// running while the machine is suspended, because the wall clock would otherwise seem to have jumped.
pub(crate) fn monotonic() -> u64 {
    use rustix::time::{ClockId, clock_gettime};
    static BEGIN: OnceLock<i64> = OnceLock::new();

    #[cfg(target_os = "linux")]
    let time = clock_gettime(ClockId::Boottime);
    // On macOS, this clock counts the time asleep, and `Instant` does not.
    #[cfg(not(target_os = "linux"))]
    let time = clock_gettime(ClockId::Monotonic);
    let millis = time.tv_sec * 1000 + time.tv_nsec / 1_000_000;

    // The clock starts at 1, so that 0 is earlier than any reading.
    let elapsed = millis - BEGIN.get_or_init(|| millis);
    elapsed.max(0).unsigned_abs() + 1
}

/// Returns the length of a delay: a pause before a retry, a periodic check or a piece of advice. Tests divide delays by
/// the environment variable `QUIPU_TEST_SPEEDUP`.
///
/// A timeout is not a delay, because on a busy machine a shorter one would report failures that have not happened.
pub(crate) fn delay(real: Duration) -> Duration {
    static SPEEDUP: OnceLock<Option<NonZeroU32>> = OnceLock::new();

    let speedup = SPEEDUP.get_or_init(|| std::env::var("QUIPU_TEST_SPEEDUP").ok()?.parse().ok());
    speedup.map_or(real, |speedup| real / speedup.get())
}
