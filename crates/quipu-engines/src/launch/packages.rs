//! The programs of the engines, and the Debian packages that contain them.

use std::collections::BTreeSet;
use std::env;
use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::LaunchError;
use crate::engine::EngineKind;

/// A required program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Program {
    Initdb,
    Postgres,
    Redis,
    Etcd,
    Nats,
}

impl Program {
    /// The programs of an engine.
    const fn of(kind: EngineKind) -> &'static [Self] {
        match kind {
            EngineKind::Memory => &[],
            EngineKind::Postgres => &[Self::Initdb, Self::Postgres],
            EngineKind::Redis => &[Self::Redis],
            EngineKind::Etcd => &[Self::Etcd],
            EngineKind::Nats => &[Self::Nats],
        }
    }

    /// The name of the program, and the Debian packages that contain it.
    const fn names(self) -> (&'static str, &'static str) {
        match self {
            Self::Initdb => ("initdb", "postgresql"),
            Self::Postgres => ("postgres", "postgresql"),
            Self::Redis => ("redis-server", "redis-server"),
            Self::Etcd => ("etcd", "etcd-server etcd-client"),
            Self::Nats => ("nats-server", "nats-server"),
        }
    }
}

/// Debian keeps each version of PostgreSQL's programs in a directory of its own, off the search path.
const POSTGRES_VERSIONS: &str = "/usr/lib/postgresql";

/// Returns the path of a program.
pub(super) fn find(program: Program) -> Result<PathBuf, LaunchError> {
    let (name, packages) = program.names();
    let path = env::var_os("PATH").unwrap_or_default();
    // Servers are often installed in directories that only root has in its `PATH`.
    let dirs =
        env::split_paths(&path).chain([PathBuf::from("/usr/sbin"), PathBuf::from("/usr/bin")]);
    let dirs: Vec<_> = match program {
        Program::Initdb | Program::Postgres => postgres_dirs().into_iter().chain(dirs).collect(),
        Program::Redis | Program::Etcd | Program::Nats => dirs.collect(),
    };

    let found = dirs
        .into_iter()
        .map(|dir| dir.join(name))
        .find(|file| file.is_file());
    found.ok_or(LaunchError::Missing(name, packages))
}

/// PostgreSQL's directories, the newest version first. `initdb` and `postgres` must have the same version, so these
/// directories come before the search path.
fn postgres_dirs() -> Vec<PathBuf> {
    let Ok(entries) = fs::read_dir(Path::new(POSTGRES_VERSIONS)) else {
        return Vec::new();
    };

    let version = |name: String| name.parse::<u32>().ok().map(|version| (version, name));
    let names = entries
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok());
    let mut versions: Vec<_> = names.filter_map(version).collect();
    versions.sort_unstable();
    versions
        .iter()
        .rev()
        .map(|(_, name)| Path::new(POSTGRES_VERSIONS).join(name).join("bin"))
        .collect()
}

/// True if a launch can turn the engine's fsync on and off. False for every NATS, because versions before 2.10 have no
/// such setting.
pub const fn obeys_fsync(kind: EngineKind) -> bool {
    matches!(
        kind,
        EngineKind::Postgres | EngineKind::Redis | EngineKind::Etcd
    )
}

/// The version that an engine's program reports, if the program is installed.
pub fn version(kind: EngineKind) -> Option<String> {
    let program = find(*Program::of(kind).last()?).ok()?;
    let output = Command::new(program)
        .arg("--version")
        .stdin(Stdio::null())
        .output()
        .ok()?;
    let printed = String::from_utf8(output.stdout).ok()?;
    printed.lines().next().map(str::to_owned)
}

/// Installs the missing programs of these engines without asking. Announces the [`Installation`] first.
pub fn ensure_installed(
    kinds: &[EngineKind],
    announce: &mut dyn FnMut(&str),
) -> Result<(), LaunchError> {
    let Some(installation) = Installation::of(kinds) else {
        return Ok(());
    };
    announce(&installation.to_string());
    installation.run()
}

