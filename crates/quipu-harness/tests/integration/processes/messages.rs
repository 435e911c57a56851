//! Messages between nodes, clients and services.

use std::fs;
use std::time::Duration;

use quipu_harness::history::MistakeKind;
use quipu_harness::world::process::ProcessWorld;
use quipu_harness::world::{Arrival, World};
use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request, Value};
use quipu_sim::{Fault, Partition};

use super::{TempDir, next_reply, only_mistake, read};

#[test]
#[ignore = "needs python3"]
fn a_node_in_another_language_answers_and_makes_no_mistakes() {
    let dir = TempDir::new();
    let mut world = dir.start("main(serve)", 3);
    for node in 0..3 {
        world.request(
            10 + u32::from(node),
            node,
            1,
            &Request::Add(5),
            ReplyShape::Add,
        );
        let expected = Arrival {
            client: 10 + u32::from(node),
            node,
            msg_id: 1,
            reply: Ok(Reply::AddOk),
        };
        assert_eq!(next_reply(&mut world), expected);
    }
    assert_eq!(read(&mut world, 20, 1).reply, Ok(Reply::Counter(5)));

    let stats = world.network_stats();
    assert_eq!(
        (
            stats.clients.send_count,
            stats.clients.recv_count,
            stats.servers.send_count
        ),
        (14, 14, 0)
    );
    assert_eq!(world.finish(), []);
}

#[test]
#[ignore = "needs python3"]
fn duplicate_and_outdated_replies_are_ignored() {
    let dir = TempDir::new();
    let mut world = dir.start(
        r#"
def handle(message):
    send(message["src"], {"type": "read_ok", "value": 7, "in_reply_to": 0})
    serve(message)
    serve(message)
main(handle)"#,
        1,
    );
    assert_eq!(read(&mut world, 9, 0).reply, Ok(Reply::Counter(0)));
    world.request(9, 0, 2, &Request::Add(1), ReplyShape::Add);
    assert_eq!(next_reply(&mut world).msg_id, 2);
    assert_eq!(world.finish(), []);
}

/// The node forwards the client's request and changes only the receiver. The other node sees the client's name as the
/// sender, and answers the client.
#[test]
#[ignore = "needs python3"]
fn a_message_comes_from_the_process_that_wrote_it_regardless_of_its_src() {
    let dir = TempDir::new();
    let script = r#"
def handle(message):
    if me == "n0":
        say(json.dumps({"src": message["src"], "dest": "n1", "body": message["body"]}))
    else:
        serve(message)
main(handle)"#;
    let mut world = dir.start(script, 2);
    assert_eq!(read(&mut world, 10, 0).reply, Ok(Reply::Counter(0)));
    assert_eq!(
        world.network_stats().servers.send_count,
        1,
        "it counts as a message between nodes"
    );

    world.inject(&Fault::Partition(Partition::isolating(&[1], 2)));
    world.request(11, 0, 1, &Request::Read, ReplyShape::ReadCounter);
    while world.network_stats().servers.send_count < 2 {
        let until = world.now() + Duration::from_millis(5);
        assert_eq!(world.run_until(until), None);
    }
    let until = world.now() + Duration::from_millis(50);
    assert_eq!(
        world.run_until(until),
        None,
        "the partition stands between n0 and n1"
    );

    let mistakes = world.finish();
    assert_eq!(
        (only_mistake(&mistakes).kind, only_mistake(&mistakes).count),
        (MistakeKind::WrongSource, 2)
    );
    assert!(
        only_mistake(&mistakes).examples[0]
            .starts_with("line 2 of its stdout: its `src` is c10 instead of n0: {"),
        "{mistakes:?}"
    );
}

#[test]
#[ignore = "needs python3"]
fn replies_that_arrive_together_are_delivered_without_delay() {
    let dir = TempDir::new();
    let mut world = dir.start(
        r#"
held = []
def handle(message):
    held.append(message)
    if len(held) == 5:
        answers = [{"src": me, "dest": held_one["src"], "body": {"type": "add_ok", "in_reply_to": 1}}
                   for held_one in held]
        say("\n".join(json.dumps(answer) for answer in answers))
main(handle)"#,
        1,
    );

    for client in 10..15 {
        world.request(client, 0, 1, &Request::Add(1), ReplyShape::Add);
    }

    let began = world.now();
    let clients: Vec<u32> = (0..5).map(|_| next_reply(&mut world).client).collect();
    assert_eq!(clients, [10, 11, 12, 13, 14]);
    assert!(
        world.now().since(began) < Duration::from_secs(10),
        "waited for the deadline"
    );
}

