//! A model checker for unchanged programs: it runs every short execution, and returns the shortest wrong one.
//!
//! Random runs find a rare bug only with luck. This search makes the same choices for every program, and limits its work
//! by counts, so one program always gets one verdict.
//!
//! A node is a function of its inputs. `nodes` remembers its reaction to each sequence of inputs, and runs it only for
//! a new one. Thousands of executions therefore need only a few dozen starts. Two searches build on that:
//!
//! - `interleavings` tries every order of messages, with stale answers, timers, kills and lost messages. It suits
//!   nodes that wait for a store or for each other.
//! - `replicas` tries every order of updates and merges. It suits nodes that answer from memory and gossip.
//!
//! `schedules` adds a few long executions. All three only propose a failure. It counts once it has been repeated on
//! fresh nodes in a `cluster` with one clock, and the workload's checker has refused its history. A shortcut of a search
//! can therefore miss a bug, but cannot refuse a correct program.
//!
//! | file | content |
//! |---|---|
//! | `spec` | the faults to tolerate, and the limits of a search |
//! | `scenario` | the clients' operations in each search |
//! | `nodes` | the remembered reactions of nodes |
//! | `store` | the key-value services, with a choice of the state that answers |
//! | `cluster`, `recording` | the state of one execution, and its trace |
//! | `ending` | the quiet time, the final reads and the verdict on an execution |
//! | `counterexample` | a confirmed failure, the step that goes wrong, and its cause |
//! | `coverage` | the executions that were searched |

mod cluster;
mod counterexample;
mod coverage;
mod ending;
mod interleavings;
mod nodes;
mod recording;
mod replicas;
mod scenario;
mod schedules;
mod spec;
mod store;

use std::ops::ControlFlow;

pub use counterexample::Counterexample;
pub use coverage::{Coverage, Level, Limit};
pub use nodes::Effort;
use nodes::{Halt, Nodes};
pub use spec::{Faults, Limits, Spec};

use crate::world::stepped::Launcher;

/// The result of a search.
#[derive(Clone, Debug)]
pub struct Searched {
    /// The executions that were searched.
    pub coverage: Coverage,
    /// The shortest wrong execution that was found.
    pub counterexample: Option<Counterexample>,
}

/// The reason why a search has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SearchError {
    /// A node cannot be started or simulated.
    #[error("{0}")]
    Unusable(String),
    /// The caller has ended the search.
    #[error("the search was interrupted")]
    Interrupted,
}

/// Receives the effort so far at each start of a node, and can end the search.
pub type Watch<'a> = &'a dyn Fn(Effort) -> ControlFlow<()>;

/// Searches the executions of a node, the shortest first.
pub fn search(
    launcher: &dyn Launcher,
    spec: &Spec,
    limits: Limits,
    watch: Watch<'_>,
) -> Result<Searched, SearchError> {
    let _pinned = launcher.pin();
    let mut nodes = Nodes::new(launcher, limits, watch);
    let mut coverage = Coverage::default();

    let mut result = search_exhaustively(&mut nodes, spec, limits, &mut coverage);
    if let Err(Halt::Limit(limit)) = result {
        coverage.limit = Some(limit);
        result = Ok(None);
    }
    if matches!(result, Ok(None)) {
        result = schedules::run(&mut nodes, spec, &mut coverage);
    }

    coverage.effort = nodes.effort();
    let counterexample = match result {
        Ok(counterexample) => counterexample,
        Err(Halt::Limit(_)) => None,
        Err(Halt::Unusable(reason)) => return Err(SearchError::Unusable(reason)),
        Err(Halt::Interrupted) => return Err(SearchError::Interrupted),
    };
    Ok(Searched {
        coverage,
        counterexample,
    })
}

/// Runs the search that suits the node.
fn search_exhaustively(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    limits: Limits,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    match replicas::start(nodes, spec)? {
        Some(graph) => replicas::search(nodes, graph, spec, limits, coverage),
        None => interleavings::search(nodes, spec, limits, coverage),
    }
}
