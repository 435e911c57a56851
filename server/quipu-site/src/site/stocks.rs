//! The background work on stocks: counting and reclaiming lost units, and moving the others to their sellers.

use quipu_crdt::NodeName;
use quipu_store::{LogIdentity, record_parking, void_parking};

use super::{Io, Site};
use crate::maintenance::{LostStock, Reclaim, ReclaimError, ReclaimOptions, StockCensus};
use crate::protocol::WalOffset;
use crate::shared_log::SharedLog;

/// The background work on stocks.
#[derive(Default)]
pub(super) struct StockJobs {
    census: StockCensus,
    /// The shared log that this start has recorded as the one of the parked units.
    recorded_log: LogIdentity,
    reclaim: Option<Reclaim>,
    /// The result of the latest reclaim, once it has ended.
    reclaimed: Option<Result<LostStock, ReclaimError>>,
}

impl Site {
    /// Returns the units that no member can sell, as of the latest count.
    pub const fn lost_stock(&self) -> &LostStock {
        self.stocks.census.latest()
    }

    /// Begins to count the lost units again. [`Effect::Confirmed`](crate::Effect::Confirmed) follows the end.
    pub fn count_lost_stock(&mut self) {
        self.stocks.census.request();
    }

    /// Returns true while [`Site::lost_stock`] is known to be outdated.
    pub const fn is_counting_lost_stock(&self) -> bool {
        self.stocks.census.is_urgent()
    }

    /// Checks that a reclaim can begin.
    ///
    /// # Errors
    /// The reason for which it cannot.
    pub fn check_reclaim(&self) -> Result<(), ReclaimError> {
        if self.stocks.reclaim.is_some() {
            return Err(ReclaimError::Busy(self.name()));
        }
        Reclaim::check(&self.peers, &self.store, &self.replica)
    }

    /// Begins to move the lost units to this site's shares. [`Effect::Confirmed`](crate::Effect::Confirmed) follows the
    /// end.
    ///
    /// # Errors
    /// The error of [`Site::check_reclaim`].
    pub fn begin_reclaim(&mut self, options: ReclaimOptions) -> Result<(), ReclaimError> {
        self.check_reclaim()?;
        self.stocks.reclaimed = None;
        self.stocks.reclaim = Some(Reclaim::begin(options, &mut self.peers, &self.store));
        Ok(())
    }

    /// Returns the result of the latest reclaim, once it has ended.
    pub const fn reclaimed(&self) -> Option<&Result<LostStock, ReclaimError>> {
        self.stocks.reclaimed.as_ref()
    }

    pub(super) fn tick_stocks(&mut self, others: &[NodeName], io: &mut Io<'_>) {
        self.tick_parking(io);

        let logged = match &self.shared_log {
            Some(log) => log.confirmed_offset().unwrap_or(WalOffset::ZERO),
            None => WalOffset::MAX,
        };
        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        let jobs = &mut self.stocks;

        if let Some(reclaim) = &mut jobs.reclaim
            && let Some(result) = reclaim.tick(logged, &mut self.peers, cx)
        {
            jobs.reclaim = None;
            jobs.reclaimed = Some(result);
            jobs.census.restart();
        }

        let is_leader = self.election.leader_homes().is_some();
        let stranded = jobs.census.tick(others, is_leader, &self.peers, cx);
        if !stranded.is_empty() && !self.election.settle_stocks(&stranded, cx) {
            jobs.census.restart();
        }
    }

    /// Records which parked units the shared log vouches for. This precedes the snapshots that are saved there.
    fn tick_parking(&mut self, io: &mut Io<'_>) {
        let Some(log) = self.shared_log.as_ref().filter(|log| log.is_open()) else {
            return;
        };
        if self.is_loading() || self.is_read_replica() || self.replica.clock().is_unverified() {
            return;
        }

        let cx = &mut io.cx(&mut self.store, &mut self.replica);
        let identity = cx.store.directories.log();
        if identity != self.stocks.recorded_log {
            record_parking(cx.store);
            self.stocks.recorded_log = identity;
        }
        if let Some(position) = log.abandoned_until(&self.peers, cx) {
            void_parking(cx.store, position);
        }
        cx.commit();
    }

    /// Tells the store whether it has the sales that earlier starts have put into the shared log.
    pub(super) fn update_caught_up(&mut self) {
        let may_lack_sales =
            self.is_loading() || self.lacks_shared_log_session() || self.has_shared_log_gap();
        self.store.directories.set_caught_up(!may_lack_sales);

        let log = self.shared_log.as_ref().map(SharedLog::identity);
        self.store
            .directories
            .set_log(log.unwrap_or(LogIdentity::Absent));
    }
}
