//! The network between the sites, and its faults.
//!
//! A *cut* is a direction of a link that drops all messages. *Sabotage* changes or drops messages to violate an
//! assumption of the protocol on purpose. The *class* is the fault class of the run.

use quipu_crdt::NodeName;
use quipu_site::{Input, Message};

use crate::world::World;

/// The messages that one direction of a link holds back, in order.
#[derive(Default)]
pub(crate) struct Delay {
    /// The time at which the messages are released.
    pub(crate) until: u64,
    pub(crate) messages: Vec<Vec<u8>>,
}

impl World {
    /// Holds the messages of one direction back for some milliseconds.
    pub(crate) fn delay(&mut self, from: usize, to: usize, millis: u64) {
        self.trace(|| format!("messages from s{from} to s{to} wait for {millis} ms"));
        let delay = self.delays.entry((from, to)).or_default();
        delay.until = self.now + millis;
        let in_flight = self
            .network
            .extract_if(.., |(one, other, _)| (*one, *other) == (from, to));
        delay
            .messages
            .extend(in_flight.map(|(.., message)| message));
    }

    /// Sends a message, subject to sabotage, cuts, delays, loss and duplication. A part of a snapshot is never lost
    /// silently: a cut ends its link.
    pub(crate) fn send(&mut self, from: usize, to: usize, message: Vec<u8>) {
        let name = self.machines[from].name.clone();
        let message = match self.sabotage {
            Some(sabotage) => sabotage.tamper(message, &name),
            None => Some(message),
        };
        let Some(message) = message else { return };

        let is_snapshot = is_snapshot_message(&message);
        if self.cuts.contains(&(from, to)) {
            if is_snapshot {
                self.unlink(from, to);
            }
            return;
        }
        if let Some(delay) = self.delays.get_mut(&(from, to)) {
            return delay.messages.push(message);
        }

        // A snapshot needs a connection that keeps order, as TCP does.
        if self.class.loses_messages && !is_snapshot {
            if self.rng.u8(..8) == 0 {
                return;
            }
            if self.rng.u8(..8) == 0 {
                self.network.push((from, to, message.clone()));
            }
        }
        self.network.push((from, to, message));
    }

    /// Advances the network by at most one message, or the shared log by one request. Returns false if neither has
    /// anything left to do now.
    ///
    /// The message is the oldest one of a random link, or any message if the class reorders them.
    pub(crate) fn deliver(&mut self) -> bool {
        for ((from, to), delay) in self
            .delays
            .extract_if(.., |_, delay| delay.until <= self.now)
        {
            self.network.extend(
                delay
                    .messages
                    .into_iter()
                    .map(|message| (from, to, message)),
            );
        }

        if self.network.is_empty() || self.rng.bool() {
            return self.serve_shared_log() || !self.network.is_empty();
        }

        let mut at = self.rng.usize(..self.network.len());
        let (from, to, _) = self.network[at];
        let is_snapshot = is_snapshot_message(&self.network[at].2);
        if !self.class.loses_messages || is_snapshot {
            let is_next = |(one, other, message): &(usize, usize, Vec<u8>)| {
                (*one, *other) == (from, to)
                    && (!self.class.loses_messages || is_snapshot_message(message))
            };
            at = self.network.iter().position(is_next).unwrap_or(at);
        }

        let (from, to, message) = self.network.remove(at);
        if self.cuts.contains(&(from, to)) {
            if is_snapshot_message(&message) {
                self.unlink(from, to);
            }
            return true;
        }

        let name = NodeName::new(&self.machines[from].name);
        if let Some(Message::Frame(frame) | Message::SnapshotHead(frame)) =
            Message::decode(&message)
            && frame.first() > Some(&self.machines[to].format)
        {
            self.violation
                .get_or_insert(format!("s{to} cannot read what s{from} sends"));
        }
        self.step(to, Input::Received(name, &message));
        true
    }
}

fn is_snapshot_message(message: &[u8]) -> bool {
    let message = Message::decode(message);
    matches!(
        message,
        Some(Message::SnapshotHead(_) | Message::SnapshotChunk(_) | Message::SnapshotEnd(_))
    )
}
