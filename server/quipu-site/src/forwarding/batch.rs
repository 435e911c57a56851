//! The pending batches of one connection, and the replies that wait behind them.

use std::collections::VecDeque;
use std::sync::Arc;

use quipu_store::{CommandSpec, flag, split_replies};
use serde_bytes::ByteBuf;

use super::{ForwardError, QueuedCommand, to_owned_args};
use crate::protocol::{Now, Outcome, Task};
use crate::site::Site;

/// The number of commands at which a batch ends, because their replies share the home's limit for one result. A
/// transaction is never split, and can have more.
pub(super) const MAX_BATCH_COMMANDS: usize = 32;

/// A script counts as this many commands towards the size of a batch, because the home serves nobody else meanwhile.
const SCRIPT_WEIGHT: usize = 4;

/// The size at which a batch ends, in bytes.
const MAX_BATCH_BYTES: usize = 64 << 10;

/// A request that the site has opened for a batch. The runtime wakes the link to the home, and reports the outcome.
#[derive(Debug)]
pub struct SentRequest {
    /// The number in the request's [`Effect::Answer`](crate::Effect::Answer).
    pub number: u64,
    /// The commands.
    pub task: Arc<Task>,
}

/// The runtime's work for a batch whose client has gone.
#[derive(Debug)]
pub enum Cleanup {
    /// [Cancel](Site::cancel_request) the request, which has no outcome yet.
    Cancel(SentRequest),
    /// [Put back](Site::put_back) the popped elements in the encoded replies to a task.
    PutBack(Arc<Task>, Vec<u8>),
}

/// A batch that has ended.
pub struct BatchResult {
    /// The range of the batch.
    pub range: u16,
    /// The commands.
    pub task: Arc<Task>,
    /// The replies, encoded as a `Recording`, or the error for each command.
    pub replies: Result<Vec<u8>, ForwardError>,
    slots: Vec<Slot>,
}

/// One item of a client's output. Each `reply` is [recorded](quipu_store::Recording).
pub enum Delivery<'a> {
    /// The reply to a command.
    Command {
        /// The command.
        command: &'static CommandSpec,
        /// The reply.
        reply: Result<&'a [u8], &'a ForwardError>,
        /// True if `CLIENT REPLY` has switched the reply off.
        is_muted: bool,
    },
    /// The reply to `EXEC`.
    Transaction {
        /// The site of each queued command.
        steps: Vec<Step>,
        /// The home's reply. If the transaction has run, it is an array without the replies of [`Step::Here`].
        reply: Result<&'a [u8], &'a ForwardError>,
        /// True if `CLIENT REPLY` has switched the reply off.
        is_muted: bool,
    },
    /// One range's reply to a command that runs in every range.
    Part(Result<&'a [u8], &'a ForwardError>),
    /// Encoded output of this site, which was [deferred](super::Forwarder::defer).
    Deferred(Vec<u8>),
}

/// The site that runs a command of a forwarded transaction.
pub enum Step {
    /// The home.
    Home,
    /// This site, when the result has arrived. The command concerns the connection or this server.
    Here(QueuedCommand),
    /// Both, because the command also affects later ones. The client gets the reply of this site.
    Both(QueuedCommand),
}

/// A position in the client's output, which becomes a [`Delivery`] when its batch has a result.
pub(super) enum Slot {
    Command {
        command: &'static CommandSpec,
        is_muted: bool,
    },
    Transaction {
        steps: Vec<Step>,
        is_muted: bool,
    },
    /// A barrier, which has no output.
    Barrier,
    Part,
    Deferred(Vec<u8>),
}

/// The batches that have not delivered their results, oldest first.
#[derive(Default)]
pub(super) struct Batches {
    range: u16,
    /// A key of the home.
    key: Vec<u8>,
    sent: VecDeque<SentBatch>,
    /// The batch that takes further commands. It follows the sent ones.
    open: Option<OpenBatch>,
    /// The sum of the sizes of all batches.
    bytes: usize,
}

struct OpenBatch {
    task: Task,
    slots: Slots,
    /// The number of commands, in which a script counts as [`SCRIPT_WEIGHT`].
    weight: usize,
    /// True if the client tracks the reads of a script.
    needs_reads: bool,
}

struct SentBatch {
    task: Arc<Task>,
    slots: Slots,
    status: Status,
}

enum Status {
    /// The request with this number is open.
    InFlight(u64),
    Ended(Result<Vec<u8>, ForwardError>),
}

