//! Tests every built-in node in a hostile world: malformed answers, forged and replayed messages of peers, timers that
//! were never set, and answers to RPCs that were never sent.
//!
//! The world keeps only the guarantees about time: every RPC ends with an answer or a timeout, and every timer fires
//! when it is due. No node may panic or run forever, and every request must be answered exactly once and by its
//! deadline. A failure prints the seed and the command that runs it alone.

use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU64;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use quipu::build_node;
use quipu_crdt::{
    BoundedCounter, Causal, Dot, DotFun, Lattice, MvRegister, NodeName, OrSet, PnCounter, ReplicaId,
};
use quipu_node::nodes::{BuiltIn, Fence, Safeguard, Settings};
use quipu_node::{
    Answer, Effect, Event, GossipState, Identity, KvError, KvRequest, LogRequest, MicroKind,
    MicroOperation, NodeHost, NodeId, PeerMessage, PendingRpcs, REPLY_WITHIN, Receipt, Record,
    ReplyTo, Request, Rng, RpcId, Time, Timer, Value,
};

const SEEDS: u64 = 150;
const EVENTS: u64 = 300;

/// The maximum number of effects per step. More count as an endless step.
const MAX_EFFECTS_PER_STEP: usize = 2_000;

/// The maximum number of timers and timeouts per run. More mean that the node wakes itself endlessly.
const MAX_WAKES: usize = 200_000;

struct World {
    rng: Rng,
    now: Time,
    host: NodeHost,
    pending_rpcs: PendingRpcs,
    sent_rpcs: Vec<(RpcId, KvRequest)>,
    timers: BTreeMap<(Time, u64), Timer>,
    timers_set: u64,
    wakes: usize,
    /// The node's messages to peers. The world replays them to the node.
    sent_messages: Vec<PeerMessage>,
    /// The values that the node has stored. The world may return them in changed form.
    stored: Vec<Value>,
    unanswered: BTreeSet<i64>,
    requests: i64,
    records: u64,
}

impl World {
    fn new(kind: BuiltIn, seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let nodes: Arc<[NodeId]> = (0..=rng.below(4))
            .map(|node| NodeId::new(format!("n{node}")))
            .collect();
        let identity = Identity {
            me: nodes[rng.index(nodes.len())].clone(),
            nodes,
            boot: rng.next_u64() >> 1,
        };

        let settings = settings(&mut rng);
        let host = NodeHost::new(build_node(kind, &settings), identity, rng.fork());
        let mut world = Self {
            rng,
            now: Time::ZERO,
            host,
            pending_rpcs: PendingRpcs::default(),
            sent_rpcs: Vec::new(),
            timers: BTreeMap::new(),
            timers_set: 0,
            wakes: 0,
            sent_messages: Vec::new(),
            stored: Vec::new(),
            unanswered: BTreeSet::new(),
            requests: 0,
            records: 0,
        };

        let recovered = (0..world.rng.below(4))
            .map(|_| record(&mut world.rng))
            .collect();
        world.step(Event::Start { recovered });
        world
    }

    fn run(&mut self) {
        for _ in 0..EVENTS {
            let event = match self.rng.below(12) {
                0..=3 => Some(self.request()),
                4..=6 => self.peer(),
                7 => Some(Event::Timer(timer(&mut self.rng))),
                8 => self.forged_answer(),
                9 => Some(Event::Durable {
                    records: self.rng.next_u64(),
                }),
                _ => self.answer(),
            };
            if let Some(event) = event {
                self.step(event);
            }
            if self.rng.chance(0.3) {
                let until = self.now + self.rng.exponential(Duration::from_millis(200));
                self.pass_time(until);
            }
        }

        self.pass_time(self.now + 2 * REPLY_WITHIN);
        assert!(
            self.unanswered.is_empty(),
            "never answered: {:?}",
            self.unanswered
        );
    }

