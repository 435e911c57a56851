//! A small model checker: searches all short schedules of two nodes for one that breaks an invariant.
//!
//! Nodes hold the data types of `quipu-crdt`. In each step, a user sends a request to a node, or a node sends its state
//! to the other. The search is breadth first, so its counterexample is a shortest one. A coordinated mechanism is
//! modelled as a single node that serves both users.

use quipu_crdt::{BoundedCounter, GSet, Lattice, NodeName, PnCounter, ReplicaId};

use super::Invariant;
use crate::mechanism::Mechanism;

/// The maximum number of steps in a schedule.
const MAX_STEPS: usize = 6;

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// A description of the model that was searched.
    pub subject: &'static str,
    /// The steps that break the invariant, then a description of the violation. Empty if the search found none.
    pub story: Vec<String>,
    /// The number of schedules tried.
    pub schedules: u64,
    /// The limit on the number of steps in a schedule.
    pub steps: usize,
}

/// One step of a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The user with this index sends a request to the node with the same index, or to the only node.
    Request(usize),
    /// This node sends its state to the other.
    Sync(usize),
}

const ALL_STEPS: [Step; 4] = [
    Step::Request(0),
    Step::Request(1),
    Step::Sync(0),
    Step::Sync(1),
];

/// A model of the nodes, in one state of the search.
trait Nodes: Clone {
    /// Takes a step and describes it. Returns `None` if the step is impossible in this model.
    fn step(&mut self, step: Step) -> Option<String>;

    /// Describes the violation of the invariant in this state, if there is one.
    fn violation(&self) -> Option<String>;
}

/// Searches for a schedule that breaks `invariant` under a model of `mechanism`. With `None`, the model is a plain CRDT
/// whose nodes check their local state before they act.
///
/// For read-your-writes, any mechanism is modelled as a user who stays at one node.
pub fn find_counterexample(invariant: Invariant, mechanism: Option<Mechanism>) -> Search {
    match (invariant, mechanism) {
        (Invariant::NonNegative, None) => search(
            "a PN-Counter that is checked before each decrement",
            Stock::new(2),
        ),
        (Invariant::NonNegative, Some(Mechanism::Escrow)) => {
            search("a bounded counter", Rights::new())
        }
        (Invariant::NonNegative, Some(_)) => search("one counter at one place", Stock::new(1)),
        (Invariant::ReadYourWrites, None) => {
            search("a PN-Counter whose user changes nodes", Session::new(true))
        }
        (Invariant::ReadYourWrites | Invariant::None, _) => search(
            "a PN-Counter whose user stays at one node",
            Session::new(false),
        ),
        (_, None) => search(
            "a set of claims that is checked before each claim",
            Claims::new(2, invariant),
        ),
        (_, Some(_)) => search("claims decided at one place", Claims::new(1, invariant)),
    }
}

/// Breadth first: all schedules of one step, then of two.
fn search<N: Nodes>(subject: &'static str, start: N) -> Search {
    let mut found = Search {
        subject,
        story: Vec::new(),
        schedules: 0,
        steps: MAX_STEPS,
    };

    let mut level = vec![(start, Vec::<String>::new())];
    for _ in 0..MAX_STEPS {
        let mut next = Vec::new();
        for (nodes, story) in &level {
            for step in ALL_STEPS {
                let mut nodes = nodes.clone();
                let Some(description) = nodes.step(step) else {
                    continue;
                };
                found.schedules += 1;

                let mut story = story.clone();
                story.push(description);
                if let Some(violation) = nodes.violation() {
                    story.push(violation);
                    found.story = story;
                    return found;
                }
                next.push((nodes, story));
            }
        }
        level = next;
    }
    found
}

fn replica_id(node: usize) -> ReplicaId {
    ReplicaId::new(NodeName::new(if node == 0 { "n0" } else { "n1" }), 1)
}

/// A stock of one unit, replicated at each node.
#[derive(Clone)]
struct Stock(Vec<PnCounter>);

impl Stock {
    fn new(nodes: usize) -> Self {
        Self(vec![PnCounter::of_slot(replica_id(0), 1, 0); nodes])
    }
}

impl Nodes for Stock {
    fn step(&mut self, step: Step) -> Option<String> {
        let last = self.0.len() - 1;
        match step {
            Step::Request(user) => {
                let node = user.min(last);
                let in_stock = self.0[node].value();
                if in_stock < 1 {
                    return Some(format!(
                        "a user asks n{node} for a unit; it sees {in_stock} left and refuses"
                    ));
                }
                self.0[node].decrement(replica_id(node), 1).ok()?;
                Some(format!(
                    "a user asks n{node} for a unit; it sees {in_stock} left and sells it"
                ))
            }
            Step::Sync(node) if last > 0 => {
                let state = self.0[node].clone();
                self.0[1 - node].join(&state);
                Some(format!("n{node} sends its state to n{}", 1 - node))
            }
            Step::Sync(_) => None,
        }
    }

