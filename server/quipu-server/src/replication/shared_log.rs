//! `--shared-log`: frames through a log that NATS JetStream keeps, in place of connections between sites.
//!
//! The site decides what to append and to read, and this module executes its requests. A *session* is one connection to
//! NATS with its tasks. When the connection ends or a request fails, the site asks for a new session.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quipu_site::{EngineReply, EngineRequest, IN_SYNC, Input};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::sleep;

use super::{discovery, read_replicas, tunnel, witness};
use crate::clock::delay;
use crate::config::network::SharedLog;
use crate::error::StartError;
use crate::nats::NatsSession;
use crate::nats::admission::{Claim, Standing};
use crate::nats::engine::Engine;
use crate::nats::error::{FailureKind, NatsError};
use crate::nats::signer::SIGNED;
use crate::net::framing::SILENCE_TIMEOUT;
use crate::server::{ShardHandle, ShardMoved};
use crate::status::SHARED_LOG;
use crate::storage::ranges::SKIPPED;
use crate::tasks::{Boxed, POLL_INTERVAL, TICK, spawn};

/// The interval at which a session checks the connection, and the settings of the streams.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// The shortest time between two attempts to set the size limits of the streams.
const LIMIT_INTERVAL: Duration = Duration::from_secs(5);

/// The time after which a witness connects again.
const RECONNECT_DELAY: Duration = Duration::from_millis(500);

/// Executes the requests of a shard's site to the shared log.
pub(crate) async fn serve(
    shard: ShardHandle,
    mut requests: UnboundedReceiver<EngineRequest>,
) -> Result<(), ShardMoved> {
    let Some(shared_log) = shard.global().config.shared_log.clone() else {
        return Ok(());
    };
    if shard.global().config.is_witness() {
        return Box::pin(serve_witness(&shard, &shared_log)).await;
    }

    let mut session: Option<Rc<NatsSession>> = None;
    let mut download = None;
    let mut was_down = false;
    spawn(notify_after_commits(shard.clone()));
    while let Some(request) = requests.recv().await {
        if request == EngineRequest::Begin {
            if let Some(session) = &session {
                session.finish();
                download = session.engine.take_download().await;
                stall_read_replicas(&shard, false)?;
                if session.backs_off() {
                    sleep(delay(SILENCE_TIMEOUT)).await;
                }
            }
            session = Box::pin(begin_session(
                &shard,
                &shared_log,
                was_down,
                session.as_deref(),
            ))
            .await?;
            was_down = true;
            if let Some(session) = &session {
                session.engine.adopt_download(download.take());
            }
        } else if let Some(session) = &session
            && !session.is_over()
        {
            spawn_in_session(&shard, session, |shard, session| {
                execute(shard, session, request)
            });
        }
    }
    Ok(())
}

/// Keeps a witness connected to NATS, for its links. It neither reads the shared log nor appends to it.
async fn serve_witness(shard: &ShardHandle, shared_log: &SharedLog) -> Result<(), ShardMoved> {
    loop {
        if let Some(session) = Box::pin(begin_session(shard, shared_log, false, None)).await? {
            shard.get()?.logger.log_link_state(SHARED_LOG, IN_SYNC);
            session.ended().await;
        }
        sleep(delay(RECONNECT_DELAY)).await;
    }
}

/// Marks the feed for read replicas as disconnected, so that publishers no longer wait for it. Its messages are dropped
/// if one is in flight, or if a new connection `has_failed`.
fn stall_read_replicas(shard: &ShardHandle, has_failed: bool) -> Result<(), ShardMoved> {
    shard.with(|shard, global| {
        shard
            .read_replicas()
            .interrupt(has_failed, global.broker.channels());
        shard.update_congestion(global);
    })
}

/// Notifies the site after each commit that there can be frames to append.
async fn notify_after_commits(shard: ShardHandle) -> Result<(), ShardMoved> {
    let mut progress = shard.get()?.watch_progress();
    while progress.changed().await.is_ok() {
        notify_site(&shard, EngineReply::Writable).await?;
    }
    Ok(())
}

