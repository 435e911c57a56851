//! A client that sends commands as lines and shows each reply as one line.

use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::TcpStream;

use crate::{TIMEOUT, wait_for};

pub(crate) struct Client {
    stream: BufReader<TcpStream>,
}

impl Client {
    pub(crate) fn connect(port: u16) -> Self {
        Self::try_connect(port).unwrap()
    }

    pub(crate) fn try_connect(port: u16) -> io::Result<Self> {
        let stream = TcpStream::connect(("127.0.0.1", port))?;
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        stream.set_nodelay(true).unwrap();
        Ok(Self {
            stream: BufReader::new(stream),
        })
    }

    /// Sends a command as a line of text, and returns its reply.
    pub(crate) fn call(&mut self, line: &str) -> String {
        self.try_call(line).unwrap()
    }

    /// Like [`Self::call`], but returns an error if the server is gone.
    pub(crate) fn try_call(&mut self, line: &str) -> io::Result<String> {
        self.stream
            .get_mut()
            .write_all(format!("{line}\r\n").as_bytes())?;
        self.try_reply()
    }

    /// Sends a command whose reply is a string, and returns its bytes.
    pub(crate) fn call_for_bytes(&mut self, line: &str) -> Vec<u8> {
        self.send(format!("{line}\r\n").as_bytes());
        let mut head = String::new();
        self.stream.read_line(&mut head).unwrap();
        let length = head
            .strip_prefix('$')
            .and_then(|length| length.trim_end().parse().ok());
        self.bytes(length.unwrap_or_else(|| panic!("{line}: {head}")))
            .unwrap()
    }

    /// Calls all commands and compares their replies.
    pub(crate) fn expect(&mut self, commands: &[(&str, &str)]) {
        for (command, reply) in commands {
            assert_eq!(self.call(command), *reply, "{command}");
        }
    }

    /// Sends all commands at once, and returns their replies.
    pub(crate) fn pipeline(&mut self, lines: &[String]) -> Vec<String> {
        self.send((lines.join("\r\n") + "\r\n").as_bytes());
        lines.iter().map(|_| self.reply()).collect()
    }

    /// Repeats a command until the reply is as wanted, and returns that reply.
    pub(crate) fn until(&mut self, line: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        let mut last = String::new();
        wait_for(line, || {
            last = self.call(line);
            is_wanted(&last).then(|| last.clone())
        })
    }

    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.stream.get_mut().write_all(bytes).unwrap();
    }

    /// Returns the next reply or message as text: its type byte and its content, with strings in quotes.
    pub(crate) fn reply(&mut self) -> String {
        self.try_reply().unwrap()
    }

    fn try_reply(&mut self) -> io::Result<String> {
        let mut line = String::new();
        self.stream.read_line(&mut line)?;
        let line = line.strip_suffix("\r\n").ok_or(ErrorKind::UnexpectedEof)?;
        let type_byte = line.chars().next().ok_or(ErrorKind::InvalidData)?;

        Ok(match (type_byte, line[1..].parse::<i64>()) {
            ('$' | '*', Ok(-1)) => line.to_owned(),
            ('$' | '=', Ok(length)) => format!("\"{}\"", self.bytes(length)?.escape_ascii()),
            ('*' | '~' | '>', Ok(length)) => self.list(type_byte, length)?,
            ('%', Ok(pairs)) => self.list(type_byte, 2 * pairs)?,
            _ => line.to_owned(),
        })
    }

    fn bytes(&mut self, length: i64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(length).unwrap() + 2];
        self.stream.read_exact(&mut bytes)?;
        bytes.truncate(bytes.len() - 2);
        Ok(bytes)
    }

    fn list(&mut self, type_byte: char, length: i64) -> io::Result<String> {
        let parts = (0..length)
            .map(|_| self.try_reply())
            .collect::<Result<Vec<_>, _>>()?;
        Ok(format!("{type_byte}[{}]", parts.join(" ")))
    }

    /// Waits until the server closes the connection, and returns what it sent before.
    pub(crate) fn rest(mut self) -> String {
        let mut rest = Vec::new();
        match self.stream.read_to_end(&mut rest) {
            Ok(_) => {}
            Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset),
        }
        rest.escape_ascii().to_string()
    }
}
