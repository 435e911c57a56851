//! `cargo xtask test quick`: tests the changed packages and their dependents, on the build of plain `cargo test`.
//!
//! A package counts as changed if it has uncommitted changes. If none has, the packages of the last commit are tested.
//! A changed package runs all tests that are not ignored. A dependent one runs its unit tests, and the fault search if
//! it has one. Only a change to the server runs the tests of server processes.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use anyhow::Result;
use cargo_metadata::Package;

use super::rust_tests;
use crate::command::{run, run_quietly};
use crate::tools::{self, GIT, NEXTEST};
use crate::tree::{self, NODE, NODE_STAND_IN};

/// The test binary with the fault search of replication.
const FAULT_SEARCH: &str = "faults";

/// The test binary that starts servers.
const PROCESS_TESTS: &str = "serve";

/// The beginnings of the paths whose changes run the [`PROCESS_TESTS`].
const SERVER_PATHS: [&str; 5] = [
    "crates/quipu-admin/",
    "crates/quipu-server/",
    "crates/quipu/src/server",
    "tests/server/",
    "tests/testkit/",
];

/// Tests what has changed. Returns the last line to print.
pub(crate) fn check(root: &Path) -> Result<String> {
    tools::ensure(root, &[GIT, NEXTEST])?;
    let members = tree::members(root)?;
    let changes_in =
        |arguments| git(root, arguments).map(|lines| Changes::parse(root, &members, &lines));

    let mut changes = changes_in("status --porcelain --no-renames")?;
    if changes.packages.is_empty() {
        changes = changes_in("show --name-status --no-renames --format= HEAD")?;
    }
    if changes.packages.is_empty() {
        return Ok("no package has changed, so nothing was tested".to_owned());
    }

    let names: Vec<&str> = changes.packages.iter().map(String::as_str).collect();
    println!("changed: {}", names.join(", "));

    let mut tests = rust_tests::nextest(root)?;
    tests.args(["--workspace", "--exclude", NODE]);
    for name in tree::development_packages(root)? {
        if !changes.packages.contains(&name) {
            tests.args(["--exclude", &name]);
        }
    }
    tests.args(["--lib", "--bins", "--filterset", &changes.filter(&members)]);
    for binary in changes.test_binaries(&members) {
        tests.args(["--test", &binary]);
    }
    run(&mut tests)?;

    Ok("PASSED: the tests of what changed; `cargo xtask test` and `cargo xtask check` have the rest".to_owned())
}

fn git(root: &Path, arguments: &str) -> Result<String> {
    let mut git = Command::new("git");
    git.current_dir(root).args(arguments.split(' '));
    run_quietly(&mut git, &[0]).map(|finished| finished.printed)
}

/// The parts of the workspace that have changed.
struct Changes {
    packages: BTreeSet<String>,
    touches_server: bool,
}

impl Changes {
    /// Reads Git's output, in which each line has a status and a path.
    fn parse(root: &Path, members: &[Package], lines: &str) -> Self {
        let paths = lines.lines().filter_map(|line| {
            let (_, path) = line.trim_start().split_once(char::is_whitespace)?;
            Some(path.trim_start().trim_matches('"'))
        });
        // A package may lie in the directory of another, and its tests outside its own.
        let package = |path: &str| {
            root.join(path).ancestors().find_map(|directory| {
                let owns = |member: &&Package| {
                    tree::directories_of(member)
                        .iter()
                        .any(|own| own == directory)
                };
                let member = members.iter().find(owns)?;
                Some(member.name.to_string())
            })
        };
        let is_of_server = |path: &str| SERVER_PATHS.iter().any(|start| path.starts_with(start));

        let mut packages: BTreeSet<String> = paths.clone().filter_map(package).collect();
        // These two have the same files.
        if packages.contains(NODE) || packages.contains(NODE_STAND_IN) {
            packages.extend([NODE, NODE_STAND_IN].map(str::to_owned));
        }

        Self {
            packages,
            touches_server: paths.clone().any(is_of_server),
        }
    }

