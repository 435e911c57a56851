//! The checks before a command: whether it runs, waits or is refused.

use std::time::Duration;

use quipu_site::{JoinPending, Placement, Publication, Site};
use quipu_store::{CommandSpec, Routing, flag};
use tokio::time::sleep;

use super::commands::Result;
use super::error::Rejection;
use super::fan_out::Routed;
use super::session::Session;
use super::subscriptions::check_homes;
use crate::acl::CallContext;
use crate::pubsub::feed::Feed;
use crate::server::eviction::recheck_if_full;
use crate::server::{Server, ServerHandle};
use crate::shard::{Global, Shard, Unavailable};
use crate::tasks::POLL_INTERVAL;

/// The longest wait of a command such as `AUTH` or `SUBSCRIBE` during an outage. Its connection then closes, so that the
/// client can try another site.
pub(super) const SETUP_TIMEOUT: Duration = Duration::from_secs(30);

/// The decision about a command.
pub(super) enum Admission {
    Run,
    /// The command is tried again later.
    Wait,
    /// The command is tried again when the queues of published messages have room.
    Throttle,
    /// The reply is this error.
    Refuse(Rejection),
}

/// Decides whether a command runs, waits or is refused.
///
/// The checks are, in this order: the rate limit, arguments and session, the ACL, another client's script,
/// availability, and pauses. As in Redis, a client that may not call a command learns nothing about the server's state.
///
/// It also counts the command against the client's rate limit, and records a denial in `ACL LOG`. If the shard is
/// unavailable while memory is full, it evicts keys, and lets the command retry if that has made room. A write also
/// waits for a moment after a join.
#[expect(clippy::inline_always, reason = "each command passes here")]
#[inline(always)]
pub(super) fn admit(server: &mut Server, session: &Session, call: Routed<'_>) -> Result<Admission> {
    let Routed {
        range,
        command,
        args,
    } = call;

    let shard = server.shard(range)?;
    let max = server.global.config.max_commands;
    if max > 0
        && let Err(error) = session.client().check_rate(max, shard.host.site().now())
    {
        return Ok(Admission::Refuse(error.into()));
    }

    if let Err(error) = check_call(session, call) {
        return Ok(Admission::Refuse(error));
    }
    if !command.has(flag::NO_AUTH)
        && let Err(error) =
            server.check_permission(session.client(), command, args, CallContext::Sent)
    {
        return Ok(Admission::Refuse(error.into()));
    }

    if server.global.script.is_paused() && !command.has(flag::ALLOW_BUSY | flag::BESIDE_SCRIPTS) {
        let busy = server
            .global
            .script
            .busy_error(server.tunables.script_timeout);
        return Ok(busy.map_or(Admission::Wait, |busy| {
            Admission::Refuse(Rejection::Busy(busy))
        }));
    }

    if let Err(error) = check_availability(server, server.shard(range)?, session, call) {
        let has_just_joined = server.site(range)?.pending_join() == Some(JoinPending::Recent);
        return Ok(if has_just_joined || recheck_if_full(server, range) {
            Admission::Wait
        } else {
            Admission::Refuse(error)
        });
    }

    let shard = server.shard(range)?;
    let global = &server.global;
    let may_pause = global.pause.may_be_active()
        || shard.is_evicting()
        || shard.host.is_backlogged()
        || shard.host.site().is_clock_unverified();
    Ok(if may_pause && is_paused(shard, global, session, command) {
        Admission::Wait
    } else if global.broker.congestion().is_congested()
        && is_throttled(shard, global, session, call)
    {
        Admission::Throttle
    } else {
        Admission::Run
    })
}

/// Fails if the arguments are invalid, if a key has the prefix that the server reserves, or if the session's state does
/// not allow the command.
#[expect(clippy::inline_always, reason = "each command passes here")]
#[inline(always)]
fn check_call(session: &Session, call: Routed<'_>) -> Result<(), Rejection> {
    let Routed { command, args, .. } = call;
    command.check(&args[1..]).map_err(Rejection::InvalidCall)?;
    session.check(command)?;
    if command.has_reserved_key(args) {
        return Err(Rejection::ReservedKey);
    }
    Ok(())
}

/// Fails if the keys are served elsewhere, or if the shard cannot run the command now.
#[expect(clippy::inline_always, reason = "each command passes here")]
#[inline(always)]
fn check_availability(
    server: &Server,
    shard: &Shard,
    session: &Session,
    call: Routed<'_>,
) -> Result<(), Rejection> {
    let Routed { command, args, .. } = call;

    // The argument of a command that moves a home is a key prefix, which spans all ranges.
    if server.ranges.is_some() && !command.has(flag::MOVES_HOME) && !shard.host.site().is_witness()
    {
        server.check_keys(session.client(), command.keys_of(args))?;
    }

    let config = &server.global.config;
    if !command.is_store() && config.is_witness() {
        return if is_for_witness(command) {
            Ok(())
        } else {
            Err(Unavailable::Witness.into())
        };
    }

    if command.has(flag::PUBSUB) && !session.transaction().is_open() {
        check_homes(server, command, &args[1..])?;
    }
    if session.has_destination() && shard.host.site().is_outnumbered() {
        return Err(Unavailable::Outnumbered.into());
    }

    // The check by command is cheap. The arguments are examined only if it fails.
    if (command.is_store() || command.has(flag::NEEDS_DATA))
        && shard
            .check_available(command.writes, command.grows)
            .is_err()
    {
        shard.check_call(command, args)?;
    }
    if command.writes && (shard.host.site().is_restored() || command.routing == Routing::All) {
        check_removal(server, shard, session, call)?;
    }
    Ok(())
}

