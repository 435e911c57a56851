//! Prepares a directory for its next start while no site runs: its id, its site's name and its cluster.
//!
//! A copy of a directory may lack what the original has promised since, so it must not take that one's place unnoticed.
//! A restore writes four things, in an order that lets it be repeated after a crash:
//!
//! 1. The [markers](Marker), which keep the site from deciding with old data.
//! 2. The changes of the members, in the WAL.
//! 3. The directory id. From here on the directory no longer looks like a copy, so the steps for a copy come before.
//! 4. The site's name. The old one must have left the cluster before it is overwritten.

use std::io;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{AwaitedElection, ELECTED, Rope, Store};

use super::identity::Marker;
use super::verify::site_name;
use super::{
    CopyError, DataDirWriter, Files, Found, OpenError, Tail, WalWriter, append_record, identity,
    open, write_name,
};
use crate::replica::members::RESTORED_AT;
use crate::replica::{configured_modes, members};
use crate::site::Site;

/// Returns the time at which a restore has made a site's cluster, in milliseconds since 1970. Each range has its own, so
/// a range without one was left out.
pub fn restore_time(site: &Site) -> Option<u64> {
    let bytes = site.metadata(RESTORED_AT)?;
    bytes.first_chunk().copied().map(u64::from_be_bytes)
}

/// The site that a restored directory becomes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum RestoredSite {
    /// The site that wrote the directory.
    #[default]
    Same,
    /// That site under this name. The old name leaves the cluster.
    Renamed(String),
    /// An additional site with this name. The original stays a member.
    New(String),
}

/// The changes that a restore makes. The default replaces the lost directory of a site whose cluster still runs.
#[derive(Clone, Debug, Default)]
pub struct RestorePlan {
    /// The site that will use the directory.
    pub site: RestoredSite,
    /// The cluster of that site.
    pub cluster: RestoredCluster,
    /// The directory from which the data comes.
    pub source: RestoreSource,
}

/// The cluster to which a restored directory belongs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestoredCluster {
    /// The cluster that wrote the directory.
    #[default]
    Same,
    /// A new cluster, whose only member is the site.
    New,
}

/// The operator's statement about the directory from which the data comes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum RestoreSource {
    /// Its site may have run since, or may still run.
    #[default]
    Backup,
    /// It is complete and never runs again.
    Moved,
}

/// The relation of a directory to the one in which its site last ran.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Provenance {
    /// It is that directory.
    Original,
    /// It replaces that directory and has all its changes, so the site keeps its vote and its shares of stocks.
    Moved,
    /// It may lack votes and sales of that directory, so it gets neither its vote nor its shares.
    Copy,
}

/// A directory that is loaded for a restore, and not changed yet.
pub struct Restore<F> {
    files: F,
    plan: RestorePlan,
    found: Found,
    name: String,
    previous_name: NodeName,
}

impl<F: Files> Restore<F> {
    /// Loads a directory through `reader`, a view of the same files. `seed` is a random number other than 0.
    pub fn load(
        files: F,
        reader: &impl Files,
        plan: RestorePlan,
        seed: u64,
    ) -> Result<Self, OpenError> {
        let stored_name = site_name(&files)?;
        let previous_name = NodeName::new(&stored_name);
        let name = match &plan.site {
            RestoredSite::Same => stored_name,
            RestoredSite::Renamed(name) | RestoredSite::New(name) => name.clone(),
        };

        let found = open(reader, ReplicaId::new(NodeName::new(&name), seed), seed)?;
        Ok(Self {
            files,
            plan,
            found,
            name,
            previous_name,
        })
    }

    /// Takes the change of the site out of the plan, because an earlier attempt has made it.
    pub fn keep_site(&mut self) {
        debug_assert!(!self.changes_name(), "the directory has its old name");
        self.plan.site = RestoredSite::Same;
    }

