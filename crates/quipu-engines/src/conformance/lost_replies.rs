//! Loses a reply at each point of each operation's exchange with the engine.
//!
//! The reported outcome of an operation must match the later state: done after a success, not done after a definite
//! error, and either if it is *unknown*. Losing the last reply leaves the operation done but *unknown*, so at least
//! one run must end that way. After each fault, the same client must work again.

use std::time::Duration;

use quipu_node::{Kv, KvError, Value};
use tokio::time::Instant;

use super::{EngineUnderTest, GENEROUS_DEADLINE, Keys, Violation, ensure, expect, unexpected};
use crate::mechanism::{EngineClient, Own};
use crate::wire::Wire;

/// The deadline of calls whose replies never arrive on an open connection. Each of them takes this long.
const DEADLINE: Duration = Duration::from_millis(500);

/// More replies than any operation needs.
const MAX_REPLIES: u64 = 24;

/// The time for which the *observer*, a second client without faults, waits for an operation with an unknown outcome to
/// take effect.
const PENDING_TIMEOUT: Duration = Duration::from_millis(300);

/// The longest time until a client must be usable again.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(3);

/// An operation during which replies are lost. Each changes the stored value from 1 to 2.
#[derive(Clone, Copy, Debug)]
enum Operation {
    Write,
    Swap,
    /// An add with one of the engine's own mechanisms, such as `INCRBY`.
    Own(Own),
}

pub(super) async fn check<S: EngineUnderTest>(subject: &S, keys: &Keys) -> Result<(), Violation> {
    let observer = subject
        .connect(GENEROUS_DEADLINE)
        .await
        .map_err(unexpected("connect"))?;
    let own = observer
        .own_mechanisms()
        .iter()
        .map(|own| Operation::Own(*own));
    for operation in [Operation::Write, Operation::Swap].into_iter().chain(own) {
        for holds_replies in [true, false] {
            lose_each_reply(subject, &observer, keys, operation, holds_replies).await?;
        }
    }
    Ok(())
}

/// Loses the first reply, then the second, and so on, until all replies that the operation needs arrive. With
/// `holds_replies` the connection stays open and silent; otherwise it is cut.
async fn lose_each_reply<S: EngineUnderTest>(
    subject: &S,
    observer: &impl EngineClient,
    keys: &Keys,
    operation: Operation,
    holds_replies: bool,
) -> Result<(), Violation> {
    let mut done_and_unknown = 0;
    for replies in 0..MAX_REPLIES {
        let fault = format!(
            "{operation:?}, {} after {replies} replies",
            if holds_replies { "held" } else { "cut" }
        );
        let key = keys.key(format!("{operation:?}-{holds_replies}-{replies}").to_lowercase());
        let key = key.replace(['(', ')'], "-");
        expect("write", &Ok(()), &observer.write(&key, 1_i64.into()).await)?;

        let wire = Wire::default();
        let engine = subject
            .connect_over(&wire, DEADLINE)
            .await
            .map_err(unexpected("connect"))?;
        // The handshake is complete after this read, so its replies are not among the lost ones.
        expect("read", &Ok(1), &engine.read_int(&key).await)?;

        if holds_replies {
            wire.hold_after(replies);
        } else {
            wire.cut_after(replies);
        }
        let outcome = perform(&engine, operation, &key).await;
        // Closes all open connections, and with them any open transaction.
        wire.cut();

        let done = check_outcome(observer, &key, &outcome)
            .await
            .map_err(|violation| violation.under_fault(&fault))?;
        done_and_unknown += u32::from(done && outcome.is_err());
        if outcome.is_ok() {
            return ensure(done_and_unknown > 0, || {
                format!("{operation:?}: with no lost reply was it done and its outcome unknown")
            });
        }

        wire.pass();
        let value = read_after_recovery(&engine, &key)
            .await
            .map_err(|violation| violation.under_fault(&fault))?;
        ensure(value == if done { 2 } else { 1 }, || {
            format!("{fault}: the same client then reads {value}")
        })?;
    }
    Err(Violation::property(format!(
        "{operation:?}: did not succeed with {MAX_REPLIES} replies"
    )))
}

async fn perform(
    engine: &impl EngineClient,
    operation: Operation,
    key: &str,
) -> Result<(), KvError> {
    let one = Value::from(1_i64);
    let two = Value::from(2_i64);
    match operation {
        Operation::Write => engine.write(key, two).await,
        Operation::Swap => engine.compare_and_swap(key, one, two, false).await,
        Operation::Own(own) => engine.try_add(own, key, 1).await,
    }
}

/// Reads the key, and returns true if the operation happened. Fails if that contradicts the reported `outcome`.
async fn check_outcome(
    observer: &impl EngineClient,
    key: &str,
    outcome: &Result<(), KvError>,
) -> Result<bool, Violation> {
    let give_up_at = Instant::now() + PENDING_TIMEOUT;
    loop {
        let stored = observer
            .read_int(key)
            .await
            .map_err(unexpected("looking again"))?;
        let done = match stored {
            1 => false,
            2 => true,
            other => return Err(Violation::property(format!("{other} is there"))),
        };
        match outcome {
            Ok(()) => return ensure(done, || "it says done, and is not".to_owned()).map(|()| true),
            Err(error) if error.is_definite() => {
                return ensure(!done, || format!("it is done, and says: {error}")).map(|()| false);
            }
            Err(_) if done || Instant::now() >= give_up_at => return Ok(done),
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Reads the key with the client that suffered the fault. Retries, because its first calls may still use the old
/// connection.
async fn read_after_recovery(engine: &impl EngineClient, key: &str) -> Result<i64, Violation> {
    let give_up_at = Instant::now() + RECOVERY_TIMEOUT;
    loop {
        match engine.read_int(key).await {
            Ok(stored) => return Ok(stored),
            Err(error) if Instant::now() >= give_up_at => {
                return Err(unexpected("not usable again")(error));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}
