//! The users in a site's configuration, and the rules for when they replace the cluster's stored users.
//!
//! Users are replicated data, but each site has its own *source* of users: an ACL file or `user` lines. A start applies
//! the source only to a cluster that has never had users. Otherwise an outdated file would bring a retired password back.
//! Later changes need `ACL LOAD`.
//!
//! No source may cause a [`Lockout`]. A start then fails. If the site joins its cluster only later, it keeps that
//! cluster's users, and reports drift.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use quipu_site::Site;

use super::Server;
use crate::acl::file::{self, UserSource};
use crate::acl::lockout::{self, Lockout};
use crate::acl::{Catalog, DEFAULT, User, UserError, has_users, stored_users};
use crate::config::{Config, files};
use crate::registry::Client;

/// The configured users of a range that has not applied them yet, because it has no data or cannot write.
pub(super) struct Pending {
    source: UserSource,
    /// True if the range had no data at its start.
    is_new: bool,
}

impl Pending {
    /// Returns true if the configured users become the first ones of the cluster.
    fn applies_to(&self, site: &Site) -> bool {
        !self.source.users.is_empty() && !site.is_read_replica() && !has_users(site)
    }

    /// Returns the lockout that the configured users would cause.
    fn lockout(&self, catalog: &'static Catalog, site: &Site, config: &Config) -> Option<Lockout> {
        // The first users of a new cluster can be any.
        let is_new_cluster = self.is_new && site.keyspace_stats().keys == 0;
        let applies = !is_new_cluster && self.applies_to(site);
        applies.then(|| find_lockout(catalog, site, config, &self.source))?
    }

    /// Returns the configured users if they are in effect until the range can store them, or `None` if the stored ones
    /// are.
    pub(super) fn provisional_users(
        &self,
        catalog: &'static Catalog,
        site: &Site,
        config: &Config,
    ) -> Option<&BTreeMap<String, User>> {
        let is_in_effect = site.is_loading()
            || self.applies_to(site) && self.lockout(catalog, site, config).is_none();
        is_in_effect.then_some(&self.source.users)
    }
}

/// Returns the lockout that a source would cause. The first users of a single server can be any.
pub(super) fn find_lockout(
    catalog: &'static Catalog,
    site: &Site,
    config: &Config,
    source: &UserSource,
) -> Option<Lockout> {
    if !has_users(site) && site.members().len() <= 1 {
        return None;
    }
    lockout::find(catalog, stored_users(catalog, site), &source.users, config)
}

impl Server {
    /// Reads the configured users for a range that has just been opened, and applies them once it can store them.
    /// Until then, [`Pending::provisional_users`] decides which users are in effect. Fails if they are invalid, or would
    /// cause a lockout.
    pub(crate) fn load_configured_users(&mut self, range: u16) -> Result<(), UserError> {
        let config = &self.global.config;
        let source = UserSource::read(self.acl.catalog(), config, &config.users)?;
        let Some(site) = self.shards.get(range).map(|shard| shard.host.site()) else {
            return Ok(());
        };
        let pending = Pending {
            source,
            is_new: site.is_loading(),
        };

        let source = &pending.source;
        if let Some(lockout) = pending.lockout(self.acl.catalog(), site, &self.global.config) {
            return Err(UserError::Lockout(source.name.clone(), lockout));
        }
        if config.acl_file.is_some()
            && !has_users(site)
            && source.users.is_empty()
            && range == self.shards.first().range()
        {
            self.global.logger.warn(format!(
                "the ACL file {} has no users, so `default` has no password beyond `requirepass`",
                source.name
            ));
        }

        self.pending_users.insert(range, pending);
        self.reload_users();
        self.apply_pending_users();
        Ok(())
    }

    /// Applies the configured users to the ranges that have become ready for them.
    pub(super) fn apply_pending_users(&mut self) {
        if self.pending_users.is_empty() || self.global.script.is_paused() {
            return;
        }

        for range in self.pending_users.keys().copied().collect::<Vec<_>>() {
            let Some(shard) = self.shards.get(range) else {
                self.pending_users.remove(&range);
                continue;
            };

            // A restored directory can be older than the cluster's users.
            let (site, pending) = (shard.host.site(), &self.pending_users[&range]);
            let is_restored = site.is_behind() && !pending.is_new;
            let is_ready = !site.is_loading()
                && (!pending.applies_to(site) || !is_restored && shard.accepts_writes());
            if is_ready && let Some(pending) = self.pending_users.remove(&range) {
                self.apply_pending(range, &pending);
            }
        }
    }

