//! Rules about the source tree that no compiler checks: sizes, forbidden words, links, front pages.
//!
//! `cargo test` runs them as a test; `cargo xtask tidy` runs only them. A violation is reported with file and line.
//! Rules that rustfmt and clippy check are not repeated here.

mod links;
mod rules;

use std::fs;
use std::path::Path;

use crate::tree::{self, entries};

/// Extensions of the files that are checked. Others, such as pictures and data, are skipped.
const TEXT: [&str; 13] = [
    "c", "css", "html", "js", "json", "md", "py", "rs", "sh", "toml", "ts", "v", "yml",
];

/// The pages that people read first stay short.
const PAGE_BYTES_MAX: [(&str, usize); 2] = [("README.md", 8_000), ("ARCHITECTURE.md", 12_000)];

/// Checks the whole tree under `root`. The error lists every violation.
pub(crate) fn check(root: &Path) -> Result<String, String> {
    let mut files = tree::files(root, "")?;
    files.retain(|path| is_text(path));
    let mut breaches = Vec::new();
    for path in &files {
        let text = fs::read_to_string(path)
            .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        let name = path
            .strip_prefix(root)
            .unwrap_or(path)
            .display()
            .to_string();
        breaches.extend(
            rules::of_text(&text)
                .into_iter()
                .map(|breach| breach.at(&name)),
        );
        if path.extension().is_some_and(|ending| ending == "rs") {
            breaches.extend(rules::of_rust(&text).map(|breach| breach.at(&name)));
        }
        // The pages of third-party data link into the repositories from which they come.
        if path.extension().is_some_and(|ending| ending == "md") && !name.ends_with(".upstream.md")
        {
            let broken = links::of_page(path.parent().unwrap_or(root), &text);
            breaches.extend(broken.into_iter().map(|breach| breach.at(&name)));
        }
        if let Some((_, limit)) = PAGE_BYTES_MAX
            .iter()
            .find(|(page, limit)| *page == name && text.len() > *limit)
        {
            breaches.push(format!("{name}: {} bytes, at most {limit}", text.len()));
        }
    }
    breaches.extend(front_pages(root)?);
    breaches.extend(lock_files(root)?);
    if breaches.is_empty() {
        Ok(format!("{} files are tidy", files.len()))
    } else {
        breaches.push(format!("violations: {}", breaches.len()));
        Err(breaches.join("\n"))
    }
}

fn is_text(path: &Path) -> bool {
    let ending = path.extension().unwrap_or_default().to_string_lossy();
    TEXT.contains(&&*ending) || path.ends_with(".ci/run")
}

/// Checks that the front page of every crate contains an example.
fn front_pages(root: &Path) -> Result<Vec<String>, String> {
    let mut breaches = Vec::new();
    let others = ["xtask", "bench", "npm"].map(|name| root.join(name));
    for folder in entries(&root.join("crates"))?.into_iter().chain(others) {
        let library = folder.join("src/lib.rs");
        let page = if library.exists() {
            library
        } else {
            folder.join("src/main.rs")
        };
        let text = fs::read_to_string(&page).unwrap_or_default();
        if !rules::is_front_page(&text) {
            let name = page.strip_prefix(root).unwrap_or(&page).display();
            breaches.push(format!(
                "{name}: the crate's front page needs an introduction with an example"
            ));
        }
    }
    Ok(breaches)
}

/// Checks that every dependency in each lock file comes from the public index under its usual name.
fn lock_files(root: &Path) -> Result<Vec<String>, String> {
    let mut breaches = Vec::new();
    for name in [
        "Cargo.lock",
        "bench/Cargo.lock",
        "fuzz/Cargo.lock",
        "npm/Cargo.lock",
        "web/bindgen/Cargo.lock",
    ] {
        let text = fs::read_to_string(root.join(name))
            .map_err(|error| format!("cannot read {name}: {error}"))?;
        breaches.extend(
            rules::of_lock_file(&text)
                .into_iter()
                .map(|breach| breach.at(name)),
        );
    }
    Ok(breaches)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_tree_is_tidy() {
        if let Err(breaches) = super::check(&crate::root()) {
            panic!("{breaches}");
        }
    }
}
