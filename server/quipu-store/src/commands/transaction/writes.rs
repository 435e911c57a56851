//! Corrections: ordinary increments that make the concurrent runs of a count add up to one run.
//!
//! The rule depends only on the current state. For each counter, the increments of an id that the counter still
//! contains must add up to those of one run, or to nothing if a run was removed from it. A correction writes the
//! difference, and then belongs to the id itself. So the same rule repairs a correction that two sites have written, or
//! that a concurrent removal has made unnecessary.
//!
//! The home of a counter corrects it before it runs another command, so no decision sees a surplus. The other sites
//! take over one after the other if it does not. Any site corrects a key before it reads and resets that key, because the
//! client bills what it has read.
//!
//! A duplicate also repeats the writes of its count, at a later time. They would then win over what clients have written
//! since the first run, so they are *backdated* to the time of that run.
//!
//! Once all members have all runs and corrections, one more change *settles* the id. Until then no site folds sums,
//! because a folded sum does not show which runs it contains.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::NodeName;
use serde_bytes::Bytes;

use crate::causal::{Dot, Version};
use crate::commands::hash::increment_field;
use crate::commands::zset::writes::{increment_score, remove_scores};
use crate::keyspace::ContestedId;
use crate::number::Number;
use crate::store::class::{HASH, SORTED_SET, STRING};
use crate::store::{Store, fields};
use crate::types::raft_group::ELECTED;
use crate::types::string::expiry::hides;
use crate::types::transaction::{
    CountFingerprint, CountRun, CounterKind, CounterName, IdHash, IdRecord, RunChange,
};
use crate::types::zset::ScoreChange;
use crate::types::{AnyChange, Change, Fields, Scalar, SortedSet, Target, Visible};

/// The time after which the first member does the work of a home, in milliseconds. The second waits twice as long.
const TAKEOVER_DELAY: u64 = 2000;

/// Each correction of an id doubles that delay, up to this many times. Sites with slow links could otherwise keep
/// correcting each other.
const MAX_DOUBLINGS: usize = 6;

/// Maximum number of contested ids that one review examines.
const MAX_REVIEWED: usize = 2000;

/// Corrects the counters whose home is this site, for all runs that have arrived since the last call. `is_leader` is
/// true at the leader of the elected home. Call it between receiving frames and running commands.
pub fn correct_duplicates(store: &mut Store, is_leader: bool) {
    let role = (store.homes.revision(), is_leader);
    for contested in store.keys.contested_mut().take_unchecked(role) {
        if let Some((key, record)) = store.keys.contested_record(contested) {
            let mut surplus = surplus(store, &record);
            surplus.retain(|counter, _| is_home(store, counter.key, is_leader));
            subtract(store, &key, contested, &surplus);

            let mut late = late_writes(store, &record);
            late.retain(|write| is_home(store, write.at.key, is_leader));
            backdate(store, &late);
        }
    }
}

/// Corrects the counters under a key, whatever their home. Call it before a command that returns and removes them.
pub(crate) fn correct_before_reset(store: &mut Store, name: &[u8]) {
    if store.once.is_writing() {
        return;
    }

    let stage = std::mem::take(&mut store.once);
    for contested in store.keys.contested_mut().take_changed_in(name) {
        if let Some((key, record)) = store.keys.contested_record(contested) {
            let mut surplus = surplus(store, &record);
            surplus.retain(|counter, _| counter.key == name);
            subtract(store, &key, contested, &surplus);
        }
    }
    store.once = stage;
}

/// Corrects all counters whatever their homes, for a cluster that is stopped. Returns true if that has changed any.
pub fn correct_all_duplicates(store: &mut Store) -> bool {
    let mut is_changed = false;
    for contested in store.keys.contested_mut().all() {
        if let Some((key, record)) = store.keys.contested_record(contested) {
            let surplus = surplus(store, &record);
            subtract(store, &key, contested, &surplus);
            let late = late_writes(store, &record);
            backdate(store, &late);
            is_changed |= !surplus.is_empty() || !late.is_empty();
        }
    }
    is_changed
}

