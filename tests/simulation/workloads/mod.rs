//! The clients of a run, and the checks of what they have seen. A client learns nothing before the host has released
//! its reply.
//!
//! - `counts.rs`: increments and resets, against the law that nothing is lost or counts twice.
//! - `retries.rs`: further clients of that workload, which resend transactions with an id.
//! - `random/`: commands of all types, against a model of their merge rules.
//! - `homes.rs`, `batches.rs`: pops, locks and transactions at a fixed home. `stock.rs`: bounded counters.
//! - `strong.rs`, `pipelines.rs`: keys in strong mode. `order.rs` checks their histories.
//! - `failover/`: decisions at an elected home.
//! - `connection.rs`: a client's connection, which forwards commands as the server's does.

mod batches;
pub(crate) mod connection;
pub(crate) mod counts;
pub(crate) mod failover;
pub(crate) mod homes;
mod order;
pub(crate) mod pipelines;
pub(crate) mod random;
pub(crate) mod retries;
pub(crate) mod stock;
pub(crate) mod strong;

use quipu_crdt::ReplicaId;
use quipu_site::Outcome;
use quipu_store::{Replies, Reply, play};

use crate::cluster::{Cluster, Event};
use crate::run::ensure;
use failover::Work;

/// The commands that clients use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    /// Random commands of all types.
    Random,
    /// Increments and resets of counters, hash fields and scores, at any site and at the home.
    Counts,
    /// Mostly `APPEND`, `SETRANGE` and `BITFIELD` on long strings.
    Strings,
    /// Mostly keys and fields with a TTL.
    Expiry,
    /// Mostly counters with a TTL, none of which may be purged while another site can still extend it.
    Purges,
    /// Commands that a home decides.
    Homes,
    /// Sales from stocks.
    Stocks,
    /// Like `Stocks`, but the stocks are strong most of the time, so that their home sells them.
    StrongStocks,
    /// Reads and writes of keys in strong mode.
    Strong,
    /// Connections with several open requests.
    Pipelines,
    /// Like `Pipelines`, with local commands mixed in. Commands that cannot run yet wait in the input buffer.
    MixedPipelines,
    /// The clients of an elected home.
    Failover {
        work: &'static [Work],
        /// The database that clients flush. For 0 they call `FLUSHALL`, so their only other work can be `Add`.
        flushed: usize,
    },
}

impl Workload {
    /// Returns true if all commands are recorded in the [`History`](random::History).
    pub(crate) const fn has_history(self) -> bool {
        matches!(
            self,
            Self::Random | Self::Counts | Self::Strings | Self::Expiry | Self::Purges
        )
    }
}

impl Cluster {
    /// Creates the keys and modes that the clients need, and waits until all sites have them.
    pub(crate) fn prepare_workload(&mut self) -> Result<(), String> {
        const STRONG: &str = "QUIPU.CONSISTENCY xs STRONG";

        self.converge()?;
        match self.profile.workload {
            Workload::Counts => {
                self.run_until_goal(|cluster| {
                    let has_home = !cluster.profile.elects || cluster.leader().is_some();
                    ensure(has_home, || "no leader is elected".to_owned())
                })?;
            }
            Workload::Homes => self.configure("XGROUP CREATE xs g 0 MKSTREAM")?,
            Workload::Strong
            | Workload::StrongStocks
            | Workload::Pipelines
            | Workload::MixedPipelines => {
                self.configure(STRONG)?;
            }
            Workload::Failover { work, flushed } => {
                self.configure(STRONG)?;
                self.configure("XGROUP CREATE stream group 0 MKSTREAM")?;
                return self.prepare_failover(work, flushed);
            }
            _ => return Ok(()),
        }
        self.converge()
    }

    /// Lets clients act from now on.
    pub(crate) fn begin_work(&mut self) {
        self.is_working = true;
        if !self.is_work_scheduled {
            self.next_command();
        }
    }

    pub(crate) const fn end_work(&mut self) {
        self.is_working = false;
    }

