//! Reports of mistakes: their kind, number and lines.

use std::fs;
use std::time::Duration;

use quipu_harness::history::MistakeKind;
use quipu_harness::world::World;
use quipu_harness::world::process::{ProcessConfig, ProcessWorld};
use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request};
use quipu_sim::Fault;

use super::{TempDir, next_reply, only_mistake, read};

/// Prints lines that are not valid messages before each answer.
const BABBLER: &str = r#"
def handle(message):
    say("Hello, world")
    say("")
    say("[1, 2")
    say(json.dumps({"src": me, "dest": "n0", "body": {}, "time": 3}))
    say(json.dumps({"src": me, "body": {}}))
    say(json.dumps({"src": me, "dest": "n7", "body": {"type": "gossip"}}))
    say(json.dumps({"src": "n9", "dest": "n0", "body": {}}))
    serve(message)
    print("answered", file=sys.stderr, flush=True)
main(handle)"#;

#[test]
#[ignore = "needs python3"]
fn a_line_that_is_not_a_message_is_reported_and_later_messages_still_arrive() {
    let dir = TempDir::new();
    let mut world = dir.start(BABBLER, 1);
    for msg_id in 1..=2 {
        world.request(9, 0, msg_id, &Request::Add(1), ReplyShape::Add);
        assert_eq!(next_reply(&mut world).reply, Ok(Reply::AddOk));
    }

    let mistakes = world.finish();
    let counts: Vec<_> = mistakes
        .iter()
        .map(|mistake| (mistake.kind, mistake.count))
        .collect();
    let expected = [
        (MistakeKind::Garbage, 6),
        (MistakeKind::MalformedMessage, 6),
        (MistakeKind::UnknownDestination, 2),
    ];
    assert_eq!(counts, expected);

    assert_eq!(
        mistakes[0].examples[0],
        "line 2 of its stdout: not JSON at column 1: expected value: Hello, world"
    );
    assert_eq!(
        mistakes[0].examples[1],
        "line 3 of its stdout: an empty line"
    );

    let malformed: Vec<&str> = mistakes[1].examples.iter().map(String::as_str).collect();
    assert!(
        malformed[0].starts_with("line 5 of its stdout: extra top-level key `time`"),
        "{malformed:?}"
    );
    assert!(
        malformed[1].starts_with("line 6 of its stdout: `dest` is missing"),
        "{malformed:?}"
    );
    assert!(
        malformed[2].starts_with("line 8 of its stdout: its `src`, n9, is unknown"),
        "{malformed:?}"
    );
    assert!(
        malformed[3].starts_with("line 13 of its stdout: extra"),
        "{malformed:?}"
    );
    assert!(mistakes[2].examples[0].starts_with("line 7 of its stdout: n7 is unknown: {"));
}

#[test]
#[ignore = "needs python3"]
fn like_maelstrom_a_node_is_ignored_after_its_first_line_that_is_not_a_message() {
    let dir = TempDir::new();
    let config = ProcessConfig {
        like_maelstrom: true,
        ..dir.config(BABBLER, 1)
    };
    let mut world = ProcessWorld::start(config).unwrap();
    world.request(9, 0, 1, &Request::Add(1), ReplyShape::Add);

    let pause = |world: &mut ProcessWorld, millis: u64| {
        let until = world.now() + Duration::from_millis(millis);
        assert_eq!(world.run_until(until), None);
    };
    // The line on stderr shows that the answer has been sent.
    while !fs::read_to_string(dir.0.path().join("n0.log"))
        .unwrap()
        .contains("answered")
    {
        pause(&mut world, 10);
    }
    pause(&mut world, 100);

    let mistakes = world.finish();
    assert_eq!(
        (only_mistake(&mistakes).kind, only_mistake(&mistakes).count),
        (MistakeKind::Garbage, 1)
    );
}

