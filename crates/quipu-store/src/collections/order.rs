//! An ordered list of cells that finds its n-th entry: a B-tree whose nodes know how many entries they have.
//!
//! The owner compares, so an entry needs no more memory than its cell. Finding, inserting and removing an
//! entry takes O(log n), and a range of m entries O(log n + m).

use std::ops::Range;

/// Maximum number of entries of a node.
const FULL: usize = 128;

/// Cells that a leaf reserves when it grows.
const SPARE: usize = 16;

#[derive(Clone, Default)]
pub(crate) struct Order {
    root: TreeNode,
    len: usize,
}

#[derive(Clone)]
enum TreeNode {
    Leaf(Vec<u32>),
    /// At least one child, each with its number of entries, which is not 0.
    Inner(Vec<(usize, TreeNode)>),
}

impl Default for TreeNode {
    fn default() -> Self {
        Self::Leaf(Vec::new())
    }
}

impl Order {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of entries for which `is_before` is true. They must come before all others.
    pub(crate) fn count(&self, mut is_before: impl FnMut(u32) -> bool) -> usize {
        let mut node = &self.root;
        let mut count = 0;
        loop {
            match node {
                TreeNode::Leaf(cells) => return count + cells.partition_point(|cell| is_before(*cell)),
                TreeNode::Inner(children) => {
                    let later =
                        children.partition_point(|(_, child)| child.first().is_some_and(&mut is_before));
                    let at = later.saturating_sub(1);
                    count += children[..at].iter().map(|(len, _)| len).sum::<usize>();
                    node = &children[at].1;
                }
            }
        }
    }

    pub(crate) fn insert(&mut self, at: usize, cell: u32) {
        if let Some(new) = self.root.insert(at, cell) {
            let new_len = new.len();
            let old = std::mem::take(&mut self.root);
            self.root = TreeNode::Inner(vec![(self.len + 1 - new_len, old), (new_len, new)]);
        }
        self.len += 1;
    }

    /// Removes the entry at a position, which must exist.
    pub(crate) fn remove(&mut self, at: usize) {
        self.root.remove(at);
        self.len -= 1;
        while let TreeNode::Inner(children) = &mut self.root
            && children.len() < 2
        {
            self.root = children.pop().map(|(_, child)| child).unwrap_or_default();
        }
    }

    /// Returns the cells in a range of positions. Only the leaves that the iterator reaches are read.
    pub(crate) fn range(&self, range: Range<usize>) -> OrderedCells<'_> {
        OrderedCells { root: &self.root, range: range.start..range.end.min(self.len), front: &[], back: &[] }
    }
}

/// The cells in a range of positions.
pub(crate) struct OrderedCells<'a> {
    root: &'a TreeNode,
    range: Range<usize>,
    /// The rest of the leaf at each end of the range, once it is found.
    front: &'a [u32],
    back: &'a [u32],
}

impl Iterator for OrderedCells<'_> {
    type Item = u32;

    #[inline]
    fn next(&mut self) -> Option<u32> {
        let at = self.range.next()?;
        if self.front.is_empty() {
            let (leaf, at) = self.root.leaf(at);
            self.front = &leaf[at..];
        }
        self.front.split_off_first().copied()
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        self.range.size_hint()
    }
}

impl DoubleEndedIterator for OrderedCells<'_> {
    #[inline]
    fn next_back(&mut self) -> Option<u32> {
        let at = self.range.next_back()?;
        if self.back.is_empty() {
            let (leaf, at) = self.root.leaf(at);
            self.back = &leaf[..=at];
        }
        self.back.split_off_last().copied()
    }
}

impl TreeNode {
    fn first(&self) -> Option<u32> {
        match self {
            Self::Leaf(cells) => cells.first().copied(),
            Self::Inner(children) => children.first()?.1.first(),
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Leaf(cells) => cells.len(),
            Self::Inner(children) => children.iter().map(|(len, _)| len).sum(),
        }
    }

    /// Inserts a cell. Returns the second half if the node was full.
    fn insert(&mut self, mut at: usize, cell: u32) -> Option<Self> {
        match self {
            Self::Leaf(cells) => {
                let mut second = split(cells, at);
                match &mut second {
                    Some(second) if at >= cells.len() => insert_cell(second, at - cells.len(), cell),
                    _ => insert_cell(cells, at, cell),
                }
                second.map(Self::Leaf)
            }
            Self::Inner(children) => {
                let child = find(children, &mut at, true);
                children[child].0 += 1;
                let new = children[child].1.insert(at, cell)?;
                let len = new.len();
                let next = child + 1;
                children[child].0 -= len;
                let mut second = split(children, next);
                match &mut second {
                    Some(second) if next >= children.len() => {
                        second.insert(next - children.len(), (len, new));
                    }
                    _ => children.insert(next, (len, new)),
                }
                second.map(Self::Inner)
            }
        }
    }

