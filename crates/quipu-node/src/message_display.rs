//! `Display` for requests, replies and messages between nodes: one short line each, for traces and diagrams.

use std::fmt;
use std::sync::Arc;

use crate::message::{PeerMessage, Reply, Request};
use crate::nodes::LeaderMessage;
use crate::transaction::MicroOperation;

impl fmt::Display for Request {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Echo(value) => write!(f, "echo {value}"),
            Self::Topology(_) | Self::Generate | Self::Read | Self::Checkout => {
                f.write_str(self.kind())
            }
            Self::Broadcast(value) => write!(f, "broadcast {value}"),
            Self::Add(delta) => write!(f, "add {delta}"),
            Self::AddElement(element) => write!(f, "add {element}"),
            Self::RemoveElement(element) => write!(f, "remove {element}"),
            Self::Write {
                value,
                context: Some(_),
            } => write!(f, "write {value} over what was read"),
            Self::Write {
                value,
                context: None,
            } => write!(f, "write {value}"),
            Self::Insert { position, text } => write!(f, "insert {text} at {position}"),
            Self::Delete { position, length } => write!(f, "delete {length} at {position}"),
            Self::AddItem { product, quantity } => write!(f, "add_item {quantity} {product}"),
            Self::SetQuantity { product, quantity } => {
                write!(f, "set_quantity {quantity} {product}")
            }
            Self::RemoveItem(product) => write!(f, "remove_item {product}"),
            Self::Kv(request) => request.fmt(f),
            Self::Log(request) => request.fmt(f),
            Self::Transact(operations) => {
                write!(f, "txn {}", MicroOperation::describe(operations, false))
            }
            Self::Custom { kind, fields } => write!(f, "{kind} {fields}"),
        }
    }
}

impl fmt::Display for Reply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Echo(value) => write!(f, "echo_ok {value}"),
            Self::Id(value) => write!(f, "generate_ok {value}"),
            Self::TopologyOk => f.write_str("topology_ok"),
            Self::BroadcastOk => f.write_str("broadcast_ok"),
            Self::AddOk => f.write_str("add_ok"),
            Self::Counter(value) => write!(f, "read_ok {value}"),
            Self::Elements(items) if items.len() <= MAX_LISTED => {
                write!(f, "read_ok {}", List(items.iter()))
            }
            Self::Messages(items) | Self::Elements(items) => {
                write!(f, "read_ok ({} elements)", items.len())
            }
            Self::Changed(change) => write!(
                f,
                "{}{}",
                change.kind.reply(),
                Removed(change.removed.len())
            ),
            Self::Siblings { values, .. } => write!(f, "read_ok {}", List(values.iter())),
            Self::Text(text) => write!(f, "read_ok {text:?}"),
            Self::Lines(lines) => {
                let line = |(product, quantity): (&Arc<str>, &u64)| format!("{quantity} {product}");
                write!(f, "read_ok {}", List(lines.iter().map(line)))
            }
            Self::Inserted { .. } => f.write_str("insert_ok"),
            Self::Deleted(text) => write!(f, "delete_ok {text:?}"),
            Self::Kv(answer) => answer.fmt(f),
            Self::Log(reply) => write!(f, "{} {reply}", reply.kind()),
            Self::Transacted(results) => {
                write!(f, "txn_ok {}", MicroOperation::describe(results, true))
            }
            Self::Custom { kind, fields } => write!(f, "{kind} {fields}"),
            Self::Error { kind, text } => write!(f, "error {kind:?}: {text}"),
        }
    }
}

impl fmt::Display for PeerMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::GossipDelta {
                state,
                pull,
                receipt,
                ..
            } => {
                let pull = if *pull { " pull" } else { "" };
                let receipt = if receipt.is_some() { " +ok" } else { "" };
                write!(f, "delta {state}{pull}{receipt}")
            }
            Self::GossipReceipt { .. } => f.write_str("delta_ok"),
            Self::GossipDigest { fingerprint, .. } => {
                write!(f, "digest {:04x}", fingerprint & 0xffff)
            }
            Self::RightsWanted { amount, .. } => write!(f, "rights wanted: {amount}"),
            Self::ChainProposal { count, sum, .. } => write!(f, "proposal {count}, sum {sum}"),
            Self::ChainLink { link } => write!(f, "link {link}"),
            Self::LogMessage { key, content, .. } => write!(f, "message {content} to {key}"),
            Self::Custom { content } => match LeaderMessage::of_message(self) {
                Some(message) => message.fmt(f),
                None => content.fmt(f),
            },
        }
    }
}

/// The number of changes that a change replaced, if any.
struct Removed(usize);

impl fmt::Display for Removed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            0 => Ok(()),
            1 => f.write_str(" (undoes 1 earlier change)"),
            count => write!(f, " (undoes {count} earlier changes)"),
        }
    }
}

/// The first elements of a list, and the number of the others.
struct List<I>(I);

impl<T: fmt::Display, I: Iterator<Item = T> + Clone> fmt::Display for List<I> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("{")?;
        for (index, item) in self.0.clone().take(MAX_LISTED).enumerate() {
            write!(f, "{}{item}", if index == 0 { "" } else { ", " })?;
        }
        match self.0.clone().count() {
            count if count > MAX_LISTED => write!(f, ", {} more}}", count - MAX_LISTED),
            _ => f.write_str("}"),
        }
    }
}

/// The maximum number of elements that a reply lists individually.
const MAX_LISTED: usize = 8;
