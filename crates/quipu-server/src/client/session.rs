//! The session of one client: the state that Redis keeps for each connection.

use std::cell::Cell;
use std::rc::Rc;

use quipu_site::{Task, Wal};
use quipu_store::{CommandSpec, Output, Store, flag};
use tokio::sync::mpsc::UnboundedReceiver;

use super::commands;
use super::pipeline::Stop;
use super::transaction::Transaction;
use super::wait_for::WaitFor;
use crate::acl::DEFAULT;
use crate::net::resp::Writer;
use crate::pubsub::channels::Subscriptions;
use crate::registry::buffers::Buffer;
use crate::registry::client::Push;
use crate::registry::client::{Client, ClientState};
use crate::server::Server;
use crate::shard::Shard;
use crate::shard::global::Global;

/// The state of `CLIENT REPLY`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplyMode {
    On,
    /// `SKIP` was just called.
    SkipNext,
    /// The reply to this command is left out.
    Skip,
    Off,
}

/// The changes of one shard on which a client's replies depend.
#[derive(Clone, Copy, Debug)]
pub(super) struct Touched {
    pub(super) range: u16,
    /// The position in the WAL before which the client's changes are.
    pub(super) wrote: u64,
    pub(super) has_written: bool,
}

/// The state of one connection.
#[expect(clippy::struct_excessive_bools, reason = "they do not depend on each other")]
pub(crate) struct Session {
    pub(crate) client: Rc<Client>,
    pub(crate) out: Writer,
    pub(crate) is_authorized: bool,
    /// The selected database.
    pub(super) database: usize,
    pub(super) transaction: Transaction,
    pub(super) subscriptions: Subscriptions,
    /// The messages to the client that are not replies.
    pub(crate) messages: UnboundedReceiver<Push>,
    /// The reason for which the pipeline does not go on after the running command.
    pub(super) stop: Option<Stop>,
    pub(super) reply_mode: ReplyMode,
    /// True if the command wrote messages, which `CLIENT REPLY` does not switch off.
    pub(super) has_messages: bool,
    /// Another site has all changes made here by this client if it has the WAL up to this position.
    pub(super) wrote: u64,
    /// True if a command may have changed something since the last replies were handed over.
    pub(super) has_written: bool,
    /// The request to a home that the client waits for.
    pub(super) request: Option<(u64, Task)>,
    /// The range and the end of its WAL when the latest result arrived, until the reply is handed over.
    pub(super) decided: Option<(u16, u64)>,
    /// True if the next command waits for room in a queue of published messages.
    pub(super) is_throttled: Cell<bool>,
    /// True after `READONLY`: reading commands run here, even if their keys have a home.
    pub(crate) reads_here: bool,
    /// False for a client over HTTP, which gets only replies.
    pub(crate) gets_messages: bool,
    /// True after `PSYNC`, which only replicas call.
    pub(super) is_replica: bool,
    /// The range of the client's latest command.
    range: u16,
    /// Other shards on which the replies depend that are not handed over yet.
    pub(super) touched: Vec<Touched>,
    /// The last command, if it was one of the store, and its name as the client wrote it.
    last: Option<&'static CommandSpec>,
    spelling: Vec<u8>,
}

impl Session {
    pub(crate) fn new(server: &Server, client: &Rc<Client>) -> Self {
        Self {
            client: Rc::clone(client),
            out: Writer::default(),
            is_authorized: server.acl.users().is_open(),
            database: 0,
            transaction: Transaction::default(),
            subscriptions: Subscriptions::default(),
            messages: client.open_queue(),
            stop: None,
            reply_mode: ReplyMode::On,
            has_messages: false,
            wrote: 0,
            has_written: false,
            request: None,
            decided: None,
            is_throttled: Cell::new(false),
            reads_here: false,
            gets_messages: true,
            is_replica: false,
            range: server.shards.first().range(),
            touched: Vec::new(),
            last: None,
            spelling: Vec::new(),
        }
    }

    /// Returns the range of the client's latest command.
    pub(super) const fn range(&self) -> u16 {
        self.range
    }

