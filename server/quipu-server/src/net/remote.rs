//! The blocking client of a Redis-compatible server, for the command line and for migrations.

use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::Duration;

use quipu_rdb::{Error, Input};
use quipu_store::Reply;
use rustix::net::sockopt::{Timeout, set_socket_timeout};
use tokio_rustls::rustls::{ClientConfig, ClientConnection, StreamOwned};

use super::error::TlsError;
use super::remote_error::TLS_REQUIRED;
use super::resp::{NO_PASSWORD_CONFIGURED, write_command};
use super::tls::{name_of, redis_config};
use crate::config::network::Tls;
use crate::config::url::Location;

/// The timeout of a connection attempt, and of each step of the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// The timeout of a reply. A command for the home fails after 10 seconds.
const REPLY_TIMEOUT: Duration = Duration::from_secs(30);

/// The time after which a silent server is tested with a new connection, and the timeout of that test.
const PROBE_TIMEOUT: Duration = Duration::from_secs(15);

/// The size of the buffer for commands.
const BUFFER: usize = 256 << 10;

/// The maximum depth of a reply.
const MAX_DEPTH: usize = 32;

/// The first byte of an alert in TLS.
const ALERT: u8 = 0x15;

/// A server, with everything that is needed to log in there.
#[derive(Clone)]
pub struct Remote {
    location: Location,
    tls: Option<Arc<ClientConfig>>,
    user: String,
    password: String,
}

impl Remote {
    /// Describes a server without TLS and without a password.
    pub const fn new(location: Location) -> Self {
        Self {
            location,
            tls: None,
            user: String::new(),
            password: String::new(),
        }
    }

    /// Sets the login. An empty user is the default one, and an empty password means no login.
    #[must_use]
    pub fn with_login(self, user: &str, password: &str) -> Self {
        Self {
            user: user.to_owned(),
            password: password.to_owned(),
            ..self
        }
    }

    /// Uses TLS with these authorities, or else the system's, and with this certificate if there is one.
    ///
    /// # Errors
    /// The reason for which a file cannot be used.
    pub fn with_tls(self, tls: &Tls) -> Result<Self, TlsError> {
        Ok(Self {
            tls: Some(Arc::new(redis_config(tls)?)),
            ..self
        })
    }

    /// Connects and logs in.
    ///
    /// # Errors
    /// The error of the connection, or the server's error reply with the kind [`ErrorKind::Other`].
    pub fn open(&self) -> io::Result<RemoteConnection> {
        let mut connection = RemoteConnection::new(self.connect()?);
        connection.set_timeout(REPLY_TIMEOUT)?;

        if let Some(login) = self.login()
            && let Err(error) = connection.call(&login)
            // A server without a password accepts all other commands.
            && !error.to_string().starts_with(NO_PASSWORD_CONFIGURED)
        {
            return Err(error);
        }
        Ok(connection)
    }

    /// Returns the command that logs in, if there is a password.
    pub(crate) fn login(&self) -> Option<Vec<&str>> {
        if self.password.is_empty() {
            return None;
        }
        let args = ["AUTH", &self.user, &self.password];
        Some(args.into_iter().filter(|arg| !arg.is_empty()).collect())
    }

    /// Connects, and completes the TLS handshake if TLS is configured. Does not log in.
    pub(crate) fn connect(&self) -> io::Result<BlockingStream> {
        let mut stream = self.connect_plain()?;
        stream.set_timeouts(CONNECT_TIMEOUT, CONNECT_TIMEOUT)?;
        let Some(config) = &self.tls else {
            return Ok(stream);
        };

        let name = name_of(&self.location.to_string());
        let mut session =
            ClientConnection::new(Arc::clone(config), name).map_err(io::Error::other)?;
        while session.is_handshaking() {
            session.complete_io(&mut stream).map_err(|error| {
                if is_timeout(&error) {
                    io::Error::new(ErrorKind::TimedOut, "the TLS handshake has timed out")
                } else {
                    error
                }
            })?;
        }

        let encrypted = StreamOwned::new(session, stream);
        Ok(BlockingStream::Tls(Box::new(encrypted)))
    }

