//! Tables: a list for the keys 1, 2, 3 …, and entries in the order in which they were added.

use std::cell::{Cell, RefCell};
use std::hash::BuildHasher;
use std::rc::Rc;

use hashbrown::HashTable;

use crate::memory::Meter;
use crate::number::ROUNDER;
use crate::text::Text;
use crate::value::Value;

/// Most entries that are searched one after the other.
const FEW: usize = 8;

/// The bit of a table's filter for all keys that are not texts.
const OTHER_KEYS: u64 = 1;

/// A table.
#[derive(Clone)]
pub struct Table(pub(crate) Rc<TableBody>);

pub(crate) struct TableBody {
    parts: RefCell<Parts>,
    /// True if programs cannot change the table.
    is_fixed: Cell<bool>,
    /// The latest collection that has reached the table.
    pub(crate) round: Cell<u32>,
    meter: Rc<Meter>,
}

#[derive(Default)]
struct Parts {
    list: Vec<Value>,
    entries: Vec<(Value, Value)>,
    /// The positions of entries by their keys, once there are more than a few.
    index: Option<Box<HashTable<u32>>>,
    /// A Bloom filter with the [`filter_bit`] of each entry's key. Most searches for a missing key end here.
    filter: u64,
    meta: Option<Table>,
    /// The bytes that were reported to the meter.
    size: usize,
}

/// A key that a table cannot have, or does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BadKey {
    Nil,
    NotANumber,
    Unknown,
}

impl Table {
    pub(crate) fn new(list: usize, entries: usize, meter: &Rc<Meter>) -> Self {
        let parts = Parts {
            list: Vec::with_capacity(list),
            entries: Vec::with_capacity(entries),
            index: None,
            filter: 0,
            meta: None,
            size: 0,
        };
        let table = Rc::new(TableBody {
            parts: RefCell::new(parts),
            is_fixed: Cell::new(false),
            round: Cell::new(0),
            meter: Rc::clone(meter),
        });
        meter.grow(size_of::<TableBody>());
        table.parts.borrow_mut().measure(meter);
        meter.add_table(&table);
        Self(table)
    }

    /// Returns the value of a key, or `nil`.
    pub fn get(&self, key: &Value) -> Value {
        self.0.parts.borrow().get(key, &self.0.meter).clone()
    }

    /// Returns the value of a key if that needs no search, and `nil` otherwise.
    #[inline(always)]
    pub(crate) fn get_directly(&self, key: &Value) -> Value {
        let parts = self.0.parts.borrow();
        match key {
            Value::Text(text) if let Some(at) = parts.hinted(text) => parts.entries[at].1.clone_inline(),
            Value::Number(number) if let Some(value) = parts.list.get(position(number.get())) => {
                value.clone_inline()
            }
            _ => Value::Nil,
        }
    }

    /// Returns a field of this table, or of the first few that it inherits from through the metamethod
    /// `index`. `None` if more is needed, such as a call.
    pub(crate) fn inherited(&self, key: &Text, index: &Text, depth: usize) -> Option<Value> {
        let parts = self.0.parts.borrow();
        match parts.field(key) {
            Value::Nil if let Some(meta) = &parts.meta => meta.inherited_through(key, index, depth),
            value => Some(value.clone()),
        }
    }

    /// Returns a field that values with this metatable [inherit](Self::inherited).
    #[inline(always)]
    pub(crate) fn inherited_through(&self, key: &Text, index: &Text, depth: usize) -> Option<Value> {
        self.0.parts.borrow().field(index).table()?.inherited(key, index, depth.checked_sub(1)?)
    }

    /// Returns the value of a text, or `nil`.
    pub fn get_text(&self, key: &[u8]) -> Value {
        let parts = self.0.parts.borrow();
        let is_key = |known: &Value| matches!(known, Value::Text(text) if text.has_bytes(key));
        let found = parts.position_of(|| spread(self.0.meter.hash_text(key)), is_key);
        found.map_or(Value::Nil, |at| parts.entries[at].1.clone())
    }

    /// Returns the text with these bytes from a table in which texts are their own keys. Adds it if it is
    /// new.
    pub(crate) fn intern(&self, bytes: &[u8]) -> Text {
        if let Value::Text(text) = self.get_text(bytes) {
            return text;
        }
        let text = Text::new(bytes, &self.0.meter);
        self.set(&text.clone().into(), text.clone().into());
        text
    }

