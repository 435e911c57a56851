//! The rules for the layers inside a crate.
//!
//! - Each directory of `src/` is a layer, and so is each file beside `lib.rs`. A line such as ``//! Imports: `a`, `b`.`` in
//!   its first file names the layers that it may import. A file without the line imports none. The lines form no cycle.
//! - A module inside a layer may have a line, too. That one must also name the sibling modules that it imports.
//! - A line ``//! Commands import: ...`` puts the modules `commands` and `writes` of each subdirectory into a higher layer.
//! - A type has methods only in its own directory, and in at most five files. No two types share a name.
//!
//! Test code is exempt.

mod source;
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use source::{Import, Source};

/// Maximum number of files with inherent `impl` blocks of one type.
const MAX_IMPL_FILES: usize = 5;

/// The path of a module or an item, from the root of its crate.
type ItemPath = Vec<String>;

/// The source code of a crate, without its tests.
pub(crate) struct Crate {
    /// The files by their paths below `src/`.
    files: BTreeMap<String, Source>,
    /// The names in each `Imports:` line, by module. A `Commands import:` line belongs to the module `LAYER commands`.
    rules: BTreeMap<ItemPath, BTreeSet<String>>,
    /// The `mod.rs` files of layers that lack the line.
    undeclared: Vec<String>,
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
        let mut rules = BTreeMap::new();
        let mut undeclared = Vec::new();
        for file in files.keys().filter(|file| *file != "lib.rs") {
            let module = module_of(file);
            if let Some(names) = rule(&texts[file], "//! Commands import: ") {
                rules.insert(
                    vec![format!("{} commands", module[0])],
                    &names | &[module[0].clone()].into(),
                );
            }
            let names = rule(&texts[file], "//! Imports: ");
            if module.len() == 1 && names.is_none() && file.contains('/') {
                undeclared.push(file.clone());
            }
            if module.len() == 1 || names.is_some() {
                rules.insert(module, names.unwrap_or_default());
            }
        }
        Self {
            files,
            rules,
            undeclared,
        }
    }

    /// Lets every layer import the files beside `lib.rs`.
    pub(crate) fn with_shared_files(mut self) -> Self {
        let shared: Vec<&str> = self
            .files
            .keys()
            .filter_map(|file| file.strip_suffix(".rs"))
            .collect();
        for (_, names) in self
            .rules
            .iter_mut()
            .filter(|(module, _)| !shared.contains(&&*module[0]))
        {
            names.extend(shared.iter().map(|name| (*name).to_owned()));
        }
        self
    }

    /// Returns the imports that no line allows, and the mistakes in the lines.
    pub(crate) fn import_violations(&self) -> Vec<String> {
        let missing = |file| format!("{file}:1: the layer has no line `//! Imports: ...`");
        let mut violations: Vec<String> = self.undeclared.iter().map(missing).collect();
        for layer in self
            .rules
            .keys()
            .filter(|module| module.len() == 1)
            .map(|module| &module[0])
        {
            if self.layers_below(layer).contains(layer) {
                let file = self
                    .files
                    .keys()
                    .find(|file| module_of(file) == [layer.clone()])
                    .unwrap();
                violations.push(format!(
                    "{file}:1: the `Imports:` lines form a cycle through `{layer}`"
                ));
            }
        }
        for (file, source) in self.files.iter().filter(|(file, _)| *file != "lib.rs") {
            for import in &source.imports {
                let problem = self
                    .resolve(import)
                    .and_then(|target| self.check(&import.module, &target));
                violations
                    .extend(problem.map(|problem| format!("{file}:{}: {problem}", import.line)));
            }
        }
        violations.dedup();
        violations
    }

    /// Returns the types that share a name, and those whose methods are scattered.
    pub(crate) fn type_violations(&self) -> Vec<String> {
        let definitions = self.places(|source| &source.types);
        let mut violations = Vec::new();
        for (name, places) in definitions.iter().filter(|(_, places)| places.len() > 1) {
            violations.push(report(
                places,
                &format!("{} types are called `{name}`", places.len()),
            ));
        }
        for (name, places) in self.places(|source| &source.impls) {
            if places.len() > MAX_IMPL_FILES {
                let problem = format!(
                    "`{name}` has methods in {} files, at most {MAX_IMPL_FILES}",
                    places.len()
                );
                violations.push(report(&places, &problem));
            }
            let Some(definitions) = definitions.get(name) else {
                continue;
            };
            for (file, line) in places {
                if definitions
                    .keys()
                    .all(|home| module_of(home).first() != module_of(file).first())
                {
                    violations.push(format!(
                        "{file}:{line}: `{name}` has methods outside its layer"
                    ));
                }
            }
        }
        violations
    }

    /// Returns the files in which each name occurs, with its last line in each.
    fn places(
        &self,
        names: fn(&Source) -> &[(String, usize)],
    ) -> BTreeMap<&str, BTreeMap<&str, usize>> {
        let mut places = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (file, source) in &self.files {
            for (name, line) in names(source) {
                places
                    .entry(name.as_str())
                    .or_default()
                    .insert(file.as_str(), *line);
            }
        }
        places
    }

    /// Returns the path of an imported item from the root, also through a re-export there. Returns `None` for other crates.
    fn resolve(&self, import: &Import) -> Option<ItemPath> {
        let Import { module, path, .. } = import;
        let ups = path.iter().take_while(|name| *name == "super").count();
        let target = match path[0].as_str() {
            "crate" => path[1..].to_vec(),
            "self" => [module, &path[1..]].concat(),
            "super" => [&module[..module.len().checked_sub(ups)?], &path[ups..]].concat(),
            _ => Some([&module[..], path].concat())
                .filter(|target| self.is_module(&target[..=module.len()]))?,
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

    /// Returns the problem if a module may not import an item.
    fn check(&self, module: &[String], target: &[String]) -> Option<String> {
        let item = target.join("::");
        if target.is_empty() || !self.is_module(&target[..1]) {
            return Some(format!(
                "`{item}` comes from lib.rs, which is above all layers"
            ));
        }
        let from = self.layer_of(module);
        let to = self.layer_of(target);
        let allowed = &self.rules[std::slice::from_ref(&from)];
        let is_above_commands =
            allowed.contains(&target[0]) && !self.layers_below(&to).contains(&from);
        if from != to && !allowed.contains(&to) && !is_above_commands {
            return Some(format!("`{from}` may not import `{to}` ({item})"));
        }
        // The name at which the paths part is that of a layer or of a sibling. Items of a parent have no such name.
        let shared = module
            .iter()
            .zip(target)
            .take_while(|(one, other)| one == other)
            .count();
        let name = target
            .get(..=shared)
            .filter(|path| self.is_module(path) && from == module[0])?
            .last()?;
        let mut parents = (shared.max(1)..module.len()).map(|last| &module[..=last]);
        let parent = parents.find(|parent| {
            self.rules
                .get(*parent)
                .is_some_and(|names| !names.contains(name))
        })?;
        Some(format!(
            "`{}` may not import `{name}` ({item})",
            parent.join("::")
        ))
    }

    fn layer_of(&self, path: &[String]) -> String {
        let commands = format!("{} commands", path[0]);
        let is_command = path
            .get(2)
            .is_some_and(|name| name == "commands" || name == "writes");
        if is_command && self.rules.contains_key(std::slice::from_ref(&commands)) {
            commands
        } else {
            path[0].clone()
        }
    }

    /// Returns the layers that a layer may import, directly or through others.
    fn layers_below(&self, layer: &str) -> BTreeSet<String> {
        let mut below = BTreeSet::new();
        let mut pending = vec![layer.to_owned()];
        while let Some(layer) = pending.pop() {
            let names = self.rules.get(&vec![layer.clone()]).into_iter().flatten();
            pending.extend(
                names
                    .filter(|name| **name != layer && below.insert((*name).clone()))
                    .cloned(),
            );
        }
        below
    }

    fn is_module(&self, path: &[String]) -> bool {
        let path = path.join("/");
        self.files.contains_key(&format!("{path}.rs"))
            || self.files.contains_key(&format!("{path}/mod.rs"))
    }
}

fn module_of(file: &str) -> ItemPath {
    let names = file
        .trim_end_matches(".rs")
        .split('/')
        .filter(|name| *name != "mod" && file != "lib.rs");
    names.map(str::to_owned).collect()
}

/// Returns the names in backticks in the sentence that begins with `prefix`. It ends at a full stop or a semicolon.
fn rule(text: &str, prefix: &str) -> Option<BTreeSet<String>> {
    let (_, rest) = text.split_once(prefix)?;
    let parts: Vec<&str> = rest.split('`').collect();
    let pairs = parts
        .as_chunks()
        .0
        .iter()
        .take_while(|[before, _]| !before.contains(['.', ';']));
    Some(
        pairs
            .map(|[_, name]| {
                name.trim_end_matches(".rs")
                    .trim_end_matches('/')
                    .to_owned()
            })
            .collect(),
    )
}

/// Describes a problem at the first of several places, and lists the others.
fn report(places: &BTreeMap<&str, usize>, problem: &str) -> String {
    let places: Vec<String> = places
        .iter()
        .map(|(file, line)| format!("{file}:{line}"))
        .collect();
    format!("{}: {problem}: also {}", places[0], places[1..].join(", "))
}
