//! Keeps users and function libraries the same in all ranges of a sharded server.
//!
//! Each range stores and replicates its own copy. Each entry has a *revision*, and the latest revision wins: see
//! [`Revisions`]. A *shard* is this server's copy of a range. The *metadata* are the fields of the reserved key.

use quipu_site::{MetadataVersion, Site};
use quipu_store::Revisions;

use super::Server;
use crate::cluster::Ranges;
use crate::shard::Shard;

/// The prefixes of the reserved key's fields that hold users, libraries and the hash of the ACL file.
const FIELDS: [&[u8]; 3] = [b"\0user ", b"\0function ", b"\0aclfile"];

/// The metadata version and the format of each shard that has its data.
pub(crate) type Merged = Vec<(MetadataVersion, u8)>;

impl Server {
    /// Copies the latest users and functions to all shards, if those of any shard have changed. Skips a shard that is
    /// loading, a read replica or moving to another server. Does nothing without sharding, or while a script is paused.
    ///
    /// After copying, reloads the users. That disconnects clients that have lost their user or a subscribed channel.
    pub(crate) fn merge_shared(&mut self) {
        let Some(releasing) = self.ranges.as_ref().map(Ranges::releasing) else {
            return;
        };
        if self.global.script.is_paused() || self.merged == self.metadata_versions() {
            return;
        }

        let latest = self.latest_revisions();
        for shard in self
            .shards
            .iter_mut()
            .filter(|shard| is_loaded_member(shard) && Some(shard.range()) != releasing)
        {
            shard.host.site_mut().apply_revisions(&latest);
            shard.request_commit();
        }

        self.reload_users();
        if releasing.is_none() {
            self.merged = self.metadata_versions();
        }
    }

    /// Copies the users and functions to a newly acquired shard, including entries without a revision.
    /// Warns about such users that only one side has. Also copies the setting for approximate stream trims.
    pub(crate) fn share_with(&mut self, range: u16) {
        let latest = self.latest_revisions();
        let first = self.shards.first().host.site();
        let entries = first.stream_node_entries();
        let fields = FIELDS
            .map(|prefix| first.metadata_with_prefix(prefix))
            .concat();

        if let Some(shard) = self.shards.get_mut(range) {
            shard.host.site_mut().set_stream_node_entries(entries);
            for user in unmatched_users(&fields, shard.host.site(), &latest) {
                self.global.logger.warn(format!(
                    "range {range} and this server differ about the user {user}, and neither has recorded a \
                     change: if you had deleted the user at one server, it can be back, so delete it again"
                ));
            }
            for (field, value) in fields.iter().filter(|(field, _)| !latest.has(field)) {
                shard.host.site_mut().set_metadata(field, value);
            }
        }

        self.merge_shared();
    }

    /// Returns the sites of the shards that have their data, without read replicas.
    fn loaded_sites(&self) -> impl Iterator<Item = &Site> {
        self.shards
            .iter()
            .filter(|shard| is_loaded_member(shard))
            .map(|shard| shard.host.site())
    }

    /// Returns the latest revision of each entry in any loaded shard.
    fn latest_revisions(&self) -> Revisions {
        let mut latest = Revisions::default();
        for site in self.loaded_sites() {
            site.collect_revisions(&mut latest);
        }
        latest
    }

    /// Returns the sorted metadata versions of all loaded shards. Comparing two results detects a change.
    fn metadata_versions(&self) -> Merged {
        let version = |site: &Site| (site.metadata_version(), site.format());
        let mut state: Merged = self.loaded_sites().map(version).collect();
        state.sort();
        state
    }
}

/// Returns the users without a revision that exist only in the server's `fields`, or only in an arriving range. It is
/// unknown whether the other side has deleted them. A range without keys may be new, so no user counts as missing
/// from it.
fn unmatched_users(fields: &[(Vec<u8>, Vec<u8>)], range: &Site, latest: &Revisions) -> Vec<String> {
    let range_users = range.metadata_with_prefix(FIELDS[0]);
    let added = range_users
        .iter()
        .filter(|(field, _)| fields.iter().all(|(own, _)| own != field));
    let has_keys = range.keyspace_stats().keys > 0;
    let missing = fields
        .iter()
        .filter(|(field, _)| has_keys && range.metadata(field).is_none());

    let unmatched = added.chain(missing).filter(|(field, _)| !latest.has(field));
    unmatched
        .filter_map(|(field, _)| Some(field.strip_prefix(FIELDS[0])?.escape_ascii().to_string()))
        .collect()
}

fn is_loaded_member(shard: &Shard) -> bool {
    !shard.host.site().is_loading() && !shard.host.site().is_read_replica()
}

#[cfg(test)]
mod tests {
    use quipu_crdt::ReplicaId;
    use quipu_site::Settings;
    use quipu_store::{Database, Replies, Store};

    use super::*;

    #[test]
    fn users_without_a_revision_that_only_one_side_has_are_reported() {
        let user = |name: &str| ([FIELDS[0], name.as_bytes()].concat(), b"on".to_vec());
        let store = Store::new(ReplicaId::new("paris".into(), 1), 7);
        let mut range = Site::open(store.into(), Settings::new("paris"), 7);
        range.execute(
            Database::STORED,
            &[b"SET".as_slice(), b"k", b"v"],
            &mut Replies::default(),
        );
        for (field, rules) in ["both", "eve"].map(user) {
            range.set_metadata(&field, &rules);
        }

        let users = unmatched_users(&["both", "bob"].map(user), &range, &Revisions::default());

        assert_eq!(users, ["eve", "bob"]);
    }
}
