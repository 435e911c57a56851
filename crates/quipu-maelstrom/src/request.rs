//! Requests of clients: read by a node, written by a harness.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use quipu_node::{ErrorKind, KvRequest, MicroOperation, NodeId, Reply, Request, Value};

use crate::fields::Fields;
use crate::logs;
use crate::message::Body;
use crate::service::kv_fields;
use crate::value::to_json;

/// A client's message as a node reads it.
#[derive(Clone, Debug, PartialEq)]
pub struct Incoming {
    /// The message number that the reply must name. Without one, no reply is possible.
    pub msg_id: Option<i64>,
    /// The request, or the reason why it is malformed.
    pub request: Result<Request, MalformedRequest>,
}

/// The reason why a body is not a request, in one sentence that names the field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MalformedRequest(pub String);

impl MalformedRequest {
    /// The reply to the client: error 12.
    pub fn to_reply(&self) -> Reply {
        Reply::error(ErrorKind::Malformed, self.0.as_str())
    }
}

impl fmt::Display for MalformedRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for MalformedRequest {}

/// The content of `init`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Init {
    /// The node's own name.
    pub node: NodeId,
    /// All nodes, in the same order everywhere.
    pub nodes: Arc<[NodeId]>,
}

/// Reads a client's body.
///
/// `add` with an `element` is [`Request::AddElement`], and with an integer `delta` of 64 bits [`Request::Add`]; `1.0`
/// is not an integer. A `read`, `write` or `cas` with a `key` is [`Request::Kv`]. Every type that this crate does not
/// know is [`Request::Custom`]. Unknown fields of known requests are ignored.
pub fn decode_request(body: &str) -> Incoming {
    match Fields::parse(body) {
        Ok(fields) => Incoming {
            msg_id: fields.msg_id,
            request: parse_request(fields),
        },
        Err(error) => Incoming {
            msg_id: Fields::salvage_msg_id(body),
            request: Err(MalformedRequest(error.to_string())),
        },
    }
}

/// Reads the body of an `init`, and its message number.
pub fn decode_init(body: &str) -> Result<(i64, Init), MalformedRequest> {
    let mut fields = Fields::parse(body).map_err(|error| MalformedRequest(error.to_string()))?;
    let msg_id = fields
        .msg_id
        .ok_or_else(|| malformed("`init` needs an integer `msg_id`"))?;
    let node = match take_required(&mut fields, "init", "node_id")? {
        Value::Text(name) => NodeId::new(name),
        other => return Err(wrong_type("init", "node_id", "a string", &other)),
    };
    let node_ids = take_required(&mut fields, "init", "node_ids")?;
    let nodes: Arc<[NodeId]> = parse_names("init", "node_ids", &node_ids)?.into();

    if !nodes.contains(&node) {
        return Err(malformed(format!(
            "`node_ids` of `init` does not name `{node}` itself"
        )));
    }
    Ok((msg_id, Init { node, nodes }))
}

/// The body of a request as a harness writes it.
pub fn encode_request(request: &Request, msg_id: i64) -> Body {
    let mut body = Body::new();
    let mut put = |key: &str, value: Value| drop(body.insert(key.into(), value));

    match request {
        Request::Echo(payload) => put("echo", payload.clone()),
        Request::Broadcast(message) => put("message", message.clone()),
        Request::Add(delta) => put("delta", (*delta).into()),
        Request::AddElement(element) | Request::RemoveElement(element) => {
            put("element", element.clone());
        }
        Request::Write { value, context } => {
            put("value", value.clone());
            if let Some(context) = context {
                put("context", context.clone());
            }
        }
        Request::Insert { position, text } => {
            put("position", (*position).into());
            put("text", Value::Text(Arc::clone(text)));
        }
        Request::Delete { position, length } => {
            put("position", (*position).into());
            put("length", (*length).into());
        }
        Request::AddItem { product, quantity } | Request::SetQuantity { product, quantity } => {
            put("product", Value::Text(Arc::clone(product)));
            put("quantity", (*quantity).into());
        }
        Request::RemoveItem(product) => put("product", Value::Text(Arc::clone(product))),
        Request::Topology(topology) => {
            let neighbours = topology
                .iter()
                .map(|(node, list)| (node.to_text(), name_list(list)));
            put("topology", Value::map(neighbours));
        }
        Request::Kv(request) => {
            for (key, value) in kv_fields(request) {
                put(key, value);
            }
        }
        Request::Log(request) => {
            for (key, value) in logs::request_fields(request) {
                put(key, value);
            }
        }
        Request::Transact(operations) => put("txn", MicroOperation::to_value(operations)),
        Request::Custom {
            fields: Value::Map(fields),
            ..
        } => {
            for (key, value) in fields.iter() {
                put(key, value.clone());
            }
        }
        Request::Generate | Request::Checkout | Request::Read | Request::Custom { .. } => {}
    }

    put("type", request.kind().into());
    put("msg_id", msg_id.into());
    body
}

