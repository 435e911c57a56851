//! The holder's end of a connection: it runs the proxy's requests, and reports changes of tracked keys.
//!
//! The *proxy* is another server, which forwards the commands of its HTTP clients for a range that this server holds.
//!
//! Each request has a [`Session`] and a task of its own, so one that waits for a home holds up no other. One more
//! client tracks the keys of all requests, as with `CLIENT TRACKING`.

use std::cell::Cell;
use std::convert::Infallible;
use std::io;
use std::rc::Rc;

use serde_bytes::ByteBuf;
use tokio::io::BufReader;

use super::wire::{HolderMessage, MAX_MESSAGE, MEASURING_USER, ProxyRequest};
use crate::acl::{DEFAULT, User};
use crate::client::in_memory::{self, EncodedReplies};
use crate::client::session::Session;
use crate::cluster::proxies::ProxyOutcome;
use crate::net::frame_queue::{FrameQueue, receive_queued};
use crate::net::stream::{ReadEnd, WriteEnd};
use crate::pubsub::tracking::TrackingMode;
use crate::registry::{Buffer, Client, Push};
use crate::server::{Server, ServerHandle};
use crate::slots::slot;
use crate::tasks::{isolate, spawn};

/// The connection of one proxy.
struct ServedProxy {
    server: ServerHandle,
    /// The client that tracks the keys of all requests. `queue` is charged to its output buffer.
    client: Rc<Client>,
    queue: FrameQueue,
    /// The number of running requests.
    running: Cell<usize>,
}

/// Serves the authenticated proxy at `address` until the connection ends.
pub(in crate::client) async fn serve(
    server: ServerHandle,
    reader: ReadEnd,
    writer: WriteEnd,
    address: &str,
) {
    let mut session = open_session(&mut server.borrow_mut(), address);
    let client = Rc::clone(session.client());
    server
        .borrow_mut()
        .set_tracking(&client, Some(TrackingMode::default()));
    let proxy = Rc::new(ServedProxy {
        server,
        client,
        queue: FrameQueue::default(),
        running: Cell::new(0),
    });

    let count_output = || proxy.count_output();
    // The proxy logs the reason, and connects again.
    tokio::select! {
        _ = proxy.queue.write_all(writer, &count_output) => {}
        _ = proxy.read_all(BufReader::new(reader)) => {}
        () = proxy.report_changes(&mut session) => {}
        () = proxy.client.killed() => {}
    }

    session.close(&mut proxy.server.borrow_mut());
}

/// Registers a new client for the proxy at `address`, and returns its session.
fn open_session(server: &mut Server, address: &str) -> Session {
    let client = server
        .global
        .clients
        .add(Client::of_proxy(address, DEFAULT, server.now()));
    Session::over_http(server, &client)
}

impl ServedProxy {
    /// Reads requests, and spawns a task for each. A request is not run if `maxclients` others are running.
    async fn read_all(self: &Rc<Self>, mut reader: BufReader<ReadEnd>) -> io::Result<Infallible> {
        loop {
            let request: ProxyRequest = receive_queued(&mut reader, MAX_MESSAGE).await?;
            if self.running.get() >= self.server.borrow().global.config.max_clients {
                self.send(&HolderMessage::Outcome(
                    request.number,
                    ProxyOutcome::NotRun,
                ));
                continue;
            }

            self.running.update(|running| running + 1);
            let this = Rc::clone(self);
            spawn(async move {
                let number = request.number;
                let outcome = this.run_request(request).await;
                this.running.update(|running| running - 1);
                this.send(&HolderMessage::Outcome(number, outcome));
            });
        }
    }

    /// Passes the invalidations of tracked keys on to the proxy.
    async fn report_changes(&self, session: &mut Session) {
        while let Some(message) = session.next_message().await {
            self.client.buffers.remove_message(message.size());
            if let Push::Invalidation { keys, .. } = message {
                let keys = keys.map(|keys| keys.iter().cloned().map(ByteBuf::from).collect());
                self.send(&HolderMessage::Stale(keys));
            }
        }
    }

    /// Runs a request in a session of its own.
    async fn run_request(&self, mut request: ProxyRequest) -> ProxyOutcome {
        let is_measuring = request.user == MEASURING_USER;
        if is_measuring {
            DEFAULT.clone_into(&mut request.user);
        }

        // HTTP clients with an access token act as the default user, even if that user is disabled.
        let is_enabled = |user: &User| user.is_on() || request.user == DEFAULT;
        let may_run = self
            .server
            .borrow()
            .acl
            .users()
            .get(&request.user)
            .is_some_and(is_enabled);
        if !may_run {
            let error =
                b"-NOPERM the user is missing or disabled at the server that holds this key\r\n";
            return ProxyOutcome::Replied {
                replies: ByteBuf::from(*error),
                is_last: true,
            };
        }
        if !self.track(&request) {
            return ProxyOutcome::NotRun;
        }

        let mut session = open_session(&mut self.server.borrow_mut(), &self.client.address);
        session.log_in(request.user);
        session.select(request.database);
        session.set_protocol(true);
        session.set_reads_here(request.reads_here);
        let client = Rc::clone(session.client());
        client.set_measuring(is_measuring);
        client.buffers.set(Buffer::Input, request.commands.len());

        let outgoing = in_memory::outgoing(&client);
        let work = in_memory::execute(
            &self.server,
            &mut session,
            &outgoing,
            request.commands.into_vec(),
        );
        let replies = tokio::select! {
            replies = isolate(work) => replies.or_else(|| {
                self.server.borrow_mut().report_panic(&client);
                None
            }),
            () = client.killed() => None,
        };
        session.close(&mut self.server.borrow_mut());

        let Some(replies) = replies else {
            return ProxyOutcome::Unknown;
        };
        let EncodedReplies { bytes, is_last } = replies.limit_to(request.max_replies);
        ProxyOutcome::Replied {
            replies: bytes.into(),
            is_last,
        }
    }

    /// Tracks the keys of a request before they are read. Returns false if this server lacks the range of any of them.
    fn track(&self, request: &ProxyRequest) -> bool {
        let Server { shards, global, .. } = &mut *self.server.borrow_mut();
        request.tracked.iter().all(|key| {
            let range = global
                .config
                .range(0)
                .map(|ranges| ranges.of_slot(slot(key)).number);
            let Some(shard) = range.and_then(|range| shards.get_mut(range)) else {
                return false;
            };

            let max_memory = global.config.max_memory;
            global.tracking.record_reads(
                shard.host.site_mut(),
                max_memory,
                self.client.id,
                request.database,
                &[key],
            );
            true
        })
    }

    /// Queues a message for the proxy, and ends the connection if that fails. Then enforces the memory limit of all
    /// clients.
    fn send(&self, message: &HolderMessage) {
        if self.queue.push(message).is_err() {
            self.client.kill();
        }
        self.count_output();

        let global = &mut self.server.borrow_mut().global;
        global.clients.enforce_budget(global.config.max_memory);
    }

    fn count_output(&self) {
        self.client.buffers.set(Buffer::Output, self.queue.size());
    }
}
