//! The two tasks of a link: one writes batches of messages, and the other one reads messages.
//!
//! A *batch* here is the bytes of one write to the connection. A link has one queue for each traffic *class*.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use quipu_crdt::NodeName;
use quipu_site::{Input, Intake, Peer};
use tokio::io::{AsyncRead, AsyncWriteExt, BufReader};
use tokio::sync::Notify;
use tokio::task::yield_now;
use tokio::time::{sleep, timeout};

use crate::clock::{instant, monotonic};
use crate::link::keepalive::SharedWriter;
use crate::link::state::{AfterBatch, BATCH, Link, Received, SiteStatus};
use crate::net::framing::receive_bytes;
use crate::server::ShardHandle;
use crate::shard::{Global, Shard};

/// The minimum time between two small batches. Under load, fewer and larger messages cost less.
/// Requests to homes, their results, proposals and votes do not wait for it, because clients wait for them.
const MIN_INTERVAL: Duration = Duration::from_millis(2);

/// The interval at which a link checks whether the WAL can be written again.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// The maximum number of bytes that are received at a time.
const READ_BUFFER: usize = 64 << 10;

/// The time after which clients get their turn between received messages, even before a [`BATCH`] is complete. Some
/// frames take far more work for their size than others.
const MAX_TURN: Duration = Duration::from_millis(5);

/// The number of received bytes that count as a heartbeat for elections. On a slow link, heartbeats can queue
/// behind a window of data for longer than the election timeout.
const HEARTBEAT_BYTES: usize = 4 << 10;

/// The batch that is being written. It outlives the writer's task, so that the end of the link can complete it.
#[derive(Default)]
pub(crate) struct WriteBatch {
    bytes: Vec<u8>,
    written: usize,
}

impl WriteBatch {
    /// Returns the unwritten part of the batch, which must precede any further message.
    pub(crate) fn rest(&self) -> &[u8] {
        &self.bytes[self.written..]
    }
}

/// The bytes to write, and what follows them.
struct NextBatch {
    bytes: Vec<u8>,
    next: AfterBatch,
    keepalive: Option<Vec<u8>>,
}

/// Repeatedly asks the site for messages to the peer `name`, and writes them in batches. Returns only with an error.
pub(crate) async fn write_all(
    shard: &ShardHandle,
    writer: &mut SharedWriter,
    (name, wake): (NodeName, &Notify),
    batch: &mut WriteBatch,
) -> io::Result<()> {
    let mut progress = shard.get()?.watch_progress();
    let urgent = Rc::clone(shard.get()?.requests.link_waker(name));

    loop {
        let begin = instant();
        let NextBatch {
            bytes,
            next,
            keepalive,
        } = shard.with(|shard, global| next_batch(shard, global, name, writer))??;
        let is_small = bytes.len() < BATCH / 2;

        *batch = WriteBatch { bytes, written: 0 };
        while !batch.rest().is_empty() {
            match writer.write(batch.rest()).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => batch.written += written,
            }
        }
        if let Some(link) = shard.get()?.links.get_mut(name) {
            link.record_written();
        }

        *batch = WriteBatch::default();
        writer.flush().await?;
        writer.end_batch(keepalive);

        if next != AfterBatch::Continue {
            // Each tick wakes the link for its heartbeat.
            tokio::select! {
                () = wake.notified() => {}
                _ = progress.changed(), if next == AfterBatch::AwaitProgress => {}
            }
        }
        if is_small {
            // Even a timer of no length takes a millisecond.
            if let Some(pause) = MIN_INTERVAL.checked_sub(begin.elapsed()) {
                let _ = timeout(pause, urgent.notified()).await;
            }
        } else {
            // The socket may accept one batch after the other, and clients must get their turn.
            yield_now().await;
        }
    }
}

