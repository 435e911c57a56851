//! `cargo xtask museum`: reintroduces known bugs in a copy of the repository, and checks that a test finds each.
//!
//! Each bug is a patch in the directory `museum`, whose README describes the text above the patch. Its *finder* is the
//! cargo command that must fail with the patch, and pass without it.

use std::collections::VecDeque;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use anyhow::{Context, Result, anyhow, bail};

use crate::ci::rust_tests::{WRAPPER, ignored};
use crate::command::{Finished, cargo, in_parallel, run, run_quietly};
use crate::tools::path_with_tools;
use crate::tree;

/// The beginning of the line with the finder. The rest of the line is arguments of cargo.
const FOUND_BY: &str = "Found by: ";

/// The number of bugs from which a second copy pays for its first build. A rebuild keeps only one core busy.
const MIN_BUGS_FOR_TWO_COPIES: usize = 20;

/// A bug that the shipped code does not have.
struct Bug {
    /// The path of the patch, from the root of the repository.
    patch: PathBuf,
    /// The first file that the patch changes.
    changed_file: String,
    /// The finder, as arguments of cargo.
    found_by: Vec<String>,
}

/// Checks the bugs whose path contains one of `names`, or all bugs.
pub(crate) fn check(root: &Path, names: &[&str]) -> Result<String> {
    let mut bugs = bugs(root)?;
    if !names.is_empty() {
        bugs.retain(|bug| {
            names
                .iter()
                .any(|name| bug.patch.to_string_lossy().contains(name))
        });
    }
    if bugs.is_empty() {
        bail!("no patch in museum has such a name");
    }

    // Neighbours need the same crates, so the copies start at opposite ends.
    bugs.sort_by_cached_key(|bug| (bug.package().to_owned(), bug.changed_file.clone()));
    let queue = Mutex::new(VecDeque::from_iter(&bugs));
    let lanes = [
        ("first", VecDeque::pop_front as fn(&mut _) -> _),
        ("second", VecDeque::pop_back),
    ];
    let count = if bugs.len() < MIN_BUGS_FOR_TWO_COPIES {
        1
    } else {
        2
    };

    let problems = in_parallel(&lanes[..count], count, |(name, take)| {
        let next = || take(&mut queue.lock().unwrap_or_else(PoisonError::into_inner));
        Checkout::update(root, name).map(|copy| copy.check(std::iter::from_fn(next)))
    });
    let problems = problems.into_iter().collect::<Result<Vec<_>>>()?.concat();

    if problems.is_empty() {
        Ok(format!("all {} bugs are found", bugs.len()))
    } else {
        Err(anyhow!(problems.join("\n\n")))
    }
}

/// Reads all patches, in the order of their paths.
fn bugs(root: &Path) -> Result<Vec<Bug>> {
    let mut directories = vec![PathBuf::from("museum")];
    let mut patches = Vec::new();
    while let Some(directory) = directories.pop() {
        for entry in tree::entries(&root.join(&directory))? {
            let path = directory.join(entry.file_name().unwrap_or_default());
            if root.join(&path).is_dir() {
                directories.push(path);
            } else if path
                .extension()
                .is_some_and(|extension| extension == "patch")
            {
                patches.push(path);
            }
        }
    }

    patches.sort();
    patches
        .into_iter()
        .map(|patch| Bug::read(root, patch))
        .collect()
}

impl Bug {
    fn read(root: &Path, patch: PathBuf) -> Result<Self> {
        let file = patch.display();
        let text =
            fs::read_to_string(root.join(&patch)).with_context(|| format!("cannot read {file}"))?;

        let (head, diff) = text
            .split_once("\n---\n")
            .with_context(|| format!("{file} has no line `---`"))?;
        let (names, _) = head
            .split_once("\n\n")
            .with_context(|| format!("{file} does not explain its bug"))?;
        let found_by = names
            .lines()
            .skip(1)
            .find_map(|line| line.strip_prefix(FOUND_BY));
        let found_by =
            found_by.with_context(|| format!("{file} has no line `{FOUND_BY}` below its title"))?;
        let changed_file = diff.lines().find_map(|line| line.strip_prefix("+++ b/"));
        let changed_file = changed_file.with_context(|| format!("{file} changes no file"))?;

        Ok(Self {
            changed_file: changed_file.to_owned(),
            found_by: found_by.split_whitespace().map(str::to_owned).collect(),
            patch,
        })
    }

