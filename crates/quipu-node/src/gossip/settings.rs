//! The settings of gossip and their defaults.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use crate::node::NodeId;

/// The settings of gossip. The defaults suit links with a latency of about 100 ms.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GossipSettings {
    /// The overlay that determines each node's neighbours.
    pub overlay: Overlay,
    /// The shortest time between two pushes to the neighbours. The first change is sent at once, and further ones are
    /// collected until this time is over. A longer time means fewer messages and more latency per hop. Default: 50 ms.
    pub flush: Duration,
    /// The time between two rounds of anti-entropy. It is a quarter of this while a neighbour does not answer, and up
    /// to four times as long while nothing changes. Up to four rounds in a row are skipped while deltas keep arriving.
    /// Default: 2 s.
    pub interval: Duration,
    /// The number of peers that receive a digest in each round. Default: 1.
    pub fanout: usize,
    /// The time after which an unacknowledged push is sent again. It doubles with each retry. It must exceed a round
    /// trip plus `acknowledge_after`. Default: 1 s.
    pub retry_after: Duration,
    /// The longest time between two retries. Default: 2 s, so that a healed link is soon in use again.
    pub retry_at_most: Duration,
    /// The time that a receipt waits for a message that can carry it. Default: 250 ms.
    pub acknowledge_after: Duration,
    /// The number of recent deltas that are kept. Peers that are further behind receive the full state. Default: 1024.
    pub buffer: usize,
}

impl Default for GossipSettings {
    fn default() -> Self {
        Self {
            overlay: Overlay::Star,
            flush: Duration::from_millis(50),
            interval: Duration::from_secs(2),
            fanout: 1,
            retry_after: Duration::from_secs(1),
            retry_at_most: Duration::from_secs(2),
            acknowledge_after: Duration::from_millis(250),
            buffer: 1024,
        }
    }
}

/// The graph of neighbours, along which changes are pushed. Anti-entropy reaches all nodes with every overlay.
///
/// With n nodes, for a change that must reach all of them:
///
/// | overlay | hops at most | messages at least | savings by batching |
/// |---|---|---|---|
/// | star | 2 | n - 1 | most: the hub sends one message per neighbour and flush, however many changes came in |
/// | tree with k branches | twice the depth | n - 1 | less: an inner node collects only the changes of its subtree |
/// | grid of 25 | 8 | n - 1; most links carry a change once, many twice | least |
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Overlay {
    /// All nodes push to the first node, which pushes to all others. This has the fewest hops and messages, and is the
    /// default. The first node is a bottleneck but not a single point of failure: while it is unreachable, anti-entropy
    /// between random peers takes over.
    #[default]
    Star,
    /// A tree over the nodes in their order. The number is the number of children per node, at least 1.
    Tree(usize),
    /// The neighbours from a client's `topology` request. A star until the request arrives.
    Given,
}

impl Overlay {
    /// The indices of the neighbours of node `me`, in ascending order.
    pub(super) fn neighbours(
        self,
        me: usize,
        nodes: &[NodeId],
        given: Option<&BTreeMap<NodeId, Vec<NodeId>>>,
    ) -> Vec<usize> {
        let count = nodes.len();
        let given = given.and_then(|topology| topology.get(nodes.get(me)?));
        match (self, given) {
            (Self::Given, Some(names)) => (0..count)
                .filter(|node| *node != me && names.contains(&nodes[*node]))
                .collect(),
            (Self::Tree(branches), _) => tree_neighbours(me, branches.max(1), count),
            (Self::Star | Self::Given, _) => tree_neighbours(me, count.max(1), count),
        }
    }
}

/// The parent and the children of a node in a tree that is filled level by level.
fn tree_neighbours(me: usize, branches: usize, count: usize) -> Vec<usize> {
    let parent = (me > 0).then(|| (me - 1) / branches);
    let first = me.saturating_mul(branches).saturating_add(1);
    let children = first..first.saturating_add(branches).min(count);
    parent.into_iter().chain(children).collect()
}

impl fmt::Display for Overlay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Star => f.write_str("star"),
            Self::Tree(branches) => write!(f, "tree{branches}"),
            Self::Given => f.write_str("given"),
        }
    }
}

impl Overlay {
    /// Parses `star`, `given`, or `tree` followed by the number of branches.
    ///
    /// # Errors
    /// Fails for any other name, and for a tree without branches.
    pub fn from_name(name: &str) -> Result<Self, UnknownOverlay> {
        match (name, name.strip_prefix("tree").map(str::parse::<usize>)) {
            ("star", _) => Ok(Self::Star),
            ("given", _) => Ok(Self::Given),
            (_, Some(Ok(branches))) if branches > 0 => Ok(Self::Tree(branches)),
            _ => Err(UnknownOverlay { name: name.into() }),
        }
    }
}

impl FromStr for Overlay {
    type Err = String;

    /// Like [`Overlay::from_name`], but returns the error as text.
    fn from_str(name: &str) -> Result<Self, String> {
        Self::from_name(name).map_err(|error| error.to_string())
    }
}

/// The error of [`Overlay::from_name`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownOverlay {
    name: String,
}

impl fmt::Display for UnknownOverlay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "there is no overlay `{}`; there are: star, given, tree2, tree3, ...",
            self.name
        )
    }
}

impl std::error::Error for UnknownOverlay {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neighbours_are_those_of_the_overlay() {
        let nodes: Vec<NodeId> = (0..7).map(|node| NodeId::new(format!("n{node}"))).collect();
        let names = |numbers: &[usize]| {
            numbers
                .iter()
                .map(|node| nodes[*node].clone())
                .collect::<Vec<_>>()
        };
        let mut stranger = names(&[3, 0, 6]);
        stranger.push(NodeId::new("c1"));
        let given = BTreeMap::from([(nodes[3].clone(), stranger), (nodes[4].clone(), Vec::new())]);

        for (overlay, me, expected) in [
            (Overlay::Star, 0, &[1, 2, 3, 4, 5, 6][..]),
            (Overlay::Star, 1, &[0]),
            (Overlay::Star, 6, &[0]),
            (Overlay::Tree(2), 0, &[1, 2]),
            (Overlay::Tree(2), 1, &[0, 3, 4]),
            (Overlay::Tree(2), 2, &[0, 5, 6]),
            (Overlay::Tree(2), 6, &[2]),
            (Overlay::Tree(5), 1, &[0, 6]),
            (Overlay::Tree(0), 3, &[2, 4]),
            (Overlay::Tree(usize::MAX), 6, &[0]),
            (Overlay::Given, 3, &[0, 6]),
            (Overlay::Given, 4, &[]),
            (Overlay::Given, 5, &[0]),
        ] {
            assert_eq!(
                overlay.neighbours(me, &nodes, Some(&given)),
                expected,
                "{overlay} {me}"
            );
        }

        assert_eq!(Overlay::Given.neighbours(3, &nodes, None), [0]);
        assert!(Overlay::Star.neighbours(0, &nodes[..1], None).is_empty());
    }

    #[test]
    fn overlay_names_round_trip() {
        for overlay in [
            Overlay::Star,
            Overlay::Given,
            Overlay::Tree(1),
            Overlay::Tree(12),
        ] {
            assert_eq!(overlay.to_string().parse(), Ok(overlay));
        }
        for name in ["", "tree", "tree0", "tree-1", "treee2", "ring"] {
            assert!(
                name.parse::<Overlay>()
                    .is_err_and(|error| error.contains("star, given, tree2")),
                "{name}"
            );
        }
    }
}
