//! The users of a server, which are kept in its stores, and the check of their permissions.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use quipu_site::Site;
use quipu_store::CommandSpec;

use quipu_site::TopicKind;

use super::Server;
use crate::acl::{Acl, Denial, Occasion, User, denial_error, file, store_user};
use crate::registry::Client;
use crate::shard::Global;
use crate::shard::script::gauges;

/// The first format in which `FLUSHALL` leaves the reserved key.
const FORMAT: u8 = 5;

/// The check of a client's permissions. It notes each denial in `ACL LOG`.
pub(crate) struct AclCheck<'a> {
    acl: &'a mut Acl,
    global: &'a Global,
    now: u64,
}

impl<'a> AclCheck<'a> {
    pub(crate) const fn new(acl: &'a mut Acl, global: &'a Global, now: u64) -> Self {
        Self { acl, global, now }
    }

    /// Returns the error if the client's user may not run a command.
    #[cold]
    pub(crate) fn deny(
        &mut self,
        client: &Client,
        command: &CommandSpec,
        args: &[&[u8]],
        occasion: Occasion,
    ) -> Option<String> {
        let user = client.user();
        let Some((denial, name)) = self.acl.users().denial(&user, command, args) else {
            let option = self.acl.users().denied_option(&user, command, args)?;
            return Some(format!("ERR {option} option of SORT denied due to insufficient ACL permissions."));
        };
        let (reason, object) = match denial {
            Denial::Command => ("command", name.as_bytes()),
            Denial::Key(at) => ("key", args[at]),
            Denial::Channel(at) => ("channel", args[at]),
        };
        let context = match occasion {
            Occasion::Script => "lua",
            Occasion::Sent if !client.is_in_transaction() => "toplevel",
            _ => "multi",
        };
        self.note_denial(client, &user, [reason, context], object);
        Some(denial_error(occasion, denial, name))
    }

    /// Notes that a user was not allowed to do something. `kind` is the reason and the context.
    pub(crate) fn note_denial(
        &mut self,
        client: &Client,
        user: &str,
        kind: [&'static str; 2],
        object: &[u8],
    ) {
        let info = self.global.tracking.describe(client, self.now);
        self.acl.log.note(user, kind, object, &info, self.now);
    }
}

impl Server {
    /// Returns the error if the client's user may not run a command, and notes it in `ACL LOG`.
    #[inline]
    pub(crate) fn deny(
        &mut self,
        client: &Client,
        command: &CommandSpec,
        args: &[&[u8]],
        occasion: Occasion,
    ) -> Option<String> {
        if self.acl.is_on() { self.acl_check().deny(client, command, args, occasion) } else { None }
    }

    pub(crate) fn acl_check(&mut self) -> AclCheck<'_> {
        let now = self.now();
        AclCheck::new(&mut self.acl, &self.global, now)
    }

    /// Changes the users of a range, or removes those without rules, at all sites. Fails with a reply.
    pub(crate) fn store_users(&mut self, range: u16, users: &[(&str, Option<&User>)]) -> Result<(), String> {
        let shard = self.shards.get_mut(range).ok_or("CLUSTERDOWN the range has moved to another server")?;
        shard.refusal(&self.global.config, true, false).map_or(Ok(()), Err)?;
        if shard.site.store.format() < FORMAT {
            return Err("ERR some sites of the cluster run an older Quipu, which has no users".to_owned());
        }
        for (name, user) in users {
            store_user(&mut shard.site.store, name, *user);
        }
        self.read_users();
        Ok(())
    }

    pub(super) fn refresh_users(&mut self) {
        if self.acl.is_outdated(&self.shards.first().site.store) {
            self.read_users();
        }
    }

    /// Reads the users, and disconnects clients whose users no longer exist, or have lost their channels.
    pub(crate) fn read_users(&mut self) {
        let Self { acl, shards, global, .. } = self;
        acl.read(&shards.first().site.store, &global.config);
        for shard in shards.iter_mut() {
            shard.site.set_guard(Some(acl.guard(global.config.range(shard.range()), gauges(&global.config))));
        }
        let user = |client: &Client| acl.users().get(&client.user());
        let removed = global.clients.iter().filter(|client| user(client).is_none()).map(|client| client.id);
        let denied = global.broker.subscribers().filter(|(kind, name, client)| {
            !user(client).is_some_and(|user| user.allows_channel(name, *kind == TopicKind::Pattern))
        });
        for id in removed.chain(denied.map(|(.., client)| client.id)).collect::<Vec<_>>() {
            global.clients.kill(id);
        }
    }

    /// Reads the configured users, unless the cluster knows them. A joining site takes its cluster's.
    pub(crate) fn load_new_users(&mut self, range: u16) -> Result<(), String> {
        let (config, catalog) = (&self.global.config, self.acl.catalog());
        let (text, users) = match &config.acl_file {
            Some(path) => file::read(catalog, path)?,
            None if config.users.is_empty() => return Ok(()),
            None => (config.users.clone(), file::parse(catalog, "`user` line", &config.users)?),
        };
        let is_done =
            |site: &Site| site.is_loading() || site.only_reads() || file::is_known(&site.store, &text);
        let is_needed = self.shards.get(range).is_some_and(|shard| !is_done(&shard.site));
        if is_needed { self.replace_users(range, &text, &users) } else { Ok(()) }
    }

    pub(crate) fn load_users(&mut self, range: u16, path: &Path) -> Result<(), String> {
        let (text, users) = file::read(self.acl.catalog(), path)?;
        self.replace_users(range, &text, &users)
    }

    /// Replaces all users with those that were read from `text`.
    fn replace_users(
        &mut self,
        range: u16,
        text: &str,
        users: &BTreeMap<String, User>,
    ) -> Result<(), String> {
        let before = Arc::clone(self.acl.users());
        let removed =
            before.iter().filter(|(name, _)| !users.contains_key(*name)).map(|(name, _)| (&**name, None));
        let kept = users.iter().map(|(name, user)| (&**name, Some(user)));
        self.store_users(range, &removed.chain(kept).collect::<Vec<_>>())?;
        self.note_file(range, text);
        Ok(())
    }

    pub(crate) fn save_users(&mut self, range: u16, path: &Path) -> std::io::Result<()> {
        let text = self.acl.users().text();
        file::write(path, &text)?;
        self.note_file(range, &text);
        Ok(())
    }

    fn note_file(&mut self, range: u16, text: &str) {
        if let Some(shard) = self.shards.get_mut(range).filter(|shard| !shard.site.only_reads()) {
            file::note_known(&mut shard.site.store, text);
        }
    }
}
