//! The actions of clients, for all workloads. A workload draws them and turns each into a request.

use std::collections::BTreeMap;
use std::fmt;

use quipu_maelstrom::{from_json, to_json};
use quipu_node::{MicroOperation, Value};
use serde::{Deserialize, Serialize};

/// The request of a client's operation, independent of any protocol. Scripted and saved runs store it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Add a number to the counter.
    Add(i64),
    /// Add an element to the set.
    AddElement(u64),
    /// Remove an element from the set.
    RemoveElement(u64),
    /// Broadcast a message.
    Broadcast(u64),
    /// Write a value into the register. It replaces the values that the client has read or, if blind, those that the
    /// node has.
    Write {
        /// The value, which is unique among writes.
        value: u64,
        /// True if the client does not send the context of its last read.
        blind: bool,
    },
    /// Insert characters that no other operation inserts.
    Insert {
        /// The position, in thousandths of the text as the client last read it.
        at: u16,
        /// The characters.
        text: String,
    },
    /// Delete characters.
    Delete {
        /// The position, in thousandths of the text as the client last read it.
        at: u16,
        /// The number of characters, limited by the end of the text.
        length: u64,
    },
    /// Add to the quantity of a product in the cart.
    AddItem {
        /// The product.
        product: String,
        /// The quantity to add.
        quantity: u64,
    },
    /// Set the quantity of a product in the cart.
    SetQuantity {
        /// The product.
        product: String,
        /// The new quantity.
        quantity: u64,
    },
    /// Remove a product from the cart.
    RemoveItem(String),
    /// Buy everything in the cart, which empties it.
    Checkout,
    /// Read the register under a key.
    ReadKey(u64),
    /// Write the register under a key.
    WriteKey {
        /// The key.
        key: u64,
        /// The new value.
        value: u64,
    },
    /// Replace a value of the register under a key.
    SwapKey {
        /// The key.
        key: u64,
        /// The expected value.
        from: u64,
        /// The new value.
        to: u64,
    },
    /// Send a message to a log.
    Send {
        /// The log.
        key: u64,
        /// The message, which is sent once.
        message: u64,
    },
    /// Read the next messages of the assigned logs.
    Poll,
    /// As a new client, read logs from the beginning, up to these offsets at least.
    PollAll(BTreeMap<u64, u64>),
    /// Store the offsets up to which the client has polled.
    CommitOffsets,
    /// Assign logs to the client, which asks for their committed offsets and continues there.
    Assign {
        /// The logs.
        keys: Vec<u64>,
        /// True if the client has crashed, and a new one takes its place.
        crashed: bool,
    },
    /// Execute operations on several keys as one transaction.
    Transact(Vec<MicroOperation>),
    /// Add to one of many counters, or read it if the number is 0.
    Count {
        /// The counter.
        key: u64,
        /// The number to add.
        delta: i64,
    },
    /// Put a job into the queue. Each job is put there once.
    Enqueue(u64),
    /// Take the next job from the queue. If the answer is lost, so is the job.
    Dequeue,
    /// Move the next job from the queue to the worker's own list.
    Reserve,
    /// List the jobs in the worker's own list, as a worker does when it starts.
    Recover,
    /// Remove a finished job from the worker's own list.
    Acknowledge(u64),
    /// Take the lock with a token, which is unique.
    Lock(u64),
    /// Release the lock if it still has this token.
    Unlock(u64),
    /// Read everything.
    Read,
    /// Generate an identifier.
    Generate,
    /// Echo a text.
    Echo(String),
}

impl Action {
    /// The name of the action in a history: Jepsen's field `f`.
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Add(_) | Self::AddElement(_) => "add",
            Self::RemoveElement(_) => "remove",
            Self::Broadcast(_) => "broadcast",
            Self::Write { .. } | Self::WriteKey { .. } => "write",
            Self::SwapKey { .. } => "cas",
            Self::Insert { .. } => "insert",
            Self::Delete { .. } => "delete",
            Self::AddItem { .. } => "add_item",
            Self::SetQuantity { .. } => "set_quantity",
            Self::RemoveItem(_) => "remove_item",
            Self::Checkout => "checkout",
            Self::Transact(_) => "txn",
            Self::Read | Self::ReadKey(_) => "read",
            Self::Send { .. } => "send",
            Self::Poll | Self::PollAll(_) => "poll",
            Self::CommitOffsets => "commit_offsets",
            Self::Assign { .. } => "list_committed_offsets",
            Self::Count { .. } => "count",
            Self::Enqueue(_) => "enqueue",
            Self::Dequeue => "dequeue",
            Self::Reserve => "reserve",
            Self::Recover => "recover",
            Self::Acknowledge(_) => "acknowledge",
            Self::Lock(_) => "lock",
            Self::Unlock(_) => "unlock",
            Self::Generate => "generate",
            Self::Echo(_) => "echo",
        }
    }

    /// True if the operation is always run by a new client, even if the worker's previous client is still usable.
    pub(crate) const fn needs_new_client(&self) -> bool {
        matches!(self, Self::PollAll(_) | Self::Assign { crashed: true, .. })
    }

    /// The argument of the action in a history: Jepsen's field `value`.
    ///
    /// It is the content of the serialized variant, or null if there is none. A write that is not blind has only its
    /// value.
    pub(crate) fn argument(&self) -> Value {
        if let Self::Write {
            value,
            blind: false,
        } = self
        {
            return (*value).into();
        }
        let saved = serde_json::to_string(self).and_then(|text| from_json(&text));
        match saved.expect("plain data can always be written as JSON") {
            Value::Map(variant) => variant.values().next().cloned().unwrap_or(Value::Null),
            _ => Value::Null,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = self.name();
        match self {
            Self::Read
            | Self::Generate
            | Self::Checkout
            | Self::Poll
            | Self::CommitOffsets
            | Self::Dequeue
            | Self::Reserve
            | Self::Recover => f.write_str(name),
            Self::Write { value, blind: true } => write!(f, "write {value} blindly"),
            Self::Insert { at, text } => write!(f, "insert {text} at {at} ‰"),
            Self::Delete { at, length } => write!(f, "delete {length} at {at} ‰"),
            Self::AddItem { product, quantity } | Self::SetQuantity { product, quantity } => {
                write!(f, "{name} {quantity} {product}")
            }
            Self::RemoveItem(product) => write!(f, "{name} {product}"),
            Self::WriteKey { key, value } => write!(f, "{name} {key} = {value}"),
            Self::SwapKey { key, from, to } => write!(f, "{name} {key} {from} -> {to}"),
            Self::Count { key, delta: 0 } => write!(f, "read counter {key}"),
            Self::Count { key, delta } => write!(f, "add {delta} to counter {key}"),
            Self::Send { key, message } => write!(f, "{name} {message} to log {key}"),
            Self::PollAll(_) => write!(f, "{name} from the beginning"),
            Self::Assign { keys, crashed } => {
                write!(
                    f,
                    "{name} of logs {keys:?}{}",
                    if *crashed { " after a crash" } else { "" }
                )
            }
            Self::Transact(operations) => {
                write!(f, "{name} {}", MicroOperation::describe(operations, false))
            }
            _ => write!(f, "{name} {}", to_json(&self.argument())),
        }
    }
}
