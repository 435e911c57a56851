//! The protocol: a line of text for each request and each reply, over TCP.
//!
//! A peer is a client that sends `since VERSION`, and gets the changes that it lacks. It asks again and again, so a
//! lost message needs no queue and no acknowledgement.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::sync::Mutex;
use std::thread;
use std::time::Duration;

use quipu_crdt::Versioned;

use crate::Result;
use crate::replica::{Replica, lock};
use crate::shop::{Shop, ShopVersion};

const SYNC_INTERVAL: Duration = Duration::from_millis(100);
const PEER_TIMEOUT: Duration = Duration::from_secs(2);
const CLIENT_TIMEOUT: Duration = Duration::from_mins(1);

/// Further connections wait until one of these ends.
const MAX_CONNECTIONS: usize = 64;

/// A new peer receives the whole shop as one line, so the shop must fit into this size.
const MAX_LINE_BYTES: u64 = 64 << 20;

const USAGE: &str = "expected `increment KEY AMOUNT`, `count KEY`, `add USER PRODUCT QUANTITY [NOTE]`, \
                     `remove USER PRODUCT` or `cart USER`";

/// Serves clients and peers, forever.
pub(crate) fn listen(replica: &Mutex<Replica>, listener: &TcpListener) {
    thread::scope(|scope| {
        for _ in 0..MAX_CONNECTIONS {
            scope.spawn(|| {
                for stream in listener.incoming() {
                    if let Err(error) = stream.and_then(|stream| serve(replica, stream)) {
                        eprintln!("closed a connection: {error}");
                    }
                }
            });
        }
    });
}

fn serve(replica: &Mutex<Replica>, stream: TcpStream) -> io::Result<()> {
    let mut connection = Connection::new(stream, CLIENT_TIMEOUT)?;
    while let Some(request) = connection.receive()? {
        // The lock is released before the reply is sent, so a slow client delays nobody else.
        let reply = execute(&mut lock(replica), &request);
        connection.send(&reply.unwrap_or_else(|error| format!("error: {error}")))?;
    }
    Ok(())
}

fn execute(replica: &mut Replica, request: &str) -> Result<String> {
    if let Some(version) = request.strip_prefix("since ") {
        let missing = replica.shop().since(&serde_json::from_str(version)?);
        return Ok(serde_json::to_string(&missing)?);
    }

    let words: Vec<&str> = request.split_whitespace().collect();
    match &words[..] {
        ["count", key] => return Ok(replica.shop().count(key).to_string()),
        ["cart", user] => return Ok(replica.shop().describe_cart(user)),
        ["increment", key, amount] => {
            let amount = amount.parse()?;
            replica.write(|shop, id| shop.increment(id, key, amount))?;
        }
        ["add", user, product, quantity, note @ ..] => {
            let quantity = quantity.parse()?;
            replica.write(|shop, id| shop.add(id, user, product, quantity, &note.join(" ")))?;
        }
        ["remove", user, product] => replica.write(|shop, id| shop.remove(id, user, product))?,
        _ => return Err(USAGE.into()),
    }
    Ok("ok".to_owned())
}

/// Fetches a peer's changes, forever. Reports the start and the end of each outage.
pub(crate) fn follow(replica: &Mutex<Replica>, peer: SocketAddr) {
    let mut was_reachable = true;
    loop {
        let version = lock(replica).shop().version();
        let fetched = fetch(peer, &version);
        match &fetched {
            Ok(_) if !was_reachable => eprintln!("synchronizing with {peer}"),
            Err(error) if was_reachable => eprintln!("cannot synchronize with {peer}: {error}"),
            _ => {}
        }
        was_reachable = fetched.is_ok();

        if let Ok(delta) = fetched {
            lock(replica).receive(&delta);
        }
        thread::sleep(SYNC_INTERVAL);
    }
}

/// Asks a peer for the changes that a shop with this version lacks.
pub(crate) fn fetch(peer: SocketAddr, version: &ShopVersion) -> Result<Shop> {
    let stream = TcpStream::connect_timeout(&peer, PEER_TIMEOUT)?;
    let mut connection = Connection::new(stream, PEER_TIMEOUT)?;
    connection.send(&format!("since {}", serde_json::to_string(version)?))?;

    let reply = connection.receive()?.ok_or("it closed the connection")?;
    match reply.strip_prefix("error: ") {
        Some(error) => Err(error.into()),
        None => Ok(serde_json::from_str(&reply)?),
    }
}

/// A socket that carries lines, and fails when the other side stalls.
struct Connection(BufReader<TcpStream>);

impl Connection {
    fn new(stream: TcpStream, timeout: Duration) -> io::Result<Self> {
        stream.set_read_timeout(Some(timeout))?;
        stream.set_write_timeout(Some(timeout))?;
        Ok(Self(BufReader::new(stream)))
    }

    fn send(&mut self, line: &str) -> io::Result<()> {
        self.0.get_mut().write_all(format!("{line}\n").as_bytes())
    }

    /// Returns the next line, or `None` if the other side has closed the connection.
    fn receive(&mut self) -> io::Result<Option<String>> {
        let mut line = String::new();
        self.0.by_ref().take(MAX_LINE_BYTES).read_line(&mut line)?;
        match line.pop() {
            None => Ok(None),
            Some('\n') => Ok(Some(line)),
            // The beginning of `increment views 100` is a valid request too, and must not run.
            Some(_) => Err(io::Error::other("a line was cut off, or is too long")),
        }
    }
}
