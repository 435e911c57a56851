//! The fields of `INFO` that have named parts, such as `name=paris,link=up`.

use super::values::{Connectivity, InfoValue, NamedTexts, RouteState};

/// Declares a struct whose members are the parts of a field. Those after `optional` can be missing.
macro_rules! record {
    (
        $(#[$doc:meta])*
        $record:ident { $($(#[$part_doc:meta])* $part:ident: $part_type:ty,)* }
        $(optional { $($(#[$optional_doc:meta])* $optional:ident: $optional_type:ty,)* })?
    ) => {
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub struct $record {
            $($(#[$part_doc])* pub $part: $part_type,)*
            $($($(#[$optional_doc])* pub $optional: Option<$optional_type>,)*)?
        }

        impl InfoValue for $record {
            fn into_text(self) -> String {
                let parts = [
                    $(Some(format_part(stringify!($part), self.$part)),)*
                    $($(self.$optional.map(|value| format_part(stringify!($optional), value)),)*)?
                ];
                Vec::from_iter(parts.into_iter().flatten()).join(",")
            }

            fn from_text(text: &str) -> Option<Self> {
                let parts = NamedTexts::new(text.split(','), '=');
                Some(Self {
                    $($part: parts.required(stringify!($part)).ok()?,)*
                    $($($optional: parts.optional(stringify!($optional)).ok()?,)*)?
                })
            }
        }
    };
}

/// Formats one part. It drops the characters at which clients split the field.
fn format_part(name: &str, value: impl InfoValue) -> String {
    format!("{name}={}", value.into_text().replace([',', '='], ""))
}

record! {
    /// A site's view of another member.
    PeerInfo {
        /// The member's name.
        name: String,
        /// The link to it.
        link: Connectivity,
        /// The bytes of the WAL that it has not acknowledged.
        lag_bytes: u64,
        /// The time since its latest message, or -1 if it has sent none since the start.
        last_heard_ms: i64,
    }
    optional {
        /// The newest format that it reads, or 0 if that is unknown.
        reads_format: u8,
        /// True if the link is encrypted.
        tls: bool,
    }
}

record! {
    /// A site's view of a witness.
    WitnessInfo {
        /// The witness's name.
        name: String,
        /// The link to it.
        link: Connectivity,
    }
}

record! {
    /// The home of some keys.
    HomeInfo {
        /// The site that is the home.
        site: String,
        /// `up`, or a word for its problem.
        status: String,
    }
}

record! {
    /// A site's view of an elected home.
    ElectionInfo {
        /// The leader, or an empty text.
        leader: String,
        /// The leader's term.
        term: u64,
        /// The voters, including the witnesses.
        voters: Vec<String>,
        /// The witnesses.
        witnesses: Vec<String>,
    }
    optional {
        /// The number of reachable voters beyond a majority, which is negative without a majority.
        spare_voters: isize,
    }
}

record! {
    /// A key that blocking commands have used. Names are percent-encoded.
    QueueInfo {
        /// The key's home.
        home: String,
        /// Its database.
        db: usize,
        /// Its name.
        key: String,
        /// The number of its elements.
        length: usize,
        /// The number of this server's clients that wait for one.
        waiting_clients: usize,
    }
}

record! {
    /// The latest report of a site that it has finished evicting.
    EvictionReport {
        /// The site's name.
        name: String,
        /// The time of the report, in milliseconds.
        finished_at: u64,
    }
}

record! {
    /// The link to the shared log.
    SharedLogInfo {
        /// It is up if all shards reach the log, and have missed none of its messages.
        link: Connectivity,
        /// The bytes of the WAL that the log lacks.
        lag_bytes: u64,
    }
}

record! {
    /// The result of probing the route to another server, or to NATS.
    RouteInfo {
        /// The server's name, or its address if it has none.
        to: String,
        /// The address that was probed.
        address: String,
        /// The result.
        status: RouteState,
        /// The error, or an empty text.
        problem: String,
    }
}

/// A difference between the settings and the truth. It takes three fields, because its sentences contain commas.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DriftInfo {
    /// The name of the check that has found it.
    pub check: String,
    /// A clause that states the difference.
    pub problem: String,
    /// Sentences with the consequence and the cure.
    pub cure: String,
}
