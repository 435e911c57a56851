//! The windowed counter and the `HyperLogLog` sketch.

use std::collections::BTreeMap;

use quipu_crdt::{Forgotten, HyperLogLog, Lattice, ReplicaId, WindowedCounter};
use quipu_laws::{History, OperationId, Operations, Past};

use crate::json::to_value;
use crate::kind::{Args, Command, Kind, number, unknown};

/// Buckets of 10 time units, and windows of 3 buckets. An event may be 1 bucket late, so four buckets are kept.
type Windows = WindowedCounter<10, 3, 1>;

/// The amount and the bucket of an event.
fn event(Command([_, amount, _, time]): Command) -> (u64, u64) {
    (number(amount), number::<u64>(time) / 10)
}

/// The events of the whole history that were late at the replica that added them: more than one bucket behind the
/// newest bucket in which it had counted an event.
fn late(past: Past<'_, Command>) -> Operations {
    let mut late = Operations::NONE;
    for (id, record) in past.whole().iter() {
        let counted = record
            .seen
            .without(late)
            .iter()
            .map(|earlier| event(past.record(earlier).operation));
        let newest = counted
            .filter(|(amount, _)| *amount > 0)
            .map(|(_, bucket)| bucket)
            .max();
        if newest.is_some_and(|newest| newest > event(record.operation).1 + 1) {
            late.insert(id);
        }
    }
    late
}

impl Kind for Windows {
    /// The buckets that are kept, and the number of late events.
    type View = (BTreeMap<u64, u128>, u128);

    fn commands() -> Vec<Command> {
        Command::all(
            "add 1 at 5, add 1 at 25, add 1 at 57, add 1 at 13, add 2 at 38, add 1 at 49, add 1 at 61, add 2 at 8, \
             add 0 at 99",
        )
    }

    fn perform(&mut self, replica: ReplicaId, args: Args) -> Option<Self> {
        match args {
            ["add", amount, "at", time] => Some(
                self.add(replica, number(time), number(amount), u64::MAX)
                    .ok()?
                    .into_delta(),
            ),
            _ => unknown(args),
        }
    }

    /// Also asserts that each window has the sum of its buckets, or is an error if one of them was dropped.
    fn view(&self) -> Self::View {
        let buckets: BTreeMap<u64, u128> = self.buckets().collect();
        let newest = buckets.last_key_value().map(|(begin, _)| *begin);
        assert_eq!(self.watermark(), newest);
        let kept = newest.map_or(0, |newest| newest.saturating_sub(30));
        for time in (0..100).step_by(5) {
            let first = (time / 10_u64).saturating_sub(2) * 10;
            let sum = buckets.range(first..=time).map(|(_, count)| count).sum();
            let expected = if first < kept {
                Err(Forgotten {
                    time,
                    earliest: kept + 20,
                })
            } else {
                Ok(sum)
            };
            assert_eq!(self.value(time), expected);
        }
        (buckets, self.late())
    }

    /// The events in the four newest buckets that were not late at the replica that added them.
    fn specification(past: Past<'_, Command>) -> Self::View {
        let mut buckets = BTreeMap::new();
        let mut too_late = 0;
        let late = late(past);
        for (id, record) in past.iter() {
            let (amount, bucket) = event(record.operation);
            if late.contains(id) {
                too_late += u128::from(amount);
            } else if amount > 0 {
                *buckets.entry(bucket * 10).or_default() += u128::from(amount);
            }
        }
        let newest = buckets.last_key_value().map_or(0, |(begin, _)| *begin);
        buckets.retain(|begin, _| begin + 40 > newest);
        (buckets, too_late)
    }

    /// A delta is the slot of its replica in one bucket, or among the late ones.
    fn covered_operations(history: &History<Command>, id: OperationId, _: &Self) -> Operations {
        let late = late(history.past(Operations::NONE));
        let slot = |id| (!late.contains(id)).then(|| event(history.record(id).operation).1);
        let mine = history.by_same_replica_up_to(id);
        mine.iter()
            .filter(|earlier| slot(*earlier) == slot(id))
            .collect()
    }
}

/// A sketch with only 64 registers, so that elements collide. Up to 4 set registers are stored as a sparse list.
type Sketch = HyperLogLog<6, 7>;

/// The register of a hash, and its rank: the position of the first 1 after the register's bits.
fn register_and_rank(hash: u64) -> (u64, u64) {
    (
        hash >> 58,
        u64::from((hash << 6).leading_zeros().min(58)) + 1,
    )
}

/// The hash that a command adds.
fn hash(args: Args) -> u64 {
    match args {
        ["add", element, ..] => xxhash_rust::xxh3::xxh3_64_with_seed(element.as_bytes(), 7),
        ["hash", register, rank, _] => {
            let first = 58_u32.checked_sub(number(rank)).map_or(0, |bit| 1 << bit);
            number::<u64>(register) << 58 | first
        }
        _ => unknown(args),
    }
}

impl Kind for Sketch {
    /// The registers above zero with their ranks.
    type View = Vec<(u64, u64)>;

    fn commands() -> Vec<Command> {
        Command::all(
            "hash 1 1, hash 2 3, hash 1 2, hash 63 59, hash 1 5, hash 2 2, hash 0 1, hash 7 4, hash 15 58, hash 7 1, \
             hash 63 1, add ann, add bob",
        )
    }

    fn perform(&mut self, _: ReplicaId, args: Args) -> Option<Self> {
        match args {
            ["add", element, ..] => Some(self.add(element.as_bytes())),
            ["add-numbers", first, "to", last] => {
                let deltas =
                    (number::<u64>(first)..=number(last)).map(|element| self.add_number(element));
                deltas.reduce(|all, delta| all.joined(&delta))
            }
            _ => Some(self.add_hash(hash(args))),
        }
    }

    fn view(&self) -> Self::View {
        let written = to_value(self);
        let number = |value: &serde_json::Value| value.as_u64().unwrap();
        if let Some(listed) = written["registers"]["listed"].as_array() {
            return listed
                .iter()
                .map(|entry| (number(&entry[0]), number(&entry[1])))
                .collect();
        }
        let all = written["registers"]["all"]
            .as_array()
            .unwrap()
            .iter()
            .map(number);
        (0..).zip(all).filter(|(_, rank)| *rank > 0).collect()
    }

    /// Each register has the largest rank of the known hashes.
    fn specification(past: Past<'_, Command>) -> Self::View {
        let mut registers = BTreeMap::new();
        for (register, rank) in past
            .iter()
            .map(|(_, record)| register_and_rank(hash(record.operation.0)))
        {
            let largest = registers.entry(register).or_insert(rank);
            *largest = rank.max(*largest);
        }
        registers.into_iter().collect()
    }

    /// The delta of an element that changed nothing is empty.
    fn covered_operations(_: &History<Command>, id: OperationId, delta: &Self) -> Operations {
        if delta.is_bottom() {
            Operations::NONE
        } else {
            Operations::one(id)
        }
    }
}

tests!(windowed_counter: Windows, script "windowed-counter");
tests!(hyper_log_log: Sketch, script "hyper-log-log"; compare);
