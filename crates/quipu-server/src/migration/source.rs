//! Connections to the Redis that a site follows.

use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use quipu_rdb::{Error, Input};

use crate::net::resp::encode;

/// Time for a connection, and for a reply while a client waits.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The Redis that is followed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Source {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The settings `masteruser` and `masterauth`.
    pub(crate) user: String,
    pub(crate) password: String,
}

impl Source {
    pub(super) fn connect(&self) -> io::Result<TcpStream> {
        let stream = connect((&*self.host, self.port))?;
        stream.set_write_timeout(Some(TIMEOUT))?;
        Ok(stream)
    }

    pub(super) fn log_in(&self, input: &mut Input<impl Read>, output: &mut TcpStream) -> Result<(), String> {
        if self.password.is_empty() {
            return Ok(());
        }
        let args = ["AUTH", &self.user, &self.password];
        let args: Vec<&str> = args.into_iter().filter(|arg| !arg.is_empty()).collect();
        request(output, &args).map_err(|error| error.to_string())?;
        answer(input).map_err(|error| error.to_string())?.map(|_| ())
    }

    /// Returns the replication ID of the Redis and the offset after its latest change, or `None` if it does
    /// not reply with them. If it replies with an error, that is written to `refusal`.
    pub(super) fn end(&self, refusal: &mut String) -> Option<(Option<String>, u64)> {
        let mut output = self.connect().ok()?;
        output.set_read_timeout(Some(TIMEOUT)).ok()?;
        let mut input = Input::new(output.try_clone().ok()?);
        self.log_in(&mut input, &mut output).map_err(|error| *refusal = error).ok()?;
        request(&mut output, &["INFO", "replication"]).ok()?;
        let mut replication_id = None;
        loop {
            let line = std::str::from_utf8(input.line().ok()??).ok()?;
            if let Some(id) = line.strip_prefix("master_replid:") {
                replication_id = Some(id.to_owned());
            }
            if let Some(offset) = line.strip_prefix("master_repl_offset:") {
                return Some((replication_id, offset.parse().ok()?));
            }
            if let Some(error) = line.strip_prefix('-') {
                error.clone_into(refusal);
                return None;
            }
        }
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host.escape_debug(), self.port)
    }
}

/// Connects to a server, with a timeout.
pub fn connect(address: impl ToSocketAddrs) -> io::Result<TcpStream> {
    let mut result = Err(io::Error::new(ErrorKind::NotFound, "the host name does not resolve"));
    for address in address.to_socket_addrs()? {
        result = TcpStream::connect_timeout(&address, TIMEOUT);
        if result.is_ok() {
            break;
        }
    }
    result
}

pub(super) fn request(output: &mut TcpStream, args: &[&str]) -> io::Result<()> {
    output.write_all(&encode(args))
}

/// Reads a reply of one line, or its error.
pub(super) fn answer(input: &mut Input<impl Read>) -> Result<Result<String, String>, Error> {
    loop {
        match input.line()? {
            None => return Ok(Err("the connection was closed".to_owned())),
            Some([]) => {}
            Some([b'-', error @ ..]) => return Ok(Err(String::from_utf8_lossy(error).into_owned())),
            Some([_, text @ ..]) => return Ok(Ok(String::from_utf8_lossy(text).into_owned())),
        }
    }
}
