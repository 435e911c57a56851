//! The commands of one connection that wait for a home, and the replies that wait behind them.
//!
//! Consecutive commands form a batch, which is one request. The home runs the requests of a site in order,
//! so a connection sends its next batch without waiting for the result of the previous one.

use std::collections::VecDeque;
use std::rc::Rc;
use std::sync::Arc;

use quipu_site::{Outcome, Task};
use quipu_store::{CommandSpec, flag};
use serde_bytes::ByteBuf;

use crate::client::transaction::Queued;
use crate::client::wait_for::{UNKNOWN, reply_of, unreachable_home};
use crate::clock::now;
use crate::registry::{Buffer, Client};
use crate::server::Server;
use crate::shard::Shard;

/// Maximum number of commands in a batch. Their replies share the home's limit for one result.
const MAX_BATCH_COMMANDS: usize = 32;

/// The number of commands for which a script counts. The home serves nobody else during a batch.
const SCRIPT_WEIGHT: usize = 4;

/// The size at which a batch ends, in bytes.
const MAX_BATCH_BYTES: usize = 64 << 10;

/// The size of all batches at which the next command waits for a result, in bytes.
const WINDOW: usize = 4 << 20;

/// The commands that a home has not answered yet. They all belong to one range and one home.
#[derive(Default)]
pub(super) struct Forwarded {
    range: u16,
    /// A key of the home.
    key: Vec<u8>,
    /// The batch that takes further commands. It follows the sent ones.
    open: Option<(Task, Slots)>,
    sent: VecDeque<SentBatch>,
    /// The size of all batches.
    bytes: usize,
}

/// Commands that were sent as one request.
pub(super) struct SentBatch {
    /// The number of the request, or the error if there is none.
    request: Result<u64, String>,
    pub(super) task: Arc<Task>,
    pub(super) slots: Slots,
}

/// The replies that a client gets when a result arrives, in order.
#[derive(Default)]
pub(super) struct Slots {
    pub(super) all: Vec<Slot>,
    /// The size of the commands, of the deferred replies, and of the strings that are expected from the home.
    bytes: usize,
    weight: usize,
    /// True if the client tracks the reads of a script.
    needs_reads: bool,
}

/// The place of a reply.
pub(super) enum Slot {
    /// The next reply in the result. `CLIENT REPLY` can have switched it off.
    Command {
        command: &'static CommandSpec,
        is_muted: bool,
    },
    /// The reply to `EXEC`, with the steps of its transaction.
    Transaction { steps: Vec<Step>, is_muted: bool },
    /// No reply: the next command has only waited for a round trip.
    Barrier,
    /// No reply yet: the command continues in the next range.
    Tour,
    /// Encoded replies of this site.
    Deferred(Vec<u8>),
}

/// The site that runs a command of a forwarded transaction.
pub(super) enum Step {
    Home,
    /// This site, when the result has arrived. The command concerns the connection or this server.
    Here(Queued),
    /// Both: the command also affects later ones. The client gets the reply of this site.
    Both(Queued),
}

impl Forwarded {
    #[inline]
    pub(super) const fn is_empty(&self) -> bool {
        self.bytes == 0
    }

    pub(super) const fn range(&self) -> u16 {
        self.range
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.key
    }

    /// Returns true if no further command may begin: there are too many, or it would depend on a result.
    pub(super) fn is_closed(&self) -> bool {
        let last = self
            .open
            .as_ref()
            .map(|(_, slots)| slots)
            .or(self.sent.back().map(|batch| &batch.slots));
        self.bytes >= WINDOW
            || last.is_some_and(|slots| slots.all.first().is_some_and(Slot::is_awaited))
    }

    /// Chooses the home for the next commands. There must be no earlier ones.
    pub(super) fn begin(&mut self, range: u16, key: Vec<u8>) {
        self.range = range;
        self.key = key;
    }

    /// Returns true if a further command in a database fits into the open batch.
    pub(super) fn has_room_in(&self, database: usize) -> bool {
        self.open.as_ref().is_some_and(|(task, slots)| {
            task.database == database
                && slots.weight < MAX_BATCH_COMMANDS
                && slots.bytes < MAX_BATCH_BYTES
        })
    }

    /// Sends the open batch, and opens one with a task that has no commands yet.
    pub(super) fn open(&mut self, task: Task, shard: &mut Shard, client: &Rc<Client>) {
        // A batch that follows a full one is likely to become full too.
        let capacity = self
            .open
            .as_ref()
            .map_or(0, |(task, _)| task.commands.len().min(MAX_BATCH_COMMANDS));
        self.send(shard, client);
        let task = Task {
            commands: Vec::with_capacity(capacity),
            ..task
        };
        self.open = Some((
            task,
            Slots {
                all: Vec::with_capacity(capacity),
                ..Slots::default()
            },
        ));
        self.count(size_of::<SentBatch>() + size_of::<Task>());
    }

