//! The wait of a server that is about to create a cluster on its own.
//!
//! An empty directory can also mean that the first site of a cluster has lost its data. The other members then keep
//! dialling its address, so the server listens for them before it writes anything. Its clients wait meanwhile.

use std::time::Duration;

use futures_util::future::select_all;
use quipu_site::Hello;
use tokio::runtime::Runtime;
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{Instant, timeout_at};

use crate::client::listen::Arrival;
use crate::client::loading::hold;
use crate::clock::{delay, instant};
use crate::config::Config;
use crate::error::StartError;
use crate::loading::Ports;
use crate::net::auth::Greeting;

/// The length of the wait. A member dials an absent one at least once a second.
const WAIT: Duration = Duration::from_millis(1200);

/// Fails if a site of an existing cluster dials this server, whose directory is empty. Otherwise returns the connections
/// that the server must take over. It waits only if the server would create a cluster, at an address that it can have
/// had before.
pub(crate) fn wait_for_members(
    runtime: &Runtime,
    ports: &Ports<'_>,
    config: &Config,
) -> Result<Vec<Arrival>, StartError> {
    let is_alone = config.peers.is_empty() && config.shared_log.is_none();
    let has_fixed_port = config.port != 0 || config.tls.port.is_some_and(|port| port != 0);
    if !is_alone || !has_fixed_port || config.ranges.is_some() || ports.clients.is_empty() {
        return Ok(Vec::new());
    }

    let arrivals = LocalSet::new().block_on(runtime, hold_all(ports, config));
    let member = arrivals.iter().find_map(|it| match it.greeting()? {
        Greeting::Link(hello) => Hello::decode(&hello).ok().filter(|it| it.cluster != 0),
        Greeting::Service(_) => None,
    });
    match member {
        Some(hello) => Err(StartError::Awaited(hello.site, hello.address)),
        None => Ok(arrivals),
    }
}

/// Accepts connections until the wait ends, and reads their first bytes.
async fn hold_all(ports: &Ports<'_>, config: &Config) -> Vec<Arrival> {
    let end = Instant::from_std(instant() + delay(WAIT));
    let acceptor = ports.acceptor.clone();
    let acceptor = acceptor.map(|it| it.admitting_servers(config));

    let mut tasks = Vec::new();
    while tasks.len() < ports.max_clients {
        let accepts = ports.clients.iter().map(|it| Box::pin(it.accept()));
        let Ok((arrival, ..)) = timeout_at(end, select_all(accepts)).await else {
            break;
        };
        tasks.push(spawn_local(hold(arrival, acceptor.clone(), end)));
    }

    let mut arrivals = Vec::new();
    for task in tasks {
        arrivals.extend(task.await.ok().flatten());
    }
    arrivals
}
