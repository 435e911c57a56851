//! Checks that leases are exclusive, expire, and fence off earlier holders. An engine without leases must refuse
//! them.

use std::time::Duration;

use quipu_node::{Kv, KvError};
use tokio::time::Instant;

use super::{EngineUnderTest, GENEROUS_DEADLINE, Keys, Violation, ensure, expect, unexpected};
use crate::lease::Token;
use crate::mechanism::{EngineClient, Own};

/// The longest wait for an expiry. Engines round leases up and check for expired ones only now and then.
const EXPIRES_WITHIN: Duration = Duration::from_secs(15);

pub(super) async fn check<S: EngineUnderTest>(subject: &S, keys: &Keys) -> Result<(), Violation> {
    let one = subject
        .connect(GENEROUS_DEADLINE)
        .await
        .map_err(unexpected("connect"))?;
    let other = subject
        .connect(GENEROUS_DEADLINE)
        .await
        .map_err(unexpected("connect"))?;
    let key = keys.key("lease");
    if !one.own_mechanisms().contains(&Own::Lease) {
        let refused = one.acquire(&key).await;
        return ensure(matches!(refused, Err(KvError::Refused(_))), || {
            format!("not offered: {refused:?}")
        });
    }

    // A lease excludes others until it is released.
    let first = one.acquire(&key).await.map_err(unexpected("acquire"))?;
    let first = first
        .ok_or_else(|| Violation::property("a lease that nobody has was not given".to_owned()))?;
    expect(
        "a lease that is held",
        &Ok(None),
        &other.acquire(&key).await,
    )?;
    expect(
        "its holder writes",
        &Ok(()),
        &one.write_fenced(&key, first, 1_i64.into()).await,
    )?;
    expect(
        "and gives it back",
        &Ok(()),
        &one.release(&key, first).await,
    )?;

    // The next holder's token fences off the first.
    let second = acquire_when_free(&other, &key).await?;
    ensure(second > first, || {
        format!("token {second:?} after {first:?}")
    })?;
    let late = one.write_fenced(&key, first, 2_i64.into()).await;
    expect(
        "an earlier holder writes",
        &Err(KvError::PreconditionFailed),
        &late,
    )?;
    expect(
        "an earlier holder gives back",
        &Ok(()),
        &one.release(&key, first).await,
    )?;
    expect(
        "which takes nothing away",
        &Ok(None),
        &one.acquire(&key).await,
    )?;

    // The next token also fences off a holder whose lease expired without a release.
    let third = acquire_when_free(&one, &key).await?;
    ensure(third > second, || {
        format!("token {third:?} after {second:?}")
    })?;
    let late = other.write_fenced(&key, second, 3_i64.into()).await;
    expect(
        "one whose lease has expired writes",
        &Err(KvError::PreconditionFailed),
        &late,
    )?;
    expect(
        "its successor writes",
        &Ok(()),
        &one.write_fenced(&key, third, 4_i64.into()).await,
    )?;
    expect("what is there", &Ok(4), &one.read_int(&key).await)
}

/// Acquires the lease, waiting for the current holder's lease to expire.
async fn acquire_when_free(engine: &impl EngineClient, key: &str) -> Result<Token, Violation> {
    let give_up_at = Instant::now() + EXPIRES_WITHIN;
    loop {
        if let Some(token) = engine.acquire(key).await.map_err(unexpected("acquire"))? {
            return Ok(token);
        }
        ensure(Instant::now() < give_up_at, || {
            format!("not expired after {EXPIRES_WITHIN:?}")
        })?;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
