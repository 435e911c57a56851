//! Tells an overloaded machine from a slow node, in a run in real time.
//!
//! A request is *late* if its running node did not answer it within a second. The machine *excuses* it if it withheld
//! the CPU for most of that wait. A node that sleeps or is deadlocked does not wait for a CPU, and one that spins uses
//! it, so neither is excused. If all late requests are, the checks of timeliness have no verdict. A wrong answer stays
//! wrong.
//!
//! The runs that classify a counter have a stricter rule. Their store is fast and loses nothing, so a timeout inside a
//! node fires only if the machine delays it, and the node may then answer wrongly in much less than a second.

use std::time::Duration;

use quipu_node::Time;
use quipu_sim::{Endpoint, TraceKind};
use serde_json::json;

use crate::check::stats::SERVED_WITHIN;
use crate::check::{
    Cause, CauseKind, Checked, Finding, FindingName, Goal, GoalName, Incarnations, ReadCheck,
    ReadCheckName, Support, Validity,
};
use crate::history::{
    Action, Answer, CpuSample, ExtraRun, MistakeKind, Operation, Options, Run, Workload,
};
use crate::workload::{check, failure_kinds};

/// The findings, read checks and goals that fail if answers are late, each as the goal that demands it.
const TIMELINESS: [GoalName; 6] = [
    GoalName::Finding(FindingName::Stats),
    GoalName::Finding(FindingName::Availability),
    GoalName::Finding(FindingName::NodeAvailability),
    GoalName::ReadCheck(ReadCheckName::EveryNodeAnswers),
    GoalName::ReadCheck(ReadCheckName::FinalReadsPresent),
    GoalName::ReadsServed,
];

/// The share of the load's duration spent waiting for a CPU, from which on the machine counts as busy.
const BUSY_SHARE: f64 = 0.3;

/// The shortest load whose throughput is rated. In a shorter one, the nodes are still warming up.
const MIN_LOAD: Duration = Duration::from_secs(5);

/// The CPU time after which a node that sends nothing counts as spinning.
const SPINNING: Duration = Duration::from_millis(100);

/// The number of later requests that a node must serve promptly to show that it could have answered an earlier one.
const OVERTAKING: usize = 3;

/// The shortest usual timeout of a node's request to a store.
const SHORT_TIMEOUT: Duration = Duration::from_millis(100);

/// Adds the finding [`FindingName::Overload`] if the machine did not keep up, and withdraws the blame for what that
/// explains.
pub fn account_for_overload(
    options: &Options,
    samples: &[CpuSample],
    run: &mut Run,
    checked: &mut Checked,
) {
    if run.interrupted || run.mistakes.iter().any(|it| it.kind == MistakeKind::Flood) {
        return;
    }

    if options.extra_run == Some(ExtraRun::IdleReader)
        && checked.workload().validity != Validity::Valid
        && let Some(finding) = find_provoked_timeout(options, samples, run)
    {
        checked.findings.insert(0, finding);
        return;
    }

    let incarnations = Incarnations::new(options, &run.faults);
    let late: Vec<_> = run
        .history
        .iter()
        .filter(|op| is_late(op) && incarnations.is_up(op))
        .collect();
    let excused = late
        .iter()
        .filter(|op| is_excused(samples, run, op))
        .count();
    let excuses_all =
        excused > 0 && excused == late.len() && !checked.causes.iter().any(proves_loop);

    let load = Load::measure(options, samples, run);
    let is_busy = load.waiting_share >= BUSY_SHARE
        && options.load_span() >= MIN_LOAD
        && 2 * excused >= late.len();
    let mut is_inconclusive = false;
    for goal in checked
        .goals
        .iter_mut()
        .filter(|goal| is_busy && load.explains_missed(goal))
    {
        goal.validity = Some(Validity::Unknown);
        is_inconclusive = true;
    }
    if !(excuses_all || is_inconclusive || is_busy && load.served_share() < 0.5) {
        return;
    }

    if excuses_all {
        run.mistakes
            .retain(|it| !matches!(it.kind, MistakeKind::Silent | MistakeKind::LateReply));
        checked.causes.retain(|cause| {
            !cause
                .operation
                .is_some_and(|it| run.history[it].answer == Answer::Missing)
        });
        // Errors that came promptly may have failed the same checks.
        if run
            .history
            .iter()
            .all(|op| op.is_ok() || is_late(op) || op.answer == Answer::Missing)
        {
            suspend_timeliness(checked, lacks_only_echoes(options, run));
            is_inconclusive |= checked.verdict != Validity::Valid;
        }
    }

    checked
        .findings
        .insert(0, load.finding(excused, is_inconclusive));
    update_verdict(options, checked);
}