/// Forwards the body of an echo request to a service, and returns the service's answer.
const STORE: &str = r#"
asked = {}
def handle(message):
    body = message["body"]
    if "in_reply_to" in body:
        client = asked.pop(body["in_reply_to"])
        reply(client, {"type": "echo_ok", "echo": body})
    else:
        asked[body["msg_id"]] = message
        service, question = body["echo"]
        send(service, dict(question, msg_id=body["msg_id"]))
main(handle)"#;

#[test]
#[ignore = "needs python3"]
fn services_answer_through_the_network_and_unknown_requests_are_reported() {
    let dir = TempDir::new();
    let mut world = dir.start(STORE, 1);
    let exchange = |world: &mut ProcessWorld, msg_id: i64, request: &str| {
        let payload: Value = serde_json::from_str(request).unwrap();
        world.request(9, 0, msg_id, &Request::Echo(payload), ReplyShape::Echo);
    };
    let cases = [
        (r#"["lin-kv",{"type":"read","key":[1]}]"#, r#""code":20"#),
        (
            r#"["lin-kv",{"type":"cas","key":[1],"from":0,"to":1,"create_if_not_exists":true}]"#,
            r#""type":"cas_ok""#,
        ),
        (
            r#"["lin-kv",{"type":"cas","key":[1],"from":1.0,"to":2}]"#,
            r#""code":22"#,
        ),
        (r#"["lin-kv",{"type":"read","key":[1]}]"#, r#""value":1}"#),
        (r#"["lin-tso",{"type":"ts"}]"#, r#""ts":0"#),
        (
            r#"["seq-kv",{"type":"write","key":"k","value":0.30000000000000004}]"#,
            r#""type":"write_ok""#,
        ),
        (
            r#"["seq-kv",{"type":"read","key":"k"}]"#,
            r#""value":0.30000000000000004}"#,
        ),
    ];

    for (msg_id, (request, expected)) in (1..).zip(cases) {
        exchange(&mut world, msg_id, request);
        let Ok(Reply::Echo(answer)) = next_reply(&mut world).reply else {
            panic!("no answer to {request}")
        };
        let answer = serde_json::to_string(&answer).unwrap();
        assert!(answer.contains(expected), "{request}: {answer}");
    }

    exchange(&mut world, 20, r#"["lin-kv",{"type":"delete","key":[1]}]"#);
    exchange(&mut world, 21, r#"["lin-tso",{"type":"ts"}]"#);
    assert_eq!(next_reply(&mut world).msg_id, 21);

    let mistakes = world.finish();
    assert_eq!(
        only_mistake(&mistakes).kind,
        MistakeKind::UnknownServiceRequest
    );
    assert!(
        only_mistake(&mistakes).examples[0].starts_with("lin-kv never answers such a request: {")
    );
}

/// A set of numbers kept as a bit mask, which is common in languages with integers of any size.
#[test]
#[ignore = "needs python3"]
fn a_bit_mask_of_any_length_comes_back_from_the_store_as_it_was() {
    let dir = TempDir::new();
    let script = r#"
mask, client = 1, None
def handle(message):
    global mask, client
    body = message["body"]
    if body["type"] == "add":
        client = message
        mask <<= 100
        send("lin-kv", {"type": "write", "key": "mask", "value": mask, "msg_id": 1})
    elif body["type"] == "write_ok":
        send("lin-kv", {"type": "cas", "key": "mask", "from": mask, "to": mask | 1, "msg_id": 2})
    elif body["type"] == "cas_ok":
        send("lin-kv", {"type": "read", "key": "mask", "msg_id": 3})
    elif body["type"] == "read_ok" and body["value"] == mask | 1:
        reply(client, {"type": "add_ok"})
main(handle)"#;
    let mut world = dir.start(script, 1);
    for client in 10..13 {
        world.request(client, 0, 1, &Request::Add(1), ReplyShape::Add);
        assert_eq!(next_reply(&mut world).reply, Ok(Reply::AddOk));
    }
    assert_eq!(world.finish(), []);
}

#[test]
#[ignore = "needs python3"]
fn a_node_that_floods_its_stdout_does_not_stop_the_others() {
    let dir = TempDir::new();
    let mut world = dir.start(
        r#"
def handle(message):
    while me == "n0":
        say("y\n" * 10000)
        print("flooding", file=sys.stderr, flush=True)
    serve(message)
main(handle)"#,
        2,
    );

    world.request(10, 0, 1, &Request::Read, ReplyShape::ReadCounter);
    while !fs::read_to_string(dir.0.path().join("n0.log"))
        .unwrap()
        .contains("flooding")
    {
        let until = world.now() + Duration::from_millis(10);
        assert_eq!(world.run_until(until), None);
    }

    for client in 11..31 {
        assert_eq!(read(&mut world, client, 1).client, client);
    }

    let mistakes = world.finish();
    assert_eq!(only_mistake(&mistakes).kind, MistakeKind::Garbage);
    assert_eq!(only_mistake(&mistakes).examples.len(), 5);
}
