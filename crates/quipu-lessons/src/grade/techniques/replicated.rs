//! Experiments on counters that replicate by messages.
//!
//! Each plays scenes on a `Stage`, which holds the node under test and the task's options. A *tick* is the period of a
//! node's timer. A *delta* is the number in an `add` request. The adds have deltas that can be recognised in the nodes'
//! messages, alone or in sums (*amounts*).

use std::collections::BTreeSet;

use quipu_harness::history::Workload;
use quipu_sim::Endpoint;

use crate::grade::SubjectError;
use crate::grade::scene::{Action, Message, Recording};
use crate::grade::stage::{LATENCY, Stage, add, amount, amounts_in};
use crate::grade::subject::Cluster;

/// The length of a replication scene in milliseconds: two rounds of the slowest tick in the course.
const TWO_TICKS: f64 = 21_000.0;

/// Events that are less than this many milliseconds apart happen at the same moment.
const MOMENT: f64 = 0.001;

/// Messages of an idle node that are less than this many milliseconds apart belong to one round.
const ROUND: f64 = 10.0;

/// The nodes that receive adds in [`replication`].
const WRITERS: [u16; 2] = [0, 1];

/// The deltas of a writer's increments, and of its decrements.
const fn deltas(node: u16) -> ([i64; 2], [i64; 2]) {
    (
        [amount(4 * node), amount(4 * node + 1)],
        [amount(4 * node + 2), amount(4 * node + 3)],
    )
}

/// The totals of a writer's increments, and of its decrements.
const fn totals(node: u16) -> (i64, i64) {
    let (up, down) = deltas(node);
    (up[0] + up[1], down[0] + down[1])
}

/// Plays a scene with adds on two nodes, far enough apart that no batch combines them, followed by an idle period.
fn play_replication(stage: &Stage<'_>, seed: u64) -> Result<Recording, SubjectError> {
    let scene = stage.play(
        Cluster {
            seed,
            ..stage.cluster(LATENCY)
        },
        |player| {
            for node in stage.nodes().take(WRITERS.len()) {
                let (up, down) = deltas(node);
                let has_decrements = stage.options.workload == Workload::PnCounter;
                let deltas = if has_decrements {
                    vec![up[0], -down[0], up[1], -down[1]]
                } else {
                    up.to_vec()
                };
                for (turn, delta) in (0_u8..).zip(deltas) {
                    // Odd times, which coincide with no tick.
                    player.request(
                        100.3 + 310.1 * f64::from(node) + 1010.7 * f64::from(turn),
                        node,
                        add(delta),
                    );
                }
            }
            player.run_until(TWO_TICKS);
        },
    );
    Ok(scene?.1)
}

/// The recording of [`play_replication`] with seed 1. The scene is played only once per stage.
fn replication<'a>(stage: &'a Stage<'_>) -> Result<&'a Recording, SubjectError> {
    stage
        .replication
        .get_or_init(|| play_replication(stage, 1))
        .as_ref()
        .map_err(Clone::clone)
}

fn sent_by(recording: &Recording, node: u16) -> impl Iterator<Item = &Message> {
    recording
        .between_nodes()
        .filter(move |message| message.from == Endpoint::Node(node))
}

fn amounts_sent_by(recording: &Recording, node: u16) -> BTreeSet<i64> {
    sent_by(recording, node)
        .flat_map(|message| amounts_in(message.body()))
        .collect()
}

/// True if a message between nodes contains a sum of deltas as an integer.
pub(super) fn sends_integers(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    Ok(replication(stage)?
        .between_nodes()
        .any(|message| !amounts_in(message.body()).is_empty()))
}

/// True if each writer sends the total of its own increments.
pub(in crate::grade) fn sends_totals(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    let recording = replication(stage)?;
    Ok(WRITERS
        .into_iter()
        .all(|node| amounts_sent_by(recording, node).contains(&totals(node).0)))
}

/// True if each writer sends at least two of these growing totals: its increments, its decrements, and their sum.
pub(in crate::grade) fn sends_halves(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    let recording = replication(stage)?;
    Ok(WRITERS.into_iter().all(|node| {
        let sent = amounts_sent_by(recording, node);
        let (up, down) = totals(node);
        [up, down, up + down]
            .iter()
            .filter(|total| sent.contains(total))
            .count()
            >= 2
    }))
}

pub(super) fn is_g_counter(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    Ok(stage.options.workload == Workload::GCounter
        && sends_totals(stage)?
        && merges_by_maximum(stage, 1)?)
}

pub(super) fn is_pn_counter(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    Ok(sends_halves(stage)? && merges_by_maximum(stage, 1)? && merges_by_maximum(stage, -1)?)
}

