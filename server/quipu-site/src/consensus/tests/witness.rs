//! Two sites and a witness, which is `C`.
//!
//! In `"vvw"`, each `v` is a voter with data and `w` is the witness. `A` leads at first. A *relay* is a site that
//! passes requests on to a leader which their sender cannot reach.

use quipu_store::{Position, Term};

use super::cluster::TestCluster;
use super::machine::TIMEOUT;
use super::{A, B, C};
use crate::protocol::RaftMessage;

#[test]
fn the_witness_is_not_used_while_the_other_site_keeps_up() {
    let mut cluster = TestCluster::led("vvw");
    cluster.sites[B].host.sync_time = 300;
    let written = cluster.sites[C].host.wal.len();
    for _ in 0..30 {
        cluster.propose(A);
        cluster.run(100);
    }
    assert_eq!(cluster.sites[C].host.wal.len(), written);
    cluster.kill(A);
    cluster.run_until(3000, |cluster| {
        cluster.committed.last().unwrap().position.term == Term(2)
    });
}

#[test]
fn the_witness_commits_if_the_other_site_is_away_or_behind() {
    let faults: [fn(&mut TestCluster); 2] = [
        |cluster| cluster.kill(B),
        |cluster| cluster.sites[B].host.is_loading = true,
    ];
    for fault in faults {
        let mut cluster = TestCluster::led("vvw");
        fault(&mut cluster);
        for limit in [TIMEOUT + 300, 50] {
            let position = cluster.propose(A);
            cluster.run_until(limit, |cluster| cluster.is_committed(position));
        }
    }
}

#[test]
fn the_witness_refuses_the_stale_site_also_after_a_power_cut() {
    let mut cluster = TestCluster::led("vvw");
    cluster.kill(B);
    let position = cluster.propose(A);
    cluster.run_until(2000, |cluster| cluster.is_committed(position));
    cluster.cut_power(A);
    cluster.cut_power(C);
    cluster.start(B);
    cluster.start(C);
    cluster.run(5000);
    assert_eq!(cluster.leader(), None);
    cluster.start(A);
    cluster.run_until(3000, |cluster| cluster.sites[B].host.position() > position);
}

#[test]
fn the_witness_learns_no_position_that_the_leader_can_lose() {
    let mut cluster = TestCluster::led("vvw");
    cluster.kill(B);
    cluster.sites[A].host.sync_time = 5000;
    cluster.propose(A);
    cluster.run(2000);
    cluster.cut_power(A);
    cluster.sites[A].host.sync_time = 0;
    cluster.start(A);
    cluster.run_until(3000, |cluster| cluster.leader() == Some(A));
}

#[test]
fn the_witness_refuses_a_position_of_an_earlier_term() {
    let mut cluster = TestCluster::scripted("vvw");
    assert!(cluster.elect(B));
    let (from, position) = (
        cluster.name(A),
        Position {
            term: Term(1),
            index: 100,
        },
    );
    cluster.with(C, |raft, host| {
        raft.receive(from, RaftMessage::Witness(position), host);
    });
    assert_eq!(cluster.raft(C).last_position(), Position::default());
}

#[test]
fn the_witness_is_no_candidate_and_no_relay() {
    let mut cluster = TestCluster::led("vvw");
    assert!(!cluster.elect(C));
    cluster.wires[A][B].is_silent = true;
    cluster.run(3000);
    assert_eq!((cluster.leader(), cluster.raft(B).relay()), (Some(A), None));
}
