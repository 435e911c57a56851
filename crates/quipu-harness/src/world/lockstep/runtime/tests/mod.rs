//! Tests of the hosts, with small programs and a minimal simulator.
//!
//! A host runs a program in virtual time. It answers each command with lines such as `out` and `log`, and then `wait`
//! with the next deadline. An *escape* is an action that cannot be simulated, such as opening a socket. It ends the
//! program. See `docs/internals/lock-step.md`.

use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::process::{Child, Stdio};
use std::time::Duration;

use quipu_node::Rng;

use super::go_overlay::Overlay;
use super::*;

mod files;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod native;
mod reuse;

/// A temporary directory with a program and a cache.
struct Project(tempfile::TempDir);

impl Project {
    fn new(test: &str) -> Self {
        // The space and the quote must survive every command line and variable.
        Self(tempfile::TempDir::with_prefix(format!("quipu runtime\"{test}-")).unwrap())
    }

    fn file(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, content).unwrap();
        path
    }

    fn executable(&self, name: &str, content: impl AsRef<[u8]>) -> PathBuf {
        let path = self.file(name, content);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    fn prepare(&self, program: &Path, arguments: &[String]) -> Result<Runtime, RuntimeError> {
        let cache = Cache(Some(self.0.path().join("cache")));
        let (kind, invocation) = detect::detect(program, arguments)?;
        Runtime::of_kind(&cache, kind, invocation, &mut |_| {})
    }

    fn host(&self, program: &Path, seed: u64) -> Host {
        self.spawn(self.prepare(program, &[]).unwrap().command(Some(seed)))
    }

    fn spawn(&self, mut command: Command) -> Host {
        let (ours, theirs) = UnixStream::pair().unwrap();
        ours.set_read_timeout(Some(Duration::from_mins(1))).unwrap();
        command
            .env_remove("PYTHONUNBUFFERED")
            .stdin(Stdio::piped())
            .stdout(OwnedFd::from(theirs));
        Host {
            child: command.spawn().unwrap(),
            answers: BufReader::new(ours),
            directory: self.0.path().to_owned(),
        }
    }

    /// Runs a program in a new host. See [`Host::run`].
    fn run(&self, name: &str, source: &str, seed: u64) -> String {
        self.host(&self.file(name, source), seed).run(seed)
    }
}

struct Host {
    child: Child,
    answers: BufReader<UnixStream>,
    directory: PathBuf,
}

impl Host {
    /// Starts the program, sends it the line `hello` after a second, and follows its deadlines for an hour.
    /// Returns the answers without `wait`, each line after its time in seconds.
    fn run(&mut self, seed: u64) -> String {
        const SECOND: u64 = 1_000_000_000;
        let mut transcript = String::new();
        let mut now = 0;
        let mut input_at = Some(SECOND);
        let mut command = format!("start {seed} 0 {}", self.directory.display());

        loop {
            writeln!(self.child.stdin.as_mut().unwrap(), "{command}").unwrap();
            let deadline = loop {
                let mut line = String::new();
                if self.answers.read_line(&mut line).unwrap() == 0 {
                    line = format!("exit {}\n", self.child.wait().unwrap().code().unwrap_or(-1));
                }
                if let Some(deadline) = line.strip_prefix("wait") {
                    break deadline.trim().parse::<u64>().ok();
                }
                write!(transcript, "{} {line}", now / SECOND).unwrap();
                if line.starts_with("exit") || line.starts_with("escape") {
                    return transcript;
                }
            };

            assert!(
                deadline.is_none_or(|deadline| deadline > now),
                "seed {seed}: {transcript}"
            );
            match deadline.into_iter().chain(input_at).min() {
                Some(next) if next <= 3600 * SECOND => now = next,
                _ => return transcript,
            }
            let input = input_at.take_if(|at| *at == now).map_or("", |_| " hello");
            command = format!("step {now}{input}");
        }
    }

    /// Stops the running program. Returns true if the host can run another.
    fn stop(&mut self) -> bool {
        writeln!(self.child.stdin.as_mut().unwrap(), "stop").unwrap();
        let mut lines = (&mut self.answers).lines().map(Result::unwrap);
        lines.any(|line| line.starts_with("exit"))
    }
}

