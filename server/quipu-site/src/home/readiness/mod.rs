//! The conditions under which a home decides, and moves of homes.
//!
//! A home must know all earlier decisions. It can lack some after a power cut, a restore or a *forced move*: one that
//! an operator makes without the previous home. A data directory is *behind* if it may lack arbitrarily many changes
//! that other sites have, as after a restore.
//!
//! - **After a start, a home waits for the changes in each linked site's first heartbeat,** without a timeout.
//! - **It waits only briefly for members without a link,** unless its data directory is known to be behind. It then
//!   waits until all members are linked at the same time, or until an operator intervenes.
//! - **It stops deciding whenever a heartbeat reports changes that this site made and has lost.**
//! - **After a forced move, it first waits for the changes that the linked sites have reported.**

use std::collections::BTreeMap;

use quipu_crdt::{NodeName, ReplicaId};
use quipu_store::{Forced, SLEW_INTERVAL, Store};

use super::routing::{self, CommandCall, Placement, WrongHome};
use crate::protocol::{MAX_CLOCK_SKEW, MonotonicTime, Now, WallTime};
use crate::replica::{Replica, members};
use crate::replication::{Heartbeat, Peer, Peers};

/// Time for which a home waits for a link, in milliseconds.
const LINK_TIMEOUT: u64 = 2000;

/// Time after a start from which a non-home site serves its blocked clients in any case, in ms.
const MAX_START_DELAY: u64 = 10_000;

/// The largest clock lag that a home removes by slewing, in milliseconds. With a larger lag, its clock jumps.
pub(crate) const MAX_LAG: u64 = 50;

/// The delay before a home retries a clock jump that would have had to extend too many locks, in milliseconds.
pub(crate) const CATCH_UP_INTERVAL: u64 = 30_000;

/// Tracks whether a site may lack earlier decisions, and which sites it must wait for.
#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "each is a fact of its own")]
pub(crate) struct Readiness {
    /// True while the site has every decision that it is aware of.
    is_ready: bool,
    /// True once the wait after a start is over for a site that is not a home. It can then decide about keys without a
    /// home.
    has_started: bool,
    /// True while the data directory may lack arbitrarily many changes that other sites have, as after a restore.
    is_behind: bool,
    /// True if an operator has decided not to wait for sites without a link.
    is_forced: bool,
    /// True once such a decision has ended the wait of a site that was behind.
    has_been_forced: bool,
    /// The time of the first tick.
    first_tick: Option<MonotonicTime>,
    /// The incarnation of each site that has reported, and the changes that this site must get from it.
    awaited: BTreeMap<NodeName, (ReplicaId, Vec<(ReplicaId, u64)>)>,
    /// Whether the site was loading, and whether it was connected to its shared log, at the latest [`Self::update`].
    checked: (bool, bool),
    /// The sites that this site was waiting for at the latest [`Self::update`].
    ahead: Vec<NodeName>,
    /// True while the site's clock is frozen, because the previous home's clock was behind.
    is_clock_frozen: bool,
    /// The time at which the lag may next be reduced by a millisecond.
    next_millisecond: MonotonicTime,
    /// The time before which the clock does not try to jump.
    next_catch_up: MonotonicTime,
}

/// The state of a home, as one site sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HomeState {
    /// The home is this site and waits for no earlier decisions, or it is another one and answers.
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

/// The sources from which missing decisions can come.
#[derive(Clone, Copy)]
pub(crate) struct Sources<'a> {
    pub(crate) replica: &'a Replica,
    pub(crate) peers: &'a Peers,
    pub(crate) is_shared_log_open: bool,
}

/// A move of a home that its new site has yet to confirm.
pub(crate) struct Handover {
    prefix: Vec<u8>,
    /// The previous home's clock at the move.
    time: u64,
    /// An upper bound on the *lag*: how far the previous home's clock is behind this site's, in milliseconds.
    pub(crate) lag: u64,
}

