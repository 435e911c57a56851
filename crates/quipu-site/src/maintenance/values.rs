//! Values that a site lacks because it could not apply a patch. Another site writes them out.

use quipu_crdt::NodeName;
use serde_bytes::Bytes;

use crate::Site;
use crate::protocol::message::Message;
use crate::replication::peer::Peer;
use crate::site::{Effect, Now};

/// Time after which a site asks again, in milliseconds.
const AGAIN: u64 = 1000;

/// Time for which only the author's site is asked, so that one answer is made.
const AUTHOR_ONLY: u64 = 5000;

/// Time after which a value that no member has counts as lost, in milliseconds. A killed process can lose a value that others
/// know only by its patches; its client has no answer then.
const LOST: u64 = 30_000;

/// Maximum number of keys that a site asks for at a time. The answers can be long.
const MAX_KEYS: usize = 100;

/// The requests for the values of one key.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Asked {
    since: u64,
    next: u64,
    /// The time since which all members could have answered.
    complete: u64,
}

impl Site {
    /// Asks linked sites for missing values.
    pub(crate) fn ask_for_values(&mut self, now: Now, out: &mut Vec<Effect>) {
        let missing = self.store.missing();
        if missing.is_empty() && self.asked.is_empty() {
            return;
        }
        // Two sites that go on patching the same key could otherwise exchange its value all the time.
        let is_missing = |key: &Vec<u8>| missing.binary_search_by(|(missing, _)| missing.cmp(key)).is_ok();
        self.asked.retain(|key, asked| {
            if !is_missing(key) {
                (asked.since, asked.complete) = (now.steady, now.steady);
            }
            asked.next > now.steady || is_missing(key)
        });
        let members = if missing.is_empty() { None } else { self.linked_members() };
        let mut asks = 0;
        for (key, author) in missing {
            let new = Asked { since: now.steady, next: 0, complete: now.steady };
            let asked = self.asked.entry(key.clone()).or_insert(new);
            match &members {
                None => asked.complete = now.steady,
                Some(members) if now.steady - asked.complete >= LOST => {
                    // One site settles the value for all: the author's, or the first if that was forgotten.
                    let judge = if members.contains(&author) { Some(&author) } else { members.first() };
                    if judge == Some(&self.store.id().node) {
                        self.store.give_up(&key);
                    }
                }
                Some(_) => {}
            }
            if asks == MAX_KEYS || asked.next > now.steady {
                continue;
            }
            asks += 1;
            asked.next = now.steady + AGAIN;
            let is_linked = |name: &NodeName| self.peers.get(name).is_some_and(Peer::is_linked);
            let is_late = now.steady - asked.since >= AUTHOR_ONLY;
            let all = self.peers.keys().copied().filter(is_linked);
            let asked = all.filter(|name| *name == author || is_late || !is_linked(&author));
            let message = Message::MissingValue(Bytes::new(&key)).encode();
            // Usually the author of the other change lacks the value as well, and asks first.
            let unlinked = (self.only_reads() && is_late).then_some(author);
            out.extend(asked.chain(unlinked).map(|name| Effect::Send(name, message.clone())));
        }
    }

    /// Returns the names of all members, if each of them is linked.
    fn linked_members(&mut self) -> Option<Vec<NodeName>> {
        let members: Vec<NodeName> = self.members().keys().map(|name| NodeName::new(name)).collect();
        let is_there =
            |name: &NodeName| *name == self.name() || self.peers.get(name).is_some_and(Peer::is_linked);
        members.iter().all(is_there).then_some(members)
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::ReplicaId;
    use quipu_store::{FORMAT, Receipt, Replies, Store};

    use super::*;
    use crate::shared_log::SharedLog;
    use crate::snapshot::tests::site;
    use crate::{Input, MemoryWal};

    /// Creates a site that lacks a value which a process of paris has made.
    fn lacking(name: &str) -> Site {
        let mut killed = Store::new(ReplicaId::new(NodeName::new("paris"), 9), 7);
        killed.write_format(FORMAT);
        killed.execute(&[b"SET", b"k", &[b'x'; 2000]], &mut Replies::default());
        let written = killed.take_frames().next().unwrap().bytes;
        killed.set_time(1);
        killed.execute(&[b"APPEND", b"k", b"lost"], &mut Replies::default());
        let patch = killed.take_frames().next().unwrap().bytes;
        // The site starts again without the patch, replaces the value, and gets the patch from another site.
        let mut site = site(name);
        assert_eq!(site.store.receive(&written), Ok(Receipt::Applied));
        site.store.execute(&[b"SET", b"k", b"new"], &mut Replies::default());
        assert_eq!(site.store.receive(&patch), Ok(Receipt::Applied));
        site
    }

    #[test]
    fn a_site_that_only_reads_asks_the_author_if_no_member_has_done_so() {
        let mut reader = lacking("tokyo");
        reader.shared_log = Some(SharedLog::new(true));
        let mut asks = |steady| {
            let mut out = Vec::new();
            reader.step(Input::Tick, &mut MemoryWal::default(), Now { wall: 0, steady }, &mut out);
            out.contains(&Effect::Send("paris".into(), Message::MissingValue(Bytes::new(b"k")).encode()))
        };
        assert_eq!([0, AUTHOR_ONLY - AGAIN, AUTHOR_ONLY].map(&mut asks), [false, false, true]);
    }

    #[test]
    fn a_value_that_no_member_has_does_not_stay_missing() {
        let (mut paris, mut wal) = (lacking("paris"), MemoryWal::default());
        let mut misses = |steady| {
            paris.step(Input::Tick, &mut wal, Now { wall: 0, steady }, &mut Vec::new());
            !paris.store.missing().is_empty()
        };
        assert_eq!([0, LOST - 1, LOST].map(&mut misses), [true, true, false]);
        let mut replies = Replies::default();
        paris.store.execute(&[b"GET", b"k"], &mut replies);
        assert_eq!(replies.take(), [quipu_store::Reply::Bulk(b"new".to_vec())]);
    }
}
