//! Scenes for situations that a test run reaches rarely or never.
//!
//! Each function returns the reason why the node fails in its scene, or `None` if it passes.

use quipu_harness::text::printable;
use quipu_sim::Distribution;
use serde_json::json;

use super::SubjectError;
use super::scene::Action;
use super::stage::{LATENCY, PRECONDITION_FAILED, Stage, add, calls, read};
use super::updates::{includes_update, read_result, update};

/// The seconds after which `update_after_uptime` sends its later updates.
const UPTIME: f64 = 30.0;

/// Catches a number that grows with each message, such as a clock that is merged by adding. A test run ends before it
/// overflows.
pub(super) fn update_after_uptime(stage: &Stage<'_>) -> Result<Option<String>, SubjectError> {
    let workload = stage.options.workload;
    let later = 1000.0 * UPTIME;
    let times = [100.0, later, later + 1.0];
    let (reader, recording) = stage.play(stage.cluster(LATENCY), |player| {
        for (index, at) in (0..).zip(times) {
            player.request(at, 0, update(workload, index));
        }
        let reader = player.request(later + 1000.0, 0, read());
        player.await_replies(&[reader], later + 2000.0);
        reader
    })?;

    let is_complete = (0..)
        .zip(times)
        .all(|(index, _)| includes_update(workload, recording.reply_body(reader), index));
    Ok((!is_complete).then(|| {
        format!(
            "After {UPTIME} seconds, n0 loses one of its own updates. Look for a number that grows with every message, \
             until it overflows or is too large to increment."
        )
    }))
}

/// Checks that an edit beyond the end of an empty text is refused.
pub(super) fn position_beyond_end(stage: &Stage<'_>) -> Result<Option<String>, SubjectError> {
    let requests = [
        json!({ "type": "insert", "position": 1, "text": "a" }),
        json!({ "type": "delete", "position": 0, "length": 1 }),
    ];
    let (clients, recording) = stage.play(stage.cluster(LATENCY), |player| {
        let clients = requests.clone().map(|body| player.request(100.0, 0, body));
        player.await_replies(&clients, 1100.0);
        clients
    })?;

    Ok(requests.iter().zip(clients).find_map(|(request, client)| {
        let answer = recording.reply_body(client);
        (answer["type"] != "error" || answer["code"] != PRECONDITION_FAILED).then(|| {
            format!(
                "The text was empty, and the answer to `{request}` was `{}`. Refuse an edit beyond the end of the text \
                 with the error {PRECONDITION_FAILED}, as the starting code does.",
                printable(&answer.to_string(), 160)
            )
        })
    }))
}

/// Checks that the largest quantity wins if isolated nodes set the quantity of one product concurrently. Passes if the
/// nodes still disagree after the quiet time.
pub(super) fn concurrent_settings(stage: &Stage<'_>) -> Result<Option<String>, SubjectError> {
    let read_at = 1000.0 * (1.0 + stage.options.quiet_time);
    let (reads, recording) = stage.play(stage.cluster(LATENCY), |player| {
        stage.set_all_links(player, 0.0, Action::Cut);
        for (node, quantity) in stage.nodes().zip([3, 5, 4]) {
            player.request(
                100.0,
                node,
                json!({ "type": "set_quantity", "product": "tea", "quantity": quantity }),
            );
        }
        stage.set_all_links(player, 500.0, Action::Heal);
        let reads = stage.read_all(player, read_at);
        player.await_replies(&reads, read_at + 1000.0);
        reads
    })?;

    let quantities: Vec<_> = reads
        .into_iter()
        .map(|client| read_result(recording.reply_body(client))["tea"].clone())
        .collect();
    // Nodes that still disagree are slow or wrong, which the test runs report.
    let is_settled = quantities.windows(2).all(|pair| pair[0] == pair[1]);
    Ok(quantities.first().filter(|quantity| is_settled && **quantity != 5).map(|quantity| {
        format!(
            "During a partition, three nodes set the quantity of tea to 3, 5 and 4. Afterwards they showed {quantity}. \
             The largest of concurrent settings must win."
        )
    }))
}

/// The number of adds in `overtaken_fence`. In each round, a read that does not wait for its fence overtakes it with a
/// probability of one half.
const ROUNDS: u16 = 15;

/// Checks that a read waits for its fence. Reads on every node long after each add, while requests to the store
/// overtake each other. A test run has only one such round, at its end. A node that does not use the store passes.
pub(super) fn overtaken_fence(stage: &Stage<'_>) -> Result<Option<String>, SubjectError> {
    let mut cluster = stage.cluster(5.0);
    cluster.network.latency.distribution = Distribution::Uniform;
    let pause = stage.options.quiet_time + 1.0;

    let (reason, _) = stage.play(cluster, |player| {
        let mut at = 100.0;
        let mut expected = 0;
        for node in stage.nodes().cycle().take(ROUNDS.into()) {
            let writer = player.request(at, node, add(1));
            let readers = stage.read_all(player, at + 1000.0 * pause);
            at += 1000.0 * (pause + 1.0);
            let recording = player.run_until(at);
            // A node that does not use the store has no fence.
            if calls(recording).is_empty() {
                return None;
            }

            expected += i64::from(recording.reply_body(writer)["type"] == "add_ok");
            let values = readers.into_iter().filter_map(|reader| recording.reply_body(reader)["value"].as_i64());
            if let Some(value) = values.min().filter(|value| *value < expected) {
                return Some(format!(
                    "A read returned {value} instead of {expected}, {pause} seconds after the last add. In this run, requests \
                     overtook each other on their way to the store. A write makes a read current only if the node waits \
                     for the write's answer before it reads."
                ));
            }
        }
        None
    })?;
    Ok(reason)
}
