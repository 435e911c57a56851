//! Connections with several open requests, each of several commands. The commands run in order, and at most once.
//!
//! This order relies on links that lose nothing until they end, as TCP connections do. So messages are delayed here,
//! links end and sites stop, but no single message is lost. `order.rs` checks the history.
//!
//! A *log* is a list or a string to which clients append unique values, and an *access* is an append to a log or a read
//! of it. `at` is the index of a site.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use quipu_crdt::ReplicaId;
use quipu_site::forwarding::ForwardError;
use quipu_site::{Outcome, Site};
use quipu_store::{Mode, Replies, Reply};

use crate::cluster::Cluster;
use crate::workloads::Workload;
use crate::workloads::connection::{Connection, Submitted};
use crate::workloads::strong::{LIST, STRING, read_command, values};
use crate::workloads::text;

/// A list from which clients pop.
const QUEUE: &str = "xs:queue";

/// Appends to a list. Command lines are split at spaces, so the script has a tab instead.
const APPEND: &str = "return\tredis.call('RPUSH',KEYS[1],ARGV[1])";

/// The number of waiting commands at which a client sends no further ones.
const MAX_INPUT: usize = 6;

/// The connections of all sites, and the elements of their queue.
#[derive(Default)]
pub(crate) struct Pipelines {
    /// The open connection at each site.
    clients: BTreeMap<usize, Client>,
    /// The number of connections that have been replaced.
    closed: usize,
    /// The number of pops of each incarnation whose replies no client has received.
    unanswered_pops: BTreeMap<ReplicaId, usize>,
    /// The number of pushes so far. Each pushes its own number.
    pushes: usize,
    acknowledged: BTreeSet<usize>,
    popped: Vec<usize>,
}

/// The client of one connection.
#[derive(Default)]
struct Client {
    id: usize,
    connection: Connection,
    /// The commands that have not been forwarded or run.
    input: VecDeque<(Command, String)>,
    /// The commands of each request whose result has not been taken.
    open: BTreeMap<u64, Vec<Command>>,
    /// The latest reply to [`Command::Increment`].
    count: i64,
}

/// The purpose of a command in a pipeline.
#[derive(Clone, Copy)]
enum Command {
    /// The access to a log with this index in the history.
    Access(usize),
    Push(usize),
    Pop,
    /// A local command, which increments a counter that only this connection uses.
    Increment,
}

impl Client {
    fn new(id: usize) -> Self {
        Self {
            id,
            ..Self::default()
        }
    }
}

impl Pipelines {
    fn client(&mut self, at: usize) -> &mut Client {
        self.clients.entry(at).or_insert_with(|| Client::new(at))
    }

    /// Forgets the requests of an incarnation that ends. Returns the number of elements that can be lost with it.
    pub(crate) fn end_incarnation(&mut self, at: usize, incarnation: ReplicaId) -> usize {
        let client = self.client(at);
        *client = Client::new(client.id);
        self.unanswered_pops.remove(&incarnation).unwrap_or(0)
    }
}

impl Cluster {
    /// Takes one random action at a site: of its client, of the operator or of the network.
    pub(crate) fn use_pipelines(&mut self, at: usize) {
        let other = self.rng.usize(..self.machines.len());
        match self.rng.u8(..29) {
            0..18 => self.send_requests(at),
            18..20 => self.close_connection(at),
            20..22 => self.submit_command(at, &format!("QUIPU.HOME * s{other}"), None),
            22..24 => self.move_and_return(at),
            24..26 => self.unlink(at, other),
            26..28 => {
                // Requests are repeated after a second, and time out after ten.
                let millis = [300, 1_500, 12_000][self.rng.usize(..3)];
                self.delay(at, other, millis);
            }
            28 if !self.must_wait(at, "SCRIPT FLUSH") => {
                self.trace(|| format!("s{at} flushes its scripts"));
                self.script_command(at, &[b"FLUSH"]);
            }
            _ => {}
        }
    }

    /// Sends some requests on the connection of a site, in quick succession.
    fn send_requests(&mut self, at: usize) {
        for _ in 0..self.rng.usize(1..4) {
            let delay = self.rng.u64(..3);
            self.later(delay, move |cluster| cluster.send_request(at));
        }
    }

    /// Adds some commands to the input of a site's connection, and runs the input. Commands that would have to wait are
    /// given up, except with `MixedPipelines`.
    fn send_request(&mut self, at: usize) {
        if !self.is_working || !self.is_writable(at) {
            return;
        }

        self.set_time(at);
        if self.profile.workload == Workload::MixedPipelines {
            if self.pipelines.client(at).input.len() < MAX_INPUT {
                self.draw_commands(at, false);
            }
            return self.run_input(at);
        }

        // At the home, a connection waits for the results of the requests that it sent before a move.
        let placement = self
            .site(at)
            .placement_of_key(LIST.as_bytes(), Mode::Strong);
        let is_home = self.site(at).can_run_here(&placement);
        if is_home && self.must_wait(at, &read_command(LIST)) {
            return;
        }
        self.draw_commands(at, !is_home);
        self.run_input(at);

        // This client gives up the commands that would have to wait.
        let waiting = self.pipelines.client(at).input.drain(..);
        let waiting: Vec<Command> = waiting.map(|(command, _)| command).collect();
        self.refuse_commands(&waiting);
    }

