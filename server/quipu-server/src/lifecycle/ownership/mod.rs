//! The runtime of [`quipu_site::ownership`], which makes all decisions about the ranges of this process.
//!
//! This file passes events to it, and carries out its effects. `shards.rs` opens, hands over and closes shards.
//! `start.rs` reads the data directory and the layout at a start.

pub(crate) mod shards;
pub(crate) mod start;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use quipu_site::ownership::{LayoutError, LayoutFailure, OwnershipEffect, OwnershipEvent};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::background::spawn_movable;
use crate::clock::delay;
use crate::cluster::LAYOUT_INTERVAL;
use crate::nats::error::NatsError;
use crate::nats::layout::LayoutStore;
use crate::server::Server;
use crate::server::handle::{ServerHandle, ShardHandle, wait_for_script};
use crate::shard::Shard;
use crate::tasks::{essential, spawn};

/// The time between two ticks.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// The resources with which effects are carried out.
struct OwnershipDriver {
    server: ServerHandle,
    /// The background task of each shard.
    tasks: RefCell<BTreeMap<u16, JoinHandle<()>>>,
    /// The connection for the layout, between two requests.
    store: Cell<Option<LayoutStore>>,
}

/// Runs the ownership of a sharded server. `tasks` has the background task of each shard.
pub(super) async fn drive(server: ServerHandle, tasks: BTreeMap<u16, JoinHandle<()>>) {
    spawn(merge_all(Rc::clone(&server)));
    let driver = Rc::new(OwnershipDriver {
        server: Rc::clone(&server),
        tasks: RefCell::new(tasks),
        store: Cell::new(None),
    });

    while server.borrow().failure.is_none() {
        sleep(CHECK_INTERVAL).await;
        wait_for_script(&server).await;
        shards::remove_departed_members(&mut server.borrow_mut());
        driver.step(OwnershipEvent::Tick);
    }
}

/// Stops an unsharded server or a witness that no longer fits the layout, in which it has no share. A split deletes the
/// log of a server, so it looks only while its log is down.
pub(super) async fn watch_for_split(server: ServerHandle) {
    let has_share = server.borrow().ranges.is_some() && !server.borrow().global.config.is_witness();
    if has_share || server.borrow().global.config.shared_log.is_none() {
        return;
    }

    loop {
        sleep(delay(LAYOUT_INTERVAL)).await;
        if server.borrow().shards.iter().any(Shard::follows_shared_log) {
            continue;
        }

        // The shards report a failure of NATS.
        if let Ok(store) = connect(&server).await
            && let Ok((Some(layout), _)) = store.read().await
        {
            let server = &mut *server.borrow_mut();
            let count = server.global.config.range_count();
            if let Err(error) = server.process_view().check(&layout, count) {
                return fail(server, error);
            }
        }
    }
}

impl OwnershipDriver {
    fn step(self: &Rc<Self>, event: OwnershipEvent) {
        let view = self.server.borrow().process_view();
        let effects = match &mut self.server.borrow_mut().ranges {
            Some(ranges) => ranges.step(event, &view),
            None => return,
        };
        for effect in effects {
            self.carry_out(effect);
        }
    }

    fn carry_out(self: &Rc<Self>, effect: OwnershipEffect) {
        let server = &self.server;
        let shard = |range| ShardHandle::new(server, range);
        let warn = |text: String| server.borrow().global.logger.warn(text);
        let driver = Rc::clone(self);

        match effect {
            OwnershipEffect::Read => self.report(async move {
                let result = driver.request(LayoutStore::read).await;
                OwnershipEvent::Read(result)
            }),
            OwnershipEffect::Write(revision, layout) => self.report(async move {
                let write = async |store: &LayoutStore| store.replace(revision, &layout).await;
                OwnershipEvent::Written(driver.request(write).await)
            }),
            OwnershipEffect::MarkAssigned => shards::mark_assigned(&server.borrow()),
            OwnershipEffect::Open(range) => match shards::open(server, range) {
                Ok(opened) => {
                    let task = spawn_movable(server, opened);
                    self.tasks.borrow_mut().insert(range, task);
                }
                Err(error) => warn(format!("cannot take range {range}: {error}")),
            },
            OwnershipEffect::Acquired(range) => shards::finish_acquisition(&shard(range)),
            OwnershipEffect::FindSuccessor(range) => {
                self.step(OwnershipEvent::SuccessorFound(shards::find_successor(
                    &shard(range),
                )));
            }
            OwnershipEffect::HandOver(range) => {
                let shard = shard(range);
                self.report(async move {
                    let result = shards::hand_over(&shard).await;
                    wait_for_script(shard.server()).await;
                    OwnershipEvent::HandedOver(
                        result.unwrap_or_else(|_| Err("it is closed".to_owned())),
                    )
                });
            }
            OwnershipEffect::Resume(range) => super::departure::cancel(&shard(range)),
            OwnershipEffect::Close(range) => {
                let task = self.tasks.borrow_mut().remove(&range);
                spawn(essential(shards::close(shard(range), task)));
            }
            OwnershipEffect::Stop => {
                let Server { global, stop, .. } = &*server.borrow();
                global
                    .logger
                    .notice("other servers have taken all ranges, so this one stops");
                stop.notify_one();
            }
            OwnershipEffect::Fail(error) => fail(&mut server.borrow_mut(), error),
            OwnershipEffect::Warn(text) => warn(text),
        }
    }

    /// Runs some work in the background, and passes its result on.
    fn report(self: &Rc<Self>, work: impl Future<Output = OwnershipEvent> + 'static) {
        let (driver, work) = (Rc::clone(self), Box::pin(work));
        spawn(essential(async move { driver.step(work.await) }));
    }

    /// Sends a request for the layout. After a failure, the next one gets a new connection.
    async fn request<T>(
        &self,
        send: impl AsyncFnOnce(&LayoutStore) -> Result<T, NatsError>,
    ) -> Result<T, LayoutFailure> {
        let store = match self.store.take() {
            Some(store) => store,
            None => connect(&self.server).await?,
        };
        let reply = send(&store).await?;
        self.store.set(Some(store));
        Ok(reply)
    }
}

async fn connect(server: &ServerHandle) -> Result<LayoutStore, NatsError> {
    let settings = server.borrow().global.config.shared_log.clone();
    let settings = settings.ok_or_else(|| NatsError::new("there is no shared log"))?;
    let tls = server.borrow().global.config.tls.clone();
    let signer = Arc::clone(&server.borrow().global.signer);
    LayoutStore::connect(&settings, &tls, &signer).await
}

fn fail(server: &mut Server, error: LayoutError) {
    server.failure = Some(error.into());
    server.stop.notify_one();
}

/// Keeps the users and functions of all shards the same, also during a move.
async fn merge_all(server: ServerHandle) {
    loop {
        server.borrow_mut().merge_shared();
        sleep(CHECK_INTERVAL).await;
    }
}
