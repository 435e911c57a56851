//! The log of all messages of a run: `messages.jsonl`.

use std::io::{self, Write};

use quipu_node::Time;
use quipu_sim::{Endpoint, LossCause, TraceEvent, TraceKind};
use serde::de::Error as _;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

use super::page::{from_trace, loss_reason};
use crate::history::Run;
use crate::world::label;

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

/// The fields of [`Recorded`] from which a trace is rebuilt.
#[derive(Deserialize)]
struct Saved {
    id: u64,
    sent: u64,
    src: String,
    dest: String,
    received: Vec<u64>,
    lost: Option<String>,
    body: Option<Box<RawValue>>,
    text: Option<String>,
}

/// Rebuilds the messages of a trace from the output of [`write_messages`]. A loss gets the time of sending.
pub fn read_messages(text: &str) -> serde_json::Result<Vec<TraceEvent>> {
    let endpoint = |name: &str| {
        name.parse::<Endpoint>().map_err(|_| {
            serde_json::Error::custom(format!("`{name}` is not a node, a client or a service"))
        })
    };
    let causes = [
        LossCause::Partition,
        LossCause::Loss,
        LossCause::Down,
        LossCause::NoSuchNode,
    ];

    let mut trace = Vec::new();
    for message in serde_json::Deserializer::from_str(text).into_iter::<Saved>() {
        let message = message?;
        let from = endpoint(&message.src)?;
        let to = endpoint(&message.dest)?;
        let label = match message.body {
            Some(body) => label(from, to, body.get()),
            None => message.text.unwrap_or_default(),
        };
        let event = |at, kind| TraceEvent {
            at: Time::from_nanos(at),
            id: message.id,
            from,
            to,
            kind,
            label: label.clone(),
        };

        trace.push(event(message.sent, TraceKind::Sent));
        let mut arrivals = message.received.into_iter();
        trace.extend(arrivals.next().map(|at| event(at, TraceKind::Received)));
        trace.extend(arrivals.map(|at| event(at, TraceKind::Duplicated)));

        let lost = causes
            .into_iter()
            .find(|cause| message.lost.as_deref() == Some(loss_reason(*cause)));
        trace.extend(lost.map(|cause| event(message.sent, TraceKind::Lost(cause))));
    }

    trace.sort_by_key(|event| event.at);
    Ok(trace)
}
