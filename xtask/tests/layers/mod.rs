//! The rules for the layers inside a crate.
//!
//! - `layers.txt` assigns each module to a layer. A module may import only from lower layers.
//! - A type has methods only in the directory of `src/` that defines it. No two types share a name.
//!
//! Test code is exempt.

mod source;
pub(crate) mod table;
mod tests;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use source::{Import, Source};
use table::Layers;

/// The path of the table, for messages.
const TABLE_PATH: &str = "xtask/tests/layers/layers.txt";

/// The path of a module or an item, from the root of its crate.
type ItemPath = Vec<String>;

/// The files in which a name occurs, with its last line in each.
type Locations<'a> = BTreeMap<&'a str, usize>;

/// The source code of a crate, without its tests.
pub(crate) struct Crate {
    /// The files by their paths below `src/`.
    files: BTreeMap<String, Source>,
}

impl Crate {
    /// Reads the directory `src` of a crate.
    pub(crate) fn read(src: &Path) -> Self {
        let mut texts = BTreeMap::new();
        let mut pending = vec![src.to_owned()];
        while let Some(path) = pending.pop() {
            if path.is_dir() {
                pending.extend(
                    fs::read_dir(path)
                        .unwrap()
                        .map(|entry| entry.unwrap().path()),
                );
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let name = path
                    .strip_prefix(src)
                    .unwrap()
                    .to_str()
                    .unwrap()
                    .replace('\\', "/");
                texts.insert(name, fs::read_to_string(path).unwrap());
            }
        }
        Self::new(&texts)
    }

    fn new(texts: &BTreeMap<String, String>) -> Self {
        let parse = |(file, text): (&String, &String)| {
            (file.clone(), Source::parse(text, &module_of(file)))
        };
        let mut files: BTreeMap<String, Source> = texts.iter().map(parse).collect();

        let exempt: Vec<ItemPath> = files
            .values()
            .flat_map(|source| source.test_modules.clone())
            .collect();
        files.retain(|file, _| !exempt.iter().any(|test| module_of(file).starts_with(test)));
        Self { files }
    }

    /// Reports imports that `layers` forbids, modules without a layer, and entries of `layers` that match no module.
    pub(crate) fn import_violations(&self, layers: &Layers) -> Vec<String> {
        let mut violations = Vec::new();
        for entry in &layers.entries {
            if !self
                .files
                .keys()
                .any(|file| entry.contains(&module_of(file)))
            {
                violations.push(format!(
                    "lib.rs:1: there is no module `{}`: rename or remove it in {TABLE_PATH}",
                    entry.pattern
                ));
            }
        }

        for (file, source) in self.files.iter().filter(|(file, _)| *file != "lib.rs") {
            let module = module_of(file);
            if module.len() == 1 && layers.entry_of(&module).is_none() {
                violations.push(format!(
                    "{file}:1: `{}` has no layer: add it to {TABLE_PATH}, in a row above all that it imports",
                    module[0]
                ));
            }

            for import in &source.imports {
                if let Some(target) = self.resolve(import)
                    && let Some(violation) = self.import_violation(layers, &import.module, &target)
                {
                    violations.push(format!("{file}:{}: {violation}", import.line));
                }
            }
        }
        violations.dedup();
        violations
    }

    /// Returns the types that share a name, and those with methods outside their directory.
    pub(crate) fn type_violations(&self) -> Vec<String> {
        let definitions = self.locations(|source| &source.types);
        let mut violations = Vec::new();
        for (name, locations) in &definitions {
            if locations.len() > 1 {
                let message = format!("{} types are called `{name}`", locations.len());
                violations.push(format_at_locations(locations, &message));
            }
        }

        for (name, impls) in self.locations(|source| &source.impls) {
            let Some(definitions) = definitions.get(name) else {
                continue;
            };
            for (file, line) in impls {
                let is_beside_definition = definitions
                    .keys()
                    .any(|defining| module_of(defining).first() == module_of(file).first());
                if !is_beside_definition {
                    violations.push(format!(
                        "{file}:{line}: `{name}` has methods outside its directory"
                    ));
                }
            }
        }
        violations
    }

    /// Returns the locations of each name that `names` selects from a file.
    fn locations(&self, names: fn(&Source) -> &[(String, usize)]) -> BTreeMap<&str, Locations<'_>> {
        let mut locations = BTreeMap::<_, Locations<'_>>::new();
        for (file, source) in &self.files {
            for (name, line) in names(source) {
                locations
                    .entry(name.as_str())
                    .or_default()
                    .insert(file.as_str(), *line);
            }
        }
        locations
    }

    /// Returns the path of an imported item from the crate root, following re-exports in `lib.rs`. Returns `None` for
    /// items of other crates.
    fn resolve(&self, import: &Import) -> Option<ItemPath> {
        let Import { module, path, .. } = import;
        let supers = path.iter().take_while(|name| *name == "super").count();
        let target = match path[0].as_str() {
            "crate" => path[1..].to_vec(),
            "self" => [module, &path[1..]].concat(),
            "super" => [
                &module[..module.len().checked_sub(supers)?],
                &path[supers..],
            ]
            .concat(),
            _ => {
                let target = [&module[..], path].concat();
                if !self.is_module(&target[..=module.len()]) {
                    return None;
                }
                target
            }
        };
        if target.is_empty() || self.is_module(&target[..1]) {
            return Some(target);
        }

        let exports = &self.files["lib.rs"].imports;
        match exports
            .iter()
            .find(|export| export.name == target[0] && export.name != "*")
        {
            Some(export) if export.path != import.path => self.resolve(export),
            _ => Some(target),
        }
    }

    /// Describes the violation if `module` may not import the item `target`.
    fn import_violation(
        &self,
        layers: &Layers,
        module: &[String],
        target: &[String],
    ) -> Option<String> {
        let item = target.join("::");
        // `#[macro_export]` puts a macro's hidden helpers into the root, wherever they are defined.
        if item.starts_with("__") {
            return None;
        }
        if target.is_empty() || !self.is_module(&target[..1]) {
            return Some(format!(
                "`{item}` comes from lib.rs, which is above all layers"
            ));
        }

        // A module without a layer is reported once, not for each import.
        let from = layers.entry_of(module)?;
        let to = layers.entry_of(target)?;
        if from.may_import(to) {
            return None;
        }
        Some(format!(
            "`{}` may not import `{}` ({item}): the layer `{}` is not below `{}` in {TABLE_PATH}",
            from.pattern, to.pattern, to.layer, from.layer
        ))
    }

    fn is_module(&self, path: &[String]) -> bool {
        let path = path.join("/");
        self.files.contains_key(&format!("{path}.rs"))
            || self.files.contains_key(&format!("{path}/mod.rs"))
    }
}

/// Returns the module path of a file below `src/`. It is empty for `lib.rs`.
fn module_of(file: &str) -> ItemPath {
    let names = file
        .trim_end_matches(".rs")
        .split('/')
        .filter(|name| *name != "mod" && file != "lib.rs");
    names.map(str::to_owned).collect()
}

/// Formats a message for the first of several locations, and lists the others.
fn format_at_locations(locations: &Locations<'_>, message: &str) -> String {
    let locations: Vec<String> = locations
        .iter()
        .map(|(file, line)| format!("{file}:{line}"))
        .collect();
    format!(
        "{}: {message}: also {}",
        locations[0],
        locations[1..].join(", ")
    )
}
