//! `counters`: many counters, some of which are used more often than others. No acknowledged add may be lost.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_maelstrom::ReplyShape;
use quipu_node::nodes::Count;
use quipu_node::{ErrorKind, Request, Time};
use serde_json::json;

use super::{ClientView, Generator, Rules};
use crate::check::{Finding, FindingName, Incarnations, Validity};
use crate::history::{Action, Answer, Operation};
use crate::text::counted;

const LOST: &str = "lost updates: adds are missing from a final read";
const INVENTED: &str = "a final read shows more than was added";
const DIVERGED: &str = "final reads of a counter differ";

pub(super) struct Counters;

impl Rules for Counters {
    fn draw(&self, generator: &mut Generator) -> Action {
        let key = generator.popular_key();
        let delta = i64::from(!generator.rng.chance(generator.read_share));
        Action::Count { key, delta }
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        let Action::Count { key, delta } = *action else {
            return None;
        };
        Some((Count { key, delta }.to_request(), ReplyShape::ReadCounter))
    }

    fn check_history(&self, _: &Incarnations, history: &[Operation]) -> Finding {
        let found = Counted::of(history, 0, |op| op.worker);
        let mut anomalies = vec![
            (LOST, found.lost, "acknowledged add", "lost"),
            (INVENTED, found.extra, "add", "invented"),
            (
                DIVERGED,
                found.diverged,
                "counter",
                "different at the nodes",
            ),
        ];
        anomalies.retain(|(_, count, ..)| *count > 0);
        let kinds: Vec<_> = anomalies.iter().map(|(kind, ..)| *kind).collect();

        let finals = history
            .iter()
            .filter(|op| op.is_final && op.is_ok())
            .count();
        let sentence = if finals == 0 {
            Some("no final read was answered, so the counters' values are unknown".to_owned())
        } else {
            let described = |(_, count, noun, what)| format!("{} {what}", counted(count, noun));
            let described: Vec<_> = anomalies.into_iter().map(described).collect();
            (!described.is_empty()).then(|| described.join(", "))
        };
        let validity = if finals == 0 {
            Validity::Unknown
        } else {
            Validity::of(kinds.is_empty())
        };

        let details = json!({
            "lost-count": found.lost,
            "invented-count": found.extra,
            "diverged-count": found.diverged,
            "read-count": found.reads,
            "stale-read-count": found.stale,
            "backward-read-count": found.backwards,
            "own-add-missed-count": found.own_adds_missed,
        });

        // Too many indeterminate adds could hide lost ones.
        let inconclusive_reason =
            (found.unknown >= 5 && found.unknown * 4 >= found.accepted).then(|| {
                format!(
                    "inconclusive: {} operations have an unknown outcome",
                    found.unknown
                )
            });
        Finding {
            kinds,
            final_reads: finals,
            ..Finding::new(FindingName::Workload, validity, details, sentence)
        }
        .unknown_if(inconclusive_reason)
    }

    /// Starts at the highest key. The client then reads each lower key, down to 0.
    fn final_read(&self, history: &[Operation]) -> Action {
        let keys = history
            .iter()
            .filter_map(|op| op.count().map(|(key, _)| key));
        Action::Count {
            key: keys.max().unwrap_or(0),
            delta: 0,
        }
    }

    fn next_final_read(&self, client: &ClientView) -> Option<Action> {
        client
            .key
            .and_then(|key| key.checked_sub(1))
            .map(|key| Action::Count { key, delta: 0 })
    }

    fn may_refuse(&self, action: &Action) -> bool {
        matches!(action, Action::Count { delta: ..0, .. })
    }

    fn is_read_only(&self, action: &Action) -> bool {
        matches!(action, Action::Count { delta: 0, .. })
    }
}

/// The outcomes of the operations on many counters.
///
/// All adds of a history have the same amount, 1 or -1, so a counter's value shows the number of adds that it contains.
/// The fields about stale, backward and missed reads are meaningful only for adds of 1.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Counted {
    /// Operations that succeeded, without the final reads.
    pub accepted: u64,
    /// Operations that definitely failed, for another reason than an empty counter.
    pub failed: u64,
    /// Operations refused because nothing was left.
    pub empty: u64,
    /// Indeterminate operations.
    pub unknown: u64,
    /// Acknowledged adds that are missing in the final values.
    pub lost: u64,
    /// Units in the final values that no client added.
    pub extra: u64,
    /// Counters whose final reads differ between nodes.
    pub diverged: u64,
    /// Units taken and acknowledged beyond the stock.
    pub oversold: u64,
    /// Units of stock left at the end.
    pub left: u64,
    /// Successful reads, without the final ones.
    pub reads: u64,
    /// Reads that lack an add which was acknowledged, to any client, before they began.
    pub stale: u64,
    /// Reads that show less than an earlier read of the same client.
    pub backwards: u64,
    /// Reads that show less than an acknowledged add of the same client returned.
    pub own_adds_missed: u64,
    /// For each read, the age of the oldest acknowledged add that it lacked, sorted. Zero for an up-to-date read.
    pub staleness: Vec<Duration>,
}

