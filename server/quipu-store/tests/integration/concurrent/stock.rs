//! Stocks that two sites change at the same time.

use super::{BEGIN, Cursor, NodeName, ReplicaId, Replies, Reply, Sites, Store};
use quipu_store::{Database, RaceKind, execute};

/// Returns two linked sites, of which the first has ten units.
fn shops() -> Sites {
    shops_after("QUIPU.STOCK ADD k 10")
}

/// The change that adds the units in a format before 6: a share without a generation.
const OLD_ADD: &str = "HINCRBY k a:0000000000000001 10";

fn shops_after(add: &str) -> Sites {
    let mut sites = Sites::new();
    for (site, other) in [(0, "b"), (1, "a")] {
        sites.stores[site]
            .directories
            .set_own(vec![site as u64 + 1]);
        sites.stores[site].peers.set_linked(other, true);
        sites.stores[site]
            .directories
            .set_other(other, 2 - site as u64);
    }
    sites.call(0, add);
    sites.heal();
    sites
}

/// Exchanges all changes. Then returns, for each site, the units in its own share and the units left in total.
fn heal_and_count(sites: &mut Sites) -> [(i64, i64); 2] {
    sites.heal();
    [0, 1].map(|site| {
        let stock = quipu_store::stock_of(&sites.stores[site], b"k");
        (stock.here, stock.left())
    })
}

#[test]
fn sales_transfers_and_additions_add_up() {
    let mut sites = shops();
    assert_eq!(sites.call(0, "QUIPU.STOCK GIVE k 4 b"), Reply::Integer(6));
    assert_eq!(sites.call(0, "QUIPU.STOCK TAKE k 1"), Reply::Integer(9));
    assert_eq!(
        sites.call(1, "QUIPU.STOCK TAKE k 1"),
        Reply::Null,
        "the transfer has not arrived"
    );
    sites.call(1, "QUIPU.STOCK ADD k 5");
    assert_eq!(heal_and_count(&mut sites), [(5, 14), (9, 14)]);
}

#[test]
fn a_sale_concurrent_with_a_removal_does_not_reduce_the_next_stock() {
    let mut sites = shops();
    sites.call(0, "QUIPU.STOCK TAKE k 3");
    sites.call(1, "DEL k");
    assert_eq!(heal_and_count(&mut sites), [(0, 0); 2]);
    sites.call(0, "QUIPU.STOCK ADD k 5");
    assert_eq!(heal_and_count(&mut sites), [(5, 5), (0, 5)]);
}

#[test]
fn a_repeated_sale_counts_once() {
    let mut sites = shops();
    sites.call(0, "QUIPU.STOCK GIVE k 5 b");
    sites.heal();
    for _ in 0..2 {
        assert_eq!(
            sites.call(0, "QUIPU.STOCK TAKE k 2 ID order:7"),
            Reply::Integer(8)
        );
    }
    sites.heal();
    // The client repeats it at the other site, which has not sold anything.
    assert_eq!(
        sites.call(1, "QUIPU.STOCK TAKE k 2 ID order:7"),
        Reply::Integer(8)
    );
    assert_eq!(sites.call(1, "GET k:sold"), Reply::Bulk(b"2".to_vec()));
    assert_eq!(heal_and_count(&mut sites), [(3, 8), (5, 8)]);
}

/// Returns two sites that have each sold 2 of their 5 units for the same order.
fn sold_twice() -> Sites {
    let mut sites = shops();
    sites.call(0, "QUIPU.STOCK GIVE k 5 b");
    sites.heal();
    for site in 0..2 {
        sites.call(site, "QUIPU.STOCK TAKE k 2 ID order:7");
    }
    sites
}

#[test]
fn a_sale_at_two_sites_takes_its_units_once() {
    let mut sites = sold_twice();
    assert_eq!(heal_and_count(&mut sites), [(3, 8), (5, 8)]);
    assert_eq!(sites.call(1, "GET k:sold"), Reply::Bulk(b"2".to_vec()));

    // The second sale's units were refunded. That outlives the ids of sales and the counter `k:sold`, and survives a
    // copy to another key.
    for store in &mut sites.stores {
        store.set_time(store.now() + 100_000_000);
        store.forget_ids(&[], &store.version());
    }
    sites.call(1, "DEL k:sold");
    assert_eq!(heal_and_count(&mut sites), [(3, 8), (5, 8)]);
    sites.call(1, "COPY k copy");
    assert_eq!(quipu_store::stock_of(&sites.stores[1], b"copy").left(), 8);
    assert_eq!(sites.call(1, "QUIPU.STOCK TAKE k 5"), Reply::Integer(3));
    assert_eq!(sites.call(1, "QUIPU.STOCK TAKE k 1"), Reply::Null);
}

