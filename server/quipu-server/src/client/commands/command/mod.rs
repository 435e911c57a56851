//! `COMMAND`: the specifications of the commands, in the format of Redis 7.0.

mod docs;

use std::borrow::Cow;

use quipu_store::key_spec::{self, KeyRange, KeySearch, KeySpec};
use quipu_store::{CommandSpec, Output, category, flag};

use super::{Response, Result, SYNTAX, array, catalog, find, find_by_name, is, map, specs, text};
use crate::client::session::Session;
use crate::server::Server;

/// Returns the command for each name, or `None` for an unknown one. Without names, returns all top-level commands.
fn select_specs(names: &[&[u8]]) -> Vec<Option<&'static CommandSpec>> {
    match names {
        [] => specs()
            .filter(|spec| !spec.has(flag::SUBCOMMAND))
            .map(Some)
            .collect(),
        _ => names.iter().map(|name| find_by_name(name)).collect(),
    }
}

fn subcommands(container: &CommandSpec) -> impl Iterator<Item = &'static CommandSpec> {
    specs().filter(|spec| container.subcommand_name(spec).is_some())
}

pub(super) fn count(_: &mut Server, _: &mut Session, _: &[&[u8]]) -> Result {
    Ok(select_specs(&[]).len().into())
}

/// `COMMAND INFO`. Each command is written directly, so that the output limit stops a call that repeats many names.
pub(super) fn info(_: &mut Server, session: &mut Session, names: &[&[u8]]) -> Result {
    let specs = select_specs(names);
    session.out().array(specs.len());
    for spec in specs {
        let response = match spec {
            Some(spec) if !session.out().is_full() => describe(spec),
            _ => Response::Null,
        };
        response.write(session.out());
    }
    Ok(Response::Written)
}

/// Replies with a map that has each known command once.
pub(super) fn docs(_: &mut Server, _: &mut Session, names: &[&[u8]]) -> Result {
    let mut specs: Vec<_> = select_specs(names).into_iter().flatten().collect();
    specs.sort_by_key(|spec| spec.id);
    specs.dedup_by_key(|spec| spec.id);
    Ok(docs::document(specs))
}

pub(super) fn list(_: &mut Server, _: &mut Session, args: &[&[u8]]) -> Result {
    let all = specs().map(|spec| spec.name);
    Ok(match args {
        [] => Response::array(all),
        [filter, by, pattern] if is(filter, "filterby") && is(by, "pattern") => {
            let pattern = pattern.to_ascii_lowercase();
            Response::array(all.filter(|name| quipu_store::glob_matches(&pattern, name.as_bytes())))
        }
        [filter, by, name] if is(filter, "filterby") && is(by, "aclcat") => {
            Response::array(catalog().members(&text(name)).unwrap_or_default())
        }
        // There are no modules.
        [filter, by, _] if is(filter, "filterby") && is(by, "module") => array![],
        _ => return Err(SYNTAX.into()),
    })
}

pub(super) fn getkeys<const WITH_FLAGS: bool>(
    _: &mut Server,
    _: &mut Session,
    call: &[&[u8]],
) -> Result {
    let spec = find(call).filter(|spec| !spec.has(flag::CONTAINER) || call.len() == 1);
    let spec = spec.ok_or("ERR Invalid command specified")?;
    if spec.key_specs().next().is_none() {
        return Err("ERR The command has no key arguments".into());
    }
    if !spec.takes(call.len()) {
        return Err("ERR Invalid number of arguments specified for command".into());
    }
    if spec.keys_in(&call[1..]).next().is_none() && !spec.has(flag::NO_MANDATORY_KEYS) {
        return Err("ERR Invalid arguments specified for command".into());
    }

    Ok(Response::array(spec.accesses(&call[1..]).map(
        |(at, access)| {
            if WITH_FLAGS {
                array![call[at + 1], bits(access, &key_spec::NAMES)]
            } else {
                call[at + 1].into()
            }
        },
    )))
}

/// Returns the ten fields that `COMMAND INFO` has for a command. The field of command tips is always empty.
fn describe(spec: &CommandSpec) -> Response {
    let KeyRange { first, last, step } = spec.key_range;
    let none = || Response::Set(Vec::new());
    array![
        spec.name,
        spec.arity,
        bits(spec.flags, &flag::NAMES),
        first,
        last,
        step,
        bits(
            spec.categories,
            &category::NAMES.map(|name| format!("@{name}"))
        ),
        none(),
        Response::set(spec.key_specs().map(describe_keys)),
        if spec.has(flag::CONTAINER) {
            Response::array(subcommands(spec).map(describe))
        } else {
            none()
        },
    ]
}

/// Returns a key specification as two steps: where the search begins, and how it finds keys from there.
fn describe_keys(keys: KeySpec) -> Response {
    let kind = |kind: &str, spec: Response| map!("type" => kind, "spec" => spec);
    let index = |at: u8| kind("index", map!("index" => at));
    let keyword = |word: &str, at: u8| kind("keyword", map!("keyword" => word, "startfrom" => at));
    let range = |last: i8, step: u8, limit: u8| {
        kind(
            "range",
            map!("lastkey" => last, "keystep" => step, "limit" => limit),
        )
    };

    let (begin, find) = match keys.search {
        KeySearch::Range(KeyRange { first, last, step }) => {
            // Redis counts a non-negative last key from the first one.
            let last = if last < 0 {
                last
            } else {
                last - first.cast_signed()
            };
            (index(first), range(last, step, 0))
        }
        KeySearch::Counted(at) => (
            index(at),
            kind(
                "keynum",
                map!("keynumidx" => 0, "firstkey" => 1, "keystep" => 1),
            ),
        ),
        KeySearch::Streams(at) => (keyword("STREAMS", at), range(-1, 1, 2)),
        KeySearch::Keyword(word, at) => (keyword(word, at), range(0, 1, 0)),
        KeySearch::Unknown => (kind("unknown", map!()), kind("unknown", map!())),
    };

    map!("flags" => bits(keys.access, &key_spec::NAMES), "begin_search" => begin, "find_keys" => find)
}

/// Returns the names of the bits that are set. `names` begins with the lowest bit.
fn bits(bits: impl Into<u64> + Copy, names: &[impl Into<Cow<'static, str>> + Clone]) -> Response {
    let set = names
        .iter()
        .enumerate()
        .filter(|(at, _)| bits.into() >> at & 1 == 1);
    Response::set(set.map(|(_, name)| Response::Status(name.clone().into())))
}
