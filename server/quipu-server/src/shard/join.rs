//! The progress of a snapshot that arrives from another site or from the shared log, for the log and `INFO`.

use quipu_crdt::{NodeName, ReplicaId};
use quipu_site::{EngineReply, Input};

use super::Shard;
use crate::logging::megabytes;
use crate::storage::loading::{LoadStatus, REPORT_INTERVAL};

/// A snapshot that is being received, or whose site still catches up and saves it.
pub(super) struct Join {
    status: LoadStatus,
    /// The sender, until the whole snapshot has arrived.
    source: Option<String>,
    /// The elapsed time and the loaded bytes at the latest message.
    reported: (u64, u64),
    /// The site's incarnation at the beginning. It stays if the site drops the snapshot.
    incarnation: ReplicaId,
}

impl Shard {
    pub(crate) fn join_status(&self) -> Option<LoadStatus> {
        self.join.as_ref().map(|join| join.status)
    }

    /// Counts an input that the site has handled, if it is part of a snapshot.
    #[inline]
    pub(super) fn record_join_input(&mut self, input: Input<'_>) {
        match input {
            Input::Received(name, _) => self.record_transfer(name),
            Input::SharedLog(EngineReply::Part(Some(part))) if self.awaits_snapshot() => {
                self.record_join_bytes("the shared log", part.len());
            }
            Input::Unlinked(name) => self.abort_join(name),
            _ => {}
        }
    }

    /// Follows the transfer from a peer, which may have begun, resumed or ended with its latest message.
    fn record_transfer(&mut self, name: NodeName) {
        let received = self.host.site().snapshot_bytes_from(name);
        let join = self
            .join
            .as_mut()
            .filter(|join| join.source.as_deref() == Some(name.as_str()));
        match (received, join) {
            (Some(bytes), join) => {
                if let Some(join) = join {
                    join.status.loaded = 0;
                } else if self.join.as_ref().is_some_and(|join| join.source.is_some()) {
                    // The progress shows only one snapshot at a time.
                    return;
                } else {
                    self.join = None;
                }
                self.record_join_bytes(name.as_str(), bytes);
            }
            (None, Some(join)) => join.source = None,
            (None, None) => {}
        }
    }

    /// Reports a failed transfer, if the snapshot was arriving from this site.
    fn abort_join(&mut self, site: NodeName) {
        if let Some(join) = self
            .join
            .take_if(|join| join.source.as_deref() == Some(site.as_str()))
        {
            let received = megabytes(join.status.loaded);
            let outlook = match self.host.site().snapshot_bytes_from(site) {
                Some(_) => ", and resumes if the link returns",
                None => "",
            };
            self.logger.warn(format!(
                "the transfer of the snapshot from {site} has failed after {received}{outlook}"
            ));
        }
    }

    fn record_join_bytes(&mut self, source: &str, bytes: usize) {
        let join = self.join.get_or_insert_with(|| {
            self.logger
                .notice(format!("loading a snapshot from {source}"));
            Join {
                status: LoadStatus::begin(0),
                source: Some(source.to_owned()),
                reported: (0, 0),
                incarnation: self.host.site().id(),
            }
        });
        join.status.loaded += bytes as u64;
        if let Some(size @ 1..) = self.host.site().incoming_snapshot_size() {
            join.status.total = size.max(join.status.loaded);
        }
    }

    /// Logs the progress of a snapshot, or its end.
    pub(super) fn log_join(&mut self) {
        let Some(join) = &mut self.join else {
            return;
        };
        let site = self.host.site();
        let (elapsed, loaded) = (join.status.elapsed(), join.status.loaded);

        if !site.is_loading() && !site.is_receiving_snapshot() {
            let is_replaced = join.incarnation != site.id();
            if is_replaced && site.has_reloaded() {
                self.logger
                    .warn("the snapshot has stalled, so this site serves its previous data again");
            } else if is_replaced {
                let keys = site.keyspace_stats().keys;
                let seconds = elapsed as f64 / 1000.0;
                self.logger.notice(format!(
                    "loaded the snapshot in {seconds:.1} s (keys: {keys})"
                ));
            }
            self.join = None;
        } else if elapsed >= join.reported.0 + REPORT_INTERVAL && loaded > join.reported.1 {
            join.reported = (elapsed, loaded);
            let share = match join.status.total {
                0 => String::new(),
                _ => format!(" (about {:.0} %)", join.status.percentage()),
            };
            self.logger.notice(format!(
                "received {} of the snapshot{share}",
                megabytes(loaded)
            ));
        }
    }
}
