//! The server's state of migrations: the Redis that it follows, and the clients that replay commands.
//!
//! During a replay, the store *holds* TTLs: it records them, but expires no key, because a later replayed command
//! may still use that key. The TTLs are *released* once no client replays commands any more.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::{fs, io};

use quipu_site::IN_SYNC;

use super::error::FollowError;
use super::follow::{FollowProgress, Follower, Loopback, SyncStage};
use super::source::Source;
use crate::info::InfoText;
use crate::logging::{Level, Logger};

/// The file that names the Redis until `REPLICAOF NO ONE`, so that a restart does not hide a migration.
const MARKER: &str = "replicaof";

/// Maximum number of held TTLs that a shard examines at a time.
pub(crate) const MAX_RELEASED: usize = 5000;

/// A Redis that this site follows.
pub(crate) struct Following {
    pub(crate) source: Source,
    pub(crate) progress: Arc<FollowProgress>,
    /// The ranges whose keys are replicated.
    ranges: Vec<u16>,
    /// The reasons for missing data that were logged.
    reported: Vec<String>,
}

/// The migrations of one server.
#[derive(Default)]
pub(crate) struct Migration {
    following: Option<Following>,
    /// The Redis that was followed last, for `INFO`.
    last: Option<Following>,
    /// The ids of the clients that replay commands.
    replayers: Vec<u64>,
    /// True after the first tick.
    has_started: bool,
    /// The number of keys that other sites have removed while one of them could evict.
    removed: u64,
}

impl Migration {
    /// Returns the Redis that this site follows.
    #[inline]
    pub(crate) const fn following(&self) -> Option<&Following> {
        self.following.as_ref()
    }

    /// Begins to follow a Redis with the keys of some ranges. `directory` is that of the first shard.
    pub(crate) fn follow(
        &mut self,
        source: Source,
        target: Loopback,
        ranges: Vec<u16>,
        directory: &Path,
    ) -> io::Result<()> {
        let marker = directory.join(MARKER);
        fs::write(&marker, source.to_string())?;
        fs::File::open(&marker)?.sync_all()?;
        fs::File::open(directory)?.sync_all()?;

        let progress = Arc::new(FollowProgress::default());
        let follower = Follower::new(source.clone(), target, Arc::clone(&progress));
        std::thread::spawn(move || follower.run());

        self.following = Some(Following {
            source,
            progress,
            ranges,
            reported: Vec::new(),
        });
        self.last = None;
        Ok(())
    }

    /// Logs the state of the connection to Redis, and new reasons for which data was not imported. Makes the
    /// replication fail if the server's ranges, `held`, have changed. Returns true if the replication has just ended.
    ///
    /// The first call also warns if a restart has interrupted a replication.
    pub(crate) fn tick(&mut self, held: Vec<u16>, directory: &Path, logger: &mut Logger) -> bool {
        if !std::mem::replace(&mut self.has_started, true)
            && self.following.is_none()
            && let Some(warning) = interruption(directory)
        {
            logger.log(Level::Warning, warning);
        }

        let Some(Following {
            source,
            progress,
            ranges,
            reported,
        }) = &mut self.following
        else {
            return false;
        };
        let source = source.to_string();

        if *ranges != held {
            *ranges = held;
            progress.fail(FollowError::RangeMoved);
        }

        let stage = progress.stage();
        let (error, summary) = progress.error_and_summary();
        if let Some(error) = error {
            logger.log_link_state(&source, &error);
        } else if stage == SyncStage::Streaming {
            logger.log_link_state(&source, IN_SYNC);
        }

        for (reason, left_out) in &summary.left_out {
            if !reported.contains(reason) {
                reported.push(reason.clone());
                logger.log(
                    Level::Warning,
                    format!("left out from {source}: {}", left_out.describe(reason)),
                );
            }
        }

        let has_ended = stage == SyncStage::Ended && progress.is_stopped();
        if has_ended {
            logger.forget_link_state(&source);
            remove_marker(directory, logger);
            self.last = self.following.take();
        }
        has_ended
    }

    /// Records that a client replays commands. Returns false if that was already recorded.
    pub(crate) fn add_replayer(&mut self, id: u64) -> bool {
        let is_new = !self.replayers.contains(&id);
        if is_new {
            self.replayers.push(id);
        }
        is_new
    }

    /// Forgets the clients that no longer replay. Returns true if some still do.
    pub(crate) fn retain_replayers(&mut self, replays: &dyn Fn(u64) -> bool) -> bool {
        self.replayers.retain(|id| replays(*id));
        !self.replayers.is_empty()
    }

    /// Counts keys that another site may have evicted.
    pub(crate) const fn count_removed(&mut self, keys: u64) {
        self.removed += keys;
    }

    /// Writes the lines of `INFO` about evictions at other sites, and about the Redis that was followed last.
    pub(crate) fn write_info(&self, evicting_peers: u64, info: &mut InfoText) {
        info.evicting_peers(evicting_peers);
        info.evicting_peers_removed_keys(self.removed);

        if let Some(last) = &self.last {
            info.last_master(last.source.to_string());
            info.last_master_result(last.progress.final_status());
        }
    }
}

/// Returns the reply to `REPLICAOF NO ONE` while no Redis is followed. It has a warning if a restart has interrupted a
/// replication. Removes the marker file, so the warning is given once.
pub(crate) fn take_interruption(directory: &Path, logger: &Logger) -> String {
    let warning = interruption(directory);
    remove_marker(directory, logger);
    warning.map_or_else(
        || "OK".to_owned(),
        |warning| format!("{}{warning}", super::OK_WITH_WARNING),
    )
}

/// Returns a warning if a previous run has left its marker file.
fn interruption(directory: &Path) -> Option<String> {
    let source = fs::read(directory.join(MARKER)).ok()?;
    Some(format!(
        "a restart has ended the replication from {}: its later changes are missing",
        source.escape_ascii()
    ))
}

fn remove_marker(directory: &Path, logger: &Logger) {
    if let Err(error) = fs::remove_file(directory.join(MARKER))
        && error.kind() != ErrorKind::NotFound
    {
        logger.log(
            Level::Warning,
            format!("cannot remove the file `{MARKER}`: {error}"),
        );
    }
}
