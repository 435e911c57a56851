//! The nodes under test as functions of their inputs.
//!
//! The input sequences that a node has had form a tree, in which each [`HistoryId`] stands for one state of the node. A
//! known input is answered from the tree. A new one needs a running node in that state. One instance of each node is
//! kept, and if it has gone down another branch, a fresh one repeats the inputs. A depth-first search therefore needs
//! about one start for each leaf.

use std::collections::BTreeMap;
use std::ops::Add;
use std::rc::Rc;

use quipu_maelstrom::{Body, body_text, decode_body, decode_kv_request};
use quipu_node::{Answer, KvError, KvRequest, Time, Value};
use quipu_sim::{Endpoint, RefusedSwap};

use super::Watch;
use super::coverage::Limit;
use super::footprint::Footprint;
use super::spec::Limits;
use crate::history::StepStderr;
use crate::world::answer_body;
use crate::world::stepped::{Instance, Launcher, Message, Start, Stopped};

/// The number of steps that count as much work as a start.
const STEPS_PER_START: u64 = 100;

/// The most steps in one turn of a scenario. It ends a storm of messages, and leaves steps for the other scenarios.
const MAX_TURN_STEPS: u64 = 30_000;

/// The limits of an execution on fresh nodes, with the reruns that explain it.
const REPLAY: Limits = Limits {
    starts: 300,
    ..Limits::QUICK
};

/// The bytes of stderr that such an execution keeps. The second half is reserved for panics and exceptions.
const MAX_STDERR_BYTES: usize = 4 << 20;

/// A state of a node, identified by the inputs that lead to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HistoryId(pub(super) usize);

/// A message that a node has sent, with its body parsed.
#[derive(Debug)]
pub(super) struct Packet {
    /// A number that no other packet of the search has. It is 0 for the request of a client.
    pub(super) id: usize,
    pub(super) message: Message,
    pub(super) fields: Body,
    /// The request, if the message goes to a service that understands it.
    pub(super) request: Option<KvRequest>,
}

/// A node's reaction to one input.
#[derive(Debug)]
pub(super) struct Reaction {
    /// Its state afterwards.
    pub(super) history: HistoryId,
    pub(super) sent: Vec<Rc<Packet>>,
    pub(super) deadline: Option<Time>,
    /// The reason for its end, if it has exited or broken the protocol.
    pub(super) crash: Option<Stopped>,
    /// Its lines on stderr. Only [fresh nodes](Nodes::on_fresh_nodes) keep them.
    pub(super) stderr: Vec<String>,
}

/// The work of a search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effort {
    /// The number of starts of nodes.
    pub starts: u64,
    /// The number of steps that running nodes have taken.
    pub steps: u64,
}

impl Effort {
    /// The starts, or their equivalent in steps if that is more.
    pub(super) fn work(self) -> u64 {
        self.starts.max(self.steps / STEPS_PER_START)
    }

    pub(super) const fn since(self, earlier: Self) -> Self {
        Self {
            starts: self.starts - earlier.starts,
            steps: self.steps - earlier.steps,
        }
    }
}

impl Add for Effort {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            starts: self.starts + other.starts,
            steps: self.steps + other.steps,
        }
    }
}

/// The reason why a search ends early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Halt {
    Limit(Limit),
    /// The turn of a scenario is over.
    Paused,
    Unusable(String),
    Interrupted,
}

/// A time and a message. Without a message, the node's timers fire.
type Input = (Time, Option<Message>);

/// A service's answer, with the values of a refused swap.
type KvResult = (Result<Answer, KvError>, Option<Box<RefusedSwap>>);

struct History {
    start: Start,
    /// The previous state, and the input that leads from it to this one. `None` before the first input.
    origin: Option<(HistoryId, Input)>,
    /// Most states get one or two inputs, so a list is smaller and faster than a map.
    reactions: Vec<(Input, Rc<Reaction>)>,
}

/// The nodes of a search.
pub(super) struct Nodes<'a> {
    launcher: &'a dyn Launcher,
    limits: Limits,
    watch: Watch<'a>,
    histories: Vec<History>,
    roots: BTreeMap<Start, HistoryId>,
    /// The running instance of each node, with its state.
    running: BTreeMap<u16, (HistoryId, Box<dyn Instance>)>,
    packets: usize,
    /// The answers so far, by the packet of their request.
    answers: BTreeMap<usize, Vec<(KvResult, Rc<Packet>)>>,
    footprint: Footprint,
    /// The number of steps at which the current turn is given up.
    last_step: u64,
    /// The number of bytes of stderr that reactions may still keep.
    stderr_budget: usize,
    effort: Effort,
}

