//! The latency monitor of Redis: events that took long.
//!
//! Nothing is recorded while `latency-monitor-threshold` is 0.

use std::collections::{BTreeMap, VecDeque};
use std::fmt::{self, Write as _};
use std::time::{Duration, Instant};

use crate::clock;

/// The maximum number of samples of an event that are kept, as in Redis.
const MAX_SAMPLES: usize = 160;

/// The size of a graph in characters.
const COLUMNS: usize = 80;
const ROWS: u64 = 4;

/// The events, each with its meaning and advice.
const EVENTS: [(&str, &str); 5] = [
    (
        "aof-write",
        "Writes to the write-ahead log were slow. Use a local disk, and look for other programs that write to it.",
    ),
    (
        "command",
        "Commands were slow. SLOWLOG GET lists them. Commands that iterate over the keyspace or a large key take time in \
         proportion to its size: use SCAN, HSCAN, SSCAN and ranges.",
    ),
    (
        "eviction-cycle",
        "Eviction was slow. Raise maxmemory, or write smaller values.",
    ),
    (
        "expire-cycle",
        "Removing expired keys was slow. Give different TTLs to keys that are written together.",
    ),
    (
        "fast-command",
        "Commands that normally take microseconds were slow, so the process was not scheduled. Look for other programs that use the CPU, \
         for swapping, and for a virtual machine that is paused.",
    ),
];

/// The events that have taken at least `threshold` milliseconds.
#[derive(Default)]
pub(crate) struct Latency {
    /// 0 switches the monitor off.
    threshold: u64,
    events: BTreeMap<&'static str, LatencyEvent>,
}

/// The samples of one event: the second, and the longest duration within it in milliseconds.
#[derive(Default)]
pub(crate) struct LatencyEvent {
    samples: VecDeque<(u64, u64)>,
    max: u64,
}

impl Latency {
    pub(crate) const fn threshold(&self) -> u64 {
        self.threshold
    }

    pub(crate) const fn set_threshold(&mut self, millis: u64) {
        self.threshold = millis;
    }

    #[inline]
    pub(crate) const fn is_on(&self) -> bool {
        self.threshold > 0
    }

    /// Records an event if it took long. `now` is the time in milliseconds.
    pub(crate) fn record(&mut self, event: &'static str, took: Duration, now: u64) {
        let millis = u64::try_from(took.as_millis()).unwrap_or(u64::MAX);
        if !self.is_on() || millis < self.threshold {
            return;
        }

        let event = self.events.entry(event).or_default();
        event.max = event.max.max(millis);
        match event.samples.back_mut() {
            Some((second, max)) if *second == now / 1000 => *max = millis.max(*max),
            _ => event.samples.push_back((now / 1000, millis)),
        }
        if event.samples.len() > MAX_SAMPLES {
            event.samples.pop_front();
        }
    }

    /// Returns the current instant as the start of an event, or `None` if the monitor is off.
    #[inline]
    pub(crate) fn begin(&self) -> Option<Instant> {
        self.is_on().then(clock::instant)
    }

    /// Records an event that [began](Self::begin) earlier and ends at `now`, in milliseconds.
    #[inline]
    pub(crate) fn end(&mut self, event: &'static str, begin: Option<Instant>, now: u64) {
        if let Some(begin) = begin {
            self.record(event, begin.elapsed(), now);
        }
    }

    pub(crate) fn events(&self) -> impl ExactSizeIterator<Item = (&'static str, &LatencyEvent)> {
        self.events.iter().map(|(name, event)| (*name, event))
    }

    pub(crate) fn find(&self, name: &[u8]) -> Option<(&'static str, &LatencyEvent)> {
        self.events()
            .find(|(event, _)| name.eq_ignore_ascii_case(event.as_bytes()))
    }

    /// Removes the named events, or all of them if `names` is empty. Returns the number removed.
    pub(crate) fn reset(&mut self, names: &[&[u8]]) -> usize {
        let before = self.events.len();
        let is_named = |event: &str| {
            names
                .iter()
                .any(|name| name.eq_ignore_ascii_case(event.as_bytes()))
        };
        self.events
            .retain(|event, _| !names.is_empty() && !is_named(event));
        before - self.events.len()
    }

