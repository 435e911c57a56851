//! A proxy on the loopback address. It forwards requests, and forwards replies as a [`Wire`] allows.
//! The *wire* is a fault injector: it lets a reply pass, *holds* it back forever, or cuts the connection.
//!
//! The proxy does not parse the protocol: it counts each read from the engine's socket as one reply. While a
//! connection is being set up, one response may take several reads. Afterwards, the response to a small request
//! takes one.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

use crate::wire::{Fate, Wire};

/// A running proxy. Dropping it closes its connections.
#[derive(Debug)]
pub struct Proxy {
    address: SocketAddr,
    accepting: JoinHandle<()>,
}

/// The interval at which an idle connection checks whether it must be cut.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Proxy {
    /// Starts a proxy in front of the engine at `engine`, on a free port.
    pub async fn start(engine: SocketAddr, wire: Wire) -> io::Result<Self> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await?;
        let address = listener.local_addr()?;
        let accepting = tokio::spawn(async move {
            // The connections end with the proxy, because dropping a set of tasks ends them.
            let mut connections = tokio::task::JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                if !wire.is_cut() {
                    connections.spawn(forward(client, engine, wire.clone()));
                }
            }
        });
        Ok(Self { address, accepting })
    }

    /// The address of the proxy.
    pub const fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accepting.abort();
    }
}

/// Forwards one connection until either side closes it or the wire is cut. Then closes both ends.
async fn forward(client: TcpStream, engine: SocketAddr, wire: Wire) {
    let Ok(engine) = TcpStream::connect(engine).await else {
        return;
    };
    // With Nagle's algorithm, a small request could wait for the acknowledgement of the previous one.
    if client.set_nodelay(true).is_err() || engine.set_nodelay(true).is_err() {
        return;
    }

    let (mut from_client, to_client) = client.into_split();
    let (from_engine, mut to_engine) = engine.into_split();
    tokio::select! {
        _ = copy(&mut from_client, &mut to_engine) => {}
        () = forward_replies(from_engine, to_client, &wire) => {}
        () = wait_until_cut(&wire) => {}
    }
}

/// Forwards the replies that `wire` lets pass, and discards the held ones. Returns when the connection must end.
async fn forward_replies(
    mut from_engine: OwnedReadHalf,
    mut to_client: OwnedWriteHalf,
    wire: &Wire,
) {
    let mut buffer = vec![0; 64 * 1024];
    loop {
        let length = match from_engine.read(&mut buffer).await {
            Ok(0) | Err(_) => return,
            Ok(length) => length,
        };
        match wire.next_fate() {
            Fate::Passes => {
                if to_client.write_all(&buffer[..length]).await.is_err() {
                    return;
                }
            }
            Fate::Held => {}
            Fate::Cut => return,
        }
    }
}

async fn wait_until_cut(wire: &Wire) {
    while !wire.is_cut() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
