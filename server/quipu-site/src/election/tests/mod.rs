//! Single scenarios of an elected home, such as a failover. `tests/simulation` searches their combinations.

mod reads;
mod scripts;
mod stocks;

use quipu_store::{AwaitedElection, CommandSpec, Database, Replies, Reply, play};

use crate::protocol::{MonotonicTime, WalOffset, WallTime};
use crate::testing::{TestSite, store, task};
use crate::{Effect, Input, Now, Outcome, Placement, Reachability, Role, Settings, Task, Wal};

/// Marks a cluster with an elected home.
struct Elected;

type Cluster = crate::testing::Cluster<Elected>;

impl Cluster {
    /// Creates a cluster with an elected home, whose first site leads.
    fn new(roles: &[Role]) -> Self {
        let open = |(at, role): (usize, &Role)| {
            let name = ["paris", "tokyo", "oslo", "lima"][at];
            let cluster = Settings::new(name).cluster.filter(|_| at == 0);
            let mut store = store(name, 1);
            store.directories.set_own(vec![1 + at as u64]);
            TestSite::open(
                store,
                Settings {
                    cluster,
                    role: *role,
                    elects: true,
                    ..Settings::new(name)
                },
                at as u64,
            )
        };
        let mut cluster = Self::of(
            roles.iter().enumerate().map(open).collect(),
            1_000_000,
            Elected,
        );
        for to in 1..roles.len() {
            for from in 0..to {
                cluster.link(from, to);
                cluster.run(500);
            }
        }
        assert_eq!(cluster.leaders(), [0]);
        cluster
    }

    fn of_three() -> Self {
        Self::new(&[Role::Voter; 3])
    }

    /// Creates a cluster of three in which tokyo's clock is two seconds behind the others.
    fn with_slow_tokyo() -> Self {
        let mut cluster = Self::of_three();
        cluster.skews = [2000, 0, 2000, 0];
        cluster.monotonic_skews = [2000, 0, 2000, 0];
        cluster.run(500);
        cluster
    }

    fn run(&mut self, millis: u64) {
        let count = self.sites.len();
        for _ in 0..millis / 100 {
            self.advance(100);
            for at in 0..count {
                let time = self.clocks(at).wall.0;
                self.sites[at].at(time);
                self.step(at, Input::Tick);
            }
            for from in (0..count).cycle().take(3 * count) {
                for to in (0..count).filter(|to| *to != from) {
                    self.step(from, Input::Poll);
                    self.fill_link(from, to, 1 << 20);
                }
            }
        }
    }

    fn leaders(&self) -> Vec<usize> {
        let leads = |at: &usize| {
            self.sites[*at]
                .leadership()
                .is_some_and(|(_, is_leader)| is_leader)
        };
        (0..self.sites.len()).filter(leads).collect()
    }

    /// Submits a request at a site, without running the cluster. Returns the site and the number of the request.
    fn ask(&mut self, at: usize, task: Task) -> (usize, u64) {
        let now = self.sites[at].now;
        (
            at,
            self.sites[at].site.submit_request(task, None, now).unwrap(),
        )
    }

    fn outcome(&self, request: (usize, u64)) -> Option<&Outcome> {
        self.effects.iter().find_map(|(at, effect)| match effect {
            Effect::Answer(number, outcome) if (*at, *number) == request => Some(outcome),
            _ => None,
        })
    }

    fn reply(&self, request: (usize, u64)) -> Option<Reply> {
        let Outcome::Reply(recorded) = self.outcome(request)? else {
            panic!("{:?}", self.outcome(request))
        };
        let mut replies = Replies::default();
        play(recorded, &mut replies);
        replies.take().pop()
    }

    /// Submits a command at a site, runs the cluster for 200 ms, and returns the reply if it has arrived.
    fn decide(&mut self, at: usize, line: &str) -> Option<Reply> {
        let request = self.ask(at, task(line));
        self.run(200);
        self.reply(request)
    }

    /// Takes a lock for a second, and checks that it is still held after a hand-over to oslo.
    fn assert_lock_survives_hand_over(&mut self) {
        assert_eq!(
            self.decide(0, "SET lock paris NX PX 1000"),
            Some(Reply::Status("OK".into()))
        );
        self.decide(0, "QUIPU.HOME * AUTO oslo");
        assert_eq!(
            self.decide(2, "SET lock oslo NX PX 1000"),
            Some(Reply::Null)
        );
        assert_eq!(self.leaders(), [2]);
    }
}

