//! The inputs of a site, and its effects.

use std::borrow::Cow;

use quipu_crdt::NodeName;
use quipu_store::{FrameError, Rope};

use super::offset::WalOffset;
use super::topic::TopicKind;

/// An event that the host passes to [`Site::step`](crate::Site::step).
#[derive(Clone, Copy, Debug)]
pub enum Input<'a> {
    /// A tenth of a second has passed.
    Tick,
    /// A message has arrived from a linked site.
    Received(NodeName, &'a [u8]),
    /// Flow control: the link to a site can take about this many bytes. The runtime sends this every 100 ms, and soon
    /// after a commit.
    Writable(NodeName, usize),
    /// The WAL was synced, or a commit has left work for the leader. It resumes the work of an elected home,
    /// as ticks and received messages also do.
    Poll,
    /// The link to a site has ended.
    Unlinked(NodeName),
    /// The disk can take about this many bytes of the snapshot that is being saved.
    SnapshotWritable(usize),
    /// The snapshot up to this position is durable and has this size in bytes. `None` if it could not be written.
    SnapshotSaved(WalOffset, Option<u64>),
    /// Memory use has exceeded the limit (true), or has fallen below it again (false).
    Full(bool),
    /// The shared log's server has replied, or is ready for more frames.
    SharedLog(EngineReply<'a>),
}

/// A request of a site to its host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send a message to a linked site. Messages of one [class](crate::Class) arrive in order until the link ends. A
    /// read replica has no links, and sends only requests for missing or conflicting values.
    Send(NodeName, Rope),
    /// End the link to a site.
    Unlink(NodeName, Reason),
    /// Try to link to the site at this address.
    Dial(String),
    /// The request with this number has ended.
    Answer(u64, Outcome),
    /// Save a part of a snapshot.
    Snapshot(SnapshotStep),
    /// The WAL before this position may be deleted: no member needs it, and a snapshot covers it.
    DropWalBefore(WalOffset),
    /// A peer or the shared log has confirmed more of the WAL, or a count or reclaim of lost stock has ended. Wake the
    /// clients that wait for that, as in `WAIT`.
    Confirmed,
    /// Publish the message of a forwarded command at all sites.
    Publish {
        /// The kind of the channel.
        kind: TopicKind,
        /// The channel.
        channel: Vec<u8>,
        /// The message.
        payload: Vec<u8>,
    },
    /// A peer's subscriber counts have arrived, up to this [barrier](crate::Audience::add_barrier). Confirm the barrier
    /// to the peer after all messages that were published so far.
    Subscribers(NodeName, u64),
    /// Log the state of the link to a site for the operator, unless it is unchanged.
    LinkState(NodeName, Cow<'static, str>),
    /// Send a request to the engine of the shared log.
    SharedLog(EngineRequest),
}

/// The [state](Effect::LinkState) of a link once this site has all changes that the peer has reported.
pub const IN_SYNC: &str = "in sync";

/// The state of a link that is in sync, but whose other site has a wrong host clock.
pub const CLOCKS_DIFFER: &str =
    "in sync, but the clocks of the two sites differ by more than 10 seconds";

/// The state of a link while this site merges the peer's snapshot with its own data.
pub const MERGING: &str = "both sites have writes that no log has any more: merging";

/// The outcome of a request to a home.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The [recorded](quipu_store::Recording) replies.
    Reply(Vec<u8>),
    /// The commands did not run, because the home with this name cannot be reached.
    Refused(String),
    /// After the request was sent, it has timed out, its home has become unreachable, or a snapshot has replaced the
    /// store. The commands may have run.
    Unknown,
}

/// The reason for which a link ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reason {
    /// The text for the operator.
    pub text: String,
    /// True if the other site must be sent the text too, for its operator.
    pub is_for_both: bool,
    /// True if the sites have diverged and cannot merge, so an operator must restart one with an empty directory.
    pub needs_reset: bool,
}

