//! Delivers old messages to nodes that have converged. No read may change.
//!
//! A random run rarely reads a node between an old message and the next one, which corrects the state. These scenes do
//! so after every old message.

use std::collections::BTreeSet;

use quipu_harness::text::printable;
use quipu_sim::Endpoint;

use super::SubjectError;
use super::scene::{Action, Message, Player};
use super::stage::{Stage, read};
use super::updates::{read_result, removal, small_update};

/// The maximum number of messages that a scene delivers.
const MAX_MESSAGES: usize = 60;

/// The milliseconds between two old messages.
const SPACING: f64 = 23.0;
/// The milliseconds between an old message and the read that follows it.
const READ_AFTER: f64 = 3.0;

/// The reason why a message is old.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Redelivery {
    /// It has arrived before.
    Duplicate,
    /// Later messages have overtaken it.
    Delayed,
}

/// Delivers a sample of at most `MAX_MESSAGES` old messages, the newest first, and describes the first that changes a
/// read. `None` if there is none, if an earlier request fails, or if the nodes do not converge.
pub(super) fn find_changed_read(
    stage: &Stage<'_>,
    redelivery: Redelivery,
) -> Result<Option<String>, SubjectError> {
    let scene = stage.play(stage.cluster(1.0), |player| {
        let converged = converge(stage, player, redelivery)?;
        let mut at = player.now();
        let before = read_result(player.run_until(at).reply_body(converged.reader));

        let mut deliveries = Vec::new();
        for message in converged.old_messages {
            let (Endpoint::Node(from), Endpoint::Node(to)) = (message.from, message.to) else {
                continue;
            };
            player.schedule(
                at,
                Action::Send {
                    from,
                    to,
                    body: message.text.clone(),
                },
            );
            deliveries.push((player.request(at + READ_AFTER, to, read()), message));
            at += SPACING;
        }

        let readers: Vec<_> = deliveries.iter().map(|(client, _)| *client).collect();
        let recording = player.await_replies(&readers, at + 1000.0);
        let reads = deliveries
            .into_iter()
            .map(|(client, message)| (read_result(recording.reply_body(client)), message));
        let (after, message) = reads
            .into_iter()
            .find(|(after, _)| !after.is_null() && *after != before)?;
        Some((before, after, message))
    });
    let (found, _) = scene.map_err(|error| {
        let error = Box::new(error);
        match redelivery {
            Redelivery::Duplicate => SubjectError::OnDuplicates(error),
            Redelivery::Delayed => SubjectError::OnDelays(error),
        }
    })?;

    Ok(found.map(|(before, after, Message { from, to, body, .. })| {
        let body = printable(&body.to_string(), 160);
        match redelivery {
            Redelivery::Duplicate => format!(
                "A message that arrives twice changes the result. {to} showed {before}. Then {from}'s message `{body}` \
                 arrived again, and {to} showed {after}. A message that is already known must change nothing."
            ),
            Redelivery::Delayed => format!(
                "A late message changes the result. {to} showed {before}. Then {from}'s message `{body}` arrived after \
                 newer ones, and {to} showed {after}. An old message must neither undo nor repeat an update."
            ),
        }
    }))
}

/// The old messages of a converged cluster, and a client that has read its value.
struct Converged {
    old_messages: Vec<Message>,
    reader: u32,
}

/// Updates each node in two rounds and waits for convergence. Returns the messages to deliver again.
/// For delayed messages, the links are cut during the first round, and the lost messages are the old ones.
///
/// Returns `None` if a request fails or the nodes do not converge, which other checks report.
fn converge(
    stage: &Stage<'_>,
    player: &mut Player<'_>,
    redelivery: Redelivery,
) -> Option<Converged> {
    let workload = stage.options.workload;
    let round = 1000.0 * stage.options.quiet_time.max(3.0);
    if redelivery == Redelivery::Delayed {
        stage.set_all_links(player, 0.0, Action::Cut);
        stage.set_all_links(player, round, Action::Heal);
    }

    let mut updates = Vec::new();
    for node in stage.nodes() {
        let second = small_update(workload, stage.options.node_count + node);
        let script = [
            (100.0, Some(small_update(workload, node))),
            (round / 2.0, removal(workload, node)),
            (round + 100.0, removal(workload, node)),
            (round + 200.0, Some(second)),
        ];
        for (at, body) in script {
            updates.extend(body.map(|body| player.request(at + f64::from(node), node, body)));
        }
    }

    let reads = stage.read_all(player, 2.0 * round + 200.0);
    let recording = player.await_replies(&reads, 2.0 * round + 1200.0);

    let has_succeeded = |client: &u32| {
        recording.reply_body(*client)["type"]
            .as_str()
            .is_some_and(|kind| kind != "error")
    };
    let values: BTreeSet<_> = reads
        .iter()
        .map(|client| read_result(recording.reply_body(*client)).to_string())
        .collect();
    if !updates.iter().chain(&reads).all(has_succeeded) || values.len() > 1 {
        return None;
    }

    let mut seen = BTreeSet::new();
    let messages: Vec<_> = recording
        .between_nodes()
        .filter(|message| {
            if redelivery == Redelivery::Delayed {
                message.is_lost
            } else {
                message.arrived.is_some()
            }
        })
        .filter(|message| seen.insert((message.from, message.to, message.body.to_string())))
        .collect();

    // Deliver the newest messages first: repeating them tests idempotence alone, without reordering.
    let sample = messages
        .iter()
        .rev()
        .step_by(messages.len().div_ceil(MAX_MESSAGES).max(1));
    Some(Converged {
        old_messages: sample.map(|message| (*message).clone()).collect(),
        reader: *reads.first()?,
    })
}
