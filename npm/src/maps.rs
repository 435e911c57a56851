//! Maps from text to other types. A key is in the map while its value is not empty.

use js_sys::Array;
use quipu_crdt::{Causal, OrMap, OrSet};
use wasm_bindgen::prelude::*;

use crate::failure::{Failure, signed};
use crate::replica::{Change, Replica, record};

type Map<T> = Replica<Causal<OrMap<String, T>>>;

/// Implements the methods of a map that do not depend on the type of its values. `$plain` converts a value to
/// JavaScript. `$typescript` is the TypeScript type of the whole map.
macro_rules! map {
    ($class:ident, $value:ty, $typescript:literal, $plain:expr) => {
        causal!($class);

        #[wasm_bindgen]
        impl $class {
            /// Removes a key with the changes of its value that are known here, and returns the delta.
            pub fn delete(&mut self, key: &str) -> Vec<u8> {
                self.0.apply(|map, id| map.delete(id, key))
            }

            /// Removes all keys that are known here and returns the delta.
            pub fn clear(&mut self) -> Vec<u8> {
                self.0.apply(Causal::<OrMap<String, $value>>::delete_all)
            }

            /// True if the key is in the map.
            pub fn has(&self, key: &str) -> bool {
                self.0.contains_key(key)
            }

            /// The number of keys.
            #[wasm_bindgen(getter)]
            pub fn size(&self) -> usize {
                self.0.len()
            }

            /// The values by their keys.
            #[wasm_bindgen(getter, unchecked_return_type = $typescript)]
            pub fn value(&self) -> JsValue {
                let plain: fn(&$value) -> JsValue = $plain;
                record(
                    self.0
                        .iter()
                        .map(|(key, value)| (key.clone(), plain(value))),
                )
            }
        }
    };
}

/// Sets of text by key.
///
/// A concurrent change of a value wins over the removal of its key.
#[wasm_bindgen]
pub struct SetMap(Map<OrSet<String>>);

map!(SetMap, OrSet<String>, "Record<string, string[]>", |set| {
    string_array(set.value())
});

#[wasm_bindgen]
impl SetMap {
    /// Adds an element to the set of a key and returns the delta.
    pub fn add(&mut self, key: String, element: String) -> Change {
        self.0
            .change(|map, id| map.update_unchecked(id, key, |set, writer| set.add(writer, element)))
    }

    /// Removes an element from the set of a key and returns the delta.
    pub fn remove(&mut self, key: String, element: &str) -> Change {
        self.0.change(|map, id| {
            map.update_unchecked(id, key, |set, writer| {
                Ok::<_, quipu_crdt::Overflow>(set.remove(writer, element))
            })
        })
    }

    /// The elements of the set of a key, sorted.
    pub fn get(&self, key: &str) -> Vec<String> {
        self.0
            .get(key)
            .map(|set| set.value().into_iter().cloned().collect())
            .unwrap_or_default()
    }
}

/// Counts by key. The size depends on the numbers of keys and replicas, and not on the number of changes.
///
/// A removal subtracts the changes that this replica had seen; concurrent ones stay.
#[wasm_bindgen]
pub struct PnCounterMap(Replica<quipu_crdt::PnCounterMap<String>>);

replica!(PnCounterMap, Replica);

#[wasm_bindgen]
impl PnCounterMap {
    /// Adds `change`, which may be negative, to the count of a key, and returns the delta.
    pub fn add(&mut self, key: String, change: f64) -> Change {
        let change = signed("change", change)?;
        self.0.change(|map, id| map.add(id, key, change))
    }

    /// Removes a key with the changes that are known here, and returns the delta. It takes space until `purge`.
    pub fn delete(&mut self, key: &str) -> Change {
        self.0.change(|map, id| map.remove(id, key))
    }

    /// Removes all keys that are known here and returns the delta.
    pub fn clear(&mut self) -> Change {
        self.0.change(quipu_crdt::PnCounterMap::clear)
    }

    /// Frees the space of all removed keys, and returns the delta. One replica does this for all.
    ///
    /// Call it when no change that is concurrent with their removal can still arrive, as for the keys of past days.
    /// Such a change would still count, but **it would bring back its replica's removed changes** of that key.
    pub fn purge(&mut self) -> Vec<u8> {
        self.0.apply(|map, _| map.purge())
    }

    /// The count of a key, or 0. It is exact up to 2^53.
    pub fn get(&self, key: &str) -> f64 {
        self.0.get(key) as f64
    }

    /// True if the key is in the map, even with a count of 0.
    pub fn has(&self, key: &str) -> bool {
        self.0.contains_key(key)
    }

    /// The number of keys.
    #[wasm_bindgen(getter)]
    pub fn size(&self) -> usize {
        self.0.len()
    }

    /// The counts by their keys.
    #[wasm_bindgen(getter, unchecked_return_type = "Record<string, number>")]
    pub fn value(&self) -> JsValue {
        record(
            self.0
                .iter()
                .map(|(key, count)| (key.clone(), (count as f64).into())),
        )
    }
}

/// Counts by key. A concurrent change of a value wins over the removal of its key.
///
/// It keeps history: each change takes space until its key is removed. Use it to open stored states of this
/// class. For new data, use `PnCounterMap`, which merges in the same way and stays small, but has another encoding.
#[wasm_bindgen]
pub struct CounterMap(Map<quipu_crdt::ResettableCounter>);

map!(
    CounterMap,
    quipu_crdt::ResettableCounter,
    "Record<string, number>",
    |count| (count.value() as f64).into()
);

#[wasm_bindgen]
impl CounterMap {
    /// Adds `change`, which may be negative, to the count of a key, and returns the delta.
    pub fn add(&mut self, key: String, change: f64) -> Change {
        let change = signed("change", change)?;
        self.0.change(|map, id| {
            map.update_unchecked(id, key, |count, writer| count.add(writer, change))
        })
    }

    /// The count of a key, or 0.
    pub fn get(&self, key: &str) -> f64 {
        self.0
            .get(key)
            .map_or(0, quipu_crdt::ResettableCounter::value) as f64
    }
}

/// Values by key. Concurrent writes of one key are kept side by side, until a replica that has seen them
/// writes again.
///
/// A concurrent change of a value wins over the removal of its key.
#[wasm_bindgen]
pub struct RegisterMap(Map<quipu_crdt::MvRegister<String>>);

map!(
    RegisterMap,
    quipu_crdt::MvRegister<String>,
    "Record<string, string[]>",
    |register| string_array(register.value())
);

#[wasm_bindgen]
impl RegisterMap {
    /// Replaces the value of a key and returns the delta.
    pub fn set(&mut self, key: String, value: String) -> Change {
        self.0.change(|map, id| {
            map.update_unchecked(id, key, |register, writer| register.set(writer, value))
        })
    }

    /// The current values of a key, sorted: one, none, or several that were written at the same time.
    pub fn get(&self, key: &str) -> Vec<String> {
        self.0
            .get(key)
            .map(|register| register.value().into_iter().cloned().collect())
            .unwrap_or_default()
    }
}

fn string_array(strings: Vec<&String>) -> JsValue {
    strings
        .into_iter()
        .map(JsValue::from)
        .collect::<Array>()
        .into()
}
