//! The flags for TLS, named as in Redis.

use std::path::{Path, PathBuf};

use clap::Args;
use quipu_server::{Tls, TlsRule};

use super::help::SECURITY;
use super::values::YesNo;
use super::{OrEmpty, first, resolve, value, values};
use crate::exit::Exit;

#[derive(Args, Clone, Debug)]
#[expect(
    clippy::struct_field_names,
    reason = "these are the names of the flags"
)]
pub(super) struct TlsFlags {
    /// Port that accepts only TLS; with --port 0, the only port. Without this flag, --port also accepts TLS
    #[arg(long, value_name = "PORT", env = "QUIPU_TLS_PORT", value_parser = values::port, help_heading = SECURITY)]
    tls_port: Option<OrEmpty<u16>>,
    /// Server certificate, in PEM format
    #[arg(long, value_name = "FILE", env = "QUIPU_TLS_CERT_FILE", help_heading = SECURITY)]
    tls_cert_file: Option<OrEmpty<PathBuf>>,
    /// Private key of the server certificate
    #[arg(long, value_name = "FILE", env = "QUIPU_TLS_KEY_FILE", help_heading = SECURITY)]
    tls_key_file: Option<OrEmpty<PathBuf>>,
    /// CA certificates for verifying clients, other sites, NATS and Redis
    #[arg(long, value_name = "FILE", env = "QUIPU_TLS_CA_CERT_FILE", help_heading = SECURITY)]
    tls_ca_cert_file: Option<OrEmpty<PathBuf>>,
    /// Directory with further CA certificates
    #[arg(long, value_name = "DIR", env = "QUIPU_TLS_CA_CERT_DIR", help_heading = SECURITY)]
    tls_ca_cert_dir: Option<OrEmpty<PathBuf>>,
    /// Certificate for connections to other sites, NATS and Redis [default: --tls-cert-file]
    #[arg(long, value_name = "FILE", env = "QUIPU_TLS_CLIENT_CERT_FILE", help_heading = SECURITY)]
    tls_client_cert_file: Option<OrEmpty<PathBuf>>,
    /// Private key of that certificate
    #[arg(long, value_name = "FILE", env = "QUIPU_TLS_CLIENT_KEY_FILE", help_heading = SECURITY)]
    tls_client_key_file: Option<OrEmpty<PathBuf>>,
    /// Allowed versions of TLS [default: "TLSv1.2 TLSv1.3"]
    #[arg(long, value_name = "VERSIONS", env = "QUIPU_TLS_PROTOCOLS", help_heading = SECURITY)]
    tls_protocols: Option<OrEmpty<String>>,
    /// Whether REPLICAOF connects to Redis with TLS [default: no]
    #[arg(long, value_name = "yes|no", env = "QUIPU_TLS_REPLICATION", help_heading = SECURITY)]
    tls_replication: Option<OrEmpty<YesNo>>,
    /// Whether clients need a certificate: yes, no, optional [default: yes with --tls-ca-cert-file]
    #[arg(long, value_name = "WHEN", env = "QUIPU_TLS_AUTH_CLIENTS", help_heading = SECURITY)]
    tls_auth_clients: Option<OrEmpty<TlsRule>>,
    /// Whether links between sites use TLS: yes, no, optional (if the other site supports it) [default: no]
    #[arg(long, value_name = "WHEN", env = "QUIPU_TLS_CLUSTER", help_heading = SECURITY)]
    tls_cluster: Option<OrEmpty<TlsRule>>,
}

impl TlsFlags {
    /// Returns these settings, with the missing ones taken from `other`.
    pub(super) fn or(self, other: Self) -> Self {
        Self {
            tls_port: first(self.tls_port, other.tls_port),
            tls_cert_file: first(self.tls_cert_file, other.tls_cert_file),
            tls_key_file: first(self.tls_key_file, other.tls_key_file),
            tls_ca_cert_file: first(self.tls_ca_cert_file, other.tls_ca_cert_file),
            tls_ca_cert_dir: first(self.tls_ca_cert_dir, other.tls_ca_cert_dir),
            tls_client_cert_file: first(self.tls_client_cert_file, other.tls_client_cert_file),
            tls_client_key_file: first(self.tls_client_key_file, other.tls_client_key_file),
            tls_protocols: first(self.tls_protocols, other.tls_protocols),
            tls_replication: first(self.tls_replication, other.tls_replication),
            tls_auth_clients: first(self.tls_auth_clients, other.tls_auth_clients),
            tls_cluster: first(self.tls_cluster, other.tls_cluster),
        }
    }

    /// Makes links use TLS, as a `rediss://` peer demands. Fails if `--tls-cluster` allows plain links.
    pub(super) fn require_for_links(&mut self) -> Result<(), Exit> {
        match value(self.tls_cluster.replace(OrEmpty(Some(TlsRule::Yes)))) {
            None | Some(TlsRule::Yes) => Ok(()),
            Some(_) => Err(Exit::usage(
                "a rediss:// address in --peer needs --tls-cluster yes",
            )),
        }
    }

    pub(super) fn resolve_paths(&mut self, dir: &Path) {
        for path in [
            &mut self.tls_cert_file,
            &mut self.tls_key_file,
            &mut self.tls_ca_cert_file,
            &mut self.tls_ca_cert_dir,
            &mut self.tls_client_cert_file,
            &mut self.tls_client_key_file,
        ] {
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
            ca_cert_dir: value(self.tls_ca_cert_dir),
            client_cert_file: value(self.tls_client_cert_file),
            client_key_file: value(self.tls_client_key_file),
            protocols: value(self.tls_protocols).unwrap_or_default(),
            replication: value(self.tls_replication) == Some(YesNo(true)),
            auth_clients: value(self.tls_auth_clients),
            cluster: value(self.tls_cluster).unwrap_or_default(),
        }
    }
}

/// Returns the startup message's line about TLS, and the options that `redis-cli` needs to connect. Either can be
/// empty.
pub(super) fn hints(tls: &Tls, has_only_tls: bool) -> (String, &'static str) {
    match tls.port {
        Some(_) if has_only_tls && tls.auth_clients() == TlsRule::Yes => (
            "\ntls    required".to_owned(),
            " --tls --cacert CA_FILE --cert CERT_FILE --key KEY_FILE",
        ),
        Some(_) if has_only_tls => ("\ntls    required".to_owned(), " --tls --cacert CA_FILE"),
        Some(port) => (format!("\ntls    port {port}"), ""),
        None if tls.cert_file.is_some() => ("\ntls    accepted".to_owned(), ""),
        None => (String::new(), ""),
    }
}
