//! Tables: a list for the keys 1, 2, 3 …, and entries in the order in which they were added.

use std::cell::{Cell, RefCell};
use std::hash::{BuildHasher, Hasher};
use std::rc::Rc;

use foldhash::fast::FixedState;
use hashbrown::HashTable;

use crate::memory::Meter;
use crate::value::Value;

/// Most entries that are searched one after the other.
const FEW: usize = 8;

/// A table.
#[derive(Clone)]
pub struct Table(pub(crate) Rc<TableBody>);

pub(crate) struct TableBody {
    parts: RefCell<Parts>,
    meta: RefCell<Option<Table>>,
    /// True if programs cannot change the table.
    is_fixed: Cell<bool>,
    /// The latest collection that has reached the table.
    pub(crate) round: Cell<u32>,
    meter: Rc<Meter>,
}

struct Parts {
    list: Vec<Value>,
    entries: Vec<(Value, Value)>,
    /// The positions of entries, once there are more than a few.
    index: Option<Box<Index>>,
    /// The bytes that were reported to the meter.
    size: usize,
}

/// The positions of entries by their keys.
struct Index {
    positions: HashTable<u32>,
    hasher: FixedState,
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
            size: 0,
        };
        let table = Rc::new(TableBody {
            parts: RefCell::new(parts),
            meta: RefCell::new(None),
            is_fixed: Cell::new(false),
            round: Cell::new(0),
            meter: Rc::clone(meter),
        });
        meter.grow(size_of::<TableBody>());
        table.measure(&mut table.parts.borrow_mut());
        meter.add_table(&table);
        Self(table)
    }

    /// Returns the value of a key, or `nil`.
    pub fn get(&self, key: &Value) -> Value {
        let parts = self.0.parts.borrow();
        if let Value::Number(number) = key
            && let Some(value) = position(*number).and_then(|at| parts.list.get(at))
        {
            return value.clone();
        }
        parts.find(key).map_or(Value::Nil, |at| parts.entries[at].1.clone())
    }

    /// Returns the value of a text, or `nil`.
    pub fn get_text(&self, key: &[u8]) -> Value {
        let parts = self.0.parts.borrow();
        parts.find_text(key).map_or(Value::Nil, |at| parts.entries[at].1.clone())
    }

    /// Returns the value at an index from 1, or `nil`.
    pub fn get_index(&self, index: usize) -> Value {
        self.get(&Value::Number(index as f64))
    }

    /// Sets a value without metamethods, even in a table that programs cannot change. Keys that are `nil` or not a number
    /// are ignored.
    pub fn set(&self, key: Value, value: Value) {
        let _ = self.try_set(key, value);
    }

    /// Sets a value without metamethods.
    pub(crate) fn try_set(&self, key: Value, value: Value) -> Result<(), BadKey> {
        let mut parts = self.0.parts.borrow_mut();
        let old = if let Value::Number(number) = key
            && let Some(at) = position(number).filter(|at| *at <= parts.list.len())
        {
            parts.set_in_list(at, value)
        } else if let Some(at) = parts.find(&key) {
            std::mem::replace(&mut parts.entries[at].1, value)
        } else {
            match key {
                Value::Nil => return Err(BadKey::Nil),
                Value::Number(number) if number.is_nan() => return Err(BadKey::NotANumber),
                _ if value.is_nil() => {}
                _ => parts.insert(key, value, &self.0.meter.hasher),
            }
            Value::Nil
        };
        self.0.measure(&mut parts);
        drop(parts);
        // The old value can hold this table, so it is dropped after the borrow.
        drop(old);
        Ok(())
    }

    /// Returns the number of elements: an index with a value, after which there is none.
    pub fn len(&self) -> usize {
        let parts = self.0.parts.borrow();
        let list = &parts.list;
        if list.last().is_none_or(|last| !last.is_nil()) {
            return list.len();
        }
        let (mut low, mut high) = (0, list.len());
        while high - low > 1 {
            let middle = usize::midpoint(low, high);
            if list[middle - 1].is_nil() { high = middle } else { low = middle }
        }
        low
    }

    /// Returns true if the table has no elements. It can have other entries.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the entry after a key, or the first one after `nil`. Fails if there is no such key.
    pub(crate) fn next(&self, key: &Value) -> Result<Option<(Value, Value)>, BadKey> {
        let parts = self.0.parts.borrow();
        let in_list = |key: &Value| match key {
            Value::Number(number) => position(*number).filter(|at| *at < parts.list.len()),
            _ => None,
        };
        let begin = match key {
            Value::Nil => 0,
            key => match in_list(key) {
                Some(at) => at + 1,
                None => parts.list.len() + parts.find(key).ok_or(BadKey::Unknown)? + 1,
            },
        };
        Ok(self.entry_from(begin).map(|(_, entry)| entry))
    }

    /// Returns the first entry in a slot or a later one, and the slot after it. The slots of the list come first.
    fn entry_from(&self, begin: usize) -> Option<(usize, (Value, Value))> {
        let parts = self.0.parts.borrow();
        let (list, end) = (parts.list.len(), parts.list.len() + parts.entries.len());
        let value = |at: usize| if at < list { &parts.list[at] } else { &parts.entries[at - list].1 };
        let found = (begin..end).find(|at| !value(*at).is_nil());
        self.0.meter.count(1 + found.unwrap_or(end).saturating_sub(begin) / 4);
        let at = found?;
        let key = if at < list { Value::Number((at + 1) as f64) } else { parts.entries[at - list].0.clone() };
        Some((at + 1, (key, value(at).clone())))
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
        parts.move_to_list();
        self.0.measure(&mut parts);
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
        self.0.measure(&mut parts);
    }

    /// Returns all keys with their values.
    pub fn entries(&self) -> impl Iterator<Item = (Value, Value)> {
        let mut slot = 0;
        std::iter::from_fn(move || {
            let entry;
            (slot, entry) = self.entry_from(slot)?;
            Some(entry)
        })
    }

    /// Adds an element to a new table. An element that is `nil` leaves a hole.
    pub fn push(&self, value: Value) {
        let mut parts = self.0.parts.borrow_mut();
        parts.list.push(value);
        self.0.measure(&mut parts);
    }

    /// Returns the metatable.
    pub fn meta(&self) -> Option<Self> {
        self.0.meta.borrow().clone()
    }

    /// Returns a metamethod, or `nil`.
    #[inline]
    pub(crate) fn meta_event(&self, event: &str) -> Value {
        match &*self.0.meta.borrow() {
            Some(meta) => meta.get_text(event.as_bytes()),
            None => Value::Nil,
        }
    }

    /// Sets or removes the metatable.
    pub fn set_meta(&self, meta: Option<Self>) {
        let old = self.0.meta.replace(meta);
        drop(old);
    }

    /// Returns true if programs cannot change the table.
    pub fn is_fixed(&self) -> bool {
        self.0.is_fixed.get()
    }

    /// Prevents changes by programs.
    pub fn fix(&self) {
        self.0.is_fixed.set(true);
    }
}

