//! Replicas on a faulty network and faulty disks, checked against an exact count.
//!
//! Each update adds its own power of four to a count, records its number in a grow-only set, and replaces the numbers in an
//! observed-remove set by its own. So a count shows exactly which updates it has, and one that counts twice sets an odd bit.
//! Each state that a reader sees must have whole updates, and all that their writers had seen.
//!
//! No lock is held during a request, so the network runs other steps in the middle of an exchange. Disks crash, fill up and
//! are restored. Requests time out and are repeated. Replicas leave, and some have messages of format 2.

mod clocks;
mod handover;
mod old_peers;
mod refusals;

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::time::Duration;

use fastrand::Rng;
use quipu_crdt::{GSet, NodeName, OrSetState, Overflow, PnCounterMap, ReplicaId};

use crate::dataset::Dataset;
use crate::error::{CallError, Error};
use crate::exchange::Purpose;
use crate::limits::{FORMAT, Limits};
use crate::memory_disk::MemoryDisk;
use crate::replica::Replica;

const NODES: usize = 3;
const STEPS: usize = 150;
const KEYS: u32 = 12;

type Counted = (PnCounterMap<u32>, GSet<u32>, OrSetState<u32>);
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
    /// For each update, those that its writer had seen.
    pasts: Vec<Updates>,
    /// The newest format of node 1.
    format: u8,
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
            senders: pick([1, 2, 32]),
            pause: Duration::ZERO,
            ..Limits::default()
        };
        let format = if pick([0, 1, 1]) == 0 { 2 } else { FORMAT };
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
            pasts: Vec::new(),
            format,
            undone: Updates::new(),
            open_exchanges: 0,
        }
    }

    /// A simulation of the newest format whose messages have one part, for scenarios that make their own faults.
    fn calm(seed: u64) -> Self {
        let mut simulation = Self::new(seed);
        simulation.format = FORMAT;
        simulation.limits = Limits {
            compaction_bytes: 2000,
            pause: Duration::ZERO,
            ..Limits::default()
        };
        simulation
    }

    fn step(&mut self) {
        let node = self.rng.usize(..NODES);
        let Some(replica) = self.running(node) else {
            return;
        };

        match self.rng.u8(..100) {
            0..30 => {
                let fails_halfway = self.rng.u8(..10) == 0;
                self.update(node, &replica, fails_halfway);
            }
            30..59 => self.exchange(node, &replica),
            59..65 => self.replace(node, &replica),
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

        // Two nodes have one name, as the copies of a container do.
        let id = ReplicaId::new(NodeName::new(["n", "n", "m"][node]), self.rng.u64(..));
        let limits = Limits {
            format: if node == 1 { self.format } else { FORMAT },
            ..self.limits
        };
        let disk = self.nodes[node].disk.clone();
        let has_log = disk.files().log.is_some();
        match Replica::on_disk(Box::new(disk), id, self.dataset.clone(), limits) {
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

    fn update(&mut self, node: usize, replica: &Replica<Counted>, fails_halfway: bool) {
        let number = u32::try_from(self.pasts.len()).unwrap();
        self.pasts
            .push(self.checked_updates(replica).unwrap_or_default());

        let result = replica.update(|(counts, numbers, newest), me| {
            counts.add(me, number % KEYS, 1 << (2 * (number / KEYS)))?;
            newest.clear(me);
            newest.add(me, number)?;
            numbers.add(number);
            if fails_halfway { Err(Overflow) } else { Ok(()) }
        });
        match result {
            Ok(()) => {
                self.nodes[node].promised.insert(number);
                self.nodes[node].id = Some(replica.id());
            }
            Err(CallError::Closure(Overflow) | CallError::Replica(Error::Left)) => {
                self.undone.insert(number);
            }
            Err(CallError::Replica(Error::Io { cause, .. }))
                if cause.kind() == ErrorKind::StorageFull =>
            {
                assert!(self.nodes[node].disk.files().capacity.is_some());
                self.undone.insert(number);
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
        let ours = self.checked_updates(replica).unwrap();
        let theirs = self.checked_updates(&other).unwrap();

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
                self.checked_updates(&last_peer)
                    .is_none_or(|now| now.is_superset(&ours)),
                "not sent"
            );
            if last_peer.id() == other.id() {
                assert!(
                    self.checked_updates(replica).unwrap().is_superset(&theirs),
                    "not received"
                );
            }
        }
    }

    /// Lets a replica leave through a faulty network. It then starts again, with or without its directory.
    fn replace(&mut self, node: usize, replica: &Replica<Counted>) {
        self.nodes[node].id = None;
        let ours = self.checked_updates(replica).unwrap();

        self.open_exchanges += 1;
        for _ in 0..3 {
            let peer = (node + self.rng.usize(1..NODES)) % NODES;
            let mut heir = None;
            let send = |request: &[u8]| {
                self.delay()?;
                let heir = heir.insert(self.running(peer).ok_or(())?);
                self.deliver(request, peer, heir)
            };
            if replica.leave(&peer.to_string(), send).is_ok() {
                let theirs = heir.and_then(|heir| self.checked_updates(&heir));
                assert!(
                    theirs.is_none_or(|theirs| theirs.is_superset(&ours)),
                    "not sent"
                );
                break;
            }
        }
        self.open_exchanges -= 1;

        self.observe(node);
        self.kill(node);
        if self.rng.bool() {
            self.back_up(node);
            self.restore(node, Backup::default());
        }
        if let Some(new) = self.running(node).filter(|_| self.rng.bool()) {
            self.exchange(node, &new);
        }
    }

    /// Runs an exchange without faults of the network.
    fn call(&mut self, node: usize, peer: usize, purpose: Purpose) -> Result<(), CallError<Error>> {
        let (replica, other) = (self.running(node).unwrap(), self.running(peer).unwrap());
        let send = |request: &[u8]| {
            self.packets.push(request.to_vec());
            other.answer(request)
        };
        match purpose {
            Purpose::Sync => replica.sync_with(&peer.to_string(), send),
            Purpose::Leave => {
                self.nodes[node].id = None;
                replica.leave(&peer.to_string(), send)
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
        while self.open_exchanges < 3
            && self.pasts.len() < 20 * KEYS as usize
            && self.rng.u8(..24) == 0
        {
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

        let updates = self
            .checked_updates(replica)
            .expect("only a crash stops a replica");
        assert!(
            updates.is_superset(&self.nodes[node].promised),
            "an update is lost"
        );
        assert!(updates.is_disjoint(&self.undone), "a failed update counts");
        self.nodes[node].promised = updates;
    }

    /// Ends all faults, and restarts the replicas that have left.
    fn end_faults(&mut self) -> [Replica<Counted>; NODES] {
        std::array::from_fn(|node| {
            self.observe(node);
            self.nodes[node].disk.files().crash = None;
            self.nodes[node].disk.files().capacity = None;
            let refuse = |_: &mut Counted, _| Err::<(), _>(());
            if let Err(CallError::Replica(Error::Left)) = self.running(node).unwrap().update(refuse)
            {
                self.kill(node);
            }
            self.running(node).unwrap()
        })
    }

    /// Ends all faults. Two rounds in which only one node calls must then bring every update everywhere.
    fn check_convergence(&mut self) {
        let replicas = self.end_faults();
        for (node, replica) in replicas.iter().enumerate() {
            self.update(node, replica, false);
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

    /// Returns the updates of a replica, and checks that they are whole and count once. Returns `None` if it has stopped.
    fn checked_updates(&self, replica: &Replica<Counted>) -> Option<Updates> {
        let check = |(counts, numbers, newest): &Counted| {
            let mut updates = Updates::new();
            for (key, count) in counts.iter() {
                for bit in (0..u64::BITS).filter(|bit| count & (1 << bit) != 0) {
                    assert!(
                        bit % 2 == 0,
                        "an update of key {key} counts twice: {count:b}"
                    );
                    updates.insert(bit / 2 * KEYS + key);
                }
            }
            assert!(numbers.iter().eq(&updates), "an update is split");

            // The past of a newest update includes that of all updates which it has replaced.
            let past = |number: &u32| &self.pasts[*number as usize];
            let replaced: Updates = newest.iter().flat_map(past).copied().collect();
            assert!(
                updates.is_superset(&replaced),
                "an update is ahead of its past"
            );
            assert!(
                updates.difference(&replaced).eq(newest.value()),
                "a removal is split from its update"
            );
            updates
        };
        replica.read(check).ok()
    }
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
        simulation.update(0, &replica, false);
        simulation.back_up(0);

        simulation.restore(0, simulation.backups[1].clone());
        simulation.restore(1, simulation.backups[2].clone());
        simulation.nodes[0].disk.files().crash = None;
        let replica = simulation.running(0).unwrap();
        simulation.update(0, &replica, false);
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
                simulation.update(0, &replica, false);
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
        (0..20).for_each(|_| simulation.update(0, &replica, false));
        let stored = simulation.checked_updates(&replica);

        simulation.kill(0);
        simulation.nodes[0].disk.files().capacity = Some(0);
        let replica = simulation.running(0).unwrap();
        simulation.update(0, &replica, false);
        assert_eq!(simulation.checked_updates(&replica), stored);

        simulation.nodes[0].disk.files().capacity = None;
        (0..5).for_each(|_| simulation.update(0, &replica, false));
        assert_ne!(simulation.checked_updates(&replica), stored);
        simulation.check_convergence();
    }
}
