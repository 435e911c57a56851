//! The read half and the write half of a connection: plain TCP, TLS, a Unix socket, or in memory.

use std::cell::RefCell;
use std::future::poll_fn;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, ReadBuf, ReadHalf, WriteHalf, split};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream, UnixStream, unix};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsStream;

use super::limits::set_keepalive;
use super::tls::{SERVER_PROTOCOL, TlsAcceptor};
use crate::tasks::TICK;

/// The first byte of every encrypted connection. No command begins with it.
const HANDSHAKE: u8 = 0x16;

/// The timeout of the TLS handshake, and of the alert that closes a connection.
const TLS_TIMEOUT: Duration = Duration::from_secs(10);

/// A client's connection before the server reads it.
pub(crate) enum Accepted {
    Tcp(TcpStream),
    /// A connection to a port that accepts only TLS.
    Tls(TcpStream),
    Unix(UnixStream),
    /// A connection that has begun while the server loaded its data, and is between two commands.
    Open(Box<(ReadEnd, WriteEnd)>),
}

impl Accepted {
    /// Begins the connection. With an acceptor, TCP clients can use TLS. `keepalive` is in seconds.
    pub(crate) async fn open(
        self,
        acceptor: Option<TlsAcceptor>,
        keepalive: u16,
    ) -> io::Result<(ReadEnd, WriteEnd)> {
        let (socket, requires_tls) = match self {
            Self::Tcp(socket) => (socket, false),
            Self::Tls(socket) => (socket, true),
            Self::Open(ends) => return Ok(*ends),
            Self::Unix(socket) => {
                let (reader, writer) = socket.into_split();
                return Ok((ReadEnd::Unix(reader), WriteEnd::Unix(writer)));
            }
        };

        socket.set_nodelay(true)?;
        set_keepalive(&socket, keepalive)?;
        open(socket, acceptor, requires_tls).await
    }
}

/// The receiving half.
pub(crate) enum ReadEnd {
    Plain(OwnedReadHalf),
    Unix(unix::OwnedReadHalf),
    Tls(ReadHalf<TlsStream<TcpStream>>, TlsSession),
    /// The read half of an in-process client. A read never completes.
    Quiet,
}

/// The properties of a TLS connection that the handshake between sites needs.
#[derive(Clone, Copy)]
pub(crate) struct TlsSession {
    /// The channel binding: key material that only the two ends of this connection know.
    pub(crate) binding: [u8; 32],
    /// True if the other end has shown a valid certificate.
    pub(crate) has_certificate: bool,
    /// True if the handshake has skipped the rules for clients, so only a server may use the connection.
    pub(crate) is_for_servers: bool,
}

/// The sending half.
pub(crate) enum WriteEnd {
    Plain(OwnedWriteHalf),
    Unix(unix::OwnedWriteHalf),
    Tls(RefCell<WriteHalf<TlsStream<TcpStream>>>),
    /// The write half of an in-process client, which collects the bytes in a buffer.
    Memory(RefCell<Vec<u8>>),
}

/// The time in which a new connection must begin its TLS handshake. After that, it counts as plain.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(2);

/// Waits for the next connection, and retries after errors.
pub(crate) async fn accept(listener: &TcpListener) -> (TcpStream, SocketAddr) {
    loop {
        match listener.accept().await {
            Ok(connection) => return connection,
            // The process is out of file descriptors. Some will soon be free again.
            Err(_) => sleep(TICK).await,
        }
    }
}

/// Begins a connection. With an acceptor, clients can use TLS, and must if `is_required`.
pub(crate) async fn open(
    socket: TcpStream,
    acceptor: Option<TlsAcceptor>,
    is_required: bool,
) -> io::Result<(ReadEnd, WriteEnd)> {
    match acceptor {
        Some(acceptor) if is_required || is_encrypted(&socket).await => {
            encrypted(timeout(TLS_TIMEOUT, Box::pin(acceptor.accept(socket))).await??)
        }
        _ => Ok(plain(socket)),
    }
}

/// Splits a plain connection.
pub(crate) fn plain(socket: TcpStream) -> (ReadEnd, WriteEnd) {
    let (reader, writer) = socket.into_split();
    (ReadEnd::Plain(reader), WriteEnd::Plain(writer))
}

/// Returns true if the client's first byte begins a TLS handshake. The byte stays in the socket.
async fn is_encrypted(socket: &TcpStream) -> bool {
    let mut first = [0];
    let peeked = timeout(DETECTION_TIMEOUT, socket.peek(&mut first)).await;
    matches!(peeked, Ok(Ok(1))) && first[0] == HANDSHAKE
}

