//! The handles through which tasks access the server and its shards. No borrow lasts across an `await`.

use std::cell::{Ref, RefCell, RefMut};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use quipu_site::{HostContext, Input};
use quipu_store::ErrorReply;
use tokio::time::sleep;

use super::Server;
use crate::nats::error::NatsError;
use crate::shard::{Global, Shard, ShardHost};
use crate::tasks::{POLL_INTERVAL, poll_until};

/// The shared handle to the server.
pub(crate) type ServerHandle = Rc<RefCell<Server>>;

/// A handle to one shard. The shard can move to another server while a task waits, so each access can fail.
#[derive(Clone)]
pub(crate) struct ShardHandle {
    server: ServerHandle,
    range: u16,
}

/// The error of an access to a shard that has moved to another server.
#[derive(Debug)]
pub(crate) struct ShardMoved;

const MOVED: &str = "the range has moved to another server";

impl From<ShardMoved> for ErrorReply {
    fn from(_: ShardMoved) -> Self {
        format!("CLUSTERDOWN {MOVED}").into()
    }
}

impl From<ShardMoved> for io::Error {
    fn from(_: ShardMoved) -> Self {
        Self::other(MOVED)
    }
}

impl From<ShardMoved> for NatsError {
    fn from(_: ShardMoved) -> Self {
        Self::new(MOVED)
    }
}

impl ShardHandle {
    pub(crate) fn new(server: &ServerHandle, range: u16) -> Self {
        Self {
            server: Rc::clone(server),
            range,
        }
    }

    /// Returns the handle of the server's first shard.
    pub(crate) fn first(server: &ServerHandle) -> Self {
        Self::new(server, server.borrow().shards.first().range())
    }

    pub(crate) const fn server(&self) -> &ServerHandle {
        &self.server
    }

    pub(crate) const fn range(&self) -> u16 {
        self.range
    }

    pub(crate) fn global(&self) -> Ref<'_, Global> {
        Ref::map(self.server.borrow(), |server| &server.global)
    }

    /// Borrows the shard. The borrow covers the whole server.
    pub(crate) fn get(&self) -> Result<RefMut<'_, Shard>, ShardMoved> {
        RefMut::filter_map(self.server.borrow_mut(), |server| {
            server.shards.get_mut(self.range)
        })
        .map_err(|_| ShardMoved)
    }

    /// Calls a function with the shard and the global state. Fails if the shard has moved away.
    pub(crate) fn with<T>(
        &self,
        f: impl FnOnce(&mut Shard, &mut Global) -> T,
    ) -> Result<T, ShardMoved> {
        self.server
            .borrow_mut()
            .shard_mut(self.range)
            .map(|(shard, global)| f(shard, global))
    }

    /// [Calls](Shard::drive) the shard's host. Fails if the shard has moved away.
    pub(crate) fn drive<T>(
        &self,
        call: impl FnOnce(&mut ShardHost, HostContext) -> T,
    ) -> Result<T, ShardMoved> {
        self.with(|shard, global| shard.drive(global, call))
    }

    /// Passes an event to the site, and then refreshes the users. Waits first until no script is paused, because the
    /// store must not change during a script.
    pub(crate) async fn step(&self, input: Input<'_>) -> Result<(), ShardMoved> {
        wait_for_script(&self.server).await;
        self.with(|shard, global| shard.step(global, input))?;
        // A frame can have changed a user, and the next message can be a script of that user.
        self.server.borrow_mut().refresh_users();
        Ok(())
    }

    /// Waits for a condition, up to a timeout. Returns true if it holds, or the shard has moved away.
    pub(crate) async fn poll_until(
        &self,
        timeout: Duration,
        holds: &mut dyn FnMut(&Shard, &Global) -> bool,
    ) -> bool {
        poll_until(timeout, &mut || {
            self.with(|shard, global| holds(shard, global))
                .unwrap_or(true)
        })
        .await
    }
}

/// Waits until no script is paused.
pub(crate) async fn wait_for_script(server: &ServerHandle) {
    while server.borrow().global.script.is_paused() {
        sleep(POLL_INTERVAL).await;
    }
}
