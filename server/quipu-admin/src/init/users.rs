//! The changes of the users' files: new users, and passwords that replace others.
//!
//! `NAME.password` has the current password of a user. A new one is added next to the earlier ones, so clients can
//! switch at any time. A later run retires those.

use std::collections::BTreeSet;
use std::str::FromStr;

use quipu_server::check_users;

use super::credentials::{password_hash, random_hex};
use super::directory::Directory;
use super::site::Site;
use super::{InitError, InitRequest};

const SUFFIX: &str = ".password";

/// The user whose permissions a new one gets.
const MODEL: &str = "app";

/// The owner of a password file who is no user of the sites.
const NATS: &str = "nats";

/// A user as the command line names it: `NAME[=RULES]`.
#[derive(Clone, Debug)]
pub struct UserSpec {
    name: String,
    rules: Option<String>,
}

impl FromStr for UserSpec {
    type Err = InitError;

    fn from_str(text: &str) -> Result<Self, InitError> {
        let (name, rules) = match text.split_once('=') {
            Some((name, rules)) => (name, Some(rules)),
            None => (text, None),
        };
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let is_valid = name.starts_with(|first: char| first.is_ascii_alphanumeric())
            && name.len() <= 63
            && name.bytes().all(is_allowed);
        if !is_valid || ["default", NATS].contains(&name) || text.contains(char::is_control) {
            return Err(InitError::UserName);
        }

        if let Some(rules) = rules {
            if rules.trim().is_empty() || rules.split_whitespace().any(is_about_login) {
                return Err(InitError::LoginInRules);
            }
            let checked = check_users("--user", &format!("user {name} {rules}"));
            checked.map_err(|error| InitError::Rules(error.to_string()))?;
        }
        Ok(Self {
            name: name.to_owned(),
            rules: rules.map(str::to_owned),
        })
    }
}

/// The `users.acl` of one site.
struct UsersFile {
    name: String,
    lines: Vec<String>,
}

impl UsersFile {
    fn position(&self, user: &str) -> Option<usize> {
        let is_own = |line: &String| {
            let mut words = line.split_whitespace();
            words
                .next()
                .is_some_and(|word| word.eq_ignore_ascii_case("user"))
                && words.next() == Some(user)
        };
        self.lines.iter().position(is_own)
    }

    /// Returns the users whose passwords cannot be read from the file. `default` never gets a password file.
    fn users_with_hashes(&self) -> impl Iterator<Item = String> {
        self.lines.iter().filter_map(|line| {
            let mut words = line.split_whitespace();
            let is_user = words.next()?.eq_ignore_ascii_case("user");
            let name = words.next().filter(|name| is_user && *name != "default")?;
            words
                .any(|rule| rule.starts_with('#'))
                .then(|| name.to_owned())
        })
    }

    fn rules(&self, user: &str) -> Option<Vec<String>> {
        let words = self.lines[self.position(user)?].split_whitespace();
        Some(words.skip(2).map(str::to_owned).collect())
    }

    /// Replaces or adds the line of a user, unless it has these rules.
    fn set_rules(&mut self, user: &str, rules: &[String]) {
        let line = format!("user {user} {}\n", rules.join(" "));
        match self.position(user) {
            Some(_) if self.rules(user).as_deref() == Some(rules) => {}
            Some(index) => self.lines[index] = line,
            None => {
                if let Some(last) = self.lines.last_mut().filter(|it| !it.ends_with('\n')) {
                    last.push('\n');
                }
                self.lines.push(line);
            }
        }
    }
}

