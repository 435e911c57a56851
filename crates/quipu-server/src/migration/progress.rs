//! The state of following a Redis, as the server and its clients see it.

use std::fmt::{self, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{park_timeout, spawn};
use std::time::Duration;

use super::source::Source;
use super::summary::Summary;
use crate::clock::steady;

/// Time between two looks at the progress while a client waits for its end.
const SHORT: Duration = Duration::from_millis(5);

/// Time for which `REPLICAOF NO ONE` waits for a lost link, in milliseconds.
const RESUME: u64 = 5000;

/// The state of the thread, for `INFO` and `ROLE`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Stage {
    Connecting,
    Syncing,
    Streaming,
    /// The thread has given up, or was told to end.
    Ended,
}

/// The state that the thread and the server share.
#[derive(Debug, Default)]
pub(crate) struct FollowProgress {
    stage: AtomicU8,
    /// True after the first `REPLICAOF NO ONE`, and once the thread is to end.
    is_leaving: AtomicBool,
    pub(crate) stops: AtomicBool,
    /// True if everything is executed up to the end that the Redis has named.
    is_confirmed: AtomicBool,
    /// True if the thread has given up.
    pub(crate) has_failed: AtomicBool,
    /// True if the snapshot is complete.
    pub(crate) is_whole: AtomicBool,
    /// True if clients have written here since the snapshot began, or another site has changed something.
    pub(crate) has_writes: AtomicBool,
    /// The replication ID of the Redis, to which the offsets refer.
    pub(crate) replication_id: Mutex<Option<String>>,
    /// The place in the changes of the Redis up to which they are executed here, in bytes.
    pub(crate) offset: AtomicU64,
    /// The place up to which the thread must come before it ends, if it is known.
    end: AtomicU64,
    /// The time of the latest bytes, by [`steady`].
    pub(crate) heard: AtomicU64,
    pub(crate) summary: Mutex<Summary>,
    pub(crate) problem: Mutex<String>,
    /// The error with which the Redis has refused to name the end.
    refusal: Mutex<String>,
    /// The connections, so that they can be cut.
    pub(crate) link: Mutex<Option<TcpStream>>,
    /// The address from which the thread writes to this server.
    pub(crate) own: Mutex<String>,
}

impl FollowProgress {
    /// Tells the thread to end. During a snapshot it ends at once. After it, the thread first executes what the Redis has changed so far,
    /// unless this is called again.
    pub(crate) fn leave(self: Arc<Self>, source: Source) {
        let is_again = self.is_leaving.swap(true, Relaxed);
        if is_again || !self.is_whole.load(Relaxed) || self.stage() == Stage::Ended {
            return self.stop();
        }
        spawn(move || {
            // A full sync can give the Redis a new replication ID after it has answered.
            let mut refusal = String::new();
            let is_confirmed =
                (0..2).find_map(|_| source.end(&mut refusal).map_or(Some(false), |end| self.wait_for(&end)));
            *lock(&self.refusal) = refusal;
            self.is_confirmed.store(is_confirmed == Some(true), Relaxed);
            self.stop();
        });
    }

    pub(crate) fn stage(&self) -> Stage {
        match self.stage.load(Relaxed) {
            0 => Stage::Connecting,
            1 => Stage::Syncing,
            2 => Stage::Streaming,
            _ => Stage::Ended,
        }
    }

    /// Returns the place up to which the changes of the Redis are executed here, in bytes.
    pub(crate) fn offset(&self) -> u64 {
        self.offset.load(Relaxed)
    }

    /// Writes the lines of `INFO` about it.
    pub(crate) fn write(&self, text: &mut String) -> fmt::Result {
        let stage = self.stage();
        let link = if stage == Stage::Streaming { "up" } else { "down" };
        let heard = steady().saturating_sub(self.heard.load(Relaxed)) / 1000;
        write!(text, "master_link_status:{link}\r\nmaster_last_io_seconds_ago:{heard}\r\n")?;
        let (snapshots, offset) = (u8::from(stage == Stage::Syncing), self.offset());
        write!(
            text,
            "master_sync_in_progress:{snapshots}\r\nslave_repl_offset:{offset}\r\nslave_read_only:0\r\n"
        )?;
        let summary = lock(&self.summary);
        for (name, number) in
            [("keys", summary.keys), ("commands", summary.commands), ("left_out", summary.total_left_out())]
        {
            write!(text, "master_sync_{name}:{number}\r\n")?;
        }
        for (at, (reason, left_out)) in summary.left_out.iter().enumerate() {
            write!(text, "master_left_out{at}:{}\r\n", left_out.describe(reason))?;
        }
        write!(text, "master_link_problem:{}\r\n", self.problem())
    }

