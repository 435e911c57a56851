//! The task of one client's connection: it reads input, executes commands, waits where they must, and sends replies.
//!
//! Other servers connect to the same port. Their first bytes identify them, and the socket is then passed on.
//! A [`Session`] is the state that Redis keeps for a connection, and a *shard* is this server's copy of one range, or of
//! all keys.

mod tokens;

use std::fs::File;
use std::future::pending;
use std::io::{self, Read};
use std::pin::pin;
use std::rc::Rc;
use std::time::Duration;

use quipu_store::{Output, SharedBytes};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::task::{spawn_blocking, yield_now};
use tokio::time::{sleep, timeout};

use super::admission::{SETUP_TIMEOUT, wait_for_room};
use super::export;
use super::fan_out::expected_range;
use super::pipeline::{MAX_OUTPUT, Stop, execute};
use super::servers;
use super::session::Session;
use super::wait_for::WaitFor;
use crate::clock::instant;
use crate::net::auth::Greeting;
use crate::net::framing::SILENCE_TIMEOUT;
use crate::net::resp::{Request, parse};
use crate::net::stream::{Accepted, ReadEnd, WriteEnd};
use crate::registry::{Block, Buffer, Client, Outgoing, Push};
use crate::server::{ServerHandle, ShardHandle, ShardMoved};
use crate::status::prometheus;
use crate::tasks::{POLL_INTERVAL, isolate};

/// Maximum number of bytes of input that are read while a client is blocked or waits for other sites. The same limit
/// holds while a client that has not given the password does not read its replies. A buffer for input counts as large
/// beyond this size.
const MAX_READ_AHEAD: usize = 1 << 20;

/// Initial size of the buffer for input. It grows with longer commands and pipelines.
const INITIAL_INPUT: usize = 4 << 10;

/// The size up to which the buffer for input doubles after a read that fills it. A pipeline then takes one read,
/// one commit and one write.
const PIPELINE_INPUT: usize = 64 << 10;

/// The largest factor by which the buffer for input grows when a command has announced a long argument.
const MAX_GROWTH: usize = 64;

/// Longest command, and most input read while a client reads no replies. In bytes, as in Redis.
const MAX_COMMAND: usize = 1 << 30;

/// The time within which a connection beyond `maxclients` must identify itself as a server.
const HELLO_TIMEOUT: Duration = Duration::from_millis(200);

/// Time without input after which a closing connection is dropped. Input that arrives at a closed socket resets the
/// connection, which discards the replies that the operating system has not sent yet.
const LINGER: Duration = Duration::from_millis(50);

/// The interval at which a command is retried during an outage. Thousands of subscribers can wait at once.
const OUTAGE_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The reason why a connection is no longer read.
enum ConnectionEnd {
    /// The client has disconnected, or the server closes the connection.
    Left,
    /// The other end is a server.
    Server(Greeting),
}

