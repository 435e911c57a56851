//! Four ways to read your own writes: sticky session, causal token, synchronous replication, linearizable store.

mod session;

use crate::figures::{Rate, Table, median};
use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use session::{LATENCY, OPERATIONS, Session, Way, told};

/// All sessions that use one way.
struct Sessions {
    way: Way,
    violations: Rate,
    answered: Rate,
    write_millis: f64,
    read_millis: f64,
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "all lessons have this signature, and others can fail"
)]
pub(crate) fn give(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let seeds = lab.seeds(60);
    let (mut calm, mut cut) = (Vec::new(), Vec::new());
    for way in Way::ALL {
        calm.push(sessions(lab, way, false, seeds));
        cut.push(sessions(lab, way, true, seeds));
    }
    let mut table = Table::new([
        "method",
        "sessions with a missing write",
        "write",
        "read",
        "answered",
        "answered with one node cut off",
    ]);
    for (calm, cut) in calm.iter().zip(&cut) {
        table.row([
            calm.way.name().into(),
            calm.violations.figures(),
            format!("{:.0} ms", calm.write_millis),
            format!("{:.0} ms", calm.read_millis),
            calm.answered.percent(),
            cut.answered.percent(),
        ]);
    }
    let any = &calm[0];
    let (wrong, first) = told(
        Way::AnyNode,
        "An add at n1, and after its reply a read at n2",
    );
    let mut shown = vec![first];
    let mut right = Vec::new();
    for way in [Way::Token, Way::Synchronous, Way::Linearizable] {
        let (story, read) = told(way, &format!("The same requests with: {}", way.name()));
        right.push(Block::Story(story));
        shown.push(read);
    }
    Ok(Report {
        problem: problem(),
        failure: vec![
            Block::text(
                "A gossiped counter behind a load balancer that sends each request to one of three nodes \
                 at random:",
            ),
            Block::Rate(any.violations.clone()),
            Block::Story(wrong),
        ],
        idea: idea(),
        remedy: [
            Block::text("All methods on the same seeds:"),
            Block::Table(table),
        ]
        .into_iter()
        .chain(right)
        .collect(),
        extension: None,
        questions: questions(&calm, &cut),
        claims: claims(&calm, &cut, &shown),
    })
}

fn questions(calm: &[Sessions], cut: &[Sessions]) -> Vec<Question> {
    vec![
        Question::new(
            "Which methods add no latency to writes?",
            format!(
                "Sticky sessions ({:.0} ms per write, {:.0} ms per read) and causal tokens ({:.0} and \
                 {:.0} ms). {} and {} of the sessions missed a write, compared with {} without either \
                 method.",
                calm[1].write_millis,
                calm[1].read_millis,
                calm[2].write_millis,
                calm[2].read_millis,
                calm[1].violations.percent(),
                calm[2].violations.percent(),
                calm[0].violations.percent()
            ),
        ),
        Question::new(
            "What happens when one node is cut off?",
            format!(
                "Share of requests that succeeded: sticky session {}, causal token {}, synchronous \
                 replication {}, linearizable store {}. The store itself stayed reachable in this test.",
                cut[1].answered.percent(),
                cut[2].answered.percent(),
                cut[3].answered.percent(),
                cut[4].answered.percent()
            ),
        ),
    ]
}

/// The problem.
fn problem() -> Vec<String> {
    vec![format!(
        "A user likes a post and reloads the page, and the like is gone. The two requests went to \
         different replicas. Here, each session makes {OPERATIONS} adds, each followed by a read. A \
         message between nodes, or to the store, takes {} ms on average.",
        LATENCY.as_millis()
    )]
}

/// The idea.
fn idea() -> Vec<String> {
    vec![
        "The counter converges, but it gives no guarantee to a *single* client. There are four ways to \
         give one, each with a different cost."
            .into(),
        "Sticky session: a client always uses the same node. This costs nothing until that node fails."
            .into(),
        "Causal token: the client receives a token with each write and sends it with each read. The node \
         delays the read until it has that write. The client must merge its tokens, because the node that \
         took its last write may not know the earlier ones."
            .into(),
        "Synchronous replication: a write waits until every node has it.".into(),
        "Linearizable store: the guarantee holds for all clients, but every operation needs a round trip \
         to the store."
            .into(),
    ]
}

fn claims(calm: &[Sessions], cut: &[Sessions], shown: &[Option<i128>]) -> Vec<Claim> {
    let mut claims = vec![Claim::happens(&calm[0].violations)];
    for sessions in calm[1..].iter().chain(&cut[1..]) {
        claims.push(Claim::never(&sessions.violations));
    }
    claims.push(Claim::new(
        "in a read at another node right after the add, the gossiped counter shows 0 and the others 1",
        shown == [Some(0), Some(1), Some(1), Some(1)],
    ));
    claims.push(Claim::new(
        "with sticky sessions, every request succeeds while a node is cut off",
        cut[1].answered.hits == cut[1].answered.trials,
    ));
    claims.push(Claim::new(
        "with synchronous replication, some requests fail while a node is cut off",
        cut[3].answered.hits < cut[3].answered.trials,
    ));
    claims.push(Claim::new(
        "writes take longer with synchronous replication than with sticky sessions",
        calm[3].write_millis > calm[1].write_millis,
    ));
    claims
}

fn sessions(lab: &Lab<'_>, way: Way, cut_off: bool, seeds: u64) -> Sessions {
    let (mut asked, mut answered) = (0, 0);
    let (mut writes, mut reads) = (Vec::new(), Vec::new());
    let when = if cut_off {
        " while one node is cut off"
    } else {
        ""
    };
    let what = format!("{}{when}: sessions with a missing write", way.name());
    let violations = lab.count(what, seeds, |seed| {
        let session = Session::run(way, cut_off, seed);
        asked += session.asked;
        answered += session.answered;
        writes.extend(session.write_millis);
        reads.extend(session.read_millis);
        session.violations > 0
    });
    Sessions {
        way,
        violations,
        answered: Rate::new("answered", answered, asked),
        write_millis: median(writes),
        read_millis: median(reads),
    }
}
