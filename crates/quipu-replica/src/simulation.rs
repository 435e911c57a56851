//! Replicas on a faulty network and faulty disks, checked against an exact count.
//!
//! Each update adds its own power of four to a count, and records its number in a grow-only set. So a count shows exactly
//! which updates it has, and one that counts twice sets an odd bit. No lock is held during a request, so the network runs
//! other steps in the middle of an exchange.
//!
//! Disks crash, fill up and are restored. Requests time out and are repeated.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::Duration;

use fastrand::Rng;
use quipu_crdt::{GSet, NodeName, Overflow, PnCounterMap, ReplicaId};

use crate::dataset::Dataset;
use crate::error::{CallError, Error};
use crate::limits::Limits;
use crate::memory_disk::MemoryDisk;
use crate::replica::Replica;

const NODES: usize = 3;
const STEPS: usize = 150;
const KEYS: u32 = 12;

type Counted = (PnCounterMap<u32>, GSet<u32>);
type Updates = BTreeSet<(u32, Field)>;

/// The two halves of an update. A catch-up in pieces delivers them separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Field {
    Count,
    Set,
}

fn halves(number: u32) -> [(u32, Field); 2] {
    [(number, Field::Count), (number, Field::Set)]
}

/// Returns and prints the seeds of a random test: 20 times as many with `QUIPU_EXHAUSTIVE=1`.
pub(crate) fn seeds(quick: u64) -> impl Iterator<Item = u64> {
    let is_exhaustive = std::env::var("QUIPU_EXHAUSTIVE").is_ok_and(|value| value == "1");
    let count = if is_exhaustive { 20 * quick } else { quick };
    (0..count).inspect(|seed| println!("seed {seed}"))
}

#[derive(Default)]
struct Node {
    disk: MemoryDisk,
    replica: Option<Replica<Counted>>,
    /// The updates that this node has acknowledged or shown, and that its disk must therefore have.
    promised: Updates,
    /// The ID under which the node has written, unless it has lost its log or its claim since.
    id: Option<ReplicaId>,
}

#[derive(Clone, Default)]
struct Backup {
    log: Option<Vec<u8>>,
    promised: Updates,
}

struct Simulation {
    rng: Rng,
    limits: Limits,
    dataset: Dataset,
    /// One in this many packets is lost or comes too late.
    timeout_odds: usize,
    nodes: [Node; NODES],
    /// The first backup is that of a wiped disk.
    backups: Vec<Backup>,
    /// All requests and replies so far. Any of them may arrive again, anywhere.
    packets: Vec<Vec<u8>>,
    updates: u32,
    undone: Updates,
    open_exchanges: usize,
}

impl Simulation {
    fn new(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let mut pick = |sizes: [usize; 3]| sizes[rng.usize(..3)];
        let limits = Limits {
            part_bytes: pick([60, 200, 10_000]),
            piece_bytes: pick([1, 60, 100_000]),
            small_bytes: pick([0, 0, 200]),
            recent_bytes: pick([0, 400, 100_000]),
            compaction_bytes: pick([0, 500, 2000]),
            peers: pick([2, 100, 100]),
            pause: Duration::ZERO,
            ..Limits::default()
        };
        let timeout_odds = pick([6, 20, 100]);

        let dataset = Dataset {
            name: seed.is_multiple_of(2).then(|| "counts".into()),
            accepts_unnamed: None,
        };
        Self {
            rng,
            limits,
            dataset,
            timeout_odds,
            nodes: Default::default(),
            backups: vec![Backup::default()],
            packets: vec![Vec::new()],
            updates: 0,
            undone: Updates::new(),
            open_exchanges: 0,
        }
    }

