//! The answer of a simulated service, as a node receives it.

use quipu_maelstrom::{Body, encode_answer};
use quipu_node::{Answer, KvError, Value};
use quipu_sim::RefusedSwap;

/// The body of a service's answer. The `refusal` of a swap gives its error the text that Maelstrom sends.
pub(crate) fn answer_body(
    answer: &Result<Answer, KvError>,
    refusal: Option<&RefusedSwap>,
    in_reply_to: &Value,
) -> Body {
    let mut body = encode_answer(answer, in_reply_to);
    if let Some(refusal) = refusal {
        body.insert("text".into(), Value::text(refusal.to_string()));
    }
    body
}
