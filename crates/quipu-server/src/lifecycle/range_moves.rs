//! Taking ranges of keys, and giving them up, while the server runs.

use std::rc::Rc;
use std::time::Duration;

use quipu_site::Wal;
use quipu_store::lean;
use tokio::time::sleep;

use crate::StartError;
use crate::clock::instant;
use crate::lifecycle::{start, stop};
use crate::logging::Level;
use crate::replication::handshake::wait_for_script;
use crate::replication::shared_log;
use crate::replication::shared_log::SharedLog;
use crate::server::Server;
use crate::shard::Handle;
use crate::tasks::spawn;

/// Interval at which the server looks for work, and whether something has ended.
const LOOK: Duration = Duration::from_millis(50);

/// Longest time for the site that takes a shard over.
const TIMEOUT: Duration = Duration::from_secs(3);

/// The next change of the held ranges.
enum RangeMove {
    Take(u16),
    Give(u16),
}

impl Server {
    /// Sets the ranges that this server should hold. Fails if one that it holds would be without a server.
    pub(crate) fn wish_to_hold(&mut self, wanted: Vec<u16>) -> Result<(), &'static str> {
        let held = self.held();
        let Some(ranges) = &mut self.ranges else { return Err("the server was started without --ranges") };
        let lost = |range: &u16| !wanted.contains(range) && ranges.other_holder(*range).is_none();
        if wanted.iter().any(|range| *range >= ranges.count) {
            return Err("there is no such range");
        }
        if self.config.log.is_none() && wanted != held {
            return Err("the ranges can only move between servers with --shared-log");
        }
        if held.iter().any(lost) {
            return Err("no other server holds one of these ranges: let another one take it first");
        }
        ranges.wanted = lean::collect(wanted);
        Ok(())
    }

    /// Removes sites from the members of a range that have given it up, so that nothing is kept for them.
    fn forget_gone(&mut self) {
        for range in self.held() {
            self.enter(range);
            if !self.is_current {
                continue;
            }
            let me = self.site.name();
            let members = self.site.members().into_iter().filter(|(name, _)| name != me.as_str());
            let gone = |address: &str| {
                self.ranges.as_ref().is_some_and(|ranges| ranges.has_left(SharedLog::direct(address), range))
            };
            let gone: Vec<String> =
                members.filter(|(_, address)| gone(address)).map(|(name, _)| name).collect();
            for name in gone {
                // It fails while the site is still linked, and is tried again.
                if self.site.forget(&name) == Ok(true) {
                    self.changed.notify_one();
                }
            }
        }
    }

    /// Saves the ranges with which the next start begins.
    fn save_held(&self, held: &[u16]) -> Result<(), StartError> {
        let (data, Some(holding)) = (&self.config.data, &self.config.ranges) else { return Ok(()) };
        holding.save(data, held).map_err(|error| StartError::Data { path: data.clone(), error })
    }

    fn wants(&self, range: u16) -> bool {
        self.ranges.as_ref().is_some_and(|ranges| ranges.wanted.contains(&range))
    }

    /// Returns the next step to the wanted ranges. The last one can only be given up by a stop.
    fn next_step(&self) -> Option<RangeMove> {
        let ranges = self.ranges.as_ref()?;
        let take = ranges.wanted.iter().copied().find(|range| !self.holds(*range)).map(RangeMove::Take);
        let is_over = |range: &u16| !ranges.wanted.contains(range) && ranges.other_holder(*range).is_some();
        take.or_else(|| {
            self.held().into_iter().find(is_over).filter(|_| self.is_divided()).map(RangeMove::Give)
        })
    }
}

