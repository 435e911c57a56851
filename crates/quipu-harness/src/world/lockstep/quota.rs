//! The limits on a node's activity in one second of virtual time.
//!
//! Computation takes no virtual time. Without limits, a node that keeps sending or waking up would stop the clock and
//! fill the memory.

use quipu_node::Time;

/// Maximum number of steps: messages received and timers fired.
const MAX_STEPS: usize = 50_000;

/// Maximum number of lines on stdout.
const MAX_LINES: usize = 50_000;

/// Maximum size of stdout and stderr together.
const MAX_BYTES: usize = 128 << 20;

/// Maximum resident memory of a node that runs as a native binary. [`Quota::check`] does not check it.
pub(super) const MAX_MEMORY_MIB: u64 = 512;

/// A limit that a node has exceeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum LimitExceeded {
    #[error(
        "it printed more than {MAX_LINES} lines on stdout within one second; does it send messages in an endless loop?"
    )]
    Lines,
    #[error("it printed more than {} MiB within one second; does it print in an endless loop?", MAX_BYTES >> 20)]
    Bytes,
    #[error(
        "it woke up more than {MAX_STEPS} times within one second; is it flooded with messages, or does it poll?"
    )]
    Steps,
    #[error("it needs more than {MAX_MEMORY_MIB} MiB of memory")]
    Memory,
}

/// A node's activity in the current second.
#[derive(Debug, Default)]
pub(super) struct Quota {
    second: u64,
    steps: usize,
    pub(super) lines: usize,
    pub(super) bytes: usize,
}

impl Quota {
    /// Counts a step. The first step of each second resets all counts.
    pub(super) fn count_step(&mut self, now: Time) {
        let second = now.as_nanos() / 1_000_000_000;
        if second != self.second {
            *self = Self {
                second,
                ..Self::default()
            };
        }
        self.steps += 1;
    }

    /// Fails if the node has exceeded a limit in the current second.
    pub(super) fn check(&self) -> Result<(), LimitExceeded> {
        if self.lines > MAX_LINES {
            Err(LimitExceeded::Lines)
        } else if self.bytes > MAX_BYTES {
            Err(LimitExceeded::Bytes)
        } else if self.steps > MAX_STEPS {
            Err(LimitExceeded::Steps)
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_apply_to_each_second() {
        let mut quota = Quota::default();
        for millis in [0, 1000] {
            (0..MAX_STEPS).for_each(|_| quota.count_step(Time::from_millis(millis)));
            assert_eq!(quota.check(), Ok(()));
        }
        quota.count_step(Time::from_millis(1999));
        assert!(
            quota
                .check()
                .unwrap_err()
                .to_string()
                .starts_with("it woke up more than")
        );
    }
}
