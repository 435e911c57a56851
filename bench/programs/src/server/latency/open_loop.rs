//! An open-loop load generator: it sends requests on a fixed schedule, whether or not previous ones were answered.
//!
//! Latency counts from the time at which a request was due, not from the time at which it was written. A stall of the
//! server, or of the generator, therefore shows in every request that it delays. A client that waits for each reply would
//! record one slow request instead (coordinated omission).

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, bail, ensure};

use crate::server::client::encode;
use crate::server::servers::pin_current_thread;

/// The latency at which a run fails. It bounds the backlog of a server that cannot sustain the rate.
const TIMEOUT: Duration = Duration::from_secs(20);

/// Evenly spaced send times.
#[derive(Clone, Copy)]
pub(super) struct Schedule {
    per_second: u64,
}

impl Schedule {
    pub(super) const fn new(per_second: usize) -> Self {
        Self {
            per_second: per_second as u64,
        }
    }

    /// Returns the time at which a request is due. It is computed from the index, so rounding errors do not accumulate.
    fn due(self, index: u64) -> Duration {
        let seconds = index / self.per_second;
        let nanos = index % self.per_second * 1_000_000_000 / self.per_second;
        Duration::from_secs(seconds) + Duration::from_nanos(nanos)
    }
}

/// A command and the only correct reply to it, both encoded in RESP.
pub(super) struct Request {
    command: String,
    reply: String,
}

impl Request {
    pub(super) fn new(args: &[&str], reply: String) -> Self {
        let command = encode(args);
        Self { command, reply }
    }
}

/// An answered request.
#[derive(Debug, PartialEq)]
pub(super) struct Sample {
    /// The time at which it was due, from the start of the run.
    pub(super) due: Duration,
    /// The time from `due` to the last byte of the reply.
    pub(super) latency: Duration,
}

/// A thread that sends the load.
pub(super) struct Generator {
    started: Instant,
    stop: Arc<AtomicBool>,
    thread: JoinHandle<Result<Vec<Sample>>>,
}

impl Generator {
    /// Connects to a local port, and starts to send `request(0)`, `request(1)` and so on, over the connections in turn.
    ///
    /// The thread polls without sleeping, because a timer's slack is as long as a fast reply. It should have a `core` of
    /// its own.
    pub(super) fn start(
        port: u16,
        connections: usize,
        core: Option<&'static str>,
        schedule: Schedule,
        request: impl Fn(u64) -> Request + Send + 'static,
    ) -> Result<Self> {
        let connections = (0..connections)
            .map(|_| Connection::open(port))
            .collect::<io::Result<Vec<_>>>()
            .with_context(|| format!("cannot connect to port {port}"))?;

        let started = Instant::now();
        let stop = Arc::new(AtomicBool::new(false));
        let is_stopped = Arc::clone(&stop);
        let thread = thread::spawn(move || {
            if let Some(core) = core {
                pin_current_thread(core)?;
            }
            generate(connections, schedule, started, &is_stopped, request)
        });
        Ok(Self {
            started,
            stop,
            thread,
        })
    }

    /// Returns the time since the start, on the clock of [`Sample::due`].
    pub(super) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Stops sending, and waits for the replies to all requests that were due. Fails if a reply was wrong.
    pub(super) fn stop(self) -> Result<Vec<Sample>> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread
            .join()
            .map_err(|_| anyhow!("the load generator panicked"))?
    }
}

/// Sends requests until `is_stopped`, and returns when all are answered.
fn generate(
    mut connections: Vec<Connection>,
    schedule: Schedule,
    started: Instant,
    is_stopped: &AtomicBool,
    request: impl Fn(u64) -> Request,
) -> Result<Vec<Sample>> {
    let mut samples = Vec::new();
    let mut buffer = vec![0; 1 << 16];
    let mut index = 0;
    let mut turn = 0;
    let mut is_sending = true;

    while is_sending
        || connections
            .iter()
            .any(|connection| connection.pipeline.is_busy())
    {
        if is_sending {
            // The flag is read before the clock, so every request that was due before the stop is sent.
            is_sending = !is_stopped.load(Ordering::Relaxed);
            let now = started.elapsed();
            while schedule.due(index) <= now {
                connections[turn]
                    .pipeline
                    .push(schedule.due(index), request(index));
                index += 1;
                turn = (turn + 1) % connections.len();
            }
        }

        for connection in &mut connections {
            if connection.pipeline.is_busy() {
                connection.poll(started, &mut buffer, &mut samples)?;
            }
        }
    }
    Ok(samples)
}

/// A non-blocking socket with its requests.
struct Connection {
    socket: TcpStream,
    pipeline: Pipeline,
}

impl Connection {
    fn open(port: u16) -> io::Result<Self> {
        let socket = TcpStream::connect(("127.0.0.1", port))?;
        socket.set_nodelay(true)?;
        socket.set_nonblocking(true)?;
        Ok(Self {
            socket,
            pipeline: Pipeline::default(),
        })
    }

