//! The flags with which a command connects to a running server, and the parsing of values that can have a password.

use std::ffi::{OsStr, OsString};
use std::fmt::Display;
use std::marker::PhantomData;
use std::path::PathBuf;
use std::str::FromStr;

use clap::builder::TypedValueParser;
use clap::{Arg, Args, Command};
use quipu_admin::Access;
use quipu_server::ServerUrl;

use crate::exit::Exit;
use crate::terminal::eprint_line;

/// The address of a running server, with the login and the certificates for it.
#[derive(Args, Clone, Debug)]
pub(super) struct AccessFlags {
    /// Any server in the cluster: HOST:PORT, a Unix socket, or a URL such as `rediss://USER:PASSWORD@HOST:PORT`
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:6379", value_parser = RedactingParser::<ServerUrl>::new())]
    server: ServerUrl,
    /// Password of the server, unless the URL has one
    #[arg(
        long,
        value_name = "PASSWORD",
        env = "QUIPU_REQUIREPASS",
        hide_env_values = true
    )]
    requirepass: Option<String>,
    /// User to authenticate as, unless the URL has one [default: default]
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Use TLS, and trust the CA certificates in this file instead of the system's
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// Use TLS with this client certificate
    #[arg(long, value_name = "FILE", requires = "key")]
    cert: Option<PathBuf>,
    /// Private key of the client certificate
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
}

impl AccessFlags {
    /// Returns the access. Warns about a password on the command line.
    pub(super) fn access(&self) -> Access {
        warn_if_given("--requirepass", "QUIPU_REQUIREPASS");
        if !self.server.password.is_empty() {
            warn_if_given("--server", "QUIPU_REQUIREPASS");
        }

        let flags = self.clone();
        Access {
            server: flags.server,
            user: flags.user,
            password: flags.requirepass,
            cacert: flags.cacert,
            cert: flags.cert,
            key: flags.key,
        }
    }
}

/// Warns if the command line has a flag with a secret, which belongs into the environment `variable`.
pub(super) fn warn_if_given(flag: &str, variable: &str) {
    let is_flag = |word: OsString| word.to_string_lossy().split('=').next() == Some(flag);
    if std::env::args_os().any(is_flag) {
        eprint_line(format!(
            "warning: the process list shows the secret in {flag} to other users: set {variable} instead"
        ));
    }
}

/// Parses a value that may contain a password. Unlike clap's own errors, its errors do not repeat the value.
#[derive(Clone)]
pub(super) struct RedactingParser<T>(PhantomData<T>);

impl<T> RedactingParser<T> {
    pub(super) const fn new() -> Self {
        Self(PhantomData)
    }
}

impl<T: FromStr<Err: Display> + Clone + Send + Sync + 'static> TypedValueParser
    for RedactingParser<T>
{
    type Value = T;

    fn parse_ref(&self, _: &Command, arg: Option<&Arg>, value: &OsStr) -> Result<T, clap::Error> {
        let parsed = value.to_string_lossy().parse();
        parsed.map_err(|error| redacted_error(arg, &error))
    }
}

/// Returns the error for the invalid value of a flag, without that value.
pub(super) fn redacted_error(arg: Option<&Arg>, reason: &dyn Display) -> clap::Error {
    let name = arg.and_then(Arg::get_long).unwrap_or_default();
    let message = format!("invalid value for --{name}: {reason}\n");
    clap::Error::raw(clap::error::ErrorKind::ValueValidation, message)
}

/// Fails if a URL is given instead of a file. A message about the missing file would show its password.
pub(super) fn reject_url(files: &[PathBuf], hint: &str) -> Result<(), Exit> {
    let is_url = |file: &PathBuf| file.to_string_lossy().contains("://") && !file.exists();
    if files.iter().any(is_url) {
        Err(Exit::usage(format!("expected a file, not a URL: {hint}")))
    } else {
        Ok(())
    }
}