    /// Runs or forwards the commands in the input of a site's connection, until one has to wait.
    fn run_input(&mut self, at: usize) {
        let now = self.clocks(at);
        let mut local = Vec::new();
        let mut replies = Vec::new();
        let mut forwarded = Vec::new();
        let mut forwarded_lines = Vec::new();

        while let Some((command, line)) = self.pipelines.client(at).input.pop_front() {
            let (client, site) = self.client_and_site(at);
            let later: Vec<&str> = client.input.iter().map(|(_, line)| line.as_str()).collect();
            match client.connection.submit(site, now, &line, &later) {
                Submitted::Local => {
                    local.push(command);
                    replies.push(self.call(at, &line));
                }
                Submitted::Forwarded(()) => {
                    forwarded.push(command);
                    forwarded_lines.push(line);
                }
                Submitted::Rejected => self.refuse_commands(&[command]),
                Submitted::MustWait => {
                    client.input.push_front((command, line));
                    break;
                }
            }
        }

        let (client, site) = self.client_and_site(at);
        if let Some(number) = client.connection.flush(site, now) {
            client.open.insert(number, forwarded);
            self.trace(|| {
                format!(
                    "s{at} asks the home: {} ({number})",
                    forwarded_lines.join(", ")
                )
            });
            self.flush_request(at, number);
        }
        if !local.is_empty() {
            let receive = self.expect_replies(at, local, replies);
            self.reply_to_write(at, receive);
        }
    }

    fn must_wait(&mut self, at: usize, line: &str) -> bool {
        let (client, site) = self.client_and_site(at);
        client.connection.must_wait(site, line)
    }

    fn client_and_site(&mut self, at: usize) -> (&mut Client, &mut Site) {
        let host = self.machines[at].host.as_mut().expect("the site runs");
        (self.pipelines.client(at), host.site_mut())
    }

    /// Adds one to three random commands to the input of a site's connection.
    fn draw_commands(&mut self, at: usize, may_be_script: bool) {
        let incarnation = self.machines[at].incarnation();
        for _ in 0..self.rng.usize(1..4) {
            let (command, line) = self.draw_command(at, may_be_script);
            if matches!(command, Command::Pop) {
                *self
                    .pipelines
                    .unanswered_pops
                    .entry(incarnation)
                    .or_default() += 1;
            }
            self.pipelines.client(at).input.push_back((command, line));
        }
    }

    /// Returns a random command with its line. Records it in the history if it accesses a log.
    fn draw_command(&mut self, at: usize, may_be_script: bool) -> (Command, String) {
        let connection = self.pipelines.client(at).id;
        if self.profile.workload == Workload::MixedPipelines && self.rng.u8(..3) == 0 {
            return (Command::Increment, format!("INCR xi{connection}"));
        }

        let kind = self.rng.u8(..12);
        match kind {
            0..2 => {
                self.pipelines.pushes += 1;
                (
                    Command::Push(self.pipelines.pushes),
                    format!("RPUSH {QUEUE} {:04}", self.pipelines.pushes),
                )
            }
            2..4 => (
                Command::Pop,
                format!("{} {QUEUE}", if kind == 2 { "LPOP" } else { "RPOP" }),
            ),
            4..7 if may_be_script => {
                let (index, line) = self.logs.invoke(LIST, true, at, connection);
                // The script is loaded only here, so the home may lack it.
                let script = format!("{APPEND}--{kind}");
                let hash =
                    text(self.script_command(at, &[b"LOAD", script.as_bytes()])).expect("a hash");
                (
                    Command::Access(index),
                    line.replace("RPUSH", &format!("EVALSHA {hash} 1")),
                )
            }
            _ => {
                let key = if kind < 10 { LIST } else { STRING };
                let (index, line) = self.logs.invoke(key, self.rng.bool(), at, connection);
                (Command::Access(index), line)
            }
        }
    }

    fn script_command(&mut self, at: usize, args: &[&[u8]]) -> Reply {
        let mut replies = Replies::default();
        self.site(at).run_script_command(args, &mut replies);
        replies.take().pop().expect("every command has a reply")
    }

    /// Closes the connection of a site without waiting for its replies. The next commands use a new one.
    fn close_connection(&mut self, at: usize) {
        self.trace(|| format!("s{at}: the client leaves"));
        let (client, site) = self.client_and_site(at);
        for number in client.connection.close(site) {
            self.flush_request(at, number);
        }
        self.replace_connection(at);
    }

