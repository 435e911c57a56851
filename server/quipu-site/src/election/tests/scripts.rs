//! Scripts that an elected home stops at a limit.

use serde_bytes::ByteBuf;

use super::*;

/// A script that writes and publishes, and then exceeds its memory.
const STOPPED: &str = "EVAL redis.call('INCR','n');redis.call('DEL','kept');\
                       redis.call('PUBLISH','news','x');string.rep('x',1e9) 0";

fn task_of(lines: &[&str], watched: Option<Vec<(ByteBuf, [u8; 20])>>) -> Task {
    Task {
        key: b"n".to_vec().into(),
        commands: lines.iter().flat_map(|line| task(line).commands).collect(),
        watched,
        ..Task::default()
    }
}

/// Runs a task between two others of the same batch. Returns its replies and the final value of `n`.
fn run_between_others(middle: Task) -> (Vec<Reply>, Reply) {
    let mut cluster = Cluster::of_three();
    cluster.decide(0, "SETNX kept 1");
    let requests =
        [task("INCRBY n 10"), middle, task("INCRBY n 1000")].map(|it| cluster.ask(1, it));
    cluster.run(300);

    assert_eq!(cluster.reply(requests[0]), Some(Reply::Integer(10)));
    let is_message = |(_, effect): &(usize, Effect)| matches!(effect, Effect::Publish { .. });
    assert!(!cluster.effects.iter().any(is_message));
    let value = cluster.sites[0].call("GET n");
    for site in &mut cluster.sites {
        assert_eq!(
            [site.call("GET kept"), site.call("GET n")],
            [bulk("1"), value.clone()]
        );
    }

    let Some(Outcome::Reply(recorded)) = cluster.outcome(requests[1]) else {
        panic!("no reply")
    };
    (crate::home::executor::decode(recorded), value)
}

#[test]
fn a_stopped_script_leaves_no_writes_and_its_pipeline_runs_once() {
    let lines = ["INCRBY n 100", STOPPED, "INCRBY n 100", STOPPED];
    let (replies, value) = run_between_others(task_of(&lines, None));
    assert!(
        matches!(
            &replies[..],
            [Reply::Integer(110), Reply::Error(error), Reply::Integer(210), Reply::Error(_)] if error.contains("memory")
        ),
        "{replies:?}"
    );
    assert_eq!(value, bulk("1210"));
}

#[test]
fn a_stopped_script_discards_its_transaction() {
    let lines = ["INCRBY n 100", STOPPED, "INCRBY n 100"];
    let (replies, value) = run_between_others(task_of(&lines, Some(Vec::new())));
    assert!(matches!(&replies[..], [Reply::Error(error)] if error.starts_with("EXECABORT")));
    assert_eq!(value, bulk("1010"));
}

#[test]
fn a_script_that_fails_by_itself_keeps_its_writes() {
    let lines = ["EVAL redis.call('INCR','n');error('wrong') 0"];
    assert_eq!(run_between_others(task_of(&lines, None)).1, bulk("1011"));
}
