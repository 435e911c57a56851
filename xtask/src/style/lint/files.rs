//! Selects the files of each check.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, bail};

/// A linter or type checker.
#[derive(Clone, Copy)]
pub(super) enum Check {
    Eslint,
    Tsc,
    Ruff,
    RuffFormat,
    Mypy,
}

/// The files of one check.
pub(super) struct Selection<'a> {
    pub(super) checked: Vec<&'a str>,
    /// The number of exempt files.
    pub(super) exempt: usize,
    /// Entries of the exempt list that name no file of this check.
    pub(super) stale: Vec<&'a str>,
}

impl Check {
    pub(super) const ALL: [Self; 5] = [
        Self::Eslint,
        Self::Tsc,
        Self::Ruff,
        Self::RuffFormat,
        Self::Mypy,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Eslint => "eslint",
            Self::Tsc => "tsc",
            Self::Ruff => "ruff",
            Self::RuffFormat => "ruff-format",
            Self::Mypy => "mypy",
        }
    }

    /// Returns the path of the exempt list, which has one file on each line. Lines that start with `#` are comments.
    pub(super) fn exempt_list(self) -> String {
        format!("xtask/lint/exempt/{}.txt", self.name())
    }

    /// Selects from `all` the files that this check covers, except those in the text of its exempt list.
    pub(super) fn select<'a>(
        self,
        all: &'a BTreeSet<String>,
        exempt_list: &'a str,
    ) -> Selection<'a> {
        let covered: BTreeSet<&str> = all
            .iter()
            .map(String::as_str)
            .filter(|file| self.covers(file))
            .collect();
        let lines = exempt_list.lines().map(str::trim);
        let listed: BTreeSet<&str> = lines
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .collect();

        Selection {
            checked: covered.difference(&listed).copied().collect(),
            exempt: covered.intersection(&listed).count(),
            stale: listed.difference(&covered).copied().collect(),
        }
    }

    fn covers(self, file: &str) -> bool {
        let extension = file.rsplit_once('.').unwrap_or_default().1;
        let is_script = matches!(
            extension,
            "js" | "mjs" | "cjs" | "jsx" | "ts" | "mts" | "cts" | "tsx"
        );
        let is_python = matches!(extension, "py" | "pyi");
        match self {
            Self::Eslint => is_script,
            Self::Tsc => is_script && !is_test(file),
            Self::Ruff | Self::RuffFormat => is_python,
            Self::Mypy => is_python && !is_test(file),
        }
    }
}

/// Returns the files that Git tracks or does not ignore, relative to `root`.
pub(super) fn list(root: &Path) -> Result<BTreeSet<String>> {
    let mut git = Command::new("git");
    git.current_dir(root).args([
        "ls-files",
        "-z",
        "--cached",
        "--others",
        "--exclude-standard",
    ]);
    let output = git.output().context("cannot run git")?;
    if !output.status.success() {
        bail!(
            "`git ls-files` failed: {}",
            String::from_utf8_lossy(&output.stderr).trim()
        );
    }

    // Git lists a deleted file until the deletion is staged.
    let names = String::from_utf8_lossy(&output.stdout);
    Ok(names
        .split('\0')
        .filter(|name| root.join(name).is_file())
        .map(str::to_owned)
        .collect())
}

fn is_test(file: &str) -> bool {
    let (directories, name) = file.rsplit_once('/').unwrap_or(("", file));
    directories.split('/').any(|directory| directory == "tests")
        || name.contains(".test.")
        || name.starts_with("test_")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::command::run_quietly;

    fn set(files: &[&str]) -> BTreeSet<String> {
        files.iter().map(|&file| file.to_owned()).collect()
    }

    #[test]
    fn linters_cover_their_language_in_every_directory() {
        let all = set(&[
            "a.js",
            "a.py",
            "a.json",
            "js",
            "new/b.mts",
            "new/b.pyi",
            "tests/c.cjs",
            "tests/c.py",
        ]);
        assert_eq!(
            Check::Eslint.select(&all, "").checked,
            ["a.js", "new/b.mts", "tests/c.cjs"]
        );
        assert_eq!(
            Check::Ruff.select(&all, "").checked,
            ["a.py", "new/b.pyi", "tests/c.py"]
        );
        assert_eq!(
            Check::RuffFormat.select(&all, "").checked,
            ["a.py", "new/b.pyi", "tests/c.py"]
        );
    }

    #[test]
    fn type_checkers_skip_only_tests() {
        let all = set(&["a.test.js", "a/tests/b/c.js", "contests/a.js", "tests.js"]);
        assert_eq!(
            Check::Tsc.select(&all, "").checked,
            ["contests/a.js", "tests.js"]
        );
        let all = set(&["a/test_b.py", "latest_a.py", "tests/a.py"]);
        assert_eq!(Check::Mypy.select(&all, "").checked, ["latest_a.py"]);
    }

    #[test]
    fn an_exemption_applies_to_one_file_and_not_to_its_neighbours() {
        let all = set(&["a/new.js", "a/old.js", "b/old.js"]);
        let selection = Check::Eslint.select(&all, "# A comment.\n\na/old.js\n");
        assert_eq!(selection.checked, ["a/new.js", "b/old.js"]);
        assert_eq!(selection.exempt, 1);
        assert!(selection.stale.is_empty());
    }

    #[test]
    fn an_entry_that_names_no_covered_file_is_stale() {
        let all = set(&["a/new.py", "tests/a.py"]);
        let selection = Check::Mypy.select(&all, "a\na/*.py\ngone.py\ntests/a.py\n");
        assert_eq!(selection.checked, ["a/new.py"]);
        assert_eq!(selection.stale, ["a", "a/*.py", "gone.py", "tests/a.py"]);
    }

    #[test]
    #[ignore = "needs git"]
    fn untracked_files_are_listed_but_ignored_and_deleted_files_are_not() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        for name in ["tracked.js", "deleted.js", "ignored.js", "né w.py"] {
            fs::write(root.join(name), "").unwrap();
        }
        fs::write(root.join(".gitignore"), "ignored.js\n").unwrap();
        for args in [&["init"][..], &["add", "tracked.js", "deleted.js"]] {
            run_quietly(Command::new("git").current_dir(root).args(args), &[0]).unwrap();
        }
        fs::remove_file(root.join("deleted.js")).unwrap();
        assert_eq!(
            list(root).unwrap(),
            set(&[".gitignore", "né w.py", "tracked.js"])
        );
    }
}
