//! `QUIPU.HOME` and `QUIPU.FENCE`.

use crate::database::{Database, key_at};
use crate::format::{HOMES, REMOVALS};
use crate::protocol::{Args, ErrorReply, OK, Output, Result, is, reply};
use crate::store::Store;

const NOT_LINKED: &str = "ERR this site is not linked to the home: add FORCE if decisions may be repeated";

/// Returns true if this call moves a home with its consent.
pub(crate) fn moves(_: &Store, _: Database, args: Args<'_>) -> bool {
    args.len() == 2
}

/// `QUIPU.HOME [prefix site|NONE|REMOVE [FORCE]]`: lists the homes, or moves or removes one. The prefix `*` stands for all keys without another
/// one.
pub(crate) fn home(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (prefix, site, forced) = match args {
        [] => {
            list(store, out);
            return Ok(());
        }
        [prefix, site] => (*prefix, *site, false),
        [prefix, site, force] if is(force, "force") => (*prefix, *site, true),
        _ => return Err(ErrorReply::MISUSE),
    };
    change_home(store, prefix, site, forced)?;
    reply(out, OK)
}

/// Moves or removes a home as `QUIPU.HOME prefix site` does. Fails with the error reply.
pub fn move_home(store: &mut Store, prefix: &[u8], site: &[u8]) -> Result<(), String> {
    change_home(store, prefix, site, false).map_err(|error| error.to_string())
}

fn change_home(store: &mut Store, prefix: &[u8], site: &[u8], forced: bool) -> Result {
    let prefix = Some(key_at(prefix)).filter(|prefix| *prefix != b"*").unwrap_or_default();
    store.require(HOMES, "homes")?;
    // A site can have this name.
    if is(site, "remove") && member(store, site).is_err() {
        return remove(store, prefix, forced);
    }
    let site = if is(site, "none") { "" } else { member(store, site)? };
    if !(forced || site.is_empty() || store.is_present(site)) {
        return Err(ErrorReply::new(NOT_LINKED));
    }
    if !forced {
        store.peers.check_clock(site)?;
    }
    store.set_home(prefix, site, forced);
    Ok(())
}

fn remove(store: &mut Store, prefix: &[u8], forced: bool) -> Result {
    if prefix.is_empty() {
        return Err("ERR the home of * cannot be removed: NONE lets every site decide".into());
    }
    if !store.homes.all().contains_key(prefix) {
        return Err("ERR this prefix has no home of its own: QUIPU.HOME lists them".into());
    }
    if store.format() < REMOVALS {
        return Err("ERR some sites of the cluster run an older Quipu, which cannot remove a home".into());
    }
    let is_away = |site: &str| !site.is_empty() && !store.is_present(site);
    if !forced && store.homes.above(prefix).is_some_and(|home| is_away(&home.site)) {
        return Err(ErrorReply::new(NOT_LINKED));
    }
    if let Some(home) = store.homes.above(prefix).filter(|_| !forced) {
        store.peers.check_clock(&home.site)?;
    }
    store.remove_home(prefix, forced);
    Ok(())
}

/// `QUIPU.FENCE key`: a number that grows with each holder of a lock.
pub(crate) fn fence(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let key = args[0];
    match store.fence(key) {
        Some(number) => out.integer(i64::try_from(number).unwrap_or(i64::MAX)),
        None if !store.has(key) => out.null(),
        None => {
            return Err(ErrorReply::new(
                "ERR this key is not a lock: only SET with NX or a script writes one, at its home",
            ));
        }
    }
    Ok(())
}

fn list(store: &Store, out: &mut dyn Output) {
    out.array(store.homes.all().len());
    for (prefix, home) in store.homes.all() {
        out.array(2);
        out.bulk(if prefix.is_empty() { b"*" } else { prefix });
        out.bulk(if home.site.is_empty() { b"NONE" } else { home.site.as_bytes() });
    }
}

/// Returns the name of a site, if it is a member.
fn member<'a>(store: &Store, site: &'a [u8]) -> Result<&'a str> {
    // Fields that begin with a zero byte are not sites.
    let is_member = site.first().is_some_and(|byte| *byte != 0) && store.reserved_field(site).is_some();
    let name = std::str::from_utf8(site).ok().filter(|_| is_member);
    name.ok_or(ErrorReply::new("ERR the cluster has no site with this name: QUIPU.MEMBERS lists them"))
}
