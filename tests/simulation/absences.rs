//! The counts of a site that returns after a long absence, too late, or never. The absent site is always the last one.

use quipu_site::Role::Voter;
use quipu_site::{Rejection, Site};
use quipu_store::{RETURN_WINDOW_MS, Standing};

use crate::cluster::Cluster;
use crate::cluster::disk::Disk;
use crate::faults::Fault;
use crate::profile::{NEVER, Profile};
use crate::run::ensure;
use crate::scenarios::{SCRIPTED, check_members, expect, overwrite};
use crate::search::search;
use crate::workloads::{Workload, text};

const ABSENT: usize = 2;
const NAME: &str = "s2";

const HOUR: u64 = 3_600_000;

const LINKS: Profile = Profile {
    tick: 200,
    faults: &[Fault::Schism],
    ..SCRIPTED
};

const SHARED_LOG: Profile = Profile {
    uses_shared_log: true,
    ..LINKS
};

const SMALL_DISK: Option<usize> = Some(1600 << 10);

/// Clusters in which the absent site would catch up from frames, and from a snapshot.
const CLUSTERS: [Profile; 6] = [
    LINKS,
    SHARED_LOG,
    Profile {
        snapshots: &[NEVER],
        ..LINKS
    },
    Profile {
        snapshots: &[NEVER],
        ..SHARED_LOG
    },
    Profile {
        disk: SMALL_DISK,
        ..SHARED_LOG
    },
    Profile {
        elects: true,
        workload: Workload::Counts,
        ..LINKS
    },
];

