//! `g-set`: a set that only grows. The checks also apply to broadcast.
//!
//! The check is Jepsen's full-set check, as used by Maelstrom, applied to every final read.
//!
//! Maelstrom reads every node at the end, in random order, but only the read that was invoked last decides. If one
//! node in five lacks elements, it notices in one run out of five. Here every final read counts, so the verdict is the
//! one that Maelstrom gives in the least favourable order. A final read must also not show elements that were never
//! added, which Maelstrom does not check.

pub(super) mod reads;

use std::collections::BTreeMap;

use quipu_maelstrom::{ReplyShape, to_json};
use quipu_node::{Request, Time, Value};
use serde_json::json;

use super::{ClientView, Generator, Rules, describe_type_mismatch, element_of};
use crate::check::{Finding, FindingName, Incarnations, ReadCheck, Validity};
use crate::history::{Action, Operation, Outcome};
use crate::text::counted;

const LOST: &str = "elements lost";
const REFUSED: &str = "a refused element is shown";
const NEVER_ADDED: &str = "a read shows an element that was never added";

/// Maximum number of elements named in a sentence.
const EXAMPLES: usize = 5;

pub(super) struct GSet;

impl Rules for GSet {
    fn draw(&self, generator: &mut Generator) -> Action {
        generator.element_or_read(Action::AddElement)
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        Some(match action {
            Action::AddElement(element) => {
                (Request::AddElement((*element).into()), ReplyShape::Add)
            }
            Action::Read => (Request::Read, ReplyShape::ReadElements),
            _ => return None,
        })
    }

    fn check_history(&self, _: &Incarnations, history: &[Operation]) -> Finding {
        check_history(history)
    }

    fn check_reads(&self, _: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        reads::check(history)
    }

    fn trusts_errors(&self) -> bool {
        false
    }
}

/// Facts about one element.
#[derive(Clone, Copy, Debug)]
struct Element {
    /// The invocation of its add.
    invoked: Time,
    /// True if its add counts as failed, so that no read may show it. See `Rules::trusts_errors`.
    refused: bool,
    /// The first time at which it was known to be added: acknowledged, or shown by a read.
    known_at: Option<Time>,
    /// The invocation of the latest read that shows it.
    last_present: Option<Time>,
    /// The invocation of the latest read that does not show it.
    last_absent: Option<Time>,
    /// True if a final read lacks it, although it was known when the read was invoked.
    missing: bool,
}

/// Jepsen's classification of an element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ElementOutcome {
    /// It was known to be added, but the last read lacks it.
    Lost,
    /// It is neither lost nor stable, for example because no read followed its add.
    NeverRead,
    /// The last read shows it. The latency is the time from when it was known to the last read that lacks it.
    Stable { latency_ms: u64 },
}

/// A final read, the known elements that it lacks, and the values that it shows although nobody had added them by then.
struct FinalRead<'a> {
    read: &'a Operation,
    /// The number of distinct elements that it shows.
    shown: usize,
    missing: Vec<u64>,
    never_added: Vec<&'a Value>,
}

