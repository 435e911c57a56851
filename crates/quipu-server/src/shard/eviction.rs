//! Making room when memory is full: removing keys, if there is a policy for that, and refusing commands otherwise.
//!
//! Keys are removed before commands are executed, for a short time. If that does not suffice, a task goes on between the turns of
//! the clients. Commands that need memory wait for it, and all others are executed. They also wait while another thread frees
//! removed content.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quipu_site::{Input, Refusal};
use quipu_store::Policy;
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::sleep;

use crate::clock;
use crate::logging::Level;
use crate::server::Server;
use crate::shard::Handle;
use crate::status::memory::used_memory;

/// Time after which clients get their turn.
const SHARE: Duration = Duration::from_micros(500);

const MINUTE: u64 = 60_000;

/// Number of keys after which the clock is read.
const SOME: usize = 16;

/// The progress in making room.
#[derive(Default)]
pub(crate) struct Eviction {
    /// True while too much memory is used, and more will soon be free.
    pub(crate) is_behind: bool,
    /// Wakes the task that goes on.
    wake: Rc<Notify>,
    /// The time at which the operator was told that memory is full.
    told: Option<u64>,
    /// Other threads hold clones of this while they free large removed content.
    freeing: Arc<()>,
}

impl Eviction {
    /// Lets the task look soon. A transaction that has changed the limit ends before.
    pub(crate) fn look_soon(&self) {
        self.wake.notify_one();
    }
}

/// The result of removing keys.
#[derive(PartialEq, Eq)]
enum Room {
    Enough,
    /// More keys can be removed, or removed ones are being freed.
    NotYet,
    /// No key may be removed.
    Full,
}

impl Server {
    /// Makes room for the next commands.
    #[inline]
    pub(crate) fn make_room(&mut self) {
        if self.config.max_memory > 0 && self.config.allocated.is_some() {
            self.measure_memory();
        }
    }

    /// Removes keys if more memory is used than allowed. Refuses commands that need memory if none can be removed.
    pub(crate) fn measure_memory(&mut self) {
        self.stats.peak = self.stats.peak.max(used_memory(self));
        if self.has_script() || self.site.is_loading() {
            return;
        }
        self.free_lazily();
        // Another thread can end between the two looks, so their order matters.
        let room = match (self.is_freeing(), self.is_over()) {
            (_, false) => Room::Enough,
            (true, true) => Room::NotYet,
            (false, true) => self.watch("eviction-cycle", Self::evict),
        };
        self.eviction.is_behind = room == Room::NotYet;
        if self.eviction.is_behind {
            self.eviction.look_soon();
        }
        let is_full = room == Room::Full;
        if is_full != self.is_full() {
            self.step(Input::Full(is_full));
            self.report_full(is_full);
        }
    }

    /// Returns true if memory was full, and the commands since then have made room.
    #[cold]
    pub(crate) fn has_new_room(&mut self) -> bool {
        self.is_full() && {
            self.measure_memory();
            !self.is_full()
        }
    }

    fn is_full(&self) -> bool {
        self.site.refusal(true) == Some(Refusal::Full)
    }

    /// Tells the operator that commands are refused, at most once a minute.
    fn report_full(&mut self, is_full: bool) {
        let now = clock::steady();
        if is_full && self.eviction.told.is_none_or(|told| told + MINUTE < now) {
            self.eviction.told = Some(now);
            self.logger.log(Level::Warning, "memory is full: commands that need more memory are refused");
        }
    }

    /// A server that only reads the log of the sites keeps what they have. The buffers of clients have their own limit: if they
    /// counted here, one slow reader would evict keys at all sites.
    fn is_over(&self) -> bool {
        let max = if self.site.only_reads() { 0 } else { self.config.max_memory };
        max > 0 && used_memory(self).saturating_sub(self.budget.total()) > max
    }

    fn evict(&mut self) -> Room {
        // A snapshot needs its memory only for a while, and an evicted key is gone at all sites.
        if self.site.store.policy().0 == Policy::None || self.site.is_receiving_snapshot() {
            return Room::Full;
        }
        if self.wal.disk().has_problem() {
            // The log could not take the removals. Writes are refused for that reason.
            return Room::Enough;
        }
        // The commit writes the removals.
        self.changed.notify_one();
        let begin = clock::instant();
        while begin.elapsed() < SHARE && !self.holds_eviction() {
            for _ in 0..SOME {
                let Some(name) = self.site.store.evict() else { return Room::Full };
                self.report_evicted(&name);
                self.free_lazily();
                if !self.is_over() {
                    return Room::Enough;
                }
            }
        }
        Room::NotYet
    }

    /// Returns true while keys stay, although too much memory is used: some is being freed, or clients are paused, as in Redis.
    fn holds_eviction(&self) -> bool {
        self.is_freeing() || self.pause.as_ref().is_some_and(|pause| !pause.is_over())
    }

    /// Returns true while other threads free large removed content.
    pub(crate) fn is_freeing(&self) -> bool {
        Arc::strong_count(&self.eviction.freeing) > 1
    }

    /// Frees large removed content in a thread of its own: millions of keys take seconds.
    pub(crate) fn free_lazily(&mut self) {
        let lazy_free = self.site.store.take_lazy_free();
        if !lazy_free.is_empty() {
            let freeing = Arc::clone(&self.eviction.freeing);
            std::thread::spawn(move || {
                drop(lazy_free);
                drop(freeing);
            });
        }
    }
}

/// Goes on making room between the turns of clients.
pub(crate) async fn make_room(server: Rc<Handle>) {
    let wake = Rc::clone(&server.borrow().eviction.wake);
    loop {
        wake.notified().await;
        if server.borrow().holds_eviction() {
            sleep(Duration::from_millis(2)).await;
        } else {
            yield_now().await;
        }
        server.borrow_mut().measure_memory();
    }
}
