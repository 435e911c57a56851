//! The ACL categories of Redis, as bits. Most follow from a command's group and flags.

use super::flag::{self, Flags};

/// A set of categories.
pub type Categories = u32;

/// The names, from the lowest bit. This is also the order in which Redis lists them.
#[rustfmt::skip]
pub const NAMES: [&str; 21] = [
    "keyspace", "read", "write", "set", "sortedset", "list", "hash", "string", "bitmap", "hyperloglog", "geo",
    "stream", "pubsub", "admin", "fast", "slow", "blocking", "dangerous", "connection", "transaction", "scripting",
];

/// The categories that flags imply, as in Redis.
const IMPLIED: [(Flags, Categories); 6] = [
    (flag::WRITE, named(&["write"])),
    (flag::READ, named(&["read"])),
    (flag::ADMIN, named(&["admin", "dangerous"])),
    (flag::PUBSUB, named(&["pubsub"])),
    (flag::FAST, named(&["fast"])),
    (flag::BLOCKING, named(&["blocking"])),
];

/// Returns the category with this name. Case is ignored.
pub const fn find(name: &str) -> Option<Categories> {
    let mut at = 0;
    while at < NAMES.len() && !NAMES[at].eq_ignore_ascii_case(name) {
        at += 1;
    }
    if at < NAMES.len() {
        Some(1 << at)
    } else {
        None
    }
}

/// Returns the categories with these names. Panics on an unknown name, which in a constant fails the compilation.
pub const fn named(names: &[&str]) -> Categories {
    match names {
        [] => 0,
        [name, rest @ ..] => find(name).expect("the category exists") | named(rest),
    }
}

/// Returns the categories that follow from flags.
pub(super) const fn implied_by(flags: Flags) -> Categories {
    let mut categories = 0;
    let mut rules = IMPLIED.as_slice();
    while let [(flag, implied), rest @ ..] = rules {
        if flags & *flag != 0 {
            categories |= *implied;
        }
        rules = rest;
    }
    categories
}

/// Adds `slow` to categories without `fast`.
pub const fn with_speed(categories: Categories) -> Categories {
    if categories & const { named(&["fast"]) } == 0 {
        categories | const { named(&["slow"]) }
    } else {
        categories
    }
}
