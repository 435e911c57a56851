//! `COMMAND DOCS`. `redis-cli` builds its hints from it, so each usage is parsed into a tree.

use quipu_store::{CommandSpec, flag};

use crate::client::commands::{Response, map};

/// The names by which a usage refers to keys.
const KEYS: [&str; 3] = ["key", "source", "destination"];

pub(super) fn document(specs: Vec<&'static CommandSpec>) -> Response {
    Response::map(specs.into_iter().map(|spec| {
        let details = if spec.has(flag::CONTAINER) {
            Some(("subcommands", document(super::subcommands(spec).collect())))
        } else {
            let all = forms(&mut { spec.usage });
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
        item = Argument::joined(
            "oneof",
            words
                .trim_end_matches('.')
                .split('|')
                .map(Argument::word)
                .collect(),
        );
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
