//! The certificates of encrypted connections.
//!
//! They are read again when the files change, so a renewed certificate needs no restart.

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use quipu_site::split_address;
use sha2::{Digest, Sha256};
use tokio::net::TcpStream;
use tokio_rustls::rustls::client::danger::{
    HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier,
};
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{Acceptor, ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::sign::SingleCertAndKey;
use tokio_rustls::rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, ServerConfig, SignatureScheme,
    SupportedProtocolVersion, version,
};
use tokio_rustls::{LazyConfigAcceptor, TlsConnector, TlsStream};

use super::error::{PemError, RandomError, TlsError};
use super::pem::{self, explain_certificate_error};
use super::validity::{self, CertificateValidity};
use crate::config::Config;
use crate::config::network::{Tls, TlsRule};

/// The application protocol (ALPN) of a server that proves only the secret, and has no certificate for clients.
pub(super) const SERVER_PROTOCOL: &[u8] = b"quipu-server";

/// The accepting end of TLS handshakes.
#[derive(Clone)]
pub(crate) struct TlsAcceptor {
    clients: Arc<ServerConfig>,
    /// The settings for [`SERVER_PROTOCOL`].
    servers: Arc<ServerConfig>,
    admits_servers: bool,
}

impl TlsAcceptor {
    /// Exempts other servers from `tls-auth-clients`, if a secret authenticates them instead. The caller must not serve
    /// a client on such a connection.
    pub(crate) fn admitting_servers(self, config: &Config) -> Self {
        Self {
            admits_servers: config.has_secret() && config.tls.cluster != TlsRule::Yes,
            ..self
        }
    }

    pub(super) async fn accept(self, socket: TcpStream) -> io::Result<TlsStream<TcpStream>> {
        let start = LazyConfigAcceptor::new(Acceptor::default(), socket).await?;
        let is_server = start
            .client_hello()
            .alpn()
            .is_some_and(|mut names| names.any(|name| name == SERVER_PROTOCOL));

        let config = if is_server && self.admits_servers {
            self.servers
        } else {
            self.clients
        };
        Ok(start.into_stream(config).await?.into())
    }
}

/// The certificates as connections need them.
#[derive(Clone, Default)]
pub(crate) struct Certificates {
    acceptor: Option<TlsAcceptor>,
    /// The acceptor for `tls-metrics`, which requires a certificate.
    private_acceptor: Option<TlsAcceptor>,
    connector: Option<TlsConnector>,
    validities: Vec<CertificateValidity>,
    /// The [`digest`] of the files from which these were read.
    digest: [u8; 32],
}

impl Certificates {
    /// Reads and checks the certificates and keys that the settings name. The authorities are read only if this server
    /// verifies its clients or other sites.
    pub(crate) fn load(tls: &Tls) -> Result<Self, TlsError> {
        // This comes first, so that a change during the reading causes another one.
        let digest = digest(tls);
        match (&tls.client_cert_file, &tls.client_key_file) {
            (Some(cert), Some(key)) => _ = pem::read_identity(cert, key)?,
            (None, None) => {}
            _ => return Err(TlsError::IncompleteClientIdentity),
        }

        let (cert_file, key_file) = match (&tls.cert_file, &tls.key_file) {
            (Some(cert), Some(key)) => (cert, key),
            (None, None) if tls.port.is_none() && tls.cluster == TlsRule::No && !tls.metrics => {
                return Ok(Self {
                    validities: validity::read_all(tls)?,
                    digest,
                    ..Self::default()
                });
            }
            _ => return Err(TlsError::NoIdentity),
        };

        let rule = match tls.auth_clients() {
            // Sites have certificates, although clients need none.
            TlsRule::No if tls.cluster != TlsRule::No => TlsRule::Optional,
            rule => rule,
        };
        let clients = server_config(tls, rule, cert_file, key_file)?;
        let mut servers = ServerConfig::builder_with_provider(provider())
            .with_protocol_versions(&versions(tls)?)?
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(&clients.cert_resolver));
        servers.alpn_protocols = vec![SERVER_PROTOCOL.to_vec()];
        let acceptor = TlsAcceptor {
            clients: clients.into(),
            servers: servers.into(),
            admits_servers: false,
        };

        let private_acceptor = if !tls.metrics {
            None
        } else if tls.authorities().is_empty() {
            return Err(TlsError::NoMetricsAuthority);
        } else {
            // These settings have their own cache of sessions, so a session without a certificate cannot be resumed here.
            Some(TlsAcceptor {
                clients: server_config(tls, TlsRule::Yes, cert_file, key_file)?.into(),
                ..acceptor.clone()
            })
        };

