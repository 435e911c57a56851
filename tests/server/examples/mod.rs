//! Runs the examples of today's manual and of the last release's against today's program.
//!
//! The [scripts](script) of this directory have the examples with their replies. They add the setup that the text
//! describes, and wait for a condition where the manual sleeps.
//!
//! Add a new example when the manual gets it. **An example of the last release stays unchanged until the next one,** even
//! if the manual has dropped it.

mod script;

use std::fs;
use std::path::{Path, PathBuf};

use quipu_testkit::root;

use crate::check_concurrently;

const RECORDINGS: &str = "tests/server/examples";

#[test]
#[ignore = "needs nats-server, openssl and redis-cli"]
fn all_procedures_of_the_manual_work() {
    let page = fs::read_to_string(root().join("docs/server/procedures.md")).unwrap();
    let commands = lines_of_blocks(&page, "sh").join("\n");
    assert!(commands.contains("quipu restore"), "{commands}");
    check("the procedures", &commands);
}

#[test]
#[ignore = "needs curl, nats-server, openssl, python3, redis-cli and redis-server"]
fn the_examples_of_the_last_release_get_their_recorded_replies() {
    // With `QUIPU_PROGRAM`, this variable checks a recording against the release's own program.
    let selected = std::env::var("QUIPU_EXAMPLES").unwrap_or_default();
    let mut scripts = recordings();
    scripts.retain(|path| path.to_string_lossy().contains(&selected));
    assert!(!scripts.is_empty());

    check_concurrently(scripts.chunks(scripts.len().div_ceil(3)), |scripts| {
        for path in scripts {
            check(&path.to_string_lossy(), &fs::read_to_string(path).unwrap());
        }
    });
}

#[test]
fn every_request_in_the_manual_is_recorded() {
    let read = |path: PathBuf| fs::read_to_string(path).unwrap();
    let recorded: String = recordings().into_iter().map(read).collect();
    let manual: String = files(&root().join("docs"), "md")
        .into_iter()
        // The requests of this guide go to the example service of `quipu-replica`, and not to the server.
        .filter(|page| !page.ends_with("library/rust.md"))
        .map(read)
        .collect();

    let lines = [
        lines_of_blocks(&manual, "sh"),
        lines_of_blocks(&manual, "console"),
    ]
    .concat();
    let mut requests: Vec<_> = lines.into_iter().filter_map(request).collect();
    assert!(requests.len() > 40, "{requests:?}");

    requests.retain(|request| !recorded.contains(request));
    assert!(
        requests.is_empty(),
        "add these examples, with their replies, to a script in {RECORDINGS}:\n{}",
        requests.join("\n")
    );
}

fn check(name: &str, commands: &str) {
    let shell = script::run(name, commands);
    assert_eq!(shell.until_exited(), Some(0), "{name}");
}

/// Returns the first command of a line, if it is a request to a server.
fn request(line: &str) -> Option<&str> {
    let line = line.trim_start_matches([' ', '$']);
    let command = line.split(['#', ';']).next()?.trim_end();
    let is_client = command.starts_with("redis-cli ") || command.starts_with("curl ");
    command.strip_prefix("> ").or(is_client.then_some(command))
}

/// Returns the lines of all code blocks in one language.
fn lines_of_blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let fence = format!("```{language}\n");
    let blocks = page.split(&fence).skip(1);
    blocks
        .flat_map(|rest| rest.split("```").next().unwrap().lines())
        .collect()
}

fn recordings() -> Vec<PathBuf> {
    let mut scripts = files(&root().join(RECORDINGS), "sh");
    scripts.retain(|path| !path.ends_with("prelude.sh"));
    scripts
}

/// Returns the files with this extension, in a directory and below it.
fn files(directory: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files(&path, extension));
        } else if path.extension().is_some_and(|own| own == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}
