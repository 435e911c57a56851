//! The rule of acknowledgement: a reply is held until the changes that it depends on are durable.
//!
//! A reply always waits for its client's own changes. It also waits for those of other clients if it must not show
//! anything that a crash can undo. A reply that shows no keys, such as that of `PING`, waits for nothing. Neither does a
//! plain read of keys that are not [dirty](quipu_store::DirtyKeys).
//!
//! No crash undoes a committed entry of an elected home, so a reply about strong keys does not wait for this site's copy.
//! Other keys are read locally, and a restarted site would miss the entry until it has caught up.
//!
//! A published message can tell a subscriber about a write, so it is held like a reply.
//!
//! While the disk fails, other reads go on, but writes, reads of dirty strong keys and such messages wait. If it does not
//! recover, their clients are disconnected: no reply would be true, because the changes may or may not survive.

use quipu_store::{CommandSpec, Database, Mode, flag};

use super::{Action, Disk, Durability, Host};
use crate::home::routing::has_only_strong_keys;
use crate::protocol::{MonotonicTime, Task, WalOffset};

/// The time for which a reply waits for a stuck WAL, in milliseconds.
const STUCK_TIMEOUT: u64 = 30_000;

/// The changes on which the next replies of one client depend.
#[derive(Clone, Copy, Debug, Default)]
pub struct Dependency {
    /// A position within the frame that has the client's latest write, or zero. If that write changed nothing, no such
    /// frame is made.
    wrote: WalOffset,
    /// The end of the WAL at that write, which covers the client's earlier ones. It matters if no frame is made.
    preceding: WalOffset,
    /// True if the client has read something that must be linearizable.
    is_linearizable: bool,
    /// True if that read may have shown a change that is not durable.
    has_dirty_read: bool,
    shown: ShownKeys,
}

/// The keys that replies can show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum ShownKeys {
    #[default]
    None,
    /// Only strong keys, in the results of requests.
    Strong,
    Any,
}

impl Dependency {
    /// Returns the position of the client's latest write, or zero. A [barrier](Host::begin_barrier) waits for it.
    pub const fn wrote(self) -> WalOffset {
        self.wrote
    }

    /// Records that a script has ended. Scripts are linearizable, so a kill must not undo what it has read.
    pub const fn record_script(&mut self) {
        self.is_linearizable = true;
        self.has_dirty_read = true;
        self.record_access();
    }

    /// Records that a reply can show any key, or something that follows from the keys.
    pub const fn record_access(&mut self) {
        self.shown = ShownKeys::Any;
    }

    /// Forgets what concerned only the replies so far.
    pub fn end_batch(&mut self) {
        *self = Self {
            wrote: self.wrote,
            ..Self::default()
        };
    }
}

/// The held replies of one client.
pub(super) struct HeldReply<C> {
    client: C,
    dependency: Dependency,
    /// The end of the changes that the replies can show. Unknown until the commit that follows the commands.
    pub(super) position: Option<WalOffset>,
    /// The time since which the replies wait for a stuck WAL.
    stuck_since: Option<MonotonicTime>,
}

impl<C> HeldReply<C> {
    /// Returns true if the WAL is `durable` far enough. If `skips_others`, only the client's own changes count.
    fn is_due(&self, durable: WalOffset, skips_others: bool) -> bool {
        let Some(position) = self.position else {
            return false;
        };

        // A command that changed nothing has not made a frame.
        let Dependency {
            wrote, preceding, ..
        } = self.dependency;
        let own = if wrote <= position { wrote } else { preceding };
        durable >= position || (skips_others && durable >= own)
    }
}

impl<D: Disk, C> Host<D, C> {
    /// Records that a client has run a write, whose changes will be in the next frame. A large one begins a
    /// [backlog](Self::is_backlogged).
    #[inline]
    pub fn record_write(&mut self, dependency: &mut Dependency) {
        self.is_backlogged |= self.has_large_commit();

        // A frame of an earlier time is sealed already. The position must lie after those.
        for frame in self.site.store.pending_frames.take_sealed() {
            self.wal.append(frame, self.last_commit);
            self.site.replica.record_own_frames(self.wal.end());
            self.actions.push_back(Action::Progress);
        }
        dependency.preceding = self.wal.end();
        dependency.wrote = dependency.preceding + 1;
        dependency.record_access();
    }

    /// Records that a client's request has its result. The reply waits until the WAL has that result, and all that the
    /// home knew. If this site has become the home meanwhile, the changes are still to be committed.
    pub fn record_result(&mut self, dependency: &mut Dependency, task: &Task) {
        let shown = dependency.shown;
        self.record_write(dependency);
        if has_only_strong_keys(task, &self.site.store) {
            dependency.shown = shown.max(ShownKeys::Strong);
        }
    }

