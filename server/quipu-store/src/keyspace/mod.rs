//! All keys of a store, and the effect of changes on them. The keyspace applies changes, and the store creates them.
//!
//! A key stays in memory after it has expired or was removed, as long as a concurrent change may need its metadata. It
//! is *alive* if it has a value, *hidden* if it is alive but has expired, and *visible* if it is alive and not hidden.
//!
//! - `entry.rs`: the compact encodings of a key. `object.rs`: the general encoding. `content.rs`: reading either.
//! - `packed/`: compact keys in a snapshot. `prefetch.rs`: loading the next keys into the CPU cache.
//! - `expired.rs`: expired values in a key that also has newer ones. `large_maps.rs`: removing a large hash or sorted set.
//! - `fields.rs`: the keys whose hashes have fields with expiries. `ids.rs`: the keys that remember ids.
//! - `contested.rs`: the ids of transactions that several sites have run.
//! - `compact/`: the fast paths of compact keys. `increments.rs`: those of counters, and pending increments.
//! - `edited.rs`: the strings with logged edits. `hlls.rs`: the HLLs that need a fold.
//! - `uses.rs`: the last use of each key, for eviction. `moves.rs`: rebuilding tables, and copying their keys again.
//! - `invariants.rs`: the check of the counts and indexes.

mod compact;
mod content;
mod contested;
mod edited;
mod entry;
mod expired;
mod fields;
mod hlls;
mod ids;
mod increments;
mod invariants;
mod large_maps;
mod moves;
mod object;
mod packed;
mod prefetch;
mod uses;

use std::collections::BTreeSet;

pub(crate) use crate::causal::NEVER;
use quipu_crdt::ReplicaId;

use crate::causal::{Author, History, INTERVAL, Incarnation};
use crate::collections::name::Name;
use crate::collections::{Cells, EntryTable, Garbage, LARGE_BLOCK, LazyFree, Timeline, mix};
use crate::database::{DATABASES, RESERVED, namespace_of};
use crate::number::Number;
pub(crate) use crate::types::expiries::Expiry;
use crate::types::{AnyChange, Change, Fields, Generations, Kind};
pub(crate) use content::{Content, View};
pub(crate) use contested::ContestedId;
pub(crate) use edited::EditConflict;
use edited::EditedStrings;
use entry::{KeyEntry, SideTables};
use fields::FieldIndex;
use hlls::UnfoldedHlls;
use ids::KeysWithIds;
use large_maps::FindWrites;
use moves::Moves;
pub(crate) use object::{Env, Object, ObjectSnapshot, PartsSnapshot};
pub(crate) use packed::{PackedKey, PackedKeyReader};
pub use prefetch::PREFETCHED;
pub(crate) use uses::Measure;
use uses::Uses;

/// Maximum number of newly expired keys that one call of [`Keyspace::set_time`] counts as hidden.
const MAX_COUNTED: usize = 1000;

/// One of the two indexes that order keys by a time.
#[derive(Clone, Copy)]
pub(crate) enum TimeIndex {
    /// The keys with an expiry, by that expiry.
    Expiries,
    /// The keys with marks, or with both expired and newer values, by their [cleanup time](Object::cleanup_time).
    Cleanups,
}

impl TimeIndex {
    pub(crate) const ALL: [Self; 2] = [Self::Expiries, Self::Cleanups];
}

/// The key counts of one namespace. A namespace holds the keys of one database.
#[derive(Clone, Copy, Default)]
pub(crate) struct Count {
    /// Keys that have a value.
    alive: usize,
    /// Keys that have a value and an expiry up to [`Keyspace::counted_until`].
    hidden: usize,
    /// Keys that have a value and an expiry.
    expiring: usize,
    /// Keys with a field that has an expiry.
    pub(crate) with_expiring_fields: usize,
}

impl Count {
    /// Returns the number of visible keys. If many have expired at once, it includes those that are not counted as
    /// hidden yet.
    pub(crate) const fn visible(&self) -> usize {
        self.alive - self.hidden
    }

