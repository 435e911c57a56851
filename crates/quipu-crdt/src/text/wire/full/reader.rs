//! Reading and checking the full encoding.
//!
//! The [parent module](super) describes the format. A *piece* is a part of a run whose characters are adjacent. The
//! *edge* of the text stands in for a missing origin: it is left of the first and right of the last character.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use super::super::number::Input;
use super::super::{Malformed, columns, delta, disjoint_ranges};
use super::by_id::ById;
use super::{COLUMNS, Columns, Piece, kind};
use crate::ReplicaId;
use crate::text::change::{Id, IdRange, Part, Run, byte_of_char};
use crate::text::replicas::Replicas;
use crate::text::sequence::{Log, Sequence};
use crate::text::span::{Local, Measure, Span, narrow};
use crate::text::tree::{Builder, Tree};

/// Reads a sequence. `first` is its first byte, which the caller has consumed.
pub(in super::super) fn read(first: u8, input: &mut Input<'_>) -> Result<Sequence, Malformed> {
    if first != delta::FULL {
        return Err(Malformed::UnknownEncoding);
    }
    let ids = input.replicas()?;

    let mut all: [Cow<'_, [u8]>; COLUMNS] = Default::default();
    for (column, (_, max_ratio)) in all.iter_mut().zip(Columns::default().in_order()) {
        *column = columns::read(max_ratio, input)?;
    }
    let [
        kinds,
        pops,
        lengths,
        numbers,
        rights,
        named,
        visible,
        kept,
        text,
        deleted_text,
        pending,
    ] = all.each_ref().map(|column| &**column);

    let inputs = [pops, lengths, numbers, rights, named].map(Input::new);
    let pieces = read_pieces(kinds, inputs, ids.len())?;
    let by_id = ById::of(&pieces.all)?;
    let pieces = by_id.check_order(pieces)?;

    let contents = Contents {
        visible: Alternating::new(visible),
        kept: Alternating::new(kept),
        text: utf8(text)?,
        deleted_text: utf8(deleted_text)?,
    };
    let mut replicas = Replicas::of(&ids);
    let (tree, leaves) = contents.fill(&pieces, &mut replicas)?;
    by_id.record_leaves(&pieces, &leaves, &tree, &mut replicas);

    let mut sequence = Sequence::from_tree(tree, replicas);
    read_pending(&mut sequence, &ids, &mut Input::new(pending))?;
    Ok(sequence)
}

fn utf8(column: &[u8]) -> Result<&str, Malformed> {
    core::str::from_utf8(column).map_err(|_| Malformed::BadText)
}

/// The pieces in the order of the text, after [`Piece::START`].
pub(super) struct Pieces {
    pub(super) all: Vec<Piece>,
    /// For each piece, the piece that contains its right origin.
    pub(super) rights: Vec<Holder>,
    /// The pieces whose left origin is stored by id. The left origin of any other piece is in an earlier piece.
    pub(super) left_named: Vec<u32>,
}

/// A reference to the piece that contains a right origin. [`ById::check_order`] resolves it.
#[derive(Clone, Copy)]
pub(super) enum Holder {
    /// None: the character is the edge of the text.
    None,
    /// The piece with this number, which begins with the character.
    Ahead(u32),
    /// The piece that continues the ids of the piece with this number.
    Next(u32),
    /// Not known yet: the origin is stored by id, and its piece must be looked up.
    Any,
}

/// Reads the pieces from the column of kinds and the five columns that go with it.
fn read_pieces(kinds: &[u8], inputs: [Input<'_>; 5], replicas: usize) -> Result<Pieces, Malformed> {
    let [pops, lengths, numbers, rights, named] = inputs;
    let mut pieces = Pieces {
        all: Vec::with_capacity(kinds.len() + 1),
        rights: Vec::with_capacity(kinds.len() + 1),
        left_named: Vec::new(),
    };
    pieces.all.push(Piece::START);
    pieces.rights.push(Holder::None);

    let mut reader = Reader {
        pops,
        lengths,
        numbers,
        rights,
        named,
        replicas,
        stack: Vec::from([0]),
        pieces,
    };
    for (here, kind) in (1..=u32::MAX).zip(kinds) {
        reader.read_piece(*kind, here)?;
    }

    let Reader {
        pops,
        lengths,
        numbers,
        rights,
        named,
        mut pieces,
        ..
    } = reader;
    [pops, lengths, numbers, rights, named]
        .iter()
        .try_for_each(Input::finish)?;

    // Right origins that are ahead are known only now.
    for (index, right) in pieces.rights.iter().enumerate() {
        if let Holder::Ahead(ahead) = right {
            pieces.all[index].right = pieces
                .all
                .get(*ahead as usize)
                .ok_or(Malformed::NoOrigin)?
                .id;
        }
    }
    Ok(pieces)
}

/// The columns that describe pieces, and the pieces that were read so far.
struct Reader<'a> {
    pops: Input<'a>,
    lengths: Input<'a>,
    numbers: Input<'a>,
    rights: Input<'a>,
    named: Input<'a>,
    /// The number of replicas in the encoded list.
    replicas: usize,
    /// The numbers of the pieces that later pieces may still refer to.
    stack: Vec<u32>,
    pieces: Pieces,
}

impl Reader<'_> {
    /// Reads the piece with the number `here`, and pushes it onto the stack.
    fn read_piece(&mut self, kind: u8, here: u32) -> Result<(), Malformed> {
        let chars = self.lengths.number_u32()?;
        let continues = kind & kind::LOWER_HALF == kind::CONTINUES;

        // Pop the stack down to the piece of the left origin, unless that origin is stored by id.
        let mut left = None;
        if continues || kind & kind::LEFT_NAMED == 0 {
            let inline_pops = kind >> 4;
            let count = if inline_pops == kind::MANY_POPS {
                self.pops.number_usize()?
            } else {
                usize::from(inline_pops)
            };
            let depth = self
                .stack
                .len()
                .checked_sub(count)
                .filter(|depth| *depth > 0);
            self.stack.truncate(depth.ok_or(Malformed::NoOrigin)?);
        } else {
            if kind >> 4 != 0 || kind & kind::RIGHT == kind::RIGHT_SAME {
                return Err(Malformed::UnknownEncoding);
            }
            left = Some(self.read_origin()?);
            self.pieces.left_named.push(here);
        }

        let number = self.stack[self.stack.len() - 1] as usize;
        let top = self.pieces.all[number];
        let mut holder = self.pieces.rights[number];
        let mut piece = Piece {
            id: top.end(),
            chars,
            left: left.unwrap_or(top.last()),
            right: top.right,
        };

        if continues {
            if top.id.is_edge() {
                return Err(Malformed::NoOrigin);
            }
            self.stack.pop();
        } else {
            if kind & kind::REPLICA != 0 {
                let number = self.named.number_u32()?;
                piece.id.replica = self.check_replica(number)?;
            }
            piece.id.seq = self.numbers.number_near(top.end().seq)?;
            if kind & kind::RIGHT != kind::RIGHT_SAME {
                (piece.right, holder) = self.read_right_origin(kind, here)?;
            }
        }

        if piece.id.replica == Local::EDGE.replica {
            return Err(Malformed::NoSuchReplica);
        }
        if chars == 0 || piece.id.seq == 0 || piece.id.seq.checked_add(chars).is_none() {
            return Err(Malformed::BadRange);
        }

        self.stack.push(here);
        self.pieces.all.push(piece);
        self.pieces.rights.push(holder);
        Ok(())
    }

    /// Reads a right origin and a reference to its piece. An origin that lies ahead is returned as the edge;
    /// [`read_pieces`] fills it in at the end.
    fn read_right_origin(&mut self, kind: u8, here: u32) -> Result<(Local, Holder), Malformed> {
        match kind & kind::RIGHT {
            kind::RIGHT_BELOW => {
                let below = self
                    .stack
                    .iter()
                    .nth_back(self.rights.number_usize()?)
                    .filter(|below| **below > 0);
                let below = *below.ok_or(Malformed::NoOrigin)?;
                Ok((self.pieces.all[below as usize].end(), Holder::Next(below)))
            }
            kind::RIGHT_AHEAD => {
                let ahead = here
                    .checked_add(self.rights.number_u32()?)
                    .ok_or(Malformed::NoOrigin)?;
                Ok((Local::EDGE, Holder::Ahead(ahead)))
            }
            _ => {
                let origin = self.read_origin()?;
                let holder = if origin.is_edge() {
                    Holder::None
                } else {
                    Holder::Any
                };
                Ok((origin, holder))
            }
        }
    }

    /// Reads an origin that is stored by id.
    fn read_origin(&mut self) -> Result<Local, Malformed> {
        match self.named.number_u32()?.checked_sub(1) {
            Some(number) => Ok(Local {
                replica: self.check_replica(number)?,
                seq: self.named.number_u32()?,
            }),
            None => Ok(Local::EDGE),
        }
    }

    /// Returns `number` if it is an index into the list of replicas.
    fn check_replica(&self, number: u32) -> Result<u32, Malformed> {
        if (number as usize) < self.replicas {
            Ok(number)
        } else {
            Err(Malformed::NoSuchReplica)
        }
    }
}

