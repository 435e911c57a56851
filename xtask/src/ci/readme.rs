//! Steps `readme` and `first-run`: run the README's commands and the Rust programs of the documentation, and check
//! their output.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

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

/// The programs of the last release's manual, which must keep working.
const LAST_RELEASE: &str = "tests/last-release/rust.txt";

/// The crates that programs may use.
const PUBLIC_CRATES: [&str; 6] = [
    "quipu_crdt",
    "quipu_histories",
    "quipu_laws",
    "quipu_maelstrom",
    "quipu_node",
    "quipu_replica",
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

/// A Rust program of the manual.
struct Program {
    page: &'static str,
    source: String,
    /// A text that its output must contain.
    expected: String,
}

/// Step `readme`: runs the Rust programs of today's manual and of the last release's, and the README's commands. It
/// uses the output of the step `build`.
pub(crate) fn check(root: &Path) -> Result<()> {
    let libraries = rust_tests::library_flags(root, &PUBLIC_CRATES)?;
    let mut programs = todays_programs(root)?;
    programs.extend(released_programs(&read(root, LAST_RELEASE)?)?);

    check_programs(root, &programs, |directory| {
        let mut rustc = Command::new(std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into()));
        rustc.current_dir(directory).args([
            "--edition=2024",
            "--deny=warnings",
            "src/main.rs",
            "-o",
            "shop",
        ]);
        run_quietly(rustc.args(&libraries), &[0])?;
        Ok(Command::new(directory.join("shop")))
    })?;

    check_examples(root, &root.join(QUIPU), &root.join("target/readme"))
}

/// Runs the programs in a fresh crate, as a new user would.
pub(crate) fn check_with_cargo(root: &Path) -> Result<()> {
    check_programs(root, &todays_programs(root)?, |directory| {
        let mut run = cargo(directory);
        run.args(["run", "--quiet"]);
        Ok(run)
    })
}

fn todays_programs(root: &Path) -> Result<Vec<Program>> {
    let mut programs = Vec::new();
    for (page, position, expected) in PROGRAMS {
        let text = read(root, page)?;
        let source = program_in(&text, position).with_context(|| {
            format!("{page} has too few programs that begin with `use quipu_crdt::`")
        })?;
        programs.push(Program {
            page,
            source: source.to_owned(),
            expected: expected.to_owned(),
        });
    }
    Ok(programs)
}

/// Returns the programs in the text of [`LAST_RELEASE`], where a block with its output follows each.
fn released_programs(text: &str) -> Result<Vec<Program>> {
    let mut programs = Vec::new();
    for rest in text.split("```rust\n").skip(1) {
        let (source, rest) = rest
            .split_once("```\n\n```text\n")
            .with_context(|| format!("a program in {LAST_RELEASE} lacks its output"))?;
        programs.push(Program {
            page: LAST_RELEASE,
            source: source.to_owned(),
            expected: rest.split("```").next().unwrap_or_default().to_owned(),
        });
    }
    ensure!(!programs.is_empty(), "{LAST_RELEASE} has no program");
    Ok(programs)
}

/// Copies each program into a crate, and runs the command that `prepare` returns for the crate's directory.
fn check_programs(
    root: &Path,
    programs: &[Program],
    prepare: impl Fn(&Path) -> Result<Command>,
) -> Result<()> {
    for Program {
        page,
        source,
        expected,
    } in programs
    {
        let directory = root.join("target/readme");
        let written = fs::create_dir_all(directory.join("src"))
            .and_then(|()| fs::write(directory.join("Cargo.toml"), MANIFEST))
            .and_then(|()| fs::write(directory.join("src/main.rs"), source));
        written.with_context(|| format!("{}", directory.display()))?;

        // The programs store their data in the current directory.
        let data = directory.join("data");
        dirs::remove(&data)?;
        dirs::create(&data)?;

        let printed = prepare(&directory)
            .and_then(|mut program| {
                run_quietly(program.current_dir(data).stdin(Stdio::null()), &[0])
            })
            .with_context(|| format!("a program in {page} has failed"))?
            .printed;
        if !printed.contains(expected) {
            bail!("{printed}a program in {page} does not print `{expected}`");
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
    fn a_released_program_needs_its_output() {
        let programs =
            released_programs("```rust\nfn main() {}\n```\n\n```text\n5\n```\n").unwrap();
        assert_eq!(programs[0].source, "fn main() {}\n");
        assert_eq!(programs[0].expected, "5\n");
        assert!(released_programs("```rust\nfn main() {}\n```\n").is_err());
        assert!(released_programs("no program").is_err());
    }

    #[test]
    fn a_command_is_found_with_its_output() {
        let readme = "```sh\ncargo quipu test -w x  # why\n```\n\n```text\nfine\nagain\n```\nmore";
        assert_eq!(examples_in(readme), [("test -w x", "fine\nagain\n")]);
        assert_eq!(examples_in("quipu serve"), []);
    }
}
