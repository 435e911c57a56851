//! Causal delivery of published messages: a message waits for the writes that its sender had seen.
//!
//! The sender precedes messages with a *stamp*, [`Signal::After`], whenever its version has changed. The receiver
//! must keep reading, because the writes can arrive on the same connection. It therefore holds the messages, and
//! reports their size to a linked sender, where it counts towards [backpressure](super::congestion).
//!
//! A message waits at the receiver. Waiting at the sender would cost a round trip. The message waits for all earlier
//! writes of its site, because applications write and publish on different connections. The cost is that a large write
//! delays unrelated messages.

use std::collections::{BTreeMap, VecDeque};

use quipu_crdt::NodeName;
use quipu_store::Version;

use super::channels::Channels;
use super::congestion::MAX_QUEUE;
use crate::net::signal::Signal;

/// The longest time for which a message waits, in milliseconds. It is then dropped.
pub(crate) const HOLD_TIMEOUT: u64 = 30_000;

/// The approximate memory of a held message without its bytes.
const OVERHEAD: usize = 48;

/// A predicate that returns true if this site has all changes of a version.
pub(crate) type Knows<'a> = &'a dyn Fn(&Version) -> bool;

/// The messages that have arrived before their writes, by the site that has sent them.
#[derive(Default)]
pub(crate) struct HeldMessages {
    /// Each queue begins with a stamp that is not reached yet.
    queues: BTreeMap<NodeName, HeldQueue>,
}

#[derive(Default)]
struct HeldQueue {
    /// The entries in order of arrival, each with its monotonic time.
    entries: VecDeque<(u64, HeldEntry)>,
    memory: usize,
}

enum HeldEntry {
    Stamp(Version),
    /// A published message or a barrier.
    Message(Vec<u8>),
}

impl HeldMessages {
    /// Receives a stamp, a published message or a barrier. Returns a message or barrier that need not wait. A stamp
    /// is never returned.
    ///
    /// # Errors
    /// A message for which there is no room, or a corrupt stamp.
    pub(crate) fn receive(
        &mut self,
        from: NodeName,
        message: Vec<u8>,
        knows: Knows<'_>,
        now: u64,
    ) -> Result<Option<Vec<u8>>, Vec<u8>> {
        if let Some(Signal::After { version, .. }) = Signal::decode(&message) {
            let Ok(version) = Version::decode(version) else {
                return Err(message);
            };
            if self.queues.contains_key(&from) || !knows(&version) {
                self.queues
                    .entry(from)
                    .or_default()
                    .push_stamp(version, now);
            }
            return Ok(None);
        }

        match self.queues.get_mut(&from) {
            None => Ok(Some(message)),
            Some(queue) if queue.memory >= MAX_QUEUE => Err(message),
            Some(queue) => {
                queue.memory += OVERHEAD + message.len();
                queue.entries.push_back((now, HeldEntry::Message(message)));
                Ok(None)
            }
        }
    }

    /// Takes the messages whose writes have arrived, each paired with its sender. The messages of one sender stay in
    /// order.
    pub(crate) fn release(&mut self, knows: Knows<'_>) -> Vec<(NodeName, Vec<u8>)> {
        let waits =
            |entry: &HeldEntry| matches!(entry, HeldEntry::Stamp(version) if !knows(version));
        let mut released = Vec::new();
        for (from, queue) in &mut self.queues {
            while let Some((_, entry)) = queue.entries.pop_front_if(|(_, entry)| !waits(entry)) {
                if let HeldEntry::Message(message) = entry {
                    queue.memory -= OVERHEAD + message.len();
                    released.push((*from, message));
                }
            }
        }

        self.queues.retain(|_, queue| !queue.entries.is_empty());
        released
    }

    /// Drops the messages that have waited for [`HOLD_TIMEOUT`], and disconnects their subscribers. Returns the senders
    /// of those messages.
    pub(crate) fn expire(&mut self, now: u64, channels: &Channels) -> Vec<NodeName> {
        let Some(until) = now.checked_sub(HOLD_TIMEOUT) else {
            return Vec::new();
        };

        let mut senders = Vec::new();
        for (from, queue) in &mut self.queues {
            if queue.drop_until(until, channels) {
                senders.push(*from);
            }
        }
        senders
    }

    /// Drops the messages of a site whose link has broken, and disconnects their subscribers. The site may have
    /// crashed, and lost their writes.
    pub(crate) fn discard(&mut self, from: NodeName, channels: &Channels) {
        if let Some(mut queue) = self.queues.remove(&from) {
            queue.drop_until(u64::MAX, channels);
        }
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.queues.is_empty()
    }

    /// Returns the memory of one site's messages, in bytes.
    pub(crate) fn memory_of(&self, from: NodeName) -> usize {
        self.queues.get(&from).map_or(0, |queue| queue.memory)
    }

