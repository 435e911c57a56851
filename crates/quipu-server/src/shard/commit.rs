//! The path of changes through a shard: commits, the effects of the site, and the release of replies.

use std::rc::Rc;
use std::time::Duration;

use quipu_crdt::NodeName;
use quipu_site::{Effect, Input, Message, Publication, Site, SnapshotStep, Wal, WalOffset};
use quipu_store::{Mode, Rope};

use super::Shard;
use super::backlog::max_unsynced;
use super::global::Global;
use crate::clock::{monotonic, now};
use crate::config::{Config, Fsync};
use crate::registry::Outgoing;
use crate::storage::disk::DiskProgress;
use crate::storage::wal::FileWal;

/// The longest time for which a transaction or script waits for one sync.
const SYNC_TIMEOUT: Duration = Duration::from_secs(5);

impl Shard {
    /// Appends the changes since the last commit to the WAL as one frame, and hands the WAL to the disk.
    ///
    /// It also sends pending keyspace events and invalidations, wakes the links, releases the replies that are durable,
    /// and updates the backpressure. It does nothing while a script is paused.
    pub(crate) fn commit(&mut self, global: &mut Global) {
        if global.script.is_paused() {
            // All changes of a script are in one frame.
            return;
        }

        let end = self.wal.end();
        self.site.commit(&mut self.wal, now());
        if self.site.needs_poll() {
            self.drive(global, |site, wal, effects| {
                site.step(Input::Poll, wal, now(), effects);
            });
        }

        self.publish_events(global);
        self.invalidate(global, None);
        global.tracking.broadcast(&global.clients);

        let is_urgent = !self.held_replies.is_empty() || self.site.has_unwritten_results(&self.wal);
        let begin = global.latency.begin();
        self.wal.write(is_urgent);
        global.latency.end("aof-write", begin, self.site.now());
        if self.site.has_unsynced_escrow(&self.wal) {
            self.wal.disk().request_sync();
        } else if self.site.syncs.is_due(&self.wal) {
            self.wal.disk().request_sync_once();
        }

        if self.wal.end() != end {
            self.notify_progress();
        }
        self.held_replies.on_commit(self.wal.end());
        self.release_replies(&global.config);
        self.backpressure
            .update(&self.site, &self.wal, global.config.max_memory);

        self.free_lazily();
        self.share_excluded_memory(global);
    }

    /// Writes the complete frames of a running transaction or script to disk, if its pending changes are too large. A
    /// transaction cannot yield, so this blocks the thread until they are synced or [`SYNC_TIMEOUT`] has passed.
    /// Does nothing while the disk has an error.
    #[inline]
    pub(crate) fn spill(&mut self, config: &Config) {
        if self.site.pending_bytes() as u64 > max_unsynced(config.max_memory) {
            self.spill_frames();
        }
    }

    #[cold]
    fn spill_frames(&mut self) {
        if self.wal.disk().has_error() {
            return;
        }
        self.site.spill(&mut self.wal, now().monotonic);
        self.wal.write(true);
        self.wal.disk().wait_for_sync(SYNC_TIMEOUT);
        self.wal.free_frames(WalOffset::ZERO);
        self.notify_progress();
    }

    /// Makes a client's replies wait until everything that they depend on is durable.
    ///
    /// The client's own changes end at the offset `wrote`. They must have reached the operating system, which
    /// keeps them if the process is killed. With `--fsync always` or `log`, replies to reads wait as well,
    /// because they can show changes of other clients. The same holds if all keys are strong: a kill must not
    /// undo what was read. The results from homes end at the offset `decided`.
    pub(crate) fn hold_replies(
        &mut self,
        config: &Config,
        outgoing: &Rc<Outgoing>,
        wrote: WalOffset,
        decided: WalOffset,
    ) {
        let waits_for_others = matches!(config.fsync, Fsync::Always | Fsync::SharedLog)
            || self.site.home_map().mode_of(b"") == Mode::Strong;
        if waits_for_others || wrote > self.wal.written() {
            self.held_replies.push(outgoing, wrote, decided);
            self.request_commit();
        }
    }

    pub(crate) const fn has_held_replies(&self) -> bool {
        !self.held_replies.is_empty()
    }

    /// Sends the held replies whose changes are durable. While a change of escrow rights is unsynced, only synced data
    /// counts as durable, whatever `--fsync` says. If the WAL cannot be written, or `--fsync log` does not know how
    /// much of it the shared log has, a reply waits only for its client's own changes.
    fn release_replies(&mut self, config: &Config) {
        if self.held_replies.is_empty() {
            return;
        }

        let DiskProgress {
            done, mut is_stuck, ..
        } = self.wal.disk().durable();
        let mut done = WalOffset(done);
        if self.site.has_unsynced_escrow(&self.wal) {
            done = done.min(self.wal.synced());
        }
        if config.fsync == Fsync::SharedLog {
            let known = self.site.shared_log_confirmed_offset();
            is_stuck |= known.is_none();
            done = done.min(known.unwrap_or(WalOffset::ZERO));
        }

        self.held_replies.release(done, is_stuck);
    }

