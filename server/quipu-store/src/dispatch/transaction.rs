//! The properties of a transaction that follow from the specifications of its commands.

use std::collections::{BTreeMap, BTreeSet};

use super::flag;
use super::key_spec::{Access, DELETE, EXPOSES, INSPECTS, OVERWRITE, UPDATE};
use super::spec::{CommandGroup, CommandSpec};
use crate::database::Database;
use crate::protocol::ErrorReply;
use crate::store::Store;

/// The keys that a transaction reads, and then overwrites or removes content from.
///
/// Two sites that ran such a transaction would both get the content, so it is a decision, like a pop. A read after the
/// removal, as in `SREM` and `SCARD`, returns nothing of what was removed. It counts only if it has the flag
/// [`SELECTS`](flag::SELECTS).
///
/// A write to a part of a key counts only if a reply may have had that part. `ZCARD` and `ZADD` stay local, and so do
/// `HINCRBY` and an `HSET` of another field.
#[derive(Default)]
pub struct PoppedKeys<'a> {
    uses: BTreeMap<&'a [u8], KeyUse<'a>>,
    /// The keys that were read since the latest flush.
    unflushed: Vec<&'a [u8]>,
}

#[derive(Default)]
struct KeyUse<'a> {
    is_read: bool,
    /// True if a reply may have had any part of the content.
    is_exposed: bool,
    /// The fields or members whose values increments have returned.
    returned: BTreeSet<&'a [u8]>,
    is_popped: bool,
    /// The group of the latest command that has removed content.
    removed_by: Option<CommandGroup>,
}

impl<'a> PoppedKeys<'a> {
    /// Adds the next call of the transaction. `args` exclude the name, and `now` is the store's time.
    pub fn add(&mut self, command: &CommandSpec, args: &[&'a [u8]], now: u64) {
        // Such a key names the transaction, and no reply has its content.
        if command.begins_batch(args) {
            return;
        }

        let removes = command.removes.is_some_and(|test| test(now, args));
        if removes && command.key_specs().next().is_none() {
            for key in self.unflushed.drain(..) {
                self.uses.entry(key).or_default().is_popped = true;
            }
        }

        for (at, access) in command.accesses(args) {
            let key = self.uses.entry(args[at]).or_default();
            if removes || access & DELETE != 0 {
                key.is_popped |= key.is_read;
                key.removed_by = Some(command.group);
            }
            if command.overwrites(access, args) {
                key.is_popped |= key.is_exposed
                    || key.is_read && access & OVERWRITE != 0
                    || args[1..].iter().any(|arg| key.returned.contains(arg));
            }

            match (command.name, args) {
                ("hincrby" | "hincrbyfloat", [_, part, _]) | ("zincrby", [_, _, part]) => {
                    key.returned.insert(part);
                }
                // Bitmaps are written bit by bit, and the replies have only those bits.
                ("setbit" | "bitfield", _) if access & UPDATE != 0 => {}
                _ => key.is_exposed |= access & EXPOSES != 0,
            }
            if access & (EXPOSES | INSPECTS) != 0 {
                key.is_read = true;
                self.unflushed.push(args[at]);
            }
            key.is_popped |= command.has(flag::SELECTS) && key.removed_by == Some(command.group);
        }
    }

    /// Returns the popped keys, whatever their databases.
    pub fn into_keys(self) -> impl Iterator<Item = &'a [u8]> {
        let uses = self.uses.into_iter();
        uses.filter_map(|(key, used)| used.is_popped.then_some(key))
    }
}

impl CommandSpec {
    /// Returns true if some calls remove or change content that a key has.
    pub fn may_replace(&self) -> bool {
        self.removes.is_some()
            || self
                .key_specs()
                .any(|keys| keys.access & (UPDATE | DELETE) != 0)
    }

    /// Returns true if a valid call overwrites content of a key to which it has this access.
    fn overwrites(&self, access: Access, args: &[&[u8]]) -> bool {
        access & UPDATE != 0
            && self.writes
            && self.check(args).is_ok()
            && !self.keeps_data.is_some_and(|test| test(args))
            // `GETEX` changes only the TTL.
            && self.name != "getex"
    }

    /// Returns true if a call may remove or overwrite content that this store has. `args` exclude the name.
    ///
    /// It looks for the keys in all databases, because a transaction can change its database.
    pub fn may_replace_data(&self, store: &Store, args: &[&[u8]]) -> bool {
        if !self.writes || self.check(args).is_err() || self.only_reads(args) {
            return false;
        }
        // A script that declares `no-writes` needs no home. Any other could fail after its first writes.
        if self.is_script() && !self.needs_home(store, Database::STORED, args) {
            return false;
        }

        let removes = self.removes.is_some_and(|test| test(store.now(), args));
        if removes && self.key_specs().next().is_none() {
            return true;
        }
        if !removes && self.keeps_data.is_some_and(|test| test(args)) {
            return false;
        }

        let exists = |key: &[u8]| {
            let mut databases = (0..).map_while(|number| store.database(number).ok());
            databases.any(|database| store.has(&database.name_of(key)))
        };
        self.accesses(args)
            .any(|(at, access)| access & (UPDATE | DELETE) != 0 && exists(args[at]))
    }

    /// Checks that the consistency modes allow a call in this store. `args` exclude the name. A transaction checks all
    /// its calls before it runs the first, because it cannot roll back.
    ///
    /// # Errors
    /// The reply, which names the mode or the limit.
    pub fn check_mode(&self, store: &Store, args: &[impl AsRef<[u8]>]) -> Result<(), ErrorReply> {
        self.restriction.map_or(Ok(()), |check| {
            check(store, &args.iter().map(AsRef::as_ref).collect::<Vec<_>>())
        })
    }
}
