//! `cas`: a counter in one key. An add reads the sum and swaps it for the increased one, and retries until the swap
//! succeeds.
//!
//! No update is lost. A stale read before the swap is harmless, because the swap is then refused. But plain reads may
//! return old states of the store, and an idle node is never moved to a newer one. About two thirds of default tests end
//! with a stale final read. [`Fence`](super::Fence) has the usual attempts to avoid that.
//!
//! If the answer to a swap is lost, the outcome is unknown, and the client receives an indefinite error. With
//! [`Settings::blind_retry`], the node retries instead, and counts an add twice if the first swap succeeded. One lost
//! message in a thousand then spoils nearly half of the tests.
//!
//! If the network delivers a swap twice, even the careful loop counts twice. When the rejection of the second copy
//! arrives before the answer to the first, it looks like any other rejection, and a plain sum contains nothing to tell
//! them apart.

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

/// Reads the sum and swaps it for the increased one, until a swap succeeds or the attempts run out.
async fn add<K: Kv>(kv: &K, delta: i64, attempts: u32, blind_retry: bool) -> Result<(), Failure> {
    // With blind retry: true after the answer to a swap was lost, so the add may have been made.
    let mut unsettled = false;
    let mut last_error = KvError::PreconditionFailed;

    for _ in 0..attempts {
        let sum = read_int_with_retries(kv, KEY, attempts).await;
        let sum = sum.map_err(|error| Failure::after(error, unsettled))?;
        let Some(increased) = sum.checked_add(delta) else {
            return Err(if unsettled {
                Failure::Unknown("overflow".into())
            } else {
                Failure::Overflow
            });
        };

        let swapped = kv
            .compare_and_swap(KEY, sum.into(), increased.into(), true)
            .await;
        match swapped {
            Ok(()) => return Ok(()),
            // Another add came first, or the read was stale.
            Err(error @ (KvError::PreconditionFailed | KvError::KeyDoesNotExist)) => {
                last_error = error;
            }
            Err(error @ (KvError::Unknown(_) | KvError::Malformed(_))) if blind_retry => {
                unsettled = true;
                last_error = error;
            }
            Err(error) => {
                let unsettled = unsettled || !error.is_definite();
                return Err(Failure::after(error, unsettled));
            }
        }
    }

    Err(Failure::after(last_error, unsettled))
}
