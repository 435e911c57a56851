//! A client's connection while the server reads its data directory. `INFO` shows the progress, and all else is refused.
//!
//! Users are part of the data, so no client can log in yet.
//!
//! A connection stays open after the start, unless it has tried a command such as `AUTH`, `SELECT` or `MULTI`.

use std::sync::Mutex;

use quipu_store::{CommandSpec, Output};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;

use super::listen::Arrival;
use crate::config::Tunables;
use crate::net::auth::Greeting;
use crate::net::resp::{Request, Writer, parse};
use crate::net::stream::Accepted;
use crate::net::tls::TlsAcceptor;
use crate::status::info::text_at_start;
use crate::storage::loading::LoadStatus;
use crate::tasks::lock;

pub(crate) const LOADING: &str = "LOADING this site is loading its data directory";

/// The longest command after whose refusal the connection stays open, in bytes.
const MAX_COMMAND: usize = 128 << 10;

/// The number of bytes that are read at a time.
const READ_SIZE: usize = 4 << 10;

/// Answers a client until `is_loaded` becomes true. Returns its connection if the server can take that over.
pub(crate) async fn serve(
    Arrival { socket, origin }: Arrival,
    acceptor: Option<TlsAcceptor>,
    status: &Mutex<LoadStatus>,
    mut is_loaded: watch::Receiver<bool>,
) -> Option<Arrival> {
    let keepalive = Tunables::default().tcp_keepalive;
    let (mut reader, mut writer) = socket.open(acceptor, keepalive).await.ok()?;
    let mut responder = Responder {
        status,
        out: Writer::default(),
        has_missed_setup: false,
    };
    let mut input = Vec::new();
    let mut buffer = vec![0; READ_SIZE];

    loop {
        let length = tokio::select! {
            biased;
            _ = is_loaded.changed(), if input.is_empty() => break,
            read = reader.read(&mut buffer) => read.ok().filter(|length| *length > 0)?,
        };
        input.extend_from_slice(&buffer[..length]);

        // Other servers and scrapers would misread the reply. They try again.
        if Greeting::parse(&input).is_some() || input.starts_with(b"GET /metrics ") {
            return None;
        }

        let answered = responder.answer_all(&input);
        writer
            .write_all(&std::mem::take(&mut responder.out.bytes))
            .await
            .ok()?;
        writer.flush().await.ok()?;
        input.drain(..answered?);
    }

    let socket = Accepted::Open(Box::new((reader, writer)));
    (!responder.has_missed_setup).then_some(Arrival { socket, origin })
}

struct Responder<'a> {
    status: &'a Mutex<LoadStatus>,
    out: Writer,
    /// True if a command that may set up the connection was refused, such as `SELECT` or `MULTI`. The client must then
    /// connect again, because its next commands could run in the wrong database, or outside their transaction.
    has_missed_setup: bool,
}

impl Responder<'_> {
    /// Answers the complete commands of an input. Returns their length, or `None` if the connection must end.
    fn answer_all(&mut self, input: &[u8]) -> Option<usize> {
        let mut done = 0;
        loop {
            match parse(&input[done..], true) {
                Request::Command(args, length) => {
                    self.answer(&args);
                    done += length;
                }
                Request::Line(args, length) => {
                    self.answer(&args.iter().map(Vec::as_slice).collect::<Vec<_>>());
                    done += length;
                }
                Request::Partial(needed) if needed <= MAX_COMMAND => return Some(done),
                Request::Partial(_) => {
                    self.out.error(LOADING);
                    return None;
                }
                Request::Invalid(error) => {
                    self.out.error(&error.to_string());
                    return None;
                }
            }
        }
    }

    fn answer(&mut self, args: &[&[u8]]) {
        let is = |index: usize, word: &str| {
            args.get(index)
                .is_some_and(|arg| arg.eq_ignore_ascii_case(word.as_bytes()))
        };

        if is(0, "info") {
            self.out.bulk(text_at_start(*lock(self.status)).as_bytes());
        } else if !args.is_empty() {
            let is_stateless = is(0, "ping")
                || is(0, "client") && is(1, "setinfo")
                || CommandSpec::find(args).is_some();
            self.has_missed_setup |= !is_stateless;
            self.out.error(LOADING);
        }
    }
}
