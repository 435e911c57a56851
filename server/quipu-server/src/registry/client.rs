//! A connected client, as the rest of the server sees it, and the messages to it.

use std::cell::{Cell, OnceCell, Ref, RefCell};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;

use tokio::sync::Notify;
use tokio::sync::futures::Notified;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

use super::buffers::{Buffer, Buffers};

/// A connected client. Its own task and the registry share it, so its id and its addresses cannot change.
#[derive(Default)]
pub(crate) struct Client {
    pub(crate) id: u64,
    pub(crate) address: String,
    /// The server's end of the connection.
    pub(crate) local: String,
    pub(crate) profile: Profile,
    pub(crate) buffers: Buffers,
    ip: Option<IpAddr>,
    /// True for the connection through which `REPLICAOF` writes, from a thread of this process. It needs no login.
    is_own: bool,
    /// True if the commands come from another server, on behalf of its client.
    is_of_proxy: bool,
    is_measuring: Cell<bool>,
    /// The times of the connection and of the latest input, in milliseconds since 1970.
    connected_at: u64,
    last_input_at: Cell<u64>,
    /// The current second and the number of commands in it. Updated only if `maxcommands-per-second` is set.
    rate: Cell<(u64, u64)>,
    last_command: Cell<&'static str>,
    /// The bytes of input that are not executed yet.
    pending_input: Cell<usize>,
    /// The time for which the server has waited for the next command. `None` during a command, and over HTTP.
    idle_seconds: Cell<Option<u32>>,
    /// The queue of push messages to the client, once [`Self::open_queue`] has created it.
    messages: OnceCell<UnboundedSender<Push>>,
    state: Cell<ClientState>,
    block: Cell<Block>,
    unblocked: Notify,
    killed: Notify,
}

/// A client has exceeded its number of commands per second. It is displayed as the error reply.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("ERR too many commands: at most {max} in a second are allowed for one client")]
pub(crate) struct RateExceeded {
    max: u64,
}

/// The settings that a client has chosen with `AUTH`, `HELLO` and `CLIENT`.
#[derive(Default)]
pub(crate) struct Profile {
    pub(crate) name: RefCell<Vec<u8>>,
    pub(crate) user: RefCell<String>,
    pub(crate) library: RefCell<String>,
    pub(crate) library_version: RefCell<String>,
    pub(crate) is_no_touch: Cell<bool>,
}

/// The subscriptions, transaction and protocol of a client's connection, for `CLIENT LIST`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClientState {
    /// The numbers of channels, patterns and shard channels that the client is subscribed to.
    pub(crate) channels: usize,
    pub(crate) patterns: usize,
    pub(crate) shard_channels: usize,
    /// The number of queued commands, if a transaction is open.
    pub(crate) queued: Option<usize>,
    /// The number of keys that it watches.
    pub(crate) watched: usize,
    pub(crate) is_resp3: bool,
    pub(crate) database: usize,
}

/// The blocking state of a client. `CLIENT UNBLOCK` and the move of a range change it to end the wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Block {
    #[default]
    None,
    Waiting,
    /// The wait was ended, and the command replies as after a timeout.
    TimedOut,
    /// The wait was ended, and the command replies with an error.
    Failed,
}

impl Client {
    /// Creates the client of a TCP connection. Registration gives it its id, and the memory budget that all clients
    /// share.
    pub(crate) fn new(local: Option<SocketAddr>, peer: SocketAddr, user: &str, now: u64) -> Self {
        Self {
            address: peer.to_string(),
            local: local.map(|local| local.to_string()).unwrap_or_default(),
            ip: Some(peer.ip()),
            ..Self::over_unix_socket("", user, now)
        }
    }

    /// Creates another client with the same addresses, with which a WebSocket runs further requests.
    pub(crate) fn sibling(&self, user: &str, now: u64) -> Self {
        Self {
            address: self.address.clone(),
            local: self.local.clone(),
            ip: self.ip,
            ..Self::over_unix_socket("", user, now)
        }
    }

    /// Creates the client of a Unix socket connection. As in Redis, both addresses are the path with port 0.
    pub(crate) fn over_unix_socket(path: &str, user: &str, now: u64) -> Self {
        Self {
            address: format!("{path}:0"),
            local: format!("{path}:0"),
            profile: Profile {
                user: user.to_owned().into(),
                ..Profile::default()
            },
            connected_at: now,
            last_input_at: now.into(),
            ..Self::default()
        }
    }

    /// Creates the client through which `REPLICAOF` writes as `user`.
    pub(crate) fn of_replication(user: &str, now: u64) -> Self {
        Self {
            is_own: true,
            ..Self::over_unix_socket("replicaof", user, now)
        }
    }

