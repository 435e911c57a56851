//! The random source of operations, with the state that workloads need to draw them, and helpers for the values drawn.

use quipu_maelstrom::to_json;
use quipu_node::{Rng, Value};

use super::{ClientView, rules};
use crate::history::{Action, Delivery, Options, Workload};
use crate::zipf::Zipf;

/// On average, one in this many elements of a set follows a skipped number.
const GAP_EVERY: u64 = 4;

/// Generates the operations of a workload.
#[derive(Clone, Debug)]
pub(crate) struct Generator {
    workload: Workload,
    /// Draws the mix of operations.
    pub(crate) rng: Rng,
    /// True if echoes contain more than plain letters.
    pub(crate) strict: bool,
    /// Draws gaps between elements and endings of echoes, independently of the mix of operations.
    pub(crate) detail_rng: Rng,
    /// Number of results of [`Generator::next_number`] so far.
    pub(crate) number_count: u64,
    /// Number of requests to take a job so far, minus the refused ones, plus the refused enqueues. The queue's length
    /// is estimated as `number_count` minus this.
    pub(crate) dequeue_count: u64,
    /// The delivery guarantee of the queue.
    pub(crate) delivery: Delivery,
    /// The last value drawn for a register.
    pub(crate) last_value: u64,
    /// The keys of transactions or logs.
    pub(crate) keys: Keys,
    /// The maximum number of operations in a transaction.
    pub(crate) max_txn_length: u64,
    /// The limit of the numbers that are added to counters.
    max_delta: u64,
    /// For the workload `counters`: the share of reads.
    pub(crate) read_share: f64,
    /// For the workload `counters`: the distribution of the choice of a key.
    popularity: Zipf,
}

/// Keys that are in use at the same time. Each is replaced by a new one after a number of writes.
#[derive(Clone, Debug)]
pub(crate) struct Keys {
    /// Each key with the number of its writes.
    in_use: Vec<(u64, u64)>,
    next: u64,
    max_writes: u64,
}

impl Generator {
    /// Creates a generator whose operations are determined by `rng`.
    pub(crate) fn new(options: &Options, rng: Rng) -> Self {
        let Options {
            workload,
            strict,
            max_txn_length,
            max_delta,
            read_share,
            delivery,
            ..
        } = *options;
        let detail_rng = rng.clone().fork();
        let keys = Keys::new(options);
        let popularity = Zipf::new(options.key_count, options.skew);
        Self {
            workload,
            strict,
            detail_rng,
            rng,
            number_count: 0,
            dequeue_count: 0,
            delivery,
            last_value: 0,
            keys,
            max_txn_length,
            max_delta,
            read_share,
            popularity,
        }
    }

    /// Draws the next operation of a client. The workload may take its state in `client` into account.
    pub(crate) fn next_action(&mut self, client: &ClientView) -> Action {
        rules(self.workload).draw_for(client, self)
    }

    /// Draws the key of a counter by Zipf's law. The first is the most popular.
    pub(crate) fn popular_key(&mut self) -> u64 {
        self.popularity.draw(&mut self.rng)
    }

    /// Draws a number to add to a counter, from `-max_delta` to `max_delta - 1`.
    pub(crate) fn delta(&mut self) -> i64 {
        let draw = self.rng.below(2 * self.max_delta);
        draw.cast_signed() - self.max_delta.cast_signed()
    }

    /// Adds a new element or reads, each half of the time.
    pub(crate) fn element_or_read(&mut self, add: fn(u64) -> Action) -> Action {
        if self.rng.below(2) == 0 {
            add(self.next_element())
        } else {
            Action::Read
        }
    }

    /// The next element of a set that only grows. Some numbers are left out at random. Without gaps, a node could store
    /// only the highest element and report all numbers up to it.
    fn next_element(&mut self) -> u64 {
        if self.detail_rng.below(GAP_EVERY) == 0 {
            self.next_number();
        }
        self.next_number()
    }

    /// Returns the next unique number, counting from 0.
    pub(crate) const fn next_number(&mut self) -> u64 {
        self.number_count += 1;
        self.number_count - 1
    }
}

