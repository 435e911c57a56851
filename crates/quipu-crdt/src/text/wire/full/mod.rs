//! The full encoding: everything in the order of the text, in columns.
//!
//! The text is a sequence of *pieces*: parts of runs whose characters are adjacent. Most properties of a piece
//! follow from the pieces before it. Writer and reader keep a stack of the pieces that later pieces may still refer to.
//!
//! Each piece has a parent on the stack, and all pieces above the parent are popped. Either the piece starts a new run,
//! and the parent (usually the top) holds its left origin. Or the piece continues the parent's run, after text that was
//! typed into the middle of that run.
//!
//! A right origin lies further ahead. It is the right origin of the parent, or the continuation of a piece on the
//! stack, or the beginning of a later piece. All other origins are stored by id: some origins of concurrent insertions
//! at one position, and those too deep in the stack for the writer's search.

mod by_id;
mod reader;
mod writer;

pub(super) use reader::read;
pub(super) use writer::write;

use alloc::vec::Vec;

use super::columns;
use crate::text::span::Local;

/// The columns, in the order in which they are written.
#[derive(Default)]
struct Columns {
    /// The kind of each piece: the constants in [`kind`].
    kinds: Vec<u8>,
    /// The number of pieces to pop from the stack, if that number does not fit into the kind.
    pops: Vec<u8>,
    /// The number of characters of each piece.
    lengths: Vec<u8>,
    /// For pieces that start a run: the first sequence number, as a distance from the end of the parent.
    numbers: Vec<u8>,
    /// For pieces that start a run: the distance of the right origin, down the stack or ahead.
    rights: Vec<u8>,
    /// Replicas, and origins by id, that do not follow from the pieces before.
    named: Vec<u8>,
    /// Alternating counts of visible and deleted characters. Empty if all are visible.
    visible: Vec<u8>,
    /// For deleted characters: alternating counts of those with text and those whose text was dropped. Empty if all
    /// have text.
    kept: Vec<u8>,
    /// The visible text.
    text: Vec<u8>,
    /// The writer leaves it empty. Stored texts can have it.
    deleted_text: Vec<u8>,
    /// Deletions and runs that wait for missing characters. A text with inconsistent origins has all its changes here.
    pending: Vec<u8>,
}

impl Columns {
    /// The columns in order, each with the maximum compression ratio that a reader accepts for it.
    fn in_order(&self) -> [(&Vec<u8>, usize); COLUMNS] {
        let text = |column| (column, columns::TEXT);
        let numbers = |column| (column, columns::NUMBERS);
        [
            numbers(&self.kinds),
            numbers(&self.pops),
            numbers(&self.lengths),
            numbers(&self.numbers),
            numbers(&self.rights),
            numbers(&self.named),
            numbers(&self.visible),
            numbers(&self.kept),
            text(&self.text),
            text(&self.deleted_text),
            numbers(&self.pending),
        ]
    }
}

const COLUMNS: usize = 11;

/// The kinds of pieces: two bits of flags, two for the right origin, and the number of pops in the upper
/// half.
mod kind {
    /// The piece's replica differs from its parent's replica, and is stored.
    pub(super) const REPLICA: u8 = 1;
    /// The left origin is not on the stack, and is stored by id.
    pub(super) const LEFT_NAMED: u8 = 2;
    /// Both flags together with `RIGHT_SAME`: the piece continues the parent's run. No id or origin is stored. With
    /// another right origin, each flag has its own meaning.
    pub(super) const CONTINUES: u8 = 3;
    /// The mask of the flags and the right origin.
    pub(super) const LOWER_HALF: u8 = 0x0f;
    /// The mask of the `RIGHT_*` values.
    pub(super) const RIGHT: u8 = 0x0c;
    /// The right origin is the same as the parent's right origin.
    pub(super) const RIGHT_SAME: u8 = 0;
    /// The right origin is the continuation of a piece on the stack.
    pub(super) const RIGHT_BELOW: u8 = 0x04;
    /// The right origin is the beginning of a piece ahead.
    pub(super) const RIGHT_AHEAD: u8 = 0x08;
    /// The right origin is stored by id.
    pub(super) const RIGHT_NAMED: u8 = 0x0c;
    /// This number of pops, and any larger one, is stored in its own column.
    pub(super) const MANY_POPS: u8 = 15;
}

/// A part of a run whose characters are adjacent. Replicas are numbered by their index in the encoded list.
#[derive(Clone, Copy, Debug)]
struct Piece {
    id: Local,
    chars: u32,
    left: Local,
    right: Local,
}

impl Piece {
    /// The start of the text, after which the first piece is put.
    const START: Self = Self {
        id: Local::EDGE,
        chars: 1,
        left: Local::EDGE,
        right: Local::EDGE,
    };

    /// The id of the last character.
    fn last(&self) -> Local {
        Local {
            seq: self.id.seq + (self.chars - 1),
            ..self.id
        }
    }

    /// The id with which the run would continue.
    fn end(&self) -> Local {
        Local {
            seq: self.id.seq + self.chars,
            ..self.id
        }
    }
}

#[cfg(test)]
mod tests;
