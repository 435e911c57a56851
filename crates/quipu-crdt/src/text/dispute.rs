//! Two contents under one id, after two replicas have written under one [`ReplicaId`](crate::ReplicaId).
//!
//! This must not happen, but it does: somebody restores a backup and continues under the old incarnation. Of
//! several contents of one character the smallest is kept, compared by right origin, left origin and letter.
//! So the laws of the join hold in any order of arrival, and all replicas end with one text. The text may mix
//! the letters of the two replicas, and lacks the contents that lost.
//!
//! Characters that others inserted next to a lost one are next to the one that won. Characters whose origins
//! wait for each other are kept, and never shown.
//!
//! *Cost.* A content that loses is dropped. If one wins, the text is rebuilt, which takes O(n log n) for n
//! runs.

use alloc::string::String;
use alloc::vec::Vec;

use super::change::{Id, Part, Run};
use super::sequence::{Log, Sequence};
use super::span::Local;

impl Part<'_> {
    /// True if this content of a character wins over the other. The letter of a deleted character does not
    /// count.
    fn wins(&self, other: &Self, is_deleted: bool) -> bool {
        let letters = self.text.zip(other.text).filter(|_| !is_deleted);
        (self.right, self.left, letters.map(|(letter, _)| letter))
            < (other.right, other.left, letters.map(|(_, letter)| letter))
    }
}

impl Sequence {
    /// Calls `show` with the parts of a run that would change this document: with `false` for unknown parts,
    /// and with `true` for those that win over known content under the same ids.
    pub(super) fn news(&self, run: Part<'_>, show: &mut dyn FnMut(Part<'_>, bool)) {
        let mut rest = run;
        while rest.chars > 0 {
            let part;
            if let Some((ours, is_deleted)) = self.known(rest.id, rest.end()) {
                (part, rest) = rest.split(ours.chars);
                let same_text = is_deleted || ours.text == part.text || part.text.is_none();
                if !same_text || (ours.left, ours.right) != (part.left, part.right) {
                    show_winners(part, ours, is_deleted, show);
                }
            } else {
                let (_, until) = self.knows(rest.id, rest.end());
                (part, rest) = rest.split(until - rest.id.seq);
                show(part, false);
            }
        }
    }

    /// The known content of a character and of those after it, up to the number `end` at most, and whether
    /// they are deleted.
    fn known(&self, id: Id, end: u32) -> Option<(Part<'_>, bool)> {
        let count = end - id.seq;
        let replica = self.replicas.find(id.replica)?;
        if let Some(place) = self.place_of(Local {
            replica,
            seq: id.seq,
        }) {
            let span = self.tree.span(place.leaf, place.index);
            let part = self.part(span, place.offset);
            return Some((
                if part.chars > count {
                    part.split(count).0
                } else {
                    part
                },
                span.deleted,
            ));
        }
        let run = self.pending.run_at(id)?.part();
        let (is_deleted, until) = self.pending.deleted_at(id, end);
        Some((
            run.split(id.seq - run.id.seq).1.split(until - id.seq).0,
            is_deleted,
        ))
    }

    /// Replaces known contents by those of `stronger`.
    pub(super) fn replace(&mut self, stronger: &[Run], log: &mut Log) {
        if stronger.is_empty() {
            return;
        }
        let (mut anew, mut silent) = (Self::default(), Log::default());
        for range in self.deleted() {
            anew.take_deleted(range, &mut silent);
        }
        for run in stronger {
            anew.take_unknown(run, &mut silent);
        }
        // This adds only the contents that have not been replaced.
        for run in self.runs() {
            anew.take_parts(&run, &mut silent, &mut Vec::new());
        }
        if log.unit.is_some() {
            let text = |sequence: &Self| sequence.slices().collect::<String>();
            log.rewritten(&text(self), &text(&anew));
        }
        *self = anew;
    }
}

/// Calls `show` with those characters of `one` that win over the same ones of `other`.
fn show_winners(
    one: Part<'_>,
    other: Part<'_>,
    is_deleted: bool,
    show: &mut dyn FnMut(Part<'_>, bool),
) {
    let (mut one, mut other) = (one, other);
    while one.chars > 0 {
        let ((first, rest), (same, others)) = (one.split(1), other.split(1));
        if first.wins(&same, is_deleted) {
            show(first, true);
        }
        (one, other) = (rest, others);
    }
}
