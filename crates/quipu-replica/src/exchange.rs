//! The two sides of an exchange: the packets of [`Call`] and [`Responder`] around the messages of [`Gossip`].

use std::sync::Mutex;
use std::thread;

use quipu_crdt::{NodeName, wire};

use crate::cache::Cache;
use crate::commit::Committer;
use crate::dataset::Dataset;
use crate::delta_log::{Position, Session};
use crate::error::{CallError, Error};
use crate::gossip::{Gossip, Incoming};
use crate::limits::{Limits, MAX_MESSAGE_BYTES, MAX_TRANSFERS};
use crate::lock::lock;
use crate::message::{Ask, Header, Message};
use crate::state::{Delta, State};
use crate::transfer::{Accepted, Call, Progress, Responder};
use crate::turn::Side;

/// The number of times that an exchange may start over.
const MAX_STARTS: usize = 8;

/// The number of times that a single request of a catch-up is repeated. The peer may refuse it for good.
const MAX_REPEATS: usize = 3;

/// The first pause of a waiting exchange is the longest one, halved this often.
const PAUSE_HALVINGS: u32 = 6;

/// A replica's state, and its knowledge of unfinished exchanges.
pub(crate) struct Endpoint<T> {
    pub(crate) committer: Committer<T>,
    dataset: Dataset,
    limits: Limits,
    /// Held from the decoding of a message until its join. Waiting requests so hold no decoded states.
    receiving: Mutex<()>,
    responder: Mutex<Responder>,
    /// The last response of each peer that has answered its last message.
    responses: Mutex<Cache<NodeName, Header>>,
    /// Long transfers whose transport has failed.
    interrupted: Mutex<Cache<NodeName, Attempt>>,
}

/// A call, and the number of further failures after which it is still repeated.
struct Attempt {
    call: Call,
    repeats: usize,
}

/// One run of [`Endpoint::sync_with`].
struct Exchange<'a, T: State> {
    endpoint: &'a Endpoint<T>,
    peer: NodeName,
    /// The session that has answered last. It may have this replica's turn.
    session: Option<Session>,
}

impl<T: State> Endpoint<T> {
    pub(crate) fn new(committer: Committer<T>, dataset: Dataset, limits: Limits) -> Self {
        Self {
            committer,
            dataset,
            limits,
            receiving: Mutex::new(()),
            responder: Mutex::new(Responder::new(limits.part_bytes)),
            responses: Mutex::new(Cache::new(limits.peers, 0)),
            interrupted: Mutex::new(Cache::new(MAX_TRANSFERS, MAX_MESSAGE_BYTES)),
        }
    }

    pub(crate) fn sync_with<B: AsRef<[u8]>, E>(
        &self,
        peer: NodeName,
        mut send: impl FnMut(&[u8]) -> Result<B, E>,
    ) -> Result<(), CallError<E>> {
        let mut exchange = Exchange {
            endpoint: self,
            peer,
            session: None,
        };
        let result = exchange.run(&mut send);
        exchange.answered_by(None);
        result
    }

    pub(crate) fn answer(&self, request: &[u8]) -> Result<Vec<u8>, Error> {
        let accepted = lock(&self.responder).accept(request)?;
        let bytes = match accepted {
            Accepted::Reply(reply) => return Ok(reply),
            Accepted::Message(bytes) => bytes,
        };

        let (caller, response) = self.receive(&bytes, Side::Answering, |gossip, message| {
            let response = gossip.respond(&message, Side::Answering);
            (message.header.from, response)
        })?;
        lock(&self.responder).reply(request, caller, response.bytes)
    }

    /// Receives a message, and then runs `next` under the same lock. Known changes are not even decoded.
    fn receive<R>(
        &self,
        bytes: &[u8],
        side: Side,
        next: impl FnOnce(&mut Gossip<T>, Incoming<T>) -> R,
    ) -> Result<R, Error> {
        let message = Message::decode(bytes)?;
        let header = message.header;
        if side == Side::Calling || !header.is_greeting() {
            self.dataset.check_peer(message.dataset)?;
        }

        let receiving = lock(&self.receiving);
        let lacks_changes = |gossip: &mut Gossip<T>| gossip.lacks_changes_of(&header);
        let is_new = !message.changes.is_empty() && self.committer.briefly(lacks_changes);
        let changes = is_new
            .then(|| Delta::received(message.changes))
            .transpose()?;
        let version = (header.ask == Some(Ask::CatchUp))
            .then(|| wire::decode(message.version).map_err(Error::WrongType))
            .transpose()?;

        self.committer.durably(move |gossip, space| {
            gossip.receive(&header, changes, side, &mut |bytes| space.reserve(bytes))?;
            drop(receiving);
            Ok(next(gossip, Incoming { header, version }))
        })?
    }
}

