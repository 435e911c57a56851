//! The connections of the port for metrics and probes. It answers when applications have used up all other connections.

use std::cell::RefCell;
use std::net::SocketAddr;
use std::os::fd::{AsFd, OwnedFd};

use futures_util::FutureExt;
use rustix::io::Errno;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::yield_now;
use tokio::time::sleep;

use crate::net::limits::SPARE_FILES;
use crate::tasks::TICK;

/// File descriptors that are held only to be closed when the process has no other one for a probe.
pub(super) struct SpareFiles(RefCell<Vec<OwnedFd>>);

impl SpareFiles {
    pub(super) const fn new() -> Self {
        Self(RefCell::new(Vec::new()))
    }

    /// Takes free descriptors until there are enough. Call it as soon as a connection has closed, before a client can.
    pub(super) fn refill(&self, listener: &TcpListener) {
        let mut files = self.0.borrow_mut();
        while files.len() < SPARE_FILES
            && let Ok(file) = listener.as_fd().try_clone_to_owned()
        {
            files.push(file);
        }
    }

    /// Waits for the next connection, and gives it a spare descriptor if the process has no other.
    pub(super) async fn accept(&self, listener: &TcpListener) -> (TcpStream, SocketAddr) {
        // A connection that the previous one has displaced closes now.
        yield_now().await;
        loop {
            self.refill(listener);
            let error = match listener.accept().await {
                Ok(connection) => return connection,
                Err(error) => Errno::from_io_error(&error),
            };

            if matches!(error, Some(Errno::MFILE | Errno::NFILE)) {
                self.0.borrow_mut().pop();
                // Linux reports the shortage even if no connection waits. Then the descriptor must not stay free.
                if let Some(Ok(connection)) = listener.accept().now_or_never() {
                    return connection;
                }
                self.refill(listener);
            }
            sleep(TICK).await;
        }
    }
}
