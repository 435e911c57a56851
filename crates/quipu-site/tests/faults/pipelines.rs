//! Connections with several open requests, each of several commands. The commands run in order, and at most once.
//!
//! This order relies on links that lose nothing until they end, as TCP connections do. So messages are delayed here,
//! links end and sites stop, but no single message is lost. `order.rs` checks the history.

use std::collections::{BTreeMap, BTreeSet};

use quipu_crdt::ReplicaId;
use quipu_site::{Outcome, Task};

use quipu_store::{Mode, Replies, Reply, play};
use serde_bytes::ByteBuf;

use crate::clients::text;
use crate::strong::{LIST, STRING, values};
use crate::world::World;

/// A list from which clients pop.
const QUEUE: &str = "xs:queue";

/// Appends to a list. Arguments end with spaces, so the script has none.
const APPEND: &str = "return\tredis.call('RPUSH',KEYS[1],ARGV[1])";

/// The connections of all sites, and the elements of their queue.
#[derive(Default)]
pub(crate) struct Pipelines {
    /// The number of the open connection at each site.
    connections: BTreeMap<usize, usize>,
    closed: usize,
    /// The commands of each request whose client waits.
    open: BTreeMap<(ReplicaId, u64), Vec<Command>>,
    /// The number of pops of each incarnation whose replies no client has received.
    unanswered_pops: BTreeMap<ReplicaId, usize>,
    pushes: usize,
    acknowledged: BTreeSet<usize>,
    popped: Vec<usize>,
}

/// The purpose of a command in a pipeline.
#[derive(Clone, Copy)]
enum Command {
    /// The access to a log with this index in the history.
    Access(usize),
    Push(usize),
    Pop,
}

impl Pipelines {
    fn requests_of(&self, incarnation: ReplicaId) -> Vec<u64> {
        self.open
            .range((incarnation, 0)..=(incarnation, u64::MAX))
            .map(|((_, number), _)| *number)
            .collect()
    }

    /// Forgets the clients of an incarnation that ends. Returns the number of elements that can be lost with it.
    pub(crate) fn end_incarnation(&mut self, incarnation: ReplicaId) -> usize {
        self.open.retain(|(asker, _), _| *asker != incarnation);
        self.unanswered_pops.remove(&incarnation).unwrap_or(0)
    }
}

impl World {
    /// Lets the client of a site, the operator or the network do something.
    pub(crate) fn use_pipelines(&mut self, at: usize) {
        if self.site(at).is_loading() {
            return;
        }
        let other = self.rng.usize(..self.places.len());
        match self.rng.u8(..32) {
            0..18 => self.send_requests(at),
            18..20 => self.close_connection(at),
            20..22 => self.ask(at, &format!("QUIPU.HOME * s{other}"), None),
            22..24 => self.move_and_return(at),
            24..26 => self.unlink(at, other),
            26..28 => {
                // Requests are repeated after a second, and time out after ten.
                let millis = [300, 1_500, 12_000][self.rng.usize(..3)];
                self.delay(at, other, millis);
            }
            28 if self
                .pipelines
                .requests_of(self.places[at].incarnation())
                .is_empty() =>
            {
                self.trace(|| format!("s{at} flushes its scripts"));
                self.script_command(at, &[b"FLUSH"]);
            }
            29 => (0..4).for_each(|_| self.pass(800)),
            _ => self.pass(50),
        }
    }

    /// Sends some requests on the connection of a site.
    fn send_requests(&mut self, at: usize) {
        for _ in 0..self.rng.usize(1..4) {
            self.send_request(at);
            if self.rng.bool() {
                self.round(at);
            }
        }
    }

