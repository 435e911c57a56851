//! Checks that every published package is complete: its manifest, its README and its licences.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::fs;
use std::path::Path;
use std::process::Command;

use cargo_metadata::{DependencyKind, MetadataCommand, Package};

/// The sentence with which the README of an internal package links to the program.
const INTERNAL: &str = "internal part of [`quipu`](https://docs.rs/crate/quipu)";

/// The members of the workspace as cargo reads them, without those that have `publish = false`.
fn published_packages() -> Vec<Package> {
    let metadata = MetadataCommand::new()
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .no_deps()
        .exec()
        .unwrap();
    metadata
        .packages
        .into_iter()
        .filter(|package| package.publish.is_none())
        .collect()
}

/// Returns the first example in the text of a `lib.rs`, without the lines that rustdoc hides.
fn first_example(library: &str) -> String {
    let page = library.lines().filter_map(|line| line.strip_prefix("//!"));
    let page = page.map(|line| line.strip_prefix(' ').unwrap_or(line));
    let code = page
        .skip_while(|line| !line.starts_with("```"))
        .skip(1)
        .take_while(|line| *line != "```");
    code.filter(|line| *line != "#" && !line.starts_with("# "))
        .flat_map(|line| [line, "\n"])
        .collect()
}

/// Reports what the manifest of a package lacks. `text` is the content of its `Cargo.toml`.
fn manifest_violations(package: &Package, text: &str) -> Vec<String> {
    let documentation = format!("https://docs.rs/{}", package.name);
    let rules = [
        (package.description.is_some(), "description = \"...\""),
        (
            package.documentation.as_ref() == Some(&documentation),
            &format!("documentation = \"{documentation}\""),
        ),
        ((1..=5).contains(&package.keywords.len()), "1 to 5 keywords"),
        (
            (1..=5).contains(&package.categories.len()),
            "1 to 5 categories",
        ),
        (package.license.is_some(), "license.workspace = true"),
        (
            text.contains("\ninclude.workspace = true\n"),
            "include.workspace = true",
        ),
    ];

    rules
        .iter()
        .filter(|(holds, _)| !holds)
        .map(|(_, fix)| format!("Cargo.toml needs {fix}"))
        .collect()
}

/// Reports a wrong title, a missing example, and relative links in a README. `library` is the text of `src/lib.rs`.
fn readme_violations(name: &str, readme: &str, library: &str) -> Vec<String> {
    let mut violations = Vec::new();
    if !readme.starts_with(&format!("# {name}\n")) {
        violations.push(format!("README.md needs the title `# {name}`"));
    }

    let shows_example = readme.contains(&format!("```rust\n{}```\n", first_example(library)));
    if name != "quipu" && !shows_example && !readme.contains(INTERNAL) {
        violations.push(format!(
            "README.md needs the first example of src/lib.rs, or the words `{INTERNAL}`"
        ));
    }

    // Relative links do not work on a registry's page.
    for link in readme
        .split("](")
        .skip(1)
        .filter(|link| !link.starts_with("https://"))
    {
        let target = link.split(')').next().unwrap_or_default();
        violations.push(format!(
            "README.md: the link to `{target}` is dead outside this repository"
        ));
    }
    violations
}

#[test]
fn every_published_package_is_complete() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let read = |path: &Path| fs::read_to_string(path).unwrap_or_default();
    let packages = published_packages();
    let is_published = |name: &str| packages.iter().any(|package| package.name.as_str() == name);

    let mut violations = Vec::new();
    for package in &packages {
        let name = package.name.as_str();
        let path = package.manifest_path.as_std_path();
        let directory = path.parent().unwrap();
        let mut found = manifest_violations(package, &read(path));
        found.extend(readme_violations(
            name,
            &read(&directory.join("README.md")),
            &read(&directory.join("src/lib.rs")),
        ));

        for licence in ["LICENSE-APACHE", "LICENSE-MIT"] {
            if read(&directory.join(licence)) != read(&root.join(licence)) {
                found.push(format!(
                    "{licence} is missing: run `ln -s ../../{licence} .` in the crate's directory"
                ));
            }
        }

        for dependency in package
            .dependencies
            .iter()
            .filter(|dependency| dependency.path.is_some())
        {
            let other = &dependency.name;
            let has_version = !dependency.req.comparators.is_empty();
            // Cargo leaves a development dependency without a version out of the package.
            let is_packaged = has_version || dependency.kind != DependencyKind::Development;
            if is_packaged && !(is_published(other) && has_version) {
                found.push(format!(
                    "Cargo.toml: {other} is not published, or has no version"
                ));
            }
        }

        if package.repository != packages[0].repository {
            found.push("Cargo.toml: `repository` differs from that of other packages".to_owned());
        }
        violations.extend(
            found
                .into_iter()
                .map(|violation| format!("{name}: {violation}")),
        );
    }

    assert!(
        violations.is_empty(),
        "CONTRIBUTING.md, \"Add a crate\", explains:\n{}",
        violations.join("\n")
    );
}

#[test]
fn the_library_is_packaged_without_the_other_crates() {
    let target = tempfile::tempdir().unwrap();
    let mut package = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    package.args([
        "package",
        "--package",
        "quipu-crdt",
        "--no-verify",
        "--allow-dirty",
        "--offline",
        "--target-dir",
    ]);
    let output = package.arg(target.path()).output().unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn a_package_without_metadata_is_reported() {
    let mut empty = published_packages().remove(0);
    empty.description = None;
    empty.documentation = None;
    empty.license = None;
    empty.keywords.clear();
    empty.categories.clear();
    assert_eq!(manifest_violations(&empty, "").len(), 6);

    let library = "//! Adds.\n//!\n//! ```\n//! # use new::add;\n//! add(1);\n//! ```\n";
    assert_eq!(readme_violations("new", "", library).len(), 2);
    assert!(readme_violations("new", "# new\n```rust\nadd(1);\n```\n", library).is_empty());
    assert_eq!(
        readme_violations(
            "new",
            "# new\n```rust\nadd(1);\n```\n[docs](../docs)",
            library
        )
        .len(),
        1
    );
}
