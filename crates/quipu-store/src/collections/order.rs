//! An ordered list of cells that finds its n-th entry: a B-tree whose nodes know how many entries they have.
//!
//! The owner has the scores and names, so an entry needs no more memory than its cell. Finding, inserting and
//! removing an entry takes O(log n), and a range of m entries O(log n + m).
//!
//! Each look at a cell's score is likely a cache miss. Inner nodes therefore repeat the first score of each
//! child, a removal finds its cell in the leaf by number, and a search in a leaf loads several scores at once.

use std::hint::black_box;
use std::ops::Range;

/// Maximum number of entries of a node.
const FULL: usize = 128;

/// Cells that a leaf reserves when it grows.
const SPARE: usize = 16;

/// The distance between the entries of a leaf that a search compares first: about the square root of a length.
const STRIDE: usize = 8;

/// The owner of the cells.
pub(crate) trait Scores {
    fn score_at(&self, cell: u32) -> f64;
}

#[derive(Clone, Default)]
pub(crate) struct Order {
    root: TreeNode,
    len: usize,
}

#[derive(Clone)]
enum TreeNode {
    Leaf(Vec<u32>),
    /// At least one child.
    Inner(Vec<Child>),
}

/// A node that is not empty, with its summary.
#[derive(Clone)]
struct Child {
    /// The number of entries.
    len: usize,
    /// The first cell, and its score.
    first: (u32, f64),
    node: TreeNode,
}

impl Default for TreeNode {
    fn default() -> Self {
        Self::Leaf(Vec::new())
    }
}

/// In all methods, `is_before` tests a cell with its score. The entries that pass must precede all others.
impl Order {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// Returns the number of entries for which `is_before` is true.
    pub(crate) fn count(&self, scores: &impl Scores, is_before: &impl Fn(u32, f64) -> bool) -> usize {
        let mut node = &self.root;
        let mut count = 0;
        loop {
            match node {
                TreeNode::Leaf(cells) => return count + search_leaf(cells, scores, is_before),
                TreeNode::Inner(children) => {
                    let at = search_children(children, is_before);
                    count += children[..at].iter().map(|child| child.len).sum::<usize>();
                    node = &children[at].node;
                }
            }
        }
    }

    /// Inserts a cell after those for which `is_before` is true. `scores` must already have its score.
    pub(crate) fn insert(&mut self, cell: u32, scores: &impl Scores, is_before: &impl Fn(u32, f64) -> bool) {
        if let Some(second) = self.root.insert(cell, scores, is_before) {
            let first = std::mem::take(&mut self.root);
            self.root = TreeNode::Inner(vec![Child::of(first, scores), Child::of(second, scores)]);
        }
        self.len += 1;
    }

