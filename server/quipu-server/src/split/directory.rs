//! The files of a split. A data directory goes through these states, and a server starts only in the first and the last:
//!
//! | content | a repeated split |
//! |---|---|
//! | the parents | begins |
//! | the parents, and `split-to-N.unfinished` | writes the children into that directory again; the members have agreed |
//! | `split-to-N`, and remains of the parents | moves the children up, and deletes the rest |
//! | the children | does nothing |

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use quipu_crdt::Lattice;
use quipu_site::Site;
use quipu_site::data_dir::{Files, SplitChild, SplitParent, is_original, snapshot_size};
use quipu_site::ownership::children;
use quipu_store::{OUTBOX_PREFIX, SOLD_SUFFIX, Ttl, Version};
use rustix::fs::{FlockOperation, flock};

use super::SplitPlan;
use super::agreement::{MemberReport, digest};
use super::error::{SplitError, unusable};
use super::parallel::map_in_parallel;
use crate::config::holding::{directory_name, parse_directory_name};
use crate::config::service::MAX_RANGES;
use crate::offline::owner::give_to_owner;
use crate::offline::resources::{MemoryLimit, SHARD_OVERHEAD, check_disk, share_disk};
use crate::offline::{MOVED_FILES, OfflineError, check_finished, copy_if_present, is_written};
use crate::shell::shell_quote;
use crate::slots::{Range, slot};
use crate::storage::files::Directory;
use crate::storage::ranges::{ASSIGNED, DataRoot, SPLIT_PREFIX, UNFINISHED, is_fetching};
use crate::storage::recovery::{ORPHANS, WITNESS, lock};
use crate::storage::watermark::Watermark;

/// The field of the reserved key with the time at which the last outbox of an unsharded parent expires.
const OUTBOXES_UNTIL: &[u8] = b"\0outboxes until";

/// Returns true if the cluster of a site may still have the positions that outboxes had before it was sharded.
pub(crate) fn has_inherited_outboxes(site: &Site) -> bool {
    let until = site
        .metadata(OUTBOXES_UNTIL)
        .and_then(|bytes| bytes.first_chunk().copied());
    until.is_some_and(|until| site.now() <= u64::from_be_bytes(until))
}

/// Fails unless each disk has room for the children of all its directories. Once the parents are retired, a lack of
/// space would keep the cluster down.
pub(super) fn check_space(directories: &[SplitDir]) -> Result<(), OfflineError> {
    directories.iter().try_for_each(|SplitDir { path, .. }| {
        let neighbours = directories
            .iter()
            .filter(|other| share_disk(path, &other.path));
        check_disk(
            path,
            neighbours.map(SplitDir::needed_space).sum(),
            "the new ranges",
        )
    })
}

/// A data directory that a split has locked.
pub(super) struct SplitDir {
    pub(super) path: PathBuf,
    /// A random number.
    pub(super) id: u64,
    /// The loaded ranges. There are none if an earlier run has written the children.
    pub(super) parents: Vec<ParentRange>,
    /// The number of ranges after the split.
    to: u16,
    _lock: File,
}

/// A loaded range, or all keys of an unsharded server.
pub(super) struct ParentRange {
    pub(super) path: PathBuf,
    pub(super) number: u16,
    /// The number of ranges, or 0 without sharding.
    pub(super) count: u16,
    pub(super) data: SplitParent<Directory>,
    /// The changes that its shared log has.
    pub(super) in_shared_log: Version,
    /// The size of a snapshot in bytes, and the end of the WAL, before it has caught up.
    snapshot_size: u64,
    loaded_until: u64,
    _lock: File,
}

/// The division of a parent's keys among its children.
struct KeyDivision {
    /// The child of the key in each cell.
    owners: Vec<Option<u16>>,
    /// The time at which the last outbox of an unsharded parent expires.
    outboxes_until: Option<u64>,
    /// A message for the operator.
    note: Option<String>,
}