    /// Advances the time. Timers and timeouts on the way happen at their own times.
    fn pass_time(&mut self, until: Time) {
        loop {
            let timer = self.timers.first_key_value().map(|(&(at, _), _)| at);
            let next = timer
                .into_iter()
                .chain(self.pending_rpcs.next_deadline())
                .min();
            let Some(at) = next.filter(|at| *at <= until) else {
                break;
            };
            self.wakes += 1;
            assert!(self.wakes < MAX_WAKES, "the node wakes itself without end");
            self.now = self.now.max(at);
            let event = if timer == Some(at) {
                let (_, timer) = self.timers.pop_first().expect("just seen");
                Event::Timer(timer)
            } else {
                let question = self.pending_rpcs.pop_expired(self.now).expect("just seen");
                Event::Answer {
                    question,
                    result: Err(KvError::Unknown("no answer in time".into())),
                }
            };
            self.step(event);
        }
        self.now = until;
    }

    fn step(&mut self, event: Event) {
        let mut effects = Vec::new();
        let mut records = 0;
        self.host.step(self.now, event, &mut effects);
        assert!(
            effects.len() < MAX_EFFECTS_PER_STEP,
            "{} effects in one step",
            effects.len()
        );

        for effect in effects {
            match effect {
                Effect::Reply { to, .. } => {
                    assert!(
                        self.unanswered.remove(&to.msg_id),
                        "answered twice, or never asked: {}",
                        to.msg_id
                    );
                    let late = self.now.since(to.deadline);
                    assert!(
                        late.is_zero(),
                        "request {} was answered {late:?} late",
                        to.msg_id
                    );
                }
                Effect::Ask {
                    question,
                    request,
                    timeout,
                    ..
                } => {
                    self.pending_rpcs.insert(question, self.now + timeout);
                    if let KvRequest::Write { value, .. }
                    | KvRequest::CompareAndSwap { to: value, .. } = &request
                    {
                        self.stored.push(value.clone());
                    }
                    self.sent_rpcs.push((question, request));
                }
                Effect::SetTimer { after, timer } => {
                    self.timers_set += 1;
                    self.timers
                        .insert((self.now + after, self.timers_set), timer);
                }
                Effect::Send { to, message } => {
                    assert!(
                        self.host.identity().nodes.contains(&to),
                        "sent a message to {to}, which is not a node"
                    );
                    self.sent_messages.push(message);
                }
                Effect::Persist(_) => records += 1,
            }
        }

        if records > 0 {
            self.records += records;
            self.step(Event::Durable {
                records: self.records,
            });
        }
    }

    fn request(&mut self) -> Event {
        let request = request(&mut self.rng);
        self.requests += 1;
        self.unanswered.insert(self.requests);
        let from = ReplyTo {
            client: "c1".into(),
            msg_id: self.requests,
            deadline: self.now + REPLY_WITHIN,
        };
        Event::Request { from, request }
    }

    /// A random answer to a pending RPC, well-formed or not.
    fn answer(&mut self) -> Option<Event> {
        let rng = &mut self.rng;
        let (question, request) = self
            .sent_rpcs
            .swap_remove(rng.index(self.sent_rpcs.len().checked_sub(1)?));
        if !self.pending_rpcs.remove(question) {
            return None;
        }

        let result = match (rng.below(10), request) {
            (0..=4, KvRequest::Read { .. }) => match rng.pick(&self.stored).cloned() {
                Some(value) => Ok(Answer::Value(if rng.chance(0.3) {
                    mutated(rng, &value)
                } else {
                    value
                })),
                None => Err(KvError::KeyDoesNotExist),
            },
            (0..=4, KvRequest::Write { .. }) => Ok(Answer::Written),
            (0..=4, KvRequest::CompareAndSwap { .. }) => {
                if rng.chance(0.5) {
                    Ok(Answer::Swapped)
                } else {
                    Err(KvError::PreconditionFailed)
                }
            }
            (0..=4, KvRequest::Timestamp) => Ok(Answer::Timestamp(rng.below(1000))),
            _ => any_answer(rng),
        };
        Some(Event::Answer { question, result })
    }

    /// An answer to an RPC that was never sent or is no longer pending. A real runtime would drop it.
    fn forged_answer(&mut self) -> Option<Event> {
        let question = RpcId(if self.rng.chance(0.5) {
            self.rng.below(100)
        } else {
            self.rng.next_u64()
        });
        let result = any_answer(&mut self.rng);
        (!self.pending_rpcs.is_open(question)).then_some(Event::Answer { question, result })
    }