impl<'a> Nodes<'a> {
    pub(super) fn new(launcher: &'a dyn Launcher, limits: Limits, watch: Watch<'a>) -> Self {
        Self {
            launcher,
            limits,
            watch,
            histories: Vec::new(),
            roots: BTreeMap::new(),
            running: BTreeMap::new(),
            packets: 0,
            answers: BTreeMap::new(),
            footprint: Footprint::default(),
            last_step: u64::MAX,
            stderr_budget: 0,
            effort: Effort::default(),
        }
    }

    /// The state of a node before its first input.
    pub(super) fn root(&mut self, start: Start) -> HistoryId {
        *self.roots.entry(start).or_insert_with(|| {
            self.histories.push(History {
                start,
                origin: None,
                reactions: Vec::new(),
            });
            HistoryId(self.histories.len() - 1)
        })
    }

    /// The reaction of a node in the state `history` to a message, or else to the time `now`.
    pub(super) fn step(
        &mut self,
        history: HistoryId,
        now: Time,
        message: Option<Message>,
    ) -> Result<Rc<Reaction>, Halt> {
        let input = (now, message);
        let mut reactions = self.histories[history.0].reactions.iter();
        if let Some((_, known)) = reactions.find(|(known, _)| *known == input) {
            return Ok(Rc::clone(known));
        }

        let start = self.histories[history.0].start;
        let next = HistoryId(self.histories.len());
        let mut instance = self.instance_in(history)?;
        self.count_step()?;
        let stepped = instance.step(now, input.1.as_ref());
        let stderr = self.take_stderr(&mut *instance, stepped.is_err());
        let reaction = match stepped {
            Ok(output) => {
                self.running.insert(start.node, (next, instance));
                Reaction {
                    history: next,
                    sent: output.sent.into_iter().map(|it| self.packet(it)).collect(),
                    deadline: output.deadline,
                    crash: None,
                    stderr,
                }
            }
            Err(Stopped::Unusable(reason)) => return Err(Halt::Unusable(reason)),
            Err(crash) => Reaction {
                history: next,
                sent: Vec::new(),
                deadline: None,
                crash: Some(crash),
                stderr,
            },
        };

        let reaction = Rc::new(reaction);
        self.histories.push(History {
            start,
            origin: Some((history, input.clone())),
            reactions: Vec::new(),
        });
        let reactions = &mut self.histories[history.0].reactions;
        reactions.push((input, Rc::clone(&reaction)));
        Ok(reaction)
    }

