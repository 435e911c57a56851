//! The *caller*: the client that executes the commands of one HTTP connection.
//!
//! As for any other client, replies wait for the WAL, and decisions run at their homes. Commands for the
//! ranges of other servers are proxied to those servers.

use std::cell::Cell;
use std::rc::Rc;

use futures_util::FutureExt;
use tokio::sync::{mpsc, oneshot};

use super::json::{Reply, conversion_size, read_replies};
use super::problem::{Problem, TOO_LARGE_FOR_JSON};
use crate::client::in_memory;
use crate::client::proxy::AnyRange;
use crate::client::session::Session;
use crate::net::resp::encode;
use crate::registry::{Buffer, Client, Outgoing};
use crate::server::{Server, ServerHandle};
use crate::tasks::Boxed;

/// The memory for converting replies to JSON: twice the limit of the replies, within these bounds.
const MIN_CONVERSION: usize = 1 << 20;
const MAX_CONVERSION: usize = 512 << 20;

/// A closure that runs with the client. Only the closure crosses the channel, so its future need not be `Send`.
type Job = Box<dyn for<'a> FnOnce(&'a mut HttpClient) -> Boxed<'a, ()> + Send>;

/// The handle through which requests reach their [`HttpClient`]. Once the client is gone, jobs no longer run.
#[derive(Clone)]
pub(super) struct CallerHandle(mpsc::Sender<Job>);

impl CallerHandle {
    /// Returns a handle, and the jobs for [`HttpClient::work`].
    pub(super) fn channel() -> (Self, mpsc::Receiver<Job>) {
        let (sender, jobs) = mpsc::channel(1);
        (Self(sender), jobs)
    }

    /// Queues a job. The receiver gets its result.
    pub(super) fn submit<T: Send + 'static>(
        &self,
        job: impl AsyncFnOnce(&mut HttpClient) -> T + Send + 'static,
    ) -> impl Future<Output = oneshot::Receiver<T>> + Send {
        let (sender, result) = oneshot::channel();
        let job: Job =
            Box::new(|caller| Box::pin(async move { _ = sender.send(job(caller).await) }));
        self.0.send(job).map(|_| result)
    }

    /// Executes encoded commands, and returns their replies, or none if the client is gone.
    pub(super) async fn run(&self, input: Vec<u8>) -> Vec<Reply> {
        let replies = self
            .submit(async move |caller| caller.run(input).await)
            .await;
        read_replies(&replies.await.unwrap_or_default())
    }

    /// Runs a job that can fail, and returns its result.
    pub(super) fn run_job<T: Send + 'static>(
        &self,
        job: impl AsyncFnOnce(&mut HttpClient) -> Result<T, Problem> + Send + 'static,
    ) -> impl Future<Output = Result<T, Problem>> + Send {
        let gone = |_| Err(Problem::connection_closed());
        self.submit(job)
            .flatten()
            .map(move |result| result.unwrap_or_else(gone))
    }

    /// Calls a function with the server. Returns the default value if the client is gone.
    pub(super) async fn with_server<T: Default + Send + 'static>(
        &self,
        query: fn(&mut Server) -> T,
    ) -> T {
        let result = self
            .submit(async move |caller| query(&mut caller.server.borrow_mut()))
            .await;
        result.await.unwrap_or_default()
    }
}

/// The server-side client of one HTTP connection, with its session.
pub(super) struct HttpClient {
    pub(super) server: ServerHandle,
    pub(super) session: Session,
    /// True if the current job must continue after the end of the connection.
    pub(super) must_finish: Rc<Cell<bool>>,
    outgoing: Rc<Outgoing>,
}

impl HttpClient {
    pub(super) fn new(server: ServerHandle, client: &Rc<Client>) -> Self {
        let session = Session::over_http(&server.borrow(), client);
        let outgoing = in_memory::outgoing(client);
        Self {
            server,
            session,
            must_finish: Rc::default(),
            outgoing,
        }
    }

    /// Runs jobs until the connection ends.
    pub(super) async fn work(&mut self, mut jobs: mpsc::Receiver<Job>) {
        while let Some(job) = jobs.recv().await {
            job(self).await;
            self.must_finish.set(false);
        }
    }

    /// Resets the session, and executes the encoded command `auth` unless it is empty. Returns true if the server needs
    /// no password. Fails if the client is not logged in afterwards.
    pub(super) async fn log_in(&mut self, auth: Vec<u8>) -> Result<bool, Problem> {
        self.session.reset(&mut self.server.borrow_mut());
        self.session.out().is_resp3 = true;
        let is_open = self.session.is_authorized();

        match read_replies(&self.run(auth).await).pop() {
            Some(Reply::Error(error)) => Err(Problem::of_reply(&error)),
            _ if self.session.is_authorized() => Ok(is_open),
            _ => Err(Problem::no_password()),
        }
    }

    /// Executes one command, and returns its reply, which can be an error.
    pub(super) async fn call(&mut self, args: &[&[u8]]) -> Reply {
        read_replies(&self.run(encode(args)).await)
            .pop()
            .unwrap_or(Reply::Null)
    }

    /// Executes encoded commands as a pipeline. Fails with the first error reply; the commands after it still run.
    pub(super) async fn call_all<const N: usize>(
        &mut self,
        commands: [Vec<u8>; N],
    ) -> Result<[Reply; N], Problem> {
        expect_replies(read_replies(&self.run(commands.concat()).await))
    }

    /// Executes encoded commands, and returns their encoded replies once they need not wait for the WAL any more. If
    /// the replies are too large to convert to JSON, a single error replaces all of them.
    ///
    /// The replies count against `maxmemory-clients`, so this can disconnect the largest clients.
    pub(super) async fn run(&mut self, input: Vec<u8>) -> Vec<u8> {
        let Self {
            server,
            session,
            outgoing,
            ..
        } = self;
        let mut replies = AnyRange {
            server,
            session,
            outgoing,
        }
        .execute(input)
        .await;

        let server = &mut *self.server.borrow_mut();
        let limit = self
            .session
            .client()
            .reply_limit(server.global.config.max_memory);
        let max_conversion = limit
            .saturating_mul(2)
            .clamp(MIN_CONVERSION, MAX_CONVERSION);
        if conversion_size(&replies) > max_conversion {
            replies = format!("-{TOO_LARGE_FOR_JSON}\r\n").into_bytes();
        }

        // The replies count as the client's output buffer until they have become an HTTP response.
        self.session
            .client()
            .buffers
            .set(Buffer::Output, replies.len());
        server
            .global
            .clients
            .enforce_budget(server.global.config.max_memory);
        replies
    }
}

/// Returns exactly `N` replies. Fails at the first error reply, or if some are missing.
pub(super) fn expect_replies<const N: usize>(replies: Vec<Reply>) -> Result<[Reply; N], Problem> {
    for reply in &replies {
        if let Reply::Error(error) = reply {
            return Err(Problem::of_reply(error));
        }
    }
    replies.try_into().map_err(|_| Problem::connection_closed())
}
