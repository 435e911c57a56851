//! New connections.

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;

use tokio::net::TcpListener;
use tokio::task::spawn_local;

use super::connection;
use crate::net::stream::accept;
use crate::server::ServerHandle;
use crate::{Config, StartError};

/// Number of further ports that are tried if the requested one is in use.
const PORTS: u16 = 100;

/// Listens on all addresses. Returns the listeners, each with true if it accepts only encrypted connections,
/// and the port at which other sites reach this one.
pub(crate) async fn listen(config: &Config) -> Result<(Vec<(TcpListener, bool)>, u16), StartError> {
    let mut all = Vec::new();
    if let Some(port) = config.tls.port {
        let (listeners, port) = listen_on(&config.bind, port).await?;
        all.extend(listeners.into_iter().map(|listener| (listener, true)));
        if config.has_only_tls() {
            return Ok((all, port));
        }
    }
    let (listeners, port) = listen_plain(config).await?;
    all.extend(listeners.into_iter().map(|listener| (listener, false)));
    Ok((all, port))
}

/// Listens on the ordinary port, or on the next free one.
async fn listen_plain(config: &Config) -> Result<(Vec<TcpListener>, u16), StartError> {
    let last = if config.or_next_port { config.port.saturating_add(PORTS) } else { config.port };
    let mut port = config.port;
    loop {
        match listen_on(&config.bind, port).await {
            Err(StartError::Listen(_, error)) if error.kind() == io::ErrorKind::AddrInUse && port < last => {
                port += 1;
            }
            other => return other,
        }
    }
}

async fn listen_on(addresses: &[IpAddr], mut port: u16) -> Result<(Vec<TcpListener>, u16), StartError> {
    let mut listeners = Vec::new();
    for address in addresses {
        let address = SocketAddr::new(*address, port);
        let failed = |error| StartError::Listen(address, error);
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        port = listener.local_addr().map_err(failed)?.port();
        listeners.push(listener);
    }
    Ok((listeners, port))
}

pub(crate) async fn accept_all(server: ServerHandle, listener: TcpListener, is_encrypted: bool) {
    loop {
        let (socket, address) = accept(&listener).await;
        let client = server.borrow_mut().admit(&socket, address);
        let server = Rc::clone(&server);
        // An error of one client's connection has no effect on others.
        spawn_local(async move {
            match client {
                Ok(client) => connection::serve(server, socket, is_encrypted, client).await.ok(),
                Err(error) => connection::refuse(server, socket, is_encrypted, error).await.ok(),
            }
        });
    }
}
