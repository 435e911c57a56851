//! The operations that a node carries out while it holds the lock.

use crate::nodes::counters::batch::Batch;
use crate::nodes::failure::{Failure, read_int_with_retries, read_with_retries};
use crate::{Kv, KvError, Oracle, Value};

const KEY: &str = "counter";

/// A batch that is carried out under the lock. Both methods return the sum.
pub(super) struct Work<'a, K> {
    pub(super) kv: &'a K,
    pub(super) batch: &'a mut Batch,
    pub(super) attempts: u32,
}

impl<K: Kv> Work<'_, K> {
    /// Reads the sum and, if the batch has adds, overwrites it. The write uses `kv_with_grace`, a client that may send
    /// requests after the deadline.
    pub(super) async fn run_unfenced(&mut self, kv_with_grace: &K) -> Result<i64, Failure> {
        let sum = read_int_with_retries(self.kv, KEY, self.attempts)
            .await
            .map_err(Failure::before_change)?;
        if self.batch.adds.is_empty() {
            return Ok(sum);
        }

        let new_sum = self.batch.apply(sum, false);
        kv_with_grace
            .write(KEY, new_sum.into())
            .await
            .map_err(Failure::of_change)?;
        Ok(new_sum)
    }

    /// Draws a fencing token, reads the *data record* (the value `{value, token}` of the key), and swaps it for one
    /// with the new sum and this token. A batch without adds only reads. Fails if the record has a newer token.
    pub(super) async fn run_fenced<O: Oracle>(&mut self, oracle: &O) -> Result<i64, Failure> {
        let token = self
            .draw_token(oracle)
            .await
            .map_err(Failure::before_change)?;

        // True once a swap was sent whose outcome is unknown.
        let mut indeterminate = false;
        // True if the last swap was rejected. The rejection may be that of a duplicate whose original succeeded.
        let mut was_rejected = false;
        let mut last_error = KvError::Refused("no attempt was allowed".into());

        for _ in 0..self.attempts {
            let to_failure = |error| Failure::new(error, indeterminate || was_rejected);
            let stored = read_with_retries(self.kv, KEY, self.attempts)
                .await
                .map_err(to_failure)?;
            let (sum, stored_token) = parse(stored.as_ref()).map_err(to_failure)?;

            // The record carries this token if an earlier swap succeeded. A batch of reads needs no swap.
            if stored_token == Some(token)
                || (stored_token <= Some(token) && self.batch.adds.is_empty())
            {
                return Ok(sum);
            }
            if stored_token > Some(token) {
                return Err(to_failure(KvError::Refused(
                    "the lock was broken and a newer holder has written".into(),
                )));
            }

            let new_sum = self.batch.apply(sum, indeterminate);
            let next = Value::map([("value", Value::from(new_sum)), ("token", token.into())]);
            let create = stored.is_none();
            let swapped = self
                .kv
                .compare_and_swap(KEY, stored.unwrap_or(Value::Null), next, create)
                .await;

            match swapped {
                Ok(()) => return Ok(new_sum),
                Err(error @ KvError::Refused(_)) => {
                    return Err(Failure::new(error, indeterminate));
                }
                Err(error) => {
                    was_rejected = error.is_definite();
                    indeterminate |= !was_rejected;
                    last_error = error;
                }
            }
        }

        Err(Failure::new(last_error, indeterminate || was_rejected))
    }

    /// Draws a fencing token. Retries after a timeout, because a skipped token does no harm.
    async fn draw_token<O: Oracle>(&self, oracle: &O) -> Result<u64, KvError> {
        let mut last_error = KvError::Refused("no attempt was allowed".into());
        for _ in 0..self.attempts {
            match oracle.timestamp().await {
                Err(error @ KvError::Unknown(_)) => last_error = error,
                other => return other,
            }
        }
        Err(last_error)
    }
}

/// Parses a data record into its sum and its token. A missing record has the sum 0 and no token, which is older than
/// any token.
fn parse(record: Option<&Value>) -> Result<(i64, Option<u64>), KvError> {
    let Some(record) = record else {
        return Ok((0, None));
    };
    let sum = record
        .get("value")
        .and_then(Value::as_int)
        .and_then(|sum| i64::try_from(sum).ok());
    let token = record
        .get("token")
        .and_then(Value::as_int)
        .and_then(|token| u64::try_from(token).ok());

    match (sum, token) {
        (Some(sum), Some(token)) => Ok((sum, Some(token))),
        _ => Err(KvError::Malformed(
            format!("`{KEY}` holds {record}, not {{value, token}}").into(),
        )),
    }
}
