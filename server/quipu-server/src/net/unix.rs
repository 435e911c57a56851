//! The Unix socket for clients on this machine.

use std::fs::{self, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};

use tokio::net::{UnixListener, UnixStream};
use tokio::time::sleep;

use crate::config::network::UnixSocket;
use crate::tasks::TICK;

/// The number of connections that can wait to be accepted.
pub(crate) const BACKLOG: u32 = 1024;

/// A listening Unix socket. Its file is removed with it.
pub(crate) struct SocketFile {
    listener: UnixListener,
    path: PathBuf,
}

impl SocketFile {
    /// Creates the socket. It has its permissions before the first client can connect.
    pub(crate) async fn bind(UnixSocket { path, mode }: &UnixSocket) -> io::Result<Self> {
        remove_stale(path).await?;

        let socket = tokio::net::UnixSocket::new_stream()?;
        socket.bind(path)?;
        if let Some(mode) = mode {
            fs::set_permissions(path, Permissions::from_mode(*mode))?;
        }

        Ok(Self {
            listener: socket.listen(BACKLOG)?,
            path: path.clone(),
        })
    }

    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) async fn accept(&self) -> UnixStream {
        loop {
            match self.listener.accept().await {
                Ok((socket, _)) => return socket,
                // The process is out of file descriptors. Some will soon be free again.
                Err(_) => sleep(TICK).await,
            }
        }
    }
}

impl Drop for SocketFile {
    fn drop(&mut self) {
        // The next start replaces a file that stays.
        let _ = fs::remove_file(&self.path);
    }
}

/// Removes the socket of a killed server. Fails if the path is another kind of file, or a server listens.
async fn remove_stale(path: &Path) -> io::Result<()> {
    let Ok(file) = fs::symlink_metadata(path) else {
        return Ok(());
    };
    if !file.file_type().is_socket() {
        return Err(io::Error::other(
            "the file exists and is not a socket: choose another --unixsocket",
        ));
    }

    match UnixStream::connect(path).await {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => fs::remove_file(path),
        Err(error) => Err(error),
        Ok(_) => Err(io::Error::other(
            "another server listens on it: choose another --unixsocket",
        )),
    }
}
