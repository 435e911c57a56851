//! `g-counter` and `pn-counter`: every final read must show an acceptable sum. If too many adds are indeterminate, the
//! verdict is unknown.

pub(super) mod reads;

use std::collections::BTreeSet;

use quipu_maelstrom::ReplyShape;
use quipu_node::Request;
use serde_json::json;

use super::{ClientView, Generator, Rules};
use crate::check::{AcceptableSums, Finding, FindingName, Incarnations, ReadCheck, Validity};
use crate::history::{Action, Operation, Outcome};
use crate::text::are;

/// The final reads agree, so the missing adds are lost for good.
const LOST: &str = "lost updates: all final reads agree, but adds are missing";
/// A node is behind the others.
const STALE: &str = "stale: adds are missing from a final read";
const TWICE: &str = "counted twice: a final read contains an add more than once";
/// With positive and negative deltas, losing some adds can look like repeating others.
const LOST_OR_TWICE: &str =
    "lost or counted twice: all final reads agree on a wrong sum, which either would explain";
const STALE_OR_TWICE: &str =
    "stale or counted twice: a final read is wrong, which either would explain";
const INVENTED: &str = "a final read shows a sum that neither lost nor repeated adds explain";

/// True if this kind of failure of a counter can mean that adds are lost for good.
pub fn is_lost_add(kind: &str) -> bool {
    matches!(kind, LOST | LOST_OR_TWICE)
}

/// True if this kind of failure of a counter can mean that a final read is stale.
pub fn is_stale_read(kind: &str) -> bool {
    matches!(kind, STALE | STALE_OR_TWICE)
}

/// A counter.
pub(super) struct Counter {
    /// True if clients also subtract.
    pub(super) can_subtract: bool,
}

impl Rules for Counter {
    fn draw(&self, generator: &mut Generator) -> Action {
        loop {
            let adds = generator.rng.below(2) == 0;
            let action = if adds {
                Action::Add(generator.delta())
            } else {
                Action::Read
            };
            // Without subtractions, a third of the operations are adds.
            if self.allows(&action) {
                break action;
            }
        }
    }

    fn request(&self, action: &Action, _: &ClientView) -> Option<(Request, ReplyShape)> {
        if self.allows(action) {
            request(action)
        } else {
            None
        }
    }

    fn check_history(&self, incarnations: &Incarnations, history: &[Operation]) -> Finding {
        let adds = Adds::of(history);
        let acceptable = adds.acceptable();
        let finals: Vec<_> = history
            .iter()
            .filter(|op| op.is_final)
            .filter_map(|op| op.counter().map(|value| (op, value)))
            .collect();
        let values: Vec<_> = finals.iter().map(|(_, value)| *value).collect();
        let wrong: Vec<_> = finals
            .iter()
            .filter(|(_, value)| !acceptable.contains(*value))
            .collect();

        let (validity, sentence) = if !wrong.is_empty() {
            let mut listed = BTreeSet::new();
            let list: Vec<_> = wrong
                .iter()
                .filter(|(op, value)| listed.insert((op.node, *value)))
                .map(|(op, value)| format!("n{} read {value}", op.node))
                .collect();
            let of = if finals.len() == 1 {
                "the final read is".into()
            } else {
                format!(
                    "{} of {} final reads {}",
                    wrong.len(),
                    finals.len(),
                    are(wrong.len())
                )
            };
            let choice = match acceptable.intervals() {
                [(from, to)] if from == to => "",
                _ => "one of ",
            };
            let text = format!(
                "{of} wrong: {}, but the sum should be {choice}{acceptable}",
                list.join(", ")
            );
            (Validity::Invalid, Some(text))
        } else if finals.is_empty() {
            (
                Validity::Unknown,
                Some("no final read was answered, so the counter's value is unknown".into()),
            )
        } else {
            let inconclusive_reason = adds.inconclusive_reason(&values);
            (
                if inconclusive_reason.is_some() {
                    Validity::Unknown
                } else {
                    Validity::Valid
                },
                inconclusive_reason,
            )
        };

        let details = json!({
            "acceptable": intervals(&acceptable),
            "final-reads": values.iter().map(|value| to_json(*value)).collect::<Vec<_>>(),
            "errors": wrong
                .iter()
                .map(|(op, value)| json!({ "node": format!("n{}", op.node), "process": op.process, "value": to_json(*value) }))
                .collect::<Vec<_>>(),
        });
        let kinds = if wrong.is_empty() {
            Vec::new()
        } else {
            vec![adds.kind(&values, incarnations.options().node_count)]
        };
        // Maelstrom looks only at the answered final reads.
        let maelstrom = Validity::of(wrong.is_empty());
        let wrong_finals = wrong.iter().map(|(op, _)| op.process).collect();
        Finding {
            maelstrom,
            kinds,
            final_reads: finals.len(),
            wrong_finals,
            acceptable: Some(acceptable),
            ..Finding::new(FindingName::Workload, validity, details, sentence)
        }
    }

