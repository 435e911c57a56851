//! Users and their permissions, as in Redis 7.0.
//!
//! A user is a field of the reserved key, so all sites have it, and `FLUSHALL` leaves it. Each site reads the fields when they change.
//! Of the user `default`, a site adds its own password (`--requirepass`).

mod catalog;
mod file;
mod log;
mod selector;
mod user;

use std::collections::BTreeMap;
use std::sync::Arc;

use quipu_crdt::ReplicaId;
use quipu_site::Guard;
use quipu_store::{CommandSpec, Gauges, RESERVED, Replies, Reply, lean};

use crate::client::commands::Known;
use crate::cluster::{IN_SCRIPT, Range};
use crate::config::Config;
use crate::server::{Client, Server};
pub(crate) use catalog::Catalog;
pub(crate) use log::Log;
use selector::Attempt;
pub(crate) use selector::Denial;
pub(crate) use user::User;

/// The fields of the reserved key that have users begin with this.
const FIELD: &[u8] = b"\0user ";

/// The first format in which `FLUSHALL` leaves the reserved key.
const FORMAT: u8 = 5;

/// The user of clients that have not named one.
pub(crate) const DEFAULT: &str = "default";

/// The users of a site.
pub(crate) struct Users {
    catalog: &'static Catalog,
    by_name: BTreeMap<String, User>,
}

/// The rules for scripts that a home runs for clients of other sites.
struct Rules {
    users: Arc<Users>,
    /// The range of the keys that they may use.
    range: Option<Range>,
    /// False if every user may do everything.
    is_on: bool,
    gauges: Gauges,
}

/// The state of a site's users.
pub(crate) struct Acl {
    pub(crate) users: Arc<Users>,
    /// True if some user may not do everything, so that commands must be checked.
    pub(crate) is_on: bool,
    pub(crate) log: Log,
    /// The incarnation of the store and its number of changes when the users were read.
    read: Option<(ReplicaId, u64)>,
}

impl Acl {
    /// Returns the state before the users are read.
    pub(crate) fn new(catalog: &'static Catalog) -> Self {
        let users = Arc::new(Users { catalog, by_name: BTreeMap::new() });
        Self { users, is_on: false, log: Log::default(), read: None }
    }

    pub(crate) fn catalog(&self) -> &'static Catalog {
        self.users.catalog
    }
}

/// The occasion on which a command is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Occasion {
    /// A client sends it.
    Sent,
    /// `EXEC` runs it.
    Exec,
    /// A script calls it.
    Script,
}

impl Users {
    /// Returns the users of a site: those that are stored, and `default`.
    fn new(catalog: &'static Catalog, mut stored: BTreeMap<String, User>, config: &Config) -> Self {
        let default = stored.entry(DEFAULT.to_owned()).or_insert_with(|| User::unlimited(catalog));
        if default.needs_no_password {
            let passwords = [&config.password, &config.earlier.password].into_iter().flatten();
            default.passwords = passwords.map(|password| user::hash(password.as_bytes())).collect();
            default.needs_no_password = default.passwords.is_empty();
            // Nobody gets in without a password if other machines can reach the server.
            default.is_on &= !default.needs_no_password || config.is_local();
        }
        Self { catalog, by_name: stored }
    }

    pub(crate) fn get(&self, name: &str) -> Option<&User> {
        self.by_name.get(name)
    }

    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = (&String, &User)> {
        self.by_name.iter()
    }

    /// Returns true if new clients need no password.
    pub(crate) fn is_open(&self) -> bool {
        self.get(DEFAULT).is_some_and(|user| user.is_on && user.needs_no_password)
    }

    /// Returns true if the password is that of the user.
    pub(crate) fn accept(&self, name: &[u8], password: &[u8]) -> bool {
        let user = std::str::from_utf8(name).ok().and_then(|name| self.get(name));
        user.is_some_and(|user| user.accepts(password))
    }

