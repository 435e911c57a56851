//! The settings for a shard's disk space, and the messages about it. The host makes the decisions.

use quipu_site::{SpaceLevel, SpaceSettings};

use super::Shard;
use super::global::Global;
use crate::clock::monotonic;
use crate::logging::megabytes;

/// The minimum time between two warnings of low space, in milliseconds. The level changes with each snapshot.
const WARNING_INTERVAL: u64 = 3_600_000;

/// The messages about disk space that were logged.
#[derive(Default)]
pub(super) struct SpaceReports {
    is_full: bool,
    /// The monotonic time from which low space is reported again.
    next_warning: u64,
}

impl Shard {
    /// Returns true while commands that add data are refused for lack of disk space.
    pub(crate) fn is_disk_full(&self) -> bool {
        self.host.space_status().level == SpaceLevel::Full
    }

    /// Returns the reason why the disk takes no further data, if there is one.
    pub(crate) fn disk_problem(&self) -> Option<String> {
        let error = self
            .host
            .wal()
            .disk()
            .error()
            .map(|error| error.to_string());
        error.or_else(|| {
            self.is_disk_full()
                .then(|| "the disk is full except for its reserve".to_owned())
        })
    }

    pub(super) fn apply_space_settings(&mut self, global: &Global) {
        let config = &global.config;
        self.host.set_space_settings(SpaceSettings {
            reserve: config.disk_reserve,
            wal_limit: config.wal_retention,
            memory: Some(self.used_memory(global)),
            ranges: config.ranges.as_ref().map_or(0, |holding| holding.count),
        });
    }

    /// Logs that the disk is nearly full, is full, or has space again.
    pub(super) fn log_disk_space(&mut self) {
        let status = self.host.space_status();
        let is_full = self.is_disk_full();
        let was_full = std::mem::replace(&mut self.space_reports.is_full, is_full);

        if is_full && !was_full {
            let remedy = if self.host.site().lacks_shared_log_session() {
                "it keeps all writes that the shared log lacks, so make that available or free disk space"
            } else if !self.host.site().forgotten_early().is_empty() {
                "delete keys, free disk space, or expel the forgotten sites that `quipu doctor` names"
            } else {
                "delete keys, free disk space, or remove a lost site with `quipu forget`"
            };
            self.logger.warn(format!(
                "the disk is full: it has {} free, and the reserve is {}, so commands that add data are refused; \
                 {remedy}",
                megabytes(status.free),
                megabytes(status.reserve)
            ));
        } else if was_full && !is_full {
            self.logger
                .notice("the disk has space again, so all commands are accepted");
        } else if status.level == SpaceLevel::Low && monotonic() >= self.space_reports.next_warning
        {
            self.space_reports.next_warning = monotonic() + WARNING_INTERVAL;
            self.logger.warn(format!(
                "the disk has only {} free outside its reserve: add space before writes are refused",
                megabytes(status.spare())
            ));
        }
    }
}
