//! Committed offsets: a server may forget them, but must not invent them, because new clients begin there.

use std::collections::BTreeMap;

use super::{Action, Anomaly, Finding, Log};
use crate::{Completion, Operation};

/// Reports committed offsets that lie beyond a message which no client has committed.
pub(super) fn check(
    history: &[Operation<Action>],
    logs: &BTreeMap<u64, Log>,
    findings: &mut Vec<Finding>,
) {
    let commits = highest_commits(history);
    for (number, operation) in history.iter().enumerate() {
        let (Action::ListCommittedOffsets { offsets }, Some(end)) =
            (&operation.action, operation.completed())
        else {
            continue;
        };

        for (key, offset) in offsets {
            let commits = commits.get(key).map_or(&[][..], Vec::as_slice);
            let invoked_count = commits.partition_point(|(invoked, _)| *invoked <= end);
            let highest = invoked_count.checked_sub(1).map(|last| commits[last].1);
            let skipped = logs
                .get(key)
                .and_then(|log| log.first_between(highest, *offset));
            if let Some(skipped) = skipped {
                findings.push(Finding {
                    anomaly: Anomaly::UncommittedOffset,
                    key: *key,
                    operations: vec![number, skipped.operation],
                    messages: vec![skipped.message],
                });
            }
        }
    }
}

/// For each log, the sorted invocation positions of its commits that did not fail, each with the highest offset
/// committed so far.
fn highest_commits(history: &[Operation<Action>]) -> BTreeMap<u64, Vec<(u64, u64)>> {
    let mut commits: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
    for operation in history
        .iter()
        .filter(|operation| operation.completion != Completion::Failed)
    {
        if let Action::CommitOffsets { offsets } = &operation.action {
            for (key, offset) in offsets {
                commits
                    .entry(*key)
                    .or_default()
                    .push((operation.invoked, *offset));
            }
        }
    }

    for commits in commits.values_mut() {
        commits.sort_unstable();
        let mut highest = 0;
        // Replace each offset by the running maximum.
        for (_, offset) in commits {
            highest = highest.max(*offset);
            *offset = highest;
        }
    }
    commits
}
