//! The end of a server.
//!
//! A clean stop pauses writes, drains the open requests, passes its homes and changes on, and sends the remaining replies.

use std::fs;
use std::future::pending;
use std::io::ErrorKind;
use std::rc::Rc;
use std::time::Duration;

use quipu_site::Wal;
use quipu_site::data_dir::{File as _, Files as _};
use quipu_store::Output;
use tokio::io::AsyncReadExt;
use tokio::time::{sleep, timeout};

use crate::client::commands::Known;
use crate::client::session::Session;
use crate::cluster::Ranges;
use crate::link::close_all;
use crate::logging::Level;
use crate::net::stream::ReadEnd;
use crate::registry::buffers::Buffer;
use crate::registry::outgoing::Outgoing;
use crate::replication::shared_log;
use crate::server::Server;
use crate::shard::Handle;
use crate::storage::files::Directory;
use crate::tasks::spawn;
use crate::{StartError, clock};

/// Longest time that a stop waits for the results of its requests.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The same while their homes are not linked. A link that has just ended can begin again meanwhile.
const RELINK_TIMEOUT: Duration = Duration::from_secs(2);

/// Longest time that a stop waits until the linked sites have its changes.
const HAND_OVER: Duration = Duration::from_secs(10);

/// Longest time that a stop waits for clients to take their replies.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// Time without input after which a connection is closed. Input that meets a closed socket resets the connection, and the replies
/// that the operating system has not sent yet are lost.
const LINGER: Duration = Duration::from_millis(50);

/// Longest time that a stop waits for a script, for clients that leave, for a site that takes its stocks, and for the log that all sites share.
const LEAVING: Duration = Duration::from_secs(5);

/// Time without a command after which no client is left.
const QUIET: Duration = Duration::from_millis(300);

/// The file in a data directory with the requests that a stop could not drain.
const ORPHANS: &str = "open-requests";

/// Cells of keys that are searched for stocks without a break.
const CELLS: u32 = 10_000;

const STOCKS_STAY: &str =
    "no linked site can take the stocks: their units cannot be sold until this server starts again";

/// Time between two looks.
const SHORT: Duration = Duration::from_millis(5);

/// Waits until a condition holds or the time is over. Returns true if it holds.
async fn until(server: &Handle, limit: Duration, holds: &mut dyn FnMut(&Server) -> bool) -> bool {
    let begin = clock::instant();
    while !holds(&server.borrow()) {
        if begin.elapsed() >= limit {
            return false;
        }
        sleep(SHORT).await;
    }
    true
}

/// Takes back the requests of a shard that gets no new ones, and waits until their clients have what the homes have taken for them.
/// The other blocked clients are redirected, or go on waiting. Returns false if some results have not arrived.
pub(crate) async fn drain(shard: &Handle, redirects: bool) -> bool {
    shard.borrow_mut().site.recall_requests();
    shard.borrow().news.send_modify(|times| *times += 1);
    let mut linked = clock::instant();
    let mut is_over = |server: &Server| {
        if server.site.undrained_requests().any(|is_linked| is_linked) {
            linked = clock::instant();
        }
        server.site.undrained_requests().next().is_none() || linked.elapsed() >= RELINK_TIMEOUT
    };
    until(shard, DRAIN_TIMEOUT, &mut is_over).await;
    let undrained = shard.borrow().site.undrained_requests().count();
    if redirects {
        shard.borrow().redirect_blocked();
    }
    let mut are_served = |server: &Server| {
        let are_released = server.held.is_empty() || server.wal.disk().has_problem();
        server.answers.is_empty() && are_released && (!redirects || server.blocked.is_empty())
    };
    until(shard, FLUSH_TIMEOUT, &mut are_served).await;
    undrained == 0
}

/// Moves the homes of this site to a linked one, commits all changes, and waits until the linked sites have them. They can be results
/// that clients there wait for, or elements that were put back.
async fn hand_over(server: &Handle) {
    let (heir, end) = {
        let mut server = server.borrow_mut();
        let heir = server.site.hand_over(clock::now());
        server.commit();
        (heir, server.wal.end())
    };
    let behind = |server: &Server| {
        let peers = server.site.peers().filter(|(_, peer)| peer.is_linked() && peer.known() < end);
        let awaited =
            peers.filter(|(name, _)| Some(*name) == heir || server.site.is_reachable(name.as_str()));
        awaited.map(|(name, _)| name.to_string()).collect::<Vec<_>>()
    };
    let mut is_over = |server: &Server| {
        behind(server).is_empty() || server.wal.disk().has_problem() || server.site.is_loading()
    };
    if !until(server, HAND_OVER, &mut is_over).await {
        let server = server.borrow();
        let names = behind(&server).join(", ");
        server
            .logger
            .log(Level::Warning, format!("the latest changes of this site have not reached {names}"));
    }
    server.borrow_mut().commit();
}