/// Checks that the final reads show all elements that were added, and no others, and that no read at all shows an
/// element whose add has failed. Without a violation, the verdict is unknown if no element is stable.
pub(super) fn check_history(history: &[Operation]) -> Finding {
    let (elements, finals) = analyze(history);
    let ids = |wanted: fn(&Element) -> bool| -> Vec<u64> {
        elements
            .iter()
            .filter(|(_, element)| wanted(element))
            .map(|(id, _)| *id)
            .collect()
    };

    let lost = ids(|element| element.missing || element.outcome() == ElementOutcome::Lost);
    let refused = ids(|element| element.refused && element.last_present.is_some());
    let never_read = ids(|element| element.outcome() == ElementOutcome::NeverRead).len();
    let mut latencies: Vec<_> = elements
        .iter()
        .filter(|(_, element)| !element.missing)
        .filter_map(|(_, element)| match element.outcome() {
            ElementOutcome::Stable { latency_ms } => Some(latency_ms),
            _ => None,
        })
        .collect();
    latencies.sort_unstable();

    let incomplete_reads: Vec<_> = finals
        .iter()
        .filter(|found| !found.missing.is_empty())
        .collect();
    let never_added_values = || {
        finals
            .iter()
            .flat_map(|found| found.never_added.iter().copied())
    };
    let mut never_added: Vec<String> = never_added_values().map(to_json).collect();
    never_added.sort();
    never_added.dedup();

    let described = [
        (
            LOST,
            sentence(&lost, "lost").map(|text| text + &describe_missing_by_node(&incomplete_reads)),
        ),
        (REFUSED, sentence(&refused, "refused but shown")),
        (NEVER_ADDED, sentence(&never_added, "shown but never added")),
    ];
    let (kinds, mut sentences): (Vec<_>, Vec<_>) = described
        .into_iter()
        .filter_map(|(kind, text)| Some((kind, text?)))
        .unzip();

    // An element that comes back with another type explains the other anomalies, so report it first.
    let was_added = |value: &&Value| {
        value
            .to_string()
            .parse()
            .is_ok_and(|id| find(&elements, id).is_some())
    };
    if let Some(mismatch) = never_added_values()
        .filter(was_added)
        .find_map(describe_type_mismatch)
    {
        sentences.insert(0, mismatch);
    }

    let validity = match (kinds.is_empty(), latencies.is_empty()) {
        (false, _) => Validity::Invalid,
        (true, true) => Validity::Unknown,
        (true, false) => Validity::Valid,
    };
    if validity == Validity::Unknown {
        sentences.push("no element appears in the last reads".into());
    }

    let details = json!({
        "attempt-count": elements.len(),
        "stable-count": latencies.len(),
        "stale-count": latencies.iter().filter(|latency| **latency > 0).count(),
        "never-read-count": never_read,
        "lost-count": lost.len(),
        "lost": lost,
        "refused": refused,
        "strange": never_added,
        "stable-latencies": quantiles(&latencies),
        "final-reads": finals.iter().map(|found| found.shown).collect::<Vec<_>>(),
        "errors": incomplete_reads.iter().map(|found| found.to_json()).collect::<Vec<_>>(),
    });
    let sentence = (!sentences.is_empty()).then(|| sentences.join("; "));
    Finding {
        kinds,
        maelstrom: maelstrom_verdict(&elements),
        final_reads: finals.len(),
        wrong_finals: incomplete_reads
            .iter()
            .map(|found| found.read.process)
            .collect(),
        visible_after: Some(latencies),
        ..Finding::new(FindingName::Workload, validity, details, sentence)
    }
}

/// States how many elements are affected, if any, and names a few.
fn sentence<T: std::fmt::Display>(elements: &[T], what: &str) -> Option<String> {
    let examples: Vec<_> = elements
        .iter()
        .take(EXAMPLES)
        .map(ToString::to_string)
        .collect();
    let examples = examples.join(", ");
    match elements.len() {
        0 => None,
        1 => Some(format!("1 element was {what}: {examples}")),
        count => Some(format!("{count} elements were {what}, e.g. [{examples}]")),
    }
}

/// The element with this number.
fn find(elements: &[(u64, Element)], wanted: u64) -> Option<&Element> {
    let index = elements.binary_search_by_key(&wanted, |(id, _)| *id).ok()?;
    Some(&elements[index].1)
}

/// Maelstrom's verdict on this order of final reads.
fn maelstrom_verdict(elements: &[(u64, Element)]) -> Validity {
    let outcomes = || elements.iter().map(|(_, element)| element.outcome());
    if outcomes().any(|outcome| outcome == ElementOutcome::Lost) {
        Validity::Invalid
    } else if outcomes().any(|outcome| matches!(outcome, ElementOutcome::Stable { .. })) {
        Validity::Valid
    } else {
        Validity::Unknown
    }
}

