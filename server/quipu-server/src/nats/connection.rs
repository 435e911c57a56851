//! The connection to NATS, and its move to another node of a cluster.
//!
//! A move keeps the client with its subscriptions, but loses the messages in flight. `api.rs` repeats those requests,
//! and tunnels notice the gap in their numbers.
//!
//! The session outlives the node, because a new one would also wait for the elections of the bucket and of the whole
//! cluster.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use async_nats::{Client, ConnectOptions, Event, Request, ServerAddr, ServerError, ToServerAddrs};
use quipu_crdt::NodeName;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::error::{FailureKind, NatsError, failed};
use super::login::{Login, add_credentials, log_in};
use super::{SHORT_TIMEOUT, thread};
use crate::config::network::{SharedLog, Tls};

/// The timeout of a login, and of requests that are not repeated.
pub(super) const TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size of a message with its headers, in bytes.
pub(super) const MAX_MESSAGE: usize = 800_000;

/// Interval of the client's pings. The client closes its socket if they stay unanswered. Otherwise a silent socket
/// with unsent bytes would stay open after its session has ended.
const PING_INTERVAL: Duration = Duration::from_secs(20);

/// Maximum number of messages that wait to be written to the socket. Their senders also limit the bytes.
const MAX_UNSENT: usize = 256;

/// The number of nodes that the client tries after it has lost its connection, beyond the configured ones.
const MORE_RECONNECTS: usize = 2;

/// The silence after which a node of a cluster is asked for an echo, and the time that it gets to answer.
const QUIET: Duration = Duration::from_millis(300);

/// The number of different errors of NATS that a connection remembers.
const MAX_ERRORS: usize = 16;

/// The beginnings of the errors for missing permissions. The quoted subject follows.
const PUBLISH_DENIED: &str = "Permissions Violation for Publish to ";
const SUBSCRIPTION_DENIED: &str = "Permissions Violation for Subscription to ";

/// The beginning of the subjects of replies.
pub(crate) const INBOX: &str = "_INBOX.";

const NO_THREAD: &str = "cannot run the client of NATS";

/// The events of the client so far.
#[derive(Default)]
struct ClientEvents {
    disconnections: u64,
    /// True if the current node is in lame duck mode.
    is_draining: bool,
    /// True if the client has given up, or has dropped messages of a slow subscription.
    has_failed: bool,
    /// The latest errors that NATS has sent, each with the value of `error_count` at its latest occurrence.
    errors: BTreeMap<String, u64>,
    error_count: u64,
}

impl ClientEvents {
    fn record(&mut self, event: &Event) {
        match event {
            Event::Disconnected => {
                self.disconnections += 1;
                self.is_draining = false;
            }
            Event::Connected if self.disconnections > 0 => self
                .errors
                .retain(|text, _| text.starts_with(SUBSCRIPTION_DENIED)),
            Event::LameDuckMode => self.is_draining = true,
            Event::Closed | Event::SlowConsumer(_) => self.has_failed = true,
            Event::ServerError(ServerError::Other(text)) => self.record_error(text),
            _ => {}
        }
    }

    fn record_error(&mut self, text: &str) {
        // Each inbox has a random name.
        let text = text.split_once(INBOX).map_or_else(
            || text.to_owned(),
            |(start, _)| format!("{start}{INBOX}>\""),
        );
        self.error_count += 1;
        self.errors.insert(text, self.error_count);

        if self.errors.len() > MAX_ERRORS {
            let oldest = self.errors.values().min().copied();
            self.errors.retain(|_, count| Some(*count) != oldest);
        }
    }
}

/// Describes an error that NATS has sent.
fn explain(error: &str) -> String {
    if error.starts_with(PUBLISH_DENIED) || error.starts_with(SUBSCRIPTION_DENIED) {
        format!("NATS reports: {error}: give its user that permission")
    } else {
        format!("NATS reports: {error}")
    }
}

