//! An additional client of the server, for work that must not hold up the other requests of a WebSocket.

use std::rc::Rc;

use tokio::task::JoinHandle;

use crate::http::caller::{CallerHandle, HttpClient};
use crate::http::gateway::Gateway;
use crate::http::problem::Problem;
use crate::tasks::{isolate, spawn};

/// A client in a task of its own. It ends once all copies of its `Gateway` are dropped, and its work is done.
pub(super) struct SocketWorker {
    pub(super) gateway: Gateway,
    task: JoinHandle<()>,
}

impl SocketWorker {
    /// Registers a client with the address of a connection. Fails if the server has too many clients.
    pub(super) fn start(connection: &Gateway) -> Result<Self, Problem> {
        let admitted = connection
            .server
            .borrow_mut()
            .admit_sibling(&connection.client);
        let client = admitted.map_err(Problem::too_many_clients)?;
        let mut caller = HttpClient::new(Rc::clone(&connection.server), &client);
        let (handle, jobs) = CallerHandle::channel();

        let task = spawn(async move {
            let has_panicked = tokio::select! {
                done = isolate(caller.work(jobs)) => done.is_none(),
                () = client.killed() => false,
            };
            if has_panicked {
                caller.server.borrow_mut().report_panic(&client);
            }
            caller.session.close(&mut caller.server.borrow_mut());
        });

        Ok(Self {
            gateway: Gateway {
                caller: handle,
                ..connection.clone()
            },
            task,
        })
    }

    /// Returns false once `CLIENT KILL`, a limit on the client's memory or a panic has ended it.
    pub(super) fn is_alive(&self) -> bool {
        !self.task.is_finished()
    }
}
