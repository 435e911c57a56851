//! The classification of the errors of a [`RemoteConnection`](super::remote::RemoteConnection).
//!
//! One error code such as `LOADING` can have several causes, so some are recognized by a phrase. The other end may run
//! another release, so the phrases must not change.

use std::io;

use quipu_site::ForgetError;
use quipu_site::forwarding::ForwardError;

/// Part of the error of `QUIPU.HOME` for a name that no member has.
const UNKNOWN_SITE: &str = "no site with this name";

/// The message of the error for a TLS alert on a plain connection.
pub(super) const TLS_REQUIRED: &str = "the port accepts only TLS";

/// The cause of a failed request, as far as a client can act on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RemoteErrorKind {
    /// The server requires a password.
    PasswordRequired,
    /// The port accepts only TLS.
    TlsRequired,
    /// The port does not accept TLS.
    TlsUnsupported,
    /// The server requires a client certificate.
    CertificateRequired,
    /// No trusted CA has signed the server's certificate.
    UnknownIssuer,
    /// The server cannot write its log, and rejects writes.
    CannotWrite,
    /// A `TIMEOUT` reply, usually because the home has not answered in time. The command may have run.
    HomeTimedOut,
    /// The server has no link to the fixed home. The command has not run.
    HomeUnreachable,
    /// The server reaches no leader of the elected home. The command has not run.
    NoLeader,
    /// The cluster has no site with the given name.
    UnknownSite,
    /// The site cannot be removed, because it still has a link.
    SiteLinked,
    /// Any other error.
    Other,
}

impl RemoteErrorKind {
    /// Classifies an error of the connection, or an error reply.
    pub fn of(error: &io::Error) -> Self {
        let text = error.to_string();
        let code = text.split(' ').next().unwrap_or_default();
        match code {
            "NOAUTH" => Self::PasswordRequired,
            "MISCONF" => Self::CannotWrite,
            "TIMEOUT" => Self::HomeTimedOut,
            "LOADING" if text.contains(ForwardError::UNREACHABLE_PHRASE) => Self::HomeUnreachable,
            _ if text.contains(ForwardError::NO_LEADER_PHRASE) => Self::NoLeader,
            _ if text.contains(UNKNOWN_SITE) => Self::UnknownSite,
            _ if text.contains(ForgetError::LINKED_PHRASE) => Self::SiteLinked,
            _ if text.contains(TLS_REQUIRED) => Self::TlsRequired,
            // These are the names of rustls's errors and alerts.
            _ if text.contains("CertificateRequired") => Self::CertificateRequired,
            _ if text.contains("UnknownIssuer") => Self::UnknownIssuer,
            _ if text.contains("InvalidContentType") => Self::TlsUnsupported,
            _ => Self::Other,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_replies_of_servers_are_classified() {
        for (reply, kind) in [
            (
                "NOAUTH Authentication required.",
                RemoteErrorKind::PasswordRequired,
            ),
            (
                "ERR the site to forget is linked: stop it first",
                RemoteErrorKind::SiteLinked,
            ),
            (
                "ERR the cluster has no site with this name",
                RemoteErrorKind::UnknownSite,
            ),
            (
                "LOADING the elected home has no leader",
                RemoteErrorKind::NoLeader,
            ),
            (
                "LOADING paris decides about this key and cannot be reached",
                RemoteErrorKind::HomeUnreachable,
            ),
            (
                "MISCONF the shared log cannot be reached",
                RemoteErrorKind::CannotWrite,
            ),
            ("ERR syntax error", RemoteErrorKind::Other),
        ] {
            assert_eq!(
                RemoteErrorKind::of(&io::Error::other(reply)),
                kind,
                "{reply}"
            );
        }
    }
}