impl TableBody {
    /// Reports a changed size.
    #[inline]
    fn measure(&self, parts: &mut Parts) {
        let size = parts.list.capacity() * size_of::<Value>()
            + parts.entries.capacity() * size_of::<(Value, Value)>()
            + parts.index.as_ref().map_or(0, |index| 5 * index.positions.capacity() + size_of::<Index>());
        if size > parts.size {
            self.meter.grow(size - parts.size);
        } else {
            self.meter.shrink(parts.size - size);
        }
        parts.size = size;
    }

    /// Removes all content.
    pub(crate) fn clear(&self) {
        let (list, entries) = {
            let parts = &mut *self.parts.borrow_mut();
            parts.index = None;
            self.meter.shrink(std::mem::take(&mut parts.size));
            (std::mem::take(&mut parts.list), std::mem::take(&mut parts.entries))
        };
        let entries = entries.into_iter().flat_map(|(key, value)| [key, value]);
        let meta = self.meta.take().map(Value::Table);
        self.meter.bury(list.into_iter().chain(entries).chain(meta));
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
        if let Some(meta) = &*self.meta.borrow() {
            visit(&Value::Table(meta.clone()));
        }
    }
}

impl Drop for TableBody {
    fn drop(&mut self) {
        self.clear();
        self.meter.shrink(size_of::<Self>());
    }
}

