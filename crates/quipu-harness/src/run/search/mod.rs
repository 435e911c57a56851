//! Exhaustive search: runs the real nodes through every execution up to a bound, with every answer that the store may
//! give.
//!
//! This is a model checker for counters on `seq-kv`. Simulated runs with seeds only sample executions; this search
//! covers all of them. It tries every short *program*: a sequence of adds and reads for each node's client. Any message
//! in flight may arrive next. Where the store has a choice of answers, the search tries each. A [`Rule`] defines the
//! answers that are allowed, a [`Property`] defines correctness, and [`Bounds`] limit the search.
//!
//! A global state is identified by the *inputs of each node*. Nodes are deterministic, so their RPCs and replies
//! follow from their inputs. By the definition of sequential consistency, the store's possible answers follow from the
//! RPCs and answers so far. Executions that lead to the same state are therefore equivalent from there on. The
//! search tries the programs with the fewest client operations first, and visits the states of each breadth first.
//! After a wrong answer, it searches the other programs of that size for a counterexample with fewer steps.
//!
//! # Assumptions
//! - **Definition:** an answer is allowed if one order of all operations so far explains all answers so far. The order
//!   may contain unanswered operations, including those that the node asks in response to this very answer, because a
//!   store might predict its callers. Answers contain only values that some node has already asked to write.
//! - **Maelstrom:** see `store.rs`.
//! - Each node has its own clock, which advances only when a timer fires or an RPC is given up.
//! - Nodes differ only in their names and boot numbers.
//!
//! # Left out
//! - Restarts and duplicated messages.
//! - Randomness: all nodes use the same seed, or each of a few seeds in turn.
//! - Messages between nodes, except those of `chain`. These may arrive at any later time. Losing one has no other
//!   effect than delivering it last.

mod actors;
mod definition;
mod interner;
mod levels;
mod program;
mod property;
mod store;
mod story;
mod world;

#[cfg(test)]
mod tests;

use std::fmt;
use std::ops::ControlFlow;
use std::str::FromStr;

use quipu_node::{Node, Rng};

use self::actors::Actors;
use self::levels::Levels;
use self::program::Program;
pub use self::property::Property;
use self::world::World;
use crate::text::counted;

/// The maximum number of nodes in a search.
pub const MAX_NODES: usize = 3;

/// The maximum number of client operations in a search.
pub const MAX_OPERATIONS: usize = 8;

/// The rule that defines the allowed answers of `seq-kv`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// Every answer that the definition of sequential consistency allows.
    Definition,
    /// Every answer that Maelstrom's store may give to callers fewer than 32 changes behind. Operations that change the
    /// store run on the newest state.
    Maelstrom,
}

/// The limits of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The number of nodes, each with one client: 1 to [`MAX_NODES`].
    pub nodes: usize,
    /// The maximum number of client operations: 2 to [`MAX_OPERATIONS`].
    pub operations: usize,
    /// The maximum number of RPCs in an execution whose answer is lost, so that the node gives up waiting.
    pub lose: u8,
    /// The maximum number of timers that fire in an execution. A node that waits for a further one waits forever.
    pub timers: u8,
    /// The maximum number of states. Beyond it, the search gives up.
    pub states: u64,
}

/// The subject of a search: the node, the store, and the property to check.
pub struct Searched<'a> {
    /// Creates a node.
    pub make: &'a dyn Fn() -> Box<dyn Node>,
    /// The rule for the store's answers.
    pub rule: Rule,
    /// The property that the nodes must have.
    pub property: Property,
    /// The initial value of every key, if any.
    pub held: Option<i64>,
    /// The seeds of the nodes' randomness. Each is searched.
    pub seeds: &'a [u64],
}

/// The size of a search.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SearchStats {
    /// The number of client operations that is being searched, or was searched last.
    pub operations: usize,
    /// The number of searched programs.
    pub programs: u64,
    /// The number of visited global states.
    pub states: u64,
    /// The number of complete executions. They differ in an answer or in the order of events.
    pub executions: u128,
    /// The number of executions that ended only because no more timers may fire.
    pub cut: u128,
    /// The number of executions that ended while a client was still waiting, although its node had no timer left to
    /// fire.
    pub unanswered: u128,
    /// The number of sums that clients read, over all final states. These are the values that were checked.
    pub reads: u64,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Every execution within the bounds has the property.
    Right,
    /// An execution violates the property.
    Wrong(Counterexample),
    /// The limit of states was reached, or the search was stopped, before it found a violation.
    GivenUp,
}

/// The shortest execution found that violates the property: fewest client operations first, then fewest steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Counterexample {
    /// The number of client operations.
    pub operations: usize,
    /// The number of steps.
    pub steps: usize,
    /// False if the search ended early, so that an execution with fewer steps may be wrong too.
    pub is_shortest: bool,
    /// The events, one sentence each.
    pub story: Vec<String>,
    /// An order of operations that explains every answer of the store. Empty for Maelstrom's store, where the story
    /// names the states.
    pub order: Vec<String>,
    /// The violation.
    pub violation: String,
}

