//! The flags for the log that all sites share.

use std::path::PathBuf;
use std::str::FromStr;

use clap::Args;
use quipu_server::SharedLog;

use super::help::REPLICATION;
use super::values::YesNo;
use super::{Given, first, value};
use crate::exit::Exit;

#[derive(Args, Clone, Debug)]
pub(super) struct LogFlags {
    /// Replicate through a shared log in NATS JetStream instead of --peer; for many sites, or sites that cannot reach
    /// each other
    #[arg(
        long,
        visible_alias = "shared-log",
        value_name = "nats://HOST:PORT",
        env = "QUIPU_LOG",
        hide_env_values = true,
        help_heading = REPLICATION
    )]
    log: Option<Given<LogAddress>>,
    /// NATS credentials file for the shared log
    #[arg(
        long,
        visible_alias = "shared-log-credentials",
        value_name = "FILE",
        env = "QUIPU_LOG_CREDENTIALS",
        help_heading = REPLICATION
    )]
    log_credentials: Option<Given<PathBuf>>,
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
    read_only: Option<Given<YesNo>>,
}

/// The address of a log.
#[derive(Clone, Debug)]
struct LogAddress(String);

impl FromStr for LogAddress {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_valid = |server: &str| {
            let rest = server.trim().strip_prefix("nats://").or_else(|| server.trim().strip_prefix("tls://"));
            let (host, name) =
                rest.map(|rest| rest.split_once('/').unwrap_or((rest, ""))).unwrap_or_default();
            !host.is_empty()
                && name.chars().all(|one| one.is_ascii_alphanumeric() || matches!(one, '-' | '_'))
        };
        if text.split(',').all(is_valid) {
            Ok(Self(text.to_owned()))
        } else {
            Err(
                "the address of a shared log is nats://HOST:PORT or nats://HOST:PORT/NAME (for log messages, see --logfile)",
            )
        }
    }
}

impl LogFlags {
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            log: first(self.log, other.log),
            log_credentials: first(self.log_credentials, other.log_credentials),
            read_only: first(self.read_only, other.read_only),
        }
    }

    /// Refuses settings that have no effect without a log.
    pub(super) fn check(&self) -> Result<(), Exit> {
        let Self { log, log_credentials, read_only } = self.clone();
        let only_reads = value(read_only) == Some(YesNo(true));
        let flag = match (value(log), value(log_credentials)) {
            (None, _) if only_reads => "--read-only",
            (None, Some(_)) => "--log-credentials",
            _ => return Ok(()),
        };
        Err(Exit::usage(format!("{flag} requires a shared log: set --shared-log nats://HOST:PORT")))
    }

    pub(super) fn settings(self) -> Option<SharedLog> {
        let address = value(self.log)?.0;
        let only_reads = value(self.read_only) == Some(YesNo(true));
        Some(SharedLog { address, credentials: value(self.log_credentials), only_reads })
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
            ("--shared-log nats://h --shared-log-credentials f --read-only", true),
            ("--log-credentials f", false),
            ("--read-only", false),
            ("--read-only=no", true),
        ] {
            let parsed = Flags::parse_from(["quipu"].into_iter().chain(flags.split_whitespace()));
            assert_eq!(parsed.log.check().is_ok(), is_valid, "{flags}");
        }
    }
}
