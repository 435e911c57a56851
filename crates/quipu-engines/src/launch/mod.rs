//! Starts Debian's engines as ordinary processes, on a free port of the loopback address and in their own directory.
//!
//! # Invariants
//! - Dropping a [`Launched`] ends the engine and removes its directory, also when its owner panics. If its owner is
//!   killed, Linux ends the engine and only the directory remains; on other systems the engine keeps running. **The
//!   thread that starts or restarts an engine must live as long as the engine**, because Linux watches this thread.
//! - Only processes started here are ended, by their handle.
//! - Every installation is announced first.
//!
//! PostgreSQL refuses to run as root. If this process is root, it runs as `postgres` or `nobody`.

mod commands;
mod packages;

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, UdpSocket};
use std::ops::Range;
use std::os::unix::fs::chown;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use quipu_node::KvError;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use self::commands::{Instance, User};
use crate::engine::{Engine, EngineKind};
use crate::settings::Settings;

pub use self::packages::{Installation, ensure_installed, obeys_fsync, version};

/// A running engine.
#[derive(Debug)]
pub struct Launched {
    kind: EngineKind,
    fsync: bool,
    instance: Instance,
    dir: TempDir,
    child: Child,
    _port_locks: [UdpSocket; 2],
}

/// The reason why an engine does not run.
#[derive(Debug)]
pub enum LaunchError {
    /// A program is missing. The fields are its name and the Debian packages that contain it.
    Missing(&'static str, &'static str),
    /// The in-memory engine has no program to start.
    NoProgram,
    /// A system call has failed. The text names the resource or the action.
    System(String, io::Error),
    /// There is no unprivileged account to run PostgreSQL as.
    NoAccount,
    /// A program that prepares or installs an engine has failed.
    CommandFailed {
        /// The program, possibly with its arguments.
        command: String,
        /// Its exit status.
        status: ExitStatus,
        /// Its error output, if that was captured.
        stderr: Option<String>,
    },
    /// The packages of an engine were not installed.
    InstallFailed {
        /// The failure of `apt-get`.
        cause: Box<Self>,
        /// The shell command that installs them by hand.
        command: String,
    },
    /// The engine has exited, or has not answered in time.
    NotReady {
        /// The engine.
        kind: EngineKind,
        /// True if its process has exited.
        has_exited: bool,
        /// The error of the last attempt to connect.
        error: KvError,
        /// The last lines of its output.
        log_tail: String,
    },
}

impl fmt::Display for LaunchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(program, _) if cfg!(not(target_os = "linux")) => write!(
                f,
                "{program} is missing, and Quipu installs it only on Linux; install it, for example with \
                 Homebrew, and add its directory to PATH"
            ),
            Self::Missing(program, packages) => {
                write!(
                    f,
                    "{program} is missing; install the Debian packages {packages}"
                )
            }
            Self::NoProgram => f.write_str("the memory engine is not a program"),
            Self::System(what, error) => write!(f, "{what}: {error}"),
            Self::NoAccount => f.write_str("no account `postgres` or `nobody`"),
            Self::CommandFailed {
                command,
                status,
                stderr,
            } => match stderr {
                Some(stderr) => write!(f, "{command} ended with {status}: {stderr}"),
                None => write!(f, "{command} ended with {status}"),
            },
            Self::InstallFailed { cause, command } => write!(
                f,
                "{cause}; to install the packages yourself, run: {command}"
            ),
            Self::NotReady {
                kind,
                has_exited,
                error,
                log_tail,
            } => {
                let state = if *has_exited {
                    "exited by itself"
                } else {
                    "does not answer"
                };
                write!(f, "{kind} {state}: {error}\n{log_tail}")
            }
        }
    }
}

impl std::error::Error for LaunchError {}

/// The maximum time from the start of an engine until it answers.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum time for PostgreSQL to exit after the signal to stop. It is then killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// The ports of engines. They lie below the ephemeral ones, which the system may give to any socket while an engine
/// starts or restarts.
const PORTS: Range<u16> = 30_000..32_768;

impl Launched {
    /// Starts an engine. It may not answer yet; see [`Launched::wait_until_ready`]. With `fsync` it acknowledges
    /// only durable data, as far as the engine supports this.
    pub fn start(kind: EngineKind, fsync: bool) -> Result<Self, LaunchError> {
        let dir = tempfile::Builder::new().prefix("quipu-engine-").tempdir();
        let dir =
            dir.map_err(|error| LaunchError::System("a temporary directory".to_owned(), error))?;

        let user = if kind == EngineKind::Postgres {
            User::unprivileged()?
        } else {
            None
        };
        if let Some(user) = &user {
            let changed = chown(dir.path(), Some(user.id), Some(user.group));
            changed.map_err(|error| {
                LaunchError::System(format!("a directory for {}", user.name), error)
            })?;
        }

        let (port, lock) = reserve_port()?;
        let (second_port, second_lock) = reserve_port()?;
        let instance = Instance {
            data: dir.path().join("data"),
            port,
            second_port,
            user,
        };
        for mut preparation in commands::preparations(kind, &instance)? {
            run(&mut preparation)?;
        }

        let child = spawn(kind, fsync, &instance, &dir)?;
        Ok(Self {
            kind,
            fsync,
            instance,
            dir,
            child,
            _port_locks: [lock, second_lock],
        })
    }