impl Handover {
    /// Returns the next unconfirmed handover to `store`. `leader` is this site's name if the store is a draft.
    pub(crate) fn next(
        store: &Store,
        leader: Option<NodeName>,
        peers: &Peers,
        now: Now,
    ) -> Option<Self> {
        let (prefix, time) = store.unconfirmed_handover()?;
        // The time since a hand-over from before this start says nothing about the clocks.
        let is_recent = peers
            .started()
            .is_some_and(|started| time + MAX_CLOCK_SKEW >= started);
        let lag = match leader.and_then(|leader| store.homes.lag_at_move_from(&prefix, leader)) {
            Some(lag) => lag,
            None if is_recent => now.wall.since(WallTime(time)).min(MAX_CLOCK_SKEW),
            None => 0,
        };
        Some(Self { prefix, time, lag })
    }

    pub(crate) fn is_same_move(&self, other: &Self) -> bool {
        self.time == other.time && self.prefix == other.prefix
    }

    /// Confirms the move, by writing the home again as the new site's own change.
    pub(crate) fn confirm(&self, store: &mut Store) {
        store.set_home(&self.prefix, store.id().node.as_str(), false);
    }
}

impl Readiness {
    /// Returns the readiness of a site that has read its directory. `is_new` is true if that was empty. Also restores
    /// the clock lag that the site had before its restart.
    pub(super) fn new(is_new: bool, store: &mut Store, replica: &Replica) -> Self {
        let is_alone =
            members::others(store).is_empty() && (is_new || replica.settings().peers.is_empty());
        // Forced moves that were replayed from the WAL are old, so ignore them.
        store.homes.take_forced();
        Self {
            is_ready: is_alone && !replica.uses_shared_log() && !replica.is_loading()
                || replica.is_read_replica(),
            checked: (replica.is_loading(), false),
            is_clock_frozen: store.restore_lag(),
            ..Self::default()
        }
    }

    /// Returns the readiness of a store that has all decisions.
    pub(super) fn ready() -> Self {
        Self {
            is_ready: true,
            has_started: true,
            ..Self::default()
        }
    }

    /// Records that the data directory is behind, so the site stops deciding. Tells the store that it may lack fencing
    /// tokens that were issued, and drops pending forced moves.
    pub(crate) fn mark_behind(&mut self, store: &mut Store) {
        self.is_behind = true;
        self.is_ready = false;
        store.homes.take_forced();
        store.homes.mark_restored();
    }

    /// Lets a read replica serve its blocked clients. It is never a home.
    pub(crate) const fn set_read_only(&mut self) {
        self.is_ready = true;
        self.is_clock_frozen = false;
    }

    /// Records the changes that this site must get from the sender of a heartbeat before it decides. Makes the site
    /// stop deciding if the heartbeat reports changes that this site made and has lost.
    pub(crate) fn record_heartbeat(
        &mut self,
        name: NodeName,
        heartbeat: &Heartbeat,
        store: &Store,
    ) {
        let missing = || heartbeat.version.newer_than(&store.version());
        let has_lost = missing().any(|(author, _)| author.node == store.id().node);
        let is_first = self
            .awaited
            .get(&name)
            .is_none_or(|(known, _)| *known != heartbeat.incarnation);
        // Keep the first target. Otherwise this site would never catch up with a site that keeps writing.
        if is_first || has_lost && !self.reports_lost_changes(name, store) {
            self.awaited
                .insert(name, (heartbeat.incarnation, missing().collect()));
        }
        self.is_ready &= !has_lost;
    }

    /// If this site is behind, waits again for a member whose link has ended. While unlinked, that member may receive
    /// the lost decisions from a third site, and become their only holder.
    pub(super) fn unlink(&mut self, name: NodeName, store: &Store) {
        if self.is_behind && !self.reports_lost_changes(name, store) {
            self.awaited.remove(&name);
        }
    }

