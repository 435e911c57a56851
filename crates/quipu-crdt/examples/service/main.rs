//! A replicated service that keeps counts by key and carts by user.
//!
//! Start three processes, each in its own terminal. The arguments are a name, the address to listen on, and the
//! addresses of **all** other processes. Each keeps its data in a directory such as `paris.data`.
//!
//! ```text
//! cargo run --package quipu-crdt --all-features --example service -- paris 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003
//! cargo run --package quipu-crdt --all-features --example service -- tokyo 127.0.0.1:7002 127.0.0.1:7001 127.0.0.1:7003
//! cargo run --package quipu-crdt --all-features --example service -- lima 127.0.0.1:7003 127.0.0.1:7001 127.0.0.1:7002
//! ```
//!
//! Connect to any of them, as in `nc 127.0.0.1 7001`. Each request is one line, and so is its reply:
//!
//! ```text
//! increment views:tea 5
//! ok
//! count views:tea
//! 5
//! add ada tea 2 loose leaves
//! ok
//! add ada milk 1
//! ok
//! remove ada milk
//! ok
//! cart ada
//! 2 tea (loose leaves)
//! ```
//!
//! `ok` means that the write is on this process's disk, so it survives `kill -9`. The others fetch it in the
//! background, and from then on it also survives the loss of that disk. A request without a reply may have taken
//! effect, so repeating it can count twice. There is no authentication: listen only on a trusted network.
//!
//! - `shop.rs`: the replicated state, and its changes.
//! - `replica.rs`: the choice of the replica id, and the rule that a change is durable before it is visible.
//! - `log.rs`: the file.
//! - `network.rs`: requests of clients, and synchronization with peers.

#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a service reports to its terminal"
)]
#![expect(clippy::disallowed_methods, reason = "a service waits in real time")]

mod log;
mod network;
mod replica;
mod shop;

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Mutex;
use std::{env, thread};

use crate::replica::{Replica, lock};

/// Errors are only shown to a person, so they need no types of their own.
type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [name, address, peers @ ..] = &arguments[..] else {
        return Err("usage: service NAME ADDRESS [PEER_ADDRESS]...".into());
    };
    let address = parse_address(address)?;
    let peers = peers.iter().map(|peer| parse_address(peer));
    let peers = peers.collect::<Result<Vec<_>>>()?;

    let directory = PathBuf::from(format!("{name}.data"));
    let replica = Replica::open(name, &directory, &peers, network::fetch)
        .map_err(|error| format!("cannot open {}: {error}", directory.display()))?;
    let replica = &Mutex::new(replica);

    let listener = TcpListener::bind(address)
        .map_err(|error| format!("cannot listen on {address}: {error}"))?;
    println!(
        "{} listens on {}",
        lock(replica).id(),
        listener.local_addr()?
    );

    thread::scope(|scope| {
        for peer in peers {
            scope.spawn(move || network::follow(replica, peer));
        }
        network::listen(replica, &listener);
    });
    Ok(())
}

fn parse_address(text: &str) -> Result<SocketAddr> {
    text.parse()
        .map_err(|_| format!("`{text}` is not an address such as 127.0.0.1:7001").into())
}
