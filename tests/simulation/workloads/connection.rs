//! A client's connection to a site. It drives the real [`Forwarder`], as the server does for each connection.

use std::collections::VecDeque;

use quipu_site::forwarding::{
    Cleanup, Context, Delivery, ForwardError, Forwarder, Lookahead, Plan, QueuedCommand, Wait,
};
use quipu_site::{Now, Outcome, Site, Task};
use quipu_store::host_commands::PUBLISH;
use quipu_store::{CommandSpec, Reply, flag, split_replies};
use serde_bytes::ByteBuf;

use crate::workloads::decode_reply;

/// The server's commands that clients use. The store has all others.
static EXEC: CommandSpec = server_command(CommandSpec::new(
    "exec",
    1,
    flag::NO_QUEUE | flag::RUNS_QUEUE,
));
static SCRIPT_FLUSH: CommandSpec = server_command(CommandSpec::new("script|flush", -2, 0));
static PUBLISH_MESSAGE: CommandSpec = server_command(PUBLISH);

/// The forwarding state of one client connection. Commands are lines of arguments, separated by single spaces.
#[derive(Default)]
pub(crate) struct Connection {
    forwarder: Forwarder,
    database: usize,
    /// The requests whose results have not been taken, oldest first.
    requests: VecDeque<u64>,
}

/// The immediate outcome of submitting a client's commands.
pub(crate) enum Submitted<T> {
    /// The caller runs them at this site.
    Local,
    /// They go to their home. Once they are sent, the value is the number of their request.
    Forwarded(T),
    /// They cannot run before an earlier request has its result.
    MustWait,
    /// They fail without having run.
    Rejected,
}

/// The replies to the commands of a request, or the error for all of them.
pub(crate) type RequestResult = Result<Vec<Reply>, ForwardError>;

impl Connection {
    pub(crate) fn in_database(database: usize) -> Self {
        Self {
            database,
            ..Self::default()
        }
    }

    /// Returns true if a command would have to wait for an earlier request.
    pub(crate) fn must_wait(&mut self, site: &Site, line: &str) -> bool {
        matches!(self.plan(site, line), Plan::Wait(_))
    }

    /// Decides where a command runs, and adds it to the open batch if it is forwarded. `later` has the commands
    /// that the client has sent after it.
    pub(crate) fn submit(
        &mut self,
        site: &mut Site,
        now: Now,
        line: &str,
        later: &[&str],
    ) -> Submitted<()> {
        let mut plan = self.plan(site, line);
        if plan == Plan::Wait(Wait::ResultOrCarrier) && self.finds_carrier(site, later) {
            plan = self.plan(site, line);
        }
        let destination = match plan {
            Plan::Local => return Submitted::Local,
            Plan::Wait(_) => return Submitted::MustWait,
            Plan::Forward(destination) => destination,
        };

        if !self.forwarder.has_room(self.database) {
            let task = Task {
                database: self.database,
                ..Task::default()
            };
            let Ok(previous) = self.forwarder.open_batch(site, 0, destination, task, now) else {
                return Submitted::Rejected;
            };
            assert!(previous.is_none(), "no client fills a batch");
        }

        let (command, args) = parse(line);
        self.forwarder.push_command(site, command, &args, false);
        Submitted::Forwarded(())
    }

    /// Sends the submitted commands. Returns the number of their request, if there are any.
    pub(crate) fn flush(&mut self, site: &mut Site, now: Now) -> Option<u64> {
        let number = self.forwarder.flush(site, now)?.number;
        self.requests.push_back(number);
        Some(number)
    }

    /// Sends commands that all run where the first one does. `later` has those that the client may send next.
    pub(crate) fn send(
        &mut self,
        site: &mut Site,
        now: Now,
        lines: &[&str],
        later: &[&str],
    ) -> Submitted<u64> {
        match self.submit(site, now, lines[0], &[]) {
            Submitted::Local => return Submitted::Local,
            Submitted::MustWait => return Submitted::MustWait,
            Submitted::Rejected => return Submitted::Rejected,
            Submitted::Forwarded(()) => {}
        }

        for line in &lines[1..] {
            let submitted = self.submit(site, now, line, later);
            assert!(
                matches!(submitted, Submitted::Forwarded(())),
                "{line} does not follow {}",
                lines[0]
            );
        }
        Submitted::Forwarded(self.flush(site, now).expect("the home is reachable"))
    }