    /// Gives the next commands at a site a new connection.
    pub(crate) fn replace_connection(&mut self, at: usize) {
        self.pipelines.closed += 1;
        let id = self.machines.len() + self.pipelines.closed;
        self.pipelines.clients.insert(at, Client::new(id));
    }

    /// Moves the home between the two other sites and back, before this site learns of it. Its client keeps sending.
    fn move_and_return(&mut self, at: usize) {
        let mut others = [(at + 1) % 3, (at + 2) % 3];
        if self.loaded_sites().len() < 3 {
            return;
        }
        if !self.site(others[0]).home_map().has_own() {
            others.reverse();
        }

        // A move takes a round trip.
        let step = 2 * self.timing.latency + 5;
        for other in others {
            self.delay(other, at, 5 * step);
        }

        let [first, second] = others;
        for (delay, from, to) in [(0, first, second), (2 * step, second, first)] {
            self.later(delay, move |cluster| {
                if cluster.is_writable(from) {
                    cluster.submit_command(from, &format!("QUIPU.HOME * s{to}"), None);
                }
                cluster.send_requests(at);
            });
            self.later(delay + step, move |cluster| cluster.send_requests(at));
        }
    }

    /// Passes the outcome of a request to the site's pipelining connection. Returns false if the request is not from
    /// it.
    pub(crate) fn end_pipelined(&mut self, at: usize, number: u64, outcome: &Outcome) -> bool {
        if !self
            .pipelines
            .client(at)
            .connection
            .on_outcome(number, outcome)
        {
            return false;
        }

        while let Some((number, result)) = self.pipelines.client(at).connection.take_result() {
            let commands = self
                .pipelines
                .client(at)
                .open
                .remove(&number)
                .expect("the request is open");
            match result {
                Ok(replies) => {
                    let receive = self.expect_replies(at, commands, replies);
                    self.reply_with_result(at, receive);
                }
                Err(ForwardError::Indeterminate) => {
                    self.trace(|| format!("s{at}: request {number} times out"));
                }
                Err(_) => self.refuse_commands(&commands),
            }
        }
        true
    }

    /// Records that commands have not run, and never will.
    fn refuse_commands(&mut self, commands: &[Command]) {
        for command in commands {
            if let Command::Access(index) = command {
                self.logs.refuse(*index);
            }
        }
    }

    /// Checks the order of a connection's increments. Returns what its client does once the host releases the replies.
    fn expect_replies(
        &mut self,
        at: usize,
        commands: Vec<Command>,
        replies: Vec<Reply>,
    ) -> impl FnOnce(&mut Self) + use<> {
        if replies.len() != commands.len() {
            let count = commands.len();
            self.fail(format!("{count} commands get the replies {replies:?}"));
        }

        let pairs = commands.iter().zip(&replies);
        for (_, reply) in pairs.filter(|(command, _)| matches!(command, Command::Increment)) {
            let client = self.pipelines.client(at);
            match (reply, client.count) {
                (Reply::Integer(count), previous) if *count > previous => client.count = *count,
                (_, previous) => self.fail(format!("s{at} counts {reply:?} after {previous}")),
            }
        }

        let incarnation = self.machines[at].incarnation();
        move |cluster| {
            for (command, reply) in commands.into_iter().zip(replies) {
                cluster.record_reply(at, incarnation, command, reply);
            }
        }
    }

    fn record_reply(&mut self, at: usize, incarnation: ReplicaId, command: Command, reply: Reply) {
        match command {
            Command::Access(index) => self.complete_access(at, index, reply),
            Command::Push(element) => _ = self.pipelines.acknowledged.insert(element),
            Command::Pop => {
                self.pipelines
                    .unanswered_pops
                    .entry(incarnation)
                    .and_modify(|count| *count -= 1);
                self.pipelines.popped.extend(values(reply));
            }
            Command::Increment => {}
        }
    }

    /// Checks the order of all commands, and that each element was popped once or is still in the queue. One element
    /// may be lost for each pop that was unanswered when its incarnation ended.
    pub(crate) fn check_pipelines(&mut self) -> Result<(), String> {
        self.check_logs()?;
        for (at, client) in &self.pipelines.clients {
            if let Some(number) = client.connection.oldest_request() {
                return Err(format!("request {number} of s{at} gets no answer"));
            }
        }

        let mut found = BTreeSet::new();
        let left = values(self.call(0, &format!("LRANGE {QUEUE} 0 -1")));
        if let Some(element) = left
            .iter()
            .chain(&self.pipelines.popped)
            .find(|element| !found.insert(**element))
        {
            return Err(format!("the element {element} exists twice"));
        }

        let lost: Vec<_> = self.pipelines.acknowledged.difference(&found).collect();
        if lost.len() > self.home_clients.killed_pops {
            return Err(format!(
                "{lost:?} are lost, and {} pops were killed",
                self.home_clients.killed_pops
            ));
        }
        Ok(())
    }
}
