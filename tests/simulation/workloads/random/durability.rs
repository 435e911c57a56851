//! The promises that replies make, and the faults that exceed them.
//!
//! | the client has | its write survives |
//! |---|---|
//! | a reply | a kill |
//! | a reply with `--fsync always`, or one to `WAITAOF` | also a power cut |
//! | a reply with `--fsync log`, or one to `WAIT` | also the loss of its site's directory |
//!
//! With `--fsync always` or `log`, the reply to a read makes the same promise for all that it has shown.

use std::collections::BTreeSet;

use quipu_crdt::ReplicaId;
use quipu_site::{Barrier, Disk as _, Durability, Role, WalOffset};
use quipu_store::Version;

use super::Cause;
use super::history::{Change, History, Operation};
use crate::cluster::Cluster;
use crate::profile::Profile;
use crate::scenarios::{SCRIPTED, play};

/// The key of the operations whose content another workload checks.
const EVENTS: &str = "xevents";

const BARRIERS: [Barrier; 3] = [
    Barrier::Replicated { sites: 1 },
    Barrier::Synced {
        here: true,
        sites: 0,
    },
    Barrier::Synced {
        here: false,
        sites: 1,
    },
];

/// A client that waits until a batch of its commands has passed a barrier.
pub(super) struct OpenBarrier {
    at: usize,
    barrier: Barrier,
    position: WalOffset,
    incarnation: ReplicaId,
    batch: u64,
    /// True once the client has the replies to the batch. On its connection, they come before that of the barrier.
    has_replies: bool,
}

impl History {
    /// Returns true if a client waits for a barrier at a site.
    pub(crate) fn has_barrier(&self, at: usize) -> bool {
        self.barriers.iter().any(|open| open.at == at)
    }

    /// Returns the numbers of the [events](Cluster::record_event) that a site has.
    pub(crate) fn known_events(
        &self,
        version: &Version,
        incarnation: ReplicaId,
    ) -> BTreeSet<usize> {
        let known = self.known_operations(EVENTS, version, incarnation);
        known.iter().filter_map(|(_, op)| op.value()).collect()
    }

    fn operations_of(&mut self, incarnation: ReplicaId) -> impl Iterator<Item = &mut Operation> {
        let all = self.operations.iter_mut();
        all.filter(move |op| op.incarnation == incarnation)
    }
}

impl Cluster {
    /// Records a command of another workload, so that its frame and its promise are tracked.
    pub(crate) fn record_event(&mut self, at: usize, number: usize, seen: Version) {
        self.record(at, EVENTS.to_owned(), Change::Value(number), seen);
    }

    /// Records that a client has the result of an event that a fixed home has decided. That promises as much as a reply
    /// of the home itself. If the home has crashed since, its disk may never have had the event.
    pub(crate) fn promise_decision(&mut self, number: usize) {
        for at in self.running() {
            let is_event = |op: &Operation| op.key == EVENTS && op.value() == Some(number);
            self.promise(self.machines[at].incarnation(), is_event);
        }
    }

    /// Ends a batch of commands at a site, and replies to its client. Some clients then wait for a barrier.
    pub(crate) fn acknowledge_operations(&mut self, at: usize) {
        let waits = self.has_barriers() && self.rng.u8(..4) == 0;
        let barrier = waits.then(|| self.draw(&BARRIERS));
        self.end_batch(at, barrier);
    }

    /// Lets a client read all that the site's own clients have written.
    pub(crate) fn read_all(&mut self, at: usize) {
        let incarnation = self.machines[at].incarnation();
        let batches = self.history.batches;

        self.reply_to_read(at, "KEYS *", move |cluster| {
            let host = cluster.host(at);
            // Reads go on while the WAL is stuck, and then promise nothing.
            let is_stuck = host.wal().has_error() || host.lacks_shared_log();
            if cluster.timing.durability != Durability::Written && !is_stuck {
                cluster.trace(|| format!("s{at} shows the batches before {batches}"));
                cluster.promise(incarnation, |op| op.batch < batches);
            }
        });
    }

    /// Ends the barriers of a site whose condition holds.
    pub(crate) fn pass_barriers(&mut self, at: usize) {
        let host = self.machines[at].host.as_ref().expect("the site runs");
        let is_passed = |open: &mut OpenBarrier| {
            open.at == at && open.has_replies && host.has_passed(open.barrier, open.position)
        };
        let passed: Vec<_> = self.history.barriers.extract_if(.., is_passed).collect();

        for open in passed {
            self.trace(|| format!("batch {} has passed {:?}", open.batch, open.barrier));
            self.count_event("barriers");
            let operations = self.history.operations_of(open.incarnation);
            for op in operations.filter(|op| op.batch == open.batch) {
                op.must_survive = true;
                match open.barrier {
                    Barrier::Replicated { .. } => op.is_replicated = true,
                    Barrier::Synced { .. } => op.is_synced = true,
                }
            }
        }
    }

    /// Forgets the barriers and the uncommitted operations of a process that has ended.
    pub(crate) fn drop_uncommitted(&mut self, at: usize, incarnation: ReplicaId) {
        self.history.barriers.retain(|open| open.at != at);

        let is_lost = |op: &mut Operation| op.incarnation == incarnation && op.frame.is_none();
        let lost: Vec<_> = self.history.operations.extract_if(.., is_lost).collect();
        if let Some(op) = lost.iter().find(|op| op.must_survive) {
            self.fail(format!("s{at} has acknowledged {op:?} before its commit"));
        }
    }