/// A connection to one of the servers of NATS.
pub(crate) struct NatsConnection {
    client: Client,
    runtime: &'static Handle,
    /// The options and the configured addresses, for logins at other nodes.
    options: ConnectOptions,
    servers: Vec<ServerAddr>,
    events: watch::Receiver<ClientEvents>,
}

impl NatsConnection {
    /// Connects to one of the servers. Fails if its `max_payload` is below [`MAX_MESSAGE`].
    pub(super) async fn open(
        settings: &SharedLog,
        tls: &Tls,
        servers: &[String],
        site: NodeName,
    ) -> Result<Self, NatsError> {
        let mut servers: Vec<ServerAddr> = servers
            .to_server_addrs()
            .map_err(failed("the address of the shared log"))?
            .collect();

        let options = ConnectOptions::new()
            .name(format!("quipu {site}"))
            .connection_timeout(TIMEOUT)
            .request_timeout(Some(TIMEOUT))
            .ping_interval(PING_INTERVAL)
            .max_reconnects(servers.len() + MORE_RECONNECTS)
            .retain_servers_order()
            // The addresses that NATS advertises have no scheme.
            .require_tls(servers.iter().all(ServerAddr::tls_required))
            .client_capacity(MAX_UNSENT);
        let options = add_credentials(options, settings, tls, &servers)?;
        fastrand::shuffle(&mut servers);

        let runtime = thread::runtime().map_err(failed(NO_THREAD))?;
        let (sender, events) = watch::channel(ClientEvents::default());
        let observed = options.event_callback(move |event| {
            sender.send_modify(|events| events.record(&event));
            std::future::ready(())
        });
        let login = runtime.spawn(log_in(observed, servers.clone(), None));
        let Login {
            client, options, ..
        } = login.await.map_err(failed(NO_THREAD))??;

        let max = client.max_payload();
        if max < MAX_MESSAGE {
            return Err(NatsError::new(format!(
                "NATS accepts only messages of {max} bytes: set max_payload to 1MB in its configuration"
            )));
        }

        let options = options.event_callback(|_| std::future::ready(()));
        Ok(Self {
            client,
            runtime,
            options,
            servers,
            events,
        })
    }

    pub(crate) const fn client(&self) -> &Client {
        &self.client
    }

    /// Returns the runtime of the client. Its tasks keep running while the main thread is busy.
    pub(super) const fn runtime(&self) -> &Handle {
        self.runtime
    }

    /// Completes at the next disconnection, which loses the messages in flight.
    pub(crate) async fn interrupted(&self) {
        let before = self.events.borrow().disconnections;
        self.wait_for(|events| events.disconnections > before).await;
    }

    /// Runs a request to a subject. Fails as soon as NATS reports a missing permission, because no reply will come.
    pub(super) async fn unless_denied<T>(
        &self,
        subject: &str,
        request: impl Future<Output = T>,
    ) -> Result<T, NatsError> {
        let before = self.events.borrow().error_count;
        tokio::select! {
            biased;
            reply = request => Ok(reply),
            Some(error) = self.denial(subject, before) => Err(error),
        }
    }

    /// Returns the errors that NATS has sent, except the denials of subjects whose requests report them.
    pub(super) fn errors(&self, is_request: impl Fn(&str) -> bool) -> Vec<String> {
        let is_reported = |error: &str| {
            error
                .strip_prefix(PUBLISH_DENIED)
                .is_some_and(|subject| is_request(subject.trim_matches('"')))
        };
        let events = self.events.borrow();
        events
            .errors
            .keys()
            .filter(|error| !is_reported(error))
            .map(|error| explain(error))
            .collect()
    }

    /// Waits until NATS denies all replies, or a subject after this many errors. Returns `None` if the client has ended.
    async fn denial(&self, subject: &str, after: u64) -> Option<NatsError> {
        let find = |events: &ClientEvents| {
            events.errors.iter().find_map(|(text, count)| {
                let denies = |start, subject| {
                    text.strip_prefix(start)
                        .is_some_and(|rest: &str| rest.trim_matches('"') == subject)
                };
                if *count > after && denies(PUBLISH_DENIED, subject) {
                    return Some(NatsError::new(explain(text)).with_kind(FailureKind::Denied));
                }
                denies(SUBSCRIPTION_DENIED, "_INBOX.>").then(|| NatsError::new(explain(text)))
            })
        };
        self.wait_for(|events| find(events).is_some()).await;
        find(&self.events.borrow())
    }

