//! The receiving end of a [relay](super::relay). It is not a client, so no ACL, pause or limit for clients affects it.

use std::io;
use std::time::Duration;

use quipu_site::Publication;
use quipu_store::Version;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, BufWriter};
use tokio::task::yield_now;
use tokio::time::timeout;

use super::relay::BATCH;
use crate::net::framing::{corrupt_message, receive_bytes, with_timeout};
use crate::net::signal::Signal;
use crate::net::stream::{ReadEnd, WriteEnd};
use crate::pubsub::held::HOLD_TIMEOUT;
use crate::registry::DeliveryTime;
use crate::server::{Server, ServerHandle};
use crate::shard::Shard;

/// The maximum size of a message, in bytes: a channel and a payload of 512 MB each, and their lengths.
const MAX_MESSAGE: usize = (1 << 30) + 64;

/// The reply to each message.
const ACKNOWLEDGEMENT: &[u8] = b"+\r\n";

/// Passes the messages of an authenticated server to the subscribers here, until the connection ends.
pub(crate) async fn deliver_all(
    server: &ServerHandle,
    reader: ReadEnd,
    writer: WriteEnd,
) -> io::Result<()> {
    let mut reader = BufReader::with_capacity(BATCH, reader);
    let mut writer = BufWriter::new(writer);
    let mut unacknowledged = 0;

    while !reader.fill_buf().await?.is_empty() {
        let message = receive_bytes(&mut reader, MAX_MESSAGE).await?;
        if let Some(Publication {
            channel, payload, ..
        }) = Publication::decode(&message)
        {
            server.borrow().global.broker.channels().publish(
                channel,
                payload,
                DeliveryTime::AtOnce,
            );
        } else if let Some(Signal::After { range, version }) = Signal::decode(&message) {
            let version = Version::decode(version).map_err(|_| corrupt_message())?;
            with_timeout(writer.flush()).await?;
            let limit = Duration::from_millis(HOLD_TIMEOUT);
            timeout(limit, wait_for_writes(server, range, &version)).await?;
        } else {
            let dropped = Signal::decode(&message);
            server
                .borrow()
                .global
                .broker
                .channels()
                .disconnect_dropped(dropped);
        }

        with_timeout(writer.write_all(ACKNOWLEDGEMENT)).await?;
        unacknowledged += message.len();
        if unacknowledged >= BATCH || reader.buffer().is_empty() {
            unacknowledged = 0;
            with_timeout(writer.flush()).await?;
            // The subscribers must get their turn before their buffers overflow.
            yield_now().await;
        }
    }
    Ok(())
}

/// Returns the shard of a range if its clients could read data that is older than a stamp.
fn stale_shard<'a>(server: &'a Server, range: u16, stamp: &Version) -> Option<&'a Shard> {
    let shard = server.shards.get(range)?;
    (!shard.host.site().is_loading() && !shard.host.site().knows(stamp)).then_some(shard)
}

async fn wait_for_writes(server: &ServerHandle, range: u16, stamp: &Version) {
    let subscribe = || {
        stale_shard(&server.borrow(), range, stamp)
            .map(|shard| (shard.watch_confirmations(), shard.watch_progress()))
    };
    while let Some((mut confirmed, mut progress)) = subscribe() {
        tokio::select! {
            _ = confirmed.changed() => {}
            _ = progress.changed() => {}
        }
    }
}
