//! Periodic work that depends on the progress of all members. This file collects garbage.
//!
//! `membership.rs` dials the members and chooses the format, `expiry.rs` removes expired keys, `values.rs` requests the
//! values of patches that could not be applied, `edits.rs` folds the edits of strings, and `retention.rs` trims the WAL.
//! `lost_stock.rs` counts the units of stocks that nobody can sell, and `reclaim.rs` takes them over.
//! `standings.rs` expels the sites that were forgotten long ago. `restore.rs` decides when a restored site has caught up, and
//! `join.rs` when a new member accepts writes.
//!
//! A parameter `others` lists the other members. A site's clock is *unverified* after a start or a long pause, while
//! the site waits for the time of a peer.

mod edits;
pub(crate) mod expiry;
mod join;
mod lost_stock;
mod membership;
mod reclaim;
pub(crate) mod restore;
mod retention;
mod standings;
mod values;

use quipu_crdt::NodeName;
use quipu_store::Version;

use crate::replica::Cx;
use crate::replication::{Peer, Peers};
use crate::shared_log::SharedLog;
pub(crate) use join::Join;
pub use join::JoinPending;
pub use lost_stock::LostStock;
pub(crate) use lost_stock::StockCensus;
pub(crate) use membership::Membership;
pub(crate) use reclaim::Reclaim;
pub use reclaim::{ReclaimError, ReclaimOptions};
pub use retention::WalRetention;
pub(crate) use standings::Standings;
pub(crate) use values::ValueRequests;

/// Drops the metadata of the changes that all members have on disk, such as tombstones. Also determines whether a
/// `FLUSHALL` can be one change, and collects the recently read keys for the peers.
///
/// It can make changes: it folds increments, edits and HLLs, and replicates the whole of a state in which sites may differ
/// because several clients have written to it under the same replica id.
pub(crate) fn collect_garbage(
    others: &[NodeName],
    peers: &mut Peers,
    shared_log: Option<&SharedLog>,
    cx: &mut Cx<'_>,
) {
    peers.fold_incarnations(others, cx.store);

    // `FLUSHALL` can be a single change only if this site lacks no frame that a member may have discarded. A diskless
    // site may have no peer to fetch such frames from, and a snapshot does not show which keys survive the flush.
    let is_in_sync = |name: &NodeName| peers.get_linked(*name).is_some_and(Peer::is_in_sync);
    cx.store
        .recent
        .allow_flush(!cx.replica.uses_shared_log() && others.iter().all(is_in_sync));

    if others.iter().all(|name| peers.get(*name).is_some()) {
        // A site may have flushed before it was removed from the cluster, and may rejoin.
        let versions = peers.awaited_versions(cx.store);
        let has_change = |author, number| versions.iter().all(|it| it.of(author) >= number);
        cx.store
            .recent
            .forget(has_change, peers.versions().next().is_none());
    }

    peers.collect_read_keys(cx.store);
    quipu_store::settle_disputes(cx.store);

    // A new site can write before this site knows it as a member. With a shared log, it can join without any link.
    let writers: Vec<_> = peers.with_recently_linked(others, cx.store.now()).collect();
    cx.store.expect_others(shared_log.is_some());
    cx.store.update_stable_within(&writers, |former| {
        // The shared log can also have frames that an earlier start of this site has lost.
        let limits = [
            peers.on_all_disks(&writers, former),
            shared_log.map(SharedLog::preceding_joins),
        ];
        let limits = limits.into_iter().flatten();
        limits.reduce(|common, limit| common.intersection(&limit))
    });
    if cx.store.keys.has_ids() && !cx.replica.clock().is_unverified() {
        cx.store
            .forget_ids(others, &peers.known_by_all(others, cx.store));
    }
    if cx.store.tombstone_bytes() > 0 {
        let known_by_all = peers.known_by_all(others, cx.store);
        cx.store
            .free_tombstones(others, &known_by_all, |author| peers.version_of(author));
    }
    edits::fold(&writers, peers, shared_log, cx);
    fold_hlls(others, &writers, peers, cx);
}

/// Folds the additions to HLLs that all `writers` have, unless this site should not write yet.
fn fold_hlls(others: &[NodeName], writers: &[NodeName], peers: &Peers, cx: &mut Cx<'_>) {
    if !cx.store.keys.has_unfolded_hlls()
        || cx.replica.is_loading()
        || cx.replica.clock().is_unverified()
    {
        return;
    }
    if !cx
        .replica
        .crash_loop()
        .is_some_and(|it| it.avoids_writes(cx.store))
    {
        cx.store
            .fold_hlls(others, &peers.known_by_all(writers, cx.store));
    }
}

/// Drops the metadata a read replica does not need. Its expired keys stay hidden until a member removes them.
pub(crate) fn collect_read_only(
    members: &[NodeName],
    shared_log: &SharedLog,
    requests: &mut ValueRequests,
    cx: &mut Cx<'_>,
) {
    drop(cx.store.keys.take_recent_reads());
    cx.store.clear_tombstones();
    cx.store.forget_continued_sums();
    cx.store
        .update_stable_within(members, |_| Some(shared_log.preceding_joins()));
    if cx.store.keys.has_ids() {
        cx.store.forget_ids(members, &Version::default());
    }
    edits::fold_read_only(members, &mut requests.conflicts_asked, cx);
}

#[cfg(test)]
mod tests {
    use quipu_store::{keys_of, merges_edits};

