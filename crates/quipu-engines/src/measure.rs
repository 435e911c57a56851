//! Puts a load on a counter, measures the cost, and checks the final count.
//!
//! Each client has its own connection, adds, waits for the answer, and adds again, until the time is over. Goodput
//! counts the additions acknowledged within the time. Pending additions are awaited and checked with the rest.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use hdrhistogram::Histogram;
use quipu_node::KvError;
use tokio::sync::Barrier;
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::counter::Counter;
use crate::mechanism::{EngineClient, Mechanism};

/// The parameters of a measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Load {
    /// The key of the counter. It must not exist yet.
    pub key: String,
    /// The mechanism of addition.
    pub mechanism: Mechanism,
    /// The number of clients.
    pub clients: usize,
    /// The time during which the clients start additions.
    pub duration: Duration,
    /// The seed for the clients' random backoff.
    pub seed: u64,
}

/// The result of a load.
#[derive(Clone, Debug)]
pub struct Measured {
    /// Additions acknowledged within the duration.
    pub in_time: u64,
    /// The duration of the load.
    pub duration: Duration,
    /// All acknowledged additions, including those acknowledged after the duration.
    pub acknowledged: u64,
    /// Additions with an unknown outcome.
    pub unknown: u64,
    /// Additions that were refused, or abandoned after conflicts.
    pub given_up: u64,
    /// The error of one of the additions that were not acknowledged.
    pub error: Option<KvError>,
    /// Failed attempts of the acknowledged additions. Those of abandoned additions are not included.
    pub retries: u64,
    /// The value of the counter afterwards.
    pub count: i128,
    /// The time from call to acknowledgement, in microseconds.
    latency: Histogram<u64>,
}

/// The verdict on the final count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The count includes all acknowledged additions. Any surplus is at most the number of unknown ones.
    Right,
    /// This many acknowledged additions are missing.
    Lost(u64),
    /// The count exceeds the acknowledged and unknown additions by this many.
    TooMany(u64),
}

impl Measured {
    /// Returns the additions per second that were acknowledged within the duration.
    pub fn goodput(&self) -> f64 {
        self.in_time as f64 / self.duration.as_secs_f64()
    }

    /// Returns the latency of the acknowledged additions at a quantile from 0 to 1.
    pub fn latency(&self, quantile: f64) -> Duration {
        Duration::from_micros(self.latency.value_at_quantile(quantile))
    }

    /// The mean number of failed attempts per acknowledged addition.
    pub fn retries_per_add(&self) -> f64 {
        self.retries as f64 / (self.acknowledged.max(1)) as f64
    }

    /// The verdict on the count.
    pub fn verdict(&self) -> Verdict {
        let min = i128::from(self.acknowledged);
        let max = min + i128::from(self.unknown);
        let difference =
            |larger: i128, smaller: i128| u64::try_from(larger - smaller).unwrap_or(u64::MAX);
        if self.count < min {
            Verdict::Lost(difference(min, self.count))
        } else if self.count > max {
            Verdict::TooMany(difference(self.count, max))
        } else {
            Verdict::Right
        }
    }

    /// Returns the fraction of acknowledged additions that the count lacks.
    pub fn share_lost(&self) -> f64 {
        match self.verdict() {
            Verdict::Lost(lost) => lost as f64 / self.acknowledged.max(1) as f64,
            Verdict::Right | Verdict::TooMany(_) => 0.0,
        }
    }
}

/// The results of one client.
struct ClientStats {
    in_time: u64,
    acknowledged: u64,
    unknown: u64,
    given_up: u64,
    error: Option<KvError>,
    retries: u64,
    latency: Histogram<u64>,
}

/// Puts the load on an engine. `connect` opens its clients. Fails with the error of an addition if none is acknowledged.
pub async fn measure<E, F>(load: &Load, connect: impl Fn() -> F) -> Result<Measured, KvError>
where
    E: EngineClient,
    F: Future<Output = Result<E, KvError>>,
{
    let start = Arc::new(Barrier::new(load.clients));
    let mut clients = JoinSet::new();
    let mut engines = Vec::new();
    for _ in 0..load.clients {
        engines.push(connect().await?);
    }

    for (writer, engine) in engines.into_iter().enumerate() {
        let seed = load.seed.wrapping_mul(1 << 20).wrapping_add(writer as u64);
        let counter = Counter::new(&load.key, load.mechanism, writer, seed);
        clients.spawn(run_client(engine, counter, load.duration, start.clone()));
    }
    let mut total = ClientStats::new();
    for stats in clients.join_all().await {
        total.add(&stats);
    }
    if let Some(error) = total.error.take_if(|_| total.acknowledged == 0) {
        return Err(error);
    }

    let counter = Counter::new(&load.key, load.mechanism, 0, load.seed);
    let count = counter.read(&connect().await?, load.clients).await?;
    let ClientStats {
        in_time,
        acknowledged,
        unknown,
        given_up,
        error,
        retries,
        latency,
    } = total;
    Ok(Measured {
        in_time,
        duration: load.duration,
        acknowledged,
        unknown,
        given_up,
        error,
        retries,
        count,
        latency,
    })
}

