//! Tests of requests between two sites.

mod costs;
mod limits;
mod pair;
mod stops;
mod wakes;
mod watches;

use std::cell::Cell;

use quipu_store::{RESERVED, Replies};
use serde_bytes::ByteBuf;

use super::*;
use crate::snapshot::tests::site;
use crate::{Input, MemoryWal};

thread_local! {
    /// The number of looks at a task or a waiting client.
    static WORK: Cell<u64> = const { Cell::new(0) };
}

pub(crate) fn count_work() {
    WORK.set(WORK.get() + 1);
}

/// Returns the messages that a site sends to another one.
fn sent(from: &mut Site, to: &str, wal: &mut MemoryWal, now: Now) -> Vec<Vec<u8>> {
    let mut out = Vec::new();
    from.step(Input::Room(to.into(), 1 << 20), wal, now, &mut out);
    let message = |effect| if let Effect::Send(_, message) = effect { Some(message) } else { None };
    out.into_iter().filter_map(message).collect()
}

/// The home receives the cancellation before the request.
#[test]
fn a_cancelled_request_never_runs() {
    let (mut paris, mut tokyo) = (site("paris"), site("tokyo"));
    let (mut wal, mut wal_of_tokyo) = (MemoryWal::default(), MemoryWal::default());
    let hellos = (paris.hello(0, Vec::new()), tokyo.hello(0, Vec::new()));
    assert_eq!((paris.link(&hellos.1), tokyo.link(&hellos.0)), (Ok(true), Ok(true)));
    let now = Now { wall: 10_000, steady: 10_000 };
    let mut deliver = |tokyo: &mut Site, messages: &[Vec<u8>]| {
        for message in messages {
            tokyo.step(Input::Received("paris".into(), message), &mut wal_of_tokyo, now, &mut Vec::new());
        }
    };
    let ask = |paris: &mut Site, wal: &mut MemoryWal, args: &[&str]| {
        let args = args.iter().map(|arg| ByteBuf::from(arg.as_bytes())).collect();
        let task = Task { commands: vec![args], ..Task::default() };
        let number = paris.ask(task, now).unwrap();
        (number, sent(paris, "tokyo", wal, now))
    };
    paris.store.set_home(b"", "tokyo", true);
    let (_, messages) = ask(&mut paris, &mut wal, &["SETNX", "one", "1"]);
    deliver(&mut tokyo, &messages);
    let (number, late) = ask(&mut paris, &mut wal, &["SETNX", "two", "2"]);
    paris.abandon(number);
    let cancellation = sent(&mut paris, "tokyo", &mut wal, now);
    deliver(&mut tokyo, &cancellation);
    deliver(&mut tokyo, &late);
    assert!(tokyo.store.has(b"one") && !tokyo.store.has(b"two"));
}

/// The site that was asked first learns what the request needs when it is the home again.
#[test]
fn a_request_runs_once_if_its_home_comes_here_and_goes_back() {
    let (mut paris, mut tokyo) = (site("paris"), site("tokyo"));
    let (mut wal, mut wal_of_tokyo) = (MemoryWal::default(), MemoryWal::default());
    let hellos = (paris.hello(0, Vec::new()), tokyo.hello(0, Vec::new()));
    assert_eq!((paris.link(&hellos.1), tokyo.link(&hellos.0)), (Ok(true), Ok(true)));
    let now = Now { wall: 10_000, steady: 10_000 };
    let receive = |to: &mut Site, from: &str, wal: &mut MemoryWal, messages: &[Vec<u8>]| {
        for message in messages {
            to.step(Input::Received(from.into(), message), wal, now, &mut Vec::new());
        }
    };
    tokyo.store.set_time(now.wall);
    tokyo.store.set_home(b"", "tokyo", true);
    receive(&mut paris, "tokyo", &mut wal, &sent(&mut tokyo, "paris", &mut wal_of_tokyo, now));
    paris.store.execute(&[b"INCR", b"n"], &mut Replies::default());
    let args = ["INCR", "n"].map(|arg| ByteBuf::from(arg.as_bytes()));
    let task = Task { commands: vec![args.into()], ..Task::default() };
    for number in 1..3 {
        assert_eq!(paris.ask(task.clone(), now), Ok(number));
        paris.send_requests("tokyo".into(), now, &mut Vec::new());
        let (incarnation, version) = (paris.store.id(), paris.store.frontier());
        tokyo.receive_requests(incarnation, &version, 1, vec![(number, task.clone())]);
    }
    // The client of the second request leaves.
    paris.abandon(2);
    tokyo.store.set_home(b"", "paris", false);
    receive(&mut paris, "tokyo", &mut wal, &sent(&mut tokyo, "paris", &mut wal_of_tokyo, now));
    paris.step(Input::Tick, &mut wal, now, &mut Vec::new());
    paris.store.set_home(b"", "tokyo", false);
    // The first frame arrives last, so tokyo applies all of them at once.
    let mut news = sent(&mut paris, "tokyo", &mut wal, now);
    news.reverse();
    receive(&mut tokyo, "paris", &mut wal_of_tokyo, &news);
    for site in [&mut paris, &mut tokyo] {
        let mut replies = Replies::default();
        site.store.execute(&[b"GET", b"n"], &mut replies);
        assert_eq!(replies.take(), [quipu_store::Reply::Bulk(b"2".to_vec())]);
    }
}

/// The first request of a new home moves the home away again. The second one then waits for the other site.
#[test]
fn a_request_does_not_run_here_after_one_that_has_moved_the_home() {
    let (mut paris, mut tokyo) = (site("paris"), site("tokyo"));
    let hellos = (paris.hello(0, Vec::new()), tokyo.hello(0, Vec::new()));
    assert_eq!((paris.link(&hellos.1), tokyo.link(&hellos.0)), (Ok(true), Ok(true)));
    let now = Now { wall: 10_000, steady: 10_000 };
    let member: [&[u8]; 4] = [b"HSET", RESERVED, b"tokyo", b"tokyo:6379"];
    paris.store.execute(&member, &mut Replies::default());
    paris.store.set_home(b"", "tokyo", true);
    for line in ["QUIPU.HOME * tokyo FORCE", "SETNX two 2"] {
        let args = line.split(' ').map(|arg| ByteBuf::from(arg.as_bytes())).collect();
        paris.ask(Task { commands: vec![args], ..Task::default() }, now).unwrap();
    }
    paris.store.set_home(b"", "paris", true);
    let mut out = Vec::new();
    paris.decide_own(&mut out);
    let answered: Vec<u64> = out
        .iter()
        .filter_map(|effect| if let Effect::Answer(number, _) = effect { Some(*number) } else { None })
        .collect();
    assert_eq!((answered, paris.store.has(b"two")), (vec![1], false));
}
