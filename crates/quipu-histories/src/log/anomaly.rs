//! Anomalies of logs, and their descriptions.

use std::fmt;

/// A message in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Message {
    /// Its offset.
    pub offset: u64,
    /// Its content.
    pub value: i64,
}

/// The name of an anomaly. All but `UnsentMessage` and `UncommittedOffset` are defined by Jepsen's Kafka workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Anomaly {
    /// Two messages at one offset.
    InconsistentOffsets,
    /// One message at two offsets.
    Duplicate,
    /// An acknowledged message that no poll returned, although a later one was polled.
    LostWrite,
    /// An acknowledged message that no poll returned, at the end of a log or at an unknown offset.
    Unseen,
    /// A polled message whose send had failed.
    FailedSend,
    /// A polled message that nobody sent.
    UnsentMessage,
    /// A poll that began at or before the end of the client's previous one.
    NonmonotonicPoll,
    /// A poll whose messages are not in order.
    InternalNonmonotonicPoll,
    /// A poll that left out messages after the client's previous one.
    PollSkip,
    /// A poll that left out messages between two others.
    InternalPollSkip,
    /// A send whose offset is not higher than that of the client's previous send to the same log.
    NonmonotonicSend,
    /// A listed committed offset that lies beyond a message which no client has committed. New clients begin at that
    /// offset, and skip the message.
    UncommittedOffset,
}

/// An anomaly in a history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Its name.
    pub anomaly: Anomaly,
    /// The log.
    pub key: u64,
    /// The operations that show it, as indices into the history.
    pub operations: Vec<usize>,
    /// The messages that contradict each other, in the order of `operations`. A skipped message comes last.
    pub messages: Vec<Message>,
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::InconsistentOffsets => "inconsistent-offsets",
            Self::Duplicate => "duplicate",
            Self::LostWrite => "lost-write",
            Self::Unseen => "unseen",
            Self::FailedSend => "G1a",
            Self::UnsentMessage => "unsent-message",
            Self::NonmonotonicPoll => "nonmonotonic-poll",
            Self::InternalNonmonotonicPoll => "int-nonmonotonic-poll",
            Self::PollSkip => "poll-skip",
            Self::InternalPollSkip => "int-poll-skip",
            Self::NonmonotonicSend => "nonmonotonic-send",
            Self::UncommittedOffset => "uncommitted-offset",
        })
    }
}

impl Finding {
    /// Describes the finding in one sentence. `offset` formats each offset.
    ///
    /// The checker only compares offsets. A caller can therefore map negative offsets to unsigned numbers in the same
    /// order, and map them back in `offset`.
    pub fn describe(&self, offset: impl Fn(u64) -> String) -> String {
        let description = Description {
            finding: self,
            offset: &offset,
        };
        description.to_string()
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Description {
            finding: self,
            offset: &|offset| offset.to_string(),
        }
        .fmt(f)
    }
}

/// A finding and the function that formats its offsets.
struct Description<'a> {
    finding: &'a Finding,
    offset: &'a dyn Fn(u64) -> String,
}

impl fmt::Display for Description<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Finding {
            anomaly,
            key,
            messages,
            ..
        } = self.finding;
        let value = |number: usize| messages.get(number).map_or(0, |message| message.value);
        let offset =
            |number: usize| (self.offset)(messages.get(number).map_or(0, |message| message.offset));
        let first = value(0);
        let second = value(1);
        let from = offset(0);
        let to = offset(1);

        match anomaly {
            Anomaly::InconsistentOffsets => {
                write!(
                    f,
                    "offset {from} of log {key} had message {first} and also message {second}"
                )
            }
            Anomaly::Duplicate => {
                write!(
                    f,
                    "message {first} was sent once, but log {key} has it at offsets {from} and {to}"
                )
            }
            Anomaly::LostWrite => write!(
                f,
                "message {first} got offset {from} of log {key}, but no poll returned it, although one returned offset {to}"
            ),
            Anomaly::Unseen => write!(
                f,
                "message {first} was sent to log {key}, but no poll returned it"
            ),
            Anomaly::FailedSend => {
                write!(
                    f,
                    "a poll returned message {first} of log {key}, but its send had failed"
                )
            }
            Anomaly::UnsentMessage => {
                write!(
                    f,
                    "a poll returned message {first} of log {key}, but nobody sent it"
                )
            }
            Anomaly::NonmonotonicPoll => {
                write!(
                    f,
                    "a client polled offset {from} of log {key}, and its next poll returned offset {to}"
                )
            }
            Anomaly::InternalNonmonotonicPoll => {
                write!(
                    f,
                    "a poll returned offset {from} of log {key}, and after it offset {to}"
                )
            }
            Anomaly::PollSkip => write!(
                f,
                "a client polled offset {from} of log {key}, and its next poll began at offset {to}, without message {}",
                value(2)
            ),
            Anomaly::InternalPollSkip => {
                write!(
                    f,
                    "a poll returned offsets {from} and {to} of log {key} without message {}",
                    value(2)
                )
            }
            Anomaly::UncommittedOffset => write!(
                f,
                "the committed offset of log {key} was past message {first} at offset {from}, which nobody had committed"
            ),
            Anomaly::NonmonotonicSend => write!(
                f,
                "a client sent message {first} to log {key} and then message {second}, but they got offsets {from} and {to}"
            ),
        }
    }
}
