//! `lossy`: one key; an add reads the sum and writes it back increased.
//!
//! This is the naive counter, and shows the lost update. If two adds read the same sum, the second write overwrites the
//! first: every run of Maelstrom's default test loses hundreds of adds. The bug is left in on purpose. A read fence
//! does not fix it: all nodes then read the same wrong sum.

use crate::nodes::failure::{Failure, int_of, read_int_with_retries};
use crate::nodes::per_request::{Call, PerRequest};
use crate::nodes::settings::Settings;
use crate::{Clock, Identity, Kv, Node, Reply, Request, Service};

const KEY: &str = "counter";

/// Creates the lossy counter.
pub fn lossy(settings: &Settings) -> impl Node + use<> {
    let settings = settings.clone();
    PerRequest::new(move |call: Call, request| {
        let settings = settings.clone();
        async move {
            let kv = settings.client(Service::SeqKv, &call);
            match request {
                Request::Add(delta) => match add(&kv, delta, settings.attempts).await {
                    Ok(()) => Reply::AddOk,
                    Err(failure) => failure.into(),
                },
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

async fn add<K: Kv>(kv: &K, delta: i64, attempts: u32) -> Result<(), Failure> {
    let sum = read_int_with_retries(kv, KEY, attempts)
        .await
        .map_err(Failure::before_change)?;
    let new_sum = sum.checked_add(delta).ok_or(Failure::Overflow)?;

    // The bug: this write overwrites every add that was made since the read.
    kv.write(KEY, new_sum.into())
        .await
        .map_err(Failure::of_change)
}

/// Reads the sum with the fence from the settings.
pub(super) async fn read_fenced<K: Kv, C: Clock>(
    kv: &K,
    clock: &C,
    identity: &Identity,
    settings: &Settings,
) -> Result<i64, Failure> {
    let Settings {
        fence, attempts, ..
    } = *settings;
    let read = async {
        fence
            .write_before_read(kv, clock, identity, attempts)
            .await?;
        let value = fence.read(kv, KEY, attempts).await?;
        int_of(KEY, value.as_ref())
    };
    read.await.map_err(Failure::before_change)
}
