//! With last-writer-wins, a write can be lost before any client has read it.

use quipu_harness::history::{Options, Workload};
use quipu_node::nodes::NodeKind;

use crate::comparison::{Comparison, challenge_options, describe_test};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Question, Report};
use crate::test_node::TestNode;
use crate::toys::{Gossiping, LastWriter, ROUND};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let options = Options {
        workload: Workload::MvRegister,
        quiet_time: 1.0,
        ..challenge_options()
    };
    let last = TestNode::gossiping("last writer wins", || {
        Gossiping::at_once(LastWriter::default(), ROUND)
    });
    let register = TestNode::plain(NodeKind::MvRegister);
    let comparison = Comparison::run(lab, &last, &register, &options, lab.seeds(80))?;

    let operations =
        comparison.failing.exploration.operations / comparison.failing.exploration.seeds.max(1);
    let mut failure = vec![Block::text(format!(
        "This register keeps the write with the highest number, and sends it to the others at once. The \
         check requires that a value is replaced only by a client that has read it, and that the final \
         reads account for every write. Test: {}, without faults.",
        describe_test(&options)
    ))];
    failure.extend(comparison.failure_blocks());

    Ok(Report {
        setup: None,
        failure,
        fix: comparison.fix_blocks(),
        extension: None,
        questions: vec![Question::new(
            "How often does last-writer-wins lose data?",
            format!(
                "Whenever two writes are concurrent. Here, {} of the tests with {operations} operations \
                     lost an acknowledged write that no later writer had read. With a multi-value \
                     register, {} of {} did. The shortest failing run has {} operations.",
                comparison.failing.rate.percent(),
                comparison.correct.rate.hits,
                comparison.correct.rate.trials,
                comparison.shortest_length()
            ),
        )],
        claims: comparison.claims(),
    })
}
