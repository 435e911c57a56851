//! `COMMAND`: information about the commands.
//!
//! `COMMAND DOCS` is deliberately not supported: `redis-cli` then shows its own help, which covers all arguments.

use quipu_store::{Command, Output, RESERVED};

use super::{COMMANDS, Known, SYNTAX, count as length, is, texts};
use crate::acl::{categories_of, category};
use crate::client::session::Session;
use crate::net::resp::Writer;
use crate::server::Server;

/// Commands whose flag `fast` is not [`Command::is_quick`]. Redis counts the time for each argument, and not always.
const FAST_DIFFERS: &str = "bzpopmax bzpopmin exists hdel hmget hmset hset lpop mget pfadd psetex renamenx rpop sadd set setex smismember smove \
                            spop srem touch unlink zadd zmscore zpopmax zpopmin zrem";

fn known() -> impl Iterator<Item = Known> {
    let own = COMMANDS.iter().filter(|command| !command.name.contains('|')).map(Known::Server);
    quipu_store::COMMANDS.iter().map(Known::Store).chain(own)
}

pub(super) fn all(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.array(known().count());
    known().for_each(|command| describe(&mut session.out, command));
}

pub(super) fn count(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(length(known().count()));
}

/// `COMMAND INFO [name ...]`.
pub(super) fn info(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    if names.is_empty() {
        return all(server, session, names);
    }
    session.out.array(names.len());
    for name in names {
        let args: Vec<&[u8]> = name.splitn(2, |byte| *byte == b'|').collect();
        match Known::find(&args).filter(|known| name.eq_ignore_ascii_case(known.name().as_bytes())) {
            Some(command) => describe(&mut session.out, command),
            None => session.out.null(),
        }
    }
}

/// `COMMAND LIST [FILTERBY MODULE|ACLCAT|PATTERN value]`.
pub(super) fn list(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let pattern = match arguments {
        [] => Some(&b"*"[..]),
        [filter, by, pattern] if is(filter, "filterby") && is(by, "pattern") => Some(*pattern),
        [filter, by, name] if is(filter, "filterby") && is(by, "aclcat") => {
            let category = category(&String::from_utf8_lossy(name));
            return texts(&mut session.out, &category.map(super::acl::members).unwrap_or_default());
        }
        // There are no modules.
        [filter, by, _] if is(filter, "filterby") && is(by, "module") => None,
        _ => return session.out.error(SYNTAX),
    };
    let fits = |name: &&str| pattern.is_some_and(|pattern| quipu_store::fits(pattern, name.as_bytes()));
    texts(&mut session.out, &Known::all().map(Known::name).filter(fits).collect::<Vec<_>>());
}

/// `COMMAND GETKEYS command [argument ...]`.
pub(super) fn getkeys(_: &mut Server, session: &mut Session, args: &[&[u8]]) {
    let Some(command) = Known::find(args) else {
        return session.out.error("ERR Invalid command specified");
    };
    if !command.takes(args.len()) {
        return session.out.error("ERR Invalid number of arguments specified for command");
    }
    let keys = command.keys(args);
    if keys.is_empty() {
        return session.out.error("ERR The command has no key arguments");
    }
    session.out.array(keys.len());
    for key in keys {
        session.out.bulk(key);
    }
}

impl Known {
    /// Returns the keys among the arguments of a call.
    pub(crate) fn keys<'a>(self, args: &[&'a [u8]]) -> Vec<&'a [u8]> {
        match self {
            Self::Store(command) => keys_of(command, args),
            Self::Server(command) if command.keys() == (0, 0, 0) => Vec::new(),
            Self::Server(_) => args[1..].to_vec(),
        }
    }

    /// Returns true if a key belongs to the server, or would be one of another database.
    #[inline]
    pub(crate) fn has_reserved_key(self, args: &[&[u8]]) -> bool {
        args.iter().any(|arg| arg.first() == Some(&0)) && self.names_reserved_key(args)
    }

    #[cold]
    fn names_reserved_key(self, args: &[&[u8]]) -> bool {
        self.keys(args).iter().any(|key| key.starts_with(RESERVED))
    }
}

/// Returns the keys among the arguments of a command.
pub(crate) fn keys_of<'a>(command: &Command, args: &[&'a [u8]]) -> Vec<&'a [u8]> {
    command.keys_in(&args[1..]).map(|at| args[at + 1]).collect()
}

/// Writes the ten fields that Redis 7 has. Tips, key specifications and subcommands are empty.
fn describe(out: &mut Writer, command: Known) {
    let (arity, keys, flags) = match command {
        Known::Store(command) if command.has_subcommands() => (command.arity, (0, 0, 0), Vec::new()),
        Known::Store(command) => (command.arity, command.keys, store_flags(command)),
        Known::Server(command) => {
            (command.arity, command.keys(), command.flags.split_terminator(' ').collect())
        }
    };
    out.array(10);
    out.bulk(command.name().as_bytes());
    out.integer(arity.into());
    out.set(flags.len());
    for flag in flags {
        out.status(flag);
    }
    for position in [keys.0, keys.1, keys.2] {
        out.integer(position.into());
    }
    let categories: Vec<_> = categories_of(command).collect();
    out.set(categories.len());
    for name in categories {
        out.status(&format!("@{name}"));
    }
    (0..3).for_each(|_| out.array(0));
}

fn store_flags(command: &Command) -> Vec<&'static str> {
    if command.is_script() {
        let mut flags = vec!["noscript", "stale", "skip_monitor", "no_mandatory_keys", "movablekeys"];
        flags.extend((!command.writes).then_some("readonly"));
        return flags;
    }
    let mut flags = vec![if command.writes { "write" } else { "readonly" }];
    flags.extend(command.grows.then_some("denyoom"));
    if command.can_wait() {
        flags.push("blocking");
        // Redis 7.0 does not allow the others in scripts.
        flags.extend((!command.moves_keys()).then_some("noscript"));
    }
    flags.extend(
        (command.is_quick != FAST_DIFFERS.split(' ').any(|name| name == command.name)).then_some("fast"),
    );
    flags.extend(command.moves_keys().then_some("movablekeys"));
    flags
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_can_be_reserved() {
        for (line, is_reserved) in [
            ("SET \0quipu v", true),
            ("SET k \0quipu", false),
            ("MSET k v \0quipu\x01k v", true),
            ("SINTERCARD 2 k \0quipu LIMIT 1", true),
            ("GEORADIUS k 0 0 1 km STORE \0quipu", true),
            ("EVAL return 1 \0quipu", true),
            ("EVAL return 0 \0quipu", false),
            ("WATCH k \0quipu", true),
            ("PUBLISH channel \0quipu", false),
        ] {
            let args: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let command = Known::find(&args).unwrap();
            assert_eq!(command.has_reserved_key(&args), is_reserved, "{line:?}");
        }
    }
}
