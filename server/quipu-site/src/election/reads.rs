//! Reads of strong keys that the client's own site answers, without an entry in the log.
//!
//! Such a request is *held*: it is open, but in no queue. One [round](crate::consensus) covers all requests that were
//! opened before it. When the round is complete, they run on the site's own store.
//!
//! A held request can always be *released* instead, and then runs at the leader like any other. That happens if:
//!
//! - its round fails, as at a site that reaches the leader only through a relay;
//! - its reply could differ at the leader: see [`strong_reads`];
//! - its connection has another request in the log, which keeps the order of a pipeline.

use quipu_store::host_commands::PING;
use quipu_store::{CommandSpec, ELECTED, flag, strong_reads};

use super::host::Environment;
use crate::consensus::Raft;
use crate::home::Homes;
use crate::home::routing::home_of;
use crate::protocol::{Task, arg_slices};
use crate::replica::Cx;
use crate::replication::Peers;

/// The size of the replies in one step at which further reads are released, in bytes. The log has flow control.
const MAX_REPLIES: usize = 16 << 20;

/// Returns true if a task consists of plain reads or is a barrier, and is no transaction.
pub(crate) fn only_reads(task: &Task) -> bool {
    let is_read =
        |args: &Vec<_>| CommandSpec::find(args).is_some_and(|it| it.has(flag::PLAIN_READ));
    task.watched.is_none() && (is_barrier(task) || task.commands.iter().all(is_read))
}

/// Returns true for the round trip before a `WATCH`, after which the site must have every committed entry.
fn is_barrier(task: &Task) -> bool {
    matches!(&task.commands[..], [args] if PING.is_called_by(&arg_slices(args)))
}

/// Begins a round for the new held requests, and answers or releases those whose round has ended. Returns true if it has
/// released one.
pub(super) fn advance(
    raft: &mut Raft,
    homes: &mut Homes,
    peers: &Peers,
    host: &mut Environment<'_, '_>,
) -> bool {
    if let Some(last_read) = homes.requests.take_new_reads() {
        raft.begin_read_round(last_read, host);
    }

    let mut has_released = false;
    let mut bytes = 0;
    while let Some(round) = raft.take_read_round(host) {
        let cx = &mut *host.cx;
        cx.store.set_time(cx.now.wall.0);

        while let Some(read) = homes.requests.next_held(round.last_read) {
            if round.is_complete && read.is_next && bytes < MAX_REPLIES && runs_here(&read.task, cx)
            {
                bytes += homes.answer_held(read.number, &read.task, peers, cx);
            } else {
                homes.requests.release(read.number, cx.store, cx.replica);
                has_released = true;
            }
        }
    }
    has_released
}

/// Returns true if a task has the same reply in a store with all committed entries as at the leader.
fn runs_here(task: &Task, cx: &Cx<'_>) -> bool {
    let Ok(database) = cx.store.database(task.database) else {
        return false;
    };
    let has_same_reply = |args: &Vec<_>| {
        CommandSpec::find(args).is_some_and(|command| {
            strong_reads::has_same_reply(cx.store, database, command, &arg_slices(&args[1..]))
        })
    };

    // One of these entries may have moved the home.
    home_of(task, cx.store, cx.replica) == Some(ELECTED)
        && (is_barrier(task) || task.commands.iter().all(has_same_reply))
}
