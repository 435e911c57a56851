//! The rules of the bootstrap one by one, and a search over orders of starting and faults.
//!
//! A site's *list* is its configured peer addresses, and its *volume* is its data directory.

use quipu_crdt::ReplicaId;

use super::{BETWEEN_ROUNDS, Bootstrap, HANDSHAKE_PAUSE};
use crate::protocol::MonotonicTime;
use crate::testing::{TestSite, store};
use crate::{Hello, Input, Settings};

const NAMES: [&str; 3] = ["a", "b", "c"];
const STEP: u64 = 250;

fn settings(name: &str, peers: &[&str]) -> Settings {
    Settings {
        cluster: None,
        peers: peers.iter().map(ToString::to_string).collect(),
        ..Settings::new(name)
    }
}

fn new_site(name: &str, peers: &[&str]) -> TestSite {
    TestSite::open(store(name, 1), settings(name, peers), 7)
}

fn hello(name: &str, peers: &[&str]) -> Hello {
    new_site(name, peers).hello(0, Vec::new())
}

/// Lets a site receive the answers of a, b and c once at each time. Returns true if it has bootstrapped a cluster.
fn bootstraps(site: &mut TestSite, answers: &[Hello], times: &[u64]) -> bool {
    for time in times {
        let now = site.at(*time).now;
        NAMES
            .iter()
            .zip(answers)
            .for_each(|(address, answer)| site.on_answer(address, answer, now, now));
        site.step(Input::Tick);
    }
    !site.is_loading()
}

#[test]
fn a_site_that_lists_only_itself_waits_for_no_other() {
    let answers = [hello("a", &["a"])];
    let mut alone = new_site("a", &["a"]);
    // Every new data directory has this mark.
    alone.mark_behind();
    assert!(bootstraps(&mut alone, &answers, &[0, BETWEEN_ROUNDS]));

    alone.at(10_000).step(Input::Tick);
    assert!(alone.can_decide());
}

#[test]
fn the_site_at_the_lowest_address_creates_the_cluster_after_two_rounds() {
    let answers = NAMES.map(|name| hello(name, &["c", "a", "b", "a"]));
    let mut first = new_site("a", &NAMES);
    assert!(!bootstraps(&mut first, &answers, &[0, BETWEEN_ROUNDS - 1]));
    assert!(bootstraps(&mut first, &answers, &[BETWEEN_ROUNDS]));
    assert!(first.cluster() != 0 && first.members().contains_key("a"));
    first.at(10_000).step(Input::Tick);
    assert!(first.can_decide());
    assert_eq!(first.hello(0, Vec::new()).bootstrap, 0);
    assert!(!bootstraps(
        &mut new_site("b", &NAMES),
        &answers,
        &[0, 5000]
    ));
}

#[test]
fn every_address_must_answer_as_a_distinct_new_site_with_the_same_list() {
    let [a, b, c] = NAMES.map(|name| hello(name, &NAMES));
    let mut joining = new_site("c", &NAMES);
    joining.link_to("z", 5);
    let member = TestSite::new("c").hello(0, Vec::new());
    for last in [
        None,
        Some(b.clone()),
        Some(hello("c", &["b", "c"])),
        Some(joining.hello(0, Vec::new())),
        Some(member),
    ] {
        let answers: Vec<_> = [a.clone(), b.clone()].into_iter().chain(last).collect();
        assert!(!bootstraps(
            &mut new_site("a", &NAMES),
            &answers,
            &[0, 5000]
        ));
    }
    let mut site = new_site("a", &NAMES);
    let restarted = Hello {
        incarnation: store("c", 2).id(),
        ..c.clone()
    };
    assert!(!bootstraps(&mut site, &[a.clone(), b.clone(), c], &[0]));
    assert!(!bootstraps(
        &mut site,
        &[a.clone(), b.clone(), restarted.clone()],
        &[5000]
    ));
    assert!(bootstraps(&mut site, &[a, b, restarted], &[10_000]));
}