/// Serves one client until it disconnects. If the other end is a server, passes the connection on. `input` has the bytes
/// that were read from the socket already.
pub(crate) async fn serve(
    server: ServerHandle,
    socket: Accepted,
    mut input: Vec<u8>,
    client: Rc<Client>,
) -> io::Result<()> {
    let opened = tokio::select! {
        opened = open(&server, socket) => opened,
        () = client.killed() => Err(io::ErrorKind::ConnectionAborted.into()),
    };
    let (mut reader, writer) =
        opened.inspect_err(|error| server.borrow_mut().drop_unopened(&client, error))?;

    if reader.session().is_some_and(|tls| tls.is_for_servers) {
        let greeting = servers::read_greeting(&mut reader, SILENCE_TIMEOUT).await;
        server.borrow_mut().global.clients.remove(&client);
        let greeting = greeting.ok_or(io::ErrorKind::PermissionDenied)?;
        return Box::pin(servers::serve(
            server,
            greeting,
            reader,
            writer,
            &client.address,
        ))
        .await;
    }

    let mut session = Session::new(&server.borrow(), &client);
    let outgoing = Rc::new(Outgoing::new(writer, session.client()));
    input.reserve_exact(INITIAL_INPUT);
    let mut connection = Connection::new(&server, &mut session, &mut reader, &outgoing, input);
    let end = tokio::select! {
        end = isolate(connection.read_loop()) => end.unwrap_or_else(|| {
            server.borrow_mut().report_panic(&client);
            Ok(ConnectionEnd::Left)
        }),
        () = client.killed() => Ok(ConnectionEnd::Left),
    };

    if server.borrow().global.pause.is_closing() && matches!(end, Ok(ConnectionEnd::Left)) {
        Box::pin(connection.flush()).await;
    }
    drop(connection);
    session.close(&mut server.borrow_mut());

    let end = end?;
    let Some(outgoing) = Rc::into_inner(outgoing) else {
        return Ok(());
    };
    match end {
        ConnectionEnd::Left => outgoing.into_socket().close().await,
        ConnectionEnd::Server(greeting) => {
            let writer = outgoing.into_socket();
            Box::pin(servers::serve(
                server,
                greeting,
                reader,
                writer,
                &client.address,
            ))
            .await?;
        }
    }
    Ok(())
}

/// Refuses a connection with an error because there are too many clients. Other servers are served anyway.
pub(crate) async fn refuse(server: ServerHandle, socket: Accepted, error: &str) -> io::Result<()> {
    // Without a limit, these connections could use up the files that the WAL and the probes need.
    let place = server.borrow().global.clients.place_for_refusal();
    let Some(ends) = place.hold(open(&server, socket)).await else {
        return Ok(());
    };

    let (mut reader, mut writer) = ends?;
    let greeting = servers::read_greeting(&mut reader, HELLO_TIMEOUT);
    if let Some(greeting) = place.hold(greeting).await.flatten() {
        drop(place);
        return Box::pin(servers::serve(server, greeting, reader, writer, "proxy:0")).await;
    }

    writer.write_all(format!("-{error}\r\n").as_bytes()).await?;
    writer.close().await;
    Ok(())
}

/// Begins the connection of a client or a server.
async fn open(server: &ServerHandle, socket: Accepted) -> io::Result<(ReadEnd, WriteEnd)> {
    let keepalive = server.borrow().tunables.tcp_keepalive;
    let acceptor = server.borrow().certificates.acceptor();
    let acceptor = acceptor.map(|it| it.admitting_servers(&server.borrow().global.config));
    socket.open(acceptor, keepalive).await
}

/// The parts of a connection that its commands need.
pub(crate) struct Connection<'a> {
    server: &'a ServerHandle,
    session: &'a mut Session,
    input: InputBuffer<'a>,
    outgoing: &'a Rc<Outgoing>,
}

impl<'a> Connection<'a> {
    /// Returns a connection whose input begins with `bytes`.
    pub(crate) fn new(
        server: &'a ServerHandle,
        session: &'a mut Session,
        reader: &'a mut ReadEnd,
        outgoing: &'a Rc<Outgoing>,
        bytes: Vec<u8>,
    ) -> Self {
        Self {
            server,
            input: InputBuffer {
                reader,
                bytes,
                client: Rc::clone(session.client()),
            },
            session,
            outgoing,
        }
    }

