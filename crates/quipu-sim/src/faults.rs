//! Faults as values: the nemesis injects them, reports name them, and shrinking removes them one by one.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use quipu_node::Rng;
use serde::{Deserialize, Serialize};

use crate::endpoint::Endpoint;
use crate::error::UnknownName;

/// A fault, or the end of one.
///
/// Each fault names its nodes, so a list of faults replays without randomness. A fault that does not apply (killing a
/// dead node, resuming a running one) changes nothing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Fault {
    /// Some nodes stop receiving messages from others. Existing partitions remain.
    Partition(Partition),
    /// All partitions end.
    Heal,
    /// The nodes cannot reach the key-value services. Nodes that were cut off before stay cut off.
    StorePartition(Vec<u16>),
    /// All nodes reach the services again.
    StoreHeal,
    /// The nodes crash: their memory, queued messages and unsynced records are lost.
    Kill(Vec<u16>),
    /// Dead nodes start again with their durable records.
    Restart(Vec<u16>),
    /// The nodes are paused: messages and timers wait for them while time continues.
    Pause(Vec<u16>),
    /// Paused nodes continue.
    Resume(Vec<u16>),
    /// Latencies are ten times as long from now on.
    Slow,
    /// Latencies return to normal.
    Fast,
}

/// The links that a partition cuts. Only links between nodes are cut; clients and services stay reachable, as in
/// Maelstrom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Partition {
    /// The kind that the partition was drawn from.
    pub kind: PartitionKind,
    /// For each receiving node, the nodes whose messages it no longer gets.
    pub blocked: BTreeMap<u16, BTreeSet<u16>>,
}

/// The ways to choose the nodes of a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PartitionKind {
    /// One random node is cut off from all others.
    One,
    /// Two random halves. With an odd number of nodes, one half is larger by one node.
    Majority,
    /// The largest group of fewer than a third of the nodes is cut off. With three nodes, that group is empty.
    MinorityThird,
    /// Every node receives from a different majority: its nearest neighbours in a random ring. If the size of a
    /// majority is even, a node has one more such neighbour on one side, so some cuts are one-way. With three nodes,
    /// all three cuts are one-way.
    MajoritiesRing,
    /// One direction of one random link is cut. Maelstrom does not have this kind.
    OneWay,
}

impl PartitionKind {
    /// The kinds that Maelstrom chooses from, with equal probability.
    pub const MAELSTROM: [Self; 4] = [
        Self::One,
        Self::Majority,
        Self::MinorityThird,
        Self::MajoritiesRing,
    ];

    /// The name of the kind.
    pub const fn name(self) -> &'static str {
        match self {
            Self::One => "one",
            Self::Majority => "majority",
            Self::MinorityThird => "minority-third",
            Self::MajoritiesRing => "majorities-ring",
            Self::OneWay => "one-way",
        }
    }
}

impl fmt::Display for PartitionKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for PartitionKind {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let mut kinds = Self::MAELSTROM.into_iter().chain([Self::OneWay]);
        kinds
            .find(|kind| kind.name() == name)
            .ok_or_else(|| UnknownName::PartitionKind(name.into()))
    }
}

impl Partition {
    /// Draws one of Maelstrom's kinds, then its nodes.
    pub fn sample(node_count: u16, rng: &mut Rng) -> Self {
        let kind = PartitionKind::MAELSTROM[rng.index(PartitionKind::MAELSTROM.len())];
        Self::of_kind(kind, node_count, rng)
    }

    /// Draws the nodes of a partition of the given kind.
    pub fn of_kind(kind: PartitionKind, node_count: u16, rng: &mut Rng) -> Self {
        let mut nodes: Vec<u16> = (0..node_count).collect();
        rng.shuffle(&mut nodes);

        let side_len = match kind {
            PartitionKind::One => 1.min(nodes.len()),
            PartitionKind::Majority => nodes.len() / 2,
            PartitionKind::MinorityThird => nodes.len().saturating_sub(1) / 3,
            PartitionKind::MajoritiesRing => {
                return Self {
                    kind,
                    blocked: ring_cuts(&nodes),
                };
            }
            PartitionKind::OneWay => {
                return match nodes[..] {
                    [receiver, sender, ..] => Self::one_way(receiver, sender),
                    _ => Self {
                        kind,
                        blocked: BTreeMap::new(),
                    },
                };
            }
        };

        let (left, right) = nodes.split_at(side_len);
        Self {
            kind,
            blocked: cuts_between(left, right),
        }
    }

    /// Cuts the given nodes off from all others, in both directions.
    pub fn isolating(nodes: &[u16], node_count: u16) -> Self {
        let others: Vec<u16> = (0..node_count)
            .filter(|node| !nodes.contains(node))
            .collect();
        let kind = if nodes.len() == 1 {
            PartitionKind::One
        } else {
            PartitionKind::Majority
        };
        Self {
            kind,
            blocked: cuts_between(nodes, &others),
        }
    }

