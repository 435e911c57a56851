//! A directory on a simulated disk, with the faults of a real one: torn writes, lost unsynced data, a full disk and
//! failing syncs.
//!
//! Files and names each exist twice: as processes see them in the page cache, and as they are *saved* on the disk.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::rc::Rc;

use quipu_site::data_dir::{File, Files};

use crate::profile::Profile;

/// A directory. Clones share it.
#[derive(Clone)]
pub(crate) struct Disk(Rc<RefCell<State>>);

/// An open file. Clones share it.
#[derive(Clone)]
pub(crate) struct OpenFile {
    disk: Disk,
    /// The file's key in [`State::nodes`].
    node: usize,
}

#[derive(Clone)]
struct State {
    rng: fastrand::Rng,
    /// The inodes. An open file outlives its name, so they are freed only by [`Disk::close_files`].
    nodes: BTreeMap<usize, Node>,
    /// The number of inodes that were ever created.
    created: usize,
    /// The inode of each file name, as processes see it.
    names: BTreeMap<String, usize>,
    /// The inode of each file name, as it is on disk.
    saved_names: BTreeMap<String, usize>,
    /// The size after which a new segment of the WAL begins, in bytes.
    segment_size: u64,
    /// Number of bytes that can still be written.
    room: usize,
    /// The size of the disk in bytes, if it has a limit. Unlike `room`, removing a file frees space.
    size: Option<usize>,
    /// Each sync fails with a chance of one in this number. 0 means never.
    failing: usize,
    /// Number of faults so far.
    faults: usize,
    /// The id of this disk. Each copy gets a new one.
    number: u128,
    /// The number of copies so far, shared by the original and all copies.
    copies: Rc<Cell<u128>>,
}

/// An inode: the content of a file as processes see it (`bytes`), and as it is on disk (`saved`).
#[derive(Clone, Default)]
struct Node {
    bytes: Vec<u8>,
    saved: Vec<u8>,
    /// Sectors that the operating system will write at some time.
    dirty: Range<usize>,
}

/// The unit that the disk writes atomically, in bytes. It is tiny, so that short records are torn too.
const SECTOR: usize = 16;

impl Disk {
    pub(crate) fn new(seed: u64) -> Self {
        Self(Rc::new(RefCell::new(State {
            rng: fastrand::Rng::with_seed(seed),
            nodes: BTreeMap::new(),
            created: 0,
            names: BTreeMap::new(),
            saved_names: BTreeMap::new(),
            segment_size: 150,
            room: usize::MAX,
            size: None,
            failing: 0,
            faults: 0,
            number: 0,
            copies: Rc::default(),
        })))
    }

    /// Sets the size in bytes after which the WAL begins a new file.
    pub(crate) fn set_segment_size(&self, bytes: u64) {
        self.0.borrow_mut().segment_size = bytes;
    }

    /// Returns an empty directory with the segments and the size that a profile has.
    pub(crate) fn of(profile: &Profile) -> Self {
        let disk = Self::new(0);
        disk.set_segment_size(profile.segment);
        disk.0.borrow_mut().size = profile.disk;
        disk
    }

    /// Returns the size of all files, in bytes.
    pub(crate) fn used(&self) -> usize {
        self.size_of(|_| true)
    }

    /// Returns the size of the files whose names pass a test, in bytes.
    pub(crate) fn size_of(&self, test: impl Fn(&str) -> bool) -> usize {
        self.0.borrow().size_of(test)
    }

    /// Returns the free bytes, if the disk has a size.
    pub(crate) fn free(&self) -> Option<usize> {
        self.0.borrow().free()
    }

    /// Frees the files that have no name any more. Call it when no process has them open.
    pub(crate) fn close_files(&self) {
        let State {
            nodes,
            names,
            saved_names,
            ..
        } = &mut *self.0.borrow_mut();
        nodes.retain(|node, _| {
            names
                .values()
                .chain(saved_names.values())
                .any(|named| named == node)
        });
    }

    /// Changes the size of the disk, in bytes.
    pub(crate) fn resize(&self, size: usize) {
        self.0.borrow_mut().size = Some(size);
    }

    /// Sets the number of bytes that can still be written.
    pub(crate) fn set_room(&self, room: usize) {
        self.0.borrow_mut().room = room;
    }

    /// Makes each sync fail with a chance of one in `one_of`, or never for 0.
    pub(crate) fn set_failing(&self, one_of: usize) {
        self.0.borrow_mut().failing = one_of;
    }

