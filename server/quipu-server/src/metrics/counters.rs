//! The counters of the whole server.

/// The counts since the start, or since `CONFIG RESETSTAT`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    pub(crate) commands: u64,
    /// Commands that ended in a panic.
    pub(crate) panics: u64,
    /// Connections to the shared log that have failed after they had worked.
    pub(crate) shared_log_failures: u64,
    /// Bytes of the site's messages to other sites, such as frames and heartbeats. Pub/Sub does not count.
    pub(crate) sent_to_sites: u64,
    /// Bytes of commands and replies.
    pub(crate) input: u64,
    pub(crate) output: u64,
    /// The peak of the used memory, in bytes.
    pub(crate) peak: u64,
    pub(crate) rates: Rates,
}

/// Three rates per second, in this order: commands, input bytes and output bytes.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rates {
    latest: [u64; 3],
    /// The time of the latest measurement in milliseconds, and the counts at that time.
    measured: (u64, [u64; 3]),
}

impl Rates {
    pub(crate) const fn latest(&self) -> [u64; 3] {
        self.latest
    }

    /// Measures the rates from the totals, once a second. Returns true if it has done so.
    pub(crate) fn measure(&mut self, now: u64, totals: [u64; 3]) -> bool {
        let (since, before) = self.measured;
        let is_due = now >= since + 1000;
        if is_due {
            self.latest =
                std::array::from_fn(|at| (totals[at] - before[at]) * 1000 / (now - since));
            self.measured = (now, totals);
        }
        is_due
    }
}

/// The counts of the HTTP API since the start.
#[derive(Clone, Debug, Default)]
pub(crate) struct HttpCounters {
    /// The open event streams.
    pub(crate) streams: u64,
    /// The open WebSocket connections.
    pub(crate) sockets: u64,
    pub(crate) event_bytes: u64,
    /// The requests that were refused with each code of [`Self::REJECTION_CODES`].
    pub(crate) rejections: [u64; Self::REJECTION_CODES.len()],
}

impl HttpCounters {
    /// The codes of the errors that access tokens, limits and CRDT states cause.
    pub(crate) const REJECTION_CODES: [&str; 7] = [
        "BADSTATE",
        "BADTOKEN",
        "EXPIRED",
        "NOPERM",
        "RATELIMIT",
        "REMOVED",
        "TOOLARGE",
    ];

    /// Counts a request that failed with one of the `REJECTION_CODES`. Ignores other codes.
    pub(crate) fn record_error(&mut self, code: &str) {
        if let Some(at) = Self::REJECTION_CODES
            .iter()
            .position(|known| *known == code)
        {
            self.rejections[at] += 1;
        }
    }
}