#[test]
#[ignore = "slow: long simulation"]
fn a_site_that_was_forgotten_too_long_ago_is_refused_and_keeps_its_data() {
    let scenario = |cluster: &mut Cluster| {
        diverge(cluster)?;
        forget(cluster)?;
        cluster.skipped += RETURN_WINDOW_MS;
        await_standing(cluster, Some(Standing::Expelled))?;
        overwrite(cluster, 0)?;

        cluster.heal();
        for _ in 0..2 {
            cluster.run(10_000)?;
            assert_eq!(read(cluster, 0, "GET n"), None);
            assert_eq!(read(cluster, ABSENT, "GET own").as_deref(), Some("1"));
            assert_eq!(cluster.site(0).members().len(), 2);

            let hello = cluster.site(ABSENT).hello(0, Vec::new());
            let reason = cluster.site(1).link(&hello).unwrap_err();
            assert!(reason.is_for_both && reason.text.contains("30 days"));
            cluster.crash(ABSENT, false, Some(1));
        }

        cluster.machines[ABSENT].disk = cluster.empty_disk();
        cluster.await_links()?;
        cluster.call_and_commit(ABSENT, "INCRBY n 5");
        expect(cluster, &[("GET n", "5")])?;
        check_members(cluster, 3)
    };
    search(
        12,
        &CLUSTERS.map(|profile| Profile {
            scenario,
            ..profile
        }),
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn the_old_directory_stays_refused_after_a_new_site_has_taken_its_name() {
    let scenario = |cluster: &mut Cluster| {
        diverge(cluster)?;
        forget(cluster)?;
        if cluster.rng.bool() {
            cluster.skipped += RETURN_WINDOW_MS;
            await_standing(cluster, Some(Standing::Expelled))?;
        }

        let old = reuse_name(cluster)?;
        cluster.skipped += RETURN_WINDOW_MS;
        await_standing(cluster, None)?;
        overwrite(cluster, 0)?;

        let new = swap_disk(cluster, old);
        for _ in 0..3 {
            cluster.run(10_000)?;
            assert_eq!(read(cluster, 0, "GET n"), None);
            assert_eq!(read(cluster, ABSENT, "GET own").as_deref(), Some("1"));
            cluster.crash(ABSENT, false, Some(1));
        }

        swap_disk(cluster, new);
        cluster.await_links()?;
        cluster.call_and_commit(ABSENT, "INCRBY n 5");
        expect(cluster, &[("GET n", "5")])
    };
    search(
        18,
        &CLUSTERS.map(|profile| Profile {
            scenario,
            ..profile
        }),
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn the_old_directory_can_return_in_time_after_a_new_site_has_taken_its_name() {
    let scenario = |cluster: &mut Cluster| {
        diverge(cluster)?;
        forget(cluster)?;
        if !cluster.profile.uses_shared_log && !cluster.profile.elects {
            drop_own_frames(cluster)?;
        }

        let old = reuse_name(cluster)?;
        cluster.skipped += RETURN_WINDOW_MS - HOUR;
        overwrite(cluster, 0)?;
        swap_disk(cluster, old);
        expect(cluster, &[("GET n", "1")])?;

        cluster.run(1000)?;
        cluster.skipped += 2 * HOUR;
        await_standing(cluster, None)?;
        cluster.call_and_commit(ABSENT, "INCR n");
        expect(cluster, &[("GET n", "2")])
    };
    search(
        6,
        &CLUSTERS.map(|profile| Profile {
            scenario,
            ..profile
        }),
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn the_old_directory_of_a_replaced_site_brings_no_removed_increments_back() {
    let scenario = |cluster: &mut Cluster| {
        diverge(cluster)?;
        drop_own_frames(cluster)?;

        let old = reuse_name(cluster)?;
        await_standing(cluster, None)?;
        overwrite(cluster, 0)?;
        swap_disk(cluster, old);
        expect(cluster, &[("GET own", "1"), ("EXISTS n", "0")])?;

        assert!(cluster.nemesis.has_merged);
        Ok(())
    };
    search(4, &[Profile { scenario, ..LINKS }]);
}

#[test]
#[ignore = "slow: long simulation"]
fn a_renamed_copy_of_a_refused_site_is_refused_too() {
    let scenario = |cluster: &mut Cluster| {
        diverge(cluster)?;
        forget(cluster)?;
        let new = cluster.add_machine(Voter);
        cluster.machines[new].disk = cluster.machines[ABSENT].disk.copy();
        cluster.skipped += RETURN_WINDOW_MS;
        await_standing(cluster, Some(Standing::Expelled))?;

        cluster.start(new);
        cluster.heal();
        cluster.run(10_000)?;
        assert_eq!(read(cluster, 0, "GET own"), None);

        for at in [ABSENT, new] {
            cluster.crash(at, false, None);
            cluster.machines[at].disk = cluster.empty_disk();
        }
        Ok(())
    };
    search(4, &[Profile { scenario, ..LINKS }]);
}

#[test]
#[ignore = "slow: long simulation"]
fn the_thirty_days_begin_when_a_site_is_forgotten() {
    let scenario = |cluster: &mut Cluster| {
        diverge(cluster)?;
        cluster.skipped += 2 * RETURN_WINDOW_MS;
        cluster.run(5000)?;
        forget(cluster)?;
        cluster.skipped += RETURN_WINDOW_MS - HOUR;
        cluster.run(15_000)?;

        if !cluster.profile.uses_shared_log && !cluster.profile.elects {
            drop_own_frames(cluster)?;
        }
        overwrite(cluster, 0)?;
        cluster.heal();
        expect(cluster, &[("GET n", "1")])
    };
    search(
        12,
        &CLUSTERS.map(|profile| Profile {
            scenario,
            ..profile
        }),
    );
}

#[test]
fn no_metadata_waits_for_a_site_that_has_left_in_order() {
    let scenario = |cluster: &mut Cluster| {
        count(cluster)?;
        cluster.inject(Fault::Depart, ABSENT);
        await_standing(cluster, Some(Standing::Left))?;

        cluster.call_and_commit(0, "DEL n");
        assert!(cluster.site(0).inspect().tombstone_bytes() > 0);
        await_standing(cluster, Some(Standing::Left))
    };
    search(
        2,
        &[LINKS, SHARED_LOG].map(|profile| Profile {
            scenario,
            ..profile
        }),
    );
}

/// Like [`diverge`], but no site has been linked to all members since the cluster has left format 8.
fn diverge_during_upgrade(cluster: &mut Cluster) -> Result<(), String> {
    count(cluster)?;
    cluster.disconnect(&[ABSENT]);
    cluster.run_until_goal(|cluster| {
        let has_link = cluster
            .site(ABSENT)
            .peers()
            .any(|(_, peer)| peer.is_linked());
        ensure(!has_link, || "a link lasts".to_owned())
    })?;
    cluster.site(ABSENT).set_metadata(b"\0older format", &[8]);
    write_apart(cluster)
}

/// Checks that the minority of a partition refuses writes on a full disk, and later passes on all that it has accepted.
fn refuse_writes(
    cluster: &mut Cluster,
    diverge: fn(&mut Cluster) -> Result<(), String>,
) -> Result<(), String> {
    diverge(cluster)?;
    let acknowledged = read(cluster, ABSENT, "GET filled").expect("the disk is full");
    overwrite(cluster, 0)?;
    cluster.run(40_000)?;
    assert_eq!(
        cluster.site(ABSENT).rejection(true),
        Some(Rejection::DiskFull)
    );
    assert_eq!(cluster.site(ABSENT).rejection(false), None);
    if cluster.rng.bool() {
        cluster.crash(ABSENT, false, Some(1));
    }

    cluster.heal();
    expect(cluster, &[("GET n", "1"), ("GET filled", &acknowledged)])?;
    assert!(!cluster.nemesis.has_merged);
    cluster.run_until_goal(|cluster| {
        let rejection = cluster.site(ABSENT).rejection(true);
        ensure(rejection.is_none(), || format!("{rejection:?} lasts"))
    })
}

#[test]
fn ids_do_not_wait_for_a_site_that_was_stopped_and_forgotten_and_it_can_return() {
    let scenario = |cluster: &mut Cluster| {
        count(cluster)?;
        stop(cluster)?;
        forget(cluster)?;
        assert!(!keeps_an_old_id(cluster)?);

        cluster.call_and_commit(0, "DEL n");
        cluster.start(ABSENT);
        cluster.await_links()?;
        cluster.call_and_commit(ABSENT, "INCR n");
        expect(cluster, &[("GET n", "1")])?;
        await_standing(cluster, None)
    };
    search(
        2,
        &[LINKS, SHARED_LOG].map(|profile| Profile {
            scenario,
            ..profile
        }),
    );
}

#[test]
fn ids_wait_for_a_site_that_has_crashed_after_an_earlier_stop_until_it_is_expelled() {
    let scenario = |cluster: &mut Cluster| {
        count(cluster)?;
        stop(cluster)?;
        cluster.start(ABSENT);
        cluster.await_links()?;
        cluster.converge()?;

        cluster.disconnect(&[ABSENT]);
        cluster.run(3000)?;
        forget(cluster)?;
        if cluster.rng.bool() {
            reuse_name(cluster)?;
        }
        assert!(keeps_an_old_id(cluster)?);

        assert_eq!(
            [(); 2].map(|()| cluster.site(0).expel(NAME)),
            [Ok(true), Ok(false)]
        );
        cluster.run(15_000)?;
        assert!(!keeps_an_old_id(cluster)?);

        let empty = cluster.empty_disk();
        swap_disk(cluster, empty);
        cluster.heal();
        cluster.await_links()
    };
    search(4, &[Profile { scenario, ..LINKS }]);
}

#[test]
#[ignore = "slow: long simulation"]
fn a_minority_that_cannot_merge_exactly_refuses_writes_and_loses_none() {
    let profile = Profile {
        disk: SMALL_DISK,
        min_wal_limit: 0,
        scenario: |cluster| refuse_writes(cluster, diverge),
        ..SHARED_LOG
    };
    let upgraded = Profile {
        uses_shared_log: false,
        scenario: |cluster| refuse_writes(cluster, diverge_during_upgrade),
        ..profile
    };
    search(8, &[profile, upgraded]);
}

#[test]
#[ignore = "slow: long simulation"]
fn a_site_that_forgets_the_majority_during_an_upgrade_keeps_its_frames_on_a_full_disk() {
    let profile = Profile {
        disk: SMALL_DISK,
        min_wal_limit: 0,
        scenario: |cluster| {
            diverge_during_upgrade(cluster)?;
            for other in ["s0", "s1"] {
                assert_eq!(cluster.site(ABSENT).forget(other), Ok(true));
            }
            overwrite(cluster, 0)?;
            cluster.run(40_000)?;
            let rejection = cluster.site(ABSENT).rejection(true);
            assert_eq!(rejection, Some(Rejection::DiskFull));

            cluster.heal();
            expect(cluster, &[("GET n", "1"), ("GET own", "1")])
        },
        ..LINKS
    };
    search(4, &[profile]);
}

#[test]
#[ignore = "slow: long simulation"]
fn a_site_without_room_for_frames_returns_to_the_shared_log() {
    let profile = Profile {
        disk: SMALL_DISK,
        scenario: |cluster| {
            let key = "k".repeat(10_000);
            cluster.call_and_commit(ABSENT, &format!("SET {key} v"));
            diverge(cluster)?;

            // Commands that add no data may use the reserve.
            cluster.run_until_goal(|cluster| {
                cluster.call_and_commit(ABSENT, &format!("EXPIRE {key} 100000"));
                let space = cluster.host(ABSENT).space_status();
                ensure(space.free < space.capacity / 4, || {
                    "the reserve lasts".to_owned()
                })
            })?;
            cluster.run(2000)?;
            assert!(!cluster.host(ABSENT).accepts_frames());

            cluster.heal();
            expect(cluster, &[("GET n", "1")])
        },
        ..SHARED_LOG
    };
    search(3, &[profile]);
}

#[test]
#[ignore = "slow: long simulation"]
fn a_late_increment_brings_no_expired_ones_back() {
    let scenario = |cluster: &mut Cluster| {
        let (counting, expiring) = cluster.draw(&[(0, ABSENT), (ABSENT, 0)]);
        cluster.await_links()?;
        cluster.call_and_commit(counting, "INCRBY n 1000");
        cluster.converge()?;

        cluster.disconnect(&[ABSENT]);
        cluster.call_and_commit(expiring, "PEXPIRE n 100");
        cluster.run(1000)?;
        cluster.call_and_commit(counting, "INCR n");
        overwrite(cluster, 0)?;
        cluster.heal();
        expect(cluster, &[("GET n", "1")])
    };
    search(
        18,
        &CLUSTERS.map(|profile| Profile {
            scenario,
            min_wal_limit: 0,
            ..profile
        }),
    );
}

fn count(cluster: &mut Cluster) -> Result<(), String> {
    cluster.await_links()?;
    cluster.call_and_commit(ABSENT, "INCRBY n 1000");
    cluster.converge()
}

/// Cuts a site off, and takes its 1,000 counts elsewhere while it adds one more. It then fills its disk, if that is small.
fn diverge(cluster: &mut Cluster) -> Result<(), String> {
    count(cluster)?;
    cluster.disconnect(&[ABSENT]);
    write_apart(cluster)
}

fn write_apart(cluster: &mut Cluster) -> Result<(), String> {
    cluster.call_and_commit(0, "DEL n");
    cluster.call_and_commit(ABSENT, "INCR n");
    cluster.call_and_commit(ABSENT, "INCR own");

    if cluster.profile.disk.is_some() {
        let padding = format!("SET padding {}", "v".repeat(10_000));
        cluster.run_until_goal(|cluster| {
            if cluster.site(ABSENT).rejection(true).is_some() {
                return Ok(());
            }
            cluster.call_and_commit(ABSENT, &padding);
            cluster.call_and_commit(ABSENT, "INCR filled");
            Err("the site drops the only copy of its writes".to_owned())
        })?;
    }
    cluster.run(3000)
}

fn stop(cluster: &mut Cluster) -> Result<(), String> {
    cluster.begin_stop(ABSENT, None);
    cluster.run(3000)
}

/// Counts with an ID, and returns true if that is still known two days later.
fn keeps_an_old_id(cluster: &mut Cluster) -> Result<bool, String> {
    cluster.call_and_commit(0, "QUIPU.INCRBY views 1 ID x");
    // All members must have it on disk before the time jumps, because the search for old IDs runs only every few hours.
    cluster.run(6000)?;
    cluster.skipped += 48 * HOUR;
    cluster.run(5000)?;
    Ok(cluster.site(0).inspect().keys.has_ids())
}

fn forget(cluster: &mut Cluster) -> Result<(), String> {
    assert_eq!(cluster.site(0).forget(NAME), Ok(true));
    cluster.run(1000)
}

/// Lets the absent site drop its frames. If the others do so too, only the tombstones are left.
fn drop_own_frames(cluster: &mut Cluster) -> Result<(), String> {
    for other in ["s0", "s1"] {
        assert_eq!(cluster.site(ABSENT).forget(other), Ok(true));
    }
    overwrite(cluster, ABSENT)
}

/// Lets a new site join under the name of the absent one, and returns the old disk.
fn reuse_name(cluster: &mut Cluster) -> Result<Disk, String> {
    let empty = cluster.empty_disk();
    let old = swap_disk(cluster, empty);
    cluster.heal();
    cluster.await_links()?;
    cluster.run(3000)?;
    check_members(cluster, 3)?;
    Ok(old)
}

/// Restarts the absent site with another disk, and returns the previous one.
fn swap_disk(cluster: &mut Cluster, disk: Disk) -> Disk {
    cluster.crash(ABSENT, false, None);
    let previous = std::mem::replace(&mut cluster.machines[ABSENT].disk, disk);
    cluster.start(ABSENT);
    previous
}

/// Waits until the other sites know the standing of the absent one, and keep nothing for its return.
fn await_standing(cluster: &mut Cluster, standing: Option<Standing>) -> Result<(), String> {
    let state = |site: &Site| {
        let store = site.inspect();
        let members: Vec<_> = site
            .members()
            .keys()
            .map(|name| name.as_str().into())
            .collect();
        let waits = store.former_members_may_return(&members);
        (store.standing(NAME.into()), waits, store.tombstone_bytes())
    };
    cluster.run_until_goal(|cluster| {
        (0..ABSENT).try_for_each(|at| {
            let state = state(cluster.site(at));
            ensure(state == (standing, false, 0), || {
                format!("s{at} stays at {state:?}")
            })
        })
    })
}

fn read(cluster: &mut Cluster, at: usize, line: &str) -> Option<String> {
    assert!(cluster.is_serving(at), "s{at} does not serve");
    text(cluster.call(at, line))
}
