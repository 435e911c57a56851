//! Short descriptions of messages, for diagrams and stories.

use quipu_maelstrom::{Body, decode_answer, decode_body, decode_kv_request};
use quipu_node::nodes::LeaderMessage;
use quipu_node::{MicroOperation, PeerMessage, Value};
use quipu_sim::Endpoint;

/// A short description of a message: `add 3`, `cas total 5 -> 7`, `gossip {known: [1, 2]}`.
pub(crate) fn label(from: Endpoint, to: Endpoint, body: &str) -> String {
    let fields = decode_body(body).unwrap_or_default();
    if let Endpoint::Service(service) = to
        && let Some(request) = decode_kv_request(service, &fields)
    {
        return request.to_string();
    }
    if let (Endpoint::Service(_), Some((_, answer))) = (from, decode_answer(body)) {
        return match answer {
            Ok(answer) => answer.to_string(),
            Err(error) => error.to_string(),
        };
    }
    shortened(&generic_label(&fields))
}

/// Describes any message by its type and its fields, without message ids.
fn generic_label(fields: &Body) -> String {
    let kind = fields
        .get("type")
        .and_then(Value::as_text)
        .unwrap_or("(no type)");
    let payload: Vec<(&str, Value)> = fields
        .iter()
        .filter(|(key, _)| !matches!(&***key, "type" | "msg_id" | "in_reply_to"))
        .map(|(key, value)| (&**key, value.clone()))
        .collect();

    match &payload[..] {
        [] => kind.to_owned(),
        [("txn", operations)] if let Some(operations) = MicroOperation::from_value(operations) => {
            format!(
                "{kind} {}",
                MicroOperation::describe(&operations, kind == "txn_ok")
            )
        }
        [("content", content)]
            if kind == "custom"
                && let Some(message) = leader_message(content) =>
        {
            message.to_string()
        }
        [(_, only)] => format!("{kind} {only}"),
        _ => format!("{kind} {}", Value::map(payload)),
    }
}

/// Decodes a message of the built-in counters with a leader, which is a list of numbers.
fn leader_message(content: &Value) -> Option<LeaderMessage> {
    let content = content.clone();
    LeaderMessage::of_message(&PeerMessage::Custom { content })
}

/// Cuts a text after 160 characters.
fn shortened(text: &str) -> String {
    match text.char_indices().nth(160) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use quipu_node::Service;

    use super::*;

    #[test]
    fn labels_are_short_and_readable() {
        let client = Endpoint::Client(1);
        let node = Endpoint::Node(0);
        let store = Endpoint::Service(Service::SeqKv);
        let cases = [
            (
                client,
                node,
                r#"{"type":"add","delta":3,"msg_id":1}"#,
                "add 3",
            ),
            (client, node, r#"{"type":"read","msg_id":1}"#, "read"),
            (
                node,
                client,
                r#"{"type":"read_ok","value":[1,2],"in_reply_to":1}"#,
                "read_ok [1, 2]",
            ),
            (
                node,
                store,
                r#"{"type":"cas","key":"total","from":5,"to":7,"msg_id":2}"#,
                "cas total 5 -> 7",
            ),
            (
                store,
                node,
                r#"{"type":"error","code":20,"text":"x","in_reply_to":2}"#,
                "key does not exist",
            ),
            (
                node,
                Endpoint::Node(1),
                r#"{"type":"gossip","a":1,"b":[2]}"#,
                "gossip {a: 1, b: [2]}",
            ),
            (
                client,
                node,
                r#"{"type":"txn","txn":[["r",1,null],["w",2,3]]}"#,
                "txn read 1, write 2 = 3",
            ),
            (
                node,
                client,
                r#"{"type":"txn_ok","txn":[["r",1,null]]}"#,
                "txn_ok read 1 = null",
            ),
            (node, store, r#"{"what":1}"#, "(no type) 1"),
            (
                node,
                Endpoint::Node(1),
                r#"{"type":"custom","content":[52,1,0,2]}"#,
                "write 2",
            ),
        ];
        for (from, to, body, expected) in cases {
            assert_eq!(label(from, to, body), expected);
        }
    }
}
