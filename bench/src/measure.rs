//! Measures the CPU time of repeated calls.
//!
//! This is the CPU time of the process, not wall time, so the work of other processes does not count. Inputs are
//! created beforehand. A *batch* is the calls between two readings of the clock, and a *sample* is the median over
//! batches.

use std::hint::black_box;

use rustix::time::{ClockId, clock_gettime};

use crate::Error;

/// Returns the CPU time that this process has used, in nanoseconds.
fn cpu_nanoseconds() -> f64 {
    let time = clock_gettime(ClockId::ProcessCPUTime);
    time.tv_sec as f64 * 1e9 + time.tv_nsec as f64
}

/// Takes samples of CPU time. A sample runs batches until it has measured a fixed duration, or has used five times as
/// much with the making and checking of inputs.
#[derive(Clone, Copy, Debug)]
pub struct Meter {
    /// Measured CPU time, in nanoseconds, after which a sample is complete. A sample has at least one batch.
    sample_nanoseconds: f64,
    /// Cost of reading the clock, in nanoseconds.
    clock_cost: f64,
}

/// The calls between two readings of the clock.
#[derive(Clone, Copy, Debug)]
pub struct Batch {
    /// Number of inputs that are made at a time. All of them are in memory at once, so they should fit into the cache.
    pub inputs: usize,
    /// Number of calls that `run` makes with each input. The result is divided by it.
    pub calls: usize,
}

impl Batch {
    /// One input, one call.
    pub const ONE: Self = Self {
        inputs: 1,
        calls: 1,
    };

    /// Several inputs, one call each.
    pub const fn of_inputs(inputs: usize) -> Self {
        Self { inputs, calls: 1 }
    }

    /// One input, several calls.
    pub const fn of_calls(calls: usize) -> Self {
        Self { inputs: 1, calls }
    }
}

impl Meter {
    /// Creates a meter whose samples take this many milliseconds of measured time.
    pub fn new(milliseconds: f64) -> Self {
        let mut clock_costs: Vec<f64> = (0..101)
            .map(|_| {
                let begin = cpu_nanoseconds();
                cpu_nanoseconds() - begin
            })
            .collect();
        Self {
            sample_nanoseconds: milliseconds * 1e6,
            clock_cost: median(&mut clock_costs),
        }
    }

    /// Returns the CPU time of one call of `run`, in nanoseconds. Making inputs with `make` and dropping them is
    /// not measured.
    pub fn time<I, O>(
        &self,
        batch: Batch,
        make: impl FnMut() -> I,
        run: impl FnMut(&mut I) -> O,
    ) -> f64 {
        self.time_checked(batch, make, run, |_| Ok(()))
            .unwrap_or(f64::NAN)
    }

    /// Like [`Self::time`], but also calls `check` on each input after its batch, outside the measured time. Returns
    /// the first error of `check`.
    pub fn time_checked<I, O>(
        &self,
        batch: Batch,
        mut make: impl FnMut() -> I,
        mut run: impl FnMut(&mut I) -> O,
        check: impl Fn(&I) -> Result<(), Error>,
    ) -> Result<f64, Error> {
        let mut batches = Vec::new();
        let mut measured = 0.0;
        let begin = cpu_nanoseconds();
        // The second limit bounds the unmeasured time, for inputs that are slow to create or to check.
        while batches.is_empty()
            || (measured < self.sample_nanoseconds
                && cpu_nanoseconds() - begin < self.sample_nanoseconds * 5.0)
        {
            let mut inputs: Vec<I> = (0..batch.inputs).map(|_| make()).collect();

            let batch_begin = cpu_nanoseconds();
            for input in &mut inputs {
                black_box(run(black_box(input)));
            }

            let took = (cpu_nanoseconds() - batch_begin - self.clock_cost).max(0.0);
            measured += took;
            batches.push(took / (batch.inputs * batch.calls) as f64);
            inputs.iter().try_for_each(&check)?;
        }

        Ok(median(&mut batches))
    }

    /// Returns the CPU time of one call that needs no input, in nanoseconds. Each batch makes `calls` calls.
    pub fn time_of<O>(&self, calls: usize, mut run: impl FnMut() -> O) -> f64 {
        self.time(
            Batch::of_calls(calls),
            || (),
            |()| {
                for _ in 0..calls {
                    black_box(run());
                }
            },
        )
    }
}

/// Returns the CPU time that this process has used, in seconds.
pub fn cpu_seconds() -> f64 {
    cpu_nanoseconds() / 1e9
}

/// Sorts `values` and returns their median: the mean of the two middle ones for an even number, and 0 for none.
pub fn median(values: &mut [f64]) -> f64 {
    values.sort_by(f64::total_cmp);
    let middle = values.len() / 2;
    match values.len() {
        0 => 0.0,
        odd if odd % 2 == 1 => values[middle],
        _ => f64::midpoint(values[middle - 1], values[middle]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_is_the_middle_whatever_the_order() {
        let is_near = |one: f64, other: f64| (one - other).abs() < 1e-9;
        assert!(is_near(median(&mut [3.0, 1.0, 2.0]), 2.0));
        assert!(is_near(median(&mut [4.0, 1.0, 2.0, 3.0]), 2.5));
    }

    #[test]
    fn a_call_is_measured_per_call_and_inputs_are_not_measured() {
        let work =
            |rounds: u64| (0..rounds).fold(0_u64, |sum, n| black_box(sum ^ n.wrapping_mul(31)));
        let meter = Meter::new(5.0);
        let one = meter.time(Batch::of_inputs(10), || work(100_000), |_| work(1_000));
        let ten = meter.time(
            Batch::of_calls(10),
            || (),
            |()| (0..10).map(|_| work(1_000)).sum::<u64>(),
        );
        assert!(
            (0.3..3.0).contains(&(one / ten)),
            "{one} ns and {ten} ns for the same call"
        );
    }
}
