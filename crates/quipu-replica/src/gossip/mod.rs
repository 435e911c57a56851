//! The state of a replica, and the messages that bring two replicas up to date.
//!
//! A message has the deltas after the receiver's last receipt, and a receipt for the receiver's deltas. A sender that
//! cannot tell what the receiver lacks says so. It gets the receiver's version, and answers with a [`CatchUp`]:
//!
//! ```text
//! first exchange    paris ──▶ tokyo    a greeting
//!                   paris ◀── tokyo    a request for the version
//!                   paris ──▶ tokyo    Paris's version
//!                   paris ◀── tokyo    piece 1 of the changes since that version
//!                   paris ──▶ tokyo    the number 1
//!                   paris ◀── tokyo    the last piece
//! each later one    paris ──▶ tokyo    new deltas, and a receipt
//!                   paris ◀── tokyo    new deltas, and a receipt
//! ```
//!
//! The same messages carry the other direction. This file composes them, and `receiving.rs` handles them.
//!
//! A receipt holds between two [`Session`]s, and is never stored. A directory can lose changes only between sessions,
//! so a receipt stays true however late it arrives, and whichever side is wiped, copied or restored.
//!
//! *Source:* Almeida, Shoker and Baquero, *Delta State Replicated Data Types*, 2018, for the numbered deltas.

mod receiving;

use std::mem;

use quipu_crdt::{ReplicaId, wire};

pub(crate) use self::receiving::{Content, Received};
use crate::cache::Cache;
use crate::catch_up::{CatchUp, Parcel};
use crate::delta_log::{DeltaLog, Position, Session};
use crate::draft::Draft;
use crate::erasure::Erasure;
use crate::error::{CallError, Error};
use crate::handover::Handover;
use crate::limits::{FORMAT, Limits, MAX_MESSAGE_BYTES, MAX_TRANSFERS};
use crate::message::{Ask, Header, Message, Notes, Offer};
use crate::pieces::Pieces;
use crate::refusal::Refusals;
use crate::state::{Delta, State, encode_changes};
use crate::status::PeerStatus;
use crate::turn::{Route, Side, Turn};

/// Reserves disk space for a delta of this size. A delta is applied only after that has succeeded.
pub(crate) type Reserve<'a> = dyn FnMut(usize) -> Result<(), Error> + 'a;

/// A received message, without its changes.
pub(crate) struct Incoming<T: State> {
    pub(crate) header: Header,
    pub(crate) version: Option<T::Version>,
}

/// An encoded message.
pub(crate) struct Outgoing {
    pub(crate) header: Header,
    pub(crate) bytes: Vec<u8>,
}

/// The receipts between this session and another one.
#[derive(Clone, Copy, Default)]
struct Receipts {
    /// The peer's position up to which this replica has everything.
    received: Option<Position>,
    /// This replica's position up to which the peer has everything.
    delivered: Option<Position>,
    /// The number of the last piece that came from the peer.
    piece: Option<u64>,
    /// The peer's newest position that is known here.
    announced: Option<Position>,
}

/// A replica without its disk. No result may leave the process before [`Gossip::head`] is durable.
pub(crate) struct Gossip<T> {
    session: Session,
    dataset: Option<String>,
    limits: Limits,
    state: T,
    /// The size of the last snapshot and all later deltas.
    state_bytes: usize,
    draft: Draft<T>,
    recent: DeltaLog,
    /// The deltas for the next write. Each has a caller that waits for it, which limits their number.
    unwritten: Vec<Vec<u8>>,
    pub(crate) erasure: Erasure,
    receipts: Cache<Session, Receipts>,
    catch_ups: Cache<Session, CatchUp<T>>,
    pieces: Pieces<T>,
    turn: Turn,
    refusals: Refusals,
    messages: u64,
    is_caught_up: bool,
    pub(crate) handover: Handover,
    /// True if the state may have tombstones that this replica should drop.
    needs_sweep: bool,
    /// The events of each peer that are not due yet. A catch-up after a restart brings them again.
    early: Cache<Session, T>,
    /// See [`Notes::defaults_written`]. A replica that has all of a peer's state takes the earlier of their times.
    defaults_written: u64,
    /// The position after the last removal of a peer's default.
    defended: Position,
}