/// The body of an `init` as a harness writes it.
pub fn encode_init(init: &Init, msg_id: i64) -> Body {
    Body::from([
        ("type".into(), "init".into()),
        ("msg_id".into(), msg_id.into()),
        ("node_id".into(), Value::Text(init.node.to_text())),
        ("node_ids".into(), name_list(&init.nodes)),
    ])
}

fn name_list(nodes: &[NodeId]) -> Value {
    Value::List(
        nodes
            .iter()
            .map(|node| Value::Text(node.to_text()))
            .collect(),
    )
}

fn parse_request(mut body: Fields<'_>) -> Result<Request, MalformedRequest> {
    match body.kind() {
        "" => Err(malformed("`type` is missing")),
        "echo" => Ok(Request::Echo(take_required(&mut body, "echo", "echo")?)),
        "generate" => Ok(Request::Generate),
        "topology" => parse_topology(&take_required(&mut body, "topology", "topology")?)
            .map(Request::Topology),
        "broadcast" => take_required(&mut body, "broadcast", "message").map(Request::Broadcast),
        "add" => parse_add(&mut body),
        "remove" => take_required(&mut body, "remove", "element").map(Request::RemoveElement),
        "read" | "write" | "cas" if body.has("key") => parse_kv_request(&mut body).map(Request::Kv),
        "write" => {
            let value = take_required(&mut body, "write", "value")?;
            let context = body.take("context");
            Ok(Request::Write { value, context })
        }
        "insert" => {
            let position = take_u64(&mut body, "insert", "position")?;
            let text = take_text(&mut body, "insert", "text")?;
            Ok(Request::Insert { position, text })
        }
        "delete" => {
            let position = take_u64(&mut body, "delete", "position")?;
            let length = take_u64(&mut body, "delete", "length")?;
            Ok(Request::Delete { position, length })
        }
        "add_item" => {
            let (product, quantity) = take_item(&mut body, "add_item")?;
            Ok(Request::AddItem { product, quantity })
        }
        "set_quantity" => {
            let (product, quantity) = take_item(&mut body, "set_quantity")?;
            Ok(Request::SetQuantity { product, quantity })
        }
        "remove_item" => take_text(&mut body, "remove_item", "product").map(Request::RemoveItem),
        "checkout" => Ok(Request::Checkout),
        "read" => Ok(Request::Read),
        "send" | "poll" | "commit_offsets" | "list_committed_offsets" => {
            logs::parse_request(&mut body).map(Request::Log)
        }
        "txn" => {
            let operations = take_required(&mut body, "txn", "txn")?;
            let expected = "a list of operations like [\"r\", 1, null]";
            MicroOperation::from_value(&operations)
                .map(Request::Transact)
                .ok_or_else(|| wrong_type("txn", "txn", expected, &operations))
        }
        kind => {
            let kind = kind.into();
            Ok(Request::Custom {
                kind,
                fields: body.into_fields(),
            })
        }
    }
}

