//! The smallest contradictions in a history: the few operations that cannot all have happened as they were answered.

use crate::history::{Action, Operation, Outcome};
use crate::text::counted;
use quipu_node::{MicroOperation, Reply, Value};

/// Operations that contradict each other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proof {
    /// The contradiction in a sentence. It calls transactions T1, T2 and so on, in the order of `operations`.
    pub sentence: String,
    /// The operations, as indices into the history.
    pub operations: Vec<usize>,
    /// Other operations that explain the values which `operations` saw.
    pub sources: Vec<usize>,
    /// The reasons why one transaction has to come before another one. Empty for registers.
    pub links: Vec<Link>,
}

/// The reason why a transaction must precede the next one of [`Proof::operations`]. These dependencies form a cycle, so
/// the last transaction precedes the first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The position of the earlier transaction in [`Proof::operations`].
    pub from: usize,
    /// The kind of dependency in a few letters, for a picture: `rw key 3`.
    pub label: String,
    /// The reason as a sentence.
    pub description: String,
}

/// The maximum number of operations that the description of a contradiction lists.
const MAX_STORY_OPERATIONS: usize = 16;

impl Proof {
    /// A contradiction without further explanations.
    pub(crate) const fn of(sentence: String, operations: Vec<usize>) -> Self {
        Self {
            sentence,
            operations,
            sources: Vec::new(),
            links: Vec::new(),
        }
    }

    /// The operations to describe: transactions by their numbers, or else `operations` and `sources` by time.
    pub fn story_order(&self, history: &[Operation]) -> Vec<usize> {
        let mut indices = self.operations.clone();
        if !self.is_of_transactions(history) {
            indices.extend(&self.sources);
            indices.sort_by_key(|index| (history[*index].invoked, *index));
        }
        indices
    }

    /// True if the operations are transactions, whose numbers the sentence uses.
    pub fn is_of_transactions(&self, history: &[Operation]) -> bool {
        self.operations
            .iter()
            .any(|index| matches!(history[*index].action, Action::Transact(_)))
    }

    /// Describes the operations, one sentence each. After the first 16, a last line counts the rest.
    pub fn story(&self, history: &[Operation]) -> Vec<String> {
        let indices = self.story_order(history);
        let line = |(number, index): (usize, &usize)| {
            let op = &history[*index];
            let name = match op.action {
                Action::Transact(_) => format!("T{}: ", number + 1),
                _ => String::new(),
            };
            let ms = |time: quipu_node::Time| time.as_secs_f64() * 1000.0;
            let from = ms(op.invoked);
            let to = ms(op.completed);
            format!(
                "{name}{} (n{}, {from:.3} to {to:.3} ms)",
                describe_operation(op),
                op.node
            )
        };

        let mut story: Vec<_> = indices
            .iter()
            .enumerate()
            .take(MAX_STORY_OPERATIONS)
            .map(line)
            .collect();
        if indices.len() > MAX_STORY_OPERATIONS {
            story.push(format!(
                "and {}",
                counted(indices.len() - MAX_STORY_OPERATIONS, "more operation")
            ));
        }
        story
    }
}

/// Describes an operation and its result.
pub(crate) fn describe_operation(op: &Operation) -> String {
    let done = match (&op.action, &op.outcome) {
        (Action::ReadKey(key), Outcome::Ok(_)) => format!("read {} from key {key}", op.outcome),
        (Action::Transact(_), Outcome::Ok(_)) => op.outcome.to_string(),
        (Action::Transact(operations), _) => MicroOperation::describe(operations, false),
        (Action::WriteKey { key, value }, _) => format!("write {value} to key {key}"),
        (Action::SwapKey { key, from, to }, _) => format!("swap {from} for {to} under key {key}"),
        (Action::Recover, Outcome::Ok(Reply::Elements(jobs))) => {
            format!("find {} in the own list", Value::List(jobs.clone()))
        }
        (
            Action::Dequeue | Action::Reserve | Action::Lock(_) | Action::Unlock(_),
            Outcome::Ok(_),
        ) => {
            format!("{}: {}", op.action, op.outcome)
        }
        (action, _) => action.to_string(),
    };

    match (&op.outcome, op.is_rejected()) {
        (Outcome::Ok(_), _) => done,
        (Outcome::Fail(_), _) | (_, true) => format!("{done}: refused"),
        (Outcome::Info(_), _) => format!("{done}: outcome unknown"),
    }
}
