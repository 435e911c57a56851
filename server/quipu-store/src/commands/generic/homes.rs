//! `QUIPU.HOME`, `QUIPU.CONSISTENCY` and `QUIPU.FENCE`.

use quipu_crdt::NodeName;

use crate::database::{Database, key_at};
use crate::mode::{Mode, prefix_of};
use crate::protocol::{Args, ErrorReply, OK, Output, Result, is, reply};
use crate::store::raft_group::bootstrap_raft_group;
use crate::store::{SiteNames, Store};
use crate::types::raft_group::ELECTED;

const NO_MODE: &str =
    "ERR no mode was chosen for this prefix: QUIPU.HOME lists those that have a home of their own";
const NO_HOME: &str = "ERR these keys have no home: name a site with QUIPU.HOME first, or remove their entry NONE there";
const NO_FORCE: &str =
    "ERR an election cannot be forced: name a site with FORCE first, then use AUTO";
const NOT_ELECTED: &str = "ERR these keys have no elected home yet: use AUTO without a site first";
const NO_LOCK: &str =
    "ERR this key is not a lock: only SET with NX or a script writes one, at its home";

/// Returns true if a call of `QUIPU.HOME` changes a home without `FORCE`. It must then run at the current home.
pub(crate) fn is_unforced_change(_: &Store, _: Database, args: Args<'_>) -> bool {
    args.len() == 2 || args.len() == 3 && !is(args[2], "force")
}

/// `QUIPU.HOME [prefix site|NONE|REMOVE [FORCE|FIXED] | prefix AUTO [site]]`: lists or changes homes.
/// `*` is the default prefix. `FIXED` keeps a home that waits for voters from becoming an elected one.
pub(crate) fn home(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (prefix, site, forced) = match args {
        [] => return reply(out, list_homes(store)),
        [prefix, site] => (*prefix, *site, false),
        [prefix, site, force] if is(force, "force") => (*prefix, *site, true),
        [prefix, site, fixed] if is(fixed, "fixed") && !is(site, "auto") => {
            change_home(store, prefix, site, false)?;
            store.set_awaited_election(named_prefix(prefix), None);
            return reply(out, OK);
        }
        [prefix, auto, leader] if is(auto, "auto") => {
            choose_leader(store, key_at(prefix), leader)?;
            return reply(out, OK);
        }
        _ => return Err(ErrorReply::MISUSE),
    };
    change_home(store, prefix, site, forced)?;
    reply(out, OK)
}

/// Moves or removes a home as `QUIPU.HOME prefix site` does. Fails with the error reply.
pub fn move_home(store: &mut Store, prefix: &[u8], site: &[u8]) -> Result {
    change_home(store, prefix, site, false)
}

/// Converts an argument to a key prefix. `*` stands for the empty prefix, which matches all keys.
fn named_prefix(argument: &[u8]) -> &[u8] {
    match key_at(argument) {
        b"*" => b"",
        prefix => prefix,
    }
}

/// Gives a prefix the home `site`: the name of a member, `NONE`, `AUTO` or `REMOVE`. With `forced`, the new home
/// need not be linked, and the other prefixes of an elected home move too, except with `REMOVE`. `AUTO` cannot be
/// forced.
fn change_home(store: &mut Store, prefix: &[u8], site: &[u8], forced: bool) -> Result {
    let prefix = named_prefix(prefix);

    // A member with the name of a keyword takes precedence.
    if is(site, "remove") && parse_member(store, site).is_err() {
        return remove_home(store, prefix, forced);
    }
    if is(site, "auto") && parse_member(store, site).is_err() {
        return if forced {
            Err(ErrorReply::new(NO_FORCE))
        } else {
            make_elected(store, prefix)
        };
    }

    let site = if is(site, "none") && parse_member(store, site).is_err() {
        NodeName::new("")
    } else {
        parse_member(store, site)?
    };
    let site = site.as_str();
    if !forced {
        check_new_home(store, site)?;
    } else if is_elected(store, prefix) {
        // The Raft group has lost its majority, for all of its prefixes.
        let others = store
            .homes
            .all()
            .iter()
            .filter(|(other, home)| home.site == ELECTED && *other != prefix);
        for other in others.map(|(other, _)| other.clone()).collect::<Vec<_>>() {
            store.set_home(&other, site, true);
        }
    }
    assign_home(store, prefix, site, forced);
    Ok(())
}

/// Makes the home of a prefix an elected one, unless it is already.
fn make_elected(store: &mut Store, prefix: &[u8]) -> Result {
    if store
        .homes
        .all()
        .get(prefix)
        .is_none_or(|home| home.site != ELECTED)
    {
        bootstrap_raft_group(store)?;
        assign_home(store, prefix, ELECTED, false);
    }
    Ok(())
}

/// Asks the leader to hand over to another voter.
fn choose_leader(store: &mut Store, prefix: &[u8], site: &[u8]) -> Result {
    let name = parse_member(store, site)?;
    let site = name.as_str();
    let group = match store.homes.raft_group() {
        Some(group) if is_elected(store, prefix) => group,
        _ => return Err(ErrorReply::new(NOT_ELECTED)),
    };

    if !group.voters.iter().any(|voter| voter.name.as_str() == site) {
        return Err(format!(
            "ERR {site} is not a voter, so it cannot lead: `quipu home` lists the voters"
        )
        .into());
    }
    if !store.is_present(site) {
        return Err(format!("ERR {site} is not linked to the leader").into());
    }
    store.peers.check_clock(site)?;

    store.homes.set_successor(name);
    Ok(())
}

