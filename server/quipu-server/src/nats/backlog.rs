//! The lag of a site behind the shared log.
//!
//! Links share the connection with the log. A backlog delays their heartbeats too, so they cannot show that lag.

/// The age of the data at which a site counts as behind, in milliseconds: five seconds plus the interval between
/// checks.
const MAX_AGE: u64 = 7000;

/// The time without a message after which a site is assumed to be either cut off or caught up, in milliseconds.
const MAX_PAUSE: u64 = 2000;

/// The progress of reading the log over one connection to NATS, a *session*. Times are those of the monotonic clock.
#[derive(Clone, Copy)]
pub(super) struct Backlog {
    /// The site has read everything that the log contained at this time.
    complete_at: u64,
    /// The end position of the log at a later time, and that time. It is replaced only after the site has reached it.
    awaited: Option<(u64, u64)>,
    /// The position of the latest message that was read, and the time at which it came.
    read: Option<(u64, u64)>,
}

impl Backlog {
    pub(super) const fn new(now: u64) -> Self {
        Self {
            complete_at: now,
            awaited: None,
            read: None,
        }
    }

    /// Records the end of the log, from the reply to a request that was sent at `requested_at`. Ignores it while
    /// an earlier end is still awaited.
    pub(super) fn record_end(&mut self, position: u64, requested_at: u64) {
        self.awaited.get_or_insert((position, requested_at));
        self.advance();
    }

    pub(super) fn record_read(&mut self, position: u64, now: u64) {
        self.read = Some((position, now));
        self.advance();
    }

    /// Moves `complete_at` forward if the awaited position has been read.
    fn advance(&mut self) {
        // A session that has read nothing has begun at the end.
        let is_reached =
            |(end, _): &mut (u64, u64)| self.read.is_none_or(|(position, _)| position >= *end);
        if let Some((_, requested_at)) = self.awaited.take_if(is_reached) {
            self.complete_at = requested_at;
        }
    }

    /// Returns true while old messages keep arriving. A site that receives nothing does not count as behind, because a
    /// partition must not stop local commands.
    pub(super) fn is_behind(&self, now: u64) -> bool {
        now.saturating_sub(self.complete_at) > MAX_AGE
            && self
                .read
                .is_some_and(|(_, at)| now.saturating_sub(at) < MAX_PAUSE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_site_is_behind_while_it_reads_what_is_old() {
        let mut progress = Backlog::new(0);
        progress.record_read(10, 1000);
        progress.record_end(100, 2000);
        progress.record_read(50, 7000);
        assert!(!progress.is_behind(7000) && progress.is_behind(7001));

        // The end that it reaches is old by then.
        progress.record_end(200, 8000);
        progress.record_read(150, 10_000);
        assert!(progress.is_behind(10_000));

        progress.record_end(200, 11_000);
        progress.record_read(200, 11_500);
        assert!(!progress.is_behind(11_500));
    }

    #[test]
    fn a_site_that_is_cut_off_is_not_behind() {
        let mut progress = Backlog::new(0);
        progress.record_read(10, 1000);
        progress.record_end(100, 2000);
        assert!(!progress.is_behind(60_000));
    }
}
