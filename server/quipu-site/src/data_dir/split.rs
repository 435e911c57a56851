//! Divides the directory of a stopped site, the *parent*, among smaller ranges, its *children*.
//!
//! A child has the whole history and metadata of its parent, and a part of its keys. No frame removes the other keys,
//! so all members must split at the same version: a frame of the parent could bring foreign keys into a child.

use std::io;
use std::sync::OnceLock;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Cursor, Frame, Rope, Store, Version, carry_parking, once};

use super::open::read_records;
use super::verify::site_name;
use super::{
    DataDirWriter, Files, OpenError, Tail, WalWriter, append_record, file_name, identity, open,
    records, write_name,
};
use crate::replica::{legacy, members};
use crate::site::Opened;

/// A directory that is loaded for a split.
pub struct SplitParent<F: Files> {
    name: String,
    content: Opened,
    writer: WalWriter<F>,
    is_torn: bool,
    /// The corrections and the frames of other members that are applied, but not in the WAL yet.
    pending: Vec<Frame>,
    /// The changes that the store has made by itself, such as the removal of leftovers. The children replicate them.
    own_frames: Vec<Frame>,
    /// The number of the store's own changes that all members must get: those up to its latest correction.
    shared_changes: u64,
    /// A chunk of a snapshot with only the reserved key, once a child was written.
    reserved: OnceLock<Rope>,
}

/// The description of one child.
pub struct SplitChild<'a> {
    /// The child that gets the key in each cell. The reserved key has `None`, and goes to all.
    pub owners: &'a [Option<u16>],
    /// The number of this child in `owners`.
    pub number: u16,
    /// The number of its cluster, which must be the same at all members.
    pub cluster: u64,
    /// Further fields for the reserved key.
    pub metadata: &'a [(&'a [u8], Vec<u8>)],
    /// A random number.
    pub seed: u64,
}

impl<F: Files> SplitParent<F> {
    /// Loads a directory through `reader`, a view of the same files. `seed` is a random number other than 0.
    pub fn load(files: F, reader: &impl Files, seed: u64) -> Result<Self, OpenError> {
        let name = site_name(&files)?;
        let found = open(reader, ReplicaId::new(NodeName::new(&name), seed), seed)?;
        Ok(Self {
            name,
            content: found.content,
            writer: WalWriter::new(files, found.tail),
            is_torn: found.is_torn,
            pending: Vec::new(),
            own_frames: Vec::new(),
            shared_changes: 0,
            reserved: OnceLock::new(),
        })
    }

    /// Applies a frame of another member, unless it is known. No file changes before [`Self::sync`].
    pub fn receive(&mut self, frame: Rope) -> io::Result<()> {
        let Opened { store, waiting, .. } = &mut self.content;
        for frame in waiting.receive(store, frame).map_err(io::Error::other)? {
            if frame.incarnation == store.id() {
                self.own_frames.push(frame);
            } else {
                self.pending.push(frame);
            }
        }
        Ok(())
    }

    /// Corrects the transactions that several sites have run, if this is the first member. No child could do so, because
    /// an id and its counters can go to different children. Returns true if the other members need new frames.
    ///
    /// Call it before each report of the [version](Self::version). No file changes before [`Self::sync`].
    pub fn correct_duplicates(&mut self) -> bool {
        let store = &mut self.content.store;
        let me = store.id();
        if !store.keys.has_contested_ids() || members::names(store).first() != Some(&me.node) {
            return false;
        }

        // Only a running site can verify its clock.
        store.set_time(store.now().max(store.latest_write()));
        if !once::correct_all_duplicates(store) {
            return false;
        }

        self.pending.append(&mut self.own_frames);
        self.pending.extend(store.take_frames());
        self.shared_changes = store.version().of(me);
        true
    }

    /// Makes the WAL durable, so that the directory has the same [version](Self::version) after any crash.
    pub fn sync(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.is_torn) {
            identity::mark_behind(self.writer.files(), true)?;
        }

