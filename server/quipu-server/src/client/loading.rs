//! A client's connection while the server reads its data directory.
//!
//! `INFO` shows the progress. `PING` and the commands on keys get `LOADING`, as in Redis. Any other command waits, and
//! passes to the server with its connection. Libraries send commands such as `AUTH` or `SUBSCRIBE` by themselves, so no
//! application could repeat them after an error. They cannot run yet, because the users are part of the data.

use std::sync::Mutex;
use std::time::Duration;

use quipu_store::{Output, flag};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use super::admission::SETUP_TIMEOUT;
use super::commands::find;
use super::listen::Arrival;
use super::transaction::borrowed;
use crate::config::Tunables;
use crate::net::auth::Greeting;
use crate::net::resp::{Request, Writer, parse};
use crate::net::stream::{Accepted, ReadEnd};
use crate::net::tls::TlsAcceptor;
use crate::status::info::text_at_start;
use crate::storage::loading::LoadStatus;
use crate::tasks::lock;

pub(crate) const LOADING: &str = "LOADING this site is loading its data directory";

/// The maximum input that is kept for a connection, in bytes. A longer command is refused, and ends the connection.
const MAX_INPUT: usize = 128 << 10;

/// The minimum number of bytes that a read can take.
const READ_SIZE: usize = 4 << 10;

/// The further time for a TLS handshake that is running when its connection is no longer [held](hold).
const LATE_HANDSHAKE: Duration = Duration::from_millis(500);

/// Answers a client until `is_loaded` becomes true. Returns its connection, unless that has ended.
pub(crate) async fn serve(
    Arrival {
        socket,
        origin,
        mut input,
    }: Arrival,
    acceptor: Option<TlsAcceptor>,
    status: &Mutex<LoadStatus>,
    mut is_loaded: watch::Receiver<bool>,
) -> Option<Arrival> {
    let keepalive = Tunables::default().tcp_keepalive;
    let (mut reader, mut writer) = socket.open(acceptor, keepalive).await.ok()?;

    loop {
        tokio::select! {
            biased;
            _ = is_loaded.changed() => break,
            read = read_more(&mut reader, &mut input) => read?,
        }

        // Other servers and scrapers would misread the reply. They try again.
        if Greeting::parse(&input).is_some() || input.starts_with(b"GET /metrics ") {
            return None;
        }

        let mut out = Writer::default();
        let next = answer_all(&mut input, status, &mut out);
        writer.write_all(&out.bytes).await.ok()?;
        writer.flush().await.ok()?;

        match next {
            Next::Read => {}
            Next::Close => return None,
            Next::Wait => {
                let waiting = wait_for_data(&mut reader, &mut input, &mut is_loaded);
                timeout(SETUP_TIMEOUT, waiting).await.ok()??;
                break;
            }
        }
    }

    Some(Arrival {
        socket: Accepted::Open(Box::new((reader, writer))),
        origin,
        input,
    })
}

/// Reads from a connection until the time `end`, and answers nothing. Returns the connection, unless it has failed.
pub(crate) async fn hold(
    mut arrival: Arrival,
    acceptor: Option<TlsAcceptor>,
    end: Instant,
) -> Option<Arrival> {
    let opened = arrival
        .socket
        .open(acceptor, Tunables::default().tcp_keepalive);
    let (mut reader, writer) = timeout_at(end + LATE_HANDSHAKE, opened).await.ok()?.ok()?;

    // A client that has ended its input may still read the replies.
    let input = &mut arrival.input;
    let read =
        async { while input.len() < MAX_INPUT && read_more(&mut reader, input).await.is_some() {} };
    _ = timeout_at(end, read).await;

    arrival.socket = Accepted::Open(Box::new((reader, writer)));
    Some(arrival)
}

/// The step after some commands were answered.
enum Next {
    Read,
    /// The next command waits for the data.
    Wait,
    Close,
}

/// Appends further bytes to the input. Returns `None` if the client has disconnected.
async fn read_more(reader: &mut ReadEnd, input: &mut Vec<u8>) -> Option<()> {
    input.reserve(READ_SIZE);
    let length = reader.read_buf(input).await.ok()?;
    (length > 0).then_some(())
}

/// Waits until the data is loaded. Keeps reading, and returns `None` if the client disconnects.
async fn wait_for_data(
    reader: &mut ReadEnd,
    input: &mut Vec<u8>,
    is_loaded: &mut watch::Receiver<bool>,
) -> Option<()> {
    loop {
        let has_room = input.len() < MAX_INPUT;
        tokio::select! {
            biased;
            _ = is_loaded.changed() => return Some(()),
            read = read_more(reader, input), if has_room => read?,
        }
    }
}

/// Answers the commands at the beginning of the input, and removes them from it.
fn answer_all(input: &mut Vec<u8>, status: &Mutex<LoadStatus>, out: &mut Writer) -> Next {
    let mut done = 0;
    let next = loop {
        let (is_answered, length) = match parse(&input[done..], true) {
            Request::Command(args, length) => (answer(&args, status, out), length),
            Request::Line(args, length) => (answer(&borrowed(&args), status, out), length),
            Request::Partial(needed) if needed <= MAX_INPUT => break Next::Read,
            Request::Partial(_) => {
                out.error(LOADING);
                break Next::Close;
            }
            Request::Invalid(error) => {
                out.error(&error.to_string());
                break Next::Close;
            }
        };
        if !is_answered {
            break Next::Wait;
        }
        done += length;
    };

    input.drain(..done);
    next
}

/// Writes the reply to a command. Returns false if the command must wait.
fn answer(args: &[&[u8]], status: &Mutex<LoadStatus>, out: &mut Writer) -> bool {
    let Some(name) = args.first() else {
        return true;
    };
    let needs_keys = find(args).is_some_and(|command| !command.has(flag::LOADING));

    if name.eq_ignore_ascii_case(b"info") {
        out.bulk(text_at_start(*lock(status)).as_bytes());
    } else if needs_keys || name.eq_ignore_ascii_case(b"ping") {
        out.error(LOADING);
    } else {
        return false;
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::commands::specs;

    /// The test `commands_are_described_as_in_redis` compares the flags with those of Redis.
    #[test]
    fn no_command_with_the_flag_loading_is_refused() {
        let status = Mutex::new(LoadStatus::begin(1));
        let allowed: Vec<_> = specs().filter(|spec| spec.has(flag::LOADING)).collect();
        assert!(allowed.iter().any(|spec| spec.name == "client|setinfo"));

        for spec in allowed {
            let args: Vec<_> = spec.name.split('|').map(str::as_bytes).collect();
            let mut out = Writer::default();
            answer(&args, &status, &mut out);
            assert_eq!(out.error_at(0), None, "{}", spec.name);
        }
    }
}
