//! [`ServerStatus`]: the fields of `INFO` that Quipu's own programs read.
//!
//! Each field is declared once, with its type. The declaration yields the member of the struct, its parser, and the
//! method of [`InfoText`] with which the server writes it. A misspelt name or a wrong type therefore does not compile, and a
//! field that the server never writes is dead code. Fields that only people and Redis's tools read are not listed here.
//!
//! `values.rs` has the text of simple values, and `records.rs` the lines of the form `name=paris,link=up`.

mod records;
#[cfg(test)]
mod tests;
mod values;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::{Display, Write as _};
use std::io;
use std::str::FromStr;

use quipu_site::{Role, SpaceLevel};
use quipu_store::Policy;

use crate::config::Fsync;
pub use records::{
    DriftInfo, ElectionInfo, EvictionReport, HomeInfo, PeerInfo, QueueInfo, RouteInfo,
    SharedLogInfo, WitnessInfo,
};
pub use values::{ClockStatus, Connectivity, RouteState};
use values::{InfoValue, NamedTexts};

/// Declares [`ServerStatus`], its parser, and a method of [`InfoText`] for each field.
macro_rules! server_status {
    (
        required { $($(#[$required_doc:meta])* $required:ident: $required_type:ty,)* }
        optional { $($(#[$optional_doc:meta])* $optional:ident: $optional_type:ty,)* }
        lists { $($(#[$list_doc:meta])* $list:ident: $separator:literal,)* }
        numbered { $($(#[$numbered_doc:meta])* $numbered:ident = $prefix:literal: $numbered_type:ty,)* }
    ) => {
        /// The state of a server, parsed from its reply to `INFO`. The members have the names of the fields.
        ///
        /// A member is `None` or empty if its condition does not hold, if the server's release lacks it, or if its section
        /// was not requested.
        #[derive(Clone, Debug, Default, PartialEq, Eq)]
        pub struct ServerStatus {
            $($(#[$required_doc])* pub $required: $required_type,)*
            $($(#[$optional_doc])* pub $optional: Option<$optional_type>,)*
            $($(#[$list_doc])* pub $list: Vec<String>,)*
            $($(#[$numbered_doc])* pub $numbered: Vec<$numbered_type>,)*
            /// The elected home of each range that has one, if the keys are sharded.
            pub range_elections: BTreeMap<u16, ElectionInfo>,
            /// The differences between the settings and the truth.
            pub drifts: Vec<DriftInfo>,
            /// The commands that clients have called.
            pub called_commands: BTreeSet<String>,
        }

        impl ServerStatus {
            fn from_fields(fields: &NamedTexts<'_>) -> Result<Self, StatusError> {
                Ok(Self {
                    $($required: fields.required(stringify!($required))?,)*
                    $($optional: fields.optional(stringify!($optional))?,)*
                    $($list: fields.list(stringify!($list), $separator),)*
                    $($numbered: fields.numbered::<usize, _>($prefix)?.into_values().collect(),)*
                    range_elections: fields.numbered(RANGE_ELECTION)?,
                    drifts: read_drifts(fields)?,
                    called_commands: fields.with_prefix("cmdstat_").map(|(name, _)| name.to_owned()).collect(),
                })
            }
        }

        impl InfoText {
            $(pub(crate) fn $required(&mut self, value: $required_type) {
                self.add(stringify!($required), value.into_text());
            })*

            $(pub(crate) fn $optional(&mut self, value: $optional_type) {
                self.add(stringify!($optional), value.into_text());
            })*

            $(pub(crate) fn $list(&mut self, items: impl IntoIterator<Item: Display>) {
                let items: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
                self.add(stringify!($list), items.join($separator));
            })*

            $(pub(crate) fn $numbered(&mut self, items: impl IntoIterator<Item = $numbered_type>) {
                for (index, item) in items.into_iter().enumerate() {
                    self.add(&format!("{}{index}", $prefix), item.into_text());
                }
            })*
        }
    };
}

server_status! {
    // Every server writes these fields, in the default sections.
    required {
        /// The server's release.
        quipu_version: String,
        /// The site's name.
        site: String,
        /// True if commands fail with `LOADING`.
        loading: bool,
        /// True if the keys are sharded.
        cluster_enabled: bool,
        /// The allocated memory, in bytes.
        used_memory: u64,
        /// The limit of that memory, or 0.
        maxmemory: u64,
        /// The keys that are evicted at that limit.
        maxmemory_policy: Policy,
    }

    optional {
        /// The ID of this start of the server.
        run_id: String,
        /// The server's clock, in microseconds since 1970.
        server_time_usec: u64,
        /// The site's role in elections.
        site_role: Role,
        /// True for a read replica.
        slave_read_only: bool,

        /// The memory of the keys, in bytes.
        used_memory_dataset: u64,
        /// The memory of the IDs of increments and transactions, in bytes.
        used_memory_ids: u64,
        /// The machine's memory in bytes, or 0 if it is unknown.
        total_system_memory: u64,
        /// The number of keys that this site has evicted.
        evicted_keys: u64,
        /// The number of linked sites that may evict keys.
        evicting_peers: u64,
        /// The number of keys that those sites have removed.
        evicting_peers_removed_keys: u64,

        /// The progress of a start or a join, such as `12.50`.
        loading_loaded_perc: String,
        /// The assessment of the disk's free space.
        disk_status: SpaceLevel,
        /// The size of the disk in bytes, or 0 if it is not measured.
        disk_size_bytes: u64,
        /// The free space outside the reserve.
        disk_free_bytes: u64,
        /// The space that is reserved for snapshots and deletions.
        disk_reserve_bytes: u64,
        /// The number of failed writes and syncs.
        disk_errors: u64,
        /// The most WAL that is retained for an absent site.
        log_retention_limit_bytes: u64,
        /// The reason why the WAL cannot be written.
        log_problem: String,

        /// The number of messages on strong channels that were treated as ordinary ones.
        pubsub_weakened: u64,
        /// The units of stocks that no site can sell.
        stock_lost_units: u64,
        /// The number of races that this site has found.
        total_races: u64,
        /// The number of changes that it has not examined for races.
        races_unchecked_changes: u64,

        /// True if keys merge only because the cluster is older than the default `strong`.
        mode_inherited: bool,
        /// True if the home is elected.
        home_elected: bool,
        /// True if the home is fixed, although there are enough sites to elect one, and `failover` is on.
        home_electable: bool,
        /// True if the home is fixed only until there are enough voters.
        home_awaits_voters: bool,
        /// The leader of the first elected home.
        home_leader: String,
        /// Its term.
        home_term: u64,
        /// Its number of reachable voters beyond a majority, which is negative without a majority.
        home_spare_voters: isize,
        /// Its number of new leaders in the last 15 minutes.
        home_recent_leader_changes: usize,

        /// The result of comparing the site's clock with those of the others.
        clock_status: ClockStatus,
        /// The time by which a wrong clock is ahead.
        clock_skew_ms: i64,
        /// The number of times that the clock was found wrong.
        clock_faults: u64,

        /// The link to the shared log, if there is one.
        shared_log: SharedLogInfo,
        /// The reason why that link is down.
        shared_log_problem: String,

        /// The number of keys that have arrived from the Redis that is followed.
        master_sync_keys: u64,
        /// The Redis that was followed last.
        last_master: String,
        /// The result of that migration.
        last_master_result: String,

        /// The number of ranges of the cluster.
        ranges_total: u16,
        /// The ranges of which this process has data.
        ranges_held: BTreeSet<u16>,
        /// The held ranges that it has received completely.
        ranges_caught_up: BTreeSet<u16>,
        /// The held ranges that a restore has made part of a new cluster.
        ranges_restored: BTreeSet<u16>,
        /// The time since the latest of these restores.
        restore_age_seconds: u64,
        /// The ranges that no known server serves.
        ranges_unserved: BTreeSet<u16>,
        /// The number of their slots.
        slots_unserved: usize,
        /// The address that this process announces.
        server_address: String,
        /// The ID that all processes of a machine share.
        machine_id: String,
        /// The memory that they share, in bytes, or 0 if it is unknown.
        machine_memory: u64,
        /// Their ranges, according to the layout.
        machine_ranges: BTreeSet<u16>,
        /// The reason why the layout cannot be read or written.
        assignment_problem: String,
        /// True if that reason is a missing permission.
        assignment_denied: bool,
        /// True if this process gives up its last range.
        draining: bool,
        /// The reason why it cannot release a range.
        release_problem: String,

        /// True if other machines can reach the server's port.
        public_address: bool,
        /// True if they can reach its HTTP listener.
        public_http: bool,
        /// The number of users that need no password.
        users_without_password: usize,
        /// True if the cluster has a secret.
        cluster_secret: bool,
        /// True if the server has a certificate.
        tls_certificate: bool,
        /// The policy for syncing the WAL.
        fsync: Fsync,
    }

    // A list is one field. Its declaration has the separator of the items.
    lists {
        /// The sites that keep IDs from expiring.
        ids_kept_for: ",",
        /// The sites for which the cluster keeps an older format.
        format_kept_for: ",",
        /// The members that have announced their stop.
        sites_stopped: ",",
        /// The sites that were forgotten during an upgrade, and may return.
        forgotten_before_format_9: ",",
        /// The addresses that must answer before a new cluster forms.
        bootstrap_awaits: ",",
        /// Two members that can generate the same stream ID.
        stream_id_collision: ",",
        /// The linked sites whose clock is wrong.
        clock_wrong_at: ",",
        /// The problems of all homes.
        home_problem: "; ",
        /// The voters of the first elected home, including the witnesses.
        home_voters: ",",
        /// Its witnesses.
        home_witnesses: ",",
        /// The risks that the settings of NATS have.
        shared_log_warnings: "; ",
        /// The addresses of the servers that have announced ranges.
        servers_known: ",",
        /// The addresses of those that still load their ranges.
        servers_joining: ",",
        /// The addresses of those that the slot map leaves out.
        servers_of_other_regions: ",",
        /// The machines to which the unserved ranges belong.
        machines_missing: ",",
    }

    // Each item is a field of its own, such as `peer0` and `peer1`.
    numbered {
        /// The other members.
        peers = "peer": PeerInfo,
        /// The witnesses.
        witnesses = "witness": WitnessInfo,
        /// The homes of all prefixes.
        homes = "home": HomeInfo,
        /// The keys that blocking commands have used.
        queues = "queue": QueueInfo,
        /// The linked sites that may evict keys, and report when they have finished.
        eviction_reports = "eviction_report": EvictionReport,
        /// The descriptions of the data that a running migration has left out.
        master_left_out = "master_left_out": String,
        /// The results of the probes. Only `INFO routes` has them.
        routes = "route": RouteInfo,
    }
}

/// The prefix of the fields that describe the elected home of a range. Its number follows.
const RANGE_ELECTION: &str = "home_range";

/// The reason why a reply to `INFO` is not the status of a running Quipu.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum StatusError {
    #[error("the server is starting, and has loaded {percent} % of its data")]
    Starting { percent: String },
    #[error("the server is not Quipu")]
    NotQuipu,
    #[error("its reply to INFO lacks `{0}`")]
    Missing(String),
    #[error("its reply to INFO has an invalid `{name}`: {text:?}")]
    Invalid { name: String, text: String },
}

impl From<StatusError> for io::Error {
    fn from(error: StatusError) -> Self {
        match error {
            StatusError::Starting { .. } => Self::other(error),
            _ => Self::new(io::ErrorKind::InvalidData, error),
        }
    }
}

impl FromStr for ServerStatus {
    type Err = StatusError;

    /// Parses a reply that has at least the default sections. Ignores unknown fields, which a later release may add.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let fields = NamedTexts::new(text.lines(), ':');
        if fields.get("quipu_version").is_some() {
            return Self::from_fields(&fields);
        }

        // While Quipu reads its data directory, it reports only the progress.
        match fields.get("loading_loaded_perc") {
            Some(percent) if fields.get("run_id").is_none() => Err(StatusError::Starting {
                percent: percent.to_owned(),
            }),
            _ => Err(StatusError::NotQuipu),
        }
    }
}

impl ServerStatus {
    /// Parses the reply of a Redis, which has Quipu's required fields except for the release and the site.
    pub(crate) fn of_redis(text: &str) -> Result<Self, StatusError> {
        let lines = ["quipu_version:", "site:"].into_iter().chain(text.lines());
        Self::from_fields(&NamedTexts::new(lines, ':'))
    }
}

fn read_drifts(fields: &NamedTexts<'_>) -> Result<Vec<DriftInfo>, StatusError> {
    let read = |(index, check): (usize, String)| {
        Ok(DriftInfo {
            check,
            problem: fields.required(&format!("drift{index}_problem"))?,
            cure: fields.required(&format!("drift{index}_cure"))?,
        })
    };
    fields.numbered("drift")?.into_iter().map(read).collect()
}

/// The text of a reply to `INFO`, while it is written.
#[derive(Default)]
pub(crate) struct InfoText(pub(crate) String);

impl InfoText {
    pub(crate) fn begin_section(&mut self, name: &str) {
        let gap = if self.0.is_empty() { "" } else { "\r\n" };
        self.0.extend([gap, "# ", name, "\r\n"]);
    }

    /// Adds a field that [`ServerStatus`] does not have. Line breaks become spaces, so a value cannot forge a field.
    pub(crate) fn add(&mut self, name: &str, value: impl Display) {
        let value = value.to_string().replace(['\r', '\n'], " ");
        // Writing to a string cannot fail.
        let _ = write!(self.0, "{name}:{value}\r\n");
    }

    pub(crate) fn add_flag(&mut self, name: &str, is_set: bool) {
        self.add(name, is_set.into_text());
    }

    /// Adds fields with the value 0, for features that only Redis has, such as forks. Monitoring tools fail without
    /// some of them.
    pub(crate) fn add_zeros(&mut self, names: &[&str]) {
        for name in names {
            self.add(name, 0_u64);
        }
    }

    pub(crate) fn range_election(&mut self, range: u16, election: ElectionInfo) {
        self.add(&format!("{RANGE_ELECTION}{range}"), election.into_text());
    }

    pub(crate) fn drifts(&mut self, drifts: impl IntoIterator<Item = DriftInfo>) {
        for (index, drift) in drifts.into_iter().enumerate() {
            self.add(&format!("drift{index}"), drift.check);
            self.add(&format!("drift{index}_problem"), drift.problem);
            self.add(&format!("drift{index}_cure"), drift.cure);
        }
    }
}
