//! The simulator's runtime of [`Ownership`]. `lifecycle/ownership` of `quipu-server` is its counterpart.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use quipu_site::ownership::{
    InitialRanges, MachineStart, Ownership, OwnershipEffect, OwnershipEvent, OwnershipSettings,
    ProcessView, RangeAnnouncement, RangeSet, ShardView,
};
use quipu_site::{Departure, MonotonicTime, ON_SHARED_LOG};

use super::{Ranges, STEP};
use crate::cluster::Machine;

/// The time between two announcements, and between two reads of the layout.
const INTERVAL: u64 = 500;

/// The time after which a silent server counts as gone.
const SILENCE: u64 = 3000;

/// The longest time between the decision to delete a directory and its deletion.
const CLOSE_TIME: u64 = 200;

/// A running process.
pub(super) struct Server {
    /// The id of its start.
    pub(super) id: u64,
    pub(super) ownership: Ownership,
    pub(super) shards: BTreeMap<u16, Shard>,
    /// The latest announcement of each other server, with the time of its arrival.
    pub(super) heard: BTreeMap<usize, (u64, RangeAnnouncement)>,
    next_announcement: u64,
    /// The result of a departure that has ended since the latest tick.
    handed_over: Rc<Cell<Option<Result<(), String>>>>,
}

pub(super) struct Shard {
    /// The number of the machine's process in the shard's range. It changes when a fault ends the process there.
    process: u64,
    pub(super) has_caught_up: bool,
}

pub(super) fn address(at: impl std::fmt::Display) -> String {
    format!("s{at}:6379")
}

/// The start and the end of a process.
impl Ranges<'_> {
    /// Ends a process in all ranges if it has ended in one, and likewise starts it.
    pub(super) fn follow_process(&mut self, at: usize) {
        if let Some(server) = self.server(at) {
            let (alive, ended): (Vec<u16>, Vec<u16>) = server.shards.keys().partition(|range| {
                self.machine(**range, at).process == server.shards[range].process
            });
            if ended.is_empty() {
                return;
            }

            let loses_power = ended
                .iter()
                .any(|range| !self.machine(*range, at).has_power);
            self.common.servers.insert(at, None);
            for range in alive {
                self.range(range).crash(at, loses_power, None);
            }
        }

        if self
            .numbers()
            .any(|range| self.machine(range, at).host.is_some())
        {
            self.start_process(at, None);
        }
    }

    /// Starts a process. Only one with an empty directory has a `--hold`.
    pub(super) fn start_process(&mut self, at: usize, hold: Option<RangeSet>) {
        let (id, count) = (self.first().rng.u64(..), self.numbers().end);
        let start = MachineStart {
            id,
            site: Some(format!("s{at}")),
            address: address(at),
            on_disk: self.directories(at),
            wanted_before: hold.is_none().then(|| self.directories(at)),
            hold_flag: hold,
        };
        let initial = InitialRanges::choose(&start, self.fetch_layout(at).as_ref(), count, false)
            .expect("there was no split");

        let settings = OwnershipSettings {
            count,
            start,
            plan: initial.distribute(1, &[]),
            index: 0,
            has_shared_log: true,
            is_witness: false,
            read_interval: INTERVAL,
        };
        let server = Server {
            id,
            ownership: Ownership::new(settings),
            shards: BTreeMap::new(),
            heard: BTreeMap::new(),
            next_announcement: 0,
            handed_over: Rc::default(),
        };
        self.common.servers.insert(at, Some(server));
        for range in initial.held {
            self.open(at, range);
        }
    }

    pub(super) fn server(&self, at: usize) -> Option<&Server> {
        self.common.servers.get(&at)?.as_ref()
    }

    pub(super) fn server_mut(&mut self, at: usize) -> Option<&mut Server> {
        self.common.servers.get_mut(&at)?.as_mut()
    }

    /// Returns the ranges of which a server has a directory.
    pub(super) fn directories(&self, at: usize) -> RangeSet {
        self.numbers()
            .filter(|range| !self.machine(*range, at).is_released)
            .collect()
    }

    fn running(&mut self, at: usize) -> &mut Server {
        self.server_mut(at).expect("the process runs")
    }

    fn machine(&self, range: u16, at: usize) -> &Machine {
        &self.all[usize::from(range)].machines[at]
    }
}

