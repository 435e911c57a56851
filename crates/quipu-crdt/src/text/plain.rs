//! The simplest correct replicated text: two sets and a tree walk. [`Text`](super::Text) is tested against
//! it.
//!
//! The state is that of Fugue: a set of inserted characters, each with its position in the tree, and a set
//! of deleted ids. A join is the union. The text is computed anew for every request. Each character is a
//! left or right child of its parent, and the text is the walk *left children, the character, right
//! children*. Left siblings are in id order. Right siblings are in the reverse order of their right origins,
//! then in id order (`FugueMax`). A character whose parent or right origin is not known yet is not part of
//! the walk.
//!
//! *Cost:* an edit or a read of n characters takes O(d · n log n) for a tree of depth d, which is n for text
//! typed in order. It is slow, but simple enough to check by reading.
//!
//! *Left out:* runs, an index, an encoding, offsets other than characters.
//!
//! *Source:* Weidner, Gentle and Kleppmann, *The Art of the Fugue*, 2023, algorithm 1 with section 5.

// The functions are `#[inline]`, so that only programs that use this type compile its maps and sorts.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Range;

use crate::{Dot, Lattice, Overflow, ReplicaId, VersionVector};

/// A replicated text that is simple and slow.
///
/// ```
/// use quipu_crdt::text::plain::Plain;
/// use quipu_crdt::{Lattice, fresh_replica_id};
///
/// let [alice, bob] = ["alice", "bob"].map(|name| fresh_replica_id!(name));
/// let mut at_alice = Plain::default();
/// let mut at_bob = at_alice.insert(alice, 0, "ac")?;
/// let delta = at_bob.insert(bob, 1, "b")?;
/// at_alice.join(&delta);
/// assert_eq!(at_alice.to_text(), "abc");
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plain {
    inserted: BTreeMap<Dot, Node>,
    deleted: BTreeSet<Dot>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Node {
    char: char,
    /// `None` is the root, which is at the beginning and has only right children.
    parent: Option<Dot>,
    side: Side,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Left,
    /// With the right origin; `None` is the end of the text.
    Right(Option<Dot>),
}

impl Plain {
    /// Inserts after `index` visible characters, or at the end if there are fewer, and returns the delta.
    ///
    /// # Errors
    /// [`Overflow`] if the replica has inserted 2^64 - 1 characters; then nothing is changed.
    #[inline]
    pub fn insert(
        &mut self,
        replica: ReplicaId,
        index: usize,
        text: &str,
    ) -> Result<Self, Overflow> {
        // The origins: the visible character before the index, and the next character, deleted or not.
        let order = self.order();
        let visible = |dot: &&Dot| !self.deleted.contains(dot);
        let left = order.iter().filter(visible).take(index).last().copied();
        let after = left.map_or(0, |left| {
            order.iter().take_while(|dot| **dot != left).count() + 1
        });
        let right = order.get(after).copied();

        // The first character is a right child of `left`, unless `left` has one. Then it is a left child of `right`.
        let is_right_child = |dot: &Dot| {
            let node = &self.inserted[dot];
            node.parent == left && node.side != Side::Left
        };
        let (mut parent, mut side) = if order.iter().any(is_right_child) {
            (right, Side::Left)
        } else {
            (left, Side::Right(right))
        };

        // Numbering continues after the highest number of this replica that is known.
        let highest = |dots: &mut dyn Iterator<Item = &Dot>| {
            dots.filter(|dot| dot.replica == replica)
                .map(|dot| dot.counter.get())
                .max()
        };
        let last = highest(&mut self.inserted.keys())
            .max(highest(&mut self.deleted.iter()))
            .unwrap_or(0);
        let mut numbers = VersionVector::default();
        if let Some(counter) = core::num::NonZeroU64::new(last) {
            numbers = VersionVector::up_to(Dot::new(replica, counter));
        }

        // Each further character is a right child of the one before it.
        let mut delta = Self::default();
        for char in text.chars() {
            let dot = numbers.next_dot(replica)?;
            delta.inserted.insert(dot, Node { char, parent, side });
            parent = Some(dot);
            side = Side::Right(right);
        }

        self.join(&delta);
        Ok(delta)
    }

    /// Deletes the visible characters in the range, as far as there are any, and returns the delta.
    #[inline]
    pub fn delete(&mut self, range: Range<usize>) -> Self {
        let visible = self
            .order()
            .into_iter()
            .filter(|dot| !self.deleted.contains(dot));
        let deleted = visible.skip(range.start).take(range.len()).collect();
        let delta = Self {
            inserted: BTreeMap::new(),
            deleted,
        };
        self.join(&delta);
        delta
    }

    /// The visible text.
    #[inline]
    pub fn to_text(&self) -> String {
        let visible = self
            .order()
            .into_iter()
            .filter(|dot| !self.deleted.contains(dot));
        visible.map(|dot| self.inserted[&dot].char).collect()
    }

    /// All characters that have a position, including deleted ones, in order.
    ///
    /// The walk goes backwards. So the right origins of siblings are visited before the siblings, and can be
    /// compared.
    #[inline]
    fn order(&self) -> Vec<Dot> {
        let mut children: BTreeMap<Option<Dot>, Vec<Dot>> = BTreeMap::new();
        for dot in self.placed() {
            children
                .entry(self.inserted[&dot].parent)
                .or_default()
                .push(dot);
        }

        let mut backwards: Vec<Dot> = Vec::new();
        let mut passed: BTreeMap<Dot, usize> = BTreeMap::new();
        // A node is popped twice: first to push its children, then, with `true`, to be visited itself.
        let mut stack = Vec::from([(None, false)]);
        while let Some((node, its_turn)) = stack.pop() {
            if its_turn && let Some(dot) = node {
                passed.insert(dot, backwards.len() + 1);
                backwards.push(dot);
                continue;
            }

            let mut left = Vec::new();
            let mut right = Vec::new();
            for child in children.get(&node).into_iter().flatten() {
                match self.inserted[child].side {
                    Side::Left => left.push(*child),
                    // The end of the text comes before everything else in this direction.
                    Side::Right(origin) => {
                        let passed = origin.and_then(|origin| passed.get(&origin)).copied();
                        right.push((passed.unwrap_or(0), *child));
                    }
                }
            }

            left.sort_unstable();
            right.sort_unstable();
            stack.extend(left.into_iter().map(|child| (Some(child), false)));
            if node.is_some() {
                stack.push((node, true));
            }
            stack.extend(right.into_iter().map(|(_, child)| (Some(child), false)));
        }

        backwards.reverse();
        backwards
    }

    /// The characters whose parent and right origin are known, and have positions themselves.
    #[inline]
    fn placed(&self) -> BTreeSet<Dot> {
        let mut placed = BTreeSet::new();
        let mut grows = true;
        while grows {
            let is_there = |origin: &Option<Dot>| origin.is_none_or(|dot| placed.contains(&dot));
            let next: Vec<Dot> = self
                .inserted
                .iter()
                .filter(|(dot, node)| {
                    let right = if let Side::Right(origin) = node.side {
                        origin
                    } else {
                        None
                    };
                    !placed.contains(*dot) && is_there(&node.parent) && is_there(&right)
                })
                .map(|(dot, _)| *dot)
                .collect();
            grows = !next.is_empty();
            placed.extend(next);
        }
        placed
    }
}

impl Lattice for Plain {
    #[inline]
    fn join(&mut self, other: &Self) {
        for (dot, node) in &other.inserted {
            self.inserted.entry(*dot).or_insert_with(|| node.clone());
        }
        self.deleted.extend(&other.deleted);
    }

    #[inline]
    fn includes(&self, other: &Self) -> bool {
        other
            .inserted
            .keys()
            .all(|dot| self.inserted.contains_key(dot))
            && self.deleted.is_superset(&other.deleted)
    }

    #[inline]
    fn difference(&self, known: &Self) -> Self {
        let unknown = self
            .inserted
            .iter()
            .filter(|(dot, _)| !known.inserted.contains_key(dot));
        Self {
            inserted: unknown.map(|(dot, node)| (*dot, node.clone())).collect(),
            deleted: self.deleted.difference(&known.deleted).copied().collect(),
        }
    }
}