    /// Returns true if the directory has another name than the site will have.
    pub fn changes_name(&self) -> bool {
        self.store().id().node != self.previous_name
    }

    /// Returns the changes that [`Self::apply`] will make.
    pub const fn plan(&self) -> &RestorePlan {
        &self.plan
    }

    /// Returns the name that the site will have.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the loaded data.
    pub const fn store(&self) -> &Store {
        &self.found.content.store
    }

    /// Returns false if the site had not received the data of its cluster yet.
    pub fn has_cluster(&self) -> bool {
        self.found.content.has_cluster()
    }

    /// Returns true if the cluster has a member with another name than the site will have.
    fn has_other_members(&self) -> bool {
        !members::others(self.store()).is_empty()
    }

    /// Returns the other voters if the plan takes the site's vote. They must then elect a leader without it.
    pub fn remaining_voters(&self) -> io::Result<Option<Vec<NodeName>>> {
        let loses_vote = match self.plan.site {
            _ if self.plan.cluster == RestoredCluster::New => false,
            RestoredSite::New(_) => false,
            _ if self.changes_name() => true,
            _ => self.provenance()? == Provenance::Copy,
        };

        let group = self.store().homes.raft_group();
        let voters = group.iter().flat_map(|group| &group.voters);
        let (own, others): (Vec<_>, _) = voters
            .map(|voter| voter.name)
            .partition(|name| *name == self.previous_name);
        Ok((loses_vote && !own.is_empty()).then_some(others))
    }

    /// Returns true if the site's new name belongs to another site that stays in its cluster.
    pub fn is_name_taken(&self) -> bool {
        let store = self.store();
        let name = store.id().node;
        if name == self.previous_name {
            return matches!(self.plan.site, RestoredSite::New(_));
        }

        let sites = [members::names(store), members::witnesses(store)].concat();
        self.plan.cluster == RestoredCluster::Same && sites.contains(&name)
    }

    /// Returns a site that stays in the cluster, and would generate the same stream IDs as the site's new name.
    pub fn colliding_site(&self) -> Option<NodeName> {
        let name = self.store().id().node;
        if name == self.previous_name || self.plan.cluster == RestoredCluster::New {
            return None;
        }

        let is_renamed = matches!(self.plan.site, RestoredSite::Renamed(_));
        let sites = members::names(self.store()).into_iter();
        members::colliding_with(
            name,
            sites.filter(|site| !is_renamed || *site != self.previous_name),
        )
    }

    /// Carries out the plan. `now` is the wall clock in milliseconds. After an interruption, it can be repeated.
    pub fn apply(mut self, now: u64) -> Result<(), CopyError> {
        debug_assert!(
            !self.is_name_taken() && self.colliding_site().is_none(),
            "the new name was not checked"
        );
        let provenance = self.provenance()?;

        self.set_markers(provenance)?;
        self.change_members(provenance, now);
        self.save()?;
        self.assign_ids(provenance)?;
        Ok(write_name(&self.files, &self.name)?)
    }

    fn provenance(&self) -> io::Result<Provenance> {
        let is_original = identity::is_original(&self.files)?;
        Ok(match self.plan.source {
            RestoreSource::Moved => Provenance::Moved,
            RestoreSource::Backup if is_original => Provenance::Original,
            RestoreSource::Backup => Provenance::Copy,
        })
    }

    /// Tells the next start what the directory may lack.
    fn set_markers(&self, provenance: Provenance) -> io::Result<()> {
        let files = &self.files;
        match self.plan.cluster {
            RestoredCluster::Same => {
                if self.found.is_torn {
                    Marker::Behind.set(files)?;
                }
                if provenance == Provenance::Copy || matches!(self.plan.site, RestoredSite::New(_))
                {
                    Marker::Restored.set(files)?;
                }
                Ok(())
            }
            RestoredCluster::New => {
                // The old cluster may have issued fencing tokens that the directory lacks.
                Marker::Behind.set(files)?;
                // No other site is left that could supply the missing changes.
                Marker::Restored.remove(files)
            }
        }
    }

