//! A timeout that adapts to the store's round-trip time.

use std::time::Duration;

/// The shortest timeout. A busy machine may delay a message that long even if the store is close.
const MIN_TIMEOUT: Duration = Duration::from_millis(200);

/// The timeout for RPCs to the store, derived from the round-trip times that this node has measured.
#[derive(Debug)]
pub(in crate::nodes::counters) struct AdaptiveTimeout {
    /// The longest timeout.
    max: Duration,
    /// The moving average of round-trip times.
    average: Option<Duration>,
    /// True if the last RPC had no answer: it was lost, or answers have become slower.
    has_timed_out: bool,
}

impl AdaptiveTimeout {
    pub(in crate::nodes::counters) const fn new(max: Duration) -> Self {
        Self {
            max,
            average: None,
            has_timed_out: false,
        }
    }

    /// Records the round-trip time of an answered RPC.
    pub(in crate::nodes::counters) fn record_answer(&mut self, round_trip: Duration) {
        self.average = Some(match self.average {
            Some(average) => (average * 7 + round_trip) / 8,
            None => round_trip,
        });
        self.has_timed_out = false;
    }

    /// Records an RPC without an answer.
    pub(in crate::nodes::counters) const fn record_timeout(&mut self) {
        self.has_timed_out = true;
    }

    /// The timeout of the next RPC: five round trips plus [`MIN_TIMEOUT`], up to `max`. It is `max` before the first
    /// answer and after a timeout.
    pub(in crate::nodes::counters) fn current(&self) -> Duration {
        match self.average {
            Some(average) if !self.has_timed_out => (MIN_TIMEOUT + average * 5).min(self.max),
            _ => self.max,
        }
    }

    /// The average round-trip time; zero before the first answer.
    pub(in crate::nodes::counters) fn average(&self) -> Duration {
        self.average.unwrap_or_default()
    }
}
