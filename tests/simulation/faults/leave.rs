//! Sites that leave for good, as in a drain. Their directories are deleted, and that excuses no loss.
//!
//! The machine stays empty until it replaces another site, or until the recovery starts it as a new site.

use quipu_site::{Departure, DepartureKind, Obstacle, Role, Site};
use quipu_store::{scan_stocks, stock_of};

use super::Fault;
use crate::cluster::Cluster;
use crate::run::ensure;
use crate::scenarios::{SCRIPTED, play};

impl Cluster {
    /// Lets a site leave, if its departure succeeds.
    pub(super) fn leave(&mut self, at: usize) {
        let machine = &self.machines[at];
        // Another fault could take the directory of the last site.
        let is_needed = self.profile.loses_directories() && self.serving().len() <= 2;
        if machine.role == Role::Witness || machine.is_read_only || is_needed {
            return;
        }

        self.begin_leave(at, move |cluster, result| match result {
            Ok(()) => cluster.delete_directory(at),
            Err(_) => cluster.cancel_leave(at),
        });
    }

    /// Starts a new site, and soon lets this one leave.
    pub(super) fn replace(&mut self, at: usize) {
        let mut empty = self.nemesis.departed.iter().copied();
        match empty.find(|at| self.machines[*at].host.is_none()) {
            Some(new) => self.start(new),
            None => self.inject(Fault::Join, at),
        }

        let delay = self.rng.u64(..1500);
        self.later(delay, move |cluster| {
            cluster.inject_if_active(Fault::Depart, at);
        });
    }

    /// Begins a permanent departure. After `on_end`, the site takes no commands until [`Self::delete_directory`] or
    /// [`Self::cancel_leave`].
    pub(crate) fn begin_leave(
        &mut self,
        at: usize,
        on_end: impl FnOnce(&mut Self, Result<(), Obstacle>) + 'static,
    ) {
        self.begin_departure(at, DepartureKind::Permanent, move |cluster, result| {
            if result.is_ok() {
                cluster.check_no_units(at);
            }
            on_end(cluster, result);
        });
    }

    /// Lets a leaving site serve again. Its earlier clients were redirected.
    pub(crate) fn cancel_leave(&mut self, at: usize) {
        if self.nemesis.stops.remove(&at).is_none() {
            return;
        }
        self.drive(at, Departure::cancel);
        self.sync(at);

        // The workloads can drop a client with an open reply only together with its process.
        let host = self.host(at);
        if host.has_held_replies() || host.site().undrained_requests().next().is_some() {
            return self.crash(at, false, Some(1));
        }
        let killed_pops = self.home_clients.killed_pops;
        self.disconnect_clients(at);
        self.home_clients.killed_pops = killed_pops;
    }

    /// Ends a site that has left, and empties its disk. Another site then forgets it.
    pub(crate) fn delete_directory(&mut self, at: usize) {
        self.trace(|| format!("s{at} has left, and deletes its directory"));
        self.count_event("departures");
        let result = self.check_dispensable(at);
        self.record_check(result);

        let stop = self.nemesis.stops.get(&at);
        if !stop.is_some_and(|it| it.may_get_units) {
            self.check_no_units(at);
        }

        let number = self.site(at).inspect().directories.own();
        let version = self.site(at).inspect().version();
        self.nemesis.deleted_wals.push(version);
        self.exit(at, None);
        self.machines[at].disk = self.empty_disk();
        self.nemesis.lost.insert(number);
        self.nemesis.departed.insert(at);
        // With ranges, the announcements decide that.
        if self.profile.ranges == 0 {
            self.forget_departed(at);
        }
    }

    /// Returns true if a site lacks changes of a deleted WAL, and cannot send its own frames to `other` either. It may have
    /// got these from another deleted WAL, or dropped them because it does not know `other` as a member.
    pub(super) fn has_departure_caused_merge(&self, at: usize, other: usize) -> bool {
        let name = self.machines[other].name;
        let site = self.machines[at].site();
        let is_stranger = site.is_none_or(|site| !site.members().contains_key(name.as_str()));
        self.lacks_deleted_wal(at) && (is_stranger || self.lacks_deleted_wal(other))
    }

