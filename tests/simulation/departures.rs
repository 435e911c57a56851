//! Sites that stop or leave for good, and the reclaim of the stock of those that were lost.

use std::cell::RefCell;
use std::rc::Rc;

use quipu_site::Role::{Voter, Witness};
use quipu_site::{Durability, Obstacle, ReclaimError, ReclaimOptions};
use quipu_store::{Reply, stock_of};

use crate::class::FIXED;
use crate::cluster::Cluster;
use crate::failover::USUAL;
use crate::faults::Fault::*;
use crate::profile::{Profile, Scenario};
use crate::run::ensure;
use crate::scenarios::expect;
use crate::search::{sample, search};
use crate::workloads::Workload;

const SEEDS: u64 = 60;

const LEAVING: Profile = Profile {
    name: "sites that leave, partitions and power cuts",
    latencies: &[2, 30],
    faults: &[
        Depart, Depart, Replace, Stop, Kill, PowerCut, CutOff, Heal, Congest, Stall,
    ],
    ..FIXED
};

const VOTERS: Profile = Profile {
    name: "voters that leave",
    faults: &[Depart, Depart, Replace, Replace, Stop, Kill, Isolate, Heal],
    downtimes: &[300, 5000],
    recovery: 60_000,
    ..USUAL
};

const STOCKS: Profile = Profile {
    name: "stocks of sites that stop and leave",
    faults: &[Depart, Replace, Stop],
    workload: Workload::Stocks,
    ..LEAVING
};

const HOMES: Profile = Profile {
    name: "homes that leave",
    faults: &[Depart, Depart, Replace, Stop, CutOff, Heal],
    workload: Workload::Homes,
    ..LEAVING
};

const RECLAIMS: Profile = Profile {
    name: "reclaims at several sites",
    scenario: reclaim_during_faults,
    duration: 2000,
    pause: (20, 300),
    faults: &[Reclaim, Reclaim, Reclaim, PowerCut, Reset, Congest],
    ..STOCKS
};

const fn on_shared_log(profile: &Profile) -> Profile {
    Profile {
        uses_shared_log: true,
        latencies: &[1, 10],
        ..*profile
    }
}

#[test]
fn a_few_seeds() {
    sample(&[LEAVING, VOTERS, STOCKS]);
}

#[test]
#[ignore = "slow: many seeds"]
fn changes() {
    search(SEEDS, &[LEAVING, on_shared_log(&LEAVING), HOMES]);
}

/// Slow syncs keep the changes of a site that has left off the other disks until a blackout.
#[test]
#[ignore = "slow: many seeds"]
fn changes_in_blackouts() {
    let profile = Profile {
        name: "sites that leave before a blackout",
        durabilities: &[Durability::Written],
        faults: &[StallAll, Depart, Replace, Blackout],
        pause: (50, 400),
        ..LEAVING
    };
    search(SEEDS, &[profile]);
}

#[test]
fn a_write_survives_a_blackout_right_after_its_site_has_left() {
    let profile = Profile {
        durabilities: &[Durability::Written],
        ..LEAVING
    };
    play(&profile, |cluster| {
        cluster.await_links()?;
        cluster.converge()?;
        cluster.run(2000)?;
        cluster.call_and_commit(2, "INCR n");
        assert_eq!(leave(cluster, &[2])?, [Ok(())]);

        for at in [0, 1] {
            cluster.crash(at, true, None);
            cluster.start(at);
        }
        cluster.recover()?;
        expect(cluster, &[("GET n", "1")])
    });
}

#[test]
#[ignore = "slow: many seeds"]
fn votes() {
    let with_roles = |roles| Profile { roles, ..VOTERS };
    search(
        SEEDS / 2,
        &[
            VOTERS,
            on_shared_log(&VOTERS),
            with_roles(&[Voter; 5]),
            with_roles(&[Voter, Voter, Witness]),
        ],
    );
}

#[test]
#[ignore = "slow: many seeds"]
fn stocks() {
    let with_faults = Profile {
        faults: LEAVING.faults,
        ..STOCKS
    };
    search(SEEDS, &[STOCKS, on_shared_log(&STOCKS), with_faults]);
}

#[test]
#[ignore = "slow: many seeds"]
fn reclaims() {
    search(SEEDS / 2, &[RECLAIMS, on_shared_log(&RECLAIMS)]);
}

