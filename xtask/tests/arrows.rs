//! Checks the dependencies between the crates against the diagram in ARCHITECTURE.md, whose arrows are listed in
//! [`ARROWS`]. Also checks the imports inside each crate against the table in `layers/layers.txt`.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod layers;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;

use cargo_metadata::{DependencyKind, MetadataCommand, Package};

use layers::Crate;

/// Each crate, and the workspace crates on which it may depend. A new crate needs a line here.
const ARROWS: &[(&str, &[&str])] = &[
    ("quipu-testkit", &[]),
    ("quipu-bench-programs", &["quipu-testkit"]),
    ("quipu-interop", &["quipu-testkit"]),
    ("quipu-laws", &[]),
    ("quipu-histories", &[]),
    ("quipu-text-file", &[]),
    ("quipu-crdt", &["quipu-laws"]),
    ("quipu-replica", &["quipu-crdt"]),
    ("quipu-lua", &[]),
    ("quipu-rdb", &[]),
    ("quipu-store", &["quipu-crdt", "quipu-lua", "quipu-rdb"]),
    ("quipu-site", &["quipu-crdt", "quipu-store"]),
    (
        "quipu-server",
        &[
            "quipu-crdt",
            "quipu-rdb",
            "quipu-store",
            "quipu-site",
            "quipu-testkit",
            "quipu-text-file",
        ],
    ),
    ("quipu-node", &["quipu-crdt"]),
    ("quipu-maelstrom", &["quipu-node"]),
    ("quipu-sim", &["quipu-node"]),
    ("quipu-engines", &["quipu-node"]),
    (
        "quipu-harness",
        &[
            "quipu-histories",
            "quipu-maelstrom",
            "quipu-node",
            "quipu-sim",
            "quipu-text-file",
        ],
    ),
    ("quipu-admin", &["quipu-server", "quipu-text-file"]),
    (
        "quipu-study",
        &["quipu-crdt", "quipu-harness", "quipu-node", "quipu-sim"],
    ),
    (
        "quipu-lessons",
        &[
            "quipu-crdt",
            "quipu-maelstrom",
            "quipu-node",
            "quipu-sim",
            "quipu-harness",
        ],
    ),
    (
        "quipu-web",
        &[
            "quipu-maelstrom",
            "quipu-node",
            "quipu-sim",
            "quipu-harness",
            "quipu-lessons",
        ],
    ),
    (
        "quipu",
        &[
            "quipu-admin",
            "quipu-crdt",
            "quipu-engines",
            "quipu-harness",
            "quipu-lessons",
            "quipu-maelstrom",
            "quipu-node",
            "quipu-server",
            "quipu-sim",
            "quipu-site",
            "quipu-store",
            "quipu-study",
            "quipu-testkit",
            "quipu-text-file",
        ],
    ),
    (
        "quipu-simulation",
        &["quipu-crdt", "quipu-site", "quipu-store"],
    ),
    (
        "quipu-fuzz",
        &[
            "quipu-crdt",
            "quipu-harness",
            "quipu-lua",
            "quipu-replica",
            "quipu-server",
        ],
    ),
    ("quipu-fuzz-pack", &[]),
    ("xtask", &[]),
];

/// Third-party crates for I/O, randomness and JSON, which the crates listed here may use only in their tests.
const FORBIDDEN: [(&str, &[&str]); 7] = [
    ("quipu-replica", &["axum", "tokio", "ureq"]),
    (
        "quipu-crdt",
        &[
            "serde_json",
            "rustix",
            "clap",
            "indicatif",
            "fastrand",
            "rand",
            "getrandom",
        ],
    ),
    (
        "quipu-lua",
        &[
            "serde_json",
            "rustix",
            "clap",
            "indicatif",
            "rand",
            "getrandom",
        ],
    ),
    (
        "quipu-store",
        &[
            "serde_json",
            "rustix",
            "clap",
            "indicatif",
            "rand",
            "getrandom",
        ],
    ),
    (
        "quipu-site",
        &[
            "serde_json",
            "rustix",
            "clap",
            "indicatif",
            "rand",
            "getrandom",
        ],
    ),
    (
        "quipu-node",
        &[
            "serde_json",
            "rustix",
            "clap",
            "indicatif",
            "rand",
            "getrandom",
        ],
    ),
    (
        "quipu-sim",
        &[
            "serde_json",
            "rustix",
            "clap",
            "indicatif",
            "rand",
            "getrandom",
        ],
    ),
];

