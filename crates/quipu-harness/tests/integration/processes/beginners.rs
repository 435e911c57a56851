//! Typical mistakes of a first node. The report names each of them in one sentence.

use std::time::Duration;

use quipu_harness::world::World;
use quipu_harness::world::process::{Launch, ProcessConfig, ProcessWorld};
use quipu_maelstrom::ReplyShape;
use quipu_node::Request;

use super::TempDir;

/// The harness's report about a node that is initialized and then asked to add. `timeout` limits the wait for silent
/// nodes.
fn first_mistake(script: &str, timeout: Duration) -> String {
    let dir = TempDir::new();
    let program = dir.file("beginner", script, 0o755);
    let launch = Launch::new(&program, Vec::new()).unwrap();
    let config = ProcessConfig {
        launch,
        init_within: timeout,
        ..dir.config("", 1)
    };

    let mut world = match ProcessWorld::start(config) {
        Ok(world) => world,
        Err(error) => return error.to_string().lines().next().unwrap().to_owned(),
    };

    world.request(9, 0, 1, &Request::Add(3), ReplyShape::Add);
    let end = world.now() + timeout;
    // Four messages arrive: `init`, its answer, `add`, and the node's answer.
    while world.network_stats().all.recv_count < 4
        && world.process_ids()[0].is_some()
        && world.now() < end
    {
        let until = world.now() + Duration::from_millis(20);
        world.run_until(until);
    }

    world
        .finish()
        .first()
        .map_or_else(String::new, ToString::to_string)
}

/// Uses shell scripts, because they start quickly even on a busy machine.
#[test]
#[ignore = "slow: waits in real time"]
fn a_node_whose_output_does_not_arrive_is_asked_whether_it_flushes() {
    let init_ok = r#"{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}"#;
    let cases = [
        (
            String::new(),
            "n0 did not answer init with init_ok: it printed nothing on stdout within 1.5 s; does it flush its output?".into(),
        ),
        (
            format!("printf '%s' '{init_ok}'"),
            format!(
                "n0 did not answer init with init_ok: it printed an incomplete line within 1.5 s (no line feed): {init_ok}"
            ),
        ),
        (
            format!("echo '{init_ok}'"),
            "n0 has printed nothing on stdout since init_ok, although it received 1 request; does it flush its output?".into(),
        ),
        (
            format!("echo '{init_ok}'; read -r add; printf '{{}}'"),
            "n0 has printed a message without a line feed at its end, so nobody has received it: {}".into(),
        ),
    ];

    std::thread::scope(|scope| {
        for (answer, expected) in &cases {
            let script =
                format!("#!/bin/sh\nread -r init\n{answer}\nwhile read -r line; do :; done\n");
            scope.spawn(move || {
                assert_eq!(
                    first_mistake(&script, Duration::from_millis(1500)),
                    *expected
                );
            });
        }
    });
}

/// A node in Python. `answer` is the code that sends a body in reply to a message.
fn python(answer: &str) -> String {
    let lines = [
        "#!/usr/bin/env python3",
        "import json, sys",
        "def send(message, body):",
        answer,
        "for line in sys.stdin:",
        "    message = json.loads(line)",
        "    kind, number = message['body']['type'], message['body']['msg_id']",
        "    send(message, {'type': kind + '_ok', 'in_reply_to': number})",
    ];
    lines.join("\n")
}

#[test]
#[ignore = "needs python3"]
fn mistakes_in_python_are_named() {
    let reply = "{'src': message['dest'], 'dest': message['src'], 'body': body}";
    let cases = [
        (
            format!("    print({reply}, flush=True)"),
            "not JSON at column 2: key must be a string (looks like a Python dict: print json.dumps(...)): {'src': 'n0'",
        ),
        (
            format!("    print(json.dumps({reply}, indent=2), flush=True)"),
            "EOF while parsing an object (a message must be on one line): {",
        ),
        (
            format!("    del body['in_reply_to']; print(json.dumps({reply}), flush=True)"),
            "n0 sent init_ok without in_reply_to (asked by c0: `init`)",
        ),
        (
            format!(
                "    if 'add_ok' in body['type']: del body['in_reply_to']\n    print(json.dumps({reply}), flush=True)"
            ),
            "n0 sent add_ok without in_reply_to (asked by c9: `add 3`)",
        ),
        (
            format!(
                "    if 'add_ok' in body['type']: body['in_reply_to'] = '1'\n    print(json.dumps({reply}), flush=True)"
            ),
            "n0 sent add_ok with in_reply_to \"1\" instead of 1 (asked by c9: `add 3`)",
        ),
        (
            format!(
                "    body['type'] = body['type'].replace('add_ok', 'ok'); print(json.dumps({reply}), flush=True)"
            ),
            "the answer to `add 3` of c9: the type is \"ok\" instead of \"add_ok\"",
        ),
        (
            "    print(json.dumps({**message, 'body': body}), flush=True)".into(),
            "its `src` is c0 instead of n0; are src and dest swapped?",
        ),
        (
            format!(
                "    print(json.dumps({}), flush=True)",
                reply.replace("body}", "json.dumps(body)}")
            ),
            "`body` must be an object, but it is a string",
        ),
        (
            format!(
                "    print('got', message, flush=True); print(json.dumps({reply}), flush=True)"
            ),
            "not JSON at column 1",
        ),
        (
            format!("    body['sum'] += 1; print(json.dumps({reply}), flush=True)"),
            "exited by itself: exit status: 1",
        ),
    ];

    for (answer, expected) in cases {
        let report = first_mistake(&python(&answer), Duration::from_secs(30));
        assert!(report.contains(expected), "{answer}\n{report}");
    }
}
