//! Tables: an array for the keys 1, 2, 3 …, and a hash part for all others.
//!
//! The sizes of both parts, the length, and the order of keys that are numbers follow Lua 5.1. Other keys come last,
//! in the order in which they were added. They have a secret hash function, so that clients cannot choose colliding
//! keys.
//!
//! An *element* is a value in the array, a *node* has any other numeric key, and an *entry* has a key that is not a
//! number. A *field* is an entry whose key is a string.
//!
//! A string remembers one index among the entries, its *cached position*. A lookup tries that index first.
//!
//! - `parts.rs`: the storage. `nodes.rs`: numeric keys outside the array. `sizing.rs`: the rehash and the length.

mod nodes;
mod parts;
mod sizing;

use std::cell::{Cell, RefCell};
use std::rc::Rc;

use crate::memory::Meter;
use crate::text::Text;
use crate::value::Value;
use parts::{Parts, array_position};
use sizing::{constructor_array_size, size_for};

/// A reference to a Lua table. Cloning it does not copy the content.
#[derive(Clone)]
pub struct Table(pub(crate) Rc<TableBody>);

pub(crate) struct TableBody {
    parts: RefCell<Parts>,
    /// True if programs cannot change the table.
    is_readonly: Cell<bool>,
    /// The number of the last collection that marked this table as reachable.
    pub(crate) mark_epoch: Cell<u32>,
    meter: Rc<Meter>,
}

/// The reason why a key is rejected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BadKey {
    Nil,
    Nan,
    /// The key that was passed to `next` is not in the table.
    Unknown,
}

impl BadKey {
    /// Lua's error message for a write with such a key.
    pub(crate) const fn write_error(self) -> &'static str {
        match self {
            Self::Nan => "table index is NaN",
            Self::Nil | Self::Unknown => "table index is nil",
        }
    }
}

impl Table {
    /// Creates an empty table, with memory for some elements and entries.
    pub(crate) fn new(list: usize, entries: usize, meter: &Rc<Meter>) -> Self {
        Self::with_sizes(list, entries, (0, 0), meter)
    }

    /// Creates the table for a constructor with `items` array items and `fields` other fields. `is_open` is true if all
    /// values of a call or of `...` follow the items.
    pub(crate) fn for_constructor(
        items: usize,
        is_open: bool,
        fields: usize,
        meter: &Rc<Meter>,
    ) -> Self {
        Self::with_sizes(
            items + usize::from(is_open),
            fields,
            (constructor_array_size(items), size_for(fields)),
            meter,
        )
    }

    /// Creates an empty table. `list` and `entries` are the capacities to allocate. `sizes` are the sizes that the
    /// array and the hash part have in C Lua.
    #[inline(always)]
    fn with_sizes(list: usize, entries: usize, sizes: (usize, usize), meter: &Rc<Meter>) -> Self {
        // This allocates first, so the body is written in place. `Rc::new` would copy it.
        let table = Rc::new_cyclic(|_| TableBody {
            parts: RefCell::new(Parts::new(list, entries, sizes, meter)),
            is_readonly: Cell::new(false),
            mark_epoch: Cell::new(0),
            meter: Rc::clone(meter),
        });
        meter.grow(size_of::<TableBody>());
        meter.add_table(&table);
        Self(table)
    }

    /// Returns the value of a key, or `nil`.
    pub fn get(&self, key: &Value) -> Value {
        self.0.parts.borrow().get(key, &self.0.meter).clone()
    }

    /// Returns the value of a key that is in the array or at its cached position. Returns `nil` for any other key, even
    /// if the table has it.
    #[inline(always)]
    pub(crate) fn get_fast(&self, key: &Value) -> Value {
        let parts = self.0.parts.borrow();
        match key {
            Value::Text(text) if let Some(at) = parts.hinted(text) => {
                parts.entries[at].1.clone_inline()
            }
            Value::Number(number)
                if let Some(value) = parts.list.get(array_position(number.get())) =>
            {
                value.clone_inline()
            }
            _ => Value::Nil,
        }
    }

    /// Returns a field of this table, following `__index` through at most `depth` tables. `index` is the name of
    /// that metamethod. Returns `None` if the lookup needs the slow path, such as a metamethod call.
    pub(crate) fn inherited(&self, key: &Text, index: &Text, depth: usize) -> Option<Value> {
        let parts = self.0.parts.borrow();
        match parts.field(key) {
            Value::Nil if let Some(meta) = &parts.meta => meta.inherited_through(key, index, depth),
            value => Some(value.clone()),
        }
    }

    /// Returns a field that values with this metatable [inherit](Self::inherited).
    #[inline(always)]
    pub(crate) fn inherited_through(
        &self,
        key: &Text,
        index: &Text,
        depth: usize,
    ) -> Option<Value> {
        self.0
            .parts
            .borrow()
            .field(index)
            .table()?
            .inherited(key, index, depth.checked_sub(1)?)
    }

