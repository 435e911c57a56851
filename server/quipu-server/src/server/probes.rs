//! The requests for probes of the routes to other servers, and their results. Concurrent requests share one round.

use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;

use crate::info::RouteInfo;

/// The time within which another server must answer a probe.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct Probes {
    requested: Rc<Notify>,
    /// The numbers of rounds that have begun and ended.
    begun: u64,
    ended: u64,
    results: Vec<RouteInfo>,
}

impl Probes {
    /// Asks for a round that begins after this call, and returns its number.
    pub(crate) fn request(&self) -> u64 {
        self.requested.notify_one();
        self.begun + 1
    }

    pub(crate) fn requested(&self) -> Rc<Notify> {
        Rc::clone(&self.requested)
    }

    pub(crate) const fn begin(&mut self) {
        self.begun += 1;
    }

    pub(crate) fn end(&mut self, results: Vec<RouteInfo>) {
        self.ended = self.begun;
        self.results = results;
    }

    pub(crate) const fn has_ended(&self, round: u64) -> bool {
        self.ended >= round
    }

    /// Returns the results of the latest round.
    pub(crate) fn results(&self) -> &[RouteInfo] {
        &self.results
    }
}
