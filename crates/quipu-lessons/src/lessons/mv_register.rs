//! With last-writer-wins, a write can be lost before any client has read it.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::NodeKind;

use crate::contest::{Contest, challenge, described};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Question, Report};
use crate::specimen::Specimen;
use crate::toys::{LastWriter, ROUND, Told};

pub(crate) fn give(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::MvRegister,
        quiet_time: 1.0,
        ..challenge()
    };
    let last = Specimen::telling("last writer wins", || {
        Told::at_once(LastWriter::default(), ROUND)
    });
    let register = Specimen::plain(NodeKind::MvRegister);
    let contest = Contest::run(lab, &last, &register, &options, lab.seeds(80))?;
    let writes = contest.failing.found.operations / contest.failing.found.seeds.max(1);
    let mut failure = vec![Block::text(format!(
        "This register keeps the write with the highest number, and sends it to the others at once. The \
         check requires that a value is replaced only by a client that has read it, and that the final \
         reads account for every write. Test: {}, without faults.",
        described(&options)
    ))];
    failure.extend(contest.failure_blocks());
    Ok(Report {
        problem: vec![
            "Two users write the same field at the same time. Many systems keep only the later value. What \
             does this cost?"
                .into(),
        ],
        failure,
        idea: idea(),
        remedy: contest.remedy_blocks(),
        extension: None,
        questions: vec![Question::new(
            "How often does last-writer-wins lose data?",
            format!(
                "Whenever two writes are concurrent. Here, {} of the tests with {writes} operations \
                     lost an acknowledged write that no later writer had read. With a multi-value \
                     register, {} of {} did. The shortest failing run has {} operations.",
                contest.failing.rate.percent(),
                contest.remedy.rate.hits,
                contest.remedy.rate.trials,
                contest.operations()
            ),
        )],
        claims: contest.claims(),
    })
}

/// The idea.
fn idea() -> Vec<String> {
    vec![
        "When two writes are concurrent, neither is \"later\". A rule that picks one discards the other, \
         although it was acknowledged and no client has read it. All replicas agree on the result, so a \
         convergence check finds no error."
            .into(),
        "A multi-value register keeps both values until a client that has read both writes a new one. A \
         read returns the values and a context. The next write sends the context back, and replaces \
         exactly the values that were read. The application or its user resolves the conflict. \
         Last-writer-wins is a good choice where any of the values is acceptable."
            .into(),
    ]
}