    /// Writes and reads as much as is possible without blocking. Adds a sample for each complete reply.
    fn poll(
        &mut self,
        started: Instant,
        buffer: &mut [u8],
        samples: &mut Vec<Sample>,
    ) -> Result<()> {
        let unsent = &mut self.pipeline.unsent;
        if !unsent.is_empty() {
            match self.socket.write(unsent) {
                Ok(length) => drop(unsent.drain(..length)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => return Err(error).context("cannot send a request"),
            }
        }

        let length = match self.socket.read(buffer) {
            Ok(0) => bail!("the server has closed a connection"),
            Ok(length) => length,
            Err(error) if error.kind() == ErrorKind::WouldBlock => 0,
            Err(error) => return Err(error).context("cannot read a reply"),
        };
        self.pipeline
            .receive(&buffer[..length], started.elapsed(), samples)
    }
}

/// The unanswered requests of one connection. It does no I/O.
#[derive(Default)]
struct Pipeline {
    unsent: Vec<u8>,
    /// The due time and the expected reply of each request, oldest first.
    pending: VecDeque<(Duration, String)>,
    /// The number of bytes of the oldest request's reply that have arrived.
    received: usize,
}

impl Pipeline {
    fn is_busy(&self) -> bool {
        !self.pending.is_empty()
    }

    fn push(&mut self, due: Duration, request: Request) {
        self.unsent.extend_from_slice(request.command.as_bytes());
        self.pending.push_back((due, request.reply));
    }

    /// Adds a sample for each reply that `bytes` complete. Fails if they are not the expected ones, or if the oldest
    /// request has timed out.
    fn receive(
        &mut self,
        mut bytes: &[u8],
        now: Duration,
        samples: &mut Vec<Sample>,
    ) -> Result<()> {
        while let Some((due, reply)) = self.pending.front() {
            let due = *due;
            let latency = now.saturating_sub(due);
            ensure!(
                latency < TIMEOUT,
                "a request has waited for {TIMEOUT:?}; the server cannot sustain this rate"
            );

            let expected = &reply.as_bytes()[self.received..];
            let length = expected.len().min(bytes.len());
            if bytes[..length] != expected[..length] {
                break;
            }
            bytes = &bytes[length..];
            if length < expected.len() {
                self.received += length;
                break;
            }

            samples.push(Sample { due, latency });
            self.pending.pop_front();
            self.received = 0;
        }

        ensure!(
            bytes.is_empty(),
            "unexpected reply: {}",
            bytes[..bytes.len().min(200)].escape_ascii()
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::sync::mpsc;

    use super::*;

    const fn millis(count: u64) -> Duration {
        Duration::from_millis(count)
    }

    fn ping(_index: u64) -> Request {
        Request::new(&["PING"], "+PONG\r\n".to_owned())
    }

    /// Returns a pipeline with pings that were due at 0, 1, 2, ... milliseconds.
    fn pings(count: u64) -> Pipeline {
        let mut pipeline = Pipeline::default();
        for index in 0..count {
            pipeline.push(Schedule::new(1000).due(index), ping(index));
        }
        pipeline
    }

    #[test]
    fn the_schedule_is_even_and_does_not_drift() {
        let schedule = Schedule::new(3);
        let nanos = [0, 1, 2, 3].map(|index| schedule.due(index).as_nanos());
        assert_eq!(nanos, [0, 333_333_333, 666_666_666, 1_000_000_000]);
        assert_eq!(schedule.due(3 * 86_400), Duration::from_hours(24));
    }

    #[test]
    fn latency_ends_with_the_last_byte_of_each_reply() {
        let mut pipeline = pings(3);
        let mut samples = Vec::new();
        for (bytes, now) in [
            ("+PO", 5),
            ("", 6),
            ("NG\r\n+PONG\r\n+", 10),
            ("PONG\r\n", 30),
        ] {
            pipeline
                .receive(bytes.as_bytes(), millis(now), &mut samples)
                .unwrap();
        }

        let expected = [(0, 10), (1, 9), (2, 28)].map(|(due, latency)| Sample {
            due: millis(due),
            latency: millis(latency),
        });
        assert_eq!(samples, expected);
        assert!(!pipeline.is_busy());
    }

    #[test]
    fn wrong_extra_and_missing_replies_fail() {
        for (bytes, now, expected) in [
            ("-ERR\r\n", millis(1), "unexpected reply: -ERR"),
            ("+PONG\r\n+OK\r\n", millis(1), "unexpected reply: +OK"),
            ("", TIMEOUT, "cannot sustain this rate"),
        ] {
            let error = pings(1)
                .receive(bytes.as_bytes(), now, &mut Vec::new())
                .unwrap_err();
            assert!(error.to_string().contains(expected), "{error}");
        }
    }

    #[test]
    fn a_stall_counts_for_every_request_that_was_due_during_it() {
        const STALLED: usize = 50;
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let schedule = Schedule::new(1000);
        let generator = Generator::start(port, 1, None, schedule, ping).unwrap();

        // The server answers nothing until it has 50 requests, which a closed-loop client would never send.
        let (resumed, has_resumed) = mpsc::channel();
        let server = thread::spawn(move || {
            let (mut socket, _) = listener.accept().unwrap();
            let mut command = ping(0).command.into_bytes();
            socket.read_exact(&mut command.repeat(STALLED)).unwrap();
            socket.write_all(&b"+PONG\r\n".repeat(STALLED)).unwrap();
            resumed.send(()).unwrap();
            while socket.read_exact(&mut command).is_ok() {
                socket.write_all(b"+PONG\r\n").unwrap();
            }
        });
        has_resumed.recv().unwrap();
        let stopped = generator.elapsed();
        let samples = generator.stop().unwrap();
        server.join().unwrap();

        for (index, sample) in (0..).zip(&samples) {
            assert_eq!(sample.due, schedule.due(index));
            assert!(sample.due + sample.latency >= millis(49), "{sample:?}");
        }
        assert!(schedule.due(samples.len() as u64) > stopped);
    }
}