    fn send_request(&mut self, at: usize) {
        self.set_time(at);
        let (now, incarnation) = (self.clocks(at), self.places[at].incarnation());
        let place = self.site(at).place_of(LIST.as_bytes(), Mode::Strong);
        let is_here = self.site(at).is_here(&place);
        // At the home, a connection waits for the results of the requests that it sent before a move.
        if self.site(at).is_loading()
            || is_here && !self.pipelines.requests_of(incarnation).is_empty()
        {
            return;
        }
        let (commands, lines): (Vec<Command>, Vec<String>) = (0..self.rng.usize(1..4))
            .map(|_| self.draw_command(at, !is_here))
            .unzip();
        let pops = commands
            .iter()
            .filter(|command| matches!(command, Command::Pop))
            .count();
        *self
            .pipelines
            .unanswered_pops
            .entry(incarnation)
            .or_default() += pops;
        if is_here {
            let replies = lines.iter().map(|line| self.call(at, line)).collect();
            return self.take_replies(at, &commands, replies);
        }
        let args = lines
            .iter()
            .map(|line| line.split(' ').map(ByteBuf::from).collect())
            .collect();
        match self.site(at).ask(
            Task {
                key: ByteBuf::from(LIST),
                commands: args,
                ..Task::default()
            },
            now,
        ) {
            Ok(number) => {
                self.trace(|| format!("s{at} asks the home: {} ({number})", lines.join(", ")));
                self.pipelines.open.insert((incarnation, number), commands);
            }
            Err(_) => self.refuse_commands(&commands),
        }
    }

    fn draw_command(&mut self, at: usize, may_be_script: bool) -> (Command, String) {
        let connection = *self.pipelines.connections.entry(at).or_insert(at);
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
                // Only this site has loaded the script.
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
        let incarnation = self.places[at].incarnation();
        self.trace(|| format!("s{at}: the client leaves"));
        for number in self.pipelines.requests_of(incarnation).into_iter().rev() {
            self.pipelines.open.remove(&(incarnation, number));
            self.site(at).abandon(number);
        }
        self.replace_connection(at);
    }

    /// Gives the next commands at a site a new connection.
    pub(crate) fn replace_connection(&mut self, at: usize) {
        self.pipelines.closed += 1;
        self.pipelines
            .connections
            .insert(at, self.places.len() + self.pipelines.closed);
    }

    /// Moves the home between the two other sites and back, before this site hears of it. Its client keeps sending.
    fn move_and_return(&mut self, at: usize) {
        let mut others = [(at + 1) % 3, (at + 2) % 3];
        if self.open_sites().len() < 3 {
            return;
        }
        if !self.site(others[0]).home_map().has_own() {
            others.reverse();
        }
        for other in others {
            self.delay(other, at, 500);
        }
        for [from, to] in [others, [others[1], others[0]]] {
            self.ask(from, &format!("QUIPU.HOME * s{to}"), None);
            for _ in 0..2 {
                self.send_requests(at);
                self.pass(20);
            }
        }
    }

    /// Passes the outcome of a request to its connection. Returns false if the request has none.
    pub(crate) fn end_pipelined(&mut self, at: usize, number: u64, outcome: &Outcome) -> bool {
        let request = (self.places[at].incarnation(), number);
        let Some(commands) = self.pipelines.open.remove(&request) else {
            return false;
        };
        match outcome {
            Outcome::Reply(result) => {
                let mut replies = Replies::default();
                play(result, &mut replies);
                self.take_replies(at, &commands, replies.take());
            }
            Outcome::Refused(_) => self.refuse_commands(&commands),
            Outcome::Unknown => self.trace(|| format!("s{at}: request {number} times out")),
        }
        true
    }

    fn refuse_commands(&mut self, commands: &[Command]) {
        for command in commands {
            if let Command::Access(index) = command {
                self.logs.refuse(*index);
            }
        }
    }

    fn take_replies(&mut self, at: usize, commands: &[Command], replies: Vec<Reply>) {
        if replies.len() != commands.len() {
            self.problem.get_or_insert(format!(
                "{} commands get the replies {replies:?}",
                commands.len()
            ));
        }
        for (command, reply) in commands.iter().zip(replies) {
            match *command {
                Command::Access(index) => self.reply_to_access(at, index, reply),
                Command::Push(element) => _ = self.pipelines.acknowledged.insert(element),
                Command::Pop => {
                    let incarnation = self.places[at].incarnation();
                    self.pipelines
                        .unanswered_pops
                        .entry(incarnation)
                        .and_modify(|count| *count -= 1);
                    self.pipelines.popped.extend(values(reply));
                }
            }
        }
    }

    /// Checks the order of all commands, and that each element was popped once or is still in the queue.
    pub(crate) fn check_pipelines(&mut self) -> Result<(), String> {
        self.check_logs()?;
        if let Some((request, _)) = self.pipelines.open.first_key_value() {
            return Err(format!("the client of {request:?} gets no answer"));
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
        if lost.len() > self.handed.killed {
            return Err(format!(
                "{lost:?} are lost, and {} pops were killed",
                self.handed.killed
            ));
        }
        Ok(())
    }
}
