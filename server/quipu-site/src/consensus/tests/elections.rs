//! Votes, failovers and transfers.
//!
//! A string such as `"vvw"` gives the kinds of the sites `A`, `B` and so on: `v` is a voter, `w` a voting witness and
//! `s` a standby. In a [`TestCluster::led`] or [`TestCluster::scripted`] cluster, `A` leads at first.

use super::cluster::TestCluster;
use super::machine::{TIMEOUT, Written};
use super::{A, B, C, D, E};
use crate::protocol::{Ballot, RaftMessage};

use quipu_store::Term;

#[test]
#[ignore = "slow: many random cases"]
fn a_failover_takes_less_than_three_seconds_at_a_round_trip_of_200_ms() {
    let faults: [fn(&mut TestCluster); 4] = [
        |cluster| cluster.kill(A),
        |cluster| cluster.cut_power(A),
        |cluster| {
            cluster
                .wires
                .iter_mut()
                .for_each(|wires| wires[A].is_silent = true);
        },
        |cluster| {
            cluster.wires[A]
                .iter_mut()
                .for_each(|wire| wire.is_silent = true);
        },
    ];
    for (seed, kinds) in (0..30).zip(["vvv", "vvvvv", "vvw"].into_iter().cycle()) {
        for fault in faults {
            let mut cluster = TestCluster::new(kinds, seed);
            cluster.delay = 100;
            cluster
                .sites
                .iter_mut()
                .for_each(|site| site.host.sync_time = 10);
            cluster.campaign(A);
            cluster.run(800 + seed * 10);
            fault(&mut cluster);
            cluster.run_until(2900, |cluster| {
                cluster.committed.last().unwrap().position.term > Term(1)
            });
        }
    }
}

/// Better candidates would give way to it.
#[test]
fn a_voter_that_receives_nothing_asks_for_no_pre_vote() {
    let mut cluster = TestCluster::led("vvvvv");
    for wires in &mut cluster.wires {
        wires[E].is_silent = true;
    }

    cluster.run(3 * TIMEOUT);
    assert_eq!(cluster.raft(E).status().leader, None);
    assert!(cluster.raft(E).role.ballot().is_none());
}

#[test]
#[should_panic(expected = "a second vote in term 1")]
fn a_planted_double_vote_stops_at_an_assertion() {
    let mut cluster = TestCluster::led("vvv");
    let (candidate, last) = (cluster.raft(C).me, cluster.raft(C).last_position());
    cluster.with(B, |raft, host| {
        raft.grant_vote(
            Ballot {
                candidate,
                term: Term(1),
                last,
                is_pre_vote: false,
            },
            host,
        );
    });
}

#[test]
#[should_panic(expected = "the term goes back from 1 to 0")]
fn a_planted_earlier_term_stops_at_an_assertion() {
    TestCluster::led("vvv").with(B, |raft, _| _ = raft.log.set_vote(Term(0), None));
}

#[test]
fn an_idle_cluster_keeps_its_leader_and_writes_nothing() {
    let mut cluster = TestCluster::led("vvvs");
    let written = |cluster: &TestCluster| {
        cluster
            .sites
            .iter()
            .map(|site| site.host.wal.len())
            .sum::<usize>()
    };
    let before = written(&cluster);
    for lag in (0..10).rev() {
        cluster.with(A, |raft, _| raft.set_lag(lag));
        cluster.run(2000);
    }
    assert_eq!((written(&cluster), cluster.leaders.len()), (before, 1));
    let status = cluster.raft(D).status();
    assert_eq!(
        (status.leader, status.connected_voters, status.elections),
        (Some(cluster.name(A)), 3, 1)
    );
    assert!(status.silence <= 100);
}

#[test]
fn a_stalled_process_does_not_time_out_its_peers() {
    for (stalled, millis) in [
        (&[A, B, C][..], 10_000),
        (&[B, C], 800),
        (&[B], 10_000),
        (&[A], 800),
    ] {
        let mut cluster = TestCluster::led("vvv");
        for (is_stalled, millis) in [(true, millis), (false, 3000)] {
            for at in stalled {
                cluster.sites[*at].is_stalled = is_stalled;
            }
            cluster.run(millis);
        }
        assert_eq!(
            (cluster.leader(), cluster.leaders.len()),
            (Some(A), 1),
            "{stalled:?}"
        );
    }
}

#[test]
fn a_leader_that_runs_a_long_script_is_not_deposed() {
    let mut cluster = TestCluster::led("vvv");
    cluster.sites[A].is_stalled = true;
    let leader = cluster.name(A);
    for _ in 0..50 {
        cluster.run(100);
        cluster.with(B, |raft, host| raft.mark_alive(leader, host));
        cluster.with(C, |raft, host| raft.mark_alive(leader, host));
    }
    assert_eq!(cluster.leaders.len(), 1);
}

#[test]
fn slow_disks_delay_an_election_but_do_not_prevent_it() {
    for sync_times in [[3000, 3000], [0, 3000]] {
        let mut cluster = TestCluster::led("vvv");
        [
            cluster.sites[B].host.sync_time,
            cluster.sites[C].host.sync_time,
        ] = sync_times;
        cluster.kill(A);
        cluster.run_until(4000, |cluster| cluster.leader().is_some());
    }
}

