//! The directory in which a node process with `--durable` keeps its records.
//!
//! A restarted node must find its records, and a node of the next test must not. Quipu's harness gives each node an empty
//! working directory. Maelstrom starts the nodes of all tests in the temporary directory, and tells them nothing about
//! the test, so a node has to identify the test from the process that started it.

use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// The number of ancestors among which a node looks for Maelstrom. It allows for wrapper scripts.
const MAX_ANCESTORS: usize = 4;

/// Chooses the directory, and creates it if necessary.
pub(crate) fn create() -> io::Result<PathBuf> {
    let directory = match maelstrom_results() {
        Some(results) => results.join("node-records"),
        None if is_temporary(&env::current_dir()?) => {
            format!("quipu-records-{}", parent_id()).into()
        }
        None => return Ok(".".into()),
    };
    fs::create_dir_all(&directory)?;
    Ok(directory)
}

/// The results directory of the Maelstrom test that started this process: that of its open `jepsen.log`. `None` without
/// Maelstrom, and on systems without `/proc`.
fn maelstrom_results() -> Option<PathBuf> {
    let parent_of = |process: &u32| status_field(*process, "PPid:")?.parse().ok();
    let java = std::iter::successors(Some(parent_id()), parent_of)
        .take(MAX_ANCESTORS)
        .find(|process| status_field(*process, "Name:").is_some_and(|name| name == "java"))?;

    let log = fs::read_dir(format!("/proc/{java}/fd"))
        .ok()?
        .filter_map(|file| fs::read_link(file.ok()?.path()).ok())
        .find(|path| path.ends_with("jepsen.log"))?;
    log.parent().map(Path::to_path_buf)
}

fn status_field(process: u32, name: &str) -> Option<String> {
    let status = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let value = status.lines().find_map(|line| line.strip_prefix(name))?;
    Some(value.trim().to_owned())
}

/// Returns true for the system's temporary directory. On Linux, Java uses `/tmp` whatever `TMPDIR` says.
fn is_temporary(directory: &Path) -> bool {
    [env::temp_dir(), "/tmp".into()]
        .iter()
        .any(|temporary| temporary.canonicalize().is_ok_and(|path| path == directory))
}
