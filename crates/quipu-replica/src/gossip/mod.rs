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
//! The same messages carry the other direction.
//!
//! A receipt holds between two [`Session`]s, and is never stored. A directory can lose changes only between sessions,
//! so a receipt stays true however late it arrives, and whichever side is wiped, copied or restored.
//!
//! *Source:* Almeida, Shoker and Baquero, *Delta State Replicated Data Types*, 2018, for the numbered deltas.

use std::mem;

use quipu_crdt::wire;

use crate::cache::Cache;
use crate::catch_up::{CatchUp, Parcel};
use crate::delta_log::{DeltaLog, Position, Session};
use crate::draft::Draft;
use crate::error::{CallError, Error};
use crate::limits::{Limits, MAX_MESSAGE_BYTES, MAX_TRANSFERS};
use crate::message::{Ask, Header, Message, Offer};
use crate::state::{Delta, State, encode_changes};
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
    /// True if the log holds deleted text that an update has dropped.
    needs_snapshot: bool,
    receipts: Cache<Session, Receipts>,
    catch_ups: Cache<Session, CatchUp<T>>,
    turn: Turn,
    messages: u64,
}

impl<T: State> Gossip<T> {
    pub(crate) fn new(
        session: Session,
        dataset: Option<String>,
        limits: Limits,
        state: T,
        state_bytes: usize,
    ) -> Self {
        Self {
            session,
            dataset,
            limits,
            state,
            state_bytes,
            draft: Draft::default(),
            recent: DeltaLog::new(limits.recent_bytes),
            unwritten: Vec::new(),
            needs_snapshot: false,
            receipts: Cache::new(limits.peers, 0),
            catch_ups: Cache::new(MAX_TRANSFERS, MAX_MESSAGE_BYTES),
            turn: Turn::new(),
            messages: 0,
        }
    }

    /// Makes a local change, as [`Draft::run`] describes.
    pub(crate) fn update<R, E>(
        &mut self,
        change: impl FnOnce(&mut T) -> Result<R, E>,
        reserve: &mut Reserve,
    ) -> Result<R, CallError<E>> {
        let (result, update) = self.draft.run(&self.state, change)?;
        if update.delta.value.is_bottom() && update.trimmed.is_none() {
            return Ok(result);
        }
        reserve(update.delta.bytes.len()).inspect_err(|_| self.draft.discard())?;

        if let Some(trimmed) = update.trimmed {
            self.state = trimmed;
            self.needs_snapshot = true;
            self.recent.clear();
            self.catch_ups.clear();
        }
        self.recent.append(self.session, Some(&update.delta.bytes));
        self.apply(update.delta);
        Ok(result)
    }

    /// True if the changes of a message are meant for this session, and it has not received them yet.
    pub(crate) fn lacks_changes_of(&self, message: &Header) -> bool {
        let receipts = self.receipts_of(message.from);
        match message.offer {
            _ if !self.is_addressed(message) => false,
            Offer::Changes { up_to } => receipts.received < Some(up_to),
            Offer::Piece { number } => receipts.piece != Some(number),
            Offer::NeedsVersion { .. } | Offer::Later => true,
        }
    }

