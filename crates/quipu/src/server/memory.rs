//! The memory allocator of the programs. It counts allocations, so that the server knows how much memory its data
//! takes.
//!
//! The server frees large values in another thread. With glibc's allocator, clients would then wait while it merges
//! millions of free blocks, and the process would not shrink.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cap::Cap;
use mimalloc::MiMalloc;

#[global_allocator]
static ALLOCATOR: Cap<MiMalloc> = Cap::new(MiMalloc, usize::MAX);

/// Interval at which unused memory is returned to the system.
const PURGE_INTERVAL: Duration = Duration::from_millis(250);

/// The difference in bytes below which two readings of the allocated memory count as equal.
const NOISE: u64 = 64 << 10;

/// True for one interval after the purger has cleaned up after a burst, or until [`purge_thread`] has followed it.
static HAS_BURST_ENDED: AtomicBool = AtomicBool::new(false);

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
        loop {
            std::thread::sleep(PURGE_INTERVAL);
            let current = allocated();
            let is_busy = current.abs_diff(previous) > NOISE;

            // The allocator keeps freed memory for some seconds, to reuse it. After a burst, there is no reason to wait.
            let has_burst_ended = was_busy && !is_busy;
            mimalloc::collect(has_burst_ended);
            HAS_BURST_ENDED.store(has_burst_ended, Ordering::Relaxed);
            (previous, was_busy) = (current, is_busy);
        }
    });
}

/// Returns the empty pages of the calling thread to the system, once after each burst. No other thread can do that.
///
/// It runs only after the purger, because it would otherwise also return all other freed memory, while clients wait.
pub(crate) fn purge_thread() {
    if HAS_BURST_ENDED.swap(false, Ordering::Relaxed) {
        mimalloc::collect(true);
    }
}
