//! The simulator's runtime of a [`Departure`], and clean stops. A site that has drained its requests loses no element,
//! whether it is the home or not.

use quipu_site::{Departure, DepartureKind, DepartureStep, MAX_CLOCK_SKEW, Obstacle};
use quipu_store::Version;

use super::Fault;
use crate::cluster::Cluster;

/// The time after which a departure that has not ended is a violation.
const MAX_WAIT: u64 = 60_000;

/// The time within which the sites catch up after a delay of their messages.
const RECOVERY_AFTER_DELAY: u64 = 1000;

/// The operator's next step after a departure.
type OnEnd = Box<dyn FnOnce(&mut Cluster, Result<(), Obstacle>)>;

/// A site that takes no commands, because it stops or leaves.
pub(super) struct Departing {
    /// The state machine and its continuation, until it has ended.
    running: Option<(Departure, OnEnd)>,
    since: u64,
    /// True once the departure has told its runtime to redirect the blocked clients.
    is_drained: bool,
    /// The site's changes at the beginning. They include all that it has acknowledged.
    pub(super) version: Version,
    /// True if a member was absent at the end of the departure, and may have sent units.
    pub(super) may_get_units: bool,
}

impl Cluster {
    /// Begins a clean stop, after which the site stays down for `downtime` milliseconds.
    pub(crate) fn begin_stop(&mut self, at: usize, downtime: Option<u64>) {
        let kind = DepartureKind::Stop {
            expects_successor: false,
        };
        self.begin_departure(at, kind, move |cluster, _| cluster.exit(at, downtime));
    }

    /// Begins the stop of a site that has left, as a drained server does. The caller ends the process.
    pub(crate) fn stop_after_leave(&mut self, at: usize) {
        let kind = DepartureKind::Stop {
            expects_successor: true,
        };
        let departure = self.drive(at, |host, cx| Departure::begin(kind, host, cx));
        let departing = self.nemesis.stops.get_mut(&at).expect("the site has left");
        departing.running = Some((departure, Box::new(|_, _| {})));
    }

    /// Begins a departure, unless the site has one. `on_end` never runs if the process ends before.
    pub(super) fn begin_departure(
        &mut self,
        at: usize,
        kind: DepartureKind,
        on_end: impl FnOnce(&mut Self, Result<(), Obstacle>) + 'static,
    ) {
        if self.nemesis.is_stopping(at) {
            return;
        }

        let departure = self.drive(at, |host, cx| Departure::begin(kind, host, cx));
        let departing = Departing {
            running: Some((departure, Box::new(on_end))),
            since: self.now,
            is_drained: false,
            version: self.site(at).frontier(),
            may_get_units: false,
        };
        self.nemesis.stops.insert(at, departing);
    }

    /// Continues the departure of a site, if it has one.
    pub(crate) fn continue_stop(&mut self, at: usize) {
        let Some(departing) = self.nemesis.stops.get_mut(&at) else {
            return;
        };
        let Some((mut departure, on_end)) = departing.running.take() else {
            return;
        };
        if self.now >= departing.since + MAX_WAIT {
            self.fail(format!("s{at} is stuck in {departure:?}"));
        }

        loop {
            match self.drive(at, |host, cx| departure.poll(host, cx)) {
                DepartureStep::Wait => break,
                DepartureStep::Continue => {}
                DepartureStep::Drained => {
                    if let Some(departing) = self.nemesis.stops.get_mut(&at) {
                        departing.is_drained = true;
                    }
                }
                DepartureStep::Skipped(obstacle) => self.check_skipped(at, &obstacle),
                DepartureStep::Stopped | DepartureStep::MayDelete => return on_end(self, Ok(())),
                DepartureStep::Aborted(obstacle) => {
                    self.trace(|| format!("s{at} cannot leave: {obstacle}"));
                    self.count_event("aborted departures");
                    self.check_redirected(at);
                    return on_end(self, Err(obstacle));
                }
            }
        }
        if let Some(departing) = self.nemesis.stops.get_mut(&at) {
            departing.running = Some((departure, on_end));
        }
    }

    /// Sends the last replies, and ends the process.
    pub(super) fn exit(&mut self, at: usize, downtime: Option<u64>) {
        self.trace(|| format!("s{at} has stopped"));
        self.sync(at);
        let is_drained = self.site(at).undrained_requests().next().is_none();
        let killed_pops = self.home_clients.killed_pops;
        self.crash(at, false, downtime);
        if is_drained {
            self.home_clients.killed_pops = killed_pops;
        }
    }

    /// Checks that a site which stays has no client that waits for a request which the departure has withdrawn.
    fn check_redirected(&mut self, at: usize) {
        if self.nemesis.stops.get(&at).is_some_and(|it| !it.is_drained) {
            self.fail(format!(
                "s{at} stays, and its blocked clients wait for good"
            ));
        }
    }

    /// Checks that only another fault makes a stop give up on a linked site.
    fn check_skipped(&mut self, at: usize, obstacle: &Obstacle) {
        self.trace(|| format!("s{at} stops although {obstacle}"));
        let has_timed_out = matches!(
            obstacle,
            Obstacle::Unconfirmed(_)
                | Obstacle::OpenRequests {
                    is_home_linked: true,
                    ..
                }
        );
        // Some workloads delay messages for longer than a stop waits. A home that learns late of its move then takes the
        // delay for a difference of the clocks, and waits for that too.
        let recovery = match obstacle {
            Obstacle::OpenRequests { .. } => RECOVERY_AFTER_DELAY + MAX_CLOCK_SKEW,
            _ => RECOVERY_AFTER_DELAY,
        };
        let has_other_fault = self.is_delayed(at, recovery)
            || self.profile.faults.iter().any(|it| *it != Fault::Stop);
        if has_timed_out && !has_other_fault {
            self.fail(format!("s{at} stops although {obstacle}"));
        }
    }
}
