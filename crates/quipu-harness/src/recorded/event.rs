//! The events of a recorded history, in our format or in Jepsen's. Both are maps with nearly the same keys.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::{Time, Value};
use quipu_sim::Fault;

use super::error::{ParseError, SyntaxError};
use super::{edn, order, printed, transactions, values};
use crate::history::NEMESIS;

/// The keys that mark a final read: Quipu's, Maelstrom's, and that of Maelstrom's `kafka` workload, in which only final
/// polls begin at offset 0.
const FINAL_READ_KEYS: [&str; 3] = ["final", "final?", "seek-to-beginning?"];

/// The latest time in nanoseconds. It leaves room to make equal times distinct.
const MAX_NANOS: u64 = u64::MAX / 2;

/// The maximum number of nodes that the options allow.
pub(super) const MAX_NODES: u16 = 1000;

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
    /// The key, if it has a field of its own.
    pub key: Option<Value>,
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
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Events {
    /// In the order of the file.
    pub(super) list: Vec<Event>,
    /// False if no client event names its process. All then have process 0.
    pub(super) has_processes: bool,
    /// True if they have the fields, the faults and the order of Quipu's own histories, in whichever syntax.
    pub(super) is_from_quipu: bool,
    /// True if any event has a time.
    pub(super) is_timed: bool,
    /// The line of the last event if it is truncated. That event is not in `list`.
    pub(super) cut_off: Option<usize>,
    /// False if the last event is truncated, or if the text is the log of a run that ended early.
    pub(super) is_complete: bool,
}

/// Reads a history in JSON, EDN or Jepsen's text form. The syntax has no effect on the result.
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

    let mut list = Vec::new();
    let mut processes = Vec::new();
    let mut is_timed = false;
    let mut has_own_fields = true;
    let cut_off = read_all(text, &mut |line, value| {
        // A whole test has its events under `history`.
        let inner = value.get("history").filter(|_| value.get("type").is_none());
        for value in inner
            .and_then(Value::as_list)
            .unwrap_or(std::slice::from_ref(&value))
        {
            is_timed |= nanos(value).is_some();
            has_own_fields &= nanos(value).is_some() && value.get("index").is_some();
            processes.push(value.get("process").cloned().unwrap_or(Value::Null));
            list.push(Event::new(line, list.len(), value)?);
        }
        Ok(())
    })?;

    let has_processes = number_processes(&mut list, &processes)?;
    infer_functions(&mut list)?;

    let is_own = |event: &Event| match event.process {
        Some(_) => event.node.is_some(),
        None => event.fault().is_some(),
    };
    Ok(Events {
        is_from_quipu: has_own_fields
            && !list.is_empty()
            && list.iter().all(is_own)
            && order::is_sorted_by_quipu(&list),
        list,
        has_processes,
        is_timed,
        cut_off,
        is_complete: cut_off.is_none() && !printed::is_unfinished(text),
    })
}

/// The events without those of the nemesis.
pub(super) fn of_clients(events: &[Event]) -> impl Iterator<Item = &Event> {
    events.iter().filter(|event| event.process.is_some())
}

/// The name of a keyword. Some converters to JSON keep its colon.
pub(super) fn keyword(value: &Value) -> Option<&str> {
    Some(value.as_text()?.trim_start_matches(':'))
}

/// The time of an event. Jepsen writes -1 if there is none.
fn nanos(event: &Value) -> Option<u64> {
    integer(event.get("time")?)?
        .min(MAX_NANOS.into())
        .try_into()
        .ok()
}

/// Reads an integer that a converter may have turned into text or a float. A fraction is rounded.
fn integer(value: &Value) -> Option<i128> {
    match value {
        Value::Float(float) => format!("{float:.0}").parse().ok(),
        Value::Text(digits) => digits.parse().ok(),
        other => other.as_int(),
    }
}

