//! The summary that is printed after a run. A line begins with a label, padded to 13 columns, or is indented and
//! continues the label above it. Most private functions here return the lines for one label.

mod exchange;
mod faults;
mod traffic;

use std::fmt::Write as _;

use super::outage::Outage;
use super::results::sorted_latencies;
use crate::cause::{self, culprit, story};
use crate::check::{Checked, Finding, FindingName, Goal, ReadCheck, Validity};
use crate::history::{Action, Options, Run, StderrTail};
use crate::statistics::quantile;
use crate::text::{counted, percentage, printable};

/// The label that begins a line about a node's protocol mistake.
pub const MISTAKE_LABEL: &str = "mistake";

/// The label of the line with the command that shows the lesson about the first cause.
pub const LESSON_LABEL: &str = "lesson";

/// The label that begins the last part of a summary, a node's log.
pub const STDERR_LABEL: &str = "stderr";

/// The summary, one fact per line, without the closing sentence about the verdict.
pub fn lines(options: &Options, run: &Run, checked: &Checked) -> Vec<String> {
    [
        results(options, run, checked),
        explanation(options, run, checked),
    ]
    .concat()
}

/// The first part of the summary: the measurements, and the results of the checks.
pub fn results(options: &Options, run: &Run, checked: &Checked) -> Vec<String> {
    let mut lines = Vec::new();
    if run.interrupted {
        let seconds = run.ended.since(run.began).as_secs_f64();
        lines.push(format!(
            "interrupted  after {seconds:.1} s; the results cover the run until then"
        ));
    }

    lines.extend([operations(checked), availability(options, checked)]);
    lines.push(faults::line(options, run));
    lines.extend(Outage::of(options, run).map(|outage| outage.line()));
    lines.extend(model(options, run));
    lines.extend(
        run.import
            .notes
            .iter()
            .map(|note| format!("note         {note}")),
    );
    lines.extend(latencies(run));
    lines.extend(messages(run));
    lines.extend(traffic::line(run));
    lines.extend(findings(run, checked));
    lines.extend(proof(run, checked));
    lines.extend(maelstrom_disagreement(checked));
    lines.extend(final_values(run, checked));
    lines.extend(reads(options, checked));
    lines.extend(exchange::lines(options, run, checked));

    // The lines so far may quote arbitrary text from nodes.
    for line in &mut lines {
        *line = printable(line, LINE_CHARS);
    }
    lines
}

/// The rest of the summary: the nodes' mistakes, the causes with their lesson and their steps, and a node's log.
pub fn explanation(options: &Options, run: &Run, checked: &Checked) -> Vec<String> {
    let mut lines = Vec::new();
    lines.extend(
        run.mistakes
            .iter()
            .map(|mistake| format!("{MISTAKE_LABEL}      {mistake}")),
    );
    lines.extend(
        cause::lines(&checked.causes)
            .iter()
            .map(|line| printable(line, LINE_CHARS)),
    );
    lines.extend(steps(run, checked));
    lines.extend(log(options, run, checked));
    lines
}

/// The operations that contradict each other, or else the request and the reply of the one that fails a run.
pub(super) fn wrong_operations(options: &Options, run: &Run, checked: &Checked) -> Vec<String> {
    let mut lines = proof(run, checked);
    if lines.is_empty() {
        lines = exchange::lines(options, run, checked);
    }
    lines
        .iter()
        .map(|line| printable(line, LINE_CHARS))
        .collect()
}

/// The goals of a challenge as a table: each demand beside its measured value, and whether Maelstrom checks it too.
pub fn goals(checked: &Checked) -> Vec<String> {
    let row = |goal: &Goal| {
        let harness = match (goal.validity, goal.is_beyond_maelstrom) {
            (None, _) => "",
            (_, true) => "Quipu only",
            (_, false) => "Maelstrom too",
        };
        [
            goal.status().into(),
            goal.demand.clone(),
            goal.measured.clone(),
            harness.into(),
        ]
    };

    let heading = ["result", "goal", "measured", "checked by"].map(String::from);
    let rows: Vec<_> = [heading]
        .into_iter()
        .chain(checked.goals.iter().map(row))
        .collect();

    let [demand_width, value_width] =
        [1, 2].map(|column| rows.iter().map(|row| row[column].len()).max().unwrap_or(0));
    let line = |[status, demand, measured, harness]: &[String; 4]| {
        format!("{status:<12} {demand:<demand_width$}  {measured:<value_width$}  {harness}")
            .trim_end()
            .to_owned()
    };
    if checked.goals.is_empty() {
        Vec::new()
    } else {
        rows.iter().map(line).collect()
    }
}