impl Counted {
    /// Evaluates a history of counters that begin with `stock`. `client` returns the client of an operation.
    pub fn of(history: &[Operation], stock: i64, client: impl Fn(&Operation) -> u32) -> Self {
        let mut counted = Self::default();
        let mut load: Vec<&Operation> = history.iter().filter(|op| !op.is_final).collect();
        load.sort_by_key(|op| op.completed);
        let sums = counted.count_outcomes(&load);
        counted.compare_finals(history, stock, &sums);
        counted.check_staleness(&load, stock, client);
        counted
    }

    /// Counts the outcomes. Returns for each counter the sum of its acknowledged deltas, and that of its indeterminate
    /// ones.
    fn count_outcomes(&mut self, load: &[&Operation]) -> BTreeMap<u64, (i64, i64)> {
        let mut sums: BTreeMap<u64, (i64, i64)> = BTreeMap::new();
        for op in load {
            let Some((key, delta)) = op.count() else {
                continue;
            };
            let (acknowledged, open) = sums.entry(key).or_default();
            if op.is_ok() {
                self.accepted += 1;
                *acknowledged += delta;
            } else if op.answer == Answer::Rejection(ErrorKind::PreconditionFailed) {
                self.empty += 1;
            } else if op.is_unknown() {
                self.unknown += 1;
                *open += delta;
            } else {
                self.failed += 1;
            }
        }
        sums
    }

    /// Compares the final values with the acknowledged and the possible changes.
    fn compare_finals(
        &mut self,
        history: &[Operation],
        stock: i64,
        sums: &BTreeMap<u64, (i64, i64)>,
    ) {
        for (acknowledged, _) in sums.values() {
            self.oversold += u64::try_from(-(stock + acknowledged)).unwrap_or(0);
        }

        let mut seen: BTreeMap<u64, Vec<i64>> = BTreeMap::new();
        for (key, value) in history
            .iter()
            .filter(|op| op.is_final)
            .filter_map(key_and_value)
        {
            seen.entry(key).or_default().push(value);
        }
        for (key, values) in seen {
            let (Some(min), Some(max)) = (values.iter().min(), values.iter().max()) else {
                continue;
            };
            self.diverged += u64::from(min != max);
            self.left += u64::try_from(*min).unwrap_or(0);
            let (acknowledged, open) = sums.get(&key).copied().unwrap_or_default();

            // All adds have the same sign. Normalize it to positive, so that a shortfall means lost adds.
            let sign = if acknowledged + open < 0 { -1 } else { 1 };
            let effects = [min, max].map(|value| sign * (value - stock));
            let certain = sign * acknowledged;
            let possible = sign * (acknowledged + open);
            self.lost += u64::try_from(certain - effects[0].min(effects[1])).unwrap_or(0);
            self.extra += u64::try_from(effects[0].max(effects[1]) - possible).unwrap_or(0);
        }
    }

    /// Compares each read with the adds acknowledged before it. `load` is in the order of completion.
    fn check_staleness(
        &mut self,
        load: &[&Operation],
        stock: i64,
        client: impl Fn(&Operation) -> u32,
    ) {
        let mut acknowledged: BTreeMap<u64, Vec<Time>> = BTreeMap::new();
        for op in load.iter().filter(|op| op.is_ok()) {
            if let Some((key, delta)) = op.count().filter(|(_, delta)| *delta != 0) {
                debug_assert_eq!(delta.abs(), 1, "each add counts as one");
                acknowledged.entry(key).or_default().push(op.completed);
            }
        }

        let mut seen: BTreeMap<(u32, u64), Vec<Seen>> = BTreeMap::new();
        for op in load {
            let (Some((key, value)), Some((_, delta))) = (key_and_value(op), op.count()) else {
                continue;
            };
            let seen = seen.entry((client(op), key)).or_default();
            // A client may have several open operations, whose answers overtake each other.
            let before = seen.partition_point(|earlier| earlier.at <= op.invoked);
            let seen_before = before
                .checked_sub(1)
                .map(|last| seen[last])
                .unwrap_or_default();

            let mut next = Seen {
                at: op.completed,
                ..seen.last().copied().unwrap_or_default()
            };
            let highest = if delta == 0 {
                &mut next.by_read
            } else {
                &mut next.by_own_add
            };
            *highest = value.max(*highest);
            seen.push(next);
            if delta != 0 {
                continue;
            }

            self.reads += 1;
            self.backwards += u64::from(value < seen_before.by_read);
            self.own_adds_missed += u64::from(value < seen_before.by_own_add);
            let times = acknowledged.get(&key).map_or(&[][..], Vec::as_slice);
            let before = times.partition_point(|time| *time <= op.invoked);
            let adds_shown = usize::try_from(value - stock).unwrap_or(0);
            let age = if adds_shown < before {
                op.invoked.since(times[adds_shown])
            } else {
                Duration::ZERO
            };
            self.stale += u64::from(adds_shown < before);
            self.staleness.push(age);
        }
        self.staleness.sort_unstable();
    }
}

