//! The incarnations of sites, and the changes that each incarnation had seen.
//!
//! An **incarnation** is one start of a site. Every start has a new id, so sequence numbers of changes are never
//! reused. Inside the store an incarnation is a site-local 16-bit index. On the wire it is a [`ReplicaId`].
//!
//! A store *knows* the changes that it has applied. The author of a change had *seen* the changes that its store
//! knew when it made the change.
//!
//! The **baseline** of an incarnation is the version that its first frame had seen. Frames are applied in causal
//! order, so a version with any change of an incarnation includes its baseline. Every store remembers
//! the baselines, and messages can omit the entries that they imply.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::OnceLock;

use quipu_crdt::{Lattice, NodeName, ReplicaId};
use serde::{Deserialize, Serialize};

use super::matrix::{Matrix, push_exact};
use super::times::Times;
use super::version::Version;
use crate::buffer::Rope;

/// Index of an incarnation in this store.
pub(crate) type Incarnation = u16;

/// Maximum number of changes of an incarnation that a power cut can lose without a later change getting an
/// earlier [position](History::position).
const MAX_LOST_CHANGES: u64 = 1 << 24;

/// Minimum time between two computations of [`Stable`].
const STABLE_INTERVAL_MS: u64 = 1000;

/// The time without a change after which an incarnation counts as finished, even if its site has not started again.
const FINISHED_AFTER_MS: u64 = 24 * 60 * 60 * 1000;

/// The number of low bits of a [`Dot`] that hold the sequence number. The incarnation is above them.
const NUMBER_BITS: u32 = 48;
const NUMBER_MASK: u64 = (1 << NUMBER_BITS) - 1;

/// The id of a change: its incarnation and its sequence number, packed into 64 bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Dot(NonZeroU64);

impl Dot {
    pub(crate) const MIN: Self = Self(NonZeroU64::MIN);
    pub(crate) const MAX: Self = Self(NonZeroU64::MAX);

    /// The placeholder number of a counter's increments. They get their real number when the frame
    /// is sealed.
    pub(crate) const PENDING: u64 = NUMBER_MASK;

    pub(crate) fn new(incarnation: Incarnation, number: u64) -> Self {
        let packed = u64::from(incarnation) << NUMBER_BITS | (number & NUMBER_MASK);
        Self(NonZeroU64::new(packed).expect("changes are numbered from 1"))
    }

    /// Like [`Self::new`], for a stored number. Only corrupt bytes yield 0, which is read as 1.
    #[inline]
    pub(crate) fn decoded(incarnation: Incarnation, number: u64) -> Self {
        Self::new(incarnation, (number & NUMBER_MASK).max(1))
    }

    pub(crate) const fn incarnation(self) -> Incarnation {
        (self.0.get() >> NUMBER_BITS) as Incarnation
    }

    pub(crate) const fn number(self) -> u64 {
        self.0.get() & NUMBER_MASK
    }

    pub(crate) const fn to_bytes(self) -> [u8; 8] {
        self.0.get().to_le_bytes()
    }

    pub(crate) fn from_bytes(bytes: [u8; 8]) -> Self {
        Self(NonZeroU64::new(u64::from_le_bytes(bytes)).expect("the bytes are those of a dot"))
    }
}

/// The causal metadata of a change that is being applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Author<'a> {
    /// The id of the change.
    pub(crate) dot: Dot,
    /// The number of the latest change that the author had seen of each incarnation, by index.
    pub(crate) seen: &'a [u64],
}

impl Author<'_> {
    /// Returns true if the author had seen a change. Authors have seen all their own earlier changes.
    pub(crate) fn has_seen(&self, dot: Dot) -> bool {
        dot.incarnation() == self.dot.incarnation()
            || dot.number() <= self.seen_of(dot.incarnation())
    }

    /// Returns true if the author had seen every change that this store knows.
    pub(crate) fn has_seen_all(&self, history: &History) -> bool {
        (0..).zip(history.all_known()).all(|(incarnation, known)| {
            incarnation == self.dot.incarnation() || self.seen_of(incarnation) >= *known
        })
    }

    /// Returns the number of changes that this store knows, and that the author had not seen.
    pub(crate) fn unseen_changes(&self, history: &History) -> u64 {
        let known = (0..).zip(history.all_known());
        let others = known.filter(|(incarnation, _)| *incarnation != self.dot.incarnation());
        let unseen = others.map(|(of, known)| known.saturating_sub(self.seen_of(of)));
        unseen.fold(0, u64::saturating_add)
    }

    /// Returns the number of the latest change of `incarnation` that the author had seen, or 0.
    pub(crate) fn seen_of(&self, incarnation: Incarnation) -> u64 {
        self.seen
            .get(usize::from(incarnation))
            .copied()
            .unwrap_or(0)
    }
}