impl SplitDir {
    /// Locks a directory, and loads its ranges.
    pub(super) fn open(path: &Path, plan: &SplitPlan<'_>) -> Result<Self, SplitError> {
        let to = plan.ranges;
        let lock = File::open(path).map_err(unusable(path))?;
        flock(&lock, FlockOperation::NonBlockingLockExclusive)
            .map_err(|_| OfflineError::Busy(path.to_owned()))?;
        let mut directory = Self {
            path: path.to_owned(),
            id: fastrand::u64(..),
            parents: Vec::new(),
            to,
            _lock: lock,
        };

        let root = DataRoot::read(path).map_err(unusable(path))?;
        if root.interrupted_split() != Some(to) {
            check_finished(path)?;
        }
        if directory.staging().exists() {
            return Ok(directory);
        }

        let count = match Vec::from_iter(root.counts())[..] {
            [] => return Err(OfflineError::NoDataDirectory(path.to_owned()).into()),
            [count] => count,
            _ => return Err(SplitError::Mixed(path.to_owned())),
        };
        if !(1..=MAX_RANGES).contains(&to) {
            return Err(SplitError::OutOfRange);
        }
        if !to.is_multiple_of(count.max(1)) {
            return Err(SplitError::NoMultiple(count.max(1)));
        }

        let ranges = match count {
            0 => vec![(0, path.to_owned())],
            _ if count == to => Vec::new(),
            _ => root
                .ranges()
                .into_iter()
                .map(|number| (number, path.join(directory_name(number, count))))
                .collect(),
        };
        if !directory.unfinished().exists() {
            check_fetched(&ranges)?;
        }

        let progress = |done| {
            (plan.progress)(format!(
                "loading {}: {done} of {} ranges",
                path.display(),
                ranges.len()
            ));
        };
        directory.parents = map_in_parallel(&ranges, &progress, |(number, path)| {
            ParentRange::load(path.clone(), *number, count)
        })?;

        if plan.config.shared_log.is_none()
            && directory
                .members()
                .any(|parent| parent.data.uses_shared_log())
        {
            return Err(SplitError::NeedsLog(path.to_owned()));
        }
        Ok(directory)
    }

    /// Writes the children of all parents. Call [`Self::begin`] first.
    pub(super) fn write_children(
        &mut self,
        plan: &SplitPlan<'_>,
        notes: &mut Vec<String>,
    ) -> Result<(), SplitError> {
        debug_assert!(!self.needs_agreement(), "the members have not agreed");
        for parent in &mut self.parents {
            if parent.is_member()
                && !is_original(&Directory(parent.path.clone())).map_err(unusable(&parent.path))?
            {
                let path = self.path.display();
                notes.push(format!(
                    "`{path}` is a copy, which owns no units of stocks: if the original never runs again, run `quipu \
                     restore --moved --data {}`",
                    shell_quote(&path)
                ));
            }
            if !parent.data.uses_shared_log() && !parent.data.others().is_empty() {
                notes.push(
                    "sharded sites replicate through NATS: replace --peer with --shared-log"
                        .to_owned(),
                );
            }
            parent.data.seal();
        }

        let to = self.to;
        let divisions = map_in_parallel(&self.parents, &|_| {}, |parent| Ok(parent.divide(to)))?;
        let mut all = Vec::new();
        for (parent, division) in self.parents.iter().zip(&divisions) {
            all.extend(
                children(parent.number, parent.count, to)
                    .map(|number| (parent, division, Range { number, count: to })),
            );
        }
        notes.extend(divisions.iter().find_map(|division| division.note.clone()));

        let root = self.unfinished();
        let progress = |done| {
            (plan.progress)(format!(
                "writing {}: {done} of {} ranges",
                self.path.display(),
                all.len()
            ));
        };
        map_in_parallel(&all, &progress, |(parent, division, child)| {
            parent.write_child(&root, *child, division)
        })
        .map(drop)
    }

    /// Switches to the children, deletes the parents, and returns the ranges of the directory.
    pub(super) fn finish(self) -> Result<Vec<u16>, SplitError> {
        let root = self
            .replace_parents()
            .and_then(|()| give_to_owner(&self.path, &is_written))
            .and_then(|()| DataRoot::read(&self.path));
        let ranges = root.map_err(unusable(&self.path))?.ranges();

        debug_assert!(
            self.parents.is_empty() || self.children().eq(ranges.iter().copied()),
            "the children must have exactly the slots of their parents"
        );

        // Freeing each key takes long, and the process ends anyway.
        self.parents
            .into_iter()
            .for_each(|parent| std::mem::forget(parent.data));
        Ok(ranges.into_iter().collect())
    }

