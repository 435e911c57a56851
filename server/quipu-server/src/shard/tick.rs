//! The periodic work of a shard, around that of its host.

use super::global::Global;
use super::{Shard, ShardHost};
use crate::clock::{monotonic, now};
use crate::config::Config;

impl Shard {
    /// Does the periodic work, every 100 ms. While a script is paused, it skips everything that can change the store.
    pub(crate) fn tick(&mut self, global: &mut Global) {
        self.tick_connections(global);
        if global.script.is_paused() {
            return;
        }

        self.apply_limits(global);
        self.share_long_names(&global.config);
        let has_connection = self.links.has_connection();
        self.drive(global, |host, cx| host.tick(has_connection, cx));
        self.update_status(global);
    }

    /// Removes a batch of expired keys, and commits. Returns true if there may be more.
    pub(crate) fn expire(&mut self, global: &mut Global) -> bool {
        let begin = global.latency.begin();
        let has_more = self.drive(global, ShardHost::expire);
        let now = self.host.site().now();
        global.latency.end("expire-cycle", begin, now);

        self.commit(global);
        has_more
    }

    /// Sets the store's clock, unless a script is paused. A script sees one time from its start to its end.
    pub(crate) fn set_time(&mut self, global: &Global) {
        if !global.script.is_paused() {
            self.host.site_mut().set_time(now());
        }
    }

    /// Resets the liveness timers of all linked sites, after a period in which this site did not read its links.
    pub(crate) fn reset_liveness_timers(&mut self, global: &Global) {
        self.set_time(global);
        for (name, _) in self.links.iter() {
            self.host.site_mut().mark_alive(name);
        }
    }

    /// Does the work that goes on during a script.
    fn tick_connections(&mut self, global: &mut Global) {
        let is_voter = self.host.site().leadership().is_some();
        self.host.wal().disk().set_voter(is_voter);

        // Any site can become a leader, and begin long work, before its next tick.
        global.keepalives.tick();
        self.links.tick(&self.logger);
        self.update_congestion(global);
        global.broker.tick();
    }

    /// Frees what is no longer needed, and passes the limits of memory and disk space to the site.
    fn apply_limits(&mut self, global: &mut Global) {
        self.expire_messages(global);
        self.track_unlinked_members();
        self.free_lazily();
        self.report_memory(global);

        let max_memory = global.config.max_memory;
        let reply_limit = global.clients.ordinary_reply_limit(max_memory);
        self.host.site_mut().limit_replies(reply_limit);
        self.update_script_limit_and_log(&global.config);
        self.apply_space_settings(global);
    }

    /// Updates the state that operators and readiness probes see, and logs its changes.
    fn update_status(&mut self, global: &mut Global) {
        self.log_disk_errors();
        self.log_disk_space();
        self.log_join();
        self.log_clock_events();
        self.has_caught_up = self.has_caught_up || self.is_current();

        let site = self.host.site();
        self.election.update(site, global, &self.logger);
        let is_writable = !self.host.wal().disk().has_error();
        self.home_health.tick(site, is_writable, &self.logger);
        self.invalidate_without_home(global);

        let reads_backlog =
            !self.has_caught_up && self.nats().is_some_and(|session| !session.is_over());
        let home = self.home_site();
        self.lag
            .tick(self.host.site(), home, reads_backlog, monotonic());
    }

    /// Returns true if the site has reached the end of the shared log. A new range must also have that data on disk,
    /// because backups count it from then on.
    fn is_current(&self) -> bool {
        let site = self.host.site();
        !site.is_loading()
            && site.shared_log_confirmed_offset().is_some()
            && !self.host.is_fetching()
    }

    /// Stores this site's long name if it may write, and passes all long names to the logger. A name is *long* if a
    /// `NodeName` can hold only its hash.
    fn share_long_names(&mut self, config: &Config) {
        let may_write = !self.host.site().is_clock_unverified() && self.accepts_writes();
        if may_write && let Some(name) = &config.site {
            self.host.site_mut().declare_long_name(name);
        }
        self.logger.read_names(self.host.site());
    }

    /// Logs the warnings of the disk threads, and the start or end of a WAL failure.
    fn log_disk_errors(&mut self) {
        let disk = self.host.wal().disk();
        let error = if disk.has_error() {
            disk.error().map(|error| error.to_string())
        } else {
            None
        };

        for warning in disk.take_warnings() {
            self.logger.warn(warning);
        }
        self.logger.set_wal_error(error.as_deref());
    }

    /// Logs when the site starts or stops ignoring its host's clock.
    fn log_clock_events(&mut self) {
        for state in self.host.site_mut().take_clock_events() {
            let Some(error) = state.error else {
                self.logger.notice("the clock of this host is used again");
                continue;
            };

            let seconds = error.unsigned_abs().div_ceil(1000);
            let side = if error > 0 { "ahead" } else { "behind" };
            let text = format!(
                "the clock of this host is wrong ({seconds} s {side}): until it is corrected, the site keeps the time of its \
                 cluster and does not become the home"
            );
            self.logger.warn(text);
        }
    }
}