/// Connects to NATS, starts the tasks of the session, and notifies the site. Returns `None` if the connection fails.
/// `was_down` is true if this is not the first attempt, and `previous` is the session that has just ended.
async fn begin_session(
    shard: &ShardHandle,
    shared_log: &SharedLog,
    was_down: bool,
    previous: Option<&NatsSession>,
) -> Result<Option<Rc<NatsSession>>, ShardMoved> {
    let site = shard.get()?.host.site().name();
    let range = shard.global().config.range(shard.range());
    let tls = shard.global().config.tls.clone();
    let signer = Arc::clone(&shard.global().signer);
    let is_new = shard.get()?.host.site().cluster() == 0 && !shard.global().config.is_witness();
    update_keyring_rule(shard)?;
    let connect = async {
        let engine = Box::pin(Engine::connect(shared_log, &tls, &signer, site, range)).await?;
        let state = engine.positions().await?;
        if is_new && range.is_some() && state.1 == 0 {
            let directory = shard.global().config.directory(shard.range());
            if directory.join(SKIPPED).exists() {
                return Err(NatsError::new(format!(
                    "range {} was skipped in the restore: start the machine that has restored it, or delete {} to start \
                     the range empty",
                    shard.range(),
                    directory.join(SKIPPED).display()
                )));
            }
            engine.layout_store().check_can_found().await?;
        }
        if signer.has_secret() {
            engine.check_keyring(standing(shard, state.1 == 0)?).await?;
        }
        let (_, news) = engine.check_log().await?;
        Ok::<_, NatsError>((engine, state, news))
    };

    let (engine, (first, last, own), news) = match Box::pin(connect).await {
        Ok(connected) => connected,
        Err(error) => {
            stop_if_refused(shard, &error);
            shard
                .get()?
                .logger
                .log_link_state(SHARED_LOG, &error.to_string());
            stall_read_replicas(shard, true)?;
            notify_site(shard, EngineReply::Failed).await?;
            return Ok(None);
        }
    };

    let session = NatsSession::new(engine);
    if let Some(previous) = previous {
        session.close_tunnels_of(previous).await;
    }
    shard.get()?.set_nats(&session);
    spawn_in_session(shard, &session, monitor_session);
    spawn_in_session(shard, &session, monitor_keyring);
    if shared_log.only_reads {
        spawn_in_session(shard, &session, |shard, session| {
            read_replicas::receive_all(shard, session, was_down)
        });
    } else if shard.global().config.is_witness() {
        spawn_in_session(shard, &session, tunnel::accept_all);
        spawn_in_session(shard, &session, witness::announce);
    } else {
        spawn_in_session(shard, &session, tunnel::accept_all);
        spawn_in_session(shard, &session, witness::link_all);
        spawn_in_session(shard, &session, read_replicas::publish_all);
        spawn_in_session(shard, &session, discovery::exchange);
        spawn_in_session(shard, &session, apply_limits);
    }

    notify_site(shard, EngineReply::Began { first, last, own }).await?;
    for reply in news {
        notify_site(shard, reply).await?;
    }
    Ok(Some(session))
}

/// Checks the streams periodically, logs new warnings, and informs the site. Fails when the connection is lost or
/// silent, or a stream could lose messages.
async fn monitor_session(shard: ShardHandle, session: Rc<NatsSession>) -> Result<(), NatsError> {
    let check = async {
        let mut logged = Vec::new();
        loop {
            let warnings = session.engine.warnings();
            for warning in warnings.iter().filter(|warning| !logged.contains(*warning)) {
                shard.get()?.logger.warn(warning.clone());
            }
            logged = warnings;

            sleep(delay(CHECK_INTERVAL)).await;
            for reply in session.engine.check().await? {
                notify_site(&shard, reply).await?;
            }
        }
    };
    tokio::select! {
        error = session.engine.wait_until_lost() => Err(error),
        result = check => result,
    }
}

/// Checks the keyring periodically, and after each change of the secrets. Fails if it no longer admits this process.
async fn monitor_keyring(shard: ShardHandle, session: Rc<NatsSession>) -> Result<(), NatsError> {
    let mut reloads = session.engine.signer().watch_secrets();
    loop {
        tokio::select! {
            () = sleep(delay(CHECK_INTERVAL)) => {}
            _ = reloads.changed() => {}
        }
        update_keyring_rule(&shard)?;

        // Once signatures are required, one shard checks for the whole process.
        let is_covered = {
            let server = shard.server().borrow();
            let first = server.shards.first();
            first.range() != shard.range() && first.follows_shared_log()
        };
        let signer = session.engine.signer();
        if is_covered && (signer.requires_signatures() || !signer.has_secret()) {
            continue;
        }

        // The log works on while only the stream of the keyring is unavailable.
        if let Err(error) = session.engine.check_keyring(standing(&shard, false)?).await
            && (error.kind.is_fatal() || error.kind == FailureKind::Excluded)
        {
            return Err(error);
        }
    }
}

/// Records in the site's data that its log is signed, and decides whether the process may work without a keyring. Only
/// a member of a cluster that has never been signed may, so that an upgrade needs no change of NATS.
fn update_keyring_rule(shard: &ShardHandle) -> Result<(), ShardMoved> {
    shard.with(|shard, global| {
        let site = shard.host.site();
        let can_write = site.is_witness()
            || shard.has_caught_up()
                && !site.may_have_older_members()
                && !(site.is_loading() || site.is_read_replica() || site.is_clock_unverified());
        if can_write && global.signer.requires_signatures() && site.metadata(SIGNED).is_none() {
            shard.host.site_mut().set_metadata(SIGNED, b"1");
        }
    })?;

    let server = shard.server().borrow();
    let sites = || server.shards.iter().map(|shard| shard.host.site());
    let is_new = sites().all(|site| site.cluster() == 0);
    let was_signed = sites().any(|site| site.metadata(SIGNED).is_some());
    server.global.signer.insist_on_keyring(is_new || was_signed);
    Ok(())
}