    /// Returns the number of failed writes and syncs, plus the unsynced sectors and names that power cuts have saved.
    pub(crate) fn faults(&self) -> usize {
        self.0.borrow().faults
    }

    /// Returns an independent copy of the directory as processes see it, with everything synced.
    pub(crate) fn copy(&self) -> Self {
        let mut state = self.0.borrow().clone();
        for node in state.nodes.values_mut() {
            node.saved = node.bytes.clone();
            node.dirty = 0..0;
        }
        state.saved_names = state.names.clone();
        state.copies.set(state.copies.get() + 1);
        state.number = state.copies.get();
        Self(Rc::new(RefCell::new(state)))
    }

    /// Begins a new sequence of random faults.
    pub(crate) fn set_seed(&self, seed: u64) {
        self.0.borrow_mut().rng = fastrand::Rng::with_seed(seed);
    }

    /// Applies `change` to the content of each WAL segment, both in the page cache and on disk.
    pub(crate) fn change_wals(&self, mut change: impl FnMut(&mut Vec<u8>)) {
        let State { nodes, names, .. } = &mut *self.0.borrow_mut();
        for node in names
            .iter()
            .filter(|(name, _)| name.starts_with("log-0"))
            .map(|(_, node)| *node)
        {
            let node = nodes.get_mut(&node).expect("a name has an inode");
            change(&mut node.bytes);
            node.saved.clone_from(&node.bytes);
        }
    }

    /// Simulates a power cut. Each unsynced sector and name is saved or lost at random, independently of the others.
    pub(crate) fn cut_power(&self) {
        let State {
            rng,
            nodes,
            names,
            saved_names,
            faults,
            ..
        } = &mut *self.0.borrow_mut();
        for node in nodes.values_mut() {
            let dirty = std::mem::take(&mut node.dirty);
            *faults += node.save(dirty.filter(|_| rng.bool()));
            node.bytes = node.saved.clone();
        }

        let all: BTreeSet<String> = names.keys().chain(saved_names.keys()).cloned().collect();
        for name in all {
            if names.get(&name) != saved_names.get(&name) && rng.bool() {
                *faults += 1;
                match names.get(&name) {
                    Some(node) => saved_names.insert(name, *node),
                    None => saved_names.remove(&name),
                };
            }
        }
        *names = saved_names.clone();
    }
}

impl OpenFile {
    fn node_in<'a>(&self, nodes: &'a mut BTreeMap<usize, Node>) -> &'a mut Node {
        nodes.get_mut(&self.node).expect("the file is open")
    }

    /// Returns the whole content.
    pub(crate) fn bytes(&self) -> Vec<u8> {
        self.disk.0.borrow().nodes[&self.node].bytes.clone()
    }
}

impl Node {
    /// Writes sectors to the disk, and returns their number. A file becomes as long as its last sector needs.
    fn save(&mut self, sectors: impl Iterator<Item = usize>) -> usize {
        let mut count = 0;
        for sector in sectors {
            count += 1;
            self.save_range(sector..sector + 1);
        }
        count
    }

    fn save_range(&mut self, sectors: Range<usize>) {
        let from = sectors.start * SECTOR;
        let until = self.bytes.len().min(sectors.end * SECTOR);
        if from < until {
            self.saved.resize(self.saved.len().max(from), 0);
            let kept = self.saved.split_off(self.saved.len().min(until));
            self.saved.truncate(from);
            self.saved.extend_from_slice(&self.bytes[from..until]);
            self.saved.extend_from_slice(&kept);
        }
    }
}

impl Files for Disk {
    type File = OpenFile;

    const SECTOR: usize = SECTOR;

    fn segment_size(&self) -> u64 {
        self.0.borrow().segment_size
    }

    fn list(&self) -> io::Result<Vec<String>> {
        Ok(self.0.borrow().names.keys().cloned().collect())
    }

    fn open(&self, name: &str) -> io::Result<OpenFile> {
        let node = *self.0.borrow().names.get(name).ok_or(ErrorKind::NotFound)?;
        Ok(OpenFile {
            disk: self.clone(),
            node,
        })
    }