    fn check_reads(&self, _: &Incarnations, history: &[Operation]) -> Vec<ReadCheck> {
        let mut checks = reads::check(history);
        if !self.can_subtract {
            checks.push(reads::monotonic(history));
        }
        checks
    }

    fn trusts_errors(&self) -> bool {
        false
    }
}

impl Counter {
    /// False for a subtraction from a grow-only counter, and true for any other action.
    const fn allows(&self, action: &Action) -> bool {
        self.can_subtract || !matches!(action, Action::Add(..0))
    }
}

/// The request for an operation on a counter.
pub(super) fn request(action: &Action) -> Option<(Request, ReplyShape)> {
    Some(match action {
        Action::Add(delta) => (Request::Add(*delta), ReplyShape::Add),
        Action::Read => (Request::Read, ReplyShape::ReadCounter),
        _ => return None,
    })
}

/// The sums that a read may show once all adds of the history have been replicated.
pub(crate) fn acceptable_sums(history: &[Operation]) -> AcceptableSums {
    Adds::of(history).acceptable()
}

/// The deltas of a history's adds, by outcome.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Adds {
    /// Acknowledged adds, which count.
    acknowledged: Vec<i64>,
    /// Adds without a usable answer: none, a malformed one, or an indefinite error. They may count.
    unanswered: Vec<i64>,
    /// Adds refused with a definite error. Maelstrom does not trust such errors from counters: these adds may count
    /// too.
    refused: Vec<i64>,
}

impl Adds {
    pub(super) fn of(history: &[Operation]) -> Self {
        let mut adds = Self::default();
        for (op, delta) in history.iter().filter_map(|op| Some((op, op.delta()?))) {
            match op.outcome {
                Outcome::Ok(_) => adds.acknowledged.push(delta),
                Outcome::Info(_) if op.is_rejected() => adds.refused.push(delta),
                Outcome::Info(_) => adds.unanswered.push(delta),
                Outcome::Fail(_) => {}
            }
        }
        adds
    }

    /// The sums that a final read may show.
    pub(super) fn acceptable(&self) -> AcceptableSums {
        AcceptableSums::new(
            sum(&self.acknowledged),
            &[&self.unanswered[..], &self.refused].concat(),
        )
    }

    /// The sums that a final read may show if refused adds never count.
    pub(super) fn acceptable_without_refused(&self) -> AcceptableSums {
        AcceptableSums::new(sum(&self.acknowledged), &self.unanswered)
    }

    /// Returns the reason why acceptable final reads prove little: so many adds are indeterminate that they could hide
    /// the loss of many acknowledged ones. Refused adds count as indeterminate only if a final read cannot be explained
    /// without them.
    pub(super) fn inconclusive_reason(&self, finals: &[i128]) -> Option<String> {
        let without_refused = self.acceptable_without_refused();
        let errors_are_definite = finals.iter().all(|value| without_refused.contains(*value));
        let refused = if errors_are_definite {
            &[][..]
        } else {
            &self.refused
        };

        let count = self.unanswered.len() + refused.len();
        let acknowledged = magnitude(&self.acknowledged);
        let indeterminate = magnitude(&self.unanswered) + magnitude(refused);
        if count < MIN_INDETERMINATE || indeterminate * INDETERMINATE_FACTOR < acknowledged {
            return None;
        }

        Some(format!(
            "inconclusive: {count} of {} adds have an unknown outcome; their sum, {indeterminate}, could hide lost adds \
         of the same size (sum of the acknowledged adds: {acknowledged})",
            self.acknowledged.len() + self.unanswered.len() + self.refused.len(),
        ))
    }

