//! The faults of machines and networks, and the operator's actions. The *nemesis* injects them at random.
//!
//! - `directories.rs`: backups, copies and lost directories. `members.rs`: forgotten sites. `stop.rs`: clean stops.
//! - `releases.rs`: upgrades. `clocks.rs`: wrong clocks. `memory.rs`: full memory. `leave.rs`: sites that leave.
//! - `flaky_links.rs`: slow links that keep breaking.
//! - `traps.rs`: sequences of faults that a random search rarely finds.
//! - `outages.rs`: single faults, and how long clients wait after them.
//! - `sabotage.rs`: faults that the host cannot survive, as a test of the search.

pub(crate) mod clocks;
pub(crate) mod directories;
pub(crate) mod flaky_links;
mod leave;
mod members;
pub(crate) mod memory;
pub(crate) mod outages;
pub(crate) mod releases;
pub(crate) mod sabotage;
mod stop;
pub(crate) mod traps;

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_site::{Disk as _, ReclaimOptions, Role, Wal as _};
use quipu_store::{ELECTED, Version, Voter};

use crate::cluster::disk::Disk;
use crate::cluster::{Cluster, Event, Task};
use stop::Departing;

/// The number of sites up to which a cluster grows, without its read replica.
const MAX_SITES: usize = 5;

/// Something that happens to one site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    Kill,
    /// The machine loses any part of what was not synced, and closes no connection.
    PowerCut,
    /// All machines lose power.
    Blackout,
    /// The process is suspended for a while.
    Pause,
    /// The disk completes no sync for a while.
    Stall,
    /// No disk completes a sync for a while.
    StallAll,
    /// Half of the disk's syncs fail for a while.
    FailDisk,
    /// The disk is full for a while.
    FillDisk,
    /// The site frees its draft, and evicts keys with a TTL.
    Evict,
    /// The site's memory is full for a while, and it may evict nothing.
    FillMemory,
    /// The route to one other site is cut, in one direction or both.
    Cut,
    /// The site is cut off from all others.
    Isolate,
    /// The site is cut off from all others in one direction or both. The links may end at once.
    CutOff,
    /// The site and one other are cut off from the rest.
    Pair,
    /// The sites are partitioned into two halves.
    Split,
    /// All cuts end.
    Heal,
    /// One connection ends.
    Reset,
    /// The site's links are slow and keep breaking, until the next `Heal`.
    FlakyLinks,
    /// The site's frames are late, while its heartbeats and requests are not.
    Congest,
    /// The site's directory is copied, for a later `Restore`.
    Backup,
    /// The site starts from its backup.
    Restore,
    /// The site starts with an empty directory.
    Wipe,
    /// The site has no disk: it is killed, and starts with an empty directory. Only the shared log keeps its writes.
    KillDiskless,
    /// Bits of the site's WAL flip while it is down.
    Corrupt,
    /// A copy of the site's directory runs as another site, at first alone.
    Twin,
    /// A new site joins.
    Join,
    /// The site is killed, and another one forgets it. It returns later.
    Forget,
    /// The site forgets one that is down.
    ForgetAbsent,
    /// The next step in a long absence of the first site: it is cut off, it is forgotten, or it returns.
    Absence,
    /// The halves of the cluster are cut apart and forget each other, or meet again.
    Schism,
    /// The site's clock jumps.
    JumpClock,
    /// Some minutes pass, after which the sites may trim the shared log.
    SkipMinutes,
    /// The engine of the shared log loses its latest messages.
    RollBackEngine,
    /// The shared log reaches a size limit, which stays.
    FillEngine,
    /// The site restarts with a shared log in place of links, or the reverse.
    SwitchTransport,
    /// The site is upgraded, or downgraded.
    SwitchRelease,
    /// The operator stops the site cleanly.
    Stop,
    /// The site leaves for good, unless it refuses, and its directory is deleted.
    Depart,
    /// A new site joins, and this one leaves.
    Replace,
    /// The operator reclaims the lost units of stocks. With `Stocks`, no fault may hide a sale from all members.
    Reclaim,
    /// The operator moves one range of the site's server to another server.
    MoveRange,
    /// The operator moves all its ranges.
    Drain,
    /// The operator tells this server and another one at the same moment to give up all their ranges.
    DrainTwo,
    /// Requests for the layout fail, arrive late or lose their replies for a while.
    FailLayout,
    /// No announcement of ranges arrives for a while.
    LoseAnnouncements,
    /// The operator asks for another leader.
    HandOver,
    /// The operator switches all keys between a fixed and an elected home.
    Switch,
    /// The operator gives the strong keys their own home, fixed or elected, or removes it.
    SwitchPrefix,
}

