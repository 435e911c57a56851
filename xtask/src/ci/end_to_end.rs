//! Tests real processes in real time: the built-in nodes, and the nodes of `examples/nodes` in three other languages.
//!
//! Each case has an expected exit code, so a harness that accepts everything fails too.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, bail};

use crate::command::{in_parallel, run, run_quietly};
use crate::dirs;

/// A run of `quipu test --bin` and its expected verdict.
struct Case {
    /// Options of `quipu test`.
    options: &'static str,
    /// The program, relative to the root of the repository.
    program: &'static str,
    /// The program's arguments.
    args: &'static str,
    /// The expected exit code: 0 valid; 1 invalid, or a node that Maelstrom would ignore; 255 a node that exited by
    /// itself.
    expected_code: i32,
    /// A text that the output must contain, such as the node's mistake.
    expected_text: &'static str,
}

const COUNTER: &str =
    "-w g-counter --node-count 3 --rate 100 --time-limit 5 --quiet-time 6 --nemesis partition";
const PN_COUNTER: &str =
    "-w pn-counter --node-count 3 --rate 100 --time-limit 5 --quiet-time 6 --nemesis partition";
/// `seq-kv` returns a stale value whenever it may, so that the verdict does not depend on chance.
const STALE_READS: &str =
    "-w g-counter --node-count 3 --rate 50 --time-limit 3 --quiet-time 1 --seq-kv adversary";
const SET: &str =
    "-w g-set --node-count 3 --rate 50 --time-limit 5 --quiet-time 6 --nemesis partition";
const ONE_NODE: &str = "-w g-counter --node-count 1 --rate 50 --time-limit 5 --quiet-time 1";
/// Long enough for an answer after six seconds, even on a busy machine.
const ONE_NODE_LONGER: &str = "-w g-counter --node-count 1 --rate 50 --time-limit 5 --quiet-time 4";

const CART: &str =
    "-w cart --node-count 3 --rate 50 --time-limit 5 --quiet-time 6 --nemesis partition";

const CASES: [Case; 15] = [
    Case {
        options: COUNTER,
        program: "target/debug/maelstrom-counter",
        args: "",
        expected_code: 0,
        expected_text: "Everything looks good",
    },
    Case {
        options: PN_COUNTER,
        program: "target/debug/quipu",
        args: "node gossip",
        expected_code: 0,
        expected_text: "Everything looks good",
    },
    Case {
        options: CART,
        program: "target/debug/quipu",
        args: "node cart",
        expected_code: 0,
        expected_text: "Everything looks good",
    },
    Case {
        options: PN_COUNTER,
        program: "examples/nodes/gossip_counter.py",
        args: "",
        expected_code: 0,
        expected_text: "Everything looks good",
    },
    Case {
        options: SET,
        program: "examples/nodes/stubborn_set.js",
        args: "",
        expected_code: 0,
        expected_text: "Everything looks good",
    },
    Case {
        options: "-w broadcast --rate 50 --time-limit 3 --quiet-time 1",
        program: "examples/nodes/forgetful_broadcast.py",
        args: "",
        expected_code: 1,
        expected_text: "missing in final reads: n0 ",
    },
    Case {
        options: STALE_READS,
        program: "examples/nodes/swap_counter.py",
        args: "",
        expected_code: 1,
        expected_text: "Stale read: seq-kv ",
    },
    Case {
        options: COUNTER,
        program: LONELY_COUNTER,
        args: "",
        expected_code: 1,
        expected_text: "final reads are wrong",
    },
    Case {
        options: ONE_NODE,
        program: LONELY_COUNTER,
        args: "garbage",
        expected_code: 1,
        expected_text: "n0 printed a line on stdout that is not a JSON object; Maelstrom ignores",
    },
    Case {
        options: ONE_NODE,
        program: LONELY_COUNTER,
        args: "extra-key",
        expected_code: 1,
        expected_text: "n0 sent a malformed message; Maelstrom ignores",
    },
    Case {
        options: ONE_NODE,
        program: LONELY_COUNTER,
        args: "extra-field",
        expected_code: 0,
        expected_text: "a reply body of the wrong form",
    },
    Case {
        options: ONE_NODE,
        program: LONELY_COUNTER,
        args: "float",
        expected_code: 0,
        expected_text: "a reply body of the wrong form",
    },
    Case {
        options: ONE_NODE,
        program: LONELY_COUNTER,
        args: "unknown",
        expected_code: 1,
        expected_text: "n0 sent a message to an unknown destination; Maelstrom ignores",
    },
    Case {
        options: ONE_NODE_LONGER,
        program: LONELY_COUNTER,
        args: "late",
        expected_code: 0,
        expected_text: "Everything looks good! ヽ(‘ー`)ノ n0 answered a client that had given up; Maelstrom ignores",
    },
    Case {
        options: ONE_NODE,
        program: LONELY_COUNTER,
        args: "exit",
        expected_code: 255,
        expected_text: "exited by itself",
    },
];

/// The executable of `examples/nodes/lonely_counter.c`, a deliberately incorrect node. Its argument selects a mistake.
const LONELY_COUNTER: &str = "target/xtask/lonely_counter";

/// Number of parallel runs. Most of a run is waiting, but too many would compete for the CPU.
const MAX_PARALLEL: usize = 3;

/// Compiles the node in C, and runs the cases. The programs in `target/debug` must be built already.
pub(crate) fn check(root: &Path) -> Result<()> {
    compile_lonely_counter(root)?;

    let numbered: Vec<(usize, &Case)> = (1..).zip(&CASES).collect();
    let verdicts = in_parallel(&numbered, MAX_PARALLEL, |(number, case)| {
        case.check(root, *number)
    });

    for (case, verdict) in CASES.iter().zip(verdicts) {
        println!("{} {} ({})", case.program, case.args, case.options);
        println!("    {}", verdict?);
    }
    Ok(())
}

impl Case {
    /// Runs the case, and returns a line for the report. Fails unless the exit code and the output are as expected.
    fn check(&self, root: &Path, number: usize) -> Result<String> {
        let directory = root.join(format!("target/xtask/end-to-end/{number}"));
        let finished = run_quietly(&mut self.command(root, &directory), &[self.expected_code])?;
        if !finished.printed.contains(self.expected_text) {
            bail!(
                "{}\nthe output does not contain `{}`",
                finished.printed,
                self.expected_text
            );
        }

        Ok(format!(
            "exit code {} and `{}`, as expected",
            finished.code, self.expected_text
        ))
    }

    fn command(&self, root: &Path, directory: &Path) -> Command {
        let mut command = Command::new(root.join("target/debug/quipu"));
        command
            .current_dir(root)
            .arg("test")
            .args(self.options.split(' '));
        command
            .arg("--out")
            .arg(directory)
            .arg("--bin")
            .arg(root.join(self.program));
        if !self.args.is_empty() {
            command.arg("--").args(self.args.split(' '));
        }
        command
    }
}

fn compile_lonely_counter(root: &Path) -> Result<()> {
    let output = root.join(LONELY_COUNTER);
    dirs::create(&root.join("target/xtask"))?;

    let mut command = Command::new("cc");
    command.args([
        "-std=c11", "-O2", "-Wall", "-Wextra", "-Werror", "-pthread", "-o",
    ]);
    run(command
        .arg(output)
        .arg(root.join("examples/nodes/lonely_counter.c")))
}