/// A store's version vector, and for each incarnation the version that its latest frame had seen (a matrix clock).
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    /// The id of each incarnation, by index.
    ids: Vec<ReplicaId>,
    /// The inverse of `ids`.
    index: BTreeMap<ReplicaId, Incarnation>,
    matrix: Matrix,
    /// The changes of the finished incarnations, which all versions of this store share.
    finished: OnceLock<Version>,
    /// For each incarnation, its latest change that all later incarnations of its site knew when they started.
    /// `u64::MAX` while there is no later one.
    inherited: Vec<u64>,
    /// The times of changes. Snapshots contain them separately.
    pub(crate) times: Times,
    stable: Stable,
    /// True if a site that this store does not know may have a copy of the content and write to it.
    pub(crate) expects_others: bool,
}

/// The causally stable changes: all other sites had seen them in their latest frames, so all later
/// frames have seen them too.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stable {
    /// True if there are no other sites.
    is_alone: bool,
    /// True if every change is stable, also a later one.
    is_all: bool,
    /// The number of the latest stable change of each incarnation, by index.
    row: Vec<u64>,
    /// A generation counter, incremented whenever `row` changes.
    number: u64,
    /// When this was computed.
    time: u64,
    /// The number of other members at that time.
    members: Option<usize>,
}

impl Stable {
    /// Returns true if there are no other sites.
    pub(crate) const fn is_alone(&self) -> bool {
        self.is_alone
    }

    /// Returns true if every change is stable, because no concurrent one can arrive.
    pub(crate) const fn is_all(&self) -> bool {
        self.is_all
    }

    /// Returns the generation, which changes whenever the set of stable changes does.
    pub(crate) const fn number(&self) -> u64 {
        self.number
    }

    /// Returns true if the change is stable.
    pub(crate) fn has(&self, dot: Dot) -> bool {
        self.is_all
            || self
                .row
                .get(usize::from(dot.incarnation()))
                .is_some_and(|number| dot.number() <= *number)
    }
}

impl History {
    /// Creates the history of a store that writes as `me`, which gets index 0.
    pub(crate) fn new(me: ReplicaId) -> Self {
        let mut history = Self::default();
        history.index_of(me);
        history
    }

    /// Reads what [`Self::encode`] has written, and returns it with the remaining bytes. Returns `None` if its lengths
    /// or numbers are invalid.
    pub(crate) fn decode(bytes: &[u8]) -> Option<(Self, &[u8])> {
        let ((ids, matrix, inherited), rest) = postcard::take_from_bytes(bytes).ok()?;
        Some((Self::from_parts(ids, matrix, inherited)?, rest))
    }

    /// Creates a history from the decoded parts of a snapshot. Returns `None` if their lengths or numbers are invalid.
    pub(crate) fn from_parts(
        ids: Vec<ReplicaId>,
        matrix: Matrix,
        inherited: Vec<u64>,
    ) -> Option<Self> {
        let count = Incarnation::try_from(ids.len()).ok()?;
        let index: BTreeMap<_, _> = ids.iter().copied().zip(0..count).collect();
        if count == Incarnation::MAX || index.len() != ids.len() || inherited.len() != ids.len() {
            return None;
        }

        let mut history = Self {
            ids,
            index,
            matrix: matrix.validated(count)?,
            inherited,
            ..Self::default()
        };
        history.finish_superseded();
        Some(history)
    }

    /// Appends the history to the head of a snapshot, without its times.
    pub(crate) fn encode(&self, head: &mut Rope) {
        head.encode(&(&self.ids, &self.matrix, &self.inherited));
    }

