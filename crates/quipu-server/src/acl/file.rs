//! The file of users (`--aclfile`), with a line for each.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::Path;

use quipu_store::{RESERVED, Replies, Reply};

use super::{Catalog, User, Users, user};
use crate::server::Server;

/// The field of the reserved key with the hash of the file that was read or written last, at any site.
const FIELD: &[u8] = b"\0aclfile";

/// Reads the lines of a file. Returns all errors as one text.
fn parse(catalog: &'static Catalog, name: &str, text: &str) -> Result<BTreeMap<String, User>, String> {
    let (mut users, mut problems) = (BTreeMap::new(), Vec::new());
    for (number, line) in (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()) {
        let words: Vec<&str> = line.split_ascii_whitespace().collect();
        let ["user", user, rules @ ..] = &words[..] else {
            problems
                .push(format!("{name}:{number} should start with user keyword followed by the username. "));
            continue;
        };
        let mut new = User::new(catalog);
        if let Err(problem) = new.apply_all(rules) {
            problems.push(format!("{name}:{number}: {problem}. "));
        }
        if users.insert((*user).to_owned(), new).is_some() {
            problems.push(format!("WARNING: Duplicate user '{user}' found on line {number}. "));
        }
    }
    if problems.is_empty() { Ok(users) } else { Err(problems.concat()) }
}

fn read(catalog: &'static Catalog, path: &Path) -> Result<(String, BTreeMap<String, User>), String> {
    let name = path.display().to_string();
    let text = std::fs::read_to_string(path)
        .map_err(|error| format!("Error loading ACLs, opening file '{name}': {error}"))?;
    let users = parse(catalog, &name, &text)?;
    Ok((text, users))
}

impl Users {
    /// Returns a line for each user.
    pub(crate) fn text(&self) -> String {
        let lines = self.iter().map(|(name, user)| format!("user {name} {}\n", user.shown()));
        lines.collect::<Vec<_>>().concat()
    }
}

impl Server {
    /// Reads the file at the start, if it is not the one that the cluster has read or written last. A new site takes the users of
    /// its cluster.
    pub(crate) fn load_new_users(&mut self) -> Result<(), String> {
        let Some(path) = self.config.acl_file.clone() else { return Ok(()) };
        let (text, _) = read(self.acl.catalog(), &path)?;
        if self.site.is_loading() || self.site.only_reads() {
            return Ok(());
        }
        let mut replies = Replies::default();
        self.site.store.execute(&[b"HGET", RESERVED, FIELD], &mut replies);
        let is_known = matches!(replies.take().pop(), Some(Reply::Bulk(known)) if known == user::hash(text.as_bytes()).as_bytes());
        if is_known { Ok(()) } else { self.load_users(&path) }
    }

    /// Replaces all users by those of the file.
    pub(crate) fn load_users(&mut self, path: &Path) -> Result<(), String> {
        let (text, users) = read(self.acl.catalog(), path)?;
        let before = std::sync::Arc::clone(&self.acl.users);
        let removed =
            before.iter().filter(|(name, _)| !users.contains_key(*name)).map(|(name, _)| (&**name, None));
        let kept = users.iter().map(|(name, user)| (&**name, Some(user)));
        self.store_users(&removed.chain(kept).collect::<Vec<_>>())?;
        self.note_file(&text);
        Ok(())
    }

    /// Writes all users to the file.
    pub(crate) fn save_users(&mut self, path: &Path) -> std::io::Result<()> {
        let text = self.acl.users.text();
        let new = path.with_added_extension("new");
        let mut file = std::fs::File::create(&new)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        std::fs::rename(new, path)?;
        self.note_file(&text);
        Ok(())
    }

    fn note_file(&mut self, text: &str) {
        let hash = user::hash(text.as_bytes());
        if !self.site.only_reads() {
            self.site.store.execute(&[b"HSET", RESERVED, FIELD, hash.as_bytes()], &mut Replies::default());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::commands::catalog;

    #[test]
    fn a_file_is_read_whole_or_not_at_all() {
        let users = parse(catalog(), "f", "user alice on nopass ~* +@all\n\nuser default off\r\n").unwrap();
        assert_eq!(users.keys().collect::<Vec<_>>(), ["alice", "default"]);
        let problems =
            parse(catalog(), "f", "user a on\nalice on\nuser a off\nuser b +nothing").err().unwrap();
        for part in [
            "f:2 should start",
            "Duplicate user 'a' found on line 3",
            "f:4: Error in ACL SETUSER modifier '+nothing'",
        ] {
            assert!(problems.contains(part), "{problems}");
        }
    }
}
