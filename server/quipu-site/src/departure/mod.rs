//! A site's departure, as a state machine without I/O. A clean stop, the move of a range and a drain all run it.
//!
//! | stage | ends when |
//! |---|---|
//! | requests | the requests of the site's clients have their results |
//! | announcement | the peers know of the departure, and all that they gave the site before has arrived |
//! | leadership | another voter leads |
//! | vote | the site's removal from the voters is committed; a stop keeps the vote |
//! | stocks | a successor has all units |
//! | homes | a successor is the home of all prefixes |
//! | replication | the reachable peers have all changes |
//! | confirmation | the shared log has them; for a permanent departure, so has the disk of a member that stays |
//!
//! Every stage has a timeout. A stop then skips the stage. A permanent departure is aborted, and the site is a full member
//! again. The vote precedes stocks and homes because it is the most likely to fail. The stages from the announcement on
//! repeat if the site may have been given something meanwhile.
//!
//! `successors.rs` judges the sites that remain, and `obstacle.rs` has the causes of a failure.

mod obstacle;
mod successors;

use std::collections::BTreeSet;

use quipu_crdt::{Lattice, NodeName};
use quipu_store::{Standing, Version, give_stock, park_stock, scan_stocks, settle_stock, stock_of};
use tracing::debug;

use crate::host::{Barrier, Disk, Durability, Host, HostContext};
use crate::protocol::{Input, Intent, MonotonicTime, WalOffset};
use crate::site::Site;
pub use obstacle::Obstacle;

/// The timeout for the results of requests. Like all times here, it is in milliseconds.
const REQUEST_TIMEOUT: u64 = 15_000;

/// The timeout for results while their homes are not linked. A broken link can return meanwhile.
const RELINK_TIMEOUT: u64 = 2000;

/// The timeout for a new leader.
const TRANSFER_TIMEOUT: u64 = 3000;

/// The timeout for a change of the voters, and for the replication of the site's changes.
const HANDOVER_TIMEOUT: u64 = 10_000;

/// The timeout of the other stages.
const STEP_TIMEOUT: u64 = 5000;

/// The most passes through the stages.
const MAX_PASSES: u8 = 5;

/// The reason for a departure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DepartureKind {
    /// The process ends in any case, and the site may start again.
    Stop {
        /// True if another server has announced that it takes over. Its link is then worth waiting for.
        expects_successor: bool,
    },
    /// The site leaves its cluster, and its directory is deleted.
    Permanent,
}

/// The result of [`Departure::poll`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DepartureStep {
    /// Poll again within a tick.
    Wait,
    /// Poll again at once.
    Continue,
    /// No further request will get a result. Send the last replies, redirect the blocked clients, and continue.
    /// It precedes every [`Self::Aborted`], because the requests of these clients stay withdrawn.
    Drained,
    /// A stop has given up one stage. Warn the operator, and continue.
    Skipped(Obstacle),
    /// The end of a stop: the process may end.
    Stopped,
    /// The end of a permanent departure: the directory may be deleted.
    MayDelete,
    /// A permanent departure has failed. The site can serve clients again.
    Aborted(Obstacle),
}

