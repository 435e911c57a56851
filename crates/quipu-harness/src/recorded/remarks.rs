//! Adds to the findings about a recorded history what its reader needs to interpret them.

use std::collections::{BTreeMap, BTreeSet};

use quipu_node::Value;

use crate::check::{Checked, Finding, FindingName, Validity};
use crate::history::{Action, Operation, Options, Run, Workload};
use crate::workload::transaction_results;

/// The maximum number of keys, and of values, in a legend.
const MAX_NAMES: usize = 16;

/// Says so if the history fails only Maelstrom's rule that each kind of operation must succeed once.
///
/// Maelstrom applies the rule to whole runs, never to a single register, and Knossos does not have it. For a single
/// register, it therefore counts only with `strict`.
pub(super) fn separate_success_rule(options: &Options, run: &Run, checked: &mut Checked) {
    let is_register = options.workload == Workload::LinKv;
    let is_vacuous = is_register && checked.stats.all.ok == 0;
    let passes = |finding: &Finding| match finding.name {
        FindingName::Stats => true,
        FindingName::Workload if is_vacuous => finding.validity != Validity::Invalid,
        _ => finding.validity == Validity::Valid,
    };
    let fails_strict = options.strict && checked.reads.iter().any(|check| check.violations > 0);
    if fails_strict || !checked.findings.iter().all(passes) {
        return;
    }
    let stats = checked
        .findings
        .iter_mut()
        .find(|finding| finding.name == FindingName::Stats);
    let Some(sentence) = stats.and_then(|stats| stats.sentence.as_mut()) else {
        return;
    };

    let result = match (is_register, is_vacuous) {
        (true, true) => "is trivially linearizable",
        (true, false) => "is linearizable",
        (false, _) => "passes the check of its workload",
    };
    *sentence = format!(
        "the history {result}, and fails only Maelstrom's rule that each kind of operation must succeed once: {sentence}"
    );

    if run.import.is_single_register && !options.strict {
        sentence.push_str(" (for a single register, the rule counts only with --strict)");
        for finding in &mut checked.findings {
            finding.validity = Validity::Valid;
        }
        checked.verdict = Validity::Valid;
        checked.kinds.clear();
    }
}

/// Names the original keys and values in the sentences about a failure.
pub(super) fn add_legends(run: &Run, checked: &mut Checked) {
    let Some(finding) = checked
        .findings
        .last_mut()
        .filter(|finding| finding.validity != Validity::Valid)
    else {
        return;
    };

    if let Some(sentence) = &mut finding.sentence {
        let operations = finding.proofs.first().map(|proof| &*proof.operations);
        let legend = operations.map_or_else(
            || legend_of_sentence(run, sentence),
            |operations| legend(run, operations),
        );
        sentence.push_str(&legend);
        if run.lacks_times && !finding.proofs.is_empty() {
            sentence.push_str(" (the history has no times, so each event counts as 0.001 ms)");
        }
    }
    for proof in &mut finding.proofs {
        proof.sentence.push_str(&legend(run, &proof.operations));
    }
}

/// The legend for the operations with these indices.
fn legend(run: &Run, operations: &[usize]) -> String {
    let accesses = operations
        .iter()
        .flat_map(|index| accesses(&run.history[*index]));
    let (keys, values): (BTreeSet<_>, Vec<_>) = accesses.unzip();
    describe(run, &keys, &values.into_iter().flatten().collect())
}

/// The legend for all numbers in a sentence.
fn legend_of_sentence(run: &Run, sentence: &str) -> String {
    let words = sentence.split(|c: char| !c.is_alphanumeric());
    let numbers = words.filter_map(|word| word.parse().ok()).collect();
    describe(run, &numbers, &numbers)
}

/// Returns ` (key 1 is "x", value 2 is "a")`, or an empty text if none of the numbers replaces anything.
fn describe(run: &Run, keys: &BTreeSet<u64>, values: &BTreeSet<u64>) -> String {
    let list = |noun: &str, numbers: &BTreeSet<u64>, names: &BTreeMap<u64, String>| {
        let entry = |number| Some(format!("{noun} {number} is {}", names.get(number)?));
        numbers
            .iter()
            .filter_map(entry)
            .take(MAX_NAMES)
            .collect::<Vec<_>>()
    };

    let entries = [
        list("key", keys, &run.import.keys),
        list("value", values, &run.import.values),
    ]
    .concat();
    if entries.is_empty() {
        String::new()
    } else {
        format!(" ({})", entries.join(", "))
    }
}

/// The keys of an operation, each with the values that it reads or writes there.
fn accesses(op: &Operation) -> Vec<(u64, Vec<u64>)> {
    let number = |value: &Value| u64::try_from(value.as_int()?).ok();
    match op.action {
        Action::ReadKey(key) => {
            let shown = op.counter().and_then(|value| value.try_into().ok());
            vec![(key, shown.into_iter().collect())]
        }
        Action::WriteKey { key, value }
        | Action::Send {
            key,
            message: value,
        } => vec![(key, vec![value])],
        Action::SwapKey { key, from, to } => vec![(key, vec![from, to])],
        _ => transaction_results(op)
            .unwrap_or_default()
            .iter()
            .filter_map(|step| {
                let values = step
                    .value
                    .as_list()
                    .unwrap_or(std::slice::from_ref(&step.value));
                Some((
                    number(&step.key)?,
                    values.iter().filter_map(number).collect(),
                ))
            })
            .collect(),
    }
}