#[derive(Default)]
pub(crate) struct Nemesis {
    is_active: bool,
    backups: BTreeMap<usize, Disk>,
    /// The ids of the directories that can no longer vote.
    pub(crate) lost: BTreeSet<u64>,
    /// The voter configurations that sites had when they went down. A returning site may still use one.
    offline_configurations: BTreeSet<Vec<Voter>>,
    /// The id of each machine's directory when it last went down.
    directories: BTreeMap<usize, u64>,
    /// The number of sites that have been forgotten.
    forgotten: usize,
    stops: BTreeMap<usize, Departing>,
    /// The machines whose site has left at some time.
    departed: BTreeSet<usize>,
    /// The versions of the sites that have left, when they deleted their WALs.
    deleted_wals: Vec<Version>,
    /// The incarnations of copied directories that ran under the name of the original. They are not members.
    pub(crate) twins: BTreeSet<ReplicaId>,
    /// A site that its operator must restart with an empty directory, as an error message advises.
    pub(crate) needs_reset: Option<usize>,
    /// True once a site has merged two snapshots.
    pub(crate) has_merged: bool,
}

impl Nemesis {
    pub(crate) const fn is_active(&self) -> bool {
        self.is_active
    }

    pub(crate) fn is_stopping(&self, at: usize) -> bool {
        self.stops.contains_key(&at)
    }

    pub(crate) const fn end(&mut self) {
        self.is_active = false;
    }
}

impl Cluster {
    /// Lets random faults happen from now on, unless they already do.
    pub(crate) fn begin_faults(&mut self) {
        if !std::mem::replace(&mut self.nemesis.is_active, true) && !self.profile.faults.is_empty()
        {
            self.schedule(300, Event::NextFault);
        }
    }

    /// Injects a random fault, and schedules the next one.
    pub(crate) fn next_fault(&mut self) {
        if self.nemesis.is_active {
            let pause = self.rng.u64(self.profile.pause.0..=self.profile.pause.1);
            self.schedule(pause, Event::NextFault);

            // Most faults hit the leader.
            let any = self.rng.usize(..self.machines.len());
            let at = match self.leader() {
                Some(leader) if self.rng.u8(..10) < 6 => leader,
                _ => any,
            };
            let fault = self.draw(self.profile.faults);
            self.inject_if_active(fault, at);
        }
    }

    /// May schedule a fault for a site that has just won an election, or voted in one.
    pub(crate) fn maybe_inject_after_vote(&mut self, at: usize, has_won: bool) {
        let (faults, chance) = self.profile.after_votes;
        if self.nemesis.is_active && self.rng.u8(..100) < chance {
            let fault = self.draw(faults);
            let longest = self.draw(&[1, 4 * self.timing.latency + self.timing.sync]);
            let delay = self.rng.u64(..=longest);
            if has_won || matches!(fault, Fault::Kill | Fault::PowerCut) {
                self.schedule(delay, Event::Inject(fault, at));
            }
        }
    }

    /// May crash a site that has just sent a reply. A reply that was sent too early is only wrong for a moment.
    pub(crate) fn maybe_crash_after_reply(&mut self, at: usize) {
        if self.nemesis.is_active
            && self.rng.u8(..100) < self.profile.after_replies
            && let Some(fault) = self.rng.choice(self.profile.faults)
            && matches!(fault, Fault::Kill | Fault::PowerCut | Fault::KillDiskless)
        {
            self.schedule(0, Event::Inject(*fault, at));
        }
    }

    /// May kill a site that has just received a snapshot, and delay the frames that it still needs.
    pub(crate) fn maybe_crash_after_snapshot(&mut self, at: usize) {
        if self.nemesis.is_active && self.profile.has_any(&[Fault::Corrupt]) && self.rng.bool() {
            let delay = self.rng.u64(..1000);
            self.schedule(delay, Event::Inject(Fault::Kill, at));
            for other in self.machines_where(|other| other != at) {
                self.delay(other, at, delay + 1);
            }
        }
    }

