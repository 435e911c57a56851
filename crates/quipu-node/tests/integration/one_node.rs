//! Tests of one node over a faulty store: duplicated messages, malformed values, and stale states.

use std::collections::BTreeMap;
use std::time::Duration;

use quipu_node::nodes::{BuiltIn, LeaderMessage, Safeguard, Settings};
use quipu_node::{
    Answer, Effect, ErrorKind, Event, Identity, KvError, KvRequest, NodeHost, NodeId, PendingRpcs,
    REPLY_WITHIN, Record, Reply, ReplyTo, Request, Rng, RpcId, Time, Timer, Value,
};

const OVER_A_STORE: [BuiltIn; 6] = [
    BuiltIn::Lossy,
    BuiltIn::Cas,
    BuiltIn::Keys,
    BuiltIn::Locked,
    BuiltIn::Slots,
    BuiltIn::Chain,
];

/// The network's current treatment of RPCs about the counter's own key.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Behaviour {
    /// Every message arrives once and is answered at once.
    Reliable,
    /// No message arrives.
    Silent,
    /// The next swap arrives twice, and only the answer to the second copy comes back. Later messages do not arrive.
    SwapTwice,
}

struct World {
    /// The key whose RPCs are subject to `behaviour`.
    key: &'static str,
    behaviour: Behaviour,
    now: Time,
    host: NodeHost,
    pending_rpcs: PendingRpcs,
    timers: BTreeMap<(Time, u64), Timer>,
    timers_set: u64,
    store: BTreeMap<Value, Value>,
    timestamps: u64,
    replies: BTreeMap<i64, Reply>,
    requests: i64,
}

impl World {
    /// A cluster of one node.
    fn new(kind: BuiltIn) -> Self {
        Self::in_cluster("n0", &["n0"], kind, &Settings::default())
    }

    /// One node of a cluster. The others never answer it.
    fn in_cluster(me: &str, nodes: &[&str], kind: BuiltIn, settings: &Settings) -> Self {
        let nodes = nodes.iter().map(|node| NodeId::new(*node)).collect();
        let identity = Identity {
            me: NodeId::new(me),
            nodes,
            boot: 1,
        };
        let mut world = Self {
            key: "",
            behaviour: Behaviour::Reliable,
            now: Time::ZERO,
            host: NodeHost::new(kind.build(settings), identity, Rng::new(1)),
            pending_rpcs: PendingRpcs::default(),
            timers: BTreeMap::new(),
            timers_set: 0,
            store: BTreeMap::new(),
            timestamps: 0,
            replies: BTreeMap::new(),
            requests: 0,
        };
        world.step(Event::Start {
            recovered: Vec::new(),
        });
        world
    }

    fn request(&mut self, request: Request) {
        self.requests += 1;
        let from = ReplyTo {
            client: "c1".into(),
            msg_id: self.requests,
            deadline: self.now + REPLY_WITHIN,
        };
        self.step(Event::Request { from, request });
    }

    /// Sends a request and returns the reply, which comes within 5 s.
    fn reply_to(&mut self, request: Request) -> Reply {
        self.request(request);
        self.pass_time(self.now + Duration::from_secs(5));
        self.replies[&self.requests].clone()
    }

    fn step(&mut self, event: Event) {
        let mut effects = Vec::new();
        self.host.step(self.now, event, &mut effects);
        for effect in effects {
            match effect {
                Effect::Reply { to, reply } => {
                    let earlier = self.replies.insert(to.msg_id, reply);
                    assert_eq!(earlier, None, "{} was answered twice", to.msg_id);
                }
                Effect::Ask {
                    question,
                    request,
                    timeout,
                    ..
                } => self.ask(question, &request, timeout),
                Effect::SetTimer { after, timer } => {
                    self.timers_set += 1;
                    self.timers
                        .insert((self.now + after, self.timers_set), timer);
                }
                Effect::Send { .. } => {}
                Effect::Persist(_) => panic!("no counter over a store persists"),
            }
        }
    }

    fn ask(&mut self, question: RpcId, request: &KvRequest, timeout: Duration) {
        let swaps = matches!(request, KvRequest::CompareAndSwap { .. });
        let behaviour = if self.is_about_key(request) {
            self.behaviour
        } else {
            Behaviour::Reliable
        };
        let result = match behaviour {
            Behaviour::SwapTwice if swaps => {
                self.behaviour = Behaviour::Silent;
                let _ = self.serve(request);
                Some(self.serve(request))
            }
            Behaviour::Reliable | Behaviour::SwapTwice => Some(self.serve(request)),
            Behaviour::Silent => None,
        };
        match result {
            Some(result) => self.step(Event::Answer { question, result }),
            None => self.pending_rpcs.insert(question, self.now + timeout),
        }
    }

