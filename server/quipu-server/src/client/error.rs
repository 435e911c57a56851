//! The reasons why a client's command fails before it runs. Each is displayed as the error reply.

use quipu_site::forwarding::ForwardError;
use quipu_store::ErrorReply;

use super::in_memory::NO_REPLY_OVER_HTTP;
use crate::cluster::route::RouteError;
use crate::registry::client::RateExceeded;
use crate::server::users::PermissionError;
use crate::shard::Unavailable;
use crate::shard::script::Busy;

/// The reason why a command is not admitted. The texts are those of Redis, where it has the same check.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Rejection {
    #[error(transparent)]
    Busy(Busy),
    #[error(transparent)]
    Rate(#[from] RateExceeded),
    /// The subcommand is unknown, or the number of arguments is wrong.
    #[error(transparent)]
    InvalidCall(ErrorReply),
    #[error("{NO_REPLY_OVER_HTTP}")]
    NoReplyOverHttp,
    #[error("NOAUTH Authentication required.")]
    NotAuthenticated,
    /// A RESP2 client with subscriptions has called the command with this name.
    #[error(
        "ERR Can't execute '{0}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
    )]
    Subscribed(&'static str),
    #[error("ERR Command not allowed inside a transaction")]
    InTransaction,
    #[error("ERR this key is reserved for the server")]
    ReservedKey,
    #[error(transparent)]
    Route(#[from] RouteError),
    #[error(transparent)]
    Unavailable(#[from] Unavailable),
    #[error(transparent)]
    Permission(#[from] PermissionError),
    /// The home that must confirm a subscription cannot be reached.
    #[error(transparent)]
    NoHome(#[from] ForwardError),
}

impl Rejection {
    /// Returns true if the same call can succeed at this server later, although the client changes nothing.
    pub(super) const fn is_temporary(&self) -> bool {
        match self {
            Self::Busy(_) | Self::Rate(_) | Self::NoHome(_) => true,
            Self::Route(error) => matches!(error, RouteError::NotServed),
            Self::Unavailable(error) => {
                !matches!(error, Unavailable::Witness | Unavailable::ReadOnly)
            }
            Self::InvalidCall(_)
            | Self::NoReplyOverHttp
            | Self::NotAuthenticated
            | Self::Subscribed(_)
            | Self::InTransaction
            | Self::ReservedKey
            | Self::Permission(_) => false,
        }
    }
}

/// The reason why a command cannot be queued, or a transaction cannot run.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(super) enum TransactionError {
    #[error("ERR {} must be the first command of its transaction", .0.to_ascii_uppercase())]
    BatchNotFirst(&'static str),
    #[error("ERR the commands of this transaction exceed 1 GB")]
    TooLarge,
    /// An earlier command could not be queued.
    #[error("EXECABORT Transaction discarded because of previous errors.")]
    Aborted,
}

impl From<TransactionError> for ErrorReply {
    fn from(error: TransactionError) -> Self {
        error.to_string().into()
    }
}

impl From<RouteError> for ErrorReply {
    fn from(error: RouteError) -> Self {
        error.to_string().into()
    }
}
