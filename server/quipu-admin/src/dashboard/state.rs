//! The sites and their links, as the page of `quipu demo --sites` shows them. The page is a shop with a counter of
//! likes, a cart, a stock of lamps and a lock.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::{Value as Json, json};

/// The names of the sites. The first one bootstraps the cluster, and is the first home.
pub(super) const NAMES: [&str; 3] = ["Paris", "Tokyo", "Oslo"];

/// The sites and the links that are cut.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct State {
    pub(super) sites: [Site; 3],
    /// The cut links, as pairs of site indexes with the smaller one first.
    pub(super) cuts: BTreeSet<(usize, usize)>,
    /// The latest fencing token that a home has reported.
    pub(super) fence: Option<Fence>,
    /// The time for which a decision had to wait when the home was last killed.
    pub(super) failover: Option<Duration>,
}

/// The fencing token of a holder of the lock.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fence {
    pub(super) holder: String,
    pub(super) token: String,
    /// The term of the home that has reported it.
    pub(super) term: u64,
}

/// One site.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Site {
    pub(super) port: u16,
    pub(super) phase: Phase,
    /// The content at the last successful poll.
    pub(super) content: Content,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Phase {
    Stopped,
    /// The process runs, and does not answer yet.
    #[default]
    Starting,
    Running,
}

/// The values of one site.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) likes: i64,
    pub(super) cart: BTreeMap<String, i64>,
    /// The remaining lamps at all sites, as far as this site knows.
    pub(super) total_stock: i64,
    /// The remaining lamps that this site has the rights to sell.
    pub(super) own_stock: i64,
    /// The holder, and the seconds until the lock expires.
    pub(super) lock: Option<(String, u64)>,
    /// The demo's keys to which another client has given a value of another type.
    pub(super) overwritten: BTreeSet<&'static str>,
    /// The elected home, which decides about the lock. Empty if this site knows none.
    pub(super) home: String,
    /// The number of the latest election that this site knows.
    pub(super) term: u64,
    /// The number of voters.
    pub(super) voters: usize,
    /// The linked sites that have all changes of this site.
    pub(super) up_to_date: BTreeSet<String>,
}

impl State {
    /// Returns the connected component of each site, named by its lowest site index. `[0, 0, 0]` means no partition. A
    /// site that is not running is a component of its own.
    pub(super) fn groups(&self) -> [usize; 3] {
        let mut groups = [0, 1, 2];
        let is_open = |one: usize, other: usize| {
            [one, other]
                .iter()
                .all(|site| self.sites[*site].phase == Phase::Running)
                && !self.cuts.contains(&(one, other))
        };

        // Two passes propagate the smallest number along any path of three sites.
        for _ in 0..2 {
            for (one, other) in [(0, 1), (0, 2), (1, 2)] {
                if is_open(one, other) {
                    let first = groups[one].min(groups[other]);
                    (groups[one], groups[other]) = (first, first);
                }
            }
        }
        groups
    }

    /// Returns the index of the elected home. A deposed leader may still claim the role, so the highest term wins.
    pub(super) fn home(&self) -> Option<usize> {
        let leads = |site: &usize| {
            self.sites[*site].phase == Phase::Running
                && self.sites[*site].content.home == NAMES[*site]
        };
        (0..3)
            .filter(leads)
            .max_by_key(|site| self.sites[*site].content.term)
    }

    /// Returns true if there is a home, and each site follows it and knows three voters.
    pub(super) fn can_fail_over(&self) -> bool {
        let follows =
            |site: &Site, home: usize| site.content.home == NAMES[home] && site.content.voters == 3;
        self.home()
            .is_some_and(|home| self.sites.iter().all(|site| follows(site, home)))
    }

    /// Returns the fencing token, unless it is outdated: its holder and its term must match those at the current home.
    pub(super) fn current_fence(&self) -> Option<&Fence> {
        let Content { lock, term, .. } = &self.sites[self.home()?].content;
        let (holder, _) = lock.as_ref()?;
        self.fence
            .as_ref()
            .filter(|fence| fence.holder == *holder && fence.term == *term)
    }

    /// Returns true if all sites run and are connected, and no link that is up has any lag.
    pub(super) fn is_settled(&self) -> bool {
        let has_all =
            |one: usize, other: usize| self.sites[one].content.up_to_date.contains(NAMES[other]);
        self.groups() == [0; 3]
            && [(0, 1), (0, 2), (1, 2)].iter().all(|(one, other)| {
                self.cuts.contains(&(*one, *other))
                    || has_all(*one, *other) && has_all(*other, *one)
            })
    }

    /// Returns the state as the page receives it, without the story.
    pub(super) fn json(&self) -> Json {
        let groups = self.groups();
        let sites = NAMES.iter().zip(&self.sites).zip(groups).map(|((name, site), group)| {
            let Content { likes, cart, total_stock, own_stock, lock, home, term, .. } = &site.content;
            let lock = lock.as_ref().map(|(holder, seconds)| json!({"holder": holder, "seconds": seconds}));
            let phase = match site.phase {
                Phase::Stopped => "stopped",
                Phase::Starting => "starting",
                Phase::Running => "running",
            };
            json!({
                "name": name, "port": site.port, "phase": phase, "group": group,
                "likes": likes, "cart": cart, "left": total_stock, "here": own_stock, "lock": lock,
                "home": home, "term": term,
            })
        });
        // A token is text, because JavaScript would round it.
        let fence = self
            .fence
            .as_ref()
            .map(|fence| json!({"holder": fence.holder, "token": fence.token}));
        json!({
            "sites": sites.collect::<Vec<_>>(), "cuts": self.cuts, "home": self.home(), "fence": fence,
            "failover": self.failover.map(|wait| wait.as_secs_f64()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sites_are_in_one_group_while_a_path_connects_them() {
        let mut state = State::default();
        assert_eq!(state.groups(), [0, 1, 2], "none has started");
        state
            .sites
            .iter_mut()
            .for_each(|site| site.phase = Phase::Running);
        assert_eq!(state.groups(), [0, 0, 0]);
        state.cuts.insert((0, 1));
        assert_eq!(state.groups(), [0, 0, 0], "through Oslo");
        state.cuts.insert((1, 2));
        assert_eq!(state.groups(), [0, 1, 0]);
        state.cuts.clear();
        state.sites[2].phase = Phase::Stopped;
        assert_eq!(state.groups(), [0, 0, 2]);
    }

    #[test]
    fn the_home_is_the_running_leader_with_the_highest_term() {
        let mut state = State::default();
        for (site, (home, term)) in
            state
                .sites
                .iter_mut()
                .zip([("Paris", 1), ("Tokyo", 2), ("Tokyo", 2)])
        {
            (site.phase, site.content.home, site.content.term) =
                (Phase::Running, home.into(), term);
        }
        assert_eq!(state.home(), Some(1));
        state.sites[0].content.home.clear();
        state.sites[1].phase = Phase::Stopped;
        assert_eq!(state.home(), None, "Oslo has not noticed yet");
    }
}
