//! The health of a shard's homes, for `INFO` and the log.

use std::collections::BTreeMap;

use quipu_crdt::NodeName;
use quipu_site::{HomeState, Peer, Site};
use quipu_store::{AwaitedElection, ELECTED, Mode};

use super::election;
use crate::clock::monotonic;
use crate::logging::Logger;

/// The time for which a problem must last before it is logged, in milliseconds. Every start causes a brief one.
const LOG_AFTER: u64 = 3000;

const NO_HOME: &str = "the cluster has no home, so every site grants locks and pops elements on its own: run `quipu home SITE` \
    with the name of a site";

/// The homes of one shard, as of the latest tick.
#[derive(Default)]
pub(crate) struct HomeHealth {
    /// The status and the problem of each home, by the name of its site. `AUTO` stands for the elected home.
    homes: BTreeMap<String, (&'static str, Option<String>)>,
    /// True if several sites have no home of all keys, and no operator has chosen that.
    is_missing: bool,
    /// True if a home is fixed only because too few voters are left.
    is_suspended: bool,
    /// The monotonic time since which there are problems.
    problems_since: Option<u64>,
    /// The problems that were logged last.
    logged: Vec<String>,
    /// The mode of each prefix, or `None` while the site is loading.
    modes: Option<BTreeMap<Vec<u8>, Mode>>,
}

impl HomeHealth {
    pub(super) fn new(site: &Site) -> Self {
        Self {
            modes: modes_of(site),
            ..Self::default()
        }
    }

    /// Returns each home's name and status, and whether it has a problem.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = (&str, &'static str, bool)> {
        self.homes
            .iter()
            .map(|(site, (status, problem))| (site.as_str(), *status, problem.is_some()))
    }

    pub(crate) const fn is_missing(&self) -> bool {
        self.is_missing
    }

    /// Returns the problems of all homes, each with a hint at its fix.
    pub(crate) fn problems(&self) -> impl Iterator<Item = &str> {
        let problems = self
            .homes
            .values()
            .filter_map(|(_, problem)| problem.as_deref());
        problems
            .chain(self.is_missing.then_some(NO_HOME))
            .chain(self.is_suspended.then_some(election::SUSPENDED))
    }

    /// Updates the state of the homes, and logs changes. `is_writable` is false while the WAL cannot be written.
    pub(super) fn tick(&mut self, site: &Site, is_writable: bool, logger: &Logger) {
        let is_member = !site.is_read_replica() && !site.is_loading();
        let has_others = is_member && site.members().len() > 1;

        let fixed = site
            .home_states()
            .into_iter()
            .filter(|(name, _)| is_member && *name != ELECTED);
        let elected = if is_member || site.is_witness() {
            site.election()
        } else {
            None
        };
        let elected = elected.map(|status| ("AUTO".to_owned(), election::describe(site, &status)));
        let fixed = fixed.map(|(name, state)| {
            // A site does not read its links while it cannot write, so silence means nothing.
            let is_unread = !is_writable && site.peer(name.into()).is_some_and(Peer::is_linked);
            let state = if is_unread { HomeState::Up } else { state };
            let is_unwritable = name == site.name().as_str() && !is_writable;
            (name.to_owned(), describe(name, &state, is_unwritable))
        });
        self.homes = fixed.chain(elected).collect();
        self.is_suspended =
            is_member && site.awaited_election() == Some(AwaitedElection::Suspended);
        self.is_missing = has_others && !site.home_map().all().contains_key(&b""[..]);

        self.log_modes(site, logger);
        self.log_problems(logger);
    }

    /// Logs new problems once there have been problems for `LOG_AFTER`, or at once if the cluster has no home. Also
    /// logs the end of all problems.
    fn log_problems(&mut self, logger: &Logger) {
        let problems: Vec<String> = self.problems().map(str::to_owned).collect();
        self.problems_since =
            (!problems.is_empty()).then(|| self.problems_since.unwrap_or_else(monotonic));

        let is_due = self.problems_since.is_none_or(|problems_since| {
            self.is_missing || monotonic() - problems_since >= LOG_AFTER
        });
        if !is_due || problems == self.logged {
            return;
        }

        for problem in &problems {
            if !self.logged.contains(problem) {
                logger.warn(problem);
            }
        }
        if problems.is_empty() {
            logger.notice("all homes are available");
        }
        self.logged = problems;
    }

    /// Logs the changes of modes. The flags of any starting site can cause them.
    fn log_modes(&mut self, site: &Site, logger: &Logger) {
        let previous = std::mem::replace(&mut self.modes, modes_of(site));
        let (Some(old), Some(new)) = (&previous, &self.modes) else {
            return;
        };

        let removed = old.keys().filter(|prefix| !new.contains_key(*prefix));
        for prefix in new.keys().chain(removed) {
            let mode = site.home_map().mode_of(prefix);
            if old.get(prefix) != new.get(prefix) {
                logger.notice(format!(
                    "the consistency of {}* is now {mode}",
                    prefix.escape_ascii()
                ));
            }
        }
    }
}

/// Returns a home's status and problem. `is_unwritable` means that it is this site, with a failed WAL.
fn describe(site: &str, state: &HomeState, is_unwritable: bool) -> (&'static str, Option<String>) {
    let list = |names: &[NodeName]| {
        names
            .iter()
            .map(NodeName::as_str)
            .collect::<Vec<_>>()
            .join(", ")
    };

    let (status, problem) = match state {
        _ if is_unwritable => (
            "unwritable",
            "cannot write its write-ahead log: fix the error that `INFO persistence` shows, or if there is another site, \
             move the home with `quipu home SITE` at this one".to_owned(),
        ),
        HomeState::Up => return ("up", None),
        HomeState::Unreachable => (
            "unreachable",
            "is unreachable, so strong keys and locks fail: restart the missing sites, or if they are lost, run \
             `quipu home SITE --force`".to_owned(),
        ),
        HomeState::CatchingUp { linked, absent } if absent.is_empty() && !linked.is_empty() => {
            ("catching_up", format!("decides nothing until it has caught up with {}", list(linked)))
        }
        HomeState::CatchingUp { absent, .. } => {
            let awaited = if absent.is_empty() { "its cluster".to_owned() } else { list(absent) };
            let hint = format!("to go on without, run `quipu home {site} --force` at this site");
            ("catching_up", format!("may lack earlier decisions, and waits for {awaited}: {hint}"))
        }
    };
    (status, Some(format!("the home {site} {problem}")))
}

/// Returns the mode of each prefix, or `None` while the site is loading.
fn modes_of(site: &Site) -> Option<BTreeMap<Vec<u8>, Mode>> {
    let modes = site
        .home_map()
        .modes()
        .map(|(prefix, mode)| (prefix.to_vec(), mode));
    (!site.is_loading()).then(|| modes.collect())
}
