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
/// Waiting means asking again after a pause. It is not fair, and the deadline limits it.
pub(crate) async fn add<E: EngineClient>(
    engine: &E,
    deadline: Deadline,
    rng: &Mutex<Rng>,
    key: &str,
    delta: i64,
) -> Result<(), KvError> {
    let mut rng = rng.lock().unwrap_or_else(PoisonError::into_inner).fork();
    let token = deadline
        .unsent(wait(engine, deadline, &mut rng, key))
        .await?;

    let changed = match deadline.unsent(increased(engine, key, delta)).await {
        Ok(sum) => {
            deadline
                .sent(engine.write_fenced(key, token, sum.into()))
                .await
        }
        Err(error) => Err(error),
    };

    // A failed release is ignored: the lease expires by itself, and only the result of the write matters.
    let _ = deadline.sent(engine.release(key, token)).await;
    changed
}

async fn wait<E: EngineClient>(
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

async fn increased<E: EngineClient>(engine: &E, key: &str, delta: i64) -> Result<i64, KvError> {
    match engine.read_int(key).await {
        Ok(sum) => codec::sum(sum, delta),
        Err(KvError::KeyDoesNotExist) => Ok(delta),
        Err(error) => Err(before_change(error)),
    }
}

/// Converts an error of a preparation step: the change did not happen.
pub(crate) fn before_change(error: KvError) -> KvError {
    if error.is_definite() {
        error
    } else {
        KvError::Refused(format!("before the change: {error}").into())
    }
}
