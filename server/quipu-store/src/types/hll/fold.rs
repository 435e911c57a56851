//! Folding: the change that replaces many additions by one sketch.
//!
//! A fold removes the additions that it names, except the latest ones. Those become the *anchors* of its sketch, if
//! they still exist. A concurrent removal that had seen them therefore removes the sketch too, in either order.
//!
//! Sites fold only additions that all members have, so a member's removal has seen all anchors. A forgotten site may
//! have seen only some, and its removal then leaves the sketch whole. The fold carries the registers for that case: a
//! site that applies the removal first would lack some of them.
//!
//! Letting every removal win would need no dots, but an eviction would then destroy all that a cut-off site has
//! counted.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use serde::{Deserialize, Serialize};

use super::registers::PackedRanks;
use super::{Hll, Sketch, edit};
use crate::causal::{Dot, History, Incarnation};
use crate::types::ApplyContext;

/// A log is folded once it takes as much memory as the sketch, within these limits in bytes. Each fold sends the whole
/// sketch, so lower limits would cost traffic.
const MIN_LOG_BYTES: usize = 512;
const MAX_LOG_BYTES: usize = 4096;

/// The change that replaces additions by their union.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Fold {
    spans: Vec<(ReplicaId, Span)>,
    has_legacy_hash: bool,
    #[serde(with = "serde_bytes")]
    registers: Box<[u8]>,
}

/// The change numbers of one incarnation's folded additions.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
struct Span {
    first: u64,
    last: u64,
    anchor: Option<u64>,
}

impl Fold {
    /// Returns the approximate size in a frame, in bytes.
    pub(crate) fn size(&self) -> usize {
        self.registers.len() + size_of_val(&self.spans[..])
    }
}

impl Hll {
    /// Returns true if a fold of all additions would save enough memory.
    pub(crate) fn needs_fold(&self) -> bool {
        let limit = match &self.sketches[..] {
            [] => MIN_LOG_BYTES,
            [sketch] => sketch.registers.len().clamp(MIN_LOG_BYTES, MAX_LOG_BYTES),
            _ => return true,
        };
        !self.shares.is_empty() || self.log.memory() >= limit
    }

    /// Returns the last addition of each share from before format 9.
    pub(crate) fn share_ends(&self) -> impl Iterator<Item = Dot> {
        self.shares.iter().map(|share| share.last)
    }

    /// Returns a copy with only the stable additions, or `None` while a share or an earlier fold is not stable.
    ///
    /// A fold must include all of these. Otherwise two concurrent folds could each drop the anchor under which the
    /// other keeps an addition.
    pub(crate) fn stable_part(&self, is_stable: &dyn Fn(Dot) -> bool) -> Option<Self> {
        let folds = self
            .sketches
            .iter()
            .filter(|sketch| sketch.anchors[..] != [sketch.id]);
        let mut required = folds.map(|sketch| sketch.id).chain(self.share_ends());
        required.all(is_stable).then(|| {
            let mut stable = self.clone();
            stable.retain(is_stable);
            stable
        })
    }

    /// Returns the fold of all additions.
    pub(crate) fn to_fold(&self, history: &History) -> Fold {
        let alive = self.dots().map(|dot| (dot, true));
        let shares = self
            .shares
            .iter()
            .map(|share| (share.last, share.is_alive()));

        let mut spans = BTreeMap::new();
        for (dot, is_alive) in alive.chain(shares) {
            let number = dot.number();
            let span = spans.entry(dot.incarnation()).or_insert(Span {
                first: number,
                last: number,
                anchor: None,
            });
            span.first = span.first.min(number);
            span.last = span.last.max(number);
            span.anchor = span.anchor.max(is_alive.then_some(number));
        }
        drop_implied_anchors(&mut spans, history);

        Fold {
            spans: spans
                .into_iter()
                .map(|(incarnation, span)| (history.id(incarnation), span))
                .collect(),
            has_legacy_hash: self.has_legacy_hash(history),
            registers: self.ranks().pack().into(),
        }
    }

    pub(super) fn apply_fold(&mut self, fold: &Fold, cx: &ApplyContext<'_>) {
        if !PackedRanks::new(&fold.registers).is_valid() {
            return;
        }

        let spans = fold
            .spans
            .iter()
            .filter_map(|(id, span)| Some((cx.history.find(*id)?, *span)));
        let spans: BTreeMap<_, _> = spans.collect();
        let is_folded = |dot: Dot| {
            let span = spans.get(&dot.incarnation());
            span.is_some_and(|span| (span.first..=span.last).contains(&dot.number()))
        };
        let anchors: BTreeSet<Dot> = spans
            .iter()
            .filter_map(|(incarnation, span)| Some(Dot::decoded(*incarnation, span.anchor?)))
            .filter(|anchor| self.holds(*anchor))
            .collect();

        self.log.retain(&|dot| !is_folded(dot));
        edit(&mut self.shares, |shares| {
            shares.retain(|share| !is_folded(share.last));
        });
        // The sketch of a concurrent fold keeps the common anchors, so that the order of the two does not matter.
        self.retain_anchors(&|id, anchor| {
            !is_folded(anchor) || (anchors.contains(&anchor) && !cx.author.has_seen(id))
        });
        self.add_sketch(Sketch {
            id: cx.author.dot,
            anchors: anchors.into_iter().collect(),
            has_legacy_hash: fold.has_legacy_hash,
            registers: fold.registers.clone(),
        });
    }
}

/// Drops each anchor that the incarnation of another one had seen at its start, so that restarts leave nothing behind.
/// A removal that has seen the later anchor has seen both.
fn drop_implied_anchors(spans: &mut BTreeMap<Incarnation, Span>, history: &History) {
    let incarnations: Vec<_> = spans.keys().copied().collect();
    for later in incarnations.into_iter().rev() {
        let Some(baseline) = spans[&later]
            .anchor
            .and_then(|_| history.baseline(history.id(later)))
        else {
            continue;
        };
        for (earlier, span) in spans.iter_mut().filter(|(earlier, _)| **earlier != later) {
            span.anchor
                .take_if(|anchor| *anchor <= baseline.of(history.id(*earlier)));
        }
    }
}