    /// Returns the index for the writer of a restored store, before any key is loaded. It replaces an incarnation
    /// without changes if there is one, so that starts without a write use up no indexes.
    pub(crate) fn index_of_writer(&mut self, me: ReplicaId) -> Incarnation {
        let mut active = self.matrix.active().iter().copied();
        if self.find(me).is_none()
            && let Some(unused) = active.rfind(|at| self.known(*at) == 0)
        {
            let replaced = std::mem::replace(&mut self.ids[usize::from(unused)], me);
            self.index.remove(&replaced);
            self.index.insert(me, unused);
            self.times.clear_row(unused);
        }
        self.index_of(me)
    }

    /// Returns the time of a change, rounded down to its interval in [`Times`], or 0 if it was made in format 4.
    pub(crate) fn time(&self, dot: Dot) -> u64 {
        self.times.of(dot)
    }

    /// Applies [`Times::backdate`] to all changes that `by` had seen in its latest frame: they were made by `time`
    /// at the latest.
    pub(crate) fn backdate_seen(&mut self, by: Incarnation, time: u64) {
        for (incarnation, last) in (0..).zip(self.matrix.latest_row(by).iter()) {
            if *last > 0 {
                self.times.backdate(incarnation, *last, time);
            }
        }
    }

    pub(crate) fn ids(&self) -> &[ReplicaId] {
        &self.ids
    }

    fn incarnations(&self) -> std::ops::Range<Incarnation> {
        0..Incarnation::try_from(self.ids.len()).unwrap_or(Incarnation::MAX)
    }

    pub(crate) fn id(&self, incarnation: Incarnation) -> ReplicaId {
        self.ids[usize::from(incarnation)]
    }

    /// Returns the replica id and the sequence number of a change. Unlike a [`Dot`], they are the same at all
    /// sites.
    pub(crate) fn wire_id(&self, dot: Dot) -> (ReplicaId, u64) {
        (self.id(dot.incarnation()), dot.number())
    }

    /// Returns the index of an incarnation. A new incarnation is added first, which resets [`Stable`].
    pub(crate) fn index_of(&mut self, id: ReplicaId) -> Incarnation {
        if let Some(index) = self.find(id) {
            return index;
        }

        let index = Incarnation::try_from(self.ids.len())
            .expect("a cluster has fewer than 65,536 incarnations");
        push_exact(&mut self.ids, id);
        self.index.insert(id, index);
        self.matrix.add(index);
        push_exact(&mut self.inherited, u64::MAX);

        // Nothing is stable until we learn what the new incarnation has seen.
        self.stable = Stable {
            number: self.stable.number + 1,
            ..Stable::default()
        };
        index
    }

    /// Returns the index of an incarnation, or `None` if it has not been added.
    pub(crate) fn find(&self, id: ReplicaId) -> Option<Incarnation> {
        self.index.get(&id).copied()
    }

    /// Converts a [wire id](Self::wire_id) to a dot. Returns `None` if this store does not know the change. For the
    /// dot of a counter's increments, that happens only with corrupt data.
    pub(crate) fn known_dot(&self, (id, number): (ReplicaId, u64)) -> Option<Dot> {
        let incarnation = self.find(id)?;
        let is_known = (1..=self.known(incarnation)).contains(&number);
        is_known.then(|| Dot::new(incarnation, number))
    }

    /// Returns true if adding the new incarnations among `ids` stays within the limit that
    /// [`Self::decode`] accepts.
    pub(crate) fn has_room_for(&self, ids: &[ReplicaId]) -> bool {
        let fits = |new: usize| self.ids.len() + new < usize::from(Incarnation::MAX);
        fits(ids.len()) || fits(ids.iter().filter(|id| self.find(**id).is_none()).count())
    }

    /// Returns the arrival number of the change that is being applied: how many changes this store knows once it has
    /// applied it. Later arrivals have higher numbers. Depends only on the order of the site's WAL.
    pub(crate) fn arrival_of(&self, dot: Dot) -> u64 {
        self.all_known().iter().sum::<u64>() - self.known(dot.incarnation()) + dot.number()
    }

    /// Returns the number of an incarnation's latest known change.
    pub(crate) fn known(&self, incarnation: Incarnation) -> u64 {
        self.all_known()[usize::from(incarnation)]
    }