impl Drop for Host {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Checks that a seed repeats, and that each line with `random` differs under another seed. Returns the other lines.
fn check_seeds(mut run: impl FnMut(u64) -> String) -> String {
    let first = run(1);
    let other = run(2);
    assert_eq!(first, run(1), "seed 1");

    let (random, fixed): (Vec<_>, Vec<_>) = first.lines().partition(|line| line.contains("random"));
    assert!(random.len() >= 3, "{first}");
    for line in random {
        assert!(
            !other.lines().any(|other| other == line),
            "seeds 1 and 2 both print: {line}"
        );
    }
    fixed.join("\n")
}

#[test]
fn the_error_for_an_unsupported_program_has_cause_and_hint() {
    let project = Project::new("refused");
    project.file("two/a/main.go", "package main\nfunc main() {}\n");
    project.file("two/b/main.go", "package main\nfunc main() {}\n");
    project.file("none/lib.go", "package lib\n");
    let cases = [
        (project.0.path().join("missing"), "there is no file"),
        (project.0.path().join("two"), "two/b/main.go"),
        (project.0.path().join("none"), "no `func main`"),
        (project.executable("native", b"\x7fELF\0"), "native binary"),
        (
            project.executable("moved", b"\0/gone/main.go\0\xff Go buildinf:"),
            "give --bin the source directory",
        ),
        (
            project.executable("deno.js", "#!/usr/bin/env -S deno run\n"),
            "only in Node",
        ),
        (
            project.executable("perl", "#!/usr/bin/perl\n"),
            "unknown interpreter",
        ),
        (project.file("run.sh", "#!/bin/sh\n"), "chmod +x"),
        (
            project.executable("isolated", "#!/usr/bin/python3 -uI\n"),
            "option -uI",
        ),
        (
            project.file("component.wasm", b"\0asm\x0d\0\x01\0"),
            "wasip1",
        ),
        (project.file("notes.txt", "hello"), "no known language"),
    ];

    for (program, expected) in cases {
        let error = project.prepare(&program, &[]).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn python_options_are_checked_up_to_the_program() {
    let project = Project::new("options");
    let python = project.executable("python3", b"\0");
    let cases = [
        ("-W ignore -I node.py", true),
        ("-uX dev -E node.py", true),
        ("-Wignore -S node.py", true),
        ("--check-hash-based-pycs never -I node.py", true),
        ("-W ignore node.py -I", false),
        ("-Wignore::ImportWarning node.py -I", false),
        ("-m node -I", false),
        ("-mnode -I", false),
    ];

    for (line, is_rejected) in cases {
        let arguments: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let error = project.prepare(&python, &arguments).err();
        let error = error.map(|error| error.to_string()).unwrap_or_default();
        assert_eq!(
            error.contains("does not load"),
            is_rejected,
            "{line}: {error}"
        );
    }
}

#[test]
fn programs_are_recognized_however_they_are_named() {
    let project = Project::new("named");
    let main =
        fs::canonicalize(project.file("go/cmd/counter/main.go", "package main\nfunc main() {}\n"))
            .unwrap();
    let binary = [
        b"\0",
        main.as_os_str().as_encoded_bytes(),
        b"\0\xff Go buildinf:",
    ]
    .concat();
    let script = project.file("node.py", "").to_string_lossy().into_owned();
    let python = project.executable("python3.12", b"\0");

    let cases = [
        (project.0.path().join("go"), vec![], "cmd/counter/main.go"),
        (project.file("go/go.mod", ""), vec![], "cmd/counter/main.go"),
        (
            project.executable("node", binary),
            vec![],
            "cmd/counter/main.go",
        ),
        (
            project.executable("rust", b"\0QUIPU_LOCK_STEP"),
            vec![],
            "Host",
        ),
        (project.file("module", b"\0asm\x01\0\0\0"), vec![], "Wasi"),
        (
            project.executable("plain", "#!/usr/bin/env -S node --no-warnings\n"),
            vec![],
            "JavaScript",
        ),
        (python.clone(), vec!["-u".to_owned(), script], "Python"),
        (python, vec!["-m".to_owned(), "Echo".to_owned()], "Python"),
    ];

    for (program, arguments, expected) in cases {
        let kind = format!("{:?}", detect::detect(&program, &arguments));
        assert!(
            kind.starts_with("Ok") && kind.contains(expected),
            "{}: {kind}",
            program.display()
        );
    }
}

#[test]
fn a_foreign_runtime_is_refused_with_its_own_reason() {
    let project = Project::new("foreign");
    for (program, reason) in [
        (
            project.executable("bun", b"\x7fELF__asan_init"),
            "only in Node",
        ),
        (
            project.executable("tsx", "#!/usr/bin/env node\n"),
            "Compile it to JavaScript",
        ),
        (
            project.executable("counter", b"#!/usr/bin/env escript\nPK\x03\x04\0"),
            "Erlang",
        ),
    ] {
        let error = detect::detect(&program, &[]).unwrap_err().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn arbitrary_files_are_recognized_or_refused_without_a_panic() {
    let project = Project::new("arbitrary");
    let pieces: [&[u8]; 12] = [
        b"#!",
        b"sh",
        b"env",
        b"python",
        b" ",
        b"-",
        b"\n",
        b"\0",
        b"asm",
        b"/",
        b".go",
        b"\xff Go buildinf:",
    ];
    for seed in 0..300 {
        let mut rng = Rng::new(seed);
        let bytes: Vec<u8> = (0..rng.below(9))
            .flat_map(|_| pieces[rng.index(pieces.len())])
            .copied()
            .collect();
        let outcome = detect::detect(&project.executable("program", bytes), &[]);
        assert!(
            matches!(outcome, Ok((Kind::Script { .. }, _)) | Err(_)),
            "seed {seed}: {outcome:?}"
        );
    }
}

#[test]
fn an_unknown_version_of_go_loses_patches_with_a_warning() {
    let project = Project::new("overlay");
    project.file(
        "src/runtime/proc.go",
        "package runtime\nconst randomizeScheduler = renamed\n",
    );
    project.file(
        "src/net/net_fake.go",
        "package net\nfunc socket(family int) error {\n}\n",
    );

    let mut notes = String::new();
    let cache = Cache(Some(project.0.path().join("cache")));
    let overlay = Overlay::for_wasi(project.0.path(), "1.99", &mut |report| notes += report)
        .write(&cache)
        .unwrap();
    assert!(
        notes.contains("Go 1.99, so all seeds run goroutines in the same order"),
        "{notes}"
    );
    assert!(!notes.contains("sockets"), "{notes}");
    assert!(fs::read_to_string(overlay).unwrap().contains("net_fake.go"));
    assert!(Overlay::for_native(project.0.path()).is_none());
}

#[test]
fn a_failed_build_blames_the_patches_only_for_their_own_packages() {
    let project = Project::new("blame");
    project.file(
        "src/runtime/proc.go",
        "package runtime\nconst randomizeScheduler = raceenabled\n",
    );
    let overlay = Overlay::for_wasi(project.0.path(), "1.99", &mut |_| {});

    assert!(overlay.is_blamed_by("# runtime\npatched.go:7:2: undefined: gList"));
    assert!(!overlay.is_blamed_by("# solution\n./runtime.go:7:2: undefined: total"));
}

/// Assembles a module that copies one read of stdin to stdout and then traps.
fn echo_module() -> Vec<u8> {
    let section = |id: u8, body: &[u8]| [&[id, u8::try_from(body.len()).unwrap()], body].concat();
    // One I/O vector at address 0 describes six bytes at address 16. The count goes to address 8.
    let call = |function: u8, fd: u8| [0x41, fd, 0x41, 0, 0x41, 1, 0x41, 8, 0x10, function, 0x1a];
    [
        b"\0asm\x01\0\0\0".to_vec(),
        section(1, b"\x02\x60\x04\x7f\x7f\x7f\x7f\x01\x7f\x60\0\0"),
        section(
            2,
            b"\x02\x16wasi_snapshot_preview1\x07fd_read\0\0\x16wasi_snapshot_preview1\x08fd_write\0\0",
        ),
        section(3, b"\x01\x01"),
        section(5, b"\x01\0\x01"),
        section(7, b"\x02\x06memory\x02\0\x06_start\0\x02"),
        section(10, &[&[1, 25, 0][..], &call(0, 0), &call(1, 1), &[0x00, 0x0b]].concat()),
        section(11, b"\x01\0\x41\0\x0b\x08\x10\0\0\0\x06\0\0\0"),
    ]
    .concat()
}

#[test]
#[ignore = "needs node"]
fn a_wasi_host_runs_one_instance_after_another() {
    let project = Project::new("wasi");
    let mut host = project.host(&project.file("echo.wasm", echo_module()), 1);
    for seed in 1..=2 {
        assert_eq!(
            host.run(seed),
            "1 out hello\n1 log RuntimeError: unreachable\n1 exit 134\n"
        );
    }
    let truncated = project
        .host(&project.file("cut.wasm", &echo_module()[..40]), 1)
        .run(1);
    assert!(truncated.contains("cannot load its module"), "{truncated}");
}

#[test]
#[ignore = "needs node"]
fn javascript_runs_on_the_virtual_clock_with_seeded_randomness() {
    let project = Project::new("javascript");
    let program = project.file("node.mjs", include_str!("clocks.mjs"));
    let expected = "0 out 2023-11-14T22:13:20\n1 out got hello\n2 out tick\n4 out tick\n\
                    61 out 61 61 61\n71 log TimeoutError\n71 exit 3";
    assert_eq!(
        check_seeds(|seed| project.host(&program, seed).run(seed)),
        expected
    );
}

#[test]
#[ignore = "needs node"]
fn javascript_can_block_and_its_escapes_are_named() {
    let project = Project::new("javascript-escapes");
    let cases = [
        (
            "const fs = require('fs'), b = Buffer.alloc(9); fs.writeSync(1, b, 0, fs.readSync(0, b) - 1);
             Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5000); console.log('!')",
            "1 partial hello\n6 out hello!\n6 exit 0\n",
        ),
        ("require('net').createServer().listen()", "0 escape it opened a socket (net.Server.listen)\n"),
        (
            "require('child_process').exec('true')",
            "0 escape it started a child process (child_process.exec)\n",
        ),
        ("new (require('worker_threads').Worker)('')", "0 escape it started a worker thread"),
    ];
    for (source, expected) in cases {
        let transcript = project.run("node.cjs", source, 1);
        assert!(transcript.starts_with(expected), "{source}: {transcript}");
    }
}

#[test]
#[ignore = "needs python3"]
fn python_runs_threads_and_asyncio_on_the_virtual_clock() {
    let project = Project::new("python");
    let program = project.file("node.py", include_str!("clocks.py"));
    let expected = "0 out 2023-11-14 22:13:20\n1 out got hello\n3 out queue timed out\n\
                    63 out task timed out\n63 out 63 63\n68 log last thread\n68 exit 3";
    assert_eq!(
        check_seeds(|seed| project.host(&program, seed).run(seed)),
        expected
    );
}

#[test]
#[ignore = "needs python3"]
fn python_can_poll_and_its_escapes_are_named() {
    let project = Project::new("python-escapes");
    let mut cases = vec![
        (
            "import select, sys\nwhile not select.select([sys.stdin], [], [], 0)[0]: pass\n\
             print(input(), flush=True); print('not flushed'); sys.stdin.readline()",
            "1 out hello\n",
        ),
        (
            "import socket; socket.socket().bind(('127.0.0.1', 0))",
            "0 escape it opened a socket (socket.bind)\n",
        ),
        (
            "import os; os.system('true')",
            "0 escape it started a child process (os.system)\n",
        ),
    ];
    if cfg!(target_os = "linux") {
        cases.push((
            "bytes(1 << 30)",
            "0 escape it needs more than 512 MiB of memory\n",
        ));
    }
    for (source, expected) in cases {
        assert_eq!(project.run("node.py", source, 1), expected, "{source}");
    }
}
