//! The errors of loading a snapshot from the shared log.
//!
//! A snapshot arrives in *parts*: a title with its cluster and version, a head, chunks and an end.

use std::fmt;

use quipu_store::FrameError;

use crate::protocol::Reason;
use crate::snapshot::InstallError;

/// The reason why a site does not take the shared log's snapshot. It is shown to the operator.
#[derive(Debug)]
pub(super) enum LoadError {
    /// A part is missing, out of order, or not a valid message.
    Corrupt,
    /// The store cannot read the content of a part.
    Content(FrameError),
    /// The snapshot belongs to another cluster.
    OtherCluster(Reason),
    /// The snapshot cannot replace the data of the site.
    Install(InstallError),
}

impl fmt::Display for LoadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Corrupt => f.write_str("a damaged snapshot"),
            Self::Content(error) => error.fmt(f),
            Self::OtherCluster(reason) => f.write_str(&reason.text),
            Self::Install(InstallError::Expelled(site)) => f.write_str(&Reason::expelled(*site).text),
            Self::Install(InstallError::Incomplete) => f.write_str(
                "the shared log has lost messages that its snapshot needs: start all other sites, which append \
                them again",
            ),
            Self::Install(InstallError::Diverged) => f.write_str(
                "this site and the shared log's snapshot each lack changes of the other: keep this data \
                directory, which has writes that the log lacks, and start the site with a new one",
            ),
        }
    }
}
