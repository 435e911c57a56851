//! Step `counting`: runs the programs of `docs/server/counting.md` against exact models, under faults.
//!
//! | setup | servers | partition |
//! |---|---|---|
//! | `defaults` | three sites with a fixed home | each site alone |
//! | `production` | `deploy/quipu.conf` and its user `app`, with the page's modes | each site alone |
//! | `strong` | the same, with all keys strong | each site alone |
//! | `shards` | `production` with four ranges on two cores in each region, and NATS | a leader's region alone |
//!
//! The first setup also runs wrong recipes, each of which must fail for its own reason. A flusher's kill is simulated
//! by ending it between two SQL statements. To run one setup, call `python3 tests/counting/run.py SETUP`.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::ci::QUIPU;
use crate::command::{in_parallel, run_quietly};
use crate::tools::{path_with_tools, python_program};

/// The setups of `tests/counting/cluster.py`. They run in parallel, because they mostly wait.
const SETUPS: [&str; 4] = ["defaults", "production", "strong", "shards"];

pub(crate) fn check(root: &Path) -> Result<()> {
    let results = in_parallel(&SETUPS, SETUPS.len(), |setup| run(root, setup));
    results.into_iter().collect()
}

fn run(root: &Path, setup: &str) -> Result<()> {
    let mut test = Command::new(python_program(root, "python", "python"));
    test.env("PATH", path_with_tools(root)?)
        .arg(root.join("tests/counting/run.py"))
        .args([setup, "--quipu"])
        .arg(root.join(QUIPU));

    let finished = run_quietly(&mut test, &[0])?;
    println!("{}", finished.printed.lines().next_back().unwrap_or(setup));
    Ok(())
}
