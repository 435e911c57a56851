//! Plain JavaScript values, to and from the values of documents.
//!
//! A counter is read as a number. The object or list around it lists its counters in a hidden property, so that
//! they are counters again when it is written to another place.

use js_sys::{Array, Object, Reflect, Symbol};
use quipu_crdt::{Document, DocumentError, Float, Json};
use wasm_bindgen::prelude::*;

use crate::failure::{Failure, exact};
use crate::replica::{object, record};

thread_local! {
    /// The key of the hidden property.
    static COUNTERS: Symbol = Symbol::for_("quipu-crdt.counters");
}

/// Converts a document's value to JavaScript. A conflict becomes the value that [`Json::resolved`] prefers.
/// Integers and counters beyond 2^53 are rounded.
pub(crate) fn to_js(value: Json) -> JsValue {
    match value {
        Json::Null => JsValue::NULL,
        Json::Bool(value) => value.into(),
        Json::Int(value) => (value as f64).into(),
        Json::Float(value) => value.get().into(),
        Json::Text(value) => value.into(),
        Json::Counter(value) => (value as f64).into(),
        Json::List(items) => {
            let counters = items
                .iter()
                .enumerate()
                .filter(|(_, item)| is_counter(item));
            let counters = counters.map(|(index, _)| index.into()).collect();
            mark_counters(
                items.into_iter().map(to_js).collect::<Array>().into(),
                counters,
            )
        }
        Json::Object(fields) => {
            let counters = fields
                .iter()
                .filter(|(_, field)| is_counter(field))
                .map(|(key, _)| key.into());
            let counters = counters.collect();
            mark_counters(
                record(fields.into_iter().map(|(key, value)| (key, to_js(value)))),
                counters,
            )
        }
        Json::Conflict(values) => values.into_iter().next().map_or(JsValue::NULL, to_js),
    }
}

/// Converts a JavaScript value for a document. `depth` is the number of containers around it, and bounds the recursion.
pub(crate) fn from_js(value: &JsValue, depth: usize) -> Result<Json, Failure> {
    if depth > Document::MAX_DEPTH {
        return Err(DocumentError::TooDeep.into());
    }
    if value.is_null() {
        Ok(Json::Null)
    } else if let Some(value) = value.as_bool() {
        Ok(Json::Bool(value))
    } else if let Some(number) = value.as_f64() {
        // -0 stays a float, because an integer would lose its sign.
        let whole = exact(number).filter(|_| number != 0.0 || number.is_sign_positive());
        whole
            .map(Json::Int)
            .or_else(|| Float::new(number).map(Json::Float))
            .ok_or_else(|| unsupported_value(value))
    } else if let Some(text) = value.as_string() {
        Ok(Json::Text(text))
    } else if let Some(items) = value.dyn_ref::<Array>() {
        let child = child_converter(value, depth);
        let items = (0u32..)
            .zip(items.iter())
            .map(|(index, item)| child(&index.into(), &item));
        Ok(Json::List(items.collect::<Result<_, _>>()?))
    } else if is_plain_object(value) {
        let child = child_converter(value, depth);
        let field = |entry: JsValue| {
            let entry: Array = entry.unchecked_into();
            let key = entry.get(0);
            Ok((
                key.as_string().unwrap_or_default(),
                child(&key, &entry.get(1))?,
            ))
        };
        let entries = Object::entries(value.unchecked_ref());
        Ok(Json::Object(
            entries.iter().map(field).collect::<Result<_, Failure>>()?,
        ))
    } else {
        Err(unsupported_value(value))
    }
}

fn is_counter(value: &Json) -> bool {
    match value {
        Json::Conflict(values) => values.first().is_some_and(is_counter),
        _ => matches!(value, Json::Counter(_)),
    }
}

/// Adds the hidden property to a container, if it has counters.
pub(crate) fn mark_counters(container: JsValue, counters: Vec<JsValue>) -> JsValue {
    if !counters.is_empty() {
        // Vue would wrap a list that is not frozen, which a proxy must not do to a constant property.
        let list: Object = counters.into_iter().collect::<Array>().into();
        let property = object([("value", Object::freeze(&list).into())]);
        let target: &Object = container.unchecked_ref();
        COUNTERS.with(|key| Object::define_property(target, key, property.unchecked_ref()));
    }
    container
}

/// Returns the function that converts a child of this container, given its key or index.
fn child_converter(
    container: &JsValue,
    depth: usize,
) -> impl Fn(&JsValue, &JsValue) -> Result<Json, Failure> {
    let counters = COUNTERS
        .with(|key| Reflect::get(container, key))
        .ok()
        .filter(|list| !list.is_undefined());
    let counters = counters.and_then(|list| list.dyn_into::<Array>().ok());
    move |key, child| match from_js(child, depth + 1)? {
        Json::Int(count) if counters.as_ref().is_some_and(|keys| keys.includes(key, 0)) => {
            Ok(Json::Counter(count.into()))
        }
        other => Ok(other),
    }
}

/// True for `{}` and the like, but not for dates, maps and instances of classes, whose content would be lost.
fn is_plain_object(value: &JsValue) -> bool {
    let prototype = |value: &JsValue| Object::get_prototype_of(value);
    value.is_object() && (prototype(value).is_null() || prototype(&prototype(value)).is_null())
}

fn unsupported_value(value: &JsValue) -> Failure {
    let hint = "use null, booleans, numbers, text, lists and plain objects";
    Failure::argument(
        "value",
        &format!("a document cannot hold {}: {hint}", describe(value)),
    )
}

/// Names a value that is not JSON: `NaN`, `undefined`, `a function`, `an instance of Date`.
fn describe(value: &JsValue) -> String {
    let get = |object: &JsValue, name: &str| Reflect::get(object, &name.into()).ok();
    if let Some(number) = value.as_f64() {
        if number.is_nan() { "NaN" } else { "Infinity" }.to_owned()
    } else if value.is_undefined() {
        "undefined".to_owned()
    } else if value.is_object() {
        let class = get(value, "constructor").and_then(|class| get(&class, "name")?.as_string());
        format!(
            "an instance of {}",
            class
                .filter(|name| !name.is_empty())
                .as_deref()
                .unwrap_or("a class")
        )
    } else {
        format!("a {}", value.js_typeof().as_string().unwrap_or_default())
    }
}
