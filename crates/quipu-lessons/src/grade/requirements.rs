//! The demands of a task's text that neither its test runs nor the search of short executions check.
//!
//! A node can return correct values without doing the task: with a leader instead of compare-and-swap, or with a tick
//! (the period of its timer) that is 500 times as fast. Each requirement has a scene that returns the reason why a node
//! misses it. Learners in all languages see these reasons, so they mention no function names.

use std::collections::BTreeSet;

use quipu_harness::history::NemesisKind;
use serde::Deserialize;

use super::SubjectError;
use super::rules::Rules;
use super::scene::{Action, Link, Player};
use super::stage::{LATENCY, Stage, add};
use super::techniques::{replicated, stored};
use super::updates::{includes_update, update};
use super::{edges, many_changes, rare};

/// A requirement, with its name in `task.json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Requirement {
    /// Nodes share no memory or files.
    SeparateMemory,
    /// An update from during a partition arrives after it has healed.
    LossRecovery,
    /// A message that arrives twice changes no read.
    Duplicates,
    /// A message that arrives after newer ones changes no read.
    Reordering,
    /// A read includes the acknowledged adds of all nodes.
    CurrentReads,
    /// The sum changes only by compare-and-swap.
    CompareAndSwap,
    /// Messages contain the total of each node's own adds.
    CountPerNode,
    /// Messages contain increments and decrements as separate totals.
    Halves,
    /// A node sends to only one peer at a time.
    OnePeer,
    /// A node chooses its peers at random.
    RandomPeer,
    /// Updates spread through other nodes.
    Forwarding,
    /// Idle nodes send no more messages than the starting code.
    IdleBudget,
    /// A node still accepts updates after it has run for a long time.
    Uptime,
    /// Updates take effect although the nodes' clocks differ.
    SkewedClocks,
    /// A node that was cut off for minutes brings nothing back.
    LongAbsence,
    /// Values that are nearly or exactly equal are not confused, and neither are states that show equal values.
    SimilarValues,
    /// Many characters that are typed at one place keep their order.
    LongTyping,
}

/// The reason why a node misses a requirement, if it does.
type Reason = Result<Option<String>, SubjectError>;

/// The requirements that a task lists or implies. A task with several nodes also implies separate
/// memory and, depending on its faults and stores, tolerance of lost, duplicated and reordered messages.
pub(super) fn of_task(rules: &Rules) -> BTreeSet<Requirement> {
    let options = &rules.options;
    let has_stores = !options.nemesis.contains(&NemesisKind::NoStore);
    let implied = [
        (Requirement::SeparateMemory, true),
        (
            Requirement::LossRecovery,
            options.nemesis.contains(&NemesisKind::Partition) || options.loss > 0.0,
        ),
        (
            Requirement::Duplicates,
            !has_stores || options.duplicate > 0.0,
        ),
        (Requirement::Reordering, !has_stores),
    ];

    let implied = implied
        .into_iter()
        .filter(|(_, applies)| *applies && options.node_count > 1);
    implied
        .map(|(name, _)| name)
        .chain(rules.requires.iter().copied())
        .collect()
}

/// The reasons why a node misses the requirements of a task that have scenes.
pub(super) fn unmet(stage: &Stage<'_>, rules: &Rules) -> Result<Vec<String>, SubjectError> {
    let requirements = of_task(rules);
    let reasons = requirements.iter().map(|it| it.check(stage));
    let reasons: Vec<_> = reasons
        .filter_map(Result::transpose)
        .collect::<Result<_, _>>()?;

    // Size is to blame only if the node gets the small cases right.
    if reasons.is_empty() && !stage.has_stores() && stage.options.node_count > 1 {
        let has_partition = requirements.contains(&Requirement::LossRecovery);
        return Ok(Vec::from_iter(many_changes::check(stage, has_partition)?));
    }
    Ok(reasons)
}

impl Requirement {
    fn check(self, stage: &Stage<'_>) -> Reason {
        let unless = |is_met: bool, reason: &str| Ok((!is_met).then(|| reason.to_owned()));
        match self {
            Self::SeparateMemory => shared_memory(stage),
            Self::LossRecovery => unrepeated_message(stage),
            // The search of short executions checks these.
            Self::Duplicates | Self::Reordering | Self::CurrentReads => Ok(None),
            Self::Forwarding => unforwarded_update(stage),
            Self::IdleBudget => idle_messages(stage),
            Self::Uptime => rare::update_after_uptime(stage),
            Self::SkewedClocks => edges::skewed_clocks(stage),
            Self::LongAbsence => edges::long_absence(stage),
            Self::SimilarValues => edges::similar_values(stage),
            Self::LongTyping => edges::long_typing(stage),
            Self::CompareAndSwap => unless(
                stored::swaps_sum(stage)?,
                "The store never refused an outdated sum, although twelve adds arrived at once. Keep the sum in the \
                 store, and change it only with compare-and-swap.",
            ),
            Self::CountPerNode => unless(
                replicated::sends_totals(stage)?,
                "No message contains the total of a node's own adds. Keep one number per node, and send these numbers.",
            ),
            Self::Halves => unless(
                replicated::sends_halves(stage)?,
                "The messages do not contain a node's increments and decrements as separate totals. Keep two totals \
                 per node, so that both only grow.",
            ),
            Self::OnePeer => {
                let peers = replicated::fan_out(stage)?;
                let reason = format!(
                    "A node sends to {peers} peers at once. In this task, it may send to only one at a time."
                );
                unless(peers <= 1, &reason)
            }
            Self::RandomPeer => unless(
                replicated::chooses_at_random(stage)?,
                "A node sends to the same peers in every run. Choose the peer of each round at random.",
            ),
        }
    }
}

