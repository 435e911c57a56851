//! The updates that scenes send to the nodes of each workload, and their effect on reads.

use quipu_harness::history::Workload;
use serde_json::{Value as Json, json};

use super::stage::{add, amount, amounts_in, contains_adds};

/// The request for the update with this index. [`includes_update`] recognizes it in a read.
pub(super) fn update(workload: Workload, index: u16) -> Json {
    let number = amount(index);
    match workload {
        Workload::MvRegister => json!({ "type": "write", "value": number }),
        Workload::Cart => json!({ "type": "add_item", "product": "milk", "quantity": number }),
        Workload::OrSet => json!({ "type": "add", "element": index }),
        Workload::Text => json!({ "type": "insert", "position": 0, "text": index.to_string() }),
        _ => add(number),
    }
}

/// The data in the reply to a read, normalized so that equal states compare equal. Null if the read has failed.
pub(super) fn read_result(reply: &Json) -> Json {
    let fields = ["value", "values", "lines"].map(|name| &reply[name]);
    let data = fields
        .into_iter()
        .find(|data| !data.is_null())
        .unwrap_or(&reply["text"]);
    if reply["type"] == "read_ok" {
        normalized(data.clone())
    } else {
        Json::Null
    }
}

/// The one form of a value: sorted, and without empty lines of a cart.
pub(super) fn normalized(mut data: Json) -> Json {
    match &mut data {
        Json::Array(items) => items.sort_by_cached_key(ToString::to_string),
        // A quantity of 0 is the same as no line.
        Json::Object(lines) => lines.retain(|_, quantity| *quantity != 0),
        _ => {}
    }
    data
}

/// True if the reply to a read includes the [`update`] with this index.
pub(super) fn includes_update(workload: Workload, reply: &Json, index: u16) -> bool {
    let data = read_result(reply);
    let digits = index.to_string();
    match (workload, &data) {
        (Workload::OrSet, Json::Array(elements)) => elements
            .iter()
            .any(|element| element.to_string().trim_matches('"') == digits),
        (Workload::Text, Json::String(text)) => text.contains(&digits),
        _ => amounts_in(&data)
            .into_iter()
            .any(|sum| contains_adds(sum, amount(index))),
    }
}

pub(super) fn element(kind: &str, element: &Json) -> Json {
    json!({ "type": kind, "element": element })
}

pub(super) fn item(kind: &str, product: &str, quantity: u64) -> Json {
    json!({ "type": kind, "product": product, "quantity": quantity })
}

pub(super) fn remove_item(product: &str) -> Json {
    json!({ "type": "remove_item", "product": product })
}

pub(super) fn insert(position: usize, text: &str) -> Json {
    json!({ "type": "insert", "position": position, "text": text })
}

pub(super) fn delete(position: usize, length: usize) -> Json {
    json!({ "type": "delete", "position": position, "length": length })
}