    /// Applies the pending users of a range, and only logs a failure. For the first range, it also disconnects the
    /// clients whose logins have changed.
    fn apply_pending(&mut self, range: u16, pending: &Pending) {
        let provisional_users = Arc::clone(self.acl.users());
        if let Err(error) = self.apply_to_store(range, pending) {
            self.global
                .logger
                .warn(format!("the configured users are not in effect: {error}"));
        }

        self.reload_users();
        if range != self.shards.first().range() {
            return;
        }

        // A client that logged in as a configured user before this point may have used rules that the cluster does not
        // have.
        let users = self.acl.users();
        let is_outdated = |client: &&Rc<Client>| {
            let name = client.user();
            !client.is_own()
                && provisional_users.get(&name).map(User::login_state)
                    != users.get(&name).map(User::login_state)
        };
        let outdated: Vec<_> = self
            .global
            .clients
            .iter()
            .filter(is_outdated)
            .map(|client| client.id)
            .collect();
        for id in outdated {
            self.global.clients.kill(id);
        }

        let default = self.acl.users().get(DEFAULT);
        if let Some(password) = &self.global.config.password
            && default.is_some_and(|user| user.has_only_other_passwords(password))
        {
            self.global.logger.warn(
                "`requirepass` has no effect, because the user `default` has another password: change that with \
                 CONFIG SET requirepass, or with ACL LOAD",
            );
        }
    }

    /// Stores the pending users of a range, if they are its first ones.
    fn apply_to_store(&mut self, range: u16, pending: &Pending) -> Result<(), UserError> {
        let site = self.site(range).map_err(|_| UserError::RangeMoved)?;
        if let Some(lockout) = pending.lockout(self.acl.catalog(), site, &self.global.config) {
            return Err(UserError::Lockout(pending.source.name.clone(), lockout));
        }
        if pending.applies_to(site) {
            self.replace_users(range, &pending.source)?;
        }
        Ok(())
    }

    /// Replaces all users with those of the ACL file, or else of these `user` lines, unless that would cause a lockout.
    pub(crate) fn load_users(&mut self, range: u16, lines: &str) -> Result<(), UserError> {
        let source = UserSource::read(self.acl.catalog(), &self.global.config, lines)?;
        if let Ok(site) = self.site(range)
            && !site.is_loading()
        {
            let config = &self.global.config;
            if let Some(lockout) = find_lockout(self.acl.catalog(), site, config, &source) {
                return Err(UserError::Lockout(source.name, lockout));
            }
            self.pending_users.remove(&range);
        }
        self.replace_users(range, &source)
    }

    /// Replaces all stored users with those of a source.
    fn replace_users(&mut self, range: u16, source: &UserSource) -> Result<(), UserError> {
        let site = self
            .shards
            .get(range)
            .ok_or(UserError::RangeMoved)?
            .host
            .site();
        let before = stored_users(self.acl.catalog(), site);
        let removed: Vec<_> = before
            .keys()
            .filter(|name| !source.users.contains_key(*name))
            .collect();

        let removals = removed.iter().map(|name| (name.as_str(), None));
        let updates = source
            .users
            .iter()
            .map(|(name, user)| (name.as_str(), Some(user)));
        let changes: Vec<_> = removals.chain(updates).collect();
        self.store_users(range, &changes)?;
        if let Some(shard) = self.shards.get_mut(range) {
            shard.request_commit();
        }

        self.global.logger.notice(format!(
            "the users of all sites are now those of {}: {} defined, {} removed",
            source.name,
            source.users.len(),
            removed.len()
        ));
        if !removed.is_empty() {
            let names: Vec<_> = removed.iter().map(|name| name.as_str()).collect();
            self.global.logger.warn(format!(
                "{} lacks these users, so no site has them any more: {}",
                source.name,
                names.join(", ")
            ));
        }
        Ok(())
    }

    /// Writes all users into the ACL file.
    pub(crate) fn save_acl_file(&self, path: &Path) -> std::io::Result<()> {
        let text = self.acl.users().text();
        if text.contains(char::REPLACEMENT_CHARACTER) {
            return Err(std::io::Error::other(
                "a user has U+FFFD, which a start would refuse",
            ));
        }

        files::replace(path, text.as_bytes())
    }

    /// Returns the `user` lines that `CONFIG REWRITE` must write. Returns `None` if the configured lines are current or
    /// invalid, an ACL file is used, or the site is loading.
    pub(crate) fn changed_user_lines(&self) -> Option<String> {
        let catalog = self.acl.catalog();
        let config = &self.global.config;
        let site = self.shards.first().host.site();
        if config.acl_file.is_some() || site.is_loading() {
            return None;
        }

        let text = file::text(stored_users(catalog, site).iter());
        let configured = UserSource::read(catalog, config, &config.users).ok()?;
        (text != file::text(configured.users.iter())).then_some(text)
    }

    /// Records that the configuration file now has these `user` lines.
    pub(crate) fn record_user_lines(&mut self, text: String) {
        self.global.config.users = text;
        self.drift.user_lines = None;
    }

    /// Makes `requirepass` the only password of the stored user `default`, unless that user needs no password.
    /// Without `requirepass`, the user becomes `nopass`.
    pub(crate) fn apply_password(&mut self) -> Result<(), UserError> {
        let first = self.shards.first();
        let stored = stored_users(self.acl.catalog(), first.host.site()).remove(DEFAULT);
        let Some(mut default) = stored.filter(|user| !user.needs_no_password()) else {
            return Ok(());
        };

        default.set_password(self.global.config.password.as_deref());
        self.store_users(first.range(), &[(DEFAULT, Some(&default))])
    }
}
