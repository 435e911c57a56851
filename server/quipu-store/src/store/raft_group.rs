//! The store's side of an elected home: starting a Raft group, and reading its applied entries.

use quipu_crdt::{Lattice, NodeName, ReplicaId};

use super::Store;
use crate::causal::Version;
use crate::protocol::Result;
use crate::types::Change;
use crate::types::raft_group::{ELECTED, Position, RaftGroup, Term, Voter};

/// The number of voters with which a Raft group begins. Its leader adds further ones.
const FIRST_VOTERS: usize = 3;

/// The number of random bits in the id of a Raft group. The remaining bits hold the epoch of the homes,
/// which orders the Raft groups.
const RANDOM_BITS: u32 = 40;

/// Starts a Raft group at this site, unless one is active. The site must be the home of all keys, so
/// that two sites cannot start one at the same time. It also fails unless `has_first_voters` is true.
pub(crate) fn bootstrap_raft_group(store: &mut Store) -> Result {
    if store.homes.raft_group().is_some() {
        return Ok(());
    }

    let me = store.id().node;
    if store
        .homes
        .home_of(b"")
        .is_none_or(|(_, home)| home.site != me.as_str())
    {
        return Err(
            "ERR the first elected prefix needs the same home as *: move it there with QUIPU.HOME"
                .into(),
        );
    }

    let voters: Vec<Voter> = store
        .peers
        .candidates()
        .iter()
        .copied()
        .take(FIRST_VOTERS)
        .collect();
    if !has_first_voters(store) {
        let names: Vec<&str> = voters.iter().map(|voter| voter.name.as_str()).collect();
        let found = if names.is_empty() {
            "none".to_owned()
        } else {
            names.join(", ")
        };
        return Err(format!(
            "ERR an elected home needs three linked sites that vote, or two and a witness (found: {found}); \
             a site does not count with --vote no, or before it is in sync"
        )
        .into());
    }

    let number = store.homes.epoch() << RANDOM_BITS | store.rng.u64(..1 << RANDOM_BITS);
    let id = ReplicaId::new(NodeName::new(ELECTED), number);
    store.change_metadata(&Change::RaftGroup(RaftGroup {
        id,
        revision: 0,
        term: Term::default(),
        voters,
    }));
    Ok(())
}

/// Hands a prefix from this site to the elected home, and starts a Raft group if none is active. The mode of the
/// prefix stays. Returns false, and changes nothing, if no Raft group can be started.
pub fn elect_home(store: &mut Store, prefix: &[u8]) -> bool {
    let has_group = bootstrap_raft_group(store).is_ok();
    if has_group {
        store.set_home(prefix, ELECTED, false);
    }
    has_group
}

/// Returns true if the linked sites allow a Raft group to begin.
pub fn has_first_voters(store: &Store) -> bool {
    let voters = store
        .peers
        .candidates()
        .get(..FIRST_VOTERS)
        .unwrap_or_default();
    voters.iter().filter(|voter| !voter.is_witness).count() >= 2
}

/// Writes a leader's term into its draft, and replaces the voters if `voters` is `Some`. A leader can thus create a
/// Raft entry without any other change.
pub fn continue_raft_group(draft: &mut Store, term: Term, voters: Option<Vec<Voter>>) {
    let Some(group) = draft.homes.latest_raft_group().cloned() else {
        return;
    };
    let voters = voters.unwrap_or(group.voters);
    draft.change_metadata(&Change::RaftGroup(RaftGroup {
        revision: group.revision + 1,
        term,
        voters,
        ..group
    }));
}

/// The latest applied entry of an active Raft group. It serves as the Raft group's heartbeat: later entries have seen
/// at least the same changes, and do not have earlier times.
pub struct RaftGroupReport {
    /// The entry's position.
    pub position: Position,
    /// The Raft group's clock at the entry, rounded down.
    pub time: u64,
}

impl RaftGroupReport {
    /// Returns the report of a store's Raft group, if one is active.
    pub fn of(store: &Store) -> Option<Self> {
        let group = store.homes.raft_group()?;
        let incarnation = store.history.find(group.id);
        let index = incarnation.map_or(0, |at| store.history.known(at));
        let time = incarnation.map_or(0, |at| store.history.clock(at));
        Some(Self {
            position: Position {
                term: group.term,
                index,
            },
            time,
        })
    }

    /// Returns the changes that the entry has seen, with its own, if a Raft group is active.
    pub fn version(store: &Store) -> Option<Version> {
        let group = store.history.find(store.homes.raft_group()?.id);
        Some(group.map_or_else(Version::default, |group| {
            store.history.version_seen_by(group)
        }))
    }

    /// Returns the Raft group `id` with the position of its latest entry, even if it has ended. Returns `None` unless
    /// it is the latest Raft group that the store knows.
    pub fn latest(store: &Store, id: ReplicaId) -> Option<(&RaftGroup, Position)> {
        let group = store
            .homes
            .latest_raft_group()
            .filter(|group| group.id == id)?;
        let index = store
            .history
            .find(id)
            .map_or(0, |at| store.history.known(at));
        Some((
            group,
            Position {
                term: group.term,
                index,
            },
        ))
    }

    /// Returns true if garbage collection waits for the next entry, as it waits for the heartbeat of a member.
    pub fn is_awaited(store: &Store) -> bool {
        let has_expired =
            store.keys.first_expiry() <= store.now || !store.keys.fields().with_hidden().is_empty();
        Self::version(store).is_some_and(|seen| has_expired || !seen.includes(&store.version()))
    }
}
