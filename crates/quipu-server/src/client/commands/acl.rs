//! `ACL`: users and their permissions.

use std::sync::Arc;

use quipu_store::{Output, category};

use super::{catalog, count, find, integer, texts, wrong_subcommand};
use crate::acl::{DEFAULT, Denial, User};
use crate::client::session::{After, Session};
use crate::logging::Level;
use crate::net::resp::{Writer, hex};
use crate::server::Server;

/// Maximum number of bits of a generated password.
const BITS: i64 = 4096;

const NO_FILE: &str = "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration.";

pub(super) fn whoami(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.bulk(session.client.user().as_bytes());
}

/// `ACL CAT [category]`: lists the categories, or the commands of one.
pub(super) fn cat(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let names: Vec<&str> = match arguments {
        [] => category::NAMES.to_vec(),
        [name] => {
            let name = String::from_utf8_lossy(name);
            let Some(members) = catalog().members(&name) else {
                return session.out.error(&format!("ERR Unknown category '{name}'"));
            };
            members
        }
        _ => return session.out.error(&wrong_subcommand("ACL", "CAT")),
    };
    texts(&mut session.out, &names);
}

/// `ACL GENPASS [bits]`.
pub(super) fn genpass(_: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let bits = match arguments {
        [] => Some(256),
        [bits] => integer(bits),
        _ => return session.out.error(&wrong_subcommand("ACL", "GENPASS")),
    };
    let Some(bits) = bits else { return session.out.error(super::NOT_INTEGER) };
    if !(1..=BITS).contains(&bits) {
        return session.out.error("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096");
    }
    let digits = usize::try_from(bits).unwrap_or_default().div_ceil(4);
    let mut bytes = vec![0; digits.div_ceil(2)];
    match crate::net::tls::fill_random(&mut bytes) {
        Ok(()) => session.out.bulk(&hex(&bytes).as_bytes()[..digits]),
        Err(problem) => session.out.error(problem),
    }
}

pub(super) fn users(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let names: Vec<&str> = server.acl.users().iter().map(|(name, _)| &**name).collect();
    texts(&mut session.out, &names);
}

/// Lists the users as a file has them.
pub(super) fn list(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    texts(&mut session.out, &server.acl.users().text().lines().collect::<Vec<_>>());
}

pub(super) fn getuser(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    match server.acl.users().get(&String::from_utf8_lossy(arguments[0])) {
        Some(user) => show(user, &mut session.out),
        None => session.out.null(),
    }
}

fn show(user: &User, out: &mut Writer) {
    out.map(6);
    out.bulk(b"flags");
    let flags = user.flags();
    out.set(flags.len());
    for flag in flags {
        out.bulk(flag.as_bytes());
    }
    out.bulk(b"passwords");
    texts(out, &user.passwords().iter().map(String::as_str).collect::<Vec<_>>());
    let mut selectors = user.permissions();
    let mut own = |out: &mut Writer| {
        for (name, value) in selectors.next().into_iter().flatten() {
            out.bulk(name.as_bytes());
            out.bulk(value.as_bytes());
        }
    };
    own(out);
    out.bulk(b"selectors");
    let others = user.permissions().len() - 1;
    out.array(others);
    for _ in 0..others {
        out.map(3);
        own(out);
    }
}

/// `ACL SETUSER name [rule ...]`.
pub(super) fn setuser(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let args: Result<Vec<&str>, _> = arguments.iter().map(|arg| std::str::from_utf8(arg)).collect();
    let Ok([name, rules @ ..]) = args.as_deref() else {
        return session.out.error("ERR names and rules of users must be valid UTF-8");
    };
    if name.contains([' ', '\0', '\n', '\r', '\t']) {
        return session.out.error("ERR Usernames can't contain spaces or null characters");
    }
    let mut user = server.acl.users().get(name).cloned().unwrap_or_else(|| User::new(catalog()));
    let result = user.apply_all(rules).map_err(|problem| format!("ERR {problem}"));
    match result.and_then(|()| server.store_users(session.range(), &[(name, Some(&user))])) {
        Ok(()) => {
            session.note_write(server);
            session.out.status("OK");
        }
        Err(problem) => session.out.error(&problem),
    }
}

