//! The IDs of a replica, and the rules by which they pass from one that leaves to one that starts.
//!
//! Each ID that writes stays in the state for good. Handing IDs on keeps their number near that of the running replicas.
//! It is safe while an ID has one holder at most, who has all of its changes:
//!
//! 1. A replica that leaves stops writing, and erases its ID file before it gives its ID away.
//! 2. Spare IDs are in memory only, so no backup can bring one back.
//! 3. A receiver accepts a [`Gift`] only once it has all that the giver had.
//! 4. A gift is bound to one nonce of one session, which accepts that nonce once. The giver never takes it back.
//!
//! A crash or a gift that never arrives costs an ID, and nothing else.

use std::collections::VecDeque;

use quipu_crdt::ReplicaId;

use crate::cache::Cache;
use crate::delta_log::{Position, Session};
use crate::error::Error;
use crate::message::{Gift, Header, IdNotes};

/// The number of spare IDs that a replica keeps.
const MAX_SPARE: usize = 1024;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Usage {
    /// Nothing was written under the ID, so a spare one can replace it.
    Unused,
    Used,
    Released,
}

pub(crate) struct Handover {
    id: ReplicaId,
    usage: Usage,
    is_leaving: bool,
    /// The peer that gets all spare IDs.
    heir: Option<Session>,
    spare: VecDeque<ReplicaId>,
    /// This replica's position when the last gift arrived.
    accepted_at: Position,
    /// The unused nonce that each peer was told.
    nonces: Cache<Session, u64>,
    last_nonce: u64,
    /// The last gift to each peer. It is repeated until a later nonce shows that it has arrived, and is empty from then on.
    gifts: Cache<Session, Gift>,
}

impl Handover {
    /// `is_used` says whether an earlier session may have written under `id`.
    pub(crate) fn new(id: ReplicaId, is_used: bool, max_peers: usize) -> Self {
        Self {
            id,
            usage: if is_used { Usage::Used } else { Usage::Unused },
            is_leaving: false,
            heir: None,
            spare: VecDeque::new(),
            accepted_at: Position::default(),
            nonces: Cache::new(max_peers, 0),
            last_nonce: 0,
            gifts: Cache::new(max_peers, 0),
        }
    }

    pub(crate) fn record_write(&mut self) {
        self.usage = Usage::Used;
    }

    pub(crate) fn stop_writing(&mut self) {
        self.is_leaving = true;
    }

    pub(crate) fn can_adopt(&self) -> bool {
        self.usage == Usage::Unused && !self.is_leaving && !self.spare.is_empty()
    }

    /// Takes a spare ID in place of an unused one, once its changes are `durable`. `claim` must store it in the ID file.
    pub(crate) fn adopt(
        &mut self,
        durable: Position,
        claim: impl FnOnce(ReplicaId) -> bool,
    ) -> Option<ReplicaId> {
        let may_adopt = self.can_adopt() && durable >= self.accepted_at;
        self.id = self.spare.pop_front_if(|id| may_adopt && claim(*id))?;
        self.usage = Usage::Used;
        Some(self.id)
    }

    /// Takes the next step of leaving, after a message of a peer that has all changes. Returns true if none is left.
    pub(crate) fn bequeath(
        &mut self,
        message: &Header,
        erase_claim: impl FnOnce() -> Result<(), Error>,
    ) -> Result<bool, Error> {
        if message.notes.ids.nonce.is_none()
            && (self.usage == Usage::Used || !self.spare.is_empty())
        {
            return Err(Error::NoHeir);
        }

        if self.usage != Usage::Released {
            erase_claim()?;
            if self.usage == Usage::Used {
                self.spare.push_front(self.id);
            }
            self.usage = Usage::Released;
        }
        self.heir = Some(message.from);
        Ok(!self.has_gift_for(message))
    }

    /// Accepts a gift, unless its nonce is used. At `head`, this replica must have all that the giver had.
    pub(crate) fn accept(&mut self, giver: Session, gift: &Gift, head: Position) -> bool {
        let is_valid = self.nonces.get(giver) == Some(&gift.nonce);
        if is_valid {
            self.nonces.remove(giver);
            self.spare.extend(&gift.ids);
            self.spare.truncate(MAX_SPARE);
            self.accepted_at = head;
        }
        is_valid
    }

