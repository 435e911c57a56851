//! The order of the text: a B-tree of spans that stores the visible size of each of its parts.
//!
//! Nodes are stored in two vectors and refer to each other by index. Leaves hold spans and are linked in both
//! directions. Inner nodes hold the sizes of their children. Spans are cut and merged but never vanish, so no
//! node becomes empty or is removed. All leaves have the same depth, and leaf 0 is always the first.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Ordering;

use super::OffsetUnit;
use super::span::{Measure, Span};

/// The number of spans in a full leaf.
pub(super) const LEAF: usize = 64;
/// The number of children of a full inner node.
const INNER: usize = 16;
/// The null index, used for the parent of the root and for the links at both ends of the list of leaves.
pub(super) const NONE: u32 = u32::MAX;

#[derive(Clone, Debug)]
pub(super) struct Leaf {
    pub(super) spans: Vec<Span>,
    pub(super) next: u32,
    previous: u32,
    parent: u32,
}

#[derive(Clone, Debug)]
struct Inner {
    children: Vec<u32>,
    /// The visible size of each child, except for [`Path::pending`].
    sizes: Vec<Measure>,
    parent: u32,
}

#[derive(Clone, Debug)]
pub(super) struct Tree {
    leaves: Vec<Leaf>,
    inner: Vec<Inner>,
    /// An inner node, or leaf 0 if there is none.
    root: u32,
    /// The number of levels of inner nodes.
    height: u32,
    total: Measure,
    path: Path,
}

/// The path from the leaf that changed last to the root.
///
/// Successive edits are usually in one leaf. So its size changes are accumulated here, and applied to the inner nodes
/// only when another leaf changes.
#[derive(Clone, Debug)]
struct Path {
    leaf: u32,
    /// Each node, and the index of the child in it.
    steps: Vec<(u32, u32)>,
    /// The change of the leaf's visible size that has not been applied to the inner nodes yet.
    pending: Measure,
}

/// A span and the visible size of the text before it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cursor {
    pub(super) leaf: u32,
    pub(super) index: usize,
    pub(super) start: Measure,
}

impl Tree {
    pub(super) fn new() -> Self {
        let leaf = Leaf {
            spans: Vec::new(),
            next: NONE,
            previous: NONE,
            parent: NONE,
        };
        Self {
            leaves: vec![leaf],
            inner: Vec::new(),
            root: 0,
            height: 0,
            total: Measure::default(),
            path: Path {
                leaf: NONE,
                steps: Vec::new(),
                pending: Measure::default(),
            },
        }
    }

    /// Builds the inner nodes above finished leaves with these sizes, level by level.
    fn build_inner(&mut self, mut sizes: Vec<Measure>) {
        let mut level: Vec<u32> = (0..index(self.leaves.len())).collect();
        while level.len() > 1 {
            let mut parents = Vec::new();
            let mut parent_sizes = Vec::new();
            for (children, sizes) in level.chunks(INNER * 3 / 4).zip(sizes.chunks(INNER * 3 / 4)) {
                let node = index(self.inner.len());
                for child in children {
                    self.set_parent(*child, self.height, node);
                }
                self.inner.push(Inner {
                    children: children.into(),
                    sizes: sizes.into(),
                    parent: NONE,
                });
                parents.push(node);
                parent_sizes.push(
                    sizes
                        .iter()
                        .fold(Measure::default(), |sum, size| sum.plus(*size)),
                );
            }

            level = parents;
            sizes = parent_sizes;
            self.height += 1;
            self.root = level[0];
        }
    }

    #[inline]
    pub(super) fn leaf(&self, leaf: u32) -> &Leaf {
        &self.leaves[leaf as usize]
    }

    #[inline]
    pub(super) fn span(&self, leaf: u32, index: usize) -> &Span {
        &self.leaves[leaf as usize].spans[index]
    }

    /// The spans of a leaf. A change of their visible size must be recorded with [`Tree::resize`].
    #[inline]
    pub(super) fn spans_mut(&mut self, leaf: u32) -> &mut Vec<Span> {
        &mut self.leaves[leaf as usize].spans
    }

    /// The visible size of the text.
    pub(super) fn total(&self) -> Measure {
        self.total
    }

