//! The ID file, which holds a replica's [`Claim`].
//!
//! ```text
//! file            "quipu-replica id 1\n", the incarnation, the digest, the path of its first directory, a pending write
//! pending write   0x00, a checksum, the digest before the write, the length of the record, the record
//! ```
//!
//! An ID that was handed on may have another name than its replica. Its file has the format number 2, and that name before
//! the path, filled up with zeros to 16 bytes.
//!
//! Numbers have 8 bytes, lowest first. The checksum also covers the incarnation and the digest, so a pending write counts
//! only once they are written. A file can end without one.

use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Write};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Once;

use quipu_crdt::NodeName;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed, xxh3_128};

use crate::error::Error;
use crate::files::{Locked, at, write_durably};
use crate::log::SECTOR_BYTES;
use crate::storage::{Claim, PendingWrite};

const MAGIC: &[u8] = b"quipu-replica id 1\n";
const MAGIC_WITH_NODE: &[u8] = b"quipu-replica id 2\n";
const NUMBERS_END: usize = MAGIC.len() + 16;

/// The size of a pending write up to the end of its checksum.
const SEAL_BYTES: usize = 9;

/// A file that has grown beyond this size gives its space back after the write.
const MAX_KEPT_BYTES: usize = 4096;

pub(crate) struct IdFile {
    locked: Locked,
    node: Option<NodeName>,
    directory: Vec<u8>,
    /// The offset of the pending write.
    path_end: usize,
    /// The size that the file may have.
    bytes: usize,
}

impl IdFile {
    /// Opens and locks the file, which is created if it is missing.
    pub(crate) fn open(path: &Path, directory: &Path) -> Result<Self, Error> {
        let refuse = |reason| Err(at(path)(io::Error::new(ErrorKind::InvalidInput, reason)));
        let mut options = File::options();
        let mut locked = Locked::new(options.read(true).write(true).create(true).open(path), path)?;

        let real_path = path.canonicalize().map_err(at(path))?;
        if real_path.starts_with(directory) {
            return refuse(
                "the ID file would be copied with the replica's directory; put it elsewhere",
            );
        }

        let mut content = fs::read(path).map_err(at(path))?;
        if content.is_empty() {
            content = encode_header(None, directory.as_os_str().as_bytes());
            if let Err(error) = locked.file.write_all(&content) {
                let _ = fs::remove_file(path);
                return Err(at(path)(error));
            }

            // A file that a power failure erases costs only a new ID.
            if let Some(parent) = real_path.parent() {
                let _ = File::open(parent).and_then(|parent| parent.sync_all());
            }
        } else if !content.starts_with(MAGIC) && !content.starts_with(MAGIC_WITH_NODE) {
            return refuse("it is not an ID file; choose another path");
        }

        let (node, directory) = decode_header(&content).unwrap_or_default();
        Ok(Self {
            locked,
            node,
            directory: directory.to_vec(),
            path_end: encode_header(node, directory).len(),
            bytes: content.len(),
        })
    }

    /// Opens a file in Linux's shared memory, which no backup or disk snapshot includes. Other systems have none.
    pub(crate) fn open_default(directory: &Path) -> Option<Self> {
        static CLEAN_UP: Once = Once::new();

        // Every user can create names in /dev/shm, so an existing directory may belong to somebody else.
        let user = fs::metadata("/proc/self").ok()?.uid();
        let id_files = PathBuf::from(format!("/dev/shm/quipu-replica-{user}"));
        let _ = DirBuilder::new().mode(0o700).create(&id_files);
        let found = fs::symlink_metadata(&id_files).ok()?;
        if !found.is_dir() || found.uid() != user || found.mode() & 0o077 != 0 {
            return None;
        }
        CLEAN_UP.call_once(|| remove_orphans(&id_files));

        // The boot ID tells cloned machines apart even where /dev/shm is on a disk, as in a chroot.
        let boot = fs::read("/proc/sys/kernel/random/boot_id").ok()?;
        let name = xxh3_128(&[&boot, directory.as_os_str().as_bytes()].concat());
        Self::open(&id_files.join(format!("{name:032x}")), directory).ok()
    }