    /// Marks the site as ready to decide once its wait is over, by the rules at the top of this file. A member without
    /// a link may then still have decisions that it lacks. A forced move to this site first makes it wait again.
    pub(crate) fn update(
        &mut self,
        others: &[NodeName],
        store: &mut Store,
        sources: Sources<'_>,
        now: Now,
    ) {
        if let Some(forced) = store.homes.take_forced() {
            self.await_linked(forced, sources.peers);
        }

        let waited = now
            .monotonic
            .since(*self.first_tick.get_or_insert(now.monotonic));
        self.checked = (sources.replica.is_loading(), sources.is_shared_log_open);
        if self.is_ready || sources.replica.is_loading() {
            return;
        }

        let is_early = waited < LINK_TIMEOUT && !self.is_forced;
        let awaits_absent = is_early || self.is_behind && !self.is_forced;
        self.ahead = self.sites_ahead(others, awaits_absent, store, sources);
        let is_complete = !awaits_absent || self.knows_sources(others, is_early, sources);
        let is_ready = self.ahead.is_empty() && is_complete || self.has_caught_up_with_homes(store);
        let is_only_absent =
            !is_early && !self.ahead.iter().any(|name| sources.peers.is_linked(*name));
        self.has_started |= is_ready || is_only_absent || waited >= MAX_START_DELAY;

        if is_ready {
            self.has_been_forced |= self.is_behind && self.is_forced;
            self.is_ready = true;
            self.is_behind = false;
            self.is_forced = false;
            self.ahead.clear();
        }
    }

    /// Accepts the homes that other sites have handed over. If this site's clock is ahead of the previous home's, it
    /// is frozen for the difference, and the site decides nothing meanwhile. Otherwise locks would expire early.
    ///
    /// Also ends that freeze, and calls `catch_up_clock`. Accepts nothing on a read replica, or while the site is
    /// loading, has an unverified clock, or lacks changes of its own.
    pub(crate) fn accept_handovers(&mut self, store: &mut Store, sources: Sources<'_>, now: Now) {
        let Sources {
            replica,
            peers,
            is_shared_log_open,
        } = sources;
        if replica.is_loading() || replica.is_read_replica() || replica.clock().is_unverified() {
            return;
        }

        // React at once to a forced move, a loaded snapshot or a new connection to the shared log, without waiting for
        // a tick.
        if store.homes.is_forced() || !self.is_ready && self.checked != (false, is_shared_log_open)
        {
            self.update(&members::others(store), store, sources, now);
        }
        // An earlier incarnation may have taken the home already, and passed it on.
        if self.has_lost_changes(store) {
            return;
        }

        while let Some(handover) = Handover::next(store, None, peers, now) {
            store.set_lag(handover.lag.max(store.lag()));
            self.is_clock_frozen = true;
            handover.confirm(store);
        }
        self.is_clock_frozen = self.is_clock_frozen && store.now() > now.wall.before(store.lag()).0;
        self.catch_up_clock(store, replica, now);
    }

    /// Makes the clock of a fixed home jump forward to the runtime's clock, so that the lags of several moves do not
    /// add up.
    ///
    /// All locks are extended by the size of the jump. A site that lacks decisions would miss some locks, so it
    /// waits.
    fn catch_up_clock(&mut self, store: &mut Store, replica: &Replica, now: Now) {
        if store.lag() <= MAX_LAG
            || now.monotonic < self.next_catch_up
            || !self.can_decide(store, replica)
        {
            return;
        }
        if !store.end_lag() {
            self.next_catch_up = now.monotonic + CATCH_UP_INTERVAL;
            return;
        }

        // A start would otherwise restore the lag with which the move was confirmed.
        store.set_time(now.wall.0);
        let me = store.id().node;
        for prefix in members::prefixes_of(store, me.as_str()) {
            store.set_home(&prefix, me.as_str(), false);
        }
    }

    /// Slews a lagging clock towards the runtime's clock, by one millisecond per [`SLEW_INTERVAL`].
    pub(crate) fn reduce_lag(&mut self, store: &mut Store, now: Now) {
        if store.lag() > 0 && now.monotonic >= self.next_millisecond {
            store.set_lag(store.lag() - 1);
            self.next_millisecond = now.monotonic + SLEW_INTERVAL;
        }
    }

