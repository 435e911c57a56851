//! Addition under a lease, for every engine that has leases.

use std::sync::{Mutex, PoisonError};

use quipu_node::{KvError, Rng};

use crate::backoff::Backoff;
use crate::codec;
use crate::deadline::Deadline;
use crate::mechanism::EngineClient;

/// A fencing token. It grows with each holder of a lease, so that requests of earlier holders are refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Token(pub(crate) u64);

/// Waits for the lease of `key`, adds under it, and releases it. Takes four round trips without contention.
///
/// It waits by polling with backoff until the deadline, so waiters are not served in order.
pub(crate) async fn add<E: EngineClient>(
    engine: &E,
    deadline: Deadline,
    rng: &Mutex<Rng>,
    key: &str,
    delta: i64,
) -> Result<(), KvError> {
    let mut rng = rng.lock().unwrap_or_else(PoisonError::into_inner).fork();
    let token = deadline
        .before_sending(wait_for_lease(engine, deadline, &mut rng, key))
        .await?;

    let changed = match deadline
        .before_sending(read_plus_delta(engine, key, delta))
        .await
    {
        Ok(sum) => {
            deadline
                .while_sending(engine.write_fenced(key, token, sum.into()))
                .await
        }
        Err(error) => Err(error),
    };

    // A failed release is ignored: the lease expires by itself, and only the result of the write matters.
    let _ = deadline.while_sending(engine.release(key, token)).await;
    changed
}

async fn wait_for_lease<E: EngineClient>(
    engine: &E,
    deadline: Deadline,
    rng: &mut Rng,
    key: &str,
) -> Result<Token, KvError> {
    let mut backoff = Backoff::new(rng);
    loop {
        if let Some(token) = engine.acquire(key).await.map_err(before_change)? {
            return Ok(token);
        }
        let pause = backoff.next();
        if !deadline.allows(pause) {
            return Err(KvError::Refused(
                "timed out while other clients held the lease".into(),
            ));
        }
        tokio::time::sleep(pause).await;
    }
}

/// Reads the integer under `key`, or 0 if it is missing, and returns it plus `delta`. Writes nothing.
async fn read_plus_delta<E: EngineClient>(
    engine: &E,
    key: &str,
    delta: i64,
) -> Result<i64, KvError> {
    match engine.read_int(key).await {
        Ok(sum) => codec::sum(sum, delta),
        Err(KvError::KeyDoesNotExist) => Ok(delta),
        Err(error) => Err(before_change(error)),
    }
}

/// Makes an error definite, for a step that precedes the change. Even if that step's outcome is unknown, the change
/// was never sent.
pub(crate) fn before_change(error: KvError) -> KvError {
    if error.is_definite() {
        error
    } else {
        KvError::Refused(format!("before the change: {error}").into())
    }
}