    /// Removes a cell, which must be the last one for which `is_before` is true.
    pub(crate) fn remove(&mut self, cell: u32, scores: &impl Scores, is_before: &impl Fn(u32, f64) -> bool) {
        self.root.remove(cell, scores, is_before);
        self.len -= 1;
        while let TreeNode::Inner(children) = &mut self.root
            && children.len() < 2
        {
            self.root = children.pop().map(|child| child.node).unwrap_or_default();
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

impl Child {
    fn of(node: TreeNode, scores: &impl Scores) -> Self {
        let first = node.first();
        Self { len: node.len(), first: (first, scores.score_at(first)), node }
    }

    /// Updates the first cell after a change of the node.
    fn refresh(&mut self, scores: &impl Scores) {
        let first = self.node.first();
        if first != self.first.0 {
            self.first = (first, scores.score_at(first));
        }
    }
}

impl TreeNode {
    /// Returns the first cell of a node that is not empty.
    fn first(&self) -> u32 {
        match self {
            Self::Leaf(cells) => cells[0],
            Self::Inner(children) => children[0].first.0,
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Leaf(cells) => cells.len(),
            Self::Inner(children) => children.iter().map(|child| child.len).sum(),
        }
    }

    /// Inserts a cell. Returns the second half if the node was full.
    fn insert(
        &mut self,
        cell: u32,
        scores: &impl Scores,
        is_before: &impl Fn(u32, f64) -> bool,
    ) -> Option<Self> {
        match self {
            Self::Leaf(cells) => {
                let at = search_leaf(cells, scores, is_before);
                let mut second = split(cells, at);
                match &mut second {
                    Some(second) if at >= cells.len() => insert_cell(second, at - cells.len(), cell),
                    _ => insert_cell(cells, at, cell),
                }
                second.map(Self::Leaf)
            }
            Self::Inner(children) => {
                let at = search_children(children, is_before);
                let child = &mut children[at];
                let new = child.node.insert(cell, scores, is_before);
                child.len += 1;
                child.refresh(scores);
                let new = Child::of(new?, scores);
                child.len -= new.len;
                let next = at + 1;
                let mut second = split(children, next);
                match &mut second {
                    Some(second) if next >= children.len() => second.insert(next - children.len(), new),
                    _ => children.insert(next, new),
                }
                second.map(Self::Inner)
            }
        }
    }

    fn remove(&mut self, cell: u32, scores: &impl Scores, is_before: &impl Fn(u32, f64) -> bool) {
        match self {
            Self::Leaf(cells) => {
                // `contains` compares a whole group at once.
                let skipped =
                    16 * cells.as_chunks::<16>().0.iter().take_while(|group| !group.contains(&cell)).count();
                let at = cells[skipped..].iter().position(|other| *other == cell);
                cells.remove(skipped + at.expect("the search ends at the leaf with the cell"));
            }
            Self::Inner(children) => {
                let at = search_children(children, is_before);
                let child = &mut children[at];
                child.node.remove(cell, scores, is_before);
                child.len -= 1;
                if child.len == 0 {
                    children.remove(at);
                    return;
                }
                child.refresh(scores);
                if let Some(last) = children.len().checked_sub(2) {
                    join(children, at.min(last));
                }
            }
        }
    }

    /// Returns the leaf with an entry, which must exist, and the position there.
    fn leaf(&self, mut at: usize) -> (&[u32], usize) {
        let children = match self {
            Self::Leaf(cells) => return (cells, at),
            Self::Inner(children) => children,
        };
        let mut child = 0;
        while at >= children[child].len {
            at -= children[child].len;
            child += 1;
        }
        children[child].node.leaf(at)
    }

    /// Returns the number of cells or children.
    const fn width(&self) -> usize {
        match self {
            Self::Leaf(cells) => cells.len(),
            Self::Inner(children) => children.len(),
        }
    }
}

/// Returns the last child whose first entry passes the test, or the first child.
fn search_children(children: &[Child], is_before: &impl Fn(u32, f64) -> bool) -> usize {
    children[1..].partition_point(|child| is_before(child.first.0, child.first.1))
}

/// Returns the number of cells that pass the test.
///
/// A binary search would wait for one cache miss after the other. This one waits twice: for the last entries of
/// all groups, and for the others of one group.
fn search_leaf(cells: &[u32], scores: &impl Scores, is_before: &impl Fn(u32, f64) -> bool) -> usize {
    let passes = |cell: &u32| is_before(*cell, scores.score_at(*cell));
    let prefetch = |cell: &u32| _ = black_box(scores.score_at(*cell));
    let (groups, _) = cells.as_chunks::<STRIDE>();
    groups.iter().for_each(|[.., last]| prefetch(last));
    let start = STRIDE * groups.partition_point(|[.., last]| passes(last));
    let group = &cells[start..cells.len().min(start + STRIDE - 1)];
    group.iter().for_each(prefetch);
    start + group.partition_point(passes)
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

/// Joins a child with the next one if both are small.
fn join(children: &mut Vec<Child>, at: usize) {
    if children[at].node.width() + children[at + 1].node.width() > FULL / 2 {
        return;
    }
    let next = children.remove(at + 1);
    children[at].len += next.len;
    match (&mut children[at].node, next.node) {
        (TreeNode::Leaf(cells), TreeNode::Leaf(next)) => cells.extend(next),
        (TreeNode::Inner(children), TreeNode::Inner(next)) => children.extend(next),
        _ => unreachable!("children of one node have the same height"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Scores that grow with the cells. Many cells have the same one.
    struct Coarse;

    impl Scores for Coarse {
        fn score_at(&self, cell: u32) -> f64 {
            f64::from(cell >> 24)
        }
    }

    /// Returns the test for the cells up to one. It checks the scores that it is given.
    fn up_to(last: u32) -> impl Fn(u32, f64) -> bool {
        move |cell, score| {
            assert_eq!(score.to_bits(), Coarse.score_at(cell).to_bits());
            cell <= last
        }
    }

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
                    let Err(at) = list.binary_search(&cell) else { continue };
                    assert_eq!(order.count(&Coarse, &up_to(cell)), at);
                    order.insert(cell, &Coarse, &up_to(cell));
                    list.insert(at, cell);
                } else {
                    let cell = list.remove(rng.usize(..list.len()));
                    order.remove(cell, &Coarse, &up_to(cell));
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
        (0..100_000).for_each(|cell| order.insert(cell, &Coarse, &up_to(cell)));
        let TreeNode::Inner(children) = &order.root else { panic!("the list is long") };
        let leaves: usize = children.iter().map(|child| child.node.width()).sum();
        assert_eq!(leaves, 100_000_usize.div_ceil(FULL));
    }
}
