//! `rename-command`: commands that clients call by another name, or not at all.

use std::collections::BTreeMap;

use super::Catalog;
use crate::error::StartError;

/// The names of commands that differ from the usual ones.
#[derive(Debug, Default)]
pub(crate) struct Renames {
    /// The usual name for each changed one, in lower case. `None` if the name calls nothing any more.
    changed: BTreeMap<Vec<u8>, Option<&'static str>>,
}

/// The effect of `rename-command` on a name that a client sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Renaming {
    Unchanged,
    /// The name is unknown now.
    Removed,
    /// The name calls the command with this usual name.
    To(&'static str),
}

impl Renames {
    /// Applies pairs of an old and a new name in their order. An empty new name disables the command.
    ///
    /// An unknown old name only adds a message to `notes`. Redis refuses to start in that case, but its configuration
    /// files can name commands that this server lacks. Fails if a new name is already in use.
    pub(crate) fn new(
        catalog: &Catalog,
        pairs: &[(String, String)],
        notes: &mut Vec<String>,
    ) -> Result<Self, StartError> {
        let mut renames = Self::default();
        let mut unknown = Vec::new();

        for (old, new) in pairs {
            let Some(command) = renames.command(catalog, old) else {
                unknown.push(old.as_str());
                continue;
            };

            renames
                .changed
                .insert(old.to_ascii_lowercase().into(), None);
            if renames.command(catalog, new).is_some() {
                let reason = "a new name is that of another command: choose one that is not in use";
                return Err(StartError::Setting("rename-command".to_owned(), reason));
            }
            if !new.is_empty() {
                renames
                    .changed
                    .insert(new.to_ascii_lowercase().into(), Some(command));
            }
        }

        if !unknown.is_empty() {
            notes.push(format!(
                "`rename-command` names commands that this server lacks: {}",
                unknown.join(", ")
            ));
        }
        Ok(renames)
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.changed.is_empty()
    }

    /// Returns the meaning of a name that a client has sent. Case is ignored.
    pub(crate) fn lookup(&self, name: &[u8]) -> Renaming {
        match self
            .changed
            .iter()
            .find(|(changed, _)| changed.eq_ignore_ascii_case(name))
        {
            None => Renaming::Unchanged,
            Some((_, None)) => Renaming::Removed,
            Some((_, Some(usual))) => Renaming::To(usual),
        }
    }

    /// Returns true if a name no longer calls the command that usually has it.
    pub(crate) fn hides(&self, name: &[u8]) -> bool {
        match self.lookup(name) {
            Renaming::Unchanged => false,
            Renaming::Removed => true,
            Renaming::To(usual) => !usual.as_bytes().eq_ignore_ascii_case(name),
        }
    }

    /// Returns the usual name of the command that a name calls.
    fn command(&self, catalog: &Catalog, name: &str) -> Option<&'static str> {
        match self.lookup(name.as_bytes()) {
            Renaming::Unchanged => catalog.find(&[name.as_bytes()]).map(|command| command.name),
            Renaming::Removed => None,
            Renaming::To(usual) => Some(usual),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::commands::catalog;

    #[test]
    fn each_rename_applies_to_the_result_of_the_previous_ones() {
        let pairs = [
            ("GET", "tmp"),
            ("set", "get"),
            ("TMP", "Set"),
            ("Config", ""),
            ("config", "c"),
            ("no", ""),
        ];
        let pairs = pairs.map(|(old, new)| (old.to_owned(), new.to_owned()));
        let mut notes = Vec::new();
        let renames = Renames::new(catalog(), &pairs, &mut notes).unwrap();

        assert!(notes.concat().ends_with("lacks: config, no"));
        assert_eq!(
            ["get", "SET", "tmp", "CONFIG", "del"].map(|name| renames.lookup(name.as_bytes())),
            [
                Renaming::To("set"),
                Renaming::To("get"),
                Renaming::Removed,
                Renaming::Removed,
                Renaming::Unchanged
            ]
        );
        assert!(
            Renames::new(
                catalog(),
                &[("get".to_owned(), "DEL".to_owned())],
                &mut notes
            )
            .is_err()
        );
    }
}
