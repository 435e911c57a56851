//! The public items of a crate, read from what rustdoc writes as JSON.
//!
//! `public-api` prints each item with its types and bounds. Three things are missing there, because they follow from
//! several items: whether a literal can name all fields of a struct, which variants a `match` must cover, and which items
//! an implementation of a trait must have.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustdoc_types::{Attribute, Crate, Id, ItemEnum, StructKind};
use serde_json::Value;

use crate::bounds::{behind_where, split};
use crate::compare::{Offers, demand};

/// Traits that are not stable, and appear or go with the toolchain.
const UNSTABLE: [&str; 3] = ["Freeze", "StructuralPartialEq", "UnsafeUnpin"];

/// The crates for programs of others.
const CRATES: [&str; 5] = [
    "quipu-crdt",
    "quipu-histories",
    "quipu-laws",
    "quipu-maelstrom",
    "quipu-node",
];

/// Lists the public items and features of all these crates, by the names of the files.
pub(crate) fn of_crates(root: &Path) -> Result<BTreeMap<String, Offers>, String> {
    let packages = CRATES.map(|name| format!("--package={name}"));
    let words: Vec<_> = packages
        .iter()
        .map(String::as_str)
        .chain(["--all-features"])
        .collect();
    // This also finds broken links in the documentation.
    let folder = document(root, "target/compatibility", "--deny=warnings", &words)?;
    let mut listed = features(root)?;
    for name in CRATES {
        let items = offers(&folder.join(format!("{}.json", name.replace('-', "_"))))?;
        listed
            .entry(format!("{name}.txt"))
            .or_default()
            .extend(items);
    }
    // An item that gets behind a feature is gone for programs that do not enable it.
    let folder = document(
        root,
        "target/compatibility/default",
        "--cap-lints=allow",
        &["--package=quipu-crdt"],
    )?;
    listed.insert(
        "quipu-crdt-default.txt".to_owned(),
        offers(&folder.join("quipu_crdt.json"))?,
    );
    Ok(listed)
}

/// Writes the documentation of packages as JSON, and returns its folder.
///
/// The target folder is their own, because cargo would otherwise build the documentation as HTML anew each time.
fn document(root: &Path, target: &str, lints: &str, packages: &[&str]) -> Result<PathBuf, String> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo
        .current_dir(root)
        .args([
            "doc",
            "--quiet",
            "--lib",
            "--no-deps",
            "--target-dir",
            target,
        ])
        .args(packages);
    cargo
        .env("RUSTDOC", root.join(RUSTDOC))
        .env("RUSTDOCFLAGS", format!("{} {lints}", JSON.join(" ")));
    cargo.env_remove("RUSTC_WORKSPACE_WRAPPER");
    let output = cargo
        .output()
        .map_err(|error| format!("cargo doc: {error}"))?;
    if output.status.success() {
        Ok(root.join(target).join("doc"))
    } else {
        Err(format!(
            "cargo doc: {}",
            String::from_utf8_lossy(&output.stderr)
        ))
    }
}

/// Runs rustdoc with options that are not stable. Cargo itself must not see them allowed, or it would compile all
/// dependencies anew.
const RUSTDOC: &str = "xtask/tests/compatibility/rustdoc.sh";

const JSON: [&str; 3] = ["-Zunstable-options", "--output-format", "json"];

/// Lists the features of the crates, by the names of the files.
fn features(root: &Path) -> Result<BTreeMap<String, Offers>, String> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo
        .current_dir(root)
        .args(["metadata", "--no-deps", "--format-version", "1"]);
    let output = cargo
        .output()
        .map_err(|error| format!("cargo metadata: {error}"))?;
    let metadata: Value = serde_json::from_slice(&output.stdout)
        .map_err(|error| format!("cargo metadata: {error}"))?;
    let mut listed = BTreeMap::<_, Offers>::new();
    for package in metadata["packages"].as_array().into_iter().flatten() {
        let file = format!("{}.txt", package["name"].as_str().unwrap_or_default());
        for (feature, enabled) in package["features"].as_object().into_iter().flatten() {
            let enabled = enabled
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            let enabled = enabled.filter(|other| !other.starts_with("dep:"));
            let lines = enabled.map(|other| format!("feature {feature} enables {other}"));
            listed
                .entry(file.clone())
                .or_default()
                .extend(lines.chain([format!("feature {feature}")]));
        }
    }
    listed.retain(|file, _| {
        CRATES
            .iter()
            .any(|name| file.strip_suffix(".txt") == Some(name))
    });
    Ok(listed)
}

