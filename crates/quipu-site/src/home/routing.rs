//! Homes: the place at which a command runs, and moves of homes.

mod readiness;
#[cfg(test)]
mod readiness_tests;

use quipu_crdt::NodeName;
use quipu_store::Command;

use crate::Site;
use crate::home::executor::Task;
use crate::replication::peer::MAX_CLOCK_SKEW;
use crate::site::Now;
use crate::wal::Wal;
pub use readiness::HomeState;
pub(crate) use readiness::Readiness;

/// The place at which commands run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// Every site.
    Everywhere,
    /// The home of a key.
    Home {
        /// The name of the home.
        site: String,
        /// The key.
        key: Vec<u8>,
    },
    /// Several homes. The commands cannot run together.
    Several,
}

impl Place {
    /// Returns the place of two commands that run together.
    #[must_use]
    pub fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Everywhere, place) | (place, Self::Everywhere) => place,
            (Self::Home { site, key }, Self::Home { site: other, .. }) if site == other => {
                Self::Home { site, key }
            }
            _ => Self::Several,
        }
    }
}

/// The error for commands that cannot run together.
pub const SEVERAL: &str = "CROSSSLOT these keys have different homes: QUIPU.HOME lists them";

impl Site {
    /// Returns true if some commands may have to run at another site, or later.
    #[inline]
    pub const fn may_forward(&self) -> bool {
        (self.store.has_other_homes()
            || !self.readiness.is_ready
            || self.readiness.follows
            || self.store.is_forced())
            && !self.only_reads()
    }

    /// Returns the place at which a command runs, in the selected database. With `reads_here`, reading commands run everywhere.
    pub fn place(&self, command: &Command, arguments: &[&[u8]], reads_here: bool) -> Place {
        let decides = command.runs_at_home(&self.store, arguments);
        if !decides && !self.store.has_prefixes() {
            return Place::Everywhere;
        }
        let place = |key| self.place_of(key, decides, command.writes || !reads_here);
        let keys = command.keys_in(arguments).map(|at| place(arguments[at]));
        keys.reduce(Place::and).unwrap_or_else(|| place(b""))
    }

    /// Returns the home of a key. Homes of all keys only count for commands that decide, and others for all that are `bound`.
    pub fn place_of(&self, key: &[u8], decides: bool, is_bound: bool) -> Place {
        match self.store.home_of(key) {
            Some((prefix, home)) if !home.site.is_empty() && (decides || is_bound && !prefix.is_empty()) => {
                Place::Home { site: home.site.clone(), key: key.to_vec() }
            }
            _ => Place::Everywhere,
        }
    }

    /// Returns true if commands with this place can run here and now.
    pub fn is_here(&self, place: &Place) -> bool {
        match place {
            Place::Everywhere => true,
            Place::Home { site, .. } => site == self.name().as_str() && self.decides(),
            Place::Several => false,
        }
    }

    /// Moves the homes of this site, which stops, to the linked member that has most of its WAL. Returns the name of that site.
    pub fn hand_over(&mut self, now: Now) -> Option<NodeName> {
        let now = self.read_clock(now);
        self.take_over(now);
        let me = self.name();
        let mine = self.store.homes().iter().filter(|(_, home)| home.site == me.as_str());
        let mine: Vec<Vec<u8>> = mine.map(|(prefix, _)| prefix.clone()).collect();
        if mine.is_empty() || !self.readiness.is_ready || self.is_loading() {
            return None;
        }
        // The store's clock may still be ahead of that of the previous home.
        let time = self.store.now().min(now.wall.saturating_sub(self.store.lag()));
        let linked = self.others().into_iter().filter_map(|name| Some((name, self.peer(name)?)));
        let level = linked.filter(|(_, peer)| peer.is_linked() && peer.time > 0);
        let level = level.filter(|(name, _)| self.has_right_clock(*name));
        let (heir, _) = level.max_by_key(|(_, peer)| peer.known())?;
        for prefix in mine {
            self.store.pass_home(&prefix, heir.as_str(), time);
        }
        Some(heir)
    }

    /// Returns true if the site can pass its homes on although its WAL cannot be written: it may send all its frames.
    pub fn can_move_unlogged(&self, wal: &impl Wal) -> bool {
        self.is_marked() && self.decides() && !self.has_unsynced_escrow(wal)
    }

