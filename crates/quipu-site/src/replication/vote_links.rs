//! Links with a witness at one end. They carry only Raft's messages and the cluster's format, and neither frames nor snapshots.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::{ELECTIONS, Store};

use crate::protocol::{Hello, Message, Reason, Role};
use crate::replica::{Cx, Replica, members};

/// The first format whose sites tell a witness which format they write.
const REPORTED_FORMATS: u8 = 9;

/// The linked witnesses, or at a witness the linked sites, with their hellos.
#[derive(Default)]
pub(crate) struct VoteLinks(BTreeMap<NodeName, VoteLink>);

struct VoteLink {
    hello: Hello,
    /// The latest format that the site has reported to the witness.
    format: Option<u8>,
}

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
        if theirs.formats.1.min(replica.settings().format) < ELECTIONS {
            return refused(&format!(
                "{name} runs an older Quipu, which has no witnesses: install the newer one"
            ));
        }
        self.check_release(theirs, replica)?;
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
        let hello = theirs.clone();
        self.0.insert(
            name,
            VoteLink {
                hello,
                format: None,
            },
        );
        Ok(true)
    }

    pub(crate) fn unlink(&mut self, name: NodeName) {
        self.0.remove(&name);
    }

    /// Tells a witness the format that this site writes, unless it knows. At a witness, fails if the link is outdated.
    pub(crate) fn maintain(&mut self, name: NodeName, cx: &mut Cx<'_>) -> Result<(), Reason> {
        let format = cx.store.format();
        if let Some(link) = self.0.get_mut(&name)
            && link.hello.role == Role::Witness
            && link.hello.formats.1.min(cx.replica.settings().format) >= REPORTED_FORMATS
            && link.format.replace(format) != Some(format)
        {
            cx.send(name, &Message::Format(format));
        }
        self.get(name)
            .map_or(Ok(()), |hello| self.check_release(hello, cx.replica))
    }

    pub(crate) fn record_format(&mut self, name: NodeName, format: u8) {
        if let Some(link) = self.0.get_mut(&name) {
            link.format = Some(format);
        }
    }

    /// Returns true if the links of this witness show that its cluster can still have sites with the legacy handshake.
    /// Without a link, nothing shows that, so the witness must dial such a site itself.
    pub(crate) fn has_legacy_sites(&self) -> bool {
        let is_legacy =
            |link: &VoteLink| link.format.unwrap_or(link.hello.formats.1) < Hello::SECURE_FORMAT;
        !self.is_upgraded() && self.0.values().any(is_legacy)
    }

    fn is_upgraded(&self) -> bool {
        self.0
            .values()
            .any(|link| link.format >= Some(Hello::SECURE_FORMAT))
    }

    /// Fails at the witness of an upgraded cluster if a site has the legacy handshake. It cannot be a member.
    fn check_release(&self, theirs: &Hello, replica: &Replica) -> Result<(), Reason> {
        if replica.is_witness() && theirs.has_legacy_handshake() && self.is_upgraded() {
            let name = &theirs.site;
            return Err(Reason::for_both(format!(
                "the cluster is upgraded: install the newer Quipu for {name}"
            )));
        }
        Ok(())
    }

    pub(crate) fn get(&self, name: NodeName) -> Option<&Hello> {
        self.0.get(&name).map(|link| &link.hello)
    }

    pub(crate) fn has_address(&self, address: &str) -> bool {
        self.0.values().any(|link| link.hello.address == address)
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeName, &Hello)> {
        self.0.iter().map(|(name, link)| (*name, &link.hello))
    }
}

#[cfg(test)]
mod tests {
    use quipu_store::FORMAT;

    use super::*;
    use crate::Settings;
    use crate::testing::{TestSite, store};

    #[test]
    fn a_witness_accepts_the_legacy_handshake_only_until_its_cluster_is_upgraded() {
        let settings = Settings {
            role: Role::Witness,
            ..Settings::new("oslo")
        };
        let mut oslo = TestSite::open(store("oslo", 1), settings, 1);
        let mut paris = TestSite::new("paris");
        let old_site = |name: &str| Hello {
            site: name.to_owned(),
            formats: (4, 7),
            ..paris.hello(0, Vec::new())
        };
        let [tokyo, rome] = ["tokyo", "rome"].map(old_site);
        assert!(!oslo.accepts_legacy_handshake());

        // The witness has dialed this site.
        assert!(oslo.link(&tokyo).is_ok());
        assert!(oslo.accepts_legacy_handshake());

        paris.connect(&mut oslo);
        oslo.receive("paris", &[Message::Format(7).encode()]);
        assert!(oslo.accepts_legacy_handshake());

        paris.cx().store.upgrade_format(FORMAT);
        oslo.receive("paris", &paris.send("oslo", 1000));
        assert!(!oslo.accepts_legacy_handshake() && oslo.link(&rome).is_err());
        assert!(paris.send("oslo", 1000).is_empty());
    }
}
