//! The inputs of steps. `cargo xtask check` skips a step that has passed with the same ones.
//!
//! They are a step's files, the compiler, and the variables `QUIPU_*`. The versions of other tools do not count.
//!
//! A step names the packages that it tests, and Cargo's graph adds their dependencies. A file that belongs neither to a
//! package nor to one of the [`AREAS`] is an input of every step, so a new directory cannot go untested.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use cargo_metadata::Package;
use sha2::{Digest, Sha256};

use super::Step;
use super::passed::PassRecord;
use crate::command::run_quietly;
use crate::tree;

/// The paths that are inputs only of the steps that name them.
const AREAS: [&str; 13] = [
    ".github",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "README.md",
    "SECURITY.md",
    "bench/README.md",
    "docs",
    "museum",
    "npm",
    "proofs",
    "server/README.md",
    "web",
];

/// The packages that are inputs of every step: the steps' own code, and the corpus that many tests replay.
const SHARED: [&str; 2] = ["xtask", "fuzz"];

/// The files that a step reads. All paths are relative to the root of the repository.
#[derive(Clone, Copy)]
pub(super) struct Inputs {
    packages: &'static [&'static str],
    included: &'static [&'static str],
    excluded: &'static [&'static str],
    has_commit: bool,
}

impl Inputs {
    pub(super) const ALL_FILES: Self = Self::of(&[]).with(&[""]);

    /// The files of these packages and of their dependencies.
    pub(super) const fn of(packages: &'static [&'static str]) -> Self {
        Self {
            packages,
            included: &[],
            excluded: &[],
            has_commit: false,
        }
    }

    /// Sets the further files and directories that the step reads.
    pub(super) const fn with(self, included: &'static [&'static str]) -> Self {
        Self { included, ..self }
    }

    /// Sets the parts of the packages that the step compiles, but never runs.
    pub(super) const fn without(self, excluded: &'static [&'static str]) -> Self {
        Self { excluded, ..self }
    }

    /// Adds the last commit, for a step that tests it instead of the files.
    pub(super) const fn with_commit(self) -> Self {
        Self {
            has_commit: true,
            ..self
        }
    }

    /// Returns a function that says whether a file is an input.
    fn matcher(self, root: &Path, members: &[Package]) -> impl Fn(&Path) -> bool + use<> {
        let used = with_dependencies(self.packages, members);
        let mut directories = Vec::new();
        for member in members {
            let is_used = used.contains(member.name.as_str());
            for directory in tree::directories_of(member) {
                let directory = directory.strip_prefix(root).unwrap_or(&directory);
                directories.push((directory.to_owned(), is_used));
            }
        }

        move |file| {
            let is_in = |paths: &[&str]| paths.iter().any(|path| file.starts_with(path));
            if is_in(self.included) || is_in(&SHARED) {
                return true;
            }
            if is_in(self.excluded) || is_in(&AREAS) {
                return false;
            }

            let mut owners = directories
                .iter()
                .filter(|(directory, _)| file.starts_with(directory))
                .peekable();
            owners.peek().is_none() || owners.any(|(_, is_used)| *is_used)
        }
    }
}

/// Returns the named packages, and all that they or their tests depend on.
fn with_dependencies<'a>(names: &[&'a str], members: &'a [Package]) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut pending = names.to_vec();
    while let Some(name) = pending.pop() {
        if let Some(member) = members.iter().find(|member| member.name.as_str() == name)
            && found.insert(name)
        {
            pending.extend(member.dependencies.iter().map(|other| other.name.as_str()));
        }
    }
    found
}

/// The state of all inputs at one moment.
pub(super) struct Snapshot {
    root: PathBuf,
    members: Vec<Package>,
    /// The path of each file that Git does not ignore, with a hash of its content.
    files: Vec<(PathBuf, [u8; 32])>,
    environment: String,
    commit: String,
}

impl Snapshot {
    pub(super) fn take(root: &Path) -> Result<Self> {
        let git = |arguments: &str, codes| {
            let mut git = Command::new("git");
            git.current_dir(root).args(arguments.split(' '));
            run_quietly(&mut git, codes).map(|finished| finished.printed)
        };

        let listed = git("ls-files -z --cached --others --exclude-standard", &[0])?;
        let mut files = Vec::new();
        for name in listed.split('\0').collect::<BTreeSet<_>>() {
            let path = root.join(name);
            if path.is_file() {
                let content = fs::read(path).with_context(|| format!("cannot read {name}"))?;
                files.push((name.into(), Sha256::digest(content).into()));
            }
        }

        let mut environment = run_quietly(Command::new("rustc").arg("-vV"), &[0])?.printed;
        let mut variables: Vec<_> = std::env::vars_os().collect();
        variables.retain(|(name, _)| name.as_encoded_bytes().starts_with(b"QUIPU_"));
        variables.sort();
        let _ = writeln!(environment, "{variables:?}");

        Ok(Self {
            root: root.to_owned(),
            members: tree::members(root)?,
            files,
            environment,
            commit: git("rev-parse --quiet --verify HEAD", &[0, 1])?,
        })
    }

