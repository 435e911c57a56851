//! A sharded cluster. Each range is a [`Cluster`] of its own, with its own clients, faults and checks. The machines with
//! the same index in all ranges form one server, whose process runs the real [`Ownership`](quipu_site::ownership::Ownership).
//!
//! The first range owns the others, and advances them in step with itself. All servers hold all ranges at the beginning,
//! and again after the recovery. Witnesses, read replicas and sites that join later stay in their range.
//!
//! - `server.rs`: the runtime of the ownership, and its checks.
//! - `store.rs`: the layout and the announcements. `operator.rs`: moves and drains.

mod operator;
mod server;
mod store;

use std::collections::BTreeMap;

use quipu_site::Role;

use super::Cluster;
use crate::faults::Fault;
use crate::run::ensure;
use operator::Move;
use server::Server;
use store::LayoutStore;

/// The time between two ticks of the ownership, and so the longest time by which a range lags behind the first.
const STEP: u64 = 25;

/// The part of a [`Cluster`] that concerns ranges.
#[derive(Default)]
pub(crate) struct Sharding {
    /// The faults of whole servers that this range's nemesis has drawn since the latest step.
    faults: Vec<(Fault, usize)>,
    /// In the first range: the other ranges, and what all have in common.
    whole: Option<(Vec<Cluster>, Common)>,
}

/// Something that happens in a later step.
type Deferred = Box<dyn FnOnce(&mut Ranges<'_>)>;

#[derive(Default)]
struct Common {
    /// The process of each server, if it runs.
    servers: BTreeMap<usize, Option<Server>>,
    store: LayoutStore,
    moves: Vec<Move>,
    deferred: Vec<(u64, Deferred)>,
    /// True while the operator gives all ranges to all servers.
    is_recovering: bool,
}

/// All ranges during one step.
struct Ranges<'a> {
    all: Vec<&'a mut Cluster>,
    common: &'a mut Common,
}

impl Cluster {
    /// Bootstraps the other ranges, if the profile has any.
    pub(crate) fn begin_sharding(&mut self) -> Result<(), String> {
        if self.profile.ranges == 0 {
            return Ok(());
        }
        assert!(
            self.profile.uses_shared_log,
            "ranges move through a shared log"
        );

        // Each range has a nemesis, and a crash hits all of them.
        let (count, (shortest, longest)) = (self.profile.ranges, self.profile.pause);
        self.profile.pause = (shortest, longest * u64::from(count));

        let mut others = Vec::new();
        for range in 1..count {
            let mut other = Self::new(&self.profile, self.rng.u64(..), self.events.is_some());
            let result = other.bootstrap();
            self.adopt_result(range, &mut other, result)?;
            others.push(other);
        }

        let roles = self.profile.roles.iter().enumerate();
        let servers = roles.filter(|(_, role)| **role != Role::Witness);
        let common = Common {
            servers: servers.map(|(at, _)| (at, None)).collect(),
            ..Common::default()
        };
        self.sharding.whole = Some((others, common));
        self.step_ranges();
        self.run(10 * STEP)
    }

    /// Gives all ranges back to all servers, and runs the final checks of all ranges but this one.
    pub(crate) fn end_sharding(&mut self) -> Result<(), String> {
        let Some((others, common)) = &mut self.sharding.whole else {
            return Ok(());
        };
        others.iter_mut().for_each(Self::end_faults);
        common.store.repair();
        common.moves.clear();
        common.is_recovering = true;

        self.run_until_goal(|cluster| cluster.with_ranges(|ranges| ranges.check_all_held()))?;

        let (others, _) = self.sharding.whole.take().expect("the cluster is sharded");
        (1..).zip(others).try_for_each(|(range, mut other)| {
            let result = other.finish();
            self.adopt_result(range, &mut other, result)
        })
    }

    /// Injects a fault of a whole server at the next step. Does nothing without ranges.
    pub(crate) fn inject_into_ranges(&mut self, fault: Fault, at: usize) {
        if self.profile.ranges > 0 {
            self.sharding.faults.push((fault, at));
        }
    }

