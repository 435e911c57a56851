//! A counter service over TCP that survives `kill -9`, alone or with others.
//!
//! ```text
//! cargo run --package quipu-crdt --all-features --example counter -- east 7001
//! cargo run --package quipu-crdt --all-features --example counter -- west 7002 localhost:7001
//! ```
//!
//! `nc localhost 7001` connects to the first service. A line such as `5` or `-2` changes the counter, and an
//! empty line only reads it. The reply is the value. Both services soon have the same value. If one is
//! killed, the other continues. When it is started again, nothing is missing.
//!
//! Each service keeps its changes in a log, `east.log` and `west.log`. To start afresh, remove both.

#![expect(
    clippy::print_stdout,
    clippy::print_stderr,
    reason = "a service says where it listens"
)]
#![expect(clippy::disallowed_methods, reason = "a service waits in real time")]

use std::error::Error;
use std::fs::{File, OpenOptions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use std::{env, process, thread};

use quipu_crdt::{Lattice, PnCounter, ReplicaId, fresh_replica_id};

struct Service {
    id: ReplicaId,
    counter: PnCounter,
    /// All deltas, one per line.
    log: File,
}

impl Service {
    /// Opens or creates the log of the service `name`, and joins all deltas in it.
    fn open(name: &str) -> io::Result<Self> {
        let mut log = OpenOptions::new()
            .read(true)
            .append(true)
            .create(true)
            .open(format!("{name}.log"))?;
        let mut text = String::new();
        log.read_to_string(&mut text)?;
        // A last line without a newline means that the process was killed during a write. That change was never
        // acknowledged, so it is cut off.
        let complete_len = text.rfind('\n').map_or(0, |end| end + 1);
        log.set_len(complete_len as u64)?;
        let mut counter = PnCounter::default();
        for line in text[..complete_len].lines() {
            counter.join(&serde_json::from_str(line)?);
        }
        // Each change is durable before it is sent, so a restart needs no new incarnation.
        Ok(Self {
            id: fresh_replica_id!(name),
            counter,
            log,
        })
    }

    /// Changes the counter and returns its value.
    fn add(&mut self, change: i64) -> Result<i128, Box<dyn Error>> {
        // The delta is computed on a copy, so that the counter changes only after the delta is durable.
        let delta = self.counter.clone().add(self.id, change)?;
        self.persist_and_join(&delta);
        Ok(self.counter.value())
    }

    /// Writes the new part of a delta to the log, and only then joins it. Exits the process if the write fails.
    fn persist_and_join(&mut self, delta: &PnCounter) {
        let missing = delta.difference(&self.counter);
        if missing.is_bottom() {
            return;
        }
        let line = serde_json::to_string(&missing).expect("counters have a JSON form") + "\n";
        if let Err(error) = self
            .log
            .write_all(line.as_bytes())
            .and_then(|()| self.log.sync_data())
        {
            eprintln!("cannot write the log: {error}");
            process::exit(1);
        }
        self.counter.join(&missing);
    }
}

fn lock(service: &Mutex<Service>) -> MutexGuard<'_, Service> {
    service
        .lock()
        .expect("no thread panics while it holds the lock")
}

/// Answers a client, which sends changes, or another service, which sends its counter.
fn answer(service: &Mutex<Service>, line: &str) -> Result<String, Box<dyn Error>> {
    let mut service = lock(service);
    if line.starts_with('{') {
        service.persist_and_join(&serde_json::from_str(line)?);
        return Ok(serde_json::to_string(&service.counter)?);
    }
    let change = if line.is_empty() { 0 } else { line.parse()? };
    Ok(service.add(change)?.to_string())
}

fn serve(service: &Mutex<Service>, stream: &TcpStream) -> io::Result<()> {
    for line in BufReader::new(stream).lines() {
        let answer =
            answer(service, line?.trim()).unwrap_or_else(|error| format!("error: {error}"));
        writeln!(&*stream, "{answer}")?;
    }
    Ok(())
}

/// Exchanges counters with another service.
fn exchange(service: &Mutex<Service>, peer: &str) -> Result<(), Box<dyn Error>> {
    let stream = TcpStream::connect(peer)?;
    stream.set_read_timeout(Some(Duration::from_secs(5)))?;
    let ours = serde_json::to_string(&lock(service).counter)?;
    writeln!(&stream, "{ours}")?;
    let mut theirs = String::new();
    BufReader::new(&stream).read_line(&mut theirs)?;
    lock(service).persist_and_join(&serde_json::from_str(&theirs)?);
    Ok(())
}

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [name, port, peers @ ..] = &arguments[..] else {
        return Err("usage: counter NAME PORT [HOST:PORT]...".into());
    };

    let service = Mutex::new(Service::open(name)?);
    let listener = TcpListener::bind(("localhost", port.parse()?))?;
    println!(
        "{name} counts {} at {}",
        lock(&service).counter.value(),
        listener.local_addr()?
    );

    thread::scope(|scope| {
        for peer in peers {
            scope.spawn(|| {
                loop {
                    // A service that is down is asked again later.
                    let _ = exchange(&service, peer);
                    thread::sleep(Duration::from_millis(200));
                }
            });
        }
        for stream in listener.incoming().flatten() {
            let service = &service;
            scope.spawn(move || serve(service, &stream));
        }
    });
    Ok(())
}
