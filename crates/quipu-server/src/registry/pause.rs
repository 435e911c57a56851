//! `CLIENT PAUSE`: commands wait for a while.

use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;

use crate::client::commands::Known;
use crate::client::session::Session;
use crate::clock::steady;
use crate::server::Server;

/// A time that no stop takes, in milliseconds.
const UNTIL_STOP: u64 = 3_600_000;

/// A pause of this site's clients.
#[derive(Clone)]
pub(crate) struct Pause {
    /// The end by the steady clock, in milliseconds.
    end: u64,
    /// True if all commands wait, not only those that write.
    is_for_all: bool,
    /// True if the server stops. Nothing ends such a pause.
    is_final: bool,
    ended: Rc<Notify>,
}

impl Pause {
    /// Returns true after the end.
    pub(crate) fn is_over(&self) -> bool {
        self.end <= steady()
    }

    /// Waits for the end.
    pub(crate) async fn over(self) {
        let rest = Duration::from_millis(self.end.saturating_sub(steady()));
        let _ = timeout(rest, self.ended.notified()).await;
    }
}

impl Server {
    /// Begins a pause, or extends the current one.
    pub(crate) fn pause(&mut self, millis: u64, is_for_all: bool) {
        if self.pause.as_ref().is_some_and(|pause| pause.is_final) {
            return;
        }
        let (end, ended) = (steady().saturating_add(millis), Rc::new(Notify::new()));
        let new = Pause { end, is_for_all, is_final: false, ended };
        self.pause = Some(match self.pause.take().filter(|pause| pause.end > steady()) {
            Some(old) => Pause { end: old.end.max(new.end), is_for_all: old.is_for_all || is_for_all, ..old },
            None => new,
        });
    }

    /// Pauses commands until the server has stopped: those that write, or all. It replaces any other pause.
    pub(crate) fn pause_until_stop(&mut self, is_for_all: bool) {
        let ended = self.pause.take().map(|pause| pause.ended).unwrap_or_default();
        ended.notify_waiters();
        self.pause = Some(Pause { end: steady() + UNTIL_STOP, is_for_all, is_final: true, ended });
    }

    /// Returns true once a stop has paused all commands, and closes the connections.
    pub(crate) fn is_closing(&self) -> bool {
        self.pause.as_ref().is_some_and(|pause| pause.is_final && pause.is_for_all)
    }

    /// Ends the pause.
    pub(crate) fn resume(&mut self) {
        if let Some(pause) = self.pause.take_if(|pause| !pause.is_final) {
            pause.ended.notify_waiters();
        }
    }

    /// Returns true if a command waits for the end of a pause, for the disk, for the right time, or until there is room for what it needs.
    pub(crate) fn is_paused(&mut self, session: &Session, command: Known) -> bool {
        if self.eviction.is_behind && command.spec().may_grow() || self.awaits_clock(command) {
            return true;
        }
        let is_write =
            || command.spec().writes || command.name() == "exec" && session.transaction.may_write();
        if self.is_backlogged.get() && is_write() {
            // The commit ends the backlog, or asks the disk to sync.
            self.changed.notify_one();
            return true;
        }
        let Some(pause) = &self.pause else { return false };
        if pause.is_over() {
            self.pause = None;
            return false;
        }
        // Redis holds up even the command that ends the pause.
        pause.is_for_all && command.name() != "client|unpause" || is_write()
    }
}
