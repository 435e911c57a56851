//! The JSON bodies of a run's messages, kept until the run has been checked and written.
//!
//! Reports show all bodies. The search for the causes of a failure reads only those marked as *evidence*: messages
//! between nodes, exactly as their senders wrote them.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::Value as Json;

/// Maximum total size of the bodies. A body that would exceed it is dropped.
const MAX_BYTES: usize = 256 << 20;

/// JSON bodies by message number. Clones share the text.
#[derive(Clone, Debug, Default)]
pub struct Bodies {
    by_message: BTreeMap<u64, StoredBody>,
    bytes: usize,
}

#[derive(Clone, Debug)]
struct StoredBody {
    body: Arc<str>,
    is_evidence: bool,
}

impl Bodies {
    /// Stores a body, unless it exceeds the size limit. `is_evidence` is true for a message between nodes that its
    /// sender wrote as JSON.
    pub fn keep(&mut self, message: u64, body: &Arc<str>, is_evidence: bool) {
        if self.bytes + body.len() <= MAX_BYTES {
            self.bytes += body.len();
            self.by_message.insert(
                message,
                StoredBody {
                    body: Arc::clone(body),
                    is_evidence,
                },
            );
        }
    }

    /// The body of a message, if it was kept.
    pub fn get(&self, message: u64) -> Option<&str> {
        self.by_message.get(&message).map(|kept| &*kept.body)
    }

    /// The body of a message between nodes, if it was kept and its sender wrote it as JSON.
    pub fn evidence(&self, message: u64) -> Option<&str> {
        self.by_message
            .get(&message)
            .filter(|kept| kept.is_evidence)
            .map(|kept| &*kept.body)
    }

    /// True if the message contains `element` as a number, a text or a key, in any field except message ids. `None` if
    /// its body is not available as evidence.
    pub(crate) fn mentions(&self, message: u64, element: u64) -> Option<bool> {
        let body = self.evidence(message)?;
        let digits = element.to_string();
        // Most bodies do not contain the digits, and need not be parsed.
        if !body.contains(&digits) {
            return Some(false);
        }

        let parsed: Json = serde_json::from_str(body).ok()?;
        let Json::Object(fields) = parsed else {
            return Some(false);
        };

        let mut payload = fields
            .iter()
            .filter(|(key, _)| !matches!(key.as_str(), "msg_id" | "in_reply_to"));
        Some(payload.any(|(key, value)| *key == digits || contains(value, element, &digits)))
    }

    /// True if a message between nodes asks for an answer: it has a `msg_id`, and is not an answer itself.
    pub(crate) fn is_request(&self, message: u64) -> bool {
        let body = self
            .evidence(message)
            .and_then(|body| serde_json::from_str::<Json>(body).ok());
        body.is_some_and(|body| !body["msg_id"].is_null() && body["in_reply_to"].is_null())
    }

    /// Returns the `type` of a message and its top-level integer fields by name, without message ids. `None` if its
    /// body is not available as evidence.
    pub(crate) fn integer_fields(&self, message: u64) -> Option<(String, Vec<(String, i128)>)> {
        let Json::Object(fields) = serde_json::from_str(self.evidence(message)?).ok()? else {
            return None;
        };
        let kind = fields
            .get("type")
            .and_then(Json::as_str)
            .unwrap_or_default()
            .to_owned();

        let payload = fields
            .into_iter()
            .filter(|(key, _)| !matches!(key.as_str(), "msg_id" | "in_reply_to"));
        let integers = payload.filter_map(|(key, value)| Some((key, i128::from(value.as_i64()?))));
        Some((kind, integers.collect()))
    }
}

/// True if `element` occurs anywhere in `value`. `digits` is its decimal form.
fn contains(value: &Json, element: u64, digits: &str) -> bool {
    match value {
        Json::Number(number) => number.as_u64() == Some(element),
        Json::String(text) => text == digits,
        Json::Array(items) => items.iter().any(|item| contains(item, element, digits)),
        Json::Object(fields) => fields
            .iter()
            .any(|(key, value)| key == digits || contains(value, element, digits)),
        Json::Null | Json::Bool(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_element_is_found_in_any_field_except_message_ids() {
        let mut bodies = Bodies::default();
        let texts = [
            r#"{"type":"have","elements":[3,17]}"#,
            r#"{"type":"have","seen":{"17":true},"msg_id":3}"#,
            r#"{"type":"have","elements":[170,"x17"],"msg_id":17,"in_reply_to":17}"#,
        ];
        for (message, text) in (1..).zip(texts) {
            bodies.keep(message, &text.into(), true);
        }
        assert_eq!(
            [1, 2, 3, 4].map(|message| bodies.mentions(message, 17)),
            [Some(true), Some(true), Some(false), None]
        );
    }
}
