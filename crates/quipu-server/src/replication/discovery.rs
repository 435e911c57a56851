//! Discovery: the servers of a sharded cluster announce their ranges through NATS.

use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt;
use tokio::time::{MissedTickBehavior, interval, timeout};

use crate::cluster::Ranges;
use crate::nats::error::{NatsError, failed};
use crate::nats::{NatsSession, SHORT_TIMEOUT};
use crate::server::Server;
use crate::server::handle::{ServerHandle, ShardHandle};
use crate::shard::Shard;

/// Interval at which a server says that it is there.
const EVERY: Duration = Duration::from_millis(500);

const FAILED: &str = "cannot reach the other servers";

/// Tells the others what this server holds, and hears the same of them. Of several shards, the first does it. The others step in
/// while its notices do not arrive.
pub(crate) async fn exchange(shard: ShardHandle, session: Rc<NatsSession>) -> Result<(), NatsError> {
    let Some(subject) = session.engine.directory() else { return Ok(()) };
    let mut notices = session.engine.client().subscribe(subject.clone()).await.map_err(failed(FAILED))?;
    let mut ticks = interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let is_due = |server: &Server| {
        server.shards.first().range() == shard.range()
            || server.ranges.as_ref().is_some_and(Ranges::is_unheard)
    };
    loop {
        tokio::select! {
            _ = ticks.tick() => if is_due(&shard.server().borrow()) {
                announce(shard.server(), &session).await?;
            },
            notice = notices.next() => {
                let Some(notice) = notice else { return Ok(()) };
                hear(&mut shard.server().borrow_mut(), &notice.payload);
            }
        }
    }
}

fn hear(server: &mut Server, notice: &[u8]) {
    if let Some(count) =
        server.ranges.as_mut().and_then(|ranges| ranges.hear(notice, &mut server.global.relay))
    {
        let problem = format!(
            "a server on this shared log was started with --ranges {count}: all need the same number"
        );
        server.global.logger.link_state("other ranges", &problem);
    }
}

/// Tells the others what this server holds. A shard without its content does not count yet.
async fn announce(server: &ServerHandle, session: &NatsSession) -> Result<(), NatsError> {
    let notice = {
        let mut server = server.borrow_mut();
        let whole = server.shards.iter().filter(|shard| shard.is_current()).map(Shard::range).collect();
        let held = server.shards.ranges();
        server.ranges.as_mut().map(|ranges| ranges.notice(whole, held))
    };
    if let (Some(notice), Some(subject)) = (notice, session.engine.directory()) {
        session.engine.client().publish(subject.clone(), notice.into()).await.map_err(failed(FAILED))?;
    }
    Ok(())
}

/// Tells the others at once what this server holds.
pub(crate) async fn announce_now(server: &ServerHandle) {
    let session = server.borrow().shards.first().nats();
    if let Some(session) = session {
        let flushed = async {
            announce(server, &session).await?;
            session.engine.client().flush().await.map_err(failed(FAILED))
        };
        // Otherwise the next notice tells them, or the silence of this server.
        let _ = timeout(SHORT_TIMEOUT, flushed).await;
    }
}