/// True if a receiver keeps the larger count. After a real message, it gets a copy with three times the count, and the
/// real one again. `sign` selects the increments or the decrements.
fn merges_by_maximum(stage: &Stage<'_>, sign: i64) -> Result<bool, SubjectError> {
    let real = amount(0);
    let forged = 3 * real;
    let at = TWO_TICKS / 2.0;

    let (keeps_forged, _) = stage.play(stage.cluster(LATENCY), |player| {
        player.request(100.0, 0, add(sign * real));
        let recording = player.run_until(at);
        let message = sent_by(recording, 0)
            .find(|message| amounts_in(message.body()).contains(&real))?
            .clone();
        let Endpoint::Node(to) = message.to else {
            return None;
        };

        let copy = message.text.replace(&real.to_string(), &forged.to_string());
        player.schedule(
            at,
            Action::Send {
                from: 0,
                to,
                body: copy,
            },
        );
        player.schedule(
            at + ROUND,
            Action::Send {
                from: 0,
                to,
                body: message.text,
            },
        );

        let reads = stage.read_all(player, at + 3.0 * ROUND);
        let recording = player.run_until(at + 200.0);
        Some(
            reads
                .into_iter()
                .any(|client| recording.reply_body(client)["value"] == sign * forged),
        )
    })?;
    Ok(keeps_forged == Some(true))
}

/// The time of the last message in which a node passes on the total of another one.
fn last_relay(stage: &Stage<'_>) -> Result<Option<f64>, SubjectError> {
    let relays = |message: &&Message| {
        let amounts = amounts_in(message.body());
        WRITERS
            .into_iter()
            .any(|node| message.from != Endpoint::Node(node) && amounts.contains(&totals(node).0))
    };
    Ok(replication(stage)?
        .between_nodes()
        .rfind(relays)
        .map(|message| message.sent))
}

/// True if nodes still pass on each other's totals long after the last add, as in anti-entropy.
pub(super) fn relays_when_idle(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    Ok(last_relay(stage)?.is_some_and(|sent| sent > TWO_TICKS / 2.0))
}

/// True if nodes pass on each other's totals, to one random peer at a time.
pub(super) fn gossips(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    Ok(last_relay(stage)?.is_some() && fan_out(stage)? == 1 && chooses_at_random(stage)?)
}

/// True if a node sends to all others at the moment at which an add arrives.
pub(super) fn pushes_eagerly(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    let recording = replication(stage)?;
    let peers = stage.nodes().len() - 1;
    let is_pushed = |request: &Message| {
        let is_caused = |message: &&Message| {
            message.from == request.to
                && request
                    .arrived
                    .is_some_and(|at| (message.sent - at).abs() < MOMENT)
        };
        recording
            .between_nodes()
            .filter(is_caused)
            .map(|message| message.to)
            .collect::<BTreeSet<_>>()
            .len()
            == peers
    };

    Ok(peers > 0
        && recording
            .messages
            .iter()
            .filter(|message| message.from.is_client())
            .all(is_pushed))
}

/// The largest number of peers that a node contacts at once, on its own initiative or for one message. Answers to the
/// sender of a message do not count.
pub(in crate::grade) fn fan_out(stage: &Stage<'_>) -> Result<usize, SubjectError> {
    let recording = replication(stage)?;
    let mut max_peers = 0;
    for node in stage.nodes() {
        let received = recording
            .between_nodes()
            .filter(|message| message.to == Endpoint::Node(node));
        let mut arrivals: Vec<_> = received
            .filter_map(|message| Some((message.arrived?, message.from)))
            .collect();
        arrivals.sort_by(|(one, _), (other, _)| one.total_cmp(other));
        // The messages that arrived at the moment at which `message` was sent.
        let triggers = |message: &Message| {
            let before = |time: f64| arrivals.partition_point(|(at, _)| *at < time);
            &arrivals[before(message.sent - MOMENT)..before(message.sent + MOMENT)]
        };

        let is_answer = |message: &Message| {
            triggers(message)
                .iter()
                .any(|(_, from)| *from == message.to)
        };
        let unprompted: Vec<_> = sent_by(recording, node)
            .filter(|message| !is_answer(message))
            .collect();

        for (index, first) in unprompted.iter().enumerate() {
            let span = if first.sent > TWO_TICKS / 2.0 {
                ROUND
            } else {
                MOMENT
            };
            let round = unprompted[index..]
                .iter()
                .take(stage.nodes().len())
                .filter(|later| later.sent - first.sent < span);
            let peers: BTreeSet<_> = round.map(|message| message.to).collect();
            max_peers = max_peers.max(peers.len().div_ceil(triggers(first).len().max(1)));
        }
    }
    Ok(max_peers)
}

/// True if each node sends to several peers, in an order that depends on the seed.
pub(in crate::grade) fn chooses_at_random(stage: &Stage<'_>) -> Result<bool, SubjectError> {
    let one = replication(stage)?;
    let other = play_replication(stage, 2)?;
    Ok(stage.nodes().all(|node| {
        let peers: BTreeSet<_> = sent_by(one, node).map(|message| message.to).collect();
        peers.len() > 1
            && sent_by(one, node)
                .zip(sent_by(&other, node))
                .any(|(one, other)| one.to != other.to)
    }))
}