    fn is_about_key(&self, request: &KvRequest) -> bool {
        match request {
            KvRequest::Read { key }
            | KvRequest::Write { key, .. }
            | KvRequest::CompareAndSwap { key, .. } => key.as_text() == Some(self.key),
            KvRequest::Timestamp => false,
        }
    }

    fn serve(&mut self, request: &KvRequest) -> Result<Answer, KvError> {
        match request {
            KvRequest::Read { key } => self
                .store
                .get(key)
                .cloned()
                .map(Answer::Value)
                .ok_or(KvError::KeyDoesNotExist),
            KvRequest::Write { key, value } => {
                self.store.insert(key.clone(), value.clone());
                Ok(Answer::Written)
            }
            KvRequest::CompareAndSwap {
                key,
                from,
                to,
                create_if_not_exists,
            } => {
                match self.store.get(key) {
                    Some(stored) if stored != from => return Err(KvError::PreconditionFailed),
                    None if !create_if_not_exists => return Err(KvError::KeyDoesNotExist),
                    _ => {}
                }
                self.store.insert(key.clone(), to.clone());
                Ok(Answer::Swapped)
            }
            KvRequest::Timestamp => {
                self.timestamps += 1;
                Ok(Answer::Timestamp(self.timestamps))
            }
        }
    }

    /// Advances the clock to `until`. Fires the timers, and fails the unanswered RPCs, that are due by then.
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
            self.now = at;
            let event = if timer == Some(at) {
                Event::Timer(self.timers.pop_first().expect("just seen").1)
            } else {
                let question = self.pending_rpcs.pop_expired(at).expect("just seen");
                Event::Answer {
                    question,
                    result: Err(KvError::Unknown("no answer in time".into())),
                }
            };
            self.step(event);
        }
        self.now = until;
    }
}

/// The first copy of a swap succeeds, its answer is lost, and the second copy is refused. The node receives only the
/// rejection, and must not conclude that the swap failed.
#[test]
fn a_rejected_duplicate_swap_causes_neither_a_double_add_nor_a_definite_error() {
    for (kind, key, reliable_again_at) in [
        (BuiltIn::Chain, "chain", 5000),
        (BuiltIn::Slots, "slot-n0", 5000),
        (BuiltIn::Locked, "counter", 7400),
    ] {
        let mut world = World::new(kind);
        world.key = key;

        // A read that makes no progress delays two adds, which are then carried out together.
        world.behaviour = Behaviour::Silent;
        world.request(Request::Read);
        world.pass_time(Time::from_millis(1000));
        world.request(Request::Add(1));
        world.pass_time(Time::from_millis(3300));
        world.request(Request::Add(10));
        world.pass_time(Time::from_millis(3900));

        world.behaviour = Behaviour::SwapTwice;
        world.pass_time(Time::from_millis(reliable_again_at));

        // `chain` now has time for one more attempt at the later add.
        world.behaviour = Behaviour::Reliable;
        world.pass_time(Time::from_millis(12_000));

        let Reply::Counter(sum) = world.reply_to(Request::Read) else {
            panic!("{kind}: {:?}", world.replies);
        };
        let adds = [(1, &world.replies[&2]), (10, &world.replies[&3])];
        let acceptable = adds
            .iter()
            .fold(vec![0], |sums, (delta, reply)| match reply {
                Reply::AddOk => sums.iter().map(|sum| sum + delta).collect(),
                Reply::Error { kind, .. } if kind.is_definite() => sums,
                _ => sums.iter().flat_map(|sum| [*sum, sum + delta]).collect(),
            });
        assert!(
            acceptable.contains(&sum),
            "{kind} shows {sum}, and had answered {adds:?}"
        );
        assert_ne!(
            sum, 0,
            "{kind}: the swap was never made, which shows nothing"
        );
    }
}