    /// Returns the number of the latest known change of an incarnation, or 0.
    pub(crate) fn known_of(&self, id: ReplicaId) -> u64 {
        self.find(id)
            .map_or(0, |incarnation| self.known(incarnation))
    }

    /// Sets the number of an incarnation's latest known change, unless it is higher already.
    pub(crate) fn raise_known(&mut self, incarnation: Incarnation, number: u64) {
        self.set_known(incarnation, self.known(incarnation).max(number));
    }

    pub(crate) fn set_known(&mut self, incarnation: Incarnation, number: u64) {
        self.matrix.set_known(incarnation, number);
    }

    /// Forgets that the changes of an incarnation after `number` are known, and that any author has seen them.
    pub(crate) fn rewind(&mut self, incarnation: Incarnation, number: u64) {
        self.matrix.rewind(incarnation, number);
    }

    /// Returns the number of each incarnation's latest known change, by index.
    pub(crate) fn all_known(&self) -> &[u64] {
        self.matrix.known()
    }

    /// Returns the latest change numbers that `incarnation` had seen in its latest frame, by index.
    pub(crate) fn seen_by(&self, incarnation: Incarnation) -> Cow<'_, [u64]> {
        self.matrix.latest_row(incarnation)
    }

    /// Adds the dependencies in a frame's header to `row`, the changes that its author had seen before. `first` is the
    /// number of the frame's first change.
    pub(crate) fn add_seen(&self, row: &mut Vec<u64>, first: u64, seen: &[(ReplicaId, u64)]) {
        row.resize(self.ids.len(), 0);
        if first == 1 {
            join_rows(row, &self.baselines_of(seen.iter().copied()));
        }

        for (id, number) in seen {
            if let Some(at) = self.find(*id).map(usize::from) {
                row[at] = row[at].max(*number);
            }
        }
    }

    /// Updates `inherited` at the first frame of an incarnation, from the changes that the frame had seen of the
    /// other incarnations of its site.
    fn record_first_frame(&mut self, incarnation: Incarnation) {
        for other in self.incarnations() {
            if other == incarnation
                || self.known(other) == 0
                || !self.are_of_one_site(incarnation, other)
            {
                continue;
            }

            let seen = self.seen_of(incarnation, other);
            let inherited = &mut self.inherited[usize::from(other)];
            *inherited = seen.min(*inherited);
            if seen == 0 {
                // Two copies of the site ran at the same time.
                self.inherited[usize::from(incarnation)] = 0;
            }
        }
    }

    /// Returns true if both incarnations belong to the same site.
    pub(crate) fn are_of_one_site(&self, one: Incarnation, other: Incarnation) -> bool {
        self.id(one).node == self.id(other).node
    }

    /// Returns true if all later incarnations of the change's site knew the change when they started.
    pub(crate) fn is_inherited(&self, dot: Dot) -> bool {
        dot.number() <= self.inherited[usize::from(dot.incarnation())]
    }

    /// Returns the position of a change among the changes of all incarnations of its site. Positions keep
    /// growing across restarts. `me` is the incarnation that this store writes as.
    pub(crate) fn position(&self, dot: Dot, me: Incarnation) -> u64 {
        let incarnation = dot.incarnation();
        let seen: Cow<'_, [u64]> = if incarnation == me {
            self.all_known().into()
        } else {
            self.seen_by(incarnation)
        };

        let predecessors = (0..).zip(seen.iter()).filter(|(other, seen)| {
            *other != incarnation && **seen > 0 && self.are_of_one_site(incarnation, *other)
        });
        let offset: u64 = predecessors.map(|(_, seen)| seen + MAX_LOST_CHANGES).sum();
        offset + dot.number()
    }

    /// Returns the number of the latest change of `other` that `incarnation` has seen in its latest frame.
    pub(crate) fn seen_of(&self, incarnation: Incarnation, other: Incarnation) -> u64 {
        self.matrix.seen_of(incarnation, other)
    }

    /// Returns true if `by` made the change `dot`, or had seen it in its latest frame.
    pub(crate) fn has_seen(&self, by: ReplicaId, dot: Dot) -> bool {
        let has_seen =
            |by| by == dot.incarnation() || dot.number() <= self.seen_of(by, dot.incarnation());
        self.find(by).is_some_and(has_seen)
    }

    /// Returns the dependencies for the header of the next frame of `by`, which begins with the change `first`: each
    /// other incarnation's latest change, unless the previous frame had seen it or a baseline implies it.
    pub(crate) fn dependencies(&self, by: Incarnation, first: u64) -> Vec<(ReplicaId, u64)> {
        let implied = if first == 1 {
            let latest = self.latest_with_baseline(|at| at != by);
            Cow::Owned(
                latest
                    .and_then(|at| self.matrix.first_row(at))
                    .unwrap_or_default(),
            )
        } else {
            self.seen_by(by)
        };

        let newer = self
            .differences_from(&implied)
            .filter(|(at, seen)| *at != by && self.known(*at) > *seen);
        newer.map(|(at, _)| (self.id(at), self.known(at))).collect()
    }

    /// Returns the entries of a row that differ from the known numbers.
    fn differences_from(&self, row: &[u64]) -> impl Iterator<Item = (Incarnation, u64)> {
        // A row nearly always has all changes of the old incarnations, and whole blocks are compared faster.
        const BLOCK: usize = 128;
        let known = self.all_known();
        let blocks = (0..known.len())
            .step_by(BLOCK)
            .map(|begin| begin..known.len().min(begin + BLOCK));

        let differing = blocks.filter(|block| row.get(block.clone()) != known.get(block.clone()));
        differing.flatten().filter_map(|at| {
            let seen = row.get(at).copied().unwrap_or(0);
            (seen != known[at]).then_some((Incarnation::try_from(at).ok()?, seen))
        })
    }

    /// Returns true if this store has applied the change with this [wire id](Self::wire_id).
    pub(crate) fn knows(&self, (id, number): (ReplicaId, u64)) -> bool {
        self.find(id)
            .is_some_and(|incarnation| self.known(incarnation) >= number)
    }

    /// Records the causal dependencies of a frame of `by`: the changes `seen` since its previous frame. `first` is
    /// the number of the frame's first change. Does not mark the frame's own changes as known. `has_baseline` is
    /// false for a frame from before format 8.
    pub(crate) fn record_frame(
        &mut self,
        by: Incarnation,
        first: u64,
        seen: &[(ReplicaId, u64)],
        has_baseline: bool,
    ) {
        for (id, number) in seen {
            let incarnation = self.index_of(*id);
            self.matrix.record_seen(by, incarnation, *number);
        }
        if first > 1 {
            return;
        }

        let mut baseline = Vec::new();
        self.add_seen(&mut baseline, first, seen);
        self.record_row(by, &baseline);
        self.record_first_frame(by);
        self.finish_superseded();
        if has_baseline {
            self.matrix.set_first_row(by, &baseline);
        }
    }

    fn record_row(&mut self, by: Incarnation, row: &[u64]) {
        // In reverse, the row is allocated only once.
        for (incarnation, number) in self.incarnations().zip(row).rev() {
            self.matrix.record_seen(by, incarnation, *number);
        }
    }

    /// Marks the incarnations as finished whose latest change a successor has seen. For one that has long been idle,
    /// such as that of a removed site, any other incarnation counts as a successor.
    fn finish_superseded(&mut self) {
        let active = self.matrix.active();
        let is_superseded = |old: &Incarnation| {
            let is_idle = self.clock(*old).saturating_add(FINISHED_AFTER_MS) < self.times.latest();
            let mut successors = active
                .iter()
                .rev()
                .filter(|new| is_idle || self.are_of_one_site(**new, *old));
            self.known(*old) > 0 && successors.any(|new| self.has_seen_all_of(*new, *old))
        };

        let finished: Vec<_> = active.iter().copied().filter(is_superseded).collect();
        if !finished.is_empty() {
            self.matrix.finish(&finished);
            self.finished.take();
        }
    }

    fn has_seen_all_of(&self, by: Incarnation, other: Incarnation) -> bool {
        by != other && self.seen_of(by, other) >= self.known(other)
    }

    /// Returns true if [`Stable`] was computed within [`STABLE_INTERVAL_MS`], for this number of other members.
    pub(crate) fn is_stable_current(&self, members: usize, now: u64) -> bool {
        now.abs_diff(self.stable.time) < STABLE_INTERVAL_MS && self.stable.members == Some(members)
    }

    /// Recomputes [`Stable`] from what all other sites had seen in their latest frames.
    ///
    /// The other sites are the members `others`, and the `former` ones that may return. `predecessors` has the latest
    /// incarnations of those whose names are in use again. A change is not stable until every site's clock has reached
    /// its time, because a site could still set an expiry that hides part of it. No change beyond `limit` is stable.
    pub(crate) fn update_stable(
        &mut self,
        me: Incarnation,
        others: &[NodeName],
        former: &[NodeName],
        predecessors: &[Incarnation],
        limit: Option<&Version>,
        now: u64,
    ) {
        // Group the incarnations of the other sites by site.
        let clock = |by: Incarnation| self.clock(by);
        let mut sites: BTreeMap<NodeName, Vec<Incarnation>> = others
            .iter()
            .chain(former)
            .map(|name| (*name, Vec::new()))
            .collect();
        sites.remove(&self.id(me).node);
        for (incarnation, id) in (0..).zip(&self.ids) {
            sites
                .entry(id.node)
                .and_modify(|site| site.push(incarnation));
        }
        for site in sites.values_mut() {
            // A successor has seen at least as much as a finished incarnation.
            let latest = site.iter().copied().max_by_key(|by| clock(*by));
            site.retain(|by| self.matrix.is_active(*by) || Some(*by) == latest);
        }

        // A site's progress is the maximum over its incarnations. Take the minimum over all sites.
        let min_over_sites = |progress: &dyn Fn(Incarnation) -> u64| {
            let latest = sites
                .values()
                .map(|site| site.iter().copied().map(progress).max().unwrap_or(0));
            let earlier = predecessors.iter().copied().map(progress);
            latest.chain(earlier).min().unwrap_or(u64::MAX)
        };
        let time = min_over_sites(&clock).min(now);

        let seen = |by: Incarnation, incarnation: Incarnation| {
            if by == incarnation {
                self.known(incarnation)
            } else {
                self.seen_of(by, incarnation)
            }
        };
        let last_stable = |incarnation: Incarnation| {
            let seen_by_all = min_over_sites(&|by| seen(by, incarnation));
            let allowed = limit.map_or(u64::MAX, |limit| limit.of(self.id(incarnation)));
            seen_by_all
                .min(allowed)
                .min(self.times.last_before(incarnation, time))
        };
        let row: Vec<u64> = (0..)
            .zip(&self.ids)
            .map(|(incarnation, _)| last_stable(incarnation))
            .collect();

        let number = self.stable.number + u64::from(row != self.stable.row);
        let is_alone = sites.is_empty() && predecessors.is_empty();
        self.stable = Stable {
            is_alone,
            is_all: is_alone && limit.is_none(),
            row,
            number,
            time: now,
            members: Some(others.len()),
        };
    }

    /// Returns true if there was no other site at the latest [`Self::update_stable`], none has appeared
    /// since, and none is expected.
    pub(crate) const fn is_alone(&self) -> bool {
        self.stable.is_alone && self.stable.row.len() == self.ids.len() && !self.expects_others
    }

    /// Returns the time of an incarnation's latest known change, rounded down.
    pub(crate) fn clock(&self, incarnation: Incarnation) -> u64 {
        self.times
            .of(Dot::new(incarnation, self.known(incarnation).max(1)))
    }

    pub(crate) const fn stable(&self) -> &Stable {
        &self.stable
    }

    /// Returns the number of incarnations of the site of `me` that have written since a time.
    pub(crate) fn starts_since(&self, me: Incarnation, time: u64) -> usize {
        let own = self
            .incarnations()
            .filter(|at| self.are_of_one_site(*at, me));
        own.filter(|at| self.known(*at) > 0 && self.clock(*at) >= time)
            .count()
    }
}

