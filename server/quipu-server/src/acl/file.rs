//! The users in a site's configuration. A *source* is an ACL file, or the `user` lines.

use std::char::REPLACEMENT_CHARACTER;
use std::collections::BTreeMap;

use super::error::LineError;
use super::{Catalog, User, UserError, Users};
use crate::config::Config;

/// The users that a site is configured with.
pub(crate) struct UserSource {
    /// The name of the source in messages.
    pub(crate) name: String,
    pub(crate) users: BTreeMap<String, User>,
}

impl UserSource {
    /// Reads the users of a configuration: its ACL file if it has one, or else a version of its `user` lines.
    pub(crate) fn read(
        catalog: &'static Catalog,
        config: &Config,
        lines: &str,
    ) -> Result<Self, UserError> {
        let Some(path) = &config.acl_file else {
            return Ok(Self {
                name: "the `user` lines".to_owned(),
                users: parse(catalog, "`user` line", lines)?,
            });
        };

        let name = path.display().to_string();
        let text = quipu_text_file::read(path)
            .map_err(|error| UserError::Unreadable(path.clone(), error))?;
        Ok(Self {
            users: parse(catalog, &name, &text)?,
            name: format!("`{name}`"),
        })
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
}
