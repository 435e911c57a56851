//! `cargo xtask proofs`: checks every proof, and lists the assumptions of every theorem.
//!
//! The files of `proofs/` are compiled from scratch each time, in a copy under `target`, so that no old result is
//! reused. Then Coq lists the assumptions of each theorem, and the independent checker `coqchk` verifies the compiled
//! files. The executable specification that the tests use is extracted again and compared with the committed one.
//!
//! Invariants: a theorem is listed if and only if its file declares it with the keyword `Theorem`. The only permitted
//! assumption is functional extensionality. Anything left unproved fails the check, whatever it is called.

mod compile;
mod listing;
mod source;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::ci::passed::Passed;
use crate::command::{cores, run_quietly, shown};
use crate::tools::{self, Tool};
use listing::Listed;
use source::{Declared, Source};

/// Coq, whose package also has `coqdep` and `coqchk`.
pub(crate) const COQ: Tool = Tool::Debian("coqc", "coq");

/// The options that define the library name, as in `From Quipu Require Import Lattice.`
const LIBRARY: [&str; 3] = ["-Q", ".", "Quipu"];

/// The extracted specification that the tests read, relative to `proofs/`.
const SPECIFICATION: &str = "specification.json";

/// Checks all proofs. Returns the last line to print.
pub(crate) fn check(root: &Path) -> Result<String, String> {
    tools::ensure(root, &[COQ])?;
    let sources = read_all(&root.join("proofs"))?;
    let flaws: Vec<String> = sources.iter().flat_map(Source::flaws).collect();
    if !flaws.is_empty() {
        return Err(flaws.join("\n"));
    }
    let folder = copy_to(&root.join("target/proofs"), &sources)?;
    let workers = cores();
    compile::all(&folder, &sources, workers)?;
    let listed = list(&folder, &sources)?;
    print!("{}", listing::shown(&listed));
    let refused = listing::refusals(&listed);
    if !refused.is_empty() {
        return Err(refused.join("\n"));
    }
    recheck(&folder, &sources)?;
    compare(&root.join("proofs"), &folder)?;
    Ok(format!(
        "{} files checked by coqc and coqchk, the extracted specification equals the committed one; {}",
        sources.len(),
        listing::summary(&listed)
    ))
}

/// Checks all proofs, unless the same files have passed on this machine with the same Coq.
pub(crate) fn check_if_changed(root: &Path) -> Result<(), String> {
    let version = run_quietly(Command::new("coqc").arg("--version"), &[0])?.printed;
    let passed = Passed::new(root, &["proofs"], &version)?;
    if passed.is_recorded() {
        println!(
            "these proofs have passed on this machine; `cargo xtask proofs` checks them again"
        );
        return Ok(());
    }

    println!("{}", check(root)?);
    passed.record()
}

/// Compiles the proofs and replaces the committed specification by the extracted one.
pub(crate) fn bless(root: &Path) -> Result<String, String> {
    tools::ensure(root, &[COQ])?;
    let sources = read_all(&root.join("proofs"))?;
    let folder = copy_to(&root.join("target/proofs"), &sources)?;
    let workers = cores();
    compile::all(&folder, &sources, workers)?;
    let (from, to) = (
        folder.join(SPECIFICATION),
        root.join("proofs").join(SPECIFICATION),
    );
    fs::copy(&from, &to).map_err(|error| cannot("copy", &from, &error))?;
    Ok(format!(
        "proofs/{SPECIFICATION} now equals the specification in the proofs"
    ))
}

/// Reads every `.v` file, sorted by name.
fn read_all(folder: &Path) -> Result<Vec<Source>, String> {
    let entries = fs::read_dir(folder).map_err(|error| cannot("list", folder, &error))?;
    let mut paths: Vec<PathBuf> = entries
        .filter_map(|entry| Some(entry.ok()?.path()))
        .collect();
    paths.retain(|path| path.extension().is_some_and(|ending| ending == "v"));
    paths.sort();
    let read = |path: &PathBuf| {
        let text = fs::read_to_string(path).map_err(|error| cannot("read", path, &error))?;
        let name = path
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        Ok(Source::new(name, text))
    };
    paths.iter().map(read).collect()
}

/// Creates an empty folder with a copy of the sources.
fn copy_to(folder: &Path, sources: &[Source]) -> Result<PathBuf, String> {
    if folder.exists() {
        fs::remove_dir_all(folder).map_err(|error| cannot("empty", folder, &error))?;
    }
    fs::create_dir_all(folder).map_err(|error| cannot("make", folder, &error))?;
    for source in sources {
        let path = folder.join(source.file());
        fs::write(&path, source.text()).map_err(|error| cannot("write", &path, &error))?;
    }
    Ok(folder.to_path_buf())
}

/// Asks Coq for the assumptions of each theorem.
fn list(folder: &Path, sources: &[Source]) -> Result<Vec<Listed>, String> {
    let declared: Vec<Declared<'_>> = sources.iter().flat_map(Source::theorems).collect();
    let questions = listing::questions(&declared);
    let path = folder.join("Assumptions.v");
    fs::write(&path, questions).map_err(|error| cannot("write", &path, &error))?;
    let ended = run_quietly(coq("coqc", folder).arg("Assumptions.v"), &[0])?;
    listing::answers(&declared, &ended.printed)
}

/// Verifies all compiled files with the independent checker.
fn recheck(folder: &Path, sources: &[Source]) -> Result<(), String> {
    let mut coqchk = coq("coqchk", folder);
    coqchk.arg("-silent").args(
        sources
            .iter()
            .map(|source| format!("Quipu.{}", source.name())),
    );
    run_quietly(&mut coqchk, &[0]).map(drop)
}

/// Checks that the extracted specification equals the committed one, byte for byte.
fn compare(committed: &Path, folder: &Path) -> Result<(), String> {
    let read = |folder: &Path| {
        let path = folder.join(SPECIFICATION);
        fs::read_to_string(&path).map_err(|error| cannot("read", &path, &error))
    };
    let (ours, new) = (read(committed)?, read(folder)?);
    if ours == new {
        return Ok(());
    }
    let line = ours
        .lines()
        .zip(new.lines())
        .take_while(|(ours, new)| ours == new)
        .count()
        + 1;
    Err(format!(
        "proofs/{SPECIFICATION} differs from the specification in the proofs, from line {line} on; \
         `cargo xtask proofs --bless` updates it"
    ))
}

fn coq(program: &str, folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(folder).args(LIBRARY);
    command
}

fn cannot(what: &str, path: &Path, error: &std::io::Error) -> String {
    format!("cannot {what} {}: {error}", path.display())
}

/// The error of one of Coq's programs, preceded by the command.
fn failed(command: &Command, message: &str) -> String {
    format!("`{}`: {}", shown(command), message.trim_end())
}
