//! `ACL LOG`: the latest denials.

use std::collections::VecDeque;

use quipu_store::Output;

/// Similar events within this time have one entry, in milliseconds.
const SIMILAR: u64 = 60_000;

/// Number of entries that are compared with a new event.
const COMPARED: usize = 10;

/// The length at which names of users, keys and channels are cut. Clients choose them, even before login.
const MAX_NAME: usize = 4096;

/// The latest denials, newest first.
pub(crate) struct DenialLog {
    pub(crate) max_len: usize,
    entries: VecDeque<DenialEntry>,
}

struct DenialEntry {
    count: i64,
    /// Reason and context.
    kind: [&'static str; 2],
    object: Vec<u8>,
    user: String,
    time: u64,
    client: String,
}

impl Default for DenialLog {
    fn default() -> Self {
        Self { max_len: 128, entries: VecDeque::new() }
    }
}

impl DenialLog {
    pub(crate) fn clear(&mut self) {
        self.entries.clear();
    }

    /// Notes a denial. `kind` is the reason and the context, and `client` a line of `CLIENT LIST`.
    pub(crate) fn note(
        &mut self,
        user: &str,
        kind: [&'static str; 2],
        object: &[u8],
        client: &str,
        time: u64,
    ) {
        let new = DenialEntry {
            count: 1,
            kind,
            object: object[..object.len().min(MAX_NAME)].to_vec(),
            user: user[..user.floor_char_boundary(MAX_NAME)].to_owned(),
            time,
            client: client.trim_end().to_owned(),
        };
        let is_similar = |old: &DenialEntry| {
            (old.kind, &old.object, &old.user) == (new.kind, &new.object, &new.user)
                && new.time.abs_diff(old.time) <= SIMILAR
        };
        let similar = self.entries.iter().take(COMPARED).position(is_similar);
        let count = similar.and_then(|at| self.entries.remove(at)).map_or(1, |old| old.count + 1);
        self.entries.push_front(DenialEntry { count, ..new });
        self.entries.truncate(self.max_len);
    }

    pub(crate) fn show(&self, max: usize, now: u64, out: &mut dyn Output) {
        out.array(max.min(self.entries.len()));
        for entry in self.entries.iter().take(max) {
            out.map(7);
            out.bulk(b"count");
            out.integer(entry.count);
            let age = format!("{:.3}", now.saturating_sub(entry.time) as f64 / 1000.0);
            for (name, value) in [
                ("reason", entry.kind[0].as_bytes()),
                ("context", entry.kind[1].as_bytes()),
                ("object", &entry.object),
                ("username", entry.user.as_bytes()),
                ("age-seconds", age.as_bytes()),
                ("client-info", entry.client.as_bytes()),
            ] {
                out.bulk(name.as_bytes());
                out.bulk(value);
            }
        }
    }
}