        for frame in std::mem::take(&mut self.pending) {
            let mut record = Rope::default();
            append_record(&mut record, &frame.bytes);
            self.writer.add(&record);
        }
        self.writer.write()?;
        self.writer.sync()
    }

    /// Ends all changes of the store, so that its keys keep their cells.
    pub fn seal(&mut self) {
        let store = &mut self.content.store;
        self.own_frames.extend(store.take_frames());
        // Every later flush has seen these frames, which have the keys of all children.
        store.recent.forget(|_, _| true, false);
        // All members have all removals, and each child would get a copy of every tombstone.
        store.clear_tombstones();
    }

    /// Writes a child into an empty directory. Call [`Self::seal`] first.
    pub fn write_child(&self, files: &F, child: &SplitChild<'_>) -> io::Result<()> {
        debug_assert_eq!(
            child.owners.len(),
            self.store().keys.end() as usize,
            "the keys have changed since their division"
        );
        debug_assert!(
            ![0, self.cluster()].contains(&child.cluster),
            "a child must not link to its parent"
        );

        let mut records = Rope::default();
        for frame in &self.own_frames {
            append_record(&mut records, &frame.bytes);
        }
        for record in self.content.log.checkpoint() {
            append_record(
                &mut records,
                &Frame::local(self.store().id(), &record).bytes,
            );
        }
        for frame in self.first_frames(child)? {
            append_record(&mut records, &frame.bytes);
        }

        let mut writer = WalWriter::new(files.clone(), Tail::default());
        writer.add(&records);
        writer.write()?;
        writer.sync()?;

        let includes = |cell| {
            child
                .owner_of(cell)
                .is_none_or(|owner| owner == child.number)
        };
        let mut dir_writer = DataDirWriter::new(files.clone(), None);
        dir_writer.save_cells(self.store(), 0, &includes)?;
        dir_writer.write_manifest(writer.segments(), writer.synced())?;

        write_name(files, &self.name)?;
        identity::inherit(self.writer.files(), files)
    }

    /// Returns the name of the site.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the loaded data.
    pub const fn store(&self) -> &Store {
        &self.content.store
    }

    /// Returns the number of the cluster, or 0 if the site has not joined one.
    pub fn cluster(&self) -> u64 {
        members::cluster(self.store())
    }

    /// Returns the names of the other members.
    pub fn others(&self) -> Vec<NodeName> {
        members::others(self.store())
    }

    /// Returns true if the site has last run with a shared log.
    pub fn uses_shared_log(&self) -> bool {
        members::on_shared_log(self.store()).contains(&self.store().id().node)
    }

    /// Returns the position after the last record of the WAL.
    pub fn wal_end(&self) -> u64 {
        self.writer.end()
    }

    /// Returns the size of the frames that [`Self::sync`] would write.
    pub fn pending_bytes(&self) -> u64 {
        self.pending
            .iter()
            .map(|frame| frame.bytes.len() as u64)
            .sum()
    }

    /// Returns the changes that the directory has.
    pub fn version(&self) -> Version {
        let me = self.store().id();
        let own = (self.shared_changes > 0).then_some((me, self.shared_changes));
        self.store()
            .version()
            .iter()
            .filter(|(author, _)| *author != me)
            .chain(own)
            .collect()
    }

    /// Returns true if the site has writes that only a running cluster can apply: frames that wait for others, or
    /// entries of an elected home that may be committed. The children inherit the other entries, such as the one in
    /// which a new leader extends the locks.
    pub fn has_unapplied_writes(&self) -> bool {
        let entries = self.content.log.unapplied_frames();
        let mut entries = entries.filter_map(|bytes| Frame::from_bytes(bytes.clone()).ok());
        let is_open = |frame: Frame| {
            !self.store().knows_change((frame.incarnation, frame.last)) && frame.writes_values()
        };
        !self.content.waiting.is_empty() || entries.any(is_open)
    }

    /// Returns the frames that a version lacks, or `None` if they have more than `limit` bytes.
    pub fn frames_beyond(&self, version: &Version, limit: usize) -> io::Result<Option<Vec<Frame>>> {
        let mut frames = Vec::new();
        let mut size = 0;
        self.scan_wal(&mut |frame| {
            // The end of a segment can have records that recovery has ignored.
            let is_applied = self.store().knows_change((frame.incarnation, frame.last));
            if is_applied && version.of(frame.incarnation) < frame.last && size <= limit {
                size += frame.bytes.len();
                frames.push(frame);
            }
        })?;
        Ok((size <= limit).then_some(frames))
    }

    /// Visits the frames of the WAL, and then the pending ones.
    fn scan_wal(&self, visit: &mut dyn FnMut(Frame)) -> io::Result<()> {
        for base in self.writer.segments() {
            let file = self.writer.files().open(&file_name("log", *base))?;
            let mut at = 0;
            loop {
                let bytes = read_records(&file, at)?;
                let (found, length @ 1..) = records(&bytes) else {
                    break;
                };
                at += length as u64;

                let frames = found
                    .into_iter()
                    .filter(|record| Frame::local_record(record).is_none());
                frames
                    .filter_map(|bytes| Frame::from_bytes(bytes).ok())
                    .for_each(&mut *visit);
            }
        }
        self.pending.iter().cloned().for_each(visit);
        Ok(())
    }

    /// Returns the frames that make a child a cluster of its own. A store with only the reserved key writes them.
    fn first_frames(&self, child: &SplitChild<'_>) -> io::Result<Vec<Frame>> {
        let parent = self.store();
        let is_shared = |cell| child.owner_of(cell).is_none();
        let reserved = self.reserved.get_or_init(|| {
            parent
                .snapshot_chunk_of(Cursor::default(), usize::MAX, &is_shared)
                .0
        });

        let me = ReplicaId::new(parent.id().node, child.seed);
        let mut store =
            Store::restore(me, child.seed, &parent.snapshot_head()).map_err(io::Error::other)?;
        store.add_chunk(reserved).map_err(io::Error::other)?;
        // Only a running site can verify its clock, so the change gets the time of the latest one.
        store.set_time(parent.now().max(parent.latest_write()));

        store.write_reserved(b"", child.cluster.to_string().as_bytes());
        legacy::clear_forgotten_early(&mut store);
        // A copy may come from a backup, whose parked units were sold since.
        if self.uses_shared_log() && identity::is_original(self.writer.files())? {
            carry_parking(&mut store);
        }
        for (field, value) in child.metadata {
            store.write_reserved(field, value);
        }
        Ok(store.take_frames().collect())
    }
}

impl SplitChild<'_> {
    fn owner_of(&self, cell: u32) -> Option<u16> {
        self.owners.get(cell as usize).copied().flatten()
    }
}
