//! TODO

pub(crate) mod backup;
pub(crate) mod compaction;
pub(crate) mod disk;
pub(crate) mod files;
pub(crate) mod recovery;
pub(crate) mod wal;
