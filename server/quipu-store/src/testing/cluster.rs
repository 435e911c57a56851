//! Several stores with their WALs, between which a test passes frames.

use quipu_crdt::NodeName;

use super::{frames_of, in_format, restored, store_at};
use crate::{FORMAT, Frame, Receipt, Store, Version};

/// Sites that are partitioned, except when a test passes frames. A test adds its own steps as methods for its `Model`.
pub(crate) struct Cluster<Model> {
    pub(crate) sites: Vec<Store>,
    /// The frames of each site, in the order in which it has applied them.
    pub(crate) wals: Vec<Vec<Frame>>,
    /// The format with which new frames are labelled.
    pub(crate) format: u8,
    /// The state of the test, such as the results that it expects.
    pub(crate) model: Model,
}

impl<Model> Cluster<Model> {
    /// Creates empty sites whose clocks show a time.
    pub(crate) fn of(names: &[&str], time: u64, model: Model) -> Self {
        Self {
            sites: names.iter().map(|name| store_at(name, 1, time)).collect(),
            wals: vec![Vec::new(); names.len()],
            format: FORMAT,
            model,
        }
    }

    /// Moves a site's new frames into its WAL.
    pub(crate) fn log(&mut self, site: usize) {
        let mut frames = frames_of(&mut self.sites[site]);
        if self.format != FORMAT {
            frames = in_format(self.format, frames);
        }
        self.wals[site].extend(frames);
    }

    /// Offers a site one frame. Any changes that it makes in response get a frame of their own.
    pub(crate) fn receive(&mut self, site: usize, frame: &Frame) -> Receipt {
        self.log(site);
        let mut frame = frame.clone();
        let mut receipt = self.sites[site].receive(&frame.bytes).unwrap();
        if receipt == Receipt::Forgotten
            && let Some(completed) = self.search_wal(site, &frame)
        {
            frame = completed;
            receipt = self.sites[site].receive(&frame.bytes).unwrap();
        }

        if receipt == Receipt::Applied {
            self.wals[site].push(frame);
            self.log(site);
        }
        receipt
    }

    /// Passes at most `max` frames from the WAL of `from` to a site that lacks them.
    pub(crate) fn pass(&mut self, from: usize, to: usize, max: usize) {
        self.log(from);
        for frame in self
            .missing(from, to)
            .take(max)
            .cloned()
            .collect::<Vec<_>>()
        {
            assert_eq!(self.receive(to, &frame), Receipt::Applied);
        }
    }

    /// Offers `to` the next frame that `from` itself has written. Returns it if it was there, and not too early.
    pub(crate) fn pass_own(&mut self, from: usize, to: usize) -> Option<Frame> {
        self.log(from);
        let author = self.sites[from].id().node;
        let frame = self
            .missing(from, to)
            .find(|frame| frame.incarnation.node == author)?
            .clone();
        (self.receive(to, &frame) == Receipt::Applied).then_some(frame)
    }

    /// Passes frames until all sites have the same, including those that they write in response.
    pub(crate) fn heal(&mut self) {
        let count = self.sites.len();
        for _ in 0..100 {
            (0..count).for_each(|site| self.log(site));
            let mut pairs = (0..count).map(|from| (from, (from + 1) % count));
            if pairs.all(|(from, to)| self.missing(from, to).next().is_none()) {
                return self.sites.iter().for_each(Store::assert_invariants);
            }
            (0..count).for_each(|from| self.pass(from, (from + 1) % count, usize::MAX));
        }
        panic!("the sites do not come to rest");
    }

    /// Starts a site again from its snapshot, and returns its previous store.
    pub(crate) fn restart(&mut self, site: usize) -> Store {
        self.log(site);
        let id = self.sites[site].id();
        let new = restored(&self.sites[site], id.node.as_str(), id.incarnation + 1);
        std::mem::replace(&mut self.sites[site], new)
    }

    /// Returns the logged frames of all sites, each from the WAL of its author.
    pub(crate) fn frames(&self) -> Vec<Frame> {
        let wals = self.sites.iter().zip(&self.wals);
        let own = wals.flat_map(|(site, wal)| {
            wal.iter()
                .filter(|frame| frame.incarnation.node == site.id().node)
        });
        own.cloned().collect()
    }

    pub(crate) fn known_by_all(&self) -> Version {
        let versions = self.sites.iter().map(Store::version);
        versions
            .reduce(|common, version| common.intersection(&version))
            .unwrap()
    }

    /// Returns the names of all sites but one.
    pub(crate) fn others(&self, site: usize) -> Vec<NodeName> {
        let names = self.sites.iter().map(|store| store.id().node);
        names
            .filter(|name| *name != self.sites[site].id().node)
            .collect()
    }

    /// Completes a frame with an `UNLINK`, as a host does. Returns `None` for any other frame.
    fn search_wal(&self, site: usize, frame: &Frame) -> Option<Frame> {
        let store = &self.sites[site];
        let mut search = store.begin_unlink_search(frame)?;
        for logged in &self.wals[site] {
            search.add(logged, store);
        }
        store.end_unlink_search(frame, search)
    }

    /// Returns the frames in the WAL of `from` that `to` lacks.
    fn missing(&self, from: usize, to: usize) -> impl Iterator<Item = &Frame> {
        let is_missing =
            move |frame: &&Frame| !self.sites[to].knows_change((frame.incarnation, frame.last));
        self.wals[from].iter().filter(is_missing)
    }
}