/// Waits for all clients at `start`, and then adds 1 in a closed loop for `duration`.
async fn run_client<E: EngineClient>(
    engine: E,
    mut counter: Counter,
    duration: Duration,
    start: Arc<Barrier>,
) -> ClientStats {
    let mut stats = ClientStats::new();
    start.wait().await;
    let end = Instant::now() + duration;
    loop {
        let begin = Instant::now();
        if begin >= end {
            return stats;
        }
        match counter.add(&engine, 1).await {
            Ok(added) => {
                stats.acknowledged += 1;
                stats.in_time += u64::from(Instant::now() <= end);
                stats.retries += u64::from(added.retries);
                stats.latency.saturating_record(
                    u64::try_from(begin.elapsed().as_micros()).unwrap_or(u64::MAX),
                );
            }
            Err(error) => {
                if error.is_definite() {
                    stats.given_up += 1;
                } else {
                    stats.unknown += 1;
                }
                stats.error.get_or_insert(error);
            }
        }
    }
}

/// Returns an empty histogram for microseconds up to a minute, with three significant digits.
fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000, 3).expect("the bounds are valid")
}

impl ClientStats {
    fn new() -> Self {
        Self {
            in_time: 0,
            acknowledged: 0,
            unknown: 0,
            given_up: 0,
            error: None,
            retries: 0,
            latency: histogram(),
        }
    }

    fn add(&mut self, other: &Self) {
        self.in_time += other.in_time;
        self.acknowledged += other.acknowledged;
        self.unknown += other.unknown;
        self.given_up += other.given_up;
        self.error = self.error.take().or_else(|| other.error.clone());
        self.retries += other.retries;
        // Both histograms have the same bounds, so adding them loses no value.
        self.latency += &other.latency;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::mechanism::Own;
    use crate::memory::Memory;
    use crate::runtime::block_on;
    use crate::settings::Settings;
    use crate::wire::Wire;

    const CLIENTS: usize = 4;

    /// Runs a load whose replies pass through `wire`, a fault injector. The final count is read without faults.
    fn measured(mechanism: Mechanism, wire: &Wire) -> Measured {
        try_measure(mechanism, wire).unwrap()
    }

    fn try_measure(mechanism: Mechanism, wire: &Wire) -> Result<Measured, KvError> {
        let memory = Memory::new(&Settings::default());
        let load = Load {
            key: "count".to_owned(),
            mechanism,
            clients: CLIENTS,
            duration: Duration::from_millis(50),
            seed: 1,
        };
        let opened = AtomicUsize::new(0);
        let connect = || async {
            let is_client = opened.fetch_add(1, Ordering::SeqCst) < CLIENTS;
            let wire = if is_client {
                wire.clone()
            } else {
                Wire::default()
            };
            Ok(memory.with_wire(&wire, Duration::from_millis(5)))
        };
        block_on(measure(&load, connect)).unwrap()
    }

    #[test]
    fn a_load_without_any_acknowledgement_is_an_error() {
        let wire = Wire::default();
        wire.hold_after(0);
        assert!(try_measure(Mechanism::Own(Own::AtomicAdd), &wire).is_err());
    }

    #[test]
    fn counts_are_right_and_every_addition_has_a_latency() {
        for mechanism in [
            Mechanism::Swap,
            Mechanism::KeyPerWriter,
            Mechanism::Own(Own::AtomicAdd),
        ] {
            let measured = measured(mechanism, &Wire::default());
            assert_eq!(measured.verdict(), Verdict::Right, "{mechanism}");
            assert!(measured.goodput() > 0.0, "{mechanism}");
            assert_eq!(measured.latency.len(), measured.acknowledged, "{mechanism}");
            assert!(
                measured.latency(0.5) <= measured.latency(0.99),
                "{mechanism}"
            );
        }
    }

    #[test]
    fn unknown_additions_may_count_and_acknowledged_ones_must() {
        let wire = Wire::default();
        wire.hold_after(20);
        let mut measured = measured(Mechanism::Own(Own::AtomicAdd), &wire);
        assert_eq!(measured.acknowledged, 20);
        assert!(measured.unknown > 0 && measured.error.is_some());
        measured.count = 19;
        assert_eq!(measured.verdict(), Verdict::Lost(1));
        measured.count = 20 + i128::from(measured.unknown) + 2;
        assert_eq!(measured.verdict(), Verdict::TooMany(2));
    }
}
