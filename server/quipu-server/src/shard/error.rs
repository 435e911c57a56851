//! The reasons why a shard does not run commands.

use std::io;
use std::sync::Arc;

use quipu_crdt::NodeName;
use quipu_site::JoinPending;
use quipu_store::ErrorReply;

/// The state that keeps a shard from running a command on keys. It is displayed as the error reply.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unavailable {
    #[error("ERR this server is a witness, which only votes and has no data: connect to a site")]
    Witness,
    #[error("LOADING this site is waiting for a cluster, or for all sites in --peer to form one")]
    Bootstrapping,
    #[error("LOADING this site is receiving a snapshot from its cluster")]
    Loading,
    /// Only commands that need a home fail.
    #[error(
        "LOADING this site decides nothing, because its peers belong to another cluster: `quipu doctor` shows the cure"
    )]
    Outnumbered,
    /// Only commands that remove or overwrite data fail.
    #[error("{}", quipu_site::RESTORED)]
    Restored,
    /// Only commands that need more memory fail.
    #[error("OOM command not allowed when used memory > 'maxmemory'.")]
    OutOfMemory,
    /// The same commands fail.
    #[error("{}", quipu_site::DISK_FULL)]
    DiskFull,
    /// Only writes fail, here and in the variants below.
    #[error("READONLY You can't write against a read only replica.")]
    ReadOnly,
    #[error(
        "LOADING this site accepts writes once a member has recorded its join: connect it to one, or remove lost members with `quipu forget`"
    )]
    JoinUnrecorded,
    #[error(
        "MISCONF this site and {0} would generate the same stream IDs: remove it with `quipu forget`, and let it join under another name"
    )]
    NameCollides(NodeName),
    #[error(
        "MISCONF the shared log cannot be reached: writes are refused until it can (fsync log)"
    )]
    SharedLogUnreachable,
    #[error("MISCONF the write-ahead log cannot be written ({0}): writes are refused until it can")]
    WalUnwritable(Arc<io::Error>),
}

impl From<JoinPending> for Unavailable {
    fn from(pending: JoinPending) -> Self {
        match pending {
            JoinPending::Recent | JoinPending::Unrecorded => Self::JoinUnrecorded,
            JoinPending::Collides(other) => Self::NameCollides(other),
        }
    }
}

impl From<Unavailable> for ErrorReply {
    fn from(error: Unavailable) -> Self {
        error.to_string().into()
    }
}
