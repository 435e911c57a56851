//! The driver of a connection's [`Forwarder`], which has the rules for commands that run at a home.
//!
//! It passes the session's events to that state machine, registers the requests with the shard, and encodes the
//! replies.
//!
//! A popped element whose reply cannot reach the client is *put back*: it returns to its position in the list.

use quipu_site::forwarding::{
    BatchResult, Cleanup, Context, Delivery, Destination, ForwardError, Lookahead, Plan,
    SentRequest, Step, Wait, divide_transaction, to_owned_args,
};
use quipu_site::{Outcome, Task};
use quipu_store::{CommandSpec, Output, elements_of, flag, play, split_replies};
use serde_bytes::ByteBuf;
use smallvec::SmallVec;

use super::{ReplyMode, Session};
use crate::client::commands::{self, Result};
use crate::client::fan_out::Routed;
use crate::client::pipeline::{MAX_OUTPUT, Stop};
use crate::client::transaction::{Queued, borrowed};
use crate::clock::now;
use crate::registry::Buffer;
use crate::server::Server;
use crate::shard::{Global, Shard};

/// The watched keys of a transaction, each with its digest.
type WatchDigests = Vec<(ByteBuf, [u8; 20])>;

impl Session {
    /// Returns true if forwarded commands still wait for their replies.
    pub(in crate::client) const fn has_forwarded(&self) -> bool {
        self.forwarder.has_pending()
    }

    /// Returns true if `Self::plan` must decide where the next command runs, even if it is local.
    #[inline]
    pub(super) const fn needs_plan(&self) -> bool {
        !self.forwarder.is_idle() || self.destination.is_some()
    }

    /// Returns true if the running command goes to a home.
    pub(in crate::client) const fn has_destination(&self) -> bool {
        self.destination.is_some()
    }

    pub(in crate::client) const fn has_client_left(&self) -> bool {
        self.forwarder.has_client_left()
    }

    /// Records that the client has closed its end of the connection. Elements that are popped for it are put back.
    pub(in crate::client) const fn on_client_left(&mut self) {
        self.forwarder.on_client_left();
    }

