//! Sends every [`ApiRequest`] to NATS. Older releases ignore unknown fields, so the tests check each request's effect.

use std::collections::BTreeSet;
use std::time::Duration;

use async_nats::jetstream::{self, ErrorCode};
use async_nats::{Client, Request};
use axum::body::Bytes;
use quipu_testkit::{Server, TIMEOUT, temp_dir, tool_command};
use serde_json::{Value, json};

use super::ApiRequest;
use crate::config::network::SharedLog;
use crate::nats::engine::new_stream;
use crate::nats::reply::ApiReply;

const STREAM: &str = "shop-0";
const PARIS: &str = "shop.0.paris";
const TOKYO: &str = "shop.0.tokyo";

#[tokio::test]
#[ignore = "needs nats-server"]
async fn the_oldest_nats_executes_every_request() {
    Box::pin(check_every_request("nats-server")).await;
}

#[tokio::test]
#[ignore = "needs nats-server-2.12"]
async fn a_strict_nats_executes_every_request() {
    Box::pin(check_every_request("nats-server-2.12")).await;
}

async fn check_every_request(program: &str) {
    let dir = temp_dir();
    let mut command = tool_command(program);
    command
        .args(["--addr", "127.0.0.1", "--jetstream", "--store_dir"])
        .arg(dir.path());
    let server = Server::start(program, command);

    let address = format!("127.0.0.1:{}", server.port());
    let mut nats = Recorder {
        client: async_nats::connect(address).await.unwrap(),
        sent: BTreeSet::new(),
    };
    create_log(&nats.client).await;

    check_lookups(&mut nats).await;
    check_consumers(&mut nats).await;
    check_limits(&mut nats).await;
    check_probes(&mut nats).await;
    check_removals(&mut nats).await;

    assert_eq!(nats.sent, variants(), "each request needs a check here");
}

/// Creates a log with five messages, whose payloads are their sequence numbers. The even ones are from Tokyo.
async fn create_log(client: &Client) {
    let context = jetstream::new(client.clone());
    let config = new_stream("shop", &SharedLog::default(), &client.server_info());
    context.get_or_create_stream(config).await.unwrap();

    for (subject, sequence) in [PARIS, TOKYO, PARIS, TOKYO, PARIS].into_iter().zip(1..) {
        let sent = context.publish(subject, format!("{sequence}").into());
        sent.await.unwrap().await.unwrap();
    }
}

async fn check_lookups(nats: &mut Recorder) {
    assert_eq!(nats.call(ApiRequest::AccountInfo).await["streams"], 1);

    let request = ApiRequest::StreamInfoWithSubjects { stream: STREAM };
    let info = nats.call(request).await;
    assert_eq!(info["state"]["subjects"], json!({ PARIS: 3, TOKYO: 2 }));

    let last = ApiRequest::LastMessage {
        stream: STREAM,
        subject: TOKYO,
    };
    assert_eq!(nats.call(last).await["message"]["seq"], 4);

    let next = ApiRequest::NextMessage {
        stream: STREAM,
        filter: TOKYO,
        after: 2,
    };
    assert_eq!(nats.call(next).await["message"]["seq"], 4);
}

async fn check_consumers(nats: &mut Recorder) {
    for (filter, after, first) in [("", 0, "1"), (TOKYO, 2, "4")] {
        let create = ApiRequest::CreateConsumer {
            stream: STREAM,
            filter,
            after,
        };
        let info = nats.call(create).await;
        assert_eq!(info["config"]["mem_storage"], true);
        let consumer = info["name"].as_str().unwrap();

        let pull = ApiRequest::Pull {
            stream: STREAM,
            consumer,
            batch: 1000,
            max_bytes: 1 << 20,
            heartbeat: Duration::from_secs(5),
        };
        assert_eq!(nats.send(pull).await, first);

        let delete = ApiRequest::DeleteConsumer {
            stream: STREAM,
            consumer,
        };
        assert_eq!(nats.call(delete).await["success"], true);
    }
}