    pub(crate) fn read(&self) -> Option<Claim> {
        let mut content = vec![0; self.locked.file.metadata().ok()?.len().try_into().ok()?];
        self.locked.file.read_exact_at(&mut content, 0).ok()?;

        let numbers = content.get(MAGIC.len()..NUMBERS_END)?;
        let mut rest = numbers;
        Some(Claim {
            node: decode_header(&content)?.0,
            incarnation: take_number(&mut rest)?,
            digest: take_number(&mut rest)?,
            pending: content
                .get(self.path_end..)
                .and_then(|bytes| decode_pending(bytes, numbers)),
        })
    }

    pub(crate) fn write(&mut self, claim: &Claim) -> Result<(), Error> {
        if claim.node != self.node {
            self.rename(claim.node).map_err(at(&self.locked.path))?;
        }

        let numbers = [claim.incarnation, claim.digest].map(u64::to_le_bytes);
        let numbers = numbers.as_flattened();

        // Without the pending write, a crash before the log's write costs a new ID, which is safe.
        if let Some(pending) = &claim.pending {
            let _ = self.write_pending(&encode_pending(pending, numbers));
        }
        write_durably(&self.locked.file, MAGIC.len(), numbers).map_err(at(&self.locked.path))
    }

    /// Erases the pending write, so that a restore of the log before it counts as a restore, and no deleted data stays.
    pub(crate) fn settle(&mut self) {
        let file = &self.locked.file;
        if self.bytes > MAX_KEPT_BYTES && file.set_len(self.path_end as u64).is_ok() {
            self.bytes = self.path_end;
        } else if self.bytes > self.path_end {
            let zeros = &[0; MAX_KEPT_BYTES][..MAX_KEPT_BYTES.min(self.bytes - self.path_end)];
            let _ = file.write_all_at(zeros, self.path_end as u64);
        }
    }

    /// Replaces the file's content by one with another node, and without a claim.
    fn rename(&mut self, node: Option<NodeName>) -> io::Result<()> {
        let header = encode_header(node, &self.directory);
        write_durably(&self.locked.file, 0, &header)?;
        self.locked.file.set_len(header.len() as u64)?;
        (self.node, self.path_end, self.bytes) = (node, header.len(), header.len());
        Ok(())
    }

    fn write_pending(&mut self, bytes: &[u8]) -> io::Result<()> {
        let end = self.path_end + bytes.len();
        self.bytes = self.bytes.max(end);
        self.locked.file.write_all_at(bytes, self.path_end as u64)?;

        // Only the first sector reaches the disk together with the claim's numbers.
        if end > SECTOR_BYTES {
            self.locked.file.sync_data()?;
        }
        Ok(())
    }
}

fn encode_pending(pending: &PendingWrite, claim: &[u8]) -> Vec<u8> {
    let numbers = [pending.digest, pending.record.len() as u64].map(u64::to_le_bytes);
    let mut bytes = [&[0; SEAL_BYTES], numbers.as_flattened(), &pending.record].concat();
    let checksum = xxh3_64_with_seed(&bytes[SEAL_BYTES..], xxh3_64(claim));
    bytes[1..SEAL_BYTES].copy_from_slice(&checksum.to_le_bytes());
    bytes
}

fn decode_pending(bytes: &[u8], claim: &[u8]) -> Option<PendingWrite> {
    let mut rest = bytes.get(SEAL_BYTES..)?;
    let digest = take_number(&mut rest)?;
    let length = usize::try_from(take_number(&mut rest)?).ok()?;
    let pending = PendingWrite {
        digest,
        record: rest.get(..length)?.to_vec(),
    };
    bytes
        .starts_with(&encode_pending(&pending, claim))
        .then_some(pending)
}

