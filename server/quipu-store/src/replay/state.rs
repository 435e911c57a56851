//! The state of a store while it replays the commands of a Redis, the *source*.
//!
//! Only the source expires its keys: it may have extended a TTL by a command that has not arrived yet. A
//! replayed expiry is therefore *held*. It is stored with its highest bit set, so that every site sees an
//! expiry that never comes. The site that stored it *releases* it, by writing the real expiry, when the replay
//! ends or at the site's next start.
//!
//! The source never sees the changes that Quipu's own clients make. The store records such a change if a
//! replayed command would otherwise undo it.

use std::collections::BTreeMap;

use crate::causal::{Dot, HELD, real_expiry};
use crate::keyspace::{Content, Keyspace, NEVER, TimeIndex};
use crate::number::Number;
use crate::types::string::expiry::FieldChange;
use crate::types::{Change, Kind};

/// Maximum memory for the records on clients' changes, in bytes.
const MAX_RECORDED_BYTES: usize = 64 << 20;

/// Estimated memory of a record apart from its names, in bytes.
const RECORD_OVERHEAD: usize = 200;

/// The changes of Quipu's clients to one key.
#[derive(Default)]
pub(crate) struct ClientChanges {
    /// The source's expiry, if a client has replaced it.
    pub(crate) expiry: Option<u64>,
    /// The sums of increments of the string (`None`) and of fields.
    pub(crate) increments: BTreeMap<Option<Vec<u8>>, Number>,
    /// True if the list or sorted set has changed, so that its positions differ from the source's.
    pub(crate) is_reordered: bool,
    /// The estimated memory, in bytes.
    size: usize,
}

/// The state of a replay.
#[derive(Default)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
pub(crate) struct Replay {
    /// True while a command of the source runs.
    is_running: bool,
    /// True from the first replayed command until the release.
    is_on: bool,
    records: BTreeMap<Vec<u8>, ClientChanges>,
    size: usize,
    /// True if a change was not recorded, and that has not been reported yet.
    has_overflowed: bool,
    /// The held expiry that was examined last, with its cell.
    cursor: Option<(u64, u32)>,
    /// True until all held expiries have been examined after a replay.
    is_releasing: bool,
}

impl Replay {
    /// Begins to record the changes of clients.
    pub(crate) const fn begin(&mut self) {
        self.is_on = true;
    }

    /// Ends the replay and drops its records. Then examines at most `max` further keys with held expiries. Returns
    /// those for which `may_release` accepts all changes that have set the expiry, each with its real expiry.
    pub(crate) fn release(
        &mut self,
        keys: &Keyspace,
        max: usize,
        may_release: impl Fn(Dot) -> bool,
    ) -> Vec<(Vec<u8>, u64)> {
        if self.is_on {
            *self = Self {
                is_releasing: true,
                ..Self::default()
            };
        }

        let after = self.cursor.unwrap_or((HELD - 1, u32::MAX));
        let mut due = Vec::new();
        let mut examined = 0;
        for (position, name, content) in keys.by_time(TimeIndex::Expiries, after, NEVER).take(max) {
            let expiries = content.expiries();
            let mut held = expiries.iter().filter(|expiry| expiry.until == position.0);
            if held.all(|expiry| may_release(expiry.dot)) {
                due.push((name.to_vec(), real_expiry(position.0)));
            }
            self.cursor = Some(position);
            examined += 1;
        }

        if examined < max {
            self.cursor = None;
            self.is_releasing = false;
        }
        due
    }

    pub(crate) const fn is_releasing(&self) -> bool {
        self.is_releasing
    }

    /// Returns true while a command of the source runs.
    pub(crate) const fn is_running(&self) -> bool {
        self.is_running
    }

    pub(crate) const fn set_running(&mut self, is_running: bool) {
        self.is_running = is_running;
    }

    /// Returns true if a change was not recorded since the last call.
    pub(crate) const fn take_overflow(&mut self) -> bool {
        std::mem::replace(&mut self.has_overflowed, false)
    }

    pub(crate) fn forget_all(&mut self) {
        self.records.clear();
        self.size = 0;
    }

    /// Returns the expiry to store for a command: a held one while a command of the source runs, and otherwise
    /// `expiry`.
    pub(crate) fn stored_expiry(&self, expiry: u64) -> u64 {
        if self.is_running {
            // With `HELD - 1`, the result would be `NEVER`.
            expiry.min(HELD - 2) | HELD
        } else {
            expiry
        }
    }

    /// Returns the recorded changes of Quipu's clients to a key.
    pub(crate) fn client_changes(&self, name: &[u8]) -> Option<&ClientChanges> {
        self.records.get(name)
    }