    /// Returns the number of [visible](Self::visible) keys that have an expiry.
    pub(crate) const fn visible_with_expiry(&self) -> usize {
        self.expiring - self.hidden
    }
}

type KeyTable = EntryTable<KeyEntry, LARGE_BLOCK>;

/// All keys of a store.
pub struct Keyspace {
    table: KeyTable,
    side: SideTables,
    /// The incarnation that the store writes as.
    me: Incarnation,
    /// Keys with leftovers: metadata that survived another site's concurrent removal, and that only this
    /// site can remove.
    leftovers: Vec<Vec<u8>>,
    /// The `[key, field]` pairs that have expiry metadata and no value.
    emptied_fields: Vec<[Vec<u8>; 2]>,
    /// The cells of the keys with an expiry that this site has written to in the open frame.
    written: Vec<u32>,
    /// The key counts of each namespace.
    counts: [Count; DATABASES],
    /// The cells of the keys in each namespace.
    cells: [Cells; DATABASES],
    now: u64,
    /// The position in `expiries` up to which keys are counted as hidden. It lags behind `now` after a mass expiry.
    counted_until: (u64, u32),
    /// The number of keys whose expiry has passed.
    expired: u64,
    /// The expiry and cell of each key that has an expiry.
    expiries: Timeline,
    /// The [cleanup time](Object::cleanup_time) and cell of each key that has marks, or has new values as
    /// well as expired ones.
    cleanups: Timeline,
    /// The latest finite expiry that a concurrent "never expires" has overridden on any key.
    latest_overridden: u64,
    fields: FieldIndex,
    /// The keys in which fields have expired, with the number of those fields, until the store
    /// reports them.
    expired_fields: Vec<(Vec<u8>, usize)>,
    with_ids: KeysWithIds,
    edited: EditedStrings,
    unfolded_hlls: UnfoldedHlls,
    /// The cells of the CRDT states for which sites may hold different contents under the same writer id.
    disputed: BTreeSet<u32>,
    /// The cell of each counter with increments of this site that are in no frame yet, and this site's sum before
    /// them.
    pending: Vec<(u32, i64)>,
    /// Like `pending`, for the counters whose sum is not a 64-bit integer.
    pending_decimals: Vec<(u32, Number)>,
    /// The prefetched cells of the keys of the next commands.
    prefetched_cells: Vec<u32>,
    /// The likely cell of the current command's key, which is tried before the index.
    expected: u32,
    /// The latest result of [`Self::next_seed`].
    seed: u64,
    lazy_free: LazyFree,
    uses: Uses,
    moves: Moves,
}

impl Keyspace {
    /// Creates the keyspace of a store. Its tables differ from those of other stores, even if their seeds are equal.
    pub(crate) fn of_store(id: ReplicaId, seed: u64, me: Incarnation) -> Self {
        let name = id.node.as_str().bytes().map(u64::from);
        Self {
            uses: Uses::new(seed),
            ..Self::new(name.fold(mix(seed, id.incarnation), mix), me)
        }
    }

    pub(crate) fn new(seed: u64, me: Incarnation) -> Self {
        // The seed can be that of another keyspace, whose next ones must not be repeated here.
        let seed = mix(seed, 0);
        Self {
            table: KeyTable::new(seed),
            side: SideTables::default(),
            me,
            leftovers: Vec::new(),
            emptied_fields: Vec::new(),
            written: Vec::new(),
            counts: Default::default(),
            cells: Default::default(),
            now: 0,
            counted_until: (0, u32::MAX),
            expired: 0,
            expiries: Timeline::default(),
            cleanups: Timeline::default(),
            latest_overridden: 0,
            fields: FieldIndex::default(),
            expired_fields: Vec::new(),
            with_ids: KeysWithIds::default(),
            edited: EditedStrings::default(),
            unfolded_hlls: UnfoldedHlls::default(),
            disputed: BTreeSet::new(),
            pending: Vec::new(),
            pending_decimals: Vec::new(),
            prefetched_cells: Vec::new(),
            expected: u32::MAX,
            seed,
            lazy_free: LazyFree::default(),
            uses: Uses::new(seed),
            moves: Moves::default(),
        }
    }

