//! Clients of keys in strong mode, and an operator who moves homes and changes modes meanwhile.
//!
//! The clients append to logs and read them. `order.rs` checks the history. There are no power cuts, after
//! which a home may repeat decisions.
//!
//! A *log* here is a list or a string that only grows. An *access* is one append to it, or one read.

use std::collections::BTreeMap;

use quipu_crdt::ReplicaId;
use quipu_site::forwarding::ForwardError;
use quipu_site::{Outcome, Placement};
use quipu_store::{CommandSpec, Database, Reply};

use crate::cluster::Cluster;
use crate::run::ensure;
use crate::workloads::connection::{Connection, Submitted};
use crate::workloads::order::{
    Access, Completion, check_at_most_once, check_linearizable, check_visibility,
};
use crate::workloads::{parts, text};

/// A list that is always in strong mode, whichever prefix decides its home.
pub(crate) const LIST: &str = "xs:list";

/// A string that is always in strong mode. An append replaces its whole value, so it merges as a register does.
pub(crate) const STRING: &str = "xs:string";

/// A list whose mode changes.
const CHANGING: &str = "xm";

/// The length of a value in [`STRING`].
const DIGITS: usize = 4;

/// The history of all logs.
#[derive(Default)]
pub(crate) struct Logs {
    history: Vec<Access>,
    /// The accesses that wait for a home, each with its connection, by request.
    open: BTreeMap<(ReplicaId, u64), (usize, Connection)>,
    /// The number of invocations and completions so far. Many of them share a millisecond.
    step: u64,
}

impl Logs {
    /// Records the invocation of an append or a read. Returns its index, which is also the appended value, and its
    /// command line.
    pub(crate) fn invoke(
        &mut self,
        key: &'static str,
        appends: bool,
        site: usize,
        connection: usize,
    ) -> (usize, String) {
        let index = self.history.len();
        self.step += 1;
        let value = appends.then_some(index);
        let invoked = self.step;
        let completion = Completion::Unknown;
        self.history.push(Access {
            key,
            value,
            site,
            connection,
            is_at_home: true,
            invoked,
            completion,
        });
        (
            index,
            value.map_or_else(|| read_command(key), |value| append_command(key, value)),
        )
    }

    /// Records the reply to an access. Fails if the reply has the wrong type.
    pub(crate) fn complete(&mut self, index: usize, reply: Reply) -> Result<(), String> {
        self.step += 1;
        let access = &mut self.history[index];
        let at = self.step;
        access.completion = match (access.value, reply) {
            (Some(_), Reply::Integer(length)) => {
                let length = usize::try_from(length).expect("a length is positive");
                Completion::Appended {
                    at,
                    length: if access.key == STRING {
                        length / DIGITS
                    } else {
                        length
                    },
                }
            }
            (None, reply @ (Reply::Array(_) | Reply::Bulk(_) | Reply::Null)) => Completion::Read {
                at,
                values: values(reply),
            },
            (_, reply) => return Err(format!("{access:?} gets the reply {reply:?}")),
        };
        Ok(())
    }

    /// Records that an access has not run, and never will.
    pub(crate) fn refuse(&mut self, index: usize) {
        self.history[index].completion = Completion::Refused;
    }

    /// Checks that the accesses to a log are linearizable, given its final content.
    pub(crate) fn check(&self, key: &str, log: &[usize]) -> Result<(), String> {
        let history: Vec<&Access> = self
            .history
            .iter()
            .filter(|access| access.key == key)
            .collect();
        check_at_most_once(&history, log)?;
        check_linearizable(&history, log)
    }
}

impl Cluster {
    /// Lets clients or the operator send some commands to a site.
    pub(crate) fn use_strong(&mut self, at: usize) {
        for _ in 0..self.rng.usize(1..4) {
            let other = self.rng.usize(..self.machines.len());
            let mode = self.rng.usize(..4);
            let mode = ["LOCAL", "DECISIONS", "STRONG", "REMOVE"][mode];
            match self.rng.u8(..28) {
                0..8 => self.access(at, LIST),
                8..14 => self.access(at, STRING),
                14..20 => self.access(at, CHANGING),
                20..22 => self.submit_command(at, &format!("QUIPU.HOME * s{other}"), None),
                // A prefix with a home of its own is in strong mode too.
                22 => self.submit_command(at, &format!("QUIPU.HOME xs: s{other}"), None),
                23 => self.submit_command(at, "QUIPU.HOME xs: REMOVE", None),
                24 => self.submit_command(at, &format!("QUIPU.CONSISTENCY * {mode}"), None),
                25..27 => {
                    self.submit_command(at, &format!("QUIPU.CONSISTENCY {CHANGING} {mode}"), None);
                }
                _ => self.unlink(at, other),
            }
        }
    }

