//! `bounded-counter`: a gossiped stock that every node sells from and that never goes below zero.

use quipu_crdt::{BoundedCounter, PnCounter, ReplicaId, RightsError};

use super::counts::{Count, is_slot, slot};
use crate::message::ErrorKind;
use crate::nodes::replica::{Records, Replica};
use crate::nodes::settings::Settings;
use crate::{Cx, Event, Node, NodeId, PeerMessage, Reply, Request};

/// A counter that every node can decrement on its own, even in a partition, and that never goes below zero: a
/// [`BoundedCounter`] spread by [`crate::Gossip`].
///
/// This is the escrow technique: each unit of the stock is a *right* that one node owns, and a decrement by n uses up n
/// of the node's rights. A node with too few rights rejects the request with a definite error, which lists the nodes
/// that have some. It also asks one of those nodes, chosen at random, for a transfer. That node transfers half of its
/// rights, or the requested amount if that is more. So rights move to where they are used, and the client's next
/// attempt is more likely to succeed.
///
/// *Restart.* Acknowledged changes are durable. A restarted node inherits the rights of its earlier incarnations,
/// because it has recovered all their changes; [`BoundedCounter::inherit`] explains why all are needed. Without a disk,
/// as over stdin and stdout, the rights of a killed node stay unused forever, because nobody knows which of them it has
/// used.
///
/// It also serves many counters by key ([`super::Count`]). Their replica ids stay the same after a restart, so they are
/// safe across a kill only with a disk.
#[derive(Debug)]
pub struct BoundedCounterNode {
    stock: Replica<BoundedCounter>,
}

impl BoundedCounterNode {
    /// Creates an empty stock.
    pub fn new(settings: &Settings) -> Self {
        Self {
            stock: Replica::new(settings, Records::Own),
        }
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, request: &Request) -> Reply {
        match request {
            Request::Add(delta) => match self.add(cx, *delta) {
                Ok(_) => Reply::AddOk,
                Err(error) => reject_and_request_rights(cx, self.stock.id(), &error),
            },
            Request::Read => {
                Reply::Counter(self.stock.state().value().try_into().unwrap_or(i128::MAX))
            }
            other => match Count::of_request(other) {
                Some(Ok(count)) => self.serve_count(cx, count),
                Some(Err(reply)) => reply,
                None => Reply::not_served_by_counter(other),
            },
        }
    }

    /// Changes or reads the counter under a key. The counter's value is the sum of all nodes' rights for that key.
    fn serve_count(&mut self, cx: &mut Cx<'_>, Count { key, delta }: Count) -> Reply {
        let me = slot(cx.me(), key);
        let amount = delta.unsigned_abs();
        let changed = match delta {
            0 => Ok(()),
            1.. => self
                .stock
                .change(cx, |stock, _| Ok(stock.increment(me, amount)?))
                .map(drop),
            ..0 => self
                .stock
                .change(cx, |stock, _| stock.decrement(me, amount))
                .map(drop),
        };

        if let Err(mut error) = changed {
            if let RightsError::Insufficient(shortage) = &mut error {
                // Only rights to the same key can help. The replica id of a keyed counter has the key as its
                // incarnation.
                shortage
                    .elsewhere
                    .retain(|(holder, _)| holder.incarnation == key);
            }
            return reject_and_request_rights(cx, me, &error);
        }

        let rights = cx
            .nodes()
            .iter()
            .map(|node| self.stock.state().rights(slot(node, key)));
        Reply::Counter(rights.sum::<u128>().try_into().unwrap_or(i128::MAX))
    }

    /// Changes the counter without a key, and returns the delta. A decrement that lacks rights first inherits those of
    /// earlier incarnations.
    fn add(&mut self, cx: &mut Cx<'_>, delta: i64) -> Result<BoundedCounter, RightsError> {
        let amount = delta.unsigned_abs();
        if delta >= 0 {
            return self
                .stock
                .change(cx, |stock, me| Ok(stock.increment(me, amount)?));
        }

        if self.stock.state().rights(self.stock.id()) < amount.into() {
            self.inherit(cx);
        }
        self.stock
            .change(cx, |stock, me| stock.decrement(me, amount))
    }

    /// Inherits the rights of earlier incarnations, including rights that peers transferred to them after they ended.
    fn inherit(&mut self, cx: &mut Cx<'_>) {
        for old in self.stock.earlier_incarnations().to_vec() {
            // This fails only if a total of this incarnation would overflow. The rights then stay where they are.
            let _ = self.stock.change(cx, |stock, me| stock.inherit(old, me));
        }
    }

