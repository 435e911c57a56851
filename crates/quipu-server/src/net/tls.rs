//! The certificates of encrypted connections.
//!
//! They are read again when the files change, so a renewed certificate needs no restart.

use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use tokio_rustls::rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use tokio_rustls::rustls::client::verify_server_cert_signed_by_trust_anchor;
use tokio_rustls::rustls::crypto::{
    CryptoProvider, WebPkiSupportedAlgorithms, ring, verify_tls12_signature, verify_tls13_signature,
};
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use tokio_rustls::rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use tokio_rustls::rustls::{
    ClientConfig, ClientConnection, DigitallySignedStruct, Error, RootCertStore, ServerConfig,
    SignatureScheme, StreamOwned,
};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::config::network::{Tls, TlsRule};

/// The first byte of an alert in TLS.
pub(crate) const ALERT: u8 = 0x15;

/// The certificates as connections need them.
#[derive(Clone, Default)]
pub(crate) struct Certificates {
    acceptor: Option<TlsAcceptor>,
    connector: Option<TlsConnector>,
}

impl Certificates {
    pub(crate) fn load(tls: &Tls) -> Result<Self, String> {
        let (cert_file, key_file) = match (&tls.cert_file, &tls.key_file) {
            (Some(cert), Some(key)) => (cert, key),
            (None, None) if tls.port.is_none() && tls.cluster == TlsRule::No => {
                return Ok(Self::default());
            }
            _ => return Err("TLS needs --tls-cert-file and --tls-key-file".to_owned()),
        };
        let acceptor = Some(Arc::new(server_config(tls, cert_file, key_file)?).into());
        let connector = match (tls.cluster, &tls.ca_cert_file) {
            (TlsRule::No, _) => None,
            (_, None) => return Err("--tls-cluster needs --tls-ca-cert-file".to_owned()),
            (_, Some(file)) => {
                let mut config = client_config(file, Some((cert_file, key_file)))?;
                // A site without TLS takes the first message for a line; this ends it, so it replies.
                config.alpn_protocols = vec![b"\n".to_vec()];
                Some(Arc::new(config).into())
            }
        };
        Ok(Self { acceptor, connector })
    }

    pub(crate) fn acceptor(&self) -> Option<TlsAcceptor> {
        self.acceptor.clone()
    }

    /// Returns the connector of encrypted links to other sites, if they are configured.
    pub(crate) fn connector(&self) -> Option<TlsConnector> {
        self.connector.clone()
    }
}

fn server_config(tls: &Tls, cert_file: &Path, key_file: &Path) -> Result<ServerConfig, String> {
    let builder = ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?;
    let rule = match tls.auth_clients() {
        // Sites have certificates, although clients need none.
        TlsRule::No if tls.cluster != TlsRule::No => TlsRule::Optional,
        rule => rule,
    };
    let builder = match (rule, &tls.ca_cert_file) {
        (TlsRule::No, _) => builder.with_no_client_auth(),
        (_, None) => {
            return Err("client certificates need --tls-ca-cert-file, or --tls-auth-clients no".to_owned());
        }
        (rule, Some(file)) => {
            let verifier = WebPkiClientVerifier::builder_with_provider(authorities(file)?, provider());
            let verifier = if rule == TlsRule::Yes { verifier } else { verifier.allow_unauthenticated() };
            builder.with_client_cert_verifier(verifier.build().map_err(|error| unusable(file, error))?)
        }
    };
    let config = builder.with_single_cert(certificates(cert_file)?, private_key(key_file)?);
    config.map_err(|error| unusable(cert_file, error))
}

pub(crate) fn modification_times(tls: &Tls) -> [Option<SystemTime>; 3] {
    [&tls.cert_file, &tls.key_file, &tls.ca_cert_file]
        .map(|file| std::fs::metadata(file.as_ref()?).ok()?.modified().ok())
}

fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}

/// Fills a buffer with random bytes that nobody can guess.
pub(crate) fn fill_random(bytes: &mut [u8]) -> Result<(), &'static str> {
    provider().secure_random.fill(bytes).map_err(|_| "ERR the system has no random numbers")
}

fn certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, String> {
    let certificates = CertificateDer::pem_file_iter(file).and_then(Iterator::collect::<Result<Vec<_>, _>>);
    match certificates {
        Ok(certificates) if certificates.is_empty() => Err(unusable(file, "it has no certificate")),
        other => other.map_err(|error| unusable(file, error)),
    }
}

fn private_key(file: &Path) -> Result<PrivateKeyDer<'static>, String> {
    PrivateKeyDer::from_pem_file(file).map_err(|error| unusable(file, error))
}

fn authorities(file: &Path) -> Result<Arc<RootCertStore>, String> {
    let mut roots = RootCertStore::empty();
    for certificate in certificates(file)? {
        roots.add(certificate).map_err(|error| unusable(file, error))?;
    }
    Ok(Arc::new(roots))
}

/// Returns the settings with which a program connects to a server. `identity` is its certificate and key.
fn client_config(authorities_file: &Path, identity: Option<(&Path, &Path)>) -> Result<ClientConfig, String> {
    let algorithms = provider().signature_verification_algorithms;
    let verifier = AnyName { authorities: authorities(authorities_file)?, algorithms };
    let builder = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier));
    let Some((cert_file, key_file)) = identity else { return Ok(builder.with_no_client_auth()) };
    let config = builder.with_client_auth_cert(certificates(cert_file)?, private_key(key_file)?);
    config.map_err(|error| unusable(cert_file, error))
}

/// Connects a program to a server with TLS. `identity` is the program's certificate and key.
///
/// # Errors
/// Files that cannot be used, or a server that cannot be reached.
pub fn connect(
    address: &str,
    authorities_file: &Path,
    identity: Option<(&Path, &Path)>,
) -> io::Result<impl Read + Write + use<>> {
    let config = client_config(authorities_file, identity)
        .map_err(|problem| io::Error::new(io::ErrorKind::InvalidInput, problem))?;
    let connection = ClientConnection::new(Arc::new(config), name_of(address)).map_err(io::Error::other)?;
    Ok(StreamOwned::new(connection, TcpStream::connect(address)?))
}

/// Returns the error for a reply that is not RESP. A TLS-only port begins it with an alert's first byte.
pub fn unreadable(first: u8) -> io::Error {
    let problem =
        if first == ALERT { "the port accepts only TLS" } else { "the reply is not in the Redis protocol" };
    io::Error::new(io::ErrorKind::InvalidData, problem)
}

/// Returns the name of a server for the first message of a connection. Proxies can use it.
pub(crate) fn name_of(address: &str) -> ServerName<'static> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    ServerName::try_from(host.to_owned()).unwrap_or(ServerName::IpAddress(Ipv4Addr::LOCALHOST.into()))
}

/// Accepts any name in a trusted certificate, as Redis does between servers and in `redis-cli`.
#[derive(Debug)]
struct AnyName {
    authorities: Arc<RootCertStore>,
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

fn unusable(file: &Path, error: impl std::fmt::Display) -> String {
    format!("cannot use `{}`: {error}", file.display())
}