    /// Returns the value at an index from 1, or `nil`.
    pub fn get_index(&self, index: usize) -> Value {
        let parts = self.0.parts.borrow();
        match parts.list.get(index.wrapping_sub(1)) {
            Some(element) => element.clone(),
            None if parts.entries.is_empty() => Value::Nil,
            None => self.get(&Value::from_index(index)),
        }
    }

    /// Sets a value without metamethods, even in a table that programs cannot change. Keys that are `nil` or not a number
    /// are ignored.
    pub fn set(&self, key: &Value, value: Value) {
        let _ = self.try_set(key, value);
    }

    /// Replaces the value of a key if that needs no search, and the old value is not `nil`. Returns false
    /// otherwise.
    #[inline(always)]
    pub(crate) fn replace_directly(&self, key: &Value, value: &Value) -> bool {
        let mut parts = self.0.parts.borrow_mut();
        let slot = match key {
            Value::Text(text) if let Some(at) = parts.hinted(text) => &mut parts.entries[at].1,
            Value::Number(number)
                if let at = position(number.get())
                    && at < parts.list.len() =>
            {
                &mut parts.list[at]
            }
            _ => return false,
        };
        if slot.is_nil() {
            return false;
        }
        let old = std::mem::replace(slot, value.clone_inline());
        drop(parts);
        old.discard();
        true
    }

    /// Sets a value without metamethods.
    pub(crate) fn try_set(&self, key: &Value, value: Value) -> Result<(), BadKey> {
        let (mut parts, meter) = (self.0.parts.borrow_mut(), &*self.0.meter);
        let at = key.number().map_or(usize::MAX, position);
        let old = if let Some(element) = parts.list.get_mut(at) {
            std::mem::replace(element, value)
        } else if at == parts.list.len() {
            parts.append(value, meter)
        } else if let Some(at) = parts.find(key, meter) {
            std::mem::replace(&mut parts.entries[at].1, value)
        } else {
            match key {
                Value::Nil => return Err(BadKey::Nil),
                Value::Number(number) if number.get().is_nan() => return Err(BadKey::NotANumber),
                _ if value.is_nil() => {}
                _ => parts.insert(key, value, meter),
            }
            Value::Nil
        };
        drop(parts);
        // The old value can hold this table, so it is dropped after the borrow.
        old.discard();
        Ok(())
    }

    /// Returns the number of elements: an index with a value, after which there is none.
    #[inline]
    pub fn len(&self) -> usize {
        let list = &self.0.parts.borrow().list;
        if list.last().is_some_and(Value::is_nil) { border(list) } else { list.len() }
    }

    /// Returns true if the table has no elements. It can have other entries.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the entry after a key, or the first one after `nil`. The key after the last one is `nil`.
    /// Fails if there is no such key.
    pub(crate) fn next(&self, key: &Value) -> Result<(Value, Value), BadKey> {
        let (parts, meter) = (self.0.parts.borrow(), &*self.0.meter);
        let at = key.number().map_or(usize::MAX, position);
        let begin = match key {
            Value::Nil => 0,
            _ if at < parts.list.len() => at + 1,
            _ => parts.list.len() + parts.find(key, meter).ok_or(BadKey::Unknown)? + 1,
        };
        Ok(parts.occupied_from(begin, meter).map_or((Value::Nil, Value::Nil), |slot| parts.entry(slot)))
    }

    /// Returns the next index with its value, as `ipairs` does. The index after the last one is `nil`.
    #[inline]
    pub(crate) fn next_index(&self, index: f64) -> (Value, Value) {
        let key = Value::from(index + 1.0);
        let value = self.get(&key);
        if value.is_nil() { (Value::Nil, value) } else { (key, value) }
    }

    /// Lends the list to a function, which must not use the table.
    pub(crate) fn with_list<T>(&self, work: impl FnOnce(&mut [Value]) -> T) -> T {
        work(&mut self.0.parts.borrow_mut().list)
    }