fn bulk(text: &str) -> Reply {
    Reply::Bulk(text.into())
}

#[test]
fn every_site_gets_its_own_job() {
    let mut cluster = Cluster::new(&[Role::Voter, Role::Voter, Role::Voter, Role::NonVoter]);
    cluster.sites[2].call("RPUSH jobs a b c d");
    cluster.run(100);
    assert_eq!(
        [0, 1, 2, 3].map(|at| cluster.decide(at, "LPOP jobs")),
        ["a", "b", "c", "d"].map(|job| Some(bulk(job)))
    );
    assert_eq!(cluster.sites[3].election().unwrap().voters.len(), 3);
}

#[test]
fn the_proposal_of_a_deposed_leader_has_no_effect_and_its_request_runs_once() {
    let mut cluster = Cluster::of_three();
    cluster.sites[0].call("RPUSH jobs a b c");
    cluster.run(100);
    cluster.isolated.push(0);
    let requests = [0, 1].map(|at| cluster.ask(at, task("LPOP jobs")));
    cluster.run(2500);
    assert_eq!(
        requests.map(|request| cluster.reply(request)),
        [None, Some(bulk("a"))]
    );
    assert_eq!(cluster.sites[0].call("LLEN jobs"), Reply::Integer(3));
    cluster.isolated.clear();
    cluster.run(2000);
    assert_eq!(cluster.reply(requests[0]), Some(bulk("b")));
    assert!(
        cluster
            .sites
            .iter_mut()
            .all(|host| host.call("LLEN jobs") == Reply::Integer(1))
    );
}

#[test]
fn a_message_is_published_only_after_the_commit() {
    let mut cluster = Cluster::of_three();
    let count = |cluster: &Cluster| {
        cluster
            .effects
            .iter()
            .filter(|(_, effect)| matches!(effect, Effect::Publish { .. }))
            .count()
    };
    cluster
        .sites
        .iter_mut()
        .for_each(|host| host.wal.written = Some(WalOffset(0)));
    cluster.ask(1, task("PUBLISH news hello"));
    cluster.run(200);
    assert_eq!(count(&cluster), 0);
    cluster
        .sites
        .iter_mut()
        .for_each(|host| host.wal.written = None);
    cluster.run(200);
    assert_eq!(count(&cluster), 1);
}

#[test]
fn a_watch_notices_an_uncommitted_change_that_was_undone() {
    let mut cluster = Cluster::of_three();
    cluster.decide(0, "SETNX k 1");
    cluster
        .sites
        .iter_mut()
        .for_each(|host| host.wal.written = Some(WalOffset(0)));
    for line in ["GETSET k 2", "GETSET k 1"] {
        cluster.decide(0, line);
    }
    let watched = Some(vec![(
        b"k".to_vec().into(),
        cluster.sites[1].watch_digest(b"k"),
    )]);
    let request = cluster.ask(
        1,
        Task {
            watched,
            ..task("SET k 3")
        },
    );
    cluster.run(100);
    cluster
        .sites
        .iter_mut()
        .for_each(|host| host.wal.written = None);
    cluster.run(200);
    assert_eq!(cluster.reply(request), Some(Reply::Null));
}

#[test]
fn a_blocked_client_follows_the_leader() {
    let mut cluster = Cluster::of_three();
    let now = cluster.sites[2].now;
    let request = (
        2,
        cluster.sites[2]
            .run_or_block(task("BLPOP jobs 0"), now)
            .unwrap_err(),
    );
    assert_eq!(
        cluster.decide(2, "QUIPU.HOME * AUTO tokyo"),
        Some(Reply::Status("OK".into()))
    );
    assert_eq!(
        (cluster.leaders(), cluster.sites[1].blocked_clients()),
        (vec![1], 1)
    );
    cluster.sites[1].call("RPUSH jobs a");
    assert!(cluster.sites[1].needs_poll());
    cluster.run(100);
    assert_eq!(
        cluster.reply(request),
        Some(Reply::Array(vec![bulk("jobs"), bulk("a")]))
    );
}

