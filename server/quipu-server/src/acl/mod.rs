//! Users and their permissions, as in Redis 7.0.
//!
//! Each user is stored as a field of the *reserved key*, which holds the cluster's metadata and which clients cannot
//! access. Users are therefore replicated to all sites, and survive `FLUSHALL`. A site reloads them when the fields
//! change, and adds its own password (`--requirepass`) to the user `default`.
//!
//! - `user.rs`: passwords and rules. `selector.rs`: permissions. `catalog.rs`: the commands in rules.
//! - `file.rs`: the ACL file and `user` lines. `log.rs`: the latest denials. `renames.rs`: `rename-command`.
//! - `lockout.rs`: the files that must not replace the users. `error.rs`: the errors of reading and changing users.

mod catalog;
mod error;
pub(crate) mod file;
pub(crate) mod lockout;
mod log;
mod renames;
mod selector;
mod user;

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_site::{Guard, MetadataVersion, Site};
use quipu_store::{CommandSpec, ErrorReply, Gauges, USER_PREFIX, flag};

use crate::cluster::route::IN_SCRIPT;
use crate::config::Config;
use crate::slots::Range;
pub(crate) use catalog::Catalog;
pub(crate) use error::UserError;
pub(crate) use log::DenialLog;
pub(crate) use renames::{Renames, Renaming};
use selector::Attempt;
pub(crate) use selector::Denial;
pub(crate) use user::User;

/// The user of clients that have not named one.
pub(crate) const DEFAULT: &str = "default";

/// The users of a site.
pub(crate) struct Users {
    catalog: &'static Catalog,
    by_name: BTreeMap<String, User>,
}

/// The permission checks for scripts and blocking commands that a home runs for clients of other sites.
struct ScriptGuard {
    users: Arc<Users>,
    renames: Arc<Renames>,
    /// The range to which the scripts' keys must belong, on a sharded server.
    range: Option<Range>,
    gauges: Gauges,
}

/// The state of a site's users.
pub(crate) struct Acl {
    users: Arc<Users>,
    /// True if any user has restricted permissions, so that commands must be checked.
    is_on: bool,
    pub(crate) log: DenialLog,
    pub(crate) renames: Arc<Renames>,
    /// The version of the site's metadata from which the users were read.
    read_version: Option<MetadataVersion>,
}

impl Acl {
    /// Returns the state before the users are read.
    pub(crate) fn new(catalog: &'static Catalog) -> Self {
        let users = Arc::new(Users {
            catalog,
            by_name: BTreeMap::new(),
        });
        Self {
            users,
            is_on: false,
            log: DenialLog::default(),
            renames: Arc::default(),
            read_version: None,
        }
    }

    pub(crate) const fn users(&self) -> &Arc<Users> {
        &self.users
    }

    /// Returns true if any user has restricted permissions, so that commands must be checked.
    #[inline]
    pub(crate) const fn is_on(&self) -> bool {
        self.is_on
    }

    /// Returns true if the users of a store may have changed since they were read.
    pub(crate) fn is_outdated(&self, site: &Site) -> bool {
        self.read_version != Some(site.metadata_version())
    }

    /// Reloads the users from a site. `provisional` has the configured users while they are in effect instead of the
    /// stored ones, for example while the site loads. The site is not changed.
    pub(crate) fn read(
        &mut self,
        site: &Site,
        config: &Config,
        provisional: Option<&BTreeMap<String, User>>,
    ) {
        let catalog = self.catalog();
        let users = provisional
            .cloned()
            .unwrap_or_else(|| stored_users(catalog, site));

        self.users = Arc::new(Users::new(catalog, users, config));
        self.is_on = self.users.iter().any(|(_, user)| !user.is_unlimited());
        self.read_version = Some(site.metadata_version());
    }

