//! Runs every lesson and checks its text against its own figures. Then checks the site.
//!
//! Confidence intervals are computed again here, independently, from the counts in the text.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::ci::QUIPU;
use crate::command::run_quietly;

/// The minimum numbers of lessons, rates and pictures.
const LESSONS_AT_LEAST: usize = 26;
const RATES_AT_LEAST: usize = 100;
const PICTURES_AT_LEAST: usize = 40;

/// Runs the lessons once, as text and as pages.
pub(crate) fn check(root: &Path) -> Result<(), String> {
    let folder = root.join("target/xtask/lessons");
    if folder.exists() {
        fs::remove_dir_all(&folder)
            .map_err(|error| format!("cannot empty {}: {error}", folder.display()))?;
    }
    let site = folder.join("site");
    lessons(&run_quietly(quipu(root).args(["--all", "--pages"]).arg(&site), &[0])?.printed)?;
    links(&site)
}

fn quipu(root: &Path) -> Command {
    let mut command = Command::new(root.join(QUIPU));
    command.args(["learn", "--no-progress"]);
    command
}

/// Checks that every lesson has all parts, that every claim is shown, and that every rate matches its counts.
fn lessons(given: &str) -> Result<(), String> {
    for part in [
        "The failure",
        "The idea",
        "The fix",
        "Exercise",
        "Interview questions",
        "Checked claims",
    ] {
        let count = given.lines().filter(|line| *line == part).count();
        if count < LESSONS_AT_LEAST {
            return Err(format!(
                "{count} lessons have a part `{part}`, not {LESSONS_AT_LEAST}"
            ));
        }
    }
    if let Some(line) = given.lines().find(|line| line.contains("NOT SHOWN")) {
        return Err(format!("a claim of a lesson is not confirmed: {line}"));
    }
    let answers = given
        .split("\nA: ")
        .skip(1)
        .filter_map(|rest| rest.split("\n\n").next());
    if let Some(answer) = answers
        .clone()
        .find(|answer| !answer.contains(|letter: char| letter.is_ascii_digit()))
    {
        return Err(format!("an answer without a number: {answer}"));
    }
    let mut rates = 0;
    // In a table, a rate may be followed by more cells.
    let pieces = given.lines().flat_map(|line| line.split_inclusive("%)"));
    for piece in pieces.filter(|piece| piece.contains("(95 % interval: ")) {
        rate(piece).map_err(|problem| format!("{problem}: {piece}"))?;
        rates += 1;
    }
    if rates < RATES_AT_LEAST {
        return Err(format!("only {rates} rates in all lessons"));
    }
    println!(
        "{LESSONS_AT_LEAST} lessons, {rates} rates with correct confidence intervals; all claims shown"
    );
    Ok(())
}

/// Parses `31 of 100 = 31.00 %  (95 % interval: 22.78 to 40.63 %)` at the end of a line, and checks the figures.
fn rate(line: &str) -> Result<(), String> {
    let (counts, rest) = line.rsplit_once(" = ").ok_or("no share")?;
    let mut words = counts.split_whitespace().rev();
    let mut number = || {
        words
            .next()
            .and_then(|word| word.parse::<f64>().ok())
            .ok_or("no count")
    };
    let trials = number()?;
    if words.next() != Some("of") {
        return Err("no count".into());
    }
    let hits = words
        .next()
        .and_then(|word| word.parse::<f64>().ok())
        .ok_or("no count")?;
    let figures: Vec<f64> = rest
        .split(|letter: char| !letter.is_ascii_digit() && letter != '.')
        .filter_map(|word| word.parse().ok())
        .collect();
    let [share, ninety_five, low, high] = figures[..] else {
        return Err("no interval".into());
    };
    let (wilson_low, wilson_high) = wilson(hits, trials);
    let near = |shown: f64, computed: f64| (shown - 100.0 * computed).abs() < 0.006;
    if near(ninety_five, 0.95)
        && near(share, hits / trials)
        && near(low, wilson_low)
        && near(high, wilson_high)
    {
        Ok(())
    } else {
        Err(format!(
            "its counts give {:.2} to {:.2} %",
            100.0 * wilson_low,
            100.0 * wilson_high
        ))
    }
}

/// Wilson's interval, as the two roots of (p - share)² = z² p (1 - p) / n.
fn wilson(hits: f64, trials: f64) -> (f64, f64) {
    let z2 = 1.959_964_f64.powi(2);
    let (a, b, c) = (trials + z2, 2.0 * hits + z2, hits * hits / trials);
    let root = (b * b - 4.0 * a * c).max(0.0).sqrt();
    ((b - root) / (2.0 * a), (b + root) / (2.0 * a))
}

/// Checks that every link and picture of the site exists, and that every picture is used on a page.
fn links(site: &Path) -> Result<(), String> {
    let mut seen = BTreeSet::new();
    let pages: Vec<PathBuf> = files(site)?
        .into_iter()
        .filter(|path| ends_with(path, "html"))
        .collect();
    for page in &pages {
        let text = fs::read_to_string(page)
            .map_err(|error| format!("cannot read {}: {error}", page.display()))?;
        for attribute in ["href='", "src='"] {
            for rest in text.split(attribute).skip(1) {
                let target = rest.split('\'').next().unwrap_or_default();
                let path = site.join(target);
                if !path.is_file() {
                    return Err(format!(
                        "{} links to {target}, which does not exist",
                        page.display()
                    ));
                }
                seen.insert(path);
            }
        }
    }
    let pictures = files(&site.join("pictures"))?;
    if let Some(path) = pictures.iter().find(|path| !seen.contains(*path)) {
        return Err(format!("no page shows {}", path.display()));
    }
    if pages.len() <= LESSONS_AT_LEAST || pictures.len() < PICTURES_AT_LEAST {
        return Err(format!(
            "the site has {} pages and {} pictures",
            pages.len(),
            pictures.len()
        ));
    }
    println!(
        "site: {} pages, {} pictures, {} links, none broken",
        pages.len(),
        pictures.len(),
        seen.len()
    );
    Ok(())
}

fn files(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let problem = |error| format!("cannot list {}: {error}", folder.display());
    let entries = fs::read_dir(folder)
        .map_err(problem)?
        .collect::<Result<Vec<_>, _>>()
        .map_err(problem)?;
    Ok(entries
        .into_iter()
        .map(|entry| entry.path())
        .filter(|path| path.is_file())
        .collect())
}

fn ends_with(path: &Path, ending: &str) -> bool {
    path.extension()
        .is_some_and(|extension| extension == ending)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_held_against_its_counts() {
        assert_eq!(
            rate("cas: failed tests: 31 of 100 = 31.00 %  (95 % interval: 22.78 to 40.63 %)"),
            Ok(())
        );
        assert_eq!(
            rate("0 of 60 = 0.00 %  (95 % interval: 0.00 to 6.02 %)"),
            Ok(())
        );
        assert!(rate("31 of 100 = 32.00 %  (95 % interval: 22.78 to 40.63 %)").is_err());
        assert!(rate("31 of 100 = 31.00 %  (95 % interval: 20.00 to 40.63 %)").is_err());
        assert!(rate("no rate at all (95 % interval: )").is_err());
    }
}