    /// Executes commands and delivers messages until the connection ends, or turns out to be from a server. An HTTP
    /// request for `/metrics` is answered, and ends the connection.
    async fn read_loop(&mut self) -> io::Result<ConnectionEnd> {
        // The input length below which the next command cannot be complete.
        let mut needed = 1;
        loop {
            if self.input.bytes.len() >= needed {
                if self.input.bytes.starts_with(b"GET /metrics ") {
                    let mut response =
                        prometheus::response(&mut self.server.borrow_mut(), self.session.client());
                    self.outgoing.append(&mut response);
                    break;
                }
                if let Some(greeting) = Greeting::parse(&self.input.bytes) {
                    return Ok(ConnectionEnd::Server(greeting));
                }

                match self.run_commands().await? {
                    Some(more) if more <= MAX_COMMAND => needed = more,
                    _ => break,
                }
            }

            self.session.client().set_idle(true);
            let message = tokio::select! {
                read = self.input.read(needed) => if read? == 0 { break } else { None },
                message = self.session.next_message() => message,
            };
            self.send_all().await?;
            self.session.client().set_idle(false);

            if let Some(message) = message {
                self.send_push(&message).await?;
            }
        }
        // The client may still read.
        self.outgoing.finish().await?;
        Ok(ConnectionEnd::Left)
    }

    /// Sends a push message and those queued behind it. Fails if they exceed the client's output limit.
    async fn send_push(&mut self, message: &Push) -> io::Result<()> {
        let session = &mut *self.session;
        let limit = session
            .client()
            .reply_limit(self.server.borrow().global.config.max_memory);
        session.out().set_limit(limit);
        session.deliver_from(message);

        if session.out().is_full() {
            session.client().buffers.set_over_output_limit(true);
            return Err(io::ErrorKind::ConnectionAborted.into());
        }
        session.hand_over(&mut self.server.borrow_mut(), self.outgoing);
        self.send_all().await
    }

    /// Waits for a future, and sends push messages meanwhile. Fails if the client disconnects.
    async fn wait_for<T>(&mut self, future: impl Future<Output = T>) -> io::Result<T> {
        let mut future = pin!(future);
        loop {
            tokio::select! {
                biased;
                // Check for a disconnect first, so that a client that has left pops no element.
                error = self.input.disconnected() => return Err(error),
                result = &mut future => return Ok(result),
                Some(message) = self.session.next_message() => self.send_push(&message).await?,
            }
        }
    }

    /// Executes all complete commands in the input, and waits wherever one of them must. Returns the minimum input
    /// length for the next command, or `None` if the connection must close.
    pub(crate) async fn run_commands(&mut self) -> io::Result<Option<usize>> {
        let now = self.set_time()?;
        self.session.client().record_input(now);

        // The number of bytes at the front of the input that are already executed.
        let mut done = 0;
        // The time since which the next command waits for the end of an outage.
        let mut outage = None;
        loop {
            self.session.client().buffers.wait_for_evictions().await;
            let stop = {
                let mut server = self.server.borrow_mut();
                let limit = self
                    .session
                    .client()
                    .reply_limit(server.global.config.max_memory);
                self.session.out().set_limit(self.outgoing.room(limit));
                self.session.collect_results(&mut server);
                let (executed, stop) = self.input.execute_from(&mut done, &mut |input| {
                    execute(&mut server, self.session, input)
                });
                self.session.send_forwarded(&mut server);
                server.global.counters.input += executed as u64;
                self.session.hand_over(&mut server, self.outgoing);
                if executed > 0 {
                    outage = None;
                }
                stop
            };

            // Removing the commands after each stop would move a long input too often.
            if done > self.input.bytes.len() / 2 || matches!(stop, Stop::Incomplete(_)) {
                self.input.remove(std::mem::take(&mut done));
            }
            match stop {
                _ if self.session.out().is_full() => {
                    self.session
                        .abandon_forwarded(&mut self.server.borrow_mut());
                    self.session.client().buffers.set_over_output_limit(true);
                    return Ok(None);
                }
                Stop::Incomplete(more) if self.session.has_forwarded() => {
                    self.wait_for_home(more.min(MAX_COMMAND)).await?;
                }
                Stop::Retry(_) | Stop::Outage | Stop::Throttle | Stop::BeforeExec
                    if self.session.has_forwarded() =>
                {
                    self.wait_for_home(0).await?;
                }
                Stop::Drain | Stop::DrainOrCarry => self.wait_for_home(done).await?,
                Stop::Incomplete(more) => return Ok(Some(more)),
                Stop::Close => return Ok(None),
                Stop::Yield => {
                    self.send_all().await?;
                    yield_now().await;
                }
                Stop::Script(range, mut script) => {
                    loop {
                        // Serve other clients between the time slices of the script.
                        yield_now().await;
                        let mut server = self.server.borrow_mut();
                        if self
                            .session
                            .continue_script(&mut server, range, &mut script)
                        {
                            self.session.hand_over(&mut server, self.outgoing);
                            break;
                        }
                    }
                    self.send_all().await?;
                }
                Stop::Retry(range) => self.wait_to_retry(range).await?,
                Stop::Outage if outage.get_or_insert_with(instant).elapsed() >= SETUP_TIMEOUT => {
                    return Ok(None);
                }
                Stop::Outage => self.wait_out_outage().await?,
                Stop::Throttle => {
                    self.send_all().await?;
                    wait_for_room(self.server).await;
                    self.set_time()?;
                }
                Stop::Wait(range, wait_for, millis) => {
                    self.reply_after(range, &wait_for, millis).await?;
                }
                Stop::CollectTokens(token, addresses) => {
                    Box::pin(self.reply_with_tokens(*token, addresses)).await?;
                }
                Stop::ReadAfter(wait) => Box::pin(self.reply_after_token(&wait)).await?,
                Stop::BeforeExec => Box::pin(self.wait_before_exec()).await?,
                Stop::Saves(saves, sends_file) => {
                    if self.reply_after_saves(saves, sends_file).await? {
                        return Ok(None);
                    }
                }
            }
        }
    }

