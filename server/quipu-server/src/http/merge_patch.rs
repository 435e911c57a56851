//! The difference between two JSON objects, as a JSON merge patch (RFC 7396).

use serde_json::{Map, Value};

pub(super) type JsonObject = Map<String, Value>;

/// Returns the patch that turns `old` into `new`. It is empty if they are equal. Null removes a name, so `new` must
/// not contain null.
pub(super) fn diff(old: &JsonObject, new: &JsonObject) -> JsonObject {
    let removed = old.keys().filter(|name| !new.contains_key(*name));
    let mut patch: JsonObject = removed.map(|name| (name.clone(), Value::Null)).collect();

    for (name, value) in new {
        let change = match (old.get(name), value) {
            (Some(before), _) if before == value => continue,
            (Some(Value::Object(before)), Value::Object(after)) => diff(before, after).into(),
            _ => value.clone(),
        };
        patch.insert(name.clone(), change);
    }
    patch
}