    /// Sends a transaction that watches the keys `watched`. `digest` returns the digest of a watched key, which the
    /// home compares with its own.
    pub(crate) fn send_transaction(
        &mut self,
        site: &mut Site,
        now: Now,
        lines: &[&str],
        watched: &[&[u8]],
        digest: fn(&mut Site, &[u8]) -> [u8; 20],
    ) -> Submitted<u64> {
        let mut queue: Vec<QueuedCommand> = Vec::new();
        for line in lines {
            let (command, args) = parse(line);
            queue.push((command, args.into_iter().map(Vec::from).collect()));
        }

        let cx = Context {
            queue: Some(&queue),
            watched,
            ..self.context()
        };
        let destination = match self.forwarder.plan(site, &cx, &EXEC, &[b"EXEC"]) {
            Plan::Local => {
                cx.record_if_decision(site);
                return Submitted::Local;
            }
            Plan::Wait(_) => return Submitted::MustWait,
            Plan::Forward(destination) => destination,
        };

        let digests = watched
            .iter()
            .map(|key| (ByteBuf::from(*key), digest(site, key)))
            .collect();
        let task = Task {
            database: self.database,
            watched: Some(digests),
            ..Task::default()
        };
        if self
            .forwarder
            .open_batch(site, 0, destination, task, now)
            .is_err()
        {
            return Submitted::Rejected;
        }

        let cx = self.context();
        let request = self
            .forwarder
            .send_transaction(site, &cx, queue, false, now);
        let number = request.expect("the home is reachable").number;
        self.requests.push_back(number);
        Submitted::Forwarded(number)
    }

    /// Passes on the outcome of a request. Returns false if the request is not one of this connection.
    pub(crate) fn on_outcome(&mut self, number: u64, outcome: &Outcome) -> bool {
        self.forwarder.on_outcome(number, outcome.clone())
    }

    /// Takes the number and the result of the oldest request, if it has ended. Commands without a reply are omitted.
    pub(crate) fn take_result(&mut self) -> Option<(u64, RequestResult)> {
        let mut result = self.forwarder.take_result()?;
        let number = self
            .requests
            .pop_front()
            .expect("the site has accepted each batch");
        let count = match &result.replies {
            Ok(recorded) => split_replies(recorded).count(),
            Err(error) => return Some((number, Err(error.clone()))),
        };

        let replies: Vec<Reply> = result
            .deliveries()
            .filter_map(|delivery| match delivery {
                Delivery::Command { reply, .. } | Delivery::Transaction { reply, .. } => {
                    reply.ok().map(decode_reply)
                }
                Delivery::Part(_) | Delivery::Deferred(_) => {
                    unreachable!("no client asks for these")
                }
            })
            .collect();
        assert_eq!(
            replies.len(),
            count,
            "request {number} has more replies than commands"
        );
        Some((number, Ok(replies)))
    }

    /// Ends the only request of the connection, and returns its result.
    pub(crate) fn finish(&mut self, number: u64, outcome: &Outcome) -> RequestResult {
        self.on_outcome(number, outcome);
        self.take_result()
            .expect("the connection has one request")
            .1
    }

    /// Returns the oldest request whose result has not been taken.
    pub(crate) fn oldest_request(&self) -> Option<u64> {
        self.requests.front().copied()
    }

    /// Closes the connection without waiting for replies. Returns the requests that it gives up, newest first.
    pub(crate) fn close(&mut self, site: &mut Site) -> Vec<u64> {
        for cleanup in self.forwarder.abandon() {
            match cleanup {
                Cleanup::Cancel(request) => site.cancel_request(request.number),
                Cleanup::PutBack(task, replies) => _ = site.put_back(&task, &replies),
            }
        }
        self.requests.drain(..).rev().collect()
    }

    fn plan(&mut self, site: &Site, line: &str) -> Plan {
        let (command, args) = parse(line);
        let cx = self.context();
        self.forwarder.plan(site, &cx, command, &args)
    }

    /// Returns true if one of the `later` commands is a *carrier*: a forwarded command that takes a waiting local
    /// command along to the home.
    fn finds_carrier(&mut self, site: &Site, later: &[&str]) -> bool {
        let cx = self.context();
        for line in later {
            let (command, args) = parse(line);
            match self.forwarder.look_ahead(site, &cx, command, &args) {
                Lookahead::Carries => return true,
                Lookahead::Waits => return false,
                Lookahead::Undecided => {}
            }
        }
        false
    }

    fn context(&self) -> Context<'static> {
        Context {
            database: self.database,
            ..Context::default()
        }
    }
}

/// Returns the result of a blocked client, whose request does not pass through the forwarder.
pub(crate) fn result_of_blocked(outcome: &Outcome) -> RequestResult {
    match outcome {
        Outcome::Reply(reply) => Ok(vec![decode_reply(reply)]),
        Outcome::Refused(home) => Err(ForwardError::Unreachable(home.clone())),
        Outcome::Unknown => Err(ForwardError::Indeterminate),
    }
}

/// Gives a command an id outside the store's table.
const fn server_command(mut command: CommandSpec) -> CommandSpec {
    command.id = usize::MAX;
    command
}

/// Splits a command line at spaces, and looks up its command.
fn parse(line: &str) -> (&'static CommandSpec, Vec<&[u8]>) {
    let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let command = match args[..] {
        [b"PUBLISH", ..] => &PUBLISH_MESSAGE,
        [b"SCRIPT", b"FLUSH"] => &SCRIPT_FLUSH,
        _ => CommandSpec::find(&args).expect("the command exists"),
    };
    (command, args)
}