    /// Returns the permission checks for the scripts that the home of a range runs for clients of other sites.
    pub(crate) fn guard(&self, range: Option<Range>, gauges: Gauges) -> Arc<impl Guard + use<>> {
        Arc::new(ScriptGuard {
            users: Arc::clone(&self.users),
            renames: Arc::clone(&self.renames),
            range,
            gauges,
        })
    }

    pub(crate) fn catalog(&self) -> &'static Catalog {
        self.users.catalog
    }
}

/// The context in which a command is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallContext {
    /// A client sends it.
    Sent,
    /// `EXEC` runs it.
    Exec,
    /// A script calls it.
    Script,
}

impl Users {
    /// Returns the users of a site: those that are stored, and `default`.
    pub(crate) fn new(
        catalog: &'static Catalog,
        mut stored: BTreeMap<String, User>,
        config: &Config,
    ) -> Self {
        let default = stored
            .entry(DEFAULT.to_owned())
            .or_insert_with(|| User::unlimited(catalog));
        default.apply_site_password(config.password.as_deref(), config.is_local());

        Self {
            catalog,
            by_name: stored,
        }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&User> {
        self.by_name.get(name)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&String, &User)> {
        self.by_name.iter()
    }

    /// Returns true if new clients need no password.
    pub(crate) fn is_open(&self) -> bool {
        self.get(DEFAULT).is_some_and(User::is_open)
    }

    /// Returns true if a client needs a login for some command or key.
    pub(crate) fn restrict_strangers(&self) -> bool {
        !self.is_open() || !self.get(DEFAULT).is_some_and(User::is_unlimited)
    }

    /// Returns the number of users that can log in without a password.
    pub(crate) fn count_open(&self) -> usize {
        self.by_name.values().filter(|user| user.is_open()).count()
    }

    /// Returns true if a user exists, is enabled, and accepts this password.
    pub(crate) fn accepts_login(&self, name: &[u8], password: &[u8]) -> bool {
        let user = std::str::from_utf8(name)
            .ok()
            .and_then(|name| self.get(name));
        user.is_some_and(|user| user.accepts(password))
    }

    /// Returns the reason why a user may not run a command, with the command's full name. Returns `None` if the call
    /// is allowed. An unknown user may run nothing.
    pub(crate) fn denial(
        &self,
        user: &str,
        spec: &CommandSpec,
        call: &[&[u8]],
    ) -> Option<(Denial, &'static str)> {
        let index = self.catalog.index_of_call(spec, call);
        let denial = match self.get(user) {
            Some(user) if user.is_unlimited() => return None,
            Some(user) => user.denial(&Attempt { spec, index, call })?,
            None => Denial::Command,
        };
        Some((denial, self.catalog.entries()[index].name))
    }

    /// Returns true if a user may run a command. Missing arguments count as allowed.
    pub(crate) fn allows(&self, user: &str, spec: &CommandSpec, call: &[&[u8]]) -> bool {
        self.denial(user, spec, call).is_none()
    }

    /// Returns the option of `SORT` that needs read access to all keys, if the user lacks that access.
    pub(crate) fn denied_option(
        &self,
        user: &str,
        spec: &CommandSpec,
        call: &[&[u8]],
    ) -> Option<&'static str> {
        if !spec.reads_by_pattern() {
            return None;
        }

        let is_pattern =
            |pair: &&[&[u8]]| pair[0].eq_ignore_ascii_case(b"get") || pair[1].contains(&b'*');
        let option = call
            .get(2..)?
            .windows(2)
            .filter(is_pattern)
            .find_map(|pair| {
                ["BY", "GET"]
                    .into_iter()
                    .find(|option| pair[0].eq_ignore_ascii_case(option.as_bytes()))
            })?;

        let index = self.catalog.index_of_call(spec, call);
        let reads_all = self.get(user)?.reads_all(&Attempt { spec, index, call });
        if reads_all { None } else { Some(option) }
    }
}