    /// Records that a client has run a command that writes nothing. `args` do not include its name.
    ///
    /// The read of a strong key is linearizable, so a kill must not undo what it has shown.
    #[inline]
    pub fn record_read(
        &self,
        dependency: &mut Dependency,
        database: Database,
        command: &CommandSpec,
        args: &[&[u8]],
    ) {
        let has_key = |test: &dyn Fn(&[u8]) -> bool| match command.only_key(args) {
            Some(key) => test(key),
            None => command.keys_in(args).any(|at| test(args[at])),
        };
        let is_dirty = |key: &[u8]| self.site.store.dirty.may_contain(&database.name_of(key));
        if command.has(flag::PLAIN_READ) && !has_key(&is_dirty) {
            return;
        }

        let is_strong = |key: &[u8]| self.site.home_map().mode_of(key) == Mode::Strong;
        dependency.record_access();
        dependency.is_linearizable |= has_key(&is_strong);
        dependency.has_dirty_read |= if command.reads_all_keys() {
            is_strong(b"") && !self.site.store.dirty.is_empty()
        } else {
            has_key(&|key| is_dirty(key) && is_strong(key))
        };
    }

    /// Returns the dependency of messages that follow all changes so far, or `None` if those are durable.
    pub fn dependency_of_messages(&self) -> Option<Dependency> {
        (!self.site.store.dirty.is_empty()).then(|| Dependency {
            has_dirty_read: true,
            // A message need not wait for this site's copy of a committed entry.
            shown: ShownKeys::Strong,
            ..Dependency::default()
        })
    }

    /// Returns true if a client's replies must be [held](Self::hold).
    ///
    /// If more than [`Durability::Written`] is promised, replies to all reads wait, because they can show changes of
    /// other clients. The same holds if all keys are strong, even for reads that name none.
    #[inline]
    pub fn must_hold(&self, dependency: Dependency) -> bool {
        dependency.shown != ShownKeys::None && self.is_at_risk(dependency)
    }

    /// Returns true if a crash could undo something that replies about keys promise.
    #[inline]
    fn is_at_risk(&self, dependency: Dependency) -> bool {
        dependency.wrote > self.wal.written()
            || dependency.is_linearizable
            || self.wal.durability() != Durability::Written
            || self.site.home_map().mode_of(b"") == Mode::Strong
    }

    /// Keeps a client until the next commit is durable, and then returns it in an [`Action::Release`]. The runtime must
    /// commit soon.
    pub fn hold(&mut self, client: C, dependency: Dependency) {
        self.held.push(HeldReply {
            client,
            dependency,
            position: None,
            stuck_since: None,
        });
    }

    /// Returns all held clients. The site must have passed its changes on, and will commit no more.
    pub fn take_held(&mut self) -> impl Iterator<Item = C> {
        self.held.drain(..).map(|held| held.client)
    }

    /// Returns true if any client waits for its replies.
    pub const fn has_held_replies(&self) -> bool {
        !self.held.is_empty()
    }

    /// Returns true if a held reply waits for the disk.
    pub(super) fn has_replies_for_disk(&self) -> bool {
        let durable = self.wal.durable();
        let mut positions = self.held.iter().rev().map(|held| held.position);
        positions.any(|position| position.is_none_or(|it| it > durable))
    }

    /// Makes the replies that were held since the previous commit wait for the changes that they can show.
    pub(super) fn position_held_replies(&mut self) {
        let end = self.wal.end();
        let end_for_strong = match self.wal.durability() {
            Durability::Synced => self.site.replica.holdback().undoable_end(&self.wal),
            // A write is quick, and a site without a disk keeps no entry.
            Durability::Written | Durability::SharedLog => end,
        };

        let held = self.held.iter_mut().rev();
        for held in held.take_while(|held| held.position.is_none()) {
            let is_strong = held.dependency.shown == ShownKeys::Strong;
            held.position = Some(if is_strong { end_for_strong } else { end });
        }
    }

    /// Releases the messages and the held replies whose changes are durable.
    pub(super) fn release_replies(&mut self) {
        self.release_publications();

        let mut durable = self.wal.durable();

        // A power cut must not undo a sale or an interim decision, whatever the durability of other writes.
        if self.site.replica.holdback().awaits_sync(&self.wal) {
            durable = durable.min(self.wal.synced());
        }
        if self.wal.durability() == Durability::SharedLog {
            let confirmed = self.site.shared_log_confirmed_offset();
            durable = durable.min(confirmed.unwrap_or(WalOffset::ZERO));
        }

        self.site.store.dirty.on_durable(durable.0);

        // Reads go on while the WAL is stuck, so they cannot wait for the writes of others. The exception is a read of a
        // change that a restart would undo.
        let (has_error, lacks_shared_log) = (self.wal.has_error(), self.lacks_shared_log());
        let due = self.held.extract_if(.., |held| {
            let skips_others = if has_error {
                !held.dependency.has_dirty_read
            } else {
                lacks_shared_log
            };
            held.is_due(durable, skips_others)
        });
        self.actions
            .extend(due.map(|held| Action::Release(held.client)));
    }

    /// Gives up the replies for which the WAL has been stuck too long.
    pub(super) fn time_out_replies(&mut self, is_stuck: bool, now: MonotonicTime) {
        let overdue = self.held.extract_if(.., |held| {
            held.stuck_since = is_stuck.then(|| held.stuck_since.unwrap_or(now));
            held.stuck_since
                .is_some_and(|since| now.since(since) >= STUCK_TIMEOUT)
        });
        self.actions
            .extend(overdue.map(|held| Action::Disconnect(held.client)));
    }
}
