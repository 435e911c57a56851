//! The retention of the WAL for other sites, and its limit.
//!
//! A snapshot replaces the WAL for this site, but a member that is away still needs the frames. Beyond the limit they
//! are dropped. When that member returns, it sends its own frames, loads a snapshot, and applies its WAL on top.
//!
//! That is exact as long as one side still has its frames. Otherwise the two must merge their snapshots. So only the
//! majority side of a partition applies the limit that follows the dataset. The other side retains frames for as long
//! as its disk has room.

use quipu_crdt::NodeName;

use crate::protocol::{Effect, WalOffset};
use crate::replica::{Cx, members};
use crate::replication::Peers;

/// The multiple of a snapshot's size up to which frames are retained. A snapshot is then much cheaper to send.
const SNAPSHOTS_RETAINED: u64 = 2;

/// The part of the WAL that is kept only for other sites.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalRetention {
    /// Its size in bytes.
    pub retained: u64,
    /// The size beyond which it is dropped, or `u64::MAX` if no limit is known.
    pub limit: u64,
}

impl Default for WalRetention {
    fn default() -> Self {
        Self {
            retained: 0,
            limit: u64::MAX,
        }
    }
}

/// Tells the host to drop the WAL before `releasable`, except for the part that a peer may still need and the limit
/// allows. `snapshot_size` is the size of the newest snapshot, if that is known.
pub(crate) fn trim_wal(
    releasable: WalOffset,
    snapshot_size: Option<u64>,
    others: &[NodeName],
    peers: &mut Peers,
    cx: &mut Cx<'_>,
) -> WalRetention {
    let mut on_links = others.to_vec();
    if cx.replica.uses_shared_log() {
        // The shared log keeps frames for the members that use it.
        let on_shared_log = members::on_shared_log(cx.store);
        on_links.retain(|name| !on_shared_log.contains(name));
    }
    let mut needed = peers.update_needed_offset(&on_links, cx.store);

    let retained_from = |position: WalOffset| releasable.since(position.max(cx.wal.begin()));
    let disk_limit = disk_limit(retained_from(needed), cx);
    let limit = disk_limit.min(absence_limit(snapshot_size, others, peers, cx));
    if retained_from(needed) > limit {
        // A linked site is catching up. Without the frames since its snapshot, it would need another one.
        needed = peers.needed_by_linked();
    }
    if retained_from(needed) > disk_limit {
        needed = releasable;
    }

    let retained = retained_from(needed);
    cx.out.push(Effect::DropWalBefore(releasable.min(needed)));
    WalRetention { retained, limit }
}

/// Returns half of the disk space that neither the site's own data nor the reserve needs.
fn disk_limit(retained: u64, cx: &Cx<'_>) -> u64 {
    cx.wal
        .free_space()
        .map_or(u64::MAX, |free| free.saturating_add(retained) / 2)
}

/// Returns the limit for the members without a link, whatever the size of the disk.
fn absence_limit(
    snapshot_size: Option<u64>,
    others: &[NodeName],
    peers: &Peers,
    cx: &Cx<'_>,
) -> u64 {
    let settings = cx.replica.settings();
    match (settings.wal_limit, snapshot_size) {
        (Some(limit), _) => limit,
        (None, Some(size)) if is_in_majority(cx.name(), others, peers) => {
            settings.min_wal_limit.max(SNAPSHOTS_RETAINED * size)
        }
        _ => u64::MAX,
    }
}

/// Returns true if this site and its linked members are more than half of all, or half with the first name.
fn is_in_majority(me: NodeName, others: &[NodeName], peers: &Peers) -> bool {
    let members = others.iter().copied().chain([me]);
    let (present, absent): (Vec<_>, Vec<_>) =
        members.partition(|name| *name == me || peers.is_linked(*name));
    present.len() > absent.len()
        || present.len() == absent.len() && present.iter().min() < absent.iter().min()
}