impl<T: State> Gossip<T> {
    pub(crate) fn new(
        session: Session,
        handover: Handover,
        dataset: Option<String>,
        limits: Limits,
        state: T,
        state_bytes: usize,
    ) -> Self {
        Self {
            session,
            dataset,
            limits,
            defaults_written: if state.is_bottom() { u64::MAX } else { 0 },
            erasure: Erasure::new(state.has_deleted_text()),
            state,
            state_bytes,
            draft: Draft::default(),
            recent: DeltaLog::new(limits.recent_bytes),
            unwritten: Vec::new(),
            receipts: Cache::new(limits.peers, 0),
            catch_ups: Cache::new(MAX_TRANSFERS, MAX_MESSAGE_BYTES),
            pieces: Pieces::new(limits.senders),
            turn: Turn::new(),
            refusals: Refusals::new(limits.peers),
            messages: 0,
            is_caught_up: false,
            needs_sweep: !handover.needs_id(),
            handover,
            early: Cache::new(limits.peers, MAX_MESSAGE_BYTES),
            defended: Position::default(),
        }
    }

    /// Makes a local change, as [`Draft::run`] describes.
    pub(crate) fn update<R, E>(
        &mut self,
        change: impl FnOnce(&mut T, ReplicaId) -> Result<R, E>,
        reserve: &mut Reserve,
    ) -> Result<R, CallError<E>> {
        let id = self.handover.writer()?;
        let (result, delta) = self.draft.run(&self.state, |state| change(state, id))?;
        if delta.value.is_bottom() {
            return Ok(result);
        }
        reserve(delta.bytes.len()).inspect_err(|_| self.draft.discard())?;

        if self.state.defend_defaults(&delta.value).is_some() {
            self.defaults_written = (self.limits.clock)().as_millis().try_into().unwrap_or(0);
        }
        self.handover.record_write();

        let changes = self.apply(delta);
        self.drop_tombstones(&self.spent_tombstones(&changes), reserve);
        Ok(result)
    }

    /// Returns the first message of an exchange. `last` is the peer's last response, if it is expected to answer again.
    pub(crate) fn begin(&mut self, last: Option<&Header>) -> Outgoing {
        let parcel = last
            .and_then(|last| self.recent_changes(last))
            .unwrap_or_else(|| self.need_version());
        self.compose(last, &parcel, None)
    }

    /// Returns the message that follows a received one.
    pub(crate) fn respond(&mut self, message: &Incoming<T>, side: Side) -> Outgoing {
        let header = &message.header;
        let route = Route {
            peer: header.from,
            side,
        };
        let ask = self.ask(header);
        let mut parcel = if self.must_listen_first(header, route, ask) {
            Parcel::empty(Offer::Later)
        } else {
            self.catch_up(message)
                .or_else(|| self.recent_changes(header))
                .unwrap_or_else(|| self.need_version())
        };

        // A peer that refuses this replica's changes could never accept an ID.
        let is_whole = parcel.offer == Offer::Changes { up_to: self.head() };
        if is_whole && self.is_addressed(header) && header.receipt.is_some() {
            self.handover.give(header);
        }

        // An empty state has a type, so a caller with another one notices at once.
        if header.is_greeting() && parcel.changes.is_empty() {
            parcel.changes = wire::encode(&T::default());
        }

        // A replica that is catching up elsewhere would have to ask for the version again after each piece.
        let needs_version = matches!(parcel.offer, Offer::NeedsVersion { .. });
        let needs_turn = ask.is_some() && header.offer != Offer::NeedsVersion { is_large: false };
        let is_refused = (needs_version || needs_turn) && self.turn.refuses(route);
        if needs_version && is_refused {
            parcel.offer = Offer::Later;
        }

        let ask = match (needs_turn, is_refused) {
            (false, _) => ask,
            (true, true) => None,
            (true, false) if self.turn.take(route) => ask,
            // The rest of an old catch-up may have arrived from another peer.
            (true, false) => Some(Ask::CatchUp),
        };
        self.compose(Some(header), &parcel, ask)
    }

