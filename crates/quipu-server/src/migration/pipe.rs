//! A connection to a server that gets many commands before it has replied to the first.

use std::io::{self, BufWriter, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use quipu_rdb::{Error, Input};
use quipu_store::Reply;

use crate::net::resp::write_command;
use crate::net::tls::{ALERT, unreadable};

/// Size of the buffer for commands.
const BUFFER: usize = 256 << 10;

/// Time after which a silent server is tested with a new connection, and the timeout of that test.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Maximum depth of a reply.
const MAX_DEPTH: usize = 32;

pub(super) struct Pipe {
    replies: Input<Socket>,
    commands: BufWriter<Socket>,
}

impl Pipe {
    pub(super) fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        let commands = BufWriter::with_capacity(BUFFER, Socket(stream.try_clone()?));
        Ok(Self { replies: Input::new(Socket(stream)), commands })
    }

    pub(super) fn send(&mut self, args: &[&[u8]]) -> io::Result<()> {
        write_command(&mut self.commands, args)
    }

    pub(super) fn receive(&mut self) -> io::Result<Reply> {
        self.commands.flush()?;
        // An alert has no line.
        if self.replies.is_before(&[ALERT]).map_err(failure)? {
            return Err(unreadable(ALERT));
        }
        self.read(MAX_DEPTH)
    }

    fn read(&mut self, depth: usize) -> io::Result<Reply> {
        let line = self.replies.line().map_err(failure)?.ok_or(ErrorKind::UnexpectedEof)?;
        let (&mark, text) = line.split_first().ok_or(ErrorKind::InvalidData)?;
        let text = String::from_utf8_lossy(text).into_owned();
        Ok(match (mark, text.parse::<u32>()) {
            (b'-', _) => Reply::Error(text),
            (b'+', _) => Reply::Status(text),
            (b':', _) => Reply::Integer(text.parse().map_err(|_| ErrorKind::InvalidData)?),
            (b'$', Ok(length)) => {
                let length = length as usize;
                Reply::Bulk(self.replies.take(length + 2).map_err(failure)?[..length].to_vec())
            }
            (b'*', Ok(length)) if depth > 0 => {
                Reply::Array((0..length).map(|_| self.read(depth - 1)).collect::<Result<_, _>>()?)
            }
            (b'$' | b'*', _) if text == "-1" => Reply::Null,
            _ => return Err(unreadable(mark)),
        })
    }
}

/// A socket that waits while its server answers other connections. A full disk holds up replies.
struct Socket(TcpStream);

impl Socket {
    fn retry<T>(&mut self, mut attempt: impl FnMut(&mut TcpStream) -> io::Result<T>) -> io::Result<T> {
        loop {
            match attempt(&mut self.0) {
                Err(error) if is_timeout(&error) => {
                    self.probe().map_err(|_| io::Error::new(ErrorKind::TimedOut, "it does not answer"))?;
                }
                result => return result,
            }
        }
    }

    fn probe(&self) -> io::Result<()> {
        let mut probe = TcpStream::connect_timeout(&self.0.peer_addr()?, TIMEOUT)?;
        probe.set_read_timeout(Some(TIMEOUT))?;
        probe.write_all(b"PING\r\n")?;
        probe.read_exact(&mut [0])
    }
}

impl Read for Socket {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.retry(|stream| stream.read(bytes))
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.retry(|stream| stream.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) fn is_timeout(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut)
}

fn failure(error: Error) -> io::Error {
    match error {
        Error::Source(error) => error,
        other => io::Error::new(ErrorKind::InvalidData, other.to_string()),
    }
}