    /// A message from a peer, from an unknown node, or from the node itself.
    fn peer(&mut self) -> Option<Event> {
        let rng = &mut self.rng;
        let from = match rng.below(8) {
            0 => NodeId::new("n99"),
            1 => NodeId::new(""),
            _ => rng.pick(&self.host.identity().nodes)?.clone(),
        };
        let message = match rng.pick(&self.sent_messages) {
            Some(sent) if rng.chance(0.6) => sent.clone(),
            _ => forged(rng, self.host.identity().boot),
        };
        Some(Event::Peer { from, message })
    }
}

fn settings(rng: &mut Rng) -> Settings {
    let mut settings = Settings::default();
    if rng.chance(0.5) {
        settings.fence = *rng.pick(&Fence::ALL).expect("not empty");
        settings.blind_retry = rng.chance(0.5);
        settings.fencing = rng.chance(0.5);
        settings.durable = rng.chance(0.5);
        settings.without = rng.pick(&Safeguard::ALL).copied();
        if !rng.chance(0.5) {
            settings.without = None;
        }
        settings.attempts = u32::try_from(rng.below(20)).expect("below 20");
        settings.gossip.buffer = rng.index(4);
        settings.gossip.flush = Duration::from_millis(rng.below(100));
        settings.gossip.fanout = rng.index(6);
        let overlays = ["star", "tree1", "tree3", "given"];
        settings.gossip.overlay = rng
            .pick(&overlays)
            .expect("not empty")
            .parse()
            .expect("an overlay");
    }
    settings
}

fn int(rng: &mut Rng) -> i128 {
    let edges = [
        0,
        1,
        -1,
        i128::from(i64::MAX),
        i128::from(i64::MIN),
        i128::from(u64::MAX),
        i128::MAX,
        i128::MIN,
    ];
    if rng.chance(0.5) {
        *rng.pick(&edges).expect("not empty")
    } else {
        i128::from(rng.below(20)) - 10
    }
}

/// A small number, or one near a limit of 64-bit arithmetic.
fn number(rng: &mut Rng) -> u64 {
    *rng.pick(&[
        0,
        1,
        2,
        7,
        1 << 61,
        (1 << 62) - 1,
        1 << 62,
        u64::MAX - 1,
        u64::MAX,
    ])
    .expect("not empty")
}

fn value(rng: &mut Rng, depth: u64) -> Value {
    match rng.below(if depth == 0 { 5 } else { 7 }) {
        0 => Value::Null,
        1 => Value::Bool(rng.chance(0.5)),
        2 => Value::Int(int(rng)),
        3 => Value::Float(
            *rng.pick(&[0.0, -0.0, 0.5, f64::NAN, f64::INFINITY, 1e300])
                .expect("not empty"),
        ),
        4 => Value::text(
            *rng.pick(&["", "free", "n0", "n1-1-1", "\u{0}", "€".repeat(40).as_str()])
                .expect("not empty"),
        ),
        5 => Value::List((0..rng.below(3)).map(|_| value(rng, depth - 1)).collect()),
        _ => {
            let names = [
                "sum", "last", "tag", "total", "version", "boot", "value", "token", "holder", "n0",
                "n1",
            ];
            let entries = (0..rng.below(6))
                .map(|_| (*rng.pick(&names).expect("not empty"), value(rng, depth - 1)));
            Value::map(entries.collect::<Vec<_>>())
        }
    }
}

/// A stored value with one field replaced or removed, at any depth.
fn mutated(rng: &mut Rng, stored: &Value) -> Value {
    if let Some(items @ [_, ..]) = stored.as_list() {
        let mut items = items.to_vec();
        let index = rng.index(items.len());
        items[index] = mutated(rng, &items[index]);
        return Value::List(items.into());
    }

    let Value::Map(entries) = stored else {
        return value(rng, 2);
    };
    let mut entries = BTreeMap::clone(entries);
    let keys: Vec<Arc<str>> = entries.keys().cloned().collect();
    if let Some(key) = rng.pick(&keys).cloned() {
        match rng.below(3) {
            0 => drop(entries.remove(&key)),
            1 => drop(entries.insert(Arc::clone(&key), value(rng, 2))),
            _ => {
                let inner = mutated(rng, &entries[&key]);
                entries.insert(key, inner);
            }
        }
    }
    Value::Map(Arc::new(entries))
}