/// The highest values of a counter that a client has seen until a time.
#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    at: Time,
    by_read: i64,
    by_own_add: i64,
}

/// The key of an operation's counter, and the value in its reply. A value beyond 64 bits is replaced by a large one
/// that leaves room for arithmetic.
fn key_and_value(op: &Operation) -> Option<(u64, i64)> {
    let value = op.counter()?;
    let value = i64::try_from(value).unwrap_or(if value < 0 {
        i64::MIN / 4
    } else {
        i64::MAX / 4
    });
    op.count().map(|(key, _)| (key, value))
}

#[cfg(test)]
mod tests {
    use quipu_node::Reply;

    use super::*;
    use crate::history::Outcome;

    fn op(worker: u32, delta: i64, (invoked, ended): (u64, u64), value: i128) -> Operation {
        Operation {
            worker,
            process: worker,
            node: 1,
            action: Action::Count { key: 0, delta },
            is_final: false,
            invoked: Time::from_millis(invoked),
            completed: Time::from_millis(ended),
            answer: Answer::Given,
            outcome: Outcome::Ok(Reply::Counter(value)),
        }
    }

    fn final_read(value: i128) -> Operation {
        Operation {
            is_final: true,
            ..op(9, 0, (900, 901), value)
        }
    }

    fn counted(history: &[Operation]) -> Counted {
        Counted::of(history, 0, |op| op.worker)
    }

    #[test]
    fn an_acknowledged_add_that_the_final_value_lacks_is_lost() {
        let history = |value| {
            [
                op(0, 1, (0, 10), 1),
                op(1, 1, (0, 10), 1),
                final_read(value),
            ]
        };
        for (value, expected) in [(1, (1, 0)), (2, (0, 0)), (3, (0, 1))] {
            let counted = counted(&history(value));
            assert_eq!((counted.lost, counted.extra), expected, "{value}");
        }
    }

    #[test]
    fn an_indeterminate_add_may_or_may_not_count() {
        let unknown = Operation {
            outcome: Outcome::Info("lost".into()),
            ..op(0, 1, (0, 10), 0)
        };
        for value in [0, 1] {
            let counted = counted(&[unknown.clone(), final_read(value)]);
            assert_eq!((counted.lost, counted.extra, counted.unknown), (0, 0, 1));
        }
    }

    #[test]
    fn a_read_is_as_stale_as_the_oldest_add_that_it_lacks() {
        let counted = counted(&[
            op(0, 1, (0, 10), 1),
            op(0, 1, (10, 30), 2),
            op(1, 0, (50, 60), 0),
        ]);
        assert_eq!(
            (counted.stale, counted.own_adds_missed, counted.backwards),
            (1, 0, 0)
        );
        assert_eq!(counted.staleness, [Duration::from_millis(40)]);
    }

    #[test]
    fn an_add_that_is_acknowledged_only_after_the_read_began_is_not_missed() {
        assert_eq!(
            counted(&[op(0, 1, (0, 55), 1), op(1, 0, (50, 60), 0)]).stale,
            0
        );
    }

    #[test]
    fn a_client_that_reads_less_than_before_or_than_its_own_add_is_noticed() {
        let adds = [op(0, 1, (0, 10), 1), op(0, 1, (10, 20), 2)];
        let reads = [op(0, 0, (30, 31), 2), op(0, 0, (40, 41), 1)];
        let counted = counted(&[adds, reads].concat());
        assert_eq!(
            (counted.reads, counted.backwards, counted.own_adds_missed),
            (2, 1, 1)
        );
    }

    #[test]
    fn units_taken_beyond_the_stock_are_oversold() {
        let sales = (0..3)
            .map(|client| op(client, -1, (0, 10), 0))
            .chain([final_read(-1)]);
        let counted = Counted::of(&sales.collect::<Vec<_>>(), 2, |op| op.worker);
        assert_eq!((counted.oversold, counted.lost, counted.left), (1, 0, 0));
    }

    #[test]
    fn differing_final_reads_count_as_diverged() {
        let history = [
            op(0, 1, (0, 10), 1),
            final_read(0),
            Operation {
                node: 2,
                ..final_read(1)
            },
        ];
        assert_eq!(counted(&history).diverged, 1);
    }
}
