//! Replica ids.

use core::fmt;
use core::str::FromStr;

use crate::NodeName;
use crate::padded::padded;

/// The size of a random incarnation: the most that fits into a varint of 7 bytes.
const RANDOM_BITS: u32 = 49;

/// The id of a replica: a node and its incarnation. The text form is `n0@1f`, with the incarnation in
/// hexadecimal. [`fresh_replica_id!`](crate::fresh_replica_id) creates one.
///
/// ```
/// use quipu_crdt::{ReplicaId, fresh_replica_id};
///
/// let id = fresh_replica_id!("n0");
/// assert_eq!(id.to_string().parse::<ReplicaId>()?, id);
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
/// durable before it sends or acknowledges it, and reads everything back after a restart. It stores the id in
/// the same file as the state, so that it cannot lose the state and keep the id.
///
/// # Replicas that never write again
/// Each new incarnation adds an entry to the states. There are two ways to keep them small. Both need the
/// versions of all members. A member is any holder of the state that may send it again, including backups.
///
/// | type | continue under an ended id | remove the entry |
/// |---|---|---|
/// | [`Causal`](crate::Causal) types | yes: [`Causal::has_all_of`](crate::Causal::has_all_of) | yes: [`Causal::retire`](crate::Causal::retire) |
/// | [`GCounter`](crate::GCounter), [`PnCounter`](crate::PnCounter), [`AmountCounter`](crate::AmountCounter) | yes, if no member has a larger count of it | no |
/// | [`PnCounterMap`](crate::PnCounterMap) | yes, if all its changes have arrived | no |
/// | [`BoundedCounter`](crate::BoundedCounter) | only as [`BoundedCounter::inherit`](crate::BoundedCounter::inherit) says | no |
/// | [`Text`](crate::Text) | yes, if no member has more characters of it | no: the ids order the text |
///
/// An entry of a plain counter cannot be removed, because it is a part of the value. If an active replica took the
/// count over, every member that still has the old entry would count it twice, and a late message would bring the entry
/// back everywhere. Instead, let a restarted node continue under its last id:
///
/// ```
/// use quipu_crdt::{GCounter, Lattice, fresh_replica_id};
///
/// let (first, second) = (fresh_replica_id!("n0"), fresh_replica_id!("n0"));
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
    /// A number that this node has never used before, even on a disk that it has lost.
    pub incarnation: u64,
}

impl ReplicaId {
    /// Creates the id of `node` in this incarnation.
    ///
    /// A constant incarnation is safe only in a test. A program calls [`fresh_replica_id!`](crate::fresh_replica_id).
    pub const fn new(node: NodeName, incarnation: u64) -> Self {
        Self { node, incarnation }
    }

    /// Creates an id of `node` from a random number. Use it where [`fresh_replica_id!`](crate::fresh_replica_id) is
    /// not available: in WebAssembly, on a microcontroller or in a simulation.
    ///
    /// ```
    /// use quipu_crdt::{NodeName, ReplicaId};
    ///
    /// # let hardware_random = || fastrand::u64(..);
    /// let id = ReplicaId::from_entropy(NodeName::new("sensor"), hardware_random());
    /// assert!(id.to_string().starts_with("sensor@"));
    /// ```
    ///
    /// The number is folded into 49 bits, which take 7 bytes when they are sent. Every bit affects the result, and
    /// different numbers below 2^49 give different ids. Among n replicas of one name, two have the same id with a
    /// probability of about n² / 2^50: 9 in 10^10 for 1,000 replicas.
    pub const fn from_entropy(node: NodeName, random: u64) -> Self {
        let low = random % (1 << RANDOM_BITS);
        let high = random >> RANDOM_BITS;
        Self::new(node, low ^ high)
    }
}

/// Creates a [`ReplicaId`] with the given name and a random incarnation. Every call returns a new id.
///
/// ```
/// use quipu_crdt::fresh_replica_id;
///
/// let id = fresh_replica_id!("paris");
/// assert_eq!(id.node.as_str(), "paris");
/// assert_ne!(id, fresh_replica_id!("paris"));
/// ```
///
/// Call it once when the program starts. That is safe after a crash, a wiped disk or a restored backup. Each id that
/// writes adds an entry to the state, so a service with durable storage [keeps its id](ReplicaId#one-id-one-replica)
/// in the same file as its state.
///
/// This is a macro so that the calling crate draws the random number, and this crate needs no `std`. It compiles for
/// Unix and Windows. On other targets, pass a random number to [`ReplicaId::from_entropy`].
#[macro_export]
macro_rules! fresh_replica_id {
    ($name:expr $(,)?) => {{
        #[cfg(not(any(unix, windows)))]
        ::core::compile_error!("this target may lack random numbers: pass one to `ReplicaId::from_entropy`");

        // The operating system seeds the hasher. Forked processes inherit the seed, but differ in the hashed values.
        let hasher = ::std::hash::RandomState::new();
        let process_and_time = (::std::process::id(), ::std::time::UNIX_EPOCH.elapsed().ok());
        let random = ::std::hash::BuildHasher::hash_one(&hasher, process_and_time);
        $crate::ReplicaId::from_entropy($crate::NodeName::new($name), random)
    }};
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
