//! All built-in nodes by name, including those added after the first release.

use std::fmt;
use std::str::FromStr;

use super::counters::{Conversation, FullState, Leader, LeaderSettings, Quorum, versioned};
use super::kind::NodeKind;
use super::owned_logs::OwnedLogs;
use super::settings::{Safeguard, Settings, UnknownName};
use crate::Node;

/// A built-in node, by name.
///
/// New nodes are listed here. [`NodeKind`] stays as it is, because programs may match all its variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum BuiltIn {
    /// A node of [`NodeKind`].
    Kind(NodeKind),
    /// [`Leader`]
    Leader,
    /// [`Leader`] with [`Conversation::Swap`]
    LeaderCas,
    /// [`Leader`] with [`Conversation::Lock`]
    LeaderLock,
    /// [`Leader`] with [`Conversation::Write`]
    LeaderLossy,
    /// [`Quorum`]
    Quorum,
    /// [`FullState`]
    FullState,
    /// [`OwnedLogs::sharing_commits`]
    ReplicatedKafka,
    /// [`versioned()`]
    Versioned,
}

impl BuiltIn {
    const ADDED_LATER: [Self; 8] = [
        Self::Leader,
        Self::LeaderCas,
        Self::LeaderLock,
        Self::LeaderLossy,
        Self::Quorum,
        Self::FullState,
        Self::ReplicatedKafka,
        Self::Versioned,
    ];

    /// All built-in nodes.
    pub fn all() -> impl Iterator<Item = Self> {
        NodeKind::ALL
            .into_iter()
            .map(Self::Kind)
            .chain(Self::ADDED_LATER)
    }

    /// The name on the command line.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kind(kind) => kind.name(),
            Self::Leader => "leader",
            Self::LeaderCas => "leader-cas",
            Self::LeaderLock => "leader-lock",
            Self::LeaderLossy => "leader-lossy",
            Self::Quorum => "quorum",
            Self::FullState => "full-state",
            Self::ReplicatedKafka => "replicated-kafka",
            Self::Versioned => "versioned",
        }
    }

    /// A summary in one line.
    pub const fn summary(self) -> &'static str {
        match self {
            Self::Kind(kind) => kind.summary(),
            Self::Leader => "a counter at the first node, which adds for all others",
            Self::LeaderCas => {
                "a counter at the first node, changed by compare-and-swap with back-off"
            }
            Self::LeaderLock => {
                "a counter at the first node, changed under a lock with lease and fencing token"
            }
            Self::LeaderLossy => {
                "a counter at the first node, read and written back: loses updates"
            }
            Self::Quorum => {
                "a counter at the first node, which acknowledges an add once a majority has it"
            }
            Self::FullState => {
                "a gossiped counter whose nodes send their full state to random peers"
            }
            Self::ReplicatedKafka => {
                "logs with one owner each; messages and committed offsets spread by gossip"
            }
            Self::Versioned => "the short solution of challenge 4: as correct as chain, but slower",
        }
    }

    /// The workloads that the node serves.
    pub fn serves(self) -> &'static [&'static str] {
        match self {
            Self::Kind(NodeKind::Gossip) => &["g-counter", "pn-counter", "counters"],
            Self::Kind(NodeKind::BoundedCounter) => &["bounded-counter", "counters"],
            Self::Kind(kind) => kind.serves(),
            Self::ReplicatedKafka => &["kafka"],
            Self::Versioned => &["g-counter", "pn-counter"],
            _ => &["g-counter", "pn-counter", "counters"],
        }
    }

    /// The nodes that serve a workload.
    pub fn serving(workload: &str) -> impl Iterator<Item = Self> {
        Self::all().filter(move |node| node.serves().contains(&workload))
    }

    /// The node that serves a workload if none is chosen. `None` if no node serves it.
    pub fn by_default(workload: &str) -> Option<Self> {
        if let Some(kind) = NodeKind::by_default(workload) {
            return Some(Self::Kind(kind));
        }
        // The workload `counters` is newer than the table of `NodeKind`.
        Self::serving(workload).find(|node| *node == Self::Kind(NodeKind::Gossip))
    }

    /// The safeguards that can be left out with [`Settings::without`].
    pub const fn safeguards(self) -> &'static [Safeguard] {
        match self {
            Self::Kind(kind) => kind.safeguards(),
            _ => &[],
        }
    }

    /// The older name of [`Self::safeguards`].
    #[deprecated(since = "0.1.5", note = "renamed to `safeguards`")]
    pub const fn remedies(self) -> &'static [Safeguard] {
        self.safeguards()
    }

    /// Creates a node.
    pub fn build(self, settings: &Settings) -> Box<dyn Node> {
        let leader =
            |conversation| Box::new(Leader::new(LeaderSettings::new(conversation, settings)));
        match self {
            Self::Kind(kind) => kind.build(settings),
            Self::Leader => leader(Conversation::Add),
            Self::LeaderCas => leader(Conversation::Swap),
            Self::LeaderLock => leader(Conversation::Lock),
            Self::LeaderLossy => leader(Conversation::Write),
            Self::Quorum => Box::new(Quorum::new(settings)),
            Self::FullState => Box::new(FullState::new(
                settings.gossip.flush,
                settings.gossip.fanout,
            )),
            Self::ReplicatedKafka => Box::new(OwnedLogs::sharing_commits(settings)),
            Self::Versioned => Box::new(versioned(settings)),
        }
    }
}

impl From<NodeKind> for BuiltIn {
    fn from(kind: NodeKind) -> Self {
        Self::Kind(kind)
    }
}

impl fmt::Display for BuiltIn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for BuiltIn {
    type Err = UnknownName;

    fn from_str(name: &str) -> Result<Self, UnknownName> {
        let found = Self::all().find(|node| node.name() == name);
        found.ok_or_else(|| UnknownName::new("node", name, Self::all().map(Self::name)))
    }
}