    /// Returns the text of `LATENCY DOCTOR`: a summary of each event, with advice.
    pub(crate) fn report(&self) -> String {
        if self.events.is_empty() {
            return if self.is_on() {
                format!("Nothing has taken {} ms or more.\n", self.threshold)
            } else {
                "Latency monitoring is disabled. Enable it with CONFIG SET latency-monitor-threshold MILLISECONDS.\n".to_owned()
            };
        }

        let mut text = String::new();
        for (name, event @ LatencyEvent { max, .. }) in self.events() {
            let count = event.samples.len() as u64;
            let mean = event.samples.iter().map(|(_, millis)| millis).sum::<u64>() / count.max(1);
            let advice = EVENTS
                .iter()
                .find(|(known, _)| *known == name)
                .map_or("", |(_, advice)| advice);
            // Writing to a string does not fail.
            let _ = writeln!(
                text,
                "{name}: {count} times, {mean} ms on average, {max} ms at most. {advice}"
            );
        }
        text
    }
}

impl LatencyEvent {
    pub(crate) const fn samples(&self) -> &VecDeque<(u64, u64)> {
        &self.samples
    }

    /// Returns the longest duration since the last reset, in milliseconds.
    pub(crate) const fn max(&self) -> u64 {
        self.max
    }

    /// Draws the latest samples, with their age below. `now` is the time in seconds.
    pub(crate) fn graph(&self, name: &str, now: u64) -> Result<String, fmt::Error> {
        let samples: Vec<_> = self
            .samples
            .iter()
            .skip(self.samples.len().saturating_sub(COLUMNS))
            .copied()
            .collect();
        let durations = || samples.iter().map(|(_, millis)| *millis);
        let low = durations().min().unwrap_or(0);
        let high = durations().max().unwrap_or(0);

        let mut text = String::new();
        writeln!(
            text,
            "{name} - high {high} ms, low {low} ms (all time high {} ms)",
            self.max
        )?;
        writeln!(text, "{}", "-".repeat(COLUMNS))?;

        for row in (0..ROWS).rev() {
            let is_filled = |millis: u64| (millis - low) * (ROWS - 1) / (high - low).max(1) >= row;
            let line: String = durations()
                .map(|millis| if is_filled(millis) { '#' } else { ' ' })
                .collect();
            writeln!(text, "{}", line.trim_end())?;
        }

        let ages: Vec<String> = samples
            .iter()
            .map(|(second, _)| age(now.saturating_sub(*second)))
            .collect();
        for row in 0..ages.iter().map(String::len).max().unwrap_or(0) {
            let line: String = ages
                .iter()
                .map(|age| age.chars().nth(row).unwrap_or(' '))
                .collect();
            write!(text, "\n{}", line.trim_end())?;
        }
        text.push('\n');
        Ok(text)
    }
}

/// Returns a number of seconds in the largest unit that it fills.
fn age(seconds: u64) -> String {
    let units = [('d', 86_400), ('h', 3600), ('m', 60)];
    let (unit, size) = units
        .into_iter()
        .find(|(_, size)| seconds >= *size)
        .unwrap_or(('s', 1));
    format!("{}{unit}", seconds / size)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_events_are_kept_drawn_and_explained() {
        let mut latency = Latency::default();
        latency.record("command", Duration::from_secs(1), 0);
        assert!(
            latency
                .report()
                .starts_with("Latency monitoring is disabled")
        );

        latency.threshold = 100;
        for (seconds, millis) in [(1, 99), (1, 100), (2, 200), (2, 150), (70, 400)] {
            latency.record("command", Duration::from_millis(millis), 1000 * seconds);
        }
        let (name, event) = latency.find(b"COMMAND").unwrap();
        assert_eq!(event.samples, [(1, 100), (2, 200), (70, 400)]);

        let graph = event.graph(name, 70).unwrap();
        let lines: Vec<_> = graph.lines().collect();
        assert_eq!(
            lines[0],
            "command - high 400 ms, low 100 ms (all time high 400 ms)"
        );
        assert_eq!(lines[2..], ["  #", "  #", " ##", "###", "", "110", "mms"]);

        assert!(
            latency
                .report()
                .starts_with("command: 3 times, 233 ms on average, 400 ms at most. Commands")
        );
        assert_eq!((latency.reset(&[b"other"]), latency.reset(&[])), (0, 1));
    }
}
