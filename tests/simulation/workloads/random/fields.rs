//! Checks the expiry of hash fields: a field lives until the latest of its expiries that no client has replaced,
//! regardless of when the sites exchange their changes.
//!
//! Each field of the hash `xh` is written once. The history records field `3` under the key `xh3`.

use quipu_store::Reply;

use super::expiry::INTERVAL;
use super::history::{Change, Operation};
use crate::cluster::Cluster;

impl Cluster {
    /// Creates a field, or changes the expiry of a recent one or deletes it, and records the command.
    pub(crate) fn execute_on_field(&mut self, site: usize) {
        let count = self.count_fields();
        let kind = self.rng.u8(..10);
        let field = if kind < 2 {
            count
        } else {
            count.saturating_sub(self.rng.usize(1..3))
        };
        let until = self.site(site).now() + [3_000, 9_000, 900_000][self.rng.usize(..3)];
        let expiry = |until| Change::Prolong(until, [field].into());
        let (command, changes) = match kind {
            0..2 => (
                format!("HSETEX xh PXAT {until} FIELDS 1 {field} v"),
                vec![Change::Value(field), expiry(until)],
            ),
            2..8 => (
                format!("HPEXPIREAT xh {until} FIELDS 1 {field}"),
                vec![expiry(until)],
            ),
            8 => (
                format!("HPERSIST xh FIELDS 1 {field}"),
                vec![expiry(u64::MAX)],
            ),
            _ => (format!("HDEL xh {field}"), vec![Change::Clear(None)]),
        };

        let seen = self.site(site).inspect().version();
        let reply = self.call(site, &command);
        self.trace(|| format!("s{site}: {command} -> {reply:?}"));
        if reply == Reply::Integer(1) || reply == Reply::Array(vec![Reply::Integer(1)]) {
            for change in changes {
                self.record(site, format!("xh{field}"), change, seen.clone());
            }
        }
    }

    /// Checks that a site shows the fields and the expiries that follow from the operations that it knows.
    pub(crate) fn check_fields(&mut self, site: usize) -> Result<(), String> {
        let store = self.site(site).inspect();
        let version = store.version();
        let incarnation = store.id();
        let now = store.now();

        for field in 0..self.count_fields() {
            let alive = self
                .history
                .live_operations(&format!("xh{field}"), &version, incarnation);
            let expiry = |(_, op): &(usize, &Operation)| {
                if let Change::Prolong(until, _) = op.change {
                    Some(until)
                } else {
                    None
                }
            };
            let write = alive.iter().find(|(_, op)| op.value().is_some());
            let written = write.map(|(_, op)| op.time - op.time % INTERVAL);
            let until = alive.iter().filter_map(expiry).max();

            // The reply is -2 without a field, and -1 without an expiry.
            let expected = match written.zip(until) {
                // A clock that is behind can set an expiry that lies before the write. As for a key, the value stays.
                Some((written, until)) if until <= written => -1,
                Some((_, until)) if until > now => until.cast_signed(),
                _ => -2,
            };
            let shown = self.call(site, &format!("HPEXPIRETIME xh FIELDS 1 {field}"));
            if shown != Reply::Array(vec![Reply::Integer(expected)]) {
                return Err(format!(
                    "s{site} shows the expiry {shown:?} for the field {field}, its history says {expected}"
                ));
            }
        }
        Ok(())
    }

    /// Returns the number of fields that have been created, which is also the name of the next one.
    fn count_fields(&self) -> usize {
        let fields = self
            .history
            .operations
            .iter()
            .filter(|op| op.key.starts_with("xh"))
            .filter_map(Operation::value);
        fields.max().map_or(0, |last| last + 1)
    }
}
