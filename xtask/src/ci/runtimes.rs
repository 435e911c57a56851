//! Step `runtimes`: tests that Go and Rust programs run in virtual time. These languages need a compiler.
//!
//! It also grades one task of the course in each language, and runs a sample of the verdicts on algorithms, with launchers,
//! Ruby and Java. The steps `projects` and `verdicts` run all of them.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail};

use crate::ci::QUIPU;
use crate::ci::rust_tests;
use crate::command::{cargo, run, run_quietly};
use crate::tools;

/// A test program that logs the clock and random numbers, and then exits with status 3.
const GO_PROGRAM: &str = "crates/quipu-harness/src/world/lockstep/runtime/tests/clocks.go";
/// The directory of a copy that asks for a native build.
const NATIVE_GO_PROGRAM: &str = "target/xtask/native-go";
const OUTPUT: &str = "target/xtask/runtimes";

/// The arguments that make the Go program leave virtual time or exceed a limit, each with the expected error.
const ESCAPES: [(&str, &str); 4] = [
    ("socket", "opened a socket"),
    ("process", "started a child process"),
    ("clock", "reads the clock in an endless loop"),
    ("memory", "512 MiB of memory"),
];

pub(crate) fn check(root: &Path) -> Result<()> {
    check_go(root, GO_PROGRAM, "wasip1")?;
    if cfg!(target_os = "linux") {
        let source = fs::read_to_string(root.join(GO_PROGRAM))?;
        fs::create_dir_all(root.join(NATIVE_GO_PROGRAM))?;
        fs::write(
            root.join(NATIVE_GO_PROGRAM).join("main.go"),
            source + "\n//quipu:native\n",
        )?;
        check_go(root, NATIVE_GO_PROGRAM, "linux")?;
    }
    check_rust(root)?;

    let mut tests = rust_tests::runner(root)?;
    tests
        .env("QUIPU_PROJECTS", "lost-update")
        .env("QUIPU_PROJECT_SEEDS", "2");
    run(tests.args(["projects::exercises::", "projects::verdicts::"]))
}

/// Checks that a Go program's log depends only on the seed, and that each of the [`ESCAPES`] is reported.
/// `system` is the expected `GOOS`.
fn check_go(root: &Path, program: &str, system: &str) -> Result<()> {
    let options = format!("-w echo --node-count 1 --bin {program}");
    let log_of = |seed: u64| {
        run_virtual_test(
            root,
            &format!("--seed {seed} {options}"),
            255,
            "exit status: 3",
        )?;
        let log = root.join(OUTPUT).join("node-logs/n0.log");
        fs::read_to_string(&log).with_context(|| format!("{}", log.display()))
    };
    let first = log_of(1)?;
    let again = log_of(1)?;
    let other = log_of(2)?;

    let is_complete = [system, "2023-11-14 22:13:20\n", "\ngot {", "\n5s\n"]
        .iter()
        .all(|text| first.contains(text));
    let ignores_seed = first
        .lines()
        .any(|line| line.starts_with("random") && other.contains(line));
    if first != again || !is_complete || ignores_seed {
        bail!("unexpected logs of {program} for seeds 1, 1 and 2:\n{first}\n{again}\n{other}");
    }

    for (escape, cause) in ESCAPES {
        run_virtual_test(root, &format!("{options} -- {escape}"), 255, cause)?;
    }
    Ok(())
}

/// Builds `examples/rust-node`, and checks that it passes its test, but fails with `--volatile`.
fn check_rust(root: &Path) -> Result<()> {
    run(cargo(root).args([
        "build",
        "--quiet",
        "--manifest-path",
        "examples/rust-node/Cargo.toml",
    ]))?;

    let options = "-w g-counter --node-count 3 --rate 20 --time-limit 20 --nemesis kill --seed 1 \
                   --bin examples/rust-node/target/debug/rust-node";
    run_virtual_test(root, options, 0, "Everything looks good")?;
    run_virtual_test(
        root,
        &format!("{options} -- --volatile"),
        1,
        "final reads are wrong",
    )
}

/// Runs `quipu test --virtual`, and checks its exit code and its output.
fn run_virtual_test(root: &Path, options: &str, code: i32, expected: &str) -> Result<()> {
    let mut command = tools::command(root, root.join(QUIPU))?;
    command
        .args(["test", "--virtual", "--out", OUTPUT])
        .args(options.split(' '));

    let printed = run_quietly(&mut command, &[code])?.printed;
    if printed.contains(expected) {
        Ok(())
    } else {
        Err(anyhow!(
            "{printed}\nthe output does not contain `{expected}`"
        ))
    }
}