/// The progress of a departure. The runtime must give the site no commands of clients while it lasts.
#[derive(Debug)]
pub struct Departure {
    kind: DepartureKind,
    stage: DepartureStage,
    /// The time at which the stage began, or last made progress.
    since: MonotonicTime,
    /// The time at which the site asked to be removed from the voters.
    retired_at: Option<MonotonicTime>,
    /// The sites that were given stocks or homes.
    heirs: BTreeSet<NodeName>,
    passes: u8,
    /// True if this pass has found a stock. A peer that learns of a duplicate sale can cause a refund to this site.
    has_stocks: bool,
    /// True if this pass has moved units.
    has_moved_units: bool,
    /// True once a stop has skipped a stage.
    has_skipped: bool,
    /// The number of links that had begun at the end of the announcement.
    links_begun: u64,
    /// The end of the WAL after the hand-over, and the site's frontier then.
    end: WalOffset,
    frontier: Version,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum DepartureStage {
    Requests { last_linked: MonotonicTime },
    Replies,
    Announcement,
    Leadership { successor: Option<NodeName> },
    Vote,
    Stocks { cursor: u32 },
    Homes,
    Replication,
    Confirmation,
    Ended(DepartureStep),
}

/// The result of one attempt at a stage.
enum Attempt {
    Pending,
    Next(DepartureStage),
    /// The stage has failed. A stop continues with the given one.
    Failed(Obstacle, DepartureStage),
}

impl Departure {
    /// Withdraws the requests of blocked clients, and announces the departure. A stop replaces any other departure of
    /// the site. No script may be paused.
    pub fn begin<D: Disk, C>(kind: DepartureKind, host: &mut Host<D, C>, cx: HostContext) -> Self {
        let now = cx.now.monotonic;
        let departure = Self {
            kind,
            stage: DepartureStage::Requests { last_linked: now },
            since: now,
            retired_at: None,
            heirs: BTreeSet::new(),
            passes: 1,
            has_stocks: false,
            has_moved_units: false,
            has_skipped: false,
            links_begun: 0,
            end: WalOffset::ZERO,
            frontier: Version::default(),
        };

        if host.site().peers.intents.own() != Intent::Stop {
            host.site_mut().recall_requests();
            announce(departure.intent(), host, cx);
        }
        departure
    }

    /// Makes a site a full member again during or after a permanent departure. Its successors keep what they have got.
    pub fn cancel<D: Disk, C>(host: &mut Host<D, C>, cx: HostContext) {
        if host.site().peers.intents.own() == Intent::Leave {
            host.site_mut().election.set_retired(false);
            announce(Intent::None, host, cx);
        }
    }

    /// Returns the reason for which a site could not leave for good now, if one is known. `joining` is the number of
    /// sites that will join before, and can vote.
    pub fn obstacle(site: &Site, joining: usize) -> Option<Obstacle> {
        if site.is_loading() && !site.is_witness() {
            return Some(Obstacle::Loading);
        }
        if joining == 0 && successors::staying(site).is_empty() {
            return Some(Obstacle::NoSuccessor);
        }
        successors::check_majority(site, joining).err()
    }

    /// Takes the next step. After the end, it keeps returning the result.
    pub fn poll<D: Disk, C>(&mut self, host: &mut Host<D, C>, cx: HostContext) -> DepartureStep {
        let now = cx.now.monotonic;
        if !cx.is_script_paused {
            host.site_mut().set_time(cx.now);
        }

        let stopped = DepartureStage::Ended(DepartureStep::Stopped);
        let attempt = match self.stage {
            DepartureStage::Ended(ref result) => return result.clone(),
            _ if host.site().peers.intents.own() != self.intent() => {
                Attempt::Failed(Obstacle::Interrupted, stopped)
            }
            _ if cx.is_script_paused => {
                self.wait(REQUEST_TIMEOUT, now, Obstacle::ScriptRunning, stopped)
            }
            DepartureStage::Requests { last_linked } => {
                self.await_requests(host.site(), last_linked, now)
            }
            DepartureStage::Replies => {
                self.enter(DepartureStage::Announcement, now);
                return DepartureStep::Drained;
            }
            DepartureStage::Announcement => self.await_answers(host, cx),
            DepartureStage::Leadership { successor } => self.pass_leadership(successor, host, cx),
            DepartureStage::Vote => self.pass_vote(host, cx),
            DepartureStage::Stocks { cursor } => self.pass_stocks(cursor, host, cx),
            DepartureStage::Homes => self.pass_homes(host, cx),
            DepartureStage::Replication => self.await_peers(host, now),
            DepartureStage::Confirmation => self.await_confirmation(host, cx),
        };

        let step = match attempt {
            Attempt::Pending => return DepartureStep::Wait,
            Attempt::Next(stage) => {
                self.enter(stage, now);
                DepartureStep::Continue
            }
            Attempt::Failed(obstacle, _) if self.is_permanent() => {
                let step = match self.stage {
                    DepartureStage::Requests { .. } | DepartureStage::Replies => {
                        DepartureStep::Drained
                    }
                    _ => DepartureStep::Continue,
                };
                Self::cancel(host, cx);
                self.enter(DepartureStage::Ended(DepartureStep::Aborted(obstacle)), now);
                step
            }
            Attempt::Failed(obstacle, stage) => {
                self.has_skipped = true;
                self.enter(stage, now);
                DepartureStep::Skipped(obstacle)
            }
        };
        self.assert_invariants(host);
        step
    }

