//! The flags for an elected home.

use std::str::FromStr;

use clap::Args;
use quipu_server::{Failover, Role};

use super::help::FAILOVER;
use super::values::{InvalidValue, OrEmpty, YesNo, first, value};
use crate::exit::Exit;

#[derive(Args, Clone, Debug)]
pub(super) struct FailoverFlags {
    /// Elect the home (the leader for locks, pops and scripts), and replace it if it fails [default: no]
    ///
    /// It applies at the site that bootstraps a cluster, and takes effect once there are three sites, or two and a
    /// witness. For a cluster that exists, run `quipu home --auto`.
    #[arg(
        long,
        value_name = "yes|no",
        env = "QUIPU_FAILOVER",
        num_args = 0..=1,
        default_missing_value = "yes",
        help_heading = FAILOVER
    )]
    failover: Option<OrEmpty<YesNo>>,
    /// Silence of the leader after which the voters elect another one, in milliseconds [default: 1000]
    #[arg(long, value_name = "MS", env = "QUIPU_FAILOVER_AFTER", help_heading = FAILOVER)]
    failover_after: Option<OrEmpty<ElectionTimeout>>,
    /// Run as a witness: a third voter for two sites, which stores no keys and serves no clients [default: no]
    #[arg(
        long,
        value_name = "yes|no",
        env = "QUIPU_WITNESS",
        num_args = 0..=1,
        default_missing_value = "yes",
        help_heading = FAILOVER
    )]
    witness: Option<OrEmpty<YesNo>>,
    /// With no, this site never votes or leads [default: yes, except with --fsync log or --read-only]
    #[arg(long, value_name = "yes|no", env = "QUIPU_VOTE", help_heading = FAILOVER)]
    vote: Option<OrEmpty<YesNo>>,
}

/// The value of `--failover-after`, in milliseconds.
#[derive(Clone, Copy, Debug)]
struct ElectionTimeout(u64);

impl FromStr for ElectionTimeout {
    type Err = InvalidValue;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.parse() {
            Ok(millis @ 300..=60_000) => Ok(Self(millis)),
            _ => Err(InvalidValue::ElectionTimeout),
        }
    }
}

impl FailoverFlags {
    /// Returns these settings, with the missing ones taken from `other`.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            failover: first(self.failover, other.failover),
            failover_after: first(self.failover_after, other.failover_after),
            witness: first(self.witness, other.witness),
            vote: first(self.vote, other.vote),
        }
    }

    /// Refuses settings that contradict each other.
    pub(super) fn check(&self) -> Result<(), Exit> {
        if as_bool(self.witness.clone()) == Some(true) && as_bool(self.vote.clone()) == Some(false)
        {
            return Err(Exit::usage(
                "a witness does nothing but vote: omit --vote no or --witness",
            ));
        }
        Ok(())
    }

    pub(super) fn settings(self) -> Failover {
        let role = match (as_bool(self.witness), as_bool(self.vote)) {
            (Some(true), _) => Some(Role::Witness),
            (_, vote) => vote.map(|votes| if votes { Role::Voter } else { Role::NonVoter }),
        };
        let after =
            value(self.failover_after).map_or(Failover::default().after, |timeout| timeout.0);
        Failover {
            elects: as_bool(self.failover) == Some(true),
            role,
            after,
        }
    }
}

fn as_bool(given: Option<OrEmpty<YesNo>>) -> Option<bool> {
    value(given).map(|switch| switch.0)
}
