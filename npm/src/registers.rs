//! Registers: single values that are overwritten. The values are text.

use js_sys::Date;
use quipu_crdt::{Causal, HybridClock, ReadContext};
use wasm_bindgen::prelude::*;

use crate::failure::{Failure, unsigned};
use crate::replica::{Change, Replica};

/// A value that keeps concurrent writes side by side, until a replica that has seen them writes again.
#[wasm_bindgen]
pub struct MvRegister(Replica<Causal<quipu_crdt::MvRegister<String>>>);

causal!(MvRegister);

#[wasm_bindgen]
impl MvRegister {
    /// Replaces all values that are known here and returns the delta.
    ///
    /// With the `context` of an earlier read, it replaces only the values that were there at that time.
    pub fn set(&mut self, value: String, context: Option<Vec<u8>>) -> Change {
        let Some(context) = context else {
            return self.0.change(|register, id| register.set(id, value));
        };
        let context: ReadContext = postcard::from_bytes(&context)?;
        self.0
            .change(|register, id| register.set_over(id, &context, value))
    }

    /// Removes all values that are known here and returns the delta.
    pub fn clear(&mut self) -> Vec<u8> {
        self.0
            .apply(Causal::<quipu_crdt::MvRegister<String>>::clear)
    }

    /// The current values, sorted: one, none, or several that were written at the same time.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> Vec<String> {
        self.0.value().into_iter().cloned().collect()
    }

    /// The causal context of the current `value`. Pass it to a later `set` to replace only these values.
    #[wasm_bindgen(getter)]
    pub fn context(&self) -> Result<Vec<u8>, Failure> {
        Ok(postcard::to_vec(&self.0.read_context())?)
    }
}

/// A value in which the last write wins. **Of two concurrent writes, one is lost.**
///
/// A write always wins over those that its writer had seen, even if the writer's clock is behind.
#[wasm_bindgen]
pub struct LwwRegister(Replica<quipu_crdt::LwwRegister<String>>);

replica!(LwwRegister, Replica);

#[wasm_bindgen]
impl LwwRegister {
    /// Replaces the value and returns the delta. `time` is in milliseconds, by default now.
    pub fn set(&mut self, value: String, time: Option<f64>) -> Change {
        let now = unsigned("time", time.unwrap_or_else(Date::now))?;
        // The register stores the latest timestamp, so a new clock suffices for each write. Its drift is
        // unbounded, so that it can overwrite a value from a clock that is far ahead.
        let mut clock = HybridClock::new(u64::MAX);
        self.0
            .change(|register, id| register.set(id, &mut clock, now, value))
    }

    /// The current value, or `undefined` before the first write.
    #[wasm_bindgen(getter)]
    pub fn value(&self) -> Option<String> {
        self.0.value().cloned()
    }
}