    /// Records that the members have agreed. From now on, no server starts with the parents.
    pub(super) fn begin(&self) -> Result<(), SplitError> {
        if self.parents.is_empty() {
            return Ok(());
        }
        let failed = unusable(&self.path);
        fs::create_dir_all(self.unfinished()).map_err(failed)?;
        Directory(self.path.clone()).sync().map_err(failed)
    }

    pub(super) fn needs_agreement(&self) -> bool {
        self.members().next().is_some() && !self.unfinished().exists()
    }

    /// Returns the parents, unless they are those of a witness.
    pub(super) fn members(&self) -> impl Iterator<Item = &ParentRange> {
        self.parents.iter().filter(|parent| parent.is_member())
    }

    pub(super) fn reports(&self) -> impl Iterator<Item = MemberReport> {
        self.members().map(|parent| {
            let data = &parent.data;
            let version = data.version();
            MemberReport {
                directory: self.id,
                range: parent.number,
                siblings: self.parents.iter().map(|parent| parent.number).collect(),
                counts: (parent.count, self.to),
                cluster: data.cluster(),
                site: data.store().id().node.to_string(),
                others: data.others().iter().map(ToString::to_string).collect(),
                version: version.encode(),
                is_complete: version.includes(&parent.in_shared_log)
                    && !data.has_unapplied_writes(),
            }
        })
    }

    /// Returns the numbers of the children, ascending.
    fn children(&self) -> impl Iterator<Item = u16> {
        self.parents
            .iter()
            .flat_map(|parent| children(parent.number, parent.count, self.to))
    }

    /// Estimates the size of the children in bytes. It is 0 for an interrupted split, which can only continue.
    fn needed_space(&self) -> u64 {
        if self.unfinished().exists() {
            return 0;
        }
        let size_of = |parent: &ParentRange| {
            let store = parent.data.store();
            let metadata = store
                .reserved_pairs()
                .map(|(field, value)| field.len() + value.len());
            let of_each =
                SHARD_OVERHEAD + (store.snapshot_head().len() + metadata.sum::<usize>()) as u64;
            // Pending frames go to the WAL and to the children.
            let received =
                parent.data.wal_end() - parent.loaded_until + 2 * parent.data.pending_bytes();
            parent.snapshot_size + received + of_each * u64::from(self.to / parent.count.max(1))
        };
        self.parents.iter().map(size_of).sum()
    }

    fn replace_parents(&self) -> io::Result<()> {
        let files = Directory(self.path.clone());
        let staging = self.staging();
        let root = DataRoot::read(&self.path)?;

        if !self.parents.is_empty() {
            // The numbers in `--hold` are about to mean other slots.
            if self
                .members()
                .any(|parent| parent.count > 0 && parent.data.uses_shared_log())
            {
                root.mark_assigned()?;
            }
            Directory(self.unfinished()).sync()?;
            fs::rename(self.unfinished(), &staging)?;
            files.sync()?;
        }
        if !staging.exists() {
            return Ok(());
        }

        for name in Directory(staging.clone()).list()? {
            fs::rename(staging.join(&name), self.path.join(&name))?;
        }
        for name in &root.names {
            match parse_directory_name(name) {
                Some((_, count)) if count != self.to => fs::remove_dir_all(self.path.join(name))?,
                None if is_file_of_shard(name) && self.path.join(name).is_file() => {
                    files.remove(name)?;
                }
                _ => {}
            }
        }

        files.sync()?;
        fs::remove_dir(staging)?;
        files.sync()
    }

    fn staging(&self) -> PathBuf {
        self.path.join(format!("{SPLIT_PREFIX}{}", self.to))
    }

    fn unfinished(&self) -> PathBuf {
        self.staging().with_extension(UNFINISHED)
    }
}

impl ParentRange {
    fn load(path: PathBuf, number: u16, count: u16) -> Result<Self, SplitError> {
        let lock = lock(&path)?;
        let files = Directory(path.clone());
        let data = MemoryLimit::of_machine().load(&files, &path, |reader| {
            SplitParent::load(files.clone(), reader, fastrand::u64(1..))
        })?;

        if data.cluster() == 0
            || path.join(ORPHANS).exists()
            || Watermark::read(&path) > data.wal_end()
        {
            return Err(SplitError::Unsettled(path));
        }

        Ok(Self {
            path,
            number,
            count,
            snapshot_size: snapshot_size(data.store()),
            loaded_until: data.wal_end(),
            data,
            in_shared_log: Version::default(),
            _lock: lock,
        })
    }