/// The reason why a node cannot be searched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unsearchable {
    /// The bounds exceed those of a search.
    Bounds,
    /// The node sends peers other messages than those of `chain`, or persists records.
    NotOverAStore,
    /// The node asks a service other than `seq-kv` and `lin-tso`.
    OtherService,
    /// The node answers a request twice, or one that was never made.
    AnsweredTwice,
    /// The nodes use more keys than the search supports.
    TooManyKeys,
    /// The nodes use more values than the search supports.
    TooManyValues,
    /// A node asks more than 64 RPCs in an execution.
    TooManyRpcs,
    /// The nodes have more distinct sequences of inputs, or the search has more paths, than it can number.
    TooManyHistories,
}

/// Finds a seed with which the first three coroutines of a node draw the same number below 100. It refutes nodes that
/// are correct only as long as random numbers do not repeat.
pub fn unlucky_seed() -> u64 {
    let repeats = |seed: &u64| {
        let mut rng = Rng::new(*seed);
        let first = rng.fork().below(100);
        (0..2).all(|_| rng.fork().below(100) == first)
    };
    (0..=u64::MAX).find(repeats).unwrap_or_default()
}

impl fmt::Display for Counterexample {
    /// Writes the story in numbered lines, the violation, and the order that explains the answers.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let numbered = |f: &mut fmt::Formatter<'_>, lines: &[String]| {
            (1..)
                .zip(lines)
                .try_for_each(|(number, line)| writeln!(f, "{number:>3}. {line}"))
        };

        numbered(f, &self.story)?;
        writeln!(f, "Result: {}.", self.violation)?;
        if !self.order.is_empty() {
            writeln!(
                f,
                "\nOne order of the store's operations explains every answer:"
            )?;
            numbered(f, &self.order)?;
        }
        Ok(())
    }
}

/// Searches all executions within the bounds. `watch` is called from time to time with the progress, and may stop the
/// search.
pub fn search(
    searched: &Searched<'_>,
    bounds: &Bounds,
    watch: &mut dyn FnMut(&SearchStats) -> ControlFlow<()>,
) -> Result<(Verdict, SearchStats), Unsearchable> {
    if !(1..=MAX_NODES).contains(&bounds.nodes)
        || !(2..=MAX_OPERATIONS).contains(&bounds.operations)
    {
        return Err(Unsearchable::Bounds);
    }

    let mut stats = SearchStats::default();
    // Programs with fewer operations go first, so that the counterexample is short.
    for operations in 2..=bounds.operations {
        stats.operations = operations;
        let mut shortest: Option<Counterexample> = None;
        for seed in searched.seeds {
            let mut actors = Actors::new(searched.make, bounds.nodes, *seed);
            for program in Program::all(bounds.nodes, operations) {
                stats.programs += 1;
                let world = World::new(&mut actors, &program, bounds, searched)?;
                let step_limit = shortest.as_ref().map_or(usize::MAX, |found| found.steps);
                let levels = Levels {
                    world,
                    stats: &mut stats,
                    step_limit,
                    watch,
                    stopped: false,
                };
                match levels.run()? {
                    Verdict::Right => {}
                    Verdict::Wrong(found) => shortest = Some(found),
                    Verdict::GivenUp => {
                        let verdict = shortest.map_or(Verdict::GivenUp, |found| {
                            Verdict::Wrong(Counterexample {
                                is_shortest: false,
                                ..found
                            })
                        });
                        return Ok((verdict, stats));
                    }
                }
            }
        }

        if let Some(found) = shortest {
            return Ok((Verdict::Wrong(found), stats));
        }
    }
    Ok((Verdict::Right, stats))
}

impl fmt::Display for Rule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Definition => "definition",
            Self::Maelstrom => "maelstrom",
        })
    }
}

/// A name that is not that of a [`Rule`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{name}` is not a rule of seq-kv: definition or maelstrom")]
pub struct UnknownRule {
    name: String,
}

impl FromStr for Rule {
    type Err = UnknownRule;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let found = [Self::Definition, Self::Maelstrom]
            .into_iter()
            .find(|rule| rule.to_string() == name);
        found.ok_or_else(|| UnknownRule {
            name: name.to_owned(),
        })
    }
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            nodes,
            operations,
            lose,
            timers,
            ..
        } = self;
        write!(
            f,
            "{}, up to {operations} client operations; in each execution at most {} lost and {} fired",
            counted(nodes, "node"),
            counted(lose, "answer"),
            counted(timers, "timer"),
        )
    }
}

impl fmt::Display for Unsearchable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Bounds => "a search has 1 to 3 nodes and 2 to 8 client operations",
            Self::NotOverAStore => {
                "the node gossips or writes to disk; only nodes over a store can be searched"
            }
            Self::OtherService => "the node asks a service other than seq-kv and lin-tso",
            Self::AnsweredTwice => "the node answered a request twice, or one that was never made",
            Self::TooManyKeys => "the nodes use more keys than a search keeps apart",
            Self::TooManyValues => "the nodes use more values than a search keeps apart",
            Self::TooManyRpcs => "a node sends more than 64 RPCs in one execution",
            Self::TooManyHistories => "the nodes have more histories than a search keeps apart",
        })
    }
}

impl std::error::Error for Unsearchable {}
