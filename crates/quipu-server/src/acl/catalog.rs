//! The catalog of the commands that ACL rules can name.

use quipu_store::category::{self, Categories};
use quipu_store::{CommandSpec, flag};

/// All commands and subcommands, sorted by name. Permissions refer to a command by its index here.
///
/// It includes the commands of Redis 7.0 that Quipu lacks (`commands.txt`), so that existing ACL files load.
pub(crate) struct Catalog {
    entries: Vec<CatalogEntry>,
    /// The index of each implemented command, by its id.
    indexes: Vec<usize>,
}

/// A command or subcommand.
pub(super) struct CatalogEntry {
    pub(super) name: &'static str,
    categories: Categories,
    /// `None` if the command is not implemented.
    spec: Option<&'static CommandSpec>,
}

impl CatalogEntry {
    /// Parses a line such as `migrate keyspace write dangerous`.
    fn parse(line: &'static str) -> Self {
        let (name, categories) = line.split_once(' ').unwrap_or((line, ""));
        let categories = categories.split(' ').filter_map(category::find).sum();
        Self {
            name,
            categories: category::with_speed(categories),
            spec: None,
        }
    }

    pub(super) fn is_container(&self) -> bool {
        self.spec.is_some_and(|spec| spec.has(flag::CONTAINER))
    }
}

impl Catalog {
    /// Returns the catalog for the commands that a server implements. Their ids are 0, 1, 2 and so on.
    pub(crate) fn new(specs: impl Iterator<Item = &'static CommandSpec>) -> Self {
        let entry = |spec: &'static CommandSpec| CatalogEntry {
            name: spec.name,
            categories: spec.categories,
            spec: Some(spec),
        };
        let mut entries: Vec<_> = specs.map(entry).collect();
        let implemented = entries.len();

        let missing = include_str!("commands.txt").lines();
        entries.extend(missing.map(CatalogEntry::parse));
        entries.sort_by_key(|entry| entry.name);

        let mut indexes = vec![0; implemented];
        for (index, entry) in entries.iter().enumerate() {
            if let Some(spec) = entry.spec {
                indexes[spec.id] = index;
            }
        }
        Self { entries, indexes }
    }

    /// Returns the command or subcommand of a call. For an unknown or unimplemented subcommand, it returns the
    /// container. Returns `None` for an unknown or unimplemented command.
    pub(crate) fn find(&self, call: &[&[u8]]) -> Option<&'static CommandSpec> {
        let spec = self.entries[self.index_of(call.first()?)?].spec?;
        if spec.has(flag::SUBCOMMAND) {
            return None;
        }
        self.entries[self.index_of_call(spec, call)]
            .spec
            .or(Some(spec))
    }

    /// Returns the names in a category, or `None` if the category is unknown. Unimplemented commands are left out, but
    /// unimplemented subcommands are included.
    pub(crate) fn members(&self, category: &str) -> Option<Vec<&'static str>> {
        let members = self
            .indexes_in(category::find(category)?)
            .map(|index| &self.entries[index])
            .filter(|entry| entry.spec.is_some() || entry.name.contains('|'))
            .map(|entry| entry.name);
        Some(members.collect())
    }

    /// Returns the indexes of the commands in a category.
    pub(super) fn indexes_in(&self, category: Categories) -> impl Iterator<Item = usize> {
        (0..self.entries.len()).filter(move |index| self.entries[*index].categories & category != 0)
    }

    pub(super) fn entries(&self) -> &[CatalogEntry] {
        &self.entries
    }

    /// Returns the index of the command with this name. Case is ignored.
    pub(super) fn index_of(&self, name: &[u8]) -> Option<usize> {
        let name = || name.iter().map(u8::to_ascii_lowercase);
        self.entries
            .binary_search_by(|entry| entry.name.bytes().cmp(name()))
            .ok()
    }

    /// Returns the index of a call's command, or that of its subcommand if `spec` is a container.
    pub(super) fn index_of_call(&self, spec: &CommandSpec, call: &[&[u8]]) -> usize {
        if spec.has(flag::CONTAINER)
            && let Some(name) = call.get(1)
            && let Some(subcommand) = self.index_of(&[spec.name.as_bytes(), b"|", name].concat())
        {
            return subcommand;
        }
        self.indexes[spec.id]
    }

    /// Returns the indexes of a command and of its subcommands.
    pub(super) fn family(&self, index: usize) -> impl Iterator<Item = usize> {
        let container = &self.entries[index];
        let is_member = |at: &usize| {
            self.entries[*at]
                .name
                .strip_prefix(container.name)
                .is_some_and(|rest| rest.starts_with('|'))
        };

        // The entries are sorted, so subcommands follow their container.
        let end = if container.is_container() {
            self.entries.len()
        } else {
            0
        };
        std::iter::once(index).chain((index + 1..end).filter(is_member))
    }
}

#[cfg(test)]
mod tests {
    use crate::client::commands::catalog;

    #[test]
    fn no_command_is_both_implemented_and_missing() {
        for pair in catalog().entries().windows(2) {
            assert_ne!(pair[0].name, pair[1].name, "remove it from commands.txt");
        }
    }
}