/// Returns a clause with the number of elements that each node's final read lacks, or an empty string.
fn describe_missing_by_node(incomplete_reads: &[&FinalRead<'_>]) -> String {
    let mut max_missing: BTreeMap<u16, usize> = BTreeMap::new();
    for found in incomplete_reads {
        let missing = max_missing.entry(found.read.node).or_default();
        *missing = found.missing.len().max(*missing);
    }

    let mut list: Vec<_> = max_missing
        .iter()
        .take(10)
        .map(|(node, missing)| format!("n{node} {missing}"))
        .collect();
    if max_missing.len() > list.len() {
        list.push(format!(
            "and {}",
            counted(max_missing.len() - list.len(), "more node")
        ));
    }
    if list.is_empty() {
        String::new()
    } else {
        format!("; missing in final reads: {}", list.join(", "))
    }
}

/// All elements in ascending order, and all final reads that were answered.
fn analyze(history: &[Operation]) -> (Vec<(u64, Element)>, Vec<FinalRead<'_>>) {
    let mut elements: Vec<_> = attempts(history).into_iter().collect();
    let mut finals = Vec::new();

    // In order of invocation, because the last read decides.
    let mut reads: Vec<_> = history
        .iter()
        .filter_map(|op| op.elements().map(|values| (op, values)))
        .collect();
    reads.sort_by_key(|(op, _)| op.invoked);
    for (read, values) in reads {
        let shown = reads::ids(values);
        let mut missing = Vec::new();
        // Both are sorted, so one pass through `shown` is enough.
        let mut rest = shown.iter().peekable();
        for (id, element) in &mut elements {
            // A read that ended before the add began says nothing about the element.
            if element.invoked > read.completed {
                continue;
            }
            while rest.next_if(|next| *next < id).is_some() {}
            if rest.peek() == Some(&&*id) {
                element.record_known(read.completed);
                element.last_present = Some(read.invoked);
            } else {
                element.last_absent = Some(read.invoked);
                if read.is_final
                    && element
                        .known_at
                        .is_some_and(|known_at| known_at < read.invoked)
                {
                    element.missing = true;
                    missing.push(*id);
                }
            }
        }

        if read.is_final {
            let is_known = |value: &&Value| {
                let element = element_of(value).and_then(|id| find(&elements, id));
                element.is_some_and(|element| element.invoked <= read.completed)
            };
            let never_added = values.iter().filter(|value| !is_known(value)).collect();
            finals.push(FinalRead {
                read,
                shown: shown.len(),
                missing,
                never_added,
            });
        }
    }
    (elements, finals)
}

/// The elements that clients have tried to add.
fn attempts(history: &[Operation]) -> BTreeMap<u64, Element> {
    let attempt = |op: &Operation| {
        let element = Element {
            invoked: op.invoked,
            refused: matches!(op.outcome, Outcome::Fail(_)),
            known_at: op.is_ok().then_some(op.completed),
            last_present: None,
            last_absent: None,
            missing: false,
        };
        Some((op.element()?, element))
    };
    history.iter().filter_map(attempt).collect()
}

impl FinalRead<'_> {
    fn to_json(&self) -> serde_json::Value {
        json!({
            "node": format!("n{}", self.read.node),
            "process": self.read.process,
            "value": self.shown,
            "missing-count": self.missing.len(),
            "missing": self.missing.iter().take(32).collect::<Vec<_>>(),
        })
    }
}

impl Element {
    /// Records that the element was known at `at`.
    fn record_known(&mut self, at: Time) {
        self.known_at = Some(self.known_at.map_or(at, |known_at| known_at.min(at)));
    }

    /// Jepsen's classification, which depends on the read invoked last.
    fn outcome(&self) -> ElementOutcome {
        match (self.last_present, self.last_absent) {
            (Some(present), absent) if absent.is_none_or(|absent| absent < present) => {
                let settled = absent.unwrap_or(Time::ZERO);
                let latency = self
                    .known_at
                    .map_or(0, |known_at| settled.since(known_at).as_millis());
                ElementOutcome::Stable {
                    latency_ms: u64::try_from(latency).unwrap_or(u64::MAX),
                }
            }
            (_, Some(absent)) if self.known_at.is_some_and(|known_at| known_at < absent) => {
                ElementOutcome::Lost
            }
            _ => ElementOutcome::NeverRead,
        }
    }
}

/// The values at 0, 0.5, 0.95, 0.99 and 1 of a sorted list.
fn quantiles(sorted: &[u64]) -> serde_json::Value {
    let at = |quantile: f64| crate::statistics::quantile(sorted, quantile);
    json!({ "0": at(0.0), "0.5": at(0.5), "0.95": at(0.95), "0.99": at(0.99), "1": at(1.0) })
}
