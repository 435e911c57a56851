//! The search of the WAL for the increments that the author of a stuck `UNLINK` had not seen.
//!
//! Only release 0.1.7 sends an `UNLINK` without a list of the removed sums.
//!
//! The store needs the increments to tell how much of each counter is removed. The WAL has them, because a site retains the frames
//! that a peer lacked until it has everything that the peer had by then. After a partition these can be gigabytes, so the
//! search takes steps, between which clients are served. If it fails, the site asks for a snapshot.

use quipu_crdt::ReplicaId;
use quipu_store::{Frame, Store, UnseenWrites};

use crate::protocol::WalOffset;
use crate::wal::Wal;

/// A store, and the author and the last change of a frame that is stuck there.
type Subject = (ReplicaId, ReplicaId, u64);

/// The search for the latest stuck frame.
#[derive(Default)]
pub(in crate::replica) struct UnlinkSearch {
    subject: Option<Subject>,
    /// `None` once the search has ended.
    progress: Option<RunningSearch>,
}

struct RunningSearch {
    writes: UnseenWrites,
    /// The next entry of the WAL.
    position: WalOffset,
    /// The end of the WAL at the previous step.
    end: WalOffset,
}

impl UnlinkSearch {
    /// Returns true if further steps may let the store apply a stuck frame.
    pub(in crate::replica) fn can_help(&self, frame: &Frame, store: &Store) -> bool {
        if self.subject == Some(subject(frame, store)) {
            self.progress.is_some()
        } else {
            store.begin_unlink_search(frame).is_some()
        }
    }

    /// Drops the search, because no frame is stuck.
    pub(in crate::replica) fn cancel(&mut self) {
        *self = Self::default();
    }

    /// Reads `size` bytes of the WAL, and as many as it has grown by. The frame's author had seen everything before the
    /// position `from`, and the WAL must have all changes of the store.
    ///
    /// After the last step, it returns the frame with the sums that it has found.
    pub(in crate::replica) fn step(
        &mut self,
        frame: &Frame,
        from: WalOffset,
        size: u64,
        wal: &mut dyn Wal,
        store: &Store,
    ) -> Option<Frame> {
        let subject = subject(frame, store);
        if self.subject.replace(subject) != Some(subject) {
            self.progress = store
                .begin_unlink_search(frame)
                .map(|writes| RunningSearch {
                    writes,
                    position: from,
                    end: wal.end(),
                });
        }

        let is_done = |progress: &mut RunningSearch| progress.read(size, wal, store);
        let progress = self.progress.take_if(is_done)?;
        store.end_unlink_search(frame, progress.writes)
    }
}

impl RunningSearch {
    /// Returns true at the end of the WAL, or at an entry that cannot be read.
    fn read(&mut self, size: u64, wal: &mut dyn Wal, store: &Store) -> bool {
        let growth = wal.end().since(std::mem::replace(&mut self.end, wal.end()));
        self.position = self.position.max(wal.begin());
        let until = self.end.min(self.position + size + growth);

        while self.position < until {
            let Some(header) = wal.skim(self.position) else {
                return true;
            };

            let next = header.next;
            if self.writes.needs(header.frame, store)
                && let Some(entry) = wal.read(self.position)
            {
                self.writes.add(entry.frame, store);
            }
            self.position = next;
        }
        self.position >= self.end
    }
}

fn subject(frame: &Frame, store: &Store) -> Subject {
    (store.id(), frame.incarnation, frame.last)
}

#[cfg(test)]
mod tests {
    use quipu_store::Reply;

    use super::*;
    use crate::testing::TestSite;
    use crate::{Input, Message};

    /// So many fields that a removal has a change of its own for their sums.
    const FIELDS: usize = 1024;

    /// Lets two linked sites catch up with each other. Returns true if the second has asked for a snapshot.
    fn exchange([paris, tokyo]: &mut [TestSite; 2]) -> bool {
        let is_request = |it: &Vec<u8>| matches!(Message::decode(it), Some(Message::Stuck));
        let mut has_asked = false;
        for _ in 0..5 {
            paris.tick_towards(tokyo);
            has_asked |= tokyo.tick_towards(paris).iter().any(is_request);
        }
        has_asked
    }

    /// Turns the frame that removes tokyo's sums from the key `k` into one of release 0.1.7.
    ///
    /// The two kinds of changes are neighbours with the same encoding. A store ignores the sums of an unknown site.
    fn without_list(frame: &Frame) -> Frame {
        let mut bytes = frame.bytes.to_vec();
        let key = bytes
            .windows(9)
            .position(|it| it.starts_with(b"\x01k") && it.ends_with(b"\x05tokyo"))
            .expect("the frame lists the sums");

        bytes[key - 1] += 1;
        for at in key..bytes.len() {
            if bytes[at..].starts_with(b"tokyo") {
                bytes[at] = b'x';
            }
        }
        Frame::from_bytes(bytes).unwrap()
    }

    /// Returns two sites of which the second has a stuck `UNLINK`, and a backlog that begins with a concurrent increment.
    fn with_stuck_unlink() -> [TestSite; 2] {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(TestSite::new);
        paris.connect(&mut tokyo);
        for field in 0..FIELDS {
            tokyo.call(&format!("HINCRBY k {field} 1000"));
        }
        let mut sites = [paris, tokyo];
        exchange(&mut sites);

        let [mut paris, mut tokyo] = sites;
        assert_eq!(paris.call("UNLINK k"), Reply::Integer(1));
        paris.cx().commit();
        let (removal, _) = paris.wal.memory.frames.last_mut().unwrap();
        *removal = without_list(removal);

        tokyo.store.recent.set_max_bytes(0);
        for line in ["HINCRBY k 7 1"].into_iter().chain(["INCR n"; 200]) {
            tokyo.call(line);
            tokyo.cx().commit();
        }
        paris.tick_towards(&mut tokyo);
        assert!(tokyo.replica.buffer().stuck().is_some());
        [paris, tokyo]
    }

    #[test]
    fn a_stuck_unlink_is_applied_after_a_search_in_steps_during_which_clients_write() {
        let [paris, mut tokyo] = with_stuck_unlink();
        let mut steps = 0;
        while tokyo.has_background_work() {
            // More than a step reads.
            for _ in 0..20 {
                tokyo.call("HINCRBY k 8 1");
                tokyo.cx().commit();
            }
            let sent = tokyo.send("paris", 0);
            assert!(!sent.contains(&Message::Stuck.encode()));

            tokyo.step(Input::Idle);
            steps += 1;
            assert!(steps < 100, "the search does not catch up");
        }
        assert!(steps > 5 && tokyo.replica.buffer().is_empty());

        let mut sites = [paris, tokyo];
        assert!(!exchange(&mut sites));
        for site in &mut sites {
            let totals = [1, 20 * steps].map(|it| Reply::Bulk(it.to_string().into()));
            assert_eq!(site.call("HMGET k 7 8"), Reply::Array(totals.into()));
            assert_eq!(site.call("HLEN k"), Reply::Integer(2));
        }
    }

    #[test]
    fn a_site_asks_for_a_snapshot_if_its_wal_lacks_the_concurrent_increment() {
        let [_, mut tokyo] = with_stuck_unlink();
        let end = tokyo.wal.end();
        tokyo.wal.memory.frames.clear();
        tokyo.wal.memory.begin = end;

        tokyo.step(Input::Idle);
        assert!(!tokyo.has_background_work());
        assert!(tokyo.send("paris", 0).contains(&Message::Stuck.encode()));
        assert_eq!(tokyo.call("HGET k 7"), Reply::Bulk(b"1001".into()));
    }
}