    fn remove(&mut self, mut at: usize) {
        match self {
            Self::Leaf(cells) => _ = cells.remove(at),
            Self::Inner(children) => {
                let child = find(children, &mut at, false);
                children[child].0 -= 1;
                children[child].1.remove(at);
                if children[child].0 == 0 {
                    children.remove(child);
                } else if let Some(last) = (children.len() - 1).checked_sub(1) {
                    join(children, child.min(last));
                }
            }
        }
    }

    /// Returns the leaf with an entry, which must exist, and the position there.
    fn leaf(&self, mut at: usize) -> (&[u32], usize) {
        match self {
            Self::Leaf(cells) => (cells, at),
            Self::Inner(children) => children[find(children, &mut at, false)].1.leaf(at),
        }
    }

    /// Returns the number of cells or children.
    const fn width(&self) -> usize {
        match self {
            Self::Leaf(cells) => cells.len(),
            Self::Inner(children) => children.len(),
        }
    }
}

/// Inserts a cell into a leaf. Nearly all memory of an order is in its leaves, so they reserve little.
fn insert_cell(cells: &mut Vec<u32>, at: usize, cell: u32) {
    if cells.len() == cells.capacity() {
        cells.reserve_exact(SPARE);
    }
    cells.insert(at, cell);
}

/// Splits a full node for a new entry. For a last one the node stays full: lists often grow at the end.
fn split<T>(entries: &mut Vec<T>, at: usize) -> Option<Vec<T>> {
    (entries.len() >= FULL).then(|| {
        let second = entries.split_off(if at == entries.len() { at } else { FULL / 2 });
        entries.shrink_to_fit();
        second
    })
}

/// Returns the child with an entry, and makes the position relative to it. A new one between two goes right.
fn find(children: &[(usize, TreeNode)], at: &mut usize, is_new: bool) -> usize {
    let last = children.len() - 1;
    let mut child = 0;
    while *at >= children[child].0 && (child < last || !is_new) {
        *at -= children[child].0;
        child += 1;
    }
    child
}

/// Joins a child with the next one if both are small.
fn join(children: &mut Vec<(usize, TreeNode)>, child: usize) {
    if children[child].1.width() + children[child + 1].1.width() > FULL / 2 {
        return;
    }
    let (len, next) = children.remove(child + 1);
    children[child].0 += len;
    match (&mut children[child].1, next) {
        (TreeNode::Leaf(cells), TreeNode::Leaf(next)) => cells.extend(next),
        (TreeNode::Inner(children), TreeNode::Inner(next)) => children.extend(next),
        _ => unreachable!("children of one node have the same height"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_does_what_a_list_does() {
        let mut rng = fastrand::Rng::with_seed(3);
        for (steps, grows) in [(30_000, 5), (30_000, 9), (3_000, 5)] {
            let mut order = Order::default();
            let mut list = Vec::new();
            for step in 0..2 * steps {
                let wants_more = rng.u8(..10) < if step < steps { grows } else { 10 - grows };
                if wants_more || list.is_empty() {
                    let cell = rng.u32(..);
                    let at = list.partition_point(|other| *other < cell);
                    assert_eq!(order.count(|other| other < cell), at);
                    order.insert(at, cell);
                    list.insert(at, cell);
                } else {
                    let at = rng.usize(..list.len());
                    order.remove(at);
                    list.remove(at);
                }
                let (from, until) = (rng.usize(..=list.len()), rng.usize(..=list.len()));
                if step % 64 == 0 && from <= until {
                    assert_eq!(order.range(from..until).collect::<Vec<_>>(), list[from..until]);
                    assert!(order.range(from..until).rev().eq(list[from..until].iter().rev().copied()));
                }
                assert_eq!(order.len(), list.len());
            }
            assert_eq!(order.range(0..usize::MAX).collect::<Vec<_>>(), list);
        }
    }

    #[test]
    fn nodes_are_full_if_a_list_grows_at_the_end() {
        let mut order = Order::default();
        (0..100_000).for_each(|cell| order.insert(order.len(), cell));
        let TreeNode::Inner(children) = &order.root else { panic!("the list is long") };
        let leaves: usize = children.iter().map(|(_, child)| child.width()).sum();
        assert_eq!(leaves, 100_000_usize.div_ceil(FULL));
    }
}
