//! One user: passwords and permissions.

use sha2::{Digest, Sha256};

use super::Catalog;
use super::error::{RuleError, RulesError};
use super::selector::{Attempt, Denial, Selector};

/// A user, described by rules as in Redis.
#[derive(Clone)]
pub(crate) struct User {
    /// The commands that the rules refer to.
    catalog: &'static Catalog,
    is_on: bool,
    /// `nopass`: true if any password is accepted.
    needs_no_password: bool,
    /// The flag `sanitize-payload` or `skip-sanitize-payload`, which has no effect.
    payload: Option<&'static str>,
    /// Hashes of the passwords.
    passwords: Vec<String>,
    /// The root selector, followed by the selectors that were given in parentheses.
    selectors: Vec<Selector>,
}

/// Returns the hash under which a password is stored.
pub(super) fn hash(password: &[u8]) -> String {
    hex::encode(Sha256::digest(password))
}

fn parse_hash(hash: &str) -> Result<String, RuleError> {
    let is_digit = |byte: u8| byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte);
    if hash.len() == 64 && hash.bytes().all(is_digit) {
        Ok(hash.to_owned())
    } else {
        Err(RuleError::InvalidHash)
    }
}

impl User {
    /// Returns a new user, which is disabled and has no permissions.
    pub(crate) fn new(catalog: &'static Catalog) -> Self {
        let selectors = vec![Selector::none()];
        Self {
            catalog,
            is_on: false,
            needs_no_password: false,
            payload: None,
            passwords: Vec::new(),
            selectors,
        }
    }

    /// Returns the user `default` as it is before anybody changes it.
    pub(crate) fn unlimited(catalog: &'static Catalog) -> Self {
        Self {
            is_on: true,
            needs_no_password: true,
            selectors: vec![Selector::all()],
            ..Self::new(catalog)
        }
    }

    /// Replaces `nopass` by the site's `requirepass`. If it has none, the user stays enabled only on a server that other
    /// machines cannot reach. Does nothing for a user without `nopass`.
    pub(super) fn apply_site_password(&mut self, password: Option<&str>, is_local: bool) {
        if self.needs_no_password {
            self.passwords = password
                .iter()
                .map(|password| hash(password.as_bytes()))
                .collect();
            self.needs_no_password = self.passwords.is_empty();
            self.is_on &= !self.needs_no_password || is_local;
        }
    }

    /// Returns true if a client can log in without a password.
    pub(super) const fn is_open(&self) -> bool {
        self.is_on && self.needs_no_password
    }

    /// Returns true if the user is enabled, and accepts some password.
    pub(super) const fn can_log_in(&self) -> bool {
        self.is_on && (self.needs_no_password || !self.passwords.is_empty())
    }

    pub(crate) const fn is_on(&self) -> bool {
        self.is_on
    }

    pub(crate) const fn needs_no_password(&self) -> bool {
        self.needs_no_password
    }

    fn has_password(&self, password: &str) -> bool {
        self.passwords.contains(&hash(password.as_bytes()))
    }

    /// Returns true if the user has passwords, but not this one.
    pub(crate) fn has_only_other_passwords(&self, password: &str) -> bool {
        !self.passwords.is_empty() && !self.has_password(password)
    }

    /// Returns everything that decides whether a login succeeds, for comparisons: `on`, `nopass` and the hashes of the
    /// passwords.
    pub(crate) fn login_state(&self) -> (bool, bool, &[String]) {
        (self.is_on, self.needs_no_password, &self.passwords)
    }

    /// Replaces all passwords by one, or by `nopass`.
    pub(crate) fn set_password(&mut self, password: Option<&str>) {
        self.passwords = password
            .map(|password| hash(password.as_bytes()))
            .into_iter()
            .collect();
        self.needs_no_password = password.is_none();
    }

    /// Returns true if nothing is forbidden.
    pub(crate) fn is_unlimited(&self) -> bool {
        self.selectors.contains(&Selector::all())
    }

    /// Returns true if a client can log in with this password.
    pub(super) fn accepts(&self, password: &[u8]) -> bool {
        let given = hash(password);
        // The comparison need not take constant time: hashes reveal nothing about the password.
        self.is_on && (self.needs_no_password || self.passwords.contains(&given))
    }

    /// Returns `None` if any selector allows a call. Otherwise returns the greatest [`Denial`] of all selectors.
    pub(super) fn denial(&self, attempt: &Attempt<'_>) -> Option<Denial> {
        let mut worst = None;
        for selector in &self.selectors {
            worst = worst.max(Some(selector.denial(attempt)?));
        }
        worst
    }

