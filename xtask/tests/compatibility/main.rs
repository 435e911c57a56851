//! Programs that use a released commit keep working: nothing that it offered may be gone or changed.
//!
//! `released` has a folder for each released commit, with one file for each crate, for the programs and for the npm
//! package. The files are made by this test in a checkout of the commit, and never edited:
//!
//! ```sh
//! cargo xtask record
//! ```
//!
//! `accepted.txt` lists differences that break no program, with reasons.
//!
//! # Code map
//! - `compare.rs`: the rules. `rust.rs`, `bounds.rs`: public items of crates. `npm.rs`: entries and classes of the npm package. The
//!   example `offers` of the crate `quipu` lists commands, flags and settings.

#![expect(clippy::unwrap_used, reason = "a test that cannot go on has failed")]

mod bounds;
mod compare;
mod npm;
mod rust;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use compare::{Offers, accepted, breaks};

/// The program that lists what the programs offer.
const PROGRAMS: &str = "target/debug/examples/offers";

/// Builds it, and the server that it asks. `--workspace` selects the features of `cargo test`, so that nothing is compiled twice.
const BUILD: [&str; 7] = [
    "build",
    "--quiet",
    "--workspace",
    "--bin",
    "quipu",
    "--example",
    "offers",
];

/// The folder with the lists of released commits.
const RELEASED: &str = "xtask/tests/compatibility/released";

/// Differences that break no program.
const ACCEPTED: &str = "xtask/tests/compatibility/accepted.txt";

const ADVICE: &str = "\
Programs that worked with the release can break. Keep the old form beside the new one, and mark it as deprecated.
If no program can notice a difference (a type got a parameter with a default, a help text says a default in other words),
copy its lines to xtask/tests/compatibility/accepted.txt, with the reason above them.";

#[test]
#[ignore = "run by the step promises"]
fn public_items_of_the_crates_are_still_offered() {
    check(&rust::of_crates(root()).unwrap_or_else(|problem| panic!("{problem}")));
}

#[test]
#[ignore = "run by the step promises"]
fn the_npm_package_still_offers_its_classes() {
    let offers = npm::offers(&root().join("npm")).unwrap_or_else(|problem| panic!("{problem}"));
    check(&BTreeMap::from([("npm.txt".to_owned(), offers)]));
}

#[test]
#[ignore = "run by the step promises"]
fn the_programs_still_have_their_commands_flags_and_settings() {
    let name = "programs.txt";
    let releases = releases(&root().join(RELEASED));
    let mut build = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    build.current_dir(root()).args(BUILD);
    // These describe this package. The build script of ring watches them, and would run again.
    let own = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for name in
        own.filter(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_"))
    {
        build.env_remove(name);
    }
    assert!(build.status().unwrap().success());
    let earlier = releases.keys().filter(|file| file.ends_with(name));
    let output = Command::new(root().join(PROGRAMS))
        .args(earlier)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{PROGRAMS}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    check(&BTreeMap::from([(
        name.to_owned(),
        lines(&String::from_utf8_lossy(&output.stdout)),
    )]));
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

/// Compares what this tree offers with the files of the same names of each release, or writes those of a new one.
fn check(today: &BTreeMap<String, Offers>) {
    if let Some(commit) = std::env::var_os("QUIPU_RELEASE") {
        return record(&root().join(RELEASED).join(commit), today);
    }
    let text = fs::read_to_string(root().join(ACCEPTED)).unwrap();
    let accepted = accepted(&text).unwrap_or_else(|problem| panic!("{ACCEPTED}: {problem}"));
    let mut report = String::new();
    let releases = releases(&root().join(RELEASED));
    let is_released = |name: &String| releases.keys().any(|file| file.ends_with(name));
    assert!(today.keys().all(is_released), "{RELEASED} lacks a list");
    for (file, released) in releases {
        let Some(today) = today.get(&*file.file_name().unwrap().to_string_lossy()) else {
            continue;
        };
        let broken = breaks(&released, today)
            .into_iter()
            .filter(|broken| !accepted.contains(broken));
        let broken: String = broken.map(|broken| broken.to_string() + "\n").collect();
        if !broken.is_empty() {
            let _ = writeln!(
                report,
                "Gone or changed since {}:\n{broken}",
                file.strip_prefix(root()).unwrap().display()
            );
        }
    }
    assert!(report.is_empty(), "\n{report}{ADVICE}");
}

/// The lists of all released commits, by their files.
fn releases(folder: &Path) -> BTreeMap<PathBuf, Offers> {
    let entries = |folder: &Path| -> BTreeSet<PathBuf> {
        fs::read_dir(folder)
            .into_iter()
            .flatten()
            .map(|entry| entry.unwrap().path())
            .collect()
    };
    let files = entries(folder)
        .into_iter()
        .flat_map(|commit| entries(&commit));
    files
        .map(|file| (file.clone(), lines(&fs::read_to_string(&file).unwrap())))
        .collect()
}

fn lines(text: &str) -> Offers {
    text.lines().map(str::to_owned).collect()
}

/// Writes the lists of a release.
fn record(folder: &Path, today: &BTreeMap<String, Offers>) {
    fs::create_dir_all(folder).unwrap();
    for (name, offers) in today {
        let text: String = offers.iter().flat_map(|line| [line, "\n"]).collect();
        fs::write(folder.join(name), text).unwrap();
    }
}
