//! Acceptance and commits.
//!
//! A string such as `vvv` has one `v` per voter. A follower *holds* the entries that it cannot accept yet, for example
//! because it lacks their causal past.

use quipu_store::{Position, Rope, Term};

use super::cluster::TestCluster;
use super::machine::Written;
use super::{A, B, C, D, E};
use crate::consensus::stream::{MAX_HELD_BYTES, MAX_UNAPPLIED_BYTES};
use crate::consensus::{RaftEntry, RaftLog};
use crate::protocol::WallTime;

#[test]
fn a_follower_of_three_commits_after_one_message_delay() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.delay = 100;
    let position = cluster.propose(A);
    let time = cluster.run_until(1000, |cluster| cluster.sites[B].host.position() == position);
    assert!(time < 150, "{time} ms");
}

#[test]
fn a_minority_commits_nothing_and_its_entries_are_dropped() {
    let mut cluster = TestCluster::led("vvvvv");
    cluster.partition(&[A, B]);
    let lost = cluster.propose(A);
    cluster.run(3000);
    assert_eq!(
        (cluster.is_committed(lost), cluster.raft(B).last_position()),
        (false, lost)
    );
    cluster.heal();
    cluster.run(500);
    assert!(!cluster.is_committed(lost));
    assert!(
        cluster
            .sites
            .iter()
            .all(|site| site.raft.unapplied_bytes() == 0)
    );
}

#[test]
fn a_committed_frame_voids_the_entries_that_conflict_with_it() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.partition(&[A]);
    (0..5).for_each(|_| _ = cluster.propose(A));
    assert!(cluster.elect(B));
    let winner = cluster.propose(B);
    cluster.run(100);
    cluster.pass_frames(B, A);
    assert_eq!(
        (cluster.raft(A).is_leader(), cluster.raft(A).last_position()),
        (false, winner)
    );
    cluster.start(A);
    assert_eq!(cluster.raft(A).last_position(), winner);
}

#[test]
fn an_entry_is_acknowledged_only_once_it_is_on_disk() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.partition(&[C]);
    cluster.sites[B].host.sync_time = 500;
    let position = cluster.propose(A);
    cluster.run(400);
    assert!(!cluster.is_committed(position));
    // The record is replayed after a kill, but it is still not on disk.
    cluster.start(B);
    cluster.run(400);
    assert!(!cluster.is_committed(position));
    cluster.run(200);
    assert!(cluster.is_committed(position));
}

#[test]
fn an_entry_waits_for_its_causal_past_and_for_the_end_of_loading() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.sites[A].host.learn_plain_writes(1);
    cluster.sites[C].host.is_loading = true;
    let position = cluster.propose(A);
    cluster.pass_frames(A, C);
    cluster.run(100);
    assert!(!cluster.is_committed(position));
    cluster.pass_frames(A, B);
    cluster.run(100);
    assert!(cluster.is_committed(position));
}

#[test]
fn a_voter_refuses_the_entries_of_an_earlier_term() {
    let mut cluster = TestCluster::scripted("vvv");
    let before = cluster.raft(B).last_position();
    cluster.partition(&[A]);
    cluster.propose(A);
    assert!(cluster.elect(C));
    cluster.wires[A][B].is_silent = false;
    cluster.run(100);
    assert_eq!(cluster.raft(B).last_position(), before);
}

#[test]
fn a_vote_ends_the_wait_of_held_entries() {
    let mut cluster = TestCluster::scripted("vvv");
    let before = cluster.raft(B).last_position();
    cluster.sites[A].host.learn_plain_writes(1);
    cluster.propose(A);
    cluster.run(100);
    assert!(cluster.elect(C));
    cluster.pass_frames(A, B);
    cluster.run(100);
    assert_eq!(cluster.raft(B).last_position(), before);
}

/// Figure 8 of the Raft paper.
#[test]
fn an_entry_of_an_earlier_term_is_not_committed_by_counting_its_copies() {
    let mut cluster = TestCluster::scripted("vvvvv");
    cluster.partition(&[A, B]);
    let inherited = cluster.propose(A);
    assert!(cluster.elect(E));
    cluster.partition(&[E]);
    cluster.propose(E);
    cluster.run(100);
    cluster.lose_messages();

    // The first leader returns, and copies its entry to a majority.
    cluster.partition(&[A, B, C]);
    cluster.start(A);
    cluster.run(100);
    assert!(cluster.elect(A));
    cluster.relink(A, C);
    cluster.run(100);
    assert_eq!(
        (
            cluster.raft(C).last_position(),
            cluster.is_committed(inherited)
        ),
        (inherited, false)
    );

    // The second leader can still win, and replace it.
    cluster.kill(A);
    cluster.partition(&[B, C, D, E]);
    cluster.run(100);
    assert!(cluster.elect(E));
    let winner = cluster.propose(E);
    cluster.run(100);
    assert!(cluster.is_committed(winner) && !cluster.is_committed(inherited));
}