    /// Returns the value of the string key with these bytes, or `nil`.
    pub fn get_text(&self, key: &[u8]) -> Value {
        self.0
            .parts
            .borrow()
            .field_by_bytes(key, &self.0.meter)
            .clone()
    }

    /// Interns a string in this table, which maps each string to itself. Returns the existing string, or
    /// adds a new one.
    pub(crate) fn intern(&self, bytes: &[u8]) -> Text {
        if let Value::Text(text) = self.get_text(bytes) {
            return text;
        }
        let text = Text::new(bytes, &self.0.meter);
        self.set(&text.clone().into(), text.clone().into());
        text
    }

    /// Returns the value at a 1-based index, or `nil`.
    pub fn get_index(&self, index: usize) -> Value {
        let parts = self.0.parts.borrow();
        match parts.list.get(index.wrapping_sub(1)) {
            Some(element) => element.clone(),
            None if parts.nodes.is_none() => Value::Nil,
            None => self.get(&Value::from_index(index)),
        }
    }

    /// Sets a value without metamethods, even in a read-only table. Does nothing if the key is `nil` or NaN.
    pub fn set(&self, key: &Value, value: Value) {
        let _ = self.try_set(key, value);
    }

    /// Replaces the value of a key that is in the array or at its cached position, unless the old or the new value is
    /// `nil`. Returns true if it did.
    #[inline(always)]
    pub(crate) fn replace_fast(&self, key: &Value, value: &Value) -> bool {
        let mut parts = self.0.parts.borrow_mut();
        let slot = match key {
            Value::Text(text) if let Some(at) = parts.hinted(text) => &mut parts.entries[at].1,
            Value::Number(number)
                if let at = array_position(number.get())
                    && at < parts.list.len() =>
            {
                &mut parts.list[at]
            }
            _ => return false,
        };
        if slot.is_nil() || value.is_nil() {
            return false;
        }
        let old = std::mem::replace(slot, value.clone_inline());
        drop(parts);
        old.discard();
        true
    }

    /// Like [`set`](Self::set), but fails if the key is `nil` or NaN.
    pub(crate) fn try_set(&self, key: &Value, value: Value) -> Result<(), BadKey> {
        let old = self.0.parts.borrow_mut().set(key, value, &self.0.meter)?;
        // The old value can hold this table, so it is dropped after the borrow.
        old.discard();
        Ok(())
    }

    /// Returns the length as Lua's `#` does: a border, which is an index with a value that is followed by
    /// `nil`.
    #[inline]
    pub fn len(&self) -> usize {
        let parts = self.0.parts.borrow();
        if parts.has_holes || parts.nodes.is_some() {
            parts.border(&self.0.meter)
        } else {
            parts.list.len()
        }
    }

    /// Returns true if the [length](Self::len) is 0. The table can still have other keys.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns true if the table has a key that is not a number.
    pub fn has_fields(&self) -> bool {
        self.0.parts.borrow().live_entries() > 0
    }

    /// Returns the key and value after `key`, or the first pair for `nil`, as Lua's `next` does. Returns two `nil`s at
    /// the end. Fails if `key` has no slot in the table. A key that was just removed still has one.
    pub(crate) fn next(&self, key: &Value) -> Result<(Value, Value), BadKey> {
        let parts = self.0.parts.borrow();
        let meter = &*self.0.meter;
        let mut slot = parts.slot_after(key, meter).ok_or(BadKey::Unknown)?;
        Ok(parts.next_from(&mut slot, meter))
    }

    /// Returns `index + 1` with its value, as the iterator of `ipairs` does, or two `nil`s if it has no value.
    #[inline]
    pub(crate) fn next_index(&self, index: f64) -> (Value, Value) {
        let key = Value::from(index + 1.0);
        let value = self.get(&key);
        if value.is_nil() {
            (Value::Nil, value)
        } else {
            (key, value)
        }
    }

    /// Passes the array's elements to a function, which must not use the table or leave holes.
    pub(crate) fn with_list<T>(&self, work: impl FnOnce(&mut [Value]) -> T) -> T {
        work(&mut self.0.parts.borrow_mut().list)
    }

    /// Returns the number of slots that [`entries`](Self::entries) visits. Removed entries can still have one.
    pub fn slots(&self) -> usize {
        self.0.parts.borrow().slots()
    }

