//! The data that enters and leaves a site.
//!
//! - `event.rs`: inputs and effects, also those of a shared log's engine. `time.rs`: clock readings.
//! - `message.rs`, `heartbeat.rs`: messages between sites. `task.rs`: commands for a home. `topic.rs`: channels.
//! - `raft.rs`: the messages of an elected home. `offset.rs`: positions in the WAL. `inquiry.rs`: intents.
//! - `transfer.rs`: the messages that carry a snapshot.

mod event;
mod heartbeat;
mod inquiry;
mod message;
mod offset;
mod raft;
mod task;
mod time;
mod topic;
mod transfer;

pub use event::{
    CLOCKS_DIFFER, Effect, EngineReply, EngineRequest, IN_SYNC, Input, MERGING, Outcome, Reason,
    SnapshotStep, StoredMessage,
};
pub(crate) use heartbeat::{Base, CatchUp, LinkStatus};
pub use heartbeat::{DeltaHeartbeat, DiskReport};
pub(crate) use inquiry::Intent;
pub use inquiry::{Inquiry, InquiryAnswer};
pub use message::{Class, Divergence, Envelope, Hello, Message, Role};
pub use offset::WalOffset;
pub(crate) use raft::AppendedEntry;
pub use raft::{Append, Ballot, RaftHeartbeat, RaftMessage};
pub use task::{Task, begins_batch};
pub(crate) use task::{arg_slices, is_list_reads};
pub(crate) use time::Trust;
pub use time::{MAX_CLOCK_SKEW, MonotonicTime, Now, Reading, WallTime};
pub use topic::{Publication, TopicKind};
pub(crate) use transfer::{RESUME_TIMEOUT, TransferId};
pub use transfer::{SnapshotPart, TransferStatus};
