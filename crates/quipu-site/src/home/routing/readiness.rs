//! The conditions under which a home decides.
//!
//! A home must know all earlier decisions. Other sites can have some that it lacks: after a power cut, a restore or a move by force.
//!
//! - **After a start, a home first gets what each linked site had** in its first heartbeat, however long that takes.
//! - **It waits only briefly for members without a link,** unless its data directory is known to be behind. It then waits until all
//!   of them are linked at once, or for an operator.
//! - **It stops deciding whenever a heartbeat has changes of this site that it lacks.**
//! - **After a move by force, it first gets what the linked sites have of other sites.**

use std::collections::BTreeMap;

use quipu_crdt::{NodeName, ReplicaId, VersionVector};
use quipu_store::Forced;

use crate::site::Now;
use crate::{Peer, Site};

/// Time for which a home waits for a link, in milliseconds.
const LINKS: u64 = 2000;

/// Time after a start from which a site that is no home serves its blocked clients in any case, in milliseconds.
const MAX_START_DELAY: u64 = 10_000;

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Readiness {
    /// True while the site has all decisions that it can know of.
    pub(crate) is_ready: bool,
    /// True once the site does what needs no home, such as serving `XREAD`.
    has_started: bool,
    /// True while the data directory may lack any amount of what other sites have.
    is_behind: bool,
    /// True if an operator has decided not to wait for sites without a link.
    is_forced: bool,
    /// True while a start would count the data directory as behind.
    is_marked: bool,
    /// The time of the first tick.
    begun: Option<u64>,
    /// The incarnation of each site that has reported, and the changes that this site must get from it.
    awaited: BTreeMap<NodeName, (ReplicaId, Vec<(ReplicaId, u64)>)>,
    /// Whether the site was loading, and its shared log open, at the latest check.
    checked: (bool, bool),
    /// The sites that the latest check has found to wait for.
    ahead: Vec<NodeName>,
    /// True while the site's clock stands still, because that of the previous home was behind.
    pub(crate) follows: bool,
    /// The time at which the clock can catch up by a millisecond.
    pub(super) next_millisecond: u64,
}

/// The state of a home, as one site sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HomeState {
    /// The home is this site and decides, or it is another one and answers.
    Up,
    /// The home has no link to this site, or is silent.
    Unreachable,
    /// This site is the home, and may lack earlier decisions.
    CatchingUp {
        /// The linked sites that are ahead.
        linked: Vec<NodeName>,
        /// The members without a link that may be ahead.
        absent: Vec<NodeName>,
    },
}

impl Site {
    /// Says that the data directory may lack changes that other sites have. Call it before the first tick. As a home, the site then
    /// decides nothing until it has caught up with every member.
    pub fn note_behind(&mut self) {
        if !self.only_reads() {
            (self.readiness.is_behind, self.readiness.is_ready) = (true, false);
            self.store.take_forced();
            self.store.note_restored();
        }
    }

    /// Returns true from [`Site::note_behind`] until the site has caught up.
    pub const fn is_behind(&self) -> bool {
        self.readiness.is_behind
    }

    /// Says whether the next start would call [`Site::note_behind`]. Meanwhile, other sites may have results that the WAL lacks.
    pub const fn note_marked(&mut self, is_marked: bool) {
        self.readiness.is_marked = is_marked;
    }

    pub(crate) const fn is_marked(&self) -> bool {
        self.readiness.is_marked
    }

    /// Returns the state of each site that is a home.
    pub fn home_states(&self) -> BTreeMap<&str, HomeState> {
        let sites =
            self.store.homes().values().map(|home| home.site.as_str()).filter(|site| !site.is_empty());
        let state = |site: &str| match self.silence_of(site) {
            _ if site == self.name().as_str() && !self.readiness.is_ready => {
                let (linked, absent) =
                    self.readiness.ahead.iter().partition(|name| self.is_linked_to(**name));
                HomeState::CatchingUp { linked, absent }
            }
            Some(silence) if silence < LINKS => HomeState::Up,
            _ => HomeState::Unreachable,
        };
        quipu_store::lean::collect(sites.map(|site| (site, state(site))))
    }

    /// Returns true if the site can decide about the keys whose home it is, and about those without one.
    pub(crate) const fn decides(&self) -> bool {
        let Readiness { is_ready, has_started, follows, .. } = self.readiness;
        (is_ready && !self.store.is_forced() || has_started && !self.store.is_home())
            && !follows
            && !self.is_clock_unverified()
    }

    /// Sets the readiness of a site that has just read its data directory.
    pub(crate) fn begin_readiness(&mut self) {
        let is_new = self.at_start.as_ref() == Some(&VersionVector::default());
        let is_alone = self.others().is_empty() && (is_new || self.settings.peers.is_empty());
        self.readiness.is_ready =
            is_alone && self.shared_log.is_none() && !self.is_loading() || self.only_reads();
        self.readiness.checked = (self.is_loading(), false);
        // Such moves come from the WAL.
        self.store.take_forced();
    }

    /// Notes the version in a site's heartbeat.
    pub(crate) fn note_heartbeat(&mut self, name: NodeName, incarnation: ReplicaId, version: &VersionVector) {
        let me = self.name();
        let missing = || version.iter().filter(|change| !self.store.knows_change(*change));
        let has_lost = missing().any(|(incarnation, _)| incarnation.node == me);
        let is_first = self.readiness.awaited.get(&name).is_none_or(|(known, _)| *known != incarnation);
        // The target stays, or a site that keeps writing would always be ahead.
        if is_first || has_lost && !self.has_lost_to(name) {
            self.readiness.awaited.insert(name, (incarnation, missing().collect()));
        }
        if has_lost {
            self.readiness.is_ready = false;
        }
    }

