//! Stocks: pieces move to the site that has buyers for them.
//!
//! - **A site that has too few pieces asks all linked ones at once.** Each gives what it can, and answers with its version. Once all of that is
//!   known here, the site knows exactly what the other one has kept.
//! - **A buyer is refused only after a round of such questions that began after it had come.** So the pieces are sold, or at sites
//!   that cannot be reached.
//! - **If several sites have buyers, they give to the one whose name comes first.** Otherwise each could keep what another needs.
//! - **What was sold or given away must be on disk before anybody learns of it.** After a power cut the site would sell it again.

use std::collections::BTreeMap;
use std::ops::Range;

use quipu_crdt::{NodeName, VersionVector, wire};
use quipu_store::{Output, Recording};
use serde_bytes::Bytes;

use crate::Site;
use crate::protocol::message::Message;
use crate::replication::peer::{AWAY, Peer};
use crate::site::{Effect, Now};
use crate::wal::Wal;

/// Time without an answer after which a site counts as unreachable, in milliseconds.
const SILENCE: u64 = 2000;

/// Time within which a site that asks again is given more than it needs, in milliseconds.
const BUSY: u64 = 10_000;

/// The stocks for which this site has buyers, and its escrow with other sites.
#[derive(Default)]
pub(crate) struct Escrow {
    /// The latest questions about each stock, by stored name.
    rounds: BTreeMap<Vec<u8>, Round>,
    last: u64,
    /// The end of the WAL after the latest sale or gift.
    traded: u64,
}

/// A question to all linked sites.
#[derive(Default)]
struct Round {
    number: u64,
    /// The time of the question.
    since: u64,
    /// The newest buyer at that time.
    newest: u64,
    /// The number of pieces that the buyers lack, and of those that the site wants beyond that.
    needed: i64,
    more: i64,
    asked: BTreeMap<NodeName, Answer>,
}

/// The state of a question to one site.
enum Answer {
    Unsent,
    Awaited,
    /// The site has kept what it has after these changes.
    Given(VersionVector),
}

impl Site {
    /// Returns true if buyers wait for other sites.
    pub fn has_buyers(&self) -> bool {
        !self.escrow.rounds.is_empty()
    }

    /// Returns true if the WAL has sales or gifts that are not on disk.
    pub fn has_unsynced_escrow(&self, wal: &impl Wal) -> bool {
        self.escrow.traded > 0 && self.escrow.traded > wal.synced()
    }

    /// Notes that everything which was sold or given away is in the WAL.
    pub(crate) fn note_escrow(&mut self, wal: &impl Wal) {
        if self.store.take_traded() {
            self.escrow.traded = wal.end();
        }
    }

    /// Notes that a client waits for pieces of a stock.
    pub(crate) fn await_pieces(&mut self, name: &[u8]) {
        self.escrow.rounds.entry(name.to_vec()).or_default();
    }

    /// Returns the error for a buyer if there is no other site that could be asked.
    pub(crate) fn refuse_at_once(&self, name: &[u8], wanted: i64) -> Option<Vec<u8>> {
        let is_alone = self.decides() && self.suppliers().next().is_none();
        let refusal = self.store.stock(name).refusal(wanted, |_| false).filter(|_| is_alone);
        refusal.map(|refusal| error(&refusal))
    }

    /// Refuses the buyers for whom there are too few pieces, and begins the next round for the others.
    pub(crate) fn escrow(&mut self, wal: &mut impl Wal, now: Now, out: &mut Vec<Effect>) {
        let mut has_decided = false;
        for (name, round) in std::mem::take(&mut self.escrow.rounds) {
            let buyers = self.buyers(&name);
            if buyers.is_empty() {
                if now.steady - round.since < BUSY {
                    self.escrow.rounds.insert(name, round);
                }
                continue;
            }
            // A site that does not have what the linked ones know may not even know all members.
            if !self.decides() || !self.is_over(&round, now) {
                self.escrow.rounds.insert(name, round);
                continue;
            }
            let stock = self.store.stock(&name);
            let is_reachable = |site: &str| self.has_answered(&round, NodeName::new(site));
            let judged = buyers.iter().filter(|(buyer, _)| *buyer <= round.newest);
            let refused: Vec<(u64, String)> = judged
                .filter_map(|(buyer, wanted)| Some((*buyer, stock.refusal(*wanted, is_reachable)?)))
                .collect();
            for (buyer, refusal) in &refused {
                has_decided |= self.end_wait(*buyer, error(refusal), out);
            }
            let left = buyers.iter().filter(|(buyer, _)| refused.iter().all(|(refused, _)| refused != buyer));
            let wanted = left.fold(0, |sum: i64, (_, wanted)| sum.saturating_add(*wanted));
            if buyers.iter().any(|(_, wanted)| *wanted <= stock.here) {
                // Time alone can make the pieces of a new stock available.
                self.store.note_ready(&name);
            }
            let next =
                if wanted > 0 { self.next_round(&round, (wanted - stock.here).max(0), now) } else { round };
            self.escrow.rounds.insert(name, next);
        }
        if has_decided {
            self.commit_results(wal, now);
        }
    }

    /// Sends the questions that a site has to receive now.
    pub(crate) fn ask_for_pieces(&mut self, site: NodeName, out: &mut Vec<Effect>) {
        for (name, round) in &mut self.escrow.rounds {
            let Some(answer @ Answer::Unsent) = round.asked.get_mut(&site) else { continue };
            *answer = Answer::Awaited;
            let (number, needed, more) = (round.number, round.needed, round.more);
            let message = Message::EscrowRequest { stock: Bytes::new(name), number, needed, more };
            out.push(Effect::Send(site, message.encode()));
        }
    }

