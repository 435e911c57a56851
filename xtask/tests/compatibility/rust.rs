//! Lists the public items of a crate, from rustdoc's JSON output.
//!
//! `public-api` prints each item with its types and bounds. This module adds three facts that depend on several items:
//! whether a struct can be written as a literal, which variants a `match` must cover, and which items an implementation
//! of a trait must have.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, anyhow};
use rustdoc_types::{Attribute, Crate, Id, ItemEnum, StructKind};
use serde_json::Value;

use crate::aliases;
use crate::bounds::{normalize, split};
use crate::compare::{Api, requirement};

/// Unstable traits, whose implementations differ between toolchains.
const UNSTABLE: [&str; 3] = ["Freeze", "StructuralPartialEq", "UnsafeUnpin"];

/// The crates with a public API.
pub(crate) const CRATES: [&str; 6] = [
    "quipu-crdt",
    "quipu-histories",
    "quipu-laws",
    "quipu-maelstrom",
    "quipu-node",
    "quipu-replica",
];

/// Lists the public items and features of the [`CRATES`], keyed by file name, such as `quipu-crdt.txt`.
///
/// All features are enabled, except for an additional list, `quipu-crdt-default.txt`. Fails on any warning of rustdoc
/// with all features.
pub(crate) fn crate_apis(root: &Path) -> Result<BTreeMap<String, Api>> {
    let packages = CRATES.map(|name| format!("--package={name}"));
    let args: Vec<_> = packages
        .iter()
        .map(String::as_str)
        .chain(["--all-features"])
        .collect();
    // This also finds broken links in the documentation.
    let directory = document(root, "target/compatibility", "--deny=warnings", &args)?;

    let mut listed = features(root)?;
    for name in CRATES {
        let items = api(&directory.join(format!("{}.json", name.replace('-', "_"))))?;
        listed
            .entry(format!("{name}.txt"))
            .or_default()
            .extend(items);
    }

    // An item that moves behind a feature is removed for programs that do not enable it.
    let directory = document(
        root,
        "target/compatibility/default",
        "--cap-lints=allow",
        &["--package=quipu-crdt"],
    )?;
    listed.insert(
        "quipu-crdt-default.txt".to_owned(),
        api(&directory.join("quipu_crdt.json"))?,
    );
    Ok(listed)
}

/// Writes the documentation of packages as JSON, and returns its directory.
///
/// `target` is a separate target directory. In the shared one, cargo would rebuild the HTML documentation each time.
fn document(root: &Path, target: &str, lints: &str, packages: &[&str]) -> Result<PathBuf> {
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

    let output = cargo.output().context("cargo doc")?;
    if output.status.success() {
        Ok(root.join(target).join("doc"))
    } else {
        Err(anyhow!(
            "cargo doc: {}",
            String::from_utf8_lossy(&output.stderr)
        ))
    }
}

/// A wrapper that lets rustdoc accept unstable options. Setting `RUSTC_BOOTSTRAP` for cargo itself would recompile all
/// dependencies.
const RUSTDOC: &str = "xtask/tests/compatibility/rustdoc.sh";

const JSON: [&str; 3] = ["-Zunstable-options", "--output-format", "json"];

