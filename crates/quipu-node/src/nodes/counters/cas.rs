//! `cas`: a counter in one key. An add reads the sum, writes the new sum by compare-and-swap (a *swap*), and retries
//! until the swap succeeds.
//!
//! No update is lost. A stale read before the swap is harmless, because the swap then fails. But a client's read may
//! return a stale value, and the store need never show a newer one to a node that only reads. About two thirds of
//! Maelstrom's default tests end with a stale final read. [`Fence`](super::Fence) lists the usual attempts to avoid
//! that.
//!
//! If the answer to a swap is lost, the outcome is unknown, and the client receives an indefinite error. With
//! [`Settings::blind_retry`], the node retries instead, and counts an add twice if the first swap succeeded. Losing one
//! message in a thousand then makes nearly half of the tests fail.
//!
//! If the network delivers a swap twice, an add can count twice even without blind retry. The first copy succeeds and
//! the second is rejected. If the rejection arrives first, the node retries, because a plain sum does not show whose
//! add it contains.

use super::lossy::read_fenced;
use crate::nodes::failure::{Failure, read_int_with_retries};
use crate::nodes::per_request::{Call, PerRequest};
use crate::nodes::settings::Settings;
use crate::{Kv, KvError, Node, Reply, Request, Service};

const KEY: &str = "counter";

/// Creates the compare-and-swap counter.
pub fn cas(settings: &Settings) -> impl Node + use<> {
    let settings = settings.clone();
    PerRequest::new(move |call: Call, request| {
        let settings = settings.clone();
        async move {
            let kv = settings.client(Service::SeqKv, &call);
            match request {
                Request::Add(delta) => {
                    match add(&kv, delta, settings.attempts, settings.blind_retry).await {
                        Ok(()) => Reply::AddOk,
                        Err(failure) => failure.into(),
                    }
                }
                Request::Read => {
                    match read_fenced(&kv, &call.line, &call.identity, &settings).await {
                        Ok(sum) => Reply::Counter(sum.into()),
                        Err(failure) => failure.into(),
                    }
                }
                other => Reply::not_served_by_counter(&other),
            }
        }
    })
}

/// Reads the sum and swaps it for the sum plus `delta`, until a swap succeeds or the attempts run out.
async fn add<K: Kv>(kv: &K, delta: i64, attempts: u32, blind_retry: bool) -> Result<(), Failure> {
    // With blind retry: true once the answer to a swap was lost, so the add may already have taken effect.
    let mut indeterminate = false;
    let mut last_error = KvError::PreconditionFailed;

    for _ in 0..attempts {
        let sum = read_int_with_retries(kv, KEY, attempts).await;
        let sum = sum.map_err(|error| Failure::new(error, indeterminate))?;
        let Some(new_sum) = sum.checked_add(delta) else {
            return Err(if indeterminate {
                Failure::Unknown("overflow".into())
            } else {
                Failure::Overflow
            });
        };

        let swapped = kv
            .compare_and_swap(KEY, sum.into(), new_sum.into(), true)
            .await;
        match swapped {
            Ok(()) => return Ok(()),
            // Another add came first, or the read was stale.
            Err(error @ (KvError::PreconditionFailed | KvError::KeyDoesNotExist)) => {
                last_error = error;
            }
            Err(error @ (KvError::Unknown(_) | KvError::Malformed(_))) if blind_retry => {
                indeterminate = true;
                last_error = error;
            }
            Err(error) => {
                let indeterminate = indeterminate || !error.is_definite();
                return Err(Failure::new(error, indeterminate));
            }
        }
    }

    Err(Failure::new(last_error, indeterminate))
}
