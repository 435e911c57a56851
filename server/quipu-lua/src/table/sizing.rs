//! The sizes of a table's array and hash part, and the length that follows from them.
//!
//! The rules are those of Lua 5.1. The language leaves the length of a list with holes undefined, but scripts
//! that were written for Redis rely on what they saw there.
//!
//! In `Parts`, `list` is the stored prefix of the array. The hash part has the `nodes`, with the numeric keys outside
//! the array, and the `entries`, with all other keys. `room` is the number of keys that it can take before a rehash.

use super::nodes::Node;
use super::parts::{Parts, array_position};
use crate::memory::Meter;
use crate::value::Value;

/// The base-2 logarithm of the largest array size that `rehash_scattered` chooses. A dense list can grow larger.
const MAX_BITS: usize = 26;

/// A histogram of the positive integer keys. Bucket `n` counts those above `2^(n-1)` and up to `2^n`.
#[derive(Default)]
struct KeyCounts([usize; MAX_BITS + 1]);

impl KeyCounts {
    /// Counts the key with the 0-based array position `at`, unless it is beyond the largest array.
    #[inline]
    fn add(&mut self, at: usize) {
        if let Some(count) = self.0.get_mut((usize::BITS - at.leading_zeros()) as usize) {
            *count += 1;
        }
    }

    /// Counts the keys from 1 to `length`.
    fn add_up_to(&mut self, length: usize) {
        for (bits, count) in self.0.iter_mut().enumerate() {
            *count += length.min(1 << bits).saturating_sub((1 << bits) / 2);
        }
    }

    /// Returns the largest array size that is more than half used, and the number of its keys.
    fn best_array(&self) -> (usize, usize) {
        let mut best = (0, 0);
        let mut total = 0;
        for (bits, count) in self.0.iter().enumerate() {
            total += count;
            if 2 * total > 1 << bits {
                best = (1 << bits, total);
            }
        }
        best
    }
}

/// Returns the size of an array or a hash part for this many keys: 0 or a power of two.
#[inline]
pub(super) const fn size_for(keys: usize) -> usize {
    if keys == 0 {
        0
    } else {
        keys.next_power_of_two()
    }
}

/// Returns the size of the array for a constructor with this many listed values. Lua keeps
/// only the four highest bits of the number, and rounds up.
#[inline]
pub(super) const fn constructor_array_size(items: usize) -> usize {
    if items < 16 {
        items
    } else {
        items.next_multiple_of(1 << (items.ilog2() - 3))
    }
}

impl Parts {
    /// Chooses new sizes for the present keys and one more. `number` is that key, if it is a number.
    #[inline]
    pub(super) fn rehash(&mut self, number: Option<f64>, meter: &Meter) {
        let appends = number.is_some_and(|number| array_position(number) == self.list.len());
        if self.has_holes || self.nodes.is_some() || number.is_some() && !appends {
            return self.rehash_scattered(number, meter);
        }

        // All numbers are in the list, and stay there.
        let others = self.live_entries();
        self.array_size = size_for(self.list.len() + usize::from(appends)) as u32;
        self.room = (size_for(others + usize::from(!appends)) - others) as u32;
    }

    /// The general case of [`rehash`](Self::rehash), for a table whose numeric keys are not exactly 1 to n.
    #[inline(never)]
    fn rehash_scattered(&mut self, number: Option<f64>, meter: &Meter) {
        let mut counts = KeyCounts::default();
        let mut keys = 0;
        if self.has_holes {
            meter.add_steps(self.list.len() / 2);
            for (at, _) in self
                .list
                .iter()
                .enumerate()
                .filter(|(_, value)| !value.is_nil())
            {
                counts.add(at);
                keys += 1;
            }
        } else {
            counts.add_up_to(self.list.len());
            keys += self.list.len();
        }
        for node in self.nodes().iter().filter(|node| !node.value.is_nil()) {
            counts.add(array_position(node.key));
            keys += 1;
        }
        counts.add(number.map_or(usize::MAX, array_position));

        let (array_size, in_array) = counts.best_array();
        let others = self.live_entries();
        let room = size_for(others + keys + 1 - in_array) - others;
        self.resize(array_size, room, meter);
    }

    /// Lengthens the array for a constructor. The hash part keeps its size.
    #[inline]
    pub(super) fn grow_array(&mut self, size: usize, meter: &Meter) {
        if self.nodes.is_none() {
            self.array_size = size as u32;
        } else {
            let used = self.nodes().iter().filter(|node| node.is_used()).count();
            self.resize(size, self.room as usize + used, meter);
        }
    }

    /// Sets the size of the array, and moves each numeric key to the part in which it now belongs. `room` is the free
    /// room of the hash part before any numeric key is added to it.
    fn resize(&mut self, array_size: usize, room: usize, meter: &Meter) {
        let nodes = self
            .nodes
            .take()
            .map_or_else(Vec::new, |nodes| nodes.into_vec());
        let overflow = self.list.split_off(array_size.min(self.list.len()));
        meter.add_steps(nodes.len() + overflow.len());
        if array_size < self.array_size as usize {
            self.list.shrink_to(array_size);
        }
        self.array_size = array_size as u32;
        self.room = room as u32;

        // The order of insertion decides the order of the nodes.
        for (index, value) in (array_size + 1..)
            .zip(overflow)
            .filter(|(_, value)| !value.is_nil())
        {
            self.add_node(index as f64, value, meter);
        }
        for Node { key, value, .. } in nodes.into_iter().rev().filter(|node| !node.value.is_nil()) {
            match array_position(key) {
                at if at < array_size => self.set_element(at, value, meter).discard(),
                _ => self.add_node(key, value, meter),
            }
        }

        if self.has_holes {
            while self.list.pop_if(|last| last.is_nil()).is_some() {}
            meter.add_steps(self.list.len() / 4);
            self.has_holes = self.list.iter().any(Value::is_nil);
        }
        self.report_size(meter);
    }

    /// Returns a border: an index with a value that is followed by `nil`, or 0.
    #[inline(never)]
    pub(super) fn border(&self, meter: &Meter) -> usize {
        let size = self.array_size as usize;
        let length = self.list.len();
        if length < size && !self.has_holes {
            return length;
        }

        let has_element = |index: usize| {
            self.list
                .get(index - 1)
                .is_some_and(|value| !value.is_nil())
        };
        if size > 0 && !has_element(size) {
            return bisect(0, size, has_element);
        }

        let has_value = |index: usize| !self.number(index as f64, meter).is_nil();
        let mut low = size;
        let mut high = size + 1;
        while has_value(high) {
            low = high;
            high *= 2;
            if high > i32::MAX as usize {
                // Only adversarial keys get here. Like Lua, fall back to a linear search.
                let length = (1..high).take_while(|index| has_value(*index)).count();
                meter.add_steps(length);
                return length;
            }
        }
        bisect(low, high, has_value)
    }
}

/// Finds a border between an index with a value, or 0, and one without.
fn bisect(mut low: usize, mut high: usize, has_value: impl Fn(usize) -> bool) -> usize {
    while high - low > 1 {
        let middle = usize::midpoint(low, high);
        if has_value(middle) {
            low = middle;
        } else {
            high = middle;
        }
    }
    low
}
