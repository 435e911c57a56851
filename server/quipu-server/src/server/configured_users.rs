//! The users in a site's configuration, and the rules for when they replace the cluster's stored users.
//!
//! Users are replicated data, but each site has its own *source* of users: an ACL file or `user` lines. A site applies
//! its source at startup only if the operator has changed it. Otherwise every restart would undo the changes made at
//! other sites. To detect a change, the store records the source that each site has last *applied*, and the *latest*
//! source that any site has loaded or saved.
//!
//! No source may cause a [`Lockout`]. A start then fails. If the site learns its cluster's users only later, it keeps
//! those, and reports drift.

use std::collections::BTreeMap;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;

use quipu_site::Site;

use super::Server;
use crate::acl::file::{self, UserSource, UserSourceKind};
use crate::acl::lockout::{self, Lockout};
use crate::acl::{Catalog, DEFAULT, User, UserError, Users, stored_users};
use crate::config::{Config, files};
use crate::registry::Client;

/// The configured users of a range that has not applied them yet, because it has no data or cannot write.
pub(super) struct Pending {
    source: UserSource,
    /// True if the range had no data at its start.
    is_new: bool,
}

impl Pending {
    /// Returns true if the configured users are meant to replace the stored ones.
    fn is_change(&self, catalog: &'static Catalog, site: &Site, config: &Config) -> bool {
        let source = &self.source;
        if site.is_read_replica() {
            return false;
        }

        match (source.kind, file::applied_at(site)) {
            (UserSourceKind::None, _) => false,
            // The last `user` line may have been removed, or there never was one.
            (UserSourceKind::Lines, applied) if source.users.is_empty() => {
                applied.is_some_and(|applied| {
                    applied.kind == UserSourceKind::Lines && !applied.matches(source)
                })
            }
            (_, Some(applied)) => !applied.matches(source) && !file::is_latest(site, source),
            // The site that has created the cluster may have had a damaged file.
            (_, None) if self.is_new => {
                let has_login = |users| Users::new(catalog, users, config).has_login();
                let is_rescue =
                    !has_login(stored_users(catalog, site)) && has_login(source.users.clone());
                !source.users.is_empty() && (!file::has_users(site) || is_rescue)
            }
            (_, None) => !file::is_latest(site, source),
        }
    }

