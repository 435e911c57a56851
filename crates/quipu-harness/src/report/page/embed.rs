//! The part of a run that is embedded for the scripts of its HTML report, limited in size so that the page opens
//! quickly.
//!
//! A *lane* is the row of one worker in the timeline. The *decisive* message is the one in which the cause of a failure
//! shows.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::columns::{Role, columns, role_of};
use super::data::{PageData, PageEventKind, PageMessage, PageOperation, PageOutcome};
use super::diagram::is_drawn;
use super::plots::{Cell, RateBin, cells, rate_bins};
use super::text::shorten;

pub(super) const MAX_OPERATIONS: usize = 2000;
/// Maximum number of wrong and final operations that are embedded in addition to the first [`MAX_OPERATIONS`].
pub(super) const MAX_WRONG_OPERATIONS: usize = 200;
pub(super) const MAX_LANES: usize = 60;
/// Number of the first messages of the load that are embedded.
pub(super) const MAX_MESSAGES: usize = 400;
/// The title of the excerpt around the decisive message. The script opens this excerpt first.
const CAUSE: &str = "Cause";
/// Number of messages around a wrong operation that are embedded. Around the decisive message, it is half as many.
const MAX_MESSAGES_AROUND: usize = 120;
/// Maximum number of wrong operations that get an excerpt.
const MAX_EXCERPTS: usize = 3;
const MAX_PARTICIPANTS: usize = 60;
/// Maximum length of a label or a result, in characters.
const MAX_TEXT: usize = 90;
const MAX_EVENTS: usize = 600;
pub(super) const MAX_FAULTS: usize = 500;

/// The data for the scripts. Times are milliseconds since the load began.
#[derive(Debug, Serialize)]
pub(super) struct Embedded {
    healed: f64,
    ended: f64,
    pub(super) lanes: Vec<String>,
    pub(super) lanes_total: usize,
    pub(super) operations: Vec<ShownOperation>,
    pub(super) operations_total: usize,
    faults: Vec<ShownFault>,
    latency: BTreeMap<String, Vec<Cell>>,
    rate: Vec<RateBin>,
    /// The width of a bin of `rate`, in milliseconds.
    rate_width: f64,
    #[serde(rename = "places")]
    participants: Vec<String>,
    pub(super) messages: Vec<ShownMessage>,
    events: Vec<ShownEvent>,
    pub(super) excerpts: Vec<Excerpt>,
}

#[derive(Debug, Serialize)]
pub(super) struct ShownOperation {
    lane: usize,
    process: u32,
    #[serde(rename = "do")]
    action: String,
    result: String,
    outcome: PageOutcome,
    from: f64,
    to: f64,
    /// True for a final read.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    last: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) wrong: Option<String>,
}

#[derive(Debug, Serialize)]
struct ShownFault {
    kind: String,
    text: String,
    from: f64,
    to: f64,
}

#[derive(Debug, Serialize)]
pub(super) struct ShownMessage {
    id: u64,
    from: usize,
    to: usize,
    sent: f64,
    received: Vec<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lost: Option<String>,
    label: String,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    stale: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    decisive: bool,
}

#[derive(Debug, Serialize)]
struct ShownEvent {
    at: f64,
    #[serde(rename = "place")]
    participant: usize,
    kind: PageEventKind,
    text: String,
}

/// A time span of the message diagram to which the reader can jump.
#[derive(Debug, Serialize)]
pub(super) struct Excerpt {
    title: String,
    from: f64,
    to: f64,
    /// The time of the message on which the view opens.
    focus: f64,
}

impl Embedded {
    /// Number of participants in the message diagram.
    pub(super) const fn participant_count(&self) -> usize {
        self.participants.len()
    }
}