    /// Sets the clock of the shard that the next command is expected in, and returns the time.
    fn set_time(&self) -> Result<u64, ShardMoved> {
        let mut server = self.server.borrow_mut();
        let range = expected_range(&server, self.session);
        let (shard, global) = server.shard_mut(range)?;
        shard.set_time(global);
        Ok(shard.host.site().now())
    }

    /// Sends all pending replies. It keeps reading meanwhile, because a client may write a whole pipeline before it
    /// reads any reply.
    async fn send_all(&mut self) -> io::Result<()> {
        self.outgoing.released().await;
        if self.outgoing.is_all_sent() {
            return Ok(());
        }

        let max = if self.session.is_authorized() {
            MAX_COMMAND
        } else {
            MAX_READ_AHEAD
        };
        tokio::select! {
            sent = self.outgoing.finish() => sent,
            // A client that has ended its input may still read.
            Err(error) = self.input.read_ahead(max) => Err(error),
        }
    }

    /// Sends the pending replies, and then waits for the result of a forwarded command, more input or a push message.
    /// It reads at most about [`MAX_READ_AHEAD`] bytes beyond the length `needed`.
    async fn wait_for_home(&mut self, needed: usize) -> io::Result<()> {
        self.send_all().await?;
        if !self.session.can_collect(&self.server.borrow()) {
            let client = Rc::clone(self.session.client());
            let may_read =
                !self.session.has_client_left() && self.input.bytes.len() < needed + MAX_READ_AHEAD;
            tokio::select! {
            biased;
            // The commands of a client that has left still run, as in Redis.
            read = self.input.read(needed), if may_read => if read? == 0 { self.session.on_client_left(); },
            () = client.woken() => {}
            Some(message) = self.session.next_message() => self.send_push(&message).await?,
            }
        }

        self.set_time()?;
        Ok(())
    }

