//! The deadline of one call, and the meaning of a timeout.

use std::future::Future;
use std::time::Duration;

use quipu_node::KvError;
use tokio::time::{Instant, timeout_at};

/// The time by which a call must end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Deadline(Instant);

impl Deadline {
    /// A deadline after `duration`, from now on.
    pub(crate) fn after(duration: Duration) -> Self {
        Self(Instant::now() + duration)
    }

    /// Runs a step that precedes the sending of any change. A timeout is [`KvError::Refused`]: the call did not
    /// happen.
    pub(crate) async fn before_sending<T>(
        self,
        step: impl Future<Output = Result<T, KvError>>,
    ) -> Result<T, KvError> {
        let timed_out = || KvError::Refused("timed out before the change was sent".into());
        timeout_at(self.0, step)
            .await
            .unwrap_or_else(|_| Err(timed_out()))
    }

    /// Runs a step that sends a request and waits for its reply. A timeout is [`KvError::Unknown`].
    pub(crate) async fn while_sending<T>(
        self,
        step: impl Future<Output = Result<T, KvError>>,
    ) -> Result<T, KvError> {
        let timed_out = || KvError::Unknown("timed out while waiting for the answer".into());
        timeout_at(self.0, step)
            .await
            .unwrap_or_else(|_| Err(timed_out()))
    }

    /// True if a wait of this length would still end in time.
    pub(crate) fn allows(self, duration: Duration) -> bool {
        Instant::now() + duration < self.0
    }

    /// Waits until the deadline has passed.
    pub(crate) async fn wait(self) {
        tokio::time::sleep_until(self.0).await;
    }
}
