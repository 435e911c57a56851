//! Encodes the commands of the lock-step protocol and parses the lines of its answers.
//!
//! `docs/internals/lock-step.md` defines the protocol.

use std::path::Path;

use quipu_node::Time;

/// The command that starts the program in `directory`.
pub(super) fn start(seed: u64, now: Time, directory: &Path) -> Vec<u8> {
    let head = format!("start {seed} {} ", now.as_nanos());
    [
        head.as_bytes(),
        directory.as_os_str().as_encoded_bytes(),
        b"\n",
    ]
    .concat()
}

/// The command that runs the program at `now`. `input` is a line for its stdin, including the line feed.
pub(super) fn step(now: Time, input: Option<&[u8]>) -> Vec<u8> {
    let head = format!("step {}", now.as_nanos());
    match input {
        Some(line) => [head.as_bytes(), b" ", line].concat(),
        None => [head.as_bytes(), b"\n"].concat(),
    }
}

/// The command that ends the program at once. A host that answers with `exit` accepts another `start`.
pub(super) const STOP: &[u8] = b"stop\n";

/// A line of a host's answer.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line<'a> {
    /// A line of the program's stdout.
    Out(&'a [u8]),
    /// The unfinished last line of the program's stdout.
    Partial(&'a [u8]),
    /// A line of the program's stderr.
    Log(&'a [u8]),
    /// The last line of the answer.
    Last(Outcome),
}

/// The state of a program after a step.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// It waits for input, or for the deadline.
    Wait(Option<Time>),
    /// It has ended with this exit code.
    Exit(i32),
    /// It did something that cannot be simulated.
    Escape(String),
}

/// Parses a line without its line feed. A line that is not part of the protocol is output of the program that bypassed
/// the host.
pub(super) fn parse(line: &[u8]) -> Line<'_> {
    let (word, rest) = match line.iter().position(|byte| *byte == b' ') {
        Some(space) => (&line[..space], &line[space + 1..]),
        None => (line, &[][..]),
    };

    let text = || String::from_utf8_lossy(rest);
    let outcome = match word {
        b"out" => return Line::Out(rest),
        b"partial" => return Line::Partial(rest),
        b"log" => return Line::Log(rest),
        b"wait" if rest.is_empty() => Some(Outcome::Wait(None)),
        // A deadline beyond the range of the clock is never reached.
        b"wait" if rest.iter().all(u8::is_ascii_digit) => {
            Some(Outcome::Wait(text().parse().ok().map(Time::from_nanos)))
        }
        b"exit" => text().parse().ok().map(Outcome::Exit),
        b"escape" => Some(Outcome::Escape(text().into_owned())),
        _ => None,
    };
    outcome.map_or(Line::Out(line), Line::Last)
}

#[cfg(test)]
mod tests {
    use quipu_node::Rng;

    use super::*;

    #[test]
    fn lines_outside_the_protocol_are_output() {
        let cases = [
            ("out {}", Line::Out(b"{}")),
            ("out", Line::Out(b"")),
            ("log  indented", Line::Log(b" indented")),
            ("wait", Line::Last(Outcome::Wait(None))),
            (
                "wait 5",
                Line::Last(Outcome::Wait(Some(Time::from_nanos(5)))),
            ),
            (
                "wait 99999999999999999999999",
                Line::Last(Outcome::Wait(None)),
            ),
            ("exit 2", Line::Last(Outcome::Exit(2))),
            ("wait for it", Line::Out(b"wait for it")),
            ("exit now", Line::Out(b"exit now")),
            ("output", Line::Out(b"output")),
        ];
        for (line, expected) in cases {
            assert_eq!(parse(line.as_bytes()), expected, "{line}");
        }
    }

    #[test]
    fn arbitrary_output_survives_its_prefix() {
        let pieces: [&[u8]; 9] = [
            b"out", b"log", b"wait", b"exit", b"escape", b" ", b"7", b"-", b"\xff",
        ];
        for seed in 0..2000 {
            let mut rng = Rng::new(seed);
            let text: Vec<_> = (0..rng.below(6))
                .flat_map(|_| pieces[rng.index(9)])
                .copied()
                .collect();
            parse(&text);
            assert_eq!(
                parse(&[b"out ", &text[..]].concat()),
                Line::Out(&text),
                "seed {seed}"
            );
        }
    }
}
