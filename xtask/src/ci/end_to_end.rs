//! Tests real processes in real time: the shipped counters, and the nodes of `examples/nodes` in three other languages.
//!
//! Each case has an expected exit code, so a harness that accepts everything fails too.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command::{run, run_quietly};

/// A run of `quipu test --bin` and its expected verdict.
struct Case {
    /// Options of `quipu test`.
    options: &'static str,
    /// The program, relative to the root of the repository.
    program: &'static str,
    /// The program's arguments.
    arguments: &'static str,
    /// The expected exit code: 0 valid; 1 invalid, or a node that Maelstrom would ignore; 255 a node that exited by
    /// itself.
    expected: i32,
    /// A text that the output must contain, such as the node's mistake.
    says: &'static str,
}

const COUNTER: &str =
    "-w g-counter --node-count 3 --rate 100 --time-limit 5 --quiet-time 6 --nemesis partition";
const BOTH_WAYS: &str =
    "-w pn-counter --node-count 3 --rate 100 --time-limit 5 --quiet-time 6 --nemesis partition";
/// The store shows an old state whenever this is allowed, so that the verdict does not depend on chance.
const OLD_ANSWERS: &str =
    "-w g-counter --node-count 3 --rate 50 --time-limit 3 --quiet-time 1 --seq-kv adversary";
const SET: &str =
    "-w g-set --node-count 3 --rate 50 --time-limit 5 --quiet-time 6 --nemesis partition";
const ALONE: &str = "-w g-counter --node-count 1 --rate 50 --time-limit 5 --quiet-time 1";
/// Long enough for an answer after six seconds, even on a busy machine.
const ALONE_LONGER: &str = "-w g-counter --node-count 1 --rate 50 --time-limit 5 --quiet-time 4";

const CART: &str =
    "-w cart --node-count 3 --rate 50 --time-limit 5 --quiet-time 6 --nemesis partition";

const CASES: [Case; 15] = [
    Case {
        options: COUNTER,
        program: "target/debug/maelstrom-counter",
        arguments: "",
        expected: 0,
        says: "Everything looks good",
    },
    Case {
        options: BOTH_WAYS,
        program: "target/debug/quipu",
        arguments: "node gossip",
        expected: 0,
        says: "Everything looks good",
    },
    Case {
        options: CART,
        program: "target/debug/quipu",
        arguments: "node cart",
        expected: 0,
        says: "Everything looks good",
    },
    Case {
        options: BOTH_WAYS,
        program: "examples/nodes/gossip_counter.py",
        arguments: "",
        expected: 0,
        says: "Everything looks good",
    },
    Case {
        options: SET,
        program: "examples/nodes/stubborn_set.js",
        arguments: "",
        expected: 0,
        says: "Everything looks good",
    },
    Case {
        options: "-w broadcast --rate 50 --time-limit 3 --quiet-time 1",
        program: "examples/nodes/forgetful_broadcast.py",
        arguments: "",
        expected: 1,
        says: "missing in final reads: n0 ",
    },
    Case {
        options: OLD_ANSWERS,
        program: "examples/nodes/swap_counter.py",
        arguments: "",
        expected: 1,
        says: "Stale read: seq-kv ",
    },
    Case {
        options: COUNTER,
        program: LONELY,
        arguments: "",
        expected: 1,
        says: "final reads are wrong",
    },
    Case {
        options: ALONE,
        program: LONELY,
        arguments: "garbage",
        expected: 1,
        says: "n0 printed a line on stdout that is not a JSON object; Maelstrom ignores",
    },
    Case {
        options: ALONE,
        program: LONELY,
        arguments: "extra-key",
        expected: 1,
        says: "n0 sent a malformed message; Maelstrom ignores",
    },
    Case {
        options: ALONE,
        program: LONELY,
        arguments: "extra-field",
        expected: 0,
        says: "a reply body of the wrong form",
    },
    Case {
        options: ALONE,
        program: LONELY,
        arguments: "float",
        expected: 0,
        says: "a reply body of the wrong form",
    },
    Case {
        options: ALONE,
        program: LONELY,
        arguments: "unknown",
        expected: 1,
        says: "n0 sent a message to an unknown destination; Maelstrom ignores",
    },
    Case {
        options: ALONE_LONGER,
        program: LONELY,
        arguments: "late",
        expected: 0,
        says: "Everything looks good! ヽ(‘ー`)ノ n0 answered a client that had given up; Maelstrom ignores",
    },
    Case {
        options: ALONE,
        program: LONELY,
        arguments: "exit",
        expected: 255,
        says: "exited by itself",
    },
];

/// The path of the compiled wrong node in C.
const LONELY: &str = "target/xtask/lonely_counter";

/// Number of parallel runs. Most of a run is waiting, but too many would compete for the processor.
const AT_ONCE: usize = 3;

/// Compiles the node in C, and runs every case.
pub(crate) fn check(root: &Path) -> Result<(), String> {
    compile(root)?;
    let numbered: Vec<(usize, &Case)> = (1..).zip(&CASES).collect();
    for group in numbered.chunks(AT_ONCE) {
        let verdicts = std::thread::scope(|scope| {
            let run = |(number, case): (usize, &'static Case)| {
                scope.spawn(move || case.judge(root, number))
            };
            let running: Vec<_> = group.iter().copied().map(run).collect();
            running.into_iter().map(ended).collect::<Vec<_>>()
        });
        for ((_, case), verdict) in group.iter().zip(verdicts) {
            println!("{} {} ({})", case.program, case.arguments, case.options);
            println!("    {}", verdict?);
        }
    }
    Ok(())
}

fn ended(
    running: std::thread::ScopedJoinHandle<'_, Result<String, String>>,
) -> Result<String, String> {
    running
        .join()
        .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

impl Case {
    /// Runs the case. Returns a description if the result is as expected.
    fn judge(&self, root: &Path, number: usize) -> Result<String, String> {
        let folder = root.join(format!("target/xtask/end-to-end/{number}"));
        let ended = run_quietly(&mut self.command(root, &folder), &[self.expected])?;
        if !ended.printed.contains(self.says) {
            return Err(format!(
                "{}\nthe output does not contain `{}`",
                ended.printed, self.says
            ));
        }
        Ok(format!(
            "exit code {} and `{}`, as expected",
            ended.code, self.says
        ))
    }

    fn command(&self, root: &Path, folder: &Path) -> Command {
        let mut command = Command::new(root.join("target/debug/quipu"));
        command
            .current_dir(root)
            .arg("test")
            .args(self.options.split(' '));
        command
            .arg("--out")
            .arg(folder)
            .arg("--bin")
            .arg(root.join(self.program));
        if !self.arguments.is_empty() {
            command.arg("--").args(self.arguments.split(' '));
        }
        command
    }
}

fn compile(root: &Path) -> Result<(), String> {
    let output: PathBuf = root.join(LONELY);
    let folder = root.join("target/xtask");
    std::fs::create_dir_all(&folder)
        .map_err(|error| format!("cannot make {}: {error}", folder.display()))?;
    let mut command = Command::new("cc");
    command.args([
        "-std=c11", "-O2", "-Wall", "-Wextra", "-Werror", "-pthread", "-o",
    ]);
    run(command
        .arg(output)
        .arg(root.join("examples/nodes/lonely_counter.c")))
}