    /// The record that `step` has passed with these inputs.
    pub(super) fn pass_record(&self, step: &Step) -> PassRecord {
        let mut hash = Sha256::new();
        hash.update(Sha256::digest(step.name));
        hash.update(Sha256::digest(&self.environment));
        if step.inputs.has_commit {
            hash.update(&self.commit);
        }

        let is_input = step.inputs.matcher(&self.root, &self.members);
        for (path, content) in self.files.iter().filter(|(path, _)| is_input(path)) {
            hash.update(Sha256::digest(path.as_os_str().as_encoded_bytes()));
            hash.update(content);
        }
        PassRecord::new(&self.root, &hash.finalize())
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::ci::{Suite, steps};

    /// Creates a repository with an empty workspace.
    pub(in crate::ci) fn repository() -> tempfile::TempDir {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        run_quietly(Command::new("git").arg("init").arg(root), &[0]).unwrap();
        fs::write(root.join("Cargo.toml"), "[workspace]").unwrap();
        fs::write(root.join(".gitignore"), "built\ntarget").unwrap();
        directory
    }

    /// Returns the steps of CI that a change of `file` repeats.
    fn repeated_by(file: &str) -> Vec<&'static str> {
        let root = crate::root();
        let members = tree::members(&root).unwrap();
        let steps = Suite::CI.iter().flat_map(|suite| suite.steps());
        steps
            .filter(|step| step.inputs.matcher(&root, &members)(Path::new(file)))
            .map(|step| step.name)
            .collect()
    }

    #[test]
    fn a_change_repeats_the_tests_of_its_dependents_only() {
        for (file, repeated, skipped) in [
            ("crates/quipu-crdt/src/lib.rs", "server-tests", "proofs"),
            (
                "server/quipu-store/src/lib.rs",
                "server-tests",
                "library-tests",
            ),
            (
                "server/quipu-server/src/lib.rs",
                "server-tests",
                "store-tests",
            ),
            (
                "crates/quipu-node/src/lib.rs",
                "lesson-tests",
                "store-tests",
            ),
            ("crates/quipu-lessons/topics/a.md", "course", "server-tests"),
            ("tests/server/tls.rs", "server-tests", "harness-tests"),
            ("npm/src/lib.rs", "npm", "course"),
            ("docs/server/counting.md", "counting", "server-tests"),
        ] {
            let steps = repeated_by(file);
            assert!(steps.contains(&repeated), "{file}: {steps:?}");
            assert!(!steps.contains(&skipped), "{file}: {steps:?}");
        }
        assert_eq!(repeated_by("docs/glossary.md"), ["tidy", "manual"]);
    }

    #[test]
    fn an_unknown_path_repeats_every_step() {
        let all: usize = Suite::CI.iter().map(|suite| suite.steps().len()).sum();
        for file in ["new/file", "Cargo.lock", "xtask/src/main.rs"] {
            assert_eq!(repeated_by(file).len(), all, "{file}");
        }
    }

    #[test]
    fn steps_name_existing_packages_and_paths() {
        let root = crate::root();
        let members = tree::members(&root).unwrap();
        for Step { inputs, .. } in Suite::ALL.iter().flat_map(|suite| suite.steps()) {
            let found = with_dependencies(inputs.packages, &members);
            for name in inputs.packages {
                assert!(found.contains(name), "{name}");
            }
            for path in inputs.included.iter().chain(inputs.excluded) {
                assert!(root.join(path).exists(), "{path}");
            }
        }
    }

    #[test]
    #[ignore = "needs git"]
    fn only_a_change_of_its_inputs_needs_another_record() {
        let directory = repository();
        let root = directory.path();
        let step = steps::BUILD.reading(Inputs::of(&[]));
        let record = || Snapshot::take(root).unwrap().pass_record(&step);

        for (file, content, is_input) in [
            ("built", "a", false),
            ("README.md", "a", false),
            ("input", "", true),
            ("input", "a", true),
        ] {
            let before = record();
            fs::write(root.join(file), content).unwrap();
            assert_eq!(record() != before, is_input, "{file}");
        }

        let before = record();
        fs::rename(root.join("input"), root.join("other")).unwrap();
        assert!(record() != before);
    }
}
