//! Links between sites that can be cut and delayed: proxies on loopback.
//!
//! Each pair of sites has a proxy. Servers that exchange addresses, as Redis Sentinels do, need one address for all
//! their clients instead. Such a shared proxy recognizes the sending site by the source address of the connection.
//!
//! A blocked direction behaves like a TCP connection without packets: the proxy holds bytes, new connections and
//! closes, and delivers them after the link is healed. A closed link ends each connection as soon as it carries bytes,
//! and closes new ones, so that sites notice without a timeout.
//!
//! Two threads copy each direction of a connection: one reads, and one writes after the latency.

use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use quipu_node::{Rng, Time};
use quipu_sim::Latency;

use crate::world::process::clock::Clock;

/// Number of chunks of up to 64 KiB that one direction of a connection holds. The sender then has to wait.
const CHUNKS_IN_TRANSIT: usize = 256;

/// All links of a cluster. Dropping it stops the proxies. An idle connection ends only once it carries bytes again.
#[derive(Debug, Default)]
pub(super) struct Links {
    cuts: Arc<Cuts>,
    /// The ports of all proxies.
    ports: Vec<u16>,
}

/// The state of all links, shared with the proxy threads. `changed` wakes the threads that wait at a blocked direction.
#[derive(Debug)]
struct Cuts {
    state: Mutex<State>,
    changed: Condvar,
    clock: Clock,
}

impl Default for Cuts {
    fn default() -> Self {
        Self {
            state: Mutex::default(),
            changed: Condvar::new(),
            clock: Clock::start(),
        }
    }
}

#[derive(Debug, Default)]
struct State {
    /// Pairs of receiver and sender whose direction is cut.
    blocked: BTreeSet<(u16, u16)>,
    /// Pairs of sites whose link is closed, in both orders.
    closed: BTreeSet<(u16, u16)>,
    /// The one-way latency of all links, and the generator for its draws.
    latency: Option<(Latency, Rng)>,
    is_shut_down: bool,
}

/// The bytes of one read, and the time at which they arrive. An empty chunk is the end of the connection.
struct Chunk {
    due: Time,
    bytes: Vec<u8>,
}

/// One direction of a link.
#[derive(Clone, Copy, Debug)]
struct Direction {
    sender: u16,
    receiver: u16,
}

impl Links {
    /// Creates a link for connections from `client` to `server`, which listens on `port`. Returns the proxy's port.
    pub(super) fn add(&mut self, client: u16, server: u16, port: u16) -> io::Result<u16> {
        self.listen(Some(client), server, port)
    }

    /// Creates a link for connections from all sites to `server`, which listens on `port`. Returns the proxy's port.
    /// A connection that does not come from the [`source_address`] of a site counts as one from `server` itself.
    pub(super) fn add_shared(&mut self, server: u16, port: u16) -> io::Result<u16> {
        self.listen(None, server, port)
    }

    /// Starts a proxy to `port` and returns the proxy's own port. Without a `client`, the proxy is shared by all sites.
    fn listen(&mut self, client: Option<u16>, server: u16, port: u16) -> io::Result<u16> {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let proxy_port = listener.local_addr()?.port();
        self.ports.push(proxy_port);

        let cuts = Arc::clone(&self.cuts);
        thread::spawn(move || {
            for connection in listener.incoming() {
                if cuts.lock().is_shut_down {
                    return;
                }
                let Ok(connection) = connection else {
                    continue;
                };
                let cuts = Arc::clone(&cuts);
                let sender = client
                    .or_else(|| source_site(&connection))
                    .unwrap_or(server);
                let out = Direction {
                    sender,
                    receiver: server,
                };
                thread::spawn(move || proxy(&connection, port, out, &cuts));
            }
        });
        Ok(proxy_port)
    }

    /// Delays the bytes between different sites from now on, in each direction.
    pub(super) fn set_latency(&self, latency: Latency, seed: u64) {
        self.cuts.lock().latency = Some((latency, Rng::new(seed)));
    }

