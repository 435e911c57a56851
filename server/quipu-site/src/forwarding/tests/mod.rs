//! Tests of each transition of the forwarder. They play the part of the home.
//!
//! A local command is *carried* if it is sent to the home because the commands before and after it go there.

mod pops;

use quipu_store::host_commands::PUBLISH;
use quipu_store::{Mode, Output, Recording};

use super::batch::MAX_BATCH_COMMANDS;
use super::*;
use crate::Input;
use crate::testing::TestSite;

/// Some commands that the server implements.
static SERVER_COMMANDS: [CommandSpec; 6] = [
    of_server(CommandSpec::new(
        "multi",
        1,
        flag::NO_QUEUE | flag::BESIDE_FORWARDED,
    )),
    of_server(CommandSpec::new(
        "exec",
        1,
        flag::NO_QUEUE | flag::RUNS_QUEUE,
    )),
    of_server(CommandSpec::new(
        "watch",
        -2,
        flag::NO_QUEUE | flag::WATCHES,
    )),
    of_server(CommandSpec::new("info", 1, 0)),
    of_server(SELECT),
    of_server(PUBLISH),
];

const WAITS: Plan = Plan::Wait(Wait::Result);
const FOLLOWS: Plan = Plan::Forward(Destination::Same);

/// A connection at paris. The keys that begin with `s` are strong, and their home is tokyo.
struct Connection {
    host: TestSite,
    forwarder: Forwarder,
    cx: Context<'static>,
}

impl Connection {
    fn new() -> Self {
        let mut host = TestSite::new("paris");
        host.link_to("tokyo", 1);
        host.store.set_mode(b"s", Some(Mode::Strong));
        host.store.set_home(b"", "tokyo", true);
        Self {
            host,
            forwarder: Forwarder::default(),
            cx: Context::default(),
        }
    }

    fn plan(&mut self, line: &str) -> Plan {
        let (command, args) = parse(line);
        self.forwarder.plan(&self.host, &self.cx, command, &args)
    }

    fn look_ahead(&mut self, line: &str) -> Lookahead {
        let (command, args) = parse(line);
        self.forwarder
            .look_ahead(&self.host, &self.cx, command, &args)
    }

    /// Asks the forwarder where a command runs, and opens a batch for it.
    fn open(&mut self, line: &str) -> Result<Option<SentRequest>, ForwardError> {
        let Plan::Forward(destination) = self.plan(line) else {
            panic!("{line} is not forwarded");
        };
        let task = Task {
            database: self.cx.database,
            ..Task::default()
        };
        self.forwarder.open_batch(
            &mut self.host,
            self.cx.range,
            destination,
            task,
            Now::default(),
        )
    }

    /// Adds a command to a batch. Returns the request of the previous batch, if that had to end.
    fn push(&mut self, line: &str) -> Option<SentRequest> {
        let mut request = None;
        if self.forwarder.has_room(self.cx.database) {
            assert_eq!(self.plan(line), FOLLOWS);
        } else {
            request = self.open(line).unwrap();
        }

        let (command, args) = parse(line);
        self.forwarder
            .push_command(&mut self.host, command, &args, false);
        request
    }

    fn flush(&mut self) -> u64 {
        self.forwarder
            .flush(&mut self.host, Now::default())
            .unwrap()
            .number
    }

    /// Sends a command as a batch of its own. Returns the number of the request.
    fn send(&mut self, line: &str) -> u64 {
        self.push(line);
        self.flush()
    }

    fn send_transaction(&mut self, lines: &[&str]) -> SentRequest {
        let queue = || -> Vec<QueuedCommand> {
            let owned = |(command, args): (_, Vec<&[u8]>)| {
                (command, args.into_iter().map(Vec::from).collect())
            };
            lines.iter().map(|line| owned(parse(line))).collect()
        };
        self.cx.queue = Some(queue().leak());
        self.open("EXEC").unwrap();

        self.cx.queue = None;
        self.forwarder
            .send_transaction(&mut self.host, &self.cx, queue(), false, Now::default())
            .unwrap()
    }

    /// Ends a request with integer replies.
    fn answer(&mut self, number: u64, replies: &[i64]) {
        assert!(
            self.forwarder
                .on_outcome(number, Outcome::Reply(record(replies)))
        );
    }