/// The contents of the pieces.
struct Contents<'a> {
    visible: Alternating<'a>,
    kept: Alternating<'a>,
    text: &'a str,
    deleted_text: &'a str,
}

impl Contents<'_> {
    /// Builds the B-tree of spans. Also returns the leaf in which each piece begins.
    fn fill(
        mut self,
        pieces: &[Piece],
        replicas: &mut Replicas,
    ) -> Result<(Tree, Vec<u32>), Malformed> {
        let mut tree = Builder::default();
        let mut leaves = Vec::with_capacity(pieces.len());
        leaves.push(0);
        let ascii = self.text.is_ascii() && self.deleted_text.is_ascii();
        for piece in &pieces[1..] {
            let mut from = 0;
            while from < piece.chars {
                let (is_visible, mut count) =
                    self.visible.take((piece.chars - from).min(MAX_CHARS))?;
                let mut has_text = true;
                if !is_visible {
                    (has_text, count) = self.kept.take_within(&mut self.visible, count)?;
                }

                let column = if is_visible {
                    &mut self.text
                } else {
                    &mut self.deleted_text
                };
                let bytes = match (has_text, ascii) {
                    (false, _) => 0,
                    (true, true) => count as usize,
                    (true, false) => byte_of_char(column, count as usize),
                };
                let (slice, rest) = column.split_at_checked(bytes).ok_or(Malformed::BadText)?;
                *column = rest;
                let size = if ascii {
                    Measure {
                        chars: bytes,
                        utf16: bytes,
                        bytes,
                    }
                } else {
                    Measure::of(slice)
                };
                if has_text && size.chars != count as usize {
                    return Err(Malformed::BadText);
                }

                let id = Local {
                    seq: piece.id.seq + from,
                    ..piece.id
                };
                let leaf = tree.push(Span {
                    id,
                    left: if from == 0 {
                        piece.left
                    } else {
                        Local {
                            seq: id.seq - 1,
                            ..id
                        }
                    },
                    right: piece.right,
                    text: if has_text {
                        replicas.append_text(id.replica, slice)
                    } else {
                        Span::DROPPED
                    },
                    chars: count,
                    utf16: narrow(size.utf16),
                    bytes: narrow(size.bytes),
                    deleted: !is_visible,
                });
                if from == 0 {
                    leaves.push(leaf);
                }
                from += count;
            }
        }

        self.visible.finish()?;
        self.kept.finish()?;
        if self.text.is_empty() && self.deleted_text.is_empty() {
            Ok((tree.finish(), leaves))
        } else {
            Err(Malformed::BadText)
        }
    }
}

