//! The file of users (`--aclfile`), with a line for each.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use quipu_store::Store;

use super::{Catalog, User, Users, user};

/// The field of the reserved key with the hash of the file that was read or written last, at any site.
const FIELD: &[u8] = b"\0aclfile";

/// Reads the lines of a file. Returns all errors as one text.
pub(crate) fn parse(
    catalog: &'static Catalog,
    name: &str,
    text: &str,
) -> Result<BTreeMap<String, User>, String> {
    let mut users = BTreeMap::new();
    let mut errors = Vec::new();
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        let ["user", user, rules @ ..] = &words[..] else {
            errors.push(format!("{name}:{number} should start with user keyword followed by the username. "));
            continue;
        };
        let mut new = User::new(catalog);
        if let Err(error) = new.apply_all(rules) {
            errors.push(format!("{name}:{number}: {error}. "));
        }
        if users.insert((*user).to_owned(), new).is_some() {
            errors.push(format!("WARNING: Duplicate user '{user}' found on line {number}. "));
        }
    }
    if errors.is_empty() { Ok(users) } else { Err(errors.concat()) }
}

pub(crate) fn read(
    catalog: &'static Catalog,
    path: &Path,
) -> Result<(String, BTreeMap<String, User>), String> {
    let name = path.display().to_string();
    let text = std::fs::read_to_string(path)
        .map_err(|error| format!("Error loading ACLs, opening file '{name}': {error}"))?;
    let users = parse(catalog, &name, &text)?;
    Ok((text, users))
}

impl Users {
    /// Returns a line for each user.
    pub(crate) fn text(&self) -> String {
        let lines = self.iter().map(|(name, user)| format!("user {name} {}\n", user.to_rules()));
        lines.collect::<Vec<_>>().concat()
    }
}

/// Replaces a file, so that a crash leaves the old or the new one.
pub(crate) fn write(path: &Path, text: &str) -> std::io::Result<()> {
    let new = path.with_added_extension("new");
    let mut file = std::fs::File::create(&new)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    std::fs::rename(new, path)
}

/// Returns true if the cluster has read or written a file with this text last.
pub(crate) fn is_known(store: &Store, text: &str) -> bool {
    store.reserved_field(FIELD).is_some_and(|known| *known == *user::hash(text.as_bytes()).as_bytes())
}

pub(crate) fn note_known(store: &mut Store, text: &str) {
    store.write_reserved(FIELD, user::hash(text.as_bytes()).as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::commands::catalog;

    #[test]
    fn a_file_is_read_whole_or_not_at_all() {
        let users = parse(catalog(), "f", "user alice on nopass ~* +@all\n\nuser default off\r\n").unwrap();
        assert_eq!(users.keys().collect::<Vec<_>>(), ["alice", "default"]);
        let errors = parse(catalog(), "f", "user a on\nalice on\nuser a off\nuser b +nothing").err().unwrap();
        for part in [
            "f:2 should start",
            "Duplicate user 'a' found on line 3",
            "f:4: Error in ACL SETUSER modifier '+nothing'",
        ] {
            assert!(errors.contains(part), "{errors}");
        }
    }
}
