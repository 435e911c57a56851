//! Requests of clients, replies to them, and messages between nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};

use crate::gossip::{GossipState, Receipt};
use crate::kv::{Answer, KvRequest};
use crate::logs::{LogReply, LogRequest};
use crate::message_fields::PeerFields;
use crate::node::NodeId;
use crate::transaction::MicroOperation;
use crate::value::Value;

/// A client's request, decoded by the runtime. Nodes never see the wire format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// Sends the same payload back. Answer: [`Reply::Echo`].
    Echo(Value),
    /// Makes an identifier that is unique in the cluster. Answer: [`Reply::Id`].
    Generate,
    /// The neighbours of each node, sent once before the first broadcast. Answer: [`Reply::TopologyOk`].
    Topology(BTreeMap<NodeId, Vec<NodeId>>),
    /// Delivers a message to every node. Answer: [`Reply::BroadcastOk`].
    Broadcast(Value),
    /// Adds to the counter. A delta of 0 is valid. Answer: [`Reply::AddOk`].
    Add(i64),
    /// Adds an element to the set. Answer: [`Reply::AddOk`], or [`Reply::Changed`] from a set with removal.
    AddElement(Value),
    /// Removes an element from the set. Only the adds that the node has seen are removed. Answer: [`Reply::Changed`].
    RemoveElement(Value),
    /// Writes the register. Answer: [`Reply::Changed`].
    Write {
        /// The new value.
        value: Value,
        /// The context of the read that the write is based on. With a context, the write replaces exactly the values
        /// that were read; without one, it replaces all values that the node has.
        context: Option<Value>,
    },
    /// Inserts into the text. Answer: [`Reply::Inserted`].
    Insert {
        /// The number of characters before the insertion, in the node's current text.
        position: u64,
        /// The text to insert.
        text: Arc<str>,
    },
    /// Deletes from the text. Answer: [`Reply::Deleted`].
    Delete {
        /// The number of characters before the deletion, in the node's current text.
        position: u64,
        /// The number of characters to delete.
        length: u64,
    },
    /// Adds to the quantity of a product in the cart. Answer: [`Reply::Changed`].
    AddItem {
        /// The product.
        product: Arc<str>,
        /// The quantity to add.
        quantity: u64,
    },
    /// Sets the quantity of a product, replacing the quantities that the node knows. Answer: [`Reply::Changed`].
    SetQuantity {
        /// The product.
        product: Arc<str>,
        /// The new quantity.
        quantity: u64,
    },
    /// Removes a product from the cart. Only the additions that the node has seen are removed. Answer:
    /// [`Reply::Changed`].
    RemoveItem(Arc<str>),
    /// Buys and removes all items that the node has seen in the cart. Answer: [`Reply::Changed`].
    Checkout,
    /// Reads the whole state. Answer, depending on the node: [`Reply::Counter`], [`Reply::Messages`],
    /// [`Reply::Elements`], [`Reply::Siblings`], [`Reply::Text`] or [`Reply::Lines`].
    Read,
    /// Reads, writes or swaps a register by key. Answer: [`Reply::Kv`], or an error as from a key-value service.
    Kv(KvRequest),
    /// Appends to logs, reads them, or handles committed offsets. Answer: [`Reply::Log`].
    Log(LogRequest),
    /// Executes operations on several keys, one after the other, as one transaction. Answer: [`Reply::Transacted`].
    Transact(Arc<[MicroOperation]>),
    /// A request of a workload that this crate does not know. Custom nodes can serve it and answer with
    /// [`Reply::Custom`].
    Custom {
        /// The message's type.
        kind: Arc<str>,
        /// The other fields of the body, without those that the protocol reserves, such as `msg_id`.
        fields: Value,
    },
}

