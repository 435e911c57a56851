//! Scripted runs with an exact outcome. The seed varies only their timing.
//!
//! A test belongs here, and not in `tests/server`, unless it needs a socket, a flag, a signal or a real file.

use quipu_site::Role::Voter;
use quipu_site::{Barrier, Durability, Wal as _};
use quipu_store::{Policy, Reply};

use crate::class::FIXED;
use crate::cluster::Cluster;
use crate::cluster::memory::MemoryLimit;
use crate::faults::Fault;
use crate::profile::{NEVER, Profile, Scenario};
use crate::run::ensure;
use crate::search::search_with;
use crate::workloads::text;

const SEEDS: u64 = 10;

pub(crate) const SCRIPTED: Profile = Profile {
    name: "a scripted run",
    durabilities: &[Durability::Written],
    latencies: &[2, 40],
    syncs: &[2],
    chunk: 5000,
    segment: 5000,
    ..FIXED
};

const TWO_SITES: Profile = Profile {
    roles: &[Voter; 2],
    ..SCRIPTED
};

/// The size of the values that [`fill`] writes, in bytes.
const FILLED: usize = 200_000;

#[test]
#[ignore = "slow: long simulation"]
fn sites_converge_after_partitions() {
    play(&SCRIPTED, |cluster| {
        for round in 0..4 {
            cluster.disconnect(&[round % 3]);
            for at in 0..3 {
                cluster.call_and_commit(at, "INCRBY sum 7");
                cluster.call_and_commit(at, "HINCRBY cart apples 1");
                cluster.call_and_commit(at, &format!("SADD visitors {at}-{round}"));
            }
            cluster.run(1000)?;
        }

        cluster.heal();
        expect(
            cluster,
            &[
                ("GET sum", "84"),
                ("HGET cart apples", "12"),
                ("SCARD visitors", "12"),
            ],
        )
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn counters_converge_while_a_site_is_killed_and_restarted() {
    play(&SCRIPTED, |cluster| {
        cluster.call_and_commit(1, "INCRBY likes 1");
        cluster.converge()?;

        cluster.crash(1, false, None);
        cluster.call_and_commit(0, "INCRBY likes 10");
        cluster.call_and_commit(2, "INCRBY likes 100");
        cluster.recover()?;
        cluster.call_and_commit(1, "INCRBY likes 1000");
        expect(cluster, &[("GET likes", "1111")])
    });
}

#[test]
fn a_forgotten_site_that_returns_soon_is_a_member_again() {
    play(&TWO_SITES, |cluster| {
        cluster.disconnect(&[1]);
        cluster.crash(1, false, None);
        assert_eq!(cluster.site(0).forget("s1"), Ok(true));

        cluster.recover()?;
        cluster.converge()?;
        cluster.run_until_goal(|cluster| check_members(cluster, 2))
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn sites_that_forgot_each_other_rejoin_after_their_logs_were_compacted() {
    let profile = Profile {
        faults: &[Fault::Schism],
        ..TWO_SITES
    };
    play(&profile, |cluster| {
        cluster.call_and_commit(0, "SADD set old0 old1");
        cluster.call_and_commit(0, "INCRBY n 1");
        cluster.converge()?;

        cluster.disconnect(&[0]);
        for (at, other) in [(0, "s1"), (1, "s0")] {
            assert_eq!(cluster.site(at).forget(other), Ok(true));
            cluster.call_and_commit(at, "INCRBY n 5");
            cluster.call_and_commit(at, &format!("SADD set s{at}"));
            cluster.call_and_commit(at, &format!("SREM set old{at}"));
            overwrite(cluster, at)?;
        }

        cluster.heal();
        cluster.converge()?;
        assert!(cluster.nemesis.has_merged);
        cluster.crash(1, false, Some(1));
        expect(cluster, &[("GET n", "11"), ("SORT_RO set ALPHA", "s0 s1")])
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_blackout_right_after_a_join_leaves_the_member_known() {
    let profile = Profile {
        snapshots: &[NEVER],
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        join(cluster)?;
        cluster.run(150)?;
        (0..4).for_each(|at| cluster.crash(at, true, None));
        (0..4).for_each(|at| cluster.start(at));
        check_members(cluster, 4)
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_joining_site_gets_the_data_once() {
    play(&SCRIPTED, |cluster| {
        fill(cluster, &[0])?;
        cluster.run(1000)?;
        check_sent_once(cluster.traffic_of(join)?)
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_returning_site_gets_its_backlog_once() {
    let profile = Profile {
        roles: &[Voter; 4],
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        cluster.crash(3, false, None);
        fill(cluster, &[0, 1, 2])?;
        cluster.run(1000)?;

        cluster.start(3);
        check_sent_once(cluster.traffic_of(Cluster::converge)?)
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_joining_site_turns_to_another_source_if_the_first_is_lost() {
    let scenario: Scenario = |cluster| {
        fill(cluster, &[0])?;
        cluster.converge()?;

        // Only s0 reaches the new site. Its snapshot has writes that no other site gets.
        let new = cluster.add_machine(Voter);
        cluster.disconnect(&[0, new]);
        cluster.start(new);
        let is_late = cluster.rng.bool();
        while !cluster.site(new).is_receiving_snapshot() || is_late {
            cluster.call_and_commit(0, "INCR lost");
            let is_installed = |cluster: &Cluster| {
                cluster.machines[new]
                    .site()
                    .is_some_and(|site| site.cluster() != 0)
            };
            if cluster.run_until(1, &is_installed)? {
                break;
            }
            assert!(
                cluster.now < cluster.profile.recovery,
                "no snapshot arrives"
            );
        }

        cluster.disconnect(&[0]);
        assert!(cluster.site(new).is_loading());
        cluster.run_until_goal(|cluster| {
            ensure(cluster.is_serving(new), || {
                "the site keeps loading".to_owned()
            })
        })
    };
    play(&SCRIPTED, scenario);
}

#[test]
#[ignore = "slow: long simulation"]
fn the_wal_for_an_absent_site_is_limited_by_the_dataset_and_by_the_disk() {
    let by_dataset = Profile {
        min_wal_limit: 0,
        ..SCRIPTED
    };
    let by_disk = Profile {
        // The smallest reserve has a megabyte.
        disk: Some((1 << 20) + FILLED / 2),
        ..SCRIPTED
    };
    for profile in [by_dataset, by_disk] {
        play(&profile, |cluster| {
            cluster.disconnect(&[2]);
            cluster.call_and_commit(2, "INCRBY n 1");
            cluster.call_and_commit(0, "INCRBY n 10");
            let written = cluster.host(0).wal().end();
            overwrite(cluster, 0)?;
            let disk = &cluster.machines[0].disk;
            assert!(
                disk.used() < FILLED / 2 && disk.faults() == 0,
                "{} bytes",
                disk.used()
            );

            // `WAIT` does not count the site before it has the snapshot.
            cluster.heal();
            cluster.run_until_goal(|cluster| {
                let has_passed = cluster
                    .host(0)
                    .has_passed(Barrier::Replicated { sites: 2 }, written);
                ensure(has_passed, || "WAIT does not end".to_owned())
            })?;
            assert!(cluster.site(2).inspect().has(b"overwritten"));
            expect(cluster, &[("GET n", "11")])
        });
    }
}

#[test]
#[ignore = "slow: long simulation"]
fn a_returning_site_holds_one_copy_of_the_data_and_survives_the_loss_of_its_source() {
    let profile = Profile {
        memory: Some(MemoryLimit {
            bytes: 3 * FILLED as u64 / 2,
            policy: Policy::None,
        }),
        min_wal_limit: 0,
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        fill(cluster, &[0])?;
        cluster.converge()?;
        cluster.disconnect(&[2]);
        cluster.call_and_commit(2, "INCRBY n 1");
        cluster.call_and_commit(0, "INCRBY n 10");
        (0..5).try_for_each(|_| overwrite(cluster, 0))?;

        let is_unloaded = |cluster: &Cluster| {
            let site = cluster.machines[2].site();
            site.is_some_and(|site| site.is_receiving_snapshot() && !site.inspect().has(b"filled0"))
        };
        cluster.heal();
        assert!(cluster.run_until(20_000, &is_unloaded)?);

        // The site is cut off again, and may be killed too. It then serves its old data.
        cluster.disconnect(&[2]);
        assert!(cluster.site(2).is_loading());
        let is_killed = cluster.rng.u8(..4) == 0;
        if is_killed {
            cluster.crash(2, false, Some(100));
        }
        cluster.run_until_goal(|cluster| {
            ensure(cluster.is_serving(2), || {
                "the site keeps loading".to_owned()
            })
        })?;
        assert_eq!(cluster.site(2).has_reloaded(), !is_killed);
        assert_eq!(show(cluster.call(2, "EXISTS filled0 filled49 n")), "3");
        cluster.call_and_commit(2, "INCRBY n 100");

        cluster.heal();
        expect(
            cluster,
            &[("GET n", "111"), ("EXISTS filled0 overwritten", "2")],
        )
    });
}

/// A cache evicts nothing meanwhile, so that must not depend on a write of every member.
#[test]
#[ignore = "slow: long simulation"]
fn a_new_site_ends_its_catching_up_although_the_others_are_idle() {
    let profile = Profile {
        memory: Some(MemoryLimit {
            bytes: 10 * FILLED as u64,
            policy: Policy::None,
        }),
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        fill(cluster, &[0])?;
        join(cluster)?;
        cluster.run(8000)?;
        ensure(!cluster.host(3).is_catching_up(), || {
            "s3 still evicts nothing".to_owned()
        })
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn expired_keys_are_freed_while_a_site_is_away_and_the_others_restart() {
    let profile = Profile {
        tick: 500,
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        cluster.crash(2, false, None);
        cluster.run(13_000)?;
        cluster.call_and_commit(0, "SET xsession value EX 5");
        cluster.run(1000)?;

        (0..2).for_each(|at| cluster.crash(at, false, Some(100)));
        cluster.run(100)?;
        cluster.run_until_goal(|cluster| {
            let is_freed = (0..2).all(|at| cluster.site(at).inspect().keys.expiring() == 0);
            ensure(is_freed, || "the session stays".to_owned())
        })
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_site_that_has_returned_for_a_moment_can_extend_a_ttl() {
    let profile = Profile {
        tick: 500,
        ..TWO_SITES
    };
    play(&profile, |cluster| {
        cluster.disconnect(&[1]);
        cluster.run(13_000)?;
        cluster.call_and_commit(0, "SET xsession value EX 8");

        cluster.heal();
        let has_arrived = |cluster: &Cluster| {
            cluster.machines[1]
                .site()
                .is_some_and(|site| site.inspect().has(b"xsession"))
        };
        assert!(cluster.run_until(5000, &has_arrived)?);
        cluster.crash(0, false, Some(100));
        cluster.disconnect(&[1]);
        cluster.call_and_commit(1, "PERSIST xsession");

        cluster.run(40_000)?;
        cluster.heal();
        expect(cluster, &[("GET xsession", "value")])
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn the_traffic_for_a_write_grows_linearly_with_the_sites() {
    let [few, many] = [&[Voter; 3][..], &[Voter; 9]].map(|roles| {
        let profile = Profile {
            roles,
            latencies: &[2],
            ..SCRIPTED
        };
        let mut traffic = 0;
        let result = Cluster::new(&profile, 1, false).play(|cluster| {
            cluster.await_links()?;
            cluster.run(1000)?;
            traffic = cluster.traffic_of_write(0)?;
            Ok(())
        });
        assert_eq!(result, Ok(()));
        traffic / (roles.len() - 1)
    });

    println!("bytes for each receiver: {few} with 3 sites, {many} with 9");
    assert!(many < few + few / 5);
}

#[test]
fn a_write_of_a_third_site_is_confirmed_at_once_to_a_client_that_waits() {
    let profile = Profile {
        latencies: &[2],
        tick: 500,
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        for _ in 0..3 {
            // Like the result of a command that s1 has forwarded to its home.
            cluster.call_and_commit(0, "INCR n");
            cluster.run(10)?;

            let barrier = Barrier::Replicated { sites: 2 };
            let position = cluster.drive(1, |host, cx| {
                host.begin_barrier(barrier, host.wal().end(), cx)
            });
            cluster.run(10)?;
            assert!(cluster.host(1).has_passed(barrier, position));
        }
        Ok(())
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn faults_spare_the_last_directory_of_a_cluster() {
    play(&SCRIPTED, |cluster| {
        cluster.call_and_commit(0, "INCR n");
        cluster.converge()?;

        cluster.disconnect(&[0]);
        for at in [1, 2, 0] {
            cluster.inject(Fault::Wipe, at);
            cluster.run(100)?;
        }
        cluster.recover()?;
        expect(cluster, &[("GET n", "1")])
    });
}

/// A site without spare disk space gains little in each session, and rereads all messages after the snapshot in the next.
#[test]
#[ignore = "slow: long simulation"]
fn the_shared_log_gets_snapshots_while_their_usual_author_is_behind() {
    let profile = Profile {
        uses_shared_log: true,
        snapshots: &[10_000],
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        cluster.machines[0].disk.set_room(0);
        cluster.call_and_commit(0, "INCR n");
        overwrite(cluster, 1)?;

        let uncovered = cluster.nats.log.size_after_snapshot();
        ensure(uncovered < FILLED / 2, || {
            format!("no snapshot covers {uncovered} bytes of the shared log")
        })?;
        cluster.machines[0].repair_disk();
        expect(cluster, &[("GET n", "1")])
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_read_replica_compacts_no_bits_that_a_joining_site_may_lack() {
    let profile = Profile {
        uses_shared_log: true,
        has_read_replica: true,
        latencies: &[2],
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        cluster.call_and_commit(0, "SETBIT b 0 1");
        cluster.converge()?;

        // The new site is cut off before the shared log has its membership.
        let new = cluster.add_machine(Voter);
        cluster.start(new);
        let has_loaded = |cluster: &Cluster| cluster.loaded_sites().contains(&new);
        assert!(cluster.run_until(60_000, &has_loaded)?);
        cluster.disconnect(&[new]);
        cluster.run(500)?;
        assert!(!cluster.site(0).members().contains_key("s4"));

        // The frames of all members show that they have each bit, before the next one is set.
        for bit in 1..4 {
            for at in 0..3 {
                cluster.call_and_commit(at, &format!("SETBIT b {bit} 1"));
            }
            cluster.run(1500)?;
        }

        ensure(cluster.is_writable(new), || {
            "the site refuses writes".to_owned()
        })?;
        cluster.call_and_commit(new, "DEL b");
        cluster.heal();
        expect(cluster, &[("GETBIT b 0", "0"), ("BITCOUNT b", "3")])
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_site_that_keeps_writing_gets_the_frame_that_its_full_disk_has_discarded() {
    play(&SCRIPTED, |cluster| {
        cluster.machines[1].disk.set_room(0);
        cluster.call_and_commit(1, "INCR own");
        cluster.run(200)?;
        cluster.call_and_commit(0, "INCR discarded");
        cluster.run(1000)?;
        cluster.machines[1].repair_disk();
        assert!(!cluster.site(1).inspect().has(b"discarded"));

        for _ in 0..100 {
            cluster.call_and_commit(0, "INCR later");
            cluster.call_and_commit(1, "INCR own");
            cluster.run(50)?;
        }
        ensure(cluster.site(1).inspect().has(b"discarded"), || {
            "the frame is not sent again".to_owned()
        })
    });
}

/// Runs a scenario on a cluster whose sites are all linked.
pub(crate) fn play(profile: &Profile, scenario: Scenario) {
    search_with(
        SEEDS,
        |_| *profile,
        |cluster, _| {
            cluster.await_links()?;
            cluster.run(2 * profile.tick)?;
            scenario(cluster)
        },
    );
}

/// Waits until the sites converge, and checks the replies of commands at each.
pub(crate) fn expect(cluster: &mut Cluster, commands: &[(&str, &str)]) -> Result<(), String> {
    cluster.converge()?;
    for at in cluster.running() {
        for (line, expected) in commands {
            let reply = show(cluster.call(at, line));
            ensure(reply == *expected, || {
                format!("s{at}: {line} gives {reply}")
            })?;
        }
    }
    Ok(())
}

fn show(reply: Reply) -> String {
    match reply {
        Reply::Integer(number) => number.to_string(),
        Reply::Array(parts) => parts.into_iter().map(show).collect::<Vec<_>>().join(" "),
        other => text(other).unwrap_or_default(),
    }
}

fn join(cluster: &mut Cluster) -> Result<(), String> {
    let new = cluster.add_machine(Voter);
    cluster.start(new);
    cluster.converge()
}

/// Writes [`FILLED`] bytes to distinct keys, at these sites in turn.
fn fill(cluster: &mut Cluster, sites: &[usize]) -> Result<(), String> {
    let value = "v".repeat(FILLED / 50);
    (0..50).zip(sites.iter().cycle()).try_for_each(|(key, at)| {
        cluster.call_and_commit(*at, &format!("SET filled{key} {value}"));
        cluster.run(2)
    })
}

/// Writes [`FILLED`] bytes to one key, slowly enough for snapshots to be saved.
pub(crate) fn overwrite(cluster: &mut Cluster, at: usize) -> Result<(), String> {
    let line = format!("SET overwritten {}", "v".repeat(FILLED / 100));
    (0..100).try_for_each(|_| {
        cluster.call_and_commit(at, &line);
        cluster.run(50)
    })
}

fn check_sent_once(traffic: usize) -> Result<(), String> {
    ensure((FILLED..FILLED + FILLED / 4).contains(&traffic), || {
        format!("{traffic} bytes are sent for {FILLED}")
    })
}

pub(crate) fn check_members(cluster: &mut Cluster, count: usize) -> Result<(), String> {
    cluster.running().into_iter().try_for_each(|at| {
        let members = cluster.site(at).members();
        ensure(members.len() == count, || {
            format!("s{at} knows {members:?}")
        })
    })
}
