//! Provides the programs and libraries that the checks need.
//!
//! Nothing is installed unannounced: a [`Plan`] lists everything that is missing, and asks first if there is a terminal.
//! Existing tools are left alone. Whatever can work without a system-wide installation goes into `target/tools`.

use std::ffi::OsString;
use std::fs;
use std::io::{self, BufRead, IsTerminal, Write};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::command::{answers_version, cargo, run, run_quietly};

/// A program, and the Debian packages that provide it.
pub(crate) type Program = (&'static str, &'static str);

/// Programs that the tests start.
const PROGRAMS: [Program; 12] = [
    ("python3", "python3"),
    ("node", "nodejs"),
    ("npm", "npm"),
    ("chromium", "chromium"),
    ("cc", "gcc libc6-dev"),
    ("git", "git"),
    ("curl", "curl"),
    ("faketime", "faketime"),
    ("kill", "procps"),
    ("prlimit", "util-linux"),
    ("valgrind", "valgrind"),
    // This is also the program `redis-server`, and its package does not start a service.
    ("redis-check-rdb", "redis-tools"),
];

/// Programs whose Debian packages are only unpacked, because their installation would start a service.
const SERVICES: [Program; 3] =
    [("promtool", "prometheus"), ("prometheus", "prometheus"), ("nats-server", "nats-server")];

/// Cargo's subcommands, each with its rustup component and its Debian package.
const SUBCOMMANDS: [(&str, &str, &str); 2] =
    [("fmt", "rustfmt", "rustfmt"), ("clippy", "clippy", "rust-clippy")];

/// Client libraries for the TLS tests and for `examples/views`.
const PYTHON_CLIENTS: [&str; 2] = ["redis==8.2.1", "nats-py==2.17.0"];
const JAVASCRIPT_CLIENTS: [&str; 1] = ["ioredis@5.11.1"];

/// The directory of the tools, from the root of the repository. The tests of `quipu serve` look there, too.
pub(crate) const TOOLS: &str = "target/tools";

/// True after `--yes`.
static AGREED: AtomicBool = AtomicBool::new(false);

/// Answers all later questions with yes.
pub(crate) fn agree() {
    AGREED.store(true, Ordering::Relaxed);
}

/// Everything that is missing.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    /// Debian packages to install.
    installed: Vec<&'static str>,
    /// Debian packages to unpack.
    unpacked: Vec<&'static str>,
    /// Components for rustup to add.
    components: Vec<&'static str>,
    python: bool,
    javascript: bool,
    /// Descriptions of what later steps download by themselves.
    downloads: Vec<String>,
}

impl Plan {
    /// Finds what `cargo xtask test` lacks.
    pub(crate) fn for_tests(root: &Path) -> Self {
        let mut plan = Self::default().with_programs(&PROGRAMS);
        // Debian's Python makes no virtual environments without this package.
        if !answers_version("python3", &["-m", "ensurepip"]) {
            plan.installed.push("python3-venv");
        }
        if run_quietly(Command::new("openssl").arg("version"), &[0]).is_err() {
            plan.installed.push("openssl");
        }
        for (subcommand, component, package) in SUBCOMMANDS {
            match answers_version(cargo(root).get_program(), &[subcommand]) {
                true => {}
                false if answers_version("rustup", &[]) => plan.components.push(component),
                false => plan.installed.push(package),
            }
        }
        let missing = SERVICES.iter().filter(|(program, _)| !has_service(root, program));
        plan.unpacked = missing.map(|(_, package)| *package).collect();
        plan.unpacked.dedup();
        plan.python = !is_installed(&root.join(TOOLS).join("python"), &PYTHON_CLIENTS);
        plan.javascript = !is_installed(&root.join(TOOLS).join("javascript"), &JAVASCRIPT_CLIENTS);
        plan
    }

    /// Adds the packages of those programs that are missing.
    pub(crate) fn with_programs(mut self, programs: &[Program]) -> Self {
        let missing = programs.iter().filter(|(program, _)| !answers_version(program, &[]));
        for package in missing.flat_map(|(_, packages)| packages.split(' ')) {
            if !self.installed.contains(&package) {
                self.installed.push(package);
            }
        }
        self
    }

