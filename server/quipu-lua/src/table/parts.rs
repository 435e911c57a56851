//! The content of a table: reading, writing and iteration, without metamethods.
//!
//! An *element* is a value in the array, a *node* has any other numeric key, and an *entry* has a key that is not a
//! number. A string's *hint* is its cached position among the entries. The [`Meter`] counts memory and steps.

use std::hash::BuildHasher;
use std::rc::Rc;

use hashbrown::HashTable;

use super::nodes::{Node, Nodes};
use super::{BadKey, Table};
use crate::memory::Meter;
use crate::number::ROUNDER;
use crate::text::Text;
use crate::value::Value;

/// Maximum number of entries that are searched linearly, without an index.
const MAX_LINEAR_ENTRIES: usize = 8;

/// The storage of a table.
#[derive(Default)]
pub(super) struct Parts {
    /// The stored prefix of the array. The elements after it, up to `array_size`, are `nil`.
    pub(super) list: Vec<Value>,
    /// The keys from 1 to this one belong in the array.
    pub(super) array_size: u32,
    /// True if `list` may contain `nil`.
    pub(super) has_holes: bool,
    /// The numeric keys outside the array.
    pub(super) nodes: Option<Box<Nodes>>,
    /// The non-numeric keys with their values, in insertion order. A removed key stays for a while with the value
    /// `nil`, so that `next` can continue from it.
    pub(super) entries: Vec<(Value, Value)>,
    /// The number of entries whose value is `nil`.
    removed: u32,
    /// A hash index into `entries`, once there are more than [`MAX_LINEAR_ENTRIES`].
    index: Option<Box<HashTable<u32>>>,
    /// A Bloom filter with the [`filter_bit`] of each key that is a string. Most searches for a missing one end here.
    filter: u32,
    /// The number of keys that nodes and entries can take together before the next rehash.
    pub(super) room: u32,
    pub(super) meta: Option<Table>,
    /// The bytes that were reported to the meter.
    size: usize,
}

impl Parts {
    /// Creates empty parts. `list` and `entries` are the capacities to allocate. `array` and `hash` are the sizes that
    /// the array and the hash part have in C Lua.
    #[inline(always)]
    pub(super) fn new(
        list: usize,
        entries: usize,
        (array, hash): (usize, usize),
        meter: &Meter,
    ) -> Self {
        let size = list * size_of::<Value>() + entries * size_of::<(Value, Value)>();
        meter.grow(size);
        Self {
            list: Vec::with_capacity(list),
            array_size: array as u32,
            has_holes: false,
            nodes: None,
            entries: Vec::with_capacity(entries),
            removed: 0,
            index: None,
            filter: 0,
            room: hash as u32,
            meta: None,
            size,
        }
    }

    /// Recomputes the allocated bytes, and reports the difference to the meter.
    #[inline]
    pub(super) fn report_size(&mut self, meter: &Meter) {
        let size = self.list.capacity() * size_of::<Value>()
            + self.entries.capacity() * size_of::<(Value, Value)>()
            + self.nodes.as_ref().map_or(0, |nodes| nodes.bytes())
            + self.index.as_ref().map_or(0, |index| {
                5 * index.capacity() + size_of::<HashTable<u32>>()
            });
        if size > self.size {
            meter.grow(size - self.size);
        } else {
            meter.shrink(self.size - size);
        }
        self.size = size;
    }

    /// Drops the values and the metatable, before the parts themselves are dropped.
    #[inline]
    pub(super) fn release(&mut self, meter: &Meter) {
        meter.shrink(self.size);
        while let Some(value) = self.list.pop() {
            meter.release(value);
        }
        if let Some(nodes) = self.nodes.take() {
            nodes.release(meter);
        }
        while let Some((key, value)) = self.entries.pop() {
            meter.release(key);
            meter.release(value);
        }
        meter.release(self.meta.take().map_or(Value::Nil, Value::Table));
    }