/// The output of a batch, in order.
struct Slots {
    items: Vec<Slot>,
    /// The size of the commands, of the deferred replies, and of the strings that are expected from the home.
    bytes: usize,
}

impl Batches {
    pub(super) fn is_empty(&self) -> bool {
        self.open.is_none() && self.sent.is_empty()
    }

    pub(super) const fn range(&self) -> u16 {
        self.range
    }

    pub(super) fn key(&self) -> &[u8] {
        &self.key
    }

    pub(super) const fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the database of the open batch.
    pub(super) fn database(&self) -> usize {
        self.open.as_ref().expect("a batch is open").task.database
    }

    /// Chooses the home of the next batches by one of its keys.
    pub(super) fn set_home(&mut self, range: u16, key: Vec<u8>) {
        assert!(self.is_empty(), "all pending batches have one home");
        self.range = range;
        self.key = key;
    }

    /// Returns true if there is an open batch for this database, and it is not full.
    pub(super) fn has_room(&self, database: usize) -> bool {
        self.open.as_ref().is_some_and(|batch| {
            batch.task.database == database
                && batch.weight < MAX_BATCH_COMMANDS
                && batch.slots.bytes < MAX_BATCH_BYTES
        })
    }

    /// Sends the open batch, and opens one with a task that has no commands yet.
    pub(super) fn open(&mut self, site: &mut Site, task: Task, now: Now) -> Option<SentRequest> {
        // A batch that follows a full one is likely to become full too.
        let capacity = self
            .open
            .as_ref()
            .map_or(0, |batch| batch.task.commands.len().min(MAX_BATCH_COMMANDS));
        let request = self.send(site, now);

        self.open = Some(OpenBatch {
            task: Task {
                key: self.key.clone().into(),
                commands: Vec::with_capacity(capacity),
                ..task
            },
            slots: Slots {
                items: Vec::with_capacity(capacity),
                bytes: 0,
            },
            weight: 0,
            needs_reads: false,
        });
        self.add_bytes(size_of::<SentBatch>() + size_of::<Task>());
        request
    }

    /// Adds a command to the task of the open batch.
    pub(super) fn push(&mut self, command: &CommandSpec, args: &[&[u8]]) {
        let batch = self.open.as_mut().expect("a batch is open");
        batch.weight += if command.is_script() {
            SCRIPT_WEIGHT
        } else {
            1
        };
        batch.task.commands.push(to_owned_args(args));

        self.add_bytes(
            args.iter()
                .map(|arg| size_of::<ByteBuf>() + arg.len())
                .sum(),
        );
    }

    /// Makes the open batch ask the home for the reads of its scripts on keys that they do not declare.
    pub(super) const fn request_reads(&mut self) {
        if let Some(batch) = &mut self.open {
            batch.needs_reads = true;
        }
    }

    /// Appends a `Slot` to the last batch.
    pub(super) fn reserve(&mut self, slot: Slot) {
        self.add_bytes(size_of::<Slot>());
        self.last_slots().items.push(slot);
    }

    /// Moves the bytes of `out` from `start` on behind the output of the last batch.
    pub(super) fn defer(&mut self, out: &mut Vec<u8>, start: usize) {
        if out.len() <= start {
            return;
        }

        self.add_bytes(out.len() - start);
        match self.last_slots().items.last_mut() {
            Some(Slot::Deferred(earlier)) => earlier.extend(out.drain(start..)),
            _ => self.reserve(Slot::Deferred(out.split_off(start))),
        }
    }

    /// Adds to the size of the last batch.
    pub(super) fn add_bytes(&mut self, bytes: usize) {
        self.last_slots().bytes += bytes;
        self.bytes += bytes;
    }

    /// Submits the open batch to the site. If the site rejects it, the error is the batch's result.
    pub(super) fn send(&mut self, site: &mut Site, now: Now) -> Option<SentRequest> {
        let OpenBatch {
            mut task,
            slots,
            needs_reads,
            ..
        } = self.open.take()?;
        debug_assert!(!task.commands.is_empty(), "an empty task is a cancellation");
        if needs_reads {
            task.ask_for_reads();
        }

        let task = Arc::new(task);
        let number = if site.has_room_for(&task) {
            let previous = self.sent.iter().rev().find_map(SentBatch::request);
            site.submit_request(Arc::clone(&task), previous, now)
                .map_err(|error| ForwardError::Unreachable(error.home))
        } else {
            Err(ForwardError::NoRoom)
        };

        let (status, request) = match number {
            Ok(number) => (
                Status::InFlight(number),
                Some(SentRequest {
                    number,
                    task: Arc::clone(&task),
                }),
            ),
            Err(error) => (Status::Ended(Err(error)), None),
        };
        self.sent.push_back(SentBatch {
            task,
            slots,
            status,
        });
        request
    }