#[test]
fn a_site_that_is_cut_off_from_the_leader_sends_requests_through_a_relay() {
    let mut cluster = Cluster::of_three();
    cluster.cut.push([0, 2]);
    let request = cluster.ask(2, task("SETNX lock oslo"));
    cluster.run(2000);
    assert_eq!(
        (cluster.reply(request), cluster.leaders()),
        (Some(Reply::Integer(1)), vec![0])
    );
    let status = cluster.sites[2].election().unwrap();
    assert_eq!(
        (status.leader, status.is_relayed),
        (Some("paris".into()), true)
    );
}

#[test]
fn clients_wait_five_seconds_for_a_leader_and_are_then_refused_at_once() {
    let mut cluster = Cluster::of_three();
    cluster.isolated.push(2);
    cluster.run(1500);
    let request = cluster.ask(2, task("SETNX lock oslo"));
    cluster.run(4000);
    assert_eq!(cluster.outcome(request), None);
    cluster.run(1000);
    assert!(matches!(
        cluster.outcome(request),
        Some(Outcome::Refused(_))
    ));
    let now = cluster.sites[2].now;
    assert!(
        cluster.sites[2]
            .site
            .submit_request(task("SETNX lock oslo"), None, now)
            .is_err()
    );
}

#[test]
fn two_sites_fail_over_with_a_witness_that_has_no_content() {
    let mut cluster = Cluster::new(&[Role::Voter, Role::Voter, Role::Witness]);
    assert_eq!(
        cluster.decide(0, "SETNX lock paris"),
        Some(Reply::Integer(1))
    );
    cluster.isolated.push(0);
    let request = cluster.ask(1, task("SETNX lock tokyo"));
    cluster.run(2500);
    assert_eq!(cluster.reply(request), Some(Reply::Integer(0)));
    assert!(
        !cluster.sites[2].store.has(b"lock") && !cluster.sites[1].members().contains_key("oslo")
    );
}

#[test]
fn the_home_becomes_fixed_on_request_and_when_two_sites_are_left() {
    let mut cluster = Cluster::of_three();
    cluster.decide(2, "QUIPU.HOME * tokyo");
    cluster.run(500);
    assert!(cluster.sites.iter().all(|host| host.election().is_none()));
    assert_eq!(
        cluster.sites[1].call("QUIPU.HOME * AUTO"),
        Reply::Status("OK".into())
    );
    cluster.run(500);
    assert_eq!(cluster.leaders(), [1]);
    cluster.isolated.push(2);
    (0..2).for_each(|at| cluster.step(at, Input::Unlinked("oslo".into())));
    assert_eq!(cluster.sites[0].forget("oslo"), Ok(true));
    cluster.run(1000);
    assert_eq!(
        cluster.sites[0].store.homes.home_of(b"").unwrap().1.site,
        "tokyo"
    );
}

#[test]
fn elections_resume_after_a_site_that_is_alive_was_forgotten() {
    // In the second case, only a prefix is elected, and another site than its leader can begin a Raft group.
    for lines in [
        &[][..],
        &[
            "QUIPU.HOME ids: AUTO",
            "QUIPU.CONSISTENCY ids: DECISIONS",
            "QUIPU.HOME * tokyo",
        ],
    ] {
        let mut cluster = Cluster::of_three();
        for line in lines {
            cluster.decide(0, line);
        }
        let state =
            |host: &mut TestSite| ["QUIPU.HOME", "QUIPU.CONSISTENCY"].map(|line| host.call(line));
        let before = state(&mut cluster.sites[0]);
        cluster.isolated.push(2);
        cluster.sites[0].store.remove_reserved(b"oslo");
        cluster.run(1000);
        assert_eq!(cluster.sites[1].election(), None);
        assert_eq!(
            cluster.sites[1].awaited_election(),
            Some(AwaitedElection::Suspended)
        );
        cluster.isolated.clear();
        for at in 0..2 {
            cluster.step(at, Input::Unlinked("oslo".into()));
            cluster.step(2, Input::Unlinked(cluster.sites[at].name()));
            let [one, oslo] = cluster.sites.get_disjoint_mut([at, 2]).unwrap();
            one.connect(oslo);
        }
        cluster.run(3000);
        assert_eq!(
            (
                state(&mut cluster.sites[2]),
                cluster.sites[2].awaited_election()
            ),
            (before, None)
        );
        assert_eq!(
            cluster.decide(2, "SETNX ids:lock oslo"),
            Some(Reply::Integer(1))
        );
    }
}