#[test]
fn a_hello_from_a_cluster_pauses_the_bootstrap() {
    let (answers, mut site) = (NAMES.map(|name| hello(name, &NAMES)), new_site("a", &NAMES));
    let now = site.now;
    site.on_hello(&TestSite::new("z").hello(0, Vec::new()), now);
    assert_eq!(site.hello(0, Vec::new()).bootstrap, 0);
    assert!(!bootstraps(&mut site, &answers, &[0, HANDSHAKE_PAUSE - 1]));
    assert!(bootstraps(&mut site, &answers, &[HANDSHAKE_PAUSE]));
}

#[test]
fn a_single_address_must_be_the_announced_one() {
    assert!(bootstraps(
        &mut new_site("a", &["a"]),
        &[hello("a", &["a"])],
        &[0, 5000]
    ));
    assert!(!bootstraps(
        &mut new_site("pod", &["a"]),
        &[hello("pod", &["a"])],
        &[0, 5000]
    ));
}

#[test]
fn the_peer_checksum_is_encoded_after_the_fields_of_earlier_releases() {
    let hello = hello("a", &NAMES);
    let bytes = hello.encode();
    assert_eq!(Hello::decode(&bytes), Ok(hello.clone()));
    assert_eq!(
        Hello::decode(&bytes[..bytes.len() - 4]),
        Ok(Hello {
            bootstrap: 0,
            ..hello
        })
    );
}

/// A running site, reduced to what the bootstrap depends on.
struct Process {
    incarnation: ReplicaId,
    bootstrap: Bootstrap,
    /// The cluster whose snapshot is on its way, and the time of its arrival.
    snapshot: Option<(u64, u64)>,
}

/// A hello or its answer in flight.
struct Dial {
    from: usize,
    asker: ReplicaId,
    to: usize,
    asked: u64,
    arrives: u64,
    answer: Option<Hello>,
}

/// Three sites with one list.
struct World {
    random: fastrand::Rng,
    now: u64,
    /// The cluster in each site's volume, or 0.
    volumes: [u64; 3],
    processes: [Option<Process>; 3],
    dials: Vec<Dial>,
    clusters_created: u64,
    blank: Hello,
}

impl World {
    fn new(seed: u64) -> Self {
        let (random, blank) = (fastrand::Rng::with_seed(seed), hello("a", &NAMES));
        Self {
            random,
            now: 0,
            volumes: [0; 3],
            processes: [None, None, None],
            dials: Vec::new(),
            clusters_created: 0,
            blank,
        }
    }

    fn start(&mut self, at: usize) {
        let incarnation = ReplicaId::new(NAMES[at].into(), self.random.u64(..));
        let bootstrap = Bootstrap::new(&settings(NAMES[at], &NAMES), self.volumes[at] == 0);
        self.processes[at].get_or_insert(Process {
            incarnation,
            bootstrap,
            snapshot: None,
        });
    }

    /// Sometimes starts a site or kills it, with or without its volume. Most calls do nothing.
    fn inject_fault(&mut self) {
        let at = self.random.usize(..3);
        match self.random.u8(..60) {
            0..12 => self.start(at),
            12 => self.processes[at] = None,
            13..16 => (self.processes[at], self.volumes[at]) = (None, 0),
            _ => {}
        }
    }

    /// Advances the time. Messages take up to `delay`, and one in four is lost.
    fn step(&mut self, delay: u64) {
        self.now += STEP;
        for dial in std::mem::take(&mut self.dials) {
            if dial.arrives > self.now {
                self.dials.push(dial);
            } else if self.random.u8(..4) > 0 {
                self.deliver(&dial, delay);
            }
        }
        for from in 0..3 {
            self.tick(from, delay);
        }
    }

