//! The nodes of the exhaustive search, a model checker: their real code, run once for each history of inputs.
//!
//! In this module, a *history* is the sequence of one node's inputs. A node is deterministic, so its history determines
//! its behaviour. Histories form a tree, and each is stored as a [`Local`] with the resulting RPCs and replies. The
//! search works with the ids of histories, and runs a node only when a history occurs for the first time.
//!
//! Each node has its own clock, which advances only when one of its timers fires or one of its RPCs is given up.
//! So nothing is assumed about the relative speed of clocks.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_node::{
    Effect, Event, Identity, KvError, KvRequest, Node, NodeHost, NodeId, PeerMessage, REPLY_WITHIN,
    Reply, ReplyTo, Request, Rng, RpcId, Service, Time, Timer,
};

use super::Unsearchable;
use super::interner::{Interner, KvCall, KvResult};

/// The id of a node's history of inputs.
pub(super) type LocalId = u32;

/// An input of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Input {
    Start,
    /// The next request of the node's client.
    Request(Operation),
    /// The answer to the RPC with this index.
    Answer(u8, KvResult),
    /// The timeout of the RPC with this index.
    GiveUp(u8),
    /// The earliest timer.
    Timer,
    /// A message from another node: sender and message.
    Receive(u8, MessageId),
}

/// The id of a message between nodes.
pub(super) type MessageId = u16;

/// A request of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Operation {
    Add(i64),
    Read,
}

/// An RPC to a service.
#[derive(Clone, Debug)]
pub(super) struct Rpc {
    question: RpcId,
    deadline: Time,
    /// The request to the store. `None` asks for the next timestamp.
    pub(super) call: Option<KvCall>,
    /// The node's RPCs to the store that were answered before it asked this one, as a bit set.
    pub(super) predecessors: u64,
    pub(super) state: RpcState,
}

/// The outcome of an RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RpcState {
    Open,
    Answered(KvResult),
    /// The node has given up waiting. The RPC may still be executed at any time.
    Lost,
}

/// The state of one node that results from its history.
pub(super) struct Local {
    node: usize,
    /// The history without its last input, and that input. `None` for a node that has just started.
    parent: Option<(LocalId, Input)>,
    now: Time,
    pub(super) rpcs: Vec<Rpc>,
    /// The messages that the node has sent, with their receivers.
    pub(super) sent: Vec<(u8, MessageId)>,
    /// The messages that the node has received, with their senders.
    received: Vec<(u8, MessageId)>,
    /// The pending timers, earliest first.
    timers: Vec<(Time, Timer)>,
    /// The number of requests received.
    pub(super) request_count: usize,
    /// The replies, in the order of the requests.
    pub(super) replies: Vec<Option<Reply>>,
    /// The number of RPCs given up.
    pub(super) lost_rpcs: u8,
    /// The number of timers fired.
    pub(super) fired_timers: u8,
    /// The running node. It moves to the first history that extends this history; other extensions replay the inputs.
    host: Option<NodeHost>,
}

/// The histories of all nodes. All nodes use the same random seed.
pub(super) struct Actors<'a> {
    make: &'a dyn Fn() -> Box<dyn Node>,
    names: Arc<[NodeId]>,
    seed: u64,
    pub(super) interner: Interner,
    messages: Vec<PeerMessage>,
    locals: Vec<Local>,
    /// The results of [`Actors::step`] so far.
    successors: BTreeMap<(LocalId, Input), LocalId>,
}

impl<'a> Actors<'a> {
    pub(super) fn new(make: &'a dyn Fn() -> Box<dyn Node>, nodes: usize, seed: u64) -> Self {
        let names = (0..nodes)
            .map(|node| NodeId::new(format!("n{node}")))
            .collect();
        Self {
            make,
            names,
            seed,
            interner: Interner::default(),
            messages: Vec::new(),
            locals: Vec::new(),
            successors: BTreeMap::new(),
        }
    }

    pub(super) fn local(&self, id: LocalId) -> &Local {
        &self.locals[id as usize]
    }

    pub(super) fn message(&self, id: MessageId) -> &PeerMessage {
        &self.messages[usize::from(id)]
    }

    /// The history of a node that has just started.
    pub(super) fn start(&mut self, node: usize) -> Result<LocalId, Unsearchable> {
        let known = (0..)
            .zip(&self.locals)
            .find(|(_, local)| local.node == node && local.parent.is_none());
        if let Some((id, _)) = known {
            return Ok(id);
        }

        let local = Local {
            node,
            parent: None,
            now: Time::ZERO,
            rpcs: Vec::new(),
            sent: Vec::new(),
            received: Vec::new(),
            timers: Vec::new(),
            request_count: 0,
            replies: Vec::new(),
            lost_rpcs: 0,
            fired_timers: 0,
            host: None,
        };

        let mut host = self.new_host(node);
        let local = self.apply_input(local, Input::Start, &mut host)?;
        self.insert(Local {
            host: Some(host),
            ..local
        })
    }

