//! The older names of types.

use crate::{Coroutines, NodeHost, PendingRpcs, RpcId};

/// The older name of [`NodeHost`].
#[deprecated(since = "0.1.5", note = "renamed to `NodeHost`")]
pub type Seat = NodeHost;

/// The older name of [`PendingRpcs`].
#[deprecated(since = "0.1.5", note = "renamed to `PendingRpcs`")]
pub type OpenQuestions = PendingRpcs;

/// The older name of [`Coroutines`].
#[deprecated(since = "0.1.5", note = "renamed to `Coroutines`")]
pub type Talks<T> = Coroutines<T>;

/// The older name of [`RpcId`].
#[deprecated(since = "0.1.5", note = "renamed to `RpcId`")]
pub type QuestionId = RpcId;

// A type alias is neither a constructor nor a pattern, and a re-export cannot be deprecated, so `QuestionId` is both.
// The alias shadows the type of this glob import, but not its constructor.
pub use constructor::*;

mod constructor {
    pub use crate::RpcId as QuestionId;
}
