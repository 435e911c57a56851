//! Links with a witness at one end. They carry only Raft's messages, and neither frames nor snapshots.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::Store;

use crate::protocol::{Hello, Reason, Role};
use crate::replica::{Replica, members};

/// The linked witnesses, or at a witness the linked sites, with their hellos.
#[derive(Default)]
pub(crate) struct VoteLinks(BTreeMap<NodeName, Hello>);

impl VoteLinks {
    /// Begins a link, unless there is one. Returns true if it is new, and an error if the other end is refused.
    ///
    /// For a new link, a witness also writes the site's cluster and address to `store`.
    pub(crate) fn link(
        &mut self,
        theirs: &Hello,
        store: &mut Store,
        replica: &Replica,
    ) -> Result<bool, Reason> {
        let refused = |text: &str| Err(Reason::for_both(text));
        let name = NodeName::new(&theirs.site);
        let ours = members::cluster(store);

        if theirs.incarnation == store.id() {
            return refused("this address leads back to the same site");
        }
        // This precedes the check of names, because a backup that has left the cluster keeps the name of its site.
        if ours != 0 && theirs.cluster != 0 && ours != theirs.cluster {
            return refused(
                "the sites belong to different clusters: to move the witness to the other one, start it with an empty data directory",
            );
        }
        let is_member = !replica.is_witness() && members::names(store).contains(&name);
        let is_taken = self
            .get(name)
            .is_some_and(|known| known.directory != theirs.directory);
        if name == store.id().node || is_member || is_taken {
            return refused(&format!(
                "two sites have the name {name}: give each its own with --site"
            ));
        }
        if replica.is_witness() && theirs.role == Role::Witness {
            return refused("both sites are witnesses: a witness links only to sites with data");
        }
        let site_cluster = if replica.is_witness() {
            theirs.cluster
        } else {
            ours
        };
        if site_cluster == 0 {
            return refused("a witness links to a site only after that has joined a cluster");
        }
        if self.0.contains_key(&name) {
            return Ok(false);
        }

        if replica.is_witness() {
            members::record_site_of_witness(store, theirs);
        }
        self.0.insert(name, theirs.clone());
        Ok(true)
    }

    pub(crate) fn unlink(&mut self, name: NodeName) {
        self.0.remove(&name);
    }

    pub(crate) fn get(&self, name: NodeName) -> Option<&Hello> {
        self.0.get(&name)
    }

    pub(crate) fn has_address(&self, address: &str) -> bool {
        self.0.values().any(|hello| hello.address == address)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeName, &Hello)> {
        self.0.iter().map(|(name, hello)| (*name, hello))
    }
}