    /// Waits until the engine answers, and returns a client.
    pub async fn wait_until_ready(&mut self, settings: &Settings) -> Result<Engine, LaunchError> {
        let give_up_at = tokio::time::Instant::now() + START_TIMEOUT;
        loop {
            match Engine::connect(&self.url(), settings).await {
                Ok(engine) => return Ok(engine),
                Err(error) => {
                    self.check_starting(&error, tokio::time::Instant::now() >= give_up_at)?;
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// The URL of the engine, such as `redis://127.0.0.1:30001`.
    pub fn url(&self) -> String {
        self.url_at(self.address())
    }

    /// The URL with another address, such as that of a proxy.
    pub fn url_at(&self, address: SocketAddr) -> String {
        match self.kind {
            EngineKind::Postgres => format!("postgres://{}@{address}/postgres", commands::ROLE),
            other => format!("{other}://{address}"),
        }
    }

    /// The address of the engine.
    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.instance.port).into()
    }

    /// The engine's kind.
    pub const fn kind(&self) -> EngineKind {
        self.kind
    }

    /// Kills the engine and starts it again on the same data and port.
    pub fn restart(&mut self) -> Result<(), LaunchError> {
        self.kill();
        self.child = spawn(self.kind, self.fsync, &self.instance, &self.dir)?;
        Ok(())
    }

    /// Kills the engine and waits for it. PostgreSQL has several processes, so it first gets `SIGQUIT`, which stops
    /// them all at once and leaves its data as a crash does.
    fn kill(&mut self) {
        // The id of a reaped process may belong to another one by now.
        if self.has_exited() {
            return;
        }

        // Each of these fails only if the process has already ended.
        if self.kind == EngineKind::Postgres {
            let _ = kill_process(Pid::from_child(&self.child), Signal::QUIT);
            if wait_for_exit(&mut self.child, STOP_TIMEOUT) {
                return;
            }
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Returns true if the engine's process has ended, and reaps it.
    fn has_exited(&mut self) -> bool {
        self.child.try_wait().is_ok_and(|status| status.is_some())
    }

    /// Fails if the engine has exited, or if the time is up. `error` is the error of the last attempt to connect.
    fn check_starting(&mut self, error: &KvError, time_is_up: bool) -> Result<(), LaunchError> {
        let has_exited = self.has_exited();
        if !has_exited && !time_is_up {
            return Ok(());
        }
        Err(LaunchError::NotReady {
            kind: self.kind,
            has_exited,
            error: error.clone(),
            log_tail: self.log_tail(),
        })
    }

    /// Returns the last ten lines of the engine's output.
    fn log_tail(&self) -> String {
        let printed = fs::read(self.dir.path().join(LOG)).unwrap_or_default();
        let printed = String::from_utf8_lossy(&printed);
        let lines: Vec<_> = printed.lines().collect();
        lines[lines.len().saturating_sub(10)..].join("\n")
    }
}

impl Drop for Launched {
    fn drop(&mut self) {
        self.kill();
    }
}

/// The file for the engine's output, beside its data.
const LOG: &str = "printed";

/// Starts the engine's server, with its output appended to [`LOG`].
fn spawn(
    kind: EngineKind,
    fsync: bool,
    instance: &Instance,
    dir: &TempDir,
) -> Result<Child, LaunchError> {
    let system = |error| LaunchError::System(format!("start {kind}"), error);
    let log = File::options()
        .create(true)
        .append(true)
        .open(dir.path().join(LOG))
        .map_err(system)?;
    let mut command = commands::serve(kind, fsync, instance)?;
    command
        .stdin(Stdio::null())
        .stdout(log.try_clone().map_err(system)?)
        .stderr(log);
    command.spawn().map_err(system)
}

/// Runs a program to its end. Fails with its error output unless it succeeds.
fn run(command: &mut Command) -> Result<(), LaunchError> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| LaunchError::System(program.clone(), error))?;
    if output.status.success() {
        return Ok(());
    }
    let printed = String::from_utf8_lossy(&output.stderr);
    Err(LaunchError::CommandFailed {
        command: program,
        status: output.status,
        stderr: Some(printed.trim().to_owned()),
    })
}

/// Returns a free port and its lock: a UDP socket with the same number, which only one process can have.
fn reserve_port() -> Result<(u16, UdpSocket), LaunchError> {
    let reserve = |port| {
        let lock = UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
        TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok()?;
        Some((port, lock))
    };

    PORTS.into_iter().find_map(reserve).ok_or_else(|| {
        LaunchError::System("a free port".to_owned(), io::ErrorKind::AddrInUse.into())
    })
}

/// Waits up to `duration` for a process. Returns true if it has exited.
#[expect(
    clippy::disallowed_methods,
    reason = "a process is waited for in real time"
)]
fn wait_for_exit(child: &mut Child, duration: Duration) -> bool {
    let give_up_at = Instant::now() + duration;
    while Instant::now() < give_up_at {
        match child.try_wait() {
            Ok(None) => std::thread::sleep(Duration::from_millis(10)),
            Ok(Some(_)) => return true,
            Err(_) => return false,
        }
    }
    false
}