    /// The package of the finder.
    fn package(&self) -> &str {
        let mut rest = self.found_by.iter().skip_while(|word| *word != "-p");
        rest.nth(1).map_or("quipu", String::as_str)
    }

    /// The arguments of the finder before `--`, and those after it.
    fn arguments(&self) -> (&[String], &[String]) {
        let mut parts = self.found_by.splitn(2, |word| word == "--");
        (
            parts.next().unwrap_or_default(),
            parts.next().unwrap_or_default(),
        )
    }

    /// True if the finder runs tests. Any other finder runs `quipu`.
    fn is_found_by_test(&self) -> bool {
        self.found_by.first().is_some_and(|word| word == "test")
    }
}

/// The part of a finder that has failed. The default is the whole finder.
#[derive(Debug, Default, PartialEq)]
struct Case {
    test: Option<String>,
    /// The variables that select the failing seed, as the test has printed them.
    variables: Vec<(String, String)>,
}

impl Case {
    /// Reads the output of a failed test.
    fn parse(printed: &str) -> Self {
        let test = printed
            .lines()
            .find_map(|line| line.strip_prefix("---- ")?.strip_suffix(" stdout ----"));

        let replay = printed.lines().find(|line| line.contains("_SEED="));
        let words = replay.unwrap_or_default().split_whitespace();
        let variables = words
            .filter(|word| word.starts_with("QUIPU_"))
            .filter_map(|word| word.split_once('='))
            .map(|(name, value)| (name.to_owned(), value.to_owned()));

        Self {
            test: test.map(str::to_owned),
            variables: variables.collect(),
        }
    }
}

/// A copy of the last commit, with a target directory of its own.
struct Checkout<'a> {
    root: &'a Path,
    directory: PathBuf,
}

impl<'a> Checkout<'a> {
    /// Makes the copy, or updates the existing one. Files that did not change keep their time, so cargo compiles only
    /// what a patch affects.
    fn update(root: &'a Path, name: &str) -> Result<Self> {
        let directory = root.join("target/museum").join(name);
        if !directory.exists() {
            run(Command::new("git")
                .args(["clone", "--quiet", "--shared"])
                .arg(root)
                .arg(&directory))?;
        }

        let copy = Self { root, directory };
        copy.git(&["fetch", "--quiet", "origin", "HEAD"])?;
        copy.git(&["checkout", "--quiet", "--force", "--detach", "FETCH_HEAD"])?;
        Ok(copy)
    }