    /// The fast path of `table.insert`: inserts at a 1-based index, and shifts the elements up to `last`. Returns
    /// false, and does nothing, unless `last` is the last element, `index` is in `1..=last`, and the array has room for
    /// one more.
    pub(crate) fn insert_at(&self, index: usize, last: usize, value: &Value) -> bool {
        let mut parts = self.0.parts.borrow_mut();
        let meter = &*self.0.meter;
        if !(1..=last).contains(&index)
            || last != parts.list.len()
            || last >= parts.array_size as usize
        {
            return false;
        }

        meter.spend_on_copy((last - index) * size_of::<Value>());
        parts.has_holes |= value.is_nil();
        parts.list.insert(index - 1, value.clone());
        parts.report_size(meter);
        true
    }

    /// The fast path of `table.remove`: removes the element at a 1-based index, and shifts the elements up to `last`.
    /// Returns `None`, and does nothing, unless `last` is the array's last element and `index` is in range.
    pub(crate) fn remove_at(&self, index: usize, last: usize) -> Option<Value> {
        let mut parts = self.0.parts.borrow_mut();
        if !(1..=last).contains(&index) || last != parts.list.len() {
            return None;
        }
        self.0
            .meter
            .spend_on_copy((last - index) * size_of::<Value>());
        Some(parts.list.remove(index - 1))
    }

    /// Moves the items of a constructor into the array, from the 1-based index `first` on.
    #[inline]
    pub(crate) fn extend(&self, first: usize, values: &mut [Value]) {
        let mut parts = self.0.parts.borrow_mut();
        let meter = &*self.0.meter;
        let last = first - 1 + values.len();
        if last > parts.array_size as usize {
            parts.grow_array(last, meter);
        }
        if last > parts.list.capacity() {
            let missing = last - parts.list.len();
            parts.reserve(missing, meter);
        }

        // No other table holds this one yet, so an old value can be dropped during the borrow.
        for (at, value) in (first - 1..).zip(values) {
            parts.set_element(at, value.take(), meter).discard();
        }
    }

    /// Returns all keys with their values.
    pub fn entries(&self) -> impl Iterator<Item = (Value, Value)> {
        let mut slot = 0;
        std::iter::from_fn(move || self.next_entry(&mut slot))
    }

    /// Returns the first entry at or after `slot`, and advances `slot` past it.
    pub(crate) fn next_entry(&self, slot: &mut usize) -> Option<(Value, Value)> {
        let (key, value) = self.0.parts.borrow().next_from(slot, &self.0.meter);
        (!key.is_nil()).then_some((key, value))
    }

    /// Appends an element, which must not be `nil`. The table must contain only elements that were added this way.
    #[inline]
    pub fn push(&self, value: Value) {
        let mut parts = self.0.parts.borrow_mut();
        debug_assert!(!value.is_nil() && parts.slots() == parts.list.len());
        if parts.list.len() == parts.array_size as usize {
            parts.array_size = size_for(parts.list.len() + 1) as u32;
        }
        parts.push(value, &self.0.meter);
    }

    /// Returns the metatable.
    pub fn meta(&self) -> Option<Self> {
        self.0.parts.borrow().meta.clone()
    }

    #[inline]
    pub(crate) fn has_meta(&self) -> bool {
        self.0.parts.borrow().meta.is_some()
    }

    /// Returns the field `name` of this table's metatable, or `nil`.
    pub(crate) fn metamethod(&self, name: &Text) -> Value {
        match &self.0.parts.borrow().meta {
            Some(meta) => meta.0.parts.borrow().field(name).clone(),
            None => Value::Nil,
        }
    }

    /// Sets or removes the metatable.
    pub fn set_meta(&self, meta: Option<Self>) {
        let old = std::mem::replace(&mut self.0.parts.borrow_mut().meta, meta);
        drop(old);
    }

    /// Returns true if programs cannot change the table.
    #[inline]
    pub fn is_readonly(&self) -> bool {
        self.0.is_readonly.get()
    }

    /// Prevents changes by programs.
    pub fn set_readonly(&self) {
        self.0.is_readonly.set(true);
    }
}

impl TableBody {
    /// Removes all content.
    pub(crate) fn clear(&self) {
        self.parts.take().release(&self.meter);
    }

    /// Calls `visit` for each value, each non-numeric key and the metatable. Counts the steps for that.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&Value)) {
        let parts = self.parts.borrow();
        self.meter.add_steps(parts.slots() - parts.list.len() / 2);
        parts.list.iter().for_each(&mut visit);
        parts.nodes().iter().for_each(|node| visit(&node.value));
        for (key, value) in &parts.entries {
            visit(key);
            visit(value);
        }
        if let Some(meta) = &parts.meta {
            visit(&Value::Table(meta.clone()));
        }
    }
}

impl Drop for TableBody {
    fn drop(&mut self) {
        self.parts.get_mut().release(&self.meter);
        self.meter.shrink(size_of::<Self>());
    }
}
