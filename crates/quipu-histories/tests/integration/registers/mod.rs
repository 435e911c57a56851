//! The linearizability checker, compared with all orders of small histories, and on hand-written ones.

mod oracle;
mod random;
mod reasons;
mod speed;

use quipu_histories::Operation;
use quipu_histories::register::{Access, Action, Verdict, Violation, check};

/// The verdict for a history of one key.
fn verdict(history: &[Operation<Access>]) -> Verdict {
    let verdicts = check(history);
    assert!(verdicts.len() <= 1, "these histories have one key");
    verdicts
        .into_values()
        .next()
        .unwrap_or(Verdict::Linearizable)
}

fn violation(history: &[Operation<Access>]) -> Violation {
    match verdict(history) {
        Verdict::Impossible(violation) => *violation,
        other => panic!("{other:?}"),
    }
}

const fn access(action: Action) -> Access {
    Access { key: 7, action }
}
