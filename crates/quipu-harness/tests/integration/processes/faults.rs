//! Partitions, kills, pauses, and nodes that exit by themselves.

use std::fs;
#[cfg(target_os = "linux")]
use std::path::PathBuf;
use std::time::Duration;

use quipu_harness::history::MistakeKind;
use quipu_harness::world::World;
#[cfg(target_os = "linux")]
use quipu_harness::world::process::Launch;
use quipu_harness::world::process::{ProcessConfig, ProcessWorld};
use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request};
use quipu_sim::{Fault, Partition, TraceKind};

#[cfg(target_os = "linux")]
use super::is_running;
use super::{TempDir, next_reply, only_mistake, read};

#[test]
#[ignore = "needs python3"]
fn a_node_that_exits_during_the_run_is_reported_and_the_others_continue() {
    let dir = TempDir::new();
    let mut world = dir.start(
        r#"
def handle(message):
    if me == "n0":
        serve(message)
        for number in range(30):
            print("line", number, file=sys.stderr)
        os.abort()
    serve(message)
main(handle)"#,
        2,
    );

    assert_eq!(read(&mut world, 9, 0).reply, Ok(Reply::Counter(0)));
    assert_eq!(read(&mut world, 10, 1).reply, Ok(Reply::Counter(0)));
    while world.process_ids()[0].is_some() {
        let until = world.now() + Duration::from_millis(20);
        world.run_until(until);
    }

    let mistakes = world.finish();
    assert_eq!(
        (only_mistake(&mistakes).kind, &*only_mistake(&mistakes).node),
        (MistakeKind::Exited, "n0")
    );
    let example = &only_mistake(&mistakes).examples[0];
    assert!(example.contains("signal: 6 (SIGABRT)"), "{example}");
    let middle = "\n    line 7\n    ... 11 more lines ...\n    line 19\n";
    assert!(
        example.contains(middle) && example.ends_with("line 29"),
        "{example}"
    );

    assert!(
        fs::read_to_string(dir.0.path().join("n0.log"))
            .unwrap()
            .starts_with("line 0\nline 1\n")
    );
}

/// Sends each add to all other nodes, which do not reply.
const BROADCASTER: &str = r#"
def handle(message):
    global counter
    if message["body"]["type"] == "told":
        counter += message["body"]["delta"]
    else:
        serve(message)
        if message["body"]["type"] == "add":
            for other in others:
                if other != me:
                    send(other, {"type": "told", "delta": message["body"]["delta"]})
main(handle)"#;

/// Adds at n0, and waits until n0 has sent its messages to both other nodes.
fn add_and_settle(world: &mut ProcessWorld, client: u32) {
    let before = world.network_stats().servers.send_count;
    world.request(client, 0, 1, &Request::Add(1), ReplyShape::Add);
    assert_eq!(next_reply(world).reply, Ok(Reply::AddOk));
    while world.network_stats().servers.send_count < before + 2 {
        let until = world.now() + Duration::from_millis(5);
        world.run_until(until);
    }
}

