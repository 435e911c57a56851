//! The cells of a sorted set, ordered by score and name: a B-tree with subtree counts.
//!
//! The scores and names stay in the sorted set's [table](Scores), so an entry needs no more memory than its cell
//! number. Finding, inserting and removing an entry takes O(log n), and a range of m entries O(log n + m).
//!
//! Reading a member is likely a cache miss. Inner nodes therefore repeat the [key](SortKey) of each
//! child's first entry, a removal finds its cell in the leaf by number, and a search in a leaf
//! prefetches several members at once.

use std::cmp::Ordering;
use std::ops::Range;

use super::cache;
use super::copy_on_write::CopyOnWrite;

/// Maximum number of entries of a node.
const MAX_WIDTH: usize = 128;

/// Cells that a leaf reserves when it grows.
const LEAF_GROWTH: usize = 16;

/// The distance between the leaf entries that a search probes first: about the square root of a leaf's
/// length.
const STRIDE: usize = 8;

/// The table that has the score and the name of the member in each cell.
pub(crate) trait Scores {
    fn score_at(&self, cell: u32) -> f64;

    fn name_at(&self, cell: u32) -> &[u8];

    fn prefetch_at(&self, cell: u32);

    /// Returns true if the scores are too many to stay in the CPU cache.
    fn exceed_cache(&self) -> bool;
}

/// An order-statistic tree of cells: it finds the rank of a cell, and the cells in a range of ranks.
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

/// A non-empty subtree, with its size and its first entry.
#[derive(Clone)]
struct Child {
    /// The number of entries.
    len: usize,
    first: SortKey,
    node: CopyOnWrite<TreeNode>,
}

/// An entry, with enough of its member to decide most comparisons.
#[derive(Clone, Copy)]
struct SortKey {
    cell: u32,
    score: f64,
    /// The beginning of the name, padded with zeros.
    prefix: [u8; 16],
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

    /// Returns the approximate memory in bytes: 4 for each cell, and 2 for spare capacity and inner nodes.
    pub(crate) const fn memory(&self) -> usize {
        6 * self.len
    }

    /// Returns the number of entries whose name and score satisfy a predicate. These entries must form a
    /// prefix of the order, as for `partition_point`.
    pub(crate) fn count(
        &self,
        scores: &impl Scores,
        is_before: &dyn Fn(&[u8], f64) -> bool,
    ) -> usize {
        let child = |first: &SortKey| is_before(scores.name_at(first.cell), first.score);
        let (count, leaf) = self.root.descend(child);
        let in_leaf = search_leaf(leaf, scores, |cell| {
            is_before(scores.name_at(cell), scores.score_at(cell))
        });
        count + in_leaf
    }

    /// Returns the rank of a cell, counting from 0. The cell must be in the tree.
    pub(crate) fn rank(&self, cell: u32, scores: &impl Scores) -> usize {
        let key = SortKey::of(cell, scores);
        let (count, leaf) = self.root.descend(|first| first.is_at_most(&key, scores));
        count + position_in(leaf, cell)
    }

    /// Inserts a cell. `scores` must already have its score.
    pub(crate) fn insert(&mut self, cell: u32, scores: &impl Scores) {
        if let Some(second) = self.root.insert(&SortKey::of(cell, scores), scores) {
            let first = std::mem::take(&mut self.root);
            self.root = TreeNode::Inner(vec![Child::of(first, scores), Child::of(second, scores)]);
        }
        self.len += 1;
    }

    /// Removes a cell, which must be there. `scores` must still have its score.
    pub(crate) fn remove(&mut self, cell: u32, scores: &impl Scores) {
        self.root.remove(&SortKey::of(cell, scores), scores);
        self.len -= 1;
        while let TreeNode::Inner(children) = &mut self.root
            && children.len() < 2
        {
            self.root = children
                .pop()
                .map(|child| child.node.into_owned())
                .unwrap_or_default();
        }
    }

