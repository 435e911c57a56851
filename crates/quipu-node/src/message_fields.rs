//! The wire format of [`PeerMessage`]: all fields that any message has, read in one pass.
//!
//! A format may give a map's fields in any order, with the type last. Serde would buffer the fields until the type is
//! known, and its buffer does not support 128-bit integers. That is unnecessary here, because a field has the same
//! meaning in every type.

use std::fmt;
use std::sync::Arc;

use quipu_crdt::ReplicaId;
use serde::Deserialize;

use crate::gossip::{GossipState, Receipt};
use crate::message::PeerMessage;
use crate::value::Value;

/// The fields of all messages together.
#[derive(Deserialize)]
pub(crate) struct PeerFields {
    #[serde(rename = "type")]
    kind: Kind,
    boot: Option<u64>,
    base: Option<u64>,
    upto: Option<u64>,
    state: Option<GossipState>,
    #[serde(default)]
    pull: bool,
    receipt: Option<Receipt>,
    fingerprint: Option<u64>,
    replica: Option<ReplicaId>,
    amount: Option<u64>,
    count: Option<u64>,
    sum: Option<i128>,
    replaces: Option<u64>,
    link: Option<Value>,
    key: Option<Arc<str>>,
    content: Option<Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Kind {
    GossipDelta,
    GossipReceipt,
    GossipDigest,
    RightsWanted,
    ChainProposal,
    ChainLink,
    LogMessage,
    Custom,
}

impl TryFrom<PeerFields> for PeerMessage {
    type Error = MissingField;

    fn try_from(fields: PeerFields) -> Result<Self, MissingField> {
        let PeerFields { receipt, pull, .. } = fields;
        Ok(match fields.kind {
            Kind::GossipDelta => Self::GossipDelta {
                boot: required(fields.boot, "boot")?,
                base: required(fields.base, "base")?,
                upto: required(fields.upto, "upto")?,
                state: required(fields.state, "state")?,
                pull,
                receipt,
            },
            Kind::GossipReceipt => Self::GossipReceipt {
                boot: required(fields.boot, "boot")?,
                receipt: required(receipt, "receipt")?,
            },
            Kind::GossipDigest => Self::GossipDigest {
                boot: required(fields.boot, "boot")?,
                upto: required(fields.upto, "upto")?,
                fingerprint: required(fields.fingerprint, "fingerprint")?,
            },
            Kind::RightsWanted => Self::RightsWanted {
                replica: required(fields.replica, "replica")?,
                amount: required(fields.amount, "amount")?,
            },
            Kind::ChainProposal => Self::ChainProposal {
                boot: required(fields.boot, "boot")?,
                count: required(fields.count, "count")?,
                sum: required(fields.sum, "sum")?,
                replaces: fields.replaces,
            },
            Kind::ChainLink => Self::ChainLink {
                link: required(fields.link, "link")?,
            },
            Kind::LogMessage => Self::LogMessage {
                boot: required(fields.boot, "boot")?,
                count: required(fields.count, "count")?,
                key: required(fields.key, "key")?,
                content: fields.content.unwrap_or(Value::Null),
            },
            // Serde reads a null content as `None`.
            Kind::Custom => Self::Custom {
                content: fields.content.unwrap_or(Value::Null),
            },
        })
    }
}

/// A message lacks a field that its type requires.
#[derive(Debug)]
pub(crate) struct MissingField(&'static str);

impl fmt::Display for MissingField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "missing field `{}`", self.0)
    }
}

fn required<T>(field: Option<T>, name: &'static str) -> Result<T, MissingField> {
    field.ok_or(MissingField(name))
}
