//! The requests for probes of the routes to other servers, and their results. Concurrent requests share one round.

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use tokio::sync::Notify;

/// The time within which another server must answer a probe.
pub(crate) const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct Probes {
    requested: Rc<Notify>,
    /// The numbers of rounds that have begun and ended.
    begun: u64,
    ended: u64,
    results: Vec<ProbeResult>,
}

/// The result for one route. It is displayed as a field of `INFO`.
pub(crate) struct ProbeResult {
    pub(crate) to: String,
    pub(crate) address: String,
    pub(crate) state: RouteState,
    pub(crate) problem: String,
}

#[derive(Clone, Copy)]
pub(crate) enum RouteState {
    Ok,
    /// The site cannot be reached, but is linked. One direction is enough for a link.
    OneWay,
    Broken,
    /// The server does not know probes.
    Unknown,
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

    pub(crate) fn end(&mut self, results: Vec<ProbeResult>) {
        self.ended = self.begun;
        self.results = results;
    }

    pub(crate) const fn has_ended(&self, round: u64) -> bool {
        self.ended >= round
    }

    /// Returns the results of the latest round.
    pub(crate) fn results(&self) -> &[ProbeResult] {
        &self.results
    }
}

impl fmt::Display for ProbeResult {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { to, address, .. } = self;
        let status = match self.state {
            RouteState::Ok => "ok",
            RouteState::OneWay => "one_way",
            RouteState::Broken => "broken",
            RouteState::Unknown => "unknown",
        };

        // Clients split the field at these characters.
        let problem = self.problem.replace([',', '=', '\r', '\n'], "");
        write!(
            f,
            "to={to},address={address},status={status},problem={problem}"
        )
    }
}
