//! The files of certificates and keys, and the reasons why one that OpenSSL accepts is unusable here.

use std::fmt::Debug;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use tokio_rustls::rustls::crypto::ring::sign::any_supported_type;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::sign::{CertifiedKey, SigningKey};
use tokio_rustls::rustls::{Error, InconsistentKeys, RootCertStore};

use super::error::{PemError, TlsError};

/// The encoded object identifiers of kinds of keys that can be unusable, each with its name.
const KINDS: [(&[u8], &str); 5] = [
    (b"\x06\x05\x2b\x81\x04\x00\x23", "the curve P-521"),
    (b"\x06\x05\x2b\x81\x04\x00\x0a", "the curve secp256k1"),
    (b"\x06\x03\x2b\x65\x71", "Ed448"),
    (
        b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x0a",
        "an RSA-PSS key",
    ),
    (
        b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x01\x01",
        "the size of this RSA key",
    ),
];

/// The names of errors of rustls and webpki about the other end's certificate, each with its cause and fix.
#[rustfmt::skip]
const CAUSES: [(&str, &str); 10] = [
    ("UnsupportedCertVersion", "the certificate has X.509 version 1, which cannot be verified here: issue it with an extension such as subjectAltName"),
    ("CaUsedAsEndEntity", "the certificate is that of a CA, as self-signed ones often are: issue it with basicConstraints=CA:FALSE"),
    ("UnsupportedSignatureAlgorithm", "the certificate is signed with an unsupported algorithm, such as SHA-1 or P-521: issue it with SHA-256, and RSA, P-256 or P-384"),
    ("InvalidPurpose", "the certificate's extendedKeyUsage does not allow this use: a server needs serverAuth, a client clientAuth, and a site both"),
    ("Expired", "the certificate has expired"),
    ("NotValidYet", "the certificate is not valid yet: check the clocks"),
    ("NotValidForName", "the certificate's subjectAltName lacks the name or address that was used"),
    ("UnknownIssuer", "the certificate is not signed by a trusted CA"),
    ("BadSignature", "the certificate's signature does not match the trusted CA of that name, or that CA's RSA key has fewer than 2048 bits"),
    ("NoCertificatesPresented", "no certificate was presented, which also happens if its key is unsupported, such as P-521"),
];

/// Returns the cause and the fix if a handshake has failed because of the other end's certificate.
pub fn explain_certificate_error(error: &dyn Debug) -> Option<&'static str> {
    // The errors of webpki are hidden in a trait object.
    let text = format!("{error:?}");
    CAUSES
        .iter()
        .find(|(name, _)| text.contains(name))
        .map(|(_, cause)| *cause)
}

/// Reads a certificate chain with its key. A certificate of version 1 is accepted, as clients can verify it.
pub(super) fn read_identity(cert_file: &Path, key_file: &Path) -> Result<CertifiedKey, TlsError> {
    let identity = CertifiedKey::new(read_certificates(cert_file)?, read_private_key(key_file)?);
    let matches = match identity.keys_match() {
        Ok(()) | Err(Error::InconsistentKeys(InconsistentKeys::Unknown)) => true,
        Err(Error::InconsistentKeys(_)) => false,
        // rustls cannot parse the certificate.
        Err(_) => identity
            .key
            .public_key()
            .is_some_and(|key| contains(&identity.cert[0], &key)),
    };

    if !matches {
        return Err(TlsError::file(
            cert_file,
            PemError::KeyMismatch(key_file.to_owned()),
        ));
    }
    Ok(identity)
}

/// Reads the certificates of authorities from files, and from the PEM files in directories. Skips unusable
/// certificates, and unreadable files in directories. Fails if a path has no usable certificate.
pub(super) fn read_authorities(paths: &[&Path]) -> Result<RootCertStore, TlsError> {
    let mut roots = RootCertStore::empty();
    for path in paths {
        let found = read_authority_certificates(path)?;
        if roots.add_parsable_certificates(found).0 == 0 {
            return Err(TlsError::file(path, PemError::NoValidCertificate));
        }
    }
    Ok(roots)
}

/// Reads a file with at least one certificate, or the readable PEM files of a directory.
pub(super) fn read_authority_certificates(
    path: &Path,
) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    match fs::read_dir(path) {
        Ok(files) => Ok(files
            .flatten()
            .flat_map(|file| read_certificates(&file.path()))
            .flatten()
            .collect()),
        Err(_) => read_certificates(path),
    }
}

/// Reads a file with at least one certificate.
pub(super) fn read_certificates(file: &Path) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let text = read(file)?;
    let reason =
        match CertificateDer::pem_slice_iter(text.as_bytes()).collect::<Result<Vec<_>, _>>() {
            Ok(certificates) if !certificates.is_empty() => return Ok(certificates),
            Ok(_) if text.contains("TRUSTED CERTIFICATE") => PemError::TrustedCertificate,
            Ok(_) => PemError::NoCertificate,
            Err(error) => PemError::Malformed(error),
        };
    Err(TlsError::file(file, reason))
}

fn read_private_key(file: &Path) -> Result<Arc<dyn SigningKey>, TlsError> {
    let text = read(file)?;
    if text.contains("ENCRYPTED PRIVATE KEY") || text.contains("Proc-Type: 4,ENCRYPTED") {
        return Err(TlsError::file(file, PemError::EncryptedKey));
    }

    let key = PrivateKeyDer::from_pem_slice(text.as_bytes())
        .map_err(|error| TlsError::file(file, PemError::NoKey(error)))?;
    any_supported_type(&key)
        .map_err(|_| TlsError::file(file, PemError::UnsupportedKey(describe_unsupported(&key))))
}

/// Names the property of a key that rustls does not support.
fn describe_unsupported(key: &PrivateKeyDer<'_>) -> &'static str {
    let known = KINDS
        .iter()
        .find(|(identifier, _)| contains(key.secret_der(), identifier));
    match known {
        Some((_, name)) => name,
        None if matches!(key, PrivateKeyDer::Pkcs1(_)) => "the size of this RSA key",
        None => "this kind of key",
    }
}

/// Reads a PEM file. Fails for DER.
fn read(file: &Path) -> Result<String, TlsError> {
    let unreadable = |error| TlsError::file(file, PemError::Unreadable(error));
    let bytes = fs::read(file).map_err(unreadable)?;
    quipu_text_file::from_bytes(&bytes).map_err(|error| match bytes[..] {
        // The tag of a sequence, with which DER begins.
        [0x30, ..] => TlsError::file(file, PemError::Binary),
        _ => unreadable(error),
    })
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes.windows(part.len()).any(|window| window == part)
}