    /// Makes a site that is behind wait again for a member whose link has ended. That member may get lost decisions from a third one,
    /// which then loses them, too.
    pub(crate) fn unlink_readiness(&mut self, name: NodeName) {
        if self.readiness.is_behind && !self.has_lost_to(name) {
            self.readiness.awaited.remove(&name);
        }
    }

    /// Checks the readiness without waiting for a tick, after a move by force, a snapshot, or the opening of the shared log.
    pub(super) fn recheck(&mut self, now: Now) {
        let state = (self.is_loading(), self.known_to_shared_log().is_some());
        if self.store.is_forced() || !self.readiness.is_ready && state != self.readiness.checked {
            let others = self.others();
            self.prepare_to_decide(&others, now);
        }
    }

    /// Lets the site decide as a home, if no other one can have decisions that it lacks.
    pub(crate) fn prepare_to_decide(&mut self, others: &[NodeName], now: Now) {
        if let Some(forced) = self.store.take_forced() {
            self.await_linked(forced);
        }
        let waited = now.steady.saturating_sub(*self.readiness.begun.get_or_insert(now.steady));
        self.readiness.checked = (self.is_loading(), self.known_to_shared_log().is_some());
        if self.readiness.is_ready || self.is_loading() {
            return;
        }
        let Readiness { is_behind, is_forced, .. } = self.readiness;
        let is_early = waited < LINKS && !is_forced;
        let awaits_absent = is_early || is_behind && !is_forced;
        self.readiness.ahead = self.sites_ahead(others, awaits_absent);
        let is_complete = !awaits_absent || self.knows_its_sources(others, is_early);
        let is_ready = self.readiness.ahead.is_empty() && is_complete || self.is_level_with_homes();
        let is_only_absent = !is_early && !self.readiness.ahead.iter().any(|name| self.is_linked_to(*name));
        self.readiness.has_started |= is_ready || is_only_absent || waited >= MAX_START_DELAY;
        if is_ready {
            (self.readiness.is_ready, self.readiness.is_behind, self.readiness.is_forced) =
                (true, false, false);
            self.readiness.ahead.clear();
        }
    }

    /// Makes a new home wait for what the linked sites have reported. Their own latest changes do not count: an old home with a full
    /// disk reports changes that it cannot send.
    fn await_linked(&mut self, forced: Forced) {
        self.readiness.is_ready = false;
        self.readiness.is_forced |= forced == Forced::Here;
        for (name, (incarnation, awaited)) in &mut self.readiness.awaited {
            if let Some(peer) = self.peers.get(name).filter(|peer| peer.is_linked()) {
                *awaited = peer.reported().iter().filter(|(author, _)| author != incarnation).collect();
            }
        }
    }

    /// Returns the sites that have, or may have, changes which this one must get before it decides.
    fn sites_ahead(&mut self, others: &[NodeName], awaits_absent: bool) -> Vec<NodeName> {
        // The shared log has what its members have sent.
        let on_shared_log =
            if self.known_to_shared_log().is_some() { self.members_on_shared_log() } else { Vec::new() };
        let is_expected = |name: NodeName| {
            let ended = self
                .peer(name)
                .and_then(|peer| peer.unlinked)
                .filter(|_| self.readiness.ahead.contains(&name));
            let may_return = ended.is_some_and(|time| self.store.now() < time + LINKS);
            awaits_absent && !on_shared_log.contains(&name)
                || !self.readiness.is_forced && (may_return || self.has_lost_to(name))
        };
        let strangers = self.peers().filter(|(name, peer)| peer.is_linked() && !others.contains(name));
        let sites = others.iter().copied().chain(strangers.map(|(name, _)| name));
        sites
            .filter(|name| !self.is_level_with(*name) && (self.is_linked_to(*name) || is_expected(*name)))
            .collect()
    }

    /// Returns false if changes can come from elsewhere than the known members: from the shared log, or from sites that have joined
    /// since a backup.
    fn knows_its_sources(&self, others: &[NodeName], is_early: bool) -> bool {
        if self.shared_log.is_some() {
            return self.known_to_shared_log().is_some();
        }
        !others.is_empty()
            || !self.readiness.awaited.is_empty()
            || !is_early && self.settings.peers.is_empty()
    }

    /// Returns true if only other sites are homes, and this one has what they had. A later move brings all their decisions along.
    fn is_level_with_homes(&self) -> bool {
        let sites = self.store.homes().values().map(|home| &home.site).filter(|site| !site.is_empty());
        self.store.has_other_homes()
            && !self.has_lost_changes()
            && sites.into_iter().all(|site| self.is_level_with(NodeName::new(site)))
    }

    /// Returns true if another site has reported changes of this one that are missing here.
    pub(super) fn has_lost_changes(&self) -> bool {
        !self.readiness.is_ready && self.readiness.awaited.keys().any(|name| self.has_lost_to(*name))
    }

    fn has_lost_to(&self, name: NodeName) -> bool {
        let mut awaited = self.readiness.awaited.get(&name).into_iter().flat_map(|(_, awaited)| awaited);
        awaited.any(|change| change.0.node == self.name() && !self.store.knows_change(*change))
    }

    fn is_level_with(&self, name: NodeName) -> bool {
        let awaited = self.readiness.awaited.get(&name);
        awaited.is_some_and(|(_, awaited)| awaited.iter().all(|change| self.store.knows_change(*change)))
    }

    fn is_linked_to(&self, name: NodeName) -> bool {
        self.peer(name).is_some_and(Peer::is_linked)
    }
}