#[test]
fn with_a_voter_down_another_leaves_only_for_a_replacement() {
    play(&VOTERS, |cluster| {
        cluster.crash(2, true, None);
        let absent = vec!["s2".into()];
        assert_eq!(
            leave(cluster, &[0])?,
            [Err(Obstacle::NoMajority { absent })]
        );
        assert_eq!(voters(cluster)?, ["s0", "s1", "s2"]);

        cluster.inject(Join, 0);
        cluster.await_links()?;
        assert_eq!(leave(cluster, &[0])?, [Ok(())]);
        assert_eq!(voters(cluster)?, ["s1", "s2", "s3"]);
        Ok(())
    });
}

#[test]
fn two_of_three_voters_leave_at_once() {
    play(&VOTERS, |cluster| {
        assert_eq!(leave(cluster, &[0, 1])?, [Ok(()), Ok(())]);
        cluster.run_until_goal(|cluster| {
            ensure(cluster.site(2).home_map().has_own(), || {
                "the last site is no home".to_owned()
            })
        })
    });
}

#[test]
fn one_site_stays_if_all_leave_at_once() {
    play(&STOCKS, |cluster| {
        add_tickets(cluster, 1)?;
        assert!(leave(cluster, &[0, 1, 2])?.contains(&Err(Obstacle::NoSuccessor)));
        cluster.recover()?;
        expect_tickets(cluster, 300, 0)
    });
}

/// The giver misses the departure, and its units arrive through a third site, which is slow to confirm.
#[test]
fn a_site_hands_over_a_first_stock_that_arrives_while_it_leaves() {
    let profile = Profile {
        durabilities: &[Durability::Written],
        ..LEAVING
    };
    play(&profile, |cluster| {
        cluster.await_links()?;
        cluster.converge()?;
        cluster.run(2000)?;

        cluster.delay(1, 0, 500);
        cluster.call_and_commit(1, "QUIPU.STOCK ADD xt 300");
        cluster.call_and_commit(1, "QUIPU.STOCK GIVE xt 300 s2");
        assert_eq!(stock_of(cluster.site(1).inspect(), b"xt").here, 0);
        for (from, to) in [(1, 2), (2, 1)] {
            cluster.network.cut(from, to);
            cluster.unlink(from, to);
        }
        cluster.machines[0].stalled_until = cluster.now + 4000;

        assert_eq!(leave(cluster, &[2])?, [Ok(())]);
        assert_eq!(take(cluster, 0, 300), Reply::Integer(0));
        Ok(())
    });
}

#[test]
fn sites_that_stop_at_once_give_their_stock_to_the_one_that_stays() {
    play(&STOCKS, |cluster| {
        add_tickets(cluster, 1)?;
        add_tickets(cluster, 2)?;
        stop(cluster, &[1, 2])?;
        assert_eq!(take(cluster, 0, 600), Reply::Integer(0));
        Ok(())
    });
}

#[test]
fn sites_without_disks_keep_their_stock_if_all_restart() {
    let diskless = Profile {
        durabilities: &[Durability::SharedLog],
        ..on_shared_log(&STOCKS)
    };
    play(&diskless, |cluster| {
        add_tickets(cluster, 1)?;
        stop(cluster, &[0, 1, 2])?;
        (0..3).for_each(|at| cluster.inject(KillDiskless, at));
        cluster.recover()?;
        expect_tickets(cluster, 300, 0)?;
        assert_eq!(take(cluster, 1, 300), Reply::Integer(0));
        Ok(())
    });
}

#[test]
fn the_sales_of_a_forgotten_site_are_deducted_if_it_returns_after_a_reclaim() {
    play(&STOCKS, |cluster| {
        add_tickets(cluster, 2)?;
        cluster.disconnect(&[2]);
        assert_eq!(take(cluster, 2, 5), Reply::Integer(295));
        assert_eq!(
            reclaim(cluster, 0)?,
            Err(ReclaimError::Unreachable("s2".into()))
        );

        assert_eq!(cluster.site(0).forget("s2"), Ok(true));
        assert_eq!(reclaim(cluster, 0)?, Ok(300));
        cluster.heal();
        expect_tickets(cluster, 295, 0)?;
        assert_eq!(take(cluster, 2, 1), Reply::Null);
        assert_eq!(take(cluster, 0, 296), Reply::Null);
        assert_eq!(take(cluster, 0, 295), Reply::Integer(0));
        Ok(())
    });
}

