//! The state of a replica, and the messages that bring two replicas up to date.
//!
//! Requests and replies are the same [`Message`]: the deltas after the receiver's last receipt, and a receipt for the
//! receiver's deltas. A replica that gets no changes in a message, because the sender cannot tell what it lacks,
//! answers with its version:
//!
//! ```text
//! first exchange    paris ──▶ tokyo    nothing
//!                   paris ◀── tokyo    Tokyo's version
//!                   paris ──▶ tokyo    the changes since that version, and Paris's version
//!                   paris ◀── tokyo    the changes since that version, and a receipt
//! each later one    paris ──▶ tokyo    new deltas, and a receipt
//!                   paris ◀── tokyo    new deltas, and a receipt
//! ```
//!
//! A receipt holds between two [`Session`]s, and is never stored. A directory can lose changes only between sessions,
//! so a receipt stays true however late it arrives, and whichever side is wiped, copied or restored.
//!
//! *Source:* Almeida, Shoker and Baquero, *Delta State Replicated Data Types*, 2018, for the numbered deltas.

use std::mem;

use quipu_crdt::wire::{self, Encoded};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;

use crate::cache::Cache;
use crate::delta_log::{DeltaLog, Position, Session};
use crate::draft::Draft;
use crate::error::{CallError, Error};
use crate::limits::Limits;
use crate::state::{Delta, State};

#[derive(Serialize, Deserialize)]
struct Message<'a> {
    from: Session,
    /// The session for which `receipt` and `changes` are meant. Any other one ignores them.
    to: Option<Session>,
    /// Makes each message unique, so that an old reply cannot pass for the answer to a new request.
    #[serde(with = "postcard::fixint::le")]
    number: u64,
    /// The sender has all of the receiver's state up to this position.
    receipt: Option<Position>,
    /// The sender's own position.
    head: Position,
    /// All that the receiver lacks up to `head`. Empty if it lacks nothing, and missing if the sender cannot tell.
    #[serde(borrow)]
    changes: Option<&'a Bytes>,
    /// The sender's version, if the receiver cannot tell otherwise what the sender lacks.
    #[serde(borrow)]
    version: Option<&'a Bytes>,
}

/// A decoded [`Message`]. Decoding comes first, and needs no lock.
pub(crate) struct Incoming<T: State> {
    pub(crate) from: Session,
    is_addressed: bool,
    receipt: Option<Position>,
    head: Position,
    changes: Option<T>,
    version: Option<T::Version>,
}

impl<T: State> Incoming<T> {
    pub(crate) fn decode(bytes: &[u8], receiver: Session) -> Result<Self, Error> {
        let Ok((message, [])) = postcard::take_from_bytes::<Message>(bytes) else {
            return Err(Error::Malformed);
        };

        let is_addressed = message.to == Some(receiver);
        let changes = match message.changes.filter(|_| is_addressed) {
            None => None,
            Some(bytes) if bytes.is_empty() => Some(T::default()),
            Some(bytes) => Some(decode(bytes)?),
        };
        Ok(Self {
            from: message.from,
            is_addressed,
            receipt: message.receipt.filter(|_| is_addressed),
            head: message.head,
            changes,
            version: message.version.map(decode).transpose()?,
        })
    }

    /// True if this reply has all that the receiver lacked, and confirms the receiver's state up to `goal`.
    pub(crate) fn completes(&self, goal: Position) -> bool {
        self.changes.is_some() && self.receipt >= Some(goal)
    }
}

/// The receipts between this session and another one.
#[derive(Clone, Copy, Default)]
struct Receipts {
    /// The peer's position up to which this replica has everything.
    received: Option<Position>,
    /// This replica's position up to which the peer has everything.
    delivered: Option<Position>,
}

/// A replica without its disk. No result may leave the process before [`Gossip::head`] is durable.
pub(crate) struct Gossip<T> {
    session: Session,
    state: T,
    draft: Draft<T>,
    recent: DeltaLog,
    /// The deltas for the next write. Each has a caller that waits for it, which limits their number.
    unwritten: Vec<Vec<u8>>,
    receipts: Cache<Session, Receipts>,
    messages: u64,
}

impl<T: State> Gossip<T> {
    pub(crate) fn new(session: Session, state: T, limits: Limits) -> Self {
        Self {
            session,
            state,
            draft: Draft::default(),
            recent: DeltaLog::new(limits.recent_bytes),
            unwritten: Vec::new(),
            receipts: Cache::new(limits.peers, 0),
            messages: 0,
        }
    }