impl Guard for ScriptGuard {
    fn check(&self, user: &str, args: &[&[u8]], is_blocking: bool) -> Result<(), ErrorReply> {
        let Some(command) = self.users.catalog.find(args) else {
            return Ok(());
        };

        // The argument of a command that moves a home is a key prefix, which spans all ranges.
        if let Some(range) = self.range
            && !command.has(flag::MOVES_HOME)
            && !range.holds(command.keys_of(args))
        {
            return Err(IN_SCRIPT.into());
        }

        let Some((denial, name)) = self.users.denial(user, command, args) else {
            return match self.users.denied_option(user, command, args) {
                Some(option) => Err(sort_option_error(option).into()),
                None => Ok(()),
            };
        };
        let call_context = if is_blocking {
            CallContext::Sent
        } else {
            CallContext::Script
        };
        Err(denial_error(call_context, denial, name).into())
    }

    fn allows(&self, user: &str, args: &[&[u8]]) -> Option<bool> {
        let command = self.users.catalog.find(args)?;
        Some(user.is_empty() || self.users.allows(user, command, args))
    }

    fn hides(&self, name: &[u8]) -> bool {
        self.renames.hides(name)
    }

    fn gauges(&self) -> Gauges {
        self.gauges
    }
}

/// Returns the users of a store, without the additions of this site to `default`.
pub(crate) fn stored_users(catalog: &'static Catalog, site: &Site) -> BTreeMap<String, User> {
    let parse = |name: &[u8], rules: &[u8]| {
        let name = str::from_utf8(name.strip_prefix(USER_PREFIX)?).ok()?;
        let rules: Vec<&str> = str::from_utf8(rules).ok()?.split(' ').collect();

        let mut user = User::new(catalog);
        // A later release may store rules that this one cannot parse. The user then keeps no permissions here.
        let _ = user.apply_all(&rules);
        Some((name.to_owned(), user))
    };

    let fields = site.metadata_with_prefix(USER_PREFIX).into_iter();
    fields
        .filter_map(|(field, rules)| parse(&field, &rules))
        .collect()
}

/// The metadata field that exists once a cluster has stored a user. Its value has no meaning.
const HAS_HAD_USERS: &[u8] = b"\0aclfile";

/// Returns true if the cluster has users, or has removed all that it had.
pub(crate) fn has_users(site: &Site) -> bool {
    site.metadata(HAS_HAD_USERS).is_some() || !site.metadata_with_prefix(USER_PREFIX).is_empty()
}

/// Stores a user for all sites, or removes it if `user` is `None`.
pub(crate) fn store_user(site: &mut Site, name: &str, user: Option<&User>) {
    if site.metadata(HAS_HAD_USERS).is_none() {
        site.set_metadata(HAS_HAD_USERS, b"1");
    }

    let rules = user.map(User::to_rules);
    site.set_shared_metadata(
        &[USER_PREFIX, name.as_bytes()].concat(),
        rules.as_deref().map(str::as_bytes),
    );
}

/// Returns the error reply for a denial of the command `name`.
pub(crate) fn denial_error(call_context: CallContext, denial: Denial, name: &str) -> String {
    match (call_context, denial) {
        (CallContext::Script, _) => script_denial_error(denial),
        (CallContext::Exec, _) => {
            let reason = match denial {
                Denial::Command => "no permission to execute the command or subcommand",
                Denial::Key(_) => "no permission to touch the specified keys",
                Denial::Channel(_) => {
                    "no permission to access one of the channels used as arguments"
                }
            };
            format!(
                "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command \
                     is no longer allowed for the following reason: {reason}"
            )
        }
        (_, Denial::Command) => {
            format!("NOPERM this user has no permissions to run the '{name}' command")
        }
        (_, Denial::Key(_) | Denial::Channel(_)) => {
            let kind = if matches!(denial, Denial::Key(_)) {
                "keys"
            } else {
                "channels"
            };
            format!(
                "NOPERM this user has no permissions to access one of the {kind} used as arguments"
            )
        }
    }
}

