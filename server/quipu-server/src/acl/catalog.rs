//! The catalog of the commands that ACL rules can name.

use quipu_store::category::{self, Categories};
use quipu_store::{CommandSpec, flag};

/// The *queries*: read-only forms of commands that can also write. Rules name them like subcommands. Each has the first
/// argument that selects it, or `None` for the call without arguments.
const QUERIES: [(&str, Option<&str>); 5] = [
    ("quipu.consistency|list", None),
    ("quipu.home|list", None),
    ("quipu.races|list", None),
    ("quipu.stock|show", Some("show")),
    ("quipu.window|count", Some("count")),
];

/// All commands and subcommands, sorted by name. Permissions refer to a command by its index here.
///
/// It includes commands that Quipu lacks (`commands.txt`), so that the ACL files and the stored rules that name them
/// load. Those of Redis and Valkey that are newer than Redis 7.0 have no category there, so stored rules name them only if
/// the operator did.
pub(crate) struct Catalog {
    entries: Vec<CatalogEntry>,
    /// The index of each implemented command, by its id.
    indexes: Vec<usize>,
}

/// A command or subcommand.
pub(super) struct CatalogEntry {
    pub(super) name: &'static str,
    categories: Categories,
    /// `None` for a query, and if the command is not implemented.
    spec: Option<&'static CommandSpec>,
    /// True for one of the [`QUERIES`].
    pub(super) is_query: bool,
}

impl CatalogEntry {
    /// Parses a line such as `migrate keyspace write dangerous`.
    fn parse(line: &'static str) -> Self {
        let (name, categories) = line.split_once(' ').unwrap_or((line, ""));
        let categories = categories.split(' ').filter_map(category::find).sum();
        Self {
            name,
            categories: if categories == 0 {
                0
            } else {
                category::with_speed(categories)
            },
            spec: None,
            is_query: false,
        }
    }

    /// Returns the query of this command, if it has one. It has the command's categories, with `read` for `write`.
    fn query(&self) -> Option<Self> {
        const WRITE: Categories = category::named(&["write"]);
        const READ: Categories = category::named(&["read"]);

        let (name, _) = query_of(self.name)?;
        let read = if self.categories & WRITE == 0 {
            0
        } else {
            READ
        };
        Some(Self {
            name,
            categories: (self.categories & !WRITE) | read,
            spec: None,
            is_query: true,
        })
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
            is_query: false,
        };
        let mut entries: Vec<_> = specs.map(entry).collect();
        let implemented = entries.len();

        let queries: Vec<_> = entries.iter().filter_map(CatalogEntry::query).collect();
        entries.extend(queries);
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

    /// Returns the index of a call's command, or that of its subcommand or query.
    pub(super) fn index_of_call(&self, spec: &CommandSpec, call: &[&[u8]]) -> usize {
        if spec.has(flag::CONTAINER)
            && let Some(name) = call.get(1)
            && let Some(subcommand) = self.index_of(&[spec.name.as_bytes(), b"|", name].concat())
        {
            return subcommand;
        }
        if let Some((name, selecting)) = query_of(spec.name)
            && match (call.get(1), selecting) {
                (Some(first), Some(selecting)) => first.eq_ignore_ascii_case(selecting.as_bytes()),
                (first, selecting) => first.is_none() && selecting.is_none(),
            }
            && let Some(query) = self.index_of(name.as_bytes())
        {
            return query;
        }
        self.indexes[spec.id]
    }

    /// Returns the indexes of a command, its subcommands and its query.
    pub(super) fn family(&self, index: usize) -> impl Iterator<Item = usize> {
        let command = self.entries[index].name;

        // The entries are sorted, so the names that begin with the command's follow it.
        let members = (index + 1..self.entries.len())
            .take_while(move |at| self.entries[*at].name.starts_with(command))
            .filter(move |at| belongs_to(self.entries[*at].name, command));
        std::iter::once(index).chain(members)
    }
}

/// Returns the entry of [`QUERIES`] for a command.
fn query_of(command: &str) -> Option<(&'static str, Option<&'static str>)> {
    QUERIES
        .into_iter()
        .find(|(name, _)| belongs_to(name, command))
}

/// Returns true if a name has the form `command|...`.
fn belongs_to(name: &str, command: &str) -> bool {
    name.strip_prefix(command)
        .is_some_and(|rest| rest.starts_with('|'))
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
