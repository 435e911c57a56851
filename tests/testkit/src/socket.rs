//! Loopback connections whose reads and writes fail after [`TIMEOUT`].

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::time::Duration;

use crate::{TIMEOUT, wait_for};

/// Connects to a port of this machine.
#[track_caller]
pub fn connect(port: u16) -> TcpStream {
    match try_connect(port) {
        Ok(stream) => stream,
        Err(error) => panic!("cannot connect to port {port}: {error}"),
    }
}

/// Like [`connect`], but returns an error if nothing listens.
pub fn try_connect(port: u16) -> io::Result<TcpStream> {
    let stream = TcpStream::connect_timeout(&(Ipv4Addr::LOCALHOST, port).into(), TIMEOUT)?;
    stream.set_nodelay(true)?;
    set_timeout(&stream, TIMEOUT)?;
    Ok(stream)
}

/// Waits for the next connection. The listener is non-blocking afterwards.
#[track_caller]
pub fn accept(listener: &TcpListener) -> TcpStream {
    listener.set_nonblocking(true).unwrap();
    let (stream, _) = wait_for("a connection", || match listener.accept() {
        Err(error) if error.kind() == ErrorKind::WouldBlock => None,
        accepted => Some(accepted.unwrap()),
    });

    // On macOS, a connection inherits the mode of its listener.
    stream.set_nonblocking(false).unwrap();
    set_timeout(&stream, TIMEOUT).unwrap();
    stream
}

pub(crate) fn set_timeout(stream: &TcpStream, timeout: Duration) -> io::Result<()> {
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_ends_of_a_connection_have_timeouts() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();

        for stream in [connect(port), accept(&listener)] {
            assert_eq!(stream.read_timeout().unwrap(), Some(TIMEOUT));
            assert_eq!(stream.write_timeout().unwrap(), Some(TIMEOUT));
        }
    }
}