/// The visibility of `writer`'s update in a read at `reader`.
struct Observation {
    reader: u16,
    writer: u16,
    is_visible: bool,
}

/// Updates each node under the faults that `faults` schedules, and reads on each one at `seconds`. Returns one
/// observation for each ordered pair of nodes.
fn observe_visibility(
    stage: &Stage<'_>,
    faults: &dyn Fn(&mut Player<'_>),
    seconds: f64,
) -> Result<Vec<Observation>, SubjectError> {
    let workload = stage.options.workload;
    let (reads, recording) = stage.play(stage.cluster(LATENCY), |player| {
        faults(player);
        for node in stage.nodes() {
            player.request(100.0 + f64::from(node), node, update(workload, node));
        }
        let reads = stage.read_all(player, 1000.0 * seconds);
        player.await_replies(&reads, 1000.0 * seconds + 2000.0);
        reads
    })?;

    let mut observations = Vec::new();
    for (reader, client) in stage.nodes().zip(reads) {
        let observation = |writer| Observation {
            reader,
            writer,
            is_visible: includes_update(workload, recording.reply_body(client), writer),
        };
        observations.extend(
            stage
                .nodes()
                .filter(|writer| *writer != reader)
                .map(observation),
        );
    }
    Ok(observations)
}

/// Fails a node that shows another's update although all links are cut.
fn shared_memory(stage: &Stage<'_>) -> Reason {
    let isolate = |player: &mut Player<'_>| {
        stage.set_all_links(player, 0.0, Action::Cut);
        stage.cut_stores(player);
    };
    let leak = observe_visibility(stage, &isolate, 1.0)?
        .into_iter()
        .find(|observation| observation.is_visible);
    Ok(leak.map(|Observation { reader, writer, .. }| {
        format!(
            "n{reader} shows an update of n{writer}, although all links are cut. The nodes share memory or files, which \
             real servers cannot. Send messages instead."
        )
    }))
}

/// The length of the partition in `unrepeated_message`, in seconds.
const PARTITION: f64 = 15.0;
/// The seconds that nodes get to recover at the first attempts.
const RECOVERIES: [f64; 2] = [1.5, 12.0];
/// The seconds that they get at the last attempt.
pub(super) const SLOW_RECOVERY: f64 = 180.0;

/// Finds a relevant pair of nodes in which the reader still misses the writer's update long after the time
/// `healed_at`, which is in seconds. Short waits are tried first, because most nodes pass them.
fn find_missing_update(
    stage: &Stage<'_>,
    faults: &dyn Fn(&mut Player<'_>),
    healed_at: f64,
    is_relevant: fn(&Observation) -> bool,
) -> Result<Option<Observation>, SubjectError> {
    let missing_after = |seconds| {
        let observations = observe_visibility(stage, faults, healed_at + seconds)?;
        Ok(observations
            .into_iter()
            .find(|observation| is_relevant(observation) && !observation.is_visible))
    };
    for seconds in RECOVERIES {
        if missing_after(seconds)?.is_none() {
            return Ok(None);
        }
    }
    missing_after(SLOW_RECOVERY)
}

/// Fails a node that never recovers from the messages lost in a partition.
fn unrepeated_message(stage: &Stage<'_>) -> Reason {
    let partition = |player: &mut Player<'_>| {
        stage.set_all_links(player, 0.0, Action::Cut);
        stage.set_all_links(player, 1000.0 * PARTITION, Action::Heal);
    };
    Ok(find_missing_update(stage, &partition, PARTITION, |_| true)?.map(|Observation { reader, writer, .. }| {
        format!(
            "Nothing repeats a lost message until it arrives. n{writer} received an update during a partition of {PARTITION} seconds, and \
             {} minutes after it had healed, n{reader} still did not show that update.",
            SLOW_RECOVERY / 60.0
        )
    }))
}

/// Fails a node whose updates do not reach n2 from n0 by way of other nodes.
fn unforwarded_update(stage: &Stage<'_>) -> Reason {
    let cut = |player: &mut Player<'_>| player.schedule(0.0, Action::Cut(Link::Nodes(0, 2)));
    let is_n0_to_n2 =
        |observation: &Observation| observation.writer == 0 && observation.reader == 2;
    Ok(find_missing_update(stage, &cut, 0.0, is_n0_to_n2)?.map(|_| {
        "Updates do not spread through other nodes. With only the link between n0 and n2 cut, n2 never showed an update \
         of n0. Also send what you have heard from others."
            .into()
    }))
}

/// The period of the starting code's timer, in seconds.
const TICK: u16 = 10;
/// The time in milliseconds from which the nodes count as idle.
const IDLE_AFTER: f64 = 2000.0;

/// Fails a node that sends more messages while idle than one to each peer per tick.
fn idle_messages(stage: &Stage<'_>) -> Reason {
    let per_tick = stage.nodes().len() * (stage.nodes().len() - 1);
    // The short period comes first, because a fast tick makes the long one expensive.
    for (ticks, has_add) in [(1, false), (1, true), (10, false), (10, true)] {
        let seconds = ticks * TICK;
        let (count, _) = stage.play(stage.cluster(LATENCY), |player| {
            if has_add {
                player.request(100.0, 0, add(1));
            }
            let recording = player.run_until(IDLE_AFTER + 1000.0 * f64::from(seconds));
            recording
                .between_nodes()
                .filter(|message| message.sent > IDLE_AFTER)
                .count()
        })?;

        let usual = per_tick * usize::from(ticks);
        // One more round may fall into the period if the tick has jitter.
        if count > usual + per_tick {
            return Ok(Some(format!(
                "While nothing happens, the nodes send {count} messages in {seconds} seconds. The starting code sends \
                 {usual}, and the task allows no more."
            )));
        }
    }
    Ok(None)
}
