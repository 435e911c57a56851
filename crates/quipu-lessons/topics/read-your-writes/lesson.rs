//! Four ways to read your own writes: sticky session, causal token, synchronous replication, linearizable store.

mod session;

use crate::lab::{Lab, LessonError};
use crate::report::{Block, Claim, Question, Report};
use crate::stats::{Rate, Table, median};
use session::{LATENCY, Method, OPERATIONS, Session, add_then_read};

/// All sessions that use one method.
struct Sessions {
    method: Method,
    /// The share of sessions in which a read missed one of the session's adds.
    violations: Rate,
    /// The share of requests that succeeded.
    answered: Rate,
    /// The median latency of a write.
    write_millis: f64,
    /// The median latency of a read.
    read_millis: f64,
}

#[expect(
    clippy::unnecessary_wraps,
    reason = "all lessons have this signature, and others can fail"
)]
pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let seeds = lab.seeds(60);
    // Both lists are in the order of `Method::ALL`: any node, sticky, token, synchronous, linearizable.
    let mut healthy = Vec::new();
    let mut partitioned = Vec::new();
    for method in Method::ALL {
        healthy.push(sessions(lab, method, false, seeds));
        partitioned.push(sessions(lab, method, true, seeds));
    }

    let mut table = Table::new([
        "method",
        "sessions with a missing write",
        "write",
        "read",
        "answered",
        "answered with one node cut off",
    ]);
    for (healthy, partitioned) in healthy.iter().zip(&partitioned) {
        table.row([
            healthy.method.name().into(),
            healthy.violations.stats(),
            format!("{:.0} ms", healthy.write_millis),
            format!("{:.0} ms", healthy.read_millis),
            healthy.answered.percent(),
            partitioned.answered.percent(),
        ]);
    }

    let any = &healthy[0];
    let (wrong, first) = add_then_read(
        Method::AnyNode,
        "An add at n1, and after its reply a read at n2",
    );
    let mut read_values = vec![first];
    let mut right = Vec::new();
    for method in [Method::Token, Method::Synchronous, Method::Linearizable] {
        let (story, read) = add_then_read(
            method,
            &format!("The same requests with: {}", method.name()),
        );
        right.push(Block::Story(story));
        read_values.push(read);
    }

    Ok(Report {
        setup: Some(setup()),
        failure: vec![
            Block::text(
                "A gossiped counter behind a load balancer that sends each request to one of three nodes \
                 at random:",
            ),
            Block::Rate(any.violations.clone()),
            Block::Story(wrong),
        ],
        fix: [
            Block::text("All methods on the same seeds:"),
            Block::Table(table),
        ]
        .into_iter()
        .chain(right)
        .collect(),
        extension: None,
        questions: questions(&healthy, &partitioned),
        claims: claims(&healthy, &partitioned, &read_values),
    })
}

fn questions(healthy: &[Sessions], partitioned: &[Sessions]) -> Vec<Question> {
    vec![
        Question::new(
            "Which methods add no latency to writes?",
            format!(
                "Sticky sessions ({:.0} ms per write, {:.0} ms per read) and causal tokens ({:.0} and \
                 {:.0} ms). {} and {} of the sessions missed a write, compared with {} without either \
                 method.",
                healthy[1].write_millis,
                healthy[1].read_millis,
                healthy[2].write_millis,
                healthy[2].read_millis,
                healthy[1].violations.percent(),
                healthy[2].violations.percent(),
                healthy[0].violations.percent()
            ),
        ),
        Question::new(
            "What happens when one node is cut off?",
            format!(
                "Share of requests that succeeded: sticky session {}, causal token {}, synchronous \
                 replication {}, linearizable store {}. The store itself stayed reachable in this test.",
                partitioned[1].answered.percent(),
                partitioned[2].answered.percent(),
                partitioned[3].answered.percent(),
                partitioned[4].answered.percent()
            ),
        ),
    ]
}

fn setup() -> String {
    format!(
        "Each session makes {OPERATIONS} adds, each followed by a read. A message between nodes, or to \
         the store, takes {} ms on average.",
        LATENCY.as_millis()
    )
}

fn claims(
    healthy: &[Sessions],
    partitioned: &[Sessions],
    read_values: &[Option<i128>],
) -> Vec<Claim> {
    let mut claims = vec![Claim::happens(&healthy[0].violations)];
    for sessions in healthy[1..].iter().chain(&partitioned[1..]) {
        claims.push(Claim::never(&sessions.violations));
    }
    claims.push(Claim::new(
        "in a read at another node right after the add, the gossiped counter shows 0 and the others 1",
        read_values == [Some(0), Some(1), Some(1), Some(1)],
    ));
    claims.push(Claim::new(
        "with sticky sessions, every request succeeds while a node is cut off",
        partitioned[1].answered.hits == partitioned[1].answered.trials,
    ));
    claims.push(Claim::new(
        "with synchronous replication, some requests fail while a node is cut off",
        partitioned[3].answered.hits < partitioned[3].answered.trials,
    ));
    claims.push(Claim::new(
        "writes take longer with synchronous replication than with sticky sessions",
        healthy[3].write_millis > healthy[1].write_millis,
    ));
    claims
}

/// Runs one session per seed. With `cut_off`, one node is isolated from the others.
fn sessions(lab: &Lab<'_>, method: Method, cut_off: bool, seeds: u64) -> Sessions {
    let mut requests = 0;
    let mut answered = 0;
    let mut writes = Vec::new();
    let mut reads = Vec::new();

    let when = if cut_off {
        " while one node is cut off"
    } else {
        ""
    };
    let what = format!("{}{when}: sessions with a missing write", method.name());
    let violations = lab.measure_rate(what, seeds, |seed| {
        let session = Session::run(method, cut_off, seed);
        requests += session.requests;
        answered += session.answered;
        writes.extend(session.write_millis);
        reads.extend(session.read_millis);
        session.violations > 0
    });

    Sessions {
        method,
        violations,
        answered: Rate::new("answered", answered, requests),
        write_millis: median(writes),
        read_millis: median(reads),
    }
}
