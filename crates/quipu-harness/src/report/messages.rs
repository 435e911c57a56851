//! The log of all messages of a run: `messages.jsonl`.

use std::io::{self, Write};

use serde::Serialize;
use serde_json::value::RawValue;

use super::page::from_trace;
use crate::history::Run;

/// A message in the log. Times are in nanoseconds, on the clock of the history.
#[derive(Serialize)]
struct Recorded<'a> {
    id: u64,
    sent: u64,
    src: &'a str,
    dest: &'a str,
    /// delivered, duplicated, lost, or `on its way` when the run ended.
    fate: &'static str,
    /// The times of arrival: several if the message was duplicated.
    received: &'a [u64],
    /// The reason why the message was lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    lost: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    body: Option<&'a RawValue>,
    /// A description, if there is no JSON body: Redis-compatible servers get commands instead, and bodies beyond a
    /// total size are not kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    text: Option<&'a str>,
}

/// Writes all messages as JSON lines, in the order of sending.
pub fn write_messages(run: &Run, mut out: impl Write) -> io::Result<()> {
    let (messages, _) = from_trace(&run.trace, &[]);
    for message in &messages {
        let fate = match (message.received.len(), &message.lost) {
            (0, None) => "on its way",
            (0, Some(_)) => "lost",
            (1, _) => "delivered",
            _ => "duplicated",
        };
        let body = run
            .bodies
            .get(message.id)
            .and_then(|body| serde_json::from_str(body).ok());

        let line = Recorded {
            id: message.id,
            sent: message.sent,
            src: &message.from,
            dest: &message.to,
            fate,
            received: &message.received,
            lost: message.lost.as_deref(),
            body,
            text: body.is_none().then_some(&message.label),
        };
        serde_json::to_writer(&mut out, &line)?;
        out.write_all(b"\n")?;
    }
    Ok(())
}
