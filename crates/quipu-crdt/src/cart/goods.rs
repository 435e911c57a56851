//! The units of one product in an order, traced to the changes that put them into the cart.
//!
//! Two orders hold the same units if these have the same *source*: the dot of an addition or a setting. The source of a
//! unit is exact until a setting or a decrement changes the quantity. After that, the unit may stem from any change that
//! the setting or decrement had seen. A [`Lot`] describes both cases.

use alloc::vec::Vec;

use crate::CausalContext;
use crate::causality::dot_runs::{DotRuns, Span};

/// The units for each dot of a source that may account for the whole lot. No addition has this quantity.
const UNLIMITED: u64 = 0;

/// Some units of one product. No lot is empty.
#[derive(Clone, Default)]
pub(super) struct Goods(Vec<Lot>);

/// Units with common sources.
#[derive(Clone)]
pub(super) struct Lot {
    pub(super) units: u128,
    /// The largest number of units that may stem from each dot.
    sources: DotRuns<u64>,
}

impl Goods {
    /// Creates goods of which each unit may stem from any of `sources`.
    pub(super) fn untraced(units: u128, sources: &CausalContext) -> Self {
        let mut lot = Lot::of(units);
        lot.add_unlimited_sources(sources);

        let mut goods = Self::default();
        goods.push(lot);
        goods
    }

    pub(super) fn push(&mut self, lot: Lot) {
        if lot.units > 0 {
            self.0.push(lot);
        }
    }

    pub(super) fn lots(&self) -> &[Lot] {
        &self.0
    }

    pub(super) fn units(&self) -> u128 {
        self.0
            .iter()
            .map(|lot| lot.units)
            .fold(0, u128::saturating_add)
    }

    pub(super) fn sources(&self) -> CausalContext {
        let sources = self.0.iter().flat_map(Lot::sources);
        CausalContext::of_spans(sources.map(|(span, _)| span))
    }

    /// The number of units that may stem from `sources`.
    pub(super) fn units_from(&self, sources: &CausalContext) -> u128 {
        let units = self.0.iter().map(|lot| lot.units_from(sources));
        units.fold(0, u128::saturating_add)
    }

    /// Selects `wanted` units. Those that cannot stem from `shared`, the sources of earlier orders, come first.
    pub(super) fn select(&self, mut wanted: u128, shared: &CausalContext) -> Self {
        let mut selected = Self::default();

        for lot in &self.0 {
            let mut own = Lot::of(wanted.min(lot.units - lot.units_from(shared)));
            for (span, each) in lot.sources.outside(shared) {
                own.add_source(span, *each);
            }
            wanted -= own.units;
            selected.push(own);
        }

        for lot in &self.0 {
            let units = wanted.min(lot.units_from(shared));
            let sources = lot.sources.clone();
            wanted -= units;
            selected.push(Lot { units, sources });
        }
        selected
    }
}

impl Lot {
    /// Creates a lot that has no sources yet.
    pub(super) fn of(units: u128) -> Self {
        Self {
            units,
            sources: DotRuns::default(),
        }
    }

    /// Adds a run of additions, of `each` units each.
    pub(super) fn add_source(&mut self, span: Span, each: u64) {
        self.sources.remove(span);
        self.sources.insert(span, each);
    }

    pub(super) fn add_unlimited_sources(&mut self, dots: &CausalContext) {
        dots.ranges()
            .for_each(|span| self.add_source(span, UNLIMITED));
    }

    pub(super) fn sources(&self) -> impl Iterator<Item = (Span, u64)> {
        self.sources.iter().map(|(span, each)| (span, *each))
    }

    fn units_from(&self, sources: &CausalContext) -> u128 {
        let units = |((_, first, last), each): (Span, &u64)| match *each {
            UNLIMITED => self.units,
            each => u128::from(last - first + 1) * u128::from(each),
        };
        let shared = self.sources.within(sources).map(units);
        shared.fold(0, u128::saturating_add).min(self.units)
    }
}
