//! Published messages on links: backpressure on publishers, and the cases in which a message is dropped.
//!
//! The size of a link's Pub/Sub queue decides:
//!
//! | from | effect |
//! |---|---|
//! | [`BUSY`] | Messages without a known subscriber at the other site are not sent. |
//! | [`FULL`] | Commands that can publish wait. If the link is stalled, messages are dropped instead. |
//! | [`OVERLOADED`] | Such commands also wait at other sites, which could forward them to this one. |
//! | [`MAX_QUEUE`] | Messages are dropped. Only a single script or transaction that publishes this much gets here. |

use std::rc::Rc;

use quipu_site::{Class, Message};
use serde_bytes::Bytes;
use tokio::sync::{Mutex, Notify};
use tokio::time::sleep;

use crate::client::commands::Known;
use crate::client::session::Session;
use crate::clock::steady;
use crate::pubsub::channels::Channels;
use crate::replication::handshake::Link;
use crate::server::Server;
use crate::shard::Handle;

const BUSY: usize = 1 << 20;
pub(crate) const FULL: usize = 8 << 20;
const OVERLOADED: usize = 16 << 20;
pub(crate) const MAX_QUEUE: usize = 64 << 20;

/// The state of all queues of published messages.
#[derive(Default)]
pub(crate) struct Congestion {
    /// True if a queue of this server is full.
    is_full: bool,
    /// True if other sites should hold back what they could forward to this one.
    pub(crate) is_overloaded: bool,
    /// True if another site has asked for that.
    is_overloaded_elsewhere: bool,
    /// Waiting publishers hold this in turn, so that a fast one cannot starve the others.
    line: Rc<Mutex<()>>,
    /// Wakes the first in line.
    room: Rc<Notify>,
}

impl Congestion {
    /// Returns true if some commands may have to wait.
    #[inline]
    pub(crate) const fn is_any(&self) -> bool {
        self.is_full || self.is_overloaded_elsewhere
    }
}

impl Link {
    pub(crate) const fn is_full(&self) -> bool {
        self.queues.memory_of(Class::PubSub) >= FULL
    }

    const fn holds_publishers(&self) -> bool {
        self.is_full() && !self.is_stalled
    }

    /// Returns true if a message on a channel should be queued. Accounts for it if it is dropped.
    pub(crate) fn admits(&mut self, channel: &[u8], channels: &Channels) -> bool {
        let queued = self.queues.memory_of(Class::PubSub);
        if queued >= BUSY && !self.subscribers.may_receive(channel) {
            return false;
        }
        let has_room = queued < if self.is_stalled { FULL } else { MAX_QUEUE };
        if !has_room {
            channels.count_dropped(1);
            self.missed.note(channel, steady());
        }
        has_room
    }

    /// Queues a message of the Pub/Sub class. Subscribers that have missed an earlier one are disconnected before it arrives.
    pub(crate) fn push_published(&mut self, message: Vec<u8>) {
        self.push_missed();
        self.queues.push(Class::PubSub, message);
        self.wake.notify_one();
    }

    pub(crate) fn push_missed(&mut self) {
        if let Some(signal) = self.missed.take(steady).filter(|_| self.has_signals) {
            self.queues.push(Class::PubSub, signal);
        }
    }
}

impl Server {
    /// Sends a published message to the other sites.
    pub(crate) fn publish_on_links(&mut self, channel: &[u8], payload: &[u8]) {
        let message = Message::Published { channel: Bytes::new(channel), payload: Bytes::new(payload) };
        for link in self.shard.links.values_mut() {
            if link.admits(channel, &self.channels) {
                link.push_published(message.encode());
            }
        }
        self.miss_at_unlinked(channel);
        self.update_congestion();
    }

    /// Accounts for a published message that the sites without a link do not get.
    pub(crate) fn miss_at_unlinked(&mut self, channel: &[u8]) {
        for ended in self.shard.ended_links.values_mut() {
            ended.missed.note(channel, steady());
            self.channels.count_dropped(u64::from(ended.subscribers.receivers_of(channel) > 0));
        }
    }