/// Sends the clients to other servers that hold the same keys, and waits until they send no more commands. Returns false if they stay.
async fn send_clients_away(server: &Handle) -> bool {
    if !server.borrow_mut().ranges.as_mut().is_some_and(Ranges::leave) {
        return false;
    }
    shared_log::tell_holders(server).await;
    let (begin, mut commands) = (clock::instant(), u64::MAX);
    while begin.elapsed() < LEAVING {
        let now = server.borrow().stats.commands;
        if std::mem::replace(&mut commands, now) == now {
            break;
        }
        sleep(QUIET).await;
    }
    true
}

/// Gives the pieces of all stocks to another site, because nobody could sell them after the end of this one. Returns false if none can
/// take them yet.
pub(crate) async fn give_stocks_away(shard: &Handle) -> bool {
    let mut begin = 0;
    while begin < shard.borrow().site.store.cells() {
        let cells = begin..begin.saturating_add(CELLS).min(shard.borrow().site.store.cells());
        begin = cells.end;
        {
            let mut server = shard.borrow_mut();
            let are_given = server.site.give_stocks_away(cells);
            server.commit();
            if !are_given {
                return false;
            }
        }
        tokio::task::yield_now().await;
    }
    true
}

/// Passes the homes and all changes of a shard on to its other sites. Returns false if the log that all sites share lacks changes.
pub(crate) async fn hand_on(server: &Handle) -> bool {
    hand_over(server).await;
    hand_in(server).await;
    matches!(server.borrow().shared_log(), Some((true, 0)))
}

/// Waits until the log that all sites share has all changes of this one, if it can be reached.
async fn hand_in(server: &Handle) {
    let mut is_over = |server: &Server| !matches!(server.shared_log(), Some((true, missing)) if missing > 0);
    until(server, LEAVING, &mut is_over).await;
}

/// Drains a shard of a server that stops, and passes its stocks, homes and changes on.
async fn wind_down(shard: Rc<Handle>, has_replacement: bool) {
    if !drain(&shard, has_replacement).await {
        let server = shard.borrow();
        let count = server.site.undrained_requests().count();
        let problem = format!(
            "the home has not answered {count} requests: the next start puts back the elements of pops, but other replies are lost"
        );
        server.logger.log(Level::Warning, problem);
    }
    let begin = clock::instant();
    // A new server announces its ranges before it has links.
    while has_replacement && !give_stocks_away(&shard).await {
        if begin.elapsed() >= LEAVING {
            shard.borrow().logger.log(Level::Warning, STOCKS_STAY);
            break;
        }
        sleep(QUIET).await;
    }
    shard.borrow_mut().site.close_to_requests();
    hand_on(&shard).await;
}

/// Ends all connections of clients once they have their replies.
async fn close_clients(server: &Handle) {
    server.borrow_mut().pause_until_stop(true);
    // Responses over HTTP pass through several tasks.
    sleep(SHORT).await;
    let last = server.borrow().last_client;
    let mut is_over = |server: &Server| {
        let clients = server.clients.range(..=last).map(|(_, client)| client);
        for client in clients.clone().filter(|client| client.buffers.get(Buffer::Output) == 0) {
            client.killed.notify_one();
        }
        clients.count() == 0 || server.wal.disk().has_problem()
    };
    if !until(server, FLUSH_TIMEOUT, &mut is_over).await {
        let server = server.borrow();
        let count = server.clients.range(..=last).count();
        server.logger.log(Level::Warning, format!("{count} clients have not read their last replies"));
    }
}

