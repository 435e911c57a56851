//! `versioned`: a short solution of Gossip Glomers challenge 4, a grow-only counter on `seq-kv`.
//!
//! # The problem
//! `seq-kv` is sequentially consistent: all operations have one order, but that order need not follow real time. A
//! read may return a stale value, however long the node waits. A request that times out may still take effect.
//!
//! # The algorithm
//! One key holds a map with an entry for each session: `{n0-5f3a-0: {total: 12, version: 7}, ...}`. A session is one
//! node's requests until it restarts or a request fails. The counter is the sum of the totals. Every request, **even a
//! read**, increments the version of its session. The node writes the new entry by compare-and-swap (CAS), and replies
//! once the store has held that version or a later one.
//!
//! # Why reads are fresh
//! 1. Every successful CAS raises one version and keeps the other entries. So the maps form one sequence, in which
//!    versions only grow and no map occurs twice. In the store's one order, only one CAS can replace a given map.
//! 2. Suppose that an add is acknowledged before a read begins. The add is then in some map M, and in all later ones.
//! 3. The read's version did not exist when M was written, so neither M nor an earlier map has reached it.
//! 4. The read is answered from a map that has reached its version. That map is later than M, and includes the add.
//!
//! Step 3 needs the read's version to be new. A CAS from a value to itself changes nothing, so the store may run it on
//! a stale state. Other solutions use a *fence*: they write to a second key before they read. That is enough for
//! Maelstrom's store, but sequential consistency allows a store to order both before the add.
//!
//! # Why adds count exactly once
//! An entry holds a running total, not a delta, and replaces only a lower version. So a retry cannot count an add
//! twice, and a late or duplicated CAS cannot overwrite a newer map. An add is acknowledged only when it is in the
//! store. A restarted node therefore needs no state: it starts a new session, and its old entry stays in the sum.
//! A session's name must never repeat, or an old version would confirm a new request; so it includes a random number.
//! Partitions between nodes have no effect, because nodes communicate only with the store.
//!
//! # Cost
//! A request normally takes two or more round trips to the store. The map grows by one entry per session. All requests
//! compete for one key, so some time out if there are many nodes, and all do if a round trip exceeds 500 ms.
//! [`chain`](super::chain) is the fast version: one node batches the requests of all. Its source is in
//! `crates/quipu-node/src/nodes/counters/chain/`.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::nodes::{Call, PerRequest, Settings};
use crate::{Kv, KvClient, KvError, Node, Reply, Request, Value};

const KEY: &str = "counter";

/// The longest wait for the store. Retries are safe, so it is short: eight fit into the time that a client waits.
const TIMEOUT: Duration = Duration::from_millis(500);

/// The contribution of one session to the counter.
#[derive(Clone, Copy, Default)]
struct Entry {
    /// The number of requests that the session has received.
    version: u64,
    /// The sum of the deltas of those requests.
    total: i128,
}

/// The stored map, by session name.
type Entries = BTreeMap<Arc<str>, Entry>;

/// Creates the versioned counter. See the [module documentation](self).
pub fn versioned(settings: &Settings) -> impl Node + use<> {
    let attempts = settings.attempts;
    let session_number = Arc::new(AtomicU64::new(0));
    let latest = Cell::new((0, Entry::default()));

    PerRequest::new(move |call: Call, request| {
        // The boot number is new at every start, and `session_number` grows after a failure. Either begins a new
        // session.
        let current = session_number.load(Ordering::Relaxed);
        let session = format!("{}-{:x}-{current}", call.identity.me, call.identity.boot);
        let (previous, entry) = latest.get();
        let mut entry = if previous == current {
            entry
        } else {
            Entry::default()
        };

        // Requests run concurrently. Each entry includes all earlier requests of the session, so requests may finish in
        // any order.
        entry.version += 1;
        if let Request::Add(delta) = request {
            entry.total += i128::from(delta);
        }
        latest.set((current, entry));

        let kv = KvClient::seq_kv(call.line, TIMEOUT).until(call.deadline - TIMEOUT);
        let session_number = Arc::clone(&session_number);
        async move {
            if !matches!(request, Request::Add(_) | Request::Read) {
                return Reply::not_served_by_counter(&request);
            }
            match publish(&kv, &session, entry, attempts).await {
                Ok(value) if request == Request::Read => Reply::Counter(value),
                Ok(_) => Reply::AddOk,
                Err(error) => {
                    // End the session. Otherwise a read could publish a failed add much later, and change the counter.
                    session_number.fetch_max(current + 1, Ordering::Relaxed);
                    error.into()
                }
            }
        }
    })
}

/// Writes `entry` to the store, and returns the counter's value in a map that includes it.
async fn publish(
    kv: &impl Kv,
    session: &str,
    entry: Entry,
    attempts: u32,
) -> Result<i128, KvError> {
    for _ in 0..attempts {
        // This read may be stale. The CAS below then fails.
        let old = match kv.read(KEY).await {
            Ok(value) => value,
            Err(KvError::KeyDoesNotExist) => encode(&Entries::new()),
            Err(KvError::Unknown(_)) => continue,
            Err(_) => break, // The request's deadline has passed, or the store is broken.
        };
        let mut entries =
            decode(&old).ok_or_else(|| KvError::Malformed(format!("{KEY} is {old}").into()))?;

        // An earlier attempt may have succeeded unnoticed, or a later request may have stored a newer entry.
        if let Some(stored) = entries.get(session)
            && stored.version >= entry.version
        {
            return Ok(sum(&entries));
        }

        // A conflict and a timeout need the same handling: read again, and check the version.
        // With `true`, the CAS creates the key if it is missing.
        entries.insert(session.into(), entry);
        let new = encode(&entries);
        if kv.compare_and_swap(KEY, old, new, true).await.is_ok() {
            return Ok(sum(&entries));
        }
    }

    // The error must be indefinite: a late CAS, or a concurrent request, may still put this add into the store.
    Err(KvError::Unknown(
        "the store did not confirm the request in time".into(),
    ))
}

fn sum(entries: &Entries) -> i128 {
    entries
        .values()
        .map(|entry| entry.total)
        .fold(0, i128::saturating_add)
}

fn encode(entries: &Entries) -> Value {
    Value::map(entries.iter().map(|(session, entry)| {
        let fields = [
            ("version", entry.version.into()),
            ("total", entry.total.into()),
        ];
        (session.clone(), Value::map(fields))
    }))
}

fn decode(value: &Value) -> Option<Entries> {
    let Value::Map(map) = value else { return None };
    let mut entries = Entries::new();
    for (session, entry) in map.iter() {
        let version = entry.get("version")?.as_int()?.try_into().ok()?;
        let total = entry.get("total")?.as_int()?;
        entries.insert(session.clone(), Entry { version, total });
    }
    Some(entries)
}