    /// Runs one random action of a client at a random site, and schedules the next.
    pub(crate) fn next_command(&mut self) {
        self.is_work_scheduled = self.is_working;
        if !self.is_working {
            return;
        }

        let delay = self.rng.u64(1..=2 * self.profile.interval);
        self.schedule(delay, Event::NextCommand);
        let readable = self.machines_where(|at| self.is_readable(at));
        match self.rng.choice(readable) {
            Some(at) if self.is_writable(at) => self.act(at),
            Some(at) if self.profile.workload.has_history() => self.read_all(at),
            _ => {}
        }
    }

    /// Runs one random action of a client at a site that accepts writes.
    pub(crate) fn act(&mut self, at: usize) {
        self.set_time(at);
        self.enforce_memory_limit(at);
        match self.profile.workload {
            Workload::Counts => {
                self.retry_event(at);
                self.use_counter(at);
            }
            Workload::Homes => self.use_home(at),
            Workload::Stocks | Workload::StrongStocks => self.use_stock(at),
            Workload::Strong => self.use_strong(at),
            Workload::Pipelines | Workload::MixedPipelines => self.use_pipelines(at),
            Workload::Failover { .. } => {
                let work = self.draw(self.clients.work);
                self.run_work(at, work);
            }
            _ => self.run_random_commands(at),
        }
    }

    /// The final check, after the recovery.
    pub(crate) fn check_workload(&mut self) -> Result<(), String> {
        if let Workload::Failover { .. } = self.profile.workload {
            return self.check_failover();
        }

        self.converge()?;
        match self.profile.workload {
            Workload::Counts => self.check_counts().and_then(|()| self.check_retries()),
            Workload::Homes => self.check_homes(),
            Workload::Stocks | Workload::StrongStocks => self.check_stocks(),
            Workload::Strong => self.check_logs(),
            Workload::Pipelines | Workload::MixedPipelines => self.check_pipelines(),
            _ => self.check_history(),
        }?;
        self.take_violation()
    }

    /// Passes the outcome of a request to the client that waits for it.
    pub(crate) fn route_answer(&mut self, at: usize, number: u64, outcome: &Outcome) {
        if let Workload::Failover { .. } = self.profile.workload {
            return self.answer(at, number, outcome);
        }

        let is_handled = self.serve_buyer(at, number, outcome)
            || self.end_count(at, number, outcome)
            || self.end_access(at, number, outcome)
            || self.end_pipelined(at, number, outcome);
        if !is_handled {
            self.end_call(at, number, outcome);
        }
    }

    /// Forgets the clients of a process that has ended.
    pub(crate) fn disconnect_clients(&mut self, at: usize) {
        let incarnation = self.machines[at].incarnation();
        self.clients.disconnect(at);
        self.disconnect_buyers(at);
        self.drop_calls(at, incarnation);
        self.drop_held_pops(at);
        self.replace_connection(at);
        self.drop_uncommitted(at, incarnation);
    }

    /// Ends the requests of an incarnation that a received snapshot has replaced. Their clients must have been told.
    pub(crate) fn end_incarnation(&mut self, at: usize, incarnation: ReplicaId) {
        let is_departing = self.nemesis.is_stopping(at);
        let result = self.home_clients.check_all_ended(incarnation, is_departing);
        self.record_check(result);
        self.drop_calls(at, incarnation);
    }

    /// Runs a command at the first site, which is the home of a new cluster.
    fn configure(&mut self, line: &str) -> Result<(), String> {
        self.set_time(0);
        let reply = self.call(0, line);
        self.commit(0);
        ensure(reply == Reply::Status("OK".into()), || {
            format!("{line} fails: {reply:?}")
        })
    }
}

/// Returns the elements of an array. Other replies have none.
pub(crate) fn parts(reply: Reply) -> Vec<Reply> {
    if let Reply::Array(parts) = reply {
        parts
    } else {
        Vec::new()
    }
}

/// Returns the text of a bulk string.
pub(crate) fn text(reply: Reply) -> Option<String> {
    if let Reply::Bulk(text) = reply {
        String::from_utf8(text).ok()
    } else {
        None
    }
}

/// Decodes a recorded reply.
pub(crate) fn decode_reply(reply: &[u8]) -> Reply {
    let mut replies = Replies::default();
    play(reply, &mut replies);
    // The reply to a client that has timed out is empty.
    replies.take().pop().unwrap_or(Reply::Null)
}
