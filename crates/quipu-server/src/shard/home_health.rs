//! The health of the homes, for the operator, and the move of a home whose disk is full.

use std::collections::BTreeMap;
use std::fmt::{self, Write as _};

use quipu_crdt::NodeName;
use quipu_site::data_dir::mark_behind;
use quipu_site::{HomeState, Peer, Wal};
use quipu_store::{HOMES, Output, Replies, Reply, lean};

use crate::acl::Occasion;
use crate::client::commands::Known;
use crate::client::session::Session;
use crate::clock::steady;
use crate::logging::Level;
use crate::server::Server;
use crate::storage::files::Directory;

/// Time for which a problem must last before it is logged, in milliseconds. Every start has a short one.
const LOG_AFTER: u64 = 3000;

const NO_HOME: &str = "the cluster has no home, so every site grants locks and pops elements on its own: run `quipu home SITE` \
    with the name of a site";

const CANNOT_MOVE: &str = "MISCONF the write-ahead log cannot be written, and the home cannot be moved safely: free disk space, or \
    stop this site and run `quipu home SITE --force` at another one";

/// The homes of one shard, as of the latest tick.
#[derive(Default)]
pub(crate) struct HomeWatch {
    /// The status of each home, and its problem.
    homes: BTreeMap<String, (&'static str, Option<String>)>,
    /// True if several sites have no home of all keys, and no operator has chosen that.
    is_missing: bool,
    /// The time since which there are problems.
    since: Option<u64>,
    /// The problems that were logged last.
    logged: Vec<String>,
    mark: Mark,
}

/// The state of the directory's [mark](mark_behind).
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Mark {
    /// The start may have left the mark.
    #[default]
    Inherited,
    /// The mark is there because the log cannot be written.
    Set,
    /// The mark is removed once the log is synced up to this position.
    Until(u64),
    Removed,
}

impl HomeWatch {
    fn problems(&self) -> impl Iterator<Item = &str> {
        let problems = self.homes.values().filter_map(|(_, problem)| problem.as_deref());
        problems.chain(self.is_missing.then_some(NO_HOME))
    }
}

impl Server {
    /// Updates the state of the entered shard's homes, and logs changes.
    pub(crate) fn watch_homes(&mut self) {
        let is_member = !self.site.only_reads() && !self.site.is_loading();
        let has_others = is_member && self.site.members().len() > 1;
        self.keep_mark(has_others);
        let (site, is_writable) = (&self.shard.site, !self.wal.disk().has_problem());
        let states = site.home_states().into_iter().filter(|_| is_member);
        let homes = states.map(|(name, state)| {
            // A site does not read its links while it cannot write, so silence means nothing.
            let is_unheard = !is_writable && site.peer(name.into()).is_some_and(Peer::is_linked);
            let state = if is_unheard { HomeState::Up } else { state };
            (name.to_owned(), describe(name, &state, name == site.name().as_str() && !is_writable))
        });
        let watch = &mut self.shard.home_watch;
        watch.homes = lean::collect(homes);
        watch.is_missing =
            has_others && site.store.format() >= HOMES && !site.store.homes().contains_key(&b""[..]);
        let problems: Vec<String> = watch.problems().map(str::to_owned).collect();
        watch.since = (!problems.is_empty()).then(|| watch.since.unwrap_or_else(steady));
        let is_due = watch.since.is_none_or(|since| watch.is_missing || steady() - since >= LOG_AFTER);
        if is_due && problems != watch.logged {
            let before = std::mem::replace(&mut watch.logged, problems.clone());
            for problem in problems.iter().filter(|problem| !before.contains(problem)) {
                self.logger.log(Level::Warning, problem);
            }
            if problems.is_empty() {
                self.logger.log(Level::Notice, "all homes are available");
            }
        }
    }

    /// Marks the directory as behind while other sites get frames that the log lacks, and removes the mark once the disk has everything.
    /// The next tick repeats what fails. Until then, the home cannot be moved, or a start waits for all members.
    fn keep_mark(&mut self, has_others: bool) {
        let mark = |behind| mark_behind(&Directory(self.directory.clone()), behind).is_ok();
        let has_problem = self.wal.disk().has_problem();
        self.home_watch.mark = match self.home_watch.mark {
            Mark::Set if has_problem => Mark::Set,
            _ if has_problem && has_others && mark(true) => Mark::Set,
            Mark::Inherited | Mark::Set if !has_problem && !self.site.is_behind() => {
                self.wal.disk().sync();
                Mark::Until(self.wal.end())
            }
            Mark::Until(end) if self.wal.synced() >= end && mark(false) => Mark::Removed,
            unchanged => unchanged,
        };
        let is_marked = self.home_watch.mark == Mark::Set;
        self.site.note_marked(is_marked);
    }

