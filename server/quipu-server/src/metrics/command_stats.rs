//! Per-command statistics for `INFO` and the metrics: calls, durations and errors.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};
use std::time::Duration;

use quipu_store::CommandSpec;

/// The *warm-up* of a command: the number of its first calls, which are all timed.
const WARM_UP_CALLS: u64 = 17;

/// After the warm-up, one in this many calls is timed, because reading the clock costs a tenth of a constant-time
/// command. The number is prime, so that it does not align with a client that repeats the same sequence of commands.
const SAMPLE_INTERVAL: u64 = 61;

/// The maximum number of error codes that are counted.
const MAX_ERROR_CODES: usize = 128;

/// The number of buckets in a histogram of durations.
const BUCKETS: usize = 256;

/// The settings `latency-tracking` and `latency-tracking-info-percentiles`.
pub(crate) struct Durations {
    pub(crate) are_kept: bool,
    /// The percentiles that `INFO` shows.
    pub(crate) shown: Vec<f64>,
}

impl Default for Durations {
    fn default() -> Self {
        Self {
            are_kept: true,
            shown: vec![50.0, 99.0, 99.9],
        }
    }
}

/// The calls of all commands since the start, or since `CONFIG RESETSTAT`.
#[derive(Default)]
pub(crate) struct CommandStats {
    pub(crate) durations: Durations,
    calls: u64,
    /// The latest command, if it is past its warm-up. `repeated` counts its calls that are not in its entry yet.
    latest: Option<&'static CommandSpec>,
    repeated: u64,
    /// The entries, by the id of their command.
    commands: Vec<Option<Box<Calls>>>,
    /// The numbers of errors, by their code.
    errors: BTreeMap<String, u64>,
}

/// The calls of one command.
pub(crate) struct Calls {
    name: &'static str,
    count: u64,
    /// The calls that were timed, and the time that they took in nanoseconds.
    timed: u64,
    nanos: u64,
    refused: u64,
    failed: u64,
    /// The calls that were timed while `latency-tracking` was on, by duration. Four buckets cover a doubling.
    durations: [u32; BUCKETS],
    /// The time that the calls in `durations` took, in nanoseconds.
    kept_nanos: u64,
}

impl CommandStats {
    /// Resets all counts, and keeps the settings.
    pub(crate) fn reset(&mut self) {
        *self = Self {
            durations: std::mem::take(&mut self.durations),
            ..Self::default()
        };
    }

    /// Counts a call. Returns true if it must be timed.
    #[inline]
    pub(crate) fn record_call(&mut self, command: &'static CommandSpec) -> bool {
        self.calls += 1;
        let is_sampled = self.calls.is_multiple_of(SAMPLE_INTERVAL);
        if !is_sampled
            && self
                .latest
                .is_some_and(|latest| std::ptr::eq(latest, command))
        {
            self.repeated += 1;
            return false;
        }
        self.count_other(command) || is_sampled
    }

    /// The slow path of [`Self::record_call`], which updates the command's entry. Returns true during its warm-up.
    fn count_other(&mut self, command: &'static CommandSpec) -> bool {
        self.flush_repeated();
        let calls = self.entry_mut(command);
        calls.count += 1;
        let is_early = calls.count <= WARM_UP_CALLS;
        self.latest = (!is_early).then_some(command);
        is_early
    }

    /// Adds the pending count of repeated calls to the command's entry. This also happens when another command is
    /// called.
    pub(crate) fn flush_repeated(&mut self) {
        let repeated = std::mem::take(&mut self.repeated);
        if let Some(latest) = self.latest {
            self.entry_mut(latest).count += repeated;
        }
    }

    /// Counts a call that was refused before it began.
    pub(crate) fn record_rejected(&mut self, command: &'static CommandSpec) {
        self.entry_mut(command).refused += 1;
    }

    /// Counts a call that was answered with an error.
    pub(crate) fn record_failed(&mut self, command: &'static CommandSpec) {
        self.entry_mut(command).failed += 1;
    }

    #[inline]
    fn entry_mut(&mut self, command: &'static CommandSpec) -> &mut Calls {
        let number = command.id;
        if number >= self.commands.len() {
            self.commands.resize_with(number + 1, || None);
        }
        self.commands[number].get_or_insert_with(|| Box::new(Calls::new(command.name)))
    }

