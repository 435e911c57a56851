//! Replicas on a faulty network and faulty disks, checked against an exact count.
//!
//! Each update adds its own power of two to a count, and records its number in a grow-only set. The set does not depend
//! on replica IDs, so it says exactly what the counts must be. No lock is held during a request, so the network runs
//! other steps in the middle of an exchange.

use std::collections::BTreeSet;

use fastrand::Rng;
use quipu_crdt::{GSet, NodeName, Overflow, PnCounterMap, ReplicaId};

use crate::error::{CallError, Error};
use crate::limits::Limits;
use crate::memory_disk::MemoryDisk;
use crate::replica::Replica;

const NODES: usize = 3;
const STEPS: usize = 150;
const UPDATES_PER_KEY: u32 = 32;

type Counted = (PnCounterMap<u32>, GSet<u32>);
type Updates = BTreeSet<u32>;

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
}

#[derive(Clone, Default)]
struct Backup {
    log: Option<Vec<u8>>,
    promised: Updates,
}

struct Simulation {
    rng: Rng,
    limits: Limits,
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
            recent_bytes: pick([0, 400, 100_000]),
            compaction_bytes: pick([0, 500, 2000]),
            peers: pick([2, 100, 100]),
        };
        Self {
            rng,
            limits,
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
            65..75 => drop(replica.answer(&self.old_packet())),
            75..81 => self.back_up(node),
            81..86 => {
                let mut files = self.nodes[node].disk.files();
                files.crash = Some((files.writes + self.rng.usize(1..5), self.rng.u64(..)));
            }
            86..92 => self.kill(node),
            92..94 => {
                // A reboot.
                self.kill(node);
                self.nodes[node].disk.files().claim = None;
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
        let Node { disk, replica, .. } = &mut self.nodes[node];
        if replica.is_none() {
            // All nodes have one name, as the copies of a container do.
            let id = ReplicaId::new(NodeName::new("n"), self.rng.u64(..));
            match Replica::on_disk(Box::new(disk.clone()), id, self.limits) {
                Ok(opened) => *replica = Some(opened),
                Err(error) => assert!(matches!(error, Error::Io { .. }), "{error}"),
            }
        }
        replica.clone()
    }

    /// Takes the files away from the replica, which may still be in the middle of an exchange.
    fn kill(&mut self, node: usize) {
        let node = &mut self.nodes[node];
        let files = std::mem::take(&mut *node.disk.files());
        node.disk = MemoryDisk::default();
        *node.disk.files() = files;
        node.replica = None;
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
        self.nodes[node].promised = backup.promised;
    }

    fn update(&mut self, node: usize, replica: &Replica<Counted>) {
        let number = self.updates;
        self.updates += 1;
        let fails_halfway = self.rng.u8(..10) == 0;

        let result = replica.update(|(counts, numbers), me| {
            counts.add(
                me,
                number / UPDATES_PER_KEY,
                1 << (number % UPDATES_PER_KEY),
            )?;
            if fails_halfway {
                return Err(Overflow);
            }
            numbers.add(number);
            Ok(())
        });
        match result {
            Ok(()) => self.nodes[node].promised.extend([number]),
            Err(CallError::Closure(Overflow)) => self.undone.extend([number]),
            Err(CallError::Replica(error)) => assert!(matches!(error, Error::Io { .. }), "{error}"),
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
        let result = replica.sync_with(&name.to_string(), |request| {
            self.delay()?;
            last_peer = self.running(peer).ok_or(())?;
            self.deliver(request, peer, &last_peer)
        });
        self.open_exchanges -= 1;

        if result.is_ok() {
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
        if self.rng.u8(..10) == 0 {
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
        while self.open_exchanges < 3 && self.rng.u8(..12) == 0 {
            self.step();
        }
        if self.rng.u8(..20) == 0 {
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
        let Some(updates) = checked_updates(replica) else {
            self.kill(node);
            self.back_up(node);
            return;
        };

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
            self.nodes[node].disk.files().crash = None;
            self.running(node).unwrap()
        });
        for peer in (1..NODES).chain(1..NODES) {
            replicas[0]
                .sync_with(&peer.to_string(), |request| replicas[peer].answer(request))
                .unwrap();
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
        let mut counted = Updates::new();
        for (key, count) in counts.iter() {
            let bits = (0..u64::BITS).filter(|bit| count & (1 << bit) != 0);
            counted.extend(bits.map(|bit| key * UPDATES_PER_KEY + bit));
        }
        assert!(
            counted.iter().eq(numbers),
            "counted {counted:?} of {numbers:?}"
        );
        counted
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
    seeds(40).for_each(run);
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
                files.writes + simulation.rng.usize(1..=2),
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