    /// Makes the nodes copy-on-write, so that the following clones are cheap.
    pub(crate) fn share(&mut self) {
        self.root.share_children();
    }

    /// Returns the cells in a range of ranks. Only the leaves that the iterator reaches are read.
    pub(crate) fn range(&self, range: Range<usize>) -> OrderedCells<'_> {
        OrderedCells {
            root: &self.root,
            range: range.start..range.end.min(self.len),
            front: &[],
            back: &[],
        }
    }
}

/// An iterator over the cells in a range of ranks.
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

impl SortKey {
    fn of(cell: u32, scores: &impl Scores) -> Self {
        let name = scores.name_at(cell);
        let mut prefix = [0; 16];
        let length = name.len().min(prefix.len());
        prefix[..length].copy_from_slice(&name[..length]);
        Self {
            cell,
            score: scores.score_at(cell),
            prefix,
        }
    }

    /// Returns true if this entry is less than or equal to `other`.
    #[inline]
    fn is_at_most(&self, other: &Self, scores: &impl Scores) -> bool {
        let prefix = u128::from_be_bytes(self.prefix);
        let other_prefix = u128::from_be_bytes(other.prefix);
        is_before(self.score, other.score, || {
            match prefix.cmp(&other_prefix) {
                Ordering::Equal => scores.name_at(self.cell) <= scores.name_at(other.cell),
                order => order.is_lt(),
            }
        })
    }
}

/// Returns true if `score` is less than `other`. For equal scores, returns the result of `by_name`.
#[inline]
#[expect(clippy::float_cmp, reason = "scores are compared exactly")]
fn is_before(score: f64, other: f64, by_name: impl FnOnce() -> bool) -> bool {
    if score == other {
        by_name()
    } else {
        score < other
    }
}

impl Child {
    fn of(node: TreeNode, scores: &impl Scores) -> Self {
        Self {
            len: node.len(),
            first: SortKey::of(node.first(), scores),
            node: CopyOnWrite::Owned(node),
        }
    }

    /// Updates the first entry after a change of the node.
    fn refresh_first(&mut self, scores: &impl Scores) {
        let first = self.node.first();
        if first != self.first.cell {
            self.first = SortKey::of(first, scores);
        }
    }
}

impl TreeNode {
    fn share_children(&mut self) {
        let Self::Inner(children) = self else { return };
        for child in children {
            // The descendants of a shared node are shared already.
            if let CopyOnWrite::Owned(node) = &mut child.node {
                node.share_children();
            }
            child.node.share();
        }
    }

    /// Returns the first cell of a node that is not empty.
    fn first(&self) -> u32 {
        match self {
            Self::Leaf(cells) => cells[0],
            Self::Inner(children) => children[0].first.cell,
        }
    }

    /// Returns the number of entries before the last leaf whose first entry passes a test, and that leaf.
    fn descend(&self, passes: impl Fn(&SortKey) -> bool) -> (usize, &[u32]) {
        let mut node = self;
        let mut count = 0;
        loop {
            match node {
                Self::Leaf(cells) => return (count, cells),
                Self::Inner(children) => {
                    let at = search_children(children, &passes);
                    count += children[..at].iter().map(|child| child.len).sum::<usize>();
                    node = &children[at].node;
                }
            }
        }
    }

    fn len(&self) -> usize {
        match self {
            Self::Leaf(cells) => cells.len(),
            Self::Inner(children) => children.iter().map(|child| child.len).sum(),
        }
    }

