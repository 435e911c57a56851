//! `--log`: frames through a shared log that NATS JetStream keeps, in place of connections between sites.
//!
//! The site's machine says what to append and to read. This module carries it out, one session after the other: when a connection
//! ends or a request fails, the machine begins a new one. `nats.rs` has the requests, and `tunnel.rs` the links for everything that
//! is not a frame. `directory.rs`: the servers over which the keys are spread. `consumer.rs` reads the log, and `bucket.rs` has the
//! snapshot. `readers.rs` has Pub/Sub for read replicas.
//! `traffic.rs` notices a silent connection, and `retention.rs` a stream that could lose messages.

use std::cell::{Cell, RefCell};
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::rc::Rc;
use std::time::{Duration, Instant};

use async_nats::Subject;
use quipu_site::{EngineReply, EngineRequest, IN_SYNC, Input, ON_SHARED_LOG, Wal};
use tokio::sync::Notify;
use tokio::time::sleep;

use super::{discovery, read_replicas, tunnel};
use crate::clock::instant;
use crate::config::Fsync;
use crate::nats::engine::Engine;
use crate::nats::error::{Error, FailureKind};
use crate::net::framing::SILENCE;
use crate::replication::handshake::wait_for_script;
use crate::server::Server;
use crate::shard::{Handle, Shard};
use crate::tasks::{Boxed, spawn};

pub(crate) use super::discovery::tell_holders;
pub(crate) use super::tunnel::{dial, leave};

/// Interval at which a session checks the connection, and the settings of the streams.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The name under which the state of the log is reported.
const PLACE: &str = "log";

/// The log that all sites share.
#[derive(Clone, Debug, Default)]
pub struct SharedLog {
    /// The addresses of NATS servers, such as `nats://localhost:4222`. The path of the first one is the name of the log.
    pub address: String,
    /// The file with the credentials for NATS.
    pub credentials: Option<PathBuf>,
    /// True if this server only reads the log. It is no member of the cluster then.
    pub only_reads: bool,
}

/// A connection to the engine.
pub(crate) struct NatsSession {
    pub(crate) engine: Engine,
    /// The subjects of the other ends of links.
    pub(crate) links: RefCell<Vec<Subject>>,
    since: Instant,
    is_over: Cell<bool>,
    /// True if the next session would probably fail in the same way.
    backs_off: Cell<bool>,
    /// Wakes the tasks of a session that is over.
    end: Notify,
}

impl SharedLog {
    /// Returns the address under which the members of the cluster know a site. It has also the one for connections, because a
    /// cluster can change between these and the log. Nobody knows a server that only reads.
    pub(crate) fn address_of(&self, site: &str, direct: &str) -> String {
        if self.only_reads { ON_SHARED_LOG.to_owned() } else { format!("{ON_SHARED_LOG}{direct}/{site}") }
    }

    /// Returns an address as messages show it: only the name if the site uses a log.
    pub(crate) fn shown(address: &str) -> &str {
        Self::parse(address).map_or(address, |(site, _)| site)
    }

    /// Returns the part of an address to which programs can connect.
    pub(crate) fn direct(address: &str) -> &str {
        Self::parse(address).map_or(address, |(_, direct)| direct)
    }

    /// Returns the site's name and the address for connections, if the site uses a log.
    pub(crate) fn parse(address: &str) -> Option<(&str, &str)> {
        let (direct, site) = address.strip_prefix(ON_SHARED_LOG)?.split_once('/')?;
        Some((site, direct))
    }
}

/// Carries out what the site's machine asks for.
pub(crate) async fn serve(server: Rc<Handle>) {
    let (log, asks) = {
        let mut server = server.borrow_mut();
        (server.config.log.clone(), server.asked.take())
    };
    let (Some(log), Some(mut asks)) = (log, asks) else { return };
    let (mut session, mut was_down) = (None::<Rc<NatsSession>>, false);
    spawn(offer_room(Rc::clone(&server)));
    while let Some(ask) = asks.recv().await {
        if ask == EngineRequest::Begin {
            if let Some(session) = session.take() {
                session.finish();
                stall_readers(&server, false);
                if session.backs_off.get() {
                    sleep(SILENCE).await;
                }
            }
            session = Box::pin(begin(&server, &log, was_down)).await;
            was_down = true;
        } else if let Some(session) = session.as_ref().filter(|session| !session.is_over.get()) {
            session.spawn(&server, carry_out(Rc::clone(&server), Rc::clone(session), ask));
        }
    }
}