    /// Returns the reason for which a user may not run a command, with the command's full name.
    pub(crate) fn denial(
        &self,
        user: &str,
        spec: &CommandSpec,
        call: &[&[u8]],
    ) -> Option<(Denial, &'static str)> {
        let place = self.catalog.place_of(spec, call);
        let denial = match self.get(user) {
            Some(user) if user.is_unlimited() => return None,
            Some(user) => user.denial(&Attempt { spec, place, call })?,
            None => Denial::Command,
        };
        Some((denial, self.catalog.entries()[place].name))
    }

    /// Returns true if a user may run a command. Missing arguments count as allowed.
    pub(crate) fn allows(&self, user: &str, spec: &CommandSpec, call: &[&[u8]]) -> bool {
        self.denial(user, spec, call).is_none()
    }

    /// Returns the option of `SORT` for which a user would have to read all keys, and may not.
    pub(crate) fn denied_option(
        &self,
        user: &str,
        spec: &CommandSpec,
        call: &[&[u8]],
    ) -> Option<&'static str> {
        if !spec.reads_by_pattern() {
            return None;
        }
        let is_pattern = |pair: &&[&[u8]]| pair[0].eq_ignore_ascii_case(b"get") || pair[1].contains(&b'*');
        let option = call.get(2..)?.windows(2).filter(is_pattern).find_map(|pair| {
            ["BY", "GET"].into_iter().find(|option| pair[0].eq_ignore_ascii_case(option.as_bytes()))
        })?;
        let place = self.catalog.place_of(spec, call);
        (!self.get(user)?.reads_all(&Attempt { spec, place, call })).then_some(option)
    }
}

impl Guard for Rules {
    fn refuse(&self, user: &str, args: &[&[u8]]) -> Option<String> {
        let command = Known::find(args).filter(|_| self.is_on)?;
        if self.range.is_some_and(|range| !range.holds(command, args)) {
            return Some(IN_SCRIPT.to_owned());
        }
        let (denial, _) = self.users.denial(user, command.spec(), args)?;
        Some(in_script(denial))
    }

    fn allows(&self, user: &str, args: &[&[u8]]) -> Option<bool> {
        let command = Known::find(args)?;
        Some(!self.is_on || user.is_empty() || self.users.allows(user, command.spec(), args))
    }

    fn gauges(&self) -> Gauges {
        self.gauges
    }
}

/// Returns the error for a script that calls something that its user may not do.
fn in_script(denial: Denial) -> String {
    let reason = match denial {
        Denial::Command => "can't run this command or subcommand",
        Denial::Key(_) => "can't access at least one of the keys mentioned in the command arguments",
        Denial::Channel(_) => "can't publish to the channel mentioned in the command",
    };
    format!("ERR The user executing the script {reason}")
}

impl Server {
    /// Returns the error if the client's user may not run a command, and notes it in the log.
    #[cold]
    pub(crate) fn deny(
        &mut self,
        client: &Client,
        command: Known,
        args: &[&[u8]],
        occasion: Occasion,
    ) -> Option<String> {
        let user = client.user.borrow();
        let Some((denial, name)) = self.acl.users.denial(&user, command.spec(), args) else {
            let option = self.acl.users.denied_option(&user, command.spec(), args)?;
            return Some(format!("ERR {option} option of SORT denied due to insufficient ACL permissions."));
        };
        let (reason, object) = match denial {
            Denial::Command => ("command", name.as_bytes()),
            Denial::Key(at) => ("key", args[at]),
            Denial::Channel(at) => ("channel", args[at]),
        };
        let context = match occasion {
            Occasion::Script => "lua",
            Occasion::Sent if client.state.get().queued.is_none() => "toplevel",
            _ => "multi",
        };
        self.note_denial(client, &user, [reason, context], object);
        Some(match (occasion, denial) {
            (Occasion::Script, _) => in_script(denial),
            (Occasion::Exec, _) => {
                let reason = match denial {
                    Denial::Command => "no permission to execute the command or subcommand",
                    Denial::Key(_) => "no permission to touch the specified keys",
                    Denial::Channel(_) => "no permission to access one of the channels used as arguments",
                };
                format!(
                    "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command \
                     is no longer allowed for the following reason: {reason}"
                )
            }
            (_, Denial::Command) => {
                format!("NOPERM this user has no permissions to run the '{name}' command")
            }
            (_, Denial::Key(_)) => {
                "NOPERM this user has no permissions to access one of the keys used as arguments".to_owned()
            }
            (_, Denial::Channel(_)) => {
                "NOPERM this user has no permissions to access one of the channels used as arguments"
                    .to_owned()
            }
        })
    }

