//! The scripts of `EVALSHA`, which cross a link once.
//!
//! The home keeps them apart from its script cache until the link ends. The asking site therefore knows what
//! the home has, and neither an eviction nor `SCRIPT FLUSH` there can make a request fail.

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_store::Store;
use serde_bytes::{ByteBuf, Bytes};

use crate::protocol::{Message, Task};

/// Maximum size of the scripts that a home keeps for one link, in bytes. Further scripts travel inside each request.
const MAX_BYTES: usize = 16 << 20;

/// Approximate size of an entry, beside its text.
const ENTRY_OVERHEAD: usize = 128;

/// The scripts that a home has received over one link, by hash. Both ends keep the same list.
#[derive(Default)]
pub(super) struct LinkScripts {
    texts: BTreeMap<Vec<u8>, Vec<u8>>,
    bytes: usize,
}

impl LinkScripts {
    /// Adds a script, or removes it if there is no text. Returns false if there is no room.
    pub(super) fn set(&mut self, hash: &[u8], text: Option<&[u8]>) -> bool {
        self.bytes -= self
            .texts
            .remove(hash)
            .map_or(0, |old| ENTRY_OVERHEAD + old.len());
        let Some(text) = text else { return true };
        let fits = self.bytes + ENTRY_OVERHEAD + text.len() <= MAX_BYTES;
        if fits {
            self.bytes += ENTRY_OVERHEAD + text.len();
            self.texts.insert(hash.to_vec(), text.to_vec());
        }
        fits
    }

    /// Makes sure that the home can find the scripts which a task calls by hash. Passes each new script to `send`, to
    /// go before the request. If the home's list is full, rewrites the `EVALSHA` to `EVAL` instead.
    pub(super) fn prepare(
        &mut self,
        task: &mut Arc<Task>,
        store: &Store,
        mut send: impl FnMut(&Message<'_>),
    ) {
        for at in 0..task.commands.len() {
            let Some((hash, by_text)) = called_script(&task.commands[at]) else {
                continue;
            };

            let text = store.scripts.text(hash);
            // A script that was flushed here is removed there, too.
            if self.texts.contains_key(hash) == text.is_some() {
                continue;
            }
            if self.set(hash, text) {
                send(&Message::Script {
                    hash: Bytes::new(hash),
                    text: text.map(Bytes::new),
                });
            } else if let Some(text) = text {
                Arc::make_mut(task).commands[at]
                    .splice(..2, [ByteBuf::from(by_text), ByteBuf::from(text)]);
            }
        }
    }

    /// Puts the scripts that a task calls into the script cache.
    pub(super) fn load_into_cache(&self, task: &Task, store: &mut Store) {
        for (hash, _) in task.commands.iter().filter_map(|args| called_script(args)) {
            if store.scripts.text(hash).is_none()
                && let Some(text) = self.texts.get(hash)
            {
                store.scripts.add(text);
            }
        }
    }
}

/// Returns the hash by which a command calls a script, and the command that takes the text in its place.
fn called_script(args: &[ByteBuf]) -> Option<(&[u8], &'static str)> {
    let [name, hash, ..] = args else { return None };
    let commands = [("evalsha", "eval"), ("evalsha_ro", "eval_ro")];
    let (_, by_text) = commands
        .into_iter()
        .find(|(by_hash, _)| name.eq_ignore_ascii_case(by_hash.as_bytes()))?;
    Some((&hash[..], by_text))
}