    /// Joins the changes of a message, and records its receipt. An error changes nothing.
    ///
    /// `changes` may be missing only if there are none, or if [`Gossip::lacks_changes_of`] has returned false.
    pub(crate) fn receive(
        &mut self,
        message: &Header,
        changes: Option<Delta<T>>,
        side: Side,
        reserve: &mut Reserve,
    ) -> Result<(), Error> {
        if !self.is_addressed(message) {
            return Ok(());
        }
        if message.receipt > Some(self.head()) {
            return Err(Error::Malformed);
        }
        if let Some(changes) = changes {
            self.join(message, changes, reserve)?;
        }

        let peer = message.from;
        let mut receipts = self.receipts_of(peer);
        receipts.delivered = receipts.delivered.max(message.receipt);
        match message.offer {
            Offer::Changes { up_to } => {
                receipts.received = receipts.received.max(Some(up_to));
                self.turn.finish(Route { peer, side });
            }
            Offer::Piece { number } => receipts.piece = Some(number),
            Offer::NeedsVersion { .. } | Offer::Later => self.turn.release(Route { peer, side }),
        }
        self.receipts.insert(peer, receipts, 0);

        let is_delivered = |catch_up: &CatchUp<T>| receipts.delivered >= Some(catch_up.start);
        if self.catch_ups.get(peer).is_some_and(is_delivered) {
            self.catch_ups.remove(peer);
        }
        Ok(())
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
        let mut parcel = self
            .catch_up(message)
            .or_else(|| self.recent_changes(header))
            .unwrap_or_else(|| self.need_version());
        let ask = self.ask(header);

        // An empty state has a type, so a caller with another one notices at once.
        if header.is_greeting() && parcel.changes.is_empty() {
            parcel.changes = wire::encode(&T::default());
        }

        // A replica that is catching up elsewhere would have to ask for the version again after each piece.
        let route = Route {
            peer: header.from,
            side,
        };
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

    /// Lets other exchanges take the turn of one that this replica has begun.
    pub(crate) fn end_call(&mut self, peer: Session) {
        let side = Side::Calling;
        self.turn.release(Route { peer, side });
    }

    /// True if this replica has all of a peer's state up to a position.
    pub(crate) fn has_received(&self, peer: Session, position: Position) -> bool {
        self.receipts_of(peer).received >= Some(position)
    }

    pub(crate) fn take_unwritten(&mut self) -> Vec<Vec<u8>> {
        mem::take(&mut self.unwritten)
    }

    pub(crate) fn needs_snapshot(&self) -> bool {
        self.needs_snapshot
    }

    /// Encodes the state for a compaction.
    pub(crate) fn snapshot(&mut self) -> Vec<u8> {
        let snapshot = wire::encode(&self.state);
        self.state_bytes = snapshot.len();
        self.needs_snapshot = false;
        snapshot
    }

    pub(crate) fn state(&self) -> &T {
        &self.state
    }

    pub(crate) fn head(&self) -> Position {
        self.recent.head()
    }

    /// Joins a peer's changes. Only the new ones are passed on, or deltas would circle forever.
    ///
    /// A large catch-up is not passed on at all. The other peers probably have it, and their versions will tell.
    fn join(
        &mut self,
        message: &Header,
        changes: Delta<T>,
        reserve: &mut Reserve,
    ) -> Result<(), Error> {
        if self.state.includes(&changes.value) {
            return Ok(());
        }

        let is_catch_up = matches!(message.offer, Offer::Piece { .. })
            || self.receipts_of(message.from).received.is_none();
        let is_passed_on = !is_catch_up || changes.bytes.len() <= self.limits.small_bytes;
        let delta = if is_passed_on {
            Delta::new(&changes.value.difference(&self.state))?
        } else {
            changes
        };
        reserve(delta.bytes.len())?;

        self.recent
            .append(message.from, is_passed_on.then_some(&delta.bytes));
        self.draft.join(&delta.value);
        self.apply(delta);
        Ok(())
    }

    fn apply(&mut self, delta: Delta<T>) {
        self.state.join(&delta.value);
        self.state_bytes += delta.bytes.len();
        self.unwritten.push(delta.bytes);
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
        let header = Header {
            from: self.session,
            to,
            number: self.messages,
            receipt: to.and_then(|peer| self.receipts_of(peer).received),
            head: self.head(),
            offer: parcel.offer,
            ask,
        };
        let version = match ask {
            Some(Ask::CatchUp) => wire::encode(&self.state.version()),
            _ => Vec::new(),
        };

        let message = Message {
            header,
            dataset: self.dataset.as_deref(),
            changes: &parcel.changes,
            version: &version,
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
