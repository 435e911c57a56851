//! Rules about the source tree that no compiler checks: sizes, forbidden words, links, examples, crate docs and lock files.
//!
//! `cargo xtask test` runs them as a test; `cargo xtask tidy` runs only them. A violation is reported with file and line.
//! Rules that rustfmt and clippy check are not repeated here.

mod links;
mod replica_ids;
mod rules;

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, anyhow};

use crate::tree::{self, entries};

/// Extensions of the files that are checked, besides `.ci/run`. Others are only searched for paths of a machine.
const TEXT: [&str; 13] = [
    "c", "css", "html", "js", "json", "md", "py", "rs", "sh", "toml", "ts", "v", "yml",
];

/// The size limits of the pages that people read first.
const MAX_PAGE_BYTES: [(&str, usize); 2] = [("README.md", 8_000), ("ARCHITECTURE.md", 12_000)];

/// Checks the whole tree under `root`. The error lists every violation.
pub(crate) fn check(root: &Path) -> Result<String> {
    let mut files = tree::files(root, "")?;
    let mut violations = check_sizes(root, &files)?;

    for path in files.iter().filter(|path| !is_text(path)) {
        violations.extend(check_other_file(root, path)?);
    }

    files.retain(|path| is_text(path));
    for path in &files {
        violations.extend(check_file(root, path)?);
    }
    violations.extend(check_crate_docs(root)?);
    violations.extend(check_lock_files(root)?);

    if violations.is_empty() {
        Ok(format!("{} files are tidy", files.len()))
    } else {
        violations.push(format!("violations: {}", violations.len()));
        Err(anyhow!(violations.join("\n")))
    }
}

/// Returns a violation for each file that would make the history large.
fn check_sizes(root: &Path, files: &[PathBuf]) -> Result<Vec<String>> {
    let mut violations = Vec::new();
    for path in files {
        let metadata =
            fs::metadata(path).with_context(|| format!("cannot read {}", path.display()))?;
        violations.extend(rules::check_size(
            path.strip_prefix(root).unwrap_or(path),
            metadata.len(),
        ));
    }
    Ok(violations)
}

/// Returns the violations in one text file.
fn check_file(root: &Path, path: &Path) -> Result<Vec<String>> {
    let text =
        fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    let name = path
        .strip_prefix(root)
        .unwrap_or(path)
        .display()
        .to_string();
    let extension = path.extension().unwrap_or_default();

    let mut found = rules::check_text(&text);
    found.extend(replica_ids::check(&name, &text));
    if extension == "rs" {
        found.extend(rules::check_length(&text));
    }
    // The pages of third-party data link into the repositories from which they come.
    if extension == "md" && !name.ends_with(".upstream.md") {
        found.extend(links::check_page(path.parent().unwrap_or(root), &text));
    }

    let mut violations: Vec<String> = found.iter().map(|violation| violation.at(&name)).collect();
    for (page, limit) in MAX_PAGE_BYTES {
        if page == name && text.len() > limit {
            violations.push(format!("{name}: {} bytes, at most {limit}", text.len()));
        }
    }
    Ok(violations)
}

/// Returns a violation for each path of a machine in a file that need not be text. Compilers embed such paths.
fn check_other_file(root: &Path, path: &Path) -> Result<Vec<String>> {
    let bytes = fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let name = path.strip_prefix(root).unwrap_or(path).display();

    let found = rules::machine_paths(&String::from_utf8_lossy(&bytes)).into_iter();
    Ok(found
        .map(|prefix| format!("{name}: `{prefix}` exists on one machine only"))
        .collect())
}

fn is_text(path: &Path) -> bool {
    let extension = path.extension().unwrap_or_default().to_string_lossy();
    TEXT.contains(&&*extension) || path.ends_with(".ci/run")
}

/// Returns a violation for each crate whose crate-level documentation has no example. Checks the crates in `crates`,
/// `server`, `xtask`, `bench`, `npm` and `tests`.
fn check_crate_docs(root: &Path) -> Result<Vec<String>> {
    let mut violations = Vec::new();
    let others = [
        "xtask",
        "bench",
        "bench/programs",
        "npm",
        "tests/interop",
        "tests/testkit",
    ]
    .map(|name| root.join(name));
    let mut directories = [
        entries(&root.join("crates"))?,
        entries(&root.join("server"))?,
    ]
    .concat();
    directories.retain(|path| path.is_dir());

    for directory in directories.into_iter().chain(others) {
        let library = directory.join("src/lib.rs");
        let page = if library.exists() {
            library
        } else {
            directory.join("src/main.rs")
        };

        let text = fs::read_to_string(&page).unwrap_or_default();
        if !rules::has_module_doc_example(&text) {
            let name = page.strip_prefix(root).unwrap_or(&page).display();
            violations.push(format!(
                "{name}: the crate's front page needs an introduction with an example"
            ));
        }
    }
    Ok(violations)
}

/// Returns a violation for each locked dependency that does not come from the public registry.
fn check_lock_files(root: &Path) -> Result<Vec<String>> {
    let mut files = tree::files(root, "")?;
    files.retain(|path| path.ends_with("Cargo.lock"));

    let mut violations = Vec::new();
    for path in &files {
        let name = path
            .strip_prefix(root)
            .unwrap_or(path)
            .display()
            .to_string();
        let text = fs::read_to_string(path).with_context(|| format!("cannot read {name}"))?;
        violations.extend(
            rules::check_lock_file(&text)
                .into_iter()
                .map(|violation| violation.at(&name)),
        );
    }
    Ok(violations)
}

#[cfg(test)]
mod tests {
    use std::fs;

    #[test]
    fn a_lock_file_is_checked_in_any_directory() {
        let directory = tempfile::tempdir().unwrap();
        let nested = directory.path().join("a/b");
        fs::create_dir_all(&nested).unwrap();
        fs::write(nested.join("Cargo.lock"), "source = \"elsewhere\"\n").unwrap();

        let violations = super::check_lock_files(directory.path()).unwrap();
        assert_eq!(violations.len(), 1);
        assert!(violations[0].starts_with("a/b/Cargo.lock:1"));
    }

    #[test]
    fn the_tree_is_tidy() {
        if let Err(violations) = super::check(&crate::root()) {
            panic!("{violations:#}");
        }
    }
}
