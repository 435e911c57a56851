//! The steps of an execution, and their random selection.

use std::fmt;

use crate::Random;
use crate::erased::{Operation, State};

/// One step of a script. A delta is identified by a number of its operation, the *tag*, so a script stays valid when
/// steps are removed.
#[derive(Clone, Debug)]
pub(crate) enum Step {
    /// A node changes its own state; its delta is called `tag`.
    Edit {
        node: u8,
        operation: Operation,
        tag: u32,
    },
    /// A node joins the whole state of another.
    Pull { node: u8, from: u8 },
    /// A node receives a delta of any age, perhaps again.
    Deliver { node: u8, tag: u32 },
    /// A node receives deltas that were joined into one on the way.
    Group { node: u8, tags: [u32; 3] },
    /// A node receives a delta of the changes that it lacks and `from` has.
    Difference { node: u8, from: u8 },
    /// A node continues with its state after encoding and decoding.
    Recode { node: u8 },
    /// A node loses everything and restarts as a new replica.
    Restart { node: u8 },
    /// A node restarts as a new replica with its state of `back` states ago.
    Restore { node: u8, back: u8 },
    /// A node returns to its state of `back` states ago and keeps its id: a restored backup.
    Rewind { node: u8, back: u8 },
    /// A node becomes a copy of another, including the id: a cloned directory.
    Copy { node: u8, from: u8 },
    /// Cuts the nodes of this set (one bit each) off from the others.
    Partition { side: u8 },
    /// The partition ends.
    Heal,
}

impl Step {
    /// The node whose state this step may change.
    pub(crate) fn node(&self) -> Option<u8> {
        match *self {
            Self::Edit { node, .. }
            | Self::Pull { node, .. }
            | Self::Deliver { node, .. }
            | Self::Group { node, .. }
            | Self::Difference { node, .. }
            | Self::Recode { node }
            | Self::Restart { node }
            | Self::Restore { node, .. }
            | Self::Rewind { node, .. }
            | Self::Copy { node, .. } => Some(node),
            Self::Partition { .. } | Self::Heal => None,
        }
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Edit {
                node,
                operation,
                tag,
            } => write!(f, "r{node} does {operation:?} (delta d{tag})"),
            Self::Pull { node, from } => write!(f, "r{node} pulls the state of r{from}"),
            Self::Deliver { node, tag } => write!(f, "r{node} receives d{tag}"),
            Self::Group { node, tags } => {
                let mut names: Vec<String> = tags.iter().map(|tag| format!("d{tag}")).collect();
                names.sort();
                names.dedup();
                write!(f, "r{node} receives {} as one", names.join(" with "))
            }
            Self::Difference { node, from } => {
                write!(f, "r{node} receives what it lacks from r{from}")
            }
            Self::Recode { node } => write!(f, "r{node} is encoded and decoded"),
            Self::Restart { node } => {
                write!(f, "r{node} loses everything, comes back as a new replica")
            }
            Self::Restore { node, back } => {
                write!(
                    f,
                    "r{node} comes back as a new replica with its state {back} before"
                )
            }
            Self::Rewind { node, back } => {
                write!(
                    f,
                    "r{node} goes back to its state {back} before and keeps its id"
                )
            }
            Self::Copy { node, from } => {
                write!(f, "r{node} becomes a copy of r{from} with the same id")
            }
            Self::Partition { side } => write!(f, "partition, on one side {}", format_nodes(*side)),
            Self::Heal => f.write_str("the partition ends"),
        }
    }
}

/// Formats a set of nodes, given as one bit each.
fn format_nodes(side: u8) -> String {
    let inside = (0..8).filter(|node| side >> node & 1 == 1);
    inside
        .map(|node| format!("r{node}"))
        .collect::<Vec<_>>()
        .join(", ")
}

/// The number of kinds of steps that are drawn.
const KINDS: usize = 11;

/// The relative frequency of each kind of step. A weight of 0 disables it.
#[derive(Clone, Debug)]
pub struct Weights {
    /// A replica changes its state.
    pub edit: usize,
    /// A replica joins the whole state of another.
    pub pull: usize,
    /// A replica receives a delta: late, twice or never, and out of order.
    pub deliver: usize,
    /// A replica receives deltas that were joined into one on the way, three at most.
    pub group: usize,
    /// A replica receives the changes that it lacks and another has, computed by
    /// [`Subject::delta_for`](crate::Subject::delta_for).
    #[doc(alias = "delta")]
    pub news: usize,
    /// A replica is encoded and decoded.
    pub recode: usize,
    /// A replica loses everything and restarts under a new incarnation, unless `Settings::amnesia` keeps its id.
    pub restart: usize,
    /// A replica restarts with an earlier state of its own, under a new incarnation, unless `Settings::amnesia` keeps
    /// its id.
    pub restore: usize,
    /// A replica returns to an earlier state of its own and keeps its id: a restored backup. See
    /// [`Weights::shared_ids`].
    pub rewind: usize,
    /// A replica becomes a copy of another, including the id: a cloned directory. See [`Weights::shared_ids`].
    pub copy: usize,
    /// The network is partitioned, or healed.
    pub partition: usize,
}

