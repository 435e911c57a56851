//! One step of an undo history: the ids that it inserted and the text that it deleted.

use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::num::NonZeroU64;

use super::{Direction, Selection};
use crate::text::change::{Id, IdRange, Part, Ranges, Run};
use crate::text::knowledge::Parts;
use crate::text::sequence::{Gap, Log, Sequence};
use crate::text::span::{Measure, Span};
use crate::text::{Edit, OffsetUnit, Repr, Text, TextError};
use crate::{Dot, ReplicaId};

/// The edits that one undo reverts.
#[derive(Clone, Debug)]
pub(super) struct UndoStep {
    /// The characters that the step inserted, ascending. All belong to the history's replica.
    inserted: Vec<IdRange>,
    /// The characters that the step deleted, with their text, except those that it inserted itself.
    deleted: Vec<Run>,
    /// The selection before the original edit.
    selection: Option<Selection>,
}

/// The outcome of reverting a step.
pub(super) struct Reversal {
    pub(super) delta: Text,
    pub(super) edits: Vec<Edit>,
    /// The step that reverts this reversal.
    pub(super) inverse: UndoStep,
    pub(super) renames: Renames,
}

/// A map from the ids of deleted characters to the new ids under which an undo restored them. Each entry is a range of
/// old ids and the first new id. The entries ascend.
pub(super) struct Renames(Vec<(IdRange, Id)>);

impl UndoStep {
    pub(super) const fn new(selection: Option<Selection>) -> Self {
        Self {
            inserted: Vec::new(),
            deleted: Vec::new(),
            selection,
        }
    }

    /// Adds an edit to this step. The edit must just have been made, so that `text` still has the deleted content.
    pub(super) fn record(&mut self, replica: ReplicaId, text: &Text, delta: &Text) {
        let sequence = text.to_sequence();
        match &delta.repr {
            Repr::Delta(change) => {
                if let Some(run) = change.inserted_run() {
                    self.add_inserted(replica, run.part());
                }
                for range in change.deleted() {
                    self.add_deleted(&sequence, *range);
                }
            }
            Repr::Full(changes) => {
                for part in changes.parts() {
                    self.add_inserted(replica, part);
                }
                for range in changes.deleted() {
                    self.add_deleted(&sequence, range);
                }
            }
        }
    }

    /// Merges `above`, the next newer step on the stack, into this step.
    pub(super) fn absorb(&mut self, above: Self) {
        for run in &above.deleted {
            self.store_deleted(run.part());
        }
        self.inserted.extend(above.inserted);
        self.normalize();
    }

    /// Replaces the ids of characters that were restored by their new ids.
    pub(super) fn apply_renames(&mut self, renames: &Renames) {
        self.inserted = self
            .inserted
            .iter()
            .flat_map(|range| renames.of_range(*range))
            .collect();
        self.normalize();

        if let Some(Selection { anchor, head }) = &mut self.selection {
            for dot in [
                &mut anchor.character,
                &mut anchor.before,
                &mut head.character,
                &mut head.before,
            ] {
                *dot = dot.map(|dot| renames.of_dot(dot).unwrap_or(dot));
            }
        }
    }

    /// True if reverting the step would change the visible text.
    pub(super) fn has_visible_effect(&self, replica: ReplicaId, text: &Text) -> bool {
        let alive: u64 = self
            .visible_insertions(&text.to_sequence())
            .iter()
            .map(|run| u64::from(run.chars))
            .sum();
        let deleted: u64 = self.deleted.iter().map(|run| u64::from(run.chars)).sum();
        if alive != deleted || alive == 0 {
            return alive != deleted;
        }

        // The step deleted as many characters as it inserted. They may be the same ones, so try it on a copy.
        let mut trial = text.clone();
        self.revert(replica, &mut trial, OffsetUnit::Chars).is_err()
            || trial.to_string() != text.to_string()
    }

    /// Deletes the characters that the step inserted, and inserts the text that it deleted as new characters.
    pub(super) fn revert(
        &self,
        replica: ReplicaId,
        text: &mut Text,
        unit: OffsetUnit,
    ) -> Result<Reversal, TextError> {
        let sequence = text.sequence_mut();
        let (runs, renames) = restore(sequence, &self.deleted, replica)?;
        let alive = self.visible_insertions(sequence);
        let deleted: Vec<IdRange> = alive.iter().map(|run| id_range(run.part())).collect();

        let mut log = Log {
            unit: Some(unit),
            edits: Vec::new(),
        };
        for range in &deleted {
            sequence.join_deleted(*range, &mut log);
        }
        for run in &runs {
            sequence.join_run(run, &mut log);
        }

        let inserted = runs.iter().map(|run| id_range(run.part())).collect();
        let mut inverse = Self {
            inserted,
            deleted: alive,
            selection: self.selection,
        };
        inverse.apply_renames(&renames);

        let delta = Text::from_parts(Parts { runs, deleted });
        text.record(&delta);
        Ok(Reversal {
            delta,
            edits: log.edits,
            inverse,
            renames,
        })
    }

