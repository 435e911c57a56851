//! Clients that send a transaction with `QUIPU.ONCE` to several sites, beside those of [`counts`](super::counts).
//!
//! *A site without contested ids shows each event that it knows once, unless a removal had seen the event. Without
//! faults, no id stays contested.*
//!
//! The events of a *round* share their keys. Its *n*-th event adds 8ⁿ, so an octal digit shows how often it has counted.

use quipu_crdt::ReplicaId;
use quipu_store::Reply;

use super::text;
use crate::cluster::Cluster;
use crate::run::ensure;

/// The events of one round. Their sum must be exact as a score.
const ROUND: u32 = 16;

/// The number of latest events that clients still retry.
const RETRIED: u32 = 4;

/// The key's prefix, the increment and the read of each counter.
const COUNTERS: [[&str; 3]; 3] = [
    ["total", "INCRBY KEY ?", "GET KEY"],
    ["usage", "HINCRBYFLOAT KEY f ?", "HGET KEY f"],
    ["top", "ZINCRBY KEY ? m", "ZSCORE KEY m"],
];

/// An execution of an event's transaction.
struct EventRun {
    event: u32,
    last_change: (ReplicaId, u64),
    /// True for each counter from which the run may have been removed.
    is_removed: [bool; COUNTERS.len()],
}

/// The events so far, and their runs.
#[derive(Default)]
pub(crate) struct Retries {
    /// True if the run has these clients.
    pub(crate) is_on: bool,
    latest: u32,
    runs: Vec<EventRun>,
}

impl Cluster {
    /// Lets a client send a new or a recent event, or delete one of its counters.
    pub(crate) fn retry_event(&mut self, at: usize) {
        if !self.retries.is_on
            || self.site(at).rejection(true).is_some()
            || self.host(at).is_backlogged()
        {
            return;
        }
        self.retries.latest += u32::from(self.rng.bool());
        let event = self.retries.latest.saturating_sub(self.rng.u32(..RETRIED));

        let round = self.rng.u32(..=event / ROUND);
        let result = self.check_round(at, round);
        self.record_check(result);

        if self.rng.u8(..20) == 0 {
            let key = key(self.rng.usize(..COUNTERS.len()), event / ROUND);
            let command = format!("{} {key}", self.timing.removal);
            if self.refuses(at, &command) {
                return;
            }
            self.excuse_events(at, Some(key.as_bytes()));
            self.call(at, &command);
            self.trace(|| format!("s{at}: {command}"));
        } else {
            self.send_event(at, event);
        }
        self.finish_write(at);
    }

    /// Records that a site removes a key, or all keys.
    pub(crate) fn excuse_events(&mut self, at: usize, removed: Option<&[u8]>) {
        let mut runs = std::mem::take(&mut self.retries.runs);
        for run in &mut runs {
            let is_seen = self.site(at).inspect().knows_change(run.last_change);
            for (counter, is_removed) in run.is_removed.iter_mut().enumerate() {
                let key = key(counter, run.event / ROUND);
                *is_removed |= is_seen && removed.is_none_or(|it| it == key.as_bytes());
            }
        }
        self.retries.runs = runs;
    }

    /// Records that a site has lost its directory. The runs that only it had can return with a backup, but their
    /// increments stay lost if the counter was reset or compacted meanwhile.
    pub(crate) fn excuse_orphaned_events(&mut self, at: usize) {
        let name = self.machines[at].name;
        let mut runs = std::mem::take(&mut self.retries.runs);
        for run in runs.iter_mut().filter(|run| run.last_change.0.node == name) {
            let mut others = self.running().into_iter();
            if !others.any(|other| self.site(other).inspect().knows_change(run.last_change)) {
                run.is_removed.fill(true);
            }
        }
        self.retries.runs = runs;
    }

    /// Waits until all ids are settled, and checks all counters.
    pub(crate) fn check_retries(&mut self) -> Result<(), String> {
        if !self.retries.is_on {
            return Ok(());
        }
        self.run_until_goal(|cluster| {
            cluster.members().into_iter().try_for_each(|at| {
                let is_contested = cluster.site(at).inspect().keys.has_contested_ids();
                ensure(!is_contested, || format!("s{at} keeps contested ids"))
            })
        })?;

        for at in self.members() {
            (0..=self.retries.latest / ROUND).try_for_each(|round| self.check_round(at, round))?;
        }
        Ok(())
    }

    fn send_event(&mut self, at: usize, event: u32) {
        self.site(at).begin_count(&[]);
        let reply = self.call(at, &format!("QUIPU.ONCE ids {event}"));
        if self.site(at).is_count_accepted() {
            for (counter, [_, increment, _]) in COUNTERS.iter().enumerate() {
                let line = increment.replace("KEY", &key(counter, event / ROUND));
                self.call(at, &line.replace('?', &amount(event).to_string()));
            }
        }
        self.site(at).end_count();
        self.trace(|| format!("s{at}: event {event} -> {reply:?}"));

        if reply == Reply::Integer(1) {
            let store = self.site(at).inspect();
            let last_change = (store.id(), store.version().of(store.id()));
            self.retries.runs.push(EventRun {
                event,
                last_change,
                is_removed: Default::default(),
            });
        }
    }

    fn check_round(&mut self, at: usize, round: u32) -> Result<(), String> {
        if self.site(at).inspect().keys.has_contested_ids() {
            return Ok(());
        }
        let version = self.site(at).inspect().version();

        for (counter, [.., read]) in COUNTERS.iter().enumerate() {
            let (mut known, mut excused) = (0, 0);
            for run in self
                .retries
                .runs
                .iter()
                .filter(|run| run.event / ROUND == round)
            {
                let (author, number) = run.last_change;
                known |= amount(run.event) * u64::from(number <= version.of(author));
                excused |= amount(run.event) * u64::from(run.is_removed[counter]);
            }

            let key = key(counter, round);
            let shown = text(self.call(at, &read.replace("KEY", &key)));
            let shown = shown.map_or(0, |text| text.parse().unwrap_or(u64::MAX));
            ensure(shown | (known & excused) == known, || {
                format!(
                    "s{at} shows {key} = {shown:#o}, but knows {known:#o}, of which {excused:#o} may be removed"
                )
            })?;
        }
        Ok(())
    }
}

fn key(counter: usize, round: u32) -> String {
    format!("{}{round}", COUNTERS[counter][0])
}

const fn amount(event: u32) -> u64 {
    8_u64.pow(event % ROUND)
}
