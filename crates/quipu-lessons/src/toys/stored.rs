//! A counter in the linearizable store, with four ways to add. Its reads are never stale, so only an add can be wrong.

use std::time::Duration;

use quipu_node::nodes::{Call, PerRequest};
use quipu_node::{Clock, Kv, KvClient, KvError, Node, Reply, Request, Service, Value};

const SUM: &str = "sum";
const LOCK: &str = "lock";
const FREE: i64 = 0;
const TAKEN: i64 = 1;
const TIMEOUT: Duration = Duration::from_secs(1);

/// A way to add to the stored sum.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Add {
    /// Reads the sum, and writes the new one. Wrong: another add can come in between.
    ByWrite,
    /// Repeats a compare-and-swap until it succeeds.
    BySwap,
    /// Holds a lock that it takes by a read and a write. Wrong: two nodes can both find it free.
    UnderWrittenLock,
    /// Holds a lock that it takes by compare-and-swap.
    UnderSwappedLock,
}

/// Creates the counter.
pub(crate) fn stored_counter(method: Add) -> impl Node {
    PerRequest::new(move |call: Call, request| async move {
        let kv = KvClient::new(call.line.clone(), Service::LinKv, TIMEOUT).until(call.deadline);
        let reply = match request {
            Request::Add(delta) => add(&kv, &call.line, method, delta)
                .await
                .map(|()| Reply::AddOk),
            Request::Read => kv
                .read_int_or(SUM, 0)
                .await
                .map(|sum| Reply::Counter(sum.into())),
            other => Ok(Reply::not_served_by_counter(&other)),
        };
        reply.unwrap_or_else(Reply::from)
    })
}

async fn add(kv: &impl Kv, clock: &impl Clock, method: Add, delta: i64) -> Result<(), KvError> {
    match method {
        Add::ByWrite => return read_and_write(kv, delta).await,
        Add::BySwap => loop {
            let sum = kv.read_int_or(SUM, 0).await?;
            if swap(kv, SUM, sum, sum + delta).await? {
                return Ok(());
            }
        },
        Add::UnderWrittenLock => {
            while kv.read_int_or(LOCK, FREE).await? != FREE {
                back_off(clock).await;
            }
            kv.write(LOCK, TAKEN.into()).await?;
        }
        Add::UnderSwappedLock => {
            while !swap(kv, LOCK, FREE, TAKEN).await? {
                back_off(clock).await;
            }
        }
    }

    read_and_write(kv, delta).await?;
    kv.write(LOCK, FREE.into()).await
}

async fn read_and_write(kv: &impl Kv, delta: i64) -> Result<(), KvError> {
    let sum = kv.read_int_or(SUM, 0).await?;
    kv.write(SUM, Value::from(sum + delta)).await
}

/// Returns false if the store refuses the swap. A missing key is created.
async fn swap(kv: &impl Kv, key: &str, from: i64, to: i64) -> Result<bool, KvError> {
    match kv.compare_and_swap(key, from.into(), to.into(), true).await {
        Ok(()) => Ok(true),
        Err(KvError::PreconditionFailed) => Ok(false),
        Err(error) => Err(error),
    }
}

async fn back_off(clock: &impl Clock) {
    let millis = 2 + clock.random_below(8);
    clock.pause(Duration::from_millis(millis)).await;
}