    /// Inserts a cell into this subtree. If this node was full, it is split, and the new right sibling is returned.
    fn insert(&mut self, key: &SortKey, scores: &impl Scores) -> Option<Self> {
        match self {
            Self::Leaf(cells) => {
                let SortKey { cell, score, .. } = *key;
                let name = scores.name_at(cell);
                let at = search_leaf(cells, scores, |other| {
                    is_before(scores.score_at(other), score, || {
                        scores.name_at(other) < name
                    })
                });

                let mut second = split_if_full(cells, at);
                match &mut second {
                    Some(second) if at >= cells.len() => {
                        insert_cell(second, at - cells.len(), cell);
                    }
                    _ => insert_cell(cells, at, cell),
                }
                second.map(Self::Leaf)
            }
            Self::Inner(children) => {
                let at = search_children(children, |first| first.is_at_most(key, scores));
                let child = &mut children[at];
                let new = child.node.insert(key, scores);
                child.len += 1;
                child.refresh_first(scores);

                // If the child was split, add its new sibling.
                let new = Child::of(new?, scores);
                child.len -= new.len;
                let next = at + 1;
                let mut second = split_if_full(children, next);
                match &mut second {
                    Some(second) if next >= children.len() => {
                        second.insert(next - children.len(), new);
                    }
                    _ => children.insert(next, new),
                }
                second.map(Self::Inner)
            }
        }
    }

    fn remove(&mut self, key: &SortKey, scores: &impl Scores) {
        match self {
            Self::Leaf(cells) => _ = cells.remove(position_in(cells, key.cell)),
            Self::Inner(children) => {
                let at = search_children(children, |first| first.is_at_most(key, scores));
                let child = &mut children[at];
                child.node.remove(key, scores);
                child.len -= 1;
                if child.len == 0 {
                    children.remove(at);
                    return;
                }

                child.refresh_first(scores);
                if let Some(last) = children.len().checked_sub(2) {
                    merge_if_small(children, at.min(last));
                }
            }
        }
    }

