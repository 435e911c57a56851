//! The memory allocator of the programs. It counts allocations, so that the server knows how much memory its data
//! takes.
//!
//! The server frees large values in another thread. With glibc's allocator, clients would then wait while it merges
//! millions of free blocks, and the process would not shrink.

use std::cell::Cell;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use cap::Cap;
use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: Cap<MiMalloc> = Cap::new(MiMalloc, usize::MAX);

/// Interval at which unused memory is returned to the system.
const PURGE_INTERVAL: Duration = Duration::from_millis(250);

/// The difference in bytes below which two readings of the allocated memory count as equal.
const NOISE: u64 = 64 << 10;

/// The number of the burst after which the purger has last cleaned up, from 1. It is 0 during a burst.
static ENDED_BURST: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// The number of the burst after which this thread has last cleaned up.
    static PURGED_BURST: Cell<u64> = const { Cell::new(0) };
}

/// Returns the allocated memory, in bytes.
pub(crate) fn allocated() -> u64 {
    ALLOCATOR.allocated().try_into().unwrap_or(u64::MAX)
}

/// Starts a thread that returns unused memory to the system. The allocator does that by itself only while it is in use.
#[expect(
    clippy::disallowed_methods,
    reason = "the thread has nothing else to do"
)]
pub(crate) fn spawn_purger() {
    std::thread::spawn(|| {
        let mut previous = allocated();
        let mut was_busy = false;
        let mut bursts = 0;
        loop {
            std::thread::sleep(PURGE_INTERVAL);
            let current = allocated();
            let is_busy = current.abs_diff(previous) > NOISE;

            // The allocator keeps freed memory for some seconds, to reuse it. After a burst, there is no reason to wait.
            let has_burst_ended = was_busy && !is_busy;
            mimalloc::collect(has_burst_ended);

            bursts += u64::from(has_burst_ended);
            ENDED_BURST.store(if is_busy { 0 } else { bursts }, Ordering::Relaxed);
            (previous, was_busy) = (current, is_busy);
        }
    });
}

/// Returns the empty pages of the calling thread to the system, once after each burst. No other thread can do that.
///
/// It runs only after the purger, because it would otherwise also return all other freed memory, while clients wait.
pub(crate) fn purge_thread() {
    let burst = ENDED_BURST.load(Ordering::Relaxed);
    if burst > 0 && PURGED_BURST.replace(burst) != burst {
        mimalloc::collect(true);
    }
}