    /// Adds those of the Debian packages that are missing. Without dpkg, the user provides their equivalents.
    pub(crate) fn with_packages(mut self, packages: &'static str) -> Self {
        for package in packages.split(' ') {
            let mut query = Command::new("dpkg-query");
            query.args(["--show", "--showformat=${db:Status-Status}", package]);
            let is_missing =
                run_quietly(&mut query, &[0, 1]).is_ok_and(|status| status.printed != "installed");
            if is_missing && !self.installed.contains(&package) {
                self.installed.push(package);
            }
        }
        self
    }

    /// Adds what a later step will download, so that one question covers everything.
    pub(crate) fn with_downloads(mut self, downloads: Vec<String>) -> Self {
        self.downloads.extend(downloads);
        self
    }

    /// Lists the plan, asks on a terminal, and installs everything.
    pub(crate) fn carry_out(&self, root: &Path) -> Result<(), String> {
        let is_asked = io::stdin().is_terminal() && !AGREED.load(Ordering::Relaxed);
        confirm(&self.lines(), is_asked.then(|| io::stdin().lock()), &mut io::stdout())?;
        if !self.installed.is_empty() {
            let install = [&["install", "--yes", "--no-install-recommends"], &self.installed[..]].concat();
            apt(&["update"])
                .and_then(|()| apt(&install))
                .map_err(|error| by_hand(&error, &self.installed))?;
        }
        if !self.components.is_empty() {
            run(Command::new("rustup").current_dir(root).args(["component", "add"]).args(&self.components))?;
        }
        let tools = root.join(TOOLS);
        if !self.unpacked.is_empty() {
            unpack(&tools, &self.unpacked).map_err(|error| by_hand(&error, &self.unpacked))?;
        }
        if self.python {
            install_python(&tools.join("python"))?;
        }
        if self.javascript {
            install_javascript(&tools.join("javascript"))?;
        }
        Ok(())
    }

    /// One line for each kind of installation.
    fn lines(&self) -> Vec<String> {
        let clients = |is_missing, names: &'static [&'static str]| if is_missing { names } else { &[] };
        let kinds = [
            ("Debian packages, system-wide, with `apt-get install` as root (sudo)", &self.installed[..]),
            ("Debian packages, unpacked into target/tools (may run `sudo apt-get update`)", &self.unpacked),
            ("Rust components, with rustup", &self.components),
            ("Python packages, into target/tools", clients(self.python, &PYTHON_CLIENTS)),
            ("npm packages, into target/tools", clients(self.javascript, &JAVASCRIPT_CLIENTS)),
        ];
        let needed = kinds.iter().filter(|(_, names)| !names.is_empty());
        needed
            .map(|(kind, names)| format!("{kind}: {}", names.join(" ")))
            .chain(self.downloads.clone())
            .collect()
    }
}

/// Installs those of the programs that are missing.
pub(crate) fn ensure_programs(programs: &[Program]) -> Result<(), String> {
    Plan::default().with_programs(programs).carry_out(&crate::root())
}

/// The `PATH`, preceded by the directories of the unpacked services.
pub(crate) fn path_with_services(root: &Path) -> Result<OsString, String> {
    std::env::join_paths(directories(root)).map_err(|error| format!("cannot extend the PATH: {error}"))
}

fn directories(root: &Path) -> Vec<PathBuf> {
    let unpacked = ["usr/bin", "usr/sbin"].map(|directory| root.join(TOOLS).join(directory));
    let path = std::env::var_os("PATH").unwrap_or_default();
    unpacked.into_iter().chain(std::env::split_paths(&path)).collect()
}

fn has_service(root: &Path, program: &str) -> bool {
    directories(root).iter().any(|directory| directory.join(program).is_file())
}

/// Prints the lines of a plan, and reads the user's answer from `terminal` if there is one.
fn confirm(lines: &[String], terminal: Option<impl BufRead>, out: &mut impl Write) -> Result<(), String> {
    if lines.is_empty() {
        return Ok(());
    }
    let failed = |error: io::Error| format!("cannot ask: {error}");
    writeln!(out, "The following is missing and will be installed:\n  {}", lines.join("\n  "))
        .map_err(failed)?;
    let Some(mut terminal) = terminal else { return Ok(()) };
    write!(out, "Continue? [y/N] ").and_then(|()| out.flush()).map_err(failed)?;
    let mut answer = String::new();
    terminal.read_line(&mut answer).map_err(failed)?;
    match answer.trim().to_lowercase().as_str() {
        "y" | "yes" => Ok(()),
        _ => Err("Nothing was installed. Install the above yourself, or run `cargo test`, which ignores the tests \
                  that need Redis, NATS or Prometheus."
            .to_owned()),
    }
}