    /// Waits before a delayed command is retried: until `CLIENT PAUSE` ends, and otherwise until the disk catches up or
    /// a poll interval has passed. Fails if the client disconnects during a pause.
    async fn wait_to_retry(&mut self, range: u16) -> io::Result<()> {
        let server = self.server;
        let shard = ShardHandle::new(server, range);
        let is_backlogged = || shard.get().is_ok_and(|shard| shard.host.is_backlogged());
        let was_backlogged = is_backlogged();
        self.send_all().await?;

        let pause = server.borrow().global.pause.clone();
        if was_backlogged && !is_backlogged() {
            // The disk has caught up meanwhile.
        } else if pause.is_active() && !server.borrow().global.script.is_paused() {
            self.wait_for(pause.wait_until_over()).await?;
        } else if let Ok(cleared) = shard.get().map(|shard| shard.writes_resumed()) {
            tokio::select! { () = sleep(POLL_INTERVAL) => {}, () = cleared.notified() => {} }
        }

        self.set_time()?;
        Ok(())
    }

    /// Waits before a command is retried during an outage. Fails if the client disconnects.
    async fn wait_out_outage(&mut self) -> io::Result<()> {
        self.send_all().await?;
        self.wait_for(sleep(OUTAGE_POLL_INTERVAL)).await?;

        self.set_time()?;
        Ok(())
    }

    /// Waits for a condition for at most `millis` (0 means forever), and writes the reply. A blocking pop may wait
    /// longer, for an answer that its home has already sent.
    async fn reply_after(&mut self, range: u16, wait_for: &WaitFor, millis: u64) -> io::Result<()> {
        self.send_all().await?;
        let shard = &ShardHandle::new(self.server, range);

        let block = self.wait(shard, wait_for, millis).await?;
        let extra_time = shard
            .get()
            .ok()
            .and_then(|mut shard| wait_for.withdraw(&mut shard));
        if let Some(millis) = extra_time {
            self.wait(shard, wait_for, millis).await?;
        }
        self.session
            .finish_wait(&mut self.server.borrow_mut(), range, wait_for, block);
        Ok(())
    }

    /// Waits until shards have saved their RDB files, and writes the reply. Each save is a range and a number. With
    /// `sends_file`, the reply is the files, joined into one. Returns true if it has sent that, which ends the
    /// connection.
    async fn reply_after_saves(
        &mut self,
        saves: Vec<(u16, u64)>,
        sends_file: bool,
    ) -> io::Result<bool> {
        self.send_all().await?;
        let mut files = Vec::new();
        for (range, number) in saves {
            let shard = ShardHandle::new(self.server, range);
            // `CLIENT UNBLOCK` cannot end a save.
            while shard
                .get()
                .is_ok_and(|shard| !shard.saves.has_ended(number))
            {
                self.wait(&shard, &WaitFor::Saved(number), 0).await?;
            }
            files.push(
                shard
                    .get()
                    .map_err(io::Error::from)
                    .and_then(|shard| shard.saves.open(shard.directory())),
            );
        }

        let file = match files.into_iter().collect::<io::Result<Vec<_>>>() {
            Ok(_) if !sends_file => Ok(None),
            Ok(mut files) if files.len() == 1 => Ok(files.pop()),
            Ok(files) => {
                let directory = self.server.borrow().shards.first().directory().to_owned();
                let files = files.into_iter().map(|(file, _)| file).collect();
                let client = self.session.client().id;
                spawn_blocking(move || export::join_files(files, &directory, client))
                    .await?
                    .map(Some)
            }
            Err(error) => Err(error),
        };

        match file {
            Ok(Some((file, size))) => {
                self.session
                    .out()
                    .bytes
                    .extend(format!("${size}\r\n").into_bytes());
                return self.send_file(file).await.map(|()| true);
            }
            Ok(None) => self.session.out().status("OK"),
            Err(error) => self
                .session
                .out()
                .error(&format!("ERR cannot save: {error}")),
        }

        self.session.end_late_reply();
        self.session
            .hand_over(&mut self.server.borrow_mut(), self.outgoing);
        Ok(false)
    }