    /// Returns true if one selector allows both the call and reading all keys.
    pub(super) fn reads_all(&self, attempt: &Attempt<'_>) -> bool {
        self.selectors
            .iter()
            .any(|selector| selector.reads_all() && selector.denial(attempt).is_none())
    }

    /// Applies rules in order. If one is invalid, the user stays unchanged.
    pub(crate) fn apply_all(&mut self, rules: &[&str]) -> Result<(), RulesError> {
        let mut changed = self.clone();
        for rule in join_selectors(rules)? {
            changed
                .apply(&rule)
                .map_err(|error| RulesError::InvalidRule { rule, error })?;
        }
        *self = changed;
        Ok(())
    }

    fn apply(&mut self, rule: &str) -> Result<(), RuleError> {
        match rule.to_ascii_lowercase().as_str() {
            "" => {}
            "on" => self.is_on = true,
            "off" => self.is_on = false,
            "skip-sanitize-payload" => self.payload = Some("skip-sanitize-payload"),
            "sanitize-payload" => self.payload = Some("sanitize-payload"),
            reset @ ("nopass" | "resetpass") => {
                self.needs_no_password = reset == "nopass";
                self.passwords.clear();
            }
            "clearselectors" => self.selectors.truncate(1),
            "reset" => {
                *self = Self {
                    payload: Some("sanitize-payload"),
                    ..Self::new(self.catalog)
                }
            }
            _ => match rule.split_at_checked(1) {
                Some((">", password)) => self.add_password(hash(password.as_bytes())),
                Some(("#", hash)) => self.add_password(parse_hash(hash)?),
                Some(("<", password)) => self.remove_password(&hash(password.as_bytes()))?,
                Some(("!", hash)) => self.remove_password(&parse_hash(hash)?)?,
                Some(("(", rules)) if rules.ends_with(')') => {
                    let mut selector = Selector::none();
                    for rule in rules[..rules.len() - 1].split_ascii_whitespace() {
                        selector.apply(self.catalog, rule)?;
                    }
                    // In the stored rules, a rule that ends with `)` would close the selector early.
                    if selector.to_rules(self.catalog).contains(") ") {
                        return Err(RuleError::Syntax);
                    }
                    self.selectors.push(selector);
                }
                _ => self.selectors[0].apply(self.catalog, rule)?,
            },
        }
        Ok(())
    }

    fn add_password(&mut self, hash: String) {
        self.needs_no_password = false;
        if !self.passwords.contains(&hash) {
            self.passwords.push(hash);
        }
    }

    fn remove_password(&mut self, hash: &str) -> Result<(), RuleError> {
        let at = self.passwords.iter().position(|known| known == hash);
        self.passwords.remove(at.ok_or(RuleError::NoSuchPassword)?);
        Ok(())
    }

    /// Returns the flags that `ACL GETUSER` shows.
    pub(crate) fn flags(&self) -> Vec<&'static str> {
        let mut flags = vec![if self.is_on { "on" } else { "off" }];
        if self.needs_no_password {
            flags.push("nopass");
        }
        flags.extend(self.payload);
        flags
    }

    /// Returns the hashes of the passwords.
    pub(crate) fn passwords(&self) -> &[String] {
        &self.passwords
    }

    /// Returns the rules of each selector, by kind.
    pub(crate) fn permissions(&self) -> impl ExactSizeIterator<Item = [(&'static str, String); 3]> {
        self.selectors.iter().map(|selector| {
            [
                ("commands", selector.command_rules(self.catalog)),
                ("keys", selector.key_rules()),
                ("channels", selector.channel_rules()),
            ]
        })
    }

    /// Returns true if the user may subscribe to a channel, or to a pattern.
    pub(crate) fn allows_channel(&self, name: &[u8], is_pattern: bool) -> bool {
        self.selectors
            .iter()
            .any(|selector| selector.allows_channel(name, is_pattern))
    }

    /// Returns the rules that make this user from a new one.
    pub(crate) fn to_rules(&self) -> String {
        let mut rules: Vec<String> = self.flags().into_iter().map(str::to_owned).collect();
        rules.extend(self.passwords.iter().map(|hash| format!("#{hash}")));
        rules.push(self.selectors[0].to_rules(self.catalog));
        rules.extend(
            self.selectors[1..]
                .iter()
                .map(|selector| format!("({})", selector.to_rules(self.catalog))),
        );
        rules.join(" ")
    }
}

