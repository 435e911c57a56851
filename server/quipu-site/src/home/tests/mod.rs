//! Tests of requests between two sites.

mod blocked;
mod limits;
mod orphans;
mod pipelines;
mod watches;

use std::collections::BTreeMap;

use quipu_store::{FORMAT, Reply};

use super::executor::decode;
use crate::protocol::{MonotonicTime, WallTime};
use crate::testing::{Cluster, TestSite, call, store, task};
use crate::{Effect, Input, Now, Outcome, Settings, Task};

const NOW: Now = Now {
    wall: WallTime(10_000),
    monotonic: MonotonicTime(10_000),
};
const PARIS: usize = 0;
const TOKYO: usize = 1;

/// The values of the argument `forced` of `set_home`.
const FORCED: bool = true;
const HANDED_OVER: bool = false;

/// The record of the traffic between the sites.
#[derive(Default)]
struct Exchanged {
    /// The replies that have not been taken, by site and request.
    answers: BTreeMap<(usize, u64), String>,
    /// The size of all messages so far.
    traffic: usize,
}

/// Two linked sites, of which paris is the home. The test delivers each message itself.
type Pair = Cluster<Exchanged>;

impl Pair {
    fn new() -> Self {
        let [mut paris, mut tokyo] =
            ["paris", "tokyo"].map(|name| TestSite::open(store(name, 1), Settings::new(name), 7));
        paris.connect(&mut tokyo);
        paris.add_member("tokyo");
        tokyo.add_member("paris");

        let mut pair = Self::of(vec![paris, tokyo], NOW.wall.0, Exchanged::default());
        pair.run_for(300);
        pair.sites[PARIS].store.set_home(b"", "paris", FORCED);
        pair.run_for(300);
        pair
    }

    /// Executes a command at a site, whatever its home, in database 0. Then serves the blocked requests.
    fn call(&mut self, at: usize, line: &str) -> String {
        self.call_in(at, 0, line)
    }

    fn call_in(&mut self, at: usize, database: usize, line: &str) -> String {
        let host = &mut self.sites[at];
        let database = host.store.database(database).unwrap();
        let reply = call(&mut host.store, database, line);
        let mut out = Vec::new();
        host.site.serve_blocked(&mut host.wal, self.now, &mut out);
        self.effects
            .extend(out.into_iter().map(|effect| (at, effect)));
        self.record_answers();
        shown(&[reply])
    }

    /// Submits a task at tokyo, and returns the number of its request.
    fn submit(&mut self, task: Task) -> u64 {
        self.sites[TOKYO]
            .submit_request(task, None, self.now)
            .unwrap()
    }

    /// Submits a task at tokyo, delivers the request and its result, and returns the reply.
    fn submit_and_wait(&mut self, task: Task) -> String {
        let number = self.submit(task);
        self.exchange();
        self.answer(TOKYO, number).unwrap()
    }

    /// Starts a command that must block, and returns the number of its request.
    fn start_blocking(&mut self, at: usize, line: &str) -> u64 {
        // `run_or_block` returns `Err` with the request number if the command blocks, which is the expected case here.
        self.sites[at]
            .run_or_block(task(line), self.now)
            .unwrap_err()
    }

    /// Takes the reply to a request, if it has arrived.
    fn answer(&mut self, at: usize, number: u64) -> Option<String> {
        self.model.answers.remove(&(at, number))
    }

    /// Returns the messages that a site has for the other one, without delivering them.
    fn send(&mut self, from: usize) -> Vec<Vec<u8>> {
        self.input(
            from,
            Input::Writable(self.sites[1 - from].name(), usize::MAX),
        )
    }

    fn receive(&mut self, at: usize, messages: &[Vec<u8>]) {
        for message in messages {
            self.model.traffic += message.len();
            self.input(at, Input::Received(self.sites[1 - at].name(), message));
        }
    }

    fn deliver(&mut self, from: usize) {
        let messages = self.send(from);
        self.receive(1 - from, &messages);
    }

    /// Delivers tokyo's messages to paris, and then paris's messages to tokyo.
    fn exchange(&mut self) {
        self.deliver(TOKYO);
        self.deliver(PARIS);
    }

    /// Advances the time in steps of 100 ms, rounding down. Each step ticks both sites, and then calls `exchange`.
    /// A message that a site sends during the tick itself is lost.
    fn run_for(&mut self, millis: u64) {
        for _ in 0..millis / 100 {
            self.advance(100);
            self.input(PARIS, Input::Tick);
            self.input(TOKYO, Input::Tick);
            self.exchange();
        }
    }

    /// Passes an input to a site, and returns its messages.
    fn input(&mut self, at: usize, input: Input<'_>) -> Vec<Vec<u8>> {
        let messages = self.step_alone(at, input);
        self.record_answers();
        messages.into_iter().map(|(_, message)| message).collect()
    }

    fn record_answers(&mut self) {
        for (at, effect) in self.effects.drain(..) {
            match effect {
                Effect::Answer(number, Outcome::Reply(reply)) => {
                    assert_eq!(
                        self.model
                            .answers
                            .insert((at, number), shown(&decode(&reply))),
                        None
                    );
                }
                Effect::Answer(number, other) => {
                    _ = self
                        .model
                        .answers
                        .insert((at, number), format!("{other:?}"));
                }
                _ => {}
            }
        }
    }
}

