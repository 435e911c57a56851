//! Sets and flags. Their elements are text.

use quipu_crdt::Causal;
use wasm_bindgen::prelude::*;

use crate::failure::Failure;
use crate::replica::{Change, Replica};

/// A set without removal.
#[wasm_bindgen]
pub struct GSet(Replica<quipu_crdt::GSet<String>>);

replica!(GSet, Replica);

#[wasm_bindgen]
impl GSet {
    /// Adds an element and returns the delta.
    pub fn add(&mut self, element: String) -> Vec<u8> {
        self.0.apply(|set, _| set.add(element))
    }

    /// True if the element is in the set.
    pub fn has(&self, element: &str) -> bool {
        self.0.contains(element)
    }

    /// The elements, sorted.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> Vec<String> {
        self.0.iter().cloned().collect()
    }
}

/// A set in which an add wins over a concurrent removal of the same element.
#[wasm_bindgen]
pub struct OrSet(Replica<Causal<quipu_crdt::OrSet<String>>>);

causal!(OrSet);

#[wasm_bindgen]
impl OrSet {
    /// Adds an element and returns the delta.
    pub fn add(&mut self, element: String) -> Change {
        self.0.change(|set, id| set.add(id, element))
    }

    /// Removes an element and returns the delta.
    pub fn delete(&mut self, element: &str) -> Vec<u8> {
        self.0.apply(|set, id| set.remove(id, element))
    }

    /// Removes all elements that are known here and returns the delta.
    pub fn clear(&mut self) -> Vec<u8> {
        self.0.apply(Causal::<quipu_crdt::OrSet<String>>::clear)
    }

    /// True if the element is in the set.
    pub fn has(&self, element: &str) -> bool {
        self.0.contains(element)
    }

    /// The number of elements.
    #[wasm_bindgen(getter)]
    pub fn size(&self) -> usize {
        self.0.len()
    }

    /// The elements, sorted.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> Vec<String> {
        self.0.value().into_iter().cloned().collect()
    }
}

/// A set in which a removal wins over a concurrent add of the same element.
#[wasm_bindgen]
pub struct RwSet(Replica<Causal<quipu_crdt::RwSet<String>>>);

causal!(RwSet);

#[wasm_bindgen]
impl RwSet {
    /// Adds an element and returns the delta.
    pub fn add(&mut self, element: String) -> Change {
        self.0.change(|set, id| set.add(id, element))
    }

    /// Removes an element and returns the delta.
    pub fn delete(&mut self, element: String) -> Change {
        self.0.change(|set, id| set.remove(id, element))
    }

    /// True if the element is in the set.
    pub fn has(&self, element: &str) -> bool {
        self.0.contains(element)
    }

    /// The number of elements.
    #[wasm_bindgen(getter)]
    pub fn size(&self) -> usize {
        self.0.len()
    }

    /// The elements, sorted.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> Vec<String> {
        self.0.value().into_iter().cloned().collect()
    }
}

/// A switch, off at first. Of concurrent changes, `enable` wins.
#[wasm_bindgen]
pub struct EwFlag(Replica<Causal<quipu_crdt::EwFlag>>);

causal!(EwFlag);

#[wasm_bindgen]
impl EwFlag {
    /// Turns the switch on and returns the delta.
    pub fn enable(&mut self) -> Change {
        self.0.change(Causal::<quipu_crdt::EwFlag>::enable)
    }

    /// Turns the switch off and returns the delta.
    pub fn disable(&mut self) -> Vec<u8> {
        self.0.apply(Causal::<quipu_crdt::EwFlag>::disable)
    }

    /// True if the switch is on.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> bool {
        self.0.value()
    }
}

/// A switch, off at first. Of concurrent changes, `disable` wins.
#[wasm_bindgen]
pub struct DwFlag(Replica<Causal<quipu_crdt::DwFlag>>);

causal!(DwFlag);

#[wasm_bindgen]
impl DwFlag {
    /// Turns the switch on and returns the delta.
    pub fn enable(&mut self) -> Change {
        self.0.change(Causal::<quipu_crdt::DwFlag>::enable)
    }

    /// Turns the switch off and returns the delta.
    pub fn disable(&mut self) -> Change {
        self.0.change(Causal::<quipu_crdt::DwFlag>::disable)
    }

    /// True if the switch is on.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> bool {
        self.0.value()
    }
}
