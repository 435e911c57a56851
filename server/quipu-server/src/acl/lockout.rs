//! The rule that a file must not lock the operators out. Its users replace those of all sites, so one empty or
//! truncated copy could otherwise make the whole cluster unusable.

use std::collections::BTreeMap;

use super::{Catalog, DEFAULT, User, Users};
use crate::config::Config;

/// The commands with which a user can give any permission back.
const REPAIRS: [[&[u8]; 2]; 2] = [[b"acl", b"setuser"], [b"acl", b"load"]];

/// An ability that some user has now, and that no user of a file has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Lockout {
    #[error("no user who can log in")]
    Login,
    #[error("no user who can log in and run ACL SETUSER or ACL LOAD")]
    Repair,
}

/// Returns the ability that would be lost if the `configured` users replaced the `stored` ones.
pub(crate) fn find(
    catalog: &'static Catalog,
    stored: BTreeMap<String, User>,
    configured: &BTreeMap<String, User>,
    config: &Config,
) -> Option<Lockout> {
    let before = Users::new(catalog, stored, config);
    let mut after = Users::new(catalog, configured.clone(), config);

    // Without a line, `default` may do anything. That is no way in if it only appears because its line is lost.
    let [old_login, new_login] =
        [&before, &after].map(|users| users.get(DEFAULT).map(User::login_state));
    let is_intended = configured.contains_key(DEFAULT)
        || old_login == new_login
        || config.password.is_some() && !configured.is_empty();
    if !is_intended {
        after.by_name.remove(DEFAULT);
    }

    let is_lost = |exists: fn(&Users) -> bool| exists(&before) && !exists(&after);
    if is_lost(Users::has_login) {
        Some(Lockout::Login)
    } else {
        is_lost(Users::has_administrator).then_some(Lockout::Repair)
    }
}

impl Users {
    /// Returns true if any user can log in.
    pub(crate) fn has_login(&self) -> bool {
        self.iter().any(|(_, user)| user.can_log_in())
    }

    /// Returns true if any user can log in and change the users.
    fn has_administrator(&self) -> bool {
        let may_run = |name: &str, call: &[&[u8]]| {
            let spec = self.catalog.find(call);
            spec.is_some_and(|spec| self.allows(name, spec, call))
        };
        self.iter()
            .any(|(name, user)| user.can_log_in() && REPAIRS.iter().any(|call| may_run(name, call)))
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::Lockout::{Login, Repair};
    use super::*;
    use crate::acl::file::parse;
    use crate::client::commands::catalog;

    const PRODUCTION: &str = "default off; admin on >a ~* &* +@all; app on >b +@all -@dangerous";

    /// Semicolons separate the users.
    fn lockout(before: &str, after: &str, config: &Config) -> Option<Lockout> {
        let users = |text: &str| {
            let lines = text.split_terminator("; ");
            let lines: Vec<_> = lines.map(|line| format!("user {line}")).collect();
            parse(catalog(), "test", &lines.join("\n")).unwrap()
        };
        find(catalog(), users(before), &users(after), config)
    }

    fn configs() -> [Config; 3] {
        let public = Config {
            bind: vec![Ipv4Addr::UNSPECIFIED.into()],
            ..Config::default()
        };
        let with_password = Config {
            password: Some("sesame".to_owned()),
            ..public.clone()
        };
        [Config::default(), public, with_password]
    }

    #[test]
    fn the_last_login_and_the_last_administrator_are_kept_on_every_address() {
        for config in configs() {
            for (before, after, expected) in [
                (PRODUCTION, "", Some(Login)),
                (PRODUCTION, "default off", Some(Login)),
                (PRODUCTION, "default off; admin off >a +@all", Some(Login)),
                (PRODUCTION, "default off; admin on +@all", Some(Login)),
                (PRODUCTION, "default off; admin on >a ~* &*", Some(Repair)),
                (PRODUCTION, "default off; a on >a +@all -acl", Some(Repair)),
                (PRODUCTION, "default off; root on >new +@all", None),
                (PRODUCTION, "default off; a on >a (+acl|setuser)", None),
                (PRODUCTION, "default off; a on >a +acl|load", None),
                (PRODUCTION, "admin on >a +@all", None),
                ("default on >a +@all", "", Some(Login)),
                ("default off; app on >a +get", "default off", Some(Login)),
                ("default off; a on >a +get", "default off; b on >b", None),
                ("default off", "default off ~*", None),
            ] {
                let found = lockout(before, after, &config);
                assert_eq!(found, expected, "`{before}` to `{after}`");
            }
        }
    }

    #[test]
    fn default_needs_no_line_if_it_keeps_its_login_or_has_requirepass() {
        let [local, public, with_password] = configs();
        for (before, after, config, expected) in [
            ("app on >a +get", "", &local, None),
            ("app on >a +get", "", &public, Some(Login)),
            ("app on >a +get", "", &with_password, None),
            (PRODUCTION, "app on >a +get", &local, Some(Repair)),
            (PRODUCTION, "app on >a +get", &with_password, None),
            (PRODUCTION, "default on nopass +@all", &local, None),
            (PRODUCTION, "default on nopass +@all", &public, Some(Login)),
        ] {
            let found = lockout(before, after, config);
            assert_eq!(found, expected, "`{before}` to `{after}`");
        }
    }
}