/// Workspace crates that only tests may use.
const TEST_ONLY: [&str; 1] = ["quipu-laws"];

/// Async runtimes. The harness uses threads and channels instead.
const RUNTIMES: [&str; 4] = ["tokio", "async-std", "smol", "futures-executor"];

/// The crates that may use an async runtime, each with that runtime. The engines' clients need one, a server has
/// thousands of connections, and axum serves the page of `quipu demo --sites` and the example of `quipu-replica`.
const ASYNC_CRATES: [(&str, &str); 4] = [
    ("quipu-replica", "tokio"),
    ("quipu-engines", "tokio"),
    ("quipu-server", "tokio"),
    ("quipu-admin", "tokio"),
];

/// A dependency in a manifest.
struct Dependency {
    /// The package's own name, also where the manifest renames it.
    name: String,
    is_dev: bool,
    is_optional: bool,
}

/// Returns the root of the workspace. Cargo runs a test in the directory of its package.
fn root() -> PathBuf {
    let here = std::env::current_dir().unwrap();
    here.ancestors()
        .find(|directory| directory.join("crates").is_dir())
        .map(Path::to_owned)
        .unwrap()
}

/// Returns the directory of each crate of the product by its name, relative to the root.
fn product_crates() -> BTreeMap<String, String> {
    let mut crates = BTreeMap::new();
    for parent in ["crates", "server"] {
        for entry in std::fs::read_dir(root().join(parent)).unwrap() {
            let entry = entry.unwrap();
            if entry.path().is_dir() {
                let name = entry.file_name().into_string().unwrap();
                crates.insert(name.clone(), format!("{parent}/{name}"));
            }
        }
    }
    crates
}