    /// Returns the sum of `Count::visible` over all databases. It includes the reserved key.
    pub(crate) fn len(&self) -> usize {
        self.counts.iter().map(Count::visible).sum()
    }

    /// Returns the key counts of a namespace.
    pub(crate) fn count_at(&self, namespace: u8) -> Count {
        self.counts[usize::from(namespace)]
    }

    /// Returns the key counts of the namespace that a stored name belongs to.
    fn count_of(&mut self, name: &[u8]) -> &mut Count {
        &mut self.counts[usize::from(namespace_of(name))]
    }

    /// Sets the clock, and hides the keys and the fields whose expiry has passed. An earlier time makes them visible
    /// again.
    pub(crate) fn set_time(&mut self, now: u64) {
        let is_set_back = now < self.now;
        if is_set_back {
            // Keys that expired after `now` become visible again.
            self.count_hidden(usize::MAX);
            let mut counts = self.counts;
            for name in self.names_expiring_between(now, self.now) {
                counts[usize::from(namespace_of(name))].hidden -= 1;
            }
            self.counts = counts;
            self.counted_until = (now, u32::MAX);
        }

        self.now = now;
        self.count_hidden(MAX_COUNTED);

        if is_set_back {
            for cell in self.fields.with_hidden().clone() {
                self.hide_fields(cell);
            }
        }
        while let Some(cell) = self.fields.due(now) {
            self.hide_fields(cell);
        }
    }

    /// Hides the expired fields of the hash at a cell, and records them for [`Self::take_expired_fields`] unless the
    /// whole key has expired.
    #[cold]
    fn hide_fields(&mut self, cell: u32) {
        let (now, seed) = (self.now, self.next_seed());
        let mut count = 0;
        self.change_object(cell, &mut |object| count = object.hide_fields(now, seed));

        if count > 0
            && let Some((name, content)) = self.at(cell)
            && content.expiry() > now
        {
            self.expired_fields.push((name.to_vec(), count));
        }
    }

    /// Takes the keys in which fields have expired since the last call, with the number of those
    /// fields.
    #[inline]
    pub(crate) fn take_expired_fields(&mut self) -> Vec<(Vec<u8>, usize)> {
        std::mem::take(&mut self.expired_fields)
    }

    pub(crate) const fn fields(&self) -> &FieldIndex {
        &self.fields
    }

    /// Adds at most `max` newly expired keys to the counts of hidden and of expired keys.
    pub(crate) fn count_hidden(&mut self, max: usize) {
        let mut last = self.counted_until;
        let end = (self.now, u32::MAX);
        let mut due = self.expiries.after(last).take_while(|entry| *entry <= end);

        let mut counts = self.counts;
        let mut expired = 0;
        for next in self.prefetching(due.by_ref().take(max)) {
            if let Some((name, _)) = self.at(next.1).filter(|(_, content)| content.is_alive()) {
                counts[usize::from(namespace_of(name))].hidden += 1;
                expired += 1;
            }
            last = next;
        }

        let has_more = due.next().is_some();
        drop(due);
        self.counted_until = if has_more { last } else { end };
        self.counts = counts;
        self.expired += expired;
    }

    /// Returns the number of keys with an expiry.
    pub fn expiring(&self) -> usize {
        self.expiries.len()
    }

    /// Returns the time against which expiries are checked.
    pub(crate) const fn now(&self) -> u64 {
        self.now
    }

    pub(crate) const fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns a new seed, for the tables that one change may create. Scans tell tables apart by their seeds.
    #[inline]
    pub(crate) const fn next_seed(&mut self) -> u64 {
        self.seed = self.seed.wrapping_add(1);
        self.seed
    }

    /// Returns the table of names, for scans.
    pub(crate) const fn table(&self) -> &KeyTable {
        &self.table
    }

    /// Returns the cells of the keys in a namespace, so that a command need not look at other
    /// databases.
    pub(crate) fn cells_at(&self, namespace: u8) -> &Cells {
        &self.cells[usize::from(namespace)]
    }