/// Describes a site for the keyring. Returns `None` for a witness or a read replica, which never change it.
fn standing(shard: &ShardHandle, is_log_empty: bool) -> Result<Option<Standing>, ShardMoved> {
    shard.with(|shard, global| {
        let site = shard.host.site();
        let claim = if is_log_empty {
            Claim::EmptyLog
        } else if site.is_loading() || !shard.follows_shared_log() {
            Claim::None
        } else if site.members().keys().all(|name| {
            name == site.name().as_str() || shard.links.get(name.as_str().into()).is_some()
        }) {
            Claim::Linked
        } else {
            Claim::Unlinked
        };

        let config = &global.config;
        (!config.is_witness() && !config.is_read_replica()).then(|| Standing {
            range: config.range(shard.range()),
            claim,
            is_upgraded: site.cluster() == 0 || !site.may_have_older_members(),
        })
    })
}

/// Stops the server if an error says that it lacks the cluster's secret, or the keyring.
fn stop_if_refused(shard: &ShardHandle, error: &NatsError) {
    if error.kind.is_fatal() {
        let mut server = shard.server().borrow_mut();
        server.failure = Some(StartError::Secret(error.to_string()));
        server.stop.notify_one();
    }
}

/// Keeps the streams within the storage of NATS. That needs the leader of its cluster, so no session waits for it.
async fn apply_limits(_: ShardHandle, session: Rc<NatsSession>) -> Result<(), NatsError> {
    loop {
        session.engine.apply_limits().await;
        sleep(delay(LIMIT_INTERVAL)).await;
    }
}

/// Executes one request, and passes the reply to the site. While the disk takes no frames, only replies to appends are
/// passed on.
async fn execute(
    shard: ShardHandle,
    session: Rc<NatsSession>,
    request: EngineRequest,
) -> Result<(), NatsError> {
    let is_append = matches!(request, EngineRequest::Append(..));
    while matches!(request, EngineRequest::Read(_)) && shard.get()?.host.delays_shared_log() {
        sleep(POLL_INTERVAL).await;
    }

    let answer = session.engine.execute(request).await?;
    // Other sites would consider frames durable that are only in memory. Appends continue, so that a home can move.
    while !shard.get()?.host.accepts_shared_log() && !is_append {
        sleep(TICK).await;
    }
    Ok(notify_site(&shard, answer.as_reply()).await?)
}

/// Passes a reply of the engine to the site. Does nothing at a witness, which does not use the log.
async fn notify_site(shard: &ShardHandle, reply: EngineReply<'_>) -> Result<(), ShardMoved> {
    if shard.global().config.is_witness() {
        return Ok(());
    }
    shard.step(Input::SharedLog(reply)).await
}

/// Runs a task until the session is over. An error of the task ends the session.
fn spawn_in_session<F>(
    shard: &ShardHandle,
    session: &Rc<NatsSession>,
    task: impl FnOnce(ShardHandle, Rc<NatsSession>) -> F,
) where
    F: Future<Output = Result<(), NatsError>> + 'static,
{
    let task = Box::pin(task(shard.clone(), Rc::clone(session)));
    spawn(supervise(shard.clone(), Rc::clone(session), task));
}

/// Waits for a task of a session. If it fails, ends the session and notifies the site.
async fn supervise(
    shard: ShardHandle,
    session: Rc<NatsSession>,
    task: Boxed<'static, Result<(), NatsError>>,
) -> Result<(), ShardMoved> {
    let result = tokio::select! {
        biased;
        () = session.ended() => return Ok(()),
        result = task => result,
    };
    let Err(error) = result else {
        return Ok(());
    };
    if session.is_over() {
        return Ok(());
    }

    session.finish();
    stop_if_refused(&shard, &error);
    shard.with(|shard, global| {
        // A last append of this site's killed process can arrive while the session begins, and looks like a second site
        // with the same name. So that error is logged only once the session is open.
        let has_worked = shard.host.site().shared_log_confirmed_offset().is_some();
        global.counters.shared_log_failures += u64::from(has_worked);
        let is_duplicate = has_worked && error.kind == FailureKind::DuplicateSite;
        session.set_back_off(
            is_duplicate || matches!(error.kind, FailureKind::Refused | FailureKind::Denied),
        );
        let is_logged = match error.kind {
            FailureKind::Transient => !has_worked,
            FailureKind::DuplicateSite => is_duplicate,
            _ => true,
        };
        if is_logged {
            shard.logger.log_link_state(SHARED_LOG, &error.to_string());
        }
    })?;
    notify_site(&shard, EngineReply::Failed).await
}

/// Ends a shard's session, so that the other sites notice at once that it stops.
pub(crate) async fn leave(shard: &ShardHandle) -> Result<(), ShardMoved> {
    let session = shard.get()?.nats();
    if let Some(session) = session {
        session.leave().await;
    }
    Ok(())
}
