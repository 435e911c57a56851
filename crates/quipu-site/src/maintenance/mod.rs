//! Periodic work: expiry, sums of earlier incarnations, the part of the WAL that is still needed, missing values and links.

mod absence;
pub(crate) mod values;

use std::num::NonZeroU64;

use quipu_crdt::{Dot, Lattice, NodeName, VersionVector};
use quipu_store::OLDEST;
use serde_bytes::Bytes;

use crate::Site;
use crate::protocol::message::Message;
use crate::replication::peer::Peer;
use crate::site::{Effect, Now};
use crate::wal::Wal;

/// Bounds of the time between two attempts to link to the same site, in milliseconds. It is random, because two sites could
/// otherwise connect to each other at the same moment again and again.
const DIAL_EVERY: std::ops::Range<u64> = 300..1000;

/// Maximum expired keys that are removed at a time. They are hidden already, so nobody sees the difference.
const MAX_EXPIRED: usize = 250;

impl Site {
    pub(crate) fn tick(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        self.store.set_time(now.wall);
        self.open_if_complete();
        if !self.is_loading() {
            self.introduce();
        }
        self.commit(wal, now);
        if self.next_ask == 0 {
            // A frame can be stuck since the start.
            self.free_stuck(wal, now);
            self.next_ask = now.steady;
        }
        self.save_if_due(wal, now, out);
        let others = self.others();
        self.tend_clock(&others);
        self.tend_refusals(&others, now, out);
        if self.only_reads() {
            return self.tend_reader(&others, wal, now, out);
        }
        self.other_members.clone_from(&others);
        self.choose_format(&others);
        self.drop_wal(&others, now, out);
        self.fold(&others);
        self.prepare_flushes(&others);
        self.prepare_read();
        // A site that is joining is linked, but no member yet.
        let linked = self.peers.iter().filter(|(_, peer)| peer.is_linked()).map(|(name, _)| *name);
        self.store.settle(&others.iter().copied().chain(linked).collect::<Vec<_>>());
        if self.store.has_ids() && !self.is_clock_unverified() {
            let known_by_all = self.known_by_all(&others);
            self.store.forget_ids(&others, &known_by_all);
        }
        self.prepare_to_decide(&others, now);
        self.catch_up(now);
        self.expire(now);
        self.tell_away(out);
        if !self.is_loading() {
            self.ask_for_values(now, out);
        }
        self.dial(now, out);
    }

    /// Returns the names of the other members.
    pub(crate) fn others(&mut self) -> Vec<NodeName> {
        let (members, me) = (self.members(), self.name());
        members.into_keys().map(|name| NodeName::new(&name)).filter(|name| *name != me).collect()
    }

    /// Writes the newest format that every site can read. Until then, each site can return to the previous release. A
    /// member that is not linked could run that one by now.
    fn choose_format(&mut self, others: &[NodeName]) {
        let newest = self.settings.format;
        let reads = |name: &NodeName| {
            self.peers.get(name).filter(|peer| peer.is_linked()).map_or(OLDEST, Peer::reads)
        };
        // A site that is joining is linked, but no member yet.
        let joining = self.peers.iter().filter(|(name, peer)| peer.is_linked() && !others.contains(name));
        let all = others.iter().chain(joining.map(|(name, _)| name));
        let common = all.clone().map(reads).fold(newest, u8::min);
        self.outdated = all.filter(|name| reads(name) < newest).copied().collect();
        if !self.is_loading() {
            self.store.write_format(common);
        }
    }

    /// Releases the WAL that no site needs and that a snapshot covers. The shared log keeps frames for the sites that use it.
    fn drop_wal(&mut self, others: &[NodeName], now: Now, out: &mut Vec<Effect>) {
        let on_shared_log = self.members_on_shared_log();
        let is_known = |name: &NodeName| self.peers.contains_key(name) || on_shared_log.contains(name);
        let mut needed = if others.iter().all(is_known) { u64::MAX } else { 0 };
        for (name, peer) in &mut self.peers {
            // A site that is joining is linked, but no member yet.
            if peer.is_linked() || others.contains(name) && !on_shared_log.contains(name) {
                needed = needed.min(peer.needed(&self.store));
            }
        }
        if let Some(shared_log) = &mut self.shared_log {
            needed = needed.min(shared_log.needed(now.steady));
        }
        out.push(Effect::DropWalBefore(needed.min(self.snapshots.newest())));
    }

    /// Lets the store fold the steps of this site's earlier incarnations, once all members have them. A site without others could
    /// be a snapshot of another such site, and both would fold the same steps.
    fn fold(&mut self, others: &[NodeName]) {
        let was_level = |name: &NodeName| self.peers.get(name).is_some_and(|peer| peer.was_level);
        if !others.is_empty()
            && others.iter().all(was_level)
            && let Some(at_start) = self.at_start.take()
        {
            self.store.fold_earlier_incarnations(&at_start);
        }
    }

