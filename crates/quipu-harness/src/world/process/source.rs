//! Advice for a `--bin` that names source code instead of a program.

use std::fs;
use std::path::{Path, PathBuf};

/// Says what a path is and how to run it, as the rest of a sentence about it. `None` if it is no known kind of source.
pub(crate) fn advice(path: &Path) -> Option<String> {
    if is_go_source(path) {
        return Some("is Go source: name the result of `go build`, or add --virtual".to_owned());
    }
    if let Some(advice) = cargo_advice(path) {
        return Some(advice);
    }

    let file = path.display();
    let compile = |language, compiler| {
        let binary = Path::new(".").join(path.file_stem()?);
        let binary = binary.display();
        Some(format!(
            "is {language} source: run `{compiler} -o {binary} {file}`, and write --bin {binary}"
        ))
    };
    match path.extension().filter(|_| path.is_file())?.to_str()? {
        "rs" => compile("Rust", "rustc --edition 2021"),
        "c" => compile("C", "cc"),
        "cc" | "cpp" | "cxx" => compile("C++", "c++"),
        "rb" => Some(format!("is Ruby source: write --bin ruby -- {file}")),
        "jar" => Some(format!(
            "is a Java archive: write --bin java -- -jar {file}"
        )),
        "java" => Some(format!(
            "is Java source: run `javac -d classes {file}`, and write --bin java -- -cp ./classes {}",
            path.file_stem()?.display()
        )),
        "wasm" => Some("is a WebAssembly module: add --virtual".to_owned()),
        _ => None,
    }
}

/// Returns true for a Go file, and for a directory that contains one.
fn is_go_source(path: &Path) -> bool {
    let is_go = |path: &Path| has_extension(path, "go");
    is_go(path) || entries(path).iter().any(|entry| is_go(entry))
}

/// The advice for the directory, the manifest or a Rust file of a Cargo project.
fn cargo_advice(path: &Path) -> Option<String> {
    let manifest = |directory: &Path| fs::read_to_string(directory.join("Cargo.toml")).ok();
    let is_part = has_extension(path, "rs") || path.ends_with("Cargo.toml");
    if !is_part && manifest(path).is_none() {
        return None;
    }

    let full = fs::canonicalize(path).ok()?;
    let (package, text) = full.ancestors().find_map(|it| Some((it, manifest(it)?)))?;
    let is_workspace = |it: &&Path| manifest(it).is_some_and(|text| text.contains("[workspace"));
    let root = package.ancestors().find(is_workspace).unwrap_or(package);

    let programs = package.join("src/bin");
    let stem = |file: &Path| Some(file.file_stem()?.to_string_lossy().into_owned());
    let name = if let Ok(inner) = full.strip_prefix(&programs) {
        inner.iter().next().and_then(|first| stem(first.as_ref()))
    } else if package.join("src/main.rs").is_file() {
        binary_name(&text)
    } else {
        entries(&programs)
            .iter()
            .min()
            .and_then(|first| stem(first))
    };

    let binary = root.join("target/debug");
    let binary = binary.join(name.as_deref().unwrap_or("NAME"));
    let current = std::env::current_dir().unwrap_or_default();
    Some(format!(
        "is Rust source: run `cargo build` in its project, and name the binary, as in --bin {}",
        binary.strip_prefix(current).unwrap_or(&binary).display()
    ))
}

/// Returns the name of a manifest's first binary, or else that of its package.
fn binary_name(manifest: &str) -> Option<String> {
    let (_, section) = manifest
        .split_once("[[bin]]")
        .or_else(|| manifest.split_once("[package]"))?;
    let mut pairs = section.lines().filter_map(|line| line.split_once('='));
    let (_, value) = pairs.find(|(key, _)| key.trim() == "name")?;
    value.split(['"', '\'']).nth(1).map(str::to_owned)
}

fn has_extension(path: &Path, extension: &str) -> bool {
    path.extension().is_some_and(|own| own == extension)
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.map(|entry| entry.path()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_kind_of_source_leads_to_its_program() {
        let root = tempfile::tempdir().unwrap();
        let files = [
            ("one/Cargo.toml", "[package]\nname = \"counter\" # mine\n"),
            ("one/src/main.rs", ""),
            ("all/Cargo.toml", "[workspace]\n"),
            ("all/nodes/Cargo.toml", "[package]\nname = \"nodes\"\n"),
            ("all/nodes/src/bin/echo.rs", ""),
            ("all/nodes/src/bin/kafka/main.rs", ""),
            ("node.rs", "#![allow(unused)]"),
            ("node.rb", ""),
            ("node.jar", ""),
            ("notes.txt", ""),
        ];
        for (name, text) in files {
            let path = root.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        let cases = [
            ("one", "/one/target/debug/counter"),
            ("one/Cargo.toml", "/one/target/debug/counter"),
            ("one/src/main.rs", "/one/target/debug/counter"),
            ("all/nodes", "/all/target/debug/echo"),
            ("all/nodes/src/bin/kafka/main.rs", "/all/target/debug/kafka"),
            ("node.rs", "and write --bin ./node"),
            ("node.rb", "--bin ruby -- "),
            ("node.jar", "--bin java -- -jar "),
        ];
        for (name, expected) in cases {
            let advice = advice(&root.path().join(name)).unwrap_or_default();
            assert!(advice.contains(expected), "{name}: {advice}");
        }
        assert_eq!(advice(&root.path().join("notes.txt")), None);
    }
}
