//! The two sides of an exchange: the packets of [`Call`] and [`Responder`] around the messages of [`Gossip`].

use std::sync::Mutex;
use std::thread;

use quipu_crdt::{NodeName, ReplicaId, wire};

use crate::cache::Cache;
use crate::commit::Committer;
use crate::dataset::Dataset;
use crate::delta_log::{Position, Session};
use crate::error::{CallError, Error};
use crate::gossip::{Content, Gossip, Incoming, Received};
use crate::limits::{Limits, MAX_MESSAGE_BYTES, MAX_TRANSFERS};
use crate::lock::lock;
use crate::message::{Ask, Header, Message};
use crate::state::{Delta, State};
use crate::status::Status;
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
    /// A copy of the current ID, which can be read during an update.
    pub(crate) id: Mutex<ReplicaId>,
    dataset: Dataset,
    limits: Limits,
    /// Held from the decoding of a message until its join. Waiting requests so hold no decoded states.
    receiving: Mutex<()>,
    responder: Mutex<Responder>,
    /// The last response of each peer that has answered its last message.
    responses: Mutex<Cache<NodeName, Header>>,
    /// Long transfers whose transport has failed.
    interrupted: Mutex<Cache<NodeName, Attempt>>,
    /// The full name of each peer that was called, and the session that has answered last.
    called: Mutex<Cache<NodeName, (String, Option<Session>)>>,
}

/// The end at which an exchange aims.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Each side has all that the other one had at the start.
    Sync,
    /// The peer has all changes of this replica, and its IDs.
    Leave,
}

/// A call, and the number of further failures after which it is still repeated.
struct Attempt {
    call: Call,
    repeats: usize,
}

/// One run of [`Endpoint::call`].
struct Exchange<'a, T: State> {
    endpoint: &'a Endpoint<T>,
    peer: NodeName,
    purpose: Purpose,
    /// This replica's position at the start.
    goal: Position,
    /// The session that has answered last. It may have this replica's turn.
    session: Option<Session>,
}

impl<T: State> Endpoint<T> {
    pub(crate) fn new(
        committer: Committer<T>,
        id: ReplicaId,
        dataset: Dataset,
        limits: Limits,
    ) -> Self {
        Self {
            committer,
            id: Mutex::new(id),
            called: Mutex::new(Cache::new(limits.peers, 0)),
            dataset,
            limits,
            receiving: Mutex::new(()),
            responder: Mutex::new(Responder::new(limits.part_bytes)),
            responses: Mutex::new(Cache::new(limits.peers, 0)),
            interrupted: Mutex::new(Cache::new(MAX_TRANSFERS, MAX_MESSAGE_BYTES)),
        }
    }

    pub(crate) fn call<B: AsRef<[u8]>, E>(
        &self,
        name: &str,
        purpose: Purpose,
        mut send: impl FnMut(&[u8]) -> Result<B, E>,
    ) -> Result<(), CallError<E>> {
        let peer = NodeName::new(name);
        let mut called = lock(&self.called);
        if called.get(peer).is_none() {
            called.insert(peer, (name.into(), None), 0);
        }
        drop(called);

        let goal = self.committer.durably(|gossip, space| {
            if purpose == Purpose::Leave {
                gossip.handover.stop_writing();
            }
            gossip.maintain(&mut |bytes| space.reserve(bytes));
            gossip.head()
        })?;
        let mut exchange = Exchange {
            endpoint: self,
            peer,
            purpose,
            goal,
            session: None,
        };
        let result = exchange.run(&mut send);
        exchange.answered_by(None);
        result
    }

    pub(crate) fn status(&self) -> Result<Status, Error> {
        let called: Vec<_> = lock(&self.called).values().cloned().collect();
        self.committer.durably(|gossip, _| {
            let status_of =
                |session: Option<_>| session.map(|it| gossip.status_of(it)).unwrap_or_default();
            Status {
                is_caught_up: gossip.is_caught_up(),
                peers: called
                    .into_iter()
                    .map(|(name, session)| (name, status_of(session)))
                    .collect(),
                spare_ids: gossip.handover.spare_ids(),
            }
        })
    }

    pub(crate) fn answer(&self, request: &[u8]) -> Result<Vec<u8>, Error> {
        let accepted = lock(&self.responder).accept(request)?;
        let bytes = match accepted {
            Accepted::Reply(reply) => return Ok(reply),
            Accepted::Message(bytes) => bytes,
        };

        let (caller, response) = self.receive(
            &bytes,
            Side::Answering,
            |gossip, message, refusal| match refusal {
                Some(error) => Err(error),
                None => Ok((
                    message.header.from,
                    gossip.respond(&message, Side::Answering),
                )),
            },
        )??;
        lock(&self.responder).reply(request, caller, response.bytes)
    }

