//! Parked units of a stock sell only on the shared log that has their later sales.

use quipu_store::{Cursor, Store, carry_parking, park_stock, stock_of};

use super::{Node, World};
use crate::testing::{TestSite, store};
use crate::{ON_SHARED_LOG, Settings};

/// Returns a cluster in which paris has parked 5 units, and stopped.
fn parked(names: &[&str]) -> World {
    let mut world = World::with(names);
    world.sites[0].call("QUIPU.STOCK ADD k 5");
    world.run(1);
    // As in a stop, the site no longer collects its units.
    world.sites[0]
        .peers
        .announce(crate::protocol::Intent::Reclaim);
    assert!(park_stock(&mut world.sites[0].store, b"k"));
    world.run(1);
    world.stop(0);
    world
}

fn backup(site: &TestSite) -> Store {
    let id = store(site.name().as_str(), site.store.id().incarnation + 1).id();
    let mut copy = Store::restore(id, 7, &site.store.snapshot_head()).unwrap();
    let (chunk, _) = site
        .store
        .snapshot_chunk_of(Cursor::default(), usize::MAX, &|_| true);
    copy.add_chunk(&chunk).unwrap();
    copy
}

impl World {
    /// Returns an empty log whose next message follows the position `last`.
    fn emptied(&self, last: u64) -> Self {
        Self {
            now: self.now,
            last,
            ..Self::default()
        }
    }

    /// Starts a site, and returns the units that it can sell and those that are lost.
    fn start(&mut self, store: Store) -> (i64, i64) {
        let address = format!("{ON_SHARED_LOG}{}", store.id().node);
        let settings = Settings {
            cluster: None,
            ..Settings::new(address)
        };
        self.sites.push(TestSite::open(store, settings, 9));
        self.nodes.push(Node::default());
        self.run(15);

        let stock = stock_of(&self.sites.last().unwrap().store, b"k");
        (stock.here, stock.lost)
    }
}

#[test]
fn a_backup_sells_parked_units_only_on_their_log() {
    let mut world = parked(&["paris"]);
    let copy = || backup(&world.sites[0]);

    assert_eq!(world.emptied(0).start(copy()), (0, 5), "a new log");
    assert_eq!(world.emptied(99).start(copy()), (0, 5), "a purged log");

    let mut alone = TestSite::open(copy(), Settings::new("paris"), 9);
    alone.at(world.now).step(crate::Input::Tick);
    assert_eq!(stock_of(&alone.store, b"k").lost, 5, "no log");

    let copy = copy();
    assert_eq!(world.start(copy), (5, 0));
}

#[test]
fn a_site_that_starts_from_a_snapshot_learns_whether_the_log_was_replaced() {
    let mut original = parked(&["paris", "tokyo"]);
    let mut restored = original.emptied(0);
    restored.start(backup(&original.sites[1]));

    for (world, tokyo, expected) in [(&mut original, 1, (5, 0)), (&mut restored, 0, (0, 5))] {
        world.write_snapshot(tokyo);
        assert_eq!(world.start(store("paris", 3)), expected);
    }
}

#[test]
fn a_split_carries_parked_units_to_one_new_log() {
    let world = parked(&["paris", "tokyo"]);
    let mut child = backup(&world.sites[1]);
    child.set_time(world.now);
    carry_parking(&mut child);

    let mut next = world.emptied(0);
    assert_eq!(next.start(child), (0, 0));
    let mut third = next.emptied(0);
    assert_eq!(third.start(backup(&next.sites[0])), (0, 5));
}