        let connector = if tls.cluster == TlsRule::No {
            None
        } else {
            Some(Arc::new(link_config(tls)?).into())
        };
        Ok(Self {
            acceptor: Some(acceptor),
            private_acceptor,
            connector,
            validities: validity::read_all(tls)?,
            digest,
        })
    }

    /// Returns true if the files still have the content from which the certificates were read.
    pub(crate) fn is_current(&self, tls: &Tls) -> bool {
        self.digest == digest(tls)
    }

    pub(crate) fn validities(&self) -> &[CertificateValidity] {
        &self.validities
    }

    /// Returns the acceptor of encrypted connections, if there is a certificate.
    pub(crate) fn acceptor(&self) -> Option<TlsAcceptor> {
        self.acceptor.clone()
    }

    /// Returns the acceptor for the port of metrics. With `tls-metrics`, there always is one.
    pub(crate) fn metrics_acceptor(&self) -> Option<TlsAcceptor> {
        self.private_acceptor.clone().or_else(|| self.acceptor())
    }

    /// Returns the connector of encrypted links to other sites, if they are configured.
    pub(crate) fn connector(&self) -> Option<TlsConnector> {
        self.connector.clone()
    }
}

/// Returns the settings of accepted connections, with a rule for the certificates of clients.
fn server_config(
    tls: &Tls,
    rule: TlsRule,
    cert_file: &Path,
    key_file: &Path,
) -> Result<ServerConfig, TlsError> {
    let builder =
        ServerConfig::builder_with_provider(provider()).with_protocol_versions(&versions(tls)?)?;

    let builder = match (rule, &*tls.authorities()) {
        (TlsRule::No, _) => builder.with_no_client_auth(),
        (_, []) => return Err(TlsError::NoClientAuthority),
        (rule, paths) => {
            let verifier = WebPkiClientVerifier::builder_with_provider(
                pem::read_authorities(paths)?.into(),
                provider(),
            );
            let verifier = if rule == TlsRule::Yes {
                verifier
            } else {
                verifier.allow_unauthenticated()
            };
            let verifier = verifier
                .build()
                .map_err(|error| TlsError::file(paths[0], PemError::Verifier(error)))?;
            builder.with_client_cert_verifier(verifier)
        }
    };

    let identity = SingleCertAndKey::from(pem::read_identity(cert_file, key_file)?);
    Ok(builder.with_cert_resolver(Arc::new(identity)))
}

/// Returns the versions that `tls-protocols` allows. Those before 1.2 are never used.
fn versions(tls: &Tls) -> Result<Vec<&'static SupportedProtocolVersion>, TlsError> {
    let names = tls.protocols.to_ascii_lowercase();
    let is_allowed =
        |name| names.is_empty() || names.split([' ', ',']).any(|allowed| allowed == name);

    let all = [("tlsv1.3", &version::TLS13), ("tlsv1.2", &version::TLS12)];
    let versions: Vec<_> = all
        .into_iter()
        .filter_map(|(name, version)| is_allowed(name).then_some(version))
        .collect();

    if versions.is_empty() {
        Err(TlsError::NoProtocol)
    } else {
        Ok(versions)
    }
}

/// Returns a hash of the readable files of certificates and keys, including those in the directory of authorities.
fn digest(tls: &Tls) -> [u8; 32] {
    let configured = [
        &tls.cert_file,
        &tls.key_file,
        &tls.ca_cert_file,
        &tls.ca_cert_dir,
        &tls.client_cert_file,
        &tls.client_key_file,
    ];
    let mut paths: Vec<PathBuf> = configured.into_iter().flatten().cloned().collect();
    for authority in tls.authorities() {
        if let Ok(files) = fs::read_dir(authority) {
            paths.extend(files.flatten().map(|file| file.path()));
        }
    }
    paths.sort();

    // A second read of a pipe would block.
    let files = paths.iter().filter(|path| path.is_file());
    let mut hash = Sha256::new();
    for content in files.flat_map(fs::read) {
        hash.update(content);
    }
    hash.finalize().into()
}

#[expect(
    deprecated,
    reason = "the post-quantum provider, aws-lc, takes far longer to compile"
)]
fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Fills a buffer with random bytes that nobody can guess.
pub(crate) fn fill_random(bytes: &mut [u8]) -> Result<(), RandomError> {
    provider()
        .secure_random
        .fill(bytes)
        .map_err(|_| RandomError)
}