    /// Appends to a log or reads it, on a new connection.
    fn access(&mut self, at: usize, key: &'static str) {
        let appends = self.rng.bool();
        let (index, line) = self.logs.invoke(key, appends, at, self.logs.history.len());
        let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
        let command = CommandSpec::find(&args).expect("the command exists");

        let now = self.clocks(at);
        self.set_time(at);
        let placement = self
            .site(at)
            .placement(Database::STORED, command, &args[1..], false);
        self.logs.history[index].is_at_home = placement != Placement::Everywhere;

        let mut connection = Connection::default();
        match connection.send(self.site(at), now, &[&line], &[]) {
            Submitted::Local => {
                let reply = self.call(at, &line);
                let receive = move |cluster: &mut Self| cluster.complete_access(at, index, reply);
                if appends {
                    self.reply_to_write(at, receive);
                } else {
                    self.reply_to_read(at, &line, receive);
                }
            }
            Submitted::Forwarded(number) => {
                self.trace(|| format!("s{at} asks the home: {line} ({number})"));
                let incarnation = self.machines[at].incarnation();
                self.logs
                    .open
                    .insert((incarnation, number), (index, connection));
                self.flush_request(at, number);
            }
            Submitted::MustWait | Submitted::Rejected => self.logs.refuse(index),
        }
    }

    /// Ends the access of a request. Returns false if the request is not an access.
    pub(crate) fn end_access(&mut self, at: usize, number: u64, outcome: &Outcome) -> bool {
        let incarnation = self.machines[at].incarnation();
        let Some((index, mut connection)) = self.logs.open.remove(&(incarnation, number)) else {
            return false;
        };

        match connection.finish(number, outcome) {
            Ok(mut replies) => {
                let reply = replies.pop().unwrap_or(Reply::Null);
                self.reply_with_result(at, move |cluster| {
                    cluster.complete_access(at, index, reply);
                });
            }
            Err(ForwardError::Indeterminate) => {
                self.trace(|| format!("s{at}: the client of {number} gives up"));
            }
            Err(_) => self.logs.refuse(index),
        }
        true
    }

    /// Records the reply that the client of an access has received.
    pub(crate) fn complete_access(&mut self, at: usize, index: usize, reply: Reply) {
        self.trace(|| format!("s{at}: access {index} -> {reply:?}"));
        let result = self.logs.complete(index, reply);
        self.record_check(result);
    }

    /// Waits until all requests have ended, and checks the history of each log against its final content.
    pub(crate) fn check_logs(&mut self) -> Result<(), String> {
        self.await_requests()?;
        for key in [LIST, STRING, CHANGING] {
            let log = values(self.call(0, &read_command(key)));
            for at in self.running() {
                let other = values(self.call(at, &read_command(key)));
                if other != log {
                    return Err(format!("{key} is {log:?} at s0, and {other:?} at s{at}"));
                }
            }
            let history: Vec<&Access> = self
                .logs
                .history
                .iter()
                .filter(|access| access.key == key)
                .collect();
            check_at_most_once(&history, &log)?;
            if key == CHANGING {
                check_visibility(&history)
            } else {
                check_linearizable(&history, &log)
            }?;
        }
        Ok(())
    }

    /// Waits until no site has an open request, not even one whose client has gone, and then until the sites converge.
    fn await_requests(&mut self) -> Result<(), String> {
        // `recall_requests` withdraws only those of blocked clients, but `undrained_requests` lists none without it.
        self.running()
            .into_iter()
            .for_each(|at| self.site(at).recall_requests());

        self.run_until_goal(|cluster| {
            let is_drained = |at| cluster.site(at).undrained_requests().next().is_none();
            let are_drained = (0..3).all(is_drained);
            ensure(are_drained, || "a request has no end".to_owned())
        })?;
        self.converge()
    }
}

fn append_command(key: &str, value: usize) -> String {
    format!(
        "{} {key} {value:0DIGITS$}",
        if key == STRING { "APPEND" } else { "RPUSH" }
    )
}

pub(crate) fn read_command(key: &str) -> String {
    if key == STRING {
        format!("GET {key}")
    } else {
        format!("LRANGE {key} 0 -1")
    }
}

/// Returns the values in a list or a string, each of which has [`DIGITS`] digits.
pub(crate) fn values(reply: Reply) -> Vec<usize> {
    let digits: String = match reply {
        Reply::Array(_) => parts(reply).into_iter().filter_map(text).collect(),
        _ => text(reply).unwrap_or_default(),
    };
    (0..digits.len())
        .step_by(DIGITS)
        .map(|at| digits[at..at + DIGITS].parse().expect("a number"))
        .collect()
}
