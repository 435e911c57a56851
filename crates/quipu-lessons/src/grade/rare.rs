//! The scene for a situation that a test run never reaches: a node that has run for a long time.

use super::SubjectError;
use super::stage::{LATENCY, Stage, read};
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
