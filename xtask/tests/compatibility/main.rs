//! Checks backward compatibility: no part of a released API may be removed or changed.
//!
//! `released` has a directory for each released commit, with one file for each crate, for the programs and for the npm
//! package. The files are made by this test in a checkout of the commit, and never edited:
//!
//! ```sh
//! cargo xtask record
//! ```
//!
//! `accepted.txt` lists differences that break no program, with reasons.
//!
//! # Code map
//!
//! - `compare.rs`: the rules. `aliases.rs`: renamed types. `foreign.rs`: moved types of another crate.
//! - `releases.rs`: the files in `released`, which hold the differences between releases.
//! - `rust.rs`, `bounds.rs`: the public items of the crates.
//! - `npm/`: the entry points and classes of the npm package.
//! - The example `offers` of the crate `quipu`, in `tests/offers`: commands, flags and settings.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod aliases;
mod bounds;
mod compare;
mod foreign;
mod npm;
mod releases;
mod rust;

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

use compare::{Api, breaking_changes, parse_accepted};

/// The program that lists commands, flags and settings.
const CLI_LISTER: &str = "target/debug/examples/offers";

/// The cargo arguments that build [`CLI_LISTER`] and the server that it queries. `--workspace` selects the same
/// features as `cargo xtask test`, so that nothing is compiled twice.
const BUILD: [&str; 7] = [
    "build",
    "--quiet",
    "--workspace",
    "--bin",
    "quipu",
    "--example",
    "offers",
];

/// The directory with the lists of released commits.
const RELEASED: &str = "xtask/tests/compatibility/released";

/// Differences that break no program.
const ACCEPTED: &str = "xtask/tests/compatibility/accepted.txt";

/// New interfaces, each with the version whose release will first record it.
const FIRST_RELEASES: [(&str, &str); 0] = [];

const ADVICE: &str = "\
Programs that worked with the release can break. Keep the old form beside the new one, and mark it as deprecated.
If no program can notice a difference (a type got a parameter with a default, a help text says a default in other words),
copy its lines to xtask/tests/compatibility/accepted.txt, with the reason above them.";

#[test]
#[ignore = "run by the step promises"]
fn the_crates_still_have_their_public_items() {
    check_or_record(&rust::crate_apis(root()).unwrap_or_else(|error| panic!("{error:#}")));
}

#[test]
#[ignore = "run by the step promises"]
fn the_npm_package_still_has_its_classes() {
    let api = npm::api(&root().join("npm")).unwrap_or_else(|error| panic!("{error:#}"));
    check_or_record(&BTreeMap::from([("npm.txt".to_owned(), api)]));
}

#[test]
#[ignore = "run by the step promises"]
fn the_programs_still_have_their_commands_flags_and_settings() {
    let name = "programs.txt";

    let mut build = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    build.current_dir(root()).args(BUILD);
    // These variables describe this package. The build script of ring watches them, and would run again.
    let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in variables
        .filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
    {
        build.env_remove(name);
    }
    assert!(build.status().unwrap().success());

    let releases = releases::read(&root().join(RELEASED), name);
    let all_lines: Vec<String> = releases.into_values().flatten().collect();
    let list = tempfile::NamedTempFile::new().unwrap();
    fs::write(&list, all_lines.join("\n")).unwrap();

    let output = Command::new(root().join(CLI_LISTER))
        .arg(list.path())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{CLI_LISTER}: {}",
        String::from_utf8_lossy(&output.stderr)
    );

    check_or_record(&BTreeMap::from([(
        name.to_owned(),
        lines(&String::from_utf8_lossy(&output.stdout)),
    )]));
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// Compares each current API with the file of the same name in every release. If `QUIPU_RELEASE` names a commit,
/// records the APIs as that release instead.
fn check_or_record(current: &BTreeMap<String, Api>) {
    let directory = root().join(RELEASED);
    if let Ok(commit) = std::env::var("QUIPU_RELEASE") {
        let release = format!("{}+{commit}", env!("CARGO_PKG_VERSION"))
            .parse()
            .unwrap();
        for (name, api) in current {
            releases::record(&directory, &release, name, api);
        }
        return;
    }

    let text = fs::read_to_string(root().join(ACCEPTED)).unwrap();
    let accepted = parse_accepted(&text).unwrap_or_else(|error| panic!("{ACCEPTED}: {error}"));
    let mut report = String::new();
    for (name, api) in current {
        let releases = releases::read(&directory, name);
        let is_new = FIRST_RELEASES.contains(&(name, env!("CARGO_PKG_VERSION")));
        assert!(is_new || !releases.is_empty(), "{RELEASED} lacks {name}");

        let api = foreign::shorten_paths(name, api);
        for (release, released) in releases {
            let broken = breaking_changes(&foreign::shorten_paths(name, &released), &api)
                .into_iter()
                .filter(|broken| !accepted.contains(broken));
            let broken: String = broken.map(|broken| broken.to_string() + "\n").collect();
            if !broken.is_empty() {
                let _ = writeln!(
                    report,
                    "Gone or changed in {name} since {release}:\n{broken}"
                );
            }
        }
    }

    assert!(report.is_empty(), "\n{report}{ADVICE}");
}

fn lines(text: &str) -> Api {
    text.lines().map(str::to_owned).collect()
}