    fn await_requests(
        &mut self,
        site: &Site,
        mut last_linked: MonotonicTime,
        now: MonotonicTime,
    ) -> Attempt {
        let count = site.undrained_requests().count();
        if count == 0 {
            return Attempt::Next(DepartureStage::Replies);
        }

        let is_home_linked = site.undrained_requests().any(|is_linked| is_linked);
        if is_home_linked {
            last_linked = now;
            self.stage = DepartureStage::Requests { last_linked };
        }
        let obstacle = Obstacle::OpenRequests {
            count,
            is_home_linked,
        };
        if now.since(last_linked) >= RELINK_TIMEOUT {
            return Attempt::Failed(obstacle, DepartureStage::Replies);
        }
        self.wait(REQUEST_TIMEOUT, now, obstacle, DepartureStage::Replies)
    }

    /// Waits for the answers of the peers. A permanent departure changes nothing until they show that it can succeed.
    fn await_answers<D: Disk, C>(&mut self, host: &mut Host<D, C>, cx: HostContext) -> Attempt {
        let now = cx.now.monotonic;
        let next = DepartureStage::Leadership { successor: None };
        self.links_begun = host.site().peers.intents.links_begun();

        let unanswered = successors::unanswered(host.site());
        let can_receive = host.accepts_frames() && !host.site().is_loading();
        if !unanswered.is_empty() && (can_receive || self.is_permanent()) {
            return self.wait(STEP_TIMEOUT, now, Obstacle::Unanswered(unanswered), next);
        }
        if !self.is_permanent() {
            return Attempt::Next(next);
        }

        if let Some(obstacle) = Self::obstacle(host.site(), 0) {
            // A member may have finished loading since its answer.
            if obstacle == Obstacle::NoSuccessor {
                announce(Intent::Leave, host, cx);
            }
            return self.wait(RELINK_TIMEOUT, now, obstacle, next);
        }
        Attempt::Next(next)
    }

    /// Transfers the leadership, and waits for the successor, which may need this site's vote.
    fn pass_leadership<D: Disk, C>(
        &self,
        successor: Option<NodeName>,
        host: &mut Host<D, C>,
        cx: HostContext,
    ) -> Attempt {
        let Some(successor) = successor else {
            return Attempt::Next(match host.transfer_leadership(cx) {
                None => DepartureStage::Vote,
                successor => DepartureStage::Leadership { successor },
            });
        };

        let is_replaced = host.site().election().is_none_or(|status| {
            !status.is_relayed && status.leader.is_some_and(|it| it != host.site().name())
        });
        if is_replaced {
            Attempt::Next(DepartureStage::Vote)
        } else if cx.now.monotonic.since(self.since) < TRANSFER_TIMEOUT {
            Attempt::Pending
        } else if self.is_permanent() {
            // The next stage tries again.
            Attempt::Next(DepartureStage::Vote)
        } else {
            Attempt::Failed(Obstacle::LeadershipKept(successor), DepartureStage::Vote)
        }
    }