#[test]
fn a_malformed_stored_value_causes_an_error_reply() {
    let map = |fields: &[(&str, i128)]| {
        Value::map(
            fields
                .iter()
                .map(|(key, value)| (*key, Value::from(*value))),
        )
    };

    let malformed = [
        Value::Null,
        Value::text("nonsense"),
        Value::Int(i128::MAX),
        map(&[("sum", 1), ("total", 1), ("value", 1)]),
        map(&[("total", 0), ("version", i128::from(u64::MAX)), ("boot", 1)]),
        map(&[("value", 1), ("token", -1)]),
    ];
    let keys = [
        "counter", "chain", "lock", "slot-n0", "slot-n1", "total-n0", "total-n1",
    ];

    for kind in OVER_A_STORE {
        for value in &malformed {
            let mut world = World::in_cluster("n0", &["n0", "n1"], kind, &Settings::default());
            world.store = keys.map(|key| (Value::text(key), value.clone())).into();
            for request in [Request::Read, Request::Add(1), Request::Read] {
                let reply = world.reply_to(request);
                assert!(
                    matches!(reply, Reply::Error { .. }),
                    "{kind} finds {value} and answers {reply}"
                );
            }
        }
    }
}

#[test]
fn an_add_beyond_64_bits_counts_exactly_or_fails_definitely() {
    let max = i128::from(i64::MAX);
    for kind in OVER_A_STORE {
        let is_exact = matches!(kind, BuiltIn::Slots | BuiltIn::Chain);
        let mut world = World::new(kind);
        assert_eq!(world.reply_to(Request::Add(i64::MAX)), Reply::AddOk);
        match world.reply_to(Request::Add(i64::MAX)) {
            Reply::AddOk if is_exact => {}
            Reply::Error {
                kind: ErrorKind::Abort,
                ..
            } if !is_exact => {}
            reply => panic!("{kind}: {reply}"),
        }
        assert_eq!(
            world.reply_to(Request::Read),
            Reply::Counter(if is_exact { 2 * max } else { max }),
            "{kind}"
        );
    }
}

/// With `Safeguard::Floors`, the node `slots` remembers each slot, and accepts only newer versions of it.
#[test]
fn without_floors_the_reads_of_slots_go_backwards_where_the_store_does() {
    let slots = |me: &str, settings: &Settings| {
        World::in_cluster(me, &["n0", "n1"], BuiltIn::Slots, settings)
    };
    let mut writer = slots("n1", &Settings::default());
    writer.reply_to(Request::Add(5));
    let old = writer.store.clone();
    writer.reply_to(Request::Add(1));
    for (without, last) in [(None, 6), (Some(Safeguard::Floors), 5)] {
        let mut reader = slots(
            "n0",
            &Settings {
                without,
                ..Settings::default()
            },
        );
        reader.store.extend(writer.store.clone());
        assert_eq!(reader.reply_to(Request::Read), Reply::Counter(6));
        reader.store.extend(old.clone());
        assert_eq!(
            reader.reply_to(Request::Read),
            Reply::Counter(last),
            "without {without:?}"
        );
    }
}

/// Starts the leader of two nodes, and delivers these messages from the other. Returns its answers.
fn leader_answers(node: BuiltIn, messages: &[LeaderMessage]) -> Vec<LeaderMessage> {
    leader_answers_with_disk(node, &mut Vec::new(), messages)
}

/// Like [`leader_answers`], for a leader that recovers the records on `disk`, and adds its new ones.
fn leader_answers_with_disk(
    node: BuiltIn,
    disk: &mut Vec<Record>,
    messages: &[LeaderMessage],
) -> Vec<LeaderMessage> {
    let identity = Identity {
        me: NodeId::new("n0"),
        nodes: [NodeId::new("n0"), NodeId::new("n1")].into(),
        boot: 1,
    };
    let mut host = NodeHost::new(node.build(&Settings::default()), identity, Rng::new(1));
    let mut effects = Vec::new();
    let start = Event::Start {
        recovered: disk.clone(),
    };
    host.step(Time::ZERO, start, &mut effects);
    for message in messages {
        let event = Event::Peer {
            from: NodeId::new("n1"),
            message: message.to_message(),
        };
        host.step(Time::ZERO, event, &mut effects);
    }

    for effect in &effects {
        if let Effect::Persist(record) = effect {
            disk.push(record.clone());
        }
    }

    let answer = |effect: &Effect| match effect {
        Effect::Send { message, .. } => LeaderMessage::of_message(message),
        _ => None,
    };
    effects.iter().filter_map(answer).collect()
}

