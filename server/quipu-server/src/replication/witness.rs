//! Witnesses of sites that use a shared log.
//!
//! A witness does not read the log, so it cannot learn the members from it. It announces its address through
//! NATS instead, and the sites link to it.

use std::rc::Rc;
use std::time::Duration;

use futures_util::StreamExt;
use tokio::time::sleep;

use crate::config::network::SharedLog;
use crate::nats::NatsSession;
use crate::nats::error::{NatsError, failed};
use crate::server::ShardHandle;

/// The interval between two announcements.
const INTERVAL: Duration = Duration::from_millis(500);

/// Announces this witness until the [session](NatsSession), one connection to NATS, ends.
pub(super) async fn announce(
    shard: ShardHandle,
    session: Rc<NatsSession>,
) -> Result<(), NatsError> {
    let address = shard.get()?.host.site().hello(0, Vec::new()).address;
    loop {
        let sent = session
            .engine
            .publish(session.witness_subject(), address.clone().into());
        sent.await.map_err(failed("cannot announce this witness"))?;
        sleep(INTERVAL).await;
    }
}

/// Links to the witnesses that announce themselves, until the session ends.
pub(super) async fn link_all(
    shard: ShardHandle,
    session: Rc<NatsSession>,
) -> Result<(), NatsError> {
    let subscription = session.engine.client().subscribe(session.witness_subject());
    let mut announcements = subscription
        .await
        .map_err(failed("cannot listen for witnesses"))?;

    while let Some(announcement) = announcements.next().await {
        let address = String::from_utf8_lossy(&announcement.payload);
        let shard = shard.get()?;
        let Some((name, _)) = SharedLog::parse(&address) else {
            continue;
        };

        let site = shard.host.site();
        let is_trusted = session.engine.signer().accepts(&announcement);
        if is_trusted && shard.links.get(name.into()).is_none() && !site.is_loading() {
            shard.dial(address.into_owned());
        }
    }
    Ok(())
}
