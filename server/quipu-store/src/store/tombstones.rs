//! The tombstones of removed counters, which make a merge of two snapshots exact.
//!
//! A counter stores one growing *sum* for each incarnation. Suppose that Oslo's sum is 1,000 when Paris deletes the
//! counter, and that Oslo concurrently adds 1. Oslo's frame says "1,001, of which 1 is new", but its snapshot says only
//! "1,001". Paris therefore keeps a *tombstone*: Oslo's sum was removed up to this change, where it was 1,000. A merge
//! applies the tombstones of both sides, as it would have applied the frames of the removals.
//!
//! A tombstone is needed only while some site may have a longer version of the sum, and lack the removal. It usually
//! lives until the next heartbeat of the sum's author. An absent author adds no sums here, so its tombstones are
//! limited by the counters that existed when it left. Each takes about 24 bytes, and the name of its field.
//!
//! Nobody waits for the old directory of a replaced site, which counts as lost. If it returns after all, the removal
//! of a sum may have left no tombstone. A merge then removes the whole sum: the increments that only this directory
//! had stay lost, and no others return.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use quipu_crdt::{NodeName, ReplicaId};
use serde::{Deserialize, Serialize};
use serde_bytes::Bytes;
use xxhash_rust::xxh3::xxh3_128;

use super::sums::{OwnedIncrements, SumReader};
use super::{RETURN_WINDOW_MS, Store};
use crate::causal::{Author, Dot, History, Version};
use crate::collections::Either;
use crate::keyspace::{Content, Keyspace, Object};
use crate::types::Change;
use crate::types::packed_sums::PackedSums;
use crate::types::raft_group::ELECTED;
use crate::types::removed_sum::{Place, RemovedSum, removed_sums};

/// The size from which a batch takes no more tombstones, in bytes. A batch is freed as a whole, so one that kept
/// growing would never be freed.
const BATCH_BYTES: usize = 4096;

/// The hash of a stored name. With the name itself, evicting a counter would free almost no memory.
type NameDigest = [u8; 16];

/// A removed prefix of one sum.
#[derive(Serialize, Deserialize)]
struct Tombstone<'a> {
    key: NameDigest,
    #[serde(borrow)]
    sum: RemovedSum<'a>,
}

impl Tombstone<'_> {
    fn appended_to(&self, bytes: Vec<u8>) -> Vec<u8> {
        postcard::serialize_with_flavor(self, bytes).expect("a vector has room")
    }
}

/// Tombstones that one incarnation has made for the sums of another.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Batch {
    /// The author of the sums.
    of: ReplicaId,
    /// The latest of the removals.
    removal: (ReplicaId, u64),
    /// The time at which that removal was applied, in milliseconds since 1970.
    time: u64,
    /// The encoded tombstones.
    #[serde(with = "serde_bytes")]
    bytes: Vec<u8>,
    /// If this is set, the bytes are [`PackedSums`] instead. They are removed from this key, up to this change number.
    /// Most batches are freed before a snapshot needs their tombstones.
    #[serde(skip)]
    packed: Option<(NameDigest, u64)>,
}

impl Batch {
    /// Returns true if all of the bytes can be decoded.
    pub(super) fn is_valid(&self) -> bool {
        self.decode().all(|tombstone| tombstone.is_ok())
    }

    fn decode(&self) -> impl Iterator<Item = Result<Tombstone<'_>, Malformed>> {
        let Some((key, until)) = self.packed else {
            return Either::Small(decode_all(&self.bytes));
        };

        let tombstone = move |(place, total)| Tombstone {
            key,
            sum: RemovedSum {
                place,
                until,
                total,
            },
        };
        Either::Large(PackedSums::new(&self.bytes).iter().map(tombstone).map(Ok))
    }

    /// Returns the batch as a snapshot stores it.
    fn unpacked(&self) -> Cow<'_, Self> {
        if self.packed.is_none() {
            return Cow::Borrowed(self);
        }

        let tombstones = self.decode().flatten();
        Cow::Owned(Self {
            bytes: tombstones.fold(Vec::new(), |bytes, it| it.appended_to(bytes)),
            packed: None,
            ..*self
        })
    }
}