/// Versions and baselines.
impl History {
    /// Returns the version vector of all known changes.
    pub(crate) fn version(&self) -> Version {
        let finished = self.finished.get_or_init(|| {
            let finished = self
                .index
                .iter()
                .filter(|(_, at)| !self.matrix.is_active(**at));
            Version::sharing(finished.map(|(id, at)| (*id, self.known(*at))))
        });

        let mut version = finished.clone();
        for at in self.matrix.active() {
            version.set(self.id(*at), self.known(*at));
        }
        version
    }

    /// Returns the causal frontier: each incarnation's latest change, unless the latest frame of another
    /// incarnation had seen it. That excludes all finished incarnations.
    pub(crate) fn frontier(&self) -> Version {
        let active = self.matrix.active();
        let unseen = active
            .iter()
            .filter(|at| !active.iter().any(|by| self.has_seen_all_of(*by, **at)));
        unseen.map(|at| (self.id(*at), self.known(*at))).collect()
    }

    /// Returns the changes of an incarnation, and those that its latest frame had seen.
    pub(crate) fn version_seen_by(&self, by: Incarnation) -> Version {
        let mut version = self.version_of_row(&self.seen_by(by));
        version.raise(self.id(by), self.known(by));
        version
    }

    /// Returns the baseline of an incarnation, if it is known.
    pub(crate) fn baseline(&self, id: ReplicaId) -> Option<Version> {
        Some(self.version_of_row(&self.matrix.first_row(self.find(id)?)?))
    }

