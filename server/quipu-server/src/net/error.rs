//! The errors of TLS settings, and of the files that they name.

use std::io;
use std::path::{Path, PathBuf};

use tokio_rustls::rustls;
use tokio_rustls::rustls::pki_types::pem;
use tokio_rustls::rustls::server::VerifierBuilderError;

/// The reason why the TLS settings cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// Only one of the certificate and the key for outgoing connections is set.
    #[error("--tls-client-cert-file and --tls-client-key-file need each other")]
    IncompleteClientIdentity,
    /// The server's certificate or its key is not set.
    #[error("TLS needs --tls-cert-file and --tls-key-file")]
    NoIdentity,
    /// The certificates of clients must be verified, and no authority is set.
    #[error("client certificates need --tls-ca-cert-file, or --tls-auth-clients no")]
    NoClientAuthority,
    /// The port for metrics must verify certificates, and no authority is set.
    #[error("--tls-metrics yes needs --tls-ca-cert-file, to verify the certificates of clients")]
    NoMetricsAuthority,
    /// The certificates of other sites must be verified, and no authority is set.
    #[error("--tls-cluster needs --tls-ca-cert-file")]
    NoClusterAuthority,
    /// No supported version of TLS is allowed.
    #[error("--tls-protocols must include TLSv1.2 or TLSv1.3")]
    NoProtocol,
    /// rustls rejects the settings.
    #[error(transparent)]
    Rustls(#[from] rustls::Error),
    /// A file with certificates or a key cannot be used.
    #[error("cannot use `{path}`: {reason}")]
    File {
        /// The file, or the directory of authorities.
        path: PathBuf,
        /// The reason.
        reason: PemError,
    },
}

impl TlsError {
    pub(super) fn file(path: &Path, reason: PemError) -> Self {
        Self::File {
            path: path.to_owned(),
            reason,
        }
    }
}

/// The reason why a file with certificates or a key cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum PemError {
    /// The file cannot be read.
    #[error(transparent)]
    Unreadable(io::Error),
    /// The file has a binary format.
    #[error("it is in DER or PKCS#12 format: convert it to PEM")]
    Binary,
    /// The file has invalid PEM syntax.
    #[error("{0}")]
    Malformed(pem::Error),
    /// The file has no certificate.
    #[error("it has no certificate in PEM format")]
    NoCertificate,
    /// The certificate has a format that only OpenSSL reads.
    #[error("it has OpenSSL's TRUSTED CERTIFICATE form: convert it with `openssl x509 -in FILE`")]
    TrustedCertificate,
    /// No certificate of an authority can be parsed.
    #[error("it has no valid certificate")]
    NoValidCertificate,
    /// The authorities cannot verify the certificates of clients.
    #[error(transparent)]
    Verifier(VerifierBuilderError),
    /// Other sites could not verify the certificate, for this reason.
    #[error("with --tls-cluster, {0}")]
    UnverifiableBySites(&'static str),
    /// The certificate does not belong to the key in this file.
    #[error("its first certificate does not belong to the key `{0}`")]
    KeyMismatch(PathBuf),
    /// The key needs a passphrase.
    #[error("the key is encrypted: decrypt it with `openssl pkey -in FILE -out NEW_FILE`")]
    EncryptedKey,
    /// The file has no private key.
    #[error("it has no private key in PEM format ({0})")]
    NoKey(pem::Error),
    /// The key has this unsupported kind or size.
    #[error(
        "{0} is not supported: use ECDSA with P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits"
    )]
    UnsupportedKey(&'static str),
}

/// The operating system's secure random generator has failed.
#[derive(Debug, thiserror::Error)]
#[error("the system has no random numbers")]
pub(crate) struct RandomError;
