//! Start and end of a process world: errors before the first request, and no processes left behind.

use std::path::{Path, PathBuf};

use quipu_harness::world::World;
use quipu_harness::world::process::{Launch, LaunchError, ProcessWorld, StartError};
use quipu_maelstrom::ReplyShape;
use quipu_node::{Reply, Request, Value};

#[cfg(target_os = "linux")]
use super::is_running;
use super::{TempDir, next_reply, only_mistake};

#[test]
fn a_program_that_cannot_be_started_is_reported_in_one_line_before_anything_runs() {
    let dir = TempDir::new();
    let plain = dir.file("plain", "hello", 0o644);
    let cases = [
        (dir.0.path().join("none"), "there is no file `"),
        (
            PathBuf::from("no-such-program"),
            "program `no-such-program` was not found in this directory or on the PATH",
        ),
        (dir.0.path().to_owned(), "is a directory, not a program"),
        (plain, "is not executable (try: chmod +x "),
    ];
    for (program, expected) in cases {
        let error: LaunchError = Launch::new(&program, Vec::new()).unwrap_err();
        let text = error.to_string();
        assert!(
            text.contains(expected) && text.lines().count() == 1,
            "{text}"
        );
    }

    let orphan = dir.file("orphan", "#!/no/such/interpreter\n", 0o755);
    let mut config = dir.config("", 1);
    config.launch = Launch::new(&orphan, Vec::new()).unwrap();
    let error = ProcessWorld::start(config).unwrap_err();
    assert!(error.is_usage());
    assert!(
        error
            .to_string()
            .contains("the interpreter in its first line does not exist"),
        "{error}"
    );
}

#[test]
#[ignore = "needs python3"]
fn an_interpreter_is_found_on_the_path_and_arguments_are_passed_on() {
    let dir = TempDir::new();
    let mut config = dir.config(
        "main(lambda m: reply(m, {'type': 'echo_ok', 'echo': sys.argv[1:]}))",
        1,
    );
    let program = dir.0.path().join("node").to_string_lossy().into_owned();
    let arguments = vec![program, "--a".into(), "b c".into()];
    config.launch = Launch::new(Path::new("python3"), arguments).unwrap();

    let mut world = ProcessWorld::start(config).unwrap();
    world.request(9, 0, 1, &Request::Echo(Value::Null), ReplyShape::Echo);
    let expected = Value::List(["--a", "b c"].map(Value::from).into());
    assert_eq!(next_reply(&mut world).reply, Ok(Reply::Echo(expected)));
}

/// Maelstrom would ignore the node's `init_ok`, and end the run after ten seconds.
#[test]
#[ignore = "needs python3"]
fn text_on_stdout_before_init_ok_ends_the_set_up_at_once() {
    let dir = TempDir::new();
    let config = dir.config(
        "main(serve, lambda m: (say('Starting...'), me == 'n1' or reply(m, {'type': 'init_ok'})))",
        2,
    );

    let error = ProcessWorld::start(config).unwrap_err();
    assert!(!error.is_usage());
    let text = error.to_string();
    let first = "printed a line on stdout that is not a JSON object: line 1 of its stdout: not JSON at column 1";
    assert!(text.lines().next().unwrap().contains(first), "{text}");
    assert!(
        text.ends_with("Maelstrom ignores the node after such a line, including its init_ok"),
        "{text}"
    );
}

#[test]
#[ignore = "needs python3"]
fn a_wrong_reply_to_init_ends_the_set_up() {
    let dir = TempDir::new();
    let config = dir.config("main(serve, lambda m: reply(m, {'type': 'ok'}))", 1);
    let error = ProcessWorld::start(config).unwrap_err();
    let text = error.to_string();
    assert!(
        text.starts_with(
            "n0 did not answer init with init_ok: answered init with {\"type\": \"ok\""
        ),
        "{text}"
    );
}

#[test]
#[ignore = "needs python3"]
fn a_node_that_exits_before_init_ok_is_reported_with_its_status_and_last_output() {
    let dir = TempDir::new();
    let config = dir.config(
        "sys.stderr.write('cannot find my config\\n'); sys.exit(3)",
        1,
    );

    let error = ProcessWorld::start(config).unwrap_err();
    let StartError::NoInitOk { mistakes, .. } = &error else {
        panic!("{error}")
    };
    let example = &only_mistake(mistakes).examples[0];
    assert!(example.starts_with("exit status: 3 after "), "{example}");
    assert!(
        example.ends_with("last lines on stderr:\n    cannot find my config"),
        "{example}"
    );
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "needs python3"]
fn a_world_that_is_dropped_leaves_no_process_behind() {
    let dir = TempDir::new();
    let world = dir.start("main(serve)", 2);
    let pids = world.process_ids();
    drop(world);
    assert!(pids.into_iter().flatten().all(|pid| !is_running(pid)));
}
