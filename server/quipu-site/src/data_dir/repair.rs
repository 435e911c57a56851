//! `quipu repair`: copies the valid records of a corrupt data directory into a new one, and reports what is lost.
//!
//! The unit of loss is a record, because only its checksum shows what is right. A record of the WAL has the writes of
//! one commit, and one of a snapshot up to 256 kB of keys.
//!
//! | damage | result of `--alone` | listed keys |
//! |---|---|---|
//! | in the WAL before an intact snapshot | Nothing is lost. | none |
//! | in the snapshot, while the WAL has every write | Nothing is lost. | none |
//! | in the snapshot otherwise | The record's keys have only the writes that are in the WAL. | those keys |
//! | in the snapshot's first record otherwise | The other records stay. The consistency modes are lost. | all |
//! | in the WAL after the snapshot | The record's writes are lost. | its readable keys, and separately all others |
//!
//! A repair needs memory for the snapshot's file, and with `--alone` for up to two copies of the data as well.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::num::NonZeroU64;

use quipu_crdt::{Lattice, ReplicaId};
use quipu_store::{ChunkKeys, FORMAT, Frame, RESERVED, Receipt, Store, Version, keys_of};

use super::damage::{next_chunk, next_frame, read_around_errors};
use super::intact_keys::IntactKeys;
use super::manifest::{Manifest, file_name};
use super::record::{HEAD, first_record, parse_header, without_padding};
use super::snapshot_end::Progress;
use super::{DataDirWriter, File, Files, OpenError, distance, read_name, write_name};
use crate::settings::Settings;
use crate::site::Site;

/// The result of a repair.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Repaired {
    /// Number of valid records.
    pub records: u64,
    /// The parts that are lost.
    pub lost: Vec<Lost>,
    /// True if the snapshot is missing or corrupt, so data before the WAL may be lost.
    pub lacks_snapshot: bool,
    /// True if the WAL is known to have every change of the corrupt snapshot. Only for a site that continues alone.
    pub is_snapshot_rebuilt: bool,
    /// True if the manifest is missing or corrupt, so a truncated WAL cannot be detected.
    pub lacks_manifest: bool,
    /// The keys that are probably wrong or missing. Only for a site that continues alone.
    pub keys: BTreeSet<Vec<u8>>,
    /// The other recovered keys that lost changes may have affected. A recovered key in neither list is right.
    pub doubtful_keys: BTreeSet<Vec<u8>>,
}

/// A part of a file that is lost. Both offsets are 0 for a missing WAL segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lost {
    /// The file.
    pub file: String,
    /// The first lost byte.
    pub from: u64,
    /// The next valid byte, or the end of the file. For a truncated WAL segment, the length that it should have.
    pub until: u64,
}

/// Copies the valid data of a corrupt directory into an empty one, and calls `progress` with each file's name. `name`
/// overrides the stored name of the site. The WAL should reach at least the position `synced`.
///
/// A member of a cluster gets what is missing from the other sites. With `alone`, the site continues without
/// them: it writes as this new incarnation, and creates a new cluster.
pub fn repair<F: Files>(
    from: &F,
    to: &F,
    synced: u64,
    name: Option<&str>,
    alone: Option<ReplicaId>,
    mut progress: impl FnMut(&str),
) -> Result<Repaired, OpenError> {
    let failed = |error| OpenError::File("folder".to_owned(), error);
    let stored_name = if name.is_some() {
        None
    } else {
        read_name(from)?
    };
    let name = name
        .map(str::to_owned)
        .or(stored_name)
        .ok_or_else(|| OpenError::Missing("site".to_owned()))?;

    let found = Manifest::from_files(from).map_err(failed)?;
    let mut expected = Manifest::read(from).unwrap_or_default();
    let lacks_manifest = expected == Manifest::default();
    expected.synced = expected.synced.max(synced);
    let mut repair = Repair {
        from,
        to,
        found: &found,
        expected: &expected,
        report: Repaired::default(),
        has_unknown_loss: false,
    };
    repair.report.lacks_manifest = lacks_manifest;
    repair
        .report
        .lost
        .extend(expected.missing_segments(&found).map(|file| Lost {
            file,
            from: 0,
            until: 0,
        }));
    let begins_late = found.snapshot.is_none() && found.segments.first() > Some(&0);
    repair.report.lacks_snapshot =
        expected.lacks_snapshot || expected.snapshot > found.snapshot || begins_late;

    match alone {
        None => repair.salvage(&mut progress).map_err(failed)?,
        Some(me) => repair.recover_alone(me, &mut progress).map_err(failed)?,
    }

    write_name(to, &name).map_err(failed)?;
    Ok(repair.report)
}

