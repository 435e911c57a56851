//! Runs a client's commands in order, each on the server that holds its range.
//!
//! A *unit* is a command or a whole transaction, and runs on a single server. The *session* is the client's state at
//! this server, such as its user and its database.

use std::collections::VecDeque;
use std::rc::Rc;
use std::time::Duration;

use quipu_store::ErrorReply;
use serde_bytes::ByteBuf;
use tokio::time::sleep;

use super::input::{InputUnit, ParsedCall, split_input};
use super::link::{self, RangeServer, invalidate_later, server_of};
use super::wire::{MEASURING_USER, ProxyRequest};
use crate::acl::{CallContext, Renames, User};
use crate::client::error::TransactionError;
use crate::client::in_memory::{self, EncodedReplies};
use crate::client::session::Session;
use crate::cluster::proxies::{ProxyLink, ProxyOutcome};
use crate::registry::outgoing::MAX_IN_MEMORY;
use crate::registry::{Buffer, Outgoing};
use crate::server::ServerHandle;
use crate::slots::Range;

/// The time between two attempts at a range that is moving, and their number. Announcements take half a second.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);
const MAX_RETRIES: usize = 40;

/// The reason why a unit has no replies from the server of its range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
enum ProxyError {
    #[error(
        "CLUSTERDOWN the server that holds this key cannot be reached; the command has not run"
    )]
    NotRun,
    #[error("TIMEOUT the server that holds this key has not answered; the command may have run")]
    Indeterminate,
}

/// Returns true for an error that is about the key's server, and may end by itself.
///
/// A client that tracks keys gets an invalidation when it should repeat such a read.
pub(crate) fn is_unavailable(error: &[u8]) -> bool {
    ["CLUSTERDOWN ", "TIMEOUT ", "LOADING ", "BUSY "]
        .iter()
        .any(|code| error.starts_with(code.as_bytes()))
}

/// An executor for the commands of an HTTP client. It reaches the keys of all ranges, on this server or on others.
pub(crate) struct AnyRange<'a> {
    pub(crate) server: &'a ServerHandle,
    pub(crate) session: &'a mut Session,
    pub(crate) outgoing: &'a Rc<Outgoing>,
}

/// A unit that has no replies yet, and its index in the input.
type Unanswered<'a> = (usize, &'a InputUnit<'a>);

/// The route of a unit. Consecutive units with the same route run as a pipeline.
enum UnitRoute {
    /// The unit stays here, and may change the session. It must not overtake a unit that is tried again.
    Session,
    Range(RangeServer),
}

impl UnitRoute {
    fn is_same(&self, other: &Self) -> bool {
        use RangeServer::{Other, This, Unavailable};
        match (self, other) {
            (Self::Range(Other(one)), Self::Range(Other(other))) => Rc::ptr_eq(one, other),
            (Self::Session, Self::Session)
            | (Self::Range(This), Self::Range(This))
            | (Self::Range(Unavailable), Self::Range(Unavailable)) => true,
            _ => false,
        }
    }
}

