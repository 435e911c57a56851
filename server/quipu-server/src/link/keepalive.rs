//! Keepalives from a thread of their own, while long work blocks the main thread.
//!
//! A script, a flush or a large value can take longer than the election timeout, at the leader and at the voters
//! that apply its entry. An election would only make the next leader repeat that work.
//!
//! Keepalives are sent only while the process uses the CPU. A process that is stopped, waits for a hung disk or
//! loops for ever falls silent, and is replaced.
//!
//! A *batch* is the bytes that a link's task sends in one write.

use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use tokio::io::AsyncWrite;

use crate::metrics::process::cpu_times;
use crate::tasks::{TICK, lock, spawn_thread};

/// The longest stall for which the thread sends keepalives. Requests time out after that.
const MAX_STALL: Duration = Duration::from_secs(10);

/// The minimum CPU time per tick of a process that computes, in seconds. A busy machine gives it little.
const MIN_CPU_TIME: f64 = 0.005;

/// The thread that sends keepalives. It starts with the first tick.
#[derive(Default)]
pub(crate) struct Keepalives {
    watched: Arc<WatchedLinks>,
    is_started: bool,
}

#[derive(Default)]
struct WatchedLinks {
    ticks: AtomicU64,
    writers: Mutex<Vec<Weak<Mutex<WriterState>>>>,
}

/// The sending half of a link, which its task shares with the thread.
#[derive(Clone)]
pub(crate) struct SharedWriter(Arc<Mutex<WriterState>>);

struct WriterState {
    writer: Box<dyn AsyncWrite + Send + Unpin>,
    /// The message that the thread may send. There is none while the task writes a batch.
    keepalive: Option<Vec<u8>>,
    /// The part of a keepalive that the writer has not taken yet. It precedes all other bytes.
    unwritten: Vec<u8>,
    /// The size of the keepalives since the last batch, in bytes.
    sent: usize,
}

impl Keepalives {
    /// Records that the main thread is responsive. The first call starts the keepalive thread.
    pub(crate) fn tick(&mut self) {
        self.watched.ticks.fetch_add(1, Ordering::Relaxed);
        if !std::mem::replace(&mut self.is_started, true) {
            let watched = Arc::downgrade(&self.watched);
            spawn_thread(move || watch_main_thread(&watched));
        }
    }

    /// Shares the sending half of a link with the thread.
    pub(crate) fn share(&self, writer: impl AsyncWrite + Send + Unpin + 'static) -> SharedWriter {
        let state = WriterState {
            writer: Box::new(writer),
            keepalive: None,
            unwritten: Vec::new(),
            sent: 0,
        };
        let state = Arc::new(Mutex::new(state));

        let mut writers = lock(&self.watched.writers);
        writers.retain(|writer| writer.strong_count() > 0);
        writers.push(Arc::downgrade(&state));
        SharedWriter(state)
    }
}

/// Sends keepalives while the main thread misses its ticks and the process uses the CPU, for up to `MAX_STALL`.
#[expect(
    clippy::disallowed_methods,
    reason = "the thread has nothing else to do"
)]
fn watch_main_thread(watched: &Weak<WatchedLinks>) {
    let mut ticks = 0;
    let mut blocked = Duration::ZERO;
    let mut cpu_time = 0.0;

    loop {
        std::thread::sleep(TICK);
        let Some(watched) = watched.upgrade() else {
            return;
        };

        let latest = watched.ticks.load(Ordering::Relaxed);
        blocked = if std::mem::replace(&mut ticks, latest) == latest {
            blocked + TICK
        } else {
            Duration::ZERO
        };
        if blocked.is_zero() || blocked > MAX_STALL {
            continue;
        }

        // The user and system time of the whole process.
        let used: f64 = cpu_times()[0].unwrap_or_default().iter().sum();
        if used - std::mem::replace(&mut cpu_time, used) >= MIN_CPU_TIME {
            let writers: Vec<_> = lock(&watched.writers)
                .iter()
                .filter_map(Weak::upgrade)
                .collect();
            for writer in writers {
                lock(&writer).send_keepalive();
            }
        }
    }
}

impl SharedWriter {
    /// Keeps the thread from writing during a batch. Returns the number of keepalive bytes sent since the last call.
    pub(crate) fn begin_batch(&self) -> usize {
        let mut state = lock(&self.0);
        state.keepalive = None;
        std::mem::take(&mut state.sent)
    }

    /// Sets the keepalive that the thread may send until the next batch. `None` disables keepalives.
    pub(crate) fn end_batch(&self, keepalive: Option<Vec<u8>>) {
        lock(&self.0).keepalive = keepalive;
    }
}

impl WriterState {
    /// Sends the keepalive if that needs no waiting. The link's task finds any error with its next write.
    fn send_keepalive(&mut self) {
        let Some(keepalive) = &self.keepalive else {
            return;
        };
        if self.unwritten.is_empty() {
            self.unwritten.clone_from(keepalive);
            self.sent += keepalive.len();
        }

        let context = &mut Context::from_waker(Waker::noop());
        if matches!(self.poll_unwritten(context), Poll::Ready(Ok(()))) {
            _ = Pin::new(&mut self.writer).poll_flush(context);
        }
    }

    fn poll_unwritten(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.unwritten.is_empty() {
            match ready!(Pin::new(&mut self.writer).poll_write(context, &self.unwritten))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                written => drop(self.unwritten.drain(..written)),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for SharedWriter {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let mut state = lock(&self.0);
        ready!(state.poll_unwritten(context))?;
        Pin::new(&mut state.writer).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0).writer).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut lock(&self.0).writer).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};

    use super::*;

    #[tokio::test]
    async fn a_keepalive_never_splits_a_batch_and_is_never_split() {
        let (writer, mut reader) = duplex(6);
        let mut writer = Keepalives::default().share(writer);
        writer.end_batch(Some(b"life".to_vec()));
        (0..3).for_each(|_| lock(&writer.0).send_keepalive());
        assert_eq!(writer.begin_batch(), 8);

        let write = async move {
            writer.write_all(b"ba").await.unwrap();
            lock(&writer.0).send_keepalive();
            writer.write_all(b"tch").await.unwrap();
        };

        let mut text = String::new();
        tokio::join!(write, reader.read_to_string(&mut text))
            .1
            .unwrap();
        assert_eq!(text, "lifelifebatch");
    }
}