impl Default for Weights {
    fn default() -> Self {
        Self {
            edit: 8,
            pull: 4,
            deliver: 6,
            group: 0,
            news: 2,
            recode: 1,
            restart: 1,
            restore: 1,
            rewind: 0,
            copy: 0,
            partition: 1,
        }
    }
}

impl Weights {
    /// Weights for executions in which replicas share ids, so that two different changes may have the same dot.
    ///
    /// If `rewind` or `copy` is above 0, most laws cannot hold. Executions are then checked only against
    /// [`Law::ReadBack`](crate::Law::ReadBack), [`Law::Oracle`](crate::Law::Oracle),
    /// [`Law::NoDeltaNoChange`](crate::Law::NoDeltaNoChange) and [`Law::NoPanic`](crate::Law::NoPanic), and against the
    /// laws of the join if the type sets [`Subject::ALWAYS_JOINS`](crate::Subject::ALWAYS_JOINS).
    pub fn shared_ids() -> Self {
        Self {
            rewind: 2,
            copy: 1,
            ..Self::default()
        }
    }

    /// True if these weights allow steps after which replicas share ids.
    pub(crate) fn share_ids(&self) -> bool {
        self.rewind + self.copy > 0
    }

    /// The weights in the order in which [`draw`] numbers the kinds. `pulls` is false for a type that cannot join
    /// whole states. `pull`, `restore` and `group` then have the weight 0.
    fn kinds(&self, pulls: bool) -> [usize; KINDS] {
        let pulls = |weight| if pulls { weight } else { 0 };
        [
            self.edit,
            pulls(self.pull),
            self.deliver,
            self.news,
            self.recode,
            self.restart,
            pulls(self.restore),
            self.partition,
            pulls(self.group),
            self.rewind,
            self.copy,
        ]
    }
}

/// Draws the script of one execution, of up to `max_steps` steps, for the type of this state.
pub(crate) fn draw_script(
    state: &State,
    random: &mut Random,
    replicas: u8,
    max_steps: usize,
    weights: &Weights,
) -> Vec<Step> {
    let kinds = weights.kinds(state.rules().pulls);
    let length = 1 + random.below(max_steps);
    let mut tags = 0;
    (0..length)
        .map(|_| draw(state, random, replicas, &kinds, &mut tags))
        .collect()
}

/// Draws one step. `tags` counts the operations so far.
fn draw(
    state: &State,
    random: &mut Random,
    replicas: u8,
    kinds: &[usize; KINDS],
    tags: &mut u32,
) -> Step {
    let node = below(random, replicas);
    let other = (node + 1 + below(random, replicas - 1)) % replicas;

    // The numbers are indexes into the result of `Weights::kinds`. The remaining one, 7, is `partition`.
    match draw_kind(random, kinds) {
        0 => {
            *tags += 1;
            Step::Edit {
                node,
                operation: state.draw(random),
                tag: *tags,
            }
        }
        1 => Step::Pull { node, from: other },
        2 => Step::Deliver {
            node,
            tag: draw_tag(random, *tags),
        },
        3 => Step::Difference { node, from: other },
        4 => Step::Recode { node },
        5 => Step::Restart { node },
        6 => Step::Restore {
            node,
            back: below(random, 4),
        },
        8 => Step::Group {
            node,
            tags: [0; 3].map(|_| draw_tag(random, *tags)),
        },
        9 => Step::Rewind {
            node,
            back: 1 + below(random, 4),
        },
        10 => Step::Copy { node, from: other },
        _ if random.one_in(2) => Step::Heal,
        _ => Step::Partition { side: 1 << node },
    }
}

/// Draws one of the `tags` tags so far. Half of the time it is among the newest three, because old deltas rarely change
/// anything. Returns 0, which no delta has, if there was no operation yet.
fn draw_tag(random: &mut Random, tags: u32) -> u32 {
    let newest = tags.min(if random.one_in(2) { 3 } else { u32::MAX });
    let age = u32::try_from(random.below(newest.max(1) as usize)).expect("below a u32");
    tags.saturating_sub(age)
}

/// Draws an index with a probability that is proportional to its weight.
fn draw_kind(random: &mut Random, kinds: &[usize; KINDS]) -> usize {
    let mut point = random.below(kinds.iter().sum());
    kinds
        .iter()
        .position(|weight| {
            let is_chosen = point < *weight;
            point = point.saturating_sub(*weight);
            is_chosen
        })
        .expect("the point is below the sum")
}

fn below(random: &mut Random, limit: u8) -> u8 {
    u8::try_from(random.below(usize::from(limit))).expect("below a u8")
}