impl<T: State> Exchange<'_, T> {
    /// Sends messages until each side has all that the other one had at the start.
    fn run<B: AsRef<[u8]>, E>(
        &mut self,
        send: &mut impl FnMut(&[u8]) -> Result<B, E>,
    ) -> Result<(), CallError<E>> {
        let Endpoint {
            committer, limits, ..
        } = self.endpoint;
        let our_goal = committer.durably(|gossip, _| gossip.head())?;

        // The response to an interrupted call may be old, so it sets no goal.
        let interrupted = lock(&self.endpoint.interrupted).remove(self.peer);
        let mut response = match interrupted {
            Some(attempt) => self.finish(attempt, send)?,
            None => None,
        };

        let mut their_goal: Option<(Session, Position)> = None;
        let mut starts = 0;
        let mut idle_rounds = 0;
        for _ in 0..limits.messages {
            let (request, attempt) = self.next_call(response.take())?;
            response = self.finish(attempt, send)?;

            let header = response.as_ref().map(|response| response.header);
            their_goal =
                their_goal.filter(|(session, _)| header.is_some_and(|it| it.from == *session));
            if their_goal.is_none() {
                starts += 1;
            }

            if let Some(header) = header {
                let (session, position) = *their_goal.get_or_insert((header.from, header.head));
                let is_delivered = header.receipt >= Some(our_goal) && header.ask.is_none();
                if is_delivered
                    && committer.durably(|gossip, _| gossip.has_received(session, position))?
                {
                    return Ok(());
                }

                let is_idle = !request.is_catching_up() && !header.is_catching_up();
                idle_rounds = if is_idle { idle_rounds + 1 } else { 0 };
                self.pause(idle_rounds);
            }
            if starts == MAX_STARTS {
                break;
            }
        }
        Err(Error::UnstablePeer.into())
    }

    /// Composes the message after a response, or the first one.
    fn next_call(&self, response: Option<Incoming<T>>) -> Result<(Header, Attempt), Error> {
        // Only a response puts the entry back. An unreachable peer so gets greetings, and not a backlog that would have
        // to be joined again for each attempt.
        let last = lock(&self.endpoint.responses).remove(self.peer);
        let message = self
            .endpoint
            .committer
            .durably(|gossip, _| match response {
                Some(response) => gossip.respond(&response, Side::Calling),
                None => gossip.begin(last.as_ref()),
            })?;

        let is_repeated = message.header.is_catching_up();
        let attempt = Attempt {
            call: Call::new(message.bytes, self.endpoint.limits.part_bytes)?,
            repeats: if is_repeated { MAX_REPEATS } else { 0 },
        };
        Ok((message.header, attempt))
    }

    /// Runs a call to its end, and receives the response. Returns `None` if the peer has forgotten the call.
    fn finish<B: AsRef<[u8]>, E>(
        &mut self,
        mut attempt: Attempt,
        send: &mut impl FnMut(&[u8]) -> Result<B, E>,
    ) -> Result<Option<Incoming<T>>, CallError<E>> {
        let bytes = loop {
            let request = attempt.call.request();
            let reply = match send(&request) {
                Ok(reply) => reply,
                Err(error) => {
                    self.keep(attempt);
                    return Err(CallError::Closure(error));
                }
            };

            match attempt.call.advance(&request, reply.as_ref())? {
                Progress::Unfinished(next) => attempt.call = next,
                Progress::Response(bytes) => break bytes,
                Progress::Forgotten => return Ok(None),
            }
        };

        let response = self
            .endpoint
            .receive(&bytes, Side::Calling, |_, response| response)?;
        lock(&self.endpoint.responses).insert(self.peer, response.header, 0);
        self.answered_by(Some(response.header.from));
        Ok(Some(response))
    }

    /// Keeps a failed call for the next exchange, unless a new one is as good.
    fn keep(&self, mut attempt: Attempt) {
        if attempt.call.has_begun() || attempt.repeats > 0 {
            attempt.repeats = attempt.repeats.saturating_sub(1);
            let bytes = attempt.call.bytes();
            lock(&self.endpoint.interrupted).insert(self.peer, attempt, bytes);
        }
    }

    /// Records the session that answers, and gives up the turn of an earlier one.
    fn answered_by(&mut self, session: Option<Session>) {
        if let Some(earlier) = self.session.filter(|earlier| Some(*earlier) != session) {
            let committer = &self.endpoint.committer;
            committer.briefly(|gossip| gossip.end_call(earlier));
        }
        self.session = session;
    }

    /// Waits while one of the two sides catches up through another exchange. One idle round is usual, for the greeting.
    #[expect(
        clippy::disallowed_methods,
        reason = "the simulation sets the pause to zero"
    )]
    fn pause(&self, idle_rounds: u32) {
        if let Some(pauses) = idle_rounds.checked_sub(2) {
            thread::sleep(
                self.endpoint.limits.pause / (1 << PAUSE_HALVINGS.saturating_sub(pauses)),
            );
        }
    }
}