    /// Records how long a call took.
    pub(crate) fn record_duration(&mut self, command: &'static CommandSpec, took: Duration) {
        let are_kept = self.durations.are_kept;
        let nanos = u64::try_from(took.as_nanos()).unwrap_or(u64::MAX);

        let calls = self.entry_mut(command);
        // The call may have reset the counts.
        calls.count = calls.count.max(1);
        calls.timed += 1;
        calls.nanos = calls.nanos.saturating_add(nanos);

        if are_kept {
            let bucket = &mut calls.durations[bucket(nanos)];
            *bucket = bucket.saturating_add(1);
            calls.kept_nanos = calls.kept_nanos.saturating_add(nanos);
        }
    }

    /// Counts an error by its code. `reply` is the encoded error, with its leading `-`.
    #[cold]
    pub(crate) fn record_error(&mut self, reply: &[u8]) {
        let code = reply[1..]
            .split(|byte| b" \r".contains(byte))
            .next()
            .unwrap_or_default();
        let code = String::from_utf8_lossy(code).into_owned();
        if self.errors.len() < MAX_ERROR_CODES || self.errors.contains_key(&code) {
            *self.errors.entry(code).or_default() += 1;
        }
    }

    /// Returns the entries of all commands that were called. The count of the latest command is complete only after
    /// [`Self::flush_repeated`].
    pub(crate) fn commands(&self) -> impl Iterator<Item = &Calls> {
        self.commands.iter().flatten().map(|calls| &**calls)
    }

    /// Returns the total number of error replies. Only the first [`MAX_ERROR_CODES`] different codes are counted.
    pub(crate) fn errors(&self) -> u64 {
        self.errors.values().sum()
    }

    /// Writes the section `Commandstats` of `INFO`.
    pub(crate) fn write_calls(&self, text: &mut String) -> fmt::Result {
        for calls in self.commands() {
            let Calls {
                name,
                count,
                refused,
                failed,
                ..
            } = calls;
            write!(
                text,
                "cmdstat_{name}:calls={count},usec={:.0},",
                calls.micros()
            )?;
            write!(
                text,
                "usec_per_call={:.2},rejected_calls={refused},failed_calls={failed}\r\n",
                calls.mean()
            )?;
        }
        Ok(())
    }

    /// Writes the section `Latencystats` of `INFO`.
    pub(crate) fn write_latencies(&self, text: &mut String) -> fmt::Result {
        for calls in self.commands() {
            if calls.durations == [0; BUCKETS] {
                continue;
            }
            let show = |percent: &f64| format!("p{percent}={:.3}", calls.quantile(percent / 100.0));
            let shown: Vec<_> = self.durations.shown.iter().map(show).collect();
            write!(
                text,
                "latency_percentiles_usec_{}:{}\r\n",
                calls.name,
                shown.join(",")
            )?;
        }
        Ok(())
    }

    /// Writes the section `Errorstats` of `INFO`.
    pub(crate) fn write_errors(&self, text: &mut String) -> fmt::Result {
        self.errors
            .iter()
            .try_for_each(|(code, count)| write!(text, "errorstat_{code}:count={count}\r\n"))
    }
}

impl Calls {
    const fn new(name: &'static str) -> Self {
        Self {
            name,
            count: 0,
            timed: 0,
            nanos: 0,
            refused: 0,
            failed: 0,
            durations: [0; BUCKETS],
            kept_nanos: 0,
        }
    }