/// Sets the process of each event from its name in the file. A name that is no number gets an unused one, unless all
/// its events are `info`, like those of the nemesis. Returns false if the clients have no names.
fn number_processes(events: &mut [Event], names: &[Value]) -> Result<bool, ParseError> {
    let number = |name: &Value| u32::try_from(integer(name)?).ok();
    let mut numbers = BTreeSet::new();
    let mut others = BTreeSet::new();
    for (event, name) in events.iter().zip(names) {
        if let Some(number) = number(name) {
            numbers.insert(number);
        } else if *name == Value::Null
            || event.kind != EventKind::Info && keyword(name) != Some(NEMESIS)
        {
            others.insert(name);
        }
    }

    let unnamed = names.iter().position(|name| *name == Value::Null);
    if let Some(index) = unnamed.filter(|_| numbers.len() + others.len() > 1) {
        let error = SyntaxError::MissingField("a process if other events have one");
        return Err(ParseError::new(events[index].line, error));
    }

    let unused = (0..u32::MAX).filter(|number| !numbers.contains(number));
    let assigned: BTreeMap<_, _> = others.into_iter().zip(unused).collect();
    for (event, name) in events.iter_mut().zip(names) {
        event.process = number(name).or_else(|| assigned.get(name).copied());
    }
    Ok(unnamed.is_none())
}

/// Sets the missing functions: a completion has that of its invocation, and a transaction needs none.
fn infer_functions(events: &mut [Event]) -> Result<(), ParseError> {
    let mut open: BTreeMap<Option<u32>, usize> = BTreeMap::new();
    for index in 0..events.len() {
        let event = &events[index];
        let invocation = if event.kind == EventKind::Invoke {
            open.insert(event.process, index);
            None
        } else {
            open.remove(&event.process)
        };
        if !event.function.is_empty() {
            continue;
        }

        let is_transaction =
            transactions::is_transaction(&event.value) || matches!(event.value.as_list(), Some([]));
        let function = match invocation {
            Some(invocation) => events[invocation].function.clone(),
            None if event.process.is_none() => NEMESIS.into(),
            None if is_transaction => "txn".into(),
            None => {
                return Err(ParseError::new(
                    event.line,
                    SyntaxError::MissingField("a function `f`, or steps `r`, `w` and `append`"),
                ));
            }
        };
        events[index].function = function;
    }
    Ok(())
}

impl Event {
    /// Reads an event without its process. A missing function is empty. `index` is its position in the history.
    fn new(line: usize, index: usize, value: &Value) -> Result<Self, ParseError> {
        let missing = |field| ParseError::new(line, SyntaxError::MissingField(field));
        let get = |key: &str| value.get(key).cloned().unwrap_or(Value::Null);

        let kind = match keyword(&get("type")) {
            Some("invoke") => EventKind::Invoke,
            Some("ok") => EventKind::Ok,
            Some("fail") => EventKind::Fail,
            Some("info") => EventKind::Info,
            _ => return Err(missing("a type: invoke, ok, fail or info")),
        };

        Ok(Self {
            line,
            // Without times, steps of a microsecond show the order in the HTML report.
            at: Time::from_nanos(nanos(value).unwrap_or(1000 * index as u64)),
            kind,
            process: None,
            function: keyword(&get("f")).unwrap_or_default().to_owned(),
            value: get("value"),
            key: Some(get("key")).filter(|key| *key != Value::Null),
            error: get("error"),
            is_malformed: get("malformed") == Value::Bool(true),
            is_final: FINAL_READ_KEYS
                .iter()
                .any(|key| get(key) == Value::Bool(true)),
            node: get("node")
                .as_text()
                .and_then(|name| name.strip_prefix('n')?.parse().ok())
                .filter(|node| *node < MAX_NODES),
        })
    }

    /// The fault, if this is a nemesis event in our format.
    pub(super) fn fault(&self) -> Option<(Time, Fault)> {
        if self.process.is_some() {
            return None;
        }
        let fault = match &self.value {
            Value::Null => Value::text(&*self.function),
            details => Value::map([(&*self.function, details.clone())]),
        };
        let fault = serde_json::from_slice(quipu_maelstrom::to_json(&fault).as_bytes()).ok()?;
        Some((self.at, fault))
    }
}