/// A node's answer to a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// The payload of [`Request::Echo`], unchanged.
    Echo(Value),
    /// The answer to [`Request::Generate`].
    Id(Value),
    /// The topology was received.
    TopologyOk,
    /// The message was accepted and will reach every node.
    BroadcastOk,
    /// The delta or the element was added.
    AddOk,
    /// The counter's value.
    Counter(i128),
    /// All messages that the node knows.
    Messages(Arc<[Value]>),
    /// All elements that the node knows.
    Elements(Arc<[Value]>),
    /// A set, register or cart was changed.
    Changed(Change),
    /// The values of the register: more than one if they were written concurrently.
    Siblings {
        /// The values, each once.
        values: Arc<[Value]>,
        /// The context of this read, for [`Request::Write`]. It is opaque to clients.
        context: Value,
    },
    /// The text as the node knows it.
    Text(Arc<str>),
    /// The products in the cart with their quantities.
    Lines(Arc<BTreeMap<Arc<str>, u64>>),
    /// The text was inserted between these two characters. `None` stands for the beginning or the end of the text.
    Inserted {
        /// The character before the inserted text.
        after: Option<char>,
        /// The character after the inserted text.
        before: Option<char>,
    },
    /// The deleted characters.
    Deleted(Arc<str>),
    /// The answer to [`Request::Kv`].
    Kv(Answer),
    /// The answer to [`Request::Log`].
    Log(LogReply),
    /// The operations of [`Request::Transact`], in which the reads have their results.
    Transacted(Arc<[MicroOperation]>),
    /// A reply of a workload that this crate does not know.
    Custom {
        /// The message's type.
        kind: Arc<str>,
        /// The other fields of the body, without those that the protocol reserves, such as `msg_id`.
        fields: Value,
    },
    /// The request failed. [`ErrorKind::is_definite`] tells whether it may still have been carried out.
    Error {
        /// The kind of error, by what the client may do about it.
        kind: ErrorKind,
        /// A human-readable description.
        text: Arc<str>,
    },
}

/// The effect of a request on a set, register or cart: the id of the change that it made, and the ids of the changes
/// that it removed.
///
/// Ids are unique; the built-in nodes use dots. Clients may ignore them. A checker computes from them what the final
/// state must contain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The request's type.
    pub kind: ChangeKind,
    /// The id of the new change. Empty for requests that only remove.
    pub added: Arc<[Arc<str>]>,
    /// The ids of the changes that were removed or replaced.
    pub removed: Arc<[Arc<str>]>,
}

/// The requests that are answered with [`Reply::Changed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ChangeKind {
    /// [`Request::AddElement`]
    Add,
    /// [`Request::RemoveElement`]
    Remove,
    /// [`Request::Write`]
    Write,
    /// [`Request::AddItem`]
    AddItem,
    /// [`Request::SetQuantity`]
    SetQuantity,
    /// [`Request::RemoveItem`]
    RemoveItem,
    /// [`Request::Checkout`]
    Checkout,
}

impl ChangeKind {
    /// The reply's type on the wire.
    pub const fn reply(self) -> &'static str {
        match self {
            Self::Add => "add_ok",
            Self::Remove => "remove_ok",
            Self::Write => "write_ok",
            Self::AddItem => "add_item_ok",
            Self::SetQuantity => "set_quantity_ok",
            Self::RemoveItem => "remove_item_ok",
            Self::Checkout => "checkout_ok",
        }
    }
}

impl Reply {
    /// Creates an error reply. `text` is a human-readable message.
    pub fn error(kind: ErrorKind, text: impl Into<Arc<str>>) -> Self {
        Self::Error {
            kind,
            text: text.into(),
        }
    }

    /// Returns the reply to a request of a type that the node does not serve: [`ErrorKind::NotSupported`].
    pub fn not_served(request: &Request) -> Self {
        Self::error(
            ErrorKind::NotSupported,
            format!("this node does not serve `{}`", request.kind()),
        )
    }