#[test]
fn a_command_on_all_keys_runs_at_the_home_of_strong_ones() {
    let mut cluster = Cluster::of_three();
    let at_home = |cluster: &Cluster| {
        [
            &["FLUSHALL"][..],
            &["FLUSHDB", "ASYNC"],
            &["SWAPDB", "0", "1"],
        ]
        .map(|args| {
            let args: Vec<&[u8]> = args.iter().map(|arg| arg.as_bytes()).collect();
            let command = CommandSpec::find(&args).unwrap();
            cluster.sites[2].placement(Database::STORED, command, &args[1..], false)
                != Placement::Everywhere
        })
    };
    for (line, expected) in [
        ("QUIPU.CONSISTENCY rack::attack: STRONG", false),
        ("SETNX rack::attack:1 1", true),
        ("DEL rack::attack:1", false),
        ("QUIPU.CONSISTENCY ids: STRONG", true),
    ] {
        cluster.decide(0, line);
        assert_eq!(at_home(&cluster), [expected; 3], "{line}");
    }
}

#[test]
fn every_site_reports_a_voter_whose_disk_hangs_as_stalled() {
    let mut cluster = Cluster::of_three();
    let oslo = *cluster.sites[0]
        .election()
        .unwrap()
        .voters
        .iter()
        .find(|voter| voter.name == "oslo".into())
        .unwrap();
    for (hangs, reachability) in [
        (true, Reachability::Stalled),
        (false, Reachability::Reachable),
    ] {
        cluster.sites[2].election.set_unwritable(hangs);
        cluster.run(200);
        assert!(
            cluster
                .sites
                .iter()
                .all(|host| host.reachability_of(&oslo) == reachability)
        );
    }
}

#[test]
fn a_read_writes_its_reply_to_no_log_unless_the_value_has_changed() {
    let mut cluster = Cluster::of_three();
    let [old, new] = ["a", "b"].map(|letter| letter.repeat(10_000));
    cluster.decide(0, &format!("SETNX page {old}"));
    let written = |cluster: &Cluster| {
        cluster
            .sites
            .iter()
            .map(|host| host.wal.end().0)
            .sum::<u64>()
    };
    let before = written(&cluster);
    for at in 0..3 {
        assert_eq!(cluster.decide(at, "GET page"), Some(bulk(&old)));
    }
    let request = cluster.ask(
        1,
        Task {
            watched: Some(Vec::new()),
            ..task("GET page")
        },
    );
    cluster.run(200);
    assert_eq!(cluster.reply(request), Some(Reply::Array(vec![bulk(&old)])));
    assert!(written(&cluster) - before < 10_000);

    let lines = ["GET page", &format!("SET page {new}"), "GET page"];
    let requests = lines.map(|line| cluster.ask(2, task(line)));
    cluster.run(200);
    assert_eq!(
        [0, 2].map(|at| cluster.reply(requests[at])),
        [Some(bulk(&old)), Some(bulk(&new))]
    );
}

#[test]
#[ignore = "slow: long simulation"]
fn an_idle_cluster_writes_nothing_once_its_expired_keys_are_removed() {
    let mut cluster = Cluster::of_three();
    cluster.decide(1, "SET lock tokyo NX PX 500");
    cluster.run(15_000);
    let frames = |cluster: &Cluster| {
        cluster
            .sites
            .iter()
            .map(|host| host.wal.memory.frames.len())
            .sum::<usize>()
    };
    let before = frames(&cluster);
    cluster.run(15_000);
    assert_eq!(
        (frames(&cluster), cluster.sites[0].store.keys.expiring()),
        (before, 0)
    );
}

#[test]
fn a_lock_outlasts_a_leader_whose_clock_stood_still() {
    let mut cluster = Cluster::with_slow_tokyo();
    cluster.decide(0, "QUIPU.HOME * AUTO tokyo");
    cluster.run(1200);
    assert_eq!(cluster.leaders(), [1]);
    cluster.assert_lock_survives_hand_over();
}

