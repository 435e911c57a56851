//! Reading a document level by level, for user interfaces that rebuild only what has changed.

use alloc::vec::Vec;

use super::node::{Assignment, Node};
use super::{Document, ItemId, Json};
use crate::causality::dot_runs::Span;

/// A location in a [`Document`], borrowed from it. A conflict shows the value that [`Json::resolved`] prefers.
///
/// ```
/// use quipu_crdt::{DocumentError, DocumentState, fresh_replica_id, path};
///
/// let alice = fresh_replica_id!("alice");
/// let mut document = DocumentState::new();
/// document.set(alice, &path!["title"], "Shopping")?;
/// let shown = document.view(&path!["title"]).map(|title| title.fingerprint());
///
/// document.set(alice, &path!["done"], true)?;
/// assert_eq!(document.view(&path!["title"]).map(|title| title.fingerprint()), shown);
/// # Ok::<(), DocumentError>(())
/// ```
#[derive(Clone, Copy, Debug)]
pub struct DocumentView<'a>(pub(super) Location<'a>);

#[derive(Clone, Copy, Debug)]
pub(super) enum Location<'a> {
    Root(&'a Document),
    Node(&'a Node),
}

/// One level of a [`DocumentView`].
#[derive(Clone, Debug)]
pub enum ViewContent<'a> {
    /// The fields of an object, ascending by name.
    Object(Vec<(&'a str, DocumentView<'a>)>),
    /// The items of a list, in order.
    List(Vec<(ItemId, DocumentView<'a>)>),
    /// A scalar or a counter.
    Leaf(Json),
}

impl<'a> DocumentView<'a> {
    /// The value at this location, without reading the values nested in it.
    #[inline]
    pub fn content(self) -> ViewContent<'a> {
        let node = match self.0 {
            Location::Root(document) => return Self::object(document.visible_fields()),
            Location::Node(node) => node,
        };

        match node.alternatives().first() {
            Some(Assignment::Object | Assignment::Record(_)) => Self::object(node.fields()),
            Some(Assignment::List) => {
                let items = node.items().into_iter();
                ViewContent::List(
                    items
                        .map(|item| (item.key.item_id(), Self(Location::Node(item.node))))
                        .collect(),
                )
            }
            leaf => ViewContent::Leaf(leaf.map_or(Json::Null, |leaf| node.value_of(leaf))),
        }
    }

    /// A hash of the live changes at and below this location. While it stays the same, so does the value, barring a
    /// collision. It reads no values. Do not store it: another release may compute another number.
    pub fn fingerprint(self) -> u64 {
        let node = match self.0 {
            Location::Root(document) => return document.fields.spans().fold(0, hash),
            Location::Node(node) => node,
        };

        let own = node
            .assignments
            .iter()
            .map(|(dot, _)| (dot.replica, dot.counter.get(), dot.counter.get()));
        let mut own = own.fold(0, hash);
        if let Some(moves) = &node.moves {
            own = moves.entries.dots().ranges().fold(own, hash);
        }

        let Some((fields, items, steps, records)) = node.inner.as_deref() else {
            return own;
        };
        let children = fields.spans().chain(records.spans()).chain(items.spans());
        let steps = steps.spans().map(|(span, _)| span);
        children.chain(steps).fold(own, hash)
    }

    #[inline]
    fn object(fields: impl Iterator<Item = (&'a str, &'a Node)>) -> ViewContent<'a> {
        ViewContent::Object(
            fields
                .map(|(key, node)| (key, Self(Location::Node(node))))
                .collect(),
        )
    }
}

/// Adds a run of dots to a hash. It avoids products of 128 bits, which are slow in WebAssembly.
#[expect(
    clippy::cast_possible_truncation,
    reason = "splits the name into its halves"
)]
fn hash(before: u64, (replica, first, last): Span) -> u64 {
    /// 2^64 divided by the golden ratio. It is odd, so each round is a bijection.
    const FACTOR: u64 = 0x9e37_79b9_7f4a_7c15;
    let round = |hash: u64| (hash ^ hash >> 32).wrapping_mul(FACTOR);

    let name = replica.node.word();
    let words = [
        name as u64,
        (name >> 64) as u64,
        replica.incarnation,
        first,
        last,
    ];
    words
        .into_iter()
        .fold(before, |hash, word| round(round(hash ^ word)))
}
