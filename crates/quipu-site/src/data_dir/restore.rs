//! Prepares a directory for its next start while no site runs: its id, its site's name and its cluster.

use std::io;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{AwaitedElection, ELECTED, Rope, Store};

use super::verify::site_name;
use super::{
    CopyError, DataDirWriter, Files, Found, OpenError, WalWriter, append_record, identity, open,
    write_name,
};
use crate::replica::{configured_modes, members};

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
    /// True if the site becomes the only member of a new cluster.
    pub is_new_cluster: bool,
    /// True if the source is complete and never runs again, so the site keeps its vote and its shares of stocks.
    pub has_moved: bool,
}

/// A directory that is loaded for a restore, and not changed yet.
pub struct Restore<'a, F> {
    files: &'a F,
    plan: &'a RestorePlan,
    found: Found,
    name: String,
    previous_name: NodeName,
}

impl<'a, F: Files> Restore<'a, F> {
    /// Loads a directory. `seed` is a random number other than 0.
    pub fn load(files: &'a F, plan: &'a RestorePlan, seed: u64) -> Result<Self, OpenError> {
        let stored_name = site_name(files)?;
        let previous_name = NodeName::new(&stored_name);
        let name = match &plan.site {
            RestoredSite::Same => stored_name,
            RestoredSite::Renamed(name) | RestoredSite::New(name) => name.clone(),
        };

        let found = open(files, ReplicaId::new(NodeName::new(&name), seed), seed)?;
        Ok(Self {
            files,
            plan,
            found,
            name,
            previous_name,
        })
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
        members::cluster(self.store()) != 0
    }

    /// Returns true if the site's new name belongs to another site that stays in its cluster.
    pub fn is_name_taken(&self) -> bool {
        let store = self.store();
        let name = store.id().node;
        if name == self.previous_name {
            return matches!(self.plan.site, RestoredSite::New(_));
        }

        let sites = [members::names(store), members::witnesses(store)].concat();
        !self.plan.is_new_cluster && sites.contains(&name)
    }

    /// Returns a site that stays in the cluster, and would generate the same stream IDs as the site's new name.
    pub fn colliding_site(&self) -> Option<NodeName> {
        let name = self.store().id().node;
        if name == self.previous_name || self.plan.is_new_cluster {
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
        let Self { files, plan, .. } = self;
        // The mark also tells the next start that fencing tokens may have been issued which the directory lacks.
        if self.found.is_torn || plan.is_new_cluster {
            identity::mark_behind(files, true)?;
        }

        self.found.content.store.set_time(now);
        self.change_members();
        self.save()?;

        if matches!(plan.site, RestoredSite::New(_)) {
            // The directory may be a clone of a whole disk, which looks like the original.
            identity::discard(files)?;
        }
        let new_id = self.found.content.directory_number();
        identity::identify(files, new_id, plan.has_moved)?;
        identity::forget_original(files)?;

        // The old name must have left the cluster before it is overwritten.
        Ok(write_name(files, &self.name)?)
    }

    fn change_members(&mut self) {
        let store = &mut self.found.content.store;
        let me = store.id();

        if me.node != self.previous_name {
            let previous_name = self.previous_name.as_str();
            configured_modes::inherit(store, previous_name);
            if matches!(self.plan.site, RestoredSite::Renamed(_)) {
                members::remove(store, previous_name);
            }
        }

        if self.plan.is_new_cluster {
            for prefix in members::prefixes_of(store, ELECTED) {
                store.set_awaited_election(&prefix, Some(AwaitedElection::First));
            }
            members::leave(store, me.incarnation);
        }
    }

    /// Appends the store's changes to the WAL. A new cluster also gets a snapshot, because it has no peer that could
    /// fill a gap in the old WAL.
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
        if self.plan.is_new_cluster && content.waiting.is_empty() {
            dir_writer.save_store(&content.store, writer.end())?;
        }
        dir_writer.write_manifest(writer.segments(), writer.synced())
    }
}