#[test]
#[ignore = "needs python3"]
fn a_partition_cuts_nodes_off_from_each_other_but_not_from_clients_until_it_is_healed() {
    let dir = TempDir::new();
    let config = ProcessConfig {
        trace: true,
        ..dir.config(BROADCASTER, 3)
    };
    let mut world = ProcessWorld::start(config).unwrap();

    world.inject(&Fault::Partition(Partition::isolating(&[2], 3)));
    add_and_settle(&mut world, 10);
    assert_eq!(read(&mut world, 11, 1).reply, Ok(Reply::Counter(1)));
    assert_eq!(read(&mut world, 12, 2).reply, Ok(Reply::Counter(0)));

    world.inject(&Fault::Heal);
    add_and_settle(&mut world, 13);
    assert_eq!(read(&mut world, 14, 2).reply, Ok(Reply::Counter(1)));

    assert_eq!(world.finish(), []);
    let trace = world.take_trace();
    let lost: Vec<String> = trace
        .iter()
        .filter(|event| matches!(event.kind, TraceKind::Lost(_)))
        .map(|event| format!("{} {} {}", event.from, event.to, event.label))
        .collect();
    assert_eq!(lost, ["n0 n2 told 1"]);

    let faults: Vec<&str> = trace
        .iter()
        .filter(|event| event.kind == TraceKind::Fault)
        .map(|event| &*event.label)
        .collect();
    assert_eq!(faults, ["n2 cut off from n0, n1", "all partitions healed"]);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs python3"]
fn a_killed_node_loses_its_state_and_its_messages_and_is_initialised_again() {
    let dir = TempDir::new();
    let mut world = dir.start("main(serve)", 2);
    world.request(10, 0, 1, &Request::Add(5), ReplyShape::Add);
    next_reply(&mut world);

    let before = world.process_ids()[0].unwrap();
    world.inject(&Fault::Kill(vec![0]));
    assert!(!is_running(before));
    world.request(11, 0, 1, &Request::Add(7), ReplyShape::Add);
    assert_eq!(
        read(&mut world, 12, 1).reply,
        Ok(Reply::Counter(0)),
        "the other node answers"
    );

    world.close_client(11);
    world.inject(&Fault::Restart(vec![0, 1]));
    assert_ne!(world.process_ids()[0], Some(before));
    assert_eq!(read(&mut world, 13, 0).reply, Ok(Reply::Counter(0)));
    assert_eq!(world.finish(), []);
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs python3"]
fn a_paused_node_answers_once_it_resumes() {
    let dir = TempDir::new();
    let mut world = dir.start("main(serve)", 2);

    world.inject(&Fault::Pause(vec![0]));
    world.request(10, 0, 1, &Request::Read, ReplyShape::ReadCounter);
    let stat = PathBuf::from(format!("/proc/{}/stat", world.process_ids()[0].unwrap()));
    while !fs::read_to_string(&stat).unwrap().contains(") T ") {
        std::thread::yield_now();
    }
    assert_eq!(read(&mut world, 11, 1).client, 11);
    let until = world.now() + Duration::from_millis(100);
    assert_eq!(world.run_until(until), None);

    world.inject(&Fault::Resume(vec![0, 1]));
    assert_eq!(next_reply(&mut world).client, 10);

    world.inject(&Fault::Pause(vec![1]));
    let pids = world.process_ids();
    assert_eq!(world.finish(), []);
    assert!(
        pids.into_iter().flatten().all(|pid| !is_running(pid)),
        "paused nodes are ended too"
    );
}

#[test]
#[ignore = "needs python3"]
fn an_incomplete_line_is_a_mistake_if_the_node_exited_but_not_if_it_was_killed() {
    let dir = TempDir::new();
    let script = r#"
def handle(message):
    serve(message)
    sys.stdout.write('{"src":')
    sys.stdout.flush()
    if me == "n1":
        sys.exit(0)
main(handle)"#;
    let mut world = dir.start(script, 2);
    read(&mut world, 10, 0);
    read(&mut world, 11, 1);
    while world.process_ids()[1].is_some() {
        let until = world.now() + Duration::from_millis(20);
        world.run_until(until);
    }

    world.inject(&Fault::Kill(vec![0]));
    let until = world.now() + Duration::from_millis(100);
    world.run_until(until);

    let kinds: Vec<_> = world
        .finish()
        .iter()
        .map(|mistake| (mistake.node.clone(), mistake.kind))
        .collect();
    assert_eq!(
        kinds,
        [
            ("n1".to_owned(), MistakeKind::Garbage),
            ("n1".to_owned(), MistakeKind::Exited)
        ]
    );
}

#[cfg(target_os = "linux")]
fn wait_until(done: impl Fn() -> bool) {
    while !done() {
        std::thread::yield_now();
    }
}

/// The direct child is a shell, and the node is the shell's child.
#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs python3"]
fn faults_reach_a_program_behind_a_shell_wrapper() {
    let dir = TempDir::new();
    let mut config = dir.config(
        "print(os.getpid(), file=sys.stderr, flush=True)\nmain(serve)",
        1,
    );
    let wrapper = format!("#!/bin/sh\n{}/node\necho never\n", dir.0.path().display());
    config.launch = Launch::new(&dir.file("wrapper", &wrapper, 0o755), Vec::new()).unwrap();
    let mut world = ProcessWorld::start(config).unwrap();

    let node_of_start = |start: usize| -> u32 {
        let log = || fs::read_to_string(dir.0.path().join("n0.log")).unwrap();
        wait_until(|| log().matches('\n').count() == start);
        log().lines().last().unwrap().parse().unwrap()
    };
    let node = node_of_start(1);
    assert_ne!(world.process_ids(), [Some(node)]);
    let is_stopped = || {
        fs::read_to_string(format!("/proc/{node}/stat"))
            .unwrap()
            .contains(") T ")
    };

    world.inject(&Fault::Pause(vec![0]));
    wait_until(is_stopped);
    world.inject(&Fault::Resume(vec![0]));
    assert_eq!(read(&mut world, 10, 0).reply, Ok(Reply::Counter(0)));

    world.inject(&Fault::Kill(vec![0]));
    wait_until(|| !is_running(node));

    world.inject(&Fault::Restart(vec![0]));
    assert_eq!(read(&mut world, 11, 0).reply, Ok(Reply::Counter(0)));
    let node = node_of_start(2);

    assert_eq!(world.finish(), []);
    wait_until(|| !is_running(node));
}
