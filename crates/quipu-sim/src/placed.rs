//! Faults that strike at one message instead of at a time, so that a search can try each place in turn.

use std::time::Duration;

use quipu_node::Time;
use serde::{Deserialize, Serialize};

use crate::endpoint::Endpoint;

/// A fault at one message of a node.
///
/// Messages are counted for each recipient. In real time, unrelated traffic therefore does not move the fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlacedFault {
    /// The fault.
    pub kind: PlacedKind,
    /// The node that sends the message.
    pub from: u16,
    /// The recipient of the message.
    pub to: Recipient,
    /// The number of messages from this node to this recipient that pass before the fault strikes.
    pub skip: u32,
}

/// The effect of a [`PlacedFault`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PlacedKind {
    /// The sender crashes, and this message is its last. If it is a reply to a client, the sender's undelivered messages
    /// to nodes and stores are lost, like the content of a socket's buffer.
    Kill,
    /// Like [`PlacedKind::Kill`], but all nodes crash.
    KillAll,
    /// The message is lost.
    Drop,
    /// The message arrives, and a copy follows after [`Recipient::delay`].
    Duplicate,
    /// The message is held for [`Recipient::delay`], so that later ones overtake it.
    Delay,
}

impl PlacedKind {
    /// True if a node crashes.
    pub const fn is_kill(self) -> bool {
        matches!(self, Self::Kill | Self::KillAll)
    }
}

/// The destination of a node's message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Recipient {
    /// Any client.
    Client,
    /// Any service.
    Store,
    /// The node with this number.
    Node(u16),
}

impl Recipient {
    /// The time by which a message is late: several rounds of usual gossip, but far less than the usual timeout of a
    /// request to a store.
    pub const fn delay(self) -> Duration {
        match self {
            Self::Node(_) => Duration::from_millis(650),
            Self::Client | Self::Store => Duration::from_millis(100),
        }
    }
}

impl From<Endpoint> for Recipient {
    fn from(endpoint: Endpoint) -> Self {
        match endpoint {
            Endpoint::Client(_) => Self::Client,
            Endpoint::Service(_) => Self::Store,
            Endpoint::Node(node) => Self::Node(node),
        }
    }
}

impl PlacedFault {
    /// True if the fault kills this node.
    pub fn kills(self, node: u16) -> bool {
        self.kind == PlacedKind::KillAll || (self.kind == PlacedKind::Kill && node == self.from)
    }
}

/// The progress of a network's [`PlacedFault`], if it has one.
///
/// The network cannot kill a node. It silences the node from the exact message on, and its owner kills the node soon
/// afterwards. Nobody can observe the difference, so a kill is exact even for a process in real time.
#[derive(Debug, Default)]
pub(crate) struct Trigger {
    fault: Option<PlacedFault>,
    /// The number of matching messages that have passed.
    passed: u32,
    pub(crate) struck_at: Option<Time>,
    /// The killed nodes that run again.
    restarted: Vec<u16>,
}

impl Trigger {
    pub(crate) fn new(fault: PlacedFault) -> Self {
        Self {
            fault: Some(fault),
            ..Self::default()
        }
    }

    /// Counts a sent message. Returns the kind of the fault if it strikes this one.
    pub(crate) fn on_send(
        &mut self,
        now: Time,
        from: Endpoint,
        to: Endpoint,
    ) -> Option<PlacedKind> {
        let fault = self.fault?;
        if self.struck_at.is_some() || from != Endpoint::Node(fault.from) || fault.to != to.into() {
            return None;
        }
        if self.passed < fault.skip {
            self.passed += 1;
            return None;
        }

        self.struck_at = Some(now);
        Some(fault.kind)
    }

    /// Ends the silence of a killed node.
    pub(crate) fn on_restart(&mut self, node: u16) {
        self.restarted.push(node);
    }

    /// True from a node's placed kill until its restart.
    pub(crate) fn is_silenced(&self, sender: Endpoint) -> bool {
        let (Some(fault), Some(_), Endpoint::Node(node)) = (self.fault, self.struck_at, sender)
        else {
            return false;
        };
        fault.kills(node) && !self.restarted.contains(&node)
    }

    /// True if a message in transit is lost with its killed sender.
    pub(crate) fn is_lost_with_sender(&self, from: Endpoint, to: Endpoint) -> bool {
        let follows_reply = self
            .fault
            .is_some_and(|fault| fault.to == Recipient::Client);
        follows_reply && self.is_silenced(from) && !to.is_client()
    }
}
