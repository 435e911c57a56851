//! Scripted runs for one law: no site acts on a state older than it has confirmed.
//!
//! Sites drop the metadata of old changes, and then cannot tell those changes apart. In most runs, a site removes a value
//! of which it knows only a part. Exactly that part must go.

use quipu_site::Durability;
use quipu_site::Role::Voter;
use quipu_store::Reply;

use crate::cluster::Cluster;
use crate::faults::Fault;
use crate::profile::{NEVER, Profile};
use crate::run::ensure;
use crate::scenarios::{SCRIPTED, expect, play};
use crate::workloads::connection::{Connection, Submitted};

const ONLY_WALS: Profile = Profile {
    snapshots: &[NEVER],
    latencies: &[2],
    ..SCRIPTED
};

#[test]
fn a_site_that_has_lost_bits_deletes_the_ones_that_it_still_has() {
    play(&ONLY_WALS, |cluster| {
        lose_and_delete(cluster, |step| format!("SETBIT k {step} 1"))?;
        expect(cluster, &[("GETBIT k 0", "0"), ("BITCOUNT k", "4")])
    });
}

#[test]
fn a_site_that_has_lost_edits_deletes_the_ones_that_it_still_has() {
    play(&ONLY_WALS, |cluster| {
        lose_and_delete(cluster, |step| format!("APPEND k {step}"))?;
        expect(cluster, &[("GET k", "1234")])
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_restored_site_resets_nothing_until_it_has_caught_up() {
    play(&ONLY_WALS, |cluster| {
        cluster.call_and_commit(0, "INCRBY usage 1000");
        cluster.converge()?;
        cluster.sync(1);
        cluster.inject(Fault::Backup, 1);
        count_in_two_starts(cluster)?;

        cluster.disconnect(&[1]);
        cluster.restore(1, 0);
        cluster.run(3000)?;
        check_refusals(cluster, 1)?;

        // The mark outlasts a restart. One other member is enough to catch up with.
        cluster.crash(1, false, Some(0));
        cluster.run(3000)?;
        check_refusals(cluster, 1)?;
        cluster.crash(2, false, None);
        cluster.heal();
        await_catching_up(cluster, 1)?;

        let billed = cluster.call_and_commit(1, "GETSET usage 0");
        ensure(billed == Reply::Bulk(b"1026".into()), || {
            format!("the site bills {billed:?}")
        })?;
        cluster.recover()?;
        expect(cluster, &[("GET usage", "0")])
    });
}

#[test]
#[ignore = "slow: long simulation"]
fn a_restored_site_cannot_catch_up_with_another_restored_one() {
    play(&ONLY_WALS, |cluster| {
        cluster.call_and_commit(0, "INCRBY usage 1000");
        cluster.converge()?;
        for at in [1, 2] {
            cluster.sync(at);
            cluster.inject(Fault::Backup, at);
        }
        count_in_two_starts(cluster)?;

        cluster.disconnect(&[0]);
        cluster.restore(1, 0);
        cluster.restore(2, 0);
        cluster.run(3000)?;
        check_refusals(cluster, 1)?;

        // This is the way out that the error names.
        assert_eq!(cluster.site(1).forget("s0"), Ok(true));
        await_catching_up(cluster, 1)?;
        await_catching_up(cluster, 2)
    });
}

/// The members do not know the copy, so they fold sums that it lacks.
#[test]
#[ignore = "slow: long simulation"]
fn a_copy_that_starts_as_a_new_site_resets_nothing_until_it_has_caught_up() {
    play(&ONLY_WALS, |cluster| {
        cluster.call_and_commit(0, "INCRBY usage 1000");
        cluster.converge()?;
        cluster.sync(1);
        let disk = cluster.machines[1].disk.copy();
        count_in_two_starts(cluster)?;

        let copy = cluster.add_machine(Voter);
        cluster.machines[copy].disk = disk;
        cluster.disconnect(&[copy]);
        cluster.start(copy);
        cluster.run(3000)?;
        check_refusals(cluster, copy)?;

        cluster.heal();
        await_catching_up(cluster, copy)?;
        cluster.call_and_commit(copy, "DEL usage");
        expect(cluster, &[("EXISTS usage", "0")])
    });
}

/// The only site of a shared log reads its own `DEL` there, after a power cut has taken it from the WAL.
#[test]
fn a_lost_removal_that_returns_from_the_shared_log_removes_what_it_had_seen() {
    let profile = Profile {
        roles: &[Voter],
        uses_shared_log: true,
        ..ONLY_WALS
    };
    play(&profile, |cluster| {
        cluster.call_and_commit(0, "SETBIT k 0 1");
        cluster.sync(0);
        cluster.call_and_commit(0, "DEL k");
        cluster.run(20)?;

        cluster.crash(0, true, None);
        cluster.start(0);
        cluster.call_and_commit(0, "SETBIT k 1 1");
        cluster.run(1000)?;
        expect(cluster, &[("GETBIT k 0", "0"), ("GETBIT k 1", "1")])
    });
}

/// The correction of a duplicate must stay known for as long as a removal of that duplicate alone can arrive.
#[test]
#[ignore = "slow: long simulation"]
fn a_forgotten_site_returns_with_the_removal_of_a_duplicate() {
    let profile = Profile {
        roles: &[Voter; 2],
        ..ONLY_WALS
    };
    play(&profile, |cluster| {
        cluster.disconnect(&[1]);
        for at in [0, 1] {
            cluster.set_time(at);
            cluster.site(at).begin_count(&[]);
            cluster.call(at, "QUIPU.ONCE ids event");
            cluster.call(at, "INCRBY total 5");
            cluster.site(at).end_count();
            cluster.commit(at);
        }

        // The home gets the second run, and corrects it. The other site gets the first run, but not the correction.
        let second = cluster.site(1).inspect().version();
        cluster.heal();
        while !cluster.site(0).knows(&second) {
            cluster.run(1)?;
        }
        cluster.disconnect(&[1]);
        assert_eq!(cluster.site(0).forget("s1"), Ok(true));
        cluster.call_and_commit(1, "DEL total");
        cluster.run(5000)?;

        cluster.heal();
        cluster.run(5000)?;
        expect(cluster, &[("INCRBY total 0", "0")])
    });
}

/// After a crash, the home would run the request again, and publish its message a second time.
#[test]
fn a_home_publishes_nothing_for_a_request_that_it_can_still_lose() {
    let profile = Profile {
        durabilities: &[Durability::Synced],
        ..ONLY_WALS
    };
    play(&profile, |cluster| {
        for prefix in ["xs", "news"] {
            cluster.call_and_commit(0, &format!("QUIPU.CONSISTENCY {prefix} STRONG"));
        }
        cluster.converge()?;
        cluster.sync(0);
        cluster.machines[0].stalled_until = cluster.now + 1000;

        let now = cluster.clocks(1);
        let lines = ["RPUSH xs:list 0001", "PUBLISH news 0001"];
        let sent = Connection::default().send(cluster.site(1), now, &lines, &[]);
        let Submitted::Forwarded(number) = sent else {
            return Err("the commands are not forwarded".to_owned());
        };
        cluster.flush_request(1, number);
        cluster.run(200)?;
        let length = cluster.call(0, "LLEN xs:list");
        assert_eq!(length, Reply::Integer(1), "the home has run the request");
        assert!(cluster.clients.published.is_empty());

        cluster.run_until_goal(|cluster| {
            let is_published = cluster.clients.published.contains(&1);
            ensure(is_published, || "nothing is published".to_owned())
        })
    });
}

/// Lets site 0 change a key five times. Site 1 confirms all of that, also in frames of its own, but crashes with only the
/// first change on its disk. It then deletes the key.
fn lose_and_delete(cluster: &mut Cluster, change: fn(u8) -> String) -> Result<(), String> {
    cluster.call_and_commit(0, &change(0));
    cluster.converge()?;
    cluster.sync(1);

    cluster.stall_disk(1)?;
    for step in 1..5 {
        cluster.call_and_commit(0, &change(step));
        for _ in 0..3 {
            cluster.run(400)?;
            cluster.call_and_commit(1, "INCR other");
            cluster.call_and_commit(2, "INCR other");
        }
    }

    cluster.disconnect(&[1]);
    cluster.crash(1, false, None);
    cluster.machines[1].stalled_until = 0;
    cluster.start(1);
    cluster.call_and_commit(1, "DEL k");
    cluster.heal();
    Ok(())
}

/// Lets site 0 add 5 and 1 to `usage`, each after a restart. The second increment folds the earlier sums.
fn count_in_two_starts(cluster: &mut Cluster) -> Result<(), String> {
    for amount in [5, 1] {
        cluster.crash(0, false, Some(0));
        cluster.run(4000)?;
        cluster.call_and_commit(0, &format!("INCRBY usage {amount}"));
        cluster.converge()?;
    }
    Ok(())
}

/// Checks that a site refuses to reset `usage`, but adds 10 to it, and creates keys.
fn check_refusals(cluster: &mut Cluster, at: usize) -> Result<(), String> {
    let new_key = format!("SET new{} 1", cluster.now);
    let refused = ["GETSET usage 0", "DEL usage", "EXPIRE usage 0", "FLUSHALL"];
    let accepted = ["GET usage", "INCRBY usage 10", &new_key];

    for line in refused.into_iter().chain(accepted) {
        let reply = cluster.call_and_commit(at, line);
        let is_refused = matches!(reply, Reply::Error(_));
        ensure(is_refused == refused.contains(&line), || {
            format!("s{at} answers {line} with {reply:?}")
        })?;
    }
    Ok(())
}

fn await_catching_up(cluster: &mut Cluster, at: usize) -> Result<(), String> {
    cluster.run_until_goal(|cluster| {
        ensure(!cluster.site(at).is_restored(), || {
            format!("s{at} never catches up")
        })
    })
}
