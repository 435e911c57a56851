//! States that released versions wrote must stay readable, with the values that those versions read.
//!
//! Each file `<commit>.z` is a *set*: the samples that one release recorded. A set never changes. This command adds the
//! set of the current commit:
//!
//! ```sh
//! QUIPU_RECORD=release cargo test -p quipu-crdt --all-features --test laws every_released_state
//! ```
//!
//! The set of c777c60 was made by the same code without `composed.rs`.

mod anchors;
mod cbor;
mod composed;
mod documents;
mod positions;
mod samples;
mod subjects;

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use quipu_crdt::{Causal, Document};
use samples::{Kind, Read, Sample, unhex};

/// The number of random histories of each type in a new set.
const HISTORIES: u64 = 6;

/// All recorded types, including those that the first release lacks.
fn kinds() -> Vec<Kind> {
    let mut kinds = samples::kinds();
    kinds.extend(composed::kinds());
    kinds
}

/// The recorded sets, by commit.
fn sets() -> impl Iterator<Item = (String, Vec<Sample>)> {
    let files = fs::read_dir(directory())
        .expect("the folder is there")
        .map(|file| file.expect("readable").path());
    files
        .filter(|path| path.extension().is_some_and(|ending| ending == "z"))
        .map(|path| {
            let lines =
                miniz_oxide::inflate::decompress_to_vec(&fs::read(&path).expect("readable"))
                    .expect("compressed");
            let samples: Result<_, _> = String::from_utf8(lines)
                .expect("text")
                .lines()
                .map(serde_json::from_str)
                .collect();
            (
                path.file_stem().expect("a name").to_string_lossy().into(),
                samples.expect("samples"),
            )
        })
}

fn directory() -> PathBuf {
    [env!("CARGO_MANIFEST_DIR"), "tests", "released"]
        .iter()
        .collect()
}

#[test]
fn every_released_state_decodes_to_its_recorded_value() {
    if std::env::var("QUIPU_RECORD").is_ok_and(|what| what == "release") {
        record();
    }

    let sets: Vec<_> = sets().collect();
    assert!(sets.len() >= 2, "the sets are missing");

    for (commit, samples) in sets {
        let mut histories: BTreeMap<(&str, u64), Vec<Sample>> = BTreeMap::new();
        for sample in &samples {
            histories
                .entry((&sample.kind, sample.history))
                .or_default()
                .push(sample.clone());
        }

        for ((name, history), then) in histories {
            let kind = kinds()
                .into_iter()
                .find(|kind| kind.name == name)
                .expect("a type is never removed");
            let now = (kind.read)(&then)
                .unwrap_or_else(|error| panic!("{commit}, {name}, history {history}: {error}"));
            for (then, now) in then.iter().zip(now) {
                assert_eq!(
                    comparable(name, now),
                    comparable(name, then.read.clone()),
                    "now and then: {commit}, {name}, history {history}: {}",
                    then.json
                );
            }
        }
    }
}

/// Leaves out the number of dots that the new changes of a document take. From 0.1.6 on, `set` skips unchanged values and
/// adds annotations. All values, and the dots of all recorded changes, are compared.
fn comparable(kind: &str, mut read: Read) -> Read {
    const NEW_DOTS: &str = r#"("new@1", (1, "#;
    if kind.contains("Document")
        && let Some((before, count)) = read.changed.split_once(NEW_DOTS)
    {
        let after = count.trim_start_matches(|digit: char| digit.is_ascii_digit());
        read.changed = [before, NEW_DOTS, after].concat();
    }
    read
}

/// Records the set of the current commit. Panics if it exists.
fn record() {
    let commit = Command::new("git")
        .args(["rev-parse", "--short=7", "HEAD"])
        .output()
        .expect("git is installed");
    let commit = String::from_utf8(commit.stdout).expect("text");
    let samples = kinds()
        .into_iter()
        .flat_map(|kind| (1..=HISTORIES).flat_map(move |seed| (kind.record)(kind.name, seed)));
    let lines: String = samples
        .map(|sample| serde_json::to_string(&sample).expect("a sample") + "\n")
        .collect();
    let path = directory().join(commit.trim()).with_extension("z");
    assert!(
        !path.exists(),
        "{} exists: a recorded set never changes",
        path.display()
    );
    fs::write(
        path,
        miniz_oxide::deflate::compress_to_vec(lines.as_bytes(), 10),
    )
    .expect("can be written");
}

/// The decoder of documents reads the positions of the first release as well.
#[test]
#[ignore = "slow: many corrupt inputs"]
fn corrupt_documents_of_the_first_release_are_safe() {
    let (_, samples) = sets()
        .find(|(commit, _)| commit == "c777c60")
        .expect("the set is there");
    let documents: Vec<Sample> = samples
        .into_iter()
        .filter(|sample| sample.kind == "Document" && sample.json.len() < 2000)
        .collect();
    assert!(documents.len() > 10);
    for sample in documents {
        crate::decoding::corrupt_state::<Causal<Document>>(
            &unhex(&sample.postcard),
            sample.json.as_bytes(),
        );
    }
}