    /// Returns the most recently added incarnation that has a baseline and passes a test.
    pub(crate) fn latest_with_baseline(
        &self,
        test: impl Fn(Incarnation) -> bool,
    ) -> Option<Incarnation> {
        self.incarnations()
            .rfind(|at| self.matrix.has_first_row(*at) && self.known(*at) > 0 && test(*at))
    }

    /// Returns a version together with the known baselines of its incarnations.
    pub(crate) fn with_baselines(&self, version: &Version) -> Version {
        self.version_of_row(&self.baselines_of(version.iter()))
            .joined(version)
    }

    /// Returns the row that has the baselines of the authors of some changes.
    fn baselines_of(&self, changes: impl Iterator<Item = (ReplicaId, u64)>) -> Vec<u64> {
        let mut authors: Vec<_> = changes.filter_map(|(id, _)| self.find(id)).collect();
        authors.sort_unstable();

        let mut row = vec![0; self.ids.len()];
        for author in authors.into_iter().rev() {
            // A baseline with a change of this author includes the author's own baseline.
            if row[usize::from(author)] == 0
                && let Some(baseline) = self.matrix.first_row(author)
            {
                join_rows(&mut row, &baseline);
            }
        }
        row
    }

    fn version_of_row(&self, row: &[u64]) -> Version {
        let mut version = self.version();
        for (at, number) in self.differences_from(row) {
            version.set(self.id(at), number);
        }
        version
    }
}