    /// Gives a copy or an additional site a new directory id, and a moved directory the ids of its source.
    fn assign_ids(&self, provenance: Provenance) -> io::Result<()> {
        if matches!(self.plan.site, RestoredSite::New(_)) {
            // The directory may be a clone of a whole disk, which looks like the original.
            identity::discard(&self.files)?;
        }

        let new_id = self.found.content.directory_number();
        let has_moved = provenance == Provenance::Moved;
        let ids = identity::identify(&self.files, new_id, has_moved)?;
        debug_assert!(
            provenance != Provenance::Copy || ids == [new_id],
            "a copy must not get the vote or the units of its original"
        );
        identity::forget_original(&self.files)
    }

    /// Records the new name, the new cluster and the replacement of the original in the store.
    fn change_members(&mut self, provenance: Provenance, now: u64) {
        let store = &mut self.found.content.store;
        let me = store.id();
        let previous_cluster = members::cluster(store);
        store.set_time(now);

        if me.node != self.previous_name {
            let previous_name = self.previous_name.as_str();
            configured_modes::inherit(store, previous_name);
            if matches!(self.plan.site, RestoredSite::Renamed(_)) {
                members::remove(store, previous_name);
            }
        }

        if self.plan.cluster == RestoredCluster::New {
            for prefix in members::prefixes_of(store, ELECTED) {
                store.set_awaited_election(&prefix, Some(AwaitedElection::First));
            }
            members::leave(store, me.incarnation);
            store.write_reserved(RESTORED_AT, &now.to_be_bytes());
        }

        if provenance == Provenance::Copy {
            members::record_replacement(store);
        }
        self.assert_members(previous_cluster);
    }

    /// Checks that the members and the homes are as the plan says.
    fn assert_members(&self, previous_cluster: u64) {
        let store = self.store();
        let is_home = |site| !members::prefixes_of(store, site).is_empty();
        debug_assert_eq!(
            members::cluster(store) != previous_cluster,
            self.plan.cluster == RestoredCluster::New,
            "only a new cluster gets a new number"
        );

        if self.plan.cluster == RestoredCluster::New {
            debug_assert!(
                !self.has_other_members()
                    && members::witnesses(store).is_empty()
                    && !is_home(ELECTED),
                "a new cluster must not wait for another site"
            );
        }
        if matches!(self.plan.site, RestoredSite::Renamed(_))
            && store.id().node != self.previous_name
        {
            debug_assert!(
                !members::names(store).contains(&self.previous_name)
                    && !is_home(self.previous_name.as_str()),
                "the old name must leave the cluster"
            );
        }
    }

    /// Appends the store's changes to the WAL. A new cluster then replaces the WAL with a snapshot. It has no peer that
    /// could fill a gap, and a site that read the old frames from its shared log would join the old cluster.
    fn save(&mut self) -> io::Result<()> {
        let Found { content, tail, .. } = &mut self.found;
        let mut dir_writer = DataDirWriter::new(self.files.clone(), tail.snapshot);
        let mut writer = WalWriter::new(self.files.clone(), std::mem::take(tail));

        let mut records = Rope::default();
        for frame in content.store.take_frames() {
            append_record(&mut records, &frame.bytes);
        }
        writer.add(&records);
        writer.write()?;
        writer.sync()?;

        // A snapshot would lack the frames that only a running site can apply.
        if self.plan.cluster == RestoredCluster::New && content.waiting.is_empty() {
            dir_writer.save_store(&content.store, writer.end())?;
            let empty = Tail {
                synced: writer.end(),
                ..Tail::default()
            };
            writer = WalWriter::new(self.files.clone(), empty);
            writer.write()?;
        }
        dir_writer.write_manifest(writer.segments(), writer.synced())
    }
}