/// Returns the output of a cargo command.
fn cargo(args: &str) -> String {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let output = Command::new(cargo)
        .current_dir(root())
        .args(args.split(' '))
        .arg("--offline")
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

/// Every crate of the workspace with all its dependencies: normal, build and development.
fn manifests() -> BTreeMap<String, Vec<Dependency>> {
    let metadata = MetadataCommand::new()
        .current_dir(root())
        .no_deps()
        .exec()
        .unwrap();
    metadata
        .packages
        .iter()
        .map(|package| (package.name.to_string(), dependencies(package)))
        .collect()
}

fn dependencies(package: &Package) -> Vec<Dependency> {
    let listed = package.dependencies.iter();
    listed
        .map(|entry| Dependency {
            name: entry.name.clone(),
            is_dev: entry.kind == DependencyKind::Development,
            is_optional: entry.optional,
        })
        .collect()
}

fn is_workspace_crate(name: &str) -> bool {
    name.starts_with("quipu") || name == "xtask"
}

#[test]
fn every_crate_depends_only_on_what_the_arrows_allow() {
    let arrows = ARROWS.iter().copied().collect::<BTreeMap<_, _>>();
    for (package, dependencies) in manifests() {
        let allowed = arrows
            .get(package.as_str())
            .unwrap_or_else(|| panic!("{package} has no line in ARROWS"));
        for Dependency { name, .. } in dependencies
            .iter()
            .filter(|dependency| is_workspace_crate(&dependency.name))
        {
            assert!(
                *name == package || allowed.contains(&name.as_str()),
                "{package} must not depend on {name}"
            );
        }
    }
}

#[test]
fn test_only_crates_are_only_dev_dependencies() {
    for (package, dependencies) in manifests() {
        for Dependency { name, is_dev, .. } in dependencies {
            assert!(
                is_dev || !TEST_ONLY.contains(&name.as_str()),
                "only the tests of {package} may depend on {name}"
            );
        }
    }
}

#[test]
fn every_crate_named_in_the_arrows_exists() {
    let manifests = manifests();
    for &(package, _) in ARROWS {
        assert!(
            manifests.contains_key(package),
            "{package} is in ARROWS but not in the workspace"
        );
    }
}

#[test]
fn the_arrows_form_no_cycle() {
    // Each line may only name crates of earlier lines: an order exists, so there is no cycle.
    for (index, (package, allowed)) in ARROWS.iter().enumerate() {
        for dependency in *allowed {
            let earlier = ARROWS[..index].iter().any(|(name, _)| name == dependency);
            assert!(earlier, "{package} -> {dependency} points forward");
        }
    }
}

#[test]
fn no_crate_uses_a_forbidden_dependency() {
    let manifests = manifests();
    for (package, forbidden) in FORBIDDEN {
        for dependency in &manifests[package] {
            let name = &dependency.name;
            // A user who has JSON values already can enable their conversion into documents.
            let is_conversion =
                dependency.is_optional && (package, name.as_str()) == ("quipu-crdt", "serde_json");
            assert!(
                dependency.is_dev || is_conversion || !forbidden.contains(&name.as_str()),
                "{package} must not use {name}"
            );
        }
    }
}

#[test]
fn only_the_listed_crates_use_an_async_runtime() {
    for (package, dependencies) in manifests() {
        for Dependency { name, .. } in dependencies {
            if ASYNC_CRATES.contains(&(package.as_str(), name.as_str())) {
                continue;
            }
            assert!(
                !RUNTIMES.contains(&name.as_str()),
                "{package} must not use {name}"
            );
        }
    }
}

/// Returns the lines of `cargo tree`, which begin with the name of a package.
fn tree(args: &str) -> BTreeSet<String> {
    let tree = cargo(&format!("tree --prefix none {args}"));
    let lines = tree.lines().filter(|line| !line.is_empty());
    lines.map(|line| line.replace(" (*)", "")).collect()
}

fn package_names(tree: &BTreeSet<String>) -> BTreeSet<&str> {
    tree.iter()
        .filter_map(|line| line.split(' ').next())
        .collect()
}

#[test]
fn in_the_default_build_only_the_program_depends_on_both_course_and_server() {
    let course = tree("--invert quipu-node --invert quipu-histories");
    let server = tree("--invert quipu-store");
    assert_eq!(package_names(&(&course & &server)), ["quipu"].into());
}

#[test]
fn plain_cargo_test_covers_every_crate_of_the_product() {
    let tested = tree("--depth 0");
    let tested = package_names(&tested);
    for name in product_crates().into_keys() {
        assert!(
            tested.contains(&*name),
            "add {name} to `default-members` in Cargo.toml"
        );
    }
}

/// A dependency with other features is compiled again, and so is everything that uses it.
#[test]
fn both_test_builds_share_their_dependencies() {
    let mut unshared = &tree("--format {p}:{f}") - &tree("--format {p}:{f} --workspace");
    unshared.retain(|line| !is_workspace_crate(line));
    assert!(unshared.is_empty(), "{unshared:#?}");
}

/// Fails with all violations that `check` finds in the source of the given crates.
fn assert_no_violations<'a>(
    packages: impl IntoIterator<Item = &'a str>,
    check: impl Fn(&str, &Crate) -> Vec<String>,
) {
    let directories = product_crates();
    let mut lines = Vec::new();
    for package in packages {
        let src = format!("{}/src", directories[package]);
        let code = Crate::read(&root().join(&src));
        for violation in check(package, &code) {
            lines.push(format!("{src}/{violation}"));
        }
    }

    assert!(
        lines.is_empty(),
        "{} violations:\n{}",
        lines.len(),
        lines.join("\n")
    );
}

#[test]
fn modules_import_only_from_lower_layers() {
    let table = layers::table::parse(include_str!("layers/layers.txt"));
    assert_no_violations(table.keys().map(String::as_str), |package, code| {
        code.import_violations(&table[package])
    });
}

#[test]
fn the_types_of_the_server_have_unique_names_and_one_directory() {
    assert_no_violations(["quipu-store", "quipu-site", "quipu-server"], |_, code| {
        code.type_violations()
    });
}
