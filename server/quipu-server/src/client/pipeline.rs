//! Parses and executes the commands in a client's input, until one has to wait.
//!
//! This code never awaits. It returns a [`Stop`], and `connection/` does the waiting.

use quipu_site::forwarding::Lookahead;
use quipu_store::{Output, PREFETCHED, Script};
use smallvec::SmallVec;

use super::fan_out;
use super::session::Session;
use super::token::{SessionToken, TokenWait};
use super::transaction::borrowed;
use super::wait_for::WaitFor;
use crate::net::resp::{Request, parse, parse_array};
use crate::server::Server;
use crate::server::eviction::make_room;

/// Replies are sent when they have grown to this size, even if more commands wait.
pub(super) const MAX_OUTPUT: usize = 1 << 20;

/// The number of command bytes after which a pipeline yields to other clients. It also limits a [`CommandBatch`].
const MAX_INPUT_PER_TURN: usize = 1 << 18;

/// The number of input bytes that [`carry`] searches for a later command that goes to the home.
const MAX_LOOKAHEAD: usize = 64 << 10;

/// The reason why execution stops.
pub(super) enum Stop {
    /// The next command is incomplete. It has at least this many bytes.
    Incomplete(usize),
    /// The replies must be sent, and other clients served, before more commands are executed.
    Yield,
    /// The client waits in a range for a condition, with a timeout in milliseconds. 0 means no timeout.
    Wait(u16, WaitFor, u64),
    /// The client waits for saves of RDB files, each given by its range and its sequence number there. If the flag is
    /// true, it then receives these files joined into one.
    Saves(Vec<(u16, u64)>, bool),
    /// The client waits for the tokens of the processes at these addresses, which complete this process's token.
    CollectTokens(Box<SessionToken>, Vec<String>),
    /// The client waits for the changes of a token.
    ReadAfter(Box<TokenWait>),
    /// The next command is `EXEC`, and waits for the tokens in its transaction.
    BeforeExec,
    /// A script has paused, and must be resumed in this range.
    Script(u16, Box<Script>),
    /// The next command waits in a range: for another client's script, the disk, or the end of a pause.
    Retry(u16),
    /// The next command sets up the connection, and waits for the end of a temporary error.
    Outage,
    /// The next command waits for room in the queues of published messages.
    Throttle,
    /// The next command waits for results of the forwarded commands before it.
    Drain,
    /// Like `Drain`, unless the next command can be [sent to the home](carry) together with a later one.
    DrainOrCarry,
    /// The connection ends.
    Close,
}

impl Stop {
    /// Returns the number of input bytes consumed by a command of this length: none if it must run again.
    const fn consumed(&self, length: usize) -> usize {
        if matches!(
            self,
            Self::Retry(_)
                | Self::Outage
                | Self::Throttle
                | Self::BeforeExec
                | Self::Drain
                | Self::DrainOrCarry
        ) {
            0
        } else {
            length
        }
    }
}

/// Executes the commands at the beginning of the input. Returns the number of bytes consumed, and the reason for
/// stopping. Evicts keys before each `CommandBatch` if memory is over the limit.
pub(super) fn execute(server: &mut Server, session: &mut Session, input: &[u8]) -> (usize, Stop) {
    let mut at = 0;
    let mut batch = CommandBatch::default();
    while at < input.len() {
        if at >= MAX_INPUT_PER_TURN {
            return (at, Stop::Yield);
        }

        make_room(server, fan_out::expected_range(server, session));
        batch.read(&input[at..], session.is_authorized());
        if batch.ends.is_empty() {
            session.client().set_pending_input(input.len() - at);
            let (length, result) = execute_unbatched(server, session, &input[at..]);
            if let Err(stop) = result {
                return (at + stop.consumed(length), stop);
            }
            at += length;
        }

        if !server.shards.has_several() {
            server
                .shards
                .first_mut()
                .host
                .site_mut()
                .prefetch(&batch.names);
        }
        for (index, (args, length)) in batch.commands().enumerate() {
            session.client().set_pending_input(input.len() - at);
            if !server.shards.has_several() {
                server
                    .shards
                    .first_mut()
                    .host
                    .site_mut()
                    .expect_prefetched(index);
            }

            if length > server.tunables.max_bulk
                && args.iter().any(|arg| arg.len() > server.tunables.max_bulk)
            {
                let stop = refuse_input(session, "ERR Protocol error: invalid bulk length");
                return (at, stop);
            }

            if let Err(stop) = session.execute(server, args)
                && let Err(stop) = carry(server, session, stop, args, &input[at..])
            {
                return (at + stop.consumed(length), stop);
            }
            at += length;
        }
    }
    (at, Stop::Incomplete(1))
}

