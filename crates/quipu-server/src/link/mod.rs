//! The state of a link, and what outlasts it.

pub(crate) mod chunks;
pub(crate) mod fuzzing;
pub(crate) mod queues;
pub(crate) mod subscribers;
#[cfg(test)]
mod tests;
pub(crate) mod window;

use std::io;
use std::rc::Rc;

use quipu_crdt::NodeName;
use quipu_site::{Backlog, Class, Input, Message, Reason};
use tokio::sync::Notify;

use crate::clock::steady;
use crate::link::chunks::Chunks;
use crate::link::queues::SendQueues;
use crate::link::subscribers::Subscribers;
use crate::link::window::Window;
use crate::logging::Level;
use crate::net::signal::{SIGNALS, Signal};
use crate::pubsub::feed::Feed;
use crate::pubsub::missed::Missed;
use crate::server::Server;
use crate::shard::Handle;

/// The maximum memory of the small messages other than Pub/Sub, in bytes. Beyond it the link ends, and the next one repeats what
/// is still needed. Large messages need no such limit, because the site's machine makes them only for an empty queue.
const MAX_SMALL: usize = 32 << 20;

/// The memory of the request queue from which periodic messages are skipped, in bytes.
const MAX_PERIODIC: usize = 1 << 20;

/// The maximum size of a message to a site that does not know chunks, in bytes.
const MAX_WHOLE: usize = 1 << 30;

/// The time without an acknowledgement after which publishers no longer wait for a link, in milliseconds.
const STALL_TIMEOUT: u64 = 6000;

const STALLED: &str = "the site has read nothing for 6 seconds; published messages for it may be dropped";

/// The time for which the beginning of an interrupted frame is kept, in milliseconds.
const RESUME_TIMEOUT: u64 = 60_000;

/// A connection to another site.
#[expect(clippy::struct_excessive_bools, reason = "they do not depend on each other")]
pub(crate) struct Link {
    pub(crate) subscribers: Subscribers,
    pub(crate) is_encrypted: bool,
    /// False if the other site has said that it does not evict keys.
    pub(crate) may_evict: bool,
    /// The reason for which the link ends.
    pub(crate) end: Option<Reason>,
    pub(crate) has_signals: bool,
    pub(crate) queues: SendQueues,
    pub(crate) window: Window,
    pub(crate) chunks: Chunks,
    pub(crate) missed: Missed,
    /// The memory of the batch that is being written.
    pub(crate) writing: usize,
    /// The number of bytes processed since the handshake, and that number in the latest acknowledgement.
    pub(crate) received: u64,
    pub(crate) acknowledged: u64,
    /// The time of the latest offer of room to the site's machine.
    pub(crate) offered: u64,
    /// Wakes the task that writes.
    pub(crate) wake: Rc<Notify>,
    /// True if the other site is connected but does not read.
    pub(crate) is_stalled: bool,
    /// True if the other site has asked this one to hold back forwarded commands that publish.
    pub(crate) is_overloaded: bool,
    /// True if the other site is stopping, and has sent all published messages.
    pub(crate) is_closing: bool,
    since: u64,
}

/// The remains of a link that has ended.
pub(crate) struct EndedLink {
    /// The subscribers that the site last reported.
    pub(crate) subscribers: Subscribers,
    pub(crate) missed: Missed,
    chunks: Chunks,
    since: u64,
}

impl Link {
    /// Returns the memory of the messages to and from the site, in bytes.
    pub(crate) fn memory(&self) -> usize {
        self.queues.memory() + self.chunks.memory() + self.writing
    }

    /// Returns the classes that have no room for new messages.
    pub(crate) fn backlog(&self) -> Backlog {
        // The site's first messages say what it already has.
        let is_new = self.has_signals && self.received == 0;
        Backlog {
            has_data: is_new || self.queues.has(Class::Data),
            has_requests: self.queues.has(Class::Request),
        }
    }

    pub(crate) fn acknowledge(&mut self, received: u64) {
        self.window.acknowledge(received, steady());
        self.queues.acknowledge(received);
    }

    fn fail(&mut self, text: &str) {
        self.end = Some(Reason { text: text.to_owned(), is_for_both: false });
    }
}

impl EndedLink {
    pub(crate) fn memory(&self) -> usize {
        self.chunks.memory()
    }
}

impl Server {
    /// Adds a link to a site that reads formats up to `newest`. Returns the handle that wakes its writer.
    pub(crate) fn add_link(&mut self, name: NodeName, newest: u8, is_encrypted: bool) -> Rc<Notify> {
        let (has_signals, now, wake) = (newest >= SIGNALS, steady(), Rc::new(Notify::new()));
        let ended = self.ended_links.remove(&name).filter(|_| has_signals);
        let (missed, chunks) = ended.map(|ended| (ended.missed, ended.chunks)).unwrap_or_default();
        let mut queues = SendQueues::new(has_signals);
        if let Some(resume) = chunks.resume() {
            queues.push(Class::Heartbeat, resume.encode());
        }
        let link = Link {
            subscribers: Subscribers::new(&self.channels, newest),
            is_encrypted,
            may_evict: true,
            end: None,
            has_signals,
            queues,
            window: Window::new(now),
            chunks,
            missed,
            writing: 0,
            received: 0,
            acknowledged: 0,
            offered: 0,
            wake: Rc::clone(&wake),
            is_stalled: false,
            is_overloaded: false,
            is_closing: false,
            since: now,
        };
        self.links.insert(name, link);
        wake
    }