    fn connect_plain(&self) -> io::Result<BlockingStream> {
        let address = match &self.location {
            Location::Tcp(address) => address,
            Location::Unix(path) => return UnixStream::connect(path).map(BlockingStream::Unix),
        };

        let mut last_error = io::Error::new(ErrorKind::NotFound, "the host name does not resolve");
        for address in address.to_socket_addrs()? {
            match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
                Ok(stream) => {
                    stream.set_nodelay(true)?;
                    return Ok(BlockingStream::Tcp(stream));
                }
                Err(error) => last_error = error,
            }
        }
        Err(last_error)
    }

    /// Succeeds if the server sends anything on a new connection.
    fn probe(&self) -> io::Result<()> {
        let mut probe = self.connect_plain()?;
        probe.set_timeouts(PROBE_TIMEOUT, PROBE_TIMEOUT)?;
        probe.write_all(b"PING\r\n")?;
        probe.read_exact(&mut [0])
    }
}

/// A connected socket. Written bytes may wait in it until it is flushed.
pub(crate) enum BlockingStream {
    Tcp(TcpStream),
    Unix(UnixStream),
    Tls(Box<StreamOwned<ClientConnection, Self>>),
}

/// A source and sink of bytes.
trait Duplex: Read + Write {}

impl<T: Read + Write> Duplex for T {}

impl BlockingStream {
    pub(crate) fn set_timeouts(&self, read: Duration, write: Duration) -> io::Result<()> {
        set_socket_timeout(self, Timeout::Recv, Some(read))?;
        Ok(set_socket_timeout(self, Timeout::Send, Some(write))?)
    }

    fn inner(&mut self) -> &mut dyn Duplex {
        match self {
            Self::Tcp(stream) => stream,
            Self::Unix(stream) => stream,
            Self::Tls(stream) => stream,
        }
    }
}

impl AsFd for BlockingStream {
    fn as_fd(&self) -> BorrowedFd<'_> {
        match self {
            Self::Tcp(stream) => stream.as_fd(),
            Self::Unix(stream) => stream.as_fd(),
            Self::Tls(stream) => stream.sock.as_fd(),
        }
    }
}

impl Read for BlockingStream {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.inner().read(bytes)
    }
}

impl Write for BlockingStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.inner().write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner().flush()
    }
}

/// A connection to a server. It can send many commands before the first reply arrives.
pub struct RemoteConnection(Input<Buffered>);

impl RemoteConnection {
    /// Wraps a stream. Its timeouts stay as they are.
    pub(crate) fn new(stream: BlockingStream) -> Self {
        let probed = Probed {
            stream,
            server: None,
        };
        Self(Input::new(Buffered(BufWriter::with_capacity(
            BUFFER, probed,
        ))))
    }

    /// Limits the time for which the server may be silent.
    ///
    /// # Errors
    /// The error of the socket.
    pub fn set_timeout(&mut self, timeout: Duration) -> io::Result<()> {
        let probed = self.0.source().0.get_ref();
        probed.stream.set_timeouts(timeout, timeout)
    }

    /// Makes later calls wait for a reply as long as `server` answers on a new connection. A server with a full disk is
    /// alive, but can delay its replies indefinitely.
    ///
    /// # Errors
    /// The error of the socket.
    pub fn wait_while_alive(&mut self, server: &Remote) -> io::Result<()> {
        self.0.source().0.get_mut().server = Some(server.clone());
        self.set_timeout(PROBE_TIMEOUT)
    }

    /// Sends a command, and returns the strings and integers of its reply as a flat list. Nulls are left out.
    ///
    /// # Errors
    /// The error of the connection, or an error reply with the kind [`ErrorKind::Other`].
    pub fn call(&mut self, args: &[&str]) -> io::Result<Vec<String>> {
        self.send(&args.iter().map(|arg| arg.as_bytes()).collect::<Vec<_>>())?;
        let mut texts = Vec::new();
        flatten(self.receive()?, &mut texts).map(|()| texts)
    }