/// Stops holding publishers back for read replicas.
fn stall_readers(server: &Handle, has_failed: bool) {
    let feed = Rc::clone(&server.borrow().readers);
    server.borrow_mut().interrupt_feed(&feed, has_failed);
}

/// Tells the machine after each commit that there can be frames to append.
async fn offer_room(server: Rc<Handle>) {
    let mut news = server.borrow().news.subscribe();
    // The sender lives as long as the server.
    while news.changed().await.is_ok() {
        wait_for_script(&server).await;
        server.borrow_mut().step(Input::SharedLog(EngineReply::Room));
    }
}

async fn begin(server: &Rc<Handle>, log: &SharedLog, was_down: bool) -> Option<Rc<NatsSession>> {
    let (site, range) = {
        let server = server.borrow();
        (server.site.name(), server.own_range())
    };
    let result = async {
        let engine = Box::pin(Engine::connect(log, site, range)).await?;
        let state = engine.state().await?;
        let removed = engine.removed().await?;
        Ok::<_, Error>((engine, state, removed))
    };
    match result.await {
        Ok((engine, (first, last, own), removed)) => {
            let session = Rc::new(NatsSession {
                engine,
                links: RefCell::default(),
                since: instant(),
                is_over: Cell::new(false),
                backs_off: Cell::new(false),
                end: Notify::new(),
            });
            server.borrow_mut().session = Rc::downgrade(&session);
            session.spawn(server, watch(Rc::clone(server), Rc::clone(&session)));
            if log.only_reads {
                session
                    .spawn(server, read_replicas::hear_all(Rc::clone(server), Rc::clone(&session), was_down));
            } else {
                session.spawn(server, tunnel::accept_all(Rc::clone(server), Rc::clone(&session)));
                session.spawn(server, read_replicas::publish_all(Rc::clone(server), Rc::clone(&session)));
                session.spawn(server, discovery::exchange(Rc::clone(server), Rc::clone(&session)));
            }
            tell(server, EngineReply::Began { first, last, own }).await;
            tell(server, EngineReply::Removed(removed)).await;
            Some(session)
        }
        Err(error) => {
            server.borrow_mut().logger.link_state(PLACE, &error.to_string());
            stall_readers(server, true);
            tell(server, EngineReply::Failed).await;
            None
        }
    }
}

/// Fails when the connection is lost or silent, or a stream could lose messages.
async fn watch(server: Rc<Handle>, session: Rc<NatsSession>) -> Result<(), Error> {
    let check = async {
        loop {
            sleep(CHECK_INTERVAL).await;
            let removed = session.engine.check().await?;
            tell(&server, EngineReply::Removed(removed)).await;
        }
    };
    tokio::select! {
        error = session.engine.lost() => Err(error),
        result = check => result,
    }
}

async fn carry_out(server: Rc<Handle>, session: Rc<NatsSession>, ask: EngineRequest) -> Result<(), Error> {
    let is_append = matches!(ask, EngineRequest::Append(..));
    let answer = session.engine.carry_out(ask).await?;
    // The other sites would take what is only in memory for saved. Appends go on, so that a home can be moved away.
    while server.borrow().wal.disk().has_problem() && !is_append {
        sleep(Duration::from_millis(100)).await;
    }
    tell(&server, answer.as_told()).await;
    Ok(())
}

/// Passes an answer to the site's machine. The store must not change before the end of a script.
async fn tell(server: &Rc<Handle>, told: EngineReply<'_>) {
    wait_for_script(server).await;
    server.borrow_mut().step(Input::SharedLog(told));
}

impl Shard {
    /// Returns true if the shared log can be reached, and the number of bytes that it lacks of this site's log.
    fn shared_log_state(&self) -> (bool, u64) {
        let known = self.site.known_to_shared_log();
        (known.is_some(), self.wal.end().saturating_sub(known.unwrap_or(self.wal.begin())))
    }

    fn follows_shared_log(&self) -> bool {
        self.site.known_to_shared_log().is_some() && !self.site.has_shared_log_gap()
    }
}

