//! The connections of other servers, which arrive on the port for clients.

use std::io;
use std::time::Duration;

use tokio::io::AsyncReadExt;
use tokio::time::timeout;

use super::proxy;
use crate::net::auth::{self, Greeting, Service};
use crate::net::stream::{ReadEnd, WriteEnd};
use crate::replication::handshake::{self, Transport};
use crate::replication::{probe, relayed};
use crate::server::{Server, ServerHandle, ShardHandle};

/// The number of bytes after which an input cannot be a greeting any more.
const MAX_GREETING: usize = 4 << 10;

/// Reads the first command of a connection that no client may use. Returns `None` unless it is a timely greeting.
pub(super) async fn read_greeting(reader: &mut ReadEnd, limit: Duration) -> Option<Greeting> {
    let mut input = Vec::with_capacity(MAX_GREETING);
    let read = async {
        while input.len() < MAX_GREETING && reader.read_buf(&mut input).await.ok()? > 0 {
            if let Some(greeting) = Greeting::parse(&input) {
                return Some(greeting);
            }
        }
        None
    };
    timeout(limit, read).await.ok()?
}

/// Authenticates the server at `address` that has sent a greeting, and serves it until the connection ends.
pub(super) async fn serve(
    server: ServerHandle,
    greeting: Greeting,
    mut reader: ReadEnd,
    mut writer: WriteEnd,
    address: &str,
) -> io::Result<()> {
    let service = match greeting {
        Greeting::Service(service) => service,
        Greeting::Link(hello) => {
            let transport = Transport::Socket(reader.session().copied());
            let shard = ShardHandle::first(&server);
            return handshake::accept(shard, reader, writer, transport, hello).await;
        }
    };

    let secrets = accepted_secrets(&server.borrow(), service, &reader)?;
    auth::accept(service, &secrets, &mut reader, &mut writer).await?;
    match service {
        Service::Proxy => proxy::serve(server, reader, writer, address).await,
        Service::Relay => relayed::deliver_all(&server, reader, writer).await?,
        Service::Probe => probe::answer(&server, writer).await?,
    }
    Ok(())
}

/// Returns the secrets that open a service on this connection. Proxies and relays exist only between sharded servers.
fn accepted_secrets(
    server: &Server,
    service: Service,
    reader: &ReadEnd,
) -> io::Result<Vec<String>> {
    let config = &server.global.config;
    let has_other_holders = config
        .ranges
        .as_ref()
        .is_some_and(|holding| holding.processes.len() > 1 || config.shared_log.is_some());
    let is_offered = has_other_holders || service == Service::Probe;
    if !is_offered || !auth::is_transport_allowed(config, reader.session()) {
        return Ok(Vec::new());
    }

    server.secrets()
}