#[test]
fn a_slow_leader_leaves_no_lag_behind_and_its_locks_keep_their_time() {
    let mut cluster = Cluster::with_slow_tokyo();
    cluster.decide(0, "QUIPU.HOME * AUTO tokyo");
    cluster.run(3000);
    cluster.decide(0, "SET lock tokyo NX PX 3000");
    let script = [
        "EVAL",
        "redis.call('HSET',KEYS[1],'a',1) redis.call('PEXPIRE',KEYS[1],3000)",
        "1",
        "hash",
    ];
    cluster.ask(
        0,
        Task {
            commands: vec![script.map(serde_bytes::ByteBuf::from).into()],
            ..task("GET hash")
        },
    );
    cluster.decide(0, "QUIPU.HOME * AUTO oslo");
    cluster.run(200);
    cluster.decide(0, "SET fresh paris NX PX 1000");
    let Reply::Integer(left) = cluster.sites[0].call("PTTL fresh") else {
        panic!()
    };
    assert!((700..=1000).contains(&left), "{left}");
    cluster.run(1500);
    let take = |cluster: &mut Cluster| {
        ["SETNX lock oslo", "SETNX hash oslo"].map(|line| cluster.decide(2, line))
    };
    assert_eq!(
        take(&mut cluster),
        [0, 0].map(|number| Some(Reply::Integer(number)))
    );
    cluster.run(800);
    assert_eq!(
        take(&mut cluster),
        [1, 1].map(|number| Some(Reply::Integer(number)))
    );
}

#[test]
fn a_lock_outlasts_a_leader_that_took_over_the_slow_clock_of_a_fixed_home() {
    let mut cluster = Cluster::with_slow_tokyo();
    for line in ["QUIPU.HOME lock tokyo", "QUIPU.HOME lock AUTO"] {
        let at = usize::from(line.ends_with("AUTO"));
        assert_eq!(cluster.decide(at, line), Some(Reply::Status("OK".into())));
        cluster.run(3000);
    }
    assert_eq!(cluster.leaders(), [0]);
    cluster.assert_lock_survives_hand_over();
}

#[test]
fn a_lock_of_a_slow_fixed_home_outlasts_a_failover_right_after_its_move() {
    let mut cluster = Cluster::with_slow_tokyo();
    cluster.decide(0, "QUIPU.HOME lock tokyo");
    cluster.run(3000);
    cluster.decide(0, "SETNX other 1");
    for line in ["SET lock tokyo NX PX 1900", "QUIPU.HOME lock AUTO"] {
        assert_eq!(cluster.sites[1].call(line), Reply::Status("OK".into()));
    }
    cluster.run(200);
    cluster.isolated.push(0);
    (1..3).for_each(|at| cluster.step(at, Input::Unlinked("paris".into())));
    let request = cluster.ask(2, task("SET lock oslo NX"));
    cluster.run(1600);
    assert_eq!((cluster.leaders().len(), cluster.reply(request)), (1, None));
    cluster.run(2000);
    assert_eq!(cluster.reply(request), Some(Reply::Status("OK".into())));
}

#[test]
fn the_first_leader_continues_its_clock_as_a_fixed_home_also_after_a_restart() {
    let mut cluster = Cluster::with_slow_tokyo();
    cluster.decide(0, "QUIPU.HOME * tokyo");
    cluster.sites[1].call("QUIPU.HOME * oslo");
    cluster.run(3000);
    for line in ["SET lock oslo NX PX 1500", "QUIPU.HOME * AUTO"] {
        assert_eq!(cluster.sites[2].call(line), Reply::Status("OK".into()));
    }
    // A start restores the clock lag only at a home.
    assert!(!cluster.sites[2].store.restore_lag());
    cluster.run(500);
    assert_eq!(cluster.decide(0, "SET lock paris NX"), Some(Reply::Null));
}

#[test]
fn the_time_of_a_witness_runs_without_clock_readings() {
    let mut witness = TestSite::open(
        store("oslo", 1),
        Settings {
            role: Role::Witness,
            ..Settings::new("oslo")
        },
        1,
    );
    for millis in [1_000_000, 1_000_500] {
        witness.set_time(Now {
            wall: WallTime(millis),
            monotonic: MonotonicTime(millis),
        });
        assert_eq!(
            (witness.store.now(), witness.is_clock_unverified()),
            (millis, false)
        );
    }
}