    /// Lets `FLUSHALL` be one change if every member is linked and this site lacks nothing that they may have forgotten.
    /// Forgets what no flush can need any more, and frees removed content that the world has not taken.
    fn prepare_flushes(&mut self, others: &[NodeName]) {
        let is_level =
            |name: &NodeName| self.peers.get(name).is_some_and(|peer| peer.is_linked() && peer.was_level);
        // A site without a disk may have nobody to ask, and a snapshot does not tell what the flush must leave.
        self.store.allow_flush(self.shared_log.is_none() && others.iter().all(is_level));
        if others.iter().all(|name| self.peers.contains_key(name)) {
            // A site can have flushed before it was forgotten, and return.
            let versions = self.peers.values().map(|peer| &peer.version).chain(self.forgotten.values());
            let versions: Vec<&VersionVector> = versions.collect();
            let has_change =
                |incarnation, number| versions.iter().all(|version| version.of(incarnation) >= number);
            self.store.forget_recent(has_change, versions.is_empty());
        }
        drop(self.store.take_lazy_free());
    }

    /// Makes the next message about keys that were read here. Links take it when they have room.
    fn prepare_read(&mut self) {
        let keys = self.store.take_read();
        if !keys.is_empty() {
            let keys = keys.iter().map(|(key, count)| (Bytes::new(key), *count)).collect();
            self.read = (self.read.0 + 1, Message::ReadKeys(keys).encode());
        }
    }

    /// Removes some expired values that no member can prolong any more. Returns true if there may be more. Each tick does
    /// this once; a server can do it again between its clients.
    pub fn expire(&mut self, now: Now) -> bool {
        if self.only_reads() {
            return false;
        }
        let others = self.others();
        let hidden = others.iter().map(|name| self.peers.get(name).map_or(0, |peer| peer.time)).min();
        let known_by_all = self.known_by_all(&others);
        let mut max = self.store.expire(0, hidden.unwrap_or(now.wall), &known_by_all, MAX_EXPIRED);
        if let Some((since, until)) = self.absence() {
            let is_linked = |name: &NodeName| self.peers.get(name).is_some_and(Peer::is_linked);
            let present: Vec<NodeName> = others.into_iter().filter(is_linked).collect();
            let known_by_all = self.known_by_all(&present);
            max = max.max(self.store.expire(since, until, &known_by_all, MAX_EXPIRED));
        }
        max == MAX_EXPIRED
    }

    /// Returns the changes that this site and all others have.
    fn known_by_all(&self, others: &[NodeName]) -> VersionVector {
        let mut common = VersionVector::default();
        for (incarnation, number) in self.store.version().iter() {
            let known =
                others.iter().map(|name| self.peers.get(name).map_or(0, |peer| peer.version.of(incarnation)));
            if let Some(least) = NonZeroU64::new(known.min().unwrap_or(number).min(number)) {
                common.join(&VersionVector::up_to(Dot::new(incarnation, least)));
            }
        }
        common
    }