    /// Returns the number of slots that [`entries`](Self::entries) visits. Removed entries can still have one.
    pub fn slots(&self) -> usize {
        let parts = self.0.parts.borrow();
        parts.list.len() + parts.entries.len()
    }

    /// Inserts an element and moves those after it.
    pub(crate) fn insert_at(&self, index: usize, value: Value) -> bool {
        let mut parts = self.0.parts.borrow_mut();
        if index == 0 || index > parts.list.len() {
            return false;
        }
        self.0.meter.spend_on_copy((parts.list.len() - index) * size_of::<Value>());
        parts.list.insert(index - 1, value);
        parts.move_to_list(&self.0.meter);
        true
    }

    /// Removes an element and moves those after it. `None` if the element is not in the list.
    pub(crate) fn remove_at(&self, index: usize) -> Option<Value> {
        let mut parts = self.0.parts.borrow_mut();
        if index == 0 || index > parts.list.len() {
            return None;
        }
        self.0.meter.spend_on_copy((parts.list.len() - index) * size_of::<Value>());
        Some(parts.list.remove(index - 1))
    }

    /// Adds elements after the last one of a list without holes.
    pub(crate) fn extend(&self, first: usize, values: impl Iterator<Item = Value>) {
        let mut parts = self.0.parts.borrow_mut();
        parts.list.resize(first - 1, Value::Nil);
        parts.list.extend(values);
        parts.measure(&self.0.meter);
    }

    /// Returns all keys with their values.
    pub fn entries(&self) -> impl Iterator<Item = (Value, Value)> {
        let mut slot = 0;
        std::iter::from_fn(move || {
            let parts = self.0.parts.borrow();
            slot = parts.occupied_from(slot, &self.0.meter)? + 1;
            Some(parts.entry(slot - 1))
        })
    }

    /// Adds an element to a new table. An element that is `nil` leaves a hole.
    pub fn push(&self, value: Value) {
        self.0.parts.borrow_mut().push(value, &self.0.meter);
    }

    /// Returns the metatable.
    pub fn meta(&self) -> Option<Self> {
        self.0.parts.borrow().meta.clone()
    }

    #[inline]
    pub(crate) fn has_meta(&self) -> bool {
        self.0.parts.borrow().meta.is_some()
    }

    /// Returns a metamethod, or `nil`.
    pub(crate) fn event(&self, name: &Text) -> Value {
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
    pub fn is_fixed(&self) -> bool {
        self.0.is_fixed.get()
    }

    /// Prevents changes by programs.
    pub fn fix(&self) {
        self.0.is_fixed.set(true);
    }
}

impl TableBody {
    /// Removes all content.
    pub(crate) fn clear(&self) {
        self.parts.take().release(&self.meter);
    }

