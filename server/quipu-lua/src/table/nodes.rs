//! The part of a table that holds the numeric keys outside its array.
//!
//! It is a chained scatter table with Brent's variation. Its hash function and its choice of free nodes are those of
//! Lua 5.1, because they decide the order of `pairs` and the moment of the next rehash. The hash function has no secret
//! seed, so clients can choose colliding keys. Each link that a search follows therefore counts as a step.

use crate::memory::Meter;
use crate::value::Value;

/// The end of a chain. No node has this position.
const END: u32 = u32::MAX;

pub(super) struct Nodes {
    all: Box<[Node]>,
    /// All nodes from this position on have had a key.
    free_end: usize,
    /// The divisor of hashes. It is odd, so that all bits of a key count.
    divisor: u32,
}

pub(super) struct Node {
    /// NaN until the node is used. A removed key stays, with the value `nil`.
    pub(super) key: f64,
    pub(super) value: Value,
    next: u32,
    /// With this link a node moves in constant time, so no choice of keys makes a rehash quadratic.
    previous: u32,
}

impl Node {
    const UNUSED: Self = Self {
        key: f64::NAN,
        value: Value::Nil,
        next: END,
        previous: END,
    };

    pub(super) const fn is_used(&self) -> bool {
        !self.key.is_nan()
    }
}

impl Nodes {
    /// Creates nodes for at least this many keys.
    pub(super) fn new(keys: usize) -> Self {
        let size = keys.next_power_of_two();
        let all = (0..size).map(|_| Node::UNUSED).collect();
        Self {
            all,
            free_end: size,
            divisor: (size as u32 - 1) | 1,
        }
    }

    /// Adds a key that is missing. Unless it [reuses](Self::can_reuse) a node, there must be an unused one. Returns
    /// true if the number of unused nodes has gone down.
    pub(super) fn insert(&mut self, key: f64, value: Value) -> bool {
        let mut at = self.main_position(key);
        let collides = !self.all[at].value.is_nil();
        let takes_unused = collides || !self.all[at].is_used();
        if collides {
            let free = self.take_free();
            if self.main_position(self.all[at].key) == at {
                // The new key becomes the second one of this chain.
                self.link(free as u32, self.all[at].next);
                self.link(at as u32, free as u32);
                at = free;
            } else {
                // The key of another chain moves to the free node.
                self.all.swap(at, free);
                self.link(self.all[free].previous, free as u32);
                self.link(free as u32, self.all[free].next);
            }
        }

        self.all[at].key = key;
        self.all[at].value.set(value);
        takes_unused
    }

    pub(super) fn value_mut(&mut self, at: usize) -> &mut Value {
        &mut self.all[at].value
    }

    pub(super) fn into_vec(self) -> Vec<Node> {
        self.all.into_vec()
    }

    /// Drops the values without a deep recursion.
    #[inline(never)]
    pub(super) fn release(self, meter: &Meter) {
        self.into_vec()
            .into_iter()
            .for_each(|node| meter.release(node.value));
    }

    pub(super) fn all(&self) -> &[Node] {
        &self.all
    }

    /// Returns the position of a key, which may have been removed.
    #[inline]
    pub(super) fn find(&self, key: f64, meter: &Meter) -> Option<usize> {
        let mut at = self.main_position(key);
        loop {
            let node = self.all.get(at)?;
            if node.key == key {
                return Some(at);
            }
            at = node.next as usize;
            meter.add_steps(1);
        }
    }

    /// Returns true if a new key would take the node of a removed one.
    #[inline]
    pub(super) fn can_reuse(&self, key: f64) -> bool {
        let node = &self.all[self.main_position(key)];
        node.value.is_nil() && node.is_used()
    }

    pub(super) fn bytes(&self) -> usize {
        size_of::<Self>() + size_of_val(&*self.all)
    }

    /// Returns the node at which the search for a key begins.
    #[inline]
    fn main_position(&self, key: f64) -> usize {
        // Adding 0.0 turns -0 into 0, so that both have the same hash.
        let bits = (key + 0.0).to_bits();
        ((bits as u32).wrapping_add((bits >> 32) as u32) % self.divisor) as usize
    }

    /// Returns the position of the last unused node, and moves `free_end` down to it.
    fn take_free(&mut self) -> usize {
        let free = self.all[..self.free_end]
            .iter()
            .rposition(|node| !node.is_used());
        debug_assert!(free.is_some(), "a full table is rehashed");
        self.free_end = free.unwrap_or(0);
        self.free_end
    }

    /// Makes one node follow another. Either may be [`END`].
    fn link(&mut self, first: u32, second: u32) {
        if let Some(node) = self.all.get_mut(first as usize) {
            node.next = second;
        }
        if let Some(node) = self.all.get_mut(second as usize) {
            node.previous = first;
        }
    }
}