/// All tombstones of a store.
#[derive(Default)]
pub(super) struct Tombstones {
    /// The batches by serial number, which lets a snapshot copy them while they change.
    batches: BTreeMap<u64, Batch>,
    next_serial: u64,
}

impl Tombstones {
    /// Adds the tombstones for the sums that a change removes.
    #[inline]
    pub(super) fn record(
        &mut self,
        change: &Change<'_>,
        author: &Author<'_>,
        history: &History,
        now: u64,
    ) {
        if let Change::ClearMaps { key, seen } = change {
            return self.add_packed(key, seen, author, history, now);
        }
        removed_sums(change, author, history, &mut |of, sum| {
            self.add(change.key(), of, sum, history.wire_id(author.dot), now);
        });
    }

    /// Adds batches of a snapshot.
    pub(super) fn extend(&mut self, batches: impl IntoIterator<Item = Batch>) {
        for batch in batches {
            self.batches.insert(self.next_serial, batch);
            self.next_serial += 1;
        }
    }

    /// Adds the tombstones of another store, except those of the removals that this store has applied itself.
    pub(super) fn merge(&mut self, other: &Self, history: &History) {
        let batches = other.batches.values();
        self.extend(
            batches
                .filter(|batch| !history.knows(batch.removal))
                .cloned(),
        );
    }

    /// Returns the serial number of the next batch.
    pub(super) const fn end(&self) -> u64 {
        self.next_serial
    }

    /// Returns about `room` bytes of batches for a snapshot, and the serial number of the first that does not fit.
    pub(super) fn chunk(
        &self,
        serials: Range<u64>,
        mut room: usize,
    ) -> (Vec<Cow<'_, Batch>>, Option<u64>) {
        let mut taken = Vec::new();
        for (serial, batch) in self.batches.range(serials) {
            if room == 0 {
                return (taken, Some(*serial));
            }

            let batch = batch.unpacked();
            room = room.saturating_sub(batch.bytes.len());
            taken.push(batch);
        }
        (taken, None)
    }

    /// Returns true if all batches can be decoded.
    pub(super) fn are_valid(&self) -> bool {
        self.batches.values().all(Batch::is_valid)
    }

