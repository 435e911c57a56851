//! Recognizes how a node keeps its counter in a key-value store, from its requests to the store during one scene.
//!
//! Each add has a delta of its own, a power of two times a large prime. A *sum* is a number that is made of such
//! deltas, so it shows which adds it includes. The *stage* plays the scenes: it holds the node under test and the
//! task's options.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::Service;

use crate::grade::SubjectError;
use crate::grade::scene::Recording;
use crate::grade::stage::{
    Call, PRECONDITION_FAILED, Stage, add, amount, amounts_in, calls, contains_adds, read,
};

/// The time in milliseconds at which the reads of [`contention`] begin.
const READS_FROM: f64 = 3000.0;
/// The milliseconds between two of those reads.
const READ_EVERY: f64 = 500.0;

/// Plays four simultaneous adds on each of up to three nodes, and later one read on each. Returns the clients of the
/// reads, and the recording. The scene is played only once per stage.
fn contention<'a>(stage: &'a Stage<'_>) -> Result<&'a (Vec<u32>, Recording), SubjectError> {
    let play = || {
        stage.play(stage.cluster(5.0), |player| {
            let mut reads = Vec::new();
            for node in stage.nodes().take(3) {
                for turn in 0..4 {
                    player.request(100.0, node, add(amount(4 * node + turn)));
                }
                reads.push(player.request(READS_FROM + f64::from(node) * READ_EVERY, node, read()));
            }
            player.run_until(READS_FROM + 3.0 * READ_EVERY);
            reads
        })
    };
    stage
        .contention
        .get_or_init(play)
        .as_ref()
        .map_err(Clone::clone)
}

impl Call<'_> {
    fn has_type(&self, kind: &str) -> bool {
        self.body["type"] == kind
    }

    /// The sums of deltas that the call stores.
    fn stored_sums(&self) -> Vec<i64> {
        amounts_in(&self.body[if self.has_type("cas") { "to" } else { "value" }])
    }

    /// True for a write or a swap that tries to add to a sum.
    fn changes_sum(&self) -> bool {
        let before = amounts_in(&self.body["from"]);
        self.stored_sums().iter().any(|sum| !before.contains(sum))
    }

    fn is_rejected(&self) -> bool {
        self.answer["code"] == PRECONDITION_FAILED
    }

    fn succeeded(&self) -> bool {
        self.answer["type"]
            .as_str()
            .is_some_and(|kind| kind.ends_with("_ok"))
    }
}

fn writer_count(calls: &[Call<'_>]) -> usize {
    calls
        .iter()
        .map(|call| call.node)
        .collect::<BTreeSet<_>>()
        .len()
}

/// The calls that change a sum, grouped by key.
fn changes_by_key<'a>(stage: &'a Stage<'_>) -> Result<Vec<Vec<Call<'a>>>, SubjectError> {
    let mut keys: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for call in calls(&contention(stage)?.1)
        .into_iter()
        .filter(Call::changes_sum)
    {
        keys.entry((call.service, call.body["key"].to_string()))
            .or_default()
            .push(call);
    }
    Ok(keys.into_values().collect())
}

/// True if the task has a single node, which never calls a store.
pub(super) fn counts_in_memory(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    Ok(stage.nodes().len() == 1 && calls(&contention(stage)?.1).is_empty())
}

/// True if a sum changes by compare-and-swap alone, and the store refuses outdated swaps.
pub(in crate::grade) fn swaps_sum(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    let keys = changes_by_key(stage)?;
    Ok(keys.iter().any(|calls| {
        calls.iter().any(Call::is_rejected) && calls.iter().all(|call| call.has_type("cas"))
    }))
}

/// True if several nodes take turns to change one sum: each change builds on the previous one, none is refused, and the
/// nodes coordinate through other writes or messages.
pub(super) fn locks_sum(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    let (_, recording) = contention(stage)?;
    let coordinates = recording.between_nodes().next().is_some()
        || calls(recording)
            .iter()
            .any(|call| !call.has_type("read") && !call.changes_sum());
    let takes_turns = |changes: &Vec<Call<'_>>| {
        let sums: Vec<_> = changes
            .iter()
            .filter_map(|call| call.stored_sums().into_iter().max())
            .collect();
        let is_serial = sums.is_sorted_by(|earlier, later| contains_adds(*later, *earlier));
        writer_count(changes) > 1 && is_serial && !changes.iter().any(Call::is_rejected)
    };
    Ok(coordinates && changes_by_key(stage)?.iter().any(takes_turns))
}

/// True if there are several nodes and as many keys with sums, and each key has a single writer.
pub(super) fn keeps_key_per_node(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    let keys = changes_by_key(stage)?;
    Ok(keys.len() > 1
        && keys.len() == stage.nodes().len()
        && keys.iter().all(|calls| writer_count(calls) == 1))
}

/// True if, for each read, `predicate` accepts the successful `seq-kv` calls that its node made during the read.
fn every_read(
    stage: &Stage<'_>,
    predicate: fn(&[&Call<'_>]) -> bool,
) -> Result<bool, SubjectError> {
    let (reads, recording) = contention(stage)?;
    let calls = calls(recording);
    Ok(stage.nodes().zip(reads).all(|(node, client)| {
        let Some((request, reply)) = recording.request(*client).zip(recording.reply(*client))
        else {
            return false;
        };

        let during = calls
            .iter()
            .filter(|call| call.node == node && (request.sent..reply.sent).contains(&call.at));
        predicate(
            &during
                .filter(|call| call.service == Service::SeqKv && call.succeeded())
                .collect::<Vec<_>>(),
        )
    }))
}

/// True if each read writes to the store and then reads from it.
pub(super) fn fences_reads(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    every_read(stage, |calls| {
        calls
            .iter()
            .skip_while(|call| call.has_type("read"))
            .any(|call| call.has_type("read"))
    })
}

/// True if adds are swaps, and each read ends with a swap that changes the value.
pub(super) fn swaps_for_reads(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    let ends_with_change = |calls: &[&Call<'_>]| {
        calls
            .last()
            .is_some_and(|call| call.has_type("cas") && call.body["from"] != call.body["to"])
    };
    Ok(swaps_sum(stage)? && every_read(stage, ends_with_change)?)
}