    /// Creates a client for the commands that the server at `address` sends on behalf of its HTTP clients.
    pub(crate) fn of_proxy(address: &str, user: &str, now: u64) -> Self {
        Self {
            address: address.to_owned(),
            is_of_proxy: true,
            ..Self::over_unix_socket("proxy", user, now)
        }
    }

    /// Returns true for the server's own connection, through which `REPLICAOF` writes.
    pub(crate) const fn is_own(&self) -> bool {
        self.is_own
    }

    pub(crate) const fn is_of_proxy(&self) -> bool {
        self.is_of_proxy
    }

    /// Returns true while the server calls `MEMORY USAGE` to enforce a limit on this client. Neither the ACL nor
    /// `rename-command` applies to that call.
    pub(crate) const fn is_measuring(&self) -> bool {
        self.is_measuring.get()
    }

    pub(crate) fn set_measuring(&self, is_measuring: bool) {
        self.is_measuring.set(is_measuring);
    }

    pub(crate) fn user(&self) -> Ref<'_, String> {
        self.profile.user.borrow()
    }

    pub(super) fn has_same_ip(&self, other: &Self) -> bool {
        self.ip == other.ip
    }

    pub(crate) const fn is_subscriber(&self) -> bool {
        self.state.get().channels + self.state.get().patterns + self.state.get().shard_channels > 0
    }

    /// Returns the name of the client's latest command.
    pub(crate) const fn command(&self) -> &'static str {
        self.last_command.get()
    }

    #[inline]
    pub(crate) fn set_command(&self, name: &'static str) {
        self.last_command.set(name);
    }

    #[inline]
    pub(crate) fn set_pending_input(&self, bytes: usize) {
        self.pending_input.set(bytes);
    }

    pub(crate) fn set_state(&self, state: ClientState) {
        self.state.set(state);
    }

    pub(crate) fn record_input(&self, now: u64) {
        self.last_input_at.set(now);
    }

    /// Records whether the server waits for the client's next command.
    pub(crate) fn set_idle(&self, is_idle: bool) {
        self.idle_seconds.set(is_idle.then_some(0));
    }

    /// Adds a second to the idle time, and returns the previous value. Returns `None` if the client is not idle.
    pub(super) fn count_idle_second(&self) -> Option<u32> {
        let next = self
            .idle_seconds
            .get()
            .map(|seconds| seconds.saturating_add(1));
        self.idle_seconds.replace(next)
    }

    /// Counts a command. Fails if there were more than `max` in this second. `now` is in ms.
    pub(crate) fn check_rate(&self, max: u64, now: u64) -> Result<(), RateExceeded> {
        let (second, commands) = self.rate.get();
        let commands = if second == now / 1000 {
            commands + 1
        } else {
            1
        };
        self.rate.set((now / 1000, commands));

        if commands > max {
            return Err(RateExceeded { max });
        }
        Ok(())
    }

    /// Takes back the command that [`Self::check_rate`] has counted last.
    pub(crate) fn refund_rate(&self) {
        let (second, commands) = self.rate.get();
        self.rate.set((second, commands.saturating_sub(1)));
    }

    /// Returns the maximum size of the replies that wait for the client.
    pub(crate) fn reply_limit(&self, max_memory: u64) -> usize {
        self.buffers.reply_limit(self.is_subscriber(), max_memory)
    }

    /// Creates the client's queue of push messages, and returns its receiver. Only the first call has an effect.
    pub(crate) fn open_queue(&self) -> UnboundedReceiver<Push> {
        let (sender, receiver) = unbounded_channel();
        self.messages.get_or_init(|| sender);
        receiver
    }

    pub(crate) fn has_queue(&self) -> bool {
        self.messages.get().is_some()
    }

    /// Queues a push message. Returns false if the client has no queue, if the connection has ended, or if the queue is
    /// over its limit. In the last case the client is disconnected, as in Redis.
    pub(crate) fn send(&self, message: Push) -> bool {
        let fits = self.buffers.add_message(message.size());
        if !fits {
            self.kill_for_output();
        }
        fits && self.enqueue(message)
    }

    /// Queues a message without counting its size. Returns false if there is no queue, or the connection has ended.
    pub(super) fn enqueue(&self, message: Push) -> bool {
        self.messages
            .get()
            .is_some_and(|queue| queue.send(message).is_ok())
    }

    pub(crate) const fn block_state(&self) -> Block {
        self.block.get()
    }

    /// Sets the state of the client's wait, and returns the previous one.
    pub(crate) const fn set_block(&self, block: Block) -> Block {
        self.block.replace(block)
    }

    /// Wakes a waiting client, because its [`Block`] state has changed or a request to a home has an outcome.
    pub(crate) fn wake(&self) {
        self.unblocked.notify_one();
    }

    /// Completes after [`Client::wake`].
    pub(crate) fn woken(&self) -> Notified<'_> {
        self.unblocked.notified()
    }

    /// Signals the client's task to close the connection the next time it is polled.
    pub(crate) fn kill(&self) {
        self.killed.notify_one();
    }

    /// Ends the connection because of `client-output-buffer-limit`.
    pub(super) fn kill_for_output(&self) {
        self.buffers.set_over_output_limit(true);
        self.kill();
    }

    /// Returns the age of the connection in seconds.
    pub(crate) const fn age(&self, now: u64) -> u64 {
        now.saturating_sub(self.connected_at) / 1000
    }

    pub(crate) const fn is_watching(&self) -> bool {
        self.state.get().watched > 0
    }

    /// Returns true while the client queues the commands of a transaction.
    pub(crate) const fn is_in_transaction(&self) -> bool {
        self.state.get().queued.is_some()
    }

    /// Completes after [`Client::kill`].
    pub(crate) fn killed(&self) -> Notified<'_> {
        self.killed.notified()
    }

    /// Returns the client's line in `CLIENT LIST`. `tracking` has its tracking flags, and `redirect` is the field
    /// `redir`. Fields that this server does not measure are 0.
    pub(crate) fn describe(&self, now: u64, tracking: &str, redirect: i64) -> String {
        let Self {
            id,
            address,
            local,
            profile,
            buffers,
            ..
        } = self;
        let ClientState {
            channels,
            patterns,
            shard_channels,
            queued,
            watched,
            is_resp3,
            database,
        } = self.state.get();

        let flags = [
            ('P', self.is_subscriber()),
            ('x', queued.is_some()),
            ('b', self.block_state() != Block::None),
            ('U', self.ip.is_none()),
            ('e', buffers.is_protected()),
            ('T', profile.is_no_touch.get()),
        ];
        let flags = flags
            .into_iter()
            .filter_map(|(flag, is_set)| is_set.then_some(flag));
        let flags: String = flags.chain(tracking.chars()).collect();
        let flags = if flags.is_empty() { "N" } else { &flags };

        format!(
            "id={id} addr={address} laddr={local} fd=0 name={} age={} idle={} flags={flags} db={database} sub={channels} psub={patterns} ssub={shard_channels} multi={} watch={watched} qbuf={} \
         qbuf-free=0 argv-mem=0 multi-mem={} rbs=0 rbp=0 obl=0 oll=0 omem={} tot-mem={} events=r cmd={} user={} redir={redirect} \
         resp={} lib-name={} lib-ver={}\n",
            String::from_utf8_lossy(&profile.name.borrow()),
            self.age(now),
            now.saturating_sub(self.last_input_at.get()) / 1000,
            queued.map_or(-1, |queued| i64::try_from(queued).unwrap_or(i64::MAX)),
            self.pending_input.get(),
            buffers.get(Buffer::Transaction),
            buffers.output(),
            buffers.memory(),
            self.command(),
            self.user(),
            if is_resp3 { 3 } else { 2 },
            profile.library.borrow(),
            profile.library_version.borrow(),
        )
    }
}

