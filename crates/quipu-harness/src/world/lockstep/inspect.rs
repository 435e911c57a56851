//! Watches the process of a native program through Linux's `/proc`. On other systems, it finds nothing.
//!
//! A native program cannot limit its own memory: the kernel's limits count reserved addresses, and each thread reserves
//! megabytes that it never uses.

use std::fs;
use std::time::Duration;

use quipu_node::Time;

use crate::world::process::clock::Clock;

/// Maximum resident memory of a node.
const MEMORY_MIB_MAX: u64 = 512;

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

    /// Describes the memory limit if the process has ever exceeded it. Most calls only read the clock.
    pub(super) fn excess(&mut self) -> Option<String> {
        if self.since_check.now().since(Time::ZERO) < CHECK_EVERY {
            return None;
        }
        self.since_check = Clock::start();
        let status = fs::read_to_string(format!("/proc/{}/status", self.process)).ok()?;
        let peak_kib: u64 = field(&status, "VmHWM:")?.parse().ok()?;
        (peak_kib > MEMORY_MIB_MAX << 10)
            .then(|| format!("it needs more than {MEMORY_MIB_MAX} MiB of memory"))
    }

    /// The probable reason why a step does not end.
    pub(super) fn reason_for_hang(&self) -> Option<&'static str> {
        let threads = fs::read_dir(format!("/proc/{}/task", self.process)).ok()?;
        let mut statuses = threads
            .flatten()
            .filter_map(|thread| fs::read_to_string(thread.path().join("status")).ok());
        Some(
            if statuses.any(|status| field(&status, "State:") == Some("R")) {
                "an endless loop, a spin loop on `try_recv` or an atomic that needs a sleep or a blocking call, or an \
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
