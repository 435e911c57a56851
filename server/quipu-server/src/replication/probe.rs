//! Tests the routes to other servers and to the shared log, for `INFO routes`.
//!
//! A probe connects and authenticates as all other traffic does. It therefore also finds a wrong secret or an expired
//! certificate that an established connection hides.

use std::io::{self, ErrorKind};

use futures_util::future::join_all;
use quipu_site::ON_SHARED_LOG;
use tokio::time::timeout;

use super::dial;
use crate::info::{RouteInfo, RouteState};
use crate::nats;
use crate::net::auth::Service;
use crate::net::framing::{receive, send};
use crate::net::stream::WriteEnd;
use crate::server::probes::PROBE_TIMEOUT;
use crate::server::{Server, ServerHandle};
use crate::shard::Shard;

/// The maximum size of a server's [`identity`], in bytes.
const MAX_IDENTITY: usize = 1024;

/// A server to which this one connects directly.
struct Target {
    identity: String,
    address: String,
    is_linked: bool,
}

/// Probes all routes whenever a client asks for it.
pub(crate) async fn probe_all(server: ServerHandle) {
    let requested = server.borrow().probes.requested();
    loop {
        requested.notified().await;
        server.borrow_mut().probes.begin();

        let targets = targets(&server.borrow());
        let direct = join_all(targets.into_iter().map(|target| probe(&server, target)));
        let (mut results, shared_log) = tokio::join!(direct, probe_shared_log(&server));
        results.extend(shared_log);

        let mut server = server.borrow_mut();
        server.probes.end(results);
        server.shards.iter().for_each(Shard::notify_progress);
    }
}

/// Answers the probe of an authenticated server.
pub(crate) async fn answer(server: &ServerHandle, mut writer: WriteEnd) -> io::Result<()> {
    let identity = identity(&server.borrow());
    send(&mut writer, &identity).await
}

/// Returns the name under which the others know a server: its address if it is sharded, and otherwise its site.
fn identity(server: &Server) -> String {
    match &server.ranges {
        Some(ranges) => ranges.address(),
        None => server.shards.first().host.site().name().to_string(),
    }
}

fn targets(server: &Server) -> Vec<Target> {
    if let Some(ranges) = &server.ranges {
        let others = ranges.announcements().into_iter();
        let active = others.filter(|other| !other.held.is_empty());
        return active
            .map(|other| Target {
                identity: other.address.clone(),
                is_linked: false,
                address: other.address,
            })
            .collect();
    }

    let shard = server.shards.first();
    let site = shard.host.site();
    let mut servers = site.servers();
    servers.retain(|name, address| {
        let is_linked = shard.links.get(name.as_str().into()).is_some();
        // A witness does not learn that a site was forgotten.
        let is_needed = is_linked || !(site.is_witness() || site.is_read_replica());
        is_needed && name != site.name().as_str() && !address.starts_with(ON_SHARED_LOG)
    });

    let target = |(name, address): (String, String)| Target {
        is_linked: shard.links.get(name.as_str().into()).is_some(),
        identity: name,
        address,
    };
    servers.into_iter().map(target).collect()
}

async fn probe(server: &ServerHandle, target: Target) -> RouteInfo {
    let exchange = async {
        let (mut reader, _writer) = dial::open(server, &target.address, Service::Probe).await?;
        receive::<String>(&mut reader, MAX_IDENTITY).await
    };
    let failure = if target.is_linked {
        RouteState::OneWay
    } else {
        RouteState::Broken
    };

    let (status, problem) = match timeout(PROBE_TIMEOUT, exchange).await {
        Ok(Ok(identity)) if identity == target.identity => (RouteState::Ok, String::new()),
        Ok(Ok(identity)) => (failure, format!("the address leads to {identity}")),
        Ok(Err(error)) if error.kind() == ErrorKind::PermissionDenied => {
            (RouteState::Broken, error.to_string())
        }
        Ok(Err(error)) => (failure, error.to_string()),
        Err(_) => (failure, no_answer()),
    };
    RouteInfo {
        to: target.identity,
        address: target.address,
        status,
        problem,
    }
}

/// Probes this server's half of all links through the shared log. Returns `None` without a shared log.
async fn probe_shared_log(server: &ServerHandle) -> Option<RouteInfo> {
    let (settings, tls) = {
        let config = &server.borrow().global.config;
        (config.shared_log.clone()?, config.tls.clone())
    };

    let (status, problem) = match timeout(PROBE_TIMEOUT, nats::check_login(&settings, &tls)).await {
        Ok(Ok(())) => (RouteState::Ok, String::new()),
        Ok(Err(error)) => (RouteState::Broken, error.to_string()),
        Err(_) => (RouteState::Broken, no_answer()),
    };
    Some(RouteInfo {
        to: "NATS".to_owned(),
        // The real address can contain a password.
        address: "shared-log".to_owned(),
        status,
        problem,
    })
}

fn no_answer() -> String {
    format!("no answer for {} seconds", PROBE_TIMEOUT.as_secs())
}
