//! Step `counting`: runs the programs of `docs/server/counting.md` against exact models, under faults.
//!
//! | setup | servers | partition |
//! |---|---|---|
//! | `defaults` | `deploy/quipu.conf` and its user `app` | each site alone |
//! | `merging` | the same, with the page's merging prefixes | each site alone |
//! | `shards` | `merging` with four ranges on two cores in each region, and NATS | a leader's region alone |
//! | `weakest` | three sites with a fixed home, merging keys only, and `--fsync everysec` | each site alone |
//!
//! The last setup also runs wrong recipes, each of which must fail for its own reason. A flusher's kill is simulated
//! by ending it between two SQL statements. To run one setup, call `python3 tests/counting/run.py SETUP`.

use std::path::Path;
use std::process::Command;

use anyhow::Result;

use crate::ci::QUIPU;
use crate::command::{in_parallel, run_quietly};
use crate::tools::{path_with_tools, python_program};

/// The setups of `tests/counting/cluster.py`. They run in parallel, because they mostly wait.
const SETUPS: [&str; 4] = ["defaults", "merging", "shards", "weakest"];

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