fn by_hand(error: &str, packages: &[&str]) -> String {
    format!("{error}\ninstall these packages, or their equivalents on your system: {}", packages.join(" "))
}

/// Runs apt-get as root. On a terminal, sudo may ask for a password.
fn apt(arguments: &[&str]) -> Result<(), String> {
    let is_root = run_quietly(Command::new("id").arg("-u"), &[0]).is_ok_and(|id| id.printed.trim() == "0");
    let mut command = Command::new(if is_root { "env" } else { "sudo" });
    if !is_root {
        command.args((!io::stdin().is_terminal()).then_some("--non-interactive")).arg("env");
    }
    run(command.args(["DEBIAN_FRONTEND=noninteractive", "apt-get"]).args(arguments))
}

/// Downloads Debian packages and extracts their files into `tools`.
fn unpack(tools: &Path, packages: &[&str]) -> Result<(), String> {
    create(tools)?;
    let download = || run(Command::new("apt-get").arg("download").args(packages).current_dir(tools));
    download().or_else(|_| apt(&["update"]).and_then(|()| download()))?;
    let extract = r#"for package in *.deb; do dpkg --extract "$package" . && rm "$package" || exit; done"#;
    run(Command::new("sh").args(["-c", extract]).current_dir(tools))
}

fn install_python(directory: &Path) -> Result<(), String> {
    run(Command::new("python3").args(["-m", "venv", "--clear"]).arg(directory))?;
    let mut pip = Command::new(directory.join("bin/python"));
    run(pip.args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check"]).args(PYTHON_CLIENTS))?;
    mark_installed(directory, &PYTHON_CLIENTS)
}

fn install_javascript(directory: &Path) -> Result<(), String> {
    create(directory)?;
    let mut npm = Command::new("npm");
    npm.args(["install", "--no-audit", "--no-fund", "--ignore-scripts", "--loglevel=error", "--prefix"]);
    run(npm.arg(directory).args(JAVASCRIPT_CLIENTS))?;
    mark_installed(directory, &JAVASCRIPT_CLIENTS)
}

/// True if an installation of exactly these packages into `directory` was completed.
fn is_installed(directory: &Path, packages: &[&str]) -> bool {
    fs::read_to_string(directory.join("installed")).is_ok_and(|text| text == packages.join("\n"))
}

fn mark_installed(directory: &Path, packages: &[&str]) -> Result<(), String> {
    let path = directory.join("installed");
    fs::write(&path, packages.join("\n")).map_err(|error| format!("cannot write {}: {error}", path.display()))
}

fn create(directory: &Path) -> Result<(), String> {
    fs::create_dir_all(directory).map_err(|error| format!("cannot create {}: {error}", directory.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns whether the installation may begin, and what was printed.
    fn asked(plan: &Plan, answer: Option<&str>) -> (bool, String) {
        let mut out = Vec::new();
        let agreed = confirm(&plan.lines(), answer.map(str::as_bytes), &mut out).is_ok();
        (agreed, String::from_utf8(out).unwrap())
    }

    fn plan() -> Plan {
        Plan::default().with_programs(&[
            ("no-such-program", "one two"),
            ("nor-this-one", "two"),
            ("cargo", "x"),
        ])
    }

    #[test]
    fn missing_packages_are_listed_once_with_the_command_that_installs_them() {
        let (agreed, printed) = asked(&plan(), None);
        assert!(agreed && printed.ends_with("`apt-get install` as root (sudo): one two\n"), "{printed}");
    }

    #[test]
    fn a_terminal_must_say_yes() {
        for (answer, expected) in
            [("y\n", true), (" Yes\r\n", true), ("\n", false), ("no\n", false), ("", false)]
        {
            let (agreed, printed) = asked(&plan(), Some(answer));
            assert!(agreed == expected && printed.ends_with("Continue? [y/N] "), "{answer:?}: {printed}");
        }
    }

    #[test]
    fn nobody_is_asked_if_nothing_is_missing() {
        assert_eq!(asked(&Plan::default(), Some("no\n")), (true, String::new()));
    }
}