    /// Sets the value of a key, and returns the old one.
    #[inline]
    pub(super) fn set(
        &mut self,
        key: &Value,
        value: Value,
        meter: &Meter,
    ) -> Result<Value, BadKey> {
        match key {
            Value::Number(number) => match array_position(number.get()) {
                at if at < self.array_size as usize => Ok(self.set_element(at, value, meter)),
                _ if number.get().is_nan() => Err(BadKey::Nan),
                _ => Ok(self.set_outside(number.get(), value, meter)),
            },
            Value::Nil => Err(BadKey::Nil),
            _ => Ok(self.set_entry(key, value, meter)),
        }
    }

    /// Sets an element of the array by its position from 0, and returns the old value.
    #[inline(always)]
    pub(super) fn set_element(&mut self, at: usize, value: Value, meter: &Meter) -> Value {
        if at == self.list.len() && !value.is_nil() {
            self.push(value, meter);
            return Value::Nil;
        }
        self.change_element(at, value, meter)
    }

    /// The slow path of [`set_element`](Self::set_element): everything but appending a value.
    #[inline(never)]
    fn change_element(&mut self, at: usize, value: Value, meter: &Meter) -> Value {
        if value.is_nil() && at + 1 >= self.list.len() {
            return if at < self.list.len() {
                self.list.pop().unwrap_or_default()
            } else {
                Value::Nil
            };
        }

        self.has_holes |= value.is_nil();
        if at >= self.list.len() {
            meter.add_steps((at - self.list.len()) / 4);
            self.list.resize_with(at + 1, Value::default);
            self.has_holes = true;
            self.report_size(meter);
        }
        std::mem::replace(&mut self.list[at], value)
    }

    /// Adds a value to the list. The array must have room for it.
    #[inline(always)]
    pub(super) fn push(&mut self, value: Value, meter: &Meter) {
        if self.list.len() == self.list.capacity() {
            self.reserve(1, meter);
        }
        self.list.push(value);
    }

    /// Makes room for more elements in the list.
    #[inline(never)]
    pub(super) fn reserve(&mut self, elements: usize, meter: &Meter) {
        self.list.reserve(elements);
        self.report_size(meter);
    }

    /// Sets the value of a numeric key outside the array, and returns the old one. As in Lua, even `nil` adds the key.
    /// A rehash can move the key into the array.
    #[inline]
    fn set_outside(&mut self, key: f64, value: Value, meter: &Meter) -> Value {
        if let Some(nodes) = &mut self.nodes {
            if let Some(at) = nodes.find(key, meter) {
                return std::mem::replace(nodes.value_mut(at), value);
            }
            if self.room > 0 || nodes.can_reuse(key) {
                self.room -= u32::from(nodes.insert(key, value));
                return Value::Nil;
            }
        }

        if self.room == 0 {
            self.rehash(Some(key), meter);
        }
        match array_position(key) {
            at if at < self.array_size as usize => self.set_element(at, value, meter).discard(),
            _ => self.add_node(key, value, meter),
        }
        Value::Nil
    }

    /// Adds a numeric key that is missing and does not belong in the array. `room` must not be 0.
    #[inline]
    pub(super) fn add_node(&mut self, key: f64, value: Value, meter: &Meter) {
        if self.nodes.is_none() {
            self.nodes = Some(Box::new(Nodes::new(self.room as usize)));
            self.report_size(meter);
        }
        if let Some(nodes) = &mut self.nodes {
            self.room -= u32::from(nodes.insert(key, value));
        }
    }

    /// Sets the value of a key that is not a number, and returns the old one.
    #[inline]
    fn set_entry(&mut self, key: &Value, value: Value, meter: &Meter) -> Value {
        if let Some(at) = self.find(key, meter) {
            self.removed += u32::from(value.is_nil());
            let old = std::mem::replace(&mut self.entries[at].1, value);
            self.removed -= u32::from(old.is_nil());
            return old;
        }
        if !value.is_nil() {
            self.add_entry(key, value, meter);
        }
        Value::Nil
    }