/// Returns a finding if an add or the final read took long enough for a node's timeout, and the machine withheld the CPU
/// for at least half of such a timeout within one sample.
///
/// Any sample of the load counts, because the last moments of a run have none. One that includes the start of the nodes
/// counts only for its own operations, because starting nodes compete for the CPU on an idle machine too.
fn find_provoked_timeout(options: &Options, samples: &[CpuSample], run: &Run) -> Option<Finding> {
    let slow: Vec<_> = run
        .history
        .iter()
        .filter(|op| op.is_final || matches!(op.action, Action::Add(_)))
        .filter(|op| op.completed.since(op.invoked) >= SHORT_TIMEOUT)
        .collect();
    let withheld = samples
        .iter()
        .filter(|it| {
            slow.iter()
                .any(|op| it.from >= run.began || it.to > op.invoked)
        })
        .map(|it| it.stalled.max(it.harness_waiting) + it.longest_wait())
        .max()
        .filter(|withheld| *withheld >= SHORT_TIMEOUT / 2)?;

    let sentence = format!(
        "this machine was overloaded: its processes waited {} ms for a CPU, which can make a node's requests time out. \
         Close other programs, or add --virtual",
        withheld.as_millis()
    );
    Some(Finding {
        sentence: Some(sentence),
        ..Load::measure(options, samples, run).finding(slow.len(), false)
    })
}

fn is_late(op: &Operation) -> bool {
    op.completed.since(op.invoked) > SERVED_WITHIN
}

/// True if the trace proves a loop that a faster machine would not end.
const fn proves_loop(cause: &Cause) -> bool {
    cause.is_sure() && matches!(cause.kind, CauseKind::EndlessRetries | CauseKind::LockHeld)
}

/// True if the machine explains why a request was late.
fn is_excused(samples: &[CpuSample], run: &Run, op: &Operation) -> bool {
    let during = |measure: &dyn Fn(&CpuSample) -> Duration| {
        CpuSample::total(samples, op.invoked, op.completed, measure)
    };
    let half = op.completed.since(op.invoked) / 2;
    if during(&|it| it.stalled) >= half {
        return true;
    }
    if during(&|it| it.stalled + it.longest_wait()) < half {
        return false;
    }

    let running = during(&|it| it.node(op.node).running);
    let is_silent =
        op.answer == Answer::Missing && sent(run, op, op.invoked + half).next().is_none();
    if running > SERVED_WITHIN || is_silent && running > SPINNING || is_overtaken(run, op) {
        return false;
    }

    // The node may have waited for a peer that got no CPU.
    let asks_peer = sent(run, op, op.invoked).any(|id| run.bodies.is_request(id));
    asks_peer || during(&|it| it.stalled + it.node(op.node).waiting) >= half
}

/// The ids of the messages that an operation's node sent from `since` until the operation ended.
fn sent(run: &Run, op: &Operation, since: Time) -> impl Iterator<Item = u64> {
    let later = &run.trace[run.trace.partition_point(|event| event.at < since)..];
    later
        .iter()
        .take_while(|event| event.at < op.completed)
        .filter(|event| event.kind == TraceKind::Sent && event.from == Endpoint::Node(op.node))
        .map(|event| event.id)
}

/// True if the node never answered a request, although it served later ones promptly.
fn is_overtaken(run: &Run, op: &Operation) -> bool {
    let later = &run.history[run.history.partition_point(|it| it.invoked <= op.invoked)..];
    let meanwhile = later.iter().take_while(|it| it.invoked < op.completed);
    let prompt = meanwhile.filter(|it| it.node == op.node && it.is_ok() && !is_late(it));
    op.answer == Answer::Missing && prompt.count() >= OVERTAKING
}

/// True if the workload is `echo`, whose own check also fails on timeouts, and all answers that came are right.
fn lacks_only_echoes(options: &Options, run: &Run) -> bool {
    if options.workload != Workload::Echo {
        return false;
    }

    let answered = run.history.iter().filter(|op| op.answer != Answer::Missing);
    let answered: Vec<_> = answered.cloned().collect();
    check(options, &answered, &run.faults).workload().validity != Validity::Invalid
}

