//! The flags with which a command reaches a running server.

use std::ffi::OsStr;
use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::marker::PhantomData;
use std::path::PathBuf;
use std::str::FromStr;

use clap::builder::TypedValueParser;
use clap::{Arg, Args, Command};
use quipu_server::{Location, Remote, ServerUrl, Tls, certificate_problem};

use crate::exit::Exit;

/// Parts of errors, with the cause and the cure.
const CURES: [(&str, &str); 5] = [
    ("NOAUTH", "requires a password: set --requirepass"),
    (
        "accepts only TLS",
        "accepts only TLS: set --cacert, or use a rediss:// address",
    ),
    (
        "CertificateRequired",
        "requires a certificate: set --cert and --key",
    ),
    (
        "UnknownIssuer",
        "has a certificate that is not signed by a CA in --cacert, or without it, by one of the system's",
    ),
    (
        "InvalidContentType",
        "does not use TLS: omit --cacert, and use no rediss:// address",
    ),
];

/// The address of a running server, with the login and the certificates for it.
#[derive(Args, Clone, Debug)]
pub(super) struct Access {
    /// Any server in the cluster: HOST:PORT, a Unix socket, or a URL such as `rediss://USER:PASSWORD@HOST:PORT`
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1:6379", value_parser = Unechoed::<ServerUrl>::new())]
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

    /// Returns the same access to the server at another `HOST:PORT`.
    pub(super) fn at(&self, address: &str) -> Self {
        let mut access = self.clone();
        access.server.location = Location::Tcp(address.to_owned());
        access
    }

    /// Returns the access to another server. What its URL leaves out is taken from this one.
    pub(super) fn to(&self, other: &ServerUrl) -> Self {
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

    /// Returns the server with its login. Fails if a certificate or a key cannot be used.
    pub(super) fn remote(&self) -> io::Result<Remote> {
        let ServerUrl {
            location,
            uses_tls,
            user,
            password,
            ..
        } = &self.server;
        let [user, password] =
            [(user, &self.user), (password, &self.requirepass)].map(|(in_url, flag)| {
                flag.as_ref()
                    .filter(|_| in_url.is_empty())
                    .unwrap_or(in_url)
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
            .map_err(|problem| io::Error::new(ErrorKind::InvalidInput, problem))
    }

    /// Sends a command and returns the texts and numbers of its reply in order.
    pub(super) fn ask(&self, words: &[&str]) -> Result<Vec<String>, Exit> {
        self.call(words)
            .map_err(|error| Exit::usage(self.problem(&error)))
    }

    /// Does the same. Errors of the kind [`ErrorKind::Other`] are replies of the server.
    pub(super) fn call(&self, words: &[&str]) -> io::Result<Vec<String>> {
        self.remote()?.open()?.ask(words)
    }

    /// Describes an error of the connection, or one that the server has replied with.
    pub(super) fn problem(&self, error: &io::Error) -> String {
        let (server, text) = (self.address(), error.to_string());
        if let Some((_, cure)) = CURES.iter().find(|(part, _)| text.contains(part)) {
            return format!("{server} {cure}");
        }
        match (error.kind(), certificate_problem(error)) {
            (ErrorKind::Other, _) => format!("{server} refuses: {text}"),
            (ErrorKind::InvalidInput, _) => format!("cannot connect to {server}: {text}"),
            (_, Some(problem)) => format!("no TLS with {server}: {problem}"),
            _ => format!("no answer from {server}: {text}"),
        }
    }
}

/// Parses a value that may contain a password. Unlike clap's own errors, its errors do not repeat the value.
#[derive(Clone)]
pub(super) struct Unechoed<T>(PhantomData<T>);

impl<T> Unechoed<T> {
    pub(super) const fn new() -> Self {
        Self(PhantomData)
    }
}

impl<T: FromStr<Err: Display> + Clone + Send + Sync + 'static> TypedValueParser for Unechoed<T> {
    type Value = T;

    fn parse_ref(&self, _: &Command, arg: Option<&Arg>, value: &OsStr) -> Result<T, clap::Error> {
        value.to_string_lossy().parse().map_err(|problem| {
            let message = format!(
                "invalid value for --{}: {problem}\n",
                arg.and_then(Arg::get_long).unwrap_or_default()
            );
            clap::Error::raw(clap::error::ErrorKind::ValueValidation, message)
        })
    }
}

/// Fails if a URL stands in place of a file. A message about the missing file would show its password.
pub(super) fn refuse_url(files: &[PathBuf], cure: &str) -> Result<(), Exit> {
    let is_url = |file: &PathBuf| file.to_string_lossy().contains("://") && !file.exists();
    if files.iter().any(is_url) {
        Err(Exit::usage(format!("expected a file, not a URL: {cure}")))
    } else {
        Ok(())
    }
}
