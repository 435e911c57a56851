//! Step `lessons`: runs every lesson of `quipu learn`, and checks its text and the generated pages.
//!
//! Each confidence interval in the text is recomputed here from its counts, by an independent implementation.
//!
//! The *site* here is the website that `quipu learn --pages` writes.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail};

use crate::ci::QUIPU;
use crate::command::run_quietly;
use crate::{dirs, tree};

/// The minimum numbers of lessons, failure rates and pictures, so that missing output cannot pass.
const MIN_LESSONS: usize = 26;
const MIN_RATES: usize = 100;
const MIN_PICTURES: usize = 40;

/// Runs all lessons once, and checks both their text and their HTML pages.
pub(crate) fn check(root: &Path) -> Result<()> {
    let site = dirs::scratch(root, "lessons")?.join("site");
    let text = run_quietly(
        learn_command(root).args(["--all", "--pages"]).arg(&site),
        &[0],
    )?
    .printed;

    check_text(&text)?;
    check_links(&site)
}

fn learn_command(root: &Path) -> Command {
    let mut command = Command::new(root.join(QUIPU));
    command.args(["learn", "--no-progress"]);
    command
}

/// Checks that each section occurs at least `MIN_LESSONS` times, every claim is confirmed, every answer has a number,
/// and every rate matches its counts.
fn check_text(text: &str) -> Result<()> {
    for part in [
        "The failure",
        "The idea",
        "The fix",
        "Exercise",
        "Interview questions",
        "Checked claims",
    ] {
        let count = text.lines().filter(|line| *line == part).count();
        if count < MIN_LESSONS {
            bail!("{count} lessons have a part `{part}`, not {MIN_LESSONS}");
        }
    }

    if let Some(line) = text.lines().find(|line| line.contains("NOT SHOWN")) {
        bail!("a claim of a lesson is not confirmed: {line}");
    }

    let mut answers = text
        .split("\nA: ")
        .skip(1)
        .filter_map(|rest| rest.split("\n\n").next());
    if let Some(answer) = answers.find(|answer| !answer.contains(|ch: char| ch.is_ascii_digit())) {
        bail!("an answer without a number: {answer}");
    }

    let mut rates = 0;
    // In a table, a rate may be followed by more cells.
    let pieces = text.lines().flat_map(|line| line.split_inclusive("%)"));
    for piece in pieces.filter(|piece| piece.contains("(95 % interval: ")) {
        check_rate(piece).map_err(|error| anyhow!("{error}: {piece}"))?;
        rates += 1;
    }
    if rates < MIN_RATES {
        bail!("only {rates} rates in all lessons");
    }

    println!(
        "{MIN_LESSONS} lessons, {rates} rates with correct confidence intervals; all claims shown"
    );
    Ok(())
}

/// Parses `31 of 100 = 31.00 %  (95 % interval: 22.78 to 40.63 %)` at the end of a line, and checks the percentages.
fn check_rate(line: &str) -> Result<()> {
    let (counts, rest) = line.rsplit_once(" = ").context("no share")?;
    let counts: Vec<&str> = counts.split_whitespace().collect();
    let [.., hits, "of", trials] = counts[..] else {
        bail!("no count");
    };
    let hits: f64 = hits.parse().context("no count")?;
    let trials: f64 = trials.parse().context("no count")?;

    let numbers: Vec<f64> = rest
        .split(|ch: char| !ch.is_ascii_digit() && ch != '.')
        .filter_map(|word| word.parse().ok())
        .collect();
    let [share, confidence, low, high] = numbers[..] else {
        bail!("no interval");
    };

    let (wilson_low, wilson_high) = wilson(hits, trials);
    // Percentages are printed with two decimals.
    let near = |printed: f64, computed: f64| (printed - 100.0 * computed).abs() < 0.006;
    if near(confidence, 0.95)
        && near(share, hits / trials)
        && near(low, wilson_low)
        && near(high, wilson_high)
    {
        Ok(())
    } else {
        Err(anyhow!(
            "its counts give {:.2} to {:.2} %",
            100.0 * wilson_low,
            100.0 * wilson_high
        ))
    }
}

/// Returns the 95 % Wilson score interval, as the two roots of (p - share)² = z² p (1 - p) / n.
fn wilson(hits: f64, trials: f64) -> (f64, f64) {
    let z2 = 1.959_964_f64.powi(2);
    let a = trials + z2;
    let b = 2.0 * hits + z2;
    let c = hits * hits / trials;
    let root = (b * b - 4.0 * a * c).max(0.0).sqrt();
    ((b - root) / (2.0 * a), (b + root) / (2.0 * a))
}

/// Checks that every link and picture of the site exists, and that every picture is used on a page.
fn check_links(site: &Path) -> Result<()> {
    let mut seen = BTreeSet::new();
    let pages: Vec<PathBuf> = files(site)?
        .into_iter()
        .filter(|path| {
            path.extension()
                .is_some_and(|extension| extension == "html")
        })
        .collect();

    for page in &pages {
        let text =
            fs::read_to_string(page).with_context(|| format!("cannot read {}", page.display()))?;
        for attribute in ["href='", "src='"] {
            for rest in text.split(attribute).skip(1) {
                let target = rest.split('\'').next().unwrap_or_default();
                let path = site.join(target);
                if !path.is_file() {
                    bail!("{} links to {target}, which does not exist", page.display());
                }
                seen.insert(path);
            }
        }
    }

    let pictures = files(&site.join("pictures"))?;
    if let Some(path) = pictures.iter().find(|path| !seen.contains(*path)) {
        bail!("no page shows {}", path.display());
    }
    if pages.len() <= MIN_LESSONS || pictures.len() < MIN_PICTURES {
        bail!(
            "the site has {} pages and {} pictures",
            pages.len(),
            pictures.len()
        );
    }

    println!(
        "site: {} pages, {} pictures, {} links, none broken",
        pages.len(),
        pictures.len(),
        seen.len()
    );
    Ok(())
}

/// Returns the files in `directory`, without those in its subdirectories.
fn files(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut paths = tree::entries(directory)?;
    paths.retain(|path| path.is_file());
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_checked_against_its_counts() {
        check_rate("cas: failed tests: 31 of 100 = 31.00 %  (95 % interval: 22.78 to 40.63 %)")
            .unwrap();
        check_rate("0 of 60 = 0.00 %  (95 % interval: 0.00 to 6.02 %)").unwrap();

        assert!(check_rate("31 of 100 = 32.00 %  (95 % interval: 22.78 to 40.63 %)").is_err());
        assert!(check_rate("31 of 100 = 31.00 %  (95 % interval: 20.00 to 40.63 %)").is_err());
        assert!(check_rate("no rate at all (95 % interval: )").is_err());
    }
}
