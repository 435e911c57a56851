//! `lin-kv` and `stale-kv`: registers by key, in a store.
//!
//! `stale-kv` passes each request to the sequentially consistent store. A read may show an old value, and a write of a
//! value that is already in an old state has no effect.
//!
//! Passing requests on is wrong even in the linearizable store, if the network can deliver an RPC twice. The second
//! copy of a write may undo a later write, and the rejection of a swap's second copy may overtake the success of the
//! first. So `lin-kv` stores a version with each value, and makes every change by a read and a compare-and-swap:
//!
//! - Versions never repeat, so a late copy of a swap fails.
//! - A register lists the random tags of its last swaps. After a rejection or a timeout, the node reads it again, and
//!   retries only if its own tag is not there. If the list no longer reaches back that far, the outcome is unknown.
//!
//! Only one swap of a register succeeds per round trip. A node therefore has one in flight per register, and batches the
//! changes that arrive meanwhile.

use std::collections::BTreeMap;

use super::failure::{Failure, retry_read};
use super::settings::Settings;
use crate::{
    Answer, Coroutines, Cx, Event, KvClient, KvError, KvRequest, Node, Reply, ReplyTo, Request,
    Service, Value,
};

/// The number of swaps whose tags a register keeps.
const TAGS_KEPT: usize = 8;

/// Creates a node that keeps registers in `service`. They are linearizable in [`Service::LinKv`]. Any other service
/// receives the requests unchanged.
pub fn registers(settings: &Settings, service: Service) -> impl Node + use<> {
    Registers {
        settings: settings.clone(),
        service,
        queues: BTreeMap::new(),
        coroutines: Coroutines::new(),
    }
}

struct Registers {
    settings: Settings,
    service: Service,
    /// The waiting changes of each register that is being changed.
    queues: BTreeMap<Value, Batch>,
    coroutines: Coroutines<Ended>,
}

/// Requests to one register, in the order of their arrival.
type Batch = Vec<(ReplyTo, KvRequest)>;

/// The result of a batch.
struct Ended {
    replies: Vec<(ReplyTo, Reply)>,
    /// The key whose queue has waited for the batch.
    queue: Option<Value>,
}

impl Node for Registers {
    fn step(&mut self, cx: &mut Cx<'_>, event: Event) {
        let mut ended = match event {
            Event::Request {
                from,
                request: Request::Kv(request),
            } => self.on_request(cx, from, request),
            Event::Request { from, request } => return cx.reply(from, Reply::not_served(&request)),
            Event::Answer { question, result } => self.coroutines.answer(cx, question, result),
            Event::Start { .. } | Event::Peer { .. } | Event::Timer(_) | Event::Durable { .. } => {
                None
            }
        };

        while let Some(Ended { replies, queue }) = ended {
            for (to, reply) in replies {
                cx.reply(to, reply);
            }
            ended = queue.and_then(|key| {
                let batch = self.queues.remove(&key)?;
                self.start(cx, batch, Some(key))
            });
        }
    }
}

impl Registers {
    fn on_request(&mut self, cx: &mut Cx<'_>, from: ReplyTo, request: KvRequest) -> Option<Ended> {
        let queue = match &request {
            KvRequest::Write { key, .. } | KvRequest::CompareAndSwap { key, .. }
                if self.service == Service::LinKv =>
            {
                Some(key.clone())
            }
            _ => None,
        };

        if let Some(waiting) = queue.as_ref().and_then(|key| self.queues.get_mut(key)) {
            waiting.push((from, request));
            return None;
        }
        self.start(cx, vec![(from, request)], queue)
    }

    /// Starts a batch unless it is empty. Later changes of the key `queue` wait for its end.
    fn start(&mut self, cx: &mut Cx<'_>, batch: Batch, queue: Option<Value>) -> Option<Ended> {
        let (clients, requests): (Vec<_>, Vec<_>) = batch.into_iter().unzip();
        let give_up_at = self.settings.give_up_at(clients.first()?.deadline);
        let Settings {
            question_timeout,
            attempts,
            ..
        } = self.settings;
        let service = self.service;
        if let Some(key) = &queue {
            self.queues.insert(key.clone(), Batch::new());
        }

        self.coroutines.start(cx, |line| async move {
            let tag = line.draw_tag();
            let kv = KvClient::new(line, service, question_timeout).until(give_up_at);
            let replies = match &requests[0] {
                KvRequest::Read { key }
                | KvRequest::Write { key, .. }
                | KvRequest::CompareAndSwap { key, .. }
                    if service == Service::LinKv =>
                {
                    let served = serve(&kv, key, &requests, tag, attempts).await;
                    served.unwrap_or_else(|failure| vec![failure.into(); requests.len()])
                }
                other => vec![
                    kv.ask(other.clone())
                        .await
                        .map_or_else(Reply::from, Reply::Kv),
                ],
            };
            Ended {
                replies: clients.into_iter().zip(replies).collect(),
                queue,
            }
        })
    }
}