    /// Decodes all tombstones, for a merge.
    pub(super) fn by_key(&self) -> TombstonesByKey<'_> {
        let mut all = Vec::new();
        for batch in self.batches.values() {
            debug_assert!(batch.is_valid(), "a merge would overlook tombstones");
            all.extend(batch.decode().flatten().map(|one| (&batch.of, one)));
        }
        // The sort is stable, because a removal lists the latest sum of an incarnation first.
        all.sort_by_key(|(_, tombstone)| tombstone.key);
        TombstonesByKey(all)
    }

    fn add_packed(
        &mut self,
        key: &[u8],
        seen: &[(ReplicaId, PackedSums<'_>)],
        author: &Author<'_>,
        history: &History,
        time: u64,
    ) {
        let key = hash(key);
        self.extend(seen.iter().map(|&(of, sums)| Batch {
            of,
            removal: history.wire_id(author.dot),
            time,
            bytes: sums.bytes().to_vec(),
            packed: Some((key, history.find(of).map_or(0, |of| author.seen_of(of)))),
        }));
    }

    /// Adds the tombstone for one sum of the incarnation `of`.
    pub(super) fn add(
        &mut self,
        key: &[u8],
        of: ReplicaId,
        sum: RemovedSum<'_>,
        removal: (ReplicaId, u64),
        time: u64,
    ) {
        // A site with a later increment of the same incarnation has the removal too.
        if of == removal.0 {
            return;
        }

        let tombstone = Tombstone {
            key: hash(key),
            sum,
        };

        let mut batches = self.batches.values_mut();
        let latest = batches.rfind(|batch| batch.of == of && batch.removal.0 == removal.0);
        let has_room =
            |batch: &&mut Batch| batch.packed.is_none() && batch.bytes.len() < BATCH_BYTES;
        let Some(batch) = latest.filter(has_room) else {
            return self.extend([Batch {
                of,
                removal,
                time,
                bytes: tombstone.appended_to(Vec::new()),
                packed: None,
            }]);
        };

        // After a snapshot, frames can repeat earlier removals.
        batch.removal = batch.removal.max(removal);
        batch.time = batch.time.max(time);
        batch.bytes = tombstone.appended_to(std::mem::take(&mut batch.bytes));
        if batch.bytes.len() >= BATCH_BYTES {
            batch.bytes.shrink_to_fit();
        }
    }
}

/// Tombstones that are sorted by key, each with the author of its sum.
pub(super) struct TombstonesByKey<'a>(Vec<(&'a ReplicaId, Tombstone<'a>)>);

impl<'a> TombstonesByKey<'a> {
    /// Repeats the removals of a key on its merged content. Returns false if the key has no tombstone.
    pub(super) fn apply(
        &self,
        key: &[u8],
        object: &mut Object,
        history: &History,
        seed: u64,
    ) -> bool {
        let tombstones = self.of_key(key);
        for (of, tombstone) in tombstones {
            if let Some(of) = history.find(**of) {
                object.remove_sum(of, &tombstone.sum, seed);
            }
        }
        !tombstones.is_empty()
    }

    /// Removes the sums of a merged key that end with one of the increments `revived`, unless they had a tombstone.
    /// Returns true if it has removed any.
    pub(super) fn remove_uncovered(
        &self,
        key: &[u8],
        revived: &BTreeSet<Dot>,
        keys: &mut Keyspace,
        sums: &SumReader<'_>,
        history: &History,
    ) -> bool {
        let Some(content) = keys.content(key).filter(|_| !revived.is_empty()) else {
            return false;
        };
        let whole = WholeSums::of(content, sums, |last| revived.contains(&last));

        let covered = self.of_key(key).iter();
        let covered: BTreeSet<_> = covered.map(|(of, it)| (**of, it.sum.place)).collect();
        let uncovered: Vec<_> = whole
            .iter()
            .filter(|(of, sum)| !covered.contains(&(*of, sum.place)))
            .filter_map(|(of, sum)| Some((history.find(of)?, sum)))
            .collect();

        let seed = keys.seed();
        keys.restore(key, |object| {
            for (of, sum) in &uncovered {
                object.remove_sum(*of, sum, seed);
            }
        });
        !uncovered.is_empty()
    }

    fn of_key(&self, key: &[u8]) -> &[(&'a ReplicaId, Tombstone<'a>)] {
        let key = hash(key);
        let begin = self.0.partition_point(|(_, tombstone)| tombstone.key < key);
        let end = self
            .0
            .partition_point(|(_, tombstone)| tombstone.key <= key);
        &self.0[begin..end]
    }
}

/// Sums of one key that are removed up to their last increment.
struct WholeSums {
    in_scalars: OwnedIncrements,
    in_scores: OwnedIncrements,
}

impl WholeSums {
    /// Copies the sums of other incarnations whose last increment passes `test`.
    fn of(content: Content<'_>, sums: &SumReader<'_>, test: impl Fn(Dot) -> bool) -> Self {
        Self {
            in_scalars: sums.in_scalars(content, &test),
            in_scores: sums.in_scores(content, &test),
        }
    }

    /// Returns each sum with its author.
    fn iter(&self) -> impl Iterator<Item = (ReplicaId, RemovedSum<'_>)> {
        let in_scalars = self
            .in_scalars
            .iter()
            .map(|(field, last, total)| (Place::of(field.as_deref().map(Bytes::new)), last, total));
        let in_scores = self.in_scores.iter().map(|(member, last, total)| {
            let member = Bytes::new(member.as_deref().unwrap_or_default());
            (Place::Score(member), last, total)
        });

        in_scalars
            .chain(in_scores)
            .map(|(place, &(of, until), total)| {
                let total = total.clone();
                let sum = RemovedSum {
                    place,
                    until,
                    total,
                };
                (of, sum)
            })
    }
}

impl Store {
    /// Returns the size of the tombstones, in bytes.
    pub fn tombstone_bytes(&self) -> usize {
        let batches = self.tombstones.batches.values();
        batches.map(|batch| batch.bytes.len()).sum()
    }

    /// Frees the tombstones that no merge can need. `others` are the other members, and all of them have reported
    /// `known_by_all`. `reported_by` returns the report of a running incarnation. This store must have every change that
    /// the sites had at their reports.
    pub fn free_tombstones<'a>(
        &mut self,
        others: &[NodeName],
        known_by_all: &Version,
        reported_by: impl Fn(ReplicaId) -> Option<&'a Version>,
    ) {
        debug_assert!(
            self.knows(known_by_all),
            "an increment that needs a tombstone may still arrive"
        );

        let me = self.id();
        let is_member = |site| site == me.node || site == ELECTED.into() || others.contains(&site);
        let known_by_all = &self.seen_by_former_members(others, known_by_all);

        let history = &self.history;
        let mut batches = std::mem::take(&mut self.tombstones.batches);
        batches.retain(|_, batch| {
            let (remover, number) = batch.removal;
            let has_removal = |version: &Version| version.of(remover) >= number;

            // All further increments of the author then depend on the removal.
            let removal = history.known_dot(batch.removal);
            let is_seen_by_author = removal.is_some_and(|removal| {
                batch.of == me
                    || history.has_seen(batch.of, removal)
                    || reported_by(batch.of).is_some_and(has_removal)
            });

            // An author that has ended reports nothing, and any site may be the only one with its last increments.
            let awaits_author = !is_member(batch.of.node)
                && self.standing(batch.of.node).is_none()
                && self.now < batch.time.saturating_add(RETURN_WINDOW_MS);
            let is_seen_by_all = has_removal(known_by_all) && !awaits_author;
            let is_needed = !is_seen_by_author && !is_seen_by_all;
            debug_assert!(
                is_needed || removal.is_some(),
                "the tombstones of an unknown removal are freed"
            );
            is_needed
        });
        self.tombstones.batches = batches;
    }

    /// Frees all tombstones, at a site whose data is never merged.
    pub fn clear_tombstones(&mut self) {
        self.tombstones.batches.clear();
    }

    /// Adds the tombstones of a flush, before it removes the keys. A flush lists no sums, so this reads all keys,
    /// unless no other site has ever written.
    pub(super) fn record_flushed_sums(&mut self, author: &Author<'_>) {
        let site = self.id().node;
        if self.draft.is_on() || self.history.ids().iter().all(|id| id.node == site) {
            return;
        }

        let removal = self.history.wire_id(author.dot);
        let mut tombstones = std::mem::take(&mut self.tombstones);
        let sums = self.sums();
        // The frames that the author had not seen are applied again, and then record their own removed prefixes.
        let is_removed = |last| author.has_seen(last);

        for (key, content) in self.keys.iter() {
            for (of, sum) in WholeSums::of(content, &sums, is_removed).iter() {
                tombstones.add(key, of, sum, removal, self.now);
            }
        }
        self.tombstones = tombstones;
    }
}

type Malformed = postcard::DeserializerError<postcard::UnexpectedEnd, std::convert::Infallible>;

/// Decodes consecutive tombstones, up to the end of the bytes or the first error.
fn decode_all(mut rest: &[u8]) -> impl Iterator<Item = Result<Tombstone<'_>, Malformed>> {
    std::iter::from_fn(move || {
        let bytes = Some(std::mem::take(&mut rest)).filter(|bytes| !bytes.is_empty())?;
        Some(postcard::take_from_bytes(bytes).map(|(tombstone, after)| {
            rest = after;
            tombstone
        }))
    })
}

fn hash(key: &[u8]) -> NameDigest {
    xxh3_128(key).to_le_bytes()
}