    /// Gives pieces to a site that has buyers, and answers. At most half of what is not needed there leaves this site.
    pub(crate) fn give_pieces(
        &mut self,
        site: NodeName,
        (name, number, needed, more): (&[u8], u64, i64, i64),
        wal: &mut impl Wal,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        if self.is_loading() {
            return;
        }
        let (here, needed, more) = (self.store.stock(name).here, needed.max(0), more.max(0));
        let keeps = !self.buyers(name).is_empty() && self.name() < site;
        let count = here.min(needed.saturating_add(more.min((here - needed).max(0) / 2)));
        if count > 0 && !keeps && self.store.give_stock(name, count, site.as_str()) {
            self.commit(wal, now);
        }
        let version = wire::encode(&self.store.frontier());
        let message = Message::EscrowGrant { stock: Bytes::new(name), number, version: Bytes::new(&version) };
        out.push(Effect::Send(site, message.encode()));
    }

    /// Gives all pieces of the stocks at some cells of the store to another site. Returns false if there is none that can take them.
    pub fn give_stocks_away(&mut self, cells: Range<u32>) -> bool {
        let heir = self.suppliers().max_by_key(|site| self.peer(*site).map(Peer::known));
        let mut stocks = self.store.own_stocks(cells).into_iter();
        stocks.all(|(name, pieces)| {
            heir.is_some_and(|heir| self.store.give_stock(&name, pieces, heir.as_str()))
        })
    }

    /// Notes the answer of a site, which has given what it could up to this version.
    pub(crate) fn note_answer(&mut self, site: NodeName, name: &[u8], number: u64, version: VersionVector) {
        let round = self.escrow.rounds.get_mut(name).filter(|round| round.number == number);
        if let Some(answer) = round.and_then(|round| round.asked.get_mut(&site)) {
            *answer = Answer::Given(version);
        }
    }

    /// Returns the linked sites that can be asked.
    fn suppliers(&self) -> impl Iterator<Item = NodeName> {
        self.peers().filter(|(_, peer)| peer.is_linked() && peer.reads() >= AWAY).map(|(name, _)| name)
    }

    fn next_round(&mut self, previous: &Round, needed: i64, now: Now) -> Round {
        self.escrow.last += 1;
        let is_busy = previous.number > 0 && now.steady - previous.since < BUSY;
        let more = if is_busy { previous.more.saturating_mul(2).max(needed) } else { 0 };
        let asked = self.suppliers().map(|site| (site, Answer::Unsent)).collect();
        Round {
            number: self.escrow.last,
            since: now.steady,
            newest: self.queue.newest(),
            needed,
            more,
            asked,
        }
    }

    /// Returns true if all linked sites have answered, or their time is over.
    fn is_over(&self, round: &Round, now: Now) -> bool {
        let has_ended = |site: &NodeName| {
            self.peer(*site).is_none_or(|peer| !peer.is_linked()) || self.has_answered(round, *site)
        };
        now.steady - round.since >= SILENCE || round.asked.keys().all(has_ended)
    }

    /// Returns true if this site knows what another one has kept.
    fn has_answered(&self, round: &Round, site: NodeName) -> bool {
        matches!(round.asked.get(&site), Some(Answer::Given(latest)) if self.store.knows(latest))
    }
}

fn error(text: &str) -> Vec<u8> {
    let mut reply = Recording::default();
    reply.error(text);
    reply.0
}

#[cfg(test)]
mod tests {
    use quipu_crdt::Lattice;
    use quipu_store::{FORMAT, Replies};

    use super::*;
    use crate::replica::confirmed::tests::Unwritten;
    use crate::snapshot::tests::site;
    use crate::{Input, MemoryWal};

    #[test]
    fn a_gift_is_not_sent_before_it_is_on_disk() {
        let (mut paris, mut wal, mut out) = (site("paris"), Unwritten(MemoryWal::default(), 0), Vec::new());
        assert_eq!(paris.link(&site("tokyo").hello(0, Vec::new())), Ok(true));
        paris.store.write_format(FORMAT);
        paris.store.set_directories(vec![7]);
        paris.store.execute(&[b"QUIPU.STOCK", b"ADD", b"tickets", b"5"], &mut Replies::default());
        paris.step(Input::Tick, &mut wal, Now::default(), &mut out);
        wal.1 = wal.end();
        paris.give_pieces("tokyo".into(), (b"tickets", 1, 2, 0), &mut wal, Now::default(), &mut out);
        assert_eq!(paris.store.stock(b"tickets").here, 3);
        assert!(paris.sendable(&wal) < wal.end());
        wal.1 = wal.end();
        assert_eq!(paris.sendable(&wal), wal.end());
    }

    /// Otherwise a buyer could be refused although a third site has just given pieces to the one that answers.
    #[test]
    fn an_answer_comes_after_all_gifts_that_the_site_has_received() {
        let (mut paris, mut tokyo, mut wal) = (site("paris"), site("tokyo"), MemoryWal::default());
        for frame in tokyo.store.take_frames().collect::<Vec<_>>() {
            paris.learn(frame.bytes, &mut wal, Now::default()).unwrap();
        }
        let mut out = Vec::new();
        paris.give_pieces("oslo".into(), (b"tickets", 1, 5, 0), &mut wal, Now::default(), &mut out);
        let Some(Effect::Send(_, message)) = out.pop() else { panic!("no answer") };
        let Some(Message::EscrowGrant { version, .. }) = Message::decode(&message) else {
            panic!("another message")
        };
        assert!(wire::decode::<VersionVector>(version).unwrap().includes(&tokyo.store.version()));
    }
}
