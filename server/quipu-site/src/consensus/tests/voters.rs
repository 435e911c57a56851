//! Changes of voters.
//!
//! A string such as `vvws` has one letter per site: `v` is a voter, `w` a voting witness, `s` a site that could become
//! a voter, and `x` such a witness.

use super::cluster::TestCluster;
use super::machine::TIMEOUT;
use super::{A, B, C, D, E};

/// Restarts a site on a copy of its directory.
fn restore(cluster: &mut TestCluster, at: usize) {
    cluster.sites[at].host.me.directory += 1;
    cluster.start(at);
}

#[test]
fn there_are_three_voters_or_five() {
    let cases = [
        ("vvvs", "abc"),
        ("vvvss", "abcde"),
        ("vvvsss", "abcde"),
        ("vvvsx", "abc"),
        ("vvws", "abd"),
    ];
    for (kinds, voters) in cases {
        let mut cluster = TestCluster::led(kinds);
        cluster.run(1000);
        assert_eq!(cluster.voters(A), voters, "{kinds}");
    }
}

#[test]
fn a_voter_is_replaced_after_a_minute_if_there_is_a_standby() {
    for (kinds, voters) in [
        ("vvvs", "abd"),
        ("vvvx", "abd"),
        ("vvwx", "abd"),
        ("vvv", "abc"),
    ] {
        let mut cluster = TestCluster::led(kinds);
        cluster.kill(C);
        cluster.run(59 * TIMEOUT);
        assert_eq!(cluster.voters(A), "abc");
        cluster.run(2 * TIMEOUT);
        assert_eq!(cluster.voters(A), voters, "{kinds}");
    }
}

#[test]
fn five_voters_become_three_a_minute_after_two_have_gone() {
    let mut cluster = TestCluster::led("vvvvv");
    cluster.kill(D);
    cluster.kill(E);
    cluster.run(62 * TIMEOUT);
    assert_eq!(cluster.voters(A), "abc");
    cluster.start(D);
    cluster.start(E);
    cluster.run(3000);
    assert_eq!(cluster.voters(A), "abcde");
}

#[test]
fn a_forgotten_site_loses_its_vote() {
    let mut cluster = TestCluster::led("vvvvv");
    cluster.members.remove(B);
    cluster.kill(B);
    cluster.kill(C);
    cluster.run(3000);
    assert_eq!(
        (cluster.voters(A), cluster.leader()),
        ("ade".to_owned(), Some(A))
    );
}

#[test]
fn a_site_that_must_not_vote_is_replaced_even_if_it_leads() {
    let mut cluster = TestCluster::led("vvvs");
    cluster.sites[A].host.may_vote = false;
    cluster.start(A);
    assert!(cluster.elect(A));
    cluster.run(1000);
    assert_eq!(cluster.voters(B), "bcd");
}

#[test]
fn a_retiring_voter_is_replaced_while_another_is_down() {
    let mut cluster = TestCluster::led("vvvs");
    cluster.sites[B].host.may_vote = false;
    cluster.kill(C);
    cluster.start(B);
    cluster.run(5000);
    assert_eq!(cluster.voters(A), "acd");
    assert!(cluster.leader().is_some());
}

#[test]
fn a_site_that_is_behind_does_not_become_a_voter() {
    let mut cluster = TestCluster::led("vvvs");
    cluster
        .wires
        .iter_mut()
        .for_each(|wires| wires[D].holds_entries = true);
    cluster.propose(A);
    cluster.run(4 * TIMEOUT);
    cluster.members.remove(C);
    cluster.run(1000);
    assert_eq!(cluster.voters(A), "ab");
    cluster.heal();
    cluster.run(1000);
    assert_eq!(cluster.voters(A), "abd");
}

#[test]
fn a_restored_directory_neither_votes_nor_acknowledges() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.partition(&[C]);
    restore(&mut cluster, B);
    let position = cluster.propose(A);
    cluster.run(100);
    assert!(!cluster.is_committed(position));
    cluster.start(A);
    assert!(!cluster.elect(A));
}

#[test]
fn a_restored_directory_becomes_a_new_voter() {
    for kinds in ["vvv", "vvw"] {
        for at in [B, C] {
            let mut cluster = TestCluster::led(kinds);
            restore(&mut cluster, at);
            cluster.run(2000);
            assert!(
                cluster.sites[A]
                    .host
                    .voters()
                    .contains(&cluster.sites[at].host.me),
                "{kinds} {at}"
            );
            assert_eq!(cluster.voters(A), "abc");
        }
    }
}

#[test]
fn a_change_waits_for_the_commit_of_the_previous_one() {
    let mut cluster = TestCluster::scripted("vvvss");
    assert!(cluster.toggle_voter(A, D));
    assert!(!cluster.toggle_voter(A, E));
    cluster.run(100);
    assert!(cluster.toggle_voter(A, E));
}

/// The bug in single-server changes that Ongaro reported on raft-dev in July 2015.
#[test]
fn a_change_waits_for_a_commit_in_the_leaders_term() {
    let mut cluster = TestCluster::scripted("vvvs");
    cluster.toggle_voter(A, D);
    cluster.run(100);
    // Two leaders each remove another voter. `a c d` and `b c d` have the disjoint majorities `a d` and `b c`.
    cluster.partition(&[A]);
    assert!(cluster.toggle_voter(A, B));
    assert!(cluster.elect(B));
    cluster.partition(&[B, C]);
    cluster.lose_messages();
    cluster.toggle_voter(B, A);
    let position = cluster.propose(B);
    cluster.run(100);
    cluster.start(A);
    cluster.run(100);
    assert!(cluster.elect(A));
    assert!(!cluster.is_committed(position));
}
