//! Scenes for situations that a test run reaches rarely or never. Each returns the reason why a node fails in it.

use quipu_harness::words::printable;
use serde_json::json;

use super::scene::Action;
use super::stage::{LATENCY, PRECONDITION_FAILED, Stage, read};
use super::subject::Broken;
use super::updates::{shown, shows, update};

/// The seconds after which `update_after_uptime` sends its later updates.
const UPTIME: f64 = 30.0;

/// Catches a number that grows with each message, such as a clock that is merged by adding. A test run ends before it
/// overflows.
pub(super) fn update_after_uptime(stage: &Stage<'_>) -> Result<Option<String>, Broken> {
    let (workload, later) = (stage.options.workload, 1000.0 * UPTIME);
    let times = [100.0, later, later + 1.0];
    let (reader, recording) = stage.play(stage.cluster(LATENCY), |player| {
        for (index, at) in (0..).zip(times) {
            player.request(at, 0, update(workload, index));
        }
        let reader = player.request(later + 1000.0, 0, read());
        player.run_until(later + 2000.0);
        reader
    })?;

    let is_complete = (0..).zip(times).all(|(index, _)| shows(workload, recording.answer(reader), index));
    Ok((!is_complete).then(|| {
        format!(
            "After {UPTIME} seconds, n0 loses one of its own updates. Look for a number that grows with every message, \
             until it overflows or is too large to increment."
        )
    }))
}

/// Edits an empty text beyond its end.
pub(super) fn position_beyond_end(stage: &Stage<'_>) -> Result<Option<String>, Broken> {
    let requests = [
        json!({ "type": "insert", "position": 1, "text": "a" }),
        json!({ "type": "delete", "position": 0, "length": 1 }),
    ];
    let (clients, recording) = stage.play(stage.cluster(LATENCY), |player| {
        let clients = requests.clone().map(|body| player.request(100.0, 0, body));
        player.run_until(1100.0);
        clients
    })?;

    Ok(requests.iter().zip(clients).find_map(|(request, client)| {
        let answer = recording.answer(client);
        (answer["type"] != "error" || answer["code"] != PRECONDITION_FAILED).then(|| {
            format!(
                "The text was empty, and the answer to `{request}` was `{}`. Refuse an edit beyond the end of the text \
                 with the error {PRECONDITION_FAILED}, as the starting code does.",
                printable(&answer.to_string(), 160)
            )
        })
    }))
}

/// Sets the quantity of one product on both sides of a partition.
pub(super) fn concurrent_settings(stage: &Stage<'_>) -> Result<Option<String>, Broken> {
    let read_at = 1000.0 * (1.0 + stage.options.quiet_time);
    let (reads, recording) = stage.play(stage.cluster(LATENCY), |player| {
        stage.links(player, 0.0, Action::Cut);
        for (node, quantity) in stage.nodes().zip([3, 5, 4]) {
            player.request(
                100.0,
                node,
                json!({ "type": "set_quantity", "product": "tea", "quantity": quantity }),
            );
        }
        stage.links(player, 500.0, Action::Heal);
        let reads = stage.read_all(player, read_at);
        player.run_until(read_at + 1000.0);
        reads
    })?;

    let quantities: Vec<_> =
        reads.into_iter().map(|client| shown(recording.answer(client))["tea"].clone()).collect();
    // Nodes that still disagree are slow or wrong, which the test runs report.
    let is_settled = quantities.windows(2).all(|pair| pair[0] == pair[1]);
    Ok(quantities.first().filter(|quantity| is_settled && **quantity != 5).map(|quantity| {
        format!(
            "During a partition, three nodes set the quantity of tea to 3, 5 and 4. Afterwards they showed {quantity}. \
             The largest of concurrent settings must win."
        )
    }))
}