    fn create(&self, name: &str) -> io::Result<OpenFile> {
        let mut state = self.0.borrow_mut();
        if state.room == 0 {
            state.faults += 1;
            return Err(ErrorKind::StorageFull.into());
        }
        let node = state.created;
        state.created += 1;
        state.nodes.insert(node, Node::default());
        state.names.insert(name.to_owned(), node);
        Ok(OpenFile {
            disk: self.clone(),
            node,
        })
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let mut state = self.0.borrow_mut();
        let node = state.names.remove(from).ok_or(ErrorKind::NotFound)?;
        state.names.insert(to.to_owned(), node);
        Ok(())
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0
            .borrow_mut()
            .names
            .remove(name)
            .map(|_| ())
            .ok_or(ErrorKind::NotFound.into())
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.0.borrow_mut();
        if state.fails() {
            // A file system that cannot write its journal accepts no further change, so names are not lost silently.
            return Err(io::Error::other("the names cannot be synced"));
        }
        state.saved_names = state.names.clone();
        Ok(())
    }
}

impl State {
    fn size_of(&self, test: impl Fn(&str) -> bool) -> usize {
        let files = self.names.iter().filter(|(name, _)| test(name));
        files.map(|(_, node)| self.nodes[node].bytes.len()).sum()
    }

    fn free(&self) -> Option<usize> {
        self.size
            .map(|size| size.saturating_sub(self.size_of(|_| true)))
    }

    /// Draws whether the next sync fails, and counts the fault.
    fn fails(&mut self) -> bool {
        let fails = self.failing > 0 && self.rng.usize(..self.failing) == 0;
        self.faults += usize::from(fails);
        fails
    }
}

impl File for OpenFile {
    fn read(&self, at: u64, into: &mut [u8]) -> io::Result<usize> {
        let bytes = &self.disk.0.borrow().nodes[&self.node].bytes;
        let from = bytes
            .len()
            .min(usize::try_from(at).expect("files are small"));
        let length = into.len().min(bytes.len() - from);
        into[..length].copy_from_slice(&bytes[from..from + length]);
        Ok(length)
    }

    fn append(&self, bytes: &[u8]) -> io::Result<()> {
        let end = self.disk.0.borrow().nodes[&self.node].bytes.len();
        self.write(end as u64, bytes)
    }

    fn write(&self, at: u64, bytes: &[u8]) -> io::Result<()> {
        let state = &mut *self.disk.0.borrow_mut();
        let begin = usize::try_from(at).expect("files are small");
        // Overwriting needs no space.
        let overwritten = bytes.len().min(state.nodes[&self.node].bytes.len() - begin);
        let added = (bytes.len() - overwritten)
            .min(state.room)
            .min(state.free().unwrap_or(usize::MAX));
        state.room -= added;
        let length = overwritten + added;

        let node = self.node_in(&mut state.nodes);
        node.bytes[begin..begin + overwritten].copy_from_slice(&bytes[..overwritten]);
        node.bytes.extend_from_slice(&bytes[overwritten..length]);
        let sectors = begin / SECTOR..(begin + length).div_ceil(SECTOR);
        node.dirty = if node.dirty.is_empty() {
            sectors
        } else {
            sectors.start.min(node.dirty.start)..sectors.end.max(node.dirty.end)
        };
        if length < bytes.len() {
            state.faults += 1;
            return Err(ErrorKind::StorageFull.into());
        }
        Ok(())
    }

    fn cut(&self, length: u64) -> io::Result<()> {
        let nodes = &mut self.disk.0.borrow_mut().nodes;
        let node = self.node_in(nodes);
        node.bytes
            .truncate(usize::try_from(length).expect("files are small"));
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let state = &mut *self.disk.0.borrow_mut();
        let fails = state.fails();
        let node = self.node_in(&mut state.nodes);
        let dirty = std::mem::take(&mut node.dirty);
        if !fails {
            node.save_range(dirty);
            node.saved.truncate(node.bytes.len());
            return Ok(());
        }

        // The operating system drops what it could not write. It may still show it, but will not write it again.
        let rng = &mut state.rng;
        node.save(dirty.filter(|_| rng.bool()));
        if rng.bool() {
            let length = node.bytes.len();
            node.bytes.clone_from(&node.saved);
            node.bytes.resize(length, 0);
        }
        Err(io::Error::other("a sync has failed"))
    }

    /// Returns the file's identity, which differs in each copy of the disk.
    fn mark(&self) -> io::Result<u128> {
        Ok(self.disk.0.borrow().number << 64 | self.node as u128)
    }
}