    /// Asks the leader to replace this voter, and waits until that is committed.
    fn pass_vote<D: Disk, C>(&mut self, host: &mut Host<D, C>, cx: HostContext) -> Attempt {
        let next = DepartureStage::Stocks { cursor: 0 };
        if !self.is_permanent() {
            return Attempt::Next(next);
        }

        host.site_mut().election.set_retired(true);
        let now = cx.now.monotonic;
        let retired_at = *self.retired_at.get_or_insert(now);
        let is_voter = successors::is_voter(host.site());
        if !is_voter && !successors::is_vote_expected(host.site()) {
            return Attempt::Next(next);
        }
        if now.since(retired_at) >= HANDOVER_TIMEOUT {
            let obstacle = Self::obstacle(host.site(), 0).unwrap_or(Obstacle::VoteKept);
            return Attempt::Failed(obstacle, next);
        }

        if !is_voter {
            // The leader may be about to add this site, so only a later answer is proof.
            announce(Intent::Leave, host, cx);
            return Attempt::Next(DepartureStage::Announcement);
        }
        // A leader never removes itself. It may first have had to add a voter that can take over.
        match host.transfer_leadership(cx) {
            None => Attempt::Pending,
            successor => Attempt::Next(DepartureStage::Leadership { successor }),
        }
    }

    /// Hands over the units in the next part of the key table.
    fn pass_stocks<D: Disk, C>(
        &mut self,
        cursor: u32,
        host: &mut Host<D, C>,
        cx: HostContext,
    ) -> Attempt {
        let now = cx.now.monotonic;
        let has_error = host.wal().has_error();
        let is_diskless = host.wal().durability() == Durability::SharedLog && !self.is_permanent();
        let site = host.site_mut();
        if site.is_loading() && self.is_permanent() {
            return Attempt::Failed(Obstacle::Loading, DepartureStage::Homes);
        }

        let heir = successors::for_stocks(site);
        let is_heir_expected = match self.kind {
            DepartureKind::Stop { expects_successor } => {
                // The other servers may be stopping too.
                let mut linked = site.peers.linked_names();
                expects_successor && !linked.any(|it| site.peers.intents.of(it).is_departure())
            }
            DepartureKind::Permanent => true,
        };
        let has_taker = heir.is_some() || is_heir_expected || is_diskless;
        if !has_taker || site.is_loading() || site.is_read_replica() {
            return Attempt::Next(DepartureStage::Homes);
        }

        let scan = scan_stocks(&site.store, cursor);
        let mut are_given = true;
        for (name, stock) in scan.stocks {
            self.has_stocks = true;
            // An unsynced transfer would hold back all later frames, and with them the move of the homes.
            if has_error {
                are_given &= stock.here == 0;
            } else if let Some(heir) = heir {
                are_given &= self.give(site, &name, heir);
            } else {
                are_given &= stock.here == 0 || is_diskless && park_stock(&mut site.store, &name);
            }
        }
        host.commit(cx);

        let next = scan
            .next
            .map_or(DepartureStage::Homes, |cursor| DepartureStage::Stocks {
                cursor,
            });
        if are_given {
            return Attempt::Next(next);
        }
        self.wait(
            STEP_TIMEOUT,
            now,
            Obstacle::StocksKept,
            DepartureStage::Homes,
        )
    }

    /// Transfers all of this site's units of a stock. Returns false if it cannot yet.
    fn give(&mut self, site: &mut Site, stock: &[u8], heir: NodeName) -> bool {
        settle_stock(&mut site.store, stock);
        let units = stock_of(&site.store, stock).here;
        if units == 0 {
            return true;
        }

        self.heirs.insert(heir);
        self.has_moved_units = true;
        give_stock(&mut site.store, stock, units, heir.as_str())
    }