/// Joins the parts of selectors that were given as several arguments.
fn join_selectors(rules: &[&str]) -> Result<Vec<String>, RulesError> {
    let mut whole: Vec<String> = Vec::new();
    let mut open: Option<(&str, String)> = None;

    for rule in rules {
        match open.take() {
            Some((first, text)) => {
                let text = format!("{text} {rule}");
                if rule.ends_with(')') {
                    whole.push(text);
                } else {
                    open = Some((first, text));
                }
            }
            None if rule.starts_with('(') && !rule.ends_with(')') => {
                open = Some((rule, (*rule).to_owned()));
            }
            None => whole.push((*rule).to_owned()),
        }
    }

    match open {
        Some((first, _)) => Err(RulesError::UnmatchedParenthesis(first.to_owned())),
        None => Ok(whole),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::commands::catalog;

    fn user(rules: &str) -> User {
        let mut user = User::new(catalog());
        user.apply_all(&rules.split(' ').collect::<Vec<_>>())
            .unwrap();
        user
    }

    #[test]
    fn users_are_shown_as_redis_shows_them() {
        for (rules, shown) in [
            (
                "on nopass resetchannels &foo +@all",
                "on nopass resetchannels &foo +@all",
            ),
            ("allcommands allkeys &*", "off ~* &* +@all"),
            (
                "+@all -client +client|id",
                "off resetchannels +@all -client +client|id",
            ),
            ("+@all -client|kill", "off resetchannels +@all -client|kill"),
            ("+@all -commandlog", "off resetchannels +@all -commandlog"),
            (
                "+client|capa +@json +FT.SEARCH",
                "off resetchannels -@all +client|capa",
            ),
            ("+client|setinfo -@connection", "off resetchannels -@all"),
            ("+memory|doctor +memory", "off resetchannels -@all +memory"),
            ("+acl +select|0", "off resetchannels -@all +acl +select|0"),
            ("+select|0 -@connection", "off resetchannels -@all"),
            ("+select|0 -@hash", "off resetchannels -@all +select|0"),
            (
                "%R~foo %W~foo %RW~bar %R~baz",
                "off ~foo ~bar %R~baz resetchannels -@all",
            ),
            (
                "(~a +get )",
                "off resetchannels -@all (~a resetchannels -@all +get)",
            ),
        ] {
            assert_eq!(user(rules).to_rules(), shown);
            assert_eq!(user(shown).selectors, user(rules).selectors);
            assert_eq!(user(shown).to_rules(), shown);
        }

        for category in quipu_store::category::NAMES {
            for rules in [format!("+@all -@{category}"), format!("-@all +@{category}")] {
                assert_eq!(user(&rules).selectors[0].command_rules(catalog()), rules);
            }
        }
    }

    #[test]
    fn patterns_after_a_pattern_for_all_keys_are_read_back() {
        for rules in [
            "on +@all %RW~* ~foo",
            "%R~* ~app:* %W~*",
            "~a %RW~* %R~b",
            "(%RW~* ~foo +get)",
        ] {
            let original = user(rules);
            assert_eq!(
                user(&original.to_rules()).selectors,
                original.selectors,
                "{rules}"
            );
        }
        assert_eq!(user("%RW~*").to_rules(), "off ~* resetchannels -@all");
    }

    #[test]
    fn rules_that_cannot_be_read_back_are_refused() {
        for rule in ["+select|0 x", "(~a) +get)", "(&a))"] {
            let error = User::new(catalog()).apply_all(&[rule]).unwrap_err();
            assert_eq!(
                error.to_string(),
                format!("Error in ACL SETUSER modifier '{rule}': Syntax error")
            );
        }
    }

    #[test]
    fn wrong_rules_change_nothing() {
        for (rules, error) in [
            (
                "on +nothing",
                "Error in ACL SETUSER modifier '+nothing': Unknown command or category name in ACL",
            ),
            ("on %~", "Error in ACL SETUSER modifier '%~': Syntax error"),
            (
                "+config|get|a",
                "Error in ACL SETUSER modifier '+config|get|a': Allowing first-arg of a subcommand is not supported",
            ),
            (
                "+get|a|b",
                "Error in ACL SETUSER modifier '+get|a|b': Unknown command or category name in ACL",
            ),
            (
                "#12",
                &format!(
                    "Error in ACL SETUSER modifier '#12': {}",
                    RuleError::InvalidHash
                ),
            ),
            (
                "on (~a",
                "Unmatched parenthesis in acl selector starting at '(~a'.",
            ),
        ] {
            let mut user = User::new(catalog());
            let result = user.apply_all(&rules.split(' ').collect::<Vec<_>>());
            assert_eq!(result.unwrap_err().to_string(), error);
            assert_eq!(user.to_rules(), "off resetchannels -@all");
        }
    }
}