fn take_number(bytes: &mut &[u8]) -> Option<u64> {
    let (number, rest) = bytes.split_first_chunk()?;
    *bytes = rest;
    Some(u64::from_le_bytes(*number))
}

/// The content of an ID file without a claim.
fn encode_header(node: Option<NodeName>, directory: &[u8]) -> Vec<u8> {
    let Some(node) = node else {
        return [MAGIC, &[0; 16], directory].concat();
    };
    let mut name = node.as_str().as_bytes().to_vec();
    name.resize(NodeName::MAX_BYTES, 0);
    [MAGIC_WITH_NODE, &[0; 16], &name, directory].concat()
}

/// The node and the path in the content of an ID file.
fn decode_header(content: &[u8]) -> Option<(Option<NodeName>, &[u8])> {
    fn until_zero(bytes: &[u8]) -> Option<&[u8]> {
        bytes.split(|&byte| byte == 0).next()
    }

    let rest = content.get(NUMBERS_END..)?;
    if !content.starts_with(MAGIC_WITH_NODE) {
        return content
            .starts_with(MAGIC)
            .then_some((None, until_zero(rest)?));
    }
    let (name, rest) = rest.split_at_checked(NodeName::MAX_BYTES)?;
    let node = NodeName::new(str::from_utf8(until_zero(name)?).ok()?);
    Some((Some(node), until_zero(rest)?))
}

/// Removes the ID files whose directories are gone. A failure only leaves a small file behind.
fn remove_orphans(id_files: &Path) {
    for entry in fs::read_dir(id_files).into_iter().flatten().flatten() {
        if let Ok(content) = fs::read(entry.path())
            && let Some((_, directory)) = decode_header(&content)
            && let Ok(false) = fs::exists(OsStr::from_bytes(directory))
        {
            let _ = fs::remove_file(entry.path());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn claim(digest: u64, record_bytes: usize) -> Claim {
        Claim {
            node: (digest % 4 > 1).then(|| NodeName::new("a pod with a long name")),
            incarnation: 7,
            digest,
            pending: Some(PendingWrite {
                digest: digest - 1,
                record: vec![1; record_bytes],
            }),
        }
    }

    #[test]
    fn a_pending_write_counts_from_its_claim_until_it_is_settled() {
        let ids = tempfile::tempdir().unwrap();
        let open = || IdFile::open(&ids.path().join("id"), Path::new("/data")).unwrap();

        for (digest, record_bytes) in (1..).zip([10, 0, 9000, 20]) {
            let mut claim = claim(digest, record_bytes);
            open().write(&claim).unwrap();
            assert_eq!(open().read().as_ref(), Some(&claim));

            let pending = claim.pending.take().unwrap();
            open().settle();
            assert_eq!(open().read().as_ref(), Some(&claim));
            assert!(open().bytes <= MAX_KEPT_BYTES);

            // A kill before the numbers of the next claim.
            open()
                .write_pending(&encode_pending(&pending, &[9; 16]))
                .unwrap();
            assert_eq!(open().read(), Some(claim));
        }
    }

    #[test]
    fn a_settled_file_keeps_no_part_of_a_record() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("id");
        let mut file = IdFile::open(&path, &root.path().join("data")).unwrap();
        file.write(&claim(1, 100)).unwrap();
        file.settle();

        let rest = fs::read(&path).unwrap().split_off(file.path_end);
        assert!(rest.len() > 100 && rest.iter().all(|byte| *byte == 0));
    }

    #[test]
    fn only_the_id_files_of_deleted_directories_are_removed() {
        let [data, ids] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        for name in ["kept", "deleted"] {
            let mut file = IdFile::open(&ids.path().join(name), &data.path().join(name)).unwrap();
            file.write(&claim(1, 10)).unwrap();
        }
        fs::create_dir(data.path().join("kept")).unwrap();

        remove_orphans(ids.path());
        assert!(ids.path().join("kept").exists());
        assert!(!ids.path().join("deleted").exists());
    }
}
