//! The backlog of an event stream: the changes that are not sent to its reader yet.
//!
//! Only the names of changed keys wait. Their values are read when they can be sent, so a reader that lags
//! misses intermediate values and no final one.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use tokio::time::sleep;

use super::caller::HttpClient;
use super::json::{Reply, Text};
use super::values::MAX_ENTRIES;

/// Maximum bytes of names and messages that wait for a reader. Beyond it, the stream ends, and the reader
/// starts over.
const MAX_BACKLOG: usize = 8 << 20;

/// The approximate memory of a queued name in addition to its bytes.
const KEY_OVERHEAD: usize = 64;

/// The delay before a step of a scan is repeated, if the server could not answer it.
const SCAN_RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// A key, and the kind of events that a reader has requested for it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Subject {
    /// The key's value.
    Value(Vec<u8>),
    /// The changes of the CRDT state under the key.
    State(Vec<u8>),
    /// The pages that are viewing the key.
    Presence(Vec<u8>),
}

impl Subject {
    pub(super) fn key(&self) -> &[u8] {
        let (Self::Value(key) | Self::State(key) | Self::Presence(key)) = self;
        key
    }

    fn size(&self) -> usize {
        KEY_OVERHEAD + 2 * self.key().len()
    }
}

/// The backlog of one reader.
#[derive(Default)]
pub(super) struct Unsent {
    /// The changed keys, oldest first, so that a busy key does not hold back the others.
    queue: VecDeque<Subject>,
    queued: BTreeSet<Subject>,
    /// The text of events that are complete without reading a key, such as presence messages and errors.
    ready: VecDeque<String>,
    /// Bytes that the names and the data take.
    size: usize,
    /// The patterns and cursors of the scans for existing keys.
    scans: Vec<(Vec<u8>, Text)>,
    /// True if a scan has failed with an error that is not temporary.
    has_failed_scan: bool,
}

impl Unsent {
    /// Queues a changed key, unless it is queued already.
    pub(super) fn add(&mut self, changed: Subject) {
        if self.queued.insert(changed.clone()) {
            self.size += changed.size();
            self.queue.push_back(changed);
        }
    }

    /// Queues the text of a complete event.
    pub(super) fn add_data(&mut self, data: String) {
        self.size += KEY_OVERHEAD + data.len();
        self.ready.push_back(data);
    }

    /// Schedules a scan for the existing keys that begin with a prefix. [`Self::next`] runs it.
    pub(super) fn add_prefix(&mut self, prefix: &[u8]) {
        self.scans.push((pattern(prefix), Text(b"0".to_vec())));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty() && self.ready.is_empty() && self.scans.is_empty()
    }

    /// Returns true if the reader must start over, because the backlog is too large or lacks the keys of a failed scan.
    pub(super) const fn must_start_over(&self) -> bool {
        self.size > MAX_BACKLOG || self.has_failed_scan
    }

    /// Takes the text of the events that are complete without reading a key.
    pub(super) fn take_ready(&mut self) -> VecDeque<String> {
        self.size -= self
            .ready
            .iter()
            .map(|data| KEY_OVERHEAD + data.len())
            .sum::<usize>();
        std::mem::take(&mut self.ready)
    }

    /// Removes and returns the oldest changed key. If none is queued, it first runs one step of a pending scan. That
    /// step may find nothing, so `None` does not mean that the backlog is empty.
    pub(super) async fn next(&mut self, caller: &mut HttpClient) -> Option<Subject> {
        if self.queue.is_empty()
            && let Some((pattern, cursor)) = self.scans.pop()
        {
            self.scan(caller, pattern, &cursor).await;
        }

        let changed = self.queue.pop_front()?;
        self.queued.remove(&changed);
        self.size -= changed.size();
        Some(changed)
    }

    /// Runs one step of a scan, and queues the keys that it finds. If the server is unavailable, it waits and
    /// schedules the same step again.
    async fn scan(&mut self, caller: &mut HttpClient, pattern: Vec<u8>, cursor: &Text) {
        let count = MAX_ENTRIES.to_string();
        let args: [&[u8]; 6] = [
            b"SCAN",
            &cursor.0,
            b"MATCH",
            &pattern,
            b"COUNT",
            count.as_bytes(),
        ];
        let reply = caller.call(&args).await;
        if reply.is_unavailable() {
            // Unlike a failed read of a key, a failed scan gets no invalidation that signals when to try again.
            self.scans.push((pattern, Text(cursor.0.clone())));
            sleep(SCAN_RETRY_INTERVAL).await;
            return;
        }
        let Ok([Reply::Text(cursor), keys]) = <[Reply; 2]>::try_from(reply.parts()) else {
            self.has_failed_scan = true;
            return;
        };

        if cursor.0 != b"0" {
            self.scans.push((pattern, cursor));
        }
        let keys = keys.parts().into_iter().filter_map(Reply::text);
        let sorted: BTreeSet<_> = keys.map(|key| key.0).collect();
        for key in sorted {
            self.add(Subject::Value(key));
        }
    }
}

/// Returns the pattern of all keys that begin with a prefix.
fn pattern(prefix: &[u8]) -> Vec<u8> {
    let escape = |byte: &u8| {
        if b"*?[]\\".contains(byte) {
            vec![b'\\', *byte]
        } else {
            vec![*byte]
        }
    };
    prefix.iter().flat_map(escape).chain(*b"*").collect()
}

#[cfg(test)]
mod tests {
    use super::pattern;

    #[test]
    fn glob_characters_in_a_prefix_are_escaped() {
        assert_eq!(pattern(b"a*[b]?\\"), b"a\\*\\[b\\]\\?\\\\*");
    }
}