/// Lists the public items of a crate.
pub(crate) fn offers(json: &Path) -> Result<Offers, String> {
    let text = fs::read_to_string(json).map_err(|error| format!("{}: {error}", json.display()))?;
    let read: Crate = serde_json::from_str(&text).map_err(|error| unreadable(&text, &error))?;
    let api = public_api::Builder::from_rustdoc_json(json)
        .omit_blanket_impls(true)
        .build();
    let api = api.map_err(|error| unreadable(&text, &error))?;
    let mut offers = Offers::new();
    let mut names = Vec::new();
    let implementations = api
        .items()
        .map(|item| (item.id(), split(&item.to_string()).1));
    let implementations: BTreeMap<u32, _> =
        implementations.map(|(id, bounds)| (id.0, bounds)).collect();
    let none = BTreeSet::new();
    for item in api.items() {
        let line = item.to_string();
        let parent = item
            .parent_id()
            .filter(|parent| implemented(&read, *parent).is_some());
        let is_of_trait = parent.and_then(|parent| implemented(&read, parent)) == Some(true);
        // Methods of an implementation follow from the trait. They would also hide that an inherent method is gone,
        // which programs call without the trait.
        let is_implied = is_of_trait && is_function(&read, item.id());
        let is_block = implemented(&read, item.id()) == Some(false);
        let is_unstable = UNSTABLE
            .iter()
            .any(|name| line.starts_with("impl") && line.contains(&format!("::{name} for ")));
        if !is_implied && !is_block && !is_unstable {
            names.push((item.id(), path(&line).to_owned()));
            // The bounds of a block hold for each item in it.
            let bounds = parent
                .and_then(|parent| implementations.get(&parent.0))
                .unwrap_or(&none);
            offers.insert(as_used(&behind_where(&line, bounds)));
        }
    }
    for (id, name) in names {
        offers.extend(of_many(&read, id, &name));
    }
    Ok(offers)
}

/// Offers and demands that follow from several items.
fn of_many(read: &Crate, id: Id, name: &str) -> Vec<String> {
    let Some(item) = read.index.get(&id) else {
        return Vec::new();
    };
    let is_closed = !item.attrs.contains(&Attribute::NonExhaustive);
    let named = |ids: &[Id]| -> Vec<&str> {
        ids.iter()
            .filter_map(|id| read.index.get(id)?.name.as_deref())
            .collect()
    };
    match &item.inner {
        ItemEnum::Enum(inner) if is_closed => {
            vec![demand(&format!("match {name}"), &named(&inner.variants))]
        }
        ItemEnum::Struct(inner) if is_closed => match &inner.kind {
            StructKind::Plain {
                fields,
                has_stripped_fields: false,
            } => {
                vec![
                    format!("{name} {{ .. }} can be written"),
                    demand(&format!("write {name}"), &named(fields)),
                ]
            }
            _ => Vec::new(),
        },
        ItemEnum::Trait(inner) => {
            let needed: Vec<Id> = inner
                .items
                .iter()
                .filter(|id| is_needed(read, **id))
                .copied()
                .collect();
            let mut lines = vec![demand(&format!("implement {name}"), &named(&needed))];
            lines.extend(inner.is_dyn_compatible.then(|| format!("dyn {name}")));
            lines
        }
        _ => Vec::new(),
    }
}

/// True if an implementation of a trait must have this item.
fn is_needed(read: &Crate, item: Id) -> bool {
    match read.index.get(&item).map(|item| &item.inner) {
        Some(ItemEnum::Function(function)) => !function.has_body,
        Some(ItemEnum::AssocConst { value, .. }) => value.is_none(),
        Some(ItemEnum::AssocType { type_, .. }) => type_.is_none(),
        _ => false,
    }
}

fn is_function(read: &Crate, id: Id) -> bool {
    matches!(
        read.index.get(&id).map(|item| &item.inner),
        Some(ItemEnum::Function(_))
    )
}

/// For an `impl` block: whether it implements a trait.
fn implemented(read: &Crate, id: Id) -> Option<bool> {
    match &read.index.get(&id)?.inner {
        ItemEnum::Impl(block) => Some(block.trait_.is_some()),
        _ => None,
    }
}

/// The path in the line of an item such as `pub struct a::T<S>`.
fn path(line: &str) -> &str {
    let word = line
        .split(' ')
        .find(|word| word.contains("::"))
        .unwrap_or(line);
    word.split(['<', '('])
        .next()
        .unwrap_or(word)
        .trim_end_matches(':')
}

/// The line as programs see it: without private fields, and with the names of crates that they use. Items move between
/// `std` and `serde` and the crates behind them.
fn as_used(line: &str) -> String {
    let (item, bounds) = line.split_once(" where ").unwrap_or((line, ""));
    let (head, fields) = item.rsplit_once('(').unwrap_or((item, ""));
    let is_private =
        item.contains("pub struct ") && fields.chars().all(|letter| "_, )".contains(letter));
    let item = if is_private { head } else { item };
    let line = if bounds.is_empty() {
        item.to_owned()
    } else {
        format!("{item} where {bounds}")
    };
    line.replace("serde_core::", "serde::")
        .replace("core::", "std::")
        .replace("alloc::", "std::")
}

