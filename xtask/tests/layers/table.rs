//! Parses `layers.txt`, the table of layers. The comment at the top of that file describes its syntax.

use std::collections::BTreeMap;

/// A module's entry in the table.
pub(super) struct Entry {
    /// The module's path as the table has it, such as `draft/state`.
    pub(super) pattern: String,
    /// The name of the layer.
    pub(super) layer: String,
    /// The index of the layer, from the bottom.
    level: usize,
    /// Equal for the modules in one pair of braces, and otherwise unique.
    group: usize,
}

impl Entry {
    /// Returns true if `path` is the entry's module or lies inside it.
    pub(super) fn contains(&self, path: &[String]) -> bool {
        let mut names = path.iter();
        self.pattern
            .split('/')
            .all(|part| names.next().is_some_and(|name| part == name))
    }

    /// Returns true if `other` is in a lower layer, or in the same group.
    pub(super) fn may_import(&self, other: &Self) -> bool {
        other.level < self.level || other.group == self.group
    }
}

/// The layers of one crate.
#[derive(Default)]
pub(crate) struct Layers {
    pub(super) entries: Vec<Entry>,
}

impl Layers {
    /// Returns the most specific entry that contains `path`.
    pub(super) fn entry_of(&self, path: &[String]) -> Option<&Entry> {
        self.entries
            .iter()
            .filter(|entry| entry.contains(path))
            .max_by_key(|entry| entry.pattern.split('/').count())
    }

    /// Parses a row `layer: modules`, and adds it as the new top layer.
    fn push_row(&mut self, row: &str) {
        let Some((layer, modules)) = row.split_once(':') else {
            panic!("`{row}` is not of the form `layer: modules`");
        };
        let level = self.entries.last().map_or(0, |entry| entry.level + 1);

        let mut open_group = None;
        for word in modules.split_whitespace() {
            let index = self.entries.len();
            if word.starts_with('{') {
                open_group = Some(index);
            }

            let pattern = word.trim_matches(['{', '}']);
            assert!(
                self.entries.iter().all(|entry| entry.pattern != pattern),
                "`{pattern}` is listed twice"
            );
            self.entries.push(Entry {
                pattern: pattern.to_owned(),
                layer: layer.to_owned(),
                level,
                group: open_group.unwrap_or(index),
            });

            if word.ends_with('}') {
                open_group = None;
            }
        }
        assert!(open_group.is_none(), "the layer `{layer}` lacks a `}}`");
    }
}

/// Returns the layers of each crate in the table. Panics if the table is malformed.
pub(crate) fn parse(table: &str) -> BTreeMap<String, Layers> {
    // An indented line continues the previous row.
    let table = table.replace("\n ", " ");
    let lines = table
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'));

    let mut crates = BTreeMap::<String, Layers>::new();
    let mut package = None;
    for line in lines {
        if line.starts_with('[') {
            package = Some(line.trim_matches(['[', ']']));
            continue;
        }
        let package = package.expect("the table begins with a crate's name in brackets");
        crates.entry(package.to_owned()).or_default().push_row(line);
    }
    crates
}