    pub(super) fn problem(&self) -> String {
        lock(&self.problem).clone()
    }

    /// Notes a write of a client. After that, a new snapshot of the Redis would undo it.
    pub(crate) fn note_write(&self, client: &str) {
        if !self.has_writes.load(Relaxed) && *lock(&self.own) != client {
            self.note_changes();
        }
    }

    /// Notes changes that are not those of the Redis, here or at another site.
    pub(crate) fn note_changes(&self) {
        self.has_writes.store(true, Relaxed);
    }

    /// Returns the reply to `REPLICAOF NO ONE` after the end. It is `OK` only if nothing is missing.
    pub(crate) fn final_status(&self) -> String {
        let summary = lock(&self.summary);
        let (keys, missing) = (summary.keys, self.end.load(Relaxed).saturating_sub(self.offset()));
        let (mut problems, has_failed) = (Vec::new(), self.has_failed.load(Relaxed));
        if !self.is_whole.load(Relaxed) {
            problems.push(format!(
                "the snapshot is incomplete: {keys} keys have arrived, and FLUSHALL removes them"
            ));
        } else if missing > 0 && !has_failed {
            problems.push(format!("the link was lost before the last {missing} bytes of changes"));
        } else if !self.is_confirmed.load(Relaxed) && !has_failed {
            problems.push("Redis has not confirmed the end: its last changes may be missing".to_owned());
        }
        if has_failed {
            problems
                .push(format!("the replication has failed, so changes may be missing: {}", self.problem()));
        }
        let refusal = lock(&self.refusal).replace(char::is_control, " ");
        if !refusal.is_empty() {
            problems.push(format!("Redis refuses INFO: {refusal}"));
        }
        let left_out = summary.left_out.iter();
        problems
            .extend(left_out.map(|(reason, left_out)| format!("left out: {}", left_out.describe(reason))));
        if problems.is_empty() { "OK".to_owned() } else { format!("OK, but {}", problems.join("; ")) }
    }

    /// Waits until the changes up to an offset of a history are executed here. Returns false if the link stays lost, and `None` if it
    /// has another history.
    fn wait_for(&self, (replication_id, end): &(Option<String>, u64)) -> Option<bool> {
        let mut linked = steady();
        while !self.stops.load(Relaxed) {
            let is_same = replication_id.is_none() || *lock(&self.replication_id) == *replication_id;
            self.end.store(if is_same { *end } else { 0 }, Relaxed);
            match self.stage() {
                Stage::Streaming if is_same && self.offset() >= *end => return Some(true),
                Stage::Streaming if is_same => linked = steady(),
                Stage::Syncing => linked = steady(),
                Stage::Connecting | Stage::Streaming if steady() < linked + RESUME => {}
                Stage::Streaming => return None,
                Stage::Connecting | Stage::Ended => break,
            }
            park_timeout(SHORT);
        }
        Some(false)
    }

    /// Lets the thread give up.
    pub(crate) fn fail(&self, problem: String) {
        if !self.has_failed.swap(true, Relaxed) {
            *lock(&self.problem) = problem;
        }
        self.cut();
    }

    fn stop(&self) {
        self.stops.store(true, Relaxed);
        self.cut();
    }

    /// Returns true if the thread is to end.
    pub(crate) fn is_over(&self) -> bool {
        self.stops.load(Relaxed) || self.has_failed.load(Relaxed)
    }

    /// Ends the connection to the Redis.
    pub(crate) fn cut(&self) {
        if let Some(link) = lock(&self.link).take() {
            // It may have ended already.
            let _ = link.shutdown(Shutdown::Both);
        }
    }

    pub(crate) fn set(&self, stage: Stage) {
        self.stage.store(stage as u8, Relaxed);
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
