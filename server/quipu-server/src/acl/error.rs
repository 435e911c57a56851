//! The errors of reading and changing users.

use std::io;
use std::path::PathBuf;

use quipu_store::ErrorReply;

use super::lockout::Lockout;

/// An error that leaves the users as they were.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UserError {
    /// The ACL file cannot be read.
    #[error("Error loading ACLs, opening file '{0}': {1}")]
    Unreadable(PathBuf, io::Error),
    /// Some lines of an ACL file or of the configuration are invalid.
    #[error("{}", .0.iter().map(ToString::to_string).collect::<String>())]
    Invalid(Vec<LineError>),
    /// The source with this name would lock the operators out of all sites.
    #[error(
        "{0} would leave all sites with {1}: restore the file, or add a line such as `user admin on >PASSWORD ~* &* +@all`. "
    )]
    Lockout(String, Lockout),
    /// Another server holds the range by now.
    #[error("the range has moved to another server")]
    RangeMoved,
    /// The site refuses all writes, with this error reply.
    #[error("{0}")]
    WritesRefused(ErrorReply),
}

/// The error reply, with its code.
impl From<UserError> for ErrorReply {
    fn from(error: UserError) -> Self {
        match error {
            UserError::WritesRefused(reply) => reply,
            UserError::RangeMoved => format!("CLUSTERDOWN {error}").into(),
            _ => format!("ERR {error}").into(),
        }
    }
}

/// An invalid line of an ACL file. Each text ends with a space, because Redis concatenates them.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LineError {
    #[error("{file}:{line} should start with user keyword followed by the username. ")]
    NoUser { file: String, line: usize },
    #[error("{file}:{line}: only comments can have another encoding: save the file as UTF-8. ")]
    Encoding { file: String, line: usize },
    #[error(
        "{file}:{line}: `#` begins the hash of a password here: put the comment on its own line. "
    )]
    Comment { file: String, line: usize },
    #[error("{file}:{line}: {error}. ")]
    Rules {
        file: String,
        line: usize,
        error: RulesError,
    },
    #[error("WARNING: Duplicate user '{user}' found on line {line}. ")]
    DuplicateUser { user: String, line: usize },
}

/// The reason why a list of rules cannot be applied to a user.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RulesError {
    #[error("Error in ACL SETUSER modifier '{rule}': {error}")]
    InvalidRule { rule: String, error: RuleError },
    #[error("Unmatched parenthesis in acl selector starting at '{0}'.")]
    UnmatchedParenthesis(String),
}

impl RulesError {
    /// Hides an invalid rule unless it is a permission, because it can be a password or a part of one.
    pub(super) fn without_password(mut self) -> Self {
        if let Self::InvalidRule { rule, .. } = &mut self
            && !rule.starts_with(['+', '-', '~', '%', '&', '('])
        {
            "(redacted)".clone_into(rule);
        }
        self
    }
}

/// The reason why one rule is invalid. The texts are those of Redis.
#[derive(Clone, Copy, Debug, thiserror::Error)]
pub(crate) enum RuleError {
    #[error("Syntax error")]
    Syntax,
    #[error("Unknown command or category name in ACL")]
    UnknownName,
    #[error("Allowing first-arg of a subcommand is not supported")]
    FirstArgOfSubcommand,
    #[error(
        "Adding a pattern after the * pattern (or the 'allkeys' flag) is not valid and does not have any effect. Try 'resetkeys' \
         to start with an empty list of patterns"
    )]
    KeyAfterAllKeys,
    #[error(
        "Adding a pattern after the * pattern (or the 'allchannels' flag) is not valid and does not have any effect. Try \
         'resetchannels' to start with an empty list of channels"
    )]
    ChannelAfterAllChannels,
    #[error(
        "The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters"
    )]
    InvalidHash,
    #[error("The password you are trying to remove from the user does not exist")]
    NoSuchPassword,
}
