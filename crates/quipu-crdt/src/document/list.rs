//! The list of a node: which items it shows, and in which order.
//!
//! An item is stored under the position at which it was inserted. This *key* never changes, so an edit finds the item
//! wherever it has moved. Two annotations of the list's node change what a reader sees:
//!
//! - A *move* gives an item another position, and replaces the moves of that item that it had seen. Of concurrent moves,
//!   the one with the largest dot wins.
//! - A *fragment* is an item without an assignment of its own: a removal took that, and a concurrent edit inside the
//!   item survived. [`Assignment::Whole`] hides fragments. One such annotation serves the whole list, so removed items
//!   need no tombstones.
//!
//! *Source* of the moves: Kleppmann, *Moving Elements in List CRDTs*, 2020.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use foldhash::fast::FixedState;
use hashbrown::HashMap;

use super::node::{Assignment, Node};
use super::{DocumentError, Json, Position, Step};
use crate::padded::padded;
use crate::{Dot, DotFun, Writer};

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

/// The fragments that a list showed when it began to hide them, ascending. They stay visible, because a user may have
/// filled them in again.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Fragments(pub(super) Box<[ItemId]>);

/// An item as a reader sees it.
#[derive(Clone, Copy)]
pub(super) struct Item<'a> {
    pub(super) key: &'a Position,
    /// The position at which the item is shown.
    position: &'a Position,
    pub(super) node: &'a Node,
}

impl Node {
    /// Inserts a new item before the one at `index`, or at the end. Returns the delta.
    #[inline]
    pub(super) fn insert(
        &mut self,
        writer: &mut Writer<'_>,
        index: usize,
        value: &Json,
    ) -> Result<Self, DocumentError> {
        let key = self.position_before(index, writer.next_dot()?)?;
        self.update_item(writer, key, &mut |node, writer| {
            node.assign(writer, value, None)
        })
    }

    /// Moves the item at `from`, so that its index becomes `to`. Returns the delta.
    #[inline]
    pub(super) fn move_item(
        &mut self,
        writer: &mut Writer<'_>,
        from: usize,
        to: usize,
    ) -> Result<Self, DocumentError> {
        let id = self.item(from)?.key.item_id();
        if from == to {
            return Ok(Self::default());
        }

        let gap = if to < from { to } else { to.saturating_add(1) };
        let position = self.position_before(gap, writer.next_dot()?)?;

        let dot = writer.dot()?;
        self.remove_moves(writer, id);
        Ok(self.annotate(dot, Assignment::Move(id, position)))
    }

    /// Removes the item at `index`, and hides the fragments that concurrent edits leave. Returns the delta.
    #[inline]
    pub(super) fn remove_item(
        &mut self,
        writer: &mut Writer<'_>,
        index: usize,
    ) -> Result<Self, DocumentError> {
        self.item(index)?;
        let dot = writer.dot()?;
        self.remove(writer, Step::At(index))?;

        let fragments = self.items().into_iter().filter(Item::is_fragment);
        let mut shown: Vec<ItemId> = fragments.map(|item| item.key.item_id()).collect();
        shown.sort_unstable();
        shown.dedup();

        self.remove_annotations(writer, &|entry| matches!(entry, Assignment::Whole(_)));
        Ok(self.annotate(dot, Assignment::Whole(Fragments(shown.into()))))
    }

    #[inline]
    pub(super) fn remove_moves(&mut self, writer: &mut Writer<'_>, item: ItemId) {
        self.remove_annotations(
            writer,
            &|entry| matches!(entry, Assignment::Move(id, _) if *id == item),
        );
    }

    /// The visible items, in order.
    pub(super) fn items(&self) -> Vec<Item<'_>> {
        let Some((_, stored, _)) = self.inner.as_deref() else {
            return Vec::new();
        };

        let mut moves = HashMap::with_hasher(FixedState::default());
        let mut exceptions = Vec::new();
        for (_, entry) in self.assignments.iter() {
            match entry {
                // Dots ascend, so the move with the largest dot remains.
                Assignment::Move(id, position) => _ = moves.insert(*id, position),
                Assignment::Whole(Fragments(shown)) => exceptions.push(shown),
                _ => {}
            }
        }

        let mut unmoved = Vec::with_capacity(stored.len());
        let mut relocated = Vec::new();
        for (key, node) in stored.iter() {
            let id = key.item_id();
            let item = Item {
                key,
                position: key,
                node,
            };
            if exceptions
                .iter()
                .any(|shown| shown.binary_search(&id).is_err())
                && item.is_fragment()
            {
                continue;
            }

            match moves.get(&id) {
                Some(position) => relocated.push(Item { position, ..item }),
                None => unmoved.push(item),
            }
        }
        merge(unmoved, relocated)
    }

    /// The visible item at `index`.
    #[inline]
    pub(super) fn item(&self, index: usize) -> Result<Item<'_>, DocumentError> {
        self.items_around(index)?[1].ok_or(DocumentError::NoSuchPlace)
    }

    #[inline]
    pub(super) fn hides_fragments(&self) -> bool {
        self.assignments
            .iter()
            .any(|(_, entry)| matches!(entry, Assignment::Whole(_)))
    }

    #[inline]
    pub(super) fn has_list_annotations(&self) -> bool {
        self.assignments
            .iter()
            .any(|(_, entry)| matches!(entry, Assignment::Move(..) | Assignment::Whole(_)))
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

        let found = match self.inner.as_deref() {
            // Without annotations, the stored order is the visible one, and both ends are found in O(log n).
            Some((_, items, _)) if !self.has_list_annotations() => around(
                items.iter().map(|(key, node)| Item {
                    key,
                    position: key,
                    node,
                }),
                index,
            ),
            _ => around(self.items().into_iter(), index),
        };
        found.ok_or(DocumentError::NoSuchPlace)
    }

    /// Adds an annotation, and returns the delta.
    #[inline]
    fn annotate(&mut self, dot: Dot, annotation: Assignment) -> Self {
        self.assignments.insert(dot, annotation.clone());
        Self {
            assignments: DotFun::of(dot, annotation),
            inner: None,
        }
    }

    #[inline]
    fn remove_annotations(
        &mut self,
        writer: &mut Writer<'_>,
        matches: &dyn Fn(&Assignment) -> bool,
    ) {
        let found = self.assignments.iter().filter(|(_, entry)| matches(entry));
        let dots: Vec<Dot> = found.map(|(dot, _)| dot).collect();
        for dot in dots {
            self.assignments.remove(dot);
            writer.forget(dot);
        }
    }
}

impl Item<'_> {
    #[inline]
    fn is_fragment(&self) -> bool {
        self.node.assigned().next().is_none()
    }
}

/// Inserts items into a list that is sorted by position. For few items, this is much faster than sorting all.
fn merge<'a>(sorted: Vec<Item<'a>>, mut others: Vec<Item<'a>>) -> Vec<Item<'a>> {
    if others.is_empty() {
        return sorted;
    }
    others.sort_unstable_by_key(|item| (item.position, item.key));

    let mut all = Vec::with_capacity(sorted.len() + others.len());
    let mut rest = sorted.as_slice();
    for item in others {
        let (before, after) =
            rest.split_at(rest.partition_point(|next| next.position < item.position));
        all.extend_from_slice(before);
        all.push(item);
        rest = after;
    }
    all.extend_from_slice(rest);
    all
}

/// The elements at `index - 1` and at `index`, searched from the nearer end. `None` if `index` exceeds the length.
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