/// Selects the data to embed. A small run gets no messages, because the page has a static diagram of them.
pub(super) fn embed(data: &PageData) -> Embedded {
    let clock = Clock { began: data.began };
    let (lanes, lanes_total) = lanes(data);
    let (chosen, excerpts) = if is_drawn(data) {
        (Vec::new(), Vec::new())
    } else {
        messages(data, clock)
    };
    let (participants, sent) = with_participants(data, &chosen, clock);
    let (rate, rate_width) = rate_bins(data);
    let lane_names = lanes.values().map(|(_, name)| name.clone()).collect();

    Embedded {
        healed: clock.millis(data.healed),
        ended: clock.millis(data.ended),
        operations: operations(data, &lanes, clock),
        operations_total: data.operations.len(),
        lanes: lane_names,
        lanes_total,
        faults: data
            .faults
            .iter()
            .take(MAX_FAULTS)
            .map(|fault| ShownFault {
                kind: fault.kind.clone(),
                text: shorten(&fault.text, 160),
                from: clock.millis(fault.from),
                to: clock.millis(fault.to),
            })
            .collect(),
        latency: cells(data),
        rate,
        rate_width,
        events: events(data, &participants, clock),
        participants,
        messages: sent,
        excerpts,
    }
}

/// Converts the run's nanoseconds to the times of the page.
#[derive(Clone, Copy)]
struct Clock {
    began: u64,
}

impl Clock {
    /// Milliseconds since the load began, rounded to a tenth of a microsecond.
    fn millis(self, nanos: u64) -> f64 {
        let span = nanos.abs_diff(self.began);
        let sign = if nanos < self.began { -1.0 } else { 1.0 };
        sign * (span as f64 / 100.0).round() / 1e4
    }
}

/// The lane number and the name for each node and worker.
type Lanes = BTreeMap<(Role, u32), (usize, String)>;

/// The lanes of the workers shown, and the total number of workers.
///
/// Lanes are in the order of the map: by node, then by worker.
fn lanes(data: &PageData) -> (Lanes, usize) {
    let workers: BTreeMap<(Role, u32), &str> = data
        .operations
        .iter()
        .map(|op| ((role_of(&op.node), op.worker), op.node.as_str()))
        .collect();
    let total = workers.len();
    let named = workers.into_iter().take(MAX_LANES).enumerate();
    (
        named
            .map(|(lane, (key, node))| (key, (lane, format!("{node} · worker {}", key.1))))
            .collect(),
        total,
    )
}

/// The first operations, plus wrong and final ones beyond them. Those of a worker without a lane are left out, even if
/// they are wrong.
fn operations(data: &PageData, lanes: &Lanes, clock: Clock) -> Vec<ShownOperation> {
    let lane_of = |op: &PageOperation| {
        lanes
            .get(&(role_of(&op.node), op.worker))
            .map(|(lane, _)| *lane)
    };
    let on_lanes = || {
        data.operations
            .iter()
            .filter_map(|op| lane_of(op).map(|lane| (op, lane)))
    };

    let later = on_lanes().skip(MAX_OPERATIONS);
    let special = later
        .filter(|(op, _)| op.wrong.is_some() || op.is_final)
        .take(MAX_WRONG_OPERATIONS);
    let shown = on_lanes().take(MAX_OPERATIONS).chain(special);
    shown
        .map(|(op, lane)| ShownOperation {
            lane,
            process: op.process,
            action: shorten(format!("{} {}", op.function, op.argument).trim(), MAX_TEXT),
            result: shorten(&op.result, MAX_TEXT),
            outcome: op.outcome,
            from: clock.millis(op.invoked),
            to: clock.millis(op.completed),
            last: op.is_final,
            wrong: op.wrong.as_ref().map(|wrong| shorten(wrong, 2 * MAX_TEXT)),
        })
        .collect()
}

