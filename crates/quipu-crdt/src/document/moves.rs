//! The moves of a list, and an index of the order that results from them.
//!
//! A *move* gives an item another position, and replaces the moves of that item that it had seen. Of concurrent moves,
//! the one with the largest dot wins. The index is derived from the moves and the items, and is not encoded. A change
//! updates only the slots of its own items.
//!
//! *Source:* Kleppmann, *Moving Elements in List CRDTs*, 2020.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::fmt;
use core::hash::{Hash, Hasher};

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::node::{Assignment, Node};
use super::{ItemId, Position};
use crate::causality::dot_fun::Change;
use crate::{CausalContext, Dot, DotFun, Writer};

pub(super) type ById<T> = HashMap<ItemId, T, FixedState>;

/// The live moves of a list, of which there is at least one.
#[derive(Clone, Default)]
pub(super) struct Moves {
    /// Each entry is an [`Assignment::Move`].
    pub(super) entries: DotFun<Assignment>,
    /// The dots of each item's moves. The item itself may be missing.
    dots: ById<Vec<Dot>>,
    /// All stored items, in order.
    order: Vec<Slot>,
    slots: ById<Slot>,
}

/// The place of a stored item in the order.
#[derive(Clone, PartialEq)]
pub(super) struct Slot {
    pub(super) key: Position,
    pub(super) position: Position,
}

impl Node {
    /// Shows the item under `key` at `position`.
    #[inline]
    pub(super) fn add_move(
        &mut self,
        writer: &mut Writer<'_>,
        dot: Dot,
        key: &Position,
        position: Position,
    ) {
        let id = key.item_id();
        let entry = Assignment::Move(id, position);
        let Some(moves) = &mut self.moves else {
            return self.set_moves(DotFun::of(dot, entry));
        };

        moves.remove(writer, id);
        moves.entries.insert(dot, entry);
        moves.dots.insert(id, [dot].into());
        self.reindex(key);
    }

    /// Removes the moves of an item that was just removed.
    #[inline]
    pub(super) fn remove_moves(&mut self, writer: &mut Writer<'_>, key: &Position) {
        if let Some(moves) = &mut self.moves {
            moves.remove(writer, key.item_id());
        }
        self.moves.take_if(|moves| moves.entries.is_empty());
        self.reindex(key);
    }

    /// Replaces all moves, and builds the index.
    #[inline]
    pub(super) fn set_moves(&mut self, entries: DotFun<Assignment>) {
        if entries.is_empty() {
            self.moves = None;
            return;
        }

        let mut moves = Box::new(Moves {
            entries,
            ..Moves::default()
        });
        for (dot, entry) in moves.entries.iter() {
            if let Assignment::Move(id, _) = entry {
                moves.dots.entry(*id).or_default().push(dot);
            }
        }
        for key in self.inner.iter().flat_map(|inner| inner.1.keys()) {
            let slot = moves.slot(key);
            moves.slots.insert(key.item_id(), slot.clone());
            moves.order.push(slot);
        }
        moves.order.sort_unstable_by(Slot::compare);
        self.moves = Some(moves);
    }

    /// Joins the moves, after a join of the items that may have changed those under the keys `changed`.
    #[inline]
    pub(super) fn join_moves(
        &mut self,
        ours: &CausalContext,
        other: &Self,
        theirs: &CausalContext,
        mut changed: Vec<Position>,
    ) {
        let none = DotFun::default();
        let received = other.moves.as_ref().map_or(&none, |moves| &moves.entries);
        let mut moves = self.moves.take().unwrap_or_default();

        let Moves {
            entries,
            dots,
            slots,
            ..
        } = &mut *moves;
        entries.join_reporting(ours, received, theirs, |change| {
            let id = match change {
                Change::Added(dot, &Assignment::Move(id, _)) => {
                    dots.entry(id).or_default().push(dot);
                    id
                }
                Change::Removed(dot, Assignment::Move(id, _)) => {
                    let rest = dots.entry(id).or_default();
                    rest.retain(|other| *other != dot);
                    if rest.is_empty() {
                        dots.remove(&id);
                    }
                    id
                }
                _ => return,
            };
            changed.extend(slots.get(&id).map(|slot| slot.key.clone()));
        });

        // Sorting is cheaper than updating most slots. This also covers a list that had no index.
        if moves.entries.is_empty() || changed.len() >= moves.order.len() {
            return self.set_moves(moves.entries);
        }
        self.moves = Some(moves);
        for key in &changed {
            self.reindex(key);
        }
    }

    /// Updates the index after the item under `key` was inserted, edited, moved or removed.
    #[inline]
    pub(super) fn reindex(&mut self, key: &Position) {
        let Some(moves) = &mut self.moves else {
            return;
        };
        let item = self.inner.as_ref().and_then(|inner| inner.1.get(key));
        let new = item.map(|_| moves.slot(key));
        if moves.slots.get(&key.item_id()) == new.as_ref() {
            return;
        }

        if let Some(old) = moves.slots.remove(&key.item_id())
            && let Ok(index) = moves.order.binary_search_by(|slot| slot.compare(&old))
        {
            moves.order.remove(index);
        }
        if let Some(new) = new {
            let index = moves
                .order
                .partition_point(|slot| slot.compare(&new).is_lt());
            moves.slots.insert(key.item_id(), new.clone());
            moves.order.insert(index, new);
        }
    }
}

impl Moves {
    #[inline]
    pub(super) fn order(&self) -> &[Slot] {
        &self.order
    }

    #[inline]
    fn remove(&mut self, writer: &mut Writer<'_>, id: ItemId) {
        for dot in self.dots.remove(&id).unwrap_or_default() {
            self.entries.remove(dot);
            writer.forget(dot);
        }
    }

    #[inline]
    fn slot(&self, key: &Position) -> Slot {
        let winner = self
            .dots
            .get(&key.item_id())
            .and_then(|dots| dots.iter().max());
        let position = match winner.and_then(|dot| self.entries.get(*dot)) {
            Some(Assignment::Move(_, position)) => position,
            _ => key,
        };
        Slot {
            key: key.clone(),
            position: position.clone(),
        }
    }
}

impl Slot {
    #[inline]
    fn compare(&self, other: &Self) -> Ordering {
        (&self.position, &self.key).cmp(&(&other.position, &other.key))
    }
}

impl PartialEq for Moves {
    fn eq(&self, other: &Self) -> bool {
        self.entries == other.entries
    }
}

impl Eq for Moves {}

impl Hash for Moves {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.entries.hash(state);
    }
}

impl fmt::Debug for Moves {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.entries.fmt(f)
    }
}
