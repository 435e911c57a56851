//! The lost units of stocks: counting and reclaiming them.

use quipu_crdt::NodeName;

use super::{Io, Site};
use crate::maintenance::{LostStock, Reclaim, ReclaimError, ReclaimOptions, StockCensus};
use crate::protocol::WalOffset;

/// The background work on stocks.
#[derive(Default)]
pub(super) struct StockJobs {
    census: StockCensus,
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
        jobs.census.tick(others, &self.peers, cx);
    }

    /// Tells the store whether it has the sales that earlier starts have put into the shared log.
    pub(super) fn update_caught_up(&mut self) {
        let may_lack_sales =
            self.is_loading() || self.lacks_shared_log_session() || self.has_shared_log_gap();
        self.store.directories.set_caught_up(!may_lack_sales);
    }
}
