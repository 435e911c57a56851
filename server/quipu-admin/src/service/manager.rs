//! The contact with a service manager: the file with the process id, and the notification of systemd.

use std::cell::Cell;
#[cfg(target_os = "linux")]
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs, io, process};

use quipu_server::{Level, ServiceConfig};

use super::messages::Messages;

/// The time that systemd gives a start after each sign of progress. It covers the work after the last read of a load.
const PATIENCE: Duration = Duration::from_mins(5);

/// The pid file and the notification of systemd. Dropping this removes the pid file.
pub(super) struct Manager {
    pidfile: Option<PathBuf>,
    notifies_systemd: bool,
    /// True once this process has written the pid file. A failed start must not remove the pid file of a running
    /// server.
    has_pidfile: Cell<bool>,
}

impl Manager {
    pub(super) fn new(config: &ServiceConfig) -> Self {
        Self {
            pidfile: config.pid_file.clone(),
            notifies_systemd: config.notifies_systemd,
            has_pidfile: Cell::new(false),
        }
    }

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
            && let Err(error) = notify_systemd("READY=1\n")
        {
            messages.write(Level::Warning, &format!("cannot notify systemd: {error}"));
        }
    }
}

impl Drop for Manager {
    fn drop(&mut self) {
        if let Some(path) = &self.pidfile
            && self.has_pidfile.get()
        {
            // If this fails, the next start overwrites the file.
            let _ = fs::remove_file(path);
        }
    }
}

/// Extends systemd's timeout for a start that advances, and is about to wait for `pause`.
pub(super) fn extend_timeout(pause: Duration) {
    let micros = pause.saturating_add(PATIENCE).as_micros();
    // The report of readiness logs a socket that does not work.
    let _ = notify_systemd(&format!("EXTEND_TIMEOUT_USEC={micros}\n"));
}

/// Sends a message to `$NOTIFY_SOCKET`. Does nothing if that is not set.
fn notify_systemd(message: &str) -> io::Result<()> {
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
    sender.send_to_addr(message.as_bytes(), &address?).map(drop)
}