#[test]
#[ignore = "needs python3"]
fn a_reply_after_the_timeout_is_reported_as_late_with_its_request() {
    let dir = TempDir::new();
    let mut world = dir.start(
        r#"
held = []
def handle(message):
    if message["body"]["type"] == "add":
        held.append(message)
    else:
        for late in held:
            serve(late)
        serve(message)
main(handle)"#,
        1,
    );

    world.request(9, 0, 4, &Request::Add(3), ReplyShape::Add);
    world.close_client(9);
    assert_eq!(read(&mut world, 10, 0).reply, Ok(Reply::Counter(3)));

    let mistakes = world.finish();
    assert_eq!(only_mistake(&mistakes).kind, MistakeKind::LateReply);
    let example = &only_mistake(&mistakes).examples[0];
    assert!(
        example.starts_with("line 2 of its stdout: answers `add 3` of c9 0."),
        "{example}"
    );
    assert!(
        example.contains(" s after it was asked; the client had given up after 0.000 s: {"),
        "{example}"
    );
}

#[test]
#[ignore = "needs python3"]
fn a_reply_to_an_earlier_request_is_a_mistake_only_if_the_right_one_never_comes() {
    let dir = TempDir::new();
    let mut world = dir.start(
        r#"
def handle(message):
    if message["body"]["type"] == "add":
        serve(message)
    send(message["src"], {"type": "again", "in_reply_to": 1})
main(handle)"#,
        1,
    );

    for msg_id in 1..=2 {
        world.request(9, 0, msg_id, &Request::Add(3), ReplyShape::Add);
        assert_eq!(next_reply(&mut world).reply, Ok(Reply::AddOk));
    }

    world.request(9, 0, 3, &Request::Read, ReplyShape::ReadCounter);
    // Messages from one node arrive in order, so the answer to the second client comes after the one to the first.
    world.request(10, 0, 1, &Request::Add(3), ReplyShape::Add);
    assert_eq!(next_reply(&mut world).client, 10);

    world.close_client(9);
    let mistakes = world.finish();
    let report = only_mistake(&mistakes).to_string();
    assert_eq!(
        report,
        "n0 sent again with in_reply_to 1 instead of 3 (asked by c9: `read`)"
    );
}

#[test]
#[ignore = "needs python3"]
fn a_reply_of_the_wrong_shape_reaches_the_client_as_an_error() {
    let dir = TempDir::new();
    let mut world = dir.start(
        "main(lambda m: reply(m, {'type': 'read_ok', 'value': 1.0}))",
        1,
    );
    let text = read(&mut world, 9, 0).reply.unwrap_err().to_string();
    let expected = "`value` is not of the right type (integer): expected {type: \"read_ok\", value: integer}, got ";
    assert!(text.starts_with(expected), "{text}");

    let mistakes = world.finish();
    assert_eq!(only_mistake(&mistakes).kind, MistakeKind::MalformedReply);
    assert!(
        only_mistake(&mistakes).examples[0]
            .starts_with("the answer to `read` of c9: `value` is not")
    );
}

/// The answer is late because the harness paused the node.
#[test]
#[ignore = "needs python3"]
fn an_answer_that_is_late_because_its_node_was_paused_is_not_a_mistake() {
    let dir = TempDir::new();
    let mut world = dir.start("main(serve)", 1);
    world.inject(&Fault::Pause(vec![0]));
    world.request(9, 0, 1, &Request::Add(3), ReplyShape::Add);
    let until = world.now() + Duration::from_millis(20);
    assert_eq!(world.run_until(until), None);
    world.close_client(9);

    world.inject(&Fault::Resume(vec![0]));
    assert_eq!(read(&mut world, 10, 0).reply, Ok(Reply::Counter(3)));
    assert_eq!(world.finish(), []);
}

#[test]
#[ignore = "needs python3"]
fn a_reply_with_an_unpaired_surrogate_is_malformed() {
    let dir = TempDir::new();
    let mut world = dir.start(
        r"main(lambda m: reply(m, {'type': 'echo_ok', 'echo': '\ud800'}))",
        1,
    );
    world.request(9, 0, 1, &Request::Echo("hi".into()), ReplyShape::Echo);
    let error = next_reply(&mut world).reply.unwrap_err().to_string();
    assert!(
        error.contains("(half a character: a surrogate without its pair): {"),
        "{error}"
    );

    let mistakes = world.finish();
    assert_eq!(only_mistake(&mistakes).kind, MistakeKind::MalformedReply);
    assert!(
        only_mistake(&mistakes).examples[0].contains(r"\ud800"),
        "{mistakes:?}"
    );
}
