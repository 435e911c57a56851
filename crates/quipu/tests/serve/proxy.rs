//! A proxy whose connections can be cut.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// Forwards connections to a server, except while it is cut.
pub(crate) struct Proxy {
    pub(crate) port: u16,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    /// The port of the server, or 0 while it is not known.
    target: u16,
    is_cut: bool,
    /// True if the open connections drop what the server sends.
    is_mute: Arc<AtomicBool>,
    open: Vec<TcpStream>,
}

impl Proxy {
    pub(crate) fn start() -> Self {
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

    pub(crate) fn lead_to(&self, port: u16) {
        self.state.lock().unwrap().target = port;
    }

    /// Drops what the server sends, until the next cut.
    pub(crate) fn drop_answers(&self) {
        self.state.lock().unwrap().is_mute.store(true, Ordering::SeqCst);
    }

    /// Breaks all connections and accepts no more.
    pub(crate) fn cut(&self) {
        let mut state = self.state.lock().unwrap();
        (state.is_cut, state.is_mute) = (true, Arc::default());
        for stream in state.open.drain(..) {
            // The other end may have closed it before.
            let _ = stream.shutdown(Shutdown::Both);
        }
    }

    pub(crate) fn heal(&self) {
        self.state.lock().unwrap().is_cut = false;
    }
}

fn connect(state: &Mutex<State>, from: TcpStream) -> io::Result<()> {
    let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
    if state.is_cut {
        return Ok(());
    }
    let to = TcpStream::connect(("127.0.0.1", state.target))?;
    state.open.extend([from.try_clone()?, to.try_clone()?]);
    pass(from.try_clone()?, to.try_clone()?, Arc::default());
    pass(to, from, Arc::clone(&state.is_mute));
    Ok(())
}

fn pass(mut from: TcpStream, mut to: TcpStream, drops: Arc<AtomicBool>) {
    std::thread::spawn(move || {
        // Either end may close the connection at any time.
        let mut bytes = [0; 8192];
        while let Ok(length @ 1..) = from.read(&mut bytes) {
            if !drops.load(Ordering::SeqCst) && to.write_all(&bytes[..length]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}
