//! Requests to the logs of the `kafka` workload, and their replies: the fields of each message.

use std::sync::Arc;

use quipu_node::{LogMessages, LogOffsets, LogReply, LogRequest, Value};

use crate::fields::Fields;
use crate::reply_shape::{ReplyShape, list};
use crate::request::{MalformedRequest, take_required, take_text, wrong_type};

/// The fields of a request.
pub(crate) fn request_fields(request: &LogRequest) -> Vec<(&'static str, Value)> {
    match request {
        LogRequest::Send { key, message } => {
            vec![
                ("key", Value::Text(Arc::clone(key))),
                ("msg", message.clone()),
            ]
        }
        LogRequest::Poll(offsets) | LogRequest::CommitOffsets(offsets) => {
            vec![("offsets", offsets_value(offsets))]
        }
        LogRequest::ListCommittedOffsets(keys) => {
            let keys = keys.iter().cloned().map(Value::Text).collect();
            vec![("keys", Value::List(keys))]
        }
    }
}

/// Parses a request to logs. The type of the body must be one of the four log requests.
pub(crate) fn parse_request(body: &mut Fields<'_>) -> Result<LogRequest, MalformedRequest> {
    let kind = body.kind().to_owned();
    Ok(match &*kind {
        "send" => {
            let key = take_text(body, &kind, "key")?;
            LogRequest::Send {
                key,
                message: take_required(body, &kind, "msg")?,
            }
        }
        "list_committed_offsets" => {
            let keys = take_required(body, &kind, "keys")?;
            let names = list(&keys).and_then(|keys| {
                let name = |key: &Value| key.as_text().map(Arc::from);
                keys.iter().map(name).collect()
            });
            LogRequest::ListCommittedOffsets(
                names.ok_or_else(|| wrong_type(&kind, "keys", "a list of strings", &keys))?,
            )
        }
        _ => {
            let value = take_required(body, &kind, "offsets")?;
            let expected = "an object from keys to offsets";
            let offsets = parse_offsets(&value)
                .ok_or_else(|| wrong_type(&kind, "offsets", expected, &value))?;
            if kind == "poll" {
                LogRequest::Poll(offsets)
            } else {
                LogRequest::CommitOffsets(offsets)
            }
        }
    })
}

/// The shape of a reply, and the values of its fields.
pub(crate) fn reply_parts(reply: &LogReply) -> (ReplyShape, Vec<Value>) {
    match reply {
        LogReply::Sent(offset) => (ReplyShape::Send, vec![(*offset).into()]),
        LogReply::Polled(logs) => {
            let pair = |(offset, message): &(u64, Value)| {
                Value::List([(*offset).into(), message.clone()].into())
            };
            let logs = logs.iter().map(|(key, messages)| {
                (
                    Arc::clone(key),
                    Value::List(messages.iter().map(pair).collect()),
                )
            });
            (ReplyShape::Poll, vec![Value::map(logs)])
        }
        LogReply::OffsetsCommitted => (ReplyShape::CommitOffsets, vec![]),
        LogReply::CommittedOffsets(offsets) => (
            ReplyShape::ListCommittedOffsets,
            vec![offsets_value(offsets)],
        ),
    }
}

/// Parses an object from keys to integer offsets. Offsets outside `u64` are left out: a negative one means that the log
/// has none. Returns `None` for any other shape.
pub(crate) fn parse_offsets(value: &Value) -> Option<LogOffsets> {
    let Value::Map(offsets) = value else {
        return None;
    };

    let mut parsed = LogOffsets::new();
    for (key, offset) in offsets.iter() {
        if let Ok(offset) = u64::try_from(offset.as_int()?) {
            parsed.insert(Arc::clone(key), offset);
        }
    }
    Some(parsed)
}

/// Returns true for an object whose integers all fit into `u64` or are -1, which stands for no offset.
pub(crate) fn offsets_are_in_range(offsets: &Value) -> bool {
    let Value::Map(offsets) = offsets else {
        return false;
    };
    let mut offsets = offsets.values().filter_map(Value::as_int);
    offsets.all(|offset| offset == -1 || u64::try_from(offset).is_ok())
}

/// True for an object from keys to lists of pairs: offset and message. Offsets may be any integers.
pub(crate) fn is_poll_result(value: &Value) -> bool {
    let Value::Map(logs) = value else {
        return false;
    };
    let is_pair =
        |pair: &Value| matches!(pair.as_list(), Some([offset, _]) if offset.as_int().is_some());
    logs.values()
        .all(|log| list(log).is_some_and(|log| log.iter().all(is_pair)))
}

/// Parses an object from keys to lists of `[offset, message]`. Returns `None` for any other shape, and if an offset
/// does not fit into `u64`.
pub(crate) fn parse_messages(value: &Value) -> Option<LogMessages> {
    let Value::Map(logs) = value else { return None };
    let pair = |pair: &Value| {
        let [offset, message] = pair.as_list()? else {
            return None;
        };
        let offset = u64::try_from(offset.as_int()?).ok()?;
        Some((offset, message.clone()))
    };

    let mut polled = LogMessages::new();
    for (key, messages) in logs.iter() {
        let messages = list(messages)?.iter().map(pair).collect::<Option<_>>()?;
        polled.insert(Arc::clone(key), messages);
    }
    Some(polled)
}

