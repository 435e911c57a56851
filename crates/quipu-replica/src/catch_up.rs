//! The sending side of a catch-up: all that a peer's version lacks, as deltas of a bounded size.
//!
//! Each piece is read from the current state when the peer has confirmed the one before it. So the sender copies no more
//! than one piece, and its lock is free in between.
//!
//! The last piece has the removals, and the deltas since the start of the catch-up. All pieces together therefore bring the
//! peer to the sender's state at that moment.

use std::mem;

use quipu_crdt::Outline;

use crate::delta_log::Position;
use crate::message::{Ask, Offer};
use crate::state::{State, encode_changes};

/// The number of items that a piece takes on without measuring them. They may be far larger than the ones before them.
const MAX_UNMEASURED_ITEMS: usize = 8192;

/// An offer with its encoded delta.
#[derive(Clone)]
pub(crate) struct Parcel {
    pub(crate) offer: Offer,
    pub(crate) changes: Vec<u8>,
}

impl Parcel {
    pub(crate) fn empty(offer: Offer) -> Self {
        Self {
            offer,
            changes: Vec::new(),
        }
    }
}

pub(crate) struct CatchUp<T> {
    /// The number of the peer's message that had its version.
    pub(crate) asked_in: u64,
    /// The sender's position at that time.
    pub(crate) start: Position,
    /// The newest piece. A repeated request gets it again.
    pub(crate) piece: Parcel,
    rest: Outline<T>,
    /// The number of items that are expected to fill a piece.
    items: usize,
}

impl<T: State> CatchUp<T> {
    /// Creates a catch-up that has no piece yet.
    pub(crate) fn new(rest: Outline<T>, asked_in: u64, start: Position) -> Self {
        Self {
            asked_in,
            start,
            piece: Parcel::empty(Offer::Later),
            rest,
            items: 1,
        }
    }

    /// True if a request confirms the newest piece.
    pub(crate) fn is_acknowledged_by(&self, ask: Ask) -> bool {
        matches!(self.piece.offer, Offer::Piece { number } if ask == Ask::PieceAfter(number))
    }

    pub(crate) fn has_additions(&self) -> bool {
        !self.rest.additions.is_bottom()
    }

    /// Removes additions until they have `piece_bytes`, and then half as many again. Returns them, also encoded.
    ///
    /// The second step shows whether the size depends on the number of items. It does not for an unknown field, whose
    /// items share their encoding. Cutting there would repeat that encoding in each piece.
    pub(crate) fn take_additions(&mut self, state: &T, piece_bytes: usize) -> (T, Vec<u8>) {
        let mut items = self.items;
        let mut piece = self.take(state, items);
        let mut bytes = encode_changes(&piece);

        while self.has_additions() {
            let before = bytes.len();
            let more = if before < piece_bytes {
                items.min(MAX_UNMEASURED_ITEMS + items / 8)
            } else {
                items.div_ceil(2)
            };
            items = items.saturating_add(more);
            piece.join(&self.take(state, more));
            bytes = encode_changes(&piece);

            if before >= piece_bytes && bytes.len() > before + before / 4 {
                let expected = items.saturating_mul(piece_bytes + piece_bytes / 4) / bytes.len();
                self.items = expected.clamp(1, MAX_UNMEASURED_ITEMS);
                break;
            }
        }
        (piece, bytes)
    }

    pub(crate) fn take_removals(&mut self) -> T {
        mem::take(&mut self.rest.removals)
    }

    fn take(&mut self, state: &T, mut items: usize) -> T {
        state.take_piece(&mut self.rest.additions, &mut items)
    }
}