    /// Makes a local change, as [`Draft::run`] describes.
    pub(crate) fn update<R, E>(
        &mut self,
        change: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<R, CallError<E>> {
        let (result, delta) = self.draft.run(&self.state, change)?;
        if !delta.value.is_bottom() {
            self.apply(self.session, delta);
        }
        Ok(result)
    }

    /// Joins the changes of a message, and records its receipt. An error changes nothing.
    pub(crate) fn receive(&mut self, message: &Incoming<T>) -> Result<(), Error> {
        if message.receipt > Some(self.head()) {
            return Err(Error::Malformed);
        }

        let mut receipts = self.receipts_of(message.from);
        receipts.delivered = receipts.delivered.max(message.receipt);
        if let Some(changes) = &message.changes {
            self.join(message.from, changes)?;
            receipts.received = receipts.received.max(Some(message.head));
        }

        self.receipts.insert(message.from, receipts, 0);
        Ok(())
    }

    /// Returns the first message of an exchange, for the session that is expected to answer.
    pub(crate) fn begin(&mut self, peer: Option<Session>) -> Vec<u8> {
        let changes = peer.and_then(|peer| self.recent_changes(peer));
        self.compose(peer, changes, None)
    }

    /// Returns the message that follows a received one.
    pub(crate) fn respond(&mut self, message: &Incoming<T>) -> Vec<u8> {
        let changes = match &message.version {
            Some(version) => Some(self.state.since(version)),
            None => self.recent_changes(message.from),
        };

        // A known peer that has only asked who answers here can probably continue from its receipt.
        let can_continue =
            !message.is_addressed && self.receipts_of(message.from).received.is_some();
        let needs_version = message.changes.is_none() && !can_continue;
        let version = needs_version.then(|| self.state.version());
        self.compose(Some(message.from), changes, version)
    }

    pub(crate) fn take_unwritten(&mut self) -> Vec<Vec<u8>> {
        mem::take(&mut self.unwritten)
    }

    pub(crate) fn state(&self) -> &T {
        &self.state
    }

    pub(crate) fn head(&self) -> Position {
        self.recent.head()
    }

    /// Joins a peer's changes. Only the new ones are stored and passed on, or deltas would circle forever.
    fn join(&mut self, peer: Session, changes: &T) -> Result<(), Error> {
        if changes.is_bottom() {
            return Ok(());
        }

        let new = changes.difference(&self.state);
        if !new.is_bottom() {
            let delta = Delta::new(&new)?;
            self.draft.join(&delta.value);
            self.apply(peer, delta);
        }
        Ok(())
    }

    fn apply(&mut self, source: Session, delta: Delta<T>) {
        self.state.join(&delta.value);
        self.recent.append(source, &delta.bytes);
        self.unwritten.push(delta.bytes);
    }

    fn compose(
        &mut self,
        to: Option<Session>,
        changes: Option<T>,
        version: Option<T::Version>,
    ) -> Vec<u8> {
        let changes = changes.map(|changes| {
            if changes.is_bottom() {
                Vec::new()
            } else {
                wire::encode(&changes)
            }
        });
        let version = version.map(|version| wire::encode(&version));

        self.messages += 1;
        let message = Message {
            from: self.session,
            to,
            number: self.messages,
            receipt: to.and_then(|peer| self.receipts_of(peer).received),
            head: self.head(),
            changes: changes.as_deref().map(Bytes::new),
            version: version.as_deref().map(Bytes::new),
        };
        postcard::to_allocvec(&message).expect("numbers and bytes are always written")
    }

    /// Joins the deltas after a peer's receipt. Returns `None` without a receipt, or if it is too old.
    fn recent_changes(&self, peer: Session) -> Option<T> {
        let delivered = self.receipts_of(peer).delivered?;
        let mut changes = T::default();
        for delta in self.recent.after(delivered, peer)? {
            changes.join(&wire::decode(delta).ok()?);
        }
        Some(changes)
    }

    fn receipts_of(&self, peer: Session) -> Receipts {
        self.receipts.get(peer).copied().unwrap_or_default()
    }
}

fn decode<T: Encoded>(bytes: &Bytes) -> Result<T, Error> {
    wire::decode(bytes).map_err(Error::WrongType)
}