    /// All spans in order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Span> {
        self.leaves_in_order()
            .flat_map(|leaf| &self.leaf(leaf).spans)
    }

    pub(super) fn leaves_in_order(&self) -> impl Iterator<Item = u32> {
        core::iter::successors(Some(0), |leaf| {
            Some(self.leaf(*leaf).next).filter(|next| *next != NONE)
        })
    }

    /// The leaf and index of the span after the given one, or `None` at the end of the text.
    #[inline]
    pub(super) fn next_span(&self, leaf: u32, index: usize) -> Option<(u32, usize)> {
        if index + 1 < self.leaf(leaf).spans.len() {
            return Some((leaf, index + 1));
        }
        let next = self.leaf(leaf).next;
        // Only the first leaf of an empty sequence has no spans.
        (next != NONE).then_some((next, 0))
    }

    /// The leaf and index of the span before the given one, or `None` at the start of the text.
    pub(super) fn previous_span(&self, leaf: u32, index: usize) -> Option<(u32, usize)> {
        if index > 0 {
            return Some((leaf, index - 1));
        }
        let previous = self.leaf(leaf).previous;
        (previous != NONE).then(|| (previous, self.leaf(previous).spans.len() - 1))
    }

    /// Records that the visible size of a leaf changed by `gained`, which may be a wrapped negative.
    #[expect(
        clippy::inline_always,
        reason = "a size that is passed in memory is slow"
    )]
    #[inline(always)]
    pub(super) fn resize(&mut self, leaf: u32, gained: Measure) {
        self.total = self.total.plus(gained);
        if self.path.leaf != leaf {
            self.find_path(leaf);
        }
        self.path.pending = self.path.pending.plus(gained);
    }

    /// Applies the pending size change to the inner nodes, and clears the path.
    fn apply_pending(&mut self) {
        self.path.leaf = NONE;
        let pending = core::mem::take(&mut self.path.pending);
        for (node, slot) in self.path.steps.drain(..) {
            let size = &mut self.inner[node as usize].sizes[slot as usize];
            *size = size.plus(pending);
        }
    }

    /// The index of the child of `node` whose stored size does not include [`Path::pending`] yet, if there is such a
    /// child. `level` is the level of the children.
    #[inline]
    fn pending_child(&self, node: u32, level: usize) -> Option<usize> {
        self.path
            .steps
            .get(level)
            .filter(|step| step.0 == node)
            .map(|step| step.1 as usize)
    }

    /// Applies the pending change of the previous path, and records the path from `leaf` to the root.
    #[inline(never)]
    fn find_path(&mut self, leaf: u32) {
        self.apply_pending();
        self.path.leaf = leaf;
        let mut child = leaf;
        let mut node = self.leaf(leaf).parent;
        while node != NONE {
            let parent = &self.inner[node as usize];
            self.path.steps.push((node, index(parent.slot(child))));
            child = node;
            node = parent.parent;
        }
    }

    /// The span with the visible character before `offset`, which must be neither 0 nor beyond the end.
    pub(super) fn find(&self, unit: OffsetUnit, offset: usize) -> Cursor {
        if self.is_ascii() {
            let Cursor {
                leaf,
                index,
                start: Measure { chars, .. },
            } = self.search::<true>(OffsetUnit::Chars, offset);
            return Cursor {
                leaf,
                index,
                start: Measure::of_ascii(chars),
            };
        }
        self.search::<false>(unit, offset)
    }

    /// True if the visible text is ASCII, which is the usual case. Then its sizes in all units are equal.
    #[inline]
    pub(super) fn is_ascii(&self) -> bool {
        self.total.bytes == self.total.chars
    }

    /// The implementation of [`Tree::find`]. It sums only characters if `CHARS` is true.
    #[inline]
    fn search<const CHARS: bool>(&self, unit: OffsetUnit, offset: usize) -> Cursor {
        let sum = |start: Measure, size: Measure| {
            if CHARS {
                Measure {
                    chars: start.chars.wrapping_add(size.chars),
                    ..start
                }
            } else {
                start.plus(size)
            }
        };

        // Descend to the leaf that contains the offset.
        let mut start = Measure::default();
        let mut node = self.root;
        for level in (0..self.height as usize).rev() {
            let inner = &self.inner[node as usize];
            let pending_child = self.pending_child(node, level);
            let mut slot = 0;
            loop {
                let mut end = sum(start, inner.sizes[slot]);
                if pending_child == Some(slot) {
                    end = sum(end, self.path.pending);
                }
                if end.in_unit(unit) >= offset {
                    break;
                }
                start = end;
                slot += 1;
            }
            node = inner.children[slot];
        }

        // Find the span in that leaf.
        let mut index = 0;
        for span in &self.leaf(node).spans {
            let end = sum(start, span.visible_size());
            if end.in_unit(unit) >= offset {
                break;
            }
            start = end;
            index += 1;
        }
        Cursor {
            leaf: node,
            index,
            start,
        }
    }

    /// The visible size of the text before a span.
    pub(super) fn start_of(&self, leaf: u32, index: usize) -> Measure {
        let spans = &self.leaf(leaf).spans[..index];
        let mut start = spans.iter().fold(Measure::default(), |sum, span| {
            sum.plus(span.visible_size())
        });

        // Add the left siblings on the path to the root.
        let mut child = leaf;
        let mut node = self.leaf(leaf).parent;
        for level in 0..self.height as usize {
            let parent = &self.inner[node as usize];
            let slot = parent.slot(child);
            start = parent.sizes[..slot]
                .iter()
                .fold(start, |sum, size| sum.plus(*size));
            if self
                .pending_child(node, level)
                .is_some_and(|pending_child| pending_child < slot)
            {
                start = start.plus(self.path.pending);
            }
            child = node;
            node = parent.parent;
        }
        start
    }

    /// Compares the positions of two leaves in the sequence.
    pub(super) fn compare_leaves(&self, mut one: u32, mut other: u32) -> Ordering {
        if one == other {
            return Ordering::Equal;
        }

        // Climb from both leaves to their lowest common ancestor.
        let mut above_one = self.leaf(one).parent;
        let mut above_other = self.leaf(other).parent;
        while above_one != above_other {
            one = above_one;
            other = above_other;
            above_one = self.inner[one as usize].parent;
            above_other = self.inner[other as usize].parent;
        }
        let parent = &self.inner[above_one as usize];
        parent.slot(one).cmp(&parent.slot(other))
    }

    /// Inserts a span before the one at `index`, into a leaf that has room.
    #[inline]
    pub(super) fn insert(&mut self, leaf: u32, index: usize, span: Span) {
        self.leaves[leaf as usize].spans.insert(index, span);
        self.resize(leaf, span.visible_size());
    }

    /// Inserts two spans before the one at `index`, into a leaf that has room.
    pub(super) fn insert_two(&mut self, leaf: u32, index: usize, two: [Span; 2]) {
        let spans = &mut self.leaves[leaf as usize].spans;
        let count = spans.len();
        spans.extend_from_slice(&two);
        if index < count {
            spans.copy_within(index..count, index + 2);
            spans[index..index + 2].copy_from_slice(&two);
        }
        self.resize(leaf, two[0].visible_size().plus(two[1].visible_size()));
    }

    /// Moves the spans from `at` on to a new leaf right after `leaf`, and returns the new leaf.
    pub(super) fn split(&mut self, leaf: u32, at: usize) -> u32 {
        let new = index(self.leaves.len());
        self.apply_pending();

        let old = &mut self.leaves[leaf as usize];
        let mut spans = Vec::with_capacity(LEAF);
        spans.extend(old.spans.drain(at..));
        let moved = spans.iter().fold(Measure::default(), |sum, span| {
            sum.plus(span.visible_size())
        });

        let next = core::mem::replace(&mut old.next, new);
        let parent = old.parent;
        self.leaves.push(Leaf {
            spans,
            next,
            previous: leaf,
            parent,
        });
        if next != NONE {
            self.leaves[next as usize].previous = new;
        }

        self.adopt(leaf, new, moved, 0);
        new
    }

    /// Inserts `new` as the sibling after `old`, from which it has taken the size `moved`. Both are at
    /// `level`; leaves are at 0.
    fn adopt(&mut self, old: u32, new: u32, moved: Measure, level: u32) {
        let node = self.parent(old, level);
        if node == NONE {
            // `old` was the root, so the tree grows by one level.
            let root = index(self.inner.len());
            let sizes = vec![self.total.minus(moved), moved];
            self.inner.push(Inner {
                children: vec![old, new],
                sizes,
                parent: NONE,
            });
            self.set_parent(old, level, root);
            self.set_parent(new, level, root);
            self.root = root;
            self.height += 1;
            return;
        }

        self.set_parent(new, level, node);
        let inner = &mut self.inner[node as usize];
        let slot = inner.slot(old);
        inner.sizes[slot] = inner.sizes[slot].minus(moved);
        inner.children.insert(slot + 1, new);
        inner.sizes.insert(slot + 1, moved);

        if inner.children.len() > INNER {
            // Typing at the end leaves full nodes behind.
            let at = if slot + 2 == inner.children.len() {
                INNER
            } else {
                INNER / 2
            };
            self.split_inner(node, at, level + 1);
        }
    }

    /// Moves the children from `at` on to a new inner node right after `node`.
    fn split_inner(&mut self, node: u32, at: usize, level: u32) {
        let new = index(self.inner.len());
        let inner = &mut self.inner[node as usize];
        let children = inner.children.split_off(at);
        let sizes = inner.sizes.split_off(at);
        let parent = inner.parent;
        let moved = sizes
            .iter()
            .fold(Measure::default(), |sum, size| sum.plus(*size));

        for child in &children {
            self.set_parent(*child, level - 1, new);
        }
        self.inner.push(Inner {
            children,
            sizes,
            parent,
        });
        self.adopt(node, new, moved, level);
    }

    fn parent(&self, node: u32, level: u32) -> u32 {
        if level == 0 {
            self.leaf(node).parent
        } else {
            self.inner[node as usize].parent
        }
    }

    fn set_parent(&mut self, node: u32, level: u32, parent: u32) {
        if level == 0 {
            self.leaves[node as usize].parent = parent;
        } else {
            self.inner[node as usize].parent = parent;
        }
    }
}