    /// Asks for links to members that are away, and to the sites to join.
    fn dial(&mut self, now: Now, out: &mut Vec<Effect>) {
        if now.steady < self.next_dial {
            return;
        }
        self.next_dial = now.steady + self.rng.u64(DIAL_EVERY);
        let (members, me) = (self.members(), self.name());
        let is_linked = |name: &str| {
            let name = NodeName::new(name);
            name == me || self.peers.get(&name).is_some_and(Peer::is_linked)
        };
        let away = members.iter().filter(|(name, _)| !is_linked(name)).map(|(_, address)| address);
        let is_known = |peer: &&String| !members.values().any(|address| address == *peer);
        let asked = self.settings.peers.iter().filter(is_known);
        out.extend(away.chain(asked).cloned().map(Effect::Dial));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::tests::site;
    use crate::{Input, MemoryWal};
    use quipu_crdt::wire;
    use quipu_store::{FORMAT, RESERVED, Replies, keys_of};

    #[test]
    fn an_expired_key_stays_until_all_members_know_its_expiry_and_have_passed_it() {
        let (mut paris, mut wal, mut out) = (site("paris"), MemoryWal::default(), Vec::new());
        let hello = site("tokyo").hello(0, Vec::new());
        assert_eq!(paris.link(&hello), Ok(true));
        paris.store.set_time(1000);
        for args in [&[b"HSET", RESERVED, b"tokyo", b"there"][..], &[b"SET", b"k", b"v", b"PX", b"100"]] {
            paris.store.execute(args, &mut Replies::default());
        }
        paris.commit(&mut wal, Now::default());
        let mut expired_after = |version: &VersionVector, wall, time| {
            let now = Now { wall, steady: wall };
            let version = wire::encode(version);
            let version = Bytes::new(&version);
            let heartbeat =
                Message::Heartbeat { incarnation: hello.incarnation, version, time, sent: wall, arrived: 0 }
                    .encode();
            for input in [Input::Received(NodeName::new("tokyo"), &heartbeat), Input::Tick] {
                paris.step(input, &mut wal, now, &mut out);
            }
            (paris.store.expired(0, wall).len(), paris.store.version())
        };
        // Tokyo's clock has passed the expiry, but a client there could still prolong it.
        let (expired, version) = expired_after(&VersionVector::default(), 5000, 5000);
        assert_eq!(expired, 1);
        // Tokyo knows the expiry, but its clock is set back, so clients there still see the key.
        assert_eq!(expired_after(&version, 5500, 1050).0, 1);
        assert_eq!(expired_after(&version, 6000, 6000).0, 0);
    }

    /// Returns true if paris keeps a key that was written at 20 s and has expired, while oslo is away. `since` is the time since
    /// which tokyo has no link to oslo either, in seconds.
    fn keeps_for_oslo(since: Option<u64>) -> bool {
        let (mut paris, mut wal, mut out) = (site("paris"), MemoryWal::default(), Vec::new());
        let hello = site("tokyo").hello(0, Vec::new());
        assert_eq!(paris.link(&hello), Ok(true));
        paris.store.write_format(FORMAT);
        let mut run = |paris: &mut Site, seconds: u64, args: &[&[u8]], input: Input<'_>| {
            let now = Now { wall: 1000 * seconds, steady: 1000 * seconds };
            paris.store.set_time(now.wall);
            paris.store.execute(args, &mut Replies::default());
            paris.step(input, &mut wal, now, &mut out);
        };
        let members: [&[u8]; 6] = [b"HSET", RESERVED, b"tokyo", b"there", b"oslo", b"away"];
        run(&mut paris, 1, &members, Input::Tick);
        run(&mut paris, 20, &[b"SET", b"k", b"v", b"EX", b"5"], Input::Tick);
        let (time, version) = (60_000, wire::encode(&paris.store.version()));
        let members = since.map(|since| ("oslo", 1000 * since)).into_iter().collect();
        let away = Message::Absent { time, members }.encode();
        let version = Bytes::new(&version);
        let heartbeat =
            Message::Heartbeat { incarnation: hello.incarnation, version, time, sent: time, arrived: 0 }
                .encode();
        for message in [&away, &heartbeat] {
            run(&mut paris, 60, &[b"PING"], Input::Received("tokyo".into(), message));
        }
        run(&mut paris, 60, &[b"PING"], Input::Tick);
        paris.store.expiring() > 0
    }

    #[test]
    fn an_expired_key_stays_for_an_absent_member_only_if_that_can_know_it() {
        assert!(!keeps_for_oslo(Some(2)));
        // Tokyo had a link to oslo, and may still have one.
        assert!(keeps_for_oslo(Some(19)));
        assert!(keeps_for_oslo(None));
    }

    /// Otherwise the others may no longer remember what the site lacks, and could not apply the change.
    #[test]
    fn a_flush_is_one_change_once_the_site_is_level_with_all_members() {
        let (mut paris, mut wal, mut out) = (site("paris"), MemoryWal::default(), Vec::new());
        paris.store.execute(&[b"HSET", RESERVED, b"tokyo", b"there"], &mut Replies::default());
        let mut is_one_change = |paris: &mut Site| {
            paris.step(Input::Tick, &mut wal, Now::default(), &mut out);
            paris.store.execute(&[b"SET", b"k", b"v"], &mut Replies::default());
            paris.commit(&mut wal, Now::default());
            paris.store.execute(&[b"FLUSHALL"], &mut Replies::default());
            let frame = paris.store.take_frames().next().unwrap();
            keys_of(&frame.bytes).1
        };
        paris.store.write_format(FORMAT);
        assert!(!is_one_change(&mut paris));
        let hello = site("tokyo").hello(0, Vec::new());
        assert_eq!(paris.link(&hello), Ok(true));
        assert!(!is_one_change(&mut paris));
        let version = wire::encode(&paris.store.version());
        let version = Bytes::new(&version);
        let heartbeat =
            Message::Heartbeat { incarnation: hello.incarnation, version, time: 0, sent: 0, arrived: 0 }
                .encode();
        let input = Input::Received(NodeName::new("tokyo"), &heartbeat);
        paris.step(input, &mut MemoryWal::default(), Now::default(), &mut Vec::new());
        assert!(is_one_change(&mut paris));
        paris.step(
            Input::Unlinked("tokyo".into()),
            &mut MemoryWal::default(),
            Now::default(),
            &mut Vec::new(),
        );
        assert!(!is_one_change(&mut paris));
    }
}