/// The maximum number of characters in a span, so that its sizes fit.
const MAX_CHARS: u32 = 1 << 26;

/// Reads run-length encoded booleans: counts of characters for which the value is true, false, true, and so on. An
/// empty column means that it is true for all.
struct Alternating<'a> {
    input: Input<'a>,
    value: bool,
    /// The number of characters for which `value` still holds.
    remaining: u64,
    is_all_true: bool,
}

impl<'a> Alternating<'a> {
    fn new(column: &'a [u8]) -> Self {
        Self {
            input: Input::new(column),
            value: false,
            remaining: 0,
            is_all_true: column.is_empty(),
        }
    }

    /// Consumes up to `max_count` characters that have the same value. Returns the value and their number.
    fn take(&mut self, max_count: u32) -> Result<(bool, u32), Malformed> {
        if self.is_all_true {
            return Ok((true, max_count));
        }
        while self.remaining == 0 {
            self.remaining = self.input.number()?;
            self.value = !self.value;
        }
        let count = u32::try_from(self.remaining)
            .unwrap_or(u32::MAX)
            .min(max_count);
        self.remaining -= u64::from(count);
        Ok((self.value, count))
    }

    /// Like [`Alternating::take`], for `max_count` characters that were just taken from `other`. Those that are not
    /// consumed here are given back to `other`.
    fn take_within(&mut self, other: &mut Self, max_count: u32) -> Result<(bool, u32), Malformed> {
        let (value, count) = self.take(max_count)?;
        other.remaining += u64::from(max_count - count);
        Ok((value, count))
    }