    /// Adds a key that is missing. When `entries` is full, it is compacted if more than a quarter of its keys are
    /// removed, and grows otherwise.
    #[inline]
    fn add_entry(&mut self, key: &Value, value: Value, meter: &Meter) {
        if self.room == 0 {
            self.rehash(None, meter);
        }
        self.room -= 1;

        if self.entries.len() == self.entries.capacity() {
            if 4 * self.removed as usize > self.entries.len() {
                self.entries.retain(|(_, value)| !value.is_nil());
                self.removed = 0;
            } else {
                self.entries.reserve(1);
            }
            self.index = None;
            self.report_size(meter);
        }

        if let Value::Text(text) = key {
            text.set_hint(self.entries.len());
            self.filter |= filter_bit(text);
        }
        self.entries.push((key.clone(), value));
        if self.entries.len() > MAX_LINEAR_ENTRIES {
            self.extend_index(meter);
        }
    }

    /// Builds the index if there is none, and adds the entries that it lacks.
    fn extend_index(&mut self, meter: &Meter) {
        if self.index.is_none() {
            self.index = Some(Box::new(HashTable::with_capacity(self.entries.capacity())));
            self.report_size(meter);
        }

        let Self {
            index: Some(index),
            entries,
            ..
        } = self
        else {
            return;
        };
        let hash_at = |at: &u32| hash(&entries[*at as usize].0, meter);
        for at in index.len() as u32..entries.len() as u32 {
            index.insert_unique(hash_at(&at), at, hash_at);
        }
    }

    #[inline]
    pub(super) fn nodes(&self) -> &[Node] {
        self.nodes.as_ref().map_or(&[], |nodes| nodes.all())
    }

    /// Returns the number of entries with a value.
    #[inline]
    pub(super) const fn live_entries(&self) -> usize {
        self.entries.len() - self.removed as usize
    }

    #[inline(always)]
    pub(super) fn get(&self, key: &Value, meter: &Meter) -> &Value {
        match key {
            Value::Number(number) => self.number(number.get(), meter),
            _ => self
                .find(key, meter)
                .map_or(&Value::Nil, |at| &self.entries[at].1),
        }
    }

    /// Returns the value of a key that is a number.
    #[inline(always)]
    pub(super) fn number(&self, key: f64, meter: &Meter) -> &Value {
        match (self.list.get(array_position(key)), &self.nodes) {
            (Some(element), _) => element,
            (None, Some(nodes)) => nodes
                .find(key, meter)
                .map_or(&Value::Nil, |at| &nodes.all()[at].value),
            (None, None) => &Value::Nil,
        }
    }

    /// Returns the value of a string key, or `nil`.
    #[inline(always)]
    pub(super) fn field(&self, key: &Text) -> &Value {
        if let Some(at) = self.find_text(key) {
            &self.entries[at].1
        } else {
            &Value::Nil
        }
    }

    /// Returns the value of the string key with these bytes, or `nil`.
    pub(super) fn field_by_bytes(&self, key: &[u8], meter: &Meter) -> &Value {
        let is_key = |stored: &Value| matches!(stored, Value::Text(text) if text.has_bytes(key));
        self.position_of(|| spread(meter.hash_text(key)), is_key)
            .map_or(&Value::Nil, |at| &self.entries[at].1)
    }

    /// Returns the entry at the key's cached position (its hint), if that entry has the same string object
    /// as its key.
    #[inline]
    pub(super) fn hinted(&self, key: &Text) -> Option<usize> {
        let at = key.hint();
        matches!(self.entries.get(at), Some((Value::Text(stored), _)) if stored.ptr_eq(key))
            .then_some(at)
    }

    /// Returns the position in `entries` of a non-numeric key, which may have been removed.
    #[inline(always)]
    fn find(&self, key: &Value, meter: &Meter) -> Option<usize> {
        match key {
            Value::Text(text) => self.find_text(text),
            _ => self.search_other(key, meter),
        }
    }

    #[inline(always)]
    fn find_text(&self, key: &Text) -> Option<usize> {
        match self.hinted(key) {
            None if self.filter & filter_bit(key) != 0 => self.search_text(key),
            found => found,
        }
    }

    /// Searches for a string key without its hint, and updates the hint.
    fn search_text(&self, key: &Text) -> Option<usize> {
        let hash = key.hash();
        let is_key = |stored: &Value| matches!(stored, Value::Text(text) if text.hash() == hash && text.raw_eq(key));
        self.position_of(|| spread(hash), is_key)
            .inspect(|at| key.set_hint(*at))
    }

