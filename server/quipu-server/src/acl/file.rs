//! The users in a site's configuration: an ACL file or `user` lines. The cluster records which configuration each
//! site has applied, in metadata fields of the reserved key. A *source* here is one such file, or the `user` lines.

use std::char::REPLACEMENT_CHARACTER;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use quipu_site::Site;

use super::error::LineError;
use super::{Catalog, User, UserError, Users, user};
use crate::config::Config;

/// The metadata field with the hash of the user list that any site loaded or saved last.
const LATEST: &[u8] = b"\0aclfile";

/// The prefix of a per-site field with the kind and the hash of the user list that the site loaded or saved last.
const APPLIED: &[u8] = b"\0aclfile ";

/// The prefix of a per-site field with the hash of the `requirepass` that the site last shared with the user
/// `default`.
const PASSWORD: &[u8] = b"\0requirepass ";

/// The users that a site is configured with.
pub(crate) struct UserSource {
    pub(crate) kind: UserSourceKind,
    /// The name of the source in messages.
    pub(crate) name: String,
    /// The bytes of the file or the lines. Their hash tells whether the source has been edited.
    pub(crate) content: Vec<u8>,
    pub(crate) users: BTreeMap<String, User>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UserSourceKind {
    File,
    /// The `user` lines of the configuration, even if it has none.
    Lines,
    /// The site was started without any file, so its configuration does not define users.
    None,
}

/// The kind and the hash of the [`UserSource`] that a site has loaded or saved last.
pub(crate) struct AppliedSource {
    pub(crate) kind: UserSourceKind,
    hash: String,
}

impl UserSource {
    /// Reads the users of a configuration: its ACL file if it has one, or else its `user` lines.
    pub(crate) fn of(catalog: &'static Catalog, config: &Config) -> Result<Self, UserError> {
        if let Some(path) = &config.acl_file {
            return Self::file(catalog, path);
        }

        Self::lines(catalog, config, &config.users)
    }

    /// Parses a version of the `user` lines of a configuration.
    pub(crate) fn lines(
        catalog: &'static Catalog,
        config: &Config,
        text: &str,
    ) -> Result<Self, UserError> {
        let kind = if config.file.is_none() && text.is_empty() {
            UserSourceKind::None
        } else {
            UserSourceKind::Lines
        };
        Ok(Self {
            kind,
            name: "the `user` lines".to_owned(),
            content: text.into(),
            users: parse(catalog, "`user` line", text)?,
        })
    }

    /// Reads the users of an ACL file.
    pub(crate) fn file(catalog: &'static Catalog, path: &Path) -> Result<Self, UserError> {
        let name = path.display().to_string();
        let unreadable = |error| UserError::Unreadable(path.to_owned(), error);
        let content = fs::read(path).map_err(unreadable)?;
        let text = quipu_text_file::from_bytes(&content).map_err(unreadable)?;
        let users = parse(catalog, &name, &text)?;

        Ok(Self {
            kind: UserSourceKind::File,
            name: format!("`{name}`"),
            content,
            users,
        })
    }

    /// Describes a text that this site has just written, so that its hash can be recorded.
    pub(crate) const fn saved(kind: UserSourceKind, text: String) -> Self {
        Self {
            kind,
            name: String::new(),
            content: text.into_bytes(),
            users: BTreeMap::new(),
        }
    }

    fn hash(&self) -> String {
        user::hash(&self.content)
    }
}

impl AppliedSource {
    /// Returns true if the source still has the text that was applied.
    pub(crate) fn matches(&self, source: &UserSource) -> bool {
        self.hash == source.hash()
    }
}

/// Parses `user` lines and comments. `name` identifies their source in errors. Fails with the errors of all invalid lines.
pub(crate) fn parse(
    catalog: &'static Catalog,
    name: &str,
    text: &str,
) -> Result<BTreeMap<String, User>, UserError> {
    let mut users = BTreeMap::new();
    let mut errors = Vec::new();

    for (line, content) in (1..).zip(text.lines()) {
        if content.trim().is_empty() || content.trim_start().starts_with('#') {
            continue;
        }
        if content.contains(REPLACEMENT_CHARACTER) {
            errors.push(LineError::Encoding {
                file: name.to_owned(),
                line,
            });
            continue;
        }

        let args: Vec<&str> = content.split_ascii_whitespace().collect();
        let (user, rules) = match &args[..] {
            [keyword, user, rules @ ..] if keyword.eq_ignore_ascii_case("user") => (user, rules),
            _ => {
                errors.push(LineError::NoUser {
                    file: name.to_owned(),
                    line,
                });
                continue;
            }
        };

        let mut new = User::new(catalog);
        if rules.contains(&"#") {
            errors.push(LineError::Comment {
                file: name.to_owned(),
                line,
            });
        } else if let Err(error) = new.apply_all(rules) {
            errors.push(LineError::Rules {
                file: name.to_owned(),
                line,
                error: error.without_password(),
            });
        }
        if users.insert((*user).to_owned(), new).is_some() {
            errors.push(LineError::DuplicateUser {
                user: (*user).to_owned(),
                line,
            });
        }
    }

    if errors.is_empty() {
        Ok(users)
    } else {
        Err(UserError::Invalid(errors))
    }
}

/// Formats users as an ACL file, with one line each.
pub(crate) fn text<'a>(users: impl Iterator<Item = (&'a String, &'a User)>) -> String {
    users
        .map(|(name, user)| format!("user {name} {}\n", user.to_rules()))
        .collect::<Vec<_>>()
        .concat()
}

