//! The server as a service: the file with its process id, and the notification of systemd.

use std::cell::Cell;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::{env, fs, io, process};

use clap::Args;
use quipu_server::Level;

use super::help::SERVICE;
use super::messages::Messages;
use super::values::{InvalidValue, OrEmpty, first, resolve, value};

#[derive(Args, Clone, Debug)]
pub(super) struct ServiceFlags {
    /// File that holds the process id while the server runs [default: none]
    #[arg(long, value_name = "FILE", env = "QUIPU_PIDFILE", help_heading = SERVICE)]
    pidfile: Option<OrEmpty<PathBuf>>,
    /// Tell systemd when the server is ready, for units with Type=notify: systemd, auto, no [default: no]
    #[arg(long, value_name = "MANAGER", env = "QUIPU_SUPERVISED", help_heading = SERVICE)]
    supervised: Option<OrEmpty<Supervised>>,
}

impl ServiceFlags {
    /// Returns these settings, with the missing ones taken from `other`.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            pidfile: first(self.pidfile, other.pidfile),
            supervised: first(self.supervised, other.supervised),
        }
    }

    pub(super) fn resolve_paths(&mut self, dir: &Path) {
        resolve(&mut self.pidfile, dir);
    }

    pub(super) fn into_service(self) -> Service {
        let notifies_systemd = value(self.supervised).is_some_and(|supervised| supervised.0);
        Service {
            pidfile: value(self.pidfile),
            notifies_systemd,
            has_pidfile: Cell::new(false),
        }
    }
}

/// The value of `supervised`: true if systemd is notified.
#[derive(Clone, Copy, Debug)]
struct Supervised(bool);

impl FromStr for Supervised {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match &*text.to_ascii_lowercase() {
            "systemd" | "auto" => Ok(Self(true)),
            "no" => Ok(Self(false)),
            _ => Err(InvalidValue::Supervised),
        }
    }
}

/// The permissions of a file.
#[derive(Clone, Copy, Debug)]
pub(super) struct Permissions(pub(super) u32);

impl FromStr for Permissions {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let mode = u32::from_str_radix(text, 8)
            .ok()
            .filter(|mode| *mode <= 0o777);
        mode.map(Self).ok_or(InvalidValue::Permissions)
    }
}

/// The pid file and the notification of systemd. Dropping this removes the pid file.
pub(super) struct Service {
    pidfile: Option<PathBuf>,
    notifies_systemd: bool,
    /// True once this process has written the pid file. A failed start must not remove the pid file of a running
    /// server.
    has_pidfile: Cell<bool>,
}

impl Service {
    /// Writes the pid file and notifies systemd. As in Redis, a failure is only logged.
    pub(super) fn report_ready(&self, messages: &Messages) {
        if let Some(path) = &self.pidfile {
            match fs::write(path, format!("{}\n", process::id())) {
                Ok(()) => self.has_pidfile.set(true),
                Err(error) => messages.write(
                    Level::Warning,
                    &format!("cannot write the pidfile `{}`: {error}", path.display()),
                ),
            }
        }
        if self.notifies_systemd
            && let Err(error) = notify_systemd()
        {
            messages.write(Level::Warning, &format!("cannot notify systemd: {error}"));
        }
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        if let Some(path) = &self.pidfile
            && self.has_pidfile.get()
        {
            // If this fails, the next start overwrites the file.
            let _ = fs::remove_file(path);
        }
    }
}

/// Sends `READY=1` to `$NOTIFY_SOCKET`. Does nothing if that is not set.
fn notify_systemd() -> io::Result<()> {
    let Some(socket) = env::var_os("NOTIFY_SOCKET") else {
        return Ok(());
    };
    let address = match socket.as_bytes().strip_prefix(b"@") {
        #[cfg(target_os = "linux")]
        Some(name) => SocketAddr::from_abstract_name(name),
        #[cfg(not(target_os = "linux"))]
        Some(_) => Err(io::Error::other(
            "NOTIFY_SOCKET names an abstract socket, which only Linux has",
        )),
        None => SocketAddr::from_pathname(&socket),
    };

    let sender = UnixDatagram::unbound()?;
    sender.set_nonblocking(true)?;
    sender.send_to_addr(b"READY=1\n", &address?).map(drop)
}
