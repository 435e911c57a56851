//! The conditions and the pace for forgetting the ids of increments and transactions.

use crate::causal::Dot;

/// The progress of time and of the other sites.
pub(crate) struct IdRetention<'a> {
    pub(crate) now: u64,
    /// The retention time, in milliseconds.
    pub(crate) time: u64,
    /// The number of each incarnation's latest change that is older than the retention time.
    pub(crate) last_old: Vec<u64>,
    /// True for a change if no concurrent one can still arrive, from a member or from a forgotten site.
    pub(crate) is_stable: &'a dyn Fn(Dot) -> bool,
}

impl IdRetention<'_> {
    /// Returns true if the id of a change may be forgotten.
    #[inline]
    pub(crate) fn is_over(&self, dot: Dot) -> bool {
        let last_old = self.last_old.get(usize::from(dot.incarnation()));
        last_old.is_some_and(|last| dot.number() <= *last) && (self.is_stable)(dot)
    }
}

/// The work that one tick may spend on old ids, in units of the time to examine one.
#[derive(Clone, Copy)]
pub(crate) struct IdBudget(usize);

impl IdBudget {
    /// The cost of examining an id.
    pub(crate) const READ: usize = 1;

    /// The cost of removing an id, or of opening a key for changes.
    pub(crate) const CHANGE: usize = 8;

    /// The budget of a tick without new ids.
    const MIN: usize = 40_000;

    /// The budget that each new id adds. It exceeds the cost of finding and removing one, so no backlog can grow.
    const PER_NEW_ID: usize = 40;

    /// The limit, which keeps the tick after a replay of the WAL short.
    const MAX: usize = 2_000_000;

    /// Returns the budget of a tick before which this many ids have arrived.
    pub(crate) fn after(new_ids: usize) -> Self {
        Self(Self::MIN + new_ids.saturating_mul(Self::PER_NEW_ID).min(Self::MAX))
    }

    /// Subtracts a cost. Returns false if nothing was left.
    pub(crate) const fn spend(&mut self, cost: usize) -> bool {
        let has_rest = self.0 > 0;
        self.0 = self.0.saturating_sub(cost);
        has_rest
    }
}