    /// Removes a link, and accounts for the published messages that are lost with it in both directions.
    pub(crate) fn remove_link(&mut self, name: NodeName) {
        let Some(link) = self.links.remove(&name) else { return };
        let Link { mut subscribers, queues, mut chunks, mut missed, is_closing, .. } = link;
        let now = steady();
        for message in queues.undelivered() {
            if missed.note_undelivered(message, now).is_some_and(|channel| subscribers.may_receive(channel)) {
                self.channels.count_dropped(1);
            }
        }
        // The other site may have crashed, and could then never say what it has dropped.
        self.channels.end_source(name, !is_closing);
        subscribers.end(is_closing);
        chunks.interrupt();
        self.ended_links.insert(name, EndedLink { subscribers, missed, chunks, since: now });
        self.update_congestion();
        self.step(Input::Unlinked(name));
    }

    /// Queues a message of the site's machine, if the site is linked.
    pub(crate) fn send_to_site(&mut self, name: NodeName, message: Vec<u8>) {
        let Some(link) = self.shard.links.get_mut(&name) else { return };
        let class = Class::of(&message);
        if class == Class::PubSub
            && let Some(Message::Published { channel, .. }) = Message::decode(&message)
        {
            if link.admits(channel, &self.channels) {
                link.push_published(message);
            }
            self.update_congestion();
        } else if !link.has_signals && message.len() > MAX_WHOLE {
            link.fail("a message exceeds 1 GB, which the site's release cannot receive: install the newer Quipu there");
        } else if !(Message::is_periodic(&message) && link.queues.memory_of(class) >= MAX_PERIODIC) {
            link.queues.push(class, message);
        }
    }

    /// Returns the reason for which a link ends, if there is one.
    pub(crate) fn check_link(&mut self, name: NodeName) -> io::Result<()> {
        let end = self.links.get_mut(&name).and_then(|link| link.end.take());
        end.map_or(Ok(()), |reason| Err(crate::replication::handshake::error(reason)))
    }

    /// Applies the timeouts and limits of the links. Each tick calls this.
    pub(crate) fn tend_links(&mut self) {
        let (now, shard) = (steady(), &mut *self.shard);
        for (name, link) in &mut shard.links {
            let is_stalled = link.window.stalled_for(now) >= STALL_TIMEOUT;
            if is_stalled && !link.is_stalled {
                shard.logger.log(Level::Warning, format!("link to {name}: {STALLED}"));
            }
            link.is_stalled = is_stalled;
            if link.queues.small_memory() > MAX_SMALL {
                link.fail("the site does not read its messages");
            }
            if now - link.since >= RESUME_TIMEOUT {
                link.chunks.drop_interrupted();
            }
        }
        for ended in shard.ended_links.values_mut().filter(|ended| now - ended.since >= RESUME_TIMEOUT) {
            ended.chunks.drop_interrupted();
        }
        if !self.ended_links.is_empty() && !self.has_script() && !self.site.is_loading() {
            let members = self.site.members();
            for (_, ended) in
                self.ended_links.iter_mut().filter(|(name, _)| !members.contains_key(name.as_str()))
            {
                ended.subscribers.end(true);
            }
        }
        self.update_congestion();
    }

    /// Restarts the silence of all linked sites, after a time in which this site has not read its links.
    pub(crate) fn excuse_silence(&mut self) {
        self.set_time();
        let shard = &mut *self.shard;
        shard.links.keys().for_each(|name| shard.site.note_alive(*name));
    }

    /// Returns the memory of the messages to and from other sites, in bytes.
    pub(crate) fn link_memory(&self) -> usize {
        let links =
            self.links.values().map(Link::memory).chain(self.ended_links.values().map(EndedLink::memory));
        links.chain(self.feeds().map(Feed::memory)).sum()
    }
}

/// Tells the linked sites that this one stops, after the published messages that still wait. Returns once they have acknowledged
/// that, or after a timeout.
pub(crate) async fn close_all(server: &Handle) {
    /// The time limits for all links, and for a link without progress, in milliseconds.
    const TIMEOUT: u64 = 10_000;
    const IDLE_TIMEOUT: u64 = 500;
    for link in server.borrow_mut().links.values_mut().filter(|link| link.has_signals) {
        link.push_published(Signal::Closing.encode());
    }
    let begin = steady();
    let is_draining = |link: &Link| {
        link.queues.memory_of(Class::PubSub) > 0 && link.window.stalled_for(steady()) < IDLE_TIMEOUT
    };
    let has_more =
        |server: &Server| server.links.values().any(is_draining) || server.feeds().any(Feed::is_draining);
    while steady() - begin < TIMEOUT && has_more(&server.borrow()) {
        tokio::time::sleep(crate::replication::handshake::PACE).await;
    }
    let server = server.borrow();
    for (name, link) in &server.links {
        let is_published =
            |message: &&[u8]| matches!(Message::decode(message), Some(Message::Published { .. }));
        let count = link.queues.undelivered().filter(is_published).count();
        if count > 0 {
            server
                .logger
                .log(Level::Warning, format!("the stop drops up to {count} published messages for {name}"));
        }
    }
}