    /// Checks the bugs one after another, and returns a message for each problem.
    #[expect(clippy::disallowed_methods, reason = "the progress reports wall time")]
    fn check<'b>(&self, bugs: impl Iterator<Item = &'b Bug>) -> Vec<String> {
        let mut found = Vec::new();
        let mut problems = Vec::new();
        for bug in bugs {
            let started = Instant::now();
            let patch = bug.patch.display();
            let verdict = match self.find(bug) {
                Ok(Some(case)) => {
                    found.push((bug, case));
                    "found"
                }
                Ok(None) => {
                    problems.push(format!(
                        "{patch}: `cargo {}` passes",
                        bug.found_by.join(" ")
                    ));
                    "MISSED"
                }
                Err(error) => {
                    problems.push(format!("{patch}: {error:#}"));
                    "BROKEN"
                }
            };
            println!("{verdict:<6} {:>4} s  {patch}", started.elapsed().as_secs());
        }

        // These runs come last, because then they all share one build.
        println!("repeating {} failures without their patches", found.len());
        for (bug, case) in found {
            if let Err(error) = self.confirm(bug, &case) {
                problems.push(format!("{}: {error:#}", bug.patch.display()));
            }
        }
        problems
    }

    /// Applies the patch, runs the finder, and reverts the patch. Returns the failure, if there is one.
    fn find(&self, bug: &Bug) -> Result<Option<Case>> {
        let patch = self.root.join(&bug.patch);
        self.git(&["apply", "--recount", &patch.to_string_lossy()])?;
        let finished = self.run_finder(bug, &Case::default());
        self.git(&["checkout", "--quiet", "--force", "."])?;

        let Finished { code, printed, .. } = finished?;
        Ok((code != 0).then(|| Case::parse(&printed)))
    }

    /// Checks that the case which has failed with the patch passes without it.
    fn confirm(&self, bug: &Bug, case: &Case) -> Result<()> {
        let Finished { code, printed, .. } = self.run_finder(bug, case)?;
        if code != 0 {
            let finder = bug.found_by.join(" ");
            bail!("`cargo {finder}` also fails without the patch:\n{printed}");
        }
        Ok(())
    }

    /// Runs a finder until its first failure. It is an error if the finder cannot run.
    fn run_finder(&self, bug: &Bug, case: &Case) -> Result<Finished> {
        let (of_cargo, of_program) = bug.arguments();
        if !bug.is_found_by_test() {
            // `cargo run` would select other features than the tests, and compile everything again.
            let build = ["test", "--no-run", "-p", "quipu", "--test", "cli"];
            run_quietly(self.cargo()?.args(build), &[0])?;

            let mut quipu = Command::new(self.directory.join("target/debug/quipu"));
            return run_quietly(quipu.current_dir(&self.directory).args(of_program), &[0, 1]);
        }

        let mut tests = self.cargo()?;
        tests.args(of_cargo).arg("--").args(of_program);
        // Many finders are slow tests.
        if !of_program.iter().any(|word| word.ends_with("-ignored")) {
            tests.arg("--include-ignored");
            tests.args(ignored::skip_arguments(self.root, "museum")?);
        }
        tests.args(["--test-threads=1", "-Zunstable-options", "--fail-fast"]);
        tests.envs(case.variables.iter().cloned());
        if let Some(test) = &case.test {
            tests.args(["--exact", test]);
        }

        // Cargo exits with 101 if a test fails, and also if the code does not compile.
        let finished = run_quietly(&mut tests, &[0, 101])?;
        let has_run = finished.code == 0 || finished.printed.contains("test result: FAILED");
        let lacks_a_program = finished.printed.contains("this test needs `");
        if !has_run || lacks_a_program {
            bail!(finished.printed);
        }
        Ok(finished)
    }

    /// Returns a cargo command with which all finders share one incremental build.
    fn cargo(&self) -> Result<Command> {
        let mut command = cargo(&self.directory);
        command
            .env("PATH", path_with_tools(self.root)?)
            .env("CARGO_TARGET_DIR", self.directory.join("target"))
            .env("CARGO_PROFILE_DEV_DEBUG", "none")
            .envs([WRAPPER, ("CARGO_INCREMENTAL", "1")]);

        // Each package gets the features of the whole workspace. This option and `--fail-fast` are not stable yet.
        command
            .env("RUSTC_BOOTSTRAP", "1")
            .env("CARGO_RESOLVER_FEATURE_UNIFICATION", "workspace")
            .arg("-Zfeature-unification");
        Ok(command)
    }

    fn git(&self, arguments: &[&str]) -> Result<()> {
        run(Command::new("git")
            .current_dir(&self.directory)
            .args(arguments))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A change to the code may move the lines that a patch needs. Running the checks takes minutes; this test runs
    /// every time.
    #[test]
    #[ignore = "needs git"]
    fn every_patch_explains_its_bug_names_its_check_and_applies() {
        let root = crate::root();
        for bug in bugs(&root).unwrap() {
            let patch = bug.patch.to_string_lossy();
            let mut git = Command::new("git");
            git.current_dir(&root)
                .args(["apply", "--recount", "--check", &patch]);
            run_quietly(&mut git, &[0]).unwrap();
            assert!(
                bug.is_found_by_test() || bug.arguments().0 == ["run"],
                "{patch}: {:?}",
                bug.found_by
            );
        }
    }

    /// After a test is renamed, a filter with its old name runs nothing, and passes.
    #[test]
    fn every_test_that_a_patch_names_exists() {
        let root = crate::root();
        let files = tree::rust_files(&root).unwrap();
        let sources: Vec<_> = files
            .iter()
            .map(|file| fs::read_to_string(file).unwrap())
            .collect();

        for bug in bugs(&root)
            .unwrap()
            .iter()
            .filter(|bug| bug.is_found_by_test())
        {
            let filter = bug.found_by.last().unwrap();
            let name = filter.trim_end_matches(':').rsplit(':').next().unwrap();
            let is_found = sources.iter().any(|source| source.contains(name));
            assert!(is_found, "{}: no test `{name}`", bug.patch.display());
        }
    }

    #[test]
    fn a_failure_names_its_test_and_its_seed() {
        let printed = "failures:\n\n---- class::kills stdout ----\nx=1\nTo replay: QUIPU_SEED=7 cargo test --a=b\n";
        let case = Case {
            test: Some("class::kills".to_owned()),
            variables: vec![("QUIPU_SEED".to_owned(), "7".to_owned())],
        };
        assert_eq!(Case::parse(printed), case);
        assert_eq!(Case::parse("3 of 200 seeds fail"), Case::default());
    }
}