/// Examines some contested ids. Corrects them after removals and for an absent home, and settles those that are
/// stable. `others` are the other members, and `known_by_all` must be causally stable. Call it at each tick.
pub fn review_duplicates(
    store: &mut Store,
    is_leader: bool,
    others: &[NodeName],
    known_by_all: &Version,
) {
    let now = store.now();
    let rank = others
        .iter()
        .filter(|name| **name < store.id().node)
        .count() as u64;

    let batch = store.keys.contested_mut().next_batch(MAX_REVIEWED);
    let is_complete = batch.len() == store.keys.contested_mut().len();
    let records: Vec<_> = batch
        .into_iter()
        .filter_map(|contested| Some((contested, store.keys.contested_record(contested)?)))
        .collect();
    if is_complete {
        remove_revived(
            store,
            records.iter().map(|(_, (_, record))| record),
            is_leader,
        );
    }

    let absentees = store.absentees(others);
    for (contested, (key, record)) in records {
        let mut surplus = surplus(store, &record);
        let mut late = late_writes(store, &record);
        let is_correct = surplus.is_empty() && late.is_empty();
        let runs = record.runs.iter().map(|run| run.dot);
        let is_stable = runs.clone().all(|dot| {
            let (author, number) = store.history.wire_id(dot);
            number <= known_by_all.of(author)
        });
        // A forgotten site could return with a removal of one run, but not of its correction.
        let awaits_return = absentees
            .iter()
            .any(|site| site.may_have_part_of(runs.clone(), &store.history));
        let can_settle = is_correct && is_stable && !awaits_return;

        let has_work = can_settle || !is_correct;
        let waited = store.keys.contested_mut().wait(contested, has_work, now);
        let corrections = record.runs.iter().filter(|run| run.is_correction).count();
        let takes_over = waited >= (TAKEOVER_DELAY * (rank + 1)) << corrections.min(MAX_DOUBLINGS);

        if can_settle && (takes_over || is_home(store, &key, is_leader)) {
            store.change_id(&key, RunChange::Settle { id: contested.id });
            debug_assert!(
                record_of(store, &key, contested.id).is_none_or(|record| record.runs.is_empty()),
                "a settled id has an open run"
            );
        }
        surplus.retain(|counter, _| takes_over || is_home(store, counter.key, is_leader));
        subtract(store, &key, contested, &surplus);
        late.retain(|write| takes_over || is_home(store, write.at.key, is_leader));
        backdate(store, &late);
    }
}

/// A write of a duplicate, and the time of the same write in the first run.
struct LateWrite<'a> {
    at: CounterName<'a>,
    dot: Dot,
    time: u64,
}

/// Returns the writes of an id's later runs that compete with a write made since its first run.
fn late_writes<'a>(store: &Store, record: &'a IdRecord) -> Vec<LateWrite<'a>> {
    let writes = || {
        record.runs.iter().flat_map(|run| {
            run.amounts
                .iter()
                .filter(|it| it.is_write)
                .map(|it| LateWrite {
                    at: it.counter,
                    dot: Dot::decoded(run.dot.incarnation(), it.number),
                    time: it.by.as_integer().unwrap_or(0).unsigned_abs(),
                })
        })
    };

    let mut earliest = BTreeMap::new();
    for LateWrite { at, time, .. } in writes() {
        let first = earliest.entry(at).or_insert(time);
        *first = time.min(*first);
    }
    writes()
        .map(|write| LateWrite {
            time: earliest[&write.at],
            ..write
        })
        .filter(|it| {
            scalar_at(store, it.at).is_some_and(|scalar| scalar.competes_after(it.dot, it.time))
        })
        .collect()
}

