//! The group's clock across a change of the leader.
//!
//! Locks expire by the *group's clock*, which is the leader's wall clock minus a *lag*.

use super::cluster::TestCluster;
use super::{A, B, C};
use crate::consensus::RaftHost;
use crate::protocol::MAX_CLOCK_SKEW;

/// Starts three voters, of which the followers' clocks are ahead by `skew`.
fn skewed(skew: u64) -> TestCluster {
    let mut cluster = TestCluster::new("vvv", 1);
    cluster.sites[B].host.skew += skew;
    cluster.sites[C].host.skew += skew;
    cluster.campaign(A);
    cluster
}

/// Returns the time by which the group's clock at `leader` is behind the wall clock of `A`. Panics if it is ahead.
fn behind(cluster: &TestCluster, leader: usize) -> u64 {
    let wall = |at: usize| cluster.sites[at].host.now().wall;
    wall(A)
        .0
        .checked_sub(wall(leader).0 - cluster.raft(leader).lag())
        .expect("locks expire early")
}

#[test]
fn a_new_leader_continues_the_clock_also_after_a_power_cut() {
    let mut cluster = skewed(2000);
    cluster.run(500);
    for at in [A, B, C] {
        cluster.cut_power(at);
    }
    cluster.run(5000);
    cluster.start(B);
    cluster.start(C);
    assert!(cluster.elect(B));
    assert!(behind(&cluster, B) <= 20);
}

#[test]
fn votes_carry_the_clock_to_a_candidate_without_heartbeats_of_the_leader() {
    let mut cluster = skewed(2000);
    cluster.wires[A][B].is_silent = true;
    cluster.run(1000);
    cluster.kill(A);
    assert!(cluster.elect(B));
    assert!(behind(&cluster, B) <= 40);
}

#[test]
fn the_estimate_follows_a_drifting_clock() {
    let mut cluster = skewed(0);
    cluster.run(500);
    cluster.sites[A].host.skew -= 300;
    cluster.run(15_000);
    assert!(cluster.elect(B));
    assert!(behind(&cluster, B) <= 20);
}

#[test]
fn the_lag_is_limited() {
    let mut cluster = skewed(3 * MAX_CLOCK_SKEW);
    cluster.run(500);
    assert!(cluster.elect(B));
    assert_eq!(cluster.raft(B).lag(), MAX_CLOCK_SKEW);
}
