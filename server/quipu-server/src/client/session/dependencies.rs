//! The changes that must be durable before a client gets its replies and messages.

use std::collections::BTreeMap;
use std::rc::Rc;

use quipu_site::{Dependency, Task, WalOffset};
use quipu_store::{CommandSpec, Database, flag};

use crate::client::fan_out::Routed;
use crate::registry::{DeliveryTime, Outgoing, Push};
use crate::server::Shards;
use crate::shard::Shard;

/// The shards that a client's commands have used since the last call of [`Self::hold`].
pub(super) struct Dependencies {
    /// The shard of the latest command. It is kept after [`Self::hold`], for `WAIT` and `EXEC`.
    latest: ShardUse,
    /// The shards of the commands before it.
    earlier: Vec<ShardUse>,
    /// The end of the client's changes in each range, when it last left that range. It is kept for `WAIT`.
    written_before: BTreeMap<u16, WalOffset>,
    /// True if a reply can show the keys of any of these shards.
    has_access: bool,
    /// True if the client has read or written a key since its replies were last held.
    has_used_keys: bool,
}

/// The dependency of the push messages that are written to a client's output.
///
/// One wait for the disk also covers the messages that are queued at its start, so a subscriber with a backlog catches up.
#[derive(Default)]
pub(super) struct MessageDependency {
    /// True if the output has a message that must wait.
    is_pending: bool,
    /// The number of messages at the front of the queue that the latest wait covers.
    covered: usize,
}

impl MessageDependency {
    /// Records that the oldest queued message was written to the output.
    pub(super) const fn record(&mut self, message: &Push) {
        if self.covered > 0 {
            self.covered -= 1;
        } else if let Push::Published { delivery, .. } = message {
            self.is_pending |= matches!(delivery, DeliveryTime::AfterWrites);
        }
    }

    /// Holds the output if one of its messages must wait. `queued` counts the messages that are still in the queue.
    pub(super) fn hold(
        &mut self,
        shards: &mut Shards,
        outgoing: &Rc<Outgoing>,
        queued: impl FnOnce() -> usize,
    ) {
        if std::mem::take(&mut self.is_pending) {
            shards.hold_messages(outgoing);
            self.covered = queued();
        }
    }
}

/// A client's use of one shard.
#[derive(Clone, Copy, Default)]
struct ShardUse {
    range: u16,
    dependency: Dependency,
    needs_commit: bool,
}

impl ShardUse {
    /// Returns the range and the end of the client's changes, if it has written.
    fn changes(self) -> Option<(u16, WalOffset)> {
        let wrote = self.dependency.wrote();
        (wrote > WalOffset::ZERO).then_some((self.range, wrote))
    }
}

impl Dependencies {
    pub(super) fn new(range: u16) -> Self {
        Self {
            latest: ShardUse {
                range,
                ..ShardUse::default()
            },
            earlier: Vec::new(),
            written_before: BTreeMap::new(),
            has_access: false,
            has_used_keys: false,
        }
    }

    /// Records that a command uses the shard of a range. Returns true if the previous command used a different shard.
    #[inline]
    pub(super) fn record_use(&mut self, range: u16) -> bool {
        let is_other = range != self.latest.range;
        if is_other {
            self.switch_to(range);
        }
        is_other
    }

    #[inline(never)]
    fn switch_to(&mut self, range: u16) {
        let next = ShardUse {
            range,
            ..ShardUse::default()
        };
        let previous = std::mem::replace(&mut self.latest, next);
        self.written_before.extend(previous.changes());
        self.earlier.push(previous);
    }

    /// Records that a command is about to run at this site. Writes of the store have their own record, and the commands
    /// of a transaction come here one by one.
    ///
    /// Commands that report on the server or stop a script show no keys. They are needed most while nothing gets durable.
    #[inline]
    pub(super) fn record_command(&mut self, command: &CommandSpec) {
        self.has_access |= if command.is_store() {
            !command.writes
        } else {
            !(matches!(command.group.name, "connection" | "pubsub" | "transactions")
                || matches!(command.name, "info" | "quipu.members")
                || command.has(flag::ALLOW_BUSY | flag::BESIDE_SCRIPTS))
        };
    }

    /// Records that the shard's next frame has changes of the client.
    #[inline]
    pub(super) fn record_write(&mut self, shard: &mut Shard) {
        self.record_use(shard.range());
        shard.host.record_write(&mut self.latest.dependency);
        self.has_used_keys = true;
        self.latest.needs_commit = true;
    }

    /// Records that the shard has the result of a request to a home.
    pub(super) fn record_result(&mut self, shard: &mut Shard, task: &Task) {
        self.record_use(shard.range());
        shard.host.record_result(&mut self.latest.dependency, task);
        self.has_used_keys = true;
        self.latest.needs_commit = true;
    }

    /// Records that a command has only read from the shard.
    #[inline]
    pub(super) fn record_read(
        &mut self,
        shard: &Shard,
        database: Database,
        command: &CommandSpec,
        args: &[&[u8]],
    ) {
        self.record_use(shard.range());
        shard
            .host
            .record_read(&mut self.latest.dependency, database, command, args);
        self.has_used_keys = true;
    }

    /// Records that a command has listed or counted the keys of all shards.
    pub(super) fn record_read_of_all(&mut self, shards: &Shards, call: Routed<'_>) {
        for shard in shards.iter() {
            self.record_read(shard, Database::STORED, call.command, &call.args[1..]);
        }
        self.record_use(call.range);
    }

    /// Records that a script has ended in the shard.
    pub(super) fn record_script(&mut self, shard: &Shard) {
        self.record_use(shard.range());
        self.latest.dependency.record_script();
        self.has_used_keys = true;
    }

    /// Returns true if the client may have made or seen a change that is not durable. No command runs while replies are
    /// held, so only the commands since then count.
    pub(super) const fn may_be_pending(&self) -> bool {
        self.has_used_keys || self.has_access
    }

    /// Requests the commits that the commands need, and lets each shard hold their replies until then.
    pub(super) fn hold(&mut self, shards: &mut Shards, replies: Option<&Rc<Outgoing>>) {
        for mut used in self.earlier.drain(..).chain([self.latest]) {
            // A shard that has moved away has passed its changes on.
            let Some(shard) = shards.get_mut(used.range) else {
                continue;
            };

            if self.has_access {
                used.dependency.record_access();
            }
            let held = replies.filter(|_| shard.host.must_hold(used.dependency));
            if let Some(replies) = held {
                replies.hold();
                shard.host.hold(Rc::clone(replies), used.dependency);
            }
            if used.needs_commit || held.is_some() {
                shard.request_commit();
            }
        }

        self.latest.needs_commit = false;
        if replies.is_some() {
            self.latest.dependency.end_batch();
            self.has_access = false;
            self.has_used_keys = false;
        }
    }

    pub(super) const fn latest_range(&self) -> u16 {
        self.latest.range
    }

    /// Returns each range to which the client has ever written, with a WAL position that its changes are before.
    pub(super) fn written_offsets(&self) -> BTreeMap<u16, WalOffset> {
        let mut all = self.written_before.clone();
        all.extend(self.latest.changes());
        all
    }
}