/// Returns [`shops`] with a home, which `RETURN` needs. A store runs the command whichever site that is.
fn shops_with_returns() -> Sites {
    let mut sites = shops();
    sites.stores[0].set_home(b"", "a", false);
    sites.heal();
    sites
}

#[test]
fn a_cancellation_returns_no_units_of_a_removed_stock() {
    for removal in ["DEL k", "PEXPIRE k 1000"] {
        for (is_concurrent, is_refilled) in [(false, false), (false, true), (true, true)] {
            for home in 0..2 {
                let mut sites = shops_with_returns();
                sites.call(0, "QUIPU.STOCK TAKE k 2 ID x");
                if !is_concurrent {
                    sites.heal();
                }
                sites.call(1, removal);
                sites.heal();
                sites.set_time(BEGIN + 2000);
                if is_refilled {
                    sites.call(0, "QUIPU.STOCK ADD k 10");
                    sites.heal();
                }

                for _ in 0..2 {
                    let reply = sites.call(home, "QUIPU.STOCK RETURN k 2 ID x");
                    assert_eq!(reply, Reply::Integer(0), "{removal}");
                }
                let left = if is_refilled { 10 } else { 0 };
                assert_eq!(heal_and_count(&mut sites), [(left, left), (0, left)]);
                let exists = sites.call(home, "EXISTS k");
                assert_eq!(exists, Reply::Integer(is_refilled.into()));
            }
        }
    }
}

#[test]
fn a_cancellation_that_overtakes_its_sale_returns_the_units_once() {
    for (seller, home) in [(0, 1), (1, 0)] {
        let mut sites = shops_with_returns();
        sites.call(0, "QUIPU.STOCK GIVE k 5 b");
        sites.heal();
        sites.call(seller, "QUIPU.STOCK TAKE k 2 ID x");

        for _ in 0..2 {
            let reply = sites.call(home, "QUIPU.STOCK RETURN k 2 ID x");
            assert_eq!(reply, Reply::Integer(0));
            assert_eq!(heal_and_count(&mut sites), [(5, 10); 2]);
            assert_eq!(sites.call(seller, "GET k:sold"), Reply::Bulk(b"0".to_vec()));
        }

        for store in &mut sites.stores {
            store.set_time(store.now() + 100_000_000);
            store.forget_ids(&[], &store.version());
        }
        assert_eq!(heal_and_count(&mut sites), [(5, 10); 2]);
    }
}

#[test]
fn a_cancellation_that_overtakes_its_sale_returns_only_what_was_taken() {
    for (seller, home) in [(0, 1), (1, 0)] {
        for (at_seller, at_home, left) in [
            ("", "QUIPU.STOCK RETURN k 4 ID x", 10),
            (
                "",
                "DEL k; QUIPU.STOCK ADD k 7; QUIPU.STOCK RETURN k 2 ID x",
                7,
            ),
            (
                "DEL k; QUIPU.STOCK ADD k 7",
                "QUIPU.STOCK RETURN k 2 ID x",
                7,
            ),
        ] {
            let mut sites = shops_with_returns();
            sites.call(0, "QUIPU.STOCK GIVE k 5 b");
            sites.heal();

            sites.call_all(seller, at_seller);
            sites.call(seller, "QUIPU.STOCK TAKE k 2 ID x");
            sites.call_all(home, at_home);

            let counts = heal_and_count(&mut sites).map(|(_, left)| left);
            assert_eq!(counts, [left; 2], "{at_seller} || {at_home}");
        }
    }
}

