//! The pieces of a sequence in the order of their ids, for checks and for the index of leaves.
//!
//! A *piece* is a part of a run whose characters are adjacent. The *leaves* are those of the B-tree of spans.

use alloc::vec;
use alloc::vec::Vec;

use super::super::Malformed;
use super::Piece;
use super::reader::{Holder, Pieces};
use crate::text::replicas::Replicas;
use crate::text::span::{Local, Span};
use crate::text::tree::Tree;

/// The first character of a piece, and the number of the piece.
#[derive(Clone, Copy)]
struct Entry {
    id: Local,
    number: u32,
}

/// An index of the decoded pieces, sorted by id. The *number* of a piece is its index in text order.
/// Piece 0 stands for the start of the text, and is not in the index.
pub(super) struct ById {
    entries: Vec<Entry>,
    /// For each piece, the number of the piece that continues its ids; 0 if there is none.
    next: Vec<u32>,
}

impl ById {
    /// Sorts the pieces, and checks that no character occurs twice.
    pub(super) fn of(pieces: &[Piece]) -> Result<Self, Malformed> {
        let entries = (0..).zip(pieces).skip(1).map(|(number, piece)| Entry {
            id: piece.id,
            number,
        });
        let mut by_id = Self {
            entries: entries.collect(),
            next: vec![0; pieces.len()],
        };
        sort(&mut by_id.entries);

        for pair in by_id.entries.windows(2) {
            let end = pieces[pair[0].number as usize].end();
            let start = pair[1].id;
            if end == start {
                by_id.next[pair[0].number as usize] = pair[1].number;
            } else if end.replica == start.replica && end.seq > start.seq {
                return Err(Malformed::Twice);
            }
        }
        Ok(by_id)
    }

    /// Checks that every piece is between its origins, and returns the pieces without the data for this check.
    pub(super) fn check_order(&self, pieces: Pieces) -> Result<Vec<Piece>, Malformed> {
        for number in &pieces.left_named {
            let left = pieces.all[*number as usize].left;
            if !left.is_edge() && self.holder(left, &pieces.all)? >= *number {
                return Err(Malformed::Misplaced);
            }
        }

        for ((number, piece), holder) in (0..).zip(&pieces.all).zip(&pieces.rights) {
            let right = match *holder {
                Holder::None => continue,
                Holder::Ahead(ahead) => ahead,
                Holder::Next(before) => self.next[before as usize],
                Holder::Any => self.holder(piece.right, &pieces.all)?,
            };
            if right <= number {
                return Err(if right == 0 {
                    Malformed::NoOrigin
                } else {
                    Malformed::Misplaced
                });
            }
        }
        Ok(pieces.all)
    }

    /// The number of the piece that contains a character.
    fn holder(&self, id: Local, pieces: &[Piece]) -> Result<u32, Malformed> {
        let key = |id: Local| (id.replica, id.seq);
        let after = self
            .entries
            .partition_point(|entry| key(entry.id) <= key(id));
        let number = self.entries[..after]
            .last()
            .ok_or(Malformed::NoOrigin)?
            .number;
        let end = pieces[number as usize].end();
        if end.replica == id.replica && end.seq > id.seq {
            Ok(number)
        } else {
            Err(Malformed::NoOrigin)
        }
    }

    /// Records the leaf of every character, and sets each replica's next sequence number. `leaves` has the leaf in
    /// which each piece begins.
    pub(super) fn record_leaves(
        &self,
        pieces: &[Piece],
        leaves: &[u32],
        tree: &Tree,
        replicas: &mut Replicas,
    ) {
        for Entry { id, number } in &self.entries {
            let replica = replicas.get_mut(id.replica);
            let end = pieces[*number as usize].end().seq;
            let mut start = id.seq;
            let mut leaf = leaves[*number as usize];

            while start < end {
                // A piece that continues in the next leaf contains the last span of this leaf.
                let last = tree.leaf(leaf).spans.last();
                let last = last.filter(|last| {
                    last.id.replica == id.replica && (start..end).contains(&last.id.seq)
                });
                let until = last.map_or(end, Span::end);
                replica.leaves.set(start, until, leaf);
                start = until;
                leaf += 1;
            }
            replica.next = end;
        }
    }
}

/// Sorts by id with a radix sort, from the lowest byte on. Bytes that all ids share are skipped.
fn sort(entries: &mut Vec<Entry>) {
    let key = |entry: &Entry| u64::from(entry.id.replica) << 32 | u64::from(entry.id.seq);
    let first = entries.first().map_or(0, key);
    let varied = entries
        .iter()
        .fold(0, |varied, entry| varied | (key(entry) ^ first));

    let mut sorted = entries.clone();
    for shift in (0..64)
        .step_by(8)
        .filter(|shift| varied >> shift & 0xff != 0)
    {
        let digit = |entry: &Entry| (key(entry) >> shift & 0xff) as usize;
        let mut starts = [0; 256];
        for entry in &*entries {
            starts[digit(entry)] += 1;
        }

        // Turn the count of each digit into the index of its first entry.
        let mut sum = 0;
        for start in &mut starts {
            let count = *start;
            *start = sum;
            sum += count;
        }

        for entry in &*entries {
            let start = &mut starts[digit(entry)];
            sorted[*start] = *entry;
            *start += 1;
        }
        core::mem::swap(entries, &mut sorted);
    }
}
