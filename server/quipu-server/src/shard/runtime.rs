//! The shard as the runtime of its [`Host`](quipu_site::Host): it calls the host, and carries out the actions.
//!
//! The host decides what happens, and in which order. This file only connects it to clients, links and the disk.

use quipu_crdt::NodeName;
use quipu_site::{
    Action, Backlog, Barrier, Effect, HostContext, Input, Publication, Wal, WalOffset,
};
use quipu_store::Rope;

use super::global::Global;
use super::{Shard, ShardHost};
use crate::clock::now;
use crate::registry::DeliveryTime;

/// Calls of the host. Each is described there.
impl Shard {
    pub(crate) fn commit(&mut self, global: &mut Global) {
        self.drive(global, ShardHost::commit);
    }

    pub(crate) fn step(&mut self, global: &mut Global, input: Input<'_>) {
        if self.host.is_catching_up() {
            // The site may have unloaded its keys, and the next chunks need their memory.
            self.free_lazily();
            self.report_memory(global);
        }

        let end = self.host.wal().end();
        self.drive(global, |host, cx| host.step(input, cx));
        self.record_join_input(input);

        if matches!(input, Input::Received(..))
            && self.host.wal().end() != end
            && let Some(following) = global.migration.following()
        {
            following.progress.record_changes();
        }
    }

    pub(crate) fn fill_link(
        &mut self,
        global: &mut Global,
        name: NodeName,
        room: usize,
        backlog: Backlog,
    ) {
        self.drive(global, |host, cx| host.fill_link(name, room, backlog, cx));
    }

    pub(crate) fn begin_barrier(
        &mut self,
        global: &mut Global,
        barrier: Barrier,
        wrote: WalOffset,
    ) -> WalOffset {
        self.drive(global, |host, cx| host.begin_barrier(barrier, wrote, cx))
    }

    pub(crate) fn flush_request(&mut self, global: &mut Global, number: u64) {
        self.host.flush_request(number);
        self.apply_actions(global);
    }

    /// Calls the host, sends the notifications that the call has made due, and then carries out its actions.
    pub(crate) fn drive<T>(
        &mut self,
        global: &mut Global,
        call: impl FnOnce(&mut ShardHost, HostContext) -> T,
    ) -> T {
        let cx = HostContext {
            now: now(),
            is_script_paused: global.script.is_paused(),
            max_memory: global.config.max_memory,
        };
        let removed = self.host.site().remote_removals();
        let result = self.logger.log_events(|| call(&mut self.host, cx));

        if !cx.is_script_paused {
            self.count_remote_evictions(global, removed);
            self.invalidate(global, None);
            self.publish_events(global);
            // A request that has waited for the same frame publishes after these messages.
            self.release_messages(global);
        }

        self.apply_actions(global);
        self.share_excluded_memory(global);
        result
    }
}

/// Actions and effects.
impl Shard {
    fn apply_actions(&mut self, global: &mut Global) {
        while let Some(action) = self.host.next_action() {
            match action {
                Action::Effect(effect) => self.apply_effect(global, effect),
                Action::Release(outgoing) => outgoing.release(),
                Action::Disconnect(outgoing) => outgoing.disconnect(),
                Action::Commit => self.request_commit(),
                Action::Committed => self.end_commit(global),
                Action::Progress => self.notify_progress(),
                Action::WakeLink(name) => {
                    // The link then skips its pause between small batches.
                    self.requests.link_waker(name).notify_one();
                    self.notify_progress();
                }
                Action::WakeAllLinks => self.requests.wake_all_links(),
                Action::ResumeWrites => self.writes_resumed.notify_waiters(),
            }
        }
    }

    fn end_commit(&mut self, global: &mut Global) {
        global.tracking.broadcast(&global.clients);
        self.free_lazily();

        let took = self.host.wal_mut().take_write_time();
        let now = self.host.site().now();
        global.latency.record("aof-write", took, now);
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
            Effect::Snapshot(step) => self.host.wal().disk().save_snapshot(step),
            Effect::DropWalBefore(position) => self.host.drop_wal_before(position),
            Effect::Confirmed => self.confirmed.send_replace(()),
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
                self.publish(global, message, DeliveryTime::AfterWrites);
            }
            Effect::Subscribers(name, barrier) => {
                if let Some(link) = self.links.get_mut(name) {
                    link.confirm_barrier(barrier);
                }
            }
            Effect::LinkState(name, state) => self.logger.log_link_state(name.as_str(), &state),
        }
    }

    /// Queues a message on the link to a site, and drops it if there is no link. A read replica has no links, and sends
    /// through NATS instead.
    fn send(&mut self, global: &mut Global, name: NodeName, message: Rope) {
        global.counters.sent_to_sites += message.len() as u64;
        if self.host.site().is_read_replica() {
            if let Some(session) = self.nats() {
                session.send_request(name.as_str(), message.into_vec());
            }
        } else if let Some(link) = self.links.get_mut(name) {
            link.send(message);
        }
    }
}
