//! JSON-like documents.

use std::cell::RefCell;

use js_sys::Array;
use quipu_crdt::{Causal, DocumentError, Json, SetUntypedError, Step};
use wasm_bindgen::prelude::*;

use crate::cache::Cache;
use crate::failure::{Failure, signed, unsigned};
use crate::replica::{Change, Replica};
use crate::value::{from_js, to_js};

#[wasm_bindgen(typescript_custom_section)]
const TYPES: &str = r#"
/** A place in a document: names of fields and indexes of items, as in `["list", 0, "name"]`. */
export type Path = (string | number)[];

/** A plain value. */
export type Json = null | boolean | number | string | Json[] | { [key: string]: Json };
"#;

/// A JSON-like document of objects, lists, counters and scalars, which several replicas edit at once.
///
/// The root is an object. Changes at different paths are merged. If one path is set to two values at the
/// same time, `get` returns the same one at all replicas, and `conflicts` returns both.
///
/// A counter keeps history: its increments take space until it is replaced. Keep busy counts in a `PnCounterMap`.
#[wasm_bindgen]
pub struct Document(Replica<Causal<quipu_crdt::Document>, RefCell<Cache>>);

causal!(Document);

#[wasm_bindgen]
impl Document {
    /// Sets a path to a plain value and returns the delta. The objects and lists around it must exist.
    ///
    /// A changed copy, as in `set(path, { ...get(path), title })`, is written as its differences, so concurrent edits of
    /// the rest survive. Give the records of a list a field `id`, `_id` or `uuid`, so that they can move. If the copy
    /// has another number in place of a counter, this throws a `TypeError`.
    pub fn set(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
        #[wasm_bindgen(unchecked_param_type = "Json")] value: &JsValue,
    ) -> Change {
        self.write(&path, value, None)
    }

    /// Like `set`, but records the time `now`, by default `Date.now()`. Of concurrent values, `get` returns the newest.
    /// A value of `set` counts as older than any with a time.
    #[wasm_bindgen(js_name = setTimed)]
    pub fn set_timed(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
        #[wasm_bindgen(unchecked_param_type = "Json")] value: &JsValue,
        now: Option<f64>,
    ) -> Change {
        let now = unsigned("now", now.unwrap_or_else(js_sys::Date::now))?;
        self.write(&path, value, Some(now))
    }

    /// Gives a path a default value, and returns the delta. Call it at each start, without waiting for the server.
    ///
    /// A default counts once, however many devices write it. It yields to every edit, and does not return after its
    /// deletion. Missing objects on the path are created.
    pub fn ensure(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
        #[wasm_bindgen(unchecked_param_type = "Json")] value: &JsValue,
    ) -> Change {
        let value = from_js(value, path.len())?;
        self.change_at(&path, |document, _, path| document.ensure(path, value))
    }

    /// Like `ensure`, for a counter that starts at `first`, by default 0.
    #[wasm_bindgen(js_name = ensureCounter)]
    pub fn ensure_counter(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
        first: Option<f64>,
    ) -> Change {
        let first = Json::Counter(signed("first", first.unwrap_or(0.0))?.into());
        self.change_at(&path, |document, _, path| document.ensure(path, first))
    }

    /// Lets the defaults that a replica with this `version` has win over all others here, and returns the delta. The client
    /// and `quipu serve` do this for you. A server of your own calls it after a join, with its version from before the join.
    #[wasm_bindgen(js_name = keepDefaults)]
    pub fn keep_defaults(&mut self, version: &[u8]) -> Change {
        let first = quipu_crdt::wire::decode(version)?;
        Ok(self.0.apply(|document, _| document.keep_defaults(&first)))
    }

    /// Inserts an item into a list and returns the delta. The last step of the path is the item's index.
    pub fn insert(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
        #[wasm_bindgen(unchecked_param_type = "Json")] value: &JsValue,
    ) -> Change {
        let value = from_js(value, path.len())?;
        self.change_at(&path, |document, id, path| document.insert(id, path, value))
    }

    /// Moves the item at `path` within its list, so that its index becomes `to`, and returns the delta. The item keeps
    /// its id, and concurrent edits follow it. After concurrent moves, it is there once.
    #[wasm_bindgen(js_name = "move")]
    pub fn move_item(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
        to: f64,
    ) -> Change {
        let to = unsigned("to", to)?;
        self.change_at(&path, |document, id, path| document.move_item(id, path, to))
    }

    /// Removes a field or a list item, together with concurrent edits in it, and returns the delta. Only a concurrent
    /// `set` that replaces all of it brings it back, and then it is whole. From then on, all removals from this object or
    /// list act so.
    #[wasm_bindgen(js_name = deleteItem)]
    pub fn delete_item(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
    ) -> Change {
        self.change_at(&path, Causal::<quipu_crdt::Document>::remove_item)
    }

