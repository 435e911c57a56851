//! Restarts the engine in the middle of the run.
//!
//! Writers add before, during and after the restart, with every mechanism that never loses an acknowledged addition.
//! They keep their clients, which must reconnect by themselves. Afterwards each count equals the acknowledged
//! additions, plus at most the unknown ones. If the engine loses its data on restart, the lower bound is 1.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{EngineUnderTest, GENEROUS_DEADLINE, Keys, Violation, ensure, unexpected};
use crate::counter::Counter;
use crate::mechanism::{EngineClient, Mechanism};

const WRITERS: usize = 2;
const DEADLINE: Duration = Duration::from_secs(1);

/// The number of additions that all writers together must have had acknowledged before the restart.
const ADDS_BEFORE_RESTART: u64 = 100;
/// The number of additions that each writer must have had acknowledged after the restart.
const ADDS_AFTER_RESTART: u64 = 10;

/// The time limit for reaching either number of additions, and for the final read.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(40);

/// The results reported to the writers of one mechanism.
#[derive(Debug, Default)]
struct Outcomes {
    acknowledged: AtomicU64,
    unknown: AtomicU64,
}

/// The counter of one mechanism, and the results reported to its writers.
struct TestedCounter {
    mechanism: Mechanism,
    key: String,
    outcomes: Arc<Outcomes>,
}

pub(super) async fn check<S: EngineUnderTest>(subject: &S, keys: &Keys) -> Result<(), Violation> {
    let observer = subject
        .connect(GENEROUS_DEADLINE)
        .await
        .map_err(unexpected("connect"))?;
    let mechanisms = Mechanism::all(observer.own_mechanisms())
        .into_iter()
        .filter(|mechanism| mechanism.keeps_count());
    let counters: Vec<_> = mechanisms
        .map(|mechanism| TestedCounter {
            mechanism,
            key: keys.key(mechanism),
            outcomes: Arc::default(),
        })
        .collect();

    let mut writers = JoinSet::new();
    let mut progress = Vec::new();
    for TestedCounter {
        mechanism,
        key,
        outcomes,
    } in &counters
    {
        for writer in 0..WRITERS {
            let engine = subject
                .connect(DEADLINE)
                .await
                .map_err(unexpected("connect"))?;
            let counter =
                Counter::new(key, *mechanism, writer, writer as u64).with_retry_timeout(DEADLINE);
            let writer_acks = Arc::new(AtomicU64::new(0));
            progress.push((*mechanism, writer_acks.clone()));
            writers.spawn(add_forever(engine, counter, outcomes.clone(), writer_acks));
        }
    }
    wait_until(
        || acknowledged(&counters) >= ADDS_BEFORE_RESTART,
        || "no writer makes progress".to_owned(),
    )
    .await?;

    subject.restart().await.map_err(Violation::aborted)?;
    for (mechanism, writer_acks) in &progress {
        let at_restart = writer_acks.load(Ordering::SeqCst);
        let has_progressed =
            || writer_acks.load(Ordering::SeqCst) >= at_restart + ADDS_AFTER_RESTART;
        wait_until(has_progressed, || {
            format!("{mechanism}: a writer makes no progress after the restart")
        })
        .await?;
    }
    writers.shutdown().await;

    for TestedCounter {
        mechanism,
        key,
        outcomes,
    } in &counters
    {
        let count = read_count(&observer, key, *mechanism).await?;
        let acknowledged = i128::from(outcomes.acknowledged.load(Ordering::SeqCst));
        // Each writer was stopped in the middle of an addition, whose outcome is unknown too.
        let max =
            acknowledged + i128::from(outcomes.unknown.load(Ordering::SeqCst)) + WRITERS as i128;
        let min = if subject.survives_restart() {
            acknowledged
        } else {
            1
        };
        ensure((min..=max).contains(&count), || {
            format!(
                "{mechanism}: {acknowledged} acknowledged, at most {max} made, the count is {count}"
            )
        })?;
    }
    Ok(())
}

/// Adds 1 in a loop and counts the outcomes, until its task is aborted.
async fn add_forever(
    engine: impl EngineClient,
    mut counter: Counter,
    outcomes: Arc<Outcomes>,
    writer_acks: Arc<AtomicU64>,
) {
    loop {
        match counter.add(&engine, 1).await {
            Ok(_) => {
                outcomes.acknowledged.fetch_add(1, Ordering::SeqCst);
                writer_acks.fetch_add(1, Ordering::SeqCst);
            }
            Err(error) => {
                if !error.is_definite() {
                    outcomes.unknown.fetch_add(1, Ordering::SeqCst);
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        }
    }
}

/// Reads the count, with retries: the observer connected before the restart, so its first calls may use the old
/// connection.
async fn read_count(
    observer: &impl EngineClient,
    key: &str,
    mechanism: Mechanism,
) -> Result<i128, Violation> {
    let counter = Counter::new(key, mechanism, 0, 0);
    let give_up_at = Instant::now() + PROGRESS_TIMEOUT;
    loop {
        match counter.read(observer, WRITERS).await {
            Ok(count) => return Ok(count),
            Err(error) if Instant::now() >= give_up_at => {
                return Err(unexpected(mechanism.name())(error));
            }
            Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
        }
    }
}

fn acknowledged(counters: &[TestedCounter]) -> u64 {
    counters
        .iter()
        .map(|counter| counter.outcomes.acknowledged.load(Ordering::SeqCst))
        .sum()
}

/// Polls until `holds` returns true. Fails with the text of `describe` after [`PROGRESS_TIMEOUT`].
async fn wait_until(
    holds: impl Fn() -> bool,
    describe: impl Fn() -> String,
) -> Result<(), Violation> {
    let give_up_at = Instant::now() + PROGRESS_TIMEOUT;
    while !holds() {
        ensure(Instant::now() < give_up_at, &describe)?;
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    Ok(())
}