impl Server {
    /// Returns true if the log that all sites share can be reached, and the number of bytes that it lacks of this site's log.
    /// Returns `None` if the site uses none.
    pub(crate) fn shared_log(&self) -> Option<(bool, u64)> {
        self.config.log.as_ref().map(|_| self.shared_log_state())
    }

    /// Does the same for all shards, for the operator. A log that has lost messages counts as down.
    pub(crate) fn shared_logs(&self) -> Option<(bool, u64)> {
        self.config.log.as_ref()?;
        Some((self.shards().all(Shard::follows_shared_log), self.sum(|shard| shard.shared_log_state().1)))
    }

    /// Returns the reason for which a shard does not follow its shared log.
    pub(crate) fn shared_log_problem(&self) -> Option<String> {
        self.config.log.as_ref()?;
        let shard = self.shards().find(|shard| !shard.follows_shared_log())?;
        let reason = shard.logger.latest(PLACE).filter(|state| *state != IN_SYNC).unwrap_or("connecting");
        Some(format!("the shared log is down: {}", reason.replace(['\r', '\n'], " ")))
    }

    /// Returns an error reply if this is a read replica whose data can be of any age.
    pub(crate) fn staleness(&self) -> Option<String> {
        self.shared_log_problem()
            .filter(|_| self.site.only_reads())
            .map(|problem| format!("LOADING {problem}"))
    }

    /// Returns true if writes need the log that all sites share, and it cannot be reached.
    pub(crate) fn lacks_shared_log(&self) -> bool {
        self.config.fsync == Fsync::Log && self.site.known_to_shared_log().is_none()
    }

    /// Notes a site that accepts writes, if this one only reads.
    pub(crate) fn find_upstream(&mut self) {
        if self.site.only_reads() {
            let members = self.site.members();
            let address = members.values().next().map(|address| SharedLog::direct(address));
            let (host, port) = address.and_then(|address| address.rsplit_once(':')).unwrap_or_default();
            self.upstream = (host.to_owned(), port.parse().unwrap_or(0));
        }
    }

    /// Returns true if the error of a link through the log need not be reported: the log cannot be reached, which has its own message,
    /// the other site may not have noticed yet that it can, or the next attempt finds the reason.
    pub(crate) fn awaits_link(&self, address: &str, error: &io::Error) -> bool {
        let is_settled =
            |session: Rc<NatsSession>| !session.is_over.get() && session.since.elapsed() >= SILENCE;
        let is_on_log = self.config.log.is_some() && SharedLog::parse(address).is_some();
        let has_ended = matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::BrokenPipe);
        is_on_log && (has_ended || !self.session.upgrade().is_some_and(is_settled))
    }
}

impl NatsSession {
    /// Runs a task until the session is over. An error of the task ends the session.
    fn spawn(self: &Rc<Self>, server: &Rc<Handle>, task: impl Future<Output = Result<(), Error>> + 'static) {
        spawn(Rc::clone(self).run(Rc::clone(server), Box::pin(task)));
    }

    async fn run(self: Rc<Self>, server: Rc<Handle>, task: Boxed<'static, Result<(), Error>>) {
        let result = tokio::select! {
            biased;
            () = self.ended() => return,
            result = task => result,
        };
        if let Err(error) = result {
            self.fail(&server, &error).await;
        }
    }

    /// Waits until the session is over.
    pub(crate) async fn ended(&self) {
        if !self.is_over.get() {
            self.end.notified().await;
        }
    }

    pub(crate) fn finish(&self) {
        self.is_over.set(true);
        self.end.notify_waiters();
    }

    async fn fail(&self, server: &Rc<Handle>, error: &Error) {
        if !self.is_over.get() {
            self.finish();
            // A process that was killed can still append while this session begins, so another one of the same name is only
            // reported later.
            let has_worked = server.borrow().site.known_to_shared_log().is_some();
            server.borrow_mut().stats.shared_log_failures += u64::from(has_worked);
            let is_twin = has_worked && error.kind == FailureKind::Twin;
            self.backs_off.set(is_twin || error.kind == FailureKind::Refused);
            let is_news = match error.kind {
                FailureKind::Transient => !has_worked,
                FailureKind::Twin => is_twin,
                FailureKind::Refused | FailureKind::Other => true,
            };
            if is_news {
                server.borrow_mut().logger.link_state(PLACE, &error.to_string());
            }
            tell(server, EngineReply::Failed).await;
        }
    }
}
