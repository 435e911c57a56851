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
//! - A register lists the random tags of its last changes. After a rejection or a timeout, the node reads it again, and
//!   retries only if its own tag is not there. If the list no longer reaches back that far, the outcome is unknown.

use super::failure::{Failure, retry_read};
use super::per_request::{Call, PerRequest};
use super::settings::Settings;
use crate::{Answer, KvClient, KvError, KvRequest, Node, Reply, Request, Service, Value};

/// The number of changes whose tags a register keeps.
const TAGS_KEPT: usize = 8;

/// Creates a node that keeps registers in `service`. They are linearizable in [`Service::LinKv`]. Any other service
/// receives the requests unchanged.
pub fn registers(settings: &Settings, service: Service) -> impl Node + use<> {
    let settings = settings.clone();
    PerRequest::new(move |call: Call, request| {
        let kv = settings.client(service, &call);
        let attempts = settings.attempts;
        async move {
            match request {
                Request::Kv(request) if service == Service::LinKv => {
                    serve(&kv, &request, call.draw_tag(), attempts)
                        .await
                        .unwrap_or_else(Reply::from)
                }
                Request::Kv(request) => kv.ask(request).await.map_or_else(Reply::from, Reply::Kv),
                other => Reply::not_served(&other),
            }
        }
    })
}

/// Executes a request on a versioned register, at most once.
async fn serve(
    kv: &KvClient,
    request: &KvRequest,
    tag: u64,
    attempts: u32,
) -> Result<Reply, Failure> {
    let (key, to, success) = match request {
        KvRequest::Read { key } => {
            let register = read(kv, key, attempts)
                .await
                .map_err(Failure::before_change)?;
            let answer = register
                .value
                .map(Answer::Value)
                .ok_or(KvError::KeyDoesNotExist);
            return Ok(answer.map_or_else(Reply::from, Reply::Kv));
        }
        KvRequest::Write { key, value } => (key, value, Answer::Written),
        KvRequest::CompareAndSwap { key, to, .. } => (key, to, Answer::Swapped),
        KvRequest::Timestamp => return Ok(Reply::not_served(&Request::Kv(KvRequest::Timestamp))),
    };
    let is_write = success == Answer::Written;
    // The version that a swap with an unknown outcome would create.
    let mut in_doubt: Option<u64> = None;

    for _ in 0..attempts {
        let register = read(kv, key, attempts).await;
        let register = register.map_err(|error| Failure::new(error, in_doubt.is_some()))?;

        if let Some(version) = in_doubt.take_if(|version| *version <= register.version) {
            // A write that lost to a concurrent write is ordered just before it, so writes do not starve each other.
            let is_overwritten = is_write && register.last_write >= version;
            if is_overwritten || register.tags.contains(&tag) {
                return Ok(Reply::Kv(success));
            }
            if register.version - version >= register.tags.len() as u64 {
                return Err(Failure::Unknown("later changes hide the outcome".into()));
            }
        }

        if let Err(error) = register.check_precondition(request) {
            return Ok(error.into());
        }

        let next = register.changed(to.clone(), tag, is_write);
        let swap = KvRequest::CompareAndSwap {
            key: key.clone(),
            from: register.to_value(),
            to: next.to_value(),
            create_if_not_exists: register.value.is_none(),
        };
        match kv.ask(swap).await {
            Ok(Answer::Swapped) => return Ok(Reply::Kv(success)),
            Err(error @ KvError::Refused(_)) => {
                return Err(Failure::new(error, in_doubt.is_some()));
            }
            _ => in_doubt = Some(next.version),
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
    /// The number of changes so far.
    version: u64,
    /// The version that the last unconditional write created.
    last_write: u64,
    /// The tags of the last changes, newest first.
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

    /// Fails for a client's compare-and-swap that does not match the value.
    fn check_precondition(&self, request: &KvRequest) -> Result<(), KvError> {
        let KvRequest::CompareAndSwap {
            from,
            create_if_not_exists,
            ..
        } = request
        else {
            return Ok(());
        };
        match &self.value {
            Some(value) if value != from => Err(KvError::PreconditionFailed),
            None if !create_if_not_exists => Err(KvError::KeyDoesNotExist),
            _ => Ok(()),
        }
    }

    /// Returns the next version.
    fn changed(&self, value: Value, tag: u64, is_write: bool) -> Self {
        let version = self.version.saturating_add(1);
        Self {
            value: Some(value),
            version,
            last_write: if is_write { version } else { self.last_write },
            tags: [tag]
                .iter()
                .chain(&self.tags)
                .copied()
                .take(TAGS_KEPT)
                .collect(),
        }
    }
}
