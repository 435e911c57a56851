//! Counters whose nodes exchange one total, and merge it by a maximum or by overwriting their own.
//!
//! The run is replayed with that merge, for each integer field of the messages. If the replay ends with the value read,
//! the first merge that drops an add is the cause. If both merges do, the totals in the messages decide between them.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use quipu_node::Time;
use quipu_sim::{Endpoint, TraceKind};

use super::timeline::Timeline;
use super::{Cause, CauseKind, Support};

/// Maximum number of fields that are tried.
const MAX_FIELDS: usize = 8;

/// Number of the last messages between nodes from which the fields to try are taken.
const SAMPLED_MESSAGES: usize = 64;

/// A wrong way to combine a received total with the node's own.
#[derive(Clone, Copy, Debug)]
enum Merge {
    Maximum,
    Overwrite,
}

/// A node during a replay.
#[derive(Clone, Debug, Default)]
struct Replica {
    /// The total under the wrong merge.
    total: i128,
    /// The state of a correct counter: for each node, the number and the sum of its adds.
    counts: BTreeMap<u16, (usize, i128)>,
    /// The request of its last add.
    last_add: Option<u64>,
    /// True if a merge has changed its total.
    has_adopted: bool,
}

/// A merge that dropped adds.
#[derive(Clone, Debug)]
struct Loss {
    message: u64,
    at: Time,
    /// The two totals that met, as a clause.
    meeting: String,
    /// The receiver's total after the merge.
    kept: i128,
    /// The sum of the adds behind both totals.
    sum: i128,
    /// The requests of the last adds at the receiver and at the sender.
    adds: [Option<u64>; 2],
}

/// The result of a replay.
#[derive(Clone, Debug)]
struct Replay {
    /// The total of the reader when it answers.
    total: i128,
    first_loss: Loss,
    /// The number of messages whose total differs from the replayed one of their sender.
    mismatches: usize,
    /// True if nearly all messages match the replay, and a node has shown a total that it adopted. Otherwise the nodes
    /// may send something else, or ignore what they receive.
    is_convincing: bool,
}

/// Explains a wrong `read` of `value` by a merge of totals, if a replay with such a merge reproduces the value.
pub(super) fn find(timeline: &Timeline<'_>, read: usize, value: i128) -> Option<Cause> {
    let between_nodes = timeline
        .transmissions
        .iter()
        .filter(|(_, transmission)| transmission.is_between_nodes());
    let sample = between_nodes
        .rev()
        .take(SAMPLED_MESSAGES)
        .filter_map(|(id, _)| timeline.run.bodies.integer_fields(*id));
    let fields: BTreeSet<String> = sample
        .flat_map(|(_, numbers)| numbers)
        .map(|(name, _)| name)
        .collect();

    let (name, found, is_certain) = fields.iter().take(MAX_FIELDS).find_map(|field| {
        let [maximum, overwrite] = [Merge::Maximum, Merge::Overwrite].map(|merge| {
            replay(timeline, read, field, merge).filter(|replay| replay.total == value)
        });
        let mismatches =
            |replay: &Option<Replay>| replay.as_ref().map_or(usize::MAX, |it| it.mismatches);
        let is_exact = mismatches(&maximum).min(mismatches(&overwrite)) == 0;
        match mismatches(&maximum).cmp(&mismatches(&overwrite)) {
            Ordering::Less => Some(("Maximum of totals", maximum?, is_exact)),
            Ordering::Equal => Some(("Maximum of totals, or total overwritten", maximum?, false)),
            Ordering::Greater => Some(("Total overwritten", overwrite?, is_exact)),
        }
    })?;

    // The trace does not show a node's memory. It tells which total was kept only if one merge alone fits every message.
    let loss = found.first_loss;
    let kept = if is_certain {
        loss.kept.to_string()
    } else {
        "only one of them".to_owned()
    };
    let sentence = format!(
        "{name}: {}, and kept {kept}; the adds behind both totals sum to {}",
        loss.meeting, loss.sum
    );

    let op_messages = timeline.operations[read];
    let evidence = loss
        .adds
        .into_iter()
        .chain([op_messages.reply.map(|(id, _)| id)])
        .flatten();
    Some(Cause {
        support: Support::Trace.provided(found.is_convincing),
        operation: Some(read),
        message: Some(loss.message),
        delivered_at: Some(loss.at),
        evidence: evidence
            .chain([loss.message, op_messages.request])
            .collect(),
        ..Cause::possible(CauseKind::TotalsMerged, "maximum", sentence)
    })
}

