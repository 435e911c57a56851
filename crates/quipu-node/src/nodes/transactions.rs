//! `lin-txn` and `stale-txn`: transactions over lists and registers. One key of a store holds all of them, and a
//! transaction that writes swaps its value for a new one.
//!
//! In the linearizable store, transactions are strictly serializable. In the sequentially consistent one, they are
//! serializable: a transaction that only reads may see an old state.
//!
//! The price is contention. Of several concurrent writing transactions, one succeeds and the others retry, so
//! throughput is limited to what the store can commit one at a time.
//!
//! A network that delivers an RPC twice breaks both guarantees. If the rejection of the second copy arrives before the
//! answer to the first, the transaction is executed again.

use super::failure::{Failure, read_with_retries};
use super::per_request::{Call, PerRequest};
use super::settings::Settings;
use crate::{
    ErrorKind, Kv, KvError, MicroKind, MicroOperation, Node, Reply, Request, Service, Value,
};

const KEY: &str = "database";

/// Creates a node that keeps all lists and registers under one key of `service`.
pub fn transactions(settings: &Settings, service: Service) -> impl Node + use<> {
    let settings = settings.clone();
    PerRequest::new(move |call: Call, request| {
        let kv = settings.client(service, &call);
        let attempts = settings.attempts;
        async move {
            match request {
                Request::Transact(operations) => transact(&kv, &operations, attempts)
                    .await
                    .unwrap_or_else(Reply::from),
                other => Reply::not_served(&other),
            }
        }
    })
}

/// Reads the database, executes the operations on it, and swaps the result in if they include a write. Retries after a
/// conflict, but not after a timeout of the swap.
async fn transact<K: Kv>(
    kv: &K,
    operations: &[MicroOperation],
    attempts: u32,
) -> Result<Reply, Failure> {
    for _ in 0..attempts {
        let before = read_with_retries(kv, KEY, attempts)
            .await
            .map_err(Failure::before_change)?;
        let before = before.unwrap_or(Value::Null);

        let mut database = Database::from_value(&before);
        let results = operations
            .iter()
            .map(|operation| database.execute(operation))
            .collect();

        let is_read_only = operations
            .iter()
            .all(|operation| operation.kind == MicroKind::Read);
        if is_read_only {
            return Ok(Reply::Transacted(results));
        }

        let after = database.into_value();
        match kv.compare_and_swap(KEY, before, after, true).await {
            Ok(()) => return Ok(Reply::Transacted(results)),
            Err(KvError::PreconditionFailed | KvError::KeyDoesNotExist) => {}
            Err(error) => return Err(Failure::of_change(error)),
        }
    }

    Ok(Reply::error(
        ErrorKind::TransactionConflict,
        "other transactions were always faster",
    ))
}

/// All lists and registers: pairs of key and value in the order of the keys, which can be of any type. In the store, they
/// are one list. A transaction replaces the pairs that it changes and shares the others with earlier versions.
struct Database(Vec<Value>);

impl Database {
    fn from_value(value: &Value) -> Self {
        Self(value.as_list().unwrap_or_default().to_vec())
    }

    fn into_value(self) -> Value {
        Value::List(self.0.into())
    }

    /// The value under a key.
    fn get(&self, key: &Value) -> Option<&Value> {
        let index = self.index_of(key).ok()?;
        self.0[index].as_list()?.last()
    }

    fn insert(&mut self, key: Value, value: Value) {
        let found = self.index_of(&key);
        let pair = Value::List([key, value].into());
        match found {
            Ok(index) => self.0[index] = pair,
            Err(index) => self.0.insert(index, pair),
        }
    }

    /// Searches for a key. Returns its index or, as the error, the index at which to insert it.
    fn index_of(&self, key: &Value) -> Result<usize, usize> {
        self.0
            .binary_search_by(|pair| pair.as_list().and_then(<[Value]>::first).cmp(&Some(key)))
    }

    /// Executes an operation, and returns it with its result.
    fn execute(&mut self, operation: &MicroOperation) -> MicroOperation {
        let MicroOperation { kind, key, value } = operation.clone();
        let current = self.get(&key);
        match kind {
            MicroKind::Read => {
                let value = current.cloned().unwrap_or(Value::Null);
                return MicroOperation { kind, key, value };
            }
            MicroKind::Write => self.insert(key, value),
            MicroKind::Append => {
                let elements = current
                    .and_then(Value::as_list)
                    .into_iter()
                    .flatten()
                    .cloned();
                let longer = Value::List(elements.chain([value]).collect());
                self.insert(key, longer);
            }
        }
        operation.clone()
    }
}
