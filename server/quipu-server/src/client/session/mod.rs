//! The session of one client: the state that Redis keeps for each connection.
//!
//! A session has no current shard. Each command is routed to a range, which is passed as an argument.
//!
//! - `dispatch.rs`: running a command. `script.rs`, `blocking.rs`, `forward.rs`: commands that reply later.
//! - `each_home.rs`: commands for the homes of all ranges. `dependencies.rs`: the changes that replies wait for.
//! - `tokens.rs`: the commands for session tokens.

mod blocking;
mod dependencies;
mod dispatch;
mod each_home;
mod forward;
mod script;
mod tokens;

use std::collections::BTreeMap;
use std::rc::Rc;

use quipu_site::forwarding::{Destination, Forwarder};
use quipu_site::{Task, TopicKind, WalOffset};
use quipu_store::{CommandSpec, ErrorReply, Output, flag};
use tokio::sync::mpsc::UnboundedReceiver;

use super::commands;
use super::error::{Rejection, TransactionError};
use super::export::ExportFilter;
use super::pipeline::{MAX_OUTPUT, Stop};
use super::subscriptions::{SubscriptionCall, Subscriptions};
use super::transaction::{Queued, Transaction};
use super::wait_for::WaitFor;
use crate::acl::DEFAULT;
use crate::net::resp::Writer;
use crate::registry::{Buffer, Client, ClientState, DeliveryTime, Outgoing, Push};
use crate::server::{Server, ShardMoved, Shards};
use crate::shard::{Global, Shard};
use dependencies::{Dependencies, MessageDependency};
use each_home::EachHome;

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

/// The purpose of a connection, inferred from its commands.
///
/// `StackExchange.Redis` requires `INFO` to report a Sentinel on its Sentinel connection, and a normal server on its
/// master connection. It calls `SENTINEL` on both, but `CLIENT` and `CONFIG` only on the master connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Purpose {
    Unknown,
    /// The client has called `SENTINEL`, and otherwise only commands that a Sentinel accepts too.
    Discovery,
    Data,
}

impl Purpose {
    /// Returns the purpose after the client has called `command`.
    fn after(self, command: &CommandSpec) -> Self {
        match command.name {
            _ if self == Self::Data => Self::Data,
            "auth" | "hello" | "info" | "ping" | "role" | "subscribe" | "psubscribe"
            | "unsubscribe" | "punsubscribe" => self,
            name if name.starts_with("sentinel") => Self::Discovery,
            _ => Self::Data,
        }
    }
}

/// The request with which a blocked client waits for an element, at the home of its key.
struct HomeRequest {
    range: u16,
    number: u64,
    task: Task,
}

/// The state of one connection. Its methods keep the client's line in `CLIENT LIST` up to date.
#[expect(
    clippy::struct_excessive_bools,
    reason = "they do not depend on each other"
)]
pub(crate) struct Session {
    client: Rc<Client>,
    out: Writer,
    is_authorized: bool,
    /// The selected database.
    database: usize,
    transaction: Transaction,
    /// The `QUIPU.TOKEN` calls of the running transaction: the position of each reply in `out`, and its ranges.
    deferred_tokens: Vec<(usize, Vec<u16>)>,
    subscriptions: Subscriptions,
    dependencies: Dependencies,
    /// The messages to the client that are not replies.
    messages: UnboundedReceiver<Push>,
    message_dependency: MessageDependency,
    /// The reason for which the pipeline stops after the running command.
    stop: Option<Stop>,
    reply_mode: ReplyMode,
    /// True if the running command has written push messages, which `CLIENT REPLY` does not suppress.
    has_messages: bool,
    /// The request of the blocking command, such as `BLPOP`, for which the client waits.
    request: Option<HomeRequest>,
    /// The non-blocking commands that were forwarded to a home, and the replies that must wait for theirs.
    forwarder: Forwarder,
    /// The progress of a command that runs at the home of each range, while it waits for one of them.
    each_home: Option<EachHome>,
    /// The home to which the running command goes. It stays until the next command is routed.
    destination: Option<Destination>,
    /// True after `READONLY`: reading commands run here, even if their keys have a home.
    reads_here: bool,
    /// False for a client over HTTP, which gets only replies.
    gets_messages: bool,
    /// True after `PSYNC`, which only replicas call.
    is_replica: bool,
    pub(super) export_filter: ExportFilter,
    purpose: Purpose,
    /// The previous command, if it was a store command without subcommands. Repeating it needs no lookup.
    last_command: Option<&'static CommandSpec>,
    /// The name of `last_command`, as the client wrote it.
    last_name: Vec<u8>,
}

