//! Opens the ports and the Unix socket for clients, and spawns a task for each accepted connection.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::rc::Rc;

use rustix::net::sockopt::set_ipv6_v6only;
use tokio::net::{TcpListener, TcpSocket, UnixStream};
use tokio::sync::mpsc::Receiver;
use tokio::task::{spawn_local, yield_now};

use super::connection;
use crate::net::auth::Greeting;
use crate::net::stream::{Accepted, accept};
use crate::net::unix::{BACKLOG, SocketFile};
use crate::registry::{AdmitError, Client};
use crate::server::ServerHandle;
use crate::{Config, StartError};

/// A socket that accepts clients.
pub(crate) enum Listener {
    Tcp(TcpListener),
    /// A port that accepts only TLS.
    Tls(TcpListener),
    Unix(SocketFile),
}

/// Listens on all addresses. Also returns the port at which other sites reach this one, or 0 without TCP.
pub(crate) async fn listen(config: &Config) -> Result<(Vec<Listener>, u16), StartError> {
    let mut all = Vec::new();
    let mut port = 0;

    if let Some(tls_port) = config.tls.port {
        let (listeners, bound_port) = listen_on(&config.bind, tls_port)?;
        port = bound_port;
        all.extend(listeners.into_iter().map(Listener::Tls));
    }
    if !(config.has_only_tls() || config.has_only_unix_socket()) {
        let (listeners, bound_port) = listen_on(&config.bind, config.port)?;
        port = bound_port;
        all.extend(listeners.into_iter().map(Listener::Tcp));
    }
    if let Some(socket) = &config.unix_socket {
        let file = SocketFile::bind(socket).await;
        all.push(Listener::Unix(
            file.map_err(|error| StartError::Data(socket.path.clone(), error))?,
        ));
    }

    Ok((all, port))
}

/// Listens on one port at all addresses. For port 0, the system chooses one at the first address.
fn listen_on(addresses: &[IpAddr], mut port: u16) -> Result<(Vec<TcpListener>, u16), StartError> {
    if cfg!(not(target_os = "linux")) && port != 0 {
        for address in addresses {
            let address = SocketAddr::new(*address, port);
            check_overlap(address).map_err(|error| StartError::Listen(address, error))?;
        }
    }

    let mut listeners = Vec::new();
    for address in addresses {
        let address = SocketAddr::new(*address, port);
        let failed = |error| StartError::Listen(address, error);
        let listener = bind(address, addresses.iter().any(IpAddr::is_ipv4)).map_err(failed)?;
        port = listener.local_addr().map_err(failed)?.port();
        listeners.push(listener);
    }
    Ok((listeners, port))
}

/// Fails if another program has this port on the wildcard address or, if `address` is the wildcard, on loopback.
/// Linux refuses such a bind. macOS allows it with `SO_REUSEADDR`, and one program gets the other's clients.
fn check_overlap(address: SocketAddr) -> io::Result<()> {
    let other: IpAddr = match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => Ipv4Addr::LOCALHOST.into(),
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => Ipv6Addr::LOCALHOST.into(),
        IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
    };

    // The probe never listens, so no client can reach it.
    let probe = if other.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }?;
    if other.is_ipv6() {
        set_ipv6_v6only(&probe, true)?;
    }
    probe.set_reuseaddr(true)?;

    match probe.bind(SocketAddr::new(other, address.port())) {
        Err(error) if error.kind() == io::ErrorKind::AddrInUse => Err(error),
        _ => Ok(()),
    }
}

/// Opens a port. `::` also accepts IPv4, unless `has_ipv4`: it would then collide with the server's IPv4 addresses.
fn bind(address: SocketAddr, has_ipv4: bool) -> io::Result<TcpListener> {
    let socket = if address.is_ipv4() {
        TcpSocket::new_v4()
    } else {
        TcpSocket::new_v6()
    }?;
    if address.is_ipv6() && has_ipv4 {
        set_ipv6_v6only(&socket, true)?;
    }

    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    socket.listen(BACKLOG)
}

/// A connection whose client is not registered yet.
pub(crate) struct Arrival {
    pub(super) socket: Accepted,
    pub(super) origin: Origin,
    /// The commands that have arrived while the server loaded its data, and have no reply yet.
    pub(super) input: Vec<u8>,
}

impl Arrival {
    /// Returns the greeting of another server, if that is the input.
    pub(crate) fn greeting(&self) -> Option<Greeting> {
        Greeting::parse(&self.input)
    }
}

/// The addresses of a connection.
pub(super) enum Origin {
    Tcp {
        local: Option<SocketAddr>,
        peer: SocketAddr,
    },
    Unix {
        path: String,
    },
}

impl Listener {
    /// Waits for the next connection.
    pub(crate) async fn accept(&self) -> Arrival {
        match self {
            Self::Tcp(tcp) | Self::Tls(tcp) => {
                let (socket, peer) = accept(tcp).await;
                let local = socket.local_addr().ok();
                let socket = if matches!(self, Self::Tls(_)) {
                    Accepted::Tls(socket)
                } else {
                    Accepted::Tcp(socket)
                };
                Arrival {
                    socket,
                    origin: Origin::Tcp { local, peer },
                    input: Vec::new(),
                }
            }
            Self::Unix(file) => Arrival {
                socket: Accepted::Unix(file.accept().await),
                origin: Origin::Unix {
                    path: file.path().to_string_lossy().into_owned(),
                },
                input: Vec::new(),
            },
        }
    }
}

/// Accepts clients forever.
pub(crate) async fn accept_all(server: ServerHandle, listener: Listener) {
    loop {
        if !admit(&server, listener.accept().await) {
            // The refusal may displace an older one, which frees its file in its next turn.
            yield_now().await;
        }
    }
}

/// Registers the client of a connection, and spawns its task. Returns false if that task refuses the client.
pub(crate) fn admit(server: &ServerHandle, arrival: Arrival) -> bool {
    let client = match arrival.origin {
        Origin::Tcp { local, peer } => server.borrow_mut().admit(local, peer),
        Origin::Unix { path } => server.borrow_mut().admit_unix(&path),
    };
    let is_admitted = client.is_ok();
    spawn_connection(Rc::clone(server), arrival.socket, arrival.input, client);
    is_admitted
}

/// Serves the connections that threads of this process open for `REPLICAOF`. Each arrives with the user to act as.
pub(crate) async fn accept_own(
    server: ServerHandle,
    mut connections: Receiver<(UnixStream, String)>,
) {
    while let Some((socket, user)) = connections.recv().await {
        let client = Client::of_replication(&user, server.borrow().now());
        let client = {
            let global = &mut server.borrow_mut().global;
            global.clients.admit(&global.config, client)
        };
        spawn_connection(
            Rc::clone(&server),
            Accepted::Unix(socket),
            Vec::new(),
            client,
        );
    }
}

/// Serves a client that was admitted, or sends it the error.
fn spawn_connection(
    server: ServerHandle,
    socket: Accepted,
    input: Vec<u8>,
    client: Result<Rc<Client>, AdmitError>,
) {
    // An error of one client's connection has no effect on others.
    spawn_local(async move {
        match client {
            Ok(client) => connection::serve(server, socket, input, client).await.ok(),
            Err(error) => connection::refuse(server, socket, &error.to_string())
                .await
                .ok(),
        }
    });
}
