//! Timeouts that distinguish a silent connection from a slow one.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_nats::Statistics;
use tokio::time::sleep;

use super::error::NatsError;
use crate::net::framing::SILENCE_TIMEOUT;
use crate::tasks::Boxed;

/// The maximum wait for a reply on a busy connection.
const MAX_WAIT: Duration = Duration::from_secs(30);

/// The traffic from which a connection counts as busy, in bytes per second. Heartbeats alone stay below it.
const BUSY: u64 = 16 << 10;

/// The bytes that have crossed a connection.
pub(crate) struct Traffic {
    statistics: Arc<Statistics>,
    /// Sent bytes whose arrival is confirmed. The socket also accepts bytes that never arrive.
    confirmed: Cell<u64>,
    /// The received bytes up to which a consumer has passed on all its messages.
    consumed: Cell<u64>,
}

impl Traffic {
    pub(crate) const fn new(statistics: Arc<Statistics>) -> Self {
        Self {
            statistics,
            confirmed: Cell::new(0),
            consumed: Cell::new(0),
        }
    }

    /// Counts sent bytes whose arrival NATS has confirmed.
    pub(crate) fn record_confirmed(&self, bytes: usize) {
        self.confirmed.update(|confirmed| confirmed + bytes as u64);
    }

    /// Records that a consumer has passed on all messages that have arrived.
    pub(super) fn record_consumed(&self) {
        self.consumed.set(self.received());
    }

    /// Returns the bytes that have arrived since then.
    pub(super) fn unconsumed(&self) -> u64 {
        self.received().saturating_sub(self.consumed.get())
    }

    fn received(&self) -> u64 {
        self.statistics.in_bytes.load(Ordering::Relaxed)
    }

    /// Waits for a reply. Fails once the traffic has stayed below `BUSY` for [`SILENCE_TIMEOUT`], and after
    /// [`MAX_WAIT`] in any case.
    pub(crate) async fn wait<T>(
        &self,
        reply: impl Future<Output = Result<T, NatsError>>,
    ) -> Result<T, NatsError> {
        let silence: Boxed<'_, NatsError> = Box::pin(self.wait_for_silence());
        tokio::select! {
            biased;
            reply = reply => reply,
            error = silence => Err(error),
        }
    }

    /// Completes when a request has timed out. It counts one-second sleeps, so a suspension of this process counts as
    /// only one second.
    async fn wait_for_silence(&self) -> NatsError {
        let total = || self.received() + self.confirmed.get();
        let mut idle = 0;

        for _ in 0..MAX_WAIT.as_secs() {
            let before = total();
            sleep(Duration::from_secs(1)).await;
            idle = if total() - before < BUSY { idle + 1 } else { 0 };
            if idle == SILENCE_TIMEOUT.as_secs() {
                return NatsError::new(format!("no answer from NATS for {idle} seconds"));
            }
        }
        NatsError::new(format!(
            "no answer from NATS for {} seconds",
            MAX_WAIT.as_secs()
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns true if a reply may take this many seconds, with this many other bytes a second.
    async fn is_awaited(seconds: u64, bytes: usize) -> bool {
        let traffic = Traffic::new(Arc::default());
        let reply = async {
            for _ in 0..2 * seconds {
                traffic.record_confirmed(bytes / 2);
                sleep(Duration::from_millis(500)).await;
            }
            Ok(())
        };
        traffic.wait(reply).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn a_reply_may_be_late_only_behind_other_traffic() {
        assert!(is_awaited(4, 0).await);
        assert!(!is_awaited(6, 1000).await);
        assert!(is_awaited(20, 100_000).await);
        assert!(!is_awaited(40, 100_000).await);
    }
}
