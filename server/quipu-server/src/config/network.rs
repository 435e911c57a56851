//! The settings of TLS, the Unix socket, HTTP and the shared log.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::str::FromStr;

use quipu_site::ON_SHARED_LOG;

/// The minimum length of a secret that signs tokens, in bytes: that of the hash, as RFC 7518 requires.
pub const MIN_TOKEN_SECRET: usize = 32;

/// Settings of encrypted connections. They have the names of Redis.
#[derive(Clone, Debug, Default)]
pub struct Tls {
    /// A port only for TLS. Without it, the ordinary port accepts TLS if there is a certificate.
    pub port: Option<u16>,
    /// The server's certificate, followed by the intermediate ones.
    pub cert_file: Option<PathBuf>,
    /// The private key of the certificate.
    pub key_file: Option<PathBuf>,
    /// The authorities whose certificates are accepted.
    pub ca_cert_file: Option<PathBuf>,
    /// A directory with further authorities.
    pub ca_cert_dir: Option<PathBuf>,
    /// The certificate for outgoing connections. `None` takes the server's.
    pub client_cert_file: Option<PathBuf>,
    /// The private key of that certificate.
    pub client_key_file: Option<PathBuf>,
    /// The accepted versions, such as `TLSv1.2 TLSv1.3`. An empty text accepts both.
    pub protocols: String,
    /// True if `REPLICAOF` uses TLS.
    pub replication: bool,
    /// True if the address for metrics accepts only TLS, and only clients with a certificate.
    pub metrics: bool,
    /// The rule for certificates of clients. `None` requires them if there is a file or directory of authorities.
    pub auth_clients: Option<TlsRule>,
    /// The rule for encrypted links to other sites.
    pub cluster: TlsRule,
}

impl Tls {
    /// Returns the rule for certificates of clients.
    pub fn auth_clients(&self) -> TlsRule {
        match self.auth_clients {
            Some(rule) => rule,
            None if self.authorities().is_empty() => TlsRule::No,
            None => TlsRule::Yes,
        }
    }

    /// Returns the file and the directory of the authorities, as far as they are set.
    pub(crate) fn authorities(&self) -> Vec<&Path> {
        [&self.ca_cert_file, &self.ca_cert_dir]
            .into_iter()
            .filter_map(Option::as_deref)
            .collect()
    }

    /// Returns the files of the certificate and the key for outgoing connections.
    pub(crate) fn client_identity(&self) -> Option<(&Path, &Path)> {
        let own = self
            .client_cert_file
            .as_deref()
            .zip(self.client_key_file.as_deref());
        own.or_else(|| self.cert_file.as_deref().zip(self.key_file.as_deref()))
    }
}

/// A rule for certificates of clients, or for encrypted links.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsRule {
    /// The other end must have a certificate, or use TLS.
    Yes,
    /// The certificate or TLS is not used.
    #[default]
    No,
    /// The certificate or TLS is used if the other end has it.
    Optional,
}

impl TlsRule {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Yes => "yes",
            Self::No => "no",
            Self::Optional => "optional",
        }
    }
}

/// A name that is not that of a [`TlsRule`].
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("{}", self.as_str())]
pub struct ParseTlsRuleError;

impl ParseTlsRuleError {
    /// Returns the message.
    pub const fn as_str(self) -> &'static str {
        "argument must be one of the following: no, yes, optional"
    }
}

impl FromStr for TlsRule {
    type Err = ParseTlsRuleError;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        let all = [Self::Yes, Self::No, Self::Optional];
        let found = all
            .into_iter()
            .find(|rule| rule.name().eq_ignore_ascii_case(name));
        found.ok_or(ParseTlsRuleError)
    }
}

/// A Unix socket for clients.
#[derive(Clone, Debug)]
pub struct UnixSocket {
    /// The path of the socket's file.
    pub path: PathBuf,
    /// The file's permissions, such as `0o770`. `None` leaves them to the umask.
    pub mode: Option<u32>,
}

/// Addresses for HTTP.
#[derive(Clone, Debug, Default)]
pub struct Http {
    /// The address for clients.
    pub address: Option<SocketAddr>,
    /// The address that serves only `/metrics`, `/health` and `/ready`.
    pub metrics: Option<SocketAddr>,
    /// True if `/metrics` needs a user's password at every address. The probes never do.
    pub metrics_login: bool,
    /// Origins whose web pages may use the server, such as `https://shop.example`.
    pub origins: Vec<String>,
    /// The secrets with which access tokens (JWTs) may be signed. There are two while one replaces the other.
    pub token_secrets: Vec<String>,
}

impl Http {
    /// Returns true if only programs on this machine can read and change the data over HTTP.
    pub(crate) fn is_local(&self) -> bool {
        self.address
            .is_none_or(|address| address.ip().is_loopback())
    }
}

/// The settings of the shared log.
#[derive(Clone, Debug, Default)]
pub struct SharedLog {
    /// NATS addresses, such as `nats://localhost:4222`. The path of the first one names the shared log.
    pub address: String,
    /// The file with the credentials for NATS: a JWT with its seed, or the seed of an nkey.
    pub credentials: Option<PathBuf>,
    /// The JetStream domain, if it is not that of the NATS server, as behind a leaf node.
    pub domain: Option<String>,
    /// The maximum size of each stream that this server creates, in bytes.
    pub max_bytes: Option<u64>,
    /// True if this server only reads the shared log. It is then not a member of the cluster.
    pub only_reads: bool,
}

impl SharedLog {
    /// Returns the address under which the members of the cluster know a site. It includes the `direct`
    /// address, because a cluster can switch between links and the shared log. For a read replica, it is only
    /// the prefix [`ON_SHARED_LOG`].
    pub(crate) fn address_of(&self, site: &str, direct: &str) -> String {
        if self.only_reads {
            ON_SHARED_LOG.to_owned()
        } else {
            format!("{ON_SHARED_LOG}{direct}/{site}")
        }
    }

    /// Returns an address as messages show it: only the site's name if it uses a shared log, or else the whole address.
    pub(crate) fn display_name(address: &str) -> &str {
        Self::parse(address).map_or(address, |(site, _)| site)
    }

    /// Returns the `HOST:PORT` part of a member's address, to which clients and other sites can connect directly.
    pub(crate) fn direct(address: &str) -> &str {
        Self::parse(address).map_or(address, |(_, direct)| direct)
    }

    /// Returns the site's name and the address for connections, if the site uses a shared log.
    pub(crate) fn parse(address: &str) -> Option<(&str, &str)> {
        let (direct, site) = address.strip_prefix(ON_SHARED_LOG)?.split_once('/')?;
        Some((site, direct))
    }
}