    /// Returns the history that extends `id` by `input`. Runs the node only if that history is new.
    pub(super) fn step(&mut self, id: LocalId, input: Input) -> Result<LocalId, Unsearchable> {
        if let Some(known) = self.successors.get(&(id, input)) {
            return Ok(*known);
        }
        let mut host = match self.locals[id as usize].host.take() {
            Some(host) => host,
            None => self.replay(id),
        };

        let before = self.local(id);
        let local = Local {
            parent: Some((id, input)),
            rpcs: before.rpcs.clone(),
            sent: before.sent.clone(),
            received: before.received.clone(),
            timers: before.timers.clone(),
            replies: before.replies.clone(),
            host: None,
            ..*before
        };

        let local = self.apply_input(local, input, &mut host)?;
        let next = self.insert(Local {
            host: Some(host),
            ..local
        })?;
        self.successors.insert((id, input), next);
        Ok(next)
    }

    fn insert(&mut self, local: Local) -> Result<LocalId, Unsearchable> {
        let id =
            LocalId::try_from(self.locals.len()).map_err(|_| Unsearchable::TooManyHistories)?;
        self.locals.push(local);
        Ok(id)
    }

    /// Replays a history and returns the resulting node.
    fn replay(&self, id: LocalId) -> NodeHost {
        let mut path = Vec::new();
        let mut at = id;
        while let Some((before, input)) = self.local(at).parent {
            path.push((before, input, self.local(at).now));
            at = before;
        }

        let mut host = self.new_host(self.local(id).node);
        let mut effects = Vec::new();
        host.step(
            Time::ZERO,
            self.event(self.local(at), Input::Start),
            &mut effects,
        );
        for (before, input, now) in path.into_iter().rev() {
            host.step(now, self.event(self.local(before), input), &mut effects);
        }
        host
    }

    fn new_host(&self, node: usize) -> NodeHost {
        let boot = node as u64 + 1;
        let identity = Identity {
            me: self.names[node].clone(),
            nodes: Arc::clone(&self.names),
            boot,
        };
        NodeHost::new((self.make)(), identity, Rng::new(self.seed))
    }

    /// Converts an input to an event for a node with the history `before`.
    fn event(&self, before: &Local, input: Input) -> Event {
        match input {
            Input::Start => Event::Start {
                recovered: Vec::new(),
            },
            Input::Request(operation) => Event::Request {
                from: ReplyTo {
                    client: format!("c{}", before.node).into(),
                    msg_id: i64::try_from(before.request_count).expect("few requests"),
                    deadline: before.now + REPLY_WITHIN,
                },
                request: operation.request(),
            },
            Input::Answer(index, result) => {
                let question = before.rpcs[usize::from(index)].question;
                Event::Answer {
                    question,
                    result: self.interner.answer(result),
                }
            }
            Input::GiveUp(index) => {
                let question = before.rpcs[usize::from(index)].question;
                Event::Answer {
                    question,
                    result: Err(KvError::Unknown("timeout".into())),
                }
            }
            Input::Timer => Event::Timer(before.timers[0].1),
            Input::Receive(from, message) => Event::Peer {
                from: self.names[usize::from(from)].clone(),
                message: self.message(message).clone(),
            },
        }
    }

    /// Passes an input to the node in `host`, and records its effects.
    fn apply_input(
        &mut self,
        mut local: Local,
        input: Input,
        host: &mut NodeHost,
    ) -> Result<Local, Unsearchable> {
        let event = self.event(&local, input);
        match input {
            Input::Start => {}
            Input::Request(_) => {
                local.request_count += 1;
                local.replies.push(None);
            }
            Input::Answer(index, result) => {
                local.rpcs[usize::from(index)].state = RpcState::Answered(result);
            }
            Input::GiveUp(index) => {
                let rpc = &mut local.rpcs[usize::from(index)];
                rpc.state = RpcState::Lost;
                local.now = local.now.max(rpc.deadline);
                local.lost_rpcs += 1;
            }
            Input::Timer => {
                local.now = local.now.max(local.timers.remove(0).0);
                local.fired_timers = local.fired_timers.saturating_add(1);
            }
            Input::Receive(from, message) => local.received.push((from, message)),
        }

        let mut effects = Vec::new();
        host.step(local.now, event, &mut effects);
        for effect in effects {
            self.record_effect(&mut local, effect)?;
        }
        Ok(local)
    }