/// Raises each entry of `row` to that of `other`, which is not longer.
fn join_rows(row: &mut [u64], other: &[u64]) {
    for (ours, theirs) in row.iter_mut().zip(other) {
        *ours = (*ours).max(*theirs);
    }
}

/// The history of a draft. It starts as a clone of the history of its *source*, the site's real store, and is
/// ahead of that only in the changes of `me`.
impl History {
    /// Copies the source's new incarnations, and the times of its new changes.
    pub(crate) fn follow_times(&mut self, source: &Self, me: Incarnation) {
        for id in &source.ids[self.ids.len()..] {
            self.index_of(*id);
        }

        for (incarnation, _) in source.differences_from(self.matrix.known()) {
            if incarnation != me {
                self.times.follow_row(incarnation, &source.times);
            }
        }
    }

    /// Copies the source's known and stable changes. Call [`Self::follow_times`] first.
    ///
    /// The versions that other incarnations had seen are not copied: a draft folds no increments, and each frame
    /// carries those versions.
    pub(crate) fn follow(&mut self, source: &Self, me: Incarnation) {
        let changed: Vec<_> = source.differences_from(self.all_known()).collect();
        for (at, _) in changed.into_iter().filter(|(at, _)| *at != me) {
            self.set_known(at, source.known(at));
        }

        if source.stable.is_alone {
            // The source computed this before it knew of the Raft group.
            self.stable = Stable::default();
        } else if self.stable.number != source.stable.number {
            self.stable.clone_from(&source.stable);
        }
    }
}

/// The version vector of one of two stores that are being merged, indexed by the incarnations of the merged store.
#[derive(Clone, Debug)]
pub(crate) struct Known(Vec<u64>);

impl Known {
    /// Returns the number of an incarnation's latest known change.
    pub(crate) fn of(&self, incarnation: Incarnation) -> u64 {
        self.0.get(usize::from(incarnation)).copied().unwrap_or(0)
    }