/// Returns the error reply for an option of `SORT` that [`Users::denied_option`] names.
pub(crate) fn sort_option_error(option: &str) -> String {
    format!("ERR {option} option of SORT denied due to insufficient ACL permissions.")
}

/// Returns the error for a script that calls something that its user may not do.
fn script_denial_error(denial: Denial) -> String {
    let reason = match denial {
        Denial::Command => "can't run this command or subcommand",
        Denial::Key(_) => {
            "can't access at least one of the keys mentioned in the command arguments"
        }
        Denial::Channel(_) => "can't publish to the channel mentioned in the command",
    };
    format!("ERR The user executing the script {reason}")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::client::commands::catalog;

    /// Returns the guard of a site whose only user is `ada`.
    fn guard(rules: &[&str]) -> ScriptGuard {
        let mut user = User::new(catalog());
        user.apply_all(rules).unwrap();
        ScriptGuard {
            users: Arc::new(Users {
                catalog: catalog(),
                by_name: BTreeMap::from([("ada".to_owned(), user)]),
            }),
            renames: Arc::default(),
            range: None,
            gauges: Gauges {
                clock: || Duration::ZERO,
                cpu_time: || Duration::ZERO,
                allocated: None,
            },
        }
    }

    #[test]
    fn a_stored_rule_may_name_the_missing_command_quipu_relay() {
        let mut user = User::new(catalog());
        assert!(user.apply_all(&["+@all", "-quipu.relay"]).is_ok());
    }

    #[test]
    fn reading_and_writing_have_separate_permissions() {
        let stock = ["QUIPU.STOCK show k", "QUIPU.STOCK ADD k 1"];
        let window = ["QUIPU.WINDOW COUNT k", "QUIPU.WINDOW ADD k 1"];
        let modes = ["QUIPU.CONSISTENCY", "QUIPU.CONSISTENCY list LOCAL"];
        let races = ["QUIPU.RACES", "QUIPU.RACES RESET"];

        for (rules, lines, expected) in [
            ("%R~* +@read", stock, [true, false]),
            ("%R~* +@all", window, [true, false]),
            ("~* +@all -@write", window, [true, false]),
            ("~* +@write", stock, [true, true]),
            ("~* +quipu.stock", stock, [true, true]),
            ("~* +quipu.stock|add", stock, [false, true]),
            ("~* +@read -quipu.stock", stock, [false, false]),
            ("%R~other +@read", stock, [false, false]),
            ("+quipu.consistency|list", modes, [true, false]),
            ("+@all -@admin", modes, [false, false]),
            ("+quipu.races|list", races, [true, false]),
        ] {
            let given = guard(&rules.split(' ').collect::<Vec<_>>());
            let stored = given.users.get("ada").unwrap().to_rules();
            let reloaded = guard(&stored.split(' ').collect::<Vec<_>>());

            for guard in [given, reloaded] {
                let allowed = lines.map(|line| {
                    let call: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
                    let spec = catalog().find(&call).unwrap();
                    guard.users.denial("ada", spec, &call).is_none()
                });
                assert_eq!(allowed, expected, "{rules}, stored as {stored}");
            }
        }
    }

    #[test]
    fn forwarded_scripts_sort_by_pattern_only_with_access_to_all_keys() {
        let limited = guard(&["+@all", "~app:*"]);
        let reader = guard(&["+@all", "~app:*", "%R~*"]);

        for (line, option) in [
            ("SORT app:k BY nosort GET secret:*", Some("GET")),
            ("SORT_RO app:k BY secret:*", Some("BY")),
            ("SORT app:k BY nosort", None),
        ] {
            let call: Vec<&[u8]> = line.split(' ').map(str::as_bytes).collect();
            let expected = option.map(|option| {
                format!("ERR {option} option of SORT denied due to insufficient ACL permissions.")
            });
            let error = limited.check("ada", &call, false).err();
            assert_eq!(error.as_deref(), expected.as_deref(), "{line}");
            assert_eq!(reader.check("ada", &call, false), Ok(()), "{line}");
        }
    }
}