    /// Receives a message, and then runs `next` under the same lock. Known changes are not even decoded.
    ///
    /// `next` also gets the reason for which the changes were refused, if the exchange should fail now.
    fn receive<R>(
        &self,
        bytes: &[u8],
        side: Side,
        next: impl FnOnce(&mut Gossip<T>, Incoming<T>, Option<Error>) -> R,
    ) -> Result<R, Error> {
        let message = Message::decode(bytes)?;
        let header = message.header;
        if side == Side::Calling || !header.is_greeting() {
            self.dataset.check_peer(message.dataset)?;
        }

        let receiving = lock(&self.receiving);
        let lacks_changes = |gossip: &mut Gossip<T>| gossip.lacks_changes_of(&header);
        let is_new = !message.changes.is_empty() && self.committer.briefly(lacks_changes);
        let changes = match is_new.then(|| Delta::received(message.changes)).transpose() {
            Err(error) if error.is_other_kind() => return Err(error),
            changes => changes,
        };
        let version = (header.ask == Some(Ask::CatchUp))
            .then(|| decode_version::<T>(message.version))
            .transpose()?;

        let (result, can_adopt) = self.committer.durably(move |gossip, space| {
            let gift = message.gift.as_ref();
            let Received { header, refusal } =
                gossip.receive(&header, Content { changes, gift }, side, &mut |bytes| {
                    space.reserve(bytes)
                })?;
            drop(receiving);
            let result = next(gossip, Incoming { header, version }, refusal);
            Ok::<_, Error>((result, gossip.handover.can_adopt()))
        })??;

        if can_adopt {
            self.adopt_id()?;
        }
        Ok(result)
    }

    /// Continues under a spare ID. If the disk cannot be written, the next message tries again.
    fn adopt_id(&self) -> Result<(), Error> {
        self.committer.durably(|gossip, space| {
            let durable = space.durable;
            if let Some(id) = gossip
                .handover
                .adopt(durable, |id| space.claim(Some(id)).is_ok())
            {
                *lock(&self.id) = id;
            }
        })
    }
}

/// Decodes a peer's version. Some versions hold values, which may be unknown here. The whole state is then the answer.
fn decode_version<T: State>(bytes: &[u8]) -> Result<T::Version, Error> {
    match wire::decode(bytes).map_err(Error::WrongType) {
        Err(error) if !error.is_other_kind() => Ok(T::default().version()),
        version => version,
    }
}

impl<T: State> Exchange<'_, T> {
    /// Sends messages until the exchange has reached its purpose.
    fn run<B: AsRef<[u8]>, E>(
        &mut self,
        send: &mut impl FnMut(&[u8]) -> Result<B, E>,
    ) -> Result<(), CallError<E>> {
        // The response to an interrupted call may be old, so it sets no goal.
        let interrupted = lock(&self.endpoint.interrupted).remove(self.peer);
        let mut response = match interrupted {
            Some(attempt) => self.finish(attempt, send)?,
            None => None,
        };

        let mut their_goal: Option<(Session, Position)> = None;
        let mut starts = 0;
        let mut idle_rounds = 0;
        for _ in 0..self.endpoint.limits.messages {
            let (request, attempt) = self.next_call(response.take())?;
            response = self.finish(attempt, send)?;

            let header = response.as_ref().map(|response| response.header);
            their_goal =
                their_goal.filter(|(session, _)| header.is_some_and(|it| it.from == *session));
            if their_goal.is_none() {
                starts += 1;
            }

            if let Some(header) = header {
                let (_, position) = *their_goal.get_or_insert((header.from, header.head));
                if header.receipt >= Some(self.goal) && self.is_finished(&header, position)? {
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

    /// True if no message needs to follow a response that confirms this replica's goal.
    fn is_finished(&self, response: &Header, their_goal: Position) -> Result<bool, Error> {
        self.endpoint
            .committer
            .durably(|gossip, space| match self.purpose {
                Purpose::Sync => Ok(response.ask.is_none()
                    && gossip.has_received(response.from, their_goal)
                    && !gossip.has_more_for(response)),
                Purpose::Leave => gossip.handover.bequeath(response, || space.claim(None)),
            })?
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

        let (response, refusal) =
            self.endpoint
                .receive(&bytes, Side::Calling, |_, response, refusal| {
                    (response, refusal)
                })?;
        self.answered_by(Some(response.header.from));

        let is_leaving =
            self.purpose == Purpose::Leave && response.header.receipt >= Some(self.goal);
        if let Some(error) = refusal.filter(|_| !is_leaving) {
            return Err(error.into());
        }
        lock(&self.endpoint.responses).insert(self.peer, response.header, 0);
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
        if session.is_some()
            && let Some((_, last)) = lock(&self.endpoint.called).get_mut(self.peer)
        {
            *last = session;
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
