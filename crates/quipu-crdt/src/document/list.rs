//! The list of a node: which items it shows, and in which order.
//!
//! An item is stored under the position at which it was inserted. This *key* never changes, so an edit finds the item
//! wherever it has moved. [Moves](super::moves) change the order that a reader sees. A list hides some of its
//! [fragments](super::fragments), and the items of [defaults](super::defaults) that have yielded.

use alloc::vec::Vec;
use core::slice::from_ref;
use core::{fmt, mem};

use super::annotation::Stamp;
use super::defaults::{Link, is_virtual};
use super::moves::{ById, Slot};
use super::node::{Change, Node, edit_child};
use super::{DocumentError, Json, Outcome, Position};
use crate::padded::padded;
use crate::{Dot, DotStore, OrMap, Writer};

/// The id of an item in a list of a [`Document`](crate::Document). It is the same at all replicas, and stays the same
/// when the item is edited, set or moved.
///
/// It is a 64-bit hash of the item's insertion, and is displayed as 16 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(transparent)
)]
pub struct ItemId(
    #[cfg_attr(feature = "serde", serde(with = "crate::encoding::number"))] pub(super) u64,
);

/// An item as a reader sees it.
#[derive(Clone, Copy)]
pub(super) struct Item<'a> {
    pub(super) key: &'a Position,
    /// The position at which the item is shown.
    pub(super) position: &'a Position,
    pub(super) node: &'a Node,
}

impl Node {
    /// Inserts a new item before the one at `index`, or at the end.
    #[inline]
    pub(super) fn insert(
        &mut self,
        writer: &mut Writer<'_>,
        index: usize,
        value: &Json,
    ) -> Outcome {
        let key = self.position_before(index, writer.next_dot()?)?;
        self.update_item(writer, &key, &mut |item, writer| {
            item.assign(writer, None, value, Stamp::default(), false)
        })
    }

    /// Moves the item at `from`, so that its index becomes `to`.
    #[inline]
    pub(super) fn move_item(&mut self, writer: &mut Writer<'_>, from: usize, to: usize) -> Outcome {
        let key = self.item(from)?.key.clone();
        if from == to {
            return Ok(());
        }

        let gap = if to < from { to } else { to.saturating_add(1) };
        let position = self.position_before(gap, writer.next_dot()?)?;
        self.move_to(writer, &key, position)
    }

    /// Moves the item under `key` to a position that was made for the writer's next dot.
    #[inline]
    pub(super) fn move_to(
        &mut self,
        writer: &mut Writer<'_>,
        key: &Position,
        position: Position,
    ) -> Outcome {
        let dot = writer.dot()?;
        self.add_move(writer, dot, key, position);

        // A move counts as an edit of a default item.
        if self.link_of(key).is_some() {
            self.update_item(writer, key, &mut |_, _| Ok(()))?;
        }
        Ok(())
    }

    /// Applies `change` to the item under `key`, which may be new.
    #[inline]
    pub(super) fn update_item(
        &mut self,
        writer: &mut Writer<'_>,
        key: &Position,
        change: &mut Change<'_>,
    ) -> Outcome {
        let link = self.link_of(key);
        self.with_items(from_ref(key), |items| {
            edit_child(items, writer, key.clone(), change)
        })?;
        if let Some(link) = link {
            self.remove_entry(writer, link.gate);
        }
        self.reindex(key);
        Ok(())
    }

    #[inline]
    pub(super) fn remove_stored_item(&mut self, writer: &mut Writer<'_>, key: &Position) {
        if let Some(link) = self.link_of(key) {
            self.remove_entry(writer, link.gate);
        }
        self.with_items(from_ref(key), |items| items.reset_key(writer, key));
        self.remove_moves(writer, key);
    }

    /// Changes the items under these distinct keys, and updates their counts.
    #[inline]
    pub(super) fn with_items<R>(
        &mut self,
        keys: &[Position],
        change: impl FnOnce(&mut OrMap<Position, Self>) -> R,
    ) -> R {
        self.hideable -= self.count_hideable(keys);
        let mut blocks = mem::take(&mut self.blocks);
        let result = self.with_inner(|(_, items, ..)| {
            blocks.uncount(items, keys);
            let result = change(items);
            blocks.count(items, keys);
            result
        });
        self.blocks = blocks;
        self.hideable += self.count_hideable(keys);
        result
    }

    /// Adds an item to a node that is being built.
    #[inline]
    pub(super) fn add_item(&mut self, key: Position, item: Self) {
        let keys = [key.clone()];
        self.with_items(&keys, |items| items.insert_new(key, item));
    }

    /// True if a list may hide this item.
    #[inline]
    pub(super) fn is_hideable(&self) -> bool {
        !self.is_empty() && (self.is_fragment() || self.link().is_some())
    }

