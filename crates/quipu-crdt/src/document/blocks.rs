//! The index with which a long list finds its n-th stored item.
//!
//! A tree map can only count its entries one by one. So the keys are divided into blocks of known sizes. A search adds up
//! these sizes, and then counts within one block. The index is derived from the items, and is not encoded.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::Bound::{Included, Unbounded};

use super::Position;
use super::node::Node;
use crate::OrMap;

/// The number of items in a new block. A block is split once it has twice as many.
const BLOCK_ITEMS: usize = 64;

type Items = OrMap<Position, Node>;

/// The blocks in order, or none for a short list.
#[derive(Clone, Default)]
#[expect(clippy::box_collection, reason = "every node has this field")]
pub(super) struct Blocks(Option<Box<Vec<Block>>>);

#[derive(Clone)]
struct Block {
    /// The smallest key that belongs to this block. Its item may be gone. The first block has none.
    start: Option<Position>,
    len: usize,
}

impl Blocks {
    #[inline]
    pub(super) fn of(items: &Items) -> Self {
        let mut blocks = Self::default();
        blocks.count(items, &[]);
        blocks
    }

    /// Stops counting the items under these distinct keys. Call it before they change.
    #[inline]
    pub(super) fn uncount(&mut self, items: &Items, keys: &[Position]) {
        if let Some(blocks) = &mut self.0 {
            for key in keys.iter().filter(|key| items.contains_key(key)) {
                let at = block_of(blocks, key);
                blocks[at].len -= 1;
            }
        }
    }

    /// Counts the items under these distinct keys. Call it after they have changed.
    #[inline]
    pub(super) fn count(&mut self, items: &Items, keys: &[Position]) {
        if items.len() < 2 * BLOCK_ITEMS {
            self.0 = None;
            return;
        }
        let Some(blocks) = &mut self.0 else {
            let (start, len) = (None, items.len());
            self.0 = Some(Box::new(Block { start, len }.split(items)));
            return;
        };

        for key in keys.iter().filter(|key| items.contains_key(key)) {
            let at = block_of(blocks, key);
            blocks[at].len += 1;
        }
        for key in keys {
            let at = block_of(blocks, key);
            if blocks[at].len >= 2 * BLOCK_ITEMS {
                let parts = blocks[at].split(items);
                blocks.splice(at..=at, parts);
            } else if blocks[at].len == 0 && at > 0 {
                blocks.remove(at);
            }
        }
    }

    /// The items from an index on.
    #[inline]
    pub(super) fn items_from<'a>(
        &self,
        items: &'a Items,
        mut index: usize,
    ) -> impl Iterator<Item = (&'a Position, &'a Node)> {
        let mut start = None;
        let mut passed = 0;
        for block in self.0.iter().flat_map(|blocks| blocks.iter()) {
            if index < passed {
                break;
            }
            index -= passed;
            (start, passed) = (block.start.as_ref(), block.len);
        }
        starting_at(items, start).skip(index)
    }
}

impl Block {
    /// Divides this block into blocks of the usual size.
    #[inline]
    fn split(&self, items: &Items) -> Vec<Self> {
        let keys = starting_at(items, self.start.as_ref()).map(|(key, _)| key);
        let starts = (0..self.len).zip(keys).step_by(BLOCK_ITEMS);
        starts
            .map(|(offset, key)| Self {
                start: if offset == 0 {
                    self.start.clone()
                } else {
                    Some(key.clone())
                },
                len: BLOCK_ITEMS.min(self.len - offset),
            })
            .collect()
    }
}

#[inline]
fn block_of(blocks: &[Block], key: &Position) -> usize {
    blocks.partition_point(|block| block.start.as_ref() <= Some(key)) - 1
}

#[inline]
fn starting_at<'a>(
    items: &'a Items,
    start: Option<&Position>,
) -> impl Iterator<Item = (&'a Position, &'a Node)> {
    items.range::<Position, _>((start.map_or(Unbounded, Included), Unbounded))
}

// Equal lists can have different blocks.
impl PartialEq for Blocks {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Eq for Blocks {}

impl Hash for Blocks {
    fn hash<H: Hasher>(&self, _: &mut H) {}
}

impl fmt::Debug for Blocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad("..")
    }
}
