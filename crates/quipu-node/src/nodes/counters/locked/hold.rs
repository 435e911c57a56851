//! Acquiring and releasing the lock.
//!
//! A *record* here is a value under the lock's key in `seq-kv`. To *break* the lock is to replace its holder's record.

use std::sync::Arc;
use std::time::Duration;

use crate::nodes::failure::Failure;
use crate::{Clock, Kv, KvError, Time, Value};

const KEY: &str = "lock";
const FREE: &str = "free";

/// The mean of the first back-off. It doubles each time, up to [`MAX_BACKOFF`].
const INITIAL_BACKOFF: Duration = Duration::from_millis(2);
const MAX_BACKOFF: Duration = Duration::from_millis(100);

/// The value under the lock's key while the lock is held.
pub(super) struct LockRecord {
    value: Value,
    holder: Arc<str>,
}

impl LockRecord {
    /// Creates a record of `holder`. The nonce must never have been used before.
    pub(super) fn new(holder: Arc<str>, nonce: &str) -> Self {
        let fields = [
            ("holder", Value::Text(Arc::clone(&holder))),
            ("nonce", nonce.into()),
        ];
        Self {
            value: Value::map(fields),
            holder,
        }
    }
}

/// The loop that acquires the lock.
pub(super) struct Acquire<'a, K, C> {
    pub(super) kv: &'a K,
    pub(super) clock: &'a C,
    pub(super) lease: Duration,
    pub(super) give_up_at: Time,
}

impl<K: Kv, C: Clock> Acquire<'_, K, C> {
    /// Acquires the lock by storing `record`, and returns the record. Retries until the deadline.
    pub(super) async fn run(self, record: LockRecord) -> Result<LockRecord, Failure> {
        let free = Value::from(FREE);
        let mut from = free.clone();
        // The lock record of another node that was last read, and the time at which it was first seen.
        let mut watched: Option<(Value, Time)> = None;
        let mut mean = INITIAL_BACKOFF;

        for attempt in 0_u64.. {
            // The first retry is immediate; later ones back off.
            if attempt > 1 {
                self.back_off(&mut mean).await?;
            }

            let create = from == free;
            let swapped = self
                .kv
                .compare_and_swap(KEY, from, record.value.clone(), create)
                .await;
            match swapped {
                Ok(()) => return Ok(record),
                Err(error @ KvError::Refused(_)) => return Err(Failure::before_change(error)),
                // The key had another value, or the answer was lost. The read below tells which.
                Err(_) => {}
            }

            // Poll the lock until it is ours, free, or may be broken. The next swap starts from that value.
            from = loop {
                match self.kv.read(KEY).await {
                    Ok(stored) if stored == record.value => return Ok(record),
                    Ok(stored)
                        if stored == free || self.may_break(&record, &stored, &mut watched) =>
                    {
                        break stored;
                    }
                    Ok(_) | Err(KvError::Unknown(_)) => self.back_off(&mut mean).await?,
                    Err(KvError::KeyDoesNotExist) => break free.clone(),
                    Err(error) => return Err(Failure::before_change(error)),
                }
            };
        }
        Err(Failure::NotDone("all attempts failed".into()))
    }

    /// Returns true if the lock may be broken: its record is left over from this node, or has not changed for the
    /// duration of a lease. Updates `watched` when it sees a new record of another node.
    fn may_break(
        &self,
        record: &LockRecord,
        stored: &Value,
        watched: &mut Option<(Value, Time)>,
    ) -> bool {
        if stored.get("holder").and_then(Value::as_text) == Some(&record.holder) {
            return true;
        }

        match watched {
            Some((value, since)) if value == stored => self.clock.now().since(*since) >= self.lease,
            _ => {
                *watched = Some((stored.clone(), self.clock.now()));
                false
            }
        }
    }

    /// Pauses for a random time with the mean `mean`, and doubles `mean`. If the pause would pass the deadline, waits
    /// until the deadline and fails.
    async fn back_off(&self, mean: &mut Duration) -> Result<(), Failure> {
        let bound = u64::try_from(mean.as_nanos().saturating_mul(2)).unwrap_or(u64::MAX);
        let delay = Duration::from_nanos(1 + self.clock.random_below(bound));
        *mean = (*mean * 2).min(MAX_BACKOFF);

        if self.clock.now() + delay >= self.give_up_at {
            let remaining = self.give_up_at.since(self.clock.now());
            self.clock.pause(remaining).await;
            return Err(Failure::NotDone(
                "other nodes held the lock until the deadline".into(),
            ));
        }

        self.clock.pause(delay).await;
        Ok(())
    }
}

/// Releases the lock, with at most two attempts. If both fail, the lock stays held until this node acquires it again or
/// its lease expires.
pub(super) async fn release<K: Kv>(kv: &K, record: LockRecord) {
    for _ in 0..2 {
        let released = kv
            .compare_and_swap(KEY, record.value.clone(), FREE.into(), false)
            .await;
        if !matches!(released, Err(KvError::Unknown(_) | KvError::Malformed(_))) {
            return;
        }
    }
}