/// The earliest time at which a published message may leave this server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeliveryTime {
    /// The message follows no write that a crash can undo.
    AtOnce,
    /// The message waits until the writes that precede it are durable.
    AfterWrites,
}

/// A push message: output for a client that is not the direct reply to a command.
#[derive(Clone, Debug)]
pub(crate) enum Push {
    Published {
        /// True for a message on a shard channel.
        is_sharded: bool,
        /// The pattern that matched the channel, if any.
        pattern: Option<Rc<[u8]>>,
        channel: Rc<[u8]>,
        payload: Rc<[u8]>,
        delivery: DeliveryTime,
    },
    /// An encoded line of `MONITOR`, or the deferred reply to a change of subscriptions.
    Line(Rc<[u8]>),
    /// The invalidation of these keys, or of all, in a client-side cache.
    Invalidation {
        keys: Option<Rc<[Vec<u8>]>>,
        /// True if the receiver is the `REDIRECT` target of the client that has read the keys.
        is_redirected: bool,
    },
    /// The `REDIRECT` target of `CLIENT TRACKING`, which has this id, has disconnected.
    RedirectBroken(u64),
    /// Not a message. It wakes the connection's task to send the replies that the socket did not take at once.
    SendRemaining,
}

impl Push {
    /// Returns the approximate size in memory, in bytes.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::Published {
                channel, payload, ..
            } => 64 + channel.len() + payload.len(),
            Self::Line(line) => 64 + line.len(),
            Self::Invalidation { keys, .. } => {
                64 + keys
                    .iter()
                    .flat_map(|keys| &**keys)
                    .map(|key| 32 + key.len())
                    .sum::<usize>()
            }
            Self::RedirectBroken(_) => 64,
            Self::SendRemaining => 0,
        }
    }
}
