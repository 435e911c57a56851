//! The rule that a replica which refuses a peer's changes still delivers its own.
//!
//! The refusal applies to the changes, and not to their message. The exchange goes on, and fails only when the peer has all
//! that this replica had at the first refusal, or has stopped taking it.

use crate::cache::Cache;
use crate::delta_log::Position;
use crate::turn::Route;

/// The number of refusals in a row during which the peer may take nothing. The start of a catch-up needs up to three.
const MAX_STALLS: u32 = 6;

struct Refusal {
    /// This replica's position at the first refusal of the exchange.
    goal: Position,
    stalls: u32,
}

/// The exchanges that go on after a refusal.
pub(crate) struct Refusals(Cache<Route, Refusal>);

impl Refusals {
    pub(crate) fn new(max_routes: usize) -> Self {
        Self(Cache::new(max_routes, 0))
    }

    /// Records a refusal. Returns true if the exchange should fail now.
    pub(crate) fn record(
        &mut self,
        route: Route,
        delivered: Option<Position>,
        head: Position,
    ) -> bool {
        let earlier = self.0.remove(route);
        let (goal, stalls) = earlier.map_or((head, 0), |it| (it.goal, it.stalls + 1));
        let is_final = delivered >= Some(goal) || stalls == MAX_STALLS;
        if !is_final {
            self.0.insert(route, Refusal { goal, stalls }, 0);
        }
        is_final
    }

    /// Records that the peer has taken some of this replica's changes.
    pub(crate) fn record_progress(&mut self, route: Route) {
        if let Some(Refusal { goal, .. }) = self.0.remove(route) {
            self.0.insert(route, Refusal { goal, stalls: 0 }, 0);
        }
    }

    /// Forgets the refusals of an exchange that has ended, or whose changes were accepted after all.
    pub(crate) fn forget(&mut self, route: Route) {
        self.0.remove(route);
    }

    pub(crate) fn has(&self, route: Route) -> bool {
        self.0.get(route).is_some()
    }
}
