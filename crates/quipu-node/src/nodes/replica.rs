//! The shared part of the nodes that gossip a durable state. A local change is durable before clients or peers see it.

use quipu_crdt::{Causal, CausalContext, DotStore, Lattice, NodeName, ReplicaId};
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::settings::{Safeguard, Settings};
use crate::gossip::{Gossip, Replicated};
use crate::message::{Change, ChangeKind};
use crate::node::Record;
use crate::{Cx, Event, NodeId, PeerMessage};

/// A gossiped state, and the replica that changes it on this node.
///
/// *Durability.* The delta of each local change is persisted as a record. The runtime holds back the reply and any push
/// until the record is durable. After a crash, the state is the join of the records, and peers send their own changes
/// again. A node cannot replace or delete records, so the disk keeps every change that this node ever made.
///
/// *Identity.* Each start is a separate replica, so the ids of changes stay unique even if a disk lost its newest
/// record.
///
/// *Without [`Safeguard::Incarnation`]*, nothing is durable, and all starts use the same replica.
#[derive(Debug)]
pub(super) struct Replica<S> {
    gossip: Gossip<S>,
    id: ReplicaId,
    earlier_incarnations: Vec<ReplicaId>,
    records: Records,
    /// The changes received from peers since the last record. Used only with [`Records::WithDependencies`].
    unrecorded: Vec<S>,
    /// False without [`Safeguard::Incarnation`].
    uses_incarnations: bool,
}

/// The contents of the records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Records {
    /// The changes made by this node.
    Own,
    /// The changes made by this node, and everything they may refer to: all changes received from peers by then.
    WithDependencies,
}

impl<S: Replicated + Serialize + DeserializeOwned> Replica<S> {
    pub(super) fn new(settings: &Settings, records: Records) -> Self {
        Self {
            gossip: Gossip::new(settings.gossip),
            // The boot number is known from `Event::Start` on, which comes first.
            id: ReplicaId::new(NodeName::new(""), 0),
            earlier_incarnations: Vec::new(),
            records,
            unrecorded: Vec::new(),
            uses_incarnations: settings.has(Safeguard::Incarnation),
        }
    }

    /// The state as this node knows it.
    pub(super) const fn state(&self) -> &S {
        self.gossip.state()
    }

    /// The replica that changes the state on this node.
    pub(super) const fn id(&self) -> ReplicaId {
        self.id
    }

    /// The earlier incarnations of this node that left a record. All their changes have been recovered, unless the disk
    /// lost a durable record.
    pub(super) fn earlier_incarnations(&self) -> &[ReplicaId] {
        &self.earlier_incarnations
    }

    /// Changes the state, makes the change durable, and returns its delta. `change` returns the delta of the change. If
    /// it fails, it must not have changed the state.
    pub(super) fn change<E>(
        &mut self,
        cx: &mut Cx<'_>,
        change: impl FnOnce(&mut S, ReplicaId) -> Result<S, E>,
    ) -> Result<S, E> {
        let id = self.id;
        let mut delta = S::default();
        self.gossip.update(|state| {
            delta = change(state, id)?;
            Ok(delta.clone())
        })?;

        if self.uses_incarnations && !delta.is_bottom() {
            cx.persist(encode(
                id.incarnation,
                self.unrecorded.iter().chain([&delta]),
            ));
            self.unrecorded.clear();
        }
        Ok(delta)
    }

    /// Handles the start, a timer or a message of a peer. Other events are ignored.
    pub(super) fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        match event {
            Event::Start { recovered } => self.start(cx, &recovered),
            Event::Peer { from, message } => {
                self.on_peer_message(cx, &from, message);
            }
            Event::Timer(timer) => self.gossip.timer(timer),
            Event::Request { .. } | Event::Answer { .. } | Event::Durable { .. } => {}
        }
    }

    /// Passes a peer's message to gossip, and returns the part that was new, if any.
    pub(super) fn on_peer_message(
        &mut self,
        cx: &mut Cx<'_>,
        from: &NodeId,
        message: PeerMessage,
    ) -> Option<S> {
        let delta = self.gossip.peer(cx, from, message)?;
        if self.records == Records::WithDependencies {
            match self.unrecorded.get_mut(MAX_UNJOINED - 1) {
                Some(last) => last.join(&delta),
                None => self.unrecorded.push(delta.clone()),
            }
        }
        Some(delta)
    }

    /// Sends everything that is due. Must be called once, at the end of every step.
    pub(super) fn end_step(&mut self, cx: &mut Cx<'_>) {
        self.gossip.settle(cx);
    }

    /// Takes this incarnation's replica id, recovers the state from the records, and starts gossip.
    fn start(&mut self, cx: &mut Cx<'_>, recovered: &[Record]) {
        let node = NodeName::new(cx.me().as_str());
        self.id = ReplicaId::new(node, if self.uses_incarnations { cx.boot() } else { 0 });

        let mut state = S::default();
        for (incarnation, record) in recovered.iter().filter_map(decode::<S>) {
            state.join(&record);
            let replica = ReplicaId::new(node, incarnation);
            if replica != self.id && !self.earlier_incarnations.contains(&replica) {
                self.earlier_incarnations.push(replica);
            }
        }

        self.gossip.start(cx, &state);
    }
}

/// The maximum number of peers' deltas that are buffered separately. Further ones are joined into the last. A few small
/// deltas are written faster than their join, but many take more memory.
const MAX_UNJOINED: usize = 8;

/// The version of the record format, stored in the first byte.
const VERSION: u8 = 1;

/// Writes the version, the incarnation, and the deltas one after the other.
fn encode<'a, S: Serialize + 'a>(
    incarnation: u64,
    mut deltas: impl Iterator<Item = &'a S>,
) -> Record {
    // Serialising into memory cannot fail, because every type knows its length in advance.
    let head = postcard::to_vec(&(VERSION, incarnation));
    let content = head.and_then(|head| {
        deltas.try_fold(head, |content, delta| {
            postcard::serialize_with_flavor(delta, content)
        })
    });
    Record(content.expect("plain data can always be written"))
}

/// Decodes the incarnation and the joined deltas of a record. Returns `None` if [`encode`] did not create it.
fn decode<S: Lattice + DeserializeOwned>(record: &Record) -> Option<(u64, S)> {
    let ((version, incarnation), mut rest) =
        postcard::take_from_bytes::<(u8, u64)>(&record.0).ok()?;

    if version != VERSION {
        return None;
    }

    let mut state = S::default();
    while !rest.is_empty() {
        let (delta, after) = postcard::take_from_bytes::<S>(rest).ok()?;
        state.join(&delta);
        rest = after;
    }
    Some((incarnation, state))
}

/// Lists the dots that a delta adds and removes, for the reply to a client.
pub(super) fn change_of<S: DotStore>(kind: ChangeKind, delta: &Causal<S>) -> Change {
    let names = |dots: &CausalContext| dots.dots().map(|dot| dot.to_string().into()).collect();
    let added = delta.store().dots();
    let removed = delta.context().difference(&added);
    Change {
        kind,
        added: names(&added),
        removed: names(&removed),
    }
}
