//! The events of a recorded history, in our format or in Jepsen's. Both are maps with nearly the same keys.

use quipu_node::{Time, Value};
use quipu_sim::Fault;

use super::error::{ParseError, SyntaxError};
use super::{edn, printed, values};
use crate::history::NEMESIS;

/// The keys that mark a final read: Quipu's, Maelstrom's, and that of Maelstrom's `kafka` workload, in which only final
/// polls begin at offset 0.
const FINAL_READ_KEYS: [&str; 3] = ["final", "final?", "seek-to-beginning?"];

/// An event of a history.
#[derive(Clone, Debug)]
pub(super) struct Event {
    /// The number of its line in the file.
    pub line: usize,
    pub at: Time,
    pub kind: EventKind,
    /// The client's process. `None` for the nemesis.
    pub process: Option<u32>,
    /// The kind of operation, such as `read`: Jepsen's `:f`.
    pub function: String,
    pub value: Value,
    pub error: Value,
    pub is_final: bool,
    /// True if the answer did not have the documented format. Only our own histories record it.
    pub is_malformed: bool,
    /// The node's number, which Jepsen does not record.
    pub node: Option<u16>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EventKind {
    Invoke,
    Ok,
    Fail,
    Info,
}

/// The events of a history.
#[derive(Clone, Debug, Default)]
pub(super) struct Events {
    /// In the order of the file.
    pub(super) list: Vec<Event>,
    /// True if they were written by Quipu, not by Jepsen.
    pub(super) is_from_quipu: bool,
    /// True if any event has a time.
    pub(super) is_timed: bool,
    /// The line of the last event if it is truncated. That event is not in `list`.
    pub(super) cut_off: Option<usize>,
    /// False if the last event is truncated, or if the text is the log of a run that ended early.
    pub(super) is_complete: bool,
}

/// Reads a history, and detects its format: Quipu's JSON, or Jepsen's EDN or text. The times of Jepsen's events are
/// adjusted so that they strictly increase.
pub(super) fn read(text: &str) -> Result<Events, ParseError> {
    let begin = text
        .trim_start()
        .trim_start_matches(['[', '('])
        .trim_start();
    let is_json = begin
        .strip_prefix('{')
        .is_some_and(|rest| rest.trim_start().starts_with(['"', '}']));
    let read_all = match begin.as_bytes().first() {
        _ if is_json => values::read_json,
        Some(b'{' | b'#' | b';' | b']' | b')') | None => edn::read_all,
        Some(_) => printed::read_all,
    };

    let mut events = Events {
        is_from_quipu: is_json,
        ..Events::default()
    };
    events.cut_off = read_all(text, &mut |line, value| {
        events.is_timed |= value.get("time").is_some();
        events
            .list
            .push(Event::new(line, events.list.len(), &value)?);
        Ok(())
    })?;
    events.is_complete = events.cut_off.is_none() && !printed::is_unfinished(text);

    if !events.is_from_quipu {
        // The order of events in the file is authoritative, because clocks may be coarse or go back.
        let mut earliest = 0;
        for event in &mut events.list {
            event.at = event.at.max(Time::from_nanos(earliest));
            earliest = event.at.as_nanos().saturating_add(1);
        }
    }
    Ok(events)
}

impl Event {
    /// Reads an event. `index` is its position in the history.
    fn new(line: usize, index: usize, value: &Value) -> Result<Self, ParseError> {
        let missing = |field| ParseError::new(line, SyntaxError::MissingField(field));
        let get = |key: &str| value.get(key).cloned().unwrap_or(Value::Null);

        let kind = match get("type").as_text() {
            Some("invoke") => EventKind::Invoke,
            Some("ok") => EventKind::Ok,
            Some("fail") => EventKind::Fail,
            Some("info") => EventKind::Info,
            _ => return Err(missing("a type: invoke, ok, fail or info")),
        };
        let process = match get("process") {
            Value::Text(name) if &*name == NEMESIS => None,
            number => {
                let number = number
                    .as_int()
                    .and_then(|number| u32::try_from(number).ok());
                Some(number.ok_or_else(|| missing("a process: a number, or `nemesis`"))?)
            }
        };
        let function = get("f")
            .as_text()
            .ok_or_else(|| missing("a function `f`"))?
            .to_owned();

        // Some histories have no times. Their order then counts, and steps of a microsecond show it in the HTML report.
        let nanos = get("time").as_int().unwrap_or(1000 * index as i128);
        Ok(Self {
            line,
            at: Time::from_nanos(u64::try_from(nanos.max(0)).unwrap_or(u64::MAX / 2)),
            kind,
            process,
            function,
            value: get("value"),
            error: get("error"),
            is_malformed: get("malformed") == Value::Bool(true),
            is_final: FINAL_READ_KEYS
                .iter()
                .any(|key| get(key) == Value::Bool(true)),
            node: get("node")
                .as_text()
                .and_then(|name| name.strip_prefix('n')?.parse().ok()),
        })
    }

    /// The fault, if this is a nemesis event in our format.
    pub(super) fn fault(&self) -> Option<(Time, Fault)> {
        let fault = match &self.value {
            Value::Null => Value::text(&*self.function),
            details => Value::map([(&*self.function, details.clone())]),
        };
        let fault = serde_json::from_slice(quipu_maelstrom::to_json(&fault).as_bytes()).ok()?;
        self.process.is_none().then_some((self.at, fault))
    }
}