    /// Moves the fixed homes, and asks the peers to confirm all changes.
    fn pass_homes<D: Disk, C>(&mut self, host: &mut Host<D, C>, cx: HostContext) -> Attempt {
        let next = DepartureStage::Replication;
        self.heirs.extend(host.site_mut().hand_over(cx.now));

        let barrier = if self.is_permanent() {
            if successors::is_home(host.site()) {
                return self.wait(STEP_TIMEOUT, cx.now.monotonic, Obstacle::HomesKept, next);
            }
            let me = host.site().name();
            host.site_mut()
                .store
                .set_standing(me, Some(Standing::Leaving));
            Barrier::Synced {
                here: false,
                sites: usize::MAX,
            }
        } else {
            // The site may still be a home, and could not replicate further results.
            host.site_mut().close_to_requests();
            if !self.has_skipped && !host.wal().has_error() {
                host.site_mut().record_stop();
            }
            Barrier::Replicated { sites: usize::MAX }
        };

        self.end = host.begin_barrier(barrier, WalOffset::MAX, cx);
        self.frontier = host.site().frontier();
        Attempt::Next(next)
    }

    /// Waits until the heirs and the reachable peers have all changes. Their clients may be waiting for them.
    fn await_peers<D: Disk, C>(&self, host: &Host<D, C>, now: MonotonicTime) -> Attempt {
        let (site, wal) = (host.site(), host.wal());
        let next = DepartureStage::Confirmation;
        let lagging: Vec<NodeName> = site
            .peers
            .linked()
            .filter(|(_, peer)| peer.confirmed_offset() < self.end)
            .map(|(name, _)| name)
            .filter(|name| self.heirs.contains(name) || site.is_reachable(name.as_str()))
            .collect();

        // Any other peer can get the changes from the member that the next stage waits for.
        let is_dispensable = self.is_permanent()
            && now.since(self.since) >= STEP_TIMEOUT
            && !lagging.iter().any(|name| self.heirs.contains(name));
        if lagging.is_empty() || is_dispensable || wal.has_error() || site.is_loading() {
            return Attempt::Next(next);
        }
        self.wait(HANDOVER_TIMEOUT, now, Obstacle::Unconfirmed(lagging), next)
    }

    /// Waits until the changes are safe without this site. Then ends the departure, or begins another pass.
    fn await_confirmation<D: Disk, C>(
        &mut self,
        host: &mut Host<D, C>,
        cx: HostContext,
    ) -> Attempt {
        let stopped = DepartureStage::Ended(DepartureStep::Stopped);
        if let Err(obstacle) = self.check_confirmed(host.site()) {
            return self.wait(STEP_TIMEOUT, cx.now.monotonic, obstacle, stopped);
        }

        match self.remainder(host.site()) {
            None if self.is_permanent() => {
                Attempt::Next(DepartureStage::Ended(DepartureStep::MayDelete))
            }
            None => Attempt::Next(stopped),
            Some(obstacle) if self.passes == MAX_PASSES => Attempt::Failed(obstacle, stopped),
            Some(_) => {
                self.passes += 1;
                self.has_moved_units = false;
                announce(self.intent(), host, cx);
                Attempt::Next(DepartureStage::Announcement)
            }
        }
    }

    fn check_confirmed(&self, site: &Site) -> Result<(), Obstacle> {
        let logged = site.shared_log_confirmed_offset();
        if logged.is_some_and(|logged| logged < self.end) && !site.is_read_replica() {
            return Err(Obstacle::SharedLogBehind);
        }
        if !self.is_permanent() {
            return Ok(());
        }
        if site.lacks_shared_log_session() {
            return Err(Obstacle::SharedLogBehind);
        }

        // The shared log is not enough, because it can lose its latest messages.
        let staying = successors::staying(site);
        let has_all = |name: &NodeName| {
            site.peer(*name).is_some_and(|peer| {
                site.syncs.has_synced(*name, self.end) && peer.reported().includes(&self.frontier)
            })
        };
        if staying.is_empty() {
            Err(Obstacle::NoSuccessor)
        } else if staying.iter().any(has_all) {
            Ok(())
        } else {
            Err(Obstacle::Unconfirmed(staying))
        }
    }

