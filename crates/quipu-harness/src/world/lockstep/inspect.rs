//! Watches the process of a native program through Linux's `/proc`. On other systems, it finds nothing.
//!
//! A native program cannot limit its own memory: the kernel's limits count reserved addresses, and each thread reserves
//! megabytes that it never uses.
//!
//! The simulator reads a native program's resident memory from `/proc`, because the kernel's limits would count the
//! unused stacks of threads.

use std::fs;
use std::time::Duration;

use quipu_node::Time;

use super::quota::{LimitExceeded, MAX_MEMORY_MIB};
use crate::world::process::clock::Clock;

/// The real time between two checks of the memory.
const CHECK_EVERY: Duration = Duration::from_millis(20);

/// The process of a native program.
#[derive(Debug)]
pub(super) struct Inspector {
    process: u32,
    since_check: Clock,
}

impl Inspector {
    pub(super) fn new(process: u32) -> Self {
        Self {
            process,
            since_check: Clock::start(),
        }
    }

    /// Fails if the process has ever exceeded the memory limit. Most calls only read the clock.
    pub(super) fn check_memory(&mut self) -> Result<(), LimitExceeded> {
        if self.since_check.now().since(Time::ZERO) < CHECK_EVERY {
            return Ok(());
        }
        self.since_check = Clock::start();

        match self.peak_memory_kib() {
            Some(peak) if peak > MAX_MEMORY_MIB << 10 => Err(LimitExceeded::Memory),
            _ => Ok(()),
        }
    }

    /// The peak resident memory of the process.
    fn peak_memory_kib(&self) -> Option<u64> {
        let status = fs::read_to_string(format!("/proc/{}/status", self.process)).ok()?;
        field(&status, "VmHWM:")?.parse().ok()
    }

    /// Guesses why a step does not end, from whether any thread is running. `None` without `/proc`.
    pub(super) fn reason_for_hang(&self) -> Option<&'static str> {
        let threads = fs::read_dir(format!("/proc/{}/task", self.process)).ok()?;
        let mut statuses = threads
            .flatten()
            .filter_map(|thread| fs::read_to_string(thread.path().join("status")).ok());
        Some(
            if statuses.any(|status| field(&status, "State:") == Some("R")) {
                "an endless loop, a spin loop that polls a channel or an atomic without sleeping, or an \
             overloaded machine"
            } else {
                "it is blocked in a system call that Quipu does not simulate, such as the raw ones of rustix and smol"
            },
        )
    }
}

/// Returns the first word of a field in a `status` file.
fn field<'a>(status: &'a str, name: &str) -> Option<&'a str> {
    status
        .lines()
        .find_map(|line| line.strip_prefix(name))?
        .split_whitespace()
        .next()
}