/// `ACL DELUSER name [name ...]` replies with the number of removed users.
pub(super) fn deluser(server: &mut Server, session: &mut Session, names: &[&[u8]]) {
    let names: Vec<String> = names.iter().map(|name| String::from_utf8_lossy(name).into_owned()).collect();
    if names.iter().any(|name| name == DEFAULT) {
        return session.out.error("ERR The 'default' user cannot be removed");
    }
    let users = Arc::clone(server.acl.users());
    let found = names.iter().filter(|name| users.get(name).is_some()).count();
    // Another range can still have a user that is unknown here.
    match server.store_users(session.range(), &names.iter().map(|name| (&**name, None)).collect::<Vec<_>>()) {
        Ok(()) => {
            session.note_write(server);
            session.out.integer(count(found));
            if server.acl.users().get(&session.client.user()).is_none() {
                session.after = After::Close;
            }
        }
        Err(problem) => session.out.error(&problem),
    }
}

/// `ACL LOG [count|RESET]`.
pub(super) fn log(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let max = match arguments {
        [] => Some(10),
        [arg] if super::is(arg, "reset") => {
            server.acl.log.clear();
            return session.out.status("OK");
        }
        [max] => integer(max),
        _ => return session.out.error(&wrong_subcommand("ACL", "LOG")),
    };
    match max {
        Some(max) => {
            let max = usize::try_from(max).unwrap_or(0);
            server.acl.log.show(max, server.now(), &mut session.out);
        }
        None => session.out.error(super::NOT_INTEGER),
    }
}

/// `ACL DRYRUN user command [argument ...]`: says whether a user may run a command.
pub(super) fn dryrun(server: &mut Server, session: &mut Session, arguments: &[&[u8]]) {
    let (name, args) = (String::from_utf8_lossy(arguments[0]), &arguments[1..]);
    if server.acl.users().get(&name).is_none() {
        return session.out.error(&format!("ERR User '{name}' not found"));
    }
    let Some(command) = find(args) else {
        return session.out.error(&format!("ERR Command '{}' not found", String::from_utf8_lossy(args[0])));
    };
    if !command.takes(args.len()) {
        return session.out.error(&command.misuse(&args[1..]));
    }
    let arg = |at: usize| String::from_utf8_lossy(args[at]);
    let problem = match server.acl.users().denial(&name, command, args) {
        None => return session.out.status("OK"),
        Some((Denial::Command, name)) => format!("run the '{name}' command"),
        Some((Denial::Key(at), _)) => format!("access the '{}' key", arg(at)),
        Some((Denial::Channel(at), _)) => format!("access the '{}' channel", arg(at)),
    };
    session.out.bulk(format!("This user has no permissions to {problem}").as_bytes());
}

/// Replaces the users of all sites by those of the file.
pub(super) fn load(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let Some(path) = server.global.config.acl_file.clone() else { return session.out.error(NO_FILE) };
    match server.load_users(session.range(), &path) {
        Ok(()) => {
            session.note_write(server);
            session.out.status("OK");
        }
        Err(problem) => session.out.error(&format!(
            "ERR {problem}WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
        )),
    }
}

/// Writes the users to the file.
pub(super) fn save(server: &mut Server, session: &mut Session, _: &[&[u8]]) {
    let Some(path) = server.global.config.acl_file.clone() else { return session.out.error(NO_FILE) };
    match server.save_users(session.range(), &path) {
        Ok(()) => {
            session.note_write(server);
            session.out.status("OK");
        }
        Err(error) => {
            server.global.logger.log(Level::Warning, format!("cannot write `{}`: {error}", path.display()));
            session.out.error("ERR There was an error trying to save the ACLs. Please check the server logs for more information");
        }
    }
}
