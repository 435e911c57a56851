//! Converts the events of Jepsen's nemesis to faults.
//!
//! Each test names its own functions, so they are classified by their words. An unknown function is a fault too.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::{Time, Value};
use quipu_sim::{Fault, Partition, PartitionKind};

use super::event::{Event, EventKind};
use crate::history::{ImportedFault, ImportedFaultKind as Kind};
use crate::text::printable;

/// The words in functions and their results that show the kind of a fault.
const KINDS: [(Kind, &str); 7] = [
    (Kind::Partition, "partition partitions isolate isolated cut"),
    (Kind::Kill, "kill killed crash restart"),
    (Kind::Pause, "pause paused resume unpause"),
    (Kind::Clock, "clock clocks bump strobe skew reset"),
    (Kind::Packet, "packet slow fast flaky"),
    (Kind::File, "file bitflip truncate corrupt"),
    (Kind::Membership, "member join leave grow shrink"),
];

/// The words in functions that end a fault.
const ENDINGS: &str = "stop heal recover resume unpause reset fast";

/// The maximum length of a fault's details.
const DETAILS_CHARS: usize = 200;

/// The faults of a history.
#[derive(Default)]
pub(super) struct Faults {
    /// The starts and ends of the partitions whose links are known.
    pub(super) partitions: Vec<(Time, Fault)>,
    /// All other faults.
    pub(super) others: Vec<ImportedFault>,
    /// For each kind, the index in `others` of the fault that has not ended.
    active: BTreeMap<Kind, usize>,
}

/// The effect of an operation of the nemesis.
enum Effect {
    /// A fault begins, and lasts until another operation ends it.
    Begin(Kind),
    /// A fault lasts as long as the operation.
    Momentary(Kind),
    End(Kind),
    EndAll,
    None,
}

impl Faults {
    /// Reads the faults. `nodes` are the names of the nodes; without any, they are n0, n1, and so on.
    pub(super) fn read(events: &[Event], nodes: &[String]) -> Self {
        let of_nemesis = || events.iter().filter(|event| event.process.is_none());
        let has_stop = of_nemesis().any(|event| event.function == "stop");
        let has_kill = of_nemesis().any(|event| kind_of(&event.function) == Some(Kind::Kill));
        let ended = events.last().map_or(Time::ZERO, |event| event.at);

        let mut faults = Self::default();
        let mut rest = of_nemesis().peekable();
        while let Some(first) = rest.next() {
            // Invocation and completion usually both have the type `info`.
            let completes = |next: &&Event| {
                next.function == first.function
                    && next.kind != EventKind::Invoke
                    && partition(&first.value, nodes).is_none()
            };
            let last = rest.next_if(completes).unwrap_or(first);

            match faults.effect(last, has_kill && !has_stop) {
                Effect::Begin(Kind::Partition) if last.function == "start-partition" => {
                    match partition(&last.value, nodes) {
                        Some(partition) => faults.partitions.push((last.at, partition)),
                        None => faults.begin(Kind::Partition, last, first.at, ended),
                    }
                }
                Effect::Begin(kind) => faults.begin(kind, last, first.at, ended),
                Effect::Momentary(kind) => faults.add(kind, last, first.at, last.at),
                Effect::End(kind) => faults.end(kind, last.at),
                Effect::EndAll => {
                    for kind in KINDS.iter().map(|(kind, _)| *kind).chain([Kind::Other]) {
                        faults.end(kind, last.at);
                    }
                }
                Effect::None => {}
            }
        }
        faults
    }

    /// Begins a fault, which replaces the active one of its kind.
    fn begin(&mut self, kind: Kind, completion: &Event, from: Time, to: Time) {
        self.end(kind, from);
        self.active.insert(kind, self.others.len());
        self.add(kind, completion, from, to);
    }

    fn add(&mut self, kind: Kind, completion: &Event, from: Time, to: Time) {
        let details = match &completion.value {
            Value::Null => String::new(),
            value => printable(&value.to_string(), DETAILS_CHARS),
        };
        self.others.push(ImportedFault {
            kind,
            function: completion.function.clone(),
            details,
            from: from.as_nanos(),
            to: to.as_nanos(),
        });
    }

    fn end(&mut self, kind: Kind, at: Time) {
        if let Some(index) = self.active.remove(&kind) {
            self.others[index].to = at.as_nanos();
        }
        if kind == Kind::Partition
            && matches!(self.partitions.last(), Some((_, Fault::Partition(_))))
        {
            self.partitions.push((at, Fault::Heal));
        }
    }

    /// Classifies an operation. `start` begins a fault in older tests, and restarts killed nodes in newer ones.
    /// `start_restarts` is true if the other functions of the history show the newer meaning.
    fn effect(&self, completion: &Event, start_restarts: bool) -> Effect {
        let function = &*completion.function;
        let has = |words| has_word(function, words);
        let is_active = |kind| self.active.contains_key(&kind);
        let result = completion.value.to_string();

        match kind_of(function) {
            _ if completion.kind == EventKind::Fail || has("check") => Effect::None,
            Some(kind) if has(ENDINGS) => Effect::End(kind),
            Some(kind) if has("restart") && is_active(kind) => Effect::End(kind),
            Some(kind) if has("restart") => Effect::Momentary(kind),
            Some(kind @ (Kind::File | Kind::Membership)) => Effect::Momentary(kind),
            Some(kind) => Effect::Begin(kind),

            None if has("start") => match kind_of(&result) {
                Some(kind) => Effect::Begin(kind),
                None if is_active(Kind::Kill) || has_word(&result, "all started") => {
                    Effect::End(Kind::Kill)
                }
                None if start_restarts && function == "start" => Effect::End(Kind::Kill),
                None => Effect::Begin(Kind::Other),
            },
            None if function == "stop" || has("heal recover") => Effect::EndAll,
            None if has("stop") && is_active(Kind::Other) => Effect::End(Kind::Other),
            None if has("stop") && has("node nodes db") => Effect::Begin(Kind::Kill),
            None => Effect::Momentary(Kind::Other),
        }
    }
}

fn kind_of(text: &str) -> Option<Kind> {
    let (kind, _) = KINDS.iter().find(|(_, words)| has_word(text, words))?;
    Some(*kind)
}

/// True if the text contains one of `words`, which spaces separate.
fn has_word(text: &str, words: &str) -> bool {
    text.split(|c: char| !c.is_alphanumeric()).any(|found| {
        words
            .split(' ')
            .any(|word| word.eq_ignore_ascii_case(found))
    })
}

/// Reads `[:isolated {receiver senders}]`. The partition gets the kind `Majority`, whichever links it cuts.
fn partition(result: &Value, nodes: &[String]) -> Option<Fault> {
    let [_, Value::Map(cut)] = result.as_list()? else {
        return None;
    };
    let number = |name: &str| match nodes.iter().position(|node| node == name) {
        Some(position) => u16::try_from(position).ok(),
        None => name.strip_prefix('n')?.parse().ok(),
    };
    let senders = |names: &Value| -> Option<BTreeSet<u16>> {
        let numbers = names.as_list()?.iter().map(|name| number(name.as_text()?));
        numbers.collect()
    };

    let blocked = cut
        .iter()
        .map(|(receiver, names)| Some((number(receiver)?, senders(names)?)));
    Some(Fault::Partition(Partition {
        kind: PartitionKind::Majority,
        blocked: blocked.collect::<Option<_>>()?,
    }))
}
