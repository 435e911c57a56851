//! The error for an unknown name of a setting.

use std::fmt;

/// A name that does not stand for any value of a setting. Each variant holds the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UnknownName {
    /// Not a [`PartitionKind`](crate::PartitionKind).
    PartitionKind(String),
    /// Not a [`Distribution`](crate::Distribution).
    Distribution(String),
    /// Not a [`SeqKvModel`](crate::SeqKvModel).
    SeqKvModel(String),
}

impl fmt::Display for UnknownName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::PartitionKind(name) => write!(
                f,
                "`{name}` is not a kind of partition: one, majority, minority-third, majorities-ring or one-way"
            ),
            Self::Distribution(name) => write!(
                f,
                "`{name}` is not a latency distribution: constant, uniform or exponential"
            ),
            Self::SeqKvModel(name) => write!(
                f,
                "`{name}` is not a model of seq-kv: maelstrom, strict, adversary or lazy"
            ),
        }
    }
}

impl std::error::Error for UnknownName {}
