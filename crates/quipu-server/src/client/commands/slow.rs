//! `SLOWLOG` and `MONITOR`.

use std::collections::VecDeque;
use std::time::Duration;

use quipu_store::Output;

use super::{Known, count, integer, wrong_subcommand};
use crate::client::session::Session;
use crate::pubsub::monitor::secrets_from;
use crate::server::{Client, Server};

/// Maximum number of arguments of a slow command that are kept, and most bytes of each argument, as in Redis.
const MAX_ARGS: usize = 32;
const BYTES: usize = 128;

/// Constant-time commands are measured only if the limit for slow commands is below this, in microseconds.
const QUICK: i64 = 1000;

/// The latest slow commands.
pub(crate) struct SlowLog {
    /// The limit in microseconds. If it is negative, nothing is measured.
    pub(crate) slower_than: i64,
    pub(crate) longest: usize,
    next: i64,
    entries: VecDeque<SlowEntry>,
}

struct SlowEntry {
    id: i64,
    seconds: u64,
    micros: u128,
    args: Vec<Vec<u8>>,
    address: String,
    client: Vec<u8>,
}

impl Default for SlowLog {
    fn default() -> Self {
        Self { slower_than: 10_000, longest: 128, next: 0, entries: VecDeque::new() }
    }
}

impl SlowLog {
    /// Returns true if the command must be measured.
    #[inline]
    pub(crate) const fn measures(&self, command: Known) -> bool {
        self.slower_than >= 0 && (!command.spec().is_quick() || self.slower_than < QUICK)
    }

    pub(crate) fn note(&mut self, took: Duration, now: u64, client: &Client, args: &[&[u8]]) {
        let micros = took.as_micros();
        if self.slower_than < 0 || micros < u128::from(self.slower_than.unsigned_abs()) {
            return;
        }
        self.entries.push_front(SlowEntry {
            id: self.next,
            seconds: now / 1000,
            micros,
            args: shortened(args),
            address: client.address.clone(),
            client: client.name.borrow().clone(),
        });
        self.next += 1;
        self.entries.truncate(self.longest);
    }
}

fn shortened(args: &[&[u8]]) -> Vec<Vec<u8>> {
    let shown = if args.len() > MAX_ARGS { MAX_ARGS - 1 } else { args.len() };
    let short = |arg: &&[u8]| match arg.split_at_checked(BYTES) {
        Some((begin, rest)) if !rest.is_empty() => {
            [begin, format!("... ({} more bytes)", rest.len()).as_bytes()].concat()
        }
        _ => arg.to_vec(),
    };
    let secrets = secrets_from(args);
    let shown_arg = |(at, arg)| if at < secrets { short(arg) } else { b"(redacted)".to_vec() };
    let mut short: Vec<_> = args[..shown].iter().enumerate().map(shown_arg).collect();
    if shown < args.len() {
        short.push(format!("... ({} more arguments)", args.len() - shown).into_bytes());
    }
    short
}

pub(super) fn get(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    if arguments.len() > 1 {
        return session.out.error(&wrong_subcommand("SLOWLOG", "GET"));
    }
    let wanted = arguments.first().map_or(Some(10), |wanted| integer(wanted)).filter(|wanted| *wanted >= -1);
    let Some(wanted) = wanted else {
        return session.out.error("ERR count should be greater than or equal to -1");
    };
    let entries = &server.slow.entries;
    let shown = usize::try_from(wanted).unwrap_or(usize::MAX).min(entries.len());
    let out = &mut session.out;
    out.array(shown);
    for entry in entries.iter().take(shown) {
        out.array(6);
        out.integer(entry.id);
        out.integer(i64::try_from(entry.seconds).unwrap_or(i64::MAX));
        out.integer(i64::try_from(entry.micros).unwrap_or(i64::MAX));
        out.array(entry.args.len());
        entry.args.iter().for_each(|arg| out.bulk(arg));
        out.bulk(entry.address.as_bytes());
        out.bulk(&entry.client);
    }
}

pub(super) fn len(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(count(server.slow.entries.len()));
}

pub(super) fn reset(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    server.slow.entries.clear();
    session.out.status("OK");
}

/// Sends every command to the client from now on.
pub(super) fn monitor(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    if session.transaction.is_running() {
        return session.out.error("ERR MONITOR isn't allowed for DENY BLOCKING client");
    }
    if server.monitors.iter().all(|monitor| monitor.client.id != session.client.id) {
        server.monitors.push(session.outbox.clone());
    }
    session.out.status("OK");
}
