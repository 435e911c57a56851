//! Protocol mistakes of nodes.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A node's mistakes of one kind: their number and the first examples.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mistake {
    /// The node's name.
    pub node: String,
    /// The kind of mistake.
    pub kind: MistakeKind,
    /// Number of occurrences.
    pub count: u64,
    /// The first few occurrences, one sentence each.
    pub examples: Vec<String>,
}

/// The kinds of mistakes, each with its consequence in Maelstrom.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MistakeKind {
    /// A line on stdout that is not a JSON object. Maelstrom ignores the node from then on.
    Garbage,
    /// A message whose envelope is not exactly src, dest, body and optionally id. Maelstrom ignores the node from then
    /// on.
    MalformedMessage,
    /// A message to an unknown destination. Maelstrom ignores the node from then on.
    UnknownDestination,
    /// A reply to a client that has given up. Maelstrom treats it as a message to an unknown destination.
    LateReply,
    /// A second answer to init, after its client has left. Maelstrom treats it as a message to an unknown destination.
    SecondInitOk,
    /// A message with another node's name as its source. It counts as the sender's own.
    WrongSource,
    /// A reply whose `in_reply_to` is missing or wrong. The client cannot match it and times out.
    UnmatchedReply,
    /// A reply whose body does not have the documented format. The operation counts as indeterminate.
    MalformedReply,
    /// A request of a type that the service does not know. The service never answers.
    UnknownServiceRequest,
    /// No output on stdout after init, although clients wait.
    Silent,
    /// No answer to init in time, or a wrong one. Maelstrom aborts the run.
    NoInitOk,
    /// The node exited by itself. Maelstrom ends the run without results.
    Exited,
    /// More messages to nodes and services than the harness can hold. It drops the rest. Maelstrom has no such limit.
    Flood,
}

impl MistakeKind {
    /// A short description.
    pub const fn description(self) -> &'static str {
        match self {
            Self::Garbage => "printed a line on stdout that is not a JSON object",
            Self::MalformedMessage => "sent a malformed message",
            Self::UnknownDestination => "sent a message to an unknown destination",
            Self::LateReply => "answered a client that had given up",
            Self::SecondInitOk => "answered init twice",
            Self::WrongSource => "sent a message with a wrong src",
            Self::UnmatchedReply => "sent a reply without the right in_reply_to",
            Self::MalformedReply => "sent a reply body of the wrong form",
            Self::UnknownServiceRequest => "sent a request that the service does not support",
            Self::Silent => "printed nothing on stdout after init_ok",
            Self::NoInitOk => "did not answer init with init_ok",
            Self::Exited => "exited by itself",
            Self::Flood => "sends messages without end, so those beyond the limit were dropped",
        }
    }

    /// True if Maelstrom ignores the node after this mistake.
    pub const fn makes_maelstrom_ignore_node(self) -> bool {
        matches!(
            self,
            Self::Garbage
                | Self::MalformedMessage
                | Self::UnknownDestination
                | Self::LateReply
                | Self::SecondInitOk
        )
    }

    /// True if an example is a sentence without its subject, which is the node.
    const fn example_is_predicate(self) -> bool {
        matches!(self, Self::UnmatchedReply | Self::Silent)
    }
}

impl fmt::Display for Mistake {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let times = if self.count > 1 {
            format!(" ({} times)", self.count)
        } else {
            String::new()
        };
        match self.examples.first() {
            Some(example) if self.kind.example_is_predicate() => {
                write!(f, "{} {example}{times}", self.node)
            }
            Some(example) => write!(
                f,
                "{} {}{times}: {example}",
                self.node,
                self.kind.description()
            ),
            None => write!(f, "{} {}{times}", self.node, self.kind.description()),
        }
    }
}

/// The last lines that a node wrote on stderr.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StderrTail {
    /// The node's name.
    pub node: String,
    /// The lines.
    pub lines: Vec<String>,
}

impl fmt::Display for StderrTail {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "last lines on stderr of {}:", self.node)?;
        self.lines
            .iter()
            .try_for_each(|line| write!(f, "\n    {line}"))
    }
}
