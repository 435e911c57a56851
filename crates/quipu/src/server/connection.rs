//! [`Access`]: the flags with which a command connects to a running server, and the calls through them.

use std::ffi::OsStr;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::path::PathBuf;
use std::str::FromStr;

use clap::builder::TypedValueParser;
use clap::{Arg, Args, Command};
use quipu_server::{Location, Remote, RemoteErrorKind, ServerUrl, Tls, explain_certificate_error};

use crate::exit::Exit;

/// The address of a running server, with the login and the certificates for it.
#[derive(Args, Clone, Debug)]
pub(super) struct Access {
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

impl Access {
    /// Returns the server's address without the login, for messages.
    pub(super) fn address(&self) -> String {
        self.server.location.to_string()
    }

    /// Returns the database that the URL names, or 0.
    pub(super) const fn database(&self) -> u32 {
        self.server.database
    }

    /// Returns a copy for the server at another `HOST:PORT`, with the same login and TLS settings.
    pub(super) fn with_address(&self, address: &str) -> Self {
        let mut access = self.clone();
        access.server.location = Location::Tcp(address.to_owned());
        access
    }

    /// Returns a copy for the server at another URL. It keeps this login unless the URL has a password, and uses TLS if
    /// either URL does.
    pub(super) fn with_url(&self, other: &ServerUrl) -> Self {
        let login = if other.password.is_empty() {
            &self.server
        } else {
            other
        };
        let uses_tls = other.uses_tls || self.server.uses_tls;
        Self {
            server: ServerUrl {
                location: other.location.clone(),
                uses_tls,
                ..login.clone()
            },
            ..self.clone()
        }
    }

    /// Returns the address, login and TLS settings, without connecting. Fails if a certificate or a key cannot be used.
    pub(super) fn remote(&self) -> io::Result<Remote> {
        let ServerUrl {
            location,
            uses_tls,
            user,
            password,
            ..
        } = &self.server;
        // The URL takes precedence over the flags.
        let [user, password] =
            [(user, &self.user), (password, &self.requirepass)].map(|(in_url, flag)| match flag {
                Some(flag) if in_url.is_empty() => flag,
                _ => in_url,
            });
        let remote = Remote::new(location.clone()).with_login(user, password);

        let Self {
            cacert, cert, key, ..
        } = self.clone();
        if !uses_tls && cacert.is_none() && cert.is_none() {
            return Ok(remote);
        }

        let tls = Tls {
            ca_cert_file: cacert,
            cert_file: cert,
            key_file: key,
            ..Tls::default()
        };
        remote
            .with_tls(&tls)
            .map_err(|error| io::Error::new(ErrorKind::InvalidInput, error))
    }

    /// Sends a command on a new connection. Returns the strings and numbers of the reply as a flat list.
    pub(super) fn execute(&self, args: &[&str]) -> Result<Vec<String>, Exit> {
        self.call(args)
            .map_err(|error| Exit::usage(self.describe_error(&error)))
    }

    /// Like [`Self::execute`], but returns the raw error. An error reply has the kind [`ErrorKind::Other`].
    pub(super) fn call(&self, args: &[&str]) -> io::Result<Vec<String>> {
        self.remote()?.open()?.call(args)
    }

    /// Describes an error of the connection, or one that the server has replied with.
    pub(super) fn describe_error(&self, error: &io::Error) -> String {
        let server = self.address();
        if let Some(hint) = hint(RemoteErrorKind::of(error)) {
            return format!("{server} {hint}");
        }

        match (error.kind(), explain_certificate_error(error)) {
            (ErrorKind::Other, _) => format!("{server} refuses: {error}"),
            (ErrorKind::InvalidInput, _) => format!("cannot connect to {server}: {error}"),
            (_, Some(cause)) => format!("no TLS with {server}: {cause}"),
            _ => format!("no answer from {server}: {error}"),
        }
    }
}

/// Returns the cause and the fix of an error that the flags of [`Access`] can resolve.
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
        value.to_string_lossy().parse().map_err(|error| {
            let message = format!(
                "invalid value for --{}: {error}\n",
                arg.and_then(Arg::get_long).unwrap_or_default()
            );
            clap::Error::raw(clap::error::ErrorKind::ValueValidation, message)
        })
    }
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