fn backdate(store: &mut Store, writes: &[LateWrite<'_>]) {
    for &LateWrite { at, dot, time } in writes {
        let CounterName { kind, key, member } = at;
        let of = store.history.wire_id(dot);
        store.change(&match kind {
            CounterKind::String => Change::Backdate {
                at: Target::key(key),
                of,
                time,
            },
            CounterKind::Field => Change::Backdate {
                at: Target::field(key, member),
                of,
                time,
            },
            CounterKind::Score => Change::Part {
                key: Bytes::new(key),
                change: AnyChange::SortedSet(ScoreChange::Backdate {
                    member: Bytes::new(member),
                    of,
                    time,
                }),
            },
        });
    }
}

/// Removes the counters of this home that exist only because a duplicate has come after their removal, and is now
/// subtracted. `records` must be those of all contested ids: removing an id that still has a surplus would hide that.
fn remove_revived<'a>(
    store: &mut Store,
    records: impl Iterator<Item = &'a IdRecord> + Clone,
    is_leader: bool,
) {
    let increments = |record: &'a IdRecord| {
        record.runs.iter().flat_map(|run| {
            let dot = |number| Dot::decoded(run.dot.incarnation(), number);
            run.amounts
                .increments()
                .map(move |it| (it.counter, dot(it.number)))
        })
    };
    let is_zero = |counter| {
        scalar_at(store, counter).is_some_and(|scalar| {
            let sum = scalar
                .parts()
                .fold(Number::ZERO, |sum, (_, part)| sum.plus(&part));
            scalar.has_sums() && sum == Number::ZERO && scalar.write_by(|_| true).is_none()
        })
    };

    let mut revived: BTreeSet<_> = (records.clone().flat_map(increments))
        .filter(|(counter, dot)| !contains(store, *counter, *dot) && is_zero(*counter))
        .map(|(counter, _)| counter)
        .filter(|counter| is_home(store, counter.key, is_leader))
        .collect();
    if revived.is_empty() {
        return;
    }
    for (counter, _) in records.clone().flat_map(|record| surplus(store, record)) {
        revived.remove(&counter);
    }

    // A sum that ends with another increment shows that a client has used the counter since.
    let own: BTreeSet<_> = records.flat_map(increments).collect();
    revived.retain(|counter| {
        let scalar = scalar_at(store, *counter);
        scalar.is_some_and(|it| it.parts().all(|(last, _)| own.contains(&(*counter, last))))
    });

    for CounterName { kind, key, member } in revived {
        match kind {
            // Deleting the key would also remove its expiry, and the values of other types.
            CounterKind::String => {}
            CounterKind::Field => {
                fields::remove(store, key, member);
                store.raise_removal(HASH, "hdel", key);
            }
            CounterKind::Score => {
                remove_scores(store, key, &[member]);
                store.raise_removal(SORTED_SET, "zrem", key);
            }
        }
    }
}

/// A sum for each counter.
type CounterSums<'a> = BTreeMap<CounterName<'a>, Number>;

/// The increments of a run, divided into those that the counters still contain, and the others.
struct Remainder<'a> {
    run: &'a CountRun,
    present: CounterSums<'a>,
    removed: CounterSums<'a>,
}

impl<'a> Remainder<'a> {
    fn of(run: &'a CountRun, store: &Store) -> Self {
        let (mut present, mut removed) = Default::default();
        for amount in run.amounts.increments() {
            let dot = Dot::decoded(run.dot.incarnation(), amount.number);
            let sums = if contains(store, amount.counter, dot) {
                &mut present
            } else {
                &mut removed
            };
            add(sums, amount.counter, &amount.by);
        }
        Self {
            run,
            present,
            removed,
        }
    }

    fn counters(&self) -> impl Iterator<Item = &CounterName<'a>> {
        self.present.keys().chain(self.removed.keys())
    }

    fn adds_to(&self, counter: &CounterName<'a>) -> bool {
        self.present.contains_key(counter) || self.removed.contains_key(counter)
    }

    fn is_removed_from(&self, counter: &CounterName<'a>) -> bool {
        self.removed.contains_key(counter) && !self.present.contains_key(counter)
    }
}

/// Counters of which only one run may count. Runs at different times can add to different counters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Alternatives<'a> {
    /// A counter to which all runs add.
    Counter(CounterName<'a>),
    /// The other counters under a key that all runs use, such as two buckets of a window.
    Key(&'a [u8]),
    /// The counters under the remaining keys, such as those of two days.
    OtherKeys,
}

/// Returns the amounts by which the runs of an id make counters too high. None of them is zero.
fn surplus<'a>(store: &Store, record: &'a IdRecord) -> CounterSums<'a> {
    let mut remainders: Vec<_> = record
        .runs
        .iter()
        .map(|run| Remainder::of(run, store))
        .collect();
    remainders.sort_by_key(|it| store.history.wire_id(it.run.dot));

    let mut surplus = total(remainders.iter().map(|it| &it.present));
    if !record.has_settled_run() {
        for (counter, sum) in rightful_sums(&remainders) {
            add(&mut surplus, counter, &Number::ZERO.minus(&sum));
        }
    }
    surplus.retain(|_, sum| *sum != Number::ZERO);
    surplus
}

