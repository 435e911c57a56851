//! Measures the CPU time of each test, with the processes that it starts.

use std::fmt::Write;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result};

use crate::dirs;

/// The file to which `time-test.sh` appends a line for each test.
const LOG: &str = "target/test-times.txt";

/// The number of tests in the summary.
const SHOWN: usize = 30;

/// Forgets the times of the previous run.
pub(crate) fn clear(root: &Path) -> Result<()> {
    dirs::create(&root.join("target"))?;
    fs::write(root.join(LOG), "").with_context(|| format!("cannot write {LOG}"))
}

/// Makes a command of cargo-nextest log the times of its tests.
pub(super) fn log(root: &Path, nextest: &mut Command) {
    nextest
        .args(["--config", "target.'cfg(unix)'.runner='xtask/time-test.sh'"])
        .env("TEST_TIMES", root.join(LOG));
}

/// Lists the costliest tests. The text is empty if no test has run.
pub(crate) fn summary(root: &Path) -> String {
    costliest(&fs::read_to_string(root.join(LOG)).unwrap_or_default())
}

fn costliest(log: &str) -> String {
    let mut tests: Vec<_> = log.lines().filter_map(parse).collect();
    if tests.is_empty() {
        return String::new();
    }
    tests.sort_by(|one, other| other.0.total_cmp(&one.0));

    let mut text = format!("\n       CPU  test ({LOG} has all)\n");
    for (seconds, name) in tests.iter().take(SHOWN) {
        let _ = writeln!(text, "{seconds:>8.1} s  {name}");
    }
    text
}

/// Returns the CPU seconds and the name of a test.
fn parse(line: &str) -> Option<(f64, &str)> {
    let mut fields = line.splitn(3, ' ');
    // Bash prints the decimal separator of the locale.
    let mut seconds = || fields.next()?.replace(',', ".").parse::<f64>().ok();
    let total = seconds()? + seconds()?;
    Some((total, fields.next()?))
}

#[cfg(test)]
mod tests {
    #[test]
    fn tests_are_ordered_by_user_and_system_time() {
        let text = super::costliest("2.000 0.100 a one\nKilled\n1,500 1,500 b two\n");
        assert!(
            text.ends_with("     3.0 s  b two\n     2.1 s  a one\n"),
            "{text}"
        );
    }
}
