//! Sessions that ask any node, and four methods by which a session reads its own writes.

mod session;

use crate::lab::{Lab, LessonError};
use crate::report::Report;
use crate::stats::{Rate, median};
use session::{LATENCY, Method, OPERATIONS, Session};

pub(crate) fn run(lab: &Lab<'_>) -> Result<Report, LessonError> {
    let any = measure(lab, Method::AnyNode)?;
    let token = measure(lab, Method::Token)?;
    let sticky = measure(lab, Method::Sticky)?;
    let synchronous = measure(lab, Method::Synchronous)?;
    let linearizable = measure(lab, Method::Linearizable)?;

    let setup = format!(
        "In each test, one client adds a like and then reads, {OPERATIONS} times, at three nodes. A message takes {} \
         ms on average. The test fails if a read lacks one of the client's own likes.",
        LATENCY.as_millis()
    );
    let waits = format!(
        "The methods differ in who waits. With a token, a read typically took {:.0} ms. With synchronous replication, \
         an add took {:.0} ms. With the store, an add took {:.0} ms and a read {:.0} ms.",
        token.read_millis,
        synchronous.write_millis,
        linearizable.write_millis,
        linearizable.read_millis
    );
    Ok(Report::new(setup)
        .fails(&any.rate)
        .passes(&token.rate)
        .passes(&sticky.rate)
        .passes(&synchronous.rate)
        .passes(&linearizable.rate)
        .conclude(waits))
}

/// The results of all sessions that use one method.
struct Sessions {
    /// The share of sessions in which a read missed one of the session's adds.
    rate: Rate,
    /// The median latency of a write.
    write_millis: f64,
    /// The median latency of a read.
    read_millis: f64,
}

/// Runs one session per seed.
fn measure(lab: &Lab<'_>, method: Method) -> Result<Sessions, LessonError> {
    let mut writes = Vec::new();
    let mut reads = Vec::new();
    let rate = lab.count(method.name(), |seed| {
        let session = Session::run(method, seed);
        writes.extend(session.write_millis);
        reads.extend(session.read_millis);
        Ok(session.violations > 0)
    })?;

    Ok(Sessions {
        rate,
        write_millis: median(writes),
        read_millis: median(reads),
    })
}