    /// Records inserted characters. Ignores those of other replicas than `replica`.
    fn add_inserted(&mut self, replica: ReplicaId, part: Part<'_>) {
        let range = id_range(part);
        match self.inserted.last_mut() {
            _ if range.replica != replica => {}
            Some(last) if last.end == range.start => last.end = range.end,
            _ => {
                self.inserted.push(range);
                self.normalize();
            }
        }
    }

    fn add_deleted(&mut self, sequence: &Sequence, range: IdRange) {
        for (part, _) in parts_with_gaps(sequence, range) {
            self.store_deleted(part);
        }
    }

    /// Stores deleted characters, except those that this step inserted and those whose text was dropped.
    fn store_deleted(&mut self, mut part: Part<'_>) {
        while part.chars > 0 && part.text.is_some() {
            let (inserted, count) = lookup(&self.inserted, |range| *range, id_range(part));
            let (head, rest) = part.split(count);
            if inserted.is_none() {
                self.deleted.push(head.to_run());
            }
            part = rest;
        }
    }

    /// Sorts the inserted ranges, and merges those that touch.
    fn normalize(&mut self) {
        self.inserted = Ranges::of(core::mem::take(&mut self.inserted))
            .as_slice()
            .to_vec();
    }

    /// The inserted characters that are still visible.
    fn visible_insertions(&self, sequence: &Sequence) -> Vec<Run> {
        let parts = self
            .inserted
            .iter()
            .flat_map(|range| parts_with_gaps(sequence, *range));
        let is_visible = |gap: &Gap| !sequence.tree.span(gap.leaf, gap.index).deleted;
        parts
            .filter(|(_, end)| is_visible(end))
            .map(|(part, _)| part.to_run())
            .collect()
    }
}

impl Reversal {
    /// The anchor and the head of the selection in the changed text. An undo restores the recorded selection. A redo,
    /// or an undo without one that resolves, gives a caret at the end of the edits.
    pub(super) fn selection(
        &self,
        direction: Direction,
        text: &Text,
        unit: OffsetUnit,
    ) -> (usize, usize) {
        let recorded = match direction {
            Direction::Undo => self.inverse.selection,
            Direction::Redo => None,
        };
        let resolve = |ends: Selection| {
            text.resolve(ends.anchor, unit)
                .zip(text.resolve(ends.head, unit))
        };

        recorded.and_then(resolve).unwrap_or_else(|| {
            let caret = self.edits.iter().fold(0, |caret: usize, edit| match edit {
                Edit::Insert { at, text } => caret.max(*at) + Measure::of(text).in_unit(unit),
                Edit::Delete { at, len } => caret.saturating_sub(*len).max(*at),
            });
            (caret, caret)
        })
    }
}

impl Renames {
    /// The current ids of these characters, as ranges. Characters that were not restored keep their ids.
    fn of_range(&self, mut rest: IdRange) -> impl Iterator<Item = IdRange> {
        core::iter::from_fn(move || {
            if rest.start >= rest.end {
                return None;
            }

            let (found, count) = lookup(&self.0, |(old, _)| *old, rest);
            let kept = Id {
                replica: rest.replica,
                seq: rest.start,
            };
            let Id { replica, seq } =
                found.map_or(kept, |(old, new)| new.plus(rest.start - old.start));
            rest.start += count;
            Some(IdRange {
                replica,
                start: seq,
                end: seq + count,
            })
        })
    }

    /// The current id of one character.
    fn of_dot(&self, dot: Dot) -> Option<Dot> {
        let start = u32::try_from(dot.counter.get()).ok()?;
        let new = self
            .of_range(IdRange {
                replica: dot.replica,
                start,
                end: start.checked_add(1)?,
            })
            .next()?;
        Some(Dot::new(new.replica, NonZeroU64::new(new.start.into())?))
    }
}