struct Repair<'a, F> {
    from: &'a F,
    to: &'a F,
    /// The files that are there.
    found: &'a Manifest,
    /// The files that must be there.
    expected: &'a Manifest,
    report: Repaired,
    /// True if changes are lost that may have affected any key.
    has_unknown_loss: bool,
}

impl<F: Files> Repair<'_, F> {
    /// Copies the WAL's valid records, and the snapshot only if it is intact. Positions in the new WAL begin at 0.
    fn salvage(&mut self, progress: &mut impl FnMut(&str)) -> io::Result<()> {
        let Self { to, found, .. } = *self;
        let mut dir_writer = DataDirWriter::new(to.clone(), None);
        let mut snapshot = None;
        if let Some(position) = found.snapshot {
            progress(&file_name("copy", position));
            dir_writer.begin_snapshot();
            let is_whole = self
                .read_snapshot(position, |part| {
                    if let Part::Head(bytes) | Part::Chunk(bytes) = part {
                        dir_writer.add_part(&bytes.into());
                    }
                })
                .unwrap_or(false);
            if is_whole {
                snapshot = Some(position);
            } else {
                self.report.lacks_snapshot = true;
            }
        }

        let mut end = 0;
        let mut last_snapshot = None;
        let mut segments = Vec::new();
        for (index, base) in found.segments.iter().enumerate() {
            progress(&file_name("log", *base));
            let file = to.create(&file_name("log", end))?;
            segments.push(end);

            for (at, record) in self.read_wal(index)?.records {
                if snapshot.is_some_and(|snapshot| snapshot <= base + at) {
                    last_snapshot.get_or_insert(end);
                }
                let record = super::record(&record);
                file.append(&record)?;
                end += record.len() as u64;
            }
            file.sync()?;
        }

        if snapshot.is_some()
            && dir_writer
                .end_snapshot(last_snapshot.unwrap_or(end))
                .is_none()
        {
            return Err(io::Error::other("the snapshot cannot be written"));
        }
        if self.report.lacks_snapshot {
            dir_writer.lose_snapshot();
        }
        to.sync()?;
        dir_writer.write_manifest(&segments, end)
    }

    /// Applies all valid records to a store, skips what is lost, and saves the result as the snapshot of a new cluster.
    fn recover_alone(&mut self, me: ReplicaId, progress: &mut impl FnMut(&str)) -> io::Result<()> {
        let seed = me.incarnation;
        let restored = self.load_snapshot(me, None, progress)?;
        let snapshot_version = restored.as_ref().map(Store::version);
        let store = restored.unwrap_or_else(|| Store::new(me, seed));
        let mut replayed = self.replay_wal(store, progress)?;

        if self.report.lacks_snapshot {
            match snapshot_version {
                Some(version) => replayed = self.rebuild_lost_keys(replayed, &version, progress)?,
                None => replayed = self.recover_without_head(replayed, progress)?,
            }
        }

        // An earlier repair can have left a gap without damaged bytes.
        self.has_unknown_loss |= replayed.has_gap && self.report.lost.is_empty();
        let store = replayed.store;
        self.list_doubtful_keys(&store);

        let settings = Settings {
            cluster: NonZeroU64::new(seed),
            format: store.format(),
            ..Settings::new("")
        };
        let mut site = Site::open(store.into(), settings, seed);
        site.leave(seed.max(1));

        // The snapshot has these changes.
        site.store.take_frames().for_each(drop);
        let mut dir_writer = DataDirWriter::new(self.to.clone(), None);
        dir_writer.save_store(&site.store, 0)?;
        dir_writer.write_manifest(&[], 0)
    }

    /// Completes the report's lists of keys.
    fn list_doubtful_keys(&mut self, store: &Store) {
        let Self {
            found, expected, ..
        } = *self;
        let ends = expected.segments.iter().copied().skip(1).chain([u64::MAX]);
        for (base, end) in expected.segments.iter().zip(ends) {
            self.has_unknown_loss |= !found.segments.contains(base) && !self.is_covered(end);
        }

        let report = &mut self.report;
        report.keys.remove(RESERVED);
        if self.has_unknown_loss {
            let is_doubtful = |key: &Vec<u8>| key != RESERVED && !report.keys.contains(key);
            report.doubtful_keys = store.names().into_iter().filter(is_doubtful).collect();
        }
    }

    /// Returns a repair that reads a damaged snapshot and the WAL again. Their records and losses must count only once.
    fn again(&self) -> Self {
        Self {
            report: Repaired {
                lacks_snapshot: true,
                ..Repaired::default()
            },
            has_unknown_loss: false,
            ..*self
        }
    }

    /// Adds the chunks of a snapshot whose head is lost, unless the WAL has all changes. `replayed` has only the WAL.
    fn recover_without_head(
        &mut self,
        mut replayed: Replayed,
        progress: &mut impl FnMut(&str),
    ) -> io::Result<Replayed> {
        if !replayed.has_gap && !replayed.first_changes.is_empty() {
            return Ok(replayed);
        }
        self.report.keys.append(&mut replayed.changed_keys);
        let Some(position) = self.found.snapshot else {
            return Ok(replayed);
        };

        let me = replayed.store.id();
        drop(replayed);
        let mut store = Store::new(me, me.incarnation);
        store.upgrade_format(FORMAT);

        let mut again = self.again();
        let mut latest = BTreeMap::new();
        again.read_snapshot(position, |part| match part {
            Part::Head(_) => {}
            Part::Chunk(chunk) => _ = store.add_chunk_without_head(chunk, &mut latest),
            Part::Gap(bytes) => self.report.keys.extend(readable_names(bytes)),
        })?;

        let mut replayed = again.replay_wal(store, progress)?;
        replayed.store.assume_known(&latest);
        // The head had the homes. Without a cluster's number, the site creates a cluster and becomes its home.
        replayed.store.remove_reserved(b"");
        // It also had the times of writes, which decide whether a TTL applies to them.
        self.has_unknown_loss = true;
        Ok(replayed)
    }

    /// Rebuilds the keys that a damaged snapshot has lost, as far as the WAL has their changes. `replayed` has skipped
    /// the frames up to `snapshot_version`.
    fn rebuild_lost_keys(
        &mut self,
        mut replayed: Replayed,
        snapshot_version: &Version,
        progress: &mut impl FnMut(&str),
    ) -> io::Result<Replayed> {
        let me = replayed.store.id();
        let mut again = self.again();

        if replayed.first_changes.values().all(|first| *first == 1) {
            let from_wal = again.replay_wal(Store::new(me, me.incarnation), progress)?;
            if !from_wal.has_gap && from_wal.store.version().includes(snapshot_version) {
                self.report.is_snapshot_rebuilt = true;
                return Ok(from_wal);
            }
        }

        let mut intact = IntactKeys::default();
        let mut rewound = again
            .load_snapshot(me, Some(&mut intact), progress)?
            .ok_or_else(|| io::Error::other("the snapshot has changed during the repair"))?;
        let intact = intact.into_names();
        let mut keys = std::mem::take(&mut again.report.keys);
        rewound.rewind(&replayed.first_changes);

        // An incomplete WAL could set an intact key back to an older value, so only the other keys are adopted.
        let rebuilt = again.replay_wal(rewound, progress)?.store;
        let store = &mut replayed.store;
        store
            .adopt_keys(rebuilt, &intact)
            .map_err(io::Error::other)?;

        keys.append(&mut replayed.changed_keys);
        keys.extend(store.names());
        self.report.keys.extend(keys.difference(&intact).cloned());
        Ok(replayed)
    }

    /// Restores a store from the valid parts of the snapshot, and on request collects its `intact` keys and reports
    /// the damaged ones. Returns `None` if there is no snapshot, or its head is lost.
    fn load_snapshot(
        &mut self,
        me: ReplicaId,
        mut intact: Option<&mut IntactKeys>,
        progress: &mut impl FnMut(&str),
    ) -> io::Result<Option<Store>> {
        let Some(position) = self.found.snapshot else {
            return Ok(None);
        };
        progress(&file_name("copy", position));

        let mut store = None;
        let mut damaged = Vec::new();
        let is_whole = self.read_snapshot(position, |part| {
            match (part, &mut store) {
                (Part::Head(head), _) => store = Store::restore(me, me.incarnation, head).ok(),
                (Part::Chunk(chunk), Some(store)) => _ = store.add_chunk(chunk),
                _ => {}
            }
            match (part, &mut intact) {
                (Part::Chunk(chunk), Some(intact)) => intact.add_chunk(chunk),
                (Part::Gap(bytes), Some(intact)) => {
                    intact.add_gap();
                    damaged.extend(readable_names(bytes));
                }
                _ => {}
            }
        })?;
        self.report.lacks_snapshot |= !is_whole || store.is_none();
        self.report.keys.extend(damaged);
        Ok(store)
    }

    /// Applies the valid frames of the WAL that a store lacks, and reports the keys that lost frames may affect.
    fn replay_wal(
        &mut self,
        mut store: Store,
        progress: &mut impl FnMut(&str),
    ) -> io::Result<Replayed> {
        let mut first_changes = BTreeMap::new();
        let mut changed_keys = BTreeSet::new();
        let mut has_gap = false;
        let mut lacks_flush = false;

        for (index, base) in self.found.segments.iter().enumerate() {
            progress(&file_name("log", *base));
            let segment = self.read_wal(index)?;
            self.report.keys.extend(segment.lost_keys);
            lacks_flush |= segment.lacks_flush;

            let records = segment.records.into_iter();
            let frames = records.filter_map(|(_, record)| Frame::from_bytes(record).ok());
            // The records of Raft are frames without changes.
            for frame in frames.filter(|frame| frame.first <= frame.last) {
                first_changes
                    .entry(frame.incarnation)
                    .or_insert(frame.first);
                if self.report.lacks_snapshot {
                    changed_keys.extend(keys_of(&frame.bytes).0);
                }

                let mut receipt = store.receive(&frame.bytes);
                if receipt == Ok(Receipt::Early) {
                    has_gap = true;
                    self.report.keys.extend(keys_of(&frame.bytes).0);
                    receipt = store.receive_after_loss(&frame.bytes);
                }
                // The store no longer has the frames that say which keys this FLUSHALL had to keep.
                lacks_flush |= receipt == Ok(Receipt::Forgotten);
            }
        }

        if lacks_flush {
            self.report.keys.extend(store.names());
        }
        Ok(Replayed {
            store,
            first_changes,
            changed_keys,
            has_gap: has_gap || lacks_flush,
        })
    }

    /// Reads the parts of a snapshot. Returns false if some are missing.
    fn read_snapshot(&mut self, position: u64, mut take: impl FnMut(Part<'_>)) -> io::Result<bool> {
        let name = file_name("copy", position);
        let bytes = read_around_errors(&self.from.open(&name)?, F::SECTOR)?;
        let mut at = 0;
        let mut is_whole = true;
        let mut progress = Progress::default();
        while at < bytes.len() {
            if let Some(part) = first_record(&bytes[at..]) {
                if progress.advance(part) {
                    self.report.records += 1;
                    take(if at == 0 {
                        Part::Head(part)
                    } else {
                        Part::Chunk(part)
                    });
                }
                at += HEAD + part.len();
            } else {
                let valid = next_chunk(&bytes, at);
                take(Part::Gap(&bytes[at..valid]));
                is_whole = false;
                self.report.lost.push(Lost {
                    file: name.clone(),
                    from: at as u64,
                    until: valid as u64,
                });
                at = valid;
            }
        }

        if !progress.can_end() {
            take(Part::Gap(&[]));
        }
        Ok(is_whole && progress.can_end())
    }

    /// Returns true if an intact snapshot has all changes before a position of the WAL.
    fn is_covered(&self, position: u64) -> bool {
        !self.report.lacks_snapshot && self.found.snapshot >= Some(position)
    }

    /// Reads the valid records of a file of the WAL, up to the position at which the next one begins.
    fn read_wal(&mut self, index: usize) -> io::Result<Salvaged> {
        let base = self.found.segments[index];
        let name = file_name("log", base);
        let mut bytes = read_around_errors(&self.from.open(&name)?, F::SECTOR)?;
        let listed = self
            .expected
            .segments
            .iter()
            .find(|segment| **segment > base);
        let next = self.found.segments.get(index + 1).or(listed).copied();
        bytes.truncate(next.map_or(bytes.len(), |next| distance(base, next)));
        let lost = |from: usize, until: usize| Lost {
            file: name.clone(),
            from: from as u64,
            until: until as u64,
        };

        let mut salvaged = Salvaged::default();
        let mut at = 0;
        let end = without_padding(&bytes).len();
        while at < end {
            if let Some(record) = first_record(&bytes[at..]) {
                self.report.records += 1;
                salvaged.records.push((at as u64, record.to_vec()));
                at += HEAD + record.len();
            } else {
                // The last record can end with zeros too.
                let announced = parse_header(&bytes[at..]).map(|(length, _)| at + HEAD + length);
                let record_end = announced.filter(|it| *it <= bytes.len()).unwrap_or(0);
                let valid = next_frame(&bytes, at).min(end.max(record_end));
                if !self.is_covered(base + valid as u64) {
                    let damaged = &bytes[at..valid];
                    let (keys, has_flush) = keys_of(damaged.get(HEAD..).unwrap_or_default());
                    // A damaged frame can still decode, with the name of another key.
                    self.has_unknown_loss = true;
                    salvaged.lost_keys.extend(keys);
                    salvaged.lacks_flush |= has_flush;
                }
                self.report.lost.push(lost(at, valid));
                at = valid;
            }
        }

        // The newest file has at least what was synced.
        let min_length = distance(base, next.unwrap_or(self.expected.synced).max(base));
        if at < min_length {
            self.has_unknown_loss |= !self.is_covered(base + min_length as u64);
            self.report.lost.push(lost(at, min_length));
        }
        Ok(salvaged)
    }
}

