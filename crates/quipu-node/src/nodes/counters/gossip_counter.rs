//! `gossip`: a counter that nodes gossip, without a store.

use quipu_crdt::{Lattice, NodeName, PnCounter, ReplicaId};

use super::counts::{Count, Outcome, slot, value_of};
use super::read_floor::ReadFloor;
use crate::gossip::{Gossip, GossipSettings};
use crate::message::ErrorKind;
use crate::node::Record;
use crate::{Cx, Event, Node, Reply, ReplyTo, Request};

/// The settings of [`GossipCounter`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct GossipCounterSettings {
    /// The settings of gossip.
    pub gossip: GossipSettings,
    /// If true, an add is durable before it is acknowledged or sent to a peer, so a killed node loses no acknowledged
    /// add, and its reads never go back. If false (the default), a killed node loses the adds that it had not yet pushed.
    pub durable: bool,
}

/// A counter that every node answers from its own state, even in a partition. Changes spread by [`crate::Gossip`].
///
/// A read includes every add that this node has acknowledged or received from other nodes since its start. Each start
/// of a node is a separate replica, identified by the node's name and boot number. So a node that loses state in a
/// restart never counts again from zero in a slot that peers have seen. A durable node also recovers the slots of its
/// earlier incarnations, but never changes them. An add is rejected with a definite error if the slot's sum of
/// increments or of decrements would not fit into 64 bits.
///
/// The node also serves many counters by key ([`super::Count`]), whose changes are always durable. A decrement is
/// checked only against the local value, so concurrent decrements can take such a counter below zero.
#[derive(Debug)]
pub struct GossipCounter {
    settings: GossipCounterSettings,
    gossip: Gossip<PnCounter>,
    replica: ReplicaId,
    floor: ReadFloor,
}

impl GossipCounter {
    /// Creates a counter with the value 0.
    pub fn new(settings: GossipCounterSettings) -> Self {
        // The boot number is known from `Event::Start` on, which comes first.
        let replica = ReplicaId::new(NodeName::new(""), 0);
        Self {
            settings,
            gossip: Gossip::new(settings.gossip),
            replica,
            floor: ReadFloor::default(),
        }
    }

    fn start(&mut self, cx: &mut Cx<'_>, recovered: &[Record]) {
        let node = NodeName::new(cx.me().as_str());
        self.replica = ReplicaId::new(node, cx.boot());

        let mut counter = PnCounter::default();
        for slot in recovered.iter().filter_map(|record| decode(node, record)) {
            counter.join(&slot);
        }
        self.floor = ReadFloor::recover(recovered, &mut counter);

        self.gossip.start(cx, &counter);
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: &Request) {
        let reply = match request {
            Request::Add(change) => self.add(cx, *change),
            Request::Read => {
                if self.settings.durable {
                    self.floor.raise(cx, self.gossip.state());
                }
                Reply::Counter(self.gossip.state().value())
            }
            other => match Count::of_request(other) {
                Some(Ok(count)) => self.serve_count(cx, count).to_reply(false),
                Some(Err(reply)) => reply,
                None => Reply::not_served_by_counter(other),
            },
        };
        cx.reply(from, reply);
    }

    /// Reads the counter under a key, or changes it and persists the change.
    fn serve_count(&mut self, cx: &mut Cx<'_>, count: Count) -> Outcome {
        let before = value_of(self.gossip.state(), cx, count.key);
        if count.delta == 0 {
            return Outcome::Done(before);
        }

        let Some(after) = count.applied_to(before) else {
            return Outcome::OutOfRange;
        };
        let me = slot(cx.me(), count.key);
        let updated = self.gossip.update(|counter| counter.add(me, count.delta));
        if updated.is_err() {
            return Outcome::OutOfRange;
        }

        cx.persist(encode(me, self.gossip.state().of(me)));
        Outcome::Done(after)
    }

    /// Adds to the counter. A durable node persists the new slot first. The runtime holds back all later effects, such
    /// as the reply and any push, until the record is durable.
    fn add(&mut self, cx: &mut Cx<'_>, change: i64) -> Reply {
        let replica = self.replica;
        if let Err(overflow) = self.gossip.update(|counter| counter.add(replica, change)) {
            return Reply::error(ErrorKind::Abort, overflow.to_string());
        }

        if self.settings.durable && change != 0 {
            cx.persist(encode(replica, self.gossip.state().of(replica)));
        }
        Reply::AddOk
    }
}

impl Node for GossipCounter {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { recovered } => self.start(cx, &recovered),
            Event::Request { from, request } => self.on_request(cx, from, &request),
            Event::Peer { from, message } => {
                self.gossip.peer(cx, &from, message);
            }
            Event::Timer(timer) => self.gossip.timer(timer),
            Event::Answer { .. } | Event::Durable { .. } => {}
        }

        self.gossip.settle(cx);
    }
}

/// Encodes a slot of this node: the incarnation, the sum of increments and the sum of decrements, as 8 little-endian
/// bytes each. The sums are running totals, so the latest record of an incarnation supersedes the earlier records.
///
/// For a counter under a key, the key takes the place of the incarnation.
pub(super) fn encode(replica: ReplicaId, (added, taken): (u64, u64)) -> Record {
    Record(
        [replica.incarnation, added, taken]
            .iter()
            .flat_map(|number| number.to_le_bytes())
            .collect(),
    )
}

/// Decodes a record of [`encode`] into a counter with one slot. Returns `None` if the record has another length.
pub(super) fn decode(node: NodeName, record: &Record) -> Option<PnCounter> {
    let ([incarnation, added, taken], []) = record.0.as_chunks::<8>() else {
        return None;
    };

    let replica = ReplicaId::new(node, u64::from_le_bytes(*incarnation));
    Some(PnCounter::of_slot(
        replica,
        u64::from_le_bytes(*added),
        u64::from_le_bytes(*taken),
    ))
}