    /// The visible items, in order.
    #[inline]
    pub(super) fn items(&self) -> Vec<Item<'_>> {
        let Some(moves) = &self.moves else {
            return self.items_by_key().collect();
        };

        let mut visible = ById::default();
        visible.reserve(moves.order().len());
        visible.extend(
            self.items_by_key()
                .map(|item| (item.key.item_id(), item.node)),
        );
        moves
            .order()
            .iter()
            .filter_map(|slot| Some(Item::at(slot, visible.get(&slot.key.item_id())?)))
            .collect()
    }

    /// The visible item at `index`.
    #[inline]
    pub(super) fn item(&self, index: usize) -> Result<Item<'_>, DocumentError> {
        self.items_around(index)?[1].ok_or(DocumentError::NoSuchPlace)
    }

    /// The visible items, as if none had moved.
    #[inline]
    fn items_by_key(&self) -> impl Iterator<Item = Item<'_>> {
        let rules: Vec<&[ItemId]> = self.item_rules().collect();
        let default = self.active_default().map(|default| default.replica);

        let is_visible = move |item: &Item<'_>| match item.node.link() {
            Some(link) => {
                default == Some(link.dot.replica) && self.assignments.get(link.gate).is_some()
            }
            // `ensure` removes the items of a default without a rule, because it has no replica to write one.
            None if item.node.is_fragment() && is_virtual(item.key.author()) => false,
            None if item.node.is_fragment() => {
                let id = item.key.item_id();
                rules.iter().all(|shown| shown.binary_search(&id).is_ok()) && item.node.exists()
            }
            None => true,
        };
        self.inner
            .iter()
            .flat_map(|inner| inner.1.iter())
            .map(Item::unmoved)
            .filter(move |item| self.hideable == 0 || is_visible(item))
    }

    #[inline]
    fn count_hideable(&self, keys: &[Position]) -> usize {
        let items = keys
            .iter()
            .filter_map(|key| self.inner.as_ref()?.1.get(key));
        items.filter(|item| item.is_hideable()).count()
    }

    #[inline]
    fn link_of(&self, key: &Position) -> Option<Link> {
        self.inner.as_ref()?.1.get(key)?.link()
    }

    /// A new position for the change `dot`, before the item at `index` or at the end.
    #[inline]
    fn position_before(&self, index: usize, dot: Dot) -> Result<Position, DocumentError> {
        let [left, right] = self.items_around(index)?.map(|item| Some(item?.position));
        Position::between(left, right, dot).ok_or(DocumentError::Overflow)
    }

    /// The visible items at `index - 1` and at `index`. Fails if `index` is larger than the length.
    #[inline]
    fn items_around(&self, index: usize) -> Result<[Option<Item<'_>>; 2], DocumentError> {
        if !self.is_list() {
            return Err(DocumentError::NotAList);
        }

        let found = match (self.inner.as_deref(), &self.moves) {
            (Some((_, items, ..)), Some(moves)) if self.hideable == 0 => {
                let slots = around(moves.order().iter(), index);
                slots.map(|slots| slots.map(|slot| Some(Item::at(slot?, items.get(&slot?.key)?))))
            }
            // The stored order is the visible one, and both ends are found in O(log n).
            (Some((_, items, ..)), None) if self.hideable == 0 => {
                if (1..items.len()).contains(&index) {
                    let mut rest = self.blocks.items_from(items, index - 1).map(Item::unmoved);
                    Some([rest.next(), rest.next()])
                } else {
                    around(items.iter().map(Item::unmoved), index)
                }
            }
            _ => around(self.items().into_iter(), index),
        };
        found.ok_or(DocumentError::NoSuchPlace)
    }
}

impl<'a> Item<'a> {
    const fn unmoved((key, node): (&'a Position, &'a Node)) -> Self {
        Self {
            key,
            position: key,
            node,
        }
    }

    const fn at(slot: &'a Slot, node: &'a Node) -> Self {
        Self {
            key: &slot.key,
            position: &slot.position,
            node,
        }
    }
}

/// The elements at `index - 1` and at `index`, searched from the nearer end. `None` if `index` exceeds the length.
#[inline]
fn around<I: DoubleEndedIterator + ExactSizeIterator>(
    mut elements: I,
    index: usize,
) -> Option<[Option<I::Item>; 2]> {
    let behind = elements.len().checked_sub(index)?;
    Some(if index <= behind {
        let left = index
            .checked_sub(1)
            .and_then(|skipped| elements.nth(skipped));
        [left, elements.next()]
    } else {
        let right = behind
            .checked_sub(1)
            .and_then(|skipped| elements.nth_back(skipped));
        [elements.next_back(), right]
    })
}

impl fmt::Display for ItemId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        padded!(f, "{:016x}", self.0)
    }
}