    /// Resumes everything that waits for the disk. Call this after the disk has written or synced something.
    pub(crate) fn on_disk_progress(&mut self, global: &mut Global) {
        if self.site.leadership().is_some() && !global.script.is_paused() {
            self.step(global, Input::Poll);
        }

        let config = &global.config;
        self.release_replies(config);
        self.backpressure
            .update(&self.site, &self.wal, config.max_memory);
        if self.site.is_snapshotting() {
            self.request_commit();
        }

        let has_withheld = self.site.take_withheld();
        if has_withheld {
            self.requests.wake_all_links();
        }
        if self.site.syncs.record_progress(&self.wal) || has_withheld || self.site.has_unconfirmed()
        {
            self.notify_progress();
        }
    }

    /// Passes an event to the site, and applies its effects. The next commit writes what it has appended.
    pub(crate) fn step(&mut self, global: &mut Global, input: Input<'_>) {
        let is_message = matches!(input, Input::Received(..));
        let has_grown = self.drive(global, |site, wal, effects| {
            site.step(input, wal, now(), effects);
        });

        if self.site.syncs.is_due(&self.wal) {
            self.request_commit();
        }
        if is_message
            && has_grown
            && let Some(following) = global.migration.following()
        {
            following.progress.record_changes();
        }
    }

    /// Runs a step of the site, and applies its effects. Before the effects, it sends the invalidations, keyspace
    /// events and published messages that the step has made due. Returns true if the WAL has grown.
    pub(super) fn drive(
        &mut self,
        global: &mut Global,
        run_step: impl FnOnce(&mut Site, &mut FileWal, &mut Vec<Effect>),
    ) -> bool {
        let end = self.wal.end();
        let removed = self.site.remote_removals();
        let mut effects = std::mem::take(&mut self.effects);
        self.logger
            .log_events(|| run_step(&mut self.site, &mut self.wal, &mut effects));

        self.count_remote_evictions(global, removed);
        let has_grown = self.wal.end() != end;
        if has_grown {
            self.notify_progress();
        }

        self.invalidate(global, None);
        self.publish_events(global);
        // A request that has waited for the same frame publishes after these messages.
        self.release_messages(global);
        while let Some(site) = self.site.take_link_to_wake() {
            self.wake_link(site);
        }

        for effect in effects.drain(..) {
            self.apply_effect(global, effect);
        }
        self.effects = effects;
        self.share_excluded_memory(global);
        has_grown
    }

    fn apply_effect(&mut self, global: &mut Global, effect: Effect) {
        match effect {
            Effect::Send(name, message) => self.send(global, name, message),
            Effect::Unlink(name, reason) => {
                if let Some(link) = self.links.get_mut(name) {
                    link.close(reason);
                }
            }
            Effect::Answer(number, outcome) => {
                self.requests.add_answer(number, outcome);
                global.clients.enforce_budget(global.config.max_memory);
            }
            Effect::Dial(address) => self.dial(address),
            // The receiver lives as long as the shard's tasks.
            Effect::SharedLog(request) => _ = self.engine_requests.send(request),
            Effect::Snapshot(step) => {
                if matches!(step, SnapshotStep::Begin) {
                    self.request_commit();
                }
                self.wal.disk().save_snapshot(step);
            }
            Effect::DropWalBefore(position) => self.wal.drop_before(position),
            Effect::Confirmed => {
                self.release_replies(&global.config);
                self.confirmed.send_replace(());
                self.free_frames();
            }
            Effect::Publish {
                kind,
                channel,
                payload,
            } => {
                let message = Publication {
                    kind,
                    channel: &channel,
                    payload: &payload,
                };
                self.publish(global, message);
            }
            Effect::Subscribers(name, barrier) => {
                if let Some(link) = self.links.get_mut(name) {
                    link.confirm_barrier(barrier);
                    self.requests.link_waker(name).notify_one();
                }
            }
            Effect::LinkState(name, state) => self.logger.log_link_state(name.as_str(), &state),
        }
    }

    /// Queues a message on the link to a site, and drops it if there is no link. A read replica has no links, and sends
    /// through NATS instead.
    fn send(&mut self, global: &mut Global, name: NodeName, message: Rope) {
        global.counters.sent_to_sites += message.len() as u64;
        if self.site.is_read_replica() {
            if let Some(session) = self.nats() {
                session.send_request(name.as_str(), message.into_vec());
            }
        } else if let Some(link) = self.links.get_mut(name) {
            let is_urgent = Message::is_urgent(message.piece_at(0));
            link.send(message);
            if is_urgent {
                self.wake_link(name);
            }
        }
    }

    /// Makes the link to a site send at once, without its pause between small batches.
    fn wake_link(&mut self, name: NodeName) {
        self.requests.link_waker(name).notify_one();
        self.notify_progress();
    }

