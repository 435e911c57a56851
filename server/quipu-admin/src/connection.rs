//! [`Access`]: the way to a running server, and the calls through it.

use std::io::{self, ErrorKind};
use std::path::PathBuf;

use quipu_server::info::ServerStatus;
use quipu_server::{Location, Remote, ServerUrl, Tls};

use crate::error::AdminError;

/// The address of a running server, with the login and the certificates for it.
#[derive(Clone)]
pub struct Access {
    /// The server's address.
    pub server: ServerUrl,
    /// The user, unless the address has one.
    pub user: Option<String>,
    /// The password, unless the address has one.
    pub password: Option<String>,
    /// The CA certificates to trust instead of the system's. They turn TLS on.
    pub cacert: Option<PathBuf>,
    /// The client's certificate. It turns TLS on.
    pub cert: Option<PathBuf>,
    /// The private key of that certificate.
    pub key: Option<PathBuf>,
}

impl Access {
    /// Returns the access with only the login and the TLS that a URL has.
    pub const fn new(server: ServerUrl) -> Self {
        Self {
            server,
            user: None,
            password: None,
            cacert: None,
            cert: None,
            key: None,
        }
    }

    /// Returns the server's address without the login, for messages.
    pub fn address(&self) -> String {
        self.server.location.to_string()
    }

    /// Returns the database that the URL names, or 0.
    pub(crate) const fn database(&self) -> u32 {
        self.server.database
    }

    /// Returns a copy for the server at another `HOST:PORT`, with the same login and TLS settings.
    pub(crate) fn with_address(&self, address: &str) -> Self {
        let mut access = self.clone();
        access.server.location = Location::Tcp(address.to_owned());
        access
    }

    /// Returns a copy for the server at another URL. It keeps this login unless the URL has a password, and uses TLS if
    /// either URL does.
    pub fn with_url(&self, other: &ServerUrl) -> Self {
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

    /// Returns a copy without the login, or `None` if there is no password.
    pub(crate) fn anonymous(&self) -> Option<Self> {
        let has_password = self.password.is_some() || !self.server.password.is_empty();
        has_password.then(|| Self {
            server: ServerUrl {
                user: String::new(),
                password: String::new(),
                ..self.server.clone()
            },
            user: None,
            password: None,
            ..self.clone()
        })
    }

    /// Returns the address, login and TLS settings, without connecting. Fails if a certificate or a key cannot be used.
    pub(crate) fn remote(&self) -> io::Result<Remote> {
        let ServerUrl {
            location,
            uses_tls,
            user,
            password,
            ..
        } = &self.server;
        // The login in the URL takes precedence.
        let [user, password] =
            [(user, &self.user), (password, &self.password)].map(|(in_url, other)| match other {
                Some(other) if in_url.is_empty() => other,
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
    pub(crate) fn execute(&self, args: &[&str]) -> Result<Vec<String>, AdminError> {
        self.call(args).map_err(|error| self.failed(error))
    }

    /// Like [`Self::execute`], but returns the raw error. An error reply has the kind [`ErrorKind::Other`].
    pub(crate) fn call(&self, args: &[&str]) -> io::Result<Vec<String>> {
        self.remote()?.open()?.call(args)
    }

    /// Asks the server for the default sections of `INFO`.
    pub(crate) fn status(&self) -> Result<ServerStatus, AdminError> {
        let status = self.execute(&["INFO"])?.concat().parse::<ServerStatus>();
        status.map_err(|error| self.failed(error.into()))
    }

    /// Returns true if the server accepts no connection. This sends no command, not even a login.
    pub(crate) fn is_closed(&self) -> bool {
        Remote::new(self.server.location.clone()).open().is_err()
    }

    /// Adds the server's address to the error of a call.
    pub(crate) fn failed(&self, source: io::Error) -> AdminError {
        AdminError::Call {
            address: self.address(),
            source,
        }
    }
}
