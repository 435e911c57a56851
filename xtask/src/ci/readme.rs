//! Steps `readme` and `first-run`: run the README's commands and the Rust programs of the documentation, and check
//! their output.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

use crate::ci::QUIPU;
use crate::ci::rust_tests;
use crate::command::{cargo, run, run_quietly};
use crate::dirs;

/// The text that marks a program on a page.
const PROGRAM_START: &str = "```rust\nuse quipu_crdt::";

/// The programs: the page, the position among its programs, and a text that the output must contain.
const PROGRAMS: [(&str, usize, &str); 4] = [
    ("README.md", 0, "5 likes"),
    ("docs/library/rust.md", 0, "1 milk"),
    ("docs/library/rust.md", 1, "2 tea, 5 views"),
    ("docs/library/rust.md", 2, "4 votes for tea"),
];

/// The exit codes of the README's examples: the counter that passes, and the flaky one.
const EXIT_CODES: [i32; 2] = [0, 1];

/// Arguments of `quipu` that a build without the server must refuse.
const USES_OF_THE_SERVER: [&str; 5] = [
    "serve",
    "serve --help",
    "members",
    "demo --sites",
    "test -w g-counter --node store",
];

/// The manifest of a new user's crate. It is its own workspace, so that it does not become a member of this one.
const MANIFEST: &str = "\
[package]
name = \"shop\"
version = \"0.1.0\"
edition = \"2024\"