    pub(crate) fn memory(&self) -> usize {
        self.queues.values().map(|queue| queue.memory).sum()
    }
}

impl HeldQueue {
    fn push_stamp(&mut self, version: Version, now: u64) {
        // Replace a stamp that no message follows. If its sender has restarted, its writes may never arrive.
        self.entries
            .pop_back_if(|(_, entry)| matches!(entry, HeldEntry::Stamp(_)));
        self.entries.push_back((now, HeldEntry::Stamp(version)));
    }

    /// Drops the messages that arrived up to a time, and disconnects their subscribers. True if there were any.
    fn drop_until(&mut self, until: u64, channels: &Channels) -> bool {
        let before = self.memory;
        let mut stamp = None;
        while let Some((arrival, entry)) =
            self.entries.pop_front_if(|(arrival, _)| *arrival <= until)
        {
            match entry {
                HeldEntry::Stamp(_) => stamp = Some((arrival, entry)),
                HeldEntry::Message(message) => {
                    self.memory -= OVERHEAD + message.len();
                    channels.record_lost(&message, arrival);
                }
            }
        }

        // The latest stamp also applies to later messages, until another one follows.
        let has_stamp = matches!(self.entries.front(), Some((_, HeldEntry::Stamp(_))));
        if !has_stamp && let Some(stamp) = stamp {
            self.entries.push_front(stamp);
        }
        self.memory < before
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::{Lattice, ReplicaId};
    use quipu_site::Publication;
    use serde_bytes::Bytes;

    use super::*;

    fn version(changes: u64) -> Version {
        let id = ReplicaId::new("paris".into(), 1);
        Version::up_to(id, changes)
    }

    fn stamp(changes: u64) -> Vec<u8> {
        Signal::After {
            range: 0,
            version: Bytes::new(&version(changes).encode()),
        }
        .encode()
    }

    /// The sender writes and publishes, and the writes arrive at random times, sometimes too late.
    #[test]
    fn no_message_overtakes_a_write_or_another_message() {
        let from = NodeName::new("paris");
        let channels = Channels::default();

        for seed in 0..200 {
            let mut rng = fastrand::Rng::with_seed(seed);
            let mut held = HeldMessages::default();
            let mut written = 0;
            let mut stamped = 0;
            let mut arrived = 0;
            let mut now = 0;
            // The number of writes before each message, and the latest delivered message.
            let mut causes = Vec::new();
            let mut latest = None;
            let mut has_lost = false;

            for step in 0..=60 {
                let mut delivered = Vec::new();
                match if step == 60 { 0 } else { rng.u8(..8) } {
                    0 => {
                        arrived = if step == 60 {
                            written
                        } else {
                            rng.u64(arrived..=written)
                        }
                    }
                    1 | 2 => written += 1,
                    3 => now += rng.u64(..HOLD_TIMEOUT / 2),
                    _ => {
                        let message =
                            Publication::new(b"news", &causes.len().to_le_bytes()).encode();
                        causes.push(written);
                        let is_new = std::mem::replace(&mut stamped, written) != written;
                        for message in is_new.then(|| stamp(written)).into_iter().chain([message]) {
                            let knows = |needed: &_| version(arrived).includes(needed);
                            delivered.extend(held.receive(from, message, &knows, now).unwrap());
                        }
                    }
                }

                has_lost |= !held.expire(now, &channels).is_empty();
                let released = held.release(&|needed| version(arrived).includes(needed));
                for message in delivered
                    .into_iter()
                    .chain(released.into_iter().map(|(_, message)| message))
                {
                    let payload = Publication::decode(&message).unwrap().payload;
                    let number = usize::from_le_bytes(payload.try_into().unwrap());
                    assert!(
                        causes[number] <= arrived,
                        "seed {seed}: a message has overtaken a write"
                    );
                    let next = latest.replace(number).map_or(0, |latest| latest + 1);
                    assert!(number == next || has_lost && number > next, "seed {seed}");
                }
            }

            assert!(
                held.is_empty() && (has_lost || latest == causes.len().checked_sub(1)),
                "seed {seed}"
            );
        }
    }

    #[test]
    fn a_full_queue_refuses_messages_until_they_have_expired() {
        let from = NodeName::new("paris");
        let mut held = HeldMessages::default();

        assert_eq!(held.receive(from, stamp(1), &|_| false, 0), Ok(None));
        assert_eq!(
            held.receive(from, vec![0; MAX_QUEUE], &|_| false, 0),
            Ok(None)
        );
        assert_eq!(held.receive(from, vec![0], &|_| false, 0), Err(vec![0]));
        assert_eq!(held.expire(HOLD_TIMEOUT, &Channels::default()), [from]);
        assert_eq!(
            held.receive(from, vec![0], &|_| false, HOLD_TIMEOUT),
            Ok(None)
        );
    }
}
