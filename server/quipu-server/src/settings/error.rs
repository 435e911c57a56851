//! The errors of settings.

use std::io;
use std::num::ParseIntError;
use std::path::PathBuf;

use quipu_store::UnknownPolicy;

use quipu_site::ownership::HoldError;

use crate::config::ParseFsyncError;
use crate::config::network::ParseTlsRuleError;
use crate::config::service::MAX_RANGES;
use crate::config::url::ParseUrlError;
use crate::logging::ParseLevelError;
use crate::registry::buffers::LimitError;

/// The reason why the sources of settings yield no configuration.
#[derive(Debug, thiserror::Error)]
#[expect(missing_docs, reason = "each message describes its variant")]
pub enum LoadError {
    #[error("`{}`: {source}", path.display())]
    Unreadable { path: PathBuf, source: io::Error },
    #[error("{origin}: {message}")]
    Line { origin: String, message: String },
    #[error("{0} requires a shared log: set --shared-log nats://HOST:PORT")]
    NoSharedLog(&'static str),
    #[error("a rediss:// address in --peer needs --tls-cluster yes")]
    PlainLinks,
    #[error("cannot use `{}`: {source}", path.display())]
    Directory { path: PathBuf, source: io::Error },
    #[error(
        "`{}` has data of Redis, which this server does not load at its start: choose an empty directory with --data, and then run `quipu import {}`",
        directory.display(),
        data.display()
    )]
    RedisData { directory: PathBuf, data: PathBuf },
}

/// The reason why a setting cannot take a value. Variants for settings that can hold a password carry no value.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SettingError {
    // The messages of Redis's `CONFIG SET`, and others in their style.
    #[error("argument couldn't be parsed into an integer")]
    NotInteger,
    #[error("argument must be at least {min}")]
    TooSmall { min: i64 },
    #[error("argument is too large")]
    TooLarge,
    #[error("argument must be a memory value")]
    NotSize,
    #[error("argument must be 'yes' or 'no'")]
    NotYesOrNo,
    #[error("argument must be one word of ASCII characters")]
    NotOneWord,
    #[error(
        "argument must be one of the following: volatile-lru, volatile-lfu, volatile-random, volatile-ttl, \
         allkeys-lru, allkeys-lfu, allkeys-random, noeviction"
    )]
    InvalidPolicy,
    #[error("argument must be one of the following: debug, verbose, notice, warning")]
    InvalidLevel,
    #[error("percentiles must be numbers between 0.0 and 100.0")]
    InvalidPercentiles,
    #[error("expected range numbers, such as 0-3 or 0,2,5")]
    InvalidRanges,
    #[error("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")]
    InvalidEventClass,
    #[error("Invalid save parameters")]
    InvalidSavePoints,
    #[error("argument must be at least 1mb")]
    BulkTooSmall,
    #[error(transparent)]
    Limit(#[from] LimitError),
    #[error(transparent)]
    TlsRule(#[from] ParseTlsRuleError),

    // Changes that a running server refuses.
    #[error("the server was started without --ranges")]
    NotSharded,
    #[error("the system does not allow enough open files")]
    TooFewFiles,
    #[error("other machines always need a password")]
    AlwaysProtected,
    #[error("other machines can reach this server")]
    NeedsPassword,
    #[error("this server cannot change it while it runs")]
    Fixed,
    #[error("there is no such setting")]
    Unknown,
    #[error("duplicate parameter")]
    Duplicate,
    #[error("Unable to update TLS configuration. Check server logs.")]
    Certificates,
    #[error(transparent)]
    Hold(#[from] HoldError),

    // Values that are read only at the start.
    #[error(transparent)]
    Number(#[from] ParseIntError),
    #[error(transparent)]
    Fsync(#[from] ParseFsyncError),
    #[error(transparent)]
    Level(#[from] ParseLevelError),
    #[error(transparent)]
    Policy(#[from] UnknownPolicy),
    #[error(transparent)]
    Url(#[from] ParseUrlError),
    #[error("expected a size with a unit, such as 500mb or 2gb")]
    Memory,
    #[error("`{host}` is neither an IP address nor a known host name")]
    Host { host: String },
    #[error("expected HOST:PORT, such as 127.0.0.1:6379")]
    HostAndPort,
    #[error("sites link over TCP: expected HOST:PORT")]
    PeerNotTcp,
    #[error("a site name must not contain line breaks, tabs or other control characters")]
    SiteNameWithControl,
    #[error("this name is reserved for the elected home: choose another one")]
    SiteNameReserved,
    #[error("expected strong, decisions or local, or PREFIX=MODE such as cart:=local")]
    Mode,
    #[error(
        "expected only prefixes, separated by commas, such as likes:,cart: (`consistency` takes modes)"
    )]
    MergedPrefix,
    #[error("expected milliseconds from 300 to 60000: a heartbeat is sent every 100 ms")]
    ElectionTimeout,
    #[error("a witness does nothing but vote: omit --vote no or --witness")]
    WitnessWithoutVote,
    #[error("give a number from 1 to {MAX_RANGES}")]
    RangeCount,
    #[error("expected range numbers, counted from 0, such as 0-3 or 0,2,5")]
    RangeNumbers,
    #[error(
        "the address of a shared log is nats://HOST:PORT or nats://HOST:PORT/NAME, with `/` and `,` in a password written as %2F and %2C (for log messages, see --logfile)"
    )]
    LogAddress,
    #[error("expected a size of at least 128mb: the log grows by 64mb before it is compacted")]
    StreamSize,
    #[error("give a port, or ADDRESS:PORT such as 0.0.0.0:8080 or [::1]:8080")]
    ListenAddress,
    #[error("an origin is a scheme and a host without a path, such as https://shop.example")]
    Origin,
    #[error("a token secret needs at least 32 bytes: make one with `openssl rand -hex 32`")]
    TokenSecret,
    #[error("`{name}` is not one of: text, json")]
    LogFormat { name: String },
    #[error("expected systemd, auto or no")]
    Supervised,
    #[error("expected an octal number up to 777, such as 770")]
    Permissions,
}
