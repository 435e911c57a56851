//! Flow control: the limit on a link's unacknowledged bytes.
//!
//! Sockets and proxies buffer megabytes, which is many seconds on a slow link. A request cannot overtake those bytes.
//! The window therefore admits only [`MIN_WINDOW`] plus what the link delivered in the last two round trips and
//! [`SLACK`].

use std::collections::VecDeque;

/// Bytes that may always be in flight.
const MIN_WINDOW: u64 = 128 << 10;

const MAX_WINDOW: u64 = 32 << 20;

/// The intended queueing delay on a saturated link, in milliseconds.
const SLACK: u64 = 200;

/// The bytes in flight in one direction. Times are those of the monotonic clock, in milliseconds.
#[derive(Default)]
pub(crate) struct Window {
    sent: u64,
    acked: u64,
    /// The recent acknowledgements: the time of each, and the value of `acked` before it.
    history: VecDeque<(u64, u64)>,
    /// The position and time of the bytes whose round trip is being measured.
    probe: Option<(u64, u64)>,
    min_round_trip: Option<u64>,
    last_progress: u64,
}

impl Window {
    pub(crate) fn new(now: u64) -> Self {
        Self {
            last_progress: now,
            ..Self::default()
        }
    }

    /// Returns the number of bytes sent since the handshake.
    pub(crate) const fn sent(&self) -> u64 {
        self.sent
    }

    /// Returns the time since the other end last acknowledged new bytes.
    pub(crate) const fn stalled_for(&self, now: u64) -> u64 {
        now.saturating_sub(self.last_progress)
    }

    /// Returns the number of bytes that may be sent now.
    pub(crate) fn room(&mut self, now: u64) -> usize {
        self.trim(now);
        let delivered = self
            .history
            .front()
            .map_or(0, |(_, before)| self.acked - before);
        let window = (MIN_WINDOW + delivered).min(MAX_WINDOW);
        let room = window.saturating_sub(self.sent - self.acked);
        usize::try_from(room).unwrap_or(usize::MAX)
    }

    /// Counts sent bytes, and begins to measure their round trip unless a measurement is running.
    pub(crate) fn record_sent(&mut self, bytes: usize, now: u64) {
        self.sent += bytes as u64;
        self.probe.get_or_insert((self.sent, now));
    }

    /// Records that the other end has processed this many bytes since the handshake.
    pub(crate) fn acknowledge(&mut self, received: u64, now: u64) {
        let received = received.min(self.sent);
        if received <= self.acked {
            return;
        }

        if let Some((_, since)) = self.probe.take_if(|(position, _)| *position <= received) {
            self.min_round_trip = Some(self.min_round_trip.unwrap_or(u64::MAX).min(now - since));
        }

        self.trim(now);
        self.history.push_back((now, self.acked));
        self.acked = received;
        self.last_progress = now;
    }

    /// Forgets the acknowledgements that are older than two round trips plus [`SLACK`].
    fn trim(&mut self, now: u64) {
        let horizon = 2 * self.min_round_trip.unwrap_or(0) + SLACK;
        while self
            .history
            .pop_front_if(|(time, _)| *time + horizon < now)
            .is_some()
        {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Saturates a link for ten seconds. Returns its utilization in percent, and the final queueing delay.
    fn saturate(bytes_per_ms: u64, round_trip: usize) -> (u64, u64) {
        let mut window = Window::new(0);
        let mut delivered = vec![0];
        for now in 1..=10_000 {
            let room = window.room(now as u64);
            window.record_sent(room, now as u64);
            delivered.push(window.sent().min(delivered[now - 1] + bytes_per_ms));
            window.acknowledge(delivered[now.saturating_sub(round_trip)], now as u64);
        }
        (
            delivered[10_000] / bytes_per_ms / 100,
            (window.sent() - delivered[10_000]) / bytes_per_ms,
        )
    }

    #[test]
    fn a_link_is_filled_without_a_long_queue() {
        for (bytes_per_ms, round_trip) in [(1000, 1), (1000, 200), (50_000, 150), (1_000_000, 1)] {
            let (percent, delay) = saturate(bytes_per_ms, round_trip);
            assert!(
                percent > 85 && delay < 1000,
                "{bytes_per_ms} {round_trip}: {percent} %, {delay} ms"
            );
        }
    }
}
