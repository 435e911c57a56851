//! A connection to a server under test.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result};

/// The number of commands that a pipeline sends before it reads their replies.
const BATCH: usize = 1000;

const TIMEOUT: Duration = Duration::from_mins(2);

/// A reply, flattened to its strings and numbers. Nulls are dropped.
pub(crate) type Reply = Vec<Vec<u8>>;

/// A blocking RESP2 connection. An error reply becomes an `Err`.
pub(crate) struct Client {
    reader: BufReader<TcpStream>,
    writer: BufWriter<TcpStream>,
}

impl Client {
    /// Connects to a port on this machine.
    pub(crate) fn new(port: u16) -> Result<Self> {
        let connect = || {
            let socket = TcpStream::connect(("127.0.0.1", port))?;
            socket.set_nodelay(true)?;
            socket.set_read_timeout(Some(TIMEOUT))?;
            socket.set_write_timeout(Some(TIMEOUT))?;
            let writer = BufWriter::with_capacity(1 << 20, socket.try_clone()?);
            io::Result::Ok(Self {
                reader: BufReader::new(socket),
                writer,
            })
        };
        connect().with_context(|| format!("cannot connect to port {port}"))
    }

    /// Sends one command, and returns its reply.
    pub(crate) fn call(&mut self, args: &[impl AsRef<[u8]>]) -> Result<Reply> {
        let reply = self
            .write(args)
            .and_then(|()| self.writer.flush())
            .and_then(|()| self.read());
        reply.with_context(|| format!("{} failed", String::from_utf8_lossy(args[0].as_ref())))
    }

    /// Sends commands in batches, and passes each reply to `on_reply`.
    pub(crate) fn pipeline(
        &mut self,
        commands: impl IntoIterator<Item = Vec<String>>,
        mut on_reply: impl FnMut(Reply),
    ) -> Result<()> {
        let mut commands = commands.into_iter().peekable();
        let mut run = || {
            while commands.peek().is_some() {
                let mut count = 0;
                for args in commands.by_ref().take(BATCH) {
                    self.write(&args)?;
                    count += 1;
                }
                self.writer.flush()?;

                for _ in 0..count {
                    on_reply(self.read()?);
                }
            }
            io::Result::Ok(())
        };
        run().context("a command failed")
    }

    /// Sends commands in batches, and waits for all replies.
    pub(crate) fn send(&mut self, commands: impl IntoIterator<Item = Vec<String>>) -> Result<()> {
        self.pipeline(commands, drop)
    }

    fn write(&mut self, args: &[impl AsRef<[u8]>]) -> io::Result<()> {
        write!(self.writer, "*{}\r\n", args.len())?;
        for arg in args.iter().map(AsRef::as_ref) {
            write!(self.writer, "${}\r\n", arg.len())?;
            self.writer.write_all(arg)?;
            self.writer.write_all(b"\r\n")?;
        }
        Ok(())
    }

    fn read(&mut self) -> io::Result<Reply> {
        let mut reply = Vec::new();
        // The number of values still to read. An array adds its elements.
        let mut remaining = 1;
        while remaining > 0 {
            remaining -= 1;
            let mut line = String::new();
            self.reader.read_line(&mut line)?;
            let (kind, text) = line
                .trim_end()
                .split_at_checked(1)
                .ok_or(io::ErrorKind::UnexpectedEof)?;

            match (kind, text.parse::<usize>()) {
                ("+" | ":", _) => reply.push(text.into()),
                ("*", Ok(length)) => remaining += length,
                ("$", Ok(length)) => {
                    let mut bytes = vec![0; length + 2];
                    self.reader.read_exact(&mut bytes)?;
                    bytes.truncate(length);
                    reply.push(bytes);
                }
                // A null has the length -1.
                ("*" | "$", Err(_)) => {}
                _ => return Err(io::Error::other(text)),
            }
        }
        Ok(reply)
    }
}
