//! Finds the first difference between two runs with the same seed, and its probable cause.

use std::fmt;
use std::time::SystemTime;

use quipu_node::Time;
use quipu_sim::{Endpoint, TraceKind};

use crate::history::Run;
use crate::text::printable;

/// Number of characters that are shown before and after the first difference of two bodies.
const CONTEXT_CHARS: usize = 100;

/// The first message that differs between two runs with the same seed.
#[derive(Clone, Debug)]
pub struct Divergence {
    /// The message in each run. `None` if that run has no further message.
    messages: [Option<Sent>; 2],
}

/// A message that a node sent.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Sent {
    at: Time,
    from: Endpoint,
    to: Endpoint,
    body: String,
}

impl Divergence {
    /// Compares the messages that the nodes sent in two traced runs. Returns `None` if they are the same.
    pub(super) fn between(first: &Run, second: &Run) -> Option<Self> {
        let mut first = sent_messages(first);
        let mut second = sent_messages(second);
        loop {
            match [first.next(), second.next()] {
                [None, None] => return None,
                [one, other] if one == other => {}
                messages => return Some(Self { messages }),
            }
        }
    }

    fn bodies(&self) -> [&str; 2] {
        self.messages
            .each_ref()
            .map(|sent| sent.as_ref().map_or("", |sent| sent.body.as_str()))
    }

    /// Guesses the cause from the two bodies.
    fn cause(&self) -> &'static str {
        let now = SystemTime::UNIX_EPOCH
            .elapsed()
            .unwrap_or_default()
            .as_secs_f64();
        if self.bodies().iter().all(|body| contains_time(body, now)) {
            "it reads the real clock: the message contains the current time"
        } else {
            "it depends on something outside the simulation, such as the real clock, the system's random numbers, \
            a process id, a memory address, a native thread, or a file outside its directory"
        }
    }
}

fn sent_messages(run: &Run) -> impl Iterator<Item = Sent> {
    let events = run
        .trace
        .iter()
        .filter(|event| event.kind == TraceKind::Sent);
    events
        .filter(|event| matches!(event.from, Endpoint::Node(_)))
        .map(|event| Sent {
            at: event.at,
            from: event.from,
            to: event.to,
            body: run.bodies.get(event.id).unwrap_or(&event.label).to_owned(),
        })
}

/// True if a number in `text` is within an hour of the Unix time `now`, in seconds or a smaller unit.
fn contains_time(text: &str, now: f64) -> bool {
    let numbers = text
        .split(|c: char| !c.is_ascii_digit())
        .filter_map(|digits| digits.parse::<f64>().ok());
    numbers.into_iter().any(|number| {
        [1.0, 1e3, 1e6, 1e9]
            .iter()
            .any(|unit| (number / unit - now).abs() < 3600.0)
    })
}

impl fmt::Display for Divergence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(earlier) = self.messages.iter().flatten().min_by_key(|sent| sent.at) {
            writeln!(
                f,
                "{} cannot run in virtual time: {}",
                earlier.from,
                self.cause()
            )?;
        }
        write!(
            f,
            "the same seed ran twice, and this message was the first to differ:"
        )?;

        let [one, other] = self.bodies();
        let common = one
            .chars()
            .zip(other.chars())
            .take_while(|(one, other)| one == other)
            .count();
        let skipped = common.saturating_sub(CONTEXT_CHARS);

        for (run, sent) in (1..).zip(&self.messages) {
            let Some(Sent { at, from, to, body }) = sent else {
                write!(f, "\n    run {run}: no further message")?;
                continue;
            };
            let shown = printable(
                &body.chars().skip(skipped).collect::<String>(),
                2 * CONTEXT_CHARS,
            );
            let millis = at.as_secs_f64() * 1000.0;
            let dots = if skipped > 0 { "..." } else { "" };
            write!(
                f,
                "\n    run {run}: at {millis:.3} ms, {from} to {to}: {dots}{shown}"
            )?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_current_time_is_recognized_in_any_unit() {
        let now = 1_800_000_000.0;
        for text in [
            "1800000001.25",
            r#"{"id":"n1-1799999999123"}"#,
            "[3,1800000000123456789]",
        ] {
            assert!(contains_time(text, now), "{text}");
        }
        assert!(!contains_time("1700000000123, 18000000000", now));
    }
}
