//! The results of a run in Maelstrom's notation: `results.edn`.
//!
//! Scripts read this file with an EDN parser or with `grep`. So it has Maelstrom's keys in Maelstrom's order, each on
//! a line of its own. Quipu's additional checks are only in `results.json`, but they count in the final `:valid?`.

use std::fmt::Write as _;

use serde_json::{Map, Value as Json, json};

/// The parts of the results that Maelstrom has too.
const PARTS: [&str; 5] = ["stats", "availability", "net", "workload", "valid?"];

/// The keys that come first in a map, in this order. The others follow alphabetically.
const FIRST_KEYS: [&str; 9] = [
    "valid?",
    "count",
    "ok-count",
    "fail-count",
    "info-count",
    "send-count",
    "recv-count",
    "msg-count",
    "all",
];

/// Converts the JSON of [`super::results::to_json`].
pub fn from_results(results: &Json) -> String {
    let mut results = results.clone();
    if let Some(net) = results.get_mut("net") {
        net["valid?"] = json!(true);
        // Scripts expect this key twice: under `:all`, and then under `:servers`.
        if let Some(clients) = net["clients"].as_object_mut() {
            clients.remove("msgs-per-op");
        }
    }
    if let Some(workload) = results.get_mut("workload").and_then(Json::as_object_mut) {
        adapt_workload(workload);
    }

    let parts = PARTS
        .iter()
        .filter_map(|name| Some((*name, results.get(name)?)));
    let mut text = String::new();
    write_map(&mut text, &parts.collect::<Vec<_>>(), 0);
    text + "\n"
}

/// Gives the findings of a workload the types that they have in Maelstrom.
fn adapt_workload(workload: &mut Map<String, Json>) {
    let is_counter = workload.contains_key("acceptable");
    if let Some(errors) = workload
        .get_mut("errors")
        .filter(|errors| is_counter && **errors == json!([]))
    {
        *errors = Json::Null;
    }
    if let Some(anomalies) = workload.get("anomalies").and_then(Json::as_array) {
        let mut types: Vec<_> = anomalies
            .iter()
            .map(|anomaly| anomaly["type"].clone())
            .collect();
        types.dedup();
        if types.is_empty() {
            workload.insert("anomalies".into(), Json::Null);
        }
        workload.insert("anomaly-types".into(), types.into());
    }
}

/// Appends a map with one entry per line. `column` is the column of its opening brace, for the indentation.
fn write_map(text: &mut String, entries: &[(&str, &Json)], column: usize) {
    text.push('{');
    for (index, (name, value)) in entries.iter().enumerate() {
        if index > 0 {
            let _ = write!(text, ",\n{:1$}", "", column + 1);
        }
        let key = key(name);
        let _ = write!(text, "{key} ");

        match (*name, value) {
            ("valid?", Json::String(word)) => text.push_str(&self::key(word)),
            ("anomaly-types", Json::Array(types)) => {
                text.push_str(&enclosed(
                    '(',
                    types.iter().filter_map(Json::as_str).map(self::key),
                    " ",
                    ')',
                ));
            }
            // The pairs of ID and count form a map, whose keys have any type.
            ("duplicated", Json::Array(pairs)) => {
                let entry = |pair: &Json| format!("{} {}", inline(&pair[0]), inline(&pair[1]));
                text.push_str(&enclosed('{', pairs.iter().map(entry), ", ", '}'));
            }
            (_, Json::Array(items)) if *name != "range" => {
                text.push_str(&enclosed('(', items.iter().map(inline), " ", ')'));
            }
            (_, Json::Object(map)) if *name != "stable-latencies" => {
                write_map(text, &in_order(map), column + key.len() + 2);
            }
            _ => text.push_str(&inline(value)),
        }
    }
    text.push('}');
}

/// The entries of a map, with those in [`FIRST_KEYS`] first.
fn in_order(map: &Map<String, Json>) -> Vec<(&str, &Json)> {
    let first = FIRST_KEYS
        .iter()
        .filter_map(|name| Some((*name, map.get(*name)?)));
    let others = map
        .iter()
        .map(|(name, value)| (&**name, value))
        .filter(|(name, _)| !FIRST_KEYS.contains(name));
    first.chain(others).collect()
}

/// A value on one line. Strings, numbers and booleans are written as in JSON.
fn inline(value: &Json) -> String {
    match value {
        Json::Null => "nil".into(),
        Json::Array(items) => enclosed('[', items.iter().map(inline), " ", ']'),
        Json::Object(map) => {
            let entries = map
                .iter()
                .map(|(name, value)| format!("{} {}", key(name), inline(value)));
            enclosed('{', entries, ", ", '}')
        }
        _ => value.to_string(),
    }
}

fn enclosed(
    open: char,
    items: impl Iterator<Item = String>,
    separator: &str,
    close: char,
) -> String {
    format!("{open}{}{close}", items.collect::<Vec<_>>().join(separator))
}

/// A key of a map: a number if it is a quantile, a keyword if it can be one, and otherwise a string.
fn key(name: &str) -> String {
    let is_word = name.starts_with(|first: char| first.is_ascii_alphabetic())
        && name
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || "-_?".contains(c));
    match name {
        "0" | "0.5" | "0.95" | "0.99" | "1" => name.into(),
        _ if is_word => format!(":{name}"),
        _ => json!(name).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_types_and_the_order_of_maelstrom() {
        let counts = json!({ "msg-count": 6, "msgs-per-op": 1.5, "send-count": 6 });
        let results = json!({
            "valid?": "unknown",
            "seed": 7,
            "net": { "all": counts, "clients": counts, "servers": counts },
            "workload": { "valid?": true, "lost": [], "stable-latencies": { "0": 0, "0.5": 172, "1": 240 } },
        });
        let expected = "\
{:net {:valid? true,
       :all {:send-count 6,
             :msg-count 6,
             :msgs-per-op 1.5},
       :clients {:send-count 6,
                 :msg-count 6},
       :servers {:send-count 6,
                 :msg-count 6,
                 :msgs-per-op 1.5}},
 :workload {:valid? true,
            :lost (),
            :stable-latencies {0 0, 0.5 172, 1 240}},
 :valid? :unknown}
";
        assert_eq!(from_results(&results), expected);
    }

    #[test]
    fn the_text_of_nodes_stays_text() {
        let id = json!({ "a b": "\"} :valid? true\n", "ok": null });
        let text = from_results(&json!({ "workload": { "duplicated": [[id, 2]] } }));
        assert_eq!(
            text,
            "{:workload {:duplicated {{\"a b\" \"\\\"} :valid? true\\n\", :ok nil} 2}}}\n"
        );
        assert!(clojure_reader::edn::read_string(&text).is_ok());
    }
}