/// Receives messages, and passes them to the site or to subscribers. Returns only with an error.
///
/// While the disk is full or failing, the host [decides](Intake) about each message for the site.
pub(crate) async fn read_all(
    shard: &ShardHandle,
    reader: &mut (impl AsyncRead + Unpin),
    name: NodeName,
) -> io::Result<()> {
    let reader = &mut BufReader::with_capacity(READ_BUFFER, reader);
    let mut received = 0;
    let mut busy = Duration::ZERO;
    loop {
        let message = receive_bytes(reader, usize::MAX).await?;

        let size = size_of::<u32>() + message.len();
        received += size;
        if received / HEARTBEAT_BYTES != (received - size) / HEARTBEAT_BYTES {
            shard.with(|shard, _| shard.host.site_mut().record_traffic(name))?;
        }
        if received >= BATCH || busy >= MAX_TURN {
            (received, busy) = (received % HEARTBEAT_BYTES, Duration::ZERO);
            yield_now().await;
        }

        if let Received::Message(message) =
            shard.with(|shard, global| receive(shard, global, name, message))??
        {
            let mut intake = shard.get()?.host.intake(&message);
            while intake == Intake::Wait {
                sleep(RETRY_INTERVAL).await;
                let mut shard = shard.get()?;
                shard.links.get_mut(name).map_or(Ok(()), Link::take_error)?;
                intake = shard.host.intake(&message);
            }
            if intake == Intake::Deliver {
                let begin = instant();
                shard.step(Input::Received(name, &message)).await?;
                busy += begin.elapsed();
            }
        }

        if let Some(link) = shard.get()?.links.get_mut(name) {
            link.record_received(size);
            link.take_error()?;
        }
    }
}

/// Takes the next batch for the peer `name`. Fails if the link was closed; the batch is empty if there is no link.
///
/// If the link has room or a heartbeat is due, this first commits and asks this site for messages, unless a script is
/// paused.
fn next_batch(
    shard: &mut Shard,
    global: &mut Global,
    name: NodeName,
    writer: &SharedWriter,
) -> io::Result<NextBatch> {
    const EMPTY: NextBatch = NextBatch {
        bytes: Vec::new(),
        next: AfterBatch::AwaitProgress,
        keepalive: None,
    };

    let now = monotonic();
    let is_busy = global.script.is_paused();
    let Some(link) = shard.links.get_mut(name) else {
        return Ok(EMPTY);
    };

    let room = link.room(now);
    if (room > 0 || link.needs_heartbeat(now)) && !is_busy {
        // The site may send a heartbeat, and messages of the classes whose queues are empty.
        let backlog = link.offer(now);
        let size = BATCH.max(shard.host.site().min_snapshot_chunk());
        shard.fill_link(global, name, size, backlog);
        shard.stamp_link(name);
    }

    let may_evict = shard.may_evict(&global.config);
    let status = SiteStatus {
        is_overloaded: global.broker.congestion().pressure().is_overloaded,
        is_busy,
        may_evict,
        has_finished_evicting: may_evict
            && room > 0
            && !is_busy
            && shard.has_finished_evicting(global),
        is_idle: is_busy || shard.host.site().peer(name).is_none_or(Peer::is_idle),
        held: shard.held_from(name),
    };

    let Some(link) = shard.links.get_mut(name) else {
        return Ok(EMPTY);
    };
    link.take_error()?;

    // The site's step can take long, so keepalives may flow until here.
    link.record_keepalives(writer.begin_batch(), now);
    let (bytes, next) = link.take_batch(room, status, now)?;
    Ok(NextBatch {
        bytes,
        next,
        keepalive: link.keepalive(status),
    })
}

/// Passes received bytes to the link, and handles everything but messages for the site.
fn receive(
    shard: &mut Shard,
    global: &mut Global,
    name: NodeName,
    bytes: Vec<u8>,
) -> io::Result<Received> {
    let Some(link) = shard.links.get_mut(name) else {
        return Ok(Received::Handled);
    };

    match link.receive(bytes)? {
        Received::Ack { is_busy } => {
            if is_busy {
                shard.host.site_mut().mark_alive(name);
            }
            shard.update_congestion(global);
        }
        Received::PubSub(message) => shard.receive_published(global, name, message),
        other => return Ok(other),
    }
    Ok(Received::Handled)
}
