//! Writing the full encoding.
//!
//! A *piece* is a part of a run whose characters are adjacent in the text. Pieces are written in the order of the text,
//! and refer to earlier ones on a stack. The parent module describes the format.
//!
//! The *edge* is the origin that stands for the start or the end of the text. *Leaves* are those of the text's B-tree
//! of spans.

use alloc::collections::BTreeSet;
use alloc::vec;
use alloc::vec::Vec;

use super::super::delta;
use super::super::number::{replica_index, write as write_number, write_near, write_replicas};
use super::{Columns, Piece, kind};
use crate::ReplicaId;
use crate::text::change::{Id, IdRange, Ranges, Run};
use crate::text::sequence::Sequence;
use crate::text::span::{Local, Span};
use crate::text::tree::LEAF;

/// The search depth in the stack, in pieces. Origins further down are stored by id.
const REACH: usize = 200;

/// The number of following pieces that are scanned for a right origin before the index of leaves is used.
const NEAR: usize = 16;

/// Writes the full encoding. `write_column` gets each column, and the maximum compression ratio that readers accept for
/// it.
pub(in super::super) fn write(
    sequence: &Sequence,
    write_column: impl Fn(&[u8], usize, &mut Vec<u8>),
    to: &mut Vec<u8>,
) {
    to.push(delta::FULL);
    let replicas = replicas(sequence);
    write_replicas(&replicas, to);

    let indexes: Vec<u32> = sequence.replicas.indexes_in(&replicas);
    let mut columns = Columns::default();
    if sequence.has_inconsistent_origins {
        // A reader accepts only pieces that are between their origins. So the whole text is written as unplaced
        // runs, which find their positions anew.
        let deleted = Ranges::of(sequence.deleted().collect());
        write_unplaced(
            deleted.as_slice(),
            &sequence.runs(),
            &replicas,
            &mut columns.pending,
        );
    } else {
        write_pieces(&Pieces::of(sequence, &indexes), &mut columns);
        write_contents(sequence, &mut columns);
        let deleted: Vec<_> = sequence.pending.deleted().collect();
        let runs: Vec<_> = sequence.pending.runs().cloned().collect();
        write_unplaced(&deleted, &runs, &replicas, &mut columns.pending);
    }

    for (column, max_ratio) in columns.in_order() {
        write_column(column, max_ratio, to);
    }
}

/// All replicas that occur, in order.
fn replicas(sequence: &Sequence) -> Vec<ReplicaId> {
    let mut all: BTreeSet<ReplicaId> = BTreeSet::new();
    all.extend(sequence.replicas.in_order().map(|(_, replica)| replica.id));
    for run in sequence.pending.runs() {
        all.extend(
            [run.left(), run.right()]
                .into_iter()
                .flatten()
                .map(|id| id.replica),
        );
    }
    all.into_iter().collect()
}

/// The pieces of a sequence, with an index from their first characters.
struct Pieces<'a> {
    sequence: &'a Sequence,
    all: Vec<Piece>,
    /// The number of pieces that begin before each leaf.
    before_leaf: Vec<usize>,
    /// The local number of each replica, by its index in the encoded list.
    numbers: Vec<u32>,
}

impl<'a> Pieces<'a> {
    /// Collects the pieces. `indexes` is the position of each replica in the list.
    fn of(sequence: &'a Sequence, indexes: &[u32]) -> Self {
        let renumbered = |id: Local| {
            if id.is_edge() {
                id
            } else {
                Local {
                    replica: indexes[id.replica as usize],
                    seq: id.seq,
                }
            }
        };
        let mut numbers = vec![0; indexes.iter().max().map_or(0, |last| *last as usize + 1)];
        for (number, index) in (0..).zip(indexes) {
            numbers[*index as usize] = number;
        }

        let mut pieces = Self {
            sequence,
            all: Vec::new(),
            before_leaf: Vec::new(),
            numbers,
        };

        let mut before: Option<&Span> = None;
        for leaf in sequence.tree.leaves_in_order() {
            let at = leaf as usize;
            pieces
                .before_leaf
                .resize(pieces.before_leaf.len().max(at + 1), 0);
            pieces.before_leaf[at] = pieces.all.len();
            for span in &sequence.tree.leaf(leaf).spans {
                match (before, pieces.all.last_mut()) {
                    (Some(before), Some(piece)) if before.is_continued_by(span) => {
                        piece.chars += span.chars;
                    }
                    _ => pieces.all.push(Piece {
                        id: renumbered(span.id),
                        chars: span.chars,
                        left: renumbered(span.left),
                        right: renumbered(span.right),
                    }),
                }
                before = Some(span);
            }
        }
        pieces
    }

    /// The distance from the piece `here` to a later piece that begins with the character `id`, if one is found.
    fn distance_ahead(&self, id: Local, here: usize) -> Option<usize> {
        let begins = |piece: &Piece| piece.id == id;
        if let Some(near) = self.all[here..].iter().take(NEAR).position(begins) {
            return Some(near);
        }

        let number = *self.numbers.get(id.replica as usize)?;
        let leaf = self.sequence.replicas.leaf_of(Local {
            replica: number,
            seq: id.seq,
        })?;
        let first = self.before_leaf[leaf as usize];
        let within = self.all[first..].iter().take(LEAF).position(begins)?;
        (first + within).checked_sub(here)
    }
}

