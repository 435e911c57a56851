//! Running commands on a shard: the availability checks before a command, and the keyspace events and client tracking
//! after it.

use std::collections::BTreeSet;

use quipu_crdt::NodeName;
use quipu_site::{Rejection, Task, UndeclaredRead};
use quipu_store::{CommandSpec, Database, ELECTED, Mode, Output};

use super::global::Global;
use super::{Shard, ShardHost, Unavailable};
use crate::config::Config;
use crate::logging::Level;

impl Shard {
    /// Runs a command of the store in a database, and publishes its keyspace events. `args` begin with its name.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(crate) fn run(
        &mut self,
        global: &Global,
        database: Database,
        command: &CommandSpec,
        args: &[&[u8]],
        out: &mut dyn Output,
    ) {
        self.host.site_mut().run(database, command, &args[1..], out);
        self.publish_events(global);
    }

    /// Publishes the keyspace events that the store has raised or received.
    #[inline]
    pub(crate) fn publish_events(&mut self, global: &Global) {
        if self.host.site().has_events() {
            self.publish_pending_events(global);
        }
    }

    #[cold]
    fn publish_pending_events(&mut self, global: &Global) {
        for event in self.host.site_mut().take_events() {
            global
                .broker
                .events()
                .publish(&event, global.broker.channels());
        }
    }

    /// Records the keys that a client reads with a command, if it uses tracking.
    #[inline]
    pub(crate) fn track_reads(
        &mut self,
        global: &Global,
        client: u64,
        database: usize,
        command: &CommandSpec,
        args: &[&[u8]],
    ) {
        if global.tracking.is_on() && !command.writes && global.tracking.tracks_reads(client) {
            self.track_keys(global, client, database, &command.keys_of(args));
        }
    }

    /// Records the keys that a forwarded script declares. Returns true if the home must list its other reads.
    pub(crate) fn track_script(
        &mut self,
        global: &Global,
        client: u64,
        database: usize,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> bool {
        let is_tracked =
            global.tracking.is_on() && command.is_script() && global.tracking.tracks_reads(client);
        if is_tracked {
            self.track_keys(global, client, database, &command.keys_of(args));
        }
        is_tracked
    }

    /// Tracks the undeclared keys that the scripts of a forwarded task have read, and invalidates those that have
    /// changed since. Invalidates all of the client's keys if the result does not list the reads.
    #[cold]
    pub(crate) fn track_result(
        &mut self,
        global: &mut Global,
        client: u64,
        task: &Task,
        result: &[u8],
    ) {
        let Some(reads) = self.host.site_mut().undeclared_reads(task, result) else {
            return global.tracking.send(&global.clients, client, None);
        };

        let mut stale = BTreeSet::new();
        for UndeclaredRead {
            database,
            keys,
            is_stale,
        } in reads
        {
            if is_stale {
                stale.extend(keys);
            } else {
                let keys: Vec<_> = keys.iter().map(Vec::as_slice).collect();
                self.track_keys(global, client, database, &keys);
            }
        }

        for key in stale {
            global
                .tracking
                .send(&global.clients, client, Some([key].into()));
        }
    }

    /// Records that a tracking client has read these keys.
    fn track_keys(&mut self, global: &Global, client: u64, database: usize, keys: &[&[u8]]) {
        global.tracking.record_reads(
            self.host.site_mut(),
            global.config.max_memory,
            client,
            database,
            keys,
        );
    }

    /// Sends invalidations for the changed keys to tracking clients. `author` is the client that changed them, if
    /// known.
    #[inline]
    pub(crate) fn invalidate(&mut self, global: &mut Global, author: Option<u64>) {
        let author_of = |request: Option<u64>, key: &[u8]| match request {
            Some(number) => self.requests.writer_of(number, key),
            None => author,
        };
        global
            .tracking
            .invalidate(self.host.site_mut(), &global.clients, &author_of);
    }

    /// Invalidates all keys when the home of strong ones is lost, because their changes no longer arrive.
    pub(super) fn invalidate_without_home(&mut self, global: &mut Global) {
        let site = self.host.site();
        let is_lost = |home: &str| match home {
            // The other voters can elect a new leader long before commands to the old leader time out.
            ELECTED => site
                .election()
                .is_some_and(|status| status.leader.is_none()),
            _ => !home.is_empty() && !site.is_reachable(home),
        };

        let used: BTreeSet<&str> = site
            .home_map()
            .modes()
            .filter(|(_, mode)| *mode == Mode::Strong)
            .filter_map(|(prefix, _)| site.home_of(prefix))
            .collect();
        let lost: BTreeSet<NodeName> = used
            .into_iter()
            .filter(|home| is_lost(home))
            .map(NodeName::new)
            .collect();

        // A read replica has no links, and its clients accept stale data.
        if !lost.is_subset(&self.lost_homes) && !site.is_read_replica() {
            self.host.site_mut().invalidate_all();
            self.invalidate(global, None);
        }
        self.lost_homes = lost;
    }

    /// Serves the clients that wait for elements which the last command has added.
    #[inline]
    pub(crate) fn serve_blocked(&mut self, global: &mut Global) {
        if self.host.site().can_serve_blocked() {
            self.drive(global, ShardHost::serve_blocked);
        }
    }

    /// Sets the memory limit of scripts to `maxmemory`, and logs the messages that scripts have passed to `redis.log`.
    pub(crate) fn update_script_limit_and_log(&mut self, config: &Config) {
        self.host.site_mut().limit_script_memory(
            usize::try_from(config.max_memory)
                .ok()
                .filter(|max| *max > 0),
        );

        let log = self.host.site_mut().take_script_log();
        for (level, text) in log.messages {
            let level = [Level::Debug, Level::Verbose, Level::Notice]
                .get(usize::from(level))
                .copied();
            self.logger
                .log(level.unwrap_or(Level::Warning), format!("script: {text}"));
        }
        if log.dropped > 0 {
            self.logger.notice(format!(
                "scripts log too much: {} messages were dropped",
                log.dropped
            ));
        }
    }

    /// Fails if the shard cannot run a command on keys now. `grows` is true if the command can need more memory.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(crate) fn check_available(&self, writes: bool, grows: bool) -> Result<(), Unavailable> {
        let rejection = self.host.site().rejection(grows);
        if rejection.is_none() && !(writes && self.host.refuses_writes()) {
            return Ok(());
        }
        self.explain_unavailability(rejection)
    }

    /// Fails if the shard cannot run a read now.
    pub(crate) fn check_can_read(&self) -> Result<(), Unavailable> {
        self.check_available(false, false)
    }

    /// Fails if the shard cannot run a write that needs no further memory.
    pub(crate) fn check_can_write(&self) -> Result<(), Unavailable> {
        self.check_available(true, false)
    }

    /// Fails if the shard cannot run a write that can need more memory.
    pub(crate) fn check_can_grow(&self) -> Result<(), Unavailable> {
        self.check_available(true, true)
    }

    /// Returns true if the shard accepts writes that need no further memory.
    pub(crate) fn accepts_writes(&self) -> bool {
        self.check_can_write().is_ok()
    }

    /// Fails if the shard cannot run a call now. It looks at the arguments, since some calls of a write command only read.
    #[cold]
    pub(crate) fn check_call(
        &self,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Result<(), Unavailable> {
        // A read replica admits every script. The script then fails at its first write.
        let only_reads = command.only_reads(&args[1..])
            || self.host.site().is_read_replica() && command.is_script();
        self.check_available(command.writes && !only_reads, command.grows && !only_reads)
    }

    /// Fails if a call would remove or overwrite data at a restored site. `args` begin with its name.
    #[inline]
    pub(crate) fn check_removal(
        &self,
        command: &CommandSpec,
        args: &[&[u8]],
    ) -> Result<(), Unavailable> {
        if self.host.site().refuses_removal(command, &args[1..]) {
            return Err(Unavailable::Restored);
        }
        Ok(())
    }

    /// Returns the reason why a command is refused. Returns `Ok` if the disk has recovered since the caller's check.
    #[cold]
    fn explain_unavailability(&self, rejection: Option<Rejection>) -> Result<(), Unavailable> {
        let error = match rejection {
            _ if self.host.site().is_witness() => Unavailable::Witness,
            Some(Rejection::Loading) if self.host.site().is_bootstrapping() => {
                Unavailable::Bootstrapping
            }
            Some(Rejection::Loading) => Unavailable::Loading,
            Some(Rejection::Full) => Unavailable::OutOfMemory,
            _ if let Some(pending) = self.host.site().pending_join() => pending.into(),
            _ if self.host.site().is_read_replica() => Unavailable::ReadOnly,
            Some(Rejection::DiskFull) => Unavailable::DiskFull,
            None if self.host.lacks_shared_log() => Unavailable::SharedLogUnreachable,
            None => match self.host.wal().disk().error() {
                Some(error) => Unavailable::WalUnwritable(error),
                None => return Ok(()),
            },
        };
        Err(error)
    }
}
