//! The node's random numbers. They are not fit for cryptography.

use std::sync::atomic::{AtomicU64, Ordering};

static STATE: AtomicU64 = AtomicU64::new(0);

pub fn seed(seed: u64) {
    STATE.store(seed, Ordering::Relaxed);
}

/// Returns the next number of the generator SplitMix64.
pub fn next() -> u64 {
    let mut bits = STATE.fetch_add(0x9e37_79b9_7f4a_7c15, Ordering::Relaxed);
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// Replaces the function from which `HashMap` takes its random keys. A seed then repeats the order of a map too.
#[cfg(any(target_os = "linux", target_os = "macos"))]
mod system {
    unsafe fn fill(buffer: *mut u8, length: usize) {
        for index in 0..length {
            // SAFETY: The caller provides `length` writable bytes.
            unsafe { buffer.add(index).write(super::next() as u8) };
        }
    }

    #[cfg(target_os = "linux")]
    #[unsafe(no_mangle)]
    unsafe extern "C" fn getrandom(buffer: *mut u8, length: usize, _flags: u32) -> isize {
        // SAFETY: The system's function requires the same of its caller.
        unsafe { fill(buffer, length) };
        length as isize
    }

    #[cfg(target_os = "macos")]
    #[unsafe(no_mangle)]
    unsafe extern "C" fn CCRandomGenerateBytes(buffer: *mut u8, length: usize) -> i32 {
        // SAFETY: The system's function requires the same of its caller.
        unsafe { fill(buffer, length) };
        0
    }
}