/// Lists the features of the [`CRATES`], keyed by file name.
fn features(root: &Path) -> Result<BTreeMap<String, Api>> {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    cargo
        .current_dir(root)
        .args(["metadata", "--no-deps", "--format-version", "1"]);
    let output = cargo.output().context("cargo metadata")?;
    let metadata: Value = serde_json::from_slice(&output.stdout).context("cargo metadata")?;

    let mut listed = BTreeMap::<_, Api>::new();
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
pub(crate) fn api(json: &Path) -> Result<Api> {
    let text = fs::read_to_string(json).with_context(|| format!("{}", json.display()))?;
    let krate: Crate = serde_json::from_str(&text)
        .map_err(|error| anyhow!(unsupported_format_message(&text, &error)))?;
    let public = public_api::Builder::from_rustdoc_json(json)
        .omit_blanket_impls(true)
        .build();
    let public = public.map_err(|error| anyhow!(unsupported_format_message(&text, &error)))?;

    let mut api = Api::new();
    let mut names = Vec::new();
    let bounds_by_id: BTreeMap<u32, _> = public
        .items()
        .map(|item| (item.id().0, split(&item.to_string()).1))
        .collect();
    let none = BTreeSet::new();

    for item in public.items() {
        let line = item.to_string();
        let parent = item
            .parent_id()
            .filter(|parent| is_trait_impl(&krate, *parent).is_some());
        let is_in_trait_impl =
            parent.and_then(|parent| is_trait_impl(&krate, parent)) == Some(true);
        // The methods of a trait implementation follow from the trait. Listing them would also hide the removal of an
        // inherent method with the same name, which callers use without importing the trait.
        let is_implied = is_in_trait_impl && is_function(&krate, item.id());
        let is_inherent_impl = is_trait_impl(&krate, item.id()) == Some(false);
        let is_unstable = UNSTABLE
            .iter()
            .any(|name| line.starts_with("impl") && line.contains(&format!("::{name} for ")));

        if !is_implied && !is_inherent_impl && !is_unstable {
            names.push((item.id(), path(&line).to_owned()));
            // The bounds of an `impl` block apply to each item in it.
            let bounds = parent
                .and_then(|parent| bounds_by_id.get(&parent.0))
                .unwrap_or(&none);
            api.insert(canonicalize(&normalize(&line, bounds)));
        }
    }

    let aliases = aliases::find(&api, &krate, &names);
    add_other_paths(&mut api, &krate, &names);
    api.extend(aliases);
    for (id, name) in names {
        api.extend(derived_lines(&krate, id, &name));
    }
    Ok(api)
}

/// Repeats the lines that mention a struct under each of its public paths.
///
/// `public-api` lists implementations under only one of them, and its choice changes when the definition moves.
fn add_other_paths(api: &mut Api, krate: &Crate, names: &[(Id, String)]) {
    let mut paths_by_id = BTreeMap::<u32, BTreeSet<&str>>::new();
    for (id, name) in names {
        let inner = krate.index.get(id).map(|item| &item.inner);
        if matches!(inner, Some(ItemEnum::Struct(_))) {
            paths_by_id.entry(id.0).or_default().insert(name);
        }
    }

    let mut added = Vec::new();
    for paths in paths_by_id.values().filter(|paths| paths.len() > 1) {
        for path in paths {
            for line in api.iter() {
                let Some((before, after)) = line.split_once(path) else {
                    continue;
                };
                let is_longer_name =
                    after.starts_with(|ch: char| ch.is_alphanumeric() || ch == '_');
                if !is_longer_name {
                    added.extend(paths.iter().map(|other| format!("{before}{other}{after}")));
                }
            }
        }
    }
    api.extend(added);
}

/// Returns the lines that follow from the variants, fields or members of an item.
fn derived_lines(krate: &Crate, id: Id, name: &str) -> Vec<String> {
    let Some(item) = krate.index.get(&id) else {
        return Vec::new();
    };
    let is_closed = !item.attrs.contains(&Attribute::NonExhaustive);
    let named = |ids: &[Id]| -> Vec<&str> {
        ids.iter()
            .filter_map(|id| krate.index.get(id)?.name.as_deref())
            .collect()
    };

    match &item.inner {
        ItemEnum::Enum(inner) if is_closed => {
            vec![requirement(
                &format!("match {name}"),
                &named(&inner.variants),
            )]
        }
        ItemEnum::Struct(inner) if is_closed => match &inner.kind {
            StructKind::Plain {
                fields,
                has_stripped_fields: false,
            } => {
                vec![
                    format!("{name} {{ .. }} can be written"),
                    requirement(&format!("write {name}"), &named(fields)),
                ]
            }
            _ => Vec::new(),
        },
        ItemEnum::Trait(inner) => {
            let required: Vec<Id> = inner
                .items
                .iter()
                .filter(|id| is_required(krate, **id))
                .copied()
                .collect();
            let mut lines = vec![requirement(&format!("implement {name}"), &named(&required))];
            if inner.is_dyn_compatible {
                lines.push(format!("dyn {name}"));
            }
            lines
        }
        _ => Vec::new(),
    }
}

/// True if an implementation of a trait must have this item.
fn is_required(krate: &Crate, item: Id) -> bool {
    match krate.index.get(&item).map(|item| &item.inner) {
        Some(ItemEnum::Function(function)) => !function.has_body,
        Some(ItemEnum::AssocConst { value, .. }) => value.is_none(),
        Some(ItemEnum::AssocType { type_, .. }) => type_.is_none(),
        _ => false,
    }
}

fn is_function(krate: &Crate, id: Id) -> bool {
    matches!(
        krate.index.get(&id).map(|item| &item.inner),
        Some(ItemEnum::Function(_))
    )
}

/// Returns `Some(true)` for the `impl` block of a trait, `Some(false)` for an inherent one, and `None` for any other
/// item.
fn is_trait_impl(krate: &Crate, id: Id) -> Option<bool> {
    match &krate.index.get(&id)?.inner {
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

/// Removes details that callers cannot observe: the private fields of a tuple struct, and whether an item is defined in
/// `std` or `serde` or in a crate that they re-export.
fn canonicalize(line: &str) -> String {
    let (item, bounds) = line.split_once(" where ").unwrap_or((line, ""));
    let (head, fields) = item.rsplit_once('(').unwrap_or((item, ""));
    let is_private = item.contains("pub struct ") && fields.chars().all(|ch| "_, )".contains(ch));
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

fn unsupported_format_message(json: &str, error: &dyn std::fmt::Display) -> String {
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
    use crate::compare::breaking_changes;

    const SOURCE: &str = "
        pub fn sell(count: u8) -> Option<u8> { Some(count) }
        #[derive(Clone)] pub struct Shop { pub name: String }
        impl Shop { pub fn open(&self) {} }
        pub struct Till<T>(T); pub struct Desk<T>(T); impl<T: Eq> Desk<T> { pub fn count(&self) {} }
        pub enum Coin { Cent }
        pub trait Pay { type Coin; fn pay(&self); fn tip(&self) {} }
    ";

    /// The public items of a crate with this source.
    fn api_of(source: &str) -> Api {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("shop.rs");
        fs::write(&file, source).unwrap();
        let mut rustdoc = Command::new(Path::new("..").join(RUSTDOC));
        rustdoc
            .arg(&file)
            .args(["--crate-type=lib", "--edition=2024", "--cap-lints=allow"])
            .args(JSON)
            .arg("-o")
            .arg(directory.path());

        let output = rustdoc.output().unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr)
        );
        api(&directory.path().join("shop.json")).unwrap()
    }

    #[test]
    fn each_way_to_break_a_program_is_named() {
        let released = api_of(SOURCE);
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
            let broken = breaking_changes(&released, &api_of(&SOURCE.replace(from, to)));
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
        assert_eq!(breaking_changes(&api_of(SOURCE), &api_of(&more)), []);
    }

    #[test]
    fn a_definition_may_move_if_its_paths_stay() {
        let module = "pub mod till { #[derive(Clone)] pub struct Till; impl Till { pub fn open(&self) {} } }";
        let released = api_of(&format!("{module} pub use till::Till;"));
        // A released list has each implementation under the path of the definition only.
        let released = released
            .into_iter()
            .filter(|line| line.contains("::till::"))
            .collect();

        let moved = format!("mod inner {{ {module} }} pub use inner::till::{{self, Till}};");
        assert_eq!(breaking_changes(&released, &api_of(&moved)), []);

        let hidden = format!("mod inner {{ {module} }} pub use inner::till::Till;");
        assert_ne!(breaking_changes(&released, &api_of(&hidden)), []);
    }

    #[test]
    fn a_type_may_be_renamed_if_its_alias_can_replace_it() {
        for (definition, parameters, is_only_a_type) in [
            ("struct Old<T> { pub price: T }", "<T>", true),
            ("struct Old(u8);", "", true),
            ("struct Old(pub u8);", "", false),
            ("struct Old;", "", false),
            ("enum Old { Cent }", "", false),
        ] {
            let source = format!(
                "#[derive(Clone)] pub {definition} pub struct OldShop;
                impl{parameters} Old{parameters} {{ pub fn pay(&self, _: Old{parameters}, _: OldShop) {{}} }}"
            );
            let renamed = source.replace("Old", "New").replace("NewShop", "OldShop");
            let type_alias = format!("pub type Old{parameters} = New{parameters};");
            let released = api_of(&source);
            let with = |alias: &str| api_of(&format!("{renamed} {alias}"));
            let breaks = |current: &Api| !breaking_changes(&released, current).is_empty();

            let reexported = with("pub use New as Old;");
            let removed = with("");
            assert!(!breaks(&reexported), "{definition}");
            assert_eq!(breaks(&with(&type_alias)), !is_only_a_type, "{definition}");
            assert!(breaks(&removed), "{definition}");
            assert_ne!(breaking_changes(&reexported, &removed), []);
        }
    }

    #[test]
    fn an_alias_and_its_type_may_swap_names_but_not_change() {
        let released = api_of("pub struct Old { pub price: u8 } pub type New = Old;");
        let swapped = "pub struct New { pub price: u8 } pub type Old = New;";
        assert_eq!(breaking_changes(&released, &api_of(swapped)), []);

        let changed = api_of(&swapped.replace("u8", "u16"));
        assert_ne!(breaking_changes(&released, &changed), []);
    }

    #[test]
    fn an_unknown_format_is_reported_with_a_fix() {
        let error = unsupported_format_message(r#"{"format_version":99}"#, &"unknown field");
        assert!(
            error.contains("format 99") && error.contains("rustup run"),
            "{error}"
        );
    }
}
