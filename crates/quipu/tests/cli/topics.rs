//! The whole output of `quipu learn` for each topic. It is kept in `topics/`, so that a change shows in a diff.
//!
//! With `QUIPU_MANUAL=write`, the tests rewrite those files. The other tests state rules for all of them.

use std::fs;
use std::path::{Path, PathBuf};

use quipu_lessons::outline;
use quipu_lessons::task::Text;

use crate::TempDir;

fn in_package(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

fn snapshot_path(topic: &str) -> PathBuf {
    in_package(&format!("tests/cli/topics/{topic}.txt"))
}

fn snapshot(topic: &str) -> String {
    fs::read_to_string(snapshot_path(topic)).unwrap_or_default()
}

fn compare_with_snapshot(topic: &str) {
    let outcome = TempDir::new().quipu(&format!("learn {topic} --no-progress"));
    assert_eq!(outcome.code, Some(0), "{topic}: {}", outcome.stdout);

    if std::env::var("QUIPU_MANUAL").is_ok_and(|mode| mode == "write") {
        fs::write(snapshot_path(topic), &outcome.stdout).unwrap();
    }
    assert!(
        outcome.stdout == snapshot(topic),
        "the output of `quipu learn {topic}` has changed; run this test with QUIPU_MANUAL=write, and read the diff"
    );
}

#[test]
fn the_first_topic_prints_its_snapshot() {
    compare_with_snapshot("lost-update");
}

#[test]
#[ignore = "slow: runs every lesson"]
fn every_other_topic_prints_its_snapshot() {
    for topic in outline::topics().skip(1) {
        compare_with_snapshot(&topic.name);
    }
}

#[test]
fn every_snapshot_belongs_to_a_topic() {
    let snapshots = fs::read_dir(in_package("tests/cli/topics")).unwrap();
    assert_eq!(snapshots.count(), outline::topics().count());
}

#[test]
fn a_topic_has_one_story_then_a_few_rates_and_ends_with_a_command() {
    for topic in outline::topics() {
        let output = snapshot(&topic.name);
        let (_, rest) = output.split_once("\nHow often it fails\n").unwrap();
        let (measurements, next_step) = rest.split_once("\nNext step\n").unwrap();

        let rates: Vec<_> = measurements
            .lines()
            .filter(|line| line.contains(" %  ("))
            .collect();
        let never_fails = |rate: &&str| rate.contains(" 0 %  (");
        assert!(rates.iter().any(never_fails), "no fix: {measurements}");
        assert!(!rates.iter().all(never_fails), "no mistake: {measurements}");
        assert!(measurements.lines().count() <= 18, "{measurements}");

        let last = next_step.trim_end().lines().last().unwrap();
        let expected = topic
            .next()
            .map_or("new 1".to_owned(), |next| format!("learn {}", next.name));
        assert!(last.starts_with(&format!("    quipu {expected}")), "{last}");
    }
}

#[test]
fn a_topic_fits_80_columns_and_shows_no_internals() {
    for topic in outline::topics() {
        for line in snapshot(&topic.name).lines() {
            assert!(line.chars().count() <= 80, "{}: {line}", topic.name);

            // Boot numbers and hashes are long. The digits after a decimal point are the subject of `fixed-point`.
            let mut numbers = line.split(|ch: char| !ch.is_ascii_hexdigit() && ch != '.');
            assert!(
                numbers.all(|it| it.len() < 10 || it.contains('.')),
                "{line}"
            );

            for internal in [
                "digest",
                "_ok",
                "()",
                "Some(",
                "hears from",
                "he figure",
                "**",
                "](",
            ] {
                assert!(!line.contains(internal), "{}: {line}", topic.name);
            }
        }
    }
}

#[test]
fn each_row_of_the_readme_runs_the_topic_that_it_names_and_links() {
    let readme = fs::read_to_string(in_package("../../README.md")).unwrap();
    let rows: Vec<_> = readme
        .lines()
        .filter(|line| line.contains("| `cargo quipu "))
        .collect();
    assert_eq!(rows.len(), 12);

    for row in rows {
        let cells: Vec<_> = row.split('|').map(str::trim).collect();
        let [_, subject, link, command, _] = cells[..] else {
            panic!("{row}");
        };
        let topic = command
            .strip_prefix("`cargo quipu learn ")
            .expect(row)
            .trim_end_matches('`');
        assert!(link.contains(&format!("/topics/{topic}/")), "{row}");

        let title = Text::of_topic(topic).title().to_lowercase();
        let subject = subject.to_lowercase();
        let mut words = subject.split([' ', '(', ')']).filter(|word| word.len() > 3);
        assert!(words.any(|word| title.contains(word)), "{row}");
    }
}
