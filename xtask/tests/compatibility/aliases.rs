//! Lets a type be renamed, if its old name remains as an alias that works wherever the type did.
//!
//! An API has a line `alias OLD = NEW` for each such name. Before two APIs are compared, both are rewritten to the new
//! names.

use rustdoc_types::{Crate, Id, ItemEnum, StructKind};

use crate::compare::Api;

/// Returns the lines for the aliases of a crate. `names` has each public path, with its item.
pub(crate) fn find(api: &Api, krate: &Crate, names: &[(Id, String)]) -> Vec<String> {
    let mut aliases = Vec::new();
    let types = names.iter().filter_map(|(id, path)| {
        let item = krate.index.get(id)?;
        let is_type = matches!(item.inner, ItemEnum::Struct(_) | ItemEnum::Enum(_));
        let has_own_name = path.rsplit("::").next() == item.name.as_deref();
        (is_type && has_own_name).then_some((item, path))
    });

    for (item, new) in types {
        let is_renamed = |old: &str| old.rsplit("::").next() != item.name.as_deref();
        let reexports = names.iter().filter(|(id, _)| *id == item.id);
        let reexports = reexports.map(|(_, old)| old.as_str());
        let type_aliases = api
            .iter()
            .filter_map(|line| parse_type_alias(line))
            .filter(|(_, target)| target == new && is_only_a_type(&item.inner))
            .map(|(old, _)| old);

        let old_names = reexports.chain(type_aliases).filter(|old| is_renamed(old));
        aliases.extend(old_names.map(|old| format!("alias {old} = {new}")));
    }
    aliases
}

/// True if a type alias can replace the item. It cannot serve as a constructor or a pattern of a tuple struct or a unit
/// struct, and the variants of an enum cannot be imported through it.
fn is_only_a_type(item: &ItemEnum) -> bool {
    let ItemEnum::Struct(inner) = item else {
        return false;
    };
    match &inner.kind {
        StructKind::Plain { .. } => true,
        StructKind::Tuple(fields) => fields.iter().any(Option::is_none),
        StructKind::Unit => false,
    }
}

/// Returns both paths of a line such as `pub type a::Old<T> = a::New<T>`, if it passes its parameters on unchanged.
fn parse_type_alias(line: &str) -> Option<(&str, &str)> {
    let (alias, target) = line.strip_prefix("pub type ")?.split_once(" = ")?;
    let (alias, parameters) = alias.split_at(alias.find('<').unwrap_or(alias.len()));
    Some((alias, target.strip_suffix(parameters)?))
}

/// Rewrites `api` to the new names of the aliases in `current`.
pub(crate) fn resolve(api: &Api, current: &Api) -> Api {
    let aliases: Vec<_> = current
        .iter()
        .filter_map(|line| line.strip_prefix("alias ")?.split_once(" = "))
        .collect();
    let resolve_line = |line: &String| {
        let line = line.clone();
        aliases
            .iter()
            .fold(line, |line, (old, new)| replace_path(&line, old, new))
    };

    // The type alias between two names of one type now says nothing.
    let is_trivial = |line: &str| parse_type_alias(line).is_some_and(|(old, new)| old == new);
    api.iter()
        .map(resolve_line)
        .filter(|line| !is_trivial(line))
        .collect()
}

/// Replaces the path `old`, except where it is only the beginning of a longer name.
fn replace_path(line: &str, old: &str, new: &str) -> String {
    let mut parts = line.split(old);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for after in parts {
        let is_longer_name = after.starts_with(|ch: char| ch.is_alphanumeric() || ch == '_');
        replaced += if is_longer_name { old } else { new };
        replaced += after;
    }
    replaced
}
