//! The command lines of the engines.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::LaunchError;
use super::packages::{Program, find};
use crate::engine::EngineKind;

/// The directory, ports and account of an engine.
#[derive(Debug)]
pub(super) struct Instance {
    pub(super) data: PathBuf,
    pub(super) port: u16,
    /// The port on which etcd listens for peers, although it has none here.
    pub(super) second_port: u16,
    /// The account to run as, if it differs from the current one.
    pub(super) user: Option<User>,
}

/// An account of the system.
#[derive(Debug)]
pub(super) struct User {
    pub(super) name: &'static str,
    pub(super) id: u32,
    pub(super) group: u32,
}

/// The role that clients of PostgreSQL use.
pub(super) const ROLE: &str = "quipu";

impl User {
    /// Returns an account for an engine that must not run as root, or `None` if this process is not root.
    pub(super) fn unprivileged() -> Result<Option<Self>, LaunchError> {
        if !rustix::process::geteuid().is_root() {
            return Ok(None);
        }

        let accounts = std::fs::read_to_string("/etc/passwd");
        let accounts =
            accounts.map_err(|error| LaunchError::System("the accounts".to_owned(), error))?;
        let found = ["postgres", "nobody"]
            .into_iter()
            .find_map(|name| Self::find(&accounts, name));
        found.map(Some).ok_or(LaunchError::NoAccount)
    }

    /// Looks up an account in the text of `/etc/passwd`.
    fn find(accounts: &str, name: &'static str) -> Option<Self> {
        let fields = accounts
            .lines()
            .map(|line| line.split(':').collect::<Vec<_>>());
        let account = fields
            .into_iter()
            .find(|fields| fields.first() == Some(&name))?;
        Some(Self {
            name,
            id: account.get(2)?.parse().ok()?,
            group: account.get(3)?.parse().ok()?,
        })
    }
}

/// Commands that must finish before an engine can serve.
pub(super) fn preparations(
    kind: EngineKind,
    instance: &Instance,
) -> Result<Vec<Command>, LaunchError> {
    if kind != EngineKind::Postgres {
        return Ok(Vec::new());
    }
    let mut initdb = as_user(instance, &find(Program::Initdb)?);
    initdb.arg("--pgdata").arg(&instance.data);
    initdb.args([
        "--username",
        ROLE,
        "--auth",
        "trust",
        "--no-sync",
        "--encoding",
        "UTF8",
        "--locale",
        "C",
    ]);
    Ok(vec![initdb])
}

/// Returns the command that runs the engine's server. For Redis, it also creates the data directory. NATS
/// ignores `fsync`.
pub(super) fn serve(
    kind: EngineKind,
    fsync: bool,
    instance: &Instance,
) -> Result<Command, LaunchError> {
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let port = instance.port.to_string();
    match kind {
        EngineKind::Memory => Err(LaunchError::NoProgram),
        EngineKind::Postgres => {
            let mut command = as_user(instance, &find(Program::Postgres)?);
            command.arg("-D").arg(&instance.data).args(["-p", &port]);
            for setting in [
                "listen_addresses=127.0.0.1",
                "unix_socket_directories=",
                "max_connections=300",
            ] {
                command.args(["-c", setting]);
            }
            if !fsync {
                command.args(["-c", "fsync=off", "-c", "full_page_writes=off"]);
            }
            Ok(command)
        }
        EngineKind::Redis => {
            let mut command = as_user(instance, &find(Program::Redis)?);
            create_dir(&instance.data)?;
            command.args([
                "--port",
                &port,
                "--bind",
                "127.0.0.1",
                "--save",
                "",
                "--appendonly",
                "yes",
            ]);
            command
                .args(["--appendfsync", if fsync { "always" } else { "no" }])
                .arg("--dir")
                .arg(&instance.data);
            Ok(command)
        }
        EngineKind::Etcd => {
            let mut command = as_user(instance, &find(Program::Etcd)?);
            let clients = url(instance.port);
            let peers = url(instance.second_port);
            command.arg("--data-dir").arg(&instance.data);
            command.args([
                "--listen-client-urls",
                &clients,
                "--advertise-client-urls",
                &clients,
            ]);
            command.args([
                "--listen-peer-urls",
                &peers,
                "--initial-advertise-peer-urls",
                &peers,
            ]);
            command.args(["--initial-cluster", &format!("default={peers}")]);
            if !fsync {
                command.arg("--unsafe-no-fsync");
            }
            Ok(command)
        }
        EngineKind::Nats => {
            let mut command = as_user(instance, &find(Program::Nats)?);
            command.args([
                "--addr",
                "127.0.0.1",
                "--port",
                &port,
                "--jetstream",
                "--store_dir",
            ]);
            command.arg(&instance.data);
            Ok(command)
        }
    }
}

fn create_dir(dir: &Path) -> Result<(), LaunchError> {
    std::fs::create_dir_all(dir)
        .map_err(|error| LaunchError::System(format!("make {}", dir.display()), error))
}

/// Returns a command that runs a program under the instance's account. The kernel kills the process when the thread
/// that started it ends.
#[cfg(target_os = "linux")]
fn as_user(instance: &Instance, program: &Path) -> Command {
    let mut command = Command::new("setpriv");
    command.args(["--pdeathsig", "KILL"]);
    if let Some(User { id, group, .. }) = instance.user {
        command.args([
            "--reuid",
            &id.to_string(),
            "--regid",
            &group.to_string(),
            "--clear-groups",
        ]);
        // The account may have no access to the current directory.
        command.current_dir("/");
    }
    command.arg("--").arg(program);
    command
}

/// Returns a command that runs a program under the instance's account. Without Linux's `setpriv`, the process
/// outlives a parent that is killed.
#[cfg(not(target_os = "linux"))]
fn as_user(instance: &Instance, program: &Path) -> Command {
    use std::os::unix::process::CommandExt;

    let mut command = Command::new(program);
    if let Some(User { id, group, .. }) = instance.user {
        // The account may have no access to the current directory.
        command.uid(id).gid(group).current_dir("/");
    }
    command
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_account_is_found_by_its_whole_name() {
        let accounts = "root:x:0:0:root:/:/bin/sh\npostgres2:x:7:7::/:\npostgres:x:101:104:,,,:/var:/bin/bash\n";
        let user = User::find(accounts, "postgres").unwrap();
        assert_eq!((user.id, user.group), (101, 104));
        assert!(User::find(accounts, "nobody").is_none());
    }
}
