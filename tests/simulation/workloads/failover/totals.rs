//! The check of counters with `--fsync always`: an increment that any reply has shown is never lost, and none counts
//! twice. A strong counter also shows it in every later reply.
//!
//! The *n*-th increment of a counter adds 4ⁿ, so each has its own digit in base 4. A set of increments is their sum.

use std::collections::BTreeMap;

use quipu_site::{Disk as _, Placement};
use quipu_store::Reply;

use super::{Purpose, placement};
use crate::cluster::Cluster;
use crate::run::ensure;
use crate::workloads::text;

/// The prefixes of the counters. The profile gives each its mode.
const PREFIXES: [&str; 2] = ["likes:", "orders:"];

/// The number of increments after which the next counter of a prefix is used.
const MAX_INCREMENTS: u32 = 30;

#[derive(Default)]
pub(super) struct Totals {
    counters: BTreeMap<String, Total>,
    /// The number of increments for each prefix.
    increments: [u32; PREFIXES.len()],
}

#[derive(Clone, Copy, Default)]
struct Total {
    sent: u64,
    shown: u64,
}

/// An increment or a read.
#[derive(Debug)]
pub(super) struct TotalAccess {
    key: String,
    /// The increments that its reply must show.
    required: u64,
}

impl Totals {
    /// Checks the value in a reply, and records that a client has seen it.
    pub(super) fn record_reply(
        &mut self,
        access: &TotalAccess,
        reply: &Reply,
    ) -> Result<(), String> {
        let TotalAccess { key, required } = access;
        let value = match reply {
            Reply::Integer(value) => value.cast_unsigned(),
            Reply::Null => 0,
            other => text(other.clone())
                .and_then(|text| text.parse().ok())
                .ok_or_else(|| format!("{key} gives {other:?}"))?,
        };

        let total = self.counters.entry(key.clone()).or_default();
        total.shown |= value;
        let (lost, extra) = (required & !value, value & !total.sent);
        ensure(lost == 0 && extra == 0, || {
            format!("{key} is {value}: it lacks {lost}, and has {extra} too much")
        })
    }
}

impl Cluster {
    /// Increments or reads a counter. One that is not strong must run at once, even in a partition.
    pub(super) fn use_total(&mut self, at: usize) {
        let (prefix, increments) = (self.rng.usize(..PREFIXES.len()), self.rng.bool());
        let totals = &mut self.clients.totals;
        let count = totals.increments[prefix];
        totals.increments[prefix] += u32::from(increments);

        let key = format!("{}{}", PREFIXES[prefix], count / MAX_INCREMENTS);
        let (line, amount) = if increments {
            let amount = 4_u64.pow(count % MAX_INCREMENTS);
            (format!("INCRBY {key} {amount}"), amount)
        } else {
            (format!("GET {key}"), 0)
        };
        let total = totals.counters.entry(key.clone()).or_default();
        total.sent |= amount;

        if self.profile.is_strong(&key) {
            let required = total.shown | amount;
            return self.submit(at, Purpose::Total(TotalAccess { key, required }), &[&line]);
        }
        if placement(self, at, &line) != Placement::Everywhere {
            return self.fail(format!("s{at} does not run {line} at once"));
        }

        let reply = self.call(at, &line);
        self.trace(|| format!("s{at}: {line} -> {reply:?}"));
        let access = TotalAccess {
            key,
            required: amount,
        };
        let receive = move |cluster: &mut Self| {
            // Reads go on while the WAL is stuck, and then promise nothing.
            if !cluster.host(at).wal().has_error() {
                let result = cluster.clients.totals.record_reply(&access, &reply);
                cluster.record_check(result);
            }
        };
        if increments {
            self.reply_to_write(at, receive);
        } else {
            self.reply_to_read(at, &line, receive);
        }
    }

    /// Checks the final values, once the sites have converged. Each site must show all that the others have shown.
    pub(super) fn check_totals(&mut self) -> Result<(), String> {
        let keys: Vec<_> = self.clients.totals.counters.keys().cloned().collect();
        for at in self.members().repeat(2) {
            for key in keys.clone() {
                let reply = self.call(at, &format!("GET {key}"));
                let totals = &mut self.clients.totals;
                let required = totals.counters[&key].shown;
                totals.record_reply(&TotalAccess { key, required }, &reply)?;
            }
        }
        Ok(())
    }
}