    fn step(&mut self) {
        let node = self.rng.usize(..NODES);
        let Some(replica) = self.running(node) else {
            return;
        };

        match self.rng.u8(..100) {
            0..35 => self.update(node, &replica),
            35..65 => self.exchange(node, &replica),
            65..71 => drop(replica.answer(&self.old_packet())),
            71..73 => {
                let mut files = self.nodes[node].disk.files();
                let used = files.log.as_ref().map_or(0, Vec::len);
                files.capacity = Some(used + self.rng.usize(..300));
            }
            73..75 => self.nodes[node].disk.files().capacity = None,
            75..81 => self.back_up(node),
            81..86 => {
                let mut files = self.nodes[node].disk.files();
                files.crash = Some((files.writes + self.rng.usize(1..8), self.rng.u64(..)));
            }
            86..92 => self.kill(node),
            92..94 => {
                // A reboot.
                self.kill(node);
                self.nodes[node].disk.files().claim = None;
                self.nodes[node].id = None;
            }
            _ => {
                let backup = self.rng.choice(&self.backups).unwrap().clone();
                self.restore(node, backup);
            }
        }
        self.observe(node);
    }

    /// Returns the node's replica, which starts if necessary. Returns `None` if it crashes during the start.
    fn running(&mut self, node: usize) -> Option<Replica<Counted>> {
        if let Some(replica) = &self.nodes[node].replica {
            return Some(replica.clone());
        }

        // All nodes have one name, as the copies of a container do.
        let id = ReplicaId::new(NodeName::new("n"), self.rng.u64(..));
        let disk = self.nodes[node].disk.clone();
        let has_log = disk.files().log.is_some();
        match Replica::on_disk(Box::new(disk), id, self.dataset.clone(), self.limits) {
            Ok(replica) => {
                let node = &mut self.nodes[node];
                assert!(node.id.is_none_or(|id| id == replica.id()), "an ID is lost");
                node.replica = Some(replica.clone());
                Some(replica)
            }
            Err(error) => {
                assert!(!has_log && matches!(error, Error::Io { .. }), "{error}");
                self.kill(node);
                None
            }
        }
    }

    /// Takes the files away from the replica, which may still be in the middle of an exchange.
    fn kill(&mut self, node: usize) {
        let has_crashed = self.has_crashed(node);
        let node = &mut self.nodes[node];
        let mut files = std::mem::take(&mut *node.disk.files());
        if has_crashed {
            files.crash = None;
        }

        node.disk = MemoryDisk::default();
        *node.disk.files() = files;
        node.replica = None;
    }

    fn has_crashed(&self, node: usize) -> bool {
        let files = self.nodes[node].disk.files();
        files.crash.is_some_and(|(write, _)| write <= files.writes)
    }

    fn back_up(&mut self, node: usize) {
        let Node { disk, promised, .. } = &self.nodes[node];
        self.backups.push(Backup {
            log: disk.files().log.clone(),
            promised: promised.clone(),
        });
    }

    fn restore(&mut self, node: usize, backup: Backup) {
        self.kill(node);
        self.nodes[node].disk.files().log = backup.log;
        self.nodes[node].disk.files().capacity = None;
        self.nodes[node].promised = backup.promised;
        self.nodes[node].id = None;
    }

    fn update(&mut self, node: usize, replica: &Replica<Counted>) {
        let number = self.updates;
        self.updates += 1;
        let fails_halfway = self.rng.u8(..10) == 0;

        let result = replica.update(|(counts, numbers), me| {
            counts.add(me, number % KEYS, 1 << (2 * (number / KEYS)))?;
            if fails_halfway {
                return Err(Overflow);
            }
            numbers.add(number);
            Ok(())
        });
        match result {
            Ok(()) => {
                self.nodes[node].promised.extend(halves(number));
                self.nodes[node].id = Some(replica.id());
            }
            Err(CallError::Closure(Overflow)) => self.undone.extend(halves(number)),
            Err(CallError::Replica(Error::Io { cause, .. }))
                if cause.kind() == ErrorKind::StorageFull =>
            {
                assert!(self.nodes[node].disk.files().capacity.is_some());
                self.undone.extend(halves(number));
            }
            Err(CallError::Replica(error)) => assert!(self.has_crashed(node), "{error}"),
        }
    }