    /// Returns all keys in the order of their cells, expired ones included.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&[u8], Content<'_>)> {
        self.table.cells().from(0).filter_map(|cell| self.at(cell))
    }

    /// Returns the stored name and the content at a cell, even if the key has expired or has no value.
    pub(crate) fn at(&self, cell: u32) -> Option<(&[u8], Content<'_>)> {
        let (name, entry) = self.table.at(cell)?;
        Some((name, self.side.content(cell, entry)?))
    }

    #[inline]
    fn content_at(&self, cell: u32) -> Option<Content<'_>> {
        self.side.content(cell, self.table.value_at(cell)?)
    }

    /// Returns the memory that a key adds to `used_memory`, in bytes. That of collections is estimated from at most
    /// `samples` entries.
    pub(crate) fn memory_of(name: &[u8], content: Content<'_>, samples: usize) -> usize {
        KeyTable::entry_memory(name) + content.memory(samples)
    }

    /// Returns the content of a key, even if it has expired.
    #[inline]
    pub(crate) fn content(&self, key: &[u8]) -> Option<Content<'_>> {
        self.content_at(self.find(key)?)
    }

    /// Returns the memory of the keys in some cells, as `MEMORY USAGE` estimates it.
    pub fn memory_of_cells(&self, cells: std::ops::Range<u32>) -> usize {
        let keys = cells.filter_map(|cell| self.at(cell));
        keys.map(|(name, content)| {
            Self::memory_of(name, content, crate::collections::MAX_PACKED_ENTRIES)
        })
        .sum()
    }

    /// Returns the content of a key that has not expired at the time `now`. It may be metadata without a value.
    #[inline]
    pub(crate) fn get(&self, key: &[u8], now: u64) -> Option<Content<'_>> {
        self.content(key).filter(|content| content.expiry() > now)
    }

    /// Returns the cell of a key. Tries the expected cell first, which needs no hashing.
    #[inline]
    fn find(&self, key: &[u8]) -> Option<u32> {
        if self.table.is_at(self.expected, key) {
            Some(self.expected)
        } else {
            self.table.find(key)
        }
    }

    /// Returns the cell of a key. A new key gets an empty object.
    fn find_or_insert(&mut self, key: &[u8]) -> u32 {
        self.find(key)
            .unwrap_or_else(|| self.insert(key, |name| KeyEntry::empty(name, None)))
    }

    fn insert(&mut self, name: &[u8], make: impl FnOnce(Name) -> KeyEntry) -> u32 {
        let cell = self.table.insert_entry(name, make);
        self.cells[usize::from(namespace_of(name))].insert(cell);
        self.expected = cell;
        cell
    }

    /// Applies a change to its key. Tries the fast paths of compact keys first.
    ///
    /// Only the removal of a large key calls `find_writes`.
    pub(crate) fn apply(
        &mut self,
        change: &Change<'_>,
        author: &Author<'_>,
        history: &History,
        find_writes: FindWrites<'_>,
    ) {
        let key = change.key();
        let cell = match self.find(key) {
            Some(cell) => cell,
            None if self.create_compact(change, author, history).is_some() => return,
            None => self.insert(key, |name| KeyEntry::empty(name, change.part())),
        };
        if self
            .apply_to_compact(cell, change, author, history)
            .is_none()
        {
            self.apply_to_object(cell, change, author, history, find_writes);
        }
        if !change.can_add_value() {
            self.shrink_window(cell, change);
            self.rebuild_if_sparse(cell);
        }
    }

    /// Applies any change to any content.
    fn apply_to_object(
        &mut self,
        cell: u32,
        change: &Change<'_>,
        author: &Author<'_>,
        history: &History,
        find_writes: FindWrites<'_>,
    ) {
        let env = Env {
            history,
            seed: self.next_seed(),
        };
        let Self { now, me, .. } = *self;

        let mut has_leftovers = false;
        let mut emptied = None;
        let mut is_moved = false;
        let mut is_expiring = false;
        let mut lazy_free = std::mem::take(&mut self.lazy_free);
        self.change_object(cell, &mut |object| {
            if change.clears_maps() {
                is_moved = object.take_seen(change, author, find_writes, env, &mut lazy_free);
            }

            let has_cells = object.all_parts().any(|part| part.end() > 1);
            is_moved |= object.apply(change, author, env) && has_cells;
            is_moved &= !object.is_empty();

            if author.dot.incarnation() != me {
                // If the history has no write times, an expiry hides all values of a key, never only the older ones.
                let passed = if history.times.latest() == 0 {
                    0
                } else {
                    Content::from(&*object).last_passed_expiry(now)
                };
                has_leftovers = object.has_leftovers(me, passed);
                emptied = change.named_field().filter(|field| {
                    object
                        .part()
                        .is_some_and(|it: &Fields| it.is_emptied(field))
                });
            }
            is_expiring = change.can_add_value() && object.expiry() != NEVER;
        });
        self.lazy_free = lazy_free;
        self.with_ids.count(change);

        if is_moved {
            self.moves.record(cell);
        }
        if has_leftovers {
            self.leftovers.push(change.key().to_vec());
        }
        if let Some(field) = emptied {
            self.emptied_fields
                .push([change.key().to_vec(), field.to_vec()]);
        }
        if is_expiring {
            self.record_write_with_expiry(cell, author, history);
        }

        if let Change::Part {
            change: AnyChange::State(_),
            ..
        } = change
            && let Some((_, content)) = self.at(cell)
            && content.part().is_some_and(Generations::is_disputed)
        {
            self.disputed.insert(cell);
        }
    }

    /// Records a write to a key with an expiry, if this site has just made it. Replayed changes do not count.
    fn record_write_with_expiry(&mut self, cell: u32, author: &Author<'_>, history: &History) {
        let is_new =
            author.dot.incarnation() == self.me && author.dot.number() == history.known(self.me);
        if is_new && self.written.last() != Some(&cell) {
            self.written.push(cell);
        }
    }

    /// Takes the cell of a key whose CRDT state may have conflicting versions under one writer id.
    pub(crate) fn take_disputed(&mut self) -> Option<u32> {
        self.disputed.pop_first()
    }

    /// Takes the cells of the keys with an expiry that this site has written to since the last call. Some can occur
    /// twice.
    pub(crate) fn take_written_with_expiry(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.written)
    }

    /// Returns the queue of keys that may have leftovers. The store removes these when it seals its frame.
    pub(crate) const fn leftovers_mut(&mut self) -> &mut Vec<Vec<u8>> {
        &mut self.leftovers
    }

    /// Takes the `[key, field]` pairs in which other sites may have left only this site's expiry.
    pub(crate) fn take_emptied_fields(&mut self) -> Vec<[Vec<u8>; 2]> {
        std::mem::take(&mut self.emptied_fields)
    }

    /// Changes the content at a cell as an object, and updates the counts and indexes. Afterwards it hides expired
    /// fields, and either compacts the content or removes the key if nothing is left.
    fn change_object(&mut self, cell: u32, change: &mut dyn FnMut(&mut Object)) {
        let Some(namespace) = self.table.at(cell).map(|(name, _)| namespace_of(name)) else {
            return;
        };
        let Some(entry) = self.table.at_mut(cell) else {
            return;
        };
        let Some(object) = self.side.expand(cell, entry) else {
            return;
        };

        let before = (object.kind().is_some(), object.expiry());
        let cleanup_time = object.cleanup_time();
        let field_times = object.field_times();
        let backlog = object.edit_backlog();
        let id_bytes = Content::from(&*object).id_bytes();

        change(object);
        self.edited.update(cell, backlog, object.edit_backlog());
        self.unfolded_hlls.record(cell, object.part());

        object.hide_fields(self.now, self.seed);
        let new_times = object.field_times();
        if field_times != new_times {
            if field_times.needs_table() && !new_times.needs_table() && object.compact_fields() {
                self.moves.record(cell);
            }
            self.fields.update(cell, field_times, new_times);
            let count = &mut self.counts[usize::from(namespace)].with_expiring_fields;
            *count = *count + usize::from(new_times.next.is_some())
                - usize::from(field_times.next.is_some());
        }

        let new_cleanup_time = object.cleanup_time();
        if cleanup_time != new_cleanup_time {
            if cleanup_time > 0 {
                self.cleanups.remove((cleanup_time, cell));
            }
            if new_cleanup_time > 0 {
                self.cleanups.insert((new_cleanup_time, cell));
            }
        }
        self.with_ids.record(cell, object, id_bytes);

        let after = (object.kind().is_some(), object.expiry());
        if after.1 == NEVER {
            self.latest_overridden = self.latest_overridden.max(object.expiries.latest_end());
        }
        if object.is_empty() {
            self.remove(cell);
        } else {
            self.side.compact(cell, entry);
        }
        self.recount(cell, namespace, before, after);
    }

    /// Updates the counts and the index of expiries. Each pair is whether the key has a value, and its expiry.
    #[inline]
    fn recount(&mut self, cell: u32, namespace: u8, before: (bool, u64), after: (bool, u64)) {
        if before == after {
            return;
        }

        let counts_for = |(is_alive, expiry): (bool, u64)| {
            let is_hidden = is_alive && (expiry, cell) <= self.counted_until;
            [is_alive, is_hidden, is_alive && expiry != NEVER].map(usize::from)
        };
        let [was_alive, was_hidden, was_expiring] = counts_for(before);
        let [is_alive, is_hidden, is_expiring] = counts_for(after);
        let count = &mut self.counts[usize::from(namespace)];
        count.alive = count.alive + is_alive - was_alive;
        count.hidden = count.hidden + is_hidden - was_hidden;
        count.expiring = count.expiring + is_expiring - was_expiring;

        // After a mass expiry, a key can be removed or replaced before `count_hidden` reaches it.
        let is_uncounted = |(is_alive, expiry): (bool, u64)| {
            is_alive && expiry <= self.now && (expiry, cell) > self.counted_until
        };
        if is_uncounted(before) && !is_uncounted(after) {
            self.expired += 1;
        }

        let (_, old) = before;
        let (_, new) = after;
        if old != new && old != NEVER {
            self.expiries.remove((old, cell));
        }
        if old != new && new != NEVER {
            self.expiries.insert((new, cell));
        }
    }

    /// Removes the key at a cell, which another key can then reuse. The caller updates the counts and the index of
    /// expiries.
    fn remove(&mut self, cell: u32) {
        if let Some((name, entry)) = self.table.at(cell) {
            self.cells[usize::from(namespace_of(name))].remove(cell);
            self.side.free_sums(entry);
            self.side.expiries.remove(cell);
        }
        self.table.remove(cell);
        self.forget_uses(cell);
        self.moves.forget(cell);
    }

    /// Removes all keys except the reserved one, and returns the old keyspace, because freeing it can take seconds.
    /// If it had no other key, it is freed at once and the result is `None`.
    pub(crate) fn take_all(&mut self) -> Option<Self> {
        let uses = self.uses.renewed(self.now);
        let mut new = Self {
            now: self.now,
            counted_until: self.counted_until,
            expired: self.expired,
            uses,
            ..Self::new(self.seed, self.me)
        };

        if let Some(content) = self.content(RESERVED) {
            new.restore(RESERVED, |object| {
                *object = content.to_object().into_owned();
            });
        }

        let mut old = std::mem::replace(self, new);
        self.lazy_free = old.take_lazy_free();
        self.leftovers = std::mem::take(&mut old.leftovers);
        (old.table.len() > self.table.len()).then_some(old)
    }

    /// Changes the content of a key directly, without a [`Change`], as snapshots and drafts do. A missing key starts
    /// as an empty object.
    pub(crate) fn restore(&mut self, key: &[u8], change: impl FnOnce(&mut Object)) {
        let cell = self.find_or_insert(key);
        let mut change = Some(change);
        self.change_object(cell, &mut |object| {
            if let Some(change) = change.take() {
                change(object);
            }
        });
    }

    /// Makes a key's collections copy-on-write, so that the following clones are cheap.
    pub(crate) fn share(&mut self, key: &[u8]) {
        let has_parts = |content: Content<'_>| match content.view {
            View::Counter(_)
            | View::CounterWithIds(_)
            | View::WrittenCounter(_)
            | View::PackedCounter(_)
            | View::String(_) => false,
            View::Object(object) => !object.parts.is_empty(),
            _ => true,
        };

        if let Some(cell) = self.find(key)
            && self.at(cell).is_some_and(|(_, content)| has_parts(content))
        {
            self.change_object(cell, &mut |object| {
                object.parts.iter_mut().for_each(|part| part.share());
            });
        }
    }

    /// Forgets the content of a key without a change, and frees it later if it is large.
    pub(crate) fn discard(&mut self, key: &[u8]) {
        let Some(cell) = self.find(key) else { return };
        if let Some(content) = self.content_at(cell)
            && matches!(
                content.view,
                View::Counter(_)
                    | View::CounterWithIds(_)
                    | View::WrittenCounter(_)
                    | View::PackedCounter(_)
                    | View::String(_)
            )
        {
            let before = (true, content.expiry());
            self.with_ids.release(content.id_bytes());
            self.recount(cell, namespace_of(key), before, (false, NEVER));
            return self.remove(cell);
        }

        let mut lazy_free = self.take_lazy_free();
        self.change_object(cell, &mut |object| {
            std::mem::take(object)
                .parts
                .remove_large(|_| true, &mut lazy_free);
        });
        self.lazy_free = lazy_free;
    }

    /// Returns a superset of the keys whose visibility at `time` differs from their visibility now.
    pub(crate) fn depending_on_time(&self, time: u64) -> Vec<Vec<u8>> {
        let mut names = self.expired_between(time.min(self.now), time.max(self.now));

        // A hash whose fields have all expired is visible again at an earlier time.
        if time < self.now {
            let with_hidden_fields = self
                .fields
                .with_hidden()
                .iter()
                .filter_map(|cell| self.at(*cell));
            let hidden = with_hidden_fields.filter(|(_, hash)| !hash.is_alive());
            names.extend(hidden.map(|(name, _)| name.to_vec()));
        }

        let due = self.fields.all_due(time).filter_map(|cell| self.at(cell));
        names.extend(due.map(|(name, _)| name.to_vec()));
        names
    }

    /// Returns the keys with a value whose expiry is after `since` and not after `until`.
    fn names_expiring_between(&self, since: u64, until: u64) -> impl Iterator<Item = &[u8]> {
        let later = self.expiries.after((since, u32::MAX));
        let due = later.take_while(move |(expiry, _)| *expiry <= until);
        let entries = due.filter_map(|(_, cell)| self.at(cell));
        entries
            .filter(|(_, content)| content.is_alive())
            .map(|(name, _)| name)
    }

    /// Returns the keys of an index whose time is at most `until`, in order, starting after the position `after`.
    /// Each item has the position, which is a time and a cell, the stored name, and the content.
    pub(crate) fn by_time(
        &self,
        index: TimeIndex,
        after: (u64, u32),
        until: u64,
    ) -> impl Iterator<Item = ((u64, u32), &[u8], Content<'_>)> {
        let positions = match index {
            TimeIndex::Expiries => &self.expiries,
            TimeIndex::Cleanups => &self.cleanups,
        };
        let entries = positions.after(after);
        self.prefetching(entries.take_while(move |(expiry, _)| *expiry <= until))
            .filter_map(|entry| {
                let (name, content) = self.at(entry.1)?;
                Some((entry, name, content))
            })
    }

    /// Returns the cells of the keys that expire more than `ahead` milliseconds from now, soonest
    /// first.
    pub(crate) fn next_to_expire(&self, ahead: u64) -> impl Iterator<Item = u32> {
        let later = self
            .expiries
            .after((self.now.saturating_add(ahead), u32::MAX));
        later.map(|(_, cell)| cell)
    }

    /// Returns the (expiry, cell) entry that follows `other` in the index of expiries, or the first entry
    /// for `None`.
    pub(crate) fn expiring_after(&self, other: Option<(u64, u32)>) -> Option<(u64, u32)> {
        other.map_or_else(
            || self.expiries.first(),
            |other| self.expiries.after(other).next(),
        )
    }

    /// Returns the allocated memory that new keys can reuse: the cells of removed keys, and reserved
    /// capacity.
    pub fn spare_memory(&self) -> usize {
        self.table.spare() + self.side.spare()
    }

    /// Returns true if some key has an expiry, values hidden by an expiry, or an overridden expiry that
    /// needs a mark.
    #[inline]
    pub(crate) fn has_expiries(&self) -> bool {
        !self.expiries.is_empty()
            || !self.cleanups.is_empty()
            || self.now < self.latest_overridden + INTERVAL
    }

    /// Returns the earliest expiry or cleanup time of any key, or [`NEVER`].
    pub(crate) fn first_expiry(&self) -> u64 {
        let first = self
            .expiries
            .first()
            .into_iter()
            .chain(self.cleanups.first());
        first.map(|(expiry, _)| expiry).min().unwrap_or(NEVER)
    }

    /// Returns the number of keys in memory. It includes expired keys, and keys of which only metadata is left.
    pub fn stored_len(&self) -> usize {
        self.table.len()
    }

    /// Returns the data types of which no key has any content, for tests that must cover every type. Reads all keys.
    pub fn unused_types(&self) -> Vec<String> {
        let mut unused = Kind::ALL.to_vec();
        for (_, content) in self.iter().filter(|(name, _)| *name != RESERVED) {
            let object = content.to_object();
            unused.retain(|kind| {
                object.kind() != Some(*kind) && object.all_parts().all(|part| part.kind() != *kind)
            });
        }
        unused.iter().map(|kind| format!("{kind:?}")).collect()
    }

    /// Returns the number of keys in memory whose cells pass a test.
    pub fn count_cells(&self, includes: &dyn Fn(u32) -> bool) -> usize {
        (0..self.end())
            .filter(|cell| includes(*cell) && self.table.value_at(*cell).is_some())
            .count()
    }

    /// Prepares a new keyspace for this many keys, so that its index need not grow while they are added.
    pub fn reserve(&mut self, keys: usize) {
        self.table.reserve(keys);
    }

    /// Returns an exclusive upper bound of the cells in use.
    pub fn end(&self) -> u32 {
        u32::try_from(self.table.end()).unwrap_or(u32::MAX)
    }

    /// Returns the number of keys whose expiry has passed, since the last reset.
    pub(crate) const fn expired_count(&self) -> u64 {
        self.expired
    }

    pub(crate) const fn reset_expired(&mut self) {
        self.expired = 0;
    }

    /// Returns the keys whose entries have moved to other cells.
    pub(crate) const fn moves(&self) -> &Moves {
        &self.moves
    }

    /// Returns the object under a key, even if it has expired. Returns `None` if the key has a compact encoding.
    pub(crate) fn object(&self, key: &[u8]) -> Option<&Object> {
        self.content(key).and_then(Content::object)
    }

    /// Returns the keys that expired after `since` and up to `until`, unless they were removed.
    pub fn expired_between(&self, since: u64, until: u64) -> Vec<Vec<u8>> {
        if since < until {
            self.names_expiring_between(since, until)
                .map(<[u8]>::to_vec)
                .collect()
        } else {
            Vec::new()
        }
    }

    /// Leaves large content to the host, which frees it later.
    pub(crate) fn free_later(&mut self, content: impl Garbage + 'static) {
        self.lazy_free.add(content);
    }

    /// Takes large content that was removed. Freeing it can take seconds, so a host uses another thread.
    pub fn take_lazy_free(&mut self) -> LazyFree {
        std::mem::take(&mut self.lazy_free)
    }

    /// Takes over the LFU settings of a keyspace that this one replaces. Its content is removed and freed later.
    pub(crate) fn take_over_from(&mut self, old: &mut Self) {
        self.set_lfu_settings(old.lfu_settings());
        if let Some(keys) = old.take_all() {
            old.free_later(keys);
        }
        self.lazy_free = old.take_lazy_free();
    }
}