impl Parts {
    fn set_in_list(&mut self, at: usize, value: Value) -> Value {
        if at < self.list.len() {
            return std::mem::replace(&mut self.list[at], value);
        }
        let old = self.find(&Value::Number((at + 1) as f64)).map(|at| self.entries[at].1.take());
        if !value.is_nil() {
            self.list.push(value);
            self.move_to_list();
        }
        old.unwrap_or_default()
    }

    /// Moves the entries that continue the list into it.
    fn move_to_list(&mut self) {
        while !self.entries.is_empty()
            && let Some(at) = self.find(&Value::Number((self.list.len() + 1) as f64))
            && !self.entries[at].1.is_nil()
        {
            let value = self.entries[at].1.take();
            self.list.push(value);
        }
    }

    fn find(&self, key: &Value) -> Option<usize> {
        match &self.index {
            Some(index) => index.find(hash(key, &index.hasher), |at| self.entries[at].0.is_same(key)),
            None => self.entries.iter().position(|(known, _)| known.is_same(key)),
        }
    }

    fn find_text(&self, key: &[u8]) -> Option<usize> {
        let is_key = |known: &Value| matches!(known, Value::Text(text) if text.bytes() == key);
        match &self.index {
            Some(index) => index.find(hash_text(key, &index.hasher), |at| is_key(&self.entries[at].0)),
            None => self.entries.iter().position(|(known, _)| is_key(known)),
        }
    }

    /// Adds an entry. When there is no room, entries without a value are removed first if they are many.
    fn insert(&mut self, key: Value, value: Value, hasher: &FixedState) {
        if self.entries.len() == self.entries.capacity() {
            let empty = self.entries.iter().filter(|(_, value)| value.is_nil()).count();
            if 4 * empty > self.entries.len() {
                self.entries.retain(|(_, value)| !value.is_nil());
                self.index = None;
            }
        }
        self.entries.push((key, value));
        if self.entries.len() <= FEW {
            return;
        }
        let begin = if self.index.is_some() { self.entries.len() - 1 } else { 0 };
        let new = || Box::new(Index { positions: HashTable::new(), hasher: hasher.clone() });
        self.index.get_or_insert_with(new).add(&self.entries, begin);
    }
}

impl Index {
    fn find(&self, hash: u64, is_key: impl Fn(usize) -> bool) -> Option<usize> {
        self.positions.find(hash, |at| is_key(*at as usize)).map(|at| *at as usize)
    }

    /// Adds the entries from a position on.
    fn add(&mut self, entries: &[(Value, Value)], begin: usize) {
        let Self { positions, hasher } = self;
        for (at, (key, _)) in entries.iter().enumerate().skip(begin) {
            let rehash = |at: &u32| hash(&entries[*at as usize].0, hasher);
            positions.insert_unique(hash(key, hasher), at as u32, rehash);
        }
    }
}

impl Value {
    pub(crate) fn take(&mut self) -> Self {
        std::mem::take(self)
    }
}

/// Returns the position in the list that a key has, if it is a positive integer.
#[inline]
fn position(number: f64) -> Option<usize> {
    let index = number as usize;
    (index as f64 == number && index > 0).then(|| index - 1)
}

fn hash(key: &Value, hasher: &FixedState) -> u64 {
    let number = match key {
        Value::Text(text) => return hash_text(text.read(), hasher),
        // Zero has two forms that are equal.
        Value::Number(number) => (number + 0.0).to_bits(),
        Value::Bool(value) => u64::from(*value),
        Value::Table(table) => Rc::as_ptr(&table.0) as usize as u64,
        Value::Function(closure) => Rc::as_ptr(closure) as usize as u64,
        Value::Native(native) => std::ptr::from_ref(*native) as usize as u64,
        Value::Thread(thread) => Rc::as_ptr(thread) as usize as u64,
        Value::Nil | Value::Null | Value::Variable(_) => 2,
    };
    hasher.hash_one(number)
}

fn hash_text(text: &[u8], hasher: &FixedState) -> u64 {
    let mut hasher = hasher.build_hasher();
    hasher.write(text);
    hasher.finish()
}