    /// Transfers half of this node's rights to a peer, or `asked` if that is more. The transfer never exceeds the
    /// rights that this node has. If `to` is the slot of a keyed counter, the rights to that key are transferred.
    fn transfer_rights(&mut self, cx: &mut Cx<'_>, from: &NodeId, to: ReplicaId, asked: u64) {
        // The sender must be another node of the cluster, and `to` must be one of the sender's replicas.
        if to.node.as_str() != from.as_str() || from == cx.me() || !cx.nodes().contains(from) {
            return;
        }

        let own_replica = if is_slot(to) {
            slot(cx.me(), to.incarnation)
        } else {
            self.stock.id()
        };
        let rights = self.stock.state().rights(own_replica);
        let amount = rights.min((rights / 2).max(asked.into()));
        let amount = u64::try_from(amount).unwrap_or(u64::MAX);

        // The amount is available, so this fails only if a total of this incarnation would overflow.
        let _ = self
            .stock
            .change(cx, |stock, _| stock.transfer(own_replica, to, amount));
    }
}

/// Returns the error reply for a rejected change. If `replica` lacks rights, also asks a node that has some.
fn reject_and_request_rights(cx: &mut Cx<'_>, replica: ReplicaId, error: &RightsError) -> Reply {
    let kind = match error {
        RightsError::Insufficient(shortage) => {
            let nodes = cx.nodes().clone();
            let as_peer = |(holder, _): &(ReplicaId, u128)| {
                nodes
                    .iter()
                    .find(|node| node.as_str() == holder.node.as_str() && *node != cx.me())
                    .cloned()
            };
            let holders: Vec<NodeId> = shortage.elsewhere.iter().filter_map(as_peer).collect();
            if let Some(holder) = cx.rng().pick(&holders) {
                let amount = u128::from(shortage.asked) - shortage.here;
                let amount = u64::try_from(amount).unwrap_or(shortage.asked);
                cx.send(holder, PeerMessage::RightsWanted { replica, amount });
            }

            if shortage.is_total_too_small() {
                ErrorKind::PreconditionFailed
            } else {
                ErrorKind::TemporarilyUnavailable
            }
        }
        _ => ErrorKind::Abort,
    };
    Reply::error(kind, error.to_string())
}

impl Node for BoundedCounterNode {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = self.on_request(cx, &request);
                cx.reply(from, reply);
            }
            Event::Peer {
                from,
                message: PeerMessage::RightsWanted { replica, amount },
            } => {
                self.transfer_rights(cx, &from, replica, amount);
            }
            Event::Start { recovered } => {
                self.stock.step(cx, Event::Start { recovered });
                self.inherit(cx);
            }
            other => self.stock.step(cx, other),
        }
        self.stock.end_step(cx);
    }
}

/// The bounded counter without [`Safeguard::Escrow`](crate::nodes::Safeguard::Escrow). It only checks its local value
/// before it sells, so two nodes that both see the last item both sell it.
#[derive(Debug)]
pub(in crate::nodes) struct Unguarded {
    counter: Replica<PnCounter>,
}

impl Unguarded {
    pub(in crate::nodes) fn new(settings: &Settings) -> Self {
        Self {
            counter: Replica::new(settings, Records::Own),
        }
    }

    fn on_request(&mut self, cx: &mut Cx<'_>, request: &Request) -> Reply {
        match request {
            Request::Add(delta) if self.counter.state().value() + i128::from(*delta) < 0 => {
                let value = self.counter.state().value();
                let text = format!(
                    "{} asked, but only {value} known to exist",
                    delta.unsigned_abs()
                );
                Reply::error(ErrorKind::PreconditionFailed, text)
            }
            Request::Add(delta) => match self
                .counter
                .change(cx, |counter, me| counter.add(me, *delta))
            {
                Ok(_) => Reply::AddOk,
                Err(overflow) => Reply::error(ErrorKind::Abort, overflow.to_string()),
            },
            Request::Read => Reply::Counter(self.counter.state().value()),
            other => Reply::not_served_by_counter(other),
        }
    }
}

impl Node for Unguarded {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Request { from, request } => {
                let reply = self.on_request(cx, &request);
                cx.reply(from, reply);
            }
            other => self.counter.step(cx, other),
        }
        self.counter.end_step(cx);
    }
}