    /// Sets a path to a counter, by default at 0, and returns the delta. Concurrent increments add up.
    #[wasm_bindgen(js_name = setCounter)]
    pub fn set_counter(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
        first: Option<f64>,
    ) -> Change {
        let first = Json::Counter(signed("first", first.unwrap_or(0.0))?.into());
        self.change_at(&path, |document, id, path| document.set(id, path, first))
    }

    /// Adds `change`, by default 1, to a counter, and returns the delta.
    pub fn increment(
        &mut self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
        change: Option<f64>,
    ) -> Change {
        let change = signed("change", change.unwrap_or(1.0))?;
        self.change_at(&path, |document, id, path| {
            document.increment(id, path, change)
        })
    }

    /// The plain value at a path, or `undefined` if there is none.
    #[wasm_bindgen(unchecked_return_type = "Json | undefined")]
    pub fn get(
        &self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
    ) -> Result<JsValue, Failure> {
        let found = with_steps(&path, |path| self.0.get(path))?;
        Ok(found.map_or(JsValue::UNDEFINED, to_js))
    }

    /// All values that were written to a path concurrently. The first is the one that `get` returns. The list has
    /// one value without a conflict, and is empty if the path does not exist.
    #[wasm_bindgen(unchecked_return_type = "Json[]")]
    pub fn conflicts(
        &self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
    ) -> Result<Array, Failure> {
        Ok(match with_steps(&path, |path| self.0.get(path))? {
            Some(Json::Conflict(values)) => values.into_iter().map(to_js).collect(),
            found => found.into_iter().map(to_js).collect(),
        })
    }

    /// The ids of a list's items, in order, or `[]` if there is no list. An id is the same at all replicas, and stays the
    /// same when its item is edited or moved. Use it as a `key` in React.
    #[wasm_bindgen(unchecked_return_type = "string[]")]
    pub fn ids(
        &self,
        #[wasm_bindgen(unchecked_param_type = "Path")] path: Vec<JsValue>,
    ) -> Result<Array, Failure> {
        let ids = with_steps(&path, |path| self.0.item_ids(path))?;
        Ok(self.0.cache.borrow_mut().ids(ids.unwrap_or_default()))
    }

    /// The whole document as a plain object.
    #[wasm_bindgen(getter, unchecked_return_type = "{ [key: string]: Json }")]
    pub fn value(&self) -> JsValue {
        self.0.cache.borrow_mut().value(&self.0)
    }

    /// Sets a path, without replacing unchanged counters.
    fn write(&mut self, path: &[JsValue], value: &JsValue, time: Option<u64>) -> Change {
        let value = from_js(value, path.len())?;
        let replica = &mut self.0;
        match with_steps(path, |path| {
            replica.state.set_untyped(replica.id, path, &value, time)
        })? {
            Ok(delta) => Ok(replica.apply(|_, _| delta)),
            Err(SetUntypedError::ChangedCounter(path)) => Err(Failure::argument(
                "value",
                &format!("{path} is a counter with another value: use increment() or setCounter()"),
            )),
            Err(error) => Err(error.into()),
        }
    }

    /// Applies a change at a path from JavaScript, and returns the encoded delta.
    fn change_at(
        &mut self,
        path: &[JsValue],
        change: impl FnOnce(
            &mut Causal<quipu_crdt::Document>,
            quipu_crdt::ReplicaId,
            &[Step<'_>],
        ) -> Result<Causal<quipu_crdt::Document>, DocumentError>,
    ) -> Change {
        with_steps(path, |path| {
            self.0.change(|document, id| change(document, id, path))
        })?
    }
}

/// Converts a path from JavaScript to [`Step`]s, and calls `read` with them. The steps borrow keys that live only here.
fn with_steps<R>(path: &[JsValue], read: impl FnOnce(&[Step<'_>]) -> R) -> Result<R, Failure> {
    let keys: Vec<Option<String>> = path.iter().map(JsValue::as_string).collect();
    let step = |(key, step): (&'_ Option<String>, &JsValue)| match key {
        Some(_) => Ok(None),
        None => index(step).map(Some),
    };
    let indexes: Vec<Option<usize>> = keys.iter().zip(path).map(step).collect::<Result<_, _>>()?;
    let steps = keys
        .iter()
        .zip(&indexes)
        .filter_map(|(key, index)| match (key, index) {
            (Some(key), _) => Some(Step::Key(key)),
            (None, index) => index.map(Step::At),
        });
    Ok(read(&steps.collect::<Vec<_>>()))
}

fn index(step: &JsValue) -> Result<usize, Failure> {
    unsigned("path", step.as_f64().unwrap_or(f64::NAN))
}