fn offsets_value(offsets: &LogOffsets) -> Value {
    Value::map(
        offsets
            .iter()
            .map(|(key, offset)| (Arc::clone(key), (*offset).into())),
    )
}

#[cfg(test)]
mod tests {
    use quipu_node::{Reply, Request};

    use super::*;
    use crate::{
        body_text, check_reply, decode_body, decode_request, encode_reply, encode_request,
    };

    fn up_to(offset: u64) -> LogOffsets {
        LogOffsets::from([("a".into(), offset)])
    }

    #[test]
    fn requests_are_those_of_maelstrom() {
        for (request, written) in [
            (
                LogRequest::Send {
                    key: "a".into(),
                    message: 7_i64.into(),
                },
                r#"{"key":"a","msg":7,"msg_id":1,"type":"send"}"#,
            ),
            (
                LogRequest::Poll(up_to(2)),
                r#"{"msg_id":1,"offsets":{"a":2},"type":"poll"}"#,
            ),
            (
                LogRequest::CommitOffsets(up_to(2)),
                r#"{"msg_id":1,"offsets":{"a":2},"type":"commit_offsets"}"#,
            ),
            (
                LogRequest::ListCommittedOffsets(["a".into()].into()),
                r#"{"keys":["a"],"msg_id":1,"type":"list_committed_offsets"}"#,
            ),
        ] {
            let request = Request::Log(request);
            assert_eq!(body_text(encode_request(&request, 1)), written);
            assert_eq!(decode_request(written).request, Ok(request));
        }
    }

    #[test]
    fn malformed_requests_are_refused_with_the_name_of_the_field() {
        for (written, why) in [
            (
                r#"{"type":"send","key":"a"}"#,
                "`send` needs the field `msg`",
            ),
            (
                r#"{"type":"send","key":3,"msg":1}"#,
                "`key` of `send` must be a string, but it holds 3",
            ),
            (
                r#"{"type":"poll","offsets":{"a":"1"}}"#,
                "`offsets` of `poll` must be an object from keys to offsets, but it holds {\"a\":\"1\"}",
            ),
            (
                r#"{"type":"list_committed_offsets","keys":[1]}"#,
                "`keys` of `list_committed_offsets` must be a list of strings, but it holds [1]",
            ),
        ] {
            assert_eq!(
                decode_request(written).request,
                Err(MalformedRequest(why.into()))
            );
        }
    }

    #[test]
    fn replies_are_those_of_maelstrom() {
        let messages = LogMessages::from([("a".into(), vec![(2, 7_i64.into()), (5, Value::Null)])]);
        for (shape, reply, written) in [
            (
                ReplyShape::Send,
                LogReply::Sent(5),
                r#"{"type":"send_ok","in_reply_to":3,"offset":5}"#,
            ),
            (
                ReplyShape::Poll,
                LogReply::Polled(messages),
                r#"{"type":"poll_ok","in_reply_to":3,"msgs":{"a":[[2,7],[5,null]]}}"#,
            ),
            (
                ReplyShape::CommitOffsets,
                LogReply::OffsetsCommitted,
                r#"{"type":"commit_offsets_ok","in_reply_to":3}"#,
            ),
            (
                ReplyShape::ListCommittedOffsets,
                LogReply::CommittedOffsets(up_to(2)),
                r#"{"type":"list_committed_offsets_ok","in_reply_to":3,"offsets":{"a":2}}"#,
            ),
        ] {
            let reply = Reply::Log(reply);
            let mut bytes = Vec::new();
            encode_reply(&reply, 3, &mut bytes).expect("JSON can hold it");
            assert_eq!(String::from_utf8_lossy(&bytes), written);
            assert_eq!(
                check_reply(shape, &decode_body(written).expect("an object")),
                Ok(reply)
            );
        }
    }

    #[test]
    fn a_negative_committed_offset_means_that_there_is_none() {
        let body =
            r#"{"type":"list_committed_offsets_ok","in_reply_to":3,"offsets":{"a":2,"b":-1}}"#;
        let reply = check_reply(
            ReplyShape::ListCommittedOffsets,
            &decode_body(body).expect("an object"),
        );
        assert_eq!(reply, Ok(Reply::Log(LogReply::CommittedOffsets(up_to(2)))));
    }

    #[test]
    fn offsets_are_any_integers() {
        for (shape, body) in [
            (
                ReplyShape::Send,
                r#"{"type":"send_ok","in_reply_to":3,"offset":-7}"#,
            ),
            (
                ReplyShape::Poll,
                r#"{"type":"poll_ok","in_reply_to":3,"msgs":{"a":[[18446744073709551616,1],[2,1]]}}"#,
            ),
            (
                ReplyShape::ListCommittedOffsets,
                r#"{"type":"list_committed_offsets_ok","in_reply_to":3,"offsets":{"a":-2}}"#,
            ),
        ] {
            let reply = check_reply(shape, &decode_body(body).expect("an object"))
                .expect("of the documented form");
            let mut bytes = Vec::new();
            encode_reply(&reply, 3, &mut bytes).expect("JSON can hold it");
            assert_eq!(String::from_utf8_lossy(&bytes), body);
        }
    }
}