/// Fails if a restored site would remove data. A forwarded command runs on the data of its home, and `EXEC` checks a
/// transaction.
#[cold]
fn check_removal(
    server: &Server,
    shard: &Shard,
    session: &Session,
    Routed { command, args, .. }: Routed<'_>,
) -> Result<(), Unavailable> {
    if session.has_destination() || session.transaction().is_open() {
        return Ok(());
    }
    if command.routing == Routing::All {
        let mut shards = server.shards.iter();
        return shards.try_for_each(|shard| shard.check_removal(command, args));
    }
    shard.check_removal(command, args)
}

/// Returns true if a witness accepts a command: one about the connection or the server, or one of Sentinel clients.
#[cold]
fn is_for_witness(command: &CommandSpec) -> bool {
    const NAMES: &str = "auth client command config echo hello info latency ping quit reset sentinel shutdown slowlog time";
    NAMES
        .split(' ')
        .any(|name| command.name.split('|').next() == Some(name))
}

/// Returns true if a command must wait: for eviction to free memory, for the site's clock to be verified, for the disk
/// to catch up, or for the end of `CLIENT PAUSE`. In the case of the disk, it also requests a *commit*, which appends
/// the latest changes to the WAL.
#[cold]
fn is_paused(shard: &Shard, global: &Global, session: &Session, command: &CommandSpec) -> bool {
    let uses_time = command.is_store() || command.writes || command.has(flag::NEEDS_CLOCK);
    if shard.is_evicting() && command.may_grow()
        || uses_time && shard.host.site().is_clock_unverified() && !shard.host.site().is_loading()
    {
        return true;
    }

    let is_write =
        command.writes || command.has(flag::RUNS_QUEUE) && session.transaction().may_write();
    if shard.host.is_backlogged() && is_write {
        // The commit ends the backlog, or asks the disk to sync.
        shard.request_commit();
        return true;
    }

    global.pause.is_active()
        && (is_write || global.pause.is_for_all() && !command.has(flag::ALLOW_PAUSED))
}

/// Returns true if a command must [wait](wait_for_room) because it can publish and the queues are full, or another
/// site is *overloaded*: it has asked this one to hold back forwarded commands that publish.
#[cold]
fn is_throttled(shard: &Shard, global: &Global, session: &Session, call: Routed<'_>) -> bool {
    let Routed { command, args, .. } = call;
    let site = shard.host.site();
    if command.has(flag::RUNS_QUEUE) {
        session
            .transaction()
            .commands()
            .any(|(command, args)| may_publish(site, command, args))
    } else if session.transaction().is_open() {
        false
    } else if let Some(message) = Publication::of_call(args) {
        // A message that enters none of the full queues need not wait for them.
        let bypasses = !shard.feeds(global).any(Feed::blocks_publishers)
            && shard
                .links
                .bypasses_full_queues(message, shard.host.site().audience());
        let pressure = global.broker.congestion().pressure();
        let is_forwarded = || shard.host.site().placement_of_pubsub(args) != Placement::Everywhere;
        pressure.is_full && !bypasses || pressure.is_overloaded_elsewhere && is_forwarded()
    } else {
        may_publish(site, command, args)
    }
}

/// Returns true if a command publishes, or is a script that has the word `publish` in its code or its arguments.
fn may_publish(site: &Site, command: &CommandSpec, args: &[impl AsRef<[u8]>]) -> bool {
    let Some(source) = command.script else {
        return command.publishes();
    };

    let code = site.script_code(source, args.get(1).map_or(&[][..], AsRef::as_ref));
    let is_publish = |text: &[u8]| text.eq_ignore_ascii_case(b"publish");
    code.is_some_and(|code| code.windows(7).any(is_publish))
        || args
            .iter()
            .map(AsRef::as_ref)
            .any(|arg| is_publish(arg) || arg.eq_ignore_ascii_case(b"spublish"))
}

/// Waits until a throttled command can be retried: the full queue has drained, or a tick has found it stalled. If only
/// another site is overloaded, it sleeps for a fixed time instead.
pub(super) async fn wait_for_room(server: &ServerHandle) {
    let pressure = || server.borrow().global.broker.congestion().pressure();
    if pressure().is_overloaded_elsewhere && !pressure().is_full {
        return sleep(2 * POLL_INTERVAL).await;
    }

    let (queue, room) = server.borrow().global.broker.congestion().publisher_queue();
    let _first = queue.lock().await;
    while pressure().is_full {
        room.notified().await;
    }
}
