//! The retention of the WAL for other sites, and its limit.
//!
//! A snapshot replaces the WAL for this site, but a member that is away still needs the frames. Beyond the limit they
//! are dropped. When that member returns, it sends its own frames, loads a snapshot, and applies its WAL on top.
//!
//! That works as long as one side still has its frames. Otherwise the two must merge their snapshots, which interrupts
//! one of them. So only the majority side of a partition applies that limit. The other side retains frames while its disk
//! has room. Where a merge would not be exact, it retains them even on a full disk, and the host then refuses writes.
//!
//! A site that was [forgotten early](legacy) keeps no tombstones, so a merge with it is never exact. It still counts for
//! the majority until it has returned or is expelled, which needs 30 days or an operator's command.
//!
//! A shared log needs the frames until its engine has synced them. The same limits apply to those that it has confirmed,
//! at every site. Those that it has not confirmed are never dropped.

use quipu_crdt::NodeName;

use crate::protocol::{Effect, MonotonicTime, WalOffset};
use crate::replica::{Cx, legacy, members};
use crate::replication::{Peer, Peers};
use crate::shared_log::LogOffsets;

/// The multiple of a snapshot's size up to which frames are retained. A snapshot is then much cheaper to send.
const SNAPSHOTS_RETAINED: u64 = 2;

/// The number of [chunks](crate::Settings::chunk) that are retained even on a full disk. Dropping them would free
/// little, and the disks on both sides of a partition tend to fill together.
const MIN_CHUNKS: u64 = 4;

/// The time for which a linked site may need more of the WAL than the disk allows, in milliseconds.
const MAX_LAG: u64 = 30_000;

/// The part of the WAL that is kept only for other sites, or for the shared log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalRetention {
    /// Its size in bytes.
    pub retained: u64,
    /// The size beyond which it is dropped, or `u64::MAX` if no limit is known.
    pub limit: u64,
    /// The time since which linked sites need more than the disk allows.
    exceeded_since: Option<MonotonicTime>,
}

impl Default for WalRetention {
    fn default() -> Self {
        Self {
            retained: 0,
            limit: u64::MAX,
            exceeded_since: None,
        }
    }
}

impl WalRetention {
    /// Tells the host to drop the WAL that the newest snapshot has `covered`, except for the part that a peer or the shared
    /// `log` may still need and the limit allows. `snapshot_size` is the size of that snapshot, if it is known.
    pub(crate) fn trim(
        &mut self,
        covered: WalOffset,
        log: Option<LogOffsets>,
        snapshot_size: Option<u64>,
        others: &[NodeName],
        peers: &mut Peers,
        cx: &mut Cx<'_>,
    ) {
        let releasable = log.map_or(covered, |log| covered.min(log.confirmed));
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
            // A site that lags keeps confirmed frames only for a removal that may be on its way, and would be stuck without them.
            // They must not take the space that it needs to catch up, and a snapshot can deliver that removal too.
            needed = peers.confirmed_by_linked();
        }

        let now = cx.now.monotonic;
        let is_exceeded = retained_from(needed) > disk_limit;
        self.exceeded_since = is_exceeded.then_some(self.exceeded_since.unwrap_or(now));
        if self
            .exceeded_since
            .is_some_and(|since| now.since(since) >= MAX_LAG)
        {
            needed = releasable;
        }
        if log.is_none() {
            needed = needed.min(needed_for_exact_counts(others, peers, cx));
        }

        self.limit = limit;
        if let Some(log) = log {
            let unsynced = retained_from(log.synced);
            let log_limit = self::disk_limit(unsynced, cx).min(dataset_limit(snapshot_size, cx));
            if log.synced < needed && unsynced <= log_limit {
                needed = log.synced;
                self.limit = log_limit;
            }
        }

        self.retained = covered.since(releasable.min(needed).max(cx.wal.begin()));
        cx.out.push(Effect::DropWalBefore(releasable.min(needed)));
    }
}

