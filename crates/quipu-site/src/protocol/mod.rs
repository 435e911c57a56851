//! The data that enters and leaves a site.
//!
//! - `event.rs`: inputs and effects. `time.rs`: clock readings.
//! - `message.rs`: messages between sites. `task.rs`: commands for a home.
//! - `engine.rs`: requests to the engine of a shared log, and its replies.
//!
//! Imports: nothing.

mod engine;
mod event;
mod message;
mod task;
mod time;

pub use engine::{EngineReply, EngineRequest, SnapshotStep, StoredMessage};
pub use event::{CLOCKS_DIFFER, Effect, IN_SYNC, Input, Outcome, Reason};
pub(crate) use message::EXTENDED_MESSAGES;
pub use message::{Class, Divergence, Hello, Message, READERS};
pub(crate) use task::arg_slices;
pub use task::{Task, begins_batch};
pub(crate) use time::{MAX_CLOCK_SKEW, Trust};
pub use time::{Now, Reading};