impl Session {
    pub(super) fn new(server: &Server, client: &Rc<Client>) -> Self {
        Self {
            client: Rc::clone(client),
            out: Writer::default(),
            is_authorized: server.acl.users().is_open() || client.is_own(),
            database: 0,
            transaction: Transaction::default(),
            deferred_tokens: Vec::new(),
            subscriptions: Subscriptions::new(client),
            dependencies: Dependencies::new(server.shards.first().range()),
            messages: client.open_queue(),
            message_dependency: MessageDependency::default(),
            stop: None,
            reply_mode: ReplyMode::On,
            has_messages: false,
            request: None,
            forwarder: Forwarder::default(),
            each_home: None,
            destination: None,
            reads_here: false,
            gets_messages: true,
            is_replica: false,
            export_filter: ExportFilter::All,
            purpose: Purpose::Unknown,
            last_command: None,
            last_name: Vec::new(),
        }
    }

    /// Creates the session of an HTTP client. It may not call commands that only send push messages.
    pub(crate) fn over_http(server: &Server, client: &Rc<Client>) -> Self {
        Self {
            gets_messages: false,
            ..Self::new(server, client)
        }
    }

    pub(crate) const fn client(&self) -> &Rc<Client> {
        &self.client
    }

    /// Returns the buffer for replies.
    pub(crate) const fn out(&mut self) -> &mut Writer {
        &mut self.out
    }

    pub(super) const fn database(&self) -> usize {
        self.database
    }

    pub(super) const fn transaction(&self) -> &Transaction {
        &self.transaction
    }

    pub(crate) const fn is_authorized(&self) -> bool {
        self.is_authorized
    }

    /// Returns true if the client uses RESP2 and has subscriptions. It may then call only the commands that Redis
    /// allows a subscriber.
    #[inline]
    pub(super) fn is_resp2_subscriber(&self) -> bool {
        !self.out.is_resp3 && !self.subscriptions.is_empty()
    }

    /// Returns the range of the client's previous command, unless that has moved to another server.
    #[inline]
    pub(super) fn previous_range(&self, shards: &Shards) -> Option<u16> {
        Some(self.dependencies.latest_range()).filter(|range| shards.holds(*range))
    }

    /// Returns each range to which the client has ever written, with a WAL position that its changes are before.
    pub(super) fn written_offsets(&self) -> BTreeMap<u16, WalOffset> {
        self.dependencies.written_offsets()
    }

    /// Returns the delivery time of a message that the client publishes now. In a transaction, later writes count too.
    pub(super) const fn delivery(&self) -> DeliveryTime {
        if self.dependencies.may_be_pending() || self.transaction.is_running() {
            DeliveryTime::AfterWrites
        } else {
            DeliveryTime::AtOnce
        }
    }