    /// Runs `body` on nodes that share nothing with these. Their work counts as that of this search. Returns `None` if
    /// they reach their own limit.
    pub(super) fn on_fresh_nodes<T>(
        &mut self,
        body: impl FnOnce(&mut Nodes<'_>) -> Result<Option<T>, Halt>,
    ) -> Result<Option<T>, Halt> {
        // The hosts of these instances can serve the fresh ones.
        self.running.clear();
        let (earlier, watch) = (self.effort, self.watch);
        let watch = |effort| watch(earlier + effort);
        let mut fresh = Nodes::new(self.launcher, REPLAY, &watch);
        fresh.stderr_budget = MAX_STDERR_BYTES;
        let result = body(&mut fresh);
        self.effort = earlier + fresh.effort;

        match result {
            Err(Halt::Limit(_)) => Ok(None),
            result => result,
        }
    }

    /// Begins the turn of a scenario, which may take [`MAX_TURN_STEPS`].
    pub(super) const fn begin_turn(&mut self) {
        self.last_step = self.effort.steps + MAX_TURN_STEPS;
    }

    /// Sets the maximum number of starts, including the earlier ones.
    pub(super) const fn limit_starts(&mut self, starts: u64) {
        self.limits.starts = starts;
    }

    pub(super) const fn footprint(&self) -> &Footprint {
        &self.footprint
    }

    /// True if a node is running in this state, so that a new input needs no start.
    pub(super) fn is_running(&self, history: HistoryId) -> bool {
        let node = self.histories[history.0].start.node;
        matches!(self.running.get(&node), Some((state, _)) if *state == history)
    }

    pub(super) const fn effort(&self) -> Effort {
        self.effort
    }

    /// Returns an instance in the state `target`: the running one if it is on the way there, and otherwise a new one.
    fn instance_in(&mut self, target: HistoryId) -> Result<Box<dyn Instance>, Halt> {
        let start = self.histories[target.0].start;
        let running = self.running.remove(&start.node);

        let mut missing = Vec::new();
        let mut state = target;
        let is_reached = |state| matches!(&running, Some((at, _)) if *at == state);
        while !is_reached(state)
            && let Some((previous, input)) = &self.histories[state.0].origin
        {
            missing.push(input.clone());
            state = *previous;
        }

        let mut instance = match running.filter(|(at, _)| *at == state) {
            Some((_, instance)) => instance,
            None => self.launch(start)?,
        };
        for (now, message) in missing.iter().rev() {
            self.count_step()?;
            if let Err(error) = instance.step(*now, message.as_ref()) {
                return Err(Halt::Unusable(match error {
                    Stopped::Unusable(reason) => reason,
                    Stopped::Exited(clause) | Stopped::Crashed(clause) => format!(
                        "n{} is not deterministic: with inputs that it has handled before, it {clause}",
                        start.node
                    ),
                }));
            }
        }
        if self.stderr_budget > 0 && !missing.is_empty() {
            // The known reactions have these lines already.
            instance.take_stderr();
        }
        Ok(instance)
    }

    /// Returns the stderr of an instance's last step, if it fits the budget.
    fn take_stderr(&mut self, instance: &mut dyn Instance, has_exited: bool) -> Vec<String> {
        if self.stderr_budget == 0 {
            return Vec::new();
        }

        let lines = instance.take_stderr();
        let has_room = self.stderr_budget > MAX_STDERR_BYTES / 2;
        if !(has_room || has_exited || StepStderr::reports_error(&lines)) {
            return Vec::new();
        }
        let bytes = lines.iter().map(|line| line.len() + size_of::<String>());
        self.stderr_budget = self.stderr_budget.saturating_sub(bytes.sum());
        lines
    }

    fn launch(&mut self, start: Start) -> Result<Box<dyn Instance>, Halt> {
        if self.effort.starts >= self.limits.starts {
            return Err(Halt::Limit(Limit::Starts(self.limits.starts)));
        }
        self.effort.starts += 1;
        self.report_progress()?;

        let launched = self.launcher.launch(start);
        launched.map_err(|error| Halt::Unusable(error.to_string()))
    }

    fn count_step(&mut self) -> Result<(), Halt> {
        let limit = self.limits.starts.saturating_mul(STEPS_PER_START);
        let limit = limit.min(self.last_step);
        if self.effort.steps >= limit {
            return Err(Halt::Limit(Limit::Steps(limit)));
        }
        self.effort.steps += 1;
        if self.effort.steps.is_multiple_of(STEPS_PER_START) {
            self.report_progress()?;
        }
        Ok(())
    }

    fn report_progress(&self) -> Result<(), Halt> {
        let flow = (self.watch)(self.effort);
        flow.continue_value().ok_or(Halt::Interrupted)
    }

    /// The packet with a service's answer to a request. Equal answers share one, which saves encoding them again.
    pub(super) fn answer(&mut self, node: u16, request: &Packet, answer: KvResult) -> Rc<Packet> {
        let known = self.answers.entry(request.id).or_default();
        if let Some((_, packet)) = known.iter().find(|(known, _)| *known == answer) {
            return Rc::clone(packet);
        }

        let (result, refusal) = &answer;
        let msg_id = request.fields.get("msg_id").unwrap_or(&Value::Null);
        let message = Message {
            src: request.message.dest,
            dest: Endpoint::Node(node),
            body: body_text(answer_body(result, refusal.as_deref(), msg_id)).into(),
        };
        self.packets += 1;
        let packet = Packet::unparsed(self.packets, message);
        known.push((answer, Rc::clone(&packet)));
        packet
    }

    fn packet(&mut self, message: Message) -> Rc<Packet> {
        self.packets += 1;
        let packet = Packet::new(self.packets, message);
        if let Some(request) = &packet.request {
            self.footprint.record(request);
        }
        packet
    }
}

impl Packet {
    /// A message of a client or a service, whose fields the search does not need.
    pub(super) fn unparsed(id: usize, message: Message) -> Rc<Self> {
        Rc::new(Self {
            id,
            message,
            fields: Body::new(),
            request: None,
        })
    }

    fn new(id: usize, message: Message) -> Rc<Self> {
        let fields = decode_body(&message.body).unwrap_or_default();
        let request = match message.dest {
            Endpoint::Service(service) => decode_kv_request(service, &fields),
            _ => None,
        };
        Rc::new(Self {
            id,
            message,
            fields,
            request,
        })
    }
}
