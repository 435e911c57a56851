//! The programs and libraries that the checks need, and where they are.
//!
//! Existing tools are left alone. [`ensure`] lists the missing ones, asks for confirmation, and installs them. Tools
//! that need no system-wide installation go into `target/tools`, `~/.cache`, a project's `node_modules` or cargo's own
//! directory.

mod install;
pub(crate) mod toolchain;

use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};

use crate::command::{cargo, is_installed, run_quietly};
pub(crate) use install::{assume_yes, ensure, env_as_root};

/// The directory of the tools, from the root of the repository. The tests of `quipu serve` look there, too.
pub(crate) const TOOLS: &str = "target/tools";

/// The file that records which versions are installed in a directory. It is written last, so an interrupted
/// installation is repeated.
const STAMP: &str = ".installed";

/// A tool. The variant determines how it is installed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Tool {
    /// A program, and the Debian packages that provide it.
    Debian(&'static str, &'static str),
    /// A Debian package without a program. On other systems, the user provides its equivalent.
    DebianLibrary(&'static str),
    /// A program and its Debian package, which is only unpacked because its installation would start a service.
    Unpacked(&'static str, &'static str),
    /// Like [`Self::Unpacked`], in at least a version such as `2.10`, and linked as `PROGRAM-VERSION`. If the system's
    /// program is older, the package comes from the named Debian release.
    UnpackedVersion(&'static str, &'static str, &'static str),
    /// Like [`Self::UnpackedVersion`], but in exactly that version, and linked as `PROGRAM`, which hides the system's.
    /// Only Linux can run Debian's package, so other systems use any version.
    UnpackedExact(&'static str, &'static str, &'static str),
    /// A program from conda-forge's package of the same name.
    Conda(&'static str),
    /// Like [`Self::Conda`], in a given version such as `7.4`. It is linked as `PROGRAM-VERSION`, so it hides no other
    /// version.
    CondaVersion(&'static str, &'static str),
    /// The virtual environment `target/tools/NAME`, with the packages of `xtask/requirements/NAME.txt`.
    Python(&'static str),
    /// An npm package with its version, in `target/tools/javascript`.
    NpmPackage(&'static str),
    /// The dependencies of the npm project in this directory.
    NodeModules(&'static str),
    /// A subcommand of cargo, such as `fuzz`, built from the crate `cargo-NAME`.
    CargoSubcommand(&'static str),
    /// A Rust compiler for this target.
    RustTarget(&'static str),
}

pub(crate) const CC: Tool = Tool::Debian("cc", "gcc libc6-dev");
pub(crate) const CHROMIUM: Tool = Tool::Debian("chromium", "chromium");
pub(crate) const GIT: Tool = Tool::Debian("git", "git");
pub(crate) const GO: Tool = Tool::Conda("go");
pub(crate) const JDK: Tool = Tool::Debian("javac", "default-jdk-headless");
pub(crate) const NATS: Tool = Tool::UnpackedExact("nats-server", "2.9", "bookworm");
pub(crate) const NATS_CLUSTER: Tool = Tool::UnpackedVersion("nats-server", "2.10", "trixie");
pub(crate) const NATS_STRICT: Tool = Tool::UnpackedVersion("nats-server", "2.12", "forky");
pub(crate) const NEXTEST: Tool = Tool::Conda("cargo-nextest");
pub(crate) const NGINX: Tool = Tool::Unpacked("nginx", "nginx");
pub(crate) const NODE: Tool = Tool::Debian("node", "nodejs");
pub(crate) const NPM: Tool = Tool::Debian("npm", "npm");
pub(crate) const PYTHON: Tool = Tool::Debian("python3", "python3");
pub(crate) const PYTHON_CLIENTS: Tool = Tool::Python("python");
pub(crate) const REDIS_CLI: Tool = Tool::Debian("redis-cli", "redis-tools");
pub(crate) const RUBY: Tool = Tool::Debian("ruby", "ruby");

impl Tool {
    /// True if the tool can be used without installing anything.
    pub(crate) fn is_present(self, root: &Path) -> bool {
        match self {
            Self::Debian(program, _) | Self::Unpacked(program, _) | Self::Conda(program) => {
                search_path(root)
                    .iter()
                    .any(|directory| directory.join(program).is_file())
            }
            Self::UnpackedExact(program, version, _) => search_path(root)
                .iter()
                .map(|directory| directory.join(program))
                .find(|path| path.is_file())
                .is_some_and(|path| {
                    !cfg!(target_os = "linux") || install::has_version(&path, version)
                }),
            Self::CondaVersion(..) | Self::UnpackedVersion(..) => search_path(root)
                .iter()
                .any(|directory| directory.join(self.name()).is_file()),
            // Without dpkg, the user is responsible for the package.
            Self::DebianLibrary(package) => {
                let mut query = Command::new("dpkg-query");
                query.args(["--show", "--showformat=${db:Status-Status}", package]);
                run_quietly(&mut query, &[0, 1])
                    .map_or(true, |status| status.printed == "installed")
            }
            // A virtual environment loses its interpreter when that is uninstalled.
            Self::Python(name) => {
                self.is_stamped(root) && python_program(root, name, "python").exists()
            }
            Self::NpmPackage(_) | Self::NodeModules(_) => self.is_stamped(root),
            Self::CargoSubcommand(name) => is_installed(cargo(root).get_program(), &[name]),
            Self::RustTarget(target) => toolchain::find(root, target).is_some(),
        }
    }

    /// The name for messages.
    pub(crate) fn name(self) -> String {
        match self {
            Self::Debian(name, _)
            | Self::DebianLibrary(name)
            | Self::Unpacked(name, _)
            | Self::UnpackedExact(name, ..)
            | Self::Conda(name)
            | Self::NpmPackage(name) => name.to_owned(),
            Self::CondaVersion(program, version) | Self::UnpackedVersion(program, version, _) => {
                format!("{program}-{version}")
            }
            Self::Python(name) => format!("the Python packages of {}", requirements(name)),
            Self::NodeModules(directory) => {
                format!("the npm packages of {directory}/package-lock.json")
            }
            Self::CargoSubcommand(name) => format!("cargo-{name}"),
            Self::RustTarget(target) => format!("a Rust compiler for {target}"),
        }
    }

    /// The path and the content of the [`STAMP`], for tools whose versions are pinned.
    fn stamp(self, root: &Path) -> Option<(PathBuf, Vec<u8>)> {
        let (directory, versions) = match self {
            Self::Python(name) => (
                root.join(TOOLS).join(name),
                fs::read(root.join(requirements(name))).ok()?,
            ),
            Self::NpmPackage(package) => (root.join(TOOLS).join("javascript"), package.into()),
            Self::NodeModules(project) => {
                let project = root.join(project);
                (
                    project.join("node_modules"),
                    fs::read(project.join("package-lock.json")).ok()?,
                )
            }
            _ => return None,
        };
        Some((directory.join(STAMP), versions))
    }

    /// Returns true if the tool's [`STAMP`] file lists the versions that are pinned now.
    fn is_stamped(self, root: &Path) -> bool {
        self.stamp(root)
            .is_some_and(|(path, versions)| fs::read(path).is_ok_and(|found| found == versions))
    }
}

/// Installs the missing ones of these programs. Each is given as its name and the Debian packages that provide it.
pub(crate) fn ensure_programs(programs: &[(&'static str, &'static str)]) -> Result<()> {
    let tools: Vec<Tool> = programs
        .iter()
        .map(|(program, packages)| Tool::Debian(program, packages))
        .collect();
    ensure(&crate::root(), &tools)
}

/// Returns a command that runs in `root`, and finds the installed tools.
pub(crate) fn command(root: &Path, program: impl AsRef<OsStr>) -> Result<Command> {
    let mut command = Command::new(program);
    command
        .current_dir(root)
        .env("PATH", path_with_tools(root)?);
    Ok(command)
}

/// The `PATH`, preceded by the directories of the installed tools.
pub(crate) fn path_with_tools(root: &Path) -> Result<OsString> {
    std::env::join_paths(search_path(root)).context("cannot extend the PATH")
}

/// The path of a program in the virtual environment of [`Tool::Python`].
pub(crate) fn python_program(root: &Path, environment: &str, program: &str) -> PathBuf {
    root.join(TOOLS).join(environment).join("bin").join(program)
}

/// The directory for tools and results that all checkouts of a user share.
pub(crate) fn cache(root: &Path) -> PathBuf {
    std::env::home_dir().map_or_else(
        || root.join("target/cache"),
        |home| home.join(".cache/quipu"),
    )
}

fn requirements(environment: &str) -> String {
    format!("xtask/requirements/{environment}.txt")
}

/// Returns the directories of the installed tools, followed by those of the `PATH`.
fn search_path(root: &Path) -> Vec<PathBuf> {
    let installed =
        ["bin", "usr/bin", "usr/sbin"].map(|directory| root.join(TOOLS).join(directory));
    let path = std::env::var_os("PATH").unwrap_or_default();
    installed
        .into_iter()
        .chain(std::env::split_paths(&path))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn a_newer_nats_does_not_stand_in_for_the_oldest() {
        for (version, expected) in [("2.9.10", true), ("2.10.7", false)] {
            let directory = tempfile::tempdir().unwrap();
            let tools = directory.path().join(TOOLS).join("bin");
            fs::create_dir_all(&tools).unwrap();

            // A child process writes the script. With an open file, a concurrent fork would make it busy.
            let script = format!(
                r"printf '#!/bin/sh\necho nats-server: v{version}' > nats-server && chmod +x nats-server"
            );
            run_quietly(
                Command::new("sh").args(["-c", &script]).current_dir(tools),
                &[0],
            )
            .unwrap();
            assert_eq!(NATS.is_present(directory.path()), expected, "{version}");
        }
    }

    #[test]
    fn a_changed_lock_file_needs_a_new_installation() {
        let directory = tempfile::tempdir().unwrap();
        let root = directory.path();
        let tool = Tool::NodeModules("web");
        fs::create_dir_all(root.join("web/node_modules")).unwrap();
        fs::write(root.join("web/package-lock.json"), "1").unwrap();
        assert!(!tool.is_present(root));

        let (path, versions) = tool.stamp(root).unwrap();
        fs::write(path, versions).unwrap();
        assert!(tool.is_present(root));

        fs::write(root.join("web/package-lock.json"), "2").unwrap();
        assert!(!tool.is_present(root));
    }
}