    fn finish(&self) -> Result<(), Malformed> {
        if self.remaining == 0 {
            self.input.finish()
        } else {
            Err(Malformed::BadRange)
        }
    }
}

/// Reads the deletions and runs that have no position yet, and joins them.
fn read_pending(
    sequence: &mut Sequence,
    ids: &[ReplicaId],
    input: &mut Input<'_>,
) -> Result<(), Malformed> {
    if input.is_empty() {
        return Ok(());
    }

    let mut deleted = Vec::new();
    for _ in 0..input.number()? {
        let Id {
            replica,
            seq: start,
        } = read_id(ids, input)?;
        let end = start
            .checked_add(input.number_u32()?)
            .filter(|end| *end > start)
            .ok_or(Malformed::BadRange)?;
        deleted.push(IdRange {
            replica,
            start,
            end,
        });
    }

    let mut log = Log::default();
    for range in disjoint_ranges(deleted)?.as_slice() {
        sequence.join_deleted(*range, &mut log);
    }

    for _ in 0..input.number()? {
        let run = read_run(ids, input)?;
        if sequence.known_until(run.id, run.end()) != (false, run.end()) {
            return Err(Malformed::Twice);
        }
        let range = IdRange {
            replica: run.id.replica,
            start: run.id.seq,
            end: run.end(),
        };
        if run.text.is_none() && !sequence.is_all_deleted(range) {
            return Err(Malformed::TextLost);
        }
        sequence.join_run(&run, &mut log);
    }
    input.finish()
}

/// Reads a run in full. Its flags are 1 for a left origin, 2 for a right origin and 4 for dropped text.
fn read_run(ids: &[ReplicaId], input: &mut Input<'_>) -> Result<Run, Malformed> {
    let flags = input.byte()?;
    if flags > 7 {
        return Err(Malformed::UnknownEncoding);
    }
    let id = read_id(ids, input)?;
    let left = if flags & 1 == 0 {
        None
    } else {
        Some(read_id(ids, input)?)
    };
    let right = if flags & 2 == 0 {
        None
    } else {
        Some(read_id(ids, input)?)
    };

    let size = input.number_u32()?;
    let mut text = None;
    let mut chars = size;
    if flags & 4 == 0 {
        let slice = utf8(input.take(size as usize)?)?;
        if slice.len() > Span::MAX_BYTES {
            return Err(Malformed::BadText);
        }
        chars = narrow(Measure::of(slice).chars);
        text = Some(slice);
    }
    delta::check_run(Part {
        id,
        left,
        right,
        chars,
        text,
    })
}

/// Reads an id. The replica is an index into the list.
fn read_id(ids: &[ReplicaId], input: &mut Input<'_>) -> Result<Id, Malformed> {
    let replica = *ids
        .get(input.number_usize()?)
        .ok_or(Malformed::NoSuchReplica)?;
    let seq = input.number_u32()?;
    if seq == 0 {
        Err(Malformed::BadNumber)
    } else {
        Ok(Id { replica, seq })
    }
}
