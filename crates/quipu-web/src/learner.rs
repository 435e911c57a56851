//! Implements [`Node`] by calling the learner's code in JavaScript.
//!
//! That code runs in `web/engine/runtime.js`. Both sides identify a node by a number. A step passes its event to one of
//! the imported functions below. JavaScript then calls the exported functions at the end of this file, which collect
//! the step's effects, such as messages, replies and timers.
//!
//! Bodies and values cross the boundary as JSON. Counters have a fast path that passes plain numbers, because one test
//! has thousands of their requests.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quipu_harness::history::Workload;
use quipu_harness::world::MakeNode;
use quipu_lessons::grade::Subject;
use quipu_maelstrom::{
    Body, ReplyShape, check_reply, decode_body, decode_kv_request, encode_request, name_of, to_json,
};
use quipu_node::{
    Answer, Cx, Event, KvError, KvRequest, Node, NodeId, PeerMessage, Record, Reply, ReplyTo,
    Request, Service, Timer, Value,
};
use wasm_bindgen::prelude::*;

use crate::shape::shape_of;

/// The object `quipuNodes`, which the Web Worker provides before the first run. Times are in milliseconds.
#[wasm_bindgen]
extern "C" {
    /// Creates a node and returns its number.
    #[wasm_bindgen(js_namespace = quipuNodes)]
    fn create() -> u32;
    /// Passes the start, with the last persisted value as JSON, or nothing.
    #[wasm_bindgen(js_namespace = quipuNodes)]
    fn start(node: u32, now: f64, index: u32, nodes: u32, seed: u32, recovered: &str);
    /// Passes a client's request.
    #[wasm_bindgen(js_namespace = quipuNodes)]
    fn request(node: u32, now: f64, number: u32, body: &str);
    /// Passes the request `add` with an integer.
    #[wasm_bindgen(js_namespace = quipuNodes, js_name = requestAdd)]
    fn request_add(node: u32, now: f64, number: u32, delta: f64);
    /// Passes the request `read`.
    #[wasm_bindgen(js_namespace = quipuNodes, js_name = requestRead)]
    fn request_read(node: u32, now: f64, number: u32);
    /// Passes a message of another node.
    #[wasm_bindgen(js_namespace = quipuNodes)]
    fn peer(node: u32, now: f64, from: u32, body: &str);
    /// Passes a timer.
    #[wasm_bindgen(js_namespace = quipuNodes)]
    fn timer(node: u32, now: f64, number: u32);
    /// Passes the answer to an RPC: an empty `error` and a value as JSON, or an error's code and text.
    #[wasm_bindgen(js_namespace = quipuNodes)]
    fn answer(node: u32, now: f64, question: u32, error: &str, value: &str);
    /// Passes an integer as the answer to an RPC.
    #[wasm_bindgen(js_namespace = quipuNodes, js_name = answerNumber)]
    fn answer_number(node: u32, now: f64, question: u32, value: f64);
    /// Reports that a write or a swap succeeded (0), or was rejected: the key does not exist (1), or has another value
    /// (2).
    #[wasm_bindgen(js_namespace = quipuNodes, js_name = answerBriefly)]
    fn answer_briefly(node: u32, now: f64, question: u32, outcome: u32);
    /// Forgets a node.
    #[wasm_bindgen(js_namespace = quipuNodes, js_name = remove)]
    fn remove_node(node: u32);
    /// Describes the first error of a node, once there is one.
    #[wasm_bindgen(js_namespace = quipuNodes, js_name = firstError)]
    fn first_error() -> Option<String>;
    /// Clears that error.
    #[wasm_bindgen(js_namespace = quipuNodes, js_name = forgetError)]
    fn forget_error();
}

/// The longest wait for a service's answer.
const RPC_TIMEOUT: Duration = Duration::from_secs(1);

/// JavaScript's numbers are exact below this limit.
const MAX_SAFE_INTEGER: i128 = 1 << 53;

/// The name of the learner's node in reports.
pub(crate) const LABEL: &str = "your node";

/// The learner's node in a test of `workload`. In scenes, the shapes of its replies are not checked.
pub(crate) fn subject(workload: Workload) -> Subject {
    let form = |workload| Subject::interpreted(LABEL, make(workload), first_error, forget_error);
    form(Some(workload)).with_scenes_by(form(None))
}

/// The constructor of the learner's node.
pub(crate) fn make(workload: Option<Workload>) -> MakeNode {
    Arc::new(move || {
        Box::new(Learner {
            number: create(),
            workload,
            requests: 0,
            error_text: None,
        })
    })
}

/// A learner's node. Its memory is in JavaScript.
struct Learner {
    /// The number by which JavaScript knows this node.
    number: u32,
    workload: Option<Workload>,
    /// The number of requests so far, which is also the number of the latest one.
    requests: u32,
    /// The store's text for the refused swap that the next event reports.
    error_text: Option<String>,
}