    /// Answers a hello, or passes an answer to the site that asked. The result serves only for early returns.
    fn deliver(&mut self, dial: &Dial, delay: u64) -> Option<()> {
        let later = self.now + self.random.u64(..=delay);
        let Some(answer) = &dial.answer else {
            let (process, cluster) = (self.processes[dial.to].as_ref()?, self.volumes[dial.to]);
            let bootstrap = if cluster == 0 && process.snapshot.is_none() {
                process.bootstrap.offered_checksum()
            } else {
                0
            };
            let answer = Hello {
                incarnation: process.incarnation,
                cluster,
                bootstrap,
                ..self.blank.clone()
            };
            self.dials.push(Dial {
                arrives: later,
                answer: Some(answer),
                ..*dial
            });
            return None;
        };
        let process = self.processes[dial.from]
            .as_mut()
            .filter(|process| process.incarnation == dial.asker)?;
        process.bootstrap.on_hello(answer, MonotonicTime(self.now));
        process.bootstrap.on_answer(
            NAMES[dial.to],
            answer,
            MonotonicTime(dial.asked),
            MonotonicTime(self.now),
        );
        // A link begins only if the other end is still there. Its snapshot can then outlive it.
        let is_there = self.processes[dial.to].as_ref()?.incarnation == answer.incarnation;
        if is_there && answer.cluster != 0 && self.volumes[dial.from] == 0 {
            self.processes[dial.from]
                .as_mut()?
                .snapshot
                .get_or_insert((answer.cluster, later + 2 * delay));
        }
        Some(())
    }

    /// Lets a running site without a cluster load its snapshot or create a cluster, and then dial a random site. Panics
    /// if it creates a cluster while another one exists.
    fn tick(&mut self, from: usize, delay: u64) {
        let joining = self
            .processes
            .iter()
            .flatten()
            .filter_map(|process| process.snapshot);
        let exists = self.volumes != [0; 3] || joining.count() > 0;
        let Some(process) = self.processes[from]
            .as_mut()
            .filter(|_| self.volumes[from] == 0)
        else {
            return;
        };
        if let Some((cluster, _)) = process
            .snapshot
            .take_if(|(_, arrives)| *arrives <= self.now)
        {
            self.volumes[from] = cluster;
        } else if process.snapshot.is_none()
            && process
                .bootstrap
                .tick(process.incarnation, MonotonicTime(self.now))
        {
            assert!(
                !exists,
                "a second cluster with seed {}",
                self.random.get_seed()
            );
            self.clusters_created += 1;
            self.volumes[from] = self.clusters_created;
        }
        let (to, arrives) = (self.random.usize(..3), self.now + self.random.u64(..=delay));
        self.dials.push(Dial {
            from,
            asker: process.incarnation,
            to,
            asked: self.now,
            arrives,
            answer: None,
        });
    }

    /// Starts all sites, and checks that they end in one cluster.
    fn converge(&mut self) {
        (0..3).for_each(|at| self.start(at));
        let has_converged = (0..1000).any(|_| {
            self.step(0);
            self.volumes[0] != 0 && self.volumes == [self.volumes[0]; 3]
        });
        assert!(has_converged, "{:?}", self.volumes);
    }
}

#[test]
fn every_order_of_starting_forms_one_cluster() {
    for order in [
        [0, 1, 2],
        [0, 2, 1],
        [1, 0, 2],
        [1, 2, 0],
        [2, 0, 1],
        [2, 1, 0],
    ] {
        for pause in [0, 1, 10, 100] {
            let mut world = World::new(pause);
            for at in order {
                assert_eq!(world.clusters_created, 0);
                world.start(at);
                (0..pause).for_each(|_| world.step(500));
            }
            world.converge();
            assert_eq!(world.clusters_created, 1);
        }
    }
}

#[test]
#[ignore = "slow: many seeds"]
fn no_fault_creates_a_cluster_while_another_one_exists() {
    let mut recreated = 0;
    for seed in 0..300 {
        let mut world = World::new(seed);
        for _ in 0..600 {
            world.inject_fault();
            world.step(seed % 4 * 700);
        }
        world.converge();
        recreated += u32::from(world.clusters_created > 1);
    }
    assert!(recreated > 20, "only {recreated} runs lost all volumes");
}
