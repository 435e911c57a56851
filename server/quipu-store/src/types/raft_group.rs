//! The Raft group of an elected home. Its leaders write all decisions as one incarnation.

use std::fmt;

use quipu_crdt::{NodeName, ReplicaId};
use serde::{Deserialize, Serialize};

/// The site name of the elected home, and of its Raft group. No real site has it.
pub const ELECTED: &str = "(elected)";

/// The state of a Raft group. Each change of it repeats all fields, and the greatest state wins.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RaftGroup {
    /// The incarnation that every leader writes as. A later Raft group has a greater id, and replaces this
    /// group.
    pub id: ReplicaId,
    /// The number of earlier states of this Raft group.
    pub(crate) revision: u64,
    /// The term of the latest entry.
    pub term: Term,
    /// The sites that elect the leader, and commit its entries.
    pub voters: Vec<Voter>,
}

/// A site with a vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Voter {
    /// The site's name.
    #[serde(with = "name")]
    pub name: NodeName,
    /// The id of the site's data directory. With another directory the site may have forgotten its votes, so
    /// it counts as a different voter.
    pub directory: u64,
    /// True if the site is a witness: it votes, but stores no data and never leads.
    pub is_witness: bool,
}

/// The number of an election. A term has at most one leader. The default is the time before the first election.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Term(pub u64);

impl Term {
    /// Returns the following term, or `None` after the last one, which only a corrupt message can name.
    pub fn next(self) -> Option<Self> {
        self.0.checked_add(1).map(Self)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The position of an entry in the Raft log. The more up-to-date of two logs ends at the greater position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Position {
    /// The term of the leader that has made the entry.
    pub term: Term,
    /// The number of the entry's last change. Indexes grow, but are not consecutive.
    pub index: u64,
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.term, self.index)
    }
}

/// The encoding of a site's name, as its text.
mod name {
    use quipu_crdt::NodeName;
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(
        name: &NodeName,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(name.as_str())
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<NodeName, D::Error> {
        <&str>::deserialize(deserializer).map(NodeName::new)
    }
}