    /// Takes all results, and returns their output.
    fn output(&mut self) -> Vec<Result<Vec<u8>, ForwardError>> {
        let mut output = Vec::new();
        while let Some(mut result) = self.forwarder.take_result() {
            output.extend(result.deliveries().map(|delivery| match delivery {
                Delivery::Command { reply, .. }
                | Delivery::Transaction { reply, .. }
                | Delivery::Part(reply) => reply.map(Vec::from).map_err(ForwardError::clone),
                Delivery::Deferred(bytes) => Ok(bytes),
            }));
        }
        output
    }

    fn unlink(&mut self) {
        self.host.step(Input::Unlinked("tokyo".into()));
    }
}

/// Gives a command an id outside the store's table.
const fn of_server(mut command: CommandSpec) -> CommandSpec {
    command.id = usize::MAX;
    command
}

fn parse(line: &str) -> (&'static CommandSpec, Vec<&[u8]>) {
    let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
    let command = CommandSpec::find(&args).or(SERVER_COMMANDS
        .iter()
        .find(|command| command.is_called_by(&args)));
    (command.unwrap(), args)
}

fn record(replies: &[i64]) -> Vec<u8> {
    let mut recording = Recording::default();
    for reply in replies {
        recording.integer(*reply);
    }
    recording.0
}

fn unreachable() -> ForwardError {
    ForwardError::Unreachable("tokyo".to_owned())
}

#[test]
fn an_idle_connection_forwards_only_commands_with_a_home() {
    let mut connection = Connection::new();
    assert_eq!(connection.plan("INCR local"), Plan::Local);
    assert_eq!(
        connection.plan("INCR s"),
        Plan::Forward(Destination::Home(b"s".to_vec()))
    );
    assert_eq!(connection.plan("INCR s too many"), Plan::Local);
    assert_eq!(connection.plan("BLPOP s 0"), Plan::Local);

    connection.cx.reads_here = true;
    assert_eq!(connection.plan("GET s"), Plan::Local);

    connection.cx.queue = Some(&[]);
    assert_eq!(connection.plan("INCR s"), Plan::Local);
    assert!(connection.forwarder.is_idle());
}

#[test]
fn the_last_result_makes_the_connection_idle() {
    let mut connection = Connection::new();
    connection.push("INCR s");
    assert_eq!(connection.forwarder.state, State::Pipelining);
    let number = connection.send("INCR s2");
    assert_eq!(connection.forwarder.awaited_request(), Some(number));
    assert_eq!(connection.output(), []);

    connection.answer(number, &[1, 2]);
    assert_eq!(connection.output(), [Ok(record(&[1])), Ok(record(&[2]))]);
    assert!(connection.forwarder.is_idle());
    assert_eq!(connection.forwarder.bytes(), 0);
}

#[test]
fn output_keeps_the_order_of_the_commands() {
    let mut connection = Connection::new();
    let first = connection.send("INCR s");
    assert_eq!(connection.plan("MULTI"), Plan::Local);
    let mut out = b"sent+OK".to_vec();
    connection.forwarder.defer(&mut out, 4);
    assert_eq!(out, b"sent");
    let second = connection.send("INCR s");

    connection.answer(second, &[2]);
    assert_eq!(connection.output(), []);
    connection.answer(first, &[1]);
    assert_eq!(
        connection.output(),
        [Ok(record(&[1])), Ok(b"+OK".to_vec()), Ok(record(&[2]))]
    );
}

#[test]
fn a_batch_ends_when_it_is_full_or_the_database_changes() {
    let mut connection = Connection::new();
    for _ in 0..MAX_BATCH_COMMANDS {
        assert!(connection.push("INCR s").is_none());
    }
    let full = connection.push("INCR s").unwrap();
    assert_eq!(full.task.commands.len(), MAX_BATCH_COMMANDS);

    connection.cx.database = 1;
    assert_eq!(connection.push("INCR s").unwrap().task.database, 0);
}

#[test]
fn a_long_pipeline_asks_for_a_flush() {
    let mut connection = Connection::new();
    for _ in 0..MAX_UNFLUSHED {
        assert!(!connection.forwarder.should_flush());
        connection.push("INCR s");
    }
    assert!(connection.forwarder.should_flush());

    connection.flush();
    assert!(!connection.forwarder.should_flush());
}