    /// Buffers a command. [`Self::receive`] flushes it.
    pub(crate) fn send(&mut self, args: &[&[u8]]) -> io::Result<()> {
        write_command(&mut self.0.source().0, args)
    }

    /// Sends the buffered commands, and reads the next reply.
    pub(crate) fn receive(&mut self) -> io::Result<Reply> {
        self.0.source().0.flush()?;

        // A TLS alert has no line ending, so reading a line would wait for ever.
        if self.0.starts_with(&[ALERT]).map_err(to_io_error)? {
            return Err(io::Error::new(ErrorKind::InvalidData, TLS_REQUIRED));
        }
        self.read(MAX_DEPTH)
    }

    /// Reads a reply with at most `depth` levels of arrays.
    fn read(&mut self, depth: usize) -> io::Result<Reply> {
        let unreadable = || {
            io::Error::new(
                ErrorKind::InvalidData,
                "the reply is not in the Redis protocol",
            )
        };

        let line = self
            .0
            .line()
            .map_err(to_io_error)?
            .ok_or(ErrorKind::UnexpectedEof)?;
        let (&mark, text) = line.split_first().ok_or_else(unreadable)?;
        let text = String::from_utf8_lossy(text).into_owned();

        Ok(match (mark, text.parse::<u32>()) {
            (b'-', _) => Reply::Error(text),
            (b'+', _) => Reply::Status(text),
            (b':', _) => Reply::Integer(text.parse().map_err(|_| unreadable())?),
            (b'$', Ok(length)) => {
                let length = length as usize;
                Reply::Bulk(self.0.take(length + 2).map_err(to_io_error)?[..length].to_vec())
            }
            (b'*', Ok(length)) if depth > 0 => Reply::Array(
                (0..length)
                    .map(|_| self.read(depth - 1))
                    .collect::<Result<_, _>>()?,
            ),
            (b'$' | b'*', _) if text == "-1" => Reply::Null,
            _ => return Err(unreadable()),
        })
    }
}

/// Appends the texts and numbers of a reply. Fails at the first error reply in it.
fn flatten(reply: Reply, texts: &mut Vec<String>) -> io::Result<()> {
    match reply {
        Reply::Error(error) => return Err(io::Error::other(error)),
        Reply::Array(replies) => {
            return replies
                .into_iter()
                .try_for_each(|reply| flatten(reply, texts));
        }
        Reply::Status(text) => texts.push(text),
        Reply::Integer(number) => texts.push(number.to_string()),
        Reply::Bulk(bytes) => texts.push(String::from_utf8_lossy(&bytes).into_owned()),
        Reply::Null => {}
    }
    Ok(())
}

/// A stream with a buffer for commands. [`Input`] buffers the replies.
struct Buffered(BufWriter<Probed>);

impl Read for Buffered {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.get_mut().retry(&mut |stream| stream.read(bytes))
    }
}

/// A stream that tries again after a timeout, if its server answers a probe.
struct Probed {
    stream: BlockingStream,
    server: Option<Remote>,
}

impl Probed {
    fn retry(
        &mut self,
        attempt: &mut dyn FnMut(&mut BlockingStream) -> io::Result<usize>,
    ) -> io::Result<usize> {
        loop {
            match attempt(&mut self.stream) {
                Err(error) if is_timeout(&error) => {
                    if self
                        .server
                        .as_ref()
                        .is_none_or(|server| server.probe().is_err())
                    {
                        return Err(io::Error::new(ErrorKind::TimedOut, "it does not answer"));
                    }
                }
                result => return result,
            }
        }
    }
}

impl Write for Probed {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.retry(&mut |stream| stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        self.retry(&mut |stream| stream.flush().map(|()| 0))
            .map(drop)
    }
}

pub(crate) fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

fn to_io_error(error: Error) -> io::Error {
    match error {
        Error::Source(error) => error,
        other => io::Error::new(ErrorKind::InvalidData, other.to_string()),
    }
}