    /// Cuts one direction: messages from `sender` no longer reach `receiver`.
    pub fn one_way(receiver: u16, sender: u16) -> Self {
        let mut blocked = BTreeMap::new();
        block(&mut blocked, receiver, &[sender]);
        Self {
            kind: PartitionKind::OneWay,
            blocked,
        }
    }

    /// Every cut as (receiver, sender).
    pub fn cuts(&self) -> impl Iterator<Item = (u16, u16)> {
        self.blocked
            .iter()
            .flat_map(|(receiver, senders)| senders.iter().map(|sender| (*receiver, *sender)))
    }

    /// The two sides, the smaller one first, if the partition cuts exactly the links between two groups of nodes.
    fn sides(&self) -> Option<(BTreeSet<u16>, BTreeSet<u16>)> {
        let (_, right) = self
            .blocked
            .iter()
            .find(|(_, senders)| !senders.is_empty())?;
        let left = self.blocked.get(right.first()?)?;

        let is_cut_from = |side: &BTreeSet<u16>, other| {
            side.iter()
                .all(|node| self.blocked.get(node) == Some(other))
        };
        let affected_count = self
            .blocked
            .values()
            .filter(|senders| !senders.is_empty())
            .count();
        if !is_cut_from(left, right)
            || !is_cut_from(right, left)
            || left.len() + right.len() != affected_count
        {
            return None;
        }

        if left.len() <= right.len() {
            Some((left.clone(), right.clone()))
        } else {
            Some((right.clone(), left.clone()))
        }
    }
}

/// Returns the blocked senders of each receiver when all links between two sides are cut.
fn cuts_between(left: &[u16], right: &[u16]) -> BTreeMap<u16, BTreeSet<u16>> {
    let mut blocked = BTreeMap::new();
    for (receivers, senders) in [(left, right), (right, left)] {
        for receiver in receivers {
            block(&mut blocked, *receiver, senders);
        }
    }
    blocked
}

/// Sets the senders whose messages a receiver loses, if there are any.
fn block(blocked: &mut BTreeMap<u16, BTreeSet<u16>>, receiver: u16, senders: &[u16]) {
    if !senders.is_empty() {
        blocked.insert(receiver, senders.iter().copied().collect());
    }
}

/// Returns the blocked senders of each receiver when `nodes` form a ring. Each node receives only from the majority
/// around it.
fn ring_cuts(nodes: &[u16]) -> BTreeMap<u16, BTreeSet<u16>> {
    let count = nodes.len();
    let majority = count / 2 + 1;
    let mut blocked = BTreeMap::new();
    for start in 0..count {
        let receiver = nodes[(start + majority / 2) % count];
        let beyond: Vec<u16> = (majority..count)
            .map(|step| nodes[(start + step) % count])
            .collect();
        block(&mut blocked, receiver, &beyond);
    }
    blocked
}

impl fmt::Display for Partition {
    /// Writes `n0 cut off from n1, n2`, or single links: `n1 -/- n2` is cut both ways, and `n1 -/-> n2` only from n1
    /// to n2.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some((left, right)) = self.sides() {
            if left.len() + right.len() == 2 {
                return write!(
                    f,
                    "{} and {} cut off from each other",
                    names(&left),
                    names(&right)
                );
            }
            return write!(f, "{} cut off from {}", names(&left), names(&right));
        }

        let mut links = Vec::new();
        for (receiver, sender) in self.cuts() {
            let is_mutual = self
                .blocked
                .get(&sender)
                .is_some_and(|senders| senders.contains(&receiver));
            if !is_mutual {
                links.push(format!("n{sender} -/-> n{receiver} one way"));
            } else if receiver < sender {
                links.push(format!("n{receiver} -/- n{sender}"));
            }
        }

        if links.is_empty() {
            f.write_str("a partition without effect")
        } else {
            f.write_str(&links.join(", "))
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Partition(partition) => partition.fmt(f),
            Self::Heal => f.write_str("all partitions healed"),
            Self::StorePartition(nodes) => write!(f, "{} cut off from the stores", names(nodes)),
            Self::StoreHeal => f.write_str("all nodes reach the stores again"),
            Self::Kill(nodes) => write!(f, "{} killed", names(nodes)),
            Self::Restart(nodes) => write!(f, "{} restarted", names(nodes)),
            Self::Pause(nodes) => write!(f, "{} paused", names(nodes)),
            Self::Resume(nodes) => write!(f, "{} resumed", names(nodes)),
            Self::Slow => f.write_str("network ten times slower"),
            Self::Fast => f.write_str("network back to normal speed"),
        }
    }
}

fn names<'a>(nodes: impl IntoIterator<Item = &'a u16>) -> String {
    let names: Vec<String> = nodes
        .into_iter()
        .map(|node| Endpoint::Node(*node).to_string())
        .collect();
    if names.is_empty() {
        "no node".to_owned()
    } else {
        names.join(", ")
    }
}

#[cfg(test)]
#[path = "faults_tests.rs"]
mod tests;