[dependencies]
quipu-crdt = { path = \"../../crates/quipu-crdt\", features = [\"wire\"] }
quipu-replica = { path = \"../../crates/quipu-replica\" }

[workspace]
";

/// Step `readme`: runs the Rust programs and the README's commands, using the output of the step `build`.
pub(crate) fn check(root: &Path) -> Result<()> {
    let library = rust_tests::library(root, "quipu_crdt")?;
    let replica = rust_tests::library(root, "quipu_replica")?;
    check_programs(root, |directory| {
        let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
        rustc.current_dir(directory).args([
            "--edition=2024",
            "--deny=warnings",
            "src/main.rs",
            "-o",
            "shop",
        ]);
        rustc
            .arg("--extern")
            .arg(format!("quipu_crdt={}", library.display()))
            .arg("--extern")
            .arg(format!("quipu_replica={}", replica.display()));
        run_quietly(rustc.arg("-L").arg(library.parent().unwrap_or(root)), &[0])?;
        Ok(Command::new(directory.join("shop")))
    })?;

    check_examples(root, &root.join(QUIPU), &root.join("target/readme"))
}

/// Runs the programs in a fresh crate, as a new user would.
pub(crate) fn check_with_cargo(root: &Path) -> Result<()> {
    check_programs(root, |directory| {
        let mut run = cargo(directory);
        run.args(["run", "--quiet"]);
        Ok(run)
    })
}

/// Copies each program into a crate, and runs the command that `prepare` returns for the crate's directory.
fn check_programs(root: &Path, prepare: impl Fn(&Path) -> Result<Command>) -> Result<()> {
    for (page, position, expected) in PROGRAMS {
        let text = read(root, page)?;
        let program = program_in(&text, position).with_context(|| {
            format!("{page} has too few programs that begin with `use quipu_crdt::`")
        })?;

        let directory = root.join("target/readme");
        let written = fs::create_dir_all(directory.join("src"))
            .and_then(|()| fs::write(directory.join("Cargo.toml"), MANIFEST))
            .and_then(|()| fs::write(directory.join("src/main.rs"), program));
        written.with_context(|| format!("{}", directory.display()))?;

        // The programs store their data in the current directory.
        let data = directory.join("data");
        dirs::remove(&data)?;
        dirs::create(&data)?;

        let printed = run_quietly(prepare(&directory)?.current_dir(data), &[0])?.printed;
        if !printed.contains(expected) {
            bail!("{printed}the program in {page} does not print `{expected}`");
        }
    }
    Ok(())
}

/// Runs the README's examples as written, and `cargo build-counter`. Then tests that build, which lacks the server.
pub(crate) fn check_first_run(root: &Path) -> Result<()> {
    check_output(root, || {
        let mut alias = cargo(root);
        alias.arg("quipu");
        alias
    })?;
    run(cargo(root).args(["build-counter", "--quiet"]))?;

    // A test of the package would compile everything again, because its dependencies enable more features.
    let directory = dirs::scratch(root, "first-run")?;
    dirs::create(&directory)?;
    let quipu = |arguments: &str| {
        let mut quipu = Command::new(root.join("target/quick/quipu"));
        quipu.current_dir(&directory).args(arguments.split(' '));
        quipu
    };

    for arguments in ["demo", "challenge 4 --seed 7"] {
        run_quietly(&mut quipu(arguments), &[0])?;
    }
    for arguments in USES_OF_THE_SERVER {
        let errors = run_quietly(&mut quipu(arguments), &[254])?.stderr;
        if !errors.contains("cargo install --locked") {
            bail!("{errors}`quipu {arguments}` does not say how to install the server");
        }
    }
    Ok(())
}

/// Runs the README's examples in `directory`, with the program `quipu` in place of the alias.
pub(crate) fn check_examples(root: &Path, quipu: &Path, directory: &Path) -> Result<()> {
    check_output(root, || {
        let mut command = Command::new(quipu);
        command.current_dir(directory);
        command
    })
}

/// Runs each of the README's examples with a command that `quipu` returns. Fails unless it prints every line that the README
/// shows.
fn check_output(root: &Path, quipu: impl Fn() -> Command) -> Result<()> {
    let readme = read(root, "README.md")?;
    let examples = examples_in(&readme);
    if examples.len() != EXIT_CODES.len() {
        bail!(
            "README.md must show {} commands with their output",
            EXIT_CODES.len()
        );
    }

    for ((arguments, expected), code) in examples.into_iter().zip(EXIT_CODES) {
        let printed = run_quietly(quipu().args(arguments.split(' ')), &[code])?.printed;
        if let Some(line) = expected.lines().find(|line| !printed.contains(line)) {
            bail!("{printed}README.md shows another line: {line}");
        }
    }
    Ok(())
}

fn read(root: &Path, page: &str) -> Result<String> {
    fs::read_to_string(root.join(page)).with_context(|| format!("cannot read {page}"))
}

/// Returns one of the code blocks that begin with [`PROGRAM_START`], without its fences.
fn program_in(page: &str, position: usize) -> Option<&str> {
    let (fence, _) = page.match_indices(PROGRAM_START).nth(position)?;
    let from = fence + "```rust\n".len();
    let length = page[from..].find("```")?;
    Some(&page[from..from + length])
}

/// Returns the arguments of each `cargo quipu` in a code block, and the output that follows.
fn examples_in(readme: &str) -> Vec<(&str, &str)> {
    let commands = readme.split("```sh\ncargo quipu ").skip(1);
    commands
        .filter_map(|rest| {
            let arguments = rest.split(['#', '\n']).next()?.trim_end();
            let (_, output) = rest.split_once("```text\n")?;
            Some((arguments, output.split_once("```")?.0))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_is_the_text_between_the_fences() {
        let readme = "text\n```rust\nuse other::X;\n```\n```rust\nuse quipu_crdt::Y;\nfn main() {}\n```\nmore";
        assert_eq!(
            program_in(readme, 0),
            Some("use quipu_crdt::Y;\nfn main() {}\n")
        );
        assert_eq!(program_in(readme, 1), None);
    }

    #[test]
    fn a_command_is_found_with_its_output() {
        let readme = "```sh\ncargo quipu test -w x  # why\n```\n\n```text\nfine\nagain\n```\nmore";
        assert_eq!(examples_in(readme), [("test -w x", "fine\nagain\n")]);
        assert_eq!(examples_in("quipu serve"), []);
    }
}
