//! The scripts and functions that a store knows.
//!
//! - `cache.rs`: the texts for `EVALSHA`. `libraries.rs`: function libraries. `flags.rs`: what both declare.

pub(crate) mod cache;
mod flags;
mod libraries;

use std::sync::{Arc, OnceLock};

use cache::Cache;
pub(crate) use flags::{FLAGS, ScriptFlags, bit_of};
pub use libraries::Libraries;
pub(crate) use libraries::{LIBRARY_FIELD, Library, LibraryFunction};

/// The SHA1 hash of a script, in hexadecimal digits.
pub type Hash = [u8; 40];

pub(crate) fn hash(text: &[u8]) -> Hash {
    let mut hash = [b'0'; 40];
    hash.copy_from_slice(sha1_smol::Sha1::from(text).digest().to_string().as_bytes());
    hash
}

/// The meaning of the first argument of a command that runs a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptSource {
    /// The code.
    Text,
    /// The SHA-1 hash of loaded code.
    Hash,
    /// The name of a function.
    Function,
}

/// Size of the messages that the host has not taken yet, in bytes, above which further ones are dropped.
const MAX_LOG_BYTES: usize = 1 << 20;

/// Estimated size of a message apart from its text, in bytes.
const MESSAGE_OVERHEAD: usize = 64;

/// The messages of `redis.log` that the host has not taken yet.
#[derive(Debug, Default)]
pub struct ScriptLog {
    /// The messages with their levels, from 0 for `LOG_DEBUG` to 3 for `LOG_WARNING`.
    pub messages: Vec<(u8, String)>,
    /// The number of messages for which there was no room.
    pub dropped: u64,
    bytes: usize,
}

/// The known scripts, and the settings for running them.
#[derive(Default)]
pub struct Scripts {
    pub(crate) cache: Cache,
    log: ScriptLog,
    /// True while a script with the flag `allow-oom` runs.
    allows_oom: bool,
    /// The host's limit for all memory, if it has one.
    max_memory: Option<usize>,
    /// The function libraries. They are read lazily, and again after each change of the reserved key.
    libraries: OnceLock<Libraries>,
    /// A token whose address identifies this store in the thread's table of loaded libraries.
    identity: Arc<()>,
}

impl Scripts {
    /// Returns the text of the script with a hash.
    pub fn text(&self, hash: &[u8]) -> Option<&[u8]> {
        self.cache.find(hash).map(|(_, text)| text)
    }

    /// Adds a script that another site has sent. It is evicted like one that `EVAL` has added.
    pub fn add(&mut self, text: &[u8]) {
        self.cache.add(hash(text), text);
    }

    /// Returns the number of known scripts, and their bytes.
    pub fn cache_size(&self) -> (usize, usize) {
        self.cache.size()
    }

    /// Sets the host's limit for all memory. The commands of one script may add that many bytes, but always between
    /// one and four times the memory limit of a script.
    pub const fn set_max_memory(&mut self, max_memory: Option<usize>) {
        self.max_memory = max_memory;
    }

    /// Takes the messages of `redis.log`.
    pub fn take_log(&mut self) -> ScriptLog {
        std::mem::take(&mut self.log)
    }

    /// Returns true while a script with the flag `allow-oom` calls a command.
    pub const fn allows_oom(&self) -> bool {
        self.allows_oom
    }

    /// Adds a message of `redis.log`, if there is room.
    pub(crate) fn log(&mut self, level: u8, text: String) {
        if self.log.bytes > MAX_LOG_BYTES {
            self.log.dropped += 1;
        } else {
            self.log.bytes += MESSAGE_OVERHEAD + text.len();
            self.log.messages.push((level, text));
        }
    }

    pub(crate) const fn set_allows_oom(&mut self, is_allowed: bool) {
        self.allows_oom = is_allowed;
    }

    pub(crate) const fn identity(&self) -> &Arc<()> {
        &self.identity
    }

    pub(crate) const fn max_memory(&self) -> Option<usize> {
        self.max_memory
    }

    /// Returns the flags of a script, or of the one with this hash. An invalid one has none, and fails later.
    pub(crate) fn flags_of(&self, script: &[u8]) -> ScriptFlags {
        ScriptFlags::of_script(self.text(script).unwrap_or(script)).unwrap_or_default()
    }

    /// Returns the libraries. `fields` returns their fields of the reserved key, if these were not read yet.
    pub(crate) fn libraries(&self, fields: impl FnOnce() -> Vec<(Vec<u8>, Vec<u8>)>) -> &Libraries {
        self.libraries.get_or_init(|| Libraries::read(fields()))
    }

    /// Swaps the site-local script state with another store. Function libraries are replicated data, so they
    /// are not swapped.
    pub(crate) fn swap_site_local(&mut self, other: &mut Self) {
        std::mem::swap(self, other);
        std::mem::swap(&mut self.libraries, &mut other.libraries);
    }

    /// Drops the cached libraries, so that they are read from the reserved key again.
    pub(crate) fn forget_libraries(&mut self) {
        self.libraries.take();
    }
}