/// The Debian packages that some engines need, and the commands that install them. `Display` lists both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Installation {
    programs: Vec<&'static str>,
    packages: Vec<&'static str>,
    has_sudo: bool,
}

impl Installation {
    /// Returns the installation of these engines' missing programs. Returns `None` if none is missing, and on
    /// systems other than Linux, where a launch reports the missing program instead.
    pub fn of(kinds: &[EngineKind]) -> Option<Self> {
        if cfg!(not(target_os = "linux")) {
            return None;
        }
        let programs = kinds.iter().flat_map(|kind| Program::of(*kind)).copied();
        let missing: Vec<_> = programs.filter(|program| find(*program).is_err()).collect();
        (!missing.is_empty()).then(|| Self::new(&missing, is_installed("sudo")))
    }

    fn new(missing: &[Program], has_sudo: bool) -> Self {
        let programs: BTreeSet<_> = missing.iter().map(|program| program.names().0).collect();
        let packages: BTreeSet<_> = missing
            .iter()
            .flat_map(|program| program.names().1.split(' '))
            .collect();
        Self {
            programs: programs.into_iter().collect(),
            packages: packages.into_iter().collect(),
            has_sudo,
        }
    }

    /// Runs `apt-get`, through `sudo` if available. Fails if `sudo` needs a password. The output goes to stderr.
    pub fn run(&self) -> Result<(), LaunchError> {
        let install = [
            &["install", "--yes", "--no-install-recommends"],
            self.packages.as_slice(),
        ]
        .concat();
        apt(&["update"], self.has_sudo)
            .and_then(|()| apt(&install, self.has_sudo))
            .map_err(|error| LaunchError::InstallFailed {
                cause: Box::new(error),
                command: self.command(),
            })
    }

    /// Returns the shell command that installs the packages by hand.
    pub fn command(&self) -> String {
        let apt = if self.has_sudo {
            "sudo apt-get"
        } else {
            "apt-get"
        };
        format!(
            "{apt} update && {apt} install --no-install-recommends {}",
            self.packages.join(" ")
        )
    }
}

impl fmt::Display for Installation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "Missing programs: {}", self.programs.join(", "))?;
        writeln!(
            f,
            "This command downloads their Debian packages and installs them system-wide:"
        )?;
        write!(f, "  {}", self.command())
    }
}

/// Runs `apt-get` without prompts.
fn apt(arguments: &[&str], has_sudo: bool) -> Result<(), LaunchError> {
    let mut command = if has_sudo {
        let mut sudo = Command::new("sudo");
        sudo.args([
            "--non-interactive",
            "env",
            "DEBIAN_FRONTEND=noninteractive",
            "RUNLEVEL=1",
            "apt-get",
        ]);
        sudo
    } else {
        Command::new("apt-get")
    };
    // Run level 1 keeps Debian from starting the service; only the program is needed.
    command
        .args(arguments)
        .env("DEBIAN_FRONTEND", "noninteractive")
        .env("RUNLEVEL", "1");
    command
        .stdin(Stdio::null())
        .stdout(Stdio::from(std::io::stderr()));

    let status = command
        .status()
        .map_err(|error| LaunchError::System("apt-get".to_owned(), error))?;
    if status.success() {
        return Ok(());
    }
    Err(LaunchError::CommandFailed {
        command: format!("apt-get {}", arguments.join(" ")),
        status,
        stderr: None,
    })
}

/// Returns true if `program --version` succeeds.
fn is_installed(program: &str) -> bool {
    let mut command = Command::new(program);
    command
        .arg("--version")
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null());
    command.status().is_ok_and(|status| status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_installation_lists_each_package_once_with_its_command() {
        let missing = [Program::Initdb, Program::Postgres, Program::Etcd];
        let text = Installation::new(&missing, true).to_string();
        assert!(
            text.starts_with("Missing programs: etcd, initdb, postgres\n"),
            "{text}"
        );
        let install =
            "sudo apt-get install --no-install-recommends etcd-client etcd-server postgresql";
        assert!(text.ends_with(install), "{text}");
        assert!(
            !Installation::new(&missing, false)
                .to_string()
                .contains("sudo")
        );
    }
}
