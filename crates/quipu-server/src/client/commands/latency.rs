//! `LATENCY` and `MODULE`.

use quipu_store::Output;

use super::count;
use crate::client::session::Session;
use crate::server::Server;

fn integer(value: u64) -> i64 {
    i64::try_from(value).unwrap_or(i64::MAX)
}

/// Shows the latest sample of each event, and its longest duration.
pub(super) fn latest(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let events = server.global.latency.events();
    session.out.array(events.len());
    for (name, event) in events {
        let (second, millis) = event.samples().back().copied().unwrap_or_default();
        session.out.array(4);
        session.out.bulk(name.as_bytes());
        for value in [second, millis, event.max()] {
            session.out.integer(integer(value));
        }
    }
}

pub(super) fn history(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    let Some((_, event)) = server.global.latency.find(names[0]) else { return session.out.array(0) };
    session.out.array(event.samples().len());
    for (second, millis) in event.samples() {
        session.out.array(2);
        session.out.integer(integer(*second));
        session.out.integer(integer(*millis));
    }
}

pub(super) fn graph(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    let graph =
        server.global.latency.find(names[0]).map(|(name, event)| event.graph(name, server.now() / 1000));
    if let Some(Ok(graph)) = graph {
        session.out.text(graph.as_bytes());
    } else {
        let name = String::from_utf8_lossy(names[0]).replace(['\r', '\n'], " ");
        session.out.error(&format!("ERR No samples available for event '{name}'"));
    }
}

pub(super) fn doctor(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.text(server.global.latency.report().as_bytes());
}

pub(super) fn reset(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    session.out.integer(count(server.global.latency.reset(names)));
}

/// Shows how many calls of each command, or of those that are named, ended within a time. The name of a command with subcommands
/// stands for all of them.
pub(super) fn histogram(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let is_wanted = |name: &str| {
        let group = name.split('|').next().unwrap_or(name);
        let is =
            |wanted: &&[u8]| [name, group].iter().any(|name| wanted.eq_ignore_ascii_case(name.as_bytes()));
        arguments.is_empty() || arguments.iter().any(is)
    };
    let commands = server.command_stats.commands().filter(|calls| is_wanted(calls.name()));
    let commands: Vec<_> =
        commands.map(|calls| (calls, calls.doublings())).filter(|(_, ranges)| !ranges.is_empty()).collect();
    let out = &mut session.out;
    out.map(commands.len());
    for (calls, ranges) in commands {
        out.bulk(calls.name().as_bytes());
        out.map(2);
        out.bulk(b"calls");
        out.integer(integer(calls.count()));
        out.bulk(b"histogram_usec");
        out.map(ranges.len());
        for (micros, sum) in ranges {
            out.integer(micros);
            out.integer(integer(sum));
        }
    }
}

/// No module can be loaded.
pub(super) fn modules(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.array(0);
}