    /// Calls a function for everything that the table holds.
    pub(crate) fn for_each(&self, mut visit: impl FnMut(&Value)) {
        let parts = self.parts.borrow();
        self.meter.count(parts.list.len() / 2 + parts.entries.len());
        parts.list.iter().for_each(&mut visit);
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

impl Parts {
    /// Reports a changed size.
    fn measure(&mut self, meter: &Meter) {
        let size = self.list.capacity() * size_of::<Value>()
            + self.entries.capacity() * size_of::<(Value, Value)>()
            + self.index.as_ref().map_or(0, |index| 5 * index.capacity() + size_of::<HashTable<u32>>());
        if size > self.size {
            meter.grow(size - self.size);
        } else {
            meter.shrink(self.size - size);
        }
        self.size = size;
    }

    /// Drops the values and the metatable, before the parts themselves are dropped.
    #[inline]
    fn release(&mut self, meter: &Meter) {
        meter.shrink(self.size);
        while let Some(value) = self.list.pop() {
            meter.release(value);
        }
        while let Some((key, value)) = self.entries.pop() {
            meter.release(key);
            meter.release(value);
        }
        meter.release(self.meta.take().map_or(Value::Nil, Value::Table));
    }

    #[inline]
    fn push(&mut self, value: Value, meter: &Meter) {
        if self.list.len() == self.list.capacity() {
            self.list.reserve(1);
            self.measure(meter);
        }
        self.list.push(value);
    }

    /// Sets the element after the list. Returns its old value.
    #[inline]
    fn append(&mut self, value: Value, meter: &Meter) -> Value {
        let has_numbers = self.filter & OTHER_KEYS != 0;
        let old = if has_numbers { self.take_next(meter) } else { Value::Nil };
        if !value.is_nil() {
            self.push(value, meter);
            if has_numbers {
                self.move_to_list(meter);
            }
        }
        old
    }

    /// Takes the value of the entry that continues the list.
    fn take_next(&mut self, meter: &Meter) -> Value {
        let found = self.find(&Value::from_index(self.list.len() + 1), meter);
        found.map_or(Value::Nil, |at| self.entries[at].1.take())
    }

    /// Moves the entries that continue the list into it.
    fn move_to_list(&mut self, meter: &Meter) {
        while let value = self.take_next(meter)
            && !value.is_nil()
        {
            self.list.push(value);
        }
        self.measure(meter);
    }

    /// Adds an entry. When there is no room, entries without a value are removed first if they are many.
    fn insert(&mut self, key: &Value, value: Value, meter: &Meter) {
        if self.entries.len() == self.entries.capacity() {
            let empty = self.entries.iter().filter(|(_, value)| value.is_nil()).count();
            if 4 * empty > self.entries.len() {
                self.entries.retain(|(_, value)| !value.is_nil());
            } else {
                self.entries.reserve(1);
            }
            self.index = None;
            self.measure(meter);
        }
        if let Value::Text(text) = key {
            text.set_hint(self.entries.len());
            self.filter |= filter_bit(text);
        } else {
            self.filter |= OTHER_KEYS;
        }
        self.entries.push((key.clone(), value));
        if self.entries.len() > FEW {
            self.extend_index(meter);
            if self.entries.len() == self.entries.capacity() && self.filter & OTHER_KEYS != 0 {
                self.absorb_integers(meter);
            }
        }
    }

    /// Lengthens the list as far as entries fill more than half of the new part, and moves them there. Arrays
    /// that begin at 2, or are filled out of order, would otherwise stay hashed.
    fn absorb_integers(&mut self, meter: &Meter) {
        let length = self.list.len();
        let distance = |key: &Value| {
            key.number().map(position).filter(|at| *at < u32::MAX as usize)?.checked_sub(length)
        };
        // The number of entries and the largest distance from the list, for the distances with each number of
        // bits.
        let mut groups = [(0, 0); u32::BITS as usize];
        for distance in
            self.entries.iter().filter(|(_, value)| !value.is_nil()).filter_map(|(key, _)| distance(key))
        {
            let (count, largest) = &mut groups[(distance + 1).ilog2() as usize];
            (*count, *largest) = (*count + 1, distance.max(*largest));
        }
        let (mut total, mut added) = (0, 0);
        for (count, largest) in groups {
            total += count;
            if count > 0 && total > FEW && 2 * total > largest + 1 {
                added = largest + 1;
            }
        }
        if added == 0 {
            return;
        }
        self.list.resize_with(length + added, Value::default);
        for (key, value) in &mut self.entries {
            if let Some(slot) = distance(key).and_then(|distance| self.list.get_mut(length + distance)) {
                slot.set(value.take());
            }
        }
        self.move_to_list(meter);
    }

    /// Adds the entries that the index lacks. It has room for as many as `entries`.
    fn extend_index(&mut self, meter: &Meter) {
        if self.index.is_none() {
            self.index = Some(Box::new(HashTable::with_capacity(self.entries.capacity())));
            self.measure(meter);
        }
        let Self { index: Some(index), entries, .. } = self else { return };
        let hash_at = |at: &u32| hash(&entries[*at as usize].0, meter);
        for at in index.len() as u32..entries.len() as u32 {
            index.insert_unique(hash_at(&at), at, hash_at);
        }
    }

    #[inline(always)]
    fn get(&self, key: &Value, meter: &Meter) -> &Value {
        if let Some(element) = key.number().and_then(|number| self.list.get(position(number))) {
            return element;
        }
        self.find(key, meter).map_or(&Value::Nil, |at| &self.entries[at].1)
    }

    #[inline(always)]
    fn field(&self, key: &Text) -> &Value {
        if let Some(at) = self.find_text(key) { &self.entries[at].1 } else { &Value::Nil }
    }

    /// Returns the entry that the hint of a key names, if it has this very key.
    #[inline]
    fn hinted(&self, key: &Text) -> Option<usize> {
        let at = key.hint();
        matches!(self.entries.get(at), Some((Value::Text(known), _)) if known.is(key)).then_some(at)
    }

    /// Returns the entry with a key.
    #[inline(always)]
    fn find(&self, key: &Value, meter: &Meter) -> Option<usize> {
        match key {
            Value::Text(text) => self.find_text(text),
            _ if self.filter & OTHER_KEYS == 0 => None,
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

    fn search_text(&self, key: &Text) -> Option<usize> {
        let hash = key.hash();
        let is_key =
            |known: &Value| matches!(known, Value::Text(text) if text.hash() == hash && text.is_same(key));
        self.position_of(|| spread(hash), is_key).inspect(|at| key.set_hint(*at))
    }

    fn search_other(&self, key: &Value, meter: &Meter) -> Option<usize> {
        let is_key = |known: &Value| {
            key.number().map_or_else(|| known.is_same(key), |number| known.number() == Some(number))
        };
        self.position_of(|| hash(key, meter), is_key)
    }

    #[inline]
    fn position_of(&self, hash: impl Fn() -> u64, is_key: impl Fn(&Value) -> bool) -> Option<usize> {
        match &self.index {
            Some(index) => {
                index.find(hash(), |at| is_key(&self.entries[*at as usize].0)).map(|at| *at as usize)
            }
            None => self.entries.iter().position(|(known, _)| is_key(known)),
        }
    }

    /// Returns the first slot from `begin` on that has a value. The slots of the list come first.
    #[inline]
    fn occupied_from(&self, begin: usize, meter: &Meter) -> Option<usize> {
        let (list, end) = (self.list.len(), self.list.len() + self.entries.len());
        let value = |at: usize| if at < list { &self.list[at] } else { &self.entries[at - list].1 };
        let found = (begin..end).find(|at| !value(*at).is_nil());
        meter.count(1 + found.unwrap_or(end).saturating_sub(begin) / 4);
        found
    }

    /// Returns the key and the value in a slot.
    #[inline]
    fn entry(&self, slot: usize) -> (Value, Value) {
        let Some(at) = slot.checked_sub(self.list.len()) else {
            return (Value::from_index(slot + 1), self.list[slot].clone());
        };
        let (key, value) = &self.entries[at];
        if let Value::Text(text) = key {
            // `next` looks for this key.
            text.set_hint(at);
        }
        (key.clone(), value.clone())
    }
}

/// Returns the position in the list that a key has, or one beyond any list if the key is not a positive
/// integer.
#[inline]
fn position(number: f64) -> usize {
    // A cast would also handle overflow and NaN, in several more instructions.
    let index = (number + ROUNDER).to_bits() as u32;
    if f64::from(index) == number { (index as usize).wrapping_sub(1) } else { usize::MAX }
}

/// Returns an index with a value after which there is none, in a list that ends with `nil`.
fn border(list: &[Value]) -> usize {
    let (mut low, mut high) = (0, list.len());
    while high - low > 1 {
        let middle = usize::midpoint(low, high);
        if list[middle - 1].is_nil() { high = middle } else { low = middle }
    }
    low
}

/// Returns the bit of a key in the filter of a table.
#[inline]
fn filter_bit(key: &Text) -> u64 {
    2 << (key.hash() % 32)
}

#[inline]
fn hash(key: &Value, meter: &Meter) -> u64 {
    let number = match key {
        Value::Text(text) => return spread(text.hash()),
        // Zero has two forms that are equal.
        Value::Number(number) => (number.get() + 0.0).to_bits(),
        Value::Table(table) => Rc::as_ptr(&table.0) as usize as u64,
        Value::Function(closure) => Rc::as_ptr(closure) as usize as u64,
        Value::Native(native) => std::ptr::from_ref(*native) as usize as u64,
        Value::Thread(thread) => Rc::as_ptr(thread) as usize as u64,
        other => other.is_true().into(),
    };
    meter.hasher.hash_one(number)
}

/// Widens the hash of a text. The index uses the highest bits and the lowest.
#[inline]
fn spread(hash: u32) -> u64 {
    u64::from(hash) << 32 | u64::from(hash)
}