    /// Disconnects the subscribers that have missed a message. The arguments are those of `Signal::Dropped`.
    pub(crate) fn disconnect_missed(&self, channels: Vec<(&Bytes, u64)>, unlisted: Option<u64>) {
        let now = steady();
        for (channel, age) in channels {
            self.channels.disconnect(Some(channel), now.saturating_sub(age));
        }
        if let Some(age) = unlisted {
            self.channels.disconnect(None, now.saturating_sub(age));
        }
    }

    /// Recomputes the congestion. Call this whenever a queue of published messages has grown or shrunk.
    pub(crate) fn update_congestion(&mut self) {
        let (mut is_full, mut is_overloaded, mut is_overloaded_elsewhere) = (false, false, false);
        for link in self.shards().flat_map(|shard| shard.links.values()) {
            is_full |= link.holds_publishers();
            is_overloaded |= link.holds_publishers() && link.queues.memory_of(Class::PubSub) >= OVERLOADED;
            is_overloaded_elsewhere |= link.is_overloaded;
        }
        for feed in self.feeds().filter(|feed| feed.holds_publishers()) {
            (is_full, is_overloaded) = (true, is_overloaded || feed.memory() >= OVERLOADED);
        }
        let congestion = &mut self.congestion;
        if congestion.is_full && !is_full {
            congestion.room.notify_waiters();
        }
        (congestion.is_full, congestion.is_overloaded) = (is_full, is_overloaded);
        congestion.is_overloaded_elsewhere = is_overloaded_elsewhere;
    }

    /// Returns true if a command must [wait](wait_for_room) because it can publish.
    #[cold]
    pub(crate) fn throttles(&self, session: &Session, command: Known, args: &[&[u8]]) -> bool {
        let must_wait = match command.name() {
            "exec" => session.transaction.commands().any(|(command, args)| self.may_publish(*command, args)),
            _ if session.transaction.is_open() => false,
            "publish" => self.congestion.is_full && !self.bypasses_full_queues(args[1]),
            _ => self.may_publish(command, args),
        };
        session.client.is_throttled.set(must_wait);
        must_wait
    }

    /// Returns true if the full queues are those of links, and their sites have no subscribers of a channel.
    fn bypasses_full_queues(&self, channel: &[u8]) -> bool {
        let mut full = self.links.values().filter(|link| link.holds_publishers()).peekable();
        !self.feeds().any(crate::replication::handshake::Feed::holds_publishers)
            && full.peek().is_some()
            && full.all(|link| !link.subscribers.may_receive(channel))
    }

    /// Returns true for `PUBLISH`, and for a script that mentions it. Other scripts are not held up.
    fn may_publish(&self, command: Known, args: &[impl AsRef<[u8]>]) -> bool {
        let (store, first) = (&self.site.store, args.get(1).map_or(&[][..], AsRef::as_ref));
        let mentions = |text: &[u8]| text.windows(7).any(|arg| arg.eq_ignore_ascii_case(b"publish"));
        let is_in_source = match command.name() {
            "publish" => return true,
            "eval" | "eval_ro" => mentions(first),
            "evalsha" | "evalsha_ro" => store.script_text(first).is_some_and(mentions),
            "fcall" | "fcall_ro" => store.function_code(first).is_some_and(mentions),
            _ => return false,
        };
        is_in_source || args.iter().any(|arg| arg.as_ref().eq_ignore_ascii_case(b"publish"))
    }
}

/// Waits until a throttled command should be tried again. A queue either drains or stalls, and each tick notices the latter.
pub(crate) async fn wait_for_room(server: &Handle) {
    let (line, room, is_elsewhere) = {
        let congestion = &server.borrow().congestion;
        let is_elsewhere = congestion.is_overloaded_elsewhere && !congestion.is_full;
        (Rc::clone(&congestion.line), Rc::clone(&congestion.room), is_elsewhere)
    };
    if is_elsewhere {
        return sleep(5 * crate::replication::handshake::PACE).await;
    }
    let _first = line.lock().await;
    while server.borrow().congestion.is_full {
        room.notified().await;
    }
}