    /// The kind of failure, determined by whether missing or repeated adds explain the wrong final reads.
    pub(super) fn kind(&self, finals: &[i128], node_count: u16) -> &'static str {
        if finals
            .iter()
            .any(|value| self.is_off_by_less_than_an_add(*value))
        {
            return INVENTED;
        }

        let acceptable = self.acceptable();
        let all = [&self.acknowledged[..], &self.unanswered, &self.refused].concat();
        let if_lost = AcceptableSums::new(0, &all);
        // Each add may count once more; the unanswered and refused ones may not have happened at all.
        let repeatable = [&all[..], &self.unanswered, &self.refused].concat();
        let if_repeated = AcceptableSums::new(sum(&self.acknowledged), &repeatable);

        let explains = |sums: &AcceptableSums| {
            finals
                .iter()
                .all(|value| acceptable.contains(*value) || sums.contains(*value))
        };
        // A single read does not show whether the other nodes lack the same adds.
        let agree = (finals.len() > 1 || node_count == 1)
            && finals.windows(2).all(|pair| pair[0] == pair[1]);
        match (explains(&if_lost), explains(&if_repeated), agree) {
            (true, false, true) => LOST,
            (true, false, false) => STALE,
            (false, true, _) => TWICE,
            (true, true, true) => LOST_OR_TWICE,
            (true, true, false) => STALE_OR_TWICE,
            (false, false, _) => INVENTED,
        }
    }

    /// True if a value is wrong by less than the smallest increment, as after rounding. The subset sums of many large
    /// adds are approximate, and would not show that.
    fn is_off_by_less_than_an_add(&self, value: i128) -> bool {
        let smallest = self.acknowledged.iter().filter(|delta| **delta != 0).min();
        let smallest = smallest.and_then(|delta| u128::try_from(*delta).ok());
        let error = value.abs_diff(sum(&self.acknowledged));
        self.unanswered.is_empty()
            && self.refused.is_empty()
            && (1..smallest.unwrap_or(0)).contains(&error)
    }
}

/// Final reads are inconclusive if at least this many adds are indeterminate, and a quarter of what was acknowledged
/// could be missing unnoticed. A few adds without an answer are normal, even in a short run.
const MIN_INDETERMINATE: usize = 5;
const INDETERMINATE_FACTOR: u128 = 4;

fn sum(deltas: &[i64]) -> i128 {
    deltas.iter().copied().map(i128::from).sum()
}

/// The sum of the deltas' magnitudes.
fn magnitude(deltas: &[i64]) -> u128 {
    deltas
        .iter()
        .map(|delta| u128::from(delta.unsigned_abs()))
        .sum()
}

/// True if `found` is a more specific kind than `wanted`. A short run often allows a distinction that a long one did
/// not.
pub(super) fn is_narrower(found: &str, wanted: &str) -> bool {
    match wanted {
        LOST_OR_TWICE => [LOST, TWICE].contains(&found),
        STALE_OR_TWICE => [STALE, TWICE].contains(&found),
        _ => false,
    }
}

/// The intervals as they appear in the results.
pub(super) fn intervals(acceptable: &AcceptableSums) -> serde_json::Value {
    acceptable
        .intervals()
        .iter()
        .map(|(from, to)| [to_json(*from), to_json(*to)])
        .collect::<Vec<_>>()
        .into()
}

/// A value as JSON. Values beyond 64 bits are written as text, because they would be rounded.
pub(super) fn to_json(value: i128) -> serde_json::Value {
    i64::try_from(value).map_or_else(|_| json!(value.to_string()), |int| json!(int))
}