    /// Completes when everything that was sent before has reached the node, or is lost.
    pub(super) async fn echo(&self) {
        // The request is its own reply. "No responders" would not come while somebody subscribes to all subjects.
        let inbox = self.client.new_inbox();
        let request = Request::new().inbox(inbox.clone()).timeout(None);
        let request = self.client.send_request(inbox, request);
        tokio::select! {
            _ = request => {}
            () = self.interrupted() => {}
        }
    }

    /// Waits until the connection is lost. If it `may_move`, it outlives a node that dies, freezes or drains.
    pub(super) async fn wait_until_lost(&self, may_move: bool) -> NatsError {
        let leave_failing_nodes = async {
            let mut is_usable = self.prefer(None).await;
            while is_usable {
                let node = self.wait_for_better_node().await;
                is_usable = may_move && self.move_to(node).await;
            }
        };

        tokio::select! {
            () = self.wait_for(|events| events.has_failed || events.disconnections > 0 && !may_move) => {}
            () = leave_failing_nodes, if self.client.server_info().cluster.is_some() => {}
        }
        match self.errors(|_| true).join("; ").as_str() {
            "" => NatsError::new("the connection was lost").with_kind(FailureKind::Transient),
            errors => NatsError::new(format!("the connection was lost; {errors}")),
        }
    }

    async fn wait_for(&self, condition: impl FnMut(&ClientEvents) -> bool) {
        // The sender is gone when the client has given up.
        let _ = self.events.clone().wait_for(condition).await;
    }

    /// Returns a node that accepts a login while the current one is silent or draining. A slow network or an overloaded
    /// machine delays both, and so causes no move.
    async fn wait_for_better_node(&self) -> ServerAddr {
        let statistics = self.client.statistics();
        let received = || statistics.in_bytes.load(Ordering::Relaxed);

        loop {
            let before = received();
            sleep(QUIET).await;
            if received() == before {
                let _ = timeout(QUIET, self.echo()).await;
            }

            let must_leave = || received() == before || self.events.borrow().is_draining;
            if !must_leave() {
                continue;
            }

            let current = Some(self.client.server_info().server_id);
            let probe = log_in(self.options.clone(), self.known_servers(), current);
            if let Ok(Ok(login)) = self.runtime.spawn(probe).await
                && must_leave()
            {
                return login.server;
            }
        }
    }

    /// Reconnects to a node. Returns false if the client is stuck on its present socket.
    async fn move_to(&self, node: ServerAddr) -> bool {
        let reconnect = async {
            self.prefer(Some(node)).await
                && tokio::join!(self.interrupted(), self.client.force_reconnect())
                    .1
                    .is_ok()
        };
        timeout(SHORT_TIMEOUT, reconnect).await == Ok(true)
    }

    /// Gives the client all known addresses for its next reconnection, after `first`. Returns false if it has ended.
    async fn prefer(&self, first: Option<ServerAddr>) -> bool {
        let servers: Vec<_> = first.into_iter().chain(self.known_servers()).collect();
        self.client.set_server_pool(servers).await.is_ok()
    }

    /// Returns the configured addresses, followed by those that the cluster advertises.
    fn known_servers(&self) -> Vec<ServerAddr> {
        let is_new = |server: &ServerAddr| {
            let is_same =
                |known: &ServerAddr| (known.host(), known.port()) == (server.host(), server.port());
            !self.servers.iter().any(is_same)
        };
        let advertised = self.client.server_info().connect_urls;
        let advertised = advertised.iter().filter_map(|url| url.parse().ok());
        self.servers
            .iter()
            .cloned()
            .chain(advertised.filter(is_new))
            .collect()
    }
}