/// Returns the task of a transaction without watched keys.
fn transaction(lines: &[&str]) -> Task {
    let commands = lines.iter().flat_map(|line| task(line).commands).collect();
    Task {
        commands,
        watched: Some(Vec::new()),
        ..Task::default()
    }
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

/// Returns paris and tokyo with a link, but before any message.
fn linked() -> [TestSite; 2] {
    let [mut paris, mut tokyo] = ["paris", "tokyo"].map(|name| TestSite {
        now: NOW,
        ..TestSite::new(name)
    });
    paris.connect(&mut tokyo);
    // A site sends no frames before the first heartbeat of its peer.
    let heartbeats = [paris.send("tokyo", 0), tokyo.send("paris", 0)];
    tokyo.receive("paris", &heartbeats[0]);
    paris.receive("tokyo", &heartbeats[1]);
    [paris, tokyo]
}

/// The home receives the cancellation before the request.
#[test]
fn a_cancelled_request_never_runs() {
    let [mut paris, mut tokyo] = linked();
    paris.store.set_home(b"", "tokyo", FORCED);
    paris
        .submit_request(task("SETNX one 1"), None, NOW)
        .unwrap();
    tokyo.receive("paris", &paris.send("tokyo", 1 << 20));
    let number = paris
        .submit_request(task("SETNX two 2"), None, NOW)
        .unwrap();
    let late = paris.send("tokyo", 1 << 20);
    paris.cancel_request(number);
    tokyo.receive("paris", &paris.send("tokyo", 1 << 20));
    tokyo.receive("paris", &late);
    assert!(tokyo.store.has(b"one") && !tokyo.store.has(b"two"));
}

/// The sender does not know that the home has moved. The present home may have popped an element for the request.
#[test]
fn a_former_home_does_not_answer_a_cancellation() {
    let is_answered_if_home_is = |home: &str| {
        let [mut paris, mut tokyo] = linked();
        paris.store.set_home(b"", "tokyo", FORCED);
        tokyo.receive("paris", &paris.send("tokyo", 1 << 20));
        let number = paris.submit_request(task("LPOP jobs"), None, NOW).unwrap();
        // The request gets lost.
        paris.send("tokyo", 1 << 20);

        tokyo.add_member("oslo");
        tokyo.store.set_home(b"", home, FORCED);
        paris.cancel_request(number);
        tokyo.receive("paris", &paris.send("tokyo", 1 << 20));
        tokyo.store.answers.is_answered(paris.id(), number)
    };
    assert_eq!(["tokyo", "oslo"].map(is_answered_if_home_is), [true, false]);
}

/// The original home receives the causal dependencies of the request only when it is the home again. By then the
/// sender has run the request itself.
#[test]
fn a_request_runs_once_if_the_home_moves_to_the_sender_and_back() {
    // Tokyo is the home. It receives two requests, but not the write of paris on which they depend.
    let [mut paris, mut tokyo] = linked();
    tokyo.at(NOW.wall.0).store.set_home(b"", "tokyo", FORCED);
    paris.receive("tokyo", &tokyo.send("paris", 1 << 20));
    paris.call("INCR n");
    for number in 1..3 {
        assert_eq!(paris.submit_request(task("INCR n"), None, NOW), Ok(number));
        let (mut cx, homes, _) = paris.parts();
        homes.send_requests("tokyo".into(), &mut cx);
        let Some(Effect::Send(_, request)) = paris.out.pop() else {
            panic!("no request")
        };
        tokyo.receive("paris", &[request.into_vec()]);
    }

    // The client of the second request leaves. The home moves to paris, which runs the first request itself.
    paris.cancel_request(2);
    tokyo.store.set_home(b"", "paris", HANDED_OVER);
    paris.receive("tokyo", &tokyo.send("paris", 1 << 20));
    paris.step(Input::Tick);

    // The home moves back. The first frame arrives last, so tokyo applies all frames at once.
    paris.store.set_home(b"", "tokyo", HANDED_OVER);
    let mut messages = paris.send("tokyo", 1 << 20);
    messages.reverse();
    tokyo.receive("paris", &messages);
    assert_eq!(
        [paris.call("GET n"), tokyo.call("GET n")],
        [b"2"; 2].map(|two| Reply::Bulk(two.to_vec()))
    );
}

/// The previous home may have run the request, and its result may still arrive.
#[test]
fn a_sent_request_does_not_run_again_after_a_forced_move() {
    let mut pair = Pair::new();
    let number = pair.submit(task("INCR n"));
    let [paris, tokyo] = pair.sites.get_disjoint_mut([PARIS, TOKYO]).unwrap();
    paris.receive("tokyo", &tokyo.send("paris", 1 << 20));
    assert!(paris.store.has(b"n"));

    tokyo.store.set_home(b"", "tokyo", FORCED);
    let effects = tokyo.step(Input::Tick);
    assert!(!tokyo.store.has(b"n"));
    assert!(effects.contains(&Effect::Answer(number, Outcome::Unknown)));
}

/// The first request that a new home runs moves the home away again. The second request must then wait for the other
/// site.
#[test]
fn a_request_does_not_run_here_after_one_that_has_moved_the_home() {
    let [mut paris, _] = linked();
    paris.add_member("tokyo");
    paris.store.set_home(b"", "tokyo", FORCED);
    for line in ["QUIPU.HOME * tokyo FORCE", "SETNX two 2"] {
        paris.submit_request(task(line), None, NOW).unwrap();
    }
    paris.store.set_home(b"", "paris", FORCED);
    let (mut cx, homes, peers) = paris.parts();
    homes.run_own_requests(peers, &mut cx);
    assert!(matches!(paris.out[..], [Effect::Answer(1, _)]) && !paris.store.has(b"two"));
}
