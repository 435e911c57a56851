//! The failures of an operation on running servers.

use std::io;
use std::time::Duration;

use quipu_server::info::StatusError;
use quipu_server::migration::ImportError;
use quipu_server::{RemoteErrorKind, explain_certificate_error};

use crate::units::format_size;

/// The reason why an operation on running servers has failed.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum AdminError {
    #[error("{}", describe_call(address, source))]
    Call { address: String, source: io::Error },
    #[error("no answer from {address} within {} seconds", timeout.as_secs())]
    NoAnswer { address: String, timeout: Duration },

    #[error("no server of the ranges {0} answers: start one; see `quipu doctor`")]
    RangesUnserved(String),
    #[error("there is no site `{0}`; see `quipu members`")]
    UnknownSite(String),
    #[error("there is no site `{site}`; did you mean {flag}?")]
    FlagAsSite { site: String, flag: String },
    #[error("{0} is linked and still running: stop it first")]
    StillLinked(String),
    #[error(
        "this server reaches only {reached} of {total} servers, so the others may be running behind a partition: run \
         the command on the majority side, or add --force if {site} is lost"
    )]
    Minority {
        site: String,
        reached: usize,
        total: usize,
    },

    #[error("{0} is a witness, which has no data and cannot lead")]
    WitnessAsHome(String),
    #[error(
        "the home does not answer {0}: if it is lost, add --force; its latest decisions may then be made twice"
    )]
    SilentHome(String),
    #[error(
        "the elected home has no leader: restart the voters that `quipu members` names, or if a majority is \
         lost for good, name a site and add --force; the latest decisions may then be made twice"
    )]
    NoLeader,
    #[error("{failure} ({state}): `quipu doctor` checks the voters")]
    ElectionTimedOut { failure: String, state: String },
    #[error(
        "no prefixes are known for `{0}`: `quipu home --for list` shows the packages, and `quipu doctor` finds the prefixes of others"
    )]
    UnknownPackage(String),

    #[error("--server and --to are the same server")]
    SameServer,
    #[error("{address} does not hold range {range}, only {held}")]
    RangeNotHeld {
        address: String,
        range: u16,
        held: String,
    },
    #[error("{0} does not report the state of its ranges")]
    NoRangeState(String),
    #[error(
        "no other machine in this region can take the ranges: start one, or name one with --to"
    )]
    NoTarget,
    #[error("{0} is still loading its ranges: wait for it, or name other machines with --to")]
    StillJoining(String),
    #[error(
        "the process with the ranges {0} of this machine does not answer: see the server's log"
    )]
    ProcessMissing(String),
    #[error(
        "{0} is still a member: start it if it has stopped and repeat this command, or run `quipu forget` if it was drained"
    )]
    StillMember(String),
    #[error(
        "{address} cannot take range {range}: see its log, and run only one move or drain at a time"
    )]
    RangeRefused { address: String, range: u16 },
    #[error("{address} has not released range {range}, so both servers hold it: {reason}")]
    RangeNotReleased {
        address: String,
        range: u16,
        reason: String,
    },
    #[error(
        "{address} cannot take range {range} from a process of the same machine: restart with another --cores instead"
    )]
    SameMachine { address: String, range: u16 },
    #[error("{}", describe_refusal(.0))]
    MoveRefused(Vec<Shortfall>),
    #[error("the drain is incomplete, and continues if you repeat it: {0}")]
    DrainInterrupted(Box<Self>),
    #[error("{0} has received other ranges meanwhile, and still runs: repeat the drain")]
    NotDrained(String),

    #[error("keys keep the databases that they have in the file: remove the number from --server")]
    DatabaseInUrl,
    #[error("the cluster serves {served} of {total} slots: start all its servers first")]
    MissingSlots { served: usize, total: usize },
    #[error(transparent)]
    ImportRefused(ImportError),
}

impl AdminError {
    /// Returns true if the operator can fix the cause, and false if the cluster has failed to do its part.
    pub const fn is_usage(&self) -> bool {
        !matches!(
            self,
            Self::ElectionTimedOut { .. }
                | Self::RangeNotReleased { .. }
                | Self::DrainInterrupted(_)
                | Self::NotDrained(_)
                | Self::StillMember(_)
                | Self::ProcessMissing(_)
                | Self::MissingSlots { .. }
        )
    }
}

/// Something that a move or a drain would need, and that the cluster lacks. Sizes are in bytes.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum Shortfall {
    #[error(
        "{address} needs {} of memory for the ranges {ranges}, and has {} to spare: raise {limit}, or choose another target",
        format_size(*needed), format_size(*free)
    )]
    Memory {
        address: String,
        ranges: String,
        needed: u64,
        free: u64,
        limit: &'static str,
    },
    #[error(
        "{address} needs {} of disk space for the ranges {ranges}, and has {} to spare: add space, or choose another target",
        format_size(*needed), format_size(*free)
    )]
    Disk {
        address: String,
        ranges: String,
        needed: u64,
        free: u64,
    },
    #[error("{address} cannot leave range {range}: {reason}")]
    Departure {
        address: String,
        range: u16,
        reason: String,
    },
    #[error("{address} would not serve the ranges, because {reason}: choose another target")]
    Uncovered {
        address: String,
        reason: &'static str,
    },
    #[error("{address} cannot use NATS: {problem}")]
    Nats { address: String, problem: String },
    #[error("{0} has no shared log: the ranges can only move between servers with --shared-log")]
    NoSharedLog(String),
    #[error("{address} is still loading the ranges {ranges}")]
    Loading { address: String, ranges: String },
}

fn describe_refusal(shortfalls: &[Shortfall]) -> String {
    let lines: Vec<_> = shortfalls.iter().map(ToString::to_string).collect();
    format!(
        "the move is refused, and has changed nothing:\n  {}",
        lines.join("\n  ")
    )
}

/// Describes an error of the connection to a server, or one that the server has replied with.
fn describe_call(server: &str, error: &io::Error) -> String {
    if let Some(hint) = hint(RemoteErrorKind::of(error)) {
        return format!("{server} {hint}");
    }

    let cause = error.get_ref().and_then(|cause| cause.downcast_ref());
    if cause == Some(&StatusError::NotQuipu) {
        return format!("{server} is not a Quipu server: check --server");
    }

    match (error.kind(), explain_certificate_error(error)) {
        (io::ErrorKind::Other, _) => format!("{server} refuses: {error}"),
        (io::ErrorKind::InvalidInput, _) => format!("cannot connect to {server}: {error}"),
        (_, Some(cause)) => format!("no TLS with {server}: {cause}"),
        _ => format!("no answer from {server}: {error}"),
    }
}

/// Returns the cause and the fix of an error that another login or certificate can resolve.
const fn hint(kind: RemoteErrorKind) -> Option<&'static str> {
    Some(match kind {
        RemoteErrorKind::PasswordRequired => "requires a password: set --requirepass",
        RemoteErrorKind::TlsRequired => {
            "accepts only TLS: set --cacert, or use a rediss:// address"
        }
        RemoteErrorKind::CertificateRequired => "requires a certificate: set --cert and --key",
        RemoteErrorKind::UnknownIssuer => {
            "has a certificate that is not signed by a CA in --cacert, or without it, by one of the system's"
        }
        RemoteErrorKind::TlsUnsupported => {
            "does not use TLS: omit --cacert, and use no rediss:// address"
        }
        _ => return None,
    })
}
