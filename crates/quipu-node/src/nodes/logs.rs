//! `kafka` and `lossy-kafka`: logs in the linearizable store.
//!
//! A log is a sequence of *segments*: short lists, each under its own key. A send swaps the first segment that is not
//! full for one with a further message, whose position is its offset. So offsets have no gaps, and a poll never skips a
//! message. Committed offsets have keys of their own, and only grow.
//!
//! If the answer to a swap is lost, the swap may have succeeded, or may still do so. Each message has a random tag, so
//! the node reads the list again and looks for the tag. A message is therefore never appended twice.
//!
//! A poll returns the rest of one segment, so no message grows with the log. A restarted node reads the full segments
//! of a log once, to find its end.
//!
//! `lossy-kafka` writes the longer list instead of swapping it. If two nodes do this at the same time, both messages get
//! the same offset, and one of them is lost. A committed offset can go back in the same way. It uses no tags.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::failure::{Failure, read_with_retries};
use super::per_request::{Call, PerRequest};
use super::settings::Settings;
use crate::{
    Kv, KvClient, KvError, LogMessages, LogOffsets, LogReply, LogRequest, Node, Reply, Request,
    Service, Value, all,
};

/// The number of messages in a full segment.
const SEGMENT_LENGTH: u64 = 32;

/// Creates a node that keeps logs in the linearizable store. With `swaps`, it changes them by compare-and-swap;
/// otherwise it overwrites changes of other nodes.
pub fn logs(settings: &Settings, swaps: bool) -> impl Node + use<> {
    let settings = settings.clone();
    let full_segments = Arc::default();

    PerRequest::new(move |call: Call, request| {
        let store = Store {
            kv: settings.client(Service::LinKv, &call),
            attempts: settings.attempts,
            swaps,
            full_segments: Arc::clone(&full_segments),
        };
        let tag = call.line.random_below(u64::MAX);

        async move {
            let Request::Log(request) = request else {
                return Reply::not_served(&request);
            };

            let served = match request {
                LogRequest::Send { key, message } => {
                    store.send(&key, message, tag).await.map(LogReply::Sent)
                }
                LogRequest::Poll(offsets) => store.poll(&offsets).await.map(LogReply::Polled),
                LogRequest::CommitOffsets(offsets) => store
                    .commit(&offsets)
                    .await
                    .map(|()| LogReply::OffsetsCommitted),
                LogRequest::ListCommittedOffsets(keys) => {
                    store.committed(&keys).await.map(LogReply::CommittedOffsets)
                }
            };
            served.map_or_else(Reply::from, Reply::Log)
        }
    })
}

/// The log operations of one request.
struct Store {
    kv: KvClient,
    attempts: u32,
    /// True for compare-and-swap, false for plain writes.
    swaps: bool,
    /// The number of segments of each log that the node has seen full. Its concurrent requests share the map.
    full_segments: Arc<Mutex<BTreeMap<String, u64>>>,
}

impl Store {
    /// Appends a message to a log, and returns its offset. If the log already has the entry, returns that offset
    /// instead. Without swaps, entries have no `tag`, so any equal message counts.
    async fn send(&self, key: &str, message: Value, tag: u64) -> Result<u64, Failure> {
        let tag = self.swaps.then(|| tag.into());
        let entry = Value::List([message].into_iter().chain(tag).collect());

        let append = |stored: Option<&Value>| {
            let segment = list(stored);
            // An earlier attempt may have succeeded unnoticed.
            if let Some(index) = segment.iter().rposition(|known| *known == entry) {
                return (None, Some(index as u64));
            }
            if segment.len() as u64 >= SEGMENT_LENGTH {
                return (None, None);
            }
            let longer = segment.iter().chain([&entry]).cloned().collect();
            (Some(Value::List(longer)), Some(segment.len() as u64))
        };

        // A full segment never changes, so a late swap cannot add the entry to one that the loop has left.
        loop {
            let number = self.full_segments().get(key).copied().unwrap_or(0);
            if let Some(index) = self.change(&segment_key(key, number), append).await? {
                return Ok(number * SEGMENT_LENGTH + index);
            }

            let mut full_segments = self.full_segments();
            let count = full_segments.entry(key.to_owned()).or_default();
            *count = (*count).max(number + 1);
        }
    }