    /// Returns the name of the client's user if a home must check the commands of its scripts.
    pub(crate) fn limited_user(&self, client: &Client) -> String {
        if self.acl.is_on || self.ranges.is_some() { client.user.borrow().clone() } else { String::new() }
    }

    /// Changes users, or removes those without rules, at all sites. Fails with the error reply.
    pub(crate) fn store_users(&mut self, users: &[(&str, Option<&User>)]) -> Result<(), String> {
        if let Some(problem) = self.refusal(true, false) {
            return Err(problem);
        }
        if self.site.store.format() < FORMAT {
            return Err("ERR some sites of the cluster run an older Quipu, which has no users".to_owned());
        }
        for (name, user) in users {
            let rules = user.map(User::shown);
            self.site
                .store
                .set_shared(&[FIELD, name.as_bytes()].concat(), rules.as_deref().map(str::as_bytes));
        }
        self.read_users();
        Ok(())
    }

    /// Reads the users if they may have changed.
    pub(crate) fn follow_users(&mut self) {
        let now = (self.site.store.id(), self.site.store.changes_of(RESERVED));
        if self.acl.read != Some(now) {
            self.read_users();
        }
    }

    /// Reads the users, and disconnects clients whose users no longer exist, or may not use their channels any more.
    pub(crate) fn read_users(&mut self) {
        let here = self.shard.range;
        self.enter(self.first());
        let incarnation = self.site.store.id();
        self.acl.read = Some((incarnation, self.site.store.changes_of(RESERVED)));
        let users = Arc::new(Users::new(self.acl.catalog(), self.stored_users(), &self.config));
        self.acl.is_on = users.iter().any(|(_, user)| !user.is_unlimited());
        self.acl.users = users;
        self.set_guards();
        self.enter(here);
        let is_gone = |client: &Client| self.acl.users.get(&client.user.borrow()).is_none();
        let mut ended: Vec<u64> =
            self.clients.values().filter(|client| is_gone(client)).map(|client| client.id).collect();
        ended.extend(self.channels.subscribers().filter_map(|(is_pattern, name, client)| {
            let users = &self.acl.users;
            let may_stay =
                users.get(&client.user.borrow()).is_some_and(|user| user.allows_channel(name, is_pattern));
            (!may_stay).then_some(client.id)
        }));
        for client in ended {
            if let Some(client) = self.clients.remove(&client) {
                client.killed.notify_one();
            }
        }
    }

    /// Gives the rules for scripts to the homes that are here.
    fn set_guards(&mut self) {
        let (count, users) = (self.ranges.as_ref().map(|ranges| ranges.count), Arc::clone(&self.acl.users));
        let (is_on, gauges) = (self.acl.is_on || count.is_some(), self.gauges());
        for shard in self.shards_mut() {
            let range = count.map(|count| Range { number: shard.range, count });
            let rules = Rules { users: Arc::clone(&users), range, is_on, gauges };
            shard.site.set_guard(Some(Arc::new(rules)));
        }
    }

    fn stored_users(&mut self) -> BTreeMap<String, User> {
        let mut replies = Replies::default();
        self.site.store.execute(&[b"HGETALL", RESERVED], &mut replies);
        let Some(Reply::Array(parts)) = replies.take().pop() else { return BTreeMap::new() };
        let stored = parts.as_chunks::<2>().0.iter().filter_map(|pair| match pair {
            [Reply::Bulk(name), Reply::Bulk(rules)] => {
                let name = std::str::from_utf8(name.strip_prefix(FIELD)?).ok()?;
                let mut user = User::new(self.acl.catalog());
                let rules = std::str::from_utf8(rules).ok()?;
                // A later release can have rules that this one does not know. Such a user may do nothing here.
                let _ = user.apply_all(&rules.split(' ').collect::<Vec<_>>());
                Some((name.to_owned(), user))
            }
            _ => None,
        });
        lean::collect(stored)
    }
}