/// An effect of the current step.
enum Output {
    Send {
        to: u32,
        body: Arc<str>,
    },
    Reply {
        to: ReplyTo,
        reply: Reply,
    },
    Ask {
        service: Service,
        request: KvRequest,
    },
    Timer {
        after: Duration,
        number: u32,
    },
    Persist {
        value: Vec<u8>,
    },
}

/// The state that the exported functions share with [`Learner::step`].
#[derive(Default)]
struct Step {
    /// The effects of the current step.
    outputs: Vec<Output>,
    /// The unanswered requests of all nodes, by node number and request number, with the expected shape of the reply.
    pending_requests: BTreeMap<(u32, u32), (ReplyTo, Option<ReplyShape>)>,
}

thread_local! {
    static STEP: RefCell<Step> = RefCell::default();
}

impl Node for Learner {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let now = cx.now().as_nanos() as f64 / 1e6;
        match event {
            Event::Start { recovered } => self.start(cx, now, &recovered),
            Event::Request { from, request } => self.request(now, from, &request),
            Event::Peer {
                from,
                message:
                    PeerMessage::Custom {
                        content: Value::Text(body),
                    },
            } => {
                peer(self.number, now, node_index(&from), &body);
            }
            Event::Timer(Timer::Retry(number)) => timer(self.number, now, saturate_u32(number)),
            Event::Answer { question, result } => {
                self.answer(now, saturate_u32(question.0), &result);
            }
            Event::Peer { .. } | Event::Timer(_) | Event::Durable { .. } => return,
        }

        for output in STEP.with_borrow_mut(|step| std::mem::take(&mut step.outputs)) {
            apply_output(cx, output);
        }
    }

    fn note_error_text(&mut self, text: &dyn std::fmt::Display) {
        self.error_text = Some(text.to_string());
    }
}

impl Learner {
    fn start(&self, cx: &mut Cx<'_>, now: f64, recovered: &[Record]) {
        let last = recovered
            .last()
            .map(|Record(bytes)| String::from_utf8_lossy(bytes).into_owned());
        let index = node_index(cx.me());
        let nodes = cx.nodes().len();
        let seed = saturate_u32(cx.rng().next_u64() >> 32);
        start(
            self.number,
            now,
            index,
            saturate_u32(nodes as u64),
            seed,
            &last.unwrap_or_default(),
        );
    }

    fn request(&mut self, now: f64, from: ReplyTo, client_request: &Request) {
        self.requests += 1;
        let shape = self
            .workload
            .map(|workload| shape_of(workload, client_request));
        let key = (self.number, self.requests);
        STEP.with_borrow_mut(|step| step.pending_requests.insert(key, (from, shape)));

        match client_request {
            Request::Add(delta) => request_add(self.number, now, self.requests, *delta as f64),
            Request::Read => request_read(self.number, now, self.requests),
            other => {
                let mut body = encode_request(other, 0);
                body.remove("msg_id");
                request(
                    self.number,
                    now,
                    self.requests,
                    &to_json(&Value::Map(Arc::new(body))),
                );
            }
        }
    }

    fn answer(&mut self, now: f64, question: u32, result: &Result<Answer, KvError>) {
        let error_text = self.error_text.take();
        let brief = |outcome| answer_briefly(self.number, now, question, outcome);
        let (error, value) = match result {
            Ok(Answer::Written | Answer::Swapped) => return brief(0),
            Err(KvError::KeyDoesNotExist) => return brief(1),
            Err(error @ KvError::PreconditionFailed) => match error_text {
                Some(text) => (name_of(error.kind()), text),
                None => return brief(2),
            },
            Ok(Answer::Value(Value::Int(int))) if int.abs() < MAX_SAFE_INTEGER => {
                return answer_number(self.number, now, question, *int as f64);
            }
            Ok(Answer::Value(value)) => ("", to_json(value)),
            Ok(Answer::Timestamp(timestamp)) => ("", timestamp.to_string()),
            Err(error) => (name_of(error.kind()), KvError::text(error).to_owned()),
        };
        answer(self.number, now, question, error, &value);
    }
}

impl Drop for Learner {
    fn drop(&mut self) {
        remove_node(self.number);
        let is_own = |key: &(u32, u32)| key.0 == self.number;
        STEP.with_borrow_mut(|step| step.pending_requests.retain(|key, _| !is_own(key)));
    }
}

fn apply_output(cx: &mut Cx<'_>, output: Output) {
    match output {
        Output::Send { to, body } => {
            if let Some(to) = cx.nodes().get(to as usize).cloned() {
                cx.send(
                    &to,
                    PeerMessage::Custom {
                        content: Value::Text(body),
                    },
                );
            }
        }
        Output::Reply { to, reply } => cx.reply(to, reply),
        Output::Ask { service, request } => drop(cx.ask(service, request, RPC_TIMEOUT)),
        Output::Timer { after, number } => cx.set_timer(after, Timer::Retry(number.into())),
        Output::Persist { value } => cx.persist(Record(value)),
    }
}