fn request(rng: &mut Rng) -> Request {
    match rng.below(27) {
        0..=3 => Request::Add(
            i64::try_from(int(rng).clamp(i64::MIN.into(), i64::MAX.into())).expect("clamped"),
        ),
        4..=6 => Request::Read,
        7 => Request::AddElement(value(rng, 2)),
        8 => Request::Broadcast(value(rng, 2)),
        9 if rng.chance(0.5) => Request::Custom {
            kind: "init".into(),
            fields: value(rng, 2),
        },
        9 => Request::Kv(KvRequest::Read { key: value(rng, 2) }),
        10 => {
            let name = |rng: &mut Rng| {
                NodeId::new(
                    *rng.pick(&["n0", "n1", "n2", "n9", "c1", ""])
                        .expect("not empty"),
                )
            };
            let entry = |rng: &mut Rng| (name(rng), (0..rng.below(4)).map(|_| name(rng)).collect());
            Request::Topology((0..rng.below(4)).map(|_| entry(rng)).collect())
        }
        11 => Request::RemoveElement(value(rng, 2)),
        12 => Request::Write {
            value: value(rng, 2),
            context: None,
        },
        13 => Request::Write {
            value: value(rng, 1),
            context: Some(context(rng)),
        },
        14 => Request::Insert {
            position: number(rng),
            text: "a€🦀".into(),
        },
        15 => Request::Delete {
            position: number(rng),
            length: number(rng),
        },
        16 => Request::AddItem {
            product: "a".into(),
            quantity: number(rng),
        },
        17 => Request::SetQuantity {
            product: "a".into(),
            quantity: number(rng),
        },
        18 => Request::RemoveItem("a".into()),
        19 => Request::Log(LogRequest::Send {
            key: "a".into(),
            message: value(rng, 2),
        }),
        20 => Request::Log(LogRequest::Poll([("a".into(), number(rng))].into())),
        21 => Request::Log(LogRequest::CommitOffsets(
            [("a".into(), number(rng))].into(),
        )),
        22 => Request::Log(LogRequest::ListCommittedOffsets(["a".into()].into())),
        23 => Request::Kv(KvRequest::Write {
            key: value(rng, 0),
            value: value(rng, 2),
        }),
        24 | 25 => {
            let kinds = [MicroKind::Read, MicroKind::Write, MicroKind::Append];
            let operations = kinds.map(|kind| MicroOperation {
                kind,
                key: value(rng, 0),
                value: value(rng, 1),
            });
            Request::Transact(operations[..rng.index(4)].into())
        }
        _ => rng
            .pick(&[
                Request::Generate,
                Request::Echo(Value::Null),
                Request::Checkout,
            ])
            .expect("not empty")
            .clone(),
    }
}

/// A context that no read has returned, or a value that is not a context.
fn context(rng: &mut Rng) -> Value {
    let replica = *rng
        .pick(&["n0@1", "n1@0", "x@ffffffffffffffff", "n0"])
        .expect("not empty");
    let numbers = (0..rng.below(4))
        .map(|_| Value::from(number(rng)))
        .collect();
    if rng.chance(0.2) {
        value(rng, 2)
    } else {
        Value::map([(replica, Value::List(numbers))])
    }
}

fn any_answer(rng: &mut Rng) -> Result<Answer, KvError> {
    match rng.below(9) {
        0 => Ok(Answer::Written),
        1 => Ok(Answer::Swapped),
        2 => Ok(Answer::Timestamp(number(rng))),
        3 => Err(KvError::KeyDoesNotExist),
        4 => Err(KvError::PreconditionFailed),
        5 => Err(KvError::Refused("no".into())),
        6 => Err(KvError::Unknown("perhaps".into())),
        7 => Err(KvError::Malformed("odd".into())),
        _ => Ok(Answer::Value(value(rng, 3))),
    }
}

fn timer(rng: &mut Rng) -> Timer {
    let number = if rng.chance(0.5) {
        rng.below(20)
    } else {
        number(rng)
    };
    match rng.below(5) {
        0 => Timer::Talk(RpcId(number | 1 << 40)),
        1 => Timer::Round(number),
        2 => Timer::Flush(number),
        3 => Timer::Retry(number),
        _ => Timer::Deadline(number),
    }
}

