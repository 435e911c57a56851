//! Converts a run into the content of its *page*, the HTML report.

use std::collections::BTreeMap;

use quipu_node::Service;
use quipu_sim::{Endpoint, LossCause, TraceEvent, TraceKind};
use serde_json::Value as Json;

use super::data::{
    FinalRead, Metric, PageData, PageEvent, PageEventKind, PageFault, PageFinding, PageGoal,
    PageLog, PageMessage, PageMistake, PageOperation, PageOutcome, PageReadCheck, Verdict,
};
use super::{proof, why};
use crate::cause::culprit;
use crate::cause::story::Sentence;
use crate::check::{Checked, Finding, FindingName, Validity};
use crate::history::{Action, Operation, Options, Outcome, Run, fault_window};

/// The labels of a run on its page, and the paths of its files.
#[derive(Clone, Copy, Debug)]
pub struct RunLabels<'a> {
    /// The node: the name of a built-in one with its settings, or the program.
    pub node: &'a str,
    /// The command line that repeats the run.
    pub command: &'a str,
    /// True if time was simulated.
    pub is_virtual: bool,
    /// The paths of the other result files.
    pub files: &'a [String],
}

impl PageData {
    /// Creates the page of a run. `story` describes it in sentences; it is empty for long runs.
    pub fn from_run(
        options: &Options,
        labels: RunLabels<'_>,
        run: &Run,
        checked: &Checked,
        story: &[Sentence],
    ) -> Self {
        let (messages, events) = from_trace(&run.trace, story);
        let operations = operations(run, checked);
        Self {
            causes: why::causes(run, checked, &operations),
            log: culprit::log(options, run, checked).map(|log| PageLog {
                node: log.node,
                lines: log.lines,
            }),
            goals: checked.goals.iter().map(PageGoal::from).collect(),
            proofs: proof::proofs(&run.history, checked),
            title: format!("{} on {}", subject(options), labels.node),
            node: labels.node.into(),
            command: labels.command.into(),
            seed: Some(options.seed),
            virtual_time: labels.is_virtual,
            lacks_times: run.lacks_times,
            began: run.began.as_nanos(),
            healed: run.healed.as_nanos(),
            ended: run.ended.as_nanos(),
            verdict: checked.verdict.into(),
            maelstrom: checked.maelstrom.into(),
            strict: options.strict,
            findings: checked.findings.iter().map(PageFinding::from).collect(),
            reads: checked.reads.iter().map(PageReadCheck::from).collect(),
            acceptable: checked
                .workload()
                .acceptable
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default(),
            finals: finals(run, checked),
            metrics: metrics(run),
            mistakes: run.mistakes.iter().map(PageMistake::from).collect(),
            operations,
            faults: faults(run),
            fault_remark: fault_window::lacks_partition(options, run)
                .then(|| "The options ask for partitions, but no link was cut".into()),
            messages,
            events,
            messages_total: run.network.all.send_count,
            story: story.iter().map(|sentence| sentence.text.clone()).collect(),
            marked: marked(checked, story),
            story_stderr: story_stderr(story),
            files: labels.files.to_vec(),
        }
    }
}

/// The sentence with the decisive message of the first cause.
fn marked(checked: &Checked, story: &[Sentence]) -> Option<usize> {
    let decisive = checked.causes.first()?.message?;
    story.iter().position(|it| it.messages.contains(&decisive))
}

fn story_stderr(story: &[Sentence]) -> BTreeMap<usize, PageLog> {
    let log = |(index, sentence): (usize, &Sentence)| {
        let stderr = sentence.stderr.as_ref()?;
        let node = Endpoint::Node(stderr.node).to_string();
        let lines = stderr.lines.clone();
        Some((index, PageLog { node, lines }))
    };
    story.iter().enumerate().filter_map(log).collect()
}

/// The challenge of a run, or else its workload.
pub(crate) fn subject(options: &Options) -> String {
    options
        .run_title()
        .unwrap_or_else(|| options.workload.to_string())
}

