//! Step `go-examples`: builds the counters in `examples/go`, and checks the verdicts that their README promises.
//!
//! CI downloads no Go modules, so `tests/go-library` stands in for Maelstrom's library.

use std::path::Path;

use anyhow::{Result, ensure};

use crate::ci::QUIPU;
use crate::command::{run, run_quietly};
use crate::{tools, tree};

const EXAMPLES: &str = "examples/go";
const WORKSPACE: &str = "tests/go-library/go.work";

/// The command of the manual, without its program.
const EXPLORE: &str =
    "explore --virtual --nemesis partition --rate 10 --seeds 8 --out target/xtask/go-examples";

pub(crate) fn check(root: &Path) -> Result<()> {
    run(tools::command(root, "go")?
        .current_dir(root.join(EXAMPLES))
        .env("GOWORK", root.join(WORKSPACE))
        .args(["vet", "./...", "github.com/jepsen-io/maelstrom/demo/go"]))?;

    let mut programs = tree::entries(&root.join(EXAMPLES))?;
    programs.retain(|path| path.is_dir());
    ensure!(!programs.is_empty(), "{EXAMPLES} has no programs");
    programs.iter().try_for_each(|it| check_verdict(root, it))
}

/// Checks that a fixed counter passes, and that any other fails by a stale read.
fn check_verdict(root: &Path, program: &Path) -> Result<()> {
    let is_fixed = program.to_string_lossy().ends_with("-fixed");
    let mut explore = tools::command(root, root.join(QUIPU))?;
    explore
        .env("GOWORK", root.join(WORKSPACE))
        .args(EXPLORE.split(' '))
        .arg("--bin")
        .arg(program);

    let printed = run_quietly(&mut explore, &[i32::from(!is_fixed)])?.printed;
    ensure!(
        is_fixed || printed.contains("Stale read"),
        "{printed}\n{} does not fail by a stale read",
        program.display()
    );
    Ok(())
}