/// Turns the failed checks of timeliness into ones without a verdict.
fn suspend_timeliness(checked: &mut Checked, includes_workload: bool) {
    let has_failed = |name, validity| {
        let is_workload = name == GoalName::Finding(FindingName::Workload);
        (TIMELINESS.contains(&name) || includes_workload && is_workload)
            && validity == Validity::Invalid
    };
    for finding in checked
        .findings
        .iter_mut()
        .filter(|it| has_failed(GoalName::Finding(it.name), it.validity))
    {
        finding.validity = Validity::Unknown;
        finding.sentence = None;
    }
    for goal in &mut checked.goals {
        if goal
            .validity
            .is_some_and(|validity| has_failed(goal.name, validity))
        {
            goal.validity = Some(Validity::Unknown);
        }
    }
    for check in checked.reads.iter_mut().filter(|it| {
        has_failed(
            GoalName::ReadCheck(it.name),
            Validity::of(it.violations == 0),
        )
    }) {
        *check = ReadCheck {
            is_recorded: false,
            ..ReadCheck::new(check.name)
        };
    }
}

/// Derives the verdict from the changed findings, checks and goals, and drops the causes that it no longer supports.
fn update_verdict(options: &Options, checked: &mut Checked) {
    checked
        .findings
        .retain(|it| it.name != FindingName::Challenge);
    let reads = Validity::of(!options.strict || checked.reads.iter().all(|it| it.violations == 0));
    checked.verdict = checked
        .findings
        .iter()
        .map(|it| it.validity)
        .fold(reads, Validity::max);
    checked.kinds = failure_kinds(options, &checked.findings, &checked.reads);
    if !checked.goals.is_empty() {
        checked.apply_goals(checked.goals.clone());
    }

    if checked.verdict != Validity::Invalid {
        checked.causes.clear();
    }
    // A message that is missing from the trace may only have been held up.
    for cause in &mut checked.causes {
        if matches!(
            cause.kind,
            CauseKind::NeverSent | CauseKind::MessageLost | CauseKind::Stalled
        ) {
            cause.support = Support::Seen;
        }
    }
}

/// The throughput of a run's load, and the machine's part in it.
struct Load {
    served: usize,
    /// The number of operations that the options ask for.
    expected: f64,
    /// The share of the time in which the harness or a node waited for a CPU.
    waiting_share: f64,
}

impl Load {
    fn measure(options: &Options, samples: &[CpuSample], run: &Run) -> Self {
        let span = run.healed.since(run.began).max(SERVED_WITHIN);
        let waiting = CpuSample::total(samples, run.began, run.healed, |it| {
            it.stalled.max(it.harness_waiting).max(it.longest_wait())
        });
        let expected = options.rate * options.load_span().as_secs_f64();
        Self {
            served: run
                .history
                .iter()
                .filter(|op| op.invoked < run.healed && op.answer != Answer::Missing)
                .count(),
            expected: options
                .max_operations
                .map_or(expected, |max| expected.min(max as f64))
                .round(),
            waiting_share: waiting.div_duration_f64(span).min(1.0),
        }
    }

    fn served_share(&self) -> f64 {
        self.served as f64 / self.expected.max(1.0)
    }

    /// True if a goal misses its limit by no more than the machine can account for.
    fn explains_missed(&self, goal: &Goal) -> bool {
        let factor = match goal.name {
            // Messages on a timer are divided among fewer operations.
            GoalName::MessagesPerOperation => self.served_share(),
            _ => 1.0 - self.waiting_share,
        };
        goal.value
            .zip(goal.limit)
            .is_some_and(|(value, limit)| value >= limit && value * factor < limit)
    }

    fn finding(&self, excused: usize, is_inconclusive: bool) -> Finding {
        let Self {
            served,
            expected,
            waiting_share,
        } = self;
        let (validity, effect) = if is_inconclusive {
            (
                Validity::Unknown,
                " The delays do not count against the nodes.",
            )
        } else {
            (Validity::Valid, "")
        };
        let sentence = format!(
            "this machine was overloaded: the run served {served} of about {expected} operations, and its processes \
             waited for a CPU {:.0} % of the time.{effect} Close other programs, or add --virtual",
            100.0 * waiting_share
        );

        let details = json!({
            "served-count": served,
            "expected-count": expected,
            "delayed-count": excused,
            "waiting-fraction": waiting_share,
        });
        Finding {
            maelstrom: Validity::Valid,
            ..Finding::new(FindingName::Overload, validity, details, Some(sentence))
        }
    }
}
