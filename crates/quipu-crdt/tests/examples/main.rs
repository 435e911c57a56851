//! Tests of the library as its users see it. The programs in `examples/` run as their first lines describe
//! and print the output shown there, and the compiler's errors suggest the right types.

mod hints;
mod replica_ids;

use std::env;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PACKAGE: &str = env!("CARGO_MANIFEST_DIR");

fn source(example: &str) -> PathBuf {
    Path::new(PACKAGE).join(format!("examples/{example}.rs"))
}

/// The code blocks in the module comment of an example: the command, and its output.
fn blocks(example: &str) -> Vec<String> {
    let source = fs::read_to_string(source(example)).expect("is there");
    let head = source.lines().map_while(|line| line.strip_prefix("//!"));
    let text: Vec<&str> = head
        .map(|line| line.strip_prefix(' ').unwrap_or(line))
        .collect();
    text.join("\n")
        .split("```")
        .skip(1)
        .step_by(2)
        .map(|block| block.replacen("text\n", "", 1))
        .collect()
}

/// Builds the command that runs an example in `directory`, from the `cargo run` line in its comment. Uses the program
/// that `cargo test` has built if that is up to date, and `cargo run` otherwise.
fn command(line: &str, directory: &Path) -> Command {
    let profile = hints::profile();
    let example = line.strip_prefix("cargo run --package quipu-crdt --all-features --example ");
    let example = example.unwrap_or_else(|| panic!("{line}"));
    let built = profile.join("examples").join(example);

    let modified_at = |path: &Path| path.metadata().and_then(|data| data.modified()).ok();
    let mut inputs = [source(example), hints::library()].into_iter();

    let mut command = if inputs.all(|input| modified_at(&built) > modified_at(&input)) {
        Command::new(built)
    } else {
        let mut cargo = Command::new(env!("CARGO"));
        cargo
            .args(["run", "--quiet", "--manifest-path"])
            .arg(format!("{PACKAGE}/Cargo.toml"));
        cargo
            .arg("--target-dir")
            .arg(profile.parent().expect("target"));
        cargo.args(["--all-features", "--example", example, "--"]);
        cargo
    };

    command.current_dir(directory);
    command
}

fn assert_prints_documented_output(example: &str) {
    let [line, printed] = &blocks(example)[..] else {
        panic!("{example}: a command, and what it prints")
    };
    let output = command(line.trim(), Path::new(PACKAGE))
        .output()
        .expect("cargo runs");
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        *printed,
        "{output:?}"
    );
    assert!(output.status.success());
}

#[test]
fn three_phones_exchange_files() {
    assert_prints_documented_output("phones");
}

#[test]
fn two_editors_show_one_text() {
    assert_prints_documented_output("editors");
}