    /// Injects a fault, unless the faults have ended or the site is down or suspended.
    pub(crate) fn inject_if_active(&mut self, fault: Fault, at: usize) {
        if self.nemesis.is_active && self.is_awake(at) {
            self.trace(|| format!("FAULT {fault:?} at s{at}"));
            self.count_event("faults");
            self.inject(fault, at);
        }
    }

    /// Ends the process of a site, if it runs. It restarts after `downtime` milliseconds, or stays down for `None`.
    pub(crate) fn crash(&mut self, at: usize, loses_power: bool, downtime: Option<u64>) {
        let Some(site) = self.machines[at].site() else {
            return;
        };
        self.nemesis
            .offline_configurations
            .extend(site.election().map(|status| status.voters));
        self.nemesis
            .directories
            .insert(at, site.inspect().directories.own());

        self.nemesis.stops.remove(&at);
        self.machines[at].has_power = !loses_power;
        self.excuse_unsynced_writes(at, loses_power);
        self.end_process(at);

        if loses_power {
            self.machines[at].disk.set_seed(self.rng.u64(..));
            self.machines[at].disk.cut_power();
        }
        if let Some(downtime) = downtime {
            self.schedule(downtime, Event::Start(at));
        }
    }

    /// Begins a sync that never ends. Later frames do not even reach the operating system.
    pub(crate) fn stall_disk(&mut self, at: usize) -> Result<(), String> {
        self.machines[at].stalled_until = self.now + 1_000_000;
        // The scheduled end of an earlier sync would also end this one.
        self.run(self.timing.sync + 1)?;

        self.call_and_commit(at, "INCR other");
        self.host(at).wal_mut().request_sync();
        self.commit(at);
        self.run(10)?;

        let wal = self.host(at).wal();
        assert!(wal.synced() < wal.end(), "the disk of s{at} keeps working");
        Ok(())
    }

    /// Suspends the process of a site for some milliseconds.
    pub(crate) fn pause(&mut self, at: usize, millis: u64) {
        self.machines[at].paused_until = self.now + millis;
        self.schedule_task(at, millis, Task::Resume);
    }

