//! Messages between a leader and the other nodes, as short lists of numbers.
//!
//! Every message may be lost. An unanswered request times out with its operation and is never resent. If the network
//! duplicates a request, the leader detects that for `Apply`, `Swap`, `Lock` and a fenced `Commit`.

use std::fmt;

use crate::{PeerMessage, Value};

/// A message of the leader protocols. `op` is the number that the requesting node gave its operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LeaderMessage {
    /// To the leader: read the counter. Answer: `Value`.
    Read {
        /// The operation.
        op: u64,
        /// The counter.
        key: u64,
    },
    /// To the leader: replace `from` by `to`. Answer: `Done` or `Refused`.
    Swap {
        /// The operation.
        op: u64,
        /// The counter.
        key: u64,
        /// The value that was read.
        from: i64,
        /// The new value.
        to: i64,
    },
    /// To the leader: write this value. Answer: `Done`.
    Write {
        /// The operation.
        op: u64,
        /// The counter.
        key: u64,
        /// The new value.
        value: i64,
    },
    /// To the leader: add `delta`, unless that overflows or takes a keyed counter below zero. Answer: `Done` or
    /// `Empty`.
    Apply {
        /// The operation.
        op: u64,
        /// The counter.
        key: u64,
        /// The number to add.
        delta: i64,
    },
    /// To the leader: request the lock. Answer, when it is free: `Granted`.
    Lock {
        /// The operation.
        op: u64,
        /// The counter.
        key: u64,
    },
    /// To the leader, by the holder of the lock: write this value and release the lock. Answer: `Done`, or, with
    /// fencing, `Refused` for an old token.
    Commit {
        /// The operation.
        op: u64,
        /// The counter.
        key: u64,
        /// The token that came with the lock.
        token: u64,
        /// The new value.
        value: i64,
    },
    /// To the leader: release the lock, or withdraw the request for it. No answer.
    Leave {
        /// The operation.
        op: u64,
        /// The counter.
        key: u64,
    },
    /// From the leader: the current value.
    Value {
        /// The operation.
        op: u64,
        /// The value.
        value: i64,
    },
    /// From the leader: done, with the new value.
    Done {
        /// The operation.
        op: u64,
        /// The value.
        value: i64,
    },
    /// From the leader: the expected value did not match, or the token has expired. Nothing was changed.
    Refused {
        /// The operation.
        op: u64,
    },
    /// From the leader: the add would overflow, or take a keyed counter below zero. Nothing was changed.
    Empty {
        /// The operation.
        op: u64,
    },
    /// From the leader: the lock, its token, and the current value.
    Granted {
        /// The operation.
        op: u64,
        /// The fencing token, which is unique to this grant.
        token: u64,
        /// The value.
        value: i64,
    },
    /// From the leader to a follower: store this change. Answer: `Kept`.
    Keep {
        /// The change's position in the leader's log.
        op: u64,
        /// The counter.
        key: u64,
        /// The number that was added.
        delta: i64,
    },
    /// From a follower: the change is durable here.
    Kept {
        /// The change's position in the leader's log.
        op: u64,
    },
    /// From a leader that has restarted, in place of `Value`.
    ValueInEpoch {
        /// The operation.
        op: u64,
        /// The number of the leader's restarts.
        epoch: u64,
        /// The value.
        value: i64,
    },
    /// To the leader, in place of `Swap` after `ValueInEpoch`. It is refused in any other epoch; `Swap` has epoch 0.
    SwapInEpoch {
        /// The operation.
        op: u64,
        /// The epoch in which the value was read.
        epoch: u64,
        /// The counter.
        key: u64,
        /// The value that was read.
        from: i64,
        /// The new value.
        to: i64,
    },
}

/// The first tag; each kind of message adds its index to it. Custom messages of other nodes rarely begin with a number
/// in this range, so traces can recognise leader messages. Every tag fits into one byte.
const FIRST_TAG: i64 = 50;