/// Returns the names of keys that can still be read in the damaged part of a snapshot.
fn readable_names(bytes: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    ChunkKeys::readable_names(bytes)
        .into_iter()
        .map(<[u8]>::to_vec)
}

/// A part of a snapshot file.
#[derive(Clone, Copy)]
enum Part<'a> {
    Head(&'a [u8]),
    Chunk(&'a [u8]),
    /// Corrupt records, or the missing end of the file.
    Gap(&'a [u8]),
}

/// The result of applying the WAL to a store.
struct Replayed {
    store: Store,
    /// The number of each incarnation's first change in the WAL.
    first_changes: BTreeMap<ReplicaId, u64>,
    /// The keys of all frames. They are collected only if the snapshot is missing or corrupt.
    changed_keys: BTreeSet<Vec<u8>>,
    /// True if a frame depends on lost changes, or a `FLUSHALL` could not be applied.
    has_gap: bool,
}

/// The content of a corrupt file of the WAL.
#[derive(Default)]
struct Salvaged {
    /// Valid records, each with its offset in the file.
    records: Vec<(u64, Vec<u8>)>,

    /// The keys that can still be read in lost records.
    lost_keys: Vec<Vec<u8>>,
    /// True if a lost record contained a `FLUSHALL`.
    lacks_flush: bool,
}
