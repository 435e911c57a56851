//! The server's runtime of a [`Departure`], for a clean stop and for the release of a range.

use std::time::Duration;

use quipu_site::{Departure, DepartureKind, DepartureStep, Obstacle};
use tokio::task::yield_now;
use tokio::time::sleep;

use crate::config::network::SharedLog;
use crate::server::handle::wait_for_script;
use crate::server::{Server, ShardHandle, ShardMoved};
use crate::shard::{Global, Shard};
use crate::tasks::POLL_INTERVAL;

/// The longest time that a departure waits for clients to take their replies.
pub(super) const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

const UNDRAINED: &str = "the next start puts back the elements of pops, but other replies are lost";

/// Lets a shard leave its range for good. Its directory may be deleted after `Ok(Ok(()))`. After an obstacle, it is a
/// full member again.
pub(super) async fn leave(shard: &ShardHandle) -> Result<Result<(), Obstacle>, ShardMoved> {
    wait_for_script(shard.server()).await;
    run(shard, DepartureKind::Permanent).await
}

/// Makes a shard a full member again, although it has [left](leave).
pub(super) fn cancel(shard: &ShardHandle) {
    _ = shard.drive(Departure::cancel);
}

/// Hands over what a stopping shard can, and warns about the rest. `expects_successor` is true if other servers take over
/// its keys.
pub(super) async fn stop(shard: ShardHandle, expects_successor: bool) {
    // A stop is never aborted, and a shard that has moved away has nothing left.
    _ = run(&shard, DepartureKind::Stop { expects_successor }).await;
}

/// Tells the site of a range which members should take over from it. Returns true if one of them can do so now.
pub(super) fn prefer_successors(shard: &ShardHandle) -> bool {
    let range = shard.range();
    let view = shard.server().borrow().process_view();
    let Server { ranges, shards, .. } = &mut *shard.server().borrow_mut();
    let (Some(ranges), Some(shard)) = (ranges, shards.get_mut(range)) else {
        return false;
    };

    let members = shard.host.site().members().into_iter();
    let names = members
        .filter(|(_, address)| {
            ranges
                .ownership
                .is_successor(SharedLog::direct(address), range, &view)
        })
        .map(|(name, _)| name.as_str().into());
    shard.host.site_mut().prefer_successors(names.collect())
}

async fn run(shard: &ShardHandle, kind: DepartureKind) -> Result<Result<(), Obstacle>, ShardMoved> {
    let mut departure = shard.drive(|host, cx| Departure::begin(kind, host, cx))?;
    loop {
        prefer_successors(shard);
        let step = shard.drive(|host, cx| departure.poll(host, cx))?;
        // The process may end before the next tick would log the new leader.
        shard.with(|shard, global| {
            shard
                .election
                .update(shard.host.site(), global, &shard.logger);
        })?;

        match step {
            DepartureStep::Wait => sleep(POLL_INTERVAL).await,
            DepartureStep::Continue => yield_now().await,
            DepartureStep::Drained => send_replies(shard, kind).await?,
            DepartureStep::Skipped(obstacle @ Obstacle::OpenRequests { .. }) => {
                shard.get()?.logger.warn(format!("{obstacle}: {UNDRAINED}"));
            }
            DepartureStep::Skipped(obstacle) => shard.get()?.logger.warn(obstacle.to_string()),
            DepartureStep::Stopped | DepartureStep::MayDelete => return Ok(Ok(())),
            DepartureStep::Aborted(obstacle) => return Ok(Err(obstacle)),
        }
    }
}

/// Waits until the clients have the results of their requests. The remaining blocked clients are redirected if another
/// server takes over, and otherwise keep waiting.
async fn send_replies(shard: &ShardHandle, kind: DepartureKind) -> Result<(), ShardMoved> {
    let redirects = match kind {
        DepartureKind::Stop { expects_successor } => expects_successor,
        DepartureKind::Permanent => true,
    };
    if redirects {
        shard.get()?.requests.redirect_blocked();
    }

    let mut are_served = |shard: &Shard, _: &Global| {
        let are_released = !shard.host.has_held_replies() || shard.host.wal().disk().has_error();
        !shard.requests.has_answers()
            && are_released
            && (!redirects || shard.requests.blocked_clients() == 0)
    };
    shard.poll_until(FLUSH_TIMEOUT, &mut are_served).await;
    Ok(())
}
