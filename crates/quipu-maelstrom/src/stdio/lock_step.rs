//! Runs a [`Session`], a node with its runtime, in virtual time, under the control of `quipu test --virtual`.
//!
//! The simulator sends the time and at most one message. The program answers with its output and its next
//! deadline. `docs/internals/lock-step.md` in Quipu's repository defines the protocol.

use std::io::{self, BufRead, ErrorKind, Write};
use std::path::Path;
use std::{env, hint};

use quipu_node::{Identity, Node, Time};

use super::{Session, recover};

/// Returns true if the simulator has started this process.
pub(super) fn is_requested() -> bool {
    // The simulator searches the binary for this name, so the optimizer must keep it in one piece.
    env::var_os(hint::black_box("QUIPU_LOCK_STEP")).is_some()
}

/// Answers the simulator's commands until they end. The first command sets the working directory of the process, and
/// gives the seed from which `session` creates the session. `records_in` is the directory of the node's record file,
/// if its records are stored.
pub(super) fn run<M>(
    commands: &mut dyn BufRead,
    answers: &mut dyn Write,
    session: impl FnOnce(u64) -> Session<M>,
    records_in: Option<&Path>,
) -> io::Result<()>
where
    M: FnOnce(&Identity) -> Box<dyn Node>,
{
    let mut lines = commands.lines();
    let Some(line) = lines.next().transpose()? else {
        return Ok(());
    };
    let (seed, start_nanos, directory) = parse_start(&line).ok_or_else(|| unexpected(&line))?;
    env::set_current_dir(directory)?;

    let mut session = if records_in.is_some() {
        session(seed).with_records()
    } else {
        session(seed)
    };

    let mut records = None;
    loop {
        let log = std::mem::take(session.log());
        let output = std::mem::take(session.output());
        // The node's clock starts at zero, as in real time.
        let deadline = session
            .next_due()
            .map(|due| start_nanos.saturating_add(due.as_nanos()));
        answers.write_all(&encode_response(log.as_bytes(), &output, deadline))?;
        answers.flush()?;

        let Some(line) = lines.next().transpose()? else {
            return Ok(());
        };

        let (time, message) = parse_step(&line).ok_or_else(|| unexpected(&line))?;
        let now = Time::from_nanos(time.saturating_sub(start_nanos));
        if let Some(message) = message {
            session.line(now, now, message.as_bytes());
        }
        if let (Some(directory), None) = (records_in, &records) {
            records = recover(&mut session, directory)?;
        }

        // A durable record can set a timer that is due at once, and a timer can persist a record.
        loop {
            session.advance(now);
            let batch = session.take_records();
            let Some(file) = &mut records else { break };
            if batch.is_empty() {
                break;
            }
            file.append(&batch)?;
            session.synced(now);
        }
    }
}

/// Parses `start SEED TIME DIRECTORY`.
fn parse_start(line: &str) -> Option<(u64, u64, &str)> {
    let (seed, rest) = line.strip_prefix("start ")?.split_once(' ')?;
    let (time, directory) = rest.split_once(' ')?;
    Some((seed.parse().ok()?, time.parse().ok()?, directory))
}

/// Parses `step TIME` and `step TIME MESSAGE`.
fn parse_step(line: &str) -> Option<(u64, Option<&str>)> {
    let rest = line.strip_prefix("step ")?;
    match rest.split_once(' ') {
        Some((time, message)) => Some((time.parse().ok()?, Some(message))),
        None => Some((rest.parse().ok()?, None)),
    }
}

fn unexpected(line: &str) -> io::Error {
    let message =
        format!("QUIPU_LOCK_STEP is set, but this input is not a lock-step command: {line}");
    io::Error::new(ErrorKind::InvalidData, message)
}

/// Encodes the response to a command: the log lines, the output lines, and a final `wait` with the next deadline. `log`
/// and `output` consist of whole lines.
fn encode_response(log: &[u8], output: &[u8], deadline: Option<u64>) -> Vec<u8> {
    let mut answer = Vec::new();
    for (prefix, text) in [(b"log ", log), (b"out ", output)] {
        for line in text.split_inclusive(|byte| *byte == b'\n') {
            answer.extend_from_slice(prefix);
            answer.extend_from_slice(line);
        }
    }

    let last = match deadline {
        Some(deadline) => format!("wait {deadline}\n"),
        None => "wait\n".to_owned(),
    };
    answer.extend_from_slice(last.as_bytes());
    answer
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use quipu_node::nodes::{Call, PerRequest};
    use quipu_node::{Reply, Request, Rng};

    use super::*;

    const INIT: &str = r#"{"src":"c0","dest":"n0","body":{"type":"init","msg_id":1,"node_id":"n0","node_ids":["n0"]}}"#;
    const ADD: &str = r#"{"src":"c1","dest":"n0","body":{"type":"add","msg_id":2,"delta":1}}"#;

    async fn slow(call: Call, _: Request) -> Reply {
        call.line.pause(Duration::from_nanos(500)).await;
        Reply::AddOk
    }

    fn run_commands(commands: &str) -> io::Result<String> {
        let make = |_: &Identity| -> Box<dyn Node> { Box::new(PerRequest::new(slow)) };
        let mut answers = Vec::new();
        run(
            &mut commands.as_bytes(),
            &mut answers,
            |seed| Session::new(make, seed, false),
            None,
        )?;
        Ok(String::from_utf8(answers).unwrap())
    }

    #[test]
    fn a_timer_becomes_a_deadline_on_the_simulators_clock() {
        let commands =
            format!("start 1 1000 .\nstep 1000 {INIT}\nstep 2000 {ADD}\nstep 2499 ?\nstep 2500\n");
        let answers = run_commands(&commands).unwrap();
        let starts = [
            "wait",
            "out {",
            "wait",
            "wait 2500",
            "log input line 3",
            "wait 2500",
            "out {",
            "wait",
        ];
        assert_eq!(answers.lines().count(), starts.len(), "{answers}");
        assert!(
            answers
                .lines()
                .zip(starts)
                .all(|(line, start)| line.starts_with(start)),
            "{answers}"
        );
    }

    #[test]
    fn arbitrary_commands_end_without_a_panic() {
        assert!(
            run_commands(INIT)
                .unwrap_err()
                .to_string()
                .contains("not a lock-step command")
        );

        let pieces = [
            "step ",
            "start ",
            "7",
            "18446744073709551615",
            " ",
            "\n",
            "-",
            INIT,
        ];

        for seed in 0..500 {
            let mut rng = Rng::new(seed);
            let noise: String = (0..8).map(|_| pieces[rng.index(pieces.len())]).collect();
            let answers = run_commands(&format!("start 1 9 .\nstep {noise}"));
            assert!(
                answers.is_err() || answers.is_ok_and(|text| text.ends_with("wait\n")),
                "seed {seed}"
            );
        }
    }
}
