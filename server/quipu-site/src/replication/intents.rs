//! The intents of this site and of its peers.
//!
//! A site announces its intent in a *round* of inquiries, and acts only once it has the answers. Each answer carries the
//! peer's own intent, so of two sites that announce at once, at least one learns of the other. It also carries the
//! peer's version, which covers everything that the peer did before it knew the intent.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_store::{Store, Version};

use crate::protocol::{Inquiry, InquiryAnswer, Intent, Message, MonotonicTime, Reason};
use crate::replica::Cx;

/// The time after which an unanswered inquiry is repeated, in milliseconds.
const REPEAT_AFTER: u64 = 300;

/// This site's latest round, and the state of each link that supports inquiries.
#[derive(Default)]
pub(crate) struct Intents {
    own: Inquiry,
    links: BTreeMap<NodeName, IntentLink>,
    /// The number of such links that have begun.
    links_begun: u64,
}

#[derive(Default)]
struct IntentLink {
    theirs: Inquiry,
    /// The answer to the latest round.
    report: Option<PeerReport>,
    next_inquiry: MonotonicTime,
}

/// A decoded [`InquiryAnswer`].
pub(crate) struct PeerReport {
    pub(crate) intent: Intent,
    pub(crate) version: Option<Version>,
    pub(crate) counts_on_vote: bool,
    pub(crate) directories: Vec<u64>,
}

impl Intents {
    pub(super) fn link(&mut self, name: NodeName) {
        self.links.insert(name, IntentLink::default());
        self.links_begun += 1;
    }

    pub(super) fn unlink(&mut self, name: NodeName) {
        self.links.remove(&name);
    }

    /// Begins a round.
    pub(super) fn announce(&mut self, intent: Intent) {
        self.own = Inquiry {
            round: self.own.round + 1,
            intent,
        };
        for link in self.links.values_mut() {
            link.report = None;
            link.next_inquiry = MonotonicTime::ZERO;
        }
    }

    /// Sends a peer the inquiry of the latest round, until it answers.
    pub(crate) fn send(&mut self, name: NodeName, cx: &mut Cx<'_>) {
        if self.own.round > 0
            && let Some(link) = self.links.get_mut(&name)
            && link.report.is_none()
            && cx.now.monotonic >= link.next_inquiry
        {
            link.next_inquiry = cx.now.monotonic + REPEAT_AFTER;
            cx.send(name, &Message::Inquiry(self.own));
        }
    }

    /// Records a peer's intent, and answers it.
    pub(crate) fn answer(
        &mut self,
        name: NodeName,
        inquiry: Inquiry,
        counts_on_vote: bool,
        cx: &mut Cx<'_>,
    ) {
        self.record(name, inquiry, cx.store);
        cx.commit();

        let answer = InquiryAnswer {
            round: inquiry.round,
            own: self.own,
            version: (!cx.replica.is_loading()).then(|| cx.store.frontier().encode().into()),
            counts_on_vote,
            directories: cx.store.directories.all_own().to_vec(),
        };
        cx.send(name, &Message::InquiryAnswer(answer));
    }

    pub(crate) fn receive_answer(
        &mut self,
        name: NodeName,
        answer: InquiryAnswer,
        store: &mut Store,
    ) -> Result<(), Reason> {
        self.record(name, answer.own, store);
        let version = answer.version.map(|bytes| Version::decode(&bytes));
        let version = version.transpose().map_err(Reason::corrupt)?;

        if answer.round == self.own.round
            && let Some(link) = self.links.get_mut(&name)
        {
            link.report.get_or_insert(PeerReport {
                intent: answer.own.intent,
                version,
                counts_on_vote: answer.counts_on_vote,
                directories: answer.directories,
            });
        }
        Ok(())
    }

    pub(crate) const fn own(&self) -> Intent {
        self.own.intent
    }

    /// Returns the latest known intent of a peer.
    pub(crate) fn of(&self, name: NodeName) -> Intent {
        let link = self.links.get(&name);
        link.map_or(Intent::None, |link| link.theirs.intent)
    }

    /// Returns a peer's answer to the latest round, once all changes that it names have arrived.
    pub(crate) fn report_of(&self, name: NodeName, store: &Store) -> Option<&PeerReport> {
        let report = self.links.get(&name)?.report.as_ref()?;
        let has_arrived = report.version.as_ref().is_none_or(|it| store.knows(it));
        has_arrived.then_some(report)
    }

    /// Returns a number that grows with each new link, whose peer does not know this site's intent at first.
    pub(crate) const fn links_begun(&self) -> u64 {
        self.links_begun
    }

    fn record(&mut self, name: NodeName, theirs: Inquiry, store: &mut Store) {
        if let Some(link) = self.links.get_mut(&name)
            && theirs.round > link.theirs.round
        {
            link.theirs = theirs;
            let is_leaving = theirs.intent.is_departure();
            store.peers.set_leaving(name.as_str(), is_leaving);
        }
    }
}
