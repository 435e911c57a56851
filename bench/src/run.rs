//! Takes the samples in rounds. Each round runs every library once, so a disturbance affects all of them alike.
//!
//! A *row* is one task that several libraries perform. A *peer* is a library that ours is compared with. A *floor* is a
//! minimal implementation of the task, and not a peer.

use crate::Error;
use crate::measure::{Meter, cpu_seconds, median};
use crate::row::{Entry, OURS, Role, Row, Sampler, Target, Unit};

/// The number and length of samples.
#[derive(Clone, Copy, Debug)]
pub struct Plan {
    /// Number of samples of each library for each task.
    pub rounds: usize,
    /// Measured CPU time of a sample, in milliseconds.
    pub sample_milliseconds: f64,
    /// CPU time in seconds after which a library takes no further sample of a task.
    pub max_seconds: f64,
}

/// The results of a row.
#[derive(Clone, Debug)]
pub struct Measured {
    /// The table that contains the row.
    pub group: &'static str,
    /// A description of the task.
    pub work: String,
    /// The unit of the measurements.
    pub unit: Unit,
    /// The results of the libraries.
    pub results: Vec<Measurement>,
    /// The targets for our library.
    pub targets: Vec<Target>,
    /// Peers that failed or gave a wrong result, with the error.
    pub failed: Vec<(&'static str, Error)>,
}

/// The result of one library for one task.
#[derive(Clone, Debug)]
pub struct Measurement {
    /// The library.
    pub library: &'static str,
    /// The meaning of the measurement.
    pub role: Role,
    /// The median of the samples.
    pub median: f64,
    /// The smallest sample.
    pub lowest: f64,
    /// The largest sample.
    pub highest: f64,
    /// Number of samples.
    pub samples: usize,
}

/// Measures one row. If a peer fails or gives a wrong result, it is left out and listed. If ours does, an error is
/// returned.
pub fn measure(row: Row, plan: &Plan, meter: &Meter) -> Result<Measured, Error> {
    let Row {
        group,
        work,
        unit,
        entries,
        targets,
        ..
    } = row;
    let mut running = Vec::new();
    let mut failed = Vec::new();
    for (column, entry) in entries.into_iter().enumerate() {
        let library = entry.library;
        match Running::new(column, entry) {
            Ok(entry) => running.push(entry),
            Err(error) => record_failure(&mut failed, library, error)?,
        }
    }

    for round in 0..plan.rounds {
        // Each round begins with another library, so that none always runs first.
        let count = running.len().max(1);
        running.rotate_left(usize::from(round > 0).min(count - 1));
        let mut remaining = Vec::with_capacity(count);
        for mut entry in running {
            match entry.sample(plan, meter) {
                Ok(()) => remaining.push(entry),
                Err(error) => record_failure(&mut failed, entry.library, error)?,
            }
        }
        running = remaining;
    }

    running.sort_by_key(|entry| entry.column);
    let results = running.into_iter().map(Running::into_measurement).collect();
    Ok(Measured {
        group,
        work,
        unit,
        results,
        targets,
        failed,
    })
}

/// Adds a peer's error to `failed`. An error of our own library is returned instead.
fn record_failure(
    failed: &mut Vec<(&'static str, Error)>,
    library: &'static str,
    error: Error,
) -> Result<(), Error> {
    if library == OURS {
        return Err(error.context(library));
    }
    failed.push((library, error));
    Ok(())
}

/// A library that is being measured in one row, with its samples so far.
struct Running {
    /// The index of its entry in the row, to restore the order after the rounds have rotated it.
    column: usize,
    library: &'static str,
    role: Role,
    sampler: Sampler,
    samples: Vec<f64>,
    /// The total CPU time of its samples, including unmeasured work.
    seconds: f64,
}

impl Running {
    fn new(column: usize, entry: Entry) -> Result<Self, Error> {
        let sampler = (entry.prepare)()?;
        Ok(Self {
            column,
            library: entry.library,
            role: entry.role,
            sampler,
            samples: Vec::new(),
            seconds: 0.0,
        })
    }

    /// Takes one more sample, unless the library has used up [`Plan::max_seconds`].
    fn sample(&mut self, plan: &Plan, meter: &Meter) -> Result<(), Error> {
        if !self.samples.is_empty() && self.seconds >= plan.max_seconds {
            return Ok(());
        }

        let begin = cpu_seconds();
        self.samples.push((self.sampler)(meter)?);
        self.seconds += cpu_seconds() - begin;
        Ok(())
    }

    fn into_measurement(mut self) -> Measurement {
        // This also sorts the samples.
        let median = median(&mut self.samples);
        let lowest = self.samples[0];
        let highest = self.samples[self.samples.len() - 1];
        let samples = self.samples.len();
        Measurement {
            library: self.library,
            role: self.role,
            median,
            lowest,
            highest,
            samples,
        }
    }
}

impl Measured {
    /// Returns the measurement of a library or a floor, by its name.
    pub fn measurement(&self, library: &str) -> Option<&Measurement> {
        self.results
            .iter()
            .find(|measurement| measurement.library == library)
    }

    /// Returns the measurement of our library.
    pub fn ours(&self) -> Option<&Measurement> {
        self.measurement(OURS)
    }

    /// Returns the smallest measurement among the peers. Floors are not peers. An extrapolated result
    /// ([`Role::AtLeast`]) counts like a measured one.
    pub fn best_peer(&self) -> Option<&Measurement> {
        let peers = self
            .results
            .iter()
            .filter(|measurement| measurement.library != OURS && measurement.role != Role::Floor);
        peers.min_by(|one, other| one.median.total_cmp(&other.median))
    }

    /// Returns the best peer's measurement divided by ours.
    pub fn ratio(&self) -> Option<f64> {
        let ours = self.ours()?;
        let best = self.best_peer()?;
        (ours.median > 0.0).then(|| best.median / ours.median)
    }

    /// Returns true if all targets are met, or `None` if there are no targets or no measurement of ours.
    pub fn is_met(&self) -> Option<bool> {
        self.ours()?;
        (!self.targets.is_empty()).then(|| self.targets.iter().all(|target| self.meets(*target)))
    }

    /// Returns true if a target is met. A target whose peer or floor is missing counts as missed.
    fn meets(&self, target: Target) -> bool {
        let Some(ours) = self.ours().map(|measurement| measurement.median) else {
            return false;
        };
        let median_of = |library: &str| {
            self.measurement(library)
                .map(|measurement| measurement.median)
        };
        let best = || self.best_peer().map(|measurement| measurement.median);
        match target {
            Target::Fastest => best().is_some_and(|best| ours <= best * 1.02),
            Target::WithinBest(times) => best().is_some_and(|best| ours <= best * times),
            Target::WithinFloor(times, floor) => {
                median_of(floor).is_some_and(|floor| ours <= floor * times)
            }
            Target::AtMost(limit) => ours <= limit,
            Target::TimesLess(times, peer) => {
                median_of(peer).is_some_and(|peer| ours * times <= peer)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::row::sampler;

    fn row(ours: f64, peer: f64, floor: f64) -> Row {
        Row::new("group", "work", Unit::Time)
            .ours(move || sampler(move |_| Ok(ours)))
            .peer("peer", move || sampler(move |_| Ok(peer)))
            .floor("floor", move || sampler(move |_| Ok(floor)))
    }

    fn measured(row: Row) -> Measured {
        let plan = Plan {
            rounds: 3,
            sample_milliseconds: 1.0,
            max_seconds: 1.0,
        };
        measure(row, &plan, &Meter::new(1.0)).unwrap()
    }

    #[test]
    fn a_target_is_met_by_less_and_missed_by_more() {
        let met = |target| measured(row(10.0, 30.0, 6.0).target(target)).is_met();
        assert_eq!(met(Target::Fastest), Some(true));
        assert_eq!(met(Target::TimesLess(3.0, "peer")), Some(true));
        assert_eq!(met(Target::TimesLess(3.1, "peer")), Some(false));
        assert_eq!(met(Target::WithinFloor(2.0, "floor")), Some(true));
        assert_eq!(met(Target::WithinFloor(1.5, "floor")), Some(false));
        assert_eq!(met(Target::AtMost(9.9)), Some(false));
        assert_eq!(met(Target::TimesLess(1.0, "nobody")), Some(false));
        assert_eq!(measured(row(10.0, 30.0, 6.0)).is_met(), None);
    }

    #[test]
    fn a_floor_is_not_a_peer() {
        assert_eq!(measured(row(10.0, 30.0, 6.0)).ratio(), Some(3.0));
    }

    #[test]
    fn a_library_that_has_used_its_time_takes_no_further_sample() {
        let mut calls = 0;
        let slow = move |meter: &Meter| {
            calls += 1;
            Ok(meter.time_of(1, || {
                (0..3_000_000_u64).map(std::hint::black_box).sum::<u64>()
            }) + f64::from(calls))
        };
        let row = Row::new("group", "work", Unit::Time).ours(move || sampler(slow));

        let plan = Plan {
            rounds: 5,
            sample_milliseconds: 0.1,
            max_seconds: 0.0,
        };

        let measured = measure(row, &plan, &Meter::new(0.1)).unwrap();
        assert_eq!(measured.results[0].samples, 1);
    }

    #[test]
    fn a_wrong_result_excludes_a_peer_but_fails_the_row_if_it_is_ours() {
        let plan = Plan {
            rounds: 2,
            sample_milliseconds: 1.0,
            max_seconds: 1.0,
        };
        let error = || Error::WrongResult("3".to_owned());
        let wrong = move || Err(error());
        let row = row(10.0, 30.0, 6.0).peer("broken", wrong);
        let measured = measure(row, &plan, &Meter::new(1.0)).unwrap();
        assert_eq!(measured.failed, [("broken", error())]);
        assert_eq!(measured.ratio(), Some(3.0));

        let ours = Row::new("group", "work", Unit::Time).ours(wrong);
        assert_eq!(
            measure(ours, &plan, &Meter::new(1.0))
                .unwrap_err()
                .to_string(),
            "quipu: wrong result: 3"
        );
    }
}
