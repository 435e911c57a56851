//! A counter over an engine, by any mechanism.

use std::time::Duration;

use quipu_node::{Kv, KvError, Rng};
use tokio::time::Instant;

use crate::backoff::Backoff;
use crate::codec;
use crate::lease::before_change;
use crate::mechanism::{EngineClient, Mechanism, Own};

/// One writer's view of a counter.
///
/// An addition that conflicts did not happen and is retried. An addition with an unknown outcome is never retried.
///
/// With [`Mechanism::KeyPerWriter`], the addition after an unknown one first reads the writer's key. The write to
/// that key is unconditional, so an old one that arrives late, for example after its deadline, could undo newer
/// ones. A compare-and-swap would prevent this, at one more round trip on engines that compare only revisions.
#[derive(Clone, Debug)]
pub struct Counter {
    key: String,
    mechanism: Mechanism,
    writer: usize,
    rng: Rng,
    /// With [`Mechanism::KeyPerWriter`], the value of this writer's key. `None` until it is read, and after a write
    /// with an unknown outcome.
    total: Option<i64>,
    retry_timeout: Duration,
}

/// The result of an addition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Added {
    /// The number of conflicts with other writers before the success.
    pub retries: u32,
}

/// The default time during which conflicts are retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

impl Counter {
    /// Creates a view of the counter under `key` for writer number `writer`. Two writers with the same number may
    /// lose counts. `seed` determines the backoff pauses.
    pub fn new(key: impl Into<String>, mechanism: Mechanism, writer: usize, seed: u64) -> Self {
        Self {
            key: key.into(),
            mechanism,
            writer,
            rng: Rng::new(seed),
            total: None,
            retry_timeout: RETRY_TIMEOUT,
        }
    }

    /// Changes the time during which conflicts are retried.
    pub const fn with_retry_timeout(mut self, retry_timeout: Duration) -> Self {
        self.retry_timeout = retry_timeout;
        self
    }

    /// Adds `delta`, and retries after conflicts until the retry timeout. After a definite error it was not added;
    /// after any other error the outcome is unknown.
    pub async fn add<E: EngineClient>(&mut self, engine: &E, delta: i64) -> Result<Added, KvError> {
        let give_up_at = Instant::now() + self.retry_timeout;
        let mut rng = self.rng.fork();
        let mut backoff = Backoff::new(&mut rng);
        let mut retries = 0;

        loop {
            let pause = match self.try_add(engine, delta).await {
                Ok(()) => return Ok(Added { retries }),
                Err(error) if !is_conflict(&error) => return Err(error),
                Err(_) if self.uses_backoff() => backoff.next(),
                Err(_) => Duration::ZERO,
            };
            if Instant::now() + pause >= give_up_at {
                return Err(KvError::Refused(
                    format!("timed out because of conflicts (retries: {retries})").into(),
                ));
            }
            retries += 1;
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// Reads the count. With [`Mechanism::KeyPerWriter`], it is the sum of the keys of the writers `0..writers`.
    pub async fn read<E: Kv>(&self, engine: &E, writers: usize) -> Result<i128, KvError> {
        if self.mechanism != Mechanism::KeyPerWriter {
            return engine.read_int_or(&self.key, 0).await.map(i128::from);
        }
        let mut sum = 0;
        for writer in 0..writers {
            sum += i128::from(engine.read_int_or(&self.own_key(writer), 0).await?);
        }
        Ok(sum)
    }

    /// Makes one attempt to add `delta`.
    async fn try_add<E: EngineClient>(&mut self, engine: &E, delta: i64) -> Result<(), KvError> {
        match self.mechanism {
            Mechanism::ReadModifyWrite => {
                let (sum, _) = self.read_sum(engine).await?;
                engine
                    .write(&self.key, codec::sum(sum, delta)?.into())
                    .await
            }
            Mechanism::Swap | Mechanism::SwapWithBackoff => {
                let (sum, is_new) = self.read_sum(engine).await?;
                let from = sum.into();
                let to = codec::sum(sum, delta)?.into();
                engine.compare_and_swap(&self.key, from, to, is_new).await
            }
            Mechanism::KeyPerWriter => self.add_to_own_key(engine, delta).await,
            Mechanism::Own(own) => engine.try_add(own, &self.key, delta).await,
        }
    }

    /// Reads the sum. Returns it with true if the key is missing, in which case the sum is 0.
    async fn read_sum<E: Kv>(&self, engine: &E) -> Result<(i64, bool), KvError> {
        match engine.read_int(&self.key).await {
            Ok(sum) => Ok((sum, false)),
            Err(KvError::KeyDoesNotExist) => Ok((0, true)),
            Err(error) => Err(before_change(error)),
        }
    }

    async fn add_to_own_key<E: Kv>(&mut self, engine: &E, delta: i64) -> Result<(), KvError> {
        let key = self.own_key(self.writer);
        let total = match self.total {
            Some(total) => total,
            None => engine.read_int_or(&key, 0).await.map_err(before_change)?,
        };
        let increased = codec::sum(total, delta)?;

        // Forget the total first: if this future is dropped before the reply, either value may be stored.
        self.total = None;
        let written = engine.write(&key, increased.into()).await;
        self.total = match &written {
            Ok(()) => Some(increased),
            Err(error) if error.is_definite() => Some(total),
            Err(_) => None,
        };
        written
    }

    fn own_key(&self, writer: usize) -> String {
        format!("{}-{writer}", self.key)
    }

    const fn uses_backoff(&self) -> bool {
        matches!(
            self.mechanism,
            Mechanism::SwapWithBackoff | Mechanism::Own(Own::Optimistic | Own::Lease)
        )
    }
}

/// True if another writer won a race, so that the addition can be retried. A swap that finds no key counts too.
const fn is_conflict(error: &KvError) -> bool {
    matches!(
        error,
        KvError::PreconditionFailed | KvError::KeyDoesNotExist
    )
}
