//! The state that all ranges of a server share: users and functions. Of different ones, the latest change counts.

use quipu_crdt::ReplicaId;
use quipu_store::{RESERVED, Replies, Revisions};

use crate::server::Server;
use crate::shard::Shard;

/// The beginnings of the fields of the reserved key that hold users, libraries and the hash of the ACL file.
const FIELDS: [&[u8]; 3] = [b"\0user ", b"\0function ", b"\0aclfile"];

/// The state of the reserved key of each shard that has its content.
pub(crate) type Merged = Vec<(ReplicaId, u64, u8)>;

impl Server {
    /// Gives the latest users and functions to all shards, if those of one have changed.
    pub(crate) fn merge_shared(&mut self) {
        if self.has_script() || self.ranges.as_ref().is_none_or(|ranges| ranges.merged == self.shared_state())
        {
            return;
        }
        let (latest, giving) = (self.revisions(), self.ranges.as_ref().and_then(|ranges| ranges.giving));
        for shard in self.shards_mut().filter(|shard| has_content(shard) && Some(shard.range) != giving) {
            shard.site.store.apply_revisions(&latest);
            shard.changed.notify_one();
        }
        self.read_users();
        let merged = self.shared_state();
        if let Some(ranges) = self.ranges.as_mut().filter(|_| giving.is_none()) {
            ranges.merged = merged;
        }
    }

    /// Prepares a shard that has just got its content. It also gets what releases without revisions have stored.
    pub(crate) fn share_with(&mut self, range: u16) {
        self.enter(self.first());
        let (latest, node) = (self.revisions(), self.site.store.stream_node());
        let fields = FIELDS.map(|prefix| self.site.store.reserved_fields(prefix)).concat();
        if self.enter(range) {
            self.site.store.set_stream_node(node);
            for (field, value) in fields.iter().filter(|(field, _)| !latest.has(field)) {
                self.site.store.execute(&[b"HSET", RESERVED, field, value], &mut Replies::default());
            }
        }
        self.merge_shared();
    }

    fn revisions(&self) -> Revisions {
        let mut latest = Revisions::default();
        self.shards().filter(|shard| has_content(shard)).for_each(|shard| latest.add(&shard.site.store));
        latest
    }

    fn shared_state(&self) -> Merged {
        let stores = self.shards().filter(|shard| has_content(shard)).map(|shard| &shard.site.store);
        let mut state: Merged =
            stores.map(|store| (store.id(), store.changes_of(RESERVED), store.format())).collect();
        quipu_store::lean::sort(&mut state);
        state
    }
}

fn has_content(shard: &Shard) -> bool {
    !shard.site.is_loading() && !shard.site.only_reads()
}
