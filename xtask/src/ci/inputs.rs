//! The inputs of steps. `cargo xtask test --all` skips a step that has passed with the same ones.
//!
//! They are a step's files, the compiler, and the variables `QUIPU_*`. The versions of other tools do not count.

use std::fmt::Write;
use std::path::Path;
use std::process::Command;

use anyhow::Result;

use super::Step;
use super::passed::PassRecord;
use crate::command::run_quietly;
use crate::tools::GIT;

/// The files that a step reads, as Git's pathspecs.
pub(super) type Inputs = &'static [&'static str];

pub(super) const ALL_FILES: Inputs = &["."];

/// All files but the manual and the pages at the top.
pub(super) const CODE: Inputs = &[".", ":(exclude)docs", ":(exclude,glob)*.md"];

pub(super) const LIBRARY: Inputs = &[
    ".cargo",
    "Cargo.*",
    "crates/quipu-crdt",
    "crates/quipu-laws",
    "fuzz",
    "proofs",
    "xtask",
];

pub(super) const PROOFS: Inputs = &["proofs", "xtask"];

/// The record that `step` has passed with the inputs that it has now.
pub(super) fn pass_record(root: &Path, step: &Step) -> Result<PassRecord> {
    let git = |arguments: &str| {
        let mut git = Command::new("git");
        git.current_dir(root).args(arguments.split(' '));
        run_quietly(git.arg("--").args(step.inputs), &[0]).map(|finished| finished.printed)
    };

    let listed = git("ls-files -z --cached --others --exclude-standard")?;
    let mut files: Vec<_> = listed.split('\0').map(|name| root.join(name)).collect();
    files.retain(|path| path.is_file());
    files.sort();

    let mut others = step.name.to_owned();
    others += &run_quietly(Command::new("rustc").arg("-vV"), &[0])?.printed;
    let mut variables: Vec<_> = std::env::vars_os().collect();
    variables.retain(|(name, _)| name.as_encoded_bytes().starts_with(b"QUIPU_"));
    variables.sort();
    let _ = writeln!(others, "{variables:?}");

    // Such a step may test the last commit instead of the files.
    if step.tools.contains(&GIT) {
        others += &git("status --porcelain")?;
        others += &git("diff HEAD")?;
    }
    PassRecord::of_files(root, &files, &others)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::ci::BUILD;

    #[test]
    #[ignore = "needs git"]
    fn only_a_change_of_its_inputs_repeats_a_step() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        run_quietly(Command::new("git").arg("init").arg(root), &[0]).unwrap();
        fs::create_dir_all(root.join("docs")).unwrap();
        fs::create_dir_all(root.join("topic")).unwrap();
        fs::write(root.join(".gitignore"), "built").unwrap();

        let steps = [BUILD, BUILD.reading(CODE)];
        let records = || steps.map(|step| pass_record(root, &step).unwrap());
        for (file, expected) in [
            ("built", [false, false]),
            ("README.md", [true, false]),
            ("docs/page.md", [true, false]),
            ("topic/text.md", [true, true]),
        ] {
            let before = records();
            fs::write(root.join(file), "new").unwrap();
            let after = records();
            assert_eq!(
                [0, 1].map(|step| before[step] != after[step]),
                expected,
                "{file}"
            );
        }
    }
}
