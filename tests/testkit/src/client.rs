//! A blocking RESP client.

use std::fmt::Debug;
use std::io::{self, BufReader, BufWriter, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use crate::socket::{connect, set_timeout, try_connect};
use crate::{Reply, TIMEOUT, try_wait_for};

/// A connection to a server. Most methods take a command as a line of text, and return the text of its [`Reply`].
#[derive(Debug)]
pub struct Client {
    stream: BufReader<Box<dyn Stream>>,
    timeout: Duration,
}

/// A socket, or a layer such as TLS on top of one.
pub trait Stream: Read + Write + Debug + Send + Sync {
    /// Returns the socket.
    fn socket(&self) -> &TcpStream;
}

impl Stream for TcpStream {
    fn socket(&self) -> &TcpStream {
        self
    }
}

impl Client {
    /// Connects to a port of this machine.
    #[track_caller]
    pub fn connect(port: u16) -> Self {
        Self::new(connect(port))
    }

    /// Like [`Self::connect`], but returns an error if nothing listens.
    pub fn try_connect(port: u16) -> io::Result<Self> {
        try_connect(port).map(Self::new)
    }

    /// Uses an open connection.
    pub fn new(stream: impl Stream + 'static) -> Self {
        Self {
            stream: BufReader::new(Box::new(stream)),
            timeout: TIMEOUT,
        }
    }

    /// Sets the timeout of each later read, write and wait.
    pub fn set_timeout(&mut self, timeout: Duration) {
        set_timeout(self.stream.get_ref().socket(), timeout).unwrap();
        self.timeout = timeout;
    }

    /// Sends a command, and returns its reply.
    #[track_caller]
    pub fn call(&mut self, line: &str) -> String {
        self.request(line).to_string()
    }

    /// Like [`Self::call`], but returns an error if the server is gone or silent.
    pub fn try_call(&mut self, line: &str) -> io::Result<String> {
        self.try_request(line).map(|reply| reply.to_string())
    }

    /// Sends a command whose reply is a bulk string, and returns its raw bytes. Panics on any other reply.
    #[track_caller]
    pub fn call_for_bytes(&mut self, line: &str) -> Vec<u8> {
        match self.request(line) {
            Reply::Bulk(bytes) => bytes,
            other => panic!("{line}: {other}"),
        }
    }

    /// Like [`Self::call`], but keeps the structure of the reply.
    #[track_caller]
    pub fn request(&mut self, line: &str) -> Reply {
        let reply = self.try_request(line);
        self.or_panic(&format!("the reply to `{line:.200}`"), reply)
    }

    /// Like [`Self::request`], but returns an error if the server is gone or silent.
    pub fn try_request(&mut self, line: &str) -> io::Result<Reply> {
        let command = format!("{line}\r\n");
        self.stream.get_mut().write_all(command.as_bytes())?;
        self.try_reply()
    }

    /// Sends the commands one by one, and checks that each gets the reply that is paired with it.
    #[track_caller]
    pub fn expect(&mut self, commands: &[(&str, &str)]) {
        for (command, reply) in commands {
            assert_eq!(self.call(command), *reply, "{command}");
        }
    }

    /// Sends all commands at once, and returns their replies.
    pub fn pipeline(&mut self, lines: &[String]) -> Vec<String> {
        self.send((lines.join("\r\n") + "\r\n").as_bytes());
        lines.iter().map(|_| self.reply()).collect()
    }

    /// Repeats a command until its reply satisfies `is_wanted`, and returns that reply.
    #[track_caller]
    pub fn until(&mut self, line: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        let what = format!("another reply to `{line:.200}`");
        let mut reply = String::new();
        let outcome = try_wait_for(&what, self.timeout, || {
            reply = self.call(line);
            is_wanted(&reply).then_some(())
        });

        match outcome {
            Ok(()) => reply,
            Err(error) => panic!("{error}; the last one was {reply}"),
        }
    }

    /// Returns a field from a section of `INFO`.
    #[track_caller]
    pub fn info(&mut self, section: &str, name: &str) -> Option<String> {
        let info = String::from_utf8(self.call_for_bytes(&format!("INFO {section}"))).unwrap();
        let mut lines = info.lines();
        let value = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        value.map(str::to_owned)
    }

    /// Writes raw bytes, and reads no reply.
    #[track_caller]
    pub fn send(&mut self, bytes: &[u8]) {
        let written = self.stream.get_mut().write_all(bytes);
        self.or_panic("the server to read", written);
    }

    /// Writes commands whose arguments may contain any bytes, and reads no reply.
    pub fn try_send<A: AsRef<[u8]>>(&mut self, commands: &[impl AsRef<[A]>]) -> io::Result<()> {
        let mut writer = BufWriter::with_capacity(1 << 20, self.stream.get_mut());
        for arguments in commands.iter().map(AsRef::as_ref) {
            write!(writer, "*{}\r\n", arguments.len())?;
            for argument in arguments.iter().map(AsRef::as_ref) {
                write!(writer, "${}\r\n", argument.len())?;
                writer.write_all(argument)?;
                writer.write_all(b"\r\n")?;
            }
        }
        writer.flush()
    }

    /// Reads the next reply or push message.
    #[track_caller]
    pub fn reply(&mut self) -> String {
        let reply = self.try_reply();
        self.or_panic("a reply", reply).to_string()
    }

    /// Like [`Self::reply`], but keeps the structure, and returns an error if the server is gone or silent.
    pub fn try_reply(&mut self) -> io::Result<Reply> {
        Reply::read(&mut self.stream)
    }

    /// Checks that the server sends nothing for a moment.
    #[track_caller]
    pub fn expect_silence(&mut self) {
        let timeout = self.timeout;
        self.set_timeout(Duration::from_millis(100));
        let reply = self.try_reply();
        self.set_timeout(timeout);

        let is_silent = |error: &io::Error| error.kind() == ErrorKind::WouldBlock;
        assert!(reply.as_ref().is_err_and(is_silent), "{reply:?}");
    }

    /// Waits until the server closes the connection, and returns the remaining bytes, escaped but not parsed.
    #[track_caller]
    pub fn read_until_closed(mut self) -> String {
        let mut rest = Vec::new();
        let closed = match self.stream.read_to_end(&mut rest) {
            Err(error) if error.kind() != ErrorKind::ConnectionReset => Err(error),
            _ => Ok(()),
        };
        self.or_panic("the end of the connection", closed);
        rest.escape_ascii().to_string()
    }

    /// Unwraps the result of a read or a write that has waited for `what`.
    #[track_caller]
    fn or_panic<T>(&self, what: &str, result: io::Result<T>) -> T {
        match result {
            Ok(value) => value,
            // This is how a socket reports its timeout.
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                panic!("still waiting for {what} after {:?}", self.timeout)
            }
            Err(error) => panic!("{error}, while waiting for {what}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;
    use crate::accept;

    /// Runs `wait` against a server that sends `replies` and then nothing, and returns the message of the panic.
    fn failure(replies: &str, wait: fn(Client)) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let mut client = Client::connect(listener.local_addr().unwrap().port());
        client.set_timeout(Duration::from_millis(20));

        let mut server = accept(&listener);
        server.write_all(replies.as_bytes()).unwrap();
        let panic = catch_unwind(AssertUnwindSafe(|| wait(client))).unwrap_err();
        *panic.downcast().unwrap()
    }

    #[test]
    fn each_wait_ends_at_its_deadline_and_says_what_was_awaited() {
        assert_eq!(
            failure("", |mut client| _ = client.call("PING")),
            "still waiting for the reply to `PING` after 20ms"
        );
        assert_eq!(
            failure("*2\r\n:1\r\n", |mut client| _ = client.reply()),
            "still waiting for a reply after 20ms"
        );
        assert_eq!(
            failure("", |mut client| client.send(&vec![0; 64 << 20])),
            "still waiting for the server to read after 20ms"
        );
        assert_eq!(
            failure("", |client| _ = client.read_until_closed()),
            "still waiting for the end of the connection after 20ms"
        );

        let until_one = |mut client: Client| _ = client.until("EXISTS k", |reply| reply == ":1");
        assert_eq!(
            failure(&":0\r\n".repeat(100), until_one),
            "still waiting for another reply to `EXISTS k` after 20ms; the last one was :0"
        );
    }
}