/// Maximum length of a line that may contain answers of nodes.
const LINE_CHARS: usize = 1000;

/// Maximum length of a line about a message that shows a cause.
const STEP_CHARS: usize = 240;

/// The messages that show the first cause.
fn steps(run: &Run, checked: &Checked) -> Vec<String> {
    let story = checked
        .causes
        .first()
        .map(|cause| story::lines(&cause.story(run)))
        .unwrap_or_default();
    let heading = (!story.is_empty()).then(|| "steps        the messages that show it:".to_owned());
    heading
        .into_iter()
        .chain(
            story
                .iter()
                .map(|line| format!("  {}", printable(line, STEP_CHARS))),
        )
        .collect()
}

/// The last stderr lines of the node at fault, or of the first node with a log if none is at fault. They may contain a
/// stack trace. Empty if the run is valid, or if no node has a log.
fn log(options: &Options, run: &Run, checked: &Checked) -> Vec<String> {
    let Some(StderrTail { node, lines }) = culprit::log(options, run, checked) else {
        return Vec::new();
    };
    if lines.is_empty() {
        return vec![format!(
            "{STDERR_LABEL}       {node} wrote nothing; the logs of the other nodes are in node-logs/"
        )];
    }
    let heading = format!("{STDERR_LABEL}       the last lines of {node}'s log:");
    [heading]
        .into_iter()
        .chain(lines.iter().map(|line| format!("    {line}")))
        .collect()
}

fn operations(checked: &Checked) -> String {
    let stats = &checked.stats;
    let mut line = format!("operations   {}", stats.all.total());
    for (name, counts) in &stats.by_function {
        let _ = write!(line, "; {name}: {} ok", counts.ok);
        for (count, word) in [(counts.fail, "failed"), (counts.info, "indeterminate")] {
            if count > 0 {
                let _ = write!(line, ", {count} {word}");
            }
        }
    }
    line
}

fn availability(options: &Options, checked: &Checked) -> String {
    let all = checked.stats.all;
    let percent = percentage(all.ok, all.total());
    match options.availability {
        Some(target) => {
            format!(
                "available    {percent} % of operations (required: {:.2} %)",
                100.0 * target
            )
        }
        None => format!("available    {percent} % of operations"),
    }
}

/// The consistency models of transactions.
fn model(options: &Options, run: &Run) -> Option<String> {
    let how = if run.assumes_models {
        " (assumed, because the history does not tell; choose others with --consistency-models)"
    } else {
        ""
    };
    options
        .workload
        .has_transactions()
        .then(|| format!("model        {}{how}", options.consistency_models))
}

fn latencies(run: &Run) -> Vec<String> {
    if run.lacks_times {
        return vec!["latency      unknown, because the history has no times".into()];
    }

    let history = &run.history;
    let mut names: Vec<_> = history.iter().map(|op| op.action.name()).collect();
    names.sort_unstable();
    names.dedup();
    let line = |name: &&str| {
        let sorted = sorted_latencies(history.iter().filter(|op| op.action.name() == *name));
        let at = |share: f64| {
            quantile(&sorted, share).map_or_else(|| "-".into(), |ms| format!("{ms:.1}"))
        };
        format!(
            "latency      {name}: p50 {}, p95 {}, p99 {}, max {} ms",
            at(0.5),
            at(0.95),
            at(0.99),
            at(1.0)
        )
    };
    names.iter().map(line).collect()
}

/// The messages per operation, between nodes and between nodes and services. `None` if they were not counted, or if
/// there was no operation.
fn messages(run: &Run) -> Option<String> {
    let each = run.messages_per_operation()?;
    let network = &run.network;
    Some(format!(
        "messages     {each:.2} per operation between nodes and services ({} of {} in all)",
        network.servers.msg_count, network.all.msg_count
    ))
}

/// The sentences of all findings except the challenge's, and the visibility latencies of sets.
fn findings(run: &Run, checked: &Checked) -> Vec<String> {
    // The goals of a challenge have their own table.
    let findings = checked
        .findings
        .iter()
        .filter(|finding| finding.name != FindingName::Challenge);
    let mut lines: Vec<_> = findings.filter_map(finding_line).collect();

    let visible_after = if run.lacks_times {
        None
    } else {
        checked.workload().visible_after.as_ref()
    };
    if let Some(latencies) = visible_after.filter(|latencies| !latencies.is_empty()) {
        let at = |share: f64| quantile(latencies, share).unwrap_or_default();
        let lost = checked
            .workload()
            .details
            .get("lost-count")
            .and_then(serde_json::Value::as_u64);
        let lost = lost
            .filter(|lost| *lost > 0)
            .map(|lost| format!("{lost} never did; "));
        lines.push(format!(
            "visible      {} reached all nodes; {}time until then: p50 {}, p95 {}, p99 {}, max {} ms",
            counted(latencies.len(), "element"),
            lost.unwrap_or_default(),
            at(0.5),
            at(0.95),
            at(0.99),
            at(1.0)
        ));
    }
    lines
}