impl Reason {
    /// Creates a reason for the operator of this site.
    pub fn local(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            is_for_both: false,
            needs_reset: false,
        }
    }

    /// Creates a reason that is shown at both sites.
    pub(crate) fn for_both(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            is_for_both: true,
            needs_reset: false,
        }
    }

    /// Creates the reason for a link to a site whose data has diverged, and cannot be merged.
    pub(crate) fn diverged(peer: NodeName) -> Self {
        let text = format!(
            "this site and {peer} each lack changes that the other's write-ahead log no longer has: start one with an empty data \
             directory and --peer"
        );
        Self {
            needs_reset: true,
            ..Self::for_both(text)
        }
    }

    /// Creates the reason for a site that can no longer return with its data.
    pub(crate) fn expelled(site: NodeName) -> Self {
        Self::for_both(format!(
            "{site} was forgotten more than 30 days ago or expelled, so its data could bring deleted counts back: copy \
             the keys that you need from {site}, and then start it with a new data directory"
        ))
    }

    /// Creates the reason for a message that cannot be decoded, whatever the error.
    pub(crate) fn corrupt<E>(_: E) -> Self {
        Self::local("a damaged message")
    }
}

impl From<FrameError> for Reason {
    fn from(error: FrameError) -> Self {
        Self::local(error.to_string())
    }
}

/// A step of saving a snapshot, in the data directory or beside the shared log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SnapshotStep {
    /// Begin a snapshot. An unfinished one is discarded.
    Begin,
    /// Append a record.
    Part(Rope),
    /// Complete the snapshot. It covers the WAL or the shared log before this position.
    End(u64),
}

/// A request to the *engine*: the server that stores the shared log, such as NATS JetStream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum EngineRequest {
    /// Begin a *session*: one connection to the engine, which lasts until [`EngineReply::Failed`] or the next `Begin`.
    /// The runtime no longer answers earlier requests.
    Begin,
    /// Append a message, on condition that this site's previous message has this position. 0 means that the shared
    /// log has no message of this site.
    Append(u64, Vec<u8>),
    /// Read the messages after this position, and wait until there is one.
    Read(u64),
    /// Open the newest snapshot, and read its first part.
    Load,
    /// Read the next part of the snapshot.
    LoadMore,
    /// Read the part after this many, which earlier sessions have delivered. The reply is [`EngineReply::NotResumable`]
    /// unless they belong to the snapshot that this session has opened.
    Resume(u64),
    /// Write a step of a snapshot. A complete snapshot takes the place of the previous one, on condition that this
    /// session has loaded or written that one.
    Save(SnapshotStep),
    /// Remove the messages before this position.
    Trim(u64),
}

/// A reply of the engine.
#[derive(Clone, Copy, Debug)]
pub enum EngineReply<'a> {
    /// The session has begun.
    Began {
        /// The position of the first message that the shared log still has, or the next one if it has none.
        first: u64,
        /// The position of the last message, or 0.
        last: u64,
        /// The position of this site's last message, or 0 if the shared log has none.
        own: u64,
    },
    /// The message has this position.
    Appended(u64),
    /// The next messages.
    Read(&'a [StoredMessage]),
    /// A part of the snapshot, or `None` if there is no snapshot or no further part.
    Part(Option<&'a [u8]>),
    /// The download cannot be resumed. [`EngineRequest::LoadMore`] continues after the first part.
    NotResumable,
    /// The step of the snapshot is written.
    Saved,
    /// The session has ended. A request without an answer may have had its effect.
    Failed,
    /// Flow control: the engine can take the site's next frames. The runtime sends this soon after a commit.
    Writable,
    /// The engine no longer has the message at this position. It may lack earlier ones too.
    Removed(u64),
    /// The message was not appended, because the shared log has no room. The session continues.
    Full,
    /// The shared log has a size limit.
    Usage {
        /// The size of its messages, in bytes.
        used: u64,
        /// The limit, in bytes.
        limit: u64,
    },
    /// The unfinished snapshot was dropped, because it does not fit or another site was faster. The session continues.
    SnapshotRefused,
    /// Another site has replaced the snapshot, when the shared log ended at about this position.
    SnapshotReplaced(u64),
}

/// A message of the shared log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredMessage {
    /// The position, which grows by 1 from message to message.
    pub position: u64,
    /// The site that has appended the message.
    pub site: NodeName,
    /// The bytes of the message.
    pub message: Vec<u8>,
}
