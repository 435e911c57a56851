//! The counter that can be reset.
//!
//! It is part of the WebAssembly module `maps`, which already contains its code. Its causal context would double the
//! size of the module `counters`.

use quipu_crdt::Causal;
use wasm_bindgen::prelude::*;

use crate::failure::{Failure, signed};
use crate::replica::{Change, Replica};

/// A count that can be reset. A reset removes the changes that this replica had seen; concurrent ones stay.
///
/// It keeps history: changes of different amounts take space until the next reset. A `PnCounterMap` stays small.
#[wasm_bindgen]
pub struct ResettableCounter(Replica<Causal<quipu_crdt::ResettableCounter>>);

causal!(ResettableCounter);

#[wasm_bindgen]
impl ResettableCounter {
    /// Adds `change`, which may be negative, and returns the delta.
    pub fn add(&mut self, change: f64) -> Change {
        let change = signed("change", change)?;
        self.0.change(|counter, id| counter.add(id, change))
    }

    /// Sets the count to 0 and returns the delta.
    pub fn reset(&mut self) -> Vec<u8> {
        self.0.apply(Causal::<quipu_crdt::ResettableCounter>::reset)
    }

    /// The sum of the changes since the last reset. It is exact up to 2^53.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> f64 {
        self.0.value() as f64
    }
}