/// Adds the requested users, gives each user the password of its file, and retires earlier ones on request.
pub(super) fn update(
    files: &mut Directory,
    sites: &[Site],
    request: &InitRequest<'_>,
) -> Result<(), InitError> {
    let mut copies = Vec::new();
    for site in sites.iter().filter(|site| site.uses("users.acl")) {
        let name = site.file("users.acl");
        if let Some(text) = files.read(&name)? {
            let lines = text.split_inclusive('\n').map(str::to_owned).collect();
            copies.push(UsersFile { name, lines });
        }
    }
    if copies.is_empty() {
        let is_idle = request.users.is_empty() && request.retired_passwords.is_empty();
        return is_idle.then_some(()).ok_or(InitError::NoUsersFile);
    }

    for spec in request.users {
        files.create(&format!("{}{SUFFIX}", spec.name), random_hex)?;
        for copy in &mut copies {
            provide_user(copy, spec)?;
        }
    }

    let specified = request.users.iter().map(|spec| &spec.name);
    let named: BTreeSet<_> = specified.chain(request.retired_passwords).collect();
    let mut users = files.stems(SUFFIX)?;
    users.extend(copies.iter().flat_map(UsersFile::users_with_hashes));
    users.remove(NATS);
    users.extend(named.iter().copied().cloned());
    for user in &users {
        let is_named = named.contains(user);
        let retires = request.retired_passwords.contains(user);
        match follow_password(files, &mut copies, user, is_named, retires) {
            // A forgotten file must not stop a renewal of certificates.
            Err(error) if !is_named => files.note(error.to_string()),
            result => result?,
        }
    }

    for copy in copies {
        files.write(&copy.name, &copy.lines.concat())?;
    }
    Ok(())
}

/// Gives a file the line of a user, with the requested permissions.
fn provide_user(file: &mut UsersFile, spec: &UserSpec) -> Result<(), InitError> {
    let old = file.rules(&spec.name);
    let mut permissions: Vec<_> = match &spec.rules {
        Some(rules) => rules.split_whitespace().map(str::to_owned).collect(),
        None if old.is_some() => return Ok(()),
        None => file
            .rules(MODEL)
            .ok_or_else(|| InitError::NoRules(spec.name.clone()))?,
    };
    permissions.retain(|rule| !is_about_login(rule));

    let mut rules = old.unwrap_or_else(|| vec!["on".to_owned()]);
    rules.retain(|rule| is_about_login(rule));
    rules.append(&mut permissions);
    file.set_rules(&spec.name, &rules);
    Ok(())
}

/// Adds the password of a user's file to its lines. With `retires`, it also removes the others.
fn follow_password(
    files: &mut Directory,
    copies: &mut [UsersFile],
    user: &str,
    is_named: bool,
    retires: bool,
) -> Result<(), InitError> {
    let name = format!("{user}{SUFFIX}");
    let missing = || InitError::MissingPassword(files.path(&name), user.to_owned());
    let text = files.read(&name)?.ok_or_else(missing)?;
    let hash = password_hash(files, &name, &text)?;
    let own = [format!("#{hash}"), format!(">{}", text.trim_end())];

    let lines: Option<Vec<_>> = copies.iter().map(|copy| copy.rules(user)).collect();
    let lines = lines.ok_or_else(|| InitError::UnknownUser(user.to_owned()))?;
    let accepts = |rules: &[String]| {
        let mut rules = rules.iter();
        rules.any(|rule| own.contains(rule) || !is_named && rule == "nopass")
    };

    // If the users were edited last, the password may have been revoked there.
    let mut lacking = copies.iter().zip(&lines).filter(|(_, it)| !accepts(it));
    if !is_named && lacking.any(|(copy, _)| files.is_newer(&copy.name, &name)) {
        return Err(InitError::StalePassword(files.path(&name), user.to_owned()));
    }

    let is_earlier = |rule: &String| rule.starts_with(['#', '>', '!', '<']) && !own.contains(rule);
    for (copy, mut rules) in copies.iter_mut().zip(lines) {
        if !accepts(&rules) {
            let last = rules.iter().rposition(|rule| is_about_login(rule));
            rules.insert(last.map_or(0, |index| index + 1), own[0].clone());
        }
        if retires {
            rules.retain(|rule| !is_earlier(rule));
        } else if rules.iter().any(is_earlier) {
            files.note(format!(
                "{user} also accepts an earlier password: once all clients use `{name}`, run `quipu init --retire-password {user}`"
            ));
        }
        copy.set_rules(user, &rules);
    }
    Ok(())
}

/// Returns true for a rule that decides who can log in, as opposed to a permission.
fn is_about_login(rule: &str) -> bool {
    let flags = ["on", "off", "nopass", "resetpass", "reset"];
    rule.starts_with(['#', '>', '!', '<']) || flags.contains(&&*rule.to_ascii_lowercase())
}