    /// Reads each log from its offset to the end of that segment. Fails only if all reads fail.
    async fn poll(&self, offsets: &LogOffsets) -> Result<LogMessages, Failure> {
        let read = offsets.iter().map(|(key, from)| async move {
            let number = from / SEGMENT_LENGTH;
            let stored = self.read(&segment_key(key, number)).await?;
            let mut messages = Vec::new();
            for (entry, offset) in list(stored.as_ref()).iter().zip(number * SEGMENT_LENGTH..) {
                if offset >= *from {
                    // An entry is the message, followed by its tag.
                    let message = list(Some(entry)).first().cloned().unwrap_or(Value::Null);
                    messages.push((offset, message));
                }
            }
            Ok((Arc::clone(key), messages))
        });

        let logs: Vec<Result<_, Failure>> = all(read).await;
        if let Some(Err(failure)) = logs.first()
            && logs.iter().all(Result::is_err)
        {
            return Err(failure.clone());
        }

        // A poll may leave out logs. So a lost answer about one of them does not hold up the others.
        Ok(logs
            .into_iter()
            .filter_map(Result::ok)
            .filter(|(_, messages)| !messages.is_empty())
            .collect())
    }

    /// Raises the committed offset of each log. Failures are indefinite, because some offsets may have been stored.
    async fn commit(&self, offsets: &LogOffsets) -> Result<(), Failure> {
        let commit = offsets.iter().map(|(key, offset)| async move {
            let raise = |stored: Option<&Value>| {
                let is_higher = stored
                    .and_then(Value::as_int)
                    .is_none_or(|known| known < i128::from(*offset));
                (is_higher.then(|| (*offset).into()), ())
            };
            self.change(&commit_key(key), raise).await
        });

        let committed: Result<(), Failure> = all(commit).await.into_iter().collect();
        committed.map_err(|failure| match failure {
            // The offsets of other logs may be stored.
            Failure::NotDone(text) => Failure::Unknown(text),
            other => other,
        })
    }

    /// Reads the committed offsets. Logs without one are left out.
    async fn committed(&self, keys: &[Arc<str>]) -> Result<LogOffsets, Failure> {
        let read = keys.iter().map(|key| async move {
            let stored = self.read(&commit_key(key)).await?;
            let offset = stored.and_then(|stored| u64::try_from(stored.as_int()?).ok());
            Ok(offset.map(|offset| (Arc::clone(key), offset)))
        });
        let offsets: Vec<Result<_, Failure>> = all(read).await;

        let mut committed = LogOffsets::new();
        for offset in offsets {
            if let Some((key, offset)) = offset? {
                committed.insert(key, offset);
            }
        }
        Ok(committed)
    }

    fn full_segments(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        // Only one thread runs a node. The mutex makes the futures `Send`.
        self.full_segments
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    async fn read(&self, key: &str) -> Result<Option<Value>, Failure> {
        read_with_retries(&self.kv, key, self.attempts)
            .await
            .map_err(Failure::before_change)
    }

    /// Runs a read-modify-write loop on `key`. Given the stored value, `next` returns the value to store and the result
    /// to return. It returns no value to store if the stored one already contains the change. Gives up after
    /// `attempts` rounds.
    async fn change<T: Send>(
        &self,
        key: &str,
        next: impl Fn(Option<&Value>) -> (Option<Value>, T) + Send,
    ) -> Result<T, Failure> {
        // True after a swap without an answer.
        let mut indeterminate = false;

        for _ in 0..self.attempts {
            let stored = read_with_retries(&self.kv, key, self.attempts).await;
            let stored = stored.map_err(|error| Failure::new(error, indeterminate))?;
            let (value, result) = next(stored.as_ref());
            let Some(value) = value else {
                return Ok(result);
            };

            let changed = if self.swaps {
                self.kv
                    .compare_and_swap(key, stored.unwrap_or(Value::Null), value, true)
                    .await
            } else {
                self.kv.write(key, value).await
            };

            match changed {
                Ok(()) => return Ok(result),
                Err(KvError::PreconditionFailed | KvError::KeyDoesNotExist) => {}
                Err(error) if error.is_definite() => {
                    return Err(Failure::new(error, indeterminate));
                }
                Err(_) => indeterminate = true,
            }
        }

        Err(Failure::new(KvError::PreconditionFailed, indeterminate))
    }
}

/// The store's key for a segment of the log `key`. The number precedes the log's name, which may contain anything.
fn segment_key(key: &str, number: u64) -> String {
    match number {
        0 => format!("log-{key}"),
        _ => format!("log{number}-{key}"),
    }
}

fn commit_key(key: &str) -> String {
    format!("committed-{key}")
}

/// The items of a list. A missing value, or one of another type, counts as an empty list.
fn list(value: Option<&Value>) -> &[Value] {
    match value {
        Some(Value::List(items)) => items,
        _ => &[],
    }
}
