//! Discovery: the servers of a sharded cluster announce their ranges through NATS.

use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::cluster::Ranges;
use crate::nats::error::{NatsError, failed};
use crate::nats::{NatsSession, SHORT_TIMEOUT};
use crate::server::{Server, ServerHandle, ShardHandle};

/// The interval between two announcements of a server.
const INTERVAL: Duration = Duration::from_millis(500);

const FAILED: &str = "cannot reach the other servers";

/// Sends and receives announcements. The first shard sends them. The other shards also send them while this server does
/// not receive its own announcements back from NATS.
pub(crate) async fn exchange(
    shard: ShardHandle,
    session: Rc<NatsSession>,
) -> Result<(), NatsError> {
    let Some(subject) = session.engine.discovery_subject() else {
        return Ok(());
    };

    let mut announcements = session
        .engine
        .client()
        .subscribe(subject.clone())
        .await
        .map_err(failed(FAILED))?;

    let mut ticks = interval(INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let is_due = |server: &Server| {
        server.shards.first().range() == shard.range()
            || server.ranges.as_ref().is_some_and(Ranges::lacks_echo)
    };

    loop {
        tokio::select! {
            _ = ticks.tick() => if is_due(&shard.server().borrow()) {
                announce(shard.server(), &session).await?;
            },
            announcement = announcements.next() => {
                let Some(announcement) = announcement else { return Ok(()) };
                if session.engine.signer().accepts(&announcement) {
                    receive(&mut shard.server().borrow_mut(), &announcement.payload);
                }
            }
        }
    }
}

/// Applies another server's announcement, and logs an error if that server has a different number of ranges.
fn receive(server: &mut Server, announcement: &[u8]) {
    let Some(ranges) = &mut server.ranges else {
        return;
    };

    if let Some(count) = ranges.receive(announcement, &mut server.global.broker) {
        let error = format!(
            "a server on this shared log was started with --ranges {count}: all need the same number"
        );
        server.global.logger.log_link_state("other ranges", &error);
    }
}

/// Announces the ranges of this server. A shard that has not caught up is not announced as ready for clients.
async fn announce(server: &ServerHandle, session: &NatsSession) -> Result<(), NatsError> {
    let announcement = {
        let mut server = server.borrow_mut();
        let view = server.process_view();
        server.ranges.as_mut().map(|ranges| ranges.announce(&view))
    };

    if let (Some(announcement), Some(subject)) = (announcement, session.engine.discovery_subject())
    {
        let sent = session.engine.publish(subject.clone(), announcement);
        sent.await.map_err(failed(FAILED))?;
    }
    Ok(())
}

/// Announces the ranges of this server at once, and waits briefly until NATS has the announcement.
pub(crate) async fn announce_now(server: &ServerHandle) {
    let session = server.borrow().shards.first().nats();
    if let Some(session) = session {
        let flushed = async {
            announce(server, &session).await?;
            session
                .engine
                .client()
                .flush()
                .await
                .map_err(failed(FAILED))
        };
        // After a failure, the others learn it from the next announcement, or from this server's silence.
        let _ = timeout(SHORT_TIMEOUT, flushed).await;
    }
}
