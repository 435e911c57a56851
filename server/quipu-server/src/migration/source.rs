//! Connections to the Redis that a site follows.

use std::fmt;
use std::io::{self, Read, Write};
use std::time::Duration;

use quipu_rdb::Input;

use super::error::FollowError;
use crate::net::pem::explain_certificate_error;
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

/// The position after the latest change of a Redis.
pub(super) struct SourceEnd {
    /// The replication ID to which the offset refers, if the Redis has reported it.
    pub(super) replication_id: Option<String>,
    pub(super) offset: u64,
}

impl Source {
    /// Connects. `read_timeout` limits each read.
    pub(super) fn connect(&self, read_timeout: Duration) -> io::Result<BlockingStream> {
        let stream =
            self.remote
                .connect()
                .map_err(|error| match explain_certificate_error(&error) {
                    Some(problem) => io::Error::new(error.kind(), format!("no TLS: {problem}")),
                    None => error,
                })?;
        stream.set_timeouts(read_timeout, TIMEOUT)?;
        Ok(stream)
    }

    /// Authenticates, if there is a password.
    pub(super) fn log_in(&self, input: &mut Input<impl Read + Write>) -> Result<(), FollowError> {
        if let Some(login) = self.remote.login() {
            request(input.source(), &login)?;
            read_reply(input)?;
        }
        Ok(())
    }

    /// Asks the Redis for its latest position. Returns `None` if it cannot be reached, or does not report one.
    /// Fails if the login fails, or `INFO` is refused.
    pub(super) fn fetch_end(&self) -> Result<Option<SourceEnd>, FollowError> {
        let Ok(stream) = self.connect(TIMEOUT) else {
            return Ok(None);
        };
        let mut input = Input::new(stream);
        self.log_in(&mut input)?;
        if request(input.source(), &["INFO", "replication"]).is_err() {
            return Ok(None);
        }

        let mut replication_id = None;
        while let Ok(Some(line)) = input.line()
            && let Ok(line) = str::from_utf8(line)
        {
            if let Some(id) = line.strip_prefix("master_replid:") {
                replication_id = Some(id.to_owned());
            }
            if let Some(offset) = line.strip_prefix("master_repl_offset:") {
                let offset = offset.parse().ok();
                return Ok(offset.map(|offset| SourceEnd {
                    replication_id,
                    offset,
                }));
            }
            if let Some(error) = line.strip_prefix('-') {
                return Err(FollowError::ErrorReply(error.to_owned()));
            }
        }
        Ok(None)
    }
}

impl fmt::Display for Source {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host.escape_debug(), self.port)
    }
}

/// Sends a command, and does not wait for its reply.
pub(super) fn request(output: &mut dyn Write, args: &[&str]) -> io::Result<()> {
    output.write_all(&encode(args))?;
    output.flush()
}

/// Reads a reply of one line, and returns it without its type byte. Skips empty lines, which are keepalives. Fails on
/// an error reply.
pub(super) fn read_reply(input: &mut Input<impl Read>) -> Result<String, FollowError> {
    loop {
        match input.line()?.ok_or(FollowError::Closed)? {
            [] => {}
            [b'-', error @ ..] => {
                return Err(FollowError::ErrorReply(
                    String::from_utf8_lossy(error).into_owned(),
                ));
            }
            [_, text @ ..] => return Ok(String::from_utf8_lossy(text).into_owned()),
        }
    }
}