    /// Ends an exchange that this replica has begun. An interrupted catch-up keeps its turn for a while, because another
    /// peer would have to start over.
    pub(crate) fn end_call(&mut self, peer: Session) {
        let side = Side::Calling;
        self.refusals.forget(Route { peer, side });
        if self.pieces.of(peer).is_none() {
            self.turn.release(Route { peer, side });
        }
    }

    /// True if a further message would bring an ID to one of the two sides, or the removal of its defaults to the peer.
    pub(crate) fn has_more_for(&self, response: &Header) -> bool {
        let expects_id = response.notes.ids.has_spare
            && self.handover.needs_id()
            && self.can_accept_ids_of(response.from);
        expects_id || self.handover.has_gift_for(response) || response.receipt < Some(self.defended)
    }

    pub(crate) fn is_caught_up(&self) -> bool {
        self.is_caught_up
    }

    pub(crate) fn status_of(&self, peer: Session) -> PeerStatus {
        let receipts = self.receipts_of(peer);
        PeerStatus {
            lacks: receipts
                .delivered
                .map(|position| self.recent.count_after(position, peer)),
            is_ahead: receipts.received < receipts.announced,
        }
    }

    /// True if this replica has all of a peer's state up to a position.
    pub(crate) fn has_received(&self, peer: Session, position: Position) -> bool {
        self.receipts_of(peer).received >= Some(position)
    }

    pub(crate) fn take_unwritten(&mut self) -> Vec<Vec<u8>> {
        mem::take(&mut self.unwritten)
    }

    /// True if the log should be compacted now, because it may hold deleted text.
    pub(crate) fn needs_snapshot(&self) -> bool {
        self.erasure.is_due(self.limits.clock)
    }

    /// Encodes the state for a compaction.
    pub(crate) fn snapshot(&mut self) -> Vec<u8> {
        let snapshot = wire::encode(&self.state);
        self.state_bytes = snapshot.len();
        self.erasure.begin((self.limits.clock)(), snapshot.len());
        snapshot
    }

    pub(crate) fn state(&self) -> &T {
        &self.state
    }

    pub(crate) fn head(&self) -> Position {
        self.recent.head()
    }

    /// Stores and sends a delta of this replica, which the draft already has. Returns its value.
    fn apply(&mut self, delta: Delta<T>) -> T {
        self.recent.append(self.session, Some(&delta.bytes));
        self.erasure.record(&delta.value, self.recent.head());
        self.state.join(&delta.value);
        self.state_bytes += delta.bytes.len();
        self.unwritten.push(delta.bytes);
        delta.value
    }

    /// True if the next message should have no changes. A peer of format 2 drops a whole message whose changes it refuses,
    /// so it gets them only after it has delivered its own.
    fn must_listen_first(&self, message: &Header, route: Route, ask: Option<Ask>) -> bool {
        let has_more = message.is_greeting()
            || ask.is_some()
            || matches!(message.offer, Offer::Changes { up_to } if up_to < message.head);
        message.format < self.limits.format && has_more && !self.refusals.has(route)
    }

    /// False while some events of a peer are held back. They may belong to an ID that it would give.
    fn can_accept_ids_of(&self, peer: Session) -> bool {
        self.early.get(peer).is_none()
    }

    /// Returns the request that a peer's offer calls for.
    fn ask(&self, message: &Header) -> Option<Ask> {
        match message.offer {
            _ if message.is_greeting() || self.has_received(message.from, message.head) => None,
            // The message was meant for the session before a restart.
            _ if !self.is_addressed(message) => Some(Ask::CatchUp),
            Offer::NeedsVersion { .. } => Some(Ask::CatchUp),
            Offer::Piece { number } => Some(Ask::PieceAfter(number)),
            Offer::Changes { .. } | Offer::Later => None,
        }
    }

    /// Returns the piece that a message asks for. Returns `None` if it asks for none, or its catch-up cannot continue.
    fn catch_up(&mut self, message: &Incoming<T>) -> Option<Parcel> {
        let header = &message.header;
        let ask = header.ask.filter(|_| self.is_addressed(header))?;

        let current = self.catch_ups.remove(header.from);
        let is_newer = |catch_up: &CatchUp<T>| catch_up.asked_in < header.number;
        let catch_up = match &message.version {
            Some(version) if current.as_ref().is_none_or(is_newer) => {
                let outline = self.state.outline(version);
                let catch_up = CatchUp::new(outline, header.number, self.head());
                self.advance(catch_up, header.from)?
            }
            _ => match current? {
                repeated if !repeated.is_acknowledged_by(ask) => repeated,
                current if current.has_additions() => self.advance(current, header.from)?,
                _ => return None,
            },
        };

        let piece = catch_up.piece.clone();
        self.catch_ups
            .insert(header.from, catch_up, piece.changes.len());
        Some(piece)
    }

