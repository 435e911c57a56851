//! Id conflicts: different characters with the same id, after two replicas have written under one
//! [`ReplicaId`](crate::ReplicaId).
//!
//! This must not happen, but it does: somebody restores a backup and continues under the old incarnation. Of the
//! conflicting characters, the smallest wins, compared by right origin, left origin and text. So the laws of the join
//! hold in any order of arrival, and all replicas converge. The text may mix the characters of the two replicas, and
//! lacks the characters that lost.
//!
//! Text that was inserted next to a losing character ends up next to the winner. Characters whose origins form a cycle
//! are kept, but never shown.
//!
//! *Cost.* An incoming character that loses is dropped. If it wins, the text is rebuilt, which takes O(n log n) for n
//! runs.

use alloc::string::String;
use alloc::vec::Vec;

use super::change::{Id, Part, Run};
use super::sequence::{Log, Sequence};
use super::span::Local;

impl Part<'_> {
    /// True if this character wins over `other`, which has the same id. Their text is not compared if the character is
    /// deleted or if either text was dropped.
    fn wins(&self, other: &Self, is_deleted: bool) -> bool {
        let (our_text, their_text) = match (self.text, other.text) {
            (Some(ours), Some(theirs)) if !is_deleted => (Some(ours), Some(theirs)),
            _ => (None, None),
        };
        (self.right, self.left, our_text) < (other.right, other.left, their_text)
    }
}

impl Sequence {
    /// Calls `visit(part, is_conflict)` with each part of a run that would change this sequence. `is_conflict` is false
    /// for unknown characters, and true for those that win over known characters with the same ids.
    pub(super) fn for_each_new_part(&self, run: Part<'_>, visit: &mut dyn FnMut(Part<'_>, bool)) {
        let mut rest = run;
        while rest.chars > 0 {
            let part;
            if let Some((ours, is_deleted)) = self.known_part(rest.id, rest.end()) {
                (part, rest) = rest.split(ours.chars);
                let same_text = is_deleted || ours.text == part.text || part.text.is_none();
                if !same_text || (ours.left, ours.right) != (part.left, part.right) {
                    visit_winners(part, ours, is_deleted, visit);
                }
            } else {
                let (_, until) = self.known_until(rest.id, rest.end());
                (part, rest) = rest.split(until - rest.id.seq);
                visit(part, false);
            }
        }
    }

    /// Returns known characters from `id` up to the sequence number `end` or earlier, and whether they are deleted.
    /// They are in the sequence, or wait for their origins. Returns `None` if `id` is unknown.
    pub(super) fn known_part(&self, id: Id, end: u32) -> Option<(Part<'_>, bool)> {
        let count = end - id.seq;
        let replica = self.replicas.find(id.replica)?;
        if let Some(gap) = self.gap_before(Local {
            replica,
            seq: id.seq,
        }) {
            let span = self.tree.span(gap.leaf, gap.index);
            let mut part = self.part(span, gap.offset);
            if part.chars > count {
                part = part.split(count).0;
            }
            return Some((part, span.deleted));
        }

        // The character is not in the sequence, but it may be waiting for its origins.
        let run = self.pending.run_at(id)?.part();
        let (is_deleted, until) = self.pending.deleted_until(id, end);
        let (_, rest) = run.split(id.seq - run.id.seq);
        let (part, _) = rest.split(until - id.seq);
        Some((part, is_deleted))
    }

    /// Rebuilds the sequence with `winners` in place of the known characters with the same ids. Does nothing if there
    /// are no winners.
    pub(super) fn replace_conflicting(&mut self, winners: &[Run], log: &mut Log) {
        if winners.is_empty() {
            return;
        }

        // Build a new sequence. The winners go in first, so that they take the ids.
        let mut rebuilt = Self::default();
        let mut silent = Log::default();
        for range in self.deleted() {
            rebuilt.join_deleted(range, &mut silent);
        }
        for run in winners {
            rebuilt.join_unknown(run, &mut silent);
        }

        // This adds only the contents that have not been replaced.
        for run in self.runs() {
            rebuilt.join_new_parts(&run, &mut silent, &mut Vec::new());
        }

        if log.unit.is_some() {
            let text = |sequence: &Self| sequence.slices().collect::<String>();
            log.record_rewrite(&text(self), &text(&rebuilt));
        }
        *self = rebuilt;
    }
}

/// Calls `visit` with the characters of `one` that win over the characters of `other` with the same ids.
fn visit_winners(
    one: Part<'_>,
    other: Part<'_>,
    is_deleted: bool,
    visit: &mut dyn FnMut(Part<'_>, bool),
) {
    let mut one = one;
    let mut other = other;
    while one.chars > 0 {
        let (first, rest) = one.split(1);
        let (same, others) = other.split(1);
        if first.wins(&same, is_deleted) {
            visit(first, true);
        }
        one = rest;
        other = others;
    }
}