/// Splits an encrypted connection, and derives its channel binding.
pub(crate) fn encrypted(stream: TlsStream<TcpStream>) -> io::Result<(ReadEnd, WriteEnd)> {
    let label = b"EXPORTER-quipu-link";
    let binding = match &stream {
        TlsStream::Client(stream) => stream
            .get_ref()
            .1
            .export_keying_material([0; 32], label, None),
        TlsStream::Server(stream) => stream
            .get_ref()
            .1
            .export_keying_material([0; 32], label, None),
    };

    let has_certificate = stream.get_ref().1.peer_certificates().is_some();
    let session = TlsSession {
        binding: binding.map_err(io::Error::other)?,
        has_certificate,
        is_for_servers: stream.get_ref().1.alpn_protocol() == Some(SERVER_PROTOCOL),
    };

    let (reader, writer) = split(stream);
    Ok((
        ReadEnd::Tls(reader, session),
        WriteEnd::Tls(RefCell::new(writer)),
    ))
}

impl ReadEnd {
    /// Returns the TLS session, if the connection is encrypted.
    pub(crate) const fn session(&self) -> Option<&TlsSession> {
        match self {
            Self::Plain(_) | Self::Unix(_) | Self::Quiet => None,
            Self::Tls(_, session) => Some(session),
        }
    }
}

impl AsyncRead for ReadEnd {
    #[inline]
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(reader) => Pin::new(reader).poll_read(cx, buffer),
            Self::Unix(reader) => Pin::new(reader).poll_read(cx, buffer),
            Self::Tls(reader, _) => Pin::new(reader).poll_read(cx, buffer),
            Self::Quiet => Poll::Pending,
        }
    }
}

impl WriteEnd {
    /// Writes as much as possible without waiting, and returns the number of bytes. Fails with `WouldBlock` if that is
    /// none.
    #[inline]
    pub(crate) fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Plain(writer) => writer.try_write(bytes),
            Self::Unix(writer) => writer.try_write(bytes),
            Self::Tls(_) if !self.is_flushed() => Err(io::ErrorKind::WouldBlock.into()),
            Self::Tls(writer) => {
                // If not everything can be sent, the connection's task waits for room with its own waker.
                let cx = &mut Context::from_waker(Waker::noop());
                match Pin::new(&mut *writer.borrow_mut()).poll_write(cx, bytes) {
                    Poll::Ready(result) => result,
                    Poll::Pending => Err(io::ErrorKind::WouldBlock.into()),
                }
            }
            Self::Memory(sent) => {
                sent.borrow_mut().extend_from_slice(bytes);
                Ok(bytes.len())
            }
        }
    }

    /// Tries to flush the TLS buffer without waiting. Returns true if no bytes remain in it, or there is no TLS.
    #[inline]
    pub(crate) fn is_flushed(&self) -> bool {
        match self {
            Self::Plain(_) | Self::Unix(_) | Self::Memory(_) => true,
            Self::Tls(writer) => {
                let cx = &mut Context::from_waker(Waker::noop());
                matches!(
                    Pin::new(&mut *writer.borrow_mut()).poll_flush(cx),
                    Poll::Ready(Ok(()))
                )
            }
        }
    }

    /// Waits until the operating system accepts more.
    pub(crate) async fn writable(&self) -> io::Result<()> {
        match self {
            Self::Plain(writer) => writer.writable().await,
            Self::Unix(writer) => writer.writable().await,
            Self::Tls(writer) => {
                poll_fn(|cx| Pin::new(&mut *writer.borrow_mut()).poll_flush(cx)).await
            }
            Self::Memory(_) => Ok(()),
        }
    }

    fn inner(&mut self) -> Pin<&mut (dyn AsyncWrite + Unpin)> {
        Pin::new(match self {
            Self::Plain(writer) => writer,
            Self::Unix(writer) => writer,
            Self::Tls(writer) => writer.get_mut(),
            Self::Memory(sent) => sent.get_mut(),
        })
    }

    /// Sends the `close_notify` alert of TLS, which shows that no bytes were lost.
    pub(crate) async fn close(mut self) {
        if matches!(self, Self::Tls(_)) {
            // The other end may have gone.
            let _ = timeout(TLS_TIMEOUT, self.shutdown()).await;
        }
    }
}

impl AsyncWrite for WriteEnd {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.get_mut().inner().poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().inner().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.get_mut().inner().poll_shutdown(cx)
    }
}