    /// Fails if the session's state does not allow a command.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(super) fn check(&self, command: &CommandSpec) -> Result<(), Rejection> {
        if !self.gets_messages && command.has(flag::NO_REPLY) {
            return Err(Rejection::NoReplyOverHttp);
        }
        if !self.is_authorized && !command.has(flag::NO_AUTH) {
            return Err(Rejection::NotAuthenticated);
        }
        if self.is_resp2_subscriber() && !command.has(flag::ALLOW_SUBSCRIBED) {
            return Err(Rejection::Subscribed(command.name));
        }
        if self.transaction.is_open() && command.has(flag::NO_MULTI) {
            return Err(Rejection::InTransaction);
        }
        Ok(())
    }

    /// Makes the client act as a user whose password it has given, or for which it has an HTTP access token.
    pub(crate) fn log_in(&mut self, user: String) {
        self.client.profile.user.replace(user);
        self.is_authorized = true;
    }

    pub(super) fn select(&mut self, database: usize) {
        self.database = database;
        self.report_state();
    }

    pub(super) fn set_protocol(&mut self, is_resp3: bool) {
        self.out.is_resp3 = is_resp3;
        self.report_state();
    }

    pub(super) const fn reads_here(&self) -> bool {
        self.reads_here
    }

    /// Sets whether read commands run at this site even if their keys have a home, as after `READONLY`.
    pub(crate) const fn set_reads_here(&mut self, reads_here: bool) {
        self.reads_here = reads_here;
    }

    /// Applies `CLIENT REPLY`. `SKIP` has no effect while replies are off.
    pub(super) fn set_reply_mode(&mut self, mode: ReplyMode) {
        if (self.reply_mode, mode) != (ReplyMode::Off, ReplyMode::SkipNext) {
            self.reply_mode = mode;
        }
    }

    /// Records a call of `PSYNC`, which only replicas make.
    pub(super) const fn mark_as_replica(&mut self) {
        self.is_replica = true;
    }

    pub(super) const fn is_replica(&self) -> bool {
        self.is_replica
    }

    /// Returns true if the client has used this server only as a Sentinel.
    pub(super) const fn is_for_discovery(&self) -> bool {
        matches!(self.purpose, Purpose::Discovery)
    }

    /// Ends the connection after the reply to the running command.
    pub(super) fn quit(&mut self) {
        self.stop = Some(Stop::Close);
    }

    /// Begins to queue commands.
    pub(super) fn open_transaction(&mut self) {
        self.transaction.open();
        self.report_state();
    }

    /// Stops queueing, and returns the commands. Fails if one could not be queued.
    pub(super) fn take_queue(&mut self) -> Result<Vec<Queued>, TransactionError> {
        self.transaction.take_queue()
    }

    /// Marks the transaction as running, and unwatches all keys.
    pub(super) fn start_transaction(&mut self, shards: &mut Shards) {
        self.transaction.start(shards);
    }

    /// Drops the queued commands and the watched keys.
    pub(super) fn end_transaction(&mut self, shards: &mut Shards) {
        self.transaction.end(shards);
        self.report_state();
    }

    /// Watches a key of the selected database. Fails with the error reply.
    pub(super) fn watch(&mut self, shard: &mut Shard, key: &[u8]) -> Result<(), ErrorReply> {
        let name = shard
            .host
            .site()
            .database(self.database)?
            .name_of(key)
            .into_owned();
        self.transaction
            .watch(shard.range(), shard.host.site_mut(), name);
        self.report_state();
        Ok(())
    }

    pub(super) fn unwatch(&mut self, shards: &mut Shards) {
        self.transaction.unwatch(shards);
        self.report_state();
    }

    /// Joins or leaves topics, and confirms each.
    pub(super) fn change_subscriptions(&mut self, server: &mut Server, call: SubscriptionCall<'_>) {
        self.subscriptions
            .change(server, call, self.transaction.is_running(), &mut self.out);
        self.has_messages = true;
        self.report_state();
    }

    /// Joins a channel for a client over HTTP, without a confirmation. Fails with the error reply.
    pub(crate) fn subscribe(
        &mut self,
        server: &mut Server,
        channel: &[u8],
    ) -> Result<(), ErrorReply> {
        let is_allowed = server
            .acl
            .users()
            .get(&self.client.user())
            .is_some_and(|user| user.allows_channel(channel, false));
        if !is_allowed {
            return Err("NOPERM this user has no permissions to access the channel".into());
        }

        // As in a transaction, no home is asked, so nothing waits.
        let call = SubscriptionCall {
            kind: TopicKind::Channel,
            joins: true,
            names: &[channel],
        };
        self.subscriptions
            .change(server, call, true, &mut Writer::default());
        self.report_state();
        Ok(())
    }

    /// Leaves a channel that [`Self::subscribe`] has joined.
    pub(crate) fn unsubscribe(&mut self, server: &mut Server, channel: &[u8]) {
        let call = SubscriptionCall {
            kind: TopicKind::Channel,
            joins: false,
            names: &[channel],
        };
        self.subscriptions
            .change(server, call, true, &mut Writer::default());
        self.report_state();
    }

    /// Returns the shard of a range for a command. The client's replies then wait for its WAL. Sets the shard's time if
    /// the previous command used another shard, except in a transaction, whose frame a new time would seal.
    #[inline]
    pub(super) fn use_shard<'a>(
        &mut self,
        server: &'a mut Server,
        range: u16,
    ) -> Result<(&'a mut Shard, &'a mut Global), ShardMoved> {
        let (shard, global) = server.shard_mut(range)?;
        if self.dependencies.record_use(range) && !self.transaction.is_running() {
            shard.set_time(global);
        }
        Ok((shard, global))
    }

    /// Looks up the command that `args` call, and records it for `CLIENT LIST` and the connection's [`Purpose`]. The
    /// previous lookup is cached, because most clients repeat one command many times.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    fn resolve_command(&mut self, args: &[&[u8]]) -> Option<&'static CommandSpec> {
        if self.last_command.is_some() && self.last_name == args[0] {
            return self.last_command;
        }

        let command = commands::find(args);
        self.client
            .set_command(command.map_or("NULL", |command| command.name));
        if let Some(command) = command {
            self.purpose = self.purpose.after(command);
        }

        // A command with subcommands may have another one next time.
        self.last_command = command.filter(|command| {
            command.is_store() && !command.has(flag::CONTAINER | flag::SUBCOMMAND)
        });
        self.last_name.clear();
        if self.last_command.is_some() {
            self.last_name.extend_from_slice(args[0]);
        }
        command
    }

    /// Records a write: the client's replies wait for the shard's next frame, which will have its changes. Also informs
    /// a running migration, and may turn on backpressure.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(super) fn record_write(&mut self, shard: &mut Shard, global: &Global) {
        self.inform_migration(global);
        self.dependencies.record_write(shard);
    }

    /// Does the same for the result of a request.
    fn record_result(&mut self, shard: &mut Shard, global: &Global, task: &Task) {
        self.inform_migration(global);
        self.dependencies.record_result(shard, task);
    }

    #[inline]
    fn inform_migration(&self, global: &Global) {
        if let Some(following) = global.migration.following() {
            following.progress.record_write(self.client.is_own());
        }
    }

    /// Records a write, and serves the clients that it unblocks. In a transaction they wait for its end.
    #[expect(clippy::inline_always, reason = "each command passes here")]
    #[inline(always)]
    pub(super) fn finish_write(&mut self, shard: &mut Shard, global: &mut Global) {
        self.record_write(shard, global);
        if !self.transaction.is_running() {
            shard.serve_blocked(global);
        }
    }

    /// Moves the replies to `outgoing`, and requests the commits that the commands need. The replies are sent once the
    /// changes that they depend on are durable. May evict clients that exceed `maxmemory-clients`.
    pub(super) fn hand_over(&mut self, server: &mut Server, outgoing: &Rc<Outgoing>) {
        let has_replies = !self.out.bytes.is_empty();
        if has_replies {
            server.global.counters.output += self.out.bytes.len() as u64;
            outgoing.append(&mut self.out.bytes);
            outgoing.hold();
            self.message_dependency
                .hold(&mut server.shards, outgoing, || self.messages.len());
        }

        self.dependencies
            .hold(&mut server.shards, has_replies.then_some(outgoing));

        if has_replies {
            outgoing.release();
            server
                .global
                .clients
                .enforce_budget(server.global.config.max_memory);
        }
    }

    /// Applies `CLIENT REPLY` and the output limit to the reply of a command that has waited. That reply must be the
    /// only one in the buffer.
    pub(super) fn end_late_reply(&mut self) {
        self.suppress_reply(0);
        if self.out.is_full() {
            self.out.discard_from(0);
        }
    }

    /// Removes the reply that begins at `start` if `CLIENT REPLY` has switched it off. Advances the state of `SKIP`.
    #[inline]
    fn suppress_reply(&mut self, start: usize) {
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

    /// Replies at once if a condition holds or a transaction is running. Otherwise makes the pipeline stop and wait for
    /// the condition, for at most `millis` (0 means forever).
    pub(super) fn wait(&mut self, server: &Server, shard: &Shard, wait_for: WaitFor, millis: u64) {
        if self.transaction.is_running() || wait_for.is_reached(server, shard) {
            wait_for.write_reply(server, shard, &mut self.out);
        } else {
            self.stop = Some(Stop::Wait(shard.range(), wait_for, millis));
        }
    }

    /// Saves all shards, and replies when they are done.
    pub(super) fn save_all(&mut self, shards: &mut Shards) {
        self.request_saves(shards, false);
    }

    /// Saves all shards, and then sends the client one RDB file with all keys.
    pub(super) fn save_and_send(&mut self, shards: &mut Shards) {
        self.request_saves(shards, true);
    }

    fn request_saves(&mut self, shards: &mut Shards, sends_file: bool) {
        let saves = shards
            .iter_mut()
            .map(|shard| (shard.range(), shard.saves.request(shard.host.site_mut())));
        self.stop = Some(Stop::Saves(saves.collect(), sends_file));
    }

    /// Resets the session, and removes everything of it from the server except the client's entry.
    pub(crate) fn reset(&mut self, server: &mut Server) {
        self.transaction.end(&mut server.shards);
        self.abandon_blocking(server);
        self.abandon_forwarded(server);
        self.subscriptions.clear(server);
        server.monitors.remove(self.client.id);

        // The changes of a paused script stay, as after an error.
        if server.global.script.end(self.client.id).is_some() {
            server.shards.iter().for_each(Shard::request_commit);
        }

        server.set_tracking(&self.client, None);
        self.client.profile.name.take();
        self.client.profile.is_no_touch.set(false);
        self.client.buffers.set_protected(false);
        self.client.set_measuring(false);

        self.database = 0;
        self.reads_here = false;
        self.reply_mode = ReplyMode::On;
        self.out.is_resp3 = false;
        self.client.profile.user.replace(DEFAULT.to_owned());
        self.is_authorized = server.acl.users().is_open();
        self.report_state();
    }

    /// Removes the client from the server, after its connection has ended.
    pub(crate) fn close(&mut self, server: &mut Server) {
        self.reset(server);
        server.global.clients.remove(&self.client);
    }

    /// Updates the state that `CLIENT LIST` shows, and the memory charged for the transaction and the subscriptions.
    fn report_state(&self) {
        let [channels, patterns, shard_channels] =
            TopicKind::ALL.map(|kind| self.subscriptions.count(kind));
        let state = ClientState {
            channels,
            patterns,
            shard_channels,
            queued: self.transaction.queued(),
            watched: self.transaction.watched().len(),
            is_resp3: self.out.is_resp3,
            database: self.database,
        };

        self.client.set_state(state);
        self.client
            .buffers
            .set(Buffer::Transaction, self.transaction.bytes());
        self.client
            .buffers
            .set(Buffer::Subscriptions, self.subscriptions.bytes());
    }

    /// Writes the queued push messages. This happens before each command, because a client that has just unsubscribed
    /// or called `RESET` would mistake a later message for a reply.
    #[inline]
    pub(super) fn deliver_waiting(&mut self) {
        while self.client.buffers.has_messages()
            && let Ok(message) = self.messages.try_recv()
        {
            self.deliver(&message);
        }
    }

    /// Waits for the next message that is not a reply.
    pub(super) async fn next_message(&mut self) -> Option<Push> {
        self.messages.recv().await
    }

    /// Replaces the queue from which messages are written between replies. Returns the previous one.
    pub(crate) const fn replace_messages(
        &mut self,
        queue: UnboundedReceiver<Push>,
    ) -> UnboundedReceiver<Push> {
        std::mem::replace(&mut self.messages, queue)
    }

    /// Writes a push message, and then further queued ones until the output has reached [`MAX_OUTPUT`].
    pub(super) fn deliver_from(&mut self, first: &Push) {
        self.deliver(first);
        while !self.out.has_reached(MAX_OUTPUT)
            && let Ok(message) = self.messages.try_recv()
        {
            self.deliver(&message);
        }
    }

    /// Writes a message that is not a reply.
    fn deliver(&mut self, message: &Push) {
        self.client.buffers.remove_message(message.size());
        self.message_dependency.record(message);
        match message {
            Push::Line(line) => self.out.bytes.extend_from_slice(line),
            Push::Invalidation {
                keys,
                is_redirected,
            } => {
                let start = self.out.bytes.len();
                self.deliver_invalidation(keys.as_deref(), *is_redirected);
                if self.forwarder.has_pending() {
                    // The home may have read the key before this change. If the invalidation overtook that reply, the
                    // client would cache a stale value.
                    self.forwarder.defer(&mut self.out.bytes, start);
                    self.report_forwarded_bytes();
                }
            }
            Push::RedirectBroken(client) if self.out.is_resp3 => {
                self.out.push(2);
                self.out.bulk(b"tracking-redir-broken");
                self.out.integer(i64::try_from(*client).unwrap_or(i64::MAX));
            }
            Push::RedirectBroken(_) | Push::SendRemaining => {}
            Push::Published {
                is_sharded,
                pattern,
                channel,
                payload,
                ..
            } => {
                if let Some(pattern) = pattern {
                    self.out.push(4);
                    self.out.bulk(b"pmessage");
                    self.out.bulk(pattern);
                } else {
                    self.out.push(3);
                    self.out
                        .bulk(if *is_sharded { b"smessage" } else { b"message" });
                }
                self.out.bulk(channel);
                self.out.bulk(payload);
            }
        }
    }

    /// Writes an invalidation. A RESP2 client gets it as a Pub/Sub message, and only if it is a subscribed `REDIRECT`
    /// target.
    fn deliver_invalidation(&mut self, keys: Option<&[Vec<u8>]>, is_redirected: bool) {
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