    /// Records an effect of the node in `local`. Fails for an effect that the search does not model.
    fn record_effect(&mut self, local: &mut Local, effect: Effect) -> Result<(), Unsearchable> {
        match effect {
            Effect::Ask {
                question,
                service,
                request,
                timeout,
            } => {
                // Sets of RPCs are bit sets of 64 bits.
                if local.rpcs.len() == 64 {
                    return Err(Unsearchable::TooManyRpcs);
                }

                let bits = (0..)
                    .zip(&local.rpcs)
                    .filter(|(_, rpc)| rpc.is_answered_by_store())
                    .map(|(bit, _)| 1 << bit);
                let predecessors = bits.sum();
                let call = match (service, &request) {
                    (Service::LinTso, KvRequest::Timestamp) => None,
                    (Service::SeqKv, request) => Some(self.interner.intern_request(request)?),
                    _ => return Err(Unsearchable::OtherService),
                };

                let deadline = local.now + timeout;
                local.rpcs.push(Rpc {
                    question,
                    deadline,
                    call,
                    predecessors,
                    state: RpcState::Open,
                });
            }
            Effect::Reply { to, reply } => {
                let index = usize::try_from(to.msg_id).ok();
                match index.and_then(|index| local.replies.get_mut(index)) {
                    Some(slot @ None) => *slot = Some(reply),
                    _ => return Err(Unsearchable::AnsweredTwice),
                }
            }
            Effect::SetTimer { after, timer } => {
                let due = local.now + after;
                let position = local.timers.partition_point(|(other, _)| *other <= due);
                local.timers.insert(position, (due, timer));
            }
            Effect::Send {
                to,
                message:
                    message @ (PeerMessage::ChainProposal { .. } | PeerMessage::ChainLink { .. }),
            } => {
                let known = self.messages.iter().position(|known| *known == message);
                let id = known.unwrap_or(self.messages.len());
                if known.is_none() {
                    self.messages.push(message);
                }

                let to = self
                    .names
                    .iter()
                    .position(|name| *name == to)
                    .and_then(|to| u8::try_from(to).ok());
                let id = MessageId::try_from(id).map_err(|_| Unsearchable::TooManyValues)?;
                local.sent.extend(to.map(|to| (to, id)));
            }
            Effect::Send { .. } | Effect::Persist(_) => return Err(Unsearchable::NotOverAStore),
        }
        Ok(())
    }
}

impl Local {
    /// Returns true if the node's next input can only be the answer to its single open RPC, that RPC's timeout, or a
    /// message from another node. `requests` is the total number of requests of its client.
    ///
    /// If no such message can arrive, the delay of the answer makes no difference to the node, so the search may
    /// deliver it at once. If the client learns earlier that an operation has ended, the correctness check only becomes
    /// stricter for later operations.
    pub(super) fn awaits_one_answer(&self, requests: usize) -> bool {
        let open = self
            .rpcs
            .iter()
            .filter(|rpc| rpc.state == RpcState::Open)
            .count();
        open == 1 && self.timers.is_empty() && (self.is_busy() || self.request_count == requests)
    }

    /// The messages in flight to this node from the node `from`, whose [`Local::sent`] is `sent`. Each is listed once,
    /// but arrives as often as it was sent.
    pub(super) fn in_flight(&self, from: u8, sent: &[(u8, MessageId)]) -> Vec<MessageId> {
        let me = u8::try_from(self.node).unwrap_or(u8::MAX);
        let count =
            |list: &[(u8, MessageId)], entry| list.iter().filter(|other| **other == entry).count();
        let mut messages: Vec<_> = sent
            .iter()
            .filter(|(to, _)| *to == me)
            .map(|(_, message)| *message)
            .collect();
        messages.sort_unstable();
        messages.dedup();
        messages.retain(|message| {
            count(sent, (me, *message)) > count(&self.received, (from, *message))
        });
        messages
    }

    /// Returns true if a timer is set.
    pub(super) fn has_timer(&self) -> bool {
        !self.timers.is_empty()
    }

    /// Returns true if the client waits for a reply.
    pub(super) fn is_busy(&self) -> bool {
        self.replies.last().is_some_and(Option::is_none)
    }
}

impl Rpc {
    /// Creates an RPC without a node.
    #[cfg(test)]
    pub(super) fn for_test(call: KvCall, predecessors: u64, state: RpcState) -> Self {
        Self {
            question: RpcId(0),
            deadline: Time::ZERO,
            call: Some(call),
            predecessors,
            state,
        }
    }

    /// Returns true while the node waits for the answer.
    pub(super) fn is_open(&self) -> bool {
        self.state == RpcState::Open
    }

    /// The answer that the node has received.
    pub(super) const fn result(&self) -> Option<KvResult> {
        match self.state {
            RpcState::Answered(result) => Some(result),
            RpcState::Open | RpcState::Lost => None,
        }
    }

    /// Returns true for an RPC to the store whose answer the node has received.
    const fn is_answered_by_store(&self) -> bool {
        matches!(self.state, RpcState::Answered(_)) && self.call.is_some()
    }
}

impl Operation {
    pub(super) const fn request(self) -> Request {
        match self {
            Self::Add(delta) => Request::Add(delta),
            Self::Read => Request::Read,
        }
    }
}
