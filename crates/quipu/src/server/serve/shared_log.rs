//! The flags for replication through a shared log in NATS JetStream.

use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;
use quipu_server::{SharedLog, size};

use super::help::REPLICATION;
use super::values::YesNo;
use super::{InvalidValue, OrEmpty, first, value};
use crate::exit::Exit;
use crate::server::connection::RedactingParser;

#[derive(Args, Clone, Debug)]
pub(super) struct LogFlags {
    /// Replicate through a shared log in NATS JetStream instead of --peer; for many sites, or sites that cannot reach
    /// each other
    ///
    /// `USER:PASSWORD@` or `TOKEN@` can precede the host. With `tls://`, the server trusts --tls-ca-cert-file, and
    /// presents its certificate if NATS requests one.
    #[arg(
        long,
        visible_alias = "shared-log",
        value_name = "nats://HOST:PORT",
        env = "QUIPU_LOG",
        hide_env_values = true,
        value_parser = RedactingParser::<OrEmpty<LogAddress>>::new(),
        help_heading = REPLICATION
    )]
    log: Option<OrEmpty<LogAddress>>,
    /// NATS credentials for the shared log: a .creds file, or a file with an nkey seed
    #[arg(
        long,
        visible_alias = "shared-log-credentials",
        value_name = "FILE",
        env = "QUIPU_LOG_CREDENTIALS",
        help_heading = REPLICATION
    )]
    log_credentials: Option<OrEmpty<PathBuf>>,
    /// JetStream domain of the shared log, if it is not that of the NATS server, such as the hub's behind a leaf node
    #[arg(long, value_name = "NAME", env = "QUIPU_SHARED_LOG_DOMAIN", help_heading = REPLICATION)]
    shared_log_domain: Option<OrEmpty<String>>,
    /// Size limit of each stream that the server creates in NATS, such as 10gb [default: none, unless the account
    /// requires one]
    #[arg(long, value_name = "SIZE", env = "QUIPU_SHARED_LOG_MAX_BYTES", help_heading = REPLICATION)]
    shared_log_max_bytes: Option<OrEmpty<StreamSize>>,
    /// Run as a read-only replica that follows the shared log; it does not join the cluster, and any number can run
    #[arg(
        long,
        value_name = "yes|no",
        env = "QUIPU_READ_ONLY",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "yes",
        help_heading = REPLICATION
    )]
    read_only: Option<OrEmpty<YesNo>>,
}

/// The size limit of a stream, in bytes.
#[derive(Clone, Copy, Debug)]
struct StreamSize(u64);

impl FromStr for StreamSize {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bytes = size(text).filter(|bytes| *bytes >= 128 << 20);
        bytes.map(Self).ok_or(InvalidValue::StreamSize)
    }
}

/// The URLs of one or more NATS servers, separated by commas.
#[derive(Clone, Debug)]
struct LogAddress(String);

impl FromStr for LogAddress {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_valid = |server: &str| {
            let rest = server
                .trim()
                .strip_prefix("nats://")
                .or_else(|| server.trim().strip_prefix("tls://"));
            let (host, name) = rest
                .map(|rest| rest.split_once('/').unwrap_or((rest, "")))
                .unwrap_or_default();
            !host.is_empty()
                && name
                    .chars()
                    .all(|one| one.is_ascii_alphanumeric() || matches!(one, '-' | '_'))
        };

        if text.split(',').all(is_valid) {
            Ok(Self(text.to_owned()))
        } else {
            Err(InvalidValue::LogAddress)
        }
    }
}

impl LogFlags {
    /// Returns these settings, with the missing ones taken from `other`.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            log: first(self.log, other.log),
            log_credentials: first(self.log_credentials, other.log_credentials),
            shared_log_domain: first(self.shared_log_domain, other.shared_log_domain),
            shared_log_max_bytes: first(self.shared_log_max_bytes, other.shared_log_max_bytes),
            read_only: first(self.read_only, other.read_only),
        }
    }

    /// Refuses settings that have no effect without a log.
    pub(super) fn check(&self) -> Result<(), Exit> {
        let Self {
            log,
            log_credentials,
            shared_log_domain,
            shared_log_max_bytes,
            read_only,
        } = self.clone();
        let only_reads = value(read_only) == Some(YesNo(true));
        let flag = match (value(log), value(log_credentials)) {
            (None, _) if only_reads => "--read-only",
            (None, Some(_)) => "--log-credentials",
            (None, _) if value(shared_log_domain).is_some() => "--shared-log-domain",
            (None, _) if value(shared_log_max_bytes).is_some() => "--shared-log-max-bytes",
            _ => return Ok(()),
        };
        Err(Exit::usage(format!(
            "{flag} requires a shared log: set --shared-log nats://HOST:PORT"
        )))
    }

    /// Returns the settings of the shared log, or `None` if none is configured.
    pub(super) fn settings(self) -> Option<SharedLog> {
        let address = value(self.log)?.0;
        let only_reads = value(self.read_only) == Some(YesNo(true));
        Some(SharedLog {
            address,
            credentials: value(self.log_credentials),
            domain: value(self.shared_log_domain),
            max_bytes: value(self.shared_log_max_bytes).map(|size| size.0),
            only_reads,
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Flags {
        #[command(flatten)]
        log: LogFlags,
    }

    #[test]
    fn settings_without_effect_are_refused() {
        for (flags, is_valid) in [
            ("", true),
            ("--log nats://h --log-credentials f --read-only", true),
            (
                "--shared-log nats://h --shared-log-credentials f --read-only",
                true,
            ),
            ("--log-credentials f", false),
            ("--read-only", false),
            ("--read-only=no", true),
        ] {
            let parsed = Flags::parse_from(["quipu"].into_iter().chain(flags.split_whitespace()));
            assert_eq!(parsed.log.check().is_ok(), is_valid, "{flags}");
        }
    }
}
