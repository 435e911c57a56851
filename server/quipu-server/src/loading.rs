//! The time in which the server reads its data directory. It logs the progress, and answers clients with `LOADING`.
//!
//! The main thread reads the data, because it will own it. Meanwhile another thread runs the event loop, so the server
//! can take over its connections afterwards.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::{LocalSet, yield_now};

use crate::client::listen::{Arrival, Listener};
use crate::http::HttpSocket;
use crate::logging::{Logger, megabytes};
use crate::net::allowance::ConnectionAllowance;
use crate::net::limits::MAX_PROBES;
use crate::net::stream::accept;
use crate::net::tls::TlsAcceptor;
use crate::storage::loading::{LoadStatus, REPORT_INTERVAL};
use crate::tasks::{Boxed, lock, poll_until, spawn};
use crate::{client, http};

/// Less data than this many bytes loads in a moment. Clients then wait for the server, and get no error.
const MIN_BYTES: u64 = 4 << 20;

/// The time for which the loaded server waits for connections that are in the middle of a reply or a TLS handshake.
const LINGER: Duration = Duration::from_millis(200);

/// The sockets on which clients connect, and the contact with the service manager.
pub(crate) struct Ports<'a> {
    pub(crate) clients: &'a [Listener],
    pub(crate) http: Vec<HttpSocket<'a>>,
    pub(crate) acceptor: Option<TlsAcceptor>,
    pub(crate) max_clients: usize,
    pub(crate) on_progress: Option<fn(Duration)>,
}

impl Ports<'_> {
    /// Reports that the start advances, and is about to wait for `pause`.
    fn report_progress(&self, pause: Duration) {
        if let Some(report) = self.on_progress {
            report(pause);
        }
    }
}

/// Calls `load`, which reads about `total` bytes and reports the size of each read. Returns its result, and the
/// connections that the server must take over.
pub(crate) fn run<T, E>(
    runtime: &Runtime,
    ports: &Ports<'_>,
    logger: &Logger,
    total: u64,
    load: impl FnOnce(&dyn Fn(u64)) -> Result<T, E>,
) -> Result<(T, Vec<Arrival>), E> {
    if total < MIN_BYTES {
        return Ok((load(&|_| {})?, Vec::new()));
    }

    ports.report_progress(Duration::ZERO);
    logger.notice(format!(
        "loading {} from the data directory",
        megabytes(total)
    ));
    let status = Arc::new(Mutex::new(LoadStatus::begin(total)));
    let next_report = Cell::new(REPORT_INTERVAL);
    let on_read = |bytes| {
        let mut current = *lock(&status);
        current.loaded = total.min(current.loaded + bytes);
        *lock(&status) = current;

        if current.elapsed() >= next_report.get() {
            next_report.set(current.elapsed() + REPORT_INTERVAL);
            ports.report_progress(Duration::ZERO);
            logger.notice(format!(
                "loaded {:.0} %, about {} s left",
                current.percentage(),
                current.remaining_seconds()
            ));
        }
    };

    let (result, arrivals) = answer_during(runtime, ports, &status, || load(&on_read));
    let loaded = result?;
    let seconds = lock(&status).elapsed() as f64 / 1000.0;
    logger.notice(format!("loaded the data directory in {seconds:.1} s"));
    Ok((loaded, arrivals))
}

/// Delays the start of a site that is in a crash loop. Returns the connections that the server must take over.
#[expect(clippy::disallowed_methods, reason = "the event loop does not run yet")]
pub(crate) fn back_off(
    runtime: &Runtime,
    ports: &Ports<'_>,
    logger: &Logger,
    delay: Duration,
) -> Vec<Arrival> {
    logger.warn(format!(
        "this site restarts so often that it would use up the starts of its cluster, so it waits {} s: find out why it \
         stops",
        delay.as_secs()
    ));
    ports.report_progress(delay);
    let status = Arc::new(Mutex::new(LoadStatus::begin(0)));
    answer_during(runtime, ports, &status, || std::thread::sleep(delay)).1
}

/// Answers connections on another thread while `work` runs.
fn answer_during<T>(
    runtime: &Runtime,
    ports: &Ports<'_>,
    status: &Arc<Mutex<LoadStatus>>,
    work: impl FnOnce() -> T,
) -> (T, Vec<Arrival>) {
    std::thread::scope(|scope| {
        // A panic drops the sender, which ends the thread too.
        let (sender, is_loaded) = watch::channel(false);
        let thread =
            scope.spawn(|| LocalSet::new().block_on(runtime, answer_all(ports, status, is_loaded)));
        let result = work();
        sender.send_replace(true);
        (result, thread.join().unwrap_or_default())
    })
}

/// Answers all connections until `is_loaded` becomes true. Closes those beyond the maximum number of clients, except
/// at the port for metrics.
async fn answer_all(
    ports: &Ports<'_>,
    status: &Arc<Mutex<LoadStatus>>,
    is_loaded: watch::Receiver<bool>,
) -> Vec<Arrival> {
    // The task of each connection holds a reference.
    let kept = Rc::new(RefCell::new(Vec::new()));
    let connections = || Rc::strong_count(&kept) - 1;
    let serve = |connection: Boxed<'static, Option<Arrival>>| {
        let kept = Rc::clone(&kept);
        spawn(async move {
            let arrival = connection.await;
            kept.borrow_mut().extend(arrival);
        });
    };
    let begin = |connection| {
        if connections() < ports.max_clients {
            serve(connection);
        }
    };

    let mut tasks: Vec<Boxed<'_, ()>> = Vec::new();
    let (serve, begin, is_loaded) = (&serve, &begin, &is_loaded);
    tasks.push(Box::pin(
        async move { _ = is_loaded.clone().changed().await },
    ));
    for listener in ports.clients {
        tasks.push(Box::pin(async move {
            loop {
                let arrival = listener.accept().await;
                let (acceptor, status, is_loaded) = (
                    ports.acceptor.clone(),
                    Arc::clone(status),
                    is_loaded.clone(),
                );
                begin(Box::pin(async move {
                    client::loading::serve(arrival, acceptor, &status, is_loaded).await
                }));
            }
        }));
    }
    for port in &ports.http {
        tasks.push(Box::pin(async move {
            let probes = ConnectionAllowance::new(MAX_PROBES);
            loop {
                let (socket, _) = accept(port.listener).await;
                let connection =
                    http::loading::serve(socket, port.acceptor.clone(), port.requires_tls);
                let connection = Box::pin(connection.map(|()| None));
                if port.is_for_metrics {
                    let place = probes.take();
                    serve(Box::pin(async move { place.hold(connection).await? }));
                    yield_now().await;
                } else {
                    begin(connection);
                }
            }
        }));
    }

    // Only the first task ever ends.
    poll_fn(|cx| {
        let mut polls = tasks.iter_mut().map(|task| task.as_mut().poll(cx));
        polls.find(Poll::is_ready).unwrap_or(Poll::Pending)
    })
    .await;
    poll_until(LINGER, &mut || connections() == 0).await;
    kept.take()
}
