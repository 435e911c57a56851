//! Requests to Kafka-style logs, and their replies. A log is a list of messages, each with an offset. Offsets grow, but
//! may have gaps.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::value::Value;

/// One offset per log, by the key of the log.
pub type LogOffsets = BTreeMap<Arc<str>, u64>;

/// Messages with their offsets, by the key of their log.
pub type LogMessages = BTreeMap<Arc<str>, Vec<(u64, Value)>>;

/// A request to logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogRequest {
    /// Appends a message. Answer: [`LogReply::Sent`].
    Send {
        /// The log.
        key: Arc<str>,
        /// The message.
        message: Value,
    },
    /// Reads each log from an offset on. Answer: [`LogReply::Polled`].
    Poll(LogOffsets),
    /// Stores the offsets up to which a client has processed each log. Answer: [`LogReply::OffsetsCommitted`].
    CommitOffsets(LogOffsets),
    /// Reads the committed offsets of some logs. Answer: [`LogReply::CommittedOffsets`].
    ListCommittedOffsets(Arc<[Arc<str>]>),
}

/// The answer to a successful [`LogRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LogReply {
    /// The message is in the log, at this offset.
    Sent(u64),
    /// The next messages of each log, without gaps between them. A node may return fewer than it has, and may leave
    /// out logs.
    Polled(LogMessages),
    /// The offsets are stored.
    OffsetsCommitted,
    /// The committed offsets. Logs without one are left out.
    CommittedOffsets(LogOffsets),
}

impl LogRequest {
    /// The message's type on the wire.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Send { .. } => "send",
            Self::Poll(_) => "poll",
            Self::CommitOffsets(_) => "commit_offsets",
            Self::ListCommittedOffsets(_) => "list_committed_offsets",
        }
    }
}

impl LogReply {
    /// The message's type on the wire.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Sent(_) => "send_ok",
            Self::Polled(_) => "poll_ok",
            Self::OffsetsCommitted => "commit_offsets_ok",
            Self::CommittedOffsets(_) => "list_committed_offsets_ok",
        }
    }
}

impl fmt::Display for LogRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Send { key, message } => write!(f, "send {message} to log {key}"),
            Self::Poll(offsets) => write!(f, "poll {}", describe_offsets(offsets, "from")),
            Self::CommitOffsets(offsets) => {
                write!(f, "commit_offsets {}", describe_offsets(offsets, "at"))
            }
            Self::ListCommittedOffsets(keys) => {
                write!(
                    f,
                    "list_committed_offsets {}",
                    summarize(keys.iter().map(|key| format!("log {key}")))
                )
            }
        }
    }
}

impl fmt::Display for LogReply {
    /// Writes the content without the type. Beyond a few messages or logs, it writes only their number.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Sent(offset) => write!(f, "at {offset}"),
            Self::OffsetsCommitted => Ok(()),
            Self::CommittedOffsets(offsets) if offsets.is_empty() => f.write_str("none"),
            Self::CommittedOffsets(offsets) => f.write_str(&describe_offsets(offsets, "at")),
            Self::Polled(logs) => match logs.values().map(Vec::len).sum() {
                0 => f.write_str("nothing"),
                1..=MAX_SHOWN => {
                    let message =
                        |(offset, message): &(u64, Value)| format!("{message} at {offset}");
                    f.write_str(&summarize(logs.iter().map(|(key, messages)| {
                        let messages: Vec<_> = messages.iter().map(message).collect();
                        format!("log {key} has {}", messages.join(", "))
                    })))
                }
                count => write!(f, "{count} messages"),
            },
        }
    }
}

/// The maximum number of messages or logs that are listed individually.
const MAX_SHOWN: usize = 4;

fn describe_offsets(offsets: &LogOffsets, preposition: &str) -> String {
    summarize(
        offsets
            .iter()
            .map(|(key, offset)| format!("log {key} {preposition} {offset}")),
    )
}

/// Joins the descriptions of logs, or gives only their number if there are more than [`MAX_SHOWN`].
fn summarize(logs: impl Iterator<Item = String>) -> String {
    let logs: Vec<_> = logs.collect();
    if logs.len() > MAX_SHOWN {
        format!("{} logs", logs.len())
    } else {
        logs.join(", ")
    }
}
