//! Scenes for situations that a test run reaches rarely or never.
//!
//! Each function returns the reason why the node fails in its scene, or `None` if it passes.

use quipu_harness::text::printable;
use serde_json::json;

use super::SubjectError;
use super::stage::{LATENCY, PRECONDITION_FAILED, Stage, read};
use super::updates::{includes_update, update};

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
