//! The handling of a received message: its receipt, its changes and its gift.
//!
//! Three kinds of changes need more than a join:
//! - *Events from a fast clock* would close the present window of a counter. They wait in memory until they are due.
//! - *A document's default* must not replace an earlier one. The side with the older defaults removes the other side's.
//! - *A tombstone of a counter map* is dropped by the holder of its ID, who alone knows that no later change needs it.

use std::mem;

use quipu_crdt::wire;
use xxhash_rust::xxh3::xxh3_64;

use super::{Gossip, Reserve};
use crate::catch_up::CatchUp;
use crate::delta_log::Session;
use crate::error::Error;
use crate::log::MAX_LENGTH_BYTES;
use crate::message::{Ask, Gift, Header, Offer};
use crate::pieces::Batch;
use crate::state::{Delta, State};
use crate::turn::{Route, Side};

/// The content of a message for its receiver.
pub(crate) struct Content<'a, T> {
    /// `None` only if there are no changes, or if [`Gossip::lacks_changes_of`] has returned false.
    pub(crate) changes: Result<Option<Delta<T>>, Error>,
    pub(crate) gift: Option<&'a Gift>,
}

/// The result of a message.
pub(crate) struct Received {
    /// The message's header. If its changes were not taken, its offer is one without changes.
    pub(crate) header: Header,
    /// The reason for which the changes were refused, if the exchange should fail now.
    pub(crate) refusal: Option<Error>,
}

impl<T: State> Gossip<T> {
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

    /// Records the receipt of a message, and takes or refuses its changes. An error changes nothing.
    pub(crate) fn receive(
        &mut self,
        message: &Header,
        content: Content<T>,
        side: Side,
        reserve: &mut Reserve,
    ) -> Result<Received, Error> {
        let (mut header, peer) = (*message, message.from);
        let route = Route { peer, side };
        if !self.is_addressed(message) {
            self.refusals.forget(route);
            let refusal = None;
            return Ok(Received { header, refusal });
        }
        if message.receipt > Some(self.head()) {
            return Err(Error::Malformed);
        }

        let taken = content
            .changes
            .and_then(|changes| self.take_offer(message, changes, reserve));
        header.offer = *taken.as_ref().unwrap_or(&Offer::Later);
        self.record(&header, route);

        let mut refusal = None;
        if let Err(error) = taken {
            let delivered = self.receipts_of(peer).delivered;
            let is_final = self.refusals.record(route, delivered, self.head());
            refusal = is_final.then_some(error);
        } else {
            if self.has_received(peer, header.head) {
                self.complete(&header, content.gift);
            }
            self.maintain(reserve);
        }
        Ok(Received { header, refusal })
    }

    /// Publishes the events that have become due, and drops the tombstones of IDs that are new here. Without room on the
    /// disk, a later call does so.
    pub(crate) fn maintain(&mut self, reserve: &mut Reserve) {
        if mem::take(&mut self.needs_sweep) {
            self.drop_tombstones(&self.spent_tombstones(&self.state), reserve);
        }
        if self.early.len() == 0 {
            return;
        }

        let mut due = T::default();
        for events in self.early.values() {
            let mut events = events.clone();
            events.split_off_future(&self.state, (self.limits.clock)());
            due.join(&events);
        }
        if self.make(&due.difference(&self.state), reserve).is_ok() {
            self.early.retain(|events| {
                *events = events.difference(&self.state);
                (!events.is_bottom()).then(|| wire::encode(events).len())
            });
        }
    }

    /// The delta that drops the tombstones in `changes` that no change of this replica's IDs needs.
    pub(super) fn spent_tombstones(&self, changes: &T) -> T {
        self.state
            .spent_tombstones(changes, &|id| self.handover.holds(id))
    }

    pub(super) fn drop_tombstones(&mut self, delta: &T, reserve: &mut Reserve) {
        self.needs_sweep |= self.make(delta, reserve).is_err();
    }

    /// Takes the changes of a message. Returns the offer for which the message counts.
    fn take_offer(
        &mut self,
        message: &Header,
        changes: Option<Delta<T>>,
        reserve: &mut Reserve,
    ) -> Result<Offer, Error> {
        let peer = message.from;
        let changes = changes.filter(|changes| !self.state.includes(&changes.value));
        match (message.offer, changes) {
            (Offer::Piece { .. }, Some(piece)) => {
                let mut batch = self.pieces.take(peer).unwrap_or_default();
                batch.add(piece, message.head);
                self.keep_pieces(peer, batch);
            }
            (Offer::Changes { up_to }, changes) if self.lacks_changes_of(message) => {
                // These changes may need some of the pieces, and are too old to complete the others.
                if self.pieces.of(peer).is_some_and(|batch| batch.head > up_to) {
                    return Ok(Offer::NeedsVersion { is_large: true });
                }

                let pieces = self.pieces.take(peer);
                let has_pieces = pieces.is_some();
                let mut batch = pieces.unwrap_or_default();
                if let Some(changes) = changes {
                    batch.add(changes, up_to);
                }

                let is_catch_up = has_pieces || self.receipts_of(peer).received.is_none();
                if let Err(error) = self.publish(message, &mut batch, is_catch_up, reserve) {
                    if has_pieces {
                        self.keep_pieces(peer, batch);
                    }
                    return Err(error);
                }
                if is_catch_up {
                    self.pieces.trim(&self.state);
                }
            }
            _ => {}
        }
        Ok(message.offer)
    }

