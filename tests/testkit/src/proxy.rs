//! A TCP proxy that simulates a long-distance link: it adds a delay, limits the bandwidth, and can be cut.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError, mpsc};
use std::time::{Duration, Instant};

/// The maximum size of one read, in bytes.
const CHUNK: usize = 16 << 10;

/// The maximum number of chunks in flight in one direction. Beyond it, the sender blocks.
const WINDOW: usize = 64;

/// Forwards connections to a server, except while it is cut. It runs until this process ends.
pub struct Proxy {
    /// The port on which the proxy listens.
    pub port: u16,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The port of the server, or 0 while it is not known.
    target: u16,
    is_cut: bool,
    /// True if the open connections drop what the server sends.
    drops_replies: Arc<AtomicBool>,
    /// Both sockets of each connection since the last cut.
    open: Vec<TcpStream>,
    shape: Arc<Mutex<Shape>>,
    traffic: Arc<AtomicU64>,
}

/// The delay and the bandwidth limit. They apply to each direction of each connection separately.
#[derive(Clone, Copy, Default)]
struct Shape {
    delay: Duration,
    bytes_per_second: Option<u32>,
}

impl Proxy {
    /// Starts a proxy on a free port. It forwards nothing until [`Self::set_target`] is called.
    pub fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);

        std::thread::spawn(move || {
            for from in listener.incoming().map_while(Result::ok) {
                // A connection that cannot be forwarded is closed.
                let _ = connect(&shared, from);
            }
        });
        Self { port, state }
    }

    /// Starts a proxy for a server, with a one-way delay and a limited bandwidth.
    pub fn slow(port: u16, delay_ms: u64, bytes_per_second: u32) -> Self {
        let proxy = Self::start();
        proxy.set_target(port);
        proxy.shape(delay_ms, Some(bytes_per_second));
        proxy
    }

    /// Sets the one-way delay and the bandwidth, also for open connections. `None` means unlimited.
    pub fn shape(&self, delay_ms: u64, bytes_per_second: Option<u32>) {
        let shape = Shape {
            delay: Duration::from_millis(delay_ms),
            bytes_per_second,
        };
        *self.state.lock().unwrap().shape.lock().unwrap() = shape;
    }

    /// Sets the port to which new connections are forwarded.
    pub fn set_target(&self, port: u16) {
        self.state.lock().unwrap().target = port;
    }

    /// Returns the number of bytes that have arrived in both directions.
    pub fn traffic(&self) -> u64 {
        self.state.lock().unwrap().traffic.load(Ordering::Relaxed)
    }

    /// Discards everything that the server sends, until the next cut.
    pub fn drop_replies(&self) {
        self.state
            .lock()
            .unwrap()
            .drops_replies
            .store(true, Ordering::SeqCst);
    }

    /// Closes all connections, and closes new ones at once until [`Self::heal`] is called.
    pub fn cut(&self) {
        let mut state = self.state.lock().unwrap();
        state.is_cut = true;
        // Open connections keep the old flag. New ones must forward replies again.
        state.drops_replies = Arc::default();
        for stream in state.open.drain(..) {
            // The other end may have closed it before.
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    /// Forwards new connections again after a cut.
    pub fn heal(&self) {
        self.state.lock().unwrap().is_cut = false;
    }
}

/// Forwards an accepted connection to the server, or closes it if the proxy is cut.
fn connect(state: &Mutex<State>, from: TcpStream) -> io::Result<()> {
    let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
    if state.is_cut {
        return Ok(());
    }

    let to = TcpStream::connect(("127.0.0.1", state.target))?;
    from.set_nodelay(true)?;
    to.set_nodelay(true)?;
    state.open.extend([from.try_clone()?, to.try_clone()?]);

    spawn_relay(from.try_clone()?, to.try_clone()?, Arc::default(), &state);
    spawn_relay(to, from, Arc::clone(&state.drops_replies), &state);
    Ok(())
}

/// Starts two threads that copy one direction of a connection. One reads at the limited rate, and the other writes each
/// chunk after the delay.
#[expect(clippy::disallowed_methods, reason = "servers run in real time")]
fn spawn_relay(
    mut from: TcpStream,
    mut to: TcpStream,
    discards_data: Arc<AtomicBool>,
    state: &State,
) {
    let shape = Arc::clone(&state.shape);
    let traffic = Arc::clone(&state.traffic);
    let (sender, in_flight) = mpsc::sync_channel(WINDOW);

    // Either end may close the connection at any time.
    std::thread::spawn(move || {
        let mut bytes = vec![0; CHUNK];
        while let Ok(length @ 1..) = from.read(&mut bytes) {
            traffic.fetch_add(length as u64, Ordering::Relaxed);
            let Shape {
                delay,
                bytes_per_second,
            } = *shape.lock().unwrap();
            if let Some(rate) = bytes_per_second {
                std::thread::sleep(Duration::from_secs_f64(length as f64 / f64::from(rate)));
            }
            let chunk = (Instant::now() + delay, bytes[..length].to_vec());
            if !discards_data.load(Ordering::SeqCst) && sender.send(chunk).is_err() {
                break;
            }
        }
    });

    std::thread::spawn(move || {
        for (arrival, bytes) in in_flight {
            std::thread::sleep(arrival.saturating_duration_since(Instant::now()));
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}
