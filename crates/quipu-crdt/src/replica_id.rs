//! Replica ids.

use core::fmt;
use core::str::FromStr;

use crate::NodeName;
use crate::padded::padded;

/// The id of a replica: a node and its incarnation. The text form is `n0@1f`, with the incarnation in
/// hexadecimal.
///
/// ```
/// use quipu_crdt::{NodeName, ReplicaId};
///
/// let id: ReplicaId = "n0@1f".parse()?;
/// assert_eq!(id, ReplicaId::new(NodeName::new("n0"), 31));
/// assert!("n0@1F".parse::<ReplicaId>().is_err()); // one spelling only
/// # Ok::<(), quipu_crdt::ParseReplicaIdError>(())
/// ```
///
/// # One id, one replica
/// **No other replica may know more of a replica's changes than the replica itself.** All types of this crate
/// rely on this rule, and no join can check it. A node breaks the rule if it loses its newest changes and
/// continues under the same id: others have seen them, and its next changes look like old ones. So **a node
/// that may have lost anything must return under a new incarnation**.
///
/// | `n0@7` adds 5, `n1` receives it, `n0` loses its disk and adds 2 | shown by `n1` |
/// |---|---|
/// | under the old id `n0@7` | 5: the new change is lost |
/// | under the new id `n0@8` | 7 |
///
/// The same holds for a restored backup and a cloned directory. A node keeps its id if it makes each change
/// durable before it sends or acknowledges it, and reads everything back after a restart.
///
/// # Replicas that never write again
/// Each new incarnation adds an entry to the states. There are two ways to keep them small. Both need the
/// versions of all members. A member is any holder of the state that may send it again, including backups.
///
/// | type | continue under an ended id | remove the entry |
/// |---|---|---|
/// | [`Causal`](crate::Causal) types | yes: [`Causal::has_all_of`](crate::Causal::has_all_of) | yes: [`Causal::retire`](crate::Causal::retire) |
/// | [`GCounter`](crate::GCounter), [`PnCounter`](crate::PnCounter), [`AmountCounter`](crate::AmountCounter) | yes, if no member has a larger count of it | no |
/// | [`BoundedCounter`](crate::BoundedCounter) | only as [`BoundedCounter::inherit`](crate::BoundedCounter::inherit) says | no |
/// | [`Text`](crate::Text) | yes, if no member has more characters of it | no: the ids order the text |
///
/// An entry of a plain counter cannot be removed, because it is a part of the value. If an active replica took the
/// count over, every member that still has the old entry would count it twice, and a late message would bring the entry
/// back everywhere. Instead, let a restarted node continue under its last id:
///
/// ```
/// use quipu_crdt::{GCounter, Lattice, NodeName, ReplicaId};
///
/// let [first, second] = [1, 2].map(|incarnation| ReplicaId::new(NodeName::new("n0"), incarnation));
/// let mut at_server = GCounter::default();
/// at_server.increment(first, 5)?;
///
/// // n0 lost its disk. It counts under a new id until it has received its old changes from the server.
/// let mut here = GCounter::default();
/// here.increment(second, 1)?;
/// let members = [&at_server];
/// assert!(members.iter().any(|member| member.of(first) > here.of(first)));
/// here.join(&at_server);
/// assert!(members.iter().all(|member| member.of(first) <= here.of(first)));
/// here.increment(first, 2)?;
/// assert_eq!(here.value(), 8);
/// # Ok::<(), quipu_crdt::Overflow>(())
/// ```
///
/// If a counter must drop its old entries, use a [`ResettableCounter`](crate::ResettableCounter): after a
/// reset nothing of the ended replicas is alive, and they can be forgotten.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReplicaId {
    /// The node.
    pub node: NodeName,
    /// A number that this node has never used before, such as a start counter or a random number.
    pub incarnation: u64,
}

impl ReplicaId {
    /// Creates the id of `node` in this incarnation.
    pub const fn new(node: NodeName, incarnation: u64) -> Self {
        Self { node, incarnation }
    }

    /// Creates an id without a name from a random number, of which 49 bits are used: they take 7 bytes when
    /// they are sent. Each start of a program needs a new number.
    ///
    /// ```
    /// use quipu_crdt::ReplicaId;
    ///
    /// let random = 0x1234_5678_9abc_def0; // such as `fastrand::u64(..)`
    /// assert_eq!(ReplicaId::from_random(random).to_string(), "@2468acf13579");
    /// ```
    ///
    /// Among n replicas, two have the same id with a probability of about n² / 2^50: 9 in 10^10 for 1,000
    /// replicas.
    pub fn from_random(random: u64) -> Self {
        Self::new(NodeName::new(""), random >> 15)
    }
}

impl fmt::Display for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        padded!(f, "{}@{:x}", self.node, self.incarnation)
    }
}

impl fmt::Debug for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The text is not of the form `node@incarnation` with a hexadecimal incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ParseReplicaIdError;

impl fmt::Display for ParseReplicaIdError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad("a replica is written `node@incarnation`, the incarnation in hexadecimal, as in `n0@1f`")
    }
}

impl core::error::Error for ParseReplicaIdError {}

impl FromStr for ReplicaId {
    type Err = ParseReplicaIdError;

    /// Accepts only the spelling that [`fmt::Display`] writes.
    fn from_str(text: &str) -> Result<Self, ParseReplicaIdError> {
        let (node, digits) = text.rsplit_once('@').ok_or(ParseReplicaIdError)?;
        let plain = digits
            .bytes()
            .all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if !plain || (digits.len() > 1 && digits.starts_with('0')) {
            return Err(ParseReplicaIdError);
        }

        let incarnation = u64::from_str_radix(digits, 16).map_err(|_| ParseReplicaIdError)?;
        let node = NodeName::from_canonical(node).ok_or(ParseReplicaIdError)?;
        Ok(Self::new(node, incarnation))
    }
}

#[cfg(feature = "serde")]
mod wire {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::ReplicaId;
    use crate::encoding::{EncodedReplica, Encoding};

    impl Serialize for ReplicaId {
        /// Serializes as text in human-readable formats, so that an id can be a key of a JSON object. Binary
        /// formats get a pair of the name and the incarnation, `("n0", 31)`, which takes one byte more than
        /// the name and a few for the incarnation.
        fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
            EncodedReplica(*self, Encoding::of(&serializer)).serialize(serializer)
        }
    }

    impl<'de> Deserialize<'de> for ReplicaId {
        /// Accepts only the spelling that `serialize` writes.
        fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
            EncodedReplica::deserialize(deserializer).map(|EncodedReplica(replica, _)| replica)
        }
    }
}