impl AnyRange<'_> {
    /// Executes commands, and returns their encoded replies. Input with `WATCH` or a part of a transaction is not
    /// forwarded: all of it runs on this server. Replies are missing after an error that ends the pipeline, such as
    /// exceeding the output limit.
    pub(crate) async fn execute(&mut self, input: Vec<u8>) -> Vec<u8> {
        let units = if self.session.transaction().is_open() {
            None
        } else {
            let server = self.server.borrow();
            // Without sharding, a failed read needs its invalidation too.
            let whole = || {
                self.is_tracking().then_some(Range {
                    number: 0,
                    count: 1,
                })
            };
            let ranges = server.global.config.range(0).or_else(whole);
            let renames = if self.session.client().is_measuring() {
                &Renames::default()
            } else {
                &*server.acl.renames
            };
            ranges.and_then(|ranges| split_input(&input, ranges, renames))
        };
        if let Some(units) = units {
            return Box::pin(self.execute_units(&units)).await;
        }

        drop(units);
        in_memory::execute(self.server, self.session, self.outgoing, input)
            .await
            .bytes
    }

    /// Runs the units one pipeline at a time, and returns their replies in the order of the input. Units that have not
    /// run, for example because their range has moved, are retried after a delay, up to `MAX_RETRIES` times for the
    /// whole input. They fail at once if no server is available for their range, or if the client is an event stream.
    async fn execute_units(&mut self, units: &[InputUnit<'_>]) -> Vec<u8> {
        let mut answers = vec![Vec::new(); units.len()];
        let mut rest: VecDeque<Unanswered<'_>> = units.iter().enumerate().collect();
        let mut size = 0;
        let mut retries = 0;

        while let Some((route, pipeline)) = self.next_pipeline(&mut rest, &mut answers) {
            let room = self.max_replies().saturating_sub(size);
            let outcome = self.send(&route, &pipeline, room).await;
            let may_retry = !matches!(route, UnitRoute::Range(RangeServer::Unavailable))
                && retries < MAX_RETRIES
                // An event stream does not wait: it reads other keys, and gets an invalidation for this one.
                && !self.is_stream();
            let (redirected, is_last) =
                self.apply_outcome(&pipeline, &outcome, may_retry, &mut answers);

            size += pipeline
                .iter()
                .map(|(index, _)| answers[*index].len())
                .sum::<usize>();
            self.session.client().buffers.set(Buffer::Output, size);
            if is_last {
                break;
            }
            if !redirected.is_empty() {
                for unit in redirected.into_iter().rev() {
                    rest.push_front(unit);
                }
                retries += 1;
                sleep(RETRY_INTERVAL).await;
            }
        }
        answers.concat()
    }

    /// Takes the next units that share a route. A unit that this server refuses to forward is left out, and its error
    /// replies are stored in `answers`.
    fn next_pipeline<'a>(
        &self,
        rest: &mut VecDeque<Unanswered<'a>>,
        answers: &mut [Vec<u8>],
    ) -> Option<(UnitRoute, Vec<Unanswered<'a>>)> {
        let route = self.route_of(rest.front()?.1);
        let mut pipeline = Vec::new();
        while let Some((index, unit)) =
            rest.pop_front_if(|(_, unit)| self.route_of(unit).is_same(&route))
        {
            let leaves = matches!(route, UnitRoute::Range(RangeServer::Other(_)));
            if leaves && let Some(replies) = self.rejection_replies(unit) {
                answers[index] = replies;
            } else {
                pipeline.push((index, unit));
            }
        }
        Some((route, pipeline))
    }

    fn route_of(&self, unit: &InputUnit<'_>) -> UnitRoute {
        // The holder would check a script's commands only against its own ACL rules, and not against this server's.
        let is_unlimited = || {
            self.server
                .borrow()
                .acl
                .users()
                .get(&self.session.client().user())
                .is_some_and(User::is_unlimited)
        };
        let may_leave = self.session.is_authorized() && (!unit.has_script() || is_unlimited());

        match unit.range {
            Some(range) if may_leave => UnitRoute::Range(server_of(self.server, range)),
            _ => UnitRoute::Session,
        }
    }

    /// Checks a unit against this server's rate limit and ACL, and returns its replies if a command is refused. Users
    /// can differ between servers, and the client has logged in at this one.
    fn rejection_replies(&self, unit: &InputUnit<'_>) -> Option<Vec<u8>> {
        let server = &mut *self.server.borrow_mut();
        let client = self.session.client();
        let mut check = |ParsedCall { spec, args }: &ParsedCall<'_>| {
            let spec = spec.ok_or("ERR unknown command, or wrong number of arguments")?;
            let max = server.global.config.max_commands;
            if max > 0 {
                client
                    .check_rate(max, server.now())
                    .map_err(|error| error.to_string())?;
            }
            server
                .check_permission(client, spec, args, CallContext::Sent)
                .map_err(ErrorReply::from)
        };
        let errors: Vec<_> = unit.calls.iter().map(|call| check(call).err()).collect();
        if errors.iter().all(Option::is_none) {
            return None;
        }

        let reply =
            |(call, error): (&ParsedCall<'_>, Option<ErrorReply>)| match (call.name(), error) {
                (_, Some(error)) => format!("-{error}\r\n"),
                ("multi" | "discard", _) => "+OK\r\n".to_owned(),
                ("exec", _) => format!("-{}\r\n", TransactionError::Aborted),
                _ => "+QUEUED\r\n".to_owned(),
            };
        let replies: String = unit.calls.iter().zip(errors).map(reply).collect();
        Some(replies.into_bytes())
    }

    /// Runs a pipeline, whose replies may take `room` bytes.
    async fn send(
        &mut self,
        route: &UnitRoute,
        pipeline: &[Unanswered<'_>],
        room: usize,
    ) -> ProxyOutcome {
        let commands = pipeline
            .iter()
            .map(|(_, unit)| unit.bytes)
            .collect::<Vec<_>>()
            .concat();

        match route {
            _ if pipeline.is_empty() => ProxyOutcome::NotRun,
            UnitRoute::Range(RangeServer::Unavailable) => ProxyOutcome::NotRun,
            UnitRoute::Range(RangeServer::Other(link)) => {
                self.request(link, pipeline, commands, room).await
            }
            UnitRoute::Session | UnitRoute::Range(RangeServer::This) => {
                let replies =
                    in_memory::execute(self.server, self.session, self.outgoing, commands).await;
                let EncodedReplies { bytes, is_last } = replies.limit_to(room);
                ProxyOutcome::Replied {
                    replies: bytes.into(),
                    is_last,
                }
            }
        }
    }

    async fn request(
        &self,
        link: &ProxyLink,
        pipeline: &[Unanswered<'_>],
        commands: Vec<u8>,
        max_replies: usize,
    ) -> ProxyOutcome {
        let tracked = if self.is_tracking() {
            let keys = pipeline.iter().flat_map(|(_, unit)| unit.read_keys());
            keys.map(ByteBuf::from).collect()
        } else {
            Vec::new()
        };

        let request = ProxyRequest {
            number: 0,
            user: if self.session.client().is_measuring() {
                MEASURING_USER.to_owned()
            } else {
                self.session.client().user().clone()
            },
            database: self.session.database(),
            reads_here: self.session.reads_here(),
            tracked,
            max_replies,
            commands: commands.into(),
        };
        link::request(self.server, link, self.session.client().id, request).await
    }

    /// Stores the replies to a pipeline's units in `answers`. Returns the units to retry, and true if no later command
    /// may run.
    fn apply_outcome<'a>(
        &self,
        pipeline: &[Unanswered<'a>],
        outcome: &ProxyOutcome,
        may_retry: bool,
        answers: &mut [Vec<u8>],
    ) -> (Vec<Unanswered<'a>>, bool) {
        let (mut rest, is_last) = match outcome {
            ProxyOutcome::Replied { replies, is_last } => (&replies[..], *is_last),
            ProxyOutcome::NotRun | ProxyOutcome::Unknown => (&[][..], false),
        };
        let mut redirected = Vec::new();

        for &(index, unit) in pipeline {
            let replies = unit.take_replies(&mut rest);
            let errors = || replies.iter().filter_map(|reply| reply.strip_prefix(b"-"));
            // A script can return any error after its writes.
            let has_moved = unit.range.is_some()
                && !unit.has_script()
                && errors().any(|error| error.starts_with(b"MOVED "));
            let failure = match outcome {
                ProxyOutcome::Replied { .. } => has_moved.then_some(ProxyError::NotRun),
                ProxyOutcome::NotRun => Some(ProxyError::NotRun),
                ProxyOutcome::Unknown => Some(ProxyError::Indeterminate),
            };
            if failure == Some(ProxyError::NotRun) && may_retry && !is_last {
                redirected.push((index, unit));
                continue;
            }

            let has_failed = failure.is_some() || errors().any(is_unavailable);
            if has_failed
                && self.is_tracking()
                && let Some(range) = unit.range
            {
                let keys: Vec<_> = unit.read_keys().collect();
                invalidate_later(self.server, range, &keys, self.session.client().id);
            }

            let repeat = |error| {
                format!("-{error}\r\n")
                    .repeat(unit.calls.len())
                    .into_bytes()
            };
            answers[index] = failure.map_or_else(|| replies.concat(), repeat);
        }
        (redirected, is_last)
    }

    fn is_tracking(&self) -> bool {
        self.server
            .borrow()
            .global
            .tracking
            .mode(self.session.client().id)
            .is_some()
    }

    /// Returns true if the client reads the keys of an HTTP event stream. Such a client tracks keys, and reads them at
    /// this site, as after `READONLY`.
    fn is_stream(&self) -> bool {
        self.session.reads_here() && self.is_tracking()
    }

    fn max_replies(&self) -> usize {
        self.session
            .client()
            .reply_limit(self.server.borrow().global.config.max_memory)
            .min(MAX_IN_MEMORY)
    }
}