#[test]
fn a_voter_without_a_link_to_the_leader_deposes_nobody_and_uses_a_relay() {
    let mut cluster = TestCluster::led("vvv");
    cluster.wires[A][C].is_silent = true;
    cluster.run(10_000);
    assert_eq!(
        (cluster.raft(C).term(), cluster.raft(C).leader()),
        (Term(1), None)
    );
    assert_eq!(cluster.raft(C).route(), Some(cluster.name(B)));
    assert_eq!(cluster.raft(C).relayed_leader(), Some(cluster.name(A)));
    assert!(cluster.raft(C).reaches_leader(cluster.name(B)));

    cluster.heal();
    cluster.wires[C][A].is_silent = true;
    cluster.run(3000);
    assert_eq!(cluster.raft(C).leader(), Some(cluster.name(A)));
    assert_eq!(cluster.raft(C).route(), Some(cluster.name(B)));
    assert_eq!(cluster.raft(B).route(), Some(cluster.name(A)));
}

#[test]
fn an_isolated_voter_requests_no_votes() {
    let mut cluster = TestCluster::led("vvvvv");
    cluster.partition(&[E]);
    cluster.run(5000);
    let mut sent = cluster.wires[E][B].queues[0]
        .iter()
        .map(|(_, bytes)| postcard::from_bytes(bytes).unwrap());
    assert!(sent.all(|message| matches!(message, RaftMessage::Heartbeat(_))));
}

#[test]
fn a_leader_resigns_without_a_majority_or_without_a_disk() {
    let mut cluster = TestCluster::led("vvv");
    cluster.partition(&[A]);
    cluster.run_until(TIMEOUT + 200, |cluster| !cluster.raft(A).is_leader());

    let mut cluster = TestCluster::led("vvv");
    cluster.sites[A].host.is_loading = true;
    cluster.run_until(TIMEOUT, |cluster| {
        cluster.leader().is_some_and(|leader| leader != A)
    });
}

#[test]
fn a_candidate_that_lacks_a_committed_entry_gets_no_vote() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.partition(&[C]);
    cluster.propose(A);
    cluster.run(100);
    cluster.kill(A);
    cluster.heal();
    assert!(!cluster.elect(C));
    assert!(cluster.elect(B));
}

#[test]
fn a_vote_survives_a_power_cut() {
    for sync_time in [0, 1000] {
        let mut cluster = TestCluster::scripted("vvv");
        cluster.sites[A].host.sync_time = sync_time;
        cluster.partition(&[A, B]);
        let first_wins = cluster.elect(B);
        cluster.cut_power(A);
        cluster.sites[A].host.sync_time = 0;
        cluster.partition(&[A, C]);
        cluster.start(A);
        cluster.sites[A].host.outbox.clear();
        assert_eq!(
            (first_wins, cluster.elect(C)),
            (sync_time == 0, sync_time > 0)
        );
    }
}

#[test]
fn a_vote_survives_a_checkpoint() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.partition(&[A]);
    let open = cluster.propose(A);
    cluster.with(A, |raft, host| {
        host.wal
            .retain(|written| !matches!(written, Written::Record(_)));
        host.wal
            .extend(raft.checkpoint().into_iter().map(Written::Record));
    });
    let log = cluster.sites[A].host.start().log;
    assert_eq!(
        (log.term(), log.voted_for(), log.last()),
        (Term(1), Some(cluster.sites[A].host.me), open)
    );
    assert!(log.raft_group().is_some());
}

#[test]
fn a_candidate_needs_its_own_vote_on_disk() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.sites[B].host.sync_time = 500;
    assert!(!cluster.elect(B));
    cluster.run(500);
    assert!(cluster.raft(B).is_leader());
}

#[test]
fn a_vote_for_a_longer_log_does_not_count_after_that_log_was_lost() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.partition(&[B]);
    let lost = cluster.propose(A);
    assert!(!cluster.elect(B));
    let ballot = Ballot {
        candidate: cluster.sites[B].host.me,
        term: Term(2),
        last: lost,
        is_pre_vote: false,
    };
    let voter = cluster.sites[C].host.me;
    cluster.with(B, |raft, host| {
        raft.receive(
            voter.name,
            RaftMessage::Vote {
                voter,
                ballot,
                clock: None,
            },
            host,
        );
    });
    assert!(!cluster.raft(B).is_leader());
}

#[test]
fn a_transfer_waits_until_the_successor_has_the_whole_log() {
    let mut cluster = TestCluster::led("vvv");
    cluster.wires[A][C].holds_entries = true;
    cluster.wires[B][C].holds_entries = true;
    cluster.propose(A);
    let successor = Some(cluster.name(C));
    assert_eq!(
        cluster.with(A, |raft, host| raft.transfer(successor, host)),
        successor
    );
    cluster.run(500);
    assert!(cluster.raft(A).is_leader() && !cluster.raft(A).accepts_proposals());
    cluster.heal();
    cluster.run_until(100, |cluster| cluster.leader() == Some(C));
}

#[test]
fn the_leader_resumes_after_a_failed_transfer() {
    let mut cluster = TestCluster::led("vvw");
    let witness = Some(cluster.name(C));
    assert_eq!(
        cluster.with(A, |raft, host| raft.transfer(witness, host)),
        None
    );
    cluster.cut_power(B);
    assert_eq!(
        cluster.with(A, |raft, host| raft.transfer(None, host)),
        Some(cluster.name(B))
    );
    cluster.run_until(2 * TIMEOUT + 200, |cluster| {
        cluster.raft(A).accepts_proposals()
    });
}
