//! A client operation: the input of all checkers.

/// An operation of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation<A> {
    /// The logical process. A process runs one operation at a time, and none after an indeterminate one.
    pub process: u32,
    /// The position of the invocation in the history: an event number, or a time.
    ///
    /// Operation A precedes B if A's completion has a smaller position than B's invocation. Equal positions count as
    /// concurrent, so event numbers are stricter than times.
    pub invoked: u64,
    /// The outcome of the operation.
    pub completion: Completion,
    /// The action, with its results if it succeeded.
    pub action: A,
}

/// The outcome of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Completion {
    /// The operation happened. The number is the position of its answer in the history.
    Ok(u64),
    /// The operation did not happen, and never will.
    Failed,
    /// The operation may have happened, or may still happen.
    Indeterminate,
}

impl<A> Operation<A> {
    /// An operation that succeeded.
    pub const fn ok(process: u32, invoked: u64, completed: u64, action: A) -> Self {
        Self {
            process,
            invoked,
            completion: Completion::Ok(completed),
            action,
        }
    }

    /// An operation that did not happen.
    pub const fn failed(process: u32, invoked: u64, action: A) -> Self {
        Self {
            process,
            invoked,
            completion: Completion::Failed,
            action,
        }
    }

    /// An operation whose client does not know whether it happened.
    pub const fn indeterminate(process: u32, invoked: u64, action: A) -> Self {
        Self {
            process,
            invoked,
            completion: Completion::Indeterminate,
            action,
        }
    }

    /// The position of the answer, if it succeeded.
    pub const fn completed(&self) -> Option<u64> {
        match self.completion {
            Completion::Ok(completed) => Some(completed),
            Completion::Failed | Completion::Indeterminate => None,
        }
    }

    /// True if it succeeded.
    pub const fn is_ok(&self) -> bool {
        matches!(self.completion, Completion::Ok(_))
    }
}
