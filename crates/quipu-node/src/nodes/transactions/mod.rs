//! `lin-txn` and `stale-txn`: transactions over lists and registers, ordered by a log in a store.
//!
//! Each node replays the log into its own copy of the database. A transaction brings that copy up to date, and runs on
//! it. If it has writes, it appends them to the log by compare-and-swap, which fails if the log has grown meanwhile.
//!
//! In the linearizable store, transactions are strictly serializable. In the sequentially consistent one, they are
//! serializable: a transaction that only reads may see an old state.
//!
//! # Exactly once
//! Only a success reveals the outcome of a swap: a rejection may be that of a duplicate whose original succeeded. So
//! each entry has a random tag, and a transaction runs again only if the log has another tag at its position.
//!
//! # Cost
//! A message holds at most two segments of the log (`log.rs`), whatever the size of the database. A restarted node reads
//! the whole log once. Of several concurrent writing transactions, one succeeds and the others retry, so throughput is
//! limited to what the store can commit one at a time.

mod database;
mod log;

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use self::database::Database;
use self::log::{Entry, HEAD_KEY, Segment, segment_key};
use super::failure::{Failure, read_with_retries};
use super::per_request::{Call, PerRequest};
use super::settings::Settings;
use crate::{ErrorKind, Kv, KvClient, KvError, MicroOperation, Node, Reply, Request, Service, all};

/// The maximum number of segments that a request reads in parallel.
const MAX_PARALLEL_READS: usize = 128;

/// Creates a node that keeps a log of all transactions in `service`.
pub fn transactions(settings: &Settings, service: Service) -> impl Node + use<> {
    let settings = settings.clone();
    let database = Arc::new(Mutex::new(Database::default()));

    PerRequest::new(move |call: Call, request| {
        let transactor = Transactor {
            kv: settings.client(service, &call),
            attempts: settings.attempts,
            database: Arc::clone(&database),
        };

        async move {
            match request {
                Request::Transact(operations) => transactor
                    .transact(&operations, call.line.draw_tag())
                    .await
                    .unwrap_or_else(Reply::from),
                other => Reply::not_served(&other),
            }
        }
    })
}

/// The store operations of one request.
struct Transactor {
    kv: KvClient,
    attempts: u32,
    /// The node's copy, which its concurrent requests share.
    database: Arc<Mutex<Database>>,
}

impl Transactor {
    /// Executes a transaction, and commits its writes. Retries after conflicts and timeouts.
    async fn transact(&self, operations: &[MicroOperation], tag: u64) -> Result<Reply, Failure> {
        let entry = Entry::new(tag, operations);
        // The log position and the reply of an attempt whose outcome is unknown.
        let mut in_doubt: Option<(u64, Reply)> = None;

        for _ in 0..self.attempts {
            let caught_up = self.catch_up().await;
            caught_up.map_err(|error| Failure::new(error, in_doubt.is_some()))?;

            let head = self.database().head().clone();
            if let Some((position, reply)) = in_doubt.take_if(|(at, _)| *at < head.end())
                && self.database().tag_at(position) == Some(tag)
            {
                return Ok(reply);
            }

            let reply = Reply::Transacted(self.database().execute(operations));
            if entry.writes.is_empty() {
                return Ok(reply);
            }

            match self.archive_if_full(&head).await {
                Ok(()) => {}
                Err(KvError::Unknown(_)) => continue,
                Err(error) => return Err(Failure::new(error, in_doubt.is_some())),
            }

            let next = head.followed_by(entry.clone());
            let swap = self.kv.compare_and_swap(
                HEAD_KEY,
                head.to_value(),
                next.to_value(),
                head.end() == 0,
            );
            match swap.await {
                Ok(()) => {
                    self.database().learn(next);
                    return Ok(reply);
                }
                Err(error @ KvError::Refused(_)) => {
                    return Err(Failure::new(error, in_doubt.is_some()));
                }
                Err(_) => in_doubt = Some((head.end(), reply)),
            }
        }

        let text = "other transactions were always faster";
        match in_doubt {
            Some(_) => Err(Failure::Unknown(text.into())),
            None => Ok(Reply::error(ErrorKind::TransactionConflict, text)),
        }
    }

    /// Reads the head of the log, and brings the node's copy at least that far.
    async fn catch_up(&self) -> Result<(), KvError> {
        let Some(head) = self.fetch(HEAD_KEY).await? else {
            return Ok(());
        };

        // A stale store may lack a segment for a while, so the next round reads it again.
        for _ in 0..self.attempts {
            let missing: Vec<_> = self
                .database()
                .missing_before(head)
                .take(MAX_PARALLEL_READS)
                .map(segment_key)
                .collect();
            if missing.is_empty() {
                return Ok(());
            }

            for fetched in all(missing.iter().map(|key| self.fetch(key))).await {
                fetched?;
            }
        }
        Err(KvError::Refused("a part of the log is missing".into()))
    }

    /// Reads the segment under a key into the node's copy. Returns its number, or `None` if there is no such key.
    async fn fetch(&self, key: &str) -> Result<Option<u32>, KvError> {
        let Some(value) = read_with_retries(&self.kv, key, self.attempts).await? else {
            return Ok(None);
        };
        let segment = Segment::parse(&value).ok_or_else(|| {
            KvError::Malformed(format!("`{key}` holds {value}, not a part of the log").into())
        })?;

        let number = segment.number;
        self.database().learn(segment);
        Ok(Some(number))
    }

    /// Copies a full head to its own key. All nodes write the same value there, so late copies do no harm.
    async fn archive_if_full(&self, head: &Segment) -> Result<(), KvError> {
        if !head.is_full() {
            return Ok(());
        }
        self.kv
            .write(&segment_key(head.number), head.to_value())
            .await
    }

    fn database(&self) -> MutexGuard<'_, Database> {
        // Only one thread runs a node. The mutex makes the futures `Send`.
        self.database.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