#[test]
fn a_home_without_the_stock_cancels_no_unknown_sale() {
    let mut sites = shops_with_returns();
    sites.call_all(0, "QUIPU.STOCK ADD j 3; QUIPU.STOCK TAKE j 2 ID x");

    let line = "QUIPU.STOCK RETURN j 2 ID x";
    let args: Vec<_> = line.split(' ').map(str::as_bytes).collect();
    let mut replies = Replies::default();
    execute(&mut sites.stores[1], Database::STORED, &args, &mut replies);
    assert!(matches!(replies.take()[..], [Reply::Error(_)]));

    sites.heal();
    assert_eq!(sites.call(1, line), Reply::Integer(2));
}

#[test]
fn a_sale_between_two_transfers_is_refunded_once() {
    let mut sites = shops();
    sites.call(0, "QUIPU.STOCK GIVE k 5 b");
    sites.heal();

    sites.call(0, "QUIPU.STOCK TAKE k 2 ID order:7");
    for action in ["GIVE k 1 a", "TAKE k 2 ID order:7", "GIVE k 1 a"] {
        sites.call(1, &format!("QUIPU.STOCK {action}"));
    }

    assert_eq!(heal_and_count(&mut sites), [(5, 8), (3, 8)]);
}

#[test]
fn a_refund_stays_in_the_generation_from_which_it_is_sold() {
    let mut sites = shops();
    sites.call(0, "DEL k");
    sites.heal();
    for (site, count) in [(0, 6), (1, 2)] {
        sites.call(site, &format!("QUIPU.STOCK ADD k {count}"));
    }
    sites.call(0, "QUIPU.STOCK GIVE k 3 b");
    sites.heal();

    for site in 0..2 {
        sites.call(site, "QUIPU.STOCK TAKE k 3 ID order:7");
    }

    for here in (0..=5).rev() {
        assert_eq!(heal_and_count(&mut sites), [(0, here), (here, here)]);
        sites.call(1, "QUIPU.STOCK TAKE k 1");
    }
}

#[test]
fn a_dump_has_the_refunds() {
    let mut sites = sold_twice();
    sites.heal();
    let Reply::Bulk(dump) = sites.call(0, "DUMP k") else {
        panic!("the key exists")
    };

    let restore = [b"RESTORE".as_slice(), b"copy", b"0", &dump];
    execute(
        &mut sites.stores[0],
        Database::STORED,
        &restore,
        &mut Replies::default(),
    );

    assert_eq!(quipu_store::stock_of(&sites.stores[0], b"copy").left(), 8);
}

#[test]
fn the_next_stock_gets_no_refund_of_a_removed_one() {
    for site in 0..2 {
        let mut sites = sold_twice();
        sites.call(site, "DEL k");
        sites.call(site, "QUIPU.STOCK ADD k 1");
        assert_eq!(heal_and_count(&mut sites).map(|(_, left)| left), [1, 1]);
    }
}

#[test]
fn a_transfer_does_not_outlive_the_removal_of_a_stock_from_before_generations() {
    let mut sites = shops_after(OLD_ADD);

    sites.call(0, "QUIPU.STOCK GIVE k 5 b");
    sites.call(1, "DEL k");

    assert_eq!(heal_and_count(&mut sites), [(0, 0); 2]);
    sites.call(1, "QUIPU.STOCK ADD k 3");
    assert_eq!(heal_and_count(&mut sites), [(0, 3), (3, 3)]);
}

#[test]
fn the_giver_reports_a_removal_concurrent_with_a_transfer_without_a_generation() {
    for (add, action, removal, count) in [
        (OLD_ADD, "GIVE k 5 b", "DEL k", 1),
        (OLD_ADD, "GIVE k 5 b", "FLUSHALL", 1),
        (OLD_ADD, "TAKE k 5", "DEL k", 0),
        ("QUIPU.STOCK ADD k 10", "GIVE k 5 b", "DEL k", 0),
    ] {
        let mut sites = shops_after(add);
        for store in &mut sites.stores {
            store.races.mark_recovered();
        }

        sites.call(0, &format!("QUIPU.STOCK {action}"));
        sites.call(0, "QUIPU.STOCK ADD k 7");
        sites.call(1, removal);
        sites.heal();

        assert_eq!(
            sites.stores[0].races.found.total(RaceKind::Revive),
            count,
            "{add}: {action}, {removal}"
        );
    }
}