/// Handles [`Stop::DrainOrCarry`], and returns any other stop unchanged.
///
/// A local command after forwarded ones must wait for their results. If a later command in the input goes to the same
/// home, the local one is forwarded too, which saves a round trip.
#[cold]
fn carry(
    server: &mut Server,
    session: &mut Session,
    stop: Stop,
    args: &[&[u8]],
    input: &[u8],
) -> Result<(), Stop> {
    if !matches!(stop, Stop::DrainOrCarry) {
        return Err(stop);
    }

    let mut rest = &input[..input.len().min(MAX_LOOKAHEAD)];
    loop {
        let (length, next) = match parse(rest, true) {
            Request::Command(later, length) => (length, session.look_ahead(server, &later)),
            Request::Line(later, length) => (length, session.look_ahead(server, &borrowed(&later))),
            Request::Partial(_) | Request::Invalid(_) => return Err(Stop::Drain),
        };
        match next {
            Lookahead::Carries => return session.execute(server, args),
            Lookahead::Undecided => rest = &rest[length..],
            Lookahead::Waits => return Err(Stop::Drain),
        }
    }
}

/// Replies with a protocol error, and closes the connection. If forwarded commands are pending, it returns
/// [`Stop::Drain`] instead, so that their replies come first.
fn refuse_input(session: &mut Session, error: &str) -> Stop {
    if session.has_forwarded() {
        return Stop::Drain;
    }
    session.out().error(error);
    Stop::Close
}

/// The next commands of an input. They are parsed together, so that their keys can be prefetched.
#[derive(Default)]
struct CommandBatch<'a> {
    /// The arguments of all commands.
    args: SmallVec<[&'a [u8]; 8 * PREFETCHED]>,
    /// The end of each command in `args`, and its length in bytes.
    ends: SmallVec<[(usize, usize); PREFETCHED]>,
    /// The likely key of each command, and its likely field or member.
    names: SmallVec<[[&'a [u8]; 2]; PREFETCHED]>,
}

impl<'a> CommandBatch<'a> {
    /// Replaces the batch with up to `PREFETCHED` complete commands from the beginning of an input, or one before
    /// login. It stops at an inline or invalid command, and after `MAX_INPUT_PER_TURN` bytes.
    fn read(&mut self, input: &'a [u8], is_authorized: bool) {
        self.args.clear();
        self.ends.clear();
        self.names.clear();

        // Before login, parse one command at a time: `AUTH` raises the size limits of the commands after it.
        let max = if is_authorized { PREFETCHED } else { 1 };
        let mut at = 0;
        while self.ends.len() < max && at < MAX_INPUT_PER_TURN && input.get(at) == Some(&b'*') {
            let begin = self.args.len();
            let Ok(length) = parse_array(&input[at..], is_authorized, |arg| self.args.push(arg))
            else {
                return;
            };

            self.ends.push((self.args.len(), length));
            self.names.push(match self.args[begin..] {
                // `EVAL` and `FCALL` begin with the script and the number of keys.
                [
                    [b'e' | b'E', b'v' | b'V', ..] | [b'f' | b'F', b'c' | b'C', ..],
                    _,
                    _,
                    key,
                    ..,
                ]
                | [_, key] => [key, &[]],
                // The score comes before the member.
                [[b'z' | b'Z', ..], key, .., member] | [_, key, member, ..] => [key, member],
                _ => [&[], &[]],
            });
            at += length;
        }
    }

    /// Returns the arguments and the length of each command.
    fn commands(&self) -> impl Iterator<Item = (&[&'a [u8]], usize)> {
        let args = &self.args[..];
        let mut begin = 0;
        self.ends
            .iter()
            .map(move |&(end, length)| (&args[std::mem::replace(&mut begin, end)..end], length))
    }
}

/// Handles input that a [`CommandBatch`] does not parse: executes an inline command, or stops at incomplete or invalid
/// input. Also returns the length of the command.
#[inline(never)]
fn execute_unbatched(
    server: &mut Server,
    session: &mut Session,
    input: &[u8],
) -> (usize, Result<(), Stop>) {
    match parse(input, session.is_authorized()) {
        Request::Partial(more) => (0, Err(Stop::Incomplete(more))),
        Request::Invalid(error) => (0, Err(refuse_input(session, &error.to_string()))),
        // A malicious page could make a browser send commands after its HTTP headers.
        Request::Line(args, _) if is_http(&args) => (0, Err(Stop::Close)),
        Request::Line(args, length) => {
            let args = borrowed(&args);
            let result = session
                .execute(server, &args)
                .or_else(|stop| carry(server, session, stop, &args, input));
            (length, result)
        }
        Request::Command(args, length) => (length, session.execute(server, &args)),
    }
}

/// Returns true if an inline command is really a line of an HTTP request.
fn is_http(args: &[Vec<u8>]) -> bool {
    let is = |name: &str| {
        args.first()
            .is_some_and(|arg| arg.eq_ignore_ascii_case(name.as_bytes()))
    };
    is("post") || is("host:")
}
