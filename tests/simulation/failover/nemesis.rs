//! The faults of machines and networks, and the operator's actions.

use std::collections::{BTreeMap, BTreeSet};

use quipu_site::{Role, Wal as _, WalOffset};
use quipu_store::{ELECTED, Voter};

use super::cluster::{Action, Cluster, ProcessTask, Volume};

/// The longest time for which a clean stop waits for results, and then for its peers, in milliseconds.
const STOP_TIMEOUT: u64 = 2000;

/// Something that happens to one site.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fault {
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
    /// The site frees its draft, and evicts keys with a TTL.
    Evict,
    /// The site's memory is full for a while, and it may evict nothing.
    FillMemory,
    /// The route to one other site is cut, in one direction or both.
    Cut,
    /// The site is cut off from all others.
    Isolate,
    /// The site and one other are cut off from the rest.
    Pair,
    /// The sites are partitioned into two halves.
    Split,
    /// All cuts end.
    Heal,
    /// One connection ends.
    Reset,
    /// The site's frames are late, while its heartbeats and requests are not.
    Congest,
    /// The site's directory is copied, for a later `Restore`.
    Backup,
    /// The site starts from its backup.
    Restore,
    /// The site starts with an empty directory.
    Wipe,
    /// The site is killed, and another one forgets it. It returns later.
    Forget,
    /// The site forgets one that is down.
    ForgetAbsent,
    /// The operator stops the site cleanly.
    Stop,
    /// The operator asks for another leader.
    HandOver,
    /// The operator switches all keys between a fixed and an elected home.
    Switch,
    /// The operator gives the strong keys their own home, fixed or elected, or removes it.
    SwitchPrefix,
}

#[derive(Default)]
pub(super) struct Nemesis {
    is_active: bool,
    backups: BTreeMap<usize, Volume>,
    /// The ids of the directories that can no longer vote.
    lost: BTreeSet<u64>,
    /// The voter configurations that sites had when they went down. A returning site may still use one.
    offline_configurations: BTreeSet<Vec<Voter>>,
    /// The id of each machine's directory when it last went down.
    directories: BTreeMap<usize, u64>,
    /// The number of sites that have been forgotten.
    forgotten: usize,
    stops: BTreeMap<usize, CleanStop>,
}

/// The progress of a clean stop.
#[derive(Clone, Copy)]
struct CleanStop {
    /// The time at which the present phase ends in any case.
    deadline: u64,
    /// The end of the WAL after the hand-over. It is `None` while requests are drained.
    handed_over: Option<WalOffset>,
    downtime: Option<u64>,
}

impl Nemesis {
    pub(super) const fn is_active(&self) -> bool {
        self.is_active
    }

    pub(super) fn is_stopping(&self, at: usize) -> bool {
        self.stops.contains_key(&at)
    }

    pub(super) const fn end(&mut self) {
        self.is_active = false;
    }
}

impl Cluster {
    pub(super) fn begin_faults(&mut self) {
        self.nemesis.is_active = true;
        self.schedule(300, Action::NextFault);
    }