impl Keys {
    fn new(options: &Options) -> Self {
        let in_use = (0..options.key_count).map(|key| (key, 0)).collect();
        Self {
            in_use,
            next: options.key_count,
            max_writes: options.max_writes_per_key,
        }
    }

    /// Draws a key in use. The choice is exponentially skewed: see [`Self::draw_slot`].
    pub(crate) fn draw(&self, rng: &mut Rng) -> u64 {
        self.in_use[self.draw_slot(rng)].0
    }

    /// All keys in use.
    pub(crate) fn all(&self) -> impl Iterator<Item = u64> {
        self.in_use.iter().map(|(key, _)| *key)
    }

    /// Draws a key, and returns it with a value that was not yet written to it. A key that has reached its number of
    /// writes is first replaced by a new one.
    pub(crate) fn draw_write(&mut self, rng: &mut Rng) -> (u64, u64) {
        let slot = self.draw_slot(rng);
        let entry = &mut self.in_use[slot];
        if entry.1 == self.max_writes {
            *entry = (self.next, 0);
            self.next += 1;
        }
        entry.1 += 1;
        *entry
    }

    /// Draws an index into `in_use`. Each is twice as likely as the one before it, as in Maelstrom. Only the last 32
    /// can be drawn.
    fn draw_slot(&self, rng: &mut Rng) -> usize {
        let slots = self.in_use.len().min(32);
        let draw = 1 + rng.below((1 << slots) - 1);
        self.in_use.len() - slots + draw.ilog2() as usize
    }
}

/// Returns an element as a number, if [`Generator`] could have drawn it.
pub(crate) fn element_of(value: &Value) -> Option<u64> {
    value.as_int().and_then(|int| u64::try_from(int).ok())
}

/// Prefixes a sentence about a failure with [`describe_type_mismatch`] of the first value in `shown` that has one.
pub(crate) fn with_type_mismatch<'a>(
    sentence: String,
    shown: impl IntoIterator<Item = &'a Value>,
) -> String {
    match shown.into_iter().find_map(describe_type_mismatch) {
        Some(reason) => format!("{reason}; {sentence}"),
        None => sentence,
    }
}

/// Describes a value that no client can have written, because it is neither an integer nor null.
pub(crate) fn describe_type_mismatch(shown: &Value) -> Option<String> {
    if matches!(shown, Value::Null | Value::Int(_)) {
        return None;
    }
    let json = to_json(shown);
    Some(match shown.to_string().parse::<u64>() {
        Ok(number) => format!("reads show {json} instead of {number}: the type differs"),
        Err(_) => format!("a read shows {json}, but clients write only integers"),
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn deltas_of_a_growing_counter_are_below_their_limit() {
        let options = Options {
            max_delta: 1 << 40,
            ..Options::default()
        };
        let mut generator = Generator::new(&options, Rng::new(1));
        let deltas: Vec<i64> = (0..100)
            .filter_map(|_| match generator.next_action(&ClientView::default()) {
                Action::Add(delta) => Some(delta),
                _ => None,
            })
            .collect();
        assert!(
            deltas.iter().all(|delta| (0..1 << 40).contains(delta)),
            "{deltas:?}"
        );
        assert!(deltas.iter().any(|delta| *delta > 1 << 39), "{deltas:?}");
    }

    #[test]
    fn popular_keys_are_soon_replaced() {
        let mut keys = Keys::new(&Options::default());
        let mut rng = Rng::new(1);
        let mut writes: BTreeMap<u64, u64> = BTreeMap::new();
        for _ in 0..1600 {
            *writes.entry(keys.draw_write(&mut rng).0).or_default() += 1;
        }
        assert!(writes.values().all(|writes| *writes <= 16), "{writes:?}");
        let unpopular = (0..3)
            .map(|key| writes.get(&key).copied().unwrap_or(0))
            .sum::<u64>();
        assert!((1..50).contains(&unpopular), "7 of 1023 writes: {writes:?}");
        assert_eq!(keys.all().count(), 10);
    }
}