/// Returns half of the disk space that neither the site's own data nor the reserve needs.
fn disk_limit(retained: u64, cx: &Cx<'_>) -> u64 {
    let min = MIN_CHUNKS * cx.replica.settings().chunk as u64;
    cx.wal
        .free_space()
        .map_or(u64::MAX, |free| min.max(free.saturating_add(retained) / 2))
}

/// Returns the limit for the members without a link, whatever the size of the disk.
fn absence_limit(
    snapshot_size: Option<u64>,
    others: &[NodeName],
    peers: &Peers,
    cx: &Cx<'_>,
) -> u64 {
    if !is_majority(cx.name(), others, |name| peers.is_linked(name)) {
        return u64::MAX;
    }

    dataset_limit(snapshot_size, cx)
}

/// Returns the configured limit, or else the one that follows from the size of the dataset.
fn dataset_limit(snapshot_size: Option<u64>, cx: &Cx<'_>) -> u64 {
    let settings = cx.replica.settings();
    let by_dataset =
        snapshot_size.map(|size| settings.min_wal_limit.max(SNAPSHOTS_RETAINED * size));
    settings.wal_limit.or(by_dataset).unwrap_or(u64::MAX)
}

/// Returns true if all members keep tombstones, and merge snapshots.
fn can_merge_exactly(cx: &Cx<'_>) -> bool {
    legacy::older_format(cx.store).is_none() && members::on_shared_log(cx.store).is_empty()
}

/// Returns the position from which the WAL must stay even on a full disk, because a merge could not replace it.
fn needed_for_exact_counts(others: &[NodeName], peers: &Peers, cx: &Cx<'_>) -> WalOffset {
    let mut needed = WalOffset::MAX;
    if !can_merge_exactly(cx) {
        needed = confirmed_by_majority(cx.name(), others, peers);
    }

    let forgotten = legacy::forgotten_early(cx.store);
    if !forgotten.is_empty() {
        let all = [others, &forgotten].concat();
        needed = needed.min(confirmed_by_majority(cx.name(), &all, peers));
    }
    needed
}

/// Returns the WAL position before which a majority has every frame.
fn confirmed_by_majority(me: NodeName, others: &[NodeName], peers: &Peers) -> WalOffset {
    let confirmed = |name| {
        peers
            .get(name)
            .map_or(WalOffset::ZERO, Peer::confirmed_offset)
    };
    let positions = others
        .iter()
        .copied()
        .map(confirmed)
        .chain([WalOffset::MAX]);
    positions
        .filter(|position| is_majority(me, others, |name| confirmed(name) >= *position))
        .max()
        .unwrap_or(WalOffset::ZERO)
}

/// Returns true if this site and the members that pass a test are more than half of all, or half with the name that
/// sorts first.
fn is_majority(me: NodeName, others: &[NodeName], test: impl Fn(NodeName) -> bool) -> bool {
    let members = others.iter().copied().chain([me]);
    let (present, absent): (Vec<_>, Vec<_>) = members.partition(|name| *name == me || test(*name));
    present.len() > absent.len()
        || present.len() == absent.len() && present.iter().min() < absent.iter().min()
}

#[cfg(test)]
mod tests {
    use quipu_store::RETURN_WINDOW_MS;

    use super::*;
    use crate::testing::{TestSite, store, write};
    use crate::{Input, Settings, Wal};

    /// Returns a site with a full disk, and a snapshot that covers this many frames which tokyo lacks.
    fn full_site(frames: usize) -> TestSite {
        fill_disk(TestSite::new("paris"), frames)
    }

    fn fill_disk(mut paris: TestSite, frames: usize) -> TestSite {
        paris.add_member("tokyo");
        paris.wal.free_space = Some(0);
        for _ in 0..frames {
            paris.call("INCR n");
            paris.cx().commit();
        }

        let end = paris.wal.end();
        paris.step(Input::SnapshotSaved(end, Some(1)));
        paris
    }

