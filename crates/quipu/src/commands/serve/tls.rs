//! Flags for encrypted connections, with the names of Redis.

use std::path::{Path, PathBuf};

use clap::Args;
use quipu_server::{Tls, TlsRule};

use super::help::SECURITY;
use super::{Given, first, resolve, value, values};

#[derive(Args, Clone, Debug)]
#[expect(clippy::struct_field_names, reason = "these are the names of the flags")]
pub(super) struct TlsFlags {
    /// Port that accepts only TLS; with --port 0, the only port. Without this flag, --port also accepts TLS
    #[arg(long, value_name = "PORT", env = "QUIPU_TLS_PORT", value_parser = values::port, help_heading = SECURITY)]
    tls_port: Option<Given<u16>>,
    /// Server certificate, in PEM format
    #[arg(long, value_name = "FILE", env = "QUIPU_TLS_CERT_FILE", help_heading = SECURITY)]
    tls_cert_file: Option<Given<PathBuf>>,
    /// Private key of the server certificate
    #[arg(long, value_name = "FILE", env = "QUIPU_TLS_KEY_FILE", help_heading = SECURITY)]
    tls_key_file: Option<Given<PathBuf>>,
    /// CA certificates for verifying clients and other sites
    #[arg(long, value_name = "FILE", env = "QUIPU_TLS_CA_CERT_FILE", help_heading = SECURITY)]
    tls_ca_cert_file: Option<Given<PathBuf>>,
    /// Whether clients need a certificate: yes, no, optional [default: yes with --tls-ca-cert-file]
    #[arg(long, value_name = "WHEN", env = "QUIPU_TLS_AUTH_CLIENTS", help_heading = SECURITY)]
    tls_auth_clients: Option<Given<TlsRule>>,
    /// Whether links between sites use TLS: yes, no, optional (if the other site supports it) [default: no]
    #[arg(long, value_name = "WHEN", env = "QUIPU_TLS_CLUSTER", help_heading = SECURITY)]
    tls_cluster: Option<Given<TlsRule>>,
}

impl TlsFlags {
    /// Returns these settings, with the missing ones taken from `other`.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            tls_port: first(self.tls_port, other.tls_port),
            tls_cert_file: first(self.tls_cert_file, other.tls_cert_file),
            tls_key_file: first(self.tls_key_file, other.tls_key_file),
            tls_ca_cert_file: first(self.tls_ca_cert_file, other.tls_ca_cert_file),
            tls_auth_clients: first(self.tls_auth_clients, other.tls_auth_clients),
            tls_cluster: first(self.tls_cluster, other.tls_cluster),
        }
    }

    pub(super) fn resolve_paths(&mut self, dir: &Path) {
        for path in [&mut self.tls_cert_file, &mut self.tls_key_file, &mut self.tls_ca_cert_file] {
            resolve(path, dir);
        }
    }

    pub(super) fn settings(self) -> Tls {
        Tls {
            // As in Redis, 0 means none.
            port: value(self.tls_port).filter(|port| *port != 0),
            cert_file: value(self.tls_cert_file),
            key_file: value(self.tls_key_file),
            ca_cert_file: value(self.tls_ca_cert_file),
            auth_clients: value(self.tls_auth_clients),
            cluster: value(self.tls_cluster).unwrap_or_default(),
        }
    }
}

/// Returns the line about encrypted connections, and the options with which `redis-cli` needs them.
pub(super) fn hints(tls: &Tls, has_only_tls: bool) -> (String, &'static str) {
    match tls.port {
        Some(_) if has_only_tls && tls.auth_clients() == TlsRule::Yes => {
            ("\ntls    required".to_owned(), " --tls --cacert CA_FILE --cert CERT_FILE --key KEY_FILE")
        }
        Some(_) if has_only_tls => ("\ntls    required".to_owned(), " --tls --cacert CA_FILE"),
        Some(port) => (format!("\ntls    port {port}"), ""),
        None if tls.cert_file.is_some() => ("\ntls    accepted".to_owned(), ""),
        None => (String::new(), ""),
    }
}
