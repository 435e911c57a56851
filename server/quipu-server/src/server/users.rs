//! The users of a server, which are kept in its stores, and the check of their permissions.
//!
//! A site's *configured* users come from its ACL file or `user` lines. They are *pending* until the store is ready for
//! them, and *provisional* if they are in effect meanwhile. See `configured_users.rs`.

use quipu_site::TopicKind;
use quipu_store::{CommandSpec, ErrorReply};
use std::io;

use super::Server;
use crate::acl::{
    Acl, CallContext, Denial, User, UserError, denial_error, sort_option_error, store_user,
};
use crate::net::auth;
use crate::registry::Client;
use crate::shard::Global;
use crate::shard::script::gauges;

/// The error for a change of users while the site's provisional users are in effect.
const AWAITS_MEMBERS: &str = "LOADING this site uses its own ACL file until it has caught up with all members: \
    change users at another site, or run ACL LOAD";

/// The reason why a user may not run a command. It is displayed as the error reply.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PermissionError {
    #[error("{}", denial_error(*.call_context, *.denial, .command))]
    Denied {
        call_context: CallContext,
        denial: Denial,
        command: &'static str,
    },
    /// `BY` and `GET` read keys that the call does not name.
    #[error("{}", sort_option_error(.0))]
    SortOption(&'static str),
}

impl From<PermissionError> for ErrorReply {
    fn from(error: PermissionError) -> Self {
        error.to_string().into()
    }
}

/// The check of a client's permissions. It records each denial in `ACL LOG`, except that of an option of `SORT`.
pub(crate) struct AclCheck<'a> {
    acl: &'a mut Acl,
    global: &'a Global,
    now: u64,
}

impl<'a> AclCheck<'a> {
    pub(crate) const fn new(acl: &'a mut Acl, global: &'a Global, now: u64) -> Self {
        Self { acl, global, now }
    }

    /// Fails if the client's user may not run a command.
    #[cold]
    pub(crate) fn check(
        &mut self,
        client: &Client,
        command: &CommandSpec,
        args: &[&[u8]],
        call_context: CallContext,
    ) -> Result<(), PermissionError> {
        if client.is_measuring() && command.name == "memory|usage" {
            return Ok(());
        }

        let user = client.user();
        let Some((denial, name)) = self.acl.users().denial(&user, command, args) else {
            return match self.acl.users().denied_option(&user, command, args) {
                Some(option) => Err(PermissionError::SortOption(option)),
                None => Ok(()),
            };
        };

        let (reason, object) = match denial {
            Denial::Command => ("command", name.as_bytes()),
            Denial::Key(at) => ("key", args[at]),
            Denial::Channel(at) => ("channel", args[at]),
        };
        let context = match call_context {
            CallContext::Script => "lua",
            CallContext::Sent if !client.is_in_transaction() => "toplevel",
            _ => "multi",
        };
        self.record_denial(client, &user, [reason, context], object);

        Err(PermissionError::Denied {
            call_context,
            denial,
            command: name,
        })
    }

    /// Adds an entry to `ACL LOG`. `kind` is the reason and the context.
    pub(crate) fn record_denial(
        &mut self,
        client: &Client,
        user: &str,
        kind: [&'static str; 2],
        object: &[u8],
    ) {
        let info = self.global.tracking.describe(client, self.now);
        self.acl.log.record(user, kind, object, &info, self.now);
    }
}

impl Server {
    /// Returns true if a client needs a login, but another server would need no secret. No server may connect then.
    pub(crate) fn lacks_secret(&self) -> bool {
        !self.global.config.has_secret() && self.acl.users().restrict_strangers()
    }

    /// Returns the secrets that other servers can prove: at least one. Without a configured secret, that is an empty
    /// one, or one that nobody knows if the server [needs one](Self::lacks_secret).
    pub(crate) fn secrets(&self) -> io::Result<Vec<String>> {
        let config = &self.global.config;
        Ok(if config.has_secret() {
            config.secrets().map(str::to_owned).collect()
        } else if self.lacks_secret() {
            vec![auth::challenge()?.to_string()]
        } else {
            vec![String::new()]
        })
    }

    /// Fails if the client's user may not run a command. `AclCheck` says which denials enter `ACL LOG`.
    #[inline]
    pub(crate) fn check_permission(
        &mut self,
        client: &Client,
        command: &CommandSpec,
        args: &[&[u8]],
        call_context: CallContext,
    ) -> Result<(), PermissionError> {
        if self.acl.is_on() {
            self.acl_check().check(client, command, args, call_context)
        } else {
            Ok(())
        }
    }

    pub(crate) fn acl_check(&mut self) -> AclCheck<'_> {
        let now = self.now();
        AclCheck::new(&mut self.acl, &self.global, now)
    }

    /// Writes users to the store of a range, from where they replicate to all sites, and reloads the users. A user that
    /// is given as `None` is removed.
    pub(crate) fn store_users(
        &mut self,
        range: u16,
        users: &[(&str, Option<&User>)],
    ) -> Result<(), UserError> {
        let shard = self.shards.get_mut(range).ok_or(UserError::RangeMoved)?;
        shard
            .check_can_write()
            .map_err(|error| UserError::WritesRefused(error.into()))?;
        let (catalog, config) = (self.acl.catalog(), &self.global.config);
        let pending = self.pending_users.get(&range);
        if pending
            .and_then(|pending| pending.provisional_users(catalog, shard.host.site(), config))
            .is_some()
        {
            return Err(UserError::WritesRefused(AWAITS_MEMBERS.into()));
        }

        for (name, user) in users {
            store_user(shard.host.site_mut(), name, *user);
        }
        self.reload_users();
        Ok(())
    }

    /// Applies pending users, and reloads the users if they may have changed.
    pub(super) fn refresh_users(&mut self) {
        self.apply_pending_users();
        if self.acl.is_outdated(self.shards.first().host.site()) {
            self.reload_users();
        }
    }

    /// Reloads the users from the first shard, and gives every shard new permission checks for forwarded scripts.
    /// Disconnects the clients whose user no longer exists, or may no longer use a channel that they subscribe to.
    pub(crate) fn reload_users(&mut self) {
        let Self {
            acl,
            shards,
            global,
            pending_users,
            ..
        } = self;
        let first = shards.first();
        let provisional_users = pending_users.get(&first.range()).and_then(|pending| {
            pending.provisional_users(acl.catalog(), first.host.site(), &global.config)
        });
        acl.read(first.host.site(), &global.config, provisional_users);

        for shard in shards.iter_mut() {
            let guard = acl.guard(global.config.range(shard.range()), gauges(&global.config));
            shard.host.site_mut().set_guard(Some(guard));
        }

        let user = |client: &Client| acl.users().get(&client.user());
        let removed = global
            .clients
            .iter()
            .filter(|client| user(client).is_none())
            .map(|client| client.id);
        let denied = global.broker.subscribers().filter(|(kind, name, client)| {
            !user(client).is_some_and(|user| user.allows_channel(name, *kind == TopicKind::Pattern))
        });
        let ids: Vec<_> = removed
            .chain(denied.map(|(.., client)| client.id))
            .collect();
        for id in ids {
            global.clients.kill(id);
        }
    }
}
