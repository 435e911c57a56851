//! `QUIPU.HOME` and `QUIPU.FENCE`.

use crate::database::{RESERVED, key_at};
use crate::format::HOMES;
use crate::protocol::{Arguments, Failure, Output, Result, is};
use crate::store::{REMOVALS, Store};

const NOT_LINKED: &str = "ERR this site is not linked to the home: add FORCE if decisions may be repeated";

/// Returns true if this call moves a home with its consent.
pub(crate) fn moves(_: &Store, arguments: Arguments<'_>) -> bool {
    arguments.len() == 2
}

/// `QUIPU.HOME [prefix site|NONE|REMOVE [FORCE]]`: lists the homes, or moves or removes one. The prefix `*` stands for all keys without another
/// one.
pub(crate) fn home(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    let (prefix, site, forced) = match arguments {
        [] => {
            list(store, out);
            return Ok(());
        }
        [prefix, site] => (*prefix, *site, false),
        [prefix, site, force] if is(force, "force") => (*prefix, *site, true),
        _ => return Err(Failure::wrong_number("quipu.home")),
    };
    let prefix = Some(key_at(prefix)).filter(|prefix| *prefix != b"*").unwrap_or_default();
    if store.format() < HOMES {
        return Err(Failure::new("ERR some sites of the cluster run an older Quipu, which has no homes"));
    }
    // A site can have this name.
    if is(site, "remove") && member(store, site).is_err() {
        remove(store, prefix, forced)?;
        out.status("OK");
        return Ok(());
    }
    let site = if is(site, "none") { "" } else { member(store, site)? };
    if !(forced || site.is_empty() || store.is_present(site)) {
        return Err(Failure::new(NOT_LINKED));
    }
    if !forced {
        store.check_clock_of(site)?;
    }
    store.set_home(prefix, site, forced);
    out.status("OK");
    Ok(())
}

fn remove(store: &mut Store, prefix: &[u8], forced: bool) -> Result {
    if prefix.is_empty() {
        return Err(Failure::new("ERR the home of * cannot be removed: NONE lets every site decide"));
    }
    if !store.homes().contains_key(prefix) {
        return Err(Failure::new("ERR this prefix has no home of its own: QUIPU.HOME lists them"));
    }
    if store.format() < REMOVALS {
        return Err(Failure::new(
            "ERR some sites of the cluster run an older Quipu, which cannot remove a home",
        ));
    }
    let is_away = |site: &str| !site.is_empty() && !store.is_present(site);
    if !forced && store.home_above(prefix).is_some_and(|home| is_away(&home.site)) {
        return Err(Failure::new(NOT_LINKED));
    }
    if let Some(home) = store.home_above(prefix).filter(|_| !forced) {
        store.check_clock_of(&home.site)?;
    }
    store.remove_home(prefix, forced);
    Ok(())
}

/// `QUIPU.FENCE key`: a number that grows with each holder of a lock.
pub(crate) fn fence(store: &mut Store, arguments: Arguments<'_>, out: &mut dyn Output) -> Result {
    let key = arguments[0];
    match store.fence(key) {
        Some(number) => out.integer(i64::try_from(number).unwrap_or(i64::MAX)),
        None if !store.has(key) => out.null(),
        None => {
            return Err(Failure::new(
                "ERR this key is not a lock: only SET with NX or a script writes one, at its home",
            ));
        }
    }
    Ok(())
}

fn list(store: &Store, out: &mut dyn Output) {
    out.array(store.homes().len());
    for (prefix, home) in store.homes() {
        out.array(2);
        out.bulk(if prefix.is_empty() { b"*" } else { prefix });
        out.bulk(if home.site.is_empty() { b"NONE" } else { home.site.as_bytes() });
    }
}

/// Returns the name of a site, if it is a member.
fn member<'a>(store: &mut Store, site: &'a [u8]) -> Result<&'a str> {
    let mut replies = crate::Replies::default();
    store.execute(&[b"HEXISTS", RESERVED, site], &mut replies);
    // Fields that begin with a zero byte are not sites.
    let is_member =
        site.first().is_some_and(|byte| *byte != 0) && replies.take() == [crate::Reply::Integer(1)];
    let name = std::str::from_utf8(site).ok().filter(|_| is_member);
    name.ok_or(Failure::new("ERR the cluster has no site with this name: QUIPU.MEMBERS lists them"))
}