#[test]
fn a_full_window_stops_the_pipeline_until_a_result() {
    let mut connection = Connection::new();
    let large = connection.send(&format!("SET s {}", "x".repeat(WINDOW)));
    assert_eq!(connection.plan("MULTI"), WAITS);

    connection.answer(large, &[0]);
    connection.output();
    assert_eq!(connection.plan("MULTI"), Plan::Local);
}

#[test]
fn a_command_waits_unless_it_has_the_same_prefix_and_range() {
    let mut connection = Connection::new();
    connection.host.store.set_home(b"s:other", "tokyo", true);
    connection.send("INCR s");
    assert_eq!(connection.plan("INCR s:same"), FOLLOWS);
    assert_eq!(connection.plan("INCR s:other"), WAITS);
    assert_eq!(connection.plan("INFO"), WAITS);

    connection.cx.range = 1;
    assert_eq!(connection.plan("INCR s"), WAITS);
}

#[test]
fn local_commands_are_carried_up_to_the_next_one_of_the_home() {
    let mut connection = Connection::new();
    connection.push("INCR s");
    assert_eq!(
        connection.plan("INCR local"),
        Plan::Wait(Wait::ResultOrCarrier)
    );
    assert_eq!(
        connection.look_ahead("PUBLISH channel text"),
        Lookahead::Undecided
    );
    assert_eq!(connection.look_ahead("INFO"), Lookahead::Waits);
    assert_eq!(connection.look_ahead("BLPOP s 0"), Lookahead::Waits);
    assert_eq!(connection.forwarder.state, State::Pipelining);

    assert_eq!(connection.look_ahead("GET s"), Lookahead::Carries);
    connection.push("INCR local");
    assert_eq!(connection.forwarder.state, State::Carrying);

    connection.push("GET s");
    assert_eq!(connection.forwarder.state, State::Pipelining);
    assert_eq!(
        connection.plan("INCR local"),
        Plan::Wait(Wait::ResultOrCarrier)
    );
}

#[test]
fn a_read_of_a_large_local_string_is_not_carried() {
    let mut connection = Connection::new();
    connection
        .host
        .call(&format!("SET large {}", "x".repeat(100_000)));
    connection.push("INCR s");
    assert_eq!(connection.plan("GET large"), WAITS);
}

#[test]
fn a_move_of_the_home_runs_alone() {
    let mut connection = Connection::new();
    let earlier = connection.send("INCR s");
    assert_eq!(connection.plan("QUIPU.HOME * paris"), WAITS);
    connection.answer(earlier, &[1]);
    connection.output();

    let number = connection.send("QUIPU.HOME * paris");
    assert_eq!(connection.forwarder.state, State::Draining);
    assert_eq!(connection.plan("INCR s"), WAITS);

    connection.answer(number, &[1]);
    connection.output();
    assert!(connection.forwarder.is_idle());
}

#[test]
fn watch_runs_here_after_a_barrier() {
    for (outcome, plan) in [
        (Outcome::Reply(record(&[0])), Plan::Local),
        (
            Outcome::Unknown,
            Plan::Forward(Destination::Nowhere(ForwardError::Indeterminate)),
        ),
    ] {
        let mut connection = Connection::new();
        connection.open("WATCH s").unwrap();
        connection.forwarder.push_barrier();
        let number = connection.flush();
        assert_eq!(connection.plan("WATCH s"), WAITS);

        connection.forwarder.on_outcome(number, outcome);
        assert_eq!(connection.output(), []);
        assert!(matches!(connection.forwarder.state, State::AfterBarrier(_)));
        assert_eq!(connection.plan("WATCH s"), plan);

        // A barrier serves one command.
        assert_eq!(
            connection.plan("WATCH s"),
            Plan::Forward(Destination::Barrier(b"s".to_vec()))
        );
    }
}

#[test]
fn a_part_of_a_command_runs_alone() {
    let mut connection = Connection::new();
    connection.open("FLUSHALL").unwrap();
    let (command, args) = parse("FLUSHALL");
    connection.forwarder.push_part(command, &args);
    let number = connection.flush();
    assert_eq!(connection.plan("INCR s"), WAITS);

    connection.answer(number, &[1]);
    assert_eq!(connection.output(), [Ok(record(&[1]))]);
}

