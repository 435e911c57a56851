//! The limits of the loaded certificates: when they expire, and whether they allow their use.

use std::path::{Path, PathBuf};

use x509_parser::certificate::X509Certificate;
use x509_parser::parse_x509_certificate;

use super::error::TlsError;
use super::pem::{read_authority_certificates, read_certificates};
use crate::config::network::{Tls, TlsRule};

/// The use of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CertificatePurpose {
    /// The server shows it to those who connect.
    Server,
    /// The server shows it when it connects to others.
    Client,
    /// It belongs to the authority that has signed the others.
    Authority,
}

impl CertificatePurpose {
    /// Returns the name in metrics.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Server => "server",
            Self::Client => "client",
            Self::Authority => "ca",
        }
    }
}

/// The limits of a certificate, or of a chain of them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CertificateValidity {
    pub(crate) purpose: CertificatePurpose,
    pub(crate) file: PathBuf,
    /// The end of the validity, in seconds since 1970.
    pub(crate) not_after: i64,
    /// The extended key usage that links between sites need, if the certificate excludes it.
    pub(crate) missing_usage: Option<&'static str>,
}

/// Reads the limits of the certificates that the settings name. Leaves out certificates that cannot be parsed.
pub(super) fn read_all(tls: &Tls) -> Result<Vec<CertificateValidity>, TlsError> {
    let has_links = tls.cluster != TlsRule::No;
    let files = [
        (CertificatePurpose::Server, &tls.cert_file),
        (CertificatePurpose::Client, &tls.client_cert_file),
    ];

    let mut all = Vec::new();
    let mut issuers = Vec::new();
    for (purpose, file) in files {
        let Some(file) = file else { continue };
        let encoded = read_certificates(file)?;
        let chain: Vec<_> = encoded.iter().filter_map(|der| parse(der)).collect();
        let (Some(own), Some(not_after)) = (chain.first(), chain.iter().map(end_of).min()) else {
            continue;
        };

        let is_client = purpose == CertificatePurpose::Client || tls.client_cert_file.is_none();
        let missing_usage = missing_usage(own, purpose == CertificatePurpose::Server, is_client);
        all.push(CertificateValidity {
            purpose,
            file: file.clone(),
            not_after,
            missing_usage: missing_usage.filter(|_| has_links),
        });
        issuers.extend(chain.iter().map(|it| it.issuer().as_raw().to_vec()));
    }

    let authorities = tls.authorities().into_iter();
    let authorities = authorities.filter_map(|path| read_authority(path, &issuers));
    all.extend(authorities.min_by_key(|authority| authority.not_after));
    Ok(all)
}

/// Returns the limits of the authority that matters in a file or a directory: the only one, or the issuer of a loaded
/// certificate. A bundle can have unrelated ones that have expired. Of several versions, the latest one counts.
fn read_authority(path: &Path, issuers: &[Vec<u8>]) -> Option<CertificateValidity> {
    let encoded = read_authority_certificates(path).ok()?;
    let all: Vec<_> = encoded.iter().filter_map(|der| parse(der)).collect();
    let matters = |authority: &&X509Certificate<'_>| {
        let name = authority.subject().as_raw();
        all.len() == 1 || issuers.iter().any(|issuer| issuer == name)
    };

    Some(CertificateValidity {
        purpose: CertificatePurpose::Authority,
        file: path.to_owned(),
        not_after: all.iter().filter(matters).map(end_of).max()?,
        missing_usage: None,
    })
}

/// Returns the extended key usage that a certificate needs and lacks. Without that extension, it allows every use.
fn missing_usage(
    certificate: &X509Certificate<'_>,
    is_server: bool,
    is_client: bool,
) -> Option<&'static str> {
    let usage = certificate.extended_key_usage().ok()??.value;
    if is_server && !usage.server_auth {
        Some("serverAuth")
    } else if is_client && !usage.client_auth {
        Some("clientAuth")
    } else {
        None
    }
}

fn parse(der: &[u8]) -> Option<X509Certificate<'_>> {
    let (_, certificate) = parse_x509_certificate(der).ok()?;
    Some(certificate)
}

fn end_of(certificate: &X509Certificate<'_>) -> i64 {
    certificate.validity().not_after.timestamp()
}
