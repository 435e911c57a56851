//! Outgoing connections to other servers.

use std::io::{self, ErrorKind};

use tokio::io::AsyncWriteExt;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::config::network::TlsRule;
use crate::net::auth::{self, Greeting, Service};
use crate::net::framing::with_timeout;
use crate::net::pem::explain_certificate_error;
use crate::net::stream::{ReadEnd, WriteEnd, encrypted, plain};
use crate::net::tls::{name_of, unverified_connector};
use crate::server::ServerHandle;

/// The beginning of a TLS alert. No reply to a greeting begins like this, because no such message is that long.
const ALERT: [u8; 3] = [0x15, 3, 3];

/// Returns a connection for a service, on which both ends have proved the secret.
pub(crate) async fn open(
    server: &ServerHandle,
    address: &str,
    service: Service,
) -> io::Result<(ReadEnd, WriteEnd)> {
    let greeting = Greeting::Service(service).encode();
    let (mut reader, mut writer) =
        greet(server, connect_tcp(address).await?, address, &greeting).await?;
    let secret = server.borrow().secrets()?.swap_remove(0);
    auth::initiate(service, &secret, &mut reader, &mut writer).await?;
    Ok((reader, writer))
}

/// Sends the first command on a new socket to `address`. It may wait for the reply, and replace the socket.
///
/// `tls-cluster` decides whether the connection uses TLS with verified certificates. If it allows a plain connection,
/// but the port accepts only TLS, the connection is encrypted, and only the secret authenticates its ends.
pub(super) async fn greet(
    server: &ServerHandle,
    mut socket: TcpStream,
    address: &str,
    command: &[u8],
) -> io::Result<(ReadEnd, WriteEnd)> {
    let connector = server.borrow().certificates.connector();
    let rule = server.borrow().global.config.tls.cluster;
    if let Some(connector) = connector {
        let result = begin_tls(&connector, socket, address, command).await;
        if result.is_ok() || rule != TlsRule::Optional {
            return result;
        }
        socket = connect_tcp(address).await?;
    }

    socket.write_all(command).await?;
    let mut reply = [0; ALERT.len()];
    with_timeout(socket.peek(&mut reply)).await?;
    if reply != ALERT {
        return Ok(plain(socket));
    }

    let connector =
        unverified_connector(&server.borrow().global.config.tls).map_err(io::Error::other)?;
    begin_tls(&connector, connect_tcp(address).await?, address, command).await
}

pub(super) async fn connect_tcp(address: &str) -> io::Result<TcpStream> {
    let socket = with_timeout(TcpStream::connect(address)).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

async fn begin_tls(
    connector: &TlsConnector,
    socket: TcpStream,
    address: &str,
    command: &[u8],
) -> io::Result<(ReadEnd, WriteEnd)> {
    let stream = with_timeout(connector.connect(name_of(address), socket)).await;
    let stream = stream.map_err(|error| {
        // The error for an expired certificate has the current time, so the log would show each attempt.
        let cause =
            explain_certificate_error(&error).map_or_else(|| error.to_string(), str::to_owned);
        let kind = match error.kind() {
            ErrorKind::InvalidData => ErrorKind::PermissionDenied,
            kind => kind,
        };
        io::Error::new(kind, format!("no TLS: {cause}"))
    })?;

    let (reader, mut writer) = encrypted(stream.into())?;
    writer.write_all(command).await?;
    writer.flush().await?;
    Ok((reader, writer))
}