    #[inline(never)]
    fn search_other(&self, key: &Value, meter: &Meter) -> Option<usize> {
        self.position_of(|| hash(key, meter), |stored| stored.raw_eq(key))
    }

    /// Returns the position of the entry whose key satisfies `is_key`. `hash` is called only if there is an index.
    #[inline]
    fn position_of(
        &self,
        hash: impl Fn() -> u64,
        is_key: impl Fn(&Value) -> bool,
    ) -> Option<usize> {
        match &self.index {
            Some(index) => index
                .find(hash(), |at| is_key(&self.entries[*at as usize].0))
                .map(|at| *at as usize),
            None => self.entries.iter().position(|(stored, _)| is_key(stored)),
        }
    }

    /// Returns the number of slots: those of the list, then the nodes, then the entries.
    pub(super) fn slots(&self) -> usize {
        self.list.len() + self.nodes().len() + self.entries.len()
    }

    /// Returns the slot at which an iteration continues after a key, which may have been removed. Returns `None` if the
    /// table does not know the key.
    #[inline]
    pub(super) fn slot_after(&self, key: &Value, meter: &Meter) -> Option<usize> {
        let list = self.list.len();
        Some(match key {
            Value::Nil => 0,
            Value::Number(number) => match array_position(number.get()) {
                at if at < self.array_size as usize => list.min(at + 1),
                _ => list + self.nodes.as_ref()?.find(number.get(), meter)? + 1,
            },
            _ => list + self.nodes().len() + self.find(key, meter)? + 1,
        })
    }

    /// Returns the first key and value at or after `slot`, and advances `slot` past them. Returns two `nil`s at the
    /// end.
    #[inline(always)]
    pub(super) fn next_from(&self, slot: &mut usize, meter: &Meter) -> (Value, Value) {
        let mut at = *slot;
        let mut end = self.list.len();
        let found = 'search: {
            while let Some(value) = self.list.get(at) {
                at += 1;
                if !value.is_nil() {
                    break 'search (Value::from_index(at), value.clone());
                }
            }

            if let Some(nodes) = &self.nodes {
                while let Some(Node { key, value, .. }) = nodes.all().get(at - end) {
                    at += 1;
                    if !value.is_nil() {
                        break 'search ((*key).into(), value.clone());
                    }
                }
                end += nodes.all().len();
            }

            while let Some((key, value)) = self.entries.get(at - end) {
                at += 1;
                if !value.is_nil() {
                    if let Value::Text(text) = key {
                        // `next` looks for this key.
                        text.set_hint(at - end - 1);
                    }
                    break 'search (key.clone(), value.clone());
                }
            }
            (Value::Nil, Value::Nil)
        };

        meter.add_steps(1 + (at - *slot) / 4);
        *slot = at;
        found
    }
}

/// Returns the 0-based array position of a key. If the key is not a positive 32-bit integer, returns a position beyond
/// any array.
#[inline]
pub(super) fn array_position(number: f64) -> usize {
    // A cast would also handle overflow and NaN, in several more instructions.
    let index = (number + ROUNDER).to_bits() as u32;
    if f64::from(index) == number {
        (index as usize).wrapping_sub(1)
    } else {
        usize::MAX
    }
}

/// Returns the bit of a key in the filter of a table.
#[inline]
fn filter_bit(key: &Text) -> u32 {
    1 << (key.hash() % u32::BITS)
}

/// Returns the hash of a non-numeric key. Objects other than strings are hashed by address.
#[inline]
fn hash(key: &Value, meter: &Meter) -> u64 {
    let number = match key {
        Value::Text(text) => return spread(text.hash()),
        Value::Table(table) => Rc::as_ptr(&table.0) as usize as u64,
        Value::Function(closure) => Rc::as_ptr(closure) as usize as u64,
        Value::Native(native) => std::ptr::from_ref(*native) as usize as u64,
        Value::Thread(thread) => Rc::as_ptr(thread) as usize as u64,
        other => other.is_true().into(),
    };
    meter.hasher.hash_one(number)
}

/// Widens the hash of a string to 64 bits, because `hashbrown` uses both the highest and the lowest bits.
#[inline]
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}
