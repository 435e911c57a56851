//! The kinds of contradictions, and their descriptions. A *contradiction* is a set of operations that has no
//! linearization.

use std::fmt;

use super::Action;
use super::key_operations::KeyOperation;

/// The kind of a contradiction, with its actions.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reason {
    /// An operation saw a value that nothing could have written before it ended.
    NeverWritten {
        /// The operation that saw the value.
        seen_by: Action,
    },
    /// An operation saw a value that had been replaced before it began.
    Replaced {
        /// The operation that saw the old value.
        seen_by: Action,
        /// The operation that wrote or saw the newer value.
        newer: Action,
    },
    /// Two swaps replaced the same value, although the register held that value only once.
    SwappedTwice {
        /// Both swaps.
        swaps: [Action; 2],
    },
    /// Two operations overlapped, and each saw a value that was not there after the other one.
    NeitherFirst {
        /// Both operations.
        overlapping: [Action; 2],
    },
    /// The register held a value, then another value, and then the first value again, although nothing wrote it again.
    CameBack {
        /// Three operations, one after the other.
        sequence: [Action; 3],
    },
    /// The operations have no order for a more complex reason.
    NoOrder {
        /// The operations by time of invocation.
        actions: Vec<Action>,
    },
}

impl Reason {
    /// Classifies a minimal contradiction. Its operations must be sorted by time of invocation.
    pub(super) fn classify(ops: &[KeyOperation]) -> Self {
        let precedes = |a: &KeyOperation, b: &KeyOperation| {
            a.completed.is_some_and(|completed| completed < b.invoked)
        };
        match ops {
            [op] => Self::NeverWritten { seen_by: op.action },
            [a, b] if precedes(a, b) && b.action.expected_value().is_some() => Self::Replaced {
                seen_by: b.action,
                newer: a.action,
            },
            [a, b]
                if a.action.is_swap()
                    && b.action.is_swap()
                    && a.action.expected_value() == b.action.expected_value() =>
            {
                Self::SwappedTwice {
                    swaps: [a.action, b.action],
                }
            }
            [a, b]
                if a.action.expected_value().is_some() && b.action.expected_value().is_some() =>
            {
                Self::NeitherFirst {
                    overlapping: [a.action, b.action],
                }
            }
            [a, b, c]
                if precedes(a, b)
                    && precedes(b, c)
                    && c.action.expected_value() == Some(a.action.value_after())
                    && b.action.value_after() != a.action.value_after() =>
            {
                Self::CameBack {
                    sequence: [a.action, b.action, c.action],
                }
            }
            _ => Self::NoOrder {
                actions: ops.iter().map(|op| op.action).collect(),
            },
        }
    }
}

impl Action {
    const fn is_swap(self) -> bool {
        matches!(self, Self::CompareAndSwap { .. })
    }
}

/// Formats the missing change that would explain an action, such as "nothing wrote 3".
struct Missing(Action);

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.expected_value().flatten() {
            Some(value) => write!(f, "nothing wrote {value}"),
            None => f.write_str("nothing removed the key"),
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NeverWritten { seen_by } => {
                write!(
                    f,
                    "{seen_by} succeeded, but {} before it ended",
                    Missing(*seen_by)
                )
            }
            Self::Replaced {
                seen_by: seen_by @ Action::Read(None),
                newer,
            } => write!(
                f,
                "a read found no key, although it began after {newer} had ended, and {} afterwards",
                Missing(*seen_by)
            ),
            Self::Replaced { seen_by, newer } => {
                write!(
                    f,
                    "{seen_by} began after {newer} had ended, and {} afterwards",
                    Missing(*seen_by)
                )
            }
            Self::SwappedTwice { swaps: [a, b] } => {
                write!(
                    f,
                    "{a} and {b} both succeeded, but {} in between",
                    Missing(*a)
                )
            }
            Self::NeitherFirst {
                overlapping: [a, b],
            } => write!(
                f,
                "{a} and {b} overlapped, and neither can come first: {} after {a}, and {} after {b}",
                Missing(*b),
                Missing(*a)
            ),
            Self::CameBack {
                sequence: [a, b, c],
            } => {
                write!(
                    f,
                    "{a}, {b} and {c} came one after the other, and {} again",
                    Missing(*c)
                )
            }
            Self::NoOrder { actions } => {
                let actions: Vec<_> = actions.iter().map(Action::to_string).collect();
                write!(
                    f,
                    "no order explains these operations: {}",
                    actions.join(", ")
                )
            }
        }
    }
}