    pub(crate) const fn name(&self) -> &'static str {
        self.name
    }

    pub(crate) const fn count(&self) -> u64 {
        self.count
    }

    /// Returns the time of all calls in microseconds, estimated from those that were timed.
    pub(crate) fn micros(&self) -> f64 {
        self.mean() * self.count as f64
    }

    /// Returns the mean duration of the timed calls in microseconds.
    fn mean(&self) -> f64 {
        self.nanos as f64 / 1000.0 / self.timed.max(1) as f64
    }

    /// Returns the number of calls in the histogram, and their time in seconds.
    pub(crate) fn kept(&self) -> (u64, f64) {
        (self.within(f64::INFINITY), self.kept_nanos as f64 / 1e9)
    }

    /// Returns the number of calls in the histogram that ended within some microseconds.
    pub(crate) fn within(&self, micros: f64) -> u64 {
        let buckets = self
            .durations
            .iter()
            .enumerate()
            .filter(|(at, _)| bucket_end(*at) <= 1000.0 * micros);
        buckets.map(|(_, count)| u64::from(*count)).sum()
    }

    /// Returns a cumulative histogram with bounds of 1, 2, 4, … microseconds, estimated from the timed calls. A bound
    /// is left out if it has no more calls than the previous one.
    pub(crate) fn cumulative_histogram(&self) -> Vec<(i64, u64)> {
        let mut shown: Vec<(i64, u64)> = Vec::new();
        for micros in (0..40).map(|doublings| 1 << doublings) {
            let timed = self.within(micros as f64);
            // The product exceeds 64 bits after a few days of load.
            let calls = u128::from(timed) * u128::from(self.count) / u128::from(self.timed.max(1));
            let calls = u64::try_from(calls).unwrap_or(u64::MAX);
            if calls > shown.last().map_or(0, |(_, calls)| *calls) {
                shown.push((micros, calls));
            }
            if timed == self.timed {
                break;
            }
        }
        shown
    }

    /// Returns the duration in microseconds within which a share of the timed calls ended. `share` is from 0 to 1.
    fn quantile(&self, share: f64) -> f64 {
        let all: u64 = self.durations.iter().map(|count| u64::from(*count)).sum();
        let mut remaining = share * all as f64;
        let last = self.durations.iter().position(|count| {
            remaining -= f64::from(*count);
            remaining <= 0.0
        });
        bucket_end(last.unwrap_or(0)) / 1000.0
    }
}

/// Returns the bucket of a duration in nanoseconds. Each power of two is divided into four buckets.
fn bucket(nanos: u64) -> usize {
    if nanos < 4 {
        return usize::try_from(nanos).unwrap_or(0);
    }
    let doublings = nanos.ilog2();
    (doublings * 4) as usize + (nanos >> (doublings - 2) & 3) as usize
}

/// Returns the upper bound of a bucket in nanoseconds.
fn bucket_end(bucket: usize) -> f64 {
    let doublings = bucket / 4;
    let quarter = bucket % 4;
    if bucket < 4 {
        bucket as f64
    } else {
        (5 + quarter) as f64 * (doublings as f64 - 2.0).exp2()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_duration_is_at_most_a_quarter_below_the_end_of_its_bucket() {
        for nanos in (0..5000).chain((0..60).map(|doublings| 1 << doublings)) {
            let end = bucket_end(bucket(nanos));
            assert!(
                nanos as f64 <= end && end <= 1.25 * nanos as f64,
                "{nanos} ends at {end}"
            );
        }
    }

    #[test]
    fn the_whole_histogram_stands_still_without_latency_tracking() {
        let mut stats = CommandStats::default();
        let get = CommandSpec::find(&[b"GET"]).unwrap();
        for are_kept in [true, false, false] {
            stats.durations.are_kept = are_kept;
            stats.record_duration(get, Duration::from_millis(1));
        }

        let get = stats.commands().next().unwrap();
        let (count, seconds) = get.kept();
        assert_eq!((get.within(2000.0), count), (1, 1));
        assert!((seconds - 0.001).abs() < 1e-9, "{seconds}");
    }

    #[test]
    fn the_histogram_counts_a_hundred_billion_calls() {
        let mut get = Calls::new("get");
        get.count = 100_000_000_000;
        get.timed = 2_000_000_000;
        get.durations[bucket(1500)] = 2_000_000_000;

        assert_eq!(get.cumulative_histogram(), [(2, 100_000_000_000)]);
    }

    #[test]
    fn commands_show_calls_times_and_errors() {
        let mut stats = CommandStats::default();
        let get = CommandSpec::find(&[b"GET"]).unwrap();
        for micros in 1..=1000 {
            stats.record_call(get);
            stats.record_duration(get, Duration::from_micros(micros));
        }
        stats.flush_repeated();
        stats.record_failed(get);
        stats.record_rejected(get);
        stats.record_error(b"-WRONGTYPE Operation\r\n");

        let get = stats.commands().next().unwrap();
        assert!((get.micros() - 500_500.0).abs() < 1.0);
        assert!(
            (495.0..640.0).contains(&get.quantile(0.5)),
            "{}",
            get.quantile(0.5)
        );
        assert_eq!(get.cumulative_histogram().last(), Some(&(2048, 1000)));

        let mut text = String::new();
        stats.write_calls(&mut text).unwrap();
        stats.write_errors(&mut text).unwrap();
        assert_eq!(
            text,
            "cmdstat_get:calls=1000,usec=500500,usec_per_call=500.50,rejected_calls=1,failed_calls=1\r\nerrorstat_WRONGTYPE:count=1\r\n"
        );
    }
}