    /// Returns a counter's error reply to a request that it does not serve. An `add` with an element is
    /// [`ErrorKind::Malformed`], because counters serve the type `add`. Anything else is [`ErrorKind::NotSupported`].
    pub fn not_served_by_counter(request: &Request) -> Self {
        match request {
            Request::AddElement(_) => {
                Self::error(ErrorKind::Malformed, "`add` needs an integer `delta` here")
            }
            other => Self::not_served(other),
        }
    }

    /// Returns a set's error reply to a request that it does not serve. An `add` with a delta is
    /// [`ErrorKind::Malformed`]. Anything else is [`ErrorKind::NotSupported`].
    pub fn not_served_by_set(request: &Request) -> Self {
        match request {
            Request::Add(_) => Self::error(ErrorKind::Malformed, "`add` needs an `element` here"),
            other => Self::not_served(other),
        }
    }
}

impl Request {
    /// The message's type on the wire.
    pub fn kind(&self) -> &str {
        match self {
            Self::Echo(_) => "echo",
            Self::Generate => "generate",
            Self::Topology(_) => "topology",
            Self::Broadcast(_) => "broadcast",
            Self::Add(_) | Self::AddElement(_) => "add",
            Self::RemoveElement(_) => "remove",
            Self::Write { .. } => "write",
            Self::Insert { .. } => "insert",
            Self::Delete { .. } => "delete",
            Self::AddItem { .. } => "add_item",
            Self::SetQuantity { .. } => "set_quantity",
            Self::RemoveItem(_) => "remove_item",
            Self::Checkout => "checkout",
            Self::Read => "read",
            Self::Kv(request) => request.kind(),
            Self::Log(request) => request.kind(),
            Self::Transact(_) => "txn",
            Self::Custom { kind, .. } => kind,
        }
    }
}

/// The error codes of Maelstrom's protocol. [`ErrorKind::is_definite`] tells whether a request may have taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ErrorKind {
    /// No answer came in time. The request may have been carried out.
    Timeout,
    /// The node does not exist.
    NodeNotFound,
    /// The node does not serve this type of request.
    NotSupported,
    /// The request cannot be served now. It was not carried out.
    TemporarilyUnavailable,
    /// The request's body has the wrong form.
    Malformed,
    /// The node does not know the outcome. The request may have been carried out.
    Crash,
    /// The node gave up. The request was not carried out.
    Abort,
    /// The key does not exist.
    KeyDoesNotExist,
    /// The key already exists.
    KeyAlreadyExists,
    /// The value was not the expected one.
    PreconditionFailed,
    /// Another transaction conflicted with this one.
    TransactionConflict,
}

impl ErrorKind {
    /// Returns true if the request was not carried out and never will be. False means that it may have been.
    pub const fn is_definite(self) -> bool {
        !matches!(self, Self::Timeout | Self::Crash)
    }
}