#[test]
fn a_site_that_cannot_reach_the_home_to_leave_redirects_its_blocked_clients() {
    play(&HOMES, |cluster| {
        cluster.await_links()?;
        cluster.submit_command(2, "BLPOP xr0 xr1 0", None);
        cluster.run(500)?;
        cluster.disconnect(&[2]);

        let obstacle = Obstacle::OpenRequests {
            count: 1,
            is_home_linked: false,
        };
        assert_eq!(leave(cluster, &[2])?, [Err(obstacle)]);
        Ok(())
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_site_with_a_blocked_client_receives_a_snapshot_while_it_leaves() {
    play(&HOMES, |cluster| {
        cluster.await_links()?;
        cluster.disconnect(&[2]);
        cluster.submit_command(2, "BLPOP xr0 xr1 0", None);
        cluster.call_and_commit(0, "INCR missed");
        cluster.inject(Join, 0);
        cluster.partition(&[2]);
        cluster.run(1000)?;

        // The site meets only the new one, whose WAL lacks the write. The departure waits for that one's disk.
        cluster.disconnect(&[2, 3]);
        cluster.run_until(2000, &|it| it.network.is_linked(2, 3))?;
        cluster.machines[3].stalled_until = cluster.now + 4000;
        let incarnation = cluster.machines[2].incarnation();
        cluster.inject(Depart, 2);
        cluster.run_until(5000, &|it| it.machines[2].incarnation() != incarnation)?;
        assert!(cluster.nemesis.is_stopping(2));
        assert_ne!(cluster.machines[2].incarnation(), incarnation);
        Ok(())
    });
}

/// Each side of a partition passes its write to a new site in a snapshot, and then leaves with the only WAL that has it.
#[test]
#[ignore = "slow: long simulation"]
fn new_sites_merge_if_both_sides_of_a_partition_were_replaced() {
    let profile = Profile {
        roles: &[Voter; 2],
        ..LEAVING
    };
    play(&profile, |cluster| {
        cluster.await_links()?;
        cluster.converge()?;
        cluster.disconnect(&[0]);
        cluster.call_and_commit(0, "INCRBY n 1");
        cluster.call_and_commit(1, "INCRBY n 10");

        let new = [Voter; 2].map(|role| cluster.add_machine(role));
        cluster.partition(&[0, new[0]]);
        for at in new {
            cluster.start(at);
        }
        cluster.run(3000)?;
        assert_eq!(leave(cluster, &[0, 1])?, [Ok(()), Ok(())]);

        cluster.recover()?;
        expect(cluster, &[("GET n", "11")])?;
        assert!(cluster.nemesis.has_merged);
        Ok(())
    });
}

/// The new home cannot tell the delay from a difference of the clocks, so it waits for the locks of the previous one.
#[test]
#[ignore = "slow: long simulation"]
fn a_stop_gives_up_on_a_home_that_has_learned_late_of_its_move() {
    let profile = Profile {
        faults: &[Stop],
        ..HOMES
    };
    play(&profile, |cluster| {
        cluster.await_links()?;
        cluster.run(500)?;
        for from in [0, 2] {
            cluster.delay(from, 1, 12_000);
        }
        cluster.submit_command(0, "QUIPU.HOME * s1", None);
        cluster.run(500)?;

        cluster.submit_command(2, "SPOP xq", None);
        cluster.run(100)?;
        cluster.begin_stop(2, None);
        cluster.run(14_500)?;
        assert_eq!(cluster.site(2).undrained_requests().count(), 1);
        ensure(cluster.run_until(2000, &|it| !it.is_awake(2))?, || {
            "a stop is slow".to_owned()
        })
    });
}

/// Site 1 has not heard of the new site, so it drops its frames once the replacement of site 0 has them.
#[test]
#[ignore = "slow: long simulation"]
fn a_new_site_merges_with_one_that_has_dropped_its_wal_without_knowing_it() {
    let profile = Profile {
        roles: &[Voter; 2],
        snapshots: &[1000],
        ..LEAVING
    };
    play(&profile, |cluster| {
        cluster.await_links()?;
        cluster.converge()?;
        cluster.disconnect(&[0]);
        cluster.call_and_commit(0, "INCRBY n 1000");

        let new = cluster.add_machine(Voter);
        cluster.partition(&[0, new]);
        cluster.start(new);
        cluster.run(3000)?;
        assert_eq!(leave(cluster, &[0])?, [Ok(())]);

        cluster.partition(&[new]);
        cluster.start(0);
        for _ in 0..200 {
            cluster.call_and_commit(1, "INCR n");
            cluster.run(50)?;
        }

        cluster.recover()?;
        expect(cluster, &[("GET n", "1200")])?;
        assert!(cluster.nemesis.has_merged);
        Ok(())
    });
}

/// A site loses its directory, and all sites then reclaim its units again and again.
fn reclaim_during_faults(cluster: &mut Cluster) -> Result<(), String> {
    cluster.begin_work();
    cluster.run(1000)?;
    cluster.end_work();
    cluster.run(500)?;
    add_tickets(cluster, 2)?;

    cluster.escrow.may_have_lost = true;
    cluster.inject(Wipe, 2);
    cluster.start(2);
    expect_tickets(cluster, 0, 300)?;

    (0..3).for_each(|at| cluster.inject(Reclaim, at));
    cluster.later(0, check_never_overdrawn);
    cluster.run_random_faults()?;
    cluster.recover()?;
    cluster
        .run_until_goal(|cluster| reclaim(cluster, 0)?.map(drop).map_err(|it| it.to_string()))?;
    expect_tickets(cluster, 300, 0)
}

/// Checks during the faults that no share is reclaimed twice. The repayment of that debt would hide it afterwards.
fn check_never_overdrawn(cluster: &mut Cluster) {
    let running = cluster.running();
    let is_holder = |at: &usize| stock_of(cluster.site(*at).inspect(), b"xt").here > 0;
    let holders: Vec<_> = running.into_iter().filter(is_holder).collect();
    if holders.len() > 1 {
        cluster.fail(format!(
            "the sites {holders:?} have reclaimed the same units"
        ));
    }
    if cluster.nemesis.is_active() {
        cluster.later(5, check_never_overdrawn);
    }
}

/// Runs a script without random faults.
fn play(profile: &Profile, scenario: Scenario) {
    sample(&[Profile {
        scenario,
        latencies: &[10],
        syncs: &[2],
        ..*profile
    }]);
}

/// Lets some sites leave at once, and returns the results.
fn leave(cluster: &mut Cluster, sites: &[usize]) -> Result<Vec<Result<(), Obstacle>>, String> {
    let results = Rc::new(RefCell::new(Vec::new()));
    for &at in sites {
        let results = Rc::clone(&results);
        cluster.begin_leave(at, move |cluster, result| {
            match result {
                Ok(()) => cluster.delete_directory(at),
                Err(_) => cluster.cancel_leave(at),
            }
            results.borrow_mut().push(result);
        });
    }
    cluster.run_until(60_000, &|_| results.borrow().len() == sites.len())?;
    Ok(results.take())
}

fn stop(cluster: &mut Cluster, sites: &[usize]) -> Result<(), String> {
    for at in sites {
        cluster.begin_stop(*at, None);
    }
    let have_stopped = |cluster: &Cluster| sites.iter().all(|at| !cluster.is_awake(*at));
    ensure(cluster.run_until(2000, &have_stopped)?, || {
        "a stop is slow".to_owned()
    })
}

/// Returns the sorted voters of the leader, after the time in which one without a majority steps down.
fn voters(cluster: &mut Cluster) -> Result<Vec<String>, String> {
    cluster.run(2500)?;
    let status = cluster.leader().and_then(|at| cluster.site(at).election());
    let voters = status.ok_or("there is no leader")?.voters;
    let mut names: Vec<_> = voters.iter().map(|it| it.name.to_string()).collect();
    names.sort();
    Ok(names)
}

fn add_tickets(cluster: &mut Cluster, at: usize) -> Result<(), String> {
    cluster.call_and_commit(at, "QUIPU.STOCK ADD xt 300");
    cluster.await_links()?;
    cluster.converge()
}

fn take(cluster: &mut Cluster, at: usize, count: i64) -> Reply {
    cluster.call_and_commit(at, &format!("QUIPU.STOCK TAKE xt {count}"))
}

/// Checks the units that all sites show, and that their counts of lost stock agree.
fn expect_tickets(cluster: &mut Cluster, left: i64, lost: i64) -> Result<(), String> {
    cluster.await_links()?;
    cluster.converge()?;
    cluster.run(1500)?;
    cluster.running().into_iter().try_for_each(|at| {
        let site = cluster.site(at);
        let stock = stock_of(site.inspect(), b"xt");
        let listed = site.lost_stock().listed.iter().find(|it| it.1 == b"xt");
        let found = (stock.left(), stock.lost, listed.map_or(0, |it| it.2));
        ensure(found == (left, lost, lost), || {
            format!("s{at} has {stock:?}, and lists {listed:?}")
        })
    })
}

/// Runs a reclaim, and returns its units.
fn reclaim(cluster: &mut Cluster, at: usize) -> Result<Result<i64, ReclaimError>, String> {
    if let Err(error) = cluster.site(at).begin_reclaim(ReclaimOptions::default()) {
        return Ok(Err(error));
    }
    let result = |cluster: &Cluster| cluster.machines[at].site()?.reclaimed().cloned();
    cluster.run_until(60_000, &|cluster| result(cluster).is_some())?;
    let result = result(cluster).ok_or("the reclaim never ends")?;
    Ok(result.map(|reclaimed| reclaimed.units))
}
