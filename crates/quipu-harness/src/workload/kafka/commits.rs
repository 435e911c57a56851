//! Checks that acknowledged commits of offsets are kept, and that they reach the other nodes.
//!
//! The protocol does not say how commits combine. A node may keep the highest offset or the latest one, and may
//! replicate asynchronously. So a listed offset is wrong only if it is below every commit that could still be in
//! effect.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_node::Time;

use super::offsets::{self, Offset};
use crate::check::reads::REPLICATION_LAG;
use crate::check::{Incarnations, ReadCheck, ReadCheckName};
use crate::history::{Action, Operation, Outcome};
use crate::workload::with_client_views;

/// A commit of one log's offset that may have happened.
pub(super) struct Commit<'a> {
    op: &'a Operation,
    offset: Offset,
}

/// The commits of each log, in order of invocation.
pub(super) fn by_log(history: &[Operation]) -> BTreeMap<u64, Vec<Commit<'_>>> {
    let mut commits: BTreeMap<u64, Vec<Commit<'_>>> = BTreeMap::new();
    for (op, client) in with_client_views(history) {
        if op.action == Action::CommitOffsets && !matches!(op.outcome, Outcome::Fail(_)) {
            for (key, offset) in client.consumer.uncommitted {
                commits.entry(key).or_default().push(Commit { op, offset });
            }
        }
    }
    commits
}

/// Checks every offset that was listed or left out. Returns the checks that had something to examine.
pub(super) fn check(
    incarnations: &Incarnations,
    history: &[Operation],
) -> impl Iterator<Item = ReadCheck> {
    let commits = by_log(history);
    let load_ended = history
        .iter()
        .filter(|op| !op.is_final)
        .map(|op| op.completed)
        .max()
        .unwrap_or_default();

    let mut kept = ReadCheck::new(ReadCheckName::CommitsKept);
    let mut shared = ReadCheck::new(ReadCheckName::CommitsShared);
    for (index, list) in history.iter().enumerate() {
        let (Action::Assign { keys, .. }, Outcome::Ok(reply)) = (&list.action, &list.outcome)
        else {
            continue;
        };
        let listed = offsets::committed(reply);
        for key in keys {
            let Some(commits) = commits.get(key) else {
                continue;
            };
            let listing = Listing {
                incarnations,
                list,
                key: *key,
                offset: listed.get(key).copied(),
                commits,
            };

            let own = listing.required_commits(list.invoked, true);
            if !own.is_empty() {
                kept.record(index, listing.violation(&own));
            }

            // Only commits from well before the end of the load must be visible: `seq-kv` may hide the last writes from
            // other nodes forever.
            let foreign = if list.is_final {
                listing.required_commits(load_ended, false)
            } else {
                Vec::new()
            };
            if !foreign.is_empty() {
                shared.record(index, listing.violation(&foreign));
            }
        }
    }
    [kept, shared].into_iter().filter(|check| check.checked > 0)
}

/// The offset of one log in a reply to `list_committed_offsets`.
struct Listing<'a> {
    incarnations: &'a Incarnations,
    /// The operation that listed the offsets.
    list: &'a Operation,
    key: u64,
    /// The listed offset. `None` if the reply left the log out.
    offset: Option<Offset>,
    /// All commits of the log.
    commits: &'a [Commit<'a>],
}

impl Listing<'_> {
    /// The latest commit of each node that the listing must reflect: acknowledged well before `until`, and without a
    /// restart since. `is_own` selects the listing node, or else the other nodes.
    fn required_commits(&self, until: Time, is_own: bool) -> Vec<&Commit<'_>> {
        let mut latest: Vec<&Commit<'_>> = Vec::new();
        for commit in self.commits.iter().rev() {
            let op = commit.op;
            let is_same_incarnation = |node| {
                self.incarnations
                    .is_same_incarnation(node, op.invoked, self.list.completed)
            };
            if (op.node == self.list.node) == is_own
                && op.is_ok()
                && op.completed + REPLICATION_LAG < until
                && latest.iter().all(|later| later.op.node != op.node)
                && is_same_incarnation(op.node)
                && is_same_incarnation(self.list.node)
            {
                latest.push(commit);
            }
        }
        latest
    }

    /// Describes the violation if the listed offset is below every commit that may still be in effect. A commit is out
    /// of effect if it was acknowledged, and `due` has a later one of the same node.
    fn violation(&self, due: &[&Commit<'_>]) -> Option<String> {
        // Commits from another node may be reordered on their way to the listing node.
        let lag = |op: &Operation| {
            if op.node == self.list.node {
                Duration::ZERO
            } else {
                REPLICATION_LAG
            }
        };
        let is_replaced = |op: &Operation| {
            op.is_ok()
                && due
                    .iter()
                    .any(|due| due.op.node == op.node && op.completed + lag(op) < due.op.invoked)
        };

        let in_effect = self
            .commits
            .iter()
            .filter(|it| it.op.invoked <= self.list.completed && !is_replaced(it.op));
        let lowest = in_effect.map(|commit| commit.offset).min()?;
        let Commit { op, offset } = due.first()?;

        // Clients treat a missing offset as 0.
        (self.offset.unwrap_or(0) < lowest).then(|| {
            let listed = self.offset.map_or_else(|| "no offset".into(), |offset| format!("offset {offset}"));
            let ago = self.list.invoked.since(op.completed).as_secs_f64();
            format!(
                "n{} lists {listed} for log {}, although n{} acknowledged a commit of offset {offset} {ago:.1} s earlier",
                self.list.node, self.key, op.node
            )
        })
    }
}