/// Sends the remaining replies and messages of a connection that a stop closes. Further input is discarded.
pub(crate) async fn flush(session: &mut Session, reader: &mut ReadEnd, outgoing: &Outgoing) {
    let replies = async {
        outgoing.finish().await?;
        session.deliver_waiting();
        if !session.out.is_full() {
            outgoing.take(&mut session.out.bytes);
        }
        outgoing.finish().await
    };
    let mut input = vec![0; 4 << 10];
    // The client may have to write a whole pipeline before it reads.
    let discard = async {
        while reader.read(&mut input).await.is_ok_and(|length| length > 0) {}
        pending().await
    };
    let sent = tokio::select! { sent = replies => sent, never = discard => never };
    while sent.is_ok() && matches!(timeout(LINGER, reader.read(&mut input)).await, Ok(Ok(1..))) {}
}

impl Server {
    /// Reads the requests that the previous stop could not drain.
    fn load_orphans(&mut self) {
        let shard = &mut *self.shard;
        let problem = match fs::read(shard.directory.join(ORPHANS)) {
            Ok(bytes) if shard.site.adopt_orphans(&bytes, &shard.wal) => return,
            Ok(_) => "it is damaged".to_owned(),
            Err(error) if error.kind() == ErrorKind::NotFound => return,
            Err(error) => error.to_string(),
        };
        shard.logger.log(Level::Warning, format!("cannot read `{ORPHANS}`, so jobs may be lost: {problem}"));
    }

    /// Saves the requests that have no result, or removes the file if there are none.
    fn save_orphans(&self) {
        let directory = Directory(self.directory.clone());
        let saved = self.site.save_orphans().map_or_else(
            || directory.remove(ORPHANS),
            |bytes| {
                let file = directory.create(ORPHANS)?;
                file.append(&bytes).and_then(|()| file.sync()).and_then(|()| directory.sync())
            },
        );
        if let Err(error) = saved {
            self.logger.log(Level::Warning, format!("cannot write `{ORPHANS}`: {error}"));
        }
    }
}

/// Waits for a signal or `SHUTDOWN`, and then takes leave of the other sites.
///
/// # Errors
/// [`StartError::Unsaved`] if a disk refuses the latest changes.
pub(crate) async fn wait(server: &Rc<Handle>, signal: impl Future<Output = ()>) -> Result<(), StartError> {
    let (stop, shards) = (Rc::clone(&server.borrow().stop), server.borrow().held());
    for range in shards {
        server.of(range).borrow_mut().load_orphans();
    }
    tokio::select! { () = signal => {}, () = stop.notified() => {} }
    let has_replacement = send_clients_away(server).await;
    // What is acknowledged from now on could not reach the other sites any more.
    server.borrow_mut().pause_until_stop(false);
    // Links and commits wait for a script. If it keeps the server busy, the stop drops it with its changes.
    let read = Known::find(&[b"get"]);
    until(server, LEAVING, &mut |server| !matches!(read.and_then(|read| server.hold(read)), Some(Ok(_))))
        .await;
    let shards = server.borrow().held();
    if !server.borrow().has_script() {
        let tasks: Vec<_> =
            shards.iter().map(|range| spawn(wind_down(server.of(*range), has_replacement))).collect();
        for task in tasks {
            if let Err(error) = task.await {
                server.borrow().logger.log(Level::Warning, format!("the stop is incomplete: {error}"));
            }
        }
        close_clients(server).await;
    }
    for range in &shards {
        let shard = server.of(*range);
        shard.borrow_mut().commit();
        close_all(&shard).await;
        shared_log::leave(&shard).await;
        // Late results can have put elements back.
        shard.borrow_mut().commit();
        shard.borrow().save_orphans();
    }
    let mut result = Ok(());
    for range in shards {
        let shard = server.of(range);
        let disk = shard.borrow().wal.disk().clone();
        if !disk.finish().await {
            result = Err(shard.borrow().unsaved());
        }
    }
    result
}

/// Handles signals from now on. The future ends with the first one that stops the server.
pub(crate) fn signal() -> impl Future<Output = ()> {
    use tokio::signal::unix::{SignalKind, signal};
    // Without a handler, a limit on the size of files would end the process. Writes now fail as on a full disk.
    let size = signal(SignalKind::from_raw(rustix::process::Signal::XFSZ.as_raw()));
    let signals = (signal(SignalKind::interrupt()), signal(SignalKind::terminate()));
    async move {
        let _handled = size;
        let (Ok(mut interrupt), Ok(mut terminate)) = signals else { return };
        tokio::select! { _ = interrupt.recv() => {}, _ = terminate.recv() => {} }
    }
}