    /// Adds a command to the task of the open batch.
    pub(super) fn push(&mut self, command: &CommandSpec, args: Vec<ByteBuf>) {
        self.count(
            args.iter()
                .map(|arg| size_of::<ByteBuf>() + arg.len())
                .sum(),
        );
        if let Some((task, slots)) = &mut self.open {
            slots.weight += if command.is_script() {
                SCRIPT_WEIGHT
            } else {
                1
            };
            task.commands.push(args);
        }
    }

    /// Lets the open batch ask for the reads of its scripts, if they are needed.
    pub(super) const fn ask_for_reads(&mut self, are_needed: bool) {
        if let Some((_, slots)) = &mut self.open {
            slots.needs_reads |= are_needed;
        }
    }

    /// Reserves the place of the next reply.
    pub(super) fn reserve(&mut self, slot: Slot) {
        self.count(size_of::<Slot>());
        if let Some(slots) = self.last() {
            slots.all.push(slot);
        }
    }

    /// Takes the replies in `out` from `start` on, which must follow those of the home.
    pub(super) fn defer(&mut self, out: &mut Vec<u8>, start: usize) {
        if out.len() <= start {
            return;
        }
        self.count(out.len() - start);
        match self.last().and_then(|slots| slots.all.last_mut()) {
            Some(Slot::Deferred(earlier)) => earlier.extend(out.drain(start..)),
            _ => self.reserve(Slot::Deferred(out.split_off(start))),
        }
    }

    /// Sends the open batch, if there is one.
    pub(super) fn send(&mut self, shard: &mut Shard, client: &Rc<Client>) {
        let Some((mut task, slots)) = self.open.take() else {
            return;
        };
        if slots.needs_reads {
            task.ask_for_reads();
        }

        let task = Arc::new(task);
        let request = if shard.site.has_room_for(&task) {
            shard
                .site
                .ask(Arc::clone(&task), now())
                .map_err(|home| unreachable_home(&home))
        } else {
            Err(Task::NO_ROOM.to_owned())
        };
        if let Ok(number) = request {
            shard.requests.forward(number, client, &task);
            shard.send_request(number);
        }
        self.sent.push_back(SentBatch {
            request,
            task,
            slots,
        });
        self.show_size(client);
    }

    /// Counts the batches as memory of their client.
    pub(super) fn show_size(&self, client: &Client) {
        client.buffers.set(Buffer::Forwarded, self.bytes);
    }

    /// Returns true if the oldest batch has its result, or will get none.
    pub(super) fn has_result(&self, server: &Server) -> bool {
        self.sent.front().is_some_and(|batch| {
            match (&batch.request, server.shards.get(self.range)) {
                (Ok(number), Some(shard)) => shard.requests.answer(*number).is_some(),
                _ => true,
            }
        })
    }

    /// Takes the oldest batch with its recorded replies, or with the error for each of its commands.
    pub(super) fn take_result(
        &mut self,
        server: &mut Server,
        client: &Client,
    ) -> Option<(SentBatch, Result<Vec<u8>, String>)> {
        if !self.has_result(server) {
            return None;
        }
        let batch = self.pop(client)?;
        let shard = server.shards.get_mut(self.range);
        let result = batch.request.clone().and_then(|number| {
            match shard.and_then(|shard| shard.requests.remove(number)) {
                Some(Outcome::Reply(reply)) => Ok(reply),
                Some(failure) => reply_of(&failure).map(Vec::from),
                None => Err(UNKNOWN.to_owned()),
            }
        });
        Some((batch, result))
    }

    /// Gives up all batches. Elements that the home has taken for them are put back.
    pub(super) fn abandon(&mut self, server: &mut Server, client: &Client) {
        let Self { range, sent, .. } = std::mem::take(self);
        for SentBatch { request, task, .. } in sent.into_iter().rev() {
            if let (Ok(number), Ok((shard, global))) = (request, server.shard_mut(range)) {
                shard.abandon_request(global, number, &task);
            }
        }
        client.buffers.set(Buffer::Forwarded, 0);
    }

    fn pop(&mut self, client: &Client) -> Option<SentBatch> {
        let batch = self.sent.pop_front()?;
        self.bytes -= batch.slots.bytes;
        self.show_size(client);
        Some(batch)
    }

    fn last(&mut self) -> Option<&mut Slots> {
        self.open
            .as_mut()
            .map(|(_, slots)| slots)
            .or(self.sent.back_mut().map(|batch| &mut batch.slots))
    }

    /// Adds to the size of the last batch.
    pub(super) fn count(&mut self, bytes: usize) {
        if let Some(slots) = self.last() {
            slots.bytes += bytes;
            self.bytes += bytes;
        }
    }
}

impl Slot {
    /// Returns true if the client's next command depends on what happens when the result arrives.
    fn is_awaited(&self) -> bool {
        match self {
            Self::Command { command, .. } => command.has(flag::CONFIGURES),
            Self::Transaction { steps, .. } => steps.iter().any(|step| !matches!(step, Step::Home)),
            Self::Barrier | Self::Tour => true,
            Self::Deferred(_) => false,
        }
    }
}