    fn exchange(&mut self, node: usize, replica: &Replica<Counted>) {
        let peer = self.rng.usize(..NODES);
        let name = if self.rng.u8(..10) == 0 { node } else { peer };
        let Some(other) = self.running(peer) else {
            return;
        };
        let ours = checked_updates(replica).unwrap();
        let theirs = checked_updates(&other).unwrap();

        // The peer may restart during the exchange. Its last session then has the changes.
        let mut last_peer = other.clone();
        self.open_exchanges += 1;
        let attempts = self.rng.usize(1..4);
        let mut send = |request: &[u8]| {
            self.delay()?;
            last_peer = self.running(peer).ok_or(())?;
            self.deliver(request, peer, &last_peer)
        };
        let has_succeeded =
            (0..attempts).any(|_| replica.sync_with(&name.to_string(), &mut send).is_ok());
        self.open_exchanges -= 1;

        if has_succeeded {
            assert!(
                checked_updates(&last_peer).is_none_or(|now| now.is_superset(&ours)),
                "not sent"
            );
            if last_peer.id() == other.id() {
                assert!(
                    checked_updates(replica).unwrap().is_superset(&theirs),
                    "not received"
                );
            }
        }
    }

    fn deliver(
        &mut self,
        request: &[u8],
        node: usize,
        replica: &Replica<Counted>,
    ) -> Result<Vec<u8>, ()> {
        // The transport repeats a request whose reply was late.
        while self.rng.usize(..self.timeout_odds) == 0 {
            drop(replica.answer(request));
        }
        let reply = replica.answer(request);
        self.observe(node);

        let reply = reply.map_err(drop)?;
        self.packets.extend([request.to_vec(), reply.clone()]);
        self.delay()?;
        Ok(if self.rng.u8(..40) == 0 {
            self.old_packet()
        } else {
            reply
        })
    }

    /// Lets other steps overtake a packet. Fails if the packet is lost.
    fn delay(&mut self) -> Result<(), ()> {
        while self.open_exchanges < 3 && self.updates < 20 * KEYS && self.rng.u8(..24) == 0 {
            self.step();
        }
        if self.rng.usize(..self.timeout_odds) == 0 {
            Err(())
        } else {
            Ok(())
        }
    }

    fn old_packet(&mut self) -> Vec<u8> {
        self.rng.choice(&self.packets).unwrap().clone()
    }

    /// Checks a running node against its promises, and kills one whose disk has crashed.
    fn observe(&mut self, node: usize) {
        let Some(replica) = &self.nodes[node].replica else {
            return;
        };
        if self.has_crashed(node) {
            self.kill(node);
            self.back_up(node);
            return;
        }

        let updates = checked_updates(replica).expect("only a crash stops a replica");
        let are_whole =
            |(number, _): &(u32, Field)| halves(*number).iter().all(|half| updates.contains(half));
        assert!(
            self.limits.piece_bytes < 1000 || updates.iter().all(are_whole),
            "an update is split without need"
        );
        assert!(
            updates.is_superset(&self.nodes[node].promised),
            "an update is lost"
        );
        assert!(updates.is_disjoint(&self.undone), "a failed update counts");
        self.nodes[node].promised = updates;
    }

    /// Ends all faults. Two rounds in which only one node calls must then bring every update everywhere.
    fn check_convergence(&mut self) {
        let replicas: [_; NODES] = std::array::from_fn(|node| {
            self.observe(node);
            self.nodes[node].disk.files().crash = None;
            self.nodes[node].disk.files().capacity = None;
            self.running(node).unwrap()
        });
        for (node, replica) in replicas.iter().enumerate() {
            self.update(node, replica);
        }

        for peer in (1..NODES).chain(1..NODES) {
            let send = |request: &[u8]| replicas[peer].answer(request);
            replicas[0].sync_with(&peer.to_string(), send).unwrap();
        }

        let expected = replicas[0].read(Counted::clone).unwrap();
        for node in 0..NODES {
            self.kill(node);
            assert_eq!(
                self.running(node).unwrap().read(Counted::clone).unwrap(),
                expected
            );
            self.observe(node);
        }
    }
}