    /// Returns the lockout that the configured users would cause as a change.
    fn lockout(&self, catalog: &'static Catalog, site: &Site, config: &Config) -> Option<Lockout> {
        // The first users of a new cluster can be any.
        let is_new_cluster = self.is_new && site.keyspace_stats().keys == 0;
        let applies = !is_new_cluster && self.is_change(catalog, site, config);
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
            || self.is_change(catalog, site, config)
                && self.lockout(catalog, site, config).is_none();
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
    if !file::has_users(site) && site.members().len() <= 1 {
        return None;
    }
    lockout::find(catalog, stored_users(catalog, site), &source.users, config)
}

impl Server {
    /// Reads the configured users for a range that has just been opened, and applies them once it can store them.
    /// Until then, [`Pending::provisional_users`] decides which users are in effect. Fails if they are invalid, or would
    /// cause a lockout.
    pub(crate) fn load_configured_users(&mut self, range: u16) -> Result<(), UserError> {
        let source = UserSource::of(self.acl.catalog(), &self.global.config)?;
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
        if source.kind == UserSourceKind::File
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

            // A restored directory has an old record of the file, so it would mistake an outdated file for a newly
            // edited one.
            let is_restored = shard.host.site().is_behind() && !self.pending_users[&range].is_new;
            let is_ready = !shard.host.site().is_loading()
                && (shard.host.site().is_read_replica() || !is_restored && shard.accepts_writes());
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
                 CONFIG SET requirepass, or in the user's line",
            );
        }
    }

    /// Replaces the stored users if the source has changed, or else only records the source as applied. Then propagates
    /// a changed `requirepass`. Does nothing at a read replica.
    fn apply_to_store(&mut self, range: u16, pending: &Pending) -> Result<(), UserError> {
        let site = self
            .shards
            .get(range)
            .ok_or(UserError::RangeMoved)?
            .host
            .site();
        let (catalog, config) = (self.acl.catalog(), &self.global.config);
        let source = &pending.source;

        if site.is_read_replica() {
            return Ok(());
        }

        if let Some(lockout) = pending.lockout(catalog, site, config) {
            return Err(UserError::Lockout(source.name.clone(), lockout));
        }
        if pending.is_change(catalog, site, config) {
            self.replace_users(range, source)?;
        } else {
            if pending.is_new && !source.users.is_empty() && !file::is_latest(site, source) {
                self.global.logger.warn(format!(
                    "this site has taken the users of its cluster, not those of {}: ACL LIST shows them",
                    source.name
                ));
            }
            self.record_applied(range, source);
        }

        self.propagate_password_change(range)
    }

    /// Replaces all users with those of the ACL file, unless that would cause a lockout.
    pub(crate) fn load_acl_file(&mut self, range: u16, path: &Path) -> Result<(), UserError> {
        let source = UserSource::file(self.acl.catalog(), path)?;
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

    /// Replaces all stored users with those of a source, and records the source as the latest.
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
        self.record_latest(range, source);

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

    /// Writes all users into the ACL file, and records it as the latest source.
    pub(crate) fn save_acl_file(&mut self, range: u16, path: &Path) -> std::io::Result<()> {
        let text = self.acl.users().text();
        if text.contains(char::REPLACEMENT_CHARACTER) {
            return Err(std::io::Error::other(
                "a user has U+FFFD, which a start would refuse",
            ));
        }

        let source = UserSource::saved(UserSourceKind::File, text);
        files::replace(path, &source.content)?;
        self.record_latest(range, &source);
        Ok(())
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
        let configured = UserSource::of(catalog, config).ok()?;
        (text != file::text(configured.users.iter())).then_some(text)
    }

    /// Records that the configuration file now has these `user` lines.
    pub(crate) fn record_user_lines(&mut self, text: String) {
        self.global.config.users.clone_from(&text);
        self.drift.user_lines = None;
        let source = UserSource::saved(UserSourceKind::Lines, text);
        for range in self.shards.ranges() {
            self.record_latest(range, &source);
        }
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

    /// Replaces the site's previous `requirepass` with the current one among the passwords of `default`, if it is
    /// there.
    fn propagate_password_change(&mut self, range: u16) -> Result<(), UserError> {
        let Some(password) = &self.global.config.password else {
            return Ok(());
        };
        let Some(site) = self.shards.get(range).map(|shard| shard.host.site()) else {
            return Ok(());
        };
        let Some(mut default) = stored_users(self.acl.catalog(), site).remove(DEFAULT) else {
            return Ok(());
        };

        let former = file::password_at(site);
        if former.is_some_and(|former| default.replace_password(&former, password)) {
            self.store_users(range, &[(DEFAULT, Some(&default))])?;
            self.global.logger.notice(
                "`requirepass` has changed, and so has the password of `default` at all sites",
            );
        }
        self.record_password(range);
        Ok(())
    }

    /// Records the hash of `requirepass`, so that a later start can detect a change. It is recorded only if `default`
    /// has that password, because the other sites then know the hash anyway.
    pub(super) fn record_password(&mut self, range: u16) {
        let Some(password) = &self.global.config.password else {
            return;
        };
        let Some(shard) = self.shards.get_mut(range) else {
            return;
        };

        let default = stored_users(self.acl.catalog(), shard.host.site()).remove(DEFAULT);
        if default.is_some_and(|default| default.has_password(password)) {
            file::record_password(shard.host.site_mut(), password);
        }
    }

    /// Records a source as the cluster's latest one, and as applied by this site. Does nothing at a read replica.
    fn record_latest(&mut self, range: u16, source: &UserSource) {
        if let Some(shard) = self.shards.get_mut(range)
            && !shard.host.site().is_read_replica()
        {
            file::record_latest(shard.host.site_mut(), source);
            self.record_applied(range, source);
        }
    }

    /// Records that this site has applied a source, so that a restart does not apply it again.
    fn record_applied(&mut self, range: u16, source: &UserSource) {
        if let Some(shard) = self.shards.get_mut(range) {
            file::record_applied(shard.host.site_mut(), source);
            shard.request_commit();
        }
    }
}