    /// Returns the changed packages, and all that depend on them in this build.
    fn affected<'a>(&'a self, members: &'a [Package]) -> BTreeSet<&'a str> {
        let mut affected = BTreeSet::new();
        let mut pending: Vec<&str> = self.packages.iter().map(String::as_str).collect();
        while let Some(name) = pending.pop() {
            if affected.insert(name) {
                let dependents = members.iter().filter(|member| depends_on(member, name));
                pending.extend(dependents.map(|member| member.name.as_str()));
            }
        }
        affected
    }

    /// Selects the tests, in the language of cargo-nextest.
    fn filter(&self, members: &[Package]) -> String {
        let of_package = |name: &str| {
            if self.packages.contains(name) {
                format!("package(={name})")
            } else {
                format!("package(={name}) & (not kind(test) | binary(={FAULT_SEARCH}))")
            }
        };
        let tests: Vec<String> = self.affected(members).into_iter().map(of_package).collect();
        let operator = if self.touches_server { '+' } else { '-' };
        format!(
            "({}) {operator} binary(={PROCESS_TESTS})",
            tests.join(" | ")
        )
    }

    /// The integration tests to compile. The whole product stays selected, because fewer packages would have other
    /// features, and so need another build.
    fn test_binaries(&self, members: &[Package]) -> BTreeSet<String> {
        let mut binaries: BTreeSet<String> = members
            .iter()
            .filter(|package| self.packages.contains(package.name.as_str()))
            .flat_map(|package| &package.targets)
            .filter(|target| target.is_test() && target.name != PROCESS_TESTS)
            .map(|target| target.name.clone())
            .collect();
        binaries.insert(FAULT_SEARCH.to_owned());
        binaries.extend(self.touches_server.then(|| PROCESS_TESTS.to_owned()));
        binaries
    }
}

/// True if a package uses another one directly. This build enables no optional dependency of [`NODE`].
fn depends_on(package: &Package, name: &str) -> bool {
    let is_node = package.name.as_str() == NODE;
    let mut dependencies = package.dependencies.iter();
    dependencies.any(|other| other.name == name && !(is_node && other.optional))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn members() -> Vec<Package> {
        tree::members(&crate::root()).unwrap()
    }

    fn parse(lines: &str) -> Changes {
        Changes::parse(&crate::root(), &members(), lines)
    }

    #[test]
    fn packages_are_found_in_what_git_prints() {
        let status = " M crates/quipu-sim/src/lib.rs\n?? crates/quipu-sim/tests/new.rs\n M README.md\nA  xtask/src/main.rs\n";
        assert!(parse(status).packages.iter().eq(["quipu-sim", "xtask"]));

        assert!(
            parse(" M tests/server/tls.rs")
                .packages
                .iter()
                .eq(["quipu"])
        );

        let commit = "M\tcrates/quipu/Cargo.toml\nD\tproofs/Old.v\nM\tfuzz/pack/src/main.rs\n";
        assert!(
            parse(commit)
                .packages
                .iter()
                .eq(["quipu", "quipu-fuzz-pack"])
        );
    }

    #[test]
    fn a_change_affects_only_its_own_wing() {
        let members = members();
        for (changed, affected, unaffected) in [
            ("quipu-store", "quipu-admin", "quipu-harness"),
            ("quipu-node", "quipu-lessons", "quipu-admin"),
        ] {
            let changes = parse(&format!(" M crates/{changed}/src/lib.rs"));
            let names = changes.affected(&members);
            assert!(
                names.contains(affected) && !names.contains(unaffected),
                "{names:?}"
            );
        }
    }

    #[test]
    fn only_a_change_to_the_server_starts_servers() {
        let binaries = |path| {
            let changes = parse(&format!(" M {path}"));
            Vec::from_iter(changes.test_binaries(&members()))
        };
        assert_eq!(
            binaries("crates/quipu/src/commands/new.rs"),
            ["cli", "faults"]
        );
        assert_eq!(
            binaries("crates/quipu/src/server/serve.rs"),
            ["cli", "faults", "serve"]
        );
    }
}