#[test]
fn a_transfer_concurrent_with_any_removal_is_not_part_of_the_next_stock() {
    for removal in [
        "DEL k",
        "UNLINK k",
        "FLUSHALL",
        "FLUSHDB",
        "PEXPIRE k 0",
        "SET k text; DEL k",
        "SET j 1; RENAME j k; DEL k",
    ] {
        let mut sites = shops();
        sites.call(0, "QUIPU.STOCK GIVE k 7 b");
        sites.call(0, "QUIPU.STOCK TAKE k 1");
        sites.call_all(1, removal);
        sites.call(1, "QUIPU.STOCK ADD k 3");
        assert_eq!(heal_and_count(&mut sites), [(0, 3), (3, 3)], "{removal}");
        assert_eq!(sites.call(1, "QUIPU.STOCK TAKE k 4"), Reply::Null);
    }
}

#[test]
fn an_addition_concurrent_with_a_removal_is_shown_as_lost() {
    let mut sites = shops();
    sites.call(0, "QUIPU.STOCK ADD k 5");
    sites.call(1, "DEL k");
    assert_eq!(heal_and_count(&mut sites), [(0, 0); 2]);
    assert_eq!(quipu_store::stock_of(&sites.stores[1], b"k").lost, 5);
}

#[test]
fn a_sale_after_an_unknown_expiry_brings_no_units_back() {
    let mut sites = shops();
    sites.call(1, "PEXPIRE k 1000");
    sites.set_time(BEGIN + 2000);
    sites.call(0, "QUIPU.STOCK TAKE k 1");
    sites.call(1, "QUIPU.STOCK ADD k 3");
    assert_eq!(heal_and_count(&mut sites), [(0, 3), (3, 3)]);
}

/// By the second site's clock, the old stock has not expired yet. That expiry would remove a sale made now, and leave
/// the transferred units to be sold again.
#[test]
fn a_site_whose_clock_is_behind_waits_for_the_beginning_of_a_stock() {
    let mut sites = shops();
    sites.call(0, "PEXPIRE k 1000");
    sites.stores[0].set_time(BEGIN + 2000);
    sites.call(0, "QUIPU.STOCK ADD k 3");
    sites.call(0, "QUIPU.STOCK GIVE k 3 b");
    sites.heal();
    assert_eq!(sites.call(1, "QUIPU.STOCK TAKE k 3"), Reply::Null);
    sites.stores[1].set_time(BEGIN + 2000);
    assert_eq!(sites.call(1, "QUIPU.STOCK TAKE k 3"), Reply::Integer(0));
    assert_eq!(heal_and_count(&mut sites), [(0, 0); 2]);
}

#[test]
fn a_stock_gets_another_name_only_at_a_site_that_has_all_of_it() {
    let mut sites = shops();
    for args in [
        ["RENAME", "k", "j"],
        ["RENAMENX", "k", "j"],
        ["MOVE", "k", "1"],
    ] {
        let mut replies = Replies::default();
        execute(
            &mut sites.stores[1],
            Database::STORED,
            &args.map(str::as_bytes),
            &mut replies,
        );
        assert!(
            matches!(&replies.take()[..], [Reply::Error(error)] if error.starts_with("ERR a has units"))
        );
    }

    sites.call(0, "RENAME k j");
    sites.call(0, "RENAME j k");
    assert_eq!(heal_and_count(&mut sites), [(10, 10), (0, 10)]);
}

#[test]
fn a_transfer_concurrent_with_a_restore_is_not_part_of_the_restored_stock() {
    for is_dump in [false, true] {
        let mut sites = shops();
        let Reply::Bulk(dump) = sites.call(1, "DUMP k") else {
            panic!("the key exists")
        };
        sites.call(1, "COPY k saved");
        sites.call(0, "QUIPU.STOCK GIVE k 7 b");
        if is_dump {
            execute(
                &mut sites.stores[1],
                Database::STORED,
                &[b"RESTORE", b"k", b"0", &dump, b"REPLACE"],
                &mut Replies::default(),
            );
        } else {
            sites.call(1, "COPY saved k REPLACE");
        }
        assert_eq!(heal_and_count(&mut sites), [(10, 10), (0, 10)]);
    }
}

