//! The incarnations of sites, and the changes that each incarnation had seen.
//!
//! An **incarnation** is one start of a site. Every start has a new id, so sequence numbers of changes are never
//! reused. Inside the store an incarnation is a site-local 16-bit index. On the wire it is a [`ReplicaId`].
//!
//! A store *knows* the changes that it has applied. The author of a change had *seen* the changes that its store
//! knew when it made the change.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::num::NonZeroU64;

use quipu_crdt::{Dot as WireDot, Lattice, NodeName, ReplicaId, VersionVector};
use serde::{Deserialize, Serialize};

use super::times::Times;

/// Index of an incarnation in this store.
pub(crate) type Incarnation = u16;

/// Maximum number of changes of an incarnation that a power cut can lose without a later change getting an
/// earlier [position](History::position).
const MAX_LOST_CHANGES: u64 = 1 << 24;

/// Minimum time between two computations of [`Stable`].
const STABLE_INTERVAL_MS: u64 = 1000;

/// How long after its latest change a forgotten site can still return and remove what it had seen.
const RETURN_WINDOW_MS: u64 = 30 * 24 * 60 * 60 * 1000;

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

    /// Returns the number of the latest change of `incarnation` that the author had seen, or 0.
    pub(crate) fn seen_of(&self, incarnation: Incarnation) -> u64 {
        self.seen
            .get(usize::from(incarnation))
            .copied()
            .unwrap_or(0)
    }
}

/// A store's version vector, and for each incarnation the version that its latest frame had seen (a matrix clock).
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct History {
    /// The id of each incarnation, by index.
    ids: Vec<ReplicaId>,
    /// The inverse of `ids`.
    #[serde(skip)]
    index: BTreeMap<ReplicaId, Incarnation>,
    /// The number of each incarnation's latest known change, by index.
    known: Vec<u64>,
    /// `seen[a][b]` is the number of the latest change of `b` that the latest frame of `a` had seen. A missing
    /// entry is 0.
    seen: Vec<Vec<u64>>,
    /// For each incarnation, its latest change that all later incarnations of its site knew when they started.
    /// `u64::MAX` while there is no later one.
    inherited: Vec<u64>,
    /// The times of changes since format 5. Snapshots contain them separately.
    #[serde(skip)]
    pub(crate) times: Times,
    #[serde(skip)]
    stable: Stable,
    /// True if a site that this store does not know may have a copy of the content and write to it.
    #[serde(skip)]
    pub(crate) expects_others: bool,
}

/// The causally stable changes: all other sites had seen them in their latest frames, so all later
/// frames have seen them too.
#[derive(Clone, Debug, Default)]
pub(crate) struct Stable {
    /// True if there are no other sites.
    is_alone: bool,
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
    /// Returns true if every change is stable, because there are no other sites.
    pub(crate) const fn is_all(&self) -> bool {
        self.is_alone
    }

    /// Returns the generation, which changes whenever the set of stable changes does.
    pub(crate) const fn number(&self) -> u64 {
        self.number
    }

