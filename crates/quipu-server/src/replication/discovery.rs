//! The servers that hold each range of keys, as they tell each other through NATS.

use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::shared_log::NatsSession;
use super::tunnel::HURRY;
use crate::cluster::Ranges;
use crate::nats::error::{Error, failed};
use crate::server::Server;
use crate::shard::Handle;

/// Interval at which a server says that it is there.
const EVERY: Duration = Duration::from_millis(500);

const FAILED: &str = "cannot reach the other servers";

/// Tells the others what this server holds, and hears the same of them. Of several shards, the first does it. The others step in
/// while its notices do not arrive.
pub(crate) async fn exchange(server: Rc<Handle>, session: Rc<NatsSession>) -> Result<(), Error> {
    let (client, Some(subject)) = (&session.engine.client, &session.engine.directory) else { return Ok(()) };
    let mut notices = client.subscribe(subject.clone()).await.map_err(failed(FAILED))?;
    let mut ticks = interval(EVERY);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let is_due =
        |server: &Server| server.is_first() || server.ranges.as_ref().is_some_and(Ranges::is_unheard);
    loop {
        tokio::select! {
            _ = ticks.tick() => if is_due(&server.borrow()) {
                tell(&server, &session).await?;
            },
            notice = notices.next() => {
                let Some(notice) = notice else { return Ok(()) };
                hear(&server, &notice.payload);
            }
        }
    }
}

fn hear(server: &Handle, notice: &[u8]) {
    let mut server = server.borrow_mut();
    if let Some(count) = server.ranges.as_mut().and_then(|ranges| ranges.hear(notice)) {
        let problem = format!(
            "a server on this shared log was started with --ranges {count}: all need the same number"
        );
        server.logger.link_state("other ranges", &problem);
    }
}

/// Tells the others what this server holds. A shard without its content does not count yet.
async fn tell(server: &Handle, session: &NatsSession) -> Result<(), Error> {
    let notice = {
        let mut server = server.borrow_mut();
        let whole = server.shards().filter(|shard| shard.is_current).map(|shard| shard.range).collect();
        let held = server.held();
        server.ranges.as_mut().map(|ranges| ranges.notice(whole, held))
    };
    if let (Some(notice), Some(subject)) = (notice, &session.engine.directory) {
        session.engine.client.publish(subject.clone(), notice.into()).await.map_err(failed(FAILED))?;
    }
    Ok(())
}

/// Tells the others at once what this server holds.
pub(crate) async fn tell_holders(server: &Handle) {
    let session = server.borrow().session.upgrade();
    if let Some(session) = session {
        let told = async {
            tell(server, &session).await?;
            session.engine.client.flush().await.map_err(failed(FAILED))
        };
        // Otherwise the next notice tells them, or the silence of this server.
        let _ = timeout(HURRY, told).await;
    }
}
