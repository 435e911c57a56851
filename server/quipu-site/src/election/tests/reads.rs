//! Reads of strong keys without an entry in the log.

use quipu_store::Position;

use super::*;

impl Cluster {
    /// Makes all keys strong, and sets `k` to `old`.
    fn with_strong_keys(mut self) -> Self {
        self.sites[0]
            .store
            .set_mode(b"", Some(quipu_store::Mode::Strong));
        self.run(200);
        self.decide(0, "SET k old");
        self
    }

    fn log_end(&self) -> Position {
        self.sites[0].election().unwrap().position
    }

    /// Submits commands on one connection, each as a request of its own.
    fn pipeline(&mut self, at: usize, lines: &[&str]) -> Vec<(usize, u64)> {
        let now = self.sites[at].now;
        let mut previous = None;
        let submit = |line: &&str| {
            let number = self.sites[at]
                .site
                .submit_request(task(line), previous, now);
            (at, *previous.insert(number.unwrap()))
        };
        lines.iter().map(submit).collect()
    }
}

#[test]
fn reads_at_any_site_write_nothing() {
    let roles = [Role::Voter, Role::Voter, Role::Voter, Role::NonVoter];
    let mut cluster = Cluster::new(&roles).with_strong_keys();
    cluster.decide(0, "SET session ada EX 60");
    cluster.run(500);
    let before = cluster.log_end();

    for at in 0..roles.len() {
        assert_eq!(cluster.decide(at, "GET k"), Some(bulk("old")));
        assert_eq!(cluster.decide(at, "GET session"), Some(bulk("ada")));
        assert_eq!(cluster.decide(at, "GET none"), Some(Reply::Null));
    }
    assert_eq!(cluster.log_end(), before);
}

#[test]
fn the_barrier_of_a_watch_needs_a_majority_but_no_entry() {
    let mut cluster = Cluster::of_three().with_strong_keys();
    cluster.run(500);
    let before = cluster.log_end();
    assert!(cluster.decide(1, "PING k").is_some());
    assert_eq!(cluster.log_end(), before);

    cluster.isolated.push(1);
    let barrier = cluster.ask(1, task("PING k"));
    cluster.run(500);
    assert_eq!(cluster.reply(barrier), None);
}

#[test]
fn a_witness_completes_the_round_of_a_lone_site() {
    let mut cluster = Cluster::new(&[Role::Voter, Role::Voter, Role::Witness]).with_strong_keys();
    cluster.isolated.push(1);
    cluster.run(1500);
    let before = cluster.log_end();

    assert_eq!(cluster.decide(0, "GET k"), Some(bulk("old")));
    assert_eq!(cluster.log_end(), before);
}

#[test]
fn an_isolated_leader_answers_no_read() {
    let mut cluster = Cluster::of_three().with_strong_keys();
    cluster.isolated.push(0);
    let read = cluster.ask(0, task("GET k"));
    cluster.run(11_000);
    assert!(matches!(
        cluster.outcome(read),
        Some(Outcome::Unknown | Outcome::Refused(_))
    ));
}

#[test]
fn a_site_that_lacks_a_committed_write_does_not_answer_without_it() {
    let mut cluster = Cluster::of_three().with_strong_keys();
    cluster.cut.push([0, 2]);
    cluster.decide(0, "SET k new");

    let read = cluster.ask(2, task("GET k"));
    cluster.run(5000);
    assert_eq!(cluster.reply(read), Some(bulk("new")));
}

#[test]
fn reads_and_writes_of_a_pipeline_keep_their_order() {
    for at in 0..2 {
        let mut cluster = Cluster::of_three().with_strong_keys();
        let requests = cluster.pipeline(at, &["GET k", "GET k", "SET k new", "GET k"]);
        cluster.run(300);

        let replies = [0, 1, 3].map(|index| cluster.reply(requests[index]));
        assert_eq!(replies, ["old", "old", "new"].map(|it| Some(bulk(it))));
    }
}

#[test]
fn a_key_expires_by_the_clock_of_the_leader_at_every_site() {
    // Tokyo's clock is behind, so it would still show the key.
    let mut cluster = Cluster::with_slow_tokyo().with_strong_keys();
    cluster.decide(0, "SET lock ada PX 1000");
    cluster.run(1000);
    assert_eq!(cluster.decide(0, "GET lock"), Some(Reply::Null));
    assert_eq!(cluster.decide(1, "GET lock"), Some(Reply::Null));

    // Now Tokyo leads, and the others would hide the key too early.
    cluster.decide(0, "QUIPU.HOME * AUTO tokyo");
    cluster.run(3000);
    assert_eq!(cluster.leaders(), [1]);
    cluster.decide(1, "SET lock bob PX 1000");
    assert_eq!(cluster.decide(2, "GET lock"), Some(bulk("bob")));
}
