//! The builder that opens a replica.

use std::path::{Path, PathBuf};

use crate::dataset::Dataset;

/// The options with which a [`Replica`](crate::Replica) is opened.
///
/// ```
/// use quipu_crdt::PnCounterMap;
/// use quipu_replica::{Replica, ReplicaOptions};
///
/// # let directory = tempfile::tempdir()?;
/// # std::env::set_current_dir(&directory)?;
/// let likes: Replica<PnCounterMap<String>> = ReplicaOptions::new()
///     .dataset("likes")
///     .id_file("paris.id")
///     .open("paris.data", "paris")?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
pub struct ReplicaOptions {
    pub(crate) dataset: Dataset,
    pub(crate) id_file: Option<PathBuf>,
}

impl ReplicaOptions {
    /// Returns the default options. They still need a [`dataset`](Self::dataset).
    pub fn new() -> Self {
        Self::default()
    }

    /// Names the set of data that all peers share, such as `"shop"`. The replica refuses a directory or a peer with
    /// another name, so that a wrong path or address cannot merge two services.
    ///
    /// The name is required. A directory without one, as release 0.1.8 allowed, gets this one for good.
    pub fn dataset(&mut self, name: &str) -> &mut Self {
        self.dataset.name = Some(name.into());
        self
    }

    /// Chooses whether the replica synchronizes with peers of release 0.1.8 that have no [name](Self::dataset) for their data.
    ///
    /// By default, it does so only if its directory was in use before it got the name. A rolling deploy can therefore
    /// introduce a name. Pass `false` once all peers have it.
    pub fn accept_unnamed(&mut self, accept: bool) -> &mut Self {
        self.dataset.accepts_unnamed = Some(accept);
        self
    }

    /// Puts the ID file at a path of your choice, outside the replica's directory. The replica keeps its ID for as long
    /// as that file lasts. On a disk, the file costs a second flush for each write.
    ///
    /// **Never copy or restore the ID file,** not even as a part of a disk snapshot. Deleting it is safe.
    pub fn id_file(&mut self, path: impl AsRef<Path>) -> &mut Self {
        self.id_file = Some(path.as_ref().into());
        self
    }
}