    fn violation(&self) -> Option<String> {
        let mut all = PnCounter::default();
        self.0.iter().for_each(|state| all.join(state));
        (all.value() < 0).then(|| format!("after merging, the stock is {}", all.value()))
    }
}

/// A stock of one unit with escrow. At first, n0 holds the right to sell it.
#[derive(Clone)]
struct Rights {
    states: [BoundedCounter; 2],
    sold: [u32; 2],
}

impl Rights {
    fn new() -> Self {
        let mut stock = BoundedCounter::default();
        // An increment of 1 cannot overflow.
        let _ = stock.increment(replica_id(0), 1);
        Self {
            states: [stock.clone(), stock],
            sold: [0; 2],
        }
    }
}

impl Nodes for Rights {
    fn step(&mut self, step: Step) -> Option<String> {
        match step {
            Step::Request(node) => {
                if self.states[node].decrement(replica_id(node), 1).is_err() {
                    // The holder of the right transfers it to the node that asked.
                    let is_transferred = self.states[1 - node]
                        .transfer(replica_id(1 - node), replica_id(node), 1)
                        .is_ok();
                    let outcome = if is_transferred {
                        "asks the other for its right"
                    } else {
                        "refuses"
                    };
                    return Some(format!(
                        "a user asks n{node} for a unit; it has no right and {outcome}"
                    ));
                }
                self.sold[node] += 1;
                Some(format!(
                    "a user asks n{node} for a unit; it has the right and sells it"
                ))
            }
            Step::Sync(node) => {
                let state = self.states[node].clone();
                self.states[1 - node].join(&state);
                Some(format!("n{node} sends its state to n{}", 1 - node))
            }
        }
    }

    fn violation(&self) -> Option<String> {
        let sold: u32 = self.sold.iter().sum();
        (sold > 1).then(|| format!("{sold} units sold of 1"))
    }
}

/// Users who claim the only available item.
#[derive(Clone)]
struct Claims {
    states: Vec<GSet<usize>>,
    invariant: Invariant,
}

impl Claims {
    fn new(nodes: usize, invariant: Invariant) -> Self {
        Self {
            states: vec![GSet::default(); nodes],
            invariant,
        }
    }

    const fn item(&self) -> &'static str {
        match self.invariant {
            Invariant::Uniqueness => "the name `ada`",
            _ => "the prize",
        }
    }
}

impl Nodes for Claims {
    fn step(&mut self, step: Step) -> Option<String> {
        let last = self.states.len() - 1;
        let item = self.item();
        match step {
            Step::Request(user) => {
                let node = user.min(last);
                if self.states[node].iter().next().is_some() {
                    return Some(format!(
                        "user {user} asks n{node} for {item}; it is taken there, refused"
                    ));
                }
                self.states[node].add(user);
                Some(format!(
                    "user {user} asks n{node} for {item}; it is free there, granted"
                ))
            }
            Step::Sync(node) if last > 0 => {
                let state = self.states[node].clone();
                self.states[1 - node].join(&state);
                Some(format!("n{node} sends its state to n{}", 1 - node))
            }
            Step::Sync(_) => None,
        }
    }

    fn violation(&self) -> Option<String> {
        let mut all = GSet::default();
        self.states.iter().for_each(|state| all.join(state));
        let owners = all.iter().count();
        (owners > 1).then(|| {
            format!(
                "after merging, {owners} users have been granted {}",
                self.item()
            )
        })
    }
}

/// One user's session. `Request(0)` adds at n0, and `Request(1)` reads.
#[derive(Clone)]
struct Session {
    states: [PnCounter; 2],
    /// True if the user reads at n1 instead of n0.
    roams: bool,
    acknowledged_adds: i128,
    /// The result of the last read, if it lacked one of the user's adds.
    stale_read: Option<i128>,
}

impl Session {
    fn new(roams: bool) -> Self {
        Self {
            states: [PnCounter::default(), PnCounter::default()],
            roams,
            acknowledged_adds: 0,
            stale_read: None,
        }
    }
}

impl Nodes for Session {
    fn step(&mut self, step: Step) -> Option<String> {
        match step {
            Step::Request(0) => {
                self.states[0].increment(replica_id(0), 1).ok()?;
                self.acknowledged_adds += 1;
                Some("the user adds 1 at n0; acknowledged".into())
            }
            Step::Request(_) => {
                let node = usize::from(self.roams);
                let value = self.states[node].value();
                self.stale_read = (value < self.acknowledged_adds).then_some(value);
                Some(format!("the user reads at n{node}: {value}"))
            }
            Step::Sync(node) => {
                let state = self.states[node].clone();
                self.states[1 - node].join(&state);
                Some(format!("n{node} sends its state to n{}", 1 - node))
            }
        }
    }

    fn violation(&self) -> Option<String> {
        self.stale_read.map(|value| {
            format!(
                "the user added {} and reads {value}",
                self.acknowledged_adds
            )
        })
    }
}
