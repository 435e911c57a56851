//! Embeds the files of `topics/`, `challenges/` and `runtimes/`, as tables of paths and contents.
//!
//! Definitions, texts and sources are separate tables, so that the linker drops those that a program does not use.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

const DIRECTORIES: [&str; 3] = ["topics", "challenges", "runtimes"];

/// Directories that compilers and package managers leave behind.
const IGNORED: [&str; 3] = ["__pycache__", "node_modules", "target"];

fn main() -> io::Result<()> {
    let directory = |name| {
        env::var_os(name)
            .map(PathBuf::from)
            .ok_or_else(|| io::Error::other(name))
    };
    let root = directory("CARGO_MANIFEST_DIR")?;
    let mut paths = Vec::new();
    for name in DIRECTORIES {
        println!("cargo::rerun-if-changed={name}");
        collect(&root, name, &mut paths)?;
    }
    paths.sort();

    let mut code = String::new();
    for table in ["DEFINITIONS", "TEXTS", "SOURCES"] {
        let _ = writeln!(code, "static {table}: &[(&str, &str)] = &[");
        for path in paths.iter().filter(|path| table_of(path) == Some(table)) {
            let content =
                format!(r#"include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/", {path:?}))"#);
            let _ = writeln!(code, "    ({path:?}, {content}),");
        }
        code.push_str("];\n");
    }
    fs::write(directory("OUT_DIR")?.join("files.rs"), code)
}

/// Appends the paths of all files at or below `path`, which is relative to `root`. Skips hidden files, editors' backups
/// and the [`IGNORED`] directories.
fn collect(root: &Path, path: &str, paths: &mut Vec<String>) -> io::Result<()> {
    let full = root.join(path);
    if full.is_file() {
        paths.push(path.to_owned());
    } else if full.is_dir() {
        for entry in fs::read_dir(full)? {
            let name = entry?.file_name().to_string_lossy().into_owned();
            if !name.starts_with(['.', '#'])
                && !name.ends_with('~')
                && !IGNORED.contains(&name.as_str())
            {
                collect(root, &format!("{path}/{name}"), paths)?;
            }
        }
    }
    Ok(())
}

/// The name of the generated table that holds a file. The code of a lesson is compiled, and not embedded.
fn table_of(path: &str) -> Option<&'static str> {
    match path.rsplit('/').next()?.split_once('.') {
        Some(("task", "json")) => Some("DEFINITIONS"),
        _ if path.starts_with("runtimes/") => Some("SOURCES"),
        Some((_, "md")) => Some("TEXTS"),
        Some(("start" | "solution", _)) => Some("SOURCES"),
        _ => None,
    }
}
