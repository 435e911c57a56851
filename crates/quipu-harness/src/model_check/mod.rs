//! A model checker for unchanged programs: it runs their short executions, and returns a wrong one.
//!
//! Random runs find a rare bug only with luck. This search makes the same choices for every program, and limits its work
//! by counts, so one program always gets one verdict.
//!
//! A node is a function of its inputs. `nodes` remembers its reaction to each sequence of inputs, and runs it only for
//! a new one. Many executions therefore share each start of a node.
//!
//! [`search`] judges a program as its task or challenge would. It only proposes a failure, which counts once it has been
//! repeated on fresh nodes with one clock, and the workload's checker has refused its history. A shortcut can therefore
//! miss a bug, but cannot refuse a correct program. [`exhaust`] takes no shortcuts, and assumes nothing about time. It
//! shows that a counter is right on a store, up to some bounds.
//!
//! | file | content |
//! |---|---|
//! | `spec`, `property` | the demands on a node, and the limits of a search |
//! | `scenario` | the clients' operations |
//! | `nodes`, `footprint` | the remembered reactions of nodes, and the keys that they use |
//! | `store`, `definition` | the answers of Maelstrom's store, and of any sequentially consistent one |
//! | `cluster`, `recording`, `fingerprint` | the state of one execution, its trace and its hash |
//! | `explorer` | the search loop |
//! | `timed`, `interleavings` | the steps of [`search`], and the order in which it tries them |
//! | `untimed`, `exhaustive` | the same for [`exhaust`] |
//! | `replicas` | a shortcut through every order of merges, for nodes that answer from memory and gossip |
//! | `schedules`, `timers` | a few long executions, with rivals, a slow store, or work on a timer |
//! | `ending` | the quiet time, the final reads and the verdict on an execution |
//! | `counterexample` | a confirmed failure, the step that goes wrong, and its cause |
//! | `coverage` | the executions that were searched |

mod cluster;
mod counterexample;
mod coverage;
mod definition;
mod ending;
mod exhaustive;
mod explorer;
mod fingerprint;
mod footprint;
mod interleavings;
mod nodes;
mod property;
mod recording;
mod replicas;
mod scenario;
mod schedules;
mod spec;
mod store;
mod timed;
mod timers;
mod untimed;

use std::ops::ControlFlow;

pub use counterexample::{Breakdown, Counterexample};
pub use coverage::{Coverage, Level, Limit};
pub use exhaustive::{Refutation, SearchStats, Verdict, exhaust, unlucky_seed};
pub use explorer::Count;
use interleavings::Stage;
pub use nodes::Effort;
use nodes::{Halt, Nodes};
pub use property::Property;
pub use spec::{Bounds, Demands, Faults, Limits, Rule, Spec, UnknownRule};

use crate::world::stepped::Launcher;

/// The result of a search.
#[derive(Clone, Debug)]
pub struct Searched {
    /// The executions that were searched.
    pub coverage: Coverage,
    /// The shortest wrong execution that was found.
    pub counterexample: Option<Counterexample>,
    /// A wrong execution in which the store's answer outlasts the node's timeout. The node still passes, because
    /// Maelstrom has no such delay.
    pub slow_store: Option<Counterexample>,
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

    let counterexample = conclude(find_failure(&mut nodes, spec, limits, &mut coverage))?;
    let mut slow_store = None;
    if counterexample.is_none() && spec.tries_slow_store {
        slow_store = conclude(schedules::slow_store(&mut nodes, spec))?;
    }

    coverage.effort = nodes.effort();
    Ok(Searched {
        coverage,
        counterexample,
        slow_store,
    })
}

/// Runs the parts of a search, the cheap ones first, until one finds a failure.
fn find_failure(
    nodes: &mut Nodes<'_>,
    spec: &Spec,
    limits: Limits,
    coverage: &mut Coverage,
) -> Result<Option<Counterexample>, Halt> {
    // A lost update is the more basic mistake, so a counter that may have both is searched for that first.
    let mut stale = timers::stale_final_read(nodes, spec, false, coverage)?;
    if let Some(found) = stale.take_if(|it| !it.has_blind_write()) {
        return Ok(Some(found));
    }

    let mut scenarios = scenario::of_interleavings(spec, limits);
    if let Some(found) = replicas::search(nodes, spec, limits, &mut scenarios, coverage)? {
        return Ok(Some(found));
    }

    let mut interleavings = interleavings::Search::new(spec, limits, scenarios);
    if let Some(found) = interleavings.run(nodes, Stage::First, coverage)?.or(stale) {
        return Ok(Some(found));
    }
    if let Some(found) = timers::stale_final_read(nodes, spec, true, coverage)? {
        return Ok(Some(found));
    }
    if let Some(found) = schedules::list_commit(nodes, spec, coverage)? {
        return Ok(Some(found));
    }
    if let Some(found) = schedules::lose_swaps(nodes, spec, coverage)? {
        return Ok(Some(found));
    }
    if let Some(found) = interleavings.run(nodes, Stage::Deepening, coverage)? {
        return Ok(Some(found));
    }
    if let Some(found) = schedules::add_at_once(nodes, spec, coverage)? {
        return Ok(Some(found));
    }
    if let Some(found) = timers::add_during_writes(nodes, spec, coverage)? {
        return Ok(Some(found));
    }
    timers::add_during_reads(nodes, spec, coverage)
}

/// The result of a part of a search for its caller. A limit is no error.
fn conclude(
    result: Result<Option<Counterexample>, Halt>,
) -> Result<Option<Counterexample>, SearchError> {
    result.or_else(|halt| match halt {
        Halt::Limit(_) | Halt::Paused => Ok(None),
        Halt::Unusable(reason) => Err(SearchError::Unusable(reason)),
        Halt::Interrupted => Err(SearchError::Interrupted),
    })
}