    use super::*;
    use crate::replication::JOIN_TIMEOUT;
    use crate::testing::TestSite;
    use crate::{Input, Message};

    #[test]
    fn an_expired_key_stays_until_all_members_know_its_expiry_and_have_passed_it() {
        let mut paris = TestSite::new("paris");
        let tokyo = paris.link_to("tokyo", 1);
        paris.add_member("tokyo");
        paris.at(1000).call("SET k v PX 100");
        let mut expired_after = |version: &Version, wall, time| {
            paris.at(wall).receive_heartbeat(tokyo, version, time);
            paris.step(Input::Tick);
            (
                paris.store.keys.expired_between(0, wall).len(),
                paris.store.version(),
            )
        };
        // Tokyo's clock has passed the expiry, but a client there could still extend it.
        let (expired, version) = expired_after(&Version::default(), 5000, 5000);
        assert_eq!(expired, 1);
        // Tokyo knows the expiry, but its clock is set back, so clients there still see the key.
        assert_eq!(expired_after(&version, 5500, 1050).0, 1);
        assert_eq!(expired_after(&version, 6000, 6000).0, 0);
    }

    #[test]
    fn a_site_removes_no_expired_key_while_its_clock_is_unverified() {
        let mut paris = TestSite::new("paris");
        let tokyo = paris.link_to("tokyo", 1);
        paris.add_member("tokyo");
        paris.at(1000).call("SET k v PX 100");
        paris.step(Input::Tick);
        let version = paris.store.version();
        let now = paris.at(60_000).now;
        paris.set_time(now);
        paris.receive_heartbeat(tokyo, &version, 2000);
        paris.step(Input::Tick);
        paris.expire(now);
        paris.cx().commit();
        assert!(paris.is_clock_unverified());
        assert_eq!(paris.store.version(), version);
    }

    #[test]
    fn an_expired_key_stays_for_an_absent_member_only_if_that_can_know_it() {
        // The key is written at 20 s. Tokyo has had no link to oslo since this time, or may still have one.
        for (since, is_kept) in [(Some(2000), false), (Some(19_000), true), (None, true)] {
            let mut paris = TestSite::new("paris");
            let tokyo = paris.link_to("tokyo", 1);
            paris.add_member("tokyo");
            paris.add_member("oslo");
            paris.at(1000).step(Input::Tick);
            paris.at(20_000).call("SET k v EX 5");
            paris.step(Input::Tick);
            let members = since.map(|since| ("oslo", since)).into_iter().collect();
            paris.at(60_000).receive(
                "tokyo",
                &[Message::Absent {
                    time: 60_000,
                    members,
                }
                .encode()],
            );
            paris.receive_heartbeat(tokyo, &paris.store.version(), 60_000);
            paris.step(Input::Tick);
            assert_eq!(paris.store.keys.expiring() > 0, is_kept, "{since:?}");
        }
    }

    #[test]
    fn a_site_merges_its_edits_from_the_first_link_of_a_new_site_until_that_can_no_longer_be_joining()
     {
        let mut paris = TestSite::new("paris");
        paris.at(1000).step(Input::Tick);
        assert!(!merges_edits(&paris.store));

        paris.link_to("tokyo", 0);
        assert!(merges_edits(&paris.store));

        // Tokyo has the snapshot, but none of its changes has arrived.
        paris.step(Input::Unlinked("tokyo".into()));
        paris.at(2000).step(Input::Tick);
        paris.call("APPEND k paris");
        paris.at(60_000).step(Input::Tick);
        assert!(paris.store.keys.has_edits());

        paris.at(JOIN_TIMEOUT + 2000).step(Input::Tick);
        assert!(!paris.store.keys.has_edits() && !merges_edits(&paris.store));
    }

    #[test]
    fn no_recent_frames_are_kept_for_a_retired_site() {
        use quipu_store::Standing::{Forgotten, Retired};

        for (standing, is_kept) in [(Forgotten(0), true), (Retired(0), false)] {
            let mut paris = TestSite::new("paris");
            paris.link_to("tokyo", 1);
            paris.step(Input::Unlinked("tokyo".into()));
            paris.store.set_standing("tokyo".into(), Some(standing));
            paris.call(&format!("SET k {}", "v".repeat(5000)));
            paris.cx().commit();

            paris.step(Input::Tick);
            assert_eq!(paris.store.snapshot_head().len() > 5000, is_kept);
        }
    }

    /// Otherwise the others may no longer remember what the site lacks, and could not apply the change.
    #[test]
    fn a_flush_is_one_change_once_the_site_is_in_sync_with_all_members() {
        let mut paris = TestSite::new("paris");
        paris.add_member("tokyo");
        let is_one_change = |paris: &mut TestSite| {
            paris.step(Input::Tick);
            paris.call("SET k v");
            paris.cx().commit();
            paris.call("FLUSHALL");
            keys_of(&paris.store.take_frames().next().unwrap().bytes).1
        };
        assert!(!is_one_change(&mut paris));
        let tokyo = paris.link_to("tokyo", 1);
        assert!(!is_one_change(&mut paris));
        paris.receive_heartbeat(tokyo, &paris.store.version(), 0);
        assert!(is_one_change(&mut paris));
        paris.step(Input::Unlinked("tokyo".into()));
        assert!(!is_one_change(&mut paris));
        paris.link_to("tokyo", 1);
        assert!(!is_one_change(&mut paris));
    }
}
