//! Requests that a stop could not drain, because their home was unreachable.
//!
//! The host saves them, and the next incarnation puts back what the home has taken for their clients. It looks only at frames that arrive
//! after its start, so a list that is read twice puts nothing back twice.

use std::collections::BTreeMap;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{FORMAT, results_of};

use crate::Site;
use crate::home::executor::Task;
use crate::wal::Wal;

/// The requests of earlier incarnations whose results may still arrive.
#[derive(Default)]
pub(super) struct Orphans {
    /// The tasks by home, and by incarnation and serial number.
    requests: BTreeMap<String, BTreeMap<(ReplicaId, u64), Task>>,
    /// The position in the WAL up to which results were looked for.
    position: u64,
}

impl Site {
    /// Returns the encoded requests that were sent and have no result, for the next start. Returns `None` if there are none.
    pub fn save_orphans(&self) -> Option<Vec<u8>> {
        let mut all = self.requests.orphans.requests.clone();
        for request in self.requests.open.values().filter(|request| request.task.can_put_back()) {
            if let Some(serial) = request.serial {
                let tasks = all.entry(request.home.to_string()).or_default();
                tasks.insert((self.store.id(), serial), request.task.clone());
            }
        }
        let bytes =
            postcard::to_extend(&all, vec![FORMAT]).expect("a task has no part that cannot be encoded");
        (!all.is_empty()).then_some(bytes)
    }

    /// Takes over what [`Site::save_orphans`] has returned, before the first link. Returns false if the bytes are damaged.
    pub fn adopt_orphans(&mut self, bytes: &[u8], wal: &impl Wal) -> bool {
        let Some((..=FORMAT, bytes)) = bytes.split_first().map(|(format, rest)| (*format, rest)) else {
            return false;
        };
        let Ok(requests) = postcard::from_bytes(bytes) else { return false };
        self.requests.orphans = Orphans { requests, position: wal.end() };
        true
    }

    /// Puts back the elements in new results of these requests.
    pub(super) fn settle_orphans(&mut self, wal: &mut impl Wal) {
        if self.requests.orphans.requests.is_empty() || self.is_loading() {
            return;
        }
        let Orphans { mut requests, mut position } = std::mem::take(&mut self.requests.orphans);
        position = position.max(wal.begin());
        while position < wal.end()
            && let Some(entry) = wal.read(position)
        {
            position = entry.next;
            for (asked, reply) in results_of(&entry.frame.bytes) {
                if let Some(task) = requests.values_mut().find_map(|tasks| tasks.remove(&asked)) {
                    self.put_back(&task, reply);
                }
            }
        }
        // A home forgets the requests of a link that has ended, so it has no further results once this site has all its frames.
        let mut awaited = self.others();
        awaited.retain(|name| !self.peer(*name).is_some_and(|peer| peer.was_level));
        requests.retain(|home, _| awaited.contains(&NodeName::new(home)));
        self.requests.orphans = Orphans { requests, position };
    }
}
