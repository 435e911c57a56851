//! Error replies of commands. Errors that Redis also has use its texts, because clients compare them.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;

/// The result of a command, or of a part of one.
pub(crate) type Result<T = (), E = ErrorReply> = std::result::Result<T, E>;

/// An error reply of the Redis protocol: a code in upper case, followed by a message.
///
/// Callers may branch on the [code](Self::code), or on a `ReplyErrorKind`. Otherwise the message is only for the
/// client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ErrorReply(Cow<'static, str>);

/// Maximum number of bytes that an error quotes of an unknown command or subcommand, and of a command's arguments.
const MAX_QUOTED_BYTES: usize = 128;

/// The error reply for a value or an argument that is not a 64-bit integer.
pub const NOT_INTEGER: &str = "ERR value is not an integer or out of range";

// The prefixes of the errors that `ReplyErrorKind` recognizes.
pub(crate) const STATE_MISMATCH: &str = "WRONGTYPE the key holds a state of another type";
pub(crate) const ID_CONFLICT: &str = "ERR this id was counted with";
pub(crate) const OLDER_SITES: &str = "ERR some sites of the cluster run an older Quipu";
const UNKNOWN_COMMAND: &str = "ERR unknown command";

/// The kinds of error replies that a host must tell apart, although they have no code of their own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyErrorKind {
    /// A value, a field or an argument is not an integer.
    NotInteger,
    /// A value, a field or an argument is not a number.
    NotFloat,
    /// The result of an increment would be out of range.
    Overflow,
    /// The key holds a state of another CRDT.
    StateMismatch,
    /// The id of an increment was already used with another amount.
    IdConflict,
    /// Some sites run a release that lacks the feature.
    OlderSites,
    /// There is no such command.
    UnknownCommand,
}

impl ReplyErrorKind {
    /// Classifies the text of an error reply, which may come from another site.
    pub fn of(reply: &str) -> Option<Self> {
        let prefixes = [
            (ErrorReply::NOT_INTEGER, Self::NotInteger),
            (ErrorReply::FIELD_NOT_INTEGER, Self::NotInteger),
            (ErrorReply::NOT_FLOAT, Self::NotFloat),
            (ErrorReply::FIELD_NOT_FLOAT, Self::NotFloat),
            (ErrorReply::OVERFLOW, Self::Overflow),
            (ErrorReply::INFINITE, Self::Overflow),
            (ErrorReply::new(STATE_MISMATCH), Self::StateMismatch),
            (ErrorReply::new(ID_CONFLICT), Self::IdConflict),
            (ErrorReply::new(OLDER_SITES), Self::OlderSites),
            (ErrorReply::new(UNKNOWN_COMMAND), Self::UnknownCommand),
        ];
        prefixes
            .into_iter()
            .find(|(prefix, _)| reply.starts_with(&*prefix.0))
            .map(|(_, kind)| kind)
    }
}

impl ErrorReply {
    pub(crate) const WRONG_TYPE: Self =
        Self::new("WRONGTYPE Operation against a key holding the wrong kind of value");
    pub(crate) const NOT_INTEGER: Self = Self::new(NOT_INTEGER);
    pub(crate) const FIELD_NOT_INTEGER: Self = Self::new("ERR hash value is not an integer");
    pub(crate) const FIELD_NOT_FLOAT: Self = Self::new("ERR hash value is not a float");
    pub(crate) const NOT_FLOAT: Self = Self::new("ERR value is not a valid float");
    pub(crate) const INFINITE: Self = Self::new("ERR increment would produce NaN or Infinity");
    pub(crate) const OVERFLOW: Self = Self::new("ERR increment or decrement would overflow");
    pub(crate) const SYNTAX: Self = Self::new("ERR syntax error");
    /// The arguments match no form of the command. The caller replaces this with an error from the command's
    /// specification.
    pub(crate) const MISUSE: Self = Self::new("ERR wrong arguments");
    pub(crate) const NO_SUCH_KEY: Self = Self::new("ERR no such key");
    pub(crate) const TOO_LONG: Self =
        Self::new("ERR string exceeds maximum allowed size (proto-max-bulk-len)");