/// Returns the updates of a replica, and checks that each counts once. Returns `None` if the replica has stopped.
fn checked_updates(replica: &Replica<Counted>) -> Option<Updates> {
    let check = |(counts, numbers): &Counted| {
        let mut updates: Updates = numbers.iter().map(|number| (*number, Field::Set)).collect();
        for (key, count) in counts.iter() {
            for bit in (0..u64::BITS).filter(|bit| count & (1 << bit) != 0) {
                assert!(
                    bit % 2 == 0,
                    "an update of key {key} counts twice: {count:b}"
                );
                updates.insert((bit / 2 * KEYS + key, Field::Count));
            }
        }
        updates
    };
    replica.read(check).ok()
}

fn run(seed: u64) {
    let mut simulation = Simulation::new(seed);
    for _ in 0..STEPS {
        simulation.step();
    }
    simulation.check_convergence();
}

#[test]
fn counts_stay_exact_in_a_few_runs() {
    seeds(4).take(4).for_each(run);
}

#[test]
#[ignore = "slow: many simulated runs"]
fn counts_stay_exact() {
    seeds(120).for_each(run);
}

/// The unacknowledged update lives on in a copy, while the original directory goes back to the moment before it.
#[test]
fn a_copy_after_a_crash_never_shares_an_id_with_a_restored_original() {
    for seed in seeds(40) {
        let mut simulation = Simulation::new(seed);
        let replica = simulation.running(0).unwrap();
        simulation.back_up(0);
        {
            let mut files = simulation.nodes[0].disk.files();
            files.crash = Some((
                files.writes + simulation.rng.usize(1..=4),
                simulation.rng.u64(..),
            ));
        }
        simulation.update(0, &replica);
        simulation.back_up(0);

        simulation.restore(0, simulation.backups[1].clone());
        simulation.restore(1, simulation.backups[2].clone());
        simulation.nodes[0].disk.files().crash = None;
        let replica = simulation.running(0).unwrap();
        simulation.update(0, &replica);
        simulation.check_convergence();
    }
}

/// A write fails after any number of steps, and so does each of the next starts. The ID always stays.
#[test]
fn repeated_crashes_keep_the_id() {
    for seed in seeds(10) {
        let mut simulation = Simulation::new(seed);
        for _ in 0..12 {
            let (write, sectors) = (simulation.rng.usize(1..16), simulation.rng.u64(..));
            let mut files = simulation.nodes[0].disk.files();
            files.crash = Some((files.writes + write, sectors));
            drop(files);

            while let Some(replica) = simulation.running(0).filter(|_| !simulation.has_crashed(0)) {
                simulation.update(0, &replica);
            }
            simulation.kill(0);
        }
        simulation.check_convergence();
    }
}

#[test]
fn a_full_disk_refuses_only_the_writes_that_do_not_fit() {
    for seed in seeds(10) {
        let mut simulation = Simulation::new(seed);
        let replica = simulation.running(0).unwrap();
        (0..20).for_each(|_| simulation.update(0, &replica));
        let stored = checked_updates(&replica);

        simulation.kill(0);
        simulation.nodes[0].disk.files().capacity = Some(0);
        let replica = simulation.running(0).unwrap();
        simulation.update(0, &replica);
        assert_eq!(checked_updates(&replica), stored);

        simulation.nodes[0].disk.files().capacity = None;
        (0..5).for_each(|_| simulation.update(0, &replica));
        assert_ne!(checked_updates(&replica), stored);
        simulation.check_convergence();
    }
}