#[test]
fn the_leader_neither_refuses_nor_repeats_a_duplicated_swap_or_commit() {
    let swap = |op, from, to| LeaderMessage::Swap {
        op,
        key: 0,
        from,
        to,
    };
    let done = |op, value| LeaderMessage::Done { op, value };

    // The first duplicate finds another value, and the second one finds the expected value again.
    let first = swap(1, 0, 5);
    assert_eq!(
        leader_answers(BuiltIn::LeaderCas, &[first, first, swap(2, 5, 0), first]),
        [done(1, 5), done(2, 0)]
    );

    // A refused swap stays refused, even when the counter reaches its expected value.
    assert_eq!(
        leader_answers(
            BuiltIn::LeaderCas,
            &[swap(1, 3, 8), swap(2, 0, 3), swap(1, 3, 8)]
        ),
        [LeaderMessage::Refused { op: 1 }, done(2, 3)]
    );

    let lock = LeaderMessage::Lock { op: 1, key: 0 };
    let granted = LeaderMessage::Granted {
        op: 1,
        token: 1,
        value: 0,
    };
    let commit = LeaderMessage::Commit {
        op: 1,
        key: 0,
        token: 1,
        value: 5,
    };
    assert_eq!(
        leader_answers(BuiltIn::LeaderLock, &[lock, lock, commit, commit]),
        [granted, done(1, 5)]
    );
}

#[test]
fn a_restarted_leader_ignores_duplicates_of_accepted_and_rejected_adds() {
    let add = |op, delta| LeaderMessage::Apply { op, key: 0, delta };
    let messages = [add(1, -2), add(2, 5), LeaderMessage::Read { op: 3, key: 0 }];

    for node in [BuiltIn::Leader, BuiltIn::Quorum] {
        let mut disk = Vec::new();
        leader_answers_with_disk(node, &mut disk, &messages);

        let answers = leader_answers_with_disk(node, &mut disk, &messages);
        let answers: Vec<_> = answers.iter().map(ToString::to_string).collect();
        assert_eq!(answers, ["value 5"], "{node}");
    }
}

#[test]
fn a_restarted_leader_changes_no_decision_about_a_swap_or_commit() {
    let swap = |op, from, to| LeaderMessage::Swap {
        op,
        key: 0,
        from,
        to,
    };
    let lock = LeaderMessage::Lock { op: 1, key: 0 };
    let commit = LeaderMessage::Commit {
        op: 1,
        key: 0,
        token: 1,
        value: 5,
    };

    let mut disk = Vec::new();
    let swaps = [swap(1, 3, 8), swap(2, 0, 3)];
    leader_answers_with_disk(BuiltIn::LeaderCas, &mut disk, &swaps);
    assert_eq!(
        leader_answers_with_disk(BuiltIn::LeaderCas, &mut disk, &swaps),
        [LeaderMessage::Refused { op: 1 }]
    );

    let fresh = LeaderMessage::SwapInEpoch {
        op: 3,
        epoch: 2,
        key: 0,
        from: 3,
        to: 4,
    };
    assert_eq!(
        leader_answers_with_disk(BuiltIn::LeaderCas, &mut disk, &[fresh]),
        [LeaderMessage::Done { op: 3, value: 4 }]
    );

    let mut disk = Vec::new();
    leader_answers_with_disk(BuiltIn::LeaderLock, &mut disk, &[lock, commit]);
    assert_eq!(
        leader_answers_with_disk(BuiltIn::LeaderLock, &mut disk, &[commit]),
        []
    );
}

#[test]
fn a_leader_recovers_records_that_name_no_operation() {
    for node in [BuiltIn::Leader, BuiltIn::Quorum] {
        let mut disk = vec![Record([3_u64.to_le_bytes(), 5_u64.to_le_bytes()].concat())];
        assert_eq!(
            leader_answers_with_disk(node, &mut disk, &[LeaderMessage::Read { op: 1, key: 3 }]),
            [LeaderMessage::Value { op: 1, value: 5 }]
        );
    }
}

#[test]
fn an_add_that_timed_out_reaches_the_store_without_a_further_request() {
    for (kind, key) in [(BuiltIn::Chain, "chain"), (BuiltIn::Slots, "slot-n0")] {
        let mut world = World::new(kind);
        world.key = key;
        world.behaviour = Behaviour::Silent;
        world.request(Request::Add(3));
        // The outage outlasts all attempts.
        world.pass_time(Time::from_millis(700_000));

        world.behaviour = Behaviour::Reliable;
        world.pass_time(Time::from_millis(705_000));
        let link = world.store.get(&Value::text(key));
        assert_eq!(
            link.and_then(|link| link.get("sum")),
            Some(&Value::Int(3)),
            "{kind}"
        );
    }
}