#[test]
fn a_new_leader_commits_the_entries_that_it_inherits() {
    let mut cluster = TestCluster::led("vvvvv");
    cluster.partition(&[A, B]);
    let inherited = cluster.propose(A);
    cluster.run(100);
    cluster.kill(A);
    cluster.heal();
    assert!(cluster.elect(B));
    cluster.run(100);
    assert!(cluster.is_committed(inherited));
}

#[test]
fn lost_entries_are_sent_again_and_others_only_once() {
    let mut cluster = TestCluster::led("vvv");
    cluster.kill(C);
    cluster.wires[A][B].holds_entries = true;
    cluster.propose_with(A, None, 100_000);
    cluster.run(900);
    let queued: usize = cluster.wires[A][B].queues[1]
        .iter()
        .map(|(_, bytes)| bytes.len())
        .sum();
    assert!((100_000..101_000).contains(&queued), "{queued} bytes");
    cluster.wires[A][B].queues[1].pop_front();
    let position = cluster.propose(A);
    cluster.heal();
    cluster.run_until(300, |cluster| cluster.is_committed(position));
}

#[test]
#[ignore = "slow: large data"]
fn unapplied_and_held_entries_are_limited_in_bytes() {
    const SIZE: usize = MAX_UNAPPLIED_BYTES / 2;
    let mut cluster = TestCluster::scripted("vv");
    cluster.sites[B].host.is_loading = true;
    for accepts in [true, false, false] {
        cluster.propose_with(A, None, SIZE);
        assert_eq!(cluster.raft(A).accepts_proposals(), accepts);
    }
    cluster.run(100);
    assert!((MAX_HELD_BYTES..MAX_HELD_BYTES + SIZE).contains(&cluster.raft(B).held.bytes()));
    (cluster.sites[B].host.is_loading, cluster.is_automatic) = (false, true);
    cluster.run_until(500, |cluster| cluster.committed.len() == 4);
}

#[test]
fn a_leader_resigns_instead_of_proposing_an_entry_that_does_not_follow() {
    let mut cluster = TestCluster::scripted("vvv");
    let (position, previous) = (
        Position {
            term: Term(1),
            index: 100,
        },
        Position::default(),
    );
    let entry = RaftEntry {
        position,
        previous,
        time: WallTime(0),
        voters: None,
        frame: Rope::default(),
    };
    assert!(!cluster.with(A, |raft, host| raft.propose(entry, host)));
    assert_eq!(cluster.leader(), None);
}

#[test]
fn an_acknowledged_entry_survives_a_start_at_which_its_predecessor_is_not_applied_yet() {
    let mut cluster = TestCluster::scripted("vvv");
    cluster.partition(&[B]);
    cluster.propose(A);
    cluster.run(100);
    cluster.pass_frames(A, B);
    cluster.lose_messages();
    cluster.partition(&[C]);
    let acknowledged = cluster.propose(A);
    cluster.run(100);
    cluster.partition(&[A]);
    cluster.sites[B]
        .host
        .wal
        .retain(|written| !matches!(written, Written::Applied(_)));
    cluster.start(B);
    assert_eq!(cluster.raft(B).last_position(), acknowledged);
    assert!(!cluster.elect(B) && !cluster.elect(C));
    cluster.pass_frames(C, B);
    assert!(cluster.elect(B));
    assert_eq!(cluster.raft(B).last_position(), acknowledged);
}

#[test]
fn a_partly_written_checkpoint_loses_no_entry() {
    let mut cluster = TestCluster::scripted("vvv");
    let positions = [cluster.propose(A), cluster.propose(A), cluster.propose(A)];
    let checkpoint = cluster.raft(A).checkpoint();
    // A snapshot may have applied the first entry already.
    for applied in [cluster.sites[A].host.position(), positions[0]] {
        let mut log = RaftLog::default();
        checkpoint
            .iter()
            .chain(&checkpoint[..2])
            .for_each(|record| log.replay(record, applied).unwrap());
        assert_eq!(log.last(), positions[2]);
    }
}

#[test]
#[should_panic(expected = "replaces a committed one")]
fn a_planted_truncation_of_a_committed_entry_stops_at_an_assertion() {
    let mut cluster = TestCluster::led("vvv");
    cluster.propose(A);
    cluster.with(A, |raft, _| {
        let committed = raft.unapplied().last().unwrap().clone();
        raft.log.commit(committed.position);
        _ = raft.log.append(committed);
    });
}