/// Builds a tree from spans in order. Its leaves have some room for edits.
#[derive(Debug)]
pub(super) struct Builder {
    tree: Tree,
    /// The sizes of the leaves. The last leaf is not complete yet.
    sizes: Vec<Measure>,
}

impl Default for Builder {
    fn default() -> Self {
        Self {
            tree: Tree::new(),
            sizes: vec![Measure::default()],
        }
    }
}

impl Builder {
    /// Appends a span and returns its leaf.
    pub(super) fn push(&mut self, span: Span) -> u32 {
        let leaves = &mut self.tree.leaves;
        let mut last = leaves.len() - 1;
        if leaves[last].spans.len() == LEAF * 3 / 4 {
            self.sizes.push(Measure::default());
            last += 1;
            leaves[last - 1].next = index(last);
            let previous = index(last - 1);
            leaves.push(Leaf {
                spans: Vec::with_capacity(LEAF),
                next: NONE,
                previous,
                parent: NONE,
            });
        }

        leaves[last].spans.push(span);
        self.sizes[last] = self.sizes[last].plus(span.visible_size());
        self.tree.total = self.tree.total.plus(span.visible_size());
        index(last)
    }

    /// The last span. The caller must not change its visible size.
    pub(super) fn last_mut(&mut self) -> Option<&mut Span> {
        self.tree.leaves.last_mut()?.spans.last_mut()
    }

    pub(super) fn finish(mut self) -> Tree {
        self.tree.build_inner(self.sizes);
        self.tree
    }
}

impl Inner {
    /// The index of a child in this node.
    #[inline]
    fn slot(&self, child: u32) -> usize {
        self.children
            .iter()
            .position(|each| *each == child)
            .expect("a child is among its parent's children")
    }
}

/// Converts a number of nodes. Each leaf reserves room for `LEAF` spans, so 2^32 leaves would take terabytes.
#[expect(
    clippy::cast_possible_truncation,
    reason = "2^32 leaves do not fit in memory"
)]
fn index(count: usize) -> u32 {
    count as u32
}

#[cfg(test)]
mod tests;
