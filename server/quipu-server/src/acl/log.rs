//! `ACL LOG`: the latest denials.

use std::collections::VecDeque;

use quipu_store::Output;

/// The reasons of denials, each with its field in `INFO`.
const REASONS: [(&str, &str); 4] = [
    ("auth", "acl_access_denied_auth"),
    ("command", "acl_access_denied_cmd"),
    ("key", "acl_access_denied_key"),
    ("channel", "acl_access_denied_channel"),
];

/// The time within which similar denials are merged into one entry, in milliseconds.
const GROUPING_WINDOW: u64 = 60_000;

/// The number of recent entries that a new denial can be merged with.
const MAX_COMPARED: usize = 10;

/// The length at which names of users, keys and channels are cut. Clients choose them, even before login.
const MAX_NAME: usize = 4096;

/// The latest denials, newest first.
pub(crate) struct DenialLog {
    pub(crate) max_len: usize,
    entries: VecDeque<DenialEntry>,
    next_id: i64,
    /// The number of denials for each of [`REASONS`].
    totals: [u64; REASONS.len()],
}

struct DenialEntry {
    id: i64,
    count: i64,
    /// Reason and context.
    kind: [&'static str; 2],
    object: Vec<u8>,
    user: String,
    /// The times of the first and the latest denial.
    created: u64,
    time: u64,
    client: String,
}

impl Default for DenialLog {
    fn default() -> Self {
        Self {
            max_len: 128,
            entries: VecDeque::new(),
            next_id: 0,
            totals: [0; _],
        }
    }
}

impl DenialLog {
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Returns the numbers of denials, with the names of their fields in `INFO`.
    pub(crate) fn totals(&self) -> impl Iterator<Item = (&'static str, u64)> {
        REASONS.into_iter().map(|(_, field)| field).zip(self.totals)
    }

    /// Records a denial. `kind` is the reason and the context, and `client` a line of `CLIENT LIST`.
    pub(crate) fn record(
        &mut self,
        user: &str,
        kind: [&'static str; 2],
        object: &[u8],
        client: &str,
        time: u64,
    ) {
        if let Some(at) = REASONS.iter().position(|(reason, _)| *reason == kind[0]) {
            self.totals[at] += 1;
        }

        let mut new = DenialEntry {
            id: self.next_id,
            count: 1,
            kind,
            object: object[..object.len().min(MAX_NAME)].to_vec(),
            user: user[..user.floor_char_boundary(MAX_NAME)].to_owned(),
            created: time,
            time,
            client: client.trim_end().to_owned(),
        };

        // A repeated denial replaces its earlier entry, and moves to the front.
        let is_similar = |old: &DenialEntry| {
            (old.kind, &old.object, &old.user) == (new.kind, &new.object, &new.user)
                && new.time.abs_diff(old.time) <= GROUPING_WINDOW
        };
        let similar = self.entries.iter().take(MAX_COMPARED).position(is_similar);
        if let Some(old) = similar.and_then(|at| self.entries.remove(at)) {
            new.id = old.id;
            new.count = old.count + 1;
            new.created = old.created;
        } else {
            self.next_id += 1;
        }

        self.entries.push_front(new);
        self.entries.truncate(self.max_len);
    }

    /// Writes the newest `max` entries as the reply of `ACL LOG`.
    pub(crate) fn show(&self, max: usize, now: u64, out: &mut dyn Output) {
        out.array(max.min(self.entries.len()));
        for entry in self.entries.iter().take(max) {
            out.map(10);
            out.bulk(b"count");
            out.integer(entry.count);
            for (name, value) in [
                ("reason", entry.kind[0].as_bytes()),
                ("context", entry.kind[1].as_bytes()),
                ("object", &entry.object),
                ("username", entry.user.as_bytes()),
            ] {
                out.bulk(name.as_bytes());
                out.bulk(value);
            }

            out.bulk(b"age-seconds");
            out.double(now.saturating_sub(entry.time) as f64 / 1000.0);
            out.bulk(b"client-info");
            out.bulk(entry.client.as_bytes());
            for (name, value) in [
                ("entry-id", entry.id),
                ("timestamp-created", entry.created.cast_signed()),
                ("timestamp-last-updated", entry.time.cast_signed()),
            ] {
                out.bulk(name.as_bytes());
                out.integer(value);
            }
        }
    }
}