#[test]
fn a_stock_of_format_5_is_sold_until_it_is_replaced() {
    let mut sites = shops_after(OLD_ADD);
    sites.call(1, "QUIPU.STOCK ADD k 2");
    assert_eq!(heal_and_count(&mut sites), [(10, 12), (2, 12)]);

    sites.call(0, "QUIPU.STOCK GIVE k 7 b");
    sites.call(1, "DEL k");
    sites.call(1, "QUIPU.STOCK ADD k 3");
    assert_eq!(heal_and_count(&mut sites), [(0, 3), (3, 3)]);
}

#[test]
#[ignore = "slow: many seeds"]
fn no_mix_of_removals_and_expiries_creates_units() {
    for seed in 0..60 {
        let mut sites = shops();
        let mut rng = fastrand::Rng::with_seed(seed);
        // For each addition: its units, whether each site knows it, and whether a removal has seen it.
        let mut added = vec![(10, [true; 2], false)];
        let mut sold = 0;
        let mut now = BEGIN;
        let clock_offsets = [0, 1].map(|_| rng.u64(..1500));

        for _ in 0..60 {
            let site = rng.usize(..2);
            let count = rng.i64(1..8);
            now += rng.u64(..400);
            sites.stores[site].set_time(now + clock_offsets[site]);
            let line = match rng.u8(..16) {
                0..3 => {
                    added.push((count, [site == 0, site == 1], false));
                    format!("QUIPU.STOCK ADD k {count}")
                }
                3..7 => format!("QUIPU.STOCK TAKE k {count}"),
                7..10 => format!("QUIPU.STOCK GIVE k {count} {}", ["b", "a"][site]),
                10 => ["DEL k", "FLUSHALL"][rng.usize(..2)].to_owned(),
                11 | 12 => format!("PEXPIRE k {}", 300 * count),
                _ => {
                    sites.heal();
                    for (_, known, _) in &mut added {
                        *known = [true; 2];
                    }
                    continue;
                }
            };

            let mut replies = Replies::default();
            execute(
                &mut sites.stores[site],
                Database::STORED,
                &line.split(' ').map(str::as_bytes).collect::<Vec<_>>(),
                &mut replies,
            );
            match replies.take()[..] {
                [Reply::Integer(_)] if line.contains("TAKE") => sold += count,
                [Reply::Integer(1)] if line == "DEL k" => {
                    for (_, known, is_removed) in &mut added {
                        *is_removed |= known[site];
                    }
                }
                _ => {}
            }
        }

        sites.set_time(now + 1500);
        let left: i64 = heal_and_count(&mut sites)
            .iter()
            .map(|(here, _)| here)
            .sum();
        let sum = |all: bool| {
            added
                .iter()
                .filter(|(.., is_removed)| all || !is_removed)
                .map(|one| one.0)
                .sum()
        };
        assert!(
            left <= sum(false) && sold + left <= sum(true),
            "seed {seed}: {sold} sold, {left} left of {added:?}"
        );
    }
}

/// The absent site knows the units, but not the sale.
#[test]
fn a_sale_stays_while_an_absent_site_can_extend_the_ttl_of_the_stock() {
    let mut sites = shops();
    sites.call(0, "QUIPU.STOCK GIVE k 5 b");
    sites.call(0, "PEXPIRE k 5000");
    sites.heal();

    let id = ReplicaId::new(NodeName::new("c"), 1);
    let source = &sites.stores[0];
    let mut absent = Store::restore(id, 7, &source.snapshot_head()).unwrap();
    absent
        .add_chunk(&source.snapshot_chunk(Cursor::default(), 1000).0)
        .unwrap();
    execute(
        &mut absent,
        Database::STORED,
        &[b"PERSIST", b"k"],
        &mut Replies::default(),
    );

    sites.stores[1].set_time(BEGIN + 2000);
    sites.call(1, "QUIPU.STOCK TAKE k 5");
    sites.heal();
    for store in &mut sites.stores {
        store.set_time(BEGIN + 9000);
        store.remove_expired(BEGIN + 1000, BEGIN + 9000, &store.version(), 10);
    }

    for frame in absent.take_frames() {
        for frames in &mut sites.in_flight {
            frames.push(frame.bytes.to_vec());
        }
    }
    assert_eq!(heal_and_count(&mut sites), [(5, 5), (0, 5)]);
}