/// Replays a run up to the reply to `read`, with nodes that send their total in `field` and combine totals by `merge`.
/// Returns `None` if no merge drops an add, or if the body of a message is not available.
fn replay(timeline: &Timeline<'_>, read: usize, field: &str, merge: Merge) -> Option<Replay> {
    let run = timeline.run;
    let (_, replied) = timeline.operations[read].reply?;
    let adds = run
        .history
        .iter()
        .zip(&timeline.operations)
        .filter(|(op, _)| !op.is_rejected());
    let adds: BTreeMap<usize, i64> = adds
        .filter_map(|(op, op_messages)| op_messages.received.zip(op.delta()))
        .collect();

    let mut nodes: BTreeMap<u16, Replica> = BTreeMap::new();
    let mut sent: BTreeMap<u64, Replica> = BTreeMap::new();
    let mut first_loss = None;
    let mut mismatches = 0;
    let mut shows_adoption = false;
    for (at, event) in run.trace[..replied].iter().enumerate() {
        match (&event.kind, event.from, event.to) {
            (TraceKind::Crashed, Endpoint::Node(node), _) => _ = nodes.remove(&node),
            (_, _, Endpoint::Node(node)) if adds.contains_key(&at) => {
                nodes
                    .entry(node)
                    .or_default()
                    .add(node, adds[&at].into(), event.id);
            }
            (TraceKind::Sent, Endpoint::Node(node), Endpoint::Node(_)) => {
                let (_, numbers) = run.bodies.integer_fields(event.id)?;
                if let Some((_, total)) = numbers.into_iter().find(|(name, _)| name == field) {
                    let sender = nodes.entry(node).or_default();
                    mismatches += usize::from(sender.total != total);
                    shows_adoption |= sender.has_adopted && sender.total == total;
                    sent.insert(
                        event.id,
                        Replica {
                            total,
                            ..sender.clone()
                        },
                    );
                }
            }
            (
                TraceKind::Received | TraceKind::Duplicated,
                Endpoint::Node(from),
                Endpoint::Node(to),
            ) => {
                let Some(theirs) = sent.get(&event.id) else {
                    continue;
                };
                let mine = nodes.entry(to).or_default();
                let before = mine.total;
                mine.merge(theirs, merge);
                mine.has_adopted |= mine.total != before;
                if first_loss.is_none() && mine.total != mine.sum() {
                    let meeting = format!(
                        "n{to} had the total {before}, received the total {} from n{from}",
                        theirs.total
                    );
                    let adds = [mine.last_add, theirs.last_add];
                    first_loss = Some(Loss {
                        message: event.id,
                        at: event.at,
                        meeting,
                        kept: mine.total,
                        sum: mine.sum(),
                        adds,
                    });
                }
            }
            _ => {}
        }
    }

    // In real time, a node may send before it handles a message that has already arrived.
    let is_faithful = mismatches <= sent.len() / 10;
    let reader = nodes.get(&run.history[read].node)?;
    Some(Replay {
        total: reader.total,
        is_convincing: is_faithful && (shows_adoption || reader.has_adopted),
        first_loss: first_loss?,
        mismatches,
    })
}

impl Replica {
    fn add(&mut self, me: u16, delta: i128, request: u64) {
        let (count, sum) = self.counts.entry(me).or_default();
        *count += 1;
        *sum += delta;
        self.total += delta;
        self.last_add = Some(request);
    }

    /// Merges `counts` correctly, as a grow-only counter does, and `total` in the wrong way given by `merge`.
    fn merge(&mut self, theirs: &Self, merge: Merge) {
        for (node, count) in &theirs.counts {
            let known = self.counts.entry(*node).or_default();
            *known = (*known).max(*count);
        }
        self.total = match merge {
            Merge::Maximum => self.total.max(theirs.total),
            Merge::Overwrite => theirs.total,
        };
    }

    /// The value of a correct counter.
    fn sum(&self) -> i128 {
        self.counts.values().map(|(_, sum)| sum).sum()
    }
}