    /// Returns the shard of the running command. [`Session::check_shard`] has made sure that the server holds it.
    #[inline]
    pub(super) fn shard<'a>(&self, server: &'a Server) -> &'a Shard {
        server.shards.get_or_first(self.range)
    }

    /// Returns the shard of the running command for changes, with the global state.
    #[inline]
    pub(super) fn shard_mut<'a>(&self, server: &'a mut Server) -> (&'a mut Shard, &'a mut Global) {
        (server.shards.get_or_first_mut(self.range), &mut server.global)
    }

    /// Returns the store of the running command.
    #[inline]
    pub(super) fn store<'a>(&self, server: &'a mut Server) -> &'a mut Store {
        &mut self.shard_mut(server).0.site.store
    }

    /// Returns true if the client uses RESP2 and has subscriptions. It can then only receive messages.
    #[inline]
    pub(super) fn is_only_subscriber(&self) -> bool {
        !self.out.is_resp3 && !self.subscriptions.is_empty()
    }

    /// Continues in the first shard if the client's has moved to another server while it waited.
    #[inline]
    pub(super) fn check_shard(&mut self, server: &Server) {
        if !server.shards.holds(self.range) {
            self.range = server.shards.first().range();
            self.wrote = 0;
            self.has_written = false;
        }
    }

    /// Continues in another shard, if this server has it.
    pub(super) fn move_to(&mut self, server: &mut Server, range: u16) {
        if range != self.range
            && let Some(shard) = server.shards.get_mut(range)
        {
            let has_written = std::mem::take(&mut self.has_written);
            self.touched.push(Touched {
                range: self.range,
                wrote: std::mem::take(&mut self.wrote),
                has_written,
            });
            self.range = range;
            shard.set_time(&server.global);
        }
    }

    /// Returns the command that `args` call. Most clients repeat the same command many times.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(super) fn find(&mut self, args: &[&[u8]]) -> Option<&'static CommandSpec> {
        if self.last.is_some() && self.spelling == args[0] {
            return self.last;
        }
        let command = commands::find(args);
        self.client.set_command(command.map_or("NULL", |command| command.name));
        // A command with subcommands may have another one next time.
        self.last =
            command.filter(|command| command.is_store() && !command.has(flag::CONTAINER | flag::SUBCOMMAND));
        self.spelling.clear();
        if self.last.is_some() {
            self.spelling.extend_from_slice(args[0]);
        }
        command
    }

    /// Notes that the client waits for the shard's next frame, which will have its changes.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(super) fn note_write(&mut self, server: &mut Server) {
        let (shard, global) = self.shard_mut(server);
        if let Some(following) = global.migration.following() {
            following.progress.note_write(&self.client.address);
        }
        self.wrote = shard.wal.end() + 1;
        self.has_written = true;
        shard.backlog.note_write(&shard.site.store);
    }

    /// Notes a write, and serves the clients that it unblocks. In a transaction they wait for its end.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(super) fn finish_write(&mut self, server: &mut Server) {
        self.note_write(server);
        if !self.transaction.is_running() {
            let (shard, global) = self.shard_mut(server);
            shard.serve_blocked(global);
        }
    }

    /// Completes the reply to a command that has waited. It is the only one in the buffer.
    pub(super) fn end_late_reply(&mut self) {
        self.suppress_reply(0);
        if self.out.is_full() {
            self.out.discard_from(0);
        }
    }

    /// Removes the reply that begins at `start`, if `CLIENT REPLY` has switched it off.
    #[inline]
    pub(super) fn suppress_reply(&mut self, start: usize) {
        let has_messages = std::mem::take(&mut self.has_messages);
        match self.reply_mode {
            ReplyMode::On => {}
            ReplyMode::SkipNext => self.reply_mode = ReplyMode::Skip,
            ReplyMode::Skip | ReplyMode::Off => {
                if !has_messages {
                    self.out.bytes.truncate(start);
                }
                if self.reply_mode == ReplyMode::Skip {
                    self.reply_mode = ReplyMode::On;
                }
            }
        }
    }

    /// Replies once a condition holds, or after some milliseconds. In a transaction, replies at once.
    pub(super) fn wait(&mut self, server: &Server, wait_for: WaitFor, millis: u64) {
        let shard = self.shard(server);
        if self.transaction.is_running() || wait_for.is_reached(shard, &server.global) {
            wait_for.answer(shard, &mut self.out);
        } else {
            self.stop = Some(Stop::Wait(wait_for, millis));
        }
    }

    /// Resets the session, and removes everything of it from the server except the client's entry.
    pub(crate) fn reset(&mut self, server: &mut Server) {
        self.transaction.end(&mut server.shards);
        self.abandon(server);
        self.reads_here = false;
        for is_pattern in [false, true] {
            for name in self.subscriptions.list(is_pattern) {
                self.unsubscribe(server, is_pattern, &name);
            }
        }
        server.monitors.remove(self.client.id);
        // The changes of a paused script stay, as after an error.
        if server.global.script.end(self.client.id).is_some() {
            self.shard(server).request_commit();
        }
        server.set_tracking(&self.client, None);
        self.client.profile.name.take();
        self.client.profile.is_no_touch.set(false);
        self.client.buffers.set_protected(false);
        self.database = 0;
        self.reply_mode = ReplyMode::On;
        self.out.is_resp3 = false;
        self.client.profile.user.replace(DEFAULT.to_owned());
        self.is_authorized = server.acl.users().is_open();
        self.show_state();
    }

    /// Removes the client from the server, after its connection has ended.
    pub(crate) fn close(&mut self, server: &mut Server) {
        self.reset(server);
        server.global.clients.remove(&self.client);
    }

    pub(super) fn unsubscribe(&mut self, server: &mut Server, is_pattern: bool, name: &[u8]) {
        let (shard, global) = self.shard_mut(server);
        if self.subscriptions.remove(&mut global.channels, is_pattern, name, self.client.id) {
            shard.note_subscribers(&global.channels, is_pattern, name, false);
        }
    }

    /// Updates the state that `CLIENT LIST` shows.
    pub(super) fn show_state(&self) {
        let (names, patterns) = self.subscriptions.counts();
        let state = ClientState {
            names,
            patterns,
            queued: self.transaction.queued(),
            is_resp3: self.out.is_resp3,
            database: self.database,
        };
        self.client.set_state(state);
        self.client.buffers.set(Buffer::Transaction, self.transaction.bytes());
        self.client.buffers.set(Buffer::Subscriptions, self.subscriptions.bytes());
    }

    /// Writes the messages that wait for the client. This happens before each command: a client that has just unsubscribed
    /// or called `RESET` would take a later message for a reply.
    #[inline]
    pub(super) fn deliver_waiting(&mut self) {
        while self.client.buffers.has_messages()
            && let Ok(message) = self.messages.try_recv()
        {
            self.deliver(&message);
        }
    }

    /// Writes a message that is not a reply.
    pub(super) fn deliver(&mut self, message: &Push) {
        self.client.buffers.remove_message(message.size());
        match message {
            Push::Line(line) => self.out.bytes.extend_from_slice(line),
            Push::Stale { keys, is_redirected } => self.deliver_stale(keys.as_deref(), *is_redirected),
            Push::NoRedirect(client) if self.out.is_resp3 => {
                self.out.push(2);
                self.out.bulk(b"tracking-redir-broken");
                self.out.integer(i64::try_from(*client).unwrap_or(i64::MAX));
            }
            Push::NoRedirect(_) | Push::Rest => {}
            Push::Published { pattern, channel, payload } => {
                self.out.push(if pattern.is_some() { 4 } else { 3 });
                self.out.bulk(if pattern.is_some() { b"pmessage" } else { b"message" });
                if let Some(pattern) = pattern {
                    self.out.bulk(pattern);
                }
                self.out.bulk(channel);
                self.out.bulk(payload);
            }
        }
    }

    /// Writes an invalidation. RESP2 knows such messages only as published ones.
    fn deliver_stale(&mut self, keys: Option<&[Vec<u8>]>, is_redirected: bool) {
        if self.out.is_resp3 {
            self.out.push(2);
            self.out.bulk(b"invalidate");
        } else if is_redirected && !self.subscriptions.is_empty() {
            self.out.push(3);
            self.out.bulk(b"message");
            self.out.bulk(b"__redis__:invalidate");
        } else {
            return;
        }
        match keys {
            Some(keys) => {
                self.out.array(keys.len());
                for key in keys {
                    self.out.bulk(key);
                }
            }
            None => self.out.null(),
        }
    }
}
