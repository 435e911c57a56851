//! A client without a socket. It runs the requests of one connection like the commands of any other client: replies wait for
//! the WAL, and commands run at their homes.

use std::cell::RefCell;
use std::rc::Rc;

use quipu_store::Output;
use tokio::sync::{mpsc, oneshot};

use super::events::Watch;
use super::problem::{Problem, TOO_LARGE, TOO_LARGE_FOR_JSON};
use super::reply::{self, Reply};
use crate::client::connection::Connection;
use crate::client::session::Session;
use crate::net::resp::Writer;
use crate::net::stream::{ReadEnd, WriteEnd};
use crate::registry::buffers::Buffer;
use crate::registry::client::Client;
use crate::registry::outgoing::Outgoing;
use crate::server::Server;
use crate::server::handle::ServerHandle;

/// The memory that the conversion of replies to JSON may take: twice the limit of the replies, within these bounds.
const MIN_CONVERSION: usize = 1 << 20;
const MAX_CONVERSION: usize = 512 << 20;

/// Work for the thread of the store.
pub(super) enum Job {
    /// Forgets the previous request, and logs in with a command.
    Begin(Vec<u8>, oneshot::Sender<Login>),
    /// Executes commands, and returns their replies.
    Run(Vec<u8>, oneshot::Sender<Vec<u8>>),
    Ask(Box<dyn FnOnce(&mut Server) + Send>),
    Watch(Watch),
}

/// The result of a login.
#[derive(Default)]
pub(super) struct Login {
    reply: Vec<u8>,
    /// True if no password was needed.
    pub(super) is_open: bool,
    /// True if the client may execute commands.
    pub(super) is_authorized: bool,
}

/// The way from a request to the client that runs it. If that client is gone, its connection has ended, and nobody reads the
/// answer.
#[derive(Clone)]
pub(super) struct CallerHandle(pub(super) mpsc::Sender<Job>);

impl CallerHandle {
    /// Begins a request. `command` logs in, if there is a login.
    pub(super) async fn begin(&self, command: Option<Vec<u8>>) -> Result<Login, Problem> {
        let (sender, result) = oneshot::channel();
        let _ = self.0.send(Job::Begin(command.unwrap_or_default(), sender)).await;
        let login = result.await.unwrap_or_default();
        match reply::read(&login.reply).pop() {
            Some(Reply::Error(error)) => Err(Problem::of_reply(&error)),
            _ => Ok(login),
        }
    }

    /// Executes encoded commands.
    pub(super) async fn run(&self, input: Vec<u8>) -> Vec<Reply> {
        let (sender, result) = oneshot::channel();
        let _ = self.0.send(Job::Run(input, sender)).await;
        reply::read(&result.await.unwrap_or_default())
    }

    /// Asks the server for something that is no command.
    pub(super) async fn ask<T: Default + Send + 'static>(
        &self,
        question: impl FnOnce(&mut Server) -> T + Send + 'static,
    ) -> T {
        let (sender, result) = oneshot::channel();
        let ask = Box::new(|server: &mut Server| _ = sender.send(question(server)));
        let _ = self.0.send(Job::Ask(ask)).await;
        result.await.unwrap_or_default()
    }
}

impl Default for CallerHandle {
    /// Returns the way to a client that is gone.
    fn default() -> Self {
        Self(mpsc::channel(1).0)
    }
}

/// The client.
pub(super) struct Caller {
    pub(super) server: ServerHandle,
    pub(super) session: Session,
    outgoing: Rc<Outgoing>,
}

impl Caller {
    pub(super) fn new(server: ServerHandle, client: &Rc<Client>) -> Self {
        let mut session = Session::new(&server.borrow(), client);
        let outgoing = Rc::new(Outgoing::new(WriteEnd::Memory(RefCell::default()), &session.client));
        session.gets_messages = false;
        Self { server, session, outgoing }
    }

    /// Does all jobs until the connection ends.
    pub(super) async fn work(&mut self, mut jobs: mpsc::Receiver<Job>) {
        while let Some(job) = jobs.recv().await {
            match job {
                Job::Begin(command, result) => {
                    self.session.reset(&mut self.server.borrow_mut());
                    self.session.out.is_resp3 = true;
                    let is_open = self.session.is_authorized;
                    let reply = self.run(command).await;
                    let is_authorized = self.session.is_authorized;
                    let _ = result.send(Login { reply, is_open, is_authorized });
                }
                Job::Run(input, reply) => _ = reply.send(self.run(input).await),
                Job::Ask(ask) => ask(&mut self.server.borrow_mut()),
                Job::Watch(watch) => watch.follow(self).await,
            }
        }
    }

    /// Executes commands, and returns their replies once they need not wait for the WAL any more.
    pub(super) async fn run(&mut self, input: Vec<u8>) -> Vec<u8> {
        // Errors are those of sockets.
        let _ = Connection::new(&self.server, &mut self.session, &mut ReadEnd::Quiet, &self.outgoing, input)
            .run_commands()
            .await;
        let _ = self.outgoing.finish().await;
        let mut replies = self.outgoing.take_sent();
        if self.session.out.is_full() {
            // HTTP can report what RESP cannot, so the connection stays.
            self.session.client.buffers.set_over_output_limit(false);
            self.session.out = Writer::default();
            self.session.out.is_resp3 = true;
            replies.extend(format!("-{TOO_LARGE}: the command was executed\r\n").into_bytes());
        }
        let mut server = self.server.borrow_mut();
        let limit = self
            .session
            .client
            .reply_limit(server.global.config.max_memory)
            .saturating_mul(2)
            .clamp(MIN_CONVERSION, MAX_CONVERSION);
        if reply::conversion_size(&replies) > limit {
            replies = format!("-{TOO_LARGE_FOR_JSON}\r\n").into_bytes();
        }
        // The replies count until they have become a response.
        self.session.client.buffers.set(Buffer::Output, replies.len());
        server.global.enforce_budget();
        replies
    }
}
