//! `cargo xtask bench challenge`: measures the time until `quipu challenge 4 --bin` gives its verdict.
//!
//! The counters are kept with the command's tests. They log, tick and gossip, and use none of Quipu's node libraries.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use crate::measurement::{Row, machine, report};

const SOURCES: &str = "crates/quipu/tests/cli/foreign_counters";

/// The constant in each source that selects its variant.
const NO_MISTAKE: &str = "no mistake";

/// The language and the file of each counter, and the mistake of its wrong variant.
const COUNTERS: [(&str, &str, &str); 4] = [
    ("Rust", "counter.rs.in", "gives up"),
    ("Go", "counter.go", "overwrites"),
    ("Python", "counter.py", "resets"),
    ("JavaScript", "counter.js", "replies early"),
];

/// Prints the table. Fails if a verdict is wrong, or a target is missed.
pub(crate) fn measure(root: &Path) -> Result<String> {
    println!("{}\n", machine());

    let mut rows = Vec::new();
    for (language, file, mistake) in COUNTERS {
        let seconds = |mistake| time_verdict(root, file, mistake);
        // The first check fills the caches, such as that of Go's standard library for WASI.
        seconds(mistake)?;

        let refusals = [seconds(mistake)?, seconds(mistake)?, seconds(mistake)?];
        let name = format!("{language}: a wrong counter is refused");
        rows.push(Row::new(name, &refusals, "s", 3.0));

        let name = format!("{language}: a correct counter passes");
        rows.push(Row::new(name, &[seconds(NO_MISTAKE)?], "s", 35.0));
    }

    report(&rows)
}

/// Compiles a source file if its language needs that, and returns the name of the program.
fn build<'a>(directory: &Path, file: &'a str) -> Result<&'a str> {
    let (compiler, arguments) = match file {
        "counter.go" => ("go", &["build"][..]),
        "counter.rs.in" => (
            "rustc",
            &["--edition=2021", "-O", "--crate-name=counter"][..],
        ),
        script => return Ok(script),
    };

    let built = Command::new(compiler)
        .args(arguments)
        .arg(file)
        .current_dir(directory)
        .status();
    let status = built.with_context(|| format!("cannot run `{compiler}`"))?;
    ensure!(status.success(), "{file} does not build");
    Ok("counter")
}

/// Builds a counter in a new directory, and returns the seconds from then until its verdict.
fn time_verdict(root: &Path, file: &str, mistake: &str) -> Result<f64> {
    let directory = quipu_testkit::temp_dir();
    let source = fs::read_to_string(root.join(SOURCES).join(file))?;
    fs::write(
        directory.path().join(file),
        source.replace(NO_MISTAKE, mistake),
    )?;

    let program = build(directory.path(), file)?;

    let started = Instant::now();
    let output = Command::new(root.join("target/release/quipu"))
        .args(["challenge", "4", "--bin", program])
        .current_dir(&directory)
        // This variable makes each start of Node several times as slow, and few learners have it.
        .env_remove("NODE_EXTRA_CA_CERTS")
        .output()
        .context("cannot run `quipu`")?;
    let seconds = started.elapsed().as_secs_f64();

    let expected = i32::from(mistake != NO_MISTAKE);
    ensure!(
        output.status.code() == Some(expected),
        "{file} ({mistake}) has the wrong verdict: {output:?}"
    );
    Ok(seconds)
}
