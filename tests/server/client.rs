//! A blocking RESP client that sends inline commands and renders each reply as one line of text.
//!
//! A reply keeps its type byte, as in `+OK`, `:1` and `$-1`. A bulk string is quoted and escaped, so its line breaks
//! appear as the characters `\r\n`. An aggregate has its elements in brackets, as in `*["a" :1]`.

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

    /// Sends a command whose reply is a bulk string, and returns its raw bytes. Panics on any other reply.
    pub(crate) fn call_for_bytes(&mut self, line: &str) -> Vec<u8> {
        self.send(format!("{line}\r\n").as_bytes());
        let mut head = String::new();
        self.stream.read_line(&mut head).unwrap();
        let length = head
            .strip_prefix('$')
            .and_then(|length| length.trim_end().parse().ok());
        self.read_bulk(length.unwrap_or_else(|| panic!("{line}: {head}")))
            .unwrap()
    }

    /// Sends the commands one by one, and checks that each gets the reply that is paired with it.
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

    /// Repeats a command until its reply satisfies `is_wanted`, and returns that reply.
    pub(crate) fn until(&mut self, line: &str, is_wanted: impl Fn(&str) -> bool) -> String {
        wait_for(line, || {
            let reply = self.call(line);
            is_wanted(&reply).then_some(reply)
        })
    }

    /// Writes raw bytes, and reads no reply.
    pub(crate) fn send(&mut self, bytes: &[u8]) {
        self.stream.get_mut().write_all(bytes).unwrap();
    }

    /// Reads the next reply or push message, and renders it as text.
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
            ('$' | '=', Ok(length)) => format!("\"{}\"", self.read_bulk(length)?.escape_ascii()),
            ('*' | '~' | '>', Ok(length)) => self.read_aggregate(type_byte, length)?,
            ('%', Ok(pairs)) => self.read_aggregate(type_byte, 2 * pairs)?,
            _ => line.to_owned(),
        })
    }

    /// Reads the `length` bytes of a bulk string, and skips the line break after them.
    fn read_bulk(&mut self, length: i64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; usize::try_from(length).unwrap() + 2];
        self.stream.read_exact(&mut bytes)?;
        bytes.truncate(bytes.len() - 2);
        Ok(bytes)
    }

    fn read_aggregate(&mut self, type_byte: char, length: i64) -> io::Result<String> {
        let parts = (0..length)
            .map(|_| self.try_reply())
            .collect::<Result<Vec<_>, _>>()?;
        Ok(format!("{type_byte}[{}]", parts.join(" ")))
    }

    /// Waits until the server closes the connection, and returns the remaining bytes, escaped but not parsed.
    pub(crate) fn read_until_closed(mut self) -> String {
        let mut rest = Vec::new();
        match self.stream.read_to_end(&mut rest) {
            Ok(_) => {}
            Err(error) => assert_eq!(error.kind(), ErrorKind::ConnectionReset),
        }
        rest.escape_ascii().to_string()
    }
}
