//! A configuration of the search: the register's value, and the operations that have taken effect.
//!
//! An operation that has been invoked and will complete occupies one of 128 *slots*. Indeterminate operations with the
//! same action are interchangeable, and form a *pool*.

/// The register's value in a configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// A value, or `None` for the absent register.
    Value(Option<i64>),
    /// A value that no later operation sees.
    Unseen,
}

/// A possible state after the events so far. The bit sets have one bit for each slot.
#[derive(Clone, Debug)]
pub(super) struct Configuration {
    pub(super) state: State,
    /// The writes and swaps that can still take effect.
    pub(super) available: u128,
    /// The operations that have to take effect before they end.
    pub(super) required: u128,
    /// For each pool, the number of its operations that have taken effect. Pools without any are left out.
    pub(super) used: Vec<(usize, u32)>,
    /// The index of this configuration's last entry in the `Trace` of linearized operations, if the search records one.
    pub(super) last: usize,
}

impl Configuration {
    /// True if `self` dominates `other`: every continuation that is possible from `other` is also possible from `self`.
    pub(super) fn dominates(&self, other: &Self) -> bool {
        (self.state == other.state || other.state == State::Unseen)
            && other.available & !self.available == 0
            && self.required & !other.required == 0
            && self
                .used
                .iter()
                .all(|(pool, number)| *number <= other.used_count(*pool))
    }

    /// A rank for the narrow (beam) search, which keeps the configurations with the lowest ranks.
    pub(super) fn rank(&self) -> (u32, u32) {
        let indeterminate = self.used.iter().map(|(_, number)| number).sum();
        (indeterminate, self.required.count_ones())
    }

    /// The number of a pool's operations that have taken effect.
    pub(super) fn used_count(&self, pool: usize) -> u32 {
        self.used
            .iter()
            .find(|(other, _)| *other == pool)
            .map_or(0, |(_, number)| *number)
    }
}

/// Iterates over the indices of the set bits, in ascending order.
pub(super) fn bits(mut set: u128) -> impl Iterator<Item = u32> {
    std::iter::from_fn(move || {
        if set == 0 {
            return None;
        }
        let bit = set.trailing_zeros();
        set &= set - 1;
        Some(bit)
    })
}