    /// Returns the leaf with the entry at rank `at`, which must exist, and the entry's index in that leaf.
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

/// Returns the index of the last child whose first entry passes the test, or 0 if there is none.
fn search_children(children: &[Child], passes: impl Fn(&SortKey) -> bool) -> usize {
    children[1..].partition_point(|child| passes(&child.first))
}

/// Returns the position of a cell in the leaf that has it.
fn position_in(cells: &[u32], cell: u32) -> usize {
    cache::prefetch(cells);

    // `contains` compares a whole group at once.
    let (groups, _) = cells.as_chunks::<16>();
    let skipped = 16
        * groups
            .iter()
            .take_while(|group| !group.contains(&cell))
            .count();

    let rest = cells[skipped..].iter().position(|other| *other == cell);
    skipped + rest.expect("the leaf has the cell")
}

/// Returns the number of cells that pass the test, which must be a prefix of the leaf.
///
/// If the scores exceed the CPU cache, a binary search would stall on one miss after another. The search then stalls
/// only twice: once for the last entry of every group, and once for the remaining entries of the chosen group.
fn search_leaf(cells: &[u32], scores: &impl Scores, passes: impl Fn(u32) -> bool) -> usize {
    let passes = |cell: &u32| passes(*cell);
    if !scores.exceed_cache() {
        return cells.partition_point(passes);
    }

    cache::prefetch(cells);
    let prefetch = |cell: &u32| scores.prefetch_at(*cell);
    let (groups, _) = cells.as_chunks::<STRIDE>();
    for [.., last] in groups {
        prefetch(last);
    }

    let start = STRIDE * groups.partition_point(|[.., last]| passes(last));
    let group = &cells[start..cells.len().min(start + STRIDE - 1)];
    group.iter().for_each(prefetch);
    start + group.partition_point(passes)
}

/// Inserts a cell into a leaf. The leaves take nearly all memory of the tree, so they grow in small steps.
fn insert_cell(cells: &mut Vec<u32>, at: usize, cell: u32) {
    if cells.len() == cells.capacity() {
        cells.reserve_exact(LEAF_GROWTH);
    }
    cells.insert(at, cell);
}

/// Splits a node if it is full, to make room for an entry at `at`, and returns the second part.
/// An append leaves the first part full, because sets often grow at the end.
fn split_if_full<T>(entries: &mut Vec<T>, at: usize) -> Option<Vec<T>> {
    if entries.len() < MAX_WIDTH {
        return None;
    }

    let second = entries.split_off(if at == entries.len() {
        at
    } else {
        MAX_WIDTH / 2
    });
    entries.shrink_to_fit();
    Some(second)
}

/// Merges the child at `at` with the next one, if together they fill at most half a node.
fn merge_if_small(children: &mut Vec<Child>, at: usize) {
    if children[at].node.width() + children[at + 1].node.width() > MAX_WIDTH / 2 {
        return;
    }

    let next = children.remove(at + 1);
    children[at].len += next.len;
    match (&mut *children[at].node, next.node.into_owned()) {
        (TreeNode::Leaf(cells), TreeNode::Leaf(next)) => cells.extend(next),
        (TreeNode::Inner(children), TreeNode::Inner(next)) => children.extend(next),
        _ => unreachable!("children of one node have the same height"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Members whose order is that of their cells. Many have the same score, and some the same prefix, too.
    struct Members(Vec<Vec<u8>>);

    impl Members {
        fn new(count: u32) -> Self {
            let name = |cell: u32| {
                [
                    &(cell / 500).to_be_bytes()[..],
                    &[0; 12],
                    &cell.to_be_bytes(),
                ]
                .concat()
            };
            Self((0..count).map(name).collect())
        }
    }

    impl Scores for Members {
        fn score_at(&self, cell: u32) -> f64 {
            f64::from(cell / 3000)
        }

        fn name_at(&self, cell: u32) -> &[u8] {
            &self.0[cell as usize]
        }

        fn prefetch_at(&self, _: u32) {}

        fn exceed_cache(&self) -> bool {
            true
        }
    }

    #[test]
    #[ignore = "slow: many random cases"]
    fn an_order_matches_a_sorted_vector() {
        let mut rng = fastrand::Rng::with_seed(3);
        let members = Members::new(100_000);
        for (steps, grows) in [(30_000, 5), (30_000, 9), (3_000, 5)] {
            let mut order = Order::default();
            let mut list = Vec::new();
            for step in 0..2 * steps {
                let is_insert = rng.u8(..10) < if step < steps { grows } else { 10 - grows };
                if is_insert || list.is_empty() {
                    let cell = rng.u32(..100_000);
                    let Err(at) = list.binary_search(&cell) else {
                        continue;
                    };
                    assert_eq!(
                        order.count(&members, &|name, _| name < members.name_at(cell)),
                        at
                    );
                    order.insert(cell, &members);
                    assert_eq!(order.rank(cell, &members), at);
                    list.insert(at, cell);
                } else {
                    let cell = list.remove(rng.usize(..list.len()));
                    order.remove(cell, &members);
                }

                let from = rng.usize(..=list.len());
                let until = rng.usize(..=list.len());
                if step % 64 == 0 && from <= until {
                    assert_eq!(
                        order.range(from..until).collect::<Vec<_>>(),
                        list[from..until]
                    );
                    assert!(
                        order
                            .range(from..until)
                            .rev()
                            .eq(list[from..until].iter().rev().copied())
                    );
                }
                assert_eq!(order.len(), list.len());
            }
            assert_eq!(order.range(0..usize::MAX).collect::<Vec<_>>(), list);
        }
    }

    #[test]
    fn nodes_are_full_if_a_list_grows_at_the_end() {
        let mut order = Order::default();
        let members = Members::new(100_000);
        (0..100_000).for_each(|cell| order.insert(cell, &members));
        let TreeNode::Inner(children) = &order.root else {
            panic!("the list is long")
        };
        let leaves: usize = children.iter().map(|child| child.node.width()).sum();
        assert_eq!(leaves, 100_000_usize.div_ceil(MAX_WIDTH));
    }
}
