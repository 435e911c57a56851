//! The end of a server.

use std::rc::Rc;
use std::time::Duration;

use quipu_site::Log;

use crate::ranges::Ranges;
use crate::reports::Level;
use crate::shard::Handle;
use crate::{StartError, clock, journal, link};

/// Longest time that a stop waits for the next home.
const HAND_OVER: Duration = Duration::from_secs(1);

/// Longest time that a stop waits for clients that leave, for a site that takes its stocks, and for the log that all sites share.
const LEAVING: Duration = Duration::from_secs(5);

/// Time without a command after which no client is left.
const QUIET: Duration = Duration::from_millis(300);

/// Longest pause of writes before the end, in milliseconds.
const MORE_THAN_ENOUGH: u64 = 3_600_000;

/// Cells of keys that are searched for stocks without a break.
const CELLS: u32 = 10_000;

const STOCKS_STAY: &str =
    "no linked site can take the stocks: their units cannot be sold until this server starts again";

/// Time between two looks.
const SHORT: Duration = Duration::from_millis(5);

/// Moves the homes of this site to a linked one, waits until that knows it, and commits all changes.
async fn hand_over(server: &Handle) {
    let (heir, end) = {
        let mut server = server.borrow_mut();
        let heir = server.site.hand_over(clock::now());
        server.commit();
        (heir, server.log.end())
    };
    let begin = clock::instant();
    while let Some(heir) = heir
        && begin.elapsed() < HAND_OVER
        && server.borrow().site.peer(heir).is_some_and(|peer| peer.is_linked() && peer.known() < end)
    {
        tokio::time::sleep(SHORT).await;
    }
    server.borrow_mut().commit();
}

/// Sends the clients to other servers that hold the same keys, and waits until they send no more commands. Returns false if they stay.
async fn send_clients_away(server: &Handle) -> bool {
    if !server.borrow_mut().ranges.as_mut().is_some_and(Ranges::leave) {
        return false;
    }
    journal::tell_holders(server).await;
    let (begin, mut commands) = (clock::instant(), u64::MAX);
    while begin.elapsed() < LEAVING {
        let now = server.borrow().stats.commands;
        if std::mem::replace(&mut commands, now) == now {
            break;
        }
        tokio::time::sleep(QUIET).await;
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
    let begin = clock::instant();
    while begin.elapsed() < LEAVING
        && matches!(server.borrow().shared_log(), Some((true, missing)) if missing > 0)
    {
        tokio::time::sleep(SHORT).await;
    }
}

/// Waits for a signal or `SHUTDOWN`, and then takes leave of the other sites.
///
/// # Errors
/// [`StartError::Unsaved`] if a disk refuses the latest changes.
pub(crate) async fn wait(server: &Rc<Handle>, signal: impl Future<Output = ()>) -> Result<(), StartError> {
    let stop = Rc::clone(&server.borrow().stop);
    tokio::select! { () = signal => {}, () = stop.notified() => {} }
    let has_replacement = send_clients_away(server).await;
    // What is acknowledged from now on could not reach the other sites any more.
    server.borrow_mut().pause(MORE_THAN_ENOUGH, false);
    let shards = server.borrow().held();
    let begin = clock::instant();
    for range in &shards {
        let shard = server.of(*range);
        // A new server announces its ranges before it has links.
        while has_replacement && !give_stocks_away(&shard).await {
            if begin.elapsed() >= LEAVING {
                shard.borrow().reports.tell(Level::Warning, STOCKS_STAY);
                break;
            }
            tokio::time::sleep(QUIET).await;
        }
        hand_on(&shard).await;
        link::close_all(&shard).await;
        journal::leave(&shard).await;
    }
    let mut result = Ok(());
    for range in shards {
        let shard = server.of(range);
        let disk = shard.borrow().log.disk().clone();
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
