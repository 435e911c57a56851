//! Two linked sites, of which paris is the home.

use std::collections::BTreeMap;

use quipu_store::{FORMAT, Replies, Reply, play};

use crate::testing::{Host, call, store, task};
use crate::{Effect, Input, Now, Outcome, Settings, Task};

pub(super) const PARIS: usize = 0;
pub(super) const TOKYO: usize = 1;

pub(super) struct Pair {
    pub(super) sites: [Host; 2],
    pub(super) now: Now,
    /// The replies that have not been taken, by site and request.
    pub(super) answers: BTreeMap<(usize, u64), String>,
    /// The size of all messages so far.
    pub(super) traffic: usize,
}

impl Pair {
    pub(super) fn new() -> Self {
        Self::with_format(FORMAT)
    }

    pub(super) fn with_format(format: u8) -> Self {
        let [mut paris, mut tokyo] = ["paris", "tokyo"]
            .map(|name| Host::open(store(name, 1), Settings { format, ..Settings::new(name) }, 7));
        paris.connect(&mut tokyo);
        paris.add_member("tokyo");
        tokyo.add_member("paris");
        let now = Now { wall: 10_000, steady: 10_000 };
        let mut pair = Self { sites: [paris, tokyo], now, answers: BTreeMap::new(), traffic: 0 };
        pair.pass(300);
        pair.sites[PARIS].store.set_home(b"", "paris", true);
        pair.pass(300);
        pair
    }

    /// Executes a command at a site, whatever its home, in database 0.
    pub(super) fn call(&mut self, at: usize, line: &str) -> String {
        self.call_in(at, 0, line)
    }

    pub(super) fn call_in(&mut self, at: usize, database: usize, line: &str) -> String {
        let host = &mut self.sites[at];
        let database = host.store.database(database).unwrap();
        let reply = call(&mut host.store, database, line);
        let mut out = Vec::new();
        host.site.serve_waiting(&mut host.wal, self.now, &mut out);
        self.carry_out(at, out);
        shown(&[reply])
    }

    /// Sends a task of tokyo to the home.
    pub(super) fn ask(&mut self, task: Task) -> u64 {
        self.sites[TOKYO].ask(task, self.now).unwrap()
    }

    /// Returns the reply of the home to a task of tokyo.
    pub(super) fn forward(&mut self, task: Task) -> String {
        let number = self.ask(task);
        self.exchange();
        self.answer(TOKYO, number).unwrap()
    }

    /// Lets a client wait for an element.
    pub(super) fn block(&mut self, at: usize, line: &str) -> u64 {
        self.sites[at].wait(task(line), self.now).unwrap_err()
    }

    pub(super) fn answer(&mut self, at: usize, number: u64) -> Option<String> {
        self.answers.remove(&(at, number))
    }

    /// Returns the messages that a site sends now.
    pub(super) fn send(&mut self, from: usize) -> Vec<Vec<u8>> {
        self.step(from, Input::Room(self.sites[1 - from].name(), usize::MAX))
    }

    pub(super) fn receive(&mut self, at: usize, messages: &[Vec<u8>]) {
        for message in messages {
            self.traffic += message.len();
            self.step(at, Input::Received(self.sites[1 - at].name(), message));
        }
    }

    pub(super) fn deliver(&mut self, from: usize) {
        let messages = self.send(from);
        self.receive(1 - from, &messages);
    }

    /// Lets tokyo send, and paris answer.
    pub(super) fn exchange(&mut self) {
        self.deliver(TOKYO);
        self.deliver(PARIS);
    }

    pub(super) fn pass(&mut self, millis: u64) {
        for _ in 0..millis / 100 {
            self.now = Now { wall: self.now.wall + 100, steady: self.now.steady + 100 };
            self.step(PARIS, Input::Tick);
            self.step(TOKYO, Input::Tick);
            self.exchange();
        }
    }

    pub(super) fn step(&mut self, at: usize, input: Input<'_>) -> Vec<Vec<u8>> {
        self.sites[at].now = self.now;
        let out = self.sites[at].step(input);
        self.carry_out(at, out)
    }

    fn carry_out(&mut self, at: usize, effects: Vec<Effect>) -> Vec<Vec<u8>> {
        let mut messages = Vec::new();
        for effect in effects {
            match effect {
                Effect::Send(_, message) => messages.push(message),
                Effect::Answer(number, Outcome::Reply(reply)) => {
                    let mut replies = Replies::default();
                    play(&reply, &mut replies);
                    assert_eq!(self.answers.insert((at, number), shown(&replies.take())), None);
                }
                Effect::Answer(number, outcome) => {
                    _ = self.answers.insert((at, number), format!("{outcome:?}"));
                }
                _ => {}
            }
        }
        messages
    }
}

/// Returns the task of a transaction without watched keys.
pub(super) fn transaction(lines: &[&str]) -> Task {
    let commands = lines.iter().flat_map(|line| task(line).commands).collect();
    Task { commands, watched: Some(Vec::new()), ..Task::default() }
}

/// Returns replies as text. Long strings appear as their lengths.
fn shown(replies: &[Reply]) -> String {
    let show = |reply: &Reply| match reply {
        Reply::Status(text) | Reply::Error(text) => text.clone(),
        Reply::Integer(number) => number.to_string(),
        Reply::Bulk(text) if text.len() > 50 => format!("<{}>", text.len()),
        Reply::Bulk(text) => String::from_utf8_lossy(text).into_owned(),
        Reply::Null => "null".to_owned(),
        Reply::Array(parts) => format!("[{}]", shown(parts)),
    };
    replies.iter().map(show).collect::<Vec<_>>().join(" ")
}