    /// Returns the number of ranges of which a server has a directory.
    pub(crate) fn count_ranges(&mut self, at: usize) -> usize {
        self.with_ranges(|ranges| ranges.directories(at).len())
    }

    fn step_ranges(&mut self) {
        if self.sharding.whole.is_some() {
            self.with_ranges(|ranges| {
                ranges.advance_others();
                ranges.step_servers();
            });
            self.later(STEP, Self::step_ranges);
        }
    }

    fn with_ranges<T>(&mut self, action: impl FnOnce(&mut Ranges<'_>) -> T) -> T {
        let (mut others, mut common) = self.sharding.whole.take().expect("the cluster is sharded");
        let result = action(&mut Ranges {
            all: std::iter::once(&mut *self).chain(&mut others).collect(),
            common: &mut common,
        });
        self.sharding.whole = Some((others, common));
        result
    }

    /// Takes over the events and the counts of another range, and names that range in its violation.
    fn adopt_result(
        &mut self,
        range: u16,
        other: &mut Self,
        result: Result<(), String>,
    ) -> Result<(), String> {
        for event in other.events.iter_mut().flat_map(std::mem::take) {
            self.trace(|| format!("range {range}: {event}"));
        }
        for (event, count) in std::mem::take(&mut other.tally) {
            *self.tally.entry(event).or_default() += count;
        }
        result.map_err(|violation| format!("range {range}: {violation}"))
    }
}

impl Ranges<'_> {
    fn step_servers(&mut self) {
        for at in self.servers() {
            self.follow_process(at);
        }

        let now = self.now();
        let due: Vec<_> = self
            .common
            .deferred
            .extract_if(.., |(time, _)| *time <= now)
            .collect();
        for (_, action) in due {
            action(self);
        }

        for range in self.numbers() {
            for (fault, at) in std::mem::take(&mut self.range(range).sharding.faults) {
                self.inject(fault, at);
            }
        }
        self.operate();
        for at in self.servers() {
            self.tick(at);
        }
    }

    /// Runs the other ranges for one step. They have clients and faults whenever the first one has.
    fn advance_others(&mut self) {
        let (first, others) = self.all.split_first_mut().expect("there is a range");
        for (range, other) in (1..).zip(others) {
            if first.is_working {
                other.begin_work();
            } else {
                other.end_work();
            }
            if first.nemesis.is_active() {
                other.begin_faults();
            } else {
                other.nemesis.end();
            }

            let result = other.run(STEP);
            let result = first.adopt_result(range, other, result);
            first.record_check(result);
        }
    }

    /// Checks that each server runs all ranges, and that the layout shows this.
    fn check_all_held(&self) -> Result<(), String> {
        self.servers().into_iter().try_for_each(|at| {
            let server = self.server(at);
            let is_settled = server.is_some_and(|server| {
                let recorded = self
                    .common
                    .store
                    .layout()
                    .map(|layout| layout.held_by(server.id));
                let counts = [
                    server.shards.len(),
                    server.ownership.wanted().len(),
                    recorded.unwrap_or_default().len(),
                ];
                counts == [self.all.len(); 3] && server.ownership.releasing().is_none()
            });
            ensure(is_settled, || {
                format!(
                    "s{at} does not get all ranges: {:?}",
                    server.map(|server| &server.ownership)
                )
            })
        })
    }

    fn defer(&mut self, delay: u64, action: impl FnOnce(&mut Ranges<'_>) + 'static) {
        self.common
            .deferred
            .push((self.now() + delay, Box::new(action)));
    }

    /// Returns the first range, whose time, randomness and trace count for all.
    fn first(&mut self) -> &mut Cluster {
        self.all[0]
    }

    fn range(&mut self, range: u16) -> &mut Cluster {
        self.all[usize::from(range)]
    }

    fn numbers(&self) -> std::ops::Range<u16> {
        0..self.all[0].profile.ranges
    }

    fn servers(&self) -> Vec<usize> {
        self.common.servers.keys().copied().collect()
    }

    fn now(&self) -> u64 {
        self.all[0].now
    }
}
