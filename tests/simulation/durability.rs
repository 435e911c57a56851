//! Scripted runs about the syncs that replies, frames and new sites wait for.

use quipu_site::Role::Voter;
use quipu_site::{Site, Wal as _};
use quipu_store::Mode;

use crate::cluster::Cluster;
use crate::defaults::DEFAULTS;
use crate::failover::USUAL;
use crate::profile::{NEVER, Profile};
use crate::run::ensure;
use crate::scenarios::{SCRIPTED, expect, play};
use crate::workloads::failover::Work;

#[test]
fn a_new_site_that_is_killed_while_it_reads_the_shared_log_keeps_loading() {
    let profile = Profile {
        uses_shared_log: true,
        latencies: &[2],
        snapshots: &[NEVER],
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        for _ in 0..100 {
            cluster.call_and_commit(0, "INCR n");
            cluster.run(10)?;
        }

        let new = cluster.add_machine(Voter);
        cluster.start(new);
        let has_first_frames = |site: &Site| site.cluster() != 0;
        let has_begun =
            |cluster: &Cluster| cluster.machines[new].site().is_some_and(has_first_frames);
        assert!(cluster.run_until(5000, &has_begun)? && cluster.site(new).is_loading());
        cluster.sync(new);
        cluster.crash(new, false, None);

        cluster.disconnect(&[new]);
        cluster.start(new);
        cluster.run(5000)?;
        ensure(!cluster.is_readable(new), || {
            "the site serves an early state of the cluster".to_owned()
        })?;

        // Once it has loaded, it needs no shared log to start.
        cluster.recover()?;
        cluster.run(200)?;
        cluster.crash(new, true, None);
        cluster.disconnect(&[new]);
        cluster.start(new);
        ensure(!cluster.site(new).is_loading(), || {
            "the site loads again".to_owned()
        })
    });
}

/// None of its commands is a decision by itself.
#[test]
fn a_watched_transaction_at_an_interim_home_survives_a_power_cut() {
    let profile = Profile {
        roles: &[Voter; 2],
        modes: &[("", Mode::Decisions)],
        syncs: &[30],
        ..USUAL
    };
    play(&profile, |cluster| {
        cluster.disconnect(&[0]);
        cluster.run_work(0, Work::Watch);
        assert!(cluster.run_until(1000, &|cluster| !cluster.clients.numbers.is_empty())?);
        cluster.crash(0, true, Some(1));
        Ok(())
    });
}

/// If the other sites had `b`, it would reappear before `c`, whose reply has shown the string without it.
#[test]
fn a_write_that_a_fixed_home_loses_in_a_kill_reaches_no_other_site() {
    let profile = Profile {
        modes: &[("k", Mode::Strong)],
        ..SCRIPTED
    };
    play(&profile, |cluster| {
        cluster.call_and_commit(0, "APPEND k a");
        cluster.converge()?;
        cluster.stall_disk(0)?;
        cluster.call_and_commit(0, "APPEND k b");
        cluster.run(200)?;

        cluster.disconnect(&[0]);
        cluster.crash(0, false, Some(0));
        cluster.machines[0].stalled_until = 0;
        cluster.run(5000)?;
        cluster.call_and_commit(0, "APPEND k c");

        cluster.heal();
        expect(cluster, &[("GET k", "ac")])
    });
}

/// The other two voters commit the entries. The site's own disk matters only for what it alone may have.
#[test]
fn a_reply_about_strong_keys_waits_only_for_changes_that_a_power_cut_can_undo() {
    let profile = Profile {
        modes: &[("", Mode::Strong), ("scripted", Mode::Decisions)],
        timeouts: &[1000],
        latencies: &[1],
        syncs: &[2],
        ..DEFAULTS
    };
    play(&profile, |cluster| {
        let at = (cluster.leader().expect("there is a leader") + 1) % 3;
        cluster.run(3000)?;
        cluster.sync(at);
        cluster.machines[at].stalled_until = cluster.now + 1000;

        let mut is_answered = |plain_write: Option<&str>, work| {
            cluster.clients.waits.clear();
            if let Some(line) = plain_write {
                cluster.call_and_commit(at, line);
            }
            cluster.run_work(at, work);
            cluster.run(100)?;

            // Some seeds sync in spite of the stall. Only a reply before that counts.
            let wal = cluster.host(at).wal();
            let is_unsynced = wal.synced() < wal.end();
            Ok::<_, String>(is_unsynced && !cluster.clients.waits.is_empty())
        };
        assert!(is_answered(None, Work::Push)? && is_answered(None, Work::Read)?);
        assert!(!is_answered(None, Work::Script)?, "its key is not strong");
        assert!(!is_answered(Some("INCR scripted:runs"), Work::Read)?);
        Ok(())
    });
}
