//! The data that enters and leaves a site.
//!
//! - `event.rs`: inputs and effects, also those of a shared log's engine. `time.rs`: clock readings.
//! - `message.rs`: messages between sites. `task.rs`: commands for a home.
//!
//! Imports: nothing.

mod event;
mod message;
mod task;
mod time;

pub use event::{
    CLOCKS_DIFFER, Effect, EngineReply, EngineRequest, IN_SYNC, Input, Outcome, Reason, SnapshotStep,
    StoredMessage,
};
pub(crate) use message::EXTENDED_MESSAGES;
pub use message::{Class, Divergence, Hello, Message, READERS};
pub(crate) use task::arg_slices;
pub use task::{Task, begins_batch};
pub(crate) use time::{MAX_CLOCK_SKEW, Trust};
pub use time::{Now, Reading};
