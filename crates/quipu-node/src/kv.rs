//! Key-value services: requests, answers, errors, and the typed client.

use std::fmt;
use std::future::{Future, poll_fn};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use crate::coroutine::Line;
use crate::message::{ErrorKind, Reply};
use crate::time::Time;
use crate::value::Value;

/// Maelstrom's services, by their consistency.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Service {
    /// A sequentially consistent key-value store. All callers see the same order of changes, but reads may be stale.
    SeqKv,
    /// A linearizable key-value store.
    LinKv,
    /// A last-writer-wins, eventually consistent key-value store.
    LwwKv,
    /// A timestamp oracle. Its numbers are unique and increasing.
    LinTso,
}

impl Service {
    /// All services.
    pub const ALL: [Self; 4] = [Self::SeqKv, Self::LinKv, Self::LwwKv, Self::LinTso];

    /// The name on the network.
    pub const fn name(self) -> &'static str {
        match self {
            Self::SeqKv => "seq-kv",
            Self::LinKv => "lin-kv",
            Self::LwwKv => "lww-kv",
            Self::LinTso => "lin-tso",
        }
    }

    /// Finds a service by its name on the network.
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|service| service.name() == name)
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// A request to a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KvRequest {
    /// Reads the value under a key. Answer: [`Answer::Value`].
    Read {
        /// The key.
        key: Value,
    },
    /// Writes a value, replacing any existing one. Answer: [`Answer::Written`].
    Write {
        /// The key.
        key: Value,
        /// The new value.
        value: Value,
    },
    /// Replaces the value `from` by `to`. Answer: [`Answer::Swapped`].
    CompareAndSwap {
        /// The key.
        key: Value,
        /// The expected value.
        from: Value,
        /// The new value.
        to: Value,
        /// Also writes `to` if the key does not exist.
        create_if_not_exists: bool,
    },
    /// Draws the next timestamp. Only [`Service::LinTso`] serves it. Answer: [`Answer::Timestamp`].
    Timestamp,
}

impl KvRequest {
    /// The message's type on the wire.
    pub const fn kind(&self) -> &'static str {
        match self {
            Self::Read { .. } => "read",
            Self::Write { .. } => "write",
            Self::CompareAndSwap { .. } => "cas",
            Self::Timestamp => "ts",
        }
    }
}

/// A service's answer to a successful request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The value read.
    Value(Value),
    /// The write was done.
    Written,
    /// The swap was done.
    Swapped,
    /// A timestamp.
    Timestamp(u64),
}

/// The reason why an operation failed. The variant tells the caller whether the operation may have happened.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KvError {
    /// The key does not exist. The operation did not happen.
    KeyDoesNotExist,
    /// The value differs from the expected one. The operation did not happen. The caller may read again.
    PreconditionFailed,
    /// The service refused for another reason. The operation did not happen.
    Refused(Arc<str>),
    /// No answer came in time, or the answer leaves the outcome open. **The operation may have happened**, or may
    /// still happen. Repeating it may apply it twice.
    Unknown(Arc<str>),
    /// The answer or the stored value has the wrong form. After a read this is harmless. For other operations, treat it
    /// like [`KvError::Unknown`].
    Malformed(Arc<str>),
}

impl KvError {
    /// Returns true if the operation did not happen and never will.
    pub const fn is_definite(&self) -> bool {
        self.kind().is_definite()
    }

    /// The kind of error on the wire. A service answers with it, and so does a node that relays a single operation.
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Self::KeyDoesNotExist => ErrorKind::KeyDoesNotExist,
            Self::PreconditionFailed => ErrorKind::PreconditionFailed,
            Self::Refused(_) => ErrorKind::TemporarilyUnavailable,
            Self::Unknown(_) => ErrorKind::Timeout,
            Self::Malformed(_) => ErrorKind::Crash,
        }
    }

    /// The human-readable description, without the kind.
    pub fn text(&self) -> &str {
        match self {
            Self::KeyDoesNotExist => "key does not exist",
            Self::PreconditionFailed => "precondition failed",
            Self::Refused(text) | Self::Unknown(text) | Self::Malformed(text) => text,
        }
    }
}

