//! `LATENCY`, `SLOWLOG` and `MONITOR`: the commands that report on other commands.

use super::{OK, Response, Result, array, integer, is, map, text, wrong_subcommand};
use crate::client::session::Session;
use crate::server::Server;

/// Shows the latest sample of each event, and its longest duration.
pub(super) fn latest(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(Response::array(server.global.latency.events().map(
        |(name, event)| {
            let (second, millis) = event.samples().back().copied().unwrap_or_default();
            array![name, second, millis, event.max()]
        },
    )))
}

pub(super) fn history(server: &mut Server, _: &mut Session, names: &[&[u8]]) -> Result {
    let samples = server
        .global
        .latency
        .find(names[0])
        .into_iter()
        .flat_map(|(_, event)| event.samples());
    Ok(Response::array(
        samples.map(|(second, millis)| array![*second, *millis]),
    ))
}

pub(super) fn graph(server: &mut Server, _: &mut Session, names: &[&[u8]]) -> Result {
    let event = server.global.latency.find(names[0]);
    let graph = event.and_then(|(name, event)| event.graph(name, server.now() / 1000).ok());
    let name = text(names[0]).replace(['\r', '\n'], " ");
    Ok(Response::Text(graph.ok_or_else(|| {
        format!("ERR No samples available for event '{name}'")
    })?))
}

pub(super) fn doctor(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(Response::Text(server.global.latency.report()))
}

pub(super) fn reset(server: &mut Server, _: &mut Session, names: &[&[u8]]) -> Result {
    Ok(server.global.latency.reset(names).into())
}

/// Shows the latency histograms of the named commands, or of all. A container means its subcommands.
pub(super) fn histogram(server: &mut Server, _: &mut Session, names: &[&[u8]]) -> Result {
    let is_wanted = |name: &str| {
        let container = name.split('|').next().unwrap_or(name);
        names.is_empty()
            || names
                .iter()
                .any(|wanted| is(wanted, name) || is(wanted, container))
    };

    let commands = server
        .command_stats
        .commands()
        .filter(|calls| is_wanted(calls.name()));
    Ok(Response::map(commands.filter_map(|calls| {
        let ranges = calls.cumulative_histogram();
        if ranges.is_empty() {
            return None;
        }
        Some((
            calls.name(),
            map!("calls" => calls.count(), "histogram_usec" => Response::map(ranges)),
        ))
    })))
}

pub(super) fn slowlog_get(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    if args.len() > 1 {
        return Err(wrong_subcommand("SLOWLOG", "GET"));
    }
    let Ok(wanted @ -1..) = args.first().map_or(Ok(10), |wanted| integer(wanted)) else {
        return Err("ERR count should be greater than or equal to -1".into());
    };

    server
        .slow_log
        .show(usize::try_from(wanted).unwrap_or(usize::MAX), session.out());
    Ok(Response::Written)
}

pub(super) fn slowlog_len(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(server.slow_log.len().into())
}

pub(super) fn slowlog_reset(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    server.slow_log.clear();
    OK
}

/// Sends the commands that run from now on to the client, except those with the flag `UNMONITORED`.
pub(super) fn monitor(server: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    if session.transaction().is_running() {
        return Err("ERR MONITOR isn't allowed for DENY BLOCKING client".into());
    }
    server.monitors.add(session.client());
    OK
}
