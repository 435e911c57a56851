//! `cargo xtask proofs`: checks every proof, and lists the assumptions of every theorem.
//!
//! The files of `proofs/` are compiled from scratch each time, in a copy under `target`, so that no old result is
//! reused. Then Coq lists the assumptions of each theorem, and the independent checker `coqchk` verifies the compiled
//! files. The executable specification that the tests use is extracted again and compared with the committed one.
//!
//! Invariants: a theorem is listed if and only if its file declares it with the keyword `Theorem`. The only permitted
//! assumption is functional extensionality. Anything left unproved fails the check, whatever it is called.

mod listing;
mod source;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow, bail};

use crate::command::{cores, run, run_quietly};
use crate::tools::{self, Tool};
use crate::{dirs, tree};
use listing::CheckedTheorem;
use source::{Source, TheoremDeclaration};

/// Coq, whose package also has `coq_makefile` and `coqchk`.
const COQ: Tool = Tool::Debian("coqc", "coq");

/// The programs that check the proofs.
pub(crate) const TOOLS: &[Tool] = &[COQ, Tool::Debian("make", "make")];

/// The options that define the library name, as in `From Quipu Require Import Lattice.`
const LIBRARY: [&str; 3] = ["-Q", ".", "Quipu"];

/// The extracted specification that the tests read, relative to `proofs/`.
const SPECIFICATION: &str = "specification.json";

/// Checks all proofs. Returns the last line to print.
pub(crate) fn check(root: &Path) -> Result<String> {
    tools::ensure(root, TOOLS)?;
    let sources = read_all(&root.join("proofs"))?;
    let violations: Vec<String> = sources.iter().flat_map(Source::violations).collect();
    if !violations.is_empty() {
        bail!(violations.join("\n"));
    }

    let directory = copy_to(&root.join("target/proofs"), &sources)?;
    compile(&directory, &sources)?;

    let listed = query_assumptions(&directory, &sources)?;
    print!("{}", listing::format(&listed));
    let forbidden = listing::forbidden_axioms(&listed);
    if !forbidden.is_empty() {
        bail!(forbidden.join("\n"));
    }

    recheck(&directory, &sources)?;
    compare_specifications(&root.join("proofs"), &directory)?;
    Ok(format!(
        "{} files checked by coqc and coqchk, the extracted specification equals the committed one; {}",
        sources.len(),
        listing::summary(&listed)
    ))
}

/// Compiles the proofs and replaces the committed specification by the extracted one.
pub(crate) fn bless(root: &Path) -> Result<String> {
    tools::ensure(root, TOOLS)?;
    let sources = read_all(&root.join("proofs"))?;

    let directory = copy_to(&root.join("target/proofs"), &sources)?;
    compile(&directory, &sources)?;

    let extracted = directory.join(SPECIFICATION);
    let committed = root.join("proofs").join(SPECIFICATION);
    fs::copy(&extracted, committed).with_context(|| cannot("copy", &extracted))?;
    Ok(format!(
        "proofs/{SPECIFICATION} now equals the specification in the proofs"
    ))
}

/// Reads every `.v` file, sorted by name.
fn read_all(directory: &Path) -> Result<Vec<Source>> {
    let mut paths = tree::entries(directory)?;
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "v"));
    paths.sort();

    let read = |path: &PathBuf| {
        let text = fs::read_to_string(path).with_context(|| cannot("read", path))?;
        let name = path
            .file_stem()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        Ok(Source::new(name, text))
    };
    paths.iter().map(read).collect()
}

/// Empties `directory`, writes the sources into it, and returns its path.
fn copy_to(directory: &Path, sources: &[Source]) -> Result<PathBuf> {
    dirs::remove(directory)?;
    dirs::create(directory)?;
    for source in sources {
        let path = directory.join(source.file());
        fs::write(&path, source.text()).with_context(|| cannot("write", &path))?;
    }
    Ok(directory.to_path_buf())
}

/// Compiles all files in the order of their dependencies, on all cores. The first error stops it.
fn compile(directory: &Path, sources: &[Source]) -> Result<()> {
    let mut generate = coq("coq_makefile", directory);
    generate.args(sources.iter().map(Source::file));
    run_quietly(generate.args(["-o", "Makefile"]), &[0])?;

    run(Command::new("make").current_dir(directory).args([
        "--no-print-directory",
        "--jobs",
        &cores().to_string(),
    ]))
}

/// Asks Coq for the assumptions of each theorem.
fn query_assumptions(directory: &Path, sources: &[Source]) -> Result<Vec<CheckedTheorem>> {
    let declared: Vec<TheoremDeclaration<'_>> = sources.iter().flat_map(Source::theorems).collect();
    let queries = listing::queries(&declared);
    let path = directory.join("Assumptions.v");
    fs::write(&path, queries).with_context(|| cannot("write", &path))?;

    let finished = run_quietly(coq("coqc", directory).arg("Assumptions.v"), &[0])?;
    listing::parse_output(&declared, &finished.printed)
}

/// Verifies all compiled files with the independent checker.
fn recheck(directory: &Path, sources: &[Source]) -> Result<()> {
    let mut coqchk = coq("coqchk", directory);
    coqchk.arg("-silent").args(
        sources
            .iter()
            .map(|source| format!("Quipu.{}", source.name())),
    );
    run_quietly(&mut coqchk, &[0]).map(drop)
}

/// Checks that the extracted specification equals the committed one, byte for byte.
fn compare_specifications(committed: &Path, directory: &Path) -> Result<()> {
    let read = |directory: &Path| {
        let path = directory.join(SPECIFICATION);
        fs::read_to_string(&path).with_context(|| cannot("read", &path))
    };
    let old = read(committed)?;
    let new = read(directory)?;
    if old == new {
        return Ok(());
    }

    let line = old
        .lines()
        .zip(new.lines())
        .take_while(|(old, new)| old == new)
        .count()
        + 1;
    Err(anyhow!(
        "proofs/{SPECIFICATION} differs from the specification in the proofs, from line {line} on; \
         `cargo xtask proofs --bless` updates it"
    ))
}

fn coq(program: &str, directory: &Path) -> Command {
    let mut command = Command::new(program);
    command.current_dir(directory).args(LIBRARY);
    command
}

fn cannot(verb: &str, path: &Path) -> String {
    format!("cannot {verb} {}", path.display())
}
