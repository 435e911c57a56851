//! Checks the final reads of a replicated type, each by itself and against each other. A *final read* is one after the
//! load, when faults have been healed and the replicas have had time to converge.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};

use super::{Finding, FindingName, Validity};
use crate::history::Operation;
use crate::text::counted;

/// A violation of the specification.
#[derive(Clone, Debug)]
pub(crate) struct Anomaly {
    /// The kind of failure, in a few words.
    pub(crate) kind: &'static str,
    /// A description for people.
    pub(crate) text: String,
}

/// The kind of failure for replicas that have received the same changes but show different values.
const DIFFERENT: &str = "final reads differ";

/// The start of the sentence about a wrong final read. The node's name follows.
pub const FINAL_READ_PREFIX: &str = "the final read at ";

/// Builds the workload's finding: checks each final read with `check_read`, and compares the final reads with each
/// other. The verdict is unknown if there is neither an anomaly nor a final read.
///
/// `shown` extracts the value of a read, or returns `None` to skip it. `history_anomalies` are further anomalies, which
/// concern the whole history.
pub(crate) fn finding<T: PartialEq>(
    history: &[Operation],
    shown: impl Fn(&Operation) -> Option<T>,
    to_json: impl Fn(&T) -> Json,
    check_read: impl Fn(&T) -> Vec<Anomaly>,
    history_anomalies: Vec<Anomaly>,
) -> Finding {
    let finals: Vec<(&Operation, T)> = history
        .iter()
        .filter(|op| op.is_final)
        .filter_map(|op| shown(op).map(|shown| (op, shown)))
        .collect();

    let mut anomalies = Vec::new();
    let mut errors = Vec::new();
    let mut wrong_finals = Vec::new();
    for (op, shown) in &finals {
        let found = check_read(shown);
        if !found.is_empty() {
            wrong_finals.push(op.process);
            errors.push(json!({
                "node": format!("n{}", op.node),
                "process": op.process,
                "value": to_json(shown),
            }));
        }
        anomalies.extend(found.into_iter().map(|anomaly| Anomaly {
            text: format!("{FINAL_READ_PREFIX}n{} {}", op.node, anomaly.text),
            ..anomaly
        }));
    }
    anomalies.extend(history_anomalies);

    if let Some([(one, _), (other, _)]) = finals
        .array_windows()
        .find(|[(_, one), (_, other)]| one != other)
    {
        let text = format!(
            "the final reads at n{} and n{} differ",
            one.node, other.node
        );
        anomalies.push(Anomaly {
            kind: DIFFERENT,
            text,
        });
    }

    let sentence = anomalies.first().map(|first| match anomalies.len() {
        1 => first.text.clone(),
        count => format!("{}; {}", first.text, counted(count - 1, "more problem")),
    });
    let details = json!({
        "final-reads": finals.iter().map(|(_, shown)| to_json(shown)).collect::<Vec<_>>(),
        "errors": errors,
        "problem-count": anomalies.len(),
        "problems": anomalies.iter().take(10).map(|anomaly| &anomaly.text).collect::<Vec<_>>(),
    });

    let mut kinds: Vec<_> = anomalies.iter().map(|anomaly| anomaly.kind).collect();
    let mut seen = BTreeSet::new();
    kinds.retain(|kind| seen.insert(*kind));
    let validity = match (kinds.is_empty(), finals.is_empty()) {
        (false, _) => Validity::Invalid,
        (true, true) => Validity::Unknown,
        (true, false) => Validity::Valid,
    };
    let final_reads = finals.len();
    Finding {
        final_reads,
        wrong_finals,
        kinds,
        ..Finding::new(FindingName::Workload, validity, details, sentence)
    }
}