/// Builds the runs that insert deleted text again, with the mapping from its old ids to the new ones.
///
/// Each run goes right after its deleted characters. A visible offset is not enough: it cannot tell on which side
/// of other deleted text the run belongs, and a later undo may restore that text. Adjacent characters make up one
/// run, so that two replicas that restore the same word do not interleave its characters.
fn restore(
    sequence: &Sequence,
    deleted: &[Run],
    replica: ReplicaId,
) -> Result<(Vec<Run>, Renames), TextError> {
    // Cut the deleted runs where other text has been inserted into them since.
    let mut pieces = Vec::new();
    for run in deleted {
        let mut rest = run.part();
        for (part, _) in parts_with_gaps(sequence, id_range(rest)) {
            let piece;
            (piece, rest) = rest.split(part.chars);
            pieces.push(piece.to_run());
        }
    }
    Run::sort(&mut pieces);

    // A piece begins a new run unless it directly follows another piece.
    let right_of = |piece: &Run| {
        parts_with_gaps(sequence, id_range(piece.part()))
            .last()
            .and_then(|(_, end)| sequence.replicas.global_id(sequence.char_after(end)))
    };
    let index_of = |id: Id| pieces.binary_search_by_key(&id, |piece| piece.id).ok();
    let mut is_first = alloc::vec![true; pieces.len()];
    for piece in &pieces {
        if let Some(next) = right_of(piece).and_then(index_of) {
            is_first[next] = false;
        }
    }

    // Follow each sequence of adjacent pieces, and give its characters new ids.
    let seq = sequence
        .replicas
        .find(replica)
        .map_or(1, |number| sequence.replicas.get(number).next);
    let mut next = Id { replica, seq };
    let mut renames: Vec<_> = pieces
        .iter()
        .map(|piece| (id_range(piece.part()), piece.id))
        .collect();
    let mut runs = Vec::new();
    let content = |index: usize| pieces[index].part().text.unwrap_or_default();

    for first in (0..pieces.len()).filter(|index| is_first[*index]) {
        let mut id = next;
        let mut text = String::new();
        let mut current = Some(first);
        while let Some(index) = current {
            let piece = &pieces[index];
            renames[index].1 = next;
            next.seq = next
                .seq
                .checked_add(piece.chars)
                .ok_or(TextError::Exhausted { replica })?;
            text.push_str(content(index));

            let right = right_of(piece);
            current = right.and_then(index_of);
            if current.is_none_or(|index| text.len() + content(index).len() > Span::MAX_BYTES) {
                let left = Some(piece.id.plus(piece.chars - 1));
                runs.push(
                    Part {
                        id,
                        left,
                        right,
                        chars: next.seq - id.seq,
                        text: Some(&text),
                    }
                    .to_run(),
                );
                id = next;
                text = String::new();
            }
        }
    }
    Ok((runs, Renames(renames)))
}

/// The characters of a range, span by span, each part with the position after it. Ends at a character that has no
/// position in this text.
fn parts_with_gaps(
    sequence: &Sequence,
    mut rest: IdRange,
) -> impl Iterator<Item = (Part<'_>, Gap)> {
    core::iter::from_fn(move || {
        if rest.start >= rest.end {
            return None;
        }

        let id = Id {
            replica: rest.replica,
            seq: rest.start,
        };
        let gap = sequence.gap_before(sequence.replicas.locate(id)?.0)?;
        let span = sequence.tree.span(gap.leaf, gap.index);
        let (part, _) = sequence.part(span, gap.offset).split(rest.end - rest.start);
        rest.start = part.end();
        Some((
            part,
            Gap {
                offset: gap.offset + part.chars,
                ..gap
            },
        ))
    })
}

/// Finds the entry that contains the first character of `range`, among entries with ascending ranges. Also returns the
/// number of leading characters of `range` for which the result is the same.
fn lookup<T>(entries: &[T], id_range: impl Fn(&T) -> IdRange, range: IdRange) -> (Option<&T>, u32) {
    let at = entries.partition_point(|entry| {
        (id_range(entry).replica, id_range(entry).end) <= (range.replica, range.start)
    });
    let (found, until) = match entries
        .get(at)
        .filter(|entry| id_range(entry).replica == range.replica)
    {
        Some(entry) if id_range(entry).start <= range.start => (Some(entry), id_range(entry).end),
        Some(entry) => (None, id_range(entry).start),
        None => (None, range.end),
    };
    (found, until.min(range.end) - range.start)
}

fn id_range(part: Part<'_>) -> IdRange {
    IdRange {
        replica: part.id.replica,
        start: part.id.seq,
        end: part.end(),
    }
}
