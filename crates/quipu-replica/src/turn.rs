//! The rule that a replica catches up through one exchange at a time.
//!
//! Otherwise a new replica would get a copy of the state from each peer, both as the caller and as the answering side.
//! The other exchanges ask again after a pause, and then find little left to send.
//!
//! A replica has no clock, and cannot see that a calling peer has gone. So it counts refusals instead: a turn ends when
//! one exchange has been refused too often since the last piece. The rule saves work, and no guarantee depends on it.

use crate::cache::Cache;
use crate::delta_log::Session;
use crate::limits::MAX_TRANSFERS;

/// The number of refusals that end a turn. With the pauses of the refused exchange, they take about two seconds.
const REFUSAL_LIMIT: u32 = 16;

/// The limit doubles with each turn that it has ended, up to this number, so that a slow link keeps its turn.
const MAX_REFUSAL_LIMIT: u32 = 32 * REFUSAL_LIMIT;

/// The exchanges with one peer that one of the two sides begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    pub(crate) peer: Session,
    pub(crate) side: Side,
}

/// The role of this replica in an exchange.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Side {
    Calling,
    Answering,
}

pub(crate) struct Turn {
    /// The route that has or last had the turn.
    owner: Option<Route>,
    is_taken: bool,
    refusals: Cache<Route, u32>,
    refusal_limit: u32,
}

impl Turn {
    pub(crate) fn new() -> Self {
        Self {
            owner: None,
            is_taken: false,
            refusals: Cache::new(MAX_TRANSFERS, 0),
            refusal_limit: REFUSAL_LIMIT,
        }
    }

    /// True if another route has the turn. This counts as a refusal.
    pub(crate) fn refuses(&mut self, route: Route) -> bool {
        if !self.is_taken || self.owner == Some(route) {
            return false;
        }

        let refusals = self.refusals.remove(route).unwrap_or(0) + 1;
        self.refusals.insert(route, refusals, 0);
        if refusals > self.refusal_limit {
            self.refusal_limit = MAX_REFUSAL_LIMIT.min(2 * self.refusal_limit);
            self.is_taken = false;
        }
        self.is_taken
    }

    /// Takes or renews the turn. Returns true if no other route has had it since this one did.
    pub(crate) fn take(&mut self, route: Route) -> bool {
        self.is_taken = true;
        self.refusals.clear();
        self.owner.replace(route) == Some(route)
    }

    /// Gives up the turn of a route whose exchange has ended. The next one can continue, unless another route comes first.
    pub(crate) fn release(&mut self, route: Route) {
        if self.owner == Some(route) {
            self.is_taken = false;
        }
    }

    /// Ends the turn of a route that has nothing more to deliver.
    pub(crate) fn finish(&mut self, route: Route) {
        if self.owner == Some(route) {
            *self = Self::new();
        }
    }
}