    /// Cuts the direction from `sender` to `receiver`.
    pub(super) fn block(&self, receiver: u16, sender: u16) {
        self.cuts.lock().blocked.insert((receiver, sender));
    }

    /// Restores all blocked directions.
    pub(super) fn heal(&self) {
        self.cuts.lock().blocked.clear();
        self.cuts.changed.notify_all();
    }

    /// Closes the link between two sites, or opens it again. The sites then connect anew.
    pub(super) fn set_closed(&self, one: u16, other: u16, is_closed: bool) {
        let closed = &mut self.cuts.lock().closed;
        for pair in [(one, other), (other, one)] {
            if is_closed {
                closed.insert(pair)
            } else {
                closed.remove(&pair)
            };
        }
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.cuts.lock().is_shut_down = true;
        self.cuts.changed.notify_all();
        // Wakes the listeners. If the connection fails, the listener has ended.
        self.ports
            .iter()
            .for_each(|port| _ = TcpStream::connect((Ipv4Addr::LOCALHOST, *port)));
    }
}

impl Cuts {
    /// Waits while this direction is blocked. Returns false if the link is closed, or if all links are shut down.
    fn wait_until_open(&self, direction: Direction) -> bool {
        let is_cut = |state: &mut State| {
            !state.is_shut_down
                && state
                    .blocked
                    .contains(&(direction.receiver, direction.sender))
        };
        let state = self.changed.wait_while(self.lock(), is_cut);
        let state = state.unwrap_or_else(PoisonError::into_inner);
        !state.is_shut_down
            && !state
                .closed
                .contains(&(direction.receiver, direction.sender))
    }