    /// Returns true if a site lacks changes of a WAL that a departure has deleted. Their other holders may have got them
    /// in a snapshot, and then have no frames to send.
    fn lacks_deleted_wal(&self, at: usize) -> bool {
        // A site that has just gone down cannot be asked.
        let site = self.machines[at].site();
        let mut deleted = self.nemesis.deleted_wals.iter();
        deleted.any(|version| site.is_none_or(|site| !site.knows(version)))
    }

    /// Checks that a site which has left has no units. A member that has missed the departure may still deliver some,
    /// before or after the deletion of the directory. They are lost until an operator reclaims them.
    fn check_no_units(&mut self, at: usize) {
        let site = self.site(at);
        let stocks = scan_stocks(site.inspect(), 0).stocks;
        let has_absent_member = !site.members().keys().all(|name| site.is_reachable(name));
        if let Some((_, stock)) = stocks.iter().find(|(_, stock)| stock.here != 0) {
            self.fail(format!("s{at} leaves with {stock:?}"));
        }

        self.escrow.may_have_lost |= has_absent_member;
        if let Some(stop) = self.nemesis.stops.get_mut(&at) {
            stop.may_get_units = has_absent_member;
        }
    }

    /// Checks that a site has no vote or home, and that another one has its changes.
    fn check_dispensable(&self, at: usize) -> Result<(), String> {
        let site = self.machines[at].site().expect("the site runs");
        let sites = self.loaded_sites().into_iter();
        let sites = sites.filter_map(|at| self.machines[at].site());
        let group_of = |site: &Site| site.home_map().raft_group().map(|group| group.id);
        let voters = sites
            .filter(|other| group_of(other) == group_of(site))
            .max_by_key(|site| site.election().map(|status| status.applied))
            .and_then(|site| site.home_map().raft_group())
            .map_or(&[][..], |group| &group.voters);
        let number = site.inspect().directories.own();
        ensure(voters.iter().all(|voter| voter.directory != number), || {
            format!("s{at} is deleted while it is among the voters {voters:?}")
        })?;

        ensure(!site.home_map().has_own(), || {
            format!("s{at} is deleted while it is a home")
        })?;

        // The disk of a site that is down or loading is left to the workload's checks.
        let version = self.nemesis.stops.get(&at).map(|it| &it.version);
        let may_have_changes = |other: usize| {
            let knows = |site: &Site| site.is_loading() || version.is_none_or(|it| site.knows(it));
            other != at && self.machines[other].site().is_none_or(knows)
        };
        let is_excused = self.profile.loses_directories();
        ensure(
            is_excused || self.members().into_iter().any(may_have_changes),
            || format!("s{at} is deleted with the only copy of some changes"),
        )
    }

    /// Keeps trying to remove a site from the members, until its machine starts again.
    fn forget_departed(&mut self, departed: usize) {
        if self.machines[departed].host.is_some() {
            return;
        }

        let name = self.machines[departed].name;
        if let Some(at) = self.rng.choice(self.serving())
            && self.site(at).has_handed_over(name)
            && self.site(at).forget_departed(name.as_str()) == Ok(true)
        {
            self.trace(|| format!("s{at} forgets {name}"));
            return self.commit(at);
        }
        self.later(self.profile.tick, move |cluster| {
            cluster.forget_departed(departed);
        });
    }
}

#[test]
fn units_of_an_absent_member_may_arrive_between_a_departure_and_the_deletion() {
    play(&SCRIPTED, |cluster| {
        cluster.call_and_commit(1, "QUIPU.STOCK ADD xr 6");
        cluster.converge()?;
        cluster.call_and_commit(1, "QUIPU.STOCK GIVE xr 2 s2");
        cluster.disconnect(&[1]);
        cluster.sync(1);
        cluster.crash(1, false, None);
        cluster.heal();

        cluster.begin_leave(2, |cluster, result| {
            assert_eq!(result, Ok(()));
            cluster.start(1);
        });
        let has_units = |cluster: &Cluster| {
            let site = cluster.machines[2].site().expect("the site runs");
            stock_of(site.inspect(), b"xr").here == 2
        };
        assert!(cluster.run_until(30_000, &has_units)? && cluster.is_awake(1));
        cluster.delete_directory(2);
        cluster.take_violation()
    });
}
