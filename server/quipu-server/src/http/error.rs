//! The errors of access tokens (JWTs), and of the rights and limits that come with them.
//!
//! Each is displayed as an error reply: the first word is its code.

use quipu_store::ErrorReply;

use super::token::Right;

/// The reason why a token is not accepted.
#[derive(Debug, thiserror::Error)]
pub(super) enum TokenError {
    #[error(
        "BADTOKEN the request has no token in the form of a JWT, and this server has no password"
    )]
    Missing,
    #[error("BADTOKEN the token is not a JWT: three parts in base64url without padding")]
    Malformed,
    #[error("BADTOKEN the token must have the algorithm HS256, and no extensions")]
    UnsupportedHeader,
    #[error("BADTOKEN this server was started without --token-secret")]
    NoSecret,
    #[error("BADTOKEN the token was not signed with this server's --token-secret")]
    WrongSignature,
    #[error("BADTOKEN the claim `{name}` must be {expected}")]
    InvalidClaim {
        name: &'static str,
        expected: &'static str,
    },
    #[error(
        "BADTOKEN the token is not valid yet (`nbf`): compare the clocks of its signer and this server"
    )]
    NotYetValid,
    #[error("EXPIRED the token expired {seconds} seconds ago")]
    Expired { seconds: u64 },
}

/// The reason why a request may not use a path, a command or a key.
#[derive(Debug, thiserror::Error)]
pub(super) enum AccessError {
    #[error("NOPERM the token does not allow this path")]
    PathDenied,
    #[error("NOPERM the token does not allow this command")]
    CommandDenied,
    #[error("NOPERM the token may not {right} the key {key:?}")]
    KeyDenied { right: Right, key: String },
    #[error("NOPERM the token may not write any key")]
    ReadOnlyToken,
    /// The user's ACL denies a subscription, with this error reply.
    #[error("{0}")]
    SubscriptionDenied(ErrorReply),
    #[error("ERR a source cannot send this command")]
    NotForSources,
    #[error("TOOLARGE the key would take about {size} bytes, and the limit is {limit}")]
    KeyTooLarge { size: usize, limit: usize },
    /// The size of the key is unknown, because of this error reply.
    #[error("{0}")]
    Unmeasured(String),

    #[error("RATELIMIT the key gets more than {limit} writes per second (http-key-rate)")]
    KeyRate { limit: u64 },
    #[error("RATELIMIT the client sends more than {limit} requests per second (http-client-rate)")]
    ClientRate { limit: u64 },
    #[error("RATELIMIT the client has {limit} event streams (http-client-streams)")]
    TooManyStreams { limit: u64 },
    /// The key's server cannot answer now, and has sent this error reply.
    #[error("{0}")]
    Unavailable(String),
}

impl AccessError {
    /// Returns true if the same request may succeed later.
    pub(super) const fn is_retryable(&self) -> bool {
        matches!(
            self,
            Self::KeyRate { .. }
                | Self::ClientRate { .. }
                | Self::TooManyStreams { .. }
                | Self::Unavailable(_)
        )
    }
}