    fn draw_latency(&self, direction: Direction) -> Duration {
        if direction.sender == direction.receiver {
            return Duration::ZERO;
        }
        self.lock()
            .latency
            .as_mut()
            .map_or(Duration::ZERO, |(latency, rng)| latency.draw(1, rng))
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The loopback address from which a site connects to shared proxies.
pub(super) fn source_address(site: u16) -> Ipv4Addr {
    let [high, low] = (site + 1).to_be_bytes();
    Ipv4Addr::new(127, 1, high, low)
}

/// The site from whose [`source_address`] a connection comes.
fn source_site(connection: &TcpStream) -> Option<u16> {
    let IpAddr::V4(address) = connection.peer_addr().ok()?.ip() else {
        return None;
    };
    let [127, 1, high, low] = address.octets() else {
        return None;
    };
    u16::from_be_bytes([high, low]).checked_sub(1)
}

/// Connects the client to the server on `port`, and copies bytes in both directions until both are closed.
fn proxy(client: &TcpStream, port: u16, out: Direction, cuts: &Cuts) {
    if !cuts.wait_until_open(out) {
        return;
    }
    // If the server does not accept, the client's connection is closed.
    let Ok(server) = TcpStream::connect((Ipv4Addr::LOCALHOST, port)) else {
        return;
    };

    let _ = (client.set_nodelay(true), server.set_nodelay(true));
    let back = Direction {
        sender: out.receiver,
        receiver: out.sender,
    };
    thread::scope(|scope| {
        scope.spawn(|| copy(&server, client, back, cuts));
        copy(client, &server, out, cuts);
    });
}

/// Copies one direction of a connection. Each chunk of bytes is delayed, and none overtakes another.
#[expect(clippy::disallowed_methods, reason = "this world runs in real time")]
fn copy(from: &TcpStream, mut to: &TcpStream, direction: Direction, cuts: &Cuts) {
    let (in_transit, arriving) = sync_channel(CHUNKS_IN_TRANSIT);
    thread::scope(|scope| {
        scope.spawn(move || receive(from, &in_transit, direction, cuts));
        for Chunk { due, bytes } in arriving {
            thread::sleep(due.since(cuts.clock.now()));
            if !cuts.wait_until_open(direction) || bytes.is_empty() || to.write_all(&bytes).is_err()
            {
                break;
            }
        }
        // Passes the close on to the other side, and ends the receiving thread.
        let _ = (from.shutdown(Shutdown::Read), to.shutdown(Shutdown::Write));
    });
}

/// Reads a connection up to its end, and draws the latency of each chunk.
fn receive(
    mut from: &TcpStream,
    in_transit: &SyncSender<Chunk>,
    direction: Direction,
    cuts: &Cuts,
) {
    let mut buffer = vec![0; 1 << 16];
    loop {
        let count = match from.read(&mut buffer) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
            Ok(count) => count,
            Err(_) => 0,
        };
        let chunk = Chunk {
            due: cuts.clock.now() + cuts.draw_latency(direction),
            bytes: buffer[..count].to_vec(),
        };
        if in_transit.send(chunk).is_err() || count == 0 {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use quipu_sim::Distribution;

    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the pauses make separate chunks")]
    fn latency_delays_both_directions_and_keeps_the_order() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let mut links = Links::default();
        let port = links
            .add(1, 0, listener.local_addr().unwrap().port())
            .unwrap();
        let mean = Duration::from_millis(30);
        links.set_latency(
            Latency {
                mean,
                distribution: Distribution::Constant,
            },
            1,
        );
        let mut client = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        let (mut server, _) = listener.accept().unwrap();

        let clock = Clock::start();
        let mut byte = [0];
        let begin = clock.now();
        client.write_all(b"a").unwrap();
        server.read_exact(&mut byte).unwrap();
        server.write_all(b"b").unwrap();
        client.read_exact(&mut byte).unwrap();
        assert!(clock.now().since(begin) >= 2 * mean);

        links.set_latency(
            Latency {
                mean,
                distribution: Distribution::Uniform,
            },
            1,
        );
        client.set_nodelay(true).unwrap();
        for byte in 0..20 {
            client.write_all(&[byte]).unwrap();
            thread::sleep(Duration::from_millis(1));
        }
        drop(client);
        let mut all = Vec::new();
        server.read_to_end(&mut all).unwrap();
        assert_eq!(all, (0..20).collect::<Vec<u8>>(), "the end arrives last");
    }

    #[test]
    fn a_cut_holds_one_direction_until_it_is_healed() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let mut links = Links::default();
        let port = links
            .add(1, 0, listener.local_addr().unwrap().port())
            .unwrap();
        let mut client = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        let (mut server, _) = listener.accept().unwrap();
        let mut byte = [0];

        links.block(0, 1);
        client.write_all(b"a").unwrap();
        server.write_all(b"b").unwrap();
        client.read_exact(&mut byte).unwrap();
        assert_eq!(&byte, b"b", "the other direction is open");
        server
            .set_read_timeout(Some(Duration::from_millis(50)))
            .unwrap();
        assert!(server.read_exact(&mut byte).is_err(), "held");

        links.heal();
        server.set_read_timeout(None).unwrap();
        server.read_exact(&mut byte).unwrap();
        assert_eq!(&byte, b"a", "late, and not lost");
        drop(client);
        assert_eq!(server.read(&mut byte).unwrap(), 0, "the end arrives too");
    }

    #[test]
    fn a_closed_link_ends_its_connections_and_a_later_one_works() {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let mut links = Links::default();
        let port = links
            .add(1, 0, listener.local_addr().unwrap().port())
            .unwrap();
        let connect = || TcpStream::connect((Ipv4Addr::LOCALHOST, port)).unwrap();
        let mut byte = [0];

        let mut client = connect();
        let (mut server, _) = listener.accept().unwrap();
        links.set_closed(0, 1, true);
        client.write_all(b"a").unwrap();
        assert_eq!(server.read(&mut byte).unwrap(), 0, "closed");
        assert!(
            matches!(connect().read(&mut byte), Ok(0) | Err(_)),
            "a new connection is refused"
        );

        links.set_closed(1, 0, false);
        connect().write_all(b"b").unwrap();
        listener.accept().unwrap().0.read_exact(&mut byte).unwrap();
        assert_eq!(&byte, b"b");
    }
}
