//! The errors that end a server.

use std::collections::BTreeSet;
use std::error::Error;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::{fmt, io};

use quipu_site::data_dir::OpenError;

/// Maximum number of keys that the message about unsaved changes names.
const MAX_NAMED_KEYS: usize = 10;

/// An error that prevents a server from starting, or from stopping cleanly.
#[derive(Debug)]
pub enum StartError {
    /// A file or directory cannot be used.
    Data(PathBuf, io::Error),
    /// Another server uses the directory.
    InUse(PathBuf),
    /// Something in the data directory is missing or corrupt.
    Directory(PathBuf, OpenError),
    /// The repaired directory lacks content that another site must send, and no site is given.
    LacksSnapshot(PathBuf),
    /// A backup, a restore or a repair has not finished writing the directory.
    Unfinished(PathBuf),
    /// A split of the directory into this number of ranges was interrupted.
    UnfinishedSplit(PathBuf, u16),
    /// The directory has this other number of ranges, or 0 without sharding.
    OtherRanges(PathBuf, u16),
    /// The server does not fit the layout of its cluster.
    Layout(Box<dyn Error + Send + Sync>),
    /// The server of this directory has given all its ranges away.
    Drained(PathBuf),
    /// The server cannot listen on an address.
    Listen(SocketAddr, io::Error),
    /// Other machines can reach the client address, and the password or the cluster's secret is missing.
    Open,
    /// The server has a login and belongs to a cluster, but has no secret.
    NoSecret,
    /// The data directory is empty and no peer is given, but the site with this name and address dials the server.
    Awaited(String, String),
    /// The server does not have the cluster's secret.
    Secret(String),
    /// The certificates cannot be used.
    Tls(Box<dyn Error + Send + Sync>),
    /// The file of users cannot be used.
    Users(Box<dyn Error + Send + Sync>),
    /// Other machines can reach the address for HTTP, and the password is missing.
    OpenHttp,
    /// The setting with this name has an invalid value, for this reason.
    Setting(String, &'static str),
    /// The setting with this name cannot take its value.
    Value(String, Box<dyn Error + Send + Sync>),
    /// The operating system does not provide the asynchronous runtime, signal handlers or random numbers.
    Runtime(io::Error),
    /// The server has stopped, and the disk refused its latest changes.
    Unsaved {
        /// The error of the disk.
        error: String,
        /// The keys that were changed.
        keys: BTreeSet<Vec<u8>>,
    },
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Data(path, error) => write!(f, "cannot use `{}`: {error}", path.display()),
            Self::InUse(path) => {
                write!(f, "another server uses `{}`: stop it, or use another data directory", path.display())
            }
            Self::Directory(path, error) => {
                write!(f, "data directory `{}`: {error}", path.display())?;
                match error {
                    OpenError::Unreadable(..) => Ok(()),
                    OpenError::Missing(name) | OpenError::Corrupt(name, _) if name == "site" => {
                        f.write_str("; give the name of the site with --site")
                    }
                    _ => write!(f, "; recover it with `quipu repair {}`", path.display()),
                }
            }
            Self::LacksSnapshot(path) => write!(
                f,
                "the repair of `{}` found no complete snapshot: give the address of another site with --peer, or \
                 repair the damaged directory with --alone",
                path.display()
            ),
            Self::Unfinished(path) => write!(
                f,
                "`{}` is incomplete, because the backup, restore or repair that wrote it has not finished: repeat \
                 that command, or use another backup",
                path.display()
            ),
            Self::UnfinishedSplit(path, count) => write!(
                f,
                "the split of `{}` was interrupted: run `quipu split --ranges {count}` again",
                path.display()
            ),
            Self::OtherRanges(path, 0) => write!(
                f,
                "`{}` was created without ranges: omit --cores and --ranges, or divide it with `quipu split`",
                path.display()
            ),
            Self::OtherRanges(path, count) => write!(
                f,
                "`{}` has {count} ranges: start with --ranges {count}, or divide them with `quipu split`",
                path.display()
            ),
            Self::Drained(path) => write!(
                f,
                "this server was drained, and has no range: to add it to the cluster again, delete `{}`",
                path.display()
            ),
            Self::Listen(address, error) if error.kind() == io::ErrorKind::AddrInUse => {
                write!(f, "cannot listen on {address}: {error}; stop the program that has this port, or choose another")
            }
            Self::NoSecret => f.write_str(
                "a cluster with a login needs a secret, because any local program could otherwise join it: give all \
                 sites the same --secret-file",
            ),
            Self::Awaited(site, address) => write!(
                f,
                "the data directory is empty, but {} expects a site of its cluster at this address: correct --data, \
                 join that cluster with --peer {}, or choose another --port",
                site.escape_debug(),
                address.escape_debug()
            ),
            Self::Listen(address, error) => write!(f, "cannot listen on {address}: {error}"),
            Self::Open => f.write_str(
                "other machines can reach this address: set --requirepass (or --aclfile) and --secret",
            ),
            Self::Tls(error) | Self::Layout(error) | Self::Users(error) => write!(f, "{error}"),
            Self::Secret(message) => f.write_str(message),
            Self::OpenHttp => f.write_str(
                "other machines can reach the address of --http: set --requirepass (or --aclfile)",
            ),
            Self::Setting(name, reason) => write!(f, "setting `{name}`: {reason}"),
            Self::Value(name, error) => write!(f, "setting `{name}`: {error}"),
            Self::Runtime(error) => write!(f, "cannot start: {error}"),
            Self::Unsaved { error, keys } => {
                write!(f, "stopped, but the latest changes could not be written to disk: {error}")?;

                let others = keys.len().saturating_sub(MAX_NAMED_KEYS);
                for (index, key) in keys.iter().take(MAX_NAMED_KEYS).enumerate() {
                    let before =
                        if index == 0 { "\nlost here, unless another site has them: " } else { ", " };
                    write!(f, "{before}`{}`", key.escape_ascii())?;
                }
                if others == 0 { Ok(()) } else { write!(f, " and {others} more") }
            }
        }
    }
}

impl Error for StartError {}
