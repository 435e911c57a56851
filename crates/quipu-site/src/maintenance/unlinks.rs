//! The work around an `UNLINK` of many counters, whose change lists none of their sums.
//!
//! A site derives the sums that it needs from the frames that the author had not seen. It keeps the removed map in place
//! of their tombstones.

use quipu_crdt::NodeName;
use quipu_store::Store;

use super::retention::is_majority;
use crate::replica::{Cx, Replica, members};
use crate::replication::{Peer, Peers};

/// The time after which the sums of an unlinked map are listed, in milliseconds. Heartbeats usually free it sooner.
const LISTING_DELAY: u64 = 1000;

/// Decides whether this site's `UNLINK`s may leave out the sums. The other sites must retain the frames that it lacks.
///
/// The minority side of a partition retains its WAL, but the majority side has a limit. A site on a shared log can have
/// no WAL at all.
pub(super) fn allow(others: &[NodeName], peers: &Peers, cx: &mut Cx<'_>) {
    let is_in_sync = |name| peers.get_linked(name).is_some_and(Peer::is_in_sync);
    let is_allowed = !cx.replica.uses_shared_log()
        && members::on_shared_log(cx.store).is_empty()
        && is_majority(cx.name(), others, is_in_sync);

    let min_entries = cx.replica.settings().large_map;
    cx.store.allow_unlink(is_allowed.then_some(min_entries));
}

/// Returns true if [`step`] has work.
pub(crate) fn has_work(store: &Store, replica: &Replica) -> bool {
    replica.has_unlink_search(store) || store.has_unlinked_maps(listing_time(store))
}

/// Continues the search for a stuck `UNLINK`, and the listing of the sums in unlinked maps.
pub(crate) fn step(peers: &Peers, cx: &mut Cx<'_>) {
    cx.search_for_unlink(|site| peers.needed_by(site));
    cx.store.list_unlinked_sums(listing_time(cx.store));
}

/// Returns the time before which a map must have been unlinked to be listed now.
fn listing_time(store: &Store) -> u64 {
    store.now().saturating_sub(LISTING_DELAY)
}

#[cfg(test)]
mod tests {
    use quipu_store::Reply;

    use super::*;
    use crate::protocol::WalOffset;
    use crate::testing::TestSite;
    use crate::{Input, Message, Settings, Wal, testing};

    const ENTRIES: usize = 100;

    fn site(name: &str) -> TestSite {
        let settings = Settings {
            large_map: ENTRIES,
            ..Settings::new(name)
        };
        TestSite::open(testing::store(name, 1), settings, 7)
    }

    /// Lets two linked sites catch up with each other. Returns true if the second has asked for a snapshot.
    fn exchange([paris, tokyo]: &mut [TestSite; 2]) -> bool {
        let is_request = |it: &Vec<u8>| matches!(Message::decode(it), Some(Message::Stuck));
        let mut has_asked = false;
        for _ in 0..5 {
            paris.tick_towards(tokyo);
            has_asked |= tokyo.tick_towards(paris).iter().any(is_request);
        }
        has_asked
    }

    /// Returns two linked sites with a hash that the second has incremented.
    fn with_counters() -> [TestSite; 2] {
        let [mut paris, mut tokyo] = ["paris", "tokyo"].map(site);
        paris.connect(&mut tokyo);
        for field in 0..ENTRIES {
            tokyo.call(&format!("HINCRBY k {field} 1000"));
        }

        let mut sites = [paris, tokyo];
        exchange(&mut sites);
        sites
    }

    /// Runs `UNLINK`, and returns true if its frame lists the sums.
    fn is_listed(site: &mut TestSite) -> bool {
        site.step(Input::Tick);
        assert_eq!(site.call("UNLINK k"), Reply::Integer(1));
        site.cx().commit();
        let last = WalOffset(site.wal.end().0 - 1);
        site.wal.read(last).unwrap().frame.bytes.len() > ENTRIES
    }

    /// Returns two sites of which the second has a stuck `UNLINK`, and a backlog that begins with a concurrent increment.
    fn with_stuck_unlink() -> [TestSite; 2] {
        let [mut paris, mut tokyo] = with_counters();
        assert!(!is_listed(&mut paris));

        tokyo.store.recent.set_max_bytes(0);
        for line in ["HINCRBY k 7 1"].into_iter().chain(["INCR n"; 200]) {
            tokyo.call(line);
            tokyo.cx().commit();
        }
        paris.tick_towards(&mut tokyo);
        assert!(tokyo.replica.buffer().stuck().is_some());
        [paris, tokyo]
    }

    #[test]
    fn only_a_site_that_is_in_sync_with_a_majority_leaves_out_the_sums() {
        for (absent, expected) in [(0, false), (1, false), (3, true)] {
            let [mut paris, _] = with_counters();
            for number in 0..absent {
                paris.add_member(&format!("absent{number}"));
            }
            assert_eq!(is_listed(&mut paris), expected, "{absent} absent");
        }
    }

    #[test]
    fn a_site_lists_the_sums_for_a_member_on_a_shared_log() {
        let [mut paris, _] = with_counters();
        paris.store.write_reserved(b"oslo", b"log:oslo");
        assert!(is_listed(&mut paris));
    }

    #[test]
    fn a_stuck_unlink_is_applied_after_a_search_in_steps_during_which_clients_write() {
        let [paris, mut tokyo] = with_stuck_unlink();
        let mut steps = 0;
        while tokyo.has_background_work() {
            // More than a step reads.
            for _ in 0..20 {
                tokyo.call("HINCRBY k 8 1");
                tokyo.cx().commit();
            }
            let sent = tokyo.send("paris", 0);
            assert!(!sent.contains(&Message::Stuck.encode()));

            tokyo.step(Input::Idle);
            steps += 1;
            assert!(steps < 100, "the search does not catch up");
        }
        assert!(steps > 5 && tokyo.replica.buffer().is_empty());

        let mut sites = [paris, tokyo];
        assert!(!exchange(&mut sites));
        for site in &mut sites {
            let totals = [1, 20 * steps].map(|it| Reply::Bulk(it.to_string().into()));
            assert_eq!(site.call("HMGET k 7 8"), Reply::Array(totals.into()));
            assert_eq!(site.call("HLEN k"), Reply::Integer(2));
        }
    }

    #[test]
    fn a_site_asks_for_a_snapshot_if_its_wal_lacks_the_concurrent_increment() {
        let [_, mut tokyo] = with_stuck_unlink();
        let end = tokyo.wal.end();
        tokyo.wal.memory.frames.clear();
        tokyo.wal.memory.begin = end;

        tokyo.step(Input::Idle);
        assert!(!tokyo.has_background_work());
        assert!(tokyo.send("paris", 0).contains(&Message::Stuck.encode()));
        assert_eq!(tokyo.call("HGET k 7"), Reply::Bulk(b"1001".into()));
    }

    #[test]
    fn the_sums_of_an_unlinked_map_are_listed_only_if_their_author_stays_silent() {
        for is_silent in [false, true] {
            let mut sites = with_counters();
            assert!(!is_listed(&mut sites[0]));
            if !is_silent {
                exchange(&mut sites);
            }

            let [paris, _] = &mut sites;
            paris.at(LISTING_DELAY + 1).step(Input::Tick);
            assert!(!paris.has_background_work());
            assert_eq!(paris.store.tombstone_bytes() > 0, is_silent);
            assert_eq!(paris.store.has_tombstones(), is_silent);
        }
    }
}