    /// Returns true if this store knows the change.
    pub(crate) fn has(&self, dot: Dot) -> bool {
        dot.number() <= self.of(dot.incarnation())
    }
}

/// The changes that each side of a merge knows. If a side knows a change but lacks the entry that the change
/// wrote, that side has removed the entry.
#[derive(Clone, Debug)]
pub(crate) struct Sides {
    pub(crate) ours: Known,
    pub(crate) theirs: Known,
    /// The changes that a `FLUSHALL` of either side has removed without a trace.
    pub(crate) flushed: Known,
    /// Set when a merged counter keeps increments that one of the stores had removed. A tombstone must remove them.
    pub(crate) has_revived: Cell<bool>,
    /// The last increment of each sum that has caused this.
    pub(crate) revived_sums: RefCell<Vec<Dot>>,
}

impl Sides {
    /// Returns true if an incarnation's data directory was replaced: the store that lacks its last changes has changes
    /// of its site that the other store lacks. The changes from a single directory are in one sequence.
    pub(crate) fn is_replaced(&self, incarnation: Incarnation, history: &History) -> bool {
        let order = |at| self.ours.of(at).cmp(&self.theirs.of(at));
        let mut of_site = (0..)
            .zip(history.ids())
            .filter(|(_, id)| id.node == history.id(incarnation).node);
        of_site.any(|(at, _)| order(at).is_ne() && order(at) != order(incarnation))
    }

    /// Returns the entries that both stores have, and those that one has and the other has never
    /// seen. `dot` returns the id of an entry.
    pub(crate) fn merge<T: Clone>(
        &self,
        ours: &[T],
        theirs: &[T],
        dot: impl Fn(&T) -> Dot,
    ) -> Vec<T> {
        let is_kept = |one: &&T| {
            !self.theirs.has(dot(one)) || theirs.iter().any(|other| dot(other) == dot(one))
        };
        let new = theirs.iter().filter(|one| !self.ours.has(dot(one)));
        ours.iter().filter(is_kept).chain(new).cloned().collect()
    }
}

impl History {
    /// Joins the history of another store into this one, and returns the versions that both had before. Returns
    /// `None` and changes nothing if there would be too many incarnations. `flushed` has the changes that each
    /// store has flushed, by its own indexes.
    pub(crate) fn merge(&mut self, other: &Self, flushed: [&[u64]; 2]) -> Option<Sides> {
        if !self.has_room_for(&other.ids) {
            return None;
        }

        let indexes: Vec<Incarnation> = other.ids.iter().map(|id| self.index_of(*id)).collect();
        let ours = self.all_known().to_vec();
        let translate = |their_row: &[u64]| {
            let mut row = vec![0; ours.len()];
            for (at, number) in indexes.iter().zip(their_row) {
                row[usize::from(*at)] = *number;
            }
            row
        };
        let theirs = translate(other.all_known());

        let [our_flushed, their_flushed] = flushed;
        let mut flushed = translate(their_flushed);
        for (number, own) in flushed.iter_mut().zip(our_flushed) {
            *number = (*number).max(*own);
        }

        for (their_index, our_index) in (0..).zip(&indexes) {
            let at = usize::from(*our_index);
            self.inherited[at] = self.inherited[at].min(other.inherited[usize::from(their_index)]);
            if theirs[at] <= ours[at] {
                continue;
            }

            // The other store has the incarnation's latest frame.
            self.set_known(*our_index, theirs[at]);
            self.times.copy_row(*our_index, &other.times, their_index);
            self.record_row(*our_index, &translate(&other.seen_by(their_index)));
        }

        self.finish_superseded();
        for (their_index, our_index) in (0..).zip(&indexes) {
            if !self.matrix.has_first_row(*our_index)
                && let Some(baseline) = other.matrix.first_row(their_index)
            {
                self.matrix.set_first_row(*our_index, &translate(&baseline));
            }
        }

        self.stable = Stable {
            number: self.stable.number + 1,
            ..Stable::default()
        };
        Some(Sides {
            ours: Known(ours),
            theirs: Known(theirs),
            flushed: Known(flushed),
            has_revived: Cell::default(),
            revived_sums: RefCell::default(),
        })
    }
}
