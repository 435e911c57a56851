//! Starts Debian's engines as ordinary processes, on a free port of the loopback address and in their own folder.
//!
//! # Invariants
//! - Dropping a [`Launched`] ends the engine and removes its folder, also when its owner panics. If its owner is
//!   killed, the kernel ends the engine and only the folder remains. **The thread that starts or restarts an engine
//!   must live as long as the engine**, because the kernel watches this thread.
//! - Only processes started here are ended, by their handle.
//! - Every installation is announced first.
//!
//! PostgreSQL refuses to run as an administrator. It then runs as `postgres` or `nobody`.

mod commands;
mod packages;

use std::fmt;
use std::fs::{self, File};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::os::unix::fs::chown;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use quipu_node::KvError;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use self::commands::{Place, User};
use crate::engine::{Engine, EngineKind};
use crate::settings::Settings;

pub use self::packages::{Installation, ensure_installed, obeys_fsync, version};

/// A running engine.
#[derive(Debug)]
pub struct Launched {
    kind: EngineKind,
    fsync: bool,
    place: Place,
    folder: TempDir,
    child: Child,
}

/// The reason why an engine does not run.
#[derive(Debug)]
pub enum LaunchError {
    /// A program is missing. The second text names the Debian packages that contain it.
    Missing(&'static str, &'static str),
    /// The engine is not a program but memory.
    NoProgram,
    /// The system refused something.
    System(String, io::Error),
    /// A program ended unexpectedly or failed, with its output.
    Failed(String),
}

impl fmt::Display for LaunchError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Missing(program, _) if cfg!(not(target_os = "linux")) => write!(
                f,
                "{program} is missing, and Quipu installs it only on Linux; install it, for example with \
                 Homebrew, and add its folder to PATH"
            ),
            Self::Missing(program, packages) => {
                write!(
                    f,
                    "{program} is missing; install the Debian packages {packages}"
                )
            }
            Self::NoProgram => f.write_str("the memory engine is not a program"),
            Self::System(what, error) => write!(f, "{what}: {error}"),
            Self::Failed(what) => f.write_str(what),
        }
    }
}

impl std::error::Error for LaunchError {}

/// The longest time for an engine to answer, and to end.
const ANSWERS_WITHIN: Duration = Duration::from_secs(30);
const ENDS_WITHIN: Duration = Duration::from_secs(10);

impl Launched {
    /// Starts an engine. It may not answer yet; see [`Launched::ready`]. With `fsync` it acknowledges only durable
    /// data, as far as the engine supports this.
    pub fn start(kind: EngineKind, fsync: bool) -> Result<Self, LaunchError> {
        let folder = tempfile::Builder::new().prefix("quipu-engine-").tempdir();
        let folder = folder
            .map_err(|error| LaunchError::System("a temporary directory".to_owned(), error))?;
        let user = if kind == EngineKind::Postgres {
            User::who_may_serve()?
        } else {
            None
        };
        if let Some(user) = &user {
            let handed_over = chown(folder.path(), Some(user.id), Some(user.group));
            handed_over.map_err(|error| {
                LaunchError::System(format!("a directory for {}", user.name), error)
            })?;
        }
        let place = Place {
            data: folder.path().join("data"),
            port: free_port()?,
            second_port: free_port()?,
            user,
        };
        for mut preparation in commands::preparations(kind, &place)? {
            run(&mut preparation)?;
        }
        let child = spawn(kind, fsync, &place, &folder)?;
        Ok(Self {
            kind,
            fsync,
            place,
            folder,
            child,
        })
    }

    /// Waits until the engine answers, and returns a client.
    pub async fn ready(&mut self, settings: &Settings) -> Result<Engine, LaunchError> {
        let give_up = tokio::time::Instant::now() + ANSWERS_WITHIN;
        loop {
            match Engine::connect(&self.url(), settings).await {
                Ok(engine) => return Ok(engine),
                Err(error) => {
                    self.still_starting(&error, tokio::time::Instant::now() >= give_up)?;
                }
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// The URL of the engine, such as `redis://127.0.0.1:40001`.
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
        (Ipv4Addr::LOCALHOST, self.place.port).into()
    }

    /// The engine's kind.
    pub const fn kind(&self) -> EngineKind {
        self.kind
    }

    /// Kills the engine and starts it again on the same data and port.
    pub fn restart(&mut self) -> Result<(), LaunchError> {
        self.end();
        self.child = spawn(self.kind, self.fsync, &self.place, &self.folder)?;
        Ok(())
    }

    /// Kills the process where possible. PostgreSQL has many processes, which are told to stop at once; this leaves
    /// its data as a crash does.
    fn end(&mut self) {
        // Each of these fails only if the process has already ended.
        if self.kind == EngineKind::Postgres {
            let _ = kill_process(Pid::from_child(&self.child), Signal::QUIT);
            if ended_within(&mut self.child, ENDS_WITHIN) {
                return;
            }
        }
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    fn still_starting(&mut self, error: &KvError, time_is_up: bool) -> Result<(), LaunchError> {
        let ended = self.child.try_wait().is_ok_and(|status| status.is_some());
        if !ended && !time_is_up {
            return Ok(());
        }
        let how = if ended {
            "exited by itself"
        } else {
            "does not answer"
        };
        Err(LaunchError::Failed(format!(
            "{} {how}: {error}\n{}",
            self.kind,
            self.last_words()
        )))
    }

    /// The end of the engine's output.
    fn last_words(&self) -> String {
        let printed = fs::read(self.folder.path().join(LOG)).unwrap_or_default();
        let printed = String::from_utf8_lossy(&printed);
        let lines: Vec<_> = printed.lines().collect();
        lines[lines.len().saturating_sub(10)..].join("\n")
    }
}

impl Drop for Launched {
    fn drop(&mut self) {
        self.end();
    }
}

/// The file for the engine's output, beside its data.
const LOG: &str = "printed";

fn spawn(
    kind: EngineKind,
    fsync: bool,
    place: &Place,
    folder: &TempDir,
) -> Result<Child, LaunchError> {
    let system = |error| LaunchError::System(format!("start {kind}"), error);
    let log = File::options()
        .create(true)
        .append(true)
        .open(folder.path().join(LOG))
        .map_err(system)?;
    let mut command = commands::serve(kind, fsync, place)?;
    command
        .stdin(Stdio::null())
        .stdout(log.try_clone().map_err(system)?)
        .stderr(log);
    command.spawn().map_err(system)
}

/// Runs a program to its end.
fn run(command: &mut Command) -> Result<(), LaunchError> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output();
    let output = output.map_err(|error| LaunchError::System(program.clone(), error))?;
    if output.status.success() {
        return Ok(());
    }
    let printed = String::from_utf8_lossy(&output.stderr);
    Err(LaunchError::Failed(format!(
        "{program} ended with {}: {}",
        output.status,
        printed.trim()
    )))
}

/// A free port. If another process takes it before the engine does, the engine reports this and ends.
fn free_port() -> Result<u16, LaunchError> {
    let bound =
        TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).and_then(|listener| listener.local_addr());
    bound
        .map(|address| address.port())
        .map_err(|error| LaunchError::System("a free port".to_owned(), error))
}

#[expect(
    clippy::disallowed_methods,
    reason = "a process is waited for in real time"
)]
fn ended_within(child: &mut Child, span: Duration) -> bool {
    let give_up = Instant::now() + span;
    while Instant::now() < give_up {
        match child.try_wait() {
            Ok(None) => std::thread::sleep(Duration::from_millis(10)),
            Ok(Some(_)) => return true,
            Err(_) => return false,
        }
    }
    false
}