/// Returns the amounts that the counters should contain: those of the first run, unless another one was removed while
/// it counted, and so may be billed.
fn rightful_sums<'a>(remainders: &[Remainder<'a>]) -> CounterSums<'a> {
    let originals: Vec<_> = remainders
        .iter()
        .filter(|it| !it.run.is_correction)
        .collect();
    let keys: Vec<BTreeSet<_>> = originals
        .iter()
        .map(|it| it.counters().map(|counter| counter.key).collect())
        .collect();
    let alternatives = |counter: &CounterName<'a>| {
        if originals.iter().all(|it| it.adds_to(counter)) {
            Alternatives::Counter(*counter)
        } else if keys.iter().all(|keys| keys.contains(counter.key)) {
            Alternatives::Key(counter.key)
        } else {
            Alternatives::OtherKeys
        }
    };

    let mut winners = BTreeMap::new();
    for (counter, sum) in &total(remainders.iter().map(|it| &it.removed)) {
        if *sum != Number::ZERO
            && let Some(index) = originals.iter().position(|it| it.is_removed_from(counter))
        {
            winners.insert(alternatives(counter), index);
        }
    }

    let mut sums = CounterSums::new();
    for (index, original) in originals.iter().enumerate() {
        for (counter, sum) in &original.present {
            let winner = winners.get(&alternatives(counter)).copied().unwrap_or(0);
            if index == winner && !originals.iter().any(|it| it.is_removed_from(counter)) {
                add(&mut sums, *counter, sum);
            }
        }
    }
    sums
}

fn total<'a: 'b, 'b>(parts: impl Iterator<Item = &'b CounterSums<'a>>) -> CounterSums<'a> {
    let mut total = CounterSums::new();
    for (counter, sum) in parts.flatten() {
        add(&mut total, *counter, sum);
    }
    total
}

fn add<'a>(sums: &mut CounterSums<'a>, counter: CounterName<'a>, by: &Number) {
    let sum = sums.entry(counter).or_insert(Number::ZERO);
    *sum = sum.plus(by);
}

/// Returns true unless an increment was removed from its counter, or has expired.
fn contains(store: &Store, counter: CounterName<'_>, dot: Dot) -> bool {
    scalar_at(store, counter).is_some_and(|scalar| {
        let is_hidden = counter.kind == CounterKind::Field && hides(&scalar, dot);
        !is_hidden && scalar.sum_with(dot).is_some()
    })
}

/// Returns the content of a counter, unless it is missing or has expired.
fn scalar_at<'a>(
    store: &'a Store,
    CounterName { kind, key, member }: CounterName<'_>,
) -> Option<Cow<'a, Scalar>> {
    let content = store.get(key)?;
    match kind {
        CounterKind::String => Some(content.scalar()),
        CounterKind::Field => {
            let fields = content.part::<Fields>()?;
            let is_visible = fields.visible(member, &store.history) != Visible::Nothing;
            fields.scalar(member).filter(|_| is_visible)
        }
        CounterKind::Score => content.part::<SortedSet>()?.scalar(member),
    }
}

/// Writes a correction of an id under the key `scope`, unless there is no surplus.
fn subtract(store: &mut Store, scope: &[u8], contested: ContestedId, surplus: &CounterSums<'_>) {
    if surplus.is_empty() {
        return;
    }

    store.begin_count(scope, contested.id, CountFingerprint::default());
    for (&CounterName { kind, key, member }, sum) in surplus {
        let by = Number::ZERO.minus(sum);
        store.refresh(key);
        match kind {
            CounterKind::String => {
                store.increment(key, &by);
                store.raise(STRING, "incrby", key);
            }
            CounterKind::Field => {
                increment_field(store, key, member, by);
                store.raise(HASH, "hincrby", key);
            }
            CounterKind::Score => {
                increment_score(store, key, member, by);
                store.raise(SORTED_SET, "zincr", key);
            }
        }
    }
    store.end_correction();
    debug_assert!(
        is_corrected(store, scope, contested.id, surplus),
        "the runs and corrections of an id do not add up to one run"
    );
}

/// Returns true if none of the `corrected` counters has a surplus from an id any more.
fn is_corrected(store: &Store, scope: &[u8], id: IdHash, corrected: &CounterSums<'_>) -> bool {
    record_of(store, scope, id).is_none_or(|record| {
        let rest = surplus(store, &record);
        corrected.keys().all(|counter| !rest.contains_key(counter))
    })
}

fn record_of<'a>(store: &'a Store, scope: &[u8], id: IdHash) -> Option<Cow<'a, IdRecord>> {
    store.keys.object(scope)?.transaction_ids()?.get(id)
}

fn is_home(store: &Store, key: &[u8], is_leader: bool) -> bool {
    store.homes.home_of(key).is_some_and(|(_, home)| {
        home.site == store.id().node.as_str() || is_leader && home.site == ELECTED
    })
}