    /// A sender relies on the pieces that were confirmed. So dropping some ends this session, which voids its messages.
    fn keep_pieces(&mut self, peer: Session, batch: Batch<T>) {
        if !self.pieces.keep(peer, batch) {
            self.session = Session(xxh3_64(&self.session.0.to_le_bytes()));
        }
    }

    /// Joins a peer's changes. Only the new ones are passed on, or deltas would circle forever.
    ///
    /// A large catch-up is not passed on at all. The other peers probably have it, and their versions will tell.
    fn publish(
        &mut self,
        message: &Header,
        batch: &mut Batch<T>,
        is_catch_up: bool,
        reserve: &mut Reserve,
    ) -> Result<(), Error> {
        self.hold_back_early_events(message.from, batch);
        if self.state.includes(&batch.value) {
            return Ok(());
        }

        let is_passed_on = !is_catch_up || batch.bytes() <= self.limits.small_bytes;
        if is_passed_on {
            let delta = Delta::new(&batch.value.difference(&self.state))?;
            (batch.value, batch.deltas) = (delta.value, vec![delta.bytes]);
        }

        let is_senior = self.defaults_written <= message.notes.defaults_written;
        let defence = is_senior.then(|| self.state.defend_defaults(&batch.value));
        let defence = defence.flatten().filter(|delta| !delta.is_bottom());
        let defence = defence.as_ref().map(Delta::new).transpose()?;
        let defence_bytes = defence.as_ref().map_or(0, |delta| delta.bytes.len());
        reserve(batch.bytes() + defence_bytes + batch.deltas.len() * MAX_LENGTH_BYTES)?;

        let passed_on = batch.deltas.first().filter(|_| is_passed_on);
        self.recent
            .append(message.from, passed_on.map(Vec::as_slice));
        self.erasure.record(&batch.value, self.recent.head());
        self.state_bytes += batch.bytes();
        self.unwritten.append(&mut batch.deltas);
        self.draft.join(&batch.value);
        if self.state.is_bottom() {
            self.state = mem::take(&mut batch.value);
        } else {
            self.state.join(&batch.value);
        }

        if let Some(defence) = defence {
            self.draft.join(&defence.value);
            self.apply(defence);
            self.defended = self.head();
        }
        self.drop_tombstones(&self.spent_tombstones(&batch.value), reserve);
        Ok(())
    }

    fn hold_back_early_events(&mut self, peer: Session, batch: &mut Batch<T>) {
        if batch.deltas.is_empty() {
            return;
        }

        let early = batch
            .value
            .split_off_future(&self.state, (self.limits.clock)());
        if !early.is_bottom() {
            batch.encode();
            let events = self.early.remove(peer).unwrap_or_default().joined(&early);
            let bytes = wire::encode(&events).len();
            self.early.insert(peer, events, bytes);
        }
    }

    /// Stores and sends a delta that this replica has made without an update.
    fn make(&mut self, delta: &T, reserve: &mut Reserve) -> Result<(), Error> {
        if !delta.is_bottom() {
            let delta = Delta::new(delta)?;
            reserve(delta.bytes.len())?;
            self.draft.join(&delta.value);
            self.apply(delta);
        }
        Ok(())
    }

    /// Records the progress of both directions.
    fn record(&mut self, message: &Header, route: Route) {
        let mut receipts = self.receipts_of(route.peer);
        if message.receipt > receipts.delivered || matches!(message.ask, Some(Ask::PieceAfter(_))) {
            self.refusals.record_progress(route);
        }
        receipts.delivered = receipts.delivered.max(message.receipt);
        receipts.announced = receipts.announced.max(Some(message.head));

        match message.offer {
            Offer::Changes { up_to } => {
                receipts.received = receipts.received.max(Some(up_to));
                self.turn.finish(route);
                self.refusals.forget(route);
            }
            Offer::Piece { number } => receipts.piece = Some(number),
            Offer::NeedsVersion { .. } | Offer::Later => self.turn.release(route),
        }
        self.receipts.insert(route.peer, receipts, 0);
        self.handover.record_nonce(message);

        let is_delivered = |catch_up: &CatchUp<T>| receipts.delivered >= Some(catch_up.start);
        if self.catch_ups.get(route.peer).is_some_and(is_delivered) {
            self.catch_ups.remove(route.peer);
        }
    }

    /// Handles a message after which this replica has all that its sender had.
    fn complete(&mut self, message: &Header, gift: Option<&Gift>) {
        self.is_caught_up = true;
        self.defaults_written = self.defaults_written.min(message.notes.defaults_written);
        if let Some(gift) = gift.filter(|_| self.can_accept_ids_of(message.from)) {
            self.needs_sweep |= self.handover.accept(message.from, gift, self.head());
        }
    }
}
