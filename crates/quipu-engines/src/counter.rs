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
/// An addition that conflicts did not happen and is tried again. An addition with an unknown outcome is never tried
/// again. With [`Mechanism::KeyPerWriter`], the next addition then reads the writer's key first. That write is
/// unconditional: if an old one arrives late, for example after a deadline, it could undo newer ones. A swap of the
/// own key would prevent this, at one more round trip on engines that compare only revisions.
#[derive(Clone, Debug)]
pub struct Counter {
    key: String,
    mechanism: Mechanism,
    writer: usize,
    rng: Rng,
    /// The total of this writer, if it has its own key and knows the value.
    total: Option<i64>,
    retry_timeout: Duration,
}

/// The result of an addition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Added {
    /// The number of conflicts with other writers before the success.
    pub retries: u32,
}

/// The time during which conflicts are retried.
const RETRY_TIMEOUT: Duration = Duration::from_secs(5);

impl Counter {
    /// The counter under `key`, for writer number `writer`. Two writers with the same number may lose counts. Pauses
    /// are drawn from `seed`.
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

    /// Adds `delta`. After a definite error it was not added; after any other error the outcome is unknown.
    pub async fn add<E: EngineClient>(&mut self, engine: &E, delta: i64) -> Result<Added, KvError> {
        let give_up_at = Instant::now() + self.retry_timeout;
        let mut rng = self.rng.fork();
        let mut backoff = Backoff::new(&mut rng);
        let mut retries = 0;

        loop {
            let pause = match self.attempt(engine, delta).await {
                Ok(()) => return Ok(Added { retries }),
                Err(error) if !is_conflict(&error) => return Err(error),
                Err(_) if self.pauses() => backoff.next(),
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

    /// The sum over the given number of writers.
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

    async fn attempt<E: EngineClient>(&mut self, engine: &E, delta: i64) -> Result<(), KvError> {
        match self.mechanism {
            Mechanism::ReadModifyWrite => {
                let (sum, _) = self.sum(engine).await?;
                engine
                    .write(&self.key, codec::sum(sum, delta)?.into())
                    .await
            }
            Mechanism::Swap | Mechanism::SwapWithBackoff => {
                let (sum, is_new) = self.sum(engine).await?;
                let from = sum.into();
                let to = codec::sum(sum, delta)?.into();
                engine.compare_and_swap(&self.key, from, to, is_new).await
            }
            Mechanism::KeyPerWriter => self.write_own(engine, delta).await,
            Mechanism::Own(own) => engine.attempt(own, &self.key, delta).await,
        }
    }

    /// Reads the sum. Returns it with true if the key is missing, in which case the sum is 0.
    async fn sum<E: Kv>(&self, engine: &E) -> Result<(i64, bool), KvError> {
        match engine.read_int(&self.key).await {
            Ok(sum) => Ok((sum, false)),
            Err(KvError::KeyDoesNotExist) => Ok((0, true)),
            Err(error) => Err(before_change(error)),
        }
    }

    async fn write_own<E: Kv>(&mut self, engine: &E, delta: i64) -> Result<(), KvError> {
        let key = self.own_key(self.writer);
        let total = match self.total {
            Some(total) => total,
            None => engine.read_int_or(&key, 0).await.map_err(before_change)?,
        };
        let increased = codec::sum(total, delta)?;

        // Until an answer arrives, either value may be stored.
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

    const fn pauses(&self) -> bool {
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
