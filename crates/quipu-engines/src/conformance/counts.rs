//! Checks that the count is exact with every mechanism that guarantees it, and never too high with the others.

use std::sync::Arc;

use super::{EngineUnderTest, GENEROUS_DEADLINE, Keys, Violation, ensure, unexpected};
use crate::counter::Counter;
use crate::mechanism::{EngineClient, Mechanism};

const WRITERS: usize = 4;
const ADDS: i64 = 25;

pub(super) async fn check<S: EngineUnderTest>(subject: &S, keys: &Keys) -> Result<(), Violation> {
    let mut engines = Vec::new();
    for _ in 0..WRITERS {
        engines.push(Arc::new(
            subject
                .connect(GENEROUS_DEADLINE)
                .await
                .map_err(unexpected("connect"))?,
        ));
    }

    for mechanism in Mechanism::all(engines[0].own_mechanisms()) {
        let key = keys.key(mechanism);
        let expected = i128::from(ADDS) * WRITERS as i128;
        add_concurrently(&engines, &key, mechanism).await?;

        let counter = Counter::new(key, mechanism, 0, 0);
        let count = counter
            .read(&*engines[0], WRITERS)
            .await
            .map_err(unexpected("read"))?;
        let holds = if mechanism.keeps_count() {
            count == expected
        } else {
            (1..=expected).contains(&count)
        };
        ensure(holds, || {
            format!("{mechanism}: {expected} were added, the count is {count}")
        })?;
    }
    Ok(())
}

/// Runs one writer on each client, which adds 1 to the counter [`ADDS`] times.
async fn add_concurrently<E: EngineClient>(
    engines: &[Arc<E>],
    key: &str,
    mechanism: Mechanism,
) -> Result<(), Violation> {
    let mut writers = tokio::task::JoinSet::new();
    for (writer, engine) in engines.iter().enumerate() {
        let engine = engine.clone();
        let mut counter = Counter::new(key, mechanism, writer, writer as u64)
            .with_retry_timeout(GENEROUS_DEADLINE);
        writers.spawn(async move {
            for _ in 0..ADDS {
                counter.add(&*engine, 1).await?;
            }
            Ok(())
        });
    }

    while let Some(ended) = writers.join_next().await {
        ended
            .map_err(Violation::aborted)?
            .map_err(unexpected(mechanism.name()))?;
    }
    Ok(())
}
