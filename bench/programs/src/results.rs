//! `cargo xtask bench results`: measures the published results again, and writes them into `bench/README.md`.
//!
//! The page itself lists what is published. Each result stands between two comments, and the first has its command:
//!
//! ```text
//! <!-- result of: cargo xtask bench server memory -->
//! …
//! <!-- end of result -->
//! ```

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::measurement::{MissedTargets, machine};

const PAGE: &str = "bench/README.md";

const START: &str = "<!-- result of: ";
const END: &str = "<!-- end of result -->";

/// The columns about our own targets. They belong to a benchmark's output, and are not published.
const PRIVATE_COLUMNS: [&str; 2] = ["target", "met"];

/// A published result.
struct Block<'a> {
    command: &'a str,
    /// The position of the text between its comments.
    content: Range<usize>,
}

/// Measures the results whose command contains one of `filters`, or all if there are none.
///
/// The page is saved after each result, and a failed command does not stop the others.
pub(crate) fn update(root: &Path, filters: &[&str]) -> Result<String> {
    let origin = format!("Measured at commit {} on {}.", commit(root)?, machine());
    let path = root.join(PAGE);
    let mut page = fs::read_to_string(&path).with_context(|| format!("cannot read {PAGE}"))?;

    let is_selected =
        |command: &str| filters.is_empty() || filters.iter().any(|text| command.contains(text));
    let mut updated = 0;
    let mut failed = Vec::new();
    for index in 0..blocks(&page)?.len() {
        let Block { command, content } = blocks(&page)?.swap_remove(index);
        if !is_selected(command) {
            continue;
        }

        eprintln!("\n== {command}");
        let tables = match measure(root, command) {
            Ok(tables) => tables,
            Err(error) => {
                eprintln!("{error:#}");
                failed.push(command.to_owned());
                continue;
            }
        };

        let text = format!("\n{tables}\n{origin} Command: `{command}`\n\n");
        page.replace_range(content, &text);
        fs::write(&path, &page).with_context(|| format!("cannot write {PAGE}"))?;
        updated += 1;
    }

    ensure!(
        failed.is_empty(),
        "these commands have failed, so {PAGE} keeps their earlier results:\n{}",
        failed.join("\n")
    );
    ensure!(updated > 0, "no command in {PAGE} contains such a text");
    Ok(format!(
        "{updated} results are written to {PAGE}; check the text beside them, and the headlines in README.md"
    ))
}

/// Runs the command of a result, and returns its tables.
fn measure(root: &Path, command: &str) -> Result<String> {
    let tables = tables_in(&run(root, command)?);
    ensure!(!tables.is_empty(), "`{command}` has printed no table");
    Ok(tables)
}

/// Returns the current commit. Fails if the measured code differs from it.
fn commit(root: &Path) -> Result<String> {
    let changes = run(root, "git status --porcelain -- ':!*.md'")?;
    ensure!(
        changes.is_empty(),
        "a result names its commit, so commit these changes first:\n{changes}"
    );
    Ok(run(root, "git rev-parse --short=9 HEAD")?.trim().to_owned())
}

/// Runs a shell command, and returns its output. A missed target is no failure, because its result is published too.
fn run(root: &Path, command: &str) -> Result<String> {
    let output = Command::new("sh")
        .args(["-c", command])
        .current_dir(root)
        .stderr(Stdio::inherit())
        .output()
        .with_context(|| format!("cannot run `{command}`"))?;

    let printed = String::from_utf8_lossy(&output.stdout);
    ensure!(
        output.status.success() || output.status.code() == Some(MissedTargets::EXIT_CODE.into()),
        "{printed}`{command}` ended with {}",
        output.status
    );
    Ok(printed.into_owned())
}

fn blocks(page: &str) -> Result<Vec<Block<'_>>> {
    let block = |(position, _)| {
        let rest = &page[position + START.len()..];
        let (command, rest) = rest.split_once(" -->\n")?;
        let (content, _) = rest.split_once(END)?;

        let start = page.len() - rest.len();
        let is_closed = !command.contains('\n') && !content.contains(START);
        is_closed.then(|| Block {
            command,
            content: start..start + content.len(),
        })
    };

    let blocks: Option<_> = page.match_indices(START).map(block).collect();
    blocks.with_context(|| format!("a result in {PAGE} lacks its `{END}`"))
}

/// Returns the Markdown tables in a program's output, with an empty line between two of them.
fn tables_in(output: &str) -> String {
    let lines: Vec<&str> = output.lines().collect();
    let is_row = |line: &str| line.starts_with('|');

    let paragraphs = lines.chunk_by(|one, next| is_row(one) == is_row(next));
    let tables: Vec<String> = paragraphs
        .filter(|lines| is_row(lines[0]))
        .map(without_private_columns)
        .collect();
    tables.join("\n")
}

/// Joins the rows of a table, without its [`PRIVATE_COLUMNS`].
fn without_private_columns(rows: &[&str]) -> String {
    let headings = rows[0].split('|').map(str::trim);
    let is_private: Vec<bool> = headings.map(|it| PRIVATE_COLUMNS.contains(&it)).collect();

    let published = |row: &&str| {
        let cells = row.split('|').enumerate();
        let cells = cells.filter(|(column, _)| is_private.get(*column) != Some(&true));
        cells.map(|(_, cell)| cell).collect::<Vec<_>>().join("|") + "\n"
    };
    rows.iter().map(published).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_table_of_the_page_is_the_result_of_a_command() {
        let page = fs::read_to_string(quipu_testkit::root().join(PAGE)).unwrap();
        let blocks = blocks(&page).unwrap();

        let rows = |text: &str| text.lines().filter(|line| line.starts_with('|')).count();
        let measured = blocks.iter().map(|it| rows(&page[it.content.clone()]));
        assert_eq!(measured.sum::<usize>(), rows(&page));
    }

    #[test]
    fn a_result_without_its_end_is_refused() {
        let page = format!("{START}one -->\n| 1 |\n{START}two -->\n| 2 |\n{END}");
        assert!(blocks(&page).is_err());
    }

    #[test]
    fn only_the_tables_of_an_output_are_published() {
        let output = "a machine\n\n| a |\n| 1 |\nA title\n| b |\n\nall targets met\n";
        assert_eq!(tables_in(output), "| a |\n| 1 |\n\n| b |\n");
    }

    #[test]
    fn our_own_targets_are_not_published() {
        let output = "| what | target | time | met |\n|---|---|---|---|\n| a | 3 | 4 s | NO |\n";
        assert_eq!(
            tables_in(output),
            "| what | time |\n|---|---|\n| a | 4 s |\n"
        );
    }
}