/// Returns true if the home that applies to a prefix, its own or that of a shorter prefix, is elected.
fn is_elected(store: &Store, prefix: &[u8]) -> bool {
    store
        .homes
        .home_of(prefix)
        .is_some_and(|(_, home)| home.site == ELECTED)
}

/// Sets the home of a prefix. Also removes the mode that was chosen for it, unless it is the empty prefix.
fn assign_home(store: &mut Store, prefix: &[u8], site: &str, forced: bool) {
    store.set_home(prefix, site, forced);
    // Naming the home of a prefix also determines which commands run there.
    if !prefix.is_empty() && store.homes.chosen_mode(prefix).is_some() {
        store.set_mode(prefix, None);
    }
}

/// Fails unless a site can become a home without force. An empty name stands for no home.
fn check_new_home(store: &Store, site: &str) -> Result {
    if !site.is_empty() && !store.is_present(site) {
        return Err(
            format!("ERR {site} is not linked to the home: start it, or check its links").into(),
        );
    }
    store.peers.check_staying(site)?;
    store.peers.check_clock(site)
}

/// Removes the home of a prefix, so that the home of the next shorter prefix applies.
fn remove_home(store: &mut Store, prefix: &[u8], forced: bool) -> Result {
    if prefix.is_empty() {
        return Err("ERR the home of * cannot be removed: NONE lets every site decide".into());
    }
    if !store.homes.all().contains_key(prefix) {
        return Err("ERR this prefix has no home of its own: QUIPU.HOME lists them".into());
    }
    if !forced && let Some(home) = store.homes.parent_home(prefix) {
        check_new_home(store, &home.site)?;
    }

    store.remove_home(prefix, forced);
    Ok(())
}

/// `QUIPU.CONSISTENCY [prefix LOCAL|DECISIONS|STRONG|REMOVE]`: lists or changes the modes of prefixes.
pub(crate) fn consistency(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    let (prefix, mode) = match args {
        [] => {
            let modes = store
                .homes
                .modes()
                .map(|(prefix, mode)| (display_prefix(prefix), mode.name()));
            return reply(out, modes.collect::<Vec<_>>());
        }
        [prefix, mode] if is(mode, "remove") => {
            // No shorter prefix can apply to all keys, so they return to the default.
            let prefix = prefix_of(prefix);
            (prefix, prefix.is_empty().then_some(Mode::Strong))
        }
        [prefix, mode] => {
            let mode = String::from_utf8_lossy(mode).parse();
            (
                prefix_of(prefix),
                Some(mode.map_err(|_| ErrorReply::MISUSE)?),
            )
        }
        _ => return Err(ErrorReply::MISUSE),
    };

    let has_home = store
        .homes
        .home_of(prefix)
        .is_some_and(|(_, home)| !home.site.is_empty());
    match mode {
        None if store.homes.chosen_mode(prefix).is_none() => return Err(ErrorReply::new(NO_MODE)),
        Some(Mode::Decisions | Mode::Strong) if !has_home => return Err(ErrorReply::new(NO_HOME)),
        _ => store.set_mode(prefix, mode),
    }
    reply(out, OK)
}

/// `QUIPU.FENCE key`: replies with the fencing token of a lock, or with a null if the key does not exist.
pub(crate) fn fence(store: &mut Store, args: Args<'_>, out: &mut dyn Output) -> Result {
    match store.fencing_token(args[0]) {
        None if store.has(args[0]) => Err(ErrorReply::new(NO_LOCK)),
        token => reply(
            out,
            token.map(|token| i64::try_from(token).unwrap_or(i64::MAX)),
        ),
    }
}

/// Fails if the key of `QUIPU.FENCE` is local, so that its locks get no tokens.
pub(crate) fn check_fence_mode(store: &Store, args: Args<'_>) -> Result {
    match args.first().map(|key| store.homes.mode_of(key)) {
        Some(Mode::Local) => Err(ErrorReply::needs_decisions("QUIPU.FENCE")),
        _ => Ok(()),
    }
}

/// Returns each prefix with its home, as `QUIPU.HOME` names them.
fn list_homes(store: &Store) -> Vec<(&[u8], Vec<u8>)> {
    let mut long_names = SiteNames::default();
    long_names.read(store);
    let name = |site| match site {
        "" => "NONE",
        ELECTED => "AUTO",
        site => site,
    };
    let homes = store.homes.all().iter();
    homes
        .map(|(prefix, home)| {
            (
                display_prefix(prefix),
                long_names.spell_out(name(&home.site)).into_bytes(),
            )
        })
        .collect()
}

const fn display_prefix(prefix: &[u8]) -> &[u8] {
    if prefix.is_empty() { b"*" } else { prefix }
}

/// Parses the name of a site. Fails unless it is a member of the cluster.
fn parse_member(store: &Store, site: &[u8]) -> Result<NodeName> {
    // Each member has a field of the reserved key. The field with the empty name is not a site.
    let name = std::str::from_utf8(site)
        .ok()
        .filter(|name| !name.is_empty())
        .map(NodeName::new);
    let name = name.filter(|name| store.reserved_field(name.as_str().as_bytes()).is_some());
    // Clients recognize this error by a phrase: see `RemoteErrorKind` in `quipu-server`.
    name.ok_or(ErrorReply::new(
        "ERR the cluster has no site with this name: QUIPU.MEMBERS lists them",
    ))
}
