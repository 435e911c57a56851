//! Checks that the same seed gives the same run, byte for byte. Every case is run twice, in two processes.
//!
//! The second process gets another time zone and another working directory, so that a dependency on either is detected.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail};

use crate::ci::{QUIPU, build_release};
use crate::command::run_quietly;
use crate::dirs;

/// The options of `quipu test` for each case, in virtual time. Some nodes are deliberately incorrect, because failures
/// must be reproducible too.
const CASES: [&str; 12] = [
    "-w g-counter --node chain --node-count 3 --nemesis partition",
    "-w g-counter --node slots --node-count 3 --nemesis partition,kill",
    "-w pn-counter --node gossip --node-count 5 --nemesis partition --latency 100 --latency-dist exponential",
    "-w g-counter --node cas --node-count 3 --seq-kv strict --loss 0.01 --duplicate 0.01",
    "-w g-counter --node keys --node-count 5 --seq-kv adversary",
    "-w g-counter --node locked --node-count 3 --nemesis pause",
    "-w broadcast --node broadcast --node-count 9 --nemesis partition --latency 20 --latency-dist uniform",
    "-w g-set --node g-set --node-count 3 --nemesis partition --loss 0.05",
    "-w cart --node-count 3 --nemesis partition,kill --loss 0.05",
    "-w text --node-count 3 --nemesis partition,kill --loss 0.05",
    "-w bounded-counter --node-count 3 --nemesis partition,kill --loss 0.05",
    "-w or-set --without context --node-count 3 --nemesis partition",
];

/// A small seed, and one that needs all 64 bits.
const SEEDS: [u64; 2] = [1, 18_446_744_073_709_551_557];

/// The files that must not differ between two runs of one seed.
const FILES: [&str; 2] = ["history.jsonl", "results.json"];

/// Runs each case twice with each seed, and compares the results.
pub(crate) fn check(root: &Path) -> Result<()> {
    compare_runs(root, [QUIPU; 2])
}

/// Makes the release build, runs each case with it and with the debug build, and compares the results.
pub(crate) fn check_release(root: &Path) -> Result<()> {
    build_release(root)?;
    compare_runs(root, ["target/release/quipu", QUIPU])
}

/// Runs each case and seed with both `programs`, and fails if the exit codes or the [`FILES`] differ.
fn compare_runs(root: &Path, programs: [&str; 2]) -> Result<()> {
    let directory = root.join("target/xtask/determinism");
    let [one, other] = programs.map(|program| root.join(program));

    for case in CASES {
        for seed in SEEDS {
            let first = run_once(&one, case, seed, &directory.join("first"), "UTC")?;
            let second = run_once(
                &other,
                case,
                seed,
                &directory.join("second"),
                "Asia/Kathmandu",
            )?;
            if first != second {
                bail!("`quipu test {case} --seed {seed}` exited with {first}, then with {second}");
            }

            for file in FILES {
                compare(&directory, file)
                    .with_context(|| format!("`quipu test {case} --seed {seed}`"))?;
            }
        }
        println!("equal results for {} seeds: quipu test {case}", SEEDS.len());
    }
    Ok(())
}

/// Runs a case with its files under `directory`, which is emptied first. Returns the exit code.
fn run_once(quipu: &Path, case: &str, seed: u64, directory: &Path, time_zone: &str) -> Result<i32> {
    dirs::remove(directory)?;
    dirs::create(directory)?;

    let mut command = Command::new(quipu);
    command
        .arg("test")
        .args(case.split(' '))
        .args(["--rate", "100", "--time-limit", "10"]);
    command
        .args(["--seed", &seed.to_string(), "--out"])
        .arg(directory.join("run"));
    command.current_dir(directory).env("TZ", time_zone);

    // Valid, invalid and unknown (0, 1, 2) are outcomes that must repeat. A crash or a usage error is a failure.
    run_quietly(&mut command, &[0, 1, 2]).map(|finished| finished.code)
}

/// Fails unless both runs have written the same non-empty `file`.
fn compare(directory: &Path, file: &str) -> Result<()> {
    let read = |side: &str| {
        let path =
            find(&directory.join(side), file).with_context(|| format!("no {file} was written"))?;
        fs::read(&path).with_context(|| format!("cannot read {}", path.display()))
    };
    let first = read("first")?;
    let second = read("second")?;

    match first_difference(&first, &second) {
        None if first.is_empty() => Err(anyhow!("{file} is empty")),
        None => Ok(()),
        Some(line) => Err(anyhow!(
            "{file} differs between two runs, first in line {line}"
        )),
    }
}

/// The first differing line, counted from 1.
fn first_difference(first: &[u8], second: &[u8]) -> Option<usize> {
    if first == second {
        return None;
    }
    let same = first.iter().zip(second).take_while(|(a, b)| a == b).count();
    Some(first[..same].split(|byte| *byte == b'\n').count())
}

/// Finds a file by name in a directory or its subdirectories.
fn find(directory: &Path, file: &str) -> Option<PathBuf> {
    let here = directory.join(file);
    if here.is_file() {
        return Some(here);
    }

    let entries = fs::read_dir(directory).ok()?;
    entries
        .flatten()
        .filter(|entry| entry.path().is_dir())
        .find_map(|entry| find(&entry.path(), file))
}

#[cfg(test)]
mod tests {
    use super::first_difference;

    #[test]
    fn equal_files_do_not_differ() {
        assert_eq!(first_difference(b"a\nb\n", b"a\nb\n"), None);
    }

    #[test]
    fn the_first_differing_line_is_named() {
        assert_eq!(first_difference(b"a\nb\nc\n", b"a\nb\nd\n"), Some(3));
        assert_eq!(first_difference(b"x", b"y"), Some(1));
    }

    #[test]
    fn a_file_that_ends_early_differs() {
        assert_eq!(first_difference(b"a\nb\n", b"a\n"), Some(2));
    }
}