/// Selects the first messages of the load, and those around the decisive message and the first wrong operations.
/// Returns them with an excerpt for each group.
fn messages(data: &PageData, clock: Clock) -> (Vec<&PageMessage>, Vec<Excerpt>) {
    let first_of_load = data
        .messages
        .partition_point(|message| message.sent < data.began);
    let of_load = &data.messages[first_of_load..];
    let mut indices: BTreeSet<usize> = (0..of_load.len().min(MAX_MESSAGES)).collect();
    let sent_at = |index: usize| {
        of_load
            .get(index)
            .map_or(0.0, |message| clock.millis(message.sent))
    };
    let excerpt = |title: &str, from: usize, focus: usize, to: usize| Excerpt {
        title: title.into(),
        from: sent_at(from),
        to: sent_at(to),
        focus: sent_at(focus),
    };

    let mut excerpts = Vec::new();
    if let Some(last) = indices.last() {
        excerpts.push(excerpt("Beginning", 0, 0, *last));
    }

    if let Some(decisive) = of_load
        .iter()
        .position(|message| data.is_decisive(message.id))
    {
        let half = MAX_MESSAGES_AROUND / 4;
        let window = decisive.saturating_sub(half)..(decisive + half).min(of_load.len());
        excerpts.push(excerpt(CAUSE, window.start, decisive, window.end - 1));
        indices.extend(window);
    }

    let wrong = data
        .operations
        .iter()
        .filter(|op| op.wrong.is_some())
        .take(MAX_EXCERPTS);
    for (number, op) in wrong.enumerate() {
        let after = of_load.partition_point(|message| message.sent <= op.completed);
        let window = after.saturating_sub(MAX_MESSAGES_AROUND * 3 / 4)
            ..(after + MAX_MESSAGES_AROUND / 4).min(of_load.len());
        if !window.is_empty() {
            excerpts.push(excerpt(
                &format!("Wrong read {}", number + 1),
                window.start,
                after.saturating_sub(1),
                window.end - 1,
            ));
            indices.extend(window);
        }
    }

    (
        indices.into_iter().map(|index| &of_load[index]).collect(),
        excerpts,
    )
}

/// The participants of the chosen messages, and the messages with participants as indices. Keeps at most
/// `MAX_PARTICIPANTS`, and drops the messages from or to the others.
fn with_participants(
    data: &PageData,
    chosen: &[&PageMessage],
    clock: Clock,
) -> (Vec<String>, Vec<ShownMessage>) {
    if chosen.is_empty() {
        return (Vec::new(), Vec::new());
    }

    let seen: BTreeSet<&str> = chosen
        .iter()
        .flat_map(|message| [message.from.as_str(), message.to.as_str()])
        .collect();
    let all = columns(data).into_iter().map(|column| column.name);
    let participants: Vec<String> = all
        .filter(|name| seen.contains(name.as_str()))
        .take(MAX_PARTICIPANTS)
        .collect();
    let index: BTreeMap<&str, usize> = participants
        .iter()
        .enumerate()
        .map(|(index, name)| (name.as_str(), index))
        .collect();

    let messages = chosen.iter().filter_map(|message| {
        Some(ShownMessage {
            id: message.id,
            from: *index.get(message.from.as_str())?,
            to: *index.get(message.to.as_str())?,
            sent: clock.millis(message.sent),
            received: message
                .received
                .iter()
                .take(4)
                .map(|at| clock.millis(*at))
                .collect(),
            lost: message.lost.clone(),
            label: shorten(&message.label, MAX_TEXT),
            stale: message.stale,
            decisive: data.is_decisive(message.id),
        })
    });
    let messages = messages.collect();
    (participants, messages)
}

fn events(data: &PageData, participants: &[String], clock: Clock) -> Vec<ShownEvent> {
    let located = data.events.iter().filter_map(|event| {
        let participant = participants
            .iter()
            .position(|participant| *participant == event.participant)?;
        Some(ShownEvent {
            at: clock.millis(event.at),
            participant,
            kind: event.kind,
            text: shorten(&event.text, MAX_TEXT),
        })
    });
    located.take(MAX_EVENTS).collect()
}
