//! Compresses the course's simulator, and finds the commit for `quipu --version`: in the package's metadata, or in Quipu's
//! Git repository.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::Command;

use flate2::Compression;
use flate2::write::GzEncoder;

/// It is committed uncompressed, so that Git stores only the difference between two versions.
const SIMULATOR: &str = "src/commands/learn/page/simulator.wasm";

/// The number of digits of an abbreviated commit hash.
const DIGITS: usize = 7;

fn main() -> io::Result<()> {
    if let Some(commit) = commit_from_package().or_else(commit_from_git) {
        println!("cargo::rustc-env=QUIPU_BUILD_COMMIT={commit}");
    }
    compress_simulator()
}

fn compress_simulator() -> io::Result<()> {
    rerun_if_changed(Path::new(SIMULATOR));
    let directory = std::env::var("OUT_DIR").map_err(io::Error::other)?;
    let file = File::create(Path::new(&directory).join("simulator.wasm.gz"))?;

    let mut encoder = GzEncoder::new(file, Compression::default());
    encoder.write_all(&fs::read(SIMULATOR)?)?;
    encoder.finish().map(drop)
}

/// Returns the commit that `cargo package` recorded. A package has no date.
fn commit_from_package() -> Option<String> {
    let info = fs::read_to_string(".cargo_vcs_info.json").ok()?;
    let hash = info.split_once("\"sha1\"")?.1.split('"').nth(1)?;
    hash.get(..DIGITS).map(str::to_owned)
}

/// Returns the commit and date of `HEAD`, and tells Cargo to run this script again when `HEAD` moves.
fn commit_from_git() -> Option<String> {
    // With another prefix, the sources were copied into some other project's repository.
    if git(&["rev-parse", "--show-prefix"])? != "crates/quipu/" {
        return None;
    }
    watch_head();
    let commit = git(&["log", "-1", "--no-show-signature", "--format=%H %cs"])?;
    let (hash, date) = commit.split_once(' ')?;
    Some(format!("{} {date}", hash.get(..DIGITS)?))
}

/// Watches the files that change when `HEAD` moves.
fn watch_head() {
    let branch = git(&["symbolic-ref", "--quiet", "HEAD"]);
    for name in ["HEAD", "reftable"].into_iter().chain(branch.as_deref()) {
        let Some(path) = git(&["rev-parse", "--git-path", name]) else {
            continue;
        };
        // A missing file would make Cargo run this script on every build. A packed branch has no file until its next
        // commit, so its directory is watched instead.
        let candidates = name.matches('/').count().max(1);
        if let Some(path) = Path::new(&path)
            .ancestors()
            .take(candidates)
            .find(|path| path.exists())
        {
            rerun_if_changed(path);
        }
    }
}

fn rerun_if_changed(path: &Path) {
    println!("cargo::rerun-if-changed={}", path.display());
}

/// Runs Git in the package's directory. Returns its output if it succeeds.
fn git(arguments: &[&str]) -> Option<String> {
    // Git hooks set these variables, possibly to another repository.
    let output = Command::new("git")
        .args(arguments)
        .env_remove("GIT_DIR")
        .env_remove("GIT_WORK_TREE")
        .output()
        .ok()?;
    let printed = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| printed.trim().to_owned())
}
