//! `COMMAND DOCS`. `redis-cli` builds its hints from it, so each usage is parsed into a tree.

use quipu_store::{CommandSpec, flag};

use crate::client::commands::{Response, map};

/// The names by which a usage refers to keys.
const KEYS: [&str; 3] = ["key", "source", "destination"];

/// Returns a map from the names of commands to their documentation.
pub(super) fn document(specs: Vec<&'static CommandSpec>) -> Response {
    Response::map(specs.into_iter().map(|spec| {
        let details = if spec.has(flag::CONTAINER) {
            Some(("subcommands", document(super::subcommands(spec).collect())))
        } else {
            let mut usage = spec.usage;
            let all = parse_alternatives(&mut usage);
            let is_list = all.kind == "block" && !all.is_optional && !all.is_repeated;
            let arguments = if is_list { all.parts } else { vec![all] };
            (!arguments.is_empty()).then(|| ("arguments", describe(&arguments, spec, &mut 0)))
        };
        (
            spec.name,
            map!("summary" => spec.summary, "group" => spec.group.name).and(details),
        )
    }))
}

/// Describes arguments of a command. `keys` counts the keys among all arguments so far.
fn describe(arguments: &[Argument], spec: &CommandSpec, keys: &mut usize) -> Response {
    Response::array(arguments.iter().map(
        |&Argument {
             name,
             kind,
             ref parts,
             is_optional,
             is_repeated,
         }| {
            let (kind, details) = match (kind, spec.key_specs().count().checked_sub(1)) {
                ("string", Some(last)) if KEYS.contains(&name) => {
                    let index = if *keys > 0 && name == "destination" {
                        last
                    } else {
                        last.min(*keys)
                    };
                    *keys += 1;
                    ("key", Some(("key_spec_index", index.into())))
                }
                ("string", _) => (kind, None),
                ("pure-token", _) => (kind, Some(("token", name.into()))),
                _ => (kind, Some(("arguments", describe(parts, spec, keys)))),
            };

            let flags = [
                is_optional.then_some("optional"),
                is_repeated.then_some("multiple"),
            ];
            let flags = Response::set(flags.into_iter().flatten().map(Response::status));
            map!("name" => name.to_ascii_lowercase(), "type" => kind, "flags" => flags).and(details)
        },
    ))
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
    /// Creates the argument for one word: a value if it has lowercase letters, and otherwise a keyword.
    fn word(name: &'static str) -> Self {
        let kind = if name.contains(char::is_lowercase) {
            "string"
        } else {
            "pure-token"
        };
        Self {
            name,
            kind,
            ..Self::default()
        }
    }

    /// Joins parts under the name of the first. A single part stays as it is.
    fn joined(kind: &'static str, parts: Vec<Self>) -> Self {
        match <[Self; 1]>::try_from(parts) {
            Ok([part]) => part,
            Err(parts) => Self {
                name: parts.first().map_or("", |part| part.name),
                kind,
                parts,
                ..Self::default()
            },
        }
    }
}

/// Parses `one syntax | another syntax`, up to the end of the text or of a bracket.
fn parse_alternatives(text: &mut &'static str) -> Argument {
    let mut alternatives = Vec::new();
    while alternatives.is_empty() || skip(text, "| ") {
        let mut items = Vec::new();
        while !text.is_empty() && !text.starts_with([']', ')', '|']) {
            items.push(parse_item(text));
            skip(text, " ");
        }
        alternatives.push(Argument::joined("block", items));
    }
    Argument::joined("oneof", alternatives)
}

/// Parses `[optional]`, `(group)` or `ONE|WORD`, each of which can be `repeated...`.
fn parse_item(text: &mut &'static str) -> Argument {
    let is_optional = skip(text, "[");
    let mut item;
    if is_optional || skip(text, "(") {
        item = parse_alternatives(text);
        skip(text, if is_optional { "]" } else { ")" });
    } else {
        let end = text.find([' ', ']', ')']).unwrap_or(text.len());
        let (tokens, rest) = text.split_at(end);
        *text = rest;
        item = Argument::joined(
            "oneof",
            tokens
                .trim_end_matches('.')
                .split('|')
                .map(Argument::word)
                .collect(),
        );
        item.is_repeated = tokens.ends_with("...");
    }

    item.is_optional |= is_optional;
    item.is_repeated |= skip(text, "...");
    item
}

/// Removes a prefix from the text. Returns false if the text begins otherwise.
fn skip(text: &mut &str, prefix: &str) -> bool {
    let Some(rest) = text.strip_prefix(prefix) else {
        return false;
    };
    *text = rest;
    true
}
