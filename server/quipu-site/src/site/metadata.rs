//! The cluster's metadata, such as users and function libraries.
//!
//! It consists of named fields in the [reserved key](RESERVED), so it replicates like any other data.

use std::borrow::Cow;

use quipu_crdt::ReplicaId;
use quipu_store::{RESERVED, Revisions, SiteNames};

use super::Site;

/// A value that differs after each change of the metadata, and after a snapshot has replaced it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MetadataVersion {
    incarnation: ReplicaId,
    changes: u64,
}

impl Site {
    /// Returns the value of a metadata field.
    pub fn metadata(&self, field: &[u8]) -> Option<Cow<'_, [u8]>> {
        self.store.reserved_field(field)
    }

    /// Returns the metadata fields that begin with a prefix, with their values.
    pub fn metadata_with_prefix(&self, prefix: &[u8]) -> Vec<(Vec<u8>, Vec<u8>)> {
        self.store.reserved_fields(prefix)
    }

    /// Writes a metadata field. It replicates to the other sites of this range, but not to other ranges.
    pub fn set_metadata(&mut self, field: &[u8], value: &[u8]) {
        self.store.write_reserved(field, value);
    }

    /// Writes or deletes a metadata field on which all ranges must agree. In a range, the change also writes a
    /// *revision*: the new value with its time. From it, the runtime [updates](Site::apply_revisions) its other ranges.
    pub fn set_shared_metadata(&mut self, field: &[u8], value: Option<&[u8]>) {
        quipu_store::set_shared_field(&mut self.store, field, value);
    }

    /// Returns the version of the metadata. The runtime must read the metadata again when it differs.
    pub fn metadata_version(&self) -> MetadataVersion {
        MetadataVersion {
            incarnation: self.store.id(),
            changes: self.store.watches.changes_of(RESERVED),
        }
    }

    /// Adds this range's revisions of shared metadata to `latest`, which keeps the newest of each field.
    pub fn collect_revisions(&self, latest: &mut Revisions) {
        latest.add(&self.store);
    }

    /// Updates the shared metadata to the latest revisions of all ranges.
    pub fn apply_revisions(&mut self, latest: &Revisions) {
        quipu_store::apply_revisions(&mut self.store, latest);
    }

    /// Stores this site's full name, if frames and links carry only its hash.
    pub fn declare_long_name(&mut self, name: &str) {
        SiteNames::declare(&mut self.store, name);
    }

    /// Adds the full names that sites have [declared](Site::declare_long_name) to `names`.
    pub fn collect_long_names(&self, names: &mut SiteNames) {
        names.read(&self.store);
    }
}