/// Executes requests on a versioned register, atomically and at most once.
async fn serve(
    kv: &KvClient,
    key: &Value,
    requests: &[KvRequest],
    tag: u64,
    attempts: u32,
) -> Result<Vec<Reply>, Failure> {
    let only_writes = requests
        .iter()
        .all(|request| matches!(request, KvRequest::Write { .. }));
    // The version and the replies of a swap whose outcome is unknown.
    let mut in_doubt: Option<(u64, Vec<Reply>)> = None;

    for _ in 0..attempts {
        let register = read(kv, key, attempts).await;
        let register = register.map_err(|error| Failure::new(error, in_doubt.is_some()))?;

        if let Some((version, replies)) =
            in_doubt.take_if(|(version, _)| *version <= register.version)
        {
            // Writes that lost to a concurrent write are ordered just before it, so they need no retry.
            let is_overwritten = only_writes && register.last_write >= version;
            if is_overwritten || register.tags.contains(&tag) {
                return Ok(replies);
            }
            if register.version - version >= register.tags.len() as u64 {
                return Err(Failure::Unknown("later changes hide the outcome".into()));
            }
        }

        let mut next = register.next_version(tag);
        let replies = next.execute_batch(requests);
        if next.value == register.value {
            // The requests took effect at the moment of the read.
            return Ok(replies);
        }

        let swap = KvRequest::CompareAndSwap {
            key: key.clone(),
            from: register.to_value(),
            to: next.to_value(),
            create_if_not_exists: register.value.is_none(),
        };
        match kv.ask(swap).await {
            Ok(Answer::Swapped) => return Ok(replies),
            Err(error @ KvError::Refused(_)) => {
                return Err(Failure::new(error, in_doubt.is_some()));
            }
            _ => in_doubt = Some((next.version, replies)),
        }
    }

    let error = KvError::Refused("other changes were always faster".into());
    Err(Failure::new(error, in_doubt.is_some()))
}

async fn read(kv: &KvClient, key: &Value, attempts: u32) -> Result<Register, KvError> {
    let Some(stored) = retry_read(|| kv.read_key(key.clone()), attempts).await? else {
        return Ok(Register::default());
    };
    Register::parse(&stored)
        .ok_or_else(|| KvError::Malformed(format!("`{key}` holds {stored}, not a register").into()))
}

/// A register as it is stored. The default stands for a missing key.
#[derive(Debug, Default)]
struct Register {
    value: Option<Value>,
    /// The number of swaps so far.
    version: u64,
    /// The version that the last unconditional write created.
    last_write: u64,
    /// The tags of the last swaps, newest first.
    tags: Vec<u64>,
}

impl Register {
    fn parse(stored: &Value) -> Option<Self> {
        let [value, version, last_write, Value::List(tags)] = stored.as_list()? else {
            return None;
        };

        let number = |value: &Value| u64::try_from(value.as_int()?).ok();
        Some(Self {
            value: Some(value.clone()),
            version: number(version)?,
            last_write: number(last_write)?,
            tags: tags.iter().map(number).collect::<Option<_>>()?,
        })
    }

    /// The stored form: `[value, version, last_write, tags]`.
    fn to_value(&self) -> Value {
        let Some(value) = self.value.clone() else {
            return Value::Null;
        };
        let tags = Value::List(self.tags.iter().copied().map(Value::from).collect());
        Value::List([value, self.version.into(), self.last_write.into(), tags].into())
    }

    /// Returns the next version, with the same value.
    fn next_version(&self, tag: u64) -> Self {
        Self {
            value: self.value.clone(),
            version: self.version.saturating_add(1),
            last_write: self.last_write,
            tags: [tag]
                .iter()
                .chain(&self.tags)
                .copied()
                .take(TAGS_KEPT)
                .collect(),
        }
    }

    /// Executes concurrent requests, and returns their replies in the same order. Any order of execution is
    /// linearizable, so a compare-and-swap goes first if it matches, and otherwise waits for the writes.
    fn execute_batch(&mut self, requests: &[KvRequest]) -> Vec<Reply> {
        let mut waiting: BTreeMap<usize, &KvRequest> = requests.iter().enumerate().collect();
        let mut replies = BTreeMap::new();
        while let Some((&index, &request)) =
            waiting.iter().min_by_key(|(_, request)| self.rank(request))
        {
            waiting.remove(&index);
            replies.insert(
                index,
                self.execute(request).map_or_else(Reply::from, Reply::Kv),
            );
        }
        replies.into_values().collect()
    }

    fn rank(&self, request: &KvRequest) -> u8 {
        match request {
            KvRequest::CompareAndSwap { from, .. } if self.value.as_ref() == Some(from) => 0,
            KvRequest::CompareAndSwap { .. } => 2,
            _ => 1,
        }
    }

    /// Executes a client's request on this version.
    fn execute(&mut self, request: &KvRequest) -> Result<Answer, KvError> {
        match request {
            KvRequest::Read { .. } => self
                .value
                .clone()
                .map(Answer::Value)
                .ok_or(KvError::KeyDoesNotExist),
            KvRequest::Write { value, .. } => {
                self.value = Some(value.clone());
                self.last_write = self.version;
                Ok(Answer::Written)
            }
            KvRequest::CompareAndSwap {
                from,
                to,
                create_if_not_exists,
                ..
            } => match &self.value {
                Some(value) if value != from => Err(KvError::PreconditionFailed),
                None if !create_if_not_exists => Err(KvError::KeyDoesNotExist),
                _ => {
                    self.value = Some(to.clone());
                    Ok(Answer::Swapped)
                }
            },
            KvRequest::Timestamp => Err(KvError::Refused("a register has no timestamps".into())),
        }
    }
}
