//! `CLIENT PAUSE`, which suspends writes or all commands for some time. A shutdown uses the same mechanism.

use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use crate::clock::monotonic;

/// The duration of the pause during a shutdown, in milliseconds. No shutdown takes that long.
const UNTIL_STOP: u64 = 3_600_000;

/// The pause of this site's clients.
#[derive(Clone, Default)]
pub(crate) struct Pause {
    /// The end by the monotonic clock, in milliseconds.
    end: Option<u64>,
    /// True if all commands wait, not only those that write.
    is_for_all: bool,
    /// True during a shutdown. Clients cannot end or change such a pause.
    is_final: bool,
    ended: Rc<Notify>,
}

impl Pause {
    #[inline]
    pub(crate) fn is_active(&self) -> bool {
        self.end.is_some_and(|end| end > monotonic())
    }

    /// Returns true if a pause has begun, and [`Pause::tick`] has not noticed its end. This reads no clock.
    #[inline]
    pub(crate) const fn may_be_active(&self) -> bool {
        self.end.is_some()
    }

    /// Returns true if commands that only read wait, too.
    pub(crate) const fn is_for_all(&self) -> bool {
        self.is_for_all
    }

    /// Returns true in the last phase of a shutdown, in which all commands are paused and connections are closed.
    pub(crate) const fn is_closing(&self) -> bool {
        self.is_final && self.is_for_all
    }

    /// Returns the number of clients that [wait](Self::wait_until_over). Each holds a copy of the pause.
    pub(crate) fn waiting_clients(&self) -> usize {
        if self.is_active() {
            Rc::strong_count(&self.ended) - 1
        } else {
            0
        }
    }

    /// Forgets a pause that is over.
    pub(crate) fn tick(&mut self) {
        self.end.take_if(|end| *end <= monotonic());
    }

    /// Begins a pause, or extends the current one. It never shortens or weakens a pause, and does nothing during a
    /// shutdown.
    pub(crate) fn extend(&mut self, millis: u64, is_for_all: bool) {
        if !self.is_final {
            self.is_for_all = is_for_all || (self.is_for_all && self.is_active());
            self.end = self.end.max(Some(monotonic().saturating_add(millis)));
        }
    }

    /// Pauses commands until the server has stopped: those that write, or all. It replaces any other pause.
    pub(crate) fn until_stop(&mut self, is_for_all: bool) {
        self.ended.notify_waiters();
        self.end = Some(monotonic() + UNTIL_STOP);
        self.is_for_all = is_for_all;
        self.is_final = true;
    }

    /// Ends the pause, unless the server is stopping.
    pub(crate) fn resume(&mut self) {
        if !self.is_final {
            self.end = None;
            self.ended.notify_waiters();
        }
    }

    /// Waits until the pause expires, is resumed, or is replaced by that of a shutdown. This copy does not see a later
    /// extension, so the caller must check the pause again.
    pub(crate) async fn wait_until_over(self) {
        let rest = Duration::from_millis(self.end.unwrap_or(0).saturating_sub(monotonic()));
        let _ = timeout(rest, self.ended.notified()).await;
    }
}