    /// Returns true if the change is stable.
    pub(crate) fn has(&self, dot: Dot) -> bool {
        self.is_alone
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

    /// Rebuilds the history from the parts in a snapshot. Returns `None` if their lengths or numbers are invalid.
    pub(crate) fn restored(mut snapshot: Self, times: Times) -> Option<Self> {
        snapshot.times = times;
        snapshot.index = snapshot.ids.iter().copied().zip(0..).collect();

        let count = snapshot.ids.len();
        let is_valid = snapshot.index.len() == count
            && count < usize::from(Incarnation::MAX)
            && snapshot.known.len() == count
            && snapshot.known.iter().all(|number| *number < Dot::PENDING)
            && snapshot.seen.len() == count
            && snapshot.inherited.len() == count
            && snapshot.seen.iter().all(|row| row.len() <= count);
        is_valid.then_some(snapshot)
    }

    /// Returns the time of a change, rounded down to its interval in [`Times`], or 0 if it was made in format 4.
    pub(crate) fn time(&self, dot: Dot) -> u64 {
        self.times.of(dot)
    }

    /// Applies [`Times::backdate`] to all changes that `by` had seen in its latest frame: they were made by `time`
    /// at the latest.
    pub(crate) fn backdate_seen(&mut self, by: Incarnation, time: u64) {
        for (incarnation, last) in (0..).zip(&self.seen[usize::from(by)]) {
            if *last > 0 {
                self.times.backdate(incarnation, *last, time);
            }
        }
    }

    pub(crate) fn ids(&self) -> &[ReplicaId] {
        &self.ids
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
        self.ids.push(id);
        self.index.insert(id, index);
        self.known.push(0);
        self.seen.push(Vec::new());
        self.inherited.push(u64::MAX);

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
    /// [`Self::restored`] accepts.
    pub(crate) fn has_room_for(&self, ids: &[ReplicaId]) -> bool {
        let fits = |new: usize| self.ids.len() + new < usize::from(Incarnation::MAX);
        fits(ids.len()) || fits(ids.iter().filter(|id| self.find(**id).is_none()).count())
    }

    /// Returns the arrival number of the change that is being applied: how many changes this store knows once it has
    /// applied it. Later arrivals have higher numbers. Depends only on the order of the site's WAL.
    pub(crate) fn arrival_of(&self, dot: Dot) -> u64 {
        self.known.iter().sum::<u64>() - self.known(dot.incarnation()) + dot.number()
    }

    /// Returns the number of an incarnation's latest known change.
    pub(crate) fn known(&self, incarnation: Incarnation) -> u64 {
        self.known[usize::from(incarnation)]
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
        self.known[usize::from(incarnation)] = number;
    }

    /// Forgets that the changes of an incarnation after `number` are known, and that any author has seen them.
    pub(crate) fn rewind(&mut self, incarnation: Incarnation, number: u64) {
        for row in self.seen.iter_mut().chain([&mut self.known]) {
            if let Some(latest) = row.get_mut(usize::from(incarnation)) {
                *latest = number.min(*latest);
            }
        }
    }

    /// Returns the number of each incarnation's latest known change, by index.
    pub(crate) fn all_known(&self) -> &[u64] {
        &self.known
    }

    /// Returns the latest change numbers that `incarnation` had seen in its latest frame, by index.
    pub(crate) fn seen_by(&self, incarnation: Incarnation) -> &[u64] {
        &self.seen[usize::from(incarnation)]
    }

    /// Returns what [`Self::seen_by`] will be after the incarnation's next frame, whose header lists the
    /// `newer` changes.
    pub(crate) fn seen_with(
        &self,
        incarnation: Incarnation,
        newer: &[(ReplicaId, u64)],
    ) -> Vec<u64> {
        let mut seen = self.seen_by(incarnation).to_vec();
        seen.resize(self.ids.len(), 0);
        for (id, number) in newer {
            if let Some(at) = self.find(*id).map(usize::from) {
                seen[at] = seen[at].max(*number);
            }
        }
        seen
    }

    /// Records that `by` has seen the changes of `incarnation` up to `number`.
    fn record_seen(&mut self, by: Incarnation, incarnation: Incarnation, number: u64) {
        let row = &mut self.seen[usize::from(by)];
        let at = usize::from(incarnation);
        row.resize(row.len().max(at + 1), 0);
        row[at] = row[at].max(number);
    }

    /// Updates `inherited` at the first frame of an incarnation, from the changes that the frame had seen of the
    /// other incarnations of its site.
    fn record_first_frame(&mut self, incarnation: Incarnation) {
        for other in 0..Incarnation::try_from(self.ids.len()).unwrap_or(Incarnation::MAX) {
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
        let seen = if incarnation == me {
            self.all_known()
        } else {
            self.seen_by(incarnation)
        };

        let predecessors = (0..).zip(seen).filter(|(other, seen)| {
            *other != incarnation && **seen > 0 && self.are_of_one_site(incarnation, *other)
        });
        let offset: u64 = predecessors.map(|(_, seen)| seen + MAX_LOST_CHANGES).sum();
        offset + dot.number()
    }

    /// Returns the number of the latest change of `other` that `incarnation` has seen in its latest frame.
    pub(crate) fn seen_of(&self, incarnation: Incarnation, other: Incarnation) -> u64 {
        self.seen_by(incarnation)
            .get(usize::from(other))
            .copied()
            .unwrap_or(0)
    }

    /// Returns true if `by` made the change `dot`, or had seen it in its latest frame.
    pub(crate) fn has_seen(&self, by: ReplicaId, dot: Dot) -> bool {
        let has_seen =
            |by| by == dot.incarnation() || dot.number() <= self.seen_of(by, dot.incarnation());
        self.find(by).is_some_and(has_seen)
    }

    /// Returns each other incarnation's latest change, if `by` had not seen it in its latest frame.
    pub(crate) fn newer_than_seen_by(&self, by: Incarnation) -> Vec<(ReplicaId, u64)> {
        let row = self.seen_by(by);
        let entries = self.known.iter().enumerate();
        let newer = entries.filter(|(at, known)| {
            *at != usize::from(by) && **known > row.get(*at).copied().unwrap_or(0)
        });
        newer.map(|(at, known)| (self.ids[at], *known)).collect()
    }

    /// Returns true if this store has applied the change with this [wire id](Self::wire_id).
    pub(crate) fn knows(&self, (id, number): (ReplicaId, u64)) -> bool {
        self.find(id)
            .is_some_and(|incarnation| self.known(incarnation) >= number)
    }

    /// Records the causal dependencies of a frame of `by`: the changes `seen` since its previous frame. `first` is
    /// the number of the frame's first change. Does not mark the frame's own changes as known.
    pub(crate) fn record_frame(&mut self, by: Incarnation, first: u64, seen: &[(ReplicaId, u64)]) {
        for (id, number) in seen {
            let incarnation = self.index_of(*id);
            self.record_seen(by, incarnation, *number);
        }
        if first == 1 {
            self.record_first_frame(by);
        }
    }

    /// Recomputes [`Stable`] from what all other sites had seen in their latest frames. Does nothing within
    /// [`STABLE_INTERVAL_MS`] of the previous computation, unless the number of members has changed.
    ///
    /// The other sites are the members `others`, and the forgotten sites with a change in the last 30 days,
    /// which may return. The site `ended` never returns. A change is not stable until every site's
    /// clock has reached its time, because a site could still set an expiry that hides part of it.
    pub(crate) fn update_stable(
        &mut self,
        me: Incarnation,
        others: &[NodeName],
        ended: Option<NodeName>,
        now: u64,
    ) {
        let is_recent = now.abs_diff(self.stable.time) < STABLE_INTERVAL_MS;
        if is_recent && self.stable.members == Some(others.len()) {
            return;
        }

        // Group the incarnations of the other sites by site.
        let clock = |by: Incarnation| self.clock(by);
        let mut sites: BTreeMap<NodeName, Vec<Incarnation>> =
            others.iter().map(|name| (*name, Vec::new())).collect();
        for (incarnation, id) in (0..).zip(&self.ids) {
            if sites.contains_key(&id.node) || clock(incarnation) + RETURN_WINDOW_MS > now {
                sites.entry(id.node).or_default().push(incarnation);
            }
        }
        sites.retain(|site, _| *site != self.id(me).node && Some(*site) != ended);

        // A site's progress is the maximum over its incarnations. Take the minimum over all sites.
        let min_over_sites = |progress: &dyn Fn(Incarnation) -> u64| {
            let latest = sites
                .values()
                .map(|site| site.iter().copied().map(progress).max().unwrap_or(0));
            latest.min().unwrap_or(u64::MAX)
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
            seen_by_all.min(self.times.last_before(incarnation, time))
        };
        let row: Vec<u64> = (0..)
            .zip(&self.ids)
            .map(|(incarnation, _)| last_stable(incarnation))
            .collect();

        let number = self.stable.number + u64::from(row != self.stable.row);
        let is_alone = sites.is_empty();
        self.stable = Stable {
            is_alone,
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

    /// Returns true if the latest change of some former member is less than [`RETURN_WINDOW_MS`] old.
    pub(crate) fn others_may_return(
        &self,
        me: Incarnation,
        members: &[NodeName],
        now: u64,
    ) -> bool {
        let incarnations = (0..)
            .zip(&self.ids)
            .filter(|(_, id)| id.node != self.id(me).node);
        let mut former_members = incarnations.filter(|(_, id)| !members.contains(&id.node));
        former_members.any(|(incarnation, _)| self.clock(incarnation) + RETURN_WINDOW_MS > now)
    }

    /// Returns the time of an incarnation's latest known change, rounded down.
    pub(crate) fn clock(&self, incarnation: Incarnation) -> u64 {
        self.times
            .of(Dot::new(incarnation, self.known(incarnation).max(1)))
    }

    pub(crate) const fn stable(&self) -> &Stable {
        &self.stable
    }

    /// Returns the version vector of all known changes.
    pub(crate) fn version(&self) -> VersionVector {
        self.version_of(|_| true)
    }

    /// Returns the causal frontier: each incarnation's latest change, unless the latest frame of another
    /// incarnation had seen it.
    pub(crate) fn frontier(&self) -> VersionVector {
        let is_seen = |at: usize| {
            let mut others = self.seen.iter().enumerate().filter(|(by, _)| *by != at);
            others.any(|(_, row)| row.get(at).is_some_and(|seen| *seen >= self.known[at]))
        };
        self.version_of(|at| !is_seen(at))
    }

    /// Returns the version vector of the incarnations whose index satisfies `include`.
    fn version_of(&self, include: impl Fn(usize) -> bool) -> VersionVector {
        let mut version = VersionVector::default();
        for (at, (id, known)) in self.ids.iter().zip(&self.known).enumerate() {
            if let Some(number) = NonZeroU64::new(*known)
                && include(at)
            {
                version.join(&VersionVector::up_to(WireDot::new(*id, number)));
            }
        }
        version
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

        for (incarnation, (ours, theirs)) in (0..).zip(self.known.iter().zip(&source.known)) {
            if incarnation != me && ours != theirs {
                self.times.follow_row(incarnation, &source.times);
            }
        }
    }

    /// Copies the source's known and stable changes. Call [`Self::follow_times`] first.
    ///
    /// The versions that other incarnations had seen are not copied: a draft folds no increments, and each frame
    /// carries those versions.
    pub(crate) fn follow(&mut self, source: &Self, me: Incarnation) {
        for at in (0..source.ids.len()).filter(|at| *at != usize::from(me)) {
            self.known[at] = source.known[at];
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
    /// Set when a merged counter keeps increments that one of the stores had removed. The caller reports that as a
    /// race.
    pub(crate) has_revived: Cell<bool>,
}

impl Sides {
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
    /// `None` and changes nothing if there would be too many incarnations.
    pub(crate) fn merge(&mut self, other: &Self) -> Option<Sides> {
        if !self.has_room_for(&other.ids) {
            return None;
        }

        let indexes: Vec<Incarnation> = other.ids.iter().map(|id| self.index_of(*id)).collect();
        let ours = self.known.clone();
        let mut theirs = vec![0; self.ids.len()];

        for (their_index, our_index) in (0..).zip(&indexes) {
            let at = usize::from(*our_index);
            theirs[at] = other.known(their_index);
            self.inherited[at] = self.inherited[at].min(other.inherited[usize::from(their_index)]);
            for (incarnation, number) in indexes.iter().zip(other.seen_by(their_index)) {
                self.record_seen(*our_index, *incarnation, *number);
            }
            if theirs[at] > ours[at] {
                self.known[at] = theirs[at];
                self.times.copy_row(*our_index, &other.times, their_index);
            }
        }

        self.stable = Stable {
            number: self.stable.number + 1,
            ..Stable::default()
        };
        Some(Sides {
            ours: Known(ours),
            theirs: Known(theirs),
            has_revived: Cell::default(),
        })
    }
}