/// A message between nodes, serialised as a map with a `type`, so that a runtime can use any wire format.
///
/// Every message may be lost, duplicated, delayed and reordered. Each variant documents the consequences.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", rename_all = "snake_case", try_from = "PeerFields")]
pub enum PeerMessage {
    /// Gossip: a delta, or the whole state, for the receiver to join. The sender's *log* is its numbered list of
    /// deltas.
    ///
    /// - *Sent* to a neighbour when the sender has learnt something new, and again until a receipt comes. Also sent in
    ///   answer to a digest that differs (with `pull`), and in answer to that delta.
    /// - *Guarantee:* `state` may omit changes that came from the receiver. A receiver that has the sender's log up to
    ///   `base` has it up to `upto` after joining `state`. With `base` 0, this holds for every receiver.
    /// - *Lost:* it is sent again. *Duplicated, late or reordered:* it is harmless, because joins are idempotent and
    ///   commute. The receipt is repeated.
    /// - *Answer:* a receipt within 250 ms by default, alone or in a delta that goes the other way.
    GossipDelta {
        /// The sender's boot number. The positions refer to the log of this incarnation.
        boot: u64,
        /// The position in the sender's log before the first delta in `state`.
        base: u64,
        /// The position of the last delta in `state`.
        upto: u64,
        /// The join of the deltas.
        state: GossipState,
        /// True in the answer to a digest: the receiver must send back what `state` lacks.
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        pull: bool,
        /// A receipt for earlier deltas of the receiver.
        #[serde(skip_serializing_if = "Option::is_none")]
        receipt: Option<Receipt>,
    },
    /// Gossip: a receipt that could not be piggybacked on a delta, or the answer to a digest with a matching
    /// fingerprint.
    ///
    /// - *Guarantee:* the sender's incarnation `boot` has the deltas that `receipt` names.
    /// - *Lost:* the deltas are sent again and acknowledged again. *Duplicated or late:* it has no effect. It counts
    ///   only for the incarnation `boot`.
    GossipReceipt {
        /// The sender's boot number.
        boot: u64,
        /// The deltas that the sender has received.
        receipt: Receipt,
    },
    /// Gossip: a fingerprint of the state, to compare it with the receiver's.
    ///
    /// - *Sent* to a random peer in each round of anti-entropy, and to a neighbour when a node starts.
    /// - *Answer:* a receipt if the receiver's state has the same fingerprint, otherwise a delta with `pull`.
    /// - *Lost:* a later round asks again. *Duplicated or late:* it costs one more answer.
    GossipDigest {
        /// The sender's boot number.
        boot: u64,
        /// The newest position in its log.
        upto: u64,
        /// The fingerprint: 63 bits that are equal for equal states.
        fingerprint: u64,
    },
    /// Bounded counter: a request for a transfer of rights.
    ///
    /// - *Sent* by a node that had to refuse a client, to a node that is known to have rights.
    /// - *Answer:* none. If the receiver has rights to give, their transfer spreads by gossip.
    /// - *Lost:* the next rejection asks again. *Duplicated or late:* more rights are transferred, perhaps to an
    ///   earlier incarnation of the sender. The sender inherits those rights.
    RightsWanted {
        /// The replica that needs the rights.
        replica: ReplicaId,
        /// The number of missing rights.
        amount: u64,
    },
    /// Chain: a request to put the sender's operations into the chain. [`crate::nodes::chain`] defines the terms
    /// *tally*, *link* and *helper*.
    ///
    /// - *Sent* to a helper at each request of a client. It covers all earlier requests of the same incarnation.
    /// - *Answer:* a link, once the operations are in the chain or a newer tally of the sender has made them obsolete.
    /// - *Lost:* after a timeout, the sender puts its operations into the chain itself. *Duplicated, late or
    ///   reordered:* operations that are already in the chain are not added again.
    ChainProposal {
        /// The sender's boot number. Operations are counted per incarnation.
        boot: u64,
        /// The number of operations of this incarnation, including reads.
        count: u64,
        /// The sum of their deltas.
        sum: i128,
        /// The boot number of the sender's earlier tally in the chain, if this proposal replaces such a tally.
        #[serde(skip_serializing_if = "Option::is_none")]
        replaces: Option<u64>,
    },
    /// Chain: a link that is in the chain.
    ///
    /// - *Sent* by a helper to the nodes that asked it.
    /// - *Lost:* after a timeout, the receiver reads the chain itself. *Duplicated, late or reordered:* it is
    ///   harmless, because links never change.
    ChainLink {
        /// The link as it is stored.
        link: Value,
    },
    /// Logs: a message of a client, for the owner of its log.
    ///
    /// - *Sent* by the node that the client asked, and again until the message is in the gossiped log.
    /// - *Answer:* none. The owner appends the message, and the log spreads by gossip.
    /// - *Lost:* it is sent again. *Duplicated or late:* the owner recognises it by `boot` and `count`.
    LogMessage {
        /// The boot number of the node that the client asked.
        boot: u64,
        /// The sequence number of the message within that incarnation.
        count: u64,
        /// The log.
        key: Arc<str>,
        /// The client's message.
        content: Value,
    },
    /// A message of a custom node.
    Custom {
        /// The content, in any form.
        content: Value,
    },
}