impl fmt::Display for KvError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::KeyDoesNotExist | Self::PreconditionFailed => "",
            Self::Refused(_) => "refused: ",
            Self::Unknown(_) => "outcome unknown: ",
            Self::Malformed(_) => "malformed: ",
        })?;
        f.write_str(self.text())
    }
}

impl std::error::Error for KvError {}

impl From<KvError> for Reply {
    /// Converts the error of a request's only operation. The reply's error is definite if the operation did not happen.
    fn from(error: KvError) -> Self {
        Self::error(error.kind(), error.to_string())
    }
}

impl fmt::Display for KvRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read { key } => write!(f, "read {key}"),
            Self::Write { key, value } => write!(f, "write {key} = {value}"),
            Self::CompareAndSwap { key, from, to, .. } => write!(f, "cas {key} {from} -> {to}"),
            Self::Timestamp => f.write_str("ts"),
        }
    }
}

impl fmt::Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(value) => write!(f, "read_ok {value}"),
            Self::Written => f.write_str("write_ok"),
            Self::Swapped => f.write_str("cas_ok"),
            Self::Timestamp(timestamp) => write!(f, "ts_ok {timestamp}"),
        }
    }
}

/// A key-value store. Maelstrom's seq-kv, the simulator and real engines implement it.
///
/// Every call returns: with a result or, after the store's own timeout, with [`KvError::Unknown`].
pub trait Kv: Sync {
    /// Reads the value under `key`.
    fn read(&self, key: &str) -> impl Future<Output = Result<Value, KvError>> + Send;

    /// Writes `value` under `key`, replacing any existing one.
    fn write(&self, key: &str, value: Value) -> impl Future<Output = Result<(), KvError>> + Send;

    /// Replaces the value `from` under `key` by `to`. With `create_if_not_exists`, also writes `to` if there is no such
    /// key.
    fn compare_and_swap(
        &self,
        key: &str,
        from: Value,
        to: Value,
        create_if_not_exists: bool,
    ) -> impl Future<Output = Result<(), KvError>> + Send;

    /// Reads the integer under `key`. Any other value is [`KvError::Malformed`].
    fn read_int(&self, key: &str) -> impl Future<Output = Result<i64, KvError>> + Send {
        async move {
            let value = self.read(key).await?;
            let int = value.as_int().and_then(|int| i64::try_from(int).ok());
            int.ok_or_else(|| {
                KvError::Malformed(format!("`{key}` holds {value}, not a 64-bit integer").into())
            })
        }
    }

    /// Like [`Kv::read_int`], but returns `default` if there is no such key.
    fn read_int_or(
        &self,
        key: &str,
        default: i64,
    ) -> impl Future<Output = Result<i64, KvError>> + Send {
        async move {
            match self.read_int(key).await {
                Err(KvError::KeyDoesNotExist) => Ok(default),
                other => other,
            }
        }
    }
}

/// A source of unique, increasing numbers, such as Maelstrom's lin-tso.
pub trait Oracle: Sync {
    /// Draws the next number. It is greater than every number that was returned before this call.
    fn timestamp(&self) -> impl Future<Output = Result<u64, KvError>> + Send;
}

/// A clock and a source of randomness for loops that wait. Inside a node, this is a [`Line`].
pub trait Clock: Sync {
    /// The current time.
    fn now(&self) -> Time;

    /// Waits for a duration.
    fn pause(&self, span: Duration) -> impl Future<Output = ()> + Send;

    /// A random number below `bound`.
    fn random_below(&self, bound: u64) -> u64;
}

impl Clock for Line {
    fn now(&self) -> Time {
        Self::now(self)
    }

    fn pause(&self, span: Duration) -> impl Future<Output = ()> + Send {
        Self::pause(self, span)
    }

    fn random_below(&self, bound: u64) -> u64 {
        Self::random_below(self, bound)
    }
}

