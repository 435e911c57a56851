//! Connections to the Redis that a site follows.

use std::fmt;
use std::io::{self, Read, Write};
use std::time::Duration;

use quipu_rdb::{Error, Input};

use crate::net::pem::certificate_problem;
use crate::net::remote::{BlockingStream, Remote};
use crate::net::resp::encode;

/// Time for a write, and for a reply while a client waits.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The Redis that is followed.
#[derive(Clone)]
pub(crate) struct Source {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// The server with the settings `masteruser`, `masterauth` and `tls-replication`.
    pub(crate) remote: Remote,
}

impl Source {
    /// Connects. `read_timeout` limits each read.
    pub(super) fn connect(&self, read_timeout: Duration) -> io::Result<BlockingStream> {
        let stream = self
            .remote
            .connect()
            .map_err(|error| match certificate_problem(&error) {
                Some(problem) => io::Error::new(error.kind(), format!("no TLS: {problem}")),
                None => error,
            })?;
        stream.set_timeouts(read_timeout, TIMEOUT)?;
        Ok(stream)
    }

    pub(super) fn log_in(&self, input: &mut Input<impl Read + Write>) -> Result<(), String> {
        let Some(login) = self.remote.login() else {
            return Ok(());
        };
        request(input.source(), &login).map_err(|error| error.to_string())?;
        answer(input)
            .map_err(|error| error.to_string())?
            .map(|_| ())
    }

    /// Returns the replication ID of the Redis and the offset after its latest change, or `None` if it does
    /// not reply with them. If it replies with an error, that is written to `refusal`.
    pub(super) fn end(&self, refusal: &mut String) -> Option<(Option<String>, u64)> {
        let mut input = Input::new(self.connect(TIMEOUT).ok()?);
        self.log_in(&mut input)
            .map_err(|error| *refusal = error)
            .ok()?;
        request(input.source(), &["INFO", "replication"]).ok()?;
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

pub(super) fn request(output: &mut dyn Write, args: &[&str]) -> io::Result<()> {
    output.write_all(&encode(args))?;
    output.flush()
}

/// Reads a reply of one line, or its error.
pub(super) fn answer(input: &mut Input<impl Read>) -> Result<Result<String, String>, Error> {
    loop {
        match input.line()? {
            None => return Ok(Err("the connection was closed".to_owned())),
            Some([]) => {}
            Some([b'-', error @ ..]) => {
                return Ok(Err(String::from_utf8_lossy(error).into_owned()));
            }
            Some([_, text @ ..]) => return Ok(Ok(String::from_utf8_lossy(text).into_owned())),
        }
    }
}
