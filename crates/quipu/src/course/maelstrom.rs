//! The commands that test a challenge's project under the original Maelstrom.
//!
//! Their paths are absolute, because Maelstrom is usually started from its own directory.

use std::fs;
use std::path::{self, Path, PathBuf};

use quipu_harness::history::{Challenge, NemesisKind, Options, Workload};
use quipu_lessons::task::Language;

use crate::test_flags::{program_name, shell_command};

/// Returns Markdown with the commands that build the project in `directory`, and make the challenge's official runs.
pub(super) fn instructions(challenge: Challenge, language: Language, directory: &Path) -> String {
    let (build, program) = executable(language, &resolved(directory));
    let runs = challenge.runs(0);
    let official = runs.iter().filter(|options| options.extra_run.is_none());
    let tests = official.map(|options| test_command(options, &program));
    let commands: Vec<_> = build.into_iter().chain(tests).collect();

    format!(
        "The same program runs under the original Maelstrom, which checks fewer goals. These commands work in\n\
         any directory; change their paths if you move the project. Without Maelstrom, `{} test` takes\n\
         the same arguments.\n\n```sh\n{}\n```",
        program_name(),
        commands.join("\n")
    )
}

/// Returns the command that builds a native program, if the language needs one, and the program's quoted path.
fn executable(language: Language, directory: &Path) -> (Option<String>, String) {
    let quoted = |path: &Path| shell_command(&[path.display().to_string()]);
    let file = |name| quoted(&directory.join(name));
    match language {
        Language::Go => {
            let program = file("target/solution");
            let build = format!(
                "go build -C {} -buildvcs=false -o {program} .",
                quoted(directory)
            );
            (Some(build), program)
        }
        Language::Rust => {
            // The flag overrides a target directory in the learner's own settings.
            let build = format!(
                "cargo build --manifest-path {} --target-dir {}",
                file("Cargo.toml"),
                file("target")
            );
            (Some(build), file("target/debug/solution"))
        }
        Language::Python => (None, file("runtime/main.py")),
        Language::JavaScript => (None, file("runtime/main.js")),
    }
}

/// Returns the command of an official run. It has only flags that Maelstrom knows.
fn test_command(options: &Options, program: &str) -> String {
    let mut words = vec![format!(
        "maelstrom test -w {} --bin {program} --node-count {} --time-limit {} --rate {}",
        options.workload, options.node_count, options.time_limit, options.rate
    )];

    let clients_per_node = options.concurrency / u32::from(options.node_count);
    if clients_per_node > 1 {
        words.push(format!("--concurrency {clients_per_node}n"));
    }
    if options.latency > 0 {
        words.push(format!("--latency {}", options.latency));
    }
    if options.workload == Workload::TxnRwRegister {
        words.push(format!(
            "--consistency-models {}",
            options.consistency_models
        ));
    }
    if options.availability.is_some() {
        words.push("--availability total".to_owned());
    }
    if options.nemesis.contains(&NemesisKind::Partition) {
        words.push("--nemesis partition".to_owned());
    }
    words.join(" ")
}

/// Returns the absolute path of a directory that may not exist yet. Its existing part has no `..`.
fn resolved(directory: &Path) -> PathBuf {
    let full = path::absolute(directory).unwrap_or_else(|_| directory.to_owned());
    let resolve = |ancestor: &Path| {
        Some(
            fs::canonicalize(ancestor)
                .ok()?
                .join(full.strip_prefix(ancestor).ok()?),
        )
    };
    full.ancestors().find_map(resolve).unwrap_or(full)
}
