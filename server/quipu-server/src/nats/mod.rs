//! NATS JetStream as the engine of the shared log.
//!
//! - `engine.rs` executes the site's requests. `bucket.rs` holds the snapshot, and `object.rs` reads its parts.
//! - `request/` builds the requests to JetStream, `api.rs` repeats them during elections, and `reply.rs` reads the
//!   replies.
//! - `reader.rs` reads a stream, usually through `consumer.rs`.
//! - `connection.rs` moves between the nodes of a cluster, and `login.rs` authenticates.
//! - `provision.rs` creates the stream, `limits.rs` limits its size, and `risks.rs` checks its settings.
//! - `signer.rs` signs messages. `keyring.rs` says which signatures count, and `admission.rs` keeps that in NATS.
//! - `thread.rs` runs the client beside the main thread, and `backlog.rs` measures the lag behind the log.
//! - `traffic.rs` notices a silent connection, and `error.rs` has the errors that end a [`NatsSession`].
//! - `layout.rs` stores the layout of a sharded cluster.

pub(crate) mod admission;
mod api;
mod backlog;
mod bucket;
mod connection;
mod consumer;
pub(crate) mod engine;
pub(crate) mod error;
mod keyring;
pub(crate) mod layout;
mod limits;
mod login;
mod object;
mod provision;
mod reader;
mod reply;
mod request;
mod risks;
pub(crate) mod signer;
mod thread;
pub(crate) mod traffic;

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::time::{Duration, Instant};

use async_nats::Subject;
use quipu_crdt::NodeName;
use tokio::sync::Notify;
use tokio::time::timeout;

use crate::clock::instant;
use crate::config::network::{SharedLog, Tls};
use crate::net::framing::SILENCE_TIMEOUT;
use crate::tasks::spawn;
pub(crate) use connection::INBOX;
use connection::NatsConnection;
use engine::{Engine, parse_address, token};
use error::NatsError;

/// The timeout of messages whose loss has a fallback.
pub(crate) const SHORT_TIMEOUT: Duration = Duration::from_millis(500);

/// Logs in on a new connection with the current credentials and certificates, and closes it.
pub(crate) async fn check_login(settings: &SharedLog, tls: &Tls) -> Result<(), NatsError> {
    let (_, servers) = parse_address(&settings.address);
    let name = NodeName::new("probe");
    Box::pin(NatsConnection::open(settings, tls, &servers, name)).await?;
    Ok(())
}

/// One connection to NATS, shared by the tasks that use it. After an error, a new session replaces it.
pub(crate) struct NatsSession {
    pub(crate) engine: Engine,
    /// The subjects of the other ends of tunnels.
    tunnels: RefCell<Vec<Subject>>,
    since: Instant,
    is_over: Cell<bool>,
    /// True if the next session would probably fail in the same way.
    backs_off: Cell<bool>,
    /// Wakes the tasks of a session that is over.
    end: Notify,
}

impl NatsSession {
    pub(crate) fn new(engine: Engine) -> Rc<Self> {
        Rc::new(Self {
            engine,
            tunnels: RefCell::default(),
            since: instant(),
            is_over: Cell::new(false),
            backs_off: Cell::new(false),
            end: Notify::new(),
        })
    }

    pub(crate) const fn is_over(&self) -> bool {
        self.is_over.get()
    }

    /// Returns true if the connection has been up for long enough that the other sites have noticed it.
    pub(crate) fn is_established(&self) -> bool {
        !self.is_over() && self.since.elapsed() >= SILENCE_TIMEOUT
    }

    /// Returns true if the next session should begin only after a delay.
    pub(crate) const fn backs_off(&self) -> bool {
        self.backs_off.get()
    }

    pub(crate) fn set_back_off(&self, backs_off: bool) {
        self.backs_off.set(backs_off);
    }

    /// Waits until the session is over.
    pub(crate) async fn ended(&self) {
        if !self.is_over() {
            self.end.notified().await;
        }
    }

    /// Marks the session as over, and wakes its tasks so that they end.
    pub(crate) fn finish(&self) {
        self.is_over.set(true);
        self.end.notify_waiters();
    }

    /// Returns the subject on which a site accepts links and requests.
    pub(crate) fn dial_subject(&self, site: &str) -> String {
        format!("{}.dial.{}", self.engine.name(), token(site))
    }

    /// Returns the subject on which witnesses announce their addresses.
    pub(crate) fn witness_subject(&self) -> String {
        format!("{}.witnesses", self.engine.name())
    }

    /// Sends a read replica's request to a site, without a link and without waiting. The replica repeats a lost
    /// request.
    pub(crate) fn send_request(self: Rc<Self>, site: &str, request: Vec<u8>) {
        let subject = self.dial_subject(site);
        spawn(async move {
            _ = timeout(SHORT_TIMEOUT, self.engine.publish(subject, request)).await;
        });
    }

    pub(crate) fn add_tunnel(&self, remote: Subject) {
        self.tunnels.borrow_mut().push(remote);
    }

    pub(crate) fn remove_tunnel(&self, remote: &Subject) {
        // After a failure, the other end may not know that the tunnel has ended.
        if !self.is_over() {
            self.tunnels.borrow_mut().retain(|other| other != remote);
        }
    }

    /// Ends all tunnels and the session, so that the other sites notice at once that this one stops.
    pub(crate) async fn leave(&self) {
        self.close_tunnels_of(self).await;
        self.finish();
        // If this fails, NATS deletes the consumers after a timeout.
        let _ = timeout(SHORT_TIMEOUT, self.engine.stop_reading()).await;
    }

    /// Ends the tunnels of this session or an earlier one. Until then, the other sites accept no new link.
    pub(crate) async fn close_tunnels_of(&self, session: &Self) {
        let close_tunnels = async {
            for remote in session.tunnels.take() {
                self.engine
                    .client()
                    .publish(remote, Vec::new().into())
                    .await
                    .ok()?;
            }
            self.engine.client().flush().await.ok()
        };

        // If this fails, the other sites end their links after a timeout.
        let _ = timeout(SHORT_TIMEOUT, close_tunnels).await;
    }
}
