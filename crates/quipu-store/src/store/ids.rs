//! Increments that count once.

use quipu_crdt::{NodeName, VersionVector};
use serde_bytes::Bytes;

use super::Store;
use crate::causal::Dot;
use crate::keyspace::{Content, Object};
use crate::number::Number;
use crate::types::counter::ids::{Digest, IdChange};
use crate::types::{AnyChange, Change, Target};

/// Time for which ids are remembered by default, in milliseconds: a day.
pub(crate) const TIME: u64 = 24 * 60 * 60 * 1000;

impl Store {
    /// Sets the time for which an id counts once, in milliseconds. It is a day by default.
    pub const fn remember_ids(&mut self, millis: u64) {
        self.id_time = millis;
    }

    /// Returns the number that was counted with an id of a key, if the id is known.
    pub(crate) fn counted(&self, key: &[u8], id: &Digest) -> Option<i64> {
        self.keys.content(key).and_then(Content::object).and_then(Object::ids).and_then(|ids| ids.get(id))
    }

    /// Adds to a counter, and remembers the id; the caller has checked that the id is new and that the sum fits.
    pub(crate) fn count_once(&mut self, key: &[u8], id: Digest, by: i64) {
        let at = Target::key(key);
        self.fold(at);
        let own = self.keys.content(key).and_then(|content| content.own_increments(&at, self.me));
        let total =
            own.map_or(Number::ZERO, |increments| increments.total).plus(&by.into()).fitted(self.format);
        let change = AnyChange::Ids(IdChange { id, total, by });
        self.change(&Change::Part { key: Bytes::new(key), change });
    }

    /// Returns true if ids are remembered.
    pub fn has_ids(&self) -> bool {
        self.keys.has_ids()
    }

    /// Forgets some ids whose time is over. All `others`, the members, must have the changes of `known_by_all`, and this store
    /// everything that they had by then. While a site can return that was forgotten, it must have said itself what it has seen.
    pub fn forget_ids(&mut self, others: &[NodeName], known_by_all: &VersionVector) {
        let (incarnations, time) = (&self.incarnations, self.id_time);
        let others_may_return = incarnations.others_may_return(self.me, others, self.now);
        let known: Vec<u64> = incarnations.ids().iter().map(|id| known_by_all.of(*id)).collect();
        let is_known =
            |dot: Dot| known.get(usize::from(dot.incarnation())).is_some_and(|known| dot.number() <= *known);
        let is_over = |dot: Dot| {
            incarnations.time(dot).saturating_add(time) <= self.now
                && (!others_may_return && is_known(dot) || incarnations.settled().has(dot))
        };
        self.keys.forget_ids(time, &is_over);
    }
}