    pub(crate) const IDLE_TIME_NOT_TRACKED: Self = Self::new(
        "ERR An LFU maxmemory policy is selected, idle time not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.",
    );
    pub(crate) const FREQUENCY_NOT_TRACKED: Self = Self::new(
        "ERR An LFU maxmemory policy is not selected, access frequency not tracked. Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.",
    );

    pub(crate) const NO_SCRIPT: Self = Self::new("NOSCRIPT No matching script. Please use EVAL.");

    /// Creates the reply with a text that begins with its code.
    pub const fn new(text: &'static str) -> Self {
        Self(Cow::Borrowed(text))
    }

    /// Returns the first word, such as `ERR` or `WRONGTYPE`.
    pub fn code(&self) -> &str {
        self.0.split_once(' ').map_or(&self.0, |(code, _)| code)
    }

    /// Returns the code and the message, as the client receives them.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the reply to `EXEC` for a transaction of which nothing has run.
    pub fn discarded(cause: impl fmt::Display) -> Self {
        format!("EXECABORT Transaction discarded because of: {cause}").into()
    }

    pub(crate) fn needs_decisions(command: &str) -> Self {
        format!(
            "ERR {command} needs a home, but its key has the mode local: choose decisions or strong with `quipu home`"
        )
        .into()
    }

    pub(crate) fn wrong_arity(name: &str) -> Self {
        format!("ERR wrong number of arguments for '{name}' command").into()
    }

    pub(crate) fn unknown_subcommand(command: &str, name: &[u8]) -> Self {
        let name = printable(&name[..name.len().min(MAX_QUOTED_BYTES)]);
        format!("ERR unknown subcommand '{name}'. Try {command} HELP.").into()
    }

    pub(crate) fn wrong_subcommand(command: &str, name: &[u8]) -> Self {
        let name = printable(&name[..name.len().min(MAX_QUOTED_BYTES)]);
        let text = format!(
            "ERR unknown subcommand or wrong number of arguments for '{name}'. Try {command} HELP."
        );
        Self(Cow::Owned(text))
    }

    pub(crate) fn unknown_option(command: &str, option: &[u8]) -> Self {
        format!("ERR Unrecognized {command} option '{}'", printable(option)).into()
    }

    pub(crate) fn no_group(text: fmt::Arguments<'_>) -> Self {
        format!("NOGROUP {}", printable(text.to_string().as_bytes())).into()
    }

    /// Returns the error for an invalid expire time in the command `name`.
    pub(crate) fn expire_time(name: &str) -> Self {
        format!("ERR invalid expire time in '{name}' command").into()
    }

    pub(crate) fn unknown_command(name: &[u8], args: &[&[u8]]) -> Self {
        let mut quoted = String::new();
        for argument in args {
            if quoted.len() >= MAX_QUOTED_BYTES {
                break;
            }
            let rest = &argument[..argument.len().min(MAX_QUOTED_BYTES - quoted.len())];
            quoted.extend(["'", &printable(rest), "' "]);
        }
        let name = printable(&name[..name.len().min(MAX_QUOTED_BYTES)]);
        format!("{UNKNOWN_COMMAND} '{name}', with args beginning with: {quoted}").into()
    }
}

impl From<String> for ErrorReply {
    fn from(text: String) -> Self {
        Self(Cow::Owned(text))
    }
}

impl From<&'static str> for ErrorReply {
    fn from(text: &'static str) -> Self {
        Self::new(text)
    }
}

impl Deref for ErrorReply {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

/// Converts bytes to text for an error reply, with spaces in place of line breaks and zero bytes.
fn printable(text: &[u8]) -> String {
    String::from_utf8_lossy(text).replace(['\r', '\n', '\0'], " ")
}

impl fmt::Display for ErrorReply {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for ErrorReply {}