/// Takes and gives up ranges as the operator wishes.
pub(crate) async fn follow_wishes(server: Rc<Handle>) {
    if server.borrow().ranges.is_none() {
        return;
    }
    spawn(merge_all(Rc::clone(&server)));
    loop {
        sleep(LOOK).await;
        wait_for_script(&server).await;
        server.borrow_mut().forget_gone();
        let step = server.borrow().next_step();
        match step {
            Some(RangeMove::Take(range)) => {
                if let Err(error) = take(&server, range).await {
                    let mut server = server.borrow_mut();
                    server.logger.log(Level::Warning, format!("cannot take range {range}: {error}"));
                    if let Some(ranges) = &mut server.ranges {
                        ranges.wanted.remove(&range);
                    }
                }
            }
            Some(RangeMove::Give(range)) => give(&server, range).await,
            None => {}
        }
    }
}

/// Keeps the users and functions of all shards the same, also during a move.
async fn merge_all(server: Rc<Handle>) {
    loop {
        server.borrow_mut().merge_shared();
        sleep(LOOK).await;
    }
}

/// Begins to hold a range. Clients come once its content is there.
async fn take(server: &Rc<Handle>, range: u16) -> Result<(), StartError> {
    let opened = {
        let mut server = server.borrow_mut();
        let mut opened = start::open(&server.config, server.port, range, server.logger.of_range(range))?;
        let (policy, samples) = server.site.store.policy();
        opened.shard.site.store.set_policy(policy, samples);
        server.save_held(&[server.held(), vec![range]].concat())?;
        server.add(opened.shard);
        // The new shard needs the rules for scripts.
        server.read_users();
        opened.addresses
    };
    start::begin(server, range, opened);
    let shard = server.of(range);
    while !shard.borrow().is_current {
        if !server.borrow().wants(range) {
            return Ok(());
        }
        sleep(LOOK).await;
    }
    wait_for_script(server).await;
    server.borrow_mut().share_with(range);
    shard.borrow().logger.log(Level::Notice, "this server has it now");
    Ok(())
}

/// Gives up a range that another server holds. If that cannot get the latest changes, the range stays, and this is tried again.
async fn give(server: &Rc<Handle>, range: u16) {
    let shard = server.of(range);
    if let Some(ranges) = &mut server.borrow_mut().ranges {
        ranges.give_up(range);
    }
    shared_log::tell_holders(server).await;
    let is_drained = stop::drain(&shard, true).await;
    wait_for_script(&shard).await;
    if is_drained
        && stop::give_stocks_away(&shard).await
        && stop::hand_on(&shard).await
        && is_taken_over(&shard).await
    {
        close(server, &shard, range).await;
    }
    if let Some(ranges) = &mut server.borrow_mut().ranges {
        ranges.end_move(range);
    }
}

/// Waits until another site has all changes of a shard. The log that all share is not enough, because it can lose its end.
async fn is_taken_over(shard: &Handle) -> bool {
    let (begin, end) = (instant(), shard.borrow().wal.end());
    while begin.elapsed() < TIMEOUT {
        if shard.borrow().site.peers().any(|(_, peer)| peer.is_linked() && peer.known() >= end) {
            return true;
        }
        sleep(LOOK).await;
    }
    false
}

/// Ends a shard whose changes all are at another site.
async fn close(server: &Rc<Handle>, shard: &Handle, range: u16) {
    shared_log::leave(shard).await;
    let (disk, directory) = {
        let shard = shard.borrow();
        shard.logger.log(Level::Notice, "this server has released it");
        (shard.wal.disk().clone(), shard.directory.clone())
    };
    disk.finish().await;
    let tasks = server.borrow_mut().ranges.as_mut().and_then(|ranges| ranges.tasks.remove(&range));
    if let Some(tasks) = tasks {
        // After that, nothing uses the shard.
        tasks.abort();
        let _ = tasks.await;
    }
    let mut server = server.borrow_mut();
    server.remove(range);
    server.tell_all_stale();
    if let Err(error) = server.save_held(&server.held()) {
        return server
            .logger
            .log(Level::Warning, format!("the next start holds range {range} again: {error}"));
    }
    // If the range returns, it comes from the others.
    if let Err(error) = std::fs::remove_dir_all(&directory) {
        server.logger.log(Level::Warning, format!("cannot remove `{}`: {error}", directory.display()));
    }
}
