//! `COMMAND DOCS`. `redis-cli` builds its help and hints from the reply, so each usage is parsed into a tree of arguments.

use quipu_store::{CommandSpec, Output, flag};

use super::write_texts;

/// The names by which a usage refers to keys.
const KEYS: [&str; 3] = ["key", "source", "destination"];

/// Writes a map from the names of commands to their documentation.
pub(super) fn write(specs: &[&CommandSpec], out: &mut dyn Output) {
    out.map(specs.len());
    for spec in specs {
        let is_container = spec.has(flag::CONTAINER);
        out.bulk(spec.name.as_bytes());
        out.map(2 + usize::from(is_container || !spec.usage.is_empty()));
        write_texts(&["summary", spec.summary, "group", spec.group.name], out);
        if is_container {
            out.bulk(b"subcommands");
            write(&super::subcommands(spec), out);
        } else if !spec.usage.is_empty() {
            let all = forms(&mut { spec.usage });
            let is_list = all.kind == "block" && !all.is_optional && !all.is_repeated;
            write_arguments(&if is_list { all.parts } else { vec![all] }, spec, &mut 0, out);
        }
    }
}

/// Writes the field `arguments`. `keys` counts the keys among all arguments so far.
fn write_arguments(arguments: &[Argument], spec: &CommandSpec, keys: &mut usize, out: &mut dyn Output) {
    out.bulk(b"arguments");
    out.array(arguments.len());
    for Argument { name, kind, parts, is_optional, is_repeated } in arguments {
        let last_spec =
            spec.key_specs().count().checked_sub(1).filter(|_| *kind == "string" && KEYS.contains(name));
        let flags = [is_optional.then_some("optional"), is_repeated.then_some("multiple")];
        out.map(3 + usize::from(last_spec.is_some() || *kind != "string"));
        write_texts(
            &["name", &name.to_ascii_lowercase(), "type", last_spec.map_or(kind, |_| "key"), "flags"],
            out,
        );
        out.set(flags.iter().flatten().count());
        flags.iter().flatten().for_each(|flag| out.status(flag));
        if let Some(last) = last_spec {
            let index = if *keys > 0 && *name == "destination" { last } else { last.min(*keys) };
            out.bulk(b"key_spec_index");
            out.integer(super::length(index));
            *keys += 1;
        } else if *kind == "pure-token" {
            write_texts(&["token", name], out);
        } else if !parts.is_empty() {
            write_arguments(parts, spec, keys, out);
        }
    }
}

/// A part of a [usage](CommandSpec::usage).
#[derive(Default)]
struct Argument {
    name: &'static str,
    /// The type in Redis's terms: `string`, `pure-token`, `block` or `oneof`.
    kind: &'static str,
    parts: Vec<Argument>,
    is_optional: bool,
    is_repeated: bool,
}

impl Argument {
    fn word(name: &'static str) -> Self {
        let kind = if name.contains(char::is_lowercase) { "string" } else { "pure-token" };
        Self { name, kind, ..Self::default() }
    }

    /// Joins parts under the name of the first. A single part stays as it is.
    fn joined(kind: &'static str, parts: Vec<Self>) -> Self {
        match <[Self; 1]>::try_from(parts) {
            Ok([part]) => part,
            Err(parts) => {
                Self { name: parts.first().map_or("", |part| part.name), kind, parts, ..Self::default() }
            }
        }
    }
}

/// Parses `one form | another form`, up to the end of the text or of a bracket.
fn forms(text: &mut &'static str) -> Argument {
    let mut forms = Vec::new();
    while forms.is_empty() || skip(text, "| ") {
        let mut items = Vec::new();
        while !text.is_empty() && !text.starts_with([']', ')', '|']) {
            items.push(item(text));
            skip(text, " ");
        }
        forms.push(Argument::joined("block", items));
    }
    Argument::joined("oneof", forms)
}

/// Parses `[optional]`, `(group)` or `ONE|WORD`, each of which can be `repeated...`.
fn item(text: &mut &'static str) -> Argument {
    let is_optional = skip(text, "[");
    let mut item;
    if is_optional || skip(text, "(") {
        item = forms(text);
        skip(text, if is_optional { "]" } else { ")" });
    } else {
        let words;
        (words, *text) = text.split_at(text.find([' ', ']', ')']).unwrap_or(text.len()));
        item =
            Argument::joined("oneof", words.trim_end_matches('.').split('|').map(Argument::word).collect());
        item.is_repeated = words.ends_with("...");
    }
    item.is_optional |= is_optional;
    item.is_repeated |= skip(text, "...");
    item
}

/// Removes a prefix from the text. Returns false if the text begins otherwise.
fn skip(text: &mut &str, prefix: &str) -> bool {
    text.strip_prefix(prefix).map(|rest| *text = rest).is_some()
}