    /// Returns the range, if the keys are sharded.
    pub(super) fn range(&self) -> Option<Range> {
        (self.count > 0).then_some(Range {
            number: self.number,
            count: self.count,
        })
    }

    /// Returns false for a witness, which has only votes.
    pub(super) fn is_member(&self) -> bool {
        self.data.store().reserved_field(WITNESS).is_none()
    }

    /// Writes the directory of a child into `root`.
    fn write_child(
        &self,
        root: &Path,
        Range { number, count: to }: Range,
        division: &KeyDivision,
    ) -> Result<(), SplitError> {
        let name = directory_name(number, to);
        let path = root.join(&name);
        let failed = unusable(&path);
        if path.exists() {
            fs::remove_dir_all(&path).map_err(failed)?;
        }
        fs::create_dir(&path).map_err(failed)?;

        let metadata = division
            .outboxes_until
            .map(|time| (OUTBOXES_UNTIL, time.to_be_bytes().to_vec()));
        let child = SplitChild {
            owners: &division.owners,
            number,
            cluster: digest(format!("{} {name}", self.data.cluster()).as_bytes()),
            metadata: metadata.as_slice(),
            seed: fastrand::u64(1..),
        };
        self.data
            .write_child(&Directory(path.clone()), &child)
            .map_err(failed)?;
        for name in MOVED_FILES {
            copy_if_present(&self.path, &path, name)?;
        }
        Ok(())
    }

    /// Assigns each key to a child. No key is dropped, even if its slot is not in this range.
    fn divide(&self, to: u16) -> KeyDivision {
        let store = self.data.store();
        let children = children(self.number, self.count, to);
        let child_of = |key: &[u8]| {
            Some(
                Range {
                    number: 0,
                    count: to,
                }
                .of_slot(slot(key))
                .number,
            )
            .filter(|child| children.contains(child))
        };

        let mut owners = vec![None; store.keys.end() as usize];
        let mut misplaced = None;
        let mut outboxes_until = None;
        for key in store.split_keys() {
            let by_slot = child_of(key.key);
            // The sales of a stock can outlive it.
            let by_former_stock = || child_of(key.key.strip_suffix(SOLD_SUFFIX)?);
            let owner = key
                .stock
                .and_then(child_of)
                .or(by_slot)
                .or_else(by_former_stock);
            owners[key.cell as usize] = owner.or(Some(children.start));

            if key.is_visible && by_slot.is_some() && owner != by_slot {
                misplaced = Some(key.key);
            }
            if self.count == 0 && key.key.starts_with(OUTBOX_PREFIX.as_bytes()) {
                outboxes_until = outboxes_until.max(self.expiry_of(key.key));
            }
        }

        debug_assert!(
            owners
                .iter()
                .flatten()
                .all(|owner| children.contains(owner)),
            "a key would be dropped"
        );

        let note = misplaced.map(|key| {
            format!(
                "counters such as `{}` stay with their stock, so retried sales count once; GET finds them only if the \
                 stock's name has a hash tag",
                key.escape_ascii()
            )
        });
        KeyDivision {
            owners,
            outboxes_until,
            note,
        }
    }

    /// Returns the time at which a key of database 0 expires, if it exists.
    fn expiry_of(&self, key: &[u8]) -> Option<u64> {
        let store = self.data.store();
        match store.ttl(&store.database(0).ok()?.name_of(key)) {
            Ttl::Missing => None,
            Ttl::Never => Some(u64::MAX),
            Ttl::Until(time) => Some(time),
        }
    }
}

/// Fails if a server was still fetching one of these ranges. Its children would pass for complete.
fn check_fetched(ranges: &[(u16, PathBuf)]) -> Result<(), OfflineError> {
    match ranges.iter().find(|(_, path)| is_fetching(path)) {
        Some((_, path)) => Err(OfflineError::PartlyFetched(path.clone())),
        None => Ok(()),
    }
}

/// Returns true for a file that an unsharded server keeps in its data directory. The operator's files stay.
fn is_file_of_shard(name: &str) -> bool {
    let is_watermark = name
        .strip_prefix("synced-")
        .is_some_and(|rest| rest.parse::<u64>().is_ok());
    is_written(name) && name != ASSIGNED
        || is_watermark
        || matches!(name, "lock" | "absent" | "reserve" | "folder-outdated")
}
