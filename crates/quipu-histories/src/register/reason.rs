//! The kinds of contradictions, and their descriptions.

use std::fmt;

use super::Action;
use super::tasks::Task;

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
    /// Classifies a smallest contradiction. Its tasks are sorted by time of invocation.
    pub(super) fn of(tasks: &[Task]) -> Self {
        let precedes =
            |a: &Task, b: &Task| a.completed.is_some_and(|completed| completed < b.invoked);
        match tasks {
            [task] => Self::NeverWritten {
                seen_by: task.action,
            },
            [a, b] if precedes(a, b) && b.action.sees().is_some() => Self::Replaced {
                seen_by: b.action,
                newer: a.action,
            },
            [a, b]
                if a.action.is_swap()
                    && b.action.is_swap()
                    && a.action.sees() == b.action.sees() =>
            {
                Self::SwappedTwice {
                    swaps: [a.action, b.action],
                }
            }
            [a, b] if a.action.sees().is_some() && b.action.sees().is_some() => {
                Self::NeitherFirst {
                    overlapping: [a.action, b.action],
                }
            }
            [a, b, c]
                if precedes(a, b)
                    && precedes(b, c)
                    && c.action.sees() == Some(a.action.leaves())
                    && b.action.leaves() != a.action.leaves() =>
            {
                Self::CameBack {
                    sequence: [a.action, b.action, c.action],
                }
            }
            _ => Self::NoOrder {
                actions: tasks.iter().map(|task| task.action).collect(),
            },
        }
    }
}

impl Action {
    const fn is_swap(self) -> bool {
        matches!(self, Self::CompareAndSwap { .. })
    }
}

/// The change that would explain an operation: "nothing wrote 3".
struct Missing(Action);

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.sees().flatten() {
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