    pub(crate) fn inject(&mut self, fault: Fault, at: usize) {
        let count = self.machines.len();
        let other = (at + self.rng.usize(1..count.max(2))) % count;
        let longest = self.draw(self.profile.downtimes);
        let downtime = self.rng.u64(1..=longest);

        match fault {
            Fault::Kill | Fault::PowerCut => {
                self.crash(at, fault == Fault::PowerCut, Some(downtime));
            }
            Fault::Blackout => {
                for at in 0..count {
                    let downtime = self.rng.u64(1..500);
                    self.crash(at, true, Some(downtime));
                }
            }
            Fault::Pause => self.pause(at, downtime),
            Fault::Stall => self.machines[at].stalled_until = self.now + self.rng.u64(..2000),
            Fault::StallAll => {
                let end = self.now + self.rng.u64(..2000);
                for machine in &mut self.machines {
                    machine.stalled_until = end;
                }
            }
            Fault::FailDisk => {
                self.machines[at].disk.set_failing(2);
                self.schedule_task(at, downtime, Task::RepairDisk);
            }
            Fault::FillDisk => {
                self.machines[at].disk.set_room(self.rng.usize(..200));
                self.schedule_task(at, downtime, Task::RepairDisk);
            }
            Fault::Evict => self.evict(at),
            Fault::FillMemory => self.fill_memory(at, downtime),
            Fault::Cut => {
                let directions = [(at, other), (other, at)];
                let count = self.rng.usize(1..=2);
                for (from, to) in self.rng.choose_multiple(directions, count) {
                    self.trace(|| format!("nothing gets from s{from} to s{to}"));
                    self.network.cut(from, to);
                }
            }
            Fault::Isolate => self.partition(&[at]),
            Fault::CutOff => self.cut_off(at),
            Fault::Pair => self.partition(&[at, other]),
            Fault::Split => {
                let half = self.rng.choose_multiple(0..count, count / 2);
                self.partition(&half);
            }
            Fault::Heal => self.heal(),
            Fault::Reset => self.unlink(at, other),
            Fault::FlakyLinks => self.make_links_flaky(at, downtime),
            Fault::Congest => self.network.congest(at, self.now + self.rng.u64(..1500)),
            Fault::Backup => self.back_up(at),
            Fault::Restore => self.restore(at, downtime),
            Fault::Wipe => self.replace_directory(at, self.empty_disk(), downtime),
            Fault::KillDiskless => {
                self.crash(at, false, Some(downtime));
                self.machines[at].disk = self.empty_disk();
            }
            Fault::Corrupt => self.corrupt(at, downtime),
            Fault::Twin if self.can_grow() => self.start_twin(at),
            Fault::Join if self.can_grow() => {
                let new = self.add_machine(Role::Voter);
                self.start(new);
            }
            Fault::Twin | Fault::Join => {}
            Fault::Forget => {
                self.crash(at, false, Some(500 + downtime));
                self.schedule(
                    3 * self.timing.latency,
                    Event::Inject(Fault::ForgetAbsent, other),
                );
            }
            Fault::ForgetAbsent => self.forget_absent(at),
            Fault::Absence => self.advance_absence(),
            Fault::Schism => self.split_or_reunite(),
            Fault::JumpClock => self.machines[at].clock_offset = self.rng.i64(-8..8) * 3_000,
            Fault::SkipMinutes => self.skipped += 300_000,
            Fault::RollBackEngine => self.roll_back_engine(),
            Fault::FillEngine => self.fill_engine(),
            Fault::SwitchTransport => {
                self.crash(at, false, Some(1));
                self.machines[at].is_on_shared_log ^= true;
            }
            Fault::SwitchRelease => self.switch_release(at),
            Fault::MoveRange
            | Fault::Drain
            | Fault::DrainTwo
            | Fault::FailLayout
            | Fault::LoseAnnouncements => self.inject_into_ranges(fault, at),
            // With ranges, only the ownership lets a site leave.
            Fault::Depart | Fault::Replace if self.profile.ranges > 0 => {
                self.inject_into_ranges(Fault::MoveRange, at);
            }
            Fault::Stop => self.begin_stop(at, Some(downtime)),
            Fault::Depart => self.leave(at),
            Fault::Replace => self.replace(at),
            Fault::Reclaim => _ = self.site(at).begin_reclaim(ReclaimOptions::default()),
            Fault::HandOver | Fault::Switch | Fault::SwitchPrefix => self.move_home(fault),
        }
    }

    /// Cuts a site off from all others, in one or both directions.
    fn cut_off(&mut self, at: usize) {
        let (cuts_outbound, cuts_inbound) =
            self.draw(&[(true, false), (false, true), (true, true)]);
        let ends_links = self.rng.bool();
        self.trace(|| format!("s{at} is cut off: out {cuts_outbound}, in {cuts_inbound}"));

        for other in self.machines_where(|other| other != at) {
            if ends_links {
                self.unlink(at, other);
                self.unlink(other, at);
            }
            if cuts_outbound {
                self.network.cut(at, other);
            }
            if cuts_inbound {
                self.network.cut(other, at);
            }
        }
    }

    /// Returns true if another site may be added.
    fn can_grow(&self) -> bool {
        self.machines.len() < MAX_SITES + usize::from(self.profile.has_read_replica)
    }

    /// Sends the operator's command for a hand-over or a switch to a random site.
    fn move_home(&mut self, fault: Fault) {
        let Some(at) = self.rng.choice(self.serving()) else {
            return;
        };
        let site = format!("s{}", self.rng.usize(..self.machines.len()));
        let is_elected = self
            .site(at)
            .home_map()
            .home_of(b"")
            .is_some_and(|(_, home)| home.site == ELECTED);

        let arguments = match fault {
            Fault::SwitchPrefix => {
                self.clients.flushes.record_second_home();
                format!("xs: {}", self.draw(&["AUTO", "REMOVE", &site]))
            }
            Fault::Switch if is_elected => format!("* {site}"),
            Fault::Switch => "* AUTO".to_owned(),
            _ => format!("* AUTO {site}"),
        };
        self.submit_admin_command(at, &format!("QUIPU.HOME {arguments}"));
    }
}
