//! The README's command, `quipu challenge 4 --bin`, on counters that use none of Quipu's node libraries.
//!
//! Like most solutions, they log, poll the store on a ticker, and gossip. Each has a wrong variant.

use std::fs::{self, File};
use std::process::{Child, Command};
use std::thread;
use std::time::{Duration, Instant, UNIX_EPOCH};

use crate::{TempDir, run};

/// The time for all verdicts. On an idle machine, they take about two minutes.
const TIMEOUT: Duration = Duration::from_mins(10);

/// The constant in each source that selects the variant.
const NO_MISTAKE: &str = "\"no mistake\"";

/// The name and the text of each source, and the mistake of its wrong variant.
const SOURCES: [(&str, &str, &str); 3] = [
    (
        "counter.go",
        include_str!("foreign_counters/counter.go"),
        "overwrites",
    ),
    (
        "counter.py",
        include_str!("foreign_counters/counter.py"),
        "resets",
    ),
    (
        "counter.js",
        include_str!("foreign_counters/counter.js"),
        "replies early",
    ),
];

/// A counter in a directory of its own.
struct Counter {
    dir: TempDir,
    program: &'static str,
    expected_code: i32,
    /// The reason why it is tested in real time only.
    obstacle: Option<&'static str>,
}

impl Counter {
    fn build(name: &'static str, source: &str, expected_code: i32) -> Self {
        let dir = TempDir::new();
        fs::write(dir.path(name), source).unwrap();

        let mut program = name;
        if name == "counter.go" {
            program = "./my-counter";
            let built = run("go", &["build", "-o", program, name], &dir.0);
            assert_eq!(built.code, Some(0), "{built:?}");
        }
        Self {
            dir,
            program,
            expected_code,
            obstacle: None,
        }
    }

    fn start_challenge(&self) -> Child {
        let output = File::create(self.dir.path("output")).unwrap();
        Command::new(env!("CARGO_BIN_EXE_quipu"))
            .args(["challenge", "4", "--bin", self.program])
            .current_dir(&self.dir.0)
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn()
            .unwrap()
    }
}

/// Waits for the exit codes. A process that outlasts [`TIMEOUT`] is killed, and has none.
#[expect(clippy::disallowed_methods, reason = "the commands run in real time")]
fn exit_codes(children: Vec<Child>) -> Vec<Option<i32>> {
    let started = Instant::now();
    let wait = |mut child: Child| {
        while child.try_wait().unwrap().is_none() && started.elapsed() < TIMEOUT {
            thread::sleep(Duration::from_millis(100));
        }
        child.kill().unwrap();
        child.wait().unwrap().code()
    };
    children.into_iter().map(wait).collect()
}

/// A correct binary whose source has become wrong since its build.
fn outdated_binary() -> Counter {
    let (name, source, mistake) = SOURCES[0];
    let counter = Counter::build(name, source, 0);
    fs::write(counter.dir.path(name), with_mistake(source, mistake)).unwrap();

    let binary = File::open(counter.dir.path(counter.program)).unwrap();
    binary.set_modified(UNIX_EPOCH).unwrap();
    Counter {
        obstacle: Some("is newer than"),
        ..counter
    }
}

/// A correct counter that leaves the simulation.
fn counter_with_a_child_process() -> Counter {
    let (name, source, _) = SOURCES[1];
    let source = format!("import subprocess\nsubprocess.run('true')\n{source}");
    Counter {
        obstacle: Some("process"),
        ..Counter::build(name, &source, 0)
    }
}

fn with_mistake(source: &str, mistake: &str) -> String {
    source.replace(NO_MISTAKE, &format!("{mistake:?}"))
}

#[test]
#[ignore = "run by the step challenges"]
fn counters_that_log_tick_and_gossip_get_the_right_verdict() {
    let mut counters = Vec::new();
    for (name, source, mistake) in SOURCES {
        let wrong = with_mistake(source, mistake);
        counters.push(Counter::build(name, source, 0));
        counters.push(Counter::build(name, &wrong, 1));
    }

    counters.extend([outdated_binary(), counter_with_a_child_process()]);

    // The commands mostly wait, so they run side by side.
    let codes = exit_codes(counters.iter().map(Counter::start_challenge).collect());
    for (counter, mut code) in counters.iter().zip(codes) {
        // Quipu withholds its verdict on an overloaded machine. Such a counter runs again, alone.
        if matches!(code, Some(2 | 255)) && counter.dir.read("output").contains("overloaded") {
            code = exit_codes(vec![counter.start_challenge()])[0];
        }

        let output = counter.dir.read("output");
        assert_eq!(
            code,
            Some(counter.expected_code),
            "{}:\n{output}",
            counter.program
        );

        let note = output
            .lines()
            .find(|line| line.contains("in real time only"));
        match counter.obstacle {
            Some(reason) => assert!(note.is_some_and(|note| note.contains(reason)), "{output}"),
            None => assert_eq!(note, None),
        }
    }
}