#[test]
fn a_transaction_stops_the_pipeline_only_if_a_step_runs_here() {
    let mut connection = Connection::new();
    let request = connection.send_transaction(&["SELECT 0", "INCR s", "INCR local"]);
    assert_eq!(request.task.commands.len(), 3);
    assert_eq!(connection.forwarder.state, State::Pipelining);

    for (other, forwarded) in [("INFO", 1), ("SELECT 1", 2)] {
        let mut connection = Connection::new();
        let request = connection.send_transaction(&["INCR s", other]);
        assert_eq!(request.task.commands.len(), forwarded);
        assert_eq!(connection.forwarder.state, State::Draining);
    }
}

#[test]
fn a_transaction_with_watched_keys_waits_for_earlier_results() {
    let mut connection = Connection::new();
    connection.send("INCR s");
    connection.cx.queue = Some(&[]);
    connection.cx.watched = &[b"s"];
    assert_eq!(connection.plan("EXEC"), WAITS);
}

#[test]
fn a_command_fails_without_one_reachable_home() {
    let mut connection = Connection::new();
    connection.host.store.set_home(b"s:", "lima", true);
    assert_eq!(
        connection.open("MGET s s:").unwrap_err(),
        ForwardError::SeveralHomes
    );

    connection.unlink();
    assert_eq!(connection.open("INCR s").unwrap_err(), unreachable());
    assert!(connection.forwarder.is_idle());
}

#[test]
fn a_batch_that_the_site_rejects_fails_after_the_earlier_ones() {
    let mut connection = Connection::new();
    let first = connection.send("INCR s");
    connection.push("INCR s");
    connection.unlink();
    assert!(
        connection
            .forwarder
            .flush(&mut connection.host, Now::default())
            .is_none()
    );
    assert_eq!(connection.plan("INCR s"), WAITS);
    assert_eq!(connection.output(), []);

    connection.answer(first, &[1]);
    assert_eq!(connection.output(), [Ok(record(&[1])), Err(unreachable())]);
}

#[test]
fn a_batch_whose_home_was_removed_fails_with_that_reason() {
    let mut connection = Connection::new();
    connection.push("INCR s");
    connection.host.store.set_home(b"", "", true);
    let request = connection
        .forwarder
        .flush(&mut connection.host, Now::default());
    assert!(request.is_none());

    let error = connection.output().remove(0).unwrap_err();
    assert_eq!(
        error.to_string(),
        "LOADING the home of this key has just been removed: try again"
    );
}

#[test]
fn a_command_without_a_reply_is_indeterminate_unless_it_was_never_sent() {
    let indeterminate = || Err(ForwardError::Indeterminate);
    for (outcome, output) in [
        (Outcome::Unknown, [indeterminate(), indeterminate()]),
        (
            Outcome::Reply(record(&[1])),
            [Ok(record(&[1])), indeterminate()],
        ),
        (
            Outcome::Refused("tokyo".to_owned()),
            [Err(unreachable()), Err(unreachable())],
        ),
    ] {
        let mut connection = Connection::new();
        connection.push("INCR s");
        let number = connection.send("INCR s");

        assert!(connection.forwarder.on_outcome(number, outcome));
        assert!(!connection.forwarder.on_outcome(number, Outcome::Unknown));
        assert_eq!(connection.output(), output);
    }
}

#[test]
fn abandoning_cleans_up_the_newest_batch_first() {
    let mut connection = Connection::new();
    let first = connection.send("LPOP s");
    let second = connection.send("LPOP s");
    connection.answer(second, &[2]);
    connection.push("LPOP s");

    let cleanups: Vec<Cleanup> = connection.forwarder.abandon().collect();
    assert!(
        matches!(&cleanups[..], [Cleanup::PutBack(..), Cleanup::Cancel(request)] if request.number == first)
    );
    assert!(connection.forwarder.is_idle());
}

#[test]
fn a_client_that_has_left_is_muted_once_elements_are_put_back() {
    let mut forwarder = Forwarder::default();
    forwarder.on_client_left();
    assert!(forwarder.has_client_left() && !forwarder.is_muted());

    forwarder.on_put_back();
    forwarder.on_client_left();
    assert!(forwarder.is_muted());
}

#[test]
#[should_panic(expected = "a batch could overtake")]
fn a_second_home_violates_an_invariant() {
    let mut connection = Connection::new();
    connection.send("INCR s");
    let Connection {
        host, forwarder, ..
    } = &mut connection;
    _ = forwarder.open_batch(
        host,
        0,
        Destination::Home(Vec::new()),
        Task::default(),
        Now::default(),
    );
}