impl From<Validity> for Verdict {
    fn from(validity: Validity) -> Self {
        match validity {
            Validity::Valid => Self::Valid,
            Validity::Unknown => Self::Unknown,
            Validity::Invalid => Self::Invalid,
        }
    }
}

impl From<&Finding> for PageFinding {
    fn from(finding: &Finding) -> Self {
        Self {
            name: finding.name.to_string(),
            verdict: finding.validity.into(),
            sentence: finding.sentence.clone(),
            details: match finding.name {
                FindingName::Challenge => "see the goals above".into(),
                _ => scalar_details(finding),
            },
        }
    }
}

/// The scalar details of a finding. Nested details are only in the results file.
fn scalar_details(finding: &Finding) -> String {
    let plain = finding
        .details
        .iter()
        .filter(|(name, _)| *name != "valid?")
        .filter_map(|(name, value)| {
            let text = match value {
                Json::Number(number) if number.is_f64() => format!("{:.4}", number.as_f64()?),
                Json::String(text) => text.clone(),
                Json::Number(_) | Json::Bool(_) => value.to_string(),
                Json::Null | Json::Array(_) | Json::Object(_) => return None,
            };
            Some(format!("{name} {text}"))
        });
    plain.collect::<Vec<_>>().join(", ")
}

impl From<&crate::check::ReadCheck> for PageReadCheck {
    fn from(check: &crate::check::ReadCheck) -> Self {
        Self {
            name: check.name.to_string(),
            is_recorded: check.is_recorded,
            checked: check.checked,
            violations: check.violations,
            examples: check
                .examples
                .iter()
                .map(|example| example.text.clone())
                .collect(),
        }
    }
}

impl From<&crate::history::Mistake> for PageMistake {
    fn from(mistake: &crate::history::Mistake) -> Self {
        Self {
            node: mistake.node.clone(),
            description: mistake.kind.description().into(),
            count: mistake.count,
            examples: mistake.examples.clone(),
        }
    }
}

/// The final reads whose action is `Read`. Other final operations, such as the polls of `kafka` and the dequeues of
/// `queue`, are not among them.
fn finals(run: &Run, checked: &Checked) -> Vec<FinalRead> {
    let wrong = &checked.workload().wrong_finals;
    let finals = run
        .history
        .iter()
        .filter(|op| op.is_final && op.action == Action::Read);
    let final_read = |op: &Operation| FinalRead {
        worker: op.worker,
        node: format!("n{}", op.node),
        value: op.outcome.to_string(),
        right: op.is_ok() && !wrong.contains(&op.process),
    };
    finals.map(final_read).collect()
}

fn metrics(run: &Run) -> Vec<Metric> {
    let each = run.messages_per_operation().map(|each| Metric {
        name: "Messages per operation".into(),
        value: format!("{each:.2}"),
        note: "between nodes and services".into(),
    });
    each.into_iter().collect()
}

/// Converts the history, and attaches a description to each operation that a check found wrong.
fn operations(run: &Run, checked: &Checked) -> Vec<PageOperation> {
    let examples = checked.reads.iter().flat_map(|check| &check.examples);
    let blamed = checked
        .workload()
        .blamed
        .iter()
        .map(|operation| (*operation, "part of a contradiction"));
    let wrong: BTreeMap<usize, &str> = examples
        .map(|example| (example.operation, example.text.as_str()))
        .chain(blamed)
        .collect();

    let finals = finals(run, checked);
    let is_wrong_final = |op: &Operation| {
        op.is_final
            && finals
                .iter()
                .any(|read| read.worker == op.worker && !read.right && op.is_ok())
    };

    let operation = |(index, op): (usize, &Operation)| {
        let text = op.action.to_string();
        let (function, argument) = text.split_once(' ').unwrap_or((&text, ""));
        let found = wrong.get(&index).map(|text| (*text).to_owned());
        PageOperation {
            worker: op.worker,
            process: op.process,
            node: format!("n{}", op.node),
            function: function.into(),
            argument: argument.into(),
            result: op.outcome.to_string(),
            outcome: match op.outcome {
                Outcome::Ok(_) => PageOutcome::Ok,
                Outcome::Info(_) => PageOutcome::Info,
                Outcome::Fail(_) => PageOutcome::Fail,
            },
            invoked: op.invoked.as_nanos(),
            completed: op.completed.as_nanos(),
            is_final: op.is_final,
            wrong: found
                .or_else(|| is_wrong_final(op).then(|| "not an acceptable final value".into())),
        }
    };
    run.history.iter().enumerate().map(operation).collect()
}

