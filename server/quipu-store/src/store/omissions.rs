//! The state of a store that an RDB file cannot hold.

use std::collections::BTreeMap;

use quipu_rdb::Omission;

use super::Store;
use crate::causal::History;
use crate::database::key_at;
use crate::keyspace::Content;
use crate::mode::Mode;
use crate::presets::presets;
use crate::types::counter::source::{SourceMarks, is_of_outbox};
use crate::types::stock::is_stock;

/// The prefix of the fields of the reserved key that store users. The user's name follows it.
pub const USER_PREFIX: &[u8] = b"\0user ";

/// The maximum length of an example, in bytes.
const MAX_EXAMPLE: usize = 200;

/// The omissions of a save, by their descriptions.
#[derive(Default)]
pub(super) struct Omissions(BTreeMap<&'static str, Omission>);

impl Omissions {
    /// Returns the omissions that belong to no key.
    pub(super) fn of_metadata(store: &Store) -> Self {
        let mut omissions = Self::default();
        for (field, _) in store.reserved_fields(USER_PREFIX) {
            omissions.add("ACL users", &field[USER_PREFIX.len()..]);
        }

        for (prefix, mode) in store.homes.modes() {
            if !is_initial_mode(prefix, mode) {
                omissions.add("consistency modes", &[prefix, b"*"].concat());
            }
        }
        for prefix in store.homes.all().keys().filter(|prefix| !prefix.is_empty()) {
            omissions.add("homes of prefixes", &[&prefix[..], b"*"].concat());
        }
        omissions
    }

    /// Records what a key has beside its value. IDs count even if the key `is_visible` no longer.
    pub(super) fn add_key(
        &mut self,
        name: &[u8],
        content: Content<'_>,
        is_visible: bool,
        history: &History,
    ) {
        let key = key_at(name);
        if content.has_ids() {
            self.add("the IDs that make retries safe", key);
        }
        if !is_visible {
            return;
        }

        if content.part().is_some_and(is_stock) {
            self.add("the right to sell stocks", key);
        } else if is_of_outbox(name) || content.part::<SourceMarks>().is_some() {
            self.add("the protection of positions of sources and outboxes", key);
        } else if content.decision(history).is_some() {
            self.add("fencing tokens", key);
        }
    }

    pub(super) fn take(&mut self) -> Vec<Omission> {
        std::mem::take(&mut self.0).into_values().collect()
    }

    fn add(&mut self, what: &'static str, name: &[u8]) {
        let omission = self.0.entry(what).or_insert_with(|| Omission {
            what: what.to_owned(),
            count: 0,
            example: name[..name.len().min(MAX_EXAMPLE)].to_vec(),
        });
        omission.count += 1;
    }
}

/// Returns true if a cluster can have this mode for the prefix although nobody has chosen it.
fn is_initial_mode(prefix: &[u8], mode: Mode) -> bool {
    prefix.is_empty() && mode != Mode::Local
        || presets().any(|preset| {
            preset.is_default && preset.prefix.as_bytes() == prefix && preset.mode == mode
        })
}

impl Store {
    /// Takes the state that the latest complete [save](Self::begin_save) has left out.
    pub fn take_omissions(&mut self) -> Vec<Omission> {
        std::mem::take(&mut self.omissions)
    }
}