    /// Waits for a condition, for `CLIENT UNBLOCK`, or for `millis` unless that is 0. Returns the client's last
    /// blocking state, which shows whether it was unblocked. Fails if the client disconnects.
    async fn wait(
        &mut self,
        shard: &ShardHandle,
        wait_for: &WaitFor,
        millis: u64,
    ) -> io::Result<Block> {
        let client = Rc::clone(self.session.client());

        // Returns the `watch::Receiver`s of the shard that must make progress next, or `None` if the wait is over.
        let subscribe = || {
            let server = shard.server().borrow();
            let own = server.shards.get(shard.range())?;
            if wait_for.is_reached(&server, own)
                || matches!(client.block_state(), Block::TimedOut | Block::Failed)
            {
                return None;
            }

            let awaited = wait_for.lagging_shard(&server.shards).unwrap_or(own);
            Some((awaited.watch_confirmations(), awaited.watch_progress()))
        };

        // A client in a blocking command, such as `BLPOP`, does not wait for progress, which would wake it too often.
        let needs_progress = !matches!(wait_for, WaitFor::Element(_));
        let over = async {
            while let Some((mut confirmed, mut progress)) = subscribe() {
                // The senders are gone only with the shard, which is then no longer awaited.
                tokio::select! {
                    _ = confirmed.changed(), if needs_progress => {},
                    _ = progress.changed(), if needs_progress => {},
                    () = client.woken() => {},
                }
            }
        };

        client.set_block(Block::Waiting);
        if millis == 0 {
            self.wait_for(over).await?;
        } else {
            let limit = Duration::from_millis(millis);
            _ = self.wait_for(timeout(limit, over)).await?;
        }
        Ok(client.set_block(Block::None))
    }

    /// Sends a file after the pending replies.
    async fn send_file(&mut self, mut file: File) -> io::Result<()> {
        loop {
            self.outgoing.append(&mut self.session.out().bytes);
            self.send_all().await?;
            self.session.out().bytes.clear();
            let mut chunk = Read::by_ref(&mut file).take(MAX_OUTPUT as u64);
            if chunk.read_to_end(&mut self.session.out().bytes)? == 0 {
                return Ok(());
            }
        }
    }

    /// Sends the remaining replies and messages before a shutdown. Further input is discarded.
    async fn flush(&mut self) {
        let Self {
            server,
            session,
            outgoing,
            input: InputBuffer { reader, .. },
        } = self;
        let replies = async {
            outgoing.finish().await?;
            session.deliver_waiting();
            if !session.out().is_full() {
                session.hand_over(&mut server.borrow_mut(), outgoing);
            }
            outgoing.finish().await
        };

        let mut input = vec![0; 4 << 10];
        // The client may have to write a whole pipeline before it reads.
        let discard = async {
            while reader.read(&mut input).await.is_ok_and(|length| length > 0) {}
            pending().await
        };

        let sent = tokio::select! { sent = replies => sent, never = discard => never };
        while sent.is_ok() && matches!(timeout(LINGER, reader.read(&mut input)).await, Ok(Ok(1..)))
        {
        }
    }
}

/// Executes the commands at the beginning of an input. Returns the number of bytes that they take, and the reason for
/// stopping.
type Execute<'a> = dyn FnMut(&[u8]) -> (usize, Stop) + 'a;

/// The bytes that a client has sent, and that are not executed yet.
struct InputBuffer<'a> {
    reader: &'a mut ReadEnd,
    bytes: Vec<u8>,
    client: Rc<Client>,
}