impl LeaderMessage {
    /// Encodes the message as a list: the tag, `op`, and the other fields.
    pub fn to_message(self) -> PeerMessage {
        let (kind, op, rest): (i64, u64, &[Value]) = match self {
            Self::Read { op, key } => (0, op, &[key.into()]),
            Self::Swap { op, key, from, to } => (1, op, &[key.into(), from.into(), to.into()]),
            Self::Write { op, key, value } => (2, op, &[key.into(), value.into()]),
            Self::Apply { op, key, delta } => (3, op, &[key.into(), delta.into()]),
            Self::Lock { op, key } => (4, op, &[key.into()]),
            Self::Commit {
                op,
                key,
                token,
                value,
            } => (5, op, &[key.into(), token.into(), value.into()]),
            Self::Leave { op, key } => (6, op, &[key.into()]),
            Self::Value { op, value } => (7, op, &[value.into()]),
            Self::Done { op, value } => (8, op, &[value.into()]),
            Self::Refused { op } => (9, op, &[]),
            Self::Empty { op } => (10, op, &[]),
            Self::Granted { op, token, value } => (11, op, &[token.into(), value.into()]),
            Self::Keep { op, key, delta } => (12, op, &[key.into(), delta.into()]),
            Self::Kept { op } => (13, op, &[]),
            Self::ValueInEpoch { op, epoch, value } => (14, op, &[epoch.into(), value.into()]),
            Self::SwapInEpoch {
                op,
                epoch,
                key,
                from,
                to,
            } => (15, op, &[epoch.into(), key.into(), from.into(), to.into()]),
        };

        let content = [Value::from(FIRST_TAG + kind), Value::from(op)]
            .iter()
            .chain(rest)
            .cloned()
            .collect();
        PeerMessage::Custom {
            content: Value::List(content),
        }
    }

    /// Decodes a message. Returns `None` if [`LeaderMessage::to_message`] did not create it.
    pub fn of_message(message: &PeerMessage) -> Option<Self> {
        let PeerMessage::Custom {
            content: Value::List(content),
        } = message
        else {
            return None;
        };

        let number = |at: usize| content.get(at)?.as_int();
        let unsigned = |at: usize| number(at).and_then(|number| u64::try_from(number).ok());
        let signed = |at: usize| number(at).and_then(|number| i64::try_from(number).ok());
        let op = unsigned(1)?;

        Some(match signed(0)?.checked_sub(FIRST_TAG)? {
            0 => Self::Read {
                op,
                key: unsigned(2)?,
            },
            1 => Self::Swap {
                op,
                key: unsigned(2)?,
                from: signed(3)?,
                to: signed(4)?,
            },
            2 => Self::Write {
                op,
                key: unsigned(2)?,
                value: signed(3)?,
            },
            3 => Self::Apply {
                op,
                key: unsigned(2)?,
                delta: signed(3)?,
            },
            4 => Self::Lock {
                op,
                key: unsigned(2)?,
            },
            5 => Self::Commit {
                op,
                key: unsigned(2)?,
                token: unsigned(3)?,
                value: signed(4)?,
            },
            6 => Self::Leave {
                op,
                key: unsigned(2)?,
            },
            7 => Self::Value {
                op,
                value: signed(2)?,
            },
            8 => Self::Done {
                op,
                value: signed(2)?,
            },
            9 => Self::Refused { op },
            10 => Self::Empty { op },
            11 => Self::Granted {
                op,
                token: unsigned(2)?,
                value: signed(3)?,
            },
            12 => Self::Keep {
                op,
                key: unsigned(2)?,
                delta: signed(3)?,
            },
            13 => Self::Kept { op },
            14 => Self::ValueInEpoch {
                op,
                epoch: unsigned(2)?,
                value: signed(3)?,
            },
            15 => Self::SwapInEpoch {
                op,
                epoch: unsigned(2)?,
                key: unsigned(3)?,
                from: signed(4)?,
                to: signed(5)?,
            },
            _ => return None,
        })
    }
}

impl fmt::Display for LeaderMessage {
    /// Writes one short line for traces and diagrams.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read { .. } => f.write_str("read"),
            Self::Swap { from, to, .. } | Self::SwapInEpoch { from, to, .. } => {
                write!(f, "cas {from} -> {to}")
            }
            Self::Write { value, .. } => write!(f, "write {value}"),
            Self::Apply { delta, .. } => write!(f, "add {delta}"),
            Self::Lock { .. } => f.write_str("lock"),
            Self::Commit { token, value, .. } => write!(f, "write {value}, unlock {token}"),
            Self::Leave { .. } => f.write_str("unlock"),
            Self::Value { value, .. } | Self::ValueInEpoch { value, .. } => {
                write!(f, "value {value}")
            }
            Self::Done { value, .. } => write!(f, "done {value}"),
            Self::Refused { .. } => f.write_str("refused"),
            Self::Empty { .. } => f.write_str("out of range"),
            Self::Granted { token, value, .. } => write!(f, "lock {token}, value {value}"),
            Self::Keep { op, delta, .. } => write!(f, "keep {op}: add {delta}"),
            Self::Kept { op } => write!(f, "kept {op}"),
        }
    }
}
