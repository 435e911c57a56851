//! Restarts the engine in the middle of the run.
//!
//! Writers add before, during and after the restart, with every mechanism that never loses an acknowledged addition.
//! They keep their clients, which must reconnect by themselves. Afterwards each count equals the acknowledged
//! additions, plus at most the unknown ones. An engine that loses its data on restart need only count again.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{GENEROUS_DEADLINE, Keys, Subject, Violation, ensure, unexpected};
use crate::counter::Counter;
use crate::mechanism::{Mechanism, Mechanisms};

const WRITERS: usize = 2;
const DEADLINE: Duration = Duration::from_secs(1);

/// The number of additions acknowledged before the restart, and by each writer after it.
const BEFORE: u64 = 100;
const AFTER: u64 = 10;

/// The time limit for reaching [`BEFORE`] or [`AFTER`] additions, and for the final read.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(40);

/// The results reported to the writers of one mechanism.
#[derive(Debug, Default)]
struct Outcomes {
    acknowledged: AtomicU64,
    unknown: AtomicU64,
}

pub(super) async fn check<S: Subject>(subject: &S, keys: &Keys) -> Result<(), Violation> {
    let observer = subject
        .connect(GENEROUS_DEADLINE)
        .await
        .map_err(unexpected("connect"))?;
    let mechanisms = Mechanism::all(observer.own())
        .into_iter()
        .filter(|mechanism| mechanism.keeps_count());
    let counters: Vec<_> = mechanisms
        .map(|mechanism| (mechanism, keys.key(mechanism), Arc::<Outcomes>::default()))
        .collect();

    let mut writers = JoinSet::new();
    let mut progress = Vec::new();
    for (mechanism, key, outcomes) in &counters {
        for writer in 0..WRITERS {
            let engine = subject
                .connect(DEADLINE)
                .await
                .map_err(unexpected("connect"))?;
            let counter =
                Counter::new(key, *mechanism, writer, writer as u64).with_retry_timeout(DEADLINE);
            let own = Arc::new(AtomicU64::new(0));
            progress.push((*mechanism, own.clone()));
            writers.spawn(write(engine, counter, outcomes.clone(), own));
        }
    }
    wait_until(
        || acknowledged(&counters) >= BEFORE,
        || "no writer makes progress".to_owned(),
    )
    .await?;

    subject.restart().await.map_err(Violation::aborted)?;
    for (mechanism, own) in &progress {
        let at_restart = own.load(Ordering::SeqCst);
        let has_progressed = || own.load(Ordering::SeqCst) >= at_restart + AFTER;
        wait_until(has_progressed, || {
            format!("{mechanism}: a writer makes no progress after the restart")
        })
        .await?;
    }
    writers.shutdown().await;

    for (mechanism, key, outcomes) in &counters {
        let count = count(&observer, key, *mechanism).await?;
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

async fn write(
    engine: impl Mechanisms,
    mut counter: Counter,
    outcomes: Arc<Outcomes>,
    own: Arc<AtomicU64>,
) {
    loop {
        match counter.add(&engine, 1).await {
            Ok(_) => {
                outcomes.acknowledged.fetch_add(1, Ordering::SeqCst);
                own.fetch_add(1, Ordering::SeqCst);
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
async fn count(
    observer: &impl Mechanisms,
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

fn acknowledged(counters: &[(Mechanism, String, Arc<Outcomes>)]) -> u64 {
    counters
        .iter()
        .map(|(_, _, outcomes)| outcomes.acknowledged.load(Ordering::SeqCst))
        .sum()
}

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