    /// Makes the next piece. It can be the last one only if the deltas since the start are still there.
    fn advance(&self, mut catch_up: CatchUp<T>, peer: Session) -> Option<CatchUp<T>> {
        let (additions, changes) = catch_up.take_additions(&self.state, self.limits.piece_bytes);
        let later = if catch_up.has_additions() {
            None
        } else {
            self.recent.after(catch_up.start, peer, usize::MAX)
        };

        catch_up.piece = match later {
            Some((deltas, up_to)) => {
                let rest = join_all::<T>(&deltas)?.joined(&catch_up.take_removals());
                Parcel {
                    offer: Offer::Changes { up_to },
                    changes: if rest.is_bottom() {
                        changes
                    } else {
                        encode_changes(&additions.joined(&rest))
                    },
                }
            }
            // The number of the message that first carries a piece is unique.
            None => Parcel {
                offer: Offer::Piece {
                    number: self.messages + 1,
                },
                changes,
            },
        };
        Some(catch_up)
    }

    /// Joins the deltas after the receipt of a message's sender. Returns `None` without a receipt, or if it is too old.
    fn recent_changes(&self, message: &Header) -> Option<Parcel> {
        if self.state.is_bottom() {
            return Some(Parcel::empty(Offer::Changes { up_to: self.head() }));
        }

        let delivered = self.receipts_of(message.from).delivered?;
        let (deltas, up_to) =
            self.recent
                .after(delivered, message.from, self.limits.piece_bytes)?;
        Some(Parcel {
            offer: Offer::Changes { up_to },
            changes: encode_changes(&join_all::<T>(&deltas)?),
        })
    }

    fn need_version(&self) -> Parcel {
        let is_large = self.state_bytes > self.limits.small_bytes;
        Parcel::empty(Offer::NeedsVersion { is_large })
    }

    /// Encodes a message to the sender of `last`, or a greeting without one.
    fn compose(&mut self, last: Option<&Header>, parcel: &Parcel, ask: Option<Ask>) -> Outgoing {
        self.messages += 1;
        self.catch_ups.age();

        let to = last.map(|last| last.from);
        let format = last.map_or(0, |last| last.format.min(self.limits.format));
        let notes = to.filter(|_| format >= FORMAT).map(|peer| Notes {
            defaults_written: self.defaults_written,
            ids: self.handover.notes_for(peer, self.can_accept_ids_of(peer)),
        });
        let header = Header {
            from: self.session,
            to,
            number: self.messages,
            receipt: to.and_then(|peer| self.receipts_of(peer).received),
            head: self.head(),
            offer: parcel.offer,
            ask,
            format: self.limits.format,
            notes: notes.unwrap_or_default(),
        };
        let version = match (ask, to) {
            (Some(Ask::CatchUp), Some(peer)) => {
                wire::encode(&self.pieces.version(&self.state, peer))
            }
            _ => Vec::new(),
        };

        let message = Message {
            header,
            dataset: self.dataset.as_deref(),
            changes: &parcel.changes,
            version: &version,
            gift: to.and_then(|peer| self.handover.gift_for(peer)).cloned(),
        };
        Outgoing {
            header,
            bytes: message.encode(),
        }
    }

    fn is_addressed(&self, message: &Header) -> bool {
        message.to == Some(self.session)
    }

    fn receipts_of(&self, peer: Session) -> Receipts {
        self.receipts.get(peer).copied().unwrap_or_default()
    }
}

fn join_all<T: State>(deltas: &[&[u8]]) -> Option<T> {
    let mut all = T::default();
    for delta in deltas {
        all.join(&wire::decode(delta).ok()?);
    }
    Some(all)
}

#[cfg(test)]
pub(crate) mod tests;