    /// Returns the status of each home. Of several ranges, a problem counts.
    pub(crate) fn home_statuses(&self) -> BTreeMap<&str, &'static str> {
        let mut all = BTreeMap::new();
        for (site, (status, problem)) in self.shards().flat_map(|shard| &shard.home_watch.homes) {
            if problem.is_some() || !all.contains_key(site.as_str()) {
                all.insert(site.as_str(), *status);
            }
        }
        all
    }

    /// Returns true if the sites of some range have no home of all keys.
    pub(crate) fn lacks_home(&self) -> bool {
        self.shards().any(|shard| shard.home_watch.is_missing)
    }

    /// Returns the problems of all homes, each with its cure.
    pub(crate) fn home_problems(&self) -> Vec<String> {
        let mut all: Vec<String> =
            self.shards().flat_map(|shard| shard.home_watch.problems()).map(str::to_owned).collect();
        lean::sort(&mut all);
        all.dedup();
        all
    }

    /// Writes the lines of `INFO replication` about homes.
    pub(crate) fn write_homes(&self, text: &mut String) -> fmt::Result {
        for (index, (site, status)) in self.home_statuses().into_iter().enumerate() {
            write!(text, "home{index}:site={site},status={status}\r\n")?;
        }
        let (is_missing, problems) = (u8::from(self.lacks_home()), self.home_problems().join("; "));
        write!(text, "home_missing:{is_missing}\r\nhome_problem:{problems}\r\n")
    }
}

/// Returns the status of a home, and its problem. `is_unwritable` is true if it is this site, and the log cannot be written.
fn describe(site: &str, state: &HomeState, is_unwritable: bool) -> (&'static str, Option<String>) {
    let list = |names: &[NodeName]| names.iter().map(NodeName::as_str).collect::<Vec<_>>().join(", ");
    let (status, problem) = match state {
        _ if is_unwritable => (
            "unwritable",
            "cannot write its write-ahead log: free disk space, or move the home with `quipu home SITE` at this site".to_owned(),
        ),
        HomeState::Up => return ("up", None),
        HomeState::Unreachable => (
            "unreachable",
            "is unreachable, so locks, pops and scripts fail: if it is lost, run `quipu home SITE --force`".to_owned(),
        ),
        HomeState::CatchingUp { linked, absent } if absent.is_empty() && !linked.is_empty() => {
            ("catching_up", format!("decides nothing until it has caught up with {}", list(linked)))
        }
        HomeState::CatchingUp { absent, .. } => {
            let awaited = if absent.is_empty() { "its cluster".to_owned() } else { list(absent) };
            let cure = format!("to go on without, run `quipu home {site} --force` at this site");
            ("catching_up", format!("may lack earlier decisions, and waits for {awaited}: {cure}"))
        }
    };
    (status, Some(format!("the home {site} {problem}")))
}

impl Session {
    /// Runs a planned move of a home that was refused with `problem`, if only the log prevents it. Returns false for any other command.
    ///
    /// The move is sent to the other sites without being logged. If this site crashes, its directory's mark makes it learn of the move
    /// before it decides again.
    #[cold]
    pub(crate) fn move_unlogged(
        &mut self,
        server: &mut Server,
        command: Known,
        args: &[&[u8]],
        problem: &str,
    ) -> bool {
        let is_move = command.name() == "quipu.home" && args.len() == 3 && !self.transaction.is_open();
        if !is_move || !problem.starts_with("MISCONF the write-ahead log") {
            return false;
        }
        if server.acl.is_on
            && let Some(denial) = server.deny(&self.client, command, args, Occasion::Sent)
        {
            self.out.error(&denial);
            return true;
        }
        let mut replies = Replies::default();
        for range in server.held() {
            server.enter(range);
            if server
                .site
                .store
                .home_of(args[1])
                .is_none_or(|(_, home)| home.site != server.site.name().as_str())
            {
                continue;
            }
            server.commit();
            server.keep_mark(true);
            if server.wal.disk().has_problem() && !server.site.can_move_unlogged(&server.wal) {
                replies.error(CANNOT_MOVE);
            } else {
                server.site.store.execute(args, &mut replies);
                server.commit();
            }
        }
        server.enter(self.range);
        let replies = replies.take();
        match replies.iter().find(|reply| matches!(reply, Reply::Error(_))) {
            Some(Reply::Error(error)) => self.out.error(error),
            _ if replies.is_empty() => return false,
            _ => self.out.status("OK"),
        }
        true
    }
}
