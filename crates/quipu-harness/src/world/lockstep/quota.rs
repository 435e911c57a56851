//! The limits on a node's activity in one second of virtual time.
//!
//! Computation takes no virtual time. Without limits, a node that keeps sending or waking up would stop the clock and
//! fill the memory.

use quipu_node::Time;

/// Maximum number of steps: messages received and timers fired.
const STEPS_MAX: usize = 50_000;

/// Maximum number of lines on stdout.
const LINES_MAX: usize = 50_000;

/// Maximum size of stdout and stderr together.
const BYTES_MAX: usize = 128 << 20;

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

    /// Describes the limit that the node has exceeded, if any.
    pub(super) fn excess(&self) -> Option<String> {
        let (what, hint) = if self.lines > LINES_MAX {
            (
                format!("printed more than {LINES_MAX} lines on stdout"),
                "does it send messages in an endless loop?",
            )
        } else if self.bytes > BYTES_MAX {
            (
                format!("printed more than {} MiB", BYTES_MAX >> 20),
                "does it print in an endless loop?",
            )
        } else if self.steps > STEPS_MAX {
            (
                format!("woke up more than {STEPS_MAX} times"),
                "is it flooded with messages, or does it poll?",
            )
        } else {
            return None;
        };
        Some(format!("it {what} within one second; {hint}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_apply_to_each_second() {
        let mut quota = Quota::default();
        for millis in [0, 1000] {
            (0..STEPS_MAX).for_each(|_| quota.count_step(Time::from_millis(millis)));
            assert_eq!(quota.excess(), None);
        }
        quota.count_step(Time::from_millis(1999));
        assert!(quota.excess().unwrap().starts_with("it woke up more than"));
    }
}