fn unreadable(json: &str, error: &dyn std::fmt::Display) -> String {
    let version = json
        .rsplit_once("\"format_version\":")
        .map_or("unknown", |(_, rest)| rest.trim_end_matches('}'));
    format!(
        "rustdoc of this toolchain writes format {version}, which the crates `public-api` and `rustdoc-types` do not read \
         ({error}): update them in xtask/Cargo.toml, or run `rustup run {} cargo xtask test promises`",
        env!("CARGO_PKG_RUST_VERSION"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compare::breaks;

    const SOURCE: &str = "
        pub fn sell(count: u8) -> Option<u8> { Some(count) }
        #[derive(Clone)] pub struct Shop { pub name: String }
        impl Shop { pub fn open(&self) {} }
        pub struct Till<T>(T); pub struct Desk<T>(T); impl<T: Eq> Desk<T> { pub fn count(&self) {} }
        pub enum Coin { Cent }
        pub trait Pay { type Coin; fn pay(&self); fn tip(&self) {} }
    ";

    /// The public items of a crate with this source.
    fn listed(source: &str) -> Offers {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("shop.rs");
        fs::write(&file, source).unwrap();
        let mut rustdoc = Command::new(Path::new("..").join(RUSTDOC));
        rustdoc
            .arg(&file)
            .args(["--crate-type=lib", "--edition=2024", "--cap-lints=allow"])
            .args(JSON)
            .arg("-o")
            .arg(folder.path());
        let output = rustdoc.output().unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        offers(&folder.path().join("shop.json")).unwrap()
    }

    #[test]
    fn each_way_to_break_a_program_is_named() {
        let released = listed(SOURCE);
        for (from, to, line) in [
            (
                "pub fn sell",
                "fn sell",
                "- pub fn shop::sell(u8) -> std::option::Option<u8>",
            ),
            (
                "count: u8",
                "count: u16",
                "+ pub fn shop::sell(u16) -> std::option::Option<u8>",
            ),
            ("pub fn open", "fn open", "- pub fn shop::Shop::open(&self)"),
            (
                "impl Shop { pub fn",
                "pub trait Open { fn open(&self); } impl Open for Shop { fn",
                "- pub fn shop::Shop::open(&self)",
            ),
            (
                "#[derive(Clone)]",
                "",
                "- impl std::clone::Clone for shop::Shop",
            ),
            (
                "(T)",
                "(T, std::rc::Rc<u8>)",
                "- impl<T> std::marker::Send for shop::Till<T> where T: std::marker::Send",
            ),
            (
                "Till<T>",
                "Till<T: Copy>",
                "+ pub struct shop::Till<T> where T: std::marker::Copy",
            ),
            (
                "T: Eq",
                "T: Eq + Copy",
                "+ pub fn shop::Desk<T>::count(&self) where T: std::cmp::Eq, T: std::marker::Copy",
            ),
            (
                "pub name: String",
                "pub name: String, pub size: u8",
                "+ must write shop::Shop: name size",
            ),
            (
                "pub name: String",
                "pub name: String, size: u8",
                "- shop::Shop { .. } can be written",
            ),
            ("Cent", "Cent, Euro", "+ must match shop::Coin: Cent Euro"),
            (
                "pub enum",
                "#[non_exhaustive] pub enum",
                "+ #[non_exhaustive] pub enum shop::Coin",
            ),
            (
                "tip(&self) {}",
                "tip(&self);",
                "+ must implement shop::Pay: Coin pay tip",
            ),
            (
                "type Coin;",
                "type Coin; fn any<T>(_: T) {}",
                "- dyn shop::Pay",
            ),
        ] {
            let broken = breaks(&released, &listed(&SOURCE.replace(from, to)));
            let broken = broken
                .iter()
                .map(|each| each.to_string() + "\n")
                .collect::<String>();
            assert!(
                broken.lines().any(|each| each == line),
                "{from}, {to}: {line}\n{broken}"
            );
        }
    }

    #[test]
    fn additions_break_nothing() {
        let more = SOURCE.replace("fn tip", "fn thank(&self) {} fn tip")
            + "pub enum Note { Ten } pub struct Chair;";
        assert_eq!(breaks(&listed(SOURCE), &listed(&more)), []);
    }

    #[test]
    fn an_unknown_format_names_cause_and_cure() {
        let problem = unreadable(r#"{"format_version":99}"#, &"unknown field");
        assert!(
            problem.contains("format 99") && problem.contains("rustup run"),
            "{problem}"
        );
    }
}
