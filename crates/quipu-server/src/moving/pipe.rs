//! A connection to a server that gets many commands before it has replied to the first.

use std::collections::VecDeque;
use std::io::{self, BufWriter, Write};
use std::net::TcpStream;

use quipu_rdb::{Error, Input, Texts};

use crate::tls::{ALERT, unreadable};

/// Most commands without a reply, and the most bytes of them.
const COMMANDS: usize = 5000;
const BYTES: usize = 16 << 20;

/// Size of the buffer for commands.
const BUFFER: usize = 256 << 10;

/// A connection. `T` describes a command for the time of its reply.
pub(super) struct Pipe<T> {
    replies: Input<TcpStream>,
    commands: BufWriter<TcpStream>,
    sent: VecDeque<(T, usize)>,
    bytes: usize,
}

impl<T> Pipe<T> {
    pub(super) fn new(stream: TcpStream) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        let commands = BufWriter::with_capacity(BUFFER, stream.try_clone()?);
        Ok(Self { replies: Input::new(stream), commands, sent: VecDeque::new(), bytes: 0 })
    }

    pub(super) fn send<'a>(
        &mut self,
        words: impl ExactSizeIterator<Item = &'a [u8]>,
        about: T,
    ) -> io::Result<()> {
        write!(self.commands, "*{}\r\n", words.len())?;
        let mut size = 0;
        for word in words {
            write!(self.commands, "${}\r\n", word.len())?;
            self.commands.write_all(word)?;
            self.commands.write_all(b"\r\n")?;
            size += word.len();
        }
        self.sent.push_back((about, size));
        self.bytes += size;
        Ok(())
    }

    /// Returns true if replies should be read before the next command is sent.
    pub(super) fn is_full(&self) -> bool {
        self.sent.len() >= COMMANDS || self.bytes >= BYTES
    }

    /// Reads the next reply: its texts and numbers, or its error. Returns `None` if there is a reply to every command.
    pub(super) fn receive(&mut self) -> io::Result<Option<(T, Result<Texts, String>)>> {
        let Some((about, size)) = self.sent.pop_front() else { return Ok(None) };
        self.bytes -= size;
        self.commands.flush()?;
        let mut reply = Ok(Texts::default());
        let mut left = 1_usize;
        // An alert has no line.
        if self.replies.is_before(&[ALERT]).map_err(failure)? {
            return Err(unreadable(ALERT));
        }
        while left > 0 {
            left -= 1;
            let line = self.replies.line().map_err(failure)?.ok_or(io::ErrorKind::UnexpectedEof)?;
            let (mark, text) = line.split_first().ok_or(io::ErrorKind::InvalidData)?;
            let text = String::from_utf8_lossy(text).into_owned();
            match (mark, &mut reply) {
                (b'-', _) => reply = Err(text),
                (b'*', _) => left += text.parse().unwrap_or(0),
                // A negative length stands for no value.
                (b'$', reply) => {
                    if let Ok(length) = text.parse::<usize>() {
                        let text = self.replies.take(length + 2).map_err(failure)?;
                        if let Ok(texts) = reply {
                            texts.push(&text[..length]);
                        }
                    }
                }
                (b':', Ok(texts)) => texts.push(text.as_bytes()),
                (b':' | b'+', _) => {}
                (first, _) => return Err(unreadable(*first)),
            }
        }
        Ok(Some((about, reply)))
    }
}

fn failure(error: Error) -> io::Error {
    match error {
        Error::Source(error) => error,
        other => io::Error::new(io::ErrorKind::InvalidData, other.to_string()),
    }
}