    /// Updates the records for a change, if a replay is on. Call it before the change is applied.
    #[inline]
    pub(crate) fn track_change(&mut self, change: &Change<'_>, keys: &Keyspace) {
        if self.is_on {
            self.record_change(change, keys);
        }
    }

    /// Records a client's increment of a string, if a replay is on. Call it for increments that are not a [`Change`].
    #[inline]
    pub(crate) fn track_increment(&mut self, key: &[u8], by: impl FnOnce() -> Number) {
        if self.is_on {
            self.record_increment(key, None, &by());
        }
    }

    #[cold]
    fn record_change(&mut self, change: &Change<'_>, keys: &Keyspace) {
        let key = change.key();
        let is_source = self.is_running;
        let is_recorded = self.records.contains_key(key);
        match (change, change.field()) {
            (Change::Increment { by, .. }, field) => self.record_increment(key, field, by),
            (Change::Write { .. } | Change::Clear { .. }, Some(field)) => {
                self.forget_increment(key, field);
            }
            (
                Change::Field {
                    field,
                    change: FieldChange::Write { .. } | FieldChange::Delete { .. },
                    ..
                },
                _,
            ) => {
                self.forget_increment(key, field);
            }
            (Change::WriteFields { fields, .. }, _) => {
                for (field, _) in fields {
                    self.forget_increment(key, field);
                }
            }
            _ if is_recorded && (change.removes_key() || matches!(change, Change::Free { .. })) => {
                self.edit_record(key, None, |record| {
                    record.increments.clear();
                    record.is_reordered &= !is_source;
                });
            }
            _ if !is_source && matches!(change.part(), Some(Kind::List | Kind::SortedSet)) => {
                self.edit_record(key, None, |record| record.is_reordered = true);
            }
            _ => {}
        }

        if !change.affects_expiries() || matches!(change, Change::Retain { .. }) {
            return;
        }
        if is_source && is_recorded {
            self.edit_record(key, None, |record| record.expiry = None);
        } else if !is_source && is_held(keys, key) {
            let expiry = keys
                .content(key)
                .map(|content| real_expiry(content.expiry()));
            self.edit_record(key, None, |record| record.expiry = expiry);
        }
    }

    /// Records an increment, unless it is the source's.
    #[cold]
    fn record_increment(&mut self, key: &[u8], field: Option<&[u8]>, by: &Number) {
        if self.is_running {
            return;
        }

        let field = field.map(<[u8]>::to_vec);
        let is_new = self
            .client_changes(key)
            .is_none_or(|record| !record.increments.contains_key(&field));
        let added = if is_new {
            field.as_ref().map(Vec::len)
        } else {
            None
        };
        self.edit_record(key, added, |record| {
            let sum = record.increments.entry(field).or_insert(Number::ZERO);
            *sum = sum.plus(by);
        });
    }

    /// Creates or changes the record of a key, and drops it if it becomes empty. `more` is the length of a field name
    /// that `edit` adds. If the memory limit does not allow that, it only records the overflow.
    fn edit_record(
        &mut self,
        key: &[u8],
        more: Option<usize>,
        edit: impl FnOnce(&mut ClientChanges),
    ) {
        let new = if self.records.contains_key(key) {
            0
        } else {
            RECORD_OVERHEAD + key.len()
        };
        let size = new + more.map_or(0, |length| RECORD_OVERHEAD + length);
        if size > 0 && self.size + size > MAX_RECORDED_BYTES {
            self.has_overflowed = true;
            return;
        }

        let record = self.records.entry(key.to_vec()).or_default();
        record.size += size;
        self.size += size;
        edit(record);
        if record.expiry.is_none() && record.increments.is_empty() && !record.is_reordered {
            self.forget(key);
        }
    }

    pub(crate) fn forget(&mut self, key: &[u8]) {
        self.size -= self.records.remove(key).map_or(0, |record| record.size);
    }

    fn forget_increment(&mut self, key: &[u8], field: &[u8]) {
        if let Some(record) = self.records.get_mut(key)
            && record.increments.remove(&Some(field.to_vec())).is_some()
        {
            record.size -= RECORD_OVERHEAD + field.len();
            self.size -= RECORD_OVERHEAD + field.len();
        }
    }
}

/// Returns true if a replay holds the expiry of a key.
pub(crate) fn is_held(keys: &Keyspace, name: &[u8]) -> bool {
    keys.content(name)
        .map(Content::expiry)
        .is_some_and(|expiry| real_expiry(expiry) != expiry)
}