fn parse_add(body: &mut Fields<'_>) -> Result<Request, MalformedRequest> {
    if let Some(element) = body.take("element") {
        return Ok(Request::AddElement(element));
    }

    let delta = body
        .take("delta")
        .ok_or_else(|| malformed("`add` needs a `delta` or an `element`"))?;
    let small = delta.as_int().and_then(|delta| i64::try_from(delta).ok());
    small
        .map(Request::Add)
        .ok_or_else(|| wrong_type("add", "delta", "an integer of 64 bits", &delta))
}

fn parse_kv_request(body: &mut Fields<'_>) -> Result<KvRequest, MalformedRequest> {
    let key = body.take("key").unwrap_or(Value::Null);
    Ok(match body.kind() {
        "read" => KvRequest::Read { key },
        "write" => KvRequest::Write {
            key,
            value: take_required(body, "write", "value")?,
        },
        _ => KvRequest::CompareAndSwap {
            key,
            from: take_required(body, "cas", "from")?,
            to: take_required(body, "cas", "to")?,
            create_if_not_exists: body.take("create_if_not_exists") == Some(Value::Bool(true)),
        },
    })
}

/// Takes the fields `product` and `quantity`.
fn take_item(body: &mut Fields<'_>, kind: &str) -> Result<(Arc<str>, u64), MalformedRequest> {
    Ok((
        take_text(body, kind, "product")?,
        take_u64(body, kind, "quantity")?,
    ))
}

pub(crate) fn take_text(
    body: &mut Fields<'_>,
    kind: &str,
    field: &str,
) -> Result<Arc<str>, MalformedRequest> {
    match take_required(body, kind, field)? {
        Value::Text(text) => Ok(text),
        other => Err(wrong_type(kind, field, "a string", &other)),
    }
}

fn take_u64(body: &mut Fields<'_>, kind: &str, field: &str) -> Result<u64, MalformedRequest> {
    let value = take_required(body, kind, field)?;
    let count = value.as_int().and_then(|int| u64::try_from(int).ok());
    count.ok_or_else(|| wrong_type(kind, field, "an integer from 0 to 2^64 - 1", &value))
}

fn parse_topology(value: &Value) -> Result<BTreeMap<NodeId, Vec<NodeId>>, MalformedRequest> {
    let Value::Map(entries) = value else {
        return Err(wrong_type("topology", "topology", "an object", value));
    };

    let mut neighbours = BTreeMap::new();
    for (node, list) in entries.iter() {
        let list = parse_names("topology", "topology", list)?;
        neighbours.insert(NodeId::new(Arc::clone(node)), list);
    }
    Ok(neighbours)
}

fn parse_names(kind: &str, field: &str, list: &Value) -> Result<Vec<NodeId>, MalformedRequest> {
    let Value::List(items) = list else {
        return Err(wrong_type(kind, field, "a list of names", list));
    };
    let name = |item: &Value| match item {
        Value::Text(name) => Ok(NodeId::new(Arc::clone(name))),
        other => Err(wrong_type(kind, field, "a list of names", other)),
    };
    items.iter().map(name).collect()
}

/// Removes a field from the body, or fails if it is missing. `kind` is the request type, for the error message.
pub(crate) fn take_required(
    body: &mut Fields<'_>,
    kind: &str,
    field: &str,
) -> Result<Value, MalformedRequest> {
    body.take(field)
        .ok_or_else(|| malformed(format!("`{kind}` needs the field `{field}`")))
}

pub(crate) fn wrong_type(kind: &str, field: &str, expected: &str, got: &Value) -> MalformedRequest {
    // Show the value as JSON, so that `1.0` and `"1"` do not look like `1`.
    let got = to_json(got);
    malformed(format!(
        "`{field}` of `{kind}` must be {expected}, but it holds {}",
        shortened(&got)
    ))
}

/// The first 80 characters of a text.
fn shortened(text: &str) -> String {
    match text.char_indices().nth(80) {
        Some((end, _)) => format!("{}...", &text[..end]),
        None => text.to_owned(),
    }
}

fn malformed(why: impl Into<String>) -> MalformedRequest {
    MalformedRequest(why.into())
}
