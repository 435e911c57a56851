//! Queues of published messages: backpressure on publishers, and the cases in which a message is dropped.
//!
//! The effect depends on the size of a link's Pub/Sub queue, plus the messages that the other site
//! [holds](super::held):
//!
//! | from this size, in bytes | effect |
//! |---|---|
//! | [`BUSY`] | Messages without a known subscriber at the other site are not sent. |
//! | [`FULL`] | Commands that can publish wait. If the link is stalled, messages are dropped instead. |
//! | [`OVERLOADED`] | Such commands also wait at other sites, which could forward them to this one. |
//! | [`MAX_QUEUE`] | Messages are dropped. Only a single script or transaction that publishes this much gets here. |
//!
//! A queue is *stalled* if its receiver does not read, or if its connection is down.

use std::collections::BTreeMap;
use std::rc::Rc;

use tokio::sync::{Mutex, Notify};

pub(crate) const BUSY: usize = 1 << 20;
pub(crate) const FULL: usize = 8 << 20;
const OVERLOADED: usize = 16 << 20;
pub(crate) const MAX_QUEUE: usize = 64 << 20;

/// The backpressure of some queues.
#[derive(Clone, Copy, Default)]
pub(crate) struct Pressure {
    /// True if a queue is full.
    pub(crate) is_full: bool,
    /// True if other sites should hold back what they could forward to this one.
    pub(crate) is_overloaded: bool,
    /// True if another site has asked this one to hold back what it could forward.
    pub(crate) is_overloaded_elsewhere: bool,
}

impl Pressure {
    /// Returns the backpressure of a queue with this much memory. Publishers do not wait for a stalled one.
    pub(crate) const fn of_queue(memory: usize, is_stalled: bool) -> Self {
        Self {
            is_full: memory >= FULL && !is_stalled,
            is_overloaded: memory >= OVERLOADED && !is_stalled,
            is_overloaded_elsewhere: false,
        }
    }

    /// Returns the combined backpressure of two sets of queues.
    pub(crate) const fn or(self, other: Self) -> Self {
        Self {
            is_full: self.is_full || other.is_full,
            is_overloaded: self.is_overloaded || other.is_overloaded,
            is_overloaded_elsewhere: self.is_overloaded_elsewhere || other.is_overloaded_elsewhere,
        }
    }
}

/// The backpressure of all queues of a server.
#[derive(Default)]
pub(crate) struct Congestion {
    /// The queues of each shard by its range, and those to other servers under `None`.
    parts: BTreeMap<Option<u16>, Pressure>,
    total: Pressure,
    /// A fair queue: waiting publishers take this lock in turn, so that a fast publisher cannot starve the others.
    publisher_queue: Rc<Mutex<()>>,
    /// Wakes the holder of that lock when no queue is full any more.
    room: Rc<Notify>,
}

impl Congestion {
    pub(crate) const fn pressure(&self) -> Pressure {
        self.total
    }

    /// Returns true if some commands may have to wait.
    #[inline]
    pub(crate) const fn is_congested(&self) -> bool {
        self.total.is_full || self.total.is_overloaded_elsewhere
    }

    /// Records the backpressure of a shard's queues, or of those to other servers. Call it after each change.
    pub(super) fn update(&mut self, range: Option<u16>, pressure: Pressure) {
        self.parts.insert(range, pressure);
        let total = self
            .parts
            .values()
            .fold(Pressure::default(), |total, part| total.or(*part));

        if self.total.is_full && !total.is_full {
            self.room.notify_waiters();
        }
        self.total = total;
    }

    /// Returns the lock on which waiting publishers queue up, and the notification that no queue is full any more.
    pub(crate) fn publisher_queue(&self) -> (Rc<Mutex<()>>, Rc<Notify>) {
        (Rc::clone(&self.publisher_queue), Rc::clone(&self.room))
    }
}