    /// Before a crash: lets the writes be lost that it puts at risk, unless a reply has promised that they are on disk.
    pub(crate) fn excuse_unsynced_writes(&mut self, at: usize, loses_power: bool) {
        let machine = &self.machines[at];
        let host = machine.host.as_ref().expect("the site runs");
        let frames = host.wal().frames_at_risk(loses_power);

        let mut lost_batches = Vec::new();
        for frame in frames {
            let operations = self.history.operations_of(frame.incarnation);
            for op in operations.filter(|op| op.frame == Some(frame.last)) {
                if frame.incarnation.node == machine.name {
                    op.must_survive &= op.is_synced;
                } else if loses_power {
                    // `WAIT` does not promise that the other site has synced its copy.
                    op.is_replicated = false;
                    lost_batches.push(op.batch);
                }
            }
        }

        // The confirmation of such a copy may still be in flight.
        self.history.barriers.retain(|open| {
            !(matches!(open.barrier, Barrier::Replicated { .. })
                && lost_batches.contains(&open.batch))
        });
    }

    /// After a site has lost its directory: lets the writes be lost that no other running site has, unless `WAIT` has
    /// promised that one has them.
    pub(crate) fn excuse_lost_directory(&mut self, at: usize) {
        if !self.profile.workload.has_history() {
            return;
        }

        let mut versions: Vec<Version> = Vec::new();
        for other in self.running() {
            self.sync(other);
            versions.push(self.site(other).inspect().version());
        }

        let name = self.machines[at].name;
        for op in &mut self.history.operations {
            // The promise of `WAIT` is good for one lost directory.
            let is_promised = std::mem::take(&mut op.is_replicated) && op.incarnation.node == name;
            op.must_survive &= is_promised || versions.iter().any(|version| op.is_in(version));
        }
        // A confirmation of the lost directory may still be in flight.
        self.history.barriers.clear();
    }

    /// Checks that a site has all operations that must survive.
    pub(crate) fn check_durability(&mut self, at: usize) -> Result<(), String> {
        let version = self.site(at).inspect().version();
        let mut operations = self.history.operations.iter();
        match operations.find(|op| op.must_survive && !op.is_in(&version)) {
            Some(lost) => Err(format!("s{at} lacks {lost:?}")),
            None => Ok(()),
        }
    }

    /// Returns true if barriers mean something: the sites have disks, and the links lose no request for an fsync.
    fn has_barriers(&self) -> bool {
        self.timing.durability != Durability::SharedLog && !self.profile.loses_messages
    }

    fn end_batch(&mut self, at: usize, barrier: Option<Barrier>) {
        let incarnation = self.machines[at].incarnation();
        let batch = self.history.batches;
        self.history.batches += 1;

        if let Some(barrier) = barrier {
            self.begin_barrier(at, batch, barrier);
        }
        self.reply_to_write(at, move |cluster| {
            cluster.trace(|| format!("s{at} acknowledges batch {batch}"));
            cluster.promise(incarnation, |op| op.batch == batch);

            let mut barriers = cluster.history.barriers.iter_mut();
            if let Some(open) = barriers.find(|open| open.batch == batch) {
                open.has_replies = true;
                cluster.pass_barriers(at);
            }
        });
    }

    fn begin_barrier(&mut self, at: usize, batch: u64, barrier: Barrier) {
        let wrote = self.finish_write(at).wrote();
        let position = self.call_host(at, Cause::Other, |host, cx| {
            host.begin_barrier(barrier, wrote, cx)
        });

        self.history.barriers.push(OpenBarrier {
            at,
            barrier,
            position,
            incarnation: self.machines[at].incarnation(),
            batch,
            has_replies: false,
        });
    }

    /// Records that a reply has promised some operations of an incarnation.
    fn promise(&mut self, incarnation: ReplicaId, is_promised: impl Fn(&Operation) -> bool) {
        let is_synced = self.timing.durability == Durability::Synced;
        let operations = self.history.operations_of(incarnation);
        for op in operations.filter(|op| is_promised(op)) {
            op.must_survive = true;
            op.is_synced |= is_synced;
        }
    }
}

const TWO_SITES: Profile = Profile {
    roles: &[Role::Voter; 2],
    ..SCRIPTED
};

#[test]
fn a_write_that_passed_wait_may_be_lost_with_its_directory_and_the_power_of_its_copy() {
    play(&TWO_SITES, |cluster| {
        (0..2).for_each(|at| cluster.sync(at));
        (0..10).for_each(|_| cluster.change_list_or_id_counter(1));
        cluster.commit(1);
        cluster.run(100)?;

        let received = cluster.site(0).inspect().version();
        for op in &mut cluster.history.operations {
            op.is_replicated = op.is_in(&received);
            op.must_survive = op.is_replicated;
        }

        cluster.crash(0, true, Some(500));
        cluster.crash(1, false, Some(500));
        cluster.machines[1].disk = cluster.empty_disk();
        cluster.excuse_lost_directory(1);
        cluster.run(1000)?;
        cluster.check_durability(0)
    });
}

/// Site 0 confirms its copy, but the stalled disk of site 1 holds back both replies: to the write, and to `WAIT`.
#[test]
fn wait_promises_nothing_before_the_reply_to_its_write() {
    play(&TWO_SITES, |cluster| {
        cluster.stall_disk(1)?;
        (0..10).for_each(|_| cluster.change_list_or_id_counter(1));
        cluster.end_batch(1, Some(Barrier::Replicated { sites: 1 }));
        cluster.run(300)?;

        cluster.crash(1, false, Some(500));
        cluster.crash(0, true, Some(500));
        cluster.machines[1].stalled_until = 0;
        cluster.run(1000)?;
        cluster.check_durability(0)
    });
}