/// The faults as time intervals, without the partitions that cut no link.
pub(super) fn faults(run: &Run) -> Vec<PageFault> {
    let windows = fault_window::effective_windows(&run.faults, run.ended);
    fault_window::with_imported(windows, run)
        .into_iter()
        .map(|window| PageFault {
            kind: window.kind.into(),
            text: window.text,
            from: window.from,
            to: window.to,
        })
        .collect()
}

/// Extracts the messages and other events of a trace. Each message gets the number of the sentence that describes it.
pub(crate) fn from_trace<'a>(
    trace: impl IntoIterator<Item = &'a TraceEvent>,
    story: &[Sentence],
) -> (Vec<PageMessage>, Vec<PageEvent>) {
    let mut messages: BTreeMap<u64, PageMessage> = BTreeMap::new();
    let mut events = Vec::new();
    let mut is_next_answer_stale = false;
    for event in trace {
        let at = event.at.as_nanos();
        match &event.kind {
            TraceKind::Sent => {
                let from_service = matches!(event.from, Endpoint::Service(_));
                let stale = from_service && std::mem::take(&mut is_next_answer_stale);
                messages.insert(event.id, message(event, stale, story));
            }
            TraceKind::Received | TraceKind::Duplicated => {
                if let Some(message) = messages.get_mut(&event.id) {
                    message.received.push(at);
                }
            }
            TraceKind::Lost(cause) => {
                if let Some(message) = messages.get_mut(&event.id) {
                    message.lost = Some(loss_reason(*cause).into());
                }
            }
            // Only seq-kv can have old states.
            TraceKind::Observed(_) if event.from != Endpoint::Service(Service::SeqKv) => {}
            TraceKind::Observed(observation) => {
                is_next_answer_stale = observation.picked < observation.newest;
                let kind = if is_next_answer_stale {
                    PageEventKind::Stale
                } else {
                    PageEventKind::Observed
                };
                let text = format!("state {} of {}", observation.picked, observation.newest);
                events.push(PageEvent {
                    at,
                    participant: event.from.to_string(),
                    kind,
                    text,
                });
            }
            TraceKind::Unwanted | TraceKind::Fault => {}
            TraceKind::Crashed => events.push(node_event(event, PageEventKind::Crashed)),
            TraceKind::Restarted => events.push(node_event(event, PageEventKind::Restarted)),
            TraceKind::Paused => events.push(node_event(event, PageEventKind::Paused)),
            TraceKind::Resumed => events.push(node_event(event, PageEventKind::Resumed)),
        }
    }
    (messages.into_values().collect(), events)
}

fn message(event: &TraceEvent, stale: bool, story: &[Sentence]) -> PageMessage {
    let position = story
        .iter()
        .position(|sentence| sentence.messages.contains(&event.id));
    PageMessage {
        id: event.id,
        from: event.from.to_string(),
        to: event.to.to_string(),
        sent: event.at.as_nanos(),
        received: Vec::new(),
        lost: None,
        label: event.label.clone(),
        stale,
        step: position.and_then(|index| u32::try_from(index + 1).ok()),
    }
}

fn node_event(event: &TraceEvent, kind: PageEventKind) -> PageEvent {
    PageEvent {
        at: event.at.as_nanos(),
        participant: event.from.to_string(),
        kind,
        text: event.label.clone(),
    }
}

/// The reason for a loss, as the page and the log of messages name it.
pub(crate) const fn loss_reason(cause: LossCause) -> &'static str {
    match cause {
        LossCause::Partition => "partition",
        LossCause::Loss => "loss",
        LossCause::Down => "node down",
        LossCause::NoSuchNode => "unknown receiver",
    }
}
