//! Orphans: requests that were still open when the site stopped, because their home was unreachable.
//!
//! The runtime saves them, and the next incarnation puts back the elements that the home has popped for their clients.
//! It examines only frames that arrive after its start, so loading the list twice never puts an element back twice.

use std::collections::BTreeMap;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{ELECTED, FORMAT, RaftGroupReport, results_of};

use super::executor::put_back;
use super::requests::Requests;
use crate::protocol::{MAX_CLOCK_SKEW, Task, WalOffset};
use crate::replica::{Cx, members};
use crate::replication::Peers;
use crate::wal;

/// The label of saved orphans: the first format with their encoding. A downgraded site would refuse the newest format.
const ENCODING: u8 = 7;

/// Time after a start within which an elected home can still commit earlier requests, in milliseconds.
const COMMIT_WINDOW: u64 = 10_000 + MAX_CLOCK_SKEW;

/// The requests of earlier incarnations whose results may still arrive.
#[derive(Default)]
pub(crate) struct Orphans {
    /// The tasks by home, and by incarnation and serial number.
    requests: BTreeMap<String, BTreeMap<(ReplicaId, u64), Task>>,
    /// The position in the WAL up to which results were looked for.
    position: WalOffset,
}

impl Orphans {
    /// Encodes the orphans, together with the open requests that this incarnation has sent and whose elements or units
    /// can be put back. Returns `None` if there are none.
    pub(crate) fn save(&self, open: &Requests, incarnation: ReplicaId) -> Option<Vec<u8>> {
        let mut all = self.requests.clone();
        for (home, serial, task) in open.sent().filter(|(.., task)| task.can_put_back()) {
            all.entry(home.to_string())
                .or_default()
                .insert((incarnation, serial), task.clone());
        }

        let bytes = postcard::serialize_with_flavor(&all, vec![ENCODING])
            .expect("a task has no part that cannot be encoded");
        (!all.is_empty()).then_some(bytes)
    }

    /// Replaces the orphans with saved ones, whose results can come after this WAL position. Returns false if they are
    /// corrupt or in a newer format.
    pub(crate) fn adopt(&mut self, bytes: &[u8], position: WalOffset) -> bool {
        let [..=FORMAT, bytes @ ..] = bytes else {
            return false;
        };
        let Ok(requests) = postcard::from_bytes(bytes) else {
            return false;
        };

        *self = Self { requests, position };
        true
    }

    /// Puts back the popped elements and a stock's units in the orphans' new results, and forgets the orphans that can
    /// no longer get a result. Does nothing while the site is loading.
    pub(super) fn put_back_results(&mut self, peers: &Peers, cx: &mut Cx<'_>) {
        if self.requests.is_empty() || cx.replica.is_loading() {
            return;
        }

        self.position = wal::scan(cx.wal, self.position, |frame| {
            for (id, reply) in results_of(&frame.bytes) {
                if let Some(task) = self
                    .requests
                    .values_mut()
                    .find_map(|tasks| tasks.remove(&id))
                {
                    put_back(&task, reply, cx.store);
                }
            }
        });

        // A home drops the requests of an ended link, so no further result can come once this site has been in sync
        // with it.
        let mut awaited = members::others(cx.store);
        awaited.retain(|name| !peers.was_in_sync(*name));
        // An entry made after this start follows everything that an elected home had proposed earlier.
        let may_still_commit = |report: RaftGroupReport| {
            peers
                .started()
                .is_none_or(|started| report.time < started + COMMIT_WINDOW)
        };
        if RaftGroupReport::of(cx.store).is_some_and(may_still_commit) {
            awaited.push(NodeName::new(ELECTED));
        }
        self.requests
            .retain(|home, _| awaited.contains(&NodeName::new(home)));
    }
}