    /// Returns the number of the oldest batch's request, if it is in flight.
    pub(super) fn awaited_request(&self) -> Option<u64> {
        self.sent.front()?.request()
    }

    /// Records the outcome of a request. Returns false if no batch waits for it.
    pub(super) fn on_outcome(&mut self, number: u64, outcome: Outcome) -> bool {
        let mut statuses = self.sent.iter_mut().map(|batch| &mut batch.status);
        let Some(status) =
            statuses.find(|status| matches!(status, Status::InFlight(own) if *own == number))
        else {
            return false;
        };

        *status = Status::Ended(match outcome {
            Outcome::Reply(replies) => Ok(replies),
            Outcome::Refused(home) => Err(ForwardError::Unreachable(home)),
            Outcome::Unknown => Err(ForwardError::Indeterminate),
        });
        true
    }

    /// Returns true if the oldest batch has ended. Later ones wait for it.
    pub(super) fn has_result(&self) -> bool {
        self.sent
            .front()
            .is_some_and(|batch| matches!(batch.status, Status::Ended(_)))
    }

    pub(super) fn take_result(&mut self) -> Option<BatchResult> {
        if !self.has_result() {
            return None;
        }
        let SentBatch {
            task,
            slots,
            status,
        } = self.sent.pop_front()?;
        let Status::Ended(replies) = status else {
            unreachable!("the oldest batch has a result");
        };

        self.bytes -= slots.bytes;
        Some(BatchResult {
            range: self.range,
            task,
            replies,
            slots: slots.items,
        })
    }

    /// Returns the work for the sent batches, newest first. The open one has had no effect.
    pub(super) fn into_cleanups(self) -> impl Iterator<Item = Cleanup> {
        self.sent
            .into_iter()
            .rev()
            .filter_map(|SentBatch { task, status, .. }| match status {
                Status::InFlight(number) => Some(Cleanup::Cancel(SentRequest { number, task })),
                Status::Ended(Ok(replies)) => Some(Cleanup::PutBack(task, replies)),
                Status::Ended(Err(_)) => None,
            })
    }

    fn last_slots(&mut self) -> &mut Slots {
        match &mut self.open {
            Some(batch) => &mut batch.slots,
            None => &mut self.sent.back_mut().expect("a batch is pending").slots,
        }
    }
}

impl SentBatch {
    /// Returns the number of its request, if that is in flight.
    const fn request(&self) -> Option<u64> {
        match self.status {
            Status::InFlight(number) => Some(number),
            Status::Ended(_) => None,
        }
    }
}

impl Slot {
    /// Returns true if the client's next command depends on what happens when the result arrives.
    pub(super) fn blocks_next_command(&self) -> bool {
        match self {
            Self::Command { command, .. } => command.has(flag::CONFIGURES),
            Self::Transaction { steps, .. } => steps.iter().any(|step| !matches!(step, Step::Home)),
            Self::Barrier | Self::Part => true,
            Self::Deferred(_) => false,
        }
    }
}

impl BatchResult {
    /// Takes the client's output, in order.
    pub fn deliveries(&mut self) -> impl Iterator<Item = Delivery<'_>> {
        let (recorded, error) = match &self.replies {
            Ok(recorded) => (&recorded[..], &ForwardError::Indeterminate),
            Err(error) => (&[][..], error),
        };
        let mut replies = split_replies(recorded);
        let mut next_reply = move || replies.next().ok_or(error);

        self.slots.drain(..).filter_map(move |slot| match slot {
            Slot::Command { command, is_muted } => Some(Delivery::Command {
                command,
                reply: next_reply(),
                is_muted,
            }),
            Slot::Transaction { steps, is_muted } => Some(Delivery::Transaction {
                steps,
                reply: next_reply(),
                is_muted,
            }),
            Slot::Barrier => None,
            Slot::Part => Some(Delivery::Part(next_reply())),
            Slot::Deferred(bytes) => Some(Delivery::Deferred(bytes)),
        })
    }

    /// Returns the result of the barrier, if the batch is one.
    pub(super) fn barrier(&self) -> Option<Result<(), ForwardError>> {
        if !matches!(self.slots.first(), Some(Slot::Barrier)) {
            return None;
        }
        Some(
            self.replies
                .as_ref()
                .map(|_| ())
                .map_err(ForwardError::clone),
        )
    }
}