    /// Transfers the leadership of an elected home, if this site has it. Returns the successor.
    pub(crate) fn transfer_leadership(&mut self, global: &mut Global) -> Option<NodeName> {
        let mut successor = None;
        self.drive(global, |site, wal, effects| {
            successor = site.transfer_leadership(wal, now(), effects);
        });
        self.commit(global);
        successor
    }

    /// Sets the store's clock, unless a script is paused. A script sees one time from its start to its end.
    pub(crate) fn set_time(&mut self, global: &Global) {
        if !global.script.is_paused() {
            self.site.set_time(now());
        }
    }

    /// Resets the liveness timers of all linked sites, after a period in which this site did not read its links.
    pub(crate) fn reset_liveness_timers(&mut self, global: &Global) {
        self.set_time(global);
        for (name, _) in self.links.iter() {
            self.site.mark_alive(name);
        }
    }

    /// Does the periodic work, every 100 ms. While a script is paused, it skips everything that can change the store.
    pub(crate) fn tick(&mut self, global: &mut Global) {
        self.wal.disk().set_voter(self.site.leadership().is_some());
        // Any site can become a leader, and begin long work, before its next tick.
        global.keepalives.tick();
        self.links.tick(&self.logger);
        self.update_congestion(global);
        global.broker.tick();

        if global.script.is_paused() {
            return;
        }
        if !self.site.is_loading() {
            self.has_caught_up |= self.site.shared_log_confirmed_offset().is_some();
        }

        self.expire_messages(global);
        self.track_unlinked_members();
        self.free_lazily();
        self.release_draft_for_other_ranges(global);
        let reply_limit = global
            .clients
            .ordinary_reply_limit(global.config.max_memory);
        self.site.limit_replies(reply_limit);

        self.update_script_limit_and_log(&global.config);
        self.log_disk_errors();
        self.site.set_link_expected(self.links.has_connection());
        self.set_time(global);
        self.log_clock_events();
        self.share_long_names(&global.config);
        // Keys that have just expired are reported before they are removed.
        self.report_expired(global);

        let snapshots = self.wal.disk().snapshots();
        if let Some(ended) = snapshots.ended
            && self.last_snapshot != Some(ended)
        {
            let size = (snapshots.completed >= Some(ended)).then_some(snapshots.size);
            self.last_snapshot = Some(ended);
            self.step(global, Input::SnapshotSaved(WalOffset(ended), size));
        }

        let is_stuck =
            self.election
                .is_disk_stuck(&self.site, &self.wal, 2 * global.config.failover.after);
        self.site.set_unwritable(is_stuck);
        self.step(global, Input::Tick);
        self.commit(global);

        self.election.update(&self.site, global, &self.logger);
        self.home_health
            .tick(&mut self.site, &self.wal, &self.directory, &self.logger);
        self.invalidate_without_home(global);
        let reads_backlog =
            !self.has_caught_up && self.nats().is_some_and(|session| !session.is_over());
        self.lag
            .tick(&self.site, self.home_site(), reads_backlog, monotonic());
        self.free_frames();
    }

    /// Stores this site's long name if it may write, and passes all long names to the logger. A name is *long* if a
    /// `NodeName` can hold only its hash.
    fn share_long_names(&mut self, config: &Config) {
        let may_write = !self.site.is_clock_unverified() && self.accepts_writes(config);
        if may_write && let Some(name) = &config.site {
            self.site.declare_long_name(name);
        }
        self.logger.read_names(&self.site);
    }

    /// Logs the warnings of the disk threads, and the start or end of a WAL failure.
    fn log_disk_errors(&mut self) {
        let disk = self.wal.disk();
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
        for state in self.site.take_clock_events() {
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

    /// Removes a batch of expired keys, and commits. Returns true if there may be more.
    pub(crate) fn expire(&mut self, global: &mut Global) -> bool {
        if global.script.is_paused() {
            return false;
        }

        let begin = global.latency.begin();
        let has_more = self.site.expire(now());
        global.latency.end("expire-cycle", begin, self.site.now());
        self.commit(global);
        has_more
    }

    /// Commits, and saves about `size` bytes of the running snapshot. Returns false, and does nothing, if no snapshot is
    /// running, the disk's queue is full, or a script is paused.
    pub(crate) fn save_snapshot_chunk(&mut self, global: &mut Global, size: usize) -> bool {
        if global.script.is_paused() || !self.site.is_snapshotting() || !self.wal.disk().has_room()
        {
            return false;
        }

        self.commit(global);
        let size = size.max(self.site.min_snapshot_chunk());
        self.step(global, Input::SnapshotWritable(size));
        true
    }

    /// Frees the cached frames that all linked sites have. Unlinked sites later get them from the WAL's files.
    fn free_frames(&mut self) {
        let linked = self.site.peers().filter(|(_, peer)| peer.is_linked());
        let needed = linked.map(|(_, peer)| peer.confirmed_offset()).min();
        self.wal.free_frames(needed.unwrap_or(WalOffset::MAX));
    }
}