async fn check_limits(nats: &mut Recorder) {
    for (max_bytes, description, expected) in [(Some(4096), Some("small"), 4096), (None, None, -1)]
    {
        let info = nats.call(ApiRequest::StreamInfo { stream: STREAM }).await;
        let request = ApiRequest::SetLimit {
            stream: STREAM,
            config: &info["config"],
            max_bytes,
            description,
        };

        let config = nats.call(request).await["config"].take();
        assert_eq!(config["max_bytes"], expected);
        assert_eq!(config["description"].as_str(), description);
        assert_eq!(config["discard"], "new");
    }
}

async fn check_probes(nats: &mut Recorder) {
    for (max_bytes, taken, expected) in [
        (1 << 20, None, ErrorCode::STREAM_REPLICAS_NOT_SUPPORTED),
        (1 << 20, Some(PARIS), ErrorCode::STREAM_SUBJECT_OVERLAP),
        (1 << 60, Some(PARIS), ErrorCode::STORAGE_RESOURCES_EXCEEDED),
    ] {
        let request = ApiRequest::ProbeStorage {
            stream: "shop-probe",
            max_bytes,
            taken,
        };
        let reply = ApiReply::parse(&nats.send(request).await).unwrap();
        assert_eq!(
            reply.error_code(),
            Some(expected),
            "{}",
            reply.description()
        );
    }
}

async fn check_removals(nats: &mut Recorder) {
    for (subject, before, first, deleted) in [
        (Some(TOKYO), Some(4), 1, json!([2])),
        (Some(TOKYO), None, 1, json!([2, 4])),
        (None, Some(5), 5, Value::Null),
    ] {
        let purge = ApiRequest::Purge {
            stream: STREAM,
            subject,
            before,
        };
        nats.call(purge).await;

        let request = ApiRequest::StreamInfoWithDeleted { stream: STREAM };
        let state = nats.call(request).await["state"].take();
        assert_eq!(state["first_seq"], first);
        assert_eq!(state["deleted"], deleted);
    }

    let delete = ApiRequest::DeleteStream { stream: STREAM };
    assert_eq!(nats.call(delete).await["success"], true);
}

/// A client that records the variants of its requests.
struct Recorder {
    client: Client,
    sent: BTreeSet<String>,
}

impl Recorder {
    /// Returns the JSON reply to a request. Panics if it is an error.
    async fn call(&mut self, request: ApiRequest<'_>) -> Value {
        let reply: Value = serde_json::from_slice(&self.send(request).await).unwrap();
        assert!(reply["error"].is_null(), "{request:?}: {reply}");
        reply
    }

    /// Prints a request, and returns the payload of its first reply.
    async fn send(&mut self, request: ApiRequest<'_>) -> Bytes {
        self.sent.insert(leading_name(&format!("{request:?}")));

        let subject = format!("$JS.API.{}", request.operation());
        let body: Value = serde_json::from_slice(&request.payload()).unwrap();
        println!("{subject} {body}");
        assert!(!body.as_object().unwrap().values().any(Value::is_null));

        // A pulled message keeps its subject, so the client's shared inbox could not match it with the request.
        let message = Request::new()
            .inbox(self.client.new_inbox())
            .timeout(Some(TIMEOUT))
            .payload(request.payload());
        let reply = Box::pin(self.client.send_request(subject, message));
        reply.await.unwrap().payload
    }
}

/// Returns the names of the variants of [`ApiRequest`]. It reads the source, so it cannot miss a new one.
fn variants() -> BTreeSet<String> {
    include_str!("mod.rs")
        .lines()
        .skip_while(|line| !line.contains("enum ApiRequest"))
        .take_while(|line| *line != "}")
        .map(str::trim_start)
        .filter(|line| line.starts_with(char::is_uppercase))
        .map(leading_name)
        .collect()
}

fn leading_name(text: &str) -> String {
    text.chars()
        .take_while(char::is_ascii_alphanumeric)
        .collect()
}