    /// Returns true if a member can become a home now: it is linked, stays, and has a correct clock.
    pub(crate) fn can_take_over(name: NodeName, replica: &Replica, peers: &Peers) -> bool {
        peers.get_linked(name).is_some_and(|peer| peer.time() > 0)
            && !peers.intents.of(name).is_departure()
            && replica.clock().is_right(name)
    }

    /// Moves this site's homes to a [successor](Peers::choose_successor), and returns that member. Returns `None` if
    /// this site has no home, may lack decisions, or no member [can take over](Self::can_take_over).
    pub(crate) fn hand_over(
        &self,
        store: &mut Store,
        sources: Sources<'_>,
        now: Now,
    ) -> Option<NodeName> {
        let Sources { replica, peers, .. } = sources;
        let prefixes = members::prefixes_of(store, store.id().node.as_str());
        if prefixes.is_empty() || !self.is_ready || replica.is_loading() {
            return None;
        }

        // The store's clock may still be ahead of the previous home's clock.
        let time = store.now().min(now.wall.before(store.lag()).0);
        let others = members::others(store).into_iter();
        let successor = peers
            .choose_successor(others.filter(|name| Self::can_take_over(*name, replica, peers)))?;
        for prefix in prefixes {
            store.pass_home(&prefix, successor.as_str(), time);
        }
        Some(successor)
    }

    pub(crate) const fn is_behind(&self) -> bool {
        self.is_behind
    }

    pub(crate) const fn has_been_forced(&self) -> bool {
        self.has_been_forced
    }

    /// Returns true if the site can decide now about the keys whose home it is, and about keys without a home.
    pub(crate) const fn can_decide(&self, store: &Store, replica: &Replica) -> bool {
        (self.is_ready && !store.homes.is_forced() || self.has_started && !store.homes.has_own())
            && !self.is_clock_frozen
            && !replica.clock().is_unverified()
            && !replica.foreign_peers.is_outnumbered()
    }

    /// Returns true if some commands may have to be forwarded or to wait: another site is a home, or this site cannot
    /// decide yet. Returns false on a read replica. Ignores an unverified clock, for which the runtime holds commands
    /// back.
    #[inline]
    pub(crate) const fn may_forward(&self, store: &Store, replica: &Replica) -> bool {
        (store.homes.has_others()
            || !self.is_ready
            || self.is_clock_frozen
            || store.homes.is_forced()
            || replica.foreign_peers.is_outnumbered())
            && !replica.is_read_replica()
    }

    pub(crate) fn can_run_here(
        &self,
        placement: &Placement,
        store: &Store,
        replica: &Replica,
    ) -> bool {
        match placement {
            Placement::Everywhere => true,
            Placement::Home { site, .. } => {
                site == store.id().node.as_str() && self.can_decide(store, replica)
            }
            Placement::Several => false,
        }
    }

    /// Fails if a script or a transaction cannot run a command here.
    pub(crate) fn check_home(
        &self,
        call: CommandCall<'_>,
        store: &Store,
        replica: &Replica,
    ) -> Result<(), WrongHome> {
        if !self.may_forward(store, replica) {
            return Ok(());
        }

        match routing::placement(store, call, true) {
            placement if self.can_run_here(&placement, store, replica) => Ok(()),
            Placement::Home { site, .. } => Err(WrongHome::Key(site)),
            _ => Err(WrongHome::Several),
        }
    }