impl InputBuffer<'_> {
    /// Reads once, and returns the number of bytes. A large, full buffer first grows towards the length `needed`.
    async fn read(&mut self, needed: usize) -> io::Result<usize> {
        let length = self.bytes.len();
        if length == self.bytes.capacity() && length >= MAX_READ_AHEAD {
            let more = next_capacity(length, needed) - length;
            self.bytes
                .try_reserve_exact(more)
                .map_err(|_| io::ErrorKind::OutOfMemory)?;
        }

        let count = self.reader.read_buf(&mut self.bytes).await?;
        if self.bytes.len() == self.bytes.capacity() && self.bytes.len() < PIPELINE_INPUT {
            self.bytes.reserve_exact(self.bytes.len());
        }
        self.update_size();
        Ok(count)
    }

    /// Charges the input to the client. A large buffer counts with its whole capacity, because most of it may be empty.
    fn update_size(&self) {
        let capacity = self.bytes.capacity();
        let size = if capacity > MAX_READ_AHEAD {
            capacity
        } else {
            self.bytes.len()
        };
        self.client.buffers.set(Buffer::Input, size);
    }

    /// Calls `execute` on the input from the position `done`. Advances that position past the executed commands, or
    /// removes them from the input.
    #[inline]
    fn execute_from(&mut self, done: &mut usize, execute: &mut Execute<'_>) -> (usize, Stop) {
        if self.bytes.len() >= SharedBytes::MIN && *done == 0 && self.is_large_value() {
            return self.execute_shared(execute);
        }
        let (executed, stop) = execute(&self.bytes[*done..]);
        *done += executed;
        (executed, stop)
    }

    /// Returns true if most of the input is one complete command with an argument that can be shared.
    #[cold]
    fn is_large_value(&self) -> bool {
        let Request::Command(args, length) = parse(&self.bytes, true) else {
            return false;
        };
        length > self.bytes.len() / 2 && args.iter().any(|arg| arg.len() >= SharedBytes::MIN)
    }

    /// Calls `execute` on the input as a shared buffer, so that the store and the frames can keep a large value without
    /// copying it. Removes the executed commands from the input.
    #[cold]
    fn execute_shared(&mut self, execute: &mut Execute<'_>) -> (usize, Stop) {
        // Client buffers and shared values in transit are both excluded from `maxmemory`. Exclude this one only once.
        self.client.buffers.set(Buffer::Input, 0);
        let input = SharedBytes::new(std::mem::take(&mut self.bytes));
        let (executed, stop) = execute(&input);

        self.bytes = match executed {
            0 => input.try_into_vec().unwrap_or_else(|input| input.to_vec()),
            _ => input[executed..].to_vec(),
        };
        self.bytes.reserve_exact(INITIAL_INPUT);
        self.update_size();
        (executed, stop)
    }

    /// Reads until the end of the client's input. Once `max` bytes are buffered, it stops reading and never completes.
    async fn read_ahead(&mut self, max: usize) -> io::Result<()> {
        while self.bytes.len() < max {
            if self.read(max.min(2 * self.bytes.len())).await? == 0 {
                return Ok(());
            }
        }
        pending().await
    }

    /// Reads ahead, and returns an error when the client disconnects. It never completes once [`MAX_READ_AHEAD`] bytes
    /// are buffered.
    async fn disconnected(&mut self) -> io::Error {
        self.read_ahead(MAX_READ_AHEAD)
            .await
            .err()
            .unwrap_or(io::ErrorKind::UnexpectedEof.into())
    }

    /// Removes executed bytes from the front of the buffer.
    fn remove(&mut self, length: usize) {
        self.bytes.drain(..length);
        self.bytes.shrink_to(MAX_READ_AHEAD);
        self.update_size();
    }
}

/// Returns the next capacity of a large buffer for input that is full.
///
/// The allocator keeps outgrown buffers for a while, so doubling would temporarily need twice the size of the value.
/// The buffer therefore grows in few steps, the last of which is the largest. It leaves space for short arguments
/// after the long argument.
fn next_capacity(length: usize, needed: usize) -> usize {
    let step = if needed > length.saturating_mul(MAX_GROWTH) {
        needed / MAX_GROWTH
    } else {
        needed
    };
    (step + PIPELINE_INPUT).max(length + length / 4)
}
