//! `COMMAND`: the specifications of the commands, in the forms of Redis 7.0.

mod docs;

use quipu_store::key_spec::{self, KeyRange, KeySearch, KeySpec};
use quipu_store::{CommandSpec, Output, category, flag};

use super::{SYNTAX, catalog, count as length, find, is, specs, texts};
use crate::client::session::Session;
use crate::server::Server;

/// Returns the commands without their subcommands.
pub(crate) fn commands() -> Vec<&'static CommandSpec> {
    specs().filter(|spec| !spec.has(flag::SUBCOMMAND)).collect()
}

fn subcommands(container: &CommandSpec) -> Vec<&'static CommandSpec> {
    let candidates = container.has(flag::CONTAINER).then(specs).into_iter().flatten();
    candidates.filter(|spec| container.subcommand_name(spec).is_some()).collect()
}

/// Returns the command with a name such as `get` or `xgroup|create`.
fn named(name: &[u8]) -> Option<&'static CommandSpec> {
    let call: Vec<&[u8]> = name.splitn(2, |byte| *byte == b'|').collect();
    find(&call).filter(|spec| is(name, spec.name))
}

pub(super) fn all(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    describe_all(&commands(), &mut session.out);
}

pub(super) fn count(_: &mut Server, session: &mut Session, _: &[&[u8]]) {
    session.out.integer(length(commands().len()));
}

pub(super) fn info(_: &mut Server, session: &mut Session, names: &[&[u8]]) {
    if names.is_empty() {
        return describe_all(&commands(), &mut session.out);
    }
    session.out.array(names.len());
    for name in names {
        match named(name) {
            Some(spec) => describe(spec, &mut session.out),
            None => session.out.null(),
        }
    }
}

pub(super) fn docs(_: &mut Server, session: &mut Session, names: &[&[u8]]) {
    let specs =
        if names.is_empty() { commands() } else { names.iter().filter_map(|name| named(name)).collect() };
    docs::write(&specs, &mut session.out);
}

pub(super) fn list(_: &mut Server, session: &mut Session, args: &[&[u8]]) {
    let all = specs().map(|spec| spec.name);
    let names = match args {
        [] => all.collect(),
        [filter, by, pattern] if is(filter, "filterby") && is(by, "pattern") => {
            let pattern = pattern.to_ascii_lowercase();
            all.filter(|name| quipu_store::fits(&pattern, name.as_bytes())).collect()
        }
        [filter, by, name] if is(filter, "filterby") && is(by, "aclcat") => {
            catalog().members(&String::from_utf8_lossy(name)).unwrap_or_default()
        }
        // There are no modules.
        [filter, by, _] if is(filter, "filterby") && is(by, "module") => Vec::new(),
        _ => return session.out.error(SYNTAX),
    };
    texts(&mut session.out, &names);
}

pub(super) fn getkeys(_: &mut Server, session: &mut Session, call: &[&[u8]]) {
    write_keys(call, false, &mut session.out);
}

pub(super) fn getkeysandflags(_: &mut Server, session: &mut Session, call: &[&[u8]]) {
    write_keys(call, true, &mut session.out);
}

fn write_keys(call: &[&[u8]], with_access: bool, out: &mut dyn Output) {
    let Some(spec) = find(call).filter(|spec| !spec.has(flag::CONTAINER) || call.len() == 1) else {
        return out.error("ERR Invalid command specified");
    };
    if spec.key_specs().next().is_none() {
        return out.error("ERR The command has no key arguments");
    }
    if !spec.takes(call.len()) {
        return out.error("ERR Invalid number of arguments specified for command");
    }
    let keys: Vec<_> = spec.accesses(&call[1..]).collect();
    if keys.is_empty() && !spec.has(flag::NO_MANDATORY_KEYS) {
        return out.error("ERR Invalid arguments specified for command");
    }
    out.array(keys.len());
    for (at, access) in keys {
        if with_access {
            out.array(2);
            out.bulk(call[at + 1]);
            write_bits(access.into(), "", &key_spec::NAMES, out);
        } else {
            out.bulk(call[at + 1]);
        }
    }
}

fn describe_all(specs: &[&CommandSpec], out: &mut dyn Output) {
    out.array(specs.len());
    for spec in specs {
        describe(spec, out);
    }
}

/// Writes the ten fields of a command. There are no tips.
fn describe(spec: &CommandSpec, out: &mut dyn Output) {
    out.array(10);
    out.bulk(spec.name.as_bytes());
    out.integer(spec.arity.into());
    write_bits(spec.flags, "", &flag::NAMES, out);
    out.integer(spec.key_range.first.into());
    out.integer(spec.key_range.last.into());
    out.integer(spec.key_range.step.into());
    write_bits(spec.categories.into(), "@", &category::NAMES, out);
    out.set(0);
    out.set(spec.key_specs().count());
    spec.key_specs().for_each(|keys| describe_keys(keys, out));
    if spec.has(flag::CONTAINER) { describe_all(&subcommands(spec), out) } else { out.set(0) }
}

/// Writes a key specification as two steps: where the search begins, and how it finds keys from there.
fn describe_keys(keys: KeySpec, out: &mut dyn Output) {
    out.map(3);
    out.bulk(b"flags");
    write_bits(keys.access.into(), "", &key_spec::NAMES, out);
    out.bulk(b"begin_search");
    match keys.search {
        KeySearch::Range(KeyRange { first: at, .. }) | KeySearch::Counted(at) => {
            write_step("index", None, &[("index", at.into())], out);
        }
        KeySearch::Streams(at) => write_step("keyword", Some("STREAMS"), &[("startfrom", at.into())], out),
        KeySearch::Keyword(word, at) => write_step("keyword", Some(word), &[("startfrom", at.into())], out),
        KeySearch::Unknown => write_step("unknown", None, &[], out),
    }
    let range = |last, step, limit| ("range", vec![("lastkey", last), ("keystep", step), ("limit", limit)]);
    let (kind, numbers) = match keys.search {
        KeySearch::Range(KeyRange { last: last @ ..0, step, .. }) => range(last.into(), step.into(), 0),
        KeySearch::Range(KeyRange { first, last, step }) => {
            range(i64::from(last) - i64::from(first), step.into(), 0)
        }
        KeySearch::Counted(_) => ("keynum", vec![("keynumidx", 0), ("firstkey", 1), ("keystep", 1)]),
        KeySearch::Streams(_) => range(-1, 1, 2),
        KeySearch::Keyword(..) => range(0, 1, 0),
        KeySearch::Unknown => ("unknown", Vec::new()),
    };
    out.bulk(b"find_keys");
    write_step(kind, None, &numbers, out);
}

fn write_step(kind: &str, keyword: Option<&str>, numbers: &[(&str, i64)], out: &mut dyn Output) {
    out.map(2);
    write_texts(&["type", kind, "spec"], out);
    out.map(usize::from(keyword.is_some()) + numbers.len());
    keyword.inspect(|keyword| write_texts(&["keyword", keyword], out));
    for (name, number) in numbers {
        out.bulk(name.as_bytes());
        out.integer(*number);
    }
}

fn write_texts(texts: &[&str], out: &mut dyn Output) {
    for text in texts {
        out.bulk(text.as_bytes());
    }
}

/// Writes the names of the bits that are set. `names` begins with that of the lowest bit.
fn write_bits(bits: u64, prefix: &str, names: &[&str], out: &mut dyn Output) {
    let set = || names.iter().enumerate().filter(|(at, _)| bits >> at & 1 == 1);
    out.set(set().count());
    set().for_each(|(_, name)| out.status(&format!("{prefix}{name}")));
}
