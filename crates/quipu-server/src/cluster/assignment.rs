//! This process's part of the stored [`Layout`], and the ranges that no server serves.

use std::collections::{BTreeMap, BTreeSet};

use super::Ranges;
use super::holders::Holder;
use crate::layout::{Layout, RangeSet, RangeShare, apply_change};

/// The state of the record in NATS.
#[derive(Default)]
pub(crate) struct Assignment {
    /// The latest layout, with the share that this process has in it.
    pub(crate) recorded: Option<(Layout, RangeShare)>,
    /// The reason why the latest attempt to read or write the layout has failed.
    pub(crate) problem: Option<String>,
    /// The members that an operator has removed from a range, until the layout shows that.
    pub(crate) forgotten: BTreeSet<(String, u16)>,
    /// The address of the process to which an operator is moving each range.
    pub(crate) successors: BTreeMap<u16, String>,
    pub(crate) drain: DrainStage,
}

/// The progress of a process that gives up all its ranges.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum DrainStage {
    #[default]
    None,
    Requested,
    /// Another server has taken the last range. The process stops.
    Done,
}

impl Ranges {
    /// Takes over the layout that this process has just stored, with its `share`. `before` has the wanted ranges at the
    /// beginning of that request, because a client may have changed them since.
    pub(crate) fn adopt(&mut self, layout: Layout, share: RangeShare, before: &RangeSet) {
        self.wanted = apply_change(&share.wanted, before, &self.wanted);
        self.assignment.recorded = Some((layout, share));
    }

    /// Returns the share of this process, which has shards of the ranges `open`.
    pub(crate) fn share(&self, open: &[u16]) -> RangeShare {
        if self.is_drained() {
            return RangeShare::default();
        }
        RangeShare {
            wanted: self.wanted.clone(),
            held: self.wanted.iter().chain(open).copied().collect(),
        }
    }

    /// Returns true if the layout has the current share. It also does while the layout cannot be stored, so that ranges
    /// can still move if NATS refuses its stream.
    pub(crate) fn is_recorded(&self, open: &[u16]) -> bool {
        let Assignment {
            recorded, problem, ..
        } = &self.assignment;
        problem.is_some()
            || recorded
                .as_ref()
                .is_some_and(|(_, share)| *share == self.share(open))
    }

    pub(crate) fn layout(&self) -> Option<&Layout> {
        self.assignment.recorded.as_ref().map(|(layout, _)| layout)
    }

    pub(crate) fn is_drained(&self) -> bool {
        self.assignment.drain == DrainStage::Done
    }

    /// Returns true if the process at an address should get the home and the stocks of a range from this one. That is the
    /// target of a move, or else any holder in this region.
    pub(crate) fn is_successor(&self, address: &str, range: u16) -> bool {
        match self.assignment.successors.get(&range) {
            Some(target) => target == address,
            None => self
                .other_holders(range)
                .any(|holder| holder.region == self.me.region && holder.address() == address),
        }
    }

    /// Returns the ranges without a known server. This process has the data of the ranges `open`.
    pub(crate) fn unserved(&self, open: &[u16]) -> RangeSet {
        let is_unserved =
            |range: &u16| !open.contains(range) && self.other_holder(*range).is_none();
        (0..self.me.count).filter(is_unserved).collect()
    }

    /// Returns the addresses of the other processes that have ranges, but serve none yet. The slot map lacks them.
    pub(crate) fn joining(&self) -> Vec<String> {
        let joining = self
            .map
            .all()
            .filter(|holder| holder.ranges.is_empty() && !holder.held.is_empty());
        joining
            .map(Holder::address)
            .filter(|address| *address != self.me.address())
            .collect()
    }

    /// Returns the number of slots in some ranges.
    pub(crate) fn slots_in(&self, ranges: &RangeSet) -> usize {
        ranges
            .iter()
            .map(|range| self.range(*range).slots().len())
            .sum()
    }
}