    /// Injects a random fault, and schedules the next one.
    pub(super) fn next_fault(&mut self) {
        if self.nemesis.is_active {
            let pause = self.rng.u64(self.profile.pause.0..=self.profile.pause.1);
            self.schedule(pause, Action::NextFault);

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
    pub(super) fn maybe_inject_after_vote(&mut self, at: usize, has_won: bool) {
        let (faults, chance) = self.profile.after_votes;
        if self.nemesis.is_active && self.rng.u8(..100) < chance {
            let fault = self.draw(faults);
            let longest = self.draw(&[1, 4 * self.timing.latency + self.timing.sync]);
            let delay = self.rng.u64(..=longest);
            if has_won || matches!(fault, Fault::Kill | Fault::PowerCut) {
                self.schedule(delay, Action::Inject(fault, at));
            }
        }
    }

    /// Injects a fault, unless the faults have ended or the site is down or suspended.
    pub(super) fn inject_if_active(&mut self, fault: Fault, at: usize) {
        if self.nemesis.is_active && self.is_awake(at) {
            self.trace(|| format!("FAULT {fault:?} at s{at}"));
            self.count_event("faults");
            self.inject(fault, at);
        }
    }

    /// Ends the process of a site, if it runs. It restarts after `downtime` milliseconds, or stays down for `None`.
    pub(super) fn crash(&mut self, at: usize, loses_power: bool, downtime: Option<u64>) {
        let Some(site) = &self.machines[at].site else {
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
        self.end_process(at);
        if loses_power {
            self.machines[at].directory.cut_power(&mut self.rng);
        }
        if let Some(downtime) = downtime {
            self.schedule(downtime, Action::Start(at));
        }
    }

    /// Suspends the process of a site for some milliseconds.
    pub(super) fn pause(&mut self, at: usize, millis: u64) {
        self.machines[at].paused_until = self.now + millis;
        self.schedule_task(at, millis, ProcessTask::Resume);
    }

    /// Begins a clean stop, after which the site stays down for `downtime` milliseconds.
    pub(super) fn begin_stop(&mut self, at: usize, downtime: Option<u64>) {
        if !self.nemesis.is_stopping(at) {
            let stop = CleanStop {
                deadline: self.now + STOP_TIMEOUT,
                handed_over: None,
                downtime,
            };
            self.nemesis.stops.insert(at, stop);
            self.site(at).recall_requests();
            self.wake_links(at);
            self.commit(at);
        }
    }

    /// Continues a clean stop: the site drains its requests, hands over, and waits for its peers.
    pub(super) fn continue_stop(&mut self, at: usize) {
        let Some(stop) = self.nemesis.stops.get(&at).copied() else {
            return;
        };

        let is_late = self.now >= stop.deadline;
        let now = self.clocks(at);
        let site = self.site(at);
        match stop.handed_over {
            None if is_late || site.undrained_requests().next().is_none() => {
                if !site.leadership().is_some_and(|(_, is_leader)| is_leader) {
                    site.close_to_requests();
                }
                let successor = site.hand_over(now).or_else(|| self.transfer_leadership(at));
                self.trace(|| format!("s{at} hands over to {successor:?}"));
                self.commit(at);
                let handed_over = Some(self.machines[at].directory.wal.end());
                self.nemesis.stops.insert(
                    at,
                    CleanStop {
                        deadline: self.now + STOP_TIMEOUT,
                        handed_over,
                        ..stop
                    },
                );
            }
            Some(end) => {
                let is_known = site
                    .peers()
                    .all(|(_, peer)| !peer.is_linked() || peer.confirmed_offset() >= end);
                if is_late || is_known && self.leader() != Some(at) {
                    self.trace(|| format!("s{at} has stopped"));
                    self.machines[at].directory.sync();
                    self.crash(at, false, stop.downtime);
                }
            }
            None => {}
        }
    }

    pub(super) fn inject(&mut self, fault: Fault, at: usize) {
        let count = self.machines.len();
        let other = (at + self.rng.usize(1..count)) % count;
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
                self.machines[at].directory.set_failing(2);
                self.machines[at].is_disk_failing = true;
                self.schedule_task(at, downtime, ProcessTask::RepairDisk);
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
            Fault::Pair => self.partition(&[at, other]),
            Fault::Split => {
                let half = self.rng.choose_multiple(0..count, count / 2);
                self.partition(&half);
            }
            Fault::Heal => self.partition(&[]),
            Fault::Reset => self.unlink(at, other),
            Fault::Congest => self.network.congest(at, self.now + self.rng.u64(..1500)),
            Fault::Backup => {
                let backup = self.machines[at].directory.copy();
                self.nemesis.backups.insert(at, backup);
            }
            Fault::Restore | Fault::Wipe => {
                self.replace_directory(at, fault == Fault::Restore, downtime);
            }
            Fault::Forget => {
                self.crash(at, false, Some(500 + downtime));
                self.schedule(
                    3 * self.timing.latency,
                    Action::Inject(Fault::ForgetAbsent, other),
                );
            }
            Fault::ForgetAbsent => self.forget_absent(at),
            Fault::Stop => self.begin_stop(at, Some(downtime)),
            Fault::HandOver | Fault::Switch | Fault::SwitchPrefix => self.move_home(fault),
        }
    }

    /// Restarts a site from its backup if `restores`, and otherwise with an empty directory. Does nothing if that could
    /// lose decisions. If there is no backup to restore, takes one instead.
    fn replace_directory(&mut self, at: usize, restores: bool, downtime: u64) {
        // With a witness, a decision can be on only one site's disk while the other site is away.
        let may_have_only_copy =
            self.machines[at].role != Role::Witness && self.profile.roles.contains(&Role::Witness);
        let number = self.site(at).inspect().directories.own();

        if restores && !self.nemesis.backups.contains_key(&at) {
            return self.inject(Fault::Backup, at);
        }
        if !may_have_only_copy && self.can_lose(number) {
            self.trace(|| format!("s{at} loses the directory {number}"));
            self.count_event("lost directories");
            self.nemesis.lost.insert(number);
            self.crash(at, true, Some(downtime));
            self.machines[at].directory = if restores {
                self.nemesis.backups[&at].copy()
            } else {
                Volume::default()
            };
        }
    }

    /// Lets a site forget one that is down, if three sites and a majority of the voters remain.
    fn forget_absent(&mut self, at: usize) {
        let Some(absent) = self
            .machines
            .iter()
            .position(|machine| machine.site.is_none())
        else {
            return;
        };
        let name = self.machines[absent].name;
        let number = self.nemesis.directories[&absent];

        if self.is_serving(at)
            && self.nemesis.forgotten + 3 < self.machines.len()
            && self.can_lose(number)
            && self.site(at).forget(name.as_str()) == Ok(true)
        {
            self.trace(|| format!("s{at} forgets {name}"));
            self.count_event("forgotten sites");
            self.nemesis.forgotten += 1;
            self.nemesis.lost.insert(number);
            self.commit(at);
        }
    }

    /// Returns true if every voter configuration that may still be in use keeps a majority without the directory
    /// `number`.
    fn can_lose(&mut self, number: u64) -> bool {
        let sites = || {
            self.machines
                .iter()
                .filter_map(|machine| machine.site.as_ref())
        };
        if sites().count() == self.machines.len() {
            self.nemesis.offline_configurations.clear();
        }

        let proposed = sites().filter_map(|site| Some(site.election()?.voters));
        let committed =
            sites().filter_map(|site| Some(site.home_map().raft_group()?.voters.clone()));
        let can_vote = |voter: &&Voter| {
            voter.directory != number && !self.nemesis.lost.contains(&voter.directory)
        };
        let mut lists = proposed
            .chain(committed)
            .chain(self.nemesis.offline_configurations.iter().cloned());
        lists.all(|voters| {
            voters.is_empty() || 2 * voters.iter().filter(can_vote).count() > voters.len()
        })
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