/// The operations of the first contradiction.
fn proof(run: &Run, checked: &Checked) -> Vec<String> {
    let Some(proof) = checked.workload().proofs.first() else {
        return Vec::new();
    };
    proof
        .story(&run.history)
        .iter()
        .map(|line| format!("{:13}{line}", ""))
        .collect()
}

/// Notes that Maelstrom's own checks would pass a run that ours do not.
fn maelstrom_disagreement(checked: &Checked) -> Option<String> {
    let has_failed = checked
        .findings
        .iter()
        .any(|finding| finding.validity != Validity::Valid);
    let differs = has_failed && checked.maelstrom == Validity::Valid;
    differs.then(|| "note         Maelstrom's own checks would call this run valid".into())
}

fn finding_line(finding: &Finding) -> Option<String> {
    finding
        .sentence
        .as_ref()
        .map(|sentence| format!("{:<12} {sentence}", finding.name))
}

/// The final values of a counter, and the acceptable ones.
fn final_values(run: &Run, checked: &Checked) -> Vec<String> {
    let Some(acceptable) = &checked.workload().acceptable else {
        return Vec::new();
    };

    let finals = run
        .history
        .iter()
        .filter(|op| op.is_final && op.action == Action::Read)
        .map(|op| match op.counter() {
            Some(value) => format!("n{} {value}", op.node),
            None => format!("n{} no answer", op.node),
        });
    let finals: Vec<_> = finals.collect();
    let acceptable = format!("acceptable   {acceptable}");
    if finals.is_empty() {
        return vec![acceptable];
    }
    let shown = if finals.len() > 10 {
        format!("{} ... ({} in all)", finals[..10].join(", "), finals.len())
    } else {
        finals.join(", ")
    };
    vec![acceptable, format!("final reads  {shown}")]
}

/// The results of the additional checks of every read.
fn reads(options: &Options, checked: &Checked) -> Vec<String> {
    let mut lines = Vec::new();
    for check in &checked.reads {
        if check.violations == 0 {
            continue;
        }
        let fails_run = options.strict || checked.has_goal(check.name);
        let effect = if fails_run {
            "this fails the run"
        } else {
            "this fails the run only with --strict"
        };
        let example = check.examples.first().map_or("", |example| &example.text);
        lines.push(format!(
            "every read   {}: violated in {} of {} cases ({effect}); the first: {example}",
            check.name, check.violations, check.checked
        ));
    }

    // A check that examined nothing is not reported as passed.
    let names = |wanted: fn(&&ReadCheck) -> bool| {
        checked
            .reads
            .iter()
            .filter(wanted)
            .map(|check| check.name.as_str())
            .collect::<Vec<_>>()
            .join(", ")
    };
    let passed = names(|check| check.checked > 0);
    let unrecorded = names(|check| !check.is_recorded);
    if lines.is_empty() && !passed.is_empty() {
        let result = match checked.workload().validity {
            Validity::Invalid => "passed only these weaker checks",
            Validity::Valid | Validity::Unknown => "passed",
        };
        lines.push(format!("every read   {result}: {passed}"));
    }
    if !unrecorded.is_empty() {
        lines.push(format!("not recorded {unrecorded}"));
    }
    lines
}

#[cfg(test)]
mod tests {
    use quipu_node::{Reply, Time};

    use super::*;
    use crate::history::{Answer, Operation, Outcome, Workload};
    use crate::workload::check;

    #[test]
    fn answers_are_shortened_and_without_control_characters() {
        let text = format!("\u{1b}[2J{}", "long ".repeat(1000));
        let asked = Operation {
            worker: 0,
            process: 0,
            node: 0,
            action: Action::Echo("hi".into()),
            is_final: false,
            invoked: Time::ZERO,
            completed: Time::from_millis(1),
            answer: Answer::Given,
            outcome: Outcome::Ok(Reply::Echo(text.as_str().into())),
        };
        let run = Run {
            history: vec![asked],
            ..Run::default()
        };
        let options = Options {
            workload: Workload::Echo,
            ..Options::default()
        };
        let lines = lines(&options, &run, &check(&options, &run.history, &[]));
        let line = lines
            .iter()
            .find(|line| line.starts_with("workload"))
            .unwrap();
        assert!(line.contains("got \\u{1b}[2Jlong long"), "{line}");
        assert!(line.chars().count() < 1100);
    }
}