/// Runs futures concurrently and returns their outputs in order. Use it to send several RPCs in parallel.
pub async fn all<F: Future>(futures: impl IntoIterator<Item = F>) -> Vec<F::Output> {
    let mut running: Vec<_> = futures
        .into_iter()
        .map(|future| (Box::pin(future), None))
        .collect();

    poll_fn(|context| {
        let mut pending = false;
        for (future, output) in &mut running {
            if output.is_none() {
                match future.as_mut().poll(context) {
                    Poll::Ready(ready) => *output = Some(ready),
                    Poll::Pending => pending = true,
                }
            }
        }
        if pending {
            Poll::Pending
        } else {
            Poll::Ready(())
        }
    })
    .await;

    running
        .into_iter()
        .filter_map(|(_, output)| output)
        .collect()
}

/// The typed client of one service. It sends RPCs through a [`Line`] and waits at most `timeout` for each answer.
/// [`KvClient::until`] adds a deadline.
#[derive(Clone, Debug)]
pub struct KvClient {
    line: Line,
    service: Service,
    timeout: Duration,
    deadline: Option<Time>,
    grace: Duration,
}

impl KvClient {
    /// Creates a client of `service` that waits at most `timeout` for each answer.
    pub const fn new(line: Line, service: Service, timeout: Duration) -> Self {
        Self {
            line,
            service,
            timeout,
            deadline: None,
            grace: Duration::ZERO,
        }
    }

    /// A client of the sequentially consistent store.
    pub const fn seq_kv(line: Line, timeout: Duration) -> Self {
        Self::new(line, Service::SeqKv, timeout)
    }

    /// Limits the client to a deadline. No call waits beyond it, and later calls fail at once with
    /// [`KvError::Refused`], unless [`KvClient::with_grace`] is set. So a retry loop that stops at that error ends by
    /// the deadline.
    pub const fn until(mut self, deadline: Time) -> Self {
        self.deadline = Some(deadline);
        self
    }

    /// Lets every call wait at least `grace` (but no longer than the timeout), even after the deadline. Use it for
    /// operations that must be sent in any case, such as releasing a lock.
    pub const fn with_grace(mut self, grace: Duration) -> Self {
        self.grace = grace;
        self
    }

    /// Draws the next timestamp of the oracle.
    pub async fn timestamp(&self) -> Result<u64, KvError> {
        match self.ask(KvRequest::Timestamp).await? {
            Answer::Timestamp(timestamp) => Ok(timestamp),
            other => Err(unexpected("a timestamp", &other)),
        }
    }

    /// Reads the value under a key of any type.
    pub(crate) async fn read_key(&self, key: Value) -> Result<Value, KvError> {
        match self.ask(KvRequest::Read { key }).await? {
            Answer::Value(value) => Ok(value),
            other => Err(unexpected("a value", &other)),
        }
    }

    /// Sends any request, and waits for its answer. If no time is left, fails with [`KvError::Refused`] and sends
    /// nothing.
    pub async fn ask(&self, request: KvRequest) -> Result<Answer, KvError> {
        let remaining = self
            .deadline
            .map_or(self.timeout, |deadline| deadline.since(self.line.now()));
        let timeout = remaining.max(self.grace).min(self.timeout);
        if timeout.is_zero() {
            return Err(KvError::Refused("no time left to ask".into()));
        }

        self.line.ask(self.service, request, timeout).await
    }
}

impl Oracle for KvClient {
    fn timestamp(&self) -> impl Future<Output = Result<u64, KvError>> + Send {
        Self::timestamp(self)
    }
}

impl Kv for KvClient {
    async fn read(&self, key: &str) -> Result<Value, KvError> {
        self.read_key(key.into()).await
    }

    async fn write(&self, key: &str, value: Value) -> Result<(), KvError> {
        let request = KvRequest::Write {
            key: key.into(),
            value,
        };
        match self.ask(request).await? {
            Answer::Written => Ok(()),
            other => Err(unexpected("write_ok", &other)),
        }
    }

    async fn compare_and_swap(
        &self,
        key: &str,
        from: Value,
        to: Value,
        create_if_not_exists: bool,
    ) -> Result<(), KvError> {
        let request = KvRequest::CompareAndSwap {
            key: key.into(),
            from,
            to,
            create_if_not_exists,
        };
        match self.ask(request).await? {
            Answer::Swapped => Ok(()),
            other => Err(unexpected("cas_ok", &other)),
        }
    }
}

fn unexpected(expected: &str, got: &Answer) -> KvError {
    KvError::Malformed(format!("expected {expected}, got {got}").into())
}
