//! The `count` request, which addresses one of many counters by key, and the helpers that the counter nodes share to
//! serve it.

use quipu_crdt::{NodeName, PnCounter, ReplicaId};

use crate::message::ErrorKind;
use crate::{Cx, NodeId, Reply, Request, Value};

/// An operation on one of many counters: the request `count` with the fields `key` and `delta`.
///
/// The answer is [`Reply::Counter`] with the counter's value as the node knows it afterwards.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Count {
    /// The key of the counter. It must be below 2^32.
    pub key: u64,
    /// The number to add; 0 only reads. A negative delta is rejected if the counter would fall below zero.
    pub delta: i64,
}

const KIND: &str = "count";

/// The key used for `add` and `read` requests, which have no key. This counter may fall below zero.
pub(super) const UNKEYED: u64 = u64::MAX;

impl Count {
    /// Encodes the operation as a client request.
    pub fn to_request(self) -> Request {
        let fields = Value::map([
            ("key", Value::from(self.key)),
            ("delta", Value::from(self.delta)),
        ]);
        Request::Custom {
            kind: KIND.into(),
            fields,
        }
    }

    /// Decodes a `count` request. Returns `None` for other request types, and an error reply if the fields are
    /// malformed.
    pub fn of_request(request: &Request) -> Option<Result<Self, Reply>> {
        let Request::Custom { kind, fields } = request else {
            return None;
        };
        if **kind != *KIND {
            return None;
        }

        let field = |name: &str| fields.get(name).and_then(Value::as_int);
        let key = field("key").and_then(|key| u32::try_from(key).ok());
        let delta = field("delta").and_then(|delta| i64::try_from(delta).ok());
        let (Some(key), Some(delta)) = (key, delta) else {
            let text = "`count` needs a `key` below 2^32 and an integer `delta`";
            return Some(Err(Reply::error(ErrorKind::Malformed, text)));
        };

        Some(Ok(Self {
            key: key.into(),
            delta,
        }))
    }

    /// Decodes an `add`, `read` or `count` request. Returns an error reply for any other request.
    pub(super) fn of_any(request: &Request) -> Result<Self, Reply> {
        match request {
            Request::Add(delta) => Ok(Self {
                key: UNKEYED,
                delta: *delta,
            }),
            Request::Read => Ok(Self {
                key: UNKEYED,
                delta: 0,
            }),
            other => {
                Self::of_request(other).unwrap_or_else(|| Err(Reply::not_served_by_counter(other)))
            }
        }
    }

    /// Returns `value + delta`, or `None` if that overflows or takes a keyed counter below zero.
    pub(super) fn applied_to(self, value: i64) -> Option<i64> {
        let next = value.checked_add(self.delta)?;
        let is_allowed = next >= 0 || self.delta >= 0 || self.key == UNKEYED;
        is_allowed.then_some(next)
    }
}

/// The outcome of an operation on a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// Done, with the counter's value as the node knows it.
    Done(i64),
    /// Rejected, because the counter would overflow or fall below zero.
    OutOfRange,
    /// The operation did not happen and never will.
    Failed,
    /// The operation may have happened, or may still happen.
    Unknown,
}

impl Outcome {
    /// Converts the outcome to a reply. The reply to an `add` without a key carries no value.
    pub(super) fn to_reply(self, is_unkeyed_add: bool) -> Reply {
        match self {
            Self::Done(_) if is_unkeyed_add => Reply::AddOk,
            Self::Done(value) => Reply::Counter(value.into()),
            Self::OutOfRange => Reply::error(
                ErrorKind::PreconditionFailed,
                "the counter would leave its range",
            ),
            Self::Failed => Reply::error(
                ErrorKind::TemporarilyUnavailable,
                "not done in time, and not tried",
            ),
            Self::Unknown => Reply::error(ErrorKind::Crash, "no answer came in time"),
        }
    }
}

/// The replica id under which `node` changes the counter with this key.
///
/// All keyed counters share one CRDT, and the key is stored in the id's incarnation field. A restarted node therefore
/// reuses its ids, so each change must be durable before a client or a peer sees it.
pub(super) fn slot(node: &NodeId, key: u64) -> ReplicaId {
    ReplicaId::new(NodeName::new(node.as_str()), key)
}

/// Returns true if [`slot`] created the replica. Keys have 32 bits, while boot numbers have 63 random bits.
pub(super) const fn is_slot(replica: ReplicaId) -> bool {
    replica.incarnation <= u32::MAX as u64
}

/// The value of the counter under a key: the sum of all nodes' slots, clamped to 64 bits.
pub(super) fn value_of(state: &PnCounter, cx: &Cx<'_>, key: u64) -> i64 {
    let slots = cx.nodes().iter().map(|node| state.of(slot(node, key)));
    let value: i128 = slots
        .map(|(added, taken)| i128::from(added) - i128::from(taken))
        .sum();
    i64::try_from(value).unwrap_or(if value < 0 { i64::MIN } else { i64::MAX })
}