    /// Returns the routing context of a command outside a transaction.
    #[inline]
    pub(super) fn context(&self, server: &Server, range: u16) -> Context<'static> {
        Context {
            range,
            has_several_ranges: server.shards.has_several(),
            database: self.database,
            reads_here: self.reads_here,
            ..Context::default()
        }
    }

    /// Decides where the running command runs, and sets its destination. Returns false, and makes the pipeline stop,
    /// if the command has to wait.
    #[inline(never)]
    pub(super) fn plan(&mut self, server: &Server, call: Routed<'_>) -> Result<bool> {
        let Routed {
            range,
            command,
            args,
        } = call;
        let shard = server.shard(range)?;

        let mut watched = SmallVec::<[&[u8]; 8]>::new();
        if command.has(flag::RUNS_QUEUE) {
            watched.extend(self.transaction.watched());
        }
        let mut cx = Context {
            watched: &watched,
            ..self.context(server, range)
        };
        if self.transaction.is_open() {
            cx.queue = Some(self.transaction.commands().as_slice());
        }
        if command.has(flag::PUBSUB) {
            cx.has_linked_leader = shard.election.linked_leader().is_some();
        }

        self.destination = None;
        match self.forwarder.plan(shard.host.site(), &cx, command, args) {
            Plan::Local => {}
            Plan::Forward(destination) => self.destination = Some(destination),
            Plan::Wait(Wait::Result) => self.stop = Some(Stop::Drain),
            Plan::Wait(Wait::ResultOrCarrier) => self.stop = Some(Stop::DrainOrCarry),
        }
        Ok(self.stop.is_none())
    }

    /// Examines a later command in the input. If that goes to the home, the running one can be forwarded with it.
    pub(in crate::client) fn look_ahead(&mut self, server: &Server, args: &[&[u8]]) -> Lookahead {
        // An unknown command has no effect.
        let Some(command) = args.first().and_then(|_| commands::find(args)) else {
            return Lookahead::Undecided;
        };
        let range = self.forwarder.range();
        let Some(shard) = server.shards.get(range) else {
            return Lookahead::Waits;
        };

        let cx = self.context(server, range);
        self.forwarder
            .look_ahead(shard.host.site(), &cx, command, args)
    }

    /// Returns true if the running command must wait for a [barrier](Self::send_barrier).
    #[inline]
    pub(super) const fn needs_barrier(&self) -> bool {
        matches!(self.destination, Some(Destination::Barrier(_)))
    }

    /// Makes the running command wait until this site has everything that its home has now.
    pub(super) fn send_barrier(&mut self, server: &mut Server, range: u16) -> Result<()> {
        self.open_batch(server, range, None)?;
        self.forwarder.push_barrier();
        self.postpone(server, Stop::Drain);
        Ok(())
    }

    /// Adds the running command to a batch for its destination.
    pub(super) fn forward(&mut self, server: &mut Server, call: Routed<'_>) -> Result<()> {
        let Routed {
            range,
            command,
            args,
        } = call;
        if !self.forwarder.has_room(self.database) {
            self.open_batch(server, range, None)?;
        }

        let is_muted = self.is_muted();
        let site = server.shard_mut(range)?.0.host.site_mut();
        self.forwarder.push_command(site, command, args, is_muted);
        if self.forwarder.should_flush() {
            self.stop = Some(Stop::Yield);
        }
        Ok(())
    }

    /// Forwards a command without keys to the home of all keys. Returns false if it runs here. Fails if a running
    /// transaction would have to forward it.
    pub(in crate::client) fn forward_without_keys(
        &mut self,
        server: &mut Server,
        call: Routed<'_>,
    ) -> Result<bool> {
        if server.shard(call.range)?.is_home_of_all_keys() {
            return Ok(false);
        }
        if self.transaction.is_running() {
            return Err("ERR this command runs at the home: call it without MULTI".into());
        }

        self.destination = Some(Destination::Home(Vec::new()));
        self.forward(server, call)?;
        Ok(true)
    }

    /// Sends a transaction to its destination, and tracks its reads for client-side caching.
    pub(in crate::client) fn forward_transaction(
        &mut self,
        server: &mut Server,
        range: u16,
        queue: Vec<Queued>,
    ) -> Result<()> {
        let (shard, global) = server.shard_mut(range)?;

        let needs_reads = self.track_queue(shard, global, &queue);

        let watched = self
            .transaction
            .watched()
            .map(|name| {
                (
                    ByteBuf::from(name),
                    shard.host.site_mut().watch_digest(name),
                )
            })
            .collect();
        self.open_batch(server, range, Some(watched))?;
        if needs_reads {
            self.forwarder.request_reads();
        }

        let cx = self.context(server, range);
        let is_muted = self.is_muted();
        let (shard, global) = server.shard_mut(range)?;
        let request =
            self.forwarder
                .send_transaction(shard.host.site_mut(), &cx, queue, is_muted, now());
        self.register(shard, global, request);
        Ok(())
    }

    /// Makes the reply to a transaction that runs here wait for a sync, if it is an interim decision.
    pub(in crate::client) fn record_if_decision(
        &self,
        server: &mut Server,
        range: u16,
        queue: &[Queued],
    ) -> Result<()> {
        if server.site(range)?.is_interim() {
            let watched: Vec<_> = self.transaction.watched().collect();
            let cx = Context {
                queue: Some(queue),
                watched: &watched,
                ..self.context(server, range)
            };
            cx.record_if_decision(server.site_mut(range)?);
        }
        Ok(())
    }

    /// Fails if a count has the option `LOCAL`, and needs a home.
    pub(in crate::client) fn check_local(
        &self,
        server: &Server,
        range: u16,
        queue: &[Queued],
    ) -> Result<()> {
        if quipu_store::once::is_local(queue) {
            let watched: Vec<_> = self.transaction.watched().collect();
            let cx = Context {
                queue: Some(queue),
                watched: &watched,
                ..self.context(server, range)
            };
            cx.check_local(server.site(range)?)?;
        }
        Ok(())
    }

    /// Runs a decision with an id whose home is this site. It runs as a task, which records its reply for retries.
    pub(in crate::client) fn decide_here(
        &mut self,
        server: &mut Server,
        range: u16,
        queue: Vec<Queued>,
    ) -> Result<()> {
        let cx = self.context(server, range);
        let mut task = Task {
            watched: Some(Vec::new()),
            ..self.new_task(server)
        };

        let (shard, global) = server.shard_mut(range)?;
        let needs_reads = self.track_queue(shard, global, &queue);
        let steps = divide_transaction(shard.host.site_mut(), &cx, queue, &mut |_, args| {
            task.commands.push(to_owned_args(args));
        });
        if needs_reads {
            task.ask_for_reads();
        }

        let reply = shard.drive(global, |host, _| host.run_task(&task));
        if needs_reads {
            shard.track_result(global, self.client.id, &task, &reply);
        }
        match elements_of(&reply) {
            Some(elements) => self.write_transaction(server, range, elements, steps),
            None => play(&reply, &mut self.out),
        }
        Ok(())
    }

    /// Tracks the reads of a transaction for client-side caching. Returns true if its task must list those of scripts.
    fn track_queue(&self, shard: &mut Shard, global: &Global, queue: &[Queued]) -> bool {
        let mut needs_reads = false;
        for (command, args) in queue.iter().filter(|(command, _)| command.is_store()) {
            let args = borrowed(args);
            shard.track_reads(global, self.client.id, self.database, command, &args);
            needs_reads |=
                shard.track_script(global, self.client.id, self.database, command, &args);
        }
        needs_reads
    }

    /// Returns a task for this client that has no key or commands yet.
    pub(super) fn new_task(&self, server: &Server) -> Task {
        // The home checks the commands of scripts against the user's permissions, and against the range.
        let is_limited = server.acl.is_on() || server.ranges.is_some();
        let user = if is_limited {
            self.client.user().clone()
        } else {
            String::new()
        };
        Task {
            database: self.database,
            user,
            ..Task::default()
        }
    }

    /// Opens a batch for the destination of the running command, and sends the batch that was open. A transaction has
    /// `watched` keys.
    pub(super) fn open_batch(
        &mut self,
        server: &mut Server,
        range: u16,
        watched: Option<WatchDigests>,
    ) -> Result<()> {
        let destination = self.destination.take().expect("the command is planned");
        let task = Task {
            watched,
            ..self.new_task(server)
        };

        let (shard, global) = server.shard_mut(range)?;
        let previous =
            self.forwarder
                .open_batch(shard.host.site_mut(), range, destination, task, now())?;
        self.register(shard, global, previous);
        Ok(())
    }

    /// Sends the open batch, because the input has no more commands for now.
    #[inline]
    pub(in crate::client) fn send_forwarded(&mut self, server: &mut Server) {
        if self.forwarder.has_pending()
            && let Ok((shard, global)) = server.shard_mut(self.forwarder.range())
        {
            let request = self.forwarder.flush(shard.host.site_mut(), now());
            self.register(shard, global, request);
        }
    }

    /// Makes the shard send a new request, if there is one, and wake this client when its outcome arrives.
    fn register(&self, shard: &mut Shard, global: &mut Global, request: Option<SentRequest>) {
        if let Some(SentRequest { number, task }) = request {
            shard.requests.forward(number, &self.client, &task);
            shard.flush_request(global, number);
        }
        self.report_forwarded_bytes();
    }

    /// Counts the pending batches as memory of the client.
    pub(super) fn report_forwarded_bytes(&self) {
        self.client
            .buffers
            .set(Buffer::Forwarded, self.forwarder.bytes());
    }

    /// Gives up the forwarded commands. Elements that the home has taken for them are put back.
    pub(in crate::client) fn abandon_forwarded(&mut self, server: &mut Server) {
        let range = self.forwarder.range();
        let cleanups = self.forwarder.abandon();
        if let Ok((shard, global)) = server.shard_mut(range) {
            for cleanup in cleanups {
                match cleanup {
                    Cleanup::Cancel(request) => {
                        shard.abandon_request(global, request.number, &request.task);
                    }
                    Cleanup::PutBack(task, replies) => _ = shard.put_back(global, &task, &replies),
                }
            }
        }

        self.destination = None;
        self.each_home = None;
        self.report_forwarded_bytes();
    }

    /// Returns true if the oldest batch has its result, its range has moved away, or no batch is pending.
    pub(in crate::client) fn can_collect(&self, server: &Server) -> bool {
        let Some(number) = self.forwarder.awaited_request() else {
            return !self.forwarder.has_pending() || self.forwarder.has_result();
        };
        let shard = server.shards.get(self.forwarder.range());
        shard.is_none_or(|shard| shard.requests.answer(number).is_some())
    }

    /// Writes the replies of the batches whose results have arrived, until there is enough to send.
    #[inline]
    pub(in crate::client) fn collect_results(&mut self, server: &mut Server) {
        while self.forwarder.has_pending()
            && !self.out.has_reached(MAX_OUTPUT)
            && let Some(result) = self.take_result(server)
        {
            self.write_result(server, result);
        }
    }

    /// Takes the result of the oldest batch. Later outcomes stay with the shard, which accounts for their memory.
    fn take_result(&mut self, server: &mut Server) -> Option<BatchResult> {
        if let Some(number) = self.forwarder.awaited_request() {
            let outcome = match server.shards.get_mut(self.forwarder.range()) {
                Some(shard) if shard.requests.answer(number).is_none() => return None,
                Some(shard) => shard.requests.remove(number)?,
                // The range has moved to another server, so no result will come.
                None => Outcome::Unknown,
            };
            self.forwarder.on_outcome(number, outcome);
        }

        let result = self.forwarder.take_result()?;
        self.report_forwarded_bytes();
        Some(result)
    }

    /// Writes the replies of a batch. Elements in replies that the client cannot receive are put back. Once that has
    /// happened for a client that has left, all its further replies are discarded.
    fn write_result(&mut self, server: &mut Server, mut result: BatchResult) {
        let start = self.out.bytes.len();
        let range = result.range;
        for delivery in result.deliveries() {
            self.write_delivery(server, range, delivery);
        }

        let Ok((shard, global)) = server.shard_mut(range) else {
            return;
        };
        let replies = result.replies.as_deref().unwrap_or_default();
        if result.task.asks_for_reads() {
            shard.track_result(global, self.client.id, &result.task, replies);
        }

        if self.forwarder.has_client_left() && shard.put_back(global, &result.task, replies) {
            self.forwarder.on_put_back();
            self.reply_mode = ReplyMode::Off;
        } else if self.out.is_full() {
            shard.put_back(global, &result.task, replies);
        }
        if self.forwarder.is_muted() || self.out.is_full() {
            self.out.discard_from(start);
        }

        self.record_result(shard, global, &result.task);
    }

    /// Writes one reply of a batch. For a command that runs in every range, it merges the reply with those of the
    /// earlier ranges instead.
    fn write_delivery(&mut self, server: &mut Server, range: u16, delivery: Delivery<'_>) {
        let start = self.out.bytes.len();
        match delivery {
            Delivery::Command {
                command,
                reply,
                is_muted,
            } => {
                self.write_reply(reply);
                self.finish_reply(server, Some(command), start, is_muted);
            }
            Delivery::Transaction {
                steps,
                reply,
                is_muted,
            } => {
                // Any reply other than an array means that no command has run.
                match reply.ok().and_then(elements_of) {
                    Some(elements) => self.write_transaction(server, range, elements, steps),
                    None => self.write_reply(reply),
                }
                self.finish_reply(server, commands::find_by_name(b"exec"), start, is_muted);
            }
            Delivery::Part(reply) => {
                self.write_reply(reply);
                let encoded = self.out.bytes.split_off(start);
                self.each_home.get_or_insert_default().merge_reply(encoded);
            }
            Delivery::Deferred(bytes) => self.out.bytes.extend(bytes),
        }
    }

    fn write_reply(&mut self, reply: Result<&[u8], &ForwardError>) {
        match reply {
            Ok(recorded) => play(recorded, &mut self.out),
            Err(error) => self.out.error(&error.to_string()),
        }
    }

    /// Counts the reply that begins at `start` if it is an error, and removes it if `CLIENT REPLY` has turned it off.
    fn finish_reply(
        &mut self,
        server: &mut Server,
        command: Option<&'static CommandSpec>,
        start: usize,
        is_muted: bool,
    ) {
        if let Some(command) = command
            && let Some(error) = self.out.error_at(start)
        {
            server.command_stats.record_error(error);
            server.command_stats.record_failed(command);
        }
        if is_muted {
            self.out.bytes.truncate(start);
        }
    }

    /// Writes the reply to `EXEC` from the home's `elements`, and runs the queued commands that belong at this site.
    fn write_transaction(
        &mut self,
        server: &mut Server,
        range: u16,
        elements: &[u8],
        steps: Vec<Step>,
    ) {
        let mut replies = split_replies(elements);
        self.destination = None;
        self.out.array(steps.len());

        for step in steps {
            match step {
                Step::Home => self.write_reply(replies.next().ok_or(&ForwardError::Indeterminate)),
                Step::Here(queued) => self.run_step(server, range, &queued),
                Step::Both(queued) => {
                    replies.next();
                    self.run_step(server, range, &queued);
                }
            }
        }
    }

    /// Runs a command of a forwarded transaction at this site.
    fn run_step(&mut self, server: &mut Server, range: u16, (command, args): &Queued) {
        self.transaction.start(&mut server.shards);
        let call = Routed {
            range,
            command,
            args: &borrowed(args),
        };
        if let Err(error) = self.route(server, call) {
            self.out.error(&error);
        }
        self.write_deferred_tokens(server);
        self.transaction.end(&mut server.shards);
    }

    /// Returns true if `CLIENT REPLY` has switched off the reply to the running command.
    const fn is_muted(&self) -> bool {
        matches!(self.reply_mode, ReplyMode::Skip | ReplyMode::Off)
    }
}
