//! Runs `examples/views`: views from a real log are counted exactly once, although the programs that count are killed.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::command::{answers_version, run, run_quietly};
use crate::steps::QUIPU;
use crate::tools::unpacked;

/// The runs with their expected exit codes, and a text that they must print. The careless consumer shows that wrong counts are found.
const RUNS: [(&str, i32, &str); 2] = [
    ("--events 12000 --kills 6 --sites 2 --cuts 2", 0, "Every view is counted exactly once"),
    ("--events 12000 --kills 6 --careless", 1, "WRONG"),
];

pub(crate) fn check(root: &Path) -> Result<(), String> {
    let server = unpacked(root, "nats-server");
    if !answers_version("nats-server", &[]) && !answers_version(&server, &[]) {
        println!("nats-server: missing; the example `views` is skipped");
        return Ok(());
    }
    let python = python(root)?;
    let folders =
        [server.parent().unwrap_or(root).display().to_string(), std::env::var("PATH").unwrap_or_default()];
    for (options, expected, says) in RUNS {
        let mut example = Command::new(&python);
        example
            .env("PATH", folders.join(":"))
            .arg(root.join("examples/views/run.py"))
            .args(options.split(' '));
        let ended = run_quietly(example.arg("--quipu").arg(root.join(QUIPU)), &[expected])?;
        if !ended.printed.contains(says) {
            return Err(format!("{}\nthe output does not contain `{says}`", ended.printed));
        }
        println!("examples/views/run.py {options}\n    exit code {expected} and `{says}`, as expected");
    }
    Ok(())
}

/// Returns a Python that has the clients of the log and of Redis.
fn python(root: &Path) -> Result<PathBuf, String> {
    let folder = root.join("target/tools/python");
    let python = folder.join("bin/python");
    if run_quietly(Command::new(&python).args(["-c", "import nats, redis"]), &[0]).is_err() {
        run(Command::new("python3").args(["-m", "venv"]).arg(&folder))?;
        run(Command::new(&python).args(["-m", "pip", "install", "--quiet", "nats-py", "redis"]))?;
    }
    Ok(python)
}