    /// Takes the homes that other sites have handed over. If this site's clock is ahead of theirs, it stands still for that time,
    /// and the site decides nothing meanwhile: otherwise locks would end too early.
    pub(crate) fn take_over(&mut self, now: Now) {
        if self.is_loading() || self.only_reads() || self.is_clock_unverified() {
            return;
        }
        self.recheck(now);
        // An earlier incarnation may have taken the home already, and passed it on.
        if self.has_lost_changes() {
            return;
        }
        let me = self.name();
        while let Some((prefix, time)) = self.store.handed_over() {
            // The time since a hand-over from before this start says nothing about the clocks.
            let is_recent = self.started.is_some_and(|started| time + MAX_CLOCK_SKEW >= started);
            let lag = if is_recent { now.wall.saturating_sub(time).min(MAX_CLOCK_SKEW) } else { 0 };
            self.store.set_lag(lag.max(self.store.lag()));
            self.readiness.follows = true;
            self.store.set_home(&prefix, me.as_str(), false);
        }
        if self.readiness.follows {
            self.readiness.follows = self.store.now() > now.wall.saturating_sub(self.store.lag());
        }
    }

    /// Lets a clock that follows that of an earlier home catch up, as slowly as clocks are usually corrected.
    pub(crate) fn catch_up(&mut self, now: Now) {
        let lag = self.store.lag();
        if lag > 0 && now.steady >= self.readiness.next_millisecond {
            self.store.set_lag(lag - 1);
            self.readiness.next_millisecond = now.steady + 2000;
        }
    }

    /// Returns the home of a task, if there is one.
    pub(crate) fn home_of(&self, task: &Task) -> Option<&str> {
        let (prefix, home) = self.store.home_of(&task.key)?;
        let is_bound =
            !(home.site.is_empty() || prefix.is_empty() && task.waits_everywhere() || self.only_reads());
        is_bound.then_some(home.site.as_str())
    }

    /// Returns true if this site decides about a task. Cancelled ones have no commands.
    pub(crate) fn is_home_for(&self, task: &Task) -> bool {
        task.commands.is_empty() || self.home_of(task).is_none_or(|site| site == self.name().as_str())
    }

    /// Returns the time since the latest sign of a home in milliseconds, or `None` if it is not linked.
    pub(crate) fn silence_of(&self, home: &str) -> Option<u64> {
        if home == self.name().as_str() {
            return Some(0);
        }
        let peer = self.peer(NodeName::new(home)).filter(|peer| peer.is_linked())?;
        Some(self.store.now().saturating_sub(peer.heard()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::snapshot::tests::site;
    use crate::{Effect, Input, MemoryWal};

    /// Lets two linked sites exchange what they know.
    fn exchange(sites: &mut [(Site, MemoryWal, Now); 2]) {
        for from in [0, 1, 0, 1] {
            let (site, wal, now) = &mut sites[from];
            let (me, other, mut out) = (site.name(), ["tokyo", "paris"][from], Vec::new());
            site.step(Input::Tick, wal, *now, &mut out);
            site.step(Input::Room(other.into(), 1 << 20), wal, *now, &mut out);
            let (site, wal, now) = &mut sites[1 - from];
            for effect in out {
                if let Effect::Send(_, message) = effect {
                    site.step(Input::Received(me, &message), wal, *now, &mut Vec::new());
                }
            }
        }
    }

    #[test]
    fn a_site_that_stops_right_after_it_became_the_home_passes_it_on() {
        // The clock of tokyo is ahead, so it has to wait before it decides.
        let mut sites = [("paris", 10_000), ("tokyo", 13_000)]
            .map(|(name, wall)| (site(name), MemoryWal::default(), Now { wall, steady: 10_000 }));
        let hellos = [0, 1].map(|at| sites[at].0.hello(0, Vec::new()));
        assert_eq!((sites[0].0.link(&hellos[1]), sites[1].0.link(&hellos[0])), (Ok(true), Ok(true)));
        exchange(&mut sites);
        sites[0].0.store.set_home(b"", "tokyo", false);
        exchange(&mut sites);
        let (tokyo, _, now) = &mut sites[1];
        assert!(tokyo.readiness.follows && !tokyo.store.has_other_homes());
        assert_eq!(tokyo.hand_over(*now), Some("paris".into()));
        exchange(&mut sites);
        let [(paris, ..), (tokyo, ..)] = &sites;
        assert!(paris.decides() && !paris.store.has_other_homes() && tokyo.store.has_other_homes());
        assert_eq!(paris.store.lag(), 0);
    }

    #[test]
    fn a_home_that_was_handed_over_before_a_start_does_not_change_the_clock() {
        let (mut paris, mut wal, mut out) = (site("paris"), MemoryWal::default(), Vec::new());
        paris.store.set_time(10_000);
        paris.store.pass_home(b"", "paris", 10_000);
        let now = Now { wall: 60_000, steady: 1 };
        paris.step(Input::Tick, &mut wal, now, &mut out);
        assert_eq!((paris.store.lag(), paris.store.handed_over()), (0, None));
    }
}