    /// Returns what the site may have been given during this pass.
    fn remainder(&self, site: &Site) -> Option<Obstacle> {
        let may_have_units = self.has_moved_units || self.has_stocks && self.passes == 1;
        if !self.is_permanent() {
            return (may_have_units && !self.has_skipped).then_some(Obstacle::StocksKept);
        }

        if site.is_loading() {
            Some(Obstacle::Loading)
        } else if successors::is_voter(site) {
            Some(Obstacle::VoteKept)
        } else if successors::is_home(site) {
            Some(Obstacle::HomesKept)
        } else if site.peers.intents.links_begun() != self.links_begun
            || !successors::unanswered(site).is_empty()
        {
            Some(Obstacle::Unanswered(site.peers.linked_names().collect()))
        } else {
            (may_have_units || Self::has_late_units(site)).then_some(Obstacle::StocksKept)
        }
    }

    /// Returns true if units have arrived since the last pass, as from a member that was cut off.
    /// It reads the whole key table at once, so that no frame comes between this check and the end.
    fn has_late_units(site: &Site) -> bool {
        let mut cursor = Some(0);
        while let Some(scan) = cursor.map(|cursor| scan_stocks(&site.store, cursor)) {
            if scan.stocks.iter().any(|(_, stock)| stock.here > 0) {
                return true;
            }
            cursor = scan.next;
        }
        false
    }

    fn enter(&mut self, stage: DepartureStage, now: MonotonicTime) {
        if std::mem::discriminant(&stage) != std::mem::discriminant(&self.stage) {
            debug!(?stage, "the departure continues");
        }
        self.stage = stage;
        self.since = now;
    }

    /// Fails the stage if it has lasted for `timeout`.
    fn wait(
        &self,
        timeout: u64,
        now: MonotonicTime,
        obstacle: Obstacle,
        next: DepartureStage,
    ) -> Attempt {
        if now.since(self.since) < timeout {
            Attempt::Pending
        } else {
            Attempt::Failed(obstacle, next)
        }
    }

    fn is_permanent(&self) -> bool {
        self.kind == DepartureKind::Permanent
    }

    fn intent(&self) -> Intent {
        if self.is_permanent() {
            Intent::Leave
        } else {
            Intent::Stop
        }
    }

    /// Checks the state at the beginning of a stage.
    fn assert_invariants<D: Disk, C>(&self, host: &Host<D, C>) {
        let site = host.site();
        debug_assert!(self.passes <= MAX_PASSES && self.end <= host.wal().end());
        debug_assert!(!self.heirs.contains(&site.name()), "a site is its own heir");
        if self.is_permanent() {
            debug_assert!(!self.has_skipped, "a permanent departure skips a stage");
            debug_assert!(
                self.heirs.is_empty() || self.retired_at.is_some(),
                "stocks or homes leave before the vote"
            );
        } else {
            debug_assert!(self.retired_at.is_none(), "a stop gives up its vote");
        }

        match &self.stage {
            DepartureStage::Ended(DepartureStep::MayDelete) => {
                debug_assert!(self.is_permanent() && site.undrained_requests().next().is_none());
                debug_assert!(!successors::is_voter(site), "a voter is deleted");
                debug_assert!(!successors::is_home(site), "a home is deleted");
                debug_assert!(
                    self.end == WalOffset::ZERO || host.count_replicated(self.end) > 0,
                    "the only copy is deleted"
                );
            }
            DepartureStage::Ended(DepartureStep::Aborted(_)) => {
                debug_assert!(self.is_permanent() && site.peers.intents.own() != Intent::Leave);
            }
            DepartureStage::Ended(_) => debug_assert!(!self.is_permanent()),
            _ => debug_assert_eq!(site.peers.intents.own(), self.intent()),
        }
    }
}

/// Begins a round of inquiries, and wakes the links.
fn announce<D: Disk, C>(intent: Intent, host: &mut Host<D, C>, cx: HostContext) {
    host.site_mut().peers.announce(intent);
    if !cx.is_script_paused {
        host.step(Input::Poll, cx);
        host.commit(cx);
    }
}
