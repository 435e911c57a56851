//! The order of characters that were inserted concurrently between the same origins: the rule of `FugueMax`, without
//! storing its tree.
//!
//! The tree follows from the origins. If a character and its right origin have the same left origin, the character is a
//! left child of its right origin. Any other character is a right child of its left origin. The text is the in-order
//! traversal: *left children, the character, right children*. Left children are in id order. Right children are ordered
//! by right origin, farthest first, and then by id.
//!
//! A *gap* is a position between two characters.
//!
//! *Cost.* Runs are scanned one by one, but only runs that were inserted concurrently at the same position. A left
//! child searches for its position from the right. Otherwise, everybody who writes at the top of a text would have to
//! scan, line by line, everything that others have written there.
//!
//! *Inconsistent origins.* Two replicas under one id can leave characters with origins that no single author could have
//! given them (see [`super::id_conflict`]). The tree is then defined as above, with one more rule that makes the
//! traversal unique: a right origin that is not beyond the right subtree of the left origin counts as the nearest. This
//! is checked only in such texts.

use core::cmp::Ordering;

use super::change::Id;
use super::sequence::{Gap, Sequence};
use super::span::Local;

impl Sequence {
    /// The position for a run whose origins are no longer adjacent. `gap` is right after `left`. Also sets
    /// `has_inconsistent_origins` if the run's origins are inconsistent.
    pub(super) fn place_concurrent(&mut self, left: Local, right: Local, id: Id, gap: Gap) -> Gap {
        if self.left_origin(right) == Some(left) {
            return self.place_left_child(right, left, id);
        }
        self.has_inconsistent_origins |= !self.are_origins_consistent(left, right);
        self.place_right_child(left, right, id, gap)
    }

    /// The position for a run that is a right child of `left`. Scans to the right from `gap`, which is right after
    /// `left`.
    fn place_right_child(&mut self, left: Local, right: Local, id: Id, gap: Gap) -> Gap {
        let mut here = gap;
        // The position of the run if the scan stops now.
        let mut best = gap;
        // True while the scan is in the left subtree of a later sibling, which the run must not split.
        let mut passing = false;
        loop {
            if !passing {
                best = here;
            }
            let next = self.char_after(here);
            if next.is_edge() {
                return best;
            }
            self.runs_scanned += 1;

            // The start of the next run; `here` may be the end of the span before it.
            let at = self.gap_in_next_span(here);
            let span = *self.tree.span(at.leaf, at.index);
            let origin = span.left_origin_at(at.offset);
            if origin == left {
                // The left subtree of a run comes before the run, and is skipped together with it.
                passing = self.left_origin(span.right) == Some(left);
                if !passing && self.comes_first(left, (right, id), (span.right, next)) {
                    return best;
                }
            } else if self.compare(origin, left, Ordering::Less).is_lt() {
                return best;
            }
            here = Gap {
                offset: span.chars,
                ..at
            };
        }
    }

    /// The position for a run that is a left child of `right`. `left` is the left origin of both. Scans to the left
    /// from `right`.
    fn place_left_child(&mut self, right: Local, left: Local, id: Id) -> Gap {
        let Some(mut best) = self.gap_before(right) else {
            return Gap {
                leaf: 0,
                index: 0,
                offset: 0,
            };
        };

        let mut last = self.char_before(best);
        // The left subtree of `right` ends with a character whose right origin is `right`.
        if !self.has_inconsistent_origins && self.right_origin(last) != Some(right) {
            return best;
        }

        while last != left {
            // Climb from `last` to its ancestor that has the same left origin as the new run.
            let mut top = last;
            while let Some(origin) = self.left_origin(top).filter(|origin| *origin != left) {
                self.runs_scanned += 1;
                top = origin;
            }
            let (Some(top_right), Some(gap)) = (self.right_origin(top), self.gap_before(top))
            else {
                return best;
            };

            let is_left_child = self.left_origin(top_right) == Some(left);
            let precedes_new_run = match self.compare(top_right, right, Ordering::Greater) {
                Ordering::Less => false,
                Ordering::Equal => self.replicas.global_id(top).is_some_and(|top| top < id),
                Ordering::Greater => true,
            };
            if !is_left_child || precedes_new_run {
                return best;
            }

            self.runs_scanned += 1;
            best = gap;
            last = self.char_before(best);
        }
        best
    }

    /// True if `one` comes before `other`. Both are right children of `left`, given as their right origin and their id.
    fn comes_first(&self, left: Local, one: (Local, Id), other: (Local, Local)) -> bool {
        let is_beyond = |right| !self.has_inconsistent_origins || self.is_beyond(left, right);
        let order = match (is_beyond(one.0), is_beyond(other.0)) {
            (true, true) => self.compare(other.0, one.0, Ordering::Greater),
            (one, other) => other.cmp(&one),
        };
        order
            .then_with(|| Some(one.1).cmp(&self.replicas.global_id(other.1)))
            .is_lt()
    }

    /// True if the origins are consistent: a single author could have inserted a right child of `left` before `right`.
    fn are_origins_consistent(&self, left: Local, right: Local) -> bool {
        let farthest = self.right_origin(left).unwrap_or(Local::EDGE);
        right == farthest
            || (self.is_beyond(left, right)
                && self.compare(right, farthest, Ordering::Greater).is_lt())
    }

    /// True if a right origin is after the whole right subtree of `left`.
    fn is_beyond(&self, left: Local, right: Local) -> bool {
        self.left_origin(right).is_none_or(|origin| {
            self.compare(left, right, Ordering::Less).is_lt()
                && self.compare(origin, left, Ordering::Less).is_lt()
        })
    }

    /// Expresses a gap at the end of a span as offset 0 of the next span. Other gaps are returned unchanged.
    fn gap_in_next_span(&self, gap: Gap) -> Gap {
        match self.tree.leaf(gap.leaf).spans.get(gap.index) {
            Some(span) if gap.offset >= span.chars => self
                .tree
                .next_span(gap.leaf, gap.index)
                .map_or(gap, |(leaf, index)| Gap {
                    leaf,
                    index,
                    offset: 0,
                }),
            _ => gap,
        }
    }

    /// The left origin of a character. `None` if `id` is [`Local::EDGE`], or is not in the sequence yet.
    fn left_origin(&self, id: Local) -> Option<Local> {
        let gap = self.gap_before(id)?;
        Some(
            self.tree
                .span(gap.leaf, gap.index)
                .left_origin_at(gap.offset),
        )
    }

    /// The right origin of a character. `None` if `id` is [`Local::EDGE`], or is not in the sequence yet.
    fn right_origin(&self, id: Local) -> Option<Local> {
        let gap = self.gap_before(id)?;
        Some(self.tree.span(gap.leaf, gap.index).right)
    }

    /// Compares the positions of two characters. `edge` is the order of [`Local::EDGE`] relative to any character:
    /// `Less` for left origins, and `Greater` for right origins.
    fn compare(&self, one: Local, other: Local, edge: Ordering) -> Ordering {
        match (self.gap_before(one), self.gap_before(other)) {
            (Some(one), Some(other)) => self
                .tree
                .compare_leaves(one.leaf, other.leaf)
                .then(one.index.cmp(&other.index))
                .then(one.offset.cmp(&other.offset)),
            (None, None) => Ordering::Equal,
            (None, Some(_)) => edge,
            (Some(_), None) => edge.reverse(),
        }
    }
}
