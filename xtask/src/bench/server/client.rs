//! A connection to a server under test.

use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

/// Commands that are sent at a time.
const BATCH: usize = 1000;

const TIMEOUT: Duration = Duration::from_mins(2);

/// The strings and numbers of a reply, without the nesting of its lists and without its nulls.
pub(crate) type Reply = Vec<Vec<u8>>;

/// A connection that speaks RESP2. An error reply fails.
pub(crate) struct Client {
    reader: BufReader<TcpStream>,
    writer: BufWriter<TcpStream>,
}

impl Client {
    pub(crate) fn new(port: u16) -> Result<Self, String> {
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
        connect().map_err(|error| format!("cannot connect to port {port}: {error}"))
    }

    /// Sends one command, and returns its reply.
    pub(crate) fn call(&mut self, words: &[impl AsRef<[u8]>]) -> Result<Reply, String> {
        let reply = self
            .write(words)
            .and_then(|()| self.writer.flush())
            .and_then(|()| self.read());
        reply.map_err(|error| {
            format!(
                "{} failed: {error}",
                String::from_utf8_lossy(words[0].as_ref())
            )
        })
    }

    /// Sends commands in batches, and passes each reply to `take`.
    pub(crate) fn pipeline(
        &mut self,
        commands: impl IntoIterator<Item = Vec<String>>,
        mut take: impl FnMut(Reply),
    ) -> Result<(), String> {
        let mut commands = commands.into_iter().peekable();
        let mut run = || {
            while commands.peek().is_some() {
                let mut count = 0;
                for words in commands.by_ref().take(BATCH) {
                    self.write(&words)?;
                    count += 1;
                }
                self.writer.flush()?;
                (0..count).try_for_each(|_| self.read().map(&mut take))?;
            }
            io::Result::Ok(())
        };
        run().map_err(|error| format!("a command failed: {error}"))
    }

    /// Sends commands in batches, and waits for all replies.
    pub(crate) fn send(
        &mut self,
        commands: impl IntoIterator<Item = Vec<String>>,
    ) -> Result<(), String> {
        self.pipeline(commands, drop)
    }

    fn write(&mut self, words: &[impl AsRef<[u8]>]) -> io::Result<()> {
        write!(self.writer, "*{}\r\n", words.len())?;
        words.iter().map(AsRef::as_ref).try_for_each(|word| {
            write!(self.writer, "${}\r\n", word.len())?;
            self.writer.write_all(word)?;
            self.writer.write_all(b"\r\n")
        })
    }

    fn read(&mut self) -> io::Result<Reply> {
        let mut reply = Vec::new();
        let mut missing = 1;
        while missing > 0 {
            missing -= 1;
            let mut line = String::new();
            self.reader.read_line(&mut line)?;
            let (mark, text) = line
                .trim_end()
                .split_at_checked(1)
                .ok_or(io::ErrorKind::UnexpectedEof)?;
            match (mark, text.parse::<usize>()) {
                ("+" | ":", _) => reply.push(text.into()),
                ("*", Ok(length)) => missing += length,
                ("$", Ok(length)) => {
                    let mut bytes = vec![0; length + 2];
                    self.reader.read_exact(&mut bytes)?;
                    bytes.truncate(length);
                    reply.push(bytes);
                }
                ("*" | "$", Err(_)) => {}
                _ => return Err(io::Error::other(text)),
            }
        }
        Ok(reply)
    }
}