/// Events and effects.
impl Ranges<'_> {
    pub(super) fn tick(&mut self, at: usize) {
        let Some(view) = self.view(at) else { return };
        for range in view.shards.keys() {
            self.remove_departed(at, *range, &view);
            let host = self.range(*range).host(at);
            let is_current = !host.site().is_loading()
                && host.site().shared_log_confirmed_offset().is_some()
                && !host.is_fetching();
            self.running(at)
                .shards
                .entry(*range)
                .and_modify(|shard| shard.has_caught_up |= is_current);
        }

        if self.now() >= self.running(at).next_announcement {
            self.announce(at);
        }
        let result = self.running(at).handed_over.take();
        self.handle(
            at,
            result.map_or(OwnershipEvent::Tick, OwnershipEvent::HandedOver),
        );
    }

    /// Passes an event to the process `id` after a delay.
    pub(super) fn deliver(&mut self, delay: u64, at: usize, id: u64, event: OwnershipEvent) {
        self.in_process(delay, at, id, move |ranges| ranges.handle(at, event));
    }

    /// Returns what a process sees, unless it is down or suspended.
    pub(super) fn view(&self, at: usize) -> Option<ProcessView> {
        let server = self.server(at)?;
        let describe = |(range, shard): (&u16, &Shard)| {
            let machine = self.machine(*range, at);
            let view = ShardView::of(machine.site()?, shard.has_caught_up);
            let is_awake = self.all[usize::from(*range)].is_awake(at);
            (is_awake && machine.process == shard.process).then_some((*range, view))
        };

        let heard = server
            .heard
            .values()
            .filter(|(time, _)| time + SILENCE > self.now());
        Some(ProcessView {
            now: MonotonicTime(self.now()),
            shards: server.shards.iter().map(describe).collect::<Option<_>>()?,
            others: heard
                .map(|(_, announcement)| announcement.clone())
                .collect(),
        })
    }

    /// Runs an action after a delay, once the process `id` is awake. Drops it if that process ends.
    fn in_process(
        &mut self,
        delay: u64,
        at: usize,
        id: u64,
        action: impl FnOnce(&mut Ranges<'_>) + 'static,
    ) {
        self.defer(delay, move |ranges| {
            if ranges.server(at).is_none_or(|server| server.id != id) {
                return;
            }
            match ranges.view(at) {
                Some(_) => action(ranges),
                None => ranges.in_process(STEP, at, id, action),
            }
        });
    }

    fn handle(&mut self, at: usize, event: OwnershipEvent) {
        let view = self.view(at).expect("the process is awake");
        for effect in self.running(at).ownership.step(event, &view) {
            self.carry_out(at, effect, &view);
        }
    }

    fn carry_out(&mut self, at: usize, effect: OwnershipEffect, view: &ProcessView) {
        use OwnershipEffect::*;

        if !matches!(effect, Read | Write(..) | MarkAssigned | FindSuccessor(_)) {
            self.first()
                .trace(|| format!("the ownership of s{at}: {effect:?}"));
        }
        let id = self.running(at).id;
        match effect {
            Read => self.read_layout(at, id),
            Write(revision, layout) => self.write_layout(at, id, revision, layout),
            Open(range) => self.open(at, range),
            Acquired(_) => self.first().count_event("acquired ranges"),
            FindSuccessor(range) => {
                let result = self.find_successor(at, range, view);
                self.handle(at, OwnershipEvent::SuccessorFound(result));
            }
            HandOver(range) => self.hand_over(at, range),
            Resume(range) => self.range(range).cancel_leave(at),
            Close(_) | Stop => {
                if matches!(effect, Stop) {
                    for range in view.shards.keys() {
                        self.range(*range).stop_after_leave(at);
                    }
                }
                let delay = self.first().rng.u64(..CLOSE_TIME);
                self.in_process(delay, at, id, move |ranges| ranges.close(at));
            }
            Fail(error) => self.first().fail(format!("s{at} stops: {error}")),
            MarkAssigned | Warn(_) => {}
        }
    }

    fn remove_departed(&mut self, at: usize, range: u16, view: &ProcessView) {
        let announced = |member: &str| address(member.trim_start_matches(ON_SHARED_LOG));
        let cluster = self.range(range);
        if view.remove_departed(range, cluster.site(at), announced) {
            cluster.trace(|| format!("s{at} forgets a former holder"));
            cluster.count_event("forgotten sites");
            cluster.commit(at);
        }
    }

    fn announce(&mut self, at: usize) {
        let view = self.view(at).expect("the process is awake");
        let process = self.running(at);
        process.next_announcement = view.now.0 + INTERVAL;

        let (served, held) = process.ownership.announcement(&view);
        self.publish(
            at,
            RangeAnnouncement {
                address: address(at),
                served,
                held,
                is_in_region: true,
            },
        );
    }

    fn open(&mut self, at: usize, range: u16) {
        let cluster = self.range(range);
        cluster.machines[at].is_released = false;
        cluster.start(at);

        let shard = Shard {
            process: cluster.machines[at].process,
            has_caught_up: false,
        };
        self.running(at).shards.insert(range, shard);
    }

    fn find_successor(
        &mut self,
        at: usize,
        range: u16,
        view: &ProcessView,
    ) -> Result<bool, String> {
        let mut successors = self.servers();
        let ownership = &self.running(at).ownership;
        successors.retain(|other| ownership.is_successor(&address(*other), range, view));
        let names = successors
            .iter()
            .map(|other| self.machine(range, *other).name)
            .collect();

        let site = self.range(range).site(at);
        let is_ready = site.prefer_successors(names);
        Departure::obstacle(site, 0).map_or(Ok(is_ready), |obstacle| Err(obstacle.to_string()))
    }

    fn hand_over(&mut self, at: usize, range: u16) {
        self.check_kept(at, range);
        self.announce(at);

        let result = Rc::clone(&self.running(at).handed_over);
        self.range(range).begin_leave(at, move |_, outcome| {
            result.set(Some(outcome.map_err(|obstacle| obstacle.to_string())));
        });
    }

    /// Deletes the range that is being released. The process ends with its last one.
    fn close(&mut self, at: usize) {
        let range = self
            .running(at)
            .ownership
            .releasing()
            .expect("a range is being released");
        self.announce(at);
        self.range(range).delete_directory(at);
        self.range(range).machines[at].is_released = true;
        if self
            .servers()
            .into_iter()
            .all(|other| self.machine(range, other).is_released)
        {
            self.first()
                .fail(format!("s{at} deletes the last copy of range {range}"));
        }

        self.running(at).shards.remove(&range);
        if self.running(at).shards.is_empty() {
            self.first().count_event("drained servers");
            self.common.servers.insert(at, None);
        }
    }

    /// Checks that a range which `at` stops serving has another holder that is not leaving it too.
    fn check_kept(&mut self, at: usize, range: u16) {
        let stays = |other: usize| {
            let has_directory = !self.machine(range, other).is_released;
            self.server(other).map_or(has_directory, |server| {
                server.ownership.releasing() != Some(range)
                    && (has_directory || server.ownership.wanted().contains(&range))
            })
        };
        if !self.servers().into_iter().any(stays) {
            self.first().fail(format!(
                "s{at} leaves range {range}, and so do all its other holders"
            ));
        }
    }
}