impl Users {
    /// Formats the users as an ACL file, with one line each.
    pub(crate) fn text(&self) -> String {
        text(self.iter())
    }
}

/// Returns true if the cluster has users, or has had some from a file.
pub(crate) fn has_users(site: &Site) -> bool {
    site.metadata(LATEST).is_some() || !site.metadata_with_prefix(super::USER_PREFIX).is_empty()
}

/// Returns true if this source has the text that any site has loaded or saved last.
pub(crate) fn is_latest(site: &Site, source: &UserSource) -> bool {
    site.metadata(LATEST)
        .is_some_and(|known| *known == *source.hash().as_bytes())
}

/// Records, for all sites, that this source was loaded or saved last.
pub(crate) fn record_latest(site: &mut Site, source: &UserSource) {
    write_field(site, LATEST, &source.hash());
}

/// Returns the source that a site has last applied, if one is recorded.
pub(crate) fn applied_at(site: &Site) -> Option<AppliedSource> {
    let value = read_field(site, &own_field(site, APPLIED))?;
    let (kind, hash) = value.split_once(' ')?;
    let kind = if kind == "lines" {
        UserSourceKind::Lines
    } else {
        UserSourceKind::File
    };
    Some(AppliedSource {
        kind,
        hash: hash.to_owned(),
    })
}

/// Records the source of a site. Writes nothing for `UserSourceKind::None`, or for empty `user` lines unless a source
/// is recorded already.
pub(crate) fn record_applied(site: &mut Site, source: &UserSource) {
    let kind = match source.kind {
        UserSourceKind::File => "file",
        UserSourceKind::Lines if !source.content.is_empty() || applied_at(site).is_some() => {
            "lines"
        }
        UserSourceKind::Lines | UserSourceKind::None => return,
    };

    let field = own_field(site, APPLIED);
    write_field(site, &field, &format!("{kind} {}", source.hash()));
}

/// Returns the hash of a site's `requirepass`, as recorded when `default` last had that password.
pub(crate) fn password_at(site: &Site) -> Option<String> {
    read_field(site, &own_field(site, PASSWORD))
}

/// Records the hash of this site's `requirepass`, for [`password_at`].
pub(crate) fn record_password(site: &mut Site, password: &str) {
    let field = own_field(site, PASSWORD);
    write_field(site, &field, &user::hash(password.as_bytes()));
}

/// Returns the metadata field that consists of a prefix and the site's name.
fn own_field(site: &Site, prefix: &[u8]) -> Vec<u8> {
    [prefix, site.name().as_str().as_bytes()].concat()
}

fn read_field(site: &Site, field: &[u8]) -> Option<String> {
    String::from_utf8(site.metadata(field)?.into_owned()).ok()
}

/// Writes a metadata field. An unchanged value is not written, so it is not replicated again.
fn write_field(site: &mut Site, field: &[u8], value: &str) {
    if read_field(site, field).as_deref() != Some(value) {
        site.set_metadata(field, value.as_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::commands::catalog;

    #[test]
    fn a_file_is_read_whole_or_not_at_all() {
        let users = parse(
            catalog(),
            "f",
            "user alice on nopass ~* +@all\n\nuser default off\r\n",
        )
        .unwrap();
        assert_eq!(users.keys().collect::<Vec<_>>(), ["alice", "default"]);

        let errors = parse(
            catalog(),
            "f",
            "user a on\nalice on\nuser a off\nuser b +nothing",
        )
        .err()
        .unwrap()
        .to_string();
        for part in [
            "f:2 should start",
            "Duplicate user 'a' found on line 3",
            "f:4: Error in ACL SETUSER modifier '+nothing'",
        ] {
            assert!(errors.contains(part), "{errors}");
        }
    }

    #[test]
    fn an_error_names_the_line_and_no_password() {
        for rule in [">hunter2\u{fffd}", "<hunter2", "#hunter2", "hunter2"] {
            let text = format!("# Gr\u{fffd}e\nUSER ann on {rule}");
            let error = parse(catalog(), "f", &text).err().unwrap().to_string();
            assert!(
                error.starts_with("f:2: ") && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn a_comment_after_a_user_is_refused_with_the_cure() {
        let parsed = parse(catalog(), "users.acl", "\nuser ann on >sesame # note");
        let error = parsed.err().unwrap().to_string();
        assert!(
            error.contains("users.acl:2: `#` begins the hash"),
            "{error}"
        );
    }

    /// Data directories store this hash. Another one would let an unchanged file replace the cluster's users.
    #[test]
    fn the_hash_of_a_file_is_that_of_its_bytes() {
        let dir = quipu_testkit::temp_dir();
        let path = dir.path().join("users.acl");
        let content = "\u{feff}user ann on\r\n";
        fs::write(&path, content).unwrap();

        let source = UserSource::file(catalog(), &path).unwrap();
        assert_eq!(source.hash(), user::hash(content.as_bytes()));
    }
}