    /// Returns the state of each site that is a home, by its name.
    pub(crate) fn states<'a>(
        &self,
        store: &'a Store,
        peers: &Peers,
    ) -> BTreeMap<&'a str, HomeState> {
        let state = |site: &str| {
            if site == store.id().node.as_str() && !self.is_ready {
                let (linked, absent) = self.ahead.iter().partition(|name| peers.is_linked(**name));
                return HomeState::CatchingUp { linked, absent };
            }
            if peers.is_reachable(site, store) {
                HomeState::Up
            } else {
                HomeState::Unreachable
            }
        };
        home_sites(store).map(|site| (site, state(site))).collect()
    }

    /// Makes a new home wait for the changes that the linked sites have reported. The changes of a site's current
    /// incarnation are excluded, because an old home with a full disk reports changes that it cannot send.
    fn await_linked(&mut self, forced: Forced, peers: &Peers) {
        self.is_ready = false;
        self.is_forced |= forced == Forced::Here;
        for (name, (incarnation, awaited)) in &mut self.awaited {
            if let Some(peer) = peers.get_linked(*name) {
                *awaited = peer
                    .reported()
                    .iter()
                    .filter(|(author, _)| author != incarnation)
                    .collect();
            }
        }
    }

    /// Returns the sites that have, or may have, changes that this site must receive before it decides.
    fn sites_ahead(
        &self,
        others: &[NodeName],
        awaits_absent: bool,
        store: &Store,
        sources: Sources<'_>,
    ) -> Vec<NodeName> {
        let peers = sources.peers;
        // The shared log has what its members have sent.
        let on_shared_log = if sources.is_shared_log_open {
            members::on_shared_log(store)
        } else {
            Vec::new()
        };

        let is_expected = |name: NodeName| {
            let ended = peers.get(name).and_then(Peer::unlinked_at);
            let may_return = self.ahead.contains(&name)
                && ended.is_some_and(|time| store.now() < time + LINK_TIMEOUT);
            awaits_absent && !on_shared_log.contains(&name)
                || !self.is_forced && (may_return || self.reports_lost_changes(name, store))
        };
        let is_ahead = |name: &NodeName| {
            !self.has_caught_up_with(*name, store) && (peers.is_linked(*name) || is_expected(*name))
        };
        peers.with_joining(others).filter(is_ahead).collect()
    }

    /// Returns true if this site knows every source of missing changes. It does not while the shared log is
    /// unreachable, or while a site restored from a backup without other members may still be dialled by sites that
    /// joined after the backup.
    fn knows_sources(&self, others: &[NodeName], is_early: bool, sources: Sources<'_>) -> bool {
        if sources.replica.uses_shared_log() {
            return sources.is_shared_log_open;
        }

        let settings = sources.replica.settings();
        let lists_only_itself = settings.peers.iter().all(|peer| *peer == settings.address);
        !others.is_empty() || !self.awaited.is_empty() || !is_early && lists_only_itself
    }

    /// Returns true if all homes are other sites, and this site has everything that they reported. If a home later
    /// moves here, the move brings the remaining changes.
    fn has_caught_up_with_homes(&self, store: &Store) -> bool {
        store.homes.has_others()
            && !self.has_lost_changes(store)
            && home_sites(store).all(|site| self.has_caught_up_with(NodeName::new(site), store))
    }

    /// Returns true if any site has reported changes that this site made and has lost.
    fn has_lost_changes(&self, store: &Store) -> bool {
        !self.is_ready
            && self
                .awaited
                .keys()
                .any(|name| self.reports_lost_changes(*name, store))
    }

    /// Returns true if the site `name` has reported changes that this site made and has lost.
    fn reports_lost_changes(&self, name: NodeName, store: &Store) -> bool {
        let mut awaited = self
            .awaited
            .get(&name)
            .into_iter()
            .flat_map(|(_, awaited)| awaited);
        awaited.any(|change| change.0.node == store.id().node && !store.knows_change(*change))
    }

    /// Returns true if the site `name` has sent a heartbeat, and all changes awaited from it have arrived.
    fn has_caught_up_with(&self, name: NodeName, store: &Store) -> bool {
        let awaited = self.awaited.get(&name);
        awaited.is_some_and(|(_, awaited)| awaited.iter().all(|change| store.knows_change(*change)))
    }
}

fn home_sites(store: &Store) -> impl Iterator<Item = &str> {
    store
        .homes
        .all()
        .values()
        .map(|home| home.site.as_str())
        .filter(|site| !site.is_empty())
}

#[cfg(test)]
mod tests;