    /// Returns a site that has started on data of a format, in which tokyo is a member.
    fn started_on(format: u8) -> TestSite {
        let mut old = store("paris", 1);
        old.write_reserved(b"", b"1");
        old.write_reserved(b"tokyo", b"there");
        let frame = old.take_frames().next().unwrap();

        let mut paris = store("paris", 2);
        paris
            .receive(&[&[format], &frame.bytes[1..]].concat())
            .unwrap();
        TestSite::open(paris, Settings::new("paris"), 7)
    }

    fn retains(site: &mut TestSite, time: u64) -> bool {
        site.at(time)
            .step(Input::Tick)
            .contains(&Effect::DropWalBefore(WalOffset::ZERO))
    }

    #[test]
    fn a_full_disk_drops_the_wal_for_an_absent_site_unless_it_is_short() {
        assert!(retains(&mut full_site(10), 0));
        assert!(!retains(&mut full_site(500), 0));
    }

    #[test]
    fn a_minority_keeps_the_only_copy_of_its_frames_unless_a_merge_is_exact() {
        for (format, address, is_retained) in [
            (9, "oslo", false),
            (8, "oslo", true),
            (9, crate::ON_SHARED_LOG, true),
        ] {
            let mut paris = fill_disk(started_on(format), 500);
            paris.store.write_reserved(b"oslo", address.as_bytes());
            assert_eq!(retains(&mut paris, 0), is_retained, "{format}, {address}");
        }
    }

    #[test]
    fn a_merge_is_exact_once_a_site_has_been_linked_to_all_members_after_an_upgrade() {
        let mut paris = started_on(8);
        paris.step(Input::Tick);
        assert!(!can_merge_exactly(&paris.cx()));

        paris.link_to("tokyo", 1);
        paris.step(Input::Tick);
        assert!(can_merge_exactly(&paris.cx()));
    }

    /// Returns a site with a full disk that has forgotten the two other members in this format.
    fn without_majority(format: u8) -> TestSite {
        let mut paris = fill_disk(started_on(format), 500);
        for name in ["oslo", "tokyo"] {
            paris.learn(write(&mut store(name, 1), "INCR n"));
            paris.add_member(name);
            assert_eq!(paris.forget(name), Ok(true));
        }
        paris
    }

    #[test]
    fn a_site_that_forgets_the_majority_in_format_9_drops_its_frames() {
        let mut paris = without_majority(9);
        assert!(!retains(&mut paris, 0));
        assert_eq!(
            ["oslo", "oslo", "paris", "lima"].map(|name| paris.expel(name)),
            [true, false, false, false].map(Ok)
        );
    }

    #[test]
    fn a_site_that_forgets_the_majority_before_format_9_keeps_its_frames_until_it_expels_them() {
        let mut paris = without_majority(8);

        for name in ["tokyo", "oslo"] {
            assert!(retains(&mut paris, 0));
            assert_eq!(paris.expel(name), Ok(true));
            assert!(paris.store.is_refused(name.into()));
        }
        assert!(!retains(&mut paris, 0));
    }

    #[test]
    fn a_site_that_was_forgotten_before_format_9_is_expelled_after_30_days() {
        let mut paris = without_majority(8);
        assert!(retains(&mut paris, 0));

        let is_retained = [0, 6000, 6100].map(|ms| retains(&mut paris, 2 * RETURN_WINDOW_MS + ms));
        assert!(!is_retained[2]);
        assert!(paris.store.is_refused("oslo".into()));
    }

    #[test]
    fn a_full_disk_drops_the_confirmed_wal_although_this_site_lags() {
        let mut paris = full_site(500);
        let tokyo = paris.link_to("tokyo", 1);
        let mut ahead = paris.store.version();
        ahead.raise(tokyo, 1);
        paris.receive_heartbeat(tokyo, &ahead, 1);
        assert!(!retains(&mut paris, 0));
    }

    #[test]
    fn a_full_disk_gives_a_linked_site_time_to_catch_up() {
        let mut paris = full_site(500);
        paris.link_to("tokyo", 1);
        assert_eq!(
            [0, MAX_LAG - 1, MAX_LAG].map(|time| retains(&mut paris, time)),
            [true, true, false]
        );
    }
}
