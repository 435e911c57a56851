//! The commands that the rules of users can name.

use quipu_store::category::{self, Categories};
use quipu_store::{CommandSpec, flag};

/// All commands and subcommands, sorted by name. A command's *place* is its index here.
///
/// It includes the commands of Redis 7.0 that Quipu lacks (`commands.txt`), so that existing ACL files load.
pub(crate) struct Catalog {
    entries: Vec<CatalogEntry>,
    /// The place of each implemented command, by its id.
    places: Vec<usize>,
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
        let mut places = vec![0; entries.len()];
        entries.extend(
            include_str!("commands.txt")
                .lines()
                .map(CatalogEntry::parse),
        );
        entries.sort_by_key(|entry| entry.name);
        for (place, entry) in entries.iter().enumerate() {
            entry.spec.inspect(|spec| places[spec.id] = place);
        }
        Self { entries, places }
    }

    /// Returns the command or subcommand of a call. For an unknown subcommand, it returns the container.
    pub(crate) fn find(&self, call: &[&[u8]]) -> Option<&'static CommandSpec> {
        let spec = self.entries[self.place(call.first()?)?]
            .spec
            .filter(|spec| !spec.has(flag::SUBCOMMAND))?;
        self.entries[self.place_of(spec, call)].spec.or(Some(spec))
    }

    /// Returns the names in a category, without those of missing commands. Missing subcommands are included.
    pub(crate) fn members(&self, category: &str) -> Option<Vec<&'static str>> {
        let members = self
            .places_in(category::find(category)?)
            .map(|place| &self.entries[place]);
        Some(
            members
                .filter(|entry| entry.spec.is_some() || entry.name.contains('|'))
                .map(|entry| entry.name)
                .collect(),
        )
    }

    pub(super) fn places_in(&self, category: Categories) -> impl Iterator<Item = usize> {
        (0..self.entries.len()).filter(move |place| self.entries[*place].categories & category != 0)
    }

    pub(super) fn entries(&self) -> &[CatalogEntry] {
        &self.entries
    }

    /// Returns the place of the command with this name. Case is ignored.
    pub(super) fn place(&self, name: &[u8]) -> Option<usize> {
        let name = || name.iter().map(u8::to_ascii_lowercase);
        self.entries
            .binary_search_by(|entry| entry.name.bytes().cmp(name()))
            .ok()
    }

    /// Returns the place of a call's command, or that of its subcommand if `spec` is a container.
    pub(super) fn place_of(&self, spec: &CommandSpec, call: &[&[u8]]) -> usize {
        let name = call.get(1).filter(|_| spec.has(flag::CONTAINER));
        let subcommand =
            name.and_then(|name| self.place(&[spec.name.as_bytes(), b"|", name].concat()));
        subcommand.unwrap_or(self.places[spec.id])
    }

    /// Returns the places of a command and of its subcommands.
    pub(super) fn family(&self, place: usize) -> impl Iterator<Item = usize> {
        let container = &self.entries[place];
        let is_member = |at: &usize| {
            self.entries[*at]
                .name
                .strip_prefix(container.name)
                .is_some_and(|rest| rest.starts_with('|'))
        };
        let end = if container.is_container() {
            self.entries.len()
        } else {
            0
        };
        std::iter::once(place).chain((place + 1..end).filter(is_member))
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