/// Writes the ids and origins of all pieces, with the stack that the parent module describes.
fn write_pieces(pieces: &Pieces<'_>, to: &mut Columns) {
    let mut stack = Vec::from([Piece::START]);
    for (index, piece) in pieces.all.iter().enumerate() {
        write_number(u64::from(piece.chars), &mut to.lengths);

        // The left origin is usually the last character of a piece on the stack.
        let below = if piece.left.is_edge() {
            Some(stack.len() - 1)
        } else {
            stack
                .iter()
                .rev()
                .take(REACH)
                .position(|below| below.last() == piece.left)
        };
        let mut kind = kind::LEFT_NAMED;
        if let Some(pops) = below {
            kind = inline_pops(pops) << 4;
            if kind >> 4 == kind::MANY_POPS {
                write_number(pops as u64, &mut to.pops);
            }
            stack.truncate(stack.len() - pops);
        } else {
            write_origin(piece.left, &mut to.named);
        }

        let top = stack[stack.len() - 1];
        if below.is_some() && top.end() == piece.id && top.right == piece.right {
            to.kinds.push(kind | kind::CONTINUES);
            stack.pop();
            stack.push(*piece);
            continue;
        }

        if top.id.replica != piece.id.replica {
            kind |= kind::REPLICA;
            write_number(u64::from(piece.id.replica), &mut to.named);
        }
        write_near(piece.id.seq, top.end().seq, &mut to.numbers);

        // Choose the shortest description of the right origin.
        let depth = || {
            stack
                .iter()
                .rev()
                .take(REACH)
                .position(|below| below.end() == piece.right)
        };
        kind |= if below.is_some() && top.right == piece.right {
            kind::RIGHT_SAME
        } else if let Some(depth) = depth() {
            write_number(depth as u64, &mut to.rights);
            kind::RIGHT_BELOW
        } else if let Some(distance) = pieces.distance_ahead(piece.right, index) {
            write_number(distance as u64, &mut to.rights);
            kind::RIGHT_AHEAD
        } else {
            write_origin(piece.right, &mut to.named);
            kind::RIGHT_NAMED
        };
        to.kinds.push(kind);
        stack.push(*piece);
    }
}

/// The number of pops for the upper half of the kind: at most [`kind::MANY_POPS`].
fn inline_pops(pops: usize) -> u8 {
    u8::try_from(pops).map_or(kind::MANY_POPS, |pops| pops.min(kind::MANY_POPS))
}

/// Writes an origin by id: 0 for the edge, or else the index of the replica plus 1, and the sequence number.
fn write_origin(id: Local, to: &mut Vec<u8>) {
    if id.is_edge() {
        return write_number(0, to);
    }
    write_number(u64::from(id.replica) + 1, to);
    write_number(u64::from(id.seq), to);
}

/// Writes the visibility of all characters, and the visible text.
fn write_contents(sequence: &Sequence, to: &mut Columns) {
    let mut visible = Alternating::default();
    let mut kept = Alternating::default();

    for span in sequence.tree.iter() {
        visible.add(!span.deleted, span.chars, &mut to.visible);
        if span.deleted {
            kept.add(false, span.chars, &mut to.kept);
        } else {
            to.text
                .extend_from_slice(sequence.replicas.text(span).as_bytes());
        }
    }
    visible.finish(&mut to.visible);
    kept.finish(&mut to.kept);
}

/// Writes run-length encoded booleans: counts of characters for which the value is true, false, true, and so on. Writes
/// nothing if it is true for all.
#[derive(Default)]
struct Alternating {
    is_counting_false: bool,
    count: u64,
    has_alternated: bool,
}

impl Alternating {
    /// Adds `count` characters with this value. If the value changes, the previous count is written.
    fn add(&mut self, value: bool, count: u32, to: &mut Vec<u8>) {
        if self.is_counting_false == value {
            write_number(self.count, to);
            self.is_counting_false = !value;
            self.count = 0;
            self.has_alternated = true;
        }
        self.count += u64::from(count);
    }

    fn finish(self, to: &mut Vec<u8>) {
        if self.has_alternated {
            write_number(self.count, to);
        }
    }
}

/// Writes changes without a position in the text: deletions, then runs, each in full. Writes nothing if there are none.
fn write_unplaced(deleted: &[IdRange], runs: &[Run], replicas: &[ReplicaId], to: &mut Vec<u8>) {
    if deleted.is_empty() && runs.is_empty() {
        return;
    }

    write_number(deleted.len() as u64, to);
    for range in deleted {
        let start = Id {
            replica: range.replica,
            seq: range.start,
        };
        write_id(start, replicas, to);
        write_number(u64::from(range.end - range.start), to);
    }

    write_number(runs.len() as u64, to);
    for run in runs {
        write_run(run, replicas, to);
    }
}

/// Writes a run in full. Its flags are 1 for a left origin, 2 for a right origin and 4 for dropped text.
fn write_run(run: &Run, replicas: &[ReplicaId], to: &mut Vec<u8>) {
    let flag = |value: bool, bit: u8| if value { bit } else { 0 };
    let left = run.left();
    let right = run.right();
    to.push(flag(left.is_some(), 1) | flag(right.is_some(), 2) | flag(run.text.is_none(), 4));
    for id in [Some(run.id), left, right].into_iter().flatten() {
        write_id(id, replicas, to);
    }
    if let Some(text) = &run.text {
        write_number(text.as_str().len() as u64, to);
        to.extend_from_slice(text.as_str().as_bytes());
    } else {
        write_number(u64::from(run.chars), to);
    }
}

/// Writes an id. The replica is an index into the list.
fn write_id(id: Id, replicas: &[ReplicaId], to: &mut Vec<u8>) {
    write_number(replica_index(replicas, id), to);
    write_number(u64::from(id.seq), to);
}
