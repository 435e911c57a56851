//! `ACL`: users and their permissions.
//!
//! Users are stored in every range. A handler with the parameter `range` acts on the store of that range.

use std::sync::Arc;

use quipu_site::Site;
use quipu_store::category;

use super::{OK, Response, Result, catalog, find, integer, is, map, text, wrong_subcommand};
use crate::acl::{DEFAULT, Denial, User, stored_users};
use crate::client::session::Session;
use crate::logging::Level;
use crate::server::Server;
use crate::settings::comparison::{NoUsers, present_user_lines};

/// Maximum number of bits of a generated password.
const MAX_BITS: usize = 4096;

const NO_FILE: &str = "ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in order to store users in the Redis configuration.";

pub(super) fn whoami(_: &mut Server, session: &mut Session, _: &[&[u8]]) -> Result {
    Ok(session.client().user().clone().into())
}

pub(super) fn cat(_: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    match args {
        [] => Ok(Response::array(category::NAMES)),
        [name] => {
            let unknown = || format!("ERR Unknown category '{}'", text(name));
            Ok(Response::array(
                catalog().members(&text(name)).ok_or_else(unknown)?,
            ))
        }
        _ => Err(wrong_subcommand("ACL", "CAT")),
    }
}

pub(super) fn genpass(_: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let bits = match args {
        [] => 256,
        [bits] => usize::try_from(integer(bits)?).unwrap_or(0),
        _ => return Err(wrong_subcommand("ACL", "GENPASS")),
    };

    if !(1..=MAX_BITS).contains(&bits) {
        return Err("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096".into());
    }

    let mut bytes = vec![0; bits.div_ceil(8)];
    crate::net::tls::fill_random(&mut bytes).map_err(|error| format!("ERR {error}"))?;
    Ok(hex::encode(&bytes)[..bits.div_ceil(4)].into())
}

pub(super) fn users(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(Response::array(
        server.acl.users().iter().map(|(name, _)| &**name),
    ))
}

/// Lists the users in the syntax of an ACL file.
pub(super) fn list(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(Response::array(server.acl.users().text().lines()))
}

pub(super) fn getuser(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let Some(user) = server.acl.users().get(&text(args[0])) else {
        return Ok(Response::Null);
    };

    let mut selectors = user.permissions();
    let passwords = Response::array(user.passwords().iter().cloned());
    let reply = map!("flags" => Response::set(user.flags()), "passwords" => passwords);
    // The first selector holds the user's root permissions.
    let reply = reply.and(selectors.next().into_iter().flatten());
    Ok(reply.and([("selectors", Response::array(selectors.map(Response::map)))]))
}

pub(super) fn setuser(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    args: &[&[u8]],
) -> Result {
    let args: Option<Vec<&str>> = args
        .iter()
        .map(|arg| std::str::from_utf8(arg).ok())
        .collect();
    let Some([name, rules @ ..]) = args.as_deref() else {
        return Err("ERR names and rules of users must be valid UTF-8".into());
    };
    if name.contains([' ', '\0', '\n', '\r', '\t']) {
        return Err("ERR Usernames can't contain spaces or null characters".into());
    }

    let mut user = server
        .acl
        .users()
        .get(name)
        .cloned()
        .unwrap_or_else(|| User::new(catalog()));
    user.apply_all(rules)
        .map_err(|error| format!("ERR {error}"))?;
    if *name == DEFAULT {
        user = without_site_password(server.site(range)?, rules).unwrap_or(user);
    }

    server.store_users(range, &[(name, Some(&user))])?;
    let (shard, global) = server.shard_mut(range)?;
    session.record_write(shard, global);
    OK
}

/// Applies rules to the stored user `default`, which lacks this site's `requirepass`. Returns the result only if it is
/// still `nopass`. Storing that result lets each site keep its own `requirepass`.
fn without_site_password(site: &Site, rules: &[&str]) -> Option<User> {
    let stored = stored_users(catalog(), site).remove(DEFAULT);
    let mut user = stored.unwrap_or_else(|| User::unlimited(catalog()));
    user.apply_all(rules).ok()?;
    user.needs_no_password().then_some(user)
}

/// Removes users. Replies with the number of those that existed. Closes the client's connection if its own user is
/// gone.
pub(super) fn deluser(
    server: &mut Server,
    session: &mut Session,
    range: u16,
    names: &[&[u8]],
) -> Result {
    let mut names: Vec<String> = names.iter().map(|name| text(name)).collect();
    names.sort_unstable();
    names.dedup();
    if names.iter().any(|name| name == DEFAULT) {
        return Err("ERR The 'default' user cannot be removed".into());
    }

    let before = Arc::clone(server.acl.users());
    // Unknown names are removed too, because another range can still have such a user.
    server.store_users(
        range,
        &names.iter().map(|name| (&**name, None)).collect::<Vec<_>>(),
    )?;

    let (shard, global) = server.shard_mut(range)?;
    session.record_write(shard, global);
    if server.acl.users().get(&session.client().user()).is_none() {
        session.quit();
    }
    let removed = names.iter().filter(|name| before.get(name).is_some());
    Ok(removed.count().into())
}

pub(super) fn log(server: &mut Server, session: &mut Session, args: &[&[u8]]) -> Result {
    let max = match args {
        [] => 10,
        [arg] if is(arg, "reset") => {
            server.acl.log.clear();
            return OK;
        }
        [max] => usize::try_from(integer(max)?).unwrap_or(0),
        _ => return Err(wrong_subcommand("ACL", "LOG")),
    };

    server.acl.log.show(max, server.now(), session.out());
    Ok(Response::Written)
}

pub(super) fn dryrun(server: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let user = text(args[0]);
    let call = &args[1..];
    if server.acl.users().get(&user).is_none() {
        return Err(format!("ERR User '{user}' not found").into());
    }
    let command = find(call).ok_or_else(|| format!("ERR Command '{}' not found", text(call[0])))?;
    if !command.takes(call.len()) {
        return Err(command.misuse(&call[1..]));
    }

    let action = match server.acl.users().denial(&user, command, call) {
        None => return OK,
        Some((Denial::Command, name)) => format!("run the '{name}' command"),
        Some((Denial::Key(at), _)) => format!("access the '{}' key", text(call[at])),
        Some((Denial::Channel(at), _)) => format!("access the '{}' channel", text(call[at])),
    };
    Ok(format!("This user has no permissions to {action}").into())
}

/// Replaces the users of all sites by those of the file.
pub(super) fn load(server: &mut Server, session: &mut Session, range: u16, _: &[&[u8]]) -> Result {
    let lines = present_user_lines(server).map_err(|error| match error {
        NoUsers::Unconfigured => NO_FILE.to_owned(),
        NoUsers::Invalid => format!("ERR {error}"),
    })?;
    server.load_users(range, &lines).map_err(|error| {
        format!("ERR {error}WARNING: ACL errors detected, no change to the previously active ACL rules was performed")
    })?;

    let (shard, global) = server.shard_mut(range)?;
    session.record_write(shard, global);
    OK
}

pub(super) fn save(server: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    let path = server.global.config.acl_file.clone().ok_or(NO_FILE)?;
    if let Err(error) = server.save_acl_file(&path) {
        server.global.logger.log(
            Level::Warning,
            format!("cannot write `{}`: {error}", path.display()),
        );
        return Err("ERR There was an error trying to save the ACLs. Please check the server logs for more information".into());
    }
    OK
}
