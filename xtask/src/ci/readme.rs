//! Steps `readme` and `first-run`: run the README's commands and the Rust programs of the documentation, and check
//! their output.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail};

use crate::ci::QUIPU;
use crate::ci::rust_tests;
use crate::command::{cargo, run, run_quietly};
use crate::dirs;

/// The text that marks a program on a page.
const PROGRAM_START: &str = "```rust\nuse quipu_crdt::";

/// The programs: the page, the position among its programs, and a text that the output must contain.
const PROGRAMS: [(&str, usize, &str); 4] = [
    ("README.md", 0, "3 likes"),
    ("docs/library/rust.md", 0, "1 milk"),
    ("docs/library/rust.md", 1, "2 tea, 5 views"),
    ("docs/library/rust.md", 2, "4 votes for tea"),
];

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

    check_first_command(root, &root.join(QUIPU), &root.join("target/readme"))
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

/// Runs the README's first command as written and `cargo build-counter`. Then tests that build, which lacks the server.
pub(crate) fn check_first_run(root: &Path) -> Result<()> {
    check_output(root, cargo(root).arg("quipu"))?;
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

/// Runs the README's first command in `directory`, with the program `quipu` in place of the alias.
pub(crate) fn check_first_command(root: &Path, quipu: &Path, directory: &Path) -> Result<()> {
    check_output(root, Command::new(quipu).current_dir(directory))
}

/// Runs `quipu` with the arguments of the README's first command. Fails unless it prints every line that the README
/// shows.
fn check_output(root: &Path, quipu: &mut Command) -> Result<()> {
    let readme = read(root, "README.md")?;
    let (arguments, expected) =
        first_command(&readme).context("README.md shows no `cargo quipu` with its output")?;

    let printed = run_quietly(quipu.args(arguments.split(' ')), &[0])?.printed;
    match expected.lines().find(|line| !printed.contains(line)) {
        Some(line) => Err(anyhow!("{printed}README.md shows another line: {line}")),
        None => Ok(()),
    }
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

/// The arguments of the README's first command, and the output that follows.
fn first_command(readme: &str) -> Option<(&str, &str)> {
    let (_, rest) = readme.split_once("\ncargo quipu ")?;
    let (command, rest) = rest.split_once('\n')?;
    let (_, output) = rest.split_once("```text\n")?;
    Some((command, output.split_once("```")?.0))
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
    fn the_first_command_is_found_with_its_output() {
        let readme = "```sh\ncargo quipu test -w x\n```\n\n```text\nfine\nagain\n```\nmore";
        assert_eq!(first_command(readme), Some(("test -w x", "fine\nagain\n")));
        assert_eq!(first_command("quipu serve"), None);
    }
}