/// Returns the settings of links to other sites. Fails without an authority, or if those sites could not parse this
/// site's certificates. It does not check who has signed them.
fn link_config(tls: &Tls) -> Result<ClientConfig, TlsError> {
    if tls.authorities().is_empty() {
        return Err(TlsError::NoClusterAuthority);
    }

    let server_identity = tls.cert_file.as_deref().zip(tls.key_file.as_deref());
    for (cert_file, key_file) in server_identity.into_iter().chain(tls.client_identity()) {
        let identity = pem::read_identity(cert_file, key_file)?;
        if let Err(error) = ParsedCertificate::try_from(&identity.cert[0]) {
            let reason =
                explain_certificate_error(&error).unwrap_or("the certificate is malformed");
            return Err(TlsError::file(
                cert_file,
                PemError::UnverifiableBySites(reason),
            ));
        }
    }

    let mut config = redis_config(tls)?;
    // A site without TLS reads the handshake as an inline command. The line feed ends it, so that site replies.
    config.alpn_protocols = vec![b"\n".to_vec()];
    Ok(config)
}

/// Returns the connector for a server whose port accepts only TLS, where `tls-cluster` would allow a plain connection.
/// Its certificate is meant for clients, and may come from any authority. The proof of the secret covers the session.
pub(crate) fn unverified_connector(tls: &Tls) -> Result<TlsConnector, TlsError> {
    let mut config = named_config(tls, RootCertStore::empty())?;
    config
        .dangerous()
        .set_certificate_verifier(Arc::new(AnyCertificate));
    config.alpn_protocols = vec![SERVER_PROTOCOL.to_vec()];
    Ok(Arc::new(config).into())
}

/// Returns the settings of connections to a Redis-compatible server. Its certificate must be signed by one of
/// the given authorities. Without any, it must be signed by one of the system's, and name the server.
pub(super) fn redis_config(tls: &Tls) -> Result<ClientConfig, TlsError> {
    let paths = tls.authorities();
    if paths.is_empty() {
        return named_config(tls, system_authorities());
    }

    let mut config = named_config(tls, RootCertStore::empty())?;
    let verifier = AnyName {
        authorities: pem::read_authorities(&paths)?,
        algorithms: provider().signature_verification_algorithms,
    };
    config
        .dangerous()
        .set_certificate_verifier(Arc::new(verifier));
    Ok(config)
}

/// Returns the settings of connections to NATS, whose certificate must name it. The given authorities add to
/// the system's, because they may be meant only for clients.
pub(crate) fn nats_config(tls: &Tls) -> Result<ClientConfig, TlsError> {
    let mut roots = pem::read_authorities(&tls.authorities())?;
    roots.roots.extend(system_authorities().roots);
    named_config(tls, roots)
}

/// Returns settings that check the server's name, and present this end's certificate if it is requested.
fn named_config(tls: &Tls, roots: RootCertStore) -> Result<ClientConfig, TlsError> {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_protocol_versions(&versions(tls)?)?
        .with_root_certificates(roots);
    let Some((cert_file, key_file)) = tls.client_identity() else {
        return Ok(builder.with_no_client_auth());
    };

    let identity = SingleCertAndKey::from(pem::read_identity(cert_file, key_file)?);
    Ok(builder.with_client_cert_resolver(Arc::new(identity)))
}

fn system_authorities() -> RootCertStore {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    roots
}

/// Returns the server name (SNI) for an address. Proxies can route by it. An invalid name becomes `127.0.0.1`.
pub(crate) fn name_of(address: &str) -> ServerName<'static> {
    let (host, _) = split_address(address);
    ServerName::try_from(host.to_owned())
        .unwrap_or(ServerName::IpAddress(Ipv4Addr::LOCALHOST.into()))
}

/// Accepts any name in a trusted certificate, as Redis does between servers and in `redis-cli`.
#[derive(Debug)]
struct AnyName {
    authorities: RootCertStore,
    algorithms: WebPkiSupportedAlgorithms,
}

impl ServerCertVerifier for AnyName {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let certificate = ParsedCertificate::try_from(certificate)?;
        let algorithms = self.algorithms.all;
        verify_server_cert_signed_by_trust_anchor(
            &certificate,
            &self.authorities,
            intermediates,
            now,
            algorithms,
        )?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Verifies nothing. See [`unverified_connector`].
#[derive(Debug)]
struct AnyCertificate;

impl ServerCertVerifier for AnyCertificate {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        provider()
            .signature_verification_algorithms
            .supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_overwritten_in_the_directory_of_authorities_is_noticed() {
        let directory = quipu_testkit::temp_dir();
        let file = directory.path().join("ca.pem");
        fs::write(&file, "old").unwrap();
        let tls = Tls {
            ca_cert_dir: Some(directory.path().to_owned()),
            ..Tls::default()
        };

        let certificates = Certificates::load(&tls).unwrap();
        assert!(certificates.is_current(&tls));
        fs::write(&file, "new").unwrap();
        assert!(!certificates.is_current(&tls));
    }
}
