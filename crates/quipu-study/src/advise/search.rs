//! A search over all schedules of two nodes, shortest first, for one that breaks an invariant.
//!
//! Nodes hold the data types of `quipu-crdt`. In each step, a user sends a request to a node, or a node sends
//! its state to the other. The first result is therefore the shortest.

use quipu_crdt::{BoundedCounter, GSet, Lattice, NodeName, PnCounter, ReplicaId};

use super::Invariant;
use crate::mechanism::Mechanism;

/// The maximum number of steps in a schedule.
const MAX_STEPS: usize = 6;

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Search {
    /// The mechanism that was searched.
    pub subject: &'static str,
    /// The steps that break the invariant, then a description of the violation. Empty if no schedule breaks it.
    pub story: Vec<String>,
    /// The number of schedules tried.
    pub schedules: u64,
    /// The largest number of steps in each.
    pub steps: usize,
}

/// One step of a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Step {
    /// The user at this node acts.
    Act(usize),
    /// This node sends its state to the other.
    Sync(usize),
}

const ALL: [Step; 4] = [Step::Act(0), Step::Act(1), Step::Sync(0), Step::Sync(1)];

/// A model of the nodes, in one state of the search.
trait Nodes: Clone {
    /// Takes a step and describes it. None if there was nothing to do.
    fn step(&mut self, step: Step) -> Option<String>;

    /// Describes the violation of the invariant in this state, if there is one.
    fn violation(&self) -> Option<String>;
}

/// Looks for a schedule that breaks an invariant, with replicated types that check before they act, or with the given
/// mechanism.
pub fn look_for(invariant: Invariant, mechanism: Option<Mechanism>) -> Search {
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
            for step in ALL {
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

fn id(node: usize) -> ReplicaId {
    ReplicaId::new(NodeName::new(if node == 0 { "n0" } else { "n1" }), 1)
}

/// A stock of one unit, replicated at each node.
#[derive(Clone)]
struct Stock(Vec<PnCounter>);

impl Stock {
    fn new(nodes: usize) -> Self {
        Self(vec![PnCounter::of_slot(id(0), 1, 0); nodes])
    }
}

impl Nodes for Stock {
    fn step(&mut self, step: Step) -> Option<String> {
        let last = self.0.len() - 1;
        match step {
            Step::Act(user) => {
                let node = user.min(last);
                let left = self.0[node].value();
                if left < 1 {
                    return Some(format!(
                        "a user asks n{node} for a unit; it sees {left} left and refuses"
                    ));
                }
                self.0[node].decrement(id(node), 1).ok()?;
                Some(format!(
                    "a user asks n{node} for a unit; it sees {left} left and sells it"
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
        let _ = stock.increment(id(0), 1);
        Self {
            states: [stock.clone(), stock],
            sold: [0; 2],
        }
    }
}

impl Nodes for Rights {
    fn step(&mut self, step: Step) -> Option<String> {
        match step {
            Step::Act(node) => {
                if self.states[node].decrement(id(node), 1).is_err() {
                    // The holder of the right transfers it to the node that asked.
                    let given = self.states[1 - node]
                        .transfer(id(1 - node), id(node), 1)
                        .is_ok();
                    let outcome = if given {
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
            Step::Act(user) => {
                let node = user.min(last);
                if self.states[node].iter().next().is_some() {
                    return Some(format!(
                        "user {user} asks n{node} for {item}; it is taken there, refused"
                    ));
                }
                self.states[node].insert(user);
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

/// A user who adds and reads, at one node or at both.
#[derive(Clone)]
struct Session {
    states: [PnCounter; 2],
    roams: bool,
    added: i128,
    missed: Option<i128>,
}

impl Session {
    fn new(roams: bool) -> Self {
        Self {
            states: [PnCounter::default(), PnCounter::default()],
            roams,
            added: 0,
            missed: None,
        }
    }
}

impl Nodes for Session {
    fn step(&mut self, step: Step) -> Option<String> {
        match step {
            Step::Act(0) => {
                self.states[0].increment(id(0), 1).ok()?;
                self.added += 1;
                Some("the user adds 1 at n0; acknowledged".into())
            }
            Step::Act(_) => {
                let node = usize::from(self.roams);
                let value = self.states[node].value();
                self.missed = (value < self.added).then_some(value);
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
        self.missed
            .map(|value| format!("the user added {} and reads {value}", self.added))
    }
}