/// A random peer message with extreme numbers.
fn forged(rng: &mut Rng, own_boot: u64) -> PeerMessage {
    let boots = [0, 1, own_boot, u64::MAX];
    let boot = *rng.pick(&boots).expect("not empty");
    let receipt = Receipt {
        of: *rng.pick(&boots).expect("not empty"),
        base: number(rng),
        upto: number(rng),
    };

    match rng.below(6) {
        0 => PeerMessage::GossipReceipt { boot, receipt },
        1 => PeerMessage::GossipDigest {
            boot,
            upto: number(rng),
            fingerprint: rng.next_u64() >> 1,
        },
        2 if rng.chance(0.5) => PeerMessage::Custom {
            content: value(rng, 2),
        },
        2 if rng.chance(0.5) => PeerMessage::ChainLink {
            link: value(rng, 3),
        },
        2 if rng.chance(0.5) => PeerMessage::LogMessage {
            boot,
            count: number(rng),
            key: "a".into(),
            content: value(rng, 2),
        },
        2 => PeerMessage::ChainProposal {
            boot,
            count: number(rng),
            sum: int(rng),
            replaces: rng.chance(0.5).then_some(boot),
        },
        3 => {
            let name = NodeName::new(rng.pick(&["n0", "n1", "x"]).expect("not empty"));
            PeerMessage::RightsWanted {
                replica: ReplicaId::new(name, boot),
                amount: number(rng),
            }
        }
        _ => PeerMessage::GossipDelta {
            boot,
            base: number(rng),
            upto: number(rng),
            state: state(rng, own_boot),
            pull: rng.chance(0.5),
            receipt: rng.chance(0.5).then_some(receipt),
        },
    }
}

/// A state to join. It may contain slots of this node's own replica, or slots whose counts are at their maximum.
fn state(rng: &mut Rng, own_boot: u64) -> GossipState {
    if rng.chance(0.3) {
        return GossipState::Elements((0..rng.below(3)).map(|_| value(rng, 2)).collect());
    }

    let name = NodeName::new(rng.pick(&["n0", "n1", "x"]).expect("not empty"));
    let replica = ReplicaId::new(
        name,
        *rng.pick(&[0, own_boot, u64::MAX]).expect("not empty"),
    );

    match rng.below(5) {
        0 => {
            // The replica has used all its numbers, and the context has a gap.
            let last = Dot::new(replica, NonZeroU64::MAX);
            return Causal::from(OrSet::from(DotFun::of(last, value(rng, 1)))).into();
        }
        1 => {
            let mut register = Causal::<MvRegister<Value>>::default();
            register.set(replica, value(rng, 1)).expect("a first write");
            return register.into();
        }
        2 => {
            let mut stock = BoundedCounter::default();
            stock
                .increment(replica, number(rng))
                .expect("a first increment");
            return GossipState::BoundedCounter(stock);
        }
        _ => {}
    }

    let mut counter = PnCounter::default();
    for _ in 0..rng.below(4) {
        let name = NodeName::new(rng.pick(&["n0", "n1", "x"]).expect("not empty"));
        let incarnation = *rng.pick(&[0, own_boot, u64::MAX]).expect("not empty");
        counter.join(&PnCounter::of_slot(
            ReplicaId::new(name, incarnation),
            number(rng),
            number(rng),
        ));
    }
    GossipState::Counter(counter)
}

fn record(rng: &mut Rng) -> Record {
    let length = *rng.pick(&[0, 1, 23, 24, 24, 24, 25]).expect("not empty");
    Record(
        (0..length)
            .map(|_| {
                if rng.chance(0.5) {
                    u8::MAX
                } else {
                    rng.next_u64().to_le_bytes()[0]
                }
            })
            .collect(),
    )
}

fn fuzz(kind: BuiltIn) {
    let chosen = std::env::var("QUIPU_SEED")
        .ok()
        .map(|seed| seed.parse().expect("QUIPU_SEED is a number"));
    for seed in chosen.map_or(0..SEEDS, |seed| seed..seed + 1) {
        let run = catch_unwind(AssertUnwindSafe(|| World::new(kind, seed).run()));
        assert!(
            run.is_ok(),
            "{kind} fails with seed {seed}, as said above; replay: QUIPU_SEED={seed} cargo test -p quipu --test nodes -- --ignored hostile_events"
        );
    }
}

#[test]
#[ignore = "slow: many random cases"]
fn nodes_survive_any_event_and_answer_each_request_once_and_in_time() {
    for kind in BuiltIn::ALL {
        fuzz(kind);
    }
}