/// The number in a node's name.
fn node_index(node: &NodeId) -> u32 {
    node.as_str()
        .trim_start_matches('n')
        .parse()
        .unwrap_or_default()
}

fn saturate_u32(number: u64) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

fn push(output: Output) {
    STEP.with_borrow_mut(|step| step.outputs.push(output));
}

/// Sends a message, as JSON, to the node with the index `to` in the cluster. Drops it if there is no such node.
#[wasm_bindgen]
pub fn send(to: u32, body: &str) {
    push(Output::Send {
        to,
        body: body.into(),
    });
}

/// Answers a request of a node. Does nothing if the request is not pending. Fails if the body is not JSON of the
/// expected shape.
#[wasm_bindgen]
pub fn reply(node: u32, request: u32, body: &str) -> Result<(), JsError> {
    let body = decode_body(body).map_err(|error| JsError::new(&error.to_string()))?;
    STEP.with_borrow_mut(|step| {
        let Some((_, shape)) = step.pending_requests.get(&(node, request)) else {
            return Ok(());
        };
        let reply = match shape {
            Some(shape) => {
                check_reply(*shape, &body).map_err(|error| JsError::new(&error.to_string()))?
            }
            None => unchecked_reply(body),
        };
        if let Some((to, _)) = step.pending_requests.remove(&(node, request)) {
            step.outputs.push(Output::Reply { to, reply });
        }
        Ok(())
    })
}

/// The fast path of [`reply`]: answers with `add_ok`, or with `read_ok` if there is a `value`. Returns false and does
/// nothing unless the request is pending and expects that reply.
#[wasm_bindgen(js_name = replyNumber)]
pub fn reply_number(node: u32, request: u32, value: Option<f64>) -> bool {
    STEP.with_borrow_mut(|step| {
        let reply = match (step.pending_requests.get(&(node, request)), value) {
            (Some((_, Some(ReplyShape::Add))), None) => Reply::AddOk,
            (Some((_, Some(ReplyShape::ReadCounter))), Some(value)) => {
                Reply::Counter(integer(value))
            }
            _ => return false,
        };
        if let Some((to, _)) = step.pending_requests.remove(&(node, request)) {
            step.outputs.push(Output::Reply { to, reply });
        }
        true
    })
}

#[expect(
    clippy::cast_possible_truncation,
    reason = "callers pass integers that are exact"
)]
fn integer(value: f64) -> i128 {
    value as i128
}

/// Converts a body to a reply without checking its shape.
fn unchecked_reply(mut body: Body) -> Reply {
    let kind = body
        .remove("type")
        .as_ref()
        .and_then(Value::as_text)
        .unwrap_or_default()
        .into();
    Reply::Custom {
        kind,
        fields: Value::Map(Arc::new(body)),
    }
}

/// Asks a service. The answers to a node's RPCs are numbered 1, 2, ... in the order of the calls.
#[wasm_bindgen]
pub fn ask(service: &str, body: &str) -> Result<(), JsError> {
    let service = Service::from_name(service)
        .ok_or_else(|| JsError::new(&format!("There is no service `{service}`.")))?;
    let body = decode_body(body).map_err(|error| JsError::new(&error.to_string()))?;
    let request = decode_kv_request(service, &body);
    let request = request
        .ok_or_else(|| JsError::new(&format!("`{service}` does not serve this request.")))?;
    push(Output::Ask { service, request });
    Ok(())
}

/// The fast path of [`ask`] for integers. `service` is an index into [`Service::ALL`]. The request is a read without
/// `value`, a write without `from`, and otherwise a compare-and-swap, which with `create` creates a missing key.
#[wasm_bindgen(js_name = askNumber)]
pub fn ask_number(service: usize, key: &str, from: Option<f64>, value: Option<f64>, create: bool) {
    let key = Value::text(key);
    let int = |value: f64| Value::Int(integer(value));
    let request = match (from, value) {
        (_, None) => KvRequest::Read { key },
        (None, Some(value)) => KvRequest::Write {
            key,
            value: int(value),
        },
        (Some(from), Some(to)) => KvRequest::CompareAndSwap {
            key,
            from: int(from),
            to: int(to),
            create_if_not_exists: create,
        },
    };
    push(Output::Ask {
        service: Service::ALL[service],
        request,
    });
}

/// Sets a timer that fires after `after` milliseconds, with a number of the caller's choice.
#[wasm_bindgen]
pub fn wake(after: f64, number: u32) {
    let after = Duration::try_from_secs_f64(after / 1000.0).unwrap_or(Duration::MAX);
    push(Output::Timer {
        after: after.min(Duration::from_secs(1_000_000)),
        number,
    });
}

/// Writes a value, as JSON, to the disk of the node.
#[wasm_bindgen]
pub fn persist(value: &str) {
    push(Output::Persist {
        value: value.into(),
    });
}