    /// Stops repeating the gift whose nonce a message shows to be used.
    pub(crate) fn record_nonce(&mut self, message: &Header) {
        if let Some(gift) = self.gifts.get_mut(message.from)
            && message.notes.ids.nonce > Some(gift.nonce)
        {
            gift.ids.clear();
        }
    }

    /// Sets the IDs aside that the sender of a message should get.
    pub(crate) fn give(&mut self, message: &Header) {
        let count = self.spare.len().min(self.share_of(message));
        let last = self.gifts.get(message.from).map(|gift| gift.nonce);
        if let Some(nonce) = message.notes.ids.nonce
            && Some(nonce) > last
            && count > 0
        {
            let ids = self.spare.drain(..count).collect();
            self.gifts.insert(message.from, Gift { nonce, ids }, 0);
        }
    }

    /// The notes for the next message to a peer. `can_accept` is false while a part of its changes is held back.
    pub(crate) fn notes_for(&mut self, peer: Session, can_accept: bool) -> IdNotes {
        let can_accept = can_accept && !self.is_leaving;
        if can_accept && self.nonces.get(peer).is_none() {
            self.last_nonce += 1;
            self.nonces.insert(peer, self.last_nonce, 0);
        }
        IdNotes {
            nonce: self.nonces.get(peer).copied().filter(|_| can_accept),
            needs_id: can_accept && self.needs_id(),
            has_spare: !self.spare.is_empty(),
        }
    }

    /// The gift that a peer has not confirmed.
    pub(crate) fn gift_for(&self, peer: Session) -> Option<&Gift> {
        self.gifts.get(peer).filter(|gift| !gift.ids.is_empty())
    }

    /// True if the sender of a message takes IDs, and has yet to get or confirm some.
    pub(crate) fn has_gift_for(&self, message: &Header) -> bool {
        let is_due = self.spare.len().min(self.share_of(message)) > 0;
        message.notes.ids.nonce.is_some() && (is_due || self.gift_for(message.from).is_some())
    }

    pub(crate) fn needs_id(&self) -> bool {
        self.usage == Usage::Unused && self.spare.is_empty() && !self.is_leaving
    }

    /// The ID for an update.
    pub(crate) fn writer(&self) -> Result<ReplicaId, Error> {
        if self.is_leaving {
            return Err(Error::Left);
        }
        Ok(self.id)
    }

    /// True if this replica has all changes of an ID, and no other one can write under it.
    pub(crate) fn holds(&self, id: ReplicaId) -> bool {
        (id == self.id && self.usage != Usage::Released) || self.spare.contains(&id)
    }

    pub(crate) fn spare_ids(&self) -> usize {
        self.spare.len()
    }

    /// The number of spare IDs that the sender of a message may get.
    fn share_of(&self, message: &Header) -> usize {
        if self.heir == Some(message.from) {
            usize::MAX
        } else {
            message.notes.ids.needs_id.into()
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_crdt::NodeName;

    use super::*;
    use crate::delta_log::DeltaLog;

    /// The simulation has one thread, so its calls never overlap with the write of a gift's changes.
    #[test]
    fn an_id_is_adopted_only_once_its_changes_are_durable() {
        let [fresh, spare] = [1, 2].map(|number| ReplicaId::new(NodeName::new("paris"), number));
        let giver = Session(7);
        let mut log = DeltaLog::new(100);
        let before = log.head();
        log.append(giver, None);

        let mut handover = Handover::new(fresh, false, 1);
        let gift = Gift {
            nonce: handover.notes_for(giver, true).nonce.unwrap(),
            ids: vec![spare],
        };
        assert!(handover.accept(giver, &gift, log.head()));
        assert_eq!(handover.adopt(before, |_| true), None);
        assert_eq!(handover.adopt(log.head(), |_| true), Some(spare));
    }
}
